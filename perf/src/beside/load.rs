//! Small produces beside other work: readers of cold segments, a producer that fills segments and rolls them, clients that
//! do not take their answers.
//!
//! One thread plays all of them and looks after the small produces first. It sleeps until shortly before the next one is due: a
//! virtual machine may have less than all of its CPUs' time, and what is spent here in waiting would be taken from the server, in
//! pieces of many milliseconds. What readers get is measured and thrown away in the kernel. Invariant: nothing is read twice within a run, so what was cold
//! when it began was cold when it was read; a run ends early rather than begin a partition again.

use std::collections::VecDeque;
use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::ops::Range;
use std::time::Duration;

use crate::absence::{self, Watch};
use crate::clock::{self, SECOND};
use crate::outcome::Outcome;
use crate::pipe::Pipe;
use crate::produce;
use crate::rig::{GENERATOR_CPU, SERVER_CPU};
use crate::sys::{self, Epoll, Ready};
use crate::template::{self, Batch, FetchFrame, Patch, ProduceFrame, Topic};

/// What goes on at the same time.
#[derive(Clone, Debug)]
pub struct Beside {
    /// Where.
    pub at: SocketAddr,
    /// The topic of the small produces, one connection a partition, and their batch.
    pub small: (Topic, Batch),
    /// How many there are a second.
    pub rate: f64,
    /// Who reads what is cold.
    pub readers: Option<Readers>,
    /// Who fills segments: a topic of one partition, and at most so many bytes a second.
    pub filler: Option<(Topic, Option<f64>)>,
    /// Clients that ask for as much as they may of what is cold, and take none of it.
    pub stuck_count: usize,
    /// Nanoseconds that are not counted, and those that are.
    pub time: (u64, u64),
}

/// One reader a partition, from its begin, one answer at a time.
#[derive(Clone, Debug)]
pub struct Readers {
    /// What they read: batches of [`COLD_BATCH_SIZE`] bytes.
    pub topic: Topic,
    /// Records in each batch.
    pub records: u32,
    /// Records in each partition.
    pub end: i64,
    /// At most so many bytes a second, all together.
    pub pace: Option<f64>,
}

/// What was seen of it.
#[derive(Clone, Debug, Default)]
pub struct Seen {
    /// The small produces.
    pub small: Outcome,
    /// Those of them that were not under way while the machine was away; all where that cannot be told.
    pub undisturbed: Outcome,
    /// Those of these that did not stand behind one that was: what is due during an absence comes all at once after it.
    pub unqueued: Outcome,
    /// How long after they were due the generator sent them. This is part of their latency.
    pub send_delays: Outcome,
    /// See [`absence::Watched::late_p99_us`].
    pub probe_p99_us: Option<u64>,
    /// Bytes a second that the readers got.
    pub read_rate: f64,
    /// Bytes a second that were filled.
    pub fill_rate: f64,
}

impl Seen {
    /// The part of the small produces that were under way while the machine was away.
    #[must_use]
    pub fn disturbed_share(&self) -> f64 {
        let (all, undisturbed) = (self.small.latencies.len(), self.undisturbed.latencies.len());
        1.0 - undisturbed as f64 / all.max(1) as f64
    }
}

/// The size of the batches that are read, which divides that of an answer.
pub const COLD_BATCH_SIZE: usize = 64 << 10;
const ANSWER_SIZE: i32 = 1 << 20;
/// What a client may ask for at once by default.
const STUCK_ANSWER_SIZE: i32 = 50 << 20;
/// Small produces without an answer on one connection: so many that only a broker that stands still holds them up.
const SMALL_IN_FLIGHT: usize = 256;
const FILL_IN_FLIGHT: usize = 5;
/// So long before a produce is due nobody sleeps any more.
const AWAKE_NS: u64 = 60_000;
/// Received of one answer before the small produces are looked at again.
const RECEIVED_MAX: usize = 64 << 10;

/// Bytes a second, counted from a begin.
#[derive(Clone, Copy, Debug)]
struct Pace {
    begin: u64,
    rate: Option<f64>,
}

impl Pace {
    /// Whether another piece is due when so many bytes were asked for.
    fn allows(&self, now: u64, asked: u64) -> bool {
        self.rate
            .is_none_or(|rate| asked as f64 <= now.saturating_sub(self.begin) as f64 * rate / SECOND as f64)
    }
}

