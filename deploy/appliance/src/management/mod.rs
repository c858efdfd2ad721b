//! Operation from a distance: connects the commands (`node`), the choice of the config (`source`) and the
//! unprivileged children (`child`) to this machine.
//!
//! Invariants:
//! - no port is open without `appliance.management.trust`;
//! - the port and the deadline of a config's trial do not depend on the main thread, a data disk or the
//!   broker.

pub mod child;
mod doctor;
mod node;
mod restart;
pub mod settings;
mod source;
#[cfg(test)]
mod tests;

use crate::config::{Config, FILE};
use crate::console::say;
use crate::devices::Drivers;
use crate::identity::Identity;
use crate::network::{self, Network};
use crate::os::{self, Context};
use crate::slots::Step;
use crate::store::{Store, warn};
use crate::{boot_disk, broker, inventory, job, kernel, log, power, shared_files, status, tuning, xfs};
use fleet::message::Response;
use fleet::message::{DOWN, READY};
use fleet::server::{REQUESTS_MAX, lock};
use node::{Facts, Host, Node};
use restart::{BootKeys, Restart};
use settings::Settings;
use source::{Choice, Origin, Uplink};
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::UnixListener;
use std::process::Child;
use std::sync::{Arc, OnceLock};
use std::thread::sleep;
use std::time::{Duration, Instant};

const TICK: Duration = Duration::from_secs(1);
/// For the link, DHCP and the config server together.
const FETCH_TIMEOUT: Duration = Duration::from_secs(90);
const BACKOFF: Duration = Duration::from_secs(30);
/// Longer than the broker may take to stop.
const RESTART_TIMEOUT: Duration = Duration::from_mins(10);

static NODE: OnceLock<Node> = OnceLock::new();

struct Machine;

struct Startup<'a> {
    node: &'static Node,
    drivers: &'a mut Drivers,
    is_port_started: bool,
    reported: String,
}

/// Returns the config of this boot, or `None` if the machine is to stop. With a config file, the network and
/// the management port are started.
pub fn start(store: &Arc<Store>, drivers: &mut Drivers) -> Result<Option<Config>, String> {
    let was_applied = store.state().applied.is_some();
    let loader_settings = os::read(kernel::block_path());
    let command_line = os::read("/proc/cmdline");
    let Some(local) = local_config(store, &loader_settings, &command_line)? else {
        let config = Config::read(&store.paths.config_dir)?;
        config.kernel.apply();
        return Ok(Some(config));
    };
    let boot_id = os::read("/proc/sys/kernel/random/boot_id");
    let facts = Facts { boot_id, config_id: fleet::id_of(&local), broker: DOWN, ..Facts::default() };
    let node = NODE.get_or_init(|| Node::new(store.clone(), Box::new(Machine), facts));
    let is_unconfirmed = || node.is_config_on_trial() && lock(&node.facts).restarts_count == 0;
    if is_unconfirmed() {
        say!("the applied config is on trial");
        spawn(move || limit_trial(node, "the applied config was not confirmed", is_unconfirmed))?;
    }
    let mut startup = Startup { node, drivers, is_port_started: false, reported: String::new() };
    let Some(Choice { config, origin }) = source::choose(store, &local, &mut startup)? else {
        return Ok(None);
    };
    set_error("");
    lock(&node.facts).boot_keys = BootKeys::of(&config, &local);
    // Kernel arguments take effect one boot later, and must not escape a trial or outlast its rollback.
    if config.kernel.apply() && maybe_repeat_boot(store, was_applied, &origin)? {
        return Ok(None);
    }
    if let Origin::Fetched { text, changes_port } = origin {
        spawn(move || keep_when_proven(node, &text, changes_port))?;
    }
    Ok(Some(config))
}

/// If this boot is a config's trial or rollback, makes the next one the same and returns true.
fn maybe_repeat_boot(store: &Store, was_applied: bool, origin: &Origin) -> Result<bool, String> {
    let is_fallback = matches!(origin, Origin::Fallback);
    if !was_applied && !is_fallback && !store.state().is_fetched_on_trial {
        return Ok(false);
    }
    store.save(|state| {
        if let Some((step @ Step::Trial, _)) = &mut state.applied {
            *step = Step::Staged;
        }
        state.is_fetched_on_trial = is_fallback;
    })?;
    log::previous::hand_over(store.rollbacks());
    Ok(true)
}

/// The config file of this boot. An applied one must not pass its trial without its kernel arguments.
fn local_config(store: &Store, loader_settings: &str, command_line: &str) -> Result<Option<Vec<u8>>, String> {
    let text = store.config_for_boot()?;
    let on_trial = text.as_ref().filter(|_| matches!(store.state().applied, Some((Step::Trial, _))));
    match on_trial.map(|text| Config::parse(text)) {
        Some(Ok(config)) if config.kernel.has_failed_to_boot(loader_settings, command_line) => {
            store.roll_back_config("the machine does not boot with its appliance.kernel.arguments")
        }
        _ => Ok(text),
    }
}

