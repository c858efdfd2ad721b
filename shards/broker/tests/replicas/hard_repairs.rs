//! Repairs that meet other segment boundaries, retention, quotas, a loading coordinator or a failing disk.

use std::cell::Cell;

use broker::messages::event::Event;
use broker::messages::ids::CoreId;
use broker::messages::mesh::Mesh;
use metadata::records::{Record, Resource};
use protocol::client::fetch::FetchResponse;
use protocol::client::offset_fetch::{OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopics};
use protocol::records::{BatchBuilder, stamp};
use protocol::{LeaderEpoch, Offset, Rng, Timestamp};
use sim::disk::Crash;
use sim::faults::{Kind, Reason};
use sim::rig::Rig;
use sim::rig::records::{config, partition, partition_in, uuid};

use crate::accidents::{described, errors, remove, restart, segment};
use crate::repair::{LOST, REPAIRED, WAITS};
use crate::resigning::reported;
use crate::script::{Pair, batches, fenced, fetch, isr, log, proposed, row, set, write};

const RESIGNS: &str = "the leader's repair keeps failing";
const MOVES_START: &str = "a repair moves the log start";
const SETTINGS: [(&str, &str); 3] = [
    ("log.cleaner.enable", "false"),
    ("log.retention.check.interval.ms", "1000"),
    ("log.initial.task.delay.ms", "0"),
];

/// The records at the offsets 0 and 1 are 100 s old.
fn batch(rig: &Rig, offset: i64, epoch: i32, key: &[u8], value: Option<&[u8]>) -> Vec<u8> {
    let mut batch = BatchBuilder::new(Offset(offset));
    batch.append(Timestamp(rig.now().wall.0 - if offset < 2 { 100_000 } else { 0 }), Some(key), value, []);
    let mut batch = batch.finish();
    stamp(&mut batch, Offset(offset), LeaderEpoch(epoch));
    batch.to_vec()
}

fn restart_with(rig: &mut Rig, files: Vec<(String, Vec<u8>)>) {
    rig.close();
    files.iter().for_each(|(name, bytes)| rig.write(name, bytes));
    rig.restart_after(Crash::Process);
    rig.join();
}

/// The brokers have segments with these offsets. Broker 1 leads, and is the only in-sync replica.
fn compacted(ones: &[&[i64]], twos: &[&[i64]]) -> Pair {
    let mut pair = unconnected(ones, twos);
    pair.pass(100);
    pair
}

/// Like `compacted`, before the first fetch.
fn unconnected(ones: &[&[i64]], twos: &[&[i64]]) -> Pair {
    let mut pair = Pair::new(&SETTINGS);
    pair.apply(&[set("cleanup.policy", "compact,delete")]);
    pair.disconnect();
    for (rig, segments) in [(&mut pair.one, ones), (&mut pair.two, twos)] {
        let bytes =
            |offsets: &[i64]| offsets.iter().flat_map(|it| batch(rig, *it, 5, b"k", Some(b"v"))).collect();
        let bases = [0].into_iter().chain(segments[1..].iter().map(|offsets| offsets[0]));
        let files = bases.zip(segments).map(|(base, offsets)| (segment(base), bytes(offsets))).collect();
        restart_with(rig, files);
        restart(rig);
    }
    pair.elect(1, 6);
    pair
}

fn lose(rig: &mut Rig, bases: &[i64]) {
    bases.iter().for_each(|base| remove(rig, *base));
    bases.iter().for_each(|base| _ = row(rig, &fetch(*base)));
}

/// Broker 1 has lost the offsets 3 and 4, and has to replace its log, since broker 2 has compacted 4 away.
fn to_be_replaced() -> Pair {
    compacted(&[&[0, 1, 2], &[3, 4], &[5]], &[&[0, 1], &[2], &[3], &[5]])
}

