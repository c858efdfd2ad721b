//! Moves leadership off a broker before maintenance, and back after it.
//!
//! No record is copied. The broker moves to the end of each replica list, so that the controller's leader
//! rebalancing leaves it alone, and the preferred leaders are elected. Both commands may be interrupted and
//! run again.
//!
//! Invariants:
//! - The order of a partition's replicas is in the file before it is changed, and in the cluster's record if
//!   the brokers and the user's rights allow. Either is enough for a restore.
//! - A restore keeps the saved order of topics that its user may not describe.
//! - Neither command elects a drained broker while another replica can lead (`overlap.rs`).
//! - A partition that is being reassigned, or has had a replica replaced, is left as it is. One whose
//!   replication factor has changed keeps the saved order of its remaining replicas.

mod file;
mod isr;
mod overlap;
mod record;
#[cfg(test)]
mod stub_tests;

pub use file::DrainFile;
pub(crate) use record::drained_broker_of;

use crate::admin::offsets::{PartitionName, shown};
use crate::admin::reassignment_plan::Assignment;
use crate::admin::replicas::{describe_log_dirs, partitions};
use crate::admin::topics::Reassignment;
use crate::balance::{self, Admin, hidden_topics};
use crate::cluster::{Cluster, Partition, Route};
use crate::failure::Exception;
use metadata::config::failover::GRACE_PERIOD_MS_MAX;
use protocol::ErrorCode;
use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::path::Path;
use std::time::{Duration, Instant};

/// How long a broker has to get a response from the controller before the next broker is tried.
const CONTROLLER_TIMEOUT: Duration = Duration::from_secs(3);

const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// The polls for which a restore waits before it repeats a reassignment.
const BACKOFF_COUNT: u32 = 5;

/// A broker that leads nothing stops at once, so its clients must have moved before the operator stops it.
pub(crate) const GRACE_PERIOD: Duration = Duration::from_millis(GRACE_PERIOD_MS_MAX as u64);

/// How a drain or a restore ended.
#[derive(Debug)]
pub struct Report {
    /// The partitions that did not move.
    pub remaining_count: usize,
    /// False also if it is unknown whether partitions remain.
    pub is_complete: bool,
    /// What the command did or could not do.
    pub lines: Vec<String>,
    /// Which brokers led partitions when it ended. Any later election or drain outdates these lines.
    pub leadership: Vec<String>,
    /// Why the drain state in the cluster's dynamic configs could not be updated.
    pub warning: Option<String>,
}

