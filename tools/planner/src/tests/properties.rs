//! What holds for every seeded random cluster.

use protocol::Rng;

use super::clusters::{brokers, counts_only, for_seeds, partitions, partitions_mut, topics, troubled};
use super::optimum::least_bytes;
use super::rules::{assert_within_one, balance, carry_out, find, ids, rack_squares, racks_count};
use crate::{
    BrokerId, BrokerState, Cluster, FutureReplica, Goals, Move, Plan, Problem, Reason, Replica, Scope, plan,
    plan_first_stage,
};

#[test]
fn plans_keep_the_rules_and_reach_or_report_each_goal() {
    for_seeds(200, |rng| {
        let (mut cluster, goals) = troubled(rng);
        let first = plan_first_stage(&cluster, &goals);
        let plan = balance(&mut cluster, &goals);
        assert_eq!((&first.moves, first.is_partial), (&plan.moves, !plan.later.is_empty()));
        assert!(first.is_partial || first == plan);
        for load in &plan.after {
            let id = load.broker;
            let left = partitions(&cluster).filter(|p| ids(p).contains(&id) && !p.removing.contains(&id));
            assert_eq!(load.replicas, left.count());
            if goals.leaving.contains(&id) && !matches!(goals.scope, Scope::Fill(_)) {
                let reported = plan.problems.iter().map(|problem| match problem {
                    Problem::Unreachable { goal, count, .. } if *goal == Reason::Decommission(id) => *count,
                    _ => 0,
                });
                assert_eq!(load.replicas, reported.sum());
            }
        }
    });
}

/// Checks the plan against the optimum. Leaders can be even for certain only with one replication factor.
fn resize(cluster: &mut Cluster, count: BrokerId, scope: Scope, factors: &[u64]) {
    let staying: Vec<BrokerId> = (0..count).collect();
    let goals =
        Goals { leaving: (count..cluster.brokers.len() as BrokerId).collect(), scope, ..counts_only() };
    let least = least_bytes(cluster, &staying);
    let plan = balance(cluster, &goals);
    assert!((least..=least + least / 10).contains(&plan.bytes()), "{} bytes for {least}", plan.bytes());
    assert_eq!((plan.later, plan.problems), (vec![], vec![]));
    assert_within_one(cluster, &staying, usize::MAX);
    if factors.len() == 1 {
        assert_within_one(cluster, &staying, 1);
    }
}

fn factors(rng: &mut Rng) -> &'static [u64] {
    [&[1][..], &[2], &[3], &[1, 2, 3]][rng.below(4) as usize]
}

#[test]
fn three_brokers_grow_to_four_and_shrink_with_the_fewest_bytes() {
    for_seeds(16, |rng| {
        let factors = factors(rng);
        let mut cluster = Cluster { brokers: brokers("----"), topics: topics(rng, 5, 3, factors) };
        for (count, scope) in [(3, Scope::All), (4, Scope::All), (3, Scope::Evacuate)] {
            resize(&mut cluster, count, scope, factors);
        }
    });
}

#[test]
fn any_placement_is_evened_out_with_the_fewest_bytes() {
    for_seeds(12, |rng| {
        let factors = factors(rng);
        let in_use = 3 + rng.below(7);
        let mut cluster = Cluster { brokers: brokers("---------"), topics: topics(rng, 6, in_use, factors) };
        resize(&mut cluster, 3 + rng.below(7) as BrokerId, Scope::All, factors);
    });
}

#[test]
fn unequal_racks_are_repaired_and_even_within() {
    for_seeds(30, |rng| {
        let mut cluster = Cluster { brokers: brokers("abbcccc"), topics: topics(rng, 5, 6, &[1, 2, 3, 4]) };
        assert_eq!(balance(&mut cluster, &Goals::default()).problems, []);
        for partition in partitions(&cluster) {
            assert_eq!(racks_count(&cluster, &ids(partition)), partition.replicas.len().min(3));
        }
        assert_within_one(&cluster, &[1, 2], usize::MAX);
        assert_within_one(&cluster, &[3, 4, 5, 6], usize::MAX);
    });
}

/// Checks each partition against every set of `usable` brokers.
fn assert_racks_are_optimal(cluster: &Cluster, usable: &[BrokerId]) {
    for partition in partitions(cluster) {
        let subsets =
            (0_u32..1 << usable.len()).filter(|bits| bits.count_ones() as usize == partition.replicas.len());
        let squares = subsets.map(|bits| {
            let chosen = usable.iter().enumerate().filter(|(at, _)| bits >> at & 1 == 1);
            rack_squares(cluster, &Vec::from_iter(chosen.map(|(_, id)| *id)))
        });
        assert_eq!(Some(rack_squares(cluster, &ids(partition))), squares.min(), "{:?}", ids(partition));
    }
}

#[test]
fn racks_are_as_even_as_their_live_brokers_allow_after_every_kind_of_move() {
    for_seeds(60, |rng| {
        let usual = if rng.one_in(5) { Goals::default() } else { counts_only() };
        let racks = ["aabbaabb", "ababbbab", "abbbbbab", "abcabcab", "aabbccca"][rng.below(5) as usize];
        let mut all: Vec<BrokerId> = (0..8).collect();
        let mut cluster = Cluster { brokers: brokers(racks), topics: topics(rng, 3, 6, &[2, 3, 4, 4, 5, 6]) };
        assert_eq!(balance(&mut cluster, &usual).problems, []);
        assert_racks_are_optimal(&cluster, &all);

        // Every rack has two brokers or more, so one that leaves does not take its rack along.
        let leaving = all.remove(rng.below(8) as usize);
        let mut goals = Goals { leaving: vec![leaving], scope: Scope::Evacuate, ..usual };
        assert_eq!(balance(&mut cluster, &goals).problems, []);
        assert_racks_are_optimal(&cluster, &all);

        let dead = all.remove(rng.below(7) as usize);
        cluster.brokers[dead as usize].state = BrokerState::Fenced { for_ms: 1 };
        for partition in cluster.topics.iter_mut().flat_map(|topic| &mut topic.partitions) {
            partition.replicas.iter_mut().for_each(|replica| replica.in_sync = replica.broker != dead);
        }
        goals.replace_fenced_after_ms = Some(0);
        assert_eq!(balance(&mut cluster, &goals).problems, []);
        assert_racks_are_optimal(&cluster, &all);
    });
}

