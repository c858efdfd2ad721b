//! The torn tail of a power loss: where it is truncated, and what counts as evidence of one.

use protocol::client::create_topics::{CreatableTopic, CreateTopicsRequest};
use sim::assemble::Shape;
use sim::faults::Kind;
use sim::rig::Rig;
use sim::rig::pairs::{outcome_of, produce, produce_at};
use sim::rig::records::partition_in;
use sim::rig::topic::{LOG, fetch, with_topic};
use storage::Disk;

const RECOVERY_POINTS: &str = "recovery-point-offset-checkpoint";

/// Writes four batches of two records, and zeroes the end of the second.
fn tear(rig: &mut Rig) {
    for sequence in [0, 2, 4, 6] {
        assert_eq!(send(rig, sequence), format!("0@{sequence}"));
    }
    let size = rig.read(LOG).expect("it was written").len() / 4;
    zero_before(rig, LOG, 2 * size);
}

fn zero_before(rig: &Rig, name: &str, end: usize) {
    let mut bytes = rig.read(name).expect("it was written");
    bytes[end - 10..end].fill(0);
    rig.write(name, &bytes);
}

fn send(rig: &mut Rig, sequence: i32) -> String {
    let sent = produce(rig, 1, sequence);
    outcome_of(rig, sent)
}

fn reboot(rig: &mut Rig) {
    rig.is_rebooted = true;
    rig.restart();
}

/// A node with its quorum, and the topic `t`.
fn node(own_metadata_dir: bool) -> Rig {
    let mut rig = Rig::node(Shape { own_metadata_dir, ..Shape::default() });
    let topic =
        CreatableTopic { name: "t".into(), num_partitions: 1, replication_factor: 1, ..Default::default() };
    rig.request(7, &CreateTopicsRequest { topics: vec![topic], timeout_ms: 1000, validate_only: false });
    rig.pass(100);
    rig
}

#[test]
fn a_power_loss_truncates_at_the_torn_batch_and_its_retry_is_appended() {
    let mut rig = with_topic(&[]);
    tear(&mut rig);
    // The high watermark runs ahead of the disk.
    rig.write("replication-offset-checkpoint", b"0\n1\nt 0 8\n");
    reboot(&mut rig);
    assert_eq!(rig.lines("repaired log"), 1, "{:?}", rig.seen().lines);
    assert_eq!([2, 4, 6].map(|sequence| send(&mut rig, sequence)), ["0@2", "0@4", "0@6"]);
    assert_eq!(fetch(&mut rig, 0, 1 << 20), "0: 0 2 4 6");
}

#[test]
fn a_power_loss_truncates_only_above_a_known_recovery_point() {
    let torn = "0: 0";
    let kept = "0: 4 6";
    for (checkpoint, from, batches) in [
        (Some("0\n1\nt 0 2\n"), 0, torn),
        (Some("0\n1\nother 0 8\n"), 0, torn),
        (Some("0\n1\nt 0 3\n"), 4, kept),
        (Some("garbage"), 4, kept),
        (Some(""), 4, kept),
        (None, 4, kept),
    ] {
        let mut rig = with_topic(&[]);
        tear(&mut rig);
        match checkpoint {
            Some(text) => rig.write(RECOVERY_POINTS, text.as_bytes()),
            None => rig.disk().remove_file(&rig.path(RECOVERY_POINTS)).unwrap(),
        }
        reboot(&mut rig);
        assert_eq!(rig.lines("found corrupt batches"), usize::from(batches == kept), "{checkpoint:?}");
        assert_eq!(fetch(&mut rig, from, 1 << 20), batches, "{checkpoint:?}");
        let is_empty = rig.read(RECOVERY_POINTS).is_some_and(|text| text == b"0\n0\n");
        assert!(!is_empty, "{checkpoint:?}: a second power loss would truncate synced records");
    }
}

