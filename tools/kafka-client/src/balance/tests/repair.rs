//! Repairs that are partial, failed log dirs, and moves that would be rejected.

use super::*;
use protocol::ErrorCode;

fn under_replicated(fake: &Fake) -> usize {
    fake.partitions().filter(|now| now.isr.len() < now.replicas.len()).count()
}

/// Broker 4 runs, and has lost its replica of `a.b-2`.
fn with_failed_dir() -> Fake {
    let mut fake = Fake::new(4);
    fake.spare_brokers.insert(4);
    fake.spare.insert((4, ("a.b".into(), 2)), false);
    fake.offline_dirs.insert((4, "/spare"));
    fake
}

#[test]
fn a_dead_broker_is_emptied_of_all_but_the_partitions_that_are_lost_or_hidden() {
    for (is_hidden, problem) in [(false, "scratch-0"), (true, "not authorized to describe 1")] {
        let mut fake = Fake::new(4);
        fake.create("scratch", [vec![4]]);
        fake.hidden.extend(is_hidden.then(|| "scratch".to_owned()));
        fake.set_running(4, false);
        let status = run(&mut fake, Task::Decommission(vec![4]));
        assert!(reports(&status, problem), "{status:?}");
        assert_eq!((status.state, fake.load(4).0, under_replicated(&fake)), (State::Incomplete, 1, 1));
        assert!(fake.now_ms < 15_000, "it has waited for the dead broker");
    }
}

#[test]
fn a_running_broker_that_cannot_be_emptied_does_not_block_the_repair_of_a_dead_one() {
    let mut fake = Fake::new(4);
    fake.create("wide", [vec![1, 2, 3]]);
    fake.set_running(4, false);
    let before = fake.load(3).0;
    let status = run(&mut fake, Task::Decommission(vec![3, 4]));
    assert_eq!((status.state, under_replicated(&fake)), (State::Incomplete, 0));
    assert!(fake.load(3).0 >= before && keys(&fake).iter().all(|key| !key.ends_with("/3")));
}

#[test]
fn a_move_that_has_lost_its_leader_does_not_hold_up_the_repair_of_other_partitions() {
    let mut fake = Fake::new(3);
    fake.delete("a.b");
    fake.create("scratch", [vec![3]]);
    fake.create("wide", [vec![3, 1, 2]]);
    let mut driver = driver("one", Task::Decommission(vec![3]));
    driver.settings.moves_per_broker_max = 1;
    until(&mut fake, &mut driver, |status| !status.in_flight.is_empty());
    assert_eq!(fake.moving[&("scratch".into(), 0)].0.adding, [4]);
    fake.set_running(3, false);
    let status = until(&mut fake, &mut driver, |status| reports(status, "Moved wide-0"));
    assert!(reports(&status, "scratch-0 is stalled: the partition has no leader"), "{status:?}");
}

/// A move copies nothing, for example, while it waits at its leader's hole.
#[test]
fn stalled_moves_that_only_even_out_hold_up_their_like_and_no_repair() {
    let mut fake = Fake::new(3);
    fake.copied_per_tick = 0;
    let mut driver = driver("one", Task::Balance);
    driver.settings.moves_per_broker_max = 1;
    driver.settings.goals.replace_fenced_after_ms = Some(0);
    let status = until(&mut fake, &mut driver, |status| status.state == State::Stalled);
    step(&mut fake, &mut driver).unwrap();
    assert_eq!((fake.moving.len(), status.pending_count), (1, 1));
    fake.create("wide", [vec![1, 2, 3, 5]]);
    fake.set_running(5, false);
    until(&mut fake, &mut driver, |status| reports(status, "Moving wide-0"));
    assert_eq!(fake.moving.len(), 2);
}

