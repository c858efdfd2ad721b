//! Polls the file that `CORELOG_RETENTION_HOLD_FILE` names. While it exists, the retention clock is capped at
//! the time in the file, in milliseconds since 1970. A time ahead of the clock holds nothing back yet: the
//! appliance keeps one there, so that the cap is in place before any step of the clock.

use crate::log;
use crate::os::wall_clock;
use protocol::Timestamp;
use shards::assemble::RetentionHold;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::time::Duration;

const INTERVAL: Duration = Duration::from_secs(1);

/// Reads the retention hold file. It must exist at startup, before any log is opened, and is followed
/// until it is removed.
pub fn start() -> Result<RetentionHold, String> {
    let hold = RetentionHold::default();
    let path = PathBuf::from(std::env::var_os("CORELOG_RETENTION_HOLD_FILE").unwrap_or_default());
    let limit = read(&path).map_err(|why| format!("retention hold file {}: {why}", path.display()))?;
    let Some(limit) = limit else { return Ok(hold) };
    hold.set(Some(limit));
    let mut is_held = report(&path, Some(limit), false);
    let shared = hold.clone();
    let follow = move || loop {
        std::thread::sleep(INTERVAL);
        // A file that is being rewritten leaves the limit as it is.
        let Ok(limit) = read(&path) else { continue };
        shared.set(limit);
        is_held = report(&path, limit, is_held);
        if limit.is_none() {
            return;
        }
    };
    let thread = std::thread::Builder::new().name("retention-hold".into()).spawn(follow);
    thread.map(|_| hold).map_err(|error| format!("no thread for the retention hold: {error}"))
}

/// Logs the beginning or the end of a hold. Returns whether the limit is behind the clock.
fn report(path: &Path, limit: Option<Timestamp>, was_held: bool) -> bool {
    let behind = limit.filter(|limit| *limit < wall_clock());
    match (behind, was_held) {
        (Some(limit), false) => {
            log::warn("retention by time is on hold", &[("file", &path.display()), ("timestamp", &limit.0)]);
        }
        (None, true) => log::info("the retention hold has ended", &[]),
        _ => {}
    }
    behind.is_some()
}

fn read(path: &Path) -> Result<Option<Timestamp>, String> {
    match std::fs::read_to_string(path).map(|text| text.trim().parse::<i64>()) {
        Ok(Ok(ms @ 0..)) => Ok(Some(Timestamp(ms))),
        Ok(_) => Err("expected milliseconds since 1970".into()),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error.to_string()),
    }
}
