//! A small file system in a folder of its own, which a test can fill.

use std::path::{Path, PathBuf};

use crate::folder::Folder;
use crate::tmpfs::Tmpfs;

/// Unmounted when dropped.
pub struct Mount {
    pub at: PathBuf,
    _disk: Tmpfs,
    _folder: Folder,
}

impl Mount {
    /// `None`, with the reason printed, where mounting is not allowed.
    pub fn new(word: &str, mib: u32) -> Option<Mount> {
        let folder = Folder::new(word);
        let at = folder.join("small");
        std::fs::create_dir(&at).expect("a writable folder");
        Some(Mount { _disk: small_disk(&at, mib)?, at, _folder: folder })
    }

    /// Like `new`, with ext4, where directories also use space.
    pub fn ext4(word: &str, mib: u32) -> Option<Mount> {
        let folder = Folder::new(word);
        let at = folder.join("small");
        std::fs::create_dir(&at).expect("a writable folder");
        let Some(disk) = Tmpfs::ext4(&at, mib) else {
            crate::skipped("no ext4 image can be mounted here");
            return None;
        };
        Some(Mount { _disk: disk, at, _folder: folder })
    }
}

/// [`Tmpfs::under`], with the reason printed where mounting is not allowed.
pub fn small_disk(dir: &Path, mib: u32) -> Option<Tmpfs> {
    let disk = Tmpfs::under(dir, mib);
    if disk.is_none() {
        crate::skipped("no file system can be mounted here");
    }
    disk
}
