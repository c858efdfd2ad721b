//! Load on clusters whose sizes and traffic follow Zipf's law.

use std::cell::Cell;

use protocol::Rng;

use super::clusters::{
    brokers, dir, fail_dir, fence, for_seeds, is_long, partition, partitions, partitions_mut,
};
use super::rules::{assert_within_one, balance, carry_out, find, ids, racks_count, size};
use crate::{BrokerId, Cluster, Goals, Partition, Problem, Reason, Topic, plan, plan_with_work};

type Amount = fn(&Partition) -> u64;

const GIB: u64 = 1 << 30;

/// The values of the ranks 1 to `count`, in random order.
fn zipf(rng: &mut Rng, count: usize, exponent: f64, largest: u64) -> Vec<u64> {
    let mut values: Vec<u64> =
        (1..=count).map(|rank| (largest as f64 / (rank as f64).powf(exponent)) as u64).collect();
    for index in 1..count {
        values.swap(index, rng.below(index as u64 + 1) as usize);
    }
    values
}

/// Topics of these partition counts on consecutive brokers among the first `in_use`. Traffic either follows
/// the sizes or has nothing to do with them.
fn skewed(rng: &mut Rng, racks: &str, in_use: usize, counts: &[usize], factor: usize) -> Cluster {
    let count = counts.iter().sum();
    let exponent = [0.6, 0.8, 1.0][rng.below(3) as usize];
    let sizes = zipf(rng, count, exponent, GIB);
    let rates = match rng.one_in(2) {
        true => sizes.iter().map(|size| size >> 8).collect(),
        false => zipf(rng, count, exponent, 4 << 20),
    };
    let mut loads = sizes.into_iter().zip(rates).enumerate();
    let topic = |(number, &count): (usize, &usize)| {
        let place = |(index, (first, (size_bytes, rate))): (i32, (usize, (u64, u64)))| {
            let ids: Vec<_> = (first..first + factor).map(|id| (id % in_use) as BrokerId).collect();
            Partition { bytes_per_second: Some(rate), ..partition(index, &ids, size_bytes) }
        };
        let partitions = (0..count as i32).zip(&mut loads).map(place).collect();
        Topic { name: format!("t{number}"), partitions, ..Topic::default() }
    };
    Cluster { brokers: brokers(racks), topics: counts.iter().enumerate().map(topic).collect() }
}

fn some_counts(rng: &mut Rng) -> Vec<usize> {
    (0..1 + rng.below(4)).map(|_| 12 + rng.below(24) as usize).collect()
}

/// Gives each broker log dirs of these sizes, and its replicas a random one of the first `in_use`.
fn add_disks(rng: &mut Rng, cluster: &mut Cluster, in_use: usize, totals: impl Fn(usize) -> Vec<u64>) {
    for (id, broker) in cluster.brokers.iter_mut().enumerate() {
        broker.dirs =
            (0..).zip(totals(id)).map(|(number, total)| dir(&format!("/d{number}"), 0, total)).collect();
    }
    for replica in
        cluster.topics.iter_mut().flat_map(|topic| &mut topic.partitions).flat_map(|it| &mut it.replicas)
    {
        let index = rng.below(in_use as u64) as usize;
        replica.dir = Some(index);
        cluster.brokers[replica.broker as usize].dirs[index].usable_bytes -= replica.size_bytes;
    }
}

/// Bytes, bytes written and the leaders' traffic: the amount of a partition, and how many replicas bear it.
const MEASURES: [(Amount, usize); 3] = [(size, usize::MAX), (rate, usize::MAX), (rate, 1)];

fn rate(partition: &Partition) -> u64 {
    partition.bytes_per_second.unwrap_or(0)
}

/// For each measure, the busiest broker's load as a multiple of the mean.
fn peaks(cluster: &Cluster) -> [f64; 3] {
    MEASURES.map(|(amount, depth)| {
        let mut sums = vec![0; cluster.brokers.len()];
        for partition in partitions(cluster) {
            partition
                .replicas
                .iter()
                .take(depth)
                .for_each(|it| sums[it.broker as usize] += amount(partition));
        }
        (*sums.iter().max().unwrap() * sums.len() as u64) as f64 / sums.iter().sum::<u64>() as f64
    })
}

