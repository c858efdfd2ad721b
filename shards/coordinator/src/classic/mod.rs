//! Classic groups: members send JoinGroup, the leader assigns, and SyncGroup distributes the assignment.
//!
//! The coordinator compares protocol names and treats their metadata as opaque. It only parses `consumer`
//! subscriptions, to know which offsets are in use. This file has the group state and the entry points for
//! `groups.rs`. `members.rs` tracks members, `join.rs` admits them, `rebalance.rs` advances the generation,
//! and `record.rs` stores the group.
//!
//! A group becomes stable as soon as its assignment record is emitted. Members cannot observe that early,
//! because responses wait for the commit; if the write fails, the group rebalances. A write that only
//! replaces a static member, or converts the group, is rolled back without a rebalance.
//!
//! Invariants:
//! - no member has both a JoinGroup and a SyncGroup pending, and an empty or stable group has neither;
//! - a non-empty group has a leader, which is one of its members;
//! - `waiting_joins` and `supporters` agree with `members`.

mod join;
mod members;
mod rebalance;
mod record;
mod restart;
mod size;

use std::collections::{BTreeMap, BTreeSet};

use protocol::client::describe_groups::{DescribedGroup, DescribedGroupMember};
use protocol::client::heartbeat::{HeartbeatRequest, HeartbeatResponse};
use protocol::client::join_group::{JoinGroupRequest, JoinGroupRequestProtocol, JoinGroupResponse};
use protocol::client::leave_group::{LeaveGroupRequest, LeaveGroupResponse, MemberResponse};
use protocol::client::sync_group::{SyncGroupRequest, SyncGroupResponse};
use protocol::group::group_metadata::{GroupMetadataKey, GroupMetadataValue};
use protocol::{ErrorCode, Mono, Now, Rng, Timestamp};

pub(crate) use restart::restart_members;
pub(crate) use size::member_entries_count;

use crate::checks;
use crate::events::{Cause, MemberFields};
use crate::groups::{self, Before, Groups, World};
use crate::log::LogEvent;
use crate::messages::{Client, Kind, Output, RequestId, Response};
use crate::offsets::{Access, Retention};
use crate::record::Record;
use crate::settings::Settings;
use crate::timers::Timers;

/// Kafka's classic group states.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub enum State {
    /// The group has no members, but may have committed offsets.
    #[default]
    Empty,
    /// The group waits for its members to join.
    PreparingRebalance,
    /// The group waits for the leader's assignment.
    CompletingRebalance,
    Stable,
}

/// The timers of a classic group.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Due {
    /// The join phase times out.
    Join,
    /// The sync phase times out.
    Sync,
    /// A member's session may have expired.
    Session(String),
}

/// The initial rebalance delay of a previously empty group. New members extend it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct Initial {
    delay_ms: i32,
    remaining_ms: i32,
    has_new_member: bool,
}

#[derive(Default, Debug)]
pub struct Group {
    pub state: State,
    /// The time of the last state change; `NONE` if the record's version lacks it.
    pub since: Timestamp,
    pub generation: i32,
    /// `consumer`, `connect`, ...; none before the first member.
    pub protocol_type: Option<String>,
    /// The protocol selected for this generation.
    pub protocol: Option<String>,
    pub leader: Option<String>,
    pub members: BTreeMap<String, Member>,
    /// From instance ids to member ids.
    pub static_members: BTreeMap<String, String>,
    /// Member ids that were issued with MEMBER_ID_REQUIRED and have not joined yet.
    pub pending_members: BTreeSet<String>,
    /// The subscriptions of a `consumer` group; `None` if unknown.
    pub subscribed_topics: Option<BTreeSet<String>>,
    /// How many members support each protocol.
    supporters: BTreeMap<String, usize>,
    waiting_joins: usize,
    /// The members that have not sent SyncGroup in this generation.
    pending_syncs: BTreeSet<String>,
    /// Set during the initial rebalance delay.
    initial: Option<Initial>,
    /// When the group was last empty or stable, while it rebalances.
    rebalance_began: Option<Mono>,
    timers: Timers<Due>,
}

