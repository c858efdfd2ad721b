//! Finds the broker's directories on the data disks. Each disk has `log`, and one also has `metadata`.
//!
//! Invariants:
//! - an offline disk stays in `log.dirs`, so that its partitions are not re-created empty;
//! - no metadata log is created while a disk that may hold one is offline.

use crate::broker::{self, Dirs};
use crate::config::Config;
use crate::disks::{Disk, Known};
use crate::os::Context;
use crate::status;
use crate::xfs::META;
use metadata::config::properties;
use std::fs;
use std::path::Path;

#[derive(Debug, Default)]
pub struct Located {
    pub dirs: Dirs,
    /// The UUID of the disk with the metadata log.
    pub metadata_disk: String,
    pub cluster_id: Option<String>,
}

/// `online` are the disks that are mounted below `data`, with their UUIDs.
pub fn locate(
    data: &Path,
    online: &[(String, Disk)],
    offline: &[Known],
    config: &Config,
) -> Result<Located, String> {
    let dir = |uuid: &str, name: &str| data.join(uuid).join(name).display().to_string();
    let mut logs: Vec<String> = online.iter().map(|(uuid, _)| dir(uuid, "log")).collect();
    let has_partitions =
        |dir: &String| fs::read_dir(dir).into_iter().flatten().flatten().any(|entry| entry.path().is_dir());
    let mut existing = Vec::new();
    for (uuid, _) in online {
        // A metadata log that cannot be read must not be replaced by an empty one.
        let path = dir(uuid, "metadata");
        existing.extend(Path::new(&path).try_exists().context(&path)?.then_some(uuid));
    }
    let metadata_disk = match existing[..] {
        [uuid] => uuid,
        [one, other, ..] => {
            let one = dir(one, "metadata");
            let other = dir(other, "metadata");
            return Err(format!("both {one} and {other} exist; detach the disk of the other node"));
        }
        [] if !offline.is_empty() => {
            let advice: Vec<String> = offline.iter().map(status::disks::advice).collect();
            return Err(format!("{}\nno other disk has the metadata log", advice.join("\n")));
        }
        // With an empty metadata log, the broker would take every partition for a stray one.
        [] if broker::is_only_voter(config) && logs.iter().any(has_partitions) => {
            return Err("the disk with the only copy of the metadata log is missing".into());
        }
        [] => place_metadata(online, config.disks.metadata.as_ref())?,
    };
    let metadata = dir(metadata_disk, "metadata");
    let cluster_id = std::iter::once(&metadata).chain(&logs).find_map(|dir| {
        let entries = properties::parse(&fs::read(Path::new(dir).join(META)).ok()?).ok()?;
        entries.into_iter().find(|entry| entry.key == "cluster.id").map(|entry| entry.value)
    });
    logs.extend(offline.iter().map(|known| dir(&known.uuid, "log")));
    logs.sort();
    Ok(Located { dirs: Dirs { metadata, logs }, metadata_disk: metadata_disk.clone(), cluster_id })
}

/// Every metadata record is synced, so the log goes to the disk with the lowest latency.
fn place_metadata<'a>(online: &'a [(String, Disk)], id: Option<&String>) -> Result<&'a String, String> {
    let candidates = online.iter().filter(|(_, disk)| id.is_none_or(|id| disk.ids.contains(id)));
    let best = candidates
        .min_by_key(|(_, disk)| (disk.is_removable, disk.is_rotational, !disk.name.starts_with("nvme")));
    best.map(|(uuid, _)| uuid).ok_or_else(|| match id {
        Some(id) => format!("appliance.disks.metadata: no data disk has the id {id}"),
        None => "no data disk; attach a blank one, or name one in appliance.disks.format".into(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use it::folder::Folder;

    fn locate(folder: &Folder, online: &str, offline: &str) -> Result<Located, String> {
        let online: Vec<_> = online.chars().map(|uuid| (uuid.to_string(), Disk::default())).collect();
        super::locate(folder.path(), &online, &Known::parse(offline), &Config::default())
    }

    #[test]
    fn metadata_log_stays_on_its_disk_and_is_not_recreated_beside_partitions() {
        let folder = Folder::new("appliance");
        let locate = |online| locate(&folder, online, "");
        let create = |dir: &str| fs::create_dir_all(folder.join(dir)).unwrap();
        assert!(locate("").unwrap_err().starts_with("no data disk"));
        assert!(locate("bc").unwrap().dirs.metadata.ends_with("b/metadata"));

        create("b/metadata");
        create("c/log/orders-0");
        folder.file("b/metadata/meta.properties", "cluster.id=x");
        let Located { dirs, cluster_id, .. } = locate("abc").unwrap();
        assert!(dirs.metadata.ends_with("b/metadata"));
        assert_eq!((dirs.logs.len(), cluster_id.as_deref()), (3, Some("x")));
        assert!(locate("ac").unwrap_err().contains("only copy"));

        create("a/metadata");
        assert!(locate("ab").unwrap_err().contains("other node"));
    }

    #[test]
    fn offline_disk_stays_in_log_dirs_unless_it_may_hold_the_metadata_log() {
        let folder = Folder::new("appliance");
        fs::create_dir_all(folder.join("b/metadata")).unwrap();
        assert_eq!(locate(&folder, "b", "a").unwrap().dirs, locate(&folder, "ab", "").unwrap().dirs);
        assert!(locate(&folder, "a", "b").unwrap_err().contains("appliance.disks.forget=b\n"));
    }

    #[test]
    fn unreadable_metadata_log_is_not_taken_for_a_missing_one() {
        let folder = Folder::new("appliance");
        fs::create_dir(folder.join("b")).unwrap();
        std::os::unix::fs::symlink("metadata", folder.join("b/metadata")).unwrap();
        let error = locate(&folder, "ab", "").unwrap_err();
        assert!(error.contains("b/metadata: "), "{error}");
    }

    #[test]
    fn new_metadata_log_goes_to_the_named_disk_or_else_the_fastest() {
        let slowest_first = ["usb", "hdd", "ssd", "nvme0n1"].map(|name| {
            let is_removable = name == "usb";
            let is_rotational = name == "hdd";
            let ids = vec![name.into()];
            (
                name.to_string(),
                Disk { name: name.into(), ids, is_removable, is_rotational, ..Disk::default() },
            )
        });
        for (index, (uuid, _)) in slowest_first.iter().enumerate() {
            assert_eq!(place_metadata(&slowest_first[..=index], None), Ok(uuid));
            assert_eq!(place_metadata(&slowest_first, Some(uuid)), Ok(uuid));
        }
        assert!(place_metadata(&slowest_first, Some(&"late".into())).unwrap_err().ends_with("the id late"));
    }
}
