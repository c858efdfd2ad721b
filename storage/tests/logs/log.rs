//! The log over a disk in memory: appends, reads, rolls, retention, failed writes, restarts.

use std::path::Path;

use crate::support::mem::MemDisk;
use crate::support::{append, batch, close, fresh, list, now, options, perform, read, read_all, reopen};
use protocol::{LeaderEpoch, Offset, Timestamp};
use storage::batch::BatchInfo;
use storage::checker::Checker;
use storage::file::read_full;
use storage::jobs::copy::{CheckResult, SegmentCheck};
use storage::jobs::open::open_log;
use storage::jobs::perform::run_lookup;
use storage::jobs::truncate::truncate_log;
use storage::log::{Deleted, TimestampSearch};
use storage::lookup::Outcome;
use storage::producers::Origin;
use storage::{Disk, Located, Log, LogConfig, OpenMode, names};

fn small() -> LogConfig {
    LogConfig { segment_bytes: 4096, index_interval_bytes: 256, ..LogConfig::default() }
}

#[test]
fn appended_batches_survive_a_clean_shutdown_and_a_kill() {
    for clean in [true, false] {
        let disk = MemDisk::default();
        let config = small();
        let mut log = fresh(&disk, &config);
        let mut expected = Vec::new();
        for n in 0..100 {
            let count = 1 + n % 7;
            let base = append(&mut log, &disk, 1000 + i64::from(n), &mut batch(count, 20, 1000)).unwrap();
            expected.push((base.0, base.0 + i64::from(count) - 1));
            perform(&mut log, &disk).unwrap();
        }
        assert!(log.segments_count() > 3);
        for max in [1, 100, 1000, 100_000] {
            assert_eq!(read_all(&mut log, &disk, Offset(0), max), expected);
        }
        if clean {
            close(&mut log, &disk).unwrap();
        }
        let mut again = reopen(&disk, &config, clean, if clean { log.end() } else { Offset(0) });
        assert_eq!(again.end(), log.end());
        assert_eq!(again.size_bytes(), log.size_bytes());
        for max in [1, 100, 1000, 100_000] {
            assert_eq!(read_all(&mut again, &disk, Offset(0), max), expected);
        }
        for (base, last) in &expected {
            for offset in *base..=*last {
                let (bytes, _) = read(&mut again, &disk, Offset(offset), 1, true).unwrap();
                assert_eq!(i64::from_be_bytes(bytes[..8].try_into().unwrap()), *base, "at {offset}");
            }
        }
    }
}

#[test]
fn reads_of_recent_appends_need_no_index_lookup() {
    let disk = MemDisk::default();
    let config = small();
    let mut log = fresh(&disk, &config);
    for n in 0..100 {
        let base = append(&mut log, &disk, n, &mut batch(3, 20, 1000)).unwrap();
        for offset in base.0..base.0 + 3 {
            let (_, lookups) = read(&mut log, &disk, Offset(offset), 1 << 20, true).unwrap();
            assert_eq!(lookups, 0);
        }
    }
}

#[test]
fn a_failed_write_is_rolled_back_completely() {
    let disk = MemDisk::default();
    let config = small();
    let mut log = fresh(&disk, &config);
    for n in 0..30 {
        append(&mut log, &disk, n, &mut batch(3, 200, 1000)).unwrap();
    }
    perform(&mut log, &disk).unwrap();
    let end = log.end();
    let size = log.size_bytes();
    let segments = log.segments_count();
    let mut planned = Vec::new();
    for n in 0..20 {
        let mut bytes = batch(3, 200, 1000);
        let info = BatchInfo::parse(&bytes).unwrap();
        let placement = log
            .plan_append(
                now(n),
                protocol::LeaderEpoch(3),
                storage::producers::Origin::Client,
                &mut bytes,
                &info,
            )
            .unwrap();
        planned.push((placement, bytes));
    }
    assert!(planned.iter().any(|(placement, _)| placement.rolled));
    disk.fail_writes(true);
    let (first, bytes) = &planned[0];
    assert!(first.file.get(&disk).unwrap().write_at(bytes, first.position).is_err());
    disk.fail_writes(false);
    let back = log.roll_back();
    back.file.get(&disk).unwrap().set_len(back.truncate_to).unwrap();
    for file in back.remove {
        let _ = disk.remove_file(file.path());
    }
    log.on_rolled_back();
    assert_eq!(
        (log.end(), log.planned_end(), log.size_bytes(), log.segments_count()),
        (end, end, size, segments)
    );
    assert_eq!(log.last_epoch().unwrap().0, 3, "the epoch begins where the write was to begin");
    append(&mut log, &disk, 100, &mut batch(1, 10, 1000)).unwrap();
    let mut again = reopen(&disk, &config, false, Offset(0));
    assert_eq!(again.end(), log.end());
    assert_eq!(read_all(&mut again, &disk, Offset(0), 1000).len(), 31);
}

