//! Kafka and Corelog take turns on one log dir under a seeded workload. Each must report the topics, configs,
//! records, producers, transactions and groups that the other reported before it stopped.
//!
//! Both get the requests of the directory tests in `tests/sim`. Clients then continue (`traffic.rs`) through
//! the shutdown or kill. A turn is Kafka, Corelog, and Kafka again.

mod broker_process;
pub mod past;
#[allow(dead_code)]
#[path = "../../sim/tests/node/directories/seen.rs"]
mod seen;
#[allow(dead_code)]
#[path = "../../sim/tests/node/directories/tables.rs"]
mod tables;
mod traffic;
mod workload;

use crate::exchange::{Tail, dump_dirs};
use crate::host::Broker;
use crate::report::Report;
use broker_process::BrokerProcess;
use client::Connection;
use it::cluster::wait_until;
use it::node::Node;
use protocol::client::describe_groups::DescribeGroupsRequest;
use protocol::client::describe_transactions::DescribeTransactionsRequest;
use protocol::client::list_offsets::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};
use protocol::client::list_transactions::ListTransactionsRequest;
use protocol::client::metadata::MetadataRequest;
use protocol::header::{put_request_header, read_response_header};
use protocol::{Message, Reader, Request, Rng};
use seen::Peer;
use std::path::PathBuf;
use std::thread::sleep;
use std::time::{Duration, Instant, SystemTime};
use tables::Tables;
use traffic::Traffic;
use workload::Workload;

/// Members never expire and dead brokers are fenced quickly. Compaction, retention and metadata snapshots run
/// within seconds.
const SETTINGS: [(&str, &str); 15] = [
    ("broker.session.timeout.ms", "3000"),
    ("broker.heartbeat.interval.ms", "500"),
    ("group.consumer.session.timeout.ms", "1800000"),
    ("group.consumer.max.session.timeout.ms", "1800000"),
    ("offsets.topic.num.partitions", "2"),
    ("transaction.state.log.num.partitions", "2"),
    ("log.cleaner.backoff.ms", "200"),
    ("log.cleaner.dedupe.buffer.size", "2097152"),
    ("log.retention.check.interval.ms", "400"),
    ("log.flush.offset.checkpoint.interval.ms", "1000"),
    ("log.initial.task.delay.ms", "1000"),
    ("log.segment.delete.delay.ms", "4000"),
    ("metadata.log.max.record.bytes.between.snapshots", "8192"),
    ("num.network.threads", "1"),
    ("num.io.threads", "2"),
];

/// How each broker ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum End {
    Stop,
    /// Usually under traffic, and sometimes during shutdown or startup.
    Kill,
}

/// The plans of a `--full` run: command-line name, Kafka version, how brokers end, number of log dirs, and
/// turns per log dir.
const PLANS: [(&str, &str, End, u64, u32); 8] = [
    ("stop", "4.4.0", End::Stop, 1, 20),
    ("kill", "4.4.0", End::Kill, 10, 10),
    ("4.0", "4.0.0", End::Stop, 1, 2),
    ("4.0", "4.0.0", End::Kill, 1, 3),
    ("3.9", "3.9.1", End::Stop, 1, 2),
    ("3.9", "3.9.1", End::Kill, 1, 3),
    ("3.6", "3.6.2", End::Stop, 1, 2),
    ("3.6", "3.6.2", End::Kill, 1, 3),
];

/// A connection to Kafka or Corelog.
pub struct Client(Connection);

impl Client {
    fn at(node: &Node) -> Client {
        Client(
            Connection::connect(node.address(), "rounds", Duration::from_mins(1)).expect("the node serves"),
        )
    }

    fn partitions(&mut self) -> Vec<(String, i32)> {
        let response = self.round_trip(12, &MetadataRequest { topics: None, ..MetadataRequest::default() });
        let mut all = Vec::new();
        for topic in &response.topics {
            let name = topic.name.as_deref().expect("all are named");
            all.extend(topic.partitions.iter().map(|partition| (name.to_owned(), partition.partition_index)));
        }
        all
    }

