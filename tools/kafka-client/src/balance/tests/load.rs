//! The driver as the automatic balancer runs it, while traffic changes.

use super::*;

/// Two brokers with four partitions each, of which those of broker 1 have this traffic.
fn skewed(records_per_tick: i64) -> (Fake, Driver) {
    let mut fake = Fake::new(2);
    fake.image.brokers.retain(|id, _| *id <= 2);
    fake.create("a.b", (0..8).map(|index| vec![index / 4 + 1]));
    fake.records_per_tick = vec![records_per_tick; 4];
    let mut driver = driver("one", Task::Balance);
    driver.settings.traffic_window_ms = Some(10_000);
    (fake, driver)
}

fn pass(fake: &mut Fake, driver: &mut Driver, seconds: usize) {
    (0..seconds).for_each(|_| drop(step(fake, driver).unwrap()));
}

fn on_broker_1(fake: &Fake) -> Vec<i32> {
    fake.partitions().filter(|now| now.replicas == [1]).map(|now| now.index).collect()
}

#[test]
fn traffic_that_lasts_is_levelled_by_swaps() {
    let (mut fake, mut driver) = skewed(100);
    pass(&mut fake, &mut driver, 60);
    let held = on_broker_1(&fake);
    assert_eq!((held.len(), held.iter().filter(|index| **index < 4).count()), (4, 2));
    assert_eq!((fake.copy_count, keys(&fake)), (4, vec![]));
}

#[test]
fn a_burst_moves_nothing() {
    let (mut fake, mut driver) = skewed(0);
    for (records, seconds) in [(0, 11), (1000, 6), (0, 20)] {
        fake.records_per_tick = vec![records; 4];
        pass(&mut fake, &mut driver, seconds);
    }
    assert_eq!(fake.write_count, 0);
}

#[test]
fn nothing_moves_for_load_without_a_margin() {
    let (mut fake, mut driver) = skewed(100);
    driver.settings.goals.load_margin_percent = None;
    pass(&mut fake, &mut driver, 30);
    assert_eq!(fake.write_count, 0);
}

#[test]
fn a_replica_that_has_moved_does_not_move_back_when_the_traffic_turns() {
    let (mut fake, mut driver) = skewed(100);
    pass(&mut fake, &mut driver, 60);
    let moved = |fake: &Fake| {
        let moved = fake.partitions().filter(|now| now.replicas != [now.index / 4 + 1]);
        Vec::from_iter(moved.map(|now| now.index))
    };
    let first = moved(&fake);
    let hot = on_broker_1(&fake);
    fake.records_per_tick = (0..8).map(|index| if hot.contains(&index) { 100 } else { 0 }).collect();
    pass(&mut fake, &mut driver, 60);
    assert!(first.len() == 4 && first.iter().all(|index| moved(&fake).contains(index)));
}

/// The partitions of each of the two brokers have these sizes, on a disk with other data and deleted logs.
fn filled(mibs: [i64; 2], disks: [(i64, i64); 2]) -> Fake {
    let (mut fake, _) = skewed(0);
    fake.sizes = (0..8).map(|index| (index, mibs[index as usize / 4] * MIB)).collect();
    fake.own_disks = (1..).zip(disks.map(|(other, deleted)| (other * MIB, deleted * MIB))).collect();
    fake.set(Resource::Topic, "a.b", "cleanup.policy", "delete");
    fake
}

fn copies(mut fake: Fake) -> usize {
    assert_eq!(run(&mut fake, Task::Balance).state, State::Done);
    fake.copy_count
}

#[test]
fn levelling_counts_other_data_but_no_log_that_awaits_deletion() {
    assert_eq!(copies(filled([50, 10], [(0, 0); 2])), 4);
    let status = run(&mut filled([22, 18], [(0, 300), (0, 0)]), Task::Balance);
    assert_eq!((status.completed_count, status.imbalances), (0, vec![]));
    assert_eq!(copies(filled([50, 10], [(0, 0), (160, 0)])), 0, "equally full, and not one volume");
    let mut fake = filled([50, 10], [(0, 0), (500, 0)]);
    let status = run(&mut fake, Task::Balance);
    assert!(
        fake.copy_count == 0 && status.imbalances[0].starts_with("broker 2 stays 46% above"),
        "{status:?}"
    );
}

