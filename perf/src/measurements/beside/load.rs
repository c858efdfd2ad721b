//! Small produces beside background load: consumers of cold segments, a producer that rolls segments, and
//! clients that never read their responses.
//!
//! One thread runs all clients and gives the small produces priority. It sleeps until shortly before the next
//! produce is due, because a host that limits the virtual machine's CPU time would make up for spinning by
//! pausing the server for many milliseconds. Fetched records are counted and discarded in the kernel.
//! Invariant: no record is read twice in a run, so every read is cold. A run ends early when a reader reaches
//! the log end.

use std::collections::VecDeque;
use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::ops::Range;
use std::sync::LazyLock;
use std::time::Duration;

use crate::clock::{self, SECOND};
use crate::generator::outcome::Outcome;
use crate::generator::pipe::Pipe;
use crate::generator::produce;
use crate::generator::template::{self, Batch, FetchFrame, Patch, ProduceFrame, Topic};
use crate::rig::pauses::{self, PauseProbe};
use crate::rig::results::{Figures, latencies};
use crate::rig::{GENERATOR_CPU, SERVER_CPU};
use crate::sys::{self, Epoll, Ready};

#[derive(Clone, Debug)]
pub struct MixedLoad {
    pub at: SocketAddr,
    /// The topic and the batch of the small produces. Each partition has its own connection.
    pub small: (Topic, Batch),
    /// Small produces per second.
    pub rate: f64,
    /// Whether the small produces that wait for their connection are sent as one batch, as by a Java producer
    /// with `linger.ms=0`. Each has one small record then, and is still timed and counted by itself.
    pub is_batching: bool,
    pub readers: Option<Readers>,
    /// The single-partition topic of the producer that fills segments, and its limit in bytes per second.
    pub filler: Option<(Topic, Option<f64>)>,
    /// The number of clients that send the largest default Fetch for cold data and never read the response.
    pub stuck_count: usize,
    /// The nanoseconds of warm-up and of measurement.
    pub time: (u64, u64),
}

/// Each partition has one reader, which starts at offset 0 and has one Fetch in flight.
#[derive(Clone, Debug)]
pub struct Readers {
    /// A topic with batches of [`COLD_BATCH_SIZE`] bytes.
    pub topic: Topic,
    /// Records in each batch.
    pub records: u32,
    /// Records in each partition.
    pub end: i64,
    /// The limit for all readers together, in bytes per second.
    pub pace: Option<f64>,
}

#[derive(Clone, Debug, Default)]
pub struct Measurement {
    pub small: Outcome,
    /// The small produces that overlapped no host pause; all of them if the pause probe could not run.
    pub undisturbed: Outcome,
    /// The produces in `undisturbed`, except those queued behind a produce that a host pause delayed.
    /// Requests that are due during a pause are sent in a burst after it.
    pub unqueued: Outcome,
    /// The delay from a produce's due time until the generator sent it. It is part of the latency.
    pub send_delays: Outcome,
    /// See [`pauses::ProbeResult::late_p99_us`].
    pub probe_p99_us: Option<u64>,
    /// The readers' throughput, in bytes per second.
    pub read_rate: f64,
    /// The filling producer's throughput, in bytes per second.
    pub fill_rate: f64,
}

impl MixedLoad {
    /// Produces of one small record, with nothing beside them.
    #[must_use]
    pub fn small(at: SocketAddr, topic: Topic, rate: f64, time: (u64, u64)) -> Self {
        Self {
            at,
            small: (topic, Batch::new(1, SMALL_VALUE_SIZE)),
            rate,
            is_batching: false,
            readers: None,
            filler: None,
            stuck_count: 0,
            time,
        }
    }
}

impl Measurement {
    /// The latencies of all small produces, and of those that met no host pause.
    #[must_use]
    pub fn figures(&self) -> Figures {
        let mut figures = latencies(&self.small);
        figures.extend([
            ("disturbed_percent", 100.0 * self.disturbed_share()),
            ("undisturbed_p50_ms", self.undisturbed.quantile_ms(0.5)),
            ("undisturbed_p99_ms", self.undisturbed.quantile_ms(0.99)),
            ("undisturbed_max_ms", self.undisturbed.quantile_ms(1.0)),
            ("unqueued_p99_ms", self.unqueued.quantile_ms(0.99)),
            ("send_delay_p99_ms", self.send_delays.quantile_ms(0.99)),
        ]);
        figures
    }

