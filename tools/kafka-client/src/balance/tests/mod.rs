//! The driver against a fake cluster: crashes after every request, rivals, and clusters in trouble.

mod fake;
mod load;
mod precedence;
mod repair;
mod saved;

use super::throttle::{LISTS, RATES};
use super::*;
use crate::admin::configs::Resource;
use fake::{Fake, MIB};
use protocol::ErrorCode;

fn driver(name: &str, task: Task) -> Driver {
    Driver::new(
        name,
        task,
        Settings { stall_after_ms: 10_000, cancel_after_ms: 20_000, ..Settings::default() },
    )
}

fn step(fake: &mut Fake, driver: &mut Driver) -> Option<Status> {
    fake.tick();
    let now_ms = fake.now_ms;
    driver.step(fake, now_ms).ok()
}

/// The first status that `is_reached`, with all events up to it. Brokers are stopped when they are empty.
fn until(fake: &mut Fake, driver: &mut Driver, is_reached: impl Fn(&Status) -> bool) -> Status {
    let mut events = Vec::new();
    for _ in 0..200 {
        let Some(status) = step(fake, driver) else {
            if fake.is_failure_final {
                return Status::default();
            }
            continue;
        };
        events.extend(status.events.clone());
        if is_reached(&status) {
            return Status { events, ..status };
        }
        assert!(!status.state.is_final(), "{status:?}");
        if let State::AwaitingStop(ids) = status.state {
            ids.into_iter().for_each(|id| fake.set_running(id, false));
        }
    }
    panic!("no end: {events:#?} {driver:#?}");
}

fn finish(fake: &mut Fake, driver: &mut Driver) -> Status {
    until(fake, driver, |status| status.state.is_final())
}

fn run(fake: &mut Fake, task: Task) -> Status {
    finish(fake, &mut driver("next", task))
}

fn in_mid_move(fake: &mut Fake, task: Task) -> Driver {
    let mut driver = driver("first", task);
    until(fake, &mut driver, |status| !status.in_flight.is_empty());
    driver
}

fn keys(fake: &Fake) -> Vec<&str> {
    fake.image.configs.keys().map(|(.., key)| key.as_str()).collect()
}

fn reports(status: &Status, text: &str) -> bool {
    status.events.iter().map(Event::to_string).chain(status.problems.clone()).any(|line| line.contains(text))
}

#[track_caller]
fn assert_even_and_clean(fake: &Fake) {
    assert_eq!([1, 2, 3, 4].map(|id| fake.load(id)), [(2, 1); 4]);
    assert_eq!(keys(fake), [""; 0]);
}

/// Loses the response to each request in turn. Then the driver either goes on, or has crashed.
fn after_every_request(new: impl Fn() -> Fake, task: &Task, check: impl Fn(&Fake)) {
    let mut undisturbed = new();
    let first = undisturbed.request_count + 1;
    assert_eq!(run(&mut undisturbed, task.clone()).state, State::Done);
    for (at, is_crash) in (first..=undisturbed.request_count).flat_map(|at| [(at, false), (at, true)]) {
        let mut fake = new();
        fake.fail_at = Some(at);
        fake.is_failure_final = is_crash;
        let mut status = finish(&mut fake, &mut driver("failing", task.clone()));
        if is_crash {
            fake.fail_at = None;
            status = run(&mut fake, task.clone());
        }
        assert_eq!(
            (&status.state, fake.copy_count),
            (&State::Done, undisturbed.copy_count),
            "{at}: {status:?}"
        );
        check(&fake);
    }
}

#[test]
fn a_balance_survives_a_crash_after_every_request() {
    after_every_request(|| Fake::new(3), &Task::Balance, assert_even_and_clean);
}

#[test]
fn moving_a_topic_with_fewer_replicas_than_its_min_isr_warns_once() {
    for (min_isr, count) in [("2", 0), ("3", 1)] {
        let mut fake = Fake::new(3);
        fake.set(Resource::Topic, "a.b", "min.insync.replicas", min_isr);
        let Status { state, events, .. } = run(&mut fake, Task::Balance);
        let warnings =
            events.iter().filter(|event| event.to_string().contains("its leader rejects acks=all"));
        assert_eq!((state, warnings.count()), (State::Done, count));
    }
}

