//! Finds stuck shards and hung log dirs, and takes their replicas out of the ISR.
//!
//! It runs on the quorum's core, which never waits for a disk, and reads only what the shards and the file
//! threads publish (`node/moves.rs`, `node/activity.rs`). A replica leaves as an unwritable one does, by an
//! assignment to the `LOST` directory. Its shard assigns it back, but keeps it *suspended* until the
//! probation is over: it holds back `acks=1` responses and fetches no records.
//!
//! Invariants:
//! - A stall is measured in samples, so a pause of the whole process adds at most one interval to it.
//! - A replica leaves only while another in-sync replica is known to work (`successors`).
//! - A follower, or a replica that still takes writes, leaves only if its partition stays writable. Otherwise
//!   the pending produces would fail although their batches stay in the leader's log.
//! - No request fails before the metadata shows another leader (`handover`).
//! - A shard is sent the suspension before the controller is sent the assignment.
//! - No probation keeps a partition below `min.insync.replicas`, or at a single copy.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use metadata::topics::Partition;
use protocol::Mono;

use super::handover::HandoverCache;
use super::successors::Successors;
use super::unit::{Pace, Subject, Unit};
use super::{State, replica};
use crate::messages::effect::{Effect, Effects};
use crate::messages::ids::{CoreId, PartitionKey, Token};
use crate::messages::log::Level;
use crate::messages::mesh::Mesh;
use crate::messages::peer::PeerError;
use crate::node::{Identity, Node};
use crate::report::{UnitReport, WatchdogReport};

const TIMEOUT_MS: i64 = 5_000;
const FAST_TIMEOUT_MS: i64 = 1_000;
/// The least time between two samples, and their interval during a stall. Otherwise the core is woken only
/// if it has had no pass for a fifth of the timeout.
const SAMPLE_MS: i64 = 100;
/// How long the metadata may take to show an assignment.
const ASSIGNMENT_MS: i64 = 1_000;

pub struct Watchdog {
    timeout_ms: i64,
    /// The shards, followed by the log dirs.
    units: Vec<Unit>,
    sampled_at: Mono,
    deadline: Mono,
    successors: Successors,
    handover: HandoverCache,
    suspended: BTreeMap<PartitionKey, Suspension>,
    resignations_count: u64,
    /// Until then a controller counts as able to elect a successor.
    controller_until: Mono,
}

struct Suspension {
    /// The index of the unit whose probation the replica waits for.
    unit: usize,
    /// Until then a `LOST` assignment may still take effect.
    pending_until: Mono,
}

impl Watchdog {
    /// `None` with `corelog.watchdog=false`.
    #[must_use]
    pub fn new(identity: &Identity) -> Option<Self> {
        let config = &identity.config;
        let timeout_ms = if config.failover.is_fast() { FAST_TIMEOUT_MS } else { TIMEOUT_MS };
        let shards = (0..identity.shards).map(CoreId).map(Subject::Shard);
        (config.own.has_watchdog && config.node.is_broker).then(|| Self {
            timeout_ms,
            units: shards.chain((0..identity.dirs.len() as u16).map(Subject::Dir)).map(Unit::new).collect(),
            sampled_at: Mono(0),
            deadline: Mono(0),
            successors: Successors::new(timeout_ms),
            handover: HandoverCache::default(),
            suspended: BTreeMap::new(),
            resignations_count: 0,
            controller_until: Mono(0),
        })
    }

    #[must_use]
    pub fn deadline(&self) -> Mono {
        self.deadline
    }

