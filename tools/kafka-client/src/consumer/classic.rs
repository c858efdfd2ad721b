//! A member of a classic group. The group leader computes the assignment, and all members rejoin on a change.
//!
//! JoinGroup takes the member from `Unjoined` to `Joining`, SyncGroup to `Syncing`, and the assignment to
//! `Stable`, where it sends heartbeats. A rebalance or UNKNOWN_MEMBER_ID takes it back to `Unjoined`.

use super::assignors::{self, Assignor, TopicPartition};
use super::group::{Change, CoordinatorClient, MemberInfo};
use crate::cluster::Cluster;
use crate::failure::{ErrorKind, Exception};
use protocol::ErrorCode;
use protocol::client::heartbeat::HeartbeatRequest;
use protocol::client::join_group::{JoinGroupRequest, JoinGroupRequestProtocol};
use protocol::client::leave_group::{LeaveGroupRequest, MemberIdentity};
use protocol::client::sync_group::{SyncGroupRequest, SyncGroupRequestAssignment};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

#[derive(Debug)]
pub struct ClassicMember {
    pub coordinator: CoordinatorClient,
    pub instance_id: Option<String>,
    pub session_timeout_ms: i32,
    pub rebalance_timeout_ms: i32,
    pub heartbeat_interval: Duration,
    /// The supported assignors, in order of preference.
    pub assignors: Vec<Assignor>,
    member_id: String,
    generation: i32,
    /// The topics of the last JoinGroup, with their partition counts.
    joined_for: BTreeMap<String, i32>,
    state: State,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Unjoined,
    Joining,
    Syncing,
    Stable,
}

struct JoinResult {
    code: i16,
    generation: i32,
    protocol: String,
    member_id: String,
    is_leader: bool,
    members: Vec<(String, Option<String>, Vec<u8>)>,
}

impl ClassicMember {
    pub fn new(group: String) -> Self {
        Self {
            coordinator: CoordinatorClient::new(group),
            instance_id: None,
            session_timeout_ms: 45_000,
            rebalance_timeout_ms: 300_000,
            heartbeat_interval: Duration::from_secs(3),
            assignors: vec![Assignor::Range],
            member_id: String::new(),
            generation: -1,
            joined_for: BTreeMap::new(),
            state: State::Unjoined,
        }
    }

    pub fn member_info(&self) -> MemberInfo {
        MemberInfo {
            member_id: self.member_id.clone(),
            instance_id: self.instance_id.clone(),
            generation: self.generation,
        }
    }

    pub fn advance(
        &mut self,
        cluster: &mut Cluster,
        topics: &BTreeMap<String, i32>,
    ) -> Result<Option<Change>, Exception> {
        // The subscribed topics or their partition counts have changed since JoinGroup.
        if self.state == State::Stable && !self.coordinator.is_in_flight() && self.joined_for != *topics {
            return Ok(self.rejoin(Some(Change::Keep(Vec::new()))));
        }
        if self.coordinator.is_ready(cluster)? {
            self.send_next(cluster, topics)?;
        }
        match self.state {
            State::Joining => self.on_join_response(cluster),
            State::Syncing => self.on_sync_response(),
            State::Stable => self.on_heartbeat_response(),
            State::Unjoined => Ok(None),
        }
    }

