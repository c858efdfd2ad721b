//! Every API in every version that is served, on the listeners of clients and of the controller and on both
//! backends, with requests at the limits of the wire: strings of 32,767 bytes in every encoding, arrays of
//! repeated or distinct entries, up to the longest frame that is accepted, below long names or short ones,
//! truncated anywhere, pipelined with copies and other requests, on several connections. `bodies::limits`
//! makes them.
//!
//! Invariants: the node stays up, its memory stays within the request budget plus a margin, each request gets
//! one response in order or its connection closes, and a second client is served while a frame is in flight
//! and while it is handled.
//!
//! Each version is tested at one random limit, or at all with `LIMITS_FULL=1`. `LIMITS_SEED=7` sets the seed.
//! `LIMITS_ONLY="Fetch 4"` selects cases by name, including `mixture` and `longest`. `LIMITS_LOG=1` prints
//! each request's cost, with `--nocapture`.

use bodies::Tables;
use bodies::limits::{Known, Shape, Text, body, shapes};
use client::{Connection, FetchOptions, ProduceOptions};
use it::hostile::{BACKLOG, create_topic};
use it::node::Node;
use it::requests::versions;
use it::wire::{self, Outcome, frame, outcome};
use protocol::api::{ApiInfo, request_header_version};
use protocol::client::broker_heartbeat::BrokerHeartbeatRequest;
use protocol::client::broker_registration::{BrokerRegistrationRequest, Feature, Listener};
use protocol::client::find_coordinator::FindCoordinatorRequest;
use protocol::records::BatchBuilder;
use protocol::{ApiKey, Offset, Rng, Timestamp, Uuid};
use std::io::Write;
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::time::{Duration, Instant};

const MIB: usize = 1 << 20;
/// Both `queued.max.request.bytes` and `socket.request.max.bytes`.
const REQUESTS_SIZE_MAX: usize = 100 * MIB;
/// The memory allowed above the request budget, the fetch sessions and the idle level.
const MORE_SIZE_MAX: usize = 128 * MIB;
/// The fetch session cache of one shard. The Fetch cases fill it, and sessions outlive their connections.
const SESSIONS_SIZE_MAX: usize = 24 * MIB;
/// What one case may add: the request budget, 32 MiB of responses, and copies of the request being handled.
const GROWTH_SIZE_MAX: usize = REQUESTS_SIZE_MAX + 32 * MIB + 4 * PLAIN_SIZE_MAX;
/// The longest request that is not a Produce.
const PLAIN_SIZE_MAX: usize = 8 * MIB;
/// Allows for a debug build on a busy machine.
const WAIT_MAX: Duration = Duration::from_mins(2);
/// The CPU time that the node may use while the second client waits. The measured maximum under load is 63
/// ms.
const BUSY_MAX: Duration = Duration::from_secs(2);

const CLUSTER: &str = "MkU3OEVBNTcwNTJENDM2Qk";
/// A broker that is registered but never runs.
const STRANGER: i32 = 7;
/// The second client's topic. No request names it.
const NEIGHBOURS: &str = "neighbours";

const WORDS: [(&str, &str); 32] = [
    ("topicName", "t"),
    ("topicName", "t"),
    ("topicName", "no such"),
    ("topicName", "__cluster_metadata"),
    ("TopicName", "__cluster_metadata"),
    ("TopicName", "t"),
    ("ClusterId", CLUSTER),
    ("ResourceName", "t"),
    ("ResourceName", "1"),
    ("ResourceName", ""),
    ("Name", "t"),
    ("Name", "retention.ms"),
    ("Name", "leader.replication.throttled.replicas"),
    ("Name", "CONTROLLER"),
    ("Value", "100000000"),
    ("Value", "0:1,1:1"),
    ("Feature", "metadata.version"),
    ("Feature", "kraft.version"),
    ("EntityType", "user"),
    ("EntityType", "client-id"),
    ("EntityName", "u"),
    ("Key", "producer_byte_rate"),
    ("Host", "127.0.0.1"),
    ("ConfigurationKeys", "retention.ms"),
    ("groupId", "g"),
    ("MemberId", ""),
    ("ProtocolType", "consumer"),
    ("transactionalId", "x"),
    ("CoordinatorKeys", "g"),
    ("ClientSoftwareName", "c"),
    ("ClientSoftwareVersion", "1"),
    ("User", "u"),
];

