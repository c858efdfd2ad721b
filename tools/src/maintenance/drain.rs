//! `corelog cluster drain` and `restore`: leadership off a broker before maintenance, and back after it.
//!
//! No record is copied. The broker goes to the end of its partitions' lists of replicas, so that the controller's own balancing
//! leaves it alone, and the preferred leaders are elected. Both commands may be broken off and run again.
//!
//! Invariants:
//! - The order of a partition's replicas is in the file before it is changed.
//! - A partition that is being reassigned, or has other replicas by now, is left as it is.

use super::{BROKER, cluster_and_broker, partitions, tool};
use crate::admin::offsets::{PartitionName, shown};
use crate::cluster::{Cluster, Partition};
use crate::failure::{Exception, Outcome, Refusal};
use crate::leader_election::elect;
use crate::options::{BOOTSTRAP_SERVER, COMMAND_CONFIG, Opt, Options};
use crate::reassign_partitions::plan::{self, Assignment, Dirs};
use crate::reassign_partitions::reassign;
use crate::{Streams, Tool};
use std::path::Path;
use std::time::{Duration, Instant};
use storage::Disk;
use storage::jobs::disk::StdDisk;

const OPTIONS: &[Opt] = &[
    BOOTSTRAP_SERVER,
    COMMAND_CONFIG,
    BROKER,
    Opt::text(&["file"], "file", "Where the original replica order is saved. Defaults to drained-ID.json."),
    Opt::number(
        &["timeout"],
        "Long",
        "ms",
        "How long to wait for replicas to be in sync. Defaults to 60000.",
    ),
];

pub static DRAIN: Tool = tool(
    "cluster drain",
    "Move all partition leadership off a broker before maintenance.\n\
     No records are copied: the broker moves to the end of each replica list, and the original order is \
     saved for `corelog cluster restore`. The exit code is 1 if the broker still leads a partition.",
    &["--bootstrap-server localhost:9092 --broker 2"],
    OPTIONS,
    run_drain,
);
pub static RESTORE: Tool = tool(
    "cluster restore",
    "Give a drained broker its partition leadership back.\n\
     Waits for the broker to rejoin each ISR, then deletes the file that `corelog cluster drain` saved.",
    &["--bootstrap-server localhost:9092 --broker 2"],
    OPTIONS,
    run_restore,
);

/// Partitions in one request; a controller refuses more than 10,000 changes at once.
const PARTITIONS_MAX: usize = 2_000;
const PREFERRED: i8 = 0;

/// How a drain or a restore ended.
#[derive(Debug)]
pub struct Report {
    /// The partitions that did not move.
    pub remaining_count: usize,
    pub lines: Vec<String>,
}

impl Report {
    fn print(&self, streams: &mut Streams<'_>) -> Outcome {
        self.lines.iter().try_for_each(|line| writeln!(streams.out, "{line}"))?;
        Ok(u8::from(self.remaining_count > 0))
    }
}

fn run_drain(options: &Options, streams: &mut Streams<'_>) -> Outcome {
    let (mut cluster, broker) = cluster_and_broker(options)?;
    drain(&mut cluster, broker, &file(options, broker), deadline(options)?, &mut drop)?.print(streams)
}

fn run_restore(options: &Options, streams: &mut Streams<'_>) -> Outcome {
    // The broker may still be starting.
    options.require(&["bootstrap-server", "broker"])?;
    let (mut cluster, broker) = (Cluster::of(options)?, options.number("broker")?.unwrap_or(-1));
    restore(&mut cluster, broker, &file(options, broker), deadline(options)?, &mut drop)?.print(streams)
}

/// Moves leadership off a broker until `end`. `progress` gets the number of partitions left before each step.
pub fn drain(
    cluster: &mut Cluster,
    broker: i32,
    file: &str,
    end: Instant,
    progress: &mut dyn FnMut(usize),
) -> Result<Report, Exception> {
    let mut before = if Path::new(file).exists() { read(file)? } else { Assignment::new() };
    let led = loop {
        let moving = cluster.reassignments(None)?;
        let mut led = partitions(cluster)?;
        let mut wanted = Assignment::new();
        for (name, partition) in led.iter().filter(|(name, _)| !moving.contains_key(name)) {
            // Where it only follows it goes to the end as well, or it would lead when the next broker stops.
            let is_ahead = partition.replicas.iter().rev().skip(1).any(|id| *id == broker);
            if let Some(replicas) =
                drained(partition, broker).filter(|_| is_ahead || partition.leader == broker)
            {
                before.entry(name.clone()).or_insert_with(|| partition.replicas.clone());
                wanted.insert(name.clone(), replicas);
            }
        }
        led.retain(|_, partition| partition.leader == broker || partition.replicas.first() == Some(&broker));
        let text = plan::write(&before, &Dirs::new());
        let written = StdDisk.write_atomic(&Path::new(".").join(file), text.as_bytes());
        written.map_err(|error| Exception::terse(format!("{file}: {error}")))?;
        let is_done = wanted.is_empty() && led.values().all(|partition| partition.replicas.len() == 1);
        if is_done || Instant::now() > end {
            break led;
        }
        progress(wanted.len());
        reorder(cluster, &wanted)?;
    };
    let mut lines =
        vec![format!("{} partitions are noted in {file}, for corelog cluster restore.", before.len())];
    for (name, partition) in &led {
        let why = match (partition.replicas.len(), drained(partition, broker)) {
            (1, _) => "it has no other replica",
            (_, None) => "no other replica is in sync",
            _ => "it is being reassigned, or the time was too short",
        };
        lines.push(format!("{} stays with broker {broker}: {why}.", shown(name)));
    }
    if led.is_empty() {
        lines.push(format!("Broker {broker} leads nothing."));
    }
    Ok(Report { remaining_count: led.len(), lines })
}