#[test]
fn a_leader_takes_the_oldest_records_from_a_follower_whose_loss_ends_within_its_second_hole() {
    let mut pair = compacted(&[&[0, 1], &[2, 3], &[4, 6], &[7]], &[&[0, 1, 2], &[3, 4, 6], &[7]]);
    lose(&mut pair.two, &[0]);
    lose(&mut pair.one, &[0, 2]);
    pair.pass(6_000);
    pair.agree_on("3@5 4@5 6@5 7@5");
}

/// Broker 1 has a hole at offset 1, and waits for broker 2 until it is the only replica.
fn check_wait_and_way_out(pair: &mut Pair) {
    pair.pass(45_000);
    assert_eq!((errors(&mut pair.one, [1]), [WAITS, LOST].map(|it| pair.one.lines(it))), ([56], [1, 0]));
    assert!(batches(&log(&pair.two)).contains("2@5"));
    pair.one.apply(&[partition_in(7, 1, 0, &[1], &[1], 1)]);
    pair.one.pass(1_000);
    assert_eq!((errors(&mut pair.one, [1]), pair.one.lines(LOST)), ([0], 1));
}

/// Neither replica can supply the other's whole log.
#[test]
fn readers_wait_for_a_replica_that_has_records_of_the_hole_and_a_hole_of_its_own() {
    for base in [0, 1] {
        let mut pair = compacted(&[&[0], &[1, 2], &[3, 5], &[6]], &[&[0], &[1], &[2], &[3, 5], &[6]]);
        pair.apply(&[isr(&[1, 2])]);
        lose(&mut pair.two, &[base]);
        lose(&mut pair.one, &[1]);
        check_wait_and_way_out(&mut pair);
    }
}

/// A reassignment away from broker 2 would delete the only copy of offset 2.
#[test]
fn the_log_advises_an_election_if_the_awaited_replica_is_in_sync() {
    for (members, is_advised) in [(&[1, 2][..], true), (&[1], false)] {
        let mut pair = compacted(&[&[0], &[1, 2], &[3, 5], &[6]], &[&[0], &[1], &[2], &[3, 5], &[6]]);
        pair.apply(&[isr(members)]);
        lose(&mut pair.two, &[1]);
        lose(&mut pair.one, &[1]);
        pair.pass(5_000);
        let line = pair.one.seen().lines.iter().find(|line| line.starts_with(WAITS)).expect("readers wait");
        assert_eq!([line.contains("elect"), line.contains("reassign")], [is_advised, !is_advised], "{line}");
        pair.elect(2, 7);
        assert_eq!(errors(&mut pair.two, [2]), [0]);
    }
}

#[test]
fn readers_wait_for_a_follower_whose_log_ends_within_the_hole() {
    let mut pair = unconnected(&[&[0], &[1, 2, 3], &[4, 6], &[7]], &[&[0], &[1, 2]]);
    lose(&mut pair.one, &[1]);
    check_wait_and_way_out(&mut pair);
}

/// Broker 2 responds for broker 3 too. That one lacks the records at first, and later copies them.
#[test]
fn the_other_replicas_are_asked_again_when_one_is_reassigned_away() {
    let segments: &[&[i64]] = &[&[0, 1], &[2], &[3]];
    let mut pair = compacted(segments, segments);
    pair.apply(&[set("cleanup.policy", "delete"), partition_in(7, 1, 0, &[1, 2, 3], &[1], 1)]);
    pair.one.apply(&[fenced(2, true)]);
    pair.tamper = |response| {
        for data in response.responses.iter_mut().flat_map(|topic| &mut topic.partitions) {
            if data.records.take_if(|records| !records.is_empty()).is_some() {
                data.error_code = 1;
            }
        }
    };
    lose(&mut pair.one, &[0]);
    pair.pass(3_000);
    assert_eq!(pair.one.lines(WAITS), 1);
    pair.tamper = |_| {};
    pair.one.apply(&[partition_in(8, 1, 0, &[1, 3], &[1], 1)]);
    pair.pass(3_000);
    assert_eq!((&*batches(&log(&pair.one)), pair.one.lines(LOST)), ("0@5 1@5 2@5 3@5", 0));
}

