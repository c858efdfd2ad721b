//! Transactions, producers and searches in a log with a hole, before, while and after the hole is refilled.

use std::path::Path;

use protocol::{Offset, Rng, Timestamp, Uuid};
use storage::batch::Header;
use storage::jobs::future::FutureReplica;
use storage::jobs::missing::{self, Finding};
use storage::jobs::open::{OpenRules, open_log};
use storage::jobs::perform::run_lookup;
use storage::jobs::truncate::skip_hole;
use storage::log::TimestampSearch;
use storage::log::repair::{Correcting, Refill};
use storage::lookup::Outcome;
use storage::producers::Origin;
use storage::{Disk, Log, LogConfig, OpenMode, names};

use crate::script::{DIR, path, recover, rot, write, written};
use crate::support::mem::MemDisk;
use crate::support::{
    batch, begin_repair, fresh, log_of, now, options, perform, read_all, repair, write_repair,
};
use crate::transactions::{aborted, append, data};

#[test]
fn a_commit_marker_in_a_hole_changes_no_abort_of_a_later_segment() {
    for (script, expected) in [("d1 c1 p | p | d1 a1", &[(1, 4, 5)][..]), ("d1 c1 p | p | a1", &[])] {
        let disk = written(script);
        let commit = rot(&disk, 0);
        let mut log = recover(&disk);
        assert_eq!(aborted(&log), expected, "{script}");
        repair(&mut log, &disk, Refill::Exact, &commit).unwrap();
        assert_eq!(aborted(&log), expected, "{script}");
    }
}

#[test]
fn a_repair_corrects_transactions_beyond_missing_snapshots() {
    let disk = written("d1 c1 d2 c2 | p | d1 a1 | p");
    let commit = rot(&disk, 0);
    [4, 5, 7].into_iter().for_each(|at| disk.remove_file(&path(at, names::SNAPSHOT)).unwrap());
    disk.remove_file(&path(5, names::TXNINDEX)).unwrap();
    let mut log = recover(&disk);
    repair(&mut log, &disk, Refill::Exact, &commit).unwrap();
    for log in [log, recover(&disk)] {
        assert_eq!((aborted(&log), log.last_stable_offset()), (vec![(1, 5, 6)], Offset(8)));
    }
}

#[test]
fn a_repair_that_passes_another_hole_aborts_no_committed_transaction() {
    for lacks_snapshot in [false, true] {
        let disk = written("d1 c1 p");
        let first = rot(&disk, 0);
        write(&mut recover(&disk), &disk, "| d2 c2 p | a2 | p");
        let second = rot(&disk, 3);
        let mut log = recover(&disk);
        assert_eq!(log.last_stable_offset(), Offset(0));
        if lacks_snapshot {
            disk.remove_file(&path(6, names::SNAPSHOT)).unwrap();
        }
        for commit in [first, second] {
            repair(&mut log, &disk, Refill::Exact, &commit).unwrap();
            assert_eq!((aborted(&log), log.last_stable_offset()), (Vec::new(), Offset(8)));
        }
    }
}

#[test]
fn a_repair_takes_no_transaction_from_corruption_that_is_not_yet_found() {
    // The repair replays the segment with the transaction, since the snapshot between the two is missing.
    for (script, hole, base) in [("d1 c1 p | p p p | p | p", 3, 0), ("p p p | d1 c1 p | p | p", 0, 3)] {
        let size = data(1, 0, 0, 1, true).len();
        // The record's producer id, and the marker's producer id and attributes.
        for (position, bits) in [(50, 2), (size + 50, 2), (size + 22, 0x20)] {
            let disk = written(script);
            let copy = rot(&disk, hole);
            let mut log = recover(&disk);
            disk.remove_file(&path(3, names::SNAPSHOT)).unwrap();
            let mut bytes = disk.files()[&path(base, names::LOG)].clone();
            bytes[position] ^= bits;
            disk.put(&path(base, names::LOG), bytes);
            repair(&mut log, &disk, Refill::Exact, &copy).unwrap();
            let state = (aborted(&log), log.last_stable_offset(), log.producers().count());
            assert_eq!(state, (Vec::new(), Offset(8), 1), "{script}, {position}");
        }
    }
}

