//! The first termination signal starts a controlled shutdown. Only a second SIGINT forces an exit: scripts
//! repeat SIGTERM until the process is gone, and supervisors have SIGKILL. SIGQUIT only logs a thread dump.
//!
//! SIGINTs within a second of the first count as one, since `timeout` signals its child and then the group.
//!
//! One thread waits for them; nothing runs inside a signal handler. `block` must have been called before any
//! other thread was started, except that of `Interruptible`.

use crate::node::thread_dump;
use crate::{log, os};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

/// SIGINTs this soon after the first are duplicates.
const DUPLICATE_WINDOW: Duration = Duration::from_secs(1);

/// A thread that leaves the termination signals unblocked, so that they end the process at once.
pub struct Interruptible(Sender<()>, JoinHandle<()>);

impl Interruptible {
    /// Must be called before `block`.
    pub fn start() -> std::io::Result<Self> {
        let (sender, receiver) = channel();
        let thread = std::thread::Builder::new().spawn(move || _ = receiver.recv())?;
        Ok(Self(sender, thread))
    }

    /// Later signals stay pending until `listen` takes them.
    pub fn end(self) {
        drop(self.0);
        self.1.join().expect("waiting does not panic");
    }
}

/// Blocks the signals in this thread and all threads started later.
pub fn block() {
    os::block_signals();
}

/// Starts the signal thread. The receiver gets the number of the first signal.
pub fn listen() -> std::io::Result<Receiver<i32>> {
    let (first, receiver) = channel();
    std::thread::Builder::new().name("signals".into()).spawn(move || {
        let signal = wait_for_end();
        log::info("stopping; a second SIGINT forces an exit", &[("signal", &name(signal))]);
        // The receiver is gone if the node is already shutting down.
        let _ = first.send(signal);
        let mut first_interrupt = (signal == libc::SIGINT).then(Instant::now);
        loop {
            let signal = wait_for_end();
            if signal == libc::SIGINT
                && first_interrupt.get_or_insert_with(Instant::now).elapsed() >= DUPLICATE_WINDOW
            {
                break;
            }
            log::debug("ignoring a signal during the shutdown", &[("signal", &name(signal))]);
        }
        log::warn("forced exit; the log dirs are not marked clean", &[("signal", &"SIGINT")]);
        log::flush();
        std::process::exit(128 + libc::SIGINT);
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