    /// Takes a sample, unless the last one is recent. Returns the replicas to assign to `LOST`, which replace
    /// those of the last sample. `is_assigning` is whether such a request is in flight.
    pub fn poll(
        &mut self,
        now: Mono,
        node: &mut Node,
        is_assigning: bool,
        effects: &mut Effects,
    ) -> Option<Vec<PartitionKey>> {
        if now < self.sampled_at.after_ms(SAMPLE_MS).min(self.deadline) {
            return None;
        }
        self.sample(now, node, effects);
        let leaving = self.resign(now, node, effects);
        self.reinstate(now, node, is_assigning);
        let is_in_doubt = |unit: &Unit| unit.pace >= Pace::Suspect || unit.health.is_out();
        // A shard does not publish which log dir it waits for.
        let probes_all = self.units[..usize::from(node.identity.shards)].iter().any(is_in_doubt);
        for unit in self.units.iter_mut().filter(|unit| probes_all || is_in_doubt(unit)) {
            unit.maybe_probe(now, node, effects);
        }
        let is_calm = self.units.iter().all(|unit| unit.pace == Pace::Moving && !unit.health.is_out());
        self.sampled_at = now;
        self.deadline = now.after_ms(if is_calm { self.timeout_ms / 5 } else { SAMPLE_MS });
        Some(leaving)
    }

    /// The controller has accepted a heartbeat, and the next one is due at `next`.
    pub fn on_heartbeat(&mut self, next: Mono) {
        self.controller_until = next.after_ms(ASSIGNMENT_MS);
    }

    pub fn on_probed(&mut self, now: Mono, node: &Node, dir: u16) {
        self.units[usize::from(node.identity.shards + dir)].probe_at = now.after_ms(self.timeout_ms / 4);
    }

    /// Ignores the responses to other requests.
    pub fn on_response(&mut self, now: Mono, token: Token, result: &Result<Bytes, PeerError>) {
        self.successors.on_response(now, token, result);
    }

    #[must_use]
    pub fn has_resigned(&self) -> bool {
        self.units.iter().any(|unit| unit.health.state() == State::Resigned)
    }

    /// Explains why a shutdown will not end.
    pub fn on_closing(&self, node: &Node, effects: &mut Effects) {
        for unit in self.units.iter().filter(|unit| unit.pace >= Pace::Suspect) {
            effects.log(Level::Warn, "shutdown waits for a stuck shard or log dir", vec![unit.field(node)]);
        }
    }

    #[must_use]
    pub fn report(&self, node: &Node) -> WatchdogReport {
        let (shards, dirs) = self.units.split_at(usize::from(node.identity.shards));
        let report = |unit: &Unit| UnitReport {
            is_stuck: unit.is_stuck(),
            is_on_probation: matches!(unit.health.state(), State::Probation { .. }),
        };
        WatchdogReport {
            shards: shards.iter().map(report).collect(),
            dirs: dirs.iter().map(report).collect(),
            suspended_count: self.suspended.len(),
            resignations_count: self.resignations_count,
        }
    }

    fn sample(&mut self, now: Mono, node: &mut Node, effects: &mut Effects) {
        let elapsed_ms = now.min(self.deadline).since(self.sampled_at).as_millis() as i64;
        // The log dirs come first, since they explain a stuck shard.
        for unit in self.units.iter_mut().rev() {
            let has_changed = unit.sample(node, elapsed_ms, self.timeout_ms, effects);
            let (Subject::Shard(shard), is_stuck) = (unit.subject, unit.is_stuck()) else { continue };
            // The effect is repeated as partitions move, and for liveness probes.
            if has_changed || is_stuck {
                let waits_for_disk = node.identity.dirs.iter().any(|dir| dir.activity.is_suspect());
                let handover = is_stuck.then(|| self.handover.get(&node.image, || node.handover())).flatten();
                effects.push(Effect::ShardStuck { shard, is_stuck, waits_for_disk, handover });
            }
            if has_changed {
                node.set_stuck(shard, is_stuck);
                for other in
                    (0..node.identity.shards).map(CoreId).filter(|other| *other != shard || !is_stuck)
                {
                    node.send(other, Mesh::ShardStuck { shard, is_stuck });
                }
            }
        }
    }

