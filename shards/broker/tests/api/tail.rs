//! Fetch responses served from the tail, a shard's in-memory copy of its newest writes. The simulator
//! compares each byte range served this way with the segment file.

use metadata::records::{Record, Resource};
use protocol::client::fetch::FetchPartition;
use protocol::client::produce::PartitionProduceData;
use sim::assemble::Shape;
use sim::faults::{Kind, Reason};
use sim::rig::Rig;
use sim::rig::clients::PLAIN;
use sim::rig::compaction::{offsets, put};
use sim::rig::delete_records;
use sim::rig::quotas::record;
use sim::rig::records::{config, uuid};
use sim::rig::reports::report;
use sim::rig::topic::{LOG, fetch, fetch_from, with_topic};

const ALL: i32 = 1 << 20;
/// The default bound for each shard.
const BOUND: u64 = 8 << 20;
/// The tail of an idle shard is freed within this time.
const IDLE_MS: u64 = 10_100;

/// One shard on a machine with so much memory that only [`BOUND`] limits the tail.
fn with_default_bound(partitions_count: i32) -> Rig {
    let mut rig = Rig::shards_of(Shape { shards: 1, memory_bytes: 16 << 30, ..Shape::default() });
    rig.topic("t", 1, partitions_count);
    rig
}

fn tail_size(rig: &Rig) -> u64 {
    (0..Shape::default().shards).map(|shard| report(rig, shard).tail.size).sum()
}

#[test]
fn small_ranges_come_from_the_tail_on_every_shard_and_large_ones_from_the_file() {
    let mut rig = Rig::shards_of(Shape { shards: 3, ..Shape::default() });
    rig.topic("t", 1, 1);
    assert_eq!(fetch(&mut rig, 0, ALL), "0:");
    (1..=3).for_each(|number| rig.produce_sized("t", 0, 100 * number));
    for shard in 0..3 {
        let conn = rig.connect(shard, PLAIN);
        let sent = rig.send_over(conn, 11, &fetch_from(0, ALL));
        let response = rig.take_response(sent).expect("there are records");
        assert_eq!(response.responses[0].partitions[0].records.as_deref(), rig.read(LOG).as_deref());
    }
    assert_eq!(fetch(&mut rig, 1, 400), "0: 1");
    assert_eq!(rig.seen().tail_ranges_count, 4);
    rig.produce_sized("t", 0, 50_000);
    assert_eq!(fetch(&mut rig, 3, ALL), "0: 3");
    assert_eq!(rig.seen().tail_ranges_count, 4);
}

#[test]
fn tail_takes_memory_only_while_a_log_is_written_and_read() {
    for (bound, is_on) in [("1000000", true), ("0", false)] {
        let mut rig = with_topic(&[("corelog.tail.bytes", bound)]);
        rig.produce_sized("t", 0, 100);
        assert_eq!(tail_size(&rig), 0);
        for offset in 0..100 {
            assert_eq!(fetch(&mut rig, offset, ALL), format!("0: {offset}"));
            rig.produce_sized("t", 0, 20_000);
            assert!(tail_size(&rig) <= 1_000_000);
        }
        assert_eq!((tail_size(&rig) > 0, rig.seen().tail_ranges_count), (is_on, 99 * u64::from(is_on)));
        rig.pass(IDLE_MS);
        assert_eq!(tail_size(&rig), 0);
        assert_eq!(fetch(&mut rig, 100, ALL), "0: 100");
    }
}

#[test]
fn tail_stays_within_its_bound_with_10_000_busy_partitions_and_is_freed_when_they_are_idle() {
    const COUNT: i32 = 10_000;
    const STEP: i32 = 2_000;
    let mut rig = with_default_bound(COUNT);
    // Together the records are twice the bound.
    for first in (0..COUNT).step_by(STEP as usize) {
        let mut produce = record(1_700);
        let mut fetch = fetch_from(0, ALL);
        let data = &mut produce.topic_data[0].partition_data;
        let wanted = &mut fetch.topics[0].partitions;
        *data =
            (first..first + STEP).map(|index| PartitionProduceData { index, ..data[0].clone() }).collect();
        *wanted = (first..first + STEP).map(|partition| FetchPartition { partition, ..wanted[0] }).collect();
        fetch.max_bytes = i32::MAX;
        rig.request_and_wait(11, &fetch);
        rig.request_and_wait(9, &produce);
        rig.request_and_wait(11, &fetch);
        assert!((BOUND / 4..=BOUND).contains(&tail_size(&rig)), "{} bytes", tail_size(&rig));
    }
    assert_eq!([report(&rig, 0).tail.hits, rig.seen().tail_ranges_count], [COUNT as u64; 2]);
    rig.pass(IDLE_MS);
    assert_eq!(tail_size(&rig), 0);
}