/// Moves leadership off a broker until `end`. `progress` gets the number of partitions left before each step.
pub fn drain(
    cluster: &mut Cluster,
    broker: i32,
    file: &str,
    end: Instant,
    progress: &mut dyn FnMut(usize),
) -> Result<Report, Exception> {
    let mut saved = read_file(cluster, file)?.unwrap_or_default();
    // The record must come from a broker with current metadata.
    reassignments(cluster)?;
    match record::read(cluster).map(|mut records| records.remove(&broker)) {
        Ok(Some(record)) => merge(&mut saved, record),
        Ok(None) if is_obsolete(&saved, &partitions(cluster)?, broker) => saved.orders.clear(),
        _ => {}
    }
    saved.brokers.insert(broker);
    let mut is_saved = false;
    let mut unrecorded = None;
    let mut grace_period = Duration::ZERO;
    let (led, inherited) = loop {
        let moving = reassignments(cluster)?;
        let mut led = partitions(cluster)?;
        let others = overlap::align(cluster, broker, &mut saved, file, &led, &moving)?;
        let mut wanted = Assignment::new();
        for (name, partition) in led.iter().filter(|(name, _)| !moving.contains_key(name)) {
            // A follower moves to the end as well, or it would become leader when the next broker stops.
            let mut behind = partition.replicas.iter().skip_while(|id| **id != broker).skip(1).peekable();
            let must_save = behind.peek().is_some() || partition.leader == broker;
            if let Some(replicas) = drained(partition, broker, &others).filter(|_| must_save) {
                if !saved.orders.get(name).is_some_and(|before| has_replicas(partition, before)) {
                    saved.orders.insert(name.clone(), partition.replicas.clone());
                    is_saved = false;
                }
                // Ahead of drained brokers it stays, or two drains at once would swap places for ever.
                if [partition.leader, partition.replicas[0]].contains(&broker)
                    || behind.any(|id| !others.contains(id))
                {
                    wanted.insert(name.clone(), replicas);
                }
            }
        }
        let led_count = |id: &i32| led.values().filter(|partition| partition.leader == *id).count();
        let inherited =
            Vec::from_iter(others.iter().map(|id| (*id, led_count(id))).filter(|(_, count)| *count > 0));
        led.retain(|_, partition| partition.leader == broker || partition.replicas.first() == Some(&broker));
        if !is_saved {
            unrecorded = save(cluster, broker, &mut saved, file)?;
            is_saved = true;
        }
        let is_done = wanted.is_empty() && led.values().all(|partition| partition.replicas.len() == 1);
        if is_done || Instant::now() > end {
            break (led, inherited);
        }
        progress(wanted.len());
        reorder(cluster, &wanted)?;
        grace_period = GRACE_PERIOD;
    };
    std::thread::sleep(grace_period);
    let mut lines =
        vec![format!("{} partitions are noted in {file}, for corelog cluster restore.", saved.orders.len())];
    for (name, partition) in &led {
        let why = match (partition.replicas.len(), drained(partition, broker, &BTreeSet::new())) {
            (1, _) => "it has no other replica",
            (_, None) => "no other replica is in sync",
            _ => "it is being reassigned, or the time was too short",
        };
        lines.push(format!("{} stays with broker {broker}: {why}.", shown(name)));
    }
    let mut leadership = Vec::from_iter(inherited.iter().map(|(id, count)| {
        format!("Broker {id} is drained too, but leads {count} partitions. Do not stop it yet.")
    }));
    let hidden_count = hidden_count(cluster, broker);
    match &hidden_count {
        Err(error) => lines.push(format!(
            "Topics that ACLs may hide were not checked, so broker {broker} may still lead partitions: {:.300}",
            error.message()
        )),
        Ok(0) => leadership.extend(led.is_empty().then(|| format!("Broker {broker} leads nothing."))),
        Ok(count) => lines.push(format!(
            "Broker {broker} may still lead {count} partitions, because you are not authorized to describe \
             their topics. Run this again as a user who is."
        )),
    }
    let is_complete = led.is_empty() && matches!(hidden_count, Ok(0));
    Ok(Report {
        remaining_count: led.len() + hidden_count.unwrap_or(0),
        is_complete,
        lines,
        leadership,
        warning: unrecorded,
    })
}

