//! Adds, removes and replaces the members of a classic group, and counts their protocols and pending joins.
//!
//! A removed member always gets a response to its pending request.

use protocol::client::join_group::JoinGroupRequestProtocol;
use protocol::client::sync_group::SyncGroupResponse;
use protocol::{ErrorCode, Mono};

use super::{Due, Group, Member, State, Step, error_response};
use crate::events::{self, Cause, MemberFields};
use crate::messages::{Output, RequestId, Response};

impl Member {
    #[must_use]
    pub fn metadata_for(&self, protocol: &str) -> &[u8] {
        self.protocols
            .iter()
            .find(|supported| supported.name == protocol)
            .map_or(&[], |supported| &*supported.metadata)
    }

    fn is_waiting(&self) -> bool {
        self.waiting_join.is_some() || self.waiting_sync.is_some()
    }
}

impl Group {
    /// Whether the type matches and at least one of the protocols is supported by all members.
    #[must_use]
    pub fn supports_protocols(
        &self,
        protocol_type: &str,
        protocols: &[JoinGroupRequestProtocol<'_>],
    ) -> bool {
        if self.state == State::Empty {
            return !protocol_type.is_empty() && !protocols.is_empty();
        }
        let supporters = |name: &str| self.supporters.get(name).copied().unwrap_or(0);
        self.protocol_type.as_deref() == Some(protocol_type)
            && protocols.iter().any(|protocol| supporters(&protocol.name) == self.members.len())
    }

    /// Checks that the member exists and, if static, is the current owner of its instance id.
    pub(super) fn check_member(&self, member_id: &str, instance_id: Option<&str>) -> Result<(), ErrorCode> {
        if let Some(instance_id) = instance_id {
            match self.static_members.get(instance_id) {
                None => return Err(ErrorCode::UnknownMemberId),
                Some(newest) if newest != member_id => return Err(ErrorCode::FencedInstanceId),
                Some(_) => {}
            }
        }
        if self.members.contains_key(member_id) { Ok(()) } else { Err(ErrorCode::UnknownMemberId) }
    }

    pub(super) fn check_generation(&self, generation: i32) -> Result<(), ErrorCode> {
        if generation == self.generation { Ok(()) } else { Err(ErrorCode::IllegalGeneration) }
    }

    /// The first member sets the group's protocol type and becomes the leader.
    pub(super) fn add(&mut self, member_id: String, protocol_type: &str, member: Member) {
        if let Some(instance_id) = &member.instance_id {
            self.static_members.insert(instance_id.clone(), member_id.clone());
        }
        if self.members.is_empty() {
            self.protocol_type = Some(protocol_type.to_owned());
        }
        self.pending_members.remove(&member_id);
        self.leader.get_or_insert_with(|| member_id.clone());
        self.count(&member, true);
        self.members.insert(member_id, member);
    }

    /// Removes a member or pending member, and rejects its pending request.
    pub(super) fn remove(&mut self, member_id: &str, step: &mut Step<'_>) {
        self.pending_members.remove(member_id);
        self.pending_syncs.remove(member_id);
        self.timers.cancel(&Due::Session(member_id.to_owned()));
        let Some(mut member) = self.members.remove(member_id) else { return };
        self.count(&member, false);
        if let Some(instance_id) = &member.instance_id
            && self.static_members.get(instance_id).is_some_and(|newest| newest == member_id)
        {
            self.static_members.remove(instance_id);
        }
        if self.leader.as_deref() == Some(member_id) {
            self.leader = self.members.keys().next().cloned();
        }
        reject(&mut member, "", ErrorCode::UnknownMemberId, &mut step.outputs);
    }

    /// Removes a member after a timeout. Returns the cause for the rebalance that follows.
    pub(super) fn expire(&mut self, member_id: &str, reason: &'static str, step: &mut Step<'_>) -> Cause {
        let cause = Cause::by(reason, self.member_fields(member_id));
        step.log(events::member_expired(step.name, &cause));
        self.remove(member_id, step);
        cause
    }

    /// A pending member only has an id.
    pub(super) fn member_fields(&self, member_id: &str) -> MemberFields {
        match self.members.get(member_id) {
            Some(member) => member.fields(member_id),
            None => MemberFields { id: member_id.to_owned(), ..MemberFields::default() },
        }
    }

    /// Moves a static member to a new member id and fences the old id.
    pub(super) fn replace(&mut self, old_id: &str, new_id: &str, step: &mut Step<'_>) {
        self.timers.cancel(&Due::Session(old_id.to_owned()));
        let mut member = self.members.remove(old_id).expect("static members are members");
        self.count(&member, false);
        reject(&mut member, old_id, ErrorCode::FencedInstanceId, &mut step.outputs);
        member.is_new = false;
        member.timer_at = None;
        self.count(&member, true);
        if self.leader.as_deref() == Some(old_id) {
            self.leader = Some(new_id.to_owned());
        }
        if self.pending_syncs.remove(old_id) {
            self.pending_syncs.insert(new_id.to_owned());
        }
        if let Some(instance_id) = &member.instance_id {
            self.static_members.insert(instance_id.clone(), new_id.to_owned());
        }
        let timeout_ms = member.session_timeout_ms;
        self.members.insert(new_id.to_owned(), member);
        self.extend_session(new_id, step.now.mono.after_ms(timeout_ms.into()));
    }

    /// Updates the protocols and timeouts of a member that rejoins.
    pub(super) fn update(&mut self, member_id: &str, updated: Member, step: &mut Step<'_>) {
        let mut member = self.members.remove(member_id).expect("the caller checked the member");
        self.count(&member, false);
        reject(&mut member, member_id, ErrorCode::RebalanceInProgress, &mut step.outputs);
        member.protocols = updated.protocols;
        member.rebalance_timeout_ms = updated.rebalance_timeout_ms;
        member.session_timeout_ms = updated.session_timeout_ms;
        member.waiting_join = updated.waiting_join;
        self.count(&member, true);
        self.members.insert(member_id.to_owned(), member);
    }

    /// Adds a member to `waiting_joins` and `supporters`, or subtracts it.
    fn count(&mut self, member: &Member, is_in: bool) {
        let change = |count: &mut usize| if is_in { *count += 1 } else { *count -= 1 };
        if member.waiting_join.is_some() {
            change(&mut self.waiting_joins);
        }
        for protocol in &member.protocols {
            let supporters = self.supporters.entry(protocol.name.to_string()).or_default();
            change(supporters);
            if *supporters == 0 {
                self.supporters.remove(&*protocol.name);
            }
        }
    }

    /// Takes the id and version of the member's pending JoinGroup.
    pub(super) fn end_wait_for_join(&mut self, member_id: &str) -> Option<(RequestId, i16)> {
        let request_id = self.members.get_mut(member_id)?.waiting_join.take()?;
        self.waiting_joins -= 1;
        Some(request_id)
    }

    /// Rejects all pending JoinGroup and SyncGroup requests, when the group is converted or removed.
    pub fn reject_waiting(&mut self, error: ErrorCode, out: &mut Vec<Output>) {
        for (id, member) in &mut self.members {
            reject(member, id, error, out);
        }
        self.waiting_joins = 0;
    }

    /// Sets the session's expiry time. The timer is only updated if it must fire earlier.
    pub(super) fn extend_session(&mut self, member_id: &str, expires: Mono) {
        let Some(member) = self.members.get_mut(member_id) else { return };
        member.expires = expires;
        if member.timer_at.is_none_or(|at| at > expires) {
            member.timer_at = Some(expires);
            self.timers.set(Due::Session(member_id.to_owned()), expires);
        }
    }

    /// Restarts every member's session timeout.
    pub(super) fn extend_all_sessions(&mut self, step: &Step<'_>) {
        for (id, member) in &mut self.members {
            let expires = step.now.mono.after_ms(member.session_timeout_ms.into());
            member.expires = expires;
            member.timer_at = Some(expires);
            self.timers.set(Due::Session(id.clone()), expires);
        }
    }

    /// Handles a session timer: removes the member, unless its session was extended meanwhile.
    pub(super) fn end_session(&mut self, member_id: &str, step: &mut Step<'_>) {
        if self.pending_members.remove(member_id) {
            if self.state == State::PreparingRebalance && self.has_all_joined() {
                self.complete_join(step);
            }
            return;
        }
        let Some(member) = self.members.get_mut(member_id) else { return };
        member.timer_at = None;
        let expires = member.expires;
        if expires > step.now.mono {
            self.extend_session(member_id, expires);
        } else if member.is_new || !member.is_waiting() {
            let cause = self.expire(member_id, events::SESSION_TIMEOUT, step);
            match self.state {
                State::Stable | State::CompletingRebalance => self.prepare_rebalance(&cause, step),
                State::PreparingRebalance if self.has_all_joined() => self.complete_join(step),
                State::PreparingRebalance | State::Empty => {}
            }
        }
    }
}

/// Rejects the member's pending JoinGroup or SyncGroup.
fn reject(member: &mut Member, member_id: &str, error: ErrorCode, out: &mut Vec<Output>) {
    if let Some((request_id, version)) = member.waiting_join.take() {
        out.push(Output::Response(request_id, Response::Join(error_response(version, member_id, error))));
    }
    if let Some(request_id) = member.waiting_sync.take() {
        let response = SyncGroupResponse { error_code: error.code(), ..SyncGroupResponse::default() };
        out.push(Output::Response(request_id, Response::Sync(response)));
    }
}
