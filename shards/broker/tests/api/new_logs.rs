//! Requests for a partition whose log is being created.

use broker::report::{Report, ReportRequest};
use metadata::records::Record;
use protocol::client::delete_records::{DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic};
use protocol::client::describe_log_dirs::{DescribableLogDirTopic, DescribeLogDirsRequest};
use protocol::client::describe_producers::{DescribeProducersRequest, TopicRequest};
use protocol::client::fetch::{FetchPartition, FetchRequest, FetchTopic};
use protocol::client::list_offsets::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};
use protocol::client::offset_for_leader_epoch::{
    OffsetForLeaderEpochRequest, OffsetForLeaderPartition, OffsetForLeaderTopic,
};
use sim::assemble::Shape;
use sim::faults::Kind;
use sim::rig::Rig;
use sim::rig::numbered::{code, produce};
use sim::rig::records::{broker, partition, partition_in, uuid};
use sim::rig::topic::fetch_from;

/// Returns the error code for `t-0` once the response has come.
type Pending = Box<dyn Fn(&mut Rig) -> Option<i16>>;

const WITHOUT_TIMEOUT: [fn(&mut Rig) -> Pending; 4] =
    [|rig| list_offsets(rig, -1), |rig| epoch_end(rig, -1), describe_producers, |rig| fetch(rig, -1)];

fn list_offsets(rig: &mut Rig, replica_id: i32) -> Pending {
    let partitions = vec![ListOffsetsPartition { timestamp: -1, ..Default::default() }];
    let topics = vec![ListOffsetsTopic { name: "t".into(), partitions }];
    let sent = rig.send(7, &ListOffsetsRequest { replica_id, topics, ..Default::default() });
    Box::new(move |rig| Some(rig.take_response(sent)?.topics[0].partitions[0].error_code))
}

fn epoch_end(rig: &mut Rig, replica_id: i32) -> Pending {
    let partitions = vec![OffsetForLeaderPartition::default()];
    let topics = vec![OffsetForLeaderTopic { topic: "t".into(), partitions }];
    let sent = rig.send(4, &OffsetForLeaderEpochRequest { replica_id, topics });
    Box::new(move |rig| Some(rig.take_response(sent)?.topics[0].partitions[0].error_code))
}

fn describe_producers(rig: &mut Rig) -> Pending {
    let topics = vec![TopicRequest { name: "t".into(), partition_indexes: vec![0] }];
    let sent = rig.send(0, &DescribeProducersRequest { topics });
    Box::new(move |rig| Some(rig.take_response(sent)?.topics[0].partitions[0].error_code))
}

fn delete_records(rig: &mut Rig) -> Pending {
    let topics =
        vec![DeleteRecordsTopic { name: "t".into(), partitions: vec![DeleteRecordsPartition::default()] }];
    let sent = rig.send(2, &DeleteRecordsRequest { topics, timeout_ms: 9_000 });
    Box::new(move |rig| Some(rig.take_response(sent)?.topics[0].partitions[0].error_code))
}

fn waiting_fetch() -> FetchRequest<'static> {
    FetchRequest { max_wait_ms: 3_000, min_bytes: 1, ..fetch_from(0, 1 << 20) }
}

fn fetch(rig: &mut Rig, replica_id: i32) -> Pending {
    let sent = rig.send(12, &FetchRequest { replica_id, ..waiting_fetch() });
    Box::new(move |rig| Some(rig.take_response(sent)?.responses[0].partitions[0].error_code))
}

/// A broker whose jobs are held since before it got topic `t`.
fn creating(shards: u16) -> Rig {
    let mut rig = Rig::shards_of(Shape { shards, ..Shape::default() });
    rig.hold().jobs = true;
    rig.topic("t", 1, 1);
    rig
}

fn expired_count(rig: &Rig) -> u64 {
    let reports =
        (0..rig.running().shards()).filter_map(|core| rig.running().look(core, &ReportRequest::Core));
    reports.map(|report| if let Report::Core(it) = report { it.expired.new_log } else { 0 }).sum()
}

