//! Decides which connections should move to another shard. `api/requests/moves.rs` carries the moves out.
//!
//! Each request to a partition or a coordinator is a vote for the shard that owns it. When a connection has
//! cast a threshold number of votes (its window) for other shards and one shard has two thirds of all its
//! votes, it moves there, unless that shard is busy and its own is not.
//!
//! A client for which no shard has that majority is *scattered*: it costs the same anywhere, so it goes where
//! its socket, TLS and validation are in the way least. Among quiet shards, whose CPU time is too noisy to
//! compare, the busy scattered clients are evened out by count. A shard that is not idle sends its most
//! active ones to shards with less work, and a saturated shard does so with any connection.
//!
//! Invariants:
//! - each move doubles the connection's window, and the minimum time before it can move again;
//! - no move is requested to a shard that is stalled;
//! - at most `PENDING_COUNT_MAX` moves are pending, since every pass looks at them.

use std::collections::BTreeSet;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use protocol::{ApiKey, Mono};

use super::Node;
use crate::messages::ids::{ConnId, CoreId};
use crate::messages::moves::{Affinity, MoveReason};
use crate::messages::timer::Timer;

/// The votes of a request to a partition or a coordinator.
pub const REQUEST_VOTES: u32 = 1;
/// How often a working core reports its load.
pub const LOAD_INTERVAL_MS: i64 = 200;
/// From this load on a shard also gives up connections that belong with its partitions.
pub const SATURATED_PERCENT_MIN: u8 = 80;

/// The votes of a group member's heartbeat, which is rare and always has the same coordinator.
const HEARTBEAT_VOTES: u32 = 8;
const WINDOW_VOTES: u32 = 16;
const DWELL_MS: i64 = 1_000;
const DOUBLINGS_MAX: u32 = 8;
const PENDING_COUNT_MAX: usize = 64;
/// A move is cancelled if the connection's requests in flight take longer.
const PENDING_MS_MAX: i64 = 2_000;
/// Up to this load a shard counts as idle.
const IDLE_PERCENT_MAX: u8 = 50;
/// Up to this load a shard takes clients by count. It is far below the load at which it sends them away.
const QUIET_PERCENT_MAX: u8 = IDLE_PERCENT_MAX / 2;
/// A shard relieves another only if it is this much less busy.
const RELIEF_PERCENT_MIN: u8 = 25;
/// How often a shard counts its busy scattered clients.
const COUNT_INTERVAL_MS: i64 = 1_000;
/// The requests between two counts that make a client busy, and that keep it so. A consumer that only waits
/// for records has fewer than either.
const BUSY_REQUESTS_MIN: u32 = 8;
const STILL_BUSY_REQUESTS_MIN: u32 = 4;
/// A shard that is not idle takes connections only from shards that are at most this much less busy.
const LOAD_TOLERANCE_PERCENT: u8 = 10;
/// A shard whose turn lasts this long is stalled, for example by a disk. It uses no CPU and reports nothing.
const STALL_MS: i64 = 100;
/// The load of a stalled shard, which is above that of any other.
const STALLED: u8 = u8::MAX;

/// A move that waits until its connection has no request in flight.
pub struct PendingMove {
    pub conn: ConnId,
    pub to: CoreId,
    pub reason: MoveReason,
    pub deadline: Mono,
}

/// The connections of a shard that may be scattered and busy, so that a count visits no others.
#[derive(Default)]
pub struct Scattered {
    pub conns: BTreeSet<ConnId>,
    next_count: Mono,
}

/// The load of each shard, shared by all.
pub struct Loads(Box<[Load]>);

/// On cache lines of its own, since its shard writes it in every turn.
#[repr(align(128))]
struct Load {
    /// The last `Event::Load`: its time in milliseconds, and the percentage in the lowest byte.
    report: AtomicU64,
    /// `Mono::NEVER` while the shard sleeps.
    turn_began: AtomicU64,
    /// Its busy scattered clients: the time of the count in milliseconds, and the count in the lowest 16
    /// bits. A shard that sends it one adds that at once, so that not all shards choose the same.
    clients: AtomicU64,
}

/// The votes of a request to a coordinator.
#[must_use]
pub fn votes_of(key: ApiKey) -> u32 {
    match key {
        ApiKey::JoinGroup
        | ApiKey::Heartbeat
        | ApiKey::ConsumerGroupHeartbeat
        | ApiKey::ShareGroupHeartbeat
        | ApiKey::StreamsGroupHeartbeat => HEARTBEAT_VOTES,
        _ => REQUEST_VOTES,
    }
}