/// Opens a log whose closed segments are synced, so that none of them is recovered.
fn open_synced(disk: &MemDisk, recovery_point: i64) -> Log {
    let config = LogConfig::default();
    let rules = options(&config, false, Offset(recovery_point));
    let mut log = log_of(open_log(disk, Path::new(DIR), &rules).unwrap().0, &config);
    log.on_high_watermark(log.end());
    log
}

#[test]
fn a_corrupt_batch_that_a_startup_replays_is_a_hole_and_leaves_no_transaction_open() {
    let size = data(1, 0, 0, 1, true).len();
    for (script, expected) in [("d1 c1 p | p | p", &[][..]), ("d1 a1 p | p | p", &[(1, 0, 1)])] {
        // The record's producer id, and the marker's producer id and attributes.
        for (position, bits, offset) in [(50, 2, 0), (size + 50, 2, 1), (size + 22, 0x20, 1)] {
            let disk = written(script);
            [3, 4].into_iter().for_each(|at| disk.remove_file(&path(at, names::SNAPSHOT)).unwrap());
            let intact = disk.files()[&path(0, names::LOG)].clone();
            let mut bytes = intact.clone();
            bytes[position] ^= bits;
            disk.put(&path(0, names::LOG), bytes);
            let mut log = open_synced(&disk, 5);
            let [hole] = *log.holes() else { panic!("{script}, {position}: {:?}", log.holes()) };
            assert_eq!(hole.from..hole.end, Offset(offset)..Offset(offset + 1));
            let lacks_commit = expected.is_empty() && offset == 1;
            assert_eq!(
                log.last_stable_offset(),
                Offset(if lacks_commit { 0 } else { 5 }),
                "{script}, {position}"
            );
            let copy = &intact[hole.position as usize..hole.position_end as usize];
            repair(&mut log, &disk, Refill::Exact, copy).unwrap();
            for log in [log, open_synced(&disk, 5)] {
                let state = (&*aborted(&log), log.last_stable_offset(), log.producers().count());
                assert_eq!(state, (expected, Offset(5), 1), "{script}, {position}");
            }
        }
    }
}

#[test]
fn a_hole_may_hide_only_the_markers_of_transactions_that_can_reach_it() {
    for (script, expected) in [
        ("p | d1 | p | p a1 | p | p", [false, true, true, false]),
        ("p | d1 | p | p c1 | d1 | a1", [false, true, true, false]),
        ("d1 | a1 | p | p p | p | p", [false, false, true, false]),
        ("p | p | p | p p | p | p", [false; 4]),
    ] {
        let disk = written(script);
        let copy = disk.files()[&path(3, names::LOG)].clone();
        disk.remove_file(&path(3, names::LOG)).unwrap();
        let hidden = |log: &Log| [0, 1, 2, 5].map(|at| log.may_hide_marker(Offset(at)..Offset(at + 1)));
        for _ in 0..2 {
            assert_eq!(hidden(&recover(&disk)), expected, "{script}");
        }
        let mut log = recover(&disk);
        log.set_lost(log.holes().to_vec());
        assert_eq!(hidden(&log), [false; 4]);
        let mut other = recover(&disk);
        other.set_lost(other.holes().to_vec());
        other.mark_hole(storage::log::Hole {
            from: Offset(6),
            end: Offset(7),
            segment: Offset(6),
            ..Default::default()
        });
        assert_eq!(hidden(&other), [false; 4], "a later hole hides nothing");
        log.set_lost(Vec::new());
        repair(&mut log, &disk, Refill::Partial, &copy).unwrap();
        assert_eq!(hidden(&log), [false; 4]);
    }
}