/// A reader's connection.
struct Reader {
    stream: TcpStream,
    frame: FetchFrame,
    /// The offset that is asked for, or will be.
    next: i64,
    head: [u8; HEAD_SIZE],
    filled: usize,
    /// What is still to come of the answer behind its head; `None` while nothing is asked.
    left: Option<usize>,
}

/// The length and all that stands before the high watermark of the one partition.
const HEAD_SIZE: usize = 43;
const ERRORS_AT: [usize; 2] = [13, 41];

impl Reader {
    fn new(
        load: &Beside,
        readers: &Readers,
        partition: i32,
        epoll: &Epoll,
        token: usize,
    ) -> io::Result<Self> {
        let stream = TcpStream::connect_timeout(&load.at, Duration::from_secs(5))?;
        stream.set_nodelay(true)?;
        stream.set_nonblocking(true)?;
        epoll.add(&stream, token)?;
        let frame = FetchFrame::new(&readers.topic, partition, ANSWER_SIZE);
        Ok(Self { stream, frame, next: 0, head: [0; HEAD_SIZE], filled: 0, left: None })
    }

    fn is_idle(&self) -> bool {
        self.left.is_none()
    }

    fn ask(&mut self) -> io::Result<()> {
        self.frame.patch(1, self.next);
        self.filled = 0;
        self.left = Some(0);
        // A hundred bytes fit where nothing else waits to be sent.
        self.stream.write_all(self.frame.bytes())
    }