#[test]
fn tail_counts_the_responses_of_consumers_that_never_read_against_its_bound() {
    const SIZE: u64 = 30_000;
    let mut rig = with_default_bound(1);
    assert_eq!(fetch(&mut rig, 0, ALL), "0:");
    let mut unread = Vec::new();
    for offset in 0..400 {
        rig.produce_sized("t", 0, SIZE as usize);
        let conn = rig.connect(0, PLAIN);
        rig.stall(conn);
        unread.push(rig.send_over(conn, 11, &fetch_from(offset, ALL)));
        assert!(tail_size(&rig) <= BOUND);
    }
    let held = rig.seen().tail_ranges_count * SIZE;
    assert_eq!(fetch(&mut rig, 399, ALL), "0: 399", "other consumers are served from the file");
    rig.pass(IDLE_MS);
    assert!(BOUND / 2 < held && (held..=BOUND).contains(&tail_size(&rig)), "{held} bytes are held");
    unread.into_iter().for_each(|sent| rig.hang_up(sent));
    rig.pass(IDLE_MS);
    assert_eq!(tail_size(&rig), 0);
}

#[test]
fn tail_never_serves_a_write_that_was_rolled_back() {
    let mut rig = with_topic(&[]);
    rig.produce_sized("t", 0, 100);
    assert_eq!(fetch(&mut rig, 1, ALL), "0:");
    rig.fail_next(Kind::Write, LOG, Reason::NoRoom);
    assert_eq!(rig.request(9, &record(500)).responses[0].partition_responses[0].error_code, 56);
    assert_eq!(fetch(&mut rig, 1, ALL), "0:");
    rig.produce_sized("t", 0, 200);
    assert_eq!(fetch(&mut rig, 1, ALL), "0: 1");
    assert_eq!(rig.seen().tail_ranges_count, 1);
}

#[test]
fn tail_serves_no_record_that_compaction_has_removed() {
    let mut rig = with_topic(&[("log.cleaner.backoff.ms", "100")]);
    let configs = [("cleanup.policy", "compact"), ("internal.segment.bytes", "600")];
    rig.apply(&configs.map(|(key, value)| config(Resource::topic("t"), key, value)));
    rig.pass(20_000);
    assert_eq!(fetch(&mut rig, 0, ALL), "0:");
    // Each batch of the second segment has the size and position of one in the first.
    for offset in 0..4 {
        put(&mut rig, "a", &offset.to_string());
        assert_eq!(fetch(&mut rig, offset, ALL), format!("0: {offset}"));
    }
    assert_eq!(rig.seen().tail_ranges_count, 4);
    rig.pass(4_000);
    assert_eq!(offsets(&mut rig), [1, 2, 3]);
    assert_eq!(rig.seen().tail_ranges_count, 5, "the active segment is still in the tail");
}

#[test]
fn tail_serves_no_record_below_the_log_start_offset() {
    let mut rig = with_topic(&[]);
    assert_eq!(fetch(&mut rig, 0, ALL), "0:");
    (0..3).for_each(|_| rig.produce_sized("t", 0, 100));
    rig.request(2, &delete_records::request("t", &[(0, 2)]));
    assert_eq!([1, 2, 3].map(|offset| fetch(&mut rig, offset, ALL)), ["1:", "0: 2", "0:"]);
    rig.request(2, &delete_records::request("t", &[(0, 3)]));
    rig.produce_sized("t", 0, 100);
    assert_eq!([2, 3].map(|offset| fetch(&mut rig, offset, ALL)), ["1:", "0: 3"]);
    assert_eq!(rig.seen().tail_ranges_count, 2);
}

#[test]
fn tail_serves_no_record_of_a_deleted_topic_with_the_same_name() {
    let mut rig = Rig::shards(&[]);
    for id in 1..=3 {
        rig.topic("t", id, 1);
        assert_eq!([1, 0].map(|offset| fetch(&mut rig, offset, ALL)), ["1:", "0:"]);
        put(&mut rig, "a", &id.to_string());
        assert_eq!([0, 1].map(|offset| fetch(&mut rig, offset, ALL)), ["0: 0", "0:"]);
        rig.apply(&[Record::RemoveTopic { id: uuid(id) }]);
    }
    assert_eq!(rig.seen().tail_ranges_count, 3);
}
