//! Carries out the commands of the management port, inside init. The machine is behind [`Host`].
//!
//! Invariants:
//! - `status`, `logs` and `reboot` wait neither for the boot disk nor for the main thread;
//! - one change is in flight at a time, and none starts during a trial or a shutdown;
//! - a body is complete and valid before anything is written.

use super::settings::{PUBLIC_KEYS, Settings, TRUST};
use super::source;
use crate::config::Config;
use crate::console::say;
use crate::log;
use crate::os::{self, Context};
use crate::store::{Policy, Store};
use fleet::message::{Command, READY, Request, Response, Status, copy_exactly, write_response};
use fleet::server::{IDLE_TIMEOUT, lock};
use std::fs::File;
use std::io::{self, Read};
use std::os::unix::net::UnixStream;
use std::sync::{Arc, Mutex};

pub trait Host: Send + Sync {
    /// Validates what [`Config::parse`] cannot: the broker's keys, and certificates.
    fn check(&self, config: &Config) -> Result<(), String>;
    fn details(&self) -> Vec<String>;
    /// What makes the node unhealthy, apart from a broker that is not ready.
    fn problems(&self) -> Vec<String>;
    fn is_stopping(&self) -> bool;
    fn reboot(&self);
}

/// What the boot has found out so far.
#[derive(Clone, Default)]
pub struct Facts {
    pub boot_id: String,
    pub config_id: String,
    pub settings: Settings,
    pub identity: Identity,
    /// As in [`Status`].
    pub broker: &'static str,
    pub has_quorum_leader: Option<bool>,
    pub was_broker_ready: bool,
    /// An operator's request has arrived under the port's current settings.
    pub was_reached: bool,
    pub error: String,
}

/// What the data disks are formatted with.
#[derive(Clone, Default, PartialEq)]
pub struct Identity {
    node_id: String,
    /// Empty for a single node.
    cluster_id: String,
}

pub struct Node {
    pub store: Arc<Store>,
    pub host: Box<dyn Host>,
    pub facts: Mutex<Facts>,
    changing: Mutex<()>,
}

impl Identity {
    pub fn of(config: &Config) -> Identity {
        let cluster_id = config.cluster_id.clone().filter(|_| config.has_quorum()).unwrap_or_default();
        Identity { node_id: config.get("node.id").unwrap_or("1").into(), cluster_id }
    }

    /// A single node may become the first of a cluster.
    fn may_become(&self, new: &Identity) -> bool {
        self.node_id == new.node_id && (self.cluster_id.is_empty() || self.cluster_id == new.cluster_id)
    }
}

impl Node {
    pub fn new(store: Arc<Store>, host: Box<dyn Host>, facts: Facts) -> Node {
        Node { store, host, facts: facts.into(), changing: Mutex::default() }
    }

    pub fn use_config(&self, config: &Config) {
        let mut facts = lock(&self.facts);
        (facts.settings, facts.identity) = (config.management.clone(), Identity::of(config));
    }

    /// Whether the update on trial has yet to show that the port, by which it came, still works.
    pub fn awaits_operator(&self) -> bool {
        self.store.state().is_trial_remote && !lock(&self.facts).was_reached
    }

    /// Handles one connection of the server.
    pub fn serve(&self, mut stream: UnixStream) -> io::Result<()> {
        stream.set_read_timeout(Some(IDLE_TIMEOUT))?;
        stream.set_write_timeout(Some(IDLE_TIMEOUT))?;
        let request = Request::read(&mut stream)?;
        let mut body = (&stream).take(request.body_size);
        let is_change = !matches!(
            request.command,
            Command::Status | Command::Logs { .. } | Command::PreviousLogs | Command::Reboot
        );
        let mut changing = is_change.then(|| self.changing.try_lock());
        let response = match changing {
            Some(Err(_)) => Err("another change is in flight".into()),
            _ => self.handle(request, &mut body).map_err(|error| log::redact(&error)),
        };
        let reboots = response.is_ok() && request.command.reboots();
        drop(changing.take_if(|_| !reboots));
        let sent = io::copy(&mut body, &mut io::sink()).and_then(|_| write_response(&response, &mut &stream));
        if reboots {
            // The server closes the socket when it has sent the response.
            let _ = stream.read_exact(&mut [0]);
            self.host.reboot();
        }
        sent
    }

