//! Recovery after disk space or file descriptors ran out.

use metadata::records::{Record, Resource};
use sim::faults::{Kind, Reason};
use sim::rig::Rig;
use sim::rig::pairs::{outcomes_of, produce};
use sim::rig::records::{broker, config, partition, partition_in, uuid};
use sim::rig::topic::{LOG, with_topic};

/// The responses to batches of two records each.
fn send(rig: &mut Rig, acks: i16, sequences: &[i32]) -> String {
    let sent = Vec::from_iter(sequences.iter().map(|sequence| produce(rig, acks, *sequence)));
    outcomes_of(rig, &sent)
}

#[test]
fn sequences_after_a_failed_batch_get_its_storage_error_until_retried_in_order() {
    for first in [0, 100, i32::MAX - 3] {
        let [a, b, c, d, gap] = [0, 2, 4, 6, 20].map(|delta| storage::batch::add_sequence(first, delta));
        let mut rig = with_topic(&[]);
        assert_eq!(send(&mut rig, 1, &[a]), "0@0");
        rig.fail_next(Kind::Write, LOG, Reason::NoDescriptor);
        assert_eq!(send(&mut rig, 1, &[b, c, a, b, d, c, d, gap]), "56@-1 56@-1 0@0 0@2 56@-1 0@4 0@6 45@-1");
    }
}

#[test]
fn later_sequences_get_out_of_order_sequence_number_if_a_failed_batch_is_not_retried_in_time() {
    let mut rig = with_topic(&[]);
    rig.fail_next(Kind::Write, LOG, Reason::NoRoom);
    assert_eq!(send(&mut rig, 1, &[0]), "56@-1");
    for expected in ["56@-1", "45@-1"] {
        rig.pass(20_000);
        assert_eq!(send(&mut rig, 1, &[2]), expected);
    }
}

#[test]
fn no_batch_overtakes_a_first_batch_that_got_a_replication_error() {
    for (leader, error) in [(1, 19), (2, 6)] {
        let mut rig = Rig::shards(&[]);
        rig.apply(&[
            broker(2, false),
            Record::Topic { name: "t".into(), id: uuid(1) },
            config(Resource::topic("t"), "min.insync.replicas", "2"),
            partition(1, 0, &[1, 2], &[leader], leader),
        ]);
        assert_eq!(send(&mut rig, -1, &[0]), format!("{error}@-1"));
        rig.apply(&[partition_in(6, 1, 0, &[1], &[1], 1)]);
        assert_eq!(send(&mut rig, -1, &[2, 0, 2]), format!("{error}@-1 0@0 0@2"));
    }
}

#[test]
fn failed_removal_of_a_deleted_partition_directory_is_logged_once_and_retried() {
    let mut rig = with_topic(&[("log.segment.delete.delay.ms", "1000")]);
    let is_left = |rig: &Rig| rig.names("").iter().any(|name| name.ends_with("-delete"));
    rig.apply(&[Record::RemoveTopic { id: uuid(1) }]);
    rig.pass(100);
    rig.fail_always(Kind::Change, "");
    rig.pass(20_000);
    assert_eq!((is_left(&rig), rig.lines("failed to remove deleted files")), (true, 1));
    rig.heal();
    rig.pass(6_000);
    assert!(!is_left(&rig));
}

#[test]
fn idle_logs_are_synced_after_the_topic_of_a_postponed_sync_is_deleted() {
    let mut rig = Rig::shards_of(sim::assemble::Shape { shards: 1, ..Default::default() });
    rig.topic("t", 1, 1);
    send(&mut rig, 1, &[0]);
    rig.fail_next(Kind::Sync, LOG, Reason::NoDescriptor);
    rig.pass(60_000);
    rig.until("the idle log's sync fails", |rig| rig.disk().faults_met() == 1);
    rig.apply(&[Record::RemoveTopic { id: uuid(1) }]);
    rig.topic("t", 2, 1);
    rig.pass(1_000);
    assert_eq!(send(&mut rig, 1, &[0]), "0@0");
    rig.pass(80_000);
    assert_eq!(rig.disk().durable_files().remove(&rig.path(LOG)), rig.read(LOG));
}
