//! Retention that deletes segments before they are synced, on a disk that is behind with its jobs.

use protocol::{Offset, Rng};
use storage::jobs::perform;
use storage::log::Log;
use storage::work::Work;
use storage::{LogConfig, names};

use crate::remote::{copied, tiered};
use crate::script::path;
use crate::support::mem::MemDisk;
use crate::support::{append, batch, fresh, now, read_all, reopen};

const AT_MS: i64 = 1_000_000;
/// The log has one record in each segment, and retention deletes those below this offset.
const KEPT_FROM: i64 = 3;
const END: i64 = 5;

fn record() -> Vec<u8> {
    batch(1, 2_000, AT_MS)
}

fn retention_bytes() -> i64 {
    (END - KEPT_FROM) * record().len() as i64
}

fn config() -> LogConfig {
    LogConfig { retention_bytes: retention_bytes(), ..LogConfig::default() }
}

/// A log whose rolled segments all wait to be finished.
fn unsynced(disk: &MemDisk, config: &LogConfig) -> Log {
    let mut log = fresh(disk, config);
    for offset in 0..END {
        assert_eq!(log.roll(now(AT_MS)), offset > 0);
        append(&mut log, disk, AT_MS, &mut record()).unwrap();
    }
    log.on_high_watermark(log.end());
    log
}

/// Takes the pending work, as a shard does to queue its jobs.
fn take_work(log: &mut Log) -> Vec<Work> {
    std::iter::from_fn(|| log.next_work()).collect()
}

fn delete(log: &mut Log) {
    let deleted = match log.config().tiering {
        Some(_) => log.delete_copied_segments(now(AT_MS), &copied(&[(KEPT_FROM - 1, &[(0, 0)])])),
        None => log.delete_old_segments(now(AT_MS)),
    };
    assert_eq!(deleted.by_size as i64, KEPT_FROM);
}

fn run(log: &mut Log, disk: &MemDisk, work: &Work) {
    perform::work(disk, work).unwrap();
    match work {
        Work::Finish(finish) => log.finished(finish),
        Work::Delete(segments) => log.deleted(segments),
        Work::Sidecars(_) | Work::Epochs { .. } => {}
    }
}

/// Cuts the power. Checks that the log has no gap, and has kept the records that it took for synced.
fn assert_survives_power_loss(log: &Log, disk: &MemDisk, seed: u64) {
    let synced_end = log.recovery_point();
    disk.crash(&mut Rng::new(seed));
    let checkpointed = if seed.is_multiple_of(2) { synced_end } else { Offset::ZERO };
    let mut log = reopen(disk, log.config(), false, checkpointed);
    assert_eq!(log.holes(), [], "seed {seed}");
    assert!(log.end() >= synced_end, "seed {seed}: {synced_end} was synced, the log ends at {}", log.end());
    let start = log.local_start();
    let offsets: Vec<i64> = read_all(&mut log, disk, start, 1).into_iter().map(|(base, _)| base).collect();
    assert_eq!(offsets, Vec::from_iter(start.0..log.end().0), "seed {seed}");
}

#[test]
fn a_power_loss_between_any_two_jobs_leaves_no_gap_and_loses_no_synced_record() {
    for config in [config(), tiered(retention_bytes())] {
        for is_queued_first in [true, false] {
            for (jobs_count, seed) in (0..=6).flat_map(|count| (0..20).map(move |seed| (count, seed))) {
                let disk = MemDisk::default();
                let mut log = unsynced(&disk, &config);
                let mut jobs = if is_queued_first { take_work(&mut log) } else { Vec::new() };
                delete(&mut log);
                jobs.extend(take_work(&mut log));
                jobs.iter().take(jobs_count).for_each(|work| run(&mut log, &disk, work));
                assert_survives_power_loss(&log, &disk, seed);
            }
        }
    }
}

