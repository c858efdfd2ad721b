//! Carries plans out on the description of a cluster, and checks every rule on the way. It shares no code
//! with the planner. A broker's id is its index.

use std::collections::BTreeSet;

use super::clusters::partitions;
use crate::{BrokerId, BrokerState, Cluster, Goals, Move, Partition, Plan, Reason, Replica, Scope, plan};

/// Plans, carries the plan out, and checks that it has foretold the result and leaves nothing to do.
pub fn balance(cluster: &mut Cluster, goals: &Goals) -> Plan {
    let first = plan(cluster, goals);
    assert!(!first.is_partial);
    let mut next = first.clone();
    let mut made = Vec::new();
    while !next.moves.is_empty() {
        assert!(next.moves.is_sorted_by_key(|planned| planned.reason));
        carry_out(cluster, goals, &next.moves);
        made.extend(next.moves);
        assert!(made.len() <= first.moves.len() + first.later.len(), "the result has a plan of its own");
        next = plan(cluster, goals);
    }
    assert_eq!(made, [&first.moves[..], &first.later].concat());
    elect(cluster, goals);
    let next = plan(cluster, goals);
    assert_eq!((&next.problems, &next.warnings, next.elections), (&first.problems, &first.warnings, 0));
    assert_eq!(next.before, first.after);
    first
}

fn elect(cluster: &mut Cluster, goals: &Goals) {
    for partition in cluster.topics.iter_mut().flat_map(|topic| &mut topic.partitions) {
        let first = &partition.replicas[0];
        let is_at_rest =
            partition.adding.is_empty() && partition.replicas.iter().all(|it| it.future.is_none());
        let may_lead = cluster.brokers[first.broker as usize].state == BrokerState::Active
            && !goals.leaving.contains(&first.broker);
        if may_lead && is_at_rest && first.in_sync && partition.leader.is_some() {
            partition.leader = Some(first.broker);
        }
    }
}

/// Makes all copies before it deletes anything, which is the worst order for the disks.
pub fn carry_out(cluster: &mut Cluster, goals: &Goals, moves: &[Move]) {
    let mut deleted = Vec::new();
    for planned in moves {
        let old = find(cluster, planned).clone();
        check(cluster, goals, planned, &old);
        let size_bytes = size(&old);
        let replica = |&broker: &BrokerId| {
            let path = planned.dirs.iter().find(|(id, _)| *id == broker).map(|(_, path)| path.as_str());
            let kept = old.replicas.iter().find(|replica| replica.broker == broker && path.is_none());
            kept.cloned().unwrap_or_else(|| copy(cluster, goals, broker, path, size_bytes))
        };
        let replicas: Vec<Replica> = planned.to.iter().map(replica).collect();
        let gone: Vec<Replica> = old.replicas.into_iter().filter(|old| !replicas.contains(old)).collect();
        assert_eq!(planned.bytes, size_bytes * gone.len() as u64);
        assert_eq!(gone.is_empty(), planned.reason >= Reason::Leaders, "{planned:?}");
        deleted.extend(gone);
        let partition = find(cluster, planned);
        if partition.leader.is_some_and(|id| !planned.to.contains(&id)) {
            partition.leader = replicas.iter().find(|replica| replica.in_sync).map(|replica| replica.broker);
        }
        partition.replicas = replicas;
    }
    for replica in deleted {
        if let Some(dir) =
            replica.dir.and_then(|dir| cluster.brokers[replica.broker as usize].dirs.get_mut(dir))
        {
            dir.usable_bytes += replica.size_bytes;
        }
    }
}

pub fn find<'a>(cluster: &'a mut Cluster, planned: &Move) -> &'a mut Partition {
    let topic = cluster.topics.iter_mut().find(|topic| topic.name == planned.topic).unwrap();
    &mut topic.partitions[planned.partition as usize]
}

pub fn ids(partition: &Partition) -> Vec<BrokerId> {
    partition.replicas.iter().map(|replica| replica.broker).collect()
}

pub fn size(partition: &Partition) -> u64 {
    partition.replicas.iter().map(|replica| replica.size_bytes).max().unwrap()
}

pub fn racks_count(cluster: &Cluster, brokers: &[BrokerId]) -> usize {
    brokers.iter().map(|&id| &cluster.brokers[id as usize].rack).collect::<BTreeSet<_>>().len()
}

/// The sum of the squared replica counts per rack, which is least if the racks are even.
pub fn rack_squares(cluster: &Cluster, brokers: &[BrokerId]) -> usize {
    let rack = |id: &BrokerId| &cluster.brokers[*id as usize].rack;
    brokers.iter().map(|id| brokers.iter().filter(|other| rack(other) == rack(id)).count()).sum()
}

/// Over the first `depth` replicas of each partition, so 1 is for preferred leaders.
pub fn assert_within_one(cluster: &Cluster, brokers: &[BrokerId], depth: usize) {
    let each = cluster.topics.iter().map(|topic| topic.partitions.iter().collect::<Vec<_>>());
    for group in each.chain([partitions(cluster).collect()]) {
        let replicas = || group.iter().flat_map(|partition| partition.replicas.iter().take(depth));
        let counts: Vec<_> =
            brokers.iter().map(|&id| replicas().filter(|r| r.broker == id).count()).collect();
        assert!(
            counts.iter().max().unwrap() - counts.iter().min().unwrap() <= 1,
            "{counts:?}, depth {depth}"
        );
    }
}

