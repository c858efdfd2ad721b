//! Classifies disks by their content and decides which to mount, format or leave alone. Writes nothing.
//!
//! Invariants:
//! - a disk is formatted only if it is blank, or if the config names it and no other disk has that id;
//! - a disk with our label, or one that this machine has used as a data disk, is never formatted;
//! - while a data disk is missing, nothing is formatted and the broker does not start.

use crate::config::Config;
use crate::update;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;

/// Exactly as long as an XFS label can be.
pub const LABEL: &str = "corelog-data";
const MIB: u64 = 1 << 20;
/// The smallest file system that mkfs.xfs creates.
const SIZE_MIN: u64 = 300 * MIB;

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Disk {
    pub name: String,
    pub size_bytes: u64,
    /// The serial number and the WWID, where the disk has them.
    pub ids: Vec<String>,
    /// Removable media, or attached by USB.
    pub is_removable: bool,
    pub is_read_only: bool,
    /// The device names, by partition number.
    pub partitions: Vec<(u32, String)>,
}

#[derive(Clone, Debug, PartialEq)]
pub enum Content {
    /// Our data file system, with its UUID.
    Ours(String),
    /// Our data file system without its first superblock.
    Damaged(String),
    Update,
    Blank,
    Xfs,
    Ext,
    Other,
    Unreadable(String),
}

#[derive(Debug, PartialEq)]
pub enum Action {
    Mount(String),
    Format,
    /// Format, unless one of its file systems holds a log directory.
    Erase,
    Leave(String),
}

/// A data disk that this machine has run on.
#[derive(Clone, Debug, PartialEq)]
pub struct Known {
    pub uuid: String,
    pub ids: Vec<String>,
}

impl Known {
    pub fn parse(text: &str) -> Vec<Known> {
        let parse = |line: &str| {
            let mut words = line.split_whitespace().map(String::from);
            Some(Known { uuid: words.next()?, ids: words.collect() })
        };
        text.lines().filter_map(parse).collect()
    }

    pub fn text(all: &[Known]) -> String {
        all.iter().map(|known| format!("{} {}\n", known.uuid, known.ids.join(" "))).collect()
    }
}

/// Classifies by the first 4 KiB. Never returns `Blank` or `Damaged`.
pub fn signature(file: &File) -> io::Result<Content> {
    let mut head = [0; 4096];
    file.read_exact_at(&mut head, 0)?;
    Ok(if head.starts_with(b"XFSB") {
        // Byte 126 is sb_inprogress: mkfs was interrupted, so the file system has never been mounted.
        match (&head[108..120] == LABEL.as_bytes(), head[126]) {
            (true, 0) => Content::Ours(update::hex(&head[32..48])),
            (true, _) => Content::Other,
            (false, _) => Content::Xfs,
        }
    } else if update::is_update(&head) {
        Content::Update
    } else if head[1080..1082] == [0x53, 0xef] {
        Content::Ext
    } else {
        Content::Other
    })
}

pub fn classify(file: &File, size_bytes: u64) -> io::Result<Content> {
    match signature(file)? {
        Content::Other => Ok(match damaged_uuid(file, size_bytes)? {
            Some(uuid) => Content::Damaged(uuid),
            None if is_blank(file, size_bytes)? => Content::Blank,
            None => Content::Other,
        }),
        content => Ok(content),
    }
}

/// Looks for a backup of our superblock, with which each allocation group starts. mkfs.xfs makes a power of
/// two of groups, or groups of 1 TiB, and rounds their size to the RAID stripe.
fn damaged_uuid(file: &File, size_bytes: u64) -> io::Result<Option<String>> {
    let is_ours = |sector: &[u8]| sector.starts_with(b"XFSB") && &sector[108..120] == LABEL.as_bytes();
    let mut buffer = vec![0; 4 * MIB as usize];
    file.read_exact_at(&mut buffer[..512], 0)?;
    if is_ours(&buffer) {
        // An interrupted format.
        return Ok(None);
    }
    for near in (1..=5).map(|shift| size_bytes >> shift).chain([1 << 40]) {
        let start = (near / MIB).saturating_sub(2) * MIB;
        let window = &mut buffer[..size_bytes.saturating_sub(start).min(4 * MIB) as usize];
        file.read_exact_at(window, start)?;
        if let Some(sector) = window.chunks_exact(512).find(|sector| is_ours(sector)) {
            return Ok(Some(update::hex(&sector[32..48])));
        }
    }
    Ok(None)
}