    fn send_next(&mut self, cluster: &mut Cluster, topics: &BTreeMap<String, i32>) -> Result<(), Exception> {
        let instance_id = || self.instance_id.clone().map(Into::into);
        let group = self.coordinator.group.clone();
        let member_id = self.member_id.clone();
        match self.state {
            State::Unjoined => {
                self.joined_for.clone_from(topics);
                let names: Vec<String> = topics.keys().cloned().collect();
                let metadata = assignors::put_subscription(&names);
                let protocols = self.assignors.iter().map(|assignor| JoinGroupRequestProtocol {
                    name: assignor.name().into(),
                    metadata: metadata.clone().into(),
                });
                let request = JoinGroupRequest {
                    group_id: group.into(),
                    session_timeout_ms: self.session_timeout_ms,
                    rebalance_timeout_ms: self.rebalance_timeout_ms,
                    member_id: member_id.into(),
                    group_instance_id: instance_id(),
                    protocol_type: "consumer".into(),
                    protocols: protocols.collect(),
                    reason: None,
                };
                // The coordinator responds only when all members have joined.
                let others = Duration::from_millis(self.rebalance_timeout_ms.max(0) as u64);
                self.coordinator.send_request(cluster, i16::MAX, others, |_| request)?;
                self.state = State::Joining;
            }
            State::Stable => {
                let request = HeartbeatRequest {
                    group_id: group.into(),
                    generation_id: self.generation,
                    member_id: member_id.into(),
                    group_instance_id: instance_id(),
                };
                self.coordinator.send_request(cluster, i16::MAX, Duration::ZERO, |_| request)?;
                self.coordinator.due = Instant::now() + self.heartbeat_interval;
            }
            // The response was lost with the connection.
            State::Joining | State::Syncing => self.state = State::Unjoined,
        }
        Ok(())
    }

