//! `perf headline`: measures all headline figures in one run.
//!
//! The rows are measured in four stages, each in a process of its own, and one Kafka serves a whole stage,
//! after one with ZGC has served its latency rows.
//! This process only supervises them. So a stage that panics or hangs costs no other stage, and whatever it
//! started is killed.

pub(crate) mod goals;
pub mod keyed;
pub(crate) mod loop_device;
mod one_core;
pub mod pages;
mod plot;
mod results;
mod takes;
mod three_nodes;
mod zgc;

use std::fmt;
use std::fs::{self, File};
use std::io;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use kafka_client::signals;

use crate::clock::{self, SECOND};
use crate::measurements::groups::members::Protocol;
use crate::measurements::idle::{self, Windows};
use crate::measurements::neighbours::Neighbour;
use crate::rig::Setup;
use crate::rig::machine::{self, CpuUsage, PageCache};
use crate::rig::results::Results;
use crate::rig::servers::{DELETE_DELAY, Plan, Server};
use crate::sys::{self, Cpus};
use results::Recorder;
use zgc::TunedKafka;

#[derive(Clone, Debug)]
pub struct Run {
    pub setup: Setup,
    pub rows: Vec<Row>,
    /// Whether the results in `file` for rows that this run does not measure are kept.
    pub merges: bool,
    pub is_quick: bool,
    pub is_tuned: bool,
    /// Whether the latency rows also run on a Kafka with ZGC.
    pub adds_zgc: bool,
    pub rounds: usize,
    /// The duration of a round on one core. The other short rounds are multiples of it.
    pub seconds: f64,
    /// The duration of a round at the highest throughput of three nodes, which the summary shows.
    pub saturated_seconds: f64,
    /// The cap of each Kafka's warm-up. Without one, the caps are chosen so that the run ends in time.
    pub warm_seconds: Option<f64>,
    /// The JSON result.
    pub file: PathBuf,
}

/// A workload that is measured, saved and retaken as a unit: a value of `--only`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Row {
    Idle,
    Large,
    Small,
    Fetch,
    Fetches,
    Lz4,
    Zstd,
    Java,
    Compaction,
    Transactions,
    Cold,
    Paced,
    Requests,
    Batches,
    Ext4,
    Xfs,
    SaturatedExt4,
    SaturatedXfs,
    Saturated,
    Steady,
    // The rows of `perf keyed`.
    Keyed,
    Librdkafka,
    Tls,
    Syscalls,
    Busy,
    Shards,
    Partitions,
    Replicated,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    Idle,
    OneCore,
    LoopDevices,
    ThreeNodes,
}

/// In the order of a run.
pub const ROWS: [Row; 20] = [
    Row::Idle,
    Row::Large,
    Row::Small,
    Row::Fetch,
    Row::Fetches,
    Row::Lz4,
    Row::Zstd,
    Row::Java,
    Row::Compaction,
    Row::Transactions,
    Row::Cold,
    Row::Paced,
    Row::Requests,
    Row::Batches,
    Row::Ext4,
    Row::Xfs,
    Row::SaturatedExt4,
    Row::SaturatedXfs,
    Row::Saturated,
    Row::Steady,
];
/// Each stage with its timeout in seconds, not counting its warm-up. The three JVMs come last, so that their
/// warm-up gets the remaining time.
const STAGES: [(Stage, f64); 4] = [
    (Stage::Idle, 150.0),
    (Stage::OneCore, 1600.0),
    (Stage::LoopDevices, 780.0),
    (Stage::ThreeNodes, 2100.0),
];
/// Set for the process of a stage: its index in [`STAGES`], and the cap of its warm-up.
const STAGE_VARIABLE: &str = "PERF_HEADLINE_STAGE";
const RUN_SECONDS_MAX: f64 = 59.0 * 60.0;
/// The duration of the last stage without its warm-ups: three times five minutes, the starts, the saturated
/// rounds, and a last pass.
const THREE_NODES_SECONDS: f64 = 1400.0;
const ONE_CORE_WARM_SECONDS: f64 = 170.0;
const THREE_NODES_WARM_SECONDS_MIN: f64 = 120.0;
/// The warm-up limit with `--only`, which has time to spare.
const WARM_SECONDS_MAX: f64 = 420.0;
const DISK_SIZE_MAX: u64 = 12_000_000_000;

