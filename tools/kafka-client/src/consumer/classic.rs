//! A member of a classic group: it joins, its leader assigns, and everybody joins again when something changes.
//!
//! ```text
//! Out --JoinGroup--> Joining --SyncGroup--> Syncing --> In --Heartbeat--> In
//!  ^                    |                      |         |
//!  +--------------------+----------------------+---------+  the group rebalances, or does not know the member
//! ```

use super::assignors::{self, Assignor, TopicPartition};
use super::group::{Change, Seat, Signature};
use crate::cluster::Cluster;
use crate::failure::Exception;
use protocol::ErrorCode;
use protocol::client::heartbeat::HeartbeatRequest;
use protocol::client::join_group::{JoinGroupRequest, JoinGroupRequestProtocol};
use protocol::client::leave_group::{LeaveGroupRequest, MemberIdentity};
use protocol::client::sync_group::{SyncGroupRequest, SyncGroupRequestAssignment};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

#[derive(Debug)]
pub struct Classic {
    pub seat: Seat,
    pub instance_id: Option<String>,
    pub session_timeout_ms: i32,
    pub rebalance_timeout_ms: i32,
    pub heartbeat_interval: Duration,
    /// Those that it understands, best first.
    pub assignors: Vec<Assignor>,
    member_id: String,
    generation: i32,
    /// The topics of its last JoinGroup, with their partitions.
    joined_for: BTreeMap<String, i32>,
    state: State,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Out,
    Joining,
    Syncing,
    In,
}

/// What JoinGroup has told.
struct Joined {
    code: i16,
    generation: i32,
    protocol: String,
    member_id: String,
    is_leader: bool,
    members: Vec<(String, Option<String>, Vec<u8>)>,
}

impl Classic {
    pub fn new(group: String) -> Self {
        Self {
            seat: Seat::new(group),
            instance_id: None,
            session_timeout_ms: 45_000,
            rebalance_timeout_ms: 300_000,
            heartbeat_interval: Duration::from_secs(3),
            assignors: vec![Assignor::Range],
            member_id: String::new(),
            generation: -1,
            joined_for: BTreeMap::new(),
            state: State::Out,
        }
    }