#[test]
fn a_deleted_segment_that_was_finished_does_not_advance_the_recovery_point_past_the_next() {
    let disk = MemDisk::default();
    let mut log = unsynced(&disk, &config());
    let Some(Work::Finish(finish)) = log.next_work() else { panic!("a rolled segment is finished") };
    perform::finish(&disk, &finish).unwrap();
    delete(&mut log);
    log.finished(&finish);
    assert!(log.recovery_point() <= Offset(1), "{}", log.recovery_point());
}

#[test]
fn the_recovery_point_waits_for_a_deletion_that_fails_or_leaves_no_record() {
    for (retention_bytes, synced_end) in [(retention_bytes(), END - 1), (0, END)] {
        let disk = MemDisk::default();
        let mut log = unsynced(&disk, &LogConfig { retention_bytes, ..config() });
        let finishes = take_work(&mut log);
        log.delete_old_segments(now(AT_MS));
        // If records are left, the jobs of the deleted segments have failed and wait for their retry.
        let failed_count = if retention_bytes > 0 { KEPT_FROM as usize } else { 0 };
        finishes.iter().skip(failed_count).for_each(|work| run(&mut log, &disk, work));
        assert_eq!(log.recovery_point(), Offset::ZERO);
        take_work(&mut log).iter().for_each(|work| run(&mut log, &disk, work));
        assert_eq!(log.recovery_point(), Offset(synced_end));
    }
}

#[test]
fn a_sync_that_was_queued_before_one_or_two_deletions_keeps_its_records() {
    for (later_count, seed) in [0, 3].into_iter().flat_map(|count| (0..40).map(move |seed| (count, seed))) {
        let disk = MemDisk::default();
        let mut log = unsynced(&disk, &config());
        let plan = log.sync_plan().unwrap();
        delete(&mut log);
        for _ in 0..later_count {
            assert!(log.roll(now(AT_MS)));
            append(&mut log, &disk, AT_MS, &mut record()).unwrap();
            log.on_high_watermark(log.end());
            assert_eq!(log.delete_old_segments(now(AT_MS)).by_size, 1);
        }
        perform::sync(&disk, &plan).unwrap();
        perform::delete_unsynced(&disk, &plan).unwrap();
        log.synced(plan.upto, now(AT_MS));
        assert_survives_power_loss(&log, &disk, seed);
    }
}

/// A shard queues a plan with a directory after the log's other jobs, and syncs a single file at once.
#[test]
fn a_sync_that_is_planned_after_the_deletion_includes_the_directory() {
    for retention_bytes in [retention_bytes(), 0] {
        let disk = MemDisk::default();
        let mut log = unsynced(&disk, &LogConfig { retention_bytes, ..config() });
        assert!(log.roll(now(AT_MS)));
        log.sync_plan().unwrap();
        assert!(log.delete_old_segments(now(AT_MS)).by_size > 0);
        assert!(log.sync_plan().unwrap().dir.is_some(), "{retention_bytes}");
    }
}

#[test]
fn a_sync_whose_records_were_all_deleted_leaves_the_recovery_point_to_the_deletion() {
    let disk = MemDisk::default();
    let mut log = unsynced(&disk, &LogConfig { retention_bytes: 0, ..config() });
    let plan = log.sync_plan().unwrap();
    log.delete_old_segments(now(AT_MS));
    perform::sync(&disk, &plan).unwrap();
    perform::delete_unsynced(&disk, &plan).unwrap();
    log.synced(plan.upto, now(AT_MS));
    assert_eq!(log.recovery_point(), Offset::ZERO);
    take_work(&mut log).iter().for_each(|work| run(&mut log, &disk, work));
    assert_eq!(log.recovery_point(), Offset(END));
}

#[test]
fn a_job_that_is_retried_after_the_deletion_renames_no_new_file() {
    let disk = MemDisk::default();
    let mut log = unsynced(&disk, &config());
    let jobs = take_work(&mut log);
    delete(&mut log);
    take_work(&mut log)
        .iter()
        .filter(|it| matches!(it, Work::Delete(_)))
        .for_each(|it| run(&mut log, &disk, it));
    disk.put(&path(0, names::LOG), record());
    run(&mut log, &disk, &jobs[0]);
    assert!(disk.files().contains_key(&path(0, names::LOG)));
}
