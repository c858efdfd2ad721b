//! The clients of one day, under names that no other day has, and the expiration of what they leave behind.

use super::steady::fetch_request;
use super::{DAYS_KEPT, DAYS_OF_TIMEOUTS, login};
use crate::full::brokers::{
    Brokers, GROUP, Member, TRANSACTION, batch, check, commit, ensure_topic, retry, wait_for,
};
use client::{Connection, ProduceOptions};
use it::cluster::{Cluster, security};
use protocol::client::alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, ReassignablePartition, ReassignableTopic,
};
use protocol::client::create_acls::{AclCreation, CreateAclsRequest};
use protocol::client::create_delegation_token::CreateDelegationTokenRequest;
use protocol::client::create_topics::{CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig};
use protocol::client::delete_acls::{DeleteAclsFilter, DeleteAclsRequest};
use protocol::client::delete_groups::DeleteGroupsRequest;
use protocol::client::describe_delegation_token::DescribeDelegationTokenRequest;
use protocol::client::describe_producers::{DescribeProducersRequest, TopicRequest};
use protocol::client::elect_leaders::{ElectLeadersRequest, TopicPartitions};
use protocol::client::end_txn::EndTxnRequest;
use protocol::client::join_group::{JoinGroupRequest, JoinGroupRequestProtocol};
use protocol::client::list_groups::ListGroupsRequest;
use protocol::client::list_transactions::ListTransactionsRequest;
use protocol::client::share_fetch::{FetchPartition, FetchTopic, ShareFetchRequest};
use protocol::client::share_group_heartbeat::ShareGroupHeartbeatRequest;
use protocol::client::sync_group::{SyncGroupRequest, SyncGroupRequestAssignment};
use protocol::{ErrorCode, Offset, Timestamp, Uuid};
use std::collections::BTreeSet;
use std::io::ErrorKind;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

/// Has the default retention of a week, and another leader each day.
pub const WEEKLY: &str = "weekly";
/// Leads the topic of each day.
const DAILY_LEADER: i32 = 3;

pub struct Daily {
    admin: Brokers,
    days: Vec<Day>,
}

/// What the clients of a day have left behind.
struct Day {
    /// The first offset of its segment of `WEEKLY`.
    first_offset: Offset,
    producer_ids: [i64; 2],
    /// Left open until the broker closes it.
    idle: Option<Connection>,
}

/// The user, client id, topic and transactional id of a day, and the prefix of its groups.
fn name(day: i64) -> String {
    format!("day-{day:04}")
}

fn weekly_leader(day: i64) -> i32 {
    2 + (day % 2) as i32
}

impl Daily {
    pub fn new(admin: Brokers) -> Self {
        Self { admin, days: Vec::new() }
    }

    pub fn work(&mut self, cluster: &Cluster, now: Timestamp) {
        let day = self.days.len() as i64;
        let name = name(day);
        self.move_leader(weekly_leader(day));
        let topic_id = create_topic(self.admin.node(1), &name, [DAILY_LEADER, 1, 2], &[]);
        let credentials = self.admit(&name);
        let mut client = Brokers::connect(cluster, &name, &security(&credentials));
        let (first_offset, producer_ids) = produce(&mut client, &name, weekly_leader(day), now);
        let request = fetch_request(WEEKLY, first_offset, (0, 0));
        assert_eq!(client.node(weekly_leader(day)).call(&request, 12).expect("a response").error_code, 0);
        join_classic_group(&mut client, &format!("{name}-classic"), first_offset);
        // The members never leave, so their sessions expire.
        Member::join(&mut client, &format!("{name}-consumer"), WEEKLY).commit(&mut client, first_offset);
        acquire_record(&mut client, &name, topic_id, now);
        let idle = Some(client.0.swap_remove(day as usize % 3));
        self.days.push(Day { first_offset, producer_ids, idle });
    }

