//! Offset gaps as Kafka leaves them, and the evidence that makes one a hole.

use std::path::{Path, PathBuf};

use crate::support::mem::MemDisk;
use protocol::{Offset, ProducerId, Rng};
use storage::jobs::open::{OpenReport, OpenRules, open_log};
use storage::log::repair::Refill;
use storage::log::{Log, ReadError};
use storage::txn_index::AbortedTxn;
use storage::{Disk, LogConfig, names};

const DIR: &str = "/data/t-0";

fn path(base: i64, suffix: &str) -> PathBuf {
    names::segment_path(Path::new(DIR), Offset(base), suffix)
}

/// Batches of one record each, whose timestamps increase.
fn batches(offsets: &[i64]) -> Vec<u8> {
    let at = |offset: &i64| {
        [&offset.to_be_bytes()[..], &crate::support::batch(1, 50, 1000 + offset)[8..]].concat()
    };
    offsets.iter().flat_map(at).collect()
}

/// A replica as Kafka's follower writes it, with a producer snapshot at every roll.
fn replica(segments: &[(i64, &[i64])]) -> MemDisk {
    let disk = MemDisk::default();
    disk.create_dir(Path::new(DIR)).unwrap();
    let snapshot = storage::snapshot::encode(&storage::producers::Producers::new(Offset(0), 1));
    for (base, offsets) in segments {
        disk.write_atomic(&path(*base, names::LOG), &batches(offsets)).unwrap();
        if *base > 0 {
            disk.write_atomic(&path(*base, names::SNAPSHOT), &snapshot).unwrap();
        }
    }
    disk
}

/// Opens the log of a topic that is not known to have been compacted.
fn open(disk: &MemDisk, is_clean: bool, is_replicated: bool) -> (Log, OpenReport) {
    let config = LogConfig { index_interval_bytes: 1, ..LogConfig::default() };
    let rules = crate::support::options(&config, is_clean, Offset(0));
    let rules = OpenRules { holes_above_recovery_point: true, is_replicated, ..rules };
    let (loaded, report) = open_log(disk, Path::new(DIR), &rules).unwrap();
    (crate::support::log_of(loaded, &config), report)
}

fn holes(log: &Log) -> Vec<(i64, i64)> {
    log.holes().iter().map(|hole| (hole.from.0, hole.end.0)).collect()
}

fn offsets(log: &mut Log, disk: &MemDisk, from: i64) -> Vec<i64> {
    crate::support::read_all(log, disk, Offset(from), 1).into_iter().map(|(base, _)| base).collect()
}

const MODES: [(bool, bool); 4] = [(true, true), (true, false), (false, true), (false, false)];

#[test]
fn a_gap_alone_is_no_hole() {
    let layouts: [&[(i64, &[i64])]; 3] = [
        &[(0, &[1, 3, 5]), (9, &[9, 12]), (20, &[20, 21])],
        &[(0, &[]), (4, &[7, 8]), (9, &[]), (30, &[31])],
        &[(0, &[0, 1]), (5, &[5]), (8, &[])],
    ];
    for (segments, (is_clean, is_replicated)) in
        layouts.into_iter().flat_map(|it| MODES.map(|mode| (it, mode)))
    {
        let disk = replica(segments);
        for _ in 0..2 {
            let (mut log, _) = open(&disk, is_clean, is_replicated);
            assert_eq!(holes(&log), [], "{segments:?}");
            for from in 0..log.end().0 {
                let rest = segments.iter().flat_map(|it| it.1).copied().filter(|offset| *offset >= from);
                assert_eq!(offsets(&mut log, &disk, from), Vec::from_iter(rest), "{segments:?}");
            }
        }
    }
}

#[test]
fn the_mark_that_an_earlier_release_wrote_for_a_gap_is_removed() {
    for (is_clean, is_replicated) in MODES {
        let disk = replica(&[(0, &[1, 3, 5]), (9, &[9, 12])]);
        disk.write_atomic(&path(6, names::HOLE), &[]).unwrap();
        let (log, report) = open(&disk, is_clean, is_replicated);
        assert_eq!((holes(&log), report.unmarked_gaps), (vec![], vec![Offset(6)]));
        assert!(!disk.files().contains_key(&path(6, names::HOLE)));
    }
}

