//! A consumer as the coordinator sees it: a raw member that speaks the classic protocol, eager or
//! cooperative, or KIP-848.
//!
//! A member has one request in flight, applies assignments immediately and consumes nothing: it commits
//! offsets that the model generates. At random it pauses, leaves, or restarts, possibly with the other
//! protocol.

use std::collections::BTreeSet;

use broker::node::ListenerKind;
use protocol::client::consumer_group_heartbeat::{
    ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse, TopicPartitions,
};
use protocol::client::heartbeat::{HeartbeatRequest, HeartbeatResponse};
use protocol::client::join_group::{JoinGroupRequest, JoinGroupRequestProtocol, JoinGroupResponse};
use protocol::client::leave_group::{LeaveGroupRequest, MemberIdentity};
use protocol::client::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic, OffsetCommitResponse,
};
use protocol::client::offset_fetch::{
    OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopics, OffsetFetchResponse,
    OffsetFetchResponseGroup,
};
use protocol::client::sync_group::{SyncGroupRequest, SyncGroupRequestAssignment, SyncGroupResponse};
use protocol::{ErrorCode, Reader, Uuid};

use super::expected::{ExpectedState, Outcome, Part};
use super::{GROUP, HEARTBEAT_MS, REBALANCE_MS, SESSION_MS, TOPICS, leader};
use crate::client::{Cx, Link};
use crate::queue::MS;

/// A member that is silent for this long may have been removed. A rebalance waits no longer.
const TOUCH_MS: u64 = REBALANCE_MS - 1_500;

/// A member's rebalance protocol.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Speech {
    /// Classic: revokes all partitions before it rejoins.
    Eager,
    /// Classic: keeps its partitions until they are reassigned.
    Cooperative,
    /// KIP-848.
    Consumer,
}

#[derive(Clone, PartialEq, Debug)]
enum Phase {
    /// The member must join or rejoin.
    Joining,
    /// JoinGroup has completed. A leader holds the assignments of all members.
    Syncing(Vec<SyncGroupRequestAssignment<'static>>),
    In,
    Leaving,
    Out,
}

/// The kind of an in-flight request.
#[derive(Debug)]
enum What {
    Join,
    Sync,
    Heartbeat,
    Consumer,
    Commit(Vec<(Part, i64)>),
    Fetch,
    Leave,
}

pub struct Member {
    pub number: usize,
    pub paused_until: u64,
    /// The member must rediscover its coordinator.
    pub is_misled: bool,
    link: Link<(u64, What)>,
    /// The member's classic protocol, and how often it chooses that over KIP-848.
    classic: Speech,
    classic_in_ten: u64,
    instance: Option<String>,
    speech: Speech,
    topics: Vec<usize>,
    phase: Phase,
    id: String,
    /// The classic generation, or the epoch of KIP-848.
    epoch: i32,
    owned: BTreeSet<Part>,
    gained: Vec<Part>,
    /// The member has had no assignment since it joined.
    is_new: bool,
    /// Whether an OffsetFetch is due.
    is_curious: bool,
    /// The next KIP-848 heartbeat sets all fields, because a response may have been lost.
    is_full: bool,
    /// The next KIP-848 heartbeat reports the owned partitions, to acknowledge an assignment. The others omit
    /// them, as the Java client's do, so a member is fenced if an abandoned heartbeat has raised its epoch.
    must_acknowledge: bool,
    /// The subscription has changed since the member joined.
    has_wish: bool,
    /// The last request was an OffsetCommit or OffsetFetch, which does not extend the member's session.
    is_heartbeat_due: bool,
    /// The send time of the last successful request.
    session_renewed_at: u64,
    timer_at: u64,
    news: Option<String>,
}

impl std::fmt::Debug for Member {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { number, speech, phase, id, epoch, owned, session_renewed_at, topics, .. } = self;
        let at = session_renewed_at / MS;
        write!(
            f,
            "{number} {speech:?} {phase:?} {id} epoch {epoch} owns {owned:?} of {topics:?}, heard at {at}"
        )
    }
}

