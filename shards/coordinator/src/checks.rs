//! What is refused before any group is looked at, and how requests of old versions are read like newer ones. The host asks too, where it has no
//! coordinator for the group.
//!
//! The group id "" may have committed offsets, as with Kafka, but no members.

use protocol::ErrorCode;
use protocol::client::consumer_group_describe::DescribedGroup;
use protocol::client::consumer_group_heartbeat::ConsumerGroupHeartbeatResponse;
use protocol::client::delete_groups::DeletableGroupResult;
use protocol::client::heartbeat::HeartbeatResponse;
use protocol::client::leave_group::{LeaveGroupRequest, LeaveGroupResponse, MemberIdentity};
use protocol::client::offset_delete::OffsetDeleteResponse;
use protocol::client::sync_group::{SyncGroupRequest, SyncGroupResponse};

use crate::ask::{Client, Request, Response};
use crate::settings::Settings;
use crate::{classic, consumer, offsets, transactional};

/// How many protocols a member may speak. All of its group's are looked through at each rebalance, and clients have a few.
const PROTOCOLS_COUNT_MAX: usize = 1_000;

/// The answer to a request that no group could grant.
#[must_use]
pub fn refusal(version: i16, settings: &Settings, request: &Request) -> Option<Response> {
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
            Some(Response::Join(classic::refusal(version, &join.member_id, error)))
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
            consumer::heartbeat::refusal(settings, version, heartbeat).map(Response::ConsumerHeartbeat)
        }
        Request::Heartbeat(_) if has_no_group => Some(Response::Heartbeat(HeartbeatResponse {
            error_code: invalid_group,
            ..HeartbeatResponse::default()
        })),
        Request::Leave(_) if has_no_group => Some(Response::Leave(LeaveGroupResponse {
            error_code: invalid_group,
            ..LeaveGroupResponse::default()
        })),
        Request::DeleteOffsets(_) if has_no_group => Some(Response::DeleteOffsets(OffsetDeleteResponse {
            error_code: invalid_group,
            ..OffsetDeleteResponse::default()
        })),
        Request::CommitInTransaction(commit) if has_no_group => Some(Response::CommitInTransaction(
            transactional::refusal(commit.clone(), ErrorCode::InvalidGroupId),
        )),
        Request::ConsumerDescribe(_) if has_no_group => Some(Response::ConsumerDescribe(DescribedGroup {
            error_code: invalid_group,
            ..DescribedGroup::default()
        })),
        _ => None,
    }
}

/// The answer to a request about a share or streams group, as Kafka gives it while such a group has members. What it has committed is
/// told, and that it is no group of this kind.
#[must_use]
pub fn unserved(client: &Client, request: &Request) -> Option<Response> {
    let unknown_member = ErrorCode::UnknownMemberId.code();
    Some(match request {
        Request::Join(join) => {
            let error = ErrorCode::InconsistentGroupProtocol;
            Response::Join(classic::refusal(client.version, &join.member_id, error))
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
        Request::Commit(commit) => Response::Commit(offsets::refusal(commit, ErrorCode::UnknownMemberId)),
        Request::CommitInTransaction(commit) => {
            Response::CommitInTransaction(transactional::refusal(commit.clone(), ErrorCode::UnknownMemberId))
        }
        Request::DeleteOffsets(_) => Response::DeleteOffsets(OffsetDeleteResponse {
            error_code: ErrorCode::NonEmptyGroup.code(),
            ..OffsetDeleteResponse::default()
        }),
        Request::Delete(name) => Response::Delete(DeletableGroupResult {
            group_id: name.clone().into(),
            error_code: ErrorCode::NonEmptyGroup.code(),
            error_message: None,
        }),
        Request::ConsumerHeartbeat(heartbeat) => {
            Response::ConsumerHeartbeat(ConsumerGroupHeartbeatResponse {
                error_code: ErrorCode::GroupIdNotFound.code(),
                error_message: Some(format!("Group {} is not a consumer group.", heartbeat.group_id).into()),
                ..ConsumerGroupHeartbeatResponse::default()
            })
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
pub fn leave_answer(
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
