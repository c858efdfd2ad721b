//! Chooses the config of a boot from the config file and, if that names one, the config server.
//!
//! Invariants:
//! - a key of the config file overrides the server's;
//! - operators and update keys can run any program, so only a machine's first fetched config can name them,
//!   and only if the config file does not;
//! - the server cannot make the machine run a program or write a path of its choice (`tuning::fetched`);
//! - the broker never starts on the config file alone if that names a server;
//! - a fetched config is used only if it is valid and the server can be reached under it;
//! - the last good config is replaced only after the broker has become ready under a new one, and an operator
//!   has reached a management port that it changes.

use super::settings::{PUBLIC_KEYS, TRUST, URL, URL_TRUST};
use crate::config::{Config, FILE};
use crate::console::say;
use crate::os::Context;
use crate::store::{Store, warn};
use crate::tuning::fetched;
use metadata::config::properties::{self, Entry};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

pub trait Uplink {
    /// Starts the network and the management port, or changes them.
    fn connect(&mut self, config: &Config);
    /// Retries for a bounded time.
    fn fetch(&mut self, config: &Config) -> Result<Vec<u8>, String>;
    fn check(&mut self, config: &Config) -> Result<(), String>;
    /// Whether the boot loader has tried this config's kernel arguments, and has given them up.
    fn has_failed_to_boot(&self, config: &Config) -> bool;
    /// Reports why there is no config yet, and waits. Returns false if the machine is to stop.
    fn back_off(&mut self, cause: &str) -> bool;
}

pub struct Choice {
    pub config: Config,
    pub origin: Origin,
}

pub enum Origin {
    /// The config file, with the last good config if it names a server.
    Stored,
    /// The same, because the server's config has failed or is unavailable.
    Fallback,
    /// A new text from the server, which is to be kept if it works.
    Fetched { text: Vec<u8>, changes_port: bool },
}

/// `local` is the config file. Returns `None` if the machine is to stop.
pub fn choose(store: &Store, local: &[u8], uplink: &mut impl Uplink) -> Result<Option<Choice>, String> {
    let parsed = Config::parse(local).context(FILE).inspect_err(|_| connect_for_repair(store, local, uplink));
    let bare = Config { is_from_file: true, ..parsed? };
    let has_failed = store.state().is_fetched_on_trial;
    if has_failed {
        store.report_rollback("the fetched config was rolled back: it did not pass its trial".into());
        warn(store.save(|state| state.is_fetched_on_trial = false));
    }
    if bare.management.url.is_empty() {
        // It would be stale when a server is named again.
        if store.state().fetched.is_some() && !store.is_on_trial() {
            warn(store.save(|state| state.fetched = None));
        }
        uplink.connect(&bare);
        return Ok(Some(Choice { config: bare, origin: Origin::Stored }));
    }
    let kept = store.fetched_config().and_then(|text| Some((merge(local, &text).ok()?, text)));
    let Some((good, kept)) = kept else {
        uplink.connect(&bare);
        loop {
            match uplink.fetch(&bare).and_then(|text| try_out(local, text, None, uplink)) {
                Ok(choice) => return Ok(Some(choice)),
                Err(cause) => {
                    uplink.connect(&bare);
                    if !uplink.back_off(&format!("no config from the config server: {cause}")) {
                        return Ok(None);
                    }
                }
            }
        }
    };
    for entry in from_server(local, &kept)?.iter().filter(|entry| fetched::is_privileged(entry)) {
        say!("warning: {} of the last good config is ignored; set it in {FILE}", entry.key);
    }
    uplink.connect(&good);
    let origin = match has_failed {
        // A trial tests one change, so that a failure has one cause.
        _ if store.is_on_trial() => Origin::Stored,
        true => Origin::Fallback,
        false => match uplink.fetch(&good) {
            Ok(text) if text == kept => {
                say!("the config server's config is unchanged");
                Origin::Stored
            }
            fetched => {
                let begin = |choice| store.save(|state| state.is_fetched_on_trial = true).map(|()| choice);
                match fetched.and_then(|text| try_out(local, text, Some(&good), uplink)).and_then(begin) {
                    Ok(choice) => return Ok(Some(choice)),
                    Err(cause) => store.report_rollback(format!("using the last good config: {cause}")),
                }
                uplink.connect(&good);
                Origin::Fallback
            }
        },
    };
    Ok(Some(Choice { config: good, origin }))
}

