//! What each core has recently spent its time on: a short ring of the things that took long.
//!
//! A core writes only its own ring. Any core reads it, to explain a request that waited for that core, and
//! neither waits for the other: a reader skips an entry that is being written.
//!
//! Invariant: a core records a stall before it sends the responses that the stall has delayed.

use std::net::{IpAddr, Ipv6Addr, SocketAddr};
use std::sync::atomic::Ordering::{Acquire, Relaxed, Release};
use std::sync::atomic::{AtomicU64, fence};

use protocol::Mono;

use crate::messages::ids::CoreId;
use crate::messages::slow::{DiskOperation, NAME_SIZE_MAX, Task, Work};
use crate::messages::trace::Span;

const ENTRIES_COUNT: u64 = 128;
/// A stall extends one of this many newest entries if that is of the same kind and ended at most
/// `MERGED_GAP_NS` earlier, so a lasting problem takes few entries.
const MERGED_COUNT: u64 = 4;
const MERGED_GAP_NS: u64 = 1_000_000;
/// The kind with its numbers, a client's address, and its id.
const WORDS_COUNT: usize = 3 + NAME_SIZE_MAX / 8;

/// A log dir is an index into `log.dirs`, or any greater number for the directory of the metadata log.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum StallKind {
    /// An inline write to the log dir.
    Blocked(u16),
    Busy(Work),
    Host,
    /// This and the following delay only the requests that need them.
    Disk(u16, DiskOperation),
    /// A transaction coordinator's check of a batch.
    Verification,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Stall {
    pub core: CoreId,
    pub kind: StallKind,
    pub span: Span,
    /// The start of the last of the stalls that `span` merges.
    pub last_from: Mono,
}

pub struct Stalls(Box<[Ring]>);

struct Ring {
    count: AtomicU64,
    entries: Box<[Entry]>,
}

#[derive(Default)]
struct Entry {
    /// Odd while the entry is being written.
    version: AtomicU64,
    from: AtomicU64,
    last_from: AtomicU64,
    to: AtomicU64,
    kind: [AtomicU64; WORDS_COUNT],
}

impl Stalls {
    /// For the shards and the quorum's core.
    #[must_use]
    pub fn new(shards: u16) -> Self {
        let entries = || (0..ENTRIES_COUNT).map(|_| Entry::default()).collect();
        Self((0..=shards).map(|_| Ring { count: AtomicU64::new(0), entries: entries() }).collect())
    }

    /// Only `core` itself may call this.
    pub fn record(&self, core: CoreId, kind: &StallKind, span: Span) {
        let (ring, words) = (&self.0[usize::from(core.0)], encode(kind));
        let continued = ring.newest_first().take(MERGED_COUNT as usize).find(|entry| {
            span.from.0 <= entry.to.load(Relaxed).saturating_add(MERGED_GAP_NS)
                && entry.kind.iter().map(|word| word.load(Relaxed)).eq(words)
        });
        let count = ring.count.load(Relaxed);
        let entry = continued.unwrap_or(&ring.entries[(count % ENTRIES_COUNT) as usize]);
        entry.version.fetch_add(1, Relaxed);
        fence(Release);
        entry.last_from.store(span.from.0, Relaxed);
        if continued.is_some() {
            entry.to.fetch_max(span.to.0, Relaxed);
            entry.from.fetch_min(span.from.0, Relaxed);
        } else {
            entry.from.store(span.from.0, Relaxed);
            entry.to.store(span.to.0, Relaxed);
            entry.kind.iter().zip(words).for_each(|(word, value)| word.store(value, Relaxed));
        }
        entry.version.fetch_add(1, Release);
        ring.count.store(count + u64::from(continued.is_none()), Release);
    }

    /// Appends the stalls of `core` that overlap `span`.
    pub fn collect(&self, core: CoreId, span: Span, stalls: &mut Vec<Stall>) {
        let mut earlier_count = 0;
        for entry in self.0[usize::from(core.0)].newest_first() {
            let version = entry.version.load(Acquire);
            let own = Span::new(Mono(entry.from.load(Relaxed)), Mono(entry.to.load(Relaxed)));
            // Only merging puts entries out of the order of their ends.
            earlier_count = if own.to < span.from { earlier_count + 1 } else { 0 };
            if earlier_count > MERGED_COUNT {
                return;
            }
            if own.within(span).ns() == 0 {
                continue;
            }
            let last_from = Mono(entry.last_from.load(Relaxed));
            let words = std::array::from_fn(|index| entry.kind[index].load(Relaxed));
            fence(Acquire);
            if version.is_multiple_of(2) && entry.version.load(Relaxed) == version {
                stalls.push(Stall { core, kind: decode(&words), span: own, last_from });
            }
        }
    }
}