#[test]
fn a_decommission_survives_a_crash_after_every_request() {
    after_every_request(
        || Fake::new(4),
        &Task::Decommission(vec![4]),
        |fake| {
            assert!(!fake.image.brokers.contains_key(&4));
            assert_eq!(
                keys(fake),
                ["corelog.moves.cordon/4", "corelog.moves.removed/4", "cordoned.log.dirs"]
            );
        },
    );
}

#[test]
fn a_cancellation_survives_a_crash_after_every_request() {
    let new = || {
        let mut fake = Fake::new(4);
        fake.copied_per_tick = 0;
        in_mid_move(&mut fake, Task::Decommission(vec![4]));
        fake
    };
    after_every_request(new, &Task::Cancel(vec![4]), assert_even_and_clean);
}

#[test]
fn throttles_of_others_survive_a_crash_after_every_request() {
    let new = || {
        let mut fake = Fake::new(3);
        fake.set(Resource::Broker, "", RATES[0], "7");
        fake.set(Resource::Broker, "2", RATES[1], "8");
        fake.set(Resource::Topic, "a.b", LISTS[0], "0:1,1:2,2:3,3:1");
        fake.set(Resource::Topic, "a.b", LISTS[1], "*");
        fake
    };
    after_every_request(new, &Task::Balance, |fake| assert_eq!(fake.image.configs, new().image.configs));
}

#[test]
fn a_balanced_cluster_gets_no_write() {
    let mut fake = Fake::new(4);
    assert_eq!((run(&mut fake, Task::Balance).state, fake.write_count), (State::Done, 0));
}

#[test]
fn a_rate_that_the_operator_changes_in_mid_move_is_kept() {
    let mut fake = Fake::new(3);
    let mut driver = in_mid_move(&mut fake, Task::Balance);
    fake.set(Resource::Broker, "", RATES[0], "7");
    driver.settings.throttle_bytes_per_second = 9;
    step(&mut fake, &mut driver);
    assert_eq!(RATES.map(|key| fake.get(Resource::Broker, "", key)), ["7", "9", ""]);
    finish(&mut fake, &mut driver);
    assert_eq!(keys(&fake), [RATES[0]]);
}

#[test]
fn a_throttle_that_another_tool_removes_is_set_again() {
    for relies_on_wildcard in [false, true] {
        let mut fake = Fake::new(3);
        fake.copied_per_tick = 0;
        if relies_on_wildcard {
            LISTS.into_iter().for_each(|key| fake.set(Resource::Topic, "a.b", key, "*"));
        }
        let mut driver = in_mid_move(&mut fake, Task::Balance);
        fake.image.configs.retain(|(.., key), _| !key.contains("throttled"));
        let status = until(&mut fake, &mut driver, |status| reports(status, "removed the throttle of a.b-"));
        assert!(reports(&status, "has removed leader.replication.throttled.rate"));
        assert_eq!(RATES.map(|key| fake.get(Resource::Broker, "", key)), ["31457280", "31457280", ""]);
        for (_, index) in fake.moving.keys() {
            let [leaders, followers] = LISTS.map(|key| fake.get(Resource::Topic, "a.b", key));
            assert!(leaders.contains(&format!("{index}:")) && followers.contains(&format!("{index}:4")));
        }
        fake.copied_per_tick = MIB;
        finish(&mut fake, &mut driver);
        assert_even_and_clean(&fake);
    }
}

#[test]
fn moves_keep_to_the_limit_per_broker_and_report_the_time_left() {
    let mut fake = Fake::new(3);
    let mut driver = driver("one", Task::Balance);
    driver.settings.moves_per_broker_max = 1;
    let status = until(&mut fake, &mut driver, |status| status.copied_bytes > 0);
    assert_eq!((fake.moving.len(), status.remaining_bytes, status.remaining_ms), (1, 5 << 20, Some(5000)));
    assert_eq!(finish(&mut fake, &mut driver).copied_bytes, 6 << 20);
}

