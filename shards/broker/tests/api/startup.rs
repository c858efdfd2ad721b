//! Startup on the logs of an earlier run.

use metadata::records::Record;
use metadata::topics::PartitionChange;
use protocol::PartitionIndex;
use sim::faults::Kind;
use sim::rig::Rig;
use sim::rig::numbered::{code, produce, produce_number};
use sim::rig::records::{partition, uuid};
use storage::Disk;
use storage::jobs::dir::{rename_partition, write_partition_metadata};
use storage::names::{DirKind, DirName};

/// Three partitions with a record each, closed cleanly.
fn closed() -> Rig {
    let mut rig = Rig::shards(&[]);
    rig.topic("t", 1, 3);
    (0..3).for_each(|partition| rig.produce("t", partition, 1_700_000_000_000));
    rig.close();
    rig
}

#[test]
fn logs_that_were_closed_cleanly_are_opened_together() {
    let mut rig = closed();
    rig.hold().jobs = true;
    rig.restart();
    // One job measures the free space, and one opens the logs.
    assert_eq!(rig.running().held_jobs(), 2);
    rig.run_job(1);
    (0..3).for_each(|partition| rig.produce("t", partition, 1_700_000_000_000));
}

// A topic is recreated in one log dir while its predecessor is still in another, and the node crashes.
#[test]
fn a_partly_created_directory_is_not_a_duplicate_log() {
    let mut rig = closed();
    rig.shape.dirs.push(1);
    rig.restart();
    let records = rig.read("t-0/00000000000000000000.log").expect("it was written");
    rig.disk().create_dir("/d1/t-0".as_ref()).unwrap();
    rig.restart();
    rig.produce("t", 0, 1_700_000_000_000);
    assert_eq!(rig.read("t-0/00000000000000000000.log").map(|now| now.len()), Some(2 * records.len()));
    assert!(rig.names("/d1").iter().any(|name| name.starts_with("t-0.") && name.ends_with("-stray")));
}

/// There are more logs than are opened at once. Their directories are stale or partly created.
#[test]
fn a_topic_that_is_deleted_before_its_logs_are_opened_leaves_its_name_free() {
    let mut rig = Rig::shards(&[]);
    rig.topic("t", 1, 40);
    rig.close();
    for partition in 0..40 {
        let dir = rig.path(&format!("t-{partition}"));
        rig.disk().remove_dir_all(&dir).unwrap();
        rig.disk().create_dir(&dir).unwrap();
        if partition % 2 == 0 {
            write_partition_metadata(rig.disk(), &dir, protocol::Uuid([0xee; 16])).unwrap();
        }
    }
    rig.hold().jobs = true;
    rig.restart();
    rig.apply(&[Record::RemoveTopic { id: uuid(1) }]);
    rig.run_jobs();
    assert!(rig.lines("partition is not assigned to this broker") > 1);
    rig.topic("t", 2, 40);
    (0..40).for_each(|partition| rig.produce("t", partition, 1_700_000_000_000));
}

/// Some logs are being opened, and the others are queued.
#[test]
fn a_topic_that_is_deleted_before_its_logs_are_opened_leaves_no_future_replica() {
    let mut rig = Rig::shards(&[]);
    rig.topic("t", 1, 40);
    (0..40).for_each(|partition| rig.produce("t", partition, 1_700_000_000_000));
    rig.close();
    rig.shape.dirs.push(1);
    rig.restart();
    rig.close();
    for partition in 0..40 {
        let name = DirName::marked("t", PartitionIndex(partition), 7, DirKind::Future);
        let future = std::path::Path::new("/d1").join(name);
        rig.disk().create_dir(&future).unwrap();
        write_partition_metadata(rig.disk(), &future, uuid(1)).unwrap();
        // Such a log gets a job of its own.
        rig.disk().remove_file(&rig.path(&format!("t-{partition}/partition.metadata"))).unwrap();
    }
    rig.hold().jobs = true;
    rig.restart();
    rig.apply(&[Record::RemoveTopic { id: uuid(1) }]);
    rig.hold().jobs = false;
    rig.run_jobs();
    rig.pass(61_000);
    let left = Vec::from_iter(rig.names("/d1").into_iter().filter(|name| name.starts_with("t-")));
    assert!(left.is_empty(), "{left:?}");
}

