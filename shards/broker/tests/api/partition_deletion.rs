//! The directories of deleted partitions, and new partitions that reuse their names.

use std::path::Path;
use std::sync::Arc;

use metadata::records::Record;
use protocol::Uuid;
use sim::faults::{Kind, Reason};
use sim::rig::Rig;
use sim::rig::numbered::{code, produce};
use sim::rig::records::{partition, uuid};
use sim::rig::topic::{fetch_from, with_topic};
use storage::Disk;
use storage::meta_properties::MetaProperties;

const IN_THE_WAY: &str = "partition directory still belongs to a deleted topic";

/// Metadata records for topic `t` with one partition, which is assigned to the log dir `dir`.
fn topic_in(id: u8, dir: Uuid) -> [Record; 2] {
    let mut record = partition(id, 0, &[1], &[1], 1);
    if let Record::Partition { partition, .. } = &mut record {
        Arc::make_mut(partition).directories = vec![dir];
    }
    [Record::Topic { name: "t".into(), id: uuid(id) }, record]
}

#[test]
fn no_log_is_created_in_a_failed_log_dir() {
    let mut rig = Rig::shards(&[]);
    rig.shape.dirs.push(1);
    rig.restart();
    let meta = rig.disk().read_all(Path::new("/d1/meta.properties"), 1 << 20).expect("it was formatted");
    let dir = MetaProperties::decode(&meta).expect("it is sound").directory_id.expect("it has an id");
    rig.apply(&topic_in(1, dir));
    rig.disk().fail(Kind::Write, "/d1/t-0".into(), 1, Reason::Broken);
    let sent = produce(&mut rig, 1, 1_000);
    assert_eq!(code(&mut rig, sent), Some(56));
    assert_eq!(rig.lines("log dir failed"), 1);
    rig.apply(&[Record::RemoveTopic { id: uuid(1) }]);
    rig.apply(&topic_in(2, dir));
    let sent = produce(&mut rig, 1, 1_000);
    assert_eq!(code(&mut rig, sent), Some(0));
}

#[test]
fn a_failed_directory_rename_is_retried_and_logged_once() {
    let mut rig = with_topic(&[]);
    rig.fail_always(Kind::Change, "");
    rig.apply(&[Record::RemoveTopic { id: uuid(1) }]);
    rig.topic("t", 2, 1);
    rig.pass(10_000);
    let logged = ["failed to rename the directory of a deleted partition", IN_THE_WAY];
    assert_eq!(logged.map(|line| rig.lines(line)), [1, 1]);
    rig.heal();
    rig.pass(2_000);
    let sent = produce(&mut rig, 1, 1_000);
    assert_eq!(code(&mut rig, sent), Some(0));
}

/// The deleted topic's directory is renamed between a failed `mkdir` and the look at what has its name.
#[test]
fn a_recreated_topic_stays_online_however_long_it_has_waited_for_its_directory() {
    let mut rig = with_topic(&[]);
    rig.fail_always(Kind::Change, "");
    rig.apply(&[Record::RemoveTopic { id: uuid(1) }]);
    rig.topic("t", 2, 1);
    rig.pass(10_000);
    rig.heal();
    rig.fail_next(Kind::NewDir, "t-0", Reason::Exists);
    rig.pass(3_500);
    assert_eq!(rig.lines("cannot open log"), 0);
    let sent = produce(&mut rig, 1, 1_000);
    assert_eq!(code(&mut rig, sent), Some(0));
}

#[test]
fn a_directory_with_an_unreadable_topic_id_is_deleted_with_its_topic() {
    for text in [Some(&b"junk"[..]), None] {
        let mut rig = with_topic(&[]);
        let file = "t-0/partition.metadata";
        match text {
            Some(text) => rig.write(file, text),
            None => rig.disk().remove_file(&rig.path(file)).expect("it is there"),
        }
        rig.apply(&[Record::RemoveTopic { id: uuid(1) }]);
        rig.topic("t", 2, 1);
        let sent = produce(&mut rig, 1, 1_000);
        assert_eq!(code(&mut rig, sent), Some(0));
        rig.pass(61_000);
        assert_eq!(rig.names("").iter().filter(|name| name.starts_with("t-")).count(), 1);
    }
}

#[test]
fn shutdown_does_not_wait_for_a_directory_retry() {
    let mut rig = with_topic(&[]);
    rig.fail_always(Kind::Change, "");
    rig.apply(&[Record::RemoveTopic { id: uuid(1) }]);
    rig.pass(10_000);
    rig.heal();
    rig.close();
    assert!(rig.read(".kafka_cleanshutdown").is_some());
}

#[test]
fn topic_deletion_takes_one_job_and_survives_a_full_disk_at_sync() {
    let mut rig = Rig::shards(&[]);
    rig.topic("t", 1, 100);
    rig.fail_always(Kind::Sync, "");
    rig.hold().jobs = true;
    rig.apply(&[Record::RemoveTopic { id: uuid(1) }]);
    assert_eq!(rig.running().held_jobs(), 1);
    rig.run_jobs();
    rig.heal();
    rig.pass(61_000);
    assert_eq!(rig.names("").iter().filter(|name| name.starts_with("t-")).count(), 0);
}

/// A response in flight may refer to files that are not open yet.
#[test]
fn a_fetch_in_flight_reads_nothing_from_a_recreated_topic() {
    let mut rig = Rig::shards(&[]);
    rig.topic("t", 1, 2);
    // This is more than the broker reads before it starts the response.
    (0..2).for_each(|index| (0..16).for_each(|_| rig.produce_sized("t", index, 50_000)));
    rig.restart();
    rig.hold().drains = true;
    let mut request = fetch_from(0, 1 << 20);
    request.max_bytes = 4 << 20;
    let mut next = request.topics[0].partitions[0];
    next.partition = 1;
    request.topics[0].partitions.push(next);
    let sent = rig.send(11, &request);
    rig.apply(&[Record::RemoveTopic { id: uuid(1) }]);
    rig.topic("t", 2, 2);
    (0..16).for_each(|_| rig.produce_sized("t", 1, 50_000));
    rig.release();
    assert!(rig.take_response(sent).is_none() && rig.is_closed(sent));
}