/// Blank means only zeros in the first and last 64 MiB, where partition tables, RAID sets, volume managers
/// and file systems keep their headers, and in 1,024 evenly spaced MiB. That is every byte of a disk of up to
/// 1 GiB.
fn is_blank(file: &File, size_bytes: u64) -> io::Result<bool> {
    let count = size_bytes.div_ceil(MIB);
    let mut pieces: Vec<u64> = (0..count.min(64)).chain(count.saturating_sub(64)..count).collect();
    pieces.extend((0..1024).map(|index| index * count / 1024));
    pieces.sort_unstable();
    pieces.dedup();
    let (zeros, mut buffer) = (vec![0; MIB as usize], vec![0; MIB as usize]);
    for start in pieces.into_iter().map(|piece| piece * MIB) {
        let size = MIB.min(size_bytes - start) as usize;
        file.read_exact_at(&mut buffer[..size], start)?;
        if buffer[..size] != zeros[..size] {
            return Ok(false);
        }
    }
    Ok(true)
}

/// The known data disks that are neither among `uuids` nor forgotten.
pub fn missing<'a>(uuids: &[&String], known: &'a [Known], config: &Config) -> Vec<&'a Known> {
    known.iter().filter(|it| !uuids.contains(&&it.uuid) && !config.forget.contains(&it.uuid)).collect()
}

/// One action for each disk. The boot disk is not among them.
pub fn plan(disks: &[(Disk, Content)], known: &[Known], config: &Config) -> Result<Vec<Action>, String> {
    let actions: Vec<Action> =
        disks.iter().map(|(disk, content)| decide(disk, content, disks, config)).collect();
    let mut uuids = Vec::new();
    for action in &actions {
        if let Action::Mount(uuid) = action {
            if uuids.contains(&uuid) {
                return Err(format!("two disks hold the data file system {uuid}; detach the copy"));
            }
            uuids.push(uuid);
        }
    }
    if let Some(Known { uuid, ids }) = missing(&uuids, known, config).first() {
        return Err(format!(
            "the data disk with id [{}] is missing or damaged; reattach it, or give up its data with \
             appliance.disks.forget={uuid}",
            ids.join(" ")
        ));
    }
    Ok(actions)
}

