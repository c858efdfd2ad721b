//! Measures the latency of small produces under background load. Each case runs on Kafka and then on Corelog,
//! with the readers and the filling producer limited to the rates that they reached on Kafka. Corelog's
//! unlimited read throughput is measured separately.
//!
//! Both servers run throughout, and one of them is idle. Each case runs once a round and medians are
//! compared, because the machine's own latency changes within minutes.

pub mod load;

use std::fmt::Write;
use std::fs;
use std::io;
use std::path::Path;
use std::time::Duration;

use protocol::compress::Codec;
use serde_json::{Value, json};

use crate::clock::SECOND;
use crate::generator::produce::{self, ProduceLoad, Until};
use crate::generator::template::{Batch, Topic};
use crate::measurements::beside::load::{COLD_BATCH_SIZE, Measurement, MixedLoad, Readers};
use crate::rig::baseline::{Baseline, WarmUp, Warmed};
use crate::rig::machine::{self, CpuTime, PageCache};
use crate::rig::report::{self, RunInfo};
use crate::rig::servers::{KAFKA_HEAP, KAFKA_OPTIONS, KAFKA_VERSION, RunningServer, Server};
use crate::rig::table::{Table, cells};
use crate::rig::workload::{connect, create_topic, wait_for_end, wait_until_removed};
use crate::rig::{GENERATOR_CPU, SERVER_CPU, Setup, with_cpu_time};
use crate::sys::{self, Cpus};

#[derive(Clone, Debug)]
pub struct Run {
    /// Kafka runs first if it is selected, then Corelog.
    pub setup: Setup,
    pub cases: Vec<Case>,
    /// The rate limits to use when Kafka is not measured.
    pub pace: Pace,
    pub rounds: usize,
    /// The duration of one case.
    pub seconds: f64,
    pub baseline: Baseline,
    /// The size of the cold data over all partitions.
    pub cold_mib: usize,
}

/// The background load of the small produces.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Case {
    /// The label in the report.
    pub title: &'static str,
    /// Whether the batches have 60 records of 1 KiB, which zstd compresses to 47 KB.
    is_compressed: bool,
    reads: bool,
    fills: bool,
    stuck_count: usize,
}

const fn case(
    title: &'static str,
    is_compressed: bool,
    reads: bool,
    fills: bool,
    stuck_count: usize,
) -> Case {
    Case { title, is_compressed, reads, fills, stuck_count }
}

/// The first two cases have no background load, and are the reference for the others.
pub const CASES: [Case; 6] = [
    case("nothing", false, false, false, 0),
    case("nothing, compressed batches", true, false, false, 0),
    case("readers", false, true, false, 0),
    case("readers and rolling segments", false, true, true, 0),
    case("the same, compressed batches", true, true, true, 0),
    case("readers, and five who do not take their answers", false, true, false, 5),
];

/// The result of one round of one case on one server.
#[derive(Clone, Debug)]
pub struct Sample {
    pub round: usize,
    pub server: Server,
    pub case: Case,
    /// Whether the readers and the filling producer were limited to Kafka's rates.
    pub is_paced: bool,
    pub result: Measurement,
    pub cpu: CpuTime,
    /// The peak resident memory above that of the idle server.
    pub memory_kib: u64,
}

#[derive(Clone, Debug)]
pub struct Report {
    info: RunInfo,
    run: Run,
    samples: Vec<Sample>,
    warm_up: Option<WarmUp>,
}

/// The limits of the readers and of the filling producer, in bytes per second.
#[derive(Clone, Copy, Default, Debug)]
pub struct Pace {
    pub read: Option<f64>,
    pub fill: Option<f64>,
}

const RATE: f64 = 1000.0;
const PARTITIONS: i32 = 4;
/// The active segment is prefilled to this size, so that it rolls early in the measurement.
const FILLED_SIZE: usize = 1020 << 20;
/// The goal for memory above that of the idle server.
const MEMORY_KIB_MAX: u64 = 128 << 10;

/// Runs all cases on all servers.
pub fn compare(run: &Run) -> io::Result<Report> {
    let setup = &run.setup;
    let info = setup.begin()?;
    let mut report = Report { info, run: run.clone(), samples: Vec::new(), warm_up: None };
    let mut cache = setup.preheat.then(|| PageCache::new(&setup.dir)).transpose()?;
    Cpus::one(GENERATOR_CPU).enter()?;
    let servers =
        [Server::Kafka, Server::Corelog].into_iter().filter(|server| setup.servers.contains(server));
    let mut servers =
        servers.map(|server| TestedBroker::start(run, server)).collect::<io::Result<Vec<_>>>()?;
    for round in 1..=run.rounds {
        for &case in &run.cases {
            let mut pace = run.pace;
            for subject in &mut servers {
                // The filling producer is always limited, or it would slow the readers more than on Kafka.
                let mut limits = vec![Pace { read: None, ..pace }];
                if subject.running.server() == Server::Corelog && case.reads && pace.read.is_some() {
                    limits.push(pace);
                }
                for limit in limits {
                    let sample = subject.sample(run, round, case, limit, cache.as_mut())?;
                    println!("{}", sample.line());
                    pace = Pace { read: Some(sample.result.read_rate), fill: Some(sample.result.fill_rate) };
                    report.samples.push(sample);
                }
            }
        }
    }
    report.warm_up = servers.iter().find_map(|subject| subject.warmed.warm_up());
    Ok(report)
}