impl Member {
    /// A member that has not joined yet. `classic` applies when it uses the classic protocol.
    pub fn new(number: usize, classic: Speech, classic_in_ten: u64, is_static: bool) -> Self {
        Self {
            number,
            paused_until: 0,
            is_misled: false,
            link: Link::default(),
            classic,
            classic_in_ten,
            instance: is_static.then(|| format!("instance-{number}")),
            speech: classic,
            topics: Vec::new(),
            phase: Phase::Out,
            id: String::new(),
            epoch: 0,
            owned: BTreeSet::new(),
            gained: Vec::new(),
            is_new: true,
            is_curious: false,
            is_full: true,
            must_acknowledge: false,
            has_wish: false,
            is_heartbeat_due: false,
            session_renewed_at: 0,
            timer_at: 0,
            news: None,
        }
    }

    pub fn is_wanted(&self) -> bool {
        !matches!(self.phase, Phase::Out | Phase::Leaving)
    }

    /// Whether the member is stable in the group.
    pub fn is_stable(&self) -> bool {
        self.phase == Phase::In && !self.has_wish
    }

    pub fn wants(&self, topic: usize) -> bool {
        self.topics.contains(&topic)
    }

    pub fn owns(&self, part: Part) -> bool {
        self.owned.contains(&part)
    }

    /// Whether the member's session is certainly alive.
    pub fn is_in_touch(&self, now: u64) -> bool {
        self.is_wanted() && self.paused_until <= now && now < self.session_renewed_at + TOUCH_MS * MS
    }

    /// The partitions assigned since the last call.
    pub fn take_gained(&mut self) -> Vec<Part> {
        std::mem::take(&mut self.gained)
    }

    pub fn take_news(&mut self) -> Option<String> {
        self.news.take()
    }

    fn note(&mut self, what: &str) {
        self.news = Some(format!("{what}: {self:?}"));
    }

    fn again(&mut self, cx: &mut Cx<'_>, ms: u64) {
        let now = cx.queue.now();
        // A pending timer that fires earlier is sufficient.
        if self.timer_at <= now || self.timer_at > now + ms * MS {
            self.timer_at = now + ms * MS;
            cx.queue.push(self.timer_at, crate::queue::SimEvent::Timer(self.number));
        }
    }

    /// Injects a random fault into the member.
    pub fn is_disturbed(&mut self, cx: &mut Cx<'_>, expected: &mut ExpectedState) {
        let now = cx.queue.now();
        match cx.rng.below(10) {
            _ if self.phase == Phase::Out => self.begin(cx),
            _ if self.phase == Phase::Leaving => {}
            0..3 => {
                self.paused_until = now + cx.rng.below(15_000) * MS;
                self.note("pauses");
            }
            3..6 => {
                // The member dies without leaving, and restarts soon or never.
                self.forget(cx, expected);
                self.phase = Phase::Out;
                self.note("dies");
                if cx.rng.one_in(2) {
                    self.begin(cx);
                }
            }
            6..8 => {
                self.lose_all();
                self.phase = Phase::Leaving;
                self.note("leaves");
            }
            // The member changes its subscription.
            _ => {
                self.choose_topics(cx);
                self.is_full = true;
                self.has_wish = self.speech != Speech::Consumer;
                self.note("wants others");
            }
        }
        self.again(cx, 1);
    }

    fn begin(&mut self, cx: &mut Cx<'_>) {
        let is_classic = cx.rng.below(10) < self.classic_in_ten;
        self.speech = if is_classic { self.classic } else { Speech::Consumer };
        self.id = if is_classic { String::new() } else { Uuid::random(cx.rng).to_string() };
        self.phase = Phase::Joining;
        self.paused_until = 0;
        self.choose_topics(cx);
        self.has_wish = false;
        self.lose_all();
        self.note("begins");
    }

    fn choose_topics(&mut self, cx: &mut Cx<'_>) {
        // As in Kafka, a returning classic static member gets its old assignment, whatever its subscription.
        if self.instance.is_some() && !self.topics.is_empty() {
            return;
        }
        self.topics = match cx.rng.below(4) {
            0 => vec![0],
            1 => vec![1],
            _ => vec![0, 1],
        };
    }

    /// Drops the member's generation and partitions.
    fn lose_all(&mut self) {
        self.owned.clear();
        self.epoch = if self.speech == Speech::Consumer { 0 } else { -1 };
        self.is_full = true;
        self.is_new = true;
    }

    fn join_again(&mut self) {
        self.phase = Phase::Joining;
    }