/// Records what the mounted data disks are formatted with. `are_all`: no disk of this node was left out.
pub fn record_identity(store: &Store, are_all: bool) {
    let Ok(identity) = job::run("identity", xfs::TIMEOUT, || Ok(Identity::read(xfs::DATA.as_ref()))) else {
        return;
    };
    if identity.is_none() && !are_all {
        return;
    }
    NODE.get().into_iter().for_each(|node| lock(&node.facts).identity.clone_from(&identity));
    if store.state().identity != identity {
        warn(store.save(|state| state.identity = identity));
    }
}

/// Whether the main thread follows [`wants_restart`].
pub fn set_supervised(is_supervised: bool) {
    NODE.get().into_iter().for_each(|node| lock(&node.facts).is_supervised = is_supervised);
}

/// Whether the broker is to be stopped for [`switch_config`].
pub fn wants_restart() -> bool {
    NODE.get().is_some_and(|node| lock(&node.facts).restart.is_some())
}

/// Returns `None` if a reboot has to do it.
pub fn switch_config() -> Option<Config> {
    let config = NODE.get()?.switch_config().inspect_err(|error| {
        say!("error: the config cannot be changed without a reboot: {error}");
        power::request_reboot();
    });
    config.ok()
}

pub fn awaits_operator() -> bool {
    NODE.get().is_some_and(Node::awaits_operator)
}

/// `state` is a value of [`fleet::message::Status::broker`].
pub fn set_broker(state: &'static str, has_quorum_leader: Option<bool>, error: String) {
    let Some(mut facts) = NODE.get().map(|node| lock(&node.facts)) else { return };
    facts.broker = state;
    facts.has_quorum_leader = has_quorum_leader;
    facts.error = error;
    facts.was_broker_ready |= state == READY;
}

/// Records why the broker is down.
pub fn set_error(error: &str) {
    status::broker::set_error(error);
}

impl Host for Machine {
    fn check(&self, config: &Config) -> Result<(), String> {
        const INPUT: &str = "/proc/self/fd/0";
        tuning::check(config)?;
        child::run(child::command(child::CHECK, &config.management, &[])?)?;
        let mut command = os::corelog(&["config", "check", INPUT]);
        let addresses = config.network.example_addresses();
        command.stdin(child::input(&broker::properties(config, &addresses, &broker::Dirs::example(), None))?);
        let check = || child::run(command).map(drop).map_err(|report| report.replace(INPUT, FILE));
        shared_files::lend(config, check)
    }

    fn details(&self) -> Vec<String> {
        [network::describe(), status::describe(), tuning::describe()].concat()
    }

    fn problems(&self) -> Vec<String> {
        status::problems()
    }

    fn is_stopping(&self) -> bool {
        power::requested().is_some()
    }

    fn reboot(&self) {
        power::request_reboot();
    }

    fn limit_restart(&self) {
        if NODE.get().is_none_or(|node| spawn(move || limit_restart(node)).is_err()) {
            self.reboot();
        }
    }

    fn doctor(&self, is_json: bool) -> Response {
        doctor::run(is_json)
    }

    fn gives_up_all_disks(&self, config: &Config) -> bool {
        let disks = inventory::read(boot_disk::LOADER_DIR.as_ref()).unwrap_or_default();
        !disks.is_empty() && disks.iter().all(|disk| config.disks.forgets(&disk.uuid))
    }
}

impl Uplink for Startup<'_> {
    fn connect(&mut self, config: &Config) {
        config.kernel.open_console();
        Network::start(config);
        self.node.use_config(config);
        if config.management.is_port_open() && !std::mem::replace(&mut self.is_port_started, true) {
            warn(open_port(self.node));
        }
    }

    fn fetch(&mut self, config: &Config) -> Result<Vec<u8>, String> {
        let settings = &config.management;
        let start = Instant::now();
        let attempt = || {
            network::current().main().ok_or("the network is not up")?;
            let serial = os::read("/sys/class/dmi/id/product_serial");
            let urls = source::urls(&settings.url, &network::macs(), &serial)?;
            child::run(child::command(child::FETCH, settings, &urls)?)
        };
        loop {
            match attempt() {
                Err(cause) if start.elapsed() < FETCH_TIMEOUT && power::requested().is_none() => {
                    self.report(&format!("waiting for the config server: {cause}"));
                    // This takes two seconds, and finds a late network card.
                    self.drivers.settle();
                }
                result => return result,
            }
        }
    }

    fn check(&mut self, config: &Config) -> Result<(), String> {
        Machine.check(config)
    }

    fn has_failed_to_boot(&self, config: &Config) -> bool {
        config.kernel.has_failed_to_boot(&os::read(kernel::block_path()), &os::read("/proc/cmdline"))
    }

    fn back_off(&mut self, cause: &str) -> bool {
        let macs = network::macs().join(", ");
        let serial = os::read("/sys/class/dmi/id/product_serial");
        self.report(&format!("{cause}\nretrying; MAC addresses [{macs}], serial number [{serial}]"));
        let start = Instant::now();
        while start.elapsed() < BACKOFF && power::requested().is_none() {
            sleep(TICK);
        }
        power::requested().is_none()
    }
}

