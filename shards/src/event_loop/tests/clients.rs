//! Seeded clients, each with its end of a socket. A request states what it costs the server.
//!
//! A client checks that each response is that of its oldest request in flight.

use std::collections::VecDeque;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use protocol::{Mono, Rng};

/// What a socket buffers in each direction, with Kafka's default sizes.
const WINDOW_SIZE: usize = 128 << 10;
/// How long a client takes to read from its socket or to react to a response.
const REACTION_NS: u64 = 50_000;
/// The length, the API key, and the five numbers of a [`Request`].
const HEAD_SIZE: usize = 4 + 2 + 5 * 4;

pub static ZEROS: [u8; 1 << 20] = [0; 1 << 20];

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Kind {
    /// A small Produce every few milliseconds.
    Light,
    /// The same without a write.
    Heartbeat,
    /// The same for a partition of the other shard.
    Guest,
    Small,
    /// One Produce of 900 KB at a time.
    Large,
    Batches,
    /// A Produce with a small batch for each of 500 partitions.
    Wide,
    /// The same with 900 KB, which take several receives.
    WideAndLarge,
    Compressed,
    /// A Produce for 100 partitions of the other shard.
    Remote,
    Consumer,
    Follower,
}

#[derive(Clone, Copy, Default)]
pub struct Request {
    pub sequence: u32,
    pub cpu_ns: u32,
    pub appends_count: u32,
    pub messages_count: u32,
    pub response_size: u32,
}

pub struct Client {
    pub kind: Kind,
    rng: Rng,
    /// When each of its next requests is due.
    due: VecDeque<Mono>,
    pub stops_at: Mono,
    in_flight: VecDeque<(Request, Mono)>,
    unsent: VecDeque<Bytes>,
    /// The bytes that the server can receive before its next readiness event.
    readable_size: usize,
    send_space: usize,
    /// When the client has emptied a full socket.
    drained_at: Mono,
    /// The start of the response that is arriving, and how much of it has arrived.
    response: (Vec<u8>, usize),
    progress_at: Mono,
    /// The size of each response.
    pub responses: Vec<u32>,
    /// When each request was sent, and how long it took.
    pub latencies: Vec<(Mono, u64)>,
    /// The longest that it had a request in flight while no byte moved.
    pub wait_ns_max: u64,
    /// The time that both shards have spent on it before `stops_at`.
    pub served_ns: u64,
}

impl Request {
    pub fn decode(mut frame: &[u8]) -> Self {
        frame.advance(2);
        let [sequence, cpu_ns, appends_count, messages_count, response_size] =
            [(); 5].map(|()| frame.get_u32());
        Self { sequence, cpu_ns, appends_count, messages_count, response_size }
    }
}

impl Client {
    pub fn new(kind: Kind, seed: u64, starts_at: Mono, stops_at: Mono) -> Self {
        let depth = match kind {
            Kind::Light | Kind::Heartbeat | Kind::Guest | Kind::Large | Kind::Consumer | Kind::Follower => 1,
            Kind::Small
            | Kind::Batches
            | Kind::Wide
            | Kind::WideAndLarge
            | Kind::Compressed
            | Kind::Remote => 5,
        };
        Self {
            kind,
            rng: Rng::new(seed),
            due: vec![starts_at; depth].into(),
            stops_at,
            in_flight: VecDeque::new(),
            unsent: VecDeque::new(),
            readable_size: 0,
            send_space: WINDOW_SIZE,
            drained_at: Mono::NEVER,
            response: Default::default(),
            progress_at: starts_at,
            responses: Vec::new(),
            latencies: Vec::new(),
            wait_ns_max: 0,
            served_ns: 0,
        }
    }

    pub fn is_done(&self) -> bool {
        self.due.is_empty() && self.in_flight.is_empty()
    }

    /// When [`Client::poll`] next has an event.
    pub fn deadline(&self) -> Mono {
        let has_more = self.readable_size == 0 && !self.unsent.is_empty();
        if has_more { Mono(0) } else { self.drained_at.min(*self.due.front().unwrap_or(&Mono::NEVER)) }
    }

    /// Returns whether the server's socket has become readable, and whether writable.
    pub fn poll(&mut self, now: Mono) -> (bool, bool) {
        while let Some(due) = self.due.pop_front_if(|due| *due <= now) {
            self.send_request(due);
        }
        let size = self.unsent.iter().map(Bytes::len).sum::<usize>().min(WINDOW_SIZE);
        let is_writable = self.drained_at <= now;
        if is_writable {
            self.drained_at = Mono::NEVER;
        }
        if self.drained_at == Mono::NEVER {
            self.send_space = WINDOW_SIZE;
        }
        (std::mem::replace(&mut self.readable_size, size) < size, is_writable)
    }

