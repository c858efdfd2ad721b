//! `corelog.properties` on the boot partition: the `appliance.*` keys, and the broker keys that pass through.
//!
//! The grammar is that of `server.properties`. Broker keys are validated by `corelog config check`, not here.
//!
//! Invariant: an error names the line and the key, never a value, which may be a secret.

use crate::disk_settings::DiskSettings;
use crate::kernel::KernelSettings;
use crate::{log, management, network, tuning, watchdog};
use metadata::config::properties::{self, Entry};
use std::path::Path;

pub const FILE: &str = "corelog.properties";
const FILE_SIZE_MAX: u64 = 1 << 20;

#[derive(Debug, Default, PartialEq)]
pub struct Config {
    pub is_from_file: bool,
    pub network: network::settings::Settings,
    pub syslog: Option<log::syslog::Server>,
    pub clock_hold_seconds: Option<u32>,
    pub cluster_id: Option<String>,
    /// `standalone`, `join`, or the value of `--initial-controllers`.
    pub initial_quorum: Option<String>,
    pub disks: DiskSettings,
    pub kernel: KernelSettings,
    pub watchdog_seconds: Option<u32>,
    pub tuning: tuning::settings::Settings,
    pub update_timeout_seconds: Option<u32>,
    pub management: management::settings::Settings,
    pub broker: Vec<Entry>,
}

impl Config {
    /// Reads the file in `dir`. A missing file gives the defaults, unless settings were saved under another
    /// name.
    pub fn read(dir: &Path) -> Result<Config, String> {
        let unreadable = |error: std::io::Error| format!("{FILE}: {error}");
        let mut misnamed = None;
        for entry in std::fs::read_dir(dir).map_err(unreadable)? {
            let entry = entry.map_err(unreadable)?;
            let name = entry.file_name().to_string_lossy().to_lowercase();
            if name == FILE {
                if entry.metadata().map_err(unreadable)?.len() > FILE_SIZE_MAX {
                    return Err(format!("{FILE} is larger than 1 MiB"));
                }
                let text = std::fs::read(entry.path()).map_err(unreadable)?;
                let config = Config::parse(&text).map_err(|error| format!("{FILE}: {error}"))?;
                return Ok(Config { is_from_file: true, ..config });
            }
            let has_settings = || {
                let text = std::fs::read(entry.path()).unwrap_or_default();
                !properties::parse(&text).is_ok_and(|entries| entries.is_empty())
            };
            // macOS keeps a file's attributes in `._NAME`.
            if name.starts_with(FILE)
                || (name.contains(".properties") && !name.starts_with('.') && has_settings())
            {
                misnamed = Some(name);
            }
        }
        match misnamed {
            Some(name) => Err(format!("found {name} but no {FILE}; rename or delete it")),
            None => Ok(Config::default()),
        }
    }

    pub fn parse(text: &[u8]) -> Result<Config, String> {
        let entries = properties::parse(text).map_err(|error| error.to_string())?;
        log::hide_secrets(&entries);
        let mut config = Config::default();
        let mut lines = std::collections::BTreeMap::new();
        for entry in &entries {
            let result = match lines.insert(&entry.key, entry.line) {
                Some(first) => Err(format!("is already set in line {first}")),
                None => config.set(entry).map_err(String::from),
            };
            result.map_err(|error| format!("line {}: {} {error}", entry.line, entry.key))?;
        }
        config.network.finish(&entries)?;
        config.management.validate()?;
        config.tuning.options.broker = config.get("corelog.cpus").and_then(topology::cpus::parse);
        config.tuning.options.shards = config.get("corelog.shards").and_then(|count| count.parse().ok());
        config.kernel.follow(&config.tuning);
        if config.has_quorum() && (config.cluster_id.is_none() || config.get("node.id").is_none()) {
            return Err("a node of a cluster needs node.id and appliance.cluster.id".into());
        }
        if config.initial_quorum.is_some() && !config.has_dynamic_quorum() {
            return Err(
                "appliance.quorum.initial needs controller.quorum.bootstrap.servers, and no voters".into()
            );
        }
        Ok(config)
    }