#[test]
fn offset_and_timestamp_lookups_find_their_batch_in_a_multi_page_index_file() {
    let disk = MemDisk::default();
    let config = LogConfig { index_interval_bytes: 0, recent_batches_max: 4, ..LogConfig::default() };
    let mut log = fresh(&disk, &config);
    let mut expected = Vec::new();
    for n in 0..3000 {
        let base = append(&mut log, &disk, 1000 + n, &mut batch(2, 10, 1000 + n)).unwrap();
        expected.push((base.0, base.0 + 1));
        if n % 700 == 0 {
            perform(&mut log, &disk).unwrap();
        }
    }
    assert!(disk.files()[Path::new("/data/t-0/00000000000000000000.index")].len() > 512 * 8);
    for offset in (0..6000).step_by(37) {
        let (bytes, lookups) = read(&mut log, &disk, Offset(offset), 1, true).unwrap();
        assert_eq!(i64::from_be_bytes(bytes[..8].try_into().unwrap()), offset / 2 * 2);
        assert!(lookups <= 1);
        // The second read uses the cached position.
        assert_eq!(read(&mut log, &disk, Offset(offset), 1, true).unwrap().1, 0);
    }
    for time in (1000..4000).step_by(61) {
        let TimestampSearch::Lookup(mut lookup) = log.offset_for_timestamp(Timestamp(time)) else {
            panic!("{time}")
        };
        let Outcome::Found(spot) = run_lookup(&disk, &mut lookup).unwrap() else { panic!("{time}") };
        assert_eq!(spot.from.0, (time - 1000) * 2);
    }
    assert!(matches!(log.offset_for_timestamp(Timestamp(4000)), TimestampSearch::None));
    assert_eq!(log.max_timestamp(), Some((Timestamp(3999), Offset(5999))));
    assert_eq!(read_all(&mut log, &disk, Offset(0), 50_000), expected);
}

#[test]
fn sequential_cold_reads_need_no_index_lookup() {
    let disk = MemDisk::default();
    let config = LogConfig { recent_batches_max: 1, ..LogConfig::default() };
    let mut log = fresh(&disk, &config);
    for n in 0..200 {
        append(&mut log, &disk, n, &mut batch(3, 50, 1000)).unwrap();
    }
    let mut offset = Offset(0);
    let mut lookups = 0;
    while offset < log.end() {
        match log.locate(offset, 1000, log.end(), false).unwrap() {
            Located::Range(range) => {
                let mut bytes = vec![0; range.len as usize];
                read_full(range.file.get(&disk).unwrap(), &mut bytes, range.position).unwrap();
                let mut checker =
                    Checker::new(range.position, offset, log.end()).in_segment(range.segment.base);
                checker.take(&bytes).unwrap();
                let Some(spot) = checker.spot(range.segment) else { break };
                log.learn(&Outcome::Found(spot));
                offset = spot.from;
            }
            Located::Lookup(mut lookup) => {
                lookups += 1;
                log.learn(&run_lookup(&disk, &mut lookup).unwrap());
            }
            Located::Empty => panic!("{offset}"),
        }
    }
    assert!(offset.0 > 580);
    assert_eq!(lookups, 0, "the first batch of a segment is known, the rest was learned");
}

#[test]
fn segments_roll_by_size_time_index_and_jitter_as_kafkas_do() {
    let disk = MemDisk::default();
    let config = LogConfig { segment_ms: 1000, ..LogConfig::default() };
    let mut log = fresh(&disk, &config);
    let bases = |log: &mut Log, timestamp: i64, at: i64| {
        append(log, &disk, at, &mut batch(1, 10, timestamp)).unwrap();
        log.active_base().0
    };
    // `segment.ms` uses record timestamps, not the clock.
    assert_eq!(bases(&mut log, 5000, 2_000_000), 0);
    assert_eq!(bases(&mut log, 6000, 9_000_000), 0);
    assert_eq!(bases(&mut log, 6001, 9_000_000), 2);
    assert_eq!(bases(&mut log, 100, 9_000_000), 2);
    // Without record timestamps it uses the clock.
    assert_eq!(bases(&mut log, 7002, 9_000_000), 4);
    log.roll(now(9_000_000));
    assert_eq!(bases(&mut log, -1, 9_000_900), 5);
    assert_eq!(bases(&mut log, -1, 9_001_001), 6);
    assert!(matches!(append(&mut log, &disk, 1, &mut batch(1, 2000, 1)).map(|_| ()), Ok(())));
    log.set_config(LogConfig { segment_bytes: 1000, ..LogConfig::default() });
    assert_eq!(
        append(&mut log, &disk, 1, &mut batch(1, 2000, 1)),
        Err(storage::AppendError::LargerThanSegment)
    );
    // 24 bytes hold two time index entries, and the last slot is reserved for the entry added at the roll.
    let config = LogConfig { segment_index_bytes: 24, index_interval_bytes: 0, ..LogConfig::default() };
    log.set_config(config);
    let before = log.segments_count();
    for n in 0..10 {
        append(&mut log, &disk, 1, &mut batch(1, 10, 20_000 + n)).unwrap();
    }
    assert!(log.segments_count() >= before + 4, "{}", log.segments_count() - before);
}

