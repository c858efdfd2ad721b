//! Carries out the commands of the management port, inside init. The machine is behind [`Host`].
//!
//! Invariants:
//! - `status`, `logs` and `reboot` wait neither for the boot disk nor for the main thread;
//! - one change is in flight at a time, and none starts during a trial or a shutdown;
//! - a body is complete and valid before anything is written.

use super::restart::{BootKeys, RESTARTING, Restart};
use super::settings::{PUBLIC_KEYS, Settings, TRUST};
use super::source;
use crate::config::Config;
use crate::console::say;
use crate::identity::Identity;
use crate::log;
use crate::os::{self, Context};
use crate::store::{Policy, Store};
use fleet::message::{Command, READY, Request, Response, Status, Trial, copy_exactly, write_response};
use fleet::server::{IDLE_TIMEOUT, lock};
use fleet::update::Manifest;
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
    /// Watches over the restart that [`Facts::restart`] requests, and over its trial.
    fn limit_restart(&self);
    fn doctor(&self, is_json: bool) -> Response;
    /// Whether `config` erases or forgets every data disk.
    fn gives_up_all_disks(&self, config: &Config) -> bool;
}

/// What the boot has found out so far.
#[derive(Clone, Default)]
pub struct Facts {
    pub boot_id: String,
    pub config_id: String,
    pub settings: Settings,
    pub boot_keys: BootKeys,
    /// Empty for a single node.
    pub cluster_id: String,
    /// `None` until the data disks are formatted.
    pub identity: Option<Identity>,
    /// The boot has come so far that the broker can be restarted.
    pub is_supervised: bool,
    pub restart: Option<Restart>,
    pub restarts_count: u64,
    /// The id of the update that this boot has staged.
    pub staged_id: String,
    /// As in [`Status`].
    pub broker: &'static str,
    pub has_quorum_leader: Option<bool>,
    pub was_broker_ready: bool,
    /// An operator's request has arrived under the port's current settings.
    pub was_reached: bool,
    pub error: String,
}

pub struct Node {
    pub store: Arc<Store>,
    pub host: Box<dyn Host>,
    pub facts: Mutex<Facts>,
    pub(super) changing: Mutex<()>,
}

impl Node {
    pub fn new(store: Arc<Store>, host: Box<dyn Host>, facts: Facts) -> Node {
        let facts = Facts { identity: store.state().identity, ..facts };
        Node { store, host, facts: facts.into(), changing: Mutex::default() }
    }

