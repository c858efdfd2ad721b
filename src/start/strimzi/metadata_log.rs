//! Moves the metadata log to the volume that `kraftMetadata: shared` now selects. Strimzi's script deletes
//! it instead, which loses a sole controller's metadata.
//!
//! Invariants:
//! - a log dir has a whole metadata log or none. Copying and deleting happen beside it, where neither Corelog
//!   nor Kafka looks;
//! - the old log is deleted only once an equal one is durable. So the next start completes a move that a
//!   crash has interrupted.

use crate::format::bootstrap::FOLDER;
use crate::format::log_dirs::LogDirs;
use crate::log;
use crate::node::development;
use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use storage::names::LOCK;

const COMPARED_SIZE_MAX: u64 = 1 << 20;

/// `dirs` and `target` are formatted log dirs of this node.
pub fn maybe_move(dirs: &[PathBuf], target: &Path) -> io::Result<()> {
    // The node reports the lock.
    if dirs.iter().any(|dir| LogDirs::is_in_use(dir)) {
        return Ok(());
    }
    for dir in dirs {
        // A leftover matters only to a move, which then fails.
        let _ = fs::remove_dir_all(scratch(dir));
    }
    let to = target.join(FOLDER);
    for source in dirs.iter().filter(|dir| *dir != target && dir.join(FOLDER).exists()) {
        let from = source.join(FOLDER);
        log::info("moving the metadata log", &[("from", &source.display()), ("to", &target.display())]);
        if to.exists() && development::holds_only_bootstrap(&to) {
            delete(target)?;
        }
        if !to.exists() {
            copy(source, target)?;
        }
        if !are_equal(&from, &to)? {
            let from = from.display();
            let to = to.display();
            return Err(io::Error::other(format!("{from} and {to} differ; move the outdated one away")));
        }
        sync(target)?;
        // The log dir itself may be new.
        sync(&target.join(".."))?;
        delete(source)?;
    }
    Ok(())
}

/// A directory on the same volume as the log dir.
pub fn scratch(dir: &Path) -> PathBuf {
    dir.with_added_extension("metadata-move")
}

fn copy(source: &Path, target: &Path) -> io::Result<()> {
    let from = source.join(FOLDER);
    let staged = scratch(target);
    let copy_file = |from: &Path, to: &Path| fs::copy(from, to).and_then(|_| sync(to));
    fs::create_dir(&staged)?;
    for name in list(&from)? {
        copy_file(&from.join(&name), &staged.join(&name))?;
    }
    // The boot id in the lock file tells recovery whether a power loss may have torn the log.
    if source.join(LOCK).exists() && !target.join(LOCK).exists() {
        copy_file(&source.join(LOCK), &staged.join(LOCK))?;
        fs::rename(staged.join(LOCK), target.join(LOCK))?;
    }
    sync(&staged)?;
    fs::rename(staged, target.join(FOLDER))
}

fn delete(dir: &Path) -> io::Result<()> {
    fs::rename(dir.join(FOLDER), scratch(dir))?;
    sync(dir)?;
    fs::remove_dir_all(scratch(dir))
}

fn are_equal(one: &Path, other: &Path) -> io::Result<bool> {
    let names = list(one)?;
    let mut are_equal = names == list(other)?;
    for name in &names {
        are_equal =
            are_equal && have_equal_bytes(&File::open(one.join(name))?, &File::open(other.join(name))?)?;
    }
    Ok(are_equal)
}

fn have_equal_bytes(one: &File, other: &File) -> io::Result<bool> {
    let next = |file: &File| {
        let mut bytes = Vec::new();
        file.take(COMPARED_SIZE_MAX).read_to_end(&mut bytes).map(|_| bytes)
    };
    loop {
        let one = next(one)?;
        let other = next(other)?;
        if one.is_empty() || one != other {
            return Ok(one == other);
        }
    }
}

fn list(dir: &Path) -> io::Result<BTreeSet<OsString>> {
    fs::read_dir(dir)?.map(|entry| Ok(entry?.file_name())).collect()
}

fn sync(path: &Path) -> io::Result<()> {
    File::open(path)?.sync_all()
}