#[test]
fn a_hole_does_not_swallow_the_batches_that_gaps_follow() {
    let disk = replica(&[(0, &[1, 3, 5, 8, 10, 11]), (20, &[20])]);
    let mut bytes = batches(&[1, 3, 5, 8, 10, 11]);
    bytes[batches(&[1]).len() + 80] ^= 1;
    disk.put(&path(0, names::LOG), bytes);
    let (mut log, _) = open(&disk, false, true);
    assert_eq!((holes(&log), offsets(&mut log, &disk, 5)), (vec![(2, 5)], vec![5, 8, 10, 11, 20]));
}

#[test]
fn a_lost_page_that_ends_within_a_base_offset_does_not_move_that_batch() {
    let disk = replica(&[(0, &[])]);
    let mut bytes = batches(&[0, 1, 300, 301]);
    let size = bytes.len() / 4;
    bytes[size + 30..2 * size + 7].fill(0);
    disk.put(&path(0, names::LOG), bytes);
    assert_eq!(holes(&open(&disk, false, true).0), [(1, 301)]);
}

#[test]
fn a_gap_stays_a_hole_if_indexes_have_shown_its_records() {
    let losses: [(fn(&MemDisk), _); 4] = [
        (|disk| disk.put(&path(3, names::LOG), batches(&[3])), (4, 9)),
        (|disk| disk.put(&path(3, names::LOG), Vec::new()), (3, 9)),
        (|disk| disk.remove_file(&path(3, names::LOG)).unwrap(), (3, 9)),
        (
            |disk| {
                disk.put(&path(3, names::LOG), batches(&[3, 4]));
                disk.put(&path(3, names::INDEX), Vec::new());
            },
            (5, 9),
        ),
    ];
    for ((lose, hole), (is_clean, is_replicated)) in
        losses.into_iter().flat_map(|it| MODES.map(|mode| (it, mode)))
    {
        let disk = replica(&[(0, &[0, 1, 2]), (3, &[3, 4, 6]), (9, &[9])]);
        open(&disk, false, is_replicated);
        lose(&disk);
        for _ in 0..2 {
            assert_eq!(holes(&open(&disk, is_clean, is_replicated).0), [hole]);
        }
    }
}

#[test]
fn a_read_from_a_gap_stops_at_the_hole_of_an_emptied_segment() {
    let disk = replica(&[(0, &[0, 1]), (5, &[5, 6]), (9, &[9])]);
    open(&disk, false, true);
    disk.put(&path(5, names::LOG), Vec::new());
    let (mut log, _) = open(&disk, true, true);
    assert_eq!(holes(&log), [(5, 9)]);
    assert!(matches!(
        crate::support::read(&mut log, &disk, Offset(2), 1 << 20, true),
        Err(ReadError::Corrupt)
    ));
}

#[test]
fn no_flipped_bit_of_an_index_makes_a_gap_a_hole() {
    for suffix in [names::INDEX, names::TIMEINDEX] {
        let disk = replica(&[(0, &[1, 3, 5]), (900, &[900])]);
        open(&disk, false, true);
        let index = disk.files()[&path(0, suffix)].clone();
        for bit in 0..8 * index.len() {
            let mut flipped = index.clone();
            flipped[bit / 8] ^= 1 << (bit % 8);
            disk.put(&path(0, suffix), flipped);
            assert_eq!(holes(&open(&disk, true, true).0), [], "bit {bit} of {suffix}");
        }
    }
}

#[test]
fn a_gap_after_a_segment_that_was_never_synced_is_a_hole() {
    let disk = replica(&[(0, &[0, 1]), (5, &[5])]);
    disk.remove_file(&path(5, names::SNAPSHOT)).unwrap();
    for is_clean in [false, true] {
        assert_eq!(holes(&open(&disk, is_clean, false).0), [(2, 5)]);
    }
}

