//! Compares log compaction with Kafka's: fills a topic, then sets `cleanup.policy=compact`. Measures the
//! bytes compacted per CPU second, and the latency of small produces meanwhile.
//!
//! A log counts as compacted when `cleaner-offset-checkpoint`, which both servers write, reaches the active
//! segment. Invariant: every server gets byte-identical records.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use client::Connection;
use protocol::client::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use protocol::compress::{Codec, Compression};
use protocol::records::BatchBuilder;
use protocol::{Offset, Rng, Timestamp, Uuid};
use serde_json::json;

use crate::clock::{self, SECOND};
use crate::generator::template::{self, PRODUCE_VERSION, Topic};
use crate::measurements::beside::load::{self, MixedLoad};
use crate::rig::baseline::Baseline;
use crate::rig::machine::{CpuTime, PageCache};
use crate::rig::report::Bound::{AtLeast, AtMost};
use crate::rig::report::{self, Against, Report};
use crate::rig::results::{cpu_shares, push};
use crate::rig::servers::{Plan, RunningServer, Server};
use crate::rig::workload::{self, Shape, Workload, connect, create_topic, wait_for_end};
use crate::rig::{GENERATOR_CPU, SERVER_CPU, Setup, with_cpu_time};
use crate::sys::{self, Cpus};

