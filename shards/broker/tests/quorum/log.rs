//! The metadata log: full disks, snapshots, retention, restarts.

use protocol::client::create_topics::{CreatableTopic, CreateTopicsRequest};
use protocol::client::delete_topics::DeleteTopicsRequest;
use protocol::records::Batches;
use protocol::{LeaderEpoch, Offset};

use crate::replicas::{beat, register};
use sim::assemble::Shape;
use sim::faults::{Kind, Reason};
use sim::rig::Rig;

use crate::files::{LOG, epoch, files, log_end, snapshots};

const SNAPSHOT_BYTES: &str = "metadata.log.max.record.bytes.between.snapshots";
const SNAPSHOT_INTERVAL: &str = "metadata.log.max.snapshot.interval.ms";

pub fn create(name: &str) -> CreateTopicsRequest<'static> {
    CreateTopicsRequest {
        topics: vec![CreatableTopic {
            name: name.to_owned().into(),
            num_partitions: 1,
            replication_factor: 1,
            ..Default::default()
        }],
        timeout_ms: 1000,
        validate_only: false,
    }
}

pub fn created(rig: &mut Rig, name: &str) -> bool {
    let sent = rig.forward(7, &create(name));
    rig.take_response(sent).is_some_and(|response| response.topics[0].error_code == 0)
}

fn has_topic(rig: &Rig, name: &str) -> bool {
    rig.published().is_some_and(|published| published.image.topic_named(name).is_some())
}

#[test]
fn metadata_changes_wait_on_a_full_disk_and_commit_once_space_is_free() {
    let mut rig = Rig::quorum(Shape::default());
    register(&mut rig);
    assert!(created(&mut rig, "before"));
    rig.fill();
    let tokens = ["one", "two"].map(|name| rig.forward(7, &create(name)));
    rig.pass(5_000);
    assert!(!has_topic(&rig, "one"), "nothing is published that is not on the disk");
    assert!(tokens.iter().all(|token| rig.take_response(*token).is_none()));
    assert_eq!(
        rig.seen().lines.iter().filter(|line| line.contains("is full")).count(),
        1,
        "an operator is told once, not at every attempt"
    );
    rig.heal();
    rig.pass(1_000);
    for token in tokens {
        let response = rig.take_response(token).expect("it is answered");
        assert_eq!(response.topics[0].error_code, 0);
    }
    assert!(has_topic(&rig, "one") && has_topic(&rig, "two"));
    rig.restart();
    assert!(has_topic(&rig, "before") && has_topic(&rig, "one") && has_topic(&rig, "two"));
}

#[test]
fn a_sync_without_a_descriptor_is_retried() {
    let mut rig = Rig::quorum(Shape::default());
    register(&mut rig);
    rig.fail_next(Kind::Sync, "__cluster_metadata-0", Reason::NoDescriptor);
    let sent = rig.forward(7, &create("late"));
    assert!(rig.take_response(sent).is_none());
    rig.pass(1_000);
    assert_eq!(rig.take_response(sent).expect("it is answered").topics[0].error_code, 0);
}

#[test]
fn shutdown_on_a_full_disk_drops_unwritten_records() {
    let mut rig = Rig::quorum(Shape::default());
    register(&mut rig);
    let end = log_end(&rig);
    rig.fill();
    let token = rig.forward(7, &create("never"));
    rig.stop_quorum();
    rig.pass(100);
    rig.heal();
    rig.pass(1_000);
    assert!(rig.running().is_stopped(), "it does not wait for space to stop");
    assert!(rig.take_response(token).is_none());
    assert_eq!(log_end(&rig), end);
}

#[test]
fn a_start_on_a_full_disk_waits_for_space_to_vote() {
    let mut rig = Rig::quorum(Shape::default());
    register(&mut rig);
    rig.fill();
    rig.restart();
    rig.pass(2_000);
    assert!(rig.published().is_none());
    assert_eq!(rig.lines("metadata log dir is full"), 1);
    rig.heal();
    rig.pass(2_000);
    assert!(rig.published().is_some());
    assert_eq!(epoch(&rig), LeaderEpoch(2));
}