#[test]
fn of_two_drivers_only_one_moves_replicas() {
    for (names, delay) in (0..4).flat_map(|delay| [(["a", "b"], delay), (["b", "a"], delay)]) {
        let mut fake = Fake::new(3);
        // The moves outlast a lease that is not renewed.
        fake.partition_bytes = 40 * MIB;
        let mut drivers = names.map(|name| driver(name, Task::Balance));
        let mut has_moved = [false; 2];
        for second in 0..60 {
            fake.tick();
            for at in 0..if second < delay { 1 } else { 2 } {
                let status = drivers[at].step(&mut fake, second * 1000).unwrap();
                has_moved[at] |= !status.in_flight.is_empty();
            }
        }
        assert_ne!(has_moved[0], has_moved[1]);
        assert_even_and_clean(&fake);
    }
}

#[test]
fn a_cancellation_ends_a_running_driver_and_restores_the_replica_order() {
    let mut fake = Fake::new(3);
    fake.copied_per_tick = 0;
    let mut first = in_mid_move(&mut fake, Task::Balance);
    let moves = step(&mut fake, &mut first).unwrap().in_flight;
    assert_eq!(run(&mut fake, Task::Cancel(vec![])).state, State::Done);
    assert!(reports(&finish(&mut fake, &mut first), "another run has cancelled this one"));
    for MoveStatus { planned, .. } in moves {
        assert_eq!(fake.partitions().nth(planned.partition as usize).unwrap().replicas, planned.from);
    }
    assert_eq!(keys(&fake), [""; 0]);
}

#[test]
fn a_cancellation_reports_no_stall() {
    for is_running in [true, false] {
        let mut fake = Fake::new(3);
        fake.copied_per_tick = 0;
        in_mid_move(&mut fake, Task::Balance);
        fake.full_brokers.insert(4);
        fake.set_running(4, is_running);
        let status = until(&mut fake, &mut driver("next", Task::Cancel(vec![])), |status| {
            assert!(!is_running || status.state != State::Stalled);
            status.state == State::Done
        });
        assert!(reports(&status, "cancelled: on request") && !reports(&status, "stalled"), "{status:?}");
    }
}

#[test]
fn a_removed_broker_is_known_until_it_returns_and_keeps_the_operators_cordon() {
    let mut fake = Fake::new(4);
    fake.set(Resource::Broker, "4", decommission::CORDON, "*");
    run(&mut fake, Task::Decommission(vec![4]));
    let snapshot = Snapshot::read(&mut fake).unwrap();
    assert_eq!([3, 4, 5].map(|id| snapshot.is_unknown(id)), [false, false, true]);
    let write_count = fake.write_count;
    assert_eq!(
        (run(&mut fake, Task::Decommission(vec![4])).state, fake.write_count),
        (State::Done, write_count)
    );
    fake.set_running(4, true);
    run(&mut fake, Task::Balance);
    assert_eq!(keys(&fake), [decommission::CORDON]);
}

#[test]
fn only_the_run_that_begins_a_decommission_owns_it_until_the_broker_is_readmitted() {
    let empty = |fake: &mut Fake, owner: Option<&str>| {
        let mut driver = driver("next", Task::Decommission(vec![4]));
        driver.settings.owner = owner.map(str::to_owned);
        until(fake, &mut driver, |status| status.state == State::AwaitingStop(vec![4]));
    };
    let is_owned = |fake: &Fake| keys(fake).contains(&"corelog.moves.owner/4/helm");
    for owners in [[Some("helm"), None], [None, Some("helm")]] {
        let mut fake = Fake::new(4);
        owners.into_iter().for_each(|owner| empty(&mut fake, owner));
        assert_eq!(is_owned(&fake), owners[0].is_some());
        run(&mut fake, Task::Cancel(vec![4]));
        assert_eq!(keys(&fake), [""; 0]);
    }

    let mut fake = Fake::new(4);
    empty(&mut fake, Some("helm"));
    run(&mut fake, Task::Decommission(vec![4]));
    assert!(is_owned(&fake), "the cordon of the unregistered broker is still to be lifted");
    fake.set_running(4, true);
    empty(&mut fake, None);
    assert!(!is_owned(&fake), "an operator has begun another decommission");
}

