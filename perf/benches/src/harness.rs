//! A shard in a test harness, with one topic whose logs are opened in a real directory. After that there is
//! no I/O: turns run as in the event loop, appends complete at once, and responses are counted and dropped.
//!
//! Invariant: the harness does not allocate while it passes frames, so all counted allocations are the
//! shard's.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use broker::budget::Budget;
use broker::machine::Machine;
use broker::messages::client::ANONYMOUS;
use broker::messages::effect::Effect;
use broker::messages::ids::PartitionKey;
use broker::messages::mesh::{Mesh, MetadataUpdate};
use broker::node::found::FoundPartitions;
use broker::node::replica_counts::ReplicaCounts;
use broker::node::shared::Shared;
use broker::node::{Identity, Listener, ListenerKind, LogDir};
use broker::report::{Report, ReportRequest};
use broker::timing::trace::TurnEnd;
use broker::{ConnId, CoreId, Effects, Event, ListenerId, Shard, turn};
use bytes::BytesMut;
use metadata::access::Acl;
use metadata::cluster::{Broker, Endpoint};
use metadata::config::Props;
use metadata::config::static_config::StaticConfig;
use metadata::controller;
use metadata::image::{Image, Provenance};
use metadata::records::Record;
use metadata::replay::Replay;
use metadata::topics::{LeaderRecovery, Partition};
use protocol::client::fetch::{FetchPartition, FetchRequest, FetchTopic};
use protocol::client::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use protocol::client::share_fetch::{self, ShareFetchRequest};
use protocol::compress::Scratch;
use protocol::enums::{AclOperation, AclPermissionType, PatternType, ResourceType};
use protocol::header::put_request_header;
use protocol::records::BatchBuilder;
use protocol::{
    ApiKey, BrokerEpoch, BrokerId, LeaderEpoch, Mono, Now, Offset, PartitionIndex, Rng, Timestamp, Uuid,
};
use storage::LogConfig;
use storage::jobs::disk::StdDisk;

const TOPIC: Uuid = Uuid([7; 16]);
const LEADER_EPOCH: LeaderEpoch = LeaderEpoch(0);
const ID: BrokerId = BrokerId(1);
const PRODUCE_VERSION: i16 = 13;
const FETCH_VERSION: i16 = 17;

/// Counts the shard's effects.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct EffectCounts {
    /// Response bytes, without file ranges.
    pub sent_bytes: u64,
    pub appends: u64,
    /// The buffers of all appends.
    pub buffers: u64,
    /// The file ranges of all responses.
    pub ranges: u64,
    /// The ranges of log data that were sent from the in-memory log tail instead of from a file.
    pub tail_ranges: u64,
    pub jobs: u64,
    pub turns: u64,
}

pub struct Harness {
    shard: Shard,
    replay: Replay,
    metadata_offset: Offset,
    now: Now,
    events: Vec<Event>,
    effects: Effects,
    list: Vec<Effect>,
    pub counts: EffectCounts,
    dir: PathBuf,
}

impl Harness {
    /// Creates a shard that leads all partitions of one topic and has accepted `connections` connections.
    #[must_use]
    pub fn new(partitions: i32, connections: u64) -> Self {
        Self::with_acls(partitions, connections, 0)
    }

    /// Like `new`, and enables the authorizer unless `acls_count` is 0. One ACL lets the clients write to the
    /// topic.
    #[must_use]
    pub fn with_acls(partitions: i32, connections: u64, acls_count: u32) -> Self {
        static COUNT: AtomicU32 = AtomicU32::new(0);
        let number = COUNT.fetch_add(1, Ordering::Relaxed);
        let dir = std::env::temp_dir().join(format!("corelog-bench-{}-{number}", std::process::id()));
        std::fs::create_dir_all(&dir).expect("the temporary folder can be written");
        let now = Now { mono: Mono(1_000_000_000), wall: Timestamp(1_700_000_000_000) };
        let mut harness = Self {
            shard: Shard::new(CoreId(0), Arc::new(identity(&dir, acls_count > 0)), Rng::new(1)),
            replay: Replay::new(Image::empty()),
            metadata_offset: Offset::ZERO,
            now,
            events: Vec::with_capacity(1024),
            effects: Effects::default(),
            list: Vec::with_capacity(4096),
            counts: EffectCounts::default(),
            dir,
        };
        harness.publish(partitions, acls_count);
        let address = SocketAddr::from(([127, 0, 0, 1], 50_000));
        for connection in 0..connections {
            harness.push(Event::Accepted { conn: ConnId(connection), listener: ListenerId(0), address });
        }
        harness.run();
        harness
    }

