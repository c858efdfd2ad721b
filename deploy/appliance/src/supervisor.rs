//! Runs the broker: restarts it with backoff, and follows its health through systemd's notification protocol,
//! which needs no listener. Commits an update once the broker has stayed healthy.

use crate::boot_disk::BootDisk;
use crate::clock::{self, Clock};
use crate::config::Config;
use crate::console::{self, say};
use crate::devices::Drivers;
use crate::network::Network;
use crate::network::addresses::Addresses;
use crate::os::{self, Context};
use crate::recovery::Recovery;
use crate::status::broker::Process;
use crate::{log, management, metrics, power, status};
use std::os::unix::net::UnixDatagram;
use std::process::{Child, Stdio};
use std::time::{Duration, Instant};

pub const PROPERTIES: &str = "/run/server.properties";
pub const TICK: Duration = Duration::from_millis(250);
const SOCKET: &str = "/run/notify";
/// The broker pings four times in this period while all its event loops respond.
const WATCHDOG: Duration = Duration::from_secs(30);
/// A trial succeeds with a ping this long after the broker became ready.
const TRIAL_HEALTHY_MIN: Duration = Duration::from_secs(5);
const TRIAL_EXITS_MAX: u32 = 3;
const BACKOFF_MAX: Duration = Duration::from_mins(1);
const STOP_TIMEOUT: Duration = Duration::from_secs(330);
const TRIAL_STOP_TIMEOUT: Duration = Duration::from_secs(30);
/// A process that outlives SIGKILL for this long is stuck in a driver, and holds the log directories' locks.
const KILL_TIMEOUT: Duration = Duration::from_mins(5);
const SCAN_INTERVAL: Duration = Duration::from_secs(5);
const REPORT_INTERVAL: Duration = Duration::from_mins(5);

/// Prints why the broker is down, when the cause changes and every five minutes.
#[derive(Default)]
pub struct Outage(Option<(String, Instant)>);

impl Outage {
    pub fn report(&mut self, error: &str) {
        management::set_error(error);
        if self.0.as_ref().is_none_or(|(last, at)| last != error || at.elapsed() > REPORT_INTERVAL) {
            say!("error: {error}\nthe broker is not running");
            self.0 = Some((error.into(), Instant::now()));
        }
    }
}

struct Broker {
    child: Child,
    address: Addresses,
    /// When it became ready, and its last ping.
    health: Option<(Instant, Instant)>,
    killed: Option<Instant>,
}

