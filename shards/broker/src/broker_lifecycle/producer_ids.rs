//! A shard's blocks of producer ids, which the controller allocates.
//!
//! The next block is prefetched before the current one is exhausted. A request that finds no id waits for it.

use bytes::Bytes;
use protocol::Mono;
use protocol::client::allocate_producer_ids::AllocateProducerIdsRequest;

use crate::messages::effect::Effects;
use crate::messages::ids::{Issuer, RequestRef, Token};
use crate::messages::peer::{Peer, PeerError};
use crate::node::Node;
use crate::peers;

/// The back-off after a failed AllocateProducerIds.
const RETRY_MS: i64 = 50;

/// The producer ids that a shard may assign.
#[derive(Default)]
pub struct ProducerIds {
    next: i64,
    /// Exclusive.
    end: i64,
    /// Assigning this id triggers the prefetch of the next block.
    prefetch_at: i64,
    /// The prefetched block: its first id and its exclusive end.
    spare: Option<(i64, i64)>,
    in_flight: Option<Token>,
    retry_at: Mono,
    /// Requests that wait for a block.
    waiting: Vec<RequestRef>,
}

impl ProducerIds {
    /// Returns the next id. If none is left, requests a block and returns `None`.
    pub fn take(&mut self, now: Mono, node: &mut Node, effects: &mut Effects) -> Option<i64> {
        if self.next >= self.end {
            let Some((first, end)) = self.spare.take() else {
                self.send_request(now, node, effects);
                return None;
            };
            self.next = first;
            self.end = end;
            self.prefetch_at = first + (end - first) / 10 * 9;
        }
        let id = self.next;
        self.next += 1;
        if id == self.prefetch_at {
            self.send_request(now, node, effects);
        }
        Some(id)
    }

    /// Queues a request for the next block. Returns false during the back-off, when no allocation is in
    /// flight.
    pub fn wait(&mut self, request: RequestRef) -> bool {
        if self.is_requested() {
            self.waiting.push(request);
        }
        self.is_requested()
    }

    /// Whether an AllocateProducerIds is in flight.
    #[must_use]
    pub fn is_requested(&self) -> bool {
        self.in_flight.is_some()
    }

    /// Requests a block unless one is prefetched or in flight, or the back-off is running.
    fn send_request(&mut self, now: Mono, node: &mut Node, effects: &mut Effects) {
        if self.spare.is_some() || self.in_flight.is_some() || now < self.retry_at {
            return;
        }
        let request =
            AllocateProducerIdsRequest { broker_id: node.identity.id.0, broker_epoch: node.broker_epoch.0 };
        self.in_flight =
            peers::send(node, Issuer::ProducerIds, Peer::Controller, &request, None, effects).ok();
    }

    /// Stores the allocated block. Returns the requests to resume.
    pub fn on_response(
        &mut self,
        now: Mono,
        token: Token,
        result: &Result<Bytes, PeerError>,
    ) -> Vec<RequestRef> {
        if self.in_flight != Some(token) {
            return Vec::new();
        }
        self.in_flight = None;
        self.spare = result.as_ref().ok().and_then(|body| self.block(body));
        if self.spare.is_none() {
            self.retry_at = now.after_ms(RETRY_MS);
        }
        std::mem::take(&mut self.waiting)
    }

    /// Decodes and validates the block in a response.
    fn block(&self, body: &[u8]) -> Option<(i64, i64)> {
        let response = peers::read::<AllocateProducerIdsRequest>(body).ok()?;
        let first = response.producer_id_start;
        let end = first.checked_add(i64::from(response.producer_id_len))?;
        let fits = response.error_code == 0 && first >= self.end && first < end;
        fits.then_some((first, end))
    }
}