impl fmt::Display for Row {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.name())
    }
}

impl Row {
    #[must_use]
    pub fn name(self) -> String {
        match self {
            Self::SaturatedExt4 => "saturated-ext4".to_owned(),
            Self::SaturatedXfs => "saturated-xfs".to_owned(),
            _ => format!("{self:?}").to_lowercase(),
        }
    }

    fn neighbour(self) -> Option<Neighbour> {
        match self {
            Self::Paced => Some(Neighbour::Paced),
            Self::Requests => Some(Neighbour::Requests),
            Self::Batches => Some(Neighbour::Batches),
            _ => None,
        }
    }

    /// Whether the measured Produces are idempotent, which lets Corelog pipeline them; `None` without any.
    fn is_idempotent(self) -> Option<bool> {
        match self {
            Self::Idle | Self::Fetch | Self::Fetches | Self::Compaction => None,
            Self::Java | Self::Transactions | Self::Saturated | Self::SaturatedExt4 | Self::SaturatedXfs => {
                Some(true)
            }
            Self::Keyed | Self::Tls | Self::Syscalls | Self::Busy | Self::Shards | Self::Partitions => {
                Some(true)
            }
            Self::Large | Self::Small | Self::Lz4 | Self::Zstd | Self::Cold => Some(false),
            Self::Paced | Self::Requests | Self::Batches => Some(false),
            Self::Ext4 | Self::Xfs | Self::Steady | Self::Librdkafka | Self::Replicated => Some(false),
        }
    }

    /// Whether Kafka's latency is published for this row.
    fn compares_latency(self) -> bool {
        self.neighbour().is_some()
            || matches!(self, Self::Cold | Self::Saturated | Self::Steady | Self::Keyed | Self::Busy)
    }

    /// The length of a round, given that of a round on one core and that of a saturated one.
    fn seconds(self, one_core: f64, saturated: f64, rounds: usize) -> Option<f64> {
        Some(match self {
            Self::Java | Self::Compaction => return None,
            Self::Steady => three_nodes::STEADY_SECONDS / rounds as f64,
            Self::Ext4 | Self::Xfs => three_nodes::LOOP_DEVICE_SECONDS / rounds as f64,
            Self::Saturated | Self::SaturatedExt4 | Self::SaturatedXfs => saturated,
            Self::Idle | Self::Paced | Self::Requests | Self::Batches => 2.0 * one_core,
            _ => one_core,
        })
    }

    fn stage(self) -> Stage {
        match self {
            Self::Idle => Stage::Idle,
            Self::Ext4 | Self::Xfs | Self::SaturatedExt4 | Self::SaturatedXfs => Stage::LoopDevices,
            Self::Saturated | Self::Steady => Stage::ThreeNodes,
            _ => Stage::OneCore,
        }
    }
}

impl Run {
    fn rows_of(&self, stage: Stage) -> Vec<Row> {
        ROWS.into_iter().filter(|row| row.stage() == stage && self.rows.contains(row)).collect()
    }

    /// `None` for a row whose round is an amount of work.
    fn seconds_of(&self, row: Row) -> Option<f64> {
        match row {
            Row::Steady | Row::Ext4 | Row::Xfs if self.is_quick => Some(three_nodes::QUICK_WINDOW_SECONDS),
            _ => row.seconds(self.seconds, self.saturated_seconds, self.rounds),
        }
    }

    fn has(&self, server: Server) -> bool {
        self.setup.servers.contains(&server)
    }

    fn warm_seconds_max(&self, stage: Stage, elapsed: f64) -> f64 {
        self.warm_seconds.unwrap_or(match stage {
            _ if self.is_quick => 1.0,
            _ if self.merges => WARM_SECONDS_MAX,
            Stage::ThreeNodes => {
                ((RUN_SECONDS_MAX - THREE_NODES_SECONDS - elapsed) / 2.0).max(THREE_NODES_WARM_SECONDS_MIN)
            }
            _ => ONE_CORE_WARM_SECONDS,
        })
    }
}

