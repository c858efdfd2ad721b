//! Counts the duplicated, reordered and failed records of producers through the same seeded faults, on Kafka
//! and on Corelog. `on_off` compares Corelog with itself, so it cannot see what pipelining costs.
//!
//! Each side has three brokers, under the default producers of librdkafka and Java, and librdkafka with one
//! request in flight, with one replica, and with `acks=1`. The faults are a pause below
//! `min.insync.replicas`; an election, a clean stop and a kill of a leader whose follower is paused; the
//! election of that follower; and preferred elections.
//!
//! Each fault is judged by itself, so that an advantage in one hides nothing in another. Most come while a
//! follower is paused, since requests are then pending however fast a broker is. The producers with one
//! replica and with `acks=1` wait for no follower. They time out on the paused broker instead, which then
//! finds many requests on a closed connection.
//!
//! - In no fault may Corelog duplicate, reorder or fail more records than Kafka's worst run plus the spread
//!   of its runs, which counts as at least one duplicated or reordered record.
//! - The order is judged only with idempotence or one request in flight. Losses with `acks=1` are not.
//! - Kafka then succeeds a Corelog leader, without a failed record.
//!
//! `DUPLICATES_SEED` orders the faults and chooses their brokers. Each occurs `DUPLICATES_RUNS` times.
//! `DUPLICATES_OTHER_BINARIES` lists further builds, separated by colons, whose verdicts are only printed.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::thread::sleep;
use std::time::{Duration, Instant};

use client::Connection;
use history::Event;
use it::cluster::{BOTH, BROKER, Cluster, Voters, poll, wait_until};
use protocol::Rng;
use protocol::client::alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, ReassignablePartition, ReassignableTopic,
};
use protocol::client::elect_leaders::ElectLeadersRequest;

use super::deployment::{SETTINGS, await_preferred_leaders};
use crate::client_history::event;
use crate::host::Broker;
use crate::programs::{ProgramResult, RunningProgram};
use crate::report::Report;

struct Client {
    name: &'static str,
    program: &'static str,
    argument: Option<&'static str>,
    topic: &'static str,
    /// It has idempotence, or one request in flight.
    keeps_order: bool,
    copies: Copies,
    /// The most duplicates when node 2 loses its partitions: one for each connection without idempotence, and
    /// two for one that times out on the paused node.
    handover_duplicates_max: usize,
}

/// Which replicas have a client's acknowledged records.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Copies {
    InSync,
    /// With `acks=1`, an election may lose them.
    Leader,
    /// The topic has one replica, so the client waits for a stopped node.
    Only,
}

const CLIENTS: [Client; 5] = [
    Client {
        name: "librdkafka",
        program: "history-plain",
        argument: Some("fast"),
        topic: "plain",
        keeps_order: false,
        copies: Copies::InSync,
        handover_duplicates_max: 1,
    },
    Client {
        name: "ordered",
        program: "history-plain",
        argument: Some("ordered"),
        topic: "ordered",
        keeps_order: true,
        copies: Copies::InSync,
        handover_duplicates_max: 2,
    },
    Client {
        name: "Java",
        program: "history-default",
        argument: None,
        topic: "default",
        keeps_order: true,
        copies: Copies::InSync,
        handover_duplicates_max: 0,
    },
    Client {
        name: "1 replica",
        program: "history-plain",
        argument: Some("one-replica"),
        topic: "one-replica",
        keeps_order: false,
        copies: Copies::Only,
        handover_duplicates_max: 2,
    },
    Client {
        name: "acks=1",
        program: "history-plain",
        argument: Some("acks-1"),
        topic: "acks-1",
        keeps_order: false,
        copies: Copies::Leader,
        handover_duplicates_max: 3,
    },
];

/// The leader of each partition of a client's topic.
type Leaders = [i32; 6];
const USUAL_LEADERS: Leaders = [1, 2, 3, 1, 2, 3];