    /// The share of the small produces that were in flight during a host pause.
    #[must_use]
    pub fn disturbed_share(&self) -> f64 {
        let all = self.small.latencies.len();
        let undisturbed = self.undisturbed.latencies.len();
        1.0 - undisturbed as f64 / all.max(1) as f64
    }
}

/// The size of a cold batch. The records of a Fetch response are a multiple of it.
pub const COLD_BATCH_SIZE: usize = 64 << 10;
const FETCH_SIZE: i32 = 1 << 20;
/// The consumer's default `fetch.max.bytes`.
const STUCK_FETCH_SIZE: i32 = 50 << 20;
/// The limit per connection. It is so high that only a stalled broker delays sending.
const SMALL_IN_FLIGHT: usize = 256;
const SMALL_VALUE_SIZE: usize = 100;
/// The Java producer's `max.in.flight.requests.per.connection`, and the small records in its `batch.size`.
const JAVA_IN_FLIGHT: usize = 5;
const JAVA_RECORDS_COUNT_MAX: usize = 148;
/// The generator spins for this long before a produce is due.
const SPIN_NS: u64 = 60_000;
/// The maximum bytes read from a Fetch response before the small produces are served again.
const RECEIVED_MAX: usize = 64 << 10;

/// A limit in bytes per second, counted from `begin`.
#[derive(Clone, Copy, Debug)]
struct Pace {
    begin: u64,
    rate: Option<f64>,
}

impl Pace {
    /// Whether another request is within the limit, after `requested` bytes so far.
    fn allows(&self, now: u64, requested: u64) -> bool {
        self.rate.is_none_or(|rate| {
            requested as f64 <= now.saturating_sub(self.begin) as f64 * rate / SECOND as f64
        })
    }
}

/// A reader's connection.
struct Reader {
    stream: TcpStream,
    frame: FetchFrame,
    /// The offset of the Fetch in flight, or of the next Fetch.
    next: i64,
    head: [u8; HEAD_SIZE],
    filled: usize,
    /// The unread bytes of the response after `head`; `None` while no Fetch is in flight.
    left: Option<usize>,
}

/// The bytes of a single-partition Fetch response before the high watermark, including the size prefix.
const HEAD_SIZE: usize = 43;
const ERRORS_AT: [usize; 2] = [13, 41];

impl Reader {
    fn new(
        load: &MixedLoad,
        readers: &Readers,
        partition: i32,
        epoll: &Epoll,
        token: usize,
    ) -> io::Result<Self> {
        let stream = TcpStream::connect_timeout(&load.at, Duration::from_secs(5))?;
        stream.set_nodelay(true)?;
        stream.set_nonblocking(true)?;
        epoll.add(&stream, token)?;
        let frame = FetchFrame::new(&readers.topic, partition, FETCH_SIZE);
        Ok(Self { stream, frame, next: 0, head: [0; HEAD_SIZE], filled: 0, left: None })
    }

    fn is_idle(&self) -> bool {
        self.left.is_none()
    }

    fn send_fetch(&mut self) -> io::Result<()> {
        self.frame.patch(1, self.next);
        self.filled = 0;
        self.left = Some(0);
        // The request has about 100 bytes, so it fits into the empty socket buffer.
        self.stream.write_all(self.frame.bytes())
    }

    /// Reads part of the response. Returns the size of its records once it is complete.
    fn receive(&mut self) -> io::Result<Option<usize>> {
        let would_block = |error: &io::Error| error.kind() == io::ErrorKind::WouldBlock;
        if self.filled < HEAD_SIZE {
            match self.stream.read(&mut self.head[self.filled..]) {
                Ok(0) => return Err(io::Error::other("the broker closed the connection of a reader")),
                Ok(read) => self.filled += read,
                Err(error) if would_block(&error) => return Ok(None),
                Err(error) => return Err(error),
            }
            if self.filled < HEAD_SIZE {
                return Ok(None);
            }
            for at in ERRORS_AT {
                let code = i16::from_be_bytes([self.head[at], self.head[at + 1]]);
                if code != 0 {
                    return Err(io::Error::other(format!("a reader was answered with error {code}")));
                }
            }
            self.left = Some(self.size() + 4 - HEAD_SIZE);
        }
        let left = self.left.unwrap_or_default();
        match sys::discard(&self.stream, left.min(RECEIVED_MAX)) {
            Ok(0) if left > 0 => Err(io::Error::other("the broker closed the connection of a reader")),
            Ok(got) if got < left => {
                self.left = Some(left - got);
                Ok(None)
            }
            Ok(_) => {
                self.left = None;
                Ok(Some(self.size() / COLD_BATCH_SIZE * COLD_BATCH_SIZE))
            }
            Err(error) if would_block(&error) => Ok(None),
            Err(error) => Err(error),
        }
    }