#[test]
fn retention_deletes_whole_segments_below_the_high_watermark() {
    let disk = MemDisk::default();
    let config =
        LogConfig { segment_bytes: 1000, retention_bytes: 2500, retention_ms: -1, ..LogConfig::default() };
    let mut log = fresh(&disk, &config);
    for n in 0..40 {
        append(&mut log, &disk, n, &mut batch(1, 100, 1000)).unwrap();
    }
    perform(&mut log, &disk).unwrap();
    assert_eq!(
        log.delete_old_segments(now(0)),
        Deleted::default(),
        "nothing is below the high watermark yet"
    );
    log.on_high_watermark(log.end());
    let deleted = log.delete_old_segments(now(0));
    assert!(deleted.by_size > 0 && log.size_bytes() >= 2500 && log.size_bytes() < 3500);
    assert!(read(&mut log, &disk, Offset(0), 100, true).is_err());
    let start = log.log_start();
    assert_eq!(read_all(&mut log, &disk, start, 100).first().map(|b| b.0), Some(start.0));
    // All segments have expired, so the log rolls to an empty one.
    log.set_config(LogConfig { retention_ms: 10, ..config.clone() });
    assert!(log.delete_old_segments(now(2000)).by_time > 0);
    assert_eq!((log.segments_count(), log.size_bytes()), (1, 0));
    assert_eq!((log.log_start(), log.end()), (Offset(40), Offset(40)));
    perform(&mut log, &disk).unwrap();
    assert_eq!(append(&mut log, &disk, 1, &mut batch(1, 10, 1000)), Ok(Offset(40)));
    perform(&mut log, &disk).unwrap();
    close(&mut log, &disk).unwrap();
    let logs: Vec<String> =
        list(&disk, Path::new("/data/t-0")).into_iter().map(|f| f.0).filter(|f| f.contains(".log")).collect();
    assert_eq!(logs, ["00000000000000000040.log"]);
    assert_eq!(reopen(&disk, &config, true, Offset(41)).log_start(), Offset(40));
}

#[test]
fn a_crash_after_deleting_all_segments_reuses_no_offset() {
    let disk = MemDisk::default();
    let config = LogConfig { segment_bytes: 1000, retention_ms: 10, ..LogConfig::default() };
    let mut log = fresh(&disk, &config);
    for n in 0..40 {
        append(&mut log, &disk, n, &mut batch(1, 100, 1000)).unwrap();
    }
    log.on_high_watermark(log.end());
    assert!(log.delete_old_segments(now(2000)).by_time > 0);
    perform(&mut log, &disk).unwrap();
    // Nothing was appended since, and no checkpoint was written.
    let log = reopen(&disk, &config, false, Offset(0));
    assert_eq!((log.log_start(), log.end()), (Offset(40), Offset(40)));
}

/// Deleting the last segment creates an empty one, which must not need the space that the deletion frees.
#[test]
fn all_segments_can_be_deleted_on_a_full_disk() {
    let disk = MemDisk::default();
    let config = LogConfig { retention_ms: 10, ..LogConfig::default() };
    let mut log = fresh(&disk, &config);
    append(&mut log, &disk, 0, &mut batch(40, 100, 1000)).unwrap();
    log.on_high_watermark(log.end());
    disk.fail_writes(true);
    assert_eq!(log.delete_old_segments(now(2000)).by_time, 1);
    let Some(storage::work::Work::Delete(delete)) = log.next_work() else { panic!("a deletion is pending") };
    storage::jobs::perform::rename_deleted(&disk, &delete).unwrap();
    disk.fail_writes(false);
    let log = reopen(&disk, &config, false, Offset(0));
    assert_eq!((log.log_start(), log.end()), (Offset(40), Offset(40)));
}