impl Startup<'_> {
    fn report(&mut self, text: &str) {
        set_error(text);
        if std::mem::replace(&mut self.reported, text.into()) != text {
            say!("{text}");
        }
    }
}

fn keep_when_proven(node: &Node, text: &[u8], changes_port: bool) {
    if changes_port {
        say!("the fetched config changes the management port; it is kept only if a request arrives there");
    }
    let is_unproven = || {
        let facts = lock(&node.facts);
        !facts.was_broker_ready || (changes_port && !facts.was_reached)
    };
    if node.store.state().is_fetched_on_trial {
        limit_trial(node, "the fetched config did not pass its trial", is_unproven);
    }
    while is_unproven() {
        sleep(TICK);
    }
    warn(
        node.store
            .keep_fetched_config(text)
            .map(|()| say!("the fetched config is kept as the last good one")),
    );
}

/// Returns at the end of the trial, or at its timeout with a reboot requested.
fn limit_trial(node: &Node, failure: &str, is_on_trial: impl Fn() -> bool) {
    let start = Instant::now();
    while is_on_trial() {
        // No operator can reach the node, and the other host must not be disturbed.
        if let Some(conflict) = network::conflict() {
            say!("error: {conflict}; rolling the config back");
            // The saved log takes a trial's cause every two seconds, until a reboot is requested.
            sleep(TICK * 6);
            return power::request_reboot();
        }
        let timeout = lock(&node.facts).settings.timeout;
        if start.elapsed() > timeout {
            say!("{failure} within {} s; rolling it back", timeout.as_secs());
            return power::request_reboot();
        }
        sleep(TICK);
    }
}

/// Follows a trial without a reboot, and requests its rollback at the timeout.
fn limit_restart(node: &Node) {
    let wait_for_restart = || {
        let start = Instant::now();
        while lock(&node.facts).restart.is_some() {
            if start.elapsed() > RESTART_TIMEOUT {
                say!("error: the broker was not restarted within {} s; rebooting", RESTART_TIMEOUT.as_secs());
                power::request_reboot();
                return false;
            }
            sleep(TICK / 4);
        }
        true
    };
    if !wait_for_restart() {
        return;
    }
    let start = Instant::now();
    let Facts { restarts_count, settings, .. } = lock(&node.facts).clone();
    while node.is_config_on_trial() && lock(&node.facts).restarts_count == restarts_count {
        if start.elapsed() > settings.timeout {
            let seconds = settings.timeout.as_secs();
            let cause = format!("it was not confirmed within {seconds} s: {}", status::cause_of_failure());
            lock(&node.facts).restart = Some(Restart::Rollback(cause));
            wait_for_restart();
            return;
        }
        sleep(TICK);
    }
}

fn open_port(node: &'static Node) -> Result<(), String> {
    let listener = Arc::new(UnixListener::bind(child::SOCKET).context(child::SOCKET)?);
    fs::set_permissions(child::SOCKET, fs::Permissions::from_mode(0o600)).context(child::SOCKET)?;
    std::os::unix::fs::chown(child::SOCKET, Some(child::ID), None).context(child::SOCKET)?;
    for listener in std::iter::repeat_n(listener, REQUESTS_MAX) {
        spawn(move || {
            loop {
                // The server reports failures.
                if listener.accept().and_then(|(stream, _)| node.serve(stream)).is_err() {
                    sleep(TICK);
                }
            }
        })?;
    }
    spawn(|| supervise_server(node))
}

/// Restarts the server when it exits, and when its settings or its address change.
fn supervise_server(node: &Node) {
    let wanted = || {
        let settings = Some(lock(&node.facts).settings.clone()).filter(Settings::is_port_open)?;
        Some((network::current().expand(&settings.listener)?, settings))
    };
    let start = |(address, settings): &(String, Settings)| -> Result<Child, String> {
        os::spawn(&mut child::command(child::SERVE, settings, std::slice::from_ref(address))?)
    };
    let mut backoff = TICK;
    loop {
        let Some(current) = wanted() else {
            sleep(TICK);
            continue;
        };
        let is_wanted = || wanted().is_some_and(|it| it.0 == current.0 && it.1.has_same_port(&current.1));
        let ended = start(&current).and_then(|mut server| {
            while is_wanted() && matches!(server.try_wait(), Ok(None)) {
                sleep(TICK);
            }
            server.kill().and_then(|()| server.wait()).context("wait")
        });
        lock(&node.facts).was_reached = false;
        if is_wanted() {
            let cause = ended.map_or_else(|error| error, |status| status.to_string());
            say!("warning: the management port has closed ({cause}); retrying in {} s", backoff.as_secs());
            sleep(backoff);
            backoff = BACKOFF.min(backoff * 2);
        }
    }
}

fn spawn(work: impl FnOnce() + Send + 'static) -> Result<(), String> {
    std::thread::Builder::new().spawn(work).map(drop).context("cannot start a thread")
}
