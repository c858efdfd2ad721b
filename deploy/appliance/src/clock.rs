//! Keeps a wrong hardware clock or time server from expiring data: it gives `trusted_time` its readings, and
//! carries out its decisions.
//!
//! Invariants:
//! - [`HOLD_FILE`] exists whenever the broker runs, and caps the time by which it expires data;
//! - only chronyd sets the clock: it may be right, and certificates and new timestamps depend on it.

use crate::config::Config;
use crate::console::say;
use crate::last_run::LastRun;
use crate::network::{self, Network, sntp};
use crate::os::Context;
use crate::supervisor::TICK;
use crate::trusted_time::{Change, Reading, TrustedTime};
use crate::{os, power, status};
use std::path::PathBuf;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::thread::JoinHandle;
use std::time::{Duration, Instant, UNIX_EPOCH};

pub const HOLD_FILE: &str = "/run/retention-hold";
const SYNC_WAIT: Duration = Duration::from_secs(30);
const SURVEY_INTERVAL: Duration = Duration::from_secs(30);
const RECORD_INTERVAL: Duration = Duration::from_mins(1);
const REPORT_INTERVAL: Duration = Duration::from_mins(5);

pub struct Clock {
    time: TrustedTime,
    survey: Survey,
    record_at: Instant,
    report_at: Instant,
    /// A thread writes the records, so that a slow disk cannot stall the supervisor.
    writer: SyncSender<LastRun>,
}

/// Queries all time servers while the clock is in doubt. chronyd does not tell how many of them agree.
#[derive(Default)]
struct Survey {
    running: Option<JoinHandle<Vec<Reading>>>,
    began: Option<Instant>,
}

impl Clock {
    /// Call it with the mount points of the data disks, before anything is written to their log directories.
    /// `hardware` is a reading from before the network was started.
    pub fn start(
        disks: Vec<PathBuf>,
        hardware: Reading,
        config: &Config,
        network: &mut Network,
    ) -> Result<Clock, String> {
        let last = LastRun::read(&disks);
        let has_server = network.has_time_server();
        let mut time = TrustedTime::new(last, hardware, read().uptime, has_server, config.clock_hold_seconds);
        let mut survey = Survey::default();
        if has_server && time.doubts(read()) {
            say!(
                "the clock is far from the last run; waiting up to {} s for time servers",
                SYNC_WAIT.as_secs()
            );
            let deadline = Instant::now() + SYNC_WAIT;
            while time.doubts(read()) && Instant::now() < deadline && power::requested().is_none() {
                network.poll();
                survey.poll(&mut time);
                if survey.running.is_none() && os::is_clock_synchronized() {
                    break;
                }
                std::thread::sleep(TICK);
            }
        }
        update(&mut time);
        hold_at(time.expiry_time_max())?;
        if time.is_held() {
            // Before any file gets a doubtful time. The writer retries and reports a failure.
            for disk in &disks {
                let _ = time.record().write(disk);
            }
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
        let now = Instant::now();
        Ok(Clock { time, survey, record_at: now, report_at: now, writer })
    }

    /// Begins, reports or ends a hold, advances the broker's cap, and records the time.
    pub fn poll(&mut self) {
        let now = Instant::now();
        self.survey.poll(&mut self.time);
        if update(&mut self.time) {
            self.record_at = now;
            self.report_at = now;
        }
        if now >= self.record_at {
            hold_at(self.time.expiry_time_max()).unwrap_or_else(|error| say!("warning: {error}"));
            let is_queued = self.writer.try_send(self.time.record()).is_ok();
            self.record_at = now + if is_queued { RECORD_INTERVAL } else { RECORD_INTERVAL / 10 };
        }
        if self.time.is_held() && now >= self.report_at {
            say!("warning: {}", self.time.warning());
            self.report_at = now + REPORT_INTERVAL;
        }
    }
}

impl Survey {
    fn poll(&mut self, time: &mut TrustedTime) {
        if let Some(thread) = self.running.take_if(|thread| thread.is_finished()) {
            time.on_servers(&thread.join().unwrap_or_default());
        }
        let is_due = self.running.is_none() && self.began.is_none_or(|at| at.elapsed() >= SURVEY_INTERVAL);
        if is_due && time.doubts(read()) {
            let servers = network::time_servers();
            if servers.len() > 1 {
                self.running =
                    std::thread::Builder::new().spawn(move || sntp::query_all(&servers, sntp::PORT)).ok();
                self.began = Some(Instant::now());
            }
        }
    }
}

pub fn read() -> Reading {
    Reading { time: UNIX_EPOCH.elapsed().map_or(0, |since| since.as_secs() as i64), uptime: os::raw_uptime() }
}

/// Returns whether a hold has begun or ended.
fn update(time: &mut TrustedTime) -> bool {
    let change = time.update(read());
    status::time::set_hold(time.is_held().then(|| time.warning()));
    match change {
        Some(Change::Resolved) => say!("the clock is corrected or confirmed; the hold is over"),
        Some(Change::Accepted) => say!("warning: the hold is over; data now expires by {}", time.source()),
        Some(Change::Held) | None => {}
    }
    change.is_some()
}

fn hold_at(seconds: i64) -> Result<(), String> {
    let temporary = format!("{HOLD_FILE}.new");
    std::fs::write(&temporary, format!("{seconds}000\n")).context(&temporary)?;
    std::fs::rename(&temporary, HOLD_FILE).context(HOLD_FILE)
}
