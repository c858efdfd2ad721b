//! ShareFetch below the local log start offset.

use storage::Disk;
use storage::store::StoreError;

use super::*;
use sim::rig::tiering::{SETTINGS, set, starts, tier};
use sim::rig::transactions::{end_transaction, produce_in_transaction};

/// Offsets 0 to 6, of which only the last is local. The transaction at 1 is aborted at 4, and the one at 2 is
/// committed at 3.
fn offloaded() -> Rig {
    let mut rig = started(&SETTINGS);
    tier(&mut rig);
    produce(&mut rig, 0, 1);
    (1..=2).for_each(|producer| produce_in_transaction(&mut rig, producer));
    end_transaction(&mut rig, 2, true);
    end_transaction(&mut rig, 1, false);
    rig.pass(10_000);
    (0..2).for_each(|_| produce(&mut rig, 0, 1));
    rig.pass(2_000);
    assert_eq!(starts(&mut rig), (0, 6));
    rig
}

#[test]
fn share_fetch_delivers_remote_records_and_then_local_ones() {
    for (level, expected) in
        [("read_uncommitted", ["0-1", "2-3", "4-5", "6-6"]), ("read_committed", ["0-0", "2-3", "4-5", "6-6"])]
    {
        let mut rig = offloaded();
        configure(&mut rig, "share.isolation.level", level);
        let mut member = Member::new(&mut rig, "a");
        assert_eq!([(); 4].map(|()| member.fetch(&mut rig)), expected, "{level}");
    }
}

#[test]
fn acquired_records_are_sent_although_their_segment_is_deleted_while_the_response_is_pending() {
    let mut rig = started(&[&SETTINGS[..], &[("corelog.tail.bytes", "0")]].concat());
    tier(&mut rig);
    set(&mut rig, &[("local.retention.bytes", "1000000")]);
    (0..5).for_each(|_| produce(&mut rig, 0, 1));
    let mut member = Member::new(&mut rig, "a");
    assert_eq!(member.fetch(&mut rig), "0-1");
    // Retention closes the files of the rolled segments.
    rig.pass(2_000);
    rig.hold().appends = true;
    let sent = member.send(&mut rig, &[(0, 1, &[ACCEPT])]);
    assert_eq!(poll(&mut rig, sent), None);
    set(&mut rig, &[("local.retention.bytes", "1")]);
    rig.pass(500);
    assert_eq!(starts(&mut rig), (0, 4));
    rig.release();
    assert_eq!(wait(&mut rig, sent), "2-3");
}

#[test]
fn a_corrupt_batch_in_the_copy_of_a_removed_segment_costs_no_other_batch() {
    let mut rig = started(&SETTINGS);
    tier(&mut rig);
    set(&mut rig, &[("local.retention.bytes", "1000000")]);
    (0..5).for_each(|_| produce(&mut rig, 0, 1));
    rig.pass(2_000);
    rig.disk().remove_file(&rig.path(&format!("t-0/{:020}.log", 2))).unwrap();
    for object in rig.bucket().objects.values_mut().filter(|it| it.segment.base.0 == 2) {
        let mut bytes = object.log.to_vec();
        bytes[65] ^= 1;
        object.log = bytes.into();
    }
    rig.restart();
    rig.pass(2_000);
    let mut member = Member::new(&mut rig, "a");
    let delivered = [(); 6].map(|()| member.fetch(&mut rig));
    assert_eq!(Vec::from_iter(delivered.iter().filter(|it| it.contains('-'))), ["0-1", "3-3", "4-4"]);
}

#[test]
fn share_fetch_backs_off_while_the_store_throttles_and_reports_its_errors() {
    let mut rig = offloaded();
    let mut member = Member::new(&mut rig, "a").with(|it| it.max_wait_ms = 5_000);
    rig.bucket().faults.outage = Some(StoreError::Unavailable);
    assert_eq!(member.fetch(&mut rig), "!56");
    rig.bucket().faults.outage = Some(StoreError::Throttled);
    let sent = member.send(&mut rig, &[]);
    rig.pass(1_000);
    assert_eq!(poll(&mut rig, sent), None);
    rig.bucket().faults.outage = None;
    rig.pass(101);
    assert_eq!(poll(&mut rig, sent).as_deref(), Some("0-1"));
}

#[test]
fn a_group_that_starts_by_duration_finds_its_start_in_a_remote_segment() {
    let mut rig = offloaded();
    initialize(&mut rig, "g", 2, -1);
    configure(&mut rig, "share.auto.offset.reset", "by_duration:PT5S");
    assert_eq!(Member::new(&mut rig, "a").with(|it| it.max_wait_ms = 5_000).fetch(&mut rig), "5-5");
}

#[test]
fn a_dead_letter_waits_for_its_record_from_remote_storage() {
    let mut rig = offloaded();
    configure(&mut rig, "errors.deadletterqueue.topic.name", "dlq.g");
    configure(&mut rig, "errors.deadletterqueue.copy.record.enable", "true");
    dead_letters::create_topic(&mut rig);
    let mut member = Member::new(&mut rig, "a");
    assert_eq!(member.fetch(&mut rig), "0-1");
    rig.bucket().faults.outage = Some(StoreError::Unavailable);
    assert_eq!(member.acknowledge(&mut rig, &[(0, 0, &[REJECT])]), 0);
    assert!(dead_letters::written(&mut rig).is_empty());
    rig.bucket().faults.outage = None;
    assert_eq!(dead_letters::written(&mut rig), ["k0 5 t 0 0 g 1 Offset rejected by client."]);
}

#[test]
fn a_dead_letter_is_written_without_its_record_if_the_store_stays_down() {
    let mut rig = offloaded();
    configure(&mut rig, "errors.deadletterqueue.topic.name", "dlq.g");
    configure(&mut rig, "errors.deadletterqueue.copy.record.enable", "true");
    dead_letters::create_topic(&mut rig);
    let mut member = Member::new(&mut rig, "a");
    assert_eq!(member.fetch(&mut rig), "0-1");
    rig.bucket().faults.outage = Some(StoreError::Unavailable);
    assert_eq!(member.acknowledge(&mut rig, &[(0, 0, &[REJECT])]), 0);
    rig.pass(120_000);
    assert_eq!(dead_letters::written(&mut rig), ["- 0 t 0 0 g 1 Offset rejected by client."]);
}

#[test]
fn a_corrupt_remote_batch_is_skipped_but_an_unreadable_object_is_not() {
    let mut rig = offloaded();
    for object in rig.bucket().objects.values_mut().filter(|it| it.segment.base == Offset(0)) {
        let mut log = object.log.to_vec();
        log[70] ^= 1;
        object.log = log.into();
    }
    let mut member = Member::new(&mut rig, "a").with(|it| it.max_wait_ms = 5_000);
    rig.bucket().faults.outage = Some(StoreError::Corrupt);
    assert_eq!(member.fetch(&mut rig), "!56");
    rig.bucket().faults.outage = None;
    assert_eq!((member.fetch(&mut rig), stored(&mut rig)), ("1-1".to_owned(), "0 0-0:4x0".to_owned()));
}
