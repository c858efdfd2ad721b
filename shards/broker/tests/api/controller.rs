//! Requests that are forwarded to the controller unchanged.

use broker::messages::peer::PeerError;
use protocol::client::create_topics::{
    CreatableTopic, CreatableTopicResult, CreateTopicsRequest, CreateTopicsResponse,
};
use protocol::client::delete_topics::{DeleteTopicsRequest, DeleteTopicsResponse};
use protocol::client::unregister_broker::UnregisterBrokerRequest;
use protocol::{ApiKey, Message};

use sim::assemble::Shape;
use sim::rig::Rig;
use sim::rig::clients::{PLAIN, encode};

fn create() -> CreateTopicsRequest<'static> {
    CreateTopicsRequest {
        topics: vec![CreatableTopic {
            name: "t".into(),
            num_partitions: 1,
            replication_factor: 1,
            ..Default::default()
        }],
        ..Default::default()
    }
}

#[test]
fn forwarding_preserves_request_and_response_in_every_version() {
    for version in 2..=7 {
        let mut rig = Rig::shards(&[]);
        let sent = rig.send(version, &create());
        let (pending, passed) = rig.take_controller_requests().pop().expect("it goes on");
        assert_eq!(
            (passed.key, passed.version, &passed.body[..]),
            (ApiKey::CreateTopics.code(), version, &encode(version, &create())[..])
        );
        let client = passed.client.expect("it is a client's");
        assert_eq!((&*client.principal, &*client.id), ("User:ANONYMOUS", "rig"));
        assert_eq!(client.address.ip().to_string(), "127.0.0.9");
        let controller_response = CreateTopicsResponse {
            topics: vec![CreatableTopicResult { name: "t".into(), error_code: 36, ..Default::default() }],
            ..Default::default()
        };
        rig.respond_as_controller(pending, version, &controller_response);
        assert_eq!(rig.body(sent), Some(encode(version, &controller_response)));
    }
    for version in 1..=6 {
        let mut rig = Rig::shards(&[]);
        let request = DeleteTopicsRequest { timeout_ms: 1, ..Default::default() };
        let sent = rig.send(version, &request);
        let (pending, _) = rig.take_controller_requests().pop().expect("it goes on");
        rig.respond_as_controller(pending, version, &DeleteTopicsResponse::default());
        assert_eq!(rig.take_response(sent), Some(DeleteTopicsResponse::default()));
    }
}

#[test]
fn forwarding_retries_for_a_minute_without_a_controller() {
    let mut rig = Rig::shards(&[]);
    let waiting = rig.send(7, &create());
    let mut sent = 0;
    for _ in 0..700 {
        for (pending, _) in rig.take_controller_requests() {
            sent += 1;
            let error = if sent % 2 == 0 { PeerError::Unreachable } else { PeerError::Disconnected };
            rig.controller_fails(pending, error);
        }
        rig.pass(100);
    }
    assert!((500..=601).contains(&sent), "{sent}");
    let response = rig.take_response(waiting).expect("an answer");
    assert_eq!((&*response.topics[0].name, response.topics[0].error_code), ("t", 7));
}

#[test]
fn a_malformed_or_unsupported_forwarded_request_closes_the_connection() {
    let mut rig = Rig::shards(&[]);
    let body = encode(7, &create());
    let conn = rig.connect(0, PLAIN);
    let torn = rig.send_body(conn, ApiKey::CreateTopics, 7, &body[..body.len() - 3]);
    assert!(rig.is_closed(torn) && rig.take_controller_requests().is_empty());
    let sent = rig.send(7, &create());
    let (pending, _) = rig.take_controller_requests().pop().expect("it goes on");
    rig.controller_fails(pending, PeerError::Unsupported);
    assert!(rig.is_closed(sent));
}

#[test]
fn a_broker_that_is_unregistered_while_it_runs_registers_again() {
    let mut rig = Rig::node(Shape::default());
    assert_eq!(rig.request(7, &create()).topics[0].error_code, 0);
    rig.pass(100);
    rig.produce("t", 0, 1);
    assert_eq!(rig.request(0, &UnregisterBrokerRequest { broker_id: 1 }).error_code, 0);
    rig.pass(5_000);
    rig.produce("t", 0, 2);
    rig.stop();
}

#[test]
fn only_client_apis_are_forwarded() {
    let mut rig = Rig::shards(&[]);
    for key in [ApiKey::AllocateProducerIds, ApiKey::BrokerHeartbeat, ApiKey::AlterPartition] {
        let conn = rig.connect(0, PLAIN);
        let sent = rig.send_body(conn, key, 0, &[0; 64]);
        assert!(rig.is_closed(sent), "{key:?}");
    }
    assert_eq!(<CreateTopicsRequest<'_> as Message<'_>>::NAME, "CreateTopicsRequest");
}