struct Plan {
    seed: u64,
    is_full: bool,
    only: Option<String>,
    is_verbose: bool,
}

impl Plan {
    fn read() -> Plan {
        let word = |name: &str| std::env::var(name).ok();
        Plan {
            seed: word("LIMITS_SEED").map_or(1, |seed| seed.parse().expect("LIMITS_SEED is a number")),
            is_full: word("LIMITS_FULL").is_some(),
            only: word("LIMITS_ONLY"),
            is_verbose: word("LIMITS_LOG").is_some(),
        }
    }

    fn has(&self, name: &str) -> bool {
        self.only.as_deref().is_none_or(|only| name.starts_with(only))
    }
}

/// A well-behaved client that produces and fetches one record at a time.
struct Neighbour {
    connection: Connection,
    batch: Vec<u8>,
    served: i64,
}

impl Neighbour {
    fn of(node: &Node) -> Neighbour {
        let mut connection =
            Connection::connect(node.address(), "neighbour", WAIT_MAX).expect("the node listens");
        connection.create_topic(NEIGHBOURS, 1, 1, &[]).expect("a new topic");
        node_has_topic(node, NEIGHBOURS);
        Neighbour { connection, batch: batch(1), served: 0 }
    }

    fn is_served(&mut self, what: &str) {
        let produced = self.connection.produce(NEIGHBOURS, 0, &self.batch, &ProduceOptions::default());
        let produced = produced.unwrap_or_else(|e| panic!("the other client cannot produce: {e}; {what}"));
        assert_eq!(produced.base_offset, Offset(self.served), "{what}");
        let fetched = self.connection.fetch(NEIGHBOURS, 0, produced.base_offset, &FetchOptions::default());
        let fetched = fetched.unwrap_or_else(|e| panic!("the other client cannot fetch: {e}; {what}"));
        assert_eq!(fetched.records.len(), 1, "{what}");
        self.served += 1;
    }
}

fn node_has_topic(node: &Node, name: &str) {
    let end = Instant::now() + WAIT_MAX;
    while it::probe::end_offset(node.address(), name).is_none() {
        assert!(Instant::now() < end, "{name} is not led");
        std::thread::sleep(Duration::from_millis(5));
    }
}

/// Creates the coordinators' topics, since some requests fan out to all their partitions.
fn make_coordinators(connection: &mut Connection) {
    let end = Instant::now() + WAIT_MAX;
    for key_type in [0, 1] {
        let request =
            FindCoordinatorRequest { key_type, coordinator_keys: vec!["x".into()], ..Default::default() };
        while connection.call_highest(&request).expect("a response").coordinators[0].error_code != 0 {
            assert!(Instant::now() < end, "no coordinator is available");
            std::thread::sleep(Duration::from_millis(5));
        }
    }
}

fn batch(count: i64) -> Vec<u8> {
    let mut builder = BatchBuilder::new(Offset(0));
    let now = std::time::SystemTime::UNIX_EPOCH.elapsed().expect("after 1970").as_millis() as i64;
    (0..count).for_each(|n| builder.append(Timestamp(now + n), None, Some(b"value"), []));
    builder.finish()
}

/// A node, its well-behaved client, and its idle memory use.
struct StressTest<'a> {
    plan: &'a Plan,
    tables: &'a Tables,
    node: Node,
    neighbour: Neighbour,
    idle: u64,
    shards: usize,
}

/// An existing topic id and broker epoch for requests to use.
#[derive(Clone, Copy)]
struct Resources {
    topic: Uuid,
    epoch: i64,
}