#[derive(Clone, Default, Debug)]
pub struct Member {
    /// `group.instance.id`
    pub instance_id: Option<String>,
    pub client_id: String,
    pub client_host: String,
    pub rebalance_timeout_ms: i32,
    pub session_timeout_ms: i32,
    /// The supported protocols and their metadata, in order of preference.
    pub protocols: Vec<JoinGroupRequestProtocol<'static>>,
    pub assignment: Vec<u8>,
    /// The id and version of the pending JoinGroup.
    waiting_join: Option<(RequestId, i16)>,
    waiting_sync: Option<RequestId>,
    /// The member has not completed its first join. It cannot heartbeat, and expires even while its JoinGroup
    /// is pending.
    is_new: bool,
    /// When the session expires.
    expires: Mono,
    /// When the session timer fires; never later than `expires`.
    timer_at: Option<Mono>,
}

/// The state needed to roll back the replacement of a static member in a stable group.
pub struct Replaced {
    old_id: String,
    new_id: String,
    generation: i32,
    old: Member,
}

/// The inputs and outputs of one group event. Records are emitted first, so that responses wait for their
/// commit.
struct Step<'a> {
    name: &'a str,
    now: Now,
    settings: &'a Settings,
    records: Vec<Record>,
    /// The static members that were replaced in a stable group. One record stores them all.
    replaced: Vec<Replaced>,
    /// Responses and log events.
    outputs: Vec<Output>,
}

impl Step<'_> {
    fn respond(&mut self, request_id: RequestId, response: Response) {
        self.outputs.push(Output::Response(request_id, response));
    }

    fn log(&mut self, event: LogEvent) {
        self.outputs.push(event.into());
    }
}

impl Member {
    fn fields(&self, id: &str) -> MemberFields {
        MemberFields {
            id: id.to_owned(),
            instance_id: self.instance_id.clone(),
            client_id: self.client_id.clone(),
            client_host: self.client_host.clone(),
        }
    }
}

