//! DescribeGroups, ConsumerGroupDescribe, ListGroups and DeleteGroups: what tools ask about groups.
//!
//! What the client may not see or delete is told in front of the rest, or behind it, as Kafka has it. ListGroups asks the
//! coordinators of all partitions that this broker leads; while one of them is being read the whole is refused.
//!
//! Versions of DescribeGroups (0 to 6): 3 authorized operations (KIP-430); 4 static members (KIP-345); 5 flexible; 6
//! GROUP_ID_NOT_FOUND (KIP-1043). ConsumerGroupDescribe (0 and 1, KIP-848): 1 types of members (KIP-1099).
//! ListGroups (0 to 5): 3 flexible; 4 states (KIP-518); 5 types (KIP-848). DeleteGroups (0 to 3): 2 flexible; 3 messages.

use bytes::BytesMut;
use coordinator::{GroupFilter, Request, Response};
use protocol::client::consumer_group_describe::{
    self as consumer, ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse,
};
use protocol::client::delete_groups::{DeletableGroupResult, DeleteGroupsRequest, DeleteGroupsResponse};
use protocol::client::describe_groups::{DescribeGroupsRequest, DescribeGroupsResponse};
use protocol::client::list_groups::{ListGroupsRequest, ListGroupsResponse};
use protocol::enums::{AclOperation, ResourceType};
use protocol::wire::Reader;
use protocol::{ErrorCode, Set};

use super::{Part, REPEATS_COUNT_MAX, allows, ask_all, ask_all_led, repeats_count};
use crate::api::gather::Gather;
use crate::api::{Cx, Outcome};
use crate::coordinators::{self, has_consumer_protocol, refusal};

/// Those parts that the client may not have answered, then the others.
fn refused_first(
    cx: &Cx<'_>,
    names: impl Iterator<Item = String>,
    request: fn(String) -> Request,
) -> Vec<Part> {
    let (allowed, denied): (Vec<_>, Vec<_>) =
        names.partition(|group| allows(cx, AclOperation::Describe, group));
    let refuse = |group| {
        let code = ErrorCode::GroupAuthorizationFailed;
        Part::Told(refusal::to_request(&request(group), cx.head.version, code))
    };
    let denied = denied.into_iter().map(refuse);
    denied.chain(allowed.into_iter().map(|group| Part::Ask(request(group)))).collect()
}

/// Starts a DescribeGroups.
pub fn describe(cx: &mut Cx<'_>, body: BytesMut) -> Outcome {
    let Ok(request) = DescribeGroupsRequest::decode(&mut Reader::new(&body), cx.head.version) else {
        return Outcome::Close;
    };
    if repeats_count(request.groups.iter()) > REPEATS_COUNT_MAX {
        return Outcome::Close;
    }
    let names = request.groups.into_iter().map(|group| group.into_owned());
    let parts = refused_first(cx, names, Request::Describe);
    let finish = if request.include_authorized_operations { described::<true> } else { described::<false> };
    ask_all(cx, parts, finish)
}

fn described<const OPERATIONS: bool>(cx: &mut Cx<'_>, gather: &mut Gather) -> Outcome {
    let groups = gather.take_responses().into_iter().filter_map(|response| {
        let Response::Describe(mut group) = response else { return None };
        if OPERATIONS && group.error_code == ErrorCode::None.code() {
            group.authorized_operations = cx.client.operations(cx.node, ResourceType::Group, &group.group_id);
        }
        Some(group)
    });
    let groups = groups.collect();
    cx.answer(DescribeGroupsResponse { groups, ..Default::default() })
}

/// Starts a ConsumerGroupDescribe.
pub fn describe_consumers(cx: &mut Cx<'_>, body: BytesMut) -> Outcome {
    let Ok(request) = ConsumerGroupDescribeRequest::decode(&mut Reader::new(&body), cx.head.version) else {
        return Outcome::Close;
    };
    if repeats_count(request.group_ids.iter()) > REPEATS_COUNT_MAX {
        return Outcome::Close;
    }
    let names = request.group_ids.into_iter().map(|group| group.into_owned());
    let parts = if has_consumer_protocol(cx.node) {
        refused_first(cx, names, Request::ConsumerDescribe)
    } else {
        let code = ErrorCode::UnsupportedVersion;
        let refuse = |group| refusal::to_request(&Request::ConsumerDescribe(group), cx.head.version, code);
        names.map(|group| Part::Told(refuse(group))).collect()
    };
    let finish = match request.include_authorized_operations {
        true => consumers_described::<true>,
        false => consumers_described::<false>,
    };
    ask_all(cx, parts, finish)
}

