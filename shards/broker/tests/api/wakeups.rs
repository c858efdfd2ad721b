//! An event for thousands of pending requests resumes them over several turns, and none is forgotten.

use metadata::records::Record;
use protocol::client::fetch::{FetchRequest, FetchResponse};
use protocol::client::produce::{ProduceRequest, ProduceResponse, TopicProduceData};
use protocol::{ApiKey, ErrorCode};
use sim::assemble::Shape;
use sim::rig::Rig;
use sim::rig::clients::{PLAIN, Sent, decode, encode};
use sim::rig::records::{broker, partition, uuid};
use sim::rig::spread::owner;
use sim::rig::topic::fetch_from;

use crate::produce_order::request;

const CLIENTS_COUNT: usize = 400;

/// The most effects of one pass since the last call.
pub fn take_effects_count(rig: &mut Rig) -> usize {
    std::mem::take(&mut rig.seen().pass_effects_count_max)
}

fn has_records(rig: &mut Rig, sent: Sent<FetchResponse<'static>>) -> bool {
    let response = rig.take_response(sent).expect("the fetch is complete");
    response.responses[0].partitions[0].records.as_ref().is_some_and(|records| !records.is_empty())
}

#[test]
fn one_record_wakes_many_consumers_over_several_turns() {
    // With `min_bytes` 80, a consumer has seen the first record, and has a watch of its own on the owner.
    for (has_session, offset, min_bytes) in [(false, 1, 1), (true, 1, 1), (false, 0, 80)] {
        for is_on_owner in [true, false] {
            let slots = [("max.incremental.fetch.session.cache.slots", "10000")];
            let mut rig = Rig::shards_of(Shape { shards: 2, ..Shape::with(&slots) });
            rig.topic("t", 1, 1);
            rig.produce("t", 0, 1_700_000_000_000);
            let core = owner(&rig, 0) ^ u16::from(!is_on_owner);
            let mut pending = Vec::new();
            for _ in 0..CLIENTS_COUNT {
                let conn = rig.connect(core, PLAIN);
                let mut fetch = fetch_from(offset, 1 << 20);
                if has_session {
                    let full = rig.send_over(conn, 12, &FetchRequest { session_epoch: 0, ..fetch });
                    let session_id = rig.take_response(full).unwrap().session_id;
                    fetch = FetchRequest { session_id, session_epoch: 1, ..fetch_from(0, 0) };
                    fetch.topics.clear();
                }
                let fetch = FetchRequest { min_bytes, max_wait_ms: 60_000, ..fetch };
                pending.push(rig.send_over(conn, 12, &fetch));
            }
            take_effects_count(&mut rig);
            rig.produce("t", 0, 1_700_000_000_000);
            rig.pass(100);
            assert!(pending.into_iter().all(|sent| has_records(&mut rig, sent)));
            // The simulator delivers an owner's results at once, while the event loop limits them.
            let count = take_effects_count(&mut rig);
            assert!(count < 600 || (min_bytes > 1 && !is_on_owner), "{count}: {has_session} {min_bytes}");
        }
    }
}

#[test]
fn produces_that_time_out_together_complete_over_several_turns() {
    let mut rig = Rig::shards(&[]);
    rig.restart_with(1);
    let topic = Record::Topic { name: "t".into(), id: uuid(1) };
    rig.apply(&[broker(2, false), topic, partition(1, 0, &[1, 2], &[1, 2], 1)]);
    let mut produce = request(-1, &[(0, None)]);
    produce.timeout_ms = 1_000;
    let pending = Vec::from_iter((0..1_500).map(|_| rig.send(9, &produce)));
    rig.pass(900);
    take_effects_count(&mut rig);
    rig.pass(200);
    for sent in pending {
        let code = rig.take_response(sent).unwrap().responses[0].partition_responses[0].error_code;
        assert_eq!(code, ErrorCode::RequestTimedOut.code());
    }
    let count = take_effects_count(&mut rig);
    assert!(count < 1_400, "{count}");
}

