//! What the nodes and tools of two releases must do together, whichever of them leads.

use std::os::unix::fs::FileExt;
use std::path::Path;

use it::balancing::{BALLAST, CRAWL, add_ballast, await_no_throttle};
use it::cluster::{run_binary, wait_until};
use protocol::{ErrorCode, Offset};

use super::usage::files;
use super::{Soak, faults};
use crate::cluster::keyed::KeyedTopic;

/// A node of the tested binary, one of the previous release, and the third.
#[derive(Clone, Copy)]
pub(super) struct Nodes {
    pub new: i32,
    pub old: i32,
    pub third: i32,
}

/// Leaves all leaderships of the topic `heavy` on one broker.
pub(super) fn exercise(soak: &mut Soak, Nodes { new, old, third }: Nodes, released: &Path) {
    soak.evidence.note("holes are repaired and skipped");
    repair_hole(soak, [new, old, third]);
    repair_hole(soak, [old, new, third]);
    skip_hole(soak, [new, old, third]);
    skip_hole(soak, [old, new, third]);
    soak.evidence.note("the release continues a balance");
    continue_balance(soak, [new, old], released);
    soak.await_recovery();

    // Each catches up from the other, within the disks' budgets, while the producer continues.
    for id in [new, old] {
        soak.evidence.note(&format!("node {id} rebuilds its heavy replicas"));
        faults::rebuild(soak, "heavy", id);
        soak.await_recovery();
    }
    soak.evidence.note("reassignment and topic churn");
    faults::reassign(soak);
    faults::churn(soak);
    soak.await_recovery();
}

/// The leader's scrubber finds a corrupt batch. It is repaired from the second replica.
fn repair_hole(soak: &Soak, replicas @ [leader, successor, _]: [i32; 3]) {
    let topic = five_segments(soak, replicas);
    let node = &soak.cluster[leader];
    let repairs_count = node.times_logged("repaired corrupt batches");
    corrupt_second_record(soak, leader);
    wait_until("the hole is repaired", || node.times_logged("repaired corrupt batches") > repairs_count);
    soak.cluster.wait_for(HOLES, "all are in sync", |partition| partition.isr.len() == 3);
    for id in [leader, successor] {
        wait_until("all records are served", || topic.keys(id).is_some_and(|keys| keys == "abcde"));
    }
    delete(soak, HOLES);
}

/// The only replica has a hole. New followers learn of it from a tagged field, and keep the same hole.
fn skip_hole(soak: &Soak, replicas @ [leader, follower, _]: [i32; 3]) {
    let topic = five_segments(soak, replicas);
    let node = &soak.cluster[leader];
    faults::assign(soak, HOLES, 1, &[leader], "");
    let holes_count = node.times_logged("found corrupt batches");
    corrupt_second_record(soak, leader);
    wait_until("the hole is found", || node.times_logged("found corrupt batches") > holes_count);
    faults::assign(soak, HOLES, 1, &replicas, "");
    let corrupt = Some(ErrorCode::CorruptMessage.code());
    wait_until("the follower fails at the hole, and serves the rest", || {
        let read = topic.read(follower, Offset::ZERO);
        read.is_some_and(|(keys, error)| (keys == "a" && error == corrupt) || keys == "acde")
            && topic.read(follower, Offset(2)) == Some(("cde".to_owned(), None))
    });
    delete(soak, HOLES);
}

const HOLES: &str = "holes";

fn five_segments(soak: &Soak, replicas: [i32; 3]) -> KeyedTopic<'_> {
    let mut topic = KeyedTopic::create(&soak.cluster, HOLES, replicas, &["segment.ms=500"]);
    topic.write(replicas[0], -1, "a=1 b=1 c=1 d=1 e=1");
    topic
}

fn corrupt_second_record(soak: &Soak, id: i32) {
    let mut all = soak.disks[id as usize - 1].iter().flat_map(|disk| files(&disk.at));
    let path = all.find(|file| file.ends_with(format!("{HOLES}-0/{:020}.log", 1))).expect("it has rolled");
    let file = std::fs::File::options().write(true).open(path).expect("the segment exists");
    file.write_all_at(b"?", 65).expect("the file is writable");
}

/// The tested tool leaves throttled moves in flight, and the release's finishes them from their records.
fn continue_balance(soak: &Soak, brokers: [i32; 2], released: &Path) {
    let cluster = &soak.cluster;
    add_ballast(cluster);
    faults::assign(soak, BALLAST, 4, &brokers, "");
    let is_recorded = |configs: String| configs.contains("corelog.moves.move/ballast");
    wait_until("the balance has begun", || {
        let _ = cluster.tool("cluster balance", &format!("--execute {CRAWL} --measure 2000 --timeout 12000"));
        is_recorded(soak.admin("configs", "--describe --broker-defaults"))
    });
    let address = cluster[1].address();
    let config = cluster[1].folder().join("admin.properties");
    let options = format!("--bootstrap-server {address} --command-config {}", config.display());
    run_binary(released, &format!("cluster balance --execute --timeout 120000 {options}"))
        .unwrap_or_else(|printed| panic!("{printed}"));
    await_no_throttle(cluster);
    let moved = cluster.wait_for(BALLAST, "it is in sync", |partition| partition.isr.len() == 2);
    assert!(moved.iter().any(|partition| partition.replicas.iter().any(|id| !brokers.contains(id))));
    delete(soak, BALLAST);
}

fn delete(soak: &Soak, topic: &str) {
    soak.admin("topics", &format!("--delete --if-exists --topic {topic}"));
    wait_until("the topic is gone", || {
        let mut all = soak.disks.iter().flatten().flat_map(|disk| files(&disk.at));
        !all.any(|file| file.to_string_lossy().contains(&format!("/{topic}-")))
    });
}
