//! Measures the web console on a node with 10,000 partitions and 1,000 groups: the response time of each
//! page, and the produce latency while the page is open.
//!
//! The node has one CPU, which its only shard shares with the console. Small produces are measured in turns
//! without a console and with one page open. The turn without it lets the console's caches expire, so each
//! page opens cold.

use std::fmt::Write as _;
use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use crate::clock::{self, SECOND};
use crate::generator::outcome::Outcome;
use crate::generator::template::{Batch, Topic};
use crate::measurements::beside::load::{self, MixedLoad};
use crate::measurements::groups::offsets;
use crate::measurements::many::{create_large_topic, produce_to_all};
use crate::rig::machine::CpuUsage;
use crate::rig::report::{self, RunInfo, met};
use crate::rig::servers::Server;
use crate::rig::table::{Table, cells};
use crate::rig::workload::{connect, create_topic};
use crate::rig::{GENERATOR_CPU, SERVER_CPU, Setup, free_port};
use crate::sys::{self, Cpus};

pub struct Report {
    info: RunInfo,
    rounds: usize,
    /// In the order of `PAGES`.
    pages: Vec<Measured>,
}

/// The results of one page over all rounds.
#[derive(Default)]
struct Measured {
    /// The longest wait for a response, in nanoseconds.
    wait_max: u64,
    /// CPU time of the shard, in nanoseconds: without the page, and with it.
    shard: [u64; 2],
    /// The produce latencies: without the page, and with it.
    produces: [Outcome; 2],
}

/// The routes of each page, with the seconds between their polls, as in `tools/console/web/app/pages/`.
const PAGES: [(&str, &[(&str, u64)]); 9] = [
    ("Overview", &[("overview", 5), ("node/overview", 1), ("maintenance", 2)]),
    ("Cores", &[("node/cores?limit=100", 2)]),
    ("Topics", &[("topics", 5)]),
    ("A topic", &[("topic?name=topic-0", 5), ("node/topics?topic=topic-0", 5)]),
    ("The newest records, every second", &[("records?topic={produced}", 1)]),
    ("Groups", &[("groups", 5)]),
    ("A group", &[("group?id=held-0", 5), ("node/rebalances?group=held-0", 5)]),
    ("Transactions", &[("transactions", 5)]),
    ("Access", &[("access", 10)]),
];
/// Also the number of groups. Each group has offsets for one topic.
const TOPICS_COUNT: usize = 1000;
const PARTITIONS_COUNT: i32 = 10;
const PRODUCE_RATE: f64 = 5000.0;
/// Equals most polling intervals and the lifetime of the console's caches.
const TURN_SECONDS: u64 = 5;
/// The wait for the first checkpoints of the new partitions.
const SETTLE: Duration = Duration::from_secs(6);
const WAIT_MAX: u64 = SECOND;
const P99_RATIO_MAX: f64 = 1.1;

pub fn measure(setup: &Setup, rounds: usize) -> io::Result<Report> {
    let info = setup.begin()?;
    Cpus::one(GENERATOR_CPU).enter()?;
    let mut plan = setup.plan("console", Some(SERVER_CPU))?;
    let admin = SocketAddr::from(([127, 0, 0, 1], free_port()?));
    plan.settings.push(("corelog.admin.listener", admin.to_string()));
    let running = Server::Corelog.start(&plan)?;
    let produced = populate(running.at)?;
    sys::sync_filesystem(&std::fs::File::open(&plan.dir)?)?;
    std::thread::sleep(SETTLE);
    let load = MixedLoad {
        at: running.at,
        small: (produced.clone(), Batch::new(1, 100)),
        rate: PRODUCE_RATE,
        readers: None,
        filler: None,
        stuck_count: 0,
        time: (0, TURN_SECONDS * SECOND),
    };
    let mut pages: Vec<Measured> = PAGES.iter().map(|_| Measured::default()).collect();
    for _ in 0..rounds {
        for ((_, routes), page) in PAGES.iter().zip(&mut pages) {
            for (side, routes) in [&[][..], routes].into_iter().enumerate() {
                let before = CpuUsage::of(running.pid, "shard");
                let (result, wait_max) = turn(&load, admin, routes)?;
                page.shard[side] += CpuUsage::of(running.pid, "shard").since(before).nanos;
                page.produces[side].add(&result.undisturbed);
                page.wait_max = page.wait_max.max(wait_max);
            }
        }
    }
    running.kill()?;
    Ok(Report { info, rounds, pages })
}

/// Creates the topics and the groups. Returns another topic, for the produces.
fn populate(at: SocketAddr) -> io::Result<Topic> {
    let mut connection = connect(at)?;
    offsets::find_coordinator(&mut connection)?;
    let mut topics = Vec::new();
    for name in (0..TOPICS_COUNT).map(|number| format!("topic-{number}")) {
        let id = create_large_topic(&mut connection, &name, PARTITIONS_COUNT)?;
        topics.push(Topic { name, id, partitions: PARTITIONS_COUNT });
    }
    for (number, topic) in topics.iter().enumerate() {
        produce_to_all(&mut connection, &topic.name, PARTITIONS_COUNT)?;
        offsets::commit_topic(&mut connection, &offsets::group_id(number), topic, 0)?;
    }
    create_topic(&mut connection, "produced", 4)
}