#[test]
fn the_metadata_log_is_preallocated_in_steps() {
    let mut rig = Rig::quorum(Shape { metadata_segment_bytes: Some(64 << 20), ..Shape::default() });
    register(&mut rig);
    assert_eq!(kept(&rig), (0, 4 << 20));
    for round in 0..100 {
        let topics = (0..100).map(|n| create(&format!("t{round}-{n}-{}", "x".repeat(180))).topics.remove(0));
        let request =
            CreateTopicsRequest { topics: topics.collect(), timeout_ms: 1000, validate_only: false };
        let token = rig.forward(7, &request);
        assert!(rig.take_response(token).is_some());
    }
    assert_eq!(kept(&rig), (0, 8 << 20), "the next step is kept once half is used");
}

/// The start and end position of the metadata log's contiguous preallocated range. Also checks that each
/// preallocation is small, since a nearly full disk rejects a large one as a whole.
fn kept(rig: &Rig) -> (u64, u64) {
    let allocated = &rig.running().seen.allocated;
    let first = allocated.first().expect("some is kept").0;
    let end = allocated.iter().fold(first, |end, &(from, len)| {
        assert_eq!(from, end);
        assert!(len <= 128 << 10);
        from + len
    });
    (first, end)
}

#[test]
fn snapshots_are_taken_by_bytes_and_time_and_startup_loads_the_newest() {
    let mut rig = Rig::quorum(Shape::with(&[(SNAPSHOT_BYTES, "2000")]));
    register(&mut rig);
    for n in 0..30 {
        assert!(created(&mut rig, &format!("t{n}")));
    }
    let by_bytes = snapshots(&rig);
    assert!(by_bytes.len() == 3, "30 topics take more than 2,000 bytes twice: {by_bytes:?}");
    let mut rig = Rig::quorum(Shape::with(&[(SNAPSHOT_INTERVAL, "3000")]));
    register(&mut rig);
    assert!(created(&mut rig, "t"));
    rig.pass(10_000);
    let by_time = snapshots(&rig);
    assert!((3..=5).contains(&by_time.len()), "one in three seconds, and the format's: {by_time:?}");
    let names = vec!["t".into()];
    let token =
        rig.forward(5, &DeleteTopicsRequest { topic_names: names, timeout_ms: 1000, ..Default::default() });
    let response = rig.take_response(token).expect("it is answered");
    assert_eq!(response.responses[0].error_code, 0);
    rig.restart();
    assert!(!has_topic(&rig, "t"), "what is behind the snapshot counts too");
    assert!(rig.published().expect("an image").image.brokers.len() == 1);
}

#[test]
fn retention_removes_old_snapshots_and_the_segments_before_them() {
    let mut rig = Rig::quorum(Shape {
        metadata_segment_bytes: Some(2_000),
        ..Shape::with(&[(SNAPSHOT_INTERVAL, "2000"), ("metadata.max.retention.ms", "5000")])
    });
    let broker_epoch = register(&mut rig);
    for n in 0..60 {
        assert!(created(&mut rig, &format!("t{n}")));
        beat(&mut rig, broker_epoch);
        rig.pass(500);
    }
    let snapshots = snapshots(&rig);
    assert!(snapshots[0] > 0 && (2..=6).contains(&snapshots.len()), "only the young stay: {snapshots:?}");
    let segments: Vec<String> = files(&rig).into_iter().filter(|name| name.ends_with(".log")).collect();
    let first: i64 = segments[0][..20].parse().expect("a number");
    assert!(first > 0, "{segments:?}");
    assert!(
        first <= snapshots[0],
        "everything behind the oldest snapshot is there: {segments:?} {snapshots:?}"
    );
    let renamed = |rig: &Rig| files(rig).contains(&"00000000000000000000.log.deleted".to_owned());
    assert!(renamed(&rig));
    for _ in 0..12 {
        rig.pass(5_000);
        beat(&mut rig, broker_epoch);
    }
    assert!(!renamed(&rig), "renamed files go after a minute: {:?}", files(&rig));
    rig.restart();
    assert!((0..60).all(|n| has_topic(&rig, &format!("t{n}"))));
    register(&mut rig);
    assert!(created(&mut rig, "after"));
}