#[test]
fn every_request_of_a_client_waits_for_the_log() {
    for (shards, send) in [1, 3].into_iter().flat_map(|shards| {
        WITHOUT_TIMEOUT.into_iter().chain([delete_records as _]).map(move |send| (shards, send))
    }) {
        let mut rig = creating(shards);
        let pending = send(&mut rig);
        rig.pass(1_900);
        assert_eq!(pending(&mut rig), None);
        rig.run_jobs();
        rig.pass(1_200);
        assert_eq!((pending(&mut rig), expired_count(&rig)), (Some(0), 0));
    }
}

#[test]
fn a_disk_that_hangs_delays_requests_without_a_timeout_only_once() {
    for send in WITHOUT_TIMEOUT {
        let mut rig = creating(2);
        let pending = send(&mut rig);
        rig.pass(2_010);
        assert_eq!((pending(&mut rig), expired_count(&rig)), (Some(6), 1));
        assert_eq!((send(&mut rig)(&mut rig), expired_count(&rig)), (Some(6), 2));
    }
}

#[test]
fn requests_with_a_timeout_outlast_the_others() {
    let mut rig = creating(1);
    let produced = produce(&mut rig, 1, 30_000);
    let deletion = delete_records(&mut rig);
    let offsets = list_offsets(&mut rig, -1);
    rig.pass(4_400);
    assert_eq!([code(&mut rig, produced), deletion(&mut rig), offsets(&mut rig)], [None, None, Some(6)]);
    rig.pass(200);
    assert_eq!([code(&mut rig, produced), deletion(&mut rig)], [None, Some(6)]);
    rig.run_jobs();
    assert_eq!((code(&mut rig, produced), expired_count(&rig)), (Some(0), 2));
}

#[test]
fn no_request_of_a_follower_waits() {
    for send in [list_offsets, epoch_end, fetch] {
        let mut rig = creating(1);
        assert_eq!((send(&mut rig, 2)(&mut rig), expired_count(&rig)), (Some(6), 0));
    }
}

#[test]
fn waiting_requests_are_rejected_when_the_broker_loses_the_partition() {
    for record in [partition_in(1, 1, 0, &[1, 2], &[2], 2), Record::RemoveTopic { id: uuid(1) }] {
        let mut rig = Rig::shards(&[]);
        rig.hold().jobs = true;
        let topic = Record::Topic { name: "t".into(), id: uuid(1) };
        rig.apply(&[broker(2, false), topic, partition_in(0, 1, 0, &[1, 2], &[1, 2], 1)]);
        let produced = produce(&mut rig, 1, 30_000);
        let offsets = list_offsets(&mut rig, -1);
        let fetched = fetch(&mut rig, -1);
        assert_eq!([offsets(&mut rig), fetched(&mut rig)], [None, None]);
        rig.apply(&[record]);
        assert_eq!([code(&mut rig, produced), offsets(&mut rig)], [Some(6), Some(6)]);
        assert!(matches!(fetched(&mut rig), Some(3 | 6)));
    }
}

#[test]
fn a_fetch_gets_the_records_of_other_partitions_at_once() {
    let mut rig = Rig::shards(&[]);
    rig.topic("old", 2, 1);
    rig.produce("old", 0, 1_700_000_000_000);
    rig.hold().jobs = true;
    rig.topic("t", 1, 1);
    let mut request = waiting_fetch();
    let partitions = vec![FetchPartition { partition_max_bytes: 999, ..Default::default() }];
    request.topics.push(FetchTopic { topic: "old".into(), partitions, ..Default::default() });
    let response = rig.request(12, &request);
    let rows = response.responses.iter().map(|topic| &topic.partitions[0]);
    assert_eq!(Vec::from_iter(rows.map(|row| (row.error_code, row.high_watermark))), [(0, 0), (0, 1)]);
}

#[test]
fn a_fetch_that_came_before_the_log_gets_its_first_record() {
    for shards in [1, 3] {
        let mut rig = creating(shards);
        let fetched = rig.send(12, &waiting_fetch());
        let abandoned = rig.send(12, &waiting_fetch());
        rig.hang_up(abandoned);
        produce(&mut rig, 1, 30_000);
        rig.run_jobs();
        let response = rig.take_response(fetched).expect("it is woken");
        assert_eq!(response.responses[0].partitions[0].high_watermark, 1);
    }
}

