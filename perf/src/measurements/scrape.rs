//! Measures a metrics scrape of a node with 10,000 partitions: its CPU cost, and the delay for a client.
//!
//! The node has one CPU, which its only shard shares with the admin plane. A client sends small Metadata
//! requests at short intervals. Its longest latency is the shard's longest stall plus a round trip.

use std::fmt::Write as _;
use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use crate::clock;
use crate::measurements::many::{create_large_topic, produce_to_all};
use crate::rig::machine::CpuUsage;
use crate::rig::report::{self, RunInfo, range, sorted};
use crate::rig::servers::Server;
use crate::rig::table::{Table, cells};
use crate::rig::workload::connect;
use crate::rig::{GENERATOR_CPU, SERVER_CPU, Setup, free_port};
use crate::sys::{self, Cpus};

#[derive(Clone, Debug)]
pub struct Report {
    info: RunInfo,
    text_size: u64,
    rounds: Vec<Round>,
}

/// Times in nanoseconds.
#[derive(Clone, Copy, Debug)]
struct Round {
    /// The duration of a scrape without other requests.
    took: u64,
    shard: CpuUsage,
    admin: CpuUsage,
    /// The client's longest latency during another scrape. `wait_without` is for an equal time without a
    /// scrape.
    wait: u64,
    wait_without: u64,
}

const TOPICS_COUNT: usize = 10;
const PARTITIONS: i32 = 1000;
/// The pause between a response and the client's next request.
const STEP: Duration = Duration::from_micros(50);
/// The wait for the first checkpoints of the new partitions.
const SETTLE: Duration = Duration::from_secs(7);
const WAIT_US_MAX: u64 = 500;

pub fn measure(setup: &Setup, rounds: usize) -> io::Result<Report> {
    let mut report = Report { info: setup.begin()?, text_size: 0, rounds: Vec::new() };
    Cpus::one(GENERATOR_CPU).enter()?;
    let mut plan = setup.plan("scraped", Some(SERVER_CPU))?;
    let plane = SocketAddr::from(([127, 0, 0, 1], free_port()?));
    plan.settings.push(("corelog.admin.listener", plane.to_string()));
    let running = Server::Corelog.start(&plan)?;
    let mut connection = connect(running.at)?;
    for name in (0..TOPICS_COUNT).map(|number| format!("scraped-{number}")) {
        create_large_topic(&mut connection, &name, PARTITIONS)?;
        produce_to_all(&mut connection, &name, PARTITIONS)?;
    }
    std::thread::sleep(SETTLE);
    let usage = || (CpuUsage::of(running.pid, "shard"), CpuUsage::of(running.pid, "admin"));
    for _ in 0..rounds {
        let (before, begin) = (usage(), clock::now());
        report.text_size = scrape(plane)?;
        let (took, after) = (clock::now() - begin, usage());
        let (wait, scraped) = longest_wait(running.at, || scrape(plane))?;
        scraped?;
        let (wait_without, ()) = longest_wait(running.at, || std::thread::sleep(Duration::from_nanos(took)))?;
        let (shard, admin) = (after.0.since(before.0), after.1.since(before.1));
        report.rounds.push(Round { took, shard, admin, wait, wait_without });
    }
    running.kill()?;
    Ok(report)
}

/// Scrapes `/metrics` and returns the size of the response.
fn scrape(plane: SocketAddr) -> io::Result<u64> {
    let mut stream = TcpStream::connect(plane)?;
    stream.write_all(b"GET /metrics HTTP/1.1\r\nHost: perf\r\nConnection: close\r\n\r\n")?;
    let mut status = [0; 12];
    stream.read_exact(&mut status)?;
    if !status.ends_with(b"200") {
        return Err(io::Error::other(format!("a scrape was answered with {}", status.escape_ascii())));
    }
    io::copy(&mut stream, &mut io::sink())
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

impl report::Report for Report {
    const TITLE: &'static str = "A scrape";
    const FILE_STEM: &'static str = "scrape";

    fn info(&self) -> &RunInfo {
        &self.info
    }

    fn put_tables(&self, out: &mut String) -> std::fmt::Result {
        writeln!(
            out,
            "{TOPICS_COUNT} topics of {PARTITIONS} partitions on one shard, which shares CPU 0 with the admin plane; {:.1} MB of text. \
             The client, on CPU 1, asks for Metadata {} us after each answer. {} rounds, median and range.\n",
            self.text_size as f64 / 1e6,
            STEP.as_micros(),
            self.rounds.len()
        )?;
        let mut table = Table::begin(out, cells!["", "us"]);
        type Time = fn(&Round) -> u64;
        let rows: [(&str, Time); 6] = [
            ("a scrape takes", |round| round.took),
            ("processor time of the admin plane", |round| round.admin.nanos),
            ("processor time of the shard, all slices", |round| round.shard.nanos),
            ("the same for each time that it ran", |round| round.shard.nanos / round.shard.count.max(1)),
            ("the client's longest wait during a scrape", |round| round.wait),
            ("the same in as long a time without one", |round| round.wait_without),
        ];
        for (title, time) in rows {
            let times = sorted(self.rounds.iter().map(|round| time(round) as f64 / 1e3).collect());
            table.push(cells![title, range(&times)]);
        }
        let over = |time: Time| self.rounds.iter().filter(|round| time(round) > WAIT_US_MAX * 1000).count();
        writeln!(
            out,
            "\nRounds with a wait of over {WAIT_US_MAX} us: {} with a scrape, {} without.",
            over(|round| round.wait),
            over(|round| round.wait_without),
        )
    }
}
