//! An in-memory disk that can lose unsynced data, fill up, fail, and stop the machine at any operation.
//!
//! A process crash keeps all written data. A power loss keeps each file's synced bytes and a random choice of
//! its unsynced pages (none, all, a prefix or any subset), and a prefix of each directory's pending changes.
//!
//! Invariants:
//! - The machine may stop in any mutating operation, which is then partly applied.
//! - Once stopped, every operation fails until the next start. Handles of an earlier start always fail.
//! - After a failed sync the pages are clean but not durable, as on Linux. `.lock` records that, as in the
//!   binary.
//! - Corruption at rest ([`SimDisk::rot`]) is silent, and no crash restores the old bytes.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::ops::Bound;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard};

use protocol::{Rng, Timestamp};
use storage::file::{DirEntry, Disk, DiskSpace, File, OpenMode, ReserveUse};
use storage::jobs::boot::FAILED_SYNC_LEN;
use storage::names;

use crate::faults::{Faults, Kind, Reason};
use crate::inode::{Change, DirNode, FileNode, Inode, logs_of, name_of, parent_of, resize, used_bytes};
use crate::jobs;
use crate::trace::Trace;

/// Files with their bytes.
pub type Files = BTreeMap<PathBuf, Vec<u8>>;

/// How a run ends.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Crash {
    /// The process is killed. Written data survives.
    Process,
    /// The machine loses power. Unsynced data may be lost.
    Machine,
}

#[derive(Clone)]
pub struct SimDisk(Arc<Mutex<State>>);

/// A snapshot of the disk during a mutating operation, to simulate a crash there.
pub struct Moment {
    /// The operation's sequence number. All earlier operations are complete.
    pub operation: u64,
    /// The path that the operation changes.
    pub path: PathBuf,
    /// The wall clock.
    pub wall: Timestamp,
    /// The disk at the time of the crash.
    pub disk: SimDisk,
}

struct State {
    /// Shared copy-on-write with the recorded [`Moment`]s.
    inodes: Vec<Arc<Inode>>,
    start: u32,
    operations: u64,
    stop_after: Option<u64>,
    stopped: bool,
    now: Timestamp,
    rng: Rng,
    faults: Faults,
    /// The total capacity of all directories; `None` for unlimited space.
    capacity_bytes: Option<usize>,
    /// The space reserved for [`Disk::use_reserve`] until the process ends. It is 0 without a capacity.
    reserve_bytes: usize,
    trace: Trace,
    moments: Option<Vec<Moment>>,
}

struct SimFile {
    disk: SimDisk,
    inode: usize,
    start: u32,
    path: PathBuf,
    /// Reads return the synced content.
    is_direct: bool,
}

const ROOT: usize = 0;
/// The same size as the reserve on a real disk.
const RESERVE_BYTES: usize = 8 << 20;
/// Operation codes in the trace.
const SYNC: u64 = 2;
const NEW_FILE: u64 = 5;
const NEW_DIR: u64 = 9;
const SYNC_DIR: u64 = 10;

impl SimDisk {
    #[must_use]
    pub fn new(seed: u64) -> Self {
        Self::holding(vec![Arc::new(Inode::Dir(DirNode::default()))], Timestamp(0), seed)
    }

    fn holding(inodes: Vec<Arc<Inode>>, now: Timestamp, seed: u64) -> Self {
        Self(Arc::new(Mutex::new(State {
            inodes,
            start: 0,
            operations: 0,
            stop_after: None,
            stopped: false,
            now,
            rng: Rng::new(seed),
            faults: Faults::default(),
            capacity_bytes: None,
            reserve_bytes: 0,
            trace: Trace::default(),
            moments: None,
        })))
    }

    /// Copies the disk. `seed` decides what a crash of the copy loses.
    #[must_use]
    pub fn fork(&self, seed: u64) -> Self {
        let state = self.state();
        Self::holding(state.inodes.clone(), state.now, seed)
    }

    /// Starts to record a [`Moment`] for every mutating operation.
    pub fn keep_moments(&self) {
        self.state().moments = Some(Vec::new());
    }

    /// Stops recording and returns the moments.
    #[must_use]
    pub fn take_moments(&self) -> Vec<Moment> {
        self.state().moments.take().unwrap_or_default()
    }