/// A follower is paused for so long before its leader's fault, and after it. It keeps its session.
const PAUSE_BEFORE: Duration = Duration::from_millis(1_500);
const PAUSE_AFTER: Duration = Duration::from_millis(3_500);
/// Longer than `broker.session.timeout.ms`.
const LONG_PAUSE: Duration = Duration::from_secs(9);
/// Longer than Java's `delivery.timeout.ms`, so that a stalled producer shows as failed records.
const CATCH_UP_MAX: Duration = Duration::from_secs(150);
/// Several JVMs start at once, beside the other cluster.
const START_MAX: Duration = Duration::from_mins(5);

/// Node 1 is the controller, and is never paused or stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Fault {
    /// Both other nodes pause until the ISR is below `min.insync.replicas`.
    Pause,
    /// This and the next three replace a leader while a follower is paused.
    Election,
    /// The successor lacks the pending batches, and is silent at first.
    ElectionOfPaused,
    Stop,
    Kill,
    /// The elections that restore the usual leaders after the other faults of a run.
    PreferredElections,
}

const FAULTS: [Fault; 5] = [Fault::Pause, Fault::Election, Fault::ElectionOfPaused, Fault::Stop, Fault::Kill];

/// What a record was sent during: a run and its fault. `None` before the first and after the last.
type Phase = Option<(usize, Fault)>;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Counts {
    duplicated: usize,
    /// Copies that are stored after a later record of their partition.
    reordered: usize,
    failed: usize,
}

/// The counts in the order of [`CLIENTS`].
type Outcome = Vec<BTreeMap<Phase, Counts>>;

/// A cluster under all clients.
struct Side {
    clients: Vec<RunningProgram>,
    cluster: Cluster,
    broker: Broker,
    phases: Vec<(Instant, Phase)>,
}

/// Returns how many checks failed.
pub fn run() -> u32 {
    let number = |name, default| std::env::var(name).map_or(default, |text| text.parse().expect("a number"));
    let seed: u64 = number("DUPLICATES_SEED", 1);
    let runs_count = number("DUPLICATES_RUNS", 3).max(1) as usize;
    let others = std::env::var_os("DUPLICATES_OTHER_BINARIES").filter(|list| !list.is_empty());
    let others: Vec<PathBuf> = others.iter().flat_map(std::env::split_paths).collect();
    let plan = &plan(seed, runs_count);

    // The clusters mostly wait, and side by side they meet the same load on the machine.
    let (kafka, ours, theirs) = std::thread::scope(|scope| {
        let spawn = |broker, binary| scope.spawn(move || count(broker, binary, plan));
        let kafka = spawn(Broker::KAFKA, None);
        let ours = spawn(Broker::Corelog, None);
        let others = Vec::from_iter(others.iter().map(|path| spawn(Broker::Corelog, Some(path.as_path()))));
        let join =
            |side: std::thread::ScopedJoinHandle<'_, _>| side.join().unwrap_or(Err("see above".into()));
        (join(kafka), join(ours), Vec::from_iter(others.into_iter().map(join)))
    });
    let judge = |name: &str, own: &Result<Outcome, String>| {
        println!("{name}, in each run:");
        let kafka = kafka.as_ref().map_err(|error| format!("on Kafka: {error}"))?;
        compare(own.as_ref()?, kafka, runs_count)
    };
    for (path, outcome) in others.iter().zip(&theirs) {
        let verdict = judge(&path.display().to_string(), outcome);
        println!(
            "{}",
            verdict.map_or_else(|reason| format!("it would fail: {reason}"), |_| "it would pass".into())
        );
    }
    let mut report = Report::new("cluster");
    let title =
        format!("no more duplicated, reordered or failed records than on Kafka, DUPLICATES_SEED={seed}");
    report.check(&title, || judge("Corelog", &ours));
    report.check("a leader that Kafka succeeds fails no record, and duplicates only as Kafka does", || {
        let handover = Some((runs_count, Fault::Election));
        let counts = Vec::from_iter(kafka.as_ref()?.iter().map(|client| client.get(&handover).copied()));
        let is_right = counts.iter().zip(CLIENTS).all(|(counts, client)| {
            counts.is_some_and(|it| it.failed == 0 && it.duplicated <= client.handover_duplicates_max)
        });
        if is_right { Ok(String::new()) } else { Err(format!("{counts:?}")) }
    });
    report.close()
}

