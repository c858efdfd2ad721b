//! Code shared by simulated clients: reconnection, in-flight requests and response checks.
//!
//! Every request must get one timely response, in order, unless its connection closes.

use std::collections::VecDeque;

use broker::api;
use broker::node::ListenerKind;
use protocol::header::{put_request_header, read_response_header};
use protocol::{ApiKey, Reader, Request, Rng, Timestamp};

use crate::assemble::{BROKER_LISTENER, CONTROLLER_LISTENER};
use crate::model::Model;
use crate::net::Net;
use crate::queue::{MS, Queue, SimEvent};

/// The time that a request may take beyond its own wait time.
const RESPONSE_TIMEOUT: u64 = 20_000 * MS;

/// The running node, as clients see it.
#[derive(Clone, Copy, Debug)]
pub struct Up {
    /// The node's incarnation.
    pub run: u32,
    /// The shard count.
    pub shards: u16,
    /// Whether the broker listener accepts connections.
    pub ready: bool,
}

/// The context of a client callback.
pub struct Cx<'a> {
    /// Scheduled events and the clock.
    pub queue: &'a mut Queue,
    pub net: &'a mut Net,
    /// The expected state.
    pub model: &'a mut Model,
    pub rng: &'a mut Rng,
    /// The node, if it runs.
    pub up: Option<Up>,
    /// Clients must start no new work.
    pub draining: bool,
    /// This client's number.
    pub me: usize,
}

impl Cx<'_> {
    /// Schedules the client's timer to fire within `most` nanoseconds.
    pub fn timer(&mut self, most: u64) {
        let at = self.queue.now() + 1 + self.rng.below(most);
        self.queue.push(at, SimEvent::Timer(self.me));
    }

    /// The wall clock.
    #[must_use]
    pub fn wall(&self) -> Timestamp {
        self.queue.clocks().wall
    }

    /// Picks a random version of an API among those that the listener supports.
    pub fn version(&mut self, key: ApiKey, kind: ListenerKind) -> i16 {
        let (min, max) = api::range(key, kind, false).expect("it is served there");
        min + self.rng.below((max - min + 1) as u64) as i16
    }
}