/// Broker 2 responds for broker 3 too, which lacks the hole's records and may have the oldest ones.
#[test]
fn a_leader_starts_no_later_than_an_in_sync_follower_that_shares_its_hole() {
    let mut pair = to_be_replaced();
    pair.two.apply(&[set("retention.ms", "50000")]);
    pair.pass(3_000);
    pair.apply(&[partition_in(7, 1, 0, &[1, 2, 3], &[1, 2, 3], 1)]);
    pair.pass(1_000);
    pair.one.apply(&[fenced(2, true)]);
    pair.tamper = |response| {
        for data in response.responses.iter_mut().flat_map(|topic| &mut topic.partitions) {
            if data.records.take_if(|records| !records.is_empty()).is_some() {
                data.error_code = 1;
            }
        }
    };
    lose(&mut pair.one, &[3]);
    pair.pass(1_000);
    pair.tamper = |_| {};
    pair.one.apply(&[fenced(3, true), fenced(2, false)]);
    pair.pass(3_000);
    assert_eq!((errors(&mut pair.one, [0, 3]), pair.one.lines(MOVES_START)), ([0, 56], 0));
    pair.apply(&[isr(&[1, 2])]);
    pair.agree_on("2@5 3@5 5@5");
    assert_eq!(pair.one.lines(MOVES_START), 1);
}

#[test]
fn a_leader_starts_as_late_as_the_follower_that_supplies_its_log_once_that_is_in_sync() {
    let inside_a_segment: [&[i64]; 3] = [&[0, 1, 2], &[3, 4], &[5]];
    let inside_the_hole: [&[i64]; 3] = [&[0], &[1, 2, 3, 4], &[5]];
    for (ones, base) in [(inside_a_segment, 3), (inside_the_hole, 1)] {
        let mut pair = compacted(&ones, &[&[0, 1], &[2], &[3], &[5]]);
        pair.two.apply(&[set("retention.ms", "50000")]);
        pair.pass(3_000);
        assert_eq!(batches(&log(&pair.two)), "2@5 3@5 5@5");
        lose(&mut pair.one, &[base]);
        pair.pass(30_000);
        assert_eq!(errors(&mut pair.one, [0, 3]), [0, 56]);
        pair.apply(&[isr(&[1, 2])]);
        pair.agree_on("2@5 3@5 5@5");
        assert_eq!((errors(&mut pair.one, [1, 3]), pair.one.lines(LOST)), ([1, 0], 0));
    }
}

#[test]
fn the_replacement_of_a_log_continues_after_a_throttled_response() {
    thread_local!(static IS_THROTTLED: Cell<bool> = const { Cell::new(false) });
    fn throttle_every_other(response: &mut FetchResponse<'static>) {
        let mut entries = response.responses.iter().flat_map(|topic| &topic.partitions);
        let has_records = entries.any(|it| it.records.as_ref().is_some_and(|records| !records.is_empty()));
        if has_records && IS_THROTTLED.replace(!IS_THROTTLED.get()) {
            response.throttle_time_ms = 100;
            response.responses = Vec::new();
        }
    }
    let mut pair = to_be_replaced();
    pair.tamper = throttle_every_other;
    lose(&mut pair.one, &[3]);
    pair.pass(3_000);
    assert_eq!((&*batches(&log(&pair.one)), described(&mut pair.one)), ("0@5 1@5 2@5 3@5 5@5", Vec::new()));
}

#[test]
fn retention_waits_for_the_replacement_of_a_log_but_not_for_good() {
    for is_stalled in [false, true] {
        let mut pair = to_be_replaced();
        pair.delays = |request| request.is_catch_up && request.topics[0].partitions[0].fetch_offset == 0;
        lose(&mut pair.one, &[3]);
        pair.pass(500);
        pair.one.apply(&[set("retention.bytes", "70")]);
        pair.pass(3_000);
        assert_eq!(errors(&mut pair.one, [0]), [0]);
        if is_stalled {
            pair.one.pass(3_600_000);
        } else {
            pair.delays = |_| false;
            pair.pass(100);
        }
        assert_eq!((errors(&mut pair.one, [0]), pair.one.lines(REPAIRED)), ([1], usize::from(!is_stalled)));
    }
}