/// The faults of each run, with the leader that each one replaces.
fn plan(seed: u64, runs_count: usize) -> Vec<[(Fault, i32); 5]> {
    let rng = &mut Rng::new(seed);
    let run = |_| {
        let mut faults = FAULTS.map(|fault| (fault, 2 + rng.below(2) as i32));
        faults.sort_by_cached_key(|_| rng.next_u64());
        faults
    };
    (0..runs_count).map(run).collect()
}

/// Prints a line for each fault and client. Fails if a run is worse than Kafka's runs allow.
fn compare(own: &Outcome, kafka: &Outcome, runs_count: usize) -> Result<String, String> {
    let mut worse = Vec::new();
    for fault in FAULTS.into_iter().chain([Fault::PreferredElections]) {
        for (index, Client { name: client, keeps_order, .. }) in CLIENTS.into_iter().enumerate() {
            let mut judge = |what: &str, spread_min: usize, of: fn(&Counts) -> usize| {
                let [own, kafka] = [own, kafka].map(|side| {
                    Vec::from_iter(
                        (0..runs_count).map(|run| side[index].get(&Some((run, fault))).map_or(0, of)),
                    )
                });
                let least = kafka.iter().min().unwrap_or(&0);
                let most = kafka.iter().max().unwrap_or(&0);
                let line = format!("{what} {own:?}, on Kafka {kafka:?}");
                if own.iter().any(|count| *count > most + (most - least).max(spread_min)) {
                    worse.push(format!("{fault:?}, {client}: {line}"));
                }
                line
            };
            // On either broker, chance decides whether a fault catches a record in flight.
            let mut parts = vec![judge("duplicated", 1, |counts| counts.duplicated)];
            if keeps_order {
                parts.push(judge("reordered", 1, |counts| counts.reordered));
            }
            parts.push(judge("failed", 0, |counts| counts.failed));
            println!("  {:<18} {client:<10} {}", format!("{fault:?}"), parts.join("; "));
        }
    }
    if worse.is_empty() { Ok(format!("{runs_count} runs")) } else { Err(worse.join("; ")) }
}

/// Runs the plan on a new cluster. Kafka's ends with one more election, in which it succeeds Corelog.
fn count(broker: Broker, binary: Option<&Path>, plan: &[[(Fault, i32); 5]]) -> Result<Outcome, String> {
    let mut side = Side::up(broker, binary)?;
    for (run, faults) in plan.iter().enumerate() {
        for &(fault, leader) in faults {
            for fault in [fault, Fault::PreferredElections] {
                side.begin(Some((run, fault)))?;
                side.cause(fault, leader)?;
            }
        }
    }
    side.begin(None)?;
    if broker == Broker::KAFKA {
        println!("Corelog takes over node 2 from Kafka");
        side.cluster[2].stop();
        Broker::Corelog.start(&mut side.cluster[2]);
        side.restore();
        side.begin(Some((plan.len(), Fault::Election)))?;
        side.behind_pause(3, |side| side.elect(USUAL_LEADERS.map(|id| if id == 2 { 1 } else { id })));
        side.begin(None)?;
    }
    let clients = std::mem::take(&mut side.clients).into_iter().zip(CLIENTS);
    clients
        .map(|(running, client)| counts_of(&running.finish(|| Ok(()))?, client.copies, &side.phases))
        .collect()
}

