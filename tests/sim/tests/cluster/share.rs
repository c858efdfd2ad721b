//! Share group simulation on one node and on clusters: plans, draining, and history checks (Q1 to Q4).

use std::collections::{BTreeMap, BTreeSet};

use broker::messages::ids::PartitionKey;
use history::share::{self, Event, Limits, Record};
use protocol::{PartitionIndex, Rng};
use sim::disk::Crash;
use sim::queue::MS;
use sim::seeds;

use crate::clients::{Client, KEPT, World, partitions_of};
use crate::plan::{Fault, FaultKind, FaultProfile, Plan, Target, Work, pick};
use crate::simulation::Simulation;
use crate::{run_plan, sum_up};

pub const GROUP: &str = "queue";

/// The configs of the group, which consumes [`KEPT`].
#[derive(Clone, Copy, Debug)]
pub struct ShareGroup {
    pub delivery_count_max: i16,
    pub lock_ms: u64,
    pub starts_at_latest: bool,
    pub reads_committed: bool,
    pub has_dead_letters: bool,
}

/// The events that the share group's clients have observed.
#[derive(Default)]
pub struct ShareHistory {
    pub events: Vec<Event>,
    /// The number of share sessions opened. The history treats each session as a separate member.
    pub sessions_count: u32,
    /// By partition, the highest start offset that was described.
    pub starts: BTreeMap<i32, i64>,
    /// Samples of the high watermarks: time, partition and offset.
    pub ends: Vec<(u64, i32, i64)>,
    /// ShareFetches without a response: the partition, its start offset before, and until when the broker may
    /// have handled it.
    pub lost: Vec<(i32, i64, u64)>,
}

impl Plan {
    /// A rough plan whose clients mostly belong to a share group.
    fn with_share_group(mut self) -> Self {
        let rng = &mut Rng::new(self.seed ^ 0x5a5a);
        self.share_group = Some(ShareGroup {
            delivery_count_max: pick(rng, &[2, 5, 25]),
            lock_ms: pick(rng, &[1_000, 4_000]),
            starts_at_latest: rng.one_in(2),
            reads_committed: rng.one_in(2),
            has_dead_letters: rng.one_in(2),
        });
        self.clients.retain(|work| matches!(work, Work::Transact(_) | Work::Administer(_)));
        self.clients.extend([Work::Produce(KEPT), Work::ShareMonitor]);
        self.clients.extend((0..2 + rng.below(3)).map(|_| Work::ShareMember));
        self.has_lasting_full_disks = false;
        self.nodes.iter_mut().for_each(|node| node.has_small_slices = self.seed % 4 < 2);
        let settings = [
            ("group.share.min.record.lock.duration.ms", 1_000),
            ("group.share.max.delivery.count.limit", 25),
            ("group.share.partition.max.record.locks", pick(rng, &[100, 2_000])),
            ("group.share.min.heartbeat.interval.ms", 500),
            ("group.share.heartbeat.interval.ms", 500),
            ("group.share.min.session.timeout.ms", 6_000),
            ("group.share.session.timeout.ms", 6_000),
            ("share.coordinator.state.topic.num.partitions", pick(rng, &[1, 3])),
            ("share.coordinator.state.topic.replication.factor", self.replication_factor()),
            ("share.coordinator.state.topic.min.isr", self.min_isr()),
            ("share.coordinator.snapshot.update.records.per.snapshot", pick(rng, &[0, 5, 500])),
            ("share.coordinator.cold.partition.snapshot.interval.ms", 3_000),
            ("share.coordinator.state.topic.prune.interval.ms", pick(rng, &[1_000, 5_000])),
        ];
        for node in &mut self.nodes {
            node.props.extend(settings.map(|(key, value)| (key, value.to_string())));
        }
        self
    }
}

impl Simulation {
    /// Drains the share-partitions, kills all nodes, drains again to detect redeliveries, and checks the
    /// history.
    pub fn finish_share_group(&mut self, group: ShareGroup) {
        self.add(Client::drain_share_group);
        self.settle();
        let kind = FaultKind::Crash(Crash::Process, 0);
        self.world.borrow_mut().cluster.fault(Fault { at_ms: 0, for_ms: 100, target: Target::All, kind });
        self.settle();
        self.add(Client::drain_share_group);
        self.settle();
        if group.has_dead_letters {
            self.add(Client::read_dead_letters);
            self.settle();
        }
        check(&mut self.world.borrow_mut(), group);
    }
}

