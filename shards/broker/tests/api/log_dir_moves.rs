//! AlterReplicaLogDirs: moves during writes, shutdowns and crashes.

use std::path::Path;

use broker::broker_lifecycle::Lifecycle;
use broker::broker_lifecycle::assignments::Assignments;
use broker::messages::effect::{Effect, Effects};
use broker::messages::event::Event;
use broker::messages::ids::{CoreId, PartitionKey};
use broker::messages::mesh::Mesh;
use broker::node::Node;
use metadata::image::{Image, Provenance};
use metadata::records::Record;
use metadata::replay::Replay;
use metadata::topics::PartitionChange;
use protocol::client::alter_replica_log_dirs::{
    AlterReplicaLogDir, AlterReplicaLogDirTopic, AlterReplicaLogDirsRequest,
};
use protocol::client::create_topics::{CreatableTopic, CreatableTopicConfig, CreateTopicsRequest};
use protocol::client::delete_topics::{DeleteTopicState, DeleteTopicsRequest};
use protocol::client::describe_log_dirs::DescribeLogDirsRequest;
use protocol::client::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};
use protocol::client::metadata::MetadataRequest;
use protocol::{LeaderEpoch, Mono, Offset, PartitionIndex, Rng};
use sim::assemble::Shape;
use sim::disk::Crash;
use sim::faults::{Kind, Reason};
use sim::rig::Rig;
use sim::rig::delete_records;
use sim::rig::disk_budget::time_until;
use sim::rig::numbered::produce;
use sim::rig::records::{broker, partition, partition_in, uuid};
use sim::rig::topic::offsets_from;
use storage::Disk;

const RATE: &str = "replica.alter.log.dirs.io.max.bytes.per.second";

