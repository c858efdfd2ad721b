//! Measures a search of the web console: its speed against `consumer-perf-test`, the node's memory, and the
//! latency of produces beside it.
//!
//! The comparison favors the consumer. It has a CPU to itself and runs alone, while the search shares the
//! shard's CPU and runs beside the produces.
//!
//! Invariant: a search that reaches the end of the topic has found exactly the one record with its text.

use std::fmt::Write as _;
use std::fs::File;
use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};

use client::Connection;
use protocol::records::BatchBuilder;
use protocol::{Offset, Rng, Timestamp};
use serde_json::Value;

use crate::clock::{self, SECOND};
use crate::generator::outcome::Outcome;
use crate::generator::template::{self, Batch};
use crate::measurements::beside::load::{self, MixedLoad};
use crate::measurements::console;
use crate::measurements::groups::offsets;
use crate::rig::report::{self, RunInfo, median, met, range, sorted};
use crate::rig::servers::{self, Server};
use crate::rig::table::{Table, cells};
use crate::rig::workload::{connect, create_topic};
use crate::rig::{GENERATOR_CPU, SERVER_CPU, Setup, free_port, machine};
use crate::sys::{self, Cpus};

#[derive(Clone, Copy, Debug)]
pub struct Scale {
    pub rounds: usize,
    /// The length of one turn, with or without a search.
    pub seconds: f64,
    pub topic_mib: usize,
    /// Produces per second.
    pub rate: f64,
}

pub struct Report {
    info: RunInfo,
    scale: Scale,
    topics: Vec<Searched>,
    /// The node's resident memory before the first search, and its peak during any of them.
    memory_kib: [u64; 2],
}

/// A topic and its results.
#[derive(Default)]
struct Searched {
    name: String,
    value_size: usize,
    record_count: usize,
    /// Records per second, for each round.
    consumer_rates: Vec<f64>,
    searches: [Measured; SEARCHES.len()],
}

#[derive(Default)]
struct Measured {
    /// Records per second, for each round.
    rates: Vec<f64>,
    /// The produce latencies: without the search, and with it.
    produces: [Outcome; 2],
}

const SEARCHES: [(&str, &str); 3] = [
    ("From the oldest", "from=oldest"),
    ("From the newest", "from=newest"),
    ("From the newest, ignoring case", "from=newest&ignoreCase=true"),
];
const VALUE_SIZES: [usize; 2] = [100, 1000];
/// All its letters are frequent in the other records, so that no rare byte makes the search easy.
const TEXT: &str = "backfilled";
/// The values of one batch, which is close to the producer's default `batch.size`.
const BATCH_VALUES_SIZE: usize = 15_000;
const PARTITIONS_COUNT: i32 = 4;
const SPEED_RATIO_MIN: f64 = 0.5;
const P99_RATIO_MAX: f64 = 1.5;

pub fn measure(setup: &Setup, scale: Scale) -> io::Result<Report> {
    let info = setup.begin()?;
    Cpus::one(GENERATOR_CPU).enter()?;
    let mut plan = setup.plan("search", Some(SERVER_CPU))?;
    let admin = SocketAddr::from(([127, 0, 0, 1], free_port()?));
    plan.settings.push(("corelog.admin.listener", admin.to_string()));
    plan.settings.push(("group.initial.rebalance.delay.ms", "0".to_owned()));
    let running = Server::Corelog.start(&plan)?;
    let mut connection = connect(running.at)?;
    offsets::find_coordinator(&mut connection)?;
    let topics = VALUE_SIZES.iter().map(|size| fill(&mut connection, *size, scale.topic_mib));
    let mut topics = topics.collect::<io::Result<Vec<_>>>()?;
    let load = MixedLoad {
        at: running.at,
        small: (create_topic(&mut connection, "produced", PARTITIONS_COUNT)?, Batch::new(1, 100)),
        rate: scale.rate,
        readers: None,
        filler: None,
        stuck_count: 0,
        time: (SECOND / 10, (scale.seconds * SECOND as f64) as u64),
    };
    sys::sync_filesystem(&File::open(&plan.dir)?)?;
    let mut memory_kib = [machine::resident_kib(running.pid), 0];
    for _ in 0..scale.rounds {
        for topic in &mut topics {
            read_into_page_cache(&running.data(), &topic.name)?;
            topic.consumer_rates.push(consume(setup, running.at, topic)?);
            machine::reset_peak(running.pid)?;
            for ((_, query), measured) in SEARCHES.iter().zip(&mut topic.searches) {
                read_into_page_cache(&running.data(), &topic.name)?;
                measured.add_round(
                    &load,
                    admin,
                    &format!("records?topic={}&text={TEXT}&{query}", topic.name),
                )?;
            }
            memory_kib[1] = memory_kib[1].max(machine::peak_kib(running.pid));
        }
    }
    running.kill()?;
    Ok(Report { info, scale, topics, memory_kib })
}

/// Creates a topic of text records. One in the middle has `TEXT`.
fn fill(connection: &mut Connection, value_size: usize, size_mib: usize) -> io::Result<Searched> {
    let name = create_topic(connection, &format!("searched-{value_size}"), PARTITIONS_COUNT)?.name;
    let (batch_count, mut rng) = ((size_mib.max(1) << 20) / BATCH_VALUES_SIZE, Rng::new(1));
    for number in 0..batch_count {
        let mut values = template::text(&mut rng, BATCH_VALUES_SIZE);
        if number == batch_count / 2 {
            values[..TEXT.len()].copy_from_slice(TEXT.as_bytes());
        }
        let (mut batch, now) = (BatchBuilder::new(Offset::ZERO), Timestamp(clock::wall_ms()));
        for value in values.chunks(value_size) {
            batch.append(now, None, Some(value), []);
        }
        let partition = number as i32 % PARTITIONS_COUNT;
        connection
            .produce(&name, partition, &batch.finish(), &Default::default())
            .map_err(io::Error::other)?;
    }
    let record_count = batch_count * (BATCH_VALUES_SIZE / value_size);
    Ok(Searched { name, value_size, record_count, ..Searched::default() })
}

