//! Shutdown during other work: it completes, and marks a log dir as clean only if it is.

use broker::messages::ids::ListenerId;
use metadata::records::Record;
use protocol::client::create_topics::{CreatableTopic, CreateTopicsRequest};
use protocol::client::fetch::{FetchPartition, FetchRequest, FetchTopic};
use sim::assemble::Shape;
use sim::faults::Kind;
use sim::rig::Rig;
use sim::rig::numbered::{code, produce};
use sim::rig::records::uuid;

const LOG: &str = "t-0/00000000000000000000.log";
const MARKER: &str = ".kafka_cleanshutdown";

/// A topic with three single-record batches.
fn with_records() -> Rig {
    let mut rig = Rig::shards(&[]);
    rig.topic("t", 1, 1);
    (0..3).for_each(|at| rig.produce("t", 0, 1_700_000_000_000 + at));
    rig
}

#[test]
fn shutdown_completes_once_a_corruption_scan_ends() {
    let mut rig = with_records();
    rig.restart();
    let mut bytes = rig.read(LOG).expect("the log is there");
    let second = bytes.len() / 3;
    bytes[second + 8] ^= 0x40;
    rig.write(LOG, &bytes);
    rig.hold().jobs = true;
    let partition = FetchPartition {
        fetch_offset: 1,
        partition_max_bytes: 1 << 20,
        current_leader_epoch: -1,
        last_fetched_epoch: -1,
        ..Default::default()
    };
    let topics = vec![FetchTopic { topic: "t".into(), partitions: vec![partition], ..Default::default() }];
    let fetch = FetchRequest { replica_id: -1, max_bytes: 1 << 20, topics, ..Default::default() };
    let sent = rig.send(11, &fetch);
    assert_eq!(rig.take_response(sent), None, "the damage is being measured");
    rig.close();
    rig.run_jobs();
    assert!(rig.read(MARKER).is_some());
}

#[test]
fn shutdown_continues_when_pending_log_opens_fail() {
    let mut rig = with_records();
    rig.hold().jobs = true;
    // The topic has as many logs as the broker opens concurrently.
    rig.topic("u", 2, 8);
    rig.close();
    rig.apply(&[Record::RemoveTopic { id: uuid(2) }]);
    rig.run_jobs();
    assert!(rig.read(MARKER).is_some());
}

#[test]
fn shutdown_does_not_mark_a_dir_with_an_unrecovered_log_clean() {
    let mut rig = with_records();
    rig.hold().jobs = true;
    rig.restart();
    rig.fail_always(Kind::Change, "t-0");
    rig.run_jobs();
    assert_eq!(rig.lines("failed to open log for lack of a resource"), 1);
    rig.close();
    rig.heal();
    assert_eq!(rig.read(MARKER), None);
}

#[test]
fn a_topic_deleted_while_its_log_closes_stays_deleted() {
    let mut rig = with_records();
    rig.hold().jobs = true;
    rig.close();
    rig.apply(&[Record::RemoveTopic { id: uuid(1) }]);
    rig.run_jobs();
    let names = rig.names("");
    assert!(names.iter().any(|name| name.starts_with("t-0.") && name.ends_with("-delete")), "{names:?}");
    assert!(rig.read(MARKER).is_some());
}

#[test]
fn shutdown_closes_a_log_under_continuous_writes() {
    let mut rig = with_records();
    rig.hold().appends = true;
    let first = produce(&mut rig, 1, 1_000);
    rig.close();
    let next = produce(&mut rig, 1, 1_000);
    assert_eq!(code(&mut rig, next), Some(6), "nothing is begun any more");
    rig.release();
    assert_eq!(code(&mut rig, first), Some(0));
    assert!(rig.read(MARKER).is_some());
}

#[test]
fn shutdown_responds_to_a_produce_in_flight_and_closes_the_connection_of_a_pending_fetch() {
    let mut rig = Rig::node(Shape { shards: 2, ..Shape::default() });
    let topics = vec![CreatableTopic {
        name: "t".into(),
        num_partitions: 1,
        replication_factor: 1,
        ..Default::default()
    }];
    rig.request_and_wait(7, &CreateTopicsRequest { topics, timeout_ms: 9_000, ..Default::default() });
    rig.pass(100);
    let partition = FetchPartition { partition_max_bytes: 1 << 20, ..Default::default() };
    let topics = vec![FetchTopic { topic: "t".into(), partitions: vec![partition], ..Default::default() }];
    let fetch = FetchRequest { max_wait_ms: 60_000, min_bytes: 1 << 20, topics, ..Default::default() };
    let fetches = [0, 1].map(|core| {
        let conn = rig.connect(core, ListenerId(0));
        rig.send_over(conn, 11, &fetch)
    });
    rig.hold().appends = true;
    let in_flight = produce(&mut rig, 1, 1_000);
    rig.begin_stop();
    rig.until("the fetches are closed", |rig| fetches.iter().all(|sent| rig.is_closed(*sent)));
    assert_eq!(fetches.map(|sent| rig.take_response(sent)), [None, None]);
    let late = rig.connect(0, ListenerId(0));
    let late = rig.send_over(late, 11, &fetch);
    assert!(rig.is_closed(late) && !rig.is_closed(in_flight));
    rig.release();
    assert_eq!(code(&mut rig, in_flight), Some(0));
    assert!(rig.is_closed(in_flight));
}

/// A node that restarts after a clean shutdown, while the test keeps its background jobs from running.
fn restarting() -> Rig {
    let mut rig = Rig::node(Shape::default());
    rig.stop();
    rig.hold().jobs = true;
    rig.restart_unready();
    rig
}

#[test]
fn a_stop_at_any_step_of_a_start_leaves_the_clean_shutdown_marker() {
    for steps in 0.. {
        let mut rig = restarting();
        for _ in 0..steps {
            rig.until("it has a job", |rig| rig.running().held_jobs() > 0 || rig.running().ready);
            if rig.running().ready {
                return assert_eq!(rig.read(MARKER), None);
            }
            rig.run_job(0);
        }
        rig.begin_stop();
        rig.run_jobs();
        rig.stop();
        assert!(rig.read(MARKER).is_some(), "after {steps} jobs");
    }
}
