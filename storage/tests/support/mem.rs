//! An in-memory disk that can lose unsynced data, fail, and stop at any file operation.
//!
//! Each file has its current and its synced bytes. Directory changes since the last directory sync are
//! journaled. A crash keeps the synced bytes and a random part of the later writes, possibly torn. It keeps a
//! prefix of the directory changes, as a journaling filesystem does, or optionally any subset.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use protocol::{Rng, Timestamp};
use storage::file::{DirEntry, Disk, DiskSpace, File, OpenMode, ReserveUse};

#[derive(Clone, Default)]
struct Inode {
    bytes: Vec<u8>,
    synced: Vec<u8>,
}

enum Change {
    Put(PathBuf, Arc<Mutex<Inode>>),
    Rename(PathBuf, PathBuf),
    Remove(PathBuf),
}

#[derive(Default)]
struct State {
    names: BTreeMap<PathBuf, Arc<Mutex<Inode>>>,
    durable_names: BTreeMap<PathBuf, Arc<Mutex<Inode>>>,
    journal: Vec<Change>,
    dirs: std::collections::BTreeSet<PathBuf>,
    operations: u64,
    read_pages: u64,
    stop_after: Option<u64>,
    fail_writes: bool,
    removals_need_reserve: bool,
    needs_reserve: Option<PathBuf>,
    loses_any_name: bool,
}

#[derive(Clone, Default)]
pub struct MemDisk(Arc<Mutex<State>>);

struct MemFile {
    disk: MemDisk,
    node: Arc<Mutex<Inode>>,
}

impl MemDisk {
    /// Every operation beyond the `count`th from now on fails, as if the machine had stopped.
    pub fn stop_after(&self, count: u64) {
        let mut state = self.0.lock().unwrap();
        state.stop_after = Some(state.operations + count);
    }

    pub fn operations(&self) -> u64 {
        self.0.lock().unwrap().operations
    }

    /// Pages of 4 KiB read so far, at least one per read.
    pub fn read_pages(&self) -> u64 {
        self.0.lock().unwrap().read_pages
    }

    /// Writes fail half-way from now on.
    pub fn fail_writes(&self, fail: bool) {
        self.0.lock().unwrap().fail_writes = fail;
    }

    /// Files can be removed only with the reserve from now on, as on a full copy-on-write file system.
    pub fn require_reserve_for_removals(&self) {
        self.0.lock().unwrap().removals_need_reserve = true;
    }

    /// Opening this file fails as on a full disk, until the reserve is used.
    pub fn require_reserve_for(&self, path: &Path) {
        self.0.lock().unwrap().needs_reserve = Some(path.to_owned());
    }

    /// Sets whether a power loss keeps a prefix of the directory changes, or any subset.
    pub fn keep_names_in_order(&self, in_order: bool) {
        self.0.lock().unwrap().loses_any_name = !in_order;
    }

    /// The process is killed: everything written stays.
    pub fn kill(&self) {
        self.0.lock().unwrap().stop_after = None;
    }

    /// The machine loses power.
    pub fn crash(&self, rng: &mut Rng) {
        let mut state = self.0.lock().unwrap();
        state.stop_after = None;
        let mut journal = std::mem::take(&mut state.journal);
        if state.loses_any_name {
            journal.retain(|_| rng.one_in(2));
        } else {
            journal.truncate(rng.below(journal.len() as u64 + 1) as usize);
        }
        apply(&mut state.durable_names, journal);
        let names = std::mem::take(&mut state.durable_names);
        let mut fresh = BTreeMap::new();
        for (path, node) in names {
            let node = node.lock().unwrap();
            let mut bytes = node.synced.clone();
            // Later writes reach the disk in pages, in any order.
            let longer = rng.below(3);
            if longer > 0 {
                let len = if longer == 1 {
                    node.bytes.len()
                } else {
                    rng.below(node.bytes.len() as u64 + 1) as usize
                };
                bytes.resize(len.max(bytes.len().min(node.bytes.len())), 0);
                let all = rng.one_in(2);
                for (page, chunk) in bytes.chunks_mut(512).enumerate() {
                    if all || rng.one_in(2) {
                        let from = page * 512;
                        let source = &node.bytes
                            [from.min(node.bytes.len())..(from + chunk.len()).min(node.bytes.len())];
                        chunk[..source.len()].copy_from_slice(source);
                    }
                }
            }
            fresh.insert(path, Arc::new(Mutex::new(Inode { synced: bytes.clone(), bytes })));
        }
        state.names = fresh.clone();
        state.durable_names = fresh;
    }

