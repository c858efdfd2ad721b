//! Measures the web console on a node with 10,000 partitions and 1,000 groups: the response time of each
//! page, and the produce latency while the page is open.
//!
//! The node has one CPU, which its only shard shares with the console. Small produces are measured in turns
//! without a console and with one page open. The turn without it lets the console's caches expire, so each
//! page opens cold.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use crate::clock::{self, SECOND};
use crate::generator::outcome::Outcome;
use crate::generator::template::Topic;
use crate::measurements::beside::load::{self, MixedLoad};
use crate::measurements::groups::offsets;
use crate::measurements::many::{create_large_topic, produce_to_all};
use crate::rig::machine::CpuUsage;
use crate::rig::report::Bound::AtMost;
use crate::rig::report::{Against, Report};
use crate::rig::results::{Figures, tail};
use crate::rig::servers::Server;
use crate::rig::workload::{connect, create_topic};
use crate::rig::{GENERATOR_CPU, SERVER_CPU, Setup, http_get};
use crate::sys::{self, Cpus};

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

pub fn measure(setup: &Setup, rounds: usize) -> io::Result<Report> {
    let method = format!(
        "{TOPICS_COUNT} topics of {PARTITIONS_COUNT} partitions, and for each a group with offsets and no members. One shard shares \
         CPU 0 with the console. A client on CPU 1 sends {PRODUCE_RATE} produces of 100 B a second: {TURN_SECONDS} s without a \
         console, then {TURN_SECONDS} s while a page's routes are polled. Each figure is of all {rounds} rounds. The browser's own \
         time is not included. Produces are left out while the host has taken the virtual machine's CPUs."
    );
    let mut report = setup.begin("console", "The web console", &method)?;
    Cpus::one(GENERATOR_CPU).enter()?;
    let mut plan = setup.plan("console", Some(SERVER_CPU))?;
    let admin = plan.add_admin_listener()?;
    plan.settings.push(("corelog.console.enable", "true".to_owned()));
    let running = Server::Corelog.start(&plan)?;
    let produced = populate(running.at)?;
    sys::sync_filesystem(&std::fs::File::open(&plan.dir)?)?;
    std::thread::sleep(SETTLE);
    let load = MixedLoad::small(running.at, produced, PRODUCE_RATE, (0, TURN_SECONDS * SECOND));
    let mut all = Measured::default();
    let mut pages: Vec<Measured> = PAGES.iter().map(|_| Measured::default()).collect();
    for _ in 0..rounds {
        for ((_, routes), page) in PAGES.iter().zip(&mut pages) {
            for (side, routes) in [&[][..], routes].into_iter().enumerate() {
                let before = CpuUsage::of(running.pid, "shard");
                let (result, wait_max) = turn(&load, admin, routes)?;
                let nanos = CpuUsage::of(running.pid, "shard").since(before).nanos;
                for (page, count) in [(&mut *page, 1), (&mut all, PAGES.len() as u64)] {
                    page.shard[side] += nanos / count;
                    page.produces[side].add(&result.undisturbed);
                    page.wait_max = page.wait_max.max(wait_max);
                }
            }
        }
    }
    running.kill()?;
    for (title, page) in PAGES.iter().map(|(title, _)| *title).zip(&pages).chain([("All pages", &all)]) {
        report.add(title, Server::Corelog, &page.figures(rounds as u64 * TURN_SECONDS));
        report.goal(title, "p99_ms", Against::Own("quiet_p99_ms"), AtMost(1.1));
    }
    report.goal("All pages", "longest_response_ms", Against::Nothing, AtMost(1000.0));
    Ok(report)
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
            let route = route.replace("{produced}", &load.small.0.name);
            let interval = *interval;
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
    let start = clock::now() + SECOND / 5;
    let mut wait_max = 0;
    for second in (0..TURN_SECONDS).step_by(interval_seconds as usize) {
        std::thread::sleep(Duration::from_nanos((start + second * SECOND).saturating_sub(clock::now())));
        let begin = clock::now();
        http_get(admin, &format!("/console/api/{route}"))?;
        wait_max = wait_max.max(clock::now() - begin);
    }
    Ok(wait_max)
}

impl Measured {
    fn figures(&self, seconds: u64) -> Figures {
        let [without, with] = &self.produces;
        let costs = vec![
            ("longest_response_ms", self.wait_max as f64 / 1e6),
            ("added_shard_ms_per_s", (self.shard[1] as f64 - self.shard[0] as f64) / 1e6 / seconds as f64),
        ];
        [
            costs,
            tail("quiet_p99_ms", without, 0.99),
            tail("p99_ms", with, 0.99),
            tail("quiet_p999_ms", without, 0.999),
            tail("p999_ms", with, 0.999),
        ]
        .concat()
    }
}
