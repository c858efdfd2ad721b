//! `corelog cluster fill`: prints a plan for `reassign-partitions --execute` that gives a new broker its
//! share.
//!
//! Kafka's `--generate` reassigns every replica. This is the planner's plan with copies to the one broker
//! only. The command itself changes nothing.

use super::{BROKER, cluster_and_broker, tool};
use crate::cli::Outcome;
use crate::cli::options::{BOOTSTRAP_SERVER, COMMAND_CONFIG, Options};
use crate::commands::reassign_partitions::plan::{self, Assignment, Dirs};
use crate::{Streams, Tool};
use kafka_client::balance::Snapshot;
use kafka_client::failure::Exception;
use planner::{BrokerState, Goals, Move, Plan, Scope};

pub static TOOL: Tool = tool(
    "cluster fill",
    "Print a reassignment plan that gives a new broker its share of replicas and leaders.\n\
     The plan moves as few replicas as possible. Apply it with `corelog reassign-partitions --execute`.",
    &["--bootstrap-server localhost:9092 --broker 4"],
    &[BOOTSTRAP_SERVER, COMMAND_CONFIG, BROKER],
    run,
);

fn run(options: &Options, streams: &mut Streams<'_>) -> Outcome {
    let (mut cluster, broker) = cluster_and_broker(options)?;
    let snapshot = Snapshot::read(&mut cluster)?;
    if !snapshot.reassignments.is_empty() {
        return Err(Exception::terse("Partitions are being reassigned. Wait until that is done.").into());
    }
    snapshot.check_target(broker)?;
    let described = snapshot.describe(|_| 0);
    for problem in [state_problem(&described, broker), snapshot.hidden_topics_problem()].iter().flatten() {
        streams.note(&format!("Problem: {problem}.\n"));
    }
    let leaving = snapshot.record.leaving.iter().copied().collect();
    let Plan { moves, problems, .. } = fill(&described, broker, leaving);
    let count = moves.iter().filter(|one| one.to.contains(&broker) && !one.from.contains(&broker)).count();
    let dirs = log_dirs(&moves);
    writeln!(streams.out, "{}", plan::write(&assignment(moves), &dirs))?;
    problems.iter().for_each(|problem| streams.note(&format!("Problem: {problem}.\n")));
    streams.note(&format!("The plan moves {count} replicas to broker {broker}.\n"));
    Ok(0)
}

/// Why the broker gets no replicas.
fn state_problem(cluster: &planner::Cluster, broker: i32) -> Option<String> {
    let why = match cluster.brokers.iter().find(|it| it.id == broker)?.state {
        BrokerState::Active => return None,
        BrokerState::Drained => "is drained. Run `corelog cluster restore` first",
        BrokerState::Fenced { .. } => "is down, unreachable or without an online log dir",
    };
    Some(format!("broker {broker} {why}"))
}

/// The command has no option for a disk limit, so the replicas only have to fit.
fn fill(cluster: &planner::Cluster, broker: i32, leaving: Vec<i32>) -> Plan {
    let goals = Goals {
        leaving,
        scope: Scope::Fill(broker),
        disk_percent_max: 100,
        disk_percent_target: 100,
        ..Goals::default()
    };
    planner::plan(cluster, &goals)
}

fn assignment(moves: Vec<Move>) -> Assignment {
    moves.into_iter().map(|planned| ((planned.topic, planned.partition), planned.to)).collect()
}

/// Left to itself, a broker chooses the log dir with the fewest replicas, whether or not it has the space.
fn log_dirs(moves: &[Move]) -> Dirs {
    let mut dirs = Dirs::new();
    for planned in moves {
        for (broker, path) in &planned.dirs {
            dirs.insert((*broker, planned.topic.clone(), planned.partition), path.clone());
        }
    }
    dirs
}

#[cfg(test)]
mod tests {
    use super::*;
    use planner::{Broker, Cluster, LogDir, Partition, Replica, Topic};

    fn cluster(all: &Assignment, racks: [&str; 4]) -> Cluster {
        let brokers =
            (1..).zip(racks).map(|(id, rack)| Broker { id, rack: Some(rack.into()), ..Broker::default() });
        let mut topics: Vec<Topic> = Vec::new();
        for ((name, index), ids) in all {
            topics.extend((*index == 0).then(|| Topic { name: name.clone(), ..Topic::default() }));
            let replicas =
                ids.iter().map(|&broker| Replica { broker, in_sync: true, ..Replica::default() }).collect();
            let partition =
                Partition { index: *index, leader: Some(ids[0]), replicas, ..Partition::default() };
            topics.last_mut().unwrap().partitions.push(partition);
        }
        Cluster { brokers: brokers.collect(), topics }
    }

    /// Replicas and leaders of brokers 1 to 4, after 4 has joined the others.
    fn filled(topics: i32, partitions: i32, factor: i32, racks: [&str; 4]) -> [(usize, usize); 4] {
        let row = |n: i32| {
            (
                (format!("t{:02}", n / partitions), n % partitions),
                (n..n + factor).map(|id| id % 3 + 1).collect(),
            )
        };
        let mut all: Assignment = (0..topics * partitions).map(row).collect();
        all.extend(assignment(fill(&cluster(&all, racks), 4, vec![]).moves));
        assert_eq!(fill(&cluster(&all, racks), 4, vec![]).moves, [], "a second plan has nothing to do");
        [1, 2, 3, 4].map(|id| {
            (
                all.values().filter(|ids| ids.contains(&id)).count(),
                all.values().filter(|ids| ids[0] == id).count(),
            )
        })
    }

    #[test]
    fn a_new_broker_gets_its_share_of_replicas_and_leaders() {
        assert_eq!(filled(2, 12, 3, ["a"; 4]), [(18, 6); 4]);
        assert_eq!(filled(24, 1, 1, ["a"; 4]), [(6, 6); 4]);
    }

    #[test]
    fn the_plan_names_the_log_dir_that_has_the_space() {
        let all = (0..12).map(|index| (("t".to_owned(), index), vec![index % 3 + 1])).collect();
        let mut cluster = cluster(&all, ["a"; 4]);
        cluster.topics[0].partitions.iter_mut().for_each(|it| it.replicas[0].size_bytes = 50);
        let dir = |path: &str, total_bytes| LogDir {
            path: path.into(),
            total_bytes,
            usable_bytes: total_bytes,
            ..LogDir::default()
        };
        cluster.brokers[3].dirs = vec![dir("/small", 10), dir("/large", 1000)];
        let dirs = log_dirs(&fill(&cluster, 4, vec![]).moves);
        let named: Vec<_> = dirs.iter().map(|((broker, ..), path)| (*broker, path.as_str())).collect();
        assert_eq!(named, [(4, "/large"); 3]);
    }

    #[test]
    fn an_unreachable_broker_is_reported() {
        let mut cluster = cluster(&Assignment::new(), ["a"; 4]);
        cluster.brokers[3].state = BrokerState::Fenced { for_ms: 0 };
        assert_eq!(state_problem(&cluster, 3), None);
        assert_eq!(
            state_problem(&cluster, 4).unwrap(),
            "broker 4 is down, unreachable or without an online log dir"
        );
    }

    #[test]
    fn fill_keeps_one_replica_per_rack() {
        assert_eq!(filled(2, 12, 3, ["a", "b", "c", "a"]).map(|(replicas, _)| replicas), [12, 24, 24, 12]);
    }
}
