//! Measures `acks=all` on three nodes: the maximum throughput, and the produce latency at a fixed rate.
//!
//! Invariant: a measurement counts only if it ends with all replicas in sync and the leaders unchanged.

use std::fmt::Write;
use std::io;

use super::{Cluster, NODES_COUNT, leaders};
use crate::clock::SECOND;
use crate::generator::outcome::Outcome;
use crate::generator::produce::{self, ProduceLoad, Until};
use crate::generator::template::Batch;
use crate::rig::baseline::{Baseline, WarmUp};
use crate::rig::machine::{CpuTime, PageCache};
use crate::rig::report::{self, RunInfo, median, range, sorted};
use crate::rig::servers::{KAFKA_HEAP, KAFKA_VERSION, Server};
use crate::rig::table::{Table, cells};
use crate::rig::{Setup, with_cpu_time};

#[derive(Clone, Debug)]
pub struct Run {
    pub setup: Setup,
    pub rounds: usize,
    /// How long each load is measured.
    pub seconds: f64,
    pub baseline: Baseline,
}

#[derive(Clone, Debug)]
pub struct Report {
    info: RunInfo,
    run: Run,
    samples: Vec<(Server, Load, Outcome, CpuTime)>,
    warm_up: Option<WarmUp>,
}

#[derive(Clone, Copy, PartialEq, Debug)]
pub(crate) struct Load {
    title: &'static str,
    records: usize,
    value_size: usize,
    connections: usize,
    rate: Option<f64>,
}

pub(crate) const PARTITIONS: i32 = 6;
pub(crate) const SMALL: Load = Load {
    title: "one 100 B record a request, 48 connections x 5",
    records: 1,
    value_size: 100,
    connections: 48,
    rate: None,
};
const STEADY: Load = Load {
    title: "one 100 B record at 1,000 requests/s, 12 connections",
    connections: 12,
    rate: Some(1000.0),
    ..SMALL
};
pub(crate) const LARGE: Load = Load {
    title: "60 records of 1 KiB a request, 6 connections x 5",
    records: 60,
    value_size: 1024,
    connections: 6,
    rate: None,
};
/// The steady load runs this many times longer, because only one request a second is above its p99.9.
const STEADY_TIMES: f64 = 3.0;

/// Measures each selected broker.
pub fn compare(run: &Run) -> io::Result<Report> {
    let setup = &run.setup;
    let mut report = Report { info: setup.begin()?, run: run.clone(), samples: Vec::new(), warm_up: None };
    let mut cache = setup.preheat.then(|| PageCache::new(&setup.dir)).transpose()?;
    for server in setup.brokers() {
        let cluster = Cluster::start_with(setup, server, |plan| run.baseline.tune(plan))?;
        let mut warmed = run.baseline.warm_on(&cluster.running().collect::<Vec<_>>(), || {
            let results =
                [LARGE, SMALL, STEADY].map(|load| load.run(&cluster, run.baseline.workload_seconds(3)));
            cluster.clear()?;
            results.into_iter().try_for_each(|result| result.map(drop))
        })?;
        for load in [STEADY, SMALL, LARGE] {
            for _ in 0..run.rounds {
                // Fills the page cache only before large produces: the host pauses the virtual machine when
                // it reclaims that much memory.
                cache.as_mut().filter(|_| load == LARGE).map_or(Ok(()), PageCache::fill)?;
                let seconds = run.seconds * if load == STEADY { STEADY_TIMES } else { 1.0 };
                let (outcome, cpu) = warmed.during(|| load.run(&cluster, seconds))?;
                println!("{:<8}{}", server.name(), outcome.line());
                report.samples.push((server, load, outcome, cpu));
                // Only the large load is followed by topic deletion, so that no files are removed while the
                // steady load is measured.
                if load == LARGE {
                    cluster.clear()?;
                }
            }
        }
        report.warm_up = report.warm_up.or(warmed.warm_up());
    }
    Ok(report)
}