/// Returns when the machine is to stop, with the broker stopped. `configure` writes `PROPERTIES` for an
/// address.
pub fn run(
    boot: &mut BootDisk,
    network: &mut Network,
    drivers: &mut Drivers,
    clock: &mut Clock,
    disks: &mut Recovery,
    config: &Config,
    configure: impl Fn(&Config, &Addresses) -> Result<(), String>,
) -> Result<(), String> {
    let socket = UnixDatagram::bind(SOCKET).context(SOCKET)?;
    socket.set_read_timeout(Some(TICK)).context(SOCKET)?;
    std::os::unix::fs::chown(SOCKET, Some(os::BROKER_ID), None).context(SOCKET)?;
    // The previous boot explains no rollback from here on.
    log::previous::take_cause();
    let mut running = None::<Broker>;
    let mut exits = 0;
    let mut start_at = Instant::now();
    let mut scanned = Instant::now();
    let mut outage = Outage::default();
    let mut is_restart = false;
    let mut applied = None;
    while power::requested().is_none() {
        status::broker::set_process(running.as_ref().map_or(Process::Absent, Broker::process));
        network.poll();
        clock.poll();
        let is_scan_due = scanned.elapsed() > SCAN_INTERVAL;
        if is_scan_due {
            // A disk, a keyboard or a network card may be plugged in at any time.
            drivers.poll();
            scanned = Instant::now();
        }
        // After the polls, so that a slow driver or boot disk is not taken for a broker that sends no pings.
        let mut buffer = [0; 64];
        let size = socket.recv(&mut buffer).unwrap_or(0);
        let Some(broker) = &mut running else {
            if management::wants_restart() {
                let Some(config) = management::switch_config() else { break };
                network.use_broker_keys(&config);
                applied = Some(config);
                exits = 0;
                start_at = Instant::now();
            }
            let config = applied.as_ref().unwrap_or(config);
            if let Some(address) = network.addresses().filter(|_| Instant::now() >= start_at) {
                let mounted = if std::mem::replace(&mut is_restart, true) { disks.remount() } else { Ok(()) };
                match mounted.and_then(|()| configure(config, &address)).and_then(|()| Broker::start(address))
                {
                    Ok(broker) => (running, outage) = (Some(broker), Outage::default()),
                    Err(error) if boot.is_trial => return Err(error),
                    Err(error) => {
                        outage.report(&error);
                        start_at = Instant::now() + SCAN_INTERVAL;
                    }
                }
            }
            continue;
        };
        broker.on_message(&buffer[..size]);
        let healthy = broker.health.map_or(Duration::ZERO, |(ready, pinged)| pinged - ready);
        if boot.is_trial
            && healthy >= TRIAL_HEALTHY_MIN
            && !management::awaits_operator()
            && power::end_trial()
        {
            match boot.commit() {
                Ok(()) => say!("the update succeeded; slot {} is now active", boot.store.slot),
                Err(error) => say!("warning: the update cannot be made permanent: {error}"),
            }
        }
        if let Ok(Some(status)) = broker.child.try_wait() {
            status::broker::on_exit(&status.to_string());
            exits = if healthy > BACKOFF_MAX { 1 } else { exits + 1 };
            if boot.is_trial && exits >= TRIAL_EXITS_MAX && !boot.store.state().is_trial_shared {
                return Err(format!("the broker exited {exits} times"));
            }
            let backoff = Duration::from_secs(1 << (exits - 1).min(6)).min(BACKOFF_MAX);
            say!("the broker exited ({status}); restarting it in {} s", backoff.as_secs());
            running = None;
            start_at = Instant::now() + backoff;
        } else if let Some(killed) = broker.killed {
            if killed.elapsed() > KILL_TIMEOUT {
                say!("error: the broker has not exited {} s after it was killed", KILL_TIMEOUT.as_secs());
                return Ok(());
            }
        } else if management::wants_restart() {
            say!("the config changes; restarting the broker");
            running.take_if(|broker| broker.stop(STOP_TIMEOUT));
        } else if network.addresses().is_some_and(|address| address != broker.address) {
            say!("the address has changed; restarting the broker");
            running.take_if(|broker| broker.stop(STOP_TIMEOUT));
        } else if broker.health.take_if(|(_, pinged)| pinged.elapsed() > WATCHDOG).is_some() {
            say!("the broker has not responded for {} s; killing it", WATCHDOG.as_secs());
            broker.kill();
        } else if is_scan_due && broker.health.is_some() && disks.poll() {
            running.take_if(|broker| broker.stop(STOP_TIMEOUT));
        }
    }
    if let Some(mut broker) = running {
        log::previous::freeze_cause();
        say!("stopping the broker");
        if !broker.stop(if boot.is_trial { TRIAL_STOP_TIMEOUT } else { STOP_TIMEOUT }) {
            broker.wait(SCAN_INTERVAL);
        }
    }
    Ok(())
}

impl Broker {
    fn start(address: Addresses) -> Result<Broker, String> {
        let mut command = os::corelog(&["start", PROPERTIES]);
        command.env("NOTIFY_SOCKET", SOCKET).env("WATCHDOG_USEC", WATCHDOG.as_micros().to_string());
        command.env("CORELOG_RETENTION_HOLD_FILE", clock::HOLD_FILE);
        command.env("CORELOG_STATE_SOCKET", status::broker::SOCKET);
        command.env("CORELOG_HOST_METRICS_SOCKET", metrics::SOCKET);
        let mut child = os::spawn(command.stdout(Stdio::piped()))?;
        child.stdout.take().into_iter().for_each(console::forward);
        Ok(Broker { child, address, health: None, killed: None })
    }

    fn process(&self) -> Process {
        match (self.killed, self.health) {
            (Some(_), _) => Process::Killed,
            (None, Some(_)) => Process::Ready,
            (None, None) => Process::Starting,
        }
    }

    fn on_message(&mut self, message: &[u8]) {
        let now = Instant::now();
        match message {
            b"READY=1" => {
                self.health = Some((now, now));
                status::broker::set_process(self.process());
                self.address.main().into_iter().for_each(status::print);
            }
            b"WATCHDOG=1" => self.health = self.health.map(|(ready, _)| (ready, now)),
            _ => {}
        }
    }

    /// Returns whether the broker has exited. Otherwise it has been sent SIGKILL.
    fn stop(&mut self, timeout: Duration) -> bool {
        os::terminate(&self.child);
        let has_exited = self.wait(timeout);
        if !has_exited {
            say!("the broker did not stop within {} s; killing it", timeout.as_secs());
            self.kill();
        }
        has_exited
    }

    fn wait(&mut self, timeout: Duration) -> bool {
        let deadline = Instant::now() + timeout;
        while Instant::now() < deadline {
            if let Ok(Some(status)) = self.child.try_wait() {
                say!("the broker has stopped ({status})");
                return true;
            }
            std::thread::sleep(TICK);
        }
        false
    }

    fn kill(&mut self) {
        let _ = self.child.kill();
        self.killed = Some(Instant::now());
    }
}