#[test]
fn an_aborted_transaction_that_is_refilled_in_two_parts_keeps_its_first_offset() {
    let disk = written("p | d1 d1 a1 | p");
    let batches = disk.files()[&path(1, names::LOG)].clone();
    disk.put(&path(1, names::LOG), Vec::new());
    let mut log = recover(&disk);
    let (first, rest) = batches.split_at(Header::parse(&batches).unwrap().size as usize);
    for part in [first, rest] {
        repair(&mut log, &disk, Refill::Partial, part).unwrap();
        assert_eq!(aborted(&log), [(1, 1, 3)]);
    }
    assert_eq!(log.holes(), []);
}

#[test]
fn a_repair_in_two_parts_keeps_an_abort_although_the_log_starts_inside_a_segment() {
    let disk = written("p p d1 | p | a1 | p");
    let parts = [3, 4].map(|base| disk.files()[&path(base, names::LOG)].clone());
    [3, 4].into_iter().for_each(|base| disk.remove_file(&path(base, names::LOG)).unwrap());
    let config = LogConfig::default();
    let rules = OpenRules { log_start: Some(Offset(1)), ..options(&config, true, Offset(6)) };
    let mut log = log_of(open_log(&disk, Path::new(DIR), &rules).unwrap().0, &config);
    log.on_high_watermark(log.end());
    for part in parts {
        repair(&mut log, &disk, Refill::Partial, &part).unwrap();
    }
    assert_eq!((log.holes(), aborted(&log)), (&[][..], vec![(1, 2, 4)]));
}

/// A follower of `p d1 p | a1 | p | p` that has skipped the abort marker at 3, and that marker.
fn without_abort() -> (MemDisk, Log, Vec<u8>) {
    let abort = written("p d1 p | a1").files()[&path(3, names::LOG)].clone();
    let disk = written("p d1 p");
    let config = LogConfig::default();
    let rules = options(&config, true, Offset(3));
    let mut log = log_of(skip_hole(&disk, Path::new(DIR), Offset(3), Offset(4), &rules).unwrap().0, &config);
    write(&mut log, &disk, "p | p");
    assert_eq!(log.last_stable_offset(), Offset(1));
    (disk, log, abort)
}

#[test]
fn a_refilled_abort_is_unstable_until_it_is_listed() {
    let (disk, mut log, abort) = without_abort();
    let repair = begin_repair(&mut log, &disk, Refill::Partial, &abort).unwrap();
    let work = log.begin_swap(&repair.plan, &repair.refilled).unwrap();
    repair.swap(&disk, &work).unwrap();
    write(&mut log, &disk, "p");
    assert_eq!((aborted(&log), log.last_stable_offset()), (vec![], Offset(1)));
    log.repaired(&repair.plan, repair.refilled, Timestamp(0));
    for log in [log, recover(&disk)] {
        assert_eq!((aborted(&log), log.last_stable_offset()), (vec![(1, 1, 3)], Offset(7)));
    }
}

#[test]
fn a_repair_of_a_log_that_has_changed_ends_no_transaction_and_leaves_no_file() {
    let (disk, mut log, abort) = without_abort();
    let files = disk.files();
    let mut cancelled = write_repair(&mut log, &disk, Refill::Partial, &abort).unwrap();
    let Correcting::Replay(later) = log.correct_producers(now(0), &cancelled.plan, &cancelled.refilled)
    else {
        panic!("a later segment has a wrong snapshot");
    };
    cancelled.replay(&disk, &later).unwrap();
    log.hold();
    log.moved("/b/t-0".into());
    let correcting = log.correct_producers(now(0), &cancelled.plan, &cancelled.refilled);
    assert!(matches!(correcting, Correcting::Done), "{correcting:?}");
    assert!(log.begin_swap(&cancelled.plan, &cancelled.refilled).is_none());
    assert_eq!(log.producers().first_unstable(), Some(Offset(1)));
    cancelled.discard(&disk).unwrap();
    assert_eq!(disk.files(), files);
}

