//! Measures the time from a node's crash or freeze until every partition acknowledges a produce again, with
//! default timeouts.
//!
//! The client polls a surviving broker for Metadata every few milliseconds; a real client adds its own
//! backoff. Every second fault hits the active controller.

use std::io;

use client::ProduceOptions;

use super::{Cluster, NODES_COUNT, elections, leaders, until};
use crate::clock;
use crate::generator::template::{Batch, Topic};
use crate::rig::Setup;
use crate::rig::report::Bound::AtMost;
use crate::rig::report::{Against, Report};
use crate::rig::servers::Server;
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
    /// Changes of leader without a fault, on Corelog only.
    pub elections: usize,
}

#[derive(Clone, Copy, PartialEq, Debug)]
struct Fault {
    signal: i32,
    hits_controller: bool,
}

const PARTITIONS: i32 = 6;
const CRASH_MS_MAX: f64 = 1000.0;
/// The default of `broker.session.timeout.ms` plus half a second.
const FREEZE_MS_MAX: f64 = 9500.0;

/// Measures each selected broker.
pub fn compare(run: &Run) -> io::Result<Report> {
    let method = format!(
        "Three nodes of both roles with default timeouts and no other load. From the signal until each of {PARTITIONS} partitions, \
         of which the node led a third, has acknowledged a record with `acks=all`. The client tries again every 5 ms. A machine \
         that vanishes refuses no connection, and is like a frozen node."
    );
    let mut report = run.setup.begin("failover", "Fail-over", &method)?;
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
            let fault = Fault { signal, hits_controller: number % 2 == 1 };
            let ms = fault.inject(&mut cluster, &topic)?;
            report.add(fault.row(), server, &[("ms", ms)]);
        }
    }
    for (signal, ms_max) in [(libc::SIGKILL, CRASH_MS_MAX), (libc::SIGSTOP, FREEZE_MS_MAX)] {
        for row in [false, true].map(|hits_controller| Fault { signal, hits_controller }.row()) {
            for server in run.setup.brokers() {
                let times = report.values(&row, server, "ms");
                if let Some(index) = (times.len() * 99).div_ceil(100).checked_sub(1) {
                    report.add(&row, server, &[("times", times.len() as f64), ("p99_ms", times[index])]);
                }
            }
            report.goal(row, "p99_ms", Against::Nothing, AtMost(ms_max));
        }
    }
    if run.elections > 0 && run.setup.servers.contains(&Server::Corelog) {
        elections::measure(&run.setup, run.elections, &mut report)?;
    }
    Ok(report)
}

impl Fault {
    fn row(self) -> String {
        let name = if self.signal == libc::SIGKILL { "kill -9" } else { "SIGSTOP" };
        format!("{name} of {}", if self.hits_controller { "the active controller" } else { "a broker" })
    }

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
    let batch = Batch::new(1, 100);
    let options = ProduceOptions { acks: -1, ..ProduceOptions::default() };
    let produce = |partition: i32| {
        let leader =
            Some(leaders(survivor, topic, 1)?[partition as usize]).filter(|id| Some(*id) != victim)?;
        let mut connection = connect(cluster.plans[leader].address()).ok()?;
        connection.produce(&topic.name, partition, batch.bytes(), &options).ok().map(|_| leader)
    };
    (0..topic.partitions).map(|partition| until("a record is acknowledged", || produce(partition))).collect()
}
