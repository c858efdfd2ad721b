//! The store's memory: manifests, indexes and decoded blocks of segments, the least recently used evicted first.
//!
//! A load is a task of its own, so it finishes even if no request waits for it any more, and concurrent requests share it. A failure
//! is passed to the waiting requests and is not cached.
//!
//! Invariants:
//! - Entries, loads in flight and the parts of uploads together stay within the capacity. A single load that is larger runs alone.
//! - Blocks that unsent responses refer to take an eighth of the capacity at most, and entries are evicted to make up for them.

use std::any::Any;
use std::collections::{BTreeMap, HashMap};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use bytes::Bytes;
use protocol::{PartitionIndex, Uuid};
use storage::store::{IndexKind, StoredSegment};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};

use crate::failure::{Failure, Outcome};
use crate::lock;
use crate::monitor::Metrics;

/// The bookkeeping of an entry.
const ENTRY_BYTES: usize = 1024;
/// Each holds a connection or a thread.
const LOADS_COUNT_MAX: usize = 128;

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub enum Part {
    Format,
    Index(IndexKind),
    Aborted,
    Block(u32),
}

/// More than the id, which faulty metadata may give to two segments.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct SegmentKey {
    id: Uuid,
    topic_id: Uuid,
    partition: PartitionIndex,
    size_bytes: u32,
}

impl From<&StoredSegment> for SegmentKey {
    fn from(&StoredSegment { id, topic_id, partition, size_bytes, .. }: &StoredSegment) -> Self {
        Self { id, topic_id, partition, size_bytes }
    }
}

/// The part determines the type of the value.
pub type Key = (SegmentKey, Part);

type Value = Arc<dyn Any + Send + Sync>;
type Pending = watch::Receiver<Option<Outcome<Value>>>;

pub enum Entry<T> {
    Ready(Arc<T>),
    /// This look-up started the load.
    Started(Pending),
    Loading(Pending),
}

impl<T: Send + Sync + 'static> Entry<T> {
    pub fn is_ready(&self) -> bool {
        matches!(self, Self::Ready(_))
    }

    pub async fn value(self) -> Outcome<Arc<T>> {
        let mut pending = match self {
            Self::Ready(value) => return Ok(value),
            Self::Started(pending) | Self::Loading(pending) => pending,
        };
        let outcome = pending.wait_for(Option::is_some).await.ok().and_then(|outcome| outcome.clone());
        outcome.unwrap_or_else(|| Err(Failure::stopping())).map(typed)
    }
}

fn typed<T: Send + Sync + 'static>(value: Value) -> Arc<T> {
    value.downcast().expect("a part has one type")
}

/// A semaphore over bytes, first come first served.
pub struct Allowance {
    kibibytes: Arc<Semaphore>,
    total_kibibytes: usize,
}

impl Allowance {
    pub fn new(bytes: usize) -> Self {
        let total_kibibytes = bytes.div_ceil(1024);
        Self { kibibytes: Arc::new(Semaphore::new(total_kibibytes)), total_kibibytes }
    }

    /// A request for more than the total waits for all of it.
    pub async fn take(&self, bytes: usize) -> OwnedSemaphorePermit {
        let count = bytes.div_ceil(1024).min(self.total_kibibytes) as u32;
        Arc::clone(&self.kibibytes).acquire_many_owned(count).await.expect("it is never closed")
    }
}

pub struct Cache {
    pub capacity: usize,
    state: Mutex<State>,
    room: Allowance,
    loads: Semaphore,
    /// The sizes of the blocks of all [`PinnedSlice`]s. A shard drops those, so this is not under the lock.
    pinned_bytes: Arc<AtomicUsize>,
    metrics: Arc<Metrics>,
}

#[derive(Default)]
struct State {
    pending: HashMap<Key, Pending>,
    /// The memory of all pending loads, reserved or not.
    pending_bytes: usize,
    ready: HashMap<Key, Stored>,
    ready_bytes: usize,
    /// The keys of `ready` by their last use.
    order: BTreeMap<u64, Key>,
    uses_count: u64,
    reserved_bytes: usize,
}

struct Stored {
    value: Value,
    bytes: usize,
    /// Its key in `order`.
    rank: u64,
    loaded_at: Instant,
    used_at: Instant,
}

/// Records of a response, which keep their whole block in memory until the response is sent.
struct PinnedSlice {
    slice: Bytes,
    block_len: usize,
    pinned_bytes: Arc<AtomicUsize>,
}

impl AsRef<[u8]> for PinnedSlice {
    fn as_ref(&self) -> &[u8] {
        &self.slice
    }
}

impl Drop for PinnedSlice {
    fn drop(&mut self) {
        self.pinned_bytes.fetch_sub(self.block_len, Ordering::Relaxed);
    }
}

/// Memory that counts against the capacity until this is dropped.
pub struct Reservation {
    cache: Arc<Cache>,
    bytes: usize,
    _permit: OwnedSemaphorePermit,
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.cache.change(|state| state.reserved_bytes -= self.bytes);
    }
}

impl Cache {
    pub fn new(capacity: usize, metrics: Arc<Metrics>) -> Arc<Self> {
        let (room, loads) = (Allowance::new(capacity), Semaphore::new(LOADS_COUNT_MAX));
        Arc::new(Self {
            capacity,
            state: Mutex::default(),
            room,
            loads,
            pinned_bytes: Arc::default(),
            metrics,
        })
    }

