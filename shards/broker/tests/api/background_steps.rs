//! The background tasks of partitions run in steps within the budget of a turn, without pauses between them.

use broker::report::{Report, partition_report_requests};
use protocol::client::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use protocol::records::BatchBuilder;
use protocol::{Offset, ProducerEpoch, ProducerId};
use sim::assemble::Shape;
use sim::faults::Kind;
use sim::rig::Rig;
use sim::rig::tiering::{SETTINGS, listed, set, starts, tier};

/// One shard. With `has_small_slices` a pass takes two steps of one item each.
fn with_topic(has_small_slices: bool, partitions: i32, settings: &[(&'static str, &str)]) -> Rig {
    let mut rig = Rig::shards_of(Shape { shards: 1, has_small_slices, ..Shape::with(settings) });
    rig.topic("t", 1, partitions);
    rig
}

fn producers_count(rig: &Rig) -> u64 {
    let node = rig.running();
    let requests = partition_report_requests(rig.applied().unwrap(), &node.identity);
    let count = |(_, request)| match node.look(0, &request) {
        Some(Report::Partitions(rows)) => rows.iter().map(|row| row.producers).sum::<u64>(),
        _ => panic!("a shard reports its partitions"),
    };
    requests.into_iter().map(count).sum()
}

fn produce_as(rig: &mut Rig, index: i32, producer: i64) {
    let mut batch = BatchBuilder::new(Offset(0)).producer(ProducerId(producer), ProducerEpoch(0), 0);
    batch.append(rig.now().wall, None, Some(b"value"), []);
    let partition_data = vec![PartitionProduceData { index, records: Some(batch.finish().into()) }];
    let topic_data = vec![TopicProduceData { name: "t".into(), partition_data, ..Default::default() }];
    let request = ProduceRequest { transactional_id: None, acks: 1, timeout_ms: 1_000, topic_data };
    assert_eq!(rig.request(9, &request).responses[0].partition_responses[0].error_code, 0);
}

const EXPIRATION: [(&str, &str); 2] =
    [("producer.id.expiration.ms", "1"), ("producer.id.expiration.check.interval.ms", "1000")];

#[test]
fn round_does_not_pause_between_its_steps() {
    let mut rig = with_topic(false, 600, &EXPIRATION);
    (0..600).for_each(|index| produce_as(&mut rig, index, 7));
    rig.pass(900);
    assert_eq!(producers_count(&rig), 600);
    rig.until("the round has begun", |rig| producers_count(rig) < 600);
    assert_eq!(producers_count(&rig), 0);
}

#[test]
fn round_continues_in_later_turns_once_the_budget_is_spent() {
    let turns_count = |partitions| {
        let mut rig = with_topic(true, partitions, &EXPIRATION);
        let before = rig.running().turns;
        rig.pass(1_500);
        rig.running().turns - before
    };
    assert!(turns_count(120) >= turns_count(1) + 7);
}

#[test]
fn producers_expire_in_all_chunks_of_all_partitions() {
    let mut rig = with_topic(true, 2, &EXPIRATION);
    (0..600).for_each(|producer| produce_as(&mut rig, producer as i32 % 2, producer));
    assert_eq!(producers_count(&rig), 600);
    rig.pass(1_500);
    assert_eq!(producers_count(&rig), 0);
}

#[test]
fn checkpoint_gets_the_entries_that_arrive_during_its_write() {
    let mut rig = with_topic(true, 40, &[]);
    (0..40).for_each(|index| rig.produce_sized("t", index, 1));
    rig.hold().jobs = true;
    rig.pass(6_000);
    rig.run_jobs();
    let text = rig.text("replication-offset-checkpoint");
    assert!((0..40).all(|index| text.contains(&format!("t {index} 1\n"))), "{text}");
}

#[test]
fn failed_rolls_of_many_partitions_are_all_retried() {
    let mut rig = with_topic(true, 40, &[]);
    set(&mut rig, &[("internal.segment.bytes", "160")]);
    rig.hold().jobs = true;
    (0..80).for_each(|number| rig.produce_sized("t", number % 40, 50));
    rig.fail_always(Kind::NewFile, "");
    rig.run_jobs();
    rig.pass(1_000);
    let finished_count =
        |rig: &Rig| (0..40).filter_map(|index| rig.read(&format!("t-{index}/{:020}.snapshot", 1))).count();
    assert_eq!(finished_count(&rig), 0);
    rig.heal();
    rig.pass(300);
    assert_eq!(finished_count(&rig), 40);
}

#[test]
fn remote_segments_are_searched_and_sized_in_steps() {
    let mut rig = with_topic(true, 1, &SETTINGS);
    tier(&mut rig);
    let first = rig.now().wall.0;
    (0..41).for_each(|number| rig.produce("t", 0, first + number));
    rig.pass(10_000);
    assert_eq!(starts(&mut rig), (0, 40));
    assert_eq!(listed(&mut rig, first + 37), (0, 37));
    // A batch has 73 bytes.
    set(&mut rig, &[("retention.bytes", &(31 * 73).to_string())]);
    rig.pass(10_000);
    assert_eq!(starts(&mut rig), (10, 40));
}