/// The moves had done the first of their renames, and there are more logs than are opened at once.
#[test]
fn a_topic_that_is_restored_gets_the_future_replicas_that_were_its_only_copies() {
    let mut rig = Rig::shards(&[]);
    let dir = rig.running().identity.dirs[0].id;
    let mut topic = vec![Record::Topic { name: "t".into(), id: uuid(1) }];
    for index in 0..40 {
        let change = PartitionChange::of(uuid(1), PartitionIndex(index));
        let named = PartitionChange { directories: Some(vec![dir]), ..change };
        topic.extend([partition(1, index, &[1], &[1], 1), Record::PartitionChange(Box::new(named))]);
    }
    rig.apply(&topic);
    (0..40).for_each(|partition| rig.produce("t", partition, 1_700_000_000_000));
    rig.close();
    let records = rig.read("t-39/00000000000000000000.log").expect("it was written");
    for partition in 0..40 {
        let name = DirName::marked("t", PartitionIndex(partition), 7, DirKind::Future);
        rename_partition(rig.disk(), &rig.path(&format!("t-{partition}")), &name).unwrap();
    }
    rig.hold().jobs = true;
    rig.restart();
    rig.apply(&[Record::RemoveTopic { id: uuid(1) }]);
    rig.hold().jobs = false;
    rig.run_jobs();
    rig.apply(&topic);
    rig.pass(61_000);
    assert_eq!(rig.read("t-39/00000000000000000000.log"), Some(records));
}

#[test]
fn a_corrupt_log_does_not_delay_other_logs() {
    let mut rig = closed();
    rig.write("t-1/00000000000000000000.timeindex", b"garbage");
    rig.hold().jobs = true;
    rig.restart();
    rig.run_job(1);
    rig.produce("t", 0, 1_700_000_000_000);
    rig.produce("t", 2, 1_700_000_000_000);
    assert_eq!(rig.lines("repaired log partition=t-1"), 0);
    rig.run_jobs();
    assert_eq!(rig.lines("repaired log partition=t-1"), 1);
    rig.produce("t", 1, 1_700_000_000_000);
}

/// CreateTopics succeeds as soon as the controller has the topic, which may be before the log exists.
#[test]
fn a_produce_waits_for_log_creation() {
    let mut rig = Rig::shards(&[]);
    rig.hold().jobs = true;
    rig.topic("t", 1, 1);
    let sent = [1, -1].map(|acks| produce(&mut rig, acks, 30_000));
    rig.pass(5_000);
    assert_eq!(sent.map(|sent| code(&mut rig, sent)), [None, None]);
    rig.run_jobs();
    assert_eq!(sent.map(|sent| code(&mut rig, sent)), [Some(0), Some(0)]);
}

#[test]
fn a_produce_waits_for_log_creation_only_until_its_timeout() {
    for (timeout_ms, waits_ms) in [(0, 0), (1_000, 500), (60_000, 10_000)] {
        let mut rig = Rig::shards(&[]);
        rig.hold().jobs = true;
        rig.topic("t", 1, 1);
        let sent = produce(&mut rig, 1, timeout_ms);
        if waits_ms > 0 {
            rig.pass(waits_ms - 10);
            assert_eq!(code(&mut rig, sent), None);
        }
        rig.pass(20);
        assert_eq!(code(&mut rig, sent), Some(6));
    }
}

#[test]
fn a_pending_produce_fails_if_log_creation_hits_a_full_disk() {
    let mut rig = Rig::shards(&[]);
    rig.hold().jobs = true;
    rig.topic("t", 1, 1);
    let sent = produce(&mut rig, 1, 30_000);
    rig.fail_always(Kind::NewDir, "");
    rig.run_jobs();
    assert_eq!(code(&mut rig, sent), Some(56));
    let sent = produce(&mut rig, 1, 30_000);
    assert_eq!(code(&mut rig, sent), Some(6), "a retry does not wait");
    rig.heal();
    rig.pass(2_000);
    let sent = produce(&mut rig, 1, 30_000);
    assert_eq!(code(&mut rig, sent), Some(0));
}

/// Otherwise the log would accept the second batch as the producer's first.
#[test]
fn a_produce_does_not_wait_for_log_creation_after_a_rejected_batch() {
    let mut rig = Rig::shards(&[]);
    rig.hold().jobs = true;
    rig.topic("t", 1, 1);
    let first = produce(&mut rig, 1, 1_000);
    let second = produce_number(&mut rig, 1, 1, 30_000);
    rig.pass(600);
    assert_eq!([first, second].map(|sent| code(&mut rig, sent)), [Some(6), Some(6)]);
    let second = produce_number(&mut rig, 1, 1, 30_000);
    assert_eq!(code(&mut rig, second), Some(6));
    let first = produce(&mut rig, 1, 30_000);
    let second = produce_number(&mut rig, 1, 1, 30_000);
    rig.run_jobs();
    assert_eq!([first, second].map(|sent| code(&mut rig, sent)), [Some(0), Some(0)]);
}
