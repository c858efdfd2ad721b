//! Kafka's rule for overlapping state batches: the higher delivery count wins, and at equal counts the higher
//! state. The order of the writes does not matter. Equal neighbours are joined, and offsets below the start
//! offset are dropped.

use super::StateBatch;

/// Merges two lists that are each ascending and free of overlaps, into one such list.
#[must_use]
pub fn merge(left: &[StateBatch], right: &[StateBatch], start_offset: i64) -> Vec<StateBatch> {
    let mut merged: Vec<StateBatch> = Vec::new();
    let mut lists = [left, right];
    let mut next = start_offset;
    loop {
        for list in &mut lists {
            while list.first().is_some_and(|batch| batch.last_offset < next) {
                *list = &list[1..];
            }
        }
        let heads = || lists.iter().filter_map(|list| list.first());
        let Some(first_offset) = heads().map(|batch| batch.first_offset.max(next)).min() else { break };
        let covers = |batch: &StateBatch| batch.first_offset <= first_offset;
        let winner = heads()
            .filter(|batch| covers(batch))
            .max_by_key(|batch| (batch.delivery_count, batch.delivery_state))
            .expect("the first offset is of one of the heads");
        let ends =
            heads().map(|batch| if covers(batch) { batch.last_offset } else { batch.first_offset - 1 });
        let last_offset = ends.fold(winner.last_offset, i64::min);
        match merged.last_mut() {
            Some(last)
                if last.last_offset + 1 == first_offset
                    && last.delivery_count == winner.delivery_count
                    && last.delivery_state == winner.delivery_state =>
            {
                last.last_offset = last_offset;
            }
            _ => merged.push(StateBatch { first_offset, last_offset, ..*winner }),
        }
        let Some(after) = last_offset.checked_add(1) else { break };
        next = after;
    }
    merged
}

/// Makes any list ascending and free of overlaps. A batch that ends before it begins is dropped.
#[must_use]
pub fn normalize(batches: &[StateBatch], start_offset: i64) -> Vec<StateBatch> {
    let is_ordered = batches.iter().all(|batch| batch.first_offset <= batch.last_offset)
        && batches.is_sorted_by(|left, right| left.last_offset < right.first_offset);
    if is_ordered {
        return merge(batches, &[], start_offset);
    }
    if batches.len() == 1 {
        return Vec::new();
    }
    let (left, right) = batches.split_at(batches.len() / 2);
    merge(&normalize(left, start_offset), &normalize(right, start_offset), start_offset)
}

#[cfg(test)]
mod tests {
    use protocol::Rng;

    use super::*;

    #[test]
    fn merged_state_batches_keep_the_highest_delivery_count_and_state_of_each_offset() {
        let mut rng = Rng::new(1);
        for _ in 0..2_000 {
            let count = rng.below(7);
            let mut below = |limit| rng.below(limit) as i64;
            let start = below(8) - 1;
            let batch = |_| StateBatch {
                first_offset: below(16),
                last_offset: below(24),
                delivery_state: [0, 2, 4][below(3) as usize],
                delivery_count: below(3) as i16,
            };
            let batches: Vec<StateBatch> = (0..count).map(batch).collect();
            let at = |batches: &[StateBatch], offset| {
                let covering =
                    batches.iter().filter(|it| (it.first_offset..=it.last_offset).contains(&offset));
                covering.map(|it| (it.delivery_count, it.delivery_state)).max()
            };
            let merged = normalize(&batches, start);
            for offset in 0..24 {
                assert_eq!(at(&merged, offset), at(&batches, offset).filter(|_| offset >= start));
            }
            for [before, after] in merged.array_windows() {
                assert!(before.last_offset < after.first_offset);
                assert_ne!(at(&merged, before.last_offset), at(&merged, before.last_offset + 1));
            }
        }
    }

    #[test]
    fn merging_state_batches_with_extreme_offsets_does_not_overflow() {
        let all = StateBatch {
            first_offset: i64::MIN,
            last_offset: i64::MAX,
            delivery_state: 2,
            delivery_count: 1,
        };
        assert_eq!(normalize(&[all, all], i64::MIN), [all]);
    }
}