#[test]
fn a_lost_recovery_point_checkpoint_is_not_written_again_before_all_logs_are_open() {
    for checkpoint in ["garbage", ""] {
        let mut rig = with_topic(&[]);
        rig.topic("u", 2, 1);
        tear(&mut rig);
        rig.write(RECOVERY_POINTS, checkpoint.as_bytes());
        rig.hold().jobs = true;
        rig.restart();
        rig.fail_always(Kind::Read, LOG);
        rig.run_jobs();
        rig.pass(6_000);
        assert_eq!(rig.text("replication-offset-checkpoint"), "0\n1\nu 0 0\n", "only `u` is open");
        assert_eq!(rig.text(RECOVERY_POINTS), "", "{checkpoint:?}");
        reboot(&mut rig);
        assert_eq!(fetch(&mut rig, 4, 1 << 20), "0: 4 6", "{checkpoint:?}");
        rig.pass(6_000);
        assert_eq!(rig.text(RECOVERY_POINTS), "0\n2\nt 0 8\nu 0 0\n", "{checkpoint:?}");
    }
}

#[test]
fn a_torn_segment_takes_the_later_ones_with_it_and_earlier_leader_epochs_stay() {
    let mut rig = with_topic(&[("log.roll.ms", "100")]);
    let mut stale_epochs = None;
    for number in 0..5 {
        rig.apply(&[partition_in(5 + number, 1, 0, &[1], &[1], 1)]);
        let sent = produce_at(&mut rig, 1, 2 * number, 1_700_000_000_000 + 1_000 * i64::from(number));
        assert_eq!(outcome_of(&mut rig, sent), format!("0@{}", 2 * number));
        stale_epochs.get_or_insert_with(|| rig.text("t-0/leader-epoch-checkpoint"));
    }
    rig.write("t-0/leader-epoch-checkpoint", stale_epochs.unwrap_or_default().as_bytes());
    let torn = "t-0/00000000000000000006.log";
    zero_before(&rig, torn, rig.read(torn).expect("it has rolled").len());
    reboot(&mut rig);
    let epochs = rig.text("t-0/leader-epoch-checkpoint");
    assert!(epochs.contains("5 0\n6 2\n7 4\n") && !epochs.contains("8 6"), "{epochs}");
    assert_eq!(rig.read("t-0/00000000000000000008.log"), None);
    assert_eq!(send(&mut rig, 6), "0@6");
}

#[test]
fn a_tear_across_the_log_start_offset_leaves_no_hole() {
    let mut rig = with_topic(&[]);
    tear(&mut rig);
    rig.write("log-start-offset-checkpoint", b"0\n1\nt 0 3\n");
    reboot(&mut rig);
    assert_eq!(send(&mut rig, 0), "0@3");
    assert_eq!(fetch(&mut rig, 3, 1 << 20), "0: 3");
}

#[test]
fn a_start_that_fails_to_recover_a_log_leaves_the_torn_tail_to_the_next() {
    for own_metadata_dir in [false, true] {
        let mut rig = node(own_metadata_dir);
        tear(&mut rig);
        rig.is_rebooted = true;
        rig.restart_failing(Kind::Change, "t-0");
        rig.until("loaded logs", |rig| rig.running().logs_open);
        rig.heal();
        rig.restart();
        assert_eq!(send(&mut rig, 2), "0@2");
        assert_eq!(fetch(&mut rig, 0, 1 << 20), "0: 0 2");
    }
}

#[test]
fn a_volume_that_returns_without_a_reboot_is_truncated_at_its_tear() {
    let mut rig = node(false);
    tear(&mut rig);
    rig.restart();
    assert_eq!(send(&mut rig, 2), "0@2");
    assert_eq!(fetch(&mut rig, 0, 1 << 20), "0: 0 2");
}

#[test]
fn a_start_on_a_full_disk_does_not_hide_the_next_power_loss() {
    let mut rig = node(false);
    rig.stop();
    rig.restart_failing(Kind::Write, ".lock");
    rig.until_ready();
    rig.heal();
    tear(&mut rig);
    reboot(&mut rig);
    assert_eq!(rig.lines("found corrupt batches"), 0);
    assert_eq!(send(&mut rig, 2), "0@2");
}
