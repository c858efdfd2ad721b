//! Classifies disks by their content and decides which to mount, format or leave alone. Writes nothing.
//!
//! Invariants:
//! - a disk is formatted only if it is blank, or if the config names it and no other disk has that id;
//! - a disk with our label is formatted only if the config names its UUID;
//! - while a data disk is offline nothing is formatted, because any disk might be that one.

use crate::disk_settings::DiskSettings;
use fleet::update;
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
    pub is_rotational: bool,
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
    /// Not read, because of `appliance.disks.ignore`.
    Ignored,
}

#[derive(Debug, PartialEq)]
pub enum Action {
    Mount(String),
    Format,
    /// Format. A foreign disk is searched first, and spared if it holds a log directory.
    Erase,
    Leave(String),
}

/// A data disk that this machine has run on.
#[derive(Clone, Debug, PartialEq)]
pub struct Known {
    pub uuid: String,
    pub ids: Vec<String>,
}

impl Content {
    pub fn uuid(&self) -> Option<&String> {
        match self {
            Content::Ours(uuid) | Content::Damaged(uuid) => Some(uuid),
            _ => None,
        }
    }
}

impl Known {
    pub fn is_in(&self, list: &[Known]) -> bool {
        list.iter().any(|known| known.uuid == self.uuid)
    }

    /// The message for a disk that is missing, or whose file system is gone.
    pub fn advice(&self) -> String {
        format!(
            "the data disk with id [{}] is missing or damaged; reattach it, or give up its data with \
             appliance.disks.forget={}",
            self.ids.join(" "),
            self.uuid
        )
    }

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
            (true, 0) => Content::Ours(fleet::hex(&head[32..48])),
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
        if let Some(sector) = window.as_chunks::<512>().0.iter().find(|sector| is_ours(*sector)) {
            return Ok(Some(fleet::hex(&sector[32..48])));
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
    let zeros = vec![0; MIB as usize];
    let mut buffer = vec![0; MIB as usize];
    for start in pieces.into_iter().map(|piece| piece * MIB) {
        let size = MIB.min(size_bytes - start) as usize;
        file.read_exact_at(&mut buffer[..size], start)?;
        if buffer[..size] != zeros[..size] {
            return Ok(false);
        }
    }
    Ok(true)
}

/// One action for each disk. The boot disk is not among them. `listed` and `offline` are from `inventory`.
pub fn plan(
    disks: &[(Disk, Content)],
    listed: &[Known],
    offline: &[Known],
    settings: &DiskSettings,
) -> Result<Vec<Action>, String> {
    check_no_copies(disks)?;
    let is_unlisted = |uuid: &str| !listed.is_empty() && listed.iter().all(|known| known.uuid != uuid);
    let action = |(disk, content): &(Disk, Content)| match decide(disk, content, disks, settings) {
        Action::Format | Action::Erase if !offline.is_empty() => {
            Action::Leave("nothing is formatted while a data disk is offline".into())
        }
        // Its partitions have been re-created elsewhere, and the broker does not start with two copies.
        Action::Mount(uuid) if settings.forgets(&uuid) && is_unlisted(&uuid) => {
            Action::Leave(format!("its data was given up; to reuse it, set appliance.disks.erase={uuid}"))
        }
        action => action,
    };
    Ok(disks.iter().map(action).collect())
}

/// Nothing shows which of two disks with one UUID is the stale one.
pub fn check_no_copies(disks: &[(Disk, Content)]) -> Result<(), String> {
    let mut uuids = disks.iter().filter_map(|(_, content)| content.uuid());
    match uuids.find(|uuid| holders(disks, uuid).len() > 1) {
        Some(uuid) => Err(format!("two disks hold the data file system {uuid}; detach the copy")),
        None => Ok(()),
    }
}

/// The one disk from which this file system can be mounted.
pub fn holder<'a>(disks: &'a [(Disk, Content)], uuid: &str) -> Option<&'a Disk> {
    if let [disk] = holders(disks, uuid)[..] { Some(disk) } else { None }
}

