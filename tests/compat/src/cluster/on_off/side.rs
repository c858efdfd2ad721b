//! One side of the comparison: three nodes in one mode, each in its own rack, and their clients.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::thread::sleep;
use std::time::{Duration, Instant};

use history::Violation;
use history::on_off::{self, Mode, Wait};
use it::cluster::{BOTH, Cluster, Voters, corelog, poll};
use it::node::CLUSTER_ID;

use super::disks::{Disks, LOG_DIRS, METADATA};
use crate::client_history::{PLAIN_PRODUCER, event, leader_epoch};
use crate::cluster::deployment::await_preferred_leaders;
use crate::cluster::evidence::Evidence;
use crate::programs::{ProgramResult, RunningProgram};

/// All timeouts have their defaults, for which the failover times are documented.
const SETTINGS: [(&str, &str); 11] = [
    ("default.replication.factor", "3"),
    ("min.insync.replicas", "2"),
    ("transaction.state.log.replication.factor", "3"),
    ("transaction.state.log.num.partitions", "3"),
    ("transaction.state.log.min.isr", "2"),
    ("offsets.topic.replication.factor", "3"),
    ("offsets.topic.num.partitions", "1"),
    ("auto.create.topics.enable", "false"),
    // An election in the middle of a fault would excuse its duplicates.
    ("auto.leader.rebalance.enable", "false"),
    ("replica.selector.class", "org.apache.kafka.common.replica.RackAwareReplicaSelector"),
    ("corelog.shards", "2"),
];

/// The name of each client, its program, and the arguments after the bootstrap servers.
///
/// The rack-aware consumers are Java's. If the follower that librdkafka 2.16 is just leaving is elected, a
/// race in that library can keep the partition on the old leader for good.
pub const CLIENTS: [(&str, &str, &[&str]); 3] = [
    ("Java v2", "history", &["endless", "version-2", "rack-1", "rack-2", "rack-3"]),
    ("Java v1", "history-3.9", &["endless", "version-1"]),
    ("librdkafka", PLAIN, &[]),
];
const PLAIN: &str = "history-plain";

/// Longer than the longest probation.
const REJOIN_TIMEOUT: Duration = Duration::from_secs(400);
const PROGRESS_TIMEOUT: Duration = Duration::from_mins(1);

pub struct Side {
    /// In the order of [`CLIENTS`].
    clients: Vec<RunningProgram>,
    /// Dropped before the cluster, whose files it copies.
    pub evidence: Evidence,
    pub cluster: Cluster,
}

/// What one client program saw.
#[derive(Default)]
pub struct Outcome {
    pub waits: Vec<Wait>,
    pub remark: String,
    pub problem: Option<String>,
}

impl Side {
    pub fn up(mode: Mode, disks: &Disks) -> Result<Self, String> {
        let word = format!("on-off-{mode:?}").to_lowercase();
        let settings = [&SETTINGS, mode.settings()].concat();
        let mut cluster = Cluster::format(&word, &[BOTH; 3], Voters::Static, &settings);
        let dir = |id, disk| disks.path(id, disk).join(format!("{word}-{disk}"));
        for id in cluster.ids() {
            let [first, second, metadata] =
                [LOG_DIRS[0], LOG_DIRS[1], METADATA].map(|disk| dir(id, disk).display().to_string());
            let text = std::fs::read_to_string(cluster[id].properties()).expect("it was written");
            let own =
                format!("log.dirs={first},{second}\nmetadata.log.dir={metadata}\nbroker.rack=rack-{id}\n");
            let file = cluster[id].folder().file("server.properties", &(text + &own));
            corelog(&format!("storage format -t {CLUSTER_ID} -c {}", file.display()))?;
        }
        cluster.start(cluster.ids());
        cluster.ids().for_each(|id| disks.kill_with_us(cluster[id].pid().expect("it runs")));
        await_preferred_leaders(&cluster);
        let files = cluster.ids().map(|id| (cluster[id].log_file(), dir(id, LOG_DIRS[0])));
        let mut side = Self { clients: Vec::new(), evidence: Evidence::new(&word, files), cluster };
        let brokers: Vec<String> = side.cluster.brokers().iter().map(ToString::to_string).collect();
        for (_, program, more) in CLIENTS {
            let words = [brokers.join(",")].into_iter().chain(more.iter().map(ToString::to_string));
            let client = RunningProgram::start(program, &Vec::from_iter(words), &[])?;
            disks.kill_with_us(client.pid());
            side.evidence.client_errors.push(Arc::clone(&client.errors));
            side.clients.push(client);
        }
        Ok(side)
    }

