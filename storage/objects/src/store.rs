//! The running store: takes requests from any thread, runs each as a task, logs failures and returns the
//! result.
//!
//! Invariants:
//! - The number of pending requests is bounded, separately for reads and writes. Reads of a few segments
//!   cannot use up that limit and lock out reads of other segments.
//! - A read for a client ends when the client's request times out. The fetch quota is charged only for
//!   records that arrive in time.

use std::collections::HashMap;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use protocol::Uuid;
use protocol::logging::Level;
use storage::Disk;
use storage::store::{ClientWait, StoreError, StoreRequest, StoreResponse, StoreResult, StoredSegment};
use tokio::runtime::{Builder, Runtime};
use tokio::sync::{Semaphore, watch};
use tokio::time::{Instant, timeout_at};

use crate::admission::Allowance;
use crate::audit::{self, Audit, Expected};
use crate::backend::{Backend, Target};
use crate::buffer::Buffer;
use crate::cache::Cache;
use crate::config::{Config, Limits, PART_SIZE_MIN, Place};
use crate::copy::{Cancel, ChargeRead, Copier};
use crate::failure::{Failure, Outcome};
use crate::load::Loader;
use crate::lock;
use crate::monitor::{Log, Metrics, Monitor, add};
use crate::quota::Quota;
use crate::read::SegmentLog;
use crate::read_ahead::Readers;

const PENDING_READS_MAX: u64 = 16_384;
/// Once this many reads are pending in total, each segment is limited to [`SEGMENT_READS_COUNT`] pending
/// reads.
const SHARED_READS_MAX: u64 = 1024;
const SEGMENT_READS_COUNT: u32 = 4;
const PENDING_WRITES_MAX: u64 = 16_384;
const DELETES_IN_FLIGHT_MAX: usize = 16;
const CACHE_IDLE: Duration = Duration::from_mins(1);
const SWEEP_INTERVAL: Duration = Duration::from_secs(5);
/// A segment that looks corrupt is loaded again after this time, in case it was corrupted in transit or has
/// been restored.
const CORRUPT_RELOAD_AGE: Duration = Duration::from_secs(10);

/// The store's dependencies on the process that it runs in.
pub struct Host {
    /// Opens the local files of copies.
    pub disk: Arc<dyn Disk>,
    pub charge_read: ChargeRead,
    pub log: Log,
    pub memory_bytes: u64,
    pub cpus_count: usize,
    /// Sets the priority and the CPUs of each of the store's threads.
    pub on_thread_start: Arc<dyn Fn() + Send + Sync>,
}

pub struct Store {
    /// `None` for the no-op storage manager, which stores nothing.
    running: Option<(Runtime, Arc<Shared>)>,
    metrics: Arc<Metrics>,
}

struct Shared {
    loader: Arc<Loader>,
    copier: Copier,
    readers: Readers,
    monitor: Arc<Monitor>,
    fetch_quota: Quota,
    limits: Mutex<Limits>,
    /// The pending copies, by segment id.
    copies: Mutex<HashMap<Uuid, watch::Sender<bool>>>,
    /// The number of pending reads, by segment id.
    reads: Mutex<HashMap<Uuid, u32>>,
    copy_slots: Semaphore,
    delete_slots: Semaphore,
    is_delete_enabled: bool,
}

impl Store {
    /// Starts the store of a node. A folder must be usable; a bucket is not contacted, so a node starts while
    /// it is down.
    pub fn start(config: Config, host: Host) -> Result<Self, String> {
        if let Some(Place { target: Target::Folder(folder), .. }) = &config.place {
            folder.prepare()?;
        }
        Self::open(config, host)
    }

    /// Like [`Self::start`], but creates no folder.
    pub fn open(config: Config, host: Host) -> Result<Self, String> {
        let Some(place) = config.place else { return Ok(Self { running: None, metrics: Arc::default() }) };
        let on_thread_start = Arc::clone(&host.on_thread_start);
        let runtime = Builder::new_multi_thread()
            .thread_name("remote-store")
            .worker_threads((host.cpus_count / 2).clamp(1, 8))
            .max_blocking_threads((4 * host.cpus_count).clamp(8, 32))
            .on_thread_start(move || on_thread_start())
            .enable_all()
            .build()
            .map_err(|error| format!("cannot start the remote store: {error}"))?;
        let shared = Arc::new(Shared::new(place, config.limits, host));
        runtime.spawn(Arc::clone(&shared).sweep());
        Ok(Self { metrics: Arc::clone(&shared.monitor.metrics), running: Some((runtime, shared)) })
    }

