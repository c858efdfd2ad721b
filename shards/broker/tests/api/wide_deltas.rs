//! A change of many partitions is applied in steps, and no request sees that it is unfinished.

use std::sync::Arc;

use broker::messages::mesh::MetadataUpdate;
use metadata::image::{Image, Provenance};
use metadata::records::{Record, Resource};
use metadata::replay::Replay;
use protocol::client::describe_log_dirs::DescribeLogDirsRequest;
use protocol::{BrokerId, ErrorCode, LeaderEpoch, Offset, Timestamp};
use sim::assemble::Shape;
use sim::rig::Rig;
use sim::rig::records::{broker, config, partition_in, uuid};

use crate::produce_order::request;
use crate::wakeups::take_effects_count;

const PARTITIONS_COUNT: i32 = 60;
const LAST: i32 = PARTITIONS_COUNT - 1;

/// The state of all partitions of `t` in this epoch.
fn all(epoch: i32, replicas: &[i32], leader: i32) -> Vec<Record> {
    (0..PARTITIONS_COUNT).map(|index| partition_in(epoch, 1, index, replicas, &[leader], leader)).collect()
}

/// One shard with a tiny budget, and `t` with these replicas.
fn node(replicas: &[i32], leader: i32) -> Rig {
    let mut rig = Rig::shards_of(Shape { shards: 1, has_small_slices: true, ..Shape::default() });
    let topic = Record::Topic { name: "t".into(), id: uuid(1) };
    rig.apply(&[vec![broker(2, false), topic], all(5, replicas, leader)].concat());
    rig.pass(100);
    rig
}

/// The error of a Produce to the last partition that arrives in the same pass as these changes.
fn produce_behind(rig: &mut Rig, changes: &[Record]) -> ErrorCode {
    rig.freeze(0, 10);
    rig.apply(changes);
    let sent = rig.send(9, &request(1, &[(LAST, None)]));
    rig.pass(100);
    rig.take_response(sent).unwrap().responses[0].partition_responses[0].error_code.try_into().unwrap()
}

#[test]
fn produce_sees_a_change_of_many_partitions_at_once() {
    let mut rig = node(&[2], 2);
    let limit = [config(Resource::topic("t"), "max.message.bytes", "10")];
    let cases = [
        ("assigned", all(6, &[1, 2], 1), ErrorCode::None),
        ("resigned", all(7, &[1, 2], 2), ErrorCode::NotLeaderOrFollower),
        ("elected", all(8, &[1, 2], 1), ErrorCode::None),
        ("configured", limit.to_vec(), ErrorCode::MessageTooLarge),
        (
            "moved away",
            [all(9, &[2], 2), vec![config(Resource::topic("t"), "max.message.bytes", "999")]].concat(),
            ErrorCode::NotLeaderOrFollower,
        ),
    ];
    for (name, changes, expected) in cases {
        assert_eq!(produce_behind(&mut rig, &changes), expected, "{name}");
    }
}

#[test]
fn describe_log_dirs_lists_all_partitions_that_the_metadata_assigns() {
    let mut rig = node(&[2], 2);
    rig.freeze(0, 10);
    rig.apply(&all(6, &[1], 1));
    let sent = rig.send(4, &DescribeLogDirsRequest { topics: None, ..Default::default() });
    rig.pass(100);
    let response = rig.take_response(sent).unwrap();
    assert_eq!(response.results[0].topics[0].partitions.len(), PARTITIONS_COUNT as usize);
}

#[test]
fn changes_that_no_request_asks_for_are_applied_over_several_turns() {
    let mut rig = node(&[1, 2], 2);
    let before = rig.lines("became leader");
    take_effects_count(&mut rig);
    rig.apply(&all(6, &[1, 2], 1));
    rig.pass(10);
    assert_eq!(rig.lines("became leader") - before, PARTITIONS_COUNT as usize);
    assert!(take_effects_count(&mut rig) < 10);
}

#[test]
fn replicas_whose_removal_is_pending_at_a_shutdown_are_removed() {
    let mut rig = node(&[1], 1);
    rig.freeze(0, 10);
    rig.apply(&all(6, &[2], 2));
    rig.close();
    rig.pass(100);
    assert!(rig.names("").iter().all(|name| !name.starts_with("t-") || name.ends_with("-delete")));
}

#[test]
fn logs_of_one_bundle_enter_service_over_several_turns_even_during_a_shutdown() {
    for is_stopping in [false, true] {
        let mut rig = node(&[1], 1);
        rig.close();
        rig.pass(100);
        rig.hold().jobs = true;
        rig.restart();
        rig.freeze(0, 1);
        rig.run_jobs();
        if is_stopping {
            rig.close();
        }
        take_effects_count(&mut rig);
        rig.pass(100);
        assert_eq!(rig.lines("became leader"), PARTITIONS_COUNT as usize);
        assert!(is_stopping || take_effects_count(&mut rig) < 10);
        assert_eq!(rig.read(".kafka_cleanshutdown").is_some(), is_stopping);
    }
}

#[test]
fn shards_get_no_delta_for_the_elections_of_other_brokers() {
    let topic = |name: &str, id| Record::Topic { name: name.into(), id: uuid(id) };
    let mut records = vec![topic("t", 1), topic("u", 2), topic("__consumer_offsets", 3)];
    let before =
        [(1, 0, [2, 3]), (1, 1, [2, 1]), (1, 2, [2, 3]), (1, 3, [2, 1]), (2, 0, [2, 3]), (3, 0, [2, 3])];
    records.extend(before.map(|(id, index, replicas)| partition_in(5, id, index, &replicas, &[2], 2)));
    let mut replay = Replay::new(Image::empty());
    let mut publish = |records: &[Record], offset| {
        records.iter().for_each(|record| replay.apply(record).unwrap());
        replay.advance(Provenance { last: offset, epoch: LeaderEpoch(1), timestamp: Timestamp(0) });
        let (image, delta) = replay.publish().unwrap();
        let update = MetadataUpdate { image: Arc::new(image), delta, offset }.narrow(BrokerId(1));
        let names = update.delta.topics.iter().flat_map(|topic| {
            topic.partitions.iter().map(|change| format!("{}-{}", topic.topic.name, change.key))
        });
        Vec::from_iter(names).join(" ")
    };
    assert_eq!(publish(&records, Offset(1)), "t-0 t-1 t-2 t-3 u-0 __consumer_offsets-0");
    // All get a new leader epoch. t-2 and t-3 are reassigned, and t-4 is new.
    let after = [
        (1, 0, [2, 3]),
        (1, 1, [2, 1]),
        (1, 2, [2, 4]),
        (1, 3, [2, 3]),
        (1, 4, [2, 3]),
        (2, 0, [2, 3]),
        (3, 0, [2, 3]),
    ];
    let records = after.map(|(id, index, replicas)| partition_in(6, id, index, &replicas, &[2], 2));
    assert_eq!(publish(&records, Offset(2)), "t-1 t-2 t-3 t-4 __consumer_offsets-0");
}
