//! JoinGroup for a classic group: validates the member, assigns its id, and starts a rebalance if needed.
//!
//! From v4 on, a new member gets MEMBER_ID_REQUIRED and must rejoin with its id (KIP-394), so that retries do
//! not fill the group with abandoned members. A static member without an id replaces the member with its
//! instance id (KIP-345).

use protocol::ErrorCode;
use protocol::client::join_group::{JoinGroupRequest, JoinGroupResponse, JoinGroupResponseMember};

use super::{Due, Group, Member, Replaced, State, Step, error_response, members_count_max};
use crate::events::{self, Cause};
use crate::messages::{Client, RequestId, Response};

/// The session timeout of a new member, which cannot heartbeat while its JoinGroup is pending.
const NEW_MEMBER_TIMEOUT_MS: i64 = 5 * 60 * 1000;

/// The maximum number of members that were issued a member id (MEMBER_ID_REQUIRED) and have not rejoined with
/// it. Kafka limits them only by their session timeouts.
const PENDING_MEMBERS_COUNT_MAX: usize = 10_000;

impl Group {
    /// Handles JoinGroup. `member_id` is the id in the request, or a newly generated id if the request has
    /// none.
    pub(super) fn join(
        &mut self,
        request_id: RequestId,
        client: &Client,
        request: JoinGroupRequest<'static>,
        member_id: String,
        step: &mut Step<'_>,
    ) {
        let is_unknown = request.member_id.is_empty();
        let given_id = if is_unknown { "" } else { &*member_id };
        let instance_id = request.group_instance_id.as_deref();
        let reject =
            |member_id: &str, error| Response::Join(error_response(client.version, member_id, error));

        if !self.has_capacity_for(given_id, step) {
            self.remove(given_id, step);
            step.respond(request_id, reject("", ErrorCode::GroupMaxSizeReached));
            // The others may have waited only for this member (KAFKA-21362).
            return self.maybe_complete_join(step);
        }
        if !self.supports_protocols(&request.protocol_type, &request.protocols) {
            return step.respond(request_id, reject(given_id, ErrorCode::InconsistentGroupProtocol));
        }
        let is_pending = self.pending_members.contains(given_id);
        if is_unknown && instance_id.is_none() && client.version >= 4 {
            self.timers.set(
                Due::Session(member_id.clone()),
                step.now.mono.after_ms(request.session_timeout_ms.into()),
            );
            self.pending_members.insert(member_id.clone());
            return step.respond(request_id, reject(&member_id, ErrorCode::MemberIdRequired));
        }
        if is_pending && instance_id.is_some() {
            return step.respond(request_id, reject("", ErrorCode::UnknownServerError));
        }
        if !is_unknown
            && !is_pending
            && let Err(error) = self.check_member(&member_id, instance_id)
        {
            return step.respond(request_id, reject(&member_id, error));
        }
        // Kafka never responds to a JoinGroup with a duplicate protocol.
        let mut names: Vec<_> = request.protocols.iter().map(|protocol| &protocol.name).collect();
        names.sort_unstable();
        if names.windows(2).any(|pair| pair[0] == pair[1]) {
            return step.respond(request_id, reject(given_id, ErrorCode::InconsistentGroupProtocol));
        }

        let old_id = instance_id.and_then(|id| self.static_members.get(id)).cloned();
        let protocol_type = request.protocol_type.clone();
        // JoinGroup v0 uses the session timeout as the rebalance timeout.
        let rebalance_timeout_ms =
            if client.version == 0 { request.session_timeout_ms } else { request.rebalance_timeout_ms };
        let member = Member {
            instance_id: request.group_instance_id.map(Into::into),
            client_id: client.id.clone(),
            client_host: client.host.clone(),
            rebalance_timeout_ms,
            session_timeout_ms: request.session_timeout_ms,
            protocols: request.protocols,
            waiting_join: Some((request_id, client.version)),
            is_new: true,
            ..Member::default()
        };
        let fields = member.fields(&member_id);
        let cause = |reason| Cause::by(reason, fields).with_client_reason(request.reason.as_deref());
        match old_id {
            Some(old_id) if is_unknown => {
                self.rejoin_static(&old_id, &member_id, member, &cause("static member rejoined"), step);
            }
            _ if is_unknown || is_pending => {
                if let Some(initial) = &mut self.initial {
                    initial.has_new_member = true;
                }
                self.add(member_id.clone(), &protocol_type, member);
                self.extend_session(&member_id, step.now.mono.after_ms(NEW_MEMBER_TIMEOUT_MS));
                self.maybe_rebalance(&cause(events::JOINED), step);
            }
            _ => self.rejoin(&member_id, member, cause, step),
        }
    }