/// A running broker and its cold topic.
struct TestedBroker {
    running: RunningServer,
    warmed: Warmed,
    readers: Readers,
    idle_kib: u64,
}

impl TestedBroker {
    fn start(run: &Run, server: Server) -> io::Result<Self> {
        let mut plan = run.setup.plan(server.name(), Some(SERVER_CPU))?;
        run.baseline.tune(&mut plan);
        let running = server.start(&plan)?;
        std::thread::sleep(Duration::from_secs(2));
        let idle_kib = machine::resident_kib(running.pid);
        let readers = cold(&running, run.cold_mib)?;
        let warmed = run.baseline.warm_on(&[&running], || {
            let seconds = run.baseline.workload_seconds(run.cases.len()).min(run.seconds);
            let run_case = |case: &Case| {
                measure_case(&running, *case, &readers, Pace::default(), seconds, None, &mut |_| {})
            };
            run.cases.iter().try_for_each(|case| run_case(case).map(drop))
        })?;
        Ok(Self { running, warmed, readers, idle_kib })
    }

    fn sample(
        &mut self,
        run: &Run,
        round: usize,
        case: Case,
        pace: Pace,
        cache: Option<&mut PageCache>,
    ) -> io::Result<Sample> {
        machine::reset_peak(self.running.pid)?;
        let mut on_window = |_| {};
        let (result, cpu) = measure_case(
            &self.running,
            case,
            &self.readers,
            pace,
            run.seconds,
            cache,
            &mut self.warmed.wrap(&mut on_window),
        )?;
        let memory_kib = machine::peak_kib(self.running.pid).saturating_sub(self.idle_kib);
        let (server, is_paced) = (self.running.server(), pace.read.is_some());
        Ok(Sample { round, server, case, is_paced, result, cpu, memory_kib })
    }
}

/// Creates and fills the topic of the cold readers.
pub(crate) fn cold(running: &RunningServer, mib: usize) -> io::Result<Readers> {
    let mut connection = connect(running.at)?;
    let topic = create_topic(&mut connection, "cold", PARTITIONS)?;
    let batch = Batch::of_size(COLD_BATCH_SIZE);
    let batches = (mib << 20) / COLD_BATCH_SIZE / PARTITIONS as usize;
    fill(running, &topic, &batch, batches)?;
    let end = batches as i64 * i64::from(batch.record_count());
    wait_for_end(&mut connection, &topic, end)?;
    Ok(Readers { topic, records: batch.record_count(), end, pace: None })
}

/// Appends `batches` batches to every partition.
fn fill(running: &RunningServer, topic: &Topic, batch: &Batch, batches: usize) -> io::Result<()> {
    let load = ProduceLoad {
        at: running.at.into(),
        topic: topic.clone(),
        batch: batch.clone(),
        connections: topic.partitions as usize,
        in_flight: 4,
        producers: Vec::new(),
        rate: None,
        until: Until::Count(batches as u64),
    };
    produce::run(&load).map(drop)
}

