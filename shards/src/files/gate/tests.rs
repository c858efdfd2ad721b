//! The gate's decisions on a virtual clock, against models of disks.

use std::collections::VecDeque;
use std::sync::Arc;

use protocol::Mono;

use super::queue::{FileKey, GRAIN_BYTES, Queue};
use super::window::{PIECE_BYTES_MIN, Ticket};

const MB: u64 = 1_000_000;
const MIB: u64 = 1 << 20;
const MS: u64 = 1_000_000;
const TICK_NS: u64 = 50_000;

/// A device that serves requests in order.
#[derive(Clone, Copy, Debug, Default)]
struct Model {
    latency_us: u64,
    rate_mb: u64,
    seek_us: u64,
    /// Unused capacity is saved for this long, as on a cloud volume.
    credit_ms: u64,
    /// Another writer keeps this much in the queue.
    foreign_bytes: u64,
}

const FAST: Model = Model { latency_us: 100, rate_mb: 2000, seek_us: 0, credit_ms: 0, foreign_bytes: 0 };
const CAPPED: Model = Model { latency_us: 700, rate_mb: 125, credit_ms: 100, ..FAST };
const FAR: Model = Model { latency_us: 5000, rate_mb: 500, ..FAST };
const SEEKING: Model = Model { latency_us: 200, rate_mb: 125, seek_us: 6000, ..FAST };
const SHARED: Model = Model { foreign_bytes: 32 * MIB, ..CAPPED };

/// The bytes a second of each kind of work, and how long the device's queue was at each tick.
#[derive(Debug, Default)]
struct Outcome {
    written_mb: u64,
    read_mb: u64,
    copied_mb: u64,
    pieces_count: u64,
    queue_p99_ms: u64,
}

#[derive(Default)]
struct Bench {
    model: Model,
    queue: Queue<u64, u64>,
    now: Mono,
    free_at: u64,
    head: (u64, u64),
    /// Requests in the device, with their sizes. Those of the other writer have no ticket.
    in_flight: VecDeque<(Mono, Option<Ticket>, u64, Option<u64>)>,
    files: Vec<(Arc<u64>, u64)>,
    /// Producers append this many MB/s, evenly to the first files.
    produce_mb: u64,
    produced_files_count: u64,
    produced_bytes: u64,
    /// The position of each consumer, and its reads that are not complete.
    consumers: Vec<(u64, u64)>,
    /// When a rebuild takes its next step.
    copy_at: Option<Mono>,
    /// When each piece of write-back began, and its size.
    writes: Vec<(Mono, u64)>,
    /// The longest wait that the gate has asked of background work.
    wait_ms_max: u64,
}

impl Bench {
    fn new(model: Model) -> Self {
        let files = Vec::from_iter((0..5).map(|id| (Arc::new(id), 0)));
        Self { model, files, produced_files_count: 4, now: Mono(1000 * MS), ..Self::default() }
    }

    /// Producers have filled this many files at the same rate for some seconds.
    fn steady(model: Model, files_count: u64, produce_mb: u64) -> Self {
        let files = Vec::from_iter((0..files_count).map(|id| (Arc::new(id), 0)));
        let mut bench = Self { files, produced_files_count: files_count, produce_mb, ..Self::new(model) };
        bench.run(8_000);
        bench.writes.clear();
        bench.wait_ms_max = 0;
        bench
    }

    fn append(&mut self, index: usize, size: u64) {
        let (file, end) = &mut self.files[index];
        self.queue.on_written(self.now, FileKey(index as u64), file, *end..*end + size);
        *end += size;
    }

    fn submit(&mut self, file: u64, position: u64, size: u64, ticket: Option<Ticket>, reader: Option<u64>) {
        let Model { latency_us, rate_mb, seek_us, credit_ms, .. } = self.model;
        let has_moved = std::mem::replace(&mut self.head, (file, position + size)) != (file, position);
        self.free_at = self.free_at.max(self.now.0 - credit_ms * MS);
        self.free_at += size * 1000 / rate_mb + u64::from(has_moved) * seek_us * 1000;
        self.in_flight.push_back((
            Mono(self.free_at.max(self.now.0) + latency_us * 1000),
            ticket,
            size,
            reader,
        ));
    }

