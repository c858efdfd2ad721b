//! Transactions and idempotent producers on an in-memory disk: visibility, deduplication and restarts.

use std::path::Path;

use crate::support::mem::MemDisk;
use crate::support::{close, log_of, now, options, perform, read};
use protocol::records::{BatchBuilder, EndTxnMarker, MixedBatches};
use protocol::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, Timestamp};
use storage::batch::BatchInfo;
use storage::jobs::dir::{self, create_partition};
use storage::jobs::open::open_log;
use storage::log::UpperBound;
use storage::names::{DirKind, DirName};
use storage::producers::Origin;
use storage::{AppendError, Disk, Located, Log, LogConfig};

const DIR: &str = "/data/t-0";

fn fresh(disk: &MemDisk, config: &LogConfig) -> Log {
    create_partition(disk, Path::new(DIR), None, Offset(0)).unwrap();
    let (loaded, _) = open_log(disk, Path::new(DIR), &options(config, false, Offset(0))).unwrap();
    log_of(loaded, config)
}

pub fn data(id: i64, epoch: i16, sequence: i32, count: i32, transactional: bool) -> Vec<u8> {
    let mut builder = BatchBuilder::new(Offset(0))
        .producer(ProducerId(id), ProducerEpoch(epoch), sequence)
        .transactional(transactional);
    for _ in 0..count {
        builder.append(Timestamp(900_000), None, Some(b"value"), []);
    }
    builder.finish()
}

pub fn marker(id: i64, epoch: i16, commit: bool) -> Vec<u8> {
    BatchBuilder::end_txn(
        Timestamp(900_000),
        ProducerId(id),
        ProducerEpoch(epoch),
        EndTxnMarker { commit, coordinator_epoch: 0 },
    )
}

pub fn append(
    log: &mut Log,
    disk: &MemDisk,
    origin: Origin,
    mut batch: Vec<u8>,
) -> Result<Offset, AppendError> {
    let info = BatchInfo::parse(&batch).unwrap();
    let placement = log.plan_append(now(1_000_000), LeaderEpoch(0), origin, &mut batch, &info)?;
    placement.file.get(disk).unwrap().write_at(&batch, placement.position).unwrap();
    log.written(Offset(placement.last.0 + 1));
    log.on_high_watermark(log.end());
    Ok(placement.base)
}

pub fn aborted(log: &Log) -> Vec<(i64, i64, i64)> {
    log.aborted(Offset(0), log.end()).map(|txn| (txn.producer_id.0, txn.first.0, txn.last.0)).collect()
}

/// A closed log of one-record transactions, with a corrupt magic byte in the batch at index `corrupted`.
fn corrupt_transactions(commits: &[bool], corrupted: usize) -> MemDisk {
    let disk = MemDisk::default();
    let mut log = fresh(&disk, &LogConfig::default());
    let mut starts = Vec::new();
    for (sequence, &commit) in (0..).zip(commits) {
        starts.push(log.size_bytes() as usize);
        append(&mut log, &disk, Origin::Client, data(1, 0, sequence, 1, true)).unwrap();
        starts.push(log.size_bytes() as usize);
        append(&mut log, &disk, Origin::Coordinator, marker(1, 0, commit)).unwrap();
    }
    close(&mut log, &disk).unwrap();
    let path = storage::names::segment_path(Path::new(DIR), Offset(0), storage::names::LOG);
    let mut bytes = disk.files()[&path].clone();
    bytes[starts[corrupted] + 16] ^= 64;
    disk.put(&path, bytes);
    disk
}

#[test]
fn corruption_below_the_log_start_offset_loses_no_aborted_transaction() {
    let disk = corrupt_transactions(&[true, false, true], 0);
    let config = LogConfig::default();
    let mut rules = options(&config, false, Offset(6));
    rules.log_start = Some(Offset(2));
    let mut log = log_of(open_log(&disk, Path::new(DIR), &rules).unwrap().0, &config);
    assert_eq!(aborted(&log), [(1, 2, 3)]);
    assert_eq!(crate::support::read_all(&mut log, &disk, Offset(2), 1000).len(), 4);
    assert_eq!(log.holes(), []);
}