impl Side {
    fn up(broker: Broker, binary: Option<&Path>) -> Result<Self, String> {
        let settings = [&SETTINGS[..], &[("auto.leader.rebalance.enable", "false")]].concat();
        let mut cluster = Cluster::format("duplicates", &[BOTH, BROKER, BROKER], Voters::Static, &settings);
        for id in cluster.ids() {
            binary.inspect(|binary| cluster[id].set_binary(binary));
            broker.start(&mut cluster[id]);
        }
        await_brokers(&cluster)?;
        await_preferred_leaders(&cluster);
        let brokers = Vec::from_iter(cluster.brokers().iter().map(ToString::to_string)).join(",");
        let clients = CLIENTS.into_iter().map(|Client { program, argument, .. }| {
            let words = Vec::from_iter([brokers.clone()].into_iter().chain(argument.map(str::to_owned)));
            RunningProgram::start(program, &words, &[])
        });
        let side = Self { clients: clients.collect::<Result<_, _>>()?, cluster, broker, phases: Vec::new() };
        side.await_clients()?;
        side.restore();
        Ok(side)
    }

    /// Lets the records of the last phase complete, also those that are sent as it ends.
    fn begin(&mut self, phase: Phase) -> Result<(), String> {
        self.await_clients()?;
        self.phases.push((Instant::now(), phase));
        if let (Broker::KAFKA, Some((run, fault))) = (self.broker, phase) {
            println!("Kafka, run {run}: {fault:?}");
        }
        self.await_clients()
    }

    fn cause(&mut self, fault: Fault, leader: i32) -> Result<(), String> {
        let follower = 5 - leader;
        match fault {
            Fault::Pause => {
                (2..=3).for_each(|id| self.cluster[id].signal("STOP"));
                sleep(LONG_PAUSE);
                (2..=3).for_each(|id| self.cluster[id].signal("CONT"));
            }
            Fault::Election => {
                // Node 1 loses one partition and keeps the other, which delays the responses for both. So
                // Java's producer hears of the new leader first, and its next batches overtake its retries.
                let mut leaders = USUAL_LEADERS.map(|id| if id == leader { 1 } else { id });
                leaders[0] = leader;
                self.behind_pause(follower, |side| side.elect(leaders));
            }
            Fault::ElectionOfPaused => {
                let leaders = USUAL_LEADERS.map(|id| if id == leader { follower } else { id });
                self.behind_pause(follower, |side| side.elect(leaders));
            }
            Fault::Stop => {
                self.behind_pause(follower, |side| side.cluster[leader].signal("TERM"));
                self.cluster[leader].wait();
            }
            Fault::Kill => self.behind_pause(follower, |side| side.cluster[leader].kill()),
            Fault::PreferredElections => self.restore(),
        }
        self.await_clients()?;
        if self.cluster[leader].pid().is_none() {
            self.broker.start(&mut self.cluster[leader]);
        }
        await_brokers(&self.cluster)
    }

    fn behind_pause(&mut self, follower: i32, act: impl FnOnce(&mut Self)) {
        self.cluster[follower].signal("STOP");
        sleep(PAUSE_BEFORE);
        act(self);
        sleep(PAUSE_AFTER);
        self.cluster[follower].signal("CONT");
    }

    fn restore(&self) {
        let mut connection = self.connect();
        wait_until("all replicas are in sync", || {
            let metadata = connection.metadata(None).expect("node 1 responds");
            let mut rows = metadata.topics.iter().flat_map(|topic| &topic.partitions);
            rows.all(|row| row.isr_nodes.len() == row.replica_nodes.len())
        });
        self.elect(USUAL_LEADERS);
    }

