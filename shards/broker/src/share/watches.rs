//! The watches of share sessions on this shard's share-partitions, which last from one fetch to the next.
//!
//! A watch publishes whether all the session's share-partitions here are idle. A fetch skips such a shard and
//! waits on its connection's shard (`waits`). What a watch publishes expires when a stored state is due for
//! verification, so a session that keeps fetching still notices a reset.
//!
//! Invariants:
//! - a watch covers all partitions of its session on this shard, and ends when one fails or is unloaded;
//! - a share-partition that is not idle has woken a waiting fetch, and has a timer if another one waits.

use std::collections::VecDeque;
use std::sync::Arc;

use protocol::{Mono, Offset};

use super::Shares;
use super::fetches::PROBE_RETURN_MS;
use crate::messages::ids::{CoreId, Token};
use crate::messages::mesh::Mesh;
use crate::messages::share::ShareMessage;
use crate::messages::share_session::{Holder, ShardStatus, SharedSession};
use crate::messages::timer::Timer;
use crate::node::Node;
use crate::turn::Turn;

/// How often a watch is checked for expiry. Its session may have left the shard.
const EXPIRY_CHECK_MS: i64 = 10_000;

pub struct SessionWatch {
    session: Arc<SharedSession>,
    shard: CoreId,
    partitions: Vec<Token>,
    /// How many of `partitions` are not idle.
    active_count: usize,
    expires_at: Mono,
    timer_at: Mono,
}

/// The sessions that watch a share-partition.
#[derive(Default)]
pub struct Watchers {
    /// The one that was woken last is at the back.
    holders: VecDeque<Holder>,
    /// The next offset to deliver, while the share-partition is watched and idle.
    idle_at: Option<Offset>,
    /// When the next waiting fetch is woken.
    next_wake_at: Option<Mono>,
}

impl SessionWatch {
    fn status(&self) -> &ShardStatus {
        self.session.status(self.shard)
    }

    fn idle_until(&self) -> Mono {
        if self.active_count == 0 { self.expires_at } else { Mono(0) }
    }

    fn publish(&self) {
        self.status().set_idle_until(self.idle_until());
    }

    /// Returns whether a fetch was waiting.
    fn wake(&self, node: &mut Node) -> bool {
        let Some(shard) = self.status().take_waiter() else { return false };
        node.send(shard, Mesh::Share(Box::new(ShareMessage::Wake(self.session.holder))));
        true
    }
}

impl Shares {
    /// Starts or renews a watch, after a fetch has tried all the session's share-partitions on this shard.
    pub(super) fn watch(&mut self, turn: &mut Turn<'_>, session: Arc<SharedSession>, tokens: &[Token]) {
        let now = turn.now.mono;
        let holder = session.holder;
        let due = tokens.iter().map(|token| self.partitions[token].next_verification(now)).min();
        let Some(expires_at) = due.filter(|_| !session.is_retired()) else { return };
        if let Some(watch) = self.watches.get_mut(&holder).filter(|it| Arc::ptr_eq(&it.session, &session)) {
            watch.expires_at = expires_at;
            return watch.publish();
        }
        self.end_watch(turn, holder);
        let mut active_count = 0;
        for token in tokens {
            let Some(partition) = self.partitions.get_mut(token) else { continue };
            partition.watchers.holders.push_back(holder);
            active_count += usize::from(partition.watchers.idle_at.is_none());
        }
        let shard = turn.node.core;
        let partitions = tokens.to_vec();
        let timer_at = now.after_ms(EXPIRY_CHECK_MS);
        turn.node.timers.insert(timer_at, Timer::ShareWatch(holder));
        let watch = SessionWatch { session, shard, partitions, active_count, expires_at, timer_at };
        watch.publish();
        self.watches.insert(holder, watch);
    }