/// Broker 1 has skipped the offsets 1 to 3 as a follower, so it lacks their leader epochs.
#[test]
fn a_leader_repairs_from_a_returning_replica_whose_log_ends_within_the_hole() {
    for (epoch, checkpoint) in [(5, "0\n2\n3 0\n5 1\n"), (4, "0\n3\n3 0\n4 1\n5 2\n")] {
        let mut pair = Pair::new(&[]);
        pair.disconnect();
        let at = |offset, epoch| batch(&pair.one, offset, epoch, b"k", Some(b"v"));
        let epochs = |text: &str| ("t-0/leader-epoch-checkpoint".to_owned(), text.as_bytes().to_vec());
        let mark = (segment(1).replace(".log", ".lost.deleted"), Vec::new());
        let ones = vec![(segment(0), at(0, 3)), mark, (segment(4), at(4, 5)), epochs("0\n2\n3 0\n5 4\n")];
        let twos = vec![(segment(0), [at(0, 3), at(1, epoch), at(2, 5)].concat()), epochs(checkpoint)];
        restart_with(&mut pair.one, ones);
        restart_with(&mut pair.two, twos);
        pair.elect(1, 6);
        pair.pass(6_000);
        let expected = format!("0@3 1@{epoch} 2@5 4@5");
        assert_eq!([batches(&log(&pair.one)), batches(&log(&pair.two))], [&*expected; 2]);
        assert!(proposed(&mut pair.one).is_some());
    }
}

/// The coordinator has replayed an offset commit, and waits at the hole that had its tombstone. The other
/// replica has compacted both away.
#[test]
fn a_loading_coordinator_starts_again_when_its_log_is_replaced() {
    assert_eq!(offsets_after_replacement(Coordinator::Loading), [-1, 7]);
}

/// The new log lacks the first offset commit, so a reload would show.
#[test]
fn a_serving_coordinator_keeps_its_state_when_its_log_is_replaced() {
    assert_eq!(offsets_after_replacement(Coordinator::Serving), [7, 7]);
}

#[test]
fn a_coordinator_that_has_loaded_past_a_lost_hole_loads_again_after_its_repair() {
    assert_eq!(offsets_after_replacement(Coordinator::PastTheHole), [-1, 7]);
}

#[derive(Clone, Copy, PartialEq)]
enum Coordinator {
    Loading,
    Serving,
    PastTheHole,
}

