//! A limit on bytes per second for the whole node. Bytes are counted after they are transferred, and the next
//! transfer is throttled until the balance is no longer negative.

use std::sync::Mutex;
use std::time::{Duration, Instant};

use crate::lock;

pub struct Quota(Mutex<Balance>);

struct Balance {
    bytes_per_second: f64,
    /// The balance. It is negative while the quota is exceeded, and at most one second's worth of bytes.
    bytes: f64,
    at: Instant,
}

impl Quota {
    pub fn new(bytes_per_second: u64) -> Self {
        let rate = bytes_per_second.max(1) as f64;
        Self(Mutex::new(Balance { bytes_per_second: rate, bytes: rate, at: Instant::now() }))
    }

    pub fn set_rate(&self, bytes_per_second: u64) {
        self.update(|balance| balance.bytes_per_second = bytes_per_second.max(1) as f64);
    }

    pub fn count(&self, bytes: usize) {
        self.update(|balance| balance.bytes -= bytes as f64);
    }

    pub fn refund(&self, bytes: usize) {
        self.update(|balance| balance.bytes += bytes as f64);
    }

    /// The throttle time; `None` within the quota.
    pub fn delay(&self) -> Option<Duration> {
        let seconds = self.update(|balance| -balance.bytes / balance.bytes_per_second);
        (seconds > 0.0).then(|| Duration::from_secs_f64(seconds))
    }

    fn update<T>(&self, change: impl FnOnce(&mut Balance) -> T) -> T {
        let mut balance = lock(&self.0);
        let now = Instant::now();
        let earned = now.duration_since(balance.at).as_secs_f64() * balance.bytes_per_second;
        balance.bytes = (balance.bytes + earned).min(balance.bytes_per_second);
        balance.at = now;
        change(&mut balance)
    }
}
