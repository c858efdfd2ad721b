//! Kafka's own console tools against three nodes, of which one restarts: each line they print is the line
//! they printed against three nodes of Apache Kafka 4.4.0. `compat tools record cluster` records the scripts.

use crate::here;
use crate::report::Report;
use it::cluster::{BOTH, Cluster, Voters, eventually};
use it::folder::Folder;
use it::probe;
use it::script::{self, Runner};
use std::process::Command;

/// `kafka` is the script that runs Kafka's programs.
pub fn run(report: &mut Report, kafka: &str, is_recording: bool) {
    let settings =
        [("auto.leader.rebalance.enable", "false"), ("log.cleaner.dedupe.buffer.size", "16777216")];
    let mut cluster = Cluster::format("tools", &[BOTH; 3], Voters::Static, &settings);
    let start = |cluster: &mut Cluster, ids: &[i32]| {
        if !is_recording {
            return cluster.start(ids.iter().copied());
        }
        for &id in ids {
            let mut command = Command::new(kafka);
            command.args(["tool", "run-class", "kafka.Kafka"]).arg(cluster[id].properties());
            cluster[id].start_program(command, |_| {});
        }
        for address in cluster.brokers() {
            eventually("the node serves", || probe::serves(address).then_some(()));
        }
    };
    let folder = Folder::new("tools");
    let mut words = vec![("BOOT", cluster[1].address().to_string())];
    for (id, (quorum, data)) in (1..).zip([("QUORUM1", "DATA1"), ("QUORUM2", "DATA2"), ("QUORUM3", "DATA3")])
    {
        words.push((quorum, cluster[id].controller().port().to_string()));
        words.push((data, cluster[id].data().display().to_string()));
    }
    let runner = Runner { program: &["timeout", "60", kafka, "tool"], folder: &folder, words: &words, plain };
    let mut run_program = |name: &str| {
        let file = here().join(format!("tools-cluster/{name}.txt"));
        report.check(&format!("cluster {name}"), || {
            if is_recording {
                script::record(&file, &runner);
                return Ok("recorded".to_owned());
            }
            script::compare(&file, &runner).map_or(Ok(String::new()), Err)
        });
    };
    start(&mut cluster, &[1, 2, 3]);
    run_program("1-whole");
    cluster[3].stop();
    cluster.wait_for("t", "it has left", |partition| partition.isr.len() == 2);
    run_program("2-one-down");
    start(&mut cluster, &[3]);
    cluster.wait_for("t", "it is back", |partition| partition.isr.len() == 3);
    run_program("3-back");
    cluster.wait_for("u", "it is moved", |partition| partition.replicas == [3, 2]);
    run_program("4-moved");
}

/// Also masks the quorum leader, the follower lag and the ISR order.
fn plain(line: &str) -> Option<String> {
    if line.starts_with("Leader") || line.starts_with("MaxFollowerLag") {
        return line.split_once(':').map(|(name, _)| format!("{name}: N"));
    }
    if line.trim_end().ends_with("\tFollower") {
        return it::tools::plain(&line.replace("Follower", "Leader"))
            .map(|row| row.replace("Leader", "Follower"));
    }
    let cell = |cell: &str| {
        let Some(ids) = cell.strip_prefix("Isr: ") else { return cell.to_owned() };
        let mut ids: Vec<&str> = ids.split(',').collect();
        ids.sort_unstable();
        format!("Isr: {}", ids.join(","))
    };
    it::tools::plain(&line.split('\t').map(cell).collect::<Vec<_>>().join("\t"))
}
