//! What each core has recently spent its time on: a short ring of the things that took long.
//!
//! A core writes only its own ring. Any core reads it, to explain a request that waited for that core, and
//! neither waits for the other: a reader skips an entry that is being written.
//!
//! Invariant: a core records a stall before it sends the responses that the stall has delayed.

use std::net::{IpAddr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::Ordering::{Acquire, Relaxed, Release};
use std::sync::atomic::{AtomicU64, AtomicUsize};

use protocol::{ApiKey, BrokerId, Mono, PartitionIndex, Uuid};

use super::seqlock::SeqLock;
use super::slow::{DiskOperation, NAME_SIZE_MAX, Task, Work};
use super::trace::{Span, Trace};
use crate::messages::ids::{CoreId, PartitionKey};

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
    /// A turn that has not ended, and is not in an inline write.
    Unfinished,
    /// This and the following delay only the requests that need them.
    Disk(u16, DiskOperation),
    /// A transaction coordinator's check of a batch.
    Verification,
    /// Requests have waited for the creation of a log of this topic in the log dir.
    Creation(Uuid, u16),
    /// A write of the log dir's checkpoint files.
    Checkpoint(u16),
    /// The partition has waited for this follower, to commit a coordinator's records or to delete records.
    Replication(PartitionKey, BrokerId),
    /// TCP has retransmitted a response to this follower.
    Retransmission(BrokerId),
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Stall {
    pub core: CoreId,
    pub kind: StallKind,
    pub span: Span,
    /// The longest of the stalls that `span` merges. The core may have served requests between them.
    pub longest_ns: u64,
}

/// The log dir to which a shard is writing inline, as the address of its `DirActivity`; 0 for none. If the
/// write hangs, the shard cannot record that itself.
#[derive(Default)]
#[repr(align(128))]
pub struct InlineWrite(pub(crate) AtomicUsize);

pub struct StallRings(Box<[Ring]>);

struct Ring {
    count: AtomicU64,
    entries: Box<[Entry]>,
    inline_write: Arc<InlineWrite>,
}

/// The words of the kind, then the start, the end and `longest_ns`.
type Entry = SeqLock<{ WORDS_COUNT + 3 }>;

/// What the cause of a request needs to know of the node. Any thread may call it.
pub trait Cores {
    fn stalls(&self) -> &StallRings;
    /// The shard of the request's partition.
    fn owner_of(&self, trace: &Trace) -> Option<CoreId>;
    /// The names of the log dirs, and last that of the metadata log's.
    fn dir_names(&self) -> Vec<Arc<str>>;
    /// The turn that a shard has been in for far too long, if it is in one.
    fn unfinished_turn(&self, core: CoreId, now: Mono) -> Option<Stall>;
}

impl Stall {
    #[must_use]
    pub fn new(core: CoreId, kind: StallKind, span: Span) -> Self {
        Self { core, kind, span, longest_ns: span.ns() }
    }
}

impl StallRings {
    /// For the shards and the quorum's core.
    #[must_use]
    pub fn new(shards: u16) -> Self {
        let entries = || (0..ENTRIES_COUNT).map(|_| Entry::new([0; _])).collect();
        let ring = |_| Ring { count: AtomicU64::new(0), entries: entries(), inline_write: Arc::default() };
        Self((0..=shards).map(ring).collect())
    }

    pub fn shards(&self) -> impl Iterator<Item = CoreId> {
        (0..self.quorum().0).map(CoreId)
    }

    #[must_use]
    pub fn quorum(&self) -> CoreId {
        CoreId(self.0.len() as u16 - 1)
    }

    #[must_use]
    pub fn inline_write(&self, core: CoreId) -> Arc<InlineWrite> {
        Arc::clone(&self.0[usize::from(core.0)].inline_write)
    }

    /// Only `core` itself may call this.
    pub fn record(&self, core: CoreId, kind: &StallKind, span: Span) {
        let ring = &self.0[usize::from(core.0)];
        let words = encode(kind);
        let continued = ring.newest_first().take(MERGED_COUNT as usize).find_map(|entry| {
            let [known @ .., from, to, longest_ns] = entry.read()?;
            let is_continued = span.from.0 <= to.saturating_add(MERGED_GAP_NS) && known == words;
            is_continued.then_some((entry, [from, to, longest_ns]))
        });
        let count = ring.count.load(Relaxed);
        let oldest = &ring.entries[(count % ENTRIES_COUNT) as usize];
        let (entry, [from, to, longest_ns]) = continued.unwrap_or((oldest, [u64::MAX, 0, 0]));
        let times = [from.min(span.from.0), to.max(span.to.0), longest_ns.max(span.ns())];
        entry.write(words.into_iter().chain(times));
        ring.count.store(count + u64::from(continued.is_none()), Release);
    }

    /// Appends the stalls of `core` that overlap `span`.
    pub fn collect(&self, core: CoreId, span: Span, stalls: &mut Vec<Stall>) {
        let mut earlier_count = 0;
        let entries = self.0[usize::from(core.0)].newest_first().filter_map(Entry::read);
        for [words @ .., from, to, longest_ns] in entries {
            let own = Span::new(Mono(from), Mono(to));
            // Only merging puts entries out of the order of their ends.
            earlier_count = if own.to < span.from { earlier_count + 1 } else { 0 };
            if earlier_count > MERGED_COUNT {
                return;
            }
            if own.within(span).ns() > 0 {
                stalls.push(Stall { core, kind: decode(&words), span: own, longest_ns });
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
        StallKind::Busy(Work::Client { id, address, api }) => {
            let bits = match address.ip() {
                IpAddr::V4(ip) => ip.to_ipv6_mapped().to_bits(),
                IpAddr::V6(ip) => ip.to_bits(),
            };
            words[1] = (bits >> 64) as u64;
            words[2] = bits as u64;
            for (index, byte) in id.bytes().take(NAME_SIZE_MAX).enumerate() {
                words[3 + index / 8] |= u64::from(byte) << (index % 8 * 8);
            }
            let key = api.map_or(-1, ApiKey::code).cast_unsigned();
            (5, address.port(), usize::from(key) << 16 | id.len().min(NAME_SIZE_MAX))
        }
        StallKind::Unfinished => (6, 0, 0),
        StallKind::Checkpoint(dir) => (7, *dir, 0),
        StallKind::Replication(key, follower) => {
            let bits = u128::from_be_bytes(key.topic.0);
            words[1] = (bits >> 64) as u64;
            words[2] = bits as u64;
            words[3] = key.partition.0 as u64;
            words[4] = follower.0 as u64;
            (8, 0, 0)
        }
        StallKind::Retransmission(follower) => (9, 0, follower.0 as u32 as usize),
        StallKind::Creation(topic, dir) => {
            let bits = u128::from_be_bytes(topic.0);
            words[1] = (bits >> 64) as u64;
            words[2] = bits as u64;
            (10, *dir, 0)
        }
    };
    words[0] = tag | u64::from(number) << 16 | (index as u64) << 32;
    words
}

fn decode(words: &[u64; WORDS_COUNT]) -> StallKind {
    let number = (words[0] >> 16) as u16;
    let index = (words[0] >> 32) as usize;
    let bits = u128::from(words[1]) << 64 | u128::from(words[2]);
    match words[0] as u16 {
        0 => StallKind::Host,
        1 => StallKind::Verification,
        2 => StallKind::Blocked(number),
        3 => StallKind::Disk(number, DiskOperation::ALL[index]),
        4 => StallKind::Busy(Work::Task(Task::ALL[index])),
        6 => StallKind::Unfinished,
        7 => StallKind::Checkpoint(number),
        8 => StallKind::Replication(
            PartitionKey { topic: Uuid(bits.to_be_bytes()), partition: PartitionIndex(words[3] as i32) },
            BrokerId(words[4] as i32),
        ),
        9 => StallKind::Retransmission(BrokerId(index as i32)),
        10 => StallKind::Creation(Uuid(bits.to_be_bytes()), number),
        _ => {
            let ip = Ipv6Addr::from_bits(bits).to_canonical();
            let id: Vec<u8> =
                words[3..].iter().flat_map(|word| word.to_le_bytes()).take(index & 0xffff).collect();
            let api = ApiKey::try_from((index >> 16) as i16).ok();
            let id = String::from_utf8_lossy(&id).into();
            StallKind::Busy(Work::Client { id, address: SocketAddr::new(ip, number), api })
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ms(from: i64, to: i64) -> Span {
        Span::new(Mono(0).after_ms(from), Mono(0).after_ms(to))
    }

    fn found(stalls: &StallRings, span: Span) -> Vec<(StallKind, Span)> {
        let mut found = Vec::new();
        stalls.collect(CoreId(1), span, &mut found);
        found.into_iter().rev().map(|stall| (stall.kind, stall.span)).collect()
    }

    #[test]
    fn every_kind_of_stall_is_read_as_it_was_recorded() {
        let client = |id: &str, address: &str, api| {
            StallKind::Busy(Work::Client {
                id: id.into(),
                address: address.parse().expect("an address"),
                api,
            })
        };
        let kinds = [
            StallKind::Host,
            StallKind::Verification,
            StallKind::Unfinished,
            StallKind::Checkpoint(2),
            StallKind::Creation(Uuid(*b"0123456789abcdef"), 3),
            StallKind::Retransmission(BrokerId(i32::MAX)),
            StallKind::Replication(
                PartitionKey { topic: Uuid(*b"0123456789abcdef"), partition: PartitionIndex(49) },
                BrokerId(i32::MAX),
            ),
            StallKind::Blocked(u16::MAX),
            StallKind::Disk(3, DiskOperation::Read),
            StallKind::Busy(Work::Task(Task::Reports)),
            client("", "10.0.0.7:65535", None),
            client(&"é".repeat(NAME_SIZE_MAX / 2), "[2001:db8::1]:9", Some(ApiKey::Metadata)),
        ];
        let stalls = StallRings::new(1);
        kinds.iter().for_each(|kind| stalls.record(CoreId(1), kind, ms(1, 5)));
        assert_eq!(found(&stalls, ms(0, 9)), kinds.map(|kind| (kind, ms(1, 5))));
        assert_eq!(found(&stalls, ms(5, 9)), []);
    }

    #[test]
    fn lasting_stall_takes_one_entry_and_old_entries_are_overwritten() {
        let stalls = StallRings::new(1);
        (0..1000).for_each(|at| stalls.record(CoreId(1), &StallKind::Host, ms(at * 3, at * 3 + 2)));
        assert_eq!(found(&stalls, ms(0, 9000)), [(StallKind::Host, ms(0, 2999))]);
        (400..600).for_each(|at| stalls.record(CoreId(1), &StallKind::Host, ms(at * 10, at * 10 + 2)));
        assert_eq!(found(&stalls, ms(0, 9000)).len(), ENTRIES_COUNT as usize);
    }
}
