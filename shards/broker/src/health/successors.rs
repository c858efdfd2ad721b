//! Finds out which other brokers can take over. The ISR does not show that: their disks may hang too.
//!
//! The request is a DescribeLogDirs without topics. Corelog responds to it after a write to each log dir
//! (`api/describe_log_dirs.rs`). Kafka responds at once, so a Kafka broker counts while it is reachable.
//!
//! Invariant: only requests sent during the current stall count. Of two brokers that stall together, at most
//! one can therefore rely on the other.

use std::collections::BTreeMap;

use bytes::Bytes;
use protocol::client::describe_log_dirs::DescribeLogDirsRequest;
use protocol::{BrokerId, Mono};

use crate::messages::effect::Effects;
use crate::messages::ids::{Issuer, Token};
use crate::messages::peer::{Peer, PeerError};
use crate::node::Node;
use crate::peers;

pub(super) struct Successors {
    /// The watchdog's timeout. A slower response does not count, nor does an older one.
    timeout_ms: i64,
    brokers: BTreeMap<BrokerId, Candidate>,
}

#[derive(Default)]
struct Candidate {
    in_flight: Option<(Token, Mono)>,
    next_at: Mono,
    /// When it counts as working. That begins a little after its first response, since disks that hang
    /// together do not resume in the same instant.
    working: std::ops::Range<Mono>,
}

impl Successors {
    pub fn new(timeout_ms: i64) -> Self {
        Self { timeout_ms, brokers: BTreeMap::new() }
    }

    pub fn is_working(&self, now: Mono, id: BrokerId) -> bool {
        self.brokers.get(&id).is_some_and(|candidate| candidate.working.contains(&now))
    }

    /// Sends the requests that are due, and forgets all brokers but the `wanted` ones.
    pub fn poll(&mut self, now: Mono, node: &mut Node, wanted: &[BrokerId], effects: &mut Effects) {
        self.brokers.retain(|id, _| wanted.contains(id));
        for &id in wanted {
            let candidate = self.brokers.entry(id).or_default();
            if candidate.in_flight.is_none() && candidate.next_at <= now {
                let request = DescribeLogDirsRequest {
                    topics: Some(Vec::new()),
                    is_from_node: true,
                    ..Default::default()
                };
                let token = peers::send(node, Issuer::Lifecycle, Peer::Broker(id), &request, None, effects);
                candidate.in_flight = Some((token.expect("an empty request can be encoded"), now));
            }
        }
    }

    pub fn on_response(&mut self, now: Mono, token: Token, result: &Result<Bytes, PeerError>) {
        for candidate in self.brokers.values_mut() {
            let Some((_, sent_at)) = candidate.in_flight.take_if(|(own, _)| *own == token) else { continue };
            let response =
                result.as_ref().ok().and_then(|body| peers::read::<DescribeLogDirsRequest<'_>>(body).ok());
            // Kafka lists no log dirs if this broker lacks the Describe permission.
            let has_dir = response
                .is_some_and(|it| it.results.is_empty() || it.results.iter().any(|dir| dir.error_code == 0));
            candidate.next_at = now.after_ms(self.timeout_ms / 4);
            if candidate.working.end <= now {
                candidate.working.start = candidate.next_at;
            }
            let is_working = has_dir && now < sent_at.after_ms(self.timeout_ms);
            candidate.working.end = if is_working { now.after_ms(self.timeout_ms) } else { now };
        }
    }
}