    /// Suspends the stuck in-sync replicas that have a working successor, and returns them.
    fn resign(&mut self, now: Mono, node: &mut Node, effects: &mut Effects) -> Vec<PartitionKey> {
        let mut wanted = Vec::new();
        let mut leaving = Vec::new();
        let mut added = Vec::new();
        if self.units.iter().any(|unit| unit.pace >= Pace::Suspect) && !would_fence_last_replica(node) {
            for (topic, index, partition) in
                node.image.partitions().filter(|(.., it)| it.isr.contains(&node.identity.id))
            {
                let key = PartitionKey { topic: topic.id, partition: index };
                let Some(unit) = stalled_unit(&self.units, node, key, partition) else { continue };
                let mut working_count = 0;
                for id in replica::successors(node, partition, true) {
                    working_count += usize::from(self.successors.is_working(now, id));
                    if !wanted.contains(&id) {
                        wanted.push(id);
                    }
                }
                let stays_writable = working_count >= min_isr(node, key, partition);
                let may_leave = if self.units[unit].blocks_writes {
                    stays_writable || partition.leader == node.identity.id
                } else {
                    stays_writable && now < self.controller_until
                };
                if working_count > 0 && may_leave && self.units[unit].is_stuck() {
                    leaving.push((key, unit));
                    let suspension = Suspension { unit, pending_until: now.after_ms(ASSIGNMENT_MS) };
                    added.extend(self.suspended.insert(key, suspension).is_none().then_some(key));
                }
            }
        }
        self.successors.poll(now, node, &wanted, effects);
        notify_owners(node, added, true);
        for (index, unit) in self.units.iter_mut().enumerate() {
            let leaving_count = leaving.iter().filter(|(_, of)| *of == index).count();
            self.resignations_count += u64::from(unit.step(now, node, leaving_count, effects));
        }
        leaving.into_iter().map(|(key, _)| key).collect()
    }

    /// Ends the suspensions whose probation is over, or does more harm than good.
    fn reinstate(&mut self, now: Mono, node: &mut Node, is_assigning: bool) {
        let own = node.identity.id;
        let units = &self.units;
        let ended = self.suspended.extract_if(.., |key, suspension| {
            let partition =
                node.image.partition(key.topic, key.partition).filter(|it| it.replicas.contains(&own));
            let Some(partition) = partition else { return true };
            if is_assigning {
                suspension.pending_until = now.after_ms(ASSIGNMENT_MS);
            }
            if stalled_unit(units, node, *key, partition).is_some() {
                return false;
            }
            if partition.isr.contains(&own) {
                return suspension.pending_until <= now;
            }
            let is_needed = partition.isr.len() < min_isr(node, *key, partition).max(2);
            is_needed || !units[suspension.unit].health.is_out()
        });
        let ended = ended.map(|(key, _)| key).collect();
        notify_owners(node, ended, false);
    }
}

fn min_isr(node: &Node, key: PartitionKey, partition: &Partition) -> usize {
    node.topic(key.topic)
        .map_or(1, |topic| partition.replicas.len().min(topic.cached_config().min_insync_replicas as usize))
}

/// Below `metadata.version` 3.7-IV2 a broker can only resign as a whole.
fn would_fence_last_replica(node: &Node) -> bool {
    !node.image.metadata_version().has_directory_assignment()
        && node
            .image
            .partitions()
            .any(|(.., it)| it.leader == node.identity.id && !replica::has_successor(node, it, true))
}

/// The slowest unit that a replica depends on, if that is at least suspect. A replica whose log dir the
/// metadata does not name may be in any.
fn stalled_unit(units: &[Unit], node: &Node, key: PartitionKey, partition: &Partition) -> Option<usize> {
    let identity = &node.identity;
    let shard = identity.shared.owners.assigned(key)?;
    let named = partition.directory_of(identity.id);
    let dir = identity.dirs.iter().position(|dir| !dir.is_lost() && Some(dir.id) == named);
    let dirs = dir.map_or(0..identity.dirs.len(), |dir| dir..dir + 1);
    let indexes = dirs.map(|dir| usize::from(identity.shards) + dir).chain([usize::from(shard.0)]);
    indexes.filter(|index| units[*index].pace >= Pace::Suspect).max_by_key(|index| units[*index].pace)
}

fn notify_owners(node: &mut Node, mut keys: Vec<PartitionKey>, is_suspended: bool) {
    let identity = Arc::clone(&node.identity);
    keys.sort_by_key(|key| identity.owner(*key));
    for keys in keys.chunk_by(|one, other| identity.owner(*one) == identity.owner(*other)) {
        node.send(identity.owner(keys[0]), Mesh::SuspendReplicas { keys: keys.to_vec(), is_suspended });
    }
}
