//! DeleteRecords: advancing the log start offset, errors, and durability.

use metadata::records::Resource;
use protocol::client::delete_records::DeleteRecordsResponse;
use sim::disk::Crash;
use sim::faults::Kind;
use sim::rig::Rig;
use sim::rig::clients::Sent;
use sim::rig::delete_records::{fetched, request};
use sim::rig::records::config;
use storage::Disk;

/// Ten records in partition 0 of `t`.
fn ten() -> Rig {
    let mut rig = Rig::shards(&[]);
    rig.topic("t", 1, 2);
    (0..10).for_each(|_| rig.produce("t", 0, 1_700_000_000_000));
    rig
}

/// The index, error code and low watermark of each partition.
fn shown(response: &DeleteRecordsResponse<'_>) -> Vec<(i32, i16, i64)> {
    let rows = response.topics.iter().flat_map(|topic| &topic.partitions);
    rows.map(|row| (row.partition_index, row.error_code, row.low_watermark)).collect()
}

fn delete(rig: &mut Rig, topic: &'static str, rows: &[(i32, i64)]) -> Vec<(i32, i16, i64)> {
    let versions = [0, 1, 2].map(|version| shown(&rig.request(version, &request(topic, rows))));
    assert!(versions.iter().all(|other| *other == versions[0]), "{versions:?}");
    versions[0].clone()
}

#[test]
fn delete_records_advances_the_log_start_offset() {
    let mut rig = ten();
    assert_eq!(delete(&mut rig, "t", &[(0, 3), (1, 0)]), [(0, 0, 3), (1, 0, 0)]);
    assert_eq!((fetched(&mut rig, 2).0, fetched(&mut rig, 3)), (1, (0, 3)));
    assert_eq!(delete(&mut rig, "t", &[(0, 1)]), [(0, 0, 3)], "it never goes back");
    assert_eq!(delete(&mut rig, "t", &[(0, 5), (0, 4)]), [(0, 0, 4)], "the last one counts");
    assert_eq!(delete(&mut rig, "t", &[(0, -1)]), [(0, 0, 10)], "the high watermark");
}

#[test]
fn delete_records_rejects_invalid_requests() {
    let mut rig = ten();
    assert_eq!(delete(&mut rig, "t", &[(0, 11), (1, -2), (2, 0)]), [(0, 1, -1), (1, 1, -1), (2, 3, -1)]);
    assert_eq!(delete(&mut rig, "u", &[(0, 0)]), [(0, 3, -1)]);
    rig.topic("__consumer_offsets", 2, 1);
    assert_eq!(delete(&mut rig, "__consumer_offsets", &[(0, 0)]), [(0, 17, -1)]);
    for (policy, code) in [("compact", 44), ("compact,delete", 0)] {
        rig.apply(&[config(Resource::topic("t"), "cleanup.policy", policy)]);
        assert_eq!(delete(&mut rig, "t", &[(0, 2)])[0].1, code, "{policy}");
    }
}

#[test]
fn deleted_records_do_not_reappear() {
    for crash in [Crash::Process, Crash::Machine] {
        let mut rig = ten();
        rig.disk().sync_below(&rig.path("")).expect("a sound disk");
        assert_eq!(delete(&mut rig, "t", &[(0, 7)]), [(0, 0, 7)]);
        rig.restart_after(crash);
        assert_eq!((fetched(&mut rig, 6).0, fetched(&mut rig, 7)), (1, (0, 7)));
    }
}

#[test]
fn delete_records_responds_once_the_log_start_is_durable() {
    let mut rig = ten();
    rig.hold().jobs = true;
    let sent: Sent<DeleteRecordsResponse<'_>> = rig.send(2, &request("t", &[(0, 7)]));
    let again = rig.send(2, &request("t", &[(0, 7)]));
    rig.pass(100);
    assert!(rig.take_response(sent).is_none());
    rig.run_jobs();
    for sent in [sent, again] {
        assert_eq!(rig.take_response(sent).map(|response| shown(&response)), Some(vec![(0, 0, 7)]));
    }
}