    fn run(&mut self, ms: u64) -> Outcome {
        let mut outcome = Outcome::default();
        let mut queued_ms = Vec::new();
        for tick in 0..ms * MS / TICK_NS {
            self.now.0 += TICK_NS;
            while let Some((_, ticket, size, reader)) = self.in_flight.pop_front_if(|it| it.0 <= self.now) {
                let Some(ticket) = ticket else { continue };
                self.queue.window.end(self.now, ticket, true);
                outcome.pieces_count += 1;
                if reader.is_some() {
                    outcome.read_mb += size;
                } else {
                    outcome.written_mb += size;
                }
                reader.into_iter().for_each(|reader| self.consumers[reader as usize].1 -= 1);
            }
            let foreign = self.in_flight.iter().filter(|it| it.1.is_none()).map(|it| it.2).sum::<u64>();
            if foreign < self.model.foreign_bytes {
                self.submit(99, 0, MIB, None, None);
            }
            self.produced_bytes += self.produce_mb * TICK_NS / 1000;
            while self.produced_bytes >= self.produced_files_count * GRAIN_BYTES {
                self.produced_bytes -= self.produced_files_count * GRAIN_BYTES;
                (0..self.produced_files_count).for_each(|index| self.append(index as usize, GRAIN_BYTES));
            }
            self.wait_ms_max = self.wait_ms_max.max(self.queue.load(self.now).wait_ms);
            for (reader, (_, pending_count)) in self.consumers.iter_mut().enumerate().filter(|it| it.1.1 == 0)
            {
                *pending_count = 4;
                (0..4).for_each(|_| self.queue.push_read(PIECE_BYTES_MIN, reader as u64));
            }
            if self.copy_at.is_some_and(|at| at <= self.now) {
                self.copy_at = Some(self.now.after_ms(self.queue.load(self.now).wait_ms.min(1000) as i64));
                self.append(4, PIECE_BYTES_MIN);
                outcome.copied_mb += PIECE_BYTES_MIN;
            }
            loop {
                if let Some((reader, ticket)) = self.queue.next_read(self.now) {
                    let position = self.consumers[reader as usize].0;
                    self.consumers[reader as usize].0 += PIECE_BYTES_MIN;
                    self.submit(100 + reader, position, PIECE_BYTES_MIN, Some(ticket), Some(reader));
                } else if let Some(piece) = self.queue.next_write(self.now) {
                    let size = piece.range.end - piece.range.start;
                    self.writes.push((self.now, size));
                    self.submit(*piece.file, piece.range.start, size, Some(piece.ticket), None);
                } else {
                    break;
                }
            }
            if tick % 20 == 0 {
                queued_ms.push(self.free_at.saturating_sub(self.now.0) / MS);
            }
        }
        queued_ms.sort_unstable();
        outcome.queue_p99_ms = queued_ms[queued_ms.len() * 99 / 100];
        for bytes in [&mut outcome.written_mb, &mut outcome.read_mb, &mut outcome.copied_mb] {
            *bytes = *bytes * 1000 / ms / MB;
        }
        outcome
    }

    fn settled(mut self) -> Outcome {
        self.run(3000);
        self.run(6000)
    }
}

#[test]
fn saturating_producers_get_the_whole_device_with_a_short_queue() {
    for (model, queue_ms_max) in [(FAST, 5), (CAPPED, 8), (FAR, 10), (SEEKING, 25)] {
        let outcome = Bench { produce_mb: 2 * model.rate_mb, ..Bench::new(model) }.settled();
        assert!(outcome.written_mb >= model.rate_mb * 92 / 100, "{outcome:?} on {model:?}");
        assert!(outcome.queue_p99_ms <= queue_ms_max, "{outcome:?} on {model:?}");
    }
}

