//! The partitioners, for records without an explicit partition. A key maps to the same partition as in Kafka.

use super::partition::Partition;
use protocol::Rng;
use storage::remote::records::murmur2;

pub fn of_key(key: &[u8], count: usize) -> usize {
    (murmur2(key) & 0x7fff_ffff) as usize % count
}

/// Chooses the next sticky partition at random, favouring short queues. Leaderless partitions are chosen only
/// if no partition has a leader.
pub fn next_sticky<M>(partitions: &[Partition<M>], rng: &mut Rng) -> usize {
    let is_any_led = partitions.iter().any(|partition| partition.leader >= 0);
    let may_be = |partition: &&Partition<M>| partition.leader >= 0 || !is_any_led;
    let longest =
        partitions.iter().filter(may_be).map(|partition| partition.full.len()).max().unwrap_or_default();
    let weight = |partition: &Partition<M>| {
        if may_be(&partition) { (longest + 1 - partition.full.len()) as u64 } else { 0 }
    };
    let mut left = rng.below(partitions.iter().map(weight).sum::<u64>().max(1));
    let chosen = partitions.iter().position(|partition| {
        let weight = weight(partition);
        let is_it = left < weight;
        left = left.saturating_sub(weight);
        is_it
    });
    chosen.unwrap_or_default()
}

/// The round-robin partition of the record with this number: among those with a leader, or among all if none
/// has one.
pub fn round_robin<M>(partitions: &[Partition<M>], number: usize) -> usize {
    let led = || (0..partitions.len()).filter(|index| partitions[*index].leader >= 0);
    led().nth(number % led().count().max(1)).unwrap_or(number % partitions.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_hash_matches_kafkas_murmur2() {
        for (key, hash) in [
            ("21", -973_932_308),
            ("foobar", -790_332_482),
            ("a-little-bit-long-string", -985_981_536),
            ("a-little-bit-longer-string", -1_486_304_829),
            ("lkjh234lh9fiuh90y23oiuhsafujhadof229phr9h19h89h8", -58_897_971),
            ("abc", 479_470_107),
        ] {
            assert_eq!(murmur2(key.as_bytes()) as i32, hash, "{key}");
        }
    }

    #[test]
    fn sticky_partitioner_avoids_leaderless_partitions() {
        let mut rng = Rng::new(1);
        let of = |leaders: &[i32]| -> Vec<Partition<()>> {
            leaders
                .iter()
                .enumerate()
                .map(|(index, leader)| Partition::new(index as i32, *leader, None))
                .collect()
        };
        let mut chosen = |partitions: &[Partition<()>]| {
            let mut counts = vec![0; partitions.len()];
            (0..100).for_each(|_| counts[next_sticky(partitions, &mut rng)] += 1);
            counts
        };
        assert_eq!(chosen(&of(&[-1, 0, -1])), [0, 100, 0]);
        assert!(chosen(&of(&[-1, -1])).iter().all(|count| *count > 0));
        assert!(chosen(&of(&[0, 1])).iter().all(|count| *count > 0));
    }
}
