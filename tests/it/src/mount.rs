//! A small tmpfs, which a test can fill.

use std::path::PathBuf;
use std::process::Command;

use crate::folder::Folder;

/// Unmounted when dropped.
pub struct Mount {
    pub at: PathBuf,
    _folder: Folder,
}

impl Mount {
    /// `None`, with the reason printed, where mounting is not allowed.
    pub fn new(word: &str, mib: u32) -> Option<Mount> {
        let folder = Folder::new(word);
        let at = folder.join("small");
        std::fs::create_dir(&at).expect("a writable folder");
        let mount = Command::new("mount")
            .args(["-t", "tmpfs", "-o", &format!("size={mib}m"), "corelog-test"])
            .arg(&at)
            .output();
        match mount {
            Ok(done) if done.status.success() => Some(Mount { at, _folder: folder }),
            other => {
                crate::skipped(&format!("no file system can be mounted here ({other:?})"));
                None
            }
        }
    }
}

impl Drop for Mount {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg("-l").arg(&self.at).status();
    }
}
