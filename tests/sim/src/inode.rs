//! The files and directories of a simulated disk: their visible state, their durable state, and the effect of
//! a power loss.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::path::Path;
use std::sync::Arc;

use protocol::{Rng, Timestamp};
use storage::names;

use crate::disk::Files;

/// The unit in which unsynced data reaches the disk.
const PAGE_BYTES: usize = 512;

#[derive(Clone)]
pub enum Inode {
    File(FileNode),
    Dir(DirNode),
}

#[derive(Clone, Default)]
pub struct FileNode {
    /// The visible content.
    pub bytes: Vec<u8>,
    /// The synced content.
    pub durable: Vec<u8>,
    /// Ranges written since the last sync.
    pub written: Vec<(usize, usize)>,
    /// The shortest length since the last sync.
    pub truncated_to: Option<usize>,
    /// The end of the space that `fallocate` has reserved.
    pub allocated: usize,
    /// The modification time.
    pub modified: Timestamp,
}

#[derive(Clone, Default)]
pub struct DirNode {
    /// The visible entries.
    pub names: BTreeMap<String, usize>,
    /// The synced entries.
    pub durable: BTreeMap<String, usize>,
    /// The changes since the last sync.
    pub pending: Vec<Change>,
}

/// A change to a directory's entries.
#[derive(Clone)]
pub enum Change {
    Link(String, usize),
    Unlink(String),
    Rename(String, String),
}

impl FileNode {
    /// The file's disk usage, rounded up to whole pages.
    #[must_use]
    pub fn used_bytes(&self) -> usize {
        self.bytes.len().max(self.allocated).next_multiple_of(PAGE_BYTES)
    }

    /// Writes bytes without syncing them.
    pub fn write(&mut self, bytes: &[u8], position: usize) {
        let len = self.bytes.len();
        let end = position + bytes.len();
        if bytes.is_empty() {
            return;
        }
        if len < end {
            resize(&mut self.bytes, end);
        }
        self.bytes[position..end].copy_from_slice(bytes);
        self.written.push((position.min(len), end));
    }

    pub fn sync(&mut self) {
        if let Some(truncated_to) = self.truncated_to.take() {
            self.durable.truncate(truncated_to);
        }
        resize(&mut self.durable, self.bytes.len());
        for (from, to) in self.written.drain(..) {
            let to = to.min(self.bytes.len());
            if from < to {
                self.durable[from..to].copy_from_slice(&self.bytes[from..to]);
            }
        }
    }

    /// Applies a power loss.
    pub fn lose(&mut self, keep: u64, rng: &mut Rng) {
        let mut left = std::mem::take(&mut self.durable);
        let now = self.bytes.len();
        let is_whole = keep == 3 || rng.one_in(3);
        if (is_whole || (keep > 0 && rng.one_in(2)))
            && let Some(truncated_to) = self.truncated_to
        {
            left.truncate(truncated_to);
        }
        let reached = match keep {
            0 => 0,
            _ if is_whole => now,
            _ => rng.below(now as u64 + 1) as usize,
        };
        if reached > left.len() {
            resize(&mut left, reached);
        }
        let in_order = rng.one_in(2);
        if keep > 0 {
            for (from, to) in &self.written {
                let to = (*to).min(left.len()).min(now);
                let mut at = *from;
                while at < to {
                    let next = ((at / PAGE_BYTES + 1) * PAGE_BYTES).min(to);
                    if is_whole || (in_order && at < reached) || (!in_order && rng.one_in(2)) {
                        left[at..next].copy_from_slice(&self.bytes[at..next]);
                    }
                    at = next;
                }
            }
        }
        self.bytes.clone_from(&left);
        self.durable = left;
        self.written.clear();
        self.truncated_to = None;
    }
}

impl DirNode {
    pub fn sync(&mut self) {
        self.keep(self.pending.len());
    }

    /// Applies a power loss.
    pub fn lose(&mut self, keep: u64, rng: &mut Rng) {
        let count = match keep {
            0 => 0,
            3 => self.pending.len(),
            _ => rng.below(self.pending.len() as u64 + 1) as usize,
        };
        self.keep(count);
        self.names.clone_from(&self.durable);
    }

    /// Makes the first `count` pending changes durable and drops the rest.
    fn keep(&mut self, count: usize) {
        for change in self.pending.drain(..).take(count) {
            match change {
                Change::Link(name, inode) => drop(self.durable.insert(name, inode)),
                Change::Unlink(name) => drop(self.durable.remove(&name)),
                Change::Rename(from, to) => {
                    if let Some(inode) = self.durable.remove(&from) {
                        self.durable.insert(to, inode);
                    }
                }
            }
        }
    }
}

/// Like `Vec::resize` with zeros, but fast in an unoptimised build.
pub fn resize(bytes: &mut Vec<u8>, len: usize) {
    match len.checked_sub(bytes.len()) {
        Some(more) => bytes.extend_from_slice(&vec![0; more]),
        None => bytes.truncate(len),
    }
}

/// The space that a file occupies, or all files below a directory.
#[must_use]
pub fn used_bytes(inodes: &[Arc<Inode>], inode: usize) -> usize {
    match &*inodes[inode] {
        Inode::File(file) => file.used_bytes(),
        Inode::Dir(dir) => dir.names.values().map(|below| used_bytes(inodes, *below)).sum(),
    }
}

/// The last component of a path.
pub fn name_of(path: &Path) -> io::Result<String> {
    path.file_name().and_then(|name| name.to_str()).map(str::to_owned).ok_or(ErrorKind::InvalidInput.into())
}

pub fn parent_of(path: &Path) -> io::Result<&Path> {
    path.parent().ok_or(ErrorKind::InvalidInput.into())
}

/// Collects the files of all logs below `dir`, with their visible or durable content.
pub fn logs_of(inodes: &[Arc<Inode>], dir: usize, path: &Path, durable: bool, out: &mut Files) {
    let Inode::Dir(node) = &*inodes[dir] else { return };
    for (name, inode) in if durable { &node.durable } else { &node.names } {
        match &*inodes[*inode] {
            Inode::Dir(_) => logs_of(inodes, *inode, &path.join(name), durable, out),
            Inode::File(file) if name.ends_with(names::LOG) || name == names::PARTITION_METADATA => {
                let bytes = if durable { &file.durable } else { &file.bytes };
                out.insert(path.join(name), bytes.clone());
            }
            Inode::File(_) => {}
        }
    }
}