    /// Publishes whether a share-partition is idle, after any change. If it is not, one fetch is woken.
    pub(super) fn update_watches(&mut self, turn: &mut Turn<'_>, token: Token) {
        let watched = self.partitions.get_mut(&token).filter(|it| !it.watchers.holders.is_empty());
        let Some(partition) = watched else { return };
        let idle_at = partition.watch_log_end(turn);
        let watchers = &mut partition.watchers;
        let is_idle = idle_at.is_some();
        if std::mem::replace(&mut watchers.idle_at, idle_at).is_some() != is_idle {
            for holder in &watchers.holders {
                let watch = self.watches.get_mut(holder).expect("a watch that ends leaves its partitions");
                watch.active_count = if is_idle { watch.active_count - 1 } else { watch.active_count + 1 };
                watch.publish();
            }
        }
        watchers.next_wake_at = None;
        if !is_idle
            && let Some(index) = watchers.holders.iter().position(|it| self.watches[it].wake(turn.node))
        {
            watchers.holders.rotate_left(index + 1);
            if watchers.holders.iter().any(|it| self.watches[it].status().has_waiter()) {
                let at = *watchers.next_wake_at.insert(turn.now.mono.after_ms(PROBE_RETURN_MS));
                partition.wake_at(turn, at);
            }
        }
    }

    /// Ends all watches on a share-partition. Their fetches visit the shard again.
    pub(super) fn end_watches(&mut self, turn: &mut Turn<'_>, token: Token) {
        let Some(partition) = self.partitions.get_mut(&token) else { return };
        for holder in std::mem::take(&mut partition.watchers).holders {
            self.end_watch(turn, holder);
        }
    }

    pub fn on_watch_due(&mut self, turn: &mut Turn<'_>, holder: Holder) {
        let now = turn.now.mono;
        let Some(watch) = self.watches.get_mut(&holder).filter(|it| it.timer_at <= now) else { return };
        if watch.expires_at <= now {
            return self.end_watch(turn, holder);
        }
        watch.timer_at = now.after_ms(EXPIRY_CHECK_MS);
        turn.node.timers.insert(watch.timer_at, Timer::ShareWatch(holder));
    }

    /// Removes a watch, and does not wake its fetch.
    pub(super) fn remove_watch(&mut self, turn: &mut Turn<'_>, holder: Holder) -> Option<SessionWatch> {
        let watch = self.watches.remove(&holder)?;
        watch.status().set_idle_until(Mono(0));
        turn.node.timers.remove(watch.timer_at, &Timer::ShareWatch(holder));
        for token in &watch.partitions {
            let Some(partition) = self.partitions.get_mut(token) else { continue };
            partition.watchers.holders.retain(|other| *other != holder);
            if partition.watchers.holders.is_empty() {
                partition.watchers = Watchers::default();
            }
        }
        Some(watch)
    }

    /// Panics if a fetch could skip records or miss a wake-up.
    pub(super) fn check_watches(&self) {
        for watch in self.watches.values() {
            let mut active_count = 0;
            for partition in watch.partitions.iter().map(|token| &self.partitions[token]) {
                let Watchers { holders, idle_at, next_wake_at } = &partition.watchers;
                assert!(holders.contains(&watch.session.holder));
                if idle_at.is_some() {
                    assert!(partition.source.is_watching, "an idle share-partition would miss new records");
                    assert_eq!(partition.window.next_offset(&partition.settings.limits), *idle_at);
                } else {
                    active_count += 1;
                    let has_timer = next_wake_at.is_some_and(|at| partition.timer_at() <= at);
                    assert!(has_timer || !watch.status().has_waiter(), "a ShareFetch has missed a wake-up");
                }
            }
            assert_eq!(watch.active_count, active_count);
            assert_eq!(watch.status().idle_until(), watch.idle_until());
        }
    }

    fn end_watch(&mut self, turn: &mut Turn<'_>, holder: Holder) {
        if let Some(watch) = self.remove_watch(turn, holder) {
            watch.wake(turn.node);
        }
    }
}
