//! Imitates Linux's default flusher on a machine whose `vm.dirty_expire_centisecs` is higher.
//!
//! Without it, a broker that leaves the write-back to the kernel never writes to the disk during a step.

use std::collections::HashMap;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use crate::sys::{self, Cpus};

/// Linux's default `vm.dirty_expire_centisecs`.
const EXPIRY: Duration = Duration::from_secs(30);
/// Linux looks every 5 s, so a step would have to be that much longer.
const POLL: Duration = Duration::from_secs(1);

/// Starts the write-back of each file below a folder 30 s after its creation, and then every 30 s.
pub struct Flusher {
    stop: Sender<()>,
    thread: Option<JoinHandle<()>>,
}

/// When each file was first seen, or last written back.
#[derive(Default)]
struct Ages(HashMap<PathBuf, Instant>);

/// Whether the kernel keeps dirty pages for longer than by default.
#[must_use]
pub fn is_needed() -> bool {
    let read =
        |name: &str| fs::read_to_string(format!("/proc/sys/vm/{name}")).ok()?.trim().parse::<u64>().ok();
    read("dirty_expire_centisecs").is_none_or(|centiseconds| centiseconds > 100 * EXPIRY.as_secs())
        || read("dirty_writeback_centisecs").is_none_or(|centiseconds| !(1..=500).contains(&centiseconds))
}

impl Flusher {
    pub fn start(folder: PathBuf) -> Self {
        let (stop, stopped) = mpsc::channel();
        let thread = std::thread::spawn(move || {
            // The kernel's threads run on any CPU too.
            let _ = Cpus::all().enter();
            let mut ages = Ages::default();
            while stopped.recv_timeout(POLL) == Err(RecvTimeoutError::Timeout) {
                // A file may be deleted at any time. An empty range stands for the whole file.
                for file in ages.take_expired(&folder, Instant::now()).iter().flat_map(File::open) {
                    let _ = sys::start_write_back(&file, 0..0);
                }
            }
        });
        Self { stop, thread: Some(thread) }
    }
}

impl Drop for Flusher {
    fn drop(&mut self) {
        let _ = self.stop.send(());
        let _ = self.thread.take().map(JoinHandle::join);
    }
}

impl Ages {
    fn take_expired(&mut self, folder: &Path, now: Instant) -> Vec<PathBuf> {
        let earlier = std::mem::take(&mut self.0);
        let mut expired = Vec::new();
        let mut folders = vec![folder.to_owned()];
        while let Some(folder) = folders.pop() {
            for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
                let path = entry.path();
                let since = earlier.get(&path).copied().unwrap_or(now);
                if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                    folders.push(path);
                } else if now - since >= EXPIRY {
                    self.0.insert(path.clone(), now);
                    expired.push(path);
                } else {
                    self.0.insert(path, since);
                }
            }
        }
        expired
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_file_is_written_back_every_thirty_seconds_from_its_creation() {
        let folder = std::env::temp_dir().join(format!("corelog-flusher-{}", std::process::id()));
        fs::create_dir_all(folder.join("topic-0")).unwrap();
        let [early, late] = ["early", "topic-0/late"].map(|name| folder.join(name));
        let start = Instant::now();
        let mut ages = Ages::default();
        let mut expired = |seconds| ages.take_expired(&folder, start + Duration::from_secs(seconds));
        fs::write(&early, "").unwrap();
        assert!(expired(0).is_empty());
        fs::write(&late, "").unwrap();
        let found = [10, 29, 30, 40, 59, 60].map(&mut expired);
        fs::remove_dir_all(&folder).unwrap();
        assert_eq!(found, [vec![], vec![], vec![early.clone()], vec![late], vec![], vec![early]]);
    }
}
