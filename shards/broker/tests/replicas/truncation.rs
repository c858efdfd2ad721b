//! How diverged or corrupt replicas converge.

use metadata::records::Record;
use protocol::client::alter_replica_log_dirs::{
    AlterReplicaLogDir, AlterReplicaLogDirTopic, AlterReplicaLogDirsRequest,
};
use protocol::client::describe_log_dirs::DescribeLogDirsRequest;
use sim::assemble::Shape;
use sim::disk::Crash;
use sim::faults::Kind;
use sim::rig::Rig;
use sim::rig::records::{feature, partition_in, uuid};

use crate::script::{Pair, abort, batches, delete_records, fetch, isr, log, of, row, send, set, write};

const FIRST: &str = "t-0/00000000000000000000.log";

/// Broker 2 has two unreplicated records, and broker 1 leads again with a different record.
fn diverge(mut pair: Pair) -> Pair {
    write(&mut pair.one, "a");
    pair.pass(0);
    pair.elect(2, 6);
    write(&mut pair.two, "x y");
    pair.elect(1, 7);
    write(&mut pair.one, "b");
    pair
}

/// Two brokers alternate as leader four times, with every combination of unreplicated writes (KIP-101,
/// KIP-279).
#[test]
fn a_follower_converges_to_the_leaders_log_after_any_divergence() {
    for (case, is_clean) in (0..81).flat_map(|case| [(case, false), (case, true)]) {
        let mut pair = Pair::new(&[]);
        write(&mut pair.one, if case % 2 == 0 { "a" } else { "" });
        pair.pass(0);
        for turn in 0..4 {
            let leader = 2 - turn % 2;
            pair.disconnect();
            pair.apply(&[partition_in(
                6 + turn,
                1,
                0,
                &[1, 2],
                &[leader, 3 - leader][..=usize::from(is_clean)],
                leader,
            )]);
            let rig = if turn % 2 == 0 { &mut pair.two } else { &mut pair.one };
            write(rig, ["", "b", "c+d e"][case / 3_usize.pow(turn as u32) % 3]);
        }
        write(&mut pair.one, "z");
        pair.pass(200);
        assert!(log(&pair.one) == log(&pair.two), "case {case}: {}", batches(&log(&pair.two)));
        let epochs = |rig: &Rig| rig.text("t-0/leader-epoch-checkpoint");
        assert_eq!(epochs(&pair.one), epochs(&pair.two), "case {case}");
    }
}

/// A fetch in flight may still refer to a byte range of the truncated segment file.
#[test]
fn a_truncated_file_is_not_appended_to() {
    let mut pair = diverge(Pair::new(&[]));
    pair.agree_on("0@5 1@7");
    assert_eq!(batches(&pair.two.read(FIRST).expect("it is there")), "0@5");
}

#[test]
fn startup_drops_a_leader_epoch_without_records_from_the_leader_epoch_checkpoint() {
    let mut pair = Pair::new(&[]);
    write(&mut pair.one, "a");
    pair.pass(0);
    write(&mut pair.one, "b");
    pair.elect(2, 6);
    pair.elect(1, 7);
    pair.agree_on("0@5 1@5");
    let name = "t-0/leader-epoch-checkpoint";
    assert_eq!(pair.two.text(name), "0\n1\n5 0\n");
    pair.two.write(name, b"0\n2\n5 0\n6 1\n");
    pair.restart_two(Crash::Process);
    assert_eq!(pair.two.text(name), "0\n1\n5 0\n");
}