    fn size(&self) -> usize {
        u32::from_be_bytes([self.head[0], self.head[1], self.head[2], self.head[3]]) as usize
    }
}

/// Runs the load. Calls `on_window(false)` when the measurement begins and `on_window(true)` when it ends.
pub fn run_with_window(load: &MixedLoad, on_window: &mut dyn FnMut(bool)) -> io::Result<Measurement> {
    run_until(load, on_window, &|| false)
}

/// Like [`run_with_window`], but ends early once `is_done`.
pub fn run_until(
    load: &MixedLoad,
    on_window: &mut dyn FnMut(bool),
    is_done: &dyn Fn() -> bool,
) -> io::Result<Measurement> {
    let epoll = Epoll::new()?;
    let (topic, batch) = &load.small;
    let mut small = (0..topic.partitions)
        .map(|partition| SmallProducer::connect(load, partition, &epoll))
        .collect::<io::Result<Vec<_>>>()?;
    let fill_token = small.len();
    let fill_batch = Batch::new(60, 1024);
    let mut filler = load
        .filler
        .as_ref()
        .map(|(topic, _)| {
            let frames = vec![ProduceFrame::new(topic, 0, &fill_batch); JAVA_IN_FLIGHT];
            Pipe::connect(load.at, &epoll, fill_token, frames)
        })
        .transpose()?;
    let mut readers = Vec::new();
    if let Some(all) = &load.readers {
        for partition in 0..all.topic.partitions {
            readers.push(Reader::new(load, all, partition, &epoll, fill_token + 1 + partition as usize)?);
        }
    }
    let _stuck = connect_stuck_clients(load)?;

    let mut result = Measurement {
        small: Outcome { target_rate: Some(load.rate), ..Outcome::default() },
        ..Measurement::default()
    };
    let mut ready = vec![Ready::NONE; fill_token + 1 + readers.len()];
    let begin = clock::now();
    let from = begin + load.time.0;
    let end = begin + load.time.0 + load.time.1;
    let read_pace = Pace { begin, rate: load.readers.as_ref().and_then(|readers| readers.pace) };
    let fill_pace = Pace { begin: from, rate: load.filler.as_ref().and_then(|filler| filler.1) };
    let probe = PauseProbe::start(&[SERVER_CPU, GENERATOR_CPU]);
    let mut small_times: Vec<Range<u64>> = Vec::new();
    let mut due = 0_u64;
    let mut sent = 0_i32;
    let mut requested = 0_u64;
    let mut filled = 0_u64;
    let mut read_counted = 0_u64;
    let mut fill_counted = 0_u64;
    let mut is_counting = false;
    let mut is_at_log_end = false;
    loop {
        let now = clock::now();
        if !is_counting && now >= from {
            on_window(false);
            is_counting = true;
        }
        if now >= end || is_at_log_end || is_done() {
            break;
        }
        let mut at = begin + (due as f64 * SECOND as f64 / load.rate) as u64;
        while at <= now {
            let index = due as usize % small.len();
            small[index].late.push_back(at);
            small[index].send_due(&mut sent, &epoll)?;
            due += 1;
            at = begin + (due as f64 * SECOND as f64 / load.rate) as u64;
        }
        if let Some(pipe) = filler.as_mut().filter(|_| is_counting) {
            while fill_pace.allows(now, filled)
                && let Some(slot) = pipe.queue()
            {
                sent = sent.wrapping_add(1);
                let patch = Patch { timestamp: clock::wall_ms(), producer: (-1, -1, -1), stamp: None };
                slot.frame.patch(sent, &patch);
                filled += fill_batch.bytes().len() as u64;
            }
            pipe.flush(&epoll)?;
        }
        for reader in readers.iter_mut().filter(|reader| reader.is_idle()) {
            if read_pace.allows(now, requested) {
                requested += FETCH_SIZE as u64;
                reader.send_fetch()?;
            }
        }
        let timeout_ns = at.saturating_sub(clock::now() + SPIN_NS);
        for event in epoll.wait_ns(&mut ready, timeout_ns)? {
            let token = event.token();
            if let Some(producer) = small.get_mut(token) {
                if event.is_readable() {
                    producer.receive(load, |since, sent_at| {
                        if is_counting {
                            let now = clock::now();
                            small_times.push(since..now);
                            result.send_delays.count(0, 0, sent_at.saturating_sub(since));
                            let records = batch.record_count();
                            let bytes = batch.bytes().len();
                            result.small.count(u64::from(records), bytes as u64, now.saturating_sub(since));
                        }
                    })?;
                }
                producer.send_due(&mut sent, &epoll)?;
            } else if token == fill_token
                && let Some(pipe) = &mut filler
            {
                if event.is_readable() {
                    pipe.receive(|slot, response| {
                        fill_counted += if is_counting { slot.frame.batch_size() as u64 } else { 0 };
                        produce::check(response, slot.frame.bytes())
                    })?;
                }
            } else if let (Some(reader), Some(all)) = (readers.get_mut(token - fill_token - 1), &load.readers)
                && let Some(size) = reader.receive()?
            {
                read_counted += if is_counting { size as u64 } else { 0 };
                reader.next += (size / COLD_BATCH_SIZE) as i64 * i64::from(all.records);
                is_at_log_end |= size == 0 || reader.next >= all.end;
            }
        }
    }
    if !is_counting {
        return Err(io::Error::other("there is too little to read for this time"));
    }
    let now = clock::now();
    result.small.elapsed = now - from;
    on_window(true);
    for producer in &small {
        result.small.record_pending(now, producer.pending());
        small_times.extend(producer.pending().map(|since| since..now));
    }
    let probed = probe.end().ok();
    result.probe_p99_us = probed.as_ref().map(|probed| probed.late_p99_us);
    let probed = probed.unwrap_or_default();
    result.small.probe = probed.during(from..now);
    let pauses = probed.pauses;
    let (disturbed, others): (Vec<_>, Vec<_>) =
        small_times.into_iter().partition(|time| pauses::overlaps(&pauses, time));
    for time in others {
        let latency = time.end.saturating_sub(time.start);
        result.undisturbed.count(0, 0, latency);
        if !disturbed.iter().any(|earlier| earlier.contains(&time.start)) {
            result.unqueued.count(0, 0, latency);
        }
    }
    result.read_rate = result.small.per_second(read_counted);
    result.fill_rate = result.small.per_second(fill_counted);
    Ok(result)
}

