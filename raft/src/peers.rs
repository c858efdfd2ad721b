//! Tracks outbound requests: at most one in flight per peer, with a backoff after a failure.
//!
//! Peers are keyed by node id. Bootstrap servers have synthetic ids from -2 downwards.
//!
//! - A response is accepted only if it matches the peer's request in flight, which `reset` discards.

use protocol::{BrokerId, Mono};

use crate::event::CallToken;

/// The state of one connection.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Connection {
    Waiting { call: CallToken, deadline: Mono },
    BackingOff { until: Mono },
}

/// Peers that are not in `busy` are ready.
#[derive(Clone, Debug)]
pub(crate) struct Peers {
    busy: Vec<(BrokerId, Connection)>,
    next_call: u64,
    request_timeout_ms: i64,
    retry_backoff_ms: i64,
}

/// Whether a request can be sent to a peer.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Readiness {
    Ready,
    /// A request is in flight and times out at this time.
    Waiting(Mono),
    /// The request in flight has timed out.
    TimedOut,
    /// The retry backoff lasts until this time.
    BackingOff(Mono),
}

impl Peers {
    pub(crate) fn new(request_timeout_ms: i64, retry_backoff_ms: i64) -> Self {
        Self { busy: Vec::new(), next_call: 1, request_timeout_ms, retry_backoff_ms }
    }

    pub(crate) fn readiness(&self, now: Mono, peer: BrokerId) -> Readiness {
        match self.busy.iter().find(|(id, _)| *id == peer) {
            None => Readiness::Ready,
            Some((_, Connection::Waiting { deadline, .. })) if now < *deadline => {
                Readiness::Waiting(*deadline)
            }
            Some((_, Connection::Waiting { .. })) => Readiness::TimedOut,
            Some((_, Connection::BackingOff { until })) if now < *until => Readiness::BackingOff(*until),
            Some((_, Connection::BackingOff { .. })) => Readiness::Ready,
        }
    }

    /// Returns the earliest deadline of the requests in flight, if there are any.
    pub(crate) fn in_flight(&self, now: Mono) -> Option<Mono> {
        let waiting = |(_, connection): &(BrokerId, Connection)| match connection {
            Connection::Waiting { deadline, .. } if now < *deadline => Some(*deadline),
            _ => None,
        };
        self.busy.iter().filter_map(waiting).min()
    }

    /// Records a request as in flight and returns its token.
    pub(crate) fn sent(&mut self, now: Mono, peer: BrokerId) -> CallToken {
        let call = CallToken(self.next_call);
        self.next_call += 1;
        self.set(peer, Connection::Waiting { call, deadline: now.after_ms(self.request_timeout_ms) });
        call
    }

    /// Times out the peer's request in flight at `by` at the latest.
    pub(crate) fn shorten(&mut self, peer: BrokerId, by: Mono) {
        if let Some((_, Connection::Waiting { deadline, .. })) =
            self.busy.iter_mut().find(|(id, _)| *id == peer)
        {
            *deadline = by.min(*deadline);
        }
    }

    /// Returns the peer to which `call` is still in flight.
    pub(crate) fn waiting_for(&self, call: CallToken) -> Option<BrokerId> {
        let waits =
            |connection: &Connection| matches!(connection, Connection::Waiting { call: c, .. } if *c == call);
        self.busy.iter().find(|(_, connection)| waits(connection)).map(|(id, _)| *id)
    }

    /// Completes a request and starts the retry backoff if it failed. Ignores a stale call.
    pub(crate) fn complete(&mut self, now: Mono, call: CallToken, is_ok: bool) {
        let Some(peer) = self.waiting_for(call) else { return };
        if is_ok {
            self.reset(peer);
        } else {
            self.set(peer, Connection::BackingOff { until: now.after_ms(self.retry_backoff_ms) });
        }
    }

    pub(crate) fn reset(&mut self, peer: BrokerId) {
        self.busy.retain(|(id, _)| *id != peer);
    }

    pub(crate) fn reset_all(&mut self) {
        self.busy.clear();
    }

    fn set(&mut self, peer: BrokerId, connection: Connection) {
        self.reset(peer);
        self.busy.push((peer, connection));
    }
}
