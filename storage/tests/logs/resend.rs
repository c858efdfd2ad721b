//! Producer retries across a restart: all five in-flight batches get their original offsets, whatever is
//! between them, at a bounded startup cost.

use std::path::Path;

use crate::support::mem::MemDisk;
use crate::support::{close, log_of, now, options, perform};
use protocol::records::{BatchBuilder, EndTxnMarker};
use protocol::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, Timestamp};
use storage::batch::{BatchInfo, add_sequence};
use storage::jobs::dir::create_partition;
use storage::jobs::open::{OpenRules, open_log};
use storage::jobs::truncate::truncate_log;
use storage::producers::Origin;
use storage::producers::table::ProducerTable;
use storage::{AppendError, Log, LogConfig};

const DIR: &str = "/data/t-0";
const THEN: i64 = 900_000;
/// The extra pages that a startup may read.
const PAGES_MAX: u64 = 512 + 16;

struct Fixture {
    disk: MemDisk,
    config: LogConfig,
    log: Log,
    log_start: Offset,
}

impl Fixture {
    fn new(config: LogConfig, start: Offset) -> Self {
        let disk = MemDisk::default();
        create_partition(&disk, Path::new(DIR), None, start).unwrap();
        let rules = OpenRules { log_start: Some(start), ..options(&config, false, start) };
        let (loaded, _) = open_log(&disk, Path::new(DIR), &rules).unwrap();
        Self { disk, log: log_of(loaded, &config), config, log_start: start }
    }

    fn append(&mut self, origin: Origin, mut batch: Vec<u8>) -> Result<Offset, AppendError> {
        let info = BatchInfo::parse(&batch).unwrap();
        let placement = self.log.plan_append(now(1_000_000), LeaderEpoch(0), origin, &mut batch, &info)?;
        placement.file.get(&self.disk).unwrap().write_at(&batch, placement.position).unwrap();
        self.log.written(Offset(placement.last.0 + 1));
        self.log.on_high_watermark(self.log.end());
        Ok(placement.base)
    }

    fn write(&mut self, batch: Batch) -> Offset {
        self.append(Origin::Client, batch.bytes()).unwrap()
    }

    /// The offset returned for a duplicate; `None` if it is rejected.
    fn resend(&mut self, batch: Batch) -> Option<i64> {
        match self.append(Origin::Client, batch.bytes()) {
            Err(AppendError::Duplicate(seen)) => Some(seen.first_offset().0),
            Err(AppendError::OutOfOrderSequence | AppendError::OldProducerEpoch) => None,
            other => panic!("{other:?}"),
        }
    }

    /// Restarts the log, and returns the pages that the startup read.
    fn restart(&mut self, clean: bool) -> u64 {
        if clean {
            close(&mut self.log, &self.disk).unwrap();
        } else {
            perform(&mut self.log, &self.disk).unwrap();
        }
        let point = if clean { self.log.end() } else { self.log.recovery_point() };
        let rules = OpenRules { log_start: Some(self.log_start), ..options(&self.config, clean, point) };
        let before = self.disk.read_pages();
        let (loaded, _) = open_log(&self.disk, Path::new(DIR), &rules).unwrap();
        self.log = log_of(loaded, &self.config);
        self.log.on_high_watermark(self.log.end());
        self.disk.read_pages() - before
    }
}

#[derive(Clone, Copy)]
struct Batch {
    id: i64,
    epoch: i16,
    sequence: i32,
    count: i32,
    value_bytes: usize,
    timestamp: i64,
    transactional: bool,
}

fn batch(id: i64, sequence: i32, count: i32) -> Batch {
    Batch { id, epoch: 0, sequence, count, value_bytes: 10, timestamp: THEN, transactional: false }
}

impl Batch {
    fn bytes(self) -> Vec<u8> {
        let mut builder = BatchBuilder::new(Offset(0))
            .producer(ProducerId(self.id), ProducerEpoch(self.epoch), self.sequence)
            .transactional(self.transactional);
        let value = vec![b'v'; self.value_bytes];
        for _ in 0..self.count {
            builder.append(Timestamp(self.timestamp), None, Some(&value), []);
        }
        builder.finish()
    }
}

