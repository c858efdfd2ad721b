//! The index of remote segments, the records that build it, and remote retention.

use protocol::{LeaderEpoch, Mono, Now, Offset, PartitionIndex, Rng, Timestamp, Uuid};
use storage::config::Tiering;
use storage::epochs::{EpochStart, Epochs};
use storage::log::RestoredEpochs;
use storage::remote::SegmentState::{CopyFinished, DeleteFinished, DeleteStarted};
use storage::remote::records::{Change, SegmentRecord, metadata_partition};
use storage::remote::retention::{Lineage, Walked};
use storage::remote::{RemoteLog, RemoteSegment, SegmentState};
use storage::{Loaded, Log, LogConfig};

fn id(number: u128) -> Uuid {
    Uuid(number.to_be_bytes())
}

fn epochs(entries: &[(i32, i64)]) -> Epochs {
    let mut epochs = Epochs::default();
    for &(epoch, start) in entries {
        epochs.assign(LeaderEpoch(epoch), Offset(start));
    }
    epochs
}

/// A record takes ten bytes, and has its offset as its timestamp.
fn segment(number: u128, last: i64, entries: &[(i32, i64)]) -> RemoteSegment {
    let starts =
        entries.iter().map(|&(epoch, start)| EpochStart { epoch: LeaderEpoch(epoch), start: Offset(start) });
    let base = entries[0].1;
    let size_bytes = 10 * (last + 1 - entries[0].1) as u32;
    RemoteSegment::new(
        id(number),
        Offset(base),
        Offset(last),
        size_bytes,
        Timestamp(last),
        true,
        starts.collect(),
    )
}

fn update(number: u128, state: SegmentState) -> Change {
    Change::Update { id: id(number), state, custom_metadata: Vec::new() }
}

/// Finished segments, numbered from 0: the last offset of each, and where its epochs start.
pub fn copied(segments: &[(i64, &[(i32, i64)])]) -> RemoteLog {
    let mut log = RemoteLog::default();
    for (number, (last, entries)) in (0..).zip(segments) {
        log.apply(Change::Add(segment(number, *last, entries)));
        log.apply(update(number, CopyFinished));
    }
    log
}

fn at(log: &RemoteLog, epoch: i32, offset: i64) -> Option<u128> {
    log.segment_at(LeaderEpoch(epoch), Offset(offset)).map(|segment| u128::from_be_bytes(segment.id.0))
}

fn numbers<'a>(segments: impl Iterator<Item = &'a RemoteSegment>) -> Vec<u128> {
    segments.map(|segment| u128::from_be_bytes(segment.id.0)).collect()
}

fn lineage(epochs: &Epochs, log_start: i64, end: i64) -> Lineage<'_> {
    Lineage { epochs, log_start: Offset(log_start), high_watermark: Offset(end), end: Offset(end) }
}

/// `local` has the base offset and size of each local segment. Returns the log start and the number of
/// slices.
fn start_by_size(
    lineage: Lineage<'_>,
    log: &RemoteLog,
    local: &[(i64, u32)],
    retention_bytes: u64,
) -> (i64, usize) {
    let local = local.iter().map(|&(base, size_bytes)| (Offset(base), size_bytes));
    let mut walk = lineage.begin_size_walk(log, local, retention_bytes);
    let mut slices = 1;
    loop {
        match lineage.walk(log, walk, STEP_COUNT) {
            Walked::Done(start) => return (start.0, slices),
            Walked::Paused(paused) => (walk, slices) = (paused, slices + 1),
        }
    }
}

const STEP_COUNT: usize = 32;

pub fn tiered(local_retention_bytes: i64) -> LogConfig {
    let tiering = Tiering { is_copying: true, local_retention_ms: -1, local_retention_bytes };
    LogConfig { tiering: Some(tiering), ..LogConfig::default() }
}

/// An empty local log at `local_start` that has lost its leader epochs.
fn offloaded(local_start: i64) -> Log {
    let config = tiered(-1);
    let now = Now { mono: Mono(0), wall: Timestamp(0) };
    let mut loaded = Loaded::empty("/data/t-0".into(), Offset(local_start), &config, now.wall);
    loaded.log_start = Offset::ZERO;
    Log::new(loaded, config, now, Rng::new(1))
}

