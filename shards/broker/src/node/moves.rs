//! Decides which connections should move to another shard. `api/requests/moves.rs` carries the moves out.
//!
//! Each request to a partition or a coordinator is a vote for the shard that owns it. When a connection has
//! cast a threshold number of votes (its window) for other shards and one shard has two thirds of all its
//! votes, it moves there, unless that shard is busy and its own is not. A saturated shard sends its most
//! active connections to idle shards, which then share the work of sockets, TLS and validation.
//!
//! Invariants:
//! - each move doubles the connection's window, and the minimum time before votes can move it again;
//! - no move is requested to a shard that is stalled;
//! - at most `PENDING_COUNT_MAX` moves are pending, since every pass looks at them.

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
/// Up to this load a shard counts as idle.
pub const IDLE_PERCENT_MAX: u8 = 50;

/// The votes of a group member's heartbeat, which is rare and always has the same coordinator.
const HEARTBEAT_VOTES: u32 = 8;
const WINDOW_VOTES: u32 = 16;
const DWELL_MS: i64 = 1_000;
const DOUBLINGS_MAX: u32 = 8;
const PENDING_COUNT_MAX: usize = 64;
/// A move is cancelled if the connection's requests in flight take longer.
const PENDING_MS_MAX: i64 = 2_000;
const SATURATED_PERCENT_MIN: u8 = 90;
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

/// The load of each shard, shared by all.
pub struct Loads(Box<[Load]>);

/// On cache lines of its own, since its shard writes it in every turn.
#[repr(align(128))]
struct Load {
    /// The last `Event::Load`: its time in milliseconds, and the percentage in the lowest byte.
    report: AtomicU64,
    /// `Mono::NEVER` while the shard sleeps.
    turn_began: AtomicU64,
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

impl Loads {
    #[must_use]
    pub fn new(shards: u16) -> Self {
        Self((0..shards).map(|_| Load { report: 0.into(), turn_began: Mono::NEVER.0.into() }).collect())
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

    /// The idle shards, the idlest first, if this one is saturated.
    #[must_use]
    pub fn relief_shards(&self, now: Mono) -> Vec<CoreId> {
        let load = |core: CoreId| self.identity.shared.loads.get(core, now);
        if load(self.core) < SATURATED_PERCENT_MIN {
            return Vec::new();
        }
        // The search starts at the next shard id, so that saturated shards pick different targets when loads
        // are equal.
        let others = (self.core.0 + 1..self.identity.shards).chain(0..self.core.0).map(CoreId);
        let mut idle: Vec<_> = others.map(|core| (load(core), core)).collect();
        idle.retain(|(load, _)| *load <= IDLE_PERCENT_MAX);
        idle.sort_by_key(|(load, _)| *load);
        idle.into_iter().map(|(_, core)| core).collect()
    }

    /// Does nothing if a move of this connection is pending, or too many others.
    pub fn request_move(&mut self, now: Mono, conn: ConnId, to: CoreId, reason: MoveReason) {
        let pending = &mut self.pending_moves;
        if pending.len() < PENDING_COUNT_MAX && pending.iter().all(|other| other.conn != conn) {
            let deadline = now.after_ms(PENDING_MS_MAX);
            pending.push(PendingMove { conn, to, reason, deadline });
            self.timers.insert(deadline, Timer::ConnectionMove);
        }
    }

    #[cold]
    fn end_window(&mut self, now: Mono, conn: ConnId, affinity: &mut Affinity) {
        let to = CoreId(affinity.candidate);
        let has_majority =
            3 * u64::from(affinity.candidate_votes) >= 2 * (affinity.local + u64::from(affinity.remote));
        affinity.clear_votes();
        if !has_majority || !affinity.has_stayed(now, DWELL_MS << affinity.doublings().saturating_sub(1)) {
            return;
        }
        let [here, there] = [self.core, to].map(|core| self.identity.shared.loads.get(core, now));
        if there <= IDLE_PERCENT_MAX.max(here.saturating_add(LOAD_TOLERANCE_PERCENT)) {
            self.request_move(now, conn, to, MoveReason::Owner);
        }
    }
}

impl Affinity {
    /// Whether the connection has been on this shard for `DWELL_MS`, so a saturated shard may move it.
    #[must_use]
    pub fn is_settled(&self, now: Mono) -> bool {
        self.has_stayed(now, DWELL_MS)
    }

    pub fn on_moved(&mut self, now: Mono) {
        self.clear_votes();
        (self.moves_count, self.moved_at) = (self.moves_count.saturating_add(1), Some(now));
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
            (self.candidate, self.candidate_votes) = (owner.0, votes);
        }
        self.remote += votes;
        self.remote >= WINDOW_VOTES << self.doublings()
    }

    fn clear_votes(&mut self) {
        (self.local, self.remote, self.candidate_lead, self.candidate_votes) = (0, 0, 0, 0);
    }

    fn doublings(&self) -> u32 {
        self.moves_count.min(DOUBLINGS_MAX)
    }

    fn has_stayed(&self, now: Mono, ms: i64) -> bool {
        self.moved_at.is_none_or(|at| at.after_ms(ms) <= now)
    }
}