/// Runs an event on a classic group and emits its outputs. Returns `None` if there is no such group.
fn act<T>(
    groups: &mut Groups,
    world: &World<'_>,
    name: &str,
    out: &mut Vec<Output>,
    event: impl FnOnce(&mut Group, &mut Step<'_>) -> T,
) -> Option<T> {
    let Some(groups::Group::Classic(group)) = groups.group_mut(name) else { return None };
    let mut step = Step {
        name,
        now: world.now,
        settings: world.settings,
        records: Vec::new(),
        replaced: Vec::new(),
        outputs: Vec::new(),
    };
    let result = event(group, &mut step);
    let Step { records, replaced, outputs, .. } = step;
    let with_replaced = (!replaced.is_empty()).then(|| group.record(name));
    for record in records {
        groups.put_applied(record, Before::ClassicWrite(name.into(), None));
    }
    groups.write(Vec::new(), out);
    if let Some(record) = with_replaced {
        let undo = replaced.into_iter().map(|it| Before::ClassicWrite(name.into(), Some(Box::new(it))));
        groups.emit_write(Kind::Plain, vec![record], undo.collect(), out);
    }
    out.extend(outputs);
    Some(result)
}

/// Applies a record and returns the previous state. A live group is kept, since it is at least as new as its
/// record.
pub(crate) fn apply(
    group: &mut Option<groups::Group>,
    key: GroupMetadataKey<'static>,
    value: Option<GroupMetadataValue<'static>>,
) -> Before {
    match (value, group.take()) {
        (Some(_), running @ Some(groups::Group::Classic(_))) => {
            *group = running;
            return Before::ClassicWrite(key.group.into(), None);
        }
        (None, Some(groups::Group::Classic(removed))) => {
            return Before::Classic(key.group.into(), Box::new(removed));
        }
        (Some(value), _) => *group = Some(groups::Group::Classic(Group::from_value(value))),
        (None, other) => *group = other,
    }
    Before::Record(Record::GroupMetadata(key, None))
}

/// The record of a new, empty group.
#[must_use]
pub fn new_group(name: &str, now: Timestamp) -> Record {
    Group { since: now, ..Group::default() }.record(name)
}

/// Starts the session timers of a group that was built from its record. `cause` is the reason for the
/// downgrade, if the record was not loaded from the log.
pub(crate) fn loaded(
    groups: &mut Groups,
    world: &World<'_>,
    name: &str,
    cause: Option<&Cause>,
    out: &mut Vec<Output>,
) {
    act(groups, world, name, out, |group, step| {
        group.extend_all_sessions(step);
        if group.state == State::PreparingRebalance {
            group.prepare_rebalance(cause.unwrap_or(&Cause::new("loaded during a rebalance")), step);
        } else if group.members.len() > members_count_max(step.settings) {
            group.prepare_rebalance(&Cause::new("more members than group.max.size"), step);
        }
    });
}

/// The group's removal was rolled back. Its members were not served meanwhile, so their timeouts restart.
pub fn resume(groups: &mut Groups, world: &World<'_>, name: &str, out: &mut Vec<Output>) {
    act(groups, world, name, out, |group, step| {
        group.extend_all_sessions(step);
        let end = step.now.mono.after_ms(group.rebalance_timeout_ms().into());
        for due in [Due::Join, Due::Sync] {
            if group.initial.is_none() && group.timers.get(&due).is_some() {
                group.timers.set(due, end);
            }
        }
    });
}

/// Starts a rebalance after the group's record was rolled back.
pub fn on_rollback(groups: &mut Groups, world: &World<'_>, name: &str, out: &mut Vec<Output>) {
    act(groups, world, name, out, |group, step| {
        if matches!(group.state, State::Stable | State::CompletingRebalance) {
            group.extend_all_sessions(step);
            group.prepare_rebalance(&Cause::new("the assignment could not be written"), step);
        }
    });
}

/// Rolls back the replacement of a static member after its write has failed: the old member id is restored,
/// and the group continues without a rebalance. Returns false if the group is no longer in that generation.
pub fn revert(
    groups: &mut Groups,
    world: &World<'_>,
    name: &str,
    replaced: Replaced,
    out: &mut Vec<Output>,
) -> bool {
    let Replaced { old_id, new_id, generation, old } = replaced;
    let reverted = act(groups, world, name, out, |group, step| {
        let is_unchanged = group.state == State::Stable
            && group.generation == generation
            && group.members.contains_key(&new_id);
        if is_unchanged {
            group.update(&new_id, old, step);
            group.replace(&new_id, &old_id, step);
        }
        is_unchanged
    });
    reverted == Some(true)
}

/// Handles the timers that have expired.
pub fn tick(groups: &mut Groups, world: &World<'_>, name: &str, out: &mut Vec<Output>) {
    while let Some(Some(())) = act(groups, world, name, out, |group, step| {
        let due = group.timers.pop(step.now.mono)?;
        match due {
            Due::Join => group.end_join(step),
            Due::Sync => group.end_sync(step),
            Due::Session(member) => group.end_session(&member, step),
        }
        Some(())
    }) {}
}

/// Handles JoinGroup for a classic group, an empty KIP-848 group, or a group that does not exist yet.
pub fn join(
    groups: &mut Groups,
    world: &World<'_>,
    request_id: RequestId,
    client: &Client,
    request: JoinGroupRequest<'static>,
    out: &mut Vec<Output>,
) {
    let name = request.group_id.clone();
    let is_unknown = request.member_id.is_empty();
    let is_classic = matches!(groups.group(&name), Some(groups::Group::Classic(_)));
    if !is_classic {
        let is_simple = groups.group(&name).is_none() && groups.held.contains_key(&*name);
        if !is_unknown && !is_simple {
            let response = error_response(client.version, &request.member_id, ErrorCode::UnknownMemberId);
            out.push(Output::Response(request_id, Response::Join(response)));
            return;
        }
        groups.make_classic(world, &name, out);
    }
    let member_id = if is_unknown {
        new_member_id(&mut groups.rng, &client.id, request.group_instance_id.as_deref())
    } else {
        request.member_id.clone().into_owned()
    };
    act(groups, world, &name, out, |group, step| group.join(request_id, client, request, member_id, step));
}

pub fn sync(
    groups: &mut Groups,
    world: &World<'_>,
    request_id: RequestId,
    request: SyncGroupRequest<'static>,
    out: &mut Vec<Output>,
) {
    let name = request.group_id.clone();
    if act(groups, world, &name, out, |group, step| group.sync(request_id, request, step)).is_none() {
        let response = SyncGroupResponse {
            error_code: ErrorCode::UnknownMemberId.code(),
            ..SyncGroupResponse::default()
        };
        out.push(Output::Response(request_id, Response::Sync(response)));
    }
}

pub fn heartbeat(
    groups: &mut Groups,
    world: &World<'_>,
    request_id: RequestId,
    request: &HeartbeatRequest<'static>,
    out: &mut Vec<Output>,
) {
    let error = act(groups, world, &request.group_id, out, |group, step| {
        let error = group
            .check_member(&request.member_id, request.group_instance_id.as_deref())
            .and_then(|()| group.check_generation(request.generation_id))
            .err();
        if error.is_some() {
            return error;
        }
        let timeout_ms = group.members[&*request.member_id].session_timeout_ms;
        group.extend_session(&request.member_id, step.now.mono.after_ms(timeout_ms.into()));
        (group.state == State::PreparingRebalance).then_some(ErrorCode::RebalanceInProgress)
    });
    let error = error.unwrap_or(Some(ErrorCode::UnknownMemberId)).unwrap_or(ErrorCode::None);
    let response = HeartbeatResponse { error_code: error.code(), ..HeartbeatResponse::default() };
    out.push(Output::Response(request_id, Response::Heartbeat(response)));
}

/// Handles LeaveGroup. The request must list the leaving members in `members`, as v3 and later do.
pub fn leave(
    groups: &mut Groups,
    world: &World<'_>,
    request_id: RequestId,
    client: &Client,
    request: &LeaveGroupRequest<'static>,
    out: &mut Vec<Output>,
) {
    let members = act(groups, world, &request.group_id, out, |group, step| group.leave(request, step));
    let members = members.unwrap_or_else(|| {
        let reject = |member| leave_result(member, Err(ErrorCode::UnknownMemberId));
        request.members.iter().map(reject).collect()
    });
    let response = LeaveGroupResponse { members, ..LeaveGroupResponse::default() };
    out.push(Output::Response(request_id, Response::Leave(checks::leave_response(client, response))));
}

/// A JoinGroup error response. The protocol name is null from v7 on, and empty before.
#[must_use]
pub fn error_response(version: i16, member_id: &str, error: ErrorCode) -> JoinGroupResponse<'static> {
    JoinGroupResponse {
        error_code: error.code(),
        protocol_name: (version < 7).then(|| "".into()),
        member_id: member_id.to_owned().into(),
        ..JoinGroupResponse::default()
    }
}

