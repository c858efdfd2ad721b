//! One small cluster for each rule and each problem.

use super::clusters::{brokers, counts_only, dir, fail_dir, fence, partition};
use super::rules::{balance, carry_out};
use crate::{
    BrokerId, BrokerState, Cluster, Goals, Load, Move, Obstacle, Problem, Reason, Scope, Topic, Warning, plan,
};

/// One topic, from the replicas and the size of each partition.
fn cluster(racks: &str, partitions: &[(&[BrokerId], u64)]) -> Cluster {
    let partitions = (0..).zip(partitions).map(|(index, &(ids, size))| partition(index, ids, size)).collect();
    Cluster {
        brokers: brokers(racks),
        topics: vec![Topic { name: "t".into(), partitions, ..Topic::default() }],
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
    lines.extend(plan.warnings.iter().map(|warning| format!("warning: {warning}")));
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
    let postponed =
        "rack repair and evening out are postponed for 1 partition that is offline or under-replicated";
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
    let warning = "warning: rack placement is not repaired: the brokers [0, 1] have no broker.rack";
    check(&cluster("--b", &[(&[0, 1], 1)]), &Goals::default(), &[warning]);
    check(&cluster("---", &[(&[0, 1], 1)]), &Goals::default(), &[]);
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
fn leaders_are_not_reordered_onto_a_drained_broker_or_beside_a_cordoned_one() {
    let mut cluster = cluster("--", &[(&[0, 1], 1), (&[0], 1), (&[0], 1)]);
    cluster.brokers[1].dirs = vec![dir("/a", 1, 100)];
    cluster.brokers[1].dirs[0].cordoned = true;
    check(&cluster, &Goals::default(), &["t-0 to [1, 0]: even out leaders"]);
    cluster.brokers[1].cordoned = true;
    check(&cluster, &Goals::default(), &[]);
    cluster.brokers[1].state = BrokerState::Drained;
    cluster.brokers[1].cordoned = false;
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

#[test]
fn last_broker_of_a_rack_leaves_when_it_is_dead_or_the_loss_is_allowed() {
    let goals = Goals { scope: Scope::Evacuate, ..leaving(0) };
    let moved = ["t-0 to [2, 1]: empty broker 0"];
    let mut racked = cluster("abb", &[(&[0, 1], 10)]);
    check(&racked, &Goals { allow_rack_loss: true, ..goals.clone() }, &moved);
    fence(&mut racked, 0);
    check(&racked, &goals, &moved);
    // Brokers without a rack give no protection to lose.
    check(&cluster("a--", &[(&[0, 1], 10)]), &goals, &moved);
    check(&cluster("-aa", &[(&[0, 1], 10)]), &goals, &moved);
    // The rack of a dead replica counts as empty.
    let mut racked = cluster("abcc", &[(&[0, 1, 2], 10)]);
    fence(&mut racked, 2);
    check(&racked, &goals, &["t-0 to [3, 1, 2]: empty broker 0"]);
}

#[test]
fn replicas_in_a_failed_log_dir_are_rebuilt_elsewhere_or_reported() {
    let mut cluster = cluster("---", &[(&[0, 1], 10), (&[0], 10)]);
    cluster.brokers[0].dirs = vec![dir("/a", 0, 100), dir("/b", 20, 100)];
    cluster.topics[0].partitions.iter_mut().for_each(|partition| partition.replicas[0].dir = Some(1));
    fail_dir(&mut cluster, 0);
    let postponed =
        |what| format!("rack repair and evening out are postponed for {what} offline or under-replicated");
    let after = |ms| Goals { replace_offline_after_ms: Some(ms), ..Goals::default() };
    check(&cluster, &after(1001), &[&postponed("2 partitions that are")]);
    let expected = [
        "t-0 to [2, 1]: replace a failed log dir of broker 0",
        "cannot replace a failed log dir of broker 0: there is no leader to copy from (t-1)",
        &postponed("1 partition that is"),
    ];
    check(&cluster, &after(1000), &expected);
}

#[test]
fn only_the_partitions_that_are_not_in_sync_are_postponed() {
    let mut cluster = cluster("---", &[(&[0], 1), (&[1], 1), (&[1], 2)]);
    fence(&mut cluster, 0);
    let postponed =
        "rack repair and evening out are postponed for 1 partition that is offline or under-replicated";
    check(&cluster, &Goals::default(), &["t-1 to [2]: even out replicas", postponed]);
}

#[test]
fn cordoned_or_unregistered_replica_goes_in_the_same_move_or_is_reported() {
    let goals = Goals { scope: Scope::Evacuate, ..leaving(0) };
    let rejected = "controllers reject a move that keeps a replica on";
    for (racks, is_cordoned, expected) in [
        ("-----", true, "t-0 to [3, 4, 2]: empty broker 0".to_owned()),
        ("-----", false, "t-0 to [3, 4, 2]: empty broker 0".to_owned()),
        ("----", true, format!("cannot empty broker 0: {rejected} cordoned broker 1 (t-0)")),
        ("----", false, format!("cannot empty broker 0: {rejected} unregistered broker 1 (t-0)")),
    ] {
        let mut cluster = cluster(racks, &[(&[0, 1, 2], 10)]);
        cluster.brokers[1].cordoned = is_cordoned;
        cluster.brokers[1].unregistered = !is_cordoned;
        if !is_cordoned {
            fence(&mut cluster, 1);
        }
        check(&cluster, &goals, &[&expected]);
    }
    let mut cluster = cluster("----", &[(&[0, 1, 2], 10), (&[1, 0, 2], 10)]);
    cluster.brokers[2].cordoned = true;
    let expected = format!("cannot even out replicas: {rejected} cordoned broker 2 (t-0 and 1 more)");
    check(&cluster, &Goals::default(), &[&expected]);
}

#[test]
fn topic_whose_throttle_is_forbidden_is_reported() {
    let mut cluster = cluster("--", &[(&[0], 1), (&[0], 1)]);
    cluster.topics[0].forbidden = true;
    let why = "you are not authorized to describe and alter the topic's configs (t-0 and 1 more)";
    check(&cluster, &Goals::default(), &[&format!("cannot even out replicas: {why}")]);
    check(&cluster, &leaving(0), &[&format!("cannot empty broker 0: {why}")]);
}

#[test]
fn smaller_disk_that_is_full_is_no_problem() {
    let mut cluster = cluster("--", &[(&[0][..], 10); 8]);
    cluster.brokers[0].dirs = vec![dir("/a", 80, 1000)];
    cluster.brokers[1].dirs = vec![dir("/a", 140, 200)];
    check(&cluster, &counts_only(), &["t-7 to [1]: even out replicas"]);
}

const MIB: u64 = 1 << 20;

#[test]
fn hot_replica_is_swapped_for_a_cold_one_only_above_the_margin() {
    let sized = |hot: u64, cold: u64| cluster("--", &[(&[0], hot), (&[0], hot), (&[1], cold), (&[1], cold)]);
    let swap = ["t-2 to [0]: level disk usage", "t-0 to [1]: level disk usage"];
    check(&sized(61 * MIB, 39 * MIB), &Goals::default(), &swap);
    check(&sized(61 * MIB, 39 * MIB), &counts_only(), &[]);
    check(&sized(61 * MIB, 39 * MIB), &Goals { load_margin_percent: Some(25), ..Goals::default() }, &[]);
    check(&sized(59 * MIB, 41 * MIB), &Goals::default(), &[]);
    let after = |reason| Goals { unfinished: [reason].into(), ..Goals::default() };
    check(&sized(59 * MIB, 41 * MIB), &after(Reason::Bytes), &swap);
    check(&sized(59 * MIB, 41 * MIB), &after(Reason::LeaderTraffic), &[]);
    check(&sized(59 * MIB, 41 * MIB), &after(Reason::LogDirs), &[]);
    check(&sized(9000, 1000), &Goals::default(), &[]);

    let mut pinned = sized(90 * MIB, 10 * MIB);
    pinned.topics[0].partitions[..2].iter_mut().for_each(|partition| partition.pinned = true);
    let warning =
        "warning: broker 0 stays 80% above the mean: no further move is worth it to level disk usage";
    check(&pinned, &Goals::default(), &[warning]);
}

#[test]
fn leaders_traffic_is_levelled_without_a_copy() {
    let mut cluster = cluster("--", &[(&[0, 1], 1), (&[0, 1], 1), (&[1, 0], 1), (&[1, 0], 1)]);
    for (partition, rate) in cluster.topics[0].partitions.iter_mut().zip([9 * MIB, 9 * MIB, MIB, MIB]) {
        partition.bytes_per_second = Some(rate);
    }
    check(
        &cluster,
        &Goals::default(),
        &["t-0 to [1, 0]: level leader traffic", "t-2 to [0, 1]: level leader traffic"],
    );
    let plan = plan(&cluster, &Goals::default());
    let rates = |loads: &[Load]| (loads[0].bytes_per_second, loads[0].leader_bytes_per_second);
    assert_eq!(rates(&plan.before), (Some(20 * MIB), Some(18 * MIB)));
    assert_eq!((rates(&plan.after), plan.elections), ((Some(20 * MIB), Some(10 * MIB)), 2));
}

#[test]
fn burst_is_shown_and_moves_nothing() {
    let mut cluster = cluster("--", &[(&[0], 1), (&[0], 1), (&[1], 1), (&[1], 1)]);
    for partition in &mut cluster.topics[0].partitions[..2] {
        partition.bytes_per_second = Some(0);
        partition.burst_bytes_per_second = MIB;
    }
    let plan = plan(&cluster, &Goals::default());
    assert_eq!((plan.before[0].bytes_per_second, plan.moves), (Some(2 * MIB), vec![]));
}

#[test]
fn plan_shows_the_leaders_as_they_are_and_the_elections_to_come() {
    let mut cluster = cluster("--", &[(&[0, 1], 1), (&[1, 0], 1)]);
    cluster.topics[0].partitions[1].leader = Some(0);
    let plan = plan(&cluster, &Goals::default());
    let leading = |loads: &[Load]| [loads[0].leading, loads[1].leading];
    assert_eq!((leading(&plan.before), leading(&plan.after), plan.elections), ([2, 0], [1, 1], 1));
    assert_eq!((plan.before[0].bytes_per_second, plan.moves), (None, vec![]));
}

#[test]
fn rack_that_looks_misspelt_is_named() {
    let warnings = |racks: &[&str]| {
        let mut cluster = cluster(&"-".repeat(racks.len()), &[(&[0, 1, 2][..], 1); 12]);
        cluster.brokers.iter_mut().zip(racks).for_each(|(broker, rack)| broker.rack = Some((*rack).into()));
        plan(&cluster, &Goals::default()).warnings
    };
    for (right, wrong) in
        [("east", "esat"), ("east", "East "), ("zone-a", "zone_a"), ("north", "nprth"), ("west-1", "wst-1")]
    {
        let expected = Warning::MisspeltRack { broker: 3, rack: wrong.into(), like: right.into() };
        assert_eq!(warnings(&[right, "x", "y", wrong]), [expected]);
    }
    for racks in [
        ["a", "b", "c"],
        ["rack1", "rack12", "rack21"],
        ["eu-1a", "eu-1b", "eu-2a"],
        ["dc-a-1", "dc-b-1", "east"],
    ] {
        assert_eq!(warnings(&racks), []);
    }
    assert_eq!(warnings(&["a", "a", "b", "b", "x"]), [Warning::LoneRack { broker: 4, rack: "x".into() }]);
}
