//! Clusters for the tests, written out or drawn from a seed.

use protocol::Rng;

use crate::{
    Broker, BrokerId, BrokerState, Cluster, FutureReplica, Goals, LogDir, Partition, Replica, Scope, Topic,
};

pub fn for_seeds(count: u64, test: impl Fn(&mut Rng)) {
    let factor = std::env::var("PLANNER_SEEDS").map_or(1, |factor| factor.parse().unwrap());
    for seed in 0..count * factor {
        let run = std::panic::AssertUnwindSafe(|| test(&mut Rng::new(seed)));
        assert!(std::panic::catch_unwind(run).is_ok(), "seed {seed}");
    }
}

pub fn is_long() -> bool {
    std::env::var_os("PLANNER_SEEDS").is_some()
}

pub fn counts_only() -> Goals {
    Goals { load_margin_percent: None, ..Goals::default() }
}

/// A broker for each letter, which is its rack; `-` is none. Ids count from 0.
pub fn brokers(racks: &str) -> Vec<Broker> {
    let broker =
        |(id, rack): (_, char)| Broker { id, rack: (rack != '-').then(|| rack.into()), ..Broker::default() };
    (0..).zip(racks.chars()).map(broker).collect()
}

pub fn partition(index: i32, brokers: &[BrokerId], size_bytes: u64) -> Partition {
    let replica = |&broker| Replica { broker, in_sync: true, size_bytes, dir: Some(0), ..Replica::default() };
    let replicas = brokers.iter().map(replica).collect();
    Partition { index, leader: brokers.first().copied(), replicas, ..Partition::default() }
}

pub fn dir(path: &str, used_bytes: u64, total_bytes: u64) -> LogDir {
    LogDir { path: path.into(), total_bytes, usable_bytes: total_bytes - used_bytes, ..LogDir::default() }
}

pub fn partitions(cluster: &Cluster) -> impl Iterator<Item = &Partition> {
    cluster.topics.iter().flat_map(|topic| &topic.partitions)
}

pub fn partitions_mut(cluster: &mut Cluster) -> impl Iterator<Item = &mut Partition> {
    cluster.topics.iter_mut().flat_map(|topic| &mut topic.partitions)
}

pub fn fence(cluster: &mut Cluster, id: BrokerId) {
    cluster.brokers[id as usize].state = BrokerState::Fenced { for_ms: 1000 };
    for partition in partitions_mut(cluster) {
        partition.replicas.iter_mut().for_each(|replica| replica.in_sync &= replica.broker != id);
        partition.leader = partition.replicas.iter().find(|replica| replica.in_sync).map(|r| r.broker);
    }
}

/// The broker's last log dir failed a second ago.
pub fn fail_dir(cluster: &mut Cluster, id: BrokerId) {
    let broker = &mut cluster.brokers[id as usize];
    broker.dirs.pop();
    broker.failed_dir_for_ms = Some(1000);
    let failed = Some(broker.dirs.len());
    for partition in partitions_mut(cluster) {
        for replica in partition.replicas.iter_mut().filter(|it| it.broker == id && it.dir == failed) {
            *replica = Replica { broker: id, offline: true, ..Replica::default() };
        }
        partition.leader = partition.replicas.iter().find(|replica| replica.in_sync).map(|r| r.broker);
    }
}

/// Topics placed at random on the first `brokers_count` brokers, with sizes over six orders of magnitude.
pub fn topics(rng: &mut Rng, count: u64, brokers_count: u64, factors: &[u64]) -> Vec<Topic> {
    let topic = |number| {
        let factor = factors[rng.below(factors.len() as u64) as usize].min(brokers_count);
        let scale = rng.below(12);
        let partitions_count = if rng.one_in(4) { 1 } else { 1 + rng.below(14) };
        let internal = rng.one_in(5);
        let place = |index| {
            let mut free: Vec<BrokerId> = (0..brokers_count as BrokerId).collect();
            let chosen: Vec<_> =
                (0..factor).map(|_| free.remove(rng.below(free.len() as u64) as usize)).collect();
            partition(index, &chosen, (rng.below(16) * 1000) << (scale + rng.below(5)))
        };
        Topic {
            name: format!("t{number}"),
            internal,
            forbidden: false,
            partitions: (0..partitions_count as i32).map(place).collect(),
        }
    };
    (0..count).map(topic).collect()
}

