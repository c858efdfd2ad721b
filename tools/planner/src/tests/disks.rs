//! Levelling where disks also hold other data, and sizes rise and fall with retention.

use std::cell::Cell;

use protocol::Rng;

use super::clusters::{brokers, counts_only, dir, for_seeds, is_long, partition, partitions, partitions_mut};
use super::rules::{balance, carry_out, size};
use crate::{BrokerId, Cluster, Goals, LogDir, Partition, Reason, Topic, Warning, plan};

const MIB: u64 = 1 << 20;

/// A search for a trade that does not exist takes long, so the long run multiplies fewer seeds.
fn seeds_count() -> u64 {
    if is_long() { 5 } else { 50 }
}

/// Sets each disk's free space from its replicas and other data.
fn account(cluster: &mut Cluster) {
    for dir in cluster.brokers.iter_mut().flat_map(|broker| &mut broker.dirs) {
        dir.usable_bytes = dir.total_bytes - dir.other_bytes;
    }
    let all = cluster.topics.iter().flat_map(|topic| &topic.partitions);
    for replica in all.flat_map(|partition| &partition.replicas) {
        cluster.brokers[replica.broker as usize].dirs[replica.dir.unwrap()].usable_bytes -=
            replica.size_bytes;
    }
}

/// Puts each log at some point of its cycle: it keeps its retained bytes, and has up to a segment more.
fn turn_retention(rng: &mut Rng, cluster: &mut Cluster, segment_bytes: u64) {
    for partition in partitions_mut(cluster) {
        let size_bytes = partition.retained_bytes.unwrap() + rng.below(segment_bytes + 1);
        partition.replicas.iter_mut().for_each(|replica| replica.size_bytes = size_bytes);
    }
    account(cluster);
}

/// Few partitions on unequal disks with other data, with even counts. No disk comes near the limit. Also
/// returns the size of a segment.
fn mixed(rng: &mut Rng) -> (Cluster, u64) {
    let count = 1 + rng.below(5);
    let dirs_count = 1 + rng.below(3);
    let factor = 1 + rng.below(count.min(3));
    let mut brokers = brokers(&"-".repeat(count as usize));
    for broker in &mut brokers {
        for number in 0..dirs_count {
            let total_bytes = (1 + rng.below(2)) * 16_000 * MIB;
            let other_bytes = if rng.one_in(2) { 0 } else { rng.below(total_bytes / 8) };
            broker.dirs.push(LogDir { other_bytes, ..dir(&format!("/d{number}"), 0, total_bytes) });
        }
    }
    let partitions_count = count * (2 + rng.below(5));
    let place = |index: u64| {
        let ids: Vec<_> = (index..index + factor).map(|id| (id % count) as BrokerId).collect();
        let retained_bytes = Some(400 * MIB / (1 + rng.below(8)));
        let mut partition = Partition { retained_bytes, ..partition(index as i32, &ids, 0) };
        partition.replicas.iter_mut().for_each(|it| it.dir = Some(rng.below(dirs_count) as usize));
        partition
    };
    let partitions = (0..partitions_count).map(place).collect();
    let topics = vec![Topic { name: "t".into(), partitions, ..Topic::default() }];
    let mut cluster = Cluster { brokers, topics };
    let segment_bytes = [0, 50, 200][rng.below(3) as usize] * MIB;
    turn_retention(rng, &mut cluster, segment_bytes);
    (cluster, segment_bytes)
}

fn fullest(cluster: &Cluster) -> f64 {
    let dirs = cluster.brokers.iter().flat_map(|broker| &broker.dirs);
    dirs.map(|dir| (dir.total_bytes - dir.usable_bytes) as f64 / dir.total_bytes as f64).fold(0.0, f64::max)
}

#[test]
fn levelling_never_makes_the_fullest_disk_fuller() {
    let relieved_count = Cell::new(0);
    for_seeds(seeds_count(), |rng| {
        let (mut cluster, _) = mixed(rng);
        let goals = Goals::default();
        // Counts come first, and may fill any disk.
        let mut moves = plan(&cluster, &goals).moves;
        while !moves.is_empty() {
            let before = fullest(&cluster);
            carry_out(&mut cluster, &goals, &moves);
            if moves.iter().all(|it| it.bytes == 0 || it.reason.is_load()) {
                assert!(fullest(&cluster) <= before, "from {before} to {} by {moves:?}", fullest(&cluster));
                relieved_count.set(relieved_count.get() + usize::from(fullest(&cluster) < before));
            }
            moves = plan(&cluster, &goals).moves;
        }
    });
    assert!(is_long() || relieved_count.get() >= 3, "{relieved_count:?}");
}