/// Opens the management port of an invalid config file, so that a valid one can be applied.
fn connect_for_repair(store: &Store, local: &[u8], uplink: &mut impl Uplink) {
    let mut entries = properties::parse(local).unwrap_or_default();
    let fetched = store.fetched_config().filter(|_| entries.iter().any(|entry| entry.key == URL));
    entries.extend(fetched.and_then(|text| properties::parse(&text).ok()).unwrap_or_default());
    if let Some(config) = Config::for_repair(&entries) {
        uplink.connect(&config);
    }
}

fn try_out(
    local: &[u8],
    text: Vec<u8>,
    good: Option<&Config>,
    uplink: &mut impl Uplink,
) -> Result<Choice, String> {
    let port = good.map(|good| &good.management).filter(|settings| settings.is_port_open());
    let check = |config: Config| {
        if port.is_some() && !config.management.is_port_open() {
            return Err(format!("without {TRUST} it closes the management port"));
        }
        if let Some(key) = good.and_then(|good| changed_authority(good, &config)) {
            return Err(format!(
                "it changes {key}, which could run a program; set it in the boot disk's file"
            ));
        }
        if good.is_some_and(|good| !uplink.has_failed_to_boot(good)) && uplink.has_failed_to_boot(&config) {
            return Err("the machine does not boot with its appliance.kernel.arguments".into());
        }
        uplink.check(&config).map(|()| config)
    };
    let allowed = from_server(local, &text).and_then(|entries| fetched::check(entries.iter()));
    let config = allowed
        .and_then(|()| merge(local, &text))
        .and_then(check)
        .context("the fetched config is rejected")?;
    uplink.connect(&config);
    uplink.fetch(&config).context("the fetched config cuts the node off")?;
    say!("using the fetched config {}", fleet::id_of(&text));
    let changes_port = port.is_some_and(|port| !port.has_same_port(&config.management));
    Ok(Choice { config, origin: Origin::Fetched { text, changes_port } })
}

/// The key by which `new` trusts other operators or other updates than `good`.
fn changed_authority(good: &Config, new: &Config) -> Option<&'static str> {
    let good = &good.management;
    let new = &new.management;
    (good.trust != new.trust)
        .then_some(TRUST)
        .or((good.public_keys != new.public_keys).then_some(PUBLIC_KEYS))
}

/// The fetched entries that the config file does not override.
fn from_server(local: &[u8], fetched: &[u8]) -> Result<Vec<Entry>, String> {
    let local = properties::parse(local).context(FILE)?;
    let mut fetched = properties::parse(fetched).map_err(|error| error.to_string())?;
    if fetched.is_empty() {
        return Err("it has no settings".into());
    }
    let overridden: std::collections::BTreeSet<&str> =
        local.iter().map(|entry| entry.key.as_str()).chain([URL, URL_TRUST]).collect();
    fetched.retain(|entry| !overridden.contains(entry.key.as_str()));
    Ok(fetched)
}

/// The fetched keys keep their line numbers, so that errors point into the server's file. Privileged ones,
/// which a config that an earlier release has kept may have, are left out.
pub fn merge(local: &[u8], fetched: &[u8]) -> Result<Config, String> {
    let fetched = from_server(local, fetched)?;
    let local = properties::parse(local).context(FILE)?;
    let mut text = String::new();
    let mut number = 1;
    for Entry { key, value, line } in fetched.iter().filter(|entry| !fetched::is_privileged(entry)) {
        text += &"\n".repeat(line.saturating_sub(number) as usize);
        text += &properties::line(key, value);
        number = line + 1;
    }
    text.extend(local.iter().map(|entry| properties::line(&entry.key, &entry.value)));
    Ok(Config { is_from_file: true, ..Config::parse(text.as_bytes())? })
}

/// The addresses at which this machine's config may be.
pub fn urls(template: &str, macs: &[String], serial: &str) -> Result<Vec<String>, String> {
    const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_');
    if template.contains("{serial}") && serial.is_empty() {
        return Err("this machine has no serial number".into());
    }
    let url = template.replace("{serial}", &utf8_percent_encode(serial, ESCAPED).to_string());
    let mut urls: Vec<_> = macs.iter().map(|mac| url.replace("{mac}", &mac.replace(':', "-"))).collect();
    urls.dedup();
    if urls.is_empty() { Err("this machine has no network card".into()) } else { Ok(urls) }
}