/// No time passes, so no backoff can have ended.
#[test]
fn a_recreated_topic_is_served_as_soon_as_its_directory_name_is_free() {
    let mut rig = Rig::shards_of(Shape { shards: 3, ..Shape::default() });
    rig.topic("t", 1, 1);
    for id in 2..12 {
        rig.hold().jobs = true;
        rig.apply(&[Record::RemoveTopic { id: uuid(id - 1) }]);
        rig.topic("t", id, 1);
        let last = rig.running().held_jobs() - 1;
        rig.run_job(last);
        let produced = produce(&mut rig, 1, 30_000);
        let offsets = list_offsets(&mut rig, -1);
        rig.run_jobs();
        assert_eq!([code(&mut rig, produced), offsets(&mut rig)], [Some(0), Some(0)]);
    }
}

#[test]
fn requests_wait_while_a_deleted_topic_keeps_the_name() {
    let mut rig = Rig::shards(&[]);
    rig.topic("t", 1, 1);
    rig.fail_always(Kind::Change, "");
    rig.apply(&[Record::RemoveTopic { id: uuid(1) }]);
    rig.topic("t", 2, 1);
    rig.pass(100);
    let produced = produce(&mut rig, 1, 30_000);
    let offsets = list_offsets(&mut rig, -1);
    rig.heal();
    rig.pass(1_500);
    assert_eq!([code(&mut rig, produced), offsets(&mut rig)], [Some(0), Some(0)]);
}

#[test]
fn a_log_that_stays_missing_delays_produces_only_once() {
    let blocked = || {
        let mut rig = Rig::shards(&[]);
        rig.topic("t", 1, 1);
        rig.fail_always(Kind::Change, "");
        rig.apply(&[Record::RemoveTopic { id: uuid(1) }]);
        rig.topic("t", 2, 1);
        rig
    };
    for mut rig in [creating(1), blocked()] {
        let first = produce(&mut rig, 1, 30_000);
        rig.pass(9_000);
        let second = produce(&mut rig, 1, 30_000);
        rig.pass(1_010);
        let third = produce(&mut rig, 1, 30_000);
        assert_eq!([first, second, third].map(|sent| code(&mut rig, sent)), [Some(6); 3]);
    }
    let mut rig = blocked();
    rig.pass(1_000);
    let listed = rig.request(4, &DescribeLogDirsRequest { topics: None, ..Default::default() });
    assert!(listed.results[0].topics.is_empty(), "the balancer would wait for it to catch up");
}

/// The shard creates 256 logs at a time, and queues the others.
#[test]
fn describe_log_dirs_lists_queued_logs_whether_or_not_they_are_named() {
    let mut rig = Rig::shards_of(Shape { shards: 1, ..Shape::default() });
    rig.hold().jobs = true;
    let topic = Record::Topic { name: "t".into(), id: uuid(1) };
    let partitions = (0..300).map(|index| partition(1, index, &[1], &[1], 1));
    rig.apply(&Vec::from_iter([topic].into_iter().chain(partitions)));
    let named = vec![DescribableLogDirTopic { topic: "t".into(), partitions: vec![0, 299] }];
    let sent = [None, Some(named)]
        .map(|topics| rig.send(4, &DescribeLogDirsRequest { topics, ..Default::default() }));
    rig.run_jobs();
    let responses = sent.map(|sent| rig.take_response(sent).expect("it responds"));
    assert_eq!(responses.map(|it| it.results[0].topics[0].partitions.len()), [300, 2]);
}

#[test]
fn a_request_that_waits_for_the_log_is_slow_because_of_the_disk() {
    for send in [|rig: &mut Rig| _ = produce(rig, 1, 30_000), |rig: &mut Rig| _ = list_offsets(rig, -1)] {
        let mut rig = creating(2);
        send(&mut rig);
        rig.pass(900);
        rig.run_jobs();
        let line = rig.seen().lines.iter().find(|line| line.contains("slow request")).cloned();
        assert!(line.as_ref().is_some_and(|line| line.contains("cause=disk")), "{line:?}");
    }
}
