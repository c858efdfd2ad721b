//! Simulates a group on one node. Members of both protocols join, commit, pause, leave and die, and the node
//! crashes.
//!
//! A run injects faults in quick succession, with occasional pauses in which the group must stabilize. The
//! offsets log has small segments and is compacted continuously, so coordinators load from compacted logs.
//!
//! Invariants (`expected`):
//! - a partition has one owner per epoch, and no second owner with a live session;
//! - a committed offset stays until a newer commit;
//! - the group is stable, with every partition owned, after its timeouts and [`STABILIZE_MS`].

pub mod expected;
mod leader;
pub mod member;

use broker::metrics::DeferredCounts;
use protocol::client::describe_groups::DescribeGroupsRequest;
use protocol::client::find_coordinator::FindCoordinatorRequest;
use protocol::client::list_groups::ListGroupsRequest;
use protocol::{ErrorCode, Rng, Uuid};

use crate::assemble::Shape;
use crate::client::{Cx, Destination};
use crate::disk::Crash;
use crate::operator::{ClientEvent, Operator, Simulation as _};
use crate::queue::MS;
use expected::ExpectedState;
use member::{Member, Speech};

/// The session timeout and the rebalance timeout.
pub const SESSION_MS: u64 = 6_000;
const REBALANCE_MS: u64 = 5_000;
/// The time that a group may take to stabilize beyond both timeouts.
const STABILIZE_MS: u64 = 5_000;
pub const HEARTBEAT_MS: u64 = 1_000;
pub const GROUP: &str = "g";
/// Topic names and partition counts.
pub const TOPICS: [(&str, i32); 2] = [("t", 3), ("u", 2)];

/// The statistics of a run.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Report {
    /// Starts of the node.
    pub starts: u32,
    /// The number of assignments that gave a member new partitions.
    pub assignments: u64,
    /// Commits that were acknowledged.
    pub commits: u64,
    /// How often the group was stable.
    pub stabilizations: u32,
    /// How often a log was compacted.
    pub compactions: u64,
    pub deferred: DeferredCounts,
}

struct Simulation {
    operator: Operator,
    expected: ExpectedState,
    members: Vec<Member>,
    stabilizations: u32,
}

/// Runs one seed. Panics if an invariant is violated.
#[must_use]
pub fn run(seed: u64) -> Report {
    let mut simulation = Simulation::new(seed);
    simulation.prepare();
    for _ in 0..4 + simulation.operator.rng.below(10) {
        for _ in 0..=simulation.operator.rng.below(2) {
            simulation.disturb();
        }
        if simulation.operator.rng.one_in(4) {
            simulation.stabilize();
        } else {
            let most = [300, 3_000, 9_000][simulation.operator.rng.below(3) as usize];
            let ms = simulation.operator.rng.below(most);
            simulation.pass(ms);
        }
    }
    simulation.stabilize();
    simulation.operator.kill(Crash::Process);
    let Simulation { operator, expected, stabilizations, .. } = simulation;
    let Operator { stage, compactions, deferred, .. } = operator;
    Report {
        starts: stage.run,
        assignments: expected.assignments,
        commits: expected.commits,
        stabilizations,
        compactions,
        deferred,
    }
}

/// Whether all members are stable and every subscribed partition has exactly one owner.
#[must_use]
pub fn is_stable(members: &[Member]) -> bool {
    let members = || members.iter().filter(|member| member.is_wanted());
    let is_shared_out = |(topic, (_, count)): (usize, &(&str, i32))| {
        let is_wanted = members().any(|member| member.wants(topic));
        let owners = |partition| members().filter(|member| member.owns((topic, partition))).count();
        (0..*count).all(|partition| owners(partition) == usize::from(is_wanted))
    };
    members().all(Member::is_stable) && TOPICS.iter().enumerate().all(is_shared_out)
}

impl crate::operator::Simulation for Simulation {
    fn operator(&mut self) -> &mut Operator {
        &mut self.operator
    }

    fn on_event(&mut self, member: usize, event: ClientEvent) {
        self.with_member(member, |member, cx, expected| match event {
            ClientEvent::Timer => member.wakes(cx, expected),
            ClientEvent::Bytes(conn, bytes) => member.on_bytes(cx, expected, conn, &bytes),
            ClientEvent::Gone(conn) => member.loses(cx, expected, conn),
        });
    }
}

impl Simulation {
    fn new(seed: u64) -> Self {
        let mut rng = Rng::new(seed);
        let props = [
            ("group.initial.rebalance.delay.ms", [0, 0, 500][rng.below(3) as usize].to_string()),
            ("group.consumer.min.session.timeout.ms", SESSION_MS.to_string()),
            ("group.consumer.session.timeout.ms", SESSION_MS.to_string()),
            ("group.consumer.min.heartbeat.interval.ms", HEARTBEAT_MS.to_string()),
            ("group.consumer.heartbeat.interval.ms", HEARTBEAT_MS.to_string()),
            ("group.consumer.assignors", ["uniform,range", "range"][rng.below(2) as usize].to_owned()),
            // A killed broker's session expires quickly.
            ("broker.session.timeout.ms", "1500".to_owned()),
            ("broker.heartbeat.interval.ms", "500".to_owned()),
            ("offsets.retention.check.interval.ms", "3000".to_owned()),
            ("log.cleaner.backoff.ms", "1000".to_owned()),
            ("log.segment.delete.delay.ms", "100".to_owned()),
        ];
        let shape =
            Shape { shards: [1, 1, 2, 4][rng.below(4) as usize], props: props.into(), ..Shape::default() };
        let mut operator = Operator::new(rng, shape);
        let rng = &mut operator.rng;
        let eager_or_not = if rng.one_in(2) { Speech::Eager } else { Speech::Cooperative };
        let classic_in_ten = [0, 3, 5, 7, 10][rng.below(5) as usize];
        let members = (0..2 + rng.below(4) as usize)
            .map(|number| Member::new(number, eager_or_not, classic_in_ten, rng.one_in(3)))
            .collect();
        Self { operator, expected: ExpectedState::default(), members, stabilizations: 0 }
    }