/// The frames for one listener.
struct Attack {
    what: String,
    address: SocketAddr,
    frames: Vec<Vec<u8>>,
    /// How often each connection repeats the frames.
    copies: usize,
    connections: usize,
    /// Whether the client half-closes the connection after sending.
    is_finished: bool,
}

impl Attack {
    fn count(&self) -> usize {
        self.frames.len() * self.copies
    }
}

impl StressTest<'_> {
    fn begin<'a>(plan: &'a Plan, tables: &'a Tables, runtime: &str, shards: usize) -> StressTest<'a> {
        let queued = REQUESTS_SIZE_MAX.to_string();
        let shards_count = shards.to_string();
        let settings = [
            ("corelog.runtime", runtime),
            ("corelog.shards", &shards_count),
            ("queued.max.request.bytes", &queued),
            ("socket.request.max.bytes", &queued),
            ("group.min.session.timeout.ms", "50"),
            BACKLOG,
        ];
        let node = Node::up("limits", &[&settings[..], &it::node::SHARE_STATE_ON_ONE_NODE].concat());
        let mut neighbour = Neighbour::of(&node);
        make_coordinators(&mut neighbour.connection);
        neighbour.is_served("at first");
        let idle = node.resident_bytes();
        StressTest { plan, tables, node, neighbour, idle, shards }
    }

    /// Covers every API version that the listener advertises.
    fn attack_listener(&mut self, address: SocketAddr) {
        let name = if address == self.node.controller() { "controller" } else { "broker" };
        let mut connection = Connection::connect(address, "limits", WAIT_MAX).expect("the node listens");
        let listed = connection.versions().expect("it says what it serves").clone();
        let all = ApiKey::all().iter().filter_map(|info| Some((info, listed.range(info.key)?)));
        let versions_of = |(info, (min, max)): (&'static ApiInfo, (i16, i16))| {
            (min.max(info.min)..=max).map(|version| (info.key, version))
        };
        let all: Vec<(ApiKey, i16)> = all.flat_map(versions_of).collect();
        for &(key, version) in &all {
            let what = format!("{} {version}", key.name());
            if self.plan.has(&what) {
                self.attack_version(address, key, version, &format!("{what} at the {name}"));
            }
        }
        if self.plan.has("mixture") {
            self.attack_with_mixtures(address, &all);
        }
        if self.plan.has("longest") {
            self.attack_with_longest_frames(address);
        }
    }

    fn attack_version(&mut self, address: SocketAddr, key: ApiKey, version: i16, what: &str) {
        let is_controller = u64::from(address == self.node.controller());
        let place = (key.code() as u64) << 16 | (version as u64) << 8 | is_controller;
        let mut rng = Rng::new(self.plan.seed << 32 | place);
        let mut shapes = shapes(self.tables.request(key), version);
        if !self.plan.is_full {
            let one = rng.below(shapes.len() as u64) as usize;
            shapes = vec![shapes[one]];
        }
        let resources = self.restore();
        for shape in shapes {
            let largest = if key == ApiKey::Produce { REQUESTS_SIZE_MAX } else { PLAIN_SIZE_MAX };
            let size_max = match rng.below(4) {
                0 => largest - largest / 16,
                1 => MIB,
                _ => 64 << 10,
            };
            let mut frame = self.request(key, version, shape, size_max, resources, &mut rng);
            let is_cut = rng.one_in(8);
            if is_cut {
                frame.truncate(14 + rng.below(frame.len() as u64 - 14) as usize);
                let size = (frame.len() - 4) as u32;
                frame[..4].copy_from_slice(&size.to_be_bytes());
            }
            let most = (REQUESTS_SIZE_MAX / 2 / frame.len()).max(1) as u64;
            let copies = 1 + rng.below(most.min(8)) as usize;
            let connections = 1 + rng.below(most.min(4)) as usize;
            let cut = if is_cut { ", cut off" } else { "" };
            let what = format!("{what}: {shape:?}{cut}, {} bytes {copies} x {connections}", frame.len());
            let is_finished = rng.one_in(4);
            self.attack(&Attack { what, address, frames: vec![frame], copies, connections, is_finished });
        }
    }

    /// Pipelines requests of different APIs on one connection.
    fn attack_with_mixtures(&mut self, address: SocketAddr, listed: &[(ApiKey, i16)]) {
        let mut rng = Rng::new(self.plan.seed << 32 | u64::from(address == self.node.controller()));
        for round in 0..if self.plan.is_full { 300 } else { 15 } {
            let resources = self.restore();
            let mut frames = Vec::new();
            let mut names = Vec::new();
            for _ in 0..2 + rng.below(8) {
                let (key, version) = listed[rng.below(listed.len() as u64) as usize];
                let shapes = shapes(self.tables.request(key), version);
                let shape = shapes[rng.below(shapes.len() as u64) as usize];
                frames.push(self.request(key, version, shape, 32 << 10, resources, &mut rng));
                names.push(format!("{} {version} ({shape:?})", key.name()));
            }
            let what = format!("mixture {round} at {address}: {}", names.join(", "));
            let connections = 1 + rng.below(4) as usize;
            let is_finished = rng.one_in(4);
            self.attack(&Attack { what, address, frames, copies: 2, connections, is_finished });
        }
    }

    /// Each frame needs the whole request budget, so they are read one at a time.
    fn attack_with_longest_frames(&mut self, address: SocketAddr) {
        let head = [&[0, 18, 0, 0, 0, 0, 0, 0, 0xff, 0xff][..], &vec![7; REQUESTS_SIZE_MAX - 10]].concat();
        let what = format!("the longest frames that there are, at {address}");
        let frames = vec![frame(&head)];
        self.attack(&Attack { what, address, frames, copies: 2, connections: 3, is_finished: false });
    }

    /// Recreates the topic and the broker registration, which most requests need and an earlier request may
    /// have removed.
    fn restore(&mut self) -> Resources {
        let epoch = self.register_stranger();
        create_topic(self.node.address());
        let response = self.neighbour.connection.metadata(Some(&["t"])).expect("a response");
        let topic = response.topics[0].topic_id;
        Resources { topic, epoch }
    }

    /// Registers a broker, so that requests with its id pass the broker epoch check. Returns the epoch.
    fn register_stranger(&mut self) -> i64 {
        let names = ["metadata.version", "kraft.version", "transaction.version", "group.version"];
        let more = ["eligible.leader.replicas.version", "share.version", "streams.version"];
        let feature = |name: &&'static str| Feature {
            name: (*name).into(),
            min_supported_version: 0,
            max_supported_version: 1000,
        };
        let request = BrokerRegistrationRequest {
            broker_id: STRANGER,
            cluster_id: CLUSTER.into(),
            incarnation_id: Uuid([STRANGER as u8; 16]),
            listeners: vec![Listener {
                name: "PLAINTEXT".into(),
                host: "127.0.0.1".into(),
                port: 1,
                security_protocol: 0,
            }],
            features: names.iter().chain(&more).map(feature).collect(),
            log_dirs: vec![Uuid([STRANGER as u8; 16])],
            previous_broker_epoch: -1,
            ..Default::default()
        };
        let mut connection =
            Connection::connect(self.node.controller(), "stranger", WAIT_MAX).expect("the node listens");
        let broker_epoch = connection.call_highest(&request).expect("a response").broker_epoch;
        // An earlier request may have unfenced the broker, which must get no partitions.
        let fence = BrokerHeartbeatRequest {
            broker_id: STRANGER,
            broker_epoch,
            want_fence: true,
            ..Default::default()
        };
        connection.call_highest(&fence).expect("a response");
        broker_epoch
    }

    /// Builds a frame with correlation id 0, whose strings and arrays follow `shape`.
    fn request(
        &self,
        key: ApiKey,
        version: i16,
        shape: Shape<'_>,
        size_max: usize,
        resources: Resources,
        rng: &mut Rng,
    ) -> Vec<u8> {
        let bytes = [
            ("Records", batch(1)),
            ("Records", batch(1000)),
            ("RequestData", if key == ApiKey::Envelope { self.inner(resources, rng) } else { Vec::new() }),
            ("RequestPrincipal", b"\0\0\x05User\x0aANONYMOUS\0\0".to_vec()),
            ("ClientHostAddress", vec![127, 0, 0, 1]),
        ];
        let numbers = numbers(resources.epoch);
        let ids = [[0; 16], resources.topic.0, [STRANGER as u8; 16]];
        let known = Known { words: &WORDS, numbers: &numbers, bytes: &bytes, ids: &ids };
        let body = body(self.tables.request(key), version, shape, size_max, known, rng);
        // The client id gets the same length as the other strings.
        let client_id = match shape.outside {
            Text::Letters => vec![b'x'; i16::MAX as usize],
            Text::Wide => "\u{20ac}".repeat(i16::MAX as usize / 3).into_bytes(),
            Text::Broken => vec![0xff; i16::MAX as usize],
            Text::Known | Text::Numbered | Text::LongIds | Text::Any => b"c".to_vec(),
        };
        let head = [key.code().to_be_bytes(), version.to_be_bytes(), [0; 2], [0; 2]].concat();
        let size = (client_id.len() as u16).to_be_bytes();
        let tags = if request_header_version(key, version) == 2 { &[0][..] } else { &[] };
        frame(&[&head, &size[..], &client_id, tags, &body].concat())
    }

    /// Builds the request inside an Envelope, which is itself at a limit.
    fn inner(&self, resources: Resources, rng: &mut Rng) -> Vec<u8> {
        let forwarded: Vec<_> = ApiKey::all().iter().filter(|info| info.forwarded).collect();
        let info = forwarded[rng.below(forwarded.len() as u64) as usize];
        let (min, max) = info.controller.expect("the controller serves what is forwarded");
        let version = min + rng.below((max - min + 1) as u64) as i16;
        let shapes = shapes(self.tables.request(info.key), version);
        let shape = shapes[rng.below(shapes.len() as u64) as usize];
        self.request(info.key, version, shape, MIB, resources, rng).split_off(4)
    }

    fn attack(&mut self, attack: &Attack) {
        let what = &attack.what;
        let before = self.node.processor_time();
        let floor = self.node.resident_bytes().saturating_sub(self.idle) as usize;
        self.node.resident_bytes_peak();
        // Withholds the last byte, so that the first frame is in flight while the other client is served.
        let held_back = attack.frames[0].len() - 1;
        let mut streams = vec![wire::send(attack.address, &attack.frames[0][..held_back])];
        self.neighbour.is_served(what);
        let mut answered = 0;
        let mut closed = 0;
        let mut busy = Duration::ZERO;
        streams.extend((1..attack.connections).map(|_| wire::connect(attack.address)));
        std::thread::scope(|scope| {
            for (place, stream) in streams.iter().enumerate() {
                let mut sender = stream.try_clone().expect("a descriptor");
                sender.set_write_timeout(Some(WAIT_MAX)).expect("a socket option");
                let sent = if place == 0 { held_back } else { 0 };
                scope.spawn(move || send_rest(&mut sender, attack, sent));
            }
            let since = self.node.processor_time();
            self.neighbour.is_served(what);
            busy = self.node.processor_time() - since;
            for stream in &mut streams {
                let in_order = read_responses(stream, attack);
                answered += in_order;
                closed += usize::from(in_order <= attack.count());
            }
        });
        self.neighbour.is_served(what);
        let peak = self.node.resident_bytes_peak().saturating_sub(self.idle) as usize;
        if self.plan.is_verbose {
            let took = self.node.processor_time() - before;
            eprintln!(
                "{:>5} MiB {:>6} ms, {:>5} ms beside; {answered} answers, {closed} closed: {what}",
                peak / MIB,
                took.as_millis(),
                busy.as_millis(),
            );
        }
        // The full run has heavier requests, and a debug build is slower.
        let is_slow = self.plan.is_full || it::binary().parent().is_some_and(|dir| dir.ends_with("debug"));
        assert!(
            busy <= BUSY_MAX * if is_slow { 10 } else { 1 },
            "others have waited for {busy:?} of work; {what}"
        );
        let memory = format!("from {} to {} MiB above idle; {what}", floor / MIB, peak / MIB);
        assert!(peak <= floor + GROWTH_SIZE_MAX, "one case takes too much memory: {memory}");
        let peak_max = REQUESTS_SIZE_MAX + self.shards * SESSIONS_SIZE_MAX + MORE_SIZE_MAX;
        assert!(peak <= peak_max, "the node holds too much memory: {memory}");
    }
}

