//! Which Produces of a connection run at once, and which may overtake a rejected one.

use metadata::records::Record;
use protocol::client::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use protocol::records::BatchBuilder;
use protocol::{ApiKey, Offset, ProducerEpoch, ProducerId, Timestamp};
use sim::assemble::Shape;
use sim::rig::Rig;
use sim::rig::clients::{PLAIN, encode};
use sim::rig::records::{partition, uuid};

const NOW: Timestamp = Timestamp(1_700_000_000_000);

/// A batch of one record, which is idempotent if it has a sequence.
fn batch(sequence: Option<i32>) -> Vec<u8> {
    let mut batch = BatchBuilder::new(Offset::ZERO);
    if let Some(sequence) = sequence {
        batch = batch.producer(ProducerId(7), ProducerEpoch(0), sequence);
    }
    batch.append(NOW, None, Some(b"value"), []);
    batch.finish()
}

/// A Produce to `t`, with a batch for each of these partitions.
pub fn request(acks: i16, batches: &[(i32, Option<i32>)]) -> ProduceRequest<'static> {
    let data = |&(index, sequence)| PartitionProduceData { index, records: Some(batch(sequence).into()) };
    let partition_data = batches.iter().map(data).collect();
    let topic_data = vec![TopicProduceData { name: "t".into(), topic_id: uuid(1), partition_data }];
    ProduceRequest { transactional_id: None, acks, timeout_ms: 30_000, topic_data }
}

fn four_shards() -> Rig {
    Rig::shards_of(Shape { shards: 4, ..Shape::default() })
}

fn with_topic() -> Rig {
    let mut rig = four_shards();
    rig.topic("t", 1, 4);
    rig
}

/// The batches in the files of all partitions.
fn stored_count(rig: &Rig) -> usize {
    let size = |index| rig.read(&format!("t-{index}/00000000000000000000.log")).map_or(0, |log| log.len());
    (0..4).map(size).sum::<usize>() / batch(None).len()
}

#[test]
fn produce_without_idempotence_is_stored_only_after_the_previous_response_is_sent() {
    // The partitions are on different shards. One batch without a producer id decides for its request.
    let cases: [&[_]; 4] = [&[(0, None)], &[(1, None)], &[(2, None)], &[(0, Some(0)), (3, None)]];
    for (acks, batches) in [1, -1].into_iter().flat_map(|acks| cases.map(|batches| (acks, batches))) {
        let mut rig = with_topic();
        let conn = rig.connect(0, PLAIN);
        rig.pass(1);
        rig.hold().drains = true;
        let sent = rig.send_together(conn, ApiKey::Produce, 9, &encode(9, &request(acks, batches)), 5);
        for (count, sent) in (1..).zip(sent) {
            rig.pass(100);
            // The retries of the idempotent batch are not stored.
            assert_eq!(stored_count(&rig), count + batches.len() - 1, "acks={acks} {batches:?}");
            assert!(rig.body(sent).is_some());
            // The socket takes that response.
            rig.let_pass();
        }
    }
}

#[test]
fn queued_produces_without_idempotence_are_not_stored_after_a_reset() {
    let mut rig = with_topic();
    let conn = rig.connect(0, PLAIN);
    rig.pass(1);
    rig.hold().drains = true;
    let sent = rig.send_together(conn, ApiKey::Produce, 9, &encode(9, &request(1, &[(0, None)])), 5);
    rig.hang_up(sent[0]);
    rig.release();
    rig.pass(100);
    // The broker notices the reset when it sends the second response.
    assert!((1..=2).contains(&stored_count(&rig)), "{}", stored_count(&rig));
}

#[test]
fn only_produces_with_idempotence_or_without_acks_let_the_next_one_start() {
    // Each letter is a Produce: Idempotent, with Zero acks, or Neither. No write completes.
    for (kinds, expected) in [("IIIII", 5), ("ZZZZZ", 5), ("IZIZN", 5), ("NIZ", 1), ("ZNZN", 2), ("IINI", 3)]
    {
        let mut rig = with_topic();
        let conn = rig.connect(0, PLAIN);
        rig.hold().appends = true;
        let mut sequences = 0..;
        for kind in kinds.chars() {
            let sequence = if kind == 'I' { sequences.next() } else { None };
            rig.send_over(conn, 9, &request(i16::from(kind != 'Z'), &[(0, sequence)]));
        }
        // A later batch of another connection shows how many have their offsets.
        let last = rig.send(9, &request(1, &[(0, None)]));
        rig.release();
        rig.pass(100);
        let response = rig.take_response(last).expect("its batch is written");
        assert_eq!(response.responses[0].partition_responses[0].base_offset, expected, "{kinds}");
        assert_eq!(stored_count(&rig), kinds.len() + 1, "{kinds}");
    }
}

/// KAFKA-15591. If the second batch were stored, every retry of the first would be out of order.
#[test]
fn idempotent_batch_does_not_overtake_one_that_came_before_its_partition() {
    for (version, index, has_topic) in [(9, 0, false), (13, 0, false), (9, 2, true), (13, 3, true)] {
        for core in 0..2 {
            let mut rig = four_shards();
            if has_topic {
                rig.topic("t", 1, 1);
            }
            let code = |rig: &mut Rig, core, sequence| {
                let conn = rig.connect(core, PLAIN);
                let sent = rig.send_over(conn, version, &request(-1, &[(index, sequence)]));
                rig.take_response(sent).expect("a response").responses[0].partition_responses[0].error_code
            };
            assert!(matches!(code(&mut rig, core, Some(0)), 3 | 100));
            if !has_topic {
                rig.apply(&[Record::Topic { name: "t".into(), id: uuid(1) }]);
            }
            let added = i32::from(has_topic)..4;
            rig.apply(&Vec::from_iter(added.map(|index| partition(1, index, &[1], &[1], 1))));
            // Another producer's record changes nothing.
            let codes = [None, Some(1), Some(0), Some(1)].map(|sequence| code(&mut rig, 0, sequence));
            assert_eq!(codes, [0, 6, 0, 0], "version {version}, partition {index}");
        }
    }
}