#[test]
fn a_failed_segment_deletion_is_retried_with_the_next_one() {
    let disk = MemDisk::default();
    let config = LogConfig { segment_bytes: 1000, retention_ms: 10, ..LogConfig::default() };
    let mut log = fresh(&disk, &config);
    let mut last = 0;
    for n in 0..40 {
        append(&mut log, &disk, n, &mut batch(1, 100, n)).unwrap();
        last = n;
    }
    perform(&mut log, &disk).unwrap();
    log.on_high_watermark(log.end());
    let before = log.segments_count();
    assert!(log.delete_old_segments(now(last - 5)).by_time > 0);
    assert!((2..before).contains(&log.segments_count()), "only some segments are deleted");
    // The rename fails. The next retention check deletes the rest and succeeds.
    let failed = log.next_work();
    assert!(matches!(failed, Some(storage::work::Work::Delete(_))), "{failed:?}");
    assert!(log.delete_old_segments(now(2000)).by_time > 0);
    perform(&mut log, &disk).unwrap();
    let log = reopen(&disk, &config, false, Offset(0));
    assert_eq!((log.log_start(), log.end()), (Offset(40), Offset(40)));
    assert!(log.holes().is_empty());
}

#[test]
fn a_segment_deletion_superseded_by_a_later_one_is_no_longer_pending() {
    let disk = MemDisk::default();
    let config = LogConfig { retention_ms: 10, ..LogConfig::default() };
    let mut log = fresh(&disk, &config);
    let mut delete_all = |at: i64| {
        append(&mut log, &disk, at, &mut batch(1, 100, at)).unwrap();
        log.on_high_watermark(log.end());
        assert_eq!(log.delete_old_segments(now(at + 100)).by_time, 1);
        let works: Vec<_> = std::iter::from_fn(|| log.next_work()).collect();
        works
            .into_iter()
            .find(|work| matches!(work, storage::work::Work::Delete(_)))
            .expect("a deletion is pending")
    };
    let first = delete_all(1000);
    let second = delete_all(2000);
    assert!(log.is_pending(&first) && log.is_pending(&second));
    let storage::work::Work::Delete(delete) = &second else { unreachable!("the work is a deletion") };
    storage::jobs::perform::rename_deleted(&disk, delete).unwrap();
    log.deleted(delete);
    // Retrying the first deletion now would recreate the segment that was empty between the two deletions.
    assert!(!log.is_pending(&first));
}

#[test]
fn a_segment_with_a_future_timestamp_blocks_retention_and_is_reported() {
    let disk = MemDisk::default();
    let config = LogConfig { segment_bytes: 1000, retention_ms: 10, ..LogConfig::default() };
    let mut log = fresh(&disk, &config);
    let day = 86_400_000;
    for (n, timestamp) in (0..30).map(|n| (n, if n == 12 { 3 * day } else { 1000 })) {
        append(&mut log, &disk, n, &mut batch(1, 100, timestamp)).unwrap();
    }
    log.on_high_watermark(log.end());
    log.delete_old_segments(now(day));
    let (base, timestamp) = log.dated_ahead(now(day)).expect("the batch of the future is still there");
    assert_eq!((log.log_start(), timestamp.0), (base, 3 * day));
    assert_eq!(log.dated_ahead(now(3 * day)), None);
}

#[test]
fn delete_records_advances_the_log_start_and_frees_segments() {
    let disk = MemDisk::default();
    let config = LogConfig { segment_bytes: 1000, ..LogConfig::default() };
    let mut log = fresh(&disk, &config);
    for n in 0..40 {
        append(&mut log, &disk, n, &mut batch(2, 100, 1000)).unwrap();
    }
    assert!(log.delete_records(Offset(20)).is_err());
    log.on_high_watermark(Offset(60));
    assert_eq!(log.delete_records(Offset(33)), Ok(true));
    assert_eq!(log.delete_records(Offset(20)), Ok(false));
    assert!(read(&mut log, &disk, Offset(32), 100, true).is_err());
    let (bytes, _) = read(&mut log, &disk, Offset(33), 100, true).unwrap();
    assert_eq!(i64::from_be_bytes(bytes[..8].try_into().unwrap()), 32, "the whole batch is returned");
    assert!(log.delete_old_segments(now(0)).below_start > 0);
    assert_eq!(log.log_start(), Offset(33));
    log.restart_at(Offset(500), now(0));
    perform(&mut log, &disk).unwrap();
    assert_eq!(append(&mut log, &disk, 1, &mut batch(1, 10, 1000)), Ok(Offset(500)));
    assert_eq!(reopen(&disk, &config, false, Offset(0)).end(), Offset(501));
}