    fn publish(&mut self, partitions: i32, acls_count: u32) {
        let mut records = vec![
            Record::FeatureLevel { name: "metadata.version".to_owned(), level: 32 },
            Record::RegisterBroker(Arc::new(broker())),
            Record::Topic { name: "bench".into(), id: TOPIC },
        ];
        records.extend((0..partitions).map(|index| Record::Partition {
            topic: TOPIC,
            index: PartitionIndex(index),
            partition: Arc::new(partition()),
        }));
        records.extend((0..acls_count).map(acl));
        self.apply(&records);
    }

    /// Publishes these metadata records to the shard, and runs the steps that apply them.
    pub fn apply(&mut self, records: &[Record]) {
        self.push_metadata(records);
        self.run();
        while self.shard.deadline() <= self.now.mono {
            self.run_turn(true);
        }
    }

    /// Does the quorum's part of a metadata change, and queues the result for the next turn.
    pub fn push_metadata(&mut self, records: &[Record]) {
        let replay = &mut self.replay;
        for record in records {
            replay.apply(record).expect("the records are consistent");
        }
        let offset = self.metadata_offset.plus(records.len() as i64);
        self.metadata_offset = offset;
        replay.advance(Provenance { last: offset, epoch: LeaderEpoch(1), timestamp: self.now.wall });
        let (image, delta) = replay.publish().expect("there is something to publish");
        let published = Arc::new(MetadataUpdate { image: Arc::new(image), delta, offset });
        self.push(Event::Mesh { from: CoreId(1), message: Mesh::MetadataPublished(published) });
    }

    /// Queues an event for the next turn.
    pub fn push(&mut self, event: Event) {
        self.events.push(event);
    }

    /// Queues a request frame for the next turn.
    pub fn push_frame(&mut self, connection: u64, frame: BytesMut) {
        self.events.push(Event::Frame { conn: ConnId(connection), frame });
    }

    /// Requests a report on `partitions` partitions, as the admin plane does. Returns how many it covers.
    #[must_use]
    pub fn report_partitions(&self, partitions: i32) -> usize {
        let key = |index| PartitionKey { topic: TOPIC, partition: PartitionIndex(index) };
        let question = ReportRequest::Partitions((0..partitions).map(key).collect());
        match self.shard.report(&question) {
            Some(Report::Partitions(partitions)) => partitions.len(),
            _ => 0,
        }
    }

    /// The share-partitions in memory.
    #[must_use]
    pub fn share_partitions_count(&self) -> u64 {
        match self.shard.report(&ReportRequest::Core) {
            Some(Report::Core(report)) => report.shard.map_or(0, |shard| shard.share.partitions),
            _ => 0,
        }
    }

    /// Runs passes until no event is pending, and ends the turn. Each clock read takes a nanosecond, so that
    /// the stages of a request are counted as in a node.
    pub fn run(&mut self) {
        self.run_turn(false);
    }

    #[inline(never)]
    fn run_turn(&mut self, mut has_steps: bool) {
        let began = self.now.mono;
        let mut budget = Budget::new(began);
        while std::mem::take(&mut has_steps) || !self.events.is_empty() {
            let now = self.now;
            let clock = || {
                self.now.mono.0 += 1;
                self.now.mono
            };
            turn::run_pass(&mut self.shard, now, &mut self.events, &mut self.effects, &mut budget, clock);
            self.counts.turns += 1;
            std::mem::swap(&mut self.list, &mut self.effects.list);
            let mut list = std::mem::take(&mut self.list);
            for effect in list.drain(..) {
                self.perform(effect);
            }
            self.list = list;
            self.effects.clear();
        }
        let sending = self.now.mono;
        self.now.mono.0 += 1;
        self.shard.on_turn_end(&TurnEnd { began, sending, now: self.now, backlogs: &[] }, &mut self.effects);
    }

