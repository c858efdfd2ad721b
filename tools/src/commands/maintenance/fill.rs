//! `corelog cluster fill`: prints a plan for `reassign-partitions --execute` that gives a new broker its
//! share.
//!
//! Kafka's `--generate` reassigns every replica. This plan moves replicas only to the one broker, from the
//! brokers that have the most. It takes a share of each topic, so that large and small topics are spread
//! alike. The command itself changes nothing.
//!
//! Invariant: no partition ends up in fewer racks than before.

use super::{BROKER, cluster_and_broker, partitions, tool};
use crate::cli::Outcome;
use crate::cli::options::{BOOTSTRAP_SERVER, COMMAND_CONFIG, Options};
use crate::commands::reassign_partitions::plan::{self, Assignment, Dirs};
use crate::{Streams, Tool};
use kafka_client::failure::Exception;
use std::collections::BTreeMap;

pub static TOOL: Tool = tool(
    "cluster fill",
    "Print a reassignment plan that gives a new broker its share of replicas and leaders.\n\
     The plan moves as few replicas as possible. Apply it with `corelog reassign-partitions --execute`.",
    &["--bootstrap-server localhost:9092 --broker 4"],
    &[BOOTSTRAP_SERVER, COMMAND_CONFIG, BROKER],
    run,
);

/// The rack of each running broker.
type Racks = BTreeMap<i32, Option<String>>;

fn run(options: &Options, streams: &mut Streams<'_>) -> Outcome {
    let (mut cluster, broker) = cluster_and_broker(options)?;
    if !cluster.reassignments(None)?.is_empty() {
        return Err(Exception::terse("Partitions are being reassigned. Wait until that is done.").into());
    }
    let racks = cluster.nodes()?.into_iter().map(|node| (node.id, node.rack)).collect();
    let current = partitions(&mut cluster)?.into_iter().map(|(name, now)| (name, now.replicas)).collect();
    let moves = fill(&current, &racks, broker);
    writeln!(streams.out, "{}", plan::write(&moves, &Dirs::new()))?;
    streams.note(&format!("The plan moves {} replicas to broker {broker}.\n", moves.len()));
    Ok(0)
}

/// The number of replicas and of preferred leaders on each broker.
#[derive(Default)]
struct Load {
    replicas: BTreeMap<i32, usize>,
    leaders: BTreeMap<i32, usize>,
}

fn count(of: &mut BTreeMap<i32, usize>, broker: i32) -> &mut usize {
    of.entry(broker).or_default()
}

/// The partitions that change, with their new replicas.
fn fill(current: &Assignment, racks: &Racks, broker: i32) -> Assignment {
    let (mut load, mut moves) = (Load::default(), Assignment::new());
    let all: Vec<_> = current.iter().filter(|(_, replicas)| !replicas.is_empty()).collect();
    for (_, replicas) in &all {
        replicas.iter().for_each(|id| *count(&mut load.replicas, *id) += 1);
        *count(&mut load.leaders, replicas[0]) += 1;
    }
    // Running totals of all replicas and of the broker's, so that the next topic makes up for a shortfall.
    let (mut seen, mut own) = (0, 0);
    for topic in all.chunk_by(|(one, _), (next, _)| one.0 == next.0) {
        seen += topic.iter().map(|(_, replicas)| replicas.len()).sum::<usize>();
        own += topic.iter().filter(|(_, replicas)| replicas.contains(&broker)).count();
        for (name, replicas) in topic.iter().filter(|(_, replicas)| !replicas.contains(&broker)) {
            if own >= seen / racks.len() {
                break;
            }
            let places = (0..replicas.len()).filter(|at| keeps_racks(replicas, *at, racks, broker));
            let fullest = places.map(|at| (load.replicas[&replicas[at]], at)).max();
            let least = *count(&mut load.replicas, broker) + 2;
            let Some((_, at)) = fullest.filter(|(held, _)| *held >= least) else { continue };
            let mut next = replicas.to_vec();
            next[at] = broker;
            *count(&mut load.replicas, replicas[at]) -= 1;
            *count(&mut load.replicas, broker) += 1;
            *count(&mut load.leaders, replicas[0]) -= 1;
            let first = (0..next.len()).min_by_key(|at| *count(&mut load.leaders, next[*at])).unwrap_or(0);
            next.swap(0, first);
            *count(&mut load.leaders, next[0]) += 1;
            own += 1;
            moves.insert((*name).clone(), next);
        }
    }
    moves
}

/// Whether the broker can replace the replica at `at` without losing a rack. False if any replica is down.
fn keeps_racks(replicas: &[i32], at: usize, racks: &Racks, broker: i32) -> bool {
    let is_covered =
        |id: i32| replicas.iter().any(|other| *other != replicas[at] && racks.get(other) == racks.get(&id));
    replicas.iter().all(|id| racks.contains_key(id)) && (is_covered(replicas[at]) || !is_covered(broker))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Replicas and leaders of brokers 1 to 4, after 4 has joined the others.
    fn filled(topics: i32, partitions: i32, factor: i32, racks: [&str; 4]) -> [(usize, usize); 4] {
        let row = |n: i32| {
            (
                (format!("t{:02}", n / partitions), n % partitions),
                (n..n + factor).map(|id| id % 3 + 1).collect(),
            )
        };
        let mut all: Assignment = (0..topics * partitions).map(row).collect();
        let racks = (1..).zip(racks.map(|rack| Some(rack.to_owned()))).collect();
        all.extend(fill(&all, &racks, 4));
        assert_eq!(fill(&all, &racks, 4), Assignment::new(), "a second plan has nothing to do");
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
    fn fill_keeps_one_replica_per_rack() {
        assert_eq!(filled(2, 12, 3, ["a", "b", "c", "a"]).map(|(replicas, _)| replicas), [12, 24, 24, 12]);
    }
}