/// The connection of one partition's small produces.
struct SmallProducer {
    pipe: Pipe<ProduceFrame>,
    /// With batching, a request for each count of records from one on. Building one would delay the send.
    batched: Vec<ProduceFrame>,
    /// The due times of the produces that have been sent, and of those that wait for that.
    in_flight: VecDeque<u64>,
    late: VecDeque<u64>,
}

impl SmallProducer {
    fn connect(load: &MixedLoad, partition: i32, epoll: &Epoll) -> io::Result<Self> {
        /// Built once, so that a later run does not start after the work that it should run beside.
        static BATCHES: LazyLock<Vec<Batch>> = LazyLock::new(|| {
            (1..=JAVA_RECORDS_COUNT_MAX).map(|count| Batch::new(count, SMALL_VALUE_SIZE)).collect()
        });
        let frame = |batch: &Batch| ProduceFrame::new(&load.small.0, partition, batch);
        let (requests_count, batched) = match load.is_batching {
            true => (JAVA_IN_FLIGHT, BATCHES.iter().map(frame).collect()),
            false => (SMALL_IN_FLIGHT, Vec::new()),
        };
        let frames = vec![frame(&load.small.1); requests_count];
        let pipe = Pipe::connect(load.at, epoll, partition as usize, frames)?;
        Ok(Self { pipe, batched, in_flight: VecDeque::new(), late: VecDeque::new() })
    }