fn assert_stays_settled(rng: &mut Rng, cluster: &Cluster, goals: &Goals) {
    for _ in 0..3 {
        let mut varied = cluster.clone();
        for partition in partitions_mut(&mut varied) {
            partition.bytes_per_second = Some(rate(partition) * (90 + rng.below(21)) / 100);
        }
        assert_eq!(plan(&varied, goals).moves, [], "from {:?} to {:?}", peaks(cluster), peaks(&varied));
    }
}

fn all_ids(cluster: &Cluster) -> Vec<BrokerId> {
    cluster.brokers.iter().map(|broker| broker.id).collect()
}

#[test]
fn three_brokers_under_skewed_keys_grow_to_six() {
    for_seeds(4, |rng| {
        let count = [24, 36, 48][rng.below(3) as usize];
        let factor = 2 + rng.below(2) as usize;
        let mut cluster = skewed(rng, "------", 3, &[count], factor);
        // The hottest partition alone is a floor: a replica or a leadership cannot be split.
        let floors = MEASURES.map(|(amount, depth)| {
            let amounts = || partitions(&cluster).map(amount);
            (6 * amounts().max().unwrap()) as f64 / (amounts().sum::<u64>() * factor.min(depth) as u64) as f64
        });
        assert_eq!(balance(&mut cluster, &Goals::default()).problems, []);
        let peaks = peaks(&cluster);
        assert!(peaks[0] <= 1.3 && peaks[1] <= 1.3, "{peaks:?}");
        assert!(peaks[2] <= (floors[2] + 0.4).max(1.3), "{peaks:?} for {floors:?}");
        assert_within_one(&cluster, &all_ids(&cluster), usize::MAX);
        assert_within_one(&cluster, &all_ids(&cluster), 1);
        assert_stays_settled(rng, &cluster, &Goals::default());
    });
}

/// An even split exists by construction: each partition has a twin for every broker. It is then shuffled.
#[test]
fn no_broker_stays_above_the_margin_where_an_even_split_exists() {
    let uneven_count = Cell::new(0);
    let seeds_count = Cell::new(0);
    for_seeds(8, |rng| {
        let racks = ["----", "------", "abcabc", "abababab"][rng.below(4) as usize];
        let factor = 1 + rng.below(3) as usize;
        let in_use = 3 + rng.below(racks.len() as u64 - 2) as usize;
        let counts: Vec<usize> =
            (0..1 + rng.below(3)).map(|_| racks.len() * (2 + rng.below(4) as usize)).collect();
        let mut cluster = skewed(rng, racks, in_use, &counts, factor);
        for topic in &mut cluster.topics {
            let mut loads: Vec<_> = topic.partitions.iter().map(|it| (size(it), rate(it))).collect();
            loads.truncate(loads.len() / racks.len());
            loads = loads.repeat(racks.len());
            for partition in &mut topic.partitions {
                let (size_bytes, rate) = loads.swap_remove(rng.below(loads.len() as u64) as usize);
                partition.replicas.iter_mut().for_each(|replica| replica.size_bytes = size_bytes);
                partition.bytes_per_second = Some(rate);
            }
        }
        let plan = balance(&mut cluster, &Goals::default());
        let peaks = peaks(&cluster);
        assert!(peaks[0] <= 1.2 && peaks[1] <= 1.2 && plan.problems.is_empty(), "{peaks:?}");
        // Leaders choose only among the replicas, and those may allow no even split.
        assert_eq!(plan.warnings.len(), usize::from(peaks[2] > 1.2));
        uneven_count.set(uneven_count.get() + plan.warnings.len());
        seeds_count.set(seeds_count.get() + 1);
        assert_within_one(&cluster, &all_ids(&cluster), usize::MAX);
        if peaks[1].max(peaks[2]) <= 1.1 {
            assert_stays_settled(rng, &cluster, &Goals::default());
        }
    });
    assert!(uneven_count.get() * 50 <= seeds_count.get(), "{uneven_count:?} of {seeds_count:?}");
}

