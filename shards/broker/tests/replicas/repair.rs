//! How a follower repairs the holes that scrubbing finds.

use protocol::Offset;
use protocol::client::alter_replica_log_dirs::{
    AlterReplicaLogDir, AlterReplicaLogDirTopic, AlterReplicaLogDirsRequest,
};
use protocol::client::fetch::{FetchRequest, FetchResponse, ReplicaState};
use protocol::records::BatchBuilder;
use sim::assemble::Shape;
use sim::disk::Crash;
use sim::faults::{Kind, Reason};
use sim::rig::Rig;
use sim::rig::records::{feature, partition_in};

use crate::catch_up::congest;
use crate::script::{Pair, batches, broker_of, fenced, fetch, isr, log, proposed, row, send, set, write};

const FIRST: &str = "t-0/00000000000000000000.log";
const MARK: &str = "t-0/00000000000000000001.hole.deleted";
const ALL: &str = "0@5 1@5 2@5 3@5 4@5 5@5";
const SCRUB: (&str, &str) = ("corelog.scrub.interval.ms", "100");

/// Broker 2 has found offsets 1 and 2 corrupt, and `min.insync.replicas` needs it.
fn with_hole(mut pair: Pair) -> Pair {
    pair.apply(&[set("internal.segment.bytes", "280"), set("min.insync.replicas", "2")]);
    write(&mut pair.one, "a b a c d e");
    pair.pass(100);
    pair.two.disk().rot(&pair.two.path(FIRST), |bytes| bytes[135..145].fill(0xff));
    pair.pass(500);
    assert!(pair.two.read(MARK).is_some());
    pair
}

fn spare(pair: &mut Pair) {
    pair.apply(&[set("min.insync.replicas", "1"), isr(&[1])]);
}

/// The number of patches, and of truncations.
fn repairs(pair: &Pair) -> [usize; 2] {
    ["repaired corrupt batches", "truncating log"].map(|line| pair.two.lines(line))
}

#[test]
fn a_hole_is_patched_if_one_response_covers_it() {
    for (fetch_bytes, expected) in [("1000", [1, 0]), ("100", [0, 1])] {
        let mut pair = with_hole(Pair::new(&[SCRUB, ("replica.fetch.max.bytes", fetch_bytes)]));
        spare(&mut pair);
        pair.agree_on(ALL);
        assert_eq!((repairs(&pair), pair.two.read(MARK)), (expected, None));
        assert_eq!(row(&mut pair.two, &fetch(2)).error_code, 0);
        assert!(proposed(&mut pair.one).is_some(), "it is in sync again");
    }
}

#[test]
fn the_comparison_before_a_truncation_waits_for_the_disk_budget_unless_the_isr_needs_the_replica() {
    for is_needed in [false, true] {
        let mut pair = with_hole(Pair::new(&[SCRUB, ("replica.fetch.max.bytes", "100")]));
        congest(&pair.two);
        spare(&mut pair);
        pair.pass(700);
        assert_eq!((repairs(&pair), proposed(&mut pair.one).is_some()), ([0, 0], false));
        if is_needed {
            pair.apply(&[set("min.insync.replicas", "2")]);
            pair.pass(50);
            assert_eq!((repairs(&pair), proposed(&mut pair.one).is_some()), ([0, 0], true));
        } else {
            pair.agree_on(ALL);
            assert_eq!(repairs(&pair), [0, 1]);
        }
    }
}

