//! One small cluster for each rule and each problem.

use super::clusters::{brokers, dir, partition};
use super::rules::{balance, carry_out};
use crate::{BrokerId, BrokerState, Cluster, Goals, Move, Obstacle, Problem, Reason, Scope, Topic, plan};

/// One topic, from the replicas and the size of each partition.
fn cluster(racks: &str, partitions: &[(&[BrokerId], u64)]) -> Cluster {
    let partitions = (0..).zip(partitions).map(|(index, &(ids, size))| partition(index, ids, size)).collect();
    Cluster {
        brokers: brokers(racks),
        topics: vec![Topic { name: "t".into(), partitions, ..Topic::default() }],
    }
}

fn fence(cluster: &mut Cluster, id: BrokerId) {
    cluster.brokers[id as usize].state = BrokerState::Fenced { for_ms: 1000 };
    for partition in &mut cluster.topics[0].partitions {
        partition.replicas.iter_mut().for_each(|replica| replica.in_sync &= replica.broker != id);
        partition.leader = partition.replicas.iter().find(|replica| replica.in_sync).map(|r| r.broker);
    }
}

fn leaving(id: BrokerId) -> Goals {
    Goals { leaving: vec![id], ..Goals::default() }
}

#[track_caller]
fn check(cluster: &Cluster, goals: &Goals, expected: &[&str]) {
    let plan = balance(&mut cluster.clone(), goals);
    let show = |m: &Move| {
        let dirs: String = m.dirs.iter().map(|(_, path)| path.as_str()).collect();
        format!("{}-{} to {:?}{dirs}: {}", m.topic, m.partition, m.to, m.reason)
    };
    let mut lines: Vec<String> = plan.moves.iter().map(show).collect();
    lines.extend(plan.later.iter().map(|planned| format!("later {}", show(planned))));
    lines.extend(plan.problems.iter().map(ToString::to_string));
    assert_eq!(lines, expected);
}

#[test]
fn decommission_names_its_obstacle() {
    let cannot = |cluster: &Cluster, why: &str| {
        let goals = Goals { scope: Scope::Evacuate, ..leaving(0) };
        check(cluster, &goals, &[&format!("cannot empty broker 0: {why} (t-0)")]);
    };
    cannot(&cluster("--", &[(&[0, 1], 10)]), "too few brokers are available for the replication factor");
    cannot(&cluster("abb", &[(&[0, 1], 10)]), "too few racks are available");
    let mut tight = cluster("--", &[(&[0], 10)]);
    tight.brokers[1].dirs = vec![dir("/a", 70, 100)];
    check(&tight, &leaving(0), &["t-0 to [1]: empty broker 0"]);
    tight.brokers[1].dirs = vec![dir("/a", 71, 100)];
    cannot(&tight, "no suitable broker has enough disk space");
    fence(&mut tight, 0);
    cannot(&tight, "there is no leader to copy from");
}

#[test]
fn dead_broker_is_replaced_only_on_request_and_not_in_an_outage() {
    let after = |ms| Goals { replace_fenced_after_ms: Some(ms), ..Goals::default() };
    let postponed = "rack repair and evening out are postponed: 1 partition is offline or under-replicated";
    let outage = "no dead broker is replaced: the fenced brokers [0, 1] are in several racks or over a third of the cluster";
    for racks in ["-----", "abcabc"] {
        let mut cluster = cluster(racks, &[(&[0, 1, 2], 10)]);
        fence(&mut cluster, 0);
        check(&cluster, &Goals::default(), &[postponed]);
        check(&cluster, &after(1001), &[postponed]);
        check(&cluster, &after(1000), &["t-0 to [3, 1, 2]: replace dead broker 0"]);
        fence(&mut cluster, 1);
        check(&cluster, &after(1000), &[outage, postponed]);
    }
}

#[test]
fn only_spare_broker_restores_a_lost_replica_before_it_takes_a_leaving_one() {
    let mut cluster = cluster("----", &[(&[0, 1, 2], 10)]);
    fence(&mut cluster, 0);
    let goals = Goals { scope: Scope::Evacuate, replace_fenced_after_ms: Some(1000), ..leaving(1) };
    let stays = "cannot empty broker 1: too few brokers are available for the replication factor (t-0)";
    check(&cluster, &goals, &["t-0 to [3, 1, 2]: replace dead broker 0", stays]);
}

#[test]
fn full_disk_is_relieved_within_its_broker_first() {
    let mut cluster = cluster("--", &[(&[0], 1), (&[0], 12), (&[0], 40), (&[1], 1), (&[1], 1)]);
    cluster.brokers[0].dirs = vec![dir("/a", 80, 100), dir("/b", 0, 100)];
    check(&cluster, &Goals::default(), &[]);
    cluster.brokers[0].dirs[0] = dir("/a", 85, 100);
    check(&cluster, &Goals::default(), &["t-1 to [0]/b: relieve a full disk of broker 0"]);
    cluster.brokers[0].dirs[1].cordoned = true;
    check(&cluster, &Goals::default(), &["t-1 to [1]: relieve a full disk of broker 0"]);
    cluster.brokers[1].dirs = vec![dir("/a", 80, 100)];
    check(&cluster, &Goals::default(), &["/a on broker 0 stays 85% full: no more replicas can move off it"]);
}