    /// Whether the member is disconnected or a response is `ms` late.
    pub fn is_unreachable(&self, now: u64, ms: u64) -> bool {
        self.link.conn().is_none() || self.link.is_late(now, ms)
    }

    /// Closes the connection and abandons its requests.
    pub fn forget(&mut self, cx: &mut Cx<'_>, expected: &mut ExpectedState) {
        let lost = self.link.hang_up(cx);
        let now = cx.queue.now();
        self.are_lost(expected, lost, now);
    }

    fn are_lost(&mut self, expected: &mut ExpectedState, lost: Vec<(u64, What)>, now: u64) {
        self.is_full = true;
        for (_, what) in lost {
            if let What::Commit(commits) = what {
                commits
                    .iter()
                    .for_each(|(part, offset)| expected.is_committed(*part, *offset, Outcome::Unknown, now));
            }
        }
    }

    /// Handles a disconnect.
    pub fn loses(&mut self, cx: &mut Cx<'_>, expected: &mut ExpectedState, conn: usize) {
        let now = cx.queue.now();
        if let Some(lost) = self.link.gone(conn) {
            self.are_lost(expected, lost, now);
        }
        self.again(cx, 50);
    }

    /// Handles received bytes. A paused member processes them later.
    pub fn on_bytes(&mut self, cx: &mut Cx<'_>, expected: &mut ExpectedState, conn: usize, bytes: &[u8]) {
        self.link.feed(conn, bytes);
        self.wakes(cx, expected);
    }

    /// Takes the member's next step.
    pub fn wakes(&mut self, cx: &mut Cx<'_>, expected: &mut ExpectedState) {
        let now = cx.queue.now();
        if self.paused_until > now {
            return self.again(cx, (self.paused_until - now) / MS + 1);
        }
        while let Some((version, body, (sent_at, what))) = self.link.next_response() {
            self.on_response(cx, expected, (version, &body), sent_at, what);
        }
        if self.phase == Phase::Out {
            return;
        }
        if self.link.in_flight() > 0 {
            self.link.check_time(cx);
            return self.again(cx, 1_000);
        }
        if self.timer_at > now {
            return;
        }
        if !self.link.connect(cx, ListenerKind::Broker) {
            return self.again(cx, 50);
        }
        self.acts(cx, expected);
        self.again(cx, 1_000);
    }

    fn acts(&mut self, cx: &mut Cx<'_>, expected: &mut ExpectedState) {
        if self.phase == Phase::In && self.has_wish {
            self.join_again();
        }
        match (&self.phase, self.speech) {
            (Phase::Out, _) => {}
            (Phase::Leaving, _) => self.leaves(cx),
            (Phase::In, _) if self.is_curious => {
                let (member, epoch) = match self.speech {
                    Speech::Consumer => (Some(self.id.clone().into()), self.epoch),
                    _ => (None, -1),
                };
                let mut request = fetch_all();
                request.groups[0].member_id = member;
                request.groups[0].member_epoch = epoch;
                self.send(cx, 9, &request, 0, What::Fetch);
                self.is_curious = false;
            }
            (Phase::In, _) if !self.owned.is_empty() && !self.is_heartbeat_due && cx.rng.one_in(2) => {
                self.commits(cx, expected);
            }
            (_, Speech::Consumer) => self.heartbeats(cx, expected),
            (Phase::Joining, _) => self.joins(cx),
            (Phase::Syncing(_), _) => self.syncs(cx),
            (Phase::In, _) => {
                let request = HeartbeatRequest {
                    group_id: GROUP.into(),
                    generation_id: self.epoch,
                    member_id: self.id.clone().into(),
                    group_instance_id: self.instance.clone().map(Into::into),
                };
                self.send(cx, 4, &request, 0, What::Heartbeat);
            }
        }
    }

    fn send<'m, Q: protocol::Request<'m>>(
        &mut self,
        cx: &mut Cx<'_>,
        version: i16,
        request: &Q,
        wait_ms: u64,
        what: What,
    ) {
        let now = cx.queue.now();
        self.is_heartbeat_due = matches!(what, What::Commit(_) | What::Fetch);
        self.link.send(cx, version, request, wait_ms, Some((now, what)));
    }

