//! A replica that cannot serve although its log dir works: its directory is a dead link or has another
//! topic's name, its files may not be opened, or its log has lost its end.
//!
//! Invariants:
//! - Such a replica does not keep the node from becoming ready, or any other partition from being served.
//! - Its cause is logged, and DescribeLogDirs reports it to `cluster status`.
//! - No empty log is created in place of a directory that was there at the start and could not be opened.

use metadata::topics::directory;
use protocol::{BrokerId, ErrorCode, Offset};

use super::Lifecycle;
use super::removal::retry_with_backoff;
use crate::messages::ids::PartitionKey;
use crate::messages::io::IoFailure;
use crate::messages::job::Occupant;
use crate::messages::log::Level;
use crate::partitions::cx::Cx;
use crate::partitions::data_path::failures;
use crate::partitions::table::Table;
use crate::partitions::table::placement::{absent_dir, is_electable, is_wanted, report_dir, report_lost};
use crate::partitions::table::state::Transition;
use crate::partitions::tasks::Tasks;

const RETRY_MS: i64 = 5_000;

impl Lifecycle {
    /// Retries a log whose directory name is taken. Usually a deleted topic is about to free it.
    pub(super) fn on_name_taken(
        &mut self,
        cx: &mut Cx<'_>,
        table: &mut Table,
        tasks: &mut Tasks,
        key: PartitionKey,
        dir: u16,
        occupant: Occupant,
    ) {
        self.transition(cx, table, key, Transition::Retry);
        let is_unavailable = table.is_unavailable(key);
        let entry = &table.entries[&key];
        let cause = match occupant {
            Occupant::Topic(id) => cx.node.topic(id).filter(|other| other.name != entry.topic).map(|other| {
                format!("topic {} has its directory; the file system may ignore case", other.name)
            }),
            Occupant::NoDirectory => {
                Some("its directory is a file, or a symbolic link whose target is missing".to_owned())
            }
            Occupant::Nothing if is_unavailable => Some("its directory is missing".to_owned()),
            Occupant::Nothing | Occupant::Unknown => None,
        };
        match cause {
            _ if !is_wanted(cx.node, key) => self.leave(cx, table, tasks, key),
            Some(cause) => self.retry_unavailable(cx, table, tasks, key, dir, &cause),
            None => {
                let what = "partition directory still belongs to a deleted topic; retrying";
                retry_with_backoff(cx, table, key, what);
            }
        }
    }

    /// Retries a log that cannot be opened until an operator acts.
    pub(super) fn retry_unavailable(
        &mut self,
        cx: &mut Cx<'_>,
        table: &mut Table,
        tasks: &mut Tasks,
        key: PartitionKey,
        dir: u16,
        cause: &str,
    ) {
        failures::log_unavailable(
            table,
            key,
            dir,
            cause,
            "cannot open log; the replica is offline; retrying",
            cx.effects,
        );
        self.retry_failed(cx, table, tasks, key, RETRY_MS, IoFailure::NotFound);
    }

    /// Puts off a log that ends at `end`, before the offsets that the clean shutdown has checkpointed. If it
    /// were elected, the other replicas would truncate to its end. Returns whether it did.
    pub(super) fn maybe_withhold_short(
        &mut self,
        cx: &mut Cx<'_>,
        table: &mut Table,
        key: PartitionKey,
        dir: u16,
        end: Offset,
    ) -> bool {
        let Some(image) = cx.node.image.partition(key.topic, key.partition) else { return false };
        let was_found = table.unopened(key).found.is_some();
        let own = table.identity.id;
        let log_dir = &table.identity.dirs[usize::from(dir)];
        let mut electable = image.isr.iter().chain(&image.elr);
        let may_lead = |id: &BrokerId| *id != own && image.directory_of(*id) != Some(directory::LOST);
        if !log_dir.clean || !was_found || !electable.clone().any(may_lead) {
            return false;
        }
        // Neither file has a checksum, so both must agree.
        let topic = &table.entries[&key].topic;
        let index = key.partition;
        let expected = log_dir.recovery_point(topic, index).min(log_dir.high_watermark(topic, index));
        let Some(expected) = expected.filter(|expected| end < *expected) else { return false };
        if !electable.any(|id| *id == own)
            || !cx.node.image.metadata_version().has_directory_assignment()
            || cx.node.topic_config(key.topic).is_none_or(|config| config.unclean_leader_election_enable)
        {
            return false;
        }
        let is_lost = image.directory_of(own) == Some(directory::LOST);
        if is_lost && image.has_leader() && image.leader != own {
            table.unopened(key).availability.is_emptied = true;
            return false;
        }
        self.transition(cx, table, key, Transition::Retry);
        let cause = format!("its log ends at offset {end}, and ended at {expected} when the broker stopped");
        let message = "log has lost its end; the replica is offline until another one leads";
        failures::log_unavailable(table, key, dir, &cause, message, cx.effects);
        if is_lost {
            self.end_waits(table, key, ErrorCode::NotLeaderOrFollower);
        } else {
            report_lost(cx.node, key);
        }
        retry_with_backoff(cx, table, key, "waiting for another replica to lead");
        true
    }
}

/// Reports the log dir of a log that was just opened. If the metadata assigns a log dir that is gone, the
/// controller takes the replica for empty and does not elect it. A log that has kept its records, as
/// when only `meta.properties` is new, therefore returns by way of `LOST`.
pub(super) fn report_opened_dir(
    cx: &mut Cx<'_>,
    table: &mut Table,
    key: PartitionKey,
    dir: u16,
    is_whole: bool,
) {
    let image = cx.node.image.partition(key.topic, key.partition).filter(|it| it.replicas.len() > 1);
    let absent = absent_dir(cx.node, key).zip(image);
    let (Some((absent, image)), Some(partition)) = (absent, table.get(key)) else {
        return report_dir(table, cx.node, key, dir);
    };
    let has_records = partition.log.end() > Offset::ZERO;
    let fields = vec![partition.name_field(), ("directory.id", absent.to_string()), table.dir_field(dir)];
    if is_whole && is_electable(cx.node, key) {
        let message = "assigned log dir is not in log.dirs; using the log that another one has";
        cx.effects.log(Level::Warn, message, fields);
        return report_lost(cx.node, key);
    }
    if has_records && !image.has_leader() {
        let message = "assigned log dir is not in log.dirs, and the log in another one may be outdated; \
                           the partition has no leader, and may need an unclean election";
        cx.effects.log(Level::Warn, message, fields);
    }
    report_dir(table, cx.node, key, dir);
}
