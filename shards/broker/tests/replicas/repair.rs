//! How a replica repairs its holes.

use protocol::client::alter_replica_log_dirs::{
    AlterReplicaLogDir, AlterReplicaLogDirTopic, AlterReplicaLogDirsRequest,
};
use protocol::client::fetch::{FetchRequest, FetchResponse};
use protocol::client::list_offsets::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};
use sim::assemble::Shape;
use sim::disk::Crash;
use sim::faults::{Kind, Reason};
use sim::rig::Rig;
use sim::rig::records::{feature, partition_in};

use crate::accidents::{described, errors, remove, restart, segment};
use crate::script::{Pair, abort, batches, fenced, fetch, log, of, proposed, row, send, set, write};

pub const REPAIRED: &str = "repaired corrupt batches";
pub const LOST: &str = "records are lost";
pub const WAITS: &str = "no replica that is online can repair the log";
const FIRST: &str = "t-0/00000000000000000000.log";
const MARK: &str = "t-0/00000000000000000001.hole.deleted";
const ALL: &str = "0@5 1@5 2@5 3@5 4@5 5@5";
const SCRUB: (&str, &str) = ("corelog.scrub.interval.ms", "100");

/// Both brokers have the segments 0 and 4, and `min.insync.replicas` needs both.
fn filled(mut pair: Pair) -> Pair {
    pair.apply(&[set("internal.segment.bytes", "280"), set("min.insync.replicas", "2")]);
    write(&mut pair.one, "a b a c d e");
    pair.pass(100);
    pair
}

/// Corrupts the batches at these offsets of the first segment.
fn rot(rig: &Rig, offsets: &[usize]) {
    rig.disk().rot(&rig.path(FIRST), |bytes| offsets.iter().for_each(|at| bytes[70 * at + 65] ^= 1));
}

/// Broker 2 has found offsets 1 and 2 corrupt, and has had no response since.
fn with_hole(pair: Pair) -> Pair {
    let mut pair = filled(pair);
    rot(&pair.two, &[1, 2]);
    pair.two.pass(500);
    assert!(pair.two.read(MARK).is_some());
    pair
}

pub fn has_marks(rig: &Rig) -> bool {
    rig.names("t-0").iter().any(|name| name.ends_with(".hole.deleted") || name.ends_with(".lost.deleted"))
}

/// Both logs are whole again, with no truncation and no ISR change.
#[track_caller]
fn check_repaired(pair: &mut Pair, expected: &str) {
    pair.agree_on(expected);
    for rig in [&mut pair.one, &mut pair.two] {
        assert_eq!((has_marks(rig), described(rig), rig.lines("truncating log")), (false, Vec::new(), 0));
        assert!(proposed(rig).is_none());
    }
}

#[test]
fn leader_and_follower_repair_their_holes_from_each_other_at_min_isr() {
    for (ones, twos) in [(&[][..], &[1, 2][..]), (&[1], &[]), (&[0, 3], &[1, 2]), (&[2], &[3])] {
        let mut pair = filled(Pair::new(&[SCRUB]));
        rot(&pair.one, ones);
        rot(&pair.two, twos);
        check_repaired(&mut pair, ALL);
    }
}

#[test]
fn a_repair_fetches_little_more_than_its_hole() {
    fn check(response: &mut FetchResponse<'static>) {
        let mut entries = response.responses.iter().flat_map(|topic| &topic.partitions);
        assert!(entries.all(|it| it.records.as_ref().is_none_or(|records| records.len() < 3 * 70)));
    }
    let mut pair = with_hole(Pair::new(&[SCRUB]));
    pair.tamper = check;
    check_repaired(&mut pair, ALL);
    assert_eq!(pair.two.lines(REPAIRED), 1);
}

#[test]
fn the_connection_of_a_repair_is_tuned_like_that_of_a_follower() {
    let mut rig = filled(Pair::new(&[])).one;
    let before = rig.seen().links_count;
    for (is_catch_up, links_count) in [(false, 0), (true, 1)] {
        row(&mut rig, &FetchRequest { is_catch_up, session_epoch: -1, ..fetch(0) });
        assert_eq!(rig.seen().links_count - before, links_count);
    }
}