#[test]
fn a_remote_segment_is_readable_only_in_state_copy_segment_finished() {
    let mut log = RemoteLog::default();
    let add = || Change::Add(segment(7, 9, &[(0, 0)]));
    for (change, state) in [
        (update(7, CopyFinished), None),
        (add(), Some(SegmentState::CopyStarted)),
        (update(7, DeleteFinished), Some(SegmentState::CopyStarted)),
        (update(7, CopyFinished), Some(CopyFinished)),
        (add(), Some(CopyFinished)),
        (update(7, CopyFinished), Some(CopyFinished)),
        (update(7, DeleteStarted), Some(DeleteStarted)),
        (update(7, CopyFinished), Some(DeleteStarted)),
        (update(7, DeleteFinished), None),
    ] {
        log.apply(change);
        assert_eq!(log.get(id(7)).map(|segment| segment.state), state);
        let is_finished = state == Some(CopyFinished);
        assert_eq!(at(&log, 0, 5).is_some(), is_finished);
        assert_eq!(log.finished_size(), if is_finished { (1, 100) } else { (0, 0) });
    }
}

#[test]
fn an_offset_in_overlapping_remote_segments_resolves_to_the_latest_copy_that_has_it() {
    let log = copied(&[(99, &[(0, 0)]), (49, &[(0, 20)]), (149, &[(0, 80), (1, 120)])]);
    let found = [(0, 10), (0, 30), (0, 60), (0, 90), (0, 120), (1, 119), (1, 149), (1, 150)];
    assert_eq!(
        found.map(|(epoch, offset)| at(&log, epoch, offset)),
        [Some(0), Some(1), Some(0), Some(2), None, None, Some(2), None]
    );
    assert_eq!(numbers(log.finished_from(Offset(60))), [0, 2]);
}

#[test]
fn remote_segment_lookups_match_a_linear_scan_under_random_overlaps_and_deletions() {
    let mut rng = Rng::new(1);
    let mut log = RemoteLog::default();
    let mut model: Vec<(u128, i64, i64)> = Vec::new();
    for number in 0..2_000 {
        let base = rng.below(500) as i64;
        let span_max = if rng.one_in(20) { 300 } else { 10 };
        let last = base + rng.below(span_max) as i64;
        log.apply(Change::Add(segment(number, last, &[(0, base)])));
        log.apply(update(number, CopyFinished));
        model.push((number, base, last));
        if model.len() > 40 {
            let (number, ..) = model.remove(rng.below(40) as usize);
            log.apply(update(number, DeleteStarted));
            log.apply(update(number, DeleteFinished));
        }
        let offset = rng.below(600) as i64;
        assert_eq!(
            at(&log, 0, offset),
            model.iter().rfind(|it| (it.1..=it.2).contains(&offset)).map(|it| it.0)
        );
        assert_eq!(log.highest_copied(&epochs(&[(0, 0)])), model.iter().map(|it| Offset(it.2)).max());
        assert_eq!(
            log.finished_from(Offset(offset)).count(),
            model.iter().filter(|it| it.2 >= offset).count()
        );
    }
}

#[test]
fn segments_that_diverge_after_an_unclean_election_are_not_counted() {
    let log = copied(&[(99, &[(0, 0)]), (199, &[(0, 100), (1, 150)]), (299, &[(1, 200)])]);
    let highest = |entries| log.highest_copied(&epochs(entries)).map(|offset| offset.0);
    assert_eq!(highest(&[(0, 0), (1, 150)]), Some(299));
    assert_eq!(highest(&[(0, 0), (1, 150), (2, 250)]), Some(199));
    assert_eq!(highest(&[(0, 0), (2, 120)]), Some(99));
    assert_eq!(highest(&[(1, 260)]), Some(299), "the log starts inside a segment");
    assert_eq!(highest(&[(1, 300)]), None);
    let unclean = epochs(&[(0, 0), (2, 120)]);
    assert_eq!(lineage(&unclean, 0, 400).start_by_time(&log, Timestamp(1_000)), Offset(100));
    let later = epochs(&[(2, 130)]);
    assert_eq!(numbers(lineage(&later, 130, 400).expired(&log, Some(Timestamp(1_000)))), [0, 1, 2]);
    assert_eq!(
        numbers(lineage(&later, 130, 400).expired(&log, None)),
        [0],
        "the others are within retention"
    );
    assert_eq!(
        numbers(lineage(&later, 0, 400).expired(&log, Some(Timestamp(1_000)))),
        [],
        "lost epochs prove nothing"
    );
}

