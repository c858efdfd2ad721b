//! Deferred work runs in steps after the requests, and no request sees that it is unfinished.

use metadata::records::{Record, Resource};
use protocol::ErrorCode;
use protocol::client::fetch::{FetchPartition, FetchRequest, FetchResponse, FetchTopic, ForgottenTopic};
use protocol::enums::{AclOperation, ResourceType};
use sim::assemble::Shape;
use sim::rig::Rig;
use sim::rig::acls::{self, ANYONE, AUTHORIZER};
use sim::rig::clients::{ConnRef, PLAIN, Sent};
use sim::rig::numbered::{code, produce};
use sim::rig::records::{config, partition, uuid};
use sim::rig::topic::fetch_from;

/// More topics than a delta resolves at once.
const TOPICS_COUNT: u8 = 100;

/// The error of a Produce to `t` that arrives in the same pass as these changes.
fn produce_behind(changes: impl Fn(&[String]) -> Vec<Record>) -> Option<i16> {
    let mut rig = Rig::shards(&[]);
    rig.restart_with(1);
    let names =
        Vec::from_iter((0..TOPICS_COUNT).map(|id| if id == 50 { "t".into() } else { format!("t{id}") }));
    for (id, name) in (1..).zip(&names) {
        rig.apply(&[
            Record::Topic { name: name.as_str().into(), id: uuid(id) },
            partition(id, 0, &[1, 2], &[1], 1),
        ]);
    }
    rig.freeze(0, 10);
    rig.apply(&changes(&names));
    let sent = produce(&mut rig, -1, 1_000);
    rig.pass(20);
    code(&mut rig, sent)
}

#[test]
fn produce_sees_a_change_of_many_topics_at_once() {
    let cases = [
        ("retention.ms", "1000000", ErrorCode::None),
        ("max.message.bytes", "10", ErrorCode::MessageTooLarge),
        ("min.insync.replicas", "2", ErrorCode::NotEnoughReplicas),
    ];
    for (key, value, expected) in cases {
        let each =
            |names: &[String]| names.iter().map(|name| config(Resource::topic(name), key, value)).collect();
        assert_eq!(produce_behind(each), Some(expected.code()), "{key}");
    }
}

#[test]
fn produce_sees_a_changed_default_at_once() {
    let default =
        |_: &[String]| vec![config(Resource::broker(protocol::BrokerId(1)), "message.max.bytes", "10")];
    assert_eq!(produce_behind(default), Some(ErrorCode::MessageTooLarge.code()));
}

const PARTITIONS_COUNT: i32 = 40;

/// Shards on which a fetch of three partitions is wide, and a fetch of all partitions of `t`, with 0 last.
fn wide_fetch(shards: u16) -> (Rig, FetchRequest<'static>) {
    let mut rig = Rig::shards_of(Shape { shards, has_small_slices: true, ..Shape::default() });
    rig.topic("t", 1, PARTITIONS_COUNT);
    rig.pass(100);
    let mut request = fetch_from(0, 1 << 20);
    let first = request.topics[0].partitions[0];
    request.topics[0].partitions =
        (0..PARTITIONS_COUNT).rev().map(|partition| FetchPartition { partition, ..first }).collect();
    (rig, FetchRequest { min_bytes: 1, max_wait_ms: 10_000, ..request })
}

/// The partitions with records in the response, once it has arrived.
fn with_records(rig: &mut Rig, sent: Sent<FetchResponse<'static>>) -> Option<Vec<i32>> {
    let response = rig.take_response(sent)?;
    let partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
    let has_records = partitions.filter(|it| it.records.as_ref().is_some_and(|records| !records.is_empty()));
    Some(has_records.map(|it| it.partition_index).collect())
}

