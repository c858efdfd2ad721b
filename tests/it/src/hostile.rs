//! Sends the frames in `data/` and their mutations, beside a control connection that must stay served.
//!
//! The same code records the expected outcomes from Kafka.

use crate::wire::{Outcome, WAIT_MAX, frame, from_hex, outcome, send};
use crate::{probe, wire};
use std::io::Write;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

/// The number of concurrent connections.
const BATCH_COUNT: usize = 64;

/// A listen backlog for the connections that a test opens at once: with Kafka's default of 50 the kernel
/// drops the rest while the node is not scheduled, and they are retried a second later.
pub const BACKLOG: (&str, &str) = ("socket.listen.backlog.size", "1024");

/// A file below `data/`.
pub fn data(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("data").join(name)
}

/// The rows of a table in `data/`, without its comments.
pub fn table(name: &str) -> Vec<Vec<String>> {
    let text = std::fs::read_to_string(data(name)).expect("a part of the repository");
    let rows = text.lines().filter(|line| !line.starts_with('#'));
    rows.map(|line| line.split('\t').map(str::to_string).collect()).collect()
}

/// A frame's mutations, each sent on its own connection.
pub struct Sample {
    /// `listener`, tab, `name`, tab, `kind`: the key of its recorded outcomes.
    pub label: String,
    pub for_controller: bool,
    pub mutations: Vec<Vec<u8>>,
}

/// All samples of `data/frames.tsv`.
pub fn samples() -> Vec<Sample> {
    let mut all = Vec::new();
    for row in table("frames.tsv") {
        let [listener, kinds, name, hex] = &row[..] else { panic!("four columns: {row:?}") };
        let whole = from_hex(hex);
        for kind in ["whole", "cut", "flip"].into_iter().filter(|k| *k == "whole" || kinds.contains(k)) {
            all.push(Sample {
                label: format!("{listener}\t{name}\t{kind}"),
                for_controller: listener == "controller",
                mutations: match kind {
                    "cut" => (0..whole.len() - 4).map(|n| frame(&whole[4..4 + n])).collect(),
                    "flip" => flips(&whole),
                    _ => vec![whole.clone()],
                },
            });
        }
    }
    all
}

/// The bytes with each of their bits flipped in turn.
pub fn flips(bytes: &[u8]) -> Vec<Vec<u8>> {
    let flip = |bit: usize| {
        let mut flipped = bytes.to_vec();
        flipped[bit / 8] ^= 1 << (bit % 8);
        flipped
    };
    (0..bytes.len() * 8).map(flip).collect()
}

/// Sends each frame on its own connection, concurrently, and returns the outcomes in order. `silence` gives
/// each frame's timeout.
pub fn call_all(
    address: SocketAddr,
    all: &[&[u8]],
    mut silence: impl FnMut(usize) -> Duration,
) -> Vec<Outcome> {
    let mut outcomes = Vec::with_capacity(all.len());
    for batch in all.chunks(BATCH_COUNT) {
        let mut streams: Vec<_> = batch.iter().map(|bytes| send(address, bytes)).collect();
        let began = Instant::now();
        for stream in &mut streams {
            let deadline = began + silence(outcomes.len());
            outcomes.push(outcome(stream, deadline));
        }
    }
    outcomes
}

/// Creates the topic `t` and waits until its one partition has a leader.
pub fn create_topic(address: SocketAddr) {
    let end = Instant::now() + WAIT_MAX;
    // Metadata v1 auto-creates the topic.
    while probe::end_offset(address, "t").is_none() {
        assert!(Instant::now() < end, "the topic is not there");
        let _ = probe::call(address, b"\0\x03\0\x01\0\0\0\x01\0\x01p\0\0\0\x01\0\x01t", WAIT_MAX);
        std::thread::sleep(Duration::from_millis(20));
    }
}

/// A connection that sends ApiVersions continuously during a test.
pub struct Control {
    stop: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl Control {
    pub fn on(address: SocketAddr) -> Control {
        let stop = Arc::new(AtomicBool::new(false));
        let stopped = Arc::clone(&stop);
        let thread = std::thread::spawn(move || {
            let mut stream = wire::connect(address);
            while !stopped.load(Ordering::Relaxed) {
                stream.write_all(b"\0\0\0\x0b\0\x12\0\0\0\0\0\x01\0\x01c").expect("it is still there");
                let got = outcome(&mut stream, Instant::now() + WAIT_MAX);
                assert_eq!(got.letter(), 'a', "the control connection is served: {got:?}");
                std::thread::sleep(Duration::from_millis(5));
            }
        });
        Control { stop, thread: Some(thread) }
    }

    /// Stops, and panics if any request timed out. Latency is not checked, since a busy machine alone can add
    /// a second.
    pub fn end(mut self) {
        self.stop.store(true, Ordering::Relaxed);
        let thread = self.thread.take().expect("ended once");
        thread.join().expect("the control connection was always answered");
    }
}

impl Drop for Control {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
    }
}

/// A table-driven CRC-32C, independent of the broker's.
pub fn crc32c(bytes: &[u8]) -> u32 {
    const TABLE: [u32; 256] = {
        let mut table = [0; 256];
        let mut n = 0;
        while n < 256 {
            let mut crc = n as u32;
            let mut bit = 0;
            while bit < 8 {
                crc = if crc & 1 == 1 { crc >> 1 ^ 0x82F6_3B78 } else { crc >> 1 };
                bit += 1;
            }
            table[n] = crc;
            n += 1;
        }
        table
    };
    !bytes.iter().fold(!0, |crc: u32, byte| crc >> 8 ^ TABLE[(crc as u8 ^ byte) as usize])
}
