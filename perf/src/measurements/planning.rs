//! `perf planning`: how long the balancer's planner takes for a large cluster, and for a tenth of it.

use std::io;

use planner::{Broker, Cluster, Goals, LogDir, Partition, Replica, Topic};
use protocol::Rng;

use crate::clock;
use crate::rig::Setup;
use crate::rig::report::Bound::AtMost;
use crate::rig::report::{Against, Report};

struct Case {
    name: &'static str,
    partitions_per_topic: usize,
    racks_count: usize,
    new_count: usize,
    leaving_count: i32,
    /// Otherwise replicas are on consecutive brokers, as in a new topic.
    is_random: bool,
    /// Its plan may leave goals out of reach.
    has_full_disks: bool,
}

const BROKERS_COUNT: usize = 100;
const REPLICATION_FACTOR: usize = 3;
const GOAL_MS: f64 = 5000.0;
const GROWTH: Case = Case {
    name: "10 new brokers",
    partitions_per_topic: 50,
    racks_count: 3,
    new_count: 10,
    leaving_count: 0,
    is_random: false,
    has_full_disks: false,
};
const FULL: Case = Case { name: "10 new brokers, other disks 66-85 % full", has_full_disks: true, ..GROWTH };
const CASES: [Case; 9] = [
    GROWTH,
    Case { name: "10 new brokers, no racks", racks_count: 0, ..GROWTH },
    Case { name: "10 new brokers, one topic", partitions_per_topic: usize::MAX, ..GROWTH },
    Case { name: "10 new brokers, topics of one partition", partitions_per_topic: 1, ..GROWTH },
    Case { name: "10 brokers leave", new_count: 0, leaving_count: 10, ..GROWTH },
    Case { name: "random placement that ignores the racks", new_count: 0, is_random: true, ..GROWTH },
    FULL,
    Case { name: "all disks 66-85 % full", new_count: 0, ..FULL },
    Case { name: "all disks 66-85 % full, random placement", new_count: 0, is_random: true, ..FULL },
];

pub fn measure(setup: &Setup, replicas_count: usize, rounds: usize) -> io::Result<Report> {
    let method = format!(
        "{replicas_count} replicas of up to 1 GiB on {BROKERS_COUNT} brokers with two log dirs, and a tenth of them, planned on one \
         thread in {rounds} rounds. Unless the row says otherwise, there are three racks, and topics have 50 partitions of \
         {REPLICATION_FACTOR} replicas."
    );
    let mut report = setup.begin("planning", "The time to plan a balanced cluster", &method)?;
    for case in &CASES {
        for _ in 0..rounds {
            let (tenth_ms, _) = case.time(replicas_count / 10)?;
            let (ms, moves) = case.time(replicas_count)?;
            let figures =
                [("moves", moves as f64), ("plan_ms", ms), ("tenth_ms", tenth_ms), ("ratio", ms / tenth_ms)];
            report.add(case.name, "corelog", &figures);
        }
        report.goal(case.name, "plan_ms", Against::Nothing, AtMost(GOAL_MS));
    }
    Ok(report)
}

impl Case {
    /// Returns the milliseconds of one plan, and its number of moves.
    fn time(&self, replicas_count: usize) -> io::Result<(f64, usize)> {
        let cluster = self.cluster(replicas_count.div_ceil(REPLICATION_FACTOR));
        let goals = Goals { leaving: (0..self.leaving_count).collect(), ..Goals::default() };
        let begin = clock::now();
        let plan = planner::plan(&cluster, &goals);
        let ms = 1e3 * clock::seconds_since(begin);
        match plan.problems.first().filter(|_| !self.has_full_disks) {
            Some(problem) => Err(io::Error::other(format!("{}: {problem}", self.name))),
            None => Ok((ms, plan.moves.len() + plan.later.len())),
        }
    }

    fn cluster(&self, partitions_count: usize) -> Cluster {
        let dir = |path: &str| LogDir {
            path: path.into(),
            total_bytes: 1 << 46,
            usable_bytes: 1 << 45,
            ..LogDir::default()
        };
        let broker = |id: usize| Broker {
            id: id as i32,
            rack: id.checked_rem(self.racks_count).map(|rack| rack.to_string()),
            dirs: vec![dir("/a"), dir("/b")],
            ..Broker::default()
        };
        let mut rng = Rng::new(1);
        let topic = |first: usize| {
            let count = self.partitions_per_topic.min(partitions_count - first);
            let start = rng.below(1 << 20);
            let partitions = (0..count as i32).map(|index| self.partition(&mut rng, index, start)).collect();
            Topic { name: format!("topic-{first}"), partitions, ..Topic::default() }
        };
        let mut cluster = Cluster {
            brokers: (0..BROKERS_COUNT).map(broker).collect(),
            topics: (0..partitions_count).step_by(self.partitions_per_topic).map(topic).collect(),
        };
        if self.has_full_disks {
            shrink_disks(&mut cluster, &mut rng);
        }
        cluster
    }

    fn partition(&self, rng: &mut Rng, index: i32, start: u64) -> Partition {
        let size_bytes = rng.below(1 << 30);
        let in_use = (BROKERS_COUNT - self.new_count) as u64;
        let mut replicas: Vec<Replica> = Vec::new();
        while replicas.len() < REPLICATION_FACTOR {
            let next =
                if self.is_random { rng.next_u64() } else { start + index as u64 + replicas.len() as u64 };
            let broker = (next % in_use) as i32;
            let dir = Some(rng.below(2) as usize);
            if replicas.iter().all(|replica| replica.broker != broker) {
                replicas.push(Replica { broker, in_sync: true, size_bytes, dir, ..Replica::default() });
            }
        }
        Partition { index, leader: Some(replicas[0].broker), replicas, ..Partition::default() }
    }
}

/// Sizes each log dir that has replicas so that they fill 66 to 85 % of it.
fn shrink_disks(cluster: &mut Cluster, rng: &mut Rng) {
    let mut used = [[0; 2]; BROKERS_COUNT];
    let partitions = cluster.topics.iter().flat_map(|topic| &topic.partitions);
    for replica in partitions.flat_map(|partition| &partition.replicas) {
        used[replica.broker as usize][replica.dir.unwrap_or(0)] += replica.size_bytes;
    }
    let dirs = cluster.brokers.iter_mut().flat_map(|broker| &mut broker.dirs);
    for (dir, &used_bytes) in dirs.zip(used.as_flattened()).filter(|(_, bytes)| **bytes > 0) {
        dir.total_bytes = used_bytes * 100 / (66 + rng.below(20));
        dir.usable_bytes = dir.total_bytes - used_bytes;
    }
}