impl Scattered {
    /// Returns true once in each interval, if there is anything to count.
    pub fn begin_count(&mut self, now: Mono) -> bool {
        let is_due = self.next_count <= now && !self.conns.is_empty();
        if is_due {
            self.next_count = now.after_ms(COUNT_INTERVAL_MS);
        }
        is_due
    }
}

impl Loads {
    #[must_use]
    pub fn new(shards: u16) -> Self {
        let idle = |_| Load { report: 0.into(), turn_began: Mono::NEVER.0.into(), clients: 0.into() };
        Self((0..shards).map(idle).collect())
    }

    pub fn set(&self, core: CoreId, now: Mono, busy_percent: u8) {
        self.0[usize::from(core.0)].report.store((now.0 / 1_000_000) << 8 | u64::from(busy_percent), Relaxed);
    }

    /// See `Machine::on_turn`.
    pub fn set_turn(&self, core: CoreId, began: Mono) {
        self.0[usize::from(core.0)].turn_began.store(began.0, Relaxed);
    }

    /// When the shard's current turn began; `None` while it sleeps.
    #[must_use]
    pub fn turn_began(&self, core: CoreId) -> Option<Mono> {
        Some(Mono(self.0[usize::from(core.0)].turn_began.load(Relaxed))).filter(|began| *began != Mono::NEVER)
    }

    /// Whether the shard's turn has lasted far too long. It is not stuck yet.
    #[must_use]
    pub fn is_stalled(&self, core: CoreId, now: Mono) -> bool {
        self.turn_began(core).is_some_and(|began| began.after_ms(STALL_MS) <= now)
    }

    /// A shard that has stopped reporting is idle, unless it is stalled.
    fn get(&self, core: CoreId, now: Mono) -> u8 {
        let load = &self.0[usize::from(core.0)];
        if self.is_stalled(core, now) {
            return STALLED;
        }
        let report = load.report.load(Relaxed);
        let at = Mono((report >> 8) * 1_000_000);
        if now < at.after_ms(3 * LOAD_INTERVAL_MS) { report as u8 } else { 0 }
    }

    fn set_clients(&self, core: CoreId, now: Mono, count: usize) {
        let count = u16::try_from(count).unwrap_or(u16::MAX);
        self.0[usize::from(core.0)].clients.store((now.0 / 1_000_000) << 16 | u64::from(count), Relaxed);
    }

    /// A shard that has stopped counting has none.
    fn clients(&self, core: CoreId, now: Mono) -> usize {
        let clients = self.0[usize::from(core.0)].clients.load(Relaxed);
        let at = Mono((clients >> 16) * 1_000_000);
        if now < at.after_ms(3 * COUNT_INTERVAL_MS) { usize::from(clients as u16) } else { 0 }
    }
}

impl Node {
    /// Counts a connection's request to the shard `owner`.
    #[inline]
    pub fn vote(&mut self, now: Mono, conn: ConnId, affinity: &mut Affinity, owner: CoreId, votes: u32) {
        if owner == self.core {
            affinity.local += u64::from(votes);
        } else if affinity.count_remote(owner, votes) {
            self.end_window(now, conn, affinity);
        }
    }

    /// The shards with much less work, the idlest first, unless this one is idle.
    #[must_use]
    pub fn relief_shards(&self, now: Mono) -> Vec<CoreId> {
        let load = |core: CoreId| self.identity.shared.loads.get(core, now);
        let here = load(self.core).min(100);
        if here <= IDLE_PERCENT_MAX {
            return Vec::new();
        }
        let mut others: Vec<_> = self.other_shards().map(|core| (load(core), core)).collect();
        others.retain(|(load, _)| *load <= here - RELIEF_PERCENT_MIN);
        others.sort_by_key(|(load, _)| *load);
        others.into_iter().map(|(_, core)| core).collect()
    }

    /// Publishes this shard's `count` of busy scattered clients, and sends its surplus to quiet shards.
    pub fn even_out_clients(&mut self, now: Mono, mut count: usize, movable: &[ConnId]) {
        for conn in movable {
            let loads = &self.identity.shared.loads;
            let here = loads.get(self.core, now);
            let load_max = QUIET_PERCENT_MAX.min(here.saturating_add(LOAD_TOLERANCE_PERCENT));
            let quiet = self.other_shards().filter(|core| loads.get(*core, now) <= load_max);
            let emptiest = quiet.map(|core| (core, loads.clients(core, now))).min_by_key(|(_, count)| *count);
            // A difference of one would only change sides, and large counts vary from second to second.
            let Some((to, there)) = emptiest.filter(|(_, there)| count >= there + 2 + there / 4) else {
                break;
            };
            if self.request_move(now, *conn, to, MoveReason::Load) {
                self.identity.shared.loads.set_clients(to, now, there + 1);
                count -= 1;
            } else {
                break;
            }
        }
        self.identity.shared.loads.set_clients(self.core, now, count);
    }

