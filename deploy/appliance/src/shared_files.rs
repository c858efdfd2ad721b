//! The broker's `/boot`: copies, in memory, of the files on the config partition that its keys name.
//!
//! A client that may alter configs can make the broker read any file, so the partition itself is root's.
//!
//! Invariants:
//! - no config file of the appliance and none of the fleet's keys is copied, under whatever name;
//! - a copy stays while a key names it, so a failing boot disk does not keep the broker from restarting.

use crate::boot_disk::CONFIG_DIR;
use crate::config::{Config, FILE};
use crate::console::say;
use crate::os::{self, Context};
use fleet::keys::{OPERATOR_FILE, PROPERTIES_FILE, SIGNING_FILE};
use fleet::server::lock;
use percent_encoding::percent_decode_str;
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::Read;
use std::path::Path;
use std::sync::Mutex;

pub const DIR: &str = "/boot";
const FILE_SIZE_MAX: u64 = 16 << 20;
const DEPTH_MAX: usize = 8;

/// What follows `/boot` in the values of the running config.
static RUNNING: Mutex<Vec<String>> = Mutex::new(Vec::new());

/// Gives the broker the files of `config`, and takes all others away.
pub fn publish(config: &Config) {
    let mut running = lock(&RUNNING);
    *running = references(config);
    for error in copy(Path::new(CONFIG_DIR), Path::new(DIR), &running, &config.management.key) {
        say!("warning: {error}");
    }
    prune(Path::new(DIR), &running);
}

/// Lends the files of a config that is not running to `check`.
pub fn lend(config: &Config, check: impl FnOnce() -> Result<(), String>) -> Result<(), String> {
    let running = lock(&RUNNING);
    let errors = copy(Path::new(CONFIG_DIR), Path::new(DIR), &references(config), &config.management.key);
    let result = if errors.is_empty() { check() } else { Err(errors.join("\n")) };
    prune(Path::new(DIR), &running);
    result
}

/// A path may be in a list, a JAAS entry, a `file:` URL or a config provider's variable, whose colon stands
/// for a slash. The broker's working directory is the root.
fn references(config: &Config) -> Vec<String> {
    let mut all = BTreeSet::new();
    for entry in &config.broker {
        for value in [entry.value.as_str(), &percent_decode_str(&entry.value).decode_utf8_lossy()] {
            let parts = value.split(['/', ':']).filter(|part| !matches!(*part, "" | "."));
            let value = parts.collect::<Vec<_>>().join("/");
            let starts = value.match_indices("boot").map(|(at, word)| (at, at + word.len()));
            for (at, end) in starts.filter(|(at, _)| !value[..*at].ends_with(char::is_alphanumeric)) {
                let rest: String = value[end..].chars().take(1024).collect();
                let is_root =
                    is_end(&rest) && entry.value.contains(DIR) && (at == 0 || value[..at].ends_with('/'));
                all.extend((rest.starts_with('/') || is_root).then_some(rest));
            }
        }
    }
    all.into_iter().collect()
}

fn is_end(rest: &str) -> bool {
    let rest = rest.trim_prefix('/');
    rest.is_empty() || rest.starts_with(|c: char| c.is_whitespace() || ",;}\"'".contains(c))
}

/// The path as `reference` spells it, if that names the file or a directory above it. FAT ignores case.
fn spelling(reference: &str, path: &str) -> Option<String> {
    let ends = path.match_indices('/').map(|(at, _)| at).chain([path.len()]);
    ends.filter_map(|end| Some((reference.split_at_checked(end)?, path.split_at(end)))).find_map(
        |((spelled, rest), (named, below))| {
            let is_whole = is_end(rest) || (below.is_empty() && rest.starts_with('/'));
            (is_whole && spelled.eq_ignore_ascii_case(named)).then(|| format!("{spelled}{below}"))
        },
    )
}

/// Returns the errors of files that are named directly, not through their directory.
fn copy(from: &Path, to: &Path, references: &[String], node_key: &str) -> Vec<String> {
    let mut errors = BTreeSet::new();
    for path in if references.is_empty() { Vec::new() } else { files(from, "") } {
        for (reference, name) in references.iter().filter_map(|it| Some((it, spelling(it, &path)?))) {
            let target = to.join(&name[1..]);
            let write = |bytes: Vec<u8>| {
                let dir = target.parent().expect("it is below `to`");
                let written = fs::create_dir_all(dir).and_then(|()| fs::write(&target, bytes));
                written.inspect_err(|_| drop(fs::remove_file(&target))).context("its copy")
            };
            if !target.exists()
                && let Err(error) = read(&from.join(&path[1..]), node_key).and_then(write)
                && reference.starts_with(&name)
            {
                errors.insert(format!("the broker does not get {DIR}{name}: {error}"));
            }
        }
    }
    errors.into_iter().collect()
}