#[test]
fn cold_consumers_get_the_whole_device_with_a_short_queue() {
    // Without a gate, each fetch of a mebibyte would cost a seek too.
    for (model, rate_mb, queue_ms_max) in
        [(FAST, 2000, 5), (CAPPED, 125, 8), (FAR, 500, 10), (SEEKING, 73, 30)]
    {
        let outcome = Bench { consumers: vec![(0, 0); 8], ..Bench::new(model) }.settled();
        assert!(outcome.read_mb >= rate_mb * 92 / 100, "{outcome:?} on {model:?}");
        assert!(outcome.queue_p99_ms <= queue_ms_max, "{outcome:?} on {model:?}");
    }
}

#[test]
fn reads_and_write_back_share_a_saturated_device() {
    for model in [CAPPED, FAR, SEEKING] {
        let bench = Bench { produce_mb: 2 * model.rate_mb, consumers: vec![(0, 0); 8], ..Bench::new(model) };
        let outcome = bench.settled();
        assert!(
            outcome.read_mb.min(outcome.written_mb) >= model.rate_mb * 30 / 100,
            "{outcome:?} on {model:?}"
        );
    }
}

#[test]
fn a_rebuild_gets_the_capacity_that_producers_leave() {
    for (model, percent_min) in [(FAST, 90), (CAPPED, 90), (FAR, 85), (SEEKING, 50)] {
        let produce_mb = model.rate_mb * 2 / 3;
        let mut bench = Bench { produce_mb, copy_at: Some(Mono(0)), ..Bench::new(model) };
        bench.run(5000);
        let outcome = bench.run(6000);
        assert!(
            outcome.copied_mb >= (model.rate_mb - produce_mb) * percent_min / 100,
            "{outcome:?} on {model:?}"
        );
        assert!(
            bench.queue.load(bench.now).write_bytes <= 64 * MIB,
            "{:?} on {model:?}",
            bench.queue.load(bench.now)
        );
    }
}

#[test]
fn a_rebuild_keeps_a_share_beside_another_writer() {
    let mut bench = Bench { produce_mb: 1, copy_at: Some(Mono(0)), ..Bench::new(SHARED) };
    bench.run(6000);
    let outcome = bench.run(10_000);
    assert!(outcome.copied_mb >= 45, "{outcome:?}");
}

#[test]
fn a_fast_device_that_keeps_up_takes_about_one_piece_for_a_mebibyte() {
    let outcome = Bench { produce_mb: 100, ..Bench::new(FAST) }.settled();
    assert!(outcome.written_mb >= 99 && outcome.pieces_count <= 6 * 105, "{outcome:?}");
}

#[test]
fn evenly_filled_files_are_written_back_at_even_intervals() {
    // With 200 files at 4 MB/s, none has a full chunk after ten seconds.
    for (model, files_count, produce_mb) in [(FAST, 12, 4), (FAST, 12, 16), (CAPPED, 100, 30), (FAST, 200, 4)]
    {
        let mut bench = Bench::steady(model, files_count, produce_mb);
        bench.run(25_000);
        let bytes_in_100_ms = |index: usize| {
            let end = bench.writes[index].0.after_ms(100);
            bench.writes[index..].iter().take_while(|(began, _)| *began < end).map(|(_, size)| size).sum()
        };
        let most: u64 = (0..bench.writes.len()).map(bytes_in_100_ms).max().expect("there are writes");
        let allowed = MIB + 3 * produce_mb * MB / 10;
        assert!(most <= allowed, "{most} bytes in 100 ms with {files_count} files at {produce_mb} MB/s");
        assert!(bench.queue.load(bench.now).write_bytes <= files_count * MIB);
        assert_eq!(bench.wait_ms_max, 0, "background work waits with {files_count} files");
    }
}

#[test]
fn a_light_load_leaves_little_to_the_flusher() {
    for ms in [1, 500, 1000, 1500] {
        let mut bench = Bench::steady(FAST, 12, 4);
        bench.run(ms);
        bench.queue.expedite(bench.now, None);
        let dirty_bytes = bench.queue.load(bench.now).write_bytes;
        assert!(dirty_bytes <= 12 * (PIECE_BYTES_MIN + GRAIN_BYTES), "{dirty_bytes} bytes after {ms} ms");
    }
}