    /// The valid settings of an invalid file, if they open the management port. A key's first value counts.
    pub fn for_repair(entries: &[Entry]) -> Option<Config> {
        log::hide_secrets(entries);
        let mut config = Config::default();
        let mut seen = std::collections::BTreeSet::new();
        for entry in entries.iter().filter(|entry| seen.insert(&entry.key)) {
            // A rejected key may leave a part of its effect behind.
            let result = Config::default().set(entry).and_then(|()| config.set(entry));
            // The line may have been meant to restrict the port.
            if result.is_err() && entry.key.starts_with("appliance.management.") {
                return None;
            }
        }
        if config.network.finish(&[]).is_err() {
            config.network = network::settings::Settings::default();
        }
        (config.management.is_port_open() && config.management.validate().is_ok()).then_some(config)
    }

    /// The value of a broker key, unless it is empty.
    pub fn get(&self, key: &str) -> Option<&str> {
        let entry = self.broker.iter().find(|entry| entry.key == key)?;
        Some(entry.value.trim()).filter(|value| !value.is_empty())
    }

    pub fn has_quorum(&self) -> bool {
        self.get("controller.quorum.voters").is_some() || self.has_dynamic_quorum()
    }

    pub fn has_dynamic_quorum(&self) -> bool {
        self.get("controller.quorum.voters").is_none()
            && self.get("controller.quorum.bootstrap.servers").is_some()
    }

    fn set(&mut self, entry: &Entry) -> Result<(), &'static str> {
        let Some(key) = entry.key.strip_prefix("appliance.") else {
            if matches!(entry.key.as_str(), "log.dir" | "log.dirs" | "metadata.log.dir") {
                return Err("cannot be set: the data disks are the log directories");
            }
            self.broker.push(entry.clone());
            return Ok(());
        };
        let value = entry.value.trim();
        match key {
            _ if network::settings::Settings::has_key(key) => self.network.set(key, value)?,
            _ if self.management.set(&entry.key, value)? => {}
            "syslog.server" => self.syslog = Some(log::syslog::Server::parse(value)?),
            "clock.hold.seconds" => {
                self.clock_hold_seconds = Some(value.parse().map_err(|_| "needs a number, at least 0")?);
            }
            "cluster.id" => {
                let is_id = value.len() == 22 && is_word(&value.replace('_', "0"), "-");
                let id = is_id.then(|| value.to_string());
                self.cluster_id = Some(id.ok_or("needs an id from `corelog storage random-uuid`")?);
            }
            "quorum.initial" if matches!(value, "standalone" | "join") || value.contains('@') => {
                self.initial_quorum = Some(value.to_string());
            }
            "quorum.initial" => return Err("needs standalone, join, or id@host:port:directory-id,..."),
            _ if key.starts_with("disks.") => self.disks.set(&key["disks.".len()..], value)?,
            "console.port" | "console.speed" | "kernel.arguments" => self.kernel.set(key, value)?,
            "watchdog.seconds" => self.watchdog_seconds = Some(watchdog::parse_timeout(value)?),
            _ if tuning::settings::Settings::has_key(key) => self.tuning.set(key, value)?,
            "update.timeout.seconds" => {
                let seconds = value.parse().ok().filter(|seconds| *seconds >= 20);
                self.update_timeout_seconds = Some(seconds.ok_or("needs a number, at least 20")?);
            }
            _ => return Err("is not a known key"),
        }
        Ok(())
    }
}

/// Whether `text` is safe as one argument of a command, or as one word of another program's config file.
pub fn is_word(text: &str, extra: &str) -> bool {
    text.starts_with(|c: char| c.is_ascii_alphanumeric())
        && text.chars().all(|c| c.is_ascii_alphanumeric() || extra.contains(c))
}

#[cfg(test)]
mod tests {
    use super::*;
    use it::folder::Folder;

