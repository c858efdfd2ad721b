//! A tiered topic between Apache Kafka and the tested binary, on the objects of Kafka's `LocalTieredStorage`.
//!
//! `handover` passes one directory and its store from Kafka to the binary and back. `mixed` runs one broker
//! of each, and moves the topic and `__remote_log_metadata` between them, so that each is a new follower of
//! the other and reads and writes its metadata. After every change of leader, the new one must respond as the
//! old one did. `moves` and `moves-mixed` balance tiered topics under a share group.

mod moves;
mod responses;

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::process::Command;

use it::cluster::{BOTH, BROKER, eventually};
use it::tiered::{EARLIEST_LOCAL, LATEST_TIERED, METADATA_TOPIC, TOPIC, Tiered};
use protocol::Offset;

use crate::here;
use crate::host::Broker::{self, Corelog};
use crate::report::Report;
use responses::Responses;

/// The ids of the brokers in `mixed`.
const KAFKA: i32 = 1;
const CORELOG: i32 = 2;

/// Runs the named scenarios, or all. Returns how many failed.
pub fn run(only: &[&str], is_full: bool) -> u32 {
    let mut report = Report::new("tiered");
    let mut check = |name: &str,
                     title: &str,
                     roles: &[&'static str],
                     settings: &[(&str, &str)],
                     scenario: &dyn Fn(&mut Tiered)| {
        if !only.is_empty() && !only.contains(&name) {
            return;
        }
        report.check(title, || {
            let jar = plugin_jar()?;
            let settings = [settings, &[("remote.log.storage.manager.class.path", jar.as_str())]].concat();
            let run = || scenario(&mut Tiered::format(&format!("tiered-{name}"), roles, &settings));
            catch_unwind(AssertUnwindSafe(run)).map(|()| String::new()).map_err(|_| "see above".to_owned())
        });
    };
    check("handover", "a tiered topic goes from Kafka to Corelog and back", &[BOTH], &[], &|it| {
        handover(it, is_full)
    });
    check(
        "mixed",
        "leaders and new followers of either kind share the remote tier",
        &[BOTH, BROKER],
        &[],
        &mixed,
    );
    for (name, title, first) in [
        ("moves", "tiered topics and share groups lose nothing while they move", Corelog),
        ("moves-mixed", "tiered topics and share groups move off and onto Kafka", Broker::KAFKA),
    ] {
        check(name, title, &[BOTH, BROKER, BROKER, BROKER], &moves::settings(), &|it| moves::run(it, first));
    }
    report.close()
}

/// With `is_full` the handover is repeated, with kills and remote retention.
fn handover(tiered: &mut Tiered, is_full: bool) {
    start(tiered, 1, Broker::KAFKA);
    tiered.create_topic();
    let (batch, offset) = tiered.write_idempotently();
    tiered.write_and_tier();
    let mut log_start = Offset::ZERO;
    for (round, broker) in [Corelog, Broker::KAFKA, Corelog, Broker::KAFKA]
        .into_iter()
        .take(if is_full { 4 } else { 2 })
        .enumerate()
    {
        let responses = Responses::record(tiered);
        if round < 2 {
            tiered.cluster[1].stop();
        } else {
            tiered.cluster[1].kill();
        }
        start(tiered, 1, broker);
        responses.compare(tiered);
        if log_start == Offset::ZERO {
            assert_eq!(tiered.produce(&batch, None), offset, "a retried batch is recognised");
        }
        tiered.write_and_tier();
        tiered.verify(log_start);
        tiered.inspect();
        // Each broker deletes remote segments that the other has copied.
        if is_full && (1..3).contains(&round) {
            log_start = tiered.expire_oldest();
        }
    }
    tiered.delete_topic();
}

fn mixed(tiered: &mut Tiered) {
    start(tiered, KAFKA, Broker::KAFKA);
    tiered.create_topic();
    start(tiered, CORELOG, Corelog);
    for (metadata_leader, starts_at_last_tiered) in [(KAFKA, false), (CORELOG, true)] {
        tiered.reassign(METADATA_TOPIC, &[metadata_leader]);
        let (batch, offset) = tiered.write_idempotently();
        tiered.write_and_tier();
        let setting = format!("follower.fetch.last.tiered.offset.enable={starts_at_last_tiered}");
        let args = format!("--alter --entity-type brokers --entity-default --add-config {setting}");
        tiered.cluster.tool("configs", &args).unwrap_or_else(|printed| panic!("{printed}"));
        for (old, new) in [(KAFKA, CORELOG), (CORELOG, KAFKA)] {
            add_replica(tiered, old, new, starts_at_last_tiered);
            let responses = Responses::record(tiered);
            tiered.reassign(TOPIC, &[new, old]);
            responses.compare(tiered);
            // Deduplication is checked only on Corelog, because Kafka 4.4.0 deletes the producer snapshot
            // that it has just fetched from remote storage.
            if new == CORELOG {
                assert_eq!(tiered.produce(&batch, None), offset, "a retried batch is recognised");
            }
            tiered.write_and_tier();
            tiered.reassign(TOPIC, &[new]);
            tiered.verify(Offset::ZERO);
        }
    }
    tiered.inspect();
    for (old, new) in [(KAFKA, CORELOG), (CORELOG, KAFKA)] {
        tiered.write_and_tier();
        let log_start = tiered.expire_oldest();
        tiered.reassign(TOPIC, &[old, new]);
        tiered.reassign(TOPIC, &[new]);
        tiered.verify(log_start);
    }
    tiered.inspect();
    tiered.delete_topic();
}

/// The new replica copies only the leader's local log, or only the part of it that is not in the store yet
/// (KIP-1023). Its local retention must then delete the segments that the leader uploads.
fn add_replica(tiered: &mut Tiered, leader: i32, follower: i32, starts_at_last_tiered: bool) {
    eventually("the former replica is deleted", || tiered.local_segments(follower).is_empty().then_some(()));
    tiered.configure("local.retention.bytes=-2");
    tiered.write();
    let local_start = tiered.offset(EARLIEST_LOCAL);
    let pending = tiered.offset(LATEST_TIERED).plus(1);
    assert!(Offset::ZERO < local_start && local_start < pending, "{local_start} {pending}");
    tiered.reassign(TOPIC, &[leader, follower]);
    assert_eq!(tiered.local_segments(follower)[0], if starts_at_last_tiered { pending } else { local_start });
    tiered.configure("local.retention.bytes=1");
    tiered.write_and_tier();
}

fn start(tiered: &mut Tiered, id: i32, broker: Broker) {
    let cluster = &mut tiered.cluster;
    if broker == Corelog {
        return cluster.start([id]);
    }
    broker.start(&mut cluster[id]);
    eventually("Kafka serves", || {
        let mut connection = cluster.connect(cluster[id].address())?;
        connection.metadata(None).ok()?.brokers.iter().any(|broker| broker.node_id == id).then_some(())
    });
}

/// The jar with `LocalTieredStorage`, which comes with Kafka's own tests.
fn plugin_jar() -> Result<String, String> {
    let output = Command::new(here().join("peer/kafka-tests/run"))
        .arg("plugin")
        .output()
        .map_err(|e| e.to_string())?;
    if !output.status.success() {
        return Err(String::from_utf8_lossy(&output.stderr).into_owned());
    }
    Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}