#[test]
fn dead_racks_and_failed_disks_are_repaired_and_the_rest_is_levelled() {
    for_seeds(2, |rng| {
        let counts = some_counts(rng);
        let mut cluster = skewed(rng, "abcabcab", 6, &counts, 3);
        add_disks(rng, &mut cluster, 2, |_| vec![64 * GIB; 2]);
        cluster.topics.push(Topic {
            name: "lost".into(),
            partitions: vec![partition(0, &[2], 0)],
            ..Topic::default()
        });
        [2, 5].into_iter().for_each(|id| fence(&mut cluster, id));
        fail_dir(&mut cluster, rng.below(2) as BrokerId);
        let goals = Goals { replace_fenced_after_ms: Some(0), ..Goals::default() };
        let plan = balance(&mut cluster, &goals);
        let problems: Vec<String> = plan.problems.iter().map(Problem::to_string).collect();
        assert_eq!(problems[0], "cannot replace dead broker 2: there is no leader to copy from (lost-0)");
        assert_eq!(plan.problems[1..], [Problem::Postponed { partitions: 1 }]);
        for partition in partitions(&cluster).filter(|it| it.replicas.len() > 1) {
            assert!(partition.replicas.iter().all(|replica| replica.in_sync));
            assert_eq!(racks_count(&cluster, &ids(partition)), 2);
        }
        assert!(plan.after[6].replicas > 0 && plan.after[7].replicas > 0);
        // Otherwise it may have been just within the margin all along.
        if plan.moves.iter().chain(&plan.later).any(|it| matches!(it.reason, Reason::Bytes | Reason::Traffic))
        {
            assert_stays_settled(rng, &cluster, &goals);
        }
    });
}

#[test]
fn unequal_disks_are_filled_to_equal_shares() {
    for_seeds(2, |rng| {
        let counts = [some_counts(rng), vec![60]].concat();
        let mut cluster = skewed(rng, "-------", 5, &counts, 2);
        let totals: Vec<u64> = (0..7).map(|_| (2 + rng.below(3)) * 16 * GIB).collect();
        add_disks(rng, &mut cluster, 1, |id| vec![totals[id]]);
        let plan = balance(&mut cluster, &Goals::default());
        assert_eq!(plan.problems, []);
        let mean =
            plan.after.iter().map(|load| load.bytes).sum::<u64>() as f64 / totals.iter().sum::<u64>() as f64;
        for (load, total) in plan.after.iter().zip(&totals) {
            assert!(load.bytes as f64 / *total as f64 <= 1.2 * mean, "{load:?} of {total}, mean {mean}");
        }
        assert_stays_settled(rng, &cluster, &Goals::default());
        // A balancer that evens out only counts does not take the result apart.
        assert_eq!(crate::plan(&cluster, &Goals { load_margin_percent: None, ..Goals::default() }).moves, []);
    });
}

#[test]
fn added_log_dir_gets_its_share_of_the_bytes() {
    for_seeds(6, |rng| {
        let mut cluster = skewed(rng, "---", 3, &[60], 3);
        let added = (1 + rng.below(2)) * 64 * GIB;
        add_disks(rng, &mut cluster, 1, |_| vec![64 * GIB, added]);
        let counts_only = Goals { load_margin_percent: None, ..Goals::default() };
        assert_eq!(plan(&cluster, &counts_only).moves, []);
        let plan = balance(&mut cluster, &Goals::default());
        assert!(plan.moves.iter().all(|it| it.bytes == 0 || it.reason == Reason::LogDirs));
        for broker in &cluster.brokers {
            let [old, new] = [0, 1]
                .map(|at| 1.0 - broker.dirs[at].usable_bytes as f64 / broker.dirs[at].total_bytes as f64);
            assert!(old.max(new) <= 1.2 * old.min(new), "{old} and {new}");
        }
    });
}

