//! Future replicas: copying a log to another log dir while it gets appends.

use std::path::Path;

use crate::support::mem::MemDisk;
use protocol::{Offset, Uuid};
use storage::jobs::future::FutureReplica;
use storage::log::moving::Part;
use storage::{Disk, SegmentId};

const LOG: &str = "00000000000000000000.log";

/// More is appended during each sync than the final step may leave unsynced.
#[test]
fn a_future_replica_catches_up_when_appends_outpace_syncs() {
    let disk = MemDisk::default();
    let from = Path::new("/a/t-0");
    disk.put(Path::new("/b/meta.properties"), Vec::new());
    let mut replica =
        FutureReplica::begin(&disk, Path::new("/b"), "t-0.1-delete", "t-0.1-future", Uuid::ZERO).unwrap();
    let copy = replica.dir().join(LOG);
    let mut size = 6 << 20;
    for _ in 0..30 {
        disk.put(&from.join(LOG), vec![1; size]);
        let id = SegmentId { base: Offset(0), copy: 0 };
        let parts = [Part { id, size: size as u32, is_finished: false, log_version: 0 }];
        if replica.is_near(&parts) {
            return;
        }
        let durable = disk.synced_len(&copy);
        replica.step(&disk, from, &parts).unwrap();
        size += if disk.synced_len(&copy) > durable { 6 << 20 } else { 100_000 };
    }
    panic!("the copy never catches up");
}

/// Appends are paused during the final step, and each file costs a sync.
#[test]
fn the_final_step_of_a_move_is_cheap_with_many_small_segments() {
    let disk = MemDisk::default();
    let from = Path::new("/a/t-0");
    disk.put(Path::new("/b/meta.properties"), Vec::new());
    let mut replica =
        FutureReplica::begin(&disk, Path::new("/b"), "t-0.1-delete", "t-0.1-future", Uuid::ZERO).unwrap();
    let parts: Vec<Part> = (0..60)
        .map(|base| {
            disk.put(&from.join(format!("{base:020}.log")), vec![1; 1_000]);
            disk.put(&from.join(format!("{base:020}.index")), vec![0; 8]);
            disk.put(&from.join(format!("{base:020}.snapshot")), vec![0; 10]);
            let id = SegmentId { base: Offset(base), copy: 0 };
            Part { id, size: 1_000, is_finished: base < 59, log_version: 0 }
        })
        .collect();
    let mut steps_count = 0;
    while !replica.is_near(&parts) {
        replica.step(&disk, from, &parts).unwrap();
        steps_count += 1;
        assert!(steps_count < 5, "the copy never catches up");
    }
    let before = disk.operations();
    replica.settle(&disk, from, &parts).unwrap();
    assert!(disk.operations() - before < 50, "{}", disk.operations() - before);
}

#[test]
fn a_future_replica_replaces_a_producer_snapshot_copied_before_a_truncation() {
    const SNAPSHOT: &str = "00000000000000000005.snapshot";
    let disk = MemDisk::default();
    let from = Path::new("/a/t-0");
    disk.put(Path::new("/b/meta.properties"), Vec::new());
    let mut replica =
        FutureReplica::begin(&disk, Path::new("/b"), "t-0.1-delete", "t-0.1-future", Uuid::ZERO).unwrap();
    for copy in [0, 1] {
        disk.put(&from.join(LOG), vec![1; 100]);
        disk.put(&from.join(SNAPSHOT), vec![copy as u8; 56]);
        let id = SegmentId { base: Offset(0), copy };
        let parts = [Part { id, size: 100, is_finished: true, log_version: copy }];
        replica.step(&disk, from, &parts).unwrap();
    }
    assert_eq!(disk.files()[&replica.dir().join(SNAPSHOT)], [1; 56]);
}

#[test]
fn a_future_replica_that_cannot_be_created_leaves_no_directory() {
    let disk = MemDisk::default();
    let root = Path::new("/b");
    disk.put(&root.join("meta.properties"), Vec::new());
    disk.fail_writes(true);
    assert!(FutureReplica::begin(&disk, root, "t-0.1-delete", "t-0.1-future", Uuid::ZERO).is_err());
    let names = Vec::from_iter(disk.list(root).unwrap().into_iter().map(|entry| entry.name));
    assert_eq!(names, ["meta.properties"]);
}