#[test]
fn a_hole_in_the_active_segment_is_repaired() {
    let mut pair = Pair::new(&[]);
    write(&mut pair.one, "a b c");
    pair.pass(100);
    pair.disconnect();
    pair.one.close();
    rot(&pair.one, &[1]);
    pair.one.restart_after(Crash::Process);
    pair.one.join();
    pair.pass(2_000);
    assert_eq!(errors(&mut pair.one, [1]), [56]);
    write(&mut pair.one, "d");
    check_repaired(&mut pair, "0@5 1@5 2@5 3@5");
}

#[test]
fn overlapping_holes_shrink_to_what_no_replica_has_and_that_gives_corrupt_message() {
    let mut pair = filled(Pair::new(&[SCRUB]));
    rot(&pair.one, &[0, 1]);
    rot(&pair.two, &[1, 2]);
    pair.pass(3_000);
    for is_restarted in [false, true] {
        for rig in [&mut pair.one, &mut pair.two] {
            assert_eq!(errors(rig, [0, 1, 2, 3]), [0, 2, 0, 0], "{is_restarted}");
            assert_eq!(described(rig), ["hole at 1"]);
        }
        pair.restart_two_cleanly();
        pair.pass(1_000);
    }
}

#[test]
fn removed_segments_are_refilled_one_by_one() {
    for is_running in [false, true] {
        let mut pair = Pair::new(&[SCRUB]);
        pair.apply(&[set("internal.segment.bytes", "150")]);
        write(&mut pair.one, "a b c d e f g h i");
        pair.pass(100);
        pair.restart_two_cleanly();
        if !is_running {
            pair.two.close();
        }
        [2, 4, 6].into_iter().for_each(|base| remove(&pair.two, base));
        if !is_running {
            pair.restart_two(Crash::Process);
        }
        check_repaired(&mut pair, "0@5 1@5 2@5 3@5 4@5 5@5 6@5 7@5 8@5");
        assert_eq!(pair.two.read(&segment(4)), pair.one.read(&segment(4)));
        assert_eq!(pair.two.lines("found corrupt batches"), 0);
        assert_ne!(pair.two.lines("segment file was removed"), 0);
    }
}

/// No CRC covers these two fields.
#[test]
fn a_batch_whose_base_offset_or_epoch_is_corrupt_on_the_other_replica_is_not_taken() {
    fn corrupt<const FIELD: usize, const VALUE: u8>(response: &mut FetchResponse<'static>) {
        let entries = response.responses.iter_mut().flat_map(|it| &mut it.partitions);
        for records in entries.filter_map(|it| it.records.as_mut()) {
            let mut bytes = records.to_vec();
            bytes
                .as_chunks_mut::<70>()
                .0
                .iter_mut()
                .filter(|batch| batch[7] == 1)
                .for_each(|batch| batch[FIELD] = VALUE);
            *records = bytes.into();
        }
    }
    for tamper in [corrupt::<7, 2>, corrupt::<15, 4>, corrupt::<15, 7>] {
        let mut pair = with_hole(Pair::new(&[SCRUB]));
        pair.tamper = tamper;
        pair.pass(2_000);
        assert_eq!(errors(&mut pair.two, [0, 1, 2, 3]), [0, 2, 0, 0]);
    }
}

#[test]
fn a_denial_shows_nothing() {
    fn deny(response: &mut FetchResponse<'static>) {
        for entry in response.responses.iter_mut().flat_map(|it| &mut it.partitions) {
            entry.error_code = 29;
            entry.records = None;
        }
    }
    let mut pair = with_hole(Pair::new(&[SCRUB]));
    pair.tamper = deny;
    pair.pass(10_000);
    assert_eq!((errors(&mut pair.two, [1]), pair.two.lines(LOST)), ([56], 0));
    pair.tamper = |_| {};
    pair.pass(2_000);
    pair.agree_on(ALL);
}

#[test]
fn consumers_wait_for_a_stopped_replica_until_it_returns_or_is_reassigned_away() {
    for (is_removed, returns) in [(false, false), (false, true), (true, false), (true, true)] {
        let mut pair = filled(Pair::new(&[]));
        pair.elect(1, 6);
        pair.one.apply(&[fenced(2, true)]);
        restart(&mut pair.one);
        if is_removed {
            remove(&pair.one, 0)
        } else {
            rot(&pair.one, &[1])
        }
        row(&mut pair.one, &fetch(1));
        pair.one.pass(60_000);
        assert_eq!((errors(&mut pair.one, [1]), [WAITS, LOST].map(|it| pair.one.lines(it))), ([56], [1, 0]));
        if returns {
            pair.one.apply(&[fenced(2, false)]);
            pair.agree_on(ALL);
        } else {
            pair.one.apply(&[partition_in(7, 1, 0, &[1], &[1], 1)]);
            pair.one.pass(1_000);
            let expected = if is_removed { 1 } else { 2 };
            assert_eq!((errors(&mut pair.one, [1]), pair.one.lines(LOST)), ([expected], 1));
        }
    }
}

