//! Whether a restored broker has rejoined the ISRs of its partitions.

use crate::admin::offsets::PartitionName;
use crate::admin::topics::Reassignment;
use crate::cluster::{Cluster, Partition, Route};
use crate::failure::Exception;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// How long one attempt waits for the restored broker's metadata.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(5);

type Partitions = BTreeMap<PartitionName, Partition>;
type Reassignments = BTreeMap<PartitionName, Reassignment>;

/// The broker's partitions whose ISR lacks it.
pub fn lagging(now: &Partitions, moving: &Reassignments, broker: i32) -> BTreeSet<PartitionName> {
    let mut names = hosted(now, moving, broker);
    names.retain(|name| !now[name].isr.contains(&broker));
    names
}

/// The broker's partitions for which it does not itself report that it is in the ISR. The other brokers list
/// a dead one there until it is fenced. If the request fails, returns all of them and the error.
pub fn unconfirmed(
    cluster: &mut Cluster,
    now: &Partitions,
    moving: &Reassignments,
    broker: i32,
) -> (BTreeSet<PartitionName>, Option<Exception>) {
    let mut names = hosted(now, moving, broker);
    let timeout = cluster.timeout().min(CONFIRM_TIMEOUT);
    let topics = match cluster.with_timeout(timeout, |cluster| cluster.topics_at(Route::Live(broker), None)) {
        Ok(topics) => topics,
        Err(error) => return (names, Some(error)),
    };
    for topic in topics {
        for partition in topic.partitions.iter().filter(|it| it.isr.contains(&broker)) {
            names.remove(&(topic.name.clone(), partition.index));
        }
    }
    (names, None)
}

/// The partitions with a replica on the broker, except those that a reassignment is adding to it.
fn hosted(now: &Partitions, moving: &Reassignments, broker: i32) -> BTreeSet<PartitionName> {
    let names = now.iter().filter(|(_, it)| it.replicas.contains(&broker)).map(|(name, _)| name);
    names.filter(|name| moving.get(name).is_none_or(|it| !it.adding.contains(&broker))).cloned().collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::drain::tests::partition;

    #[test]
    fn a_replica_outside_the_isr_lags_unless_it_is_being_added() {
        let name = ("t".to_owned(), 0);
        let now = [(name.clone(), partition(&[1, 2, 3], &[1]))].into();
        let brokers = |moving| Vec::from_iter((1..=4).filter(|&id| !lagging(&now, &moving, id).is_empty()));
        assert_eq!(brokers(Reassignments::new()), [2, 3]);
        let reassignment = Reassignment { replicas: vec![1, 2, 3], adding: vec![3], removing: Vec::new() };
        assert_eq!(brokers([(name, reassignment)].into()), [2]);
    }
}
