//! The rebalance of a classic group: the join and sync phases, their timeouts, and LeaveGroup.

use std::collections::BTreeSet;

use protocol::ErrorCode;
use protocol::client::consumer_protocol_subscription::ConsumerProtocolSubscription;
use protocol::client::leave_group::{LeaveGroupRequest, MemberResponse};
use protocol::client::sync_group::{SyncGroupRequest, SyncGroupResponse};
use protocol::wire::{DecodeError, Reader};

use super::{Due, Group, Initial, State, Step, leave_result};
use crate::events::{self, CLASSIC, Cause};
use crate::messages::{RequestId, Response};

impl Group {
    /// Starts a rebalance, unless the group is already in its join phase.
    pub(super) fn maybe_rebalance(&mut self, cause: &Cause, step: &mut Step<'_>) {
        if self.state == State::PreparingRebalance {
            self.maybe_complete_join(step);
        } else {
            self.prepare_rebalance(cause, step);
        }
    }

    /// Starts the join phase.
    pub(super) fn prepare_rebalance(&mut self, cause: &Cause, step: &mut Step<'_>) {
        step.log(events::rebalance_started(step.name, CLASSIC, self.generation.wrapping_add(1), cause));
        self.rebalance_began.get_or_insert(step.now.mono);
        if self.state == State::CompletingRebalance {
            for member in self.members.values_mut() {
                member.assignment.clear();
            }
            self.respond_to_syncs(ErrorCode::RebalanceInProgress, step);
        }
        self.pending_syncs.clear();
        self.timers.cancel(&Due::Sync);
        let is_initial = self.state == State::Empty;
        self.enter(State::PreparingRebalance, step);
        if is_initial {
            let delay_ms = step.settings.initial_rebalance_delay_ms;
            let remaining_ms = self.rebalance_timeout_ms().saturating_sub(delay_ms).max(0);
            self.initial = Some(Initial { delay_ms, remaining_ms, has_new_member: false });
            self.wait_for_joins(delay_ms, step);
        } else if self.has_all_joined() {
            self.complete_join(step);
        } else {
            self.wait_for_joins(self.rebalance_timeout_ms(), step);
        }
    }

    /// Ends the join phase if all members have joined, except during the initial rebalance delay.
    pub(super) fn maybe_complete_join(&mut self, step: &mut Step<'_>) {
        if self.state == State::PreparingRebalance && self.initial.is_none() && self.has_all_joined() {
            self.complete_join(step);
        }
    }

    pub(super) fn has_all_joined(&self) -> bool {
        self.waiting_joins == self.members.len() && self.pending_members.is_empty()
    }

    /// Handles the join timer. New members extend the initial delay, up to the longest rebalance timeout.
    pub(super) fn end_join(&mut self, step: &mut Step<'_>) {
        match &mut self.initial {
            Some(initial) if initial.has_new_member && initial.remaining_ms != 0 => {
                let delay_ms = step.settings.initial_rebalance_delay_ms.min(initial.remaining_ms);
                *initial = Initial {
                    delay_ms,
                    remaining_ms: (initial.remaining_ms - initial.delay_ms).max(0),
                    has_new_member: false,
                };
                self.wait_for_joins(delay_ms, step);
            }
            _ => self.complete_join(step),
        }
    }

    /// Starts the next generation with the members that have joined. Absent static members stay until their
    /// session expires.
    pub(super) fn complete_join(&mut self, step: &mut Step<'_>) {
        self.timers.cancel(&Due::Join);
        self.initial = None;
        let missing = |(id, member): (&String, &super::Member)| {
            (member.waiting_join.is_none() && member.instance_id.is_none()).then(|| id.clone())
        };
        for member_id in self.members.iter().filter_map(missing).collect::<Vec<_>>() {
            self.expire(&member_id, events::JOIN_TIMEOUT, step);
        }
        if !self.has_joined_leader() && !self.members.is_empty() {
            // Only absent static members remain. The lower bound prevents a busy loop with a rebalance
            // timeout of 0.
            return self.wait_for_joins(self.rebalance_timeout_ms().max(1_000), step);
        }

        self.generation = self.generation.wrapping_add(1);
        self.protocol = self.choose_protocol();
        self.subscribed_topics = self.read_subscribed_topics();
        self.pending_syncs.clear();
        if self.members.is_empty() {
            self.enter(State::Empty, step);
            step.records.push(self.record(step.name));
            self.log_completion(step);
            return;
        }
        self.enter(State::CompletingRebalance, step);
        for member_id in self.members.keys().cloned().collect::<Vec<_>>() {
            if let Some((request_id, _)) = self.end_wait_for_join(&member_id) {
                let response = self.joined(&member_id);
                step.respond(request_id, Response::Join(response));
            }
            let member = self.members.get_mut(&member_id).expect("it is one of the keys");
            member.is_new = false;
            let timeout_ms = member.session_timeout_ms;
            self.extend_session(&member_id, step.now.mono.after_ms(timeout_ms.into()));
            self.pending_syncs.insert(member_id);
        }
        self.timers.set(Due::Sync, step.now.mono.after_ms(self.rebalance_timeout_ms().into()));
    }