#[test]
fn truncation_completes_despite_concurrent_events() {
    let happenings: [fn(&mut Pair); 5] = [
        |pair| {
            pair.two.hold().jobs = false;
            pair.restart_two(Crash::Machine);
            pair.agree_on("0@5 1@7");
        },
        |pair| {
            pair.two.fail_always(Kind::NewFile, "t-0");
            pair.two.run_jobs();
            pair.pass(500);
            pair.two.heal();
            pair.agree_on("0@5 1@7");
        },
        |pair| {
            pair.elect(2, 8);
            pair.two.run_jobs();
            write(&mut pair.two, "c");
            pair.agree_on("0@5 1@8");
        },
        |pair| {
            pair.apply(&[Record::RemoveTopic { id: uuid(1) }]);
            pair.two.run_jobs();
            assert!(!pair.two.names("").contains(&"t-0".to_owned()));
        },
        |pair| {
            pair.two.close();
            pair.two.run_jobs();
            assert!(pair.two.read(".kafka_cleanshutdown").is_some());
            pair.restart_two(Crash::Machine);
            pair.agree_on("0@5 1@7");
        },
    ];
    for (happen, jobs_done) in happenings.into_iter().flat_map(|happen| [(happen, 0), (happen, 1)]) {
        let mut pair = diverge(Pair::new(&[]));
        pair.two.hold().jobs = true;
        pair.pass(100);
        (0..jobs_done).for_each(|_| pair.two.run_job(0));
        assert_eq!(row(&mut pair.two, &fetch(0)).error_code, 6, "no fetch is served meanwhile");
        happen(&mut pair);
    }
}

/// Each replica that DescribeLogDirs lists while jobs are held. A `+` marks a future replica.
fn listed_before_jobs(rig: &mut Rig) -> Vec<String> {
    let sent = rig.send(4, &DescribeLogDirsRequest { topics: None, ..Default::default() });
    rig.run_jobs();
    let dirs = rig.take_response(sent).expect("it responds").results;
    let rows = dirs.iter().flat_map(|dir| &dir.topics).flat_map(|topic| {
        topic
            .partitions
            .iter()
            .map(|row| format!("{}{}", topic.name, if row.is_future_key { "+" } else { "" }))
    });
    rows.collect()
}

/// An operator who empties a log dir must find every replica in it.
#[test]
fn describe_log_dirs_lists_logs_while_they_are_truncated_or_created() {
    for (is_deleted, expected) in [(false, &["t", "u"][..]), (true, &["u"])] {
        let mut pair = diverge(Pair::new(&[]));
        pair.two.hold().jobs = true;
        let topic = Record::Topic { name: "u".into(), id: uuid(2) };
        pair.apply(&[topic, partition_in(0, 2, 0, &[1, 2], &[1, 2], 1)]);
        pair.pass(100);
        if is_deleted {
            pair.apply(&[Record::RemoveTopic { id: uuid(1) }]);
        }
        assert_eq!(listed_before_jobs(&mut pair.two), expected);
    }
}

/// The balancer takes a lagging replica that is listed for one that can catch up.
#[test]
fn describe_log_dirs_omits_a_log_while_its_truncation_keeps_failing() {
    let mut pair = diverge(Pair::new(&[]));
    pair.two.fail_always(Kind::NewFile, "t-0");
    pair.pass(500);
    assert!(listed_before_jobs(&mut pair.two).is_empty());
    pair.two.heal();
    pair.agree_on("0@5 1@7");
    assert_eq!(listed_before_jobs(&mut pair.two), ["t"]);
}

#[test]
fn describe_log_dirs_lists_a_replica_that_was_assigned_back_during_an_earlier_truncation() {
    let mut pair = diverge(Pair::new(&[]));
    pair.two.hold().jobs = true;
    pair.pass(100);
    pair.apply(&[partition_in(8, 1, 0, &[1], &[1], 1)]);
    pair.apply(&[partition_in(9, 1, 0, &[1, 2], &[1], 1)]);
    pair.two.run_jobs();
    pair.agree_on("0@5 1@7");

    pair.elect(2, 10);
    write(&mut pair.two, "x");
    pair.elect(1, 11);
    pair.two.hold().jobs = true;
    pair.pass(100);
    assert_eq!(row(&mut pair.two, &fetch(0)).error_code, 6, "it is being truncated");
    assert_eq!(listed_before_jobs(&mut pair.two), ["t"]);
}