    pub fn signature(&self) -> Signature {
        Signature {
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
        // The topics are others than it has joined for, or have more partitions.
        if self.state == State::In && !self.seat.is_asking() && self.joined_for != *topics {
            return Ok(self.step_out(Some(Change::Keep(Vec::new()))));
        }
        if self.seat.is_ready(cluster)? {
            self.ask(cluster, topics)?;
        }
        match self.state {
            State::Joining => self.joined(cluster),
            State::Syncing => self.synced(),
            State::In => self.on_heartbeat_response(),
            State::Out => Ok(None),
        }
    }

    fn ask(&mut self, cluster: &mut Cluster, topics: &BTreeMap<String, i32>) -> Result<(), Exception> {
        let instance_id = || self.instance_id.clone().map(Into::into);
        let (group, member_id) = (self.seat.group.clone(), self.member_id.clone());
        match self.state {
            State::Out => {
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
                // The answer comes when all members are there.
                let others = Duration::from_millis(self.rebalance_timeout_ms.max(0) as u64);
                self.seat.ask(cluster, i16::MAX, others, |_| request)?;
                self.state = State::Joining;
            }
            State::In => {
                let request = HeartbeatRequest {
                    group_id: group.into(),
                    generation_id: self.generation,
                    member_id: member_id.into(),
                    group_instance_id: instance_id(),
                };
                self.seat.ask(cluster, i16::MAX, Duration::ZERO, |_| request)?;
                self.seat.due = Instant::now() + self.heartbeat_interval;
            }
            // The answer was lost with its connection.
            State::Joining | State::Syncing => self.state = State::Out,
        }
        Ok(())
    }

    fn joined(&mut self, cluster: &mut Cluster) -> Result<Option<Change>, Exception> {
        let answer = self.seat.answer::<JoinGroupRequest<'_>, _>(|answer| Joined {
            code: answer.error_code,
            generation: answer.generation_id,
            protocol: answer.protocol_name.as_deref().unwrap_or_default().to_owned(),
            member_id: answer.member_id.to_string(),
            is_leader: answer.leader == answer.member_id && !answer.skip_assignment,
            members: answer
                .members
                .iter()
                .map(|row| {
                    let instance_id = row.group_instance_id.as_deref().map(str::to_owned);
                    (row.member_id.to_string(), instance_id, row.metadata.to_vec())
                })
                .collect(),
        });
        let Some(answer) = answer else { return Ok(None) };
        let joined = match answer {
            Ok(joined) if joined.code == 0 => joined,
            Ok(joined) => {
                if joined.code == ErrorCode::MemberIdRequired.code() {
                    self.member_id = joined.member_id;
                    self.state = State::Out;
                    self.seat.due = Instant::now();
                    return Ok(None);
                }
                return self.refused(code_of(joined.code));
            }
            Err(code) => return self.refused(code),
        };
        (self.member_id, self.generation) = (joined.member_id.clone(), joined.generation);
        let assignments = if joined.is_leader { self.assign(cluster, &joined)? } else { Vec::new() };
        let request = SyncGroupRequest {
            group_id: self.seat.group.clone().into(),
            generation_id: self.generation,
            member_id: self.member_id.clone().into(),
            group_instance_id: self.instance_id.clone().map(Into::into),
            protocol_type: Some("consumer".into()),
            protocol_name: Some(joined.protocol.into()),
            assignments,
        };
        self.seat.ask(cluster, i16::MAX, Duration::ZERO, |version| {
            // Only the newest version names the protocol.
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
        joined: &Joined,
    ) -> Result<Vec<SyncGroupRequestAssignment<'static>>, Exception> {
        let chosen = self.assignors.iter().find(|assignor| assignor.name() == joined.protocol);
        let chosen = chosen.ok_or_else(|| {
            let why = format!("Coordinator selected invalid assignment protocol: {}", joined.protocol);
            Exception::new("java.lang.IllegalStateException", why)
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

    fn synced(&mut self) -> Result<Option<Change>, Exception> {
        let answer = self
            .seat
            .answer::<SyncGroupRequest<'_>, _>(|answer| (answer.error_code, answer.assignment.to_vec()));
        match answer {
            None => Ok(None),
            Some(Ok((0, assignment))) => {
                let partitions: Vec<TopicPartition> = assignors::read_assignment(&assignment)?;
                self.state = State::In;
                self.seat.due = Instant::now() + self.heartbeat_interval;
                Ok(Some(Change::Assigned(partitions)))
            }
            Some(Ok((code, _))) => self.refused(code_of(code)),
            Some(Err(code)) => self.refused(code),
        }
    }

    fn on_heartbeat_response(&mut self) -> Result<Option<Change>, Exception> {
        match self.seat.answer::<HeartbeatRequest<'_>, _>(|answer| answer.error_code) {
            None | Some(Ok(0)) => Ok(None),
            // The coordinator is elsewhere, and knows the member as this one did.
            Some(Err(_)) => Ok(None),
            Some(Ok(code)) if Seat::is_elsewhere(code_of(code)) => {
                self.seat.lose();
                Ok(None)
            }
            Some(Ok(code)) if code_of(code) == ErrorCode::RebalanceInProgress => {
                Ok(self.step_out(Some(Change::Keep(Vec::new()))))
            }
            Some(Ok(code)) => self.refused(code_of(code)),
        }
    }

    /// Begins again where that can help.
    fn refused(&mut self, code: ErrorCode) -> Result<Option<Change>, Exception> {
        match code {
            ErrorCode::UnknownMemberId => self.member_id.clear(),
            ErrorCode::IllegalGeneration | ErrorCode::RebalanceInProgress => {}
            code if Seat::is_elsewhere(code) => {
                self.seat.lose();
                self.state = State::Out;
                return Ok(None);
            }
            code => return Err(self.seat.explained(Exception::of_code(code.code(), None))),
        }
        let had_partitions = self.state == State::In;
        Ok(self.step_out(had_partitions.then_some(Change::Lost)))
    }

    fn step_out(&mut self, change: Option<Change>) -> Option<Change> {
        self.state = State::Out;
        self.seat.due = Instant::now();
        change
    }

    /// A static member keeps its seat until its session is over.
    pub fn leave(&mut self, cluster: &mut Cluster, until: Instant) {
        if self.member_id.is_empty() || self.instance_id.is_some() {
            return;
        }
        let (group, member_id) = (self.seat.group.clone(), self.member_id.clone());
        if self.seat.is_asking() {
            self.seat.lose();
        }
        let reason = "the consumer is being closed";
        let asked = self.seat.ask(cluster, i16::MAX, Duration::ZERO, |version| {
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
        if asked.is_ok() {
            self.seat.settle(until);
        }
    }
}

fn code_of(code: i16) -> ErrorCode {
    ErrorCode::try_from(code).unwrap_or(ErrorCode::UnknownServerError)
}