#[test]
fn a_cancellation_ends_a_decommission_that_awaits_the_stop() {
    let mut fake = Fake::new(4);
    let mut first = driver("first", Task::Decommission(vec![4]));
    until(&mut fake, &mut first, |status| status.state == State::AwaitingStop(vec![4]));
    run(&mut fake, Task::Cancel(vec![4]));
    assert_eq!((finish(&mut fake, &mut first).state, keys(&fake)), (State::Incomplete, vec![]));
}

#[test]
fn a_successor_of_the_same_name_cancels_moves_that_its_first_read_lacked() {
    let mut fake = Fake::new(3);
    fake.copied_per_tick = 0;
    let mut killed = driver("one", Task::Balance);
    let mut successor = driver("one", Task::Cancel(vec![]));
    step(&mut fake, &mut killed).unwrap();
    assert!(!step(&mut fake, &mut successor).unwrap().state.is_final());
    step(&mut fake, &mut killed).unwrap();
    assert!(!fake.moving.is_empty());
    assert_eq!((finish(&mut fake, &mut successor).state, keys(&fake)), (State::Done, vec![]));
}

#[test]
fn a_successor_of_the_same_name_does_not_take_an_old_heartbeat_for_its_claim() {
    let mut fake = Fake::new(4);
    fake.copied_per_tick = 0;
    fake.image.topics.get_mut("a.b").unwrap().partitions[0].leader = 2;
    let mut killed = driver("one", Task::Balance);
    let mut successor = driver("one", Task::Cancel(vec![]));
    // A claim, then an election and its heartbeat.
    let stale_images = [(); 2].map(|()| {
        step(&mut fake, &mut killed).unwrap();
        fake.image.clone()
    });
    fake.create("late", vec![vec![1]; 4]);
    step(&mut fake, &mut killed).unwrap();
    assert!(!fake.moving.is_empty());
    for image in stale_images {
        fake.applied = image;
        let state = successor.step(&mut fake, 0).unwrap().state;
        assert!(!state.is_final(), "{state:?} with {:?}", keys(&fake));
    }
    assert_eq!((finish(&mut fake, &mut successor).state, keys(&fake)), (State::Done, vec![]));
}

#[test]
fn a_reassignment_that_replaces_a_move_is_not_cancelled() {
    let mut fake = Fake::new(3);
    fake.copied_per_tick = 0;
    in_mid_move(&mut fake, Task::Balance);
    let name = fake.moving.keys().next().unwrap().clone();
    fake.set_running(5, true);
    fake.start(&name, &[5, 1]);
    assert!(reports(&run(&mut fake, Task::Cancel(vec![])), "another tool reassigned"));
    assert_eq!((Vec::from_iter(fake.moving.keys()), keys(&fake)), (vec![&name], vec![]));
}

#[test]
fn a_later_reassignment_with_the_target_of_a_recorded_move_is_not_cancelled() {
    let mut fake = Fake::new(3);
    let mut first = in_mid_move(&mut fake, Task::Balance);
    let planned = step(&mut fake, &mut first).unwrap().in_flight.remove(0).planned;
    let name = (planned.topic, planned.partition);
    fake.set_running(5, true);
    fake.start(&name, &[5, 4]);
    (0..3).for_each(|_| fake.tick());
    fake.copied_per_tick = 0;
    fake.start(&name, &planned.to);
    assert!(reports(&run(&mut fake, Task::Cancel(vec![])), "another tool reassigned"));
    assert_eq!((&fake.moving[&name].0.removing, keys(&fake)), (&vec![5], vec![]));
}