    pub fn use_config(&self, config: &Config) {
        let mut facts = lock(&self.facts);
        facts.settings = config.management.clone();
        facts.cluster_id = config.cluster_id.clone().filter(|_| config.has_quorum()).unwrap_or_default();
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
            Command::Doctor { .. }
                | Command::Status
                | Command::Logs { .. }
                | Command::PreviousLogs
                | Command::Reboot
        );
        let mut changing = is_change.then(|| self.changing.try_lock());
        let response = match changing {
            Some(Err(_)) => Err("another change is in flight".into()),
            _ => self.handle(request, &mut body).map_err(|error| log::redact(&error)),
        };
        let reboots = response.as_ref().is_ok_and(|text| text != RESTARTING) && request.command.reboots();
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
            Command::Status => Ok(self.status(facts).to_json(None)),
            Command::Logs { since } => {
                let (lines, next) = log::since(since);
                Ok(lines.into_iter().fold(format!("{next} {}\n", facts.boot_id), |all, it| all + &it + "\n"))
            }
            Command::PreviousLogs => log::previous::text(),
            Command::Reboot => Ok("rebooting".into()),
            Command::Doctor { is_json } => self.host.doctor(is_json).map(|report| log::redact(&report)),
            Command::Check => self.check(&text()?, &facts).map(|_| "the config is valid".into()),
            _ if self.host.is_stopping() => Err("the node is shutting down".into()),
            _ if facts.restart.is_some() => Err("the broker is being restarted for another config".into()),
            Command::Confirm if text()? != facts.config_id.as_bytes() => {
                Err("another config is running".into())
            }
            Command::Confirm => self.store.confirm_config().map(|()| "confirmed".into()),
            Command::Switch { .. } if self.store.state().active != self.store.slot => {
                let id = text()?;
                let previous = self.store.previous().filter(|previous| previous.id.as_bytes() == id);
                let previous = previous.ok_or("an update is on trial; wait for its end, or roll it back")?;
                Ok(format!("rebooting to end the trial and return to {}", previous.version))
            }
            _ if self.store.is_on_trial() => {
                Err("an update or a config is on trial; wait for its end, or reboot to roll it back".into())
            }
            Command::Apply => {
                let text = text()?;
                let is_restart_enough = self.check(&text, &facts)?;
                self.store.stage_config(&text)?;
                if !is_restart_enough {
                    return Ok("rebooting to try the config".into());
                }
                lock(&self.facts).restart = Some(Restart::Trial);
                self.host.limit_restart();
                Ok(RESTARTING.into())
            }
            Command::Update { allows_downgrade } | Command::Stage { allows_downgrade } => {
                let mut file = os::memory_file()?;
                let received = copy_exactly(body, &mut file, request.body_size).context("the upload");
                let installed =
                    received.and_then(|()| self.install(&file, &facts.settings, allows_downgrade));
                let manifest = installed
                    .context("the update is rejected")
                    .inspect_err(|error| say!("warning: {error}"))?;
                if let Command::Update { .. } = request.command {
                    return self.begin_trial(&manifest, Trial::Alone, false);
                }
                lock(&self.facts).staged_id = manifest.id;
                Ok(format!("staged {}", manifest.version))
            }
            Command::Switch { allows_downgrade, trial } => {
                let id = String::from_utf8_lossy(&text()?).into_owned();
                let is_rollback = self.store.previous().is_some_and(|previous| previous.id == id);
                if !is_rollback && (id.is_empty() || id != facts.staged_id) {
                    return Err("the other slot has neither the previous release nor a staged update".into());
                }
                let manifest = self.store.accept_other_slot(&id, &policy(&facts.settings, allows_downgrade));
                let subject = if is_rollback { "the rollback is rejected" } else { "the update is rejected" };
                self.begin_trial(&manifest.context(subject)?, trial, is_rollback)
            }
        }
    }

    fn status(&self, facts: Facts) -> Status {
        let redact = |lines: Vec<String>| lines.iter().map(|line| log::redact(line)).collect();
        let state = self.store.state();
        let mut details = vec![format!("slot: {}", self.store.slot)];
        let fetched = state.fetched.filter(|_| !facts.settings.url.is_empty());
        details.extend(fetched.map(|id| format!("last good fetched config: {id}")));
        let previous = self.store.previous();
        details.extend(previous.map(|manifest| format!("previous release: {}", manifest.version)));
        details.extend(self.host.details());
        Status {
            boot_id: facts.boot_id,
            version: self.store.version().into(),
            update_id: self.store.running.as_ref().map_or_default(|manifest| manifest.id.clone()),
            config_id: facts.config_id,
            previous_id: previous.map_or_default(|manifest| manifest.id.clone()),
            is_rolled_back: state.returned == Some(self.store.slot),
            restarts_count: facts.restarts_count,
            cluster_id: facts.cluster_id,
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

    /// The config that a boot with this file would use, and whether it lacks nothing from a config server.
    pub(super) fn load(&self, text: &[u8]) -> Result<(Config, bool), String> {
        let config = Config { is_from_file: true, ..Config::parse(text)? };
        if config.management.url.is_empty() {
            return Ok((config, true));
        }
        match self.store.fetched_config() {
            Some(fetched) => Ok((source::merge(text, &fetched)?, true)),
            None => Ok((config, false)),
        }
    }

    /// Returns whether a restart of the broker is enough to try the file.
    fn check(&self, text: &[u8], facts: &Facts) -> Result<bool, String> {
        let check = || {
            let (config, is_complete) = self.load(text)?;
            if !config.management.is_port_open() {
                return Err(format!("without {TRUST} it could not be confirmed"));
            }
            if let Some(identity) = &facts.identity
                && is_complete
                && !self.host.gives_up_all_disks(&config)
            {
                identity.check(&config)?;
            }
            self.host.check(&config)?;
            let is_settled = is_complete && facts.is_supervised && !self.store.state().is_fetched_on_trial;
            Ok(is_settled && BootKeys::of(&config, text) == facts.boot_keys)
        };
        check().context("the config is rejected")
    }

    fn install(&self, file: &File, settings: &Settings, allows_downgrade: bool) -> Result<Manifest, String> {
        if settings.public_keys.is_empty() {
            return Err(format!("updates over the network need {PUBLIC_KEYS}"));
        }
        let update = self.store.accept(file, &policy(settings, allows_downgrade))?;
        let update = update.ok_or("it is already running")?;
        self.store.install(file, &update).map(|()| update.manifest)
    }

    /// Makes the next boot try the other slot.
    fn begin_trial(&self, manifest: &Manifest, trial: Trial, is_rollback: bool) -> Response {
        if trial == Trial::DryRun {
            return Ok(format!("{} can be tried", manifest.version));
        }
        self.store.save(|state| {
            state.finish_install();
            state.is_trial_remote = true;
            state.is_trial_shared = trial == Trial::Shared;
            state.returned = state.next.filter(|_| is_rollback).or(state.returned);
        })?;
        Ok(format!("rebooting to try {}", manifest.version))
    }
}

fn policy(settings: &Settings, allows_downgrade: bool) -> Policy<'_> {
    let downgrade_hint = (!allows_downgrade).then_some("pass --allow-downgrade to accept it");
    Policy { keys: &settings.public_keys, downgrade_hint }
}
