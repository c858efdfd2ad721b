//! The operations on one data disk: read, format, mount, repair. Each is a `job` with a timeout. `disks`
//! decides which are permitted.
//!
//! A data disk is one XFS file system at `/data/UUID`. While it is not mounted, the broker has no access to
//! that directory, and so treats the log directory as offline.

use crate::disks::{self, Content, Disk};
use crate::os::{self, Context};
use crate::{console, devices, disk_fault, job};
use rustix::mount::MountFlags;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{DirBuilderExt, FileExt};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

pub const DATA: &str = "/data";
pub const META: &str = "meta.properties";
pub const TIMEOUT: Duration = Duration::from_mins(2);
/// For operations whose duration grows with the disk.
const LONG_TIMEOUT: Duration = Duration::from_hours(6);
const CLASSIFY_TIMEOUT: Duration = Duration::from_mins(10);
/// The exit code of xfs_repair for a journal that has to be replayed first.
const DIRTY_JOURNAL: Option<i32> = Some(2);

pub fn root(uuid: &str) -> PathBuf {
    Path::new(DATA).join(uuid)
}

pub fn signature(disk: &Disk) -> Content {
    let name = disk.name.clone();
    job::run(&disk.name, TIMEOUT, move || read_signature(&name)).unwrap_or_else(Content::Unreadable)
}

pub fn classify(disk: &Disk) -> Content {
    let Disk { name, size_bytes, .. } = disk.clone();
    let read =
        move || devices::open(&name).and_then(|file| disks::classify(&file, size_bytes)).context(&name);
    job::run(&disk.name, CLASSIFY_TIMEOUT, read).unwrap_or_else(Content::Unreadable)
}

/// Formats a disk that was classified as `content`. Returns the new UUID.
pub fn format(disk: &Disk, content: &Content) -> Result<String, String> {
    let name = &disk.name;
    let disk = disk.clone();
    let content = content.clone();
    job::run(name, LONG_TIMEOUT, move || {
        match (read_signature(&disk.name)?, &content) {
            (current, Content::Ours(_)) if current == content => {}
            // A disk with two paths appears twice, and has just been formatted through the first.
            (Content::Ours(_), _) => return Err("it is a second path to a data disk".into()),
            (_, Content::Blank) => {}
            _ => check_erasable(&disk, &content)?,
        }
        if !devices::disks(Path::new("/sys")).contains(&disk) {
            return Err("it has been replaced since it was read".into());
        }
        let mut command = os::command("mkfs.xfs", &["-q", "-L", disks::LABEL]);
        command.args((content != Content::Blank).then_some("-f")).arg(format!("/dev/{}", disk.name));
        os::succeed(command)?;
        match read_signature(&disk.name)? {
            Content::Ours(uuid) => Ok(uuid),
            _ => Err("it has no file system after mkfs.xfs".into()),
        }
    })
}

pub fn create_mount_point(uuid: &str) -> Result<(), String> {
    match fs::DirBuilder::new().mode(0o000).create(root(uuid)) {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(()),
        result => result.context(uuid),
    }
}

pub fn is_mounted(uuid: &str) -> bool {
    os::read("/proc/mounts").contains(&format!(" {DATA}/{uuid} "))
}

/// XFS shuts down when it cannot write its journal or loses its device. This check does no I/O.
pub fn is_shut_down(uuid: &str) -> bool {
    fs::metadata(root(uuid)).is_err()
}

/// Succeeds if the file system is mounted and writable afterwards. One that has failed is unmounted first,
/// even if no `disk` holds it any more.
pub fn mount(uuid: &str, disk: Option<&Disk>) -> Result<(), String> {
    let result = try_mount(uuid, disk);
    if result.is_err() && is_mounted(uuid) {
        // The disk hangs, and so would a broker that opened its log directory.
        let dir = format!("{DATA}/{uuid}");
        let _ = job::run(&dir.clone(), TIMEOUT, move || os::detach(&dir));
    }
    result
}

fn try_mount(uuid: &str, disk: Option<&Disk>) -> Result<(), String> {
    let name = uuid;
    let uuid = uuid.to_string();
    let device = disk.map(|disk| format!("/dev/{}", disk.name));
    job::run(name, TIMEOUT, move || {
        let dir = format!("{DATA}/{uuid}");
        if is_mounted(&uuid) {
            let Err(error) = check(Path::new(&dir)) else { return Ok(()) };
            console::say!("warning: {dir}: {error}; remounting it");
            os::unmount(&dir)?;
        }
        create_mount_point(&uuid)?;
        let flags = MountFlags::NOATIME
            | MountFlags::LAZYTIME
            | MountFlags::NOEXEC
            | MountFlags::NOSUID
            | MountFlags::NODEV;
        os::mount(&device.ok_or("no single readable disk holds it")?, &dir, "xfs", flags, "")?;
        let boot_id = os::read("/proc/sys/kernel/random/boot_id");
        let result = check(Path::new(&dir)).and_then(|()| mark_remount(Path::new(&dir), &boot_id));
        result.context(&dir).inspect_err(|_| drop(os::unmount(&dir)))
    })
}

