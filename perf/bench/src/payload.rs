//! The bytes of a record: payloads and keys prepared before the run, and the stamp that identifies it.

use crate::workload::{Content, KEY_SIZE, Kind, Workload};
use protocol::Rng;

/// The size of the stamp, which overwrites the start of a record's value. If the value is shorter, the stamp
/// goes into the header [`STAMP_HEADER`].
pub const STAMP_SIZE: usize = 16;
pub const STAMP_HEADER: &[u8] = b"b";

/// The number of distinct keys matches the key distributors of the OpenMessaging Benchmark.
pub const KEY_COUNT: usize = 10_000;
const POOL_BYTES_MAX: usize = 256 << 20;
/// The fractions of the golden ratio and of the root of 2, in 64 bits. The multiples of each fill the unit
/// interval evenly, and independently of the other's. So a rare size or partition gets its share even in a
/// short run, which random draws would miss by far.
const SIZE_STEP: u64 = 0x9e37_79b9_7f4a_7c15;
const PARTITION_STEP: u64 = 0x6a09_e667_f3bc_c909;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stamp {
    /// The intended send time on the run's clock; 48 bits.
    pub intended_us: u64,
    /// The producer's index within its topic.
    pub producer: u16,
    /// Counts the records of one producer in one partition.
    pub sequence: u64,
}

impl Stamp {
    pub fn encode(self) -> [u8; STAMP_SIZE] {
        let head = self.intended_us << 16 | u64::from(self.producer);
        (u128::from(head) << 64 | u128::from(self.sequence)).to_be_bytes()
    }

    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let all = u128::from_be_bytes(*bytes.first_chunk()?);
        Some(Self { intended_us: (all >> 80) as u64, producer: (all >> 64) as u16, sequence: all as u64 })
    }
}

pub struct Payloads {
    /// By kind, sorted by `weight_end`.
    pools: Vec<Vec<Pool>>,
    /// Random letters. A key starts every `KEY_SIZE` bytes, so longer keys overlap.
    letters: Vec<u8>,
}

/// Payloads of one size, back to back.
struct Pool {
    size: usize,
    weight_end: u64,
    bytes: Vec<u8>,
}

impl Payloads {
    pub fn new(workload: &Workload) -> Self {
        let mut rng = Rng::new(1);
        let bytes_max = POOL_BYTES_MAX / workload.kinds.iter().map(|kind| kind.sizes.len()).sum::<usize>();
        let pools = workload.kinds.iter().map(|kind| pools(kind, bytes_max, &mut rng)).collect();
        let key_size_max = workload.kinds.iter().map(|kind| kind.key_size).max().unwrap_or(0);
        let letters = (0..KEY_COUNT * KEY_SIZE + key_size_max).map(|_| b'a' + rng.below(26) as u8).collect();
        Self { pools, letters }
    }

    /// The payload of a producer's record. `turn` rises by one with each record.
    pub fn pick(&self, kind: usize, turn: u64, rng: &mut Rng) -> &[u8] {
        let pools = &self.pools[kind];
        let total = pools.last().map_or(0, |pool| pool.weight_end);
        let drawn = ((u128::from(turn.wrapping_mul(SIZE_STEP)) * u128::from(total)) >> 64) as u64;
        let pool = &pools[pools.partition_point(|pool| pool.weight_end <= drawn)];
        let index = rng.below((pool.bytes.len() / pool.size) as u64) as usize;
        &pool.bytes[index * pool.size..][..pool.size]
    }

    /// `index` is below [`KEY_COUNT`].
    pub fn key(&self, index: usize, size: usize) -> &[u8] {
        &self.letters[index * KEY_SIZE..][..size]
    }
}

fn pools(kind: &Kind, bytes_max: usize, rng: &mut Rng) -> Vec<Pool> {
    let mut weight_end = 0;
    let pool = |&(size, weight): &(usize, u64)| {
        let bytes = match &kind.content {
            Content::File(bytes) => bytes.clone(),
            Content::Random { ratio, pool_size } => {
                let mut bytes = vec![0; (bytes_max / size).clamp(1, *pool_size) * size];
                let random_size = (size as f64 * ratio) as usize;
                bytes.chunks_mut(size).for_each(|payload| rng.fill(&mut payload[..random_size]));
                bytes
            }
        };
        weight_end += weight;
        Pool { size, weight_end, bytes }
    };
    kind.sizes.iter().map(pool).collect()
}

/// The partition of a producer's record, if the kind gives their shares. `turn` is as in [`Payloads::pick`].
pub fn skewed_partition(kind: &Kind, turn: u64) -> Option<usize> {
    let (_, others) = kind.partition_ends.split_last()?;
    let drawn = (turn.wrapping_mul(PARTITION_STEP) >> 11) as f64 / (1_u64 << 53) as f64;
    Some(others.partition_point(|end| *end <= drawn))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn payload_stamp_round_trips() {
        let stamp = Stamp { intended_us: (1 << 48) - 2, producer: 9_999, sequence: 1 << 40 };
        assert_eq!(Stamp::decode(&stamp.encode()), Some(stamp));
        assert_eq!(Stamp::decode(&stamp.encode()[1..]), None);
    }

    #[test]
    fn partitions_get_their_percentages() {
        let shop = crate::workload::tests::shop(&[]);
        let mut counts = [0_u32; 4];
        (0..1000).for_each(|turn| counts[skewed_partition(&shop.kinds[0], turn).unwrap()] += 1);
        assert!(counts.iter().zip([580, 220, 100, 100]).all(|(it, due)| it.abs_diff(due) <= 3), "{counts:?}");
        assert_eq!(skewed_partition(&shop.kinds[1], 0), None);
    }

    #[test]
    fn payloads_follow_the_weights_and_the_random_ratio() {
        let mut workload = Workload::load("smoke", &[]).unwrap();
        workload.kinds[0].sizes = vec![(100, 199), (1000, 1)];
        workload.kinds[0].content = Content::Random { ratio: 0.5, pool_size: 4 };
        let payloads = Payloads::new(&workload);
        let mut rng = Rng::new(7);
        let picked: Vec<&[u8]> = (0..4000).map(|turn| payloads.pick(0, turn, &mut rng)).collect();
        assert!((19..=21).contains(&picked.iter().filter(|payload| payload.len() == 1000).count()));
        for (random, zeros) in picked.iter().map(|payload| payload.split_at(payload.len() / 2)) {
            assert!(random.iter().any(|byte| *byte != 0) && zeros.iter().all(|byte| *byte == 0));
        }
    }
}
