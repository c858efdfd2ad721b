//! Updates that are found at boot: `update.tar` on the config partition, and attached disks and CDs.
//!
//! Invariants:
//! - a rejected update hides no other;
//! - an attached disk may have been forgotten, so it never downgrades. Copying a file to the config partition
//!   is a request, and the file is used once;
//! - if the config may have public keys that cannot be read, no update is accepted.

use crate::config::{Config, FILE};
use crate::console::say;
use crate::management::settings::{PUBLIC_KEYS, URL, public_keys};
use crate::os::Context;
use crate::slots::State;
use crate::store::{Policy, Store, warn};
use fleet::keys::PublicKey;
use fleet::update::Manifest;
use metadata::config::properties::{self, Entry};
use std::fs::{self, File};

const UPDATE: &str = "update.tar";
const REJECTED: &str = "rejected.tar";

/// `attached` are the devices that start like an update. Returns whether to reboot into an update.
pub fn maybe_update(store: &Store, attached: &[File]) -> Result<bool, String> {
    Ok(from_config_partition(store)? || from_attached(store, attached)?)
}

fn from_config_partition(store: &Store) -> Result<bool, String> {
    let path = store.paths.config_dir.join(UPDATE);
    if !path.exists() {
        return Ok(false);
    }
    let policy = Policy { keys: &trusted_keys(store)?, downgrade_hint: None };
    let accepted =
        File::open(&path).context(UPDATE).and_then(|file| Ok((store.accept(&file, &policy)?, file)));
    let is_installed = match accepted {
        Ok((Some(update), file)) => store.install(&file, &update).map(|()| true)?,
        Ok((None, _file)) => {
            say!("the update is already running");
            false
        }
        Err(error) => {
            say!("warning: the update is rejected: {error}; renaming it to {REJECTED}");
            warn(store.write(&path, |path| fs::rename(path, path.with_file_name(REJECTED))));
            return Ok(false);
        }
    };
    // The file is closed by now: a file system with a deleted, open file cannot become read-only.
    store.write(&path, |path| fs::remove_file(path))?;
    if is_installed {
        store.save(State::finish_install)?;
    }
    Ok(is_installed)
}

fn from_attached(store: &Store, attached: &[File]) -> Result<bool, String> {
    let tried = store.state().attached;
    if attached.is_empty() {
        return if tried.is_some() {
            store.save(|state| state.attached = None).map(|()| false)
        } else {
            Ok(false)
        };
    }
    let downgrade_hint = Some("to downgrade, copy it to the config partition");
    let policy = Policy { keys: &trusted_keys(store)?, downgrade_hint };
    let manifests =
        attached.iter().filter_map(|file| Some((Manifest::read(file).map_err(reject).ok()?, file)));
    let mut manifests: Vec<_> = manifests.collect();
    manifests.sort_by(|(one, _), (other, _)| (&other.release, &other.id).cmp(&(&one.release, &one.id)));
    // Only the newest acceptable one counts, so that two failing updates cannot take turns forever.
    for (manifest, file) in manifests.into_iter().take_while(|(it, _)| Some(&it.id) != tried.as_ref()) {
        let Ok(update) = store.accept(file, &policy).map_err(reject) else { continue };
        match &update {
            Some(update) => store.install(file, update)?,
            None => say!("the update is already running"),
        }
        store.save(|state| {
            state.attached = Some(manifest.id);
            if update.is_some() {
                state.finish_install();
            }
        })?;
        return Ok(update.is_some());
    }
    Ok(false)
}

fn reject(cause: String) {
    say!("warning: the update is rejected: {cause}");
}

/// Does not validate the other keys, which may be known only to the update.
fn trusted_keys(store: &Store) -> Result<Vec<PublicKey>, String> {
    let Some(text) = store.confirmed_config()? else {
        // Fails if the file has another name.
        return Config::read(&store.paths.config_dir).map(|_| Vec::new());
    };
    let mut entries = properties::parse(&text).context(FILE)?;
    let has = |entries: &[Entry], key| entries.iter().any(|entry| entry.key == key);
    if !has(&entries, PUBLIC_KEYS) && has(&entries, URL) {
        let text = store.fetched_config().ok_or("the config, which may have keys, is not fetched yet")?;
        entries.extend(properties::parse(&text).context(URL)?);
    }
    let mut keys = Vec::new();
    for Entry { key, value, .. } in &entries {
        if key == PUBLIC_KEYS {
            keys.extend(public_keys(value).context(key)?);
        } else if key.starts_with("appliance.update.") && key.contains("key") {
            return Err(format!("{key} is not a known key; did you mean {PUBLIC_KEYS}?"));
        }
    }
    Ok(keys)
}
