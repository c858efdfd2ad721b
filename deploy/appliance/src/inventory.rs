//! Which data disks a node has. The list is on the boot disk and on every data disk, so that any one of them
//! shows that another is missing.
//!
//! Invariant: a disk is expected while any list has it. A stale list can report a disk as offline, but not
//! lose one.

use crate::disk_settings::DiskSettings;
use crate::disks::{Content, Disk, Known};
use crate::os::Context;
use crate::usage;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;

const FILE: &str = "disks";
/// The disks that were offline when the broker last ran. It is beside the metadata log.
const OFFLINE_FILE: &str = "offline-disks";
/// Stands for the UUID of an unlisted disk with the metadata log, also in `appliance.disks.forget`.
const METADATA_DISK: &str = "metadata";

/// The list in a directory; empty if it has none.
pub fn read(dir: &Path) -> Result<Vec<Known>, String> {
    read_file(&dir.join(FILE))
}

pub fn write(dir: &Path, known: &[Known]) -> io::Result<()> {
    write_file(dir, FILE, known)
}

pub fn write_offline(dir: &Path, offline: &[Known]) -> io::Result<()> {
    write_file(dir, OFFLINE_FILE, offline)
}

/// Fails a trial in which a disk has gone offline: the update may lack its driver.
pub fn check_none_lost(dir: &Path, offline: &[Known]) -> Result<(), String> {
    let before = read_file(&dir.join(OFFLINE_FILE)).unwrap_or_default();
    match offline.iter().find(|known| !known.is_in(&before)) {
        Some(lost) => {
            Err(format!("the data disk with id [{}] went offline in this trial", lost.ids.join(" ")))
        }
        None => Ok(()),
    }
}

/// The union of the lists on the boot disk and on the disks that are mounted below `data`. An unreadable list
/// is an error only if there is no other.
pub fn listed(
    data: &Path,
    on_boot_disk: Result<Vec<Known>, String>,
    online: &[Known],
) -> Result<Vec<Known>, String> {
    let mut all = Vec::new();
    let mut unreadable = None;
    for list in std::iter::once(on_boot_disk).chain(online.iter().map(|known| read(&data.join(&known.uuid))))
    {
        match list {
            Ok(list) => all.extend(list),
            Err(error) => unreadable = Some(error),
        }
    }
    all.sort_by(|one, other| one.uuid.cmp(&other.uuid));
    all.dedup_by(|one, other| one.uuid == other.uuid);
    unreadable.filter(|_| all.is_empty()).map_or(Ok(all), Err)
}

/// The disks of this node that are neither online nor forgotten.
pub fn offline(
    data: &Path,
    listed: &[Known],
    online: &[Known],
    found: &[(Disk, Content)],
    settings: &DiskSettings,
) -> Result<Vec<Known>, String> {
    let mut all = listed.to_vec();
    // The boot disk may be new, and the other lists on disks that do not mount. Release 7404ebe6 wrote none.
    if listed.is_empty() {
        for (disk, content) in found.iter().filter(|(disk, _)| disk.partitions.is_empty()) {
            all.extend(content.uuid().map(|uuid| Known { uuid: uuid.clone(), ids: disk.ids.clone() }));
        }
        let has_metadata = online.iter().any(|known| data.join(&known.uuid).join("metadata").exists());
        if !has_metadata && usage::previous(data, online)?.is_some() {
            all.push(Known { uuid: METADATA_DISK.into(), ids: vec!["unknown".into()] });
        }
    }
    all.retain(|known| !known.is_in(online) && !settings.forgets(&known.uuid));
    Ok(all)
}

fn read_file(path: &Path) -> Result<Vec<Known>, String> {
    let list = match fs::read_to_string(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
        text => Known::parse(&text.context(&path.to_string_lossy())?),
    };
    // A UUID becomes part of a path, and of `log.dirs`.
    let is_valid =
        |known: &Known| known.uuid.len() <= 32 && known.uuid.chars().all(|c| c.is_ascii_hexdigit());
    if list.iter().all(is_valid) { Ok(list) } else { Err(format!("{} is corrupt", path.display())) }
}

