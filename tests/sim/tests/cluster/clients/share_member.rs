//! Members of the share group. They accept, release, reject, renew and ignore records, let acquisition locks
//! expire, close their share sessions and disconnect. Each session has a member id of its own, so that a
//! delayed request cannot enter a later session.

use std::collections::{BTreeMap, BTreeSet};

use broker::partitions::partition::Role;
use history::share::{Acknowledgement, Event, Record};
use protocol::ErrorCode;
use protocol::client::share_acknowledge::{self as acknowledge, ShareAcknowledgeRequest};
use protocol::client::share_fetch::{self as fetch, ShareFetchRequest};
use protocol::client::share_group_heartbeat::ShareGroupHeartbeatRequest;
use protocol::records::Batches;
use sim::notes::code;
use sim::queue::MS;

use super::{Client, KEPT, partitions_of};
use crate::audit::{Entry, replica_on};
use crate::plan::{FaultKind, pick};
use crate::share::GROUP;

const GAP: i8 = 0;
const ACCEPT: i8 = 1;
const RELEASE: i8 = 2;
const REJECT: i8 = 3;
const RENEW: i8 = 4;

#[derive(Default)]
struct Member {
    epoch: i32,
    heartbeat_at: u64,
    assignment: Vec<i32>,
    /// By broker.
    sessions: BTreeMap<i32, Session>,
    /// The member accepts every record immediately.
    is_draining: bool,
}

#[derive(Default)]
struct Session {
    broker: i32,
    number: u32,
    epoch: i32,
    partitions: BTreeSet<i32>,
    /// Acquired and not acknowledged; true for a transaction marker.
    held: BTreeMap<Record, bool>,
}

/// By partition: offsets, each with its acknowledgement type.
type Acknowledgements = BTreeMap<i32, Vec<(i64, i8)>>;

impl Client {
    pub(super) async fn consume_shared(&mut self) {
        let mut member = Member::default();
        while self.goes_on() {
            self.heartbeat(&mut member).await;
            if !member.assignment.is_empty() {
                let partition = pick(&mut self.rng, &member.assignment);
                self.poll(&mut member, partition).await;
            }
            let ms_max = if self.rng.one_in(40) { 5_000 } else { 100 };
            self.sleep(ms_max).await;
        }
    }

    /// Consumes until this member is assigned all partitions and none has lag.
    pub async fn drain_share_group(mut self) {
        let mut member = Member { is_draining: true, ..Member::default() };
        let count = partitions_of(KEPT);
        loop {
            self.heartbeat(&mut member).await;
            let mut is_done = member.assignment.len() == count as usize;
            for partition in member.assignment.clone() {
                is_done &= self.poll(&mut member, partition).await;
            }
            is_done &= member.sessions.values().all(|session| session.held.is_empty());
            if is_done && self.describe_lags(true).await == vec![0; count as usize] {
                break;
            }
            self.sleep(300).await;
        }
        self.world().share.events.extend((0..count as u32).map(|partition| Event::Drained { partition }));
    }

    async fn heartbeat(&mut self, member: &mut Member) {
        if self.now() < member.heartbeat_at {
            return;
        }
        member.heartbeat_at = self.now() + 500 * MS;
        let request = ShareGroupHeartbeatRequest {
            group_id: GROUP.into(),
            member_id: format!("member-{}", self.me).into(),
            member_epoch: member.epoch,
            subscribed_topic_names: (member.epoch == 0).then(|| vec![KEPT.into()]),
            ..Default::default()
        };
        let broker = self.coordinator(0, GROUP).await;
        let response = self.request(broker, 1, &request, |_, response| {
            let assignment = response
                .assignment
                .map(|it| it.topic_partitions.iter().flat_map(|it| it.partitions.clone()).collect());
            (code(response.error_code), response.member_epoch, assignment)
        });
        let response: Option<(ErrorCode, i32, Option<Vec<i32>>)> = response.await;
        self.log(format_args!("heartbeats in {} at {broker}: {response:?}", member.epoch));
        match response {
            Some((ErrorCode::None, epoch, assignment)) => {
                member.epoch = epoch;
                member.assignment = assignment.unwrap_or(std::mem::take(&mut member.assignment));
            }
            Some((ErrorCode::UnknownMemberId | ErrorCode::FencedMemberEpoch, ..)) => member.epoch = 0,
            Some((
                ErrorCode::NotCoordinator
                | ErrorCode::CoordinatorNotAvailable
                | ErrorCode::CoordinatorLoadInProgress,
                ..,
            ))
            | None => {
                // A lost response may have carried the assignment, so the member rejoins.
                member.epoch = 0;
                self.back_off().await;
            }
            Some((error, ..)) => panic!("Q2 a heartbeat fails for good: {error:?}"),
        }
    }

