//! The headline measurements with the server pinned to one CPU and the generator to another.
//!
//! One Kafka serves all of them. It is warmed further on each workload right before its rounds, and its
//! topics are deleted after each round. Corelog and the bare server restart for each round, so that the disk
//! holds the data of one round at a time.

use std::io;
use std::process::Command;
use std::time::Duration;

use protocol::compress::Codec;

use super::results::Recorder;
use super::{Row, Run, Stage};
use crate::clock;
use crate::measurements::beside::{self, CASES, Pace};
use crate::measurements::groups::offsets;
use crate::measurements::{compaction, neighbours, transactions};
use crate::rig::baseline::{self, Baseline, Compiler, Tuning, Warmed};
use crate::rig::machine::PageCache;
use crate::rig::results::{Figures, load_figures, tail};
use crate::rig::servers::{self, RunningServer, Server};
use crate::rig::workload::{self, Shape, Workload, connect, create_topic};
use crate::rig::{GENERATOR_CPU, SERVER_CPU, with_cpu_time_and_probe};
use crate::sys::{self, Cpus};

/// The amount of work in a round.
#[derive(Clone, Copy)]
struct Size {
    seconds: f64,
    /// Each of the two windows of a row with a neighbour.
    neighbour_seconds: f64,
    java_records: u64,
    compacted_mib: usize,
    cold_mib: usize,
}

/// A row leaves this much of the total warm-up time for each later row.
const WARM_SECONDS_RESERVED: f64 = 9.0;
const VALUE_SIZE: usize = 1024;
/// Kafka goes first, because Corelog's cold readers are limited to Kafka's rate.
const SERVERS: [Server; 3] = [Server::Kafka, Server::Corelog, Server::Bare];

pub(super) fn measure(run: &Run, warm_seconds_max: f64, recorder: &mut Recorder) -> io::Result<()> {
    let rows = run.rows_of(Stage::OneCore);
    let baseline_of = |row| {
        let tuning = if has_large_pools(row) { baseline::COLD_READS } else { baseline::ONE_CORE };
        Baseline { warm_seconds_max, tuning: if run.is_tuned { tuning } else { &[] } }
    };
    let seconds = run.seconds;
    let neighbour_seconds = 2.0 * run.seconds;
    let size = match run.is_quick {
        true => Size { seconds, neighbour_seconds, java_records: 5000, compacted_mib: 8, cold_mib: 512 },
        false => {
            Size { seconds, neighbour_seconds, java_records: 150_000, compacted_mib: 256, cold_mib: 4096 }
        }
    };
    let mut cache = run.setup.page_cache()?;
    Cpus::one(GENERATOR_CPU).enter()?;

    let mut kafka_rows: Vec<Row> =
        rows.iter().copied().filter(|row| is_measured(run, *row, Server::Kafka)).collect();
    let kafka = match kafka_rows.is_empty() {
        true => None,
        false => start(run, Server::Kafka, &baseline_of(Row::Large), None)
            .inspect_err(|error| kafka_rows.iter().for_each(|row| recorder.fail(*row, Server::Kafka, error)))
            .ok(),
    };
    let mut warm_seconds_left = warm_seconds_max;
    let mut is_new = true;
    let mut has_grown = false;

    for row in rows {
        let mut servers: Vec<Server> =
            SERVERS.into_iter().filter(|server| is_measured(run, row, *server)).collect();
        let mut row_servers = RowServers { run, row, baseline: baseline_of(row), kafka: None };
        if let Some(kafka) = kafka.as_ref().filter(|_| kafka_rows.contains(&row)) {
            kafka_rows.retain(|other| *other != row);
            let reserved = WARM_SECONDS_RESERVED * kafka_rows.len() as f64;
            let share = warm_seconds_left / (kafka_rows.len() + 1) as f64;
            row_servers.baseline.warm_seconds_max = (warm_seconds_left - reserved).max(share).max(0.0);
            let grows = has_large_pools(row) && !std::mem::replace(&mut has_grown, true);
            let grown = if grows { grow_thread_pools(kafka, row_servers.baseline.tuning) } else { Ok(()) };
            match grown
                .and_then(|()| warm(kafka, row, &row_servers.baseline, size, std::mem::take(&mut is_new)))
            {
                Ok(warmed) => {
                    warm_seconds_left -= warmed.warm_up().map_or(0.0, |warm_up| warm_up.seconds);
                    recorder.baseline(row, &row_servers.baseline, &warmed);
                    row_servers.kafka = Some(kafka);
                }
                Err(error) => recorder.fail(row, Server::Kafka, &error),
            }
        }
        servers.retain(|server| *server != Server::Kafka || row_servers.kafka.is_some());
        if row == Row::Cold {
            for server in servers {
                let rounds = |running: &RunningServer| {
                    cold_rounds(&row_servers, running, size, cache.as_mut(), recorder)
                };
                if let Err(error) = row_servers.with(server, rounds) {
                    recorder.fail(row, server, &error);
                }
            }
        } else {
            // Filling the page cache takes longer than a round, and only these rounds free gigabytes of it.
            let writes_much = matches!(row, Row::Large | Row::Lz4 | Row::Zstd | Row::Batches);
            let mut is_filled = false;
            for _ in 0..run.rounds {
                for &server in &servers {
                    recorder.round(row, server, || {
                        if !std::mem::replace(&mut is_filled, !writes_much) {
                            cache.as_mut().map_or(Ok(()), PageCache::fill)?;
                        }
                        row_servers.with(server, |running| {
                            with_compiler(running, |on_window| round(row, running, size, on_window))
                        })
                    });
                }
                servers.reverse();
            }
        }
        recorder.end(row);
    }
    kafka.map_or(Ok(()), RunningServer::kill)
}