/// The repair of a partition whose leader has a hole waits for the dead broker, which may have the records.
#[test]
fn a_repair_that_copies_nothing_holds_up_other_repairs_only_from_a_limit_on() {
    let mut fake = Fake::new(3);
    fake.delete("a.b");
    fake.create("wide", vec![vec![1, 2, 3]; 8]);
    fake.copied_per_tick = 0;
    fake.set_running(3, false);
    let mut driver = driver("one", Task::Balance);
    driver.settings.moves_per_broker_max = 1;
    driver.settings.goals.replace_fenced_after_ms = Some(0);
    until(&mut fake, &mut driver, |status| !status.in_flight.is_empty());
    assert_eq!(fake.moving.len(), 1);
    until(&mut fake, &mut driver, |status| status.in_flight.len() == 5);
    until(&mut fake, &mut driver, |status| status.in_flight.iter().all(|it| it.stall.is_some()));
    step(&mut fake, &mut driver).unwrap();
    assert_eq!(fake.moving.len(), 5);
}

#[test]
fn a_decommission_that_waits_at_a_hole_names_the_dead_broker_and_the_way_out() {
    for (has_holes, copied_per_tick) in [(true, 0), (false, 0), (true, MIB)] {
        let mut fake = Fake::new(4);
        fake.has_holes = has_holes;
        fake.copied_per_tick = copied_per_tick;
        fake.set_running(4, false);
        let mut driver = driver("one", Task::Decommission(vec![4]));
        let status = until(&mut fake, &mut driver, |it| it.state == State::Stalled || it.state.is_final());
        let text = "its hole waits for broker 4. Start it, or first reassign the partition to its in-sync";
        assert_eq!(reports(&status, text), has_holes && copied_per_tick == 0, "{status:?}");
    }
}

#[test]
fn a_dead_broker_without_a_replacement_is_not_marked() {
    let mut fake = Fake::new(4);
    fake.set_running(4, false);
    fake.delete("a.b");
    fake.create("wide", [vec![1, 2, 3, 4]]);
    assert_eq!((run(&mut fake, Task::Decommission(vec![4])).state, fake.write_count), (State::Incomplete, 0));
}

#[test]
fn replicas_in_a_failed_log_dir_are_rebuilt_after_the_delay() {
    let mut fake = with_failed_dir();
    let mut driver = driver("one", Task::Balance);
    driver.settings.goals.replace_offline_after_ms = Some(10_000);
    (0..10).for_each(|_| drop(step(&mut fake, &mut driver)));
    assert_eq!((under_replicated(&fake), fake.copy_count), (1, 0));
    let status = finish(&mut fake, &mut driver);
    let is_repair =
        |event: &Event| matches!(event, Event::Completed(it) if it.reason.name() == "failed_disk");
    assert!(status.events.iter().any(is_repair), "{status:?}");
    assert_eq!((under_replicated(&fake), keys(&fake)), (0, vec![]));
}

#[test]
fn a_move_is_cancelled_when_the_log_dir_of_its_target_fails() {
    let mut fake = Fake::new(3);
    fake.copied_per_tick = 0;
    let mut driver = in_mid_move(&mut fake, Task::Balance);
    fake.spare_brokers.insert(4);
    fake.spare.extend(fake.moving.keys().map(|name| ((4, name.clone()), false)));
    fake.offline_dirs.insert((4, "/spare"));
    assert!(reports(&finish(&mut fake, &mut driver), "cancelled: a log dir of target broker 4 has failed"));
    assert_eq!((fake.load(4), keys(&fake)), ((0, 0), vec![]));
}

#[test]
fn no_move_names_a_cordoned_broker() {
    let mut fake = Fake::new(4);
    fake.set(Resource::Broker, "3", decommission::CORDON, "*");
    let status = run(&mut fake, Task::Decommission(vec![4]));
    assert!(!reports(&status, "cancelled"), "{status:?}");
    assert_eq!(status.state, State::Done);
}

#[test]
fn what_acls_deny_is_reported_before_anything_is_written() {
    let mut fake = Fake::new(4);
    fake.denials.topics.insert("a.b".into());
    let status = run(&mut fake, Task::Decommission(vec![4]));
    assert!(reports(&status, "not authorized") && status.state == State::Incomplete, "{status:?}");
    fake.denials = Denials { cluster: vec!["Alter"], ..Denials::default() };
    let error = driver("one", Task::Decommission(vec![4])).step(&mut fake, 0).unwrap_err();
    assert!(error.is(ErrorCode::ClusterAuthorizationFailed) && error.message().contains("Alter"));
    assert_eq!(fake.write_count, 0);
}