    fn joins(&mut self, cx: &mut Cx<'_>) {
        let name = if self.speech == Speech::Eager {
            self.owned.clear();
            "range"
        } else {
            "cooperative-sticky"
        };
        // As in Kafka, a returning static member triggers no rebalance, although others may wait for
        // partitions that its previous incarnation revoked. So it rejoins (seed 105).
        self.has_wish = self.speech == Speech::Cooperative && self.instance.is_some() && self.id.is_empty();
        let metadata = leader::subscription(&self.topics, &self.owned, self.epoch);
        let request = JoinGroupRequest {
            group_id: GROUP.into(),
            session_timeout_ms: SESSION_MS as i32,
            rebalance_timeout_ms: REBALANCE_MS as i32,
            member_id: self.id.clone().into(),
            group_instance_id: self.instance.clone().map(Into::into),
            protocol_type: "consumer".into(),
            protocols: vec![JoinGroupRequestProtocol { name: name.into(), metadata: metadata.into() }],
            reason: None,
        };
        self.send(cx, 9, &request, REBALANCE_MS + SESSION_MS, What::Join);
    }

    fn syncs(&mut self, cx: &mut Cx<'_>) {
        let Phase::Syncing(assignments) = &self.phase else { return };
        let name = if self.speech == Speech::Eager { "range" } else { "cooperative-sticky" };
        let request = SyncGroupRequest {
            group_id: GROUP.into(),
            generation_id: self.epoch,
            member_id: self.id.clone().into(),
            group_instance_id: self.instance.clone().map(Into::into),
            protocol_type: Some("consumer".into()),
            protocol_name: Some(name.into()),
            assignments: assignments.clone(),
        };
        self.send(cx, 5, &request, REBALANCE_MS + SESSION_MS, What::Sync);
    }

    fn heartbeats(&mut self, cx: &mut Cx<'_>, expected: &ExpectedState) {
        let is_joining = self.epoch == 0;
        let is_full = std::mem::take(&mut self.is_full) || is_joining;
        let reports_owned = std::mem::take(&mut self.must_acknowledge) || is_full;
        let owned = || {
            let topic = |topic: usize| TopicPartitions {
                topic_id: expected.ids[topic],
                partitions: self.owned.iter().filter(|part| part.0 == topic).map(|part| part.1).collect(),
            };
            (0..TOPICS.len()).map(topic).filter(|topic| !topic.partitions.is_empty()).collect()
        };
        let request = ConsumerGroupHeartbeatRequest {
            group_id: GROUP.into(),
            member_id: self.id.clone().into(),
            member_epoch: self.epoch,
            instance_id: self.instance.clone().map(Into::into),
            rebalance_timeout_ms: if is_full { REBALANCE_MS as i32 } else { -1 },
            subscribed_topic_names: is_full
                .then(|| self.topics.iter().map(|topic| TOPICS[*topic].0.into()).collect()),
            topic_partitions: reports_owned.then(owned),
            ..Default::default()
        };
        self.send(cx, 1, &request, 0, What::Consumer);
    }

    fn leaves(&mut self, cx: &mut Cx<'_>) {
        let instance = self.instance.clone().map(Into::into);
        if self.speech == Speech::Consumer {
            let request = ConsumerGroupHeartbeatRequest {
                group_id: GROUP.into(),
                member_id: self.id.clone().into(),
                // A static member may leave temporarily, with epoch -2.
                member_epoch: if instance.is_some() && cx.rng.one_in(2) { -2 } else { -1 },
                instance_id: instance,
                rebalance_timeout_ms: -1,
                ..Default::default()
            };
            self.send(cx, 1, &request, 0, What::Leave);
        } else {
            let member = MemberIdentity {
                member_id: self.id.clone().into(),
                group_instance_id: instance,
                reason: None,
            };
            let request =
                LeaveGroupRequest { group_id: GROUP.into(), members: vec![member], ..Default::default() };
            self.send(cx, 5, &request, 0, What::Leave);
        }
    }