fn check(world: &mut World, group: ShareGroup) {
    let visible = visible_records(world, group);
    let ShareHistory { mut events, ends, lost, .. } = std::mem::take(&mut world.share);
    let mut first_acquired = BTreeMap::new();
    let is_marker = |record: &Record| {
        let batch = world.cluster.audit.committed(world.kept(record.0 as i32), record.1);
        batch.is_some_and(|batch| batch.is_control)
    };
    for event in &events {
        if let Event::DeadLettered { record } = event {
            assert!(!is_marker(record), "Q3 a transaction marker has a dead letter: {record:?}");
        }
        let Event::Acquired { record, .. } = event else { continue };
        assert!(
            visible.contains(record) || is_marker(record),
            "Q3 an aborted record is delivered: {record:?}"
        );
        let first = first_acquired.entry(record.0).or_insert(record.1);
        *first = record.1.min(*first);
    }
    // Even a group with `share.auto.offset.reset=latest` must get every record after the first record that it
    // was delivered.
    let is_pending = |record: &Record| {
        !group.starts_at_latest || first_acquired.get(&record.0).is_some_and(|first| *first <= record.1)
    };
    events.extend(visible.into_iter().filter(is_pending).map(|record| Event::Written { record }));
    for (partition, start, until) in lost {
        let end = ends.iter().find(|end| end.0 >= until && end.1 == partition).map_or(i64::MAX, |end| end.2);
        events.push(Event::MaybeAcquired { partition: partition as u32, offsets: start..end });
    }
    // The brokers' clocks drift by up to a thousandth.
    let limits = Limits { delivery_count_max: group.delivery_count_max, lock_ms: group.lock_ms as i64 - 10 };
    let found = share::check(limits, &events);
    assert!(
        found.is_empty(),
        "Q1 the share group's history cannot be: {:?} {group:?}",
        &found[..found.len().min(5)]
    );
}

/// The records that are visible at the group's isolation level.
fn visible_records(world: &World, group: ShareGroup) -> BTreeSet<Record> {
    let mut records = BTreeSet::new();
    if group.reads_committed {
        for event in &world.notes.events {
            if let history::Event::Drained { partition, records: committed } = event {
                records.extend(committed.iter().map(|(offset, _)| (*partition, *offset)));
            }
        }
        return records;
    }
    for partition in 0..partitions_of(KEPT) {
        let audit = &world.cluster.audit;
        let key = world.kept(partition);
        let is_data = |offset: &i64| audit.committed(key, *offset).is_some_and(|entry| !entry.is_control);
        records
            .extend((0..audit.committed_end(key)).filter(is_data).map(|offset| (partition as u32, offset)));
    }
    records
}

impl World {
    /// A partition of [`KEPT`].
    pub fn kept(&self, partition: i32) -> PartitionKey {
        PartitionKey { topic: self.expected.ids[0], partition: PartitionIndex(partition) }
    }

    pub fn now_ms(&self) -> i64 {
        (self.cluster.queue.now() / MS) as i64
    }
}

/// Coverage events, each with the number of seeds within which it must occur.
const MARKS: [(usize, &str); 8] = [
    (2, "a record is accepted"),
    (2, "a record is delivered again"),
    (40, "a record reaches its delivery limit"),
    (40, "a lock has expired"),
    (40, "a lock is renewed"),
    (40, "a ShareFetch is lost"),
    (40, "a dead letter is written"),
    (40, "share state is pruned"),
];

/// Even seeds have one node. Every other pair of seeds has small slices and the tiny budget.
#[test]
fn seeded_share_groups_lose_and_repeat_nothing() {
    let outcome = seeds::run("SHARE", 2, |seed| {
        let plan = match seed % 2 {
            0 => Plan::with_layouts(seed, FaultProfile::Rough, &[(1, 0, 1)]),
            _ => Plan::new(seed, FaultProfile::Rough),
        };
        run_plan(plan.with_share_group())
    });
    let count = outcome.reports.len();
    let marks = sum_up(outcome);
    for (_, what) in MARKS.iter().filter(|(within, _)| *within <= count) {
        assert!(marks.contains_key(what), "in {count} lives not once: {what}");
    }
}