/// Unequal racks, tight and failed disks, brokers in every state and moves in flight, with any goals.
pub fn troubled(rng: &mut Rng) -> (Cluster, Goals) {
    let count = 2 + rng.below(8);
    let letters = ["-", "-", "ab", "abc", "aaabc", "abcde", "ab-"][rng.below(7) as usize].as_bytes();
    let racks: String =
        (0..count).map(|_| letters[rng.below(letters.len() as u64) as usize] as char).collect();
    let topics_count = 1 + rng.below(6);
    let in_use = count - rng.below(2);
    let mut cluster =
        Cluster { brokers: brokers(&racks), topics: topics(rng, topics_count, in_use, &[1, 2, 3, 3, 4]) };
    for broker in &mut cluster.brokers {
        broker.state = match rng.below(24) {
            0 => BrokerState::Drained,
            1 => BrokerState::Fenced { for_ms: rng.below(2000) },
            _ => BrokerState::Active,
        };
        broker.dirs = (0..rng.below(4)).map(|number| dir(&format!("/d{number}"), 0, 0)).collect();
    }
    for partition in cluster.topics.iter_mut().flat_map(|topic| &mut topic.partitions) {
        disturb(rng, partition, &mut cluster.brokers);
    }
    for dir in cluster.brokers.iter_mut().flat_map(|broker| &mut broker.dirs) {
        let room = if rng.one_in(3) { dir.total_bytes / 2 + 1 } else { 1 << 30 };
        dir.usable_bytes = 1 + rng.below(room);
        dir.total_bytes += dir.usable_bytes;
        dir.cordoned = rng.one_in(12);
    }
    for id in 0..count as usize {
        let broker = &mut cluster.brokers[id];
        let is_fenced = matches!(broker.state, BrokerState::Fenced { .. });
        broker.unregistered = is_fenced && rng.one_in(4);
        if !is_fenced && broker.dirs.len() > 1 && rng.one_in(12) {
            fail_dir(&mut cluster, id as BrokerId);
        }
        let broker = &mut cluster.brokers[id];
        broker.cordoned = !broker.dirs.is_empty() && broker.dirs.iter().all(|dir| dir.cordoned);
    }
    cluster.topics.iter_mut().for_each(|topic| topic.forbidden = rng.one_in(20));
    let goals = Goals {
        replace_offline_after_ms: Some(rng.below(1500)),
        allow_rack_loss: rng.one_in(4),
        load_margin_percent: rng.one_in(5).then(|| [20, 20, 5][rng.below(3) as usize]),
        leaving: (0..count as BrokerId).filter(|_| rng.one_in(10)).collect(),
        replace_fenced_after_ms: rng.one_in(2).then_some(500),
        scope: match rng.below(8) {
            0 => Scope::Evacuate,
            1 => Scope::Fill(count as BrokerId - 1),
            _ => Scope::All,
        },
        ..Goals::default()
    };
    (cluster, goals)
}

/// Also puts each replica in a log dir, and adds its size to that dir's `total_bytes`.
fn disturb(rng: &mut Rng, partition: &mut Partition, brokers: &mut [Broker]) {
    partition.bytes_per_second = Some((1 << 20) / (1 + rng.below(40)));
    partition.pinned = rng.one_in(20);
    if let [first, .., last] = &mut partition.replicas[..]
        && rng.one_in(20)
    {
        partition.adding = vec![first.broker];
        partition.removing = vec![last.broker];
        first.in_sync = false;
        first.size_bytes /= 2;
    }
    for replica in &mut partition.replicas {
        let broker = &mut brokers[replica.broker as usize];
        replica.in_sync &= !matches!(broker.state, BrokerState::Fenced { .. });
        replica.dir = (!broker.dirs.is_empty()).then(|| rng.below(broker.dirs.len() as u64) as usize);
        if let Some(dir) = replica.dir {
            broker.dirs[dir].total_bytes += replica.size_bytes;
            let moves = dir > 0 && partition.adding.is_empty() && rng.one_in(50);
            replica.future = moves.then_some(FutureReplica { dir: 0, size_bytes: 0 });
        }
    }
    partition.leader =
        partition.replicas.iter().find(|replica| replica.in_sync).map(|replica| replica.broker);
}