    fn on_join_response(&mut self, cluster: &mut Cluster) -> Result<Option<Change>, Exception> {
        let response = self.coordinator.take_response::<JoinGroupRequest<'_>, _>(|response| JoinResult {
            code: response.error_code,
            generation: response.generation_id,
            protocol: response.protocol_name.as_deref().unwrap_or_default().to_owned(),
            member_id: response.member_id.to_string(),
            is_leader: response.leader == response.member_id && !response.skip_assignment,
            members: response
                .members
                .iter()
                .map(|row| {
                    let instance_id = row.group_instance_id.as_deref().map(str::to_owned);
                    (row.member_id.to_string(), instance_id, row.metadata.to_vec())
                })
                .collect(),
        });
        let Some(response) = response else { return Ok(None) };
        let joined = match response {
            Ok(joined) if joined.code == 0 => joined,
            Ok(joined) => {
                if joined.code == ErrorCode::MemberIdRequired.code() {
                    self.member_id = joined.member_id;
                    self.state = State::Unjoined;
                    self.coordinator.due = Instant::now();
                    return Ok(None);
                }
                return self.on_error(code_of(joined.code));
            }
            Err(code) => return self.on_error(code),
        };
        self.member_id = joined.member_id.clone();
        self.generation = joined.generation;
        let assignments = if joined.is_leader { self.assign(cluster, &joined)? } else { Vec::new() };
        let request = SyncGroupRequest {
            group_id: self.coordinator.group.clone().into(),
            generation_id: self.generation,
            member_id: self.member_id.clone().into(),
            group_instance_id: self.instance_id.clone().map(Into::into),
            protocol_type: Some("consumer".into()),
            protocol_name: Some(joined.protocol.into()),
            assignments,
        };
        self.coordinator.send_request(cluster, i16::MAX, Duration::ZERO, |version| {
            // SyncGroup has the protocol type and name from version 5 on.
            let has_protocol = version >= 5;
            SyncGroupRequest {
                protocol_type: request.protocol_type.filter(|_| has_protocol),
                protocol_name: request.protocol_name.filter(|_| has_protocol),
                ..request
            }
        })?;
        self.state = State::Syncing;
        Ok(None)
    }

    fn assign(
        &self,
        cluster: &mut Cluster,
        joined: &JoinResult,
    ) -> Result<Vec<SyncGroupRequestAssignment<'static>>, Exception> {
        let chosen = self.assignors.iter().find(|assignor| assignor.name() == joined.protocol);
        let chosen = chosen.ok_or_else(|| {
            let why = format!("Coordinator selected invalid assignment protocol: {}", joined.protocol);
            Exception::new(ErrorKind::IllegalState, why)
        })?;
        let mut members = Vec::new();
        for (id, instance_id, metadata) in &joined.members {
            members.push(assignors::read_member(id, instance_id.clone(), *chosen, metadata)?);
        }
        let mut names: Vec<&str> =
            members.iter().flat_map(|member| &member.topics).map(String::as_str).collect();
        names.sort_unstable();
        names.dedup();
        let topics = cluster.topics(Some(&names))?;
        let counts = topics.iter().map(|topic| (topic.name.clone(), topic.partitions.len() as i32)).collect();
        let assigned = chosen.assign(members, &counts);
        Ok(assigned
            .into_iter()
            .map(|(member_id, partitions)| SyncGroupRequestAssignment {
                member_id: member_id.into(),
                assignment: assignors::put_assignment(&partitions).into(),
            })
            .collect())
    }

    fn on_sync_response(&mut self) -> Result<Option<Change>, Exception> {
        let response = self.coordinator.take_response::<SyncGroupRequest<'_>, _>(|response| {
            (response.error_code, response.assignment.to_vec())
        });
        match response {
            None => Ok(None),
            Some(Ok((0, assignment))) => {
                let partitions: Vec<TopicPartition> = assignors::read_assignment(&assignment)?;
                self.state = State::Stable;
                self.coordinator.due = Instant::now() + self.heartbeat_interval;
                Ok(Some(Change::Assigned(partitions)))
            }
            Some(Ok((code, _))) => self.on_error(code_of(code)),
            Some(Err(code)) => self.on_error(code),
        }
    }

    fn on_heartbeat_response(&mut self) -> Result<Option<Change>, Exception> {
        match self.coordinator.take_response::<HeartbeatRequest<'_>, _>(|response| response.error_code) {
            None | Some(Ok(0)) => Ok(None),
            // The connection failed. The membership stays valid, also at a new coordinator.
            Some(Err(_)) => Ok(None),
            Some(Ok(code)) if CoordinatorClient::is_coordinator_error(code_of(code)) => {
                self.coordinator.disconnect();
                Ok(None)
            }
            Some(Ok(code)) if code_of(code) == ErrorCode::RebalanceInProgress => {
                Ok(self.rejoin(Some(Change::Keep(Vec::new()))))
            }
            Some(Ok(code)) => self.on_error(code_of(code)),
        }
    }

    /// Rejoins the group if the error is recoverable.
    fn on_error(&mut self, code: ErrorCode) -> Result<Option<Change>, Exception> {
        match code {
            ErrorCode::UnknownMemberId => self.member_id.clear(),
            ErrorCode::IllegalGeneration | ErrorCode::RebalanceInProgress => {}
            code if CoordinatorClient::is_coordinator_error(code) => {
                self.coordinator.disconnect();
                self.state = State::Unjoined;
                return Ok(None);
            }
            code => return Err(self.coordinator.with_group_id(Exception::of_code(code.code(), None))),
        }
        let had_partitions = self.state == State::Stable;
        Ok(self.rejoin(had_partitions.then_some(Change::Lost)))
    }

    fn rejoin(&mut self, change: Option<Change>) -> Option<Change> {
        self.state = State::Unjoined;
        self.coordinator.due = Instant::now();
        change
    }

    /// A static member does not leave. It stays in the group until its session times out.
    pub fn leave(&mut self, cluster: &mut Cluster, until: Instant) {
        if self.member_id.is_empty() || self.instance_id.is_some() {
            return;
        }
        let group = self.coordinator.group.clone();
        let member_id = self.member_id.clone();
        if self.coordinator.is_in_flight() {
            self.coordinator.disconnect();
        }
        let reason = "the consumer is being closed";
        let sent = self.coordinator.send_request(cluster, i16::MAX, Duration::ZERO, |version| {
            let member = MemberIdentity {
                member_id: member_id.clone().into(),
                group_instance_id: None,
                reason: (version >= 5).then(|| reason.into()),
            };
            let is_new = version >= 3;
            LeaveGroupRequest {
                group_id: group.into(),
                member_id: if is_new { "".into() } else { member_id.into() },
                members: if is_new { vec![member] } else { Vec::new() },
            }
        });
        if sent.is_ok() {
            self.coordinator.await_response(until);
        }
    }
}

fn code_of(code: i16) -> ErrorCode {
    ErrorCode::try_from(code).unwrap_or(ErrorCode::UnknownServerError)
}
