//! Measures the cost of a one-batch Produce and of a hot Fetch in the shard, without I/O.
//!
//! Without arguments it prints nanoseconds and allocations per request for several turn sizes, and the CRC's
//! share. The other modes are for counting instructions. `pattern produce N` and `pattern fetch N` run N
//! requests. `pattern produce-acls N` adds the authorizer and 100,000 ACLs. `pattern look N` builds N slices
//! of a shard's partition report.

use std::time::Instant;

use benches::allocations::{self, Counting};
use benches::harness::{self, Harness};
use broker::report::SLICE_COUNT;
use protocol::records::BatchView;

#[global_allocator]
static ALLOCATOR: Counting = Counting;

/// The number of requests in one receive buffer.
const BUFFER_FRAMES_COUNT: usize = 64;
const CONNECTIONS: u64 = 16;
const PARTITIONS: i32 = 4;

fn main() {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let count = args.get(1).and_then(|count| count.parse().ok()).unwrap_or(0);
    match args.first().map(String::as_str) {
        Some("produce") => {
            let batch = harness::batch(1, 100);
            produce(&mut Harness::new(PARTITIONS, CONNECTIONS), &batch, 8, count);
        }
        Some("produce-acls") => {
            let mut harness = Harness::with_acls(PARTITIONS, CONNECTIONS, 100_000);
            produce(&mut harness, &harness::batch(1, 100), 8, count);
            assert!(harness.counts.buffers >= count as u64, "every Produce is authorized");
        }
        Some("fetch") => {
            fetch(&mut filled(), 1, count);
        }
        Some("look") => {
            let harness = Harness::new(SLICE_COUNT as i32, 1);
            (0..count).for_each(|_| assert_eq!(harness.report_partitions(SLICE_COUNT as i32), SLICE_COUNT));
        }
        _ => table(),
    }
}

fn table() {
    println!("{:<24} {:>8} {:>10} {:>10} {:>12}", "work", "a turn", "ns", "of it crc", "allocations");
    for (records, size) in [(1, 100), (60, 1024)] {
        let batch = harness::batch(records, size);
        let crc = checksum_nanos(&batch);
        for per_turn in [1, 8, BUFFER_FRAMES_COUNT] {
            let count = if records == 1 { 100_000 } else { 10_000 };
            let cost = produce(&mut Harness::new(PARTITIONS, CONNECTIONS), &batch, per_turn, count);
            cost.print(&format!("produce {records} x {size} B"), per_turn, &format!("{crc:.0}"));
        }
    }
    let mut harness = filled();
    for per_turn in [1, CONNECTIONS as usize] {
        fetch(&mut harness, per_turn, 100_000).print("hot fetch, 64 KiB", per_turn, "");
    }
}

/// The cost of one request. The time is the median over receive buffers, so that preemption does not affect
/// it. The allocations are a mean.
struct Cost {
    nanos: f64,
    allocations: f64,
}

impl Cost {
    fn print(&self, name: &str, per_turn: usize, crc: &str) {
        println!("{name:<24} {per_turn:>8} {:>10.0} {crc:>10} {:>12.4}", self.nanos, self.allocations);
    }
}

fn produce(harness: &mut Harness, batch: &[u8], per_turn: usize, count: usize) -> Cost {
    let frames: Vec<Vec<u8>> = (0..PARTITIONS).map(|partition| harness::produce(partition, batch)).collect();
    run(harness, &frames, per_turn, count)
}

/// Returns a harness whose partition has records to fetch.
fn filled() -> Harness {
    let mut harness = Harness::new(1, CONNECTIONS);
    let frame = harness::produce(0, &harness::batch(15, 1024));
    for frame in harness::receive_buffer(&frame, BUFFER_FRAMES_COUNT) {
        harness.push_frame(0, frame);
        harness.run();
    }
    harness
}

fn fetch(harness: &mut Harness, per_turn: usize, count: usize) -> Cost {
    run(harness, &[harness::fetch(0, 30, 64 * 1024)], per_turn, count)
}

/// Sends `per_turn` frames a turn, spread over all connections. Filling the receive buffers is not measured.
fn run(harness: &mut Harness, frames: &[Vec<u8>], per_turn: usize, count: usize) -> Cost {
    let piece_count = count.div_ceil(BUFFER_FRAMES_COUNT);
    let mut nanos = Vec::with_capacity(piece_count);
    let mut pieces = Vec::with_capacity(BUFFER_FRAMES_COUNT);
    let mut allocated = 0;
    let mut connection = 0;
    for piece in 0..piece_count {
        pieces.extend(harness::receive_buffer(&frames[piece % frames.len()], BUFFER_FRAMES_COUNT));
        let before = allocations::totals().0;
        let begin = Instant::now();
        let mut in_turn = 0;
        for frame in pieces.drain(..) {
            harness.push_frame(connection % CONNECTIONS, frame);
            connection += 1;
            in_turn += 1;
            if in_turn == per_turn {
                harness.run();
                in_turn = 0;
            }
        }
        harness.run();
        nanos.push(begin.elapsed().as_nanos() as f64 / BUFFER_FRAMES_COUNT as f64);
        if piece >= piece_count / 2 {
            allocated += allocations::totals().0 - before;
        }
    }
    nanos.sort_by(f64::total_cmp);
    let counted = (piece_count - piece_count / 2).max(1) * BUFFER_FRAMES_COUNT;
    let nanos = nanos.get(piece_count / 2).copied().unwrap_or(0.0);
    Cost { nanos, allocations: allocated as f64 / counted as f64 }
}

fn checksum_nanos(batch: &[u8]) -> f64 {
    let view = BatchView::parse(batch).expect("a batch was built");
    let rounds = 200;
    let best = (0..20).map(|_| {
        let begin = Instant::now();
        for _ in 0..rounds {
            std::hint::black_box(view).check_crc().expect("the CRC is valid");
        }
        begin.elapsed().as_nanos() as f64 / f64::from(rounds)
    });
    best.fold(f64::MAX, f64::min)
}