    /// Call it after the clock has stepped, and before the day's work. It waits for exactly the expected
    /// state, so it fails for an early expiration as for a late one.
    pub fn check_expiration(&mut self) {
        let today = self.days.len() as i64;
        let younger_than = |day_count: i64| (today - day_count + 1).max(0)..today;
        let names =
            |day_count, suffix: &'static str| younger_than(day_count).map(move |day| name(day) + suffix);
        let Self { admin, days } = self;

        for id in 1..=3 {
            wait_for("tokens last a day", &BTreeSet::new(), || token_owners(admin.node(id)));
        }
        wait_for("transactional ids last a week", &names(DAYS_KEPT, "").collect(), || {
            transactional_ids(admin)
        });

        // A classic group's offsets are kept from when it is empty, and a consumer group's from their commit.
        let with_members =
            ["-classic", "-consumer", "-share"].into_iter().flat_map(|it| names(DAYS_OF_TIMEOUTS, it));
        let mut expected = BTreeSet::from_iter(with_members.chain(["steady".into()]));
        wait_for("the sessions of members expire", &expected, || groups(admin, |state| state != "Empty"));
        expected.extend(names(DAYS_OF_TIMEOUTS + DAYS_KEPT, "-classic").chain(names(DAYS_KEPT, "-consumer")));
        expected.extend(names(DAYS_OF_TIMEOUTS + 1, "-share"));
        wait_for("groups expire with their offsets", &expected, || groups(admin, |_| true));

        let leader = admin.node(weekly_leader(today - 1));
        let oldest = days[younger_than(DAYS_KEPT).start as usize].first_offset;
        wait_for("segments last a week", &oldest, || {
            retry("ListOffsets", || leader.list_offset(WEEKLY, 0, Timestamp(-2))).0
        });
        let expected =
            younger_than(DAYS_OF_TIMEOUTS).flat_map(|day| days[day as usize].producer_ids).collect();
        wait_for("producer ids expire", &expected, || producer_ids(leader));

        for day in younger_than(DAYS_OF_TIMEOUTS + 1) {
            let idle = days[day as usize].idle.as_ref().expect("it is kept until it is closed");
            let is_due = day == today - DAYS_OF_TIMEOUTS;
            wait_for("an idle connection is closed", &is_due, || is_closed(idle));
            if is_due {
                days[day as usize].idle = None;
                delete(admin, &name(day));
            }
        }
    }

    fn move_leader(&mut self, leader: i32) {
        let replicas = vec![leader, 5 - leader, 1];
        let partitions = vec![ReassignablePartition { partition_index: 0, replicas: Some(replicas) }];
        let topics = vec![ReassignableTopic { name: WEEKLY.into(), partitions }];
        let request = AlterPartitionReassignmentsRequest { topics, ..Default::default() };
        let response = self.admin.node(2).call_highest(&request).expect("a response");
        assert_eq!(response.responses[0].partitions[0].error_code, 0);
        let topic_partitions = Some(vec![TopicPartitions { topic: WEEKLY.into(), partitions: vec![0] }]);
        let request = ElectLeadersRequest { topic_partitions, ..Default::default() };
        let response = self.admin.node(3).call_highest(&request).expect("a response");
        let code = response.replica_election_results[0].partition_result[0].error_code;
        assert!(code == 0 || code == ErrorCode::ElectionNotNeeded.code(), "ElectLeaders: {code}");
    }

    /// Gives a new user its ACLs and a delegation token. Returns its client properties.
    fn admit(&mut self, user: &str) -> String {
        // All operations on topics, groups and transactional ids with this prefix.
        let acl = |resource_type, prefix: &str| AclCreation {
            resource_type,
            resource_name: prefix.to_owned().into(),
            resource_pattern_type: 4,
            principal: format!("User:{user}").into(),
            host: "*".into(),
            operation: 2,
            permission_type: 3,
        };
        let request =
            CreateAclsRequest { creations: vec![acl(2, WEEKLY), acl(2, user), acl(3, user), acl(5, user)] };
        let response = self.admin.node(2).call_highest(&request).expect("a response");
        assert!(response.results.iter().all(|result| result.error_code == 0), "{response:?}");
        let request = CreateDelegationTokenRequest {
            owner_principal_type: Some("User".into()),
            owner_principal_name: Some(user.into()),
            max_lifetime_ms: -1,
            ..Default::default()
        };
        let token = self.admin.node(3).call_highest(&request).expect("a response");
        assert_eq!(token.error_code, 0);
        let options = format!(
            "username=\"{}\" password=\"{}\" tokenauth=true",
            token.token_id,
            STANDARD.encode(&token.hmac)
        );
        // Metadata is applied in order, so a broker that has the token also has the ACLs and the topic.
        for connection in &mut self.admin.0 {
            wait_for("each broker has the token", &[user.to_owned()].into(), || token_owners(connection));
        }
        login("SCRAM-SHA-256", &format!("{} {options};", super::SCRAM_MODULE))
    }
}