    fn offset(&mut self, topic: &str, partition_index: i32, timestamp: i64) -> Option<i64> {
        let requested = ListOffsetsPartition { partition_index, current_leader_epoch: -1, timestamp };
        let topics = vec![ListOffsetsTopic { name: topic.into(), partitions: vec![requested] }];
        let response =
            self.round_trip(8, &ListOffsetsRequest { replica_id: -1, topics, ..Default::default() });
        let row = &response.topics[0].partitions[0];
        (row.error_code == 0).then_some(row.offset)
    }

    /// Waits until all partitions have leaders and all coordinators are loaded.
    fn wait_until_loaded(&mut self) {
        for (topic, index) in self.partitions() {
            wait_until(&format!("{topic}-{index} leads"), || self.offset(&topic, index, -1).is_some());
        }
        // One name for each partition of a coordinator's topic.
        let names = || vec!["a".into(), "b".into()];
        wait_until("coordinators are loaded", || {
            let groups =
                self.round_trip(5, &DescribeGroupsRequest { groups: names(), ..Default::default() }).groups;
            let ids = self.round_trip(0, &DescribeTransactionsRequest { transactional_ids: names() });
            let codes = ids.transaction_states.iter().map(|id| id.error_code);
            codes.chain(groups.iter().map(|group| group.error_code)).all(|code| !matches!(code, 14..=16))
        });
    }

    /// Kafka responds to EndTxn before the markers are written.
    fn wait_for_markers(&mut self) {
        wait_until("all markers are written", || {
            let all = self.round_trip(0, &ListTransactionsRequest::default());
            all.transaction_states.iter().all(|id| !id.transaction_state.starts_with("Prepare"))
        });
    }
}

impl Peer for Client {
    fn round_trip<'m, Q: Request<'m>>(&mut self, version: i16, request: &Q) -> Q::Response<'static> {
        let version = self.0.version(Q::KEY, version).expect("an older Kafka knows it too");
        let mut frame = Vec::new();
        put_request_header(&mut frame, Q::KEY, version, 1, Some("rounds")).expect("a small header");
        request.encode(&mut frame, version).expect("it can be encoded");
        self.0.send_frame(&frame).expect("the node listens");
        // The response buffer is leaked, which is acceptable in a test.
        let response = self.0.recv_frame().expect("a response").to_vec().leak();
        let mut reader = Reader::new(response);
        read_response_header(&mut reader, Q::KEY, version).expect("a header");
        Q::Response::decode(&mut reader, version).expect("an answer of that version")
    }
}

/// Runs the plans that are named, or all; without `--full` one turn of each. Returns how many checks failed.
pub fn run(only: &[&str], is_full: bool) -> u32 {
    let mut report = Report::new("rounds");
    let number = |name: &str| std::env::var(name).ok().map(|text| text.parse::<u64>().expect("a number"));
    let mut seeds = number("ROUNDS_SEED").unwrap_or(1)..;
    let mut runs = Vec::new();
    for (name, version, end, count, turns) in PLANS {
        if only.is_empty() || only.contains(&name) {
            let (count, turns) = if is_full { (count, turns) } else { (1, 1) };
            let count = number("ROUNDS_SEEDS").unwrap_or(count) as usize;
            runs.extend(seeds.by_ref().take(count).map(|seed| (version, end, seed, turns)));
        }
    }
    // Runs are concurrent, because a turn spends much of its time waiting.
    for runs in runs.chunks(number("ROUNDS_AT_ONCE").unwrap_or(2) as usize) {
        let spawn = |&(version, end, seed, turns)| {
            let title = format!("Kafka {version}, {end:?}, seed {seed}: {turns} turns");
            let thread = std::thread::Builder::new().name(title.clone());
            (title, thread.spawn(move || Directory::new(version, end, seed).turns(turns)).expect("a thread"))
        };
        for (title, thread) in runs.iter().map(spawn).collect::<Vec<_>>() {
            report.check(&title, || thread.join().unwrap_or_else(|_| Err("see above".to_owned())));
        }
    }
    report.close()
}

