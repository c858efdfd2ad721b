//! Notifies systemd (`Type=notify`) of readiness and shutdown, and pings its watchdog (`WatchdogSec`) while
//! all event loops respond.
//!
//! Does nothing unless `NOTIFY_SOCKET` is set.

use crate::log;
use shards::Pulse;
use std::io;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::time::Duration;

/// Reports readiness and starts the watchdog pings.
pub fn ready(pulse: Pulse) {
    if !notify("READY=1") {
        return;
    }
    let number = |name: &str| std::env::var(name).ok().and_then(|text| text.parse::<u64>().ok());
    let is_ours = number("WATCHDOG_PID").is_none_or(|pid| pid == u64::from(std::process::id()));
    let Some(timeout_us) = number("WATCHDOG_USEC").filter(|usec| is_ours && *usec > 0) else { return };
    // This interval allows two liveness checks before the watchdog times out and systemd restarts the node.
    let interval = Duration::from_micros(timeout_us / 4);
    let watch = move || {
        loop {
            if pulse.beats(interval) {
                notify("WATCHDOG=1");
            } else {
                log::warn("a core is unresponsive; withholding the systemd watchdog ping", &[]);
            }
            std::thread::sleep(interval);
        }
    };
    if let Err(error) = std::thread::Builder::new().name("watchdog".into()).spawn(watch) {
        log::warn("failed to start the systemd watchdog thread", &[("error", &error)]);
    }
}

/// Reports that shutdown has begun.
pub fn stopping() {
    notify("STOPPING=1");
}

/// Returns whether the notification was sent.
fn notify(state: &str) -> bool {
    let Some(name) = std::env::var_os("NOTIFY_SOCKET") else { return false };
    let send = || -> io::Result<()> {
        let address = match name.as_encoded_bytes().strip_prefix(b"@") {
            Some(name) => SocketAddr::from_abstract_name(name)?,
            None => SocketAddr::from_pathname(&name)?,
        };
        UnixDatagram::unbound()?.send_to_addr(state.as_bytes(), &address).map(drop)
    };
    send().inspect_err(|error| log::warn("failed to notify systemd", &[("error", error)])).is_ok()
}