// A follower rolls after a truncation, and a segment gets its file with its first write.
#[test]
fn a_log_keeps_its_end_when_only_a_segment_without_records_is_left() {
    let disk = MemDisk::default();
    let config = LogConfig::default();
    let mut log = fresh(&disk, &config);
    append(&mut log, &disk, 0, &mut batch(2, 100, 1000)).unwrap();
    assert!(log.roll(now(0)));
    perform(&mut log, &disk).unwrap();
    log.on_high_watermark(Offset(2));
    assert_eq!(log.delete_records(Offset(2)), Ok(true));
    assert_eq!(log.delete_old_segments(now(0)).below_start, 1);
    perform(&mut log, &disk).unwrap();
    assert_eq!(reopen(&disk, &config, false, Offset(0)).end(), Offset(2));
}

#[test]
fn a_follower_truncates_to_a_batch_boundary_and_appends_again() {
    let disk = MemDisk::default();
    let config = small();
    let mut log = fresh(&disk, &config);
    let mut expected = Vec::new();
    for n in 0..100 {
        let base = append(&mut log, &disk, n, &mut batch(3, 50, 1000)).unwrap();
        expected.push((base.0, base.0 + 2));
    }
    perform(&mut log, &disk).unwrap();
    for (to, end) in [(250, 249), (151, 150), (90, 90), (1, 0)] {
        let dir = Path::new("/data/t-0");
        let (loaded, _) = truncate_log(&disk, dir, Offset(to), &options(&config, true, log.end())).unwrap();
        log.reload(loaded, now(0));
        assert_eq!(log.end(), Offset(end));
        expected.retain(|batch| batch.1 < end);
        assert_eq!(read_all(&mut log, &disk, Offset(0), 500), expected);
        assert_eq!(append(&mut log, &disk, 0, &mut batch(1, 10, 0)), Ok(Offset(end)));
        expected.push((end, end));
        perform(&mut log, &disk).unwrap();
    }
}

#[test]
fn a_truncation_writes_the_leader_epochs_with_the_reserve_on_a_full_disk() {
    let disk = MemDisk::default();
    let dir = Path::new("/data/t-0");
    let mut log = fresh(&disk, &small());
    for n in 0..2 {
        append(&mut log, &disk, n, &mut batch(3, 50, 1000)).unwrap();
    }
    perform(&mut log, &disk).unwrap();
    disk.require_reserve_for(&dir.join("leader-epoch-checkpoint.tmp"));
    let (loaded, _) = truncate_log(&disk, dir, Offset(3), &options(&small(), true, log.end())).unwrap();
    assert_eq!(loaded.end, Offset(3));
}

#[test]
fn a_follower_truncates_a_segment_with_corruption() {
    let config = LogConfig::default();
    for (corrupted, end) in [(2, 18), (8, 18), (9, 18)] {
        let disk = MemDisk::default();
        let mut log = fresh(&disk, &config);
        for n in 0..10 {
            append(&mut log, &disk, n, &mut batch(3, 50, 1000)).unwrap();
        }
        let size = log.size_bytes() / 10;
        log.segments().next().expect("a log has a segment");
        let path = Path::new("/data/t-0/00000000000000000000.log");
        disk.open(path, OpenMode::Write).unwrap().write_at(&[0xff; 30], corrupted * size).unwrap();
        let rules = options(&config, true, log.end());
        let (loaded, _) = truncate_log(&disk, Path::new("/data/t-0"), Offset(18), &rules).unwrap();
        assert_eq!(loaded.end, Offset(end), "corruption in batch {corrupted}");
    }
}

#[test]
fn preallocate_allocates_each_segment_within_its_share_of_free_space() {
    let allocations = |preallocate: bool, bytes_max: u64| {
        let config = LogConfig { preallocate, segment_bytes: 4 << 20, ..LogConfig::default() };
        let mut log = fresh(&MemDisk::default(), &config);
        let mut bytes = batch(1, 60_000, 1000);
        let info = BatchInfo::parse(&bytes).unwrap();
        let ends = (0..100).filter_map(|_| {
            let placed = log.plan_append(now(0), LeaderEpoch(0), Origin::Client, &mut bytes, &info).unwrap();
            log.written(Offset(placed.last.0 + 1));
            let wanted = log.preallocation(bytes_max)?;
            assert_eq!(wanted.from, placed.position + bytes.len() as u64, "only space beyond the records");
            assert!(wanted.len <= bytes_max, "no more than the share of free space");
            Some((wanted.from + wanted.len) >> 20)
        });
        ends.collect::<Vec<u64>>()
    };
    assert_eq!(allocations(false, u64::MAX), [0; 0]);
    assert_eq!(allocations(true, u64::MAX), [4, 4]);
    assert_eq!(allocations(true, 3 << 20), [3, 4, 3]);
    assert_eq!(allocations(true, 0), [0; 0]);
}

