//! ShareGroupHeartbeat v1, ShareGroupDescribe v1, AlterShareGroupOffsets v0 and DeleteShareGroupOffsets v0
//! (KIP-932).
//!
//! All need `share.version` 1. Topics on which the client is not authorized are rejected here; the group's
//! coordinator does the rest.

use bytes::BytesMut;
use coordinator::errors::share_offsets_message;
use coordinator::{Request, Response};
use protocol::client::alter_share_group_offsets::{
    AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsResponse, AlterShareGroupOffsetsResponsePartition,
    AlterShareGroupOffsetsResponseTopic,
};
use protocol::client::delete_share_group_offsets::{
    DeleteShareGroupOffsetsRequest, DeleteShareGroupOffsetsResponse, DeleteShareGroupOffsetsResponseTopic,
};
use protocol::client::share_group_describe::{
    DescribedGroup, ShareGroupDescribeRequest, ShareGroupDescribeResponse,
};
use protocol::client::share_group_heartbeat::{ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse};
use protocol::enums::AclOperation;
use protocol::wire::Reader;
use protocol::{ErrorCode, Uuid};

use super::administration::{Described, DescribedFields, ModernDescribe, describe_each};
use super::sliced::{self, Decode};
use super::{Part, allows, allows_topic, dispatch_all};
use crate::api::gather::Gather;
use crate::api::{Cx, Outcome};
use crate::coordinators::has_share_groups;
use crate::node::Node;

/// The length of a UUID with hyphens, in UTF-16 units.
const MEMBER_ID_LEN_MAX: usize = 36;
pub(super) const TOPIC_DENIED: &str = "Topic authorization failed.";

/// Starts a ShareGroupHeartbeat.
pub fn heartbeat(cx: &mut Cx<'_>, body: BytesMut) -> Outcome {
    let Ok(request) = ShareGroupHeartbeatRequest::decode(&mut Reader::new(&body), cx.head.version) else {
        return Outcome::MALFORMED;
    };
    let mut topics = request.subscribed_topic_names.iter().flatten();
    let error = match check_group(cx, AclOperation::Read, &request.group_id) {
        Err(error) => error,
        Ok(()) if !(1..=MEMBER_ID_LEN_MAX).contains(&request.member_id.encode_utf16().count()) => {
            ErrorCode::InvalidRequest
        }
        Ok(()) if !topics.all(|topic| allows_topic(cx, AclOperation::Describe, topic)) => {
            ErrorCode::TopicAuthorizationFailed
        }
        Ok(()) => {
            return dispatch_all(
                cx,
                vec![Part::Dispatch(Request::ShareHeartbeat(request.into_owned()))],
                finish,
            );
        }
    };
    cx.respond(ShareGroupHeartbeatResponse { error_code: error.code(), ..Default::default() })
}

