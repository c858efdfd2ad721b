//! The log directories of a node that starts: locked first, then identified.
//!
//! The lock is Kafka's: `.lock` in each directory, taken by fcntl, on one descriptor that stays open to the end. A JVM and
//! this program therefore keep each other out. What lies in a directory beyond `meta.properties` is for others to read.
//! `.lock` also says in which run of the operating system the metadata log was last whole (`storage::jobs::boot`).
//!
//! Invariants: nothing in a directory is believed before its lock is held. From then on no second descriptor of `.lock` is opened.

use storage::meta_properties::MetaProperties;
use crate::{log, os};
use metadata::config::relations::NodeConfig;
use metadata::topics::directory::LOST;
use protocol::{Rng, Timestamp, Uuid};
use std::io;
use std::path::{Path, PathBuf};
use storage::jobs::boot::{self, BootNote};
use storage::jobs::dir::{self, LockedDir};
use storage::jobs::disk::{self, StdDisk};
use storage::{FileHandle, FileRef, OpenMode, names};

/// All of them, and the cluster they belong to.
#[derive(Debug)]
pub struct LogDirs {
    pub cluster_id: String,
    pub dirs: Vec<LockedDir>,
    /// `.lock` of each, and what it says once the dir is whole. Closing one gives the lock up.
    pub locks: Vec<BootNote>,
}

impl LogDirs {
    /// Locks and identifies every directory, or says why the node must not start. A directory without an id, as 3.6 and
    /// before left them, is given one here. `how_to_format` goes to whoever has not done it.
    pub fn open(
        paths: &[PathBuf],
        node: &NodeConfig,
        how_to_format: &str,
        rng: &mut Rng,
        now: Timestamp,
    ) -> Result<LogDirs, String> {
        let (all, mut lost_count) = (paths, 0);
        // The node needs the dir of the metadata log, and one for partitions.
        let mut is_lost = |path: &Path, error: &io::Error| {
            let is_spare = path != Path::new(&node.metadata_log_dir) && lost_count + 1 < node.log_dirs.len();
            let is_lost = is_spare && dir::is_failure(error);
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
        let (mut dirs, mut notes) = (Vec::new(), Vec::new());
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
            let (_, lock) =
                locks.swap_remove(at.expect("a directory with meta.properties was there to be locked"));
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
        for (place, path) in all.iter().enumerate() {
            if dirs.get(place).is_none_or(|dir| dir.path != *path) {
                dirs.insert(place, LockedDir { path: path.clone(), id: LOST, restarted: None });
            }
        }
        Ok(LogDirs { cluster_id, dirs, locks: notes })
    }

    /// Whether a broker of either kind runs on a directory. Takes no lock.
    pub fn is_in_use(dir: &Path) -> bool {
        let lock = std::fs::File::open(dir.join(names::LOCK));
        lock.and_then(|file| os::is_locked(&file)).unwrap_or(false)
    }

    /// Gives the locks up and takes the files away, as a clean stop of Kafka does. Without this call, as after a crash,
    /// the file stays and the lock goes with the process. It stays too where something is to be recovered at the next start,
    /// which has to know in which run of the system that was written. A dir of the metadata log alone bears no mark of a clean
    /// stop; `log_dirs` are the others.
    pub fn release(self, log_dirs: &[String]) {
        for note in &self.locks {
            let dir = note.dir();
            let is_whole = if log_dirs.iter().any(|name| Path::new(name) == dir) {
                dir.join(names::CLEAN_SHUTDOWN).exists()
            } else {
                note.is_pending(&StdDisk).is_ok_and(|is_pending| !is_pending)
            };
            if is_whole {
                // Removed while still held, so that nobody can have taken the file that goes away.
                let _ = std::fs::remove_file(dir.join(names::LOCK));
            }
        }
    }
}

/// What a directory without `meta.properties` is, for people.
fn unformatted(path: &Path) -> String {
    let holds_files = |entries: std::fs::ReadDir| entries.flatten().any(|e| e.file_name() != ".lock");
    let state = match std::fs::read_dir(path).map(holds_files) {
        Ok(false) => "is not formatted",
        Ok(true) => "holds other files and is not formatted",
        Err(_) => "does not exist",
    };
    format!("{} {state}", path.display())
}

/// Whether the disk answers. Before any lock is taken, since to close `.lock` gives it up.
fn probe(dir: &Path) -> io::Result<()> {
    disk::open(&dir.join(names::LOCK), OpenMode::Create)?;
    std::fs::read(dir.join(names::META_PROPERTIES)).map(drop)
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