    /// Takes one step in the share session with a partition's leader. Returns whether it succeeded.
    async fn poll(&mut self, member: &mut Member, partition: i32) -> bool {
        let Some(route) = self.route(KEPT, partition).await else {
            self.back_off().await;
            return false;
        };
        let mut session = member.sessions.remove(&route.leader).unwrap_or_else(|| {
            let share = &mut self.world().share;
            share.sessions_count += 1;
            Session { broker: route.leader, number: share.sessions_count, ..Session::default() }
        });
        let choice =
            if member.is_draining || session.held.is_empty() { u64::MAX } else { self.rng.below(30) };
        let is_open = match choice {
            0 => {
                self.links[route.leader as usize]
                    .hang_up(&mut self.world.borrow_mut().cx(self.me, route.leader).0);
                false
            }
            1 => {
                session.epoch = -1;
                let acknowledgements = self.decide(&mut session, false);
                self.acknowledge(&mut session, &acknowledgements).await;
                false
            }
            2 | 3 => {
                let mut renewals = Acknowledgements::new();
                for (partition, offset) in session.held.keys() {
                    renewals.entry(*partition as i32).or_default().push((*offset, RENEW));
                }
                self.acknowledge(&mut session, &renewals).await
            }
            4..14 => {
                let acknowledgements = self.decide(&mut session, false);
                self.acknowledge(&mut session, &acknowledgements).await
            }
            _ => {
                let acknowledgements = self.decide(&mut session, member.is_draining);
                self.share_fetch(&mut session, partition, &acknowledgements).await
            }
        };
        let is_fine = is_open && !self.is_stale;
        if is_open {
            member.sessions.insert(route.leader, session);
        }
        // Drops the share sessions with former leaders.
        member.sessions.retain(|broker, _| {
            self.routes.iter().any(|(at, route)| at.0 == KEPT && route.leader == *broker)
        });
        if !is_fine {
            self.back_off().await;
        }
        is_fine
    }

    /// Chooses an acknowledgement type for each acquired record, and adds it to the history.
    fn decide(&mut self, session: &mut Session, accepts_all: bool) -> Acknowledgements {
        let mut acknowledgements = Acknowledgements::new();
        let mood = if accepts_all { 0 } else { self.rng.below(3) };
        for (record, is_marker) in std::mem::take(&mut session.held) {
            let (number, kind) = match if mood == 0 { 99 } else { self.rng.below(20) } {
                _ if is_marker => (GAP, None),
                // A poison record.
                _ if record.1 % 31 == 30 && !accepts_all => (RELEASE, Some(Acknowledgement::Release)),
                0 => continue,
                1 | 2 => {
                    session.held.insert(record, false);
                    continue;
                }
                3..6 => (RELEASE, Some(Acknowledgement::Release)),
                6 => (REJECT, Some(Acknowledgement::Reject)),
                _ => (ACCEPT, Some(Acknowledgement::Accept)),
            };
            acknowledgements.entry(record.0 as i32).or_default().push((record.1, number));
            self.world().share.events.extend(kind.map(|kind| Event::Acknowledge {
                member: session.number,
                record,
                kind,
            }));
        }
        self.log(format_args!("acknowledges in session {}: {acknowledgements:?}", session.number));
        acknowledgements
    }

    /// Returns whether the session is still open.
    async fn acknowledge(&mut self, session: &mut Session, acknowledgements: &Acknowledgements) -> bool {
        let partitions = acknowledgements.iter().map(|(partition, offsets)| {
            let batches = ranges(offsets).map(|(first_offset, last_offset, acknowledge_types)| {
                acknowledge::AcknowledgementBatch { first_offset, last_offset, acknowledge_types }
            });
            acknowledge::AcknowledgePartition {
                partition_index: *partition,
                acknowledgement_batches: batches.collect(),
            }
        });
        let topic_id = self.world().kept(0).topic;
        let request = ShareAcknowledgeRequest {
            group_id: Some(GROUP.into()),
            member_id: Some(format!("session-{}", session.number).into()),
            share_session_epoch: session.epoch,
            is_renew_ack: acknowledgements.values().flatten().any(|(_, kind)| *kind == RENEW),
            topics: vec![acknowledge::AcknowledgeTopic { topic_id, partitions: partitions.collect() }],
        };
        session.epoch += 1;
        let is_open = self.request(session.broker, 2, &request, |client, response| {
            for row in response.responses.iter().flat_map(|topic| &topic.partitions) {
                client.on_acknowledged(session, acknowledgements, row.partition_index, code(row.error_code));
            }
            client.is_session_open(code(response.error_code))
        });
        is_open.await.unwrap_or(false)
    }

