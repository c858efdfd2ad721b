//! A file system on a block device with the limits of a cloud volume, for tests and benchmarks. It needs root
//! and `/dev/fuse`, but neither dm-delay nor cgroups.
//!
//! A thread serves one file from memory through FUSE (`fuse.rs`), and delays each response as the limits
//! require (`queue.rs`). A loop device with direct I/O on that file is the volume, so the kernel's own page
//! cache, file system and block layer run on it. Another thread starts the write-back of all files every 30
//! seconds, as Linux does by default, since a machine may be set to wait much longer.
//!
//! Invariant: a shell in a process group of its own removes the mounts and resets the loop device when its
//! input ends. So they do not outlive this process, even after `kill -9`.

mod fuse;
mod queue;
mod sys;

use std::fs::{self, File};
use std::io::{self, BufRead, BufReader};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

pub use queue::{Limits, Usage};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum FileSystem {
    Ext4,
    /// Needs 300 MiB.
    Xfs,
}

#[derive(Clone, Copy, Debug)]
pub struct Options {
    pub file_system: FileSystem,
    pub size_mib: usize,
    /// Whether all of the memory is taken at once, so that no page fault delays a measured write.
    pub is_preallocated: bool,
}

/// It begins without limits, and is unmounted when dropped.
pub struct Volume {
    path: PathBuf,
    /// The loop device's folder in `/sys`.
    block: PathBuf,
    shared: Arc<Shared>,
    next_flush: Sender<Duration>,
    keeper: Child,
}

/// What the device's thread shares with its [`Volume`].
#[derive(Default)]
struct Shared(Mutex<State>);

#[derive(Default)]
struct State {
    limits: Limits,
    failing_marker: Option<Vec<u8>>,
    usage: Usage,
}

const FLUSH_INTERVAL: Duration = Duration::from_secs(30);

/// Prints the name of a loop device on the image `$0`, and cleans up at the end of its input. A loop device
/// keeps its settings for its next user.
const KEEPER: &str = r#"
trap '' PIPE
if device=$(losetup --find --show --direct-io=on "$0"); then
  cd "/sys/block/${device#/dev/}"
  sectors=$(cat queue/max_sectors_kb)
  ahead=$(cat queue/read_ahead_kb)
  echo 256 > queue/max_sectors_kb
  echo 128 > queue/read_ahead_kb
  echo 'write through' > queue/write_cache
  echo "$device"
  cat
  umount -l "$1"
  echo 0 > queue/max_sectors_kb || echo "$sectors" > queue/max_sectors_kb
  echo "$ahead" > queue/read_ahead_kb
  echo 'write back' > queue/write_cache
  echo 0 > bdi/strict_limit
  echo 100 > bdi/max_ratio
  losetup -d "$device"
fi
umount -cl "$0"
rm "$0"
rmdir "$1"
"#;

impl FileSystem {
    pub fn name(self) -> &'static str {
        match self {
            Self::Ext4 => "ext4",
            Self::Xfs => "xfs",
        }
    }

    fn mkfs_options(self) -> &'static [&'static str] {
        match self {
            // No kernel thread writes inode tables later, and a small volume has the layout of a large one.
            Self::Ext4 => &["-qF", "-Tdefault", "-m0", "-Enodiscard,lazy_itable_init=0"],
            Self::Xfs => &["-qfK"],
        }
    }
}

impl Volume {
    /// Creates the folder `path`, and mounts a new file system with default options on it. An error names
    /// what the machine lacks.
    pub fn mount(path: &Path, options: Options) -> io::Result<Self> {
        let path = std::path::absolute(path)?;
        let image = path.with_extension("device");
        let shared = Arc::default();
        fs::create_dir(&path)?;
        File::create_new(&image)?;
        fuse::spawn(&image, options, Arc::clone(&shared)).map_err(|error| failed("mounting FUSE", error))?;

        let mut keeper = Command::new("sh");
        keeper.args(["-c", KEEPER]).args([&image, &path]).process_group(0);
        let mut keeper = keeper.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null()).spawn()?;
        let mut line = String::new();
        BufReader::new(keeper.stdout.take().expect("it is piped")).read_line(&mut line)?;
        let device = line.trim();
        let block = Path::new("/sys/block").join(device.trim_start_matches("/dev/"));
        let (next_flush, delays) = mpsc::channel();
        let volume = Self { path: path.clone(), block, shared, next_flush, keeper };
        if device.is_empty() {
            return Err(io::Error::other("losetup has set up no loop device"));
        }

