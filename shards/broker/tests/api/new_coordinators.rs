//! Requests for a coordinator whose topic or log is being created.

use metadata::records::Record;
use protocol::client::describe_transactions::DescribeTransactionsRequest;
use protocol::client::find_coordinator::FindCoordinatorRequest;
use protocol::client::offset_fetch::OffsetFetchRequest;
use protocol::client::read_share_group_state_summary::{
    PartitionData, ReadShareGroupStateSummaryRequest, ReadStateSummaryData,
};
use sim::assemble::Shape;
use sim::rig::Rig;
use sim::rig::records::{broker, partition_in, uuid};

/// Returns the error code once the response has come.
type Pending = Box<dyn Fn(&mut Rig) -> Option<i16>>;

/// The topic, a first request, and the error code from its coordinator.
type Use = (&'static str, fn(&mut Rig) -> Pending, i16);

/// By key type.
const USES: [Use; 3] = [
    ("__consumer_offsets", fetch_offsets, 0),
    ("__transaction_state", describe_transaction, 105),
    ("__share_group_state", read_share_state, 3),
];

fn fetch_offsets(rig: &mut Rig) -> Pending {
    let sent = rig.send(7, &OffsetFetchRequest { group_id: "g".into(), topics: None, ..Default::default() });
    Box::new(move |rig| Some(rig.take_response(sent)?.error_code))
}

fn describe_transaction(rig: &mut Rig) -> Pending {
    let sent = rig.send(0, &DescribeTransactionsRequest { transactional_ids: vec!["x".into()] });
    Box::new(move |rig| Some(rig.take_response(sent)?.transaction_states[0].error_code))
}

fn read_share_state(rig: &mut Rig) -> Pending {
    let topics = vec![ReadStateSummaryData { topic_id: uuid(9), partitions: vec![PartitionData::default()] }];
    let sent = rig.send(1, &ReadShareGroupStateSummaryRequest { group_id: "g".into(), topics });
    Box::new(move |rig| Some(rig.take_response(sent)?.results[0].partitions[0].error_code))
}

fn find(rig: &mut Rig, key_type: i8) -> Pending {
    let coordinator_keys = vec![format!("g:{}:0", uuid(9)).into()];
    let sent = rig.send(6, &FindCoordinatorRequest { key_type, coordinator_keys, ..Default::default() });
    Box::new(move |rig| Some(rig.take_response(sent)?.coordinators[0].error_code))
}

/// A broker whose jobs are held since before it got the topic.
fn creating(topic: &str, shards: u16) -> Rig {
    let mut rig = Rig::shards_of(Shape { shards, ..Shape::default() });
    rig.hold().jobs = true;
    rig.topic(topic, 1, 3);
    rig
}

#[test]
fn find_coordinator_waits_for_the_topic_that_it_creates() {
    for (key_type, (topic, ..)) in (0..).zip(USES) {
        let mut rig = Rig::shards(&[]);
        let pending = [find(&mut rig, key_type), find(&mut rig, key_type)];
        rig.pass(900);
        assert_eq!(pending.each_ref().map(|pending| pending(&mut rig)), [None, None]);
        assert_eq!(rig.take_controller_requests().len(), 1);
        rig.topic(topic, 1, 1);
        rig.pass(10);
        assert_eq!(pending.map(|pending| pending(&mut rig)), [Some(0), Some(0)]);
    }
}

#[test]
fn a_silent_controller_delays_find_coordinator_only_once() {
    let mut rig = Rig::shards(&[]);
    let pending = find(&mut rig, 0);
    rig.pass(1_010);
    assert_eq!(pending(&mut rig), Some(15));
    assert_eq!(find(&mut rig, 0)(&mut rig), Some(15));
}

#[test]
fn find_coordinator_does_not_wait_for_a_topic_that_the_controller_rejects() {
    let mut shape = Shape::default();
    shape.props.push(("offsets.topic.replication.factor", "3".to_owned()));
    let mut rig = Rig::node(shape);
    let pending = find(&mut rig, 0);
    rig.pass(100);
    assert_eq!(pending(&mut rig), Some(15));
    assert_eq!(find(&mut rig, 0)(&mut rig), Some(15));
}

#[test]
fn the_first_request_to_a_coordinator_waits_for_its_log() {
    for (topic, send, code) in USES {
        for shards in [1, 3] {
            let mut rig = creating(topic, shards);
            let pending = send(&mut rig);
            rig.pass(1_900);
            assert_eq!(pending(&mut rig), None, "{topic}");
            rig.run_jobs();
            assert_eq!(pending(&mut rig), Some(code), "{topic}");
        }
    }
}

#[test]
fn a_disk_that_hangs_delays_requests_to_a_coordinator_only_once() {
    for (topic, send, _) in USES {
        let mut rig = creating(topic, 2);
        let pending = send(&mut rig);
        rig.pass(2_030);
        assert_eq!(pending(&mut rig), Some(16), "{topic}");
        assert_eq!(send(&mut rig)(&mut rig), Some(16), "{topic}");
    }
}

#[test]
fn requests_that_wait_for_a_coordinator_are_rejected_when_the_broker_loses_its_partition() {
    for record in [partition_in(1, 1, 0, &[1, 2], &[2], 2), Record::RemoveTopic { id: uuid(1) }] {
        let mut rig = Rig::shards(&[]);
        rig.hold().jobs = true;
        let topic = Record::Topic { name: "__consumer_offsets".into(), id: uuid(1) };
        rig.apply(&[broker(2, false), topic, partition_in(0, 1, 0, &[1, 2], &[1, 2], 1)]);
        let pending = fetch_offsets(&mut rig);
        assert_eq!(pending(&mut rig), None);
        rig.apply(&[record]);
        rig.pass(30);
        assert_eq!(pending(&mut rig), Some(16));
    }
}
