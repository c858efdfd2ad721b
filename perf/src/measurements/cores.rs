//! `perf cores`: one node's throughput and p99 against its number of shards.
//!
//! The node gets a CPU for each shard from the first half of the CPUs, and each shard gets a generator thread
//! in the second half. Hyperthreads of one core stay in the same half.

use std::{fs, io};

use bench::plot::{self, Across, Scale, Series};

use crate::generator::outcome::Outcome;
use crate::generator::produce::{self, ProduceLoad, Until};
use crate::generator::template::Batch;
use crate::rig::machine::{CpuTime, PageCache};
use crate::rig::report::Report;
use crate::rig::results::{cpu_shares, tail};
use crate::rig::servers::{RunningServer, Server};
use crate::rig::{Setup, with_cpu_time_and_probe, workload};
use crate::sys::{self, Cpus};

#[derive(Clone)]
pub struct Run {
    pub setup: Setup,
    /// `None` for half of the CPUs.
    pub shards_max: Option<usize>,
    pub rounds: usize,
    pub seconds: f64,
    pub records: usize,
    pub value_size: usize,
}

/// The connection count and the partition count are per shard.
const CONNECTIONS_COUNT: usize = 64;
const PARTITIONS_COUNT: i32 = 16;

pub fn measure(run: &Run) -> io::Result<Report> {
    let setup = &run.setup;
    let mut cpus = Cpus::current()?.list();
    if cpus.len() < 2 {
        return Err(io::Error::other("cores needs at least two CPUs"));
    }
    cpus.sort_by_cached_key(|cpu| {
        ["physical_package_id", "core_id"].map(|name| {
            let id = fs::read_to_string(format!("/sys/devices/system/cpu/cpu{cpu}/topology/{name}"));
            id.ok()?.trim().parse::<u32>().ok()
        })
    });
    let (node_cpus, generator_cpus) = cpus.split_at(cpus.len() / 2);
    let cpus_count = node_cpus.len();
    let Run { rounds, seconds, records, value_size, .. } = *run;
    let method = format!(
        "Produces of {records} x {value_size} B to one node, with {CONNECTIONS_COUNT} connections and {PARTITIONS_COUNT} partitions \
         for each shard. {rounds} rounds of {seconds} s. *Paced* is at half of the saturated rate.\n\n![Throughput and p99](cores.svg)"
    );
    let mut report = setup.begin("cores", "Throughput and p99 by shards", &method)?;
    let mut cache = setup.page_cache()?;
    bench::raise_open_files_limit();
    let counts: Vec<usize> = shard_counts(run.shards_max.unwrap_or(cpus_count)).collect();
    for &shards in &counts {
        for _ in 0..run.rounds {
            cache.as_mut().map_or(Ok(()), PageCache::fill)?;
            let mut plan = setup.plan("corelog", None)?;
            plan.settings.push(("corelog.shards", shards.to_string()));
            Cpus::of(&node_cpus[..shards.min(cpus_count)]).enter()?;
            let node = Server::Corelog.start(&plan)?;
            Cpus::of(generator_cpus).enter()?;
            let (saturated, cpu) = load(run, &node, shards, None)?;
            // Keeps the write-back of the saturated load out of the paced one's p99.
            sys::sync_filesystem(&fs::File::open(&plan.dir)?)?;
            let (paced, _) = load(run, &node, shards, Some(saturated.requests_per_second() / 2.0))?;
            let figures = [
                vec![("records_per_s", saturated.per_second(saturated.records))],
                tail("p99_us", &saturated, 0.99),
                tail("paced_p99_us", &paced, 0.99),
                cpu_shares(&saturated, &cpu),
            ];
            report.add(row(shards), Server::Corelog, &figures.concat());
            if !paced.held_rate() {
                report.note(format!("With {shards} shards, half the rate was not held."));
            }
            node.discard()?;
        }
        let middle = |quantity| report.median(row(shards), Server::Corelog, quantity).unwrap_or(0.0);
        let limit = match shards {
            _ if shards > cpus_count => "the number of CPUs",
            _ if middle("foreign_percent") + middle("steal_percent") >= 10.0 => "other work or steal time",
            _ if middle("generator_percent") >= 90.0 * shards as f64 => "the generator",
            _ => continue,
        };
        report.note(format!("With {shards} shards, the limit was {limit}."));
    }
    report.plot = Some(plot(&report, &counts));
    Ok(report)
}

fn row(shards: usize) -> String {
    format!("shards: {shards}")
}

/// The powers of two below `max`, and `max`.
fn shard_counts(max: usize) -> impl Iterator<Item = usize> {
    std::iter::successors(Some(1), move |&count| (count < max).then(|| max.min(2 * count)))
}

fn load(
    run: &Run,
    node: &RunningServer,
    threads: usize,
    rate: Option<f64>,
) -> io::Result<(Outcome, CpuTime)> {
    let mut connection = workload::connect(node.at)?;
    let mut loads = Vec::new();
    for thread in 0..threads {
        let topic = workload::create_topic(&mut connection, &format!("cores-{thread}"), PARTITIONS_COUNT)?;
        let load = ProduceLoad::new(
            node.at,
            topic,
            Batch::new(run.records, run.value_size),
            Until::seconds(run.seconds),
        );
        let rate = rate.map(|rate| rate.max(1.0) / threads as f64);
        loads.push(ProduceLoad { connections: CONNECTIONS_COUNT, rate, ..load });
    }
    with_cpu_time_and_probe(node, |on_window| {
        std::thread::scope(|scope| {
            let others: Vec<_> = loads[1..].iter().map(|load| scope.spawn(|| produce::run(load))).collect();
            let mut outcome =
                Outcome { target_rate: rate, ..produce::run_with_window(&loads[0], on_window)? };
            for other in others {
                outcome.add(&other.join().expect("a load does not panic")?);
            }
            Ok(outcome)
        })
    })
}

fn plot(report: &Report, counts: &[usize]) -> String {
    let series = |name: &str, quantity| {
        let points = counts.iter().map(|it| (*it as f64, report.median(row(*it), Server::Corelog, quantity)));
        Series { name: name.to_owned(), points: points.collect() }
    };
    let svg = |title, series: &[Series]| plot::svg(title, Across::Count, Scale::Linear, series);
    let throughput = svg("Records a second, by shards", &[series("saturated", "records_per_s")]);
    let p99 = svg(
        "p99 in microseconds, by shards",
        &[series("saturated", "p99_us"), series("at half the rate", "paced_p99_us")],
    );
    format!(
        r##"<svg xmlns="http://www.w3.org/2000/svg" width="560" height="580" viewBox="0 0 560 580">
<rect width="560" height="580" fill="#fff"/>
<svg height="290">{throughput}</svg><svg y="290" height="290">{p99}</svg></svg>
"##
    )
}

#[cfg(test)]
mod tests {
    #[test]
    fn shard_counts_double_and_end_at_the_maximum() {
        let counts = [1, 4, 6].map(|max| super::shard_counts(max).collect::<Vec<_>>());
        assert_eq!(counts, [vec![1], vec![1, 2, 4], vec![1, 2, 4, 6]]);
    }
}
