//! The broker's `server.properties` and its `storage format` options, from the config file and the machine.
//! Pure.
//!
//! Invariants:
//! - a key of the config file keeps its line number, so that the broker's errors point into that file;
//! - a quorum is created only on a machine that has never been a node.

use crate::config::Config;
use crate::network::addresses::Addresses;
use metadata::config::properties::line;

#[derive(Debug, Default, PartialEq)]
pub struct Dirs {
    pub metadata: String,
    pub logs: Vec<String>,
}

impl Dirs {
    /// For validating a config without the data disks.
    pub fn example() -> Dirs {
        Dirs { metadata: "/data/metadata".into(), logs: vec!["/data/log".into()] }
    }
}

pub fn properties(config: &Config, addresses: &Addresses, dirs: &Dirs, cpus: Option<&str>) -> String {
    let mut text = String::new();
    let mut number = 1;
    let expand = |value: &str| addresses.expand(value).unwrap_or_else(|| value.into());
    let address = expand("{address}");
    for entry in &config.broker {
        text += &"\n".repeat(entry.line.saturating_sub(number) as usize);
        text += &line(&entry.key, &expand(&entry.value));
        number = entry.line + 1;
    }
    let mut default = |key: &str, value: &str| {
        if !config.broker.iter().any(|entry| entry.key == key) {
            text += &line(key, value);
        }
    };
    let voter_port = own_voter(config).and_then(|voter| voter.rsplit(':').next());
    let roles = roles(config);
    let controller_host = if config.has_quorum() { &address } else { "127.0.0.1" };
    let listeners = [
        ("broker", format!("PLAINTEXT://{address}:9092")),
        ("controller", format!("CONTROLLER://{controller_host}:{}", voter_port.unwrap_or("9093"))),
    ];
    let listeners: Vec<String> = listeners
        .into_iter()
        .filter(|(role, _)| roles.contains(role))
        .map(|(_, listener)| listener)
        .collect();
    default("node.id", node_id(config));
    default("process.roles", roles);
    default("listeners", &listeners.join(","));
    default("controller.listener.names", "CONTROLLER");
    default("corelog.admin.listener", "");
    default("log.dirs", &dirs.logs.join(","));
    default("metadata.log.dir", &dirs.metadata);
    if let Some(cpus) = cpus {
        default("corelog.cpus", cpus);
    }
    if !config.has_quorum() {
        default("controller.quorum.voters", &format!("{}@127.0.0.1:9093", node_id(config)));
        default("offsets.topic.replication.factor", "1");
        default("transaction.state.log.replication.factor", "1");
        default("transaction.state.log.min.isr", "1");
        default("share.coordinator.state.topic.replication.factor", "1");
        default("share.coordinator.state.topic.min.isr", "1");
    }
    text
}

pub fn roles(config: &Config) -> &str {
    let is_controller =
        !config.has_quorum() || own_voter(config).is_some() || config.initial_quorum.is_some();
    config.get("process.roles").unwrap_or(if is_controller { "broker,controller" } else { "broker" })
}

/// Whether this node holds the only copy of the metadata log.
pub fn is_only_voter(config: &Config) -> bool {
    !config.has_quorum()
        || own_voter(config).is_some_and(|own| config.get("controller.quorum.voters") == Some(own))
}

/// `is_new`: no disk shows that this machine has been a node, and no bootstrap server that it replaces one.
pub fn quorum_option(config: &Config, is_new: bool) -> Vec<&str> {
    match config.initial_quorum.as_deref() {
        _ if !config.has_dynamic_quorum() => Vec::new(),
        Some("standalone") if is_new => vec!["--standalone"],
        Some(voters) if is_new && voters != "join" => vec!["--initial-controllers", voters],
        _ => vec!["--no-initial-controllers"],
    }
}

fn node_id(config: &Config) -> &str {
    config.get("node.id").unwrap_or("1")
}

fn own_voter(config: &Config) -> Option<&str> {
    let mut voters = config.get("controller.quorum.voters")?.split(',').map(str::trim);
    voters.find(|voter| voter.split('@').next() == Some(node_id(config)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use metadata::config::properties::{Entry, parse};

    const CLUSTER: &str = "appliance.cluster.id=MkU3OEVBNTcwNTJENDM2Qk\nnode.id=2\n";

    fn config(text: &str) -> Config {
        Config::parse(text.as_bytes()).unwrap()
    }

    fn entry(text: &str, key: &str) -> Entry {
        let addresses = Addresses([("{address}".into(), Some([192, 0, 2, 7].into()))].into());
        let text = properties(&config(text), &addresses, &Dirs::default(), Some("0-7"));
        let mut entries = parse(text.as_bytes()).unwrap();
        entries.retain(|entry| entry.key == key);
        assert_eq!(entries.len(), 1, "{key} in {text}");
        entries.remove(0)
    }

    #[test]
    fn single_node_exposes_only_the_client_listener() {
        assert_eq!(entry("", "listeners").value, "PLAINTEXT://192.0.2.7:9092,CONTROLLER://127.0.0.1:9093");
        assert_eq!(entry("", "corelog.admin.listener").value, "");
        assert_eq!(entry("node.id=5", "controller.quorum.voters").value, "5@127.0.0.1:9093");
        assert!(is_only_voter(&config("")));
    }

    #[test]
    fn roles_and_listeners_follow_the_voters() {
        for (rest, roles, listeners, is_only) in [
            (
                "1@a:1, 2@b:7",
                "broker,controller",
                "PLAINTEXT://192.0.2.7:9092,CONTROLLER://192.0.2.7:7",
                false,
            ),
            ("1@a:1,22@b:7", "broker", "PLAINTEXT://192.0.2.7:9092", false),
            ("2@b:7\nprocess.roles=controller", "controller", "CONTROLLER://192.0.2.7:7", true),
        ] {
            let text = format!("{CLUSTER}controller.quorum.voters={rest}");
            assert_eq!(entry(&text, "process.roles").value, roles);
            assert_eq!(entry(&text, "listeners").value, listeners);
            assert_eq!(is_only_voter(&config(&text)), is_only);
        }
    }

    #[test]
    fn configured_key_overrides_the_default_and_keeps_its_line() {
        let text = "# a\r\nappliance.tuning=true\r\na=1,\\\r\n 2\r\n\r\nlisteners=SSL://{address}:1\r\ncorelog.cpus=3";
        let listeners = entry(text, "listeners");
        assert_eq!((listeners.line, listeners.value.as_str()), (6, "SSL://192.0.2.7:1"));
        assert_eq!(entry(text, "corelog.cpus").value, "3");
    }

    #[test]
    fn replaced_disk_does_not_create_a_second_quorum() {
        let dynamic = config(&format!(
            "{CLUSTER}controller.quorum.bootstrap.servers=a:1\nappliance.quorum.initial=standalone"
        ));
        assert_eq!(quorum_option(&dynamic, true), ["--standalone"]);
        assert_eq!(quorum_option(&dynamic, false), ["--no-initial-controllers"]);
        assert!(quorum_option(&config(""), true).is_empty());
    }
}