/// A fetch does not bring evicted pages back, because the broker reads them with direct I/O.
fn read_into_page_cache(data: &Path, topic: &str) -> io::Result<()> {
    for partition in 0..PARTITIONS_COUNT {
        for file in data.join(format!("{topic}-{partition}")).read_dir()? {
            io::copy(&mut File::open(file?.path())?, &mut io::sink())?;
        }
    }
    Ok(())
}

/// Returns the records per second of `consumer-perf-test`, without the time to join its group.
fn consume(setup: &Setup, at: SocketAddr, topic: &Searched) -> io::Result<f64> {
    let mut command = Command::new(&setup.corelog);
    command.args(["consumer-perf-test", "--bootstrap-server", &at.to_string(), "--topic", &topic.name]);
    let output = servers::output(command.args(["--num-records", &topic.record_count.to_string()]))?;
    let rate = output.rsplit(',').next().and_then(|last| last.trim().parse().ok());
    rate.filter(|_| !output.contains("WARNING"))
        .ok_or_else(|| io::Error::other(format!("consumer-perf-test did not read the topic: {output}")))
}

/// Follows the cursor as the page does, and starts again at the end. Returns the records per second.
fn search(admin: SocketAddr, route: &str, is_over: &AtomicBool) -> io::Result<f64> {
    let (begin, mut cursor, mut passed, mut found) = (clock::now(), String::new(), 0, 0);
    while !is_over.load(Ordering::Relaxed) {
        let page: Value = serde_json::from_str(&console::get(admin, &format!("{route}{cursor}"))?)?;
        passed += page["passedOffsets"].as_u64().unwrap_or(0);
        found += page["entries"].as_array().map_or(0, Vec::len);
        cursor = page["cursor"].as_str().map(|cursor| format!("&cursor={cursor}")).unwrap_or_default();
        if !page["warnings"][0].is_null() || (cursor.is_empty() && std::mem::take(&mut found) != 1) {
            return Err(io::Error::other(format!("{route} did not find exactly one record: {page}")));
        }
    }
    Ok(passed as f64 * SECOND as f64 / (clock::now() - begin) as f64)
}

impl Measured {
    /// Produces for one turn without the search, and for one with it.
    fn add_round(&mut self, load: &MixedLoad, admin: SocketAddr, route: &str) -> io::Result<()> {
        self.produces[0].add(&load::run_with_window(load, &mut |_| {})?.undisturbed);
        let is_over = AtomicBool::new(false);
        std::thread::scope(|scope| {
            let search = scope.spawn(|| search(admin, route, &is_over));
            let result = load::run_with_window(load, &mut |_| {});
            is_over.store(true, Ordering::Relaxed);
            self.rates.push(search.join().expect("a search does not panic")?);
            self.produces[1].add(&result?.undisturbed);
            Ok(())
        })
    }
}

impl report::Report for Report {
    const TITLE: &'static str = "A search in the web console";
    const FILE_STEM: &'static str = "search";

    fn info(&self) -> &RunInfo {
        &self.info
    }

    fn put_tables(&self, out: &mut String) -> std::fmt::Result {
        let Scale { rounds, seconds, topic_mib, rate } = self.scale;
        writeln!(
            out,
            "Each topic has {topic_mib} MiB of uncompressed text in {PARTITIONS_COUNT} partitions, in the page cache. One shard \
             shares CPU 0 with the console. A client on CPU 1 sends {rate} produces of 100 B a second: {seconds} s without a \
             search, then {seconds} s during one, in {rounds} rounds. `corelog consumer-perf-test` runs alone on CPU 1, and its \
             time to join the group is left out. Speeds are medians with their ranges, without a browser. Produces are left out \
             while the host has taken the virtual machine's CPUs.\n"
        )?;
        let mut table = Table::begin(
            out,
            cells![
                "Value, B",
                "Search",
                "Consumer, MB/s",
                "Search, MB/s",
                "Ratio",
                "p99 without, us",
                "p99 with, us",
                "Ratio"
            ],
        );
        let (mut is_fast, mut is_paced) = (true, true);
        for topic in &self.topics {
            for ((title, _), measured) in SEARCHES.iter().zip(&topic.searches) {
                let [consumer, search] = [&topic.consumer_rates, &measured.rates].map(|rates| {
                    sorted(rates.iter().map(|rate| rate * topic.value_size as f64 / 1e6).collect())
                });
                let speed_ratio = median(&search).unwrap_or(0.0) / median(&consumer).unwrap_or(1.0);
                let [without, with] = measured.produces.each_ref().map(|it| it.quantile(0.99));
                let p99_ratio = with as f64 / without as f64;
                is_fast &= speed_ratio >= SPEED_RATIO_MIN;
                is_paced &= p99_ratio <= P99_RATIO_MAX;
                table.push(cells![
                    topic.value_size,
                    title,
                    range(&consumer),
                    range(&search),
                    format!("{speed_ratio:.2}"),
                    without,
                    with,
                    format!("{p99_ratio:.2}")
                ]);
            }
        }
        let [before, peak] = self.memory_kib.map(|kib| kib >> 10);
        writeln!(
            out,
            "\nEvery search has at least half the consumer's speed: {}. None raises the p99 by more than half: {}. The node's \
             resident memory is {before} MiB before the searches, and at most {peak} MiB during them.",
            met(is_fast),
            met(is_paced),
        )
    }
}
