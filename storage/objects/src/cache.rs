//! The store's memory: manifests, indexes and decoded blocks of segments, the least recently used evicted
//! first.
//!
//! A load is a task of its own, so it outlives the fetch that started it, and concurrent requests share it.
//! It holds no memory between its attempts, and starts none once its readers have stopped retrying. A failure
//! is passed to the waiting requests and is not cached.
//!
//! A loaded entry is *leased* until its reader has read past it, and at most for a few times the duration of
//! its download. Further loads wait for leased memory. So if there are more readers than the cache can hold,
//! they take turns instead of evicting each other's entries.
//!
//! Invariants:
//! - Entries, loads in flight and the parts of uploads together stay within the capacity. A single load that
//!   is larger runs alone.
//! - Blocks that unsent responses refer to take an eighth of the capacity at most, and entries are evicted to
//!   make up for them.

use std::any::Any;
use std::collections::{BTreeMap, HashMap};
use std::pin::pin;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use bytes::Bytes;
use protocol::{PartitionIndex, Uuid};
use storage::store::{IndexKind, StoreError, StoredSegment};
use tokio::sync::{OwnedSemaphorePermit, watch};
use tokio::time::{sleep, timeout};

use crate::admission::{Admission, Grant, Lease, Request};
use crate::backend::{Backend, Retries, Timeouts};
use crate::failure::{Failure, Outcome};
use crate::lock;
use crate::monitor::{Metrics, add};

/// The memory overhead that is charged for each cache entry.
const ENTRY_BYTES: usize = 1024;
/// The most loads that may be queued, running or backing off.
const LOADS_COUNT_MAX: usize = 32_768;
/// A load starts no further attempt once no request has needed it for this long.
const LOAD_IDLE: Duration = Duration::from_secs(5);
/// A lease lasts this many times the duration of its download, so that an entry that is cheap to reload does
/// not delay other loads.
const LEASE_FACTOR: u32 = 4;
const LEASE_MAX: Duration = Duration::from_secs(5);

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub enum Part {
    Format,
    Index(IndexKind),
    Aborted,
    Block(u32),
    /// A byte range of the log that crosses a block boundary (see `read`).
    Span(u32, u32),
    /// The batches from this position on, for a sequential reader of a folder (see `run`).
    Run(u32),
    /// The list of the segment's most recently requested spans.
    Spans,
    /// Marks a segment that was evicted because of a corrupt batch.
    Reloaded,
}

/// Identifies a segment in the cache. The segment id alone is not enough, because faulty metadata may give
/// two segments the same id.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct SegmentKey {
    id: Uuid,
    pub topic_id: Uuid,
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
    Rejected,
}

impl<T: Send + Sync + 'static> Entry<T> {
    pub fn is_ready(&self) -> bool {
        matches!(self, Self::Ready(_))
    }

    pub async fn value(self) -> Outcome<Arc<T>> {
        let mut pending = match self {
            Self::Ready(value) => return Ok(value),
            Self::Started(pending) | Self::Loading(pending) => pending,
            Self::Rejected => return Err(Failure::new(StoreError::Throttled, "too many loads are pending")),
        };
        let outcome = pending.wait_for(Option::is_some).await.ok().and_then(|outcome| outcome.clone());
        outcome.unwrap_or_else(|| Err(Failure::stopping())).map(typed)
    }
}

fn typed<T: Send + Sync + 'static>(value: Value) -> Arc<T> {
    value.downcast().expect("a part has one type")
}

pub struct Cache {
    pub capacity: usize,
    state: Mutex<State>,
    pub admission: Admission,
    timeouts: Timeouts,
    /// The total size of the blocks that [`PinnedSlice`]s hold. It is an atomic outside the lock, because
    /// shards drop those slices.
    pinned_bytes: Arc<AtomicUsize>,
    metrics: Arc<Metrics>,
}