/// The UUID, if the disk is to be repaired. A disk with partitions has been reused since it was ours.
pub fn to_repair<'a>(disk: &Disk, content: &'a Content, settings: &DiskSettings) -> Option<&'a String> {
    content.uuid().filter(|uuid| settings.repairs(uuid) && is_whole_and_writable(disk))
}

/// The advice for a file system that is corrupt.
pub fn remedies(uuid: &str) -> String {
    format!(
        "to repair it, or to erase it and lose its data, set appliance.disks.repair or appliance.disks.erase to {uuid}"
    )
}

/// A line for each id or UUID in the settings that matches no disk.
pub fn unmatched(disks: &[(Disk, Content)], settings: &DiskSettings) -> Vec<String> {
    let exists = |id| disks.iter().any(|(disk, content)| disk.ids.contains(id) || content.uuid() == Some(id));
    let DiskSettings { format, ignore, erase, repair, force_repair, .. } = settings;
    let mut lines = Vec::new();
    for (key, ids) in [
        ("format", format),
        ("ignore", ignore),
        ("erase", erase),
        ("repair", repair),
        ("repair.force", force_repair),
    ] {
        let line = |id| format!("appliance.disks.{key}: no disk besides the boot disk has the id {id}");
        lines.extend(ids.iter().filter(|id| !exists(*id)).map(line));
    }
    lines
}

fn holders<'a>(disks: &'a [(Disk, Content)], uuid: &str) -> Vec<&'a Disk> {
    let ours = disks.iter().filter(|(_, content)| matches!(content, Content::Ours(it) if it == uuid));
    ours.map(|(disk, _)| disk).filter(|disk| is_whole_and_writable(disk)).collect()
}

fn is_whole_and_writable(disk: &Disk) -> bool {
    !disk.is_read_only && disk.partitions.is_empty()
}

