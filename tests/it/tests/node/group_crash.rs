//! Kills the broker every few seconds while a classic group and a consumer group commit offsets. No committed
//! offset may regress, and commits must resume for every partition.
//!
//! Set `GROUP_CRASH_SECONDS=600` for a longer run.

use client::Connection;
use it::node::Node;
use protocol::client::consumer_group_heartbeat::{ConsumerGroupHeartbeatRequest, TopicPartitions};
use protocol::client::find_coordinator::FindCoordinatorRequest;
use protocol::client::heartbeat::HeartbeatRequest;
use protocol::client::join_group::{JoinGroupRequest, JoinGroupRequestProtocol};
use protocol::client::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use protocol::client::offset_fetch::{OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopics};
use protocol::client::sync_group::{SyncGroupRequest, SyncGroupRequestAssignment};
use protocol::{ErrorCode, Rng, Uuid};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering::SeqCst};
use std::time::{Duration, Instant, SystemTime};

const PARTITIONS: usize = 4;
/// Members of each group.
const MEMBERS: usize = 3;
const SECONDS: u64 = 20;
/// How long a partition may go without a commit after a restart: a session timeout, a rebalance and a margin.
const STUCK: Duration = Duration::from_secs(20);
const PAUSE: Duration = Duration::from_millis(10);

/// A group's committed offsets, as its members know them.
#[derive(Default)]
struct Commits {
    next: [AtomicI64; PARTITIONS],
    /// The highest offset that was acknowledged.
    acknowledged: [AtomicI64; PARTITIONS],
}

struct Member<'a> {
    group: &'static str,
    topic: Uuid,
    commits: &'a Commits,
    id: String,
    epoch: i32,
    owned: Vec<i32>,
}

enum MemberError {
    /// The connection closed, or the coordinator is not available yet.
    Retriable,
    /// All members must rejoin.
    Rebalance,
    /// The coordinator no longer accepts the member's id or epoch.
    Fenced,
}

impl From<client::Error> for MemberError {
    fn from(_: client::Error) -> Self {
        MemberError::Retriable
    }
}

fn check(code: i16) -> Result<(), MemberError> {
    match ErrorCode::try_from(code).expect("a known error") {
        ErrorCode::None => Ok(()),
        ErrorCode::RebalanceInProgress => Err(MemberError::Rebalance),
        ErrorCode::CoordinatorLoadInProgress
        | ErrorCode::CoordinatorNotAvailable
        | ErrorCode::NotCoordinator => Err(MemberError::Retriable),
        ErrorCode::UnknownMemberId
        | ErrorCode::IllegalGeneration
        | ErrorCode::FencedMemberEpoch
        | ErrorCode::StaleMemberEpoch => Err(MemberError::Fenced),
        error => panic!("{error:?}"),
    }
}