/// These rows come last. With one network thread, a loud client would delay Kafka's others more than it must.
fn has_large_pools(row: Row) -> bool {
    row == Row::Cold || row.neighbour().is_some()
}

fn is_measured(run: &Run, row: Row, server: Server) -> bool {
    run.has(server)
        && match server {
            Server::Bare => matches!(row, Row::Large | Row::Small | Row::Fetch | Row::Fetches),
            // The goal for transactions compares Corelog with itself.
            Server::Kafka => row != Row::Transactions,
            Server::Corelog => true,
        }
}

/// The servers of one row.
struct RowServers<'a> {
    run: &'a Run,
    row: Row,
    baseline: Baseline,
    kafka: Option<&'a RunningServer>,
}

impl RowServers<'_> {
    /// Runs `measure` on a server without topics, and removes what it wrote.
    fn with<T>(
        &self,
        server: Server,
        measure: impl FnOnce(&RunningServer) -> io::Result<T>,
    ) -> io::Result<T> {
        if let Some(kafka) = self.kafka.filter(|_| server == Server::Kafka) {
            let result = measure(kafka);
            let cleared = clear(kafka);
            return result.and_then(|value| cleared.map(|()| value));
        }
        let checkpoints = (self.row == Row::Compaction).then_some(compaction::CHECKPOINTS);
        let running = start(self.run, server, &self.baseline, checkpoints)?;
        let result = measure(&running);
        running.discard()?;
        result
    }
}

