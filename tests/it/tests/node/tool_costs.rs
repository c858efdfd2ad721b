//! The requests and response bytes of the admin tools, with 20 and with 2,000 topics, partitions or groups.
//!
//! No tool needs over twice what Kafka 4.4's does with 2,000, or grows faster than the number of items. To
//! take Kafka's figures, set `KAFKA_BIN` to the folder of its scripts, and run with `--nocapture`.

use client::Connection;
use it::cluster::eventually;
use it::node::{Node, SHARE_STATE_ON_ONE_NODE};
use protocol::client::alter_client_quotas::{AlterClientQuotasRequest, EntityData, OpData, RequestEntryData};
use protocol::client::create_acls::{AclCreation, CreateAclsRequest};
use protocol::client::create_topics::{CreatableTopic, CreateTopicsRequest};
use protocol::client::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};
use protocol::client::init_producer_id::InitProducerIdRequest;
use protocol::client::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use protocol::client::share_group_heartbeat::ShareGroupHeartbeatRequest;
use protocol::client::streams_group_heartbeat::{StreamsGroupHeartbeatRequest, Subtopology, Topology};
use protocol::{Request, Timestamp};
use serde_json::json;
use std::io::{self, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::process::Command;
use std::sync::{Arc, Mutex};
use std::time::Duration;

const SIZES: [usize; 2] = [20, 2_000];

/// Requests, and response bytes.
type Cost = [usize; 2];

/// A command, its exit code, a text that it prints for each item, and the cost of Kafka's tool. `EACH` stands
/// for a `--topic` for each topic.
type Row = (&'static str, i32, &'static str, Cost);

/// Like [`Row`], with Kafka's costs for 2,000 topics, and for 2,000 partitions of one topic.
#[rustfmt::skip]
const OF_PARTITIONS: [(&str, i32, &str, [Cost; 2]); 19] = [
    ("topics --list", 0, "", [[4, 140_781], [4, 53_932]]),
    ("topics --describe", 0, "Leader: 1", [[9, 3_010_754], [9, 111_526]]),
    ("configs --describe --entity-type topics", 0, "", [[5, 4_797_687], [5, 56_273]]),
    ("get-offsets", 0, ":0\n", [[8, 517_621], [8, 216_202]]),
    ("log-dirs --describe", 0, "-changelog-", [[5, 86_862], [5, 45_990]]),
    ("leader-election --election-type preferred --all-topic-partitions", 0, "", [[4, 42_733], [4, 1_860]]),
    ("delete-records --offset-json-file offsets.json", 0, "low_watermark: 0", [[5, 211_687], [5, 83_966]]),
    ("transactions find-hanging --broker-id 1", 0, "", [[16, 342_977], [10, 128_197]]),
    ("reassign-partitions --generate --topics-to-move-json-file topics.json --broker-list 1", 0, "", [[7, 229_840], [7, 102_119]]),
    ("reassign-partitions --execute --throttle 1000000 --reassignment-json-file plan.json", 0, "", [[11, 333_696], [11, 118_233]]),
    ("reassign-partitions --verify --reassignment-json-file plan.json", 0, "is completed", [[9, 191_820], [9, 58_101]]),
    ("reassign-partitions --cancel --reassignment-json-file plan.json", 0, "", [[7, 48_842], [7, 1_972]]),
    ("consumer-groups --reset-offsets --group app EACH --to-earliest --execute", 0, "-changelog", [[17, 719_754], [17, 290_614]]),
    ("consumer-groups --describe --group app", 0, "-changelog", [[12, 459_769], [12, 204_327]]),
    ("consumer-groups --delete-offsets --group app EACH", 0, "Successful", [[7, 203_752], [7, 70_034]]),
    ("share-groups --reset-offsets --group queue EACH --to-earliest --execute", 0, "-changelog", [[15, 753_678], [15, 292_554]]),
    ("share-groups --describe --group queue", 0, "-changelog", [[7, 130_879], [7, 58_023]]),
    ("share-groups --delete-offsets --group queue EACH", 0, "", [[5, 78_777], [5, 1_922]]),
    ("streams-application-reset --application-id app", 0, "", [[8, 218_029], [8, 54_325]]),
];

/// Only every second share group and streams group is empty, and can be deleted.
#[rustfmt::skip]
const OF_GROUPS: [Row; 18] = [
    ("groups --list", 0, "consumer-", [5, 192_578]),
    ("consumer-groups --list --state", 0, "consumer-", [5, 192_578]),
    ("consumer-groups --describe --all-groups", 0, "LOG-END-OFFSET", [10_009, 1_018_318]),
    ("consumer-groups --describe --all-groups --state", 0, "Empty", [8, 344_406]),
    ("consumer-groups --describe --all-groups --members", 0, "has no active members", [8, 344_406]),
    ("consumer-groups --reset-offsets --all-groups --all-topics --to-earliest --execute", 0, "consumer-", [18_009, 1_511_208]),
    ("consumer-groups --delete --all-groups", 0, "consumer-", [7, 166_610]),
    ("share-groups --describe --all-groups", 0, "share-", [4_007, 404_390]),
    ("share-groups --describe --all-groups --state", 0, "COORDINATOR", [7, 248_610]),
    ("share-groups --delete --all-groups", 0, "", [7, 108_720]),
    ("streams-groups --describe --all-groups", 0, "", [14_006, 1_049_270]),
    ("streams-groups --describe --all-groups --state", 0, "COORDINATOR", [4_005, 420_578]),
    ("streams-groups --delete --all-groups", 0, "", [9, 196_693]),
    ("transactions list", 0, "Empty", [5, 46_799]),
    ("acls --list", 0, "principal=", [4, 70_734]),
    ("configs --describe --entity-type clients", 0, "producer_byte_rate", [4, 108_734]),
    ("configs --describe --entity-type client-metrics", 0, "configs for", [5, 205_639]),
    ("client-metrics --describe", 0, "configs for", [2_004, 211_623]),
];

/// A node that advertises a proxy, which counts what clients send and receive.
struct Metered {
    node: Node,
    proxy: SocketAddr,
    cost: Arc<Mutex<Cost>>,
    /// Bypasses the proxy.
    direct: Connection,
    topics: Vec<String>,
}

#[test]
fn tools_cost_at_most_twice_as_much_as_kafkas_with_many_topics() {
    check(&OF_PARTITIONS.map(|(line, code, text, costs)| (line, code, text, costs[0])), |size| {
        with_partitions(size, 1)
    });
}

#[test]
fn tools_cost_at_most_twice_as_much_as_kafkas_with_many_partitions() {
    check(&OF_PARTITIONS.map(|(line, code, text, costs)| (line, code, text, costs[1])), |size| {
        with_partitions(1, size)
    });
}

#[test]
fn tools_cost_at_most_twice_as_much_as_kafkas_with_many_groups_and_clients() {
    check(&OF_GROUPS, with_groups);
}

#[test]
fn a_tool_reports_the_items_that_fail_and_handles_the_others() {
    let mut metered = with_groups(3);
    let denied = |resource_type, name: &str| AclCreation { permission_type: 2, ..acl(resource_type, name) };
    let creations = vec![denied(3, "consumer-1")];
    metered.send_all([CreateAclsRequest { creations }], |it| it.results[0].error_code);
    let three = "--group consumer-0 --group consumer-1 --group consumer-2";
    let run = |line: &str| metered.run(line).0;
    let (code, printed) = eventually("the ACL applies", || {
        Some(run(&format!("consumer-groups --describe {three}"))).filter(|it| it.1.contains("Authorization"))
    });
    assert!(code == 0 && !printed.contains("LOG-END-OFFSET"), "{code} {printed}");
    let (code, printed) = run(&format!("consumer-groups --delete {three} --group absent"));
    let lines = [
        "* Group 'consumer-1' could not be deleted due to: org.apache.kafka.common.errors.GroupAuthorizationException",
        "* Group 'absent' could not be deleted due to: org.apache.kafka.common.errors.GroupIdNotFoundException",
        "These consumer groups were deleted successfully: 'consumer-2', 'consumer-0'",
    ];
    assert!(code == 0 && lines.iter().all(|line| printed.contains(line)), "{code} {printed}");

    let moves =
        ["absent", "app-0-changelog"].map(|topic| json!({"topic": topic, "partition": 0, "replicas": [1]}));
    metered.node.folder().file("plan.json", &json!({"version": 1, "partitions": moves}).to_string());
    let (code, printed) = run("reassign-partitions --execute --reassignment-json-file plan.json");
    assert!(code == 1 && printed.contains("Topic absent not found."), "{code} {printed}");
    let (code, printed) = run("reassign-partitions --verify --reassignment-json-file plan.json");
    let lines = ["no active reassignment of partition absent-0", "partition app-0-changelog-0 is completed"];
    assert!(code == 1 && lines.iter().all(|line| printed.contains(line)), "{code} {printed}");
}

fn check(rows: &[Row], prepare: impl Fn(usize) -> Metered) {
    let mut faults = Vec::new();
    let [small, large] = SIZES.map(|size| {
        let metered = prepare(size);
        Vec::from_iter(rows.iter().map(|&(line, expected, text, _)| {
            let ((code, printed), cost) = metered.run(line);
            println!("{size} items, {} topics: {cost:?} for {line}", metered.topics.len());
            if code != expected || !text.is_empty() && printed.matches(text).count() != size {
                faults.push(format!("{line}: with {size} items, exit code {code} and {printed:.500}"));
            }
            cost
        }))
    });
    for ((&(line, .., kafka), small), large) in rows.iter().zip(small).zip(large) {
        // Longer names make the bytes grow a little faster than the items.
        let is_within = |at: usize| large[at] <= 2 * kafka[at] && large[at] <= 120 * small[at];
        if !is_within(0) || !is_within(1) {
            faults.push(format!("{line}: costs {small:?} and {large:?}, and Kafka's {kafka:?}"));
        }
    }
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}

fn with_partitions(topics_count: usize, partitions_count: usize) -> Metered {
    let mut metered = Metered::start();
    metered.topics = (0..topics_count).map(|number| format!("app-{number}-changelog")).collect();
    let topics = metered.topics.iter().map(|name| CreatableTopic {
        name: name.clone().into(),
        num_partitions: partitions_count as i32,
        replication_factor: 1,
        ..Default::default()
    });
    let request = CreateTopicsRequest { topics: topics.collect(), timeout_ms: 60_000, validate_only: false };
    metered.send_all([request], |it| it.topics[0].error_code);
    let all =
        || metered.topics.iter().flat_map(|topic| (0..partitions_count).map(move |index| (topic, index)));
    for (topic, index) in all() {
        eventually("the log is open", || metered.direct.list_offset(topic, index as i32, Timestamp(-1)).ok());
    }
    let plan = all().map(|(topic, index)| json!({"topic": topic, "partition": index, "replicas": [1]}));
    let offsets = all().map(|(topic, index)| json!({"topic": topic, "partition": index, "offset": 0}));
    for (file, key, rows) in [
        ("plan.json", "partitions", Vec::from_iter(plan)),
        ("offsets.json", "partitions", offsets.collect()),
        ("topics.json", "topics", metered.topics.iter().map(|topic| json!({"topic": topic})).collect()),
    ] {
        metered.node.folder().file(file, &json!({"version": 1, key: rows}).to_string());
    }
    metered
}

/// This many groups of each type, transactional ids, ACLs, quotas and subscriptions to client metrics.
fn with_groups(count: usize) -> Metered {
    let mut metered = with_partitions(1, 1);
    let topic = metered.topics[0].clone();
    let names = |kind: &'static str| (0..count).map(move |number| format!("{kind}-{number}"));
    let partitions = vec![OffsetCommitRequestPartition::default()];
    let topics =
        vec![OffsetCommitRequestTopic { name: topic.as_str().into(), partitions, ..Default::default() }];
    let commit = |id: String| OffsetCommitRequest {
        group_id: id.into(),
        topics: topics.clone(),
        ..Default::default()
    };
    // These create the internal topics.
    metered.node.tool("consumer-groups --reset-offsets --group first --all-topics --to-earliest --dry-run");
    metered.run("transactions describe --transactional-id id-0");
    metered.send_all(names("consumer").map(commit), |it| it.topics[0].partitions[0].error_code);

    let epochs = |kind| names(kind).map(|id| (id, 0)).chain(names(kind).step_by(2).map(|id| (id, -1)));
    let share = |(id, member_epoch): (String, i32)| ShareGroupHeartbeatRequest {
        group_id: id.into(),
        member_id: "member".into(),
        member_epoch,
        subscribed_topic_names: Some(vec!["absent".into()]),
        ..Default::default()
    };
    metered.send_all(epochs("share").map(share), |it| it.error_code);
    let subtopologies =
        vec![Subtopology { source_topics: vec![topic.as_str().into()], ..Default::default() }];
    let streams = |(id, member_epoch): (String, i32)| StreamsGroupHeartbeatRequest {
        group_id: id.into(),
        member_id: "member".into(),
        member_epoch,
        rebalance_timeout_ms: 60_000,
        process_id: Some("process".into()),
        topology: (member_epoch == 0).then(|| Topology { epoch: 0, subtopologies: subtopologies.clone() }),
        active_tasks: Some(Vec::new()),
        standby_tasks: Some(Vec::new()),
        warmup_tasks: Some(Vec::new()),
        ..Default::default()
    };
    metered.send_all(epochs("streams").map(streams), |it| it.error_code);
    let init = |id: String| InitProducerIdRequest {
        transactional_id: Some(id.into()),
        transaction_timeout_ms: 60_000,
        ..Default::default()
    };
    metered.send_all(names("id").map(init), |it| it.error_code);

    let creations = names("topic").map(|name| acl(2, &name)).collect();
    metered.send_all([CreateAclsRequest { creations }], |it| it.results[0].error_code);
    let entries = names("client").map(|name| RequestEntryData {
        entity: vec![EntityData { entity_type: "client-id".into(), entity_name: Some(name.into()) }],
        ops: vec![OpData { key: "producer_byte_rate".into(), value: 1e6, remove: false }],
    });
    let request = AlterClientQuotasRequest { entries: entries.collect(), validate_only: false };
    metered.send_all([request], |it| it.entries[0].error_code);
    let resources = names("metrics").map(|name| AlterConfigsResource {
        resource_type: 16,
        resource_name: name.into(),
        configs: vec![AlterableConfig {
            name: "metrics".into(),
            config_operation: 0,
            value: Some("*".into()),
        }],
    });
    let request = IncrementalAlterConfigsRequest { resources: resources.collect(), validate_only: false };
    metered.send_all([request], |it| it.responses[0].error_code);
    metered
}

/// Allows the tools everything on a resource.
fn acl(resource_type: i8, name: &str) -> AclCreation<'static> {
    AclCreation {
        resource_type,
        resource_name: name.to_owned().into(),
        resource_pattern_type: 3,
        principal: "User:ANONYMOUS".into(),
        host: "*".into(),
        operation: 2,
        permission_type: 3,
    }
}