impl Ring {
    fn newest_first(&self) -> impl Iterator<Item = &Entry> {
        let count = self.count.load(Acquire);
        let numbers = (count.saturating_sub(ENTRIES_COUNT)..count).rev();
        numbers.map(|number| &self.entries[(number % ENTRIES_COUNT) as usize])
    }
}

fn encode(kind: &StallKind) -> [u64; WORDS_COUNT] {
    let mut words = [0; WORDS_COUNT];
    let (tag, number, index) = match kind {
        StallKind::Host => (0, 0, 0),
        StallKind::Verification => (1, 0, 0),
        StallKind::Blocked(dir) => (2, *dir, 0),
        StallKind::Disk(dir, operation) => (3, *dir, *operation as usize),
        StallKind::Busy(Work::Task(task)) => (4, 0, *task as usize),
        StallKind::Busy(Work::Client { id, address }) => {
            let bits = match address.ip() {
                IpAddr::V4(ip) => ip.to_ipv6_mapped().to_bits(),
                IpAddr::V6(ip) => ip.to_bits(),
            };
            (words[1], words[2]) = ((bits >> 64) as u64, bits as u64);
            for (index, byte) in id.bytes().take(NAME_SIZE_MAX).enumerate() {
                words[3 + index / 8] |= u64::from(byte) << (index % 8 * 8);
            }
            (5, address.port(), id.len().min(NAME_SIZE_MAX))
        }
    };
    words[0] = tag | u64::from(number) << 16 | (index as u64) << 32;
    words
}

fn decode(words: &[u64; WORDS_COUNT]) -> StallKind {
    let (number, index) = ((words[0] >> 16) as u16, (words[0] >> 32) as usize);
    match words[0] as u16 {
        0 => StallKind::Host,
        1 => StallKind::Verification,
        2 => StallKind::Blocked(number),
        3 => StallKind::Disk(number, DiskOperation::ALL[index]),
        4 => StallKind::Busy(Work::Task(Task::ALL[index])),
        _ => {
            let ip = Ipv6Addr::from_bits(u128::from(words[1]) << 64 | u128::from(words[2])).to_canonical();
            let id: Vec<u8> = words[3..].iter().flat_map(|word| word.to_le_bytes()).take(index).collect();
            let id = String::from_utf8_lossy(&id).into();
            StallKind::Busy(Work::Client { id, address: SocketAddr::new(ip, number) })
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ms(from: i64, to: i64) -> Span {
        Span::new(Mono(0).after_ms(from), Mono(0).after_ms(to))
    }

    fn found(stalls: &Stalls, span: Span) -> Vec<(StallKind, Span)> {
        let mut found = Vec::new();
        stalls.collect(CoreId(1), span, &mut found);
        found.into_iter().rev().map(|stall| (stall.kind, stall.span)).collect()
    }

    #[test]
    fn every_kind_of_stall_is_read_as_it_was_recorded() {
        let client = |id: &str, address: &str| {
            StallKind::Busy(Work::Client { id: id.into(), address: address.parse().expect("an address") })
        };
        let kinds = [
            StallKind::Host,
            StallKind::Verification,
            StallKind::Blocked(u16::MAX),
            StallKind::Disk(3, DiskOperation::Read),
            StallKind::Busy(Work::Task(Task::Reports)),
            client("", "10.0.0.7:65535"),
            client(&"é".repeat(NAME_SIZE_MAX / 2), "[2001:db8::1]:9"),
        ];
        let stalls = Stalls::new(1);
        kinds.iter().for_each(|kind| stalls.record(CoreId(1), kind, ms(1, 5)));
        assert_eq!(found(&stalls, ms(0, 9)), kinds.map(|kind| (kind, ms(1, 5))));
        assert_eq!(found(&stalls, ms(5, 9)), []);
    }

    #[test]
    fn lasting_stall_takes_one_entry_and_old_entries_are_overwritten() {
        let stalls = Stalls::new(1);
        (0..1000).for_each(|at| stalls.record(CoreId(1), &StallKind::Host, ms(at * 3, at * 3 + 2)));
        assert_eq!(found(&stalls, ms(0, 9000)), [(StallKind::Host, ms(0, 2999))]);
        (400..600).for_each(|at| stalls.record(CoreId(1), &StallKind::Host, ms(at * 10, at * 10 + 2)));
        assert_eq!(found(&stalls, ms(0, 9000)).len(), ENTRIES_COUNT as usize);
    }
}