/// Starts a ShareGroupDescribe.
pub fn describe(cx: &mut Cx<'_>, body: BytesMut) -> Outcome {
    let decode: Decode = |body, version| {
        let request = ShareGroupDescribeRequest::decode(&mut Reader::new(body), version).ok()?;
        describe_each(request.group_ids, Request::ShareDescribe, request.include_authorized_operations)
    };
    sliced::start(cx, body, decode, Box::<ModernDescribe<DescribedGroup<'static>>>::default())
}

/// Starts an AlterShareGroupOffsets.
pub fn alter_offsets(cx: &mut Cx<'_>, body: BytesMut) -> Outcome {
    let Ok(request) = AlterShareGroupOffsetsRequest::decode(&mut Reader::new(&body), cx.head.version) else {
        return Outcome::MALFORMED;
    };
    if let Err(error) = check_group(cx, AclOperation::Read, &request.group_id) {
        let error_code = error.code();
        let error_message = share_offsets_message(error.code());
        return cx.respond(AlterShareGroupOffsetsResponse {
            error_code,
            error_message,
            ..Default::default()
        });
    }
    let mut request = request.into_owned();
    let denied =
        request.topics.extract_if(.., |topic| !allows_topic(cx, AclOperation::Read, &topic.topic_name));
    let denied = denied.map(|topic| AlterShareGroupOffsetsResponseTopic {
        topic_name: topic.topic_name,
        topic_id: Uuid::ZERO,
        partitions: (topic.partitions.iter())
            .map(|row| AlterShareGroupOffsetsResponsePartition {
                partition_index: row.partition_index,
                error_code: ErrorCode::TopicAuthorizationFailed.code(),
                error_message: Some(TOPIC_DENIED.into()),
            })
            .collect(),
    });
    let denied = AlterShareGroupOffsetsResponse { responses: denied.collect(), ..Default::default() };
    let parts = [
        Part::Resolved(Response::AlterShareOffsets(denied)),
        Part::Dispatch(Request::AlterShareOffsets(request)),
    ];
    dispatch_all(cx, parts, finish)
}

/// Starts a DeleteShareGroupOffsets.
pub fn delete_offsets(cx: &mut Cx<'_>, body: BytesMut) -> Outcome {
    let Ok(request) = DeleteShareGroupOffsetsRequest::decode(&mut Reader::new(&body), cx.head.version) else {
        return Outcome::MALFORMED;
    };
    if let Err(error) = check_group(cx, AclOperation::Delete, &request.group_id) {
        let error_code = error.code();
        let error_message = share_offsets_message(error.code());
        return cx.respond(DeleteShareGroupOffsetsResponse {
            error_code,
            error_message,
            ..Default::default()
        });
    }
    let mut request = request.into_owned();
    let denied =
        request.topics.extract_if(.., |topic| !allows_topic(cx, AclOperation::Read, &topic.topic_name));
    let denied = denied.map(|topic| DeleteShareGroupOffsetsResponseTopic {
        topic_name: topic.topic_name,
        topic_id: Uuid::ZERO,
        error_code: ErrorCode::TopicAuthorizationFailed.code(),
        error_message: Some(TOPIC_DENIED.into()),
    });
    let denied = DeleteShareGroupOffsetsResponse { responses: denied.collect(), ..Default::default() };
    let parts = [
        Part::Resolved(Response::DeleteShareOffsets(denied)),
        Part::Dispatch(Request::DeleteShareOffsets(request)),
    ];
    dispatch_all(cx, parts, finish)
}

/// Checks that share groups are enabled and that the client is authorized on the group.
pub(super) fn check_group(cx: &Cx<'_>, operation: AclOperation, group: &str) -> Result<(), ErrorCode> {
    if !has_share_groups(cx.node) {
        Err(ErrorCode::UnsupportedVersion)
    } else if !allows(cx, operation, group) {
        Err(ErrorCode::GroupAuthorizationFailed)
    } else {
        Ok(())
    }
}

/// The denied topics come first, unless the coordinator has an error for the whole group.
fn finish(cx: &mut Cx<'_>, gather: &mut Gather) -> Outcome {
    let mut responses = gather.take_responses();
    match (responses.pop(), responses.pop()) {
        (Some(Response::ShareHeartbeat(response)), None) => cx.respond(response),
        (Some(Response::AlterShareOffsets(mut response)), Some(Response::AlterShareOffsets(denied))) => {
            if response.error_code == ErrorCode::None.code() {
                response.responses.splice(..0, denied.responses);
            }
            cx.respond(response)
        }
        (Some(Response::DeleteShareOffsets(mut response)), Some(Response::DeleteShareOffsets(denied))) => {
            if response.error_code == ErrorCode::None.code() {
                response.responses.splice(..0, denied.responses);
            }
            cx.respond(response)
        }
        _ => Outcome::NO_RESULT,
    }
}

impl Described for DescribedGroup<'static> {
    fn is_enabled(node: &Node) -> bool {
        has_share_groups(node)
    }

    fn from_response(response: Response) -> Option<Self> {
        if let Response::ShareDescribe(group) = response { Some(group) } else { None }
    }

    fn topics(&self) -> impl Iterator<Item = &str> {
        self.members.iter().flat_map(|member| &member.assignment.topic_partitions).map(|it| &*it.topic_name)
    }

    fn fields(&mut self) -> DescribedFields<'_> {
        (&mut self.group_id, &mut self.error_code, &mut self.error_message, &mut self.authorized_operations)
    }

    fn respond(cx: &mut Cx<'_>, groups: Vec<Self>, entries_count: usize) -> Outcome {
        sliced::respond(cx, ShareGroupDescribeResponse { groups, ..Default::default() }, entries_count)
    }
}