    /// The number of mutating operations so far.
    #[must_use]
    pub fn operations(&self) -> u64 {
        self.state().operations
    }

    /// Silently corrupts a file.
    pub fn rot(&self, path: &Path, change: impl FnOnce(&mut Vec<u8>)) {
        let mut state = self.state();
        let inode = state.find(path).expect("it is there");
        let file = state.file(inode);
        change(&mut file.bytes);
        *file = FileNode {
            durable: file.bytes.clone(),
            written: Vec::new(),
            truncated_to: None,
            ..std::mem::take(file)
        };
    }

    /// Like [`SimDisk::rot`], while the page cache keeps the intact bytes.
    pub fn rot_below_cache(&self, path: &Path, change: impl FnOnce(&mut Vec<u8>)) {
        let mut state = self.state();
        let inode = state.find(path).expect("it is there");
        change(&mut state.file(inode).durable);
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().expect("the lock is not poisoned")
    }

    /// The number of open files, plus a constant.
    #[must_use]
    pub fn open_count(&self) -> usize {
        Arc::strong_count(&self.0)
    }

    /// Sets the modification time of new files.
    pub fn set_now(&self, now: Timestamp) {
        self.state().now = now;
    }

    /// Stops the machine at the `count`th mutating operation from now.
    pub fn stop_after(&self, count: u64) {
        let mut state = self.state();
        state.stop_after = Some(state.operations + count);
    }

    /// Whether the machine has stopped within an operation.
    #[must_use]
    pub fn is_stopped(&self) -> bool {
        self.state().stopped
    }

    /// A digest of all mutating operations so far.
    #[must_use]
    pub fn digest(&self) -> u64 {
        self.state().trace.digest()
    }

    /// Makes `dir` full. `None` frees the space.
    pub fn set_full(&self, dir: Option<PathBuf>) {
        self.state().faults.set_full(dir);
    }

    /// Whether [`SimDisk::set_full`] is in effect.
    #[must_use]
    pub fn has_full_dir(&self) -> bool {
        self.state().faults.has_full_dir()
    }

    /// Resizes the disk so that this much is free. Unlike with [`SimDisk::set_full`], preallocated space
    /// stays writable, removing a file frees its space, and a restart changes nothing.
    pub fn set_free_bytes(&self, bytes: usize) {
        let mut state = self.state();
        state.capacity_bytes = Some(state.used_bytes() + bytes);
    }

    /// Whether [`SimDisk::set_free_bytes`] was called.
    #[must_use]
    pub fn has_capacity(&self) -> bool {
        self.state().capacity_bytes.is_some()
    }

    /// Fails the `count`th operation of this kind under `dir`, counted from now.
    pub fn fail(&self, kind: Kind, dir: PathBuf, count: u64, reason: Reason) {
        self.state().faults.fail(kind, dir, count, reason);
    }

    /// Operations of a kind below `dir` fail with ENOSPC until [`SimDisk::heal`].
    pub fn fail_always(&self, kind: Kind, dir: PathBuf) {
        self.state().faults.fail_always(kind, dir);
    }

    /// Cancels pending faults.
    pub fn heal(&self) {
        let mut state = self.state();
        state.faults.set_full(None);
        state.faults.forget();
        state.stop_after = None;
    }

    /// The number of injected failures since the last start.
    #[must_use]
    pub fn faults_met(&self) -> u64 {
        self.state().faults.met()
    }

    /// Stops the machine: every operation fails until the crash is over.
    pub fn stop(&self) {
        self.state().stopped = true;
    }

    /// Ends a run and applies the data loss of the crash.
    pub fn crash(&self, crash: Crash) {
        let mut state = self.state();
        let state = &mut *state;
        state.start += 1;
        state.reserve_bytes = 0;
        state.stopped = false;
        state.faults.restart();
        state.stop_after = None;
        if crash == Crash::Machine {
            let keep = state.rng.below(4);
            for inode in &mut state.inodes {
                match Arc::make_mut(inode) {
                    Inode::File(file) => file.lose(keep, &mut state.rng),
                    Inode::Dir(dir) => dir.lose(keep, &mut state.rng),
                }
            }
        }
    }