    /// The server's `recv`.
    pub fn take(&mut self, now: Mono, into: &mut BytesMut, size_max: usize) -> usize {
        let size = size_max.min(self.readable_size);
        let mut left = size;
        while left > 0 {
            let piece = self.unsent.front_mut().expect("it is readable");
            let part = piece.split_to(left.min(piece.len()));
            into.extend_from_slice(&part);
            left -= part.len();
            self.unsent.pop_front_if(|piece| piece.is_empty());
        }
        self.readable_size -= size;
        self.on_progress(now, size);
        size
    }

    /// The server's `send`.
    pub fn give(&mut self, now: Mono, all: &[u8]) -> usize {
        let size = all.len().min(self.send_space);
        self.send_space -= size;
        if size < all.len() {
            self.drained_at = self.drained_at.min(Mono(now.0 + REACTION_NS));
        }
        self.on_progress(now, size);
        let mut bytes = &all[..size];
        while !bytes.is_empty() {
            let (request, sent_at) = *self.in_flight.front().expect("a response has a request");
            let (head, arrived) = &mut self.response;
            let part = bytes.len().min(request.response_size as usize - *arrived);
            head.extend_from_slice(&bytes[..part.min(4 - head.len())]);
            *arrived += part;
            bytes = &bytes[part..];
            if *arrived == request.response_size as usize {
                assert_eq!(std::mem::take(&mut self.response).0, request.sequence.to_be_bytes());
                self.on_response(now, request, sent_at);
            }
        }
        size
    }

    fn on_progress(&mut self, now: Mono, size: usize) {
        if size > 0 {
            let since = std::mem::replace(&mut self.progress_at, now).max(self.in_flight[0].1);
            self.wait_ns_max = self.wait_ns_max.max(now.0 - since.0);
        }
    }

    fn on_response(&mut self, now: Mono, request: Request, sent_at: Mono) {
        self.in_flight.pop_front();
        self.responses.push(request.response_size);
        self.latencies.push((sent_at, now.0 - sent_at.0));
        let is_paced = matches!(self.kind, Kind::Light | Kind::Heartbeat | Kind::Guest);
        let pause_ns = if is_paced { 2_000_000 + self.rng.below(2_000_000) } else { REACTION_NS };
        self.due.extend(Some(Mono(now.0 + pause_ns)).filter(|due| *due < self.stops_at));
    }

    fn send_request(&mut self, now: Mono) {
        let (size, cpu_ns, appends_count, messages_count, response_size) = match self.kind {
            Kind::Light | Kind::Small => (100, 1_000, 1, 0, 50),
            Kind::Heartbeat => (100, 1_000, 0, 0, 50),
            Kind::Guest => (100, 1_000, 0, 1, 50),
            Kind::Large => (900_000, 60_000, 1, 0, 50),
            Kind::Batches => (250_000, 20_000, 1, 0, 50),
            Kind::Wide => (44_000, 500_000, 500, 0, 15_000),
            Kind::WideAndLarge => (900_000, 1_500_000, 500, 0, 15_000),
            Kind::Compressed => (2_000, 400_000, 1, 0, 50),
            Kind::Remote => (9_000, 50_000, 0, 100, 3_000),
            Kind::Consumer => (100, 3_000, 0, 0, 1_000_000),
            Kind::Follower => (100, 3_000, 0, 0, 200_000),
        };
        let mut vary = |mean: u64| (mean - mean / 32 + self.rng.below(mean / 16)) as u32;
        let size = vary(size);
        let cpu_ns = vary(cpu_ns);
        let response_size = vary(response_size);
        let sequence = (self.responses.len() + self.in_flight.len()) as u32;
        let mut head = BytesMut::with_capacity(HEAD_SIZE);
        head.put_u32(size - 4);
        head.put_u16(u16::from(matches!(self.kind, Kind::Consumer | Kind::Follower)));
        for number in [sequence, cpu_ns, appends_count, messages_count, response_size] {
            head.put_u32(number);
        }
        self.unsent.extend([head.freeze(), Bytes::from_static(&ZEROS[HEAD_SIZE..size as usize])]);
        let request = Request { sequence, cpu_ns, appends_count, messages_count, response_size };
        self.in_flight.push_back((request, now));
    }
}
