//! Plans a change of one topic's replication factor. The driver itself never makes one.
//!
//! Invariant: replicas are only added or only removed, and the leader stays.

use super::snapshot::Snapshot;
use crate::admin::reassignment_plan::Assignment;
use crate::failure::Exception;
use protocol::ErrorCode;
use std::collections::BTreeMap;

/// The new replicas of the partitions that change, for `admin::replicas::reassign`. They are spread
/// evenly over the racks, then over the brokers. Offline replicas are removed first, and lagging ones first
/// among equally full racks. Drained brokers stay last. Disk space and `min.insync.replicas` are not
/// considered.
pub fn with_replication_factor(
    snapshot: &Snapshot,
    topic: &str,
    factor: usize,
) -> Result<Assignment, Exception> {
    let invalid = |why: &str| Exception::kafka(ErrorCode::InvalidReplicationFactor, why);
    let missing =
        || Exception::kafka(ErrorCode::UnknownTopicOrPartition, format!("Topic {topic} does not exist."));
    let partitions = &snapshot.topic(topic).ok_or_else(missing)?.partitions;
    if factor == 0 {
        return Err(invalid("The replication factor must be at least 1."));
    }
    if snapshot.reassignments.keys().any(|(name, _)| name == topic) {
        return Err(Exception::kafka(
            ErrorCode::ReassignmentInProgress,
            format!("Topic {topic} is being reassigned."),
        ));
    }
    let accepts = |id: &i32| {
        snapshot.dirs(*id).iter().any(|dir| !dir.cordoned) && !snapshot.record.leaving.contains(id)
    };
    let totals: BTreeMap<i32, usize> =
        snapshot.brokers.keys().copied().filter(accepts).map(|id| (id, snapshot.replica_count(id))).collect();
    let rack = |id: &i32| snapshot.brokers.get(id).map(|broker| &broker.rack);
    let in_rack =
        |replicas: &[i32], id: &i32| replicas.iter().filter(|other| rack(other) == rack(id)).count();
    let mut counts: BTreeMap<i32, usize> = totals.keys().map(|id| (*id, 0)).collect();
    partitions.iter().flat_map(|now| &now.replicas).for_each(|id| *counts.entry(*id).or_default() += 1);

    let mut assignment = Assignment::new();
    for now in partitions.iter().filter(|now| now.replicas.len() != factor) {
        if now.leader < 0 {
            return Err(Exception::kafka(
                ErrorCode::LeaderNotAvailable,
                format!("{topic}-{} is offline.", now.index),
            ));
        }
        let name = (topic.to_owned(), now.index);
        let mut replicas = now.replicas.clone();
        while replicas.len() < factor {
            let candidates = totals.keys().copied().filter(|id| !replicas.contains(id));
            let best = candidates.min_by_key(|id| (in_rack(&replicas, id), counts[id], totals[id]));
            let id = best
                .ok_or_else(|| invalid(&format!("Too few brokers are available for {factor} replicas.")))?;
            *counts.entry(id).or_default() += 1;
            replicas.push(id);
        }
        while replicas.len() > factor {
            let rank = |id: &i32| {
                let lags = !now.isr.contains(id);
                let is_offline = lags && snapshot.log(*id, &name).is_none();
                (*id != now.leader, is_offline, !accepts(id), in_rack(&replicas, id), lags, counts[id])
            };
            let worst = (0..replicas.len()).max_by_key(|at| rank(&replicas[*at])).unwrap_or(0);
            *counts.entry(replicas.remove(worst)).or_default() -= 1;
        }
        // A drain leaves a sole replica alone, so the next drain has yet to save that it was the leader.
        if now.replicas.len() > 1 {
            replicas.sort_by_key(|id| snapshot.record.drains.contains_key(id));
        }
        assignment.insert(name, replicas);
    }
    Ok(assignment)
}