/// Restores the replica order that `file` or the cluster's record holds. Deletes both when that is done and
/// the broker is in every ISR, since the operator stops the next broker then.
pub fn restore(
    cluster: &mut Cluster,
    broker: i32,
    file: &str,
    end: Instant,
    progress: &mut dyn FnMut(usize),
) -> Result<Report, Exception> {
    let mut saved = load_for_restore(cluster, broker, file)?;
    let mut backoff_count = 0;
    loop {
        let moving = reassignments(cluster)?;
        let now = partitions(cluster)?;
        let others = overlap::align(cluster, broker, &mut saved, file, &now, &moving)?;
        let mut targets = saved.orders.clone();
        targets.values_mut().for_each(|replicas| replicas.sort_by_key(|id| others.contains(id)));
        let mut wanted = targets.clone();
        wanted.retain(|name, replicas| {
            now.get(name)
                .is_some_and(|now| !moving.contains_key(name) && needs_restore(now, replicas, broker))
        });
        let mut pending = isr::lagging(&now, &moving, broker);
        pending.extend(wanted.keys().cloned());
        // The saved order applies again once a change of the replication factor has completed.
        let is_resizing = |name: &&PartitionName| {
            moving.get(*name).is_some_and(|it| it.adding.is_empty() != it.removing.is_empty())
        };
        let resizing = BTreeSet::from_iter(targets.keys().filter(is_resizing).cloned());
        pending.extend(resizing.iter().cloned());
        let mut request_error = None;
        if pending.is_empty() {
            (pending, request_error) = isr::unconfirmed(cluster, &now, &moving, broker);
        }
        if pending.is_empty() {
            let mut lines = Vec::new();
            for (name, replicas) in &targets {
                if now.get(name).is_some_and(|now| now.replicas != *replicas) {
                    lines.push(format!("{} was reassigned meanwhile, and stays as it is.", shown(name)));
                }
            }
            targets.retain(|name, _| !now.contains_key(name));
            retain_hidden(cluster, &mut targets)?;
            if let remaining_count @ 1.. = targets.len() {
                saved.orders.retain(|name, _| targets.contains_key(name) || saved.brokers.len() > 1);
                let warning = save(cluster, broker, &mut saved, file)?;
                lines.push(format!(
                    "{remaining_count} partitions are not restored, because you are not authorized to describe their \
                     topics. Their order stays in {file}. Run this again as a user who is."
                ));
                return Ok(Report {
                    remaining_count,
                    is_complete: false,
                    lines,
                    leadership: Vec::new(),
                    warning,
                });
            }
            saved.brokers.retain(|id| others.contains(id));
            let warning = delete(cluster, broker, &saved, file)?;
            // Of two restores at once, each may have kept the other's broker at the end. A drain that has
            // just begun may give this broker more orders, which are then saved again.
            let restored = saved.orders.clone();
            let drained = overlap::align(cluster, broker, &mut saved, file, &now, &moving)?;
            if !others.is_subset(&drained) || saved.orders != restored {
                continue;
            }
            let mut leadership = Vec::from_iter(
                drained.iter().map(|id| format!("Broker {id} stays last until it is restored too.")),
            );
            let count = now.values().filter(|partition| partition.leader == broker).count();
            leadership.push(format!("Broker {broker} leads {count} partitions."));
            return Ok(Report { remaining_count: 0, is_complete: true, lines, leadership, warning });
        }
        if Instant::now() > end {
            // A later run must not repeat what is done: the order may be changed in between.
            saved.orders.retain(|name, replicas| {
                wanted.contains_key(name) || now.get(name).is_none_or(|now| now.replicas != *replicas)
            });
            let warning = if saved.orders.len() == targets.len() {
                None
            } else {
                save(cluster, broker, &mut saved, file)?
            };
            let line = if let Some(error) = request_error {
                let cause = error.cause.as_deref().unwrap_or(&error).message();
                format!(
                    "Broker {broker} has not confirmed that it is in sync ({cause:.300}). Run this again later."
                )
            } else if pending == resizing {
                let names = pending.iter().map(shown).collect::<Vec<_>>().join(", ");
                format!("The replication factor of {names} is still changing. Run this again later.")
            } else {
                let names = pending.iter().map(shown).collect::<Vec<_>>().join(", ");
                format!("Broker {broker} has not caught up with {names}. Run this again later.")
            };
            return Ok(Report {
                remaining_count: pending.len(),
                is_complete: false,
                lines: vec![line],
                leadership: Vec::new(),
                warning,
            });
        }
        progress(pending.len());
        // Another restore may want this broker at the end. The one whose order was overwritten backs off, so
        // that the other can finish.
        let is_in_order = wanted.iter().all(|(name, replicas)| now[name].replicas == *replicas);
        if is_in_order && !wanted.is_empty() {
            cluster.through_one_broker(|cluster| cluster.elect(&Vec::from_iter(wanted.keys().cloned())))?;
        }
        if is_in_order || backoff_count > 0 && !others.is_empty() {
            backoff_count = if is_in_order { BACKOFF_COUNT } else { backoff_count - 1 };
            std::thread::sleep(POLL_INTERVAL);
        } else {
            backoff_count = BACKOFF_COUNT;
            reorder(cluster, &wanted)?;
        }
    }
}