#[derive(Clone, Debug)]
pub struct Run {
    pub setup: Setup,
    pub baseline: Baseline,
    /// The size of each topic, before compression.
    pub mib: usize,
    /// How long small produces are measured.
    pub seconds: f64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Input {
    /// The label in the report.
    pub title: &'static str,
    value_size: usize,
    codec: Codec,
}

pub const INPUTS: [Input; 3] = [
    Input { title: "values of 100 B", value_size: 100, codec: Codec::None },
    Input { title: "values of 1 KiB", value_size: 1024, codec: Codec::None },
    Input { title: "values of 100 B, lz4", value_size: 100, codec: Codec::Lz4 },
];

/// The result of compacting one log.
#[derive(Clone, Debug)]
pub struct Compacted {
    pub input: Input,
    /// Bytes of the segments that can be compacted.
    pub before: u64,
    /// Bytes of those segments after compaction.
    pub after: u64,
    /// Seconds until the last cleaned segment was swapped in.
    pub took: f64,
    /// The server's CPU seconds above its idle usage.
    pub cpu: f64,
}

/// A short backoff, so that the log cleaner starts at once.
pub(crate) const BACKOFF: (&str, &str) = ("log.cleaner.backoff.ms", "100");
/// Corelog writes the cleaner checkpoint, which shows the end of a compaction, together with the high
/// watermark checkpoint.
pub(crate) const CHECKPOINTS: (&str, &str) = ("replica.high.watermark.checkpoint.interval.ms", "500");
/// The size of each log in Kafka's warm-up.
pub(crate) const WARM_MIB: usize = 64;
/// Small produces a second.
const RATE: f64 = 1000.0;
/// Segments per log.
const SEGMENT_COUNT: usize = 8;
/// The log that is compacted beside small produces is this many times larger.
const LONG_COUNT: usize = 4;
/// The average number of records per key.
const VERSION_COUNT: u64 = 5;
const BATCH_SIZE: usize = 16 << 10;
const IN_FLIGHT: usize = 5;
const TIMEOUT: u64 = 120 * SECOND;
/// A fixed record timestamp keeps the input byte-identical.
const TIME: Timestamp = Timestamp(1_790_596_800_000);

/// Measures each selected broker.
pub fn compare(run: &Run) -> io::Result<Report> {
    let setup = &run.setup;
    let method = format!(
        "{} MiB of records (before compression) in batches of {} KiB, {VERSION_COUNT} for each key on average, in {SEGMENT_COUNT} \
         segments; then the topic's policy becomes `compact`. Server on CPU 0. The bytes are those of the closed segments, and the \
         CPU time is that of the whole process. Then {RATE} produces of one small record a second run alone, and while a log is \
         compacted on the same CPU for `covered_percent` of their time. *Undisturbed* leaves out those that were in flight while \
         the host had taken a CPU away for 3 ms or more.",
        run.mib,
        BATCH_SIZE >> 10
    );
    let mut report = setup.begin("compaction", "Compaction", &method)?;
    report.baseline = Some(run.baseline);
    report.fields["seen"] = json!([]);
    report.goal("beside", "undisturbed_p99_ms", Against::Row("quiet"), AtMost(2.0));
    report.goal("beside", "covered_percent", Against::Nothing, AtLeast(100.0));
    let mut cache = setup.page_cache()?;
    Cpus::one(GENERATOR_CPU).enter()?;
    for server in setup.brokers() {
        let mut plan = setup.plan(server.name(), Some(SERVER_CPU))?;
        plan.set([BACKOFF, CHECKPOINTS]);
        run.baseline.tune(&mut plan);
        let result = measure_server(run, server, &plan, cache.as_mut(), &mut report);
        fs::remove_dir_all(&plan.dir)?;
        result?;
    }
    Ok(report)
}

fn measure_server(
    run: &Run,
    server: Server,
    plan: &Plan,
    cache: Option<&mut PageCache>,
    report: &mut Report,
) -> io::Result<()> {
    let running = server.start(plan)?;
    let mut warmed = run.baseline.warm_on(&[&running], || {
        for input in INPUTS {
            fill_and_compact(&running, input, WARM_MIB.min(run.mib), &mut |_| {})?;
        }
        Workload::Small.run(running.at, run.baseline.workload_seconds(2), &Shape::default(), &mut |_| {})?;
        workload::delete_topics(&running).map(drop)
    })?;
    let mut connection = connect(running.at)?;
    // Fill the page cache only once, because that takes as long as writing a log.
    cache.map_or(Ok(()), PageCache::fill)?;
    let mut log =
        |name: &str, input, mib| Log::fill(&mut connection, &plan.dir.join("data"), name, input, mib << 20);
    let names = ["small", "large", "compressed"].into_iter().zip(INPUTS);
    let logs = names.map(|(name, input)| log(name, input, run.mib)).collect::<io::Result<Vec<_>>>()?;
    // Compacting this log takes long enough to measure produces meanwhile.
    let long = log("long", INPUTS[0], LONG_COUNT * run.mib)?;
    sys::sync_filesystem(&fs::File::open(&plan.dir)?)?;

    let before = CpuTime::now(running.pid);
    std::thread::sleep(Duration::from_secs(2));
    let idle = CpuTime::now(running.pid).since(&before).server / 2.0;
    let compacted = logs.iter().map(|log| log.compact(&mut connection, &running, idle));
    let compacted = warmed.during(|| compacted.collect::<io::Result<Vec<_>>>())?;

    let topic = create_topic(&mut connection, "produced", 4)?;
    let small = |seconds: f64| {
        MixedLoad::small(running.at, topic.clone(), RATE, (SECOND / 4, (seconds * SECOND as f64) as u64))
    };
    // The measurement must end before the compaction does, which now shares its CPU with the produces.
    let seconds = run.seconds.min(0.8 * LONG_COUNT as f64 * compacted[0].took - 0.5).max(0.5);
    load::run_with_window(&small(seconds), &mut |_| {})?;
    let quiet = with_cpu_time(&running, |on_window| load::run_with_window(&small(seconds), on_window))?;
    long.enable_compaction(&mut connection)?;
    std::thread::sleep(Duration::from_millis(200));
    let mut begin = 0.0;
    let mut end = 0.0;
    let beside = with_cpu_time(&running, |on_window| {
        load::run_with_window(&small(seconds), &mut |is_end| {
            *(if is_end { &mut end } else { &mut begin }) = wall_seconds();
            on_window(is_end);
        })
    })?;
    long.wait()?;
    let covered = ((long.last_change()? - begin) / (end - begin)).clamp(0.0, 1.0);
    let mut seen = json!({ "server": server.name(), "covered": covered });
    for log @ Compacted { input, before, after, took, cpu } in &compacted {
        let sizes = [("before_mb", *before as f64 / 1e6), ("after_mb", *after as f64 / 1e6)];
        let figures = [("mb_per_cpu_s", log.rate()), ("took_s", *took), ("cpu_s", *cpu)];
        report.add(input.title, server, &[&sizes[..], &figures].concat());
        let log = json!({ "input": input.title, "before": before, "after": after, "seconds": took, "cpu_seconds": cpu });
        push(&mut seen["compacted"], log);
    }
    for (row, (result, cpu)) in [("quiet", quiet), ("beside", beside)] {
        report.add(row, server, &[result.figures(), cpu_shares(&result.small, &cpu)].concat());
        seen[row] = report::sample(&result.small, &cpu);
    }
    report.add("beside", server, &[("covered_percent", 100.0 * covered)]);
    report.push("seen", seen);
    report.warm_ups.extend(warmed.warm_up());
    Ok(())
}

/// Writes a new log and has it compacted, between `on_window(false)` and `on_window(true)`. All CPU time of
/// the server counts.
pub(crate) fn fill_and_compact(
    running: &RunningServer,
    input: Input,
    mib: usize,
    on_window: &mut dyn FnMut(bool),
) -> io::Result<Compacted> {
    let mut connection = connect(running.at)?;
    let name = format!("compacted-{}", clock::now());
    let log = Log::fill(&mut connection, &running.data(), &name, input, mib << 20)?;
    sys::sync_filesystem(&fs::File::open(running.data())?)?;
    on_window(false);
    let compacted = log.compact(&mut connection, running, 0.0);
    on_window(true);
    compacted
}

/// A single-partition topic that is not compacted until `enable_compaction`.
pub(crate) struct Log {
    name: String,
    input: Input,
    /// The log directory.
    data: PathBuf,
}

impl Log {
    pub(crate) fn of(name: &str, input: Input, data: &Path) -> Self {
        Self { name: name.to_owned(), input, data: data.to_owned() }
    }

