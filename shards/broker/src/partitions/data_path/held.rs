//! Decides the Produces that a replaced leader holds (`partition/held.rs`), by what its successor reports.

use protocol::{BrokerId, ErrorCode, LeaderEpoch, Mono, Offset};
use storage::names::DirName;

use crate::messages::effect::Effects;
use crate::messages::ids::PartitionKey;
use crate::messages::log::Level;
use crate::messages::partition::{Acks, Progress, ShardResponse};
use crate::node::Node;
use crate::partitions::partition::Partition;
use crate::partitions::partition::held::HeldProduce;
use crate::partitions::table::Table;
use crate::partitions::table::notice::Notice;

/// Responses leave in order, so the connection's other partitions wait as long, and so does a shutdown.
const HOLD_MS_MAX: i64 = 2_000;
/// The pause between queries.
const PAUSE_MS: i64 = 10;

/// Asks a partition's leader where the epoch `epoch` ends in its log.
#[derive(Clone, Copy)]
pub struct EpochQuery {
    pub leader: BrokerId,
    pub leader_epoch: LeaderEpoch,
    /// This broker is still a replica of the partition.
    pub is_replica: bool,
    pub epoch: LeaderEpoch,
}

/// A leader's log at one moment.
pub struct LeaderLog {
    pub leader: BrokerId,
    /// Its largest leader epoch that is not above the requested one, and that epoch's end offset.
    pub epoch_end: (LeaderEpoch, Offset),
    pub log_start: Offset,
    pub hw: Offset,
}

/// Fails the held Produces that no leader will report on. Returns the queries for the others.
pub fn check_held(
    table: &mut Table,
    now: Mono,
    node: &mut Node,
    effects: &mut Effects,
) -> Vec<(PartitionKey, EpochQuery)> {
    let own = table.identity.id;
    let mut queries = Vec::new();
    for key in Vec::from_iter(table.replication.held.partitions.keys().copied()) {
        let Some(held) = table.replication.held.partitions.get_mut(&key) else { continue };
        let image = node.image.partition(key.topic, key.partition).filter(|it| it.has_leader());
        let leader = image.map(|it| it.leader).filter(|it| *it != own);
        // The producer may yet hear of the first successor. If that lacks an acknowledged batch, it
        // rejects the next one as out of order.
        let is_passed_on = leader.is_some_and(|it| *held.successor.get_or_insert(it) != it);
        for HeldProduce { produce, .. } in &mut held.produces {
            let hold_ms = if is_passed_on && produce.acks != Acks::Leader { 0 } else { HOLD_MS_MAX };
            produce.deadline = produce.deadline.min(now.after_ms(hold_ms));
        }
        let epoch = held.produces[0].epoch;
        // This broker may have been elected again.
        let own_log = table.leader(node, key).ok().and_then(|(Partition { log, .. }, _)| {
            let epoch_end = log.end_offset_for_epoch(epoch)?;
            Some(LeaderLog { leader: own, epoch_end, log_start: log.log_start(), hw: log.high_watermark() })
        });
        match (node.image.partition(key.topic, key.partition), own_log) {
            (Some(_), Some(log)) => on_leader_log(table, key, epoch, &log),
            (Some(image), None) if image.has_leader() && image.leader != own => {
                let leader = image.leader;
                let leader_epoch = image.leader_epoch;
                let is_replica = image.replicas.contains(&own);
                queries.push((key, EpochQuery { leader, leader_epoch, is_replica, epoch }));
            }
            // The log has failed or is closed, and the metadata has yet to name the successor.
            (Some(image), None) if image.leader == own && image.isr.len() > 1 => {}
            _ => fail_held(table, now, node, key, Mono::NEVER, effects),
        }
        // Last, since this broker's own log may just have confirmed them.
        fail_held(table, now, node, key, now, effects);
    }
    let all = &mut table.replication.held;
    all.check_at = (!all.is_empty()).then(|| now.after_ms(PAUSE_MS));
    queries
}

/// Decides the held Produces of the leader epoch `epoch` by what a later leader reports about it.
pub fn on_leader_log(table: &mut Table, key: PartitionKey, epoch: LeaderEpoch, log: &LeaderLog) {
    let Some(held) = table.replication.held.partitions.get_mut(&key) else { return };
    held.produces.retain(|HeldProduce { produce, epoch: own_epoch, stored_by }| {
        // A leader claims that any epoch older than its log ends at its log start offset.
        let has_survived =
            log.epoch_end.0 == epoch && produce.end <= log.epoch_end.1 && log.log_start < produce.end;
        // The high watermark may wait for this broker's stalled disk for longer than the hold lasts.
        let has_acks =
            produce.end <= log.hw || (produce.acks == Acks::Leader && stored_by.contains(&log.leader));
        let response = match has_survived {
            _ if *own_epoch != epoch => return true,
            true if has_acks => ShardResponse::Produce {
                error: ErrorCode::None,
                base_offset: produce.base,
                log_append_time: produce.log_append_time,
                log_start: log.log_start,
                details: None,
                progress: Progress { written_at: produce.written_at, ..Progress::NONE },
            },
            true => return true,
            false => produce.fail(held.error),
        };
        table.responses.push((produce.requester, response));
        false
    });
    if held.produces.is_empty() {
        table.replication.held.partitions.remove(&key);
        table.notices.push(Notice::HoldEnded);
    }
}

/// Fails the held Produces whose deadline is not after `due`.
fn fail_held(
    table: &mut Table,
    now: Mono,
    node: &mut Node,
    key: PartitionKey,
    due: Mono,
    effects: &mut Effects,
) {
    let Some(held) = table.replication.held.partitions.get_mut(&key) else { return };
    let produces =
        Vec::from_iter(held.produces.extract_if(.., |it| it.produce.deadline <= due).map(|it| it.produce));
    let error = held.error;
    if produces.is_empty() {
        return;
    }
    if held.produces.is_empty() {
        table.replication.held.partitions.remove(&key);
    }
    if let Some(name) = node.topic(key.topic).map(|topic| DirName::current(&topic.name, key.partition)) {
        let what = "pending produces are unconfirmed after a leader change; retries may be duplicates";
        node.log_limiter.log(now, effects, Level::Info, what, || {
            vec![("partition", name), ("count", produces.len().to_string())]
        });
    }
    table.responses.extend(produces.iter().map(|produce| (produce.requester, produce.fail(error))));
    table.notices.push(Notice::HoldEnded);
}