    /// The files of all logs, including unsynced data.
    #[must_use]
    pub fn files(&self) -> Files {
        let state = self.state();
        let mut out = Files::new();
        logs_of(&state.inodes, ROOT, Path::new("/"), false, &mut out);
        out
    }

    /// Reads a file without side effects: the last file in `dir` that has the suffix of `name` and does not
    /// sort after it. This finds the segment of an offset. `is_durable` restricts the view to synced data.
    pub fn peek<T>(
        &self,
        dir: &Path,
        name: &str,
        is_durable: bool,
        look: impl FnOnce(&[u8]) -> T,
    ) -> Option<T> {
        let state = self.state();
        let Inode::Dir(dir) = &*state.inodes[state.find(dir).ok()?] else { return None };
        let names = if is_durable { &dir.durable } else { &dir.names };
        let ending = &name[name.find('.').unwrap_or(0)..];
        let mut up_to = names.range::<str, _>((Bound::Unbounded, Bound::Included(name)));
        let (_, inode) = up_to.rfind(|(other, _)| other.ends_with(ending))?;
        let Inode::File(file) = &*state.inodes[*inode] else { return None };
        Some(look(if is_durable { &file.durable } else { &file.bytes }))
    }

    /// Lists a directory without side effects.
    #[must_use]
    pub fn peek_names(&self, dir: &Path) -> Option<Vec<String>> {
        let state = self.state();
        let Inode::Dir(dir) = &*state.inodes[state.find(dir).ok()?] else { return None };
        Some(dir.names.keys().cloned().collect())
    }

    /// The files of all logs, with only the data that is sure to survive a power loss.
    #[must_use]
    pub fn durable_files(&self) -> Files {
        let state = self.state();
        let mut out = Files::new();
        logs_of(&state.inodes, ROOT, Path::new("/"), true, &mut out);
        out
    }
}

fn stopped() -> io::Error {
    io::Error::other("the machine has stopped")
}

impl State {
    fn find(&self, path: &Path) -> io::Result<usize> {
        let mut at = ROOT;
        for part in path.components() {
            if let std::path::Component::Normal(name) = part {
                let name = name.to_str().ok_or(ErrorKind::InvalidInput)?;
                let Inode::Dir(dir) = &*self.inodes[at] else { return Err(ErrorKind::NotADirectory.into()) };
                at = *dir.names.get(name).ok_or(ErrorKind::NotFound)?;
            }
        }
        Ok(at)
    }

    fn dir(&mut self, path: &Path) -> io::Result<&mut DirNode> {
        let at = self.find(path)?;
        match Arc::make_mut(&mut self.inodes[at]) {
            Inode::Dir(dir) => Ok(dir),
            Inode::File(_) => Err(ErrorKind::NotADirectory.into()),
        }
    }

    fn file(&mut self, inode: usize) -> &mut FileNode {
        match Arc::make_mut(&mut self.inodes[inode]) {
            Inode::File(file) => file,
            Inode::Dir(_) => unreachable!("only files are opened"),
        }
    }

    fn used_bytes(&self) -> usize {
        used_bytes(&self.inodes, ROOT) + self.reserve_bytes
    }

    fn free_bytes(&self) -> usize {
        self.capacity_bytes.map_or(1 << 40, |all| all.saturating_sub(self.used_bytes()))
    }

    /// Whether there is enough free space to extend a file to `end`.
    fn fits(&mut self, inode: usize, end: usize) -> bool {
        let used = self.file(inode).used_bytes();
        end <= used || end - used <= self.free_bytes()
    }

    fn add(&mut self, inode: Inode) -> usize {
        self.inodes.push(Arc::new(inode));
        self.inodes.len() - 1
    }

    /// Counts a mutating operation. Returns whether the machine stops during it.
    fn operation(&mut self, what: u64, path: &Path) -> io::Result<bool> {
        if self.stopped {
            return Err(stopped());
        }
        self.operations += 1;
        if let Some(moments) = &mut self.moments {
            let disk = SimDisk::holding(self.inodes.clone(), self.now, self.operations);
            moments.push(Moment { operation: self.operations, path: path.to_owned(), wall: self.now, disk });
        }
        self.trace.add(what);
        self.trace.add_bytes(path.as_os_str().as_encoded_bytes());
        if self.stop_after.is_some_and(|stop| self.operations >= stop) {
            self.stopped = true;
        }
        Ok(self.stopped)
    }

