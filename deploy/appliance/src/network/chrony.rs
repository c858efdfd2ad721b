//! chronyd as an NTP client.
//!
//! chronyd backs off for many minutes from a server that is silent or whose name does not resolve. So until
//! the clock has been synchronized once, it is restarted, at most five minutes apart.

use super::process::Process;
use crate::console::say;
use crate::os::{self, Context};
use std::time::{Duration, Instant};

const RESTART_BACKOFF: Duration = Duration::from_secs(10);
const SYNC_TIMEOUT: Duration = Duration::from_mins(1);

#[derive(Default)]
pub struct Chrony {
    pub servers: Vec<String>,
    process: Option<Process>,
    started: Option<Instant>,
    starts_count: u32,
    was_synchronized: bool,
}

impl Chrony {
    /// Without `servers`, as between two leases, the previous ones stay.
    pub fn poll(&mut self, servers: Vec<String>, has_new_address: bool) {
        let is_changed = !servers.is_empty() && servers != self.servers;
        if is_changed {
            self.servers = servers;
        } else if self.servers.is_empty() {
            return;
        }
        self.was_synchronized = self.was_synchronized || os::is_clock_synchronized();
        let age = self.started.map_or(Duration::MAX, |at| at.elapsed());
        let has_exited = self.process.as_mut().is_none_or(Process::has_exited) && age > RESTART_BACKOFF;
        let is_late = age > SYNC_TIMEOUT * self.starts_count.min(5);
        if is_changed || has_exited || (!self.was_synchronized && (is_late || has_new_address)) {
            if is_late && !is_changed && !self.was_synchronized {
                say!("warning: no time server has responded; retrying {}", self.servers.join(", "));
            }
            self.start().unwrap_or_else(|error| say!("warning: {error}"));
        }
    }

    fn start(&mut self) -> Result<(), String> {
        self.process = None;
        self.started = Some(Instant::now());
        self.starts_count += 1;
        let _ = std::fs::remove_file("/run/chronyd.pid");
        let mut text = String::from(
            "port 0\ncmdport 0\nbindcmdaddress /\npidfile /run/chronyd.pid\nmakestep 1 3\nrtcsync\n",
        );
        text.extend(self.servers.iter().map(|server| format!("server {server} iburst\n")));
        std::fs::write("/run/chrony.conf", text).context("chrony.conf")?;
        let arguments = ["-d", "-u", "_chrony", "-f", "/run/chrony.conf"];
        self.process = Some(Process(os::spawn(&mut os::command("chronyd", &arguments))?));
        Ok(())
    }
}
