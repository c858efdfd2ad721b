//! `perf balance`: the latency of the steady producer while `corelog cluster balance` fills a fourth broker.
//!
//! The producer's own partitions move, and the command has its default throttle.
//! Each round has a new cluster.

use std::fmt::Write;
use std::fs::{self, File};
use std::io;
use std::process::Command;

use kafka_client::signals;

use super::faults::with_time_limit;
use super::producer::Producer;
use super::topics::Placed;
use super::{PRODUCER_WARM_SECONDS, ROUND_SECONDS_MAX};
use crate::measurements::cluster::{Cluster, NODES_COUNT};
use crate::rig::Setup;
use crate::rig::machine::PageCache;
use crate::rig::report::{Report, RunInfo, median, met, sorted};
use crate::rig::servers::{self, Server};
use crate::rig::table::{Table, cells};
use crate::sys;

pub struct Run {
    pub setup: Setup,
    pub rounds: usize,
    pub quiet_seconds: f64,
    /// What each partition holds before the producer starts.
    pub partition_mib: u64,
}

pub struct Balance<'a> {
    info: RunInfo,
    run: &'a Run,
    rounds: Vec<Figures>,
}

struct Figures {
    seconds: f64,
    copied_mib: u64,
    quiet_p99_ms: f64,
    p99_ms: f64,
    longest_ms: f64,
    failed_count: usize,
}

/// A JVM that is still compiling would raise the first round's quiet p99.
const JVM_WARM_SECONDS: f64 = 15.0;

pub fn measure(run: &Run) -> io::Result<Balance<'_>> {
    let info = run.setup.begin()?;
    signals::watch();
    let mut cache = run.setup.preheat.then(|| PageCache::new(&run.setup.dir)).transpose()?;
    let setup = Setup { dir: run.setup.dir.join("nodes"), ..run.setup.clone() };
    let mut producer = Producer::start(&setup)?;
    let mut rounds = Vec::new();
    for round in 0..run.rounds {
        rounds.push(with_time_limit(ROUND_SECONDS_MAX, || {
            let cluster = Cluster::start_nodes(&setup, Server::Corelog, NODES_COUNT + 1, |_| {})?;
            let placed = Placed::filled(&cluster, run.partition_mib << 20)?;
            sys::sync_filesystem(&File::open(&setup.dir)?)?;
            cache.as_mut().map_or(Ok(()), PageCache::fill)?;
            producer.begin(&cluster, &placed.topic)?;
            producer.run_for(if round == 0 { JVM_WARM_SECONDS } else { PRODUCER_WARM_SECONDS })?;
            balance(run, &cluster, &placed, &mut producer)
        })?);
        fs::remove_dir_all(&setup.dir)?;
    }
    Ok(Balance { info, run, rounds })
}

fn balance(run: &Run, cluster: &Cluster, placed: &Placed, producer: &mut Producer) -> io::Result<Figures> {
    let quiet_from = producer.now();
    producer.run_for(run.quiet_seconds)?;
    let (begin, server) = (producer.now(), cluster.node(0)?.at.to_string());
    // The nodes share a volume, which other data may have filled past the default limit.
    let args = ["cluster", "balance", "--execute", "--disk-limit", "100", "--bootstrap-server", &server];
    println!("{}", servers::output(Command::new(&run.setup.corelog).args(args))?);
    let end = producer.now();
    let timeline = producer.end()?;
    let copied_mib = placed.size_on(cluster.node(NODES_COUNT)?) >> 20;
    if copied_mib < run.partition_mib {
        return Err(io::Error::other("the command has moved no partition to the new broker"));
    }
    Ok(Figures {
        seconds: end - begin,
        copied_mib,
        quiet_p99_ms: timeline.quantile_ms(quiet_from..begin, 0.99),
        p99_ms: timeline.quantile_ms(begin..end, 0.99),
        longest_ms: timeline.quantile_ms(begin..end, 1.0),
        failed_count: timeline.writes.iter().filter(|write| write.has_failed).count(),
    })
}

impl Report for Balance<'_> {
    const TITLE: &'static str = "A producer while three brokers grow to four";
    const FILE_STEM: &'static str = "balance";

    fn info(&self) -> &RunInfo {
        &self.info
    }

    fn put_tables(&self, out: &mut String) -> std::fmt::Result {
        writeln!(
            out,
            "The Java producer of [`trouble`](../README.md#trouble) writes to six partitions of three replicas, which \
             start with {} MiB each.\nAfter {} quiet seconds, `corelog cluster balance --execute` moves replicas and \
             leaders to a fourth broker with the default throttle.\nThe move is the whole run of the command. All \
             processes share the CPUs, the page cache and the disk.\n",
            self.run.partition_mib, self.run.quiet_seconds
        )?;
        let ratio = |round: &Figures| round.p99_ms / round.quiet_p99_ms;
        let header = cells![
            "MiB on the new broker",
            "seconds",
            "quiet p99, ms",
            "p99 in the move, ms",
            "ratio",
            "longest write, ms",
            "failed writes"
        ];
        let mut table = Table::begin(out, header);
        for round in &self.rounds {
            let figures = [round.seconds, round.quiet_p99_ms, round.p99_ms, ratio(round), round.longest_ms];
            let figures = figures.map(|figure| format!("{figure:.2}")).into();
            table.push([cells![round.copied_mib], figures, cells![round.failed_count]].concat());
        }
        let ratio = median(&sorted(self.rounds.iter().map(ratio).collect())).unwrap_or(f64::NAN);
        writeln!(
            out,
            "\nThe median ratio is {ratio:.2}. The goal of at most 2 is met: {}.",
            met(ratio <= 2.0)
        )
    }
}
