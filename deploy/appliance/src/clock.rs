//! Keeps a jump of the hardware clock from expiring data.
//!
//! During a *hold* the broker expires data by the time in [`HOLD_FILE`], which continues from the last run.
//!
//! Invariants:
//! - a hold ends when a time server responds, or after a bounded running time, which reboots do not restart;
//! - only chronyd sets the clock: it may be right, and certificates and new timestamps depend on it.

use crate::config::Config;
use crate::console::say;
use crate::last_run::LastRun;
use crate::network::Network;
use crate::os::Context;
use crate::supervisor::TICK;
use crate::{os, power};
use std::path::PathBuf;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::time::{Duration, Instant, UNIX_EPOCH};

pub const HOLD_FILE: &str = "/run/retention-hold";
const HOUR: u64 = 3_600;
const DAY: u64 = 24 * HOUR;
const SYNC_WAIT: Duration = Duration::from_secs(30);
const RECORD_INTERVAL: Duration = Duration::from_secs(60);
const REPORT_INTERVAL: Duration = Duration::from_secs(300);
/// A system clock that is further than this from the hardware clock has been stepped by chronyd.
const STEP_SECONDS_MIN: u64 = 60;

/// A hardware clock that is far from the last run. Times are seconds, and `elapsed` counts from its
/// detection.
#[derive(Clone, Copy, Debug, PartialEq)]
struct Jump {
    last: LastRun,
    hardware: u64,
    /// The running time until the hardware clock is accepted.
    remaining: u64,
}

#[derive(Debug, PartialEq)]
enum Verdict {
    /// Carries the value to record as the last run.
    Hold(LastRun),
    Confirmed,
    Accept,
}

pub struct Clock {
    jump: Option<Jump>,
    began: Instant,
    record_at: Instant,
    report_at: Instant,
    /// A thread writes the records, so that a slow disk cannot stall the supervisor.
    writer: SyncSender<LastRun>,
}

impl Jump {
    fn detect(last: LastRun, hardware: u64, has_time_server: bool, config: &Config) -> Option<Jump> {
        // Without a time server nothing ends a hold early, so a night without power starts none.
        let tolerance = if has_time_server { HOUR } else { DAY };
        let remaining = config.clock_hold_seconds.map_or(DAY, u64::from).saturating_sub(last.held_seconds);
        (hardware.abs_diff(last.time) > tolerance && remaining > 0).then_some(Jump {
            last,
            hardware,
            remaining,
        })
    }

    /// A clock that is behind is not recorded either, or its repair would count as a jump.
    fn verdict(self, elapsed: u64, system: u64, is_synchronized: bool) -> Verdict {
        if is_synchronized || system.abs_diff(self.hardware + elapsed) > STEP_SECONDS_MIN {
            Verdict::Confirmed
        } else if elapsed >= self.remaining {
            Verdict::Accept
        } else {
            let time = self.last.time.saturating_add(elapsed);
            Verdict::Hold(LastRun { time, held_seconds: self.last.held_seconds + elapsed })
        }
    }

    fn warning(self, elapsed: u64) -> String {
        let hours = self.hardware.abs_diff(self.last.time) / HOUR;
        if self.hardware < self.last.time {
            return format!(
                "the clock is {hours} h behind the last run, and no time server has confirmed it"
            );
        }
        format!(
            "the hardware clock is {hours} h past the last run, and no time server has confirmed it\n\
             retention by time is on hold for {} more minutes, then data expires by \
             the hardware clock\n\
             correct that clock, set appliance.ntp.servers, or accept it with appliance.clock.hold.seconds=0",
            self.remaining.saturating_sub(elapsed).div_ceil(60)
        )
    }
}

impl Clock {
    /// Call it with the mount points of the data disks, before anything is written to their log directories.
    pub fn start(disks: Vec<PathBuf>, config: &Config, network: &mut Network) -> Result<Clock, String> {
        let (last, has_server) = (LastRun::read(&disks), network.has_time_server());
        let detect =
            || Jump::detect(last?, now(), has_server, config).filter(|_| !os::is_clock_synchronized());
        if has_server && detect().is_some() {
            say!("the clock is far from the last run; waiting {} s for a time server", SYNC_WAIT.as_secs());
            let deadline = Instant::now() + SYNC_WAIT;
            while detect().is_some() && Instant::now() < deadline && power::requested().is_none() {
                network.poll();
                std::thread::sleep(TICK);
            }
        }
        let jump = detect();
        if let Some(jump) = jump {
            hold_at(jump.last.time)?;
            // Before any file gets a doubtful time. The writer retries and reports a failure.
            for disk in &disks {
                let _ = jump.last.write(disk);
            }
        } else {
            // An earlier attempt to start may have begun a hold.
            let _ = std::fs::remove_file(HOLD_FILE);
        }
        let (writer, records) = sync_channel::<LastRun>(1);
        std::thread::spawn(move || {
            let mut has_failed = vec![false; disks.len()];
            for record in records {
                for (disk, has_failed) in disks.iter().zip(&mut has_failed) {
                    let result = record.write(disk);
                    if let (false, Err(error)) = (std::mem::replace(has_failed, result.is_err()), result) {
                        say!("warning: the time cannot be recorded on {}: {error}", disk.display());
                    }
                }
            }
        });
        let began = Instant::now();
        Ok(Clock { jump, began, record_at: began, report_at: began, writer })
    }