#[derive(Default)]
struct State {
    pending: HashMap<Key, Load>,
    ready: HashMap<Key, Stored>,
    /// For each [`Class`], the keys of `ready` by their last use.
    orders: [BTreeMap<u64, Key>; 3],
    class_bytes: [usize; 3],
    uses_count: u64,
    reserved_bytes: usize,
}

struct Load {
    result: watch::Sender<Option<Outcome<Value>>>,
    requested_at: Instant,
}

#[derive(Clone, Copy)]
enum Class {
    Block,
    Leased,
    /// Manifests and indexes.
    Small,
}

struct Stored {
    value: Value,
    bytes: usize,
    /// The entry's position in the LRU order: its key in `orders`.
    rank: u64,
    lease: Option<Lease>,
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
    pub fn new(capacity: usize, backend: &Backend, metrics: Arc<Metrics>) -> Arc<Self> {
        Arc::new(Self {
            capacity,
            state: Mutex::default(),
            admission: Admission::new(capacity, !backend.is_folder()),
            timeouts: backend.timeouts,
            pinned_bytes: Arc::default(),
            metrics,
        })
    }

    /// Looks an entry up, and starts to load it if necessary. `prepare` returns a function that performs one
    /// load attempt. That function needs `bytes` of memory while it runs, returns the value and its retained
    /// size, and must not use the cache.
    pub fn get<T, A, F>(self: &Arc<Self>, key: Key, bytes: usize, prepare: impl FnOnce() -> A) -> Entry<T>
    where
        T: Send + Sync + 'static,
        A: Fn() -> F + Send + Sync + 'static,
        F: Future<Output = Outcome<(T, usize)>> + Send + 'static,
    {
        let pending = {
            let mut state = lock(&self.state);
            if let Some(value) = state.touch(key) {
                return Entry::Ready(typed(value));
            }
            if let Some(load) = state.pending.get_mut(&key) {
                load.requested_at = Instant::now();
                return Entry::Loading(load.result.subscribe());
            }
            if state.pending.len() >= LOADS_COUNT_MAX {
                add(&self.metrics.rejected, 1);
                return Entry::Rejected;
            }
            let (result, pending) = watch::channel(None);
            state.pending.insert(key, Load { result, requested_at: Instant::now() });
            pending
        };
        tokio::spawn(Arc::clone(self).load(key, bytes, self.admission.request(key.0, bytes), prepare()));
        Entry::Started(pending)
    }

    /// Whether the entry is cached or being loaded.
    pub fn contains(&self, key: Key) -> bool {
        let state = lock(&self.state);
        state.ready.contains_key(&key) || state.pending.contains_key(&key)
    }

