//! What is refused before any group is looked at, and how requests of old versions are read like newer ones. The host asks too, where it has no
//! coordinator for the group.
//!
//! The group id "" may have committed offsets, as with Kafka, but no members.

use protocol::ErrorCode;
use protocol::client::heartbeat::HeartbeatResponse;
use protocol::client::leave_group::{LeaveGroupRequest, LeaveGroupResponse, MemberIdentity};
use protocol::client::sync_group::{SyncGroupRequest, SyncGroupResponse};

use crate::messages::{Client, Request, Response};
use crate::settings::Settings;
use crate::{classic, consumer, errors, share, streams};

/// How many protocols a member may speak. All of its group's are looked through at each rebalance, and clients have a few.
const PROTOCOLS_COUNT_MAX: usize = 1_000;

/// The answer to a request that no group could grant.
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

/// Whether a request is about a group without a name, and about something that such a group does not have. It has committed offsets.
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

/// From version 5 a member has to say what it takes the group for (KIP-559).
#[must_use]
pub fn names_no_protocol(version: i16, sync: &SyncGroupRequest<'_>) -> bool {
    version >= 5 && (sync.protocol_type.is_none() || sync.protocol_name.is_none())
}

/// Before version 3 a LeaveGroup is about one member, whom it names elsewhere.
pub fn name_members(client: &Client, leave: &mut LeaveGroupRequest<'static>) {
    if client.version < 3 {
        let member_id = leave.member_id.clone();
        leave.members = vec![MemberIdentity { member_id, group_instance_id: None, reason: None }];
    }
}

/// The answer as that version has it: before version 3 with the code of the one member for all.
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
