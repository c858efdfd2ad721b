//! Measures `acks=all` on three nodes: the maximum throughput, and the produce latency at a fixed rate.
//!
//! Invariant: a measurement counts only if it ends with all replicas in sync and the leaders unchanged.

use std::fs::{self, File};
use std::io;
use std::net::SocketAddr;

use protocol::Uuid;

use super::{Cluster, NODES_COUNT, leaders};
use crate::generator::outcome::Outcome;
use crate::generator::produce::{self, ProduceLoad, Until};
use crate::generator::template::{Batch, Topic};
use crate::rig::bare::replicated::BareCluster;
use crate::rig::baseline::Baseline;
use crate::rig::machine::{CpuTime, PageCache};
use crate::rig::report::Bound::{AtLeast, AtMost};
use crate::rig::report::{Against, Report};
use crate::rig::results::latencies;
use crate::rig::servers::Server;
use crate::rig::{Setup, pauses, with_cpu_time_and_probe};
use crate::sys;

#[derive(Clone, Debug)]
pub struct Run {
    pub setup: Setup,
    pub loads: Vec<Load>,
    pub rounds: usize,
    /// How long each load is measured.
    pub seconds: f64,
    pub baseline: Baseline,
}

#[derive(Clone, Copy, PartialEq, Debug)]
pub struct Load {
    name: &'static str,
    title: &'static str,
    records: usize,
    value_size: usize,
    connections: usize,
    rate: Option<f64>,
}

pub(crate) const PARTITIONS: i32 = 6;
pub(crate) const SMALL: Load = Load {
    name: "small",
    title: "one 100 B record a request, 48 connections x 5",
    records: 1,
    value_size: 100,
    connections: 48,
    rate: None,
};
const STEADY: Load = Load {
    name: "steady",
    title: "one 100 B record at 1,000 requests/s, 12 connections",
    connections: 12,
    rate: Some(1000.0),
    ..SMALL
};
pub(crate) const LARGE: Load = Load {
    name: "large",
    title: "60 records of 1 KiB a request, 6 connections x 5",
    records: 60,
    value_size: 1024,
    connections: 6,
    rate: None,
};
/// A batch has nearly the Java producer's default `batch.size`.
const BATCHED: Load = Load {
    name: "batched",
    title: "145 records of 100 B a request, 6 connections x 5",
    records: 145,
    value_size: 100,
    ..LARGE
};
/// Its rate follows from the throughput of [`LARGE`] on the first broker.
const EQUAL: Load = Load { name: "equal", title: "60 records of 1 KiB a request, at an equal rate", ..LARGE };
/// No broker holds its highest rate in every round.
const EQUAL_SHARE: f64 = 0.9;
/// In the order of their measurement.
pub const LOADS: [Load; 5] = [STEADY, SMALL, LARGE, EQUAL, BATCHED];
/// The steady load runs this many times longer, because only one request a second is above its p99.9.
const STEADY_TIMES: f64 = 3.0;