    pub fn handle(&self, request: Request, body: &mut impl Read) -> Response {
        lock(&self.facts).was_reached = true;
        let facts = lock(&self.facts).clone();
        let mut text = || {
            let mut text = Vec::new();
            copy_exactly(body, &mut text, request.body_size).map(|()| text).context("the request")
        };
        match request.command {
            Command::Status => Ok(self.status(facts).to_json().to_string()),
            Command::Logs { since } => {
                let (lines, next) = log::since(since);
                Ok(lines.into_iter().fold(format!("{next} {}\n", facts.boot_id), |all, it| all + &it + "\n"))
            }
            Command::PreviousLogs => log::previous::text(),
            Command::Reboot => Ok("rebooting".into()),
            Command::Check => self.check(&text()?, &facts).map(|()| "the config is valid".into()),
            _ if self.host.is_stopping() => Err("the node is shutting down".into()),
            Command::Confirm if text()? != facts.config_id.as_bytes() => {
                Err("another config is running".into())
            }
            Command::Confirm => self.store.confirm_config().map(|()| "confirmed".into()),
            _ if self.store.is_on_trial() => {
                Err("an update or a config is on trial; wait for its end, or reboot to roll it back".into())
            }
            Command::Apply => {
                let text = text()?;
                self.check(&text, &facts)?;
                self.store.stage_config(&text).map(|()| "rebooting to try the config".into())
            }
            Command::Update { allows_downgrade } => {
                let mut file = os::memory_file()?;
                let received = copy_exactly(body, &mut file, request.body_size).context("the upload");
                let installed = received.and_then(|()| self.update(&file, &facts.settings, allows_downgrade));
                installed.context("the update is rejected").inspect_err(|error| say!("warning: {error}"))
            }
        }
    }

    fn status(&self, facts: Facts) -> Status {
        let redact = |lines: Vec<String>| lines.iter().map(|line| log::redact(line)).collect();
        let state = self.store.state();
        let mut details = vec![format!("slot: {}", self.store.slot)];
        let fetched = state.fetched.filter(|_| !facts.settings.url.is_empty());
        details.extend(fetched.map(|id| format!("last good fetched config: {id}")));
        details.extend(self.host.details());
        Status {
            boot_id: facts.boot_id,
            version: self.store.version().into(),
            update_id: self.store.running.as_ref().map(|manifest| manifest.id.clone()).unwrap_or_default(),
            config_id: facts.config_id,
            cluster_id: facts.identity.cluster_id,
            is_on_trial: self.store.is_on_trial() || state.is_fetched_on_trial,
            is_broker_ready: facts.broker == READY,
            broker: facts.broker.into(),
            has_quorum_leader: facts.has_quorum_leader,
            error: log::redact(&facts.error),
            problems: redact(self.host.problems()),
            rollbacks: redact(self.store.rollbacks()),
            details: redact(details),
        }
    }

    fn check(&self, text: &[u8], facts: &Facts) -> Result<(), String> {
        let check = || {
            let mut config = Config::parse(text)?;
            let fetched = self.store.fetched_config().filter(|_| !config.management.url.is_empty());
            if let Some(fetched) = &fetched {
                config = source::merge(text, fetched)?;
            }
            if !config.management.is_port_open() {
                return Err(format!("without {TRUST} it could not be confirmed"));
            }
            let is_complete = config.management.url.is_empty() || fetched.is_some();
            if is_complete && facts.was_broker_ready && !facts.identity.may_become(&Identity::of(&config)) {
                return Err("it changes node.id or the cluster; is it another node's file?".into());
            }
            self.host.check(&config)
        };
        check().context("the config is rejected")
    }

    fn update(&self, file: &File, settings: &Settings, allows_downgrade: bool) -> Response {
        if settings.public_keys.is_empty() {
            return Err(format!("updates over the network need {PUBLIC_KEYS}"));
        }
        let downgrade_hint = (!allows_downgrade).then_some("pass --allow-downgrade to install it");
        let update = self.store.accept(file, &Policy { keys: &settings.public_keys, downgrade_hint })?;
        let update = update.ok_or("it is already running")?;
        self.store.install(file, &update)?;
        self.store.save(|state| {
            state.finish_install();
            state.is_trial_remote = true;
        })?;
        Ok(format!("rebooting to try {}", update.manifest.version))
    }
}