pub fn create_topic(
    connection: &mut Connection,
    name: &str,
    replicas: [i32; 3],
    configs: &[(&str, &str)],
) -> Uuid {
    let configs = configs
        .iter()
        .map(|&(name, value)| CreatableTopicConfig { name: name.into(), value: Some(value.into()) });
    let topic = CreatableTopic {
        name: name.into(),
        num_partitions: -1,
        replication_factor: -1,
        assignments: vec![CreatableReplicaAssignment { partition_index: 0, broker_ids: replicas.to_vec() }],
        configs: configs.collect(),
    };
    ensure_topic(connection, topic)
}

/// Writes to `WEEKLY` with idempotence, and in a transaction that aborts on every other day. Returns the
/// first offset and both producer ids.
fn produce(client: &mut Brokers, name: &str, leader: i32, now: Timestamp) -> (Offset, [i64; 2]) {
    let idempotent = client.init_producer_id(leader, None);
    let records = batch(now, idempotent, 0, false);
    let first =
        retry("Produce", || client.node(leader).produce(WEEKLY, 0, &records, &ProduceOptions::default()));

    let coordinator = client.coordinator(TRANSACTION, name);
    let (id, epoch) = client.init_producer_id(coordinator, Some(name));
    let records = batch(now, (id, epoch), 0, true);
    let options = ProduceOptions { transactional_id: Some(name), version_max: 12, ..Default::default() };
    let last =
        retry("a transactional Produce", || client.node(leader).produce(WEEKLY, 0, &records, &options));
    let request = EndTxnRequest {
        transactional_id: name.into(),
        producer_id: id.0,
        producer_epoch: epoch.0,
        committed: leader == 2,
    };
    retry("EndTxn", || check(client.node(coordinator).call(&request, 5)?.error_code));
    // The transaction has to be complete before the clock steps.
    wait_for("the marker is replicated", &last.base_offset.plus(2), || {
        retry("ListOffsets", || client.node(leader).list_offset(WEEKLY, 0, Timestamp(-1))).0
    });
    let request = ListTransactionsRequest { duration_filter: -1, ..Default::default() };
    wait_for("the transaction is complete", &true, || {
        let listed = client.node(coordinator).call_highest(&request).expect("a response").transaction_states;
        listed.iter().any(|it| it.transactional_id == name && it.transaction_state.starts_with("Complete"))
    });
    (first.base_offset, [idempotent.0.0, id.0])
}

fn join_classic_group(client: &mut Brokers, group: &str, offset: Offset) {
    let coordinator = client.coordinator(GROUP, group);
    let connection = client.node(coordinator);
    // Version 0 of a subscription to `WEEKLY`, without user data.
    let subscription =
        [&[0, 0, 0, 0, 0, 1, 0, WEEKLY.len() as u8][..], WEEKLY.as_bytes(), &[0xff; 4]].concat();
    let mut request = JoinGroupRequest {
        group_id: group.into(),
        session_timeout_ms: super::TIMEOUT_MS as i32,
        rebalance_timeout_ms: 60_000,
        protocol_type: "consumer".into(),
        protocols: vec![JoinGroupRequestProtocol { name: "range".into(), metadata: subscription.into() }],
        ..Default::default()
    };
    // The first response is MEMBER_ID_REQUIRED.
    let generation_id = retry("JoinGroup", || {
        let response = connection.call_highest(&request)?;
        request.member_id = response.member_id.into_owned().into();
        check(response.error_code).map(|()| response.generation_id)
    });
    let member_id = request.member_id;
    let request = SyncGroupRequest {
        group_id: group.into(),
        generation_id,
        member_id: member_id.clone(),
        assignments: vec![SyncGroupRequestAssignment {
            member_id: member_id.clone(),
            assignment: vec![0; 10].into(),
        }],
        ..Default::default()
    };
    assert_eq!(connection.call(&request, 4).expect("a response").error_code, 0, "SyncGroup");
    commit(connection, group, (&member_id, generation_id), WEEKLY, offset);
}

