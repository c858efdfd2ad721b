//! The store's metrics and log. Each message is written once in ten seconds at most.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Instant;

use protocol::Mono;
use protocol::logging::{Level, Window};

use crate::lock;

/// Writes a constant message with its fields.
pub type Log = Arc<dyn Fn(Level, &'static str, Vec<(&'static str, String)>) + Send + Sync>;

/// A kind of request to the bucket or folder.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Operation {
    Get,
    Put,
    Delete,
}

impl Operation {
    pub const ALL: [Self; 3] = [Self::Get, Self::Put, Self::Delete];

    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Get => "get",
            Self::Put => "put",
            Self::Delete => "delete",
        }
    }
}

#[derive(Default, Debug)]
pub struct OperationMetrics {
    /// The number of attempts, including retries.
    pub requests: AtomicU64,
    /// Attempts that failed in a way that is retried.
    pub errors: AtomicU64,
    pub time_us: AtomicU64,
    pub bytes: AtomicU64,
}

#[derive(Default, Debug)]
pub struct Metrics {
    operations: [OperationMetrics; 3],
    /// Requests that failed for a missing or corrupt object.
    pub bad_objects: AtomicU64,
    /// Requests that were rejected because too many were pending.
    pub rejected: AtomicU64,
    pub pending_reads: AtomicU64,
    /// Copies and deletions.
    pub pending_writes: AtomicU64,
    /// Reads that did not wait for the store.
    pub cache_hits: AtomicU64,
    pub cache_misses: AtomicU64,
    pub cache_bytes: AtomicU64,
    /// Reads that were rejected by the fetch quota.
    pub throttled_reads: AtomicU64,
    pub copy_throttle_ms: AtomicU64,
}

impl Metrics {
    #[must_use]
    pub fn of(&self, operation: Operation) -> &OperationMetrics {
        &self.operations[operation as usize]
    }
}

pub fn add(counter: &AtomicU64, count: u64) {
    counter.fetch_add(count, Ordering::Relaxed);
}

pub struct Monitor {
    pub metrics: Arc<Metrics>,
    log: Log,
    /// `key.prefix`, if `key.prefix.mask` is set.
    masked_prefix: Option<String>,
    /// The time from which the rate limit windows of log messages are measured.
    created_at: Instant,
    windows: Mutex<BTreeMap<&'static str, Window>>,
}

const REPEAT_INTERVAL_MS: i64 = 10_000;

impl Monitor {
    pub fn new(log: Log, masked_prefix: Option<String>) -> Self {
        Self {
            metrics: Arc::default(),
            log,
            masked_prefix,
            created_at: Instant::now(),
            windows: Mutex::default(),
        }
    }

    pub fn log(&self, level: Level, message: &'static str, mut fields: Vec<(&'static str, String)>) {
        let now = Mono(0).after(self.created_at.elapsed());
        let admitted = lock(&self.windows).entry(message).or_default().admit(now, REPEAT_INTERVAL_MS, 1);
        let Some(suppressed) = admitted else { return };
        if let Some(prefix) = &self.masked_prefix {
            for (_, value) in fields.iter_mut().filter(|(name, _)| matches!(*name, "key" | "error")) {
                *value = value.replace(prefix, "<prefix>/");
            }
        }
        if suppressed > 0 {
            fields.push(("suppressed", suppressed.to_string()));
        }
        (self.log)(level, message, fields);
    }
}