#[test]
fn wide_fetch_lets_a_later_produce_pass_and_reads_every_partition() {
    let (mut rig, request) = wide_fetch(1);
    rig.produce("t", PARTITIONS_COUNT - 1, 1_700_000_000_000);
    // Both requests arrive in one pass.
    rig.freeze(0, 1);
    let sent = rig.send(12, &request);
    produce(&mut rig, 1, 1_000);
    rig.pass(10);
    assert_eq!(with_records(&mut rig, sent), Some(vec![PARTITIONS_COUNT - 1, 0]));
}

#[test]
fn wide_fetch_waits_for_records_and_leaves_no_watch_if_its_client_disconnects() {
    let (mut rig, request) = wide_fetch(2);
    // The simulator checks for leaked watches after every turn.
    let abandoned = rig.send(12, &request);
    rig.hang_up(abandoned);
    let sent = rig.send(12, &request);
    rig.pass(100);
    assert_eq!(with_records(&mut rig, sent), None);
    rig.produce("t", 17, 1_700_000_000_000);
    rig.pass(10);
    assert_eq!(with_records(&mut rig, sent), Some(vec![17]));
}

#[test]
fn wide_fetch_gets_its_session_from_a_job_and_then_skips_idle_partitions() {
    let (mut rig, request) = wide_fetch(2);
    let conn = rig.connect(0, PLAIN);
    rig.hold().jobs = true;
    let sent = rig.send_over(conn, 12, &FetchRequest { session_epoch: 0, max_wait_ms: 0, ..request.clone() });
    rig.pass(10);
    assert!(rig.take_response(sent).is_none());
    rig.run_jobs();
    rig.pass(10);
    let full = rig.take_response(sent).unwrap();
    let indexes = full.responses[0].partitions.iter().map(|it| it.partition_index);
    assert_eq!(Vec::from_iter(indexes), Vec::from_iter((0..PARTITIONS_COUNT).rev()));
    let next = FetchRequest { session_id: full.session_id, session_epoch: 1, topics: Vec::new(), ..request };
    let sent = rig.send_over(conn, 12, &next);
    rig.produce("t", 17, 1_700_000_000_000);
    rig.pass(10);
    let partitions = rig.take_response(sent).unwrap().responses.remove(0).partitions;
    assert_eq!(Vec::from_iter(partitions.iter().map(|it| it.partition_index)), [17]);
}

#[test]
fn wide_fetch_with_an_unknown_partition_is_served_without_a_session() {
    let (mut rig, mut request) = wide_fetch(1);
    request.topics[0].partitions[0].partition = PARTITIONS_COUNT;
    let sent = rig.send(12, &FetchRequest { session_epoch: 0, max_wait_ms: 0, ..request });
    rig.pass(10);
    let response = rig.take_response(sent).unwrap();
    assert_eq!(response.session_id, 0);
    let codes =
        Vec::from_iter(response.responses.iter().flat_map(|it| &it.partitions).map(|it| it.error_code));
    let mut expected = vec![0; PARTITIONS_COUNT as usize - 1];
    expected.push(ErrorCode::UnknownTopicOrPartition.code());
    assert_eq!(codes, expected);
}

#[test]
fn wide_fetch_keeps_the_cold_reads_that_complete_while_it_records_its_results() {
    let (mut rig, request) = wide_fetch(1);
    (0..PARTITIONS_COUNT).for_each(|index| rig.produce_sized("t", index, 20_000));
    rig.restart();
    rig.pass(100);
    rig.hold().reads = true;
    let sent = rig.send(12, &request);
    rig.pass(10);
    // All reads complete in one pass, and the first ones end the wait.
    rig.freeze(0, 1);
    rig.release();
    rig.pass(100);
    assert_eq!(with_records(&mut rig, sent), Some(Vec::from_iter((0..PARTITIONS_COUNT).rev())));
}

