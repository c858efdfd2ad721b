//! Finds the disks that have requests in flight and complete none, from the kernel's counters.
//!
//! It needs no broker, and no data disk is idle for long, since `clock` writes to each once a minute.

use crate::os;
use fleet::server::lock;
use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::{Duration, Instant};

const INTERVAL: Duration = Duration::from_secs(5);
/// The kernel's own timeout for SCSI and NVMe requests.
const STALL_MIN: Duration = Duration::from_secs(30);
/// Columns of `/proc/diskstats`: completed reads, writes, discards and flushes.
const COMPLETED: [usize; 4] = [3, 7, 14, 18];
const IN_FLIGHT: usize = 11;

static BUSY: Mutex<Busy> = Mutex::new(Busy(BTreeMap::new()));

/// For each device with requests in flight: its count of completed ones, and since when that has not changed.
struct Busy(BTreeMap<String, (u64, Instant)>);

pub fn follow() {
    loop {
        let table = os::read("/proc/diskstats");
        lock(&BUSY).update(&table, Instant::now());
        std::thread::sleep(INTERVAL);
    }
}

/// How long the device has been stalled, if it is.
pub fn of(device: &str) -> Option<Duration> {
    lock(&BUSY).stall(device, Instant::now())
}

impl Busy {
    fn update(&mut self, table: &str, now: Instant) {
        let parse = |line: &str| {
            let words: Vec<&str> = line.split_whitespace().collect();
            let number = |column: usize| words.get(column)?.parse::<u64>().ok();
            number(IN_FLIGHT).filter(|count| *count > 0)?;
            let completed = COMPLETED.into_iter().filter_map(number).fold(0, u64::wrapping_add);
            let unchanged = self.0.get(words[2]).filter(|(before, _)| *before == completed);
            Some((words[2].to_string(), unchanged.copied().unwrap_or((completed, now))))
        };
        self.0 = table.lines().filter_map(parse).collect();
    }

    fn stall(&self, device: &str, now: Instant) -> Option<Duration> {
        self.0.get(device).map(|(_, since)| now - *since).filter(|stall| *stall >= STALL_MIN)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn disk_is_stalled_only_while_it_has_requests_and_completes_none() {
        let start = Instant::now();
        let mut busy = Busy(BTreeMap::new());
        for (second, writes, in_flight, expected) in
            [(0, 7, 0, None), (60, 7, 1, None), (89, 7, 2, None), (95, 7, 2, Some(35)), (100, 8, 9, None)]
        {
            let now = start + Duration::from_secs(second);
            busy.update(&format!("\n 254 0 vda 5 0 40 1 {writes} 0 56 3 {in_flight} 4 4 0 0 0 0 2 1"), now);
            assert_eq!(busy.stall("vda", now).map(|stall| stall.as_secs()), expected, "{second}");
        }
    }
}