    fn commits(&mut self, cx: &mut Cx<'_>, expected: &mut ExpectedState) {
        let now = cx.queue.now();
        let commits: Vec<_> = self.owned.iter().map(|part| (*part, expected.commits(*part, now))).collect();
        let topic = |((topic, partition), offset): &(Part, i64)| OffsetCommitRequestTopic {
            name: TOPICS[*topic].0.into(),
            partitions: vec![OffsetCommitRequestPartition {
                partition_index: *partition,
                committed_offset: *offset,
                committed_leader_epoch: -1,
                committed_metadata: None,
            }],
            ..Default::default()
        };
        let request = OffsetCommitRequest {
            group_id: GROUP.into(),
            generation_id_or_member_epoch: self.epoch,
            member_id: self.id.clone().into(),
            group_instance_id: self.instance.clone().map(Into::into),
            topics: commits.iter().map(topic).collect(),
            ..Default::default()
        };
        self.send(cx, 9, &request, 0, What::Commit(commits));
    }

    fn on_response(
        &mut self,
        cx: &mut Cx<'_>,
        expected: &mut ExpectedState,
        (version, body): (i16, &[u8]),
        sent_at: u64,
        what: What,
    ) {
        let mut reader = Reader::new(body);
        let code = |code: i16| ErrorCode::try_from(code).expect("a known error");
        const WELL_FORMED: &str = "a sound answer";
        if self.phase == Phase::Leaving && !matches!(what, What::Commit(_) | What::Fetch | What::Leave) {
            // A leaving member ignores the response, except for the member id from JoinGroup, which it needs
            // in order to leave (seed 1701).
            if let What::Join = what {
                let response = JoinGroupResponse::decode(&mut reader, version).expect(WELL_FORMED);
                if matches!(code(response.error_code), ErrorCode::None | ErrorCode::MemberIdRequired) {
                    self.id = response.member_id.to_string();
                }
            }
            return self.again(cx, 1);
        }
        let error = match what {
            What::Join => {
                let response = JoinGroupResponse::decode(&mut reader, version).expect(WELL_FORMED);
                let error = code(response.error_code);
                if matches!(error, ErrorCode::None | ErrorCode::MemberIdRequired) {
                    self.id = response.member_id.to_string();
                }
                if error.is_none() {
                    self.epoch = response.generation_id;
                    let leads = !response.members.is_empty() && !response.skip_assignment;
                    let given = if leads { leader::assign(&response) } else { Vec::new() };
                    self.phase = Phase::Syncing(given);
                }
                error
            }
            What::Sync => {
                let response = SyncGroupResponse::decode(&mut reader, version).expect(WELL_FORMED);
                let error = code(response.error_code);
                if error.is_none() {
                    self.phase = Phase::In;
                    let gives_up = self.is_given(expected, leader::assignment(&response.assignment));
                    if gives_up && self.speech == Speech::Cooperative {
                        // Other members wait for the revoked partitions.
                        self.join_again();
                    }
                }
                error
            }
            What::Heartbeat => {
                code(HeartbeatResponse::decode(&mut reader, version).expect(WELL_FORMED).error_code)
            }
            What::Consumer => {
                let response =
                    ConsumerGroupHeartbeatResponse::decode(&mut reader, version).expect(WELL_FORMED);
                let error = code(response.error_code);
                if error.is_none() {
                    self.epoch = response.member_epoch;
                    self.phase = Phase::In;
                    if let Some(given) = response.assignment {
                        let topic =
                            |id| expected.ids.iter().position(|other| *other == id).expect("it is read");
                        let parts = given.topic_partitions.into_iter().flat_map(|given| {
                            given.partitions.into_iter().map(move |index| (given.topic_id, index))
                        });
                        let parts = parts.map(|(id, index)| (topic(id), index)).collect();
                        self.is_given(expected, parts);
                        self.again(cx, 1);
                    }
                }
                error
            }
            What::Commit(commits) => {
                let response = OffsetCommitResponse::decode(&mut reader, version).expect(WELL_FORMED);
                let rows = response.topics.iter().flat_map(|topic| &topic.partitions);
                let mut last = ErrorCode::None;
                for (row, (part, offset)) in rows.zip(commits) {
                    last = code(row.error_code);
                    let outcome = match last {
                        ErrorCode::None => Outcome::Granted,
                        _ if is_passing(last) => Outcome::Unknown,
                        _ => Outcome::Rejected,
                    };
                    expected.is_committed(part, offset, outcome, cx.queue.now());
                }
                // The next heartbeat reports the error.
                return self.again(cx, if is_passing(last) { 100 } else { 1 });
            }
            What::Fetch => {
                let response = OffsetFetchResponse::decode(&mut reader, version).expect(WELL_FORMED);
                let group = &response.groups[0];
                if code(group.error_code).is_none() {
                    for (part, offset) in offsets_of(group) {
                        expected.finds(part, offset, (sent_at, cx.queue.now()));
                    }
                }
                return self.again(cx, 1);
            }
            What::Leave => {
                self.phase = Phase::Out;
                return;
            }
        };
        // A KIP-848 group takes the JoinGroup of an expired member for that of a new one. Only the SyncGroup
        // response then revokes its old partitions.
        let may_have_expired = matches!(self.phase, Phase::Syncing(_)) && !self.is_in_touch(sent_at);
        if error.is_none() && !may_have_expired {
            self.session_renewed_at = sent_at;
        }
        let is_busy = matches!(self.phase, Phase::Joining | Phase::Syncing(_)) || !error.is_none();
        self.again(
            cx,
            if is_passing(error) {
                100
            } else if is_busy {
                1
            } else {
                HEARTBEAT_MS
            },
        );
        self.on_error(error);
    }

