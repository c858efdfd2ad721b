//! The wear and the warnings of NVMe disks, from their log page "SMART / Health Information".
//!
//! Invariant: only this module's thread sends the command, so readers never wait for a disk.

use crate::os::{self, Context, names};
use crate::{devices, job};
use fleet::server::lock;
use std::sync::Mutex;
use std::time::{Duration, Instant};

const INTERVAL: Duration = Duration::from_mins(1);
const TIMEOUT: Duration = Duration::from_secs(10);
/// By bit of the page's first byte.
const WARNINGS: [&str; 6] = [
    "too little spare capacity",
    "a temperature beyond its limits",
    "degraded reliability",
    "that it has become read-only",
    "a failed backup of its volatile memory",
    "that its persistent memory has become read-only",
];

static ALL: Mutex<Vec<(String, Health)>> = Mutex::new(Vec::new());

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Health {
    pub critical_warning: u8,
    pub celsius: i32,
    pub spare_percent: u8,
    pub spare_threshold_percent: u8,
    /// Of the rated endurance. It can exceed 100.
    pub used_percent: u8,
    /// A unit has 512,000 bytes.
    pub units_written: u128,
    pub power_on_hours: u128,
    pub unsafe_shutdowns: u128,
    pub media_errors: u128,
}

/// By block device.
pub fn all() -> Vec<(String, Health)> {
    lock(&ALL).clone()
}

pub fn follow() {
    let mut seen = Vec::new();
    let mut read_at = Instant::now();
    loop {
        // The paths of a multipath namespace, such as nvme0c0n1, have no device file.
        let mut disks = names("/sys/block");
        disks.retain(|name| name.starts_with("nvme") && !name.contains('c'));
        if disks != seen || read_at.elapsed() > INTERVAL {
            let all = disks.iter().filter_map(|name| Some((name.clone(), read(name).ok()?))).collect();
            *lock(&ALL) = all;
            seen = disks;
            read_at = Instant::now();
        }
        std::thread::sleep(Duration::from_secs(5));
    }
}

fn read(name: &str) -> Result<Health, String> {
    let device = name.to_string();
    let page = move || devices::open(&device).and_then(|file| os::nvme_health_page(&file)).context(&device);
    job::run(&format!("health {name}"), TIMEOUT, page).map(|page| Health::parse(&page))
}

impl Health {
    fn parse(page: &[u8; 512]) -> Health {
        let counter = |at: usize| page[at..].first_chunk().copied().map_or(0, u128::from_le_bytes);
        Health {
            critical_warning: page[0],
            celsius: i32::from(u16::from_le_bytes([page[1], page[2]])) - 273,
            spare_percent: page[3],
            spare_threshold_percent: page[4],
            used_percent: page[5],
            units_written: counter(48),
            power_on_hours: counter(128),
            unsafe_shutdowns: counter(144),
            media_errors: counter(160),
        }
    }

    pub fn describe(&self) -> String {
        let Health { used_percent, media_errors, celsius, .. } = self;
        format!("{used_percent}% of its endurance used, {media_errors} media errors, {celsius} C")
    }

    pub fn warning(&self) -> Option<String> {
        let set = WARNINGS.iter().enumerate().filter(|(bit, _)| (self.critical_warning >> bit) & 1 == 1);
        Some(set.map(|(_, text)| *text).collect::<Vec<_>>().join(" and ")).filter(|text| !text.is_empty())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn health_page_gives_wear_counters_and_warnings() {
        let mut page = [0; 512];
        assert_eq!(Health::parse(&page).warning(), None);
        page[..6].copy_from_slice(&[0b101, 0x43, 1, 4, 10, 103]);
        page[49] = 1;
        page[128] = 2;
        page[144] = 3;
        page[160] = 4;
        let health = Health::parse(&page);
        assert_eq!((health.units_written, health.power_on_hours, health.unsafe_shutdowns), (256, 2, 3));
        assert_eq!(health.describe(), "103% of its endurance used, 4 media errors, 50 C");
        assert_eq!(health.warning().unwrap(), "too little spare capacity and degraded reliability");
    }
}
