//! A test host for one coordinator, driven by a script with one command per line. The outputs are printed
//! below each command.
//!
//! `NAME VERB ID key=value ...` sends a request from client NAME, with the producer id and epoch of its last
//! response. `producer=` and `epoch=` override them, and `v=` is the version.
//! - `init`: `timeout=`, `2pc`, `keep`; `again` sends the current producer id and epoch
//! - `add`, `verify`: `topic:partition ...`, of a topic also several partitions (`1+2`) or none
//! - `commit`, `abort`
//! - `describe`; `list` (of all ids): `states=a+b`, `producers=1+2`, `age=`
//!
//! Host commands: `wait MS`; `hold` leaves writes uncommitted until `let`, or until `fail` rolls them back;
//! `lag` delays markers until `mark`; `restart` reloads the committed log; `version N` finalizes
//! `transaction.version`.

use std::cell::Cell;
use std::collections::BTreeMap;

use coordinator::messages::{self, PendingMarker, Write};
use coordinator::transactions::state::Transaction;
use coordinator::transactions::{Output, Record, Request, Response, Settings, Transactions, World};
use expect_test::Expect;
use protocol::client::add_partitions_to_txn::{AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction};
use protocol::client::end_txn::EndTxnRequest;
use protocol::client::init_producer_id::InitProducerIdRequest;
use protocol::client::list_transactions::ListTransactionsRequest;
use protocol::{ErrorCode, Mono, Now, ProducerEpoch, ProducerId, Timestamp};

use crate::short::short;

/// Runs a script and compares its output.
pub fn check(script: &str, expected: &Expect) {
    let mut host = Host::new();
    for line in script.lines().map(str::trim).filter(|line| !line.is_empty()) {
        host.run(line);
    }
    expected.assert_eq(&host.text);
}

pub struct Host {
    pub transactions: Transactions,
    pub now: Now,
    pub settings: Settings,
    /// The committed records.
    pub log: Vec<Record>,
    uncommitted: Vec<Write<Record>>,
    is_held: bool,
    /// The markers to write once `has_lag` is false.
    pending_markers: Vec<PendingMarker>,
    has_lag: bool,
    next_producer: i64,
    /// The client of each request, by request id.
    requesters: Vec<String>,
    /// The producer id and epoch that each client last received.
    producers: BTreeMap<String, (i64, i16)>,
    pub text: String,
    /// The log events, one a line.
    pub logged: String,
}

/// Formats a record's state, producer and partitions.
fn shown(record: &Record) -> String {
    let Record::Transaction(key, value, _) = record;
    let id = &key.transactional_id;
    let Some(held) = value.clone().and_then(Transaction::from_value) else { return format!("{id} gone") };
    let mut text = format!("{id} {:?} {}/{}", held.state, held.producer_id.0, held.producer_epoch.0);
    for (topic, partitions) in &held.partitions {
        for partition in partitions {
            text += &format!(" {topic}:{partition}");
        }
    }
    for (what, id) in [("was", held.previous_producer_id), ("next", held.next_producer_id)] {
        if id != held.producer_id && id != ProducerId::NONE {
            text += &format!(" {what} {}", id.0);
        }
    }
    text
}

/// The defaults of Kafka 4.4, with shorter intervals.
pub fn settings() -> Settings {
    Settings {
        slice_count: coordinator::settings::Slices::DEFAULT.step_count,
        timeout_ms_max: 900_000,
        id_expiration_ms: 1_000_000,
        abort_interval_ms: 10_000,
        expiration_interval_ms: 600_000,
        is_two_phase_on: false,
        version: 2,
    }
}

impl Host {
    /// An empty coordinator, with the clock at ten seconds.
    pub fn new() -> Self {
        let mut host = Self {
            transactions: Transactions::new(),
            now: Now { mono: Mono(10_000_000_000), wall: Timestamp(10_000) },
            settings: settings(),
            log: Vec::new(),
            uncommitted: Vec::new(),
            is_held: false,
            pending_markers: Vec::new(),
            has_lag: false,
            next_producer: 1000,
            requesters: Vec::new(),
            producers: BTreeMap::new(),
            text: String::new(),
            logged: String::new(),
        };
        host.act(|transactions, world, out| transactions.loaded(world, out));
        host
    }