    /// Files by path, as readers see them.
    pub fn files(&self) -> BTreeMap<PathBuf, Vec<u8>> {
        let state = self.0.lock().unwrap();
        state.names.iter().map(|(path, node)| (path.clone(), node.lock().unwrap().bytes.clone())).collect()
    }

    /// How many bytes of a file are durable.
    pub fn synced_len(&self, path: &Path) -> usize {
        let state = self.0.lock().unwrap();
        state.names.get(path).map_or(0, |node| node.lock().unwrap().synced.len())
    }

    /// Creates a durable file.
    pub fn put(&self, path: &Path, bytes: Vec<u8>) {
        let node = Arc::new(Mutex::new(Inode { synced: bytes.clone(), bytes }));
        let mut state = self.0.lock().unwrap();
        state.names.insert(path.to_owned(), node.clone());
        state.durable_names.insert(path.to_owned(), node);
        let mut dir = path.parent();
        while let Some(path) = dir {
            state.dirs.insert(path.to_owned());
            dir = path.parent();
        }
    }

    fn operation(&self) -> io::Result<std::sync::MutexGuard<'_, State>> {
        let mut state = self.0.lock().unwrap();
        state.operations += 1;
        if state.stop_after.is_some_and(|stop| state.operations > stop) {
            return Err(io::Error::other("the machine has stopped"));
        }
        Ok(state)
    }
}

fn apply(names: &mut BTreeMap<PathBuf, Arc<Mutex<Inode>>>, journal: Vec<Change>) {
    for change in journal {
        match change {
            Change::Put(path, node) => {
                names.insert(path, node);
            }
            Change::Rename(from, to) => {
                if let Some(node) = names.remove(&from) {
                    names.insert(to, node);
                }
            }
            Change::Remove(path) => {
                names.remove(&path);
            }
        }
    }
}

impl File for MemFile {
    fn read_at(&self, buf: &mut [u8], position: u64) -> io::Result<usize> {
        self.disk.0.lock().unwrap().read_pages += (buf.len() as u64).div_ceil(4096).max(1);
        let node = self.node.lock().unwrap();
        let rest = node.bytes.get(position as usize..).unwrap_or(&[]);
        let len = rest.len().min(buf.len());
        buf[..len].copy_from_slice(&rest[..len]);
        Ok(len)
    }

    fn write_at(&self, bytes: &[u8], position: u64) -> io::Result<()> {
        let fail = self.disk.operation()?.fail_writes;
        let bytes = if fail { &bytes[..bytes.len() / 2] } else { bytes };
        let mut node = self.node.lock().unwrap();
        let end = position as usize + bytes.len();
        if node.bytes.len() < end {
            node.bytes.resize(end, 0);
        }
        node.bytes[position as usize..end].copy_from_slice(bytes);
        if fail { Err(ErrorKind::StorageFull.into()) } else { Ok(()) }
    }

    fn sync_data(&self) -> io::Result<()> {
        drop(self.disk.operation()?);
        let mut node = self.node.lock().unwrap();
        node.synced = node.bytes.clone();
        Ok(())
    }

    fn sync_all(&self) -> io::Result<()> {
        self.sync_data()
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        drop(self.disk.operation()?);
        self.node.lock().unwrap().bytes.resize(len as usize, 0);
        Ok(())
    }

    fn len(&self) -> io::Result<u64> {
        Ok(self.node.lock().unwrap().bytes.len() as u64)
    }

    fn allocate(&self, _from: u64, _len: u64) -> io::Result<()> {
        Ok(())
    }
}

