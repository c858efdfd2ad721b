//! The disks of three machines: ext4 file systems on loop devices, which can stall and fill up. The clusters
//! share them, so that a fault hits all at the same moment.
//!
//! Invariant: no file system stays frozen or mounted, whether this process returns, panics or is killed.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Write;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::thread::{scope, sleep};
use std::time::{Duration, Instant};

use it::folder::Folder;
use it::process::Process;
use it::tmpfs::Tmpfs;

use super::schedule::Fault;

pub const LOG_DIRS: &[&str] = &["first", "second"];
pub const METADATA: &str = "metadata";
pub const ALL_DISKS: &[&str] = &[LOG_DIRS[0], LOG_DIRS[1], METADATA];
/// Both log dirs of this node are on its first disk, so its shards append inline and get stuck themselves.
pub const SINGLE_DEVICE_NODE: i32 = 1;
const SIZE_MIB: u32 = 128;

/// Reads process ids until its input ends, which happens only if this process is killed. It then waits for an
/// `fsfreeze` or `mount` in flight, and cleans up the folder `$0`.
const CLEANER: &str = r#"
pids=$(cat)
sleep 2
for disk in "$0"/*/; do fsfreeze -u "$disk"; done
kill -s KILL $pids
for disk in "$0"/*/; do umount -l "$disk"; done
rm -rf "$0"
"#;

/// The fields are dropped in this order.
pub struct Disks {
    mounts: BTreeMap<(i32, &'static str), Tmpfs>,
    folder: Folder,
    cleaner: Process,
}

impl Disks {
    /// `None` where mounting is not allowed.
    pub fn mount() -> Option<Self> {
        let folder = Folder::new("on-off-disks");
        let mut command = Command::new("sh");
        command.args(["-c", CLEANER]).arg(folder.path());
        // In a process group of its own, it survives a signal to ours.
        command.process_group(0).stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null());
        let mut disks = Self { mounts: BTreeMap::new(), folder, cleaner: Process::start(&mut command) };
        for key in keys(1..=3, ALL_DISKS) {
            let path = disks.path(key.0, key.1);
            fs::create_dir(&path).expect("a writable folder");
            disks.mounts.insert(key, Tmpfs::ext4_under(&path, SIZE_MIB)?);
        }
        Some(disks)
    }

    pub fn path(&self, node: i32, disk: &str) -> PathBuf {
        let disk = if has_disk(node, disk) { disk } else { LOG_DIRS[0] };
        self.folder.join(&format!("{node}-{disk}"))
    }

    /// Has another process killed if this one is. A stopped node would otherwise stay, and keep its disks
    /// busy.
    pub fn kill_with_us(&self, pid: u32) {
        writeln!(self.cleaner.stdin.as_ref().expect("it is piped"), "{pid}").expect("the cleaner reads");
    }

    /// Makes every write to the fault's disks hang for its length.
    pub fn stall(&self, fault: &Fault) {
        // Each freeze first syncs its file system, so they run in parallel.
        scope(|scope| {
            for key in keys(fault.nodes.clone(), fault.disks) {
                let mount = &self.mounts[&key];
                scope.spawn(move || {
                    let _frozen = mount.freeze();
                    sleep(Duration::from_millis(fault.length_ms));
                });
            }
        });
    }

    /// Keeps the fault's disks full for its length. Returns the result of `at_the_end`.
    pub fn fill<T>(&self, fault: &Fault, at_the_end: impl FnOnce() -> T) -> T {
        let paths = keys(fault.nodes.clone(), fault.disks).map(|(node, disk)| self.path(node, disk));
        let paths: Vec<PathBuf> = paths.map(|path| path.join("filler")).collect();
        let mut fillers: Vec<File> = paths.iter().map(|path| allocate_all(path)).collect();
        let end = Instant::now() + Duration::from_millis(fault.length_ms);
        // Checkpoints and the file system itself keep freeing blocks.
        while Instant::now() < end {
            fillers.iter_mut().for_each(|filler| while filler.write_all(&[0; 4_096]).is_ok() {});
            sleep(Duration::from_millis(100));
        }
        let result = at_the_end();
        paths.iter().for_each(|path| fs::remove_file(path).expect("it was created here"));
        result
    }
}

fn keys(
    nodes: impl Iterator<Item = i32>,
    disks: &'static [&'static str],
) -> impl Iterator<Item = (i32, &'static str)> {
    nodes
        .flat_map(move |node| disks.iter().map(move |disk| (node, *disk)))
        .filter(|(node, disk)| has_disk(*node, disk))
}

fn has_disk(node: i32, disk: &str) -> bool {
    node != SINGLE_DEVICE_NODE || disk != LOG_DIRS[1]
}

/// Creates a file that takes nearly all free space, without writing it.
fn allocate_all(path: &Path) -> File {
    let file = File::options().create(true).append(true).open(path).expect("the disk has space");
    // It fails for lack of space, and ext4 keeps what it has allocated until then.
    let size = format!("{SIZE_MIB}MiB");
    Command::new("fallocate").args(["-l", &size]).arg(path).output().expect("fallocate is installed");
    file
}