    /// Counts an atomic operation.
    fn whole_operation(&mut self, what: u64, path: &Path) -> io::Result<()> {
        if self.operation(what, path)? && self.rng.one_in(2) {
            return Err(stopped());
        }
        let kind = match what {
            SYNC | SYNC_DIR => Kind::Sync,
            NEW_FILE => Kind::NewFile,
            NEW_DIR => Kind::NewDir,
            _ => Kind::Change,
        };
        self.faults.meet(kind, path).map_or(Ok(()), Err)
    }

    fn end_of_operation(&self) -> io::Result<()> {
        if self.stopped { Err(stopped()) } else { Ok(()) }
    }

    fn write(&mut self, inode: usize, path: &Path, bytes: &[u8], position: u64) -> io::Result<()> {
        let last = self.operation(1, path)?;
        self.trace.add(position);
        self.trace.add_bytes(bytes);
        let position = position as usize;
        if let Some(Moment { disk, .. }) = self.moments.as_ref().and_then(|moments| moments.last()) {
            let mut state = disk.state();
            let part = state.rng.below(bytes.len() as u64 + 1) as usize;
            state.file(inode).write(&bytes[..part], position);
        }
        let fails = self.faults.meet(Kind::Write, path);
        let len = self.file(inode).bytes.len();
        let is_full = self.faults.is_full(path) && position + bytes.len() > len;
        let fits = self.fits(inode, position + bytes.len());
        let part = if !fits {
            (self.file(inode).used_bytes() + self.free_bytes()).saturating_sub(position)
        } else if is_full {
            let room = len.saturating_sub(position);
            room + self.rng.below((bytes.len() - room) as u64) as usize
        } else if last || fails.is_some() {
            self.rng.below(bytes.len() as u64 + 1) as usize
        } else {
            bytes.len()
        };
        let now = self.now;
        let file = self.file(inode);
        file.write(&bytes[..part], position);
        file.modified = now;
        if last {
            return Err(stopped());
        }
        if is_full || !fits {
            return Err(self.faults.no_room());
        }
        fails.map_or(Ok(()), Err)
    }

    fn sync(&mut self, inode: usize, path: &Path) -> io::Result<()> {
        if let Err(error) = self.whole_operation(SYNC, path) {
            if !self.stopped {
                self.file(inode).written.clear();
                if let Some(lock) = path.ancestors().find_map(|dir| self.find(&dir.join(names::LOCK)).ok()) {
                    resize(&mut self.file(lock).bytes, FAILED_SYNC_LEN);
                }
            }
            return Err(error);
        }
        self.file(inode).sync();
        self.end_of_operation()
    }
}

impl SimFile {
    fn state(&self) -> io::Result<MutexGuard<'_, State>> {
        jobs::pause();
        let state = self.disk.state();
        if state.start != self.start || state.stopped {
            return Err(stopped());
        }
        Ok(state)
    }
}

impl File for SimFile {
    fn read_at(&self, buf: &mut [u8], position: u64) -> io::Result<usize> {
        let mut state = self.state()?;
        if let Some(error) = state.faults.meet(Kind::Read, &self.path) {
            return Err(error);
        }
        let file = state.file(self.inode);
        // A direct read waits for the write-back of dirty pages.
        let bytes = if self.is_direct && file.written.is_empty() { &file.durable } else { &file.bytes };
        let rest = bytes.get(position as usize..).unwrap_or(&[]);
        let len = rest.len().min(buf.len());
        buf[..len].copy_from_slice(&rest[..len]);
        Ok(len)
    }

    fn write_at(&self, bytes: &[u8], position: u64) -> io::Result<()> {
        self.state()?.write(self.inode, &self.path, bytes, position)
    }

    fn sync_data(&self) -> io::Result<()> {
        self.state()?.sync(self.inode, &self.path)
    }

