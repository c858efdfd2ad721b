//! The soak test: real clients on three secured nodes with tiered topics, through cycles of every fault.
//!
//! Invariants:
//! - after each fault all replicas return to the ISR, and the transactional producers and the share group
//!   make progress;
//! - node 1 is paused and its disks fill up, but it never restarts, so that a leak in it adds up.

mod alarms;
mod faults;
pub mod healthy;
mod mixed;
pub mod upgrade;
mod usage;

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use it::cluster::{BOTH, Cluster, Voters, eventually};
use it::folder::Folder;
use it::mount::Mount;
use protocol::Rng;

use super::evidence::Evidence;
use super::{deployment, security};
use crate::client_history;
use crate::programs::RunningProgram;
use crate::report::Report;
use crate::secured::append;
use usage::Usage;

/// Segments are small and delays short, so that every kind of file is deleted many times within a run.
const SETTINGS: &str = "\
corelog.shards=4
broker.session.timeout.ms=6000
controller.quorum.fetch.timeout.ms=3000
remote.log.storage.system.enable=true
remote.log.storage.manager.class.name=org.apache.kafka.server.log.remote.storage.LocalTieredStorage
remote.log.metadata.manager.listener.name=NODES
remote.log.manager.task.interval.ms=1000
rlmm.config.remote.log.metadata.topic.num.partitions=3
share.coordinator.state.topic.num.partitions=3
share.coordinator.state.topic.prune.interval.ms=5000
share.coordinator.cold.partition.snapshot.interval.ms=5000
group.share.delivery.count.limit=10
log.retention.check.interval.ms=1000
log.initial.task.delay.ms=1000
log.segment.delete.delay.ms=1000
log.cleaner.min.compaction.lag.ms=0
offsets.topic.segment.bytes=1048576
transaction.state.log.segment.bytes=1048576
";
const TIERED: &str = "remote.storage.enable=true,segment.ms=20000,local.retention.ms=5000";
/// All topics of the clients. Each truncation rolls a segment, so one without local retention gains files.
const TIERED_TOPICS: [&str; 6] = [
    "history",
    "history-librdkafka",
    "jobs",
    "telemetry.raw",
    "telemetry.aggregated",
    "telemetry.poison-pills",
];
/// The last program reports no progress, and checks its output at the end.
const PROGRAMS: [&str; 4] =
    ["history endless", "history-librdkafka endless", "queue", "pipeline consumer endless"];
const DISK_MIB: u32 = 256;

/// The fields are dropped in this order.
struct Soak {
    clients: Vec<RunningProgram>,
    evidence: Evidence,
    cluster: Cluster,
    /// The log dirs of each node. The first also holds the metadata log.
    disks: Vec<[Mount; 2]>,
    store: Folder,
    rng: Rng,
}

/// Returns how many checks failed.
pub fn run() -> u32 {
    let number = |name, default| std::env::var(name).map_or(default, |it| it.parse().expect("a number"));
    let seconds = number("SOAK_SECONDS", 1500);
    let seed = number("SOAK_SEED", 1);
    let mut report = Report::new("soak");
    report.check("nothing is lost or stuck, and memory, descriptors and files level off", || {
        std::panic::catch_unwind(|| {
            Soak::start("soak", &it::binary(), |_| {}, seed)?.run(Duration::from_secs(seconds))
        })
        .unwrap_or(Err("see above".into()))
    });
    report.close()
}

