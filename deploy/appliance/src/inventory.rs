//! Which data disks a node has. The list is on the boot disk and on every data disk, so that any one of them
//! shows that another is missing.
//!
//! Invariant: a disk is expected while any list has it. A stale list can stop a start, but not lose a disk.

use crate::disks::{Content, Disk, Known};
use crate::os::Context;
use crate::usage;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;

const FILE: &str = "disks";
/// Stands for the UUID of an unlisted disk with the metadata log, also in `appliance.disks.forget`.
const METADATA_DISK: &str = "metadata";

/// The list in a directory; empty if it has none.
pub fn read(dir: &Path) -> Result<Vec<Known>, String> {
    let path = dir.join(FILE);
    match fs::read_to_string(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        text => Ok(Known::parse(&text.context(&path.to_string_lossy())?)),
    }
}

pub fn write(dir: &Path, known: &[Known]) -> io::Result<()> {
    if read(dir).is_ok_and(|listed| listed == known) {
        return Ok(());
    }
    let temporary = dir.join(FILE).with_extension("new");
    let mut file = File::create(&temporary)?;
    file.write_all(Known::text(known).as_bytes())?;
    file.sync_all()?;
    fs::rename(&temporary, dir.join(FILE))?;
    File::open(dir)?.sync_all()
}

/// The disks that have to be present, by the boot disk's list and by the disks that are mounted below `data`.
pub fn expected(
    data: &Path,
    on_boot_disk: &[Known],
    mounted: &[Known],
    found: &[(Disk, Content)],
) -> Result<Vec<Known>, String> {
    let mut all = on_boot_disk.to_vec();
    for known in mounted {
        all.extend(read(&data.join(&known.uuid))?);
    }
    // Release 7404ebe6 kept the list only on the boot disk, which may have been rewritten since.
    if all.is_empty() && usage::previous(data, mounted)?.is_some() {
        for (disk, content) in found {
            if let Content::Damaged(uuid) = content {
                all.push(Known { uuid: uuid.clone(), ids: disk.ids.clone() });
            }
        }
        if !mounted.iter().any(|known| data.join(&known.uuid).join("metadata").exists()) {
            all.push(Known { uuid: METADATA_DISK.into(), ids: vec!["unknown".into()] });
        }
    }
    Ok(all)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Config;
    use crate::disks::{Action, plan};
    use it::folder::Folder;

    /// The plan of a new boot disk for the data disk `a` and one other disk, which the config names.
    fn boot(folder: &Folder, other: Content, forget: &str) -> Result<Action, String> {
        let disk = |id: &str| Disk { size_bytes: 1 << 30, ids: vec![id.into()], ..Disk::default() };
        let found = [(disk("first"), Content::Ours("a".into())), (disk("second"), other)];
        let config = format!("appliance.disks.format=second\nappliance.disks.forget={forget}");
        let known = expected(folder.path(), &[], &Known::parse("a"), &found)?;
        Ok(plan(&found, &known, &Config::parse(config.as_bytes())?)?.remove(1))
    }

    #[test]
    fn new_boot_disk_learns_of_a_missing_disk_from_the_others() {
        let folder = Folder::new("appliance");
        fs::create_dir_all(folder.join("a/metadata")).unwrap();
        write(&folder.join("a"), &Known::parse("a first\nb second")).unwrap();
        for other in [Content::Blank, Content::Other] {
            assert!(boot(&folder, other, "").unwrap_err().ends_with("forget=b"));
        }
        assert_eq!(boot(&folder, Content::Ours("b".into()), ""), Ok(Action::Mount("b".into())));
        assert_eq!(boot(&folder, Content::Other, "b"), Ok(Action::Erase));
        write(&folder.join("a"), &Known::parse("a first")).unwrap();
        assert_eq!(boot(&folder, Content::Blank, ""), Ok(Action::Format));
    }

    #[test]
    fn boot_without_an_inventory_fails_on_a_missing_metadata_log_or_a_corrupt_disk() {
        let folder = Folder::new("appliance");
        fs::create_dir_all(folder.join("a/log")).unwrap();
        assert_eq!(boot(&folder, Content::Blank, ""), Ok(Action::Format), "an interrupted first boot");
        folder.file("a/used-in-cluster", "");
        assert!(boot(&folder, Content::Blank, "").unwrap_err().ends_with("forget=metadata"));
        assert_eq!(boot(&folder, Content::Blank, "metadata"), Ok(Action::Format));
        fs::create_dir(folder.join("a/metadata")).unwrap();
        assert_eq!(boot(&folder, Content::Blank, ""), Ok(Action::Format));
        assert!(boot(&folder, Content::Damaged("b".into()), "").unwrap_err().ends_with("forget=b"));
        assert_eq!(boot(&folder, Content::Damaged("b".into()), "b"), Ok(Action::Erase));
    }
}
