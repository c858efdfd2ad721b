//! The `uniform` assignor for homogeneous subscriptions. Partition counts differ by at most one, and members
//! keep their partitions as far as that allows.

use std::sync::Arc;

use protocol::Uuid;

use super::{Partitions, Spec, kept, take};

pub fn assign(spec: &Spec) -> Vec<Arc<Partitions>> {
    let (mut targets, owners) = kept(spec);
    let total: usize = owners.values().map(Vec::len).sum();
    let mut free: Vec<(Uuid, i32)> = Vec::new();
    for (topic, owners) in &owners {
        free.extend((0..).zip(owners).filter(|(_, owner)| owner.is_none()).map(|(index, _)| (*topic, index)));
    }

    let count = targets.len();
    let least = total / count.max(1);
    // How many more members may get one partition above the minimum quota.
    let mut larger = total % count.max(1);
    let mut capacities = Vec::with_capacity(count);
    for (index, target) in targets.iter_mut().enumerate() {
        let mut is_larger = larger > 0;
        let mut capacity = least + usize::from(is_larger);
        let mut released = Vec::new();
        for (topic, partitions) in &**target {
            let stays = partitions.len().min(capacity);
            capacity -= stays;
            released.extend(partitions.iter().skip(stays).map(|partition| (*topic, *partition)));
        }
        for (topic, partition) in &released {
            take(Arc::make_mut(target), *topic, *partition);
        }
        free.append(&mut released);
        if is_larger && capacity > 0 && count - index > larger {
            // The member does not need the extra partition, and enough later members can take it.
            is_larger = false;
            capacity -= 1;
        }
        larger -= usize::from(is_larger);
        capacities.push(capacity);
    }

    let mut free = free.into_iter();
    for (target, capacity) in targets.iter_mut().zip(capacities) {
        for (topic, partition) in free.by_ref().take(capacity) {
            Arc::make_mut(target).entry(topic).or_default().insert(partition);
        }
    }
    assert!(free.next().is_none(), "the members' capacities cover all partitions");
    targets
}
