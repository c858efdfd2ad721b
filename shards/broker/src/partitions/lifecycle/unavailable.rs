//! A replica that cannot serve although its log dir works: its directory is a dead link or has another
//! topic's name, its files may not be opened, or its log has lost its end.
//!
//! Invariants:
//! - Such a replica does not keep the node from becoming ready, or any other partition from being served.
//! - Its cause is logged, and DescribeLogDirs reports it to `cluster status`.
//! - No empty log is created in place of a directory that was there at the start and could not be opened.

use std::sync::Arc;

use metadata::topics::directory;
use protocol::{BrokerId, ErrorCode, Now, Offset};
use storage::names::DirName;

use super::state::{Entry, Transition};
use super::{absent_dir, is_electable, is_wanted};
use crate::messages::effect::Effects;
use crate::messages::ids::PartitionKey;
use crate::messages::io::IoFailure;
use crate::messages::job::Occupant;
use crate::messages::log::Level;
use crate::messages::partition::LogSize;
use crate::node::Node;
use crate::partitions::partition::Role;
use crate::partitions::replication::unwritable::report_lost;
use crate::partitions::{Partitions, sizes};

const RETRY_MS: i64 = 5_000;

impl Partitions {
    /// Retries a log whose directory name is taken. Usually a deleted topic is about to free it.
    pub(super) fn on_name_taken(
        &mut self,
        now: Now,
        node: &mut Node,
        key: PartitionKey,
        dir: u16,
        occupant: Occupant,
        effects: &mut Effects,
    ) {
        self.transition(node, key, Transition::Retry, effects);
        let is_unavailable = self.is_unavailable(key);
        let entry = &self.entries[&key];
        let cause = match occupant {
            Occupant::Topic(id) => node.topic(id).filter(|other| other.name != entry.topic).map(|other| {
                format!("topic {} has its directory; the file system may ignore case", other.name)
            }),
            Occupant::NoDirectory => {
                Some("its directory is a file, or a symbolic link whose target is missing".to_owned())
            }
            Occupant::Nothing if is_unavailable => Some("its directory is missing".to_owned()),
            Occupant::Nothing | Occupant::Unknown => None,
        };
        match cause {
            _ if !is_wanted(node, key) => self.leave(node, key, effects),
            Some(cause) => self.retry_unavailable(now, node, key, dir, &cause, effects),
            None => {
                let what = "partition directory still belongs to a deleted topic; retrying";
                self.retry_with_backoff(now, node, key, what, effects);
            }
        }
    }

    /// Retries a log that cannot be opened until an operator acts.
    pub(super) fn retry_unavailable(
        &mut self,
        now: Now,
        node: &mut Node,
        key: PartitionKey,
        dir: u16,
        cause: &str,
        effects: &mut Effects,
    ) {
        self.log_unavailable(key, dir, cause, "cannot open log; the replica is offline; retrying", effects);
        self.retry_failed(now, node, key, RETRY_MS, IoFailure::NotFound, effects);
    }

    /// Takes a replica offline whose files cannot be used any more. The rest of its log dir goes on,
    /// unless the partition is replicated and the metadata has no directory assignments.
    pub(in crate::partitions) fn take_offline(
        &mut self,
        node: &mut Node,
        key: PartitionKey,
        failure: IoFailure,
        effects: &mut Effects,
    ) {
        let partition = self.entries.get_mut(&key).and_then(Entry::open);
        let Some(partition) = partition.filter(|it| it.role != Role::Offline) else { return };
        partition.become_role(Role::Offline, &mut self.responses, &mut self.fired);
        let dir = partition.dir;
        let cause = format!("its files cannot be opened: {failure}");
        self.replication.dirty.push(key);
        self.fail_unverified(key, ErrorCode::KafkaStorageError);
        let message = "cannot use log; the replica is offline until restart";
        self.log_unavailable(key, dir, &cause, message, effects);
        if node.image.metadata_version().has_directory_assignment() {
            report_lost(node, key);
        } else if node.image.partition(key.topic, key.partition).is_some_and(|it| it.replicas.len() > 1) {
            // Nothing else makes the controller elect another leader.
            self.fail_dir(node, dir);
        }
    }

