//! One client's connections to all brokers. It never reconnects, so a closed connection fails the test.

use client::{Connection, Error, Security};
use it::cluster::Cluster;
use protocol::client::consumer_group_heartbeat::{ConsumerGroupHeartbeatRequest, TopicPartitions};
use protocol::client::create_topics::{CreatableTopic, CreateTopicsRequest};
use protocol::client::find_coordinator::FindCoordinatorRequest;
use protocol::client::init_producer_id::InitProducerIdRequest;
use protocol::client::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use protocol::records::BatchBuilder;
use protocol::{ErrorCode, Offset, ProducerEpoch, ProducerId, Timestamp, Uuid};
use std::fmt::Debug;
use std::time::{Duration, Instant};

pub const TIMEOUT: Duration = Duration::from_mins(1);
/// The key types of FindCoordinator.
pub const GROUP: i8 = 0;
pub const TRANSACTION: i8 = 1;

pub struct Brokers(pub Vec<Connection>);

pub type Producer = (ProducerId, ProducerEpoch);

/// A member of a consumer group (KIP-848).
pub struct Member {
    group: String,
    topic: &'static str,
    pub coordinator: i32,
    pub epoch: i32,
    assigned: Vec<TopicPartitions>,
}

impl Brokers {
    pub fn connect(cluster: &Cluster, client_id: &str, security: &Security) -> Self {
        let connect = |address: std::net::SocketAddr| {
            Connection::connect_with(&address.to_string(), client_id, TIMEOUT, security)
                .expect("it authenticates")
        };
        Self(cluster.brokers().into_iter().map(connect).collect())
    }

    pub fn node(&mut self, id: i32) -> &mut Connection {
        &mut self.0[id as usize - 1]
    }

    pub fn coordinator(&mut self, key_type: i8, key: &str) -> i32 {
        let request =
            FindCoordinatorRequest { key_type, coordinator_keys: vec![key.into()], ..Default::default() };
        retry("FindCoordinator", || {
            let found = &self.node(1).call_highest(&request)?.coordinators[0];
            check(found.error_code).map(|()| found.node_id)
        })
    }

    pub fn init_producer_id(&mut self, node: i32, transactional_id: Option<&str>) -> Producer {
        let request = InitProducerIdRequest {
            transactional_id: transactional_id.map(Into::into),
            transaction_timeout_ms: 60_000,
            producer_id: -1,
            producer_epoch: -1,
            ..Default::default()
        };
        retry("InitProducerId", || {
            let response = self.node(node).call(&request, 5)?;
            check(response.error_code)?;
            Ok((ProducerId(response.producer_id), ProducerEpoch(response.producer_epoch)))
        })
    }
}

impl Member {
    /// Joins the group, and waits for the topic's partition.
    pub fn join(brokers: &mut Brokers, group: &str, topic: &'static str) -> Self {
        let coordinator = brokers.coordinator(GROUP, group);
        let mut member = Self { group: group.into(), topic, coordinator, epoch: 0, assigned: Vec::new() };
        wait_for("the member has a partition", &1, || {
            retry("ConsumerGroupHeartbeat", || member.heartbeat(brokers));
            member.assigned.len()
        });
        member
    }

    pub fn heartbeat(&mut self, brokers: &mut Brokers) -> Result<(), Error> {
        let request = ConsumerGroupHeartbeatRequest {
            group_id: self.group.as_str().into(),
            member_id: self.group.as_str().into(),
            member_epoch: self.epoch,
            rebalance_timeout_ms: 60_000,
            subscribed_topic_names: Some(vec![self.topic.into()]),
            topic_partitions: Some(self.assigned.clone()),
            ..Default::default()
        };
        let response = brokers.node(self.coordinator).call_highest(&request)?;
        check(response.error_code)?;
        self.epoch = response.member_epoch;
        if let Some(assignment) = response.assignment {
            let topics = assignment.topic_partitions.into_iter();
            self.assigned = topics
                .map(|it| TopicPartitions { topic_id: it.topic_id, partitions: it.partitions })
                .collect();
        }
        Ok(())
    }

    pub fn commit(&self, brokers: &mut Brokers, offset: Offset) {
        commit(brokers.node(self.coordinator), &self.group, (&self.group, self.epoch), self.topic, offset);
    }
}

/// `member` is the member id, with its epoch or generation.
pub fn commit(connection: &mut Connection, group: &str, member: (&str, i32), topic: &str, offset: Offset) {
    let partitions = vec![OffsetCommitRequestPartition { committed_offset: offset.0, ..Default::default() }];
    let request = OffsetCommitRequest {
        group_id: group.into(),
        member_id: member.0.into(),
        generation_id_or_member_epoch: member.1,
        topics: vec![OffsetCommitRequestTopic { name: topic.into(), partitions, ..Default::default() }],
        ..Default::default()
    };
    let response = connection.call(&request, 9).expect("a response to OffsetCommit");
    assert_eq!(response.topics[0].partitions[0].error_code, 0, "OffsetCommit of {group}");
}

/// Creates a topic, and returns its id. After a change of controller, a retry can find that it exists.
pub fn ensure_topic(connection: &mut Connection, topic: CreatableTopic<'_>) -> Uuid {
    let request = CreateTopicsRequest { topics: vec![topic], timeout_ms: 60_000, validate_only: false };
    retry("CreateTopics", || {
        let created = connection.call_highest(&request)?.topics.remove(0);
        if created.error_code != ErrorCode::TopicAlreadyExists.code() {
            return check(created.error_code).map(|()| created.topic_id);
        }
        let found = &connection.metadata(Some(&[&request.topics[0].name]))?.topics[0];
        check(found.error_code).map(|()| found.topic_id)
    })
}

/// A batch of one record.
pub fn batch(now: Timestamp, producer: Producer, sequence: i32, is_transactional: bool) -> Vec<u8> {
    let builder = BatchBuilder::new(Offset::ZERO).producer(producer.0, producer.1, sequence);
    let mut builder = builder.transactional(is_transactional);
    builder.append(now, None, Some(b"value"), []);
    builder.finish()
}

pub fn check(code: i16) -> Result<(), Error> {
    if code == 0 { Ok(()) } else { Err(Error::Kafka { code, message: None }) }
}

/// Retries after an error response, such as that of a broker whose metadata lags.
pub fn retry<T>(what: &str, mut attempt: impl FnMut() -> Result<T, Error>) -> T {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        match attempt() {
            Ok(result) => return result,
            Err(error) => assert!(error.code().is_some() && Instant::now() < deadline, "{what}: {error}"),
        }
        std::thread::sleep(Duration::from_millis(5));
    }
}

pub fn wait_for<T: PartialEq + Debug>(what: &str, expected: &T, mut read: impl FnMut() -> T) {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let found = read();
        if found == *expected {
            return;
        }
        assert!(Instant::now() < deadline, "never saw that {what}: {found:?} instead of {expected:?}");
        std::thread::sleep(Duration::from_millis(5));
    }
}
