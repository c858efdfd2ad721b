//! A journalled file system in a sparse image file.
//!
//! Invariant: the mount is private to this process and its children, and the device detaches itself with the
//! mount. So neither outlives them, however they end.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::rig::servers::{output, run};
use crate::sys;

pub(crate) struct LoopDevice {
    image: PathBuf,
    /// The mount point.
    pub dir: PathBuf,
}

/// Saturated replicas write several GB between two retention checks. Until a rolled segment is synced, XFS
/// also reserves about its size again.
const IMAGE_SIZE: u64 = 24 << 30;
/// The inode tables and the journal are written now, and not by a kernel thread during the measurement.
const EXT4_OPTIONS: [&str; 6] =
    ["-O", "has_journal", "-N", "16384", "-E", "lazy_itable_init=0,lazy_journal_init=0"];

impl LoopDevice {
    /// `filesystem` is `ext4` or `xfs`.
    pub(crate) fn mount(parent: &Path, filesystem: &str) -> io::Result<Self> {
        sys::unshare_mounts()?;
        let device = Self { image: parent.join(format!("{filesystem}.img")), dir: parent.join(filesystem) };
        fs::create_dir_all(&device.dir)?;
        File::create(&device.image)?.set_len(IMAGE_SIZE)?;
        let options = if filesystem == "ext4" { &EXT4_OPTIONS[..] } else { &[] };
        run(Command::new(format!("mkfs.{filesystem}")).arg("-q").args(options).arg(&device.image))?;
        // Without `lazytime`, XFS journals each change of a segment's modification time.
        let options = if filesystem == "xfs" { "loop,noatime,lazytime" } else { "loop" };
        run(Command::new("mount")
            .args(["-t", filesystem, "-o", options])
            .args([&device.image, &device.dir]))?;
        Ok(device)
    }

    /// Enables direct I/O. Otherwise every page is cached twice, and write-back never waits for the disk.
    pub(crate) fn bypass_page_cache(&self) -> io::Result<()> {
        let name = output(Command::new("findmnt").args(["-n", "-o", "SOURCE", "-M"]).arg(&self.dir))?;
        run(Command::new("losetup").args(["--direct-io=on", name.trim()]))
    }
}

impl Drop for LoopDevice {
    fn drop(&mut self) {
        let _ = run(Command::new("umount").arg(&self.dir));
        let _ = fs::remove_file(&self.image);
    }
}