/// The cluster as it is described while the moves are in flight.
fn with_moves_in_flight(cluster: &Cluster, moves: &[Move]) -> Cluster {
    let mut cluster = cluster.clone();
    for planned in moves {
        let partition = find(&mut cluster, planned);
        partition.adding = planned.to.iter().copied().filter(|id| !planned.from.contains(id)).collect();
        partition.removing = planned.from.iter().copied().filter(|id| !planned.to.contains(id)).collect();
        partition
            .replicas
            .extend(partition.adding.iter().map(|&broker| Replica { broker, ..Replica::default() }));
        partition
            .replicas
            .sort_by_key(|r| planned.to.iter().position(|&id| id == r.broker).unwrap_or(usize::MAX));
    }
    cluster
}

#[test]
fn replanning_in_mid_move_copies_no_more_than_the_first_plan() {
    for_seeds(12, |rng| {
        let racks = if rng.one_in(2) { "------" } else { "abcabc" };
        let mut cluster = Cluster { brokers: brokers(racks), topics: topics(rng, 4, 5, &[2, 3]) };
        let goals = Goals { leaving: Vec::from_iter(rng.one_in(2).then_some(0)), ..counts_only() };
        let mut bytes_left = plan(&cluster, &goals).bytes();
        let mut moves_left = 2 * partitions(&cluster).count();
        let mut in_flight = Vec::new();
        loop {
            let next = plan(&with_moves_in_flight(&cluster, &in_flight), &goals);
            assert_eq!(next.bytes(), bytes_left);
            carry_out(&mut cluster, &goals, &in_flight);
            if next.moves.is_empty() && in_flight.is_empty() {
                break;
            }
            in_flight = next.moves.into_iter().take(1 + rng.below(4) as usize).collect();
            bytes_left -= in_flight.iter().map(|planned| planned.bytes).sum::<u64>();
            moves_left = moves_left.checked_sub(in_flight.len()).expect("the moves end");
        }
    });
}

#[test]
fn extreme_loads_are_planned_without_a_panic_and_in_any_order_alike() {
    assert_eq!(plan(&Cluster::default(), &Goals::default()), Plan::default());
    for_seeds(30, |rng| {
        let (mut cluster, mut goals) = troubled(rng);
        goals.load_margin_percent = Some([0, 20, u16::MAX][rng.below(3) as usize]);
        cluster.topics.truncate(2);
        cluster.brokers.truncate(rng.below(12) as usize);
        let extreme = |rng: &mut Rng| [0, 0, 1, 1 << 40, u64::MAX][rng.below(5) as usize];
        for dir in cluster.brokers.iter_mut().flat_map(|broker| &mut broker.dirs) {
            dir.total_bytes = extreme(rng);
            dir.usable_bytes = dir.total_bytes;
            dir.other_bytes = extreme(rng);
        }
        for partition in partitions_mut(&mut cluster) {
            let size_bytes = extreme(rng);
            partition.replicas.iter_mut().for_each(|replica| replica.size_bytes = size_bytes);
            partition.bytes_per_second = Some(extreme(rng));
        }
        let first = plan(&cluster, &goals);
        cluster.brokers.reverse();
        cluster.topics.reverse();
        cluster.topics.iter_mut().for_each(|topic| topic.partitions.reverse());
        assert_eq!(plan(&cluster, &goals), first);
    });
}

#[test]
fn inconsistent_descriptions_are_planned_without_a_panic() {
    for_seeds(100, |rng| {
        let (mut cluster, mut goals) = troubled(rng);
        let extreme = |rng: &mut Rng| [0, 1, 1 << 40, u64::MAX][rng.below(4) as usize];
        goals.disk_percent_max = rng.below(256) as u8;
        goals.disk_percent_target = rng.below(256) as u8;
        cluster.brokers.retain(|_| !rng.one_in(8));
        cluster.brokers.extend(cluster.brokers.first().cloned());
        for dir in cluster.brokers.iter_mut().flat_map(|broker| &mut broker.dirs) {
            dir.total_bytes = extreme(rng);
            dir.usable_bytes = extreme(rng);
        }
        for partition in cluster.topics.iter_mut().flat_map(|topic| &mut topic.partitions) {
            match rng.below(12) {
                0 => partition.replicas.clear(),
                1 => partition.replicas[0].broker = rng.below(4) as BrokerId - 1,
                2 => partition.replicas[0].dir = Some(usize::MAX),
                3 => partition.replicas[0].future = Some(FutureReplica { dir: 9, size_bytes: u64::MAX }),
                4 => partition.removing = ids(partition),
                _ => partition.replicas[0].size_bytes = extreme(rng),
            }
        }
        for planned in plan(&cluster, &goals).moves {
            assert_eq!(planned.to.len(), find(&mut cluster, &planned).replicas.len());
        }
    });
}