#[test]
fn wide_fetch_does_not_wait_if_its_client_has_left_while_its_session_was_built() {
    let (mut rig, request) = wide_fetch(1);
    let conn = rig.connect(0, PLAIN);
    rig.hold().jobs = true;
    let sent = rig.send_over(conn, 12, &FetchRequest { session_epoch: 0, ..request });
    rig.deliver(0, broker::Event::InputClosed { conn: rig.id_of(conn) });
    rig.run_jobs();
    rig.pass(100);
    assert_eq!(with_records(&mut rig, sent), Some(Vec::new()));
}

#[test]
fn fetch_does_not_wait_if_its_client_has_left_while_its_session_was_borrowed() {
    let (mut rig, mut request) = wide_fetch(2);
    request.topics[0].partitions.truncate(1);
    let full =
        rig.request_and_wait(12, &FetchRequest { session_epoch: 0, max_wait_ms: 0, ..request.clone() });
    let conn = rig.connect(1, PLAIN);
    rig.pass(1);
    rig.freeze(0, 10);
    let next = FetchRequest { session_id: full.session_id, session_epoch: 1, topics: Vec::new(), ..request };
    let sent = rig.send_over(conn, 12, &next);
    rig.deliver(1, broker::Event::InputClosed { conn: rig.id_of(conn) });
    rig.pass(100);
    assert_eq!(rig.take_response(sent).map(|it| it.error_code), Some(0));
}

/// Opens a session with this request. Returns its connection, and the same request as its next fetch.
fn open_session(rig: &mut Rig, request: FetchRequest<'static>) -> (ConnRef, FetchRequest<'static>) {
    let conn = rig.connect(0, PLAIN);
    let sent = rig.send_over(conn, 12, &FetchRequest { session_epoch: 0, max_wait_ms: 0, ..request.clone() });
    rig.pass(10);
    let session_id = rig.take_response(sent).unwrap().session_id;
    assert_ne!(session_id, 0);
    (conn, FetchRequest { session_id, session_epoch: 1, ..request })
}

#[test]
fn wide_incremental_fetch_advances_adds_and_forgets_partitions() {
    let (mut rig, all) = wide_fetch(2);
    (0..PARTITIONS_COUNT).for_each(|index| rig.produce("t", index, 1_700_000_000_000));
    let mut request = all.clone();
    request.topics[0].partitions.pop();
    let (conn, mut next) = open_session(&mut rig, request);
    next.topics = all.topics;
    next.topics[0].partitions.iter_mut().for_each(|partition| partition.fetch_offset = 1);
    next.forgotten_topics_data =
        vec![ForgottenTopic { topic: "t".into(), partitions: vec![3, 4], ..Default::default() }];
    let sent = rig.send_over(conn, 12, &FetchRequest { max_wait_ms: 0, ..next.clone() });
    rig.pass(10);
    assert_eq!(with_records(&mut rig, sent), Some(Vec::new()));

    // All partitions are idle now, and the client goes back in one.
    [0, 3, 4].into_iter().for_each(|index| rig.produce("t", index, 1_700_000_000_000));
    next.topics[0].partitions.retain(|it| it.partition >= 10);
    next.topics[0].partitions[0].fetch_offset = 0;
    next.forgotten_topics_data.clear();
    let sent = rig.send_over(conn, 12, &FetchRequest { session_epoch: 2, ..next });
    rig.pass(10);
    assert_eq!(with_records(&mut rig, sent), Some(vec![PARTITIONS_COUNT - 1, 0]));
}

#[test]
fn session_is_removed_if_its_connection_closes_while_steps_update_it() {
    let (mut rig, request) = wide_fetch(1);
    let (conn, next) = open_session(&mut rig, FetchRequest { max_wait_ms: 0, ..request });
    // The request and the close arrive in one pass.
    rig.freeze(0, 1);
    rig.send_over(conn, 12, &next);
    rig.deliver(0, broker::Event::Closed { conn: rig.id_of(conn) });
    rig.pass(10);
    let other = rig.send(12, &FetchRequest { topics: Vec::new(), ..next });
    rig.pass(10);
    assert_eq!(rig.take_response(other).unwrap().error_code, ErrorCode::FetchSessionIdNotFound.code());
}