    fn sync_all(&self) -> io::Result<()> {
        self.sync_data()
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        let mut state = self.state()?;
        state.whole_operation(3, &self.path)?;
        let now = state.now;
        let file = state.file(self.inode);
        let len = len as usize;
        if len <= file.bytes.len() {
            file.allocated = 0;
        }
        if len < file.bytes.len() {
            file.truncated_to = Some(file.truncated_to.unwrap_or(len).min(len));
        } else if len > file.bytes.len() {
            file.written.push((file.bytes.len(), len));
        }
        resize(&mut file.bytes, len);
        file.modified = now;
        state.end_of_operation()
    }

    fn len(&self) -> io::Result<u64> {
        let mut state = self.state()?;
        Ok(state.file(self.inode).bytes.len() as u64)
    }

    fn allocate(&self, from: u64, len: u64) -> io::Result<()> {
        let mut state = self.disk.state();
        let end = (from + len) as usize;
        if !state.fits(self.inode, end) {
            return Err(state.faults.no_room());
        }
        let file = state.file(self.inode);
        file.allocated = file.allocated.max(end);
        Ok(())
    }
}

impl Disk for SimDisk {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Box<dyn File>> {
        jobs::pause();
        let mut state = self.state();
        if state.stopped {
            return Err(stopped());
        }
        let inode = match (state.find(path), mode) {
            (Ok(inode), _) if matches!(*state.inodes[inode], Inode::Dir(_)) => {
                return Err(ErrorKind::IsADirectory.into());
            }
            (Ok(inode), OpenMode::Truncate) => {
                state.whole_operation(4, path)?;
                let file = state.file(inode);
                file.bytes.clear();
                file.allocated = 0;
                file.truncated_to = Some(0);
                file.written.clear();
                inode
            }
            (Ok(inode), _) => inode,
            (Err(error), OpenMode::Read | OpenMode::Write) => return Err(error),
            (Err(_), OpenMode::Create | OpenMode::Truncate) => {
                let parent = parent_of(path)?;
                let name = name_of(path)?;
                state.dir(parent)?;
                state.whole_operation(NEW_FILE, path)?;
                if state.faults.is_full(path) && state.rng.one_in(2) {
                    return Err(state.faults.no_room());
                }
                let modified = state.now;
                let inode = state.add(Inode::File(FileNode { modified, ..FileNode::default() }));
                let dir = state.dir(parent)?;
                dir.names.insert(name.clone(), inode);
                dir.pending.push(Change::Link(name, inode));
                inode
            }
        };
        state.end_of_operation()?;
        let start = state.start;
        drop(state);
        Ok(Box::new(SimFile { disk: self.clone(), inode, start, path: path.to_owned(), is_direct: false }))
    }

    fn open_uncached(&self, path: &Path) -> io::Result<Box<dyn File>> {
        jobs::pause();
        let state = self.state();
        if state.stopped {
            return Err(stopped());
        }
        let inode = state.find(path)?;
        let start = state.start;
        Ok(Box::new(SimFile { disk: self.clone(), inode, start, path: path.to_owned(), is_direct: true }))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        jobs::pause();
        let mut state = self.state();
        state.find(from)?;
        state.whole_operation(6, to)?;
        assert_eq!(from.parent(), to.parent(), "renames stay within a directory");
        let old = name_of(from)?;
        let new = name_of(to)?;
        let target = state.find(to).ok();
        if let Some(Inode::Dir(dir)) = target.map(|inode| &*state.inodes[inode])
            && !dir.names.is_empty()
        {
            return Err(io::Error::from_raw_os_error(39));
        }
        let dir = state.dir(parent_of(from)?)?;
        let inode = dir.names.remove(&old).ok_or(ErrorKind::NotFound)?;
        dir.names.insert(new.clone(), inode);
        dir.pending.push(Change::Rename(old, new));
        state.end_of_operation()
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        jobs::pause();
        let mut state = self.state();
        let inode = state.find(path)?;
        if matches!(*state.inodes[inode], Inode::Dir(_)) {
            return Err(ErrorKind::IsADirectory.into());
        }
        state.whole_operation(7, path)?;
        let name = name_of(path)?;
        let dir = state.dir(parent_of(path)?)?;
        dir.names.remove(&name);
        dir.pending.push(Change::Unlink(name));
        state.end_of_operation()
    }