/// Restores the replica order that `file` holds, and deletes it when that is done.
pub fn restore(
    cluster: &mut Cluster,
    broker: i32,
    file: &str,
    end: Instant,
    progress: &mut dyn FnMut(usize),
) -> Result<Report, Exception> {
    let before = read(file)?;
    if !before.is_empty() && !before.values().any(|replicas| replicas.contains(&broker)) {
        return Err(Exception::terse(format!("{file} names no replica on broker {broker}. Check --broker.")));
    }
    loop {
        let (moving, now) = (cluster.reassignments(None)?, partitions(cluster)?);
        let mut wanted = before.clone();
        wanted.retain(|name, replicas| {
            now.get(name).is_some_and(|now| !moving.contains_key(name) && is_owed(now, replicas, broker))
        });
        if wanted.is_empty() {
            let mut lines = Vec::new();
            for (name, replicas) in &before {
                if now.get(name).is_some_and(|now| now.replicas != *replicas) {
                    lines.push(format!("{} was reassigned meanwhile, and stays as it is.", shown(name)));
                }
            }
            std::fs::remove_file(file).map_err(|error| Exception::terse(format!("{file}: {error}")))?;
            let count = now.values().filter(|partition| partition.leader == broker).count();
            lines.push(format!("Broker {broker} leads {count} partitions."));
            return Ok(Report { remaining_count: 0, lines });
        }
        if Instant::now() > end {
            let names = wanted.keys().map(shown).collect::<Vec<_>>().join(", ");
            let line = format!("Broker {broker} has not caught up with {names}. Run this again later.");
            return Ok(Report { remaining_count: wanted.len(), lines: vec![line] });
        }
        progress(wanted.len());
        reorder(cluster, &wanted)?;
    }
}

/// The same replicas with one that can lead in front and the broker last; `None` if no other can lead.
fn drained(partition: &Partition, broker: i32) -> Option<Vec<i32>> {
    let mut replicas = partition.replicas.clone();
    replicas.sort_by_key(|id| (*id == broker, !partition.isr.contains(id)));
    replicas
        .first()
        .is_some_and(|first| *first != broker && partition.isr.contains(first))
        .then_some(replicas)
}

/// Whether a partition has the replicas that it had, but not yet their order or this leader.
fn is_owed(now: &Partition, before: &[i32], broker: i32) -> bool {
    let are_same = now.replicas.len() == before.len() && before.iter().all(|id| now.replicas.contains(id));
    are_same && (now.replicas != before || (before.first() == Some(&broker) && now.leader != broker))
}

/// Asks for these orders and for their first replicas to lead. What comes of it is seen in the metadata a moment later.
fn reorder(cluster: &mut Cluster, wanted: &Assignment) -> Result<(), Exception> {
    let names: Vec<PartitionName> = wanted.keys().cloned().collect();
    for names in names.chunks(PARTITIONS_MAX) {
        let orders = names.iter().map(|name| (name.clone(), wanted.get(name).cloned())).collect();
        let mut refusals = reassign(cluster, &orders, true)?.into_values();
        if let Some(refusal) = refusals.find(|refusal| !refusal.is("UnknownTopicOrPartition")) {
            return Err(refusal);
        }
        elect(cluster, PREFERRED, Some(names))?;
    }
    std::thread::sleep(Duration::from_millis(200));
    Ok(())
}

fn file(options: &Options, broker: i32) -> String {
    options.value("file").map_or_else(|| file_name(broker), str::to_owned)
}

#[must_use]
pub fn file_name(broker: i32) -> String {
    format!("drained-{broker}.json")
}

fn read(file: &str) -> Result<Assignment, Exception> {
    Ok(plan::read(file)?.0.into_iter().collect())
}

fn deadline(options: &Options) -> Result<Instant, Refusal> {
    let ms: u32 = options.number("timeout")?.unwrap_or(60_000);
    Ok(Instant::now() + Duration::from_millis(ms.into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn partition(replicas: &[i32], isr: &[i32]) -> Partition {
        Partition {
            index: 0,
            error_code: 0,
            leader: isr[0],
            leader_epoch: 0,
            replicas: replicas.to_vec(),
            isr: isr.to_vec(),
        }
    }

    #[test]
    fn leadership_goes_only_to_a_replica_in_sync() {
        assert_eq!(drained(&partition(&[1, 2, 3], &[1, 2, 3]), 1), Some(vec![2, 3, 1]));
        assert_eq!(drained(&partition(&[1, 2, 3], &[1, 3]), 1), Some(vec![3, 2, 1]));
        assert_eq!(drained(&partition(&[1, 2, 3], &[1]), 1), None);
        assert_eq!(drained(&partition(&[1], &[1]), 1), None);
    }

    #[test]
    fn a_partition_that_was_moved_meanwhile_is_not_moved_back() {
        assert!(is_owed(&partition(&[2, 3, 1], &[2]), &[1, 2, 3], 1));
        assert!(is_owed(&partition(&[1, 2, 3], &[2]), &[1, 2, 3], 1));
        assert!(!is_owed(&partition(&[1, 2, 3], &[1]), &[1, 2, 3], 1));
        assert!(!is_owed(&partition(&[2, 4, 1], &[2]), &[1, 2, 3], 1));
    }
}