/// Five batches of producer 1, each followed by `between` batches of about 5 KB from another producer.
fn five_among_others(between: i32, timestamp: i64) -> (Fixture, Vec<Batch>, Vec<i64>) {
    let mut fixture = Fixture::new(LogConfig::default(), Offset(0));
    let mut theirs = 0;
    let five: Vec<Batch> = (0..5).map(|n| Batch { timestamp, ..batch(1, 10 + n * 3, 3) }).collect();
    let mut offsets = Vec::new();
    for &one in &five {
        offsets.push(fixture.write(one).0);
        for _ in 0..between {
            fixture.write(Batch { value_bytes: 5000, ..batch(2, theirs, 1) });
            theirs += 1;
        }
    }
    (fixture, five, offsets)
}

#[test]
fn five_in_flight_batches_are_deduplicated_after_a_restart() {
    for (segment_bytes, index_interval_bytes) in [(1 << 30, 4096), (1 << 30, 100), (600, 100), (600, 4096)] {
        for clean in [true, false] {
            let config = LogConfig { segment_bytes, index_interval_bytes, ..LogConfig::default() };
            let mut fixture = Fixture::new(config, Offset(0));
            let mut offsets = Vec::new();
            for n in 0..7 {
                for id in 1..=3 {
                    offsets.push(((id, n), fixture.write(batch(id, n * 2, 2)).0));
                }
                fixture.write(Batch { sequence: -1, ..batch(-1, -1, 3) });
            }
            // The restored batches survive repeated restarts.
            for _ in 0..3 {
                fixture.restart(clean);
                for &((id, n), offset) in &offsets {
                    let expected = (n >= 2).then_some(offset);
                    assert_eq!(fixture.resend(batch(id, n * 2, 2)), expected, "{id} {n} clean {clean}");
                }
            }
            for id in 1..=3 {
                let end = fixture.log.end();
                assert_eq!(fixture.write(batch(id, 14, 2)), end);
            }
        }
    }
}

#[test]
fn batches_before_a_snapshot_are_deduplicated_after_a_kill() {
    let mut fixture = Fixture::new(LogConfig::default(), Offset(0));
    let mut offsets: Vec<i64> = (0..3).map(|n| fixture.write(batch(1, n, 1)).0).collect();
    fixture.restart(true);
    offsets.extend((3..5).map(|n| fixture.write(batch(1, n, 1)).0));
    fixture.restart(false);
    let results: Vec<_> = (0..5).map(|n| fixture.resend(batch(1, n, 1)).unwrap()).collect();
    assert_eq!(results, offsets);
}

#[test]
fn batches_before_an_epoch_bump_are_not_restored() {
    for bump_by_marker in [false, true] {
        for clean in [true, false] {
            let mut fixture = Fixture::new(LogConfig::default(), Offset(0));
            let of = |epoch, sequence| Batch { epoch, transactional: true, ..batch(1, sequence, 1) };
            for n in 0..3 {
                fixture.write(of(0, n));
            }
            let end = EndTxnMarker { commit: true, coordinator_epoch: 0 };
            let epoch = ProducerEpoch(i16::from(bump_by_marker));
            let marker = BatchBuilder::end_txn(Timestamp(THEN), ProducerId(1), epoch, end);
            fixture.append(Origin::Coordinator, marker).unwrap();
            let offsets: Vec<i64> = (0..2).map(|n| fixture.write(of(1, n)).0).collect();
            let before = fixture.log.producers().get(ProducerId(1)).unwrap().batches().to_vec();
            fixture.restart(clean);
            assert_eq!(fixture.log.producers().get(ProducerId(1)).unwrap().batches(), before);
            assert_eq!(fixture.resend(of(0, 2)), None);
            assert_eq!(fixture.resend(of(1, 0)), Some(offsets[0]));
            assert_eq!(fixture.resend(of(1, 1)), Some(offsets[1]));
        }
    }
}

#[test]
fn markers_do_not_count_towards_the_last_five_batches() {
    for clean in [true, false] {
        let mut fixture = Fixture::new(LogConfig::default(), Offset(0));
        let of = |sequence| Batch { transactional: true, ..batch(1, sequence, 2) };
        let mut offsets = Vec::new();
        for n in 0..6 {
            offsets.push(fixture.write(of(n * 2)).0);
            let end = EndTxnMarker { commit: n % 2 == 0, coordinator_epoch: 0 };
            let marker = BatchBuilder::end_txn(Timestamp(THEN), ProducerId(1), ProducerEpoch(0), end);
            fixture.append(Origin::Coordinator, marker).unwrap();
        }
        fixture.restart(clean);
        let results: Vec<_> = (0..6).map(|n| fixture.resend(of(n * 2))).collect();
        assert_eq!(results[0], None);
        assert!(results[1..].iter().copied().eq(offsets[1..].iter().copied().map(Some)), "{results:?}");
        assert_eq!(fixture.log.last_stable_offset(), fixture.log.end());
    }
}