    fn remove_dir_all(&self, path: &Path) -> io::Result<()> {
        let entries = self.list(path)?;
        for entry in entries {
            let below = path.join(&entry.name);
            if entry.is_dir {
                self.remove_dir_all(&below)?;
            } else {
                self.remove_file(&below)?;
            }
        }
        jobs::pause();
        let mut state = self.state();
        state.whole_operation(8, path)?;
        let name = name_of(path)?;
        let dir = state.dir(parent_of(path)?)?;
        dir.names.remove(&name);
        dir.pending.push(Change::Unlink(name));
        state.end_of_operation()
    }

    fn link(&self, from: &Path, to: &Path) -> io::Result<()> {
        jobs::pause();
        let mut state = self.state();
        let inode = state.find(from)?;
        if state.find(to).is_ok() {
            return Err(ErrorKind::AlreadyExists.into());
        }
        state.whole_operation(NEW_FILE, to)?;
        let name = name_of(to)?;
        let dir = state.dir(parent_of(to)?)?;
        dir.names.insert(name.clone(), inode);
        dir.pending.push(Change::Link(name, inode));
        state.end_of_operation()
    }

    fn create_dir(&self, path: &Path) -> io::Result<()> {
        jobs::pause();
        let mut state = self.state();
        state.dir(parent_of(path)?)?;
        if state.find(path).is_ok() {
            return Err(ErrorKind::AlreadyExists.into());
        }
        state.whole_operation(NEW_DIR, path)?;
        let inode = state.add(Inode::Dir(DirNode::default()));
        let name = name_of(path)?;
        let dir = state.dir(parent_of(path)?)?;
        dir.names.insert(name.clone(), inode);
        dir.pending.push(Change::Link(name, inode));
        state.end_of_operation()
    }

    fn list(&self, path: &Path) -> io::Result<Vec<DirEntry>> {
        jobs::pause();
        let mut state = self.state();
        if state.stopped {
            return Err(stopped());
        }
        let names: Vec<(String, usize)> =
            state.dir(path)?.names.iter().map(|(name, inode)| (name.clone(), *inode)).collect();
        let entry = |(name, inode): (String, usize)| match &*state.inodes[inode] {
            Inode::Dir(_) => DirEntry { name, is_dir: true, len: 0, modified: Timestamp(0) },
            Inode::File(file) => {
                DirEntry { name, is_dir: false, len: file.bytes.len() as u64, modified: file.modified }
            }
        };
        Ok(names.into_iter().map(entry).collect())
    }

    fn sync_dir(&self, path: &Path) -> io::Result<()> {
        jobs::pause();
        let mut state = self.state();
        state.dir(path)?;
        state.whole_operation(SYNC_DIR, path)?;
        state.dir(path)?.sync();
        state.end_of_operation()
    }

    fn refill_reserve(&self, _path: &Path) {
        let mut state = self.state();
        if state.capacity_bytes.is_some() {
            state.reserve_bytes = RESERVE_BYTES.min(state.reserve_bytes + state.free_bytes());
        }
    }

    fn use_reserve(
        &self,
        path: &Path,
        usage: ReserveUse,
        write: &dyn Fn() -> io::Result<()>,
    ) -> io::Result<()> {
        let (bytes, floor_bytes) = match usage {
            ReserveUse::Append(bytes) => (bytes as usize, RESERVE_BYTES / 4),
            ReserveUse::Replace(bytes) => (bytes as usize, 0),
        };
        let left_bytes = self.state().reserve_bytes.checked_sub(bytes + (16 << 10));
        self.state().reserve_bytes =
            left_bytes.filter(|left| *left >= floor_bytes).ok_or(ErrorKind::StorageFull)?;
        let result = write();
        self.refill_reserve(path);
        result
    }

    fn space(&self, path: &Path) -> io::Result<DiskSpace> {
        let state = self.state();
        let free_bytes = if state.faults.is_full(path) { 0 } else { state.free_bytes() as u64 };
        Ok(DiskSpace { total_bytes: state.capacity_bytes.unwrap_or(1 << 41) as u64, free_bytes })
    }
}