    /// Sends the produces that are due, up to the in-flight limit.
    fn send_due(&mut self, sent: &mut i32, epoll: &Epoll) -> io::Result<()> {
        while !self.late.is_empty()
            && let Some(slot) = self.pipe.queue()
        {
            let count = self.late.len().min(self.batched.len()).max(1);
            if let Some(frame) = self.batched.get(count - 1) {
                slot.frame.clone_from(frame);
            }
            self.in_flight.extend(self.late.drain(..count));
            slot.mark = clock::now();
            *sent = sent.wrapping_add(1);
            slot.frame
                .patch(*sent, &Patch { timestamp: clock::wall_ms(), producer: (-1, -1, -1), stamp: None });
        }
        self.pipe.flush(epoll)
    }

    /// Passes on the due time and the send time of each produce that has been acknowledged.
    fn receive(&mut self, load: &MixedLoad, mut on_acknowledged: impl FnMut(u64, u64)) -> io::Result<()> {
        self.pipe.receive(|slot, response| {
            produce::check(response, slot.frame.bytes())?;
            let count = slot.frame.record_count() / load.small.1.record_count();
            self.in_flight.drain(..count as usize).for_each(|due| on_acknowledged(due, slot.mark));
            Ok(())
        })
    }

    /// The due times of the produces without a response.
    fn pending(&self) -> impl Iterator<Item = u64> {
        self.in_flight.iter().chain(&self.late).copied()
    }
}

/// Connects the clients that never read their response. They fetch from the last quarter of each partition,
/// which no reader reaches.
fn connect_stuck_clients(load: &MixedLoad) -> io::Result<Vec<TcpStream>> {
    let Some(readers) = &load.readers else { return Ok(Vec::new()) };
    let wanted: Vec<(i32, i64)> = (0..readers.topic.partitions)
        .map(|partition| {
            (partition, readers.end / 4 * 3 / i64::from(readers.records) * i64::from(readers.records))
        })
        .collect();
    let frame = template::fetch_frame(&readers.topic, &wanted, STUCK_FETCH_SIZE, 0);
    let send_fetch = |_| {
        let mut stream = TcpStream::connect_timeout(&load.at, Duration::from_secs(5))?;
        stream.write_all(&frame)?;
        Ok(stream)
    };
    (0..load.stuck_count).map(send_fetch).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_batching_producer_sends_several_late_produces_in_a_request() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let topic = Topic { name: "t".to_owned(), id: protocol::Uuid::default(), partitions: 1 };
        let load = MixedLoad::small(listener.local_addr().unwrap(), topic, 1.0, (0, 0));
        let epoll = Epoll::new().unwrap();
        // The requests in flight, the produces in them, and those in the first two.
        for (is_batching, expected, first) in [(false, (256, 256), 2), (true, (5, 1 + 3 + 3 * 148), 1 + 3)] {
            let load = MixedLoad { is_batching, ..load.clone() };
            let mut producer = SmallProducer::connect(&load, 0, &epoll).unwrap();
            let mut sent = 0;
            for due in [0..1, 1..4, 4..1000] {
                producer.late.extend(due);
                producer.send_due(&mut sent, &epoll).unwrap();
            }
            assert_eq!((producer.pipe.used(), producer.in_flight.len()), expected);

            let mut broker = listener.accept().unwrap().0;
            for id in [1, 2] {
                // The size, the correlation id, and zeros that include the error code.
                broker.write_all(&[32, id, 0, 0, 0, 0, 0, 0, 0].map(i32::to_be_bytes).concat()).unwrap();
            }
            let mut acknowledged = Vec::new();
            while producer.pipe.used() > expected.0 - 2 {
                producer.receive(&load, |due, _| acknowledged.push(due)).unwrap();
            }
            assert_eq!(acknowledged, Vec::from_iter(0..first));
            assert!(producer.pending().eq(first..1000), "each produce keeps its due time");
        }
        assert!(Batch::new(JAVA_RECORDS_COUNT_MAX, SMALL_VALUE_SIZE).bytes().len() <= 16 << 10);
    }
}