#[test]
fn brokers_on_one_volume_are_levelled_by_their_replicas() {
    assert_eq!(copies(filled([50, 10], [(340, 0), (500, 0)])), 4);
}

#[test]
fn levelling_ignores_what_retention_gives_back() {
    for (limit, expected) in [(10 * MIB, 0), (50 * MIB, 4)] {
        let mut fake = filled([50, 10], [(0, 0); 2]);
        fake.set(Resource::Topic, "a.b", "retention.bytes", &limit.to_string());
        assert_eq!(copies(fake), expected);
    }
    for (expired_count, expected) in [(800, 0), (0, 4)] {
        let mut fake = filled([50, 10], [(0, 0); 2]);
        fake.set(Resource::Topic, "a.b", "retention.ms", "60000");
        fake.expired_counts = (0..4).map(|index| (index, expired_count)).collect();
        assert_eq!(copies(fake), expected);
    }
}

#[test]
fn the_balancer_levels_a_size_only_when_it_has_lasted_for_a_window() {
    let mut fake = filled([50, 10], [(0, 0); 2]);
    let mut driver = skewed(0).1;
    for (mib, seconds) in [(50, 9), (10, 3), (50, 8), (10, 3)] {
        fake.sizes.extend((0..4).map(|index| (index, mib * MIB)));
        pass(&mut fake, &mut driver, seconds);
    }
    assert_eq!(fake.write_count, 0);
    fake.sizes.extend((0..4).map(|index| (index, 50 * MIB)));
    pass(&mut fake, &mut driver, 60);
    assert_eq!(fake.copy_count, 4);
}

#[test]
fn a_failed_offset_lookup_does_not_pass_for_an_expired_log() {
    for (failing_count, expected) in [(0, 0), (8, 4)] {
        let mut fake = filled([50, 10], [(0, 0); 2]);
        fake.set(Resource::Topic, "a.b", "retention.ms", "60000");
        fake.expired_counts = (0..8).map(|index| (index, 1000)).collect();
        fake.failing_lookups = (0..failing_count).collect();
        assert_eq!(copies(fake), expected);
    }
}

#[test]
fn the_balancer_sees_logs_grow_while_offset_lookups_time_out() {
    let mut fake = filled([10, 10], [(0, 0); 2]);
    let mut driver = skewed(0).1;
    fake.set(Resource::Topic, "a.b", "retention.ms", "60000");
    fake.is_store_hung = true;
    pass(&mut fake, &mut driver, 3);
    fake.sizes.extend((0..4).map(|index| (index, 50 * MIB)));
    pass(&mut fake, &mut driver, 60);
    assert_eq!(fake.copy_count, 4);
}

#[test]
fn the_balancer_reports_that_it_is_measuring_until_its_first_window_has_passed() {
    let (mut fake, mut driver) = skewed(0);
    for (seconds, expected) in [(0, true), (7, true), (3, false)] {
        pass(&mut fake, &mut driver, seconds);
        let status = step(&mut fake, &mut driver).unwrap();
        assert_eq!((status.state, status.imbalances.concat().contains("measuring")), (State::Done, expected));
    }
}

/// Broker 2 has two empty log dirs, which report the same 500 MiB with 350 MiB left below the disk limit.
fn with_alike_dirs(mib: i64) -> Fake {
    let mut fake = Fake::new(2);
    fake.image.brokers.retain(|id, _| *id <= 2);
    fake.create("a.b", (0..4).map(|_| vec![1]));
    fake.partition_bytes = mib * MIB;
    fake.copied_per_tick = mib * MIB;
    fake.spare_brokers = [2].into();
    fake
}

#[test]
fn a_decommission_counts_the_free_space_of_a_shared_volume_once_below_a_disk_limit_of_99() {
    for (mib, percent, expected) in [
        (100, 80, (State::Incomplete, 0)),
        (80, 80, (State::Done, 4)),
        (150, 98, (State::Incomplete, 0)),
        (150, 99, (State::Done, 4)),
    ] {
        let mut fake = with_alike_dirs(mib);
        let mut driver = driver("one", Task::Decommission(vec![1]));
        driver.settings.set_disk_limit(percent);
        driver.settings.goals.load_margin_percent = None;
        let status = finish(&mut fake, &mut driver);
        assert_eq!((status.state, fake.copy_count), expected, "{mib} {percent}: {:?}", status.problems);
    }
}