/// Returns the `brokers` that are drained according to the cluster's record or a file in `dir`.
pub fn drained_brokers(
    cluster: &mut Cluster,
    brokers: impl IntoIterator<Item = i32>,
    dir: &Path,
) -> Result<BTreeSet<i32>, Exception> {
    let records = record::read(cluster).unwrap_or_default();
    let mut drained = BTreeSet::new();
    for broker in brokers {
        let path = dir.join(file_name(broker));
        let is_drained = records.contains_key(&broker)
            || match DrainFile::read(&path.to_string_lossy()) {
                Ok(saved) if saved.is_recorded => !is_obsolete(&saved, &partitions(cluster)?, broker),
                _ => path.exists(),
            };
        drained.extend(is_drained.then_some(broker));
    }
    Ok(drained)
}

/// Lists the reassignments in flight. This leaves the client connected to a broker that reaches the
/// controller; any other has stale metadata and cannot forward a change.
fn reassignments(cluster: &mut Cluster) -> Result<BTreeMap<PartitionName, Reassignment>, Exception> {
    // A retry can go only to brokers that are known.
    cluster.nodes()?;
    let half = cluster.timeout() / 2;
    let list = |cluster: &mut Cluster| cluster.with_timeout(half, |it| it.reassignments_at(Route::Any, None));
    match cluster.with_attempt_timeout(CONTROLLER_TIMEOUT, list) {
        // The controller itself may be slow.
        Err(error) if error.is(ErrorCode::RequestTimedOut) => list(cluster),
        result => result,
    }
}

fn load_for_restore(cluster: &mut Cluster, broker: i32, file: &str) -> Result<DrainFile, Exception> {
    let saved = read_file(cluster, file)?;
    let has_file = saved.is_some();
    let mut saved = saved.unwrap_or_default();
    if !saved.orders.is_empty() && !saved.orders.values().any(|replicas| replicas.contains(&broker)) {
        return Err(Exception::terse(format!("{file} names no replica on broker {broker}. Check --broker.")));
    }
    if saved.brokers.insert(broker) && saved.brokers.len() > 1 {
        return Err(Exception::terse(format!("{file} is from the drain of another broker. Check --broker.")));
    }
    // The record must come from a broker with current metadata.
    reassignments(cluster)?;
    let missing =
        |why: String| Exception::terse(format!("Unable to read file {file}: it does not exist, and {why}"));
    match record::read(cluster).map(|mut records| records.remove(&broker)) {
        Ok(Some(record)) => {
            merge(&mut saved, record);
            Ok(DrainFile { is_recorded: true, ..saved })
        }
        _ if has_file => Ok(saved),
        Ok(None) => Err(missing(format!("the cluster has no record of a drain of broker {broker}."))),
        Err(error) => Err(missing(format!("the cluster's record cannot be read: {}", error.message()))),
    }
}

/// `None` if there is no such file.
fn read_file(cluster: &mut Cluster, file: &str) -> Result<Option<DrainFile>, Exception> {
    if !Path::new(file).exists() {
        return Ok(None);
    }
    let saved = DrainFile::read(file)?;
    let id = cluster.id()?;
    match saved.other_cluster(&id) {
        Some(other) => Err(Exception::terse(format!(
            "{file} is from a drain in cluster {other:?}, and this is cluster {id:?}. Check --bootstrap-server and --file."
        ))),
        None => Ok(Some(saved)),
    }
}

/// Merges the replica orders saved in the cluster (`record`) into the file's. If the file covers one broker
/// and was also saved in the cluster, `record` replaces it, since another host may have changed the drain
/// since.
fn merge(saved: &mut DrainFile, mut record: Assignment) {
    if !saved.is_recorded || saved.brokers.len() > 1 {
        record.append(&mut saved.orders);
    }
    saved.orders = record;
}

/// Whether a drain file without a drain record in the cluster is obsolete, because the broker was restored
/// from another host. The current replica lists decide, since an AlterConfigs request that replaces all
/// cluster-wide configs also deletes the drain record.
fn is_obsolete(saved: &DrainFile, now: &BTreeMap<PartitionName, Partition>, broker: i32) -> bool {
    let position = |replicas: &[i32]| replicas.iter().position(|id| *id == broker);
    let positions = saved.orders.iter().filter_map(|(name, before)| {
        let now = now.get(name)?;
        position(&resized(before, now)?).zip(position(&now.replicas))
    });
    let is_drained =
        positions.clone().any(|(before, now)| now > before) && positions.clone().all(|(_, now)| now > 0);
    saved.is_recorded && saved.brokers.iter().eq([&broker]) && !is_drained
}