fn consumers_described<const OPERATIONS: bool>(cx: &mut Cx<'_>, gather: &mut Gather) -> Outcome {
    let (client, node) = (&*cx.client, &*cx.node);
    let shows = |topic: &str| client.allows(node, AclOperation::Describe, ResourceType::Topic, topic);
    let groups = gather.take_responses().into_iter().filter_map(|response| {
        let Response::ConsumerDescribe(mut group) = response else { return None };
        if group.error_code != ErrorCode::None.code() {
            return Some(group);
        }
        let shows_all = |assignment: &consumer::Assignment<'_>| {
            assignment.topic_partitions.iter().all(|topic| shows(&topic.topic_name))
        };
        if !group.members.iter().all(|m| shows_all(&m.assignment) && shows_all(&m.target_assignment)) {
            return Some(consumer::DescribedGroup {
                error_code: ErrorCode::TopicAuthorizationFailed.code(),
                error_message: Some("The group has topics that the client may not describe.".into()),
                group_id: group.group_id,
                ..Default::default()
            });
        }
        if OPERATIONS {
            group.authorized_operations = client.operations(node, ResourceType::Group, &group.group_id);
        }
        Some(group)
    });
    let groups = groups.collect();
    cx.answer(ConsumerGroupDescribeResponse { groups, ..Default::default() })
}

/// Starts a ListGroups.
pub fn list(cx: &mut Cx<'_>, body: BytesMut) -> Outcome {
    let Ok(request) = ListGroupsRequest::decode(&mut Reader::new(&body), cx.head.version) else {
        return Outcome::Close;
    };
    let filter = GroupFilter::new(&request.states_filter, &request.types_filter);
    let gather = ask_all_led(cx, coordinators::TOPIC, || Request::List(filter.clone()), listed);
    cx.wait_for(gather)
}

fn listed(cx: &mut Cx<'_>, gather: &mut Gather) -> Outcome {
    let mut groups = Vec::new();
    for response in gather.take_responses() {
        let Response::List(response) = response else { return Outcome::Close };
        if response.error_code != ErrorCode::None.code() {
            return cx.answer(response);
        }
        groups.extend(response.groups);
    }
    if !cx.client.allows_cluster(cx.node, AclOperation::Describe) {
        groups.retain(|group| allows(cx, AclOperation::Describe, &group.group_id));
    }
    cx.answer(ListGroupsResponse { groups, ..Default::default() })
}

/// Starts a DeleteGroups.
pub fn delete(cx: &mut Cx<'_>, body: BytesMut) -> Outcome {
    let Ok(request) = DeleteGroupsRequest::decode(&mut Reader::new(&body), cx.head.version) else {
        return Outcome::Close;
    };
    let mut seen = Set::default();
    let names = request.groups_names.iter().filter(|name| seen.insert(&***name));
    let (allowed, denied): (Vec<_>, Vec<_>) = names.partition(|name| allows(cx, AclOperation::Delete, name));
    let ask = allowed.into_iter().map(|name| Part::Ask(Request::Delete(name.clone().into_owned())));
    let denied = denied.into_iter().map(|name| {
        Part::Told(Response::Delete(DeletableGroupResult {
            group_id: name.clone().into_owned().into(),
            error_code: ErrorCode::GroupAuthorizationFailed.code(),
            ..Default::default()
        }))
    });
    let parts = ask.chain(denied).collect();
    ask_all(cx, parts, deleted)
}

fn deleted(cx: &mut Cx<'_>, gather: &mut Gather) -> Outcome {
    let results = gather.take_responses().into_iter().filter_map(|response| match response {
        Response::Delete(result) => Some(result),
        _ => None,
    });
    let results = results.collect();
    cx.answer(DeleteGroupsResponse { results, ..Default::default() })
}