    /// Never blocks. `done` is called once, on any thread, unless the store is dropped first.
    pub fn submit(
        &self,
        request: StoreRequest,
        wait: Option<ClientWait>,
        done: impl FnOnce(StoreResult) + Send + 'static,
    ) {
        let Some((runtime, shared)) = &self.running else {
            return done(match request {
                StoreRequest::Copy(_) => Ok(StoreResponse::Copied { custom_metadata: Bytes::new() }),
                StoreRequest::Delete(_) => Ok(StoreResponse::Deleted),
                _ => Err(StoreError::NotFound),
            });
        };
        let deadline = wait.map(|wait| Instant::now() + wait.timeout);
        let held_bytes = wait.map_or(0, |wait| wait.held_bytes);
        if !shared.begin(&request) {
            shared.fetch_quota.refund(held_bytes);
            add(&self.metrics.rejected, 1);
            return done(Err(StoreError::Throttled));
        }
        // Register a copy before its task is spawned. Tasks start in any order, and a later deletion must
        // find the copy to cancel it.
        let cancel = match &request {
            StoreRequest::Copy(copy) => {
                Some(Cancel(lock(&shared.copies).entry(copy.segment.id).or_default().subscribe()))
            }
            _ => None,
        };
        let shared = Arc::clone(shared);
        runtime.spawn(async move {
            let performed = shared.perform(&request, cancel);
            let outcome = match deadline {
                Some(deadline) => timeout_at(deadline, performed).await.unwrap_or_else(|_| {
                    add(
                        &shared.monitor.metrics.cache_misses,
                        matches!(request, StoreRequest::Read(_)).into(),
                    );
                    Err(Failure::new(StoreError::Throttled, "the client's wait has ended"))
                }),
                None => performed.await,
            };
            let is_in_time = deadline.is_none_or(|deadline| Instant::now() < deadline);
            match outcome.as_ref().ok().filter(|_| is_in_time) {
                Some(StoreResponse::Records { batches, .. }) => shared.fetch_quota.count(batches.len()),
                Some(_) => {}
                None => shared.fetch_quota.refund(held_bytes),
            }
            let result = outcome.map_err(|failure| shared.report(&request, &failure));
            shared.end(&request);
            done(result);
        });
    }

    pub fn set_limits(&self, limits: Limits) {
        if let Some((runtime, shared)) = &self.running {
            let before = std::mem::replace(&mut *lock(&shared.limits), limits);
            if before != limits {
                runtime.spawn(Arc::clone(shared).apply_limits(before.copies_count, limits.copies_count));
            }
        }
    }

    #[must_use]
    pub fn metrics(&self) -> Arc<Metrics> {
        Arc::clone(&self.metrics)
    }

    /// Lists the store and compares it with the segments that `metadata` returns. Blocks.
    ///
    /// The metadata is read after the listing, and is written before a segment's objects are: so a copy that
    /// runs meanwhile does not look orphaned.
    pub fn audit(
        &self,
        metadata: impl FnOnce() -> Result<Vec<(StoredSegment, Expected)>, String>,
    ) -> Result<Audit, String> {
        let (runtime, shared) = self.running.as_ref().ok_or("this storage manager class stores nothing")?;
        let loader = &shared.loader;
        let failed = |failure: Failure| format!("the remote store cannot be checked: {}", failure.cause);
        let listing = runtime.block_on(loader.backend.list(loader.layout.prefix())).map_err(failed)?;
        let mut audit = runtime.block_on(audit::compare(loader, listing, &metadata()?)).map_err(failed)?;
        // Retention may have deleted a segment since the listing.
        let mut orphaned = Vec::new();
        for (key, size) in std::mem::take(&mut audit.orphaned) {
            let Ok(path) = object_store::path::Path::parse(&key) else { continue };
            if runtime.block_on(loader.backend.size(&path)).map_err(failed)?.is_some() {
                orphaned.push((key, size));
            }
        }
        Ok(Audit { orphaned, ..audit })
    }
}

impl Drop for Store {
    fn drop(&mut self) {
        // Shutdown does not wait for pending requests, since the store may be down. The metadata shows an
        // interrupted copy as unfinished.
        if let Some((runtime, _)) = self.running.take() {
            runtime.shutdown_background();
        }
    }
}