/// Measures each selected broker.
pub fn compare(run: &Run) -> io::Result<Report> {
    let Run { setup, rounds, seconds, .. } = run;
    if run.loads.contains(&EQUAL) && !run.loads.contains(&LARGE) {
        return Err(io::Error::other("the rate of equal comes from large: add that row"));
    }
    let method = format!(
        "Idempotent `acks=all` to {PARTITIONS} partitions of three replicas, `min.insync.replicas=2`. Three nodes and the generator share all \
         CPUs and one disk. {rounds} rounds of {seconds} s ({STEADY_TIMES} times as long at the steady rate); no request is left out. \
         The equal rate is {EQUAL_SHARE} of Kafka's median throughput, or of Corelog's without Kafka. At that rate, the bare server's rounds \
         alternate with the last broker's."
    );
    let mut report = setup.begin("replicated", "Three replicas", &method)?;
    report.baseline = Some(run.baseline);
    report.goal(LARGE.title, "mb_per_s", Against::Kafka, AtLeast(3.0));
    report.goal(SMALL.title, "requests_per_s", Against::Kafka, AtLeast(3.0));
    report.goal(STEADY.title, "p999_ms", Against::Kafka, AtMost(0.2));
    report.goal(EQUAL.title, "p999_ms", Against::Kafka, AtMost(1.0));
    report.goal(BATCHED.title, "records_per_s", Against::Nothing, AtLeast(1e6));
    let mut cache = setup.page_cache()?;
    let mut brokers = Vec::from_iter(setup.brokers());
    brokers.sort_by_key(|server| *server != Server::Kafka);
    for &server in &brokers {
        let cluster = Cluster::start_with(setup, server, |plan| run.baseline.tune(plan))?;
        let mut warmed = run.baseline.warm_on(&cluster.running().collect::<Vec<_>>(), || {
            let seconds = run.baseline.workload_seconds(run.loads.len());
            let results: Vec<_> = run.loads.iter().rev().map(|load| load.run(&cluster, seconds)).collect();
            cluster.clear()?;
            results.into_iter().try_for_each(|result| result.map(drop))
        })?;
        for mut load in run.loads.iter().copied() {
            let is_large = load.records > 1;
            let is_equal = load == EQUAL;
            if is_equal {
                let highest = report.median(LARGE.title, brokers[0], "requests_per_s");
                load.rate = highest.map(|highest| (EQUAL_SHARE * highest).ceil());
            }
            // Fills the page cache only before large produces: the host pauses the virtual machine when it
            // reclaims that much memory.
            let mut settle = || {
                if is_equal {
                    sys::sync_filesystem(&File::open(&setup.dir)?)?;
                }
                cache.as_mut().filter(|_| is_large).map_or(Ok(()), PageCache::fill)
            };
            for _ in 0..run.rounds {
                if is_equal && brokers.last() == Some(&server) && setup.servers.contains(&Server::Bare) {
                    settle()?;
                    report.add(load.title, Server::Bare, &latencies(&load.run_bare(setup, run.seconds)?));
                }
                settle()?;
                let seconds = run.seconds * if load == STEADY { STEADY_TIMES } else { 1.0 };
                let (outcome, cpu) = warmed.during(|| load.run(&cluster, seconds))?;
                let others = vec![
                    ("mb_per_s", outcome.megabytes_per_second()),
                    ("records_per_s", outcome.per_second(outcome.records)),
                    ("steal_percent", 100.0 * cpu.steal_share()),
                ];
                report.add(load.title, server, &[latencies(&outcome), others].concat());
                // Only large loads are followed by topic deletion, so that no files are removed while the
                // steady load is measured.
                if is_large {
                    cluster.clear()?;
                }
            }
        }
        report.warm_ups.extend(warmed.warm_up());
    }
    Ok(report)
}

impl Load {
    /// The name on the command line.
    #[must_use]
    pub fn name(self) -> String {
        self.name.to_owned()
    }

    /// Measures for `seconds`, after a warm-up of a quarter of that.
    pub(crate) fn run(self, cluster: &Cluster, seconds: f64) -> io::Result<(Outcome, CpuTime)> {
        self.run_with(cluster, seconds, &[])
    }

    /// [`Self::run`] on a topic with these configs.
    pub(crate) fn run_with(
        self,
        cluster: &Cluster,
        seconds: f64,
        configs: &[(&str, &str)],
    ) -> io::Result<(Outcome, CpuTime)> {
        let (topic, led_by) = cluster.topic_with(PARTITIONS, configs)?;
        let addresses: Vec<_> = led_by.iter().map(|id| cluster.plans[*id].address()).collect();
        let load = self.produces(addresses[0], topic, seconds);
        // Followers may take a while to find a new partition.
        produce::run_on(&ProduceLoad { until: Until::Count(1), ..load.clone() }, &addresses, &mut |_| {})?;
        let load = cluster.with_idempotence(load)?;
        let first = cluster.running().next().expect("no node was killed");
        let result =
            with_cpu_time_and_probe(first, |on_window| produce::run_on(&load, &addresses, on_window))?;
        if leaders(addresses[0], &load.topic, NODES_COUNT) != Some(led_by) {
            return Err(io::Error::other("a replica fell out of sync, or a leader changed"));
        }
        Ok(result)
    }

    fn run_bare(self, setup: &Setup, seconds: f64) -> io::Result<Outcome> {
        let dir = setup.dir.join(Server::Bare.name());
        let bare = BareCluster::start(&dir)?;
        let topic = Topic { name: self.name(), id: Uuid([1; 16]), partitions: PARTITIONS };
        let load = self.produces(bare.leader, topic, seconds);
        let leaders = [bare.leader; PARTITIONS as usize];
        let outcome = pauses::probed(|on_window| produce::run_on(&load, &leaders, on_window));
        drop(bare);
        fs::remove_dir_all(dir).and(outcome)
    }

    fn produces(self, at: SocketAddr, topic: Topic, seconds: f64) -> ProduceLoad {
        let batch = Batch::new(self.records, self.value_size);
        let load = ProduceLoad::new(at, topic, batch, Until::seconds(seconds));
        ProduceLoad { connections: self.connections, rate: self.rate, ..load }
    }
}
