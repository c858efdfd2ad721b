//! Makes a few real nodes look like part of a large cluster: topics, ACLs, offsets and a large group.
//!
//! The first node leads every partition that has a log. The other topics are on a fake broker.

use std::io;

use client::Connection;
use protocol::client::consumer_group_heartbeat::ConsumerGroupHeartbeatRequest;
use protocol::client::create_acls::{AclCreation, CreateAclsRequest};
use protocol::client::create_topics::{
    CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig, CreateTopicsRequest,
};
use protocol::client::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use protocol::records::BatchBuilder;
use protocol::{Offset, Timestamp, Uuid};

use super::tools::{self, COMMIT_VERSION, LIST_OFFSETS_VERSION};
use crate::clock;
use crate::generator::template::Topic;
use crate::measurements::cluster::fake_broker::FakeBroker;
use crate::measurements::cluster::{Cluster, until};

/// Every other size is in proportion to `topics`.
#[derive(Clone, Copy)]
pub struct Sizes {
    pub topics: usize,
    /// The topics among them that the real nodes store.
    pub local_topics: usize,
}

/// Topics with the same number of partitions.
pub(super) struct Topics {
    pub names: Vec<String>,
    pub partitions: i32,
}

pub(super) const LARGE_GROUP: &str = "large";
const FAKE_BROKER: u8 = 11;
const TIMEOUT_MS: i32 = 200_000;
/// Kafka creates at most 10,000 partitions for one request. Real logs take long, so fewer go together.
const REMOTE_PARTITIONS_PER_REQUEST: usize = 3000;
const LOCAL_TOPICS_PER_REQUEST: usize = 250;
const JOINS_IN_FLIGHT: usize = 30;
const PRODUCE_VERSION: i16 = 9;

impl Sizes {
    pub fn new(topics: usize, local_topics: Option<usize>) -> io::Result<Self> {
        let local_topics = local_topics.unwrap_or(topics / 10);
        if topics < 200 || !(1..=topics / 2).contains(&local_topics) {
            return Err(io::Error::other(
                "--topics is at least 200, and --local-topics from 1 to half of that",
            ));
        }
        Ok(Self { topics, local_topics })
    }

    pub(super) fn local(self) -> Topics {
        Topics::new("shop.orders", self.local_topics, 2)
    }

    pub(super) fn remote(self) -> Topics {
        Topics::new("site.events", self.topics - self.local_topics, 3)
    }

    /// The topics that the large group reads.
    pub(super) fn subscribed(self) -> Topics {
        Topics::new("consumer.input", self.topics / 200, 30)
    }

    pub(super) fn members(self) -> usize {
        self.topics / 20
    }

    fn acls(self) -> usize {
        self.topics / 4
    }

    pub(super) fn describe(self) -> String {
        format!(
            "Its broker leads {} partitions with a record each, in a cluster of {} topics, {} ACLs and a group of {} \
             members on {} partitions. A fake broker has the other topics.",
            self.local().count(),
            self.topics,
            self.acls(),
            self.members(),
            self.subscribed().count()
        )
    }
}

impl Topics {
    fn new(prefix: &str, count: usize, partitions: i32) -> Self {
        Self { names: (0..count).map(|number| format!("{prefix}.{number:05}")).collect(), partitions }
    }

    fn one(name: &str, partitions: i32) -> Self {
        Self { names: vec![name.to_owned()], partitions }
    }

    /// The number of all partitions.
    pub fn count(&self) -> usize {
        self.names.len() * self.partitions as usize
    }

    fn chunks(&self, size: usize) -> impl Iterator<Item = Self> {
        self.names.chunks(size).map(|names| Self { names: names.to_vec(), partitions: self.partitions })
    }
}

/// Returns the producer's topic, and the fake broker, which stays in the cluster until it is dropped.
pub(super) fn populate(cluster: &Cluster, sizes: Sizes) -> io::Result<(Topic, FakeBroker)> {
    cluster.wait_for_brokers()?;
    let connection = &mut tools::connect(cluster.node(0)?.at)?;
    let replicas: Vec<i32> = (0..cluster.nodes.len() as i32).collect();
    // Created here, or some of its partitions would be on the fake broker.
    create_logs(connection, &Topics::one("__consumer_offsets", 4), &replicas, "compact")?;
    let id = create_logs(connection, &Topics::one("small", 6), &replicas, "delete")?;
    for topics in sizes.local().chunks(LOCAL_TOPICS_PER_REQUEST) {
        create_logs(connection, &topics, &replicas, "delete")?;
        // This waits for the followers, which would leave the ISR if they fell behind with each chunk.
        write_one_record_each(connection, &topics)?;
    }
    let fake = FakeBroker::start(FAKE_BROKER, cluster.controllers())?;
    for all in [sizes.remote(), sizes.subscribed()] {
        for topics in all.chunks(REMOTE_PARTITIONS_PER_REQUEST / all.partitions as usize) {
            create(connection, &topics, &[FAKE_BROKER.into()], "delete")?;
        }
    }
    create_acls(connection, sizes)?;
    form_group(connection, sizes)?;
    Ok((Topic { id, name: "small".to_owned(), partitions: 6 }, fake))
}