impl Load {
    /// Measures for `seconds`, after a warm-up of a quarter of that.
    pub(crate) fn run(self, cluster: &Cluster, seconds: f64) -> io::Result<(Outcome, CpuTime)> {
        let (topic, led_by) = cluster.topic(PARTITIONS)?;
        let addresses: Vec<_> = led_by.iter().map(|id| cluster.plans[*id].address()).collect();
        let counted = (seconds * SECOND as f64) as u64;
        let load = ProduceLoad {
            at: addresses[0].into(),
            topic,
            batch: Batch::new(self.records, self.value_size),
            connections: self.connections,
            in_flight: 5,
            producers: Vec::new(),
            rate: self.rate,
            until: Until::Time { warm: counted / 4, counted },
        };
        // Followers may take a while to find a new partition.
        produce::run_on(&ProduceLoad { until: Until::Count(1), ..load.clone() }, &addresses, &mut |_| {})?;
        let first = cluster.running().next().expect("no node was killed");
        let result = with_cpu_time(first, |on_window| produce::run_on(&load, &addresses, on_window))?;
        if leaders(addresses[0], &load.topic, NODES_COUNT) != Some(led_by) {
            return Err(io::Error::other("a replica fell out of sync, or a leader changed"));
        }
        Ok(result)
    }
}

impl report::Report for Report {
    const TITLE: &'static str = "Three replicas";
    const FILE_STEM: &'static str = "replicated";

    fn info(&self) -> &RunInfo {
        &self.info
    }

    fn put_tables(&self, out: &mut String) -> std::fmt::Result {
        let Run { rounds, seconds, .. } = self.run;
        writeln!(
            out,
            "`acks=all` to {PARTITIONS} partitions of three replicas, `min.insync.replicas=2`. Three nodes and the generator share all \
             CPUs and one disk. Kafka is {KAFKA_VERSION} (heap {KAFKA_HEAP} each). {rounds} rounds of \
             {seconds} s ({STEADY_TIMES} times as long at the steady rate), median and range; no request is left out.\n"
        )?;
        let mut table =
            Table::begin(out, cells!["work", "", "Corelog", "Kafka", "times better", "at least", "met?"]);
        type Value = fn(&Outcome) -> f64;
        let rows: [(Load, &str, Option<f64>, Value); 5] = [
            (LARGE, "MB/s", Some(3.0), Outcome::megabytes_per_second),
            (SMALL, "requests/s", Some(3.0), Outcome::requests_per_second),
            (STEADY, "p50, us", None, |it| it.quantile(0.5) as f64),
            (STEADY, "p99, us", None, |it| it.quantile(0.99) as f64),
            (STEADY, "p99.9, us", Some(5.0), |it| it.quantile(0.999) as f64),
        ];
        for (load, unit, floor, value) in rows {
            let [corelog, kafka] = [Server::Corelog, Server::Kafka].map(|server| {
                let samples = self.samples.iter().filter(|(of, under, ..)| (*of, *under) == (server, load));
                sorted(samples.map(|(_, _, outcome, _)| value(outcome)).collect())
            });
            let ratio = median(&corelog).unwrap_or(f64::NAN) / median(&kafka).unwrap_or(f64::NAN);
            let better = if load.rate.is_some() { ratio.recip() } else { ratio };
            let mut row = cells![load.title, unit, range(&corelog), range(&kafka), format!("{better:.1}")];
            if let Some(floor) = floor {
                row.extend(cells![floor, report::met(better >= floor)]);
            }
            table.push(row);
        }
        writeln!(out, "\n## All figures\n\n```")?;
        for (server, _, outcome, cpu) in &self.samples {
            writeln!(
                out,
                "{:<8}{}, steal {:.1} %",
                server.name(),
                outcome.line(),
                100.0 * cpu.steal_share()
            )?;
        }
        writeln!(out, "```")?;
        self.run.baseline.put_section(out, self.warm_up.as_slice())
    }
}