#[test]
fn a_range_ends_at_a_whole_written_batch_also_while_a_roll_is_planned() {
    let mut log = fresh(&MemDisk::default(), &small());
    let mut bytes = batch(1, 1_000, 1000);
    let info = BatchInfo::parse(&bytes).unwrap();
    let size = bytes.len() as u32;
    // The fourth batch rolls the segment.
    for _ in 0..4 {
        log.plan_append(now(0), LeaderEpoch(0), Origin::Client, &mut bytes, &info).unwrap();
    }
    let end = |log: &mut Log, max_bytes| {
        let Ok(Located::Range(mut range)) = log.locate(Offset(0), max_bytes, log.end(), true) else {
            panic!()
        };
        (log.end_at_batch(&mut range).unwrap().0, range.len)
    };
    log.written(Offset(2));
    assert_eq!([1, size + 1, u32::MAX].map(|max| end(&mut log, max)), [(1, size), (1, size), (2, 2 * size)]);
    log.written(Offset(4));
    assert_eq!(end(&mut log, u32::MAX), (3, 3 * size));
}

#[test]
fn close_files_releases_all_synced_segments_that_are_not_unlinked() {
    let disk = MemDisk::default();
    let mut log = fresh(&disk, &small());
    for n in 0..100 {
        append(&mut log, &disk, n, &mut batch(3, 100, 1000)).unwrap();
        perform(&mut log, &disk).unwrap();
    }
    let open_count = |log: &mut Log| {
        let bases: Vec<Offset> = log.segments().map(|(base, ..)| base).collect();
        let file = |base| match log.locate(base, 1, log.end(), false) {
            Ok(Located::Range(range)) => range.file,
            other => panic!("{other:?}"),
        };
        bases.into_iter().map(file).filter(|file| file.get_if_open().is_some()).count()
    };
    assert!(open_count(&mut log) > 3);
    log.set_unlinked([storage::SegmentId { base: Offset(0), copy: 0 }]);
    drop(log.close_files(false));
    assert_eq!(open_count(&mut log), 2, "the unlinked segment and the active one");
    log.set_unlinked([]);
    drop(log.close_files(false));
    assert_eq!(open_count(&mut log), 1, "closing an unsynced file could lose a write-back error");
    let plan = log.sync_plan().expect("the active segment was never synced");
    storage::jobs::perform::sync(&disk, &plan).unwrap();
    log.synced(plan.upto, now(1000));
    drop(log.close_files(false));
    assert_eq!(open_count(&mut log), 0);
    assert_eq!(read_all(&mut log, &disk, Offset(0), 1000).len(), 100);
}

/// The next startup would treat the recreated file as the log's first segment.
#[test]
fn a_read_does_not_recreate_a_deleted_segment() {
    let disk = MemDisk::default();
    let mut log = fresh(&disk, &small());
    for n in 0..20 {
        append(&mut log, &disk, n, &mut batch(3, 100, 1000)).unwrap();
        perform(&mut log, &disk).unwrap();
    }
    drop(log.close_files(false));
    let end = log.end();
    let Ok(Located::Range(range)) = log.locate(Offset(0), 1, end, false) else {
        panic!("the position is known")
    };
    let path = range.file.path().to_owned();
    disk.rename(&path, &path.with_extension("log.deleted")).unwrap();
    assert_eq!(range.file.get(&disk).err().map(|error| error.kind()), Some(std::io::ErrorKind::NotFound));
    assert!(!disk.files().contains_key(&path));
}

#[test]
fn a_flush_is_due_by_count_and_by_time() {
    let disk = MemDisk::default();
    let config = LogConfig { flush_messages: 10, flush_ms: 500, ..LogConfig::default() };
    let mut log = fresh(&disk, &config);
    log.synced(log.end(), now(1000));
    assert!(!log.sync_due(now(5000)), "no record is unsynced");
    append(&mut log, &disk, 1000, &mut batch(5, 10, 0)).unwrap();
    assert!(!log.sync_due(now(1400)));
    assert!(log.sync_due(now(1500)));
    append(&mut log, &disk, 1000, &mut batch(5, 10, 0)).unwrap();
    assert!(log.sync_due(now(1001)));
    let plan = log.sync_plan().unwrap();
    storage::jobs::perform::sync(&disk, &plan).unwrap();
    log.synced(plan.upto, now(1600));
    assert_eq!((log.synced_end(), log.recovery_point()), (Offset(10), Offset(9)));
    assert!(log.sync_plan().is_none());
}