/// The logs of both log dirs do not fit into the used space of one.
#[test]
fn evenly_filled_disks_of_one_broker_do_not_count_as_one_volume() {
    let mut fake = with_alike_dirs(110);
    fake.create("c", [vec![2], vec![2]]);
    fake.create("a.b", (0..3).map(|_| vec![1]));
    fake.spare.insert((2, ("c".into(), 0)), false);
    fake.own_disks.insert(2, (0, 0));
    assert_eq!(run(&mut fake, Task::Decommission(vec![1])).state, State::Done);
}

#[test]
fn new_log_dirs_do_not_shorten_the_first_window() {
    let (mut fake, mut driver) = skewed(0);
    driver.settings.traffic_window_ms = Some(100_000);
    for number in 0..8 {
        fake.more_dirs.push(450 * MIB);
        assert!(step(&mut fake, &mut driver).unwrap().imbalances.concat().contains("measuring"), "{number}");
    }
}

#[test]
fn log_dirs_whose_free_space_drifts_apart_in_steps_have_one_volume() {
    let mut fake = Fake::new(2);
    fake.more_dirs = [450, 452, 451, 400].map(|mib| mib * MIB).into();
    let snapshot = Snapshot::read(&mut fake).unwrap();
    let volumes = [0, 1, 2, 3, 4].map(|index| space::volume_of(&snapshot, 1, index));
    assert_eq!(volumes, [None, Some(1), Some(1), Some(1), None]);
}

#[test]
fn a_saved_plan_is_checked_against_the_free_space_of_a_shared_volume() {
    let mut fake = with_alike_dirs(80);
    fake.tick();
    let snapshot = Snapshot::read(&mut fake).unwrap();
    let plan = driver("one", Task::Decommission(vec![1])).plan_first_stage(&snapshot, &Denials::default());
    let saved = SavedPlan::new("id".into(), &snapshot, &plan, 80).unwrap();
    for (mib, percent, expected) in [(80, 80, Some(4)), (150, 80, None), (150, 99, Some(4))] {
        fake.partition_bytes = mib * MIB;
        let left = saved.check(&Snapshot::read(&mut fake).unwrap(), percent);
        assert_eq!(left.ok().map(|moves| moves.len()), expected, "{mib} {percent}");
    }
}

#[test]
fn a_plan_that_fills_a_shared_volume_passes_its_own_check() {
    let mut moves_counts = Vec::new();
    for mib in [350, 351] {
        let mut fake = Fake::new(2);
        fake.image.brokers.retain(|id, _| *id <= 2);
        fake.create("a.b", [vec![1]]);
        fake.partition_bytes = mib * MIB;
        fake.full_brokers = [2].into();
        fake.more_dirs = vec![450 * MIB, 451 * MIB];
        fake.tick();
        let snapshot = Snapshot::read(&mut fake).unwrap();
        let driver = driver("one", Task::Decommission(vec![1]));
        let plan = driver.plan_first_stage(&snapshot, &Denials::default());
        let saved = SavedPlan::new("id".into(), &snapshot, &plan, 80).unwrap();
        moves_counts.push(saved.check(&snapshot, 80).ok().map(|moves| moves.len()));
    }
    assert_eq!(moves_counts, [Some(1), Some(0)]);
}

#[test]
fn a_balance_that_fits_only_if_alike_log_dirs_are_separate_disks_is_partial() {
    // Broker 2 is due two replicas. Of 200 MiB one fits into each log dir, and of 400 MiB none does.
    let decommission = Task::Decommission(vec![1]);
    for (task, mib, is_open) in
        [(Task::Balance, 200, true), (Task::Balance, 400, false), (decommission, 150, false)]
    {
        let mut fake = with_alike_dirs(mib);
        fake.tick();
        let snapshot = Snapshot::read(&mut fake).unwrap();
        let driver = driver("one", task);
        for plan in [Driver::plan, Driver::plan_first_stage] {
            let plan = plan(&driver, &snapshot, &Denials::default());
            assert_eq!((plan.is_partial, plan.problems.is_empty()), (is_open, is_open), "{mib}: {plan:?}");
        }
    }
}

#[test]
fn a_balance_continues_once_alike_log_dirs_prove_to_be_separate_disks() {
    let mut fake = with_alike_dirs(200);
    fake.own_disks.insert(2, (0, 0));
    assert_eq!((run(&mut fake, Task::Balance).state, fake.load(2).0), (State::Done, 2));
}