fn check(cluster: &Cluster, goals: &Goals, planned: &Move, old: &Partition) {
    assert_eq!(planned.from, ids(old));
    assert!(planned.from != planned.to || !planned.dirs.is_empty());
    assert_eq!(planned.to.len(), planned.from.len());
    assert_eq!(planned.to.iter().collect::<BTreeSet<_>>().len(), planned.from.len());
    let removed = || planned.from.iter().filter(|id| !planned.to.contains(id));
    let broker = |id: &BrokerId| &cluster.brokers[*id as usize];
    let is_lost = |id: &BrokerId| {
        matches!(broker(id).state, BrokerState::Fenced { .. })
            || old.replicas.iter().any(|replica| replica.broker == *id && replica.offline)
    };
    assert!(
        planned.from == planned.to || !planned.to.iter().map(broker).any(|it| it.cordoned || it.unregistered)
    );
    let is_forbidden = cluster.topics.iter().any(|topic| topic.name == planned.topic && topic.forbidden);
    assert!(!is_forbidden || planned.reason >= Reason::Leaders);
    let before = rack_squares(cluster, &planned.from);
    let after = rack_squares(cluster, &planned.to);
    let is_leaving = removed().any(|id| goals.leaving.contains(id));
    let may_lose_racks = removed().any(is_lost) || (is_leaving && goals.allow_rack_loss);
    if !may_lose_racks {
        assert!(after <= before || is_leaving, "{planned:?}");
        if planned.from.iter().all(|id| broker(id).rack.is_some() && !is_lost(id)) {
            assert!(racks_count(cluster, &planned.to) >= racks_count(cluster, &planned.from), "{planned:?}");
        }
    }
    assert!(old.leader.is_some() && old.adding.is_empty() && old.removing.is_empty());
    assert!(old.replicas.iter().all(|replica| replica.future.is_none()));
    if planned.to[0] != planned.from[0] {
        assert_eq!(cluster.brokers[planned.to[0] as usize].state, BrokerState::Active);
    }
    match planned.reason {
        Reason::Decommission(id) => assert!(goals.leaving.contains(&id) && !planned.to.contains(&id)),
        Reason::DeadBroker(id) => {
            let BrokerState::Fenced { for_ms } = cluster.brokers[id as usize].state else {
                panic!("{id} is up")
            };
            assert!(for_ms >= goals.replace_fenced_after_ms.unwrap() && !planned.to.contains(&id));
        }
        Reason::FailedDisk(id) => assert!(old.replicas.iter().any(|it| it.broker == id && it.offline)),
        Reason::Bytes | Reason::Traffic | Reason::LogDirs => {
            assert!(!old.pinned && goals.load_margin_percent.is_some() && goals.scope == Scope::All);
        }
        Reason::FullDisk(_) => assert_eq!(goals.scope, Scope::All),
        Reason::Racks => assert!(after < before),
        Reason::Replicas => assert_ne!(goals.scope, Scope::Evacuate),
        Reason::Leaders | Reason::LeaderTraffic => {
            assert!(old.replicas.iter().all(|replica| replica.in_sync))
        }
    }
}

fn copy(cluster: &mut Cluster, goals: &Goals, id: BrokerId, path: Option<&str>, size_bytes: u64) -> Replica {
    let broker = &cluster.brokers[id as usize];
    assert!(broker.state == BrokerState::Active && !goals.leaving.contains(&id));
    assert!(!matches!(goals.scope, Scope::Fill(only) if only != id));
    assert_eq!(path.is_some(), broker.dirs.len() > 1);
    let index = broker.dirs.iter().position(|dir| path.is_none_or(|path| path == dir.path));
    if let Some(index) = index {
        let pending_bytes = pending_bytes(cluster, id, index);
        let dir = &mut cluster.brokers[id as usize].dirs[index];
        dir.usable_bytes -= size_bytes;
        let peak_bytes = dir.total_bytes - dir.usable_bytes + pending_bytes;
        assert!(!dir.cordoned && peak_bytes * 100 <= dir.total_bytes * u64::from(goals.disk_percent_max));
    }
    Replica { broker: id, in_sync: true, size_bytes, dir: index, ..Replica::default() }
}

/// What moves in flight have yet to copy into a log dir.
fn pending_bytes(cluster: &Cluster, broker: BrokerId, dir: usize) -> u64 {
    let pending = |partition: &Partition| {
        let replica = partition.replicas.iter().find(|replica| replica.broker == broker)?;
        let (target, copied) =
            replica.future.map_or((replica.dir?, replica.size_bytes), |f| (f.dir, f.size_bytes));
        (target == dir).then(|| size(partition) - copied)
    };
    partitions(cluster).filter_map(pending).sum()
}
