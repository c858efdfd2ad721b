//! The record of a drain in the cluster, as cluster-wide dynamic broker configs.
//!
//! Kafka and Corelog store a config that they do not know, but DescribeConfigs hides its value. So the data
//! is in the keys. `corelog.drained.2` says that broker 2 is drained, and keys such as
//! `corelog.drained.2/orders:0_2-1:1_2-3/audit:0_2-1` hold the original replica order of each partition.
//!
//! Invariant: one request replaces all keys of a broker, so a reader never sees half a record.

use crate::admin::configs::{Op, Resource};
use crate::admin::reassignment_plan::Assignment;
use crate::balance::DOT;
use crate::cluster::Cluster;
use crate::failure::Exception;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

/// The original replica orders, by drained broker.
pub(super) type Records = BTreeMap<i32, Assignment>;

const PREFIX: &str = "corelog.drained.";
/// A key ends with the first partition that takes it past this size.
const KEY_SIZE: usize = 4 << 10;
/// The limit per broker. Every node keeps the keys in memory, and returns them with its configs.
const KEYS_COUNT_MAX: usize = 128;
/// How long to wait for a broker to apply a change that the controller has committed.
const PROPAGATION: Duration = Duration::from_secs(3);

/// Needs DescribeConfigs on the cluster.
pub(super) fn read(cluster: &mut Cluster) -> Result<Records, Exception> {
    let mut records = Records::new();
    for (broker, orders) in keys(cluster)?.iter().filter_map(|key| decode(key)) {
        records.entry(broker).or_default().extend(orders);
    }
    Ok(records)
}

/// Replaces a broker's record; `None` deletes it. Needs AlterConfigs on the cluster too.
pub(super) fn write(
    cluster: &mut Cluster,
    broker: i32,
    orders: Option<&Assignment>,
) -> Result<(), Exception> {
    let wanted = orders.map_or_default(|orders| encode(broker, orders));
    if wanted.len() > KEYS_COUNT_MAX {
        return Err(Exception::terse("The broker has too many partitions."));
    }
    let stored = |cluster: &mut Cluster| {
        let mut keys = keys(cluster)?;
        keys.retain(|key| drained_broker_of(key) == Some(broker));
        Ok::<_, Exception>(keys)
    };
    let before = stored(cluster)?;
    if before == wanted {
        return Ok(());
    }
    let deleted = before.difference(&wanted).map(|key| (key.clone(), Op::Delete, None));
    let set = wanted.iter().map(|key| (key.clone(), Op::Set, Some("true".to_owned())));
    cluster.alter_configs(Resource::Broker, "", &deleted.chain(set).collect::<Vec<_>>())?;
    let deadline = Instant::now() + PROPAGATION;
    while stored(cluster).is_ok_and(|keys| keys != wanted) && Instant::now() < deadline {
        std::thread::sleep(Duration::from_millis(50));
    }
    Ok(())
}

/// The broker whose record has this key. `None` for any other config.
pub(crate) fn drained_broker_of(key: &str) -> Option<i32> {
    decode(key).map(|(broker, _)| broker)
}

fn keys(cluster: &mut Cluster) -> Result<BTreeSet<String>, Exception> {
    Ok(cluster.describe_configs(Resource::Broker, "", false)?.into_iter().map(|entry| entry.name).collect())
}

fn encode(broker: i32, orders: &Assignment) -> BTreeSet<String> {
    let marker = format!("{PREFIX}{broker}");
    let mut keys = BTreeSet::new();
    let mut key = marker.clone();
    let mut last_topic = None;
    for ((topic, index), replicas) in orders {
        if last_topic.replace(topic) != Some(topic) {
            key += &format!("/{}", topic.replace('.', DOT));
        }
        let replicas: Vec<String> = replicas.iter().map(i32::to_string).collect();
        key += &format!(":{index}_{}", replicas.join("-"));
        if key.len() > KEY_SIZE {
            keys.insert(std::mem::replace(&mut key, marker.clone()));
            last_topic = None;
        }
    }
    keys.extend([key, marker]);
    keys
}

/// `None` for any other config.
fn decode(key: &str) -> Option<(i32, Assignment)> {
    let mut topics = key.strip_prefix(PREFIX)?.split('/');
    let broker = topics.next()?.parse().ok()?;
    let mut orders = Assignment::new();
    for topic in topics {
        let (name, partitions) = topic.split_once(':')?;
        for partition in partitions.split(':') {
            let (index, replicas) = partition.split_once('_')?;
            let replicas = replicas.split('-').map(|id| id.parse().ok()).collect::<Option<_>>()?;
            orders.insert((name.replace(DOT, "."), index.parse().ok()?), replicas);
        }
    }
    Some((broker, orders))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_drain_record_of_many_partitions_round_trips_through_config_keys() {
        let orders: Assignment =
            (0..30_000).map(|n| ((format!("a.ssl.b_-{}", n % 70), n / 70), vec![12, n % 9, 10])).collect();
        let keys = encode(12, &orders);
        assert!(keys.len() <= KEYS_COUNT_MAX && keys.contains("corelog.drained.12"));
        assert_eq!(keys.iter().flat_map(|key| decode(key).unwrap().1).collect::<Assignment>(), orders);
    }

    #[test]
    fn unrelated_config_key_is_not_a_drain_record() {
        for key in ["log.retention.ms", "corelog.drained.", "corelog.drained.1/t", "corelog.drained.1/t:0_x"]
        {
            assert_eq!(decode(key), None, "{key}");
        }
    }
}