impl Shared {
    fn new(place: Place, limits: Limits, host: Host) -> Self {
        let monitor = Arc::new(Monitor::new(host.log, place.masked_prefix));
        let metrics = Arc::clone(&monitor.metrics);
        let capacity =
            place.cache_bytes.unwrap_or((host.memory_bytes / 16).clamp(64 << 20, 1 << 30)) as usize;
        // Large blocks save requests to a bucket. From a folder they would only lengthen the store's bursts
        // of CPU time.
        let is_folder = matches!(place.target, Target::Folder(_));
        let block_size = if is_folder { 1 << 20 } else { ((capacity >> 26).clamp(1, 4) as u32) << 20 };
        let backend = Backend::new(place.target, place.timeouts, Arc::clone(&monitor));
        let loader = Arc::new(Loader {
            layout: place.layout,
            cache: Cache::new(capacity, &backend, Arc::clone(&metrics)),
            backend,
            block_size,
        });
        Self {
            copier: Copier {
                loader: Arc::clone(&loader),
                disk: host.disk,
                charge_read: host.charge_read,
                // Two upload parts must fit into the share of the cache that copies may use. The part size
                // does not affect the stored objects.
                part_size: place.part_size.min(capacity / 8).max(PART_SIZE_MIN),
                parts: Allowance::new(capacity / 4),
                quota: Quota::new(limits.copy_bytes_per_second),
                upload_quota: Quota::new(place.upload_bytes_per_second),
                turn: tokio::sync::Mutex::default(),
                metrics,
            },
            loader,
            readers: Readers::default(),
            monitor,
            fetch_quota: Quota::new(limits.fetch_bytes_per_second),
            limits: Mutex::new(limits),
            copies: Mutex::default(),
            reads: Mutex::default(),
            copy_slots: Semaphore::new(limits.copies_count as usize),
            delete_slots: Semaphore::new(DELETES_IN_FLIGHT_MAX),
            is_delete_enabled: place.is_delete_enabled,
        }
    }

    /// Counts the request as pending, unless a bound is reached.
    fn begin(&self, request: &StoreRequest) -> bool {
        let Metrics { pending_reads, pending_writes, .. } = &*self.monitor.metrics;
        if is_write(request) {
            let one_more = |count| (count < PENDING_WRITES_MAX).then_some(count + 1);
            return pending_writes.try_update(Ordering::Relaxed, Ordering::Relaxed, one_more).is_ok();
        }
        let id = describe(request).1.id;
        let mut reads = lock(&self.reads);
        let is_busy = reads.get(&id).is_some_and(|count| *count >= SEGMENT_READS_COUNT);
        let count_max = if is_busy { SHARED_READS_MAX } else { PENDING_READS_MAX };
        if pending_reads.load(Ordering::Relaxed) >= count_max {
            return false;
        }
        *reads.entry(id).or_default() += 1;
        add(pending_reads, 1);
        true
    }

    fn end(&self, request: &StoreRequest) {
        let Metrics { pending_reads, pending_writes, .. } = &*self.monitor.metrics;
        if is_write(request) {
            pending_writes.fetch_sub(1, Ordering::Relaxed);
            return;
        }
        let id = describe(request).1.id;
        let mut reads = lock(&self.reads);
        if let Some(count @ 2..) = reads.remove(&id) {
            reads.insert(id, count - 1);
        }
        pending_reads.fetch_sub(1, Ordering::Relaxed);
    }

    async fn perform(&self, request: &StoreRequest, cancel: Option<Cancel>) -> Outcome<StoreResponse> {
        let segment = describe(request).1;
        let metrics = &self.monitor.metrics;
        match request {
            StoreRequest::Copy(copy) => {
                let cancel = cancel.expect("a copy is registered when it is submitted");
                let outcome = match cancel.or(self.copy_slots.acquire()).await {
                    Ok(_slot) => self.copier.copy(copy, &cancel).await,
                    Err(failure) => Err(failure),
                };
                drop(cancel);
                let mut copies = lock(&self.copies);
                if copies.get(&segment.id).is_some_and(watch::Sender::is_closed) {
                    copies.remove(&segment.id);
                }
                outcome.map(|custom_metadata| StoreResponse::Copied { custom_metadata })
            }
            StoreRequest::Delete(_) => self.delete(segment).await.map(|()| StoreResponse::Deleted),
            _ if segment.size_bytes > i32::MAX as u32 => {
                Err(Failure::corrupt("the segment's size is invalid"))
            }
            StoreRequest::Index(_, kind) => self.loader.index(segment, *kind).await.map(StoreResponse::Index),
            StoreRequest::Aborted(_) => self.loader.aborted(segment).await.map(StoreResponse::Aborted),
            StoreRequest::Search { timestamp, from, .. } => {
                let mut log = SegmentLog::open(&self.loader, segment).await?;
                log.search(*timestamp, *from).await.map(StoreResponse::Found)
            }
            StoreRequest::Read(_) if self.fetch_quota.delay().is_some() => {
                add(&metrics.throttled_reads, 1);
                Err(Failure::new(StoreError::Throttled, "the fetch quota is used up"))
            }
            StoreRequest::Read(read) => {
                let (batches, has_waited) = self.readers.read(&self.loader, read).await?;
                add(if has_waited { &metrics.cache_misses } else { &metrics.cache_hits }, 1);
                Ok(StoreResponse::Records { batches: batches.bytes, next: batches.next })
            }
        }
    }

