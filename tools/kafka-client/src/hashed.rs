//! The iteration order of Java's `HashMap`. Some of Kafka's scripts print in this order, and so do ours.

use metadata::config::java;

/// Java's `String.hashCode`.
#[must_use]
pub fn text(text: &str) -> i32 {
    java::hash_code(text) as i32
}

/// Kafka's `TopicPartition.hashCode`.
#[must_use]
pub fn partition(topic: &str, index: i32) -> i32 {
    31i32.wrapping_mul(31i32.wrapping_add(index)).wrapping_add(text(topic))
}

/// The bucket count of a map with initial capacity `count`, after `count` insertions.
#[must_use]
pub fn buckets_made_for(count: usize) -> usize {
    let buckets = count.max(1).next_power_of_two();
    if count * 4 > buckets * 3 { buckets * 2 } else { buckets }
}

/// The bucket count of a map with the default capacity, after `count` insertions.
#[must_use]
pub fn buckets_grown_to(count: usize) -> usize {
    java::buckets_grown_to(count)
}

/// Sorts into the iteration order of a map with `buckets` buckets. Entries in one bucket keep their order.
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

    // The expected order was recorded from `kafka-topics.sh --describe`.
    #[test]
    fn topics_are_sorted_in_java_hash_map_order() {
        let mut topics = ["placed", "plain", "under_score", "wide", "with.dot"];
        sort(&mut topics, buckets_made_for(5), |topic| text(topic));
        assert_eq!(topics, ["placed", "wide", "with.dot", "plain", "under_score"]);
    }
}