#[test]
fn wide_produces_of_a_connection_append_in_order_over_several_turns() {
    const PARTITIONS_COUNT: i32 = 600;
    let mut rig = Rig::shards(&[]);
    rig.restart_with(1);
    rig.topic("t", 1, PARTITIONS_COUNT);
    rig.pass(100);
    let conn = rig.connect(0, PLAIN);
    let wide = request(1, &Vec::from_iter((0..PARTITIONS_COUNT).map(|index| (index, Some(0)))));
    let narrow = request(1, &[(PARTITIONS_COUNT - 1, Some(1))]);
    take_effects_count(&mut rig);
    // Both arrive in one pass.
    rig.freeze(0, 1);
    let sent = [wide, narrow].map(|it| rig.send_body(conn, ApiKey::Produce, 9, &encode(9, &it)));
    rig.pass(100);
    for (sent, (base_offset, count)) in sent.into_iter().zip([(0, PARTITIONS_COUNT as usize), (1, 1)]) {
        let response: ProduceResponse<'_> = decode(&rig.body(sent).unwrap(), 9);
        let results =
            response.responses[0].partition_responses.iter().map(|it| (it.error_code, it.base_offset));
        assert_eq!(Vec::from_iter(results), vec![(0, base_offset); count]);
    }
    assert!(take_effects_count(&mut rig) < 300);
}

const TOPICS_COUNT: u8 = 20;

/// Shards on which a Produce of two topics is wide. `t` is the last of their topics.
fn many_topics() -> Rig {
    let mut rig = Rig::shards_of(Shape { shards: 2, has_small_slices: true, ..Shape::default() });
    (1..TOPICS_COUNT).for_each(|id| rig.topic(&format!("t{id}"), id + 1, 1));
    rig.topic("t", 1, 1);
    rig.pass(100);
    rig
}

/// The batch with this sequence number for each of `t1`, `t2` and so on, and then for `t`.
fn to_all_topics(sequence: Option<i32>) -> ProduceRequest<'static> {
    let mut produce = request(1, &[(0, sequence)]);
    let last = produce.topic_data[0].clone();
    let others =
        (1..TOPICS_COUNT).map(|id| TopicProduceData { name: format!("t{id}").into(), ..last.clone() });
    produce.topic_data.splice(..0, others);
    produce
}

fn results(rig: &mut Rig, sent: Sent<ProduceResponse<'static>>) -> Vec<(i16, i64)> {
    let topics = rig.take_response(sent).expect("the Produce is complete").responses;
    topics.iter().flat_map(|it| &it.partition_responses).map(|it| (it.error_code, it.base_offset)).collect()
}

#[test]
fn produce_of_many_topics_is_planned_in_steps_that_no_later_produce_overtakes() {
    for (version, sequence) in [(3, Some(0)), (9, Some(0)), (9, None)] {
        let mut rig = many_topics();
        let conn = rig.connect(0, PLAIN);
        let mut wide = to_all_topics(sequence);
        wide.topic_data[3].name = "unknown".into();
        wide.topic_data.push(wide.topic_data[0].clone());
        // Both arrive in one pass.
        rig.freeze(0, 1);
        let wide = rig.send_over(conn, version, &wide);
        let narrow = rig.send_over(conn, version, &request(1, &[(0, sequence.map(|it| it + 1))]));
        rig.pass(100);
        let mut expected = vec![(0, 0); usize::from(TOPICS_COUNT)];
        // The repeated topic is listed where its last batch is.
        expected[2] = (ErrorCode::UnknownTopicOrPartition.code(), -1);
        assert_eq!(results(&mut rig, wide), expected);
        assert_eq!(results(&mut rig, narrow), [(0, 1)]);
    }
}

#[test]
fn produce_of_many_topics_is_appended_although_its_connection_is_reset_before_its_steps() {
    let mut rig = many_topics();
    let conn = rig.connect(0, PLAIN);
    rig.pass(1);
    rig.freeze(0, 1);
    rig.send_over(conn, 9, &to_all_topics(None));
    rig.deliver(0, broker::Event::Closed { conn: rig.id_of(conn) });
    rig.pass(100);
    let sent = rig.send(9, &to_all_topics(None));
    rig.pass(100);
    assert_eq!(results(&mut rig, sent), [(0, 1); TOPICS_COUNT as usize]);
}

#[test]
fn produce_behind_one_whose_many_topics_are_all_rejected_starts() {
    let mut rig = many_topics();
    let conn = rig.connect(0, PLAIN);
    rig.freeze(0, 1);
    let rejected = rig.send_over(conn, 9, &ProduceRequest { acks: 2, ..to_all_topics(Some(0)) });
    let behind = rig.send_over(conn, 9, &request(1, &[(0, Some(0))]));
    rig.pass(100);
    let error = (ErrorCode::InvalidRequiredAcks.code(), -1);
    assert_eq!(results(&mut rig, rejected), [error; TOPICS_COUNT as usize]);
    assert_eq!(results(&mut rig, behind), [(0, 0)]);
}