    #[test]
    fn file_with_bom_and_crlf_reads_like_a_plain_one() {
        let plain = "appliance.network.address=192.0.2.11/24 \nappliance.disks.format=A1, \\\n  B2\nnum.partitions=4\n";
        let config = Config::parse(format!("\u{feff}{}", plain.replace('\n', "\r\n")).as_bytes()).unwrap();
        assert_eq!(config, Config::parse(plain.as_bytes()).unwrap());
        let address = network::addresses::Cidr { address: [192, 0, 2, 11].into(), prefix: 24 };
        assert_eq!(config.network.networks[0].ipv4, network::settings::Method::Static(address));
        assert_eq!(config.disks.format, ["A1", "B2"]);
        assert_eq!(config.get("num.partitions"), Some("4"));
    }

    #[test]
    fn bad_values_are_reported_with_line_and_key() {
        for (text, expected) in [
            ("\r\nappliance.netwrok=1", "line 2: appliance.netwrok is not a known key"),
            ("appliance.network.address=192.0.2.11", "needs dhcp, or an address"),
            ("appliance.network.address=192.0.2.11/33", "needs dhcp, or an address"),
            ("appliance.network.gateway=192.0.2.1", "needs a static"),
            ("appliance.network.interface=-x", "needs a name"),
            ("appliance.ntp.servers=a\\nallow all", "needs host names"),
            ("appliance.sysctl./etc/x=1", "is not the name of a sysctl"),
            ("appliance.disks.format=A1,/dev/sdb", "device names can change"),
            ("appliance.disks.format=nvme0n1", "device names can change"),
            ("appliance.cluster.id=mine", "random-uuid"),
            ("appliance.quorum.initial=standalone", "needs controller.quorum.bootstrap.servers"),
            ("appliance.update.timeout.seconds=0", "at least 20"),
            ("appliance.watchdog.seconds=1", "needs 10 to 600"),
            ("log.dirs=/x", "cannot be set"),
            ("node.id=1\nnode.id=2", "line 2: node.id is already set in line 1"),
            ("node.id=1\ncontroller.quorum.voters=1@a:1", "needs node.id and appliance.cluster.id"),
            ("n\0o\0d\0e\0", "UTF-16"),
        ] {
            let error = Config::parse(text.as_bytes()).unwrap_err();
            assert!(error.contains(expected), "{text}: {error}");
        }
    }

    #[test]
    fn file_with_a_hidden_extension_is_an_error_and_not_a_single_node() {
        let folder = Folder::new("appliance");
        assert_eq!(Config::read(folder.path()), Ok(Config::default()));
        folder.file("corelog.properties.txt", "");
        assert!(Config::read(folder.path()).unwrap_err().contains("corelog.properties.txt"));
        folder.file("Corelog.Properties", "node.id=7");
        assert_eq!(Config::read(folder.path()).unwrap().get("node.id"), Some("7"));
    }

    #[test]
    fn misnamed_config_file_is_an_error_instead_of_a_single_node_default() {
        let folder = Folder::new("appliance");
        folder.file("example.properties", include_str!("../example.properties"));
        folder.file("._example.properties", "\0\u{5}\u{16}\u{7}");
        assert_eq!(Config::read(folder.path()), Ok(Config::default()));
        for name in ["example.properties", "server.properties"] {
            let path = folder.file(name, "node.id=2");
            assert!(Config::read(folder.path()).unwrap_err().starts_with(&format!("found {name} but no")));
            std::fs::remove_file(path).unwrap();
        }
    }

    #[test]
    fn example_is_valid_as_shipped_and_with_every_key_enabled() {
        let text = include_str!("../example.properties");
        assert_eq!(Config::parse(text.as_bytes()), Ok(Config::default()));
        let enabled = text.replace("\n# ", "\n! ").replace("\n#", "\n");
        let enabled = enabled.replace("cluster.id=", "cluster.id=MkU3OEVBNTcwNTJENDM2Qk");
        assert!(Config::parse(enabled.as_bytes()).unwrap().has_quorum());
    }
}
