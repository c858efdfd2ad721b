//! The cluster that the scenarios run in: its size, the broker's settings, and the metadata.
//!
//! The shard is broker 1's only one. It leads all partitions of the *local* topics, which broker 2 follows,
//! and it hosts every coordinator. The other topics are on brokers 2 and 3.

use std::borrow::Cow;
use std::ops::Range;
use std::sync::Arc;

use benches::harness;
use metadata::access::{Acl, DelegationToken, QuotaEntity, ScramCredential, ScramKey};
use metadata::cluster::Broker;
use metadata::features::MetadataVersion;
use metadata::records::{Record, Resource};
use metadata::topics::{Partition, PartitionChange};
use protocol::client::alter_partition::{
    AlterPartitionRequest, AlterPartitionResponse, ResponsePartitionData, ResponseTopicData,
};
use protocol::enums::{AclOperation, AclPermissionType, PatternType, ResourceType};
use protocol::{ApiKey, BrokerEpoch, BrokerId, LeaderEpoch, PartitionIndex, Reader, Timestamp, Uuid};

use crate::host::{DIR_IDS, Host, PLAINTEXT};

/// Of each topic that clients use here. The others have two.
pub const PARTITIONS_COUNT: i32 = 4;
/// The topics that an ordinary group has offsets for, which makes 100 offsets.
pub const GROUP_TOPICS_COUNT: usize = 25;

pub const CONSUMER_OFFSETS: Topic = Topic(1_000_001);
pub const TRANSACTION_STATE: Topic = Topic(1_000_002);
pub const SHARE_GROUP_STATE: Topic = Topic(1_000_003);

pub const HOUR_MS: u64 = 3_600_000;

/// Each periodic task first runs at an hour of its own (`scenarios/timers.rs`).
pub const SETTINGS: &[(&str, &str)] = &[
    ("node.id", "1"),
    ("process.roles", "broker"),
    ("listeners", "PLAINTEXT://localhost:9092,SASL_PLAINTEXT://localhost:9094"),
    ("controller.listener.names", "CONTROLLER"),
    (
        "listener.security.protocol.map",
        "PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
    ),
    ("controller.quorum.voters", "100@localhost:9093"),
    ("authorizer.class.name", metadata::authorizer::CLASS),
    ("sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-256"),
    (
        "listener.name.sasl_plaintext.plain.sasl.jaas.config",
        "org.apache.kafka.common.security.plain.PlainLoginModule required user_alice=\"secret\";",
    ),
    (
        "listener.name.sasl_plaintext.scram-sha-256.sasl.jaas.config",
        "org.apache.kafka.common.security.scram.ScramLoginModule required;",
    ),
    ("delegation.token.secret.key", "secret"),
    ("max.incremental.fetch.session.cache.slots", "10000"),
    ("group.share.max.size", "1000"),
    ("log.retention.hours", "48"),
    ("offsets.retention.minutes", "2880"),
    ("transactional.id.expiration.ms", "172800000"),
    // 100 hours, and one more for each further task.
    ("replica.high.watermark.checkpoint.interval.ms", "360000000"),
    ("log.flush.offset.checkpoint.interval.ms", "360000000"),
    ("log.flush.start.offset.checkpoint.interval.ms", "360000000"),
    ("log.cleaner.backoff.ms", "363600000"),
    ("producer.id.expiration.check.interval.ms", "367200000"),
    ("log.initial.task.delay.ms", "370800000"),
    ("log.retention.check.interval.ms", "370800000"),
    ("offsets.retention.check.interval.ms", "374400000"),
    ("transaction.remove.expired.transaction.cleanup.interval.ms", "378000000"),
    // The ISR is checked after half of this.
    ("replica.lag.time.max.ms", "763200000"),
];

/// A large cluster, divided by this number.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Size(pub usize);

impl Size {
    pub const LARGE: Self = Self(1);
    pub const TENTH: Self = Self(10);

    /// Scales a count of the large cluster.
    pub fn of(self, count: usize) -> usize {
        count / self.0
    }

    pub fn topics(self) -> impl Iterator<Item = Topic> + Clone {
        topics(0..self.of(20_000))
    }

    pub fn local_topics(self) -> impl Iterator<Item = Topic> + Clone {
        topics(0..self.of(1_000))
    }

    pub fn local_partitions_count(self) -> usize {
        self.local_topics().count() * PARTITIONS_COUNT as usize
    }

    /// What the members of a large group subscribe to.
    pub fn subscribed_topics(self) -> impl Iterator<Item = Topic> + Clone {
        topics(0..self.of(100))
    }

    /// What the ordinary groups have offsets for. These topics are on other brokers.
    pub fn group_topics(self) -> impl Iterator<Item = Topic> + Clone {
        self.topics().skip(self.local_topics().count()).take(GROUP_TOPICS_COUNT)
    }