#[test]
fn a_truncation_does_not_wait_for_one_in_another_log_dir() {
    let mut pair = Pair::of([Shape::with(&[]), Shape { shards: 1, dirs: vec![0, 1], ..Shape::with(&[]) }], 2);
    for (leader, epoch) in [(1, 6), (2, 7), (1, 8)] {
        pair.disconnect();
        pair.apply(&[0, 1].map(|index| partition_in(epoch, 1, index, &[1, 2], &[leader], leader)));
        for index in [0, 1] {
            let rig = if leader == 1 { &mut pair.one } else { &mut pair.two };
            send(rig, index, 1, of(epoch.into()), &["v"]);
        }
    }
    pair.two.hold().jobs = true;
    pair.pass(100);
    assert_eq!(pair.two.running().held_jobs(), 2);
}

/// A diverged follower that has been asked to move its log, with its jobs held.
fn diverged_and_moving() -> Pair {
    let mut pair = diverge(Pair::of([Shape::with(&[]), Shape { dirs: vec![0, 1], ..Shape::with(&[]) }], 1));
    // At this metadata version a move needs no acknowledgement from the controller.
    pair.two.apply(&[feature("metadata.version", 14)]);
    let topics = vec![AlterReplicaLogDirTopic { name: "t".into(), partitions: vec![0] }];
    let path = pair.two.shape.log_dirs()[1].display().to_string().into();
    pair.two.hold().jobs = true;
    pair.two.send(
        2,
        &AlterReplicaLogDirsRequest { dirs: vec![AlterReplicaLogDir { path, topics }], ..Default::default() },
    );
    pair
}

#[test]
fn a_log_is_truncated_while_it_moves_to_another_log_dir() {
    let mut pair = diverged_and_moving();
    pair.pass(100);
    pair.two.run_jobs();
    pair.two.shape.dirs.reverse();
    pair.agree_on("0@5 1@7");
}

#[test]
fn describe_log_dirs_lists_the_future_replica_of_a_log_that_is_truncated() {
    for jobs_count in 0..5 {
        let mut pair = diverged_and_moving();
        pair.two.run_job(0);
        for _ in 0..jobs_count {
            pair.pass(100);
            pair.two.run_job(0);
        }
        assert_eq!(listed_before_jobs(&mut pair.two), ["t", "t+"], "after {jobs_count} jobs");
    }
}

#[test]
fn a_follower_behind_the_leaders_log_start_restarts_there_even_within_a_batch() {
    for (start, expected) in [(2, "2@6 5@6"), (3, "2@6 5@6"), (6, "")] {
        let mut pair = Pair::new(&[]);
        write(&mut pair.one, "a");
        pair.pass(0);
        pair.elect(1, 6);
        write(&mut pair.one, "b c+d+e f");
        delete_records(&mut pair.one, start);
        for _ in 0..2 {
            pair.pass(500);
            let entry = row(&mut pair.two, &fetch(start));
            assert_eq!(
                (&*batches(&log(&pair.two)), entry.log_start_offset, entry.high_watermark),
                (expected, start, 6)
            );
            pair.restart_two(Crash::Machine);
        }
    }
}

#[test]
fn a_follower_whose_log_starts_beyond_an_unclean_leaders_end_truncates_fully() {
    let mut pair = Pair::new(&[]);
    pair.elect(2, 6);
    write(&mut pair.two, "x y z");
    delete_records(&mut pair.two, 3);
    pair.elect(1, 7);
    pair.pass(500);
    write(&mut pair.one, "a");
    pair.agree_on("0@7");
}

/// The second of three batches is corrupt on broker 2.
fn damaged() -> Pair {
    let mut pair = Pair::new(&[]);
    write(&mut pair.one, "a b c");
    pair.pass(1_000);
    damage(&pair.two);
    pair
}

