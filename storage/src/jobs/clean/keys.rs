//! The cleaner's offset map: the newest offset of each key, in a hash table of bounded size.
//!
//! Keys are kept as 128 bits of a keyed hash (SipHash-2-4). Two keys with the same hash would cost the older
//! one its record, so no client may be able to find such a pair: the hash's own key is random and never
//! leaves the process.
//!
//! A slot takes 24 bytes. The table grows with the keys, since a log has far fewer of them than records and a
//! small table misses the CPU's caches less. Invariant: more slots than entries, so every search ends.

use std::ops::Range;

use protocol::{Offset, Rng};

/// The hash and the offset plus one; 0 for an empty slot.
type Slot = [u64; 3];

const SLOT_BYTES: u64 = size_of::<Slot>() as u64;
const FIRST_SLOTS_COUNT_MAX: usize = 4096;
/// The table grows by this factor. During a resize the old table also exists, so memory use briefly exceeds
/// the budget by up to a quarter.
const GROWTH: usize = 4;
/// The [`Superseded`] bitmap takes at most the budget divided by this.
const BITS_PART: u64 = 32;

/// How much memory the table may take.
#[derive(Clone, Copy, Debug)]
pub struct KeyBudget {
    /// Bytes (`log.cleaner.dedupe.buffer.size`).
    pub bytes: u64,
    /// The maximum load factor (`log.cleaner.io.buffer.load.factor`).
    pub load_factor: f64,
}

pub(super) type KeyHash = [u64; 2];

pub(super) struct Keys {
    slots: Vec<Slot>,
    /// The maximum number of slots, and of keys at that size.
    slots_count_max: usize,
    count_max: u64,
    count: u64,
    secret: [u64; 2],
    superseded: Superseded,
}

/// A bitmap of the offsets from `from` on whose key has a newer record. It saves hashing and lookups in the
/// second pass over the dirty records.
struct Superseded {
    from: Offset,
    /// Grows with the mapped offsets, up to `words_count_max`.
    words: Vec<u64>,
    /// 0 once offsets are not increasing, since an offset may then stand for several records.
    words_count_max: usize,
    last: Offset,
}

impl Keys {
    /// An empty table with capacity for the keys of the `dirty` offsets if the budget allows.
    pub fn new(budget: KeyBudget, dirty: Range<Offset>, rng: &mut Rng) -> Self {
        let wanted = (dirty.end.0 - dirty.start.0).max(0) as u64;
        let load_factor = budget.load_factor.clamp(0.01, 0.95);
        let words_count_max = wanted.div_ceil(64).min(budget.bytes / BITS_PART / 8);
        let slots_max = ((budget.bytes - 8 * words_count_max) / SLOT_BYTES).max(64);
        // If the budget allows, the table stays half empty, which keeps probe sequences short.
        let slots = slots_max.min(wanted.saturating_mul(2).max(64));
        let count_max = ((slots as f64 * load_factor) as u64).max(1);
        assert!(count_max < slots, "every search ends at an empty slot");
        let mut first_count = slots as usize;
        while first_count > FIRST_SLOTS_COUNT_MAX {
            first_count = first_count.div_ceil(GROWTH);
        }
        Self {
            slots: vec![[0; 3]; first_count],
            slots_count_max: slots as usize,
            count_max,
            count: 0,
            secret: [rng.next_u64(), rng.next_u64()],
            superseded: Superseded {
                from: dirty.start,
                words: Vec::new(),
                words_count_max: words_count_max as usize,
                last: Offset(dirty.start.0 - 1),
            },
        }
    }

    pub fn hash(&self, key: &[u8]) -> KeyHash {
        hash(self.secret, key)
    }

    /// Loads the slots of these keys into the CPU's cache. No load depends on another, so the misses overlap,
    /// unlike those of consecutive lookups.
    pub fn prefetch(&self, hashes: impl Iterator<Item = KeyHash>) {
        let slots = hashes.map(|hash| &self.slots[self.home(hash)]);
        std::hint::black_box(slots.fold(0, |sum, slot| sum ^ slot[0] ^ slot[2]));
    }