#[test]
fn removed_oldest_segments_are_reported_except_in_the_metadata_log() {
    for (dir, expected) in [(DIR, Some((Offset(0), Offset(3)))), ("/data/__cluster_metadata-0", None)] {
        let disk = MemDisk::default();
        let dir = Path::new(dir);
        disk.create_dir(dir).unwrap();
        disk.write_atomic(&names::segment_path(dir, Offset(0), names::INDEX), &[]).unwrap();
        disk.write_atomic(&names::segment_path(dir, Offset(3), names::LOG), &batches(&[3])).unwrap();
        let rules = crate::support::options(&LogConfig::default(), true, Offset(4));
        let (loaded, report) = open_log(&disk, dir, &OpenRules { is_replicated: true, ..rules }).unwrap();
        assert_eq!((report.removed_start, loaded.log_start, loaded.holes), (expected, Offset(3), Vec::new()));
    }
}

#[test]
fn the_files_that_a_kill_leaves_of_a_compaction_do_not_hide_a_removed_start() {
    for (delete, expected) in [(false, vec![(0, 3)]), (true, Vec::new())] {
        let disk = replica(&[(3, &[3]), (4, &[4])]);
        disk.write_atomic(&Path::new(DIR).join(names::LEADER_EPOCHS), b"0\n1\n0 0\n").unwrap();
        disk.write_atomic(&path(3, ".log.deleted"), &[]).unwrap();
        let config = LogConfig { delete, has_gaps: true, has_live_start: true, ..LogConfig::default() };
        let rules = crate::support::options(&config, false, Offset(4));
        let rules = OpenRules { holes_above_recovery_point: true, is_replicated: true, ..rules };
        let (loaded, _) = open_log(&disk, Path::new(DIR), &rules).unwrap();
        assert_eq!(holes(&crate::support::log_of(loaded, &config)), expected);
    }
}

#[test]
fn the_deleted_files_of_a_finished_compaction_do_not_hide_a_removed_segment() {
    let finished = [".log.deleted", ".index.deleted", ".timeindex.deleted"];
    for (is_clean, left, expected) in [
        (true, &finished[..], vec![(3, 6)]),
        (false, &finished, vec![(3, 6)]),
        (true, &finished[..1], vec![(3, 6)]),
        (false, &finished[..1], Vec::new()),
    ] {
        let disk = replica(&[(0, &[0, 1, 2]), (3, &[3, 5]), (6, &[6])]);
        open(&disk, false, true);
        disk.remove_file(&path(3, names::LOG)).unwrap();
        left.iter().for_each(|suffix| disk.write_atomic(&path(3, suffix), &[]).unwrap());
        assert_eq!(holes(&open(&disk, is_clean, true).0), expected, "{is_clean} {left:?}");
    }
}

#[test]
fn a_segment_that_every_replica_has_lost_is_not_copied() {
    let disk = replica(&[(0, &[]), (3, &[3])]);
    let txn =
        AbortedTxn { producer_id: ProducerId(1), first: Offset(0), last: Offset(1), last_stable: Offset(2) };
    disk.write_atomic(&path(0, names::TXNINDEX), &txn.encode()).unwrap();
    disk.write_atomic(&path(0, names::LOST), &[]).unwrap();
    disk.write_atomic(&Path::new(DIR).join(names::LEADER_EPOCHS), b"0\n1\n0 0\n").unwrap();
    let (mut log, _) = open(&disk, false, false);
    log.on_high_watermark(Offset(4));
    log.set_lost(log.holes().to_vec());
    assert!(log.closed_segment(Offset(1)).is_none());
}