/// Many files have just become due together.
fn with_full_chunks() -> Bench {
    let mut bench = Bench::steady(FAST, 48, 4);
    while bench.queue.load(bench.now).write_bytes < 6 * MIB {
        bench.run(1);
    }
    bench.run(50);
    assert!(bench.queue.load(bench.now).write_bytes >= 6 * MIB, "the files wait for their turns");
    bench
}

#[test]
fn a_growing_backlog_is_written_back_at_the_rate_of_the_device() {
    let mut bench = with_full_chunks();
    bench.produce_mb = 2 * FAST.rate_mb;
    bench.run(100);
    let outcome = bench.run(500);
    assert!(outcome.written_mb >= FAST.rate_mb * 92 / 100, "{outcome:?}");
    assert!(bench.wait_ms_max > 0);
}

#[test]
fn a_sync_and_a_read_do_not_wait_for_the_spacing() {
    let mut bench = with_full_chunks();
    bench.consumers = vec![(0, 0); 8];
    assert!(bench.run(100).read_mb >= FAST.rate_mb * 80 / 100);

    let mut bench = with_full_chunks();
    bench.produce_mb = 0;
    bench.queue.expedite(bench.now, None);
    bench.run(15);
    assert_eq!(bench.queue.load(bench.now).write_bytes, 0);
}

#[test]
fn a_burst_on_a_volume_with_saved_capacity_leaves_the_queue_short() {
    let mut bench = Bench::new(CAPPED);
    for _ in 0..3 {
        bench.produce_mb = 20;
        bench.run(3000);
        bench.produce_mb = 240;
        let outcome = bench.run(1000);
        assert!(outcome.written_mb >= 120 && outcome.queue_p99_ms <= 10, "{outcome:?}");
    }
}

#[test]
fn the_window_opens_beside_another_writer_and_closes_after_it() {
    for consumers_count in [0, 32] {
        let produce_mb = if consumers_count == 0 { 250 } else { 0 };
        let mut bench = Bench { produce_mb, consumers: vec![(0, 0); consumers_count], ..Bench::new(CAPPED) };
        bench.run(1000);
        bench.model = SHARED;
        bench.run(4000);
        let outcome = bench.run(10_000);
        assert!(outcome.written_mb + outcome.read_mb >= 50, "{outcome:?}");
        assert_eq!(bench.queue.window.is_queue_foreign(), consumers_count == 0);
        // The share of catch-ups is of the whole device.
        assert!(
            (110..=150).contains(&(bench.queue.load(bench.now).rate / MB)),
            "{:?}",
            bench.queue.load(bench.now)
        );
        bench.model = CAPPED;
        bench.run(7000);
        let outcome = bench.run(2000);
        assert!(outcome.written_mb + outcome.read_mb >= 115 && outcome.queue_p99_ms <= 8, "{outcome:?}");
    }
}

#[test]
fn a_hung_write_back_delays_reads_for_a_second_and_background_work_for_longer() {
    let mut bench = Bench::new(CAPPED);
    bench.append(0, 1000 * MIB);
    let hung = bench.queue.next_write(bench.now).unwrap();
    bench.queue.push_read(PIECE_BYTES_MIN, 0);
    assert!(bench.queue.next_read(bench.now.after_ms(999)).is_none());
    let (_, ticket) = bench.queue.next_read(bench.now.after_ms(1000)).unwrap();
    assert!(bench.queue.load(bench.now).wait_ms > 1000);
    // The disk returns after an hour.
    bench.now = bench.now.after_ms(3_600_000);
    [hung.ticket, ticket].into_iter().for_each(|ticket| bench.queue.window.end(bench.now, ticket, true));
    bench.run(1000);
    let outcome = bench.run(2000);
    assert!(outcome.written_mb >= 115 && outcome.queue_p99_ms <= 8, "{outcome:?}");
}