/// A log dir and its expected state.
struct Directory {
    node: Node,
    version: &'static str,
    end: End,
    rng: Rng,
    workload: Workload,
    /// `None` before the first start.
    traffic: Option<Traffic>,
    /// The queries sent to the previous broker, and their results.
    before: (Tables, Tables),
    /// How long the last start of Kafka and of Corelog took.
    starts: [Duration; 2],
    /// Copies of the files that Corelog wrote.
    copies: Vec<PathBuf>,
    rows: usize,
    recoveries: [usize; 2],
}

impl Directory {
    fn new(version: &'static str, end: End, seed: u64) -> Directory {
        let mut rng = Rng::new(seed);
        Directory {
            node: broker_process::format(version, &SETTINGS, version >= "3.9" && seed.is_multiple_of(2)),
            version,
            end,
            workload: Workload::new(Rng::new(rng.next_u64()), version >= "4"),
            rng,
            traffic: None,
            before: Default::default(),
            starts: [Duration::from_millis(50); 2],
            copies: Vec::new(),
            rows: 0,
            recoveries: [0; 2],
        }
    }

    fn turns(mut self, turns: u32) -> Result<String, String> {
        let began = Instant::now();
        for (number, side) in
            (0..=2 * turns).zip([Broker::Kafka(self.version), Broker::Corelog].into_iter().cycle())
        {
            self.run_broker(side, number).map_err(|why| format!("start {number}, of {side:?}: {why}"))?;
        }
        let tail = if self.end == End::Stop { Tail::Whole } else { Tail::MayBeTorn };
        let dumped = dump_dirs(&self.copies, tail, &[traffic::COMPACTED])?;
        let Traffic { steps, compacted, .. } = self.traffic.expect("it has run");
        let rows = self.rows;
        let [there, here] = self.recoveries;
        let seconds = began.elapsed().as_secs();
        if turns > 1 && (compacted == 0 || self.end == End::Kill && there.min(here) == 0) {
            return Err("no compaction or no recovery was seen, so nothing is shown of it".to_owned());
        }
        Ok(format!(
            "{rows} rows equal, {steps} steps kept, {compacted} records compacted away, lines of recovery {there} in Kafka and \
             {here} here, dump of {dumped}, {seconds} s"
        ))
    }

