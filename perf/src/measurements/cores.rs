//! `perf cores`: one node's throughput and p99 against its number of shards.
//!
//! The node gets a CPU for each shard from the first half of the CPUs, and each shard gets a generator thread
//! in the second half. Hyperthreads of one core stay in the same half.

use std::fmt::Write;
use std::{fs, io};

use bench::plot::{self, Across, Scale, Series};

use crate::clock::SECOND;
use crate::generator::outcome::Outcome;
use crate::generator::produce::{self, ProduceLoad, Until};
use crate::generator::template::Batch;
use crate::rig::machine::{CpuTime, PageCache};
use crate::rig::report::{self, RunInfo, median, range, sorted};
use crate::rig::servers::{RunningServer, Server};
use crate::rig::table::{Table, cells};
use crate::rig::{Setup, with_cpu_time, workload};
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

pub struct Report {
    info: RunInfo,
    run: Run,
    /// The CPUs available to the node.
    cpus_count: usize,
    /// The rounds for each number of shards.
    points: Vec<(usize, Vec<Round>)>,
}

struct Round {
    saturated: Outcome,
    cpu: CpuTime,
    /// The result of a fixed-rate load at half of the maximum throughput.
    paced: Outcome,
}

type Figure = fn(&Round) -> f64;

const THROUGHPUT: Figure = |round| round.saturated.per_second(round.saturated.records);
const SATURATED_P99: Figure = |round| round.saturated.quantile(0.99) as f64;
const PACED_P99: Figure = |round| round.paced.quantile(0.99) as f64;
/// The connection count and the partition count are per shard.
const CONNECTIONS_COUNT: usize = 64;
const PARTITIONS_COUNT: i32 = 16;

pub fn measure(run: &Run) -> io::Result<Report> {
    let (setup, mut cpus) = (&run.setup, Cpus::current()?.list());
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
    let mut report = Report { info: setup.begin()?, run: run.clone(), cpus_count, points: Vec::new() };
    let mut cache = setup.preheat.then(|| PageCache::new(&setup.dir)).transpose()?;
    bench::raise_open_files_limit();
    for shards in shard_counts(run.shards_max.unwrap_or(cpus_count)) {
        let mut rounds = Vec::new();
        for _ in 0..run.rounds {
            cache.as_mut().map_or(Ok(()), PageCache::fill)?;
            let mut plan = setup.plan("corelog", None)?;
            plan.settings.push(("corelog.shards", shards.to_string()));
            Cpus::of(&node_cpus[..shards.min(cpus_count)]).enter()?;
            let node = Server::Corelog.start(&plan)?;
            Cpus::of(generator_cpus).enter()?;
            let (saturated, cpu) = load(run, &node, shards, None)?;
            println!("{shards:>3} shards {}", saturated.line());
            // Keeps the write-back of the saturated load out of the paced one's p99.
            sys::sync_filesystem(&fs::File::open(&plan.dir)?)?;
            let (paced, _) = load(run, &node, shards, Some(saturated.requests_per_second() / 2.0))?;
            rounds.push(Round { saturated, cpu, paced });
            node.kill()?;
            fs::remove_dir_all(plan.dir)?;
        }
        report.points.push((shards, rounds));
    }
    Ok(report)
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
    let (mut connection, counted) = (workload::connect(node.at)?, (run.seconds * SECOND as f64) as u64);
    let mut loads = Vec::new();
    for thread in 0..threads {
        loads.push(ProduceLoad {
            at: node.at.into(),
            topic: workload::create_topic(&mut connection, &format!("cores-{thread}"), PARTITIONS_COUNT)?,
            batch: Batch::new(run.records, run.value_size),
            connections: CONNECTIONS_COUNT,
            in_flight: 5,
            producers: Vec::new(),
            rate: rate.map(|rate| rate.max(1.0) / threads as f64),
            until: Until::Time { warm: counted / 4, counted },
        });
    }
    with_cpu_time(node, |on_window| {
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

fn values(rounds: &[Round], figure: Figure) -> Vec<f64> {
    sorted(rounds.iter().map(figure).collect())
}

impl report::Report for Report {
    const TITLE: &'static str = "Throughput and p99 by shards";
    const FILE_STEM: &'static str = "cores";

    fn info(&self) -> &RunInfo {
        &self.info
    }

    fn put_tables(&self, out: &mut String) -> std::fmt::Result {
        let Run { rounds, seconds, records, value_size, .. } = self.run;
        writeln!(
            out,
            "Produces of {records} x {value_size} B to one node, with {CONNECTIONS_COUNT} connections and {PARTITIONS_COUNT} \
             partitions for each shard. Median and range of {rounds} rounds of {seconds} s.\n\n![{}](cores.svg)\n",
            Self::TITLE
        )?;
        let header =
            cells!["Shards", "Records/s", "p99, us", "p99 at half the rate, us", "Node's cores", "Limit"];
        let mut table = Table::begin(out, header);
        for (shards, rounds) in &self.points {
            let middle = |figure: Figure| median(&values(rounds, figure)).unwrap_or(0.0);
            let limit = match *shards {
                shards if shards > self.cpus_count => "more shards than CPUs",
                _ if middle(|it| it.cpu.foreign_share() + it.cpu.steal_share()) >= 0.1 => {
                    "other work or steal time"
                }
                shards if middle(|it| it.cpu.generator) >= 0.9 * seconds * shards as f64 => "the generator",
                _ if rounds.iter().any(|it| !it.paced.held_rate()) => "half the rate was not held",
                _ => "",
            };
            let [rate, p99, paced] =
                [THROUGHPUT, SATURATED_P99, PACED_P99].map(|it| range(&values(rounds, it)));
            table.push(cells![
                shards,
                rate,
                p99,
                paced,
                format!("{:.2}", middle(|it| it.cpu.server) / seconds),
                limit
            ]);
        }
        Ok(())
    }

    fn plot(&self) -> Option<String> {
        let series = |name: &str, figure| {
            let points = self.points.iter().map(|(shards, it)| (*shards as f64, median(&values(it, figure))));
            Series { name: name.to_owned(), points: points.collect() }
        };
        let svg = |title, series: &[Series]| plot::svg(title, Across::Count, Scale::Linear, series);
        let throughput = svg("Records a second, by shards", &[series("saturated", THROUGHPUT)]);
        let p99 = svg(
            "p99 in microseconds, by shards",
            &[series("saturated", SATURATED_P99), series("at half the rate", PACED_P99)],
        );
        Some(format!(
            r##"<svg xmlns="http://www.w3.org/2000/svg" width="560" height="580" viewBox="0 0 560 580">
<rect width="560" height="580" fill="#fff"/>
<svg height="290">{throughput}</svg><svg y="290" height="290">{p99}</svg></svg>
"##
        ))
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn shard_counts_double_and_end_at_the_maximum() {
        let counts = [1, 4, 6].map(|max| super::shard_counts(max).collect::<Vec<_>>());
        assert_eq!(counts, [vec![1], vec![1, 2, 4], vec![1, 2, 4, 6]]);
    }
}