/// Returns the id of the first topic.
fn create(connection: &mut Connection, topics: &Topics, replicas: &[i32], policy: &str) -> io::Result<Uuid> {
    let assignment =
        |partition_index| CreatableReplicaAssignment { partition_index, broker_ids: replicas.to_vec() };
    let config = CreatableTopicConfig { name: "cleanup.policy".into(), value: Some(policy.into()) };
    let all = topics.names.iter().map(|name| CreatableTopic {
        name: name.into(),
        num_partitions: -1,
        replication_factor: -1,
        assignments: (0..topics.partitions).map(assignment).collect(),
        configs: if policy == "delete" { Vec::new() } else { vec![config.clone()] },
    });
    let request = CreateTopicsRequest { topics: all.collect(), timeout_ms: TIMEOUT_MS, validate_only: false };
    let response = connection.call_highest(&request).map_err(io::Error::other)?;
    check("CreateTopics", response.topics.iter().map(|topic| topic.error_code))?;
    response
        .topics
        .first()
        .map(|topic| topic.topic_id)
        .ok_or_else(|| io::Error::other("no topic was created"))
}

/// Like [`create`], and waits until the leader serves all partitions.
fn create_logs(
    connection: &mut Connection,
    topics: &Topics,
    replicas: &[i32],
    policy: &str,
) -> io::Result<Uuid> {
    let id = create(connection, topics, replicas, policy)?;
    let request = tools::list_offsets(topics);
    until("the new partitions are served", || {
        let response = connection.call(&request, LIST_OFFSETS_VERSION).ok()?;
        check("ListOffsets", response.topics.iter().flat_map(|it| &it.partitions).map(|it| it.error_code))
            .ok()
    })?;
    Ok(id)
}

fn write_one_record_each(connection: &mut Connection, topics: &Topics) -> io::Result<()> {
    let mut batch = BatchBuilder::new(Offset(0));
    batch.append(Timestamp(clock::wall_ms()), None, Some(&[0; 100]), []);
    let batch = batch.finish();
    let partition = |index| PartitionProduceData { index, records: Some(batch.as_slice().into()) };
    let all = topics.names.iter().map(|name| TopicProduceData {
        name: name.into(),
        partition_data: (0..topics.partitions).map(partition).collect(),
        ..Default::default()
    });
    let request =
        ProduceRequest { acks: -1, timeout_ms: TIMEOUT_MS, topic_data: all.collect(), ..Default::default() };
    let response = connection.call(&request, PRODUCE_VERSION).map_err(io::Error::other)?;
    check("Produce", response.responses.iter().flat_map(|it| &it.partition_responses).map(|it| it.error_code))
}

/// The tools may do everything. The other ACLs are those of applications, on topics and on groups.
fn create_acls(connection: &mut Connection, sizes: Sizes) -> io::Result<()> {
    const TOPIC: i8 = 2;
    const GROUP: i8 = 3;
    const LITERAL: i8 = 3;
    const PREFIXED: i8 = 4;
    const ALL: i8 = 2;
    const ALLOW: i8 = 3;
    let acl = |resource_type, name: &str, resource_pattern_type, user: &str| AclCreation {
        resource_type,
        resource_name: name.to_owned().into(),
        resource_pattern_type,
        principal: format!("User:{user}").into(),
        host: "*".into(),
        operation: ALL,
        permission_type: ALLOW,
    };
    let mut all = vec![acl(TOPIC, "*", LITERAL, "ANONYMOUS"), acl(GROUP, "*", LITERAL, "ANONYMOUS")];
    let names = sizes.local().names.into_iter().chain(sizes.remote().names);
    for (number, name) in names.take(sizes.acls()).enumerate() {
        let user = format!("app-{}", number % 500);
        all.push(match number % 5 {
            0 => acl(GROUP, &format!("group-{number:05}"), LITERAL, &user),
            1 | 2 => acl(TOPIC, &name, LITERAL, &user),
            _ => acl(TOPIC, &name, PREFIXED, &user),
        });
    }
    for creations in all.chunks(5000) {
        let request = CreateAclsRequest { creations: creations.to_vec() };
        let response = connection.call_highest(&request).map_err(io::Error::other)?;
        check("CreateAcls", response.results.iter().map(|result| result.error_code))?;
    }
    Ok(())
}

/// The group commits while it is empty, and then its members join.
fn form_group(connection: &mut Connection, sizes: Sizes) -> io::Result<()> {
    let topics = sizes.subscribed();
    let commit = tools::commit(LARGE_GROUP, &topics);
    until("the large group has committed", || {
        let response = connection.call(&commit, COMMIT_VERSION).ok()?;
        check("OffsetCommit", response.topics.iter().flat_map(|it| &it.partitions).map(|it| it.error_code))
            .ok()
    })?;
    let join = |connection: &mut Connection, members: &[usize]| {
        for member in members {
            let request = ConsumerGroupHeartbeatRequest {
                group_id: LARGE_GROUP.into(),
                member_id: format!("member-{member:05}").into(),
                rebalance_timeout_ms: 3_600_000,
                subscribed_topic_names: Some(topics.names.iter().map(Into::into).collect()),
                topic_partitions: Some(Vec::new()),
                ..Default::default()
            };
            connection.send(&request, 1).map_err(io::Error::other)?;
        }
        members.iter().try_for_each(|_| {
            let response =
                connection.recv::<ConsumerGroupHeartbeatRequest<'_>>().map_err(io::Error::other)?;
            check("ConsumerGroupHeartbeat", [response.error_code])
        })
    };
    let members: Vec<usize> = (0..sizes.members()).collect();
    members.chunks(JOINS_IN_FLIGHT).try_for_each(|members| join(connection, members))?;
    // A coordinator assigns at most once a second, and only on a heartbeat.
    std::thread::sleep(std::time::Duration::from_millis(1500));
    join(connection, &[0])
}

fn check(api: &str, codes: impl IntoIterator<Item = i16>) -> io::Result<()> {
    match codes.into_iter().find(|code| *code != 0) {
        Some(code) => Err(io::Error::other(format!("{api} failed with error {code}"))),
        None => Ok(()),
    }
}