    fn perform(&mut self, effect: Effect) {
        match effect {
            Effect::Send { len, .. } => self.counts.sent_bytes += u64::from(len),
            Effect::SendFile { copy: Some(_), .. } => self.counts.tail_ranges += 1,
            Effect::SendFile { .. } => self.counts.ranges += 1,
            Effect::Append { token, file, mut buffers, .. } => {
                // As in the event loop: only an open segment counts as cached.
                file.get(&StdDisk).expect("the segment can be created");
                self.counts.appends += 1;
                self.counts.buffers += buffers.len() as u64;
                // The event loop also returns the buffer list empty.
                buffers.clear();
                self.events.push(Event::Appended { token, result: Ok(()), buffers });
            }
            Effect::Sync { token, .. } => self.events.push(Event::Synced { token, result: Ok(()) }),
            Effect::Job { job, .. } => {
                self.counts.jobs += 1;
                self.events.push(Event::Job(job(&StdDisk, &mut Scratch::new())));
            }
            Effect::Drain { conn } | Effect::Flush { conn } => self.events.push(Event::Drained { conn }),
            Effect::Close { conn } => panic!("connection {conn:?} is closed"),
            Effect::Fatal(reason) => panic!("{reason}"),
            _ => {}
        }
    }
}

impl Drop for Harness {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.dir);
    }
}

/// Builds a batch of `records` records, each with a value of `value_size` bytes.
#[must_use]
pub fn batch(records: usize, value_size: usize) -> Vec<u8> {
    let mut builder = BatchBuilder::new(Offset::ZERO);
    let value = vec![b'x'; value_size];
    for _ in 0..records {
        builder.append(Timestamp(1_700_000_000_000), None, Some(&value), []);
    }
    builder.finish()
}

/// Encodes a Produce request with one batch, without the size prefix.
#[must_use]
pub fn produce(partition: i32, batch: &[u8]) -> Vec<u8> {
    let partition_data = vec![PartitionProduceData { index: partition, records: Some(batch.into()) }];
    let topic_data =
        vec![TopicProduceData { topic_id: TOPIC, partition_data, ..TopicProduceData::default() }];
    let request = ProduceRequest { transactional_id: None, acks: -1, timeout_ms: 30_000, topic_data };
    let mut frame = Vec::new();
    put_request_header(&mut frame, ApiKey::Produce, PRODUCE_VERSION, 1, Some("bench"))
        .expect("the client id fits");
    request.encode(&mut frame, PRODUCE_VERSION).expect("the version has these fields");
    frame
}

/// A ShareFetch of partition 0 that opens a session.
#[must_use]
pub fn share_fetch(group: &str) -> Vec<u8> {
    let topics = vec![share_fetch::FetchTopic { topic_id: TOPIC, partitions: vec![Default::default()] }];
    let group_id = Some(group.into());
    let member_id = Some("m".into());
    let request = ShareFetchRequest { group_id, member_id, max_records: 1, topics, ..Default::default() };
    let mut frame = Vec::new();
    put_request_header(&mut frame, ApiKey::ShareFetch, 2, 1, Some("bench")).expect("the client id fits");
    request.encode(&mut frame, 2).expect("the version has these fields");
    frame
}

/// Encodes a sessionless Fetch of one partition. It does not wait if the partition has records.
#[must_use]
pub fn fetch(partition: i32, offset: i64, max_bytes: i32) -> Vec<u8> {
    let partitions = vec![FetchPartition {
        partition,
        fetch_offset: offset,
        partition_max_bytes: max_bytes,
        ..FetchPartition::default()
    }];
    let request = FetchRequest {
        max_wait_ms: 500,
        min_bytes: 1,
        max_bytes,
        session_epoch: -1,
        topics: vec![FetchTopic { topic_id: TOPIC, partitions, ..FetchTopic::default() }],
        ..FetchRequest::default()
    };
    let mut frame = Vec::new();
    put_request_header(&mut frame, ApiKey::Fetch, FETCH_VERSION, 1, Some("bench"))
        .expect("the client id fits");
    request.encode(&mut frame, FETCH_VERSION).expect("the version has these fields");
    frame
}

/// Returns `count` copies of `frame` that share one allocation, as in a connection's receive buffer.
#[must_use]
pub fn receive_buffer(frame: &[u8], count: usize) -> Vec<BytesMut> {
    let mut buffer = BytesMut::with_capacity(frame.len() * count);
    for _ in 0..count {
        buffer.extend_from_slice(frame);
    }
    (0..count).map(|_| buffer.split_to(frame.len())).collect()
}