    /// Starts the node and creates the topics. The offsets topic has segments of a few records.
    fn prepare(&mut self) {
        self.until_ready();
        let offsets: &[_] = &[
            ("cleanup.policy", "compact"),
            // A segment must fit all members, which a protocol change writes in one batch (seed 598).
            ("internal.segment.bytes", "4000"),
            ("min.cleanable.dirty.ratio", "0.01"),
            ("delete.retention.ms", "1000"),
        ];
        let [t, u] = TOPICS.map(|(name, count)| (name, count, &[][..]));
        let ids = self.make_topics(&[("__consumer_offsets", 2, offsets), t, u], |response| {
            let ids = response.topics.iter().map(|topic| (topic.name.to_string(), topic.topic_id));
            ids.collect::<Vec<(String, Uuid)>>()
        });
        self.expected.ids =
            TOPICS.map(|(name, _)| ids.iter().find(|(other, _)| other == name).expect("it was made").1);
        let find = FindCoordinatorRequest { coordinator_keys: vec![GROUP.into()], ..Default::default() };
        while self.request(Destination::Broker, 4, &find, |response| response.coordinators[0].error_code) != 0
        {
            self.pass(100);
        }
    }

    fn with_member(&mut self, number: usize, act: impl FnOnce(&mut Member, &mut Cx<'_>, &mut ExpectedState)) {
        let mut member =
            std::mem::replace(&mut self.members[number], Member::new(number, Speech::Eager, 0, false));
        let mut expected = std::mem::take(&mut self.expected);
        act(&mut member, &mut self.operator.cx(number), &mut expected);
        self.expected = expected;
        let now = self.operator.stage.queue.now();
        // A member that reads a response late may have been removed since (seed 1108).
        let is_owner = member.is_in_touch(now);
        for gained in member.take_gained() {
            let others = self.members.iter().filter(|other| other.number != number && other.owns(gained));
            for other in others {
                assert!(
                    !(is_owner && other.is_in_touch(now)),
                    "{gained:?} is given to {member:?}, while it is owned by {other:?}"
                );
            }
        }
        if let Some(news) = member.take_news() {
            self.operator.log(format_args!("member {number} {news}"));
        }
        self.members[number] = member;
    }

    /// Injects a fault into a member, or occasionally into the node.
    fn disturb(&mut self) {
        match self.operator.rng.below(14) {
            0 => self.operator.kill(Crash::Process),
            1 if self.operator.stage.node.is_some() => self.operator.stop(),
            2 => self.operator.disconnect(),
            3 => self.operator.freeze(),
            4 => self.operator.fail_write("__consumer_offsets", 2),
            _ => {
                let member = self.operator.rng.below(self.members.len() as u64) as usize;
                self.with_member(member, Member::is_disturbed);
            }
        }
    }

    /// Stops the faults, and checks that the group becomes and stays stable.
    fn stabilize(&mut self) {
        self.operator.stage.disk.heal();
        self.until_ready();
        let now = self.operator.stage.queue.now();
        let awake_at = self.members.iter().map(|member| member.paused_until).max().unwrap_or(0).max(now);
        self.pass((awake_at - now) / MS + 1);
        // The group waits three times for a dead static member: for its join, for its rejoin after others
        // have revoked partitions, and for its SyncGroup (seeds 417, 8485).
        self.pass(SESSION_MS + 3 * REBALANCE_MS + STABILIZE_MS);
        for _ in 0..20 {
            assert!(is_stable(&self.members), "not at rest: {:#?}", self.members);
            self.pass(100);
        }
        self.stabilizations += 1;
        self.check_commits();
        self.check_overview();
    }

    /// ListGroups shows the group once while it has members, and DescribeGroups keeps the order of its
    /// request.
    fn check_overview(&mut self) {
        let listed = self.request(Destination::Broker, 5, &ListGroupsRequest::default(), |response| {
            assert_eq!(response.error_code, 0, "groups are listed");
            Vec::from_iter(response.groups.iter().map(|group| group.group_id.to_string()))
        });
        let has_members = self.members.iter().any(Member::is_wanted);
        assert!(listed == [GROUP] || listed.is_empty() && !has_members, "listed: {listed:?}");
        let names = ["no-such-group", GROUP, "neither"];
        let request = DescribeGroupsRequest { groups: names.map(Into::into).into(), ..Default::default() };
        self.request(Destination::Broker, 5, &request, |response| {
            let described = response.groups.iter().map(|group| (&*group.group_id, group.error_code));
            assert_eq!(Vec::from_iter(described), names.map(|name| (name, 0)));
        });
    }

    /// Checks the committed offsets with an OffsetFetch from outside the group.
    fn check_commits(&mut self) {
        let sent_at = self.operator.stage.queue.now();
        let found = self.request(Destination::Broker, 9, &member::fetch_all(), |response| {
            let group = &response.groups[0];
            assert_eq!(ErrorCode::try_from(group.error_code), Ok(ErrorCode::None), "offsets are told");
            member::offsets_of(group)
        });
        let now = self.operator.stage.queue.now();
        for (part, offset) in found {
            self.expected.finds(part, offset, (sent_at, now));
        }
    }
}