/// Retention had truncated the epochs when the broker crashed, but had not renamed the segment yet.
#[test]
fn a_segment_that_outlives_its_retention_gets_its_leader_epoch_back() {
    for is_replicated in [true, false] {
        let disk = replica(&[(3, &[])]);
        let mut batch = batches(&[2]);
        batch[12..16].copy_from_slice(&1_i32.to_be_bytes());
        disk.write_atomic(&path(2, names::LOG), &batch).unwrap();
        disk.write_atomic(&Path::new(DIR).join(names::LEADER_EPOCHS), b"0\n1\n4 3\n").unwrap();
        let (log, _) = open(&disk, false, is_replicated);
        assert_eq!(log.epochs().encode(), b"0\n1\n1 2\n", "is_replicated: {is_replicated}");
    }
}

#[test]
fn a_crash_at_any_file_operation_of_a_repair_leaves_the_hole_or_the_records() {
    let all = Vec::from_iter(0..10);
    let damaged = |refill| {
        let disk = replica(&[(0, &all[..3]), (3, &all[3..6]), (6, &all[6..9]), (9, &all[9..])]);
        crate::support::close(&mut open(&disk, false, true).0, &disk).unwrap();
        let mut bytes = batches(&all[3..6]);
        let middle = bytes.len() / 2;
        match refill {
            Refill::Exact => bytes[middle] ^= 1,
            _ => bytes.clear(),
        }
        disk.write_atomic(&path(3, names::LOG), &bytes).unwrap();
        let log = open(&disk, false, true).0;
        (disk, log)
    };
    for (refill, lost) in [(Refill::Exact, 4..5), (Refill::Partial, 3..6)] {
        let mut operations = 0;
        let mut is_over = false;
        while !is_over {
            for seed in 0..4 {
                let (disk, mut log) = damaged(refill);
                assert_eq!(holes(&log), [(lost.start, lost.end)]);
                let copy = batches(&Vec::from_iter(lost.clone()));
                disk.stop_after(operations);
                is_over = crate::support::repair(&mut log, &disk, refill, &copy).is_ok();
                disk.keep_names_in_order(seed == 1);
                if seed == 0 {
                    disk.kill()
                } else {
                    disk.crash(&mut Rng::new(4 * operations + seed))
                }
                let mut log = open(&disk, false, true).0;
                if !log.holes().is_empty() {
                    assert_eq!(holes(&log), [(lost.start, lost.end)], "after {operations}");
                    assert!(!is_over, "a finished repair is durable");
                    crate::support::repair(&mut log, &disk, refill, &copy).unwrap();
                }
                assert_eq!(offsets(&mut log, &disk, 0), all, "{refill:?}, after {operations}, seed {seed}");
            }
            operations += 1;
        }
        assert!(operations > 10, "{operations}");
    }
}

#[test]
fn a_file_of_zeros_counts_as_absent() {
    for (is_clean, is_replicated) in MODES {
        let disk = replica(&[(0, &[0, 1]), (2, &[2, 3]), (4, &[4])]);
        crate::support::close(&mut open(&disk, false, is_replicated).0, &disk).unwrap();
        disk.put(&path(2, names::LOG), vec![0; batches(&[2, 3]).len()]);
        let log = open(&disk, is_clean, is_replicated).0;
        assert_eq!((holes(&log), log.holes()[0].has_bytes()), (vec![(2, 4)], false));
    }
}

#[test]
fn an_emptied_segment_keeps_its_aborted_transactions_over_restarts() {
    let disk = replica(&[(0, &[0, 1]), (2, &[2, 3]), (4, &[4])]);
    crate::support::close(&mut open(&disk, false, true).0, &disk).unwrap();
    let txn =
        AbortedTxn { producer_id: ProducerId(7), first: Offset(0), last: Offset(3), last_stable: Offset(4) };
    disk.put(&path(2, names::TXNINDEX), txn.encode().to_vec());
    disk.put(&path(2, names::LOG), Vec::new());
    for _ in 0..3 {
        let mut log = open(&disk, true, true).0;
        assert_eq!(Vec::from_iter(log.aborted(Offset(0), Offset(2)).copied()), [txn]);
        crate::support::close(&mut log, &disk).unwrap();
    }
}
