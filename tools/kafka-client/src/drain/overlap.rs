//! Drains that overlap, which may be restored in any order.
//!
//! Each of them saves the order from before the first, and a restore applies that order with the brokers that
//! are still drained at the end. Every step brings the saved orders into line first: a topic may be newer
//! than a drain or have another replication factor, and 0.8.0 saved the order that the previous drain had
//! left.

use super::{DrainFile, file_name, has_replicas, is_obsolete, merge, record, resized, save};
use crate::admin::offsets::PartitionName;
use crate::admin::reassignment_plan::Assignment;
use crate::admin::topics::Reassignment;
use crate::cluster::{Cluster, Partition};
use crate::failure::Exception;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

type Partitions = BTreeMap<PartitionName, Partition>;
type Reassignments = BTreeMap<PartitionName, Reassignment>;

/// Gives `own` and the other drains the original orders, and returns the other drained brokers. Those are in
/// the cluster's record, in `file` too, or in a file of the default name beside it.
pub fn align(
    cluster: &mut Cluster,
    broker: i32,
    own: &mut DrainFile,
    file: &str,
    now: &Partitions,
    moving: &Reassignments,
) -> Result<BTreeSet<i32>, Exception> {
    let path = |id| Path::new(file).with_file_name(file_name(id)).to_string_lossy().into_owned();
    let mut records = record::read(cluster).ok();
    let cluster_id = cluster.id()?;
    let shares_file = |id| own.brokers.contains(&id);
    let mut others = BTreeSet::new();
    let mut drains = BTreeMap::new();
    let ids: BTreeSet<i32> = now.values().flat_map(|partition| &partition.replicas).copied().collect();
    for id in ids.into_iter().filter(|id| *id != broker) {
        let local = DrainFile::read(&path(id)).ok().filter(|saved| {
            saved.other_cluster(&cluster_id).is_none() && saved.brokers.iter().all(|other| *other == id)
        });
        match (records.as_mut().and_then(|records| records.remove(&id)), local) {
            (Some(record), local) => {
                let mut saved = local.unwrap_or_default();
                merge(&mut saved, record);
                drains.insert(id, saved);
            }
            (None, Some(saved)) if !is_obsolete(&saved, now, id) => drop(drains.insert(id, saved)),
            _ => others.extend((shares_file(id) && (records.is_none() || !own.is_recorded)).then_some(id)),
        }
    }
    let saved = drains.iter().map(|(id, saved)| (*id, &saved.orders)).chain([(broker, &own.orders)]);
    let originals = originals(&saved.collect(), now, moving);
    for (&id, saved) in &mut drains {
        // A broker that was last already has nothing to restore.
        if adopt(&mut saved.orders, &originals, id, |order| order.last() != Some(&id)) {
            // The file stands in for a record that this user may not change.
            if !saved.brokers.is_empty() || record::write(cluster, id, Some(&saved.orders)).is_err() {
                saved.brokers.insert(id);
                save(cluster, id, saved, &path(id))?;
            }
        }
    }
    if adopt(&mut own.orders, &originals, broker, |_| true) {
        save(cluster, broker, own, file)?;
    }
    others.extend(drains.into_keys());
    Ok(others)
}

/// The order of each partition before its first drain. Each drain has moved its broker to the end, so the
/// first drain is that of the foremost broker that has saved an order.
fn originals(drains: &BTreeMap<i32, &Assignment>, now: &Partitions, moving: &Reassignments) -> Assignment {
    let original = |(name, partition): (&PartitionName, &Partition)| {
        let mut saved = partition.replicas.iter().filter_map(|id| drains.get(id)?.get(name));
        let same = saved.clone().find(|order| has_replicas(partition, order)).cloned();
        // During a reassignment, the list has both the old and the new replicas.
        let other =
            || saved.find_map(|order| resized(order, partition)).filter(|_| !moving.contains_key(name));
        Some((name.clone(), same.or_else(other)?))
    };
    now.iter().filter_map(original).collect()
}

/// Corrects a broker's saved orders, and adds those that it needs. Returns whether any has changed.
fn adopt(
    orders: &mut Assignment,
    originals: &Assignment,
    broker: i32,
    needs: impl Fn(&[i32]) -> bool,
) -> bool {
    let mut has_changed = false;
    for (name, order) in originals.iter().filter(|(_, order)| order.contains(&broker)) {
        if orders.get(name).map_or(needs(order), |saved| saved != order) {
            orders.insert(name.clone(), order.clone());
            has_changed = true;
        }
    }
    has_changed
}
