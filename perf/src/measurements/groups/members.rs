//! The members of one group, all on one thread. A member sends its next request as soon as it has a response,
//! and revokes partitions instantly.
//!
//! Invariant: a member has at most one request in flight, so all input on its connection is the response to
//! it.

use std::collections::BTreeSet;
use std::io;
use std::net::SocketAddr;

use client::Connection;
use protocol::client::consumer_group_heartbeat::{ConsumerGroupHeartbeatRequest, TopicPartitions};
use protocol::client::consumer_protocol_assignment::{self as assigned, ConsumerProtocolAssignment};
use protocol::client::consumer_protocol_subscription::ConsumerProtocolSubscription;
use protocol::client::heartbeat::HeartbeatRequest;
use protocol::client::join_group::{JoinGroupRequest, JoinGroupRequestProtocol};
use protocol::client::leave_group::{LeaveGroupRequest, MemberIdentity};
use protocol::client::sync_group::{SyncGroupRequest, SyncGroupRequestAssignment};
use protocol::{ErrorCode, Reader, Request};

use crate::clock::{self, SECOND};
use crate::generator::template::Topic;
use crate::rig::workload::connect;
use crate::sys::{Epoll, Ready};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    /// The group leader computes the assignment.
    Classic,
    /// The coordinator computes the assignment (KIP-848).
    Consumer,
}

enum GroupRequest {
    Join,
    /// The leader's SyncGroup carries the assignment of each member id.
    Sync(Vec<(String, Vec<u8>)>),
    Heartbeat,
    Leave,
}

struct Member {
    connection: Connection,
    id: String,
    /// The generation id or the member epoch.
    epoch: i32,
    partitions: Vec<i32>,
    /// Whether the owned partitions have changed since the last heartbeat (KIP-848).
    has_new_assignment: bool,
    /// `None` while the member is in no group.
    in_flight: Option<GroupRequest>,
    is_leaving: bool,
}

pub struct Members {
    protocol: Protocol,
    topic: Topic,
    group: String,
    epoll: Epoll,
    members: Vec<Member>,
}

const SESSION_TIMEOUT_MS: i32 = 45_000;
const REBALANCE_TIMEOUT_MS: i32 = 60_000;
/// The consumer protocol version, which prefixes each subscription and assignment.
const EMBEDDED_VERSION: i16 = 3;
const TIMEOUT: u64 = 60 * SECOND;

impl Members {
    /// Connects `count` members that will subscribe to `topic`. They are in no group yet.
    pub fn connect(at: SocketAddr, protocol: Protocol, topic: &Topic, count: usize) -> io::Result<Self> {
        let epoll = Epoll::new()?;
        let member = |number| {
            let mut connection = connect(at)?;
            // Send ApiVersions now, so that it is not measured later.
            connection.versions().map_err(io::Error::other)?;
            epoll.add(connection.stream(), number)?;
            Ok(Member {
                connection,
                id: String::new(),
                epoch: 0,
                partitions: Vec::new(),
                has_new_assignment: false,
                in_flight: None,
                is_leaving: false,
            })
        };
        let members = (0..count).map(member).collect::<io::Result<_>>()?;
        Ok(Self { protocol, topic: topic.clone(), group: String::new(), epoll, members })
    }

    /// Joins all members to a new group at once. Returns the nanoseconds until the group is stable.
    pub fn join(&mut self, group: &str) -> io::Result<u64> {
        group.clone_into(&mut self.group);
        let begin = clock::now();
        for number in 0..self.members.len() {
            let member = &mut self.members[number];
            member.id = match self.protocol {
                Protocol::Classic => String::new(),
                Protocol::Consumer => format!("{group}-{number}"),
            };
            member.epoch = 0;
            member.is_leaving = false;
            member.partitions.clear();
            self.send_request(number, GroupRequest::Join)?;
        }
        self.run_until(Self::is_stable)?;
        let end = clock::now();
        self.check()?;
        Ok(end - begin)
    }