#[test]
fn a_corrupt_marker_changes_no_outcome_in_the_txn_index() {
    let dir = Path::new(DIR);
    let config = LogConfig::default();
    for corrupted in [1, 3, 5] {
        let disk = corrupt_transactions(&[false, true, false, true, false], corrupted);
        let rules = options(&config, false, Offset(10));
        let log = log_of(open_log(&disk, dir, &rules).unwrap().0, &config);
        assert_eq!(aborted(&log), [(1, 0, 1), (1, 4, 5), (1, 8, 9)], "{corrupted}");
        let (truncated, _) = storage::jobs::truncate::truncate_log(&disk, dir, Offset(7), &rules).unwrap();
        assert_eq!(
            truncated.producers.ongoing().map(|txn| txn.first.0).collect::<Vec<_>>(),
            [6],
            "{corrupted}"
        );
        assert_eq!(aborted(&log_of(truncated, &config)), [(1, 0, 1), (1, 4, 5)], "{corrupted}");
    }
}

#[test]
fn last_stable_offset_stays_at_the_oldest_open_transaction_even_after_a_kill() {
    let disk = MemDisk::default();
    let config = LogConfig { segment_bytes: 400, index_interval_bytes: 100, ..LogConfig::default() };
    let mut log = fresh(&disk, &config);
    let client = Origin::Client;
    let coordinator = Origin::Coordinator;
    append(&mut log, &disk, client, data(1, 0, 0, 3, true)).unwrap();
    append(&mut log, &disk, client, data(2, 0, 0, 3, true)).unwrap();
    append(&mut log, &disk, client, data(3, 0, 0, 3, false)).unwrap();
    assert_eq!((log.last_stable_offset(), log.high_watermark()), (Offset(0), Offset(9)));
    append(&mut log, &disk, coordinator, marker(1, 0, false)).unwrap();
    assert_eq!(log.last_stable_offset(), Offset(3));
    append(&mut log, &disk, client, data(1, 0, 3, 2, true)).unwrap();
    append(&mut log, &disk, coordinator, marker(2, 0, true)).unwrap();
    assert_eq!(log.last_stable_offset(), Offset(10));
    let limit = log.last_stable_offset();
    // The range of a read_committed fetch ends at the last stable offset, whose position is known without a
    // look-up.
    match log.locate(Offset(9), 1 << 20, limit, true).unwrap() {
        storage::Located::Range(range) => assert!(range.len > 0),
        other => panic!("{other:?}"),
    }
    append(&mut log, &disk, coordinator, marker(1, 0, false)).unwrap();
    assert_eq!(log.last_stable_offset(), log.end());
    let expected = [(1, 0, 9), (1, 10, 13)];
    assert_eq!(aborted(&log), expected);
    append(&mut log, &disk, client, data(1, 0, 5, 2, true)).unwrap();
    perform(&mut log, &disk).unwrap();
    for clean in [false, true] {
        if clean {
            close(&mut log, &disk).unwrap();
        }
        let point = if clean { log.end() } else { Offset(0) };
        let (loaded, report) = open_log(&disk, Path::new(DIR), &options(&config, clean, point)).unwrap();
        assert_eq!(report.distrusted, []);
        log = log_of(loaded, &config);
        log.on_high_watermark(log.end());
        assert_eq!(aborted(&log), expected, "clean {clean}");
        assert_eq!(log.last_stable_offset(), Offset(14), "clean {clean}");
        assert!(log.producers().has_ongoing(ProducerId(1), ProducerEpoch(0)));
        let (bytes, _) = read(&mut log, &disk, Offset(13), 1, true).unwrap();
        assert_eq!(i64::from_be_bytes(bytes[..8].try_into().unwrap()), 13);
    }
}

/// Everything was synced before the roll, so the checkpointed recovery point may equal the new segment's base
/// offset.
#[test]
fn an_aborted_transaction_is_recovered_after_a_kill_during_a_segment_roll() {
    let disk = MemDisk::default();
    let config = LogConfig { index_interval_bytes: 0, ..LogConfig::default() };
    let mut log = fresh(&disk, &config);
    let client = Origin::Client;
    let coordinator = Origin::Coordinator;
    append(&mut log, &disk, client, data(1, 0, 0, 3, true)).unwrap();
    append(&mut log, &disk, client, data(1, 0, 3, 3, true)).unwrap();
    let write = log.gathered_sidecars().expect("the second batch has an entry");
    storage::jobs::perform::write_sidecars(&disk, &write).unwrap();
    log.on_sidecars_written(&write.done());
    append(&mut log, &disk, coordinator, marker(1, 0, false)).unwrap();
    let plan = log.sync_plan().expect("nothing was synced");
    log.synced(plan.upto, now(1_000_000));
    let point = log.recovery_point();
    log.roll(now(1_000_000));
    append(&mut log, &disk, client, data(1, 0, 6, 1, true)).unwrap();
    let (loaded, _) = open_log(&disk, Path::new(DIR), &options(&config, false, point)).unwrap();
    assert_eq!(aborted(&log_of(loaded, &config)), [(1, 0, 6)]);
}

