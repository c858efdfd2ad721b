//! The produce load: a closed loop that keeps every connection full, or an open loop at a fixed rate whose
//! latencies count from the time a request was due.
//!
//! Invariants: a request of an open loop is never left out because an earlier one is late; a connection sends
//! to one partition, so sequences of an idempotent producer stay in order.

use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;

use crate::clock::{self, SECOND};
use crate::generator::endpoint::Endpoint;
use crate::generator::outcome::Outcome;
use crate::generator::pipe::{Frame, Pipe};
use crate::generator::template::{Batch, Patch, ProduceFrame, Topic};
use crate::sys::{Epoll, Ready};

/// When a load ends.
#[derive(Clone, Copy, Debug)]
pub enum Until {
    /// After `warm` nanoseconds of warm-up and `counted` nanoseconds of measurement.
    Time { warm: u64, counted: u64 },
    /// After this many requests on each connection, without a warm-up.
    Count(u64),
}

#[derive(Clone, Debug)]
pub struct ProduceLoad {
    pub at: Endpoint,
    /// Connection `i` sends to partition `i` modulo the partition count.
    pub topic: Topic,
    /// One batch a request.
    pub batch: Batch,
    pub connections: usize,
    /// Requests in flight per connection.
    pub in_flight: usize,
    /// Producer id and epoch of each connection; empty without idempotence.
    pub producers: Vec<(i64, i16)>,
    /// Requests a second over all connections; `None` is a closed loop.
    pub rate: Option<f64>,
    pub until: Until,
}

impl Until {
    /// Measures for `seconds`, after a warm-up of a quarter of that.
    #[must_use]
    pub fn seconds(seconds: f64) -> Self {
        let counted = (seconds * SECOND as f64) as u64;
        Self::Time { warm: counted / 4, counted }
    }
}

impl ProduceLoad {
    /// A closed loop with a connection for each partition, each with five requests in flight.
    pub fn new(at: impl Into<Endpoint>, topic: Topic, batch: Batch, until: Until) -> Self {
        let connections = topic.partitions as usize;
        Self {
            at: at.into(),
            topic,
            batch,
            connections,
            in_flight: 5,
            producers: Vec::new(),
            rate: None,
            until,
        }
    }
}

/// Appends `count` batches to every partition.
pub fn fill(at: impl Into<Endpoint>, topic: &Topic, batch: Batch, count: usize) -> io::Result<()> {
    run(&ProduceLoad::new(at, topic.clone(), batch, Until::Count(count as u64))).map(drop)
}

impl Frame for ProduceFrame {
    fn bytes(&self) -> &[u8] {
        ProduceFrame::bytes(self)
    }
}

/// One connection. `late` has the due times of the requests that wait for a free slot.
struct Client {
    pipe: Pipe<ProduceFrame>,
    producer: Option<(i64, i16)>,
    sequence: i32,
    late: VecDeque<u64>,
    sent: u64,
    /// The producer stops after this many requests.
    sent_max: u64,
}

impl Client {
    /// Sends the requests that are due, up to the in-flight limit. In a closed loop all requests are due.
    fn fill(&mut self, epoll: &Epoll, is_closed: bool) -> io::Result<()> {
        let timestamp = clock::wall_ms();
        while self.sent < self.sent_max && (is_closed || !self.late.is_empty()) {
            let Some(slot) = self.pipe.queue() else { break };
            slot.since = if is_closed { clock::now() } else { self.late.pop_front().unwrap_or_default() };
            let producer = self.producer.map_or((-1, -1, -1), |(id, epoch)| (id, epoch, self.sequence));
            slot.frame.patch(self.sent as i32, &Patch { timestamp, producer, stamp: None });
            self.sequence = self.sequence.wrapping_add(slot.frame.record_count() as i32) & i32::MAX;
            self.sent += 1;
        }
        self.pipe.flush(epoll)
    }
}

/// A load whose connections are open, so that several loads can begin together.
pub struct Connected<'a> {
    load: &'a ProduceLoad,
    epoll: Epoll,
    clients: Vec<Client>,
}

impl<'a> Connected<'a> {
    /// `leaders` has each partition's leader, or one leader for all.
    pub fn new(load: &'a ProduceLoad, leaders: &[Endpoint]) -> io::Result<Self> {
        let epoll = Epoll::new()?;
        let sent_max = if let Until::Count(count) = load.until { count } else { u64::MAX };
        Ok(Self { clients: connect(load, leaders, &epoll, sent_max)?, load, epoll })
    }

    /// See [`run_sleeping`].
    pub fn run_sleeping(self, on_window: &mut dyn FnMut(bool)) -> io::Result<Outcome> {
        drive(self, false, on_window)
    }
}

/// Runs the load, and counts the responses inside the measurement window.
pub fn run(load: &ProduceLoad) -> io::Result<Outcome> {
    run_with_window(load, &mut |_| {})
}

/// Runs the load. Calls `on_window(false)` when the measurement begins and `on_window(true)` when it ends.
pub fn run_with_window(load: &ProduceLoad, on_window: &mut dyn FnMut(bool)) -> io::Result<Outcome> {
    drive(Connected::new(load, std::slice::from_ref(&load.at))?, true, on_window)
}

