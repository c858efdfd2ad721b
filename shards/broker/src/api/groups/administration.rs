//! The admin APIs for groups: DescribeGroups, ConsumerGroupDescribe, ListGroups and DeleteGroups.
//!
//! As in Kafka, unauthorized groups come first in a describe response and last in a delete response.
//! ListGroups queries the coordinators of all partitions that this broker leads, and fails while any of them
//! is loading.
//!
//! Versions of DescribeGroups (0 to 6): 3 authorized operations (KIP-430); 4 static members (KIP-345); 5
//! flexible; 6 GROUP_ID_NOT_FOUND (KIP-1043). ConsumerGroupDescribe (0 and 1, KIP-848): 1 types of members
//! (KIP-1099). ListGroups (0 to 5): 3 flexible; 4 states (KIP-518); 5 types (KIP-848). DeleteGroups (0 to 3):
//! 2 flexible; 3 messages.

use std::borrow::Cow;

use bytes::BytesMut;
use coordinator::{GroupFilter, Request, Response};
use protocol::client::consumer_group_describe::{
    self as consumer, ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse,
};
use protocol::client::delete_groups::{DeletableGroupResult, DeleteGroupsRequest, DeleteGroupsResponse};
use protocol::client::describe_groups::{DescribeGroupsRequest, DescribeGroupsResponse, DescribedGroup};
use protocol::client::list_groups::{ListGroupsRequest, ListGroupsResponse};
use protocol::enums::{AclOperation, ResourceType};
use protocol::wire::Reader;
use protocol::{ErrorCode, Set};

use super::sliced::{self, Collector, Decode};
use super::{Part, REPEATS_COUNT_MAX, allows, allows_topic, dispatch_to_all_led, repeats_count};
use crate::api::gather::Gather;
use crate::api::{Cx, Outcome};
use crate::coordinators::{self, group_errors, has_consumer_protocol};
use crate::messages::coordinator::DecodedGroups;
use crate::node::Node;

/// Starts a DescribeGroups.
pub fn describe(cx: &mut Cx<'_>, body: BytesMut) -> Outcome {
    let decode: Decode = |body, version| {
        let request = DescribeGroupsRequest::decode(&mut Reader::new(body), version).ok()?;
        describe_each(request.groups, Request::Describe, request.include_authorized_operations)
    };
    sliced::start(cx, body, decode, Box::<Describe>::default())
}

/// Starts a ConsumerGroupDescribe.
pub fn describe_consumers(cx: &mut Cx<'_>, body: BytesMut) -> Outcome {
    let decode: Decode = |body, version| {
        let request = ConsumerGroupDescribeRequest::decode(&mut Reader::new(body), version).ok()?;
        describe_each(request.group_ids, Request::ConsumerDescribe, request.include_authorized_operations)
    };
    sliced::start(cx, body, decode, Box::<ModernDescribe<consumer::DescribedGroup<'static>>>::default())
}

pub(super) fn describe_each(
    names: Vec<Cow<'_, str>>,
    request: impl Fn(String) -> Request,
    includes_operations: bool,
) -> Option<DecodedGroups> {
    if repeats_count(names.iter()) > REPEATS_COUNT_MAX {
        return None;
    }
    let requests = names.into_iter().map(|name| request(name.into_owned())).collect();
    Some(DecodedGroups { requests, includes_operations })
}

/// The response for a group on which the client is not authorized for that operation.
fn denial(cx: &Cx<'_>, operation: AclOperation, request: &Request) -> Option<Response> {
    let is_allowed = allows(cx, operation, request.group()?);
    (!is_allowed)
        .then(|| group_errors::to_request(request, cx.head.version, ErrorCode::GroupAuthorizationFailed))
}

#[derive(Default)]
struct Describe {
    denied: Vec<DescribedGroup<'static>>,
    groups: Vec<DescribedGroup<'static>>,
}

impl Collector for Describe {
    fn check(&mut self, cx: &Cx<'_>, request: Request) -> Option<Part> {
        let Some(Response::Describe(group)) = denial(cx, AclOperation::Describe, &request) else {
            return Some(Part::Dispatch(request));
        };
        self.denied.push(group);
        None
    }

    fn collect(&mut self, cx: &Cx<'_>, response: Response, includes_operations: bool) {
        let Response::Describe(mut group) = response else { return };
        if includes_operations && group.error_code == ErrorCode::None.code() {
            group.authorized_operations = cx.client.operations(cx.node, ResourceType::Group, &group.group_id);
        }
        self.groups.push(group);
    }

    fn finish(self: Box<Self>, cx: &mut Cx<'_>, entries_count: usize) -> Outcome {
        let Self { denied, mut groups } = *self;
        let entries_count = entries_count + denied.len();
        groups.splice(..0, denied);
        sliced::respond(cx, DescribeGroupsResponse { groups, ..Default::default() }, entries_count)
    }
}

/// A group in the response to a ConsumerGroupDescribe, ShareGroupDescribe or StreamsGroupDescribe.
pub(super) trait Described: Default + Send + 'static {
    fn is_enabled(node: &Node) -> bool;
    fn from_response(response: Response) -> Option<Self>;
    /// The topics on which the client needs Describe to see the group.
    fn topics(&self) -> impl Iterator<Item = &str>;
    fn fields(&mut self) -> DescribedFields<'_>;
    fn respond(cx: &mut Cx<'_>, groups: Vec<Self>, entries_count: usize) -> Outcome;
}

/// The group id, error code, error message and authorized operations.
pub(super) type DescribedFields<'a> =
    (&'a mut Cow<'static, str>, &'a mut i16, &'a mut Option<Cow<'static, str>>, &'a mut i32);

#[derive(Default)]
pub(super) struct ModernDescribe<G> {
    denied: Vec<G>,
    groups: Vec<G>,
}

impl<G: Described> Collector for ModernDescribe<G> {
    fn check(&mut self, cx: &Cx<'_>, request: Request) -> Option<Part> {
        if !G::is_enabled(cx.node) {
            return Some(Part::Resolved(group_errors::to_request(
                &request,
                cx.head.version,
                ErrorCode::UnsupportedVersion,
            )));
        }
        let Some(group) = denial(cx, AclOperation::Describe, &request).and_then(G::from_response) else {
            return Some(Part::Dispatch(request));
        };
        self.denied.push(group);
        None
    }

    fn collect(&mut self, cx: &Cx<'_>, response: Response, includes_operations: bool) {
        let Some(mut group) = G::from_response(response) else { return };
        // The members of a large group name the same topics thousands of times.
        let is_describable = {
            let mut seen = Set::default();
            let mut topics = group.topics().filter(|topic| seen.insert(*topic));
            topics.all(|topic| allows_topic(cx, AclOperation::Describe, topic))
        };
        if !is_describable {
            let name = std::mem::take(group.fields().0);
            group = G::default();
            let (group_id, error_code, error_message, _) = group.fields();
            *group_id = name;
            *error_code = ErrorCode::TopicAuthorizationFailed.code();
            *error_message = Some("The group has topics that the client may not describe.".into());
        }
        let (group_id, error_code, _, operations) = group.fields();
        if includes_operations && *error_code == ErrorCode::None.code() {
            *operations = cx.client.operations(cx.node, ResourceType::Group, group_id);
        }
        self.groups.push(group);
    }

    fn finish(self: Box<Self>, cx: &mut Cx<'_>, entries_count: usize) -> Outcome {
        let Self { denied, mut groups } = *self;
        let entries_count = entries_count + denied.len();
        groups.splice(..0, denied);
        G::respond(cx, groups, entries_count)
    }
}

impl Described for consumer::DescribedGroup<'static> {
    fn is_enabled(node: &Node) -> bool {
        has_consumer_protocol(node)
    }

    fn from_response(response: Response) -> Option<Self> {
        if let Response::ConsumerDescribe(group) = response { Some(group) } else { None }
    }

    fn topics(&self) -> impl Iterator<Item = &str> {
        let assignments =
            self.members.iter().flat_map(|member| [&member.assignment, &member.target_assignment]);
        assignments.flat_map(|it| &it.topic_partitions).map(|topic| &*topic.topic_name)
    }

    fn fields(&mut self) -> DescribedFields<'_> {
        (&mut self.group_id, &mut self.error_code, &mut self.error_message, &mut self.authorized_operations)
    }

    fn respond(cx: &mut Cx<'_>, groups: Vec<Self>, entries_count: usize) -> Outcome {
        sliced::respond(cx, ConsumerGroupDescribeResponse { groups, ..Default::default() }, entries_count)
    }
}