    /// Waits until every producer works again.
    pub fn await_progress(&self) -> Result<(), String> {
        let targets: Vec<u64> = self.clients.iter().map(|client| client.commits() + 2).collect();
        for ((client, target), (name, ..)) in self.clients.iter().zip(targets).zip(CLIENTS) {
            poll(PROGRESS_TIMEOUT, || (client.commits() >= target).then_some(()))
                .ok_or_else(|| format!("{name} makes no progress for {PROGRESS_TIMEOUT:?}"))?;
        }
        Ok(())
    }

    /// Returns the cluster and its clients to their state before a fault.
    pub fn recover(&self) -> Result<(), String> {
        // The clients come first, since the preferred election must not excuse their retries.
        self.await_progress()?;
        let is_whole = || {
            sleep(Duration::from_millis(250));
            (self.is_under_replicated() == Some(false)).then_some(())
        };
        poll(REJOIN_TIMEOUT, is_whole).ok_or_else(|| format!("no full ISR after {REJOIN_TIMEOUT:?}"))?;
        await_preferred_leaders(&self.cluster);
        self.await_progress()?;
        // A consumer's backoff after the election must not count towards the next fault.
        sleep(Duration::from_secs(1));
        Ok(())
    }

    /// `None` if node 1 does not respond.
    pub fn is_under_replicated(&self) -> Option<bool> {
        let mut connection = self.cluster.connect(self.cluster[1].address())?;
        let metadata = connection.metadata(None).ok()?;
        Some(metadata.topics.iter().flat_map(|topic| &topic.partitions).any(|row| row.isr_nodes.len() < 3))
    }

    /// Ends the clients and checks their histories. Times count from `began`.
    pub fn finish(&mut self, began: Instant) -> Vec<Outcome> {
        self.clients.iter_mut().for_each(RunningProgram::request_stop);
        let finish = |(index, client): (usize, RunningProgram)| match client.finish(|| Ok(())) {
            Ok(result) => judge(&result, (CLIENTS[index].1 == PLAIN).then_some(PLAIN_PRODUCER), began),
            Err(problem) => Outcome { problem: Some(problem), ..Outcome::default() },
        };
        self.clients.drain(..).enumerate().map(finish).collect()
    }
}

fn judge(result: &ProgramResult, plain_producer: Option<u32>, began: Instant) -> Outcome {
    let mut events = Vec::new();
    let mut times_ms = Vec::new();
    let mut epochs = BTreeMap::new();
    let mut remark = String::new();
    for (line, at) in result.printed.lines().zip(&result.printed_at) {
        if let Some(event) = event(line) {
            events.push(event);
            times_ms.push(at.duration_since(began).as_millis() as u64);
        } else if let Some((record, epoch)) = leader_epoch(line) {
            epochs.insert(record, epoch);
        } else {
            remark.push_str(line);
        }
    }
    let waits = on_off::waits(&events, &times_ms);
    if !result.has_passed {
        return Outcome { waits, problem: Some(format!("the program fails: {remark}")), remark };
    }
    let violations = plain_producer.map_or_else(
        || history::check(&events),
        |producer| {
            let verdict = on_off::judge(&events, producer, |partition, offset| epochs[&(partition, offset)]);
            remark += &format!(", {} duplicated or reordered by a change of leader", verdict.excused.len());
            verdict.violations
        },
    );
    // The time of a record tells which fault it met.
    let describe = |violation: &Violation| {
        let (Violation::Duplicate { value, .. }
        | Violation::Reordered { first: value, .. }
        | Violation::Lost { value, .. }) = violation
        else {
            return violation.to_string();
        };
        let is_sent = |event: &_| matches!(event, history::Event::Write { value: it, .. } if it == value);
        let sent_ms = events.iter().position(is_sent).map_or(0, |index| times_ms[index]);
        format!("{violation}, sent at {sent_ms} ms")
    };
    let some = violations.iter().step_by(violations.len().div_ceil(8).max(1));
    let some = some.map(describe).collect::<Vec<_>>().join("\n    ");
    let problem = format!("{} violations, among them\n    {some}", violations.len());
    Outcome { waits, remark, problem: (!violations.is_empty()).then_some(problem) }
}
