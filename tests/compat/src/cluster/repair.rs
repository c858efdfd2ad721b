//! Scrubbing repairs replicas of a compacted topic from a Kafka leader, which alone compacts its log.

use super::deployment::await_preferred_leaders;
use super::keyed::KeyedTopic;
use it::cluster::{Cluster, poll, wait_until};
use std::os::unix::fs::FileExt;
use std::time::Duration;

const TOPIC: &str = "compacted";
const CONFIGS: [&str; 4] =
    ["cleanup.policy=compact", "segment.ms=500", "min.cleanable.dirty.ratio=0", "delete.retention.ms=1"];
/// For the nodes that are not Kafka.
pub const PROPERTIES: &str = "corelog.scrub.interval.ms=500\nlog.cleaner.backoff.ms=3600000\n";
/// Kafka takes up to one and a half times `replica.lag.time.max.ms` to shrink the ISR.
const TRUNCATION_TIMEOUT: Duration = Duration::from_secs(150);

pub fn repair_from_kafka(cluster: &Cluster, [leader, kafka, follower]: [i32; 3]) {
    let mut topic = KeyedTopic::create(cluster, TOPIC, [leader, kafka, follower], &CONFIGS);
    topic.write(leader, -1, "j=1 k=1 a=1 k a=2");
    wait_until("Kafka has removed the tombstone", || {
        topic.write(leader, -1, "z=1");
        topic.keys(kafka).is_some_and(|keys| keys.starts_with("jaz"))
    });

    // Kafka has this batch, in a merged segment.
    corrupt(cluster, leader, 0);
    topic.await_leader(kafka);
    wait_until("the hole is patched", || cluster[leader].times_logged("repaired corrupt batches") == 1);
    cluster.wait_for(TOPIC, "all are in sync", |partition| partition.isr.len() == 3);

    // Kafka has neither this batch nor the tombstone after it.
    corrupt(cluster, follower, 2);
    wait_until("the hole is found", || cluster[follower].times_logged("found corrupt batches") == 1);
    let keys = poll(TRUNCATION_TIMEOUT, || topic.keys(follower).filter(|keys| keys.ends_with('z')));
    assert_eq!(keys.expect("the follower is repaired").trim_end_matches('z'), "ja");
    await_preferred_leaders(cluster);
}

fn corrupt(cluster: &Cluster, id: i32, segment: i64) {
    let path = cluster[id].data().join(format!("{TOPIC}-0/{segment:020}.log"));
    let file = std::fs::OpenOptions::new().write(true).open(path).expect("the segment exists");
    file.write_all_at(b"?", 65).expect("the file is writable");
}
