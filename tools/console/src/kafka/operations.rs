//! The user's authorized operations on the cluster, a topic or a group (KIP-430), from which the page decides
//! what to offer.

use super::context::{Context, check_name};
use crate::api::permissions::{Operation, Permissions};
use crate::call::{Call, Failure, Kind};
use kafka_client::cluster::{Route, checked};
use protocol::ErrorCode;
use protocol::client::create_topics::{CreatableTopic, CreateTopicsRequest};
use protocol::client::describe_groups::DescribeGroupsRequest;
use protocol::client::metadata::{MetadataRequest, MetadataRequestTopic};
use protocol::enums::AclOperation;

const REPORTED: [(AclOperation, Operation); 9] = [
    (AclOperation::Read, Operation::Read),
    (AclOperation::Write, Operation::Write),
    (AclOperation::Create, Operation::Create),
    (AclOperation::Delete, Operation::Delete),
    (AclOperation::Alter, Operation::Alter),
    (AclOperation::Describe, Operation::Describe),
    (AclOperation::DescribeConfigs, Operation::DescribeConfigs),
    (AclOperation::AlterConfigs, Operation::AlterConfigs),
    (AclOperation::ClusterAction, Operation::ClusterAction),
];

pub fn get(call: &Call, context: &mut Context<'_>) -> Result<Permissions, Failure> {
    call.query.iter().try_for_each(|(_, name)| check_name("name", name))?;
    let bits = match ["topic", "group", "newTopic"].map(|key| call.param(key)) {
        [None, None, None] => of_cluster(context)?,
        [Some("*"), None, None] => of_topics(context, None)?,
        [Some(topic), None, None] => of_topics(context, Some(topic))?,
        [None, Some(group), None] => of_group(context, group)?,
        [None, None, Some(name)] if may_create(context, name)? => bit(AclOperation::Create),
        [None, None, Some(_)] => 0,
        _ => return Err(Failure::invalid("Only one of topic, group and newTopic may be given.")),
    };
    let allowed = REPORTED.into_iter().filter(|(operation, _)| bits & bit(*operation) != 0);
    Ok(Permissions { operations: allowed.map(|(_, reported)| reported).collect() })
}

fn bit(operation: AclOperation) -> i32 {
    1 << operation.code()
}

fn of_cluster(context: &mut Context<'_>) -> Result<i32, Failure> {
    Ok(context.brokers()?.registry.operations)
}

/// The operations on the named topic, or those that are allowed on at least one topic.
fn of_topics(context: &mut Context<'_>, name: Option<&str>) -> Result<i32, Failure> {
    let request = MetadataRequest {
        topics: name.map(|name| vec![MetadataRequestTopic { name: Some(name.into()), ..Default::default() }]),
        allow_auto_topic_creation: false,
        include_topic_authorized_operations: true,
        ..Default::default()
    };
    Ok(context.cluster().call("describeTopics", Route::Any, |connection| {
        let topics = connection.call_highest(&request)?.topics;
        Ok(topics.iter().fold(0, |bits, topic| bits | topic.topic_authorized_operations))
    })?)
}

/// Sends the request to every broker, because FindCoordinator would create `__consumer_offsets`.
fn of_group(context: &mut Context<'_>, id: &str) -> Result<i32, Failure> {
    /// The last version that returns the operations for a group of any type (KIP-1043).
    const VERSION: i16 = 5;
    let request = DescribeGroupsRequest { groups: vec![id.into()], include_authorized_operations: true };
    let results = context.brokers()?.all(|connection| {
        let response = connection.call(&request, VERSION)?;
        let group = response.groups.first().ok_or(client::Error::Missing("group"))?;
        checked(group.error_code, None).map(|()| group.authorized_operations)
    });
    let found = results.into_values().find_map(|result| match result {
        Err(failure) if failure.kind == Kind::Denied => Some(0),
        result => result.ok(),
    });
    found.ok_or_else(|| Failure::unavailable("The group's coordinator is not available."))
}

/// No API lists a user's own ACLs, so a prefixed ACL shows only in a topic that it matches, or in a dry run
/// with a name. The dry run comes last, because the controller logs its denial.
fn may_create(context: &mut Context<'_>, name: &str) -> Result<bool, Failure> {
    let create = bit(AclOperation::Create);
    if of_cluster(context)? & create != 0 || of_topics(context, None)? & create != 0 {
        return Ok(true);
    }
    if name.is_empty() {
        return Ok(false);
    }
    // Without partitions, the topic uses none of the user's mutation quota.
    let topic = CreatableTopic { name: name.into(), num_partitions: 0, ..Default::default() };
    let request = CreateTopicsRequest { topics: vec![topic], timeout_ms: 2_000, validate_only: true };
    Ok(context.cluster().call("createTopics", Route::Any, |connection| {
        let topics = connection.call_highest(&request)?.topics;
        Ok(topics.iter().all(|topic| topic.error_code != ErrorCode::TopicAuthorizationFailed.code()))
    })?)
}
