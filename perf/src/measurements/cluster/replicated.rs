//! Measures `acks=all` on three nodes: the maximum throughput, and the produce latency at a fixed rate.
//!
//! Invariant: a measurement counts only if it ends with all replicas in sync and the leaders unchanged.

use std::io;

use super::{Cluster, NODES_COUNT, leaders};
use crate::generator::outcome::Outcome;
use crate::generator::produce::{self, ProduceLoad, Until};
use crate::generator::template::Batch;
use crate::rig::baseline::Baseline;
use crate::rig::machine::{CpuTime, PageCache};
use crate::rig::report::Bound::{AtLeast, AtMost};
use crate::rig::report::{Against, Report};
use crate::rig::results::latencies;
use crate::rig::{Setup, with_cpu_time_and_probe};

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
/// In the order of their measurement.
pub const LOADS: [Load; 4] = [STEADY, SMALL, LARGE, BATCHED];
/// The steady load runs this many times longer, because only one request a second is above its p99.9.
const STEADY_TIMES: f64 = 3.0;

/// Measures each selected broker.
pub fn compare(run: &Run) -> io::Result<Report> {
    let Run { setup, rounds, seconds, .. } = run;
    let method = format!(
        "Idempotent `acks=all` to {PARTITIONS} partitions of three replicas, `min.insync.replicas=2`. Three nodes and the generator share all \
         CPUs and one disk. {rounds} rounds of {seconds} s ({STEADY_TIMES} times as long at the steady rate); no request is left out."
    );
    let mut report = setup.begin("replicated", "Three replicas", &method)?;
    report.baseline = Some(run.baseline);
    report.goal(LARGE.title, "mb_per_s", Against::Kafka, AtLeast(3.0));
    report.goal(SMALL.title, "requests_per_s", Against::Kafka, AtLeast(3.0));
    report.goal(STEADY.title, "p999_ms", Against::Kafka, AtMost(0.2));
    report.goal(BATCHED.title, "records_per_s", Against::Nothing, AtLeast(1e6));
    let mut cache = setup.page_cache()?;
    for server in setup.brokers() {
        let cluster = Cluster::start_with(setup, server, |plan| run.baseline.tune(plan))?;
        let mut warmed = run.baseline.warm_on(&cluster.running().collect::<Vec<_>>(), || {
            let seconds = run.baseline.workload_seconds(run.loads.len());
            let results: Vec<_> = run.loads.iter().rev().map(|load| load.run(&cluster, seconds)).collect();
            cluster.clear()?;
            results.into_iter().try_for_each(|result| result.map(drop))
        })?;
        for &load in &run.loads {
            let is_large = load.records > 1;
            for _ in 0..run.rounds {
                // Fills the page cache only before large produces: the host pauses the virtual machine when
                // it reclaims that much memory.
                cache.as_mut().filter(|_| is_large).map_or(Ok(()), PageCache::fill)?;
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
        let (topic, led_by) = cluster.topic(PARTITIONS)?;
        let addresses: Vec<_> = led_by.iter().map(|id| cluster.plans[*id].address()).collect();
        let load = ProduceLoad::new(
            addresses[0],
            topic,
            Batch::new(self.records, self.value_size),
            Until::seconds(seconds),
        );
        let load = ProduceLoad { connections: self.connections, rate: self.rate, ..load };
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
}