    /// Returns false, and does nothing, if a move of this connection is pending, or too many others.
    pub fn request_move(&mut self, now: Mono, conn: ConnId, to: CoreId, reason: MoveReason) -> bool {
        let pending = &mut self.pending_moves;
        let may_move = pending.len() < PENDING_COUNT_MAX && pending.iter().all(|other| other.conn != conn);
        if may_move {
            let deadline = now.after_ms(PENDING_MS_MAX);
            pending.push(PendingMove { conn, to, reason, deadline });
            self.timers.insert(deadline, Timer::ConnectionMove);
        }
        may_move
    }

    /// They start at the next id, so that shards pick different targets when loads are equal.
    fn other_shards(&self) -> impl Iterator<Item = CoreId> {
        (self.core.0 + 1..self.identity.shards).chain(0..self.core.0).map(CoreId)
    }

    #[cold]
    fn end_window(&mut self, now: Mono, conn: ConnId, affinity: &mut Affinity) {
        let to = CoreId(affinity.candidate);
        let is_majority = |votes: u64| 3 * votes >= 2 * (affinity.local + u64::from(affinity.remote));
        let has_majority = is_majority(affinity.candidate_votes.into());
        affinity.was_scattered = !has_majority && !is_majority(affinity.local);
        affinity.clear_votes();
        if affinity.was_scattered {
            self.scattered.conns.insert(conn);
        }
        if !has_majority || !affinity.is_settled(now) {
            return;
        }
        let [here, there] = [self.core, to].map(|core| self.identity.shared.loads.get(core, now));
        if there <= IDLE_PERCENT_MAX.max(here.saturating_add(LOAD_TOLERANCE_PERCENT)) {
            self.request_move(now, conn, to, MoveReason::Owner);
        }
    }
}

impl Affinity {
    /// Whether the connection has been on this shard long enough to move again.
    #[must_use]
    pub fn is_settled(&self, now: Mono) -> bool {
        self.moved_at.is_none_or(|at| at.after_ms(DWELL_MS << self.doublings().saturating_sub(1)) <= now)
    }

    /// Local votes end no window, so they are checked here.
    #[must_use]
    pub fn is_scattered(&self) -> bool {
        self.was_scattered && self.local < 2 * u64::from(WINDOW_VOTES << self.doublings())
    }

    /// Updates `busy_streak` from the `sequence` of the connection's next request. Returns whether the next
    /// count should visit it too.
    pub fn recount(&mut self, sequence: u32, is_scattered: bool) -> bool {
        let requests_min = if self.busy_streak > 0 { STILL_BUSY_REQUESTS_MIN } else { BUSY_REQUESTS_MIN };
        let requests_count = self.counted_sequence.map(|before| sequence.wrapping_sub(before));
        let is_kept = is_scattered && requests_count.is_none_or(|count| count >= requests_min);
        self.counted_sequence = is_kept.then_some(sequence);
        self.busy_streak =
            if is_kept { self.busy_streak.saturating_add(requests_count.is_some().into()) } else { 0 };
        is_kept
    }

    pub fn on_moved(&mut self, now: Mono) {
        self.clear_votes();
        self.counted_sequence = None;
        self.moves_count = self.moves_count.saturating_add(1);
        self.moved_at = Some(now);
    }

    /// Counts votes for another shard. Returns whether the connection has enough such votes to decide on a
    /// move.
    fn count_remote(&mut self, owner: CoreId, votes: u32) -> bool {
        if owner.0 == self.candidate {
            self.candidate_lead += votes;
            self.candidate_votes += votes;
        } else if self.candidate_lead >= votes {
            self.candidate_lead -= votes;
        } else {
            self.candidate_lead = votes - self.candidate_lead;
            self.candidate = owner.0;
            self.candidate_votes = votes;
        }
        self.remote += votes;
        self.remote >= WINDOW_VOTES << self.doublings()
    }

    fn clear_votes(&mut self) {
        self.local = 0;
        self.remote = 0;
        self.candidate_lead = 0;
        self.candidate_votes = 0;
    }

    fn doublings(&self) -> u32 {
        self.moves_count.min(DOUBLINGS_MAX)
    }
}
