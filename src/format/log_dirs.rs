//! Locks a node's log directories at startup, and verifies their identity.
//!
//! The lock is Kafka's: an fcntl lock on `.lock` in each directory, held until exit, so Kafka and Corelog
//! exclude each other. Of the other files, only `meta.properties` is read here. `.lock` also records the boot
//! id under which the metadata log was last complete (`storage::jobs::boot`).
//!
//! Invariants: a directory's contents are trusted only under its lock. From then on no second descriptor of
//! `.lock` is opened.

use crate::{log, os};
use metadata::config::relations::NodeConfig;
use metadata::topics::directory::LOST;
use protocol::{Rng, Timestamp, Uuid};
use std::io;
use std::path::{Path, PathBuf};
use storage::jobs::boot::{self, BootNote};
use storage::jobs::dir::{self, LockedDir};
use storage::jobs::disk::{self, StdDisk};
use storage::meta_properties::MetaProperties;
use storage::{FileHandle, FileRef, OpenMode, names};

/// The locked directories and their cluster id.
#[derive(Debug)]
pub struct LogDirs {
    pub cluster_id: String,
    pub dirs: Vec<LockedDir>,
    /// Each directory's `.lock`, with the text to record after recovery. Closing the file releases the lock.
    pub locks: Vec<BootNote>,
}

impl LogDirs {
    /// Locks and verifies every directory. A directory without an id, from Kafka 3.6 or older, gets one here.
    /// `how_to_format` is added to the error for an unformatted directory.
    pub fn open(
        paths: &[PathBuf],
        node: &NodeConfig,
        how_to_format: &str,
        rng: &mut Rng,
        now: Timestamp,
    ) -> Result<LogDirs, String> {
        let all = paths;
        let mut lost_count = 0;
        // A node cannot start without the metadata log dir and at least one log dir for partitions.
        let mut is_lost = |path: &Path, error: &io::Error| {
            let is_spare = path != Path::new(&node.metadata_log_dir) && lost_count + 1 < node.log_dirs.len();
            let is_lost = is_spare && (dir::is_failure(error) || error.kind() == io::ErrorKind::InvalidData);
            if is_lost {
                log::error(
                    "log dir failed; it is offline until restart",
                    &[("dir", &path.display()), ("error", error)],
                );
                lost_count += 1;
            }
            is_lost
        };
        let mut paths = all.to_vec();
        paths.retain(|path| !probe(path).is_err_and(|error| is_lost(path, &error)));
        let mut locks = Vec::new();
        for path in paths.iter().filter(|path| path.is_dir()) {
            locks.push((path, take_lock(path)?));
        }
        let found = paths.iter().map(|path| MetaProperties::read(path)).collect::<Result<Vec<_>, _>>()?;
        let Some(cluster_id) = found.iter().flatten().map(|meta| meta.cluster_id.clone()).next() else {
            let states: Vec<String> = paths.iter().map(|path| unformatted(path)).collect();
            return Err(format!(
                "No readable meta.properties files found. {}. {how_to_format}",
                states.join(", ")
            ));
        };
        let boot = os::boot_id();
        let mut dirs = Vec::new();
        let mut notes = Vec::new();
        for (path, meta) in paths.iter().zip(found) {
            let Some(mut meta) = meta else {
                return Err(format!(
                    "No `meta.properties` found in {} (have you run `kafka-storage.sh` to format the directory?)",
                    path.display()
                ));
            };
            meta.verify(path, &cluster_id, node.id)?;
            let id = meta.directory_id.unwrap_or_else(|| Uuid::random(rng));
            if meta.directory_id.is_none() {
                meta.directory_id = Some(id);
                meta.write(path, now.0).map_err(|e| format!("{}: {e}", path.display()))?;
            }
            if let Some(twin) = dirs.iter().find(|dir: &&LockedDir| dir.id == id) {
                return Err(format!(
                    "Duplicate directory id {id} in {} and {}",
                    twin.path.display(),
                    path.display()
                ));
            }
            let at = locks.iter().position(|(locked, _)| *locked == path);
            let (_, lock) = locks.swap_remove(at.expect("a directory with meta.properties has been locked"));
            let note = BootNote::new(path, lock, &boot);
            notes.push(note.clone());
            if note.has_failed_sync(&StdDisk).unwrap_or(false) {
                log::warn(
                    "an fsync failed in the previous run; rewriting the data after the recovery points",
                    &[("dir", &path.display())],
                );
            }
            match boot::restarted(&StdDisk, note) {
                Ok(restarted) => dirs.push(LockedDir { path: path.clone(), id, restarted }),
                Err(error) if is_lost(path, &error) => {}
                Err(error) => return Err(format!("{}: {error}", path.display())),
            }
        }
        for (dir_index, path) in all.iter().enumerate() {
            if dirs.get(dir_index).is_none_or(|dir| dir.path != *path) {
                dirs.insert(dir_index, LockedDir { path: path.clone(), id: LOST, restarted: None });
            }
        }
        Ok(LogDirs { cluster_id, dirs, locks: notes })
    }