fn decide(disk: &Disk, content: &Content, all: &[(Disk, Content)], config: &Config) -> Action {
    let leave = |reason: &str| Action::Leave(reason.to_string());
    let names: Vec<&String> = disk.ids.iter().filter(|id| config.format.contains(id)).collect();
    let is_named = names.iter().any(|id| all.iter().filter(|(other, _)| other.ids.contains(id)).count() == 1);
    match content {
        Content::Unreadable(error) => Action::Leave(format!("it cannot be read: {error}")),
        Content::Update => leave("it holds an update"),
        _ if disk.is_read_only => leave("it is read-only"),
        Content::Ours(_) if !disk.partitions.is_empty() => leave("it has both our label and partitions"),
        Content::Ours(uuid) => Action::Mount(uuid.clone()),
        Content::Damaged(uuid) if !config.forget.contains(uuid) => Action::Leave(format!(
            "it is a damaged data disk; to erase it, name it in appliance.disks.format and set appliance.disks.forget={uuid}"
        )),
        _ if disk.size_bytes < SIZE_MIN => leave("it is smaller than 300 MiB"),
        Content::Blank if is_named || !disk.is_removable => Action::Format,
        _ if is_named => Action::Erase,
        _ if !names.is_empty() => leave("another disk has the id in appliance.disks.format too"),
        Content::Blank => leave("it is removable, and appliance.disks.format does not name it"),
        _ => leave("it is not blank, and appliance.disks.format does not name it"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use it::folder::Folder;

    fn content(size_bytes: u64, writes: &[(u64, &[u8])]) -> Content {
        let folder = Folder::new("appliance");
        let file = File::create_new(folder.join("disk")).unwrap();
        file.set_len(size_bytes).unwrap();
        writes.iter().for_each(|(at, bytes)| file.write_all_at(bytes, *at).unwrap());
        classify(&file, size_bytes).unwrap()
    }

    fn disk(id: &str) -> Disk {
        Disk { size_bytes: SIZE_MIN, ids: vec![id.into()], ..Disk::default() }
    }

    fn config(text: &str) -> Config {
        Config::parse(text.as_bytes()).unwrap()
    }

    #[test]
    fn one_nonzero_byte_anywhere_makes_a_small_disk_not_blank() {
        let size = 150 * MIB + 512;
        assert_eq!(content(size, &[]), Content::Blank);
        for at in [0, 510, 65_600, 75 * MIB + 7, size - 1] {
            assert_eq!(content(size, &[(at, &[1])]), Content::Other, "{at}");
        }
    }

    #[test]
    fn large_disk_with_wiped_headers_is_foreign() {
        assert_eq!(content(64 << 30, &[(100 * MIB, &vec![1; 30 * MIB as usize])]), Content::Other);
    }

    #[test]
    fn unreadable_disk_is_not_classified_as_blank() {
        let folder = Folder::new("appliance");
        let file = File::open(folder.file("disk", &"\0".repeat(8192))).unwrap();
        assert!(classify(&file, MIB).is_err());
    }

    #[test]
    fn only_a_finished_xfs_with_our_label_is_ours() {
        let ours: [(u64, &[u8]); 3] = [(0, b"XFSB"), (32, &[0xab; 16]), (108, LABEL.as_bytes())];
        assert_eq!(content(MIB, &ours), Content::Ours("ab".repeat(16)));
        assert_eq!(content(MIB, &ours[..2]), Content::Xfs);
        assert_eq!(content(MIB, &[ours[0], ours[2], (126, &[1])]), Content::Other);
        assert_eq!(content(MIB, &[(1080, &[0x53, 0xef])]), Content::Ext);
    }

    #[test]
    fn only_blank_and_named_disks_are_formatted() {
        let ours = || Content::Ours("u".into());
        for (disk, content, expected) in [
            (disk("other"), Content::Blank, "Format"),
            (disk("other"), Content::Other, "not blank"),
            (disk("other"), Content::Xfs, "not blank"),
            (disk("named"), Content::Ext, "Erase"),
            (disk("named"), ours(), "Mount"),
            (disk("named"), Content::Update, "an update"),
            (disk("named"), Content::Unreadable("EIO".into()), "cannot be read"),
            (Disk { partitions: vec![(1, "sda1".into())], ..disk("named") }, ours(), "and partitions"),
            (Disk { is_removable: true, ..disk("other") }, Content::Blank, "removable"),
            (Disk { is_removable: true, ..disk("named") }, Content::Blank, "Format"),
            (Disk { is_read_only: true, ..disk("named") }, Content::Blank, "read-only"),
            (Disk { size_bytes: MIB, ..disk("named") }, Content::Blank, "smaller"),
        ] {
            let actions = plan(&[(disk, content)], &[], &config("appliance.disks.format=named")).unwrap();
            assert!(format!("{actions:?}").contains(expected), "{actions:?} is not {expected}");
        }
    }

    #[test]
    fn disk_id_that_matches_two_disks_formats_neither() {
        let twins = [(disk("named"), Content::Other), (disk("named"), Content::Ext)];
        let actions = plan(&twins, &[], &config("appliance.disks.format=named")).unwrap();
        assert!(actions.iter().all(|action| matches!(action, Action::Leave(_))), "{actions:?}");
    }

    #[test]
    fn corrupt_data_disk_is_not_formatted_until_appliance_disks_forget_lists_it() {
        let known = Known::parse(&Known::text(&[Known { uuid: "u".into(), ids: vec!["named".into()] }]));
        let disks = [(disk("named"), Content::Other), (disk("new"), Content::Blank)];
        let error = plan(&disks, &known, &config("appliance.disks.format=named")).unwrap_err();
        assert!(error.contains("[named]") && error.ends_with("appliance.disks.forget=u"), "{error}");
        let forgetting = config("appliance.disks.format=named\nappliance.disks.forget=U");
        assert_eq!(plan(&disks, &known, &forgetting), Ok(vec![Action::Erase, Action::Format]));
    }

    #[test]
    fn cloned_data_disk_stops_the_start() {
        let disks = [(disk("a"), Content::Ours("u".into())), (disk("b"), Content::Ours("u".into()))];
        assert!(plan(&disks, &[], &config("")).unwrap_err().contains("two disks"));
    }

    #[test]
    fn corrupt_data_disk_that_is_missing_from_the_inventory_is_not_erased() {
        let damaged = Content::Damaged("ab".repeat(16));
        for (size, at) in [(320 * MIB, 80 * MIB), (64 << 30, (4 << 30) - 65_536)] {
            let backup: [(u64, &[u8]); 3] =
                [(at, b"XFSB"), (at + 32, &[0xab; 16]), (at + 108, LABEL.as_bytes())];
            assert_eq!(content(size, &backup), damaged);
        }
        let actions =
            plan(&[(disk("named"), damaged)], &[], &config("appliance.disks.format=named")).unwrap();
        assert!(matches!(actions[..], [Action::Leave(_)]), "{actions:?}");
    }
}