    /// Reports or ends the hold, and records the time.
    pub fn poll(&mut self) {
        let record = self.poll_hold().unwrap_or_else(|| LastRun { time: now(), held_seconds: 0 });
        if Instant::now() >= self.record_at && self.writer.try_send(record).is_ok() {
            self.record_at = Instant::now() + RECORD_INTERVAL;
        }
    }

    fn poll_hold(&mut self) -> Option<LastRun> {
        let (jump, elapsed) = (self.jump?, self.began.elapsed().as_secs());
        match jump.verdict(elapsed, now(), os::is_clock_synchronized()) {
            Verdict::Hold(record) => {
                if Instant::now() >= self.report_at {
                    say!("warning: {}", jump.warning(elapsed));
                    hold_at(record.time).unwrap_or_else(|error| say!("warning: {error}"));
                    self.report_at = Instant::now() + REPORT_INTERVAL;
                }
                return Some(record);
            }
            Verdict::Confirmed => say!("a time server has set the clock; the hold is over"),
            Verdict::Accept => say!("warning: the hold is over; data now expires by the hardware clock"),
        }
        std::fs::remove_file(HOLD_FILE).unwrap_or_else(|error| say!("warning: {HOLD_FILE}: {error}"));
        (self.jump, self.record_at) = (None, Instant::now());
        None
    }
}

fn hold_at(seconds: u64) -> Result<(), String> {
    let temporary = format!("{HOLD_FILE}.new");
    std::fs::write(&temporary, format!("{seconds}000\n")).context(&temporary)?;
    std::fs::rename(&temporary, HOLD_FILE).context(HOLD_FILE)
}

fn now() -> u64 {
    UNIX_EPOCH.elapsed().map_or(0, |since| since.as_secs())
}

#[cfg(test)]
mod tests {
    use super::*;

    const LAST: LastRun = LastRun { time: 1_000 * DAY, held_seconds: 0 };
    const AHEAD: u64 = LAST.time + 30 * DAY;

    fn detect(last: LastRun, hardware: u64, config: &str) -> Option<Jump> {
        let config = Config::parse(config.as_bytes()).unwrap();
        Jump::detect(last, hardware, !config.network.ntp.is_empty(), &config)
    }

    #[test]
    fn only_a_clock_jump_starts_a_retention_hold() {
        let start = |hours, config| detect(LAST, LAST.time + hours * HOUR, config).map(|it| it.last.time);
        assert_eq!([start(0, ""), start(24, ""), start(25, "")], [None, None, Some(LAST.time)]);
        assert_eq!([1, 2].map(|hours| start(hours, "appliance.ntp.servers=a")), [None, Some(LAST.time)]);
        assert_eq!(start(700, "appliance.clock.hold.seconds=0"), None);
    }

    #[test]
    fn retention_hold_is_bounded_by_total_uptime_across_reboots() {
        let first = detect(LAST, AHEAD, "").unwrap();
        let Verdict::Hold(last) = first.verdict(23 * HOUR, AHEAD + 23 * HOUR, false) else { panic!() };
        let second = detect(last, AHEAD + 9 * DAY, "").unwrap();
        assert_eq!(second.last.time, LAST.time + 23 * HOUR);
        assert!(second.warning(0).contains("60 more minutes"));
        assert_eq!(second.verdict(HOUR, AHEAD + 9 * DAY + HOUR, false), Verdict::Accept);
        assert_eq!(detect(last, LAST.time + DAY, ""), None, "the hardware clock was corrected");
    }

    #[test]
    fn time_server_ends_the_hold_by_confirming_or_stepping_the_clock() {
        let jump = detect(LAST, AHEAD, "appliance.ntp.servers=a").unwrap();
        assert_eq!(jump.verdict(HOUR, AHEAD + HOUR, true), Verdict::Confirmed);
        assert_eq!(jump.verdict(DAY, LAST.time + DAY + HOUR, false), Verdict::Confirmed);
    }

    #[test]
    fn correcting_a_clock_that_was_behind_starts_no_retention_hold() {
        let jump = detect(LAST, DAY, "").unwrap();
        let Verdict::Hold(last) = jump.verdict(HOUR, DAY + HOUR, false) else { panic!() };
        assert_eq!(detect(last, LAST.time + 2 * HOUR, ""), None);
    }
}