#[test]
fn a_decommission_waits_for_a_reassignment_of_another_tool() {
    for (partition, to) in [(0, [1, 4]), (2, [3, 2])] {
        let mut fake = Fake::new(4);
        fake.start(&("a.b".into(), partition), &to);
        fake.moving.values_mut().for_each(|(_, copied)| *copied = -20 * MIB);
        let mut driver = driver("one", Task::Decommission(vec![4]));
        until(&mut fake, &mut driver, |status| matches!(status.state, State::Waiting(_)));
        assert_eq!(finish(&mut fake, &mut driver).state, State::Done);
    }
}

#[test]
fn a_move_to_a_dead_target_stalls_and_is_then_cancelled() {
    let mut fake = Fake::new(3);
    let mut driver = in_mid_move(&mut fake, Task::Balance);
    fake.set_running(4, false);
    let status = until(&mut fake, &mut driver, |status| status.state == State::Stalled);
    assert!(reports(&status, "stalled: target broker 4 is down") && !fake.moving.is_empty());
    let status = finish(&mut fake, &mut driver);
    assert!(reports(&status, "cancelled: target broker 4 is down"));
    assert_eq!((status.state, fake.load(4), keys(&fake)), (State::Incomplete, (0, 0), vec![]));
}

#[test]
fn a_move_is_cancelled_when_its_target_passes_the_disk_limit() {
    let mut fake = Fake::new(3);
    let mut driver = in_mid_move(&mut fake, Task::Balance);
    fake.full_brokers.insert(4);
    assert!(reports(&finish(&mut fake, &mut driver), "cancelled: the disk of target broker 4"));
    assert_eq!((fake.load(4), keys(&fake)), ((0, 0), vec![]));
}

#[test]
fn a_move_that_does_not_catch_up_is_stalled_until_it_does() {
    for (rate, cause) in [(MIB, Stall::TooSlow), (0, Stall::NothingCopied)] {
        let mut fake = Fake::new(3);
        let mut driver = in_mid_move(&mut fake, Task::Balance);
        fake.copied_per_tick = rate;
        let stalls = Vec::from_iter((0..12).map(|_| {
            fake.partition_bytes += MIB;
            step(&mut fake, &mut driver).unwrap().in_flight[0].stall
        }));
        assert_eq!((stalls[5], stalls[11]), (None, Some(cause)));
        fake.copied_per_tick = MIB;
        finish(&mut fake, &mut driver);
        assert_even_and_clean(&fake);
    }
}

#[test]
fn a_move_between_log_dirs_is_throttled_and_can_be_cancelled() {
    let mut fake = Fake::new(4);
    fake.full_brokers = [1].into();
    fake.spare_brokers = [1].into();
    fake.copied_per_tick = 0;
    in_mid_move(&mut fake, Task::Balance);
    assert_eq!(RATES.map(|key| fake.get(Resource::Broker, "", key)), ["", "", "31457280"]);
    run(&mut fake, Task::Cancel(vec![]));
    assert!(fake.spare.is_empty());
    fake.copied_per_tick = MIB;
    assert_eq!((run(&mut fake, Task::Balance).completed_count, fake.spare.len()), (2, 2));
    assert_even_and_clean(&fake);
}

#[test]
fn a_move_between_log_dirs_stays_throttled_during_a_short_outage_of_its_broker() {
    for is_back in [true, false] {
        let mut fake = Fake::new(4);
        fake.full_brokers = [1].into();
        fake.spare_brokers = [1].into();
        fake.copied_per_tick = 0;
        let mut driver = in_mid_move(&mut fake, Task::Balance);
        fake.set_running(1, false);
        for _ in 0..5 {
            assert_eq!(step(&mut fake, &mut driver).unwrap().state, State::Stalled);
            assert_eq!(fake.get(Resource::Broker, "", RATES[2]), "31457280");
        }
        fake.set_running(1, is_back);
        fake.copied_per_tick = MIB;
        let count = finish(&mut fake, &mut driver).completed_count;
        assert_eq!((count, keys(&fake)), (if is_back { 2 } else { 0 }, vec![]));
    }
}

