//! Feeds the hardware watchdogs, which reset the machine if the kernel or init's main thread hangs.
//!
//! A board may have several, of which the firmware has disabled some, so all are used.
//!
//! Invariant: waiting for a disk, a link or a quorum is not a hang, since a reset would not end it.

use crate::console::say;
use crate::os::{self, names, read};
use std::cell::Cell;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::Write;
use std::path::Path;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

const CLASS_DIR: &str = "/sys/class/watchdog";
const TIMEOUT_SECONDS_DEFAULT: u32 = 120;
/// Longer than the broker may take to stop, or an update to be written to a slow stick.
const STALL_SECONDS_MAX: u32 = 900;

static TIMEOUT_SECONDS: AtomicU32 = AtomicU32::new(TIMEOUT_SECONDS_DEFAULT);
static STALLED_SECONDS: AtomicU32 = AtomicU32::new(0);
thread_local!(static IS_WATCHED: Cell<bool> = const { Cell::new(false) });

#[derive(Debug, PartialEq)]
enum Step {
    Feed,
    Starve,
    Disarm,
}

/// Parses `appliance.watchdog.seconds`. Intel's TCO timer ends at 613 s.
pub fn parse_timeout(value: &str) -> Result<u32, &'static str> {
    value
        .parse()
        .ok()
        .filter(|seconds| matches!(seconds, 0 | 10..=600))
        .ok_or("needs 10 to 600, or 0 for off")
}

pub fn set_timeout(seconds: Option<u32>) {
    TIMEOUT_SECONDS.store(seconds.unwrap_or(TIMEOUT_SECONDS_DEFAULT), Ordering::Relaxed);
}

/// Shows that the calling thread makes progress.
pub fn heartbeat() {
    if IS_WATCHED.get() {
        STALLED_SECONDS.store(0, Ordering::Relaxed);
    }
}

/// Watches the calling thread. A watchdog whose driver loads later is picked up then.
pub fn start() {
    IS_WATCHED.set(true);
    std::thread::spawn(|| {
        // By name: the device, unless it does not open, and the timeout that was requested.
        let mut devices = BTreeMap::<String, (Option<File>, u32)>::new();
        loop {
            let timeout = TIMEOUT_SECONDS.load(Ordering::Relaxed);
            let stalled = STALLED_SECONDS.fetch_add(1, Ordering::Relaxed);
            match step(timeout, stalled) {
                Step::Feed => {
                    for name in names(CLASS_DIR) {
                        let (file, requested) = devices.entry(name.clone()).or_default();
                        if std::mem::replace(requested, timeout) != timeout {
                            *file = arm(&name, file.take(), timeout);
                        }
                        file.iter_mut().for_each(|file| drop(file.write(b".")));
                    }
                }
                Step::Starve if stalled == STALL_SECONDS_MAX => say!("error: init has hung for {stalled} s"),
                Step::Starve => {}
                Step::Disarm => {
                    for mut file in std::mem::take(&mut devices).into_values().filter_map(|(file, _)| file) {
                        // The "magic close" of the kernel's watchdog API.
                        let _ = file.write(b"V");
                    }
                }
            }
            std::thread::sleep(Duration::from_secs(1));
        }
    });
}

/// A line for the log and for `corelog appliance status`.
pub fn describe() -> String {
    describe_devices(Path::new(CLASS_DIR), TIMEOUT_SECONDS.load(Ordering::Relaxed))
}

fn describe_devices(dir: &Path, timeout_seconds: u32) -> String {
    let armed = |name: &String| {
        let [state, identity, timeout] =
            ["state", "identity", "timeout"].map(|it| read(dir.join(name).join(it)));
        (state == "active").then(|| format!("{identity}, {timeout} s"))
    };
    let armed: Vec<String> = names(dir).iter().filter_map(armed).collect();
    match (armed.is_empty(), timeout_seconds) {
        (false, _) => format!("watchdog: {}", armed.join("; ")),
        (true, 0) => "watchdog: off".into(),
        (true, _) => "watchdog: none is usable, so the hardware does not reset a machine that hangs".into(),
    }
}

fn step(timeout_seconds: u32, stalled_seconds: u32) -> Step {
    match (timeout_seconds, stalled_seconds) {
        (0, _) => Step::Disarm,
        (_, STALL_SECONDS_MAX..) => Step::Starve,
        _ => Step::Feed,
    }
}

fn arm(name: &str, open: Option<File>, seconds: u32) -> Option<File> {
    let file = open.map_or_else(|| File::options().write(true).open(format!("/dev/{name}")), Ok);
    let file = file.inspect_err(|error| say!("warning: {name}: {error}")).ok()?;
    let identity = read(format!("{CLASS_DIR}/{name}/identity"));
    match os::set_watchdog_timeout(&file, seconds) {
        Ok(seconds) => say!("{name} ({identity}) resets a machine that hangs for {seconds} s"),
        Err(error) => say!("warning: {name} ({identity}) keeps its own timeout: {error}"),
    }
    Some(file)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn status_says_whether_a_watchdog_is_armed() {
        let dir = it::folder::Folder::new("appliance");
        assert!(describe_devices(dir.path(), 120).contains("none is usable"));
        std::fs::create_dir(dir.join("watchdog0")).unwrap();
        for (file, text) in [("state", "inactive\n"), ("identity", "iTCO_wdt\n"), ("timeout", "120\n")] {
            dir.file(&format!("watchdog0/{file}"), text);
        }
        assert!(describe_devices(dir.path(), 120).contains("none is usable"));
        assert_eq!(describe_devices(dir.path(), 0), "watchdog: off");
        dir.file("watchdog0/state", "active\n");
        assert_eq!(describe_devices(dir.path(), 120), "watchdog: iTCO_wdt, 120 s");
    }

    #[test]
    fn watchdog_is_fed_until_the_main_thread_stalls() {
        assert_eq!([step(120, 899), step(120, 900), step(0, 900)], [Step::Feed, Step::Starve, Step::Disarm]);
        STALLED_SECONDS.store(7, Ordering::Relaxed);
        crate::power::requested();
        assert_eq!(STALLED_SECONDS.load(Ordering::Relaxed), 7, "another thread hides no stall");
        IS_WATCHED.set(true);
        crate::power::requested();
        assert_eq!(STALLED_SECONDS.load(Ordering::Relaxed), 0);
    }
}
