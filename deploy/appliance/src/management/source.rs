//! Chooses the config of a boot from the config file and, if that names one, the config server.
//!
//! Invariants:
//! - a key of the config file overrides the server's, so the server cannot replace the keys that are trusted;
//! - the broker never starts on the config file alone if that names a server;
//! - a fetched config is used only if it is valid and the server can be reached under it;
//! - the last good config is replaced only after the broker has become ready under a new one.

use super::settings::{URL, URL_TRUST};
use crate::config::{Config, FILE};
use crate::console::say;
use crate::os::Context;
use crate::store::{Store, warn};
use metadata::config::properties::{self, Entry};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

pub trait Uplink {
    /// Starts the network and the management port, or changes them.
    fn connect(&mut self, config: &Config);
    /// Retries for a bounded time.
    fn fetch(&mut self, config: &Config) -> Result<Vec<u8>, String>;
    fn check(&mut self, config: &Config) -> Result<(), String>;
    /// Reports why there is no config yet, and waits. Returns false if the machine is to stop.
    fn back_off(&mut self, cause: &str) -> bool;
}

pub struct Choice {
    pub config: Config,
    /// The fetched text, if it is to be kept once the broker is ready.
    pub unproven: Option<Vec<u8>>,
}

/// `local` is the config file. Returns `None` if the machine is to stop.
pub fn choose(store: &Store, local: &[u8], uplink: &mut impl Uplink) -> Result<Option<Choice>, String> {
    let bare = Config { is_from_file: true, ..Config::parse(local).context(FILE)? };
    let has_failed = store.state().is_fetched_on_trial;
    if has_failed {
        store.report_rollback("the fetched config was rolled back: the broker did not become ready".into());
        warn(store.save(|state| state.is_fetched_on_trial = false));
    }
    if bare.management.url.is_empty() {
        // It would be stale when a server is named again.
        if store.state().fetched.is_some() && !store.is_on_trial() {
            warn(store.save(|state| state.fetched = None));
        }
        uplink.connect(&bare);
        return Ok(Some(Choice { config: bare, unproven: None }));
    }
    let kept = store.fetched_config().and_then(|text| Some((merge(local, &text).ok()?, text)));
    let Some((good, kept)) = kept else {
        uplink.connect(&bare);
        loop {
            match uplink.fetch(&bare).and_then(|text| try_out(local, text, uplink)) {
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
    uplink.connect(&good);
    // A trial tests one change, so that a failure has one cause.
    if !has_failed && !store.is_on_trial() {
        match uplink.fetch(&good) {
            Ok(text) if text == kept => say!("the config server's config is unchanged"),
            Ok(text) => {
                let begin = |choice| store.save(|state| state.is_fetched_on_trial = true).map(|()| choice);
                match try_out(local, text, uplink).and_then(begin) {
                    Ok(choice) => return Ok(Some(choice)),
                    Err(cause) => store.report_rollback(format!("using the last good config: {cause}")),
                }
                uplink.connect(&good);
            }
            Err(cause) => store.report_rollback(format!("using the last good config: {cause}")),
        }
    }
    Ok(Some(Choice { config: good, unproven: None }))
}

fn try_out(local: &[u8], text: Vec<u8>, uplink: &mut impl Uplink) -> Result<Choice, String> {
    let config = merge(local, &text).and_then(|config| uplink.check(&config).map(|()| config));
    let config = config.context("the fetched config is rejected")?;
    uplink.connect(&config);
    uplink.fetch(&config).context("the fetched config cuts the node off")?;
    say!("using the fetched config {}", fleet::id_of(&text));
    Ok(Choice { config, unproven: Some(text) })
}

/// The fetched keys keep their line numbers, so that errors point into the server's file.
pub fn merge(local: &[u8], fetched: &[u8]) -> Result<Config, String> {
    let local = properties::parse(local).context(FILE)?;
    let fetched = properties::parse(fetched).map_err(|error| error.to_string())?;
    if fetched.is_empty() {
        return Err("it has no settings".into());
    }
    let overridden: std::collections::BTreeSet<&str> =
        local.iter().map(|entry| entry.key.as_str()).chain([URL, URL_TRUST]).collect();
    let (mut text, mut number) = (String::new(), 1);
    for Entry { key, value, line } in fetched.iter().filter(|it| !overridden.contains(it.key.as_str())) {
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
