//! Measures the CPU cost of idle clients: silent connections, and single-member groups that only send
//! heartbeats.
//!
//! The cases are no clients and each group protocol, on one shard and on two. Only one node runs at a time,
//! so that nodes do not evict each other's CPU caches. Heartbeats are spread evenly, so that each wakes the
//! node.

use std::io;
use std::time::Duration;

use client::Connection;

use crate::clock::{self, SECOND};
use crate::measurements::groups::members::{Members, Protocol};
use crate::measurements::groups::offsets;
use crate::rig::Setup;
use crate::rig::machine::CpuUsage;
use crate::rig::report::Bound::AtMost;
use crate::rig::report::{Against, Report};
use crate::rig::servers::{RunningServer, Server};
use crate::rig::workload::{connect, create_topic};

/// Consecutive measurements, after `warm` nanoseconds that do not count.
#[derive(Clone, Copy)]
pub(crate) struct Windows {
    pub count: usize,
    pub seconds: f64,
    pub warm: u64,
}

/// A node with its clients.
struct TestedBroker {
    groups: Vec<Members>,
    silent: Vec<Connection>,
    running: RunningServer,
}

const SILENT_COUNT: usize = 1000;
const GROUPS_COUNT: usize = 200;
const HEARTBEAT_INTERVAL: u64 = 3 * SECOND;
/// The warm-up lasts until the first checkpoints after the joins are written.
pub(crate) const WARM: u64 = 2 * HEARTBEAT_INTERVAL;
/// The goal for the clients' cost, in percent of one CPU.
const PERCENT_MAX: f64 = 0.5;

/// Measures each case for `seconds`.
pub fn measure(setup: &Setup, seconds: f64) -> io::Result<Report> {
    let method = format!(
        "{SILENT_COUNT} silent connections and {GROUPS_COUNT} groups of one member with a heartbeat every {} s, evenly spread, \
         against a node without clients. Processor time of all threads over {seconds} s; one node at a time, with all CPUs. The \
         bare server answers as many empty Metadata requests, which shows this machine's wake-up cost.",
        HEARTBEAT_INTERVAL / SECOND
    );
    let mut report = setup.begin("idle", "Idle clients", &method)?;
    bench::raise_open_files_limit();
    let windows = Windows { count: 1, seconds, warm: WARM };
    let figures = |usage: CpuUsage| {
        vec![("cpu_percent", usage.percent_of(seconds)), ("wake_ups_per_s", usage.count as f64 / seconds)]
    };
    // A heartbeat causes one wake-up, or three wake-ups on two shards if its group is on another shard.
    for shards in [1, 2] {
        let row = |protocol| format!("shards: {shards}, groups: {}", name_of(protocol));
        let empty = node_cost(setup, None, shards, windows)?[0];
        report.add(row(None), Server::Corelog, &figures(empty));
        for protocol in [Some(Protocol::Classic), Some(Protocol::Consumer)] {
            let usage = node_cost(setup, protocol, shards, windows)?[0];
            let above = ("above_idle_percent", usage.percent_of(seconds) - empty.percent_of(seconds));
            report.add(row(protocol), Server::Corelog, &[figures(usage), vec![above]].concat());
            report.goal(row(protocol), above.0, Against::Nothing, AtMost(PERCENT_MAX));
        }
    }
    report.add("Metadata requests", Server::Bare, &figures(bare_cost(setup, windows)?[0]));
    Ok(report)
}

/// Returns a new node's CPU time in each window, with the clients of `protocol` or without clients.
pub(crate) fn node_cost(
    setup: &Setup,
    protocol: Option<Protocol>,
    shards: usize,
    windows: Windows,
) -> io::Result<Vec<CpuUsage>> {
    let TestedBroker { running, mut groups, mut silent } = TestedBroker::start(setup, protocol, shards)?;
    let usage = cost(&running, windows, |group| groups.get_mut(group).map_or(Ok(()), Members::heartbeat))?;
    // Check that the silent connections are still open.
    for connection in &mut silent {
        connection.metadata(Some(&[])).map_err(io::Error::other)?;
    }
    Ok(usage)
}

/// Returns the bare server's CPU time for as many empty Metadata requests as a node gets heartbeats.
pub(crate) fn bare_cost(setup: &Setup, windows: Windows) -> io::Result<Vec<CpuUsage>> {
    let bare = Server::Bare.start(&setup.plan("bare", None)?)?;
    let mut connection = connect(bare.at)?;
    cost(&bare, windows, |_| connection.metadata(Some(&[])).map(drop).map_err(io::Error::other))
}

fn cost(
    server: &RunningServer,
    windows: Windows,
    mut heartbeat: impl FnMut(usize) -> io::Result<()>,
) -> io::Result<Vec<CpuUsage>> {
    let mut send_for = |nanos: u64| {
        let begin = clock::now();
        for (number, due) in
            (begin..begin + nanos).step_by(HEARTBEAT_INTERVAL as usize / GROUPS_COUNT).enumerate()
        {
            std::thread::sleep(Duration::from_nanos(due.saturating_sub(clock::now())));
            heartbeat(number % GROUPS_COUNT)?;
        }
        io::Result::Ok(CpuUsage::of(server.pid, ""))
    };
    let mut before = send_for(windows.warm)?;
    let window = |_| {
        let after = send_for((windows.seconds * SECOND as f64) as u64)?;
        Ok(after.since(std::mem::replace(&mut before, after)))
    };
    (0..windows.count).map(window).collect()
}

pub(crate) fn name_of(protocol: Option<Protocol>) -> &'static str {
    match protocol {
        None => "none",
        Some(Protocol::Classic) => "classic",
        Some(Protocol::Consumer) => "consumer",
    }
}

impl TestedBroker {
    fn start(setup: &Setup, protocol: Option<Protocol>, shards: usize) -> io::Result<Self> {
        let mut plan = setup.plan(&format!("{}-{shards}", name_of(protocol)), None)?;
        plan.settings.push(("corelog.shards", shards.to_string()));
        plan.settings.push(("group.initial.rebalance.delay.ms", "0".to_owned()));
        let running = Server::Corelog.start(&plan)?;
        let at = running.at;
        let mut connection = connect(at)?;
        let topic = create_topic(&mut connection, "idle", 1)?;
        let mut subject = Self { groups: Vec::new(), silent: Vec::new(), running };
        let Some(protocol) = protocol else { return Ok(subject) };
        offsets::find_coordinator(&mut connection)?;
        for _ in 0..SILENT_COUNT {
            let mut connection = connect(at)?;
            connection.versions().map_err(io::Error::other)?;
            subject.silent.push(connection);
        }
        for group in (0..GROUPS_COUNT).map(|number| format!("idle-{number}")) {
            offsets::wait_for_offsets(at, &group, 0)?;
            let mut members = Members::connect(at, protocol, &topic, 1)?;
            members.join(&group)?;
            subject.groups.push(members);
        }
        Ok(subject)
    }
}
