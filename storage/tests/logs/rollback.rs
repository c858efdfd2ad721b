//! The rollback of a failed write beside rolls, retention, a full disk and a crash.

use crate::support::mem::MemDisk;
use crate::support::{append, batch, close, fresh, now, perform, read_all, reopen};
use protocol::{LeaderEpoch, Offset};
use storage::batch::BatchInfo;
use storage::jobs::perform::{roll_back, sync};
use storage::producers::Origin;
use storage::{Log, LogConfig, Rollback};

/// Leaves the bytes of a failed write in a new segment, or else in the active one.
fn fail_write(log: &mut Log, disk: &MemDisk, rolls: bool) -> Rollback {
    let mut bytes = batch(if rolls { 5 } else { 1 }, 100, 1000);
    let info = BatchInfo::parse(&bytes).unwrap();
    let failed = log.plan_append(now(0), LeaderEpoch(3), Origin::Client, &mut bytes, &info).unwrap();
    assert_eq!(failed.rolled, rolls);
    failed.file.get(disk).unwrap().write_at(&bytes, failed.position).unwrap();
    log.roll_back()
}

#[test]
fn a_rollback_that_overlaps_the_deletion_of_all_segments_keeps_the_log_end() {
    for case in 0..8 {
        let [rolls, closes_early, runs_first] = [1, 2, 4].map(|bit| case & bit != 0);
        let disk = MemDisk::default();
        let config = LogConfig { segment_bytes: 1000, retention_ms: 10, ..LogConfig::default() };
        let mut log = fresh(&disk, &config);
        append(&mut log, &disk, 0, &mut batch(5, 100, 1000)).unwrap();
        log.on_high_watermark(log.end());
        if closes_early {
            log.close_files(true);
        }
        let back = fail_write(&mut log, &disk, rolls);
        log.close_files(true);
        assert_eq!(log.delete_old_segments(now(2000)).by_time, usize::from(!rolls), "{case}");
        if runs_first {
            roll_back(&disk, &back).unwrap();
        }
        perform(&mut log, &disk).unwrap();
        roll_back(&disk, &back).unwrap();
        log.on_rolled_back();
        assert_eq!(log.delete_old_segments(now(2000)).by_time, usize::from(rolls), "{case}");
        perform(&mut log, &disk).unwrap();
        let log = reopen(&disk, &config, false, Offset(0));
        assert_eq!((log.log_start(), log.end()), (Offset(5), Offset(5)), "{case}");
    }
}

/// The cleaner and local retention may try to roll a log whose rollback is still in flight.
#[test]
fn a_roll_waits_for_the_rollback_that_removes_its_file() {
    for closes_files in [false, true] {
        let disk = MemDisk::default();
        let config = LogConfig { segment_bytes: 1000, ..LogConfig::default() };
        let mut log = fresh(&disk, &config);
        append(&mut log, &disk, 0, &mut batch(5, 100, 1000)).unwrap();
        let back = fail_write(&mut log, &disk, true);
        assert!(!log.roll(now(0)));
        // After a roll, this would open the new segment's file.
        sync(&disk, &log.sync_plan().unwrap()).unwrap();
        perform(&mut log, &disk).unwrap();
        if closes_files {
            log.close_files(false);
        }
        roll_back(&disk, &back).unwrap();
        log.on_rolled_back();
        assert!(log.roll(now(0)));
        append(&mut log, &disk, 0, &mut batch(2, 100, 1000)).unwrap();
        close(&mut log, &disk).unwrap();
        let mut log = reopen(&disk, &config, false, Offset(0));
        assert_eq!(read_all(&mut log, &disk, Offset(0), 4096), [(0, 4), (5, 6)], "{closes_files}");
    }
}

#[test]
fn the_first_sync_after_an_undone_roll_includes_the_directory() {
    for rolls in [false, true] {
        let disk = MemDisk::default();
        let mut log = fresh(&disk, &LogConfig { segment_bytes: 1000, ..LogConfig::default() });
        append(&mut log, &disk, 0, &mut batch(5, 100, 1000)).unwrap();
        sync(&disk, &log.sync_plan().unwrap()).unwrap();
        roll_back(&disk, &fail_write(&mut log, &disk, rolls)).unwrap();
        log.on_rolled_back();
        append(&mut log, &disk, 0, &mut batch(1, 100, 1000)).unwrap();
        assert_eq!((log.segments_count(), log.sync_plan().unwrap().dir.is_some()), (1, rolls));
    }
}

#[test]
fn a_roll_is_undone_with_the_reserve_if_that_needs_space() {
    let disk = MemDisk::default();
    let mut log = fresh(&disk, &LogConfig { segment_bytes: 1000, ..LogConfig::default() });
    append(&mut log, &disk, 0, &mut batch(5, 100, 1000)).unwrap();
    let before = disk.files();
    let back = fail_write(&mut log, &disk, true);
    disk.require_reserve_for_removals();
    roll_back(&disk, &back).unwrap();
    assert_eq!(disk.files(), before);
}

#[test]
fn recovery_drops_a_failed_write_if_the_log_rolled_before_its_rollback() {
    let disk = MemDisk::default();
    let config = LogConfig::default();
    let mut log = fresh(&disk, &config);
    append(&mut log, &disk, 0, &mut batch(5, 100, 1000)).unwrap();
    fail_write(&mut log, &disk, false);
    assert!(log.roll(now(0)));
    sync(&disk, &log.sync_plan().unwrap()).unwrap();
    let mut log = reopen(&disk, &config, false, Offset(0));
    assert_eq!(read_all(&mut log, &disk, Offset(0), 4096), [(0, 4)]);
}