    /// Returns the entry if it is cached, without starting a load.
    pub fn find<T: Send + Sync + 'static>(&self, key: Key) -> Option<Arc<T>> {
        lock(&self.state).touch(key).map(typed)
    }

    /// Inserts a value that is computed locally instead of being loaded from the store.
    pub fn put<T: Send + Sync + 'static>(&self, key: Key, value: T, bytes: usize) {
        drop(self.change(|state| (state.remove(key), state.insert(key, Arc::new(value), bytes, None))));
    }

    /// Lets other loads have the entry's memory.
    pub fn end_lease(&self, key: Key) {
        lock(&self.state).end_lease(key);
    }

    pub async fn reserve(self: &Arc<Self>, bytes: usize) -> Reservation {
        let permit = self.admission.room.take(bytes).await;
        self.change(|state| state.reserved_bytes += bytes);
        Reservation { cache: Arc::clone(self), bytes, _permit: permit }
    }

    /// Pins the block of `slice`, which counts against the capacity until the result is dropped. Returns
    /// `None` if too many blocks are pinned; the caller then copies the slice.
    pub fn pin(&self, slice: &Bytes, block_len: usize) -> Option<Bytes> {
        let before = self.pinned_bytes.fetch_add(block_len, Ordering::Relaxed);
        let pinned =
            PinnedSlice { slice: slice.clone(), block_len, pinned_bytes: Arc::clone(&self.pinned_bytes) };
        (before + block_len <= self.capacity / 8).then(|| {
            self.change(|_| ());
            Bytes::from_owner(pinned)
        })
    }

    pub fn remove(&self, key: Key) {
        drop(self.change(|state| state.remove(key)));
    }

    /// Evicts the entries of a segment that were loaded at least `age` ago.
    pub fn remove_segment(&self, id: Uuid, age: Duration) {
        self.remove_all(|key, stored| key.0.id == id && stored.loaded_at.elapsed() >= age);
    }

    /// Evicts a segment with a corrupt batch, so that a retry downloads it again. Does nothing while the
    /// `Part::Reloaded` marker of a previous call is still cached.
    pub fn maybe_reload(&self, segment: SegmentKey) {
        if !self.contains((segment, Part::Reloaded)) {
            self.remove_segment(segment.id, Duration::ZERO);
            self.put((segment, Part::Reloaded), (), 0);
        }
    }

    /// Evicts the entries that have been unused for `idle`. Returns whether the cache is now empty.
    pub fn remove_idle(&self, idle: Duration) -> bool {
        self.remove_all(|_, stored| stored.used_at.elapsed() >= idle);
        self.admission.remove_idle();
        lock(&self.state).used_bytes() == 0
    }

    async fn load<T, F>(
        self: Arc<Self>,
        key: Key,
        bytes: usize,
        mut request: Request,
        attempt: impl Fn() -> F,
    ) where
        T: Send + Sync + 'static,
        F: Future<Output = Outcome<(T, usize)>>,
    {
        let mut retries = None;
        while let Some(mut grant) = self.admit(key, request).await {
            let began = Instant::now();
            let retries = retries.get_or_insert_with(|| Retries::new(self.timeouts));
            self.change(|state| state.reserved_bytes += bytes);
            let outcome = self.admission.run(&mut grant, Box::pin(attempt())).await;
            self.change(|state| state.reserved_bytes -= bytes);
            let delay = match outcome {
                Some(Ok((value, kept_bytes))) => {
                    let lease = grant.into_lease(kept_bytes + ENTRY_BYTES);
                    return self.complete(key, Arc::new(value), kept_bytes, lease, began.elapsed());
                }
                Some(Err(failure)) => retries.backoff_after(failure),
                None => Ok(Duration::ZERO),
            };
            drop(grant);
            match delay {
                Ok(delay) => sleep(delay).await,
                Err(failure) => return lock(&self.state).respond(key, Err(failure)),
            }
            request = self.admission.request(key.0, bytes);
        }
    }

    /// Waits until the download is admitted. If no request needs the load any more, removes it and returns
    /// `None`.
    async fn admit(&self, key: Key, request: Request) -> Option<Grant> {
        let mut admitted = pin!(self.admission.admit(request));
        loop {
            let grant = timeout(LOAD_IDLE, &mut admitted).await.ok();
            let mut state = lock(&self.state);
            let load = &state.pending[&key];
            if load.result.is_closed() && load.requested_at.elapsed() >= LOAD_IDLE {
                state.pending.remove(&key);
                return None;
            }
            if grant.is_some() {
                return grant;
            }
        }
    }

    fn complete(
        self: Arc<Self>,
        key: Key,
        value: Value,
        bytes: usize,
        lease: Lease,
        download_time: Duration,
    ) {
        let loaded_at = self.change(|state| {
            state.respond(key, Ok(Arc::clone(&value)));
            state.insert(key, value, bytes, Some(lease))
        });
        tokio::spawn(async move {
            sleep((download_time * LEASE_FACTOR).min(LEASE_MAX)).await;
            let mut state = lock(&self.state);
            if state.ready.get(&key).is_some_and(|stored| stored.loaded_at == loaded_at) {
                state.end_lease(key);
            }
        });
    }

    fn remove_all(&self, is_removed: impl Fn(&Key, &Stored) -> bool) {
        drop(self.change(|state| {
            let keys =
                state.ready.iter().filter(|(key, stored)| is_removed(key, stored)).map(|(key, _)| *key);
            keys.collect::<Vec<_>>().into_iter().map(|key| state.remove(key)).collect::<Vec<_>>()
        }));
    }

    /// Applies `change`, then evicts entries to stay within the capacity. Evicted values are freed outside
    /// the lock.
    fn change<T>(&self, change: impl FnOnce(&mut State) -> T) -> T {
        let mut evicted = Vec::new();
        let mut state = lock(&self.state);
        let result = change(&mut state);
        while state.used_bytes() + self.pinned_bytes.load(Ordering::Relaxed) > self.capacity
            && let Some(key) = state.next_to_evict(self.capacity / 8)
        {
            evicted.push(state.remove(key));
        }
        self.metrics.cache_bytes.store(state.used_bytes() as u64, Ordering::Relaxed);
        drop(state);
        result
    }
}

