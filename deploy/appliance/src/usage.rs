//! How a node has run on its data disks, recorded as an empty file on each, so that it outlives the boot
//! disk.
//!
//! Invariant: the broker does not start on defaults after its config file or its quorum is lost. It would
//! serve the data to every client, and a member of a cluster would elect itself and fork the metadata log.

use crate::config::{Config, FILE};
use crate::disks::Known;
use crate::os::Context;
use std::fs::File;
use std::path::Path;

/// A node may move down this list, never up.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Usage {
    Defaults,
    ConfigFile,
    Cluster,
}

impl Usage {
    pub fn of(config: &Config) -> Usage {
        match (config.has_quorum(), config.is_from_file) {
            (true, _) => Usage::Cluster,
            (false, true) => Usage::ConfigFile,
            (false, false) => Usage::Defaults,
        }
    }

    /// Call it after the log directories are formatted.
    pub fn record(self, disk: &Path) -> std::io::Result<()> {
        // A full disk must not stop a node that has nothing new to record.
        if !disk.join(self.file()).exists() {
            File::create(disk.join(self.file()))?;
        }
        File::open(disk)?.sync_all()
    }

    fn file(self) -> &'static str {
        match self {
            Usage::Defaults => "used-with-defaults",
            Usage::ConfigFile => "used-with-config-file",
            Usage::Cluster => "used-in-cluster",
        }
    }
}

/// `None` if no broker has started on the disks that are mounted below `data`.
pub fn previous(data: &Path, mounted: &[Known]) -> Result<Option<Usage>, String> {
    let mut previous = None;
    for Known { uuid, .. } in mounted {
        for usage in [Usage::Defaults, Usage::ConfigFile, Usage::Cluster] {
            if data.join(uuid).join(usage.file()).try_exists().context(uuid)? {
                previous = previous.max(Some(usage));
            }
        }
    }
    Ok(previous)
}

/// Checks the config against the previous usage, and returns that.
pub fn check(data: &Path, mounted: &[Known], config: &Config) -> Result<Option<Usage>, String> {
    let previous = previous(data, mounted)?;
    match previous.filter(|previous| *previous > Usage::of(config)) {
        None => Ok(previous),
        Some(Usage::Cluster) => Err(format!(
            "the data disks belong to a cluster; restore {FILE} with controller.quorum.voters or \
             controller.quorum.bootstrap.servers"
        )),
        Some(_) => Err(format!(
            "the data disks were used with a {FILE}; restore it, or create an empty one to accept the defaults"
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use it::folder::Folder;

    #[test]
    fn node_that_lost_its_config_file_or_its_quorum_does_not_start() {
        let data = Folder::new("appliance");
        let boot = Folder::new("appliance");
        ["a", "new"].iter().for_each(|uuid| std::fs::create_dir(data.join(uuid)).unwrap());
        let defaults = Config::read(boot.path()).unwrap();
        let read = |text: &str| {
            boot.file(FILE, text);
            Config::read(boot.path()).unwrap()
        };
        let empty = read("");
        let member = read(
            "appliance.cluster.id=MkU3OEVBNTcwNTJENDM2Qk\nnode.id=1\ncontroller.quorum.voters=1@a:1,2@b:1",
        );
        let check = |config: &Config| check(data.path(), &Known::parse("a\nnew"), config);
        let record = |config: &Config| Usage::of(config).record(&data.join("a")).unwrap();

        // A first format that was interrupted leaves a new node.
        std::fs::create_dir(data.join("a/log")).unwrap();
        data.file("a/log/meta.properties", "cluster.id=x");
        assert_eq!(check(&member), Ok(None));

        record(&defaults);
        assert_eq!([check(&defaults), check(&empty)], [Ok(Some(Usage::Defaults)), Ok(Some(Usage::Defaults))]);
        record(&empty);
        assert!(check(&defaults).unwrap_err().contains("create an empty one"));
        assert_eq!(check(&empty), Ok(Some(Usage::ConfigFile)));
        record(&member);
        for config in [&defaults, &empty, &read("node.id=1\ncontroller.quorum.voter=1@a:1,2@b:1")] {
            assert!(check(config).unwrap_err().contains("belong to a cluster"));
        }
        assert_eq!(check(&member), Ok(Some(Usage::Cluster)));
    }
}
