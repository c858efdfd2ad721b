//! Carries out the plan of `disks`: formats and mounts the data disks, and finds the log directories on them.
//!
//! A data disk is one XFS file system at `/data/UUID`. Each has a directory `log`, and one also has
//! `metadata`.

use crate::broker::{self, Dirs};
use crate::config::Config;
use crate::console::say;
use crate::devices::{self, Drivers};
use crate::disks::{self, Action, Content, Disk, Known};
use crate::inventory;
use crate::os::{self, Context};
use metadata::config::properties;
use std::path::Path;
use std::time::{Duration, Instant};
use std::{fs, io};

const META: &str = "meta.properties";
const MISSING_DISK_WAIT: Duration = Duration::from_secs(30);

/// Returns the mounted data disks. With `may_format` false, a disk that needs formatting is an error.
pub fn mount_all(
    drivers: &mut Drivers,
    boot_disk: &str,
    known: &[Known],
    config: &Config,
    may_format: bool,
) -> Result<Vec<Known>, String> {
    let list = || devices::disks(Path::new("/sys")).into_iter().filter(|disk| disk.name != boot_disk);
    let deadline = Instant::now() + MISSING_DISK_WAIT;
    let (data, mut mounted) = (Path::new("/data"), Vec::new());
    loop {
        // Each disk that appears may list further ones.
        let ours: Vec<_> =
            list().filter_map(|disk| uuid(&disk.name).map(|it| (disk, Content::Ours(it)))).collect();
        mount_ours(&ours, config, &mut mounted)?;
        let expected = inventory::expected(data, known, &mounted, &ours)?;
        let uuids: Vec<&String> = mounted.iter().map(|known| &known.uuid).collect();
        if disks::missing(&uuids, &expected, config).is_empty() || Instant::now() >= deadline {
            break;
        }
        drivers.settle();
    }
    let found: Vec<(Disk, Content)> = list().map(|disk| (disk.clone(), classify(&disk))).collect();
    mount_ours(&found, config, &mut mounted)?;
    let actions = disks::plan(&found, &inventory::expected(data, known, &mounted, &found)?, config)?;
    if !may_format && actions.iter().any(|action| matches!(action, Action::Format | Action::Erase)) {
        return Err("no disk is formatted while the config file has an unknown key".into());
    }
    for id in config.format.iter().filter(|id| !found.iter().any(|(disk, _)| disk.ids.contains(id))) {
        say!("appliance.disks.format: no disk besides the boot disk has the id {id}");
    }
    for ((disk, content), action) in found.into_iter().zip(actions) {
        let name = format!("disk {} ({} MiB, id [{}])", disk.name, disk.size_bytes >> 20, disk.ids.join(" "));
        let outcome = match action {
            Action::Mount(uuid) => Ok((uuid, "mounted")),
            Action::Leave(reason) => Err(reason),
            // A disk with two paths appears twice, and has just been formatted through the first.
            _ if uuid(&disk.name).is_some() => Err("it is a second path to a data disk".into()),
            Action::Format => format(&disk, &[]).map(|uuid| (uuid, "formatted")),
            Action::Erase => check_erasable(&disk, &content)
                .and_then(|()| format(&disk, &["-f"]))
                .map(|uuid| (uuid, "erased and formatted")),
        };
        match outcome {
            Ok((uuid, done)) => {
                mount(&disk, &uuid, &mut mounted)?;
                say!("{name}: {done}, at /data/{uuid}");
            }
            Err(reason) => say!("{name}: left alone: {reason}"),
        }
    }
    mounted.sort_by(|one, other| one.uuid.cmp(&other.uuid));
    Ok(mounted)
}

/// The directories on the disks that are mounted below `data`, and the cluster id that they hold.
pub fn locate(data: &Path, mounted: &[Known], config: &Config) -> Result<(Dirs, Option<String>), String> {
    let all = |name: &str| -> Vec<String> {
        mounted.iter().map(|known| data.join(&known.uuid).join(name).display().to_string()).collect()
    };
    let (logs, candidates) = (all("log"), all("metadata"));
    let has_partitions =
        |dir: &String| fs::read_dir(dir).into_iter().flatten().flatten().any(|entry| entry.path().is_dir());
    let mut existing = Vec::new();
    for dir in &candidates {
        // A metadata log that cannot be read must not be replaced by an empty one.
        existing.extend(Path::new(dir).try_exists().context(dir)?.then_some(dir));
    }
    let metadata = match existing[..] {
        [dir] => dir,
        [one, other, ..] => {
            return Err(format!("both {one} and {other} exist; detach the disk of the other node"));
        }
        // With an empty metadata log, the broker would take every partition for a stray one.
        [] if broker::is_only_voter(config) && logs.iter().any(has_partitions) => {
            return Err("the disk with the only copy of the metadata log is missing".into());
        }
        [] => candidates
            .first()
            .ok_or("no data disk; attach a blank one, or name one in appliance.disks.format")?,
    };
    let cluster_id = std::iter::once(metadata).chain(&logs).find_map(|dir| {
        let entries = properties::parse(&fs::read(Path::new(dir).join(META)).ok()?).ok()?;
        entries.into_iter().find(|entry| entry.key == "cluster.id").map(|entry| entry.value)
    });
    Ok((Dirs { metadata: metadata.clone(), logs }, cluster_id))
}

/// Mounts the data disks among these, to read their lists. Formats nothing.
fn mount_ours(found: &[(Disk, Content)], config: &Config, mounted: &mut Vec<Known>) -> Result<(), String> {
    for ((disk, _), action) in found.iter().zip(disks::plan(found, &[], config)?) {
        if let Action::Mount(uuid) = action {
            mount(disk, &uuid, mounted)?;
        }
    }
    Ok(())
}

