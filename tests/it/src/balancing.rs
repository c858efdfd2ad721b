//! Data for a balance to move, the commands that move it, and what they leave behind.

use crate::binary;
use crate::cluster::{Cluster, eventually, poll, wait_until};
use crate::process::Process;
use protocol::records::BatchBuilder;
use protocol::{Offset, Timestamp};
use std::fs::File;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

pub const BALLAST: &str = "ballast.v1";
/// Options under which all moves start, and none of the ballast ends for half a minute.
pub const CRAWL: &str = "--throttle 10000 --moves-per-broker 100";

/// A running `corelog cluster` command.
#[derive(Debug)]
pub struct Tool {
    pub process: Process,
    output: PathBuf,
}

impl Tool {
    /// The disk of the test's machine may be nearly full, so by default there is no disk limit. A balance
    /// measures traffic only with `--measure`.
    pub fn start(cluster: &Cluster, words: &str) -> Self {
        let mut paths = (0..1000).map(|number| cluster[1].folder().join(&format!("tool-{number}.log")));
        let output = paths.find(|path| !path.exists()).expect("a free name");
        let file = File::create(&output).expect("a writable folder");
        let limit = if words.contains("--disk-limit") { "" } else { "--disk-limit 100" };
        let measures =
            !words.starts_with("balance") || words.contains("--measure") || words.contains("--no-load");
        let measure = if measures { "" } else { "--measure 0" };
        let line = format!("cluster {words} {limit} {measure} --bootstrap-server {}", cluster.brokers()[0]);
        let mut command = Command::new(binary());
        command.args(line.split_whitespace()).stdout(file.try_clone().expect("a descriptor")).stderr(file);
        Self { process: Process::start(&mut command), output }
    }

    pub fn wait_for(&self, text: &str) {
        wait_until(&format!("the tool prints {text:?}"), || self.printed().contains(text));
    }

    pub fn interrupt(&self) {
        assert!(crate::process::signal(self.process.id(), "INT"));
    }

    /// Waits for this exit code, and returns both output streams.
    pub fn finish(mut self, code: i32) -> String {
        let status = poll(Duration::from_mins(4), || self.process.try_wait().expect("it is a child"));
        assert_eq!(status.expect("the tool exits").code(), Some(code));
        self.printed()
    }

    fn printed(&self) -> String {
        std::fs::read_to_string(&self.output).unwrap_or_default()
    }
}

impl Drop for Tool {
    fn drop(&mut self) {
        println!("{}", self.printed());
    }
}

/// Creates a topic with four partitions of 4, 5, 6 and 7 MiB, which take several fetches to copy.
pub fn add_ballast(cluster: &Cluster) {
    cluster.create(BALLAST, 4, 3);
    let mut batch = BatchBuilder::new(Offset(0));
    batch.append(Timestamp(-1), None, Some(&vec![7; 512 << 10]), []);
    let batch = batch.finish();
    for (index, partition) in (0..).zip(cluster.wait_for(BALLAST, "it is in sync", |now| now.isr.len() == 3))
    {
        for _ in 0..2 * (4 + index) {
            eventually("the batch is appended", || {
                let mut connection = cluster.connect(cluster[partition.leader].address())?;
                connection.produce(BALLAST, index, &batch, &Default::default()).ok()
            });
        }
    }
}

/// Waits until the running brokers' replicas and leaders are within one of even, and returns their counts.
pub fn await_even(cluster: &Cluster) -> [Vec<usize>; 2] {
    eventually("replicas and leaders are even", || {
        let mut connection = cluster.connect(cluster.brokers()[0])?;
        let metadata = connection.metadata(None).ok()?;
        let all = || metadata.topics.iter().flat_map(|topic| &topic.partitions);
        let ids = || cluster.ids().filter(|id| cluster[*id].pid().is_some());
        let counts: [Vec<usize>; 2] = [
            ids().map(|id| all().filter(|now| now.replica_nodes.contains(&id)).count()).collect(),
            ids().map(|id| all().filter(|now| now.leader_id == id).count()).collect(),
        ];
        let is_even = counts.iter().all(|of| of.iter().all(|one| of.iter().all(|other| *one <= other + 1)));
        (is_even && all().all(|now| now.replica_nodes.len() == 3 && now.isr_nodes.len() == 3))
            .then_some(counts)
    })
}

/// Waits until no throttle is set, and nothing is recorded but removed brokers and their cordons.
pub fn await_no_throttle(cluster: &Cluster) {
    for entities in ["topics", "brokers", "brokers --entity-default"] {
        eventually(&format!("no throttle or record is left on {entities}"), || {
            let configs = cluster.tool("configs", &format!("--describe --entity-type {entities}")).ok()?;
            let configs = configs.replace("corelog.moves.cordon/", "").replace("corelog.moves.removed/", "");
            (!configs.contains("throttled") && !configs.contains("corelog.moves.")).then_some(())
        });
    }
}