    fn fill(
        connection: &mut Connection,
        data: &Path,
        name: &str,
        input: Input,
        size: usize,
    ) -> io::Result<Self> {
        let segment_size = (size / SEGMENT_COUNT).max(1 << 20).to_string();
        let configs = [("segment.bytes", segment_size.as_str()), ("retention.ms", "-1")];
        let id = connection.create_topic(name, 1, 1, &configs).map_err(io::Error::other)?;
        wait_for_end(connection, &Topic { name: name.to_owned(), id, partitions: 1 }, 0)?;
        let log = Self::of(name, input, data);
        log.append(connection, id, size, VERSION_COUNT).map(|()| log)
    }

    /// Writes `size` bytes, with `version_count` records for each possible key on average.
    pub(crate) fn append(
        &self,
        connection: &mut Connection,
        id: Uuid,
        size: usize,
        version_count: u64,
    ) -> io::Result<()> {
        let input = self.input;
        let record_size = input.value_size + 20;
        let key_count = (size / record_size) as u64 / version_count;
        let mut rng = Rng::new(1);
        let text = template::text(&mut rng, 64 << 10);
        for _ in 0..size / BATCH_SIZE {
            let mut batch = BatchBuilder::new(Offset::ZERO).compression(Compression::new(input.codec));
            for _ in 0..BATCH_SIZE / record_size {
                let key = format!("key-{:08}", rng.next_u64() % key_count);
                let value =
                    &text[rng.next_u64() as usize % (text.len() - input.value_size)..][..input.value_size];
                batch.append(TIME, Some(key.as_bytes()), Some(value), []);
            }
            let partition = PartitionProduceData { index: 0, records: Some(batch.finish().into()) };
            let topic =
                TopicProduceData { topic_id: id, partition_data: vec![partition], ..Default::default() };
            let request = ProduceRequest {
                acks: -1,
                timeout_ms: 30_000,
                topic_data: vec![topic],
                ..Default::default()
            };
            connection.send(&request, PRODUCE_VERSION).map_err(io::Error::other)?;
            if connection.pending() == IN_FLIGHT {
                receive_response(connection)?;
            }
        }
        while connection.pending() > 0 {
            receive_response(connection)?;
        }
        Ok(())
    }

