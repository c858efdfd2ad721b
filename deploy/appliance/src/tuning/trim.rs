//! Tells each data disk which of its blocks are free (FITRIM), in small steps. An SSD that is never told
//! takes the blocks of deleted segments for live data, and copies them when it collects garbage.
//!
//! Invariants:
//! - each disk has its own thread, so one that hangs delays nothing else;
//! - a disk spends at most a tenth of the time on it, and is not held open between steps.

use super::settings::Settings;
use crate::console::say;
use crate::os::{self, ioctl};
use crate::{power, xfs};
use fleet::server::lock;
use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::sync::Mutex;
use std::thread::sleep;
use std::time::{Duration, Instant};

/// A week, as for util-linux's `fstrim.timer`.
const INTERVAL_SECONDS: u32 = 7 * 24 * 3_600;
/// Before the first pass and after a failed one. The broker has usually loaded its logs and caught up by
/// then.
const DELAY: Duration = Duration::from_mins(30);
const BYTES_PER_SECOND: u64 = 1 << 30;
const STEP_SIZE: u64 = 256 << 20;
const EXTENT_SIZE_MIN: u64 = 1 << 20;
const PAUSE_PER_STEP_TIME: u32 = 9;

/// By UUID.
static STATES: Mutex<BTreeMap<String, String>> = Mutex::new(BTreeMap::new());

pub fn start(settings: &Settings) {
    let interval = Duration::from_secs(settings.trim_interval_seconds.unwrap_or(INTERVAL_SECONDS).into());
    let rate = settings.trim_bytes_per_second.unwrap_or(BYTES_PER_SECOND);
    for uuid in os::names(xfs::DATA) {
        if interval.is_zero() {
            set_state(&uuid, "off".into());
        } else {
            super::spawn(move || run(&uuid, interval, rate));
        }
    }
}

pub fn describe() -> Vec<String> {
    lock(&STATES).iter().map(|(uuid, state)| format!("TRIM of {uuid}: {state}")).collect()
}

fn set_state(uuid: &str, state: String) {
    lock(&STATES).insert(uuid.into(), state);
}

fn run(uuid: &str, interval: Duration, rate: u64) {
    let mut passes = 0;
    let mut wait = DELAY.min(interval);
    let mut reported = String::new();
    let mut outcome = "no pass yet".to_string();
    loop {
        let next = os::raw_uptime() + wait.as_secs() as i64;
        set_state(uuid, format!("{outcome}; the next starts at an uptime of {next} s"));
        sleep(wait);
        let step = |start: u64| {
            set_state(uuid, format!("{outcome}; the next is at {} GiB", start >> 30));
            if power::requested().is_some() || !xfs::is_mounted(uuid) {
                return Err(io::Error::other("the disk is not in use"));
            }
            let began = Instant::now();
            ioctl::trim(&File::open(xfs::root(uuid))?, start, STEP_SIZE, EXTENT_SIZE_MIN)?;
            Ok(began.elapsed())
        };
        (outcome, wait) = match pass(rate, step, sleep) {
            Ok(()) => {
                passes += 1;
                (format!("pass {passes} is complete"), interval)
            }
            Err(error) if error.raw_os_error() == Some(libc::EOPNOTSUPP) => {
                return set_state(uuid, "the disk does not support it".into());
            }
            Err(error) => {
                if std::mem::replace(&mut reported, error.to_string()) != reported
                    && power::requested().is_none()
                {
                    say!("warning: TRIM of {uuid} failed: {error}; retrying");
                }
                (format!("the last pass failed ({error})"), DELAY.min(interval))
            }
        };
    }
}

/// `step` trims from an offset, and returns how long that took.
fn pass(
    rate: u64,
    mut step: impl FnMut(u64) -> io::Result<Duration>,
    mut pause: impl FnMut(Duration),
) -> io::Result<()> {
    let pause_min = Duration::from_secs_f64(STEP_SIZE as f64 / rate as f64);
    let mut start = 0;
    loop {
        match step(start) {
            Ok(took) => pause(pause_min.max(took * PAUSE_PER_STEP_TIME)),
            // XFS rejects an offset beyond its end.
            Err(error) if start > 0 && error.raw_os_error() == Some(libc::EINVAL) => return Ok(()),
            Err(error) => return Err(error),
        }
        start += STEP_SIZE;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pass_covers_the_disk_and_pauses_longer_after_a_slow_step() {
        let mut steps = Vec::new();
        let mut pauses = Vec::new();
        let step = |start: u64| {
            steps.push(start >> 20);
            let took = [1, 400, 0].get(steps.len() - 1).map(|millis| Duration::from_millis(*millis));
            took.ok_or(io::Error::from_raw_os_error(libc::EINVAL))
        };
        pass(BYTES_PER_SECOND, step, |pause| pauses.push(pause.as_millis())).unwrap();
        assert_eq!((steps, pauses), (vec![0, 256, 512, 768], vec![250, 3_600, 250]));
    }

    #[test]
    fn pass_fails_at_an_error_of_the_disk() {
        for (from, code) in [(0, libc::EINVAL), (0, libc::EOPNOTSUPP), (STEP_SIZE, libc::EIO)] {
            let step = |start| {
                if start < from { Ok(Duration::ZERO) } else { Err(io::Error::from_raw_os_error(code)) }
            };
            assert_eq!(pass(BYTES_PER_SECOND, step, drop).unwrap_err().raw_os_error(), Some(code));
        }
    }
}
