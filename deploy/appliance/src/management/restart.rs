//! A config that changes only the broker's keys is tried, and rolled back, by a restart of the broker.
//!
//! Invariants:
//! - the boot disk goes through the same steps as for a trial by reboot, so a power cut has the same outcome;
//! - `status` shows a config only once the previous broker has exited, so its readiness is never mistaken;
//! - a restart that does not happen in time becomes a reboot.

use super::node::Node;
use super::settings::TIMEOUT;
use crate::broker;
use crate::config::{Config, FILE};
use crate::slots::Step;
use fleet::message::DOWN;
use fleet::server::lock;
use metadata::config::properties;
use std::collections::BTreeSet;

/// The response of a node that does not reboot.
pub const RESTARTING: &str = "restarting the broker to try the config";

/// What the supervisor is to restart the broker for.
#[derive(Clone, Debug, PartialEq)]
pub enum Restart {
    Trial,
    /// With the cause.
    Rollback(String),
}

/// The settings that init uses while it boots.
#[derive(Clone, Default, PartialEq)]
pub struct BootKeys(BTreeSet<String>);

impl BootKeys {
    /// `config` is that of the file `text`, with the config server's keys.
    pub fn of(config: &Config, text: &[u8]) -> BootKeys {
        let mut entries = properties::parse(text).unwrap_or_default();
        entries.retain(|entry| entry.key.starts_with("appliance.") && entry.key != TIMEOUT);
        let own = entries.iter().map(|entry| properties::line(&entry.key, entry.value.trim()));
        // The disks are formatted for the first of these, and the CPUs are laid out for the others.
        let keys = ["node.id", "corelog.cpus", "corelog.shards"].map(|key| config.get(key));
        let quorum = (broker::roles(config), config.has_quorum(), config.has_dynamic_quorum());
        BootKeys(own.chain([format!("{keys:?} {quorum:?}")]).collect())
    }
}

impl Node {
    pub fn is_config_on_trial(&self) -> bool {
        matches!(self.store.state().applied, Some((Step::Trial, _)))
    }

    /// Carries out a pending restart, and returns the config of the next broker. Call it while none runs.
    pub fn switch_config(&self) -> Result<Config, String> {
        let _changing = lock(&self.changing);
        let restart = lock(&self.facts).restart.clone();
        let text = match restart {
            Some(Restart::Trial) => self.store.config_for_boot(),
            Some(Restart::Rollback(cause)) if self.is_config_on_trial() => {
                self.store.roll_back_config(&cause)
            }
            // A confirmation has overtaken the rollback.
            _ => self.store.confirmed_config(),
        };
        let text = text?.ok_or_else(|| format!("{FILE} is missing"))?;
        let (config, _) = self.load(&text)?;
        self.use_config(&config);
        let mut facts = lock(&self.facts);
        facts.config_id = fleet::id_of(&text);
        facts.restart = None;
        facts.broker = DOWN;
        facts.has_quorum_leader = None;
        facts.restarts_count += 1;
        Ok(config)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_keys_that_init_uses_need_a_reboot() {
        const BASE: &str = "appliance.cluster.id=MkU3OEVBNTcwNTJENDM2Qk\nnode.id=1\nappliance.hostname=a\n";
        let keys = |text: &str| BootKeys::of(&Config::parse(text.as_bytes()).unwrap(), text.as_bytes());
        let running = keys(&format!("{BASE}controller.quorum.voters=1@a:1"));
        for (rest, is_same) in [
            ("controller.quorum.voters=1@a:1,2@b:1\n# a comment\nnum.partitions=3", true),
            ("controller.quorum.voters=1@a:1\nappliance.config.timeout.seconds=20", true),
            ("controller.quorum.voters=1@a:1\nappliance.sysctl.vm.swappiness=1", false),
            ("controller.quorum.voters=1@a:1\ncorelog.cpus=1-2", false),
            ("controller.quorum.voters=2@a:1", false),
            ("", false),
        ] {
            assert_eq!(keys(&format!("{BASE}{rest}")) == running, is_same, "{rest}");
        }
        assert!(keys(&format!("{}controller.quorum.voters=1@a:1", BASE.replace("=a", "=b"))) != running);
    }
}
