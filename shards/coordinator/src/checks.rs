//! Request validation that needs no group state, and the normalization of old request versions. The host also
//! validates requests for which it has no coordinator.
//!
//! The group id "" may have committed offsets, as with Kafka, but no members.

use protocol::ErrorCode;
use protocol::client::heartbeat::HeartbeatResponse;
use protocol::client::leave_group::{LeaveGroupRequest, LeaveGroupResponse, MemberIdentity};
use protocol::client::sync_group::{SyncGroupRequest, SyncGroupResponse};

use crate::messages::{Client, Request, Response};
use crate::settings::Settings;
use crate::{classic, consumer, errors, share, streams};

/// The maximum number of protocols in a JoinGroup. Every rebalance scans them all, and real clients send only
/// a few.
const PROTOCOLS_COUNT_MAX: usize = 1_000;

/// The error response for a request that is invalid regardless of the group's state.
#[must_use]
pub fn validation_error(version: i16, settings: &Settings, request: &Request) -> Option<Response> {
    let has_no_group = lacks_name(request);
    let invalid_group = ErrorCode::InvalidGroupId.code();
    match request {
        Request::Join(join) => {
            let timeouts = settings.session_timeout_ms_min..=settings.session_timeout_ms_max;
            let error = if has_no_group {
                ErrorCode::InvalidGroupId
            } else if !timeouts.contains(&join.session_timeout_ms) {
                ErrorCode::InvalidSessionTimeout
            } else if join.protocols.len() > PROTOCOLS_COUNT_MAX {
                ErrorCode::InconsistentGroupProtocol
            } else {
                return None;
            };
            Some(Response::Join(classic::error_response(version, &join.member_id, error)))
        }
        Request::Sync(sync) => {
            let error_code = if names_no_protocol(version, sync) {
                ErrorCode::InconsistentGroupProtocol.code()
            } else if has_no_group {
                invalid_group
            } else {
                return None;
            };
            Some(Response::Sync(SyncGroupResponse { error_code, ..SyncGroupResponse::default() }))
        }
        Request::ConsumerHeartbeat(heartbeat) => {
            consumer::heartbeat::validation_error(settings, version, heartbeat)
                .map(Response::ConsumerHeartbeat)
        }
        Request::ShareHeartbeat(heartbeat) => {
            share::heartbeat::validation_error(heartbeat).map(Response::ShareHeartbeat)
        }
        Request::StreamsHeartbeat(heartbeat) => streams::heartbeat::validation_error(heartbeat),
        _ if has_no_group => Some(errors::to_request(request, version, ErrorCode::InvalidGroupId)),
        _ => None,
    }
}

/// The response to a request of the classic protocol for a share or streams group.
#[must_use]
pub fn not_classic(client: &Client, request: &Request) -> Option<Response> {
    let unknown_member = ErrorCode::UnknownMemberId.code();
    Some(match request {
        Request::Join(join) => {
            let error = ErrorCode::InconsistentGroupProtocol;
            Response::Join(classic::error_response(client.version, &join.member_id, error))
        }
        Request::Sync(_) => {
            Response::Sync(SyncGroupResponse { error_code: unknown_member, ..Default::default() })
        }
        Request::Heartbeat(_) => {
            Response::Heartbeat(HeartbeatResponse { error_code: unknown_member, ..Default::default() })
        }
        Request::Leave(_) => {
            Response::Leave(LeaveGroupResponse { error_code: unknown_member, ..Default::default() })
        }
        _ => return None,
    })
}

/// Whether the group id is empty in an API that requires one. OffsetCommit and OffsetFetch accept an empty
/// id.
#[must_use]
pub fn lacks_name(request: &Request) -> bool {
    let needs_name = matches!(
        request,
        Request::Join(_)
            | Request::Sync(_)
            | Request::Heartbeat(_)
            | Request::Leave(_)
            | Request::DeleteOffsets(_)
            | Request::CommitInTransaction(_)
            | Request::ConsumerDescribe(_)
            | Request::ShareDescribe(_)
            | Request::SharePartitions(_)
            | Request::AlterShareOffsets(_)
            | Request::DeleteShareOffsets(_)
            | Request::StreamsDescribe { .. }
    );
    needs_name && request.group() == Some("")
}

/// From v5 on, SyncGroup must carry the protocol type and name (KIP-559).
#[must_use]
pub fn names_no_protocol(version: i16, sync: &SyncGroupRequest<'_>) -> bool {
    version >= 5 && (sync.protocol_type.is_none() || sync.protocol_name.is_none())
}

/// Before v3, LeaveGroup has a single top-level member id. This copies it into `members`.
pub fn name_members(client: &Client, leave: &mut LeaveGroupRequest<'static>) {
    if client.version < 3 {
        let member_id = leave.member_id.clone();
        leave.members = vec![MemberIdentity { member_id, group_instance_id: None, reason: None }];
    }
}

/// Before v3, the single member's error becomes the top-level error.
#[must_use]
pub fn leave_response(
    client: &Client,
    mut response: LeaveGroupResponse<'static>,
) -> LeaveGroupResponse<'static> {
    if client.version < 3 {
        let members = std::mem::take(&mut response.members);
        if response.error_code == ErrorCode::None.code() {
            response.error_code = members.first().map_or(response.error_code, |member| member.error_code);
        }
    }
    response
}
