//! InitProducerId.

use broker::messages::peer::PeerError;
use protocol::ApiKey;
use protocol::client::allocate_producer_ids::{AllocateProducerIdsRequest, AllocateProducerIdsResponse};
use protocol::client::init_producer_id::{InitProducerIdRequest, InitProducerIdResponse};

use sim::rig::Rig;
use sim::rig::clients::{Sent, decode};

fn init() -> InitProducerIdRequest<'static> {
    InitProducerIdRequest { transactional_id: None, transaction_timeout_ms: 60_000, ..Default::default() }
}

type Started = Sent<InitProducerIdResponse>;

fn start(rig: &mut Rig) -> Started {
    rig.send(5, &init())
}

fn block(rig: &mut Rig, first: i64) {
    let (pending, sent) = rig.take_controller_requests().pop().expect("a block is asked for");
    assert_eq!(sent.key, ApiKey::AllocateProducerIds.code());
    assert!(sent.client.is_none(), "the broker asks for itself");
    let request: AllocateProducerIdsRequest = decode(&sent.body, 0);
    assert_eq!(request.broker_id, 1);
    let response =
        AllocateProducerIdsResponse { producer_id_start: first, producer_id_len: 1000, ..Default::default() };
    rig.respond_as_controller(pending, 0, &response);
}

fn outcome_of(rig: &mut Rig, sent: Started) -> Option<(i16, i64, i16)> {
    let response = rig.take_response(sent)?;
    Some((response.error_code, response.producer_id, response.producer_epoch))
}

#[test]
fn init_producer_id_prefetches_the_next_producer_id_block() {
    let mut rig = Rig::shards(&[]);
    let first = start(&mut rig);
    let second = start(&mut rig);
    assert_eq!(outcome_of(&mut rig, first), None, "it waits for a block");
    block(&mut rig, 5000);
    assert_eq!(outcome_of(&mut rig, first), Some((0, 5000, 0)));
    assert_eq!(outcome_of(&mut rig, second), Some((0, 5001, 0)));
    for version in 0..=5 {
        let id = rig.request(version, &init()).producer_id;
        assert_eq!(id, 5002 + i64::from(version));
    }
    for id in 5008..5900 {
        assert_eq!(rig.request(5, &init()).producer_id, id);
    }
    assert!(rig.take_controller_requests().is_empty());
    rig.request(5, &init());
    block(&mut rig, 9000);
    for id in (5901..6000).chain(9000..9900) {
        assert_eq!(rig.request(5, &init()).producer_id, id);
    }
    assert!(rig.take_controller_requests().is_empty());
}

#[test]
fn init_producer_id_returns_a_retriable_error_without_a_controller() {
    let mut rig = Rig::shards(&[]);
    let sent = start(&mut rig);
    let (pending, _) = rig.take_controller_requests().pop().expect("a block is asked for");
    rig.controller_fails(pending, PeerError::Unreachable);
    assert_eq!(outcome_of(&mut rig, sent), Some((14, -1, -1)));
    let sent = start(&mut rig);
    assert_eq!(outcome_of(&mut rig, sent), Some((14, -1, -1)), "a controller is not asked at once again");
    rig.pass(60);
    let sent = start(&mut rig);
    block(&mut rig, 0);
    assert_eq!(outcome_of(&mut rig, sent), Some((0, 0, 0)));
}

#[test]
fn init_producer_id_rejects_transactions_and_incomplete_producer_identities() {
    let transactional =
        |id: &'static str| InitProducerIdRequest { transactional_id: Some(id.into()), ..init() };
    let cases = [
        (transactional("tx"), 16),
        (transactional(""), 42),
        (InitProducerIdRequest { producer_id: 7, ..init() }, 42),
        (InitProducerIdRequest { producer_epoch: 7, ..init() }, 42),
    ];
    let mut rig = Rig::shards(&[]);
    for (request, code) in cases {
        let response = rig.request(3, &request.clone());
        assert_eq!(
            (response.error_code, response.producer_id, response.producer_epoch),
            (code, -1, -1),
            "{request:?}"
        );
        assert!(rig.take_controller_requests().is_empty(), "nothing is made");
    }
}