#[test]
fn an_empty_epoch_does_not_exclude_a_segment_from_the_lineage() {
    let log = copied(&[(99, &[(0, 0), (1, 50), (2, 50), (3, 100)])]);
    assert_eq!(log.highest_copied(&epochs(&[(0, 0), (2, 50), (4, 100)])), Some(Offset(99)));
}

/// KAFKA-20732
#[test]
fn a_new_leader_counts_records_in_both_tiers_once() {
    let log = copied(&[(99, &[(0, 0)]), (199, &[(0, 100)]), (299, &[(0, 200)])]);
    let known = epochs(&[(0, 0), (1, 400)]);
    let local = [(0, 1_000), (100, 1_000), (200, 1_000), (300, 1_000)];
    let start = |retention_bytes| start_by_size(lineage(&known, 0, 400), &log, &local, retention_bytes).0;
    assert_eq!([4_000, 3_001, 3_000, 2_000, 0].map(start), [0, 0, 100, 200, 300]);
}

#[test]
fn overlapping_copies_count_once_towards_the_size() {
    let log = copied(&[(99, &[(0, 0)]), (199, &[(0, 100)]), (199, &[(0, 100)]), (249, &[(0, 150)])]);
    let known = epochs(&[(0, 0)]);
    let start = |retention_bytes| start_by_size(lineage(&known, 0, 250), &log, &[], retention_bytes).0;
    assert_eq!([1_501, 1_500, 1_000].map(start), [0, 100, 150]);
}

/// KAFKA-16511
#[test]
fn overlapping_segments_are_deleted_once_the_log_start_has_passed_them() {
    let log = copied(&[(99, &[(0, 0)]), (149, &[(0, 50), (1, 120)]), (199, &[(1, 150)])]);
    for (limit, start, entries, expired) in
        [(100, 100, [(0, 100), (1, 120)].as_slice(), vec![0]), (150, 150, &[(1, 150)], vec![0, 1])]
    {
        let before = epochs(&[(0, 0), (1, 120)]);
        assert_eq!(lineage(&before, 0, 300).start_by_time(&log, Timestamp(limit)), Offset(start));
        assert_eq!(
            numbers(lineage(&epochs(entries), start, 300).expired(&log, Some(Timestamp(1_000)))),
            expired
        );
    }
    let cut = epochs(&[(0, 100), (1, 120)]);
    assert_eq!(
        lineage(&cut, 100, 300).start_by_time(&log, Timestamp(150)),
        Offset(150),
        "the log starts inside the segment"
    );
}

#[test]
fn retention_stops_at_the_high_watermark() {
    let log = copied(&[(99, &[(0, 0)]), (199, &[(0, 100)])]);
    let known = epochs(&[(0, 0)]);
    let lineage = Lineage { high_watermark: Offset(150), ..lineage(&known, 0, 300) };
    assert_eq!(lineage.start_by_time(&log, Timestamp(1_000)), Offset(100));
    assert_eq!(start_by_size(lineage, &log, &[], 0).0, 100);
}

#[test]
fn an_abandoned_copy_is_deleted_only_when_another_covers_its_offsets() {
    let mut log = RemoteLog::default();
    let known = epochs(&[(0, 0)]);
    log.apply(Change::Add(segment(0, 99, &[(0, 0)])));
    log.apply(Change::Add(segment(1, 119, &[(0, 0)])));
    assert_eq!(numbers(lineage(&known, 0, 300).unfinished(&log)), []);
    log.apply(update(1, CopyFinished));
    assert_eq!(numbers(lineage(&known, 0, 300).unfinished(&log)), [0]);
}

#[test]
fn an_abandoned_copy_is_kept_unless_fully_covered_in_the_same_epoch() {
    let mut log = copied(&[(199, &[(0, 100)]), (99, &[(0, 50)]), (99, &[(1, 0)])]);
    log.apply(Change::Add(segment(7, 99, &[(0, 0)])));
    let known = epochs(&[(0, 0)]);
    assert_eq!(numbers(lineage(&known, 49, 300).unfinished(&log)), []);
    assert_eq!(numbers(lineage(&known, 50, 300).unfinished(&log)), [7]);
}

#[test]
fn only_deletion_records_raise_the_log_start_to_the_first_remote_segment() {
    let log = offloaded(300);
    let mut remote = copied(&[(99, &[(0, 50)]), (299, &[(0, 200)])]);
    assert_eq!([&RemoteLog::default(), &remote].map(|it| log.first_stored(it).0), [0, 0]);
    remote.apply(update(0, DeleteStarted));
    assert_eq!(log.first_stored(&remote), Offset(100));
}