impl Soak {
    /// Formats and starts the nodes with `binary`. `configure` may override the soak's settings.
    fn start(name: &str, binary: &Path, configure: fn(&Cluster), seed: u64) -> Result<Self, String> {
        let store = Folder::new("soak-store");
        let mut cluster = Cluster::format(name, &[BOTH; 3], Voters::Static, &deployment::SETTINGS);
        security::configure(&mut cluster);
        cluster.ids().for_each(|id| cluster[id].set_binary(binary));
        let mut disks = Vec::new();
        for node in cluster.ids().map(|id| &cluster[id]) {
            let mount = || Mount::new("soak-disk", DISK_MIB).ok_or("cannot mount a tmpfs");
            let pair = [mount()?, mount()?];
            let dirs = pair.each_ref().map(|disk| disk.at.join("data").display().to_string()).join(",");
            append(node, &format!("{SETTINGS}log.dirs={dirs}\nrsm.config.dir={}\n", store.path().display()));
            let id = it::node::CLUSTER_ID;
            let file = node.properties().display();
            it::cluster::run_binary(binary, &format!("storage format -t {id} -c {file}"))?;
            disks.push(pair);
        }
        configure(&cluster);
        let files =
            cluster.ids().zip(&disks).map(|(id, pair)| (cluster[id].log_file(), pair[0].at.join("data")));
        let evidence = Evidence::new(name, files);
        let mut soak = Self { clients: Vec::new(), evidence, cluster, disks, store, rng: Rng::new(seed) };
        soak.cluster.start(1..=3);
        soak.await_recovery();

        let (brokers, env) = security::add_users(&soak.cluster);
        let bootstrap = Vec::from_iter(brokers.iter().map(ToString::to_string)).join(",");
        soak.admin("configs", "--alter --group workers --add-config share.auto.offset.reset=earliest");
        for program in PROGRAMS {
            let mut words = Vec::from_iter(program.split(' ').map(str::to_owned));
            let name = std::mem::replace(&mut words[0], bootstrap.clone());
            let client = RunningProgram::start(&name, &words, &env)?;
            soak.evidence.client_errors.push(Arc::clone(&client.errors));
            soak.clients.push(client);
        }
        for topic in TIERED_TOPICS {
            soak.admin("configs", &format!("--alter --topic {topic} --add-config {TIERED}"));
        }
        soak.await_recovery();
        Ok(soak)
    }

    fn run(mut self, duration: Duration) -> Result<String, String> {
        let start = Instant::now();
        let mut samples = Vec::new();
        for (name, inject) in faults::CYCLE.iter().cycle().take_while(|_| start.elapsed() < duration) {
            self.evidence.note(name);
            inject(&mut self);
            self.await_recovery();
            let sample = [1, 2, 3].map(|id| Usage::of(&self.cluster[id], &self.disks[id as usize - 1]));
            for (id, usage) in (1..).zip(sample) {
                println!("{:>5} s  {name:<14} node {id}: {usage}", start.elapsed().as_secs());
            }
            samples.push(sample);
        }

        let mut remarks = vec![format!("{} faults", samples.len())];
        remarks.extend(self.finish_clients()?);
        for node in 0..3 {
            usage::check_level(&Vec::from_iter(samples.iter().map(|sample| sample[node])))
                .map_err(|error| format!("node {}: {error}", node + 1))?;
        }
        self.evidence.discard();
        Ok(remarks.join("; "))
    }

    /// Stops the clients and checks their histories. Returns a remark for each.
    fn finish_clients(&mut self) -> Result<Vec<String>, String> {
        let mut remarks = Vec::new();
        for topic in TIERED_TOPICS {
            let local_starts = self.admin("get-offsets", &format!("--topic {topic} --time earliest-local"));
            assert!(!local_starts.contains(":0\n"), "a partition was never offloaded: {local_starts}");
        }
        self.clients.iter_mut().for_each(RunningProgram::request_stop);
        for client in std::mem::take(&mut self.clients) {
            remarks.push(client_history::check_history(&client.finish(|| Ok(()))?)?);
        }
        Ok(remarks)
    }

    /// Retries a tool until it succeeds.
    fn admin(&self, tool: &str, args: &str) -> String {
        eventually(&format!("{tool} {args} succeeds"), || self.cluster.tool(tool, args).ok())
    }

    fn await_recovery(&self) {
        deployment::await_preferred_leaders(&self.cluster);
        self.await_progress();
    }

    fn await_progress(&self) {
        deployment::await_commits(&self.clients[..self.clients.len().saturating_sub(1)]);
    }
}
