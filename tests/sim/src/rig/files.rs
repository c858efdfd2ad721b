//! Disk access and faults for scripted tests. Names are relative to the first log dir, such as
//! `t-0/00000000000000000000.log`.

use std::path::PathBuf;

use storage::file::{Disk, OpenMode};

use crate::disk::SimDisk;
use crate::faults::{Kind, Reason};
use crate::rig::Rig;

impl Rig {
    /// The absolute path of `name`.
    #[must_use]
    pub fn path(&self, name: &str) -> PathBuf {
        self.shape.log_dirs()[0].join(name)
    }

    #[must_use]
    pub fn disk(&self) -> &SimDisk {
        &self.stage.disk
    }

    /// Fails the next operation of this kind on a file, or under a directory.
    pub fn fail_next(&self, kind: Kind, name: &str, reason: Reason) {
        self.stage.disk.fail(kind, self.path(name), 1, reason);
    }

    /// Operations of a kind on a file, or below a directory, fail with ENOSPC until [`Rig::heal`].
    pub fn fail_always(&self, kind: Kind, name: &str) {
        self.stage.disk.fail_always(kind, self.path(name));
    }

    /// Fills the disk until [`Rig::heal`], so that no file can be created or extended.
    pub fn fill(&self) {
        self.stage.disk.set_full(Some(self.path("")));
        self.fail_always(Kind::NewFile, "");
    }

    /// Clears all disk faults.
    pub fn heal(&self) {
        self.stage.disk.heal();
    }

    /// The content of a file, or `None` if it is missing.
    #[must_use]
    pub fn read(&self, name: &str) -> Option<Vec<u8>> {
        self.stage.disk.read_all(&self.path(name), u64::MAX).ok()
    }

    /// The content of a file as text, which is empty if the file is missing.
    #[must_use]
    pub fn text(&self, name: &str) -> String {
        String::from_utf8(self.read(name).unwrap_or_default()).expect("text")
    }

    /// Overwrites a file without notifying the node.
    pub fn write(&self, name: &str, bytes: &[u8]) {
        let file = self.stage.disk.open(&self.path(name), OpenMode::Truncate).expect("it can be opened");
        file.write_at(bytes, 0).expect("it can be written");
    }

    /// The names in a directory, in order.
    #[must_use]
    pub fn names(&self, dir: &str) -> Vec<String> {
        let entries = self.stage.disk.list(&self.path(dir)).expect("it is there");
        entries.into_iter().map(|entry| entry.name).collect()
    }
}
