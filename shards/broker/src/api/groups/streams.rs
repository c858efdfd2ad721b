//! StreamsGroupHeartbeat v0-1, StreamsGroupDescribe v0-1 (KIP-1071) and StreamsGroupTopologyDescriptionUpdate
//! v0 (KIP-1331).
//!
//! The names of a topology's topics and the client's rights on them are checked here. The internal topics
//! that the coordinator finds missing are requested in the member's name, and the heartbeat does not wait for
//! them.
//!
//! Versions: 1 of the heartbeat has the recovery lag as 64 bits and asks for topology descriptions; 1 of the
//! describe returns them. Not implemented: storing topology descriptions. The responses are those of a Kafka
//! without a plugin for them.

use std::borrow::Cow;
use std::collections::BTreeSet;

use bytes::BytesMut;
use coordinator::streams::StatusCode;
use coordinator::streams::topology::summary;
use coordinator::{Request, Response};
use metadata::topics;
use protocol::ErrorCode;
use protocol::client::create_topics::CreatableTopic;
use protocol::client::streams_group_describe::{
    DescribedGroup, StreamsGroupDescribeRequest, StreamsGroupDescribeResponse,
};
use protocol::client::streams_group_heartbeat::{
    StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse,
};
use protocol::client::streams_group_topology_description_update::{
    StreamsGroupTopologyDescriptionUpdateRequest, StreamsGroupTopologyDescriptionUpdateResponse,
};
use protocol::enums::AclOperation;
use protocol::wire::Reader;

use super::administration::{Described, DescribedFields, ModernDescribe, describe_each};
use super::sliced::{self, Decode};
use super::{Part, allows, allows_topic, dispatch_all};
use crate::api::gather::Gather;
use crate::api::{Cx, Outcome, encode};
use crate::coordinators::has_streams_groups;
use crate::messages::job::JobQueue;
use crate::node::Node;