#[test]
fn the_comparison_takes_turns_with_another_partition_that_catches_up() {
    fn asks_for<const OFFSET: i64>(request: &FetchRequest<'static>) -> bool {
        request.topics.iter().flat_map(|it| &it.partitions).any(|it| it.fetch_offset == OFFSET)
    }
    let shape = || Shape::with(&[SCRUB, ("replica.fetch.response.max.bytes", "70")]);
    let mut pair = with_hole(Pair::of([shape(), shape()], 2));
    pair.delays = asks_for::<2>;
    spare(&mut pair);
    pair.pass(1_000);
    pair.apply(&[partition_in(6, 1, 1, &[1, 2], &[1], 1)]);
    for _ in 0..60 {
        send(&mut pair.one, 1, 1, BatchBuilder::new(Offset(0)), &["v"]);
    }
    pair.pass(1_000);
    assert_eq!(repairs(&pair), [0, 0]);
    pair.delays = asks_for::<50>;
    pair.pass(2_000);
    assert_eq!(repairs(&pair), [0, 1]);
}

/// No CRC covers these two fields. Each response has two batches: 1 and 2, 3 and 4, 5 and 6, 7.
#[test]
fn a_follower_keeps_a_batch_whose_base_offset_or_epoch_is_corrupt_on_the_leader() {
    const BASE_OFFSET: usize = 7;
    const EPOCH: usize = 15;
    fn corrupt<const OFFSET: u8, const FIELD: usize>(response: &mut FetchResponse<'static>) {
        let entries = response.responses.iter_mut().flat_map(|it| &mut it.partitions);
        for records in entries.filter_map(|it| it.records.as_mut()) {
            let mut bytes = records.to_vec();
            for batch in bytes.chunks_exact_mut(70).filter(|batch| batch[BASE_OFFSET] == OFFSET) {
                batch[FIELD] = 7;
            }
            *records = bytes.into();
        }
    }
    for (case, tamper) in
        [corrupt::<5, BASE_OFFSET>, corrupt::<6, BASE_OFFSET>, corrupt::<6, EPOCH>].into_iter().enumerate()
    {
        let mut pair = Pair::new(&[SCRUB, ("replica.fetch.max.bytes", "140")]);
        pair.apply(&[set("internal.segment.bytes", "280"), set("min.insync.replicas", "2")]);
        write(&mut pair.one, "a b c d e f g h");
        pair.pass(100);
        pair.two.disk().rot(&pair.two.path(FIRST), |bytes| bytes[135..215].fill(0xff));
        pair.pass(500);
        pair.tamper = tamper;
        spare(&mut pair);
        pair.pass(2_000);
        assert_eq!((repairs(&pair), pair.two.lines("cannot repair")), ([0, 0], 1), "case {case}");
        assert_eq!(row(&mut pair.two, &fetch(6)).error_code, 0, "case {case}");
    }
}

#[test]
fn a_hole_is_not_patched_with_an_unclean_leaders_other_records() {
    let mut pair = Pair::new(&[SCRUB]);
    pair.apply(&[set("internal.segment.bytes", "280")]);
    write(&mut pair.one, "a");
    pair.pass(0);
    pair.elect(2, 6);
    write(&mut pair.two, "w x y z");
    pair.two.disk().rot(&pair.two.path(FIRST), |bytes| bytes[135] ^= 1);
    pair.two.pass(500);
    assert!(pair.two.read(MARK).is_some());
    pair.elect(1, 7);
    write(&mut pair.one, "b c");
    pair.agree_on("0@5 1@7 2@7");
    assert_eq!(repairs(&pair), [0, 1]);
}

#[test]
fn a_torn_patch_is_repaired_by_truncation() {
    let mut pair = with_hole(Pair::new(&[SCRUB]));
    pair.two.fail_next(Kind::Write, FIRST, Reason::NoRoom);
    spare(&mut pair);
    pair.agree_on(ALL);
    assert_eq!(repairs(&pair), [0, 1]);
}

#[test]
fn a_repair_survives_a_power_loss_after_any_job() {
    for (fetch_bytes, jobs_count) in ["1000", "100"].into_iter().flat_map(|it| (0..8).map(move |n| (it, n))) {
        let mut pair = with_hole(Pair::new(&[SCRUB, ("replica.fetch.max.bytes", fetch_bytes)]));
        pair.two.hold().jobs = true;
        spare(&mut pair);
        for _ in 0..jobs_count {
            pair.pass(600);
            if pair.two.running().held_jobs() > 0 {
                pair.two.run_job(0);
            }
        }
        pair.two.hold().jobs = false;
        pair.restart_two(Crash::Machine);
        pair.agree_on(ALL);
    }
}