/// A driver plans again while it moves. It pins what it has moved, and says that levelling has begun.
#[test]
fn replanning_in_mid_run_moves_no_replica_back() {
    for_seeds(2, |rng| {
        let counts = some_counts(rng);
        let mut cluster = skewed(rng, "------", 3, &counts, 2);
        let mut goals = Goals::default();
        let mut left = Vec::new();
        loop {
            let mut moves = plan(&cluster, &goals).moves;
            let rest = moves.split_off(moves.len().min(12));
            if moves.is_empty() {
                break;
            }
            goals.unfinished = rest.iter().map(|it| it.reason).collect();
            carry_out(&mut cluster, &goals, &moves);
            for planned in &moves {
                let key = |id: &BrokerId| (planned.topic.clone(), planned.partition, *id);
                assert!(!planned.to.iter().any(|id| left.contains(&key(id))), "{planned:?}");
                left.extend(planned.from.iter().filter(|id| !planned.to.contains(id)).map(key));
                find(&mut cluster, planned).pinned = true;
            }
        }
        assert!(peaks(&cluster)[..2].iter().all(|peak| *peak <= 1.3), "{:?}", peaks(&cluster));
    });
}

#[test]
fn replicas_that_fit_nowhere_are_not_offered() {
    let rng = &mut Rng::new(1);
    let mut cluster = skewed(rng, "abcabcabcabc", 9, &[18; 20], 3);
    add_disks(rng, &mut cluster, 1, |_| vec![1 << 40]);
    cluster.brokers.iter_mut().for_each(|broker| broker.dirs[0].usable_bytes = (1 << 40) / 100 * 22);
    let (plan, work) = plan_with_work(&cluster, &Goals { load_margin_percent: None, ..Goals::default() });
    assert_eq!((plan.moves.len(), plan.problems.len()), (0, 1), "{:?}", plan.problems);
    assert!(work <= 3 * 18 * 20 * 3, "{work} steps");
}

/// A step takes about 0.1 µs in an optimised build, so the bound is below 5 s for the long run's 200,000
/// replicas.
#[test]
fn work_is_bounded_and_levels_a_large_cluster() {
    let (replicas_count, brokers_count) = if is_long() { (200_000, 100) } else { (600, 6) };
    // The tenths of the brokers that are in use, the partitions of a topic, and the disks.
    let cases = [(5, 50, "alike"), (9, 50, "unequal"), (9, 1, "alike"), (10, 500, "alike"), (9, 50, "tight")];
    for (in_use, per_topic, disks) in cases.into_iter().take(if is_long() { cases.len() } else { 1 }) {
        let rng = &mut Rng::new(per_topic as u64 + in_use as u64);
        let racks: String = "abc".chars().cycle().take(brokers_count).collect();
        let counts = vec![per_topic; replicas_count / 3 / per_topic];
        let mut cluster = skewed(rng, &racks, brokers_count * in_use / 10, &counts, 3);
        add_disks(rng, &mut cluster, 2, |id| {
            vec![(1 + u64::from(disks == "unequal" && id % 4 == 0)) << 40; 2]
        });
        for dir in cluster.brokers.iter_mut().flat_map(|broker| &mut broker.dirs).filter(|_| disks == "tight")
        {
            let used_bytes = dir.total_bytes - dir.usable_bytes;
            dir.total_bytes = used_bytes.max(GIB) * 100 / (66 + rng.below(20));
            dir.usable_bytes = dir.total_bytes - used_bytes;
        }
        let (plan, work) = plan_with_work(&cluster, &Goals::default());
        assert!(work <= 1_000_000 + 170 * replicas_count as u64, "{work} steps");
        // The hottest partitions alone may be too much for the brokers that have them.
        let rates = plan.after.iter().map(|load| load.bytes_per_second.unwrap());
        let mean = rates.clone().sum::<u64>() / brokers_count as u64;
        assert!(rates.filter(|rate| *rate > mean + mean / 5).count() <= brokers_count / 10);
    }
}
