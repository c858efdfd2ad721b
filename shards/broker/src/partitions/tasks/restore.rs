//! A follower that needs records which its leader has only in the remote tier (KIP-405). It does not copy
//! them: its log restarts after the remote segment that has the record before the leader's local start, with
//! that segment's leader epochs and producer snapshot.
//!
//! `replicas` asks the leader for that offset and its epoch. The partition is not fetched while the two
//! indexes are read. After a failure the next fetch starts all of this again.

use protocol::{LeaderEpoch, Map, Offset};
use storage::epochs::Epochs;
use storage::jobs::truncate::RemoteStart;
use storage::snapshot;
use storage::store::{IndexKind, StoreRequest, StoreResponse, StoreResult, StoredSegment};

use crate::messages::effect::Effect;
use crate::messages::ids::{Issuer, PartitionKey, Token};
use crate::messages::log::Level;
use crate::partitions::cx::Cx;
use crate::partitions::data_path::following;
use crate::partitions::data_path::remote_index::tiered;
use crate::partitions::partition::following::{Position, ReplicationFailure, Truncation};
use crate::partitions::table::Table;
use crate::partitions::table::state::Entry;

/// The restarts that wait for the remote store.
#[derive(Default)]
pub struct Restores {
    pending: Map<Token, Restore>,
}

struct Restore {
    key: PartitionKey,
    segment: StoredSegment,
    leader_start: Offset,
    /// The segment's leader epochs, which are read before its producer snapshot.
    epochs: Option<Epochs>,
}

/// Where a leader's two tiers meet.
#[derive(Clone, Copy, Debug)]
pub struct TierBoundary {
    /// The leader's log start offset.
    pub log_start: Offset,
    /// Its local log start offset, or the first offset that it has not copied (KIP-1023). Above `log_start`.
    pub offset: Offset,
    /// The leader epoch of the record before `offset`.
    pub previous_epoch: LeaderEpoch,
}

impl Restores {
    /// Handles a fetch from `requested` whose offset the leader has only in the remote tier.
    pub fn on_tier_boundary(
        &mut self,
        cx: &mut Cx<'_>,
        table: &mut Table,
        key: PartitionKey,
        requested: &Position,
        boundary: TierBoundary,
    ) -> Result<(), ReplicationFailure> {
        let partition = table.still_at(key, requested)?;
        if boundary.offset <= partition.log.end() {
            return Err(ReplicationFailure::Retry);
        }
        // The topic's config, or the segment's metadata, may not have arrived yet.
        let (partition, remote) = tiered(cx, table, key).map_err(|_| ReplicationFailure::Retry)?;
        let segment = remote.segment_at(boundary.previous_epoch, boundary.offset.plus(-1));
        let segment = partition.stored(segment.ok_or(ReplicationFailure::Retry)?);
        let token = cx.node.token(Issuer::Partition);
        partition.following.restore = Some(token);
        cx.node.metrics.topics.of(partition.metrics_slot).remote_rebuilds += 1;
        let request = Box::new(StoreRequest::Index(segment.clone(), IndexKind::LeaderEpochs));
        cx.effects.push(Effect::Store { token, request });
        let restore = Restore { key, segment, leader_start: boundary.log_start, epochs: None };
        self.pending.insert(token, restore);
        Ok(())
    }

    pub fn on_store(&mut self, cx: &mut Cx<'_>, table: &mut Table, token: Token, result: StoreResult) {
        let Some(restore) = self.pending.remove(&token) else { return };
        let key = restore.key;
        let last = restore.segment.last;
        let is_running = !table.are_closing();
        let partition = table.entries.get_mut(&key).and_then(Entry::open);
        // A new leader epoch cancels the restore.
        let Some(partition) = partition.filter(|it| is_running && it.following.restore == Some(token)) else {
            return;
        };
        let index = match result {
            Ok(StoreResponse::Index(bytes)) => Ok(bytes),
            other => {
                Err(other.map_or_else(|error| format!("{error:?}"), |_| "unexpected response".to_owned()))
            }
        };
        let outcome = match (index, restore.epochs) {
            (Ok(text), None) => match Epochs::decode(&text).ok().filter(|it| it.epoch_for(last).is_some()) {
                Some(epochs) => {
                    let request = StoreRequest::Index(restore.segment.clone(), IndexKind::ProducerSnapshot);
                    cx.effects.push(Effect::Store { token, request: Box::new(request) });
                    self.pending.insert(token, Restore { epochs: Some(epochs), ..restore });
                    return;
                }
                None => Err("corrupt leader epochs".to_owned()),
            },
            (Ok(snapshot), Some(epochs)) if snapshot::decode(&snapshot).is_some() => {
                Ok(RemoteStart { log_start: restore.leader_start, epochs, snapshot })
            }
            (Ok(_), Some(_)) => Err("corrupt producer snapshot".to_owned()),
            (Err(error), _) => Err(error),
        };
        partition.following.restore = None;
        table.replication.dirty.push(key);
        match outcome {
            Ok(start) => {
                following::truncate(table, key, Truncation::after_remote(last.plus(1), start), cx.effects)
            }
            Err(error) => {
                cx.node.metrics.topics.of(partition.metrics_slot).failed_remote_rebuilds += 1;
                let what = "failed to read the indexes of a remote segment for a follower; retrying";
                cx.node.log_limiter.log(cx.now.mono, cx.effects, Level::Warn, what, || {
                    let segment = ("segment.id", restore.segment.id.to_string());
                    vec![partition.name_field(), partition.epoch_field(), segment, ("error", error)]
                });
            }
        }
    }
}
