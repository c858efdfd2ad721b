//! Decides which downloads may hold memory and a connection, so that slow objects delay only their readers.
//!
//! A download's *weight* is its memory, and at least one connection's share of the capacity.
//!
//! Invariants:
//! - Downloads, leases and uploads take seven eighths of the capacity at most. The rest keeps manifests
//!   cached.
//! - One topic takes three quarters at most.
//! - The downloads of slow segments take half at most. A download that becomes slow while that share is full
//!   runs until another download needs its memory. It is then preempted, and restarts within the share.

use std::collections::HashMap;
use std::pin::pin;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use protocol::Uuid;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;

use crate::cache::SegmentKey;
use crate::lock;

/// The most concurrent downloads. Each holds a connection or a thread.
const DOWNLOADS_COUNT_MAX: usize = 128;
/// A segment is marked as slow when one of its downloads takes this long, and stays marked until a download
/// is faster.
const SLOW: Duration = Duration::from_secs(2);
const SLOW_EXPIRY: Duration = Duration::from_mins(10);
const PREEMPTION_INTERVAL: Duration = Duration::from_millis(100);

pub struct Admission {
    capacity: usize,
    /// Whether slow downloads can be preempted. False for a folder, because a file read cannot be cancelled.
    can_preempt: bool,
    pub room: Allowance,
    connections: Arc<Semaphore>,
    topics: Mutex<HashMap<Uuid, Allowance>>,
    slow_share: Allowance,
    slow_segments: Mutex<HashMap<SegmentKey, Instant>>,
    /// The weight of queued and running downloads that are not slow.
    demand_bytes: Arc<AtomicUsize>,
    /// The queued downloads that are not slow.
    queued_count: Arc<AtomicUsize>,
}

/// One attempt of a download, before it is admitted.
pub struct Request {
    segment: SegmentKey,
    bytes: usize,
    demand: Option<Counted>,
}

/// The memory and the connection that an admitted download attempt holds.
pub struct Grant {
    request: Request,
    slow_share: Option<OwnedSemaphorePermit>,
    /// Permits from the topic's share and from the overall memory budget.
    memory: [OwnedSemaphorePermit; 2],
    _connection: OwnedSemaphorePermit,
}

/// Keeps the memory of a finished download reserved, so that no other download is admitted in its place.
pub struct Lease {
    _memory: [OwnedSemaphorePermit; 2],
}

/// A semaphore over bytes, first come first served. Clones share it.
#[derive(Clone)]
pub struct Allowance {
    kibibytes: Arc<Semaphore>,
    total_kibibytes: usize,
}

/// Adds an amount to a shared counter, and subtracts it again when dropped.
struct Counted(Arc<AtomicUsize>, usize);

impl Admission {
    pub fn new(capacity: usize, can_preempt: bool) -> Self {
        Self {
            capacity,
            can_preempt,
            room: Allowance::new(capacity / 8 * 7),
            connections: Arc::new(Semaphore::new(DOWNLOADS_COUNT_MAX)),
            topics: Mutex::default(),
            slow_share: Allowance::new(capacity / 2),
            slow_segments: Mutex::default(),
            demand_bytes: Arc::default(),
            queued_count: Arc::default(),
        }
    }

    pub fn request(&self, segment: SegmentKey, bytes: usize) -> Request {
        let demand = (!self.is_slow(segment)).then(|| Counted::new(&self.demand_bytes, self.weight(bytes)));
        Request { segment, bytes, demand }
    }

    pub async fn admit(&self, request: Request) -> Grant {
        let weight = self.weight(request.bytes);
        let (_queued, slow_share) = match request.demand {
            Some(_) => (Some(Counted::new(&self.queued_count, 1)), None),
            None => (None, Some(self.slow_share.take(weight).await)),
        };
        let new_share = || Allowance::new(self.capacity / 4 * 3);
        let topic = lock(&self.topics).entry(request.segment.topic_id).or_insert_with(new_share).clone();
        let topic_share = topic.take(weight).await;
        let connection = Arc::clone(&self.connections).acquire_owned().await.expect("it is never closed");
        let memory = [topic_share, self.room.take(request.bytes).await];
        Grant { request, slow_share, memory, _connection: connection }
    }

    /// `None` if the download was preempted.
    pub async fn run<T>(&self, grant: &mut Grant, download: impl Future<Output = T>) -> Option<T> {
        let mut download = pin!(download);
        if let Ok(result) = timeout(SLOW, &mut download).await {
            lock(&self.slow_segments).remove(&grant.request.segment);
            return Some(result);
        }
        lock(&self.slow_segments).insert(grant.request.segment, Instant::now());
        grant.request.demand = None;
        loop {
            if grant.slow_share.is_none() {
                grant.slow_share = self.slow_share.try_take(self.weight(grant.request.bytes));
            }
            if grant.slow_share.is_some() || !self.can_preempt {
                return Some(download.await);
            }
            if self.queued_count.load(Ordering::Relaxed) > 0 {
                return None;
            }
            if let Ok(result) = timeout(PREEMPTION_INTERVAL, &mut download).await {
                return Some(result);
            }
        }
    }

    /// Whether a read-ahead download may start. Read-ahead leaves half of the memory and of the connections
    /// for reads that clients are waiting for.
    pub fn has_room_ahead(&self, segment: SegmentKey, bytes: usize) -> bool {
        match self.is_slow(segment) {
            true => self.slow_share.try_take(self.weight(bytes)).is_some(),
            false => self.demand_bytes.load(Ordering::Relaxed) + self.weight(bytes) <= self.capacity / 2,
        }
    }

    pub fn remove_idle(&self) {
        lock(&self.topics).retain(|_, share| Arc::strong_count(&share.kibibytes) > 1);
        lock(&self.slow_segments).retain(|_, at| at.elapsed() < SLOW_EXPIRY);
    }

    fn is_slow(&self, segment: SegmentKey) -> bool {
        lock(&self.slow_segments).contains_key(&segment)
    }

    fn weight(&self, bytes: usize) -> usize {
        bytes.max(self.capacity / DOWNLOADS_COUNT_MAX)
    }
}

impl Grant {
    /// Keeps `bytes` of the memory as a lease, and releases the rest of the grant.
    pub fn into_lease(self, bytes: usize) -> Lease {
        Lease { _memory: self.memory.map(|mut all| all.split(bytes.div_ceil(1024)).unwrap_or(all)) }
    }
}

impl Allowance {
    pub fn new(bytes: usize) -> Self {
        let total_kibibytes = bytes.div_ceil(1024);
        Self { kibibytes: Arc::new(Semaphore::new(total_kibibytes)), total_kibibytes }
    }

    /// Waits until `bytes` are available. A request above the total allowance takes the whole allowance.
    pub async fn take(&self, bytes: usize) -> OwnedSemaphorePermit {
        Arc::clone(&self.kibibytes).acquire_many_owned(self.permits(bytes)).await.expect("it is never closed")
    }

    fn try_take(&self, bytes: usize) -> Option<OwnedSemaphorePermit> {
        Arc::clone(&self.kibibytes).try_acquire_many_owned(self.permits(bytes)).ok()
    }

    fn permits(&self, bytes: usize) -> u32 {
        bytes.div_ceil(1024).min(self.total_kibibytes) as u32
    }
}

impl Counted {
    fn new(sum: &Arc<AtomicUsize>, amount: usize) -> Self {
        sum.fetch_add(amount, Ordering::Relaxed);
        Self(Arc::clone(sum), amount)
    }
}

impl Drop for Counted {
    fn drop(&mut self) {
        self.0.fetch_sub(self.1, Ordering::Relaxed);
    }
}