    /// Enforces `group.max.size`. During the join phase only members that have rejoined count, so the last to
    /// arrive are rejected.
    fn has_capacity_for(&self, member_id: &str, step: &Step<'_>) -> bool {
        let max = members_count_max(step.settings);
        let member = self.members.get(member_id);
        let is_pending = self.pending_members.contains(member_id);
        if member.is_none() && !is_pending && self.pending_members.len() >= PENDING_MEMBERS_COUNT_MAX {
            return false;
        }
        match self.state {
            State::Empty => true,
            State::PreparingRebalance => {
                member.is_some_and(|member| member.waiting_join.is_some()) || self.waiting_joins < max
            }
            State::CompletingRebalance | State::Stable => member.is_some() || self.members.len() < max,
        }
    }

    /// Handles the JoinGroup of a known member.
    fn rejoin(
        &mut self,
        member_id: &str,
        updated: Member,
        cause: impl FnOnce(&'static str) -> Cause,
        step: &mut Step<'_>,
    ) {
        let is_same = self.members[member_id].protocols == updated.protocols;
        let is_leader = self.leader.as_deref() == Some(member_id);
        // A member that lost its response gets it again. A leader that rejoins a stable group wants a new
        // assignment.
        let responds_at_once = match self.state {
            State::CompletingRebalance => is_same,
            State::Stable => is_same && !is_leader,
            State::PreparingRebalance | State::Empty => false,
        };
        if responds_at_once {
            let (request_id, _) = updated.waiting_join.expect("a rejoining member has a JoinGroup");
            let response = self.joined(member_id);
            step.respond(request_id, Response::Join(response));
        } else {
            self.update(member_id, updated, step);
            let reason = if is_same { "leader rejoined" } else { "member rejoined with other metadata" };
            self.maybe_rebalance(&cause(reason), step);
        }
    }

    /// Handles a restarted static member. If the group's protocol is unchanged, the member keeps its
    /// assignment without a rebalance.
    fn rejoin_static(
        &mut self,
        old_id: &str,
        member_id: &str,
        updated: Member,
        cause: &Cause,
        step: &mut Step<'_>,
    ) {
        let old_leader = self.leader.clone().unwrap_or_default();
        step.log(events::member_replaced(step.name, old_id, cause));
        self.replace(old_id, member_id, step);
        let old = self.members[member_id].clone();
        self.update(member_id, updated, step);
        match self.state {
            State::Stable if self.protocol == self.choose_protocol() => {
                let old_id = old_id.to_owned();
                let new_id = member_id.to_owned();
                step.replaced.push(Replaced { old_id, new_id, generation: self.generation, old });
                let Some((request_id, version)) = self.end_wait_for_join(member_id) else { return };
                let mut response = self.joined(member_id);
                // Before v9 there is no `skip_assignment`, so the response hides that the member is the
                // leader.
                if version >= 9 {
                    response.skip_assignment = response.leader == member_id;
                } else {
                    response.leader = old_leader.into();
                    response.members.clear();
                }
                step.respond(request_id, Response::Join(response));
            }
            State::Stable | State::CompletingRebalance => self.prepare_rebalance(cause, step),
            State::PreparingRebalance | State::Empty => self.maybe_complete_join(step),
        }
    }

    /// The JoinGroup response for the current generation. Only the leader gets the member list.
    pub(super) fn joined(&self, member_id: &str) -> JoinGroupResponse<'static> {
        let protocol = self.protocol.as_deref().unwrap_or_default();
        let mut members = Vec::new();
        if self.leader.as_deref() == Some(member_id) {
            members.extend(self.members.iter().map(|(id, member)| JoinGroupResponseMember {
                member_id: id.clone().into(),
                group_instance_id: member.instance_id.clone().map(Into::into),
                metadata: member.metadata_for(protocol).to_vec().into(),
            }));
        }
        JoinGroupResponse {
            generation_id: self.generation,
            protocol_type: self.protocol_type.clone().map(Into::into),
            protocol_name: self.protocol.clone().map(Into::into),
            leader: self.leader.clone().unwrap_or_default().into(),
            member_id: member_id.to_owned().into(),
            members,
            ..JoinGroupResponse::default()
        }
    }
}
