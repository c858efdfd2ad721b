//! Scrubbing repairs replicas of a compacted topic from a Kafka follower, which alone compacts its log.

use super::keyed::KeyedTopic;
use it::cluster::{Cluster, wait_until};
use protocol::Offset;
use std::os::unix::fs::FileExt;

const TOPIC: &str = "compacted";
const CONFIGS: [&str; 4] =
    ["cleanup.policy=compact", "segment.ms=500", "min.cleanable.dirty.ratio=0", "delete.retention.ms=1"];
/// For the nodes that are not Kafka.
pub const PROPERTIES: &str = "corelog.scrub.interval.ms=500\nlog.cleaner.backoff.ms=3600000\n";

pub fn repair_from_kafka(cluster: &Cluster, [leader, kafka, follower]: [i32; 3]) {
    let mut topic = KeyedTopic::create(cluster, TOPIC, [leader, kafka, follower], &CONFIGS);
    topic.write(leader, -1, "j=1 k=1 a=1 k a=2");
    wait_until("Kafka has removed the tombstone", || {
        topic.write(leader, -1, "z=1");
        topic.keys(kafka).is_some_and(|keys| keys.starts_with("jaz"))
    });

    // Kafka has this batch, in a merged segment.
    corrupt(cluster, leader, 0);
    wait_until("the hole is repaired", || cluster[leader].times_logged("repaired corrupt batches") == 1);

    // Kafka has neither this batch nor the tombstone after it, and no other replica has an exact copy.
    corrupt(cluster, leader, 2);
    corrupt(cluster, follower, 2);
    wait_until("the holes are repaired", || {
        [(leader, 2), (follower, 1)]
            .iter()
            .all(|(id, count)| cluster[*id].times_logged("repaired corrupt batches") == *count)
    });
    for id in [leader, follower] {
        // The replica keeps its batches after the hole, so its only `k` is the tombstone.
        let keys = |from| Some(topic.read(id, Offset(from))?.0.trim_end_matches('z').to_owned());
        wait_until("no deleted key is back", || [0, 2].map(keys) == ["jka", "ka"].map(|it| Some(it.into())));
    }
    cluster.wait_for(TOPIC, "nothing has changed", |it| it.isr.len() == 3 && it.leader == leader);
}

fn corrupt(cluster: &Cluster, id: i32, segment: i64) {
    let path = cluster[id].data().join(format!("{TOPIC}-0/{segment:020}.log"));
    let file = std::fs::OpenOptions::new().write(true).open(path).expect("the segment exists");
    file.write_all_at(b"?", 65).expect("the file is writable");
}