    /// `load` needs `bytes` while it runs, and returns the value with the bytes that it keeps. It must not use the cache.
    pub fn get<T, F>(self: &Arc<Self>, key: Key, bytes: usize, load: impl FnOnce() -> F) -> Entry<T>
    where
        T: Send + Sync + 'static,
        F: Future<Output = Outcome<(T, usize)>> + Send + 'static,
    {
        let (sender, pending) = {
            let mut state = lock(&self.state);
            if let Some(value) = state.touch(key) {
                return Entry::Ready(typed(value));
            }
            if let Some(pending) = state.pending.get(&key) {
                return Entry::Loading(pending.clone());
            }
            let (sender, pending) = watch::channel(None);
            state.pending.insert(key, pending.clone());
            state.pending_bytes += bytes;
            (sender, pending)
        };
        let (cache, load) = (Arc::clone(self), load());
        tokio::spawn(async move {
            let _slot = cache.loads.acquire().await;
            let mut reservation = cache.reserve(bytes).await;
            let outcome = load.await.map(|(value, kept_bytes)| (Arc::new(value) as Value, kept_bytes));
            cache.change(|state| {
                state.pending.remove(&key);
                state.pending_bytes -= bytes;
                state.reserved_bytes -= std::mem::take(&mut reservation.bytes);
                if let Ok((value, kept_bytes)) = &outcome {
                    state.insert(key, Arc::clone(value), kept_bytes + ENTRY_BYTES);
                }
            });
            sender.send_replace(Some(outcome.map(|(value, _)| value)));
        });
        Entry::Started(pending)
    }

    pub async fn reserve(self: &Arc<Self>, bytes: usize) -> Reservation {
        let permit = self.room.take(bytes).await;
        self.change(|state| state.reserved_bytes += bytes);
        Reservation { cache: Arc::clone(self), bytes, _permit: permit }
    }

    /// Counts the block of `slice` until the result is dropped. `None` if too many are pinned: the caller copies the slice.
    pub fn pin(&self, slice: &Bytes, block_len: usize) -> Option<Bytes> {
        let before = self.pinned_bytes.fetch_add(block_len, Ordering::Relaxed);
        let pinned =
            PinnedSlice { slice: slice.clone(), block_len, pinned_bytes: Arc::clone(&self.pinned_bytes) };
        (before + block_len <= self.capacity / 8).then(|| {
            self.change(|_| ());
            Bytes::from_owner(pinned)
        })
    }

    /// Read-ahead leaves half of the memory and of the loads to readers that wait.
    pub fn has_room_ahead(&self, bytes: usize) -> bool {
        let state = lock(&self.state);
        state.pending_bytes + bytes <= self.capacity / 2 && state.pending.len() < LOADS_COUNT_MAX / 2
    }

    pub fn remove(&self, key: Key) {
        drop(self.change(|state| state.remove(key)));
    }

    /// Evicts the entries of a segment that were loaded at least `age` ago.
    pub fn remove_segment(&self, id: Uuid, age: Duration) {
        self.remove_all(|key, stored| key.0.id == id && stored.loaded_at.elapsed() >= age);
    }

    /// Returns whether the cache is empty.
    pub fn remove_idle(&self, idle: Duration) -> bool {
        self.remove_all(|_, stored| stored.used_at.elapsed() >= idle);
        let state = lock(&self.state);
        state.ready_bytes + state.reserved_bytes == 0
    }

    fn remove_all(&self, is_removed: impl Fn(&Key, &Stored) -> bool) {
        drop(self.change(|state| {
            let keys =
                state.ready.iter().filter(|(key, stored)| is_removed(key, stored)).map(|(key, _)| *key);
            keys.collect::<Vec<_>>().into_iter().map(|key| state.remove(key)).collect::<Vec<_>>()
        }));
    }

    /// Restores the invariant after `change`. Values are freed outside the lock.
    fn change<T>(&self, change: impl FnOnce(&mut State) -> T) -> T {
        let mut evicted = Vec::new();
        let mut state = lock(&self.state);
        let result = change(&mut state);
        // The newest entry stays, so that one larger than the capacity is not loaded again for every read.
        while state.ready_bytes + state.reserved_bytes + self.pinned_bytes.load(Ordering::Relaxed)
            > self.capacity
            && state.order.len() > usize::from(state.reserved_bytes == 0)
            && let Some((_, key)) = state.order.pop_first()
        {
            evicted.push(state.remove(key));
        }
        self.metrics.cache_bytes.store((state.ready_bytes + state.reserved_bytes) as u64, Ordering::Relaxed);
        drop(state);
        result
    }
}

impl State {
    fn touch(&mut self, key: Key) -> Option<Value> {
        let stored = self.ready.get_mut(&key)?;
        self.order.remove(&stored.rank);
        self.uses_count += 1;
        (stored.rank, stored.used_at) = (self.uses_count, Instant::now());
        self.order.insert(stored.rank, key);
        Some(Arc::clone(&stored.value))
    }

    fn insert(&mut self, key: Key, value: Value, bytes: usize) {
        self.uses_count += 1;
        let (rank, now) = (self.uses_count, Instant::now());
        self.order.insert(rank, key);
        self.ready_bytes += bytes;
        let before = self.ready.insert(key, Stored { value, bytes, rank, loaded_at: now, used_at: now });
        assert!(before.is_none(), "a key is loaded once at a time");
    }

    fn remove(&mut self, key: Key) -> Option<Value> {
        let stored = self.ready.remove(&key)?;
        self.order.remove(&stored.rank);
        self.ready_bytes -= stored.bytes;
        Some(stored.value)
    }
}