/// If this is the process of a stage, measures that and returns `true`.
pub fn maybe_measure_stage(run: &Run) -> io::Result<bool> {
    let Ok(text) = std::env::var(STAGE_VARIABLE) else { return Ok(false) };
    let parse =
        |(index, cap): (&str, &str)| Some((STAGES.get(index.parse::<usize>().ok()?)?.0, cap.parse().ok()?));
    let (stage, warm_seconds_max) = text
        .split_once(' ')
        .and_then(parse)
        .ok_or_else(|| io::Error::other(format!("bad {STAGE_VARIABLE}")))?;
    fs::create_dir_all(&run.setup.dir)?;
    bench::raise_open_files_limit();
    let mut recorder = Recorder::open(run)?;
    let measure = match stage {
        Stage::OneCore => one_core::measure,
        Stage::ThreeNodes => three_nodes::measure,
        Stage::Idle => {
            measure_idle(run, &mut recorder);
            return Ok(true);
        }
        Stage::LoopDevices => return three_nodes::measure_on_loop_devices(run, &mut recorder).map(|()| true),
    };
    let rows: Vec<Row> = run.rows_of(stage).into_iter().filter(|row| row.compares_latency()).collect();
    if run.adds_zgc && run.has(Server::Kafka) && !rows.is_empty() {
        let kafka = match stage {
            Stage::ThreeNodes => TunedKafka::on_new_xfs(&run.setup),
            _ => TunedKafka::in_data_folder(&run.setup),
        };
        let cpus = Cpus::current()?;
        rows.iter().for_each(|row| recorder.place_zgc(*row, &kafka));
        fs::create_dir_all(&kafka.setup.dir)?;
        recorder.has_zgc = true;
        let tuned = Run { setup: kafka.setup.clone(), rows, ..run.clone() };
        if let Err(error) = measure(&tuned, warm_seconds_max, &mut recorder) {
            tuned.rows.iter().for_each(|row| recorder.note(*row, &format!("Kafka with ZGC failed: {error}")));
        }
        recorder.has_zgc = false;
        cpus.enter()?;
    }
    measure(run, warm_seconds_max, &mut recorder).map(|()| true)
}

/// Runs each stage as this program with the same arguments. `dir_of` names the data folder of the process
/// with an id. Returns the rows that failed; the result is in `run.file`.
pub fn supervise(run: &Run, dir_of: impl Fn(u32) -> PathBuf) -> io::Result<Vec<Row>> {
    let begin = clock::now();
    let disk = File::open(&run.setup.dir)?;
    let available = sys::available_size(&disk)?;
    if available < DISK_SIZE_MAX && !run.is_quick {
        let needed = DISK_SIZE_MAX / 1_000_000_000;
        let dir = run.setup.dir.display();
        return Err(io::Error::other(format!(
            "{needed} GB must be available in {dir}; choose another --dir"
        )));
    }
    let earlier =
        if run.merges && run.file.exists() { Results::read(&run.file)? } else { Results::default() };
    let mut results = earlier.clone();
    results.describe(&run.setup)?;
    results.write(&run.file)?;
    sys::adopt_orphans()?;
    signals::watch();
    let mut cache = run.setup.page_cache()?;
    let mut failed = Vec::new();
    let mut available_min = available;
    for (index, (stage, timeout)) in STAGES.into_iter().enumerate() {
        let rows = run.rows_of(stage);
        if rows.is_empty() || signals::is_stopped() {
            continue;
        }
        if stage != Stage::Idle {
            cache.as_mut().map_or(Ok(()), PageCache::fill)?;
        }
        let elapsed = clock::seconds_since(begin);
        let warm_seconds_max = run.warm_seconds_max(stage, elapsed);
        println!("== {stage:?}, {elapsed:.0} s into the run");
        for &row in &rows {
            results.reset(row);
            results.row_mut(row)["seconds"] = run.seconds_of(row).into();
        }
        results.write(&run.file)?;
        let mut command = Command::new(std::env::current_exe()?);
        command.args(std::env::args_os().skip(1)).env(STAGE_VARIABLE, format!("{index} {warm_seconds_max}"));
        let mut child = command.spawn()?;
        let scale = (run.rounds as f64 / 3.0).max(1.0) * (run.seconds / 1.25).max(1.0);
        let deadline = clock::now() + ((timeout * scale + 2.0 * warm_seconds_max) * SECOND as f64) as u64;
        let reason = loop {
            available_min = available_min.min(sys::available_size(&disk).unwrap_or(available));
            match child.try_wait() {
                _ if signals::is_stopped() => break "interrupted".to_owned(),
                Ok(None) if clock::now() < deadline => std::thread::sleep(Duration::from_millis(250)),
                Ok(None) => break "its stage took too long".to_owned(),
                Ok(Some(status)) => break format!("its stage ended with {status}"),
                Err(error) => break error.to_string(),
            }
        };
        kill_descendants();
        if let Err(error) = fs::remove_dir_all(dir_of(child.id())) {
            eprintln!("perf: cannot remove {}: {error}", dir_of(child.id()).display());
        }
        results = Results::read(&run.file)?;
        failed.extend(rows.into_iter().filter(|row| !results.conclude(*row, &reason, &earlier)));
        results.write(&run.file)?;
    }
    let minutes = clock::seconds_since(begin) / 60.0;
    let used = (available - available_min) as f64 / 1e9;
    println!("== {minutes:.1} minutes, and at most {used:.1} GB of the disk");
    if signals::is_stopped() {
        return Err(io::Error::other(format!(
            "interrupted; the finished rows are in {}",
            run.file.display()
        )));
    }
    Ok(failed)
}