#[test]
fn a_retry_returns_the_original_offset_also_after_a_restart() {
    let disk = MemDisk::default();
    let config = LogConfig::default();
    let mut log = fresh(&disk, &config);
    for n in 0..7 {
        append(&mut log, &disk, Origin::Client, data(1, 0, n * 5, 5, false)).unwrap();
    }
    let first_of = |log: &mut Log, sequence: i32| match append(
        log,
        &disk,
        Origin::Client,
        data(1, 0, sequence, 5, false),
    ) {
        Err(AppendError::Duplicate(seen)) => Some(seen.first_offset().0),
        Err(AppendError::OutOfOrderSequence) => None,
        other => panic!("{other:?}"),
    };
    let results: Vec<_> = (0..7).map(|n| first_of(&mut log, n * 5)).collect();
    assert_eq!(results, [None, None, Some(10), Some(15), Some(20), Some(25), Some(30)]);
    close(&mut log, &disk).unwrap();
    let (loaded, _) = open_log(&disk, Path::new(DIR), &options(&config, true, log.end())).unwrap();
    let mut log = log_of(loaded, &config);
    // A snapshot holds the last batch only, as in Kafka; the others are found in the log.
    let results: Vec<_> = (0..7).map(|n| first_of(&mut log, n * 5)).collect();
    assert_eq!(results, [None, None, Some(10), Some(15), Some(20), Some(25), Some(30)]);
    assert_eq!(append(&mut log, &disk, Origin::Client, data(1, 0, 35, 5, false)), Ok(Offset(35)));
    assert_eq!(
        append(&mut log, &disk, Origin::Client, data(1, -1, 0, 1, false)),
        Err(AppendError::OldProducerEpoch)
    );
}

/// The directory may be the target of a link.
#[test]
fn emptying_a_deleted_partition_spares_other_files_and_the_log_of_another_topic() {
    let disk = MemDisk::default();
    let path = Path::new(DIR);
    let [own, other] = [1, 2].map(|byte| protocol::Uuid([byte; 16]));
    create_partition(&disk, path, Some(own), Offset(0)).unwrap();
    disk.put(&path.join("2024.csv"), b"kept".to_vec());
    let before = disk.files();
    dir::empty_partition(&disk, path, other).unwrap();
    assert_eq!(disk.files(), before);
    dir::empty_partition(&disk, path, own).unwrap();
    let names: Vec<String> = crate::support::list(&disk, path).into_iter().map(|file| file.0).collect();
    assert_eq!(names, ["2024.csv", "partition.metadata"]);
}

#[test]
fn partition_directories_are_created_renamed_and_removed_with_kafkas_names() {
    let disk = MemDisk::default();
    let id = protocol::Uuid::parse("20UgDPnRQnG8vAZ9rw42ow");
    create_partition(&disk, Path::new(DIR), id, Offset(0)).unwrap();
    let names: Vec<String> =
        crate::support::list(&disk, Path::new(DIR)).into_iter().map(|file| file.0).collect();
    assert_eq!(names, ["00000000000000000000.log", "leader-epoch-checkpoint", "partition.metadata"]);
    let found = dir::open_log_dir(&disk, Path::new("/data")).unwrap();
    assert_eq!(found.partitions[0].topic_id, id);
    assert_eq!(found.clean_shutdown, None);
    let to = DirName::marked("t", protocol::PartitionIndex(0), 7, DirKind::Delete);
    let renamed = dir::rename_partition(&disk, Path::new(DIR), &to).unwrap();
    assert_eq!(
        dir::open_log_dir(&disk, Path::new("/data")).unwrap().partitions[0].name.kind,
        DirKind::Delete
    );
    dir::remove_partition(&disk, &renamed).unwrap();
    dir::remove_partition(&disk, &renamed).unwrap();
    assert_eq!(dir::open_log_dir(&disk, Path::new("/data")).unwrap().partitions, []);
    dir::write_clean_shutdown(&disk, Path::new("/data"), 42).unwrap();
    assert_eq!(dir::open_log_dir(&disk, Path::new("/data")).unwrap().clean_shutdown, Some(42));
    dir::remove_clean_shutdown(&disk, Path::new("/data")).unwrap();
    disk.put(Path::new("/data/recovery-point-offset-checkpoint"), b"garbage".to_vec());
    disk.create_dir(Path::new("/data/lost+found")).unwrap();
    let found = dir::open_log_dir(&disk, Path::new("/data")).unwrap();
    assert_eq!((found.clean_shutdown, found.recovery_points.is_none()), (None, true));
    assert_eq!(found.odd, ["lost+found"]);
}