fn start(
    run: &Run,
    server: Server,
    baseline: &Baseline,
    extra: Option<(&'static str, &str)>,
) -> io::Result<RunningServer> {
    let mut plan = run.setup.plan(server.name(), Some(SERVER_CPU))?;
    baseline.tune(&mut plan);
    super::hasten_deletion(&mut plan);
    let settings = [
        compaction::BACKOFF,
        ("group.initial.rebalance.delay.ms", "0"),
        ("offsets.topic.num.partitions", "1"),
    ];
    plan.set(settings.into_iter().chain(extra));
    server.start(&plan)
}

fn clear(kafka: &RunningServer) -> io::Result<()> {
    workload::delete_topics(kafka)?.iter().try_for_each(|topic| workload::wait_until_removed(kafka, topic))
}

/// Warms Kafka on the workload of `row`. Most of the request path stays compiled from the rows before; if it
/// `is_new`, small produces and hot fetches are added, which call that path most often.
fn warm(
    kafka: &RunningServer,
    row: Row,
    baseline: &Baseline,
    size: Size,
    is_new: bool,
) -> io::Result<Warmed> {
    const COLD_MIB: usize = 512;
    let compacted_mib = size.compacted_mib.min(compaction::WARM_MIB);
    // The JIT compiler works in bursts. A shorter pass could fall between two bursts, and the compiler would
    // look idle.
    let size = Size { seconds: 3.0 * size.seconds, compacted_mib, ..size };
    let cold = || {
        let pace = Pace { read: Some((COLD_MIB << 20) as f64 / (1.5 * size.seconds)), fill: None };
        beside::measure_case(
            kafka,
            CASES[2],
            &beside::cold(kafka, COLD_MIB)?,
            pace,
            size.seconds,
            None,
            &mut |_| {},
        )
        .map(drop)
    };
    baseline.warm_on(&[kafka], || {
        let mut rows = [Row::Small, Row::Fetch].into_iter().filter(|_| is_new).chain([row]);
        let result = rows.try_for_each(|row| {
            if row == Row::Cold { cold() } else { round(row, kafka, size, &mut |_| {}).map(drop) }
        });
        clear(kafka).and(result)
    })
}

/// Adds the CPU share of Kafka's JIT compiler in the measurement window to the figures.
fn with_compiler(
    running: &RunningServer,
    measure: impl FnOnce(&mut dyn FnMut(bool)) -> io::Result<Figures>,
) -> io::Result<Figures> {
    let mut compiler = Compiler::of(&[running.pid]);
    let mut figures = measure(&mut |is_end| compiler.on_window(is_end))?;
    figures.extend((running.server() == Server::Kafka).then(|| ("compiler_percent", compiler.percent())));
    Ok(figures)
}

fn round(
    row: Row,
    running: &RunningServer,
    size: Size,
    on_window: &mut dyn FnMut(bool),
) -> io::Result<Figures> {
    if let Some(neighbour) = row.neighbour() {
        return neighbours::against_quiet(running, neighbour, size.neighbour_seconds, on_window);
    }
    let fetch_size = if row == Row::Fetches { neighbours::FETCH_SIZE } else { 0 };
    let (workload, codec) = match row {
        Row::Java => return java(running, size.java_records, on_window),
        Row::Compaction => {
            let log =
                compaction::fill_and_compact(running, compaction::INPUTS[0], size.compacted_mib, on_window)?;
            return Ok(vec![("mb_per_cpu_s", log.rate()), ("mb_per_s", log.before as f64 / 1e6 / log.took)]);
        }
        Row::Transactions => {
            let topic = transactions::prepare(running.at)?;
            let rate = |producers| {
                transactions::load(running.at, &topic, producers, size.seconds)
                    .map(|(_, all)| all.requests_per_second())
            };
            return Ok(vec![("one_producer_per_s", rate(1)?), ("producers_64_per_s", rate(64)?)]);
        }
        Row::Small => (Workload::Small, None),
        Row::Fetch | Row::Fetches => (Workload::Fetch, None),
        Row::Lz4 => (Workload::Large, Some(Codec::Lz4)),
        Row::Zstd => (Workload::Large, Some(Codec::Zstd)),
        _ => (Workload::Large, None),
    };
    let (mut outcome, cpu) = with_cpu_time_and_probe(running, |on_cpu_window| {
        workload.run(
            running.at,
            size.seconds,
            &Shape { codec, fetch_size, ..Shape::default() },
            &mut |is_end| {
                on_cpu_window(is_end);
                on_window(is_end);
            },
        )
    })?;
    if codec.is_some() {
        outcome.bytes = outcome.records * VALUE_SIZE as u64;
    }
    Ok(load_figures(&outcome, &cpu))
}

/// Kafka's own producer writes `records`, and then its consumer reads them; both with their default configs.
fn java(running: &RunningServer, records: u64, on_window: &mut dyn FnMut(bool)) -> io::Result<Figures> {
    let mut connection = connect(running.at)?;
    let topic = create_topic(&mut connection, "java", 4)?;
    offsets::find_coordinator(&mut connection)?;
    // Measures the broker's idle CPU usage in order to subtract it. The tools take seconds to start, and an
    // idle Kafka uses more CPU in that time than an idle Corelog.
    let idle = idle_share(running)?.min(idle_share(running)?);
    let tool = |name: &str, options: &str| {
        let mut command = Command::new(&running.plan().kafka);
        command.args(["tool", name, "--bootstrap-server", &running.at.to_string(), "--topic", &topic.name]);
        command.args(["--num-records", &records.to_string()]).args(options.split(' '));
        command.env("KAFKA_VERSION", servers::KAFKA_VERSION);
        let begin = clock::now();
        let before = sys::cpu_seconds(running.pid)?;
        let output = servers::output(&mut command)?;
        let cpu = sys::cpu_seconds(running.pid)? - before - idle * clock::seconds_since(begin);
        io::Result::Ok((output, cpu * 1e9 / (records * VALUE_SIZE as u64) as f64))
    };
    on_window(false);
    let (_, producer) = tool("producer-perf-test", &format!("--record-size {VALUE_SIZE} --throughput -1"))?;
    let (output, consumer) = tool("consumer-perf-test", &format!("--group {}", topic.name))?;
    on_window(true);
    // Both tools exit with 0 after errors. The fifth column is the number of records consumed.
    let consumed = output.lines().find_map(|line| line.split(", ").nth(4)?.parse::<u64>().ok());
    if consumed.is_none_or(|consumed| consumed < records) {
        return Err(io::Error::other(format!("the Java consumer got {consumed:?} of {records} records")));
    }
    Ok(vec![
        ("cpu_s_per_gb", producer + consumer),
        ("producer_cpu_s_per_gb", producer),
        ("consumer_cpu_s_per_gb", consumer),
    ])
}

/// Measures the share of a CPU that the idle server uses.
fn idle_share(running: &RunningServer) -> io::Result<f64> {
    let begin = clock::now();
    let before = sys::cpu_seconds(running.pid)?;
    std::thread::sleep(Duration::from_millis(250));
    Ok((sys::cpu_seconds(running.pid)? - before) / clock::seconds_since(begin))
}

/// Measures all cold-read rounds of one server on the same topic, which is evicted from the page cache before
/// each round.
fn cold_rounds(
    row_servers: &RowServers<'_>,
    running: &RunningServer,
    size: Size,
    mut cache: Option<&mut PageCache>,
    recorder: &mut Recorder,
) -> io::Result<()> {
    let server = running.server();
    let readers = beside::cold(running, size.cold_mib)?;
    let kafka_rate = recorder.median(Row::Cold, "kafka.read_mb_per_s").map(|rate| rate * 1e6);
    let mut case = |case, read, on_window: &mut dyn FnMut(bool)| {
        let pace = Pace { read, fill: None };
        beside::measure_case(running, case, &readers, pace, size.seconds, cache.as_deref_mut(), on_window)
    };
    for _ in 0..row_servers.run.rounds {
        recorder.round(Row::Cold, server, || {
            with_compiler(running, |on_window| {
                let (mut beside, cpu) = case(CASES[2], None, on_window)?;
                let busy_share = 1e9 * cpu.server / beside.small.elapsed as f64;
                let mut figures =
                    vec![("read_mb_per_s", beside.read_rate / 1e6), ("server_percent", 100.0 * busy_share)];
                if server == Server::Corelog {
                    let (quiet, _) = case(CASES[0], None, on_window)?;
                    figures.extend(tail("quiet_p99_ms", &quiet.small, 0.99));
                    if kafka_rate.is_some() {
                        figures.extend(tail("unpaced_p99_ms", &beside.small, 0.99));
                        (beside, _) = case(CASES[2], kafka_rate, on_window)?;
                        figures.push(("paced_read_mb_per_s", beside.read_rate / 1e6));
                    }
                }
                figures.extend(beside.figures());
                Ok(figures)
            })
        });
    }
    Ok(())
}

/// Grows the pools from [`baseline::ONE_CORE`] to `tuning`, without a restart that would lose the warm-up.
/// Kafka lets a pool at most double at once, and rejects a step until it has applied the previous step.
fn grow_thread_pools(kafka: &RunningServer, tuning: Tuning) -> io::Result<()> {
    let mut connection = connect(kafka.at)?;
    let count = |tuning: Tuning, key| tuning.iter().find(|(name, _)| *name == key)?.1.parse::<u32>().ok();
    for key in ["num.network.threads", "num.io.threads"] {
        let (Some(mut threads), Some(wanted)) = (count(baseline::ONE_CORE, key), count(tuning, key)) else {
            continue;
        };
        while threads < wanted {
            threads = wanted.min(2 * threads);
            let mut set = || {
                std::thread::sleep(Duration::from_millis(100));
                workload::set_config(&mut connection, (workload::BROKER, "1"), key, &threads.to_string())
            };
            (0..50).fold(set(), |result, _| result.or_else(|_| set()))?;
        }
    }
    Ok(())
}
