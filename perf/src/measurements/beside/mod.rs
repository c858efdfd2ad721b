//! Measures the latency of small produces under background load. Each case runs on Kafka and then on Corelog,
//! with the readers and the filling producer limited to the rates that they reached on Kafka. Corelog's
//! unlimited read throughput is measured separately.
//!
//! Both servers run throughout, and one of them is idle. Each case runs once a round and medians are
//! compared, because the machine's own latency changes within minutes.

pub mod load;

use std::fs;
use std::io;
use std::path::Path;
use std::time::Duration;

use protocol::compress::Codec;
use serde_json::json;

use crate::clock::SECOND;
use crate::generator::produce;
use crate::generator::template::Batch;
use crate::measurements::beside::load::{COLD_BATCH_SIZE, Measurement, MixedLoad, Readers};
use crate::rig::baseline::{Baseline, Warmed};
use crate::rig::machine::{self, CpuTime, PageCache};
use crate::rig::report::Bound::{AtLeast, AtMost};
use crate::rig::report::{self, Against, Report};
use crate::rig::results::{Figures, cpu_shares};
use crate::rig::servers::{RunningServer, Server};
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

/// Runs all cases on all servers.
pub fn compare(run: &Run) -> io::Result<Report> {
    let Run { setup, rounds, seconds, .. } = run;
    let method = format!(
        "{RATE} produces a second over {PARTITIONS} connections, {rounds} rounds of {seconds} s; four readers of cold segments in \
         responses of 1 MiB. A segment that rolls has 1 GiB, of which all but 4 MiB are on the disk when the time begins. Server on \
         CPU 0, generator on CPU 1. Kafka goes first in each case. Corelog's filler is held to Kafka's rate, and so are its readers \
         where latencies are taken; `read_mb_per_s` is their speed without a limit. *Undisturbed* leaves out the produces that were \
         in flight while the host had taken a CPU away for 3 ms or more, and *unqueued* also those that waited behind them."
    );
    let mut report = setup.begin("beside", "Small produces beside other work", &method)?;
    report.baseline = Some(run.baseline);
    report.fields["seconds"] = json!(seconds);
    report.fields["cold_mib"] = json!(run.cold_mib);
    report.fields["samples"] = json!([]);
    let mut cache = setup.page_cache()?;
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
                let server = subject.running.server();
                let free = Pace { read: None, ..pace };
                let mut sample = |limit| subject.sample(run, round, case, limit, cache.as_mut(), &mut report);
                let (mut result, mut figures) = sample(free)?;
                let read_rate = result.read_rate;
                if server == Server::Corelog && case.reads && pace.read.is_some() {
                    let unpaced_p99_ms = result.undisturbed.quantile_ms(0.99);
                    (result, figures) = sample(pace)?;
                    figures.extend([
                        ("unpaced_p99_ms", unpaced_p99_ms),
                        ("paced_read_mb_per_s", result.read_rate / 1e6),
                    ]);
                }
                // The peak covers both runs.
                let memory_kib = std::mem::take(&mut subject.peak_kib);
                figures.extend([
                    ("read_mb_per_s", read_rate / 1e6),
                    ("filled_mb_per_s", result.fill_rate / 1e6),
                    ("memory_above_idle_mib", memory_kib as f64 / 1024.0),
                ]);
                report.add(case.title, server, &figures);
                pace = Pace { read: Some(result.read_rate), fill: Some(result.fill_rate) };
            }
        }
    }
    for Case { title, is_compressed, .. } in run.cases.iter().filter(|case| case.reads) {
        let quiet = CASES[usize::from(*is_compressed)].title;
        report.goal(title, "undisturbed_p99_ms", Against::Kafka, AtMost(0.25));
        report.goal(title, "undisturbed_p99_ms", Against::Row(quiet), AtMost(4.0));
        report.goal(title, "read_mb_per_s", Against::Kafka, AtLeast(1.0));
        report.goal(title, "memory_above_idle_mib", Against::Nothing, AtMost(128.0));
    }
    report.warm_ups.extend(servers.iter().find_map(|subject| subject.warmed.warm_up()));
    Ok(report)
}

/// A running broker and its cold topic.
struct TestedBroker {
    running: RunningServer,
    warmed: Warmed,
    readers: Readers,
    idle_kib: u64,
    /// The most memory above `idle_kib` in the samples of the current case.
    peak_kib: u64,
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
        Ok(Self { running, warmed, readers, idle_kib, peak_kib: 0 })
    }

    /// Runs a case once, and adds it to the JSON's `samples`.
    fn sample(
        &mut self,
        run: &Run,
        round: usize,
        case: Case,
        pace: Pace,
        cache: Option<&mut PageCache>,
        report: &mut Report,
    ) -> io::Result<(Measurement, Figures)> {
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
        self.peak_kib = self.peak_kib.max(memory_kib);
        let mut sample = report::sample(&result.small, &cpu);
        sample["round"] = json!(round);
        sample["server"] = json!(self.running.server().name());
        sample["beside"] = json!(case.title);
        sample["paced"] = json!(pace.read.is_some());
        sample["disturbed_share"] = json!(result.disturbed_share());
        sample["undisturbed_p99_us"] = json!(result.undisturbed.quantile(0.99));
        sample["read_bytes_per_s"] = json!(result.read_rate);
        sample["filled_bytes_per_s"] = json!(result.fill_rate);
        sample["memory_above_idle_kib"] = json!(memory_kib);
        report.push("samples", sample);
        let figures = [result.figures(), cpu_shares(&result.small, &cpu)].concat();
        Ok((result, figures))
    }
}

/// Creates and fills the topic of the cold readers.
pub(crate) fn cold(running: &RunningServer, mib: usize) -> io::Result<Readers> {
    let mut connection = connect(running.at)?;
    let topic = create_topic(&mut connection, "cold", PARTITIONS)?;
    let batch = Batch::of_size(COLD_BATCH_SIZE);
    let batches = (mib << 20) / COLD_BATCH_SIZE / PARTITIONS as usize;
    produce::fill(running.at, &topic, batch.clone(), batches)?;
    let end = batches as i64 * i64::from(batch.record_count());
    wait_for_end(&mut connection, &topic, end)?;
    Ok(Readers { topic, records: batch.record_count(), end, pace: None })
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
        produce::fill(running.at, &topic, filled, FILLED_SIZE / COLD_BATCH_SIZE)?;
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
        is_batching: false,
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
pub(crate) fn evict(data: &Path) -> io::Result<()> {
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
