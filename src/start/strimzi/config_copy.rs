//! `strimzi.properties` in `/tmp`: the copy of the pod's config that Strimzi's `report.sh` collects. The node
//! does not read it.
//!
//! Invariant: it has no secret. References to config providers stay unresolved, and a value is shown only if
//! its key is known not to be secret.

use super::{Pod, config};
use crate::services::cruise_control;
use crate::settings::{self, is_own_key};
use metadata::config::{keys, properties};
use std::fs::{self, File};
use std::io::Write;
use std::path::Path;

const FILE: &str = "strimzi.properties";

pub fn write(pod: &Pod, dir: &Path) -> Result<(), String> {
    let mut text = String::new();
    // A secret that is wrapped without `\` is parsed as further keys. Every real key has a dot.
    for (key, value) in pod.properties(config::FILE)?.iter().filter(|(key, _)| is_key(key)) {
        text += &properties::line(key, if is_public(key, value) { value } else { "[hidden]" });
    }
    let path = dir.join(FILE);
    // The directory is shared, so a link in the file's place must not be followed.
    let _ = fs::remove_file(&path);
    let written = File::create_new(&path).and_then(|mut file| file.write_all(text.as_bytes()));
    written.map_err(|error| format!("{}: {error}", path.display()))
}

fn is_key(text: &str) -> bool {
    text.contains('.')
        && text.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || "._-".contains(c))
}

fn is_public(key: &str, value: &str) -> bool {
    let reference = value.strip_prefix("${").and_then(|rest| rest.strip_suffix('}'));
    let is_known = keys::broker_key(key).is_some()
        || is_own_key(key)
        || cruise_control::is_key(key)
        || key.ends_with(".class");
    let has_user_info = value.split_once("://").is_some_and(|(_, rest)| rest.contains('@'));
    reference.is_some_and(|name| !name.contains('}'))
        || (is_known && !settings::is_secret(key) && !has_user_info)
}
