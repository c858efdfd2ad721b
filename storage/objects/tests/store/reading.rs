//! The cache, read-ahead and the fetch quota.

use std::assert_matches;
use std::sync::atomic::Ordering::Relaxed;

use bytes::Bytes;
use objects::{Limits, Operation};
use protocol::Offset;
use storage::store::{SegmentRead, StoreError, StoreRequest, StoreResponse, StoredSegment};

use crate::mock::{Fault, Mock};
use crate::rig::{DEADLINE, MIB, Rig, Scratch, Segment, local, read, s3, wait_until};

#[test]
fn concurrent_remote_reads_share_one_get_that_fills_the_cache_even_after_they_time_out() {
    let mock = Mock::start();
    let segment = Segment::new(0, 100_000, 1000);
    let rig = Rig::new(&s3(mock.port));
    let stored = rig.copy(&segment);
    mock.state().is_paused = true;
    // Drop these reads, as if their fetches had timed out.
    for offset in 0..20 {
        drop(rig.submit(StoreRequest::Read(read(&stored, Offset(offset), 1))));
    }
    wait_until("a request arrives", || mock.count(&["GET "]) > 0);
    mock.state().is_paused = false;
    wait_until("all reads end", || rig.store.metrics().pending_reads.load(Relaxed) == 0);
    assert!(rig.log_of(&stored) == segment.log);
    assert_eq!([".rsm-manifest", ".log", ".indexes"].map(|suffix| mock.count(&["GET ", suffix])), [1, 1, 0]);
}

#[test]
fn partitions_are_read_in_parallel_and_pending_reads_are_bounded() {
    let mock = Mock::start();
    let rig = Rig::new(&s3(mock.port));
    let stored = [0, 1, 2, 3].map(|partition| {
        let mut segment = Segment::new(0, 100, 10);
        segment.stored.partition.0 = partition;
        rig.copy(&segment)
    });
    mock.state().is_paused = true;
    let submit = |segment| rig.submit(StoreRequest::Read(read(segment, Offset(0), 1)));
    let pending: Vec<_> = stored.iter().cycle().take(1024).map(submit).collect();
    wait_until("all four are requested", || mock.count(&["GET "]) == 4);
    assert_eq!(submit(&stored[0]).try_recv(), Ok(Err(StoreError::Throttled)));
    mock.state().is_paused = false;
    assert!(pending.iter().all(|result| result.recv_timeout(DEADLINE).unwrap().is_ok()));
}

#[test]
fn sequential_reader_gets_read_ahead_into_the_next_segment() {
    let mock = Mock::start();
    let rig = Rig::new(&s3(mock.port));
    let first = Segment::new(0, 5 * MIB / 2, 20_000);
    let second = Segment::new(first.stored.last.0 + 1, MIB / 2, 20_000);
    let stored = rig.copy(&first);
    let following = vec![rig.copy(&second)];
    let read_at =
        |offset| rig.records(SegmentRead { following: following.clone(), ..read(&stored, offset, 100_000) });
    let (_, next) = read_at(Offset(0)).unwrap();
    assert_eq!(mock.count(&["GET ", ".log"]), 1, "one read alone gets none");
    let (_, mut next) = read_at(next).unwrap();
    wait_until("all blocks are requested", || mock.count(&["GET ", ".log"]) == 4);
    while next <= stored.last {
        next = read_at(next).unwrap().1;
    }
    assert!(rig.log_of(&following[0]) == second.log);
    assert_eq!([".rsm-manifest", ".log", ".indexes"].map(|suffix| mock.count(&["GET ", suffix])), [2, 4, 0]);
    assert!(
        rig.store.metrics().cache_bytes.load(Relaxed) < MIB as u64,
        "blocks behind the reader are evicted"
    );
}

/// Reads from offset 0 up to `end`, and returns the bytes and the error that stopped it.
fn catch_up(rig: &Rig, stored: &StoredSegment, end: Offset) -> (Vec<u8>, Option<StoreError>) {
    let mut log = Vec::new();
    let mut offset = Offset(0);
    while offset < end {
        match rig.records(SegmentRead { end, ..read(stored, offset, 300_000) }) {
            Ok((batches, next)) => {
                assert!(next > offset);
                log.extend_from_slice(&batches);
                offset = next;
            }
            Err(error) => return (log, Some(error)),
        }
    }
    (log, None)
}

#[test]
fn sequential_reader_of_a_folder_loads_only_what_it_gets_and_stops_at_its_end_offset() {
    let folder = Scratch::new();
    let segment = Segment::new(0, 8 * MIB, 5_000);
    let rig = Rig::new(&local(&folder));
    let stored = rig.copy(&segment);
    let mut offset = Offset(0);
    for _ in 0..3 {
        offset = rig.records(read(&stored, offset, MIB)).unwrap().1;
    }
    assert_eq!(rig.store.metrics().of(Operation::Get).bytes.load(Relaxed), 3 * MIB as u64);
    for end in [offset, stored.last.plus(1)] {
        assert!(catch_up(&rig, &stored, end) == (segment.log[..segment.position_of(end)].to_vec(), None));
    }
}