    /// Makes the last member leave. Returns the nanoseconds until the group is stable again.
    pub fn lose_one(&mut self) -> io::Result<u64> {
        let last = self.members.len() - 1;
        self.members[last].is_leaving = true;
        self.run_until(|all| matches!(all.members[last].in_flight, Some(GroupRequest::Leave)))?;
        let begin = clock::now();
        self.run_until(Self::is_stable)?;
        let end = clock::now();
        self.check()?;
        Ok(end - begin)
    }

    /// Each member of a stable group reads its last heartbeat response and sends the next heartbeat.
    pub fn heartbeat(&mut self) -> io::Result<()> {
        (0..self.members.len()).try_for_each(|number| self.on_response(number))?;
        self.is_stable().then_some(()).ok_or_else(|| io::Error::other(format!("{} rebalances", self.group)))
    }

    pub fn leave(&mut self) -> io::Result<()> {
        self.members.iter_mut().for_each(|member| member.is_leaving = true);
        self.run_until(|all| all.members.iter().all(|member| member.in_flight.is_none()))
    }

    fn run_until(&mut self, is_over: impl Fn(&Self) -> bool) -> io::Result<()> {
        let mut ready = vec![Ready::NONE; self.members.len()];
        let deadline = clock::now() + TIMEOUT;
        while !is_over(self) {
            let numbers: Vec<usize> = self.epoll.wait(&mut ready, 100)?.iter().map(Ready::token).collect();
            for number in numbers {
                self.on_response(number)?;
            }
            if clock::now() > deadline {
                let epochs: Vec<i32> = self.members.iter().map(|member| member.epoch).collect();
                return Err(io::Error::other(format!("{} does not come to rest: {epochs:?}", self.group)));
            }
        }
        Ok(())
    }

    /// Whether all remaining members have the same generation or epoch, and own all partitions in even
    /// shares. Requests in flight need no check: the shares are uneven while a member is leaving or joining.
    fn is_stable(&self) -> bool {
        let mut staying = self.members.iter().filter(|member| !member.is_leaving);
        let count = staying.clone().count();
        let Some(epoch) = staying.clone().next().map(|member| member.epoch) else { return false };
        let all = self.topic.partitions as usize;
        let shares = all / count..=all.div_ceil(count);
        staying.clone().map(|member| member.partitions.len()).sum::<usize>() == all
            && staying.all(|member| member.epoch == epoch && shares.contains(&member.partitions.len()))
    }

    fn check(&self) -> io::Result<()> {
        let staying = self.members.iter().filter(|member| !member.is_leaving);
        let owned: BTreeSet<i32> = staying.flat_map(|member| member.partitions.iter().copied()).collect();
        if owned.len() == self.topic.partitions as usize {
            return Ok(());
        }
        Err(io::Error::other(format!("a partition of {} is owned twice", self.group)))
    }