#[test]
fn retention_bytes_sums_a_long_remote_log_in_slices() {
    let mut log = RemoteLog::default();
    let known = epochs(&[(0, 0)]);
    let count = 3 * STEP_COUNT as i64;
    for offset in 0..count {
        log.apply(Change::Add(segment(offset as u128, offset, &[(0, offset)])));
        log.apply(update(offset as u128, CopyFinished));
    }
    assert_eq!(start_by_size(lineage(&known, 0, count), &log, &[], 10 * (count as u64 - 5)), (5, 3));
}

#[test]
fn leader_epochs_are_restored_from_remote_segments_in_slices() {
    let mut remote = RemoteLog::default();
    for offset in 0..1_200 {
        remote.apply(Change::Add(segment(offset as u128, offset, &[(offset as i32 / 500, offset)])));
        remote.apply(update(offset as u128, CopyFinished));
    }
    let mut log = offloaded(1_200);
    assert_eq!(
        [(); 4].map(|()| log.restore_remote_epochs(&remote)),
        [RestoredEpochs::Partly, RestoredEpochs::Partly, RestoredEpochs::Fully, RestoredEpochs::Unchanged]
    );
    assert_eq!(log.epochs().entries(), epochs(&[(0, 0), (1, 500), (2, 1_000)]).entries());
}

/// Any client with access may write to the metadata topic.
#[test]
fn records_with_extreme_values_cause_no_panic() {
    let mut rng = Rng::new(1);
    let mut applied_count = 0;
    for _ in 0..300 {
        let mut remote = copied(&[(99, &[(0, 0)])]);
        let mut value = || [i64::MIN, -1, 0, 1, 99, 100, 150, i64::MAX - 1, i64::MAX][rng.below(9) as usize];
        for number in 1..8 {
            let starts = Vec::from_iter((0..value().rem_euclid(4)).map(|_| EpochStart {
                epoch: LeaderEpoch(value().clamp(i32::MIN.into(), i32::MAX.into()) as i32),
                start: Offset(value()),
            }));
            let base = Offset(value());
            let last = Offset(value());
            let time = Timestamp(value());
            let change =
                Change::Add(RemoteSegment::new(id(number), base, last, value() as u32, time, true, starts));
            let record =
                SegmentRecord { topic: "t".into(), topic_id: id(9), partition: PartitionIndex(0), change };
            if let Ok(Some(record)) = SegmentRecord::decode(&record.encode(1, time)) {
                remote.apply(record.change);
                remote.apply(update(number, CopyFinished));
                applied_count += 1;
            }
        }
        let mut log = offloaded(200);
        log.restore_remote_epochs(&remote);
        assert!(log.first_stored(&remote) <= Offset(200));
        assert!(log.remote_spans(&remote, Offset::ZERO).count() < 100);
        let lineage = lineage(log.epochs(), 0, 200);
        assert!(lineage.start_by_time(&remote, Timestamp(1_000)) <= Offset(200));
        assert!(start_by_size(lineage, &remote, &[], 10).0 <= 200);
        assert!(lineage.expired(&remote, None).chain(lineage.unfinished(&remote)).count() <= 8);
    }
    assert!(applied_count > 300);
}

#[test]
fn remote_log_metadata_partitioner_matches_kafka() {
    let topic = Uuid::parse("3PJI0mTYQomlYL6ygXchjg").unwrap();
    assert_eq!([7, 50].map(|count| metadata_partition(topic, PartitionIndex(0), count).0), [5, 13]);
}

#[test]
fn remote_log_metadata_records_round_trip_and_are_rejected_if_truncated() {
    let finished = Change::Update { id: id(3), state: CopyFinished, custom_metadata: vec![1, 2] };
    for (change, type_id) in [(Change::Add(segment(3, 9, &[(0, 0), (2, 5)])), 0), (finished, 1)] {
        let record =
            SegmentRecord { topic: "t".into(), topic_id: id(9), partition: PartitionIndex(4), change };
        let value = record.encode(1, Timestamp(77));
        assert_eq!(value[..3], [1, type_id, 0]);
        assert_eq!(SegmentRecord::decode(&value), Ok(Some(record)));
        assert!((0..value.len()).all(|len| SegmentRecord::decode(&value[..len]).is_err()));
    }
}
