//! The order in which Kafka lists groups and members, which is the iteration order of its hash tables.
//!
//! A table doubles when its load factor exceeds 4/3, and never shrinks. Within a slot Kafka lists the newest
//! entry first. Insertion order is unknown here, so the greater name comes first.

/// Fibonacci hashing, by the golden ratio of 64 bits.
const MULTIPLIER: i64 = -7_046_029_254_386_353_131;

/// Sorts into the iteration order of a table with `count` entries. The input must be sorted by name.
pub fn sort_as_table<T>(things: &mut [T], count: usize, name: impl Fn(&T) -> &str) {
    things.reverse();
    things.sort_by_cached_key(|thing| slot(name(thing), count));
}

/// The slot of a name in a table of `count` entries.
pub fn slot(name: &str, count: usize) -> u64 {
    let mut bits = 1;
    while count * 3 > 4 << bits {
        bits += 1;
    }
    (i64::from(hash_code(name)).wrapping_mul(MULTIPLIER) as u64) >> (64 - bits)
}

/// Sorts into the iteration order of a `java.util.HashMap` that got the entries in their present order.
pub fn sort_as_hash_map<T>(entries: &mut [T], key: impl Fn(&T) -> &str) {
    let buckets = (entries.len() * 4).div_ceil(3).next_power_of_two().max(16);
    entries.sort_by_cached_key(|entry| {
        let code = hash_code(key(entry)) as u32;
        (code ^ (code >> 16)) as usize % buckets
    });
}

fn hash_code(text: &str) -> i32 {
    text.encode_utf16().fold(0i32, |hash, unit| hash.wrapping_mul(31).wrapping_add(i32::from(unit)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn group_ids_are_sorted_in_kafkas_hash_table_order() {
        let sorted = |count: usize| {
            let mut names: Vec<String> = (1..=count).map(|number| format!("grp-{number}")).collect();
            sort_as_table(&mut names, count, |name| name);
            names.concat().replace("grp-", "")
        };
        assert_eq!([2, 4, 5, 8].map(sorted), ["21", "2413", "24135", "27416385"]);
    }
}
