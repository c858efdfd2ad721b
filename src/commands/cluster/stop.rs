//! `corelog cluster stop`: stops the cluster in one folder, and waits for its processes.
//!
//! It finds them by their locks, which end with a process, so there is no pid file that could be stale.

use super::dirs::check_identity;
use super::local::{POLL_INTERVAL, STOP_REQUEST, existing_folders, is_running, load};
use crate::format::log_dirs::LogDirs;
use crate::node::STOP_TIMEOUT;
use crate::os;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// How long the controllers wait for brokers that were restarted by hand, which may be frozen.
pub(super) const BROKERS_TIMEOUT: Duration = Duration::from_secs(30);

/// Succeeds also if the cluster has stopped already.
pub fn run(dir: &Path) -> Result<(), String> {
    let folders = existing_folders(dir);
    let request = dir.join(STOP_REQUEST);
    if folders.is_empty() {
        return Err(format!("{} holds no cluster. Check --dir", dir.display()));
    }
    let since = Instant::now();
    while since.elapsed() < STOP_TIMEOUT {
        if is_running(dir) {
            std::fs::write(&request, "").map_err(|error| format!("{}: {error}", request.display()))?;
        } else {
            let _ = std::fs::remove_file(&request);
            // These nodes were restarted by hand.
            let brokers_count = terminate(&folders, false);
            let is_waiting = brokers_count > 0 && since.elapsed() < BROKERS_TIMEOUT;
            if !is_waiting && brokers_count + terminate(&folders, true) == 0 {
                return Ok(());
            }
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    Err(format!("the cluster in {} is still running; see its nodes' server.log", dir.display()))
}

/// Asks the controllers in these folders to stop, or the other nodes. Returns how many of them are running.
pub(super) fn terminate(folders: &[PathBuf], is_controller: bool) -> usize {
    let pid = |folder: &PathBuf| {
        let settings = load(folder, &[]).ok();
        let node = settings.as_ref().map(|it| &it.config.node);
        let has_role = node.is_some_and(|it| it.is_controller) == is_controller;
        // A folder's own data comes first: the file of a copied folder names that of its original.
        let own = Some(folder.join("data")).filter(|data| data.exists());
        let owned = settings.as_ref().filter(|it| check_identity(folder, it).is_ok());
        let data = own.or_else(|| Some(PathBuf::from(&owned?.config.node.metadata_log_dir)))?;
        LogDirs::holder(&data).filter(|_| has_role)
    };
    let pids = Vec::from_iter(folders.iter().filter_map(pid));
    for pid in pids.iter().filter(|pid| **pid > 0) {
        let _ = os::terminate(*pid);
    }
    pids.len()
}