/// Like [`run_with_window`], but an open loop sleeps between requests and leaves its CPU to other threads.
pub fn run_sleeping(load: &ProduceLoad, on_window: &mut dyn FnMut(bool)) -> io::Result<Outcome> {
    Connected::new(load, std::slice::from_ref(&load.at))?.run_sleeping(on_window)
}

/// Like [`run_with_window`] for a cluster. `leaders` has each partition's leader, or one leader for all.
pub fn run_on(
    load: &ProduceLoad,
    leaders: &[SocketAddr],
    on_window: &mut dyn FnMut(bool),
) -> io::Result<Outcome> {
    let leaders: Vec<Endpoint> = leaders.iter().map(|&leader| leader.into()).collect();
    drive(Connected::new(load, &leaders)?, leaders.len() == 1, on_window)
}

fn drive(
    Connected { load, epoll, mut clients }: Connected<'_>,
    spins: bool,
    on_window: &mut dyn FnMut(bool),
) -> io::Result<Outcome> {
    let mut outcome = Outcome { target_rate: load.rate, ..Outcome::default() };
    let (warm, counted, each_max) = match load.until {
        Until::Time { warm, counted } => (warm, counted, u64::MAX),
        Until::Count(count) => (0, u64::MAX, count),
    };
    let max = each_max.saturating_mul(load.connections as u64);
    let mut ready = vec![Ready::NONE; clients.len()];
    let begin = clock::now();
    let from = begin + warm;
    let end = (begin + warm).saturating_add(counted);
    let is_closed = load.rate.is_none();
    if is_closed {
        for client in &mut clients {
            client.fill(&epoll, true)?;
        }
    }
    let mut completed = 0_u64;
    let mut is_counting = false;
    let mut due_count = 0_u64;
    loop {
        let now = clock::now();
        if !is_counting && now >= from {
            on_window(false);
            is_counting = true;
        }
        if now >= end || completed >= max {
            break;
        }
        let mut timeout_ns = SECOND / 10;
        if let Some(rate) = load.rate {
            let mut at = begin + (due_count as f64 * SECOND as f64 / rate) as u64;
            while at <= now && due_count < max {
                let client = due_count as usize % clients.len();
                clients[client].late.push_back(at);
                clients[client].fill(&epoll, false)?;
                due_count += 1;
                at = begin + (due_count as f64 * SECOND as f64 / rate) as u64;
            }
            // An open loop spins, so that its own wake-ups delay no request, unless it shares its CPU.
            timeout_ns = if spins { 0 } else { at.saturating_sub(clock::now()) };
        }
        for event in epoll.wait_ns(&mut ready, timeout_ns)? {
            let client = &mut clients[event.token()];
            if event.is_readable() {
                client.pipe.receive(|slot, response| {
                    check(response, slot.frame.bytes())?;
                    completed += 1;
                    if is_counting {
                        let latency = clock::now().saturating_sub(slot.since);
                        let bytes = slot.frame.batch_size() as u64;
                        outcome.count(u64::from(slot.frame.record_count()), bytes, latency);
                    }
                    Ok(())
                })?;
            }
            client.fill(&epoll, is_closed)?;
        }
    }
    let now = clock::now();
    outcome.elapsed = now - from;
    on_window(true);
    if !is_closed {
        for client in &clients {
            outcome.record_pending(now, client.pipe.waiting().chain(client.late.iter().copied()));
        }
    }
    Ok(outcome)
}

fn connect(
    load: &ProduceLoad,
    leaders: &[Endpoint],
    epoll: &Epoll,
    sent_max: u64,
) -> io::Result<Vec<Client>> {
    (0..load.connections)
        .map(|number| {
            let partition = number as i32 % load.topic.partitions;
            let frame = ProduceFrame::new(&load.topic, partition, &load.batch);
            let frames = vec![frame; load.in_flight];
            let pipe = Pipe::connect(&leaders[partition as usize % leaders.len()], epoll, number, frames)?;
            let producer = load.producers.get(number).copied();
            Ok(Client { pipe, producer, sequence: 0, late: VecDeque::new(), sent: 0, sent_max })
        })
        .collect()
}

/// Checks a single-partition Produce response. In the generator's version its fields have fixed positions:
/// correlation id, tags, count, topic id, count, partition, error code.
pub(crate) fn check(response: &[u8], request: &[u8]) -> io::Result<()> {
    const ERROR_AT: usize = 4 + 1 + 1 + 16 + 1 + 4;
    let (Some(id), Some(code)) =
        (response.first_chunk(), response.get(ERROR_AT..).and_then(|rest| rest.first_chunk()))
    else {
        return Err(io::Error::other("an answer too short to be one to a Produce"));
    };
    if i32::from_be_bytes(*id) != crate::generator::template::correlation_id(request) {
        return Err(io::Error::other("an answer out of order"));
    }
    match i16::from_be_bytes(*code) {
        0 => Ok(()),
        code => Err(io::Error::other(format!("a Produce was answered with error {code}"))),
    }
}