fn decide(disk: &Disk, content: &Content, all: &[(Disk, Content)], settings: &DiskSettings) -> Action {
    let leave = |reason: &str| Action::Leave(reason.to_string());
    let names: Vec<&String> = disk.ids.iter().filter(|id| settings.format.contains(id)).collect();
    let is_named = names.iter().any(|id| all.iter().filter(|(other, _)| other.ids.contains(id)).count() == 1);
    match content {
        Content::Ignored => leave("appliance.disks.ignore names it"),
        Content::Unreadable(error) => Action::Leave(format!("it cannot be read: {error}")),
        Content::Update => leave("it holds an update"),
        _ if disk.is_read_only => leave("it is read-only"),
        Content::Ours(_) if !disk.partitions.is_empty() => leave("it has both our label and partitions"),
        Content::Ours(uuid) | Content::Damaged(uuid)
            if settings.erase.contains(uuid) && disk.partitions.is_empty() =>
        {
            Action::Erase
        }
        Content::Ours(uuid) => Action::Mount(uuid.clone()),
        Content::Damaged(uuid) if !settings.forgets(uuid) || settings.repairs(uuid) => {
            Action::Leave(format!("it is a damaged data disk; {}", remedies(uuid)))
        }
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

    /// Plans with one key of `appliance.disks` on each line of `keys`.
    fn plan(
        disks: &[(Disk, Content)],
        listed: &str,
        offline: &str,
        keys: &str,
    ) -> Result<Vec<Action>, String> {
        let mut settings = DiskSettings::default();
        for (key, value) in keys.lines().filter_map(|line| line.split_once('=')) {
            settings.set(key, value)?;
        }
        super::plan(disks, &Known::parse(listed), &Known::parse(offline), &settings)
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
            (disk("other"), Content::Ignored, "ignore names it"),
            (disk("named"), Content::Update, "an update"),
            (disk("named"), Content::Unreadable("EIO".into()), "cannot be read"),
            (Disk { partitions: vec![(1, "sda1".into())], ..disk("named") }, ours(), "and partitions"),
            (Disk { is_removable: true, ..disk("other") }, Content::Blank, "removable"),
            (Disk { is_removable: true, ..disk("named") }, Content::Blank, "Format"),
            (Disk { is_read_only: true, ..disk("named") }, Content::Blank, "read-only"),
            (Disk { size_bytes: MIB, ..disk("named") }, Content::Blank, "smaller"),
        ] {
            let actions = plan(&[(disk, content)], "", "", "format=named").unwrap();
            assert!(format!("{actions:?}").contains(expected), "{actions:?} is not {expected}");
        }
    }

    #[test]
    fn disk_id_that_matches_two_disks_formats_neither() {
        let twins = [(disk("named"), Content::Other), (disk("named"), Content::Ext)];
        let actions = plan(&twins, "", "", "format=named").unwrap();
        assert!(actions.iter().all(|action| matches!(action, Action::Leave(_))), "{actions:?}");
    }

    #[test]
    fn nothing_is_formatted_while_a_data_disk_is_offline() {
        let ours = Content::Ours("a".into());
        let disks = [(disk("named"), Content::Other), (disk("new"), Content::Blank), (disk("good"), ours)];
        let actions = |offline| plan(&disks, "a\nb", offline, "format=named").unwrap();
        assert!(matches!(actions("b")[..], [Action::Leave(_), Action::Leave(_), Action::Mount(_)]));
        assert_eq!(actions("")[..2], [Action::Erase, Action::Format]);
    }

    #[test]
    fn data_disk_is_erased_only_by_its_uuid() {
        let uuid = "ab".repeat(16);
        let ours = Content::Ours(uuid.clone());
        let damaged = Content::Damaged(uuid.clone());
        for (content, keys, expected) in [
            (&ours, "erase=UUID", "[Erase"),
            (&damaged, "erase=UUID", "[Erase"),
            (&Content::Ours("cd".repeat(16)), "erase=UUID", "[Mount"),
            (&ours, "format=named\nforget=UUID", "[Mount"),
            (&damaged, "format=named\nforget=UUID", "[Erase"),
            (&damaged, "format=named\nforget=UUID\nrepair=UUID", "[Leave"),
            (&damaged, "forget=UUID", "[Leave"),
        ] {
            let actions = plan(&[(disk("named"), content.clone())], &uuid, "", &keys.replace("UUID", &uuid));
            assert!(format!("{actions:?}").contains(expected), "{content:?}, {keys}: {actions:?}");
        }
    }

    #[test]
    fn forgotten_disk_that_returns_after_a_run_without_it_is_left_alone() {
        let action =
            |listed| plan(&[(disk("x"), Content::Ours("b".into()))], listed, "", "forget=B").unwrap();
        assert!(matches!(action("a")[..], [Action::Leave(_)]));
        for listed in ["a\nb", ""] {
            assert_eq!(action(listed), [Action::Mount("b".into())]);
        }
    }

    #[test]
    fn cloned_data_disk_stops_the_start() {
        let disks = [(disk("a"), Content::Ours("u".into())), (disk("b"), Content::Ours("u".into()))];
        assert!(plan(&disks, "", "", "").unwrap_err().contains("two disks"));
    }

    #[test]
    fn corrupt_data_disk_that_is_missing_from_the_inventory_is_not_erased() {
        let damaged = Content::Damaged("ab".repeat(16));
        for (size, at) in [(320 * MIB, 80 * MIB), (64 << 30, (4 << 30) - 65_536)] {
            let backup: [(u64, &[u8]); 3] =
                [(at, b"XFSB"), (at + 32, &[0xab; 16]), (at + 108, LABEL.as_bytes())];
            assert_eq!(content(size, &backup), damaged);
        }
        let actions = plan(&[(disk("named"), damaged)], "", "", "format=named").unwrap();
        assert!(matches!(actions[..], [Action::Leave(_)]), "{actions:?}");
    }
}