    /// Elects a new leader if the current one has not rejoined. Returns false if no member has.
    fn has_joined_leader(&mut self) -> bool {
        let has_joined =
            |id: &String| self.members.get(id).is_some_and(|leader| leader.waiting_join.is_some());
        if self.leader.as_ref().is_some_and(has_joined) {
            return true;
        }
        let joined = self.members.iter().find(|(_, member)| member.waiting_join.is_some());
        match joined {
            Some((id, _)) => self.leader = Some(id.clone()),
            None => return false,
        }
        true
    }

    /// The common protocol with the most votes; `None` for an empty group. As in Kafka, ties are broken by
    /// the iteration order of a Java `HashMap`.
    pub(super) fn choose_protocol(&self) -> Option<String> {
        let mut votes: Vec<(&str, usize)> = Vec::new();
        for member in self.members.values() {
            let is_common = |name: &str| {
                self.supporters.get(name).is_some_and(|supporters| *supporters == self.members.len())
            };
            let Some(vote) = member.protocols.iter().find(|protocol| is_common(&protocol.name)) else {
                continue;
            };
            match votes.iter_mut().find(|(name, _)| *name == vote.name) {
                Some((_, count)) => *count += 1,
                None => votes.push((&*vote.name, 1)),
            }
        }
        let mut buckets = 16;
        while votes.len() > buckets * 3 / 4 {
            buckets *= 2;
        }
        let position = |name: &str| {
            let hash =
                name.encode_utf16().fold(0_u32, |hash, unit| hash.wrapping_mul(31).wrapping_add(unit.into()));
            (hash ^ (hash >> 16)) as usize & (buckets - 1)
        };
        votes.sort_by_key(|(name, count)| (std::cmp::Reverse(*count), position(name)));
        votes.first().map(|(name, _)| (*name).to_owned())
    }

    /// Parses the members' subscriptions as v0, which is a prefix of every later version.
    pub(super) fn read_subscribed_topics(&self) -> Option<BTreeSet<String>> {
        if !self.is_of_consumers() {
            return None;
        }
        let mut topics = BTreeSet::new();
        for member in self.members.values() {
            let read = |supported: &[u8]| -> Result<Vec<String>, DecodeError> {
                let mut reader = Reader::new(supported);
                reader.begin_request();
                reader.i16()?;
                let subscription = ConsumerProtocolSubscription::decode(&mut reader, 0)?;
                Ok(subscription.topics.into_iter().map(Into::into).collect())
            };
            topics.extend(read(member.metadata_for(self.protocol.as_deref()?)).ok()?);
        }
        Some(topics)
    }

    /// SyncGroup. The leader's request carries the assignment of every member.
    pub(super) fn sync(
        &mut self,
        request_id: RequestId,
        request: SyncGroupRequest<'static>,
        step: &mut Step<'_>,
    ) {
        let is_other = |requested: &Option<_>, ours: &Option<String>| match (requested, ours) {
            (Some(requested), Some(ours)) => *requested != *ours,
            _ => false,
        };
        let check = || {
            self.check_member(&request.member_id, request.group_instance_id.as_deref())?;
            self.check_generation(request.generation_id)?;
            if is_other(&request.protocol_type, &self.protocol_type)
                || is_other(&request.protocol_name, &self.protocol)
            {
                return Err(ErrorCode::InconsistentGroupProtocol);
            }
            if self.state == State::PreparingRebalance {
                return Err(ErrorCode::RebalanceInProgress);
            }
            Ok(())
        };
        if let Err(error) = check() {
            let response = SyncGroupResponse { error_code: error.code(), ..SyncGroupResponse::default() };
            return step.respond(request_id, Response::Sync(response));
        }
        self.pending_syncs.remove(&*request.member_id);
        if self.pending_syncs.is_empty() {
            self.timers.cancel(&Due::Sync);
        }
        let member = self.members.get_mut(&*request.member_id).expect("the member was checked above");
        if let Some(earlier) = member.waiting_sync.replace(request_id) {
            let error_code = ErrorCode::RebalanceInProgress.code();
            step.respond(
                earlier,
                Response::Sync(SyncGroupResponse { error_code, ..SyncGroupResponse::default() }),
            );
        }
        if self.state != State::CompletingRebalance {
            // In a stable group, no other member has a pending SyncGroup.
            self.respond_to_sync(&request.member_id, ErrorCode::None, step);
        } else if self.leader.as_deref() == Some(&*request.member_id) {
            for member in self.members.values_mut() {
                member.assignment.clear();
            }
            for given in request.assignments {
                if let Some(member) = self.members.get_mut(&*given.member_id) {
                    member.assignment = given.assignment.into_owned();
                }
            }
            step.records.push(self.record(step.name));
            self.enter(State::Stable, step);
            self.log_completion(step);
            self.respond_to_syncs(ErrorCode::None, step);
        }
    }