impl Disk for MemDisk {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Box<dyn File>> {
        let mut state = self.operation()?;
        if state.needs_reserve.as_deref() == Some(path) {
            return Err(ErrorKind::StorageFull.into());
        }
        let node = match (state.names.get(path), mode) {
            (Some(node), _) => node.clone(),
            (None, OpenMode::Read | OpenMode::Write) => return Err(ErrorKind::NotFound.into()),
            (None, OpenMode::Create | OpenMode::Truncate) => {
                if !path.parent().is_some_and(|dir| state.dirs.contains(dir)) {
                    return Err(ErrorKind::NotFound.into());
                }
                let node = Arc::<Mutex<Inode>>::default();
                state.names.insert(path.to_owned(), node.clone());
                state.journal.push(Change::Put(path.to_owned(), node.clone()));
                node
            }
        };
        if mode == OpenMode::Truncate {
            node.lock().unwrap().bytes.clear();
        }
        Ok(Box::new(MemFile { disk: self.clone(), node }))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let mut state = self.operation()?;
        if state.dirs.remove(from) {
            state.dirs.insert(to.to_owned());
            let inside: Vec<PathBuf> =
                state.names.keys().filter(|name| name.starts_with(from)).cloned().collect();
            for name in inside {
                let renamed = to.join(name.strip_prefix(from).unwrap());
                let node = state.names.remove(&name).unwrap();
                state.names.insert(renamed.clone(), node);
                state.journal.push(Change::Rename(name, renamed));
            }
            return Ok(());
        }
        let node = state.names.remove(from).ok_or(ErrorKind::NotFound)?;
        state.names.insert(to.to_owned(), node);
        state.journal.push(Change::Rename(from.to_owned(), to.to_owned()));
        Ok(())
    }

    fn use_reserve(&self, _: &Path, _: ReserveUse, write: &dyn Fn() -> io::Result<()>) -> io::Result<()> {
        if self.0.lock().unwrap().needs_reserve.take().is_some() {
            return write();
        }
        if !std::mem::take(&mut self.0.lock().unwrap().removals_need_reserve) {
            return Err(ErrorKind::StorageFull.into());
        }
        let result = write();
        self.require_reserve_for_removals();
        result
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        let mut state = self.operation()?;
        if state.removals_need_reserve {
            return Err(ErrorKind::StorageFull.into());
        }
        state.names.remove(path).ok_or(ErrorKind::NotFound)?;
        state.journal.push(Change::Remove(path.to_owned()));
        Ok(())
    }

    fn remove_dir_all(&self, path: &Path) -> io::Result<()> {
        let mut state = self.operation()?;
        if !state.dirs.remove(path) {
            return Err(ErrorKind::NotFound.into());
        }
        state.names.retain(|name, _| !name.starts_with(path));
        Ok(())
    }

    fn link(&self, from: &Path, to: &Path) -> io::Result<()> {
        let mut state = self.operation()?;
        if state.names.contains_key(to) {
            return Err(ErrorKind::AlreadyExists.into());
        }
        let node = state.names.get(from).ok_or(ErrorKind::NotFound)?.clone();
        state.names.insert(to.to_owned(), node.clone());
        state.journal.push(Change::Put(to.to_owned(), node));
        Ok(())
    }

    /// Also creates the parent directories.
    fn create_dir(&self, path: &Path) -> io::Result<()> {
        let mut state = self.operation()?;
        if state.dirs.contains(path) {
            return Err(ErrorKind::AlreadyExists.into());
        }
        let mut dir = Some(path);
        while let Some(path) = dir {
            state.dirs.insert(path.to_owned());
            dir = path.parent();
        }
        Ok(())
    }

    fn list(&self, path: &Path) -> io::Result<Vec<DirEntry>> {
        let state = self.operation()?;
        let name = |path: &Path| path.file_name().unwrap().to_str().unwrap().to_owned();
        let mut entries: Vec<DirEntry> = state
            .names
            .iter()
            .filter(|(name, _)| name.parent() == Some(path))
            .map(|(path, node)| DirEntry {
                name: name(path),
                is_dir: false,
                len: node.lock().unwrap().bytes.len() as u64,
                modified: Timestamp(1000),
            })
            .collect();
        let dirs = state.dirs.iter().filter(|dir| dir.parent() == Some(path));
        entries.extend(dirs.map(|dir| DirEntry {
            name: name(dir),
            is_dir: true,
            len: 0,
            modified: Timestamp(0),
        }));
        entries.sort_by(|a, b| a.name.cmp(&b.name));
        Ok(entries)
    }

    fn sync_dir(&self, path: &Path) -> io::Result<()> {
        let mut state = self.operation()?;
        let state = &mut *state;
        let _ = path;
        let journal = std::mem::take(&mut state.journal);
        apply(&mut state.durable_names, journal);
        Ok(())
    }

    fn space(&self, _path: &Path) -> io::Result<DiskSpace> {
        Ok(DiskSpace { total_bytes: 1 << 41, free_bytes: 1 << 40 })
    }
}