/// The offset that ListOffsets finds, or its error.
fn offset_at(rig: &mut Rig, timestamp: i64) -> Result<i64, i16> {
    let partitions = vec![ListOffsetsPartition { timestamp, ..Default::default() }];
    let topics = vec![ListOffsetsTopic { name: "t".into(), partitions }];
    let response = rig.request(7, &ListOffsetsRequest { replica_id: -1, topics, ..Default::default() });
    let row = &response.topics[0].partitions[0];
    if row.error_code == 0 { Ok(row.offset) } else { Err(row.error_code) }
}

#[test]
fn a_search_by_time_fails_while_a_hole_that_may_have_its_record_awaits_the_repair() {
    for (is_running, is_removed) in [(true, true), (true, false), (false, true)] {
        let mut pair = Pair::new(&[]);
        pair.apply(&[set("internal.segment.bytes", "150")]);
        let times = [0; 9].map(|_| {
            pair.pass(100);
            write(&mut pair.one, "a");
            pair.one.now().wall.0
        });
        pair.pass(100);
        pair.elect(1, 6);
        if is_running {
            restart(&mut pair.one)
        } else {
            pair.one.close()
        }
        match is_removed {
            true => remove(&pair.one, 2),
            false => pair.one.disk().rot(&pair.one.path(&segment(2)), |bytes| bytes[135] ^= 1),
        }
        if !is_running {
            pair.one.restart_after(Crash::Process);
            pair.one.join();
        }
        row(&mut pair.one, &fetch(3));
        pair.one.pass(1_000);
        let found = |rig: &mut Rig| [times[1], times[3], times[7], -3].map(|time| offset_at(rig, time));
        assert_eq!(found(&mut pair.one), [Ok(1), Err(56), Ok(7), Ok(8)], "{is_running} {is_removed}");
        pair.pass(3_000);
        assert_eq!(found(&mut pair.one), [Ok(1), Ok(3), Ok(7), Ok(8)]);
    }
}

#[test]
fn a_search_by_time_fails_while_the_newest_records_await_their_repair() {
    let mut pair = filled(Pair::new(&[]));
    write(&mut pair.one, "f");
    let time = pair.one.now().wall.0;
    pair.pass(100);
    pair.elect(1, 6);
    restart(&mut pair.one);
    remove(&pair.one, 4);
    row(&mut pair.one, &fetch(4));
    pair.one.pass(1_000);
    assert_eq!([time, -3].map(|time| offset_at(&mut pair.one, time)), [Err(56); 2]);
    pair.pass(3_000);
    assert_eq!([time, -3].map(|time| offset_at(&mut pair.one, time)), [Ok(6); 2]);
}

#[test]
fn read_committed_waits_before_a_hole_that_may_have_the_marker_of_its_records() {
    let mut pair = Pair::new(&[("transaction.partition.verification.enable", "false")]);
    pair.apply(&[set("internal.segment.bytes", "100")]);
    write(&mut pair.one, "a");
    send(&mut pair.one, 0, 1, of(7).transactional(true), &["x"]);
    write(&mut pair.one, "b");
    abort(&mut pair.one, 7);
    write(&mut pair.one, "c d");
    pair.pass(100);
    pair.elect(1, 6);
    pair.one.close();
    remove(&pair.one, 3);
    pair.one.restart_after(Crash::Process);
    pair.one.join();
    let committed = |rig: &mut Rig| {
        [0, 1, 4].map(|offset| {
            let data = row(rig, &FetchRequest { isolation_level: 1, ..fetch(offset) });
            (data.error_code, data.aborted_transactions.map_or(0, |it| it.len()))
        })
    };
    assert_eq!((committed(&mut pair.one), errors(&mut pair.one, [1])), ([(0, 0), (56, 0), (0, 0)], [0]));
    pair.pass(3_000);
    assert_eq!(committed(&mut pair.one), [(0, 0), (0, 1), (0, 0)]);
}

