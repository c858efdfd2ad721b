//! Three brokers grow to six while a producer writes keys of Zipf's distribution. After `cluster balance`,
//! the busiest broker writes at most 1.3 times the mean, and every acknowledged record is at its offset.

use crate::host::Broker;
use crate::report::Report;
use client::{FetchOptions, ProduceOptions};
use it::balancing::{Tool, await_no_throttle};
use it::cluster::{BOTH, BROKER, Cluster, Voters, connect, eventually, partitions, wait_until};
use protocol::client::describe_log_dirs::DescribeLogDirsRequest;
use protocol::records::BatchBuilder;
use protocol::{Offset, Rng, Timestamp};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

const TOPIC: &str = "skewed";
const PARTITIONS_COUNT: usize = 24;
const KEYS_COUNT: u64 = 100;
const ROUND_RECORDS_COUNT: u64 = 300;
const VALUE_BYTES: usize = 200;

/// The number in each acknowledged record, by partition and offset.
type Acknowledged = Vec<BTreeMap<i64, u64>>;

pub fn run(broker: Broker) -> u32 {
    let mut report = Report::new("cluster");
    report.check(&format!("three brokers of {broker:?} under skewed keys grow to six"), || {
        std::panic::catch_unwind(|| grow(broker)).map_err(|_| "see above".into())
    });
    report.close()
}

fn grow(broker: Broker) -> String {
    let settings = [("corelog.shards", "1"), ("log.cleaner.dedupe.buffer.size", "16777216")];
    let roles = [BOTH, BROKER, BROKER, BROKER, BROKER, BROKER];
    let mut cluster = Cluster::format("skew", &roles, Voters::Static, &settings);
    start(&mut cluster, broker, 1..=3);
    cluster.create(TOPIC, PARTITIONS_COUNT as i32, 2);
    let nodes: Vec<SocketAddr> = cluster.ids().map(|id| cluster[id].address()).collect();
    let is_running = Arc::new(());
    let producer = std::thread::spawn({
        let is_running = Arc::clone(&is_running);
        move || produce(&nodes, &is_running)
    });
    start(&mut cluster, broker, 4..=6);

    let printed = Tool::start(&cluster, "balance --execute --measure 10000").finish(0);
    assert!(printed.contains("Measuring traffic"), "{printed}");
    await_no_throttle(&cluster);
    let before = sizes(&cluster);
    let again = Tool::start(&cluster, "balance --measure 10000").finish(0);
    let written: Vec<i64> = sizes(&cluster).iter().zip(before).map(|(now, before)| now - before).collect();
    let busiest =
        *written.iter().max().expect("six brokers") as f64 * 6.0 / written.iter().sum::<i64>() as f64;
    assert!(busiest <= 1.3, "the brokers write {written:?}");
    assert!(again.contains("Moves planned: 0."), "{again}");

    drop(is_running);
    let count = check_records(&cluster, &producer.join().expect("the producer has not failed"));
    format!("the busiest broker writes {busiest:.2} times the mean; {count} records are intact")
}

fn start(cluster: &mut Cluster, broker: Broker, ids: std::ops::RangeInclusive<i32>) {
    ids.clone().for_each(|id| broker.start(&mut cluster[id]));
    for id in ids.clone() {
        wait_until("the brokers know each other", || {
            let Some(mut connection) = connect(cluster[id].address()) else { return false };
            connection.metadata(None).is_ok_and(|metadata| metadata.brokers.len() == *ids.end() as usize)
        });
    }
}

/// Writes until it holds the last reference to `is_running`.
fn produce(nodes: &[SocketAddr], is_running: &Arc<()>) -> Acknowledged {
    let mut rng = Rng::new(1);
    let keys = (1..=KEYS_COUNT).map(|rank| (rank, rng.below(PARTITIONS_COUNT as u64) as usize));
    // Each key with its partition, as often as it is likely.
    let keys: Vec<(u64, usize)> = keys.flat_map(|key| vec![key; (1000 / key.0) as usize]).collect();
    let mut acknowledged: Acknowledged = vec![BTreeMap::new(); PARTITIONS_COUNT];
    let mut connections: Vec<_> = (0..PARTITIONS_COUNT).map(|_| None).collect();
    let mut numbers = 0_u64..;
    let options = ProduceOptions { acks: -1, ..Default::default() };
    while Arc::strong_count(is_running) > 1 {
        let mut round: BTreeMap<usize, Vec<(u64, u64)>> = BTreeMap::new();
        for number in numbers.by_ref().take(ROUND_RECORDS_COUNT as usize) {
            let (key, index) = keys[rng.below(keys.len() as u64) as usize];
            round.entry(index).or_default().push((key, number));
        }
        for (index, records) in round {
            let mut batch = BatchBuilder::new(Offset::ZERO);
            for (key, number) in &records {
                batch.append(Timestamp(-1), Some(&key.to_be_bytes()), Some(&value(*number)), []);
            }
            let batch = batch.finish();
            let base = eventually("the batch is acknowledged", || {
                let mut connection = connections[index].take().or_else(|| {
                    let leader = partitions(nodes[0], TOPIC)?.get(index)?.leader;
                    connect(nodes[usize::try_from(leader - 1).ok()?])
                })?;
                let base = connection.produce(TOPIC, index as i32, &batch, &options).ok()?;
                connections[index] = Some(connection);
                Some(base)
            });
            acknowledged[index].extend((base.base_offset.0..).zip(records.iter().map(|(_, number)| *number)));
        }
        std::thread::sleep(Duration::from_millis(200));
    }
    acknowledged
}

fn value(number: u64) -> Vec<u8> {
    number.to_be_bytes().repeat(VALUE_BYTES / 8)
}

/// Of each broker's logs.
fn sizes(cluster: &Cluster) -> Vec<i64> {
    let request = DescribeLogDirsRequest { topics: None, ..Default::default() };
    let size = |id: i32| {
        let mut connection = connect(cluster[id].address())?;
        let response = connection.call_highest(&request).ok()?;
        let topics = response.results.iter().flat_map(|dir| &dir.topics);
        Some(topics.flat_map(|topic| &topic.partitions).map(|log| log.partition_size).sum())
    };
    cluster.ids().map(|id| eventually("the broker responds", || size(id))).collect()
}

/// Returns their number.
fn check_records(cluster: &Cluster, acknowledged: &Acknowledged) -> usize {
    let all = cluster.wait_for(TOPIC, "all are in sync", |now| now.replicas.len() == 2 && now.isr.len() == 2);
    for ((index, now), expected) in (0..).zip(all).zip(acknowledged) {
        let mut stored = BTreeMap::new();
        let mut offset = Offset::ZERO;
        while expected.last_key_value().is_some_and(|(last, _)| offset.0 <= *last) {
            let fetched = eventually("the leader returns records", || {
                let mut connection = connect(cluster[now.leader].address())?;
                connection
                    .fetch(TOPIC, index, offset, &FetchOptions::default())
                    .ok()
                    .filter(|it| it.next_offset > offset)
            });
            offset = fetched.next_offset;
            stored.extend(fetched.records.into_iter().map(|record| (record.offset.0, record.value)));
        }
        for (offset, number) in expected {
            assert_eq!(stored.get(offset), Some(&Some(value(*number))), "{TOPIC}-{index} at offset {offset}");
        }
    }
    acknowledged.iter().map(BTreeMap::len).sum()
}
