//! The cost of requests on a node with many shards, counted in event loop turns of all shards.

use ::metadata::records::{Record, Resource};
use protocol::BrokerId;
use protocol::client::fetch::FetchRequest;
use sim::assemble::Shape;
use sim::rig::clients::{ConnRef, PLAIN, encode};
use sim::rig::quotas::{produce, quota, record};
use sim::rig::topic::fetch_from;
use sim::rig::{Rig, records};

const SHARDS: u16 = 32;

/// A node with the topic `t` of one partition, and a connection to each shard.
fn many_shards() -> (Rig, Vec<ConnRef>) {
    let mut rig = Rig::shards_of(Shape { shards: SHARDS, ..Shape::default() });
    rig.topic("t", 1, 1);
    let conns = (0..SHARDS).map(|shard| rig.connect(shard, PLAIN)).collect();
    rig.pass(1);
    (rig, conns)
}

fn assert_adds_a_tenth_at_most(what: &str, without: u64, with: u64) {
    println!("{what}: {with} turns, {without} without");
    assert!(with * 10 <= without * 11, "{what}: {with} turns, {without} without");
}

#[test]
fn a_produce_takes_at_most_1_2_turns_once_its_connection_has_moved() {
    let (mut rig, conns) = many_shards();
    let mut turns_of = |conn: ConnRef, count: u64| {
        let before = rig.running().turns;
        for _ in 0..count {
            assert_eq!(produce(&mut rig, conn, 100), Some(0));
            rig.pass(1);
        }
        (rig.running().turns - before) as f64 / count as f64
    };
    let costs: Vec<_> = conns.iter().map(|conn| (turns_of(*conn, 16), turns_of(*conn, 50))).collect();
    assert_eq!(costs.iter().filter(|(before, _)| *before >= 3.0).count(), usize::from(SHARDS) - 1);
    assert!(costs.iter().all(|(_, after)| *after <= 1.2), "{costs:?}");
}

/// The client produces 500 kB/s with a quota of 600 kB/s.
#[test]
fn a_quota_adds_at_most_a_tenth_to_the_turns_of_a_produce() {
    for conns_count in [1, usize::from(SHARDS)] {
        let [without, with] = [false, true].map(|has_quota| {
            let (mut rig, conns) = many_shards();
            if has_quota {
                rig.apply(&[quota("producer_byte_rate", 600_000.0)]);
            }
            let before = rig.running().turns;
            for conn in conns[..conns_count].iter().cycle().take(400) {
                assert_eq!(produce(&mut rig, *conn, 6_000), Some(0));
                rig.pass(12);
            }
            rig.running().turns - before
        });
        assert_adds_a_tenth_at_most(&format!("400 produces over {conns_count} connections"), without, with);
    }
}

#[test]
fn a_quota_is_used_up_by_the_same_request_on_many_shards_as_on_one() {
    let (mut rig, conns) = many_shards();
    // The 10 s quota window allows 50.5 request bodies, which covers 50 requests with their headers.
    let size = encode(9, &record(10_000)).len() as f64;
    rig.apply(&[quota("producer_byte_rate", size * 5.05)]);
    let first = conns.iter().cycle().take(64).position(|conn| produce(&mut rig, *conn, 10_000) != Some(0));
    assert_eq!(first, Some(50));
}

/// Broker 2 fetches the same batch 100 times at once, through each shard in turn. Returns the turns that this
/// took, and how many responses had the batch.
fn catch_up(isr: &[i32], rate: Option<u32>) -> (u64, usize) {
    let (mut rig, conns) = many_shards();
    (0..2).for_each(|_| rig.produce_sized("t", 0, 10_000));
    let topic = Resource::topic("t");
    let mut changes: Vec<Record> = vec![
        records::broker(2, false),
        records::partition_in(6, 1, 0, &[1, 2], isr, 1),
        records::config(topic, "leader.replication.throttled.replicas", "*"),
    ];
    let broker = Resource::broker(BrokerId(1));
    changes.extend(
        rate.map(|rate| records::config(broker, "leader.replication.throttled.rate", &rate.to_string())),
    );
    rig.apply(&changes);
    let request = FetchRequest { replica_id: 2, max_wait_ms: 0, ..fetch_from(0, 1) };
    let before = rig.running().turns;
    let served = conns.iter().cycle().take(100).filter(|conn| {
        let sent = rig.send_over(**conn, 11, &request);
        let response = rig.take_response(sent).expect("it does not wait");
        let partition = &response.responses[0].partitions[0];
        assert_eq!(partition.error_code, 0);
        partition.records.as_ref().is_some_and(|records| !records.is_empty())
    });
    let served_count = served.count();
    (rig.running().turns - before, served_count)
}

#[test]
fn a_replication_throttle_adds_at_most_a_tenth_to_the_turns_of_a_fetch() {
    // An in-sync replica's bytes count towards the rate, but it is never throttled.
    let [(without, all), (with, served)] = [None, Some(1)].map(|rate| catch_up(&[1, 2], rate));
    assert_eq!((all, served), (100, 100));
    assert_adds_a_tenth_at_most("100 fetches", without, with);
}

#[test]
fn the_leader_replication_throttle_is_shared_between_shards() {
    assert_eq!([None, Some(1)].map(|rate| catch_up(&[1], rate).1), [100, 1]);
}

#[test]
fn no_op_records_reach_one_shard_however_many_there_are() {
    let [few, many] = [1, SHARDS].map(|shards| {
        let mut rig = Rig::node(Shape { shards, ..Shape::default() });
        rig.pass(1_000);
        let before = rig.seen().messages_count;
        rig.pass(3_000);
        rig.seen().messages_count - before
    });
    assert!(few > 0 && many == few, "{few} messages on one shard, {many} on {SHARDS}");
}
