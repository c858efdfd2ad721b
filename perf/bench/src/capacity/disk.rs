//! Bounds what a search stores on the brokers.
//!
//! Each step deletes its topics, but a broker removes their files only after `log.segment.delete.delay.ms`.
//! So a step counts until then, and the next one waits if both would not fit.

use std::time::{Duration, Instant};

const BYTES_PER_BROKER_MAX: u64 = 20_000_000_000;
/// The default of `log.segment.delete.delay.ms`.
pub const DELETE_DELAY: Duration = Duration::from_secs(60);
/// Space that takes longer to become free counts as never free.
const WAIT_MAX: Duration = Duration::from_mins(10);

#[derive(Debug)]
pub struct Disk {
    pub bytes_max: u64,
    /// An upper bound of the size of one record on all its replicas.
    record_size: u64,
    pub delete_delay: Duration,
    /// Of the steps whose topics were kept, or could not be deleted.
    kept_bytes: u64,
    /// When each other step ended, with its bytes, oldest first.
    steps: Vec<(Instant, u64)>,
}

impl Disk {
    pub fn new(bytes_max: u64, record_size: u64, delete_delay: Duration) -> Self {
        Self { bytes_max, record_size, delete_delay, kept_bytes: 0, steps: Vec::new() }
    }

    pub fn records_max(&self) -> u64 {
        self.bytes_max / self.record_size
    }

    pub fn on_step_end(&mut self, now: Instant, records: u64, is_deleted: bool) {
        let bytes = records.saturating_mul(self.record_size);
        if is_deleted {
            self.steps.push((now, bytes));
        } else {
            self.kept_bytes = self.kept_bytes.saturating_add(bytes);
        }
    }

    /// How long a step of this many records must wait for space. `None` if it will never fit.
    pub fn wait_for(&self, now: Instant, records: u64) -> Option<Duration> {
        let usable = self.bytes_max.checked_sub(self.kept_bytes)?;
        let mut free = usable.checked_sub(records.checked_mul(self.record_size)?)?;
        for (ended, bytes) in self.steps.iter().rev() {
            match free.checked_sub(*bytes) {
                Some(left) => free = left,
                None => {
                    let wait = self.delete_delay.saturating_sub(now.saturating_duration_since(*ended));
                    return (wait <= WAIT_MAX).then_some(wait);
                }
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
        let waits = |delete_delay, is_deleted| {
            let mut disk = Disk::new(1000, 10, delete_delay);
            disk.on_step_end(at(0), 20, is_deleted);
            disk.on_step_end(at(10), 40, is_deleted);
            [(10, 40), (10, 41), (10, 61), (99, 100), (99, 101)]
                .map(|(now, records)| disk.wait_for(at(now), records).map(|wait| wait.as_secs()))
        };
        assert_eq!(waits(DELETE_DELAY, true), [Some(0), Some(50), Some(60), Some(0), None]);
        assert_eq!(waits(DELETE_DELAY, false), [Some(0), None, None, None, None]);
        assert_eq!(waits(Duration::from_secs(300), true), [Some(0), Some(290), Some(300), Some(211), None]);
        assert_eq!(waits(Duration::MAX, true), [Some(0), None, None, None, None]);
    }

    #[test]
    fn the_default_leaves_most_of_a_small_disk_free() {
        assert_eq!(default_bytes_max(3, Some(4000)), 3000);
        assert_eq!([None, Some(u64::MAX)].map(|free| default_bytes_max(1, free)), [BYTES_PER_BROKER_MAX; 2]);
    }
}