    /// Runs an event on the coordinator and applies its outputs.
    pub fn act(&mut self, event: impl FnOnce(&mut Transactions, &World<'_>, &mut Vec<Output>)) {
        let fresh_producer_id = Cell::new(Some(ProducerId(self.next_producer)));
        let world = World {
            now: self.now,
            retention_time: self.now.wall,
            settings: &self.settings,
            fresh_producer_id: &fresh_producer_id,
        };
        let mut out = Vec::new();
        event(&mut self.transactions, &world, &mut out);
        if fresh_producer_id.get().is_none() {
            self.next_producer += 1;
        }
        for output in out {
            match output {
                Output::Write(write) => {
                    for record in &write.records {
                        self.text += &format!("  write {}\n", shown(record));
                    }
                    self.uncommitted.push(write);
                }
                Output::Response(request_id, response) => self.on_response(request_id.0, &response),
                Output::WriteMarker(pending) => {
                    let marker = pending.decision;
                    self.text += &format!(
                        "  owe {}:{} the {} of {}/{} v={}\n",
                        pending.topic,
                        pending.partition,
                        if marker.is_committed { "commit" } else { "abort" },
                        marker.producer_id.0,
                        marker.producer_epoch.0,
                        marker.transaction_version,
                    );
                    self.pending_markers.push(pending);
                }
                Output::Log(event) => self.logged += &format!("{event}\n"),
                other => unreachable!("not from transactions: {other:?}"),
            }
        }
        if !self.is_held {
            self.commit();
        }
    }

    fn commit(&mut self) {
        if let Some(last) = self.uncommitted.last() {
            self.transactions.committed(last.id);
        }
        self.log.extend(self.uncommitted.drain(..).flat_map(|write| write.records));
        if !self.has_lag {
            for pending in std::mem::take(&mut self.pending_markers) {
                self.act(|transactions, world, out| {
                    transactions.on_marker_written(world, pending.number, out)
                });
            }
        }
    }

    fn on_response(&mut self, request_id: u64, response: &Response) {
        let name = self.requesters[usize::try_from(request_id).expect("it is an index")].clone();
        let reported = match response {
            Response::InitProducer(init) => (init.producer_id, init.producer_epoch),
            Response::EndTransaction(end) => (end.producer_id, end.producer_epoch),
            _ => (-1, -1),
        };
        if reported.0 >= 0 {
            self.producers.insert(name.clone(), reported);
        }
        let error = |code: i16| ErrorCode::try_from(code).expect("a code that Kafka has").name();
        let identity =
            |code: i16, (id, epoch)| if code == 0 { format!("{id}/{epoch}") } else { error(code).into() };
        let shown = match response {
            Response::InitProducer(init) => identity(init.error_code, reported),
            Response::EndTransaction(end) => identity(end.error_code, reported),
            Response::AddPartitions(added) => {
                let topics = added.topic_results.iter().flat_map(|topic| {
                    topic.results_by_partition.iter().map(|row| {
                        let code = error(row.partition_error_code);
                        format!("{}:{} {code}", topic.name, row.partition_index)
                    })
                });
                topics.collect::<Vec<_>>().join(", ")
            }
            Response::Resolve(Ok(resolutions)) => format!("{resolutions:?}"),
            response => short(response),
        };
        self.text += &format!("  {name}: {shown}\n");
    }

    fn send_request(&mut self, name: &str, version: i16, request: Request) {
        let request_id = messages::RequestId(self.requesters.len() as u64);
        self.requesters.push(name.to_owned());
        let client =
            messages::Client { version, id: name.to_owned(), host: format!("/{name}"), describable: None };
        self.act(|transactions, world, out| transactions.request(world, request_id, &client, request, out));
    }

    /// Advances the clock and fires the timers.
    fn wait(&mut self, ms: u64) {
        let end = Mono(self.now.mono.0 + ms * 1_000_000);
        loop {
            let next = self.transactions.deadline().max(self.now.mono).min(end);
            let passed_ms = (next.0 - self.now.mono.0) / 1_000_000;
            self.now.mono = next;
            self.now.wall.0 += passed_ms as i64;
            self.act(|transactions, world, out| transactions.tick(world, out));
            if next == end && self.transactions.deadline() > end {
                break;
            }
        }
    }

    /// Reloads the coordinator from the committed records.
    fn restart(&mut self) {
        self.transactions = Transactions::new();
        for record in self.log.clone() {
            self.transactions.replay(record);
        }
        self.uncommitted.clear();
        self.pending_markers.clear();
        self.act(|transactions, world, out| transactions.loaded(world, out));
    }

    /// Runs one command.
    pub fn run(&mut self, line: &str) {
        self.text += &format!("{line}\n");
        let words: Vec<&str> = line.split_whitespace().collect();
        match words[..] {
            ["wait", ms] => self.wait(ms.parse().expect("a number")),
            ["hold"] => self.is_held = true,
            ["let"] => {
                self.is_held = false;
                self.commit();
            }
            ["fail"] => {
                self.is_held = false;
                self.pending_markers.clear();
                if let Some(first) = self.uncommitted.first().map(|write| write.id) {
                    self.uncommitted.clear();
                    self.act(|transactions, world, out| transactions.on_rollback(world, first, out));
                }
            }
            ["lag"] => self.has_lag = true,
            ["mark"] => {
                self.has_lag = false;
                self.commit();
            }
            ["restart"] => self.restart(),
            ["version", number] => self.settings.version = number.parse().expect("a number"),
            [name, verb, id, ref rest @ ..] => self.command(name, verb, id, rest),
            _ => panic!("no command: {line}"),
        }
    }

    fn command(&mut self, name: &str, verb: &str, id: &str, words: &[&str]) {
        let get = |key: &str| words.iter().find_map(|word| word.strip_prefix(key)?.strip_prefix('='));
        let number = |key: &str, otherwise: i64| get(key).map_or(otherwise, |n| n.parse().expect("a number"));
        let short = |key: &str, otherwise: i16| number(key, otherwise.into()) as i16;
        let id = if id == "\"\"" { "" } else { id };
        let (producer_id, producer_epoch) = self.producers.get(name).copied().unwrap_or((-1, -1));
        let is_retry = words.contains(&"again");
        let (known_id, known_epoch) = if is_retry { (producer_id, producer_epoch) } else { (-1, -1) };
        match verb {
            "init" => {
                let request = InitProducerIdRequest {
                    transactional_id: Some(id.to_owned().into()),
                    transaction_timeout_ms: number("timeout", 60_000) as i32,
                    producer_id: number("producer", known_id),
                    producer_epoch: short("epoch", known_epoch),
                    enable2_pc: words.contains(&"2pc"),
                    keep_prepared_txn: words.contains(&"keep"),
                };
                self.send_request(name, short("v", 5), Request::InitProducer(request));
            }
            "add" | "verify" => {
                let positions = words.iter().filter_map(|word| word.split_once(':'));
                let topics = positions.map(|(topic, partition)| AddPartitionsToTxnTopic {
                    name: topic.to_owned().into(),
                    partitions: partition
                        .split_terminator('+')
                        .map(|one| one.parse().expect("a partition"))
                        .collect(),
                });
                let request = AddPartitionsToTxnTransaction {
                    transactional_id: id.to_owned().into(),
                    producer_id: number("producer", producer_id),
                    producer_epoch: short("epoch", producer_epoch),
                    verify_only: verb == "verify",
                    topics: topics.collect(),
                };
                self.send_request(name, short("v", 5), Request::AddPartitions(request));
            }
            "commit" | "abort" => {
                let request = EndTxnRequest {
                    transactional_id: id.to_owned().into(),
                    producer_id: number("producer", producer_id),
                    producer_epoch: short("epoch", producer_epoch),
                    committed: verb == "commit",
                };
                self.send_request(name, short("v", 5), Request::EndTransaction(request));
            }
            "describe" => self.send_request(name, 0, Request::DescribeTransaction(id.to_owned())),
            "resolve" => {
                let (topic, partition) =
                    words.iter().find_map(|word| word.split_once(':')).expect("a partition");
                let open = messages::OpenTransaction {
                    producer_id: ProducerId(number("producer", producer_id)),
                    producer_epoch: ProducerEpoch(short("epoch", producer_epoch)),
                    topic: topic.into(),
                    partition: partition.parse().expect("a partition"),
                };
                self.send_request(name, 0, Request::Resolve([open].into()));
            }
            "list" => {
                let all = |key| get(key).into_iter().flat_map(|all| all.split('+'));
                let request = ListTransactionsRequest {
                    state_filters: all("states").map(|name| name.to_owned().into()).collect(),
                    producer_id_filters: all("producers").map(|id| id.parse().expect("a number")).collect(),
                    duration_filter: number("age", -1),
                    transactional_id_pattern: None,
                };
                self.send_request(name, 2, Request::ListTransactions(request));
            }
            _ => panic!("no verb: {verb}"),
        }
    }
}
