//! The order in which Java walks a hash map: some of Kafka's scripts print in it, and so do ours.

use metadata::config::java;

/// The hash of a text.
#[must_use]
pub fn text(text: &str) -> i32 {
    java::hash_code(text) as i32
}

/// The hash of a partition, a topic and an index.
#[must_use]
pub fn partition(topic: &str, index: i32) -> i32 {
    31i32.wrapping_mul(31i32.wrapping_add(index)).wrapping_add(text(topic))
}

/// The number of buckets of a map that was made for `count` entries and got as many.
#[must_use]
pub fn buckets_made_for(count: usize) -> usize {
    let buckets = count.max(1).next_power_of_two();
    if count * 4 > buckets * 3 { buckets * 2 } else { buckets }
}

/// The number of buckets of a map that was made for none in particular and got `count` entries.
#[must_use]
pub fn buckets_grown_to(count: usize) -> usize {
    java::buckets_grown_to(count)
}

/// Sorts into the order of a map with so many buckets; what shares one keeps its order.
pub fn sort<T>(rows: &mut [T], buckets: usize, hash: impl Fn(&T) -> i32) {
    let mask = buckets as u32 - 1;
    rows.sort_by_key(|row| {
        let code = hash(row) as u32;
        (code ^ (code >> 16)) & mask
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    // As Kafka's script described them.
    #[test]
    fn topics_are_sorted_in_java_hash_map_order() {
        let mut topics = ["placed", "plain", "under_score", "wide", "with.dot"];
        sort(&mut topics, buckets_made_for(5), |topic| text(topic));
        assert_eq!(topics, ["placed", "wide", "with.dot", "plain", "under_score"]);
    }
}
