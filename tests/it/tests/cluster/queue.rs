//! A share group works through a topic while nodes are killed. `QUEUE_KILLS` sets the number of kills, and
//! `CLUSTER_SEED` their order.

use crate::SHORT_SESSIONS;
use it::cluster::{BOTH, Cluster, eventually};
use it::load::Load;
use it::queue::{PARTITIONS, Queue, SETTINGS, dead_letters};
use protocol::Rng;
use std::collections::BTreeSet;

/// The most kills per cluster, which keeps its history small.
const KILLS_MAX: u64 = 25;

#[test]
fn a_share_group_loses_and_repeats_nothing_while_nodes_are_killed() {
    let number = |name, default| std::env::var(name).map_or(default, |text| text.parse().expect("a number"));
    let kills: u64 = number("QUEUE_KILLS", 3);
    let mut rng = Rng::new(number("CLUSTER_SEED", 1));
    for first in (0..kills).step_by(KILLS_MAX as usize) {
        run(KILLS_MAX.min(kills - first), &mut rng);
    }
}

#[test]
fn dead_letters_reach_another_broker_that_was_down_while_the_queue_continued() {
    let mut cluster = Cluster::up("letters", &[BOTH; 3], &[&SETTINGS[..], &SHORT_SESSIONS].concat());
    let commands = [
        (
            "configs",
            "--alter --group workers --add-config share.partition.max.record.locks=100,errors.deadletterqueue.topic.name=dlq.t",
        ),
        (
            "topics",
            "--create --if-not-exists --topic dlq.t --replica-assignment 2 --config errors.deadletterqueue.group.enable=true",
        ),
        ("topics", "--create --if-not-exists --topic t --replica-assignment 1"),
        ("producer-perf-test", "--topic t --num-records 300 --record-size 1000 --throughput -1"),
        ("share-groups", "--reset-offsets --group workers --topic t --to-earliest --execute"),
    ];
    for (name, args) in commands {
        eventually(args, || cluster.tool(name, args).ok().filter(|out| !out.contains("Error")));
    }
    cluster[2].kill();
    cluster.wait_for("dlq.t", "it has no leader", |partition| partition.leader < 0);
    let args = "--topic t --group workers --max-messages 300 --reject --timeout-ms 30000 --formatter-property print.value=false";
    cluster.tool("console-share-consumer", args).expect("it gets the records");
    cluster.start([2]);
    let rejected = BTreeSet::from_iter((0..300).map(|offset| (0, offset)));
    eventually("each record has a letter", || {
        (BTreeSet::from_iter(dead_letters(&cluster)) == rejected).then_some(())
    });
}

fn run(kills: u64, rng: &mut Rng) {
    let mut cluster = Cluster::up("queue", &[BOTH; 3], &[&SETTINGS[..], &SHORT_SESSIONS].concat());
    let load = Load::start(&cluster, PARTITIONS as i32);
    let queue = Queue::start(&cluster, rng);
    for kill in 0..kills {
        queue.wait_for_progress();
        let partitions = cluster.wait_for("t", "all are in sync", |partition| partition.isr.len() == 3);
        let state =
            cluster.wait_for("__share_group_state", "all are in sync", |partition| partition.isr.len() == 3);
        let killed = match kill % 5 {
            2 => cluster.ids().collect(),
            0 | 3 => vec![partitions[rng.below(3) as usize].leader],
            _ => vec![state[rng.below(3) as usize].leader],
        };
        killed.iter().for_each(|id| cluster[*id].kill());
        if killed.len() == 1 {
            queue.wait_for_progress();
        }
        cluster.start(killed);
    }
    queue.wait_for_progress();
    load.check(&cluster);
    queue.check(&cluster);
}
