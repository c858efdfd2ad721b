//! A decommission beside a balance that holds the lease.

use super::*;

/// Broker 4 is being filled by moves that never end.
fn stuck() -> (Fake, Driver) {
    let mut fake = Fake::new(3);
    fake.copied_per_tick = 0;
    let balancer = in_mid_move(&mut fake, Task::Balance);
    (fake, balancer)
}

/// Steps both until the decommission reaches a state, and returns its events. The balancer must never fail.
fn beside(fake: &mut Fake, balancer: &mut Driver, decommission: &mut Driver, goal: &State) -> Status {
    let mut events = Vec::new();
    // Well before a lease expires.
    for _ in 0..25 {
        assert!(!reports(&step(fake, balancer).unwrap(), "taken it over"));
        let now_ms = fake.now_ms;
        let status = decommission.step(fake, now_ms).unwrap();
        events.extend(status.events.clone());
        if status.state == *goal {
            return Status { events, ..status };
        }
    }
    panic!("not {goal:?}: {events:#?} {decommission:#?}");
}

#[test]
fn a_decommission_takes_the_lease_and_cancels_moves_that_only_even_out() {
    for id in [1, 4] {
        let (mut fake, mut balancer) = stuck();
        fake.moving.values_mut().for_each(|(moved, copied)| {
            *copied = if moved.removing == [id] { 0 } else { -1000 * MIB };
        });
        fake.copied_per_tick = MIB;
        let mut decommission = driver("zeta", Task::Decommission(vec![id]));
        let status = beside(&mut fake, &mut balancer, &mut decommission, &State::AwaitingStop(vec![id]));
        assert!(reports(&status, "a decommission takes precedence"), "{status:?}");
        fake.set_running(id, false);
        beside(&mut fake, &mut balancer, &mut decommission, &State::Done);
        finish(&mut fake, &mut balancer);
        assert!(keys(&fake).iter().all(|key| key.contains("cordon") || key.contains("removed")));
    }
}

#[test]
fn a_decommission_ends_while_the_balance_that_it_interrupted_goes_on() {
    let (mut fake, mut balancer) = stuck();
    fake.set_running(5, true);
    let moving = fake.moving.clone();
    let mut decommission = driver("zeta", Task::Decommission(vec![5]));
    beside(&mut fake, &mut balancer, &mut decommission, &State::AwaitingStop(vec![5]));
    fake.set_running(5, false);
    beside(&mut fake, &mut balancer, &mut decommission, &State::Done);
    assert!(moving.keys().all(|name| fake.moving.contains_key(name)));
    fake.copied_per_tick = MIB;
    finish(&mut fake, &mut balancer);
    assert_eq!([1, 2, 3, 4].map(|id| fake.load(id)), [(2, 1); 4]);
}

/// Such a holder empties the marked broker itself.
#[test]
fn a_decommission_marks_its_broker_and_never_evicts_a_holder_that_does_not_yield() {
    let mut fake = Fake::new(4);
    let mut decommission = driver("zeta", Task::Decommission(vec![4]));
    fake.set(Resource::Broker, "", "corelog.moves.driver/balancer-1/0", "true");
    for beat in 1..40 {
        fake.set(Resource::Broker, "", &format!("corelog.moves.driver/balancer-1/{beat}"), "true");
        assert!(matches!(step(&mut fake, &mut decommission).unwrap().state, State::Waiting(_)));
        let keys = keys(&fake);
        assert!(
            keys.contains(&"corelog.moves.leaving/4") && keys.contains(&"corelog.moves.driver/balancer-1/0")
        );
    }
    assert_eq!(fake.copy_count, 0);
    fake.image.configs.retain(|(.., key), _| !key.contains("balancer-1"));
    assert_eq!(finish(&mut fake, &mut decommission).state, State::Done);
}

#[test]
fn a_decommission_that_cannot_succeed_leaves_the_balance_alone() {
    let (mut fake, mut balancer) = stuck();
    let moving = fake.moving.len();
    let mut decommission = driver("zeta", Task::Decommission(vec![1, 2, 3]));
    assert!(reports(
        &beside(&mut fake, &mut balancer, &mut decommission, &State::Incomplete),
        "too few brokers"
    ));
    assert!(fake.moving.len() == moving && keys(&fake).iter().all(|key| !key.contains("leaving")));
}
