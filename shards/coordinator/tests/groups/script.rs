//! A test host for one coordinator, driven by a script with one command per line. The outputs are printed
//! below each command.
//!
//! `NAME VERB GROUP key=value ...` sends a request from client NAME, with the member id and generation of its
//! last response. `id=` and `gen=` override them, `v=` is the version, `as=` an instance id, and `reason=`
//! the KIP-800 reason.
//! - `join`: `speaks=range+sticky`, `type=`, `topics=a+b` with `owns=t:0+1` and its generation `since=`, or
//!   `says=text`, `session=`, `rebalance=` in milliseconds
//! - `sync`: `NAME=assignment ...`, where `t:0+1` is a consumer protocol assignment
//! - `heartbeat`, `leave` (`NAME ...` for others too)
//! - `commit`: `topic:partition=offset ...`, `metadata=`, `retention=`; `fetch` (`stable=yes`), `drop`:
//!   `topic:partition ...`
//! - `send` commits in a transaction: `producer=`, `topic:partition=offset ...`
//! - `describe`, `delete`, `list`
//! - of KIP-848: `beat` and `show`, see `consumer.rs`
//!
//! Host commands: `end PRODUCER commit` or `abort` writes a marker; `wait MS`; `hold` leaves writes
//! uncommitted until `commit`, or until `fail` rolls them back; `restart` reloads the committed log; `slow`
//! delays jobs until `compute`, and `compute newest` finishes only the newest job; `forget TOPIC` deletes a
//! topic; `topic NAME COUNT` creates a topic or adds partitions.

use std::collections::BTreeMap;