/// Kills all descendants. This process adopts the children of each killed process, so it repeats until no
/// child is left.
fn kill_descendants() {
    loop {
        let children = machine::children();
        if children.is_empty() {
            return;
        }
        for &pid in &children {
            let _ = sys::signal(pid, libc::SIGKILL);
        }
        for pid in children {
            let _ = sys::reap(pid);
        }
    }
}

/// Makes a server remove deleted topics and expired segments promptly, even right after its start.
pub(crate) fn hasten_deletion(plan: &mut Plan) {
    plan.set([
        (DELETE_DELAY, "250"),
        ("log.initial.task.delay.ms", "1000"),
        ("log.retention.check.interval.ms", "5000"),
    ]);
}

fn measure_idle(run: &Run, recorder: &mut Recorder) {
    const SHARDS: usize = 2;
    let warm = if run.is_quick { SECOND / 4 } else { idle::WARM };
    let windows = Windows { count: run.rounds, seconds: 2.0 * run.seconds, warm };
    let percents = |usage: Vec<CpuUsage>| usage.into_iter().map(|usage| usage.percent_of(windows.seconds));
    let mut measure = || {
        let unloaded = Windows { warm: warm / 2, ..windows };
        let (bare, empty) = std::thread::scope(|scope| {
            let empty = scope.spawn(|| idle::node_cost(&run.setup, None, SHARDS, unloaded));
            (idle::bare_cost(&run.setup, unloaded), empty.join().expect("a measurement does not panic"))
        });
        let empty: Vec<f64> = percents(empty?).collect();
        for (bare, empty) in percents(bare?).zip(&empty) {
            recorder.add(Row::Idle, Server::Bare, &[("cpu_percent", bare)]);
            recorder.add(Row::Idle, Server::Corelog, &[("no_clients_cpu_percent", *empty)]);
        }
        for protocol in [Some(Protocol::Classic), Some(Protocol::Consumer)] {
            let name = format!("{}_cpu_percent", idle::name_of(protocol));
            for (loaded, empty) in
                percents(idle::node_cost(&run.setup, protocol, SHARDS, windows)?).zip(&empty)
            {
                recorder.add(Row::Idle, Server::Corelog, &[(&name, loaded - empty)]);
            }
        }
        io::Result::Ok(())
    };
    if let Err(error) = measure() {
        recorder.fail(Row::Idle, Server::Corelog, &error);
    }
    recorder.end(Row::Idle);
}