/// Runs `check` after a kill or a power loss at each file operation of the repair of `damaged`'s first hole.
fn crash_repairs(
    damaged: impl Fn() -> (MemDisk, Log, Vec<u8>),
    refill: Refill,
    check: impl Fn(&MemDisk, &[u8]),
) {
    const SEEDS_COUNT: u64 = 24;
    for operations in 0.. {
        let mut is_over = false;
        for seed in 0..SEEDS_COUNT {
            let (disk, mut log, copy) = damaged();
            disk.sync_below(Path::new(DIR)).unwrap();
            disk.stop_after(operations);
            is_over = repair(&mut log, &disk, refill, &copy).is_ok();
            disk.keep_names_in_order(seed == 1);
            if seed == 0 {
                disk.kill()
            } else {
                disk.crash(&mut Rng::new(SEEDS_COUNT * operations + seed))
            }
            check(&disk, &copy);
        }
        if is_over {
            return;
        }
    }
}

#[test]
fn a_crash_during_a_repair_ends_no_transaction_without_its_abort() {
    crash_repairs(without_abort, Refill::Partial, |disk, abort| {
        let mut log = recover(disk);
        if !log.holes().is_empty() {
            assert_eq!(log.last_stable_offset(), Offset(1));
            repair(&mut log, disk, Refill::Partial, abort).unwrap();
        }
        assert_eq!((aborted(&log), log.last_stable_offset()), (vec![(1, 1, 3)], Offset(6)));
    });
}

#[test]
fn a_crash_during_the_startup_that_undoes_a_swap_adopts_no_corrected_snapshot() {
    for (operations, seed) in (0..12).flat_map(|operations| (0..40).map(move |seed| (operations, seed))) {
        let (disk, mut log, abort) = without_abort();
        let repair = begin_repair(&mut log, &disk, Refill::Partial, &abort).unwrap();
        let work = log.begin_swap(&repair.plan, &repair.refilled).unwrap();
        let is_begun = |count| {
            disk.stop_after(count);
            repair.swap(&disk, &work).unwrap_err();
            disk.files().keys().any(|it| it.to_string_lossy().ends_with(".snapshot.swap"))
        };
        assert!((0..30).any(is_begun));
        disk.kill();
        disk.sync_below(Path::new(DIR)).unwrap();
        disk.stop_after(operations);
        let _ = open_log(&disk, Path::new(DIR), &options(&LogConfig::default(), false, Offset(6)));
        disk.keep_names_in_order(false);
        disk.crash(&mut Rng::new(40 * operations + seed));
        assert_eq!(recover(&disk).last_stable_offset(), Offset(1), "{operations}, {seed}");
    }
}

#[test]
fn a_crash_during_a_repair_keeps_the_abort_of_a_transaction_whose_records_are_remote() {
    let damaged = || {
        let disk = written("d1 | a1 p p | p");
        disk.files().keys().filter(|it| it.with_extension("log") == path(0, names::LOG)).for_each(|it| {
            disk.remove_file(it).unwrap();
        });
        let copy = rot(&disk, 1);
        (disk.clone(), recover(&disk), copy)
    };
    crash_repairs(damaged, Refill::Exact, |disk, _| assert_eq!(aborted(&recover(disk)), [(1, 0, 1)]));
}

#[test]
fn the_swap_of_a_repair_needs_no_space_for_snapshots() {
    let (disk, mut log, abort) = without_abort();
    let repair = begin_repair(&mut log, &disk, Refill::Partial, &abort).unwrap();
    let work = log.begin_swap(&repair.plan, &repair.refilled).unwrap();
    disk.fail_writes(true);
    repair.swap(&disk, &work).unwrap();
    disk.fail_writes(false);
    let log = recover(&disk);
    assert_eq!((aborted(&log), log.last_stable_offset()), (vec![(1, 1, 3)], Offset(6)));
}