    /// Sets `cleanup.policy=compact`.
    pub(crate) fn enable_compaction(&self, connection: &mut Connection) -> io::Result<()> {
        workload::set_config(connection, (workload::TOPIC, &self.name), "cleanup.policy", "compact")
    }

    fn compact(
        &self,
        connection: &mut Connection,
        running: &RunningServer,
        idle: f64,
    ) -> io::Result<Compacted> {
        let before = self.closed_size()?;
        let begin = wall_seconds();
        let cpu = CpuTime::now(running.pid);
        self.enable_compaction(connection)?;
        self.wait()?;
        let cpu = CpuTime::now(running.pid).since(&cpu).server - idle * (wall_seconds() - begin);
        let took = self.last_change()? - begin;
        Ok(Compacted { input: self.input, before, after: self.closed_size()?, took, cpu })
    }

    /// Waits until the cleaner checkpoint reaches the active segment.
    pub(crate) fn wait(&self) -> io::Result<()> {
        let deadline = clock::now() + TIMEOUT;
        let active = self.segments()?.last_key_value().map_or(0, |(base, _)| *base);
        let entry = format!("{} 0 ", self.name);
        loop {
            let checkpoint =
                fs::read_to_string(self.data.join("cleaner-offset-checkpoint")).unwrap_or_default();
            let end = checkpoint.lines().find_map(|line| line.strip_prefix(&entry)?.parse::<u64>().ok());
            if end.is_some_and(|end| end >= active) {
                return Ok(());
            }
            if clock::now() > deadline {
                return Err(io::Error::other(format!(
                    "{} is compacted up to {end:?} of {active}",
                    self.name
                )));
            }
            std::thread::sleep(Duration::from_millis(10));
        }
    }

    /// Lists the segments by base offset. The last is the active segment.
    fn segments(&self) -> io::Result<BTreeMap<u64, fs::Metadata>> {
        let mut segments = BTreeMap::new();
        for file in fs::read_dir(self.data.join(format!("{}-0", self.name)))? {
            let file = file?;
            let name = file.file_name();
            if let Some(base) = name.to_str().and_then(|name| name.strip_suffix(".log")?.parse().ok()) {
                segments.insert(base, file.metadata()?);
            }
        }
        Ok(segments)
    }

    /// The size of all segments except the active segment.
    fn closed_size(&self) -> io::Result<u64> {
        Ok(self.segments()?.values().rev().skip(1).map(fs::Metadata::len).sum())
    }

    /// The Unix time in seconds at which a closed segment was last renamed.
    fn last_change(&self) -> io::Result<f64> {
        let segments = self.segments()?;
        let changes =
            segments.values().rev().skip(1).map(|file| file.ctime() as f64 + file.ctime_nsec() as f64 / 1e9);
        Ok(changes.fold(0.0, f64::max))
    }
}

fn receive_response(connection: &mut Connection) -> io::Result<()> {
    let response = connection.recv::<ProduceRequest<'_>>().map_err(io::Error::other)?;
    let mut entries = response.responses.iter().flat_map(|topic| &topic.partition_responses);
    match entries.find(|entry| entry.error_code != 0) {
        Some(entry) => {
            Err(io::Error::other(format!("a Produce was answered with error {}", entry.error_code)))
        }
        None => Ok(()),
    }
}

fn wall_seconds() -> f64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0.0, |since| since.as_secs_f64())
}

impl Compacted {
    /// MB (10^6 bytes) compacted per CPU second.
    pub(crate) fn rate(&self) -> f64 {
        self.before as f64 / 1e6 / self.cpu.max(0.01)
    }
}