#[test]
fn balanced_cluster_under_steady_load_is_never_moved() {
    let balanced_count = Cell::new(0);
    for_seeds(seeds_count(), |rng| {
        let (mut cluster, segment_bytes) = mixed(rng);
        let rate = |it: &mut Partition| it.bytes_per_second = it.retained_bytes.map(|bytes| bytes >> 10);
        partitions_mut(&mut cluster).for_each(rate);
        if balance(&mut cluster, &Goals::default()).warnings.is_empty() {
            balanced_count.set(balanced_count.get() + 1);
            for _ in 0..10 {
                turn_retention(rng, &mut cluster, segment_bytes);
                assert_eq!(plan(&cluster, &Goals::default()).moves, []);
            }
        }
    });
    assert!(is_long() || balanced_count.get() >= 2, "{balanced_count:?}");
}

/// Two disks of 400 MiB, of one broker or of two. Each has four replicas of a size, and other data.
fn two_disks(brokers_count: usize, mibs: [(u64, u64); 2]) -> Cluster {
    let mut cluster =
        Cluster { brokers: brokers(&"-".repeat(brokers_count)), topics: vec![Topic::default()] };
    for (number, (replica_mib, other_mib)) in mibs.into_iter().enumerate() {
        let broker = &mut cluster.brokers[number % brokers_count];
        broker
            .dirs
            .push(LogDir { other_bytes: other_mib * MIB, ..dir(&format!("/d{number}"), 0, 400 * MIB) });
        for index in 4 * number as i32..4 * number as i32 + 4 {
            let mut partition = partition(index, &[broker.id], replica_mib * MIB);
            partition.replicas[0].dir = Some(broker.dirs.len() - 1);
            cluster.topics[0].partitions.push(partition);
        }
    }
    account(&mut cluster);
    cluster
}

#[test]
fn disk_is_judged_by_how_full_it_is_with_other_data() {
    for (brokers_count, reason) in [(1, Reason::LogDirs), (2, Reason::Bytes)] {
        let stuck = plan(&two_disks(brokers_count, [(0, 220), (25, 0)]), &Goals::default());
        assert_eq!(stuck.moves, []);
        assert!(stuck.warnings.iter().any(Warning::is_above_margin));

        let mut cluster = two_disks(brokers_count, [(25, 100), (1, 0)]);
        assert_eq!(plan(&cluster, &counts_only()).moves, []);
        let relieved = balance(&mut cluster, &Goals::default());
        assert!(relieved.moves.iter().all(|it| it.reason == reason) && fullest(&cluster) < 0.27);
        let dirs = relieved.after.iter().flat_map(|load| &load.dirs);
        assert_eq!(dirs.map(|dir| dir.bytes).sum::<u64>(), partitions(&cluster).map(size).sum());
    }
}

#[test]
fn other_data_that_is_alike_on_all_disks_hides_no_skew() {
    let mut cluster = two_disks(2, [(10, 200), (1, 202)]);
    let after = balance(&mut cluster, &Goals::default()).after;
    assert_eq!([after[0].bytes, after[1].bytes], [22 * MIB; 2]);
}

#[test]
fn replicas_that_catch_up_on_alike_disks_force_no_move() {
    let mut cluster = Cluster { brokers: brokers("--"), topics: vec![Topic::default()] };
    let alike = |number| LogDir { volume: Some(0), ..dir(&format!("/d{number}"), 0, 1000 * MIB) };
    cluster.brokers[1].dirs = (0..4).map(alike).collect();
    for index in 0..8 {
        let mut partition = partition(index, &[0, 1], 250 * MIB);
        let returned = &mut partition.replicas[1];
        returned.in_sync = false;
        returned.size_bytes = 0;
        returned.dir = Some(index as usize % 4);
        cluster.topics[0].partitions.push(partition);
    }
    let planned = plan(&cluster, &Goals::default());
    assert_eq!(planned.problems, [crate::Problem::Postponed { partitions: 8 }]);
    assert_eq!((planned.moves, planned.after[1].disk_percent), (vec![], Some(50)));
}

/// By its true size, broker 1 would be due four replicas. Its log dirs may be separate disks, though.
#[test]
fn shared_volume_counts_once_for_each_log_dir_in_the_share_of_its_broker() {
    let mut cluster = Cluster { brokers: brokers("--"), topics: vec![Topic::default()] };
    let alike = |number| LogDir { volume: Some(0), ..dir(&format!("/d{number}"), 0, 1000 * MIB) };
    cluster.brokers[0].dirs = vec![dir("/d", 8 * MIB, 1000 * MIB)];
    cluster.brokers[1].dirs = (0..3).map(alike).collect();
    cluster.topics[0].partitions = (0..8).map(|index| partition(index, &[0], MIB)).collect();
    assert_eq!(plan(&cluster, &Goals::default()).after[1].replicas, 6);
}
