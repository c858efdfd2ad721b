//! The ShareFetch requests of this shard's connections that wait for idle shards (`watches`).
//!
//! A wait begins, times out and is cancelled without a message to those shards.
//!
//! Invariant: a session has at most one wait, which ends no later than the watches that it relies on.

use std::sync::atomic::Ordering::SeqCst;

use protocol::Mono;

use super::{Shares, respond};
use crate::messages::ids::Requester;
use crate::messages::share::{FetchId, ShareResponse, WaitRequest};
use crate::messages::share_session::Holder;
use crate::messages::timer::Timer;
use crate::turn::Turn;

pub struct PendingWait {
    requester: Requester,
    request: WaitRequest,
    timer_at: Mono,
}

impl Shares {
    pub(super) fn wait(&mut self, turn: &mut Turn<'_>, requester: Requester, request: WaitRequest) {
        let session = &request.session;
        let holder = request.session.holder;
        if session.is_retired() || self.waits.contains_key(&holder) || session.has_waiter.swap(true, SeqCst) {
            return respond(turn, requester, ShareResponse::WaitRejected);
        }
        let mut timer_at = request.deadline;
        for status in request.shards.iter().map(|shard| session.status(*shard)) {
            timer_at = timer_at.min(status.wait(turn.node.core));
        }
        turn.node.timers.insert(timer_at, Timer::ShareWait(holder));
        self.waits.insert(holder, PendingWait { requester, request, timer_at });
        self.on_wait_due(turn, holder);
    }

    /// Ends a wait if its deadline has passed, or a shard no longer counts as idle.
    pub fn on_wait_due(&mut self, turn: &mut Turn<'_>, holder: Holder) {
        let Some(wait) = self.waits.get(&holder).filter(|it| it.timer_at <= turn.now.mono) else { return };
        if wait.timer_at < wait.request.deadline {
            return self.end_wait(turn, holder, ShareResponse::Ready);
        }
        turn.node.metrics.share.fetches_expired += 1;
        self.end_wait(turn, holder, ShareResponse::Fetched(Vec::new()));
    }

    pub(super) fn cancel_wait(&mut self, turn: &mut Turn<'_>, holder: Holder, id: FetchId) {
        if self.waits.get(&holder).is_some_and(|wait| wait.request.id == id) {
            self.end_wait(turn, holder, ShareResponse::Fetched(Vec::new()));
        }
    }

    pub(super) fn end_wait(&mut self, turn: &mut Turn<'_>, holder: Holder, response: ShareResponse) {
        let Some(PendingWait { requester, request, timer_at }) = self.waits.remove(&holder) else { return };
        turn.node.timers.remove(timer_at, &Timer::ShareWait(holder));
        for shard in request.shards {
            request.session.status(shard).take_waiter();
        }
        request.session.has_waiter.store(false, SeqCst);
        respond(turn, requester, response);
    }
}