use coordinator::groups::World;
use coordinator::messages::{Kind, Marker, Output, Request, Response, Write};
use coordinator::settings::{GroupSettings, Migration, Settings, Slices, StreamsSettings, Timing};
use coordinator::topics::{Names, Topic, TopicChanges, Topics};
use coordinator::work::Work;
use coordinator::{GroupFilter, Groups, Record, messages};
use expect_test::Expect;
use protocol::client::consumer_group_heartbeat::ConsumerGroupHeartbeatResponse;
use protocol::client::consumer_protocol_assignment::{self, ConsumerProtocolAssignment};
use protocol::client::consumer_protocol_subscription::{ConsumerProtocolSubscription, TopicPartition};
use protocol::client::heartbeat::HeartbeatRequest;
use protocol::client::join_group::{JoinGroupRequest, JoinGroupRequestProtocol};
use protocol::client::leave_group::{LeaveGroupRequest, MemberIdentity};
use protocol::client::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use protocol::client::offset_delete::{
    OffsetDeleteRequest, OffsetDeleteRequestPartition, OffsetDeleteRequestTopic,
};
use protocol::client::offset_fetch::{OffsetFetchRequestGroup, OffsetFetchRequestTopics};
use protocol::client::sync_group::{SyncGroupRequest, SyncGroupRequestAssignment};
use protocol::client::txn_offset_commit::{
    TxnOffsetCommitRequest, TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use protocol::{ErrorCode, Mono, Now, ProducerEpoch, ProducerId, Rng, Timestamp, Uuid};

use crate::short::short;

/// Runs a script and compares its output.
pub fn check(script: &str, expected: &Expect) {
    let mut host = Host::new(1);
    for line in script.lines().map(str::trim).filter(|line| !line.is_empty()) {
        host.run(line);
    }
    expected.assert_eq(&host.shown());
}

/// Encodes a consumer protocol assignment.
fn assignment_of(topic: &str, partitions: &str) -> Vec<u8> {
    let assigned = consumer_protocol_assignment::TopicPartition {
        topic: topic.to_owned().into(),
        partitions: partitions.split('+').map(|index| index.parse().expect("a partition")).collect(),
    };
    let assignment = ConsumerProtocolAssignment { assigned_partitions: vec![assigned], user_data: None };
    let mut bytes = vec![0, 0];
    assignment.encode(&mut bytes, 0).expect("it fits");
    bytes
}

/// An entry of a partition's log.
#[derive(Clone, Debug)]
pub enum Entry {
    Record(Record),
    Transactional(ProducerId, Record),
    End(ProducerId, bool),
}

impl Entry {
    pub fn of(write: Write) -> Vec<Self> {
        match write.kind {
            Kind::Plain => write.records.into_iter().map(Self::Record).collect(),
            Kind::Transactional(producer, _) => {
                write.records.into_iter().map(|record| Self::Transactional(producer, record)).collect()
            }
            Kind::Marker(marker) => vec![Self::End(marker.producer_id, marker.is_committed)],
        }
    }

    pub fn record(&self) -> Option<&Record> {
        match self {
            Self::Record(record) | Self::Transactional(_, record) => Some(record),
            Self::End(..) => None,
        }
    }

    pub fn replay(self, groups: &mut Groups) {
        match self {
            Self::Record(record) => groups.replay(record),
            Self::Transactional(producer, record) => groups.replay_in_transaction(producer, record),
            Self::End(producer, is_committed) => groups.end_transaction(producer, is_committed),
        }
    }
}

pub struct Host {
    pub groups: Groups,
    pub now: Now,
    pub settings: Settings,
    pub group_settings: GroupSettings,
    /// All responses, oldest first.
    pub responses: Vec<Response>,
    /// The requests to the share coordinator that are in flight.
    pub share_requests: Vec<(u64, coordinator::share_state::Request)>,
    pub topics: AllTopics,
    /// The committed records.
    pub log: Vec<Entry>,
    uncommitted: Vec<Write>,
    is_held: bool,
    /// The jobs delayed by `slow`.
    slow: Option<Vec<Work>>,
    /// The client and group of each request, by request id.
    requesters: Vec<(String, String)>,
    pub responded: Vec<bool>,
    /// The member id and generation, by client and group.
    members: BTreeMap<(String, String), (String, i32)>,
    text: String,
    /// The log messages, with their fields.
    pub logged: Vec<String>,
}

/// Test topics, whose ids are derived from their names. A topic that the script has not created exists too,
/// with four partitions.
#[derive(Default)]
pub struct AllTopics {
    made: BTreeMap<String, i32>,
    version: u64,
    changes: TopicChanges,
    /// How often a topic was looked up by its name, or a partition's racks were.
    pub lookups_count: std::cell::Cell<usize>,
}

impl Topics for AllTopics {
    fn named(&self, name: &str) -> Option<Topic> {
        self.lookups_count.update(|count| count + 1);
        let mut id = [0; 16];
        for (byte, letter) in id.iter_mut().zip(name.bytes()) {
            *byte = letter;
        }
        let partitions = self.made.get(name).copied().unwrap_or(4);
        (partitions > 0).then(|| Topic { id: Uuid(id), name: name.to_owned(), partitions })
    }

    fn with_id(&self, id: Uuid) -> Option<Topic> {
        let name = String::from_utf8(id.0.iter().copied().filter(|byte| *byte != 0).collect()).ok()?;
        self.named(&name)
    }

    fn names(&self) -> Names {
        let names: Vec<_> = self.made.keys().filter(|name| self.named(name).is_some()).cloned().collect();
        Names::new(move || names.clone())
    }

    fn racks(&self, _: Uuid, _: i32) -> Vec<String> {
        self.lookups_count.update(|count| count + 1);
        Vec::new()
    }

    fn version(&self) -> u64 {
        self.version
    }

    fn changes(&self) -> &TopicChanges {
        &self.changes
    }
}

const TIMING: Timing =
    Timing { session_timeout_ms: 45_000, heartbeat_interval_ms: 5_000, assignment_interval_ms: 1_000 };

pub fn group_settings() -> GroupSettings {
    GroupSettings {
        consumer: TIMING,
        share: TIMING,
        streams: StreamsSettings {
            timing: Timing { assignment_interval_ms: 0, ..TIMING },
            initial_rebalance_delay_ms: 0,
            standbys_count: 0,
            rack_aware_tags: [].into(),
            task_offset_interval_ms: 0,
            acceptable_recovery_lag: 0,
        },
    }
}

impl Host {
    /// An empty coordinator, with the clock at ten seconds.
    pub fn new(seed: u64) -> Self {
        let settings = Settings {
            session_timeout_ms_min: 6_000,
            session_timeout_ms_max: 1_800_000,
            members_count_max: 100,
            initial_rebalance_delay_ms: 3_000,
            offset_metadata_size_max: 10,
            offsets_retention_ms: 1_000_000,
            offsets_check_interval_ms: 600_000,
            is_consumer_protocol_on: true,
            consumer_members_count_max: 100,
            consumer_assignors: vec!["uniform".to_owned(), "range".to_owned()],
            consumer_migration: Migration::Both,
            consumer_regex_refresh_interval_ms: 600_000,
            share_members_count_max: 3,
            streams_members_count_max: 100,
            slices: Slices::DEFAULT,
        };
        let mut host = Self {
            groups: Groups::new(Rng::new(seed)),
            now: Now { mono: Mono(10_000_000_000), wall: Timestamp(10_000) },
            settings,
            group_settings: group_settings(),
            responses: Vec::new(),
            share_requests: Vec::new(),
            topics: AllTopics::default(),
            log: Vec::new(),
            uncommitted: Vec::new(),
            is_held: false,
            slow: None,
            requesters: Vec::new(),
            responded: Vec::new(),
            members: BTreeMap::new(),
            text: String::new(),
            logged: Vec::new(),
        };
        host.act(|groups, world, out| groups.loaded(world, out));
        host
    }

    /// The output so far, with the UUIDs in member ids replaced by numbers.
    pub fn shown(&self) -> String {
        Self::numbered(self.text.clone())
    }

    /// Runs one command per line and returns their output.
    pub fn run_all(&mut self, script: &str) -> String {
        let from = self.text.len();
        script.lines().for_each(|line| self.run(line.trim()));
        Self::numbered(self.text[from..].to_owned())
    }

    /// Replaces the random parts of member ids by numbers.
    pub fn numbered(mut text: String) -> String {
        let is_uuid = |part: &str| {
            part.len() == 36
                && part.char_indices().all(|(at, c)| match at {
                    8 | 13 | 18 | 23 => c == '-',
                    _ => c.is_ascii_hexdigit(),
                })
        };
        let mut count = 0;
        let mut at = 0;
        while at + 36 <= text.len() {
            match text.get(at..at + 36) {
                Some(part) if is_uuid(part) => {
                    count += 1;
                    let part = part.to_owned();
                    text = text.replace(&part, &count.to_string());
                }
                _ => at += 1,
            }
        }
        text
    }

    /// Runs an event on the coordinator and applies its outputs.
    pub fn act(&mut self, event: impl FnOnce(&mut Groups, &World<'_>, &mut Vec<Output>)) {
        let mut works = self.handle(event);
        if let Some(slow) = &mut self.slow {
            slow.append(&mut works);
        }
        while let Some(work) = works.pop() {
            let computed = work.run();
            works.extend(self.handle(|groups, world, out| groups.computed(world, computed, out)));
        }
    }

    /// Runs an event on the coordinator and returns the jobs that it starts.
    fn handle(&mut self, event: impl FnOnce(&mut Groups, &World<'_>, &mut Vec<Output>)) -> Vec<Work> {
        let mut works = Vec::new();
        let mut out = Vec::new();
        let group_settings = |_: &str| self.group_settings.clone();
        let world = World {
            now: self.now,
            retention_time: self.now.wall,
            topics: &self.topics,
            settings: &self.settings,
            group_settings: &group_settings,
        };
        event(&mut self.groups, &world, &mut out);
        for output in out {
            match output {
                Output::Write(write) => {
                    let of = match write.kind {
                        Kind::Plain => String::new(),
                        Kind::Transactional(producer, _) => format!("in {} ", producer.0),
                        Kind::Marker(marker) => {
                            self.text += &format!("  write {}\n", short(&marker));
                            String::new()
                        }
                    };
                    for record in &write.records {
                        self.text += &format!("  write {of}{}\n", short(record));
                    }
                    self.uncommitted.push(write);
                }
                Output::Response(request_id, response) => self.on_response(request_id.0, &response),
                Output::Compute(work) => works.push(*work),
                Output::Log(event) => self.logged.push(event.to_string()),
                Output::ShareState(number, request) => self.share_requests.push((number, request)),
                Output::WriteMarker(_) | Output::Prune(_) => {
                    unreachable!("not from a group")
                }
            }
        }
        if !self.is_held {
            self.commit();
        }
        works
    }

    fn commit(&mut self) {
        if let Some(last) = self.uncommitted.last() {
            self.groups.committed(last.id, usize::MAX);
        }
        self.log.extend(self.uncommitted.drain(..).flat_map(Entry::of));
    }

    fn on_response(&mut self, request_id: u64, response: &Response) {
        let request_id = usize::try_from(request_id).expect("it is an index");
        assert!(!std::mem::replace(&mut self.responded[request_id], true), "a request gets one response");
        let (name, group) = self.requesters[request_id].clone();
        self.responses.push(response.clone());
        if let Response::Join(join) = response
            && !join.member_id.is_empty()
        {
            let member = (join.member_id.to_string(), join.generation_id);
            self.members.insert((name.clone(), group.clone()), member);
        }
        if let Response::ConsumerHeartbeat(beat) = response
            && let Some(id) = &beat.member_id
        {
            self.members.insert((name.clone(), group), (id.to_string(), beat.member_epoch));
        }
        self.text += &format!("  {name}: {}\n", short(response));
    }

    /// Sends a request from the named client.
    pub fn send_request(&mut self, name: &str, version: i16, request: Request) {
        let request_id = messages::RequestId(self.requesters.len() as u64);
        self.requesters.push((name.to_owned(), request.group().unwrap_or_default().to_owned()));
        self.responded.push(false);
        let client =
            messages::Client { version, id: name.to_owned(), host: format!("/{name}"), describable: None };
        self.act(|groups, world, out| groups.request(world, request_id, &client, request, out));
    }

    /// Runs a command and returns the last line of its output.
    pub fn last_line(&mut self, command: &str) -> String {
        self.run_all(command).lines().last().unwrap_or_default().trim().to_owned()
    }

    /// The type of each committed record from that index on, with a minus before a tombstone.
    pub fn record_types(&self, from: usize) -> Vec<i16> {
        let records = self.log[from..].iter().filter_map(Entry::record).map(|record| {
            let mut key = Vec::new();
            let has_value = record.encode(&mut key, &mut Vec::new()).expect("it fits");
            i16::from(key[1]) * if has_value { 1 } else { -1 }
        });
        records.collect()
    }

    /// Reloads the coordinator from a compacted log: the newest record of each key is encoded, decoded, and
    /// replayed in random order.
    pub fn restart_compacted(&mut self, rng: &mut Rng) {
        let mut newest = BTreeMap::new();
        for record in self.log.iter().filter_map(Entry::record) {
            let mut key = Vec::new();
            let mut value = Vec::new();
            let has_value = record.encode(&mut key, &mut value).expect("it fits");
            newest.insert(key, has_value.then_some(value));
        }
        let decode =
            |(key, value): (Vec<u8>, Option<Vec<u8>>)| Record::decode(&key, value.as_deref()).ok()?;
        self.log = newest.into_iter().map(|it| Entry::Record(decode(it).expect("it is readable"))).collect();
        self.log.sort_by_cached_key(|_| rng.next_u64());
        self.restart();
    }

    /// Advances the clock and fires the timers.
    pub fn wait(&mut self, ms: u64) {
        let end = Mono(self.now.mono.0 + ms * 1_000_000);
        loop {
            let next = self.groups.deadline().max(self.now.mono).min(end);
            let passed_ms = (next.0 - self.now.mono.0) / 1_000_000;
            self.now.mono = next;
            self.now.wall.0 += passed_ms as i64;
            self.act(|groups, world, out| groups.tick(world, out));
            if next == end && self.groups.deadline() > end {
                break;
            }
        }
    }

    /// Runs one command.
    pub fn run(&mut self, line: &str) {
        self.text += &format!("{line}\n");
        let words: Vec<&str> = line.split_whitespace().collect();
        match words[..] {
            ["wait", ms] => self.wait(ms.parse().expect("a number")),
            ["hold"] => self.is_held = true,
            ["commit"] => {
                self.is_held = false;
                self.commit();
            }
            ["fail"] => {
                self.is_held = false;
                if let Some(first) = self.uncommitted.first().map(|write| write.id) {
                    self.uncommitted.clear();
                    let mut rejected = Vec::new();
                    self.act(|groups, world, out| rejected = groups.on_rollback(world, first, out));
                    for request_id in rejected {
                        let error_code = ErrorCode::NotCoordinator.code();
                        let response = ConsumerGroupHeartbeatResponse { error_code, ..Default::default() };
                        self.on_response(request_id.0, &Response::ConsumerHeartbeat(response));
                    }
                }
            }
            ["slow"] => self.slow = Some(Vec::new()),
            ["compute"] => {
                for work in self.slow.take().unwrap_or_default() {
                    let computed = work.run();
                    self.act(|groups, world, out| groups.computed(world, computed, out));
                }
            }
            ["compute", "newest"] => {
                let work = self.slow.as_mut().and_then(Vec::pop).expect("a job waits");
                self.act(|groups, world, out| groups.computed(world, work.run(), out));
            }
            ["restart"] => self.restart(),
            ["end", producer, how] => {
                let marker = Marker {
                    producer_id: ProducerId(producer.parse().expect("a number")),
                    producer_epoch: ProducerEpoch(1),
                    coordinator_epoch: 0,
                    is_committed: how == "commit",
                    transaction_version: 2,
                };
                self.send_request("coordinator", 0, Request::WriteMarker(marker));
            }
            ["forget", topic] => {
                let Some(topic) = self.topics.named(topic) else { return };
                self.topics.made.insert(topic.name.clone(), 0);
                self.topics.version += 1;
                self.topics.changes.record(self.topics.version, &topic.name);
                self.topics.changes.names_version = self.topics.version;
                self.act(|groups, world, out| groups.on_topics_deleted(world, &[topic], out));
            }
            ["topic", name, count] => {
                let count = count.parse().expect("a number");
                self.topics.version += 1;
                if self.topics.made.insert(name.to_owned(), count).unwrap_or(0).min(count) == 0 {
                    self.topics.changes.names_version = self.topics.version;
                }
                self.topics.changes.record(self.topics.version, name);
            }
            [name, verb, group, ref rest @ ..] => self.command(name, verb, group, rest),
            _ => panic!("no command: {line}"),
        }
    }

    /// Reloads the coordinator from the committed records.
    fn restart(&mut self) {
        // A new seed for each restart avoids repeating member ids.
        self.groups = Groups::new(Rng::new(2 + self.requesters.len() as u64));
        for entry in self.log.clone() {
            entry.replay(&mut self.groups);
        }
        self.uncommitted.clear();
        self.responded.fill(true);
        self.share_requests.clear();
        self.act(|groups, world, out| groups.loaded(world, out));
    }

    fn member(&self, name: &str, group: &str) -> (String, i32) {
        let unknown = (String::new(), -1);
        self.members.get(&(name.to_owned(), group.to_owned())).cloned().unwrap_or(unknown)
    }

    fn command(&mut self, name: &str, verb: &str, group: &str, words: &[&str]) {
        let get = |key: &str| words.iter().find_map(|word| word.strip_prefix(key)?.strip_prefix('='));
        let number = |key: &str, otherwise: i32| get(key).map_or(otherwise, |n| n.parse().expect("a number"));
        let (member_id, generation) = self.member(name, group);
        let member_id = get("id").map_or(member_id, str::to_owned);
        let generation = number("gen", generation);
        let instance_id = get("as").map(|id| id.to_owned().into());
        let reason: Option<std::borrow::Cow<'static, str>> = get("reason").map(|text| text.to_owned().into());
        let group_id = group.to_owned().into();
        let version = |newest: i32| i16::try_from(number("v", newest)).expect("a version");
        const KEYS: [&str; 13] = [
            "reason=",
            "producer=",
            "stable=",
            "id=",
            "gen=",
            "as=",
            "v=",
            "metadata=",
            "retention=",
            "type=",
            "name=",
            "states=",
            "types=",
        ];
        let others = words.iter().filter(|word| !KEYS.iter().any(|key| word.starts_with(key)));
        // `topic:partition=number`
        let partitions = others.clone().filter_map(|word| {
            let (position, offset) = word.split_once('=').unwrap_or((word, "0"));
            let (topic, partition) = position.split_once(':')?;
            let partition: i32 = partition.parse().expect("a partition");
            Some((topic.to_owned(), partition, offset.parse::<i64>().expect("an offset")))
        });
        match verb {
            "join" => {
                let owned = get("owns").and_then(|owned| owned.split_once(':'));
                let owned = owned.map(|(topic, partitions)| TopicPartition {
                    topic: topic.to_owned().into(),
                    partitions: partitions
                        .split('+')
                        .map(|index| index.parse().expect("a partition"))
                        .collect(),
                });
                let subscription_version: i16 =
                    if get("since").is_some() { 2 } else { owned.is_some().into() };
                let subscription = ConsumerProtocolSubscription {
                    owned_partitions: owned.into_iter().collect(),
                    generation_id: number("since", -1),
                    topics: get("topics")
                        .into_iter()
                        .flat_map(|all| all.split('+'))
                        .map(Into::into)
                        .collect(),
                    ..ConsumerProtocolSubscription::default()
                };
                let mut declared = subscription_version.to_be_bytes().to_vec();
                subscription.encode(&mut declared, subscription_version).expect("it fits");
                let declared = get("says").map_or(declared, |text| text.as_bytes().to_vec());
                let protocols = get("speaks").unwrap_or("range").split('+').filter(|name| !name.is_empty());
                let session_timeout_ms = number("session", 10_000);
                let request = JoinGroupRequest {
                    group_id,
                    session_timeout_ms,
                    rebalance_timeout_ms: number("rebalance", 30_000),
                    member_id: member_id.into(),
                    group_instance_id: instance_id,
                    protocol_type: get("type").unwrap_or("consumer").to_owned().into(),
                    protocols: protocols
                        .map(|name| JoinGroupRequestProtocol {
                            name: name.to_owned().into(),
                            metadata: declared.clone().into(),
                        })
                        .collect(),
                    reason: reason.clone(),
                };
                self.send_request(name, version(9), Request::Join(request));
            }
            "sync" => {
                let assignments = others.filter_map(|word| {
                    let (of, assignment) = word.split_once('=')?;
                    let assignment = assignment.split_once(':').map_or_else(
                        || assignment.as_bytes().to_vec(),
                        |(topic, partitions)| assignment_of(topic, partitions),
                    );
                    Some(SyncGroupRequestAssignment {
                        member_id: self.member(of, group).0.into(),
                        assignment: assignment.into(),
                    })
                });
                let version = version(5);
                let declared = |key, otherwise: &str| {
                    (version >= 5).then(|| get(key).unwrap_or(otherwise).to_owned().into())
                };
                let request = SyncGroupRequest {
                    group_id,
                    generation_id: generation,
                    member_id: member_id.into(),
                    group_instance_id: instance_id,
                    protocol_type: declared("type", "consumer"),
                    protocol_name: declared("name", "range"),
                    assignments: assignments.collect(),
                };
                self.send_request(name, version, Request::Sync(request));
            }
            "heartbeat" => {
                let request = HeartbeatRequest {
                    group_id,
                    generation_id: generation,
                    member_id: member_id.into(),
                    group_instance_id: instance_id,
                };
                self.send_request(name, version(4), Request::Heartbeat(request));
            }
            "leave" => {
                let identity = |member_id: String, group_instance_id| MemberIdentity {
                    member_id: member_id.into(),
                    group_instance_id,
                    reason: reason.clone(),
                };
                let mut members = vec![identity(member_id.clone(), instance_id)];
                members.extend(others.map(|of| identity(self.member(of, group).0, None)));
                let mut request = LeaveGroupRequest { group_id, members, ..LeaveGroupRequest::default() };
                if version(5) < 3 {
                    request.members.clear();
                    request.member_id = member_id.into();
                }
                self.members.remove(&(name.to_owned(), group.to_owned()));
                self.send_request(name, version(5), Request::Leave(request));
            }
            "commit" => {
                let metadata = get("metadata").unwrap_or_default();
                let topics =
                    partitions.map(|(topic, partition_index, committed_offset)| OffsetCommitRequestTopic {
                        name: topic.into(),
                        topic_id: Uuid::ZERO,
                        partitions: vec![OffsetCommitRequestPartition {
                            partition_index,
                            committed_offset,
                            committed_leader_epoch: -1,
                            committed_metadata: Some(metadata.to_owned().into()),
                        }],
                    });
                let request = OffsetCommitRequest {
                    group_id,
                    generation_id_or_member_epoch: generation,
                    member_id: member_id.into(),
                    group_instance_id: instance_id,
                    retention_time_ms: number("retention", -1).into(),
                    topics: topics.collect(),
                };
                self.send_request(name, version(9), Request::Commit(request));
            }
            "send" => {
                let topics = partitions.map(|(topic, partition_index, committed_offset)| {
                    TxnOffsetCommitRequestTopic {
                        name: topic.into(),
                        topic_id: Uuid::ZERO,
                        partitions: vec![TxnOffsetCommitRequestPartition {
                            partition_index,
                            committed_offset,
                            committed_leader_epoch: -1,
                            committed_metadata: get("metadata").map(|text| text.to_owned().into()),
                        }],
                    }
                });
                let request = TxnOffsetCommitRequest {
                    transactional_id: name.to_owned().into(),
                    group_id,
                    producer_id: number("producer", 7).into(),
                    producer_epoch: 0,
                    generation_id_or_member_epoch: generation,
                    member_id: member_id.into(),
                    group_instance_id: instance_id,
                    topics: topics.collect(),
                };
                self.send_request(name, version(5), Request::CommitInTransaction(request));
            }
            "fetch" => {
                let topics: Vec<_> = partitions
                    .map(|(topic, partition, _)| OffsetFetchRequestTopics {
                        name: topic.into(),
                        topic_id: Uuid::ZERO,
                        partition_indexes: vec![partition],
                    })
                    .collect();
                let topics = (!topics.is_empty()).then_some(topics);
                let group = OffsetFetchRequestGroup { group_id, member_id: None, member_epoch: -1, topics };
                self.send_request(
                    name,
                    version(9),
                    Request::Fetch { group, require_stable: get("stable").is_some() },
                );
            }
            "drop" => {
                let topics = partitions.map(|(topic, partition_index, _)| OffsetDeleteRequestTopic {
                    name: topic.into(),
                    partitions: vec![OffsetDeleteRequestPartition { partition_index }],
                });
                let request = OffsetDeleteRequest { group_id, topics: topics.collect() };
                self.send_request(name, 0, Request::DeleteOffsets(request));
            }
            "describe" => self.send_request(name, version(6), Request::Describe(group.to_owned())),
            "delete" => self.send_request(name, version(3), Request::Delete(group.to_owned())),
            "list" => {
                let all = |key| get(key).into_iter().flat_map(|all| all.split('+')).collect::<Vec<_>>();
                let filter = GroupFilter::new(&all("states"), &all("types"));
                self.send_request(name, version(5), Request::List(filter));
            }
            "beat" => {
                let request = crate::consumer::heartbeat(name, group, (member_id, generation), get);
                self.send_request(name, version(1), Request::ConsumerHeartbeat(request));
            }
            "show" => self.send_request(name, version(1), Request::ConsumerDescribe(group.to_owned())),
            _ => panic!("no verb: {verb}"),
        }
    }
}
