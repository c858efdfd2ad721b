//! Measures a search of the web console: its speed against `consumer-perf-test`, the node's memory, and the
//! latency of produces beside it.
//!
//! The comparison favors the consumer. It has a CPU to itself and runs alone, while the search shares the
//! shard's CPU and runs beside the produces.
//!
//! Invariant: a search that reaches the end of the topic has found exactly the one record with its text.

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
use crate::generator::template;
use crate::measurements::beside::load::{self, MixedLoad};
use crate::measurements::groups::offsets;
use crate::rig::report::Bound::{AtLeast, AtMost};
use crate::rig::report::{Against, Report};
use crate::rig::results::tail;
use crate::rig::servers::{self, Server};
use crate::rig::workload::{connect, create_topic};
use crate::rig::{GENERATOR_CPU, SERVER_CPU, Setup, http_get, machine};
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

/// A topic and its results.
#[derive(Default)]
struct Searched {
    name: String,
    value_size: usize,
    record_count: usize,
    /// For each search, the produce latencies of all rounds: without the search, and with it.
    produces: [[Outcome; 2]; SEARCHES.len()],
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

pub fn measure(setup: &Setup, scale: Scale) -> io::Result<Report> {
    let Scale { rounds, seconds, topic_mib, rate } = scale;
    let method = format!(
        "Each topic has {topic_mib} MiB of uncompressed text in {PARTITIONS_COUNT} partitions, in the page cache. One shard shares \
         CPU 0 with the console. A client on CPU 1 sends {rate} produces of 100 B a second: {seconds} s without a search, then \
         {seconds} s during one, in {rounds} rounds. `corelog consumer-perf-test` runs alone on CPU 1, and its time to join the group \
         is left out. No browser takes part. Produces are left out while the host has taken the virtual machine's CPUs."
    );
    let mut report = setup.begin("search", "A search in the web console", &method)?;
    Cpus::one(GENERATOR_CPU).enter()?;
    let mut plan = setup.plan("search", Some(SERVER_CPU))?;
    let admin = plan.add_admin_listener()?;
    plan.settings.push(("corelog.console.enable", "true".to_owned()));
    plan.settings.push(("group.initial.rebalance.delay.ms", "0".to_owned()));
    let running = Server::Corelog.start(&plan)?;
    let mut connection = connect(running.at)?;
    offsets::find_coordinator(&mut connection)?;
    let topics = VALUE_SIZES.iter().map(|size| fill(&mut connection, *size, scale.topic_mib));
    let mut topics = topics.collect::<io::Result<Vec<_>>>()?;
    let produced = create_topic(&mut connection, "produced", PARTITIONS_COUNT)?;
    let load = MixedLoad::small(running.at, produced, rate, (SECOND / 10, (seconds * SECOND as f64) as u64));
    sys::sync_filesystem(&File::open(&plan.dir)?)?;
    let before_kib = machine::resident_kib(running.pid);
    let mut peak_kib = 0;
    let row = |value_size: usize, title: &str| format!("{title}, values of {value_size} B");
    for _ in 0..rounds {
        for topic in &mut topics {
            read_into_page_cache(&running.data(), &topic.name)?;
            let value_mb = topic.value_size as f64 / 1e6;
            let consumed = ("consumer_mb_per_s", value_mb * consume(setup, running.at, topic)?);
            machine::reset_peak(running.pid)?;
            for ((title, query), produces) in SEARCHES.iter().zip(&mut topic.produces) {
                read_into_page_cache(&running.data(), &topic.name)?;
                let route = format!("/console/api/records?topic={}&text={TEXT}&{query}", topic.name);
                let searched = ("mb_per_s", value_mb * round(&load, admin, &route, produces)?);
                report.add(row(topic.value_size, title), Server::Corelog, &[consumed, searched]);
            }
            peak_kib = peak_kib.max(machine::peak_kib(running.pid));
        }
    }
    running.kill()?;
    for topic in &topics {
        for ((title, _), [without, with]) in SEARCHES.iter().zip(&topic.produces) {
            let row = &row(topic.value_size, title);
            report.add(
                row,
                Server::Corelog,
                &[tail("quiet_p99_ms", without, 0.99), tail("p99_ms", with, 0.99)].concat(),
            );
            report.goal(row, "mb_per_s", Against::Own("consumer_mb_per_s"), AtLeast(0.5));
            report.goal(row, "p99_ms", Against::Own("quiet_p99_ms"), AtMost(1.5));
        }
    }
    let memory = [("before_mib", before_kib as f64 / 1024.0), ("peak_mib", peak_kib as f64 / 1024.0)];
    report.add("The node's resident memory", Server::Corelog, &memory);
    Ok(report)
}

/// Creates a topic of text records. One in the middle has `TEXT`.
fn fill(connection: &mut Connection, value_size: usize, size_mib: usize) -> io::Result<Searched> {
    let name = create_topic(connection, &format!("searched-{value_size}"), PARTITIONS_COUNT)?.name;
    let batch_count = (size_mib.max(1) << 20) / BATCH_VALUES_SIZE;
    let mut rng = Rng::new(1);
    for number in 0..batch_count {
        let mut values = template::text(&mut rng, BATCH_VALUES_SIZE);
        if number == batch_count / 2 {
            values[..TEXT.len()].copy_from_slice(TEXT.as_bytes());
        }
        let mut batch = BatchBuilder::new(Offset::ZERO);
        let now = Timestamp(clock::wall_ms());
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
    let begin = clock::now();
    let mut cursor = String::new();
    let mut passed = 0;
    let mut found = 0;
    while !is_over.load(Ordering::Relaxed) {
        let page: Value = serde_json::from_str(&http_get(admin, &format!("{route}{cursor}"))?)?;
        passed += page["passedOffsets"].as_u64().unwrap_or(0);
        found += page["entries"].as_array().map_or(0, Vec::len);
        cursor = page["cursor"].as_str().map_or_default(|cursor| format!("&cursor={cursor}"));
        if !page["warnings"][0].is_null() || (cursor.is_empty() && std::mem::take(&mut found) != 1) {
            return Err(io::Error::other(format!("{route} did not find exactly one record: {page}")));
        }
    }
    Ok(passed as f64 * SECOND as f64 / (clock::now() - begin) as f64)
}

/// Produces for one turn without the search, and for one with it. Returns the search's records per second.
fn round(load: &MixedLoad, admin: SocketAddr, route: &str, produces: &mut [Outcome; 2]) -> io::Result<f64> {
    produces[0].add(&load::run_with_window(load, &mut |_| {})?.undisturbed);
    let is_over = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let search = scope.spawn(|| search(admin, route, &is_over));
        let result = load::run_with_window(load, &mut |_| {});
        is_over.store(true, Ordering::Relaxed);
        produces[1].add(&result?.undisturbed);
        search.join().expect("a search does not panic")
    })
}