fn prune(dir: &Path, references: &[String]) {
    for path in files(dir, "") {
        if !references.iter().any(|reference| spelling(reference, &path).is_some()) {
            let _ = fs::remove_file(dir.join(&path[1..]));
        }
    }
}

fn read(path: &Path, node_key: &str) -> Result<Vec<u8>, String> {
    let mut bytes = Vec::new();
    let size = File::open(path).and_then(|file| file.take(FILE_SIZE_MAX + 1).read_to_end(&mut bytes));
    if size.context("it is unreadable")? as u64 > FILE_SIZE_MAX {
        return Err("it is larger than 16 MiB".into());
    }
    let name = path.file_name().unwrap_or_default().to_string_lossy().to_lowercase();
    let text = String::from_utf8_lossy(&bytes);
    let is_config = name.starts_with(FILE)
        || crate::store::is_config_copy(&name)
        || text
            .lines()
            .any(|line| line.trim_start_matches([' ', '\t', '\u{feff}']).starts_with("appliance."));
    // PEM text is wrapped in different ways, and Notepad may have saved it as UTF-16.
    let base64 = |text: &str| text.replace("\\n", "").replace(|c: char| !c.is_ascii_alphanumeric(), "");
    let body = node_key.split_once("PRIVATE KEY-----").and_then(|(_, rest)| rest.split("-----").next());
    let is_key = [OPERATOR_FILE, SIGNING_FILE, PROPERTIES_FILE].contains(&name.as_str())
        || body.map(base64).is_some_and(|body| !body.is_empty() && base64(&text).contains(&body));
    if is_config || is_key {
        Err("it is a config file of the appliance, or has a key of the fleet".into())
    } else {
        Ok(bytes)
    }
}

/// The paths below `root`, each with a leading slash.
fn files(root: &Path, dir: &str) -> Vec<String> {
    let below = |name: String| {
        let path = format!("{dir}/{name}");
        match root.join(&path[1..]).is_dir() {
            true if path.matches('/').count() < DEPTH_MAX => files(root, &path),
            true => Vec::new(),
            false => vec![path],
        }
    };
    os::names(root.join(dir.trim_start_matches('/'))).into_iter().flat_map(below).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use it::folder::Folder;

    const KEY: &str = "-----BEGIN PRIVATE KEY----- c2VjcmV0 a2V5 -----END PRIVATE KEY-----";

    /// The files that the broker gets for this value, and the number of errors.
    fn share(value: &str) -> (String, usize) {
        let partition = Folder::new("appliance");
        let shared = Folder::new("appliance");
        fs::create_dir(partition.join("tls")).unwrap();
        let plain = ["a.p12", "a.p12.old", "My Key.pem", "tls/b", "tls/c"];
        for name in plain.iter().chain(&[FILE, "applied.cfg", "fetched1.cfg", "Operator.pem", SIGNING_FILE]) {
            partition.file(name, "a=1");
        }
        partition.file("backup", "a=1\r\nappliance.hostname=x");
        partition.file("tls/node", &KEY.replace(" c", "\r\nc").replace(" a2", "\r\na2"));
        let references = references(&Config::parse(format!("k={value}").as_bytes()).unwrap());
        let errors = copy(partition.path(), shared.path(), &references, KEY);
        prune(shared.path(), &references);
        let mut names = files(shared.path(), "");
        names.sort();
        prune(shared.path(), &[]);
        assert!(files(shared.path(), "").is_empty());
        (names.join(" "), errors.len())
    }

    #[test]
    fn broker_gets_the_files_that_its_keys_name() {
        for (value, expected) in [
            ("boot", ""),
            ("/bootstrap,/reboot/a.p12", ""),
            ("/boot/a.p12", "/a.p12"),
            ("boot/a.p12.old ", "/a.p12.old"),
            ("/boot//./A.P12,/boot/tls/b", "/A.P12 /tls/b"),
            ("Module required file=\"/boot/my key.pem\";", "/my key.pem"),
            ("file:///boot/My%20Key.pem", "/My Key.pem"),
            ("${file:/boot/a.p12:key}", "/a.p12"),
            ("${directory:/boot/tls:c}", "/tls/c"),
            ("/boot/TLS/", "/TLS/b /TLS/c"),
        ] {
            assert_eq!(share(value), (expected.into(), 0), "{value}");
        }
    }

    #[test]
    fn broker_never_gets_a_config_file_or_a_key_of_the_fleet() {
        for name in
            ["CORELOG.properties", "applied.cfg", "fetched1.cfg", "operator.pem", "backup", "tls/node"]
        {
            assert_eq!(share(&format!("/boot/{name}")), (String::new(), 1), "{name}");
        }
        for alias in ["CORELO~1.PRO", "corelog.properties.", "tls/../corelog.properties"] {
            assert_eq!(share(&format!("/boot/{alias}")).0, "", "{alias}");
        }
        assert_eq!(share("/boot"), ("/My Key.pem /a.p12 /a.p12.old /tls/b /tls/c".into(), 0));
    }
}