    pub fn acls_count(self) -> usize {
        self.of(5_000)
    }

    /// Each has a quota, a SCRAM credential and a delegation token.
    pub fn users_count(self) -> usize {
        self.of(2_000)
    }

    pub fn groups_count(self) -> usize {
        self.of(2_000)
    }

    pub fn members_count(self) -> usize {
        self.of(1_000)
    }

    pub fn transactional_ids_count(self) -> usize {
        self.of(10_000)
    }

    pub fn consumers_count(self) -> usize {
        self.of(5_000)
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Topic(pub usize);

pub fn topics(numbers: Range<usize>) -> impl Iterator<Item = Topic> + Clone {
    numbers.map(Topic)
}

/// One row for each partition of a local topic.
pub fn each_partition<T>(row: impl FnMut(i32) -> T) -> Vec<T> {
    (0..PARTITIONS_COUNT).map(row).collect()
}

impl Topic {
    pub fn name(self) -> Cow<'static, str> {
        match self {
            CONSUMER_OFFSETS => "__consumer_offsets".into(),
            TRANSACTION_STATE => "__transaction_state".into(),
            SHARE_GROUP_STATE => "__share_group_state".into(),
            Self(number) => format!("orders.region.topic-{number}").into(),
        }
    }

    pub fn id(self) -> Uuid {
        id(self.0)
    }

    pub fn config(self, key: &str, value: &str) -> Record {
        config(Resource::topic(&self.name()), key, value)
    }

    pub fn create(self, partitions_count: i32, replicas: &[i32]) -> Vec<Record> {
        let ids = Vec::from_iter(replicas.iter().copied().map(BrokerId));
        let partition = Arc::new(Partition {
            directories: vec![DIR_IDS[0]; ids.len()],
            leader: ids[0],
            isr: ids.clone(),
            replicas: ids,
            ..harness::partition()
        });
        let topic = self.id();
        let mut records = vec![Record::Topic { name: self.name().into(), id: topic }];
        for index in (0..partitions_count).map(PartitionIndex) {
            records.push(Record::Partition { topic, index, partition: Arc::clone(&partition) });
        }
        records
    }
}

/// Ids are as unordered as random ones.
pub fn id(number: usize) -> Uuid {
    Uuid((number as u128 + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c835).to_be_bytes())
}

/// The records that change every partition of these topics.
pub fn change(
    host: &Host,
    topics: impl IntoIterator<Item = Topic>,
    edit: impl Fn(&mut Partition),
) -> Vec<Record> {
    let mut records = Vec::new();
    for topic in topics.into_iter().map(Topic::id) {
        let found = host.image().topic(topic).expect("the topic exists");
        for (index, old) in found.partitions.iter() {
            let mut partition = Partition::clone(old);
            edit(&mut partition);
            partition.partition_epoch += 1;
            if partition.leader != old.leader {
                partition.leader_epoch = LeaderEpoch(old.leader_epoch.0 + 1);
            }
            records.push(Record::Partition { topic, index: *index, partition: Arc::new(partition) });
        }
    }
    records
}

/// The records that make this broker the leader.
pub fn elect(host: &Host, topics: impl IntoIterator<Item = Topic>, leader: i32) -> Vec<Record> {
    change(host, topics, |partition| partition.leader = BrokerId(leader))
}

/// The records that make this broker an internal topic's leader and only ISR member. The logs stay here.
pub fn move_to(host: &Host, topic: Topic, leader: i32) -> Vec<Record> {
    change(host, [topic], |partition| {
        partition.leader = BrokerId(leader);
        partition.isr = vec![BrokerId(leader)];
    })
}

/// Accepts the shard's AlterPartition requests, and publishes the changes. Returns how many there were.
pub fn accept_isr_changes(host: &mut Host) -> usize {
    let mut records = Vec::new();
    while let Some((_, request)) = host.io.controller_requests.first() {
        assert_eq!(request.key, ApiKey::AlterPartition.code());
        let request = AlterPartitionRequest::decode(&mut Reader::new(&request.body), request.version);
        let mut response = AlterPartitionResponse::default();
        for topic in request.expect("the request can be decoded").topics {
            let mut partitions = Vec::new();
            for row in topic.partitions {
                let index = PartitionIndex(row.partition_index);
                let isr = Vec::from_iter(row.new_isr_with_epochs.iter().map(|it| it.broker_id));
                let mut change = PartitionChange::of(topic.topic_id, index);
                change.isr = Some(isr.iter().copied().map(BrokerId).collect());
                records.push(Record::PartitionChange(Box::new(change)));
                partitions.push(ResponsePartitionData {
                    partition_index: row.partition_index,
                    leader_id: 1,
                    leader_epoch: row.leader_epoch,
                    isr,
                    partition_epoch: row.partition_epoch + 1,
                    ..Default::default()
                });
            }
            response.topics.push(ResponseTopicData { topic_id: topic.topic_id, partitions });
        }
        host.respond_as_controller(ApiKey::AlterPartition, &response);
        host.pass(100);
    }
    let count = records.len();
    host.apply(records);
    count
}

pub fn config(resource: Resource, key: &str, value: &str) -> Record {
    Record::Config { resource, key: key.to_owned(), value: Some(value.to_owned()) }
}

pub fn broker(id: i32) -> Record {
    let broker = Broker {
        id: BrokerId(id),
        epoch: BrokerEpoch(id.into()),
        log_dirs: DIR_IDS.to_vec(),
        ..harness::broker()
    };
    Record::RegisterBroker(Arc::new(broker))
}

fn allow(principal: String, resource: ResourceType, name: &str, pattern: PatternType) -> Arc<Acl> {
    Arc::new(Acl {
        resource_type: resource.code(),
        resource_name: name.to_owned(),
        pattern_type: pattern.code(),
        principal,
        host: "*".to_owned(),
        operation: AclOperation::All.code(),
        permission: AclPermissionType::Allow.code(),
    })
}

/// A user's right to a topic, or to those with its name as a prefix.
pub fn acl(number: usize) -> Record {
    let pattern = if number % 3 == 1 { PatternType::Prefixed } else { PatternType::Literal };
    let acl =
        allow(format!("User:user-{}", number % 1_000), ResourceType::Topic, &Topic(number).name(), pattern);
    Record::Acl { id: id(number), acl }
}

pub fn quota(user: usize, bytes_per_second: f64) -> Record {
    let entity = QuotaEntity::new([("user".to_owned(), Some(format!("user-{user}")))]);
    Record::ClientQuota { entity, key: "producer_byte_rate".to_owned(), value: Some(bytes_per_second) }
}

pub fn scram_credential(user: usize, iterations: i32) -> Record {
    let credential =
        ScramCredential { salt: vec![1; 16], stored_key: vec![2; 32], server_key: vec![3; 32], iterations };
    let key = ScramKey { mechanism: 1, user: format!("user-{user}") };
    Record::ScramCredential { key, credential: Arc::new(credential) }
}

pub fn token(user: usize, expires: Timestamp) -> Record {
    Record::DelegationToken(Arc::new(DelegationToken {
        owner: format!("User:user-{user}"),
        requester: "User:alice".to_owned(),
        renewers: Vec::new(),
        issued: Timestamp(0),
        max: expires,
        expires,
        id: format!("token-{user}"),
    }))
}

/// Publishes the metadata, and opens the first connection. No client is served before this.
pub fn start(host: &mut Host) {
    let size = host.size;
    let levels = metadata::bootstrap::levels(MetadataVersion::LATEST, &Default::default());
    let mut records = metadata::bootstrap::records(&levels.expect("the default levels go together"));
    records.extend([1, 2, 3].map(broker));
    // A replica of the first image that has no directory would count as lost.
    host.apply(records.drain(..));
    for topic in [CONSUMER_OFFSETS, TRANSACTION_STATE, SHARE_GROUP_STATE] {
        records.extend(topic.create(PARTITIONS_COUNT, &[1, 2]));
        records.push(topic.config("cleanup.policy", "compact"));
        // A classic group is one record, with the subscriptions of all members.
        records.push(topic.config("max.message.bytes", "10000000"));
    }
    for topic in size.local_topics() {
        records.extend(topic.create(PARTITIONS_COUNT, &[1, 2]));
    }
    for topic in size.group_topics() {
        records.extend(topic.create(PARTITIONS_COUNT, &[3, 2]));
    }
    for topic in size.topics().skip(size.local_topics().count() + GROUP_TOPICS_COUNT) {
        records.extend(topic.create(2, &[3, 2]));
    }
    records.extend(size.topics().map(|topic| topic.config("max.message.bytes", "2000000")));
    records.extend((0..size.acls_count()).map(acl));
    // The clients are no super users, so every decision searches the ACLs.
    let resources =
        [ResourceType::Topic, ResourceType::Group, ResourceType::TransactionalId, ResourceType::Cluster];
    for (number, resource) in (1_000_000..).zip(resources) {
        let acl = allow("User:*".to_owned(), resource, "*", PatternType::Literal);
        records.push(Record::Acl { id: id(number), acl });
    }
    let expires = Timestamp(host.now().wall.0 + 1_000 * HOUR_MS as i64);
    for user in 0..size.users_count() {
        records.extend([quota(user, 1e6), scram_credential(user, 4_096), token(user, expires)]);
    }
    host.apply(records);
    // Coordinators then wait for no follower.
    for topic in [CONSUMER_OFFSETS, TRANSACTION_STATE, SHARE_GROUP_STATE] {
        host.apply(move_to(host, topic, 1));
    }
    host.pass(1_000);
    host.connect(PLAINTEXT);
}