/// The committed offsets of two partitions, after a hole at offset 1 of the coordinator's log is repaired.
fn offsets_after_replacement(coordinator: Coordinator) -> Vec<i64> {
    const TOPIC: &str = "__consumer_offsets";
    let mut pair = Pair::new(&SETTINGS);
    pair.apply(&[
        Record::Topic { name: TOPIC.into(), id: uuid(2) },
        config(Resource::topic(TOPIC), "cleanup.policy", "compact"),
        partition(2, 0, &[1, 2], &[1], 1),
    ]);
    pair.disconnect();
    // OffsetCommitKey for group `g` and topic `t`, and OffsetCommitValue v3.
    let value = [&[0, 3][..], &7_i64.to_be_bytes(), &[0; 6], &pair.one.now().wall.0.to_be_bytes()].concat();
    let commit = |offset, index| {
        batch(&pair.one, offset, 5, &[0, 1, 0, 1, b'g', 0, 1, b't', 0, 0, 0, index], Some(&value))
    };
    let file = |base: i64, suffix: &str, bytes: Vec<u8>| (format!("{TOPIC}-0/{base:020}.{suffix}"), bytes);
    let last = file(3, "log", commit(3, 2));
    let twos = vec![file(0, "log", commit(2, 1)), last.clone()];
    let is_loading = coordinator != Coordinator::Serving;
    let second = if is_loading { file(1, "lost.deleted", Vec::new()) } else { file(1, "log", commit(1, 3)) };
    let path = pair.one.path(&second.0);
    let ones = vec![file(0, "log", commit(0, 0)), second, file(2, "log", commit(2, 1)), last];
    restart_with(&mut pair.two, twos);
    restart_with(&mut pair.one, ones);
    pair.one.pass(500);
    if coordinator == Coordinator::PastTheHole {
        for (epoch, replicas) in [(7, &[1][..]), (8, &[1, 2])] {
            pair.one.apply(&[partition_in(epoch, 2, 0, replicas, &[1], 1)]);
            pair.one.pass(500);
        }
        pair.two.apply(&[partition_in(8, 2, 0, &[1, 2], &[1], 1)]);
        assert_eq!(pair.one.lines(LOST), 1);
    }
    if !is_loading {
        pair.one.disk().rot(&path, |bytes| bytes[65] ^= 1);
        let mut request = fetch(1);
        request.topics[0].topic_id = uuid(2);
        row(&mut pair.one, &request);
    }
    pair.pass(3_000);
    let topic =
        OffsetFetchRequestTopics { name: "t".into(), partition_indexes: vec![0, 1], ..Default::default() };
    let group =
        OffsetFetchRequestGroup { group_id: "g".into(), topics: Some(vec![topic]), ..Default::default() };
    let response = pair.one.request(9, &OffsetFetchRequest { groups: vec![group], ..Default::default() });
    let rows = response.groups[0].topics.iter().flat_map(|topic| &topic.partitions);
    assert_eq!(pair.one.lines(REPAIRED), 1);
    rows.map(|it| it.committed_offset).collect()
}

