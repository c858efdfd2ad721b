//! Runs an operation on a disk with a timeout. A system call on a hung disk cannot be interrupted, so it gets
//! a thread, which is abandoned at the timeout.
//!
//! Invariant: each disk has at most one operation in flight, so a disk that stays hung costs one timeout.

use crate::os::Context;
use crate::power;
use crate::supervisor::TICK;
use std::collections::BTreeSet;
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// Replaces a longer timeout once the machine is to stop.
const STOP_TIMEOUT: Duration = Duration::from_mins(1);

pub fn run<T: Send + 'static>(
    disk: &str,
    timeout: Duration,
    operation: impl FnOnce() -> Result<T, String> + Send + 'static,
) -> Result<T, String> {
    if !in_flight().insert(disk.into()) {
        return Err("an earlier operation on it has not completed".into());
    }
    let claim = Claim(disk.into());
    let (sender, receiver) = channel();
    let work = move || {
        let result = operation();
        drop(claim);
        let _ = sender.send(result);
    };
    std::thread::Builder::new().spawn(work).context("thread")?;
    let start = Instant::now();
    loop {
        let timeout = if power::requested().is_some() { timeout.min(STOP_TIMEOUT) } else { timeout };
        match receiver.recv_timeout(TICK) {
            Ok(result) => return result,
            Err(RecvTimeoutError::Timeout) if start.elapsed() < timeout => {}
            Err(_) => return Err(format!("it has not responded for {} s", start.elapsed().as_secs())),
        }
    }
}

struct Claim(String);

impl Drop for Claim {
    fn drop(&mut self) {
        in_flight().remove(&self.0);
    }
}

fn in_flight() -> MutexGuard<'static, BTreeSet<String>> {
    static IN_FLIGHT: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());
    IN_FLIGHT.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hung_disk_times_out_once_and_delays_no_other_disk() {
        let (release, hang) = channel::<()>();
        let error = run("hung", Duration::ZERO, move || hang.recv().context("released")).unwrap_err();
        assert!(error.contains("not responded"), "{error}");
        let retry = |disk| run(disk, Duration::MAX, || Ok(7));
        assert!(retry("hung").unwrap_err().contains("earlier operation"));
        assert_eq!([retry("other"), retry("other")], [Ok(7), Ok(7)]);
        drop(release);
        assert!((0..240).any(|_| retry("hung").inspect_err(|_| std::thread::sleep(TICK)).is_ok()));
    }
}