#[test]
fn a_snapshot_is_retried_after_a_full_disk() {
    let mut rig = Rig::quorum(Shape::with(&[(SNAPSHOT_BYTES, "600")]));
    register(&mut rig);
    assert!(created(&mut rig, "t0"));
    let before = snapshots(&rig);
    rig.fill();
    let token = rig.forward(7, &create("t1"));
    rig.pass(1_000);
    rig.heal();
    rig.pass(1_000);
    assert!(rig.take_response(token).is_some());
    for n in 2..12 {
        assert!(created(&mut rig, &format!("t{n}")));
    }
    assert!(snapshots(&rig).len() > before.len());
}

#[test]
fn every_restart_begins_a_new_epoch_with_a_leader_change_record() {
    let mut rig = Rig::quorum(Shape::default());
    register(&mut rig);
    for number in 1..5 {
        assert_eq!(epoch(&rig), LeaderEpoch(number));
        let end = log_end(&rig);
        rig.restart();
        assert!(rig.published().is_some());
        // Each start appends a LeaderChange record and a new controller registration. The first restart also
        // fences the previous broker incarnation.
        assert_eq!(log_end(&rig), Offset(end.0 + 2 + i64::from(number == 1)));
    }
}

#[test]
fn no_op_records_follow_metadata_max_idle_interval_ms() {
    for (interval, expected) in [("500", 16), ("2000", 4), ("0", 0)] {
        let mut rig = Rig::quorum(Shape::with(&[("metadata.max.idle.interval.ms", interval)]));
        register(&mut rig);
        let end = log_end(&rig);
        // This is shorter than the broker session timeout, so no other records are written.
        rig.pass(8_000);
        let written = log_end(&rig).0 - end.0;
        assert!((expected - 1..=expected).contains(&written), "every {interval} ms: {written}");
    }
}

#[test]
fn mid_log_corruption_fails_startup_and_a_torn_tail_is_truncated_and_logged() {
    let mut rig = Rig::quorum(Shape::default());
    register(&mut rig);
    for n in 0..5 {
        assert!(created(&mut rig, &format!("t{n}")));
    }
    let intact = rig.read(LOG).expect("it is there");
    let flipped = |name: &[u8]| {
        let at = intact.windows(name.len()).position(|bytes| bytes == name).expect("it was written");
        let mut bytes = intact.clone();
        bytes[at] ^= 1;
        bytes
    };
    rig.write(LOG, &flipped(b"t2"));
    rig.restart();
    let why = rig.running().fatal.clone().expect("it does not start");
    assert!(why.contains("the metadata log is corrupt: offsets"), "{why}");
    assert_eq!(rig.read(LOG).map(|bytes| bytes.len()), Some(intact.len()));
    rig.write(LOG, &intact[..intact.len() - 1]);
    rig.restart();
    let lines = &rig.seen().lines;
    assert!(lines.iter().any(|line| line.contains("truncated the corrupt tail")), "{lines:?}");
}

/// Thirty topics, and a snapshot that has most of them.
fn thirty_topics() -> Rig {
    let mut rig = Rig::quorum(Shape::with(&[(SNAPSHOT_BYTES, "2000")]));
    register(&mut rig);
    assert!((0..30).all(|n| created(&mut rig, &format!("t{n}"))));
    rig
}

