//! `perf balance`: the latency of the steady producer while `corelog cluster balance` fills a fourth broker.
//!
//! The producer's own partitions move, and the command has its default throttle.
//! Each round has a new cluster.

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
use crate::rig::pauses::PauseProbe;
use crate::rig::report::Bound::AtMost;
use crate::rig::report::{Against, Report};
use crate::rig::results::Figures;
use crate::rig::servers::{self, Server};
use crate::sys;

pub struct Run {
    pub setup: Setup,
    pub rounds: usize,
    pub quiet_seconds: f64,
    /// What each partition holds before the producer starts.
    pub partition_mib: u64,
}

/// A JVM that is still compiling would raise the first round's quiet p99.
const JVM_WARM_SECONDS: f64 = 15.0;

pub fn measure(run: &Run) -> io::Result<Report> {
    let method = format!(
        "The Java producer of [`trouble`](../README.md#trouble) writes to six partitions of three replicas, which start with {} MiB \
         each. After {} quiet seconds, `corelog cluster balance --execute` moves replicas and leaders to a fourth broker with the \
         default throttle. The move is the whole run of the command. All processes share the CPUs, the page cache and the disk.",
        run.partition_mib, run.quiet_seconds
    );
    let mut report = run.setup.begin("balance", "A producer while three brokers grow to four", &method)?;
    report.goal("move", "p99_ratio", Against::Nothing, AtMost(2.0));
    signals::watch();
    let mut cache = run.setup.page_cache()?;
    let setup = Setup { dir: run.setup.dir.join("nodes"), ..run.setup.clone() };
    let mut producer = Producer::start(&setup)?;
    for round in 0..run.rounds {
        let figures = with_time_limit(ROUND_SECONDS_MAX, || {
            let cluster = Cluster::start_nodes(&setup, Server::Corelog, NODES_COUNT + 1, |_| {})?;
            let placed = Placed::filled(&cluster, run.partition_mib << 20)?;
            sys::sync_filesystem(&File::open(&setup.dir)?)?;
            cache.as_mut().map_or(Ok(()), PageCache::fill)?;
            producer.begin(&cluster, &placed.topic)?;
            producer.run_for(if round == 0 { JVM_WARM_SECONDS } else { PRODUCER_WARM_SECONDS })?;
            balance(run, &cluster, &placed, &mut producer)
        })?;
        report.add("move", Server::Corelog, &figures);
        fs::remove_dir_all(&setup.dir)?;
    }
    Ok(report)
}

fn balance(run: &Run, cluster: &Cluster, placed: &Placed, producer: &mut Producer) -> io::Result<Figures> {
    let probe = PauseProbe::start_on_both();
    let quiet_from = producer.now();
    producer.run_for(run.quiet_seconds)?;
    let begin = producer.now();
    let server = cluster.node(0)?.at.to_string();
    // The nodes share a volume, which other data may have filled past the default limit.
    let args = ["cluster", "balance", "--execute", "--disk-limit", "100", "--bootstrap-server", &server];
    println!("{}", servers::output(Command::new(&run.setup.corelog).args(args))?);
    let end = producer.now();
    let timeline = producer.end()?;
    let probed = probe.end().unwrap_or_default();
    let copied_mib = placed.size_on(cluster.node(NODES_COUNT)?) >> 20;
    if copied_mib < run.partition_mib {
        return Err(io::Error::other("the command has moved no partition to the new broker"));
    }
    let quiet = timeline.quantile_ms(quiet_from..begin, 0.99);
    let p99 = timeline.quantile_ms(begin..end, 0.99);
    let mut figures = vec![
        ("took_s", end - begin),
        ("copied_mib", copied_mib as f64),
        ("quiet_p99_ms", quiet),
        ("p99_ms", p99),
        ("p99_ratio", p99 / quiet),
        ("longest_ms", timeline.quantile_ms(begin..end, 1.0)),
        ("failed_writes", timeline.writes.iter().filter(|write| write.has_failed).count() as f64),
    ];
    for (name, interval, quantile) in [
        ("probe_quiet_p99_ms", quiet_from..begin, 0.99),
        ("probe_p99_ms", begin..end, 0.99),
        ("probe_longest_ms", begin..end, 1.0),
    ] {
        figures.extend(
            probed.during(producer.on_clock(interval)).quantile_ms(quantile).map(|late| (name, late)),
        );
    }
    Ok(figures)
}
