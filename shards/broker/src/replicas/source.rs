//! The two fetchers for one leader. Replicas that are out of sync and behind its high watermark have their
//! own fetcher and connection, so that no `acks=all` produce waits for their disk reads and large responses.
//!
//! Invariants:
//! - A partition leaves a fetcher only between two requests, so the leader sees its fetch offsets in order.
//! - While any partition catches up, the other fetcher's requests wait only briefly on the leader. The high
//!   watermark may already wait for a partition that returns to it.

use protocol::{BrokerId, Mono};

use super::fetcher::{Fetcher, Purpose};
use super::pace::Pace;
use crate::messages::ids::{PartitionKey, Token};
use crate::turn::Turn;

pub(super) struct Source {
    tail: Fetcher,
    /// It is kept while empty, so that its next session replaces the previous one on the leader.
    catch_up: Fetcher,
}

impl Source {
    pub fn new(leader: BrokerId) -> Self {
        Self {
            tail: Fetcher::new(leader, Purpose::Tail),
            catch_up: Fetcher::new(leader, Purpose::CatchUp(Pace::default())),
        }
    }

    pub fn fetcher_of(&mut self, key: PartitionKey) -> &mut Fetcher {
        if self.catch_up.has(key) { &mut self.catch_up } else { &mut self.tail }
    }

    pub fn awaiting(&mut self, token: Token) -> Option<&mut Fetcher> {
        [&mut self.tail, &mut self.catch_up].into_iter().find(|fetcher| fetcher.awaits(token))
    }

    pub fn is_over(&self) -> bool {
        self.tail.is_over() && self.catch_up.is_over()
    }

    /// See [`Fetcher::maybe_send`].
    pub fn maybe_send(&mut self, turn: &mut Turn<'_>) -> Option<Mono> {
        loop {
            let catch_up = if self.catch_up.is_over() { None } else { self.catch_up.maybe_send(turn, false) };
            self.catch_up.hand_over(&mut self.tail);
            let tail = self.tail.maybe_send(turn, !self.catch_up.is_over());
            if !self.tail.hand_over(&mut self.catch_up) {
                return tail.into_iter().chain(catch_up).min();
            }
        }
    }
}