/// Passes the backlog, and returns the file and the range in KiB of each run.
fn drain(bench: &mut Bench) -> Vec<(u64, u64, u64)> {
    let mut runs = Vec::<(u64, u64, u64)>::new();
    let next = |bench: &mut Bench| {
        bench.queue.next_write(bench.now).or_else(|| {
            bench.now = bench.queue.spaced_until(bench.now)?;
            bench.queue.next_write(bench.now)
        })
    };
    while let Some(piece) = next(bench) {
        bench.queue.window.end(bench.now, piece.ticket, false);
        match runs.last_mut() {
            Some(last) if (last.0, last.2) == (*piece.file, piece.range.start >> 10) => {
                last.2 = piece.range.end >> 10
            }
            _ => runs.push((*piece.file, piece.range.start >> 10, piece.range.end >> 10)),
        }
    }
    assert_eq!(bench.queue.load(bench.now).write_bytes, 0);
    runs
}

#[test]
fn full_chunks_are_due_at_once_and_the_rest_after_ten_seconds_without_its_last_page() {
    let mut bench = Bench::new(FAST);
    bench.append(0, MIB + 200_000);
    bench.append(1, 70_000);
    assert_eq!(drain(&mut bench), [(0, 0, 1024)]);
    assert_eq!(Arc::strong_count(&bench.files[0].0), 1, "the gate keeps the file open");
    bench.now = bench.now.after_ms(10_000);
    assert_eq!(drain(&mut bench), [(0, 1024, 1216), (1, 0, 64)]);
    bench.now = bench.now.after_ms(10_000);
    assert_eq!(drain(&mut bench), []);
    assert!(bench.files.iter().all(|(file, _)| Arc::weak_count(file) == 0));
}

#[test]
fn files_take_turns_but_one_that_a_sync_waits_for_goes_first() {
    let mut bench = Bench::new(FAST);
    (0..3).for_each(|index| bench.append(index, 20 * MIB + GRAIN_BYTES));
    assert_eq!(bench.queue.expedite(bench.now, Some(FileKey(2))), [FileKey(2)]);
    assert!(
        bench.queue.is_awaited(FileKey(2)) && bench.queue.expedite(bench.now, Some(FileKey(7))).is_empty()
    );
    let turns = [(2, 0, 20_544), (0, 0, 16_384), (1, 0, 16_384), (0, 16_384, 20_480), (1, 16_384, 20_480)];
    assert_eq!(drain(&mut bench), turns);
    assert!(!bench.queue.is_awaited(FileKey(2)));
    assert_eq!(bench.queue.expedite(bench.now, None).len(), 3);
    assert_eq!(drain(&mut bench).len(), 2);
}

#[test]
fn a_sync_is_overtaken_only_by_a_later_one_that_has_less_to_write() {
    let mut bench = Bench::new(FAST);
    for (index, mib) in [20, 30, 2].into_iter().enumerate() {
        bench.append(index, mib * MIB);
        bench.queue.expedite(bench.now, Some(FileKey(index as u64)));
    }
    assert_eq!(drain(&mut bench), [(2, 0, 2048), (0, 0, 20_480), (1, 0, 30_720)]);
}

#[test]
fn a_sync_that_has_waited_long_is_not_overtaken_and_one_of_all_files_overtakes_none() {
    let mut bench = Bench::new(FAST);
    bench.append(0, 20 * MIB);
    bench.queue.expedite(bench.now, Some(FileKey(0)));
    (1..3).for_each(|index| bench.append(index, 2 * MIB));
    bench.queue.expedite(bench.now, None);
    bench.queue.expedite(bench.now.after_ms(1_000), Some(FileKey(2)));
    assert_eq!(drain(&mut bench), [(0, 0, 20_480), (2, 0, 2048), (1, 0, 2048)]);
}

#[test]
fn a_truncated_file_is_written_back_again_and_a_closed_one_is_dropped() {
    let mut bench = Bench::new(FAST);
    bench.append(0, 3 * MIB);
    drain(&mut bench);
    bench.append(0, 5 * MIB);
    bench.files[0].1 = MIB + 1;
    bench.append(0, MIB);
    bench.append(1, GRAIN_BYTES);
    bench.files.truncate(1);
    bench.now = bench.now.after_ms(10_000);
    assert_eq!(drain(&mut bench), [(0, 1024, 2048)]);
}