/// Starts a ListGroups.
pub fn list(cx: &mut Cx<'_>, body: BytesMut) -> Outcome {
    let Ok(request) = ListGroupsRequest::decode(&mut Reader::new(&body), cx.head.version) else {
        return Outcome::MALFORMED;
    };
    let filter = GroupFilter::new(&request.states_filter, &request.types_filter);
    let gather = dispatch_to_all_led(cx, coordinators::TOPIC, || Request::List(filter.clone()), listed);
    cx.wait_for(gather)
}

fn listed(cx: &mut Cx<'_>, gather: &mut Gather) -> Outcome {
    let mut groups = Vec::new();
    for response in gather.take_responses() {
        let Response::List(response) = response else { return Outcome::NO_RESULT };
        if response.error_code != ErrorCode::None.code() {
            return cx.respond(response);
        }
        groups.extend(response.groups);
    }
    if !cx.client.allows_cluster_quietly(cx.node, AclOperation::Describe) {
        groups.retain(|group| {
            cx.client.allows_quietly(cx.node, AclOperation::Describe, ResourceType::Group, &group.group_id)
        });
    }
    let count = groups.len();
    sliced::respond(cx, ListGroupsResponse { groups, ..Default::default() }, count)
}

/// Starts a DeleteGroups.
pub fn delete(cx: &mut Cx<'_>, body: BytesMut) -> Outcome {
    let decode: Decode = |body, version| {
        let request = DeleteGroupsRequest::decode(&mut Reader::new(body), version).ok()?;
        let mut seen = Set::default();
        let names = request.groups_names.iter().filter(|name| seen.insert(&***name));
        let requests = names.map(|name| Request::Delete(name.to_string())).collect();
        Some(DecodedGroups { requests, includes_operations: false })
    };
    sliced::start(cx, body, decode, Box::<Delete>::default())
}

#[derive(Default)]
struct Delete {
    results: Vec<DeletableGroupResult<'static>>,
    denied: Vec<DeletableGroupResult<'static>>,
}

impl Collector for Delete {
    fn check(&mut self, cx: &Cx<'_>, request: Request) -> Option<Part> {
        let Some(Response::Delete(result)) = denial(cx, AclOperation::Delete, &request) else {
            return Some(Part::Dispatch(request));
        };
        self.denied.push(result);
        None
    }

    fn collect(&mut self, _: &Cx<'_>, response: Response, _: bool) {
        if let Response::Delete(result) = response {
            self.results.push(result);
        }
    }

    fn finish(self: Box<Self>, cx: &mut Cx<'_>, _: usize) -> Outcome {
        let Self { mut results, denied } = *self;
        results.extend(denied);
        let count = results.len();
        sliced::respond(cx, DeleteGroupsResponse { results, ..Default::default() }, count)
    }
}
