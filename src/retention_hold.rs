//! Polls the file that `CORELOG_RETENTION_HOLD_FILE` names. While it exists, the retention clock is capped at
//! the time in the file, in milliseconds since 1970. The appliance writes it after a clock jump.

use crate::log;
use protocol::Timestamp;
use shards::assemble::RetentionHold;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::time::Duration;

const INTERVAL: Duration = Duration::from_secs(1);

/// Reads the retention hold file. A hold can begin only at startup, before any log is opened, and ends when
/// the file is removed.
pub fn start() -> Result<RetentionHold, String> {
    let hold = RetentionHold::default();
    let path = PathBuf::from(std::env::var_os("CORELOG_RETENTION_HOLD_FILE").unwrap_or_default());
    let limit = read(&path).map_err(|why| format!("retention hold file {}: {why}", path.display()))?;
    let Some(limit) = limit else { return Ok(hold) };
    hold.set(Some(limit));
    log::warn("retention by time is on hold", &[("file", &path.display()), ("timestamp", &limit.0)]);
    let shared = hold.clone();
    let follow = move || loop {
        std::thread::sleep(INTERVAL);
        // A file that is being rewritten leaves the limit as it is.
        let Ok(limit) = read(&path) else { continue };
        shared.set(limit);
        if limit.is_none() {
            return log::info("the retention hold has ended", &[]);
        }
    };
    let thread = std::thread::Builder::new().name("retention-hold".into()).spawn(follow);
    thread.map(|_| hold).map_err(|error| format!("no thread for the retention hold: {error}"))
}

fn read(path: &Path) -> Result<Option<Timestamp>, String> {
    match std::fs::read_to_string(path).map(|text| text.trim().parse::<i64>()) {
        Ok(Ok(ms @ 0..)) => Ok(Some(Timestamp(ms))),
        Ok(_) => Err("expected milliseconds since 1970".into()),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error.to_string()),
    }
}
