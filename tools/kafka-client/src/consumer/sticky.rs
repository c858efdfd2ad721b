//! The sticky assignors: a balanced assignment in which members keep as many of their partitions as possible.
//!
//! Our own consumer revokes all its partitions before it rejoins, as Kafka's does with its default assignors.
//! Other members of a cooperative group (KIP-429) keep reading during a rebalance.
//!
//! Invariant: in a cooperative group a partition that changes its owner is assigned to no member in this
//! generation. Its owner then revokes it and rejoins, and the next generation assigns it.

use super::assignors::{Member, TopicPartition};
use std::collections::BTreeMap;

/// Partitions by member id.
pub fn assign(
    members: &[Member],
    counts: &BTreeMap<String, i32>,
    is_cooperative: bool,
) -> BTreeMap<String, Vec<TopicPartition>> {
    // If two members claim to own a partition, the member with the later generation keeps it.
    let mut by_generation: Vec<usize> = (0..members.len()).collect();
    by_generation.sort_by_key(|index| members[*index].generation);
    let claims =
        by_generation.into_iter().flat_map(|index| members[index].owned.iter().map(move |p| (p, index)));
    let owners: BTreeMap<&TopicPartition, usize> = claims.collect();

    let subscribes =
        |index: &usize, partition: &TopicPartition| members[*index].topics.contains(&partition.0);
    let least_loaded = |held: &[Vec<TopicPartition>], partition: &TopicPartition| {
        (0..members.len()).filter(|index| subscribes(index, partition)).min_by_key(|index| held[*index].len())
    };
    let mut held: Vec<Vec<TopicPartition>> = vec![Vec::new(); members.len()];
    let mut unowned = Vec::new();
    for partition in counts.iter().flat_map(|(topic, count)| (0..*count).map(|index| (topic.clone(), index)))
    {
        match owners.get(&partition).filter(|owner| subscribes(owner, &partition)) {
            Some(owner) => held[*owner].push(partition),
            None => unowned.push(partition),
        }
    }
    for partition in unowned {
        if let Some(index) = least_loaded(&held, &partition) {
            held[index].push(partition);
        }
    }
    // Each move lowers the sum of the members' squared partition counts, so the loop terminates.
    loop {
        let mut by_load: Vec<usize> = (0..members.len()).collect();
        by_load.sort_by_key(|index| std::cmp::Reverse(held[*index].len()));
        let step = by_load.into_iter().find_map(|from| {
            held[from].iter().enumerate().rev().find_map(|(position, partition)| {
                let to =
                    least_loaded(&held, partition).filter(|to| held[*to].len() + 1 < held[from].len())?;
                Some((from, position, to))
            })
        });
        let Some((from, position, to)) = step else { break };
        let partition = held[from].remove(position);
        held[to].push(partition);
    }
    for (index, partitions) in held.iter_mut().enumerate().filter(|_| is_cooperative) {
        partitions.retain(|partition| owners.get(partition).is_none_or(|owner| *owner == index));
    }
    members.iter().map(|member| member.id.clone()).zip(held).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The partitions of one topic of six that each member gets, given those it owns.
    fn round(owned: &[Vec<i32>], is_cooperative: bool) -> Vec<Vec<i32>> {
        let member = |(index, owned): (usize, &Vec<i32>)| Member {
            id: index.to_string(),
            instance_id: None,
            topics: vec!["t".to_owned()],
            owned: owned.iter().map(|partition| ("t".to_owned(), *partition)).collect(),
            generation: 1,
        };
        let members: Vec<Member> = owned.iter().enumerate().map(member).collect();
        let assigned = assign(&members, &[("t".to_owned(), 6)].into(), is_cooperative);
        assigned.into_values().map(|held| held.into_iter().map(|(_, index)| index).collect()).collect()
    }

    #[test]
    fn a_cooperative_group_revokes_a_partition_before_it_is_reassigned() {
        let first = round(&[vec![0, 1, 2], vec![3, 4, 5], vec![]], true);
        assert_eq!(first, [vec![0, 1], vec![3, 4], vec![]]);
        assert_eq!(round(&first, true), [[0, 1], [3, 4], [2, 5]]);
    }

    #[test]
    fn an_eager_group_is_balanced_in_one_round() {
        assert_eq!(round(&[vec![0, 1, 2], vec![3, 4, 5], vec![]], false), [[0, 1], [3, 4], [2, 5]]);
    }
}
