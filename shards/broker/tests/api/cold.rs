//! Fetch responses from disk: read in chunks, CRC-checked, and paced by the client.

use protocol::client::fetch::FetchResponse;
use protocol::records::Batches;
use sim::rig::Rig;
use sim::rig::clients::Sent;
use sim::rig::topic::{LOG, fetch_from, with_topic};

type Fetched = Sent<FetchResponse<'static>>;

/// The largest read: a chunk and the header of the next batch.
const READ_SIZE_MAX: u32 = (248 << 10) + 61;
/// The largest read under memory pressure.
const SHORT_READ_SIZE_MAX: u32 = (16 << 10) + 61;
/// A shard's memory budget for cold reads on the simulated machine.
const MEMORY: usize = 1 << 20;

/// A broker whose log holds 1 MiB in batches of 50 KB, none of which is in the page cache.
fn cold() -> Rig {
    let mut rig = with_topic(&[]);
    (0..21).for_each(|_| rig.produce_sized("t", 0, 50_000));
    rig.restart();
    rig.seen().reads.clear();
    rig
}

fn send(rig: &mut Rig) -> Fetched {
    rig.send(11, &fetch_from(0, 1 << 20))
}

/// `None` while the fetch is pending.
fn records(rig: &mut Rig, sent: Fetched) -> Option<Vec<u8>> {
    let response = rig.take_response(sent)?;
    let row = &response.responses[0].partitions[0];
    assert_eq!(row.error_code, 0);
    Some(row.records.as_deref().unwrap_or_default().to_vec())
}

#[test]
fn a_large_fetch_response_is_read_in_chunks_and_arrives_complete() {
    let mut rig = cold();
    let sent = send(&mut rig);
    let log = rig.read(LOG).expect("it is there");
    assert!(records(&mut rig, sent).as_deref() == Some(&log[..1 << 20]));
    let reads = &rig.seen().reads;
    assert!(reads.len() >= 4 && reads.iter().all(|size| *size <= READ_SIZE_MAX), "{reads:?}");
}

#[test]
fn a_fetch_of_a_megabyte_requests_all_of_its_reads_before_one_has_completed() {
    // The budget of one shard has room for a whole fetch.
    let mut rig = cold();
    rig.restart_with(1);
    let sent = rig.send(11, &fetch_from(0, 1));
    assert!(records(&mut rig, sent).is_some(), "the first batch is located");
    rig.seen().reads.clear();
    rig.hold().reads = true;
    let sent = rig.send(11, &fetch_from(0, 1_000_000));
    let requested = rig.seen().reads.clone();
    assert_eq!(requested.iter().map(|size| size - 61).sum::<u32>(), 1_000_000, "{requested:?}");
    rig.release();
    assert_eq!(records(&mut rig, sent).map(|records| records.len()), Some(1_000_000));
    assert_eq!(rig.seen().reads, requested);
}

#[test]
fn corruption_in_the_first_piece_shortens_the_response_while_later_pieces_are_in_flight() {
    let mut rig = cold();
    let mut log = rig.read(LOG).expect("it is there");
    let size = log.len() / 21;
    log[3 * size + 70] ^= 0x40;
    rig.write(LOG, &log);
    // A leak of the dropped pieces would use up the budget.
    for _ in 0..20 {
        rig.seen().reads.clear();
        let sent = send(&mut rig);
        assert!(records(&mut rig, sent).as_deref() == Some(&log[..3 * size]));
    }
    let sent = rig.send(11, &fetch_from(4, 1 << 20));
    assert!(records(&mut rig, sent).as_deref() == Some(&log[4 * size..]));
    assert!(rig.seen().reads.contains(&READ_SIZE_MAX));
}

#[test]
fn only_the_reads_of_a_large_fetch_may_wait_at_the_gate() {
    for (size, is_bulk) in [(64 << 10, false), (512 << 10, false), (1_000_000, true)] {
        let mut rig = cold();
        let sent = rig.send(11, &fetch_from(0, size));
        assert!(records(&mut rig, sent).is_some_and(|records| !records.is_empty()));
        assert_eq!(rig.seen().bulk_reads_count > 0, is_bulk, "{size}");
    }
}

#[test]
fn stalled_consumers_use_bounded_memory_and_block_no_other_client() {
    let mut rig = cold();
    rig.hold().drains = true;
    let stuck: Vec<Fetched> = (0..100).map(|_| send(&mut rig)).collect();
    let held: usize = rig.seen().reads.iter().map(|size| *size as usize).sum();
    // Each client may exceed the budget by one minimal chunk. The full responses are 100 times the budget.
    assert!(held <= MEMORY + stuck.len() * SHORT_READ_SIZE_MAX as usize, "{held} bytes");
    rig.hold().drains = false;
    let log = rig.read(LOG).expect("it is there");
    let sent = send(&mut rig);
    assert!(records(&mut rig, sent).as_deref() == Some(&log[..1 << 20]), "served meanwhile");
    // Half of the clients disconnect, and the others resume reading.
    stuck[..50].iter().for_each(|sent| rig.hang_up(*sent));
    rig.release();
    for sent in &stuck[50..] {
        assert!(records(&mut rig, *sent).as_deref() == Some(&log[..1 << 20]));
    }
    rig.seen().reads.clear();
    let sent = send(&mut rig);
    assert!(records(&mut rig, sent).is_some());
    assert!(rig.seen().reads.contains(&READ_SIZE_MAX), "there is room for whole pieces again");
}

