//! Partition maintenance that timers and metadata changes trigger, independent of requests.

use metadata::records::Resource;
use protocol::client::fetch::FetchRequest;
use sim::assemble::Shape;
use sim::faults::{Kind, Reason};
use sim::rig::Rig;
use sim::rig::numbered::{code, produce};
use sim::rig::records::{config, partition_in};
use sim::rig::topic::fetch_from;

fn with_topic(settings: &[(&'static str, &str)]) -> Rig {
    let mut rig = Rig::shards(settings);
    rig.topic("t", 1, 1);
    rig
}

#[test]
fn checkpoints_are_retried_after_a_full_disk() {
    let mut rig = with_topic(&[]);
    rig.produce("t", 0, 1_700_000_000_000);
    rig.fail_always(Kind::NewFile, "");
    rig.pass(6_000);
    rig.heal();
    rig.pass(6_000);
    assert!(rig.text("replication-offset-checkpoint").contains("t 0 1"));
}

#[test]
fn an_idle_log_keeps_no_descriptor() {
    let mut rig = with_topic(&[]);
    let before = rig.disk().open_count();
    rig.produce("t", 0, 1_700_000_000_000);
    rig.pass(50_000);
    assert_eq!(rig.disk().open_count(), before + 1, "the next write would have to open it again");
    rig.pass(30_000);
    assert_eq!(rig.disk().open_count(), before);
    rig.produce("t", 0, 1_700_000_000_000);
    assert!(rig.text("replication-offset-checkpoint").contains("t 0 1"), "it is served as before");
}

/// The kernel reports writeback errors to open descriptors, and forgets them when the last is closed.
#[test]
fn a_log_is_synced_before_its_file_is_closed() {
    for fails in [false, true] {
        let mut rig = with_topic(&[]);
        rig.produce("t", 0, 1_700_000_000_000);
        let log = rig.path("t-0/00000000000000000000.log");
        let is_lost = |rig: &Rig| rig.disk().durable_files().get(&log).is_none_or(Vec::is_empty);
        assert!(is_lost(&rig), "no sync was requested");
        if fails {
            rig.fail_next(Kind::Sync, "t-0", Reason::Broken);
        }
        rig.pass(80_000);
        assert_eq!(is_lost(&rig), fails);
        assert_eq!(rig.lines("log dir failed"), usize::from(fails));
    }
}

/// Any operation on a failed disk may hang and block the jobs of other log dirs.
#[test]
fn no_io_is_retried_on_a_failed_disk() {
    let mut rig = with_topic(&[]);
    for _ in 0..3 {
        rig.produce_sized("t", 0, 5_000);
    }
    rig.fail_next(Kind::Write, "t-0", Reason::Broken);
    rig.fail_next(Kind::Change, "t-0", Reason::Broken);
    let sent = produce(&mut rig, 1, 1_000);
    assert_eq!(code(&mut rig, sent), Some(56));
    rig.pass(100);
    let before = rig.disk().digest();
    rig.pass(20_000);
    assert_eq!(rig.disk().digest(), before);
}

#[test]
fn many_quiet_partitions_write_their_index_entries_in_batches_or_when_idle() {
    let mut rig = Rig::shards_of(Shape { shards: 1, ..Shape::default() });
    rig.topic("t", 1, 20);
    (0..60).for_each(|number| rig.produce_sized("t", number % 20, 5_000));
    (0..30).for_each(|_| rig.produce_sized("t", 0, 5_000));
    let entries = |rig: &Rig| {
        [0, 1].map(|index| rig.read(&format!("t-{index}/{:020}.index", 0)).map_or(0, |it| it.len() / 8))
    };
    rig.pass(11_000);
    assert_eq!(entries(&rig), [32, 0]);
    rig.pass(60_000);
    assert_eq!(entries(&rig), [32, 2]);
}

#[test]
fn the_recovery_point_advances_once_a_rolled_segments_index_can_be_written() {
    let settings = [("log.segment.bytes", "1048576"), ("log.flush.interval.messages", "1")];
    let mut rig = with_topic(&settings);
    rig.produce_sized("t", 0, 600_000);
    rig.fail_always(Kind::NewFile, "t-0/00000000000000000000.index");
    rig.produce_sized("t", 0, 600_000);
    rig.pass(6_000);
    let points = |rig: &Rig| rig.text("recovery-point-offset-checkpoint");
    assert!(points(&rig).contains("t 0 0"), "{}", points(&rig));
    rig.heal();
    rig.pass(6_000);
    assert!(points(&rig).contains("t 0 1"), "{}", points(&rig));
}

#[test]
fn a_duplicate_batch_is_acknowledged_after_flush_messages_changes() {
    let mut rig = with_topic(&[]);
    let sent = produce(&mut rig, 1, 1_000);
    assert_eq!(code(&mut rig, sent), Some(0));
    rig.apply(&[config(Resource::topic("t"), "flush.messages", "1")]);
    let sent = produce(&mut rig, 1, 1_000);
    rig.pass(6_000);
    assert_eq!(code(&mut rig, sent), Some(0));
}

#[test]
fn a_produce_is_not_timed_out_by_a_slow_sync() {
    let mut rig = with_topic(&[("log.flush.interval.messages", "1")]);
    // The first sync runs as a job, because it also syncs the directory.
    rig.produce("t", 0, 1_700_000_000_000);
    rig.hold().syncs = true;
    let sent = produce(&mut rig, -1, 0);
    rig.pass(1_000);
    assert_eq!(code(&mut rig, sent), None);
    rig.release();
    assert_eq!(code(&mut rig, sent), Some(0));
}

/// After a timeout, the client resends the same batch.
#[test]
fn a_retried_acks_all_produce_waits_for_replicas_only_until_its_own_timeout() {
    let mut rig = with_topic(&[]);
    rig.apply(&[partition_in(6, 1, 0, &[1, 2], &[1, 2], 1)]);
    for _ in 0..2 {
        let sent = produce(&mut rig, -1, 1_000);
        assert_eq!(code(&mut rig, sent), None);
        rig.pass(1_100);
        assert_eq!(code(&mut rig, sent), Some(7));
    }
}

#[test]
fn a_replica_that_falls_out_of_sync_is_no_longer_waited_for() {
    let mut rig = with_topic(&[]);
    rig.apply(&[partition_in(6, 1, 0, &[1, 2], &[1, 2], 1)]);
    let sent = produce(&mut rig, -1, 30_000);
    assert_eq!(code(&mut rig, sent), None);
    rig.apply(&[partition_in(7, 1, 0, &[1, 2], &[1], 1)]);
    assert_eq!(code(&mut rig, sent), Some(0));
}

/// Otherwise the Fetch response would refer to a segment file that retention has deleted.
#[test]
fn a_pending_fetch_notices_that_its_records_were_deleted() {
    let settings = [("log.retention.ms", "100000"), ("log.retention.check.interval.ms", "1000")];
    let mut rig = with_topic(&settings);
    rig.produce("t", 0, 1_700_000_000_000);
    rig.pass(80_000);
    let fetch = FetchRequest { min_bytes: 1 << 20, max_wait_ms: 100_000, ..fetch_from(0, 1 << 20) };
    let sent = rig.send(11, &fetch);
    assert!(rig.take_response(sent).is_none(), "there is too little");
    rig.pass(30_000);
    assert_eq!(
        rig.take_response(sent).expect("it waits for nothing").responses[0].partitions[0].error_code,
        1
    );
}
