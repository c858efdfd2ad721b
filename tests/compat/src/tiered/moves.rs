//! A balance, a decommission and the automatic balancer move tiered topics, a dead-letter topic and the
//! internal topics, under producers and two share groups.
//!
//! Node 1 is the controller, and the broker that is emptied and filled again. It may be Kafka's.

use std::collections::BTreeSet;
use std::time::Duration;

use history::share::{Acknowledgement, Event};
use it::balancing::{CRAWL, Tool, await_no_throttle};
use it::cluster::{Cluster, eventually, wait_until};
use it::load::Load;
use it::queue::{self, PARTITIONS, Queue};
use it::tiered::{EARLIEST_LOCAL, METADATA_TOPIC, TOPIC, Tiered};
use protocol::records::BatchBuilder;
use protocol::{ErrorCode, Offset, Rng, Timestamp};

use super::start;
use crate::host::Broker::{self, Corelog};

/// A topic of one replica under `min.insync.replicas=2`.
const SOLE: &str = "sole";
/// The topics that have a replica on every broker of a balanced cluster.
const SPREAD: [&str; 4] = ["t", "__consumer_offsets", "__share_group_state", METADATA_TOPIC];

pub fn settings() -> Vec<(&'static str, &'static str)> {
    let own = [
        ("corelog.shards", "1"),
        ("corelog.balancer.interval.ms", "500"),
        ("corelog.balancer.disk.percent.max", "100"),
        ("broker.session.timeout.ms", "18000"),
        ("broker.heartbeat.interval.ms", "2000"),
        ("rlmm.config.remote.log.metadata.topic.replication.factor", "3"),
        ("rlmm.config.remote.log.metadata.topic.min.isr", "2"),
        ("share.coordinator.state.topic.prune.interval.ms", "1000"),
    ];
    [&queue::SETTINGS[..], &own].concat()
}

pub fn run(tiered: &mut Tiered, first: Broker) {
    start(tiered, 1, first);
    tiered.cluster.start(2..=3);
    tiered.create_topic();
    tiered.write_and_tier();
    let load = Load::paced(&tiered.cluster, PARTITIONS as i32, Duration::from_secs(2));
    // The groups begin in the remote tier.
    await_remote_segments(&tiered.cluster);
    let queue = Queue::start(&tiered.cluster, &mut Rng::new(1));
    let check_progress = |tiered: &mut Tiered| {
        await_no_throttle(&tiered.cluster);
        load.wait_for_progress();
        queue.wait_for_progress();
        tiered.write_and_tier();
        tiered.verify(Offset::ZERO);
    };
    queue.wait_for_progress();

    tiered.cluster.start([4]);
    Tool::start(&tiered.cluster, "balance --execute").finish(0);
    await_replicas_on(&tiered.cluster, 4);
    check_progress(tiered);

    // The decommission must move the leaders of these.
    tiered.reassign(TOPIC, &[1]);
    tiered.reassign("dlq.t", &[1, 2, 3]);
    decommission(&tiered.cluster, first, &queue);
    Tool::start(&tiered.cluster, "decommission --broker 1 --cancel").finish(0);
    check_progress(tiered);

    tool(&tiered.cluster, "configs", "--alter --broker-defaults --add-config corelog.balancer.enable=true");
    await_replicas_on(&tiered.cluster, 1);
    let cluster = &tiered.cluster;
    wait_until("the balancer is done", || {
        cluster.ids().any(|id| cluster[id].times_logged("state=balanced") > 0)
    });
    check_progress(tiered);

    load.check_records(&tiered.cluster);
    check_dead_letters(&queue.check(&tiered.cluster));
    tool(&tiered.cluster, "topics", "--delete --topic t");
    tiered.delete_topic();
}