/// Without eligible leader replicas, only the size of the ISR shows that the replica is needed.
#[test]
fn a_replica_that_the_isr_needs_rejoins_before_it_repairs_its_hole() {
    for min_isr in ["1", "2"] {
        let mut pair = with_hole(Pair::new(&[SCRUB, ("replica.fetch.max.bytes", "100")]));
        pair.apply(&[partition_in(6, 1, 0, &[1, 2, 3], &[1], 1), set("min.insync.replicas", min_isr)]);
        pair.pass(2_000);
        assert_eq!((repairs(&pair), proposed(&mut pair.one).is_some()), ([0, 0], true));
        for members in [&[1, 2, 3][..], &[1, 3]] {
            pair.apply(&[isr(members)]);
            pair.pass(2_000);
        }
        pair.agree_on(ALL);
    }
}

#[test]
fn compaction_resumes_after_the_batch_that_stopped_it_is_repaired() {
    let mut pair = Pair::new(&[("corelog.scrub.interval.ms", "3000"), ("log.cleaner.backoff.ms", "100")]);
    pair.apply(&[set("internal.segment.bytes", "280")]);
    write(&mut pair.one, "a b a c d");
    pair.pass(100);
    pair.two.disk().rot(&pair.two.path(FIRST), |bytes| bytes[135] ^= 1);
    pair.apply(&[set("cleanup.policy", "compact")]);
    pair.pass(6_000);
    assert_eq!((pair.two.lines("log cleaner found"), repairs(&pair)), (1, [1, 0]));
    assert_eq!(batches(&log(&pair.two)), "1@5 2@5 3@5 4@5");
}

#[test]
fn a_hole_is_repaired_while_its_log_moves_to_another_log_dir() {
    for (head_start_ms, is_leader_reachable) in [(0, true), (1_000, true), (1_000, false)] {
        let two = Shape { dirs: vec![0, 1], ..Shape::with(&[SCRUB]) };
        let mut pair = with_hole(Pair::of([Shape::with(&[]), two], 1));
        // At this metadata version a move needs no acknowledgement from the controller.
        pair.two.apply(&[feature("metadata.version", 14)]);
        pair.two.hold().jobs = true;
        spare(&mut pair);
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
        pair.two.run_jobs();
        pair.two.pass(3_000);
        pair.two.shape.dirs.reverse();
        let is_corrupt = pair.two.read(FIRST).expect("it has moved").get(135..145) == Some(&[0xff; 10]);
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
fn a_leader_at_min_isr_resigns_for_a_hole_only_if_that_blocks_a_follower() {
    const RESIGNED: &str = "the log has corrupt batches";
    let mut rig = broker_of(1, Shape::with(&[SCRUB]), &[1, 2, 3], 1);
    rig.register();
    rig.apply(&[set("internal.segment.bytes", "150"), set("min.insync.replicas", "2"), isr(&[1, 2])]);
    write(&mut rig, "a b c");
    let reach = |rig: &mut Rig, replica_id: i32, offset| {
        let replica_state = ReplicaState { replica_id, replica_epoch: replica_id.into() };
        row(rig, &FetchRequest { replica_state, ..fetch(offset) });
    };
    reach(&mut rig, 2, 3);
    rig.apply(&[fenced(3, true)]);
    rig.disk().rot(&rig.path(FIRST), |bytes| bytes[135] ^= 1);
    rig.pass(2_000);
    assert_eq!((rig.read(MARK).is_some(), rig.lines(RESIGNED)), (true, 0));
    rig.apply(&[fenced(3, false)]);
    reach(&mut rig, 3, 1);
    rig.pass(500);
    assert_eq!(rig.lines(RESIGNED), 1);
}