    async fn delete(&self, segment: &StoredSegment) -> Outcome<()> {
        let copy = lock(&self.copies).get(&segment.id).cloned();
        if let Some(copy) = copy {
            copy.send_replace(true);
            copy.closed().await;
        }
        if self.is_delete_enabled {
            let _slot = self.delete_slots.acquire().await;
            let Loader { layout, backend, cache, .. } = &*self.loader;
            for suffix in layout.suffixes() {
                backend.delete(&layout.key(segment, suffix)?).await?;
            }
            cache.remove_segment(segment.id, Duration::ZERO);
        }
        Ok(())
    }

    fn report(&self, request: &StoreRequest, failure: &Failure) -> StoreError {
        let (name, segment) = describe(request);
        let (level, message) = match failure.error {
            StoreError::Throttled => return failure.error,
            StoreError::Unavailable => (Level::Error, "remote store is unavailable"),
            StoreError::NotFound => (Level::Warn, "remote object is missing"),
            StoreError::Corrupt | StoreError::CorruptBatch => (Level::Error, "remote segment is corrupt"),
            StoreError::Abandoned => (Level::Warn, "copy to the remote store was abandoned"),
        };
        if matches!(failure.error, StoreError::NotFound | StoreError::Corrupt | StoreError::CorruptBatch) {
            add(&self.monitor.metrics.bad_objects, 1);
            self.loader.cache.remove_segment(segment.id, CORRUPT_RELOAD_AGE);
        }
        if failure.error == StoreError::CorruptBatch {
            // Make the next read download the segment again, because a share-partition skips the batch if
            // that read fails too.
            self.loader.cache.maybe_reload(segment.into());
        }
        let fields = vec![
            ("request", name.to_owned()),
            ("partition", format!("{}-{}", segment.topic, segment.partition)),
            ("segment", segment.id.to_string()),
            ("base", segment.base.to_string()),
            ("error", failure.cause.to_string()),
        ];
        self.monitor.log(level, message, fields);
        failure.error
    }

    async fn apply_limits(self: Arc<Self>, copies_before: u32, copies_now: u32) {
        // Read the latest limits, because the tasks of two config changes may run out of order.
        let limits = *lock(&self.limits);
        self.copier.quota.set_rate(limits.copy_bytes_per_second);
        self.fetch_quota.set_rate(limits.fetch_bytes_per_second);
        self.copy_slots.add_permits(copies_now.saturating_sub(copies_before) as usize);
        for _ in copies_now..copies_before {
            if let Ok(slot) = self.copy_slots.acquire().await {
                slot.forget();
            }
        }
    }

    /// Frees the memory of idle readers.
    async fn sweep(self: Arc<Self>) {
        loop {
            tokio::time::sleep(SWEEP_INTERVAL).await;
            self.readers.remove_idle();
            if self.loader.cache.remove_idle(CACHE_IDLE) {
                Buffer::release_free();
            }
        }
    }
}

fn is_write(request: &StoreRequest) -> bool {
    matches!(request, StoreRequest::Copy(_) | StoreRequest::Delete(_))
}

fn describe(request: &StoreRequest) -> (&'static str, &StoredSegment) {
    match request {
        StoreRequest::Copy(copy) => ("copy", &copy.segment),
        StoreRequest::Delete(segment) => ("delete", segment),
        StoreRequest::Index(segment, _) | StoreRequest::Aborted(segment) => ("index", segment),
        StoreRequest::Read(read) => ("read", &read.segment),
        StoreRequest::Search { segment, .. } => ("search", segment),
    }
}