/// Writes the file, then the record. Returns a warning if the latter fails.
fn save(
    cluster: &mut Cluster,
    broker: i32,
    saved: &mut DrainFile,
    file: &str,
) -> Result<Option<String>, Exception> {
    saved.cluster_id = Some(cluster.id()?);
    saved.is_recorded = false;
    saved.write(file)?;
    if let Err(error) = record::write(cluster, broker, Some(&saved.orders)) {
        return Ok(Some(format!(
            "Keep {file}, because it could not be recorded in the cluster: {:.300}",
            error.message()
        )));
    }
    saved.is_recorded = true;
    saved.write(file).map(|()| None)
}

/// Deletes the record, then the file unless it names further brokers. Returns a warning if a record is left.
fn delete(
    cluster: &mut Cluster,
    broker: i32,
    saved: &DrainFile,
    file: &str,
) -> Result<Option<String>, Exception> {
    let deleted = record::write(cluster, broker, None);
    if !saved.brokers.is_empty() {
        saved.write(file)?;
    } else if let Err(error) = std::fs::remove_file(file)
        && error.kind() != ErrorKind::NotFound
    {
        return Err(Exception::terse(format!("{file}: {error}")));
    }
    Ok(deleted.err().filter(|_| saved.is_recorded).map(|error| {
        format!(
            "The drain stays recorded in the cluster until a user with DescribeConfigs and AlterConfigs on it \
             restores the broker again: {:.300}",
            error.message()
        )
    }))
}

/// The broker's replicas in topics that the user may not describe. DescribeLogDirs ignores the ACLs of
/// topics.
fn hidden_count(cluster: &mut Cluster, broker: i32) -> Result<usize, Exception> {
    // The broker may have stopped during the drain.
    let is_listed =
        |cluster: &mut Cluster| cluster.nodes().map(|all| all.iter().any(|node| node.id == broker));
    if !is_listed(cluster)? {
        return Ok(0);
    }
    let dirs = match describe_log_dirs(cluster, broker) {
        Ok(response) => response.results,
        Err(_) if !is_listed(cluster)? => return Ok(0),
        Err(error) => return Err(error),
    };
    let visible = partitions(cluster)?;
    let mut unlisted = Assignment::new();
    for topic in dirs.iter().flat_map(|dir| &dir.topics) {
        let names = topic.partitions.iter().map(|row| (topic.name.to_string(), row.partition_index));
        unlisted.extend(names.filter(|name| !visible.contains_key(name)).map(|name| (name, Vec::new())));
    }
    retain_hidden(cluster, &mut unlisted)?;
    Ok(unlisted.len())
}

/// Filters partitions that are missing from the metadata: keeps those of topics that ACLs hide, and drops
/// those of deleted topics.
fn retain_hidden(cluster: &mut Cluster, orders: &mut Assignment) -> Result<(), Exception> {
    let mut names: Vec<&str> = orders.keys().map(|(topic, _)| topic.as_str()).collect();
    names.dedup();
    let hidden = hidden_topics(cluster, &names)?;
    orders.retain(|(name, _), _| hidden.contains(name));
    Ok(())
}

/// Compares the replica sets, ignoring their order.
fn has_replicas(partition: &Partition, replicas: &[i32]) -> bool {
    partition.replicas.len() == replicas.len() && replicas.iter().all(|id| partition.replicas.contains(id))
}

/// A saved order without the replicas that the partition has lost since, or followed by those that it has
/// gained. `None` if it has both lost and gained some, which only a reassignment with its own order does.
fn resized(order: &[i32], now: &Partition) -> Option<Vec<i32>> {
    let kept = order.iter().filter(|id| now.replicas.contains(id));
    let added = now.replicas.iter().filter(|id| !order.contains(id));
    let is_replaced = kept.clone().count() < order.len() && added.clone().count() > 0;
    (!is_replaced).then(|| kept.chain(added).copied().collect())
}