#[test]
fn a_move_syncs_its_snapshots_and_copies_none_again_after_retention() {
    let disk = written("d1 | p | p | p");
    let mut log = recover(&disk);
    disk.put(Path::new("/b/meta.properties"), Vec::new());
    let mut future =
        FutureReplica::begin(&disk, Path::new("/b"), "t-0.1-delete", "t-0.1-future", Uuid::ZERO).unwrap();
    future.step(&disk, Path::new(DIR), &log.parts()).unwrap();
    future.take_moved();
    log.delete_records(Offset(1)).unwrap();
    assert_eq!(log.delete_below_start(now(1_000_000)), 1);
    perform(&mut log, &disk).unwrap();
    future.step(&disk, Path::new(DIR), &log.parts()).unwrap();
    assert_eq!(future.take_moved(), 0);
    future.settle(&disk, Path::new(DIR), &log.parts()).unwrap();
    for at in 1..=3 {
        let copy = names::segment_path(future.dir(), Offset(at), names::SNAPSHOT);
        assert_eq!(disk.synced_len(&copy), disk.files()[&path(at, names::SNAPSHOT)].len());
    }
}

/// Truncates the segment at `base` under the open log, or removes it. Returns the bytes that it has lost.
fn shorten(log: &mut Log, disk: &MemDisk, base: i64, kept_count: Option<usize>) -> Vec<u8> {
    let bytes = disk.files()[&path(base, names::LOG)].clone();
    let len =
        (0..kept_count.unwrap_or(0)).fold(0, |at, _| at + Header::parse(&bytes[at..]).unwrap().size as usize);
    disk.open(&path(base, names::LOG), OpenMode::Write).unwrap().set_len(len as u64).unwrap();
    if kept_count.is_none() {
        disk.remove_file(&path(base, names::LOG)).unwrap();
    }
    // The second check creates the file of the new active segment.
    for _ in 0..2 {
        let check = log.maybe_begin_file_check().unwrap();
        log.end_file_check(true);
        for (file, finding) in missing::check(disk, &check, Uuid::ZERO, None).unwrap().segments {
            let Finding::Shortened { size, len, hole } = finding else { panic!("{finding:?}") };
            assert!(log.on_shortened(now(1_000_000), file, size, len, hole));
        }
        perform(log, disk).unwrap();
    }
    bytes[len..].to_vec()
}

#[test]
fn a_repair_reopens_no_transaction_whose_marker_is_below_the_log_start() {
    let disk = written("d1 | c1 p p | p");
    let mut log = recover(&disk);
    log.delete_records(Offset(2)).unwrap();
    assert_eq!(log.delete_below_start(now(1_000_000)), 1);
    perform(&mut log, &disk).unwrap();
    let lost = shorten(&mut log, &disk, 1, Some(0));
    let marker_size = Header::parse(&lost).unwrap().size as usize;
    repair(&mut log, &disk, Refill::Partial, &lost[marker_size..]).unwrap();
    assert_eq!(log.last_stable_offset(), Offset(5));
    // The next repair replays a segment that lacks the marker, and has no hole for it.
    let lost = shorten(&mut log, &disk, 1, Some(1));
    repair(&mut log, &disk, Refill::Exact, &lost).unwrap();
    for log in [log, recover(&disk)] {
        assert_eq!(log.last_stable_offset(), Offset(5));
    }
}

#[test]
fn a_segment_that_is_shortened_before_it_is_finished_keeps_its_aborts_and_producers() {
    for (kept_count, is_rolled) in [(Some(1), false), (Some(1), true), (Some(0), false), (None, false)] {
        let disk = MemDisk::default();
        let mut log = fresh(&disk, &LogConfig::default());
        write(&mut log, &disk, "d1 d2 | p a1 c2 d3 c3");
        assert!(!is_rolled || log.roll(now(1_000_000)));
        shorten(&mut log, &disk, 2, kept_count);
        write(&mut log, &disk, "p");
        let log = recover(&disk);
        let state = (aborted(&log), log.last_stable_offset(), log.producers().count());
        assert_eq!(state, (vec![(1, 0, 3)], Offset(8), 3), "{kept_count:?}, {is_rolled}");
    }
}