#[test]
fn a_topic_deleted_in_mid_move_leaves_nothing_and_its_successor_keeps_its_throttles() {
    for is_recreated in [false, true] {
        let mut fake = Fake::new(3);
        let mut driver = in_mid_move(&mut fake, Task::Balance);
        let list = fake.get(Resource::Topic, "a.b", LISTS[1]).to_owned();
        fake.delete("a.b");
        if is_recreated {
            fake.create("a.b", (1..=4).map(|id| vec![id]));
            fake.set(Resource::Topic, "a.b", LISTS[1], &list);
        }
        let status = finish(&mut fake, &mut driver);
        assert!(reports(&status, "its topic was deleted"));
        assert_eq!(
            (status.state, keys(&fake)),
            (State::Done, Vec::from_iter(is_recreated.then_some(LISTS[1])))
        );
    }
}

#[test]
fn a_broker_with_a_hidden_topic_is_never_empty() {
    for is_running in [true, false] {
        let mut fake = Fake::new(3);
        fake.create("secret", [vec![4]]);
        fake.hidden.insert("secret".into());
        fake.set_running(4, is_running);
        let status = run(&mut fake, Task::Decommission(vec![4]));
        assert!(reports(&status, "not authorized to describe 1 of the topics"));
        assert_eq!((status.state, fake.write_count), (State::Incomplete, 0));
    }
}

#[test]
fn moves_of_a_hidden_topic_stay_recorded_for_another_user() {
    let mut fake = Fake::new(3);
    in_mid_move(&mut fake, Task::Balance);
    fake.hidden.insert("a.b".into());
    assert_eq!(run(&mut fake, Task::Cancel(vec![])).state, State::Incomplete);
    fake.hidden.clear();
    run(&mut fake, Task::Balance);
    assert_even_and_clean(&fake);
}

#[test]
fn a_decommission_with_too_few_brokers_changes_nothing() {
    let mut fake = Fake::new(4);
    fake.create("wide", [vec![1, 2, 3, 4]]);
    let status = run(&mut fake, Task::Decommission(vec![4]));
    assert!(reports(&status, "too few brokers"));
    assert_eq!((status.state, fake.write_count), (State::Incomplete, 0));
}

#[test]
fn without_cordons_a_decommission_also_moves_new_topics() {
    let mut fake = Fake::new(4);
    fake.lacks_cordons = true;
    let mut driver = driver("one", Task::Decommission(vec![4]));
    let status = until(&mut fake, &mut driver, |status| status.state == State::AwaitingStop(vec![4]));
    assert!(reports(&status, "Broker 4 is not cordoned"));
    assert_eq!((run(&mut fake, Task::Balance).state, fake.load(4)), (State::Done, (0, 0)));
    fake.create("late", [vec![4, 1]]);
    assert!(reports(&finish(&mut fake, &mut driver), "Moved late-0"));
    assert_eq!((fake.image.brokers.len(), keys(&fake)), (3, vec!["corelog.moves.removed/4"]));
}

#[test]
fn a_decommission_repairs_a_broker_that_was_unregistered_with_replicas() {
    let mut fake = Fake::new(4);
    fake.image.brokers.remove(&4);
    assert_eq!(run(&mut fake, Task::Decommission(vec![4])).state, State::Done);
    assert_eq!((fake.load(4), keys(&fake)), ((0, 0), vec!["corelog.moves.removed/4"]));
}

#[test]
fn a_decommission_warns_of_a_voter() {
    let warns = |id| reports(&run(&mut Fake::new(4), Task::Decommission(vec![id])), "also a voter");
    assert_eq!([1, 2].map(warns), [true, false]);
}

#[test]
fn a_new_broker_with_a_decommissioned_id_is_uncordoned_and_filled() {
    let mut fake = Fake::new(4);
    run(&mut fake, Task::Decommission(vec![4]));
    fake.set_running(4, true);
    run(&mut fake, Task::Balance);
    assert_even_and_clean(&fake);
}

