//! Which node this machine is: what its data disks are formatted with. The boot disk keeps a copy, for a boot
//! in which they are not mounted.

use crate::config::Config;
use crate::disks::Known;
use crate::os;
use crate::usage::{self, Usage};
use crate::xfs::META;
use metadata::config::properties;
use std::fmt;
use std::path::Path;

#[derive(Clone, Debug, PartialEq)]
pub struct Identity {
    node_id: i32,
    cluster_id: String,
    is_in_cluster: bool,
}

impl Identity {
    /// From the disks that are mounted below `data`. `None` if none is formatted, or if they disagree.
    pub fn read(data: &Path) -> Option<Identity> {
        let disks: Vec<Known> =
            os::names(data).into_iter().map(|uuid| Known { uuid, ids: Vec::new() }).collect();
        let is_in_cluster = usage::previous(data, &disks) == Ok(Some(Usage::Cluster));
        let dirs =
            disks.iter().flat_map(|disk| ["metadata", "log"].map(|dir| data.join(&disk.uuid).join(dir)));
        let mut all = dirs.filter_map(|dir| {
            let props = properties::into_props(properties::parse(&std::fs::read(dir.join(META)).ok()?).ok()?);
            Identity::new(props.get("node.id")?, props.get("cluster.id")?, is_in_cluster)
        });
        all.next().filter(|first| all.all(|other| other == *first))
    }

    pub fn parse(text: &str) -> Option<Identity> {
        let [node_id, cluster_id, kind] = text.split(':').collect::<Vec<_>>()[..] else { return None };
        Identity::new(node_id, cluster_id, kind == "cluster")
    }

    /// Whether a broker with `config` can start on these disks. A single node may become the first of a
    /// cluster.
    pub fn check(&self, config: &Config) -> Result<(), String> {
        let node_id = config.get("node.id").unwrap_or("1");
        // Only the broker resolves a config provider's variable.
        let is_same = (node_id.parse() == Ok(self.node_id) || node_id.contains("${"))
            && config.cluster_id.as_ref().is_none_or(|id| *id == self.cluster_id)
            && (config.has_quorum() || !self.is_in_cluster);
        let Identity { node_id, cluster_id, .. } = self;
        is_same.then_some(()).ok_or_else(|| {
            format!(
                "it changes node.id or the cluster; is it another node's file? The data disks are those of \
                 node {node_id} in cluster {cluster_id}"
            )
        })
    }

    fn new(node_id: &str, cluster_id: &str, is_in_cluster: bool) -> Option<Identity> {
        let node_id = node_id.trim().parse().ok()?;
        let cluster_id = cluster_id.trim();
        // The boot disk's state has one sector.
        let is_id = cluster_id.len() <= 36 && cluster_id.chars().all(|c| c.is_ascii_graphic() && c != ':');
        is_id.then(|| Identity { node_id, cluster_id: cluster_id.into(), is_in_cluster })
    }
}

impl fmt::Display for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = if self.is_in_cluster { "cluster" } else { "single" };
        write!(f, "{}:{}:{kind}", self.node_id, self.cluster_id)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn disks_of_a_node_accept_only_its_own_id_and_cluster() {
        let data = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/7404ebe6/data");
        let member = Identity::read(&data).unwrap();
        assert_eq!(Identity::parse(&member.to_string()).as_ref(), Some(&member));
        let single = Identity { is_in_cluster: false, ..member.clone() };
        let own = member.node_id;
        let cluster = member.cluster_id.as_str();
        let quorum = "controller.quorum.voters=1@a:1";
        for (node_id, cluster_id, more, expected) in [
            (own, cluster, quorum, [true, true]),
            (own + 1, cluster, quorum, [false, false]),
            (own, "AAAAAAAAAAAAAAAAAAAAAg", quorum, [false, false]),
            (own, cluster, "", [false, true]),
        ] {
            let text = format!("node.id={node_id}\nappliance.cluster.id={cluster_id}\n{more}");
            let config = Config::parse(text.as_bytes()).unwrap();
            assert_eq!([&member, &single].map(|it| it.check(&config).is_ok()), expected, "{text}");
        }
        assert_eq!(Identity::read(&data.join("absent")), None);
    }
}