pub(crate) fn measure_case(
    running: &RunningServer,
    case: Case,
    readers: &Readers,
    pace: Pace,
    seconds: f64,
    cache: Option<&mut PageCache>,
    on_window: &mut dyn FnMut(bool),
) -> io::Result<(Measurement, CpuTime)> {
    let mut connection = connect(running.at)?;
    let small = create_topic(&mut connection, "small", PARTITIONS)?;
    let batch =
        if case.is_compressed { Batch::compressed(60, 1024, Codec::Zstd) } else { Batch::new(1, 100) };
    let filler = if case.fills {
        let topic = create_topic(&mut connection, "rolling", 1)?;
        let filled = Batch::of_size(COLD_BATCH_SIZE);
        fill(running, &topic, &filled, FILLED_SIZE / COLD_BATCH_SIZE)?;
        Some((topic, pace.fill))
    } else {
        None
    };
    evict(&running.data())?;
    // Otherwise the host reclaims the freed pages, and reads pay for faulting them back in.
    cache.map_or(Ok(()), PageCache::fill)?;
    let counted = (seconds * SECOND as f64) as u64;
    let load = MixedLoad {
        at: running.at,
        small: (small, batch),
        rate: RATE,
        readers: case.reads.then(|| Readers { pace: pace.read, ..readers.clone() }),
        filler,
        stuck_count: case.stuck_count,
        time: (counted / 4, counted),
    };
    let outcome = with_cpu_time(running, |on_cpu_window| {
        load::run_with_window(&load, &mut |is_end| {
            on_cpu_window(is_end);
            on_window(is_end);
        })
    });
    if let Some((topic, _)) = &load.filler {
        let files = fs::read_dir(running.data().join(format!("{}-0", topic.name)))?.flatten();
        let has_rolled =
            files.filter(|file| file.file_name().to_string_lossy().ends_with(".log")).count() > 1;
        if !has_rolled && outcome.is_ok() {
            return Err(io::Error::other("no segment was rolled: take more --seconds"));
        }
    }
    // Wait for the deletion, or the disk fills up and the removal falls into the next measurement.
    for topic in [Some(&load.small.0), load.filler.as_ref().map(|(topic, _)| topic)].into_iter().flatten() {
        connection.delete_topic(&topic.name).map_err(io::Error::other)?;
        wait_until_removed(running, &topic.name)?;
    }
    outcome
}

/// Syncs all segments of a log directory and evicts them from the page cache.
fn evict(data: &Path) -> io::Result<()> {
    for partition in fs::read_dir(data)? {
        let partition = partition?.path();
        if !partition.is_dir() {
            continue;
        }
        for file in fs::read_dir(partition)? {
            let path = file?.path();
            if path.extension().is_some_and(|extension| extension == "log") {
                let file = match fs::File::open(&path) {
                    // The broker has deleted the segment meanwhile.
                    Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
                    file => file?,
                };
                file.sync_data()?;
                sys::evict(&file)?;
            }
        }
    }
    Ok(())
}

impl Sample {
    #[must_use]
    pub fn line(&self) -> String {
        format!(
            "{} {:<8} {:<48}{} {}  read {:.0} MB/s, filled {:.0} MB/s, memory +{:.0} MB, steal {:.1} %",
            self.round,
            self.server.name(),
            self.case.title,
            if self.is_paced { " at Kafka's rate" } else { "" },
            self.result.small.line(),
            self.result.read_rate / 1e6,
            self.result.fill_rate / 1e6,
            self.memory_kib as f64 / 1024.0,
            100.0 * self.cpu.steal_share(),
        )
    }
}

impl Report {
    /// Returns the medians of a case over all rounds.
    fn find(&self, server: Server, case: Case, is_paced: bool) -> Option<Medians> {
        let is_match = |s: &&Sample| s.server == server && s.case == case && s.is_paced == is_paced;
        let samples: Vec<&Sample> = self.samples.iter().filter(is_match).collect();
        let median = |of: fn(&Sample) -> f64| {
            let mut values: Vec<f64> = samples.iter().map(|sample| of(sample)).collect();
            values.sort_by(f64::total_cmp);
            values.get(values.len() / 2).copied()
        };
        Some(Medians {
            p99: median(|sample| sample.result.undisturbed.quantile(0.99) as f64)?,
            read_rate: median(|sample| sample.result.read_rate)?,
            memory_kib: samples.iter().map(|sample| sample.memory_kib).max()?,
        })
    }

    fn put_row(&self, table: &mut Table<'_>, case: Case) {
        let free = self.find(Server::Corelog, case, false);
        let paced = self.find(Server::Corelog, case, true).or(free);
        let kafka = self.find(Server::Kafka, case, false);
        let quiet = self.find(Server::Corelog, CASES[usize::from(case.is_compressed)], false);
        let ratio = |of: Option<Medians>, to: Option<Medians>| Some(of?.p99 / to?.p99.max(1.0));
        let (of_kafka, of_quiet) = (ratio(paced, kafka), ratio(paced, quiet));
        let memory = [free, paced].iter().flatten().map(|medians| medians.memory_kib).max();
        let speeds = free.zip(kafka).map(|(free, kafka)| free.read_rate >= kafka.read_rate);
        let is_met = of_kafka.is_some_and(|ratio| ratio <= 0.25)
            && of_quiet.is_some_and(|ratio| ratio <= 4.0)
            && speeds.unwrap_or(false)
            && memory.is_some_and(|memory| memory <= MEMORY_KIB_MAX);
        let show =
            |number: Option<f64>, digits: usize| number.map_or(String::new(), |n| format!("{n:.digits$}"));
        let rate =
            |medians: Option<Medians>| show(medians.filter(|_| case.reads).map(|it| it.read_rate / 1e6), 0);
        table.push(cells![
            case.title,
            show(paced.map(|medians| medians.p99), 0),
            show(kafka.map(|medians| medians.p99), 0),
            show(of_kafka, 2),
            if case.reads { show(of_quiet, 1) } else { String::new() },
            rate(free),
            rate(kafka),
            show(memory.map(|memory| memory as f64 / 1024.0), 0),
            match (case.reads, is_met) {
                (false, _) => "",
                (true, true) => "yes",
                (true, false) => "no",
            }
        ]);
    }
}