#[test]
fn a_future_replica_gets_the_snapshots_and_aborts_that_a_repair_has_corrected() {
    let replaced = || {
        let disk = written("d1 p");
        let copy = written("d1 c1").files()[&path(0, names::LOG)].clone();
        let mut log = recover(&disk);
        write(&mut log, &disk, "p | p | d1 a1 | p");
        rot(&disk, 0);
        (disk.clone(), recover(&disk), copy[Header::parse(&copy).unwrap().size as usize..].to_vec())
    };
    for ((disk, mut log, copy), refill) in [(without_abort(), Refill::Partial), (replaced(), Refill::Exact)] {
        disk.put(Path::new("/b/meta.properties"), Vec::new());
        let mut future =
            FutureReplica::begin(&disk, Path::new("/b"), "t-0.1-delete", "t-0.1-future", Uuid::ZERO).unwrap();
        future.step(&disk, Path::new(DIR), &log.parts()).unwrap();
        repair(&mut log, &disk, refill, &copy).unwrap();
        future.settle(&disk, Path::new(DIR), &log.parts()).unwrap();
        let files = disk.files();
        for (path, bytes) in files.iter().filter(|(path, _)| path.starts_with(DIR)) {
            if path.extension().is_some_and(|it| it == "snapshot" || it == "txnindex") {
                assert_eq!(files.get(&future.dir().join(path.file_name().unwrap())), Some(bytes), "{path:?}");
            }
        }
    }
}

#[test]
fn a_search_by_timestamp_finds_records_that_were_refilled_before_or_during_it() {
    for is_during in [false, true] {
        let disk = MemDisk::default();
        let mut log = fresh(&disk, &LogConfig::default());
        for timestamp in [10, 20, 30] {
            append(&mut log, &disk, Origin::Client, batch(1, 5, timestamp)).unwrap();
        }
        let (refill, lost) = if is_during {
            write(&mut log, &disk, "| p");
            let lost = rot(&disk, 0);
            log = recover(&disk);
            (Refill::Exact, lost)
        } else {
            (Refill::Partial, shorten(&mut log, &disk, 0, Some(1)))
        };
        let searched = log.parts()[0].id;
        repair(&mut log, &disk, refill, &lost).unwrap();
        let search = log.offset_for_timestamp_after(searched, Timestamp(20));
        let TimestampSearch::Lookup(mut lookup) = search else { panic!("the search has ended: {refill:?}") };
        let outcome = run_lookup(&disk, &mut lookup).unwrap();
        assert!(matches!(outcome, Outcome::Found(batch) if batch.from == Offset(1)), "{outcome:?}");
    }
}

#[test]
fn a_raised_offset_in_another_hole_costs_no_segment_when_a_repair_crashes() {
    // The last batch is raised. It is a hole by itself, or together with the batch before it.
    for from in [4, 3] {
        let intact = written("p p p p p").files()[&path(0, names::LOG)].clone();
        let size = intact.len() / 5;
        let damaged = || {
            let disk = written("p p p p p | p | p");
            let copy = rot(&disk, 0);
            let mut bytes = disk.files()[&path(0, names::LOG)].clone();
            bytes[4 * size + 6] ^= 1;
            bytes[4 * size - 1] ^= u8::from(from == 3);
            disk.put(&path(0, names::LOG), bytes);
            (disk.clone(), recover(&disk), copy)
        };
        crash_repairs(damaged, Refill::Exact, |disk, copy| {
            let mut log = recover(disk);
            assert_eq!(log.end(), Offset(7));
            if log.holes().len() == 2 {
                repair(&mut log, disk, Refill::Exact, copy).unwrap();
            }
            // Kafka fails to start at a negative offset, unless the batch's CRC is wrong too.
            let raised = &disk.files()[&path(0, names::LOG)][4 * size..];
            assert!(!Header::parse(&intact[4 * size..]).unwrap().crc_matches(raised));
            let hole = log.holes()[0];
            let bytes = hole.position as usize..hole.position_end as usize;
            assert_eq!((hole.from.0 as usize..hole.end.0 as usize, bytes), (from..5, from * size..5 * size));
            repair(&mut log, disk, Refill::Exact, &intact[from * size..]).unwrap();
            assert_eq!(read_all(&mut log, disk, Offset(0), 1), Vec::from_iter((0..7).map(|at| (at, at))));
        });
    }
}