#[test]
fn internal_topics_leave_a_full_disk_last() {
    let mut cluster = cluster("--", &[(&[0], 30)]);
    cluster.topics.push(Topic {
        name: "i".into(),
        internal: true,
        partitions: vec![partition(0, &[0], 10)],
        forbidden: false,
    });
    cluster.brokers[0].dirs = vec![dir("/a", 85, 100)];
    check(&cluster, &Goals::default(), &["t-0 to [1]: relieve a full disk of broker 0"]);
}

#[test]
fn move_that_needs_freed_space_comes_later() {
    let mut cluster = cluster("--", &[(&[0], 50), (&[1], 1)]);
    cluster.brokers[0].dirs = vec![dir("/a", 90, 100)];
    let expected = ["t-0 to [1]: relieve a full disk of broker 0", "later t-1 to [0]: even out replicas"];
    check(&cluster, &Goals::default(), &expected);
}

#[test]
fn long_trade_between_full_disks_is_continued_by_the_next_plan() {
    let mut cluster = cluster("--", &[(&[0][..], 1); 40]);
    let partitions = (0..40).map(|index| partition(index, &[1], 1)).collect();
    cluster.topics.push(Topic { name: "u".into(), partitions, ..Topic::default() });
    cluster.brokers[0].dirs = vec![dir("/a", 75, 100)];
    cluster.brokers[1].dirs = vec![dir("/a", 74, 100)];
    let goals = Goals::default();
    let first = plan(&cluster, &goals);
    assert!(first.is_partial);
    for stage in first.moves.chunks(1).chain(first.later.chunks(1)) {
        carry_out(&mut cluster, &goals, stage);
    }
    let rest = balance(&mut cluster, &goals);
    assert_eq!((first.bytes() + rest.bytes(), rest.problems), (40, vec![]));
}

#[test]
fn racks_are_repaired_once_every_broker_has_one() {
    check(&cluster("--b", &[(&[0, 1], 1)]), &Goals::default(), &[]);
    check(&cluster("aab", &[(&[0, 1], 1)]), &Goals::default(), &["t-0 to [0, 2]: repair rack placement"]);
}

#[test]
fn three_replicas_in_one_of_two_racks_are_repaired_if_the_other_has_a_broker() {
    check(&cluster("aaab", &[(&[0, 1, 2, 3], 1)]), &Goals::default(), &[]);
    let mut cluster = cluster("aaabb", &[(&[0, 1, 2, 3], 10)]);
    check(&cluster, &Goals::default(), &["t-0 to [0, 1, 4, 3]: repair rack placement"]);
    cluster.brokers[4].dirs = vec![dir("/a", 75, 100)];
    let cannot = "cannot repair rack placement: no suitable broker has enough disk space (t-0)";
    check(&cluster, &Goals::default(), &[cannot]);
}

#[test]
fn only_a_lost_replica_makes_the_racks_uneven_for_lack_of_space() {
    let mut cluster = cluster("aabbab", &[(&[0, 1, 2, 3], 10)]);
    cluster.brokers[0].dirs = vec![dir("/a", 85, 100)];
    cluster.brokers[4].dirs = vec![dir("/a", 75, 100)];
    check(&cluster, &Goals::default(), &["/a on broker 0 stays 85% full: no more replicas can move off it"]);
    let goals = Goals { scope: Scope::Evacuate, ..leaving(0) };
    check(&cluster, &goals, &["cannot empty broker 0: no suitable broker has enough disk space (t-0)"]);
    fence(&mut cluster, 0);
    check(&cluster, &goals, &["t-0 to [5, 1, 2, 3]: empty broker 0"]);
}

#[test]
fn cordoned_broker_takes_leaderships_and_drained_broker_does_not() {
    let mut cluster = cluster("--", &[(&[0, 1], 1), (&[0], 1), (&[0], 1)]);
    cluster.brokers[1].dirs = vec![dir("/a", 1, 100)];
    cluster.brokers[1].dirs[0].cordoned = true;
    check(&cluster, &Goals::default(), &["t-0 to [1, 0]: even out leaders"]);
    cluster.brokers[1].state = BrokerState::Drained;
    check(&cluster, &Goals::default(), &[]);
}

#[test]
fn fill_gives_one_broker_its_share_or_says_why_not() {
    let mut cluster = cluster("----", &[(&[0], 4), (&[0], 1), (&[0], 3), (&[0], 2)]);
    let goals = Goals { scope: Scope::Fill(2), ..Goals::default() };
    check(&cluster, &goals, &["t-1 to [2]: even out replicas"]);
    cluster.brokers[2].dirs = vec![dir("/a", 75, 100)];
    check(
        &cluster,
        &goals,
        &["cannot even out replicas: no suitable broker has enough disk space (t-1 and 3 more)"],
    );
}

#[test]
fn too_few_brokers_are_reported_before_racks_and_space() {
    for (racks, obstacle) in
        [("----", Obstacle::TooFewBrokers), ("aabc", Obstacle::TooFewBrokers), ("-----", Obstacle::NoSpace)]
    {
        let mut cluster = cluster(racks, &[(&[0, 2, 3], 1)]);
        for broker in &mut cluster.brokers {
            broker.dirs = vec![dir("/d", 90, 100)];
        }
        let goals = Goals { leaving: vec![2, 3], scope: Scope::Evacuate, ..Goals::default() };
        let problem =
            |goal| Problem::Unreachable { goal, obstacle, count: 1, topic: "t".into(), partition: 0 };
        assert_eq!(plan(&cluster, &goals).problems, [2, 3].map(Reason::Decommission).map(problem), "{racks}");
    }
}