#[test]
fn sequential_reader_of_a_folder_crosses_gaps_and_large_batches_but_no_corrupt_batch() {
    for value_size in [5_000, 400_000] {
        let whole = Segment::new(0, 4 * MIB, value_size);
        let middle = Offset(whole.stored.last.0 / 4 * 2);
        let start = whole.position_of(middle);
        let size = whole.batch_of(middle).0.len();
        let with_gap = [&whole.log[..start], &whole.log[start + size..]].concat();
        let mut cases = vec![(with_gap.clone(), with_gap.len(), None)];
        // The base offset, the length and the records.
        for at in [3, 9, size - 1] {
            let mut log = whole.log.to_vec();
            log[start + at] ^= 1;
            cases.push((log, start, Some(StoreError::CorruptBatch)));
        }
        for (log, len, error) in cases {
            let folder = Scratch::new();
            let rig = Rig::new(&local(&folder));
            let stored = StoredSegment { size_bytes: log.len() as u32, ..whole.stored.clone() };
            let stored = rig.copy(&Segment::of(stored, log.clone().into(), whole.indexes.clone()));
            assert!(catch_up(&rig, &stored, stored.last.plus(1)) == (log[..len].to_vec(), error));
        }
    }
}

#[test]
fn many_readers_stay_within_the_cache() {
    let folder = Scratch::new();
    let segment = Segment::new(0, 12 * MIB, 100_000);
    let rig = Rig::new(&(local(&folder) + ".fetch.chunk.cache.size=8388608"));
    let stored = rig.copy(&segment);
    let metrics = rig.store.metrics();
    std::thread::scope(|scope| {
        for start in (0..stored.last.0).step_by(10) {
            let rig = &rig;
            let segment = &segment;
            let stored = &stored;
            let metrics = &metrics;
            scope.spawn(move || {
                let mut offset = Offset(start);
                while offset <= stored.last {
                    let (batches, next) = rig.records(read(stored, offset, MIB)).unwrap();
                    assert!(batches == segment.log[segment.position_of(offset)..segment.position_of(next)]);
                    assert!(metrics.cache_bytes.load(Relaxed) <= 8 << 20);
                    offset = next;
                }
            });
        }
    });
}

#[test]
fn read_stops_at_its_end_offset_and_crosses_gaps() {
    let folder = Scratch::new();
    let whole = Segment::new(100, 400, 8);
    let rig = Rig::new(&local(&folder));
    // Of the offsets 100-109, compaction has kept only 102-103 and 106-107.
    let kept = [102, 106].map(|offset| whole.batch_of(Offset(offset)).0);
    let mut stored = whole.stored.clone();
    stored.size_bytes = kept.concat().len() as u32;
    let stored = rig.copy(&Segment::of(stored, kept.concat().into(), whole.indexes.clone()));
    let check = |offset, end, batches: &[Bytes], next| {
        let result = rig.records(SegmentRead { end: Offset(end), ..read(&stored, Offset(offset), MIB) });
        assert_eq!(result, Ok((batches.concat().into(), Offset(next))), "{offset} to {end}");
    };
    check(100, 200, &kept, 108);
    check(104, 200, &kept[1..], 108);
    check(108, 200, &[], 110);
    check(100, 107, &kept[..1], 104);
    check(102, 103, &[], 102);
}

#[test]
fn fetch_quota_rejects_reads_until_it_is_raised() {
    let folder = Scratch::new();
    let segment = Segment::new(0, 100_000, 1000);
    let rig = Rig::new(&(local(&folder) + "remote.log.manager.fetch.max.bytes.per.second=1"));
    let stored = rig.copy(&segment);
    let fetch = || rig.records(read(&stored, Offset(0), MIB)).map(|(batches, _)| batches.len());
    assert_eq!([fetch(), fetch()], [Ok(segment.log.len()), Err(StoreError::Throttled)]);
    assert_matches!(rig.call(StoreRequest::Aborted(stored.clone())), Ok(StoreResponse::Aborted(_)));
    rig.store.set_limits(Limits {
        copy_bytes_per_second: 1,
        fetch_bytes_per_second: 1 << 30,
        copies_count: 1,
    });
    wait_until("the new quota holds", || fetch().is_ok());
}

#[test]
fn read_returns_its_records_without_waiting_for_a_later_block() {
    let mock = Mock::start();
    let segment = Segment::new(0, 2 * MIB, 20_000);
    let rig = Rig::new(&(s3(mock.port) + ".storage.s3.api.call.attempt.timeout=1000000"));
    let stored = rig.copy(&segment);
    mock.state().lasting_fault = Some(("bytes=1048576-", Fault::Hang));
    let (batches, next) = rig.records(read(&stored, Offset(0), 2 * MIB)).unwrap();
    assert!(batches == segment.log[..segment.position_of(next)]);
    assert!((MIB - 50_000..=MIB).contains(&batches.len()), "{}", batches.len());
}

#[test]
fn unsent_fetch_responses_pin_only_a_bounded_part_of_the_chunk_cache() {
    let folder = Scratch::new();
    let segment = Segment::new(0, MIB, 20_000);
    let rig = Rig::new(&(local(&folder) + ".fetch.chunk.cache.size=16777216"));
    let stored = rig.copy(&segment);
    let respond = || rig.records(read(&stored, Offset(0), MIB / 4)).unwrap().0;
    // A slice of the cached block has the block's address, and a copy has its own.
    let unsent = [respond(), respond(), respond()];
    let block = unsent[0].as_ptr();
    assert_eq!(unsent.each_ref().map(|batches| batches.as_ptr() == block), [true, true, false]);
    assert!(unsent[2] == unsent[0]);
    drop(unsent);
    assert_eq!(respond().as_ptr(), block);
}
