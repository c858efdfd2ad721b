//! Saving a plan, and running exactly that.

use super::*;
use crate::cluster::Partition;
use planner::Move;

fn save(fake: &mut Fake) -> SavedPlan {
    fake.tick();
    let snapshot = Snapshot::read(fake).unwrap();
    let plan = driver("planning", Task::Balance).plan_first_stage(&snapshot, &Denials::default());
    SavedPlan::parse(&SavedPlan::new("id".into(), &snapshot, &plan, 80).unwrap().to_text()).unwrap()
}

fn following(saved: &SavedPlan) -> Driver {
    let mut driver = driver("one", Task::Balance);
    driver.follow(saved.clone());
    driver
}

fn started(status: &Status) -> Vec<Move> {
    let moves = status.events.iter().filter_map(|event| match event {
        Event::Started(planned) => Some(planned.clone()),
        _ => None,
    });
    moves.collect()
}

#[test]
fn a_saved_plan_makes_its_own_moves_although_sizes_would_now_choose_others() {
    let mut fake = Fake::new(3);
    let saved = save(&mut fake);
    let copied = saved.moves.iter().filter(|planned| planned.bytes > 0);
    fake.sizes = copied.map(|planned| (planned.partition, 9 * MIB)).collect();
    assert_ne!(save(&mut fake).moves, saved.moves);
    let status = finish(&mut fake, &mut following(&saved));
    assert_eq!((&status.state, started(&status).len()), (&State::Done, saved.moves.len()));
    assert!(saved.moves.iter().all(|planned| started(&status).contains(planned)));
    assert_even_and_clean(&fake);
    assert_eq!(started(&finish(&mut fake, &mut following(&saved))), []);
}

#[test]
fn a_saved_plan_continues_after_a_crash_after_every_request() {
    let saved = save(&mut Fake::new(3));
    let mut undisturbed = Fake::new(3);
    finish(&mut undisturbed, &mut following(&saved));
    for at in 1..=undisturbed.request_count {
        let mut fake = Fake::new(3);
        fake.fail_at = Some(at);
        fake.is_failure_final = true;
        finish(&mut fake, &mut following(&saved));
        fake.fail_at = None;
        let status = finish(&mut fake, &mut following(&saved));
        assert_eq!((status.state, fake.copy_count), (State::Done, undisturbed.copy_count), "{at}");
        assert_even_and_clean(&fake);
    }
}

#[test]
fn a_saved_plan_is_refused_if_the_cluster_has_changed_or_a_move_no_longer_fits() {
    let refuses = |change: fn(&mut Fake), why: &str| {
        let mut fake = Fake::new(3);
        fake.create("c", [vec![1, 2], vec![3, 4]]);
        let saved = save(&mut fake);
        change(&mut fake);
        fake.tick();
        let error = following(&saved).step(&mut fake, 0).unwrap_err();
        assert!(error.message().contains(why) && fake.write_count == 0, "{}", error.message());
    };
    refuses(
        |fake| (0..4).for_each(|index| drop(fake.start(&("a.b".into(), index), &[4, 3]))),
        "has changed from (",
    );
    refuses(
        |fake| fake.create("a.b", (0..4).map(|n| vec![n % 3 + 1, (n + 1) % 3 + 1])),
        "topic a.b has changed",
    );
    refuses(|fake| fake.delete("a.b"), "is gone");
    refuses(
        |fake| {
            fake.create("d", [vec![1]]);
            fake.start(&("d".into(), 0), &[4]);
        },
        "partition d-0 is being moved",
    );
    refuses(|fake| fake.set_running(5, true), "broker 5 is new");
    refuses(|fake| fake.set_running(2, false), "broker 2 has changed from (up, log dir /data) to (down)");
    refuses(|fake| fake.spare_brokers = [1].into(), "log dir /spare");
    refuses(|fake| fake.full_brokers = [4].into(), "no longer fits into /data on broker 4 within 80%");
    refuses(|fake| fake.partition_bytes = 400 * MIB, "no longer fits");
}

#[test]
fn a_saved_plan_runs_after_changes_to_topics_and_partitions_that_it_does_not_move() {
    let changes: [fn(&mut Fake); 5] = [
        |fake| fake.create("d", [vec![1]]),
        |fake| fake.delete("c"),
        |fake| fake.create("c", [vec![2, 3]]),
        |fake| {
            let partitions = &mut fake.image.topics.get_mut("a.b").unwrap().partitions;
            partitions.push(Partition { index: 4, ..partitions[0].clone() });
        },
        |fake| {
            fake.start(&("c".into(), 0), &[2, 3]);
            (0..10).for_each(|_| fake.tick());
        },
    ];
    for (number, change) in changes.into_iter().enumerate() {
        let mut fake = Fake::new(3);
        fake.create("c", [vec![1, 2]]);
        let mut saved = save(&mut fake);
        saved.moves.retain(|planned| planned.topic == "a.b");
        change(&mut fake);
        fake.tick();
        let status = finish(&mut fake, &mut following(&saved));
        assert_eq!((&status.state, started(&status).len()), (&State::Done, saved.moves.len()), "{number}");
        assert!(!saved.moves.is_empty());
    }
}

#[test]
fn a_saved_plan_finds_no_other_target_for_one_that_dies() {
    let mut fake = Fake::new(3);
    let mut driver = following(&save(&mut fake));
    until(&mut fake, &mut driver, |status| !status.in_flight.is_empty());
    fake.set_running(4, false);
    let status = finish(&mut fake, &mut driver);
    assert!(status.state == State::Incomplete && reports(&status, "cannot move: target broker 4 is down"));
    assert_eq!((fake.load(4), keys(&fake)), ((0, 0), vec![]));
}

#[test]
fn no_plan_is_saved_while_replicas_move() {
    let mut fake = Fake::new(3);
    fake.start(&("a.b".into(), 0), &[1, 4]);
    let snapshot = Snapshot::read(&mut fake).unwrap();
    assert!(SavedPlan::new("id".into(), &snapshot, &planner::Plan::default(), 80).is_err());
}

#[test]
fn a_plan_file_may_be_reformatted_but_not_edited() {
    let saved = save(&mut Fake::new(3));
    let text = saved.to_text();
    assert_eq!(SavedPlan::parse(&text.replace('\n', "\r\n\t")), Ok(saved));
    for (text, why) in [
        (" \n", "is empty"),
        (&text[..text.len() / 2], "not valid JSON"),
        ("[1]", "not written by"),
        (r#"{"version": 1, "partitions": []}"#, "not written by"),
        (text.replace("\"version\": 1", "\"version\": 2").as_str(), "has version 2"),
        (text.replace("\"diskLimitPercent\": 80", "\"diskLimitPercent\": 90").as_str(), "was edited"),
        (text.replacen("\"a.b\"", "\"a.c\"", 1).as_str(), "was edited"),
        (text.replace("\"checksum\"", "\"throttle\"").as_str(), "was edited"),
    ] {
        assert!(SavedPlan::parse(text).unwrap_err().contains(why), "{why}");
    }
}