/// Sends the remaining bytes and a final ApiVersions. Writes fail if the broker closes the connection.
fn send_rest(stream: &mut TcpStream, attack: &Attack, from: usize) {
    let mut result = stream.write_all(&attack.frames[0][from..]);
    for id in 1..attack.count() {
        let frame = &attack.frames[id % attack.frames.len()];
        let head = [&frame[..8], &(id as u32).to_be_bytes()].concat();
        result = result.and_then(|()| stream.write_all(&head)).and_then(|()| stream.write_all(&frame[12..]));
    }
    result = result.and_then(|()| stream.write_all(&versions(attack.count() as i32)));
    if attack.is_finished {
        let _ = result.and_then(|()| stream.shutdown(Shutdown::Write));
    }
}

/// Counts the responses before any disconnect, and checks their order.
fn read_responses(stream: &mut TcpStream, attack: &Attack) -> usize {
    for id in 0..=attack.count() {
        match outcome(stream, Instant::now() + WAIT_MAX) {
            Outcome::Response(body) => assert_eq!(body[..4], (id as u32).to_be_bytes(), "{}", attack.what),
            Outcome::Closed => return id,
            Outcome::Silent => panic!("request {id} is neither answered nor refused; {}", attack.what),
        }
    }
    if attack.is_finished {
        assert_eq!(outcome(stream, Instant::now() + WAIT_MAX), Outcome::Closed, "{}", attack.what);
    }
    attack.count() + 1
}