impl Metered {
    fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let proxy = listener.local_addr().unwrap();
        let advertised = format!("PLAINTEXT://{proxy}");
        let settings = [
            ("advertised.listeners", advertised.as_str()),
            ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
            ("allow.everyone.if.no.acl.found", "true"),
            ("offsets.topic.num.partitions", "2"),
            ("transaction.state.log.num.partitions", "2"),
            ("share.coordinator.state.topic.num.partitions", "2"),
            ("group.streams.initial.rebalance.delay.ms", "0"),
            ("group.streams.session.timeout.ms", "3600000"),
            ("group.streams.max.session.timeout.ms", "3600000"),
            ("group.share.session.timeout.ms", "3600000"),
            ("group.share.max.session.timeout.ms", "3600000"),
        ];
        let node = Node::up("tool-costs", &[&settings[..], &SHARE_STATE_ON_ONE_NODE].concat());
        let address = node.address();
        let cost = Arc::<Mutex<Cost>>::default();
        let counted = Arc::clone(&cost);
        std::thread::spawn(move || {
            for near in listener.incoming().flatten() {
                let cost = Arc::clone(&counted);
                std::thread::spawn(move || forward(&near, address, &cost));
            }
        });
        let direct = Connection::connect(address, "setup", Duration::from_mins(2)).unwrap();
        Self { node, proxy, cost, direct, topics: Vec::new() }
    }

    /// Sends each request until its response has no error code.
    fn send_all<'q, R: Request<'q>>(
        &mut self,
        requests: impl IntoIterator<Item = R>,
        code: impl Fn(R::Response<'_>) -> i16,
    ) {
        for request in requests {
            // From version 10 on, OffsetCommit has no topic names.
            let version = self.direct.version(R::KEY, 9).unwrap();
            let mut send = || code(self.direct.call(&request, version).unwrap());
            eventually(&format!("{:?} succeeds", R::KEY), || (send() == 0).then_some(()));
        }
    }

    /// The exit code and both outputs, and the cost.
    fn run(&self, line: &str) -> ((i32, String), Cost) {
        let line = line.replace("EACH", &format!("--topic {}", self.topics.join(" --topic ")));
        let (tool, options) = line.split_once(' ').unwrap_or((&line, ""));
        let mut command = match std::env::var("KAFKA_BIN") {
            Ok(folder) => Command::new(format!("{folder}/kafka-{tool}.sh")),
            Err(_) => Command::new(it::binary()),
        };
        command.args((command.get_program() == it::binary()).then_some(tool));
        command.args(["--bootstrap-server", &self.proxy.to_string()]).args(options.split_whitespace());
        *self.cost.lock().unwrap() = [0, 0];
        let done = command.current_dir(self.node.folder().path()).output().unwrap();
        let printed = String::from_utf8([done.stdout, done.stderr].concat()).unwrap();
        ((done.status.code().unwrap(), printed), *self.cost.lock().unwrap())
    }
}

/// Passes each request on, and then its response.
fn forward(near: &TcpStream, node: SocketAddr, cost: &Mutex<Cost>) -> io::Result<()> {
    let far = &TcpStream::connect(node)?;
    let read = |mut from: &TcpStream| {
        let mut size = [0; 4];
        from.read_exact(&mut size)?;
        let mut frame = size.to_vec();
        frame.resize(4 + u32::from_be_bytes(size) as usize, 0);
        from.read_exact(&mut frame[4..]).map(|()| frame)
    };
    near.set_nodelay(true)?;
    far.set_nodelay(true)?;
    while let Ok(request) = read(near) {
        { far }.write_all(&request)?;
        let response = read(far)?;
        // The node's own requests do not count. The client id begins at byte 14.
        if !request[14..].starts_with(b"node-") {
            let mut cost = cost.lock().unwrap();
            *cost = [cost[0] + 1, cost[1] + response.len()];
        }
        { near }.write_all(&response)?;
    }
    far.shutdown(Shutdown::Both)
}