    /// Remembers that the newest record of a key is at `offset`. False if the table is full.
    pub fn put(&mut self, hash: KeyHash, offset: Offset) -> bool {
        if 2 * self.count >= self.slots.len() as u64 && self.slots.len() < self.slots_count_max {
            self.grow();
        }
        let slot = self.slot(hash);
        let older = offset_in(&self.slots[slot]);
        if older.is_none() {
            if self.count == self.count_max {
                return false;
            }
            self.count += 1;
        }
        self.superseded.note(older, offset);
        self.slots[slot] = [hash[0], hash[1], offset.0 as u64 + 1];
        true
    }

    /// The memory used by the occupied slots.
    pub fn size_bytes(&self) -> u64 {
        self.count * SLOT_BYTES
    }

    /// Empties the table and frees its memory.
    pub fn clear(&mut self) {
        self.slots = vec![[0; 3]];
        self.count = 0;
        self.count_max = 0;
        self.slots_count_max = 1;
        self.superseded.disable();
    }

    /// The offset of the key's newest record, if the key is in the map.
    pub fn get(&self, hash: KeyHash) -> Option<Offset> {
        offset_in(&self.slots[self.slot(hash)])
    }

    /// Whether a mapped record's key has a newer record; `None` if the caller must use [`Keys::get`].
    pub fn is_superseded(&self, offset: Offset) -> Option<bool> {
        let (word, bit) = self.superseded.bit_of(offset)?;
        Some(self.superseded.words.get(word).is_some_and(|word| word & bit != 0))
    }

    /// Disables the bitmap after a record with an offset outside its batch's range. That offset may also
    /// belong to another record that is never mapped.
    pub fn distrust_offsets(&mut self) {
        self.superseded.disable();
    }

    /// Grows the table. Slots are ordered by hash, so both tables are accessed sequentially.
    fn grow(&mut self) {
        let count = (self.slots.len() * GROWTH).min(self.slots_count_max);
        // Touches the pages now, because a zero page that is read before it is written faults twice.
        let mut slots = Vec::with_capacity(count);
        slots.resize(count, std::hint::black_box([0; 3]));
        for slot in std::mem::replace(&mut self.slots, slots).into_iter().filter(|slot| slot[2] != 0) {
            let at = self.slot([slot[0], slot[1]]);
            self.slots[at] = slot;
        }
    }

    /// The first slot to probe for a hash.
    fn home(&self, hash: KeyHash) -> usize {
        ((u128::from(hash[0]) * self.slots.len() as u128) >> 64) as usize
    }

    /// The slot of this hash, or the empty one where it belongs.
    fn slot(&self, hash: KeyHash) -> usize {
        let mut at = self.home(hash);
        loop {
            let slot = &self.slots[at];
            if slot[2] == 0 || [slot[0], slot[1]] == hash {
                return at;
            }
            at = if at + 1 == self.slots.len() { 0 } else { at + 1 };
        }
    }
}

impl Superseded {
    /// Records that the record at `offset` supersedes the one at `older`.
    fn note(&mut self, older: Option<Offset>, offset: Offset) {
        if offset <= std::mem::replace(&mut self.last, offset) {
            self.disable();
        }
        if let Some((word, bit)) = older.and_then(|older| self.bit_of(older)) {
            if word >= self.words.len() {
                self.words.reserve_exact(self.words_count_max - self.words.len());
                self.words.resize(word + 1, 0);
            }
            self.words[word] |= bit;
        }
    }

    fn disable(&mut self) {
        self.words = Vec::new();
        self.words_count_max = 0;
    }

    fn bit_of(&self, offset: Offset) -> Option<(usize, u64)> {
        let index = usize::try_from(offset.0.checked_sub(self.from.0)?).ok()?;
        (index / 64 < self.words_count_max).then_some((index / 64, 1 << (index % 64)))
    }
}

fn offset_in(slot: &Slot) -> Option<Offset> {
    slot[2].checked_sub(1).map(|offset| Offset(offset as i64))
}

