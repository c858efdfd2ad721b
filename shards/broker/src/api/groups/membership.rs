//! Group membership and assignment: JoinGroup, SyncGroup, Heartbeat, LeaveGroup and ConsumerGroupHeartbeat.
//!
//! Each request names one group and returns its coordinator's response. A JoinGroup blocks its connection
//! while it waits for the other members.
//!
//! Versions of JoinGroup (0 to 9): 1 rebalance timeout; 4 MEMBER_ID_REQUIRED (KIP-394); 5 static members
//! (KIP-345); 6 flexible; 7 protocol type (KIP-559); 8 reason (KIP-800); 9 a rejoining static leader skips
//! the assignment (KIP-814). SyncGroup (0 to 5): 3 static members; 4 flexible; 5 protocol type and name,
//! which must be there (KIP-559). Heartbeat (0 to 4): 3 static members; 4 flexible. LeaveGroup (0 to 5): 3
//! several members (KIP-345); 4 flexible; 5 reason (KIP-800). ConsumerGroupHeartbeat (0 and 1, KIP-848): 1
//! regular expressions, and member ids made by the client (KIP-1082).

use bytes::BytesMut;
use coordinator::checks::names_no_protocol;
use coordinator::{Request, Response};
use protocol::ErrorCode;
use protocol::client::consumer_group_heartbeat::{
    ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse,
};
use protocol::client::heartbeat::HeartbeatRequest;
use protocol::client::join_group::JoinGroupRequest;
use protocol::client::leave_group::LeaveGroupRequest;
use protocol::client::sync_group::{SyncGroupRequest, SyncGroupResponse};
use protocol::enums::{AclOperation, ResourceType};
use protocol::wire::Reader;

use super::{Part, allows, dispatch_all, sliced};
use crate::api::gather::Gather;
use crate::api::{Cx, Outcome};
use crate::coordinators::{group_errors, has_consumer_protocol};

/// Starts a JoinGroup.
pub fn join(cx: &mut Cx<'_>, body: BytesMut) -> Outcome {
    match JoinGroupRequest::decode(&mut Reader::new(&body), cx.head.version) {
        // It may wait minutes for the other members, so it must not keep request memory that they need.
        Ok(request) => forward_body(cx, Request::Join(request.into_owned())),
        Err(_) => Outcome::MALFORMED,
    }
}

/// Starts a SyncGroup.
pub fn sync(cx: &mut Cx<'_>, body: BytesMut) -> Outcome {
    match SyncGroupRequest::decode(&mut Reader::new(&body), cx.head.version) {
        // Kafka checks this before authorization.
        Ok(request) if names_no_protocol(cx.head.version, &request) => {
            let error_code = ErrorCode::InconsistentGroupProtocol.code();
            cx.respond(SyncGroupResponse { error_code, ..Default::default() })
        }
        // It may wait minutes for the leader, so it keeps no request memory either.
        Ok(request) => forward_body(cx, Request::Sync(request.into_owned())),
        Err(_) => Outcome::MALFORMED,
    }
}

/// Starts a Heartbeat.
pub fn heartbeat(cx: &mut Cx<'_>, body: BytesMut) -> Outcome {
    match HeartbeatRequest::decode(&mut Reader::new(&body), cx.head.version) {
        Ok(request) => forward_body(cx, Request::Heartbeat(request.into_owned())),
        Err(_) => Outcome::MALFORMED,
    }
}

/// Starts a LeaveGroup.
pub fn leave(cx: &mut Cx<'_>, body: BytesMut) -> Outcome {
    match LeaveGroupRequest::decode(&mut Reader::new(&body), cx.head.version) {
        Ok(request) => forward_body(cx, Request::Leave(request.into_owned())),
        Err(_) => Outcome::MALFORMED,
    }
}

/// Starts a ConsumerGroupHeartbeat.
pub fn consumer_heartbeat(cx: &mut Cx<'_>, body: BytesMut) -> Outcome {
    let Ok(request) = ConsumerGroupHeartbeatRequest::decode(&mut Reader::new(&body), cx.head.version) else {
        return Outcome::MALFORMED;
    };
    let describes = |topic| cx.client.allows(cx.node, AclOperation::Describe, ResourceType::Topic, topic);
    let rejection = if !has_consumer_protocol(cx.node) {
        ErrorCode::UnsupportedVersion
    } else if allows(cx, AclOperation::Read, &request.group_id)
        && !request.subscribed_topic_names.iter().flatten().all(|topic| describes(topic))
    {
        ErrorCode::TopicAuthorizationFailed
    } else {
        return forward_body(cx, Request::ConsumerHeartbeat(request.into_owned()));
    };
    cx.respond(ConsumerGroupHeartbeatResponse { error_code: rejection.code(), ..Default::default() })
}

/// Sends the request to the group's coordinator if the client has Read on the group.
fn forward_body(cx: &mut Cx<'_>, request: Request) -> Outcome {
    let may_read = request.group().is_some_and(|group| allows(cx, AclOperation::Read, group));
    let reject = || group_errors::to_request(&request, cx.head.version, ErrorCode::GroupAuthorizationFailed);
    let part = if may_read { Part::Dispatch(request) } else { Part::Resolved(reject()) };
    dispatch_all(cx, [part], finish)
}

fn finish(cx: &mut Cx<'_>, gather: &mut Gather) -> Outcome {
    match gather.take_responses().pop() {
        Some(Response::Join(response)) => {
            let count = response.members.len();
            sliced::respond(cx, response, count)
        }
        Some(Response::Sync(response)) => cx.respond(response),
        Some(Response::Heartbeat(response)) => cx.respond(response),
        Some(Response::Leave(response)) => cx.respond(response),
        Some(Response::ConsumerHeartbeat(response)) => cx.respond(response),
        _ => Outcome::NO_RESULT,
    }
}
