//! Full queues reject further entries and count them, and a large request does not hold up its shard.

use std::sync::Arc;

use broker::coordinators::markers::PendingMarker;
use broker::coordinators::remote::Remote;
use broker::messages::effect::{Effect, Effects};
use broker::messages::ids::{CoreId, Issuer, ListenerId, Requester, RequesterKind};
use broker::messages::mesh::Mesh;
use broker::messages::partition::ShardResponse;
use broker::messages::peer::{Address, Peer, PeerError};
use broker::node::Node;
use broker::peers;
use broker::peers::links::Links;
use coordinator::messages::Marker;
use protocol::client::api_versions::ApiVersionsRequest;
use protocol::client::create_topics::CreateTopicsRequest;
use protocol::client::metadata::{MetadataRequest, MetadataRequestTopic};
use protocol::client::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use protocol::records::BatchBuilder;
use protocol::{BrokerId, ErrorCode, Mono, Offset, ProducerEpoch, ProducerId, Rng};
use sim::assemble::Shape;
use sim::rig::Rig;
use sim::rig::reports::rejected_counts;

fn node() -> Node {
    Node::new(CoreId(0), Arc::clone(&Rig::shards(&[]).running().identity), Rng::new(1))
}

#[test]
fn requests_beyond_the_inter_broker_queue_limit_are_rejected_and_counted() {
    for (ports_count, expected) in [(1, (4, 0)), (4_099, (0, 3))] {
        let mut node = node();
        let mut effects = Effects::default();
        for number in 0..4_100 {
            let peer = Peer::Voter(Arc::new(Address { host: "h".to_owned(), port: number % ports_count }));
            peers::send(&mut node, Issuer::Quorum, peer, &ApiVersionsRequest::default(), None, &mut effects)
                .unwrap();
        }
        Links::default().finish(Mono(0), &mut node, &mut effects);
        assert_eq!((node.metrics.rejected.peer_requests, node.metrics.rejected.peer_connections), expected);
        effects.list.retain(|effect| {
            matches!(effect, Effect::PeerResponse { result: Err(PeerError::Unreachable), .. })
        });
        assert_eq!(effects.list.len() as u64, expected.0 + expected.1);
    }
}

#[test]
fn markers_beyond_the_limit_per_broker_are_rejected_and_counted() {
    let mut node = node();
    let mut remote = Remote::default();
    let requester =
        Requester { kind: RequesterKind::Internal(node.token(Issuer::Coordinator)), row: 0, core: CoreId(0) };
    let marker = Marker {
        producer_id: ProducerId(1),
        producer_epoch: ProducerEpoch(0),
        coordinator_epoch: 0,
        is_committed: true,
        transaction_version: 2,
    };
    for partition in 0..=65_536 {
        remote.push_marker(
            &mut node,
            requester,
            BrokerId(2),
            PendingMarker { topic: "t".into(), partition, marker },
        );
    }
    assert_eq!(node.metrics.rejected.transaction_requests, 1);
    let sent = node.outbox.make_contiguous();
    assert!(matches!(
        sent,
        [(_, Mesh::Response { response: ShardResponse::WriteMarker(ErrorCode::NetworkException, _), .. })]
    ));
}

#[test]
fn auto_creations_beyond_the_in_flight_limit_are_counted() {
    let mut rig = Rig::shards(&[]);
    for (numbers, expected) in [(0..10_000, (20, 0)), (9_990..10_002, (0, 2))] {
        let topic =
            |number| MetadataRequestTopic { name: Some(format!("t{number}").into()), ..Default::default() };
        let topics = Some(numbers.map(topic).collect());
        rig.request_and_wait(
            12,
            &MetadataRequest { topics, allow_auto_topic_creation: true, ..Default::default() },
        );
        assert_eq!(
            (rig.take_controller_requests().len(), rejected_counts(&rig, 0).topic_creations),
            expected
        );
    }
}

#[test]
fn requests_beyond_the_controller_queue_limit_are_counted() {
    let mut rig = Rig::quorum(Shape::default());
    rig.hold().jobs = true;
    rig.restart();
    for _ in 0..1_026 {
        rig.forward(7, &CreateTopicsRequest::default());
    }
    assert_eq!(rejected_counts(&rig, 1).controller_requests, 2);
}

#[test]
fn rest_of_a_large_produce_is_checked_in_a_job_that_no_later_request_overtakes() {
    let mut rig = Rig::shards(&[]);
    rig.topic("t", 1, 5);
    let request = |rig: &Rig, indexes: std::ops::Range<i32>, size: usize| {
        let partition = |index| {
            let mut batch = BatchBuilder::new(Offset(0));
            batch.append(rig.now().wall, None, Some(&vec![b'v'; size]), []);
            let mut records = batch.finish();
            records[100] ^= u8::from(index == 3);
            PartitionProduceData { index, records: Some(records.into()) }
        };
        let partition_data = indexes.map(partition).collect();
        let topic_data = vec![TopicProduceData { name: "t".into(), partition_data, ..Default::default() }];
        ProduceRequest { transactional_id: None, acks: 1, timeout_ms: 1000, topic_data }
    };
    let large = request(&rig, 0..5, 750_000);
    let later = request(&rig, 4..5, 100);
    let conn = rig.connect(0, ListenerId(0));
    rig.hold().jobs = true;
    let sent = [rig.send_over(conn, 9, &large), rig.send_over(conn, 9, &later)];
    assert!(rig.take_response(sent[0]).is_none());
    rig.produce("t", 2, rig.now().wall.0);
    rig.run_jobs();
    let results = sent.map(|sent| {
        let response = rig.take_response(sent).expect("the job has run");
        let partitions = response.responses[0].partition_responses.iter();
        partitions.map(|partition| (partition.error_code, partition.base_offset)).collect::<Vec<_>>()
    });
    let corrupt = (ErrorCode::CorruptMessage.code(), -1);
    assert_eq!(results, [vec![(0, 0), (0, 0), (0, 1), corrupt, (0, 0)], vec![(0, 1)]]);
}
