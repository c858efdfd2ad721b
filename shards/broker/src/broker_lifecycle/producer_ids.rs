//! Blocks of producer ids, which the controller gives out; each core uses up one after the other.
//!
//! The next block is asked for before the last one is used up. Whoever finds none waits for it.

use bytes::Bytes;
use protocol::Mono;
use protocol::client::allocate_producer_ids::AllocateProducerIdsRequest;

use crate::messages::effect::Effects;
use crate::messages::ids::{Issuer, RequestRef, Token};
use crate::messages::peer::{Peer, PeerError};
use crate::node::Node;
use crate::peers;

/// How long to wait before a block that was refused is asked for again.
const RETRY_MS: i64 = 50;

/// The ids that a core may give out.
#[derive(Default)]
pub struct ProducerIds {
    next: i64,
    /// Exclusive.
    end: i64,
    /// When this one has been given out, the next block is asked for ahead of time.
    prefetch_at: i64,
    /// The block behind, if it is here already: first, and exclusive end.
    spare: Option<(i64, i64)>,
    asked: Option<Token>,
    retry_at: Mono,
    /// Requests that wait for a block.
    waiting: Vec<RequestRef>,
}

impl ProducerIds {
    /// Gives an id out. `None` where there is none at hand: the next block is asked for then.
    pub fn take(&mut self, now: Mono, node: &mut Node, effects: &mut Effects) -> Option<i64> {
        if self.next >= self.end {
            let Some((first, end)) = self.spare.take() else {
                self.ask(now, node, effects);
                return None;
            };
            (self.next, self.end) = (first, end);
            self.prefetch_at = first + (end - first) / 10 * 9;
        }
        let id = self.next;
        self.next += 1;
        if id == self.prefetch_at {
            self.ask(now, node, effects);
        }
        Some(id)
    }

    /// A request waits for the next block. False if none is on its way: it was refused a moment ago.
    pub fn wait(&mut self, request: RequestRef) -> bool {
        if self.is_requested() {
            self.waiting.push(request);
        }
        self.is_requested()
    }

    /// Whether the next block is on its way.
    #[must_use]
    pub fn is_requested(&self) -> bool {
        self.asked.is_some()
    }

    /// Asks the controller for a block, unless one is here, on its way, or was refused a moment ago.
    fn ask(&mut self, now: Mono, node: &mut Node, effects: &mut Effects) {
        if self.spare.is_some() || self.asked.is_some() || now < self.retry_at {
            return;
        }
        let request =
            AllocateProducerIdsRequest { broker_id: node.identity.id.0, broker_epoch: node.broker_epoch.0 };
        self.asked = peers::send(node, Issuer::ProducerIds, Peer::Controller, &request, None, effects).ok();
    }

    /// A controller's answer. Whoever waited is to be resumed.
    pub fn on_response(
        &mut self,
        now: Mono,
        token: Token,
        result: &Result<Bytes, PeerError>,
    ) -> Vec<RequestRef> {
        if self.asked != Some(token) {
            return Vec::new();
        }
        self.asked = None;
        self.spare = result.as_ref().ok().and_then(|body| self.block(body));
        if self.spare.is_none() {
            self.retry_at = now.after_ms(RETRY_MS);
        }
        std::mem::take(&mut self.waiting)
    }

    /// The block of an answer, if it is one.
    fn block(&self, body: &[u8]) -> Option<(i64, i64)> {
        let answer = peers::read::<AllocateProducerIdsRequest>(body).ok()?;
        let first = answer.producer_id_start;
        let end = first.checked_add(i64::from(answer.producer_id_len))?;
        let fits = answer.error_code == 0 && first >= self.end && first < end;
        fits.then_some((first, end))
    }
}