/// One member's entry in a LeaveGroup response.
pub fn leave_result(
    member: &protocol::client::leave_group::MemberIdentity<'static>,
    result: Result<(), ErrorCode>,
) -> MemberResponse<'static> {
    MemberResponse {
        member_id: member.member_id.clone(),
        group_instance_id: member.group_instance_id.clone(),
        error_code: result.err().unwrap_or(ErrorCode::None).code(),
    }
}

/// Generates a member id from the instance id or client id, and a random UUID.
#[must_use]
pub fn new_member_id(rng: &mut Rng, client_id: &str, instance_id: Option<&str>) -> String {
    let mut raw = [0; 16];
    rng.fill(&mut raw);
    raw[6] = (raw[6] & 0x0f) | 0x40;
    raw[8] = (raw[8] & 0x3f) | 0x80;
    let raw = u128::from_be_bytes(raw);
    let part = |shift: u32, digits: u32| (raw >> shift) & ((1 << (digits * 4)) - 1);
    let a = part(96, 8);
    let b = part(80, 4);
    let c = part(64, 4);
    let d = part(48, 4);
    let e = part(0, 12);
    let name = instance_id.unwrap_or(client_id);
    let name = &name[..name.floor_char_boundary(NAME_SIZE_MAX)];
    format!("{name}-{a:08x}-{b:04x}-{c:04x}-{d:04x}-{e:012x}")
}

/// The maximum prefix of a member id. An id over 32,767 bytes could not be encoded in a response or record.
const NAME_SIZE_MAX: usize = 32_000;

/// `group.max.size`, which Kafka does not allow to be negative.
fn members_count_max(settings: &Settings) -> usize {
    usize::try_from(settings.members_count_max).unwrap_or(0)
}

impl Group {
    /// When the next timer expires.
    #[must_use]
    pub fn deadline(&self) -> Mono {
        self.timers.deadline()
    }