    /// Returns whether the session is still open.
    async fn share_fetch(
        &mut self,
        session: &mut Session,
        partition: i32,
        acknowledgements: &Acknowledgements,
    ) -> bool {
        let topic_id = self.world().kept(0).topic;
        let mut named: BTreeSet<i32> = acknowledgements.keys().copied().collect();
        named.insert(partition);
        let leads = |index: &i32| {
            self.routes.get(&(KEPT, *index)).is_some_and(|route| route.leader == session.broker)
        };
        let forgotten = Vec::from_iter(
            session.partitions.extract_if(.., |index| !named.contains(index) && !leads(index)),
        );
        session.partitions.extend(&named);
        let partitions = named.iter().map(|index| {
            let offsets = acknowledgements.get(index).map_or(&[][..], Vec::as_slice);
            let batches = ranges(offsets).map(|(first_offset, last_offset, acknowledge_types)| {
                fetch::AcknowledgementBatch { first_offset, last_offset, acknowledge_types }
            });
            fetch::FetchPartition { partition_index: *index, acknowledgement_batches: batches.collect() }
        });
        let version = pick(&mut self.rng, &[1, 2, 2]);
        let request = ShareFetchRequest {
            group_id: Some(GROUP.into()),
            member_id: Some(format!("session-{}", session.number).into()),
            share_session_epoch: session.epoch,
            max_wait_ms: pick(&mut self.rng, &[0, 300, 300]),
            min_bytes: 1,
            max_bytes: pick(&mut self.rng, &[1, 500, 1 << 20, 1 << 20]),
            max_records: pick(&mut self.rng, &[1, 7, 500]),
            batch_size: pick(&mut self.rng, &[1, 5, 500]),
            share_acquire_mode: i8::from(version == 2 && self.rng.one_in(2)),
            is_renew_ack: false,
            topics: vec![fetch::FetchTopic { topic_id, partitions: partitions.collect() }],
            forgotten_topics_data: Vec::from_iter(
                (!forgotten.is_empty()).then_some(fetch::ForgottenTopic { topic_id, partitions: forgotten }),
            ),
        };
        session.epoch += 1;
        let member = session.number;
        let at_ms = self.world().now_ms();
        let starts: BTreeMap<i32, i64> = self.world().share.starts.clone();
        self.world().share.events.push(Event::Fetch { member, at_ms });
        let epochs =
            Vec::from_iter((0..partitions_of(KEPT)).map(|index| self.leads_in(session.broker, index)));
        let is_open = self.request(session.broker, version, &request, |client, response| {
            for row in response.responses.iter().flat_map(|topic| &topic.partitions) {
                let index = row.partition_index;
                client.on_acknowledged(session, acknowledgements, index, code(row.acknowledge_error_code));
                // If the leader has changed meanwhile, the leader epoch of this delivery is unknown.
                let epoch = epochs[index as usize]
                    .filter(|epoch| client.leads_in(session.broker, index) == Some(*epoch));
                client.on_acquired(session, row, epoch);
            }
            client.is_session_open(code(response.error_code))
        });
        if let Some(is_open) = is_open.await {
            return is_open;
        }
        self.mark("a ShareFetch is lost");
        let world = &mut *self.world();
        let until = world.cluster.faults_end.max(world.cluster.queue.now()) + 2_000 * MS;
        let lost =
            session.partitions.iter().map(|index| (*index, starts.get(index).copied().unwrap_or(-1), until));
        world.share.lost.extend(lost);
        false
    }