fn damage(rig: &Rig) {
    rig.disk().rot(&rig.path(FIRST), |bytes| bytes[135] ^= 1);
}

#[test]
fn a_diverged_replica_is_truncated_even_if_it_has_a_corrupt_batch() {
    let mut pair = Pair::new(&[]);
    write(&mut pair.one, "a");
    pair.pass(0);
    pair.elect(2, 6);
    write(&mut pair.two, "x y");
    damage(&pair.two);
    pair.elect(1, 7);
    pair.restart_two(Crash::Process);
    pair.apply(&[isr(&[1, 2])]);
    pair.agree_on("0@5");
}

#[test]
fn a_truncated_log_takes_no_append_before_its_checkpoints_are_written() {
    let mut pair = diverge(Pair::new(&[]));
    pair.two.fail_always(Kind::Write, "recovery-point-offset-checkpoint.tmp");
    pair.pass(500);
    assert_eq!(batches(&log(&pair.two)), "0@5");
    pair.two.heal();
    pair.agree_on("0@5 1@7");
}

#[test]
fn uncommitted_records_are_truncated_without_waiting_for_a_sync() {
    for crash in [None, Some(Crash::Process), Some(Crash::Machine)] {
        let mut pair = Pair::new(&[("transaction.partition.verification.enable", "false")]);
        send(&mut pair.one, 0, 1, of(7).transactional(true), &["a"]);
        pair.pass(0);
        pair.disconnect();
        pair.apply(&[partition_in(6, 1, 0, &[1, 2], &[1, 2], 2)]);
        abort(&mut pair.two, 7);
        send(&mut pair.two, 0, 1, of(8), &["x"]);
        pair.apply(&[partition_in(7, 1, 0, &[1, 2], &[1, 2], 1)]);
        write(&mut pair.one, "b");
        pair.two.hold().jobs = true;
        pair.pass(100);
        assert_eq!(batches(&log(&pair.two)), "0@5 1@6 2@6", "Kafka must find no segments that overlap");
        pair.two.run_job(0);
        pair.pass(1_000);
        assert_eq!(batches(&log(&pair.two)), "0@5 1@7");
        assert_eq!(row(&mut pair.one, &fetch(0)).high_watermark, 2);
        pair.two.hold().jobs = false;
        match crash {
            Some(crash) => pair.restart_two(crash),
            None => pair.two.run_jobs(),
        }
        pair.agree_on("0@5 1@7");
        assert_eq!(pair.two.text("t-0/leader-epoch-checkpoint"), "0\n2\n5 0\n7 1\n");
        assert_eq!(row(&mut pair.two, &fetch(0)).last_stable_offset, 0, "the transaction is open again");
        pair.elect(2, 8);
        send(&mut pair.two, 0, 1, of(8), &["x"]);
        pair.agree_on("0@5 1@7 2@8");
    }
}

/// If a power loss undid the truncation, Kafka would serve both the truncated records and those of the next
/// segment.
#[test]
fn truncation_of_synced_records_is_durable_before_the_next_segment() {
    let mut pair = Pair::new(&[("log.flush.interval.messages", "1")]);
    write(&mut pair.one, "a");
    pair.pass(0);
    pair.disconnect();
    pair.apply(&[partition_in(6, 1, 0, &[1, 2], &[1, 2], 2)]);
    write(&mut pair.two, "x");
    pair.apply(&[partition_in(7, 1, 0, &[1, 2], &[1, 2], 1)]);
    write(&mut pair.one, "b");
    pair.two.hold().jobs = true;
    pair.pass(100);
    pair.two.run_job(0);
    let durable = pair.two.disk().peek(&pair.two.path("t-0"), &FIRST[4..], true, batches);
    assert_eq!(durable.as_deref(), Some("0@5"));
    pair.two.run_jobs();
    pair.agree_on("0@5 1@7");
}

