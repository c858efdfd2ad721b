//! What systemd is told of a node (`Type=notify`): that it is ready, that it stops, and as long as every core turns that it lives
//! (`WatchdogSec`).
//!
//! Without systemd, which names a socket in the environment, nothing is done.

use crate::log;
use shards::Pulse;
use std::io;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::time::Duration;

/// The node serves; from here on systemd hears of it as often as it wants to.
pub fn ready(pulse: Pulse) {
    if !tell("READY=1") {
        return;
    }
    let number = |name: &str| std::env::var(name).ok().and_then(|text| text.parse::<u64>().ok());
    let is_ours = number("WATCHDOG_PID").is_none_or(|pid| pid == u64::from(std::process::id()));
    let Some(patience) = number("WATCHDOG_USEC").filter(|usec| is_ours && *usec > 0) else { return };
    // Two chances in the time after which systemd starts the node anew.
    let interval = Duration::from_micros(patience / 4);
    let watch = move || {
        loop {
            if pulse.beats(interval) {
                tell("WATCHDOG=1");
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

/// The node was asked to stop.
pub fn stopping() {
    tell("STOPPING=1");
}

/// Whether systemd has heard it.
fn tell(state: &str) -> bool {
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