    fn on_acknowledged(
        &mut self,
        session: &Session,
        acknowledgements: &Acknowledgements,
        partition: i32,
        error: ErrorCode,
    ) {
        let Some(offsets) = acknowledgements.get(&partition) else { return };
        self.log(format_args!(
            "has acknowledged in {KEPT}-{partition}, session {}: {error:?}",
            session.number
        ));
        let member = session.number;
        let at_ms = self.world().now_ms();
        if error == ErrorCode::InvalidRecordState {
            self.mark("a lock has expired");
        }
        for &(offset, kind) in offsets {
            let record = (partition as u32, offset);
            let event = match (error, kind) {
                (ErrorCode::None, RENEW) => return self.mark("a lock is renewed"),
                (_, GAP | RENEW) => continue,
                (ErrorCode::None, _) => Event::Acknowledged { member, record, at_ms },
                (ErrorCode::InvalidRecordState, _) => Event::NotHeld { member, record },
                _ => continue,
            };
            self.world().share.events.push(event);
            if (error, kind) == (ErrorCode::None, ACCEPT) {
                self.mark("a record is accepted");
            }
        }
    }

    fn on_acquired(&mut self, session: &mut Session, row: &fetch::PartitionData<'_>, epoch: Option<i32>) {
        let index = row.partition_index;
        let error = code(row.error_code);
        self.log(format_args!(
            "acquires in {KEPT}-{index} at {}, session {}: {error:?} {:?}",
            session.broker, session.number, row.acquired_records
        ));
        self.is_stale |= !error.is_none();
        let world = &mut *self.world();
        let key = world.kept(index);
        let at_ms = world.now_ms();
        let leader_epoch = epoch.unwrap_or(-(world.share.events.len() as i32));
        let limit = world.cluster.plan.share_group.map(|group| group.delivery_count_max);
        let bytes = &*row.records;
        let batches =
            Vec::from_iter(Batches::new(bytes).map_while(Result::ok).map(|batch| Entry::of(&batch)));
        for range in &row.acquired_records {
            for offset in range.first_offset..=range.last_offset {
                let batch = batches.iter().find(|batch| (batch.base..batch.end).contains(&offset)).copied();
                let committed = world.cluster.audit.committed(key, offset);
                assert!(
                    batch.is_some() && batch == committed,
                    "Q2 an acquired record is not served as committed: {KEPT}-{index} at {offset}"
                );
                let record = (index as u32, offset);
                let is_marker = batch.is_some_and(|batch| batch.is_control);
                session.held.insert(record, is_marker);
                let member = session.number;
                let delivery_count = range.delivery_count;
                world.share.events.push(Event::Acquired {
                    member,
                    record,
                    delivery_count,
                    leader_epoch,
                    at_ms,
                });
            }
            if range.delivery_count > 1 {
                world.cluster.audit.mark("a record is delivered again");
            }
            if Some(range.delivery_count) == limit {
                world.cluster.audit.mark("a record reaches its delivery limit");
            }
        }
    }

    /// The epoch in which a broker believes that it leads a partition.
    fn leads_in(&self, broker: i32, partition: i32) -> Option<i32> {
        let world = self.world();
        match replica_on(&world.cluster.hosts[broker as usize], world.kept(partition))?.role {
            Role::Leader(epoch) => Some(epoch.0),
            Role::Follower(..) | Role::Offline => None,
        }
    }

    fn is_session_open(&self, error: ErrorCode) -> bool {
        let is_expected = match error {
            ErrorCode::None | ErrorCode::ShareSessionNotFound | ErrorCode::InvalidShareSessionEpoch => true,
            // The shard that holds the sessions is stuck.
            ErrorCode::ShareSessionLimitReached => self
                .world()
                .cluster
                .plan
                .faults
                .iter()
                .any(|it| matches!(it.kind, FaultKind::Freeze(Some(_)))),
            _ => false,
        };
        assert!(is_expected, "Q2 a share request fails as a whole: {error:?}");
        error.is_none()
    }
}

/// Groups adjacent offsets into ranges: first offset, last offset, and one acknowledgement type for the range
/// or one per offset.
fn ranges(offsets: &[(i64, i8)]) -> impl Iterator<Item = (i64, i64, Vec<i8>)> {
    offsets.chunk_by(|left, right| left.0 + 1 == right.0).map(|run| {
        let count = if run.iter().all(|(_, kind)| *kind == run[0].1) { 1 } else { run.len() };
        (run[0].0, run[run.len() - 1].0, run[..count].iter().map(|(_, kind)| *kind).collect())
    })
}