/// Field values that ensure prompt responses and keep admin requests from harming the other client.
fn numbers(epoch: i64) -> [(&'static str, i64); 19] {
    [
        ("Acks", 1),
        ("Acks", -1),
        ("MaxWaitMs", 5),
        ("TimeoutMs", 1000),
        ("timeoutMs", 1000),
        ("SessionTimeoutMs", 60),
        ("RebalanceTimeoutMs", 60),
        ("BrokerId", i64::from(STRANGER)),
        ("BrokerEpoch", epoch),
        ("ControllerId", i64::from(STRANGER)),
        ("brokerId", -1),
        ("brokerId", 1),
        ("brokerId", i64::from(STRANGER)),
        ("ResourceType", 2),
        ("ResourceType", 4),
        ("ResourceType", 8),
        ("ResourceType", 16),
        ("ResourceType", 32),
        // The quota may apply to all clients, so it must be large.
        ("Value", 1e12_f64.to_bits() as i64),
    ]
}

fn run_stress_test(runtime: &str, shards: usize) {
    let plan = Plan::read();
    let tables = Tables::read();
    eprintln!("LIMITS_SEED={} on {runtime}", plan.seed);
    let mut stress = StressTest::begin(&plan, &tables, runtime, shards);
    for address in [stress.node.address(), stress.node.controller()] {
        stress.attack_listener(address);
    }
    let StressTest { mut node, neighbour, .. } = stress;
    assert!(node.stop().success());
    node.start();
    node.wait_until_it_serves();
    node_has_topic(&node, NEIGHBOURS);
    assert_eq!(it::probe::end_offset(node.address(), NEIGHBOURS), Some(neighbour.served));
}

#[test]
fn requests_at_the_limits_neither_stop_a_node_nor_exhaust_its_memory_on_io_uring() {
    run_stress_test("ring", 2);
}

#[test]
fn requests_at_the_limits_neither_stop_a_node_nor_exhaust_its_memory_on_epoll() {
    run_stress_test("epoll", 1);
}
