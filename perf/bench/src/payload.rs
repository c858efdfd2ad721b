//! The bytes of a record: payloads and keys prepared before the run, and the stamp that identifies it.

use crate::workload::{Content, Workload};
use protocol::Rng;

/// The size of the stamp, which overwrites the start of a record's value. If the value is shorter, the stamp
/// goes into the header [`STAMP_HEADER`].
pub const STAMP_SIZE: usize = 16;
pub const STAMP_HEADER: &[u8] = b"b";

/// The number of distinct keys and their length match the key distributors of the OpenMessaging Benchmark.
const KEY_COUNT: usize = 10_000;
const KEY_SIZE: usize = 10;
const POOL_BYTES_MAX: usize = 256 << 20;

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
    /// Sorted by `weight_end`.
    pools: Vec<Pool>,
    pub keys: Vec<[u8; KEY_SIZE]>,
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
        let mut weight_end = 0;
        let mut pools = Vec::new();
        for &(size, weight) in &workload.sizes {
            let bytes = match &workload.content {
                Content::File(bytes) => bytes.clone(),
                Content::Random { ratio, pool_size } => {
                    let count = (POOL_BYTES_MAX / workload.sizes.len() / size).clamp(1, *pool_size);
                    let mut bytes = vec![0; count * size];
                    let random_size = (size as f64 * ratio) as usize;
                    bytes.chunks_mut(size).for_each(|payload| rng.fill(&mut payload[..random_size]));
                    bytes
                }
            };
            weight_end += weight;
            pools.push(Pool { size, weight_end, bytes });
        }
        let keys = (0..KEY_COUNT).map(|_| std::array::from_fn(|_| b'a' + rng.below(26) as u8)).collect();
        Self { pools, keys }
    }

    pub fn pick(&self, rng: &mut Rng) -> &[u8] {
        let drawn = rng.below(self.pools.last().map_or(0, |pool| pool.weight_end));
        let pool = &self.pools[self.pools.partition_point(|pool| pool.weight_end <= drawn)];
        let index = rng.below((pool.bytes.len() / pool.size) as u64) as usize;
        &pool.bytes[index * pool.size..][..pool.size]
    }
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
    fn payloads_follow_the_weights_and_the_random_ratio() {
        let sizes = vec![(100, 9), (1000, 1)];
        let content = Content::Random { ratio: 0.5, pool_size: 4 };
        let payloads = Payloads::new(&Workload { sizes, content, ..Workload::load("smoke", &[]).unwrap() });
        let mut rng = Rng::new(7);
        let picked: Vec<&[u8]> = (0..1000).map(|_| payloads.pick(&mut rng)).collect();
        assert!((70..130).contains(&picked.iter().filter(|payload| payload.len() == 1000).count()));
        for (random, zeros) in picked.iter().map(|payload| payload.split_at(payload.len() / 2)) {
            assert!(random.iter().any(|byte| *byte != 0) && zeros.iter().all(|byte| *byte == 0));
        }
    }
}