/// A share consumer acquires a record of the day's topic, and never acknowledges it.
fn acquire_record(client: &mut Brokers, name: &str, topic_id: Uuid, now: Timestamp) {
    let group = format!("{name}-share");
    let coordinator = client.coordinator(GROUP, &group);
    let mut heartbeat = ShareGroupHeartbeatRequest {
        group_id: group.as_str().into(),
        member_id: name.into(),
        subscribed_topic_names: Some(vec![name.into()]),
        ..Default::default()
    };
    wait_for("the share consumer has a partition", &true, || {
        let response = client.node(coordinator).call_highest(&heartbeat).expect("a response");
        assert_eq!(response.error_code, 0, "{response:?}");
        heartbeat.member_epoch = response.member_epoch;
        response.assignment.is_some_and(|assignment| !assignment.topic_partitions.is_empty())
    });
    let producer = client.init_producer_id(DAILY_LEADER, None);
    let leader = client.node(DAILY_LEADER);
    let mut request = ShareFetchRequest {
        group_id: Some(group.as_str().into()),
        member_id: Some(name.into()),
        max_bytes: 1 << 20,
        max_records: 10,
        batch_size: 10,
        topics: vec![FetchTopic { topic_id, partitions: vec![FetchPartition::default()] }],
        ..Default::default()
    };
    // The group starts at the log end offset of its first fetch, so an earlier record is not delivered.
    wait_for("a record is acquired", &true, || {
        let records = batch(now, producer, request.share_session_epoch, false);
        retry("Produce", || leader.produce(name, 0, &records, &ProduceOptions::default()));
        let response = leader.call_highest(&request).expect("a response");
        assert_eq!(response.error_code, 0, "{response:?}");
        request.share_session_epoch += 1;
        response
            .responses
            .iter()
            .flat_map(|topic| &topic.partitions)
            .any(|it| !it.acquired_records.is_empty())
    });
}

/// Deletes what never expires: the share group, the topic and the ACLs of a day.
fn delete(admin: &mut Brokers, name: &str) {
    let group = format!("{name}-share");
    let coordinator = admin.coordinator(GROUP, &group);
    let request = DeleteGroupsRequest { groups_names: vec![group.into()] };
    retry("DeleteGroups", || check(admin.node(coordinator).call_highest(&request)?.results[0].error_code));
    admin.node(1).delete_topic(name).expect("the topic is deleted");
    let any = DeleteAclsFilter {
        resource_type_filter: 1,
        resource_name_filter: None,
        pattern_type_filter: 1,
        principal_filter: Some(format!("User:{name}").into()),
        host_filter: None,
        operation: 1,
        permission_type: 1,
    };
    let response = admin.node(2).call_highest(&DeleteAclsRequest { filters: vec![any] }).expect("a response");
    assert_eq!(response.filter_results[0].matching_acls.len(), 4);
}

fn token_owners(connection: &mut Connection) -> BTreeSet<String> {
    let response =
        connection.call_highest(&DescribeDelegationTokenRequest { owners: None }).expect("a response");
    assert_eq!(response.error_code, 0);
    response.tokens.iter().map(|token| token.principal_name.to_string()).collect()
}

fn transactional_ids(admin: &mut Brokers) -> BTreeSet<String> {
    let request = ListTransactionsRequest { duration_filter: -1, ..Default::default() };
    let of_broker = |connection: &mut Connection| {
        let listed = connection.call_highest(&request).expect("a response").transaction_states;
        Vec::from_iter(listed.iter().map(|it| it.transactional_id.to_string()))
    };
    admin.0.iter_mut().flat_map(of_broker).collect()
}

fn groups(admin: &mut Brokers, has_state: impl Fn(&str) -> bool) -> BTreeSet<String> {
    let of_broker = |connection: &mut Connection| {
        let listed = connection.call_highest(&ListGroupsRequest::default()).expect("a response").groups;
        Vec::from_iter(
            listed.iter().filter(|it| has_state(&it.group_state)).map(|it| it.group_id.to_string()),
        )
    };
    admin.0.iter_mut().flat_map(of_broker).collect()
}

fn producer_ids(leader: &mut Connection) -> BTreeSet<i64> {
    let topics = vec![TopicRequest { name: WEEKLY.into(), partition_indexes: vec![0] }];
    let response = leader.call_highest(&DescribeProducersRequest { topics }).expect("a response");
    response.topics[0].partitions[0].active_producers.iter().map(|it| it.producer_id).collect()
}

/// An idle connection has nothing to read until it is closed.
fn is_closed(connection: &Connection) -> bool {
    connection.stream().set_nonblocking(true).expect("a socket option");
    !connection.stream().peek(&mut [0]).is_err_and(|error| error.kind() == ErrorKind::WouldBlock)
}