#[test]
fn session_that_steps_update_rejects_another_fetch_and_may_be_closed() {
    let cases = [
        (2, [ErrorCode::None, ErrorCode::InvalidFetchSessionEpoch]),
        (-1, [ErrorCode::FetchSessionIdNotFound, ErrorCode::None]),
    ];
    for (session_epoch, expected) in cases {
        let (mut rig, request) = wide_fetch(1);
        let (conn, next) = open_session(&mut rig, FetchRequest { max_wait_ms: 0, ..request });
        // Both requests arrive in one pass.
        rig.freeze(0, 1);
        let wide = rig.send_over(conn, 12, &next);
        let other = rig.send(12, &FetchRequest { session_epoch, topics: Vec::new(), ..next });
        rig.pass(10);
        let codes = [wide, other].map(|sent| rig.take_response(sent).unwrap().error_code);
        assert_eq!(codes, expected.map(ErrorCode::code));
    }
}

#[test]
fn wide_fetch_does_not_wait_if_its_client_leaves_before_its_steps() {
    for has_session in [false, true] {
        let (mut rig, request) = wide_fetch(1);
        let (conn, next) = open_session(&mut rig, request.clone());
        rig.freeze(0, 1);
        let sent = rig.send_over(conn, 12, if has_session { &next } else { &request });
        rig.deliver(0, broker::Event::InputClosed { conn: rig.id_of(conn) });
        rig.pass(100);
        assert_eq!(with_records(&mut rig, sent), Some(Vec::new()));
    }
}

#[test]
fn wide_incremental_fetch_gets_no_records_of_a_denied_topic() {
    let mut rig = Rig::shards_of(Shape { has_small_slices: true, ..Shape::with(&[AUTHORIZER]) });
    rig.topic("t", 1, PARTITIONS_COUNT);
    rig.topic("denied", 2, 1);
    let allow = |operation, name| acls::allow(ANYONE, operation, ResourceType::Topic, name);
    acls::publish(&mut rig, &[allow(AclOperation::Write, "*"), allow(AclOperation::Read, "t")]);
    rig.produce("t", 5, 1_700_000_000_000);
    rig.produce("denied", 0, 1_700_000_000_000);
    let (conn, mut next) = open_session(&mut rig, wide_fetch(1).1);
    next.topics.push(FetchTopic { topic: "denied".into(), ..fetch_from(0, 1 << 20).topics.remove(0) });
    let sent = rig.send_over(conn, 12, &next);
    rig.pass(10);
    let response = rig.take_response(sent).unwrap();
    let partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
    let results = Vec::from_iter(partitions.map(|it| (it.partition_index, it.error_code)));
    assert_eq!(results, [(5, 0), (0, ErrorCode::TopicAuthorizationFailed.code())]);
}

/// How many of many topics lose an old record, if retention is due in the pass that changes its default.
fn expired_count(retention_ms: &str) -> usize {
    let mut rig =
        Rig::shards(&[("log.retention.check.interval.ms", "60000"), ("log.initial.task.delay.ms", "60000")]);
    rig.restart_with(1);
    let names = Vec::from_iter((1..=TOPICS_COUNT).map(|id| format!("t{id}")));
    for (id, name) in (1..).zip(&names) {
        rig.topic(name, id, 1);
        rig.produce(name, 0, 1_000);
    }
    rig.freeze(0, 61_000);
    rig.apply(&[config(Resource::broker(protocol::BrokerId(1)), "log.retention.ms", retention_ms)]);
    rig.pass(62_000);
    names.iter().filter(|name| rig.read(&format!("{name}-0/00000000000000000000.log")).is_none()).count()
}

#[test]
fn retention_does_not_overtake_a_raised_default() {
    assert_eq!(expired_count("86400000"), usize::from(TOPICS_COUNT));
    assert_eq!(expired_count("-1"), 0);
}