    /// Node 1 is next among the replicas, so a successor has what its leader has written.
    fn elect(&self, leaders: Leaders) {
        let mut connection = self.connect();
        let partitions = (0..).zip(leaders).map(|(partition_index, leader)| {
            let mut replicas = vec![1, 2, 3];
            replicas.sort_by_key(|id| *id != leader);
            ReassignablePartition { partition_index, replicas: Some(replicas) }
        });
        let partitions = Vec::from_iter(partitions);
        let replicated = CLIENTS.into_iter().filter(|client| client.copies != Copies::Only);
        let topics = replicated
            .map(|client| ReassignableTopic { name: client.topic.into(), partitions: partitions.clone() });
        let reassignment =
            AlterPartitionReassignmentsRequest { topics: topics.collect(), ..Default::default() };
        assert_eq!(connection.call_highest(&reassignment).expect("node 1 responds").error_code, 0);
        let election = ElectLeadersRequest { topic_partitions: None, ..Default::default() };
        wait_until(&format!("the leaders are {leaders:?}"), || {
            assert_eq!(connection.call_highest(&election).expect("node 1 responds").error_code, 0);
            let metadata = connection.metadata(None).expect("node 1 responds");
            let mut rows = metadata.topics.iter().flat_map(|topic| &topic.partitions);
            rows.all(|row| {
                row.replica_nodes.len() == 1 || row.leader_id == leaders[row.partition_index as usize]
            })
        });
    }

    fn connect(&self) -> Connection {
        Connection::connect(self.cluster[1].address(), "duplicates", Duration::from_secs(30))
            .expect("node 1 runs")
    }

    /// Waits until each client has finished a few rounds of the partitions without a backlog.
    fn await_clients(&self) -> Result<(), String> {
        let targets = Vec::from_iter(self.clients.iter().map(|client| client.commits() + 4));
        let has_stopped_node = self.cluster.ids().any(|id| self.cluster[id].pid().is_none());
        for ((client, target), Client { name, copies, .. }) in self.clients.iter().zip(targets).zip(CLIENTS) {
            if has_stopped_node && copies == Copies::Only {
                continue;
            }
            poll(CATCH_UP_MAX, || (client.commits() >= target).then_some(())).ok_or_else(|| {
                format!("{name} stalls in {:?}", self.phases.last().and_then(|(_, it)| *it))
            })?;
        }
        Ok(())
    }
}

fn await_brokers(cluster: &Cluster) -> Result<(), String> {
    let is_up = |address| {
        let Some(mut connection) = cluster.connect(address) else { return false };
        connection.metadata(None).is_ok_and(|metadata| metadata.brokers.len() == 3)
    };
    poll(START_MAX, || cluster.brokers().into_iter().all(is_up).then_some(()))
        .ok_or_else(|| "a broker does not start".to_owned())
}

/// Counts each record in the phase in which it was sent. Losing an acknowledged one is an error, unless only
/// the leader had it.
fn counts_of(
    result: &ProgramResult,
    promised: Copies,
    phases: &[(Instant, Phase)],
) -> Result<BTreeMap<Phase, Counts>, String> {
    let mut sent = Vec::new();
    let mut acknowledged = BTreeSet::new();
    let mut copies = BTreeMap::new();
    // A client's values ascend, and each partition is drained in the order of its log.
    let mut highest = BTreeMap::new();
    let mut overtaken = BTreeMap::new();
    for (line, at) in result.printed.lines().zip(&result.printed_at) {
        match event(line) {
            Some(Event::Write { value, .. }) => {
                sent.push((value, phases.iter().rfind(|(from, _)| from <= at).and_then(|(_, phase)| *phase)));
            }
            Some(Event::Written { value, .. }) => _ = acknowledged.insert(value),
            Some(Event::Drained { partition, records }) => {
                for (_, value) in records {
                    *copies.entry(value).or_insert(0_usize) += 1;
                    let highest = highest.entry(partition).or_insert(value);
                    *overtaken.entry(value).or_insert(0) += usize::from(value < *highest);
                    *highest = value.max(*highest);
                }
            }
            _ => {}
        }
    }
    if promised != Copies::Leader
        && let Some(value) = acknowledged.iter().find(|value| !copies.contains_key(*value))
    {
        return Err(format!("the acknowledged record {value} was not read"));
    }
    let mut all = BTreeMap::<Phase, Counts>::new();
    for (value, phase) in sent {
        let counts = all.entry(phase).or_default();
        counts.duplicated += copies.get(&value).map_or(0, |count| count - 1);
        counts.reordered += overtaken.get(&value).unwrap_or(&0);
        counts.failed += usize::from(!acknowledged.contains(&value));
    }
    Ok(all)
}