/// With the default configs, which force no flush.
#[test]
fn recovery_after_a_kill_skips_finished_segments() {
    let disk = MemDisk::default();
    let config = small();
    let mut log = fresh(&disk, &config);
    for n in 0..60 {
        append(&mut log, &disk, n, &mut batch(3, 100, 1000)).unwrap();
        perform(&mut log, &disk).unwrap();
        assert_eq!(log.recovery_point(), log.active_base());
    }
    assert!(log.segments_count() > 3);
    let rules = options(&config, false, log.recovery_point());
    let (loaded, report) = open_log(&disk, Path::new("/data/t-0"), &rules).unwrap();
    assert_eq!((loaded.end, report.recovered), (log.end(), vec![log.active_base()]));
}

#[test]
fn shutdown_writes_nothing_for_an_unchanged_log() {
    let disk = MemDisk::default();
    let config = small();
    let mut log = fresh(&disk, &config);
    for n in 0..20 {
        append(&mut log, &disk, n, &mut batch(3, 50, 1000 + n)).unwrap();
    }
    close(&mut log, &disk).unwrap();
    let before = disk.files();
    for clean in [true, false] {
        let mut again = reopen(&disk, &config, clean, log.end());
        let operations = disk.operations();
        close(&mut again, &disk).unwrap();
        assert_eq!(disk.operations(), operations, "clean {clean}");
        assert_eq!(disk.files(), before);
        read_all(&mut again, &disk, Offset(0), 1000);
    }
    let mut again = reopen(&disk, &config, true, log.end());
    append(&mut again, &disk, 1, &mut batch(1, 10, 1)).unwrap();
    close(&mut again, &disk).unwrap();
    assert_ne!(disk.files(), before);
    // An empty log gets its empty indexes, without which Kafka complains.
    let disk = MemDisk::default();
    let mut empty = fresh(&disk, &config);
    close(&mut empty, &disk).unwrap();
    assert_eq!(disk.files()[Path::new("/data/t-0/00000000000000000000.index")], b"");
    assert_eq!(disk.files()[Path::new("/data/t-0/00000000000000000000.timeindex")], b"");
}

#[test]
fn a_log_on_a_full_disk_opens_without_indexes_and_rebuilds_them_later() {
    let disk = MemDisk::default();
    let config = small();
    let mut log = fresh(&disk, &config);
    for n in 0..60 {
        append(&mut log, &disk, 1000 + n, &mut batch(3, 100, 1000 + n)).unwrap();
        perform(&mut log, &disk).unwrap();
    }
    let end = log.end();
    let segments = log.segments_count();
    let expected = read_all(&mut log, &disk, Offset(0), 1000);
    assert!(segments > 3);
    let indexes = |disk: &MemDisk| {
        let files = disk.files();
        let found =
            files.keys().filter(|path| path.extension().is_some_and(|e| e == "index" || e == "timeindex"));
        found.count()
    };
    disk.fail_writes(true);
    for clean in [false, true] {
        let mut full = reopen(&disk, &config, clean, Offset(0));
        assert_eq!(full.end(), end);
        assert_eq!(read_all(&mut full, &disk, Offset(0), 1000), expected);
        assert_eq!(indexes(&disk), 0);
    }
    disk.fail_writes(false);
    // Indexes are rebuilt once there is space. Appends to a log without indexes succeed and are readable.
    let mut again = reopen(&disk, &config, false, Offset(0));
    assert_eq!(indexes(&disk), 2 * segments);
    assert_eq!(read_all(&mut again, &disk, Offset(0), 1000), expected);
    disk.fail_writes(true);
    let mut full = reopen(&disk, &config, false, Offset(0));
    disk.fail_writes(false);
    for n in 60..120 {
        append(&mut full, &disk, 1000 + n, &mut batch(3, 100, 1000 + n)).unwrap();
        perform(&mut full, &disk).unwrap();
    }
    close(&mut full, &disk).unwrap();
    let all = read_all(&mut full, &disk, Offset(0), 1000);
    let mut last = reopen(&disk, &config, true, full.end());
    assert_eq!(last.end(), full.end());
    assert_eq!(read_all(&mut last, &disk, Offset(0), 1000), all);
    assert_eq!(indexes(&disk), 2 * last.segments_count());
}