#[test]
fn batches_are_restored_across_a_sequence_wrap() {
    // The sequence wraps within a batch, or between two. The latter needs offsets high enough for 2^31
    // records.
    for (from, start) in [(i32::MAX - 6, 0), (i32::MAX - 9, 1i64 << 31), (i32::MAX - 9, (1 << 31) + 5)] {
        for clean in [true, false] {
            let mut fixture = Fixture::new(LogConfig::default(), Offset(start));
            let five: Vec<Batch> = (0..5).map(|n| batch(1, add_sequence(from, n * 5), 5)).collect();
            let offsets: Vec<_> = five.iter().map(|&one| Some(fixture.write(one).0)).collect();
            fixture.restart(clean);
            let results: Vec<_> = five.iter().map(|&one| fixture.resend(one)).collect();
            assert_eq!(results, offsets, "from {from} clean {clean}");
        }
    }
}

#[test]
fn a_reset_producer_does_not_recover_its_old_batches() {
    let mut fixture = Fixture::new(LogConfig::default(), Offset(0));
    for n in 0..4 {
        fixture.write(batch(1, n, 1));
    }
    assert_eq!(fixture.log.expire_producers(now(i64::MAX / 2_000_000), ProducerTable::START), None);
    let reset = fixture.write(batch(1, 7, 1));
    fixture.restart(true);
    assert_eq!(fixture.log.producers().get(ProducerId(1)).unwrap().batches().len(), 1);
    assert_eq!(fixture.resend(batch(1, 7, 1)), Some(reset.0));
}

#[test]
fn truncation_restores_a_producers_last_five_batches() {
    let config = LogConfig { segment_bytes: 600, index_interval_bytes: 100, ..LogConfig::default() };
    let mut fixture = Fixture::new(config, Offset(0));
    let offsets: Vec<i64> = (0..20).map(|n| fixture.write(batch(1, n * 2, 2)).0).collect();
    close(&mut fixture.log, &fixture.disk).unwrap();
    for keep in (5..20).rev() {
        let to = Offset(offsets[keep]);
        let rules = options(&fixture.config, true, fixture.log.end());
        let (loaded, _) = truncate_log(&fixture.disk, Path::new(DIR), to, &rules).unwrap();
        let mut log = log_of(loaded, &fixture.config);
        std::mem::swap(&mut fixture.log, &mut log);
        assert_eq!(fixture.log.end(), to);
        let known = fixture.log.producers().get(ProducerId(1)).unwrap().batches();
        let known: Vec<i64> = known.iter().map(|batch| batch.first_offset().0).collect();
        assert_eq!(known, offsets[keep - 5..keep], "{keep}");
    }
}

#[test]
fn batches_below_the_log_start_are_deduplicated_while_their_segment_exists() {
    for clean in [true, false] {
        let config = LogConfig { segment_bytes: 250, ..LogConfig::default() };
        let mut fixture = Fixture::new(config, Offset(0));
        let offsets: Vec<i64> = (0..9).map(|n| fixture.write(batch(1, n, 1)).0).collect();
        fixture.log.delete_records(Offset(offsets[7])).unwrap();
        fixture.log_start = fixture.log.log_start();
        fixture.log.delete_old_segments(now(1_000_000));
        fixture.restart(clean);
        let oldest = fixture.log.segments().next().unwrap().0;
        assert!(oldest > Offset(offsets[4]) && oldest < Offset(offsets[7]), "{oldest}");
        for (n, &offset) in offsets.iter().enumerate() {
            let expected = (Offset(offset) >= oldest).then_some(offset);
            assert_eq!(fixture.resend(batch(1, n as i32, 1)), expected, "{n} clean {clean}");
        }
    }
}