#[test]
fn a_leaving_or_cordoned_broker_is_no_target_for_other_tools() {
    let check = |fake: &mut Fake| {
        fake.tick();
        let snapshot = Snapshot::read(fake).unwrap();
        let result = snapshot.check_target(4).map_err(|error| error.message().to_owned());
        assert_eq!(snapshot.describe(|_| 0).brokers[3].dirs[0].cordoned, result.is_err());
        result
    };
    let mut fake = Fake::new(4);
    let mut first = in_mid_move(&mut fake, Task::Decommission(vec![4]));
    assert!(check(&mut fake).unwrap_err().contains("is being decommissioned"));
    finish(&mut fake, &mut first);
    fake.set_running(4, true);
    assert!(check(&mut fake).unwrap_err().contains("an earlier decommission"));
    run(&mut fake, Task::Cancel(vec![4]));
    assert_eq!(check(&mut fake), Ok(()));
    fake.set(Resource::Broker, "4", decommission::CORDON, "*");
    assert!(check(&mut fake).unwrap_err().contains("only cordoned log dirs"));
}

#[test]
fn a_broker_is_not_filled_while_a_log_dir_is_offline() {
    let mut fake = Fake::new(3);
    fake.spare_brokers.insert(4);
    fake.offline_dirs.extend([(4, "/data"), (4, "/spare")]);
    let status = run(&mut fake, Task::Balance);
    assert_eq!(fake.load(4), (0, 0));
    assert!(reports(&status, "broker 4 is down"), "{status:?}");
    fake.offline_dirs.remove(&(4, "/data"));
    run(&mut fake, Task::Balance);
    assert_eq!(fake.load(4), (0, 0));
    fake.offline_dirs.clear();
    run(&mut fake, Task::Balance);
    assert_even_and_clean(&fake);
}

#[test]
fn a_new_replication_factor_keeps_the_leader_and_spreads_over_racks() {
    let mut fake = Fake::new(4);
    fake.create("t", [vec![1], vec![3], vec![1, 2, 3]]);
    fake.image.brokers.values_mut().for_each(|broker| broker.rack = Some((broker.id > 2).to_string()));
    fake.tick();
    let snapshot = Snapshot::read(&mut fake).unwrap();
    let plan = |factor| with_replication_factor(&snapshot, "t", factor);
    assert_eq!(Vec::from_iter(plan(2).unwrap().into_values()), [[1, 4], [3, 2], [1, 3]]);
    assert!(
        [0, 5].into_iter().all(|factor| plan(factor).unwrap_err().is(ErrorCode::InvalidReplicationFactor))
    );
}

#[test]
fn a_lower_replication_factor_keeps_racks_even_unless_a_replica_is_offline() {
    let mut fake = Fake::new(4);
    fake.create("t", [vec![1, 2, 3]]);
    let plan = |fake: &mut Fake| {
        fake.image.brokers.values_mut().for_each(|broker| broker.rack = Some((broker.id > 2).to_string()));
        fake.tick();
        fake.applied.topics.get_mut("t").unwrap().partitions[0].isr = vec![1, 2];
        let snapshot = Snapshot::read(fake).unwrap();
        Vec::from_iter(with_replication_factor(&snapshot, "t", 2).unwrap().into_values())
    };
    assert_eq!(plan(&mut fake), [[1, 3]]);
    fake.set_running(3, false);
    assert_eq!(plan(&mut fake), [[1, 2]]);
}

#[test]
fn a_decommission_gives_clients_two_seconds_before_it_allows_the_stop() {
    let mut fake = Fake::new(4);
    let mut driver = driver("one", Task::Decommission(vec![4]));
    until(&mut fake, &mut driver, |it| matches!(&it.state, State::Waiting(what) if what.contains("clients")));
    let since_ms = fake.now_ms;
    assert_eq!(fake.load(4), (0, 0));
    until(&mut fake, &mut driver, |status| status.state == State::AwaitingStop(vec![4]));
    assert_eq!(fake.now_ms - since_ms, 2_000);
}