#[test]
fn only_recent_appends_count_as_resident_in_the_page_cache() {
    let disk = MemDisk::default();
    let config = LogConfig { resident_bytes: 250, ..LogConfig::default() };
    let mut log = fresh(&disk, &config);
    let resident = |log: &mut Log| -> Vec<i64> {
        let end = log.end();
        (0..end.0)
            .filter(|offset| match log.locate(Offset(*offset), 1, end, true) {
                Ok(Located::Range(range)) => range.resident,
                other => panic!("{other:?}"),
            })
            .collect()
    };
    for (age, expected) in
        [(0, vec![0]), (1, vec![0, 1]), (1, vec![0, 1, 2]), (2, vec![1, 2, 3]), (4, vec![4])]
    {
        log.enter_age(age);
        append(&mut log, &disk, 1000, &mut batch(1, 5, 1000)).unwrap();
        assert_eq!(resident(&mut log), expected, "age {age}");
    }
    for _ in 0..5 {
        append(&mut log, &disk, 1000, &mut batch(1, 5, 1000)).unwrap();
    }
    assert_eq!(resident(&mut log), [7, 8, 9], "at most resident_bytes are resident");
    log.enter_age(5);
    log.enter_age(6);
    assert_eq!(resident(&mut log), [0; 0]);
}

/// A power loss may lose the end of one segment and the start of the next, but keep later batches.
#[test]
fn valid_batches_after_a_hole_that_spans_two_segments_are_kept() {
    let disk = MemDisk::default();
    let config = small();
    let mut log = fresh(&disk, &config);
    while log.segments_count() < 2 || log.segments().nth(1).unwrap().1 < 2000 {
        append(&mut log, &disk, 1000, &mut batch(5, 100, 1000)).unwrap();
    }
    let second = log.active_base();
    let path = |base: Offset| names::segment_path(Path::new("/data/t-0"), base, ".log");
    let first = disk.open(&path(Offset(0)), OpenMode::Write).unwrap();
    first.set_len(first.len().unwrap() - 10).unwrap();
    disk.open(&path(second), OpenMode::Write).unwrap().write_at(&[0; 100], 0).unwrap();
    let rules = storage::jobs::open::OpenRules {
        holes_above_recovery_point: true,
        ..options(&config, false, Offset(0))
    };
    let (loaded, report) = open_log(&disk, Path::new("/data/t-0"), &rules).unwrap();
    assert_eq!((loaded.end, report.dropped), (log.end(), vec![]));
    let holes: Vec<_> = loaded.holes.iter().map(|hole| (hole.from.0, hole.end.0)).collect();
    assert_eq!(holes, [(second.0 - 5, second.0), (second.0, second.0 + 5)]);
}

/// Uses the rules by which the metadata log is opened after a power loss.
#[test]
fn a_segment_that_was_never_synced_may_be_torn_between_two_batches() {
    for is_synced in [false, true] {
        let disk = MemDisk::default();
        let config = small();
        let dir = Path::new("/data/t-0");
        let mut log = fresh(&disk, &config);
        while log.segments_count() < 2 {
            append(&mut log, &disk, 1000, &mut batch(5, 100, 1000)).unwrap();
        }
        if is_synced {
            perform(&mut log, &disk).unwrap();
        }
        let first = disk.open(&names::segment_path(dir, Offset(0), ".log"), OpenMode::Write);
        first.unwrap().set_len(batch(5, 100, 1000).len() as u64).unwrap();
        let (loaded, _) = open_log(&disk, dir, &options(&config, false, Offset(0))).unwrap();
        assert_eq!((loaded.end, loaded.holes.len()), if is_synced { (log.end(), 1) } else { (Offset(5), 0) });
    }
}

#[test]
fn the_segment_check_before_a_remote_copy_finds_a_corrupt_batch_in_its_last_slice() {
    let disk = MemDisk::default();
    let config = small();
    let mut log = fresh(&disk, &config);
    for _ in 0..30 {
        append(&mut log, &disk, 1000, &mut batch(1, 100, 1000)).unwrap();
        perform(&mut log, &disk).unwrap();
    }
    log.on_high_watermark(log.end());
    let closed = log.closed_segment(Offset(0)).unwrap();
    let check = || {
        let mut check = SegmentCheck::new(&closed);
        loop {
            match check.run(&disk, 1_000).unwrap() {
                CheckResult::Paused(paused) => check = paused,
                CheckResult::Intact => return None,
                CheckResult::Corrupt(at) => return Some(at.from),
            }
        }
    };
    assert_eq!(check(), None);
    let file = disk.open(&names::segment_path(log.dir(), closed.base, names::LOG), OpenMode::Write).unwrap();
    file.write_at(b"?", u64::from(closed.size_bytes) - 2).unwrap();
    assert_eq!(check(), Some(closed.end.plus(-1)));
}