#[test]
fn a_producer_is_known_after_its_records_were_deleted() {
    for clean in [true, false] {
        let config = LogConfig { retention_ms: 10, ..LogConfig::default() };
        let mut fixture = Fixture::new(config, Offset(0));
        let offset = fixture.write(batch(1, 0, 1)).0;
        assert_eq!(fixture.log.delete_old_segments(now(1_000_000)).by_time, 1);
        for _ in 0..2 {
            fixture.restart(clean);
            assert_eq!(fixture.log.log_start(), fixture.log.end());
            assert_eq!(fixture.resend(batch(1, 0, 1)), Some(offset), "clean {clean}");
        }
    }
}

#[test]
fn a_producers_batches_are_restored_among_hundreds_of_others() {
    for clean in [true, false] {
        // The fifth batch is about 2 MB after the first.
        let (mut fixture, five, offsets) = five_among_others(80, THEN);
        fixture.restart(clean);
        let results: Vec<_> = five.iter().map(|&one| fixture.resend(one).unwrap()).collect();
        assert_eq!(results, offsets, "clean {clean}");
    }
}

#[test]
fn the_startup_scan_for_producer_batches_reads_at_most_two_mebibytes() {
    let (mut fixture, five, offsets) = five_among_others(400, THEN);
    let pages = fixture.restart(true);
    assert!((256..PAGES_MAX).contains(&pages), "{pages} pages");
    // A batch that was not found is rejected, as in Kafka. The last batch is in the snapshot.
    assert_eq!(fixture.resend(five[0]), None);
    assert_eq!(fixture.resend(five[4]), Some(offsets[4]));
    let end = fixture.log.end();
    assert_eq!(fixture.write(batch(1, 25, 1)), end);
}

#[test]
fn the_scan_limit_holds_with_small_batches_or_an_empty_index() {
    for index_interval_bytes in [4096, u32::MAX / 8] {
        let config = LogConfig { index_interval_bytes, ..LogConfig::default() };
        let mut fixture = Fixture::new(config, Offset(0));
        let five: Vec<Batch> = (0..5).map(|n| batch(1, 10 + n, 1)).collect();
        let offsets: Vec<i64> = five.iter().map(|&one| fixture.write(one).0).collect();
        for n in 0..40_000 {
            fixture.write(batch(2, n, 1));
        }
        // Without index entries, the tail check scans the whole segment.
        let walked = if index_interval_bytes == 4096 { 0 } else { fixture.log.size_bytes() / 4096 + 100 };
        let pages = fixture.restart(true);
        assert!(pages < PAGES_MAX + walked, "{pages} pages");
        assert_eq!(fixture.resend(five[4]), Some(offsets[4]));
    }
}

#[test]
fn the_scan_stops_early_for_an_idle_producer() {
    let old = THEN - 11 * 60 * 1000;
    let (mut fixture, five, offsets) = five_among_others(10, old);
    let pages = fixture.restart(true);
    assert_eq!(
        fixture.resend(five[0]),
        Some(offsets[0]),
        "near the end timestamps do not count: {pages} pages"
    );
    let (mut fixture, five, offsets) = five_among_others(90, old);
    let pages = fixture.restart(true);
    assert!(pages < 256, "{pages} pages");
    assert_eq!(fixture.resend(five[0]), None);
    assert_eq!(fixture.resend(five[4]), Some(offsets[4]));
}

#[test]
fn producers_with_complete_state_need_no_scan() {
    let mut fixture = Fixture::new(LogConfig::default(), Offset(0));
    for id in 1..100 {
        fixture.write(batch(id, 0, 3));
    }
    let pages = fixture.restart(true);
    assert!(pages < 16, "{pages} pages");
    assert_eq!(fixture.log.producers().count(), 99);
}

#[test]
fn a_producer_snapshot_stores_only_one_batch_per_producer() {
    let mut fixture = Fixture::new(LogConfig::default(), Offset(0));
    for n in 0..5 {
        fixture.write(batch(1, 3 + n, 1));
    }
    fixture.restart(true);
    let snapshot = |fixture: &Fixture| {
        let mut files = fixture.disk.files();
        files.retain(|path, _| path.extension().is_some_and(|extension| extension == "snapshot"));
        files
    };
    let written = snapshot(&fixture);
    assert_eq!(written.values().map(Vec::len).collect::<Vec<_>>(), [10 + 46]);
    fixture.restart(true);
    assert_eq!(snapshot(&fixture), written);
    assert_eq!(fixture.log.producers().get(ProducerId(1)).unwrap().batches().len(), 5);
}
