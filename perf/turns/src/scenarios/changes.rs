//! Changes of the metadata. Those of leaders are in `following.rs`, and those of coordinators beside them.

use std::sync::Arc;

use metadata::cluster::Controller;
use metadata::records::{Record, Resource};
use protocol::client::describe_cluster::DescribeClusterRequest;
use protocol::client::describe_delegation_token::DescribeDelegationTokenRequest;
use protocol::client::describe_user_scram_credentials::DescribeUserScramCredentialsRequest;
use protocol::records::BatchBuilder;
use protocol::{BrokerEpoch, BrokerId, ErrorCode, Offset, ProducerId};

use super::offsets::{self, GROUP_OFFSETS_COUNT};
use super::{descriptions, logs};
use crate::cluster::{self, GROUP_TOPICS_COUNT, PARTITIONS_COUNT, Topic};
use crate::host::{FIRST_CONNECTION, Host};

/// `log.segment.delete.delay.ms`
pub const DELETE_DELAY_MS: u64 = 60_000;

pub fn run(host: &mut Host) {
    // A change may visit each connection.
    host.connect_many(host.size.consumers_count());
    configs(host);
    nodes(host);
    security(host);
    partitions(host);
    topics(host);
}

/// Asserts the result of a write to the last local topic.
#[track_caller]
fn assert_produce(host: &mut Host, acks: i16, error: ErrorCode) {
    let batch = logs::batch(host, BatchBuilder::new(Offset::ZERO));
    let sent = host.send(FIRST_CONNECTION, &logs::produce(host.size.local_topics().last(), 1, &batch, acks));
    host.receive_with(error.code(), sent);
}

fn configs(host: &mut Host) {
    let size = host.size;
    let topics = size.topics().take(size.of(2_000));
    host.measure_change(
        "configs_of_many_topics_change",
        topics.clone().map(|it| it.config("max.message.bytes", "99")),
    );
    assert_produce(host, 1, ErrorCode::MessageTooLarge);
    host.apply(topics.map(|topic| topic.config("max.message.bytes", "2000000")));

    let default = |value| [cluster::config(Resource::cluster(), "min.insync.replicas", value)];
    host.measure_change("default_config_changes", default("2"));
    let last = size.local_topics().last();
    host.apply(cluster::change(host, last, |partition| partition.isr = vec![BrokerId(1)]));
    assert_produce(host, -1, ErrorCode::NotEnoughReplicas);
    host.apply(cluster::change(host, last, |partition| partition.isr.push(BrokerId(2))));
    host.meter.suspend();
    host.apply(default("1"));
}

fn brokers_count(host: &mut Host) -> usize {
    host.request(&DescribeClusterRequest::default()).brokers.len()
}

fn nodes(host: &mut Host) {
    host.measure_change("broker_registers", [cluster::broker(4)]);
    assert_eq!(brokers_count(host), 4);

    // It has led all topics but the local ones.
    let topics = host.size.topics().skip(host.size.local_topics().count());
    let mut records = cluster::change(host, topics, |partition| {
        partition.leader = BrokerId(2);
        partition.isr = vec![BrokerId(2)];
    });
    records.push(Record::FenceBroker { id: BrokerId(3), epoch: BrokerEpoch(3) });
    host.measure_change("broker_of_other_partitions_is_fenced", records);
    assert_eq!(brokers_count(host), 3);

    let controller = Controller {
        id: BrokerId(100),
        incarnation: cluster::id(100),
        zk_migration_ready: false,
        endpoints: Vec::new(),
        features: Vec::new(),
    };
    host.measure_change("controller_registers", [Record::RegisterController(Arc::new(controller))]);
    let block = Record::ProducerIds { broker: BrokerId(2), epoch: BrokerEpoch(2), next: ProducerId(500_000) };
    host.measure_change("producer_ids_are_allocated", [block]);
    let level = Record::FeatureLevel { name: "share.version".to_owned(), level: 0 };
    host.measure_change("feature_level_changes", [level]);
}

fn security(host: &mut Host) {
    let size = host.size;
    let users = 0..size.users_count();
    host.measure_change(
        "many_acls_are_created",
        (size.acls_count()..).take(size.of(2_000)).map(cluster::acl),
    );
    host.measure_change(
        "many_acls_are_deleted",
        users.clone().map(|number| Record::RemoveAcl { id: cluster::id(number) }),
    );
    host.measure_change("quotas_of_all_users_change", users.clone().map(|user| cluster::quota(user, 2e6)));

    host.measure_change(
        "passwords_of_all_users_change",
        users.clone().map(|user| cluster::scram_credential(user, 8_192)),
    );
    let response = host.request(&DescribeUserScramCredentialsRequest { users: None });
    assert!(response.results.iter().all(|user| user.credential_infos[0].iterations == 8_192));

    host.measure_change(
        "all_tokens_expire",
        users.map(|user| Record::RemoveDelegationToken { id: format!("token-{user}") }),
    );
    let conn = descriptions::log_in(host);
    assert!(host.request_over(conn, &DescribeDelegationTokenRequest { owners: None }).tokens.is_empty());
}

fn partitions(host: &mut Host) {
    let topics = host.size.local_topics();
    let shrunk = cluster::change(host, topics.clone(), |partition| partition.isr = vec![BrokerId(1)]);
    host.measure_change("follower_leaves_every_isr", shrunk);
    assert_produce(host, -1, ErrorCode::None);

    let request = logs::follower_fetch(&logs::positions(host, topics.clone(), logs::LATEST));
    host.measure("follower_catches_up_in_all_partitions", |host| {
        host.request(&request);
        let count = cluster::accept_isr_changes(host);
        assert_eq!(count, host.size.local_partitions_count());
    });
}

fn topics(host: &mut Host) {
    let size = host.size;
    let logs_count = logs::logs_count(host);
    let created = cluster::topics(100_000..100_000 + size.of(250));
    let count = created.clone().count() * PARTITIONS_COUNT as usize;
    host.measure_change(
        "many_topics_are_created",
        created.clone().flat_map(|it| it.create(PARTITIONS_COUNT, &[1, 2])),
    );
    assert_eq!(logs::logs_count(host), logs_count + count);

    let wide = Topic(200_000);
    host.measure_change("topic_with_many_partitions_is_created", wide.create(count as i32, &[1, 2]));
    assert_eq!(logs::logs_count(host), logs_count + 2 * count);

    host.measure_change(
        "many_topics_are_deleted",
        created.chain([wide]).map(|topic| Record::RemoveTopic { id: topic.id() }),
    );
    assert_eq!(logs::logs_count(host), logs_count);
    let before = host.directories_count();
    host.measure("deleted_logs_are_removed", |host| {
        host.skip(DELETE_DELAY_MS);
        host.pass(1_000);
    });
    assert!(host.directories_count() <= before - 2 * count);

    // With a quarter of all offsets.
    let deleted_count = GROUP_TOPICS_COUNT / 4;
    let records = size.group_topics().take(deleted_count).map(|topic| Record::RemoveTopic { id: topic.id() });
    host.measure("topics_with_many_offsets_are_deleted", |host| {
        host.apply(records);
        host.pass(10_000);
    });
    let groups = offsets::group_ids(size);
    assert_eq!(
        offsets::committed_count(host, &groups[groups.len() - 1..], None),
        GROUP_OFFSETS_COUNT - deleted_count * PARTITIONS_COUNT as usize
    );
}
