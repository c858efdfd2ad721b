//! The machine's networks. A thread keeps them configured, whatever the rest of the init process waits for.
//!
//! Invariants:
//! - only hosts from the config file or from DHCP are contacted;
//! - the thread touches no disk, and holds its lock only to exchange values.

pub mod addresses;
mod chrony;
mod claims;
mod conflicts;
mod dhcp;
mod kernel;
mod monitor;
mod plan;
mod ports;
mod process;
mod search;
pub mod settings;
pub mod sntp;

use crate::boot_disk::{self, LOADER_DIR};
use crate::config::Config;
use crate::console::say;
use crate::{log, os};
use addresses::Addresses;
use monitor::{Monitor, Report};
pub use plan::HOSTNAME;
use search::Search;
use settings::Settings;
use std::io::Write;
use std::path::Path;
use std::sync::{LazyLock, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

const PASS_INTERVAL: Duration = Duration::from_millis(500);
/// On the loader partition: the MAC address of the port that worked last.
const PORT_FILE: &str = "port";

/// The broker's view of the networks. They stay up when it is dropped.
pub struct Network {
    /// The values of the broker's keys that have a placeholder.
    values: Vec<String>,
    saved_port: String,
}

#[derive(Default)]
struct Shared {
    settings: Option<Settings>,
    /// New settings that the thread has not taken yet.
    pending: Option<(Settings, Search)>,
    report: Report,
}

impl Network {
    /// Returns at once. Networks that are up with other settings are taken down first.
    pub fn start(config: &Config) -> Network {
        let saved_port = os::read(Path::new(LOADER_DIR).join(PORT_FILE));
        log::syslog::send_to(config.syslog.clone());
        let mut shared = lock();
        let previous = shared.settings.replace(config.network.clone());
        if previous != shared.settings {
            let port = if shared.report.port.is_empty() { &saved_port } else { &shared.report.port }.clone();
            shared.pending = Some((config.network.clone(), Search::new(config, port)));
            let addresses = Addresses(
                config.network.networks.iter().flat_map(|it| it.placeholders(None, None)).collect(),
            );
            shared.report = Report { addresses, ..Report::default() };
        }
        if previous.is_none() {
            std::thread::spawn(run);
        }
        let mut network = Network { values: Vec::new(), saved_port };
        network.use_broker_keys(config);
        network
    }

    pub fn use_broker_keys(&mut self, config: &Config) {
        let values = config.broker.iter().map(|entry| &entry.value);
        self.values = values.filter(|value| value.contains("{address")).cloned().collect();
    }

    /// The main address and those that the broker's keys name, once all of them are there.
    pub fn addresses(&self) -> Option<Addresses> {
        current().require(|placeholder| self.values.iter().any(|it| it.contains(placeholder)))
    }

    pub fn has_time_server(&self) -> bool {
        lock().report.has_time_server
    }

    /// Records a newly chosen port on the boot disk.
    pub fn poll(&mut self) {
        let port = lock().report.port.clone();
        if port.is_empty() || port == self.saved_port {
            return;
        }
        self.saved_port.clone_from(&port);
        // A slow boot disk must not stall the supervisor.
        let _ = std::thread::Builder::new().spawn(move || save_port(&port));
    }
}

pub fn current() -> Addresses {
    lock().report.addresses.clone()
}

/// Describes the main network's static address if another host has it.
pub fn conflict() -> Option<String> {
    lock().report.conflict.clone()
}

/// Those that chronyd uses.
pub fn time_servers() -> Vec<String> {
    lock().report.time_servers.clone()
}

/// The ports, links and addresses, and what is being waited for.
pub fn describe() -> Vec<String> {
    lock().report.lines.clone()
}

/// The lines that show a network, or its redundancy, to be missing.
pub fn problems() -> Vec<String> {
    lock().report.problems.clone()
}

pub fn macs() -> Vec<String> {
    ports::list(Path::new("/sys")).into_iter().map(|port| port.mac).collect()
}

fn save_port(port: &str) {
    let save = || {
        let mut file = std::fs::File::create(Path::new(LOADER_DIR).join(PORT_FILE))?;
        file.write_all(port.as_bytes()).and_then(|()| file.sync_all())
    };
    match boot_disk::writable(LOADER_DIR, save) {
        Ok(()) => say!("the port {port} is preferred from now on"),
        Err(error) => say!("warning: the port cannot be remembered: {error}"),
    }
}

fn lock() -> MutexGuard<'static, Shared> {
    static SHARED: LazyLock<Mutex<Shared>> = LazyLock::new(Mutex::default);
    SHARED.lock().unwrap_or_else(PoisonError::into_inner)
}

fn run() {
    let mut monitor = Monitor::default();
    let mut wanted = None;
    loop {
        let pending = lock().pending.take();
        if pending.is_some() {
            std::mem::take(&mut monitor).take_down();
            wanted = pending;
        }
        if let Some((settings, search)) = &mut wanted {
            let report = monitor.pass(settings, search);
            let mut shared = lock();
            if shared.pending.is_none() {
                shared.report = report;
            }
        }
        std::thread::sleep(PASS_INTERVAL);
    }
}
