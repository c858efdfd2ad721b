//! The cost of opening a cleanly closed log, and when it needs recovery.

use std::path::Path;

use crate::support::mem::MemDisk;
use crate::support::{append, batch, close, log_of, options};
use protocol::{LeaderEpoch, Offset, Uuid};
use storage::jobs::create::{NewPartition, create_partitions};
use storage::jobs::dir::create_partition;
use storage::jobs::open::{open_log, try_open_log_quickly};
use storage::{Disk, LogConfig, OpenMode};

const DIR: &str = "/data/t-0";

/// A log with one record, after a clean shutdown.
fn closed() -> (MemDisk, LogConfig) {
    let disk = MemDisk::default();
    let config = LogConfig::default();
    create_partition(&disk, Path::new(DIR), None, Offset(0)).unwrap();
    let (loaded, _) = open_log(&disk, Path::new(DIR), &options(&config, false, Offset(0))).unwrap();
    let mut log = log_of(loaded, &config);
    log.assign_epoch(LeaderEpoch(0));
    append(&mut log, &disk, 1000, &mut batch(1, 20, 1000)).unwrap();
    close(&mut log, &disk).unwrap();
    (disk, config)
}

/// Startup pays this cost for every partition.
#[test]
fn a_quick_open_lists_the_directory_once_and_opens_each_file_once() {
    let (disk, config) = closed();
    let before = disk.operations();
    let opened = try_open_log_quickly(&disk, Path::new(DIR), &options(&config, true, Offset(1))).unwrap();
    // One listing, and four opens: epochs, time index, log, producer snapshot. The offset index is empty.
    assert_eq!(disk.operations() - before, 5);
    let (loaded, report) = opened.expect("the log needs no recovery");
    assert_eq!((loaded.end, report.to_string()), (Offset(1), String::new()));
}

#[test]
fn a_quick_open_defers_a_log_that_needs_recovery() {
    for name in [
        "00000000000000000000.log",
        "00000000000000000000.timeindex",
        "00000000000000000001.snapshot",
        "leader-epoch-checkpoint",
    ] {
        let (disk, config) = closed();
        let path = Path::new(DIR).join(name);
        let mut bytes = disk.read_all(&path, 1 << 20).unwrap();
        *bytes.last_mut().unwrap() ^= 0xff;
        disk.open(&path, OpenMode::Truncate).unwrap().write_at(&bytes, 0).unwrap();
        let rules = options(&config, true, Offset(1));
        assert!(try_open_log_quickly(&disk, Path::new(DIR), &rules).unwrap().is_none(), "{name}");
        let (loaded, report) = open_log(&disk, Path::new(DIR), &rules).unwrap();
        assert_eq!(loaded.recovery_point, loaded.end);
        assert_ne!(report.to_string(), "", "{name}");
    }
}

#[test]
fn an_empty_log_opens_without_pending_work() {
    let disk = MemDisk::default();
    let config = LogConfig::default();
    let path = Path::new(DIR).to_owned();
    disk.create_dir(Path::new("/data")).unwrap();
    let new = NewPartition { path, topic_id: Uuid::ZERO, epoch: Some(LeaderEpoch(3)) };
    create_partitions(&disk, Path::new("/data"), &[new]).pop().unwrap().unwrap();
    let opened = try_open_log_quickly(&disk, Path::new(DIR), &options(&config, true, Offset(0))).unwrap();
    let mut log = log_of(opened.expect("the log needs no recovery").0, &config);
    assert!(log.next_work().is_none());
}