        let name = options.file_system.name();
        run(Command::new(format!("mkfs.{name}")).args(options.file_system.mkfs_options()).arg(device))?;
        run(Command::new("mount").args(["-t", name, device]).arg(&path))?;
        std::thread::spawn(move || flush_regularly(&path, &delays));
        Ok(volume)
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Applies to the operations that arrive from now on.
    pub fn set_limits(&self, limits: Limits) {
        self.shared.lock().limits = limits;
    }

    /// Applies to the files that are opened from now on. It is 128 at first.
    pub fn set_read_ahead(&self, kb: u64) -> io::Result<()> {
        fs::write(self.block.join("queue/read_ahead_kb"), kb.to_string())
    }

    /// Fails each write that contains `marker` with EIO, until the next call. A marker in a file's data
    /// spares the journal, whose failure would stop the whole file system.
    pub fn fail_writes(&self, marker: Option<&[u8]>) {
        self.shared.lock().failing_marker = marker.map(<[u8]>::to_vec);
    }

    /// Makes the kernel throttle writers at this many dirty bytes, as it otherwise does at a share of the
    /// machine's memory. Needs Linux 6.2.
    pub fn set_dirty_limit(&self, bytes: Option<u64>) -> io::Result<()> {
        let set =
            |(name, value): (&str, u64)| fs::write(self.block.join("bdi").join(name), value.to_string());
        let limit = bytes.map_or(("max_ratio", 100), |bytes| ("max_bytes", bytes));
        let settings = [("strict_limit", bytes.is_some().into()), limit];
        settings.into_iter().try_for_each(set).map_err(|error| failed("setting the dirty limit", error))
    }

    /// Moves the flusher's next run, so that it falls at the same time in each round of a benchmark.
    pub fn flush_after(&self, delay: Duration) {
        self.next_flush.send(delay).expect("the flusher runs as long as the volume");
    }

    /// What the device has done since the last [`Volume::take_usage`].
    pub fn usage(&self) -> Usage {
        self.shared.lock().usage.clone()
    }

    pub fn take_usage(&self) -> Usage {
        std::mem::take(&mut self.shared.lock().usage)
    }
}

impl Drop for Volume {
    fn drop(&mut self) {
        self.set_limits(Limits::default());
        self.fail_writes(None);
        // This closes its input.
        let _ = self.keeper.wait();
    }
}

impl Shared {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn flush_regularly(path: &Path, delays: &Receiver<Duration>) {
    let mut delay = FLUSH_INTERVAL;
    loop {
        delay = match delays.recv_timeout(delay) {
            Ok(delay) => delay,
            Err(RecvTimeoutError::Disconnected) => return,
            Err(RecvTimeoutError::Timeout) => {
                flush(path);
                FLUSH_INTERVAL
            }
        };
    }
}

/// Files may be deleted meanwhile.
fn flush(dir: &Path) {
    for path in fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path()) {
        if path.is_dir() {
            flush(&path);
        } else if let Ok(file) = File::open(path) {
            sys::start_write_back(&file);
        }
    }
}

fn run(command: &mut Command) -> io::Result<()> {
    let program = command.get_program().display().to_string();
    let output = command.output().map_err(|error| failed(&program, error))?;
    if output.status.success() {
        return Ok(());
    }
    Err(io::Error::other(format!("{program} failed: {}", String::from_utf8_lossy(&output.stderr).trim())))
}

fn failed(what: &str, error: io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("{what} failed: {error}"))
}