/// The result of a case over all rounds.
#[derive(Clone, Copy)]
struct Medians {
    /// The p99 latency, in microseconds.
    p99: f64,
    read_rate: f64,
    /// The maximum over the rounds, not the median.
    memory_kib: u64,
}

impl report::Report for Report {
    const TITLE: &'static str = "Small produces beside other work";
    const FILE_STEM: &'static str = "beside";

    fn info(&self) -> &RunInfo {
        &self.info
    }

    fn put_tables(&self, out: &mut String) -> std::fmt::Result {
        writeln!(
            out,
            "{RATE:.0} produces a second over {PARTITIONS} connections, medians of {} rounds of {} s; four readers of cold segments in \
             answers of 1 MiB. A segment that rolls is of 1 GiB, of which all but 4 MiB are on the disk when the time begins. Server on CPU 0, generator on CPU 1. Kafka {KAFKA_VERSION} (heap {KAFKA_HEAP}, \
             `{KAFKA_OPTIONS}`, warmed up) goes first in each case; Corelog's filler is held to Kafka's rate, and so are its readers \
             where latencies are taken; their speed is that without a limit. Of both servers, produces that were in flight while the host \
             had taken a CPU away for 3 ms and more are left out of this table; in the one below they are counted.\n",
            self.run.rounds, self.run.seconds
        )?;
        let mut table = Table::begin(
            out,
            cells![
                "beside",
                "p99 Corelog, us",
                "p99 Kafka, us",
                "of Kafka's, at most 0.25",
                "of its quiet one, at most 4",
                "readers Corelog, MB/s",
                "readers Kafka, MB/s",
                "memory above idle, MB, at most 128",
                "met?"
            ],
        );
        for case in CASES.into_iter().filter(|case| self.run.cases.contains(case)) {
            self.put_row(&mut table, case);
        }
        writeln!(
            out,
            "\n## All figures\n\nProduces that are due during an absence come all at once after it. *Not behind them* is the p99 \
             without those that were sent before these were answered; the table above counts them.\n"
        )?;
        let mut table = Table::begin(
            out,
            cells![
                "round",
                "server",
                "beside",
                "paced",
                "p50",
                "p99",
                "p99.9",
                "max",
                "left out",
                "p99 of the others",
                "not behind them",
                "read MB/s",
                "filled MB/s",
                "memory above idle, MB",
                "steal"
            ],
        );
        for sample in &self.samples {
            let small = &sample.result.small;
            table.push(cells![
                sample.round,
                sample.server.name(),
                sample.case.title,
                if sample.is_paced { "yes" } else { "" },
                small.quantile(0.5),
                small.quantile(0.99),
                small.quantile(0.999),
                format!(
                    "{}{}",
                    small.latencies.max(),
                    if small.held_rate() { "" } else { ", rate not held" }
                ),
                format!("{:.1} %", 100.0 * sample.result.disturbed_share()),
                sample.result.undisturbed.quantile(0.99),
                sample.result.unqueued.quantile(0.99),
                format!("{:.0}", sample.result.read_rate / 1e6),
                format!("{:.0}", sample.result.fill_rate / 1e6),
                format!("{:.0}", sample.memory_kib as f64 / 1024.0),
                format!("{:.1} %", 100.0 * sample.cpu.steal_share())
            ]);
        }
        self.run.baseline.put_section(out, self.warm_up.as_slice())
    }

    fn figures(&self) -> Option<Value> {
        let samples = self.samples.iter().map(|sample| {
            let mut figures = report::figures(&sample.result.small, &sample.cpu);
            figures["round"] = json!(sample.round);
            figures["server"] = json!(sample.server.name());
            figures["beside"] = json!(sample.case.title);
            figures["paced"] = json!(sample.is_paced);
            figures["disturbed_share"] = json!(sample.result.disturbed_share());
            figures["undisturbed_p99_us"] = json!(sample.result.undisturbed.quantile(0.99));
            figures["read_bytes_per_s"] = json!(sample.result.read_rate);
            figures["filled_bytes_per_s"] = json!(sample.result.fill_rate);
            figures["memory_above_idle_kib"] = json!(sample.memory_kib);
            figures
        });
        Some(json!({
            "seconds": self.run.seconds,
            "baseline": self.run.baseline.figures(self.warm_up.as_slice()),
            "cold_mib": self.run.cold_mib,
            "samples": samples.collect::<Vec<_>>(),
        }))
    }
}