type Rejection = (ErrorCode, Option<Cow<'static, str>>);

/// The most topics whose creation errors are listed in a heartbeat response's status.
const FAILURES_COUNT_MAX: usize = 3;

/// Starts a StreamsGroupHeartbeat.
pub fn heartbeat(cx: &mut Cx<'_>, body: BytesMut) -> Outcome {
    let Ok(request) = StreamsGroupHeartbeatRequest::decode(&mut Reader::new(&body), cx.head.version) else {
        return Outcome::MALFORMED;
    };
    if let Err((error, error_message)) =
        check_group(cx, &request.group_id).and_then(|()| check_topics(cx, &request))
    {
        return cx.respond(StreamsGroupHeartbeatResponse {
            error_code: error.code(),
            error_message,
            ..Default::default()
        });
    }
    dispatch_all(cx, vec![Part::Dispatch(Request::StreamsHeartbeat(Box::new(request.into_owned())))], finish)
}

/// Starts a StreamsGroupDescribe.
pub fn describe(cx: &mut Cx<'_>, body: BytesMut) -> Outcome {
    let decode: Decode = |body, version| {
        let request = StreamsGroupDescribeRequest::decode(&mut Reader::new(body), version).ok()?;
        let wants_topology_description = request.include_topology_description;
        let of_group = |group| Request::StreamsDescribe { group, wants_topology_description };
        describe_each(request.group_ids, of_group, request.include_authorized_operations)
    };
    sliced::start(cx, body, decode, Box::<ModernDescribe<DescribedGroup<'static>>>::default())
}

/// Responds to a StreamsGroupTopologyDescriptionUpdate. No heartbeat asks a member for one.
pub fn update_description(cx: &mut Cx<'_>, body: BytesMut) -> Outcome {
    let reader = &mut Reader::new(&body);
    let Ok(request) = StreamsGroupTopologyDescriptionUpdateRequest::decode(reader, cx.head.version) else {
        return Outcome::MALFORMED;
    };
    let no_plugin = "The broker has no streams group topology description plugin configured.";
    let (error, error_message) = check_group(cx, &request.group_id)
        .err()
        .unwrap_or((ErrorCode::UnsupportedVersion, Some(no_plugin.into())));
    let error_code = error.code();
    cx.respond(StreamsGroupTopologyDescriptionUpdateResponse {
        error_code,
        error_message,
        ..Default::default()
    })
}

fn check_group(cx: &Cx<'_>, group: &str) -> Result<(), Rejection> {
    if !has_streams_groups(cx.node) {
        Err((ErrorCode::UnsupportedVersion, None))
    } else if !allows(cx, AclOperation::Read, group) {
        Err((ErrorCode::GroupAuthorizationFailed, None))
    } else {
        Ok(())
    }
}

fn check_topics(cx: &Cx<'_>, request: &StreamsGroupHeartbeatRequest<'_>) -> Result<(), Rejection> {
    let mut names = BTreeSet::<&str>::new();
    for it in request.topology.iter().flat_map(|topology| &topology.subtopologies) {
        names.extend(it.source_topics.iter().chain(&it.repartition_sink_topics).map(|name| &**name));
        names.extend(
            it.repartition_source_topics.iter().chain(&it.state_changelog_topics).map(|it| &*it.name),
        );
    }
    let list = |is_wrong: fn(&str) -> bool| {
        let wrong = names.iter().filter(|name| is_wrong(name)).take(10);
        let wrong: Vec<String> = wrong.map(|name| format!("{name:.300}")).collect();
        (!wrong.is_empty()).then(|| wrong.join(","))
    };
    let message = if let Some(internal) = list(topics::is_internal) {
        format!("Use of Kafka internal topics {internal} in a Kafka Streams topology is prohibited.")
    } else if let Some(invalid) = list(|name| topics::name_error(name).is_some()) {
        format!("Topic names {invalid} are not valid topic names.")
    } else if names.iter().all(|name| allows_topic(cx, AclOperation::Describe, name)) {
        return Ok(());
    } else {
        return Err((ErrorCode::TopicAuthorizationFailed, None));
    };
    Err((ErrorCode::StreamsInvalidTopology, Some(message.into())))
}

fn finish(cx: &mut Cx<'_>, gather: &mut Gather) -> Outcome {
    let Some(Response::StreamsHeartbeat(mut result)) = gather.take_responses().pop() else {
        return Outcome::NO_RESULT;
    };
    let mut all = result.response.status.iter_mut().flatten();
    if let Some(status) = all.find(|status| status.status_code == StatusCode::MissingInternalTopics as i8)
        && let Some(reason) = create_topics(cx, &result.missing_topics)
    {
        status.status_detail = format!("{}; {reason}", status.status_detail).into();
    }
    cx.node.metrics.api(cx.head.key).record_error_code(result.response.error_code);
    result.response.throttle_time_ms = cx.client.throttle_ms();
    // Copying 64 bytes costs about as much as encoding one entry of another response.
    if result.endpoints_size() <= 64 * cx.node.identity.slices.inline_entries_count {
        return encode(&mut cx.effects.bytes, cx.head, |out, version| result.encode(out, version));
    }
    cx.node.metrics.deferred.responses += 1;
    cx.respond_from_job(JobQueue::Large, move |_, out, version| result.encode(out, version))
}

/// Starts creating the internal topics if the member is authorized to create all of them. Returns a status
/// message if it is not, or if a recent creation has failed.
fn create_topics(cx: &mut Cx<'_>, topics: &[CreatableTopic<'static>]) -> Option<String> {
    if !cx.client.allows_cluster_quietly(cx.node, AclOperation::Create) {
        let names = topics.iter().map(|topic| &*topic.name);
        let denied: Vec<&str> = names.filter(|name| !allows_topic(cx, AclOperation::Create, name)).collect();
        if !denied.is_empty() {
            return Some(format!("Unauthorized to CREATE on topics {}.", summary(denied.into_iter())));
        }
    }
    cx.auto_create.create(cx.now.mono, cx.node, cx.client, topics, cx.effects);
    let failures = topics.iter().filter_map(|topic| {
        Some(format!("{} ({})", topic.name, cx.auto_create.failure(cx.now.mono, &topic.name)?))
    });
    let failures: Vec<String> = failures.take(FAILURES_COUNT_MAX).collect();
    (!failures.is_empty()).then(|| format!("Creation failed: {}.", failures.join(", ")))
}

impl Described for DescribedGroup<'static> {
    fn is_enabled(node: &Node) -> bool {
        has_streams_groups(node)
    }

    fn from_response(response: Response) -> Option<Self> {
        if let Response::StreamsDescribe(group) = response { Some(*group) } else { None }
    }

    fn topics(&self) -> impl Iterator<Item = &str> {
        self.topology.iter().flat_map(|topology| topology.subtopologies.iter().flatten()).flat_map(|it| {
            let internal = it.repartition_source_topics.iter().chain(&it.state_changelog_topics);
            let named = it.source_topics.iter().chain(&it.repartition_sink_topics);
            named.chain(internal.map(|topic| &topic.name)).map(|name| &**name)
        })
    }

    fn fields(&mut self) -> DescribedFields<'_> {
        (&mut self.group_id, &mut self.error_code, &mut self.error_message, &mut self.authorized_operations)
    }

    fn respond(cx: &mut Cx<'_>, groups: Vec<Self>, entries_count: usize) -> Outcome {
        sliced::respond(cx, StreamsGroupDescribeResponse { groups, ..Default::default() }, entries_count)
    }
}