/// Reorders the replicas with an in-sync replica first, and the `others` that are drained and then the broker
/// last. `None` if no other replica is in sync.
fn drained(partition: &Partition, broker: i32, others: &BTreeSet<i32>) -> Option<Vec<i32>> {
    let mut replicas = partition.replicas.clone();
    replicas.sort_by_key(|id| (*id == broker, others.contains(id)));
    let leader_index = replicas.iter().position(|id| *id != broker && partition.isr.contains(id))?;
    replicas[..=leader_index].rotate_right(1);
    Some(replicas)
}

/// Whether the partition still has its original replicas, but not yet their order or this leader.
fn needs_restore(now: &Partition, before: &[i32], broker: i32) -> bool {
    has_replicas(now, before)
        && (now.replicas != before || (before.first() == Some(&broker) && now.leader != broker))
}

/// Reassigns the replica orders and elects the preferred leaders. The metadata shows the result a moment
/// later.
fn reorder(cluster: &mut Cluster, wanted: &Assignment) -> Result<(), Exception> {
    cluster.through_one_broker(|cluster| balance::reorder(cluster, wanted))?;
    std::thread::sleep(POLL_INTERVAL);
    Ok(())
}

#[must_use]
pub fn file_name(broker: i32) -> String {
    format!("drained-{broker}.json")
}

#[cfg(test)]
mod tests {
    use super::*;

    pub(super) fn partition(replicas: &[i32], isr: &[i32]) -> Partition {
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
    fn drain_moves_leadership_only_to_an_in_sync_replica() {
        let drained = |replicas, isr| drained(&partition(replicas, isr), 1, &[4].into());
        assert_eq!(drained(&[1, 2, 3], &[1, 2, 3]), Some(vec![2, 3, 1]));
        assert_eq!(drained(&[1, 2, 3], &[1, 3]), Some(vec![3, 2, 1]));
        assert_eq!(drained(&[1, 2, 3], &[1]), None);
        assert_eq!(drained(&[1], &[1]), None);
        // Broker 4 is drained.
        assert_eq!(drained(&[1, 4, 3], &[1, 4, 3]), Some(vec![3, 4, 1]));
        assert_eq!(drained(&[1, 3, 4], &[1, 4]), Some(vec![4, 3, 1]));
    }

    #[test]
    fn a_saved_order_follows_a_change_of_the_replication_factor() {
        let resized = |now| resized(&[2, 3, 4], &partition(now, now));
        assert_eq!(resized(&[3, 4, 1, 2]), Some(vec![2, 3, 4, 1]));
        assert_eq!(resized(&[3, 2]), Some(vec![2, 3]));
        assert_eq!(resized(&[3, 1, 2]), None);
    }

    #[test]
    fn restore_skips_a_reassigned_partition() {
        assert!(needs_restore(&partition(&[2, 3, 1], &[2]), &[1, 2, 3], 1));
        assert!(needs_restore(&partition(&[1, 2, 3], &[2]), &[1, 2, 3], 1));
        assert!(!needs_restore(&partition(&[1, 2, 3], &[1]), &[1, 2, 3], 1));
        assert!(!needs_restore(&partition(&[2, 4, 1], &[2]), &[1, 2, 3], 1));
    }

    #[test]
    fn a_drain_file_without_a_drain_record_is_obsolete_only_once_the_broker_is_restored() {
        let name = ("t".to_owned(), 0);
        let check = |is_recorded, replicas: &[i32]| {
            let orders = [(name.clone(), vec![1, 2, 3])].into();
            let saved = DrainFile { orders, cluster_id: None, brokers: [1].into(), is_recorded };
            is_obsolete(&saved, &[(name.clone(), partition(replicas, replicas))].into(), 1)
        };
        assert!(check(true, &[1, 2, 3]) && check(true, &[1, 3, 2]));
        assert!(!check(true, &[2, 3, 1]) && !check(true, &[3, 1, 2]) && !check(false, &[1, 2, 3]));
    }
}