/// Empties broker 1, first under a throttle that lets local retention overtake the new replicas.
fn decommission(cluster: &Cluster, first: Broker, queue: &Queue) {
    tool(cluster, "topics", &format!("--create --topic {SOLE} --replica-assignment 1"));
    (0..16).for_each(|_| wait_until("the batch is appended", || produce_to_sole(cluster) == Some(0)));
    let warning = format!("Topic {SOLE} has replication factor 1 and min.insync.replicas=2");
    assert!(Tool::start(cluster, "decommission --broker 1 --dry-run").finish(0).contains(&warning));

    let slow = Tool::start(cluster, &format!("decommission --broker 1 {CRAWL}"));
    slow.wait_for(&warning);
    cluster.wait_for(SOLE, "it is being copied", |now| now.replicas.len() == 2);
    queue.wait_for_progress();
    await_remote_segments(cluster);
    let expected = if first == Corelog { ErrorCode::None } else { ErrorCode::NotEnoughReplicas };
    assert_eq!(eventually("the leader responds", || produce_to_sole(cluster)), expected.code());
    tool(cluster, "configs", &format!("--alter --topic {SOLE} --add-config min.insync.replicas=1"));
    wait_until("the warning's remedy works", || produce_to_sole(cluster) == Some(0));
    slow.interrupt();
    slow.finish(130);

    assert!(
        Tool::start(cluster, "decommission --broker 1 --no-wait").finish(0).contains("Broker 1 is empty")
    );
}

/// Sends 512 KiB to broker 1 with `acks=all`, and returns the error code.
fn produce_to_sole(cluster: &Cluster) -> Option<i16> {
    let mut batch = BatchBuilder::new(Offset::ZERO);
    batch.append(Timestamp(-1), None, Some(&vec![7; 512 << 10]), []);
    let result =
        cluster.connect(cluster[1].address())?.produce(SOLE, 0, &batch.finish(), &Default::default());
    result.map_or_else(|error| error.code(), |_| Some(0))
}

/// Tiers `t`, and waits until each leader has deleted another local segment.
fn await_remote_segments(cluster: &Cluster) {
    let local_start = |index: usize| {
        eventually("the offset is listed", || {
            let leader = cluster.wait_for("t", "it has leaders", |now| now.leader > 0)[index].leader;
            let mut connection = cluster.connect(cluster[leader].address())?;
            Some(connection.list_offset("t", index as i32, Timestamp(EARLIEST_LOCAL)).ok()?.0)
        })
    };
    let before = Vec::from_iter((0..PARTITIONS).map(local_start));
    // Kafka drops a pending ShareFetch response once its file is removed, and that costs a delivery attempt.
    let configs =
        "remote.storage.enable=true,segment.ms=100,local.retention.bytes=1,file.delete.delay.ms=60000";
    tool(cluster, "configs", &format!("--alter --topic t --add-config {configs}"));
    for (index, before) in before.into_iter().enumerate() {
        wait_until("a segment is only remote", || local_start(index) > before);
    }
}

fn await_replicas_on(cluster: &Cluster, id: i32) {
    for topic in SPREAD {
        wait_until(&format!("broker {id} has a replica of {topic}"), || {
            let partitions = cluster.wait_for(topic, "no move is in flight", |now| now.replicas.len() == 3);
            partitions.iter().any(|now| now.isr.contains(&id))
        });
    }
}

/// The history's rules allow a lost dead letter, but a move is no reason for one.
fn check_dead_letters(events: &[Event]) {
    let mut rejected = BTreeSet::new();
    let mut excused = BTreeSet::new();
    for event in events {
        match event {
            Event::Acknowledge { record, kind: Acknowledgement::Reject, .. } => rejected.insert(record),
            Event::Acknowledge { record, kind: Acknowledgement::Accept, .. }
            | Event::DeadLettered { record } => excused.insert(record),
            _ => continue,
        };
    }
    let missing = Vec::from_iter(rejected.difference(&excused));
    assert!(missing.is_empty(), "rejected records have no dead letter: {missing:?}");
}

fn tool(cluster: &Cluster, name: &str, args: &str) {
    cluster.tool(name, args).unwrap_or_else(|printed| panic!("{printed}"));
}
