//! Measures what a test suite does between two tests: it deletes a topic, creates it again, writes a record
//! and reads it back.
//!
//! The connections stay open and a rejected request is retried almost at once, so no client's backoff counts
//! against a broker that needs retries.

use std::io;
use std::time::Duration;

use client::{Connection, Error, FetchOptions, ProduceOptions};
use protocol::records::BatchBuilder;
use protocol::{Offset, Timestamp};

use super::{Cluster, NODES_COUNT, TIMEOUT};
use crate::clock;
use crate::rig::Setup;
use crate::rig::baseline::Baseline;
use crate::rig::report::Bound::AtMost;
use crate::rig::report::{Against, Report};
use crate::rig::servers::{RunningServer, Server};
use crate::rig::workload::connect;

#[derive(Clone, Debug)]
pub struct Run {
    pub setup: Setup,
    pub baseline: Baseline,
    pub rounds: usize,
    /// The resets in one round.
    pub resets: usize,
}

/// A client with a connection to each node. It sends admin requests to the first.
struct Suite {
    connections: Vec<(i32, Connection)>,
    retries_count: usize,
}

const TOPIC: &str = "reset";
const PARTITIONS: i32 = 3;
const RETRY: Duration = Duration::from_millis(1);
/// Stands for the test itself. It keeps the background work of one reset out of the next.
const PAUSE: Duration = Duration::from_millis(50);

/// Measures each selected broker on one node and on three.
pub fn compare(run: &Run) -> io::Result<Report> {
    let Run { rounds, resets, .. } = run;
    let method = format!(
        "A client deletes a topic of {PARTITIONS} partitions, creates it again with a replica on every node, writes a record with \
         `acks=all` and reads it back. Its connections stay open, and it retries a rejected request after {RETRY:?}, where client \
         libraries wait 100 ms. `retries` counts those per reset. {rounds} rounds of {resets} resets, {PAUSE:?} apart. The nodes and \
         the client share all CPUs. Both brokers keep their default syncs."
    );
    let mut report = run.setup.begin("reset", "The reset of a test", &method)?;
    report.baseline = Some(run.baseline);
    for server in run.setup.brokers() {
        let mut plan = run.setup.plan(server.name(), None)?;
        run.baseline.tune(&mut plan);
        let node = server.start(&plan)?;
        measure(run, "one node", server, &[&node], &mut report)?;
        node.kill()?;
    }
    for server in run.setup.brokers() {
        let cluster = Cluster::start_nodes(&run.setup, server, NODES_COUNT, |plan| run.baseline.tune(plan))?;
        cluster.wait_for_brokers()?;
        measure(run, "three nodes", server, &Vec::from_iter(cluster.running()), &mut report)?;
    }
    for row in ["one node", "three nodes"] {
        report.goal(row, "p50_ms", Against::Kafka, AtMost(0.5));
    }
    Ok(report)
}

fn measure(
    run: &Run,
    row: &str,
    server: Server,
    nodes: &[&RunningServer],
    report: &mut Report,
) -> io::Result<()> {
    let mut suite = Suite::open(nodes)?;
    suite.create_and_use()?;
    let mut warmed = run.baseline.warm_on(nodes, || {
        let begin = clock::now();
        while clock::seconds_since(begin) < run.baseline.workload_seconds(1) {
            suite.reset()?;
        }
        Ok(())
    })?;
    for _ in 0..run.rounds {
        suite.retries_count = 0;
        let reset = |_| {
            std::thread::sleep(PAUSE);
            suite.reset()
        };
        let mut times = warmed.during(|| (0..run.resets).map(reset).collect::<io::Result<Vec<f64>>>())?;
        times.sort_by(f64::total_cmp);
        let retries = suite.retries_count as f64 / run.resets as f64;
        let figures =
            [("p50_ms", times[run.resets / 2]), ("p90_ms", times[run.resets * 9 / 10]), ("retries", retries)];
        report.add(row, server, &figures);
    }
    report.warm_ups.extend(warmed.warm_up());
    Ok(())
}

impl Suite {
    fn open(nodes: &[&RunningServer]) -> io::Result<Self> {
        let mut first = connect(nodes[0].at)?;
        let brokers = first.metadata(Some(&[])).map_err(io::Error::other)?.brokers;
        let open = |node: &&RunningServer| {
            let broker = brokers.iter().find(|broker| broker.port == i32::from(node.at.port()));
            Ok((broker.ok_or_else(|| io::Error::other("a node is not listed"))?.node_id, connect(node.at)?))
        };
        Ok(Self { connections: nodes.iter().map(open).collect::<io::Result<_>>()?, retries_count: 0 })
    }

    /// Returns the milliseconds.
    fn reset(&mut self) -> io::Result<f64> {
        let begin = clock::now();
        self.retry(0, |admin| admin.delete_topic(TOPIC).map(Some))?;
        self.create_and_use()?;
        Ok(1e3 * clock::seconds_since(begin))
    }

    fn create_and_use(&mut self) -> io::Result<()> {
        let factor = self.connections.len() as i16;
        let id = self.retry(0, |admin| admin.create_topic(TOPIC, PARTITIONS, factor, &[]).map(Some))?;
        let leader = self.retry(0, |admin| {
            let topic = admin.metadata(Some(&[TOPIC]))?.topics.into_iter().find(|it| it.topic_id == id);
            let first = topic.and_then(|it| it.partitions.into_iter().find(|it| it.partition_index == 0));
            Ok(first.map(|it| it.leader_id).filter(|leader| *leader >= 0))
        })?;
        let leader = self.connections.iter().position(|(id, _)| *id == leader);
        let leader = leader.ok_or_else(|| io::Error::other("the leader is unknown"))?;
        let value = id.to_string().into_bytes();
        let mut batch = BatchBuilder::new(Offset(0));
        batch.append(Timestamp(-1), None, Some(&value), []);
        let batch = batch.finish();
        // A later offset is one of the deleted topic, which the leader still had.
        self.retry(leader, |leader| {
            let produced = leader.produce(TOPIC, 0, &batch, &ProduceOptions::default())?;
            Ok((produced.base_offset == Offset(0)).then_some(()))
        })?;
        let read = self.retry(leader, |leader| {
            Ok(leader.fetch(TOPIC, 0, Offset(0), &FetchOptions::default())?.records.into_iter().next())
        })?;
        if read.value == Some(value) { Ok(()) } else { Err(io::Error::other("another record was read")) }
    }

    /// Repeats a request on a connection while the broker rejects it, or its response is stale.
    fn retry<T>(
        &mut self,
        index: usize,
        mut send: impl FnMut(&mut Connection) -> Result<Option<T>, Error>,
    ) -> io::Result<T> {
        let deadline = clock::now() + TIMEOUT;
        loop {
            let is_in_time = clock::now() < deadline && !kafka_client::signals::is_stopped();
            match send(&mut self.connections[index].1) {
                Ok(Some(result)) => return Ok(result),
                Ok(None) | Err(Error::Kafka { .. }) if is_in_time => self.retries_count += 1,
                Ok(None) => return Err(io::Error::other("the responses stay stale")),
                Err(error) => return Err(io::Error::other(error)),
            }
            std::thread::sleep(RETRY);
        }
    }
}
