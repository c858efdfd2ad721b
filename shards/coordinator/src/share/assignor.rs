//! The `simple` assignor of share groups.
//!
//! Topics with the same subscribers are assigned together. Each of their partitions is shared by `ceil(member
//! count / partition count)` members.
//!
//! Guarantees:
//! - every partition has a member, and every subscriber of a topic with partitions has a partition;
//! - a member keeps its partitions as far as an even spread allows;
//! - the same spec gives the same targets.

use std::collections::{BTreeMap, BTreeSet};

use protocol::Uuid;

use crate::consumer::assignor::{Partitions, Subscriber};

pub const NAME: &str = "simple";

#[derive(Clone, PartialEq, Default, Debug)]
pub struct Spec {
    pub members: Vec<Subscriber>,
    /// The initialized partitions of the subscribed topics.
    pub partitions: Partitions,
}

/// The target of each member, in the order of `spec.members`.
#[must_use]
pub fn assign(spec: &Spec) -> Vec<Partitions> {
    let mut subscribers = BTreeMap::<Uuid, Vec<usize>>::new();
    for (index, member) in spec.members.iter().enumerate() {
        member.topics.iter().for_each(|topic| subscribers.entry(*topic).or_default().push(index));
    }
    let mut by_subscribers = BTreeMap::<Vec<usize>, BTreeSet<(Uuid, i32)>>::new();
    for (topic, members) in subscribers {
        let partitions = spec.partitions.get(&topic).into_iter().flatten();
        by_subscribers.entry(members).or_default().extend(partitions.map(|index| (topic, *index)));
    }
    let mut targets = vec![Partitions::new(); spec.members.len()];
    for (members, partitions) in by_subscribers.iter().filter(|(_, partitions)| !partitions.is_empty()) {
        for (member, (topic, partition)) in spread(spec, members, partitions) {
            targets[member].entry(topic).or_default().insert(partition);
        }
    }
    targets
}

fn spread(spec: &Spec, members: &[usize], partitions: &BTreeSet<(Uuid, i32)>) -> Vec<(usize, (Uuid, i32))> {
    let readers_count = members.len().div_ceil(partitions.len());
    let slots_count = readers_count * partitions.len();
    let quota = slots_count / members.len();
    let mut larger_count = slots_count % members.len();
    let mut readers: BTreeMap<(Uuid, i32), BTreeSet<usize>> =
        partitions.iter().map(|partition| (*partition, BTreeSet::new())).collect();
    let topics: BTreeSet<Uuid> = partitions.iter().map(|(topic, _)| *topic).collect();

    let mut by_load = BTreeSet::new();
    for &member in members {
        let target = &spec.members[member].target;
        let mut load = 0;
        let kept = topics.iter().filter_map(|topic| target.get_key_value(topic));
        for partition in kept.flat_map(|(topic, all)| all.iter().map(|index| (*topic, *index))) {
            let has_room = load < quota || load == quota && larger_count > 0;
            if let Some(readers) =
                readers.get_mut(&partition).filter(|all| has_room && all.len() < readers_count)
            {
                readers.insert(member);
                larger_count -= usize::from(load == quota);
                load += 1;
            }
        }
        by_load.insert((load, member));
    }
    for readers in readers.values_mut() {
        while readers.len() < readers_count
            && let Some(&(load, member)) = by_load.iter().find(|(_, member)| !readers.contains(member))
        {
            readers.insert(member);
            by_load.remove(&(load, member));
            by_load.insert((load + 1, member));
        }
    }
    let pairs =
        readers.into_iter().flat_map(|(partition, all)| all.into_iter().map(move |it| (it, partition)));
    pairs.collect()
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    const TOPIC: Uuid = Uuid([1; 16]);

    fn spec(targets: Vec<Partitions>, partitions_count: i32) -> Spec {
        let member = |target| Subscriber {
            topics: Arc::new(BTreeSet::from([TOPIC])),
            target: Arc::new(target),
            ..Subscriber::default()
        };
        let partitions = Partitions::from([(TOPIC, (0..partitions_count).collect())]);
        Spec { members: targets.into_iter().map(member).collect(), partitions }
    }

    #[test]
    fn share_assignment_stays_balanced_and_stable_as_members_join() {
        for partitions_count in 1..12 {
            let mut targets = Vec::new();
            for members_count in 1..25_usize {
                targets.push(Partitions::new());
                targets = assign(&spec(targets, partitions_count));
                for partition in 0..partitions_count {
                    let readers = targets.iter().filter(|target| target[&TOPIC].contains(&partition));
                    assert_eq!(readers.count(), members_count.div_ceil(partitions_count as usize));
                }
                let loads: BTreeSet<usize> = targets.iter().map(|target| target[&TOPIC].len()).collect();
                assert!(loads.last().unwrap() - loads.first().unwrap() <= 1, "{targets:?}");
                assert_eq!(assign(&spec(targets.clone(), partitions_count)), targets);
            }
        }
    }

    #[test]
    fn a_share_member_gets_only_topics_that_it_subscribes_to() {
        let other = Uuid([2; 16]);
        let mut spec = spec(vec![Partitions::new(); 2], 2);
        spec.partitions.insert(other, BTreeSet::from([0, 2]));
        spec.members[1].topics = Arc::new(BTreeSet::from([TOPIC, other]));
        let second = Partitions::from([(TOPIC, BTreeSet::from([1])), (other, BTreeSet::from([0, 2]))]);
        assert_eq!(assign(&spec), [Partitions::from([(TOPIC, BTreeSet::from([0]))]), second]);
    }
}