#[test]
fn corruption_that_a_snapshot_covers_loses_nothing() {
    for is_rebooted in [false, true] {
        let mut rig = thirty_topics();
        let mut bytes = rig.read(LOG).expect("it is there");
        let at = bytes.windows(2).position(|bytes| bytes == b"t2").expect("it was written");
        bytes[at] ^= 1;
        rig.write(LOG, &bytes);
        rig.is_rebooted = is_rebooted;
        rig.restart();
        assert_eq!(
            rig.lines("metadata log is corrupt in a range that a snapshot covers; using the snapshot"),
            1
        );
        assert!((0..30).all(|n| has_topic(&rig, &format!("t{n}"))), "rebooted: {is_rebooted}");
        register(&mut rig);
        assert!(created(&mut rig, "after"));
        rig.restart();
        assert!(has_topic(&rig, "t2") && has_topic(&rig, "after"));
    }
}

#[test]
fn a_fatal_io_error_names_the_directory_and_the_os_error() {
    let mut rig = thirty_topics();
    rig.fail_next(Kind::Write, LOG, Reason::Broken);
    rig.pass(2_000);
    let dir = rig.path("__cluster_metadata-0");
    let expected =
        format!("failed to write the metadata log in {}: Input/output error (os error 5)", dir.display());
    assert_eq!(rig.running().fatal, Some(expected));
}

#[test]
fn a_metadata_log_that_lost_its_tail_resumes_from_its_snapshot() {
    let mut rig = thirty_topics();
    let bytes = rig.read(LOG).expect("it is there");
    rig.write(LOG, &bytes[..bytes.len() / 4]);
    rig.restart();
    assert_eq!(rig.lines("metadata log ends before its newest snapshot"), 1);
    assert_eq!(rig.running().fatal, None);
    assert!(has_topic(&rig, "t0") && has_topic(&rig, "t9"));
    register(&mut rig);
    assert!(created(&mut rig, "after"));
    rig.restart();
    assert!(has_topic(&rig, "t9") && has_topic(&rig, "after"));
}

#[test]
fn a_corrupt_snapshot_is_skipped_while_the_log_has_its_records() {
    let mut rig = thirty_topics();
    for is_truncated in [true, false] {
        let name = files(&rig).into_iter().rfind(|name| name.ends_with(".checkpoint"));
        let path = format!("__cluster_metadata-0/{}", name.expect("there are snapshots"));
        let mut bytes = rig.read(&path).expect("it is there");
        if is_truncated {
            // Truncates at a batch boundary, as a power loss may do to Kafka's snapshot.
            let sizes = Batches::new(&bytes).map(|batch| batch.expect("a sound one").total_len());
            let last = sizes.last().expect("it has an end");
            bytes.truncate(bytes.len() - last);
        } else {
            let at = bytes.len() / 2;
            bytes[at] ^= 1;
        }
        rig.write(&path, &bytes);
        rig.restart();
        assert_eq!(rig.lines("metadata snapshot is corrupt"), 1, "cut: {is_truncated}");
        assert!((0..30).all(|n| has_topic(&rig, &format!("t{n}"))));
    }
}

#[test]
fn no_metadata_log_write_starts_while_another_is_in_flight() {
    for segment_bytes in [1_000, 1 << 20] {
        let mut rig = Rig::quorum(Shape { metadata_segment_bytes: Some(segment_bytes), ..Shape::default() });
        register(&mut rig);
        assert!(created(&mut rig, "before"));
        rig.hold().appends = true;
        assert!(!created(&mut rig, "t0"));
        rig.hold().appends = false;
        for n in 1..10 {
            assert!(!created(&mut rig, &format!("t{n}")));
        }
        rig.restart();
        assert!(has_topic(&rig, "before") && !has_topic(&rig, "t0"));
    }
}

#[test]
fn the_controllers_log_messages_reach_the_nodes_log() {
    let mut rig = Rig::quorum(Shape::default());
    register(&mut rig);
    assert!(created(&mut rig, "t"));
    assert_eq!(rig.lines("created topic topic=t topic.id="), 1);
}
