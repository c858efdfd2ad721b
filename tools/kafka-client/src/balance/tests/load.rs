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
    let (first, hot) = (moved(&fake), on_broker_1(&fake));
    fake.records_per_tick = (0..8).map(|index| if hot.contains(&index) { 100 } else { 0 }).collect();
    pass(&mut fake, &mut driver, 60);
    assert!(first.len() == 4 && first.iter().all(|index| moved(&fake).contains(index)));
}
