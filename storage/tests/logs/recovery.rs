//! Aborted transactions after a recovery that finds indexes or snapshots missing.

use std::path::Path;

use protocol::Offset;
use storage::jobs::open::{OpenRules, open_log};
use storage::producers::Origin;
use storage::{Disk, Log, LogConfig, names};

use crate::script::{DIR, path, recover, rot, write, written};
use crate::support::mem::MemDisk;
use crate::support::{batch, fresh, log_of, options};
use crate::transactions::{aborted, append};

#[test]
fn the_truncation_of_a_torn_tail_keeps_the_aborts_of_a_segment_without_indexes() {
    let disk = written("d1 a1 | p | p p p");
    for suffix in [names::INDEX, names::TIMEINDEX, names::TXNINDEX] {
        disk.remove_file(&path(0, suffix)).unwrap();
    }
    rot(&disk, 3);
    let config = LogConfig::default();
    let synced = Offset(3);
    let holes_above_recovery_point = true;
    let rules =
        OpenRules { holes_above_recovery_point, torn_from: Some(synced), ..options(&config, false, synced) };
    for _ in 0..2 {
        let log = log_of(open_log(&disk, Path::new(DIR), &rules).unwrap().0, &config);
        assert_eq!((log.end(), aborted(&log)), (Offset(4), vec![(1, 0, 1)]));
    }
}

#[test]
fn a_kill_during_the_rebuild_of_removed_indexes_loses_no_abort() {
    let rules = options(&LogConfig::default(), false, Offset(5));
    for operations in 0.. {
        let disk = written("d1 a1 | d2 a2 | p");
        let indexes = disk.files().into_keys().filter(|it| it.to_string_lossy().ends_with("index"));
        indexes.for_each(|it| disk.remove_file(&it).unwrap());
        disk.stop_after(operations);
        let is_over = open_log(&disk, Path::new(DIR), &rules).is_ok();
        disk.kill();
        let log = log_of(open_log(&disk, Path::new(DIR), &rules).unwrap().0, &rules.config);
        assert_eq!(aborted(&log), [(1, 0, 1), (2, 2, 3)], "{operations}");
        if is_over {
            break;
        }
    }
}

/// A kill has left no snapshot at the last roll. Local retention then deletes the transaction's records.
#[test]
fn a_second_recovery_keeps_the_abort_of_a_transaction_that_began_in_a_deleted_segment() {
    let disk = written("p d1 | p");
    disk.remove_file(&path(2, names::SNAPSHOT)).unwrap();
    write(&mut recover(&disk), &disk, "a1 | p");
    for suffix in [names::LOG, names::INDEX, names::TIMEINDEX] {
        disk.remove_file(&path(0, suffix)).unwrap();
    }
    assert_eq!(aborted(&recover(&disk)), [(1, 1, 3)]);
}

#[test]
fn recovery_replays_a_run_of_corrupt_snapshots_once() {
    let pages = |count: i64| {
        let disk = written(&("d1 a1 | ".repeat(count as usize + 1) + "p"));
        (1..=count).for_each(|at| disk.put(&path(2 * at, names::SNAPSHOT), vec![7; 50]));
        let before = disk.read_pages();
        let log = recover(&disk);
        assert_eq!(aborted(&log), Vec::from_iter((0..=count).map(|at| (1, 2 * at, 2 * at + 1))));
        disk.read_pages() - before
    };
    let [few, many] = [20, 80].map(pages);
    assert!(many < 5 * few, "{few} pages, then {many}");
}

/// Opens a log whose segments below `synced_end` need no recovery, after its snapshots were removed.
fn open_without_snapshots(disk: &MemDisk, synced_end: i64) -> Log {
    let snapshots = disk.files().into_keys().filter(|it| it.to_string_lossy().ends_with("snapshot"));
    snapshots.for_each(|it| disk.remove_file(&it).unwrap());
    let rules = options(&LogConfig::default(), false, Offset(synced_end));
    let mut log = log_of(open_log(disk, Path::new(DIR), &rules).unwrap().0, &rules.config);
    log.on_high_watermark(log.end());
    log
}

#[test]
fn a_startup_without_snapshots_reads_only_the_headers_outside_transactions() {
    let disk = MemDisk::default();
    let mut log = fresh(&disk, &LogConfig::default());
    for _ in 0..2 {
        write(&mut log, &disk, "d1 a1");
        (0..10).for_each(|_| {
            _ = append(&mut log, &disk, Origin::Coordinator, batch(1, 1 << 20, 900_000)).unwrap()
        });
        write(&mut log, &disk, "|");
    }
    write(&mut log, &disk, "p");
    let before = disk.read_pages();
    assert_eq!(aborted(&open_without_snapshots(&disk, 25)), [(1, 0, 1), (1, 12, 13)]);
    let pages_count = disk.read_pages() - before;
    assert!(pages_count < 1_000, "{pages_count} of 5,000 pages");
}

#[test]
fn a_startup_without_snapshots_finds_a_header_that_would_mislead_its_replay() {
    let size = batch(1, 5, 900_000).len();
    // The second batch's base offset, length and attributes, and the attributes of a marker.
    for (script, position, bits) in [
        ("p p p p | p", size + 7, 2),
        ("p p p p | p", size + 7, 1),
        ("p p p p | p", size + 11, 2),
        ("p p p p | p", size + 11, 8),
        ("p p p p | p", size + 11, 0x10),
        ("p p p p | p", size + 22, 0x10),
        ("p p p p | p", size + 22, 0x20),
        ("d1 c1 p p | p", size + 22, 0x30),
    ] {
        let disk = written(script);
        let mut bytes = disk.files()[&path(0, names::LOG)].clone();
        bytes[position] ^= bits;
        disk.put(&path(0, names::LOG), bytes);
        let log = open_without_snapshots(&disk, 5);
        let holes = Vec::from_iter(log.holes().iter().map(|it| (it.from.0, it.end.0, it.position as usize)));
        assert_eq!(holes, [(1, 2, size)], "{script}, {position}, {bits}");
    }
}