    fn log_completion(&mut self, step: &mut Step<'_>) {
        let time = (self.rebalance_began.take().unwrap_or(step.now.mono), step.now.mono);
        let event =
            events::rebalance_completed(step.name, CLASSIC, self.generation, self.members.len(), time);
        step.log(
            event.maybe_with("assignor", self.protocol.as_ref()).maybe_with("leader", self.leader.as_ref()),
        );
    }

    /// Responds to every pending SyncGroup with the assignment or the error.
    fn respond_to_syncs(&mut self, error: ErrorCode, step: &mut Step<'_>) {
        let waiting = self.members.iter().filter(|(_, member)| member.waiting_sync.is_some());
        for member_id in waiting.map(|(id, _)| id.clone()).collect::<Vec<_>>() {
            self.respond_to_sync(&member_id, error, step);
        }
    }

    fn respond_to_sync(&mut self, member_id: &str, error: ErrorCode, step: &mut Step<'_>) {
        let Some(member) = self.members.get_mut(member_id) else { return };
        let Some(request_id) = member.waiting_sync.take() else { return };
        let mut response = SyncGroupResponse {
            error_code: error.code(),
            assignment: member.assignment.clone().into(),
            ..SyncGroupResponse::default()
        };
        if error.is_none() {
            response.protocol_type = self.protocol_type.clone().map(Into::into);
            response.protocol_name = self.protocol.clone().map(Into::into);
        }
        let expires = step.now.mono.after_ms(member.session_timeout_ms.into());
        step.respond(request_id, Response::Sync(response));
        self.extend_session(member_id, expires);
    }

    /// Removes the members that have not sent SyncGroup.
    pub(super) fn end_sync(&mut self, step: &mut Step<'_>) {
        let mut first = None;
        for member_id in std::mem::take(&mut self.pending_syncs) {
            first.get_or_insert(self.expire(&member_id, events::SYNC_TIMEOUT, step));
        }
        if let Some(cause) = first {
            self.prepare_rebalance(&cause, step);
        }
    }

    /// LeaveGroup. An administrator names static members by their instance ids alone.
    pub(super) fn leave(
        &mut self,
        request: &LeaveGroupRequest<'static>,
        step: &mut Step<'_>,
    ) -> Vec<MemberResponse<'static>> {
        let mut outputs = Vec::new();
        let mut first = None;
        for member in &request.members {
            let instance_id = member.group_instance_id.as_deref();
            let found = if member.member_id.is_empty() {
                let newest = instance_id.and_then(|id| self.static_members.get(id));
                newest.cloned().ok_or(ErrorCode::UnknownMemberId)
            } else if self.pending_members.contains(&*member.member_id) {
                Ok(member.member_id.to_string())
            } else {
                self.check_member(&member.member_id, instance_id).map(|()| member.member_id.to_string())
            };
            if let Ok(member_id) = &found {
                let reason = if member.member_id.is_empty() { events::REMOVED } else { events::LEFT };
                let cause = Cause::by(reason, self.member_fields(member_id))
                    .with_client_reason(member.reason.as_deref());
                step.log(events::member_left(step.name, &cause));
                first.get_or_insert(cause);
                self.remove(member_id, step);
            }
            outputs.push(leave_result(member, found.map(|_| ())));
        }
        if let Some(cause) = first
            && self.state != State::Empty
        {
            self.maybe_rebalance(&cause, step);
        }
        outputs
    }

    /// The longest rebalance timeout of any member.
    pub(super) fn rebalance_timeout_ms(&self) -> i32 {
        self.members.values().map(|member| member.rebalance_timeout_ms).max().unwrap_or(0).max(0)
    }

    fn wait_for_joins(&mut self, timeout_ms: i32, step: &Step<'_>) {
        self.timers.set(Due::Join, step.now.mono.after_ms(timeout_ms.into()));
    }

    fn enter(&mut self, state: State, step: &Step<'_>) {
        self.state = state;
        self.since = step.now.wall;
    }
}
