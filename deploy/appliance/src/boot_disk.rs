//! The disk that the machine booted from: its config partition, the state on its loader partition, and its
//! slots.
//!
//! Invariant: its file systems are writable only for the moment of a change, so a power failure finds them
//! clean.

use crate::console::say;
use crate::devices::{self, Drivers};
use crate::disks::{self, Content, Disk, Known};
use crate::inventory;
use crate::os::{self, Context};
use crate::slots::{Slot, State};
use crate::update::{self, Manifest};
use std::fs::{self, File};
use std::io::Write;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::time::{Duration, Instant};

pub const CONFIG_DIR: &str = "/boot";
pub const DUPLICATE: &str = "two disks hold this image; power off and detach one";
pub const LOADER_DIR: &str = "/run/loader";
const STATE: &str = "/run/loader/grub/grubenv";
const UPDATE: &str = "/boot/update.tar";
const FLAGS: libc::c_ulong = libc::MS_NOEXEC | libc::MS_NOSUID | libc::MS_NODEV | libc::MS_NOATIME;
const WAIT: Duration = Duration::from_secs(60);

pub struct BootDisk {
    pub disk: Disk,
    pub slot: Slot,
    pub is_trial: bool,
    state: State,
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
        os::mount(&partition(&disk, 2)?, LOADER_DIR, "vfat", FLAGS | libc::MS_RDONLY, "umask=077")?;
        let state = State::parse(&os::read(STATE));
        let mut boot = BootDisk { disk, slot, is_trial: is_trial(), state };
        let version = boot.manifest(slot).map_or_else(|error| error, |manifest| manifest.version);
        say!("{version}, slot {slot}{}", if boot.is_trial { ", on trial" } else { "" });
        if !boot.is_trial {
            if let Some(fallback) = boot.state.on_boot(slot) {
                say!("{fallback}");
            }
            // A boot disk that has turned read-only is no reason to keep the broker down.
            if let Err(error) = boot.save() {
                say!("warning: {error}");
            }
        }
        Ok(boot)
    }

    /// The broker can read the partition, which may hold its key stores.
    pub fn mount_config(&self) -> Result<(), String> {
        let options = format!("uid={0},gid={0},umask=077", os::BROKER_ID);
        os::mount(&partition(&self.disk, 1)?, CONFIG_DIR, "vfat", FLAGS | libc::MS_RDONLY, &options)
    }

    pub fn commit(&mut self) -> Result<(), String> {
        self.state.commit(self.slot);
        self.is_trial = false;
        self.save()
    }

    pub fn known_disks(&self) -> Result<Vec<Known>, String> {
        inventory::read(Path::new(LOADER_DIR))
    }

    pub fn save_known_disks(&self, known: &[Known]) -> Result<(), String> {
        writable(LOADER_DIR, || inventory::write(Path::new(LOADER_DIR), known))
    }

    /// Installs an update from the config partition or an attached disk. Returns whether to reboot into it.
    pub fn maybe_update(&mut self) -> Result<bool, String> {
        if Path::new(UPDATE).exists() {
            let file = File::open(UPDATE).context(UPDATE)?;
            let is_installed = self.install(&file, &Manifest::read(&file)?)?;
            drop(file);
            writable(CONFIG_DIR, || fs::remove_file(UPDATE))?;
            return self.finish(is_installed);
        }
        let all = devices::disks(Path::new("/sys"));
        let mut files: Vec<File> = all.iter().filter_map(|disk| devices::open(&disk.name).ok()).collect();
        files.retain(|file| disks::signature(file).is_ok_and(|content| content == Content::Update));
        match &files[..] {
            [] if self.state.attached.take().is_some() => self.finish(false),
            [] => Ok(false),
            [file] => {
                let manifest = Manifest::read(file)?;
                if self.state.attached.as_ref() == Some(&manifest.id) {
                    return Ok(false);
                }
                let is_installed = self.install(file, &manifest)?;
                self.state.attached = Some(manifest.id);
                self.finish(is_installed)
            }
            _ => Err("several disks hold an update".into()),
        }
    }

    fn install(&mut self, file: &File, manifest: &Manifest) -> Result<bool, String> {
        if self.manifest(self.slot).is_ok_and(|running| running.id == manifest.id) {
            say!("the update is already running");
            return Ok(false);
        }
        let size = manifest.verify(file)?;
        let slot = self.state.begin_install();
        self.save()?;
        let device = partition(&self.disk, slot.partition())?;
        update::copy(file, &File::options().write(true).open(&device).context(&device)?, size)?;
        // Closing the partition has dropped its page cache, so this reads the disk.
        manifest.verify(&File::open(&device).context(&device)?).context(&device)?;
        say!("installed {} in slot {slot}", manifest.version);
        Ok(true)
    }

    fn finish(&mut self, is_installed: bool) -> Result<bool, String> {
        if is_installed {
            self.state.finish_install();
        }
        self.save().map(|()| is_installed)
    }

    fn manifest(&self, slot: Slot) -> Result<Manifest, String> {
        let device = partition(&self.disk, slot.partition())?;
        Manifest::read(&File::open(&device).context(&device)?)
    }

    /// Overwrites the block in place, as GRUB does.
    fn save(&self) -> Result<(), String> {
        writable(LOADER_DIR, || {
            let mut file = File::options().write(true).open(STATE)?;
            file.write_all(self.state.block().as_bytes())?;
            file.sync_all()
        })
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

pub fn writable(dir: &str, change: impl FnOnce() -> std::io::Result<()>) -> Result<(), String> {
    os::mount("", dir, "", FLAGS | libc::MS_REMOUNT, "")?;
    let result = change().and_then(|()| File::open(dir)?.sync_all()).context(dir);
    os::mount("", dir, "", FLAGS | libc::MS_REMOUNT | libc::MS_RDONLY, "").and(result)
}
