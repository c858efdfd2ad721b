//! ListGroups and ListTransactions ask all coordinators of a core at once, and each goes over all that it holds. Where that is much,
//! they take turns: one partition's coordinator is the least that is asked, and the next one waits for the next millisecond.
//!
//! Invariant: while a question waits, the timer runs.

use std::collections::VecDeque;

use protocol::{ErrorCode, Mono};

use super::{Coordinators, State};
use crate::messages::coordinator::CoordinatorRequest;
use crate::messages::ids::{PartitionKey, Requester};
use crate::messages::timer::Timer;
use crate::turn::Turn;

/// When so many groups or transactional ids have been looked at, others have their turn.
const SLICE_COUNT: usize = 1_000;
/// Whoever comes behind so many questions is told to come again.
const WAITING_COUNT_MAX: usize = 10_000;

/// See the module's comment.
#[derive(Default)]
pub struct Listings {
    waiting: VecDeque<(Requester, PartitionKey, CoordinatorRequest)>,
    looked_at: usize,
    /// When `looked_at` begins anew.
    next_slice: Mono,
}

impl Coordinators {
    /// Somebody asks for all that a coordinator holds.
    pub(super) fn list(
        &mut self,
        turn: &mut Turn<'_>,
        asker: Requester,
        key: PartitionKey,
        question: CoordinatorRequest,
    ) {
        let waiting = &mut self.listings.waiting;
        if waiting.len() >= WAITING_COUNT_MAX {
            turn.node.metrics.refused.listings += 1;
            return Self::refuse(turn, asker, &question, ErrorCode::CoordinatorLoadInProgress);
        }
        waiting.push_back((asker, key, question));
        if waiting.len() == 1 {
            self.list_on(turn);
        }
    }

    /// Asks as many as may be asked now.
    pub fn list_on(&mut self, turn: &mut Turn<'_>) {
        if self.listings.next_slice <= turn.now.mono {
            (self.listings.looked_at, self.listings.next_slice) = (0, turn.now.mono.after_ms(1));
        }
        while self.listings.looked_at < SLICE_COUNT
            && let Some((asker, key, question)) = self.listings.waiting.pop_front()
        {
            if let Some(State::Serving(served)) = self.hosts.get(&key).map(|host| &host.state) {
                self.listings.looked_at += served.coordinator().held_count();
            }
            self.ask_here(turn, asker, key, question);
        }
        if !self.listings.waiting.is_empty() {
            turn.node.timers.insert(self.listings.next_slice, Timer::Listings);
        }
    }
}