/// Broker 1 leads, with these batches of its first segment corrupt and broker 2 in sync.
fn with_corrupt(settings: &[(&'static str, &str)], offsets: &[usize]) -> Pair {
    let mut pair = Pair::new(settings);
    pair.apply(&[set("internal.segment.bytes", "980")]);
    write(&mut pair.one, "a b c d e f g h i j k l m n o");
    pair.pass(100);
    pair.disconnect();
    restart(&mut pair.one);
    pair.one.register();
    reported(&mut pair.one, 50);
    pair.pass(1_500);
    let path = pair.one.path(&segment(0));
    pair.one.disk().rot(&path, |bytes| offsets.iter().for_each(|at| bytes[70 * at + 65] ^= 1));
    pair
}

#[test]
fn retention_takes_a_hole_with_the_segment_before_it_only_once_its_records_have_expired_too() {
    for (retention_ms, expected) in [("50000", "2@5 3@5 4@5"), ("1", "")] {
        let segments: &[&[i64]] = &[&[0, 1], &[2], &[3], &[4]];
        let mut pair = compacted(segments, segments);
        pair.apply(&[set("cleanup.policy", "delete")]);
        pair.disconnect();
        pair.one.close();
        [2, 3].into_iter().for_each(|base| remove(&pair.one, base));
        pair.one.restart_after(Crash::Process);
        pair.one.join();
        pair.one.apply(&[isr(&[1, 2]), set("retention.ms", retention_ms)]);
        pair.one.pass(3_000);
        pair.pass(5_000);
        assert_eq!(batches(&log(&pair.one)), expected);
    }
}

/// Each hole costs a copy of the segment, whether the scrubber finds it or the repair does.
#[test]
fn a_leader_with_many_holes_in_one_segment_resigns_and_still_repairs_them() {
    for interval_ms in ["100", "100000000"] {
        for (offsets, lines_count) in [(&[1, 3][..], 0), (&[1, 3, 5, 7, 9, 11], 1)] {
            let mut pair = with_corrupt(&[("corelog.scrub.interval.ms", interval_ms)], offsets);
            row(&mut pair.one, &fetch(1));
            pair.one.pass(1_000);
            pair.pass(5_000);
            assert_eq!(pair.one.lines(RESIGNS), lines_count, "{interval_ms} {offsets:?}");
            assert!(log(&pair.one) == log(&pair.two));
        }
    }
}

/// Such a hole interrupts the chain of headers that leads to the next one.
#[test]
fn holes_after_one_with_a_corrupt_header_are_repaired_too() {
    let damages: [fn(&mut [u8]); 4] = [|it| it.fill(0), |it| it[11] += 9, |it| it[16] = 9, |it| it[65] ^= 1];
    for interval_ms in ["100", "100000000"] {
        for (first, second) in (0..4).flat_map(|first| (0..4).map(move |second| (first, second))) {
            let mut pair = with_corrupt(&[("corelog.scrub.interval.ms", interval_ms)], &[9]);
            pair.one.disk().rot(&pair.one.path(&segment(0)), |bytes| {
                damages[first](&mut bytes[70..140]);
                damages[second](&mut bytes[280..350]);
            });
            row(&mut pair.one, &fetch(1));
            pair.one.pass(1_000);
            pair.pass(5_000);
            assert!(log(&pair.one) == log(&pair.two), "{interval_ms} {first} {second}");
        }
    }
}

/// Consumers meet the corruption in any order, before the scrubber does.
#[test]
fn any_corruption_of_one_segment_is_repaired() {
    let is_repaired = |seed: &u64| {
        let mut rng = Rng::new(*seed);
        let mut pair = with_corrupt(&[("corelog.scrub.interval.ms", "1000")], &[]);
        let intact = log(&pair.two);
        for _ in 0..=rng.below(4) {
            let from = rng.below(980);
            let len = 1 + rng.below(100);
            let value = rng.below(2) * rng.below(256);
            // No CRC covers the base offset and the leader epoch, so one byte that it covers changes too.
            let span = from as usize..980.min(from + len) as usize;
            pair.one.disk().rot(&pair.one.path(&segment(0)), |bytes| {
                bytes[span.clone()].fill(value as u8);
                span.clone().for_each(|at| bytes[at / 70 * 70 + 65] = !intact[65]);
            });
        }
        (0..rng.below(4)).for_each(|_| _ = row(&mut pair.one, &fetch(rng.below(14) as i64)));
        pair.pass(10_000);
        log(&pair.one) == intact && log(&pair.two) == intact
    };
    assert_eq!(Vec::from_iter((0..50).filter(|seed| !is_repaired(seed))), [0; 0]);
}

#[test]
fn a_shutdown_closes_a_log_whose_repair_waits_while_more_corruption_is_measured() {
    let mut pair = with_corrupt(&[], &[1, 5]);
    let rig = &mut pair.one;
    row(rig, &fetch(1));
    rig.pass(100);
    rig.hold().jobs = true;
    let sent = rig.send(18, &fetch(5));
    assert_eq!(rig.running().held_jobs(), 1);
    rig.deliver(0, Event::Mesh { from: CoreId(0), message: Mesh::CloseLogs });
    rig.run_jobs();
    let response = rig.take_response(sent).expect("it is answered");
    assert_eq!(response.responses[0].partitions[0].error_code, 6);
}

#[test]
fn successful_repairs_beside_a_lost_hole_do_not_add_up_to_a_resignation() {
    let mut pair = with_corrupt(&[("corelog.scrub.interval.ms", "100")], &[]);
    let rot = |rig: &Rig, at: usize| rig.disk().rot(&rig.path(&segment(0)), |it| it[70 * at + 65] ^= 1);
    rot(&pair.one, 12);
    rot(&pair.two, 12);
    pair.pass(5_000);
    assert_ne!(pair.one.lines(LOST), 0);
    for at in [1, 3, 5, 7, 9, 1] {
        rot(&pair.one, at);
        pair.pass(3_000);
        assert_eq!(errors(&mut pair.one, [at as i64]), [0]);
    }
    assert_eq!(pair.one.lines(RESIGNS), 0);
}

#[test]
fn successful_repairs_of_one_segment_do_not_add_up_to_a_failed_log_dir() {
    let mut pair = Pair::new(&[("corelog.scrub.interval.ms", "100")]);
    pair.apply(&[set("internal.segment.bytes", "2100")]);
    write(&mut pair.one, &"a ".repeat(31));
    pair.pass(100);
    pair.disconnect();
    restart(&mut pair.one);
    pair.pass(1_500);
    let path = pair.one.path(&segment(0));
    pair.one.disk().rot(&path, |bytes| (0..14).for_each(|at| bytes[140 * at + 135] ^= 1));
    pair.one.pass(2_000);
    let holes_count = |rig: &Rig| rig.names("t-0").iter().filter(|it| it.ends_with(".hole.deleted")).count();
    // Each repair stops at its fetch, until the next response is let through.
    thread_local!(static RESPONSES_COUNT: Cell<u32> = const { Cell::new(0) });
    pair.delays = |request| request.is_catch_up && RESPONSES_COUNT.get() == 10;
    pair.tamper = |response| {
        let mut entries = response.responses.iter().flat_map(|topic| &topic.partitions);
        let has_records = entries.any(|it| it.records.as_ref().is_some_and(|records| !records.is_empty()));
        RESPONSES_COUNT.set(RESPONSES_COUNT.get() + u32::from(has_records));
    };
    pair.pass(3_000);
    assert_eq!(holes_count(&pair.one), 4);
    pair.delays = |_| false;
    pair.one.fail_next(Kind::Read, &segment(0), Reason::Broken);
    pair.pass(3_000);
    assert_eq!(["failed to repair", "log dir failed"].map(|it| pair.one.lines(it)), [1, 0]);
    assert!(log(&pair.one) == log(&pair.two));
}

#[test]
fn an_io_error_that_fails_ten_attempts_fails_the_log_dir_and_no_election_hastens_them() {
    let mut pair = with_corrupt(&[], &[1]);
    assert_eq!(errors(&mut pair.one, [1]), [56]);
    pair.one.pass(100);
    let steps_count = (0..2_000).position(|step| {
        pair.one.fail_next(Kind::Read, &segment(0), Reason::Broken);
        if step % 50 == 0 {
            pair.elect(1, 51 + step);
        }
        pair.pass(10);
        pair.one.lines("log dir failed") > 0
    });
    // The nine pauses add up to 10 s.
    assert!(matches!(steps_count, Some(1_000..1_500)), "{steps_count:?}");
}

#[test]
fn an_io_error_in_a_repair_leaves_the_log_dir_online_and_a_repeated_one_moves_the_leadership() {
    for is_lasting in [false, true] {
        let mut pair = with_corrupt(&[], &[1]);
        assert_eq!(errors(&mut pair.one, [1]), [56]);
        pair.one.pass(100);
        for _ in 0..if is_lasting { 200 } else { 1 } {
            pair.one.fail_next(Kind::Read, &segment(0), Reason::Broken);
            pair.pass(10);
        }
        pair.one.heal();
        pair.pass(5_000);
        assert_ne!(pair.one.lines("failed to repair"), 0);
        let lines = ["log dir failed", REPAIRED, RESIGNS].map(|it| pair.one.lines(it));
        assert_eq!(lines, [0, 1, usize::from(is_lasting)]);
    }
}

#[test]
fn a_leader_that_is_elected_again_retries_its_repair_at_once() {
    let mut pair = with_corrupt(&[], &[1]);
    assert_eq!(errors(&mut pair.one, [1]), [56]);
    pair.one.pass(100);
    // The ninth attempt fails after 5 s, and the tenth is due after 10 s.
    for _ in 0..650 {
        pair.one.fail_next(Kind::Read, &segment(0), Reason::Broken);
        pair.pass(10);
    }
    pair.one.heal();
    for leader in [2, 1] {
        pair.disconnect();
        pair.apply(&[partition_in(60 - leader, 1, 0, &[1, 2], &[1, 2], leader)]);
        pair.pass(100);
    }
    pair.pass(500);
    assert_eq!((pair.one.lines(REPAIRED), errors(&mut pair.one, [1])), (1, [0]));
}
