//! Bounds what a search stores on the brokers.
//!
//! Each step deletes its topics, but a broker removes their files only after `file.delete.delay.ms`. So a
//! step counts until then, and the next one waits if both would not fit.

use std::time::{Duration, Instant};

const BYTES_PER_BROKER_MAX: u64 = 20_000_000_000;
/// The default of `file.delete.delay.ms`.
pub const DELETE_DELAY: Duration = Duration::from_secs(60);

#[derive(Debug)]
pub struct Disk {
    pub bytes_max: u64,
    /// An upper bound of the size of one record on all its replicas.
    record_size: u64,
    /// `None` if topics are kept.
    pub delete_delay: Option<Duration>,
    /// When each step ended, with its bytes, oldest first.
    steps: Vec<(Instant, u64)>,
}

impl Disk {
    pub fn new(bytes_max: u64, record_size: u64, delete_delay: Option<Duration>) -> Self {
        Self { bytes_max, record_size, delete_delay, steps: Vec::new() }
    }

    pub fn records_max(&self) -> u64 {
        self.bytes_max / self.record_size
    }

    pub fn on_step_end(&mut self, now: Instant, records: u64) {
        self.steps.push((now, records.saturating_mul(self.record_size)));
    }

    /// How long a step of this many records must wait for space. `None` if it will never fit.
    pub fn wait_for(&self, now: Instant, records: u64) -> Option<Duration> {
        let mut free = self.bytes_max.checked_sub(records.checked_mul(self.record_size)?)?;
        for (ended, bytes) in self.steps.iter().rev() {
            match free.checked_sub(*bytes) {
                Some(left) => free = left,
                None => return Some((*ended + self.delete_delay?).saturating_duration_since(now)),
            }
        }
        Some(Duration::ZERO)
    }
}

/// `free_bytes` is that of the fullest log dir. A quarter of it is safe even if three brokers share a disk.
pub fn default_bytes_max(brokers: u64, free_bytes: Option<u64>) -> u64 {
    brokers * free_bytes.map_or(BYTES_PER_BROKER_MAX, |free| (free / 4).min(BYTES_PER_BROKER_MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_step_waits_until_enough_deleted_topics_are_removed() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let waits = |delete_delay| {
            let mut disk = Disk::new(1000, 10, delete_delay);
            disk.on_step_end(at(0), 20);
            disk.on_step_end(at(10), 40);
            [(10, 40), (10, 41), (10, 61), (99, 100), (99, 101)]
                .map(|(now, records)| disk.wait_for(at(now), records).map(|wait| wait.as_secs()))
        };
        assert_eq!(waits(Some(DELETE_DELAY)), [Some(0), Some(50), Some(60), Some(0), None]);
        assert_eq!(waits(None), [Some(0), None, None, None, None]);
    }

    #[test]
    fn the_default_leaves_most_of_a_small_disk_free() {
        assert_eq!(default_bytes_max(3, Some(4000)), 3000);
        assert_eq!([None, Some(u64::MAX)].map(|free| default_bytes_max(1, free)), [BYTES_PER_BROKER_MAX; 2]);
    }
}
