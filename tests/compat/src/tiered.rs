//! A tiered topic between Apache Kafka and the tested binary, on the objects of Kafka's `LocalTieredStorage`.
//!
//! `handover` passes one directory and its store from Kafka to the binary and back. `mixed` runs one broker of each, and moves the
//! topic and `__remote_log_metadata` between them, so that each is a new follower of the other and reads and writes its metadata.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::process::Command;

use it::cluster::{BOTH, BROKER, eventually};
use it::tiered::{METADATA_TOPIC, TOPIC, Tiered};
use protocol::Offset;

use crate::cluster::kafka_tool;
use crate::here;
use crate::host::Broker::{self, Corelog, Kafka};
use crate::report::Report;

/// Runs those that are named, or both. Returns how many failed.
pub fn run(only: &[&str]) -> u32 {
    let mut report = Report::new("tiered");
    let scenarios = [
        ("handover", "a tiered topic goes from Kafka to Corelog and back", handover as fn(&str)),
        ("mixed", "leaders and new followers of either kind share the remote tier", mixed),
    ];
    for (_, title, scenario) in scenarios.iter().filter(|(name, ..)| only.is_empty() || only.contains(name)) {
        report.check(title, || {
            let jar = plugin_jar()?;
            catch_unwind(AssertUnwindSafe(|| scenario(&jar)))
                .map(|()| String::new())
                .map_err(|_| "see above".to_owned())
        });
    }
    report.close()
}

fn handover(jar: &str) {
    let mut tiered =
        Tiered::format("tiered-handover", &[BOTH], &[("remote.log.storage.manager.class.path", jar)]);
    start(&mut tiered, 1, Kafka);
    tiered.create_topic();
    tiered.write_and_tier();
    let mut log_start = Offset::ZERO;
    for (broker, is_killed, expires) in
        [(Corelog, false, false), (Kafka, false, true), (Corelog, true, true), (Kafka, true, false)]
    {
        if is_killed {
            tiered.cluster[1].kill();
        } else {
            tiered.cluster[1].stop();
        }
        start(&mut tiered, 1, broker);
        // Kafka makes a log start durable only with its next checkpoint, and otherwise finds it again in the metadata.
        eventually("the log start is known", || {
            (tiered.offset(it::tiered::EARLIEST) == log_start).then_some(())
        });
        tiered.verify(log_start);
        tiered.write_and_tier();
        tiered.verify(log_start);
        // Each deletes segments that the other has copied.
        if expires {
            log_start = tiered.expire_oldest();
        }
    }
    tiered.delete_topic();
}

fn mixed(jar: &str) {
    let mut tiered =
        Tiered::format("tiered-mixed", &[BOTH, BROKER], &[("remote.log.storage.manager.class.path", jar)]);
    start(&mut tiered, 1, Kafka);
    tiered.create_topic();
    tiered.write_and_tier();
    start(&mut tiered, 2, Corelog);
    for (metadata_leader, leader) in [(1, 2), (1, 1), (2, 2), (2, 1), (1, 2)] {
        tiered.reassign(METADATA_TOPIC, metadata_leader);
        tiered.reassign(TOPIC, leader);
        tiered.verify(Offset::ZERO);
        tiered.write_and_tier();
        tiered.verify(Offset::ZERO);
    }
    let log_start = tiered.expire_oldest();
    for leader in [1, 2] {
        tiered.reassign(TOPIC, leader);
        tiered.verify(log_start);
    }
    tiered.delete_topic();
}

fn start(tiered: &mut Tiered, id: i32, broker: Broker) {
    let cluster = &mut tiered.cluster;
    if broker == Corelog {
        return cluster.start([id]);
    }
    let mut command = kafka_tool("4.4.0");
    command.args(["run-class", "kafka.Kafka"]).arg(cluster[id].properties()).env("LEVEL", "INFO");
    cluster[id].start_program(command, |_| {});
    eventually("Kafka serves", || {
        let mut connection = cluster.connect(cluster[id].address())?;
        connection.metadata(None).ok()?.brokers.iter().any(|broker| broker.node_id == id).then_some(())
    });
}

/// The jar with `LocalTieredStorage`, which comes with Kafka's own tests.
fn plugin_jar() -> Result<String, String> {
    let output =
        Command::new(here().join("peer/kafka-tests/run")).arg("libs").output().map_err(|e| e.to_string())?;
    if !output.status.success() {
        return Err(String::from_utf8_lossy(&output.stderr).into_owned());
    }
    Ok(format!("{}/kafka-storage-4.4.0-test-fixtures.jar", String::from_utf8_lossy(&output.stdout).trim()))
}