/// A power loss has undone the truncation, and left the removed batch complete or torn.
#[test]
fn startup_removes_truncated_records_that_are_still_in_their_file() {
    for torn_size in [0, 30] {
        let mut pair = diverge(Pair::new(&[]));
        let mut untruncated = log(&pair.two);
        pair.agree_on("0@5 1@7");
        let kept_size = pair.two.read(FIRST).expect("it is there").len();
        untruncated[kept_size..][..torn_size].fill(0);
        pair.two.write(FIRST, &untruncated);
        pair.two.write("recovery-point-offset-checkpoint", b"0\n1\nt 0 0\n");
        pair.restart_two(Crash::Process);
        pair.agree_on("0@5 1@7");
        assert_eq!(pair.two.lines("found corrupt batches"), 0);
    }
}

#[test]
fn a_hole_is_remembered_over_restarts_until_it_is_filled() {
    const MARK: &str = "t-0/00000000000000000001.hole.deleted";
    let mut pair = damaged();
    pair.restart_two_cleanly();
    assert_eq!(row(&mut pair.two, &fetch(1)).error_code, 56);
    pair.two.write("recovery-point-offset-checkpoint", b"0\n1\nt 0 0\n");
    pair.restart_two(Crash::Process);
    pair.restart_two_cleanly();
    assert!(pair.two.read(MARK).is_some() && log(&pair.two).len() == 3 * 70);
    pair.agree_on("0@5 1@5 2@5");
    assert_eq!(pair.two.read(MARK), None);
}

#[test]
fn a_lost_tail_of_a_compacted_log_is_not_taken_for_compaction() {
    let mut pair = Pair::new(&[]);
    pair.apply(&[set("cleanup.policy", "compact"), set("min.insync.replicas", "2")]);
    write(&mut pair.one, "a b c");
    pair.pass(0);
    let whole = log(&pair.two);
    let size = whole.len() / 3;
    pair.two.write(FIRST, &whole[..size]);
    pair.two.write("t-0/00000000000000000002.log", &whole[2 * size..]);
    pair.restart_two(Crash::Process);
    pair.restart_two_cleanly();
    pair.apply(&[isr(&[1])]);
    pair.agree_on("0@5 1@5 2@5");
}

#[test]
fn a_leader_restores_its_leader_epochs_after_its_log_start_offset_regresses() {
    let mut pair = diverge(Pair::new(&[]));
    write(&mut pair.one, "c d");
    // Records before offset 3 were deleted, and `log-start-offset-checkpoint` was not yet written.
    pair.one.write("t-0/leader-epoch-checkpoint", b"0\n1\n7 3\n");
    pair.one.write("log-start-offset-checkpoint", b"0\n0\n");
    pair.one.restart();
    pair.one.join();
    pair.agree_on("0@5 1@7 2@7 3@7");
}

#[test]
fn scrubbing_finds_no_corruption_in_segments_that_compaction_replaces_during_its_jobs() {
    let mut pair = Pair::new(&[("corelog.scrub.interval.ms", "0"), ("log.cleaner.backoff.ms", "100")]);
    let configs = [
        ("cleanup.policy", "compact"),
        ("min.cleanable.dirty.ratio", "0"),
        ("internal.segment.bytes", "300"),
    ];
    pair.apply(&configs.map(|(key, value)| set(key, value)));
    let rng = &mut protocol::Rng::new(1);
    pair.two.hold().jobs = true;
    for round in 0..60 {
        write(&mut pair.one, &format!("a b+c {}", round % 7));
        for _ in 0..12 {
            pair.pass(10);
            // The oldest job is overtaken for a while.
            while pair.two.running().held_jobs() > usize::from(!rng.one_in(8)) {
                pair.two.run_job(pair.two.running().held_jobs() - 1);
            }
        }
    }
    let counts = pair.two.running().shard(0).expect("it runs").partitions().scrub_counts();
    assert!(counts.passes > 0 && log(&pair.two).len() < 60 * 70, "{counts:?}");
    assert_eq!((counts.corrupt_ranges, counts.errors), (0, 0));
}