#[test]
fn a_hole_is_not_filled_with_an_unclean_leaders_other_records() {
    let mut pair = Pair::new(&[SCRUB]);
    pair.apply(&[set("internal.segment.bytes", "280")]);
    write(&mut pair.one, "a");
    pair.pass(0);
    pair.elect(2, 6);
    write(&mut pair.two, "w x y z");
    rot(&pair.two, &[1]);
    pair.two.pass(500);
    assert!(pair.two.read(MARK).is_some());
    pair.elect(1, 7);
    write(&mut pair.one, "b c");
    pair.agree_on("0@5 1@7 2@7");
    assert_eq!(pair.two.lines(REPAIRED), 0);
}

#[test]
fn a_repair_is_retried_after_a_failed_write_or_rename() {
    for (kind, suffix) in [(Kind::Write, ".cleaned"), (Kind::Change, ".swap")] {
        let mut pair = with_hole(Pair::new(&[SCRUB]));
        pair.two.fail_next(kind, &format!("{FIRST}{suffix}"), Reason::NoRoom);
        check_repaired(&mut pair, ALL);
    }
}

#[test]
fn a_repair_survives_a_power_loss_after_any_job() {
    for jobs_count in 0..8 {
        let mut pair = with_hole(Pair::new(&[SCRUB]));
        pair.two.hold().jobs = true;
        for _ in 0..jobs_count {
            pair.pass(100);
            if pair.two.running().held_jobs() > 0 {
                pair.two.run_job(0);
            }
        }
        pair.two.hold().jobs = false;
        pair.restart_two(Crash::Machine);
        // The loss of its unsynced records may take the follower out of the ISR.
        pair.agree_on(ALL);
        assert_eq!((has_marks(&pair.two), described(&mut pair.two)), (false, Vec::new()));
    }
}

/// The follower skips the first batch of a transaction, or its marker, and gets them later.
#[test]
fn a_refill_corrects_the_transactions_of_a_replica_that_had_skipped_its_batches() {
    for (hole, segment_bytes) in [(1, "1000"), (3, "1000"), (1, "290"), (3, "290")] {
        let mut pair = Pair::new(&[("transaction.partition.verification.enable", "false")]);
        pair.apply(&[set("internal.segment.bytes", segment_bytes)]);
        pair.elect(1, 6);
        write(&mut pair.one, "a");
        send(&mut pair.one, 0, 1, of(7).transactional(true), &["x"]);
        write(&mut pair.one, "b");
        abort(&mut pair.one, 7);
        write(&mut pair.one, "c d e f g h i");
        for epoch in [7, 8] {
            // The second flip restores the batch.
            pair.disconnect();
            pair.one.close();
            rot(&pair.one, &[hole]);
            pair.one.restart_after(Crash::Process);
            pair.one.join();
            pair.elect(1, epoch);
            pair.pass(3_000);
        }
        assert_eq!(pair.two.lines(REPAIRED), 1);
        for _ in 0..2 {
            let data = row(&mut pair.two, &FetchRequest { isolation_level: 1, ..fetch(1) });
            let aborted =
                Vec::from_iter(data.aborted_transactions.iter().flatten().map(|it| it.first_offset));
            assert_eq!((aborted, data.last_stable_offset), (vec![1], 11), "{hole} {segment_bytes}");
            pair.restart_two(Crash::Process);
            pair.pass(1_000);
        }
    }
}

#[test]
fn compaction_resumes_after_the_batch_that_stopped_it_is_repaired() {
    let mut pair = Pair::new(&[("corelog.scrub.bytes.per.second", "0"), ("log.cleaner.backoff.ms", "100")]);
    pair.apply(&[set("internal.segment.bytes", "280")]);
    write(&mut pair.one, "a b a c d");
    pair.pass(100);
    rot(&pair.two, &[1]);
    pair.apply(&[set("cleanup.policy", "compact")]);
    pair.pass(6_000);
    assert_eq!((pair.two.lines("log cleaner found"), pair.two.lines(REPAIRED)), (1, 1));
    assert_eq!(batches(&log(&pair.two)), "1@5 2@5 3@5 4@5");
}