#[test]
fn a_log_with_aborted_transactions_opens_on_a_full_disk() {
    let disk = MemDisk::default();
    let config = LogConfig { index_interval_bytes: 0, ..LogConfig::default() };
    let mut log = fresh(&disk, &config);
    let abort = |log: &mut Log, sequence: i32| {
        append(log, &disk, Origin::Client, data(1, 0, sequence, 3, true)).unwrap();
        append(log, &disk, Origin::Coordinator, marker(1, 0, false)).unwrap();
    };
    abort(&mut log, 0);
    let reopen = |clean: bool, point: Offset| {
        let (loaded, _) = open_log(&disk, Path::new(DIR), &options(&config, clean, point)).unwrap();
        log_of(loaded, &config)
    };
    disk.fail_writes(true);
    for clean in [false, true] {
        assert_eq!(aborted(&reopen(clean, Offset(0))), [(1, 0, 3)], "clean {clean}");
    }
    let mut log = reopen(false, Offset(0));
    disk.fail_writes(false);
    abort(&mut log, 3);
    close(&mut log, &disk).unwrap();
    assert_eq!(aborted(&reopen(true, log.end())), [(1, 0, 3), (1, 4, 7)]);
}

/// A coordinator that stops before it has recorded a transaction's completion resends the markers.
#[test]
fn a_duplicate_abort_marker_needs_no_txn_index() {
    let disk = MemDisk::default();
    let config = LogConfig::default();
    let mut log = fresh(&disk, &config);
    append(&mut log, &disk, Origin::Client, data(1, 0, 0, 3, true)).unwrap();
    for _ in 0..2 {
        log.roll(now(1_000_000));
        append(&mut log, &disk, Origin::Coordinator, marker(1, 0, false)).unwrap();
    }
    close(&mut log, &disk).unwrap();
    for distrusted in [&[][..], &[Offset(3)]] {
        let (loaded, report) = open_log(&disk, Path::new(DIR), &options(&config, true, log.end())).unwrap();
        assert_eq!(report.distrusted, distrusted);
        assert_eq!(aborted(&log_of(loaded, &config)), [(1, 0, 3)]);
        disk.remove_file(&Path::new(DIR).join("00000000000000000003.txnindex")).unwrap();
    }
}

#[test]
fn upper_bound_offset_of_a_fetched_range_is_within_one_batch_after_an_index_lookup() {
    for (index_interval_bytes, recent_batches_max, is_reopened) in
        [(0, 4096, true), (1 << 20, 4096, true), (300, 50, false), (300, 4096, false)]
    {
        let disk = MemDisk::default();
        let config = LogConfig {
            segment_bytes: 60_000,
            index_interval_bytes,
            recent_batches_max,
            ..LogConfig::default()
        };
        let mut log = fresh(&disk, &config);
        for sequence in 0..600 {
            append(&mut log, &disk, Origin::Client, data(1, 0, sequence, 1, true)).unwrap();
            append(&mut log, &disk, Origin::Coordinator, marker(1, 0, false)).unwrap();
            perform(&mut log, &disk).unwrap();
        }
        if is_reopened {
            close(&mut log, &disk).unwrap();
            let rules = options(&config, true, log.end());
            log = log_of(open_log(&disk, Path::new(DIR), &rules).unwrap().0, &config);
        }
        for from in (0..1200).step_by(7).map(Offset) {
            let max_bytes = [1_000, 17_000][from.0 as usize % 2] + from.0 as u32;
            let (bytes, _) = read(&mut log, &disk, from, max_bytes, true).unwrap();
            let end = from.plus(MixedBatches::new(&bytes).map_while(Result::ok).count() as i64);
            let Ok(Located::Range(range)) = log.locate(from, max_bytes, log.end(), true) else {
                panic!("the read has cached the position");
            };
            if let UpperBound::Loose(bound) = log.upper_bound_of(&range) {
                assert!(bound >= end);
                let mut lookup = log.look_up_end(&range).unwrap();
                log.learn(&storage::jobs::perform::run_lookup(&disk, &mut lookup).unwrap());
            }
            let allowed = [end, end.plus(1)].map(UpperBound::Tight);
            assert!(allowed.contains(&log.upper_bound_of(&range)), "{from:?}, {index_interval_bytes}");
        }
    }
}