    /// Kafka's name for the state.
    #[must_use]
    pub fn state_name(&self) -> &'static str {
        match self.state {
            State::Empty => "Empty",
            State::PreparingRebalance => "PreparingRebalance",
            State::CompletingRebalance => "CompletingRebalance",
            State::Stable => "Stable",
        }
    }

    /// Whether the protocol type is `consumer`, whose subscriptions the coordinator can parse.
    #[must_use]
    pub fn is_of_consumers(&self) -> bool {
        self.protocol_type.as_deref() == Some("consumer")
    }

    /// Whether the group only stores offsets: it has never had a member and has no pending one.
    #[must_use]
    pub fn is_simple(&self) -> bool {
        self.protocol_type.is_none() && self.is_idle()
    }

    /// Whether the group has neither members nor pending members.
    #[must_use]
    pub fn is_idle(&self) -> bool {
        self.state == State::Empty && self.pending_members.is_empty()
    }

    /// When offset retention starts. For an empty group, that is when the last member left.
    #[must_use]
    pub fn retention(&self) -> Retention {
        match self.state {
            _ if self.protocol_type.is_none() => Retention::SinceCommit,
            State::Empty if self.since != Timestamp::NONE => Retention::Since(self.since),
            State::Empty => Retention::SinceCommit,
            State::Stable if self.is_of_consumers() && self.subscribed_topics.is_some() => {
                Retention::SinceCommit
            }
            State::Stable | State::PreparingRebalance | State::CompletingRebalance => Retention::Never,
        }
    }

    /// Whether the group subscribes to the topic, which protects its offsets from deletion.
    #[must_use]
    pub fn subscribes_to(&self, topic: &str) -> bool {
        match &self.subscribed_topics {
            Some(topics) => topics.contains(topic),
            None => self.is_of_consumers(),
        }
    }

    /// Validates an operation on the group's offsets.
    pub fn check_offsets(&self, access: &Access<'_>) -> Result<(), ErrorCode> {
        let is_empty = self.state == State::Empty;
        match *access {
            Access::Commit { member, instance, epoch, is_transactional, .. } => {
                if epoch < 0 && is_empty {
                    return Ok(());
                }
                if epoch >= 0 || !member.is_empty() || instance.is_some() {
                    self.check_member(member, instance)?;
                    self.check_generation(epoch)?;
                } else if !is_transactional && !is_empty {
                    return Err(ErrorCode::UnknownMemberId);
                }
                if !is_transactional && self.state == State::CompletingRebalance {
                    return Err(ErrorCode::RebalanceInProgress);
                }
                Ok(())
            }
            Access::Fetch { .. } => Ok(()),
            Access::Delete if is_empty || self.is_of_consumers() => Ok(()),
            Access::DeleteGroup if is_empty => Ok(()),
            Access::Delete | Access::DeleteGroup => Err(ErrorCode::NonEmptyGroup),
        }
    }

    /// An OffsetCommit extends the member's session, except in CompletingRebalance.
    pub fn committed_by(&mut self, member_id: &str, now: Now) {
        if !matches!(self.state, State::Stable | State::PreparingRebalance) {
            return;
        }
        if let Some(member) = self.members.get(member_id) {
            self.extend_session(member_id, now.mono.after_ms(member.session_timeout_ms.into()));
        }
    }

    /// DescribeGroups. Only a stable group has member metadata and assignments: in a rebalance, eager members
    /// have revoked theirs (KAFKA-21648).
    #[must_use]
    pub fn describe(&self) -> DescribedGroup<'static> {
        let protocol = if self.state == State::Stable { self.protocol.as_deref() } else { None };
        let members = self.members.iter().map(|(id, member)| DescribedGroupMember {
            member_id: id.clone().into(),
            group_instance_id: member.instance_id.clone().map(Into::into),
            client_id: member.client_id.clone().into(),
            client_host: member.client_host.clone().into(),
            member_metadata: protocol.map_or(&[][..], |name| member.metadata_for(name)).to_vec().into(),
            member_assignment: protocol.map_or_default(|_| member.assignment.clone()).into(),
        });
        DescribedGroup {
            group_state: self.state_name().into(),
            protocol_type: self.protocol_type.clone().unwrap_or_default().into(),
            protocol_data: protocol.unwrap_or_default().to_owned().into(),
            members: members.collect(),
            ..DescribedGroup::default()
        }
    }
}