#[test]
fn compaction_passes_a_batch_only_once_every_replica_has_lost_it() {
    let mut pair = Pair::new(&[SCRUB, ("log.cleaner.backoff.ms", "100")]);
    pair.apply(&[
        set("internal.segment.bytes", "280"),
        partition_in(6, 1, 0, &[1, 2, 3], &[1, 2], 1),
        fenced(3, true),
    ]);
    write(&mut pair.one, "a b a c d");
    pair.pass(100);
    rot(&pair.one, &[1]);
    rot(&pair.two, &[1]);
    pair.apply(&[set("cleanup.policy", "compact")]);
    pair.pass(25_000);
    assert_eq!((&*batches(&log(&pair.one)), errors(&mut pair.one, [1])), ("0@6 1@6 2@6 3@6 4@6", [56]));
    pair.apply(&[partition_in(7, 1, 0, &[1, 2], &[1, 2], 1)]);
    pair.pass(6_000);
    check_repaired(&mut pair, "2@6 3@6 4@6");
}

#[test]
fn a_hole_is_repaired_while_its_log_moves_to_another_log_dir() {
    for (head_start_ms, is_leader_reachable) in [(0, true), (1_000, true), (1_000, false)] {
        let two = Shape { dirs: vec![0, 1], ..Shape::with(&[SCRUB]) };
        let mut pair = with_hole(Pair::of([Shape::with(&[]), two], 1));
        // At this metadata version a move needs no acknowledgement from the controller.
        pair.two.apply(&[feature("metadata.version", 14)]);
        pair.two.hold().jobs = true;
        pair.pass(head_start_ms);
        let topics = vec![AlterReplicaLogDirTopic { name: "t".into(), partitions: vec![0] }];
        let path = pair.two.shape.log_dirs()[1].display().to_string().into();
        pair.two.send(
            2,
            &AlterReplicaLogDirsRequest {
                dirs: vec![AlterReplicaLogDir { path, topics }],
                ..Default::default()
            },
        );
        // The move's jobs overtake those of the repair.
        for _ in 0..40 {
            match is_leader_reachable {
                true => pair.pass(20),
                false => pair.two.pass(20),
            }
            if let Some(last) = pair.two.running().held_jobs().checked_sub(1) {
                pair.two.run_job(last);
            }
        }
        pair.two.hold().jobs = false;
        pair.two.run_jobs();
        pair.two.pass(3_000);
        pair.two.shape.dirs.reverse();
        let is_corrupt = pair.two.read(FIRST) != pair.one.read(FIRST);
        assert_eq!(pair.two.read(MARK).is_some(), is_corrupt, "a restart must find the hole");
        pair.agree_on(ALL);
        assert_eq!(pair.two.lines("found corrupt batches"), 1);
    }
}

#[test]
fn a_truncation_does_not_wait_for_a_queued_scrub_step() {
    let mut pair = Pair::new(&[SCRUB]);
    pair.apply(&[set("internal.segment.bytes", "100")]);
    write(&mut pair.one, "a b");
    pair.pass(0);
    pair.elect(2, 6);
    write(&mut pair.two, "x y");
    pair.two.pass(500);
    pair.two.hold().jobs = true;
    pair.two.pass(500);
    assert_eq!(pair.two.running().held_jobs(), 1, "the scrubber's");
    pair.elect(1, 7);
    write(&mut pair.one, "c");
    for _ in 0..50 {
        pair.pass(10);
        while pair.two.running().held_jobs() > 1 {
            pair.two.run_job(1);
        }
    }
    assert_eq!(batches(&log(&pair.two)), "0@5 1@5 2@7");
    let passes =
        |pair: &Pair| pair.two.running().shard(0).expect("it runs").partitions().scrub_counts().passes;
    let before = passes(&pair);
    pair.two.hold().jobs = false;
    pair.two.run_jobs();
    pair.pass(1_000);
    assert!(passes(&pair) > before, "scrubbing continues");
}

#[test]
fn a_leader_without_the_space_for_its_repair_resigns() {
    let mut pair = filled(Pair::new(&[SCRUB]));
    pair.one.register();
    crate::resigning::reported(&mut pair.one, 50);
    pair.one.fail_next(Kind::Write, &format!("{FIRST}.cleaned"), Reason::NoRoom);
    rot(&pair.one, &[1]);
    pair.pass(2_000);
    assert_eq!(["failed to repair", "the leader has no space"].map(|it| pair.one.lines(it)), [1, 1]);
}