impl Member<'_> {
    fn run(mut self, address: SocketAddr, is_over: &AtomicBool) {
        let is_classic = self.group == "classic";
        while !is_over.load(SeqCst) {
            let Ok(mut connection) = Connection::connect(address, "member", Duration::from_secs(30)) else {
                std::thread::sleep(PAUSE);
                continue;
            };
            while !is_over.load(SeqCst) {
                let step =
                    if is_classic { self.classic(&mut connection) } else { self.consumer(&mut connection) };
                match step.and_then(|()| self.commit(&mut connection)) {
                    Ok(()) | Err(MemberError::Rebalance) => {}
                    Err(MemberError::Fenced) => {
                        self.epoch = 0;
                        self.owned = Vec::new();
                        if is_classic {
                            self.id.clear();
                        }
                    }
                    Err(MemberError::Retriable) => break,
                }
                std::thread::sleep(PAUSE);
            }
            std::thread::sleep(PAUSE);
        }
    }

    /// Sends a classic Heartbeat, and rejoins if necessary.
    fn classic(&mut self, connection: &mut Connection) -> Result<(), MemberError> {
        if self.epoch > 0 {
            let request = HeartbeatRequest {
                group_id: self.group.into(),
                generation_id: self.epoch,
                member_id: self.id.as_str().into(),
                ..Default::default()
            };
            match check(connection.call(&request, 4)?.error_code) {
                Err(MemberError::Rebalance) => {}
                other => return other,
            }
        }
        self.owned.clear();
        let join = |id: &str| JoinGroupRequest {
            group_id: self.group.into(),
            session_timeout_ms: 6_000,
            rebalance_timeout_ms: 6_000,
            member_id: id.to_owned().into(),
            protocol_type: "consumer".into(),
            protocols: vec![JoinGroupRequestProtocol { name: "range".into(), metadata: b"".into() }],
            ..Default::default()
        };
        if self.id.is_empty() {
            let response = connection.call(&join(""), 9)?;
            if response.error_code != ErrorCode::MemberIdRequired.code() {
                return check(response.error_code);
            }
            self.id = response.member_id.to_string();
        }
        let response = connection.call(&join(&self.id), 9)?.into_owned();
        check(response.error_code)?;
        self.epoch = response.generation_id;
        let count = response.members.len();
        let share =
            |(number, member): (usize, &protocol::client::join_group::JoinGroupResponseMember<'_>)| {
                SyncGroupRequestAssignment {
                    member_id: member.member_id.to_string().into(),
                    assignment: (number..PARTITIONS)
                        .step_by(count)
                        .map(|index| index as u8)
                        .collect::<Vec<_>>()
                        .into(),
                }
            };
        let request = SyncGroupRequest {
            group_id: self.group.into(),
            generation_id: self.epoch,
            member_id: self.id.as_str().into(),
            protocol_type: Some("consumer".into()),
            protocol_name: Some("range".into()),
            assignments: response.members.iter().enumerate().map(share).collect(),
            ..Default::default()
        };
        let response = connection.call(&request, 5)?;
        check(response.error_code)?;
        self.owned = response.assignment.iter().map(|index| i32::from(*index)).collect();
        self.check_committed(connection)
    }

    /// Sends a ConsumerGroupHeartbeat (KIP-848).
    fn consumer(&mut self, connection: &mut Connection) -> Result<(), MemberError> {
        let owned = TopicPartitions { topic_id: self.topic, partitions: self.owned.clone() };
        let request = ConsumerGroupHeartbeatRequest {
            group_id: self.group.into(),
            member_id: self.id.as_str().into(),
            member_epoch: self.epoch,
            rebalance_timeout_ms: 6_000,
            subscribed_topic_names: Some(vec!["t".into()]),
            topic_partitions: Some(if self.owned.is_empty() { Vec::new() } else { vec![owned] }),
            ..Default::default()
        };
        let response = connection.call(&request, 1)?.into_owned();
        check(response.error_code)?;
        self.epoch = response.member_epoch;
        let Some(assignment) = response.assignment else { return Ok(()) };
        let owned: Vec<i32> =
            assignment.topic_partitions.into_iter().flat_map(|topic| topic.partitions).collect();
        let has_more = owned.iter().any(|index| !self.owned.contains(index));
        self.owned = owned;
        if has_more { self.check_committed(connection) } else { Ok(()) }
    }

    /// Checks that OffsetFetch returns at least every acknowledged commit.
    fn check_committed(&self, connection: &mut Connection) -> Result<(), MemberError> {
        let least = self.commits.acknowledged.each_ref().map(|offset| offset.load(SeqCst));
        let topic = OffsetFetchRequestTopics {
            name: "t".into(),
            partition_indexes: (0..PARTITIONS as i32).collect(),
            ..Default::default()
        };
        let group = OffsetFetchRequestGroup {
            group_id: self.group.into(),
            topics: Some(vec![topic]),
            ..Default::default()
        };
        let response =
            connection.call(&OffsetFetchRequest { groups: vec![group], ..Default::default() }, 9)?;
        check(response.groups[0].error_code)?;
        for row in &response.groups[0].topics[0].partitions {
            let least = least[row.partition_index as usize];
            assert!(row.committed_offset.max(0) >= least, "{}: {row:?} after {least}", self.group);
        }
        Ok(())
    }

    fn commit(&self, connection: &mut Connection) -> Result<(), MemberError> {
        if self.owned.is_empty() {
            return Ok(());
        }
        let partition = |index: &i32| OffsetCommitRequestPartition {
            partition_index: *index,
            committed_offset: self.commits.next[*index as usize].fetch_add(1, SeqCst) + 1,
            ..Default::default()
        };
        let partitions: Vec<_> = self.owned.iter().map(partition).collect();
        let request = OffsetCommitRequest {
            group_id: self.group.into(),
            generation_id_or_member_epoch: self.epoch,
            member_id: self.id.as_str().into(),
            topics: vec![OffsetCommitRequestTopic {
                name: "t".into(),
                partitions: partitions.clone(),
                ..Default::default()
            }],
            ..Default::default()
        };
        let response = connection.call(&request, 9)?;
        for (row, requested) in response.topics[0].partitions.iter().zip(partitions) {
            check(row.error_code)?;
            self.commits.acknowledged[row.partition_index as usize]
                .fetch_max(requested.committed_offset, SeqCst);
        }
        Ok(())
    }
}