/// The registration of the harness's broker.
#[must_use]
pub fn broker() -> Broker {
    Broker {
        id: ID,
        epoch: BrokerEpoch(1),
        incarnation: Uuid([1; 16]),
        endpoints: vec![Endpoint {
            listener: "PLAINTEXT".to_owned(),
            host: "localhost".to_owned(),
            port: 9092,
            security_protocol: 0,
        }],
        features: Vec::new(),
        rack: None,
        fenced: false,
        in_controlled_shutdown: false,
        log_dirs: Vec::new(),
        cordoned: None,
        migrating_zk: false,
    }
}

/// A partition whose only replica is on the harness's broker.
#[must_use]
pub fn partition() -> Partition {
    Partition {
        replicas: vec![ID],
        directories: vec![Uuid([2; 16])],
        isr: vec![ID],
        removing: Vec::new(),
        adding: Vec::new(),
        elr: Vec::new(),
        last_known_elr: Vec::new(),
        leader: ID,
        leader_epoch: LEADER_EPOCH,
        partition_epoch: 0,
        recovery: LeaderRecovery::Recovered,
    }
}

/// Literal and prefixed ACLs of a thousand users, every tenth of them for the clients' own principal.
fn acl(number: u32) -> Record {
    let acl = Acl {
        resource_type: ResourceType::Topic.code(),
        resource_name: if number == 0 { "bench".to_owned() } else { format!("topic-{number}") },
        pattern_type: if number % 3 == 1 { PatternType::Prefixed } else { PatternType::Literal }.code(),
        principal: if number.is_multiple_of(10) {
            ANONYMOUS.to_owned()
        } else {
            format!("User:{}", number % 1_000)
        },
        host: "*".to_owned(),
        operation: AclOperation::Write.code(),
        permission: AclPermissionType::Allow.code(),
    };
    Record::Acl { id: Uuid(u128::from(number).to_be_bytes()), acl: Arc::new(acl) }
}

fn identity(dir: &Path, has_authorizer: bool) -> Identity {
    let mut props: Props = [
        ("node.id", "1"),
        ("process.roles", "broker,controller"),
        ("listeners", "PLAINTEXT://127.0.0.1:9092,CONTROLLER://127.0.0.1:9093"),
        ("controller.listener.names", "CONTROLLER"),
        ("controller.quorum.voters", "1@127.0.0.1:9093"),
    ]
    .iter()
    .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()))
    .collect();
    props.insert("log.dirs".to_owned(), dir.display().to_string());
    if has_authorizer {
        props.insert("authorizer.class.name".to_owned(), metadata::authorizer::CLASS.to_owned());
    }
    let (config, _) = StaticConfig::load(props).expect("the configs are valid");
    let listener = |name: &str, kind, port| Listener {
        protocol: metadata::config::listener::SecurityProtocol::Plaintext,
        name: name.to_owned(),
        kind,
        advertised: Some(("localhost".to_owned(), port)),
    };
    Identity {
        shared: Shared::new(1, Default::default(), ReplicaCounts::new(1, &FoundPartitions::default())),
        secret_seed: Default::default(),
        id: ID,
        cluster: "bench".to_owned(),
        listeners: vec![
            listener("PLAINTEXT", ListenerKind::Broker, 9092),
            listener("CONTROLLER", ListenerKind::Controller, 9093),
        ],
        dirs: vec![LogDir::new(dir.to_path_buf(), Uuid([2; 16]), &storage::jobs::dir::LogDir::default())],
        shards: 1,
        found: FoundPartitions::default(),
        memory_bytes: 8 << 30,
        producers_max: 1 << 20,
        tail_size_max: 8 << 20,
        takes_telemetry: false,
        incarnation: Uuid([1; 16]),
        controller_incarnation: Uuid([3; 16]),
        previous_epoch: BrokerEpoch::NONE,
        metadata_dir: dir.join("__cluster_metadata-0"),
        metadata_restarted: None,
        metadata_log: LogConfig::default(),
        snapshot_bytes_max: 1 << 20,
        snapshot_interval_ms: 3_600_000,
        raft: raft::RaftConfig::controller(ID, Uuid([2; 16]), "bench"),
        controller: controller::Settings::new(
            Arc::new(config.clone()),
            ID,
            "bench".to_owned(),
            vec![ID],
            Vec::new(),
        ),
        slices: broker::node::Slices::DEFAULT,
        config,
    }
}
