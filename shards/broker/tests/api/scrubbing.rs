//! Scrubbing on one broker: what it finds, its rate, its checkpoint, and other work on the same logs.

use broker::metrics::ScrubCounts;
use metadata::records::Record;
use sim::assemble::Shape;
use sim::faults::{Kind, Reason};
use sim::rig::Rig;
use sim::rig::records::uuid;
use sim::rig::tiering::{SETTINGS, set, tier};
use sim::rig::topic::{LOG, fetch_from, with_topic};

const RATE: &str = "corelog.scrub.bytes.per.second";
const EVERY_SECOND: (&str, &str) = ("corelog.scrub.interval.ms", "1000");
/// The time from a start to the first pass, at the default interval.
const DELAY_MS: u64 = 300_000;
const CHECKPOINT: &str = "t-0/scrub-checkpoint";
const FOUND: &str = "found corrupt batches";
/// The size of each batch of [`small`].
const BATCH: usize = 100;

fn count(rig: &Rig, field: fn(ScrubCounts) -> u64) -> u64 {
    let shards = (0..rig.running().shards()).filter_map(|core| rig.running().shard(core));
    shards.map(|shard| field(shard.partitions().scrub_counts())).sum()
}

/// Two closed segments of four batches, and an active one.
fn small(settings: &[(&'static str, &str)]) -> Rig {
    let mut rig = with_topic(settings);
    set(&mut rig, &[("internal.segment.bytes", "400")]);
    (0..9).for_each(|_| rig.produce_sized("t", 0, 32));
    assert_eq!(rig.read(LOG).map(|bytes| bytes.len()), Some(4 * BATCH));
    rig
}

/// A closed segment of 4 MB on each shard, scrubbed at 100 KB/s.
fn large(shards: u16) -> Rig {
    let mut rig = Rig::shards_of(Shape { shards, ..Shape::with(&[(RATE, "100000")]) });
    rig.topic("t", 1, shards.into());
    set(&mut rig, &[("segment.bytes", "4010000")]);
    for partition in 0..shards.into() {
        (0..101).for_each(|_| rig.produce_sized("t", partition, 40_000));
    }
    rig
}

fn rot(rig: &Rig, position: usize) {
    rig.disk().rot(&rig.path(LOG), |bytes| bytes[position] ^= 1);
}

/// The first nine offsets at which a fetch fails.
fn unreadable(rig: &mut Rig) -> Vec<i64> {
    let fails =
        |at: &i64| rig.request_and_wait(11, &fetch_from(*at, 1)).responses[0].partitions[0].error_code != 0;
    (0..9).filter(fails).collect()
}

#[test]
fn scrubbing_turns_only_the_corrupt_batch_into_a_hole() {
    // In the base offset, the length, the magic byte, the CRC and the value.
    for (offset, byte) in
        [0, 1, 3].into_iter().flat_map(|it| [5, 7, 8, 11, 16, 18, 80].map(|byte| (it, byte)))
    {
        let mut rig = small(&[EVERY_SECOND]);
        rot(&rig, offset * BATCH + byte);
        rig.pass(5_500);
        assert_eq!((rig.lines(FOUND), count(&rig, |it| it.corrupt_ranges)), (1, 1), "{offset}, byte {byte}");
        assert_eq!(count(&rig, |it| it.passes), 3);
        assert_eq!(unreadable(&mut rig), [offset as i64], "byte {byte}");
    }
}

#[test]
fn scrubbing_finds_a_shortened_segment() {
    let mut rig = small(&[EVERY_SECOND]);
    rig.disk().rot(&rig.path(LOG), |bytes| bytes.truncate(2 * BATCH));
    rig.pass(2_000);
    assert_eq!((rig.lines(FOUND), unreadable(&mut rig)), (1, vec![2, 3]));
}

#[test]
fn scrubbing_rewrites_a_corrupt_batch_that_the_page_cache_has_intact() {
    let mut rig = small(&[EVERY_SECOND]);
    let intact = rig.read(LOG);
    rig.disk().rot_below_cache(&rig.path(LOG), |bytes| bytes[BATCH + 80] ^= 1);
    rig.pass(5_000);
    assert_eq!((count(&rig, |it| it.corrupt_ranges), unreadable(&mut rig)), (1, Vec::new()));
    assert_eq!(rig.disk().peek(&rig.path("t-0"), &LOG[4..], true, <[u8]>::to_vec), intact);
}

#[test]
fn a_hole_that_scrubbing_finds_in_the_only_replica_is_served_from_remote_storage() {
    let mut rig = small(&[&SETTINGS[..], &[EVERY_SECOND]].concat());
    tier(&mut rig);
    set(&mut rig, &[("local.retention.bytes", "-2")]);
    rig.pass(3_000);
    rot(&rig, BATCH + 80);
    rig.pass(3_000);
    assert_eq!((rig.lines(FOUND), unreadable(&mut rig)), (1, Vec::new()));
}

#[test]
fn all_shards_share_one_scrub_rate() {
    let mut rig = large(3);
    rig.pass(DELAY_MS + 110_000);
    assert_eq!(count(&rig, |it| it.passes), 0);
    rig.pass(40_000);
    assert_eq!((count(&rig, |it| it.passes), count(&rig, |it| it.pending_logs)), (3, 0));
}

#[test]
fn scrubbing_costs_one_turn_a_round_between_passes_and_reads_nothing_when_off() {
    let [on, off] = [&[][..], &[(RATE, "0")]].map(|settings| {
        let mut rig = small(settings);
        rig.pass(DELAY_MS + 1_000);
        let before = rig.running().turns;
        rig.pass(2 * DELAY_MS);
        (count(&rig, |it| it.bytes), rig.running().turns - before)
    });
    assert_eq!((on.0, off.0), (8 * BATCH as u64, 0));
    assert!(on.1 <= off.1 + 2, "{on:?} against {off:?}");
}

#[test]
fn scrubbing_resumes_within_a_segment_after_a_restart() {
    let mut rig = large(1);
    rig.pass(DELAY_MS + 30_000);
    rot(&rig, 3_900_000);
    rig.restart_with(2);
    rig.pass(DELAY_MS + 60_000);
    assert_eq!((count(&rig, |it| it.passes), count(&rig, |it| it.corrupt_ranges)), (1, 1));
    assert!(count(&rig, |it| it.bytes) < 2_500_000);
    rig.restart();
    rig.pass(DELAY_MS + 60_000);
    assert_eq!(count(&rig, |it| it.bytes), 0, "the interval has not passed");
}

#[test]
fn a_corrupt_scrub_checkpoint_neither_hides_nor_invents_corruption() {
    let wrong_cursors = ["0\n1\n-1 1 8 137 400\n", "0\n1\n-1 3 8 100 400\n", "0\n1\n-1 -9 8 -1 400\n"];
    let texts = ["", "\0\0\0", &"9".repeat(999), "0\n1\n9223372036854775807\n"];
    for text in texts.into_iter().chain(wrong_cursors) {
        let mut rig = small(&[EVERY_SECOND]);
        rig.write(CHECKPOINT, text.as_bytes());
        rot(&rig, 80);
        rig.pass(1_500);
        assert_eq!((rig.lines(FOUND), unreadable(&mut rig)), (1, vec![0]), "{text:?}");
        assert!(storage::scrub::Progress::decode(rig.text(CHECKPOINT).as_bytes()).is_some());
    }
}

#[test]
fn scrubbing_continues_without_a_writable_checkpoint() {
    let mut rig = small(&[EVERY_SECOND]);
    rig.fail_always(Kind::Write, CHECKPOINT);
    rig.pass(3_500);
    assert_eq!((count(&rig, |it| it.passes), rig.lines("failed to write scrub-checkpoint")), (2, 2));
    assert_eq!(rig.lines("log dir"), 0);
}

#[test]
fn eio_during_scrubbing_skips_the_segment_and_leaves_the_log_dir_online() {
    let mut rig = small(&[]);
    rig.pass(DELAY_MS - 1_000);
    rig.fail_next(Kind::Read, LOG, Reason::Broken);
    rig.pass(2_000);
    assert_eq!((rig.lines("failed to scrub a segment"), rig.lines("log dir failed")), (1, 0));
    assert_eq!((count(&rig, |it| it.errors), unreadable(&mut rig)), (1, Vec::new()));
    assert_eq!((count(&rig, |it| it.passes), count(&rig, |it| it.bytes)), (1, 4 * BATCH as u64));
}

#[test]
fn scrubbing_retries_a_segment_after_a_lack_of_descriptors() {
    let mut rig = small(&[EVERY_SECOND]);
    rig.fail_next(Kind::Read, LOG, Reason::NoDescriptor);
    rig.pass(2_500);
    assert_eq!((count(&rig, |it| it.errors), count(&rig, |it| it.bytes)), (1, 8 * BATCH as u64));
}

#[test]
fn scrubbing_ignores_a_segment_that_is_deleted_during_its_job() {
    for deletes_topic in [false, true] {
        let retention = [("log.retention.check.interval.ms", "100"), ("log.initial.task.delay.ms", "0")];
        let mut rig = small(&[&retention[..], &[EVERY_SECOND]].concat());
        rig.pass(2_500);
        rot(&rig, 80);
        rig.hold().jobs = true;
        rig.pass(1_000);
        assert_eq!(count(&rig, |it| it.pending_logs), 1);
        match deletes_topic {
            true => rig.apply(&[Record::RemoveTopic { id: uuid(1) }]),
            false => set(&mut rig, &[("retention.bytes", "500")]),
        }
        rig.pass(200);
        rig.run_jobs();
        rig.pass(800);
        assert_eq!(rig.read(LOG), None);
        assert_eq!(count(&rig, |it| it.corrupt_ranges + it.errors + it.pending_logs), 0);
    }
}
