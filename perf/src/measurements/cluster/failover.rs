//! Measures the time from a node's crash or freeze until every partition acknowledges a produce again, with
//! default timeouts.
//!
//! The client polls a surviving broker for Metadata every few milliseconds; a real client adds its own
//! backoff. Every second fault hits the active controller.

use std::fmt::Write;
use std::io;

use client::ProduceOptions;

use super::{Cluster, NODES_COUNT, leaders, until};
use crate::clock;
use crate::generator::template::{Batch, Topic};
use crate::rig::Setup;
use crate::rig::report::{self, RunInfo, range, sorted};
use crate::rig::servers::{KAFKA_VERSION, Server};
use crate::rig::table::{Table, cells};
use crate::rig::workload::connect;
use crate::sys;

#[derive(Clone, Debug)]
pub struct Run {
    pub setup: Setup,
    pub kills: usize,
    /// On Kafka, each kill takes a session timeout and a JVM start.
    pub kafka_kills: usize,
    /// Only Corelog is frozen, because Kafka handles a freeze like a crash.
    pub freezes: usize,
}

#[derive(Clone, Debug)]
pub struct Report {
    info: RunInfo,
    /// Each fault with its failover time in milliseconds.
    samples: Vec<(Fault, f64)>,
}

#[derive(Clone, Copy, PartialEq, Debug)]
struct Fault {
    server: Server,
    signal: i32,
    hits_controller: bool,
}

const PARTITIONS: i32 = 6;
const CRASH_MS_MAX: f64 = 1000.0;
/// The default of `broker.session.timeout.ms` plus half a second.
const FREEZE_MS_MAX: f64 = 9500.0;

/// Measures each selected broker.
pub fn compare(run: &Run) -> io::Result<Report> {
    let mut report = Report { info: run.setup.begin()?, samples: Vec::new() };
    for server in run.setup.brokers() {
        let mut cluster = Cluster::start(&run.setup, server, true)?;
        let (kills, freezes) =
            if server == Server::Kafka { (run.kafka_kills, 0) } else { (run.kills, run.freezes) };
        let mut before = None;
        for number in 0..kills + freezes {
            cluster.start_stopped(|_| Ok(()))?;
            // With a new topic, the restarted node leads its share of the partitions.
            let (topic, _) = cluster.topic(PARTITIONS)?;
            before.replace(topic.clone()).map_or(Ok(()), |topic| cluster.delete(&topic))?;
            let signal = if number < kills { libc::SIGKILL } else { libc::SIGSTOP };
            let fault = Fault { server, signal, hits_controller: number % 2 == 1 };
            let ms = fault.inject(&mut cluster, &topic)?;
            println!("{fault:?}: {ms:.0} ms");
            report.samples.push((fault, ms));
        }
    }
    Ok(report)
}

impl Fault {
    /// Returns the milliseconds until the other nodes have taken over. The victim is dead afterwards.
    fn inject(self, cluster: &mut Cluster, topic: &Topic) -> io::Result<f64> {
        let led_by = produce_to_all(cluster, topic, None)?;
        let victim = (cluster.quorum()?.0 + usize::from(!self.hits_controller)) % NODES_COUNT;
        let node = cluster.nodes[victim].as_ref().filter(|_| led_by.contains(&victim));
        let pid = node.ok_or_else(|| io::Error::other(format!("node {victim} leads nothing")))?.pid;
        let begin = clock::now();
        sys::signal(pid, self.signal)?;
        produce_to_all(cluster, topic, Some(victim))?;
        let ms = 1e3 * clock::seconds_since(begin);
        cluster.kill(victim)?;
        Ok(ms)
    }
}

/// Produces one record to every partition, and returns the leaders.
pub(super) fn produce_to_all(
    cluster: &Cluster,
    topic: &Topic,
    victim: Option<usize>,
) -> io::Result<Vec<usize>> {
    let survivor = cluster.plans[victim.map_or(0, |id| (id + 1) % NODES_COUNT)].address();
    let (batch, options) = (Batch::new(1, 100), ProduceOptions { acks: -1, ..ProduceOptions::default() });
    let produce = |partition: i32| {
        let leader =
            Some(leaders(survivor, topic, 1)?[partition as usize]).filter(|id| Some(*id) != victim)?;
        let mut connection = connect(cluster.plans[leader].address()).ok()?;
        connection.produce(&topic.name, partition, batch.bytes(), &options).ok().map(|_| leader)
    };
    (0..topic.partitions).map(|partition| until("a record is acknowledged", || produce(partition))).collect()
}

impl report::Report for Report {
    const TITLE: &'static str = "Fail-over";
    const FILE_STEM: &'static str = "failover";

    fn info(&self) -> &RunInfo {
        &self.info
    }

    fn put_tables(&self, out: &mut String) -> std::fmt::Result {
        writeln!(
            out,
            "Three nodes of both roles with default timeouts and no other load; Kafka is {KAFKA_VERSION}. From the signal until each of \
             {PARTITIONS} partitions, of which the node led a third, has acknowledged a record with `acks=all`. The client tries again \
             every 5 ms. A machine that vanishes refuses no connection, and is like a frozen node.\n"
        )?;
        let mut table = Table::begin(
            out,
            cells![
                "server",
                "fault",
                "the node is",
                "times",
                "ms, median and range",
                "p99",
                "at most",
                "met?"
            ],
        );
        let mut shown = Vec::new();
        for (fault, _) in &self.samples {
            if shown.contains(fault) {
                continue;
            }
            shown.push(*fault);
            let times =
                sorted(self.samples.iter().filter(|(of, _)| of == fault).map(|(_, ms)| *ms).collect());
            let p99 = times[(times.len() * 99).div_ceil(100) - 1];
            let (name, max) = if fault.signal == libc::SIGKILL {
                ("kill -9", CRASH_MS_MAX)
            } else {
                ("SIGSTOP", FREEZE_MS_MAX)
            };
            let role = if fault.hits_controller { "the active controller" } else { "another one" };
            let (server, count, met) = (fault.server.name(), times.len(), report::met(p99 <= max));
            table.push(cells![server, name, role, count, range(&times), format!("{p99:.0}"), max, met]);
        }
        Ok(())
    }
}