fn node(props: &[(&'static str, &str)]) -> Rig {
    Rig::node(Shape { shards: 2, dirs: vec![0, 1], ..Shape::with(props) })
}

fn create(rig: &mut Rig, name: &'static str) -> i16 {
    create_with(rig, name, 1)
}

fn create_with(rig: &mut Rig, name: &'static str, num_partitions: i32) -> i16 {
    create_configured(rig, name, num_partitions, &[("segment.bytes", "1048576"), ("flush.messages", "1")])
}

fn create_configured(
    rig: &mut Rig,
    name: &'static str,
    num_partitions: i32,
    configs: &[(&'static str, &'static str)],
) -> i16 {
    let topic = CreatableTopic {
        name: name.into(),
        num_partitions,
        replication_factor: 1,
        configs: configs
            .iter()
            .map(|&(name, value)| CreatableTopicConfig { name: name.into(), value: Some(value.into()) })
            .collect(),
        ..Default::default()
    };
    let response =
        rig.request(7, &CreateTopicsRequest { topics: vec![topic], timeout_ms: 1000, validate_only: false });
    rig.pass(1000);
    response.topics[0].error_code
}

fn to(dir: &str, topic: &'static str) -> AlterReplicaLogDirsRequest<'static> {
    all_to(dir, &[(topic, 1)])
}

fn all_to(dir: &str, topics: &[(&'static str, i32)]) -> AlterReplicaLogDirsRequest<'static> {
    let topics = topics.iter().map(|(name, count)| AlterReplicaLogDirTopic {
        name: (*name).into(),
        partitions: (0..*count).collect(),
    });
    let topics = topics.collect();
    AlterReplicaLogDirsRequest {
        dirs: vec![AlterReplicaLogDir { path: dir.to_owned().into(), topics }],
        ..Default::default()
    }
}

fn alter(rig: &mut Rig, dir: &str, topic: &'static str) -> i16 {
    rig.request(2, &to(dir, topic)).results[0].partitions[0].error_code
}

fn set(rig: &mut Rig, key: &'static str, value: &'static str) -> i16 {
    let configs = vec![AlterableConfig { name: key.into(), config_operation: 0, value: Some(value.into()) }];
    let resources = vec![AlterConfigsResource { resource_type: 4, resource_name: "1".into(), configs }];
    let response = rig.request(1, &IncrementalAlterConfigsRequest { resources, validate_only: false });
    rig.pass(10);
    response.responses[0].error_code
}

/// The log dirs that hold `t-0`. A `+` marks a future replica.
fn places(rig: &mut Rig) -> Vec<String> {
    let response = rig.request(4, &DescribeLogDirsRequest { topics: None, ..Default::default() });
    let dirs = response.results.iter().flat_map(|dir| {
        let partitions = dir.topics.iter().filter(|topic| topic.name == "t").flat_map(|t| &t.partitions);
        partitions.map(|row| format!("{}{}", dir.log_dir, if row.is_future_key { "+" } else { "" }))
    });
    dirs.collect()
}

/// The bytes of the segments of `t-0` in a log dir, whether of its log or of its future replica.
fn log_bytes(rig: &Rig, dir: &str) -> u64 {
    let list = |path: &Path| rig.disk().list(path).expect("it is there");
    let logs = list(Path::new(dir)).into_iter().filter(|entry| entry.name.starts_with("t-0"));
    let files = logs.flat_map(|log| list(&Path::new(dir).join(log.name)));
    files.filter(|file| file.name.ends_with(".log")).map(|file| file.len).sum()
}

/// Starts to move `t-0`, runs `jobs_count` jobs, and holds the rest.
fn begin_to_move(rig: &mut Rig, there: &str, jobs_count: u32) {
    rig.hold().jobs = true;
    let _ = rig.send(2, &to(there, "t"));
    for _ in 0..jobs_count {
        if rig.running().held_jobs() > 0 {
            rig.run_job(0);
        }
        rig.pass(1);
    }
}

/// A checkpoint file of a log dir.
fn checkpoint(rig: &Rig, dir: &str, name: &str) -> String {
    let bytes = rig.disk().read_all(&Path::new(dir).join(name), u64::MAX).unwrap_or_default();
    String::from_utf8(bytes).expect("text")
}

/// The log dir of `t-0`, and the other log dir.
fn there_and_back(rig: &mut Rig) -> [&'static str; 2] {
    let place = places(rig).concat();
    if place == "/d0" { ["/d0", "/d1"] } else { ["/d1", "/d0"] }
}

#[test]
fn a_future_replica_counts_when_a_new_replica_chooses_its_log_dir() {
    let mut rig = node(&[]);
    let has = |rig: &Rig, dir: &str, name: &str| {
        rig.disk().list(Path::new(dir)).expect("it is there").iter().any(|entry| entry.name == name)
    };
    assert_eq!((create(&mut rig, "t"), there_and_back(&mut rig)), (0, ["/d0", "/d1"]));
    (0..10).for_each(|_| rig.produce_sized("t", 0, 1_000_000));
    assert_eq!((set(&mut rig, RATE, "1000000"), alter(&mut rig, "/d1", "t")), (0, 0));
    assert_eq!((create(&mut rig, "u"), places(&mut rig).len()), (0, 2));
    assert!(has(&rig, "/d0", "u-0"));
    rig.pass(15_000);
    assert_eq!(places(&mut rig), ["/d1"]);
    // The finished move counts once.
    assert_eq!([create(&mut rig, "v"), create(&mut rig, "w")], [0; 2]);
    assert!(has(&rig, "/d0", "v-0") && has(&rig, "/d1", "w-0"));
}

/// Asks to move `t-0`, of so many batches of 1 MB, and holds the move's jobs. Returns the destination.
fn request_held_move(rig: &mut Rig, batches_count: usize) -> &'static str {
    (0..batches_count).for_each(|_| rig.produce_sized("t", 0, 1_000_000));
    let [_, there] = there_and_back(rig);
    rig.hold().jobs = true;
    let _ = rig.send(2, &to(there, "t"));
    there
}

/// The time of a move on a saturated disk, while the log gets a batch of `size` every 100 ms.
fn paced_move_ms(batches_count: usize, size: Option<usize>) -> u64 {
    let mut rig = node(&[]);
    create(&mut rig, "t");
    let there = request_held_move(&mut rig, batches_count);
    rig.hold().jobs = false;
    let mut count = 0;
    time_until(&mut rig, true, |rig| {
        count += 1;
        if count == 2 {
            rig.run_jobs();
        }
        size.into_iter().for_each(|size| rig.produce_sized("t", 0, size));
        count > 2 && places(rig) == [there]
    })
}

#[test]
fn a_move_waits_for_the_disk_budget_and_completes_beside_a_producer() {
    let times_ms = [None, Some(900_000)].map(|size| paced_move_ms(10, size));
    assert!(times_ms.iter().all(|ms| (1_000..=1_500).contains(ms)), "{times_ms:?}");
}

#[test]
fn a_move_of_a_slowly_growing_log_keeps_its_steps_short_on_a_saturated_disk() {
    let ms = paced_move_ms(24, Some(70_000));
    assert!(ms >= 5_000, "{ms} ms");
}

/// The credit for 6 MB/s pays for a long step in each second, and for no second one.
#[test]
fn a_paced_move_takes_only_the_long_steps_that_its_credit_covers() {
    let ms = paced_move_ms(48, Some(600_000));
    assert!(ms >= 6_000, "{ms} ms");
}

#[test]
fn a_paced_move_catches_up_with_a_log_that_grows_by_more_than_a_short_step() {
    let mut rig = node(&[]);
    create_configured(&mut rig, "t", 1, &[]);
    let [here, _] = there_and_back(&mut rig);
    let there = request_held_move(&mut rig, 16);
    let mut count = 0;
    time_until(&mut rig, true, |rig| {
        count += 1;
        // The producer starts during the wait after the first step.
        if count > 10 {
            (0..2).for_each(|_| rig.produce_sized("t", 0, 700_000));
        }
        (0..rig.running().held_jobs()).for_each(|_| rig.run_job(0));
        log_bytes(rig, here) < log_bytes(rig, there) + 2_000_000
    });
    rig.run_jobs();
    time_until(&mut rig, true, |rig| places(rig) == [there]);
}

#[test]
fn a_partition_moves_while_it_is_written_to() {
    let mut rig = node(&[]);
    create(&mut rig, "t");
    let [here, there] = there_and_back(&mut rig);
    for _ in 0..40 {
        rig.produce_sized("t", 0, 100_000);
    }
    assert_eq!(alter(&mut rig, here, "t"), 0, "there is nothing to do");
    rig.hold().jobs = true;
    let sent = rig.send(2, &to(there, "t"));
    assert!(rig.take_response(sent).is_none(), "a crash would undo it");
    rig.run_job(0);
    assert_eq!(
        rig.take_response(sent).expect("its directory is there").results[0].partitions[0].error_code,
        0
    );
    rig.hold().jobs = false;
    rig.run_jobs();
    rig.pass(100);
    assert_eq!(places(&mut rig), [there]);
    rig.produce_sized("t", 0, 10);
    let all: Vec<i64> = (0..41).collect();
    assert_eq!(offsets_from(&mut rig, 0), all);
    rig.restart_after(Crash::Machine);
    assert_eq!((places(&mut rig), offsets_from(&mut rig, 0)), (vec![there.to_owned()], all));
    rig.pass(61_000);
    let left = rig.disk().list(here.as_ref()).expect("it is there");
    assert!(left.iter().all(|entry| !entry.name.starts_with("t-")), "the old directory is removed");
}

/// Writes to the partition are blocked until the move completes.
#[test]
fn completing_a_move_does_not_queue_after_the_start_of_other_moves() {
    let mut rig = Rig::node(Shape { shards: 1, dirs: vec![0, 1], ..Shape::default() });
    create(&mut rig, "t");
    create_with(&mut rig, "u", 40);
    let [_, there] = there_and_back(&mut rig);
    rig.hold().jobs = true;
    let _ = rig.send(2, &all_to(there, &[("t", 1), ("u", 40)]));
    let mut jobs_count = 0;
    while rig.lines("moved replica to another log dir partition=t-0") == 0 {
        rig.run_job(0);
        jobs_count += 1;
        assert!(jobs_count < 20, "first come, first served");
    }
    rig.run_jobs();
    rig.pass(60_000);
    assert_eq!(places(&mut rig), [there]);
}

/// For every n, the node crashes after n jobs of the replica move. After the restart it has every record and
/// completes the move.
#[test]
fn a_move_survives_a_crash_at_every_step() {
    for steps in 0..16 {
        let mut rig = Rig::node(Shape { dirs: vec![0, 1], ..Shape::default() });
        create(&mut rig, "t");
        let [_, there] = there_and_back(&mut rig);
        for _ in 0..3 {
            rig.produce_sized("t", 0, 1_000);
        }
        rig.hold().jobs = true;
        let sent = rig.send(2, &to(there, "t"));
        for _ in 0..steps {
            if rig.running().held_jobs() > 0 {
                rig.run_job(0);
            }
            rig.pass(1);
        }
        rig.hold().jobs = false;
        let has_response = rig.take_response(sent).is_some();
        rig.restart_after(if steps % 2 == 0 { Crash::Machine } else { Crash::Process });
        rig.pass(5_000);
        assert_eq!(offsets_from(&mut rig, 0), [0, 1, 2], "after {steps} steps");
        if has_response {
            assert_eq!(places(&mut rig), [there], "after {steps} steps");
        }
    }
}

/// Each sync in the destination fails in turn, including the sync after the rename.
#[test]
fn a_log_stays_in_its_source_dir_if_the_destination_disk_fails() {
    let mut syncs_count = 0;
    loop {
        let mut rig = Rig::node(Shape { dirs: vec![0, 1], ..Shape::default() });
        assert_eq!(alter(&mut rig, "/d0", "t"), 3);
        create(&mut rig, "t");
        for _ in 0..3 {
            rig.produce_sized("t", 0, 1_000);
        }
        rig.disk().fail(Kind::Sync, "/d1".into(), syncs_count + 1, Reason::Broken);
        let _ = rig.send(2, &to("/d1", "t"));
        rig.until("it comes to an end", |rig| {
            rig.lines("moved replica to another log dir") + rig.lines("log dir failed") > 0
        });
        if rig.lines("log dir failed") == 0 {
            break;
        }
        syncs_count += 1;
        rig.pass(61_000);
        assert_eq!(offsets_from(&mut rig, 0), [0, 1, 2], "sync {syncs_count} has failed");
        rig.restart_after(Crash::Machine);
        rig.pass(61_000);
        assert_eq!(offsets_from(&mut rig, 0), [0, 1, 2], "sync {syncs_count} has failed");
    }
    assert!(syncs_count > 8, "it has moved after {syncs_count}");
}

#[test]
fn records_that_are_deleted_while_their_log_moves_do_not_come_back() {
    for steps in 0..12 {
        let mut rig = Rig::node(Shape { dirs: vec![0, 1], ..Shape::default() });
        create(&mut rig, "t");
        let [_, there] = there_and_back(&mut rig);
        for _ in 0..3 {
            rig.produce_sized("t", 0, 1_000);
        }
        begin_to_move(&mut rig, there, steps);
        let sent = rig.send(2, &delete_records::request("t", &[(0, 2)]));
        rig.run_jobs();
        rig.until("it has moved", |rig| rig.lines("moved replica to another log dir") == 1);
        rig.pass(100);
        let response = rig.take_response(sent).expect("the log is held for a moment only");
        assert_eq!(response.topics[0].partitions[0].error_code, 0);
        rig.restart_after(Crash::Process);
        assert_eq!(delete_records::fetched(&mut rig, 2), (0, 2), "after {steps} steps");
    }
}

/// A rolled segment's indexes could not be written before the replica move, because the disk was full.
#[test]
fn a_segment_is_finalized_in_its_current_log_dir() {
    for steps in 0..12 {
        let mut rig = Rig::node(Shape { dirs: vec![0, 1], ..Shape::default() });
        assert_eq!(alter(&mut rig, "/d0", "t"), 3);
        create(&mut rig, "t");
        rig.produce_sized("t", 0, 600_000);
        rig.fail_always(Kind::NewFile, "t-0/00000000000000000000.index");
        rig.produce_sized("t", 0, 600_000);
        begin_to_move(&mut rig, "/d1", steps);
        rig.heal();
        rig.pass(300);
        rig.run_jobs();
        rig.pass(12_000);
        assert_eq!(places(&mut rig), ["/d1"]);
        let points = checkpoint(&rig, "/d1", "recovery-point-offset-checkpoint");
        assert!(points.contains("t 0 1"), "after {steps} steps: {points}");
    }
}

/// The broker is not registered, so it reports no log dir to the controller.
#[test]
fn a_move_backs_off_while_the_controller_does_not_acknowledge_it() {
    let mut rig = Rig::shards_of(Shape { dirs: vec![0, 1], ..Shape::default() });
    rig.topic("t", 1, 1);
    let [_, there] = there_and_back(&mut rig);
    rig.produce_sized("t", 0, 1_000);
    assert_eq!(alter(&mut rig, there, "t"), 0);
    rig.pass(50_000);
    let copies = rig.disk().list(there.as_ref()).expect("it is there");
    let copies_count = copies.iter().filter(|entry| entry.name.starts_with("t-0.")).count();
    assert!((4..8).contains(&copies_count), "{copies:?}");
    assert_eq!(rig.lines("AssignReplicasToDirs timed out"), 1);
    rig.until("the checkpoints there say nothing of it", |rig| {
        !checkpoint(rig, there, "replication-offset-checkpoint").contains("t 0 ")
    });
}

/// The log cannot be paused, because truncating the partial data of a failed write keeps failing.
#[test]
fn a_move_polls_a_log_that_cannot_be_paused_yet() {
    let mut rig = Rig::shards_of(Shape { dirs: vec![0, 1], ..Shape::default() });
    assert_eq!(alter(&mut rig, "/d0", "t"), 3);
    rig.topic("t", 1, 1);
    rig.fail_next(Kind::Write, "t-0", Reason::NoRoom);
    rig.fail_always(Kind::Change, "t-0");
    let _ = produce(&mut rig, 1, 1_000);
    assert_eq!(alter(&mut rig, "/d1", "t"), 0);
    rig.pass(100);
    let before = rig.running().turns;
    rig.pass(1_000);
    assert!(rig.running().turns - before < 100);
}

/// The metadata already assigns the destination, and the broker is not registered to correct that.
#[test]
fn repeated_requests_do_not_make_a_waiting_move_poll_more_often() {
    let mut rig = Rig::shards_of(Shape { dirs: vec![0, 1], ..Shape::default() });
    rig.topic("t", 1, 1);
    let directories = Some(vec![rig.running().identity.dirs[1].id]);
    let named = PartitionChange { directories, ..PartitionChange::of(uuid(1), PartitionIndex(0)) };
    rig.apply(&[Record::PartitionChange(Box::new(named))]);
    for _ in 0..30 {
        let _ = rig.send(2, &to("/d1", "t"));
        rig.pass(3);
    }
    let before = rig.running().turns;
    rig.pass(1_000);
    let turns_count = rig.running().turns - before;
    assert!((10..100).contains(&turns_count), "{turns_count} turns");
}

#[test]
fn a_second_alter_replica_log_dirs_cancels_or_redirects_a_move() {
    let mut rig = Rig::node(Shape { dirs: vec![0, 1, 2], ..Shape::default() });
    create(&mut rig, "t");
    let here = places(&mut rig).concat();
    let others: Vec<String> =
        ["/d0", "/d1", "/d2"].iter().filter(|dir| **dir != here).map(|dir| (*dir).to_owned()).collect();
    rig.produce_sized("t", 0, 1000);
    for end in [&here, &others[1]] {
        rig.hold().jobs = true;
        let first = rig.send(2, &to(&others[0], "t"));
        rig.run_job(0);
        assert!(rig.take_response(first).is_some());
        let second = rig.send(1, &to(end, "t"));
        rig.hold().jobs = false;
        rig.run_jobs();
        assert_eq!(rig.take_response(second).expect("it is answered").results[0].partitions[0].error_code, 0);
        rig.pass(3_000);
        assert_eq!(places(&mut rig), [end.as_str()]);
        assert_eq!(offsets_from(&mut rig, 0), [0]);
    }
    rig.pass(61_000);
    let left = rig.disk().list(others[0].as_ref()).expect("it is there");
    assert!(left.iter().all(|entry| !entry.name.starts_with("t-")), "no copy is left: {left:?}");
}

#[test]
fn a_topic_deleted_during_a_log_dir_move_leaves_no_directory() {
    for steps in 0..12 {
        let mut rig = node(&[]);
        create(&mut rig, "t");
        let [_, there] = there_and_back(&mut rig);
        rig.produce_sized("t", 0, 1000);
        rig.hold().jobs = true;
        let _ = rig.send(2, &to(there, "t"));
        for _ in 0..steps {
            if rig.running().held_jobs() > 0 {
                rig.run_job(0);
            }
        }
        let topics = vec![DeleteTopicState { name: Some("t".into()), ..Default::default() }];
        let _ = rig.send(6, &DeleteTopicsRequest { topics, timeout_ms: 1000, ..Default::default() });
        rig.hold().jobs = false;
        rig.run_jobs();
        rig.pass(70_000);
        for dir in ["/d0", "/d1"] {
            let left = rig.disk().list(dir.as_ref()).expect("it is there");
            assert!(left.iter().all(|entry| !entry.name.starts_with("t-")), "{steps}: {left:?}");
        }
        assert_eq!(create(&mut rig, "t"), 0);
        rig.produce_sized("t", 0, 1000);
        assert_eq!(offsets_from(&mut rig, 0), [0]);
    }
}

#[test]
fn a_new_partition_is_created_in_its_preferred_log_dir() {
    for dir in ["/d0", "/d1"] {
        let mut rig = node(&[]);
        assert_eq!(alter(&mut rig, dir, "t"), 3);
        create(&mut rig, "t");
        assert_eq!(places(&mut rig), [dir]);
    }
    let mut rig = node(&[]);
    let before = rig.seen().messages_count;
    let response = rig.request(2, &all_to("/d0", &[("nowhere", 20_000)]));
    assert_eq!(response.results[0].partitions.len(), 20_000);
    assert!(rig.seen().messages_count - before < 10, "each core hears of all at once");
    assert_eq!(alter(&mut rig, "/elsewhere", "t"), 57);
    assert_eq!(alter(&mut rig, "/d0", "x".repeat(240).leak()), 17);
}

#[test]
fn a_cordoned_log_dir_gets_no_new_replica() {
    let mut rig = node(&[("cordoned.log.dirs", "/d1")]);
    create(&mut rig, "t");
    assert_eq!(places(&mut rig), ["/d0"]);
    assert_eq!(alter(&mut rig, "/d1", "t"), 39);
    let cordon = |rig: &mut Rig, dirs| set(rig, "cordoned.log.dirs", dirs);
    assert_eq!(cordon(&mut rig, "*"), 0);
    let dirs = rig.request(5, &DescribeLogDirsRequest { topics: None, ..Default::default() });
    assert!(dirs.results.iter().all(|dir| dir.is_cordoned));
    assert_eq!(create(&mut rig, "u"), 38);
    assert_eq!(cordon(&mut rig, ""), 0);
    assert_eq!(create(&mut rig, "u"), 0);
    assert_eq!(alter(&mut rig, "/d1", "t"), 0);
    rig.pass(1000);
    assert_eq!(places(&mut rig), ["/d1"]);
}

/// The log is renamed for deletion, the future replica cannot replace it, and the rollback fails.
#[test]
fn a_log_is_restored_after_both_disks_of_its_move_have_failed() {
    let mut rig = Rig::node(Shape { dirs: vec![0, 1], ..Shape::default() });
    create(&mut rig, "t");
    let [here, there] = there_and_back(&mut rig);
    (0..3).for_each(|_| rig.produce_sized("t", 0, 1_000));
    begin_to_move(&mut rig, there, 1);
    let removed = format!("{here}/t-0.{:032x}-delete", 1);
    rig.disk().rename(&Path::new(here).join("t-0"), removed.as_ref()).expect("it is there");
    rig.hold().jobs = false;
    for _ in 0..2 {
        rig.restart();
        rig.pass(61_000);
        assert_eq!(offsets_from(&mut rig, 0), [0, 1, 2]);
    }
}

#[test]
fn the_log_dir_move_throttle_applies_to_small_partitions() {
    let mut rig = Rig::node(Shape { dirs: vec![0, 1], ..Shape::default() });
    rig.request(2, &all_to("/d0", &[("t", 6)]));
    create_with(&mut rig, "t", 6);
    (0..6).for_each(|index| rig.produce_sized("t", index, 100_000));
    assert_eq!(set(&mut rig, RATE, "10000"), 0);
    rig.request_and_wait(2, &all_to("/d1", &[("t", 6)]));
    rig.pass(25_000);
    assert_eq!(places(&mut rig).iter().filter(|place| *place == "/d1").count(), 3);
    assert_eq!(set(&mut rig, RATE, "1000000000"), 0);
    rig.pass(4_000);
    assert_eq!(places(&mut rig), ["/d1"; 6]);
}

#[test]
fn a_reassigned_replica_is_created_in_its_preferred_log_dir() {
    for dir in ["/d0", "/d1"] {
        let mut rig = Rig::shards_of(Shape { dirs: vec![0, 1], ..Shape::default() });
        rig.apply(&[
            broker(2, false),
            Record::Topic { name: "t".into(), id: uuid(1) },
            partition(1, 0, &[2], &[2], 2),
        ]);
        assert_eq!(alter(&mut rig, dir, "t"), 9);
        rig.apply(&[partition_in(6, 1, 0, &[2, 1], &[2], 2)]);
        assert_eq!(places(&mut rig), [dir]);
    }
}

#[test]
fn a_preferred_log_dir_is_ignored_once_it_is_cordoned() {
    let mut rig = node(&[]);
    assert_eq!((alter(&mut rig, "/d1", "t"), set(&mut rig, "cordoned.log.dirs", "/d1")), (3, 0));
    create(&mut rig, "t");
    assert_eq!(places(&mut rig), ["/d0"]);
}

#[test]
fn a_single_log_dir_move_gets_the_full_throttle_rate_on_several_shards() {
    let mut rig = node(&[]);
    create(&mut rig, "t");
    let [_, there] = there_and_back(&mut rig);
    (0..10).for_each(|_| rig.produce_sized("t", 0, 1_000_000));
    assert_eq!((set(&mut rig, RATE, "1000000"), alter(&mut rig, there, "t")), (0, 0));
    rig.pass(6_000);
    assert_eq!(places(&mut rig).len(), 2);
    rig.pass(6_000);
    assert_eq!(places(&mut rig), [there]);
}

/// Notifies shard 0 that `/d1` has failed, as another shard would.
fn fail_second_dir(rig: &mut Rig) {
    for core in [0, rig.running().shards()] {
        rig.deliver(core, Event::Mesh { from: CoreId(0), message: Mesh::DirFailed(1) });
    }
}

#[test]
fn a_replica_moved_to_a_log_dir_that_has_just_failed_is_offline() {
    let mut arrivals_count = 0;
    for jobs_count in 1..20 {
        let mut rig = Rig::node(Shape { dirs: vec![0, 1], ..Shape::default() });
        alter(&mut rig, "/d0", "t");
        create(&mut rig, "t");
        begin_to_move(&mut rig, "/d1", jobs_count);
        let has_moved = |rig: &Rig| rig.lines("moved replica to another log dir") > 0;
        if has_moved(&rig) {
            break;
        }
        // The controller cannot commit the log dir failure.
        rig.hold().syncs = true;
        fail_second_dir(&mut rig);
        rig.run_jobs();
        if has_moved(&rig) {
            arrivals_count += 1;
            assert_eq!(sim::rig::topic::fetch(&mut rig, 0, 1 << 20), "56:");
        }
    }
    assert!(arrivals_count > 0);
}

/// No other replica takes over while the metadata names this broker as leader.
#[test]
fn a_broker_does_not_lead_a_partition_whose_log_dir_fails_during_creation() {
    let mut rig = node(&[]);
    let leader = |rig: &mut Rig| {
        let response = rig.request(12, &MetadataRequest { topics: None, ..Default::default() });
        response.topics[0].partitions[0].leader_id
    };
    alter(&mut rig, "/d1", "t");
    rig.disk().fail(Kind::NewDir, "/d1".into(), 1, Reason::Broken);
    create(&mut rig, "t");
    rig.pass(60_000);
    assert_eq!((rig.lines("failed to open log;"), leader(&mut rig)), (1, -1));
    rig.restart();
    rig.pass(1_000);
    assert_eq!(leader(&mut rig), 1);
    rig.produce("t", 0, 1);
}

#[test]
fn a_broker_exits_if_it_cannot_report_a_failed_log_dir() {
    for is_silent in [false, true] {
        let mut rig = node(&[("log.dir.failure.timeout.ms", "3000")]);
        rig.hold().syncs = is_silent;
        fail_second_dir(&mut rig);
        rig.pass(2_900);
        assert_eq!(rig.running().fatal, None);
        rig.pass(200);
        assert_eq!(rig.running().fatal.is_some(), is_silent);
    }
}

#[test]
fn a_clustered_broker_without_registered_log_dirs_exits_when_one_fails() {
    let rig = node(&[]);
    let identity = &rig.running().identity;
    for brokers_count in [1, 2] {
        let mut replay = Replay::new(Image::empty());
        (1..=brokers_count).for_each(|id| replay.apply(&broker(id, false)).unwrap());
        replay.advance(Provenance { last: Offset(3), epoch: LeaderEpoch(1), timestamp: rig.now().wall });
        let mut first = Node::new(CoreId(0), identity.clone(), Rng::new(1));
        first.image = replay.publish().unwrap().0.into();
        let mut effects = Effects::default();
        Lifecycle::new(identity.clone()).on_dir_failed(rig.now(), &first, 1, &mut effects);
        assert_eq!(effects.list.iter().any(|effect| matches!(effect, Effect::Fatal(_))), brokers_count == 2);
    }
}

#[test]
fn a_log_dir_assignment_is_rolled_back_before_the_metadata_shows_it() {
    let rig = node(&[]);
    let identity = std::sync::Arc::clone(&rig.running().identity);
    let key = PartitionKey { topic: uuid(1), partition: PartitionIndex(0) };
    let directories = Some(vec![identity.dirs[0].id]);
    let named = PartitionChange { directories, ..PartitionChange::of(key.topic, key.partition) };
    let mut replay = Replay::new(Image::empty());
    for record in [
        Record::Topic { name: "t".into(), id: key.topic },
        partition(1, 0, &[1], &[1], 1),
        Record::PartitionChange(Box::new(named)),
    ] {
        replay.apply(&record).unwrap();
    }
    replay.advance(Provenance { last: Offset(3), epoch: LeaderEpoch(1), timestamp: rig.now().wall });
    let mut first = Node::new(CoreId(0), identity.clone(), Rng::new(1));
    first.image = replay.publish().unwrap().0.into();
    let mut assignments = Assignments::new(identity);
    assignments.on_replica_placed(key, Some(0));
    assignments.tick(rig.now(), &mut first, &mut Effects::default());
    assert!(assignments.deadline() < Mono::NEVER, "it is still to be told");
}

#[test]
fn a_consumer_at_the_tail_reads_every_record_across_a_move() {
    let mut rig = node(&[]);
    create(&mut rig, "t");
    let [here, there] = there_and_back(&mut rig);
    for (offset, dir) in (0..).zip([there, here, there]) {
        assert_eq!(offsets_from(&mut rig, 0), Vec::from_iter(0..offset));
        rig.produce_sized("t", 0, 100);
        let before = rig.seen().tail_ranges_count;
        assert_eq!(offsets_from(&mut rig, offset), [offset]);
        assert_eq!(rig.seen().tail_ranges_count, before + 1);
        assert_eq!(alter(&mut rig, dir, "t"), 0);
        rig.pass(2_000);
        assert_eq!(places(&mut rig), [dir]);
    }
}