fn write_file(dir: &Path, name: &str, known: &[Known]) -> io::Result<()> {
    let path = dir.join(name);
    if read_file(&path).is_ok_and(|listed| listed == known) {
        return Ok(());
    }
    let temporary = path.with_extension("new");
    let mut file = File::create(&temporary)?;
    file.write_all(Known::text(known).as_bytes())?;
    file.sync_all()?;
    fs::rename(&temporary, path)?;
    File::open(dir)?.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;
    use it::folder::Folder;

    /// The offline disks at a boot from a new boot disk, with one more disk that is not mounted.
    fn boot(folder: &Folder, online: &str, other: Content, forget: &str) -> String {
        let online = Known::parse(online);
        let found = [(Disk::default(), other)];
        let settings = DiskSettings { forget: vec![forget.into()], ..DiskSettings::default() };
        let listed = listed(folder.path(), Ok(Vec::new()), &online).unwrap();
        let offline = offline(folder.path(), &listed, &online, &found, &settings).unwrap();
        offline.into_iter().map(|known| known.uuid).collect()
    }

    #[test]
    fn new_boot_disk_learns_of_a_missing_disk_from_the_others() {
        let folder = Folder::new("appliance");
        fs::create_dir_all(folder.join("a/metadata")).unwrap();
        write(&folder.join("a"), &Known::parse("a first\nb second")).unwrap();
        assert_eq!(boot(&folder, "a", Content::Blank, ""), "b");
        assert_eq!(boot(&folder, "a\nb", Content::Blank, ""), "");
        assert_eq!(boot(&folder, "a", Content::Other, "b"), "");
        write(&folder.join("a"), &Known::parse("a first")).unwrap();
        assert_eq!(boot(&folder, "a", Content::Damaged("b".into()), ""), "");
    }

    #[test]
    fn boot_without_an_inventory_notices_a_missing_metadata_log_or_a_corrupt_disk() {
        let folder = Folder::new("appliance");
        fs::create_dir_all(folder.join("a/log")).unwrap();
        assert_eq!(boot(&folder, "a", Content::Blank, ""), "", "an interrupted first boot");
        folder.file("a/used-in-cluster", "");
        assert_eq!(boot(&folder, "a", Content::Blank, ""), "metadata");
        assert_eq!(boot(&folder, "a", Content::Blank, "metadata"), "");
        fs::create_dir(folder.join("a/metadata")).unwrap();
        assert_eq!(boot(&folder, "a", Content::Blank, ""), "");
        for online in ["a", ""] {
            assert_eq!(boot(&folder, online, Content::Damaged("b".into()), ""), "b");
            assert_eq!(boot(&folder, online, Content::Ours("b".into()), ""), "b");
            assert_eq!(boot(&folder, online, Content::Damaged("b".into()), "b"), "");
        }
    }

    #[test]
    fn corrupt_list_stops_the_start_only_if_there_is_no_other() {
        let folder = Folder::new("appliance");
        let both = Known::parse("a\nb");
        ["a", "b"].iter().for_each(|uuid| fs::create_dir(folder.join(uuid)).unwrap());
        folder.file("a/disks", "../\0\0");
        assert!(listed(folder.path(), Ok(Vec::new()), &both).unwrap_err().ends_with("a/disks is corrupt"));
        write(&folder.join("b"), &both).unwrap();
        assert_eq!(listed(folder.path(), Err("EIO".into()), &both).unwrap(), both);
        assert_eq!(listed(folder.path(), Ok(both.clone()), &both).unwrap(), both);
    }

    #[test]
    fn trial_fails_only_for_a_disk_that_was_online_before() {
        let folder = Folder::new("appliance");
        let offline = Known::parse("b second");
        assert!(check_none_lost(folder.path(), &offline).unwrap_err().contains("[second]"));
        write_offline(folder.path(), &offline).unwrap();
        assert_eq!(check_none_lost(folder.path(), &offline), Ok(()));
    }
}