    /// Takes some of the answer; how many bytes of records it had once it is whole.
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

/// Runs it; `edge(false)` is called when the counted time begins and `edge(true)` when it ends.
pub fn run_between(load: &Beside, edge: &mut dyn FnMut(bool)) -> io::Result<Seen> {
    let epoll = Epoll::new()?;
    let (topic, batch) = &load.small;
    let mut small = (0..topic.partitions)
        .map(|partition| {
            let frames = vec![ProduceFrame::new(topic, partition, batch); SMALL_IN_FLIGHT];
            Pipe::connect(load.at, &epoll, partition as usize, frames)
        })
        .collect::<io::Result<Vec<_>>>()?;
    let mut late: Vec<VecDeque<u64>> = vec![VecDeque::new(); small.len()];
    let fill_token = small.len();
    let fill_batch = Batch::new(60, 1024);
    let mut filler = load
        .filler
        .as_ref()
        .map(|(topic, _)| {
            let frames = vec![ProduceFrame::new(topic, 0, &fill_batch); FILL_IN_FLIGHT];
            Pipe::connect(load.at, &epoll, fill_token, frames)
        })
        .transpose()?;
    let mut readers = Vec::new();
    if let Some(all) = &load.readers {
        for partition in 0..all.topic.partitions {
            readers.push(Reader::new(load, all, partition, &epoll, fill_token + 1 + partition as usize)?);
        }
    }
    let _stuck = stuck(load)?;

    let mut seen =
        Seen { small: Outcome { target_rate: Some(load.rate), ..Outcome::default() }, ..Seen::default() };
    let mut ready = vec![Ready::NONE; fill_token + 1 + readers.len()];
    let begin = clock::now();
    let (from, end) = (begin + load.time.0, begin + load.time.0 + load.time.1);
    let read_pace = Pace { begin, rate: load.readers.as_ref().and_then(|readers| readers.pace) };
    let fill_pace = Pace { begin: from, rate: load.filler.as_ref().and_then(|filler| filler.1) };
    let watch = Watch::start(&[SERVER_CPU, GENERATOR_CPU]);
    let mut small_times: Vec<Range<u64>> = Vec::new();
    let (mut due, mut sent) = (0_u64, 0_i32);
    let (mut asked, mut filled) = (0_u64, 0_u64);
    let (mut read_counted, mut fill_counted) = (0_u64, 0_u64);
    let mut is_counting = false;
    let mut is_read_out = false;
    loop {
        let now = clock::now();
        if !is_counting && now >= from {
            edge(false);
            is_counting = true;
        }
        if now >= end || is_read_out {
            break;
        }
        let mut at = begin + (due as f64 * SECOND as f64 / load.rate) as u64;
        while at <= now {
            let lane = due as usize % small.len();
            late[lane].push_back(at);
            send_due(&mut small[lane], &mut late[lane], &mut sent, &epoll)?;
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
            if read_pace.allows(now, asked) {
                asked += ANSWER_SIZE as u64;
                reader.ask()?;
            }
        }
        let asleep = at.saturating_sub(clock::now() + AWAKE_NS);
        for event in epoll.wait_ns(&mut ready, asleep)? {
            let token = event.token();
            if let Some(pipe) = small.get_mut(token) {
                if event.is_readable() {
                    pipe.receive(|slot, answer| {
                        produce::check(answer, slot.frame.bytes())?;
                        if is_counting {
                            let now = clock::now();
                            let latency = now.saturating_sub(slot.since);
                            small_times.push(slot.since..now);
                            seen.send_delays.count(0, 0, slot.mark.saturating_sub(slot.since));
                            let (records, bytes) = (slot.frame.record_count(), slot.frame.batch_size());
                            seen.small.count(u64::from(records), bytes as u64, latency);
                        }
                        Ok(())
                    })?;
                }
                send_due(pipe, &mut late[token], &mut sent, &epoll)?;
            } else if token == fill_token
                && let Some(pipe) = &mut filler
            {
                if event.is_readable() {
                    pipe.receive(|slot, answer| {
                        fill_counted += if is_counting { slot.frame.batch_size() as u64 } else { 0 };
                        produce::check(answer, slot.frame.bytes())
                    })?;
                }
            } else if let (Some(reader), Some(all)) = (readers.get_mut(token - fill_token - 1), &load.readers)
                && let Some(size) = reader.receive()?
            {
                read_counted += if is_counting { size as u64 } else { 0 };
                reader.next += (size / COLD_BATCH_SIZE) as i64 * i64::from(all.records);
                is_read_out |= size == 0 || reader.next >= all.end;
            }
        }
    }
    if !is_counting {
        return Err(io::Error::other("there is too little to read for this time"));
    }
    let now = clock::now();
    seen.small.elapsed = now - from;
    edge(true);
    for (pipe, late) in small.iter().zip(&late) {
        seen.small.note_waiting(now, pipe.waiting().chain(late.iter().copied()));
        small_times.extend(pipe.waiting().chain(late.iter().copied()).map(|since| since..now));
    }
    let watched = watch.end().ok();
    seen.probe_p99_us = watched.as_ref().map(|watched| watched.late_p99_us);
    let absences = watched.unwrap_or_default().absences;
    let (disturbed, others): (Vec<_>, Vec<_>) =
        small_times.into_iter().partition(|time| absence::met(&absences, time));
    for time in others {
        let latency = time.end.saturating_sub(time.start);
        seen.undisturbed.count(0, 0, latency);
        if !disturbed.iter().any(|earlier| earlier.contains(&time.start)) {
            seen.unqueued.count(0, 0, latency);
        }
    }
    seen.read_rate = seen.small.per_second(read_counted);
    seen.fill_rate = seen.small.per_second(fill_counted);
    Ok(seen)
}

/// Sends the small produces that are due, as far as there is room.
fn send_due(
    pipe: &mut Pipe<ProduceFrame>,
    late: &mut VecDeque<u64>,
    sent: &mut i32,
    epoll: &Epoll,
) -> io::Result<()> {
    while !late.is_empty()
        && let Some(slot) = pipe.queue()
    {
        (slot.since, slot.mark) = (late.pop_front().unwrap_or_default(), clock::now());
        *sent = sent.wrapping_add(1);
        slot.frame.patch(*sent, &Patch { timestamp: clock::wall_ms(), producer: (-1, -1, -1), stamp: None });
    }
    pipe.flush(epoll)
}

/// Clients that have asked and will not listen. They ask for the last quarter, which no reader reaches.
fn stuck(load: &Beside) -> io::Result<Vec<TcpStream>> {
    let Some(readers) = &load.readers else { return Ok(Vec::new()) };
    let wanted: Vec<(i32, i64)> = (0..readers.topic.partitions)
        .map(|partition| {
            (partition, readers.end / 4 * 3 / i64::from(readers.records) * i64::from(readers.records))
        })
        .collect();
    let frame = template::fetch_frame(&readers.topic, &wanted, STUCK_ANSWER_SIZE, 0);
    let ask = |_| {
        let mut stream = TcpStream::connect_timeout(&load.at, Duration::from_secs(5))?;
        stream.write_all(&frame)?;
        Ok(stream)
    };
    (0..load.stuck_count).map(ask).collect()
}
