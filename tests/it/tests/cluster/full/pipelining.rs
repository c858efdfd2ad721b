//! Pipelined replication under kills across a distant network that loses packets, and at saturation.

use crate::SHORT_SESSIONS;
use crate::faults::{Kills, wait_until_in_sync};
use crate::hung_disk::patient;
use crate::pipelining::{SHRINKS, wait_for_pipelined_fetches};
use crate::zones::{ONE_EACH, Zones};
use it::cluster::{BOTH, BROKER, Cluster, eventually};
use it::load::Load;
use protocol::client::init_producer_id::InitProducerIdRequest;
use protocol::client::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use protocol::records::BatchBuilder;
use protocol::{Offset, ProducerEpoch, ProducerId, Timestamp};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

const LAG_MAX: Duration = Duration::from_secs(8);
/// Java's producer has up to five requests of 1 MiB in flight by default.
const IN_FLIGHT_COUNT: i32 = 5;
const BATCH_SIZE: usize = 1_000_000;

#[test]
fn kills_across_a_network_with_loss_lose_nothing() {
    let settings = [&[("min.insync.replicas", "2"), ("corelog.shards", "2")], &SHORT_SESSIONS[..]].concat();
    let mut kills = Kills::from_env();
    for numbers in kills.per_cluster() {
        let zones = Zones::format("far-kills", [BOTH; 3], &settings);
        zones.run(Duration::from_millis(30), ONE_EACH, |wan, mut zones| {
            wan.set_loss(1000);
            let load = Load::start(&zones.cluster, 3);
            for number in numbers {
                wait_for_pipelined_fetches(&zones, wait_until_in_sync(&zones.cluster));
                kills.kill_and_restart(&mut zones.cluster, &load, number);
            }
            load.wait_for_progress();
            load.check(&zones.cluster);
            println!("{} packets were lost", wan.lost_count());
        });
    }
    kills.print();
}

#[test]
fn at_saturation_no_isr_shrinks_a_restarted_follower_rejoins_and_a_reassignment_ends() {
    let settings = [
        ("replica.lag.time.max.ms", &*LAG_MAX.as_millis().to_string()),
        ("min.insync.replicas", "2"),
        ("corelog.shards", "2"),
        // The fifteen replicas take about 5 GB.
        ("log.retention.bytes", "268435456"),
        ("log.segment.bytes", "67108864"),
        ("log.retention.check.interval.ms", "1000"),
        ("log.initial.task.delay.ms", "0"),
        ("log.segment.delete.delay.ms", "0"),
    ];
    let mut zones = Zones::format("saturated", [BOTH, BROKER, BROKER], &settings);
    // Such connections wait longer for a response.
    zones.cluster.connect_as("security.protocol=PLAINTEXT");
    // Node 3 leads nothing, so no producer may see an error.
    zones.run(Duration::from_millis(10), "1:2:3,2:1:3,1:2:3,2:1:3,1:2:3", |_, mut zones| {
        let running = Arc::new(());
        let since = Instant::now();
        let producers = [0, 1, 2, 3, 4].map(|partition| {
            let leader = zones.cluster[partition % 2 + 1].address();
            let running = Arc::downgrade(&running);
            std::thread::spawn(move || saturate(leader, partition, || running.strong_count() > 0))
        });
        let stays_in_sync = |zones: &Zones, periods_count: u32, after: &str| {
            println!("{:.1?}: {after}", since.elapsed());
            for _ in 0..periods_count {
                std::thread::sleep(LAG_MAX);
                assert!(producers.iter().all(|it| !it.is_finished()), "a producer failed after {after}");
                for id in [1, 2] {
                    assert_eq!(zones.count(id, SHRINKS), 0.0, "shrinks on node {id} after {after}");
                    wait_for_pipelined_fetches(zones, id);
                }
            }
        };
        stays_in_sync(&zones, 3, "the load began");

        assert!(zones.cluster[3].stop().success());
        zones.cluster.wait_for("t", "node 3 has left the ISR", |it| it.isr.len() == 2);
        // It has much to fetch when it returns.
        std::thread::sleep(LAG_MAX / 4);
        zones.cluster.start([3]);
        println!("{:.1?}: node 3 restarted", since.elapsed());
        wait_until_in_sync(&zones.cluster);
        println!("{:.1?}: node 3 rejoined", since.elapsed());

        // Without a fourth node, the replica leaves first and is then copied from nothing.
        reassign(&zones.cluster, &[1, 3]);
        reassign(&zones.cluster, &[1, 3, 2]);
        // A lagging follower is removed within one and a half periods.
        stays_in_sync(&zones, 2, "the reassignment ended");

        drop(running);
        let count: i32 = producers.into_iter().map(|it| it.join().expect("no producer has failed")).sum();
        let rate = f64::from(count) * BATCH_SIZE as f64 / 1e6 / since.elapsed().as_secs_f64();
        println!("{rate:.0} MB/s were acknowledged");
    });
}

/// Gives partition 0 these replicas, and waits until they are its ISR.
fn reassign(cluster: &Cluster, replicas: &[i32]) {
    let plan =
        format!(r#"{{"version":1,"partitions":[{{"topic":"t","partition":0,"replicas":{replicas:?}}}]}}"#);
    let file = cluster[1].folder().file("plan.json", &plan);
    let args = format!("--execute --reassignment-json-file {}", file.display());
    cluster.tool("reassign-partitions", &args).unwrap_or_else(|printed| panic!("{printed}"));
    eventually("the reassignment ends", || {
        let partition = cluster.wait_for("t", "the brokers agree", |_| true).swap_remove(0);
        (partition.replicas == replicas && partition.isr.len() == replicas.len()).then_some(())
    });
}

/// An idempotent producer with `acks=all` that keeps its requests in flight. Returns how many it has sent.
fn saturate(leader: SocketAddr, index: i32, is_running: impl Fn() -> bool) -> i32 {
    let mut connection = patient(leader);
    let init = InitProducerIdRequest {
        transactional_id: None,
        producer_id: -1,
        producer_epoch: -1,
        ..Default::default()
    };
    let id = eventually("the producer has an id", || {
        let response = connection.call_highest(&init).ok()?;
        (response.error_code == 0).then_some(ProducerId(response.producer_id))
    });
    let value = vec![7; BATCH_SIZE];
    let mut sent = 0;
    let mut acknowledged = 0;
    loop {
        while sent < acknowledged + IN_FLIGHT_COUNT && is_running() {
            let mut batch = BatchBuilder::new(Offset(0)).producer(id, ProducerEpoch(0), sent);
            batch.append(Timestamp(-1), None, Some(&value), []);
            let partition_data = vec![PartitionProduceData { index, records: Some(batch.finish().into()) }];
            let topic_data =
                vec![TopicProduceData { name: "t".into(), partition_data, ..Default::default() }];
            let request = ProduceRequest { transactional_id: None, acks: -1, timeout_ms: 30_000, topic_data };
            connection.send(&request, 12).expect("the leader runs");
            sent += 1;
        }
        if acknowledged == sent {
            return sent;
        }
        let response = connection.recv::<ProduceRequest<'_>>().expect("the leader responds");
        let row = &response.responses[0].partition_responses[0];
        assert_eq!((row.error_code, row.base_offset), (0, i64::from(acknowledged)), "partition {index}");
        acknowledged += 1;
    }
}
