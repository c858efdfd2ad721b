//! The first termination signal starts a controlled shutdown, and a second forces an exit. SIGQUIT only logs
//! a thread dump.
//!
//! Signals within a second of the first are ignored: `timeout` signals its child and then the group, and a
//! closing terminal sends SIGHUP right after a Ctrl-C.
//!
//! One thread waits for them; nothing runs inside a signal handler. `block` must have been called before any
//! other thread was started.

use crate::node::thread_dump;
use crate::{log, os};
use std::sync::mpsc::{Receiver, channel};
use std::time::{Duration, Instant};

/// Signals this soon after the first are duplicates.
const DUPLICATE_WINDOW: Duration = Duration::from_secs(1);

/// Blocks the signals in this thread and all threads started later.
pub fn block() {
    os::block_signals();
}

/// Starts the signal thread. The receiver gets the number of the first signal; a later one ends the process.
pub fn listen() -> std::io::Result<Receiver<i32>> {
    let (first, receiver) = channel();
    std::thread::Builder::new().name("signals".into()).spawn(move || {
        let signal = wait_for_end();
        log::info("stopping; another signal after one second forces an exit", &[("signal", &name(signal))]);
        // The receiver is gone if the node is already shutting down.
        let _ = first.send(signal);
        let since = Instant::now();
        let mut signal = wait_for_end();
        while since.elapsed() < DUPLICATE_WINDOW {
            log::debug("ignoring a signal within one second of the first", &[("signal", &name(signal))]);
            signal = wait_for_end();
        }
        log::warn("forced exit; the log dirs are not marked clean", &[("signal", &name(signal))]);
        log::flush();
        std::process::exit(128 + signal);
    })?;
    Ok(receiver)
}

fn wait_for_end() -> i32 {
    loop {
        match os::wait_for_signal() {
            libc::SIGQUIT => thread_dump::write(),
            signal => return signal,
        }
    }
}

fn name(signal: i32) -> &'static str {
    match signal {
        libc::SIGTERM => "SIGTERM",
        libc::SIGINT => "SIGINT",
        libc::SIGHUP => "SIGHUP",
        _ => "signal",
    }
}
