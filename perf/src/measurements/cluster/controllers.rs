//! Measures controllers with 100,000 partitions, metadata only: three real controllers and three fake
//! brokers.
//!
//! Every partition has a replica on every broker, so losing a broker changes all partitions and moves at
//! least a third of the leaders.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use super::fake_broker::FakeBroker;
use super::{Cluster, NODES_COUNT, until};
use crate::clock::{self, seconds_since};
use crate::rig::report::Bound::AtMost;
use crate::rig::report::{Against, Report};
use crate::rig::workload::connect;
use crate::rig::{Setup, machine};

/// Partitions per topic.
const PARTITIONS: i32 = 1000;
/// The pause between two steps, in which followers catch up and snapshots are written.
const PAUSE: Duration = Duration::from_secs(2);
/// The label, the unit and the goal of each figure.
const ROWS: [(&str, &str, Option<f64>); 6] = [
    ("all topics made", "s", None),
    ("kill -9 of the active controller to the next committed change", "s", Some(1.0)),
    ("start of all three after kill -9 to the first committed change", "s", Some(3.0)),
    (BROKER_CRASH, "s", Some(3.0)),
    ("the same for a second one that asks to be fenced", "s", Some(3.0)),
    ("the most that a controller had resident", "gib", Some(1.0)),
];
pub(crate) const BROKER_CRASH: &str = "crash of a broker until the changes of all partitions are committed";

/// Measures each selected broker with `topics` topics.
pub fn compare(setup: &Setup, topics: usize) -> io::Result<Report> {
    let method = format!(
        "{topics} topics of {PARTITIONS} partitions with three replicas. Three controllers with default timeouts share all CPUs; \
         three played brokers register and send heartbeats, and fetch no metadata. Each step runs once."
    );
    let mut report = setup.begin("controllers", "Controllers of many partitions", &method)?;
    report.kafka_method =
        "It learns of a crash by the end of the session, 9 s; a fencing request does not wait for that. \
                           Its JVMs have just started and are not warmed."
            .to_owned();
    for (row, unit, limit) in ROWS {
        limit.into_iter().for_each(|limit| report.goal(row, unit, Against::Nothing, AtMost(limit)));
    }
    for server in setup.brokers() {
        let figures = measure(&mut Cluster::start(setup, server, false)?, topics)?;
        for ((row, unit, _), value) in ROWS.into_iter().zip(figures) {
            report.add(row, server, &[(unit, value)]);
        }
    }
    Ok(report)
}

fn measure(cluster: &mut Cluster, topics: usize) -> io::Result<[f64; ROWS.len()]> {
    let controllers = cluster.controllers();
    let start_broker = |id| FakeBroker::start(id, controllers.clone());
    let crashing = start_broker(11)?;
    let leaving = start_broker(12)?;
    let _staying = start_broker(13)?;
    let peak_kib =
        |cluster: &Cluster| cluster.running().map(|node| machine::peak_kib(node.pid)).fold(0, u64::max);

    let mut connection = connect(controllers[cluster.quorum()?.0])?;
    let begin = clock::now();
    for number in 0..topics {
        connection.create_topic(&format!("many-{number}"), PARTITIONS, 3, &[]).map_err(io::Error::other)?;
    }
    let created = seconds_since(begin);

    std::thread::sleep(PAUSE);
    let peak_creating = peak_kib(cluster);
    let (active, _) = cluster.quorum()?;
    let begin = clock::now();
    cluster.kill(active)?;
    commit_a_change(&controllers)?;
    let failover = seconds_since(begin);

    let peak_before = peak_creating.max(peak_kib(cluster));
    (0..NODES_COUNT).try_for_each(|id| cluster.kill(id))?;
    cluster.start_stopped(|_| commit_a_change(&controllers))?;
    let start = cluster.running().map(|node| node.first_use).fold(u64::MAX, u64::min) as f64 / 1e9;

    let partitions = topics as i64 * i64::from(PARTITIONS);
    let crashed = time_broker_loss(cluster, partitions, || crashing.crash())?;
    let fenced = time_broker_loss(cluster, partitions, || leaving.fence())?;
    let peak = peak_before.max(peak_kib(cluster)) as f64 / f64::from(1 << 20);
    Ok([created, failover, start, crashed, fenced, peak])
}

/// Creates a small topic on the active controller.
fn commit_a_change(controllers: &[SocketAddr]) -> io::Result<()> {
    let create =
        |at: &SocketAddr| connect(*at).ok()?.create_topic(&format!("one-{}", clock::now()), 1, 1, &[]).ok();
    until("a change is committed", || controllers.iter().find_map(create)).map(drop)
}

/// Seconds from the loss of a broker until a record for every partition is committed.
fn time_broker_loss(
    cluster: &Cluster,
    partitions: i64,
    lose: impl FnOnce() -> io::Result<()>,
) -> io::Result<f64> {
    std::thread::sleep(PAUSE);
    let (_, before) = cluster.quorum()?;
    let begin = clock::now();
    lose()?;
    until("all partitions are changed", || {
        // Poll slowly, because DescribeQuorum costs the controllers CPU time too.
        std::thread::sleep(Duration::from_millis(20));
        cluster.quorum().ok().filter(|(_, committed)| *committed > before + partitions)
    })?;
    Ok(seconds_since(begin))
}