#[test]
fn delete_records_rewrites_no_unchanged_checkpoint() {
    let mut rig = ten();
    assert_eq!(delete(&mut rig, "t", &[(0, 1)]), [(0, 0, 1)]);
    for name in ["recovery-point", "replication", "cleaner"] {
        rig.fail_always(Kind::NewFile, &format!("{name}-offset-checkpoint.tmp"));
    }
    assert_eq!(delete(&mut rig, "t", &[(0, 7)]), [(0, 0, 7)]);
    assert_eq!(rig.disk().faults_met(), 0);
}

#[test]
fn delete_records_waits_for_a_checkpoint_that_cannot_be_written_yet() {
    let mut rig = ten();
    rig.fail_always(Kind::NewFile, "");
    let sent = rig.send(2, &request("t", &[(0, 7)]));
    rig.pass(1_300);
    assert_eq!(rig.take_response(sent).map(|it| shown(&it)), Some(vec![(0, 7, 7)]), "it times out");
    assert_eq!(fetched(&mut rig, 7), (0, 7));
    let sent = rig.send(2, &request("t", &[(0, 8)]));
    rig.pass(400);
    assert!(rig.take_response(sent).is_none());
    rig.heal();
    rig.pass(300);
    assert_eq!(rig.take_response(sent).map(|it| shown(&it)), Some(vec![(0, 0, 8)]));
    rig.restart_after(Crash::Process);
    assert_eq!(fetched(&mut rig, 8), (0, 8));
}

#[test]
fn the_log_start_offset_survives_a_corrupt_checkpoint() {
    // The second case has the `leader-epoch-checkpoint` that Kafka writes after losing that file. The log
    // start offset must not be derived from its first entry.
    for (epochs, start) in [(None, 7), (Some(b"0\n1\n6 10\n"), 0)] {
        let mut rig = ten();
        assert_eq!(delete(&mut rig, "t", &[(0, 7)]), [(0, 0, 7)]);
        rig.write("log-start-offset-checkpoint", b"junk");
        // Kafka leaves no backup copy of the checkpoint.
        rig.write("log-start-offset-checkpoint.tmp", b"");
        epochs.into_iter().for_each(|text| rig.write("t-0/leader-epoch-checkpoint", text));
        for _ in 0..2 {
            rig.restart();
            assert_eq!(fetched(&mut rig, 7), (0, start));
        }
    }
}

/// The restart begins a leader epoch at the log start, so `leader-epoch-checkpoint` no longer shows that
/// records were deleted.
#[test]
fn a_log_start_offset_at_an_epoch_boundary_survives_a_lost_checkpoint() {
    for text in [&b"junk"[..], b"", b"0\n", b"0\n1\n"] {
        let mut rig = ten();
        assert_eq!(delete(&mut rig, "t", &[(0, 10)]), [(0, 0, 10)]);
        rig.restart();
        rig.write("t-0/leader-epoch-checkpoint", b"0\n1\n6 10\n");
        rig.write("log-start-offset-checkpoint", text);
        for _ in 0..2 {
            rig.restart();
            assert_eq!(fetched(&mut rig, 10), (0, 10), "{text:?}");
        }
    }
}

#[test]
fn a_backup_log_start_checkpoint_is_ignored_if_the_leader_epochs_contradict_it() {
    let mut rig = ten();
    rig.write("log-start-offset-checkpoint", b"junk");
    rig.write("log-start-offset-checkpoint.tmp", b"0\n1\nt 0 7\n");
    rig.restart();
    assert_eq!(fetched(&mut rig, 0), (0, 0));
}

#[test]
fn a_corrupt_log_start_offset_checkpoint_does_not_empty_a_cleanly_closed_log() {
    for (written, start, raised, repaired) in [(3, 3, 0, 0), (7, 7, 1, 0), (30, 3, 0, 1)] {
        let mut rig = ten();
        assert_eq!(delete(&mut rig, "t", &[(0, 3)]), [(0, 0, 3)]);
        rig.stop();
        rig.write("log-start-offset-checkpoint", format!("0\n1\nt 0 {written}\n").as_bytes());
        rig.restart();
        assert_eq!(fetched(&mut rig, start), (0, start));
        assert_eq!(rig.lines("raised log start offset to its checkpoint"), raised);
        assert_eq!(rig.lines("repaired log partition=t-0 epoch="), repaired);
        rig.restart();
        assert_eq!(fetched(&mut rig, start), (0, start), "after a kill too");
    }
}