pub fn unmount(uuid: &str) -> Result<(), String> {
    let dir = format!("{DATA}/{uuid}");
    if is_mounted(uuid) { job::run(uuid, TIMEOUT, move || os::unmount(&dir)) } else { Ok(()) }
}

/// Runs xfs_repair, with its output on the console.
pub fn repair(uuid: &str, disk: &Disk, may_discard_journal: bool) -> Result<(), String> {
    let replay_journal = || {
        // A mount that has timed out says nothing about the journal.
        let error = mount(uuid, Some(disk)).err().filter(|error| !disk_fault::may_be_bad_journal(error));
        unmount(uuid).and(error.map_or(Ok(()), Err))
    };
    let run = |options: &[&str]| {
        let mut command = os::command("xfs_repair", options);
        command.arg(format!("/dev/{}", disk.name)).stdout(Stdio::piped());
        job::run(uuid, LONG_TIMEOUT, move || {
            let mut child = os::spawn(&mut command)?;
            child.stdout.take().into_iter().for_each(console::forward);
            Ok(child.wait().context("xfs_repair")?.code())
        })
    };
    repair_with(run, replay_journal, may_discard_journal)
}

fn repair_with(
    mut run: impl FnMut(&[&str]) -> Result<Option<i32>, String>,
    replay_journal: impl Fn() -> Result<(), String>,
    may_discard_journal: bool,
) -> Result<(), String> {
    let mut code = run(&[])?;
    if code == DIRTY_JOURNAL {
        // The first run has restored the superblock, so the file system may mount now.
        replay_journal()?;
        code = run(&[])?;
    }
    if code == DIRTY_JOURNAL && may_discard_journal {
        code = run(&["-L"])?;
    }
    match code {
        Some(0) => Ok(()),
        DIRTY_JOURNAL => Err("its journal cannot be replayed; appliance.disks.repair.force discards the \
                              journal, and the latest writes with it"
            .into()),
        _ => Err("xfs_repair failed".into()),
    }
}

fn read_signature(device: &str) -> Result<Content, String> {
    let file = devices::open(device).context(device)?;
    os::drop_cache(&file);
    disks::signature(&file).context(device)
}

/// The change of owner also tests a write to the journal, and needs no free space.
fn check(root: &Path) -> io::Result<()> {
    std::os::unix::fs::chown(root, Some(os::BROKER_ID), Some(os::BROKER_ID))?;
    File::open(root)?.sync_all()?;
    fs::read_dir(root)?.try_for_each(|entry| match entry?.metadata() {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    })
}

/// A file system that has shut down has lost its unsynced writes, as in a power failure. The broker expects
/// that only if `.lock` has the id of another boot (`storage::jobs::boot`).
fn mark_remount(root: &Path, boot_id: &str) -> io::Result<()> {
    for lock in ["metadata/.lock", "log/.lock"].map(|name| root.join(name)) {
        if !boot_id.is_empty() && os::read(&lock).starts_with(boot_id) {
            File::options().write(true).open(lock)?.write_all_at(b"remount-", 0)?;
        }
    }
    Ok(())
}

/// Searches the XFS and ext file systems of a disk for a log directory. They are mounted without journal
/// replay, so nothing is written.
fn check_erasable(disk: &Disk, content: &Content) -> Result<(), String> {
    let dir = format!("/run/inspect-{}", disk.name);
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
        os::mount(&format!("/dev/{name}"), &dir, kind, MountFlags::RDONLY, options).map_err(unsearchable)?;
        let is_found = has_log_dir(Path::new(&dir)).context(name);
        os::unmount(&dir)?;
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
    fn repair_discards_the_journal_only_on_request_and_after_a_failed_replay() {
        for (codes, is_forced, expected, is_repaired) in [
            (&[0][..], true, "[]", true),
            (&[1], true, "[]", false),
            (&[2, 0], true, "[][]", true),
            (&[2, 2], false, "[][]", false),
            (&[2, 2, 0], true, "[][][-L]", true),
        ] {
            let mut codes = codes.iter().copied();
            let mut runs = String::new();
            let run = |options: &[&str]| {
                runs += &format!("[{}]", options.concat());
                Ok(codes.next())
            };
            assert_eq!(repair_with(run, || Ok(()), is_forced).is_ok(), is_repaired);
            assert_eq!(runs, expected);
        }
    }

    #[test]
    fn remount_looks_like_a_reboot_to_the_broker() {
        let folder = Folder::new("appliance");
        fs::create_dir(folder.join("metadata")).unwrap();
        let lock = folder.file("metadata/.lock", "5d416839-c637");
        mark_remount(folder.path(), "00000000-0000").unwrap();
        assert_eq!(os::read(&lock), "5d416839-c637");
        mark_remount(folder.path(), "5d416839-c637").unwrap();
        assert_eq!(os::read(&lock), "remount--c637");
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