#[test]
fn corruption_in_mid_fetch_closes_the_connection_and_fails_later_fetches() {
    for bad in [0, 16, 21, 40, 70, 49_000] {
        let mut rig = cold();
        let mut log = rig.read(LOG).expect("it is there");
        let size = log.len() / 21;
        log[10 * size + bad] ^= 0x40;
        rig.write(LOG, &log);
        let sent = send(&mut rig);
        assert_eq!(records(&mut rig, sent), None);
        assert!(rig.is_closed(sent), "byte {bad}");
        assert_eq!(
            rig.lines(
                "found corrupt batches; fetches of these offsets fail partition=t-0 epoch=5 from=10 end=11"
            ),
            1
        );
        let sent = send(&mut rig);
        let found = records(&mut rig, sent).expect("as far as it is sound");
        assert_eq!(Batches::new(&found).map_while(Result::ok).count(), 10, "byte {bad}");
        let response = rig.request(11, &fetch_from(10, 1 << 20));
        assert_eq!(response.responses[0].partitions[0].error_code, 2);
        let response = rig.request(11, &fetch_from(11, 1 << 20));
        assert_eq!(response.responses[0].partitions[0].error_code, 0);
    }
}

#[test]
fn fetch_reads_evicted_records_before_it_sends_them() {
    let mut rig = with_topic(&[]);
    rig.topic("u", 2, 1);
    rig.produce("t", 0, 1_700_000_000_000);
    let reads = |rig: &mut Rig| {
        rig.seen().reads.clear();
        let sent = send(rig);
        assert!(records(rig, sent).is_some());
        rig.seen().reads.len()
    };
    assert_eq!(reads(&mut rig), 0, "it lies in the page cache");
    // These writes exceed the page cache's capacity for pages that were used only once, so they evict the
    // records fetched above.
    (0..10).for_each(|_| rig.produce_sized("u", 0, 500_000));
    assert_eq!(reads(&mut rig), 1);
}

/// Fetches from the log start. Returns whether the broker read a full chunk instead of using sendfile.
fn is_read(rig: &mut Rig, max_bytes: i32) -> bool {
    rig.seen().reads.clear();
    let sent = rig.send(11, &fetch_from(0, max_bytes));
    let log = rig.read(LOG).expect("it is there");
    assert!(records(rig, sent).as_deref() == Some(&log[..max_bytes as usize]));
    rig.seen().reads.contains(&READ_SIZE_MAX)
}

#[test]
fn fetch_uses_sendfile_for_cached_batches_whose_crcs_were_checked_since_startup() {
    let mut rig = cold();
    rig.hold().evictions = true;
    assert!(is_read(&mut rig, 520_000), "nothing is checked yet");
    assert!(!is_read(&mut rig, 500_000));
    assert!(is_read(&mut rig, 520_000), "the batch that was cut is not checked");
    assert!(is_read(&mut rig, 1 << 20));
    assert!(!is_read(&mut rig, 1_000_000));
    rig.hold().evictions = false;
    assert!(is_read(&mut rig, 1_000_000), "what comes from the disk is checked again");
    rig.restart();
    rig.hold().evictions = true;
    assert!(is_read(&mut rig, 500_000), "a new run has checked nothing");
}

#[test]
fn fetch_uses_sendfile_for_cached_batches_appended_since_startup() {
    let mut rig = with_topic(&[]);
    (0..12).for_each(|_| rig.produce_sized("t", 0, 500_000));
    assert!(is_read(&mut rig, 1 << 20), "it is too old to count as resident");
    rig.hold().evictions = true;
    assert!(!is_read(&mut rig, 1 << 20));
}

#[test]
fn fetch_at_a_corrupt_batch_that_the_previous_fetch_has_cached_fails() {
    for is_restarted in [false, true] {
        let mut rig = with_topic(&[]);
        (0..120).for_each(|_| rig.produce_sized("t", 0, 50_000));
        if is_restarted {
            rig.restart();
        }
        assert!(is_read(&mut rig, 1 << 20));
        let mut log = rig.read(LOG).expect("it is there");
        let size = log.len() / 120;
        log[2 * size + 70] ^= 0x40;
        rig.write(LOG, &log);
        let sent = send(&mut rig);
        assert_eq!(records(&mut rig, sent).map(|records| records.len()), Some(2 * size));
        // That read has brought the corrupt batch into the page cache.
        rig.hold().evictions = true;
        let response = rig.request(11, &fetch_from(2, 100_000));
        assert_eq!(response.responses[0].partitions[0].error_code, 2, "restarted: {is_restarted}");
    }
}