impl State {
    fn respond(&mut self, key: Key, outcome: Outcome<Value>) {
        self.pending
            .remove(&key)
            .expect("only its own task removes a load")
            .result
            .send_replace(Some(outcome));
    }

    fn touch(&mut self, key: Key) -> Option<Value> {
        let stored = self.ready.get_mut(&key)?;
        let order = &mut self.orders[stored.class(key) as usize];
        order.remove(&stored.rank);
        self.uses_count += 1;
        stored.rank = self.uses_count;
        stored.used_at = Instant::now();
        order.insert(stored.rank, key);
        Some(Arc::clone(&stored.value))
    }

    /// Returns the entry's `loaded_at`.
    fn insert(&mut self, key: Key, value: Value, bytes: usize, lease: Option<Lease>) -> Instant {
        self.uses_count += 1;
        let rank = self.uses_count;
        let now = Instant::now();
        let bytes = bytes + ENTRY_BYTES;
        self.link(key, Stored { value, bytes, rank, lease, loaded_at: now, used_at: now });
        now
    }

    fn end_lease(&mut self, key: Key) {
        if let Some(stored) = self.remove(key) {
            self.link(key, Stored { lease: None, ..stored });
        }
    }

    fn link(&mut self, key: Key, stored: Stored) {
        self.orders[stored.class(key) as usize].insert(stored.rank, key);
        self.class_bytes[stored.class(key) as usize] += stored.bytes;
        assert!(self.ready.insert(key, stored).is_none(), "a key is loaded once at a time");
    }

    fn remove(&mut self, key: Key) -> Option<Stored> {
        let stored = self.ready.remove(&key)?;
        self.orders[stored.class(key) as usize].remove(&stored.rank);
        self.class_bytes[stored.class(key) as usize] -= stored.bytes;
        Some(stored)
    }

    fn used_bytes(&self) -> usize {
        self.class_bytes.iter().sum::<usize>() + self.reserved_bytes
    }

    /// Manifests and indexes are evicted last while they fit into `small_share_bytes`, since no block can be
    /// read without them.
    fn next_to_evict(&self, small_share_bytes: usize) -> Option<Key> {
        let oldest = |class: Class| self.orders[class as usize].first_key_value();
        let small = oldest(Class::Small);
        let excess = small.filter(|_| self.class_bytes[Class::Small as usize] > small_share_bytes);
        // The last block is kept, so that a block larger than the capacity is not downloaded again for every
        // read.
        if self.reserved_bytes == 0 && self.ready.len() - self.orders[Class::Small as usize].len() <= 1 {
            return excess.map(|(_, key)| *key);
        }
        let unprotected = oldest(Class::Block).into_iter().chain(excess).min_by_key(|(rank, _)| **rank);
        unprotected.or(oldest(Class::Leased)).or(small).map(|(_, key)| *key)
    }
}

impl Stored {
    fn class(&self, (_, part): Key) -> Class {
        match part {
            _ if self.lease.is_some() => Class::Leased,
            Part::Block(_) | Part::Span(..) | Part::Run(_) => Class::Block,
            _ => Class::Small,
        }
    }
}