    fn send_request(&mut self, number: usize, kind: GroupRequest) -> io::Result<()> {
        let Self { protocol, topic, group, members, .. } = self;
        let member = &mut members[number];
        let id = member.id.as_str();
        match (*protocol, &kind) {
            (Protocol::Consumer, _) => {
                let (epoch, is_full) = match kind {
                    GroupRequest::Leave => (-1, false),
                    _ => (member.epoch, member.epoch == 0 || member.has_new_assignment),
                };
                let owned = TopicPartitions { topic_id: topic.id, partitions: member.partitions.clone() };
                let owned = if owned.partitions.is_empty() { vec![] } else { vec![owned] };
                let request = ConsumerGroupHeartbeatRequest {
                    group_id: group.as_str().into(),
                    member_id: id.into(),
                    member_epoch: epoch,
                    rebalance_timeout_ms: if is_full { REBALANCE_TIMEOUT_MS } else { -1 },
                    subscribed_topic_names: is_full.then(|| vec![topic.name.as_str().into()]),
                    topic_partitions: is_full.then_some(owned),
                    ..ConsumerGroupHeartbeatRequest::default()
                };
                member.has_new_assignment = false;
                send(&mut member.connection, &request)?;
            }
            (Protocol::Classic, GroupRequest::Join) => {
                // An eager rebalance revokes all partitions before JoinGroup.
                member.partitions.clear();
                let subscription = ConsumerProtocolSubscription {
                    topics: vec![topic.name.as_str().into()],
                    ..Default::default()
                };
                let mut metadata = EMBEDDED_VERSION.to_be_bytes().to_vec();
                subscription.encode(&mut metadata, EMBEDDED_VERSION).map_err(io::Error::other)?;
                let request = JoinGroupRequest {
                    group_id: group.as_str().into(),
                    session_timeout_ms: SESSION_TIMEOUT_MS,
                    rebalance_timeout_ms: REBALANCE_TIMEOUT_MS,
                    member_id: id.into(),
                    protocol_type: "consumer".into(),
                    protocols: vec![JoinGroupRequestProtocol {
                        name: "range".into(),
                        metadata: metadata.into(),
                    }],
                    ..JoinGroupRequest::default()
                };
                send(&mut member.connection, &request)?;
            }
            (Protocol::Classic, GroupRequest::Sync(shares)) => {
                let assignments = shares.iter().map(|(id, share)| SyncGroupRequestAssignment {
                    member_id: id.as_str().into(),
                    assignment: share.as_slice().into(),
                });
                let request = SyncGroupRequest {
                    group_id: group.as_str().into(),
                    generation_id: member.epoch,
                    member_id: id.into(),
                    protocol_type: Some("consumer".into()),
                    protocol_name: Some("range".into()),
                    assignments: assignments.collect(),
                    ..SyncGroupRequest::default()
                };
                send(&mut member.connection, &request)?;
            }
            (Protocol::Classic, GroupRequest::Heartbeat) => {
                let request = HeartbeatRequest {
                    group_id: group.as_str().into(),
                    generation_id: member.epoch,
                    member_id: id.into(),
                    group_instance_id: None,
                };
                send(&mut member.connection, &request)?;
            }
            (Protocol::Classic, GroupRequest::Leave) => {
                let leaver = MemberIdentity { member_id: id.into(), ..MemberIdentity::default() };
                let request = LeaveGroupRequest {
                    group_id: group.as_str().into(),
                    members: vec![leaver],
                    ..LeaveGroupRequest::default()
                };
                send(&mut member.connection, &request)?;
            }
        }
        member.in_flight = Some(kind);
        Ok(())
    }

    /// Handles a member's response and sends its next request.
    fn on_response(&mut self, number: usize) -> io::Result<()> {
        let member = &mut self.members[number];
        let in_flight = member.in_flight.take().ok_or_else(|| io::Error::other("an answer to no request"))?;
        let next = match (self.protocol, in_flight) {
            (Protocol::Consumer, GroupRequest::Leave) => {
                receive::<ConsumerGroupHeartbeatRequest<'_>>(&mut member.connection)?;
                return Ok(());
            }
            (Protocol::Classic, GroupRequest::Leave) => {
                receive::<LeaveGroupRequest<'_>>(&mut member.connection)?;
                return Ok(());
            }
            (Protocol::Consumer, _) => member.reconcile()?,
            (Protocol::Classic, GroupRequest::Join) => member.on_join_response(&self.topic)?,
            (Protocol::Classic, GroupRequest::Sync(_)) => member.on_sync_response()?,
            (Protocol::Classic, GroupRequest::Heartbeat) => {
                let response = receive::<HeartbeatRequest<'_>>(&mut member.connection)?;
                if is_generation_current(response.error_code)? {
                    GroupRequest::Heartbeat
                } else {
                    GroupRequest::Join
                }
            }
        };
        let next = if member.is_leaving { GroupRequest::Leave } else { next };
        self.send_request(number, next)
    }
}