    /// Handles an error code.
    fn on_error(&mut self, error: ErrorCode) {
        if !error.is_none() && !is_passing(error) && error != ErrorCode::MemberIdRequired {
            self.note(&format!("is told {error:?}"));
        }
        match error {
            ErrorCode::None | ErrorCode::MemberIdRequired => return,
            _ if is_passing(error) => {
                self.is_misled = true;
                self.is_full = true;
                return;
            }
            ErrorCode::RebalanceInProgress => {}
            ErrorCode::IllegalGeneration | ErrorCode::FencedMemberEpoch | ErrorCode::GroupIdNotFound => {
                self.lose_all();
            }
            ErrorCode::UnknownMemberId | ErrorCode::FencedInstanceId => {
                self.lose_all();
                if self.speech != Speech::Consumer {
                    self.id.clear();
                }
            }
            // The previous incarnation still holds the instance id.
            ErrorCode::UnreleasedInstanceId => {}
            _ => panic!("{error:?} for {self:?}"),
        }
        self.join_again();
    }

    /// Applies an assignment. Returns whether any partition was revoked.
    fn is_given(&mut self, expected: &mut ExpectedState, parts: BTreeSet<Part>) -> bool {
        if self.is_new && !parts.is_empty() {
            expected.begins(self.epoch);
            self.is_new = false;
        }
        parts.iter().for_each(|part| expected.gives(self.number, *part, self.epoch));
        let gives_up = self.owned.difference(&parts).next().is_some();
        self.gained.extend(parts.difference(&self.owned));
        self.is_curious |= !self.gained.is_empty();
        expected.assignments += u64::from(!self.gained.is_empty());
        self.owned = parts;
        self.must_acknowledge = true;
        self.note("is given");
        gives_up
    }
}

/// Whether the error is retriable.
fn is_passing(error: ErrorCode) -> bool {
    matches!(
        error,
        ErrorCode::CoordinatorLoadInProgress
            | ErrorCode::CoordinatorNotAvailable
            | ErrorCode::NotCoordinator
            | ErrorCode::RequestTimedOut
    )
}

/// An OffsetFetch request for all partitions, without membership.
pub fn fetch_all() -> OffsetFetchRequest<'static> {
    let topic = |(name, count): &(&'static str, i32)| OffsetFetchRequestTopics {
        name: (*name).into(),
        partition_indexes: (0..*count).collect(),
        ..Default::default()
    };
    let group = OffsetFetchRequestGroup {
        group_id: GROUP.into(),
        member_id: None,
        member_epoch: -1,
        topics: Some(TOPICS.iter().map(topic).collect()),
    };
    OffsetFetchRequest { groups: vec![group], ..Default::default() }
}

/// The offsets in an OffsetFetch response.
pub fn offsets_of(group: &OffsetFetchResponseGroup<'_>) -> Vec<(Part, i64)> {
    let rows = group.topics.iter().flat_map(|topic| {
        let number = TOPICS.iter().position(|(name, _)| *name == topic.name).expect("it was asked for");
        topic.partitions.iter().map(move |row| ((number, row.partition_index), row))
    });
    rows.map(|(part, row)| {
        assert_eq!(row.error_code, 0, "{part:?} is told");
        (part, row.committed_offset)
    })
    .collect()
}