    /// Puts off a log that ends at `end`, before the offsets that the clean shutdown has checkpointed. If it
    /// were elected, the other replicas would truncate to its end. Returns whether it did.
    pub(super) fn maybe_withhold_short(
        &mut self,
        now: Now,
        node: &mut Node,
        key: PartitionKey,
        dir: u16,
        end: Offset,
        effects: &mut Effects,
    ) -> bool {
        let Some(image) = node.image.partition(key.topic, key.partition) else { return false };
        let was_found = self.unopened(key).found.is_some();
        let own = self.identity.id;
        let log_dir = &self.identity.dirs[usize::from(dir)];
        let mut electable = image.isr.iter().chain(&image.elr);
        let may_lead = |id: &BrokerId| *id != own && image.directory_of(*id) != Some(directory::LOST);
        if !log_dir.clean || !was_found || !electable.clone().any(may_lead) {
            return false;
        }
        // Neither file has a checksum, so both must agree.
        let topic = &self.entries[&key].topic;
        let index = key.partition;
        let expected = log_dir.recovery_point(topic, index).min(log_dir.high_watermark(topic, index));
        let Some(expected) = expected.filter(|expected| end < *expected) else { return false };
        if !electable.any(|id| *id == own)
            || !node.image.metadata_version().has_directory_assignment()
            || node.topic(key.topic).is_none_or(|topic| topic.config.unclean_leader_election_enable)
        {
            return false;
        }
        let is_lost = image.directory_of(own) == Some(directory::LOST);
        if is_lost && image.has_leader() && image.leader != own {
            self.unopened(key).availability.is_emptied = true;
            return false;
        }
        self.transition(node, key, Transition::Retry, effects);
        let cause = format!("its log ends at offset {end}, and ended at {expected} when the broker stopped");
        let message = "log has lost its end; the replica is offline until another one leads";
        self.log_unavailable(key, dir, &cause, message, effects);
        if is_lost {
            self.end_waits(key, ErrorCode::NotLeaderOrFollower);
        } else {
            report_lost(node, key);
        }
        self.retry_with_backoff(now, node, key, "waiting for another replica to lead", effects);
        true
    }

    /// Reports the log dir of a log that was just opened. If the metadata assigns a log dir that is gone, the
    /// controller takes the replica for empty and does not elect it. A log that has kept its records, as
    /// when only `meta.properties` is new, therefore returns by way of `LOST`.
    pub(super) fn report_opened_dir(
        &mut self,
        node: &mut Node,
        key: PartitionKey,
        dir: u16,
        is_whole: bool,
        effects: &mut Effects,
    ) {
        let image = node.image.partition(key.topic, key.partition).filter(|it| it.replicas.len() > 1);
        let absent = absent_dir(node, key).zip(image);
        let (Some((absent, image)), Some(partition)) = (absent, self.get(key)) else {
            return self.report_dir(node, key, dir);
        };
        let has_records = partition.log.end() > Offset::ZERO;
        let fields = vec![partition.name_field(), ("directory.id", absent.to_string()), self.dir_field(dir)];
        if is_whole && is_electable(node, key) {
            let message = "assigned log dir is not in log.dirs; using the log that another one has";
            effects.log(Level::Warn, message, fields);
            return report_lost(node, key);
        }
        if has_records && !image.has_leader() {
            let message = "assigned log dir is not in log.dirs, and the log in another one may be outdated; \
                           the partition has no leader, and may need an unclean election";
            effects.log(Level::Warn, message, fields);
        }
        self.report_dir(node, key, dir);
    }

    pub(in crate::partitions) fn is_unavailable(&self, key: PartitionKey) -> bool {
        self.entries.get(&key).and_then(Entry::availability).is_some_and(|it| it.offline.is_some())
    }

    /// The unavailable replicas, for DescribeLogDirs.
    pub(in crate::partitions) fn unavailable_logs(&self) -> impl Iterator<Item = LogSize> {
        self.entries.iter().filter_map(|(key, entry)| {
            let (dir, cause) = entry.availability()?.offline.as_ref()?;
            let empty = sizes::of_empty(*key, entry, *dir);
            Some(LogSize { end: Offset::NONE, unavailable: Some(Arc::clone(cause)), ..empty })
        })
    }

    /// Records the cause, and logs it unless it is the same as before.
    fn log_unavailable(
        &mut self,
        key: PartitionKey,
        dir: u16,
        cause: &str,
        message: &'static str,
        effects: &mut Effects,
    ) {
        let Some(availability) = self.entries.get_mut(&key).and_then(Entry::availability_mut) else { return };
        if availability.offline.replace((dir, cause.into())).is_none_or(|(_, known)| *known != *cause) {
            let name = DirName::current(&self.entries[&key].topic, key.partition);
            let fields = vec![("partition", name), self.dir_field(dir), ("cause", cause.to_owned())];
            effects.log(Level::Error, message, fields);
        }
    }
}