    /// Whether Kafka or Corelog runs on a directory. Takes no lock.
    pub fn is_in_use(dir: &Path) -> bool {
        Self::holder(dir).is_some()
    }

    /// The process that runs on a directory, as [`os::lock_holder`] names it.
    pub fn holder(dir: &Path) -> Option<i32> {
        os::lock_holder(&std::fs::File::open(dir.join(names::LOCK)).ok()?).ok()?
    }

    /// Releases the locks and deletes their files, as Kafka's clean shutdown does. A file stays after a
    /// crash, and if the next start has to recover, which needs its boot id. Only `log_dirs` get a clean
    /// shutdown marker; a dedicated metadata dir does not.
    pub fn release(self, log_dirs: &[String]) {
        for note in &self.locks {
            let dir = note.dir();
            let is_whole = if log_dirs.iter().any(|name| Path::new(name) == dir) {
                dir.join(names::CLEAN_SHUTDOWN).exists()
            } else {
                note.is_pending(&StdDisk).is_ok_and(|is_pending| !is_pending)
            };
            if is_whole {
                // The file is deleted under the lock, so no other process can be holding it.
                let _ = std::fs::remove_file(dir.join(names::LOCK));
            }
        }
    }
}

/// Describes a directory without `meta.properties`, for the error message.
fn unformatted(path: &Path) -> String {
    let holds_files = |entries: std::fs::ReadDir| entries.flatten().any(|e| e.file_name() != ".lock");
    let state = match std::fs::read_dir(path).map(holds_files) {
        Ok(false) => "is not formatted",
        Ok(true) => "holds other files and is not formatted",
        Err(_) => "does not exist",
    };
    format!("{} {state}", path.display())
}

/// Checks that the disk works. Call it before locking, since closing `.lock` releases the lock.
fn probe(dir: &Path) -> io::Result<()> {
    disk::open(&dir.join(names::LOCK), OpenMode::Create)?;
    let meta = MetaProperties::decode(&std::fs::read(dir.join(names::META_PROPERTIES))?);
    meta.map(drop).map_err(|why| io::Error::new(io::ErrorKind::InvalidData, why))
}

fn take_lock(dir: &Path) -> Result<FileRef, String> {
    let path = dir.join(names::LOCK);
    let unusable = |e: std::io::Error| format!("Failed to open {}: {e}", path.display());
    let file = disk::open(&path, OpenMode::Create).map_err(unusable)?;
    if !os::try_lock(&file).map_err(unusable)? {
        return Err(format!(
            "Failed to acquire lock on file .lock in {}. A Kafka instance in another process or thread is using this \
             directory.",
            dir.display()
        ));
    }
    Ok(FileHandle::opened(path, disk::held(file)))
}