/// Produces while these routes are polled. Also returns the longest wait for a route.
fn turn(load: &MixedLoad, admin: SocketAddr, routes: &[(&str, u64)]) -> io::Result<(load::Measurement, u64)> {
    std::thread::scope(|scope| {
        let spawn = |(route, interval): &(&str, u64)| {
            let (route, interval) = (route.replace("{produced}", &load.small.0.name), *interval);
            scope.spawn(move || poll(admin, &route, interval))
        };
        let polls: Vec<_> = routes.iter().map(spawn).collect();
        let result = load::run_with_window(load, &mut |_| {})?;
        let waits = polls.into_iter().map(|poll| poll.join().expect("a poll does not panic"));
        Ok((result, waits.collect::<io::Result<Vec<_>>>()?.into_iter().max().unwrap_or(0)))
    })
}

fn poll(admin: SocketAddr, route: &str, interval_seconds: u64) -> io::Result<u64> {
    // The first request must fall into the measured time.
    let (start, mut wait_max) = (clock::now() + SECOND / 5, 0);
    for second in (0..TURN_SECONDS).step_by(interval_seconds as usize) {
        std::thread::sleep(Duration::from_nanos((start + second * SECOND).saturating_sub(clock::now())));
        let begin = clock::now();
        get(admin, route)?;
        wait_max = wait_max.max(clock::now() - begin);
    }
    Ok(wait_max)
}

/// Returns the body of the response to one of the console's routes.
pub(super) fn get(admin: SocketAddr, route: &str) -> io::Result<String> {
    let (mut stream, mut response) = (TcpStream::connect(admin)?, String::new());
    stream.write_all(format!("GET /console/api/{route} HTTP/1.1\r\nHost: localhost\r\n\r\n").as_bytes())?;
    stream.read_to_string(&mut response)?;
    match response.split_once("\r\n\r\n") {
        Some((head, body)) if head.starts_with("HTTP/1.1 200") => Ok(body.to_owned()),
        _ => Err(io::Error::other(format!("{route}: {response}"))),
    }
}

impl report::Report for Report {
    const TITLE: &'static str = "The web console";
    const FILE_STEM: &'static str = "console";

    fn info(&self) -> &RunInfo {
        &self.info
    }

    fn put_tables(&self, out: &mut String) -> std::fmt::Result {
        writeln!(
            out,
            "{TOPICS_COUNT} topics of {PARTITIONS_COUNT} partitions, and for each a group with offsets and no members. One shard \
             shares CPU 0 with the console. A client on CPU 1 sends {PRODUCE_RATE} produces of 100 B a second: {TURN_SECONDS} s \
             without a console, then {TURN_SECONDS} s while a page's routes are polled, in {} rounds. The browser's own time is not \
             included. Produces are left out while the host has taken the virtual machine's CPUs.\n",
            self.rounds
        )?;
        let mut table = Table::begin(
            out,
            cells![
                "Page",
                "Longest response, ms",
                "Added time of the shard, ms a second",
                "p99 without, us",
                "p99 with, us",
                "Ratio",
                "p99.9 without, us",
                "p99.9 with, us"
            ],
        );
        let mut all = Measured::default();
        for page in &self.pages {
            all.wait_max = all.wait_max.max(page.wait_max);
            for side in 0..2 {
                all.shard[side] += page.shard[side] / self.pages.len() as u64;
                all.produces[side].add(&page.produces[side]);
            }
        }
        let titles = PAGES.iter().map(|(title, _)| *title).chain(["All pages"]);
        for (title, page) in titles.zip(self.pages.iter().chain([&all])) {
            let added_ms = (page.shard[1] as f64 - page.shard[0] as f64) / 1e6;
            let [without, with] = &page.produces;
            table.push(cells![
                title,
                page.wait_max / 1_000_000,
                format!("{:.1}", added_ms / (self.rounds as u64 * TURN_SECONDS) as f64),
                without.quantile(0.99),
                with.quantile(0.99),
                format!("{:.2}", page.p99_ratio()),
                without.quantile(0.999),
                with.quantile(0.999)
            ]);
        }
        writeln!(
            out,
            "\nEvery response within a second: {}. The p99 rises by at most 10 % over all pages: {}; with each page: {}.",
            met(all.wait_max <= WAIT_MAX),
            met(all.p99_ratio() <= P99_RATIO_MAX),
            met(self.pages.iter().all(|page| page.p99_ratio() <= P99_RATIO_MAX)),
        )
    }
}

impl Measured {
    fn p99_ratio(&self) -> f64 {
        let [without, with] = self.produces.each_ref().map(|it| it.quantile(0.99).max(1) as f64);
        with / without
    }
}