/// Creates the topic and `__consumer_offsets`.
fn prepare(node: &Node) -> Uuid {
    let mut connection =
        Connection::connect(node.address(), "make", Duration::from_secs(10)).expect("the node serves");
    let topic = connection.create_topic("t", PARTITIONS as i32, 1, &[]).expect("the topic is created");
    let request = FindCoordinatorRequest { coordinator_keys: vec!["classic".into()], ..Default::default() };
    while connection.call(&request, 6).expect("a response").coordinators[0].error_code != 0 {
        std::thread::sleep(PAUSE);
    }
    topic
}

#[test]
fn committed_offsets_stay_and_groups_continue_under_kills() {
    let seed =
        SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).expect("after 1970").as_nanos() as u64;
    println!("seed {seed}");
    let mut rng = Rng::new(seed);
    let seconds = std::env::var("GROUP_CRASH_SECONDS").ok().and_then(|text| text.parse().ok());
    let mut node = Node::up(
        "group-crash",
        &[
            ("corelog.shards", "2"),
            ("offsets.topic.replication.factor", "1"),
            ("offsets.topic.num.partitions", "4"),
            ("group.initial.rebalance.delay.ms", "0"),
            ("group.consumer.min.session.timeout.ms", "6000"),
            ("group.consumer.session.timeout.ms", "6000"),
            ("broker.heartbeat.interval.ms", "500"),
        ],
    );
    let address = node.address();
    let topic = prepare(&node);
    let groups = [("classic", Commits::default()), ("consumer", Commits::default())];
    let end = Instant::now() + Duration::from_secs(seconds.unwrap_or(SECONDS));
    let is_over = AtomicBool::new(false);
    let mut kills = 0;
    std::thread::scope(|scope| {
        // A member that panics ends the test.
        let members = (0..MEMBERS).flat_map(|number| groups.iter().map(move |group| (number, group)));
        let members: Vec<_> = members
            .map(|(number, (group, commits))| {
                let id = if *group == "classic" { String::new() } else { format!("member-{number}") };
                let member = Member { group, topic, commits, id, epoch: 0, owned: Vec::new() };
                let is_over = &is_over;
                scope.spawn(move || member.run(address, is_over))
            })
            .collect();
        let go_on = || {
            let counts = || {
                groups
                    .each_ref()
                    .map(|(_, commits)| commits.acknowledged.each_ref().map(|it| it.load(SeqCst)))
            };
            let before = counts();
            let since = Instant::now();
            while counts().as_flattened().iter().zip(before.as_flattened()).any(|(now, before)| now <= before)
            {
                let has_ended = members.iter().any(std::thread::ScopedJoinHandle::is_finished);
                if has_ended || since.elapsed() > STUCK {
                    is_over.store(true, SeqCst);
                    panic!("a partition is not committed any more: {before:?}, {:?}", counts());
                }
                std::thread::sleep(PAUSE);
            }
        };
        while Instant::now() < end {
            go_on();
            std::thread::sleep(Duration::from_millis(rng.below(2_500)));
            node.kill();
            node.start();
            node.wait_until_it_serves();
            kills += 1;
        }
        go_on();
        is_over.store(true, SeqCst);
    });
    let commits: i64 =
        groups.iter().flat_map(|(_, commits)| &commits.acknowledged).map(|it| it.load(SeqCst)).sum();
    println!("{kills} kills, offsets up to {commits} together");
}