pub trait Client {
    /// Called when the client's timer fires.
    fn wakes(&mut self, cx: &mut Cx<'_>);
    /// Called when bytes arrive on a connection.
    fn bytes(&mut self, cx: &mut Cx<'_>, conn: usize, bytes: &[u8]);
    /// Called when a connection closes.
    fn gone(&mut self, cx: &mut Cx<'_>, conn: usize);
    /// Whether the client has no pending work or requests.
    fn is_idle(&self) -> bool;
    /// Describes the client and its pending work.
    fn describe(&self) -> String;
}

/// The target of a connection.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Destination {
    /// The broker listener, on any shard.
    Broker,
    /// The controller listener, on the quorum's core.
    Quorum,
    /// The core of the test coordinators.
    Coordinators,
}

struct InFlightRequest<T> {
    correlation_id: i32,
    key: ApiKey,
    version: i16,
    until: u64,
    tag: T,
}

/// A connection with its in-flight requests, each tagged with a `T`.
pub struct Link<T> {
    conn: Option<usize>,
    buffer: Vec<u8>,
    in_flight: VecDeque<InFlightRequest<T>>,
    next: i32,
}

impl<T> Default for Link<T> {
    fn default() -> Self {
        Self { conn: None, buffer: Vec::new(), in_flight: VecDeque::new(), next: 0 }
    }
}

impl<T> Link<T> {
    /// Connects if necessary. Returns false if the node does not accept.
    pub fn connect(&mut self, cx: &mut Cx<'_>, kind: ListenerKind) -> bool {
        self.connect_to(
            cx,
            match kind {
                ListenerKind::Broker => Destination::Broker,
                ListenerKind::Controller => Destination::Quorum,
            },
        )
    }

    /// Like `connect`, but can also reach the test coordinators.
    pub fn connect_to(&mut self, cx: &mut Cx<'_>, endpoint: Destination) -> bool {
        if self.conn.is_some() {
            return true;
        }
        let Some(up) = cx.up else { return false };
        let (core, listener) = match endpoint {
            Destination::Broker | Destination::Coordinators if !up.ready => return false,
            Destination::Broker => (cx.rng.below(u64::from(up.shards)) as u16, BROKER_LISTENER),
            Destination::Quorum => (up.shards, CONTROLLER_LISTENER),
            Destination::Coordinators => (up.shards + 1, BROKER_LISTENER),
        };
        self.conn = Some(cx.net.open(cx.queue, cx.me, up.run, core, listener));
        self.buffer.clear();
        true
    }

    #[must_use]
    pub fn conn(&self) -> Option<usize> {
        self.conn
    }

    #[must_use]
    pub fn in_flight(&self) -> usize {
        self.in_flight.len()
    }

    /// Sends a request, which need not expect a response.
    pub fn send<'m, Q: Request<'m>>(
        &mut self,
        cx: &mut Cx<'_>,
        version: i16,
        request: &Q,
        wait_ms: u64,
        tag: Option<T>,
    ) {
        let conn = self.conn.expect("it is connected");
        self.next += 1;
        let mut frame = Vec::new();
        put_request_header(&mut frame, Q::KEY, version, self.next, Some("sim")).expect("a small header");
        request.encode(&mut frame, version).expect("the request can be written");
        if let Some(tag) = tag {
            let until = cx.queue.now() + wait_ms * MS + RESPONSE_TIMEOUT;
            self.in_flight.push_back(InFlightRequest {
                correlation_id: self.next,
                key: Q::KEY,
                version,
                until,
                tag,
            });
        }
        cx.net.send(cx.queue, conn, &frame);
    }

    /// Buffers received bytes.
    pub fn feed(&mut self, conn: usize, bytes: &[u8]) {
        if self.conn == Some(conn) {
            self.buffer.extend_from_slice(bytes);
        }
    }

    /// The version, body and tag of the next complete response.
    pub fn next_response(&mut self) -> Option<(i16, Vec<u8>, T)> {
        let len = u32::from_be_bytes(*self.buffer.first_chunk::<4>()?) as usize;
        if self.buffer.len() < 4 + len {
            return None;
        }
        let frame = self.buffer[4..4 + len].to_vec();
        self.buffer.drain(..4 + len);
        let in_flight = self.in_flight.pop_front().expect("a response has a request");
        let mut reader = Reader::new(&frame);
        let id = read_response_header(&mut reader, in_flight.key, in_flight.version).expect("a header");
        assert_eq!(id, in_flight.correlation_id, "answers come in the order of the requests");
        Some((in_flight.version, reader.rest().to_vec(), in_flight.tag))
    }

    /// Handles a disconnect. Returns the tags of the in-flight requests.
    pub fn gone(&mut self, conn: usize) -> Option<Vec<T>> {
        if self.conn != Some(conn) {
            return None;
        }
        self.conn = None;
        self.buffer.clear();
        Some(self.in_flight.drain(..).map(|in_flight| in_flight.tag).collect())
    }

    /// Closes the connection. Returns the tags of the in-flight requests.
    pub fn hang_up(&mut self, cx: &mut Cx<'_>) -> Vec<T> {
        let Some(conn) = self.conn else { return Vec::new() };
        cx.net.close(cx.queue, conn);
        self.gone(conn).unwrap_or_default()
    }

    /// Whether a response is `ms` later than its request's wait time.
    #[must_use]
    pub fn is_late(&self, now: u64, ms: u64) -> bool {
        self.in_flight.front().is_some_and(|in_flight| in_flight.until - RESPONSE_TIMEOUT + ms * MS <= now)
    }

    /// Panics if a response is overdue.
    pub fn check_time(&self, cx: &Cx<'_>) {
        if let Some(in_flight) = self.in_flight.front() {
            assert!(
                in_flight.until > cx.queue.now(),
                "{:?} version {} on connection {:?} is not answered",
                in_flight.key,
                in_flight.version,
                self.conn
            );
        }
    }
}
