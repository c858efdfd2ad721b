//! Objects that are slow or whose access is denied delay only their own readers.

use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use protocol::{Offset, PartitionIndex};
use storage::store::{ClientWait, StoreError, StoreRequest, StoreResponse, StoreResult, StoredSegment};

use crate::mock::{Fault, Mock};
use crate::rig::{DEADLINE, MIB, Rig, Segment, encrypted, new_id, read, s3, wait_until};

/// The timeouts are so long that neither an attempt nor its retries time out during a test.
const SETTINGS: &str = ".fetch.chunk.cache.size=8388608\n.storage.s3.api.call.timeout=1000000\n\
                        .storage.s3.api.call.attempt.timeout=1000000\n";

fn copies(rig: &Rig, segment: &mut Segment, count: i32) -> Vec<StoredSegment> {
    let copy = |index| {
        segment.stored.partition = PartitionIndex(index);
        segment.stored.id = new_id();
        rig.copy(segment)
    };
    (0..count).map(copy).collect()
}

fn call_briefly(rig: &Rig, request: StoreRequest, held_bytes: usize) -> StoreResult {
    let wait = ClientWait { timeout: Duration::from_millis(20), held_bytes };
    rig.submit_with(request, Some(wait)).recv_timeout(DEADLINE).unwrap()
}

#[test]
fn fetch_that_times_out_is_neither_pending_nor_charged_to_the_quota() {
    let mock = Mock::start();
    let segment = Segment::new(0, 100_000, 1000);
    let rig = Rig::new(&(s3(mock.port) + "remote.log.manager.fetch.max.bytes.per.second=1"));
    let stored = rig.copy(&segment);
    let all = || read(&stored, Offset(0), MIB);
    mock.state().is_paused = true;
    assert_eq!(call_briefly(&rig, StoreRequest::Read(all()), 0), Err(StoreError::Throttled));
    assert_eq!(rig.store.metrics().pending_reads.load(Relaxed), 0);
    mock.state().is_paused = false;
    let (records, _) = rig.records(all()).unwrap();

    // A `read_committed` fetch drops its records if the transaction index does not load in time.
    mock.state().lasting_fault = Some((".indexes", Fault::Hang));
    let aborted = call_briefly(&rig, StoreRequest::Aborted(stored.clone()), records.len());
    assert_eq!(aborted, Err(StoreError::Throttled));
    assert!(rig.records(all()).is_ok());
    assert_eq!(rig.records(all()), Err(StoreError::Throttled));
}

#[test]
fn denied_or_hanging_objects_do_not_block_reads_of_other_segments_of_their_topic() {
    for fault in [Fault::Status(403, "InvalidObjectState"), Fault::Hang] {
        let mock = Mock::start();
        let readable = Segment::new(1000, MIB / 2, 20_000);
        let rig = Rig::new(&(s3(mock.port) + SETTINGS));
        let old = copies(&rig, &mut Segment::new(0, MIB, 20_000), 8);
        let stored = rig.copy(&readable);
        mock.state().lasting_fault = Some(("bytes=0-1048575", fault));
        for segment in old.iter().cycle().take(1100) {
            drop(rig.submit(StoreRequest::Read(read(segment, Offset(0), 1))));
        }
        wait_until("the blocks are requested", || mock.count(&["bytes=0-1048575"]) >= 5);
        assert!(rig.log_of(&stored) == readable.log, "{fault:?}");
    }
}

#[test]
fn more_readers_than_the_cache_holds_take_turns_and_keep_their_manifests() {
    replay("");
    replay(&encrypted());
}

/// The second batch of each segment crosses a block boundary.
fn replay(transform: &str) {
    let mock = Mock::start();
    let mut segment = Segment::new(0, MIB, 300_000);
    let rig = Rig::new(&(s3(mock.port) + SETTINGS + transform));
    let all = copies(&rig, &mut segment, 16);
    mock.state().lasting_fault = Some((".log", Fault::Delay(200)));
    let consume = |stored: &StoredSegment| {
        let offset = std::cell::Cell::new(Offset(0));
        wait_until("the segment is read", || {
            match call_briefly(&rig, StoreRequest::Read(read(stored, offset.get(), MIB / 4)), 0) {
                Ok(StoreResponse::Records { batches, next }) => {
                    let range = segment.position_of(offset.replace(next))..segment.position_of(next);
                    assert!(batches == segment.log[range]);
                }
                other => assert_eq!(other, Err(StoreError::Throttled)),
            }
            offset.get() > stored.last
        });
    };
    std::thread::scope(|scope| {
        for stored in &all {
            scope.spawn(|| consume(stored));
        }
    });
    let [manifests, blocks] = [".rsm-manifest", ".log"].map(|suffix| mock.count(&["GET ", suffix]));
    assert!(manifests < 2 * all.len() && blocks <= 4 * all.len(), "{manifests} manifests, {blocks} blocks");
}