    /// Runs one broker from startup to exit.
    fn run_broker(&mut self, side: Broker, number: u32) -> Result<(), String> {
        let which = usize::from(side == Broker::Corelog);
        let since = SystemTime::now();
        if self.end == End::Kill && number > 0 && self.rng.one_in(if side == Broker::Corelog { 2 } else { 8 })
        {
            let _killed = BrokerProcess::start(side, &self.node, &format!("{number}-killed.log"));
            sleep(self.starts[which] * self.rng.below(100) as u32 / 100);
        }
        let mut running = BrokerProcess::start(side, &self.node, &format!("{number}.log"));
        self.starts[which] = running.wait_until_it_serves(&self.node);
        let broker = &mut Client::at(&self.node);
        let traffic = self.traffic.get_or_insert_with(|| {
            Workload::create_topics(broker);
            Traffic::new(Rng::new(self.rng.next_u64()), broker, self.version >= "4")
        });
        broker.wait_until_loaded();
        if side == Broker::Corelog && self.end == End::Kill && self.rng.one_in(3) {
            // Deletes and undeletes a topic, so that Kafka has to replay a metadata log that creates the same
            // topic id twice. Runs with clean shutdowns skip this, since undelete triggers log recovery.
            broker.0.delete_topic("small").expect("it is there");
            broker
                .0
                .create_topic("small", -1, -1, &[("corelog.undelete", "")])
                .expect("it has just been deleted");
            broker.wait_until_loaded();
        }
        if number > 0 {
            self.rows += compare(&self.before.1, &seen::tables(broker, &self.before.0, &[]))?;
            broker.wait_for_markers();
            if self.end == End::Kill && running.has_skipped_markers() {
                println!(
                    "start {number}: Kafka says that it has skipped markers; it is killed, and the book checked at the next start"
                );
                return Ok(());
            }
            traffic.check(broker);
        }

        // Kafka checkpoints log start offsets once a minute and at shutdown.
        let keeps_log_starts = side == Broker::Corelog || self.end == End::Stop;
        self.workload.run(broker, !keeps_log_starts);
        broker.wait_for_markers();
        let everything = everything(broker);
        self.before = (everything.clone(), seen::tables(broker, &everything, &[]));
        end_under_traffic(&mut running, self.end, traffic, broker, &mut self.rng);
        if keeps_log_starts {
            traffic.log_start_is_durable();
        }

        let data = self.node.data();
        let recoveries = running.recoveries();
        self.recoveries[which] += recoveries.len();
        if self.end == End::Stop && !(recoveries.is_empty() && data.join(".kafka_cleanshutdown").exists()) {
            return Err(format!("its start or its stop was not clean: {recoveries:#?}"));
        }
        if side == Broker::Corelog {
            let copy = self.node.folder().join(&number.to_string());
            broker_process::copy_written(&data, since, &copy);
            self.copies.push(copy);
        }
        let foreign = broker_process::foreign_names(&data);
        if foreign.is_empty() { Ok(()) } else { Err(format!("no names of Kafka's: {foreign:?}")) }
    }
}

fn end_under_traffic(
    running: &mut BrokerProcess,
    end: End,
    traffic: &mut Traffic,
    broker: &mut Client,
    rng: &mut Rng,
) {
    for _ in 0..20 + rng.below(60) {
        traffic.step_with_retries(broker);
        // Compaction and retention run on timers, so time has to pass.
        sleep(Duration::from_millis(8));
    }
    std::thread::scope(|scope| {
        scope.spawn(|| {
            const CONCURRENT_TRANSACTIONS: i16 = 51;
            while traffic.step(broker).err().is_none_or(|error| error.code() == Some(CONCURRENT_TRANSACTIONS))
            {
            }
        });
        sleep(Duration::from_micros(rng.below(50_000)));
        if end == End::Stop || rng.one_in(5) {
            running.terminate();
            let micros_max = 2_000 << rng.below(10);
            sleep(Duration::from_micros(rng.below(micros_max)));
        }
        if end == End::Kill {
            running.kill();
        }
        running.wait();
    });
}

/// Lists the partitions to compare, up to their current end offsets: all that `Traffic` does not use.
fn everything(broker: &mut Client) -> Tables {
    let mut all = Tables::default();
    for (name, index) in
        broker.partitions().into_iter().filter(|(name, _)| !name.starts_with(traffic::PREFIX))
    {
        let end = broker.offset(&name, index, -1).expect("the broker is the leader");
        all.add("records", format!("{name}\t{index}\t{end}"));
        if !name.starts_with("__") {
            all.add("offsets", format!("{name}\t{index}"));
        }
    }
    all.add("dynamic-configs", "BROKER\t1".to_owned());
    all
}

/// Returns the row count if the tables are equal. `Traffic` checks its own topics.
fn compare(before: &Tables, after: &Tables) -> Result<usize, String> {
    let [before, after] = [before, after].map(|tables| {
        let rows = tables.iter().flat_map(|(table, rows)| rows.iter().map(move |row| (table, row)));
        rows.filter(|(_, row)| !row.starts_with(traffic::PREFIX)).collect::<std::collections::BTreeSet<_>>()
    });
    let gone = before.difference(&after).map(|(table, row)| format!("\n- {table}: {row}"));
    let new = after.difference(&before).map(|(table, row)| format!("\n+ {table}: {row}"));
    if before == after { Ok(before.len()) } else { Err(gone.chain(new).collect()) }
}