/// SipHash-2-4 with 128 bits of output.
fn hash([k0, k1]: [u64; 2], bytes: &[u8]) -> [u64; 2] {
    let mut v = [
        k0 ^ 0x736f_6d65_7073_6575,
        k1 ^ 0x646f_7261_6e64_6f6d ^ 0xee,
        k0 ^ 0x6c79_6765_6e65_7261,
        k1 ^ 0x7465_6462_7974_6573,
    ];
    let mut take = |word: u64| {
        v[3] ^= word;
        round(&mut v);
        round(&mut v);
        v[0] ^= word;
    };
    let (words, rest) = bytes.as_chunks::<8>();
    words.iter().for_each(|word| take(u64::from_le_bytes(*word)));
    let mut last = [0; 8];
    last[..rest.len()].copy_from_slice(rest);
    last[7] = bytes.len() as u8;
    take(u64::from_le_bytes(last));
    v[2] ^= 0xee;
    (0..4).for_each(|_| round(&mut v));
    let first = v[0] ^ v[1] ^ v[2] ^ v[3];
    v[1] ^= 0xdd;
    (0..4).for_each(|_| round(&mut v));
    [first, v[0] ^ v[1] ^ v[2] ^ v[3]]
}

fn round(v: &mut [u64; 4]) {
    v[0] = v[0].wrapping_add(v[1]);
    v[1] = v[1].rotate_left(13) ^ v[0];
    v[0] = v[0].rotate_left(32);
    v[2] = v[2].wrapping_add(v[3]);
    v[3] = v[3].rotate_left(16) ^ v[2];
    v[0] = v[0].wrapping_add(v[3]);
    v[3] = v[3].rotate_left(21) ^ v[0];
    v[2] = v[2].wrapping_add(v[1]);
    v[1] = v[1].rotate_left(17) ^ v[2];
    v[2] = v[2].rotate_left(32);
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The first vectors of the reference implementation: key 00 to 0f, messages of none and one byte.
    #[test]
    fn the_hash_is_siphash() {
        let secret = [0x0706_0504_0302_0100, 0x0f0e_0d0c_0b0a_0908];
        assert_eq!(hash(secret, &[]), [0xe6a8_25ba_047f_81a3, 0x9302_55c7_1472_f66d]);
        assert_eq!(hash(secret, &[0]), [0x44af_996b_d8c1_87da, 0x45fc_229b_1159_7634]);
    }

    #[test]
    fn a_full_offset_map_updates_only_existing_keys() {
        let budget = KeyBudget { bytes: 100 * SLOT_BYTES, load_factor: 0.9 };
        let mut keys = Keys::new(budget, Offset(0)..Offset(i64::MAX), &mut Rng::new(1));
        let taken = (0..200).filter(|&n| keys.put(key(n), Offset(n))).count();
        assert_eq!(taken, 87, "nine tenths of the 97 slots left beside the bitmap");
        assert!(keys.put(key(3), Offset(500)));
        assert_eq!((keys.get(key(3)), keys.get(key(4))), (Some(Offset(500)), Some(Offset(4))));
        assert_eq!(keys.get(key(199)), None);
    }

    #[test]
    fn offset_map_and_bitmap_agree_after_growth() {
        let budget = KeyBudget { bytes: 1 << 20, load_factor: 0.9 };
        let mut keys = Keys::new(budget, Offset(70)..Offset(1 << 40), &mut Rng::new(1));
        let mut rng = Rng::new(2);
        // The later offsets are beyond the bitmap.
        let records: Vec<(i64, i64)> =
            (10..50_000).map(|n| (7 * n, (rng.next_u64() % 20_000) as i64)).collect();
        assert!(records.iter().all(|&(offset, n)| keys.put(key(n), Offset(offset))));
        let newest: protocol::Map<i64, i64> = records.iter().map(|&(offset, n)| (n, offset)).collect();
        for &(offset, n) in &records {
            assert_eq!(keys.get(key(n)), Some(Offset(newest[&n])));
            let has_bit = offset - 70 < (1 << 20) / 32 * 8;
            assert_eq!(keys.is_superseded(Offset(offset)), has_bit.then_some(offset < newest[&n]));
        }
        assert_eq!(keys.is_superseded(Offset(69)), None);
    }

    #[test]
    fn a_duplicate_offset_disables_the_bitmap() {
        let budget = KeyBudget { bytes: 1 << 20, load_factor: 0.9 };
        let mut keys = Keys::new(budget, Offset(0)..Offset(10), &mut Rng::new(1));
        for (n, offset) in [(1, 0), (2, 0), (1, 2)] {
            keys.put(key(n), Offset(offset));
        }
        assert_eq!((keys.is_superseded(Offset(0)), keys.get(key(2))), (None, Some(Offset(0))));
    }

    fn key(n: i64) -> KeyHash {
        hash([1, 2], &n.to_be_bytes())
    }
}
