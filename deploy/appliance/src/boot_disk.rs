//! The disk that the machine booted from: its config partition, the state on its loader partition, and its
//! slots.
//!
//! Invariant: its file systems are writable only for the moment of a change, so a power failure finds them
//! clean.

use crate::console::say;
use crate::devices::{self, Drivers};
use crate::disks::{Content, Disk, Known};
use crate::os::{self, Context};
use crate::slots::Slot;
use crate::store::{Paths, Store};
use crate::{inventory, log, media, shared_files, status, xfs};
use rustix::mount::MountFlags;
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

pub const CONFIG_DIR: &str = "/run/config";
pub const DUPLICATE: &str = "two disks hold this image; power off and detach one";
pub const LOADER_DIR: &str = "/run/loader";
const STATE: &str = "/run/loader/grub/grubenv";
const FLAGS: MountFlags =
    MountFlags::NOEXEC.union(MountFlags::NOSUID).union(MountFlags::NODEV).union(MountFlags::NOATIME);
const WAIT: Duration = Duration::from_mins(1);

pub struct BootDisk {
    pub disk: Disk,
    pub is_trial: bool,
    pub store: Arc<Store>,
}

impl BootDisk {
    /// Finds the disk by the kernel arguments from GRUB, and records this boot.
    pub fn open(drivers: &mut Drivers) -> Result<BootDisk, String> {
        let arguments = os::read("/proc/cmdline");
        let argument = |prefix: &str| arguments.split(' ').find_map(|word| word.strip_prefix(prefix));
        let slot = argument("corelog.slot=").and_then(Slot::parse).ok_or("the boot loader named no slot")?;
        let volume = argument("corelog.loader=").ok_or("the boot loader named no disk")?;
        let deadline = Instant::now() + WAIT;
        let disk = loop {
            drivers.settle();
            let mut found = devices::disks(Path::new("/sys"));
            found.retain(|disk| loader_volume(disk).is_some_and(|id| id.eq_ignore_ascii_case(volume)));
            match found.len() {
                0 if Instant::now() < deadline => {}
                0 => return Err("the boot disk was not found; its controller may have no driver".into()),
                1 => break found.remove(0),
                _ => return Err(DUPLICATE.into()),
            }
        };
        os::mount(&partition(&disk, 2)?, LOADER_DIR, "vfat", FLAGS | MountFlags::RDONLY, "umask=077")?;
        let device = |slot: Slot| partition(&disk, slot.partition()).map(Into::into);
        let slots = [device(Slot::A)?, device(Slot::B)?];
        let paths = Paths { state: STATE.into(), config_dir: CONFIG_DIR.into(), slots };
        let previous = log::previous::load(partition(&disk, 3));
        let store: Arc<Store> = Store::open(paths, slot, is_trial(), Box::new(write)).into();
        previous.start_saving(&store);
        status::disks::set_boot_disk(&disk);
        Ok(BootDisk { disk, is_trial: is_trial(), store })
    }

    /// Only root can read the partition. The broker gets [`shared_files`].
    pub fn mount_config(&self) -> Result<(), String> {
        let options = format!("size=64m,mode=750,gid={}", os::BROKER_ID);
        os::mount("tmpfs", shared_files::DIR, "tmpfs", FLAGS, &options)?;
        os::mount(&partition(&self.disk, 1)?, CONFIG_DIR, "vfat", FLAGS | MountFlags::RDONLY, "umask=077")
    }

    pub fn commit(&mut self) -> Result<(), String> {
        self.is_trial = false;
        self.store.save(|state| state.commit(self.store.slot))
    }

    pub fn known_disks(&self) -> Result<Vec<Known>, String> {
        inventory::read(Path::new(LOADER_DIR))
    }

    pub fn save_known_disks(&self, known: &[Known]) -> Result<(), String> {
        writable(LOADER_DIR, || inventory::write(Path::new(LOADER_DIR), known))
    }

    /// Installs an update from the config partition or an attached disk. Returns whether to reboot into it.
    pub fn maybe_update(&self) -> Result<bool, String> {
        let mut all = devices::disks(Path::new("/sys"));
        all.retain(|disk| xfs::signature(disk) == Content::Update);
        let attached: Vec<File> = all.iter().filter_map(|disk| devices::open(&disk.name).ok()).collect();
        media::maybe_update(&self.store, &attached)
    }
}

/// Whether GRUB has booted this slot once, to try an update.
pub fn is_trial() -> bool {
    os::read("/proc/cmdline").split(' ').any(|word| word == "corelog.trial")
}

fn partition(disk: &Disk, number: u32) -> Result<String, String> {
    let found = disk.partitions.iter().find(|(it, _)| *it == number);
    found
        .map(|(_, name)| format!("/dev/{name}"))
        .ok_or_else(|| format!("{} has no partition {number}", disk.name))
}

/// The serial number of the FAT16 file system in the second partition, as GRUB prints it.
fn loader_volume(disk: &Disk) -> Option<String> {
    let mut id = [0; 4];
    File::open(partition(disk, 2).ok()?).ok()?.read_exact_at(&mut id, 39).ok()?;
    Some(format!("{:02x}{:02x}-{:02x}{:02x}", id[3], id[2], id[1], id[0]))
}

fn write(path: &Path, change: &dyn Fn() -> std::io::Result<()>) -> Result<(), String> {
    match [CONFIG_DIR, LOADER_DIR].into_iter().find(|dir| path.starts_with(dir)) {
        Some(dir) => writable(dir, change),
        None => change().context(&path.to_string_lossy()),
    }
}

/// The mount is synchronous, so that a directory entry never reaches the disk before its clusters.
pub fn writable(dir: &str, change: impl FnOnce() -> std::io::Result<()>) -> Result<(), String> {
    static WRITING: Mutex<()> = Mutex::new(());
    let _writing = fleet::server::lock(&WRITING);
    let remount = |flags| os::remount(dir, FLAGS | flags);
    remount(MountFlags::SYNCHRONOUS)?;
    let result = change().and_then(|()| File::open(dir)?.sync_all()).context(dir);
    // A child that another thread has just forked keeps the file open until its exec.
    let retry = |_| {
        std::thread::sleep(Duration::from_secs(1));
        remount(MountFlags::RDONLY)
    };
    if let Err(error) = remount(MountFlags::RDONLY).or_else(retry) {
        say!("warning: {dir} stays writable: {error}");
    }
    result
}