fn mount(disk: &Disk, uuid: &str, mounted: &mut Vec<Known>) -> Result<(), String> {
    if mounted.iter().all(|known| known.uuid != uuid) {
        let dir = format!("/data/{uuid}");
        let flags = libc::MS_NOATIME | libc::MS_NOEXEC | libc::MS_NOSUID | libc::MS_NODEV;
        os::mount(&format!("/dev/{}", disk.name), &dir, "xfs", flags, "")?;
        std::os::unix::fs::chown(&dir, Some(os::BROKER_ID), Some(os::BROKER_ID)).context(&dir)?;
        mounted.push(Known { uuid: uuid.into(), ids: disk.ids.clone() });
    }
    Ok(())
}

fn classify(disk: &Disk) -> Content {
    let content = devices::open(&disk.name).and_then(|file| disks::classify(&file, disk.size_bytes));
    content.unwrap_or_else(|error| Content::Unreadable(error.to_string()))
}

fn uuid(device: &str) -> Option<String> {
    match disks::signature(&devices::open(device).ok()?) {
        Ok(Content::Ours(uuid)) => Some(uuid),
        _ => None,
    }
}

fn format(disk: &Disk, options: &[&str]) -> Result<String, String> {
    let device = format!("/dev/{}", disk.name);
    os::run("mkfs.xfs", &[options, &["-q", "-L", disks::LABEL, &device]].concat())?;
    uuid(&disk.name).ok_or_else(|| format!("{device} has no file system after mkfs.xfs"))
}

/// Searches the XFS and ext file systems of a disk for a log directory. They are mounted without journal
/// replay, so nothing is written.
fn check_erasable(disk: &Disk, content: &Content) -> Result<(), String> {
    const DIR: &str = "/run/inspect";
    let mut parts = vec![(&disk.name, content.clone())];
    for (_, name) in &disk.partitions {
        match devices::open(name).and_then(|file| disks::signature(&file)) {
            Ok(content) => parts.push((name, content)),
            // The extended partition of an MBR is shorter than a signature.
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => {}
            Err(error) => return Err(format!("{name} cannot be read: {error}")),
        }
    }
    for (name, content) in parts {
        let (kind, options) = match content {
            Content::Xfs | Content::Ours(_) => ("xfs", "norecovery,nouuid"),
            Content::Ext => ("ext4", "noload"),
            _ => continue,
        };
        let unsearchable = |error| format!("it cannot be searched for Kafka data: {error}");
        os::mount(&format!("/dev/{name}"), DIR, kind, libc::MS_RDONLY, options).map_err(unsearchable)?;
        let is_found = has_log_dir(Path::new(DIR)).context(name);
        os::unmount(DIR)?;
        if is_found.map_err(unsearchable)? {
            return Err(format!("{name} holds a Kafka or Corelog log directory"));
        }
    }
    Ok(())
}

fn has_log_dir(top: &Path) -> io::Result<bool> {
    let mut pending = vec![top.to_path_buf()];
    while let Some(dir) = pending.pop() {
        for entry in fs::read_dir(dir)? {
            let entry = entry?;
            if entry.file_name() == META {
                return Ok(true);
            }
            if entry.file_type()?.is_dir() {
                pending.push(entry.path());
            }
        }
    }
    Ok(false)
}

#[cfg(test)]
mod tests {
    use super::*;
    use it::folder::Folder;

    #[test]
    fn metadata_log_stays_on_its_disk_and_is_not_recreated_beside_partitions() {
        let folder = Folder::new("appliance");
        let locate = |uuids: &str| locate(folder.path(), &Known::parse(uuids), &Config::default());
        let create = |dir: &str| fs::create_dir_all(folder.join(dir)).unwrap();
        assert!(locate("").unwrap_err().starts_with("no data disk"));
        assert!(locate("b\nc").unwrap().0.metadata.ends_with("b/metadata"));

        create("b/metadata");
        create("c/log/orders-0");
        folder.file("b/metadata/meta.properties", "cluster.id=x");
        let (dirs, cluster_id) = locate("a\nb\nc").unwrap();
        assert!(dirs.metadata.ends_with("b/metadata"));
        assert_eq!((dirs.logs.len(), cluster_id.as_deref()), (3, Some("x")));
        assert!(locate("a\nc").unwrap_err().contains("only copy"));

        create("a/metadata");
        assert!(locate("a\nb").unwrap_err().contains("other node"));
    }

    #[test]
    fn unreadable_metadata_log_is_not_taken_for_a_missing_one() {
        let folder = Folder::new("appliance");
        fs::create_dir(folder.join("b")).unwrap();
        std::os::unix::fs::symlink("metadata", folder.join("b/metadata")).unwrap();
        let error = locate(folder.path(), &Known::parse("a\nb"), &Config::default()).unwrap_err();
        assert!(error.contains("b/metadata: "), "{error}");
    }

    #[test]
    fn log_directory_is_found_at_any_depth() {
        let folder = Folder::new("appliance");
        fs::create_dir_all(folder.join("var/lib/kafka/data")).unwrap();
        std::os::unix::fs::symlink(".", folder.join("loop")).unwrap();
        assert!(!has_log_dir(folder.path()).unwrap());
        folder.file("var/lib/kafka/data/meta.properties", "");
        assert!(has_log_dir(folder.path()).unwrap());
    }
}