impl Member {
    fn reconcile(&mut self) -> io::Result<GroupRequest> {
        let response = receive::<ConsumerGroupHeartbeatRequest<'_>>(&mut self.connection)?;
        if response.error_code != 0 {
            return Err(error_of(response.error_code));
        }
        self.epoch = response.member_epoch;
        if let Some(assignment) = response.assignment {
            let topics = assignment.topic_partitions.into_iter();
            let partitions: Vec<i32> = topics.flat_map(|topic| topic.partitions).collect();
            self.has_new_assignment = partitions != self.partitions;
            self.partitions = partitions;
        }
        Ok(GroupRequest::Heartbeat)
    }

    fn on_join_response(&mut self, topic: &Topic) -> io::Result<GroupRequest> {
        let response = receive::<JoinGroupRequest<'_>>(&mut self.connection)?;
        if response.error_code == ErrorCode::MemberIdRequired.code() {
            self.id = response.member_id.into_owned();
            return Ok(GroupRequest::Join);
        }
        if !is_generation_current(response.error_code)? {
            return Ok(GroupRequest::Join);
        }
        self.epoch = response.generation_id;
        let count = response.members.len() as i32;
        let share = |(number, id): (i32, String)| {
            // As with the range assignor, the first members get one extra partition each if there is a
            // remainder.
            let begin =
                |number: i32| number * (topic.partitions / count) + number.min(topic.partitions % count);
            let partitions = (begin(number)..begin(number + 1)).collect();
            let of_topic = assigned::TopicPartition { topic: topic.name.as_str().into(), partitions };
            let share = ConsumerProtocolAssignment { assigned_partitions: vec![of_topic], user_data: None };
            let mut bytes = EMBEDDED_VERSION.to_be_bytes().to_vec();
            share.encode(&mut bytes, EMBEDDED_VERSION).map_err(io::Error::other)?;
            Ok((id, bytes))
        };
        let ids = response.members.into_iter().map(|member| member.member_id.into_owned());
        Ok(GroupRequest::Sync((0..).zip(ids).map(share).collect::<io::Result<_>>()?))
    }

    fn on_sync_response(&mut self) -> io::Result<GroupRequest> {
        let response = receive::<SyncGroupRequest<'_>>(&mut self.connection)?;
        if !is_generation_current(response.error_code)? {
            return Ok(GroupRequest::Join);
        }
        let bytes = response.assignment.get(2..).unwrap_or_default();
        let share = ConsumerProtocolAssignment::decode(&mut Reader::new(bytes), EMBEDDED_VERSION)
            .map_err(io::Error::other)?;
        self.partitions = share.assigned_partitions.into_iter().flat_map(|topic| topic.partitions).collect();
        Ok(GroupRequest::Heartbeat)
    }
}

/// Returns false if the error code requires a classic member to rejoin.
fn is_generation_current(code: i16) -> io::Result<bool> {
    match ErrorCode::try_from(code) {
        Ok(ErrorCode::None) => Ok(true),
        Ok(ErrorCode::RebalanceInProgress | ErrorCode::IllegalGeneration) => Ok(false),
        _ => Err(error_of(code)),
    }
}

fn error_of(code: i16) -> io::Error {
    io::Error::other(format!("a member was answered with error {code}"))
}

fn send<'q, R: Request<'q>>(connection: &mut Connection, request: &R) -> io::Result<()> {
    let version = connection.version(R::KEY, i16::MAX).map_err(io::Error::other)?;
    connection.send(request, version).map(drop).map_err(io::Error::other)
}

fn receive<'q, R: Request<'q>>(connection: &mut Connection) -> io::Result<R::Response<'_>> {
    connection.recv::<R>().map_err(io::Error::other)
}
