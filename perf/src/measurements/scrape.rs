//! Measures a metrics scrape of a node with 10,000 partitions: its CPU cost, and the delay for a client.
//!
//! The node has one CPU, which its only shard shares with the admin plane. A client sends small Metadata
//! requests at short intervals. Its longest latency is the shard's longest stall plus a round trip.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use crate::clock;
use crate::measurements::many::{create_large_topic, produce_to_all};
use crate::rig::machine::CpuUsage;
use crate::rig::report::Report;
use crate::rig::servers::Server;
use crate::rig::workload::connect;
use crate::rig::{GENERATOR_CPU, SERVER_CPU, Setup, http_get};
use crate::sys::{self, Cpus};

const TOPICS_COUNT: usize = 10;
const PARTITIONS: i32 = 1000;
/// The pause between a response and the client's next request.
const STEP: Duration = Duration::from_micros(50);
/// The wait for the first checkpoints of the new partitions.
const SETTLE: Duration = Duration::from_secs(7);
const WAIT_US_MAX: f64 = 500.0;

pub fn measure(setup: &Setup, rounds: usize) -> io::Result<Report> {
    let method = format!(
        "{TOPICS_COUNT} topics of {PARTITIONS} partitions on one shard, which shares CPU 0 with the admin plane; {rounds} rounds. A \
         scrape is timed without other requests. During a second one a client on CPU 1 asks for Metadata {STEP:?} after each \
         response; its *quiet* wait is the longest in an equal time without a scrape."
    );
    let mut report = setup.begin("scrape", "A scrape", &method)?;
    Cpus::one(GENERATOR_CPU).enter()?;
    let mut plan = setup.plan("scraped", Some(SERVER_CPU))?;
    let plane = plan.add_admin_listener()?;
    let scrape = || http_get(plane, "/metrics").map(|text| text.len());
    let running = Server::Corelog.start(&plan)?;
    let mut connection = connect(running.at)?;
    for name in (0..TOPICS_COUNT).map(|number| format!("scraped-{number}")) {
        create_large_topic(&mut connection, &name, PARTITIONS)?;
        produce_to_all(&mut connection, &name, PARTITIONS)?;
    }
    std::thread::sleep(SETTLE);
    let usage = || (CpuUsage::of(running.pid, "shard"), CpuUsage::of(running.pid, "admin"));
    for _ in 0..rounds {
        let before = usage();
        let begin = clock::now();
        let text_size = scrape()?;
        let took = clock::now() - begin;
        let after = usage();
        let (wait, scraped) = longest_wait(running.at, scrape)?;
        scraped?;
        let (wait_without, ()) = longest_wait(running.at, || std::thread::sleep(Duration::from_nanos(took)))?;
        let shard = after.0.since(before.0);
        let admin = after.1.since(before.1);
        let times = [
            ("took_us", took),
            ("admin_cpu_us", admin.nanos),
            ("shard_cpu_us", shard.nanos),
            ("shard_slice_us", shard.nanos / shard.count.max(1)),
            ("longest_wait_us", wait),
            ("quiet_longest_wait_us", wait_without),
        ];
        let figures = times.map(|(quantity, nanos)| (quantity, nanos as f64 / 1e3));
        report.add(
            "scrape",
            Server::Corelog,
            &[&figures[..], &[("text_mb", text_size as f64 / 1e6)]].concat(),
        );
    }
    let [with, without] = ["longest_wait_us", "quiet_longest_wait_us"].map(|quantity| {
        report.values("scrape", Server::Corelog, quantity).iter().filter(|wait| **wait > WAIT_US_MAX).count()
    });
    report.note(format!(
        "Rounds with a wait of over {WAIT_US_MAX} us: {with} with a scrape, {without} without."
    ));
    running.kill()?;
    Ok(report)
}

/// Returns a client's longest request latency while `during` runs.
fn longest_wait<T: Send>(at: SocketAddr, during: impl FnOnce() -> T + Send) -> io::Result<(u64, T)> {
    let mut connection = connect(at)?;
    connection.versions().map_err(io::Error::other)?;
    std::thread::scope(|scope| {
        let other = scope.spawn(during);
        let client = scope.spawn(move || {
            // Without real-time priority, the latency includes the client's wait for its own CPU.
            let _ = sys::set_realtime_priority();
            let mut longest = 0;
            while !other.is_finished() {
                let begin = clock::now();
                connection.metadata(Some(&[])).map_err(io::Error::other)?;
                longest = longest.max(clock::now() - begin);
                std::thread::sleep(STEP);
            }
            Ok((longest, other.join().expect("the scrape does not panic")))
        });
        client.join().expect("the client does not panic")
    })
}
