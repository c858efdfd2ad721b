//! A small pass-through FUSE file system that fails on demand.
//!
//! It implements the part of the kernel's protocol (`linux/fuse.h`, 7.31) that a log dir needs, one request
//! at a time. A FUSE node id is the inode number of the backing file, which stays open until the unmount. The
//! kernel handles locks, and other unsupported operations get ENOSYS.

use crate::folder::Folder;
use std::collections::HashMap;
use std::ffi::{CString, OsStr};
use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::os::fd::AsRawFd;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{DirEntryExt, FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

const LOOKUP: u32 = 1;
const FORGET: u32 = 2;
const GETATTR: u32 = 3;
const SETATTR: u32 = 4;
const MKDIR: u32 = 9;
const UNLINK: u32 = 10;
const RMDIR: u32 = 11;
const RENAME: u32 = 12;
const LINK: u32 = 13;
const OPEN: u32 = 14;
const READ: u32 = 15;
const WRITE: u32 = 16;
const STATFS: u32 = 17;
const RELEASE: u32 = 18;
const FSYNC: u32 = 20;
const INIT: u32 = 26;
const OPENDIR: u32 = 27;
const READDIR: u32 = 28;
const RELEASEDIR: u32 = 29;
const FSYNCDIR: u32 = 30;
const CREATE: u32 = 35;
const INTERRUPT: u32 = 36;
const BATCH_FORGET: u32 = 42;

const WRITE_BYTES_MAX: u32 = 128 << 10;

/// The operations that fail with EIO.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Failing {
    Nothing,
    Writes,
    Syncs,
    Everything,
}

/// Unmounted when dropped.
#[derive(Debug)]
pub struct Fuse {
    at: CString,
    failing: Arc<Mutex<Failing>>,
    _folder: Folder,
}

struct Server {
    nodes: HashMap<u64, File>,
    /// The encoded READDIR entries of each open directory, by handle.
    listings: Vec<Vec<Vec<u8>>>,
}

impl Fuse {
    /// Fails without FUSE or without permission to mount.
    pub fn mount(word: &str) -> io::Result<Fuse> {
        let folder = Folder::new(word);
        let at = folder.join("disk");
        let backing = folder.join("behind");
        fs::create_dir(&at).and_then(|()| fs::create_dir(&backing))?;
        let device = File::options().read(true).write(true).open("/dev/fuse")?;
        let root = File::open(backing)?;
        let fd = device.as_raw_fd();
        let owner = root.metadata()?;
        let options =
            CString::new(format!("fd={fd},rootmode=40000,user_id={},group_id={}", owner.uid(), owner.gid()))?;
        let at = CString::new(at.as_os_str().as_bytes())?;
        // SAFETY: the kernel reads four NUL-terminated strings.
        if unsafe {
            libc::mount(c"corelog-test".as_ptr(), at.as_ptr(), c"fuse".as_ptr(), 0, options.as_ptr().cast())
        } != 0
        {
            return Err(io::Error::last_os_error());
        }
        let failing = Arc::new(Mutex::new(Failing::Nothing));
        let fuse = Fuse { at, failing: Arc::clone(&failing), _folder: folder };
        std::thread::spawn(move || {
            Server { nodes: [(1, root)].into(), listings: Vec::new() }.serve(device, &failing)
        });
        Ok(fuse)
    }

    pub fn path(&self) -> &Path {
        Path::new(OsStr::from_bytes(self.at.as_bytes()))
    }

    pub fn fail(&self, what: Failing) {
        *self.failing.lock().expect("the lock is not poisoned") = what;
    }

    /// Makes every operation hang until the result is dropped.
    pub fn hang(&self) -> impl Drop {
        self.failing.lock().expect("the lock is not poisoned")
    }
}

impl Drop for Fuse {
    fn drop(&mut self) {
        // SAFETY: the kernel reads a NUL-terminated string.
        unsafe { libc::umount2(self.at.as_ptr(), libc::MNT_DETACH) };
    }
}

impl Server {
    /// Serves requests until the unmount.
    fn serve(mut self, mut device: File, failing: &Mutex<Failing>) {
        let mut request = vec![0; 2 * WRITE_BYTES_MAX as usize];
        loop {
            let size = match device.read(&mut request) {
                Ok(size) => size,
                Err(error) if matches!(error.raw_os_error(), Some(libc::EINTR | libc::ENOENT)) => continue,
                Err(_) => return,
            };
            let code = u32_at(&request, 4);
            let failing = *failing.lock().expect("the lock is not poisoned");
            let response = match (failing, code) {
                (_, FORGET | BATCH_FORGET | INTERRUPT) => continue,
                (Failing::Writes, WRITE) | (Failing::Syncs, FSYNC | FSYNCDIR) | (Failing::Everything, _) => {
                    Err(io::Error::from_raw_os_error(libc::EIO))
                }
                _ => self.handle(code, u64_at(&request, 16), &request[40..size]),
            };
            let errno = response.as_ref().err().map_or(0, |error| error.raw_os_error().unwrap_or(libc::EIO));
            let body = response.unwrap_or_default();
            let head = fields(&[], &[16 + body.len() as u32, -errno as u32]);
            // The calling process may have been killed.
            let _ = device.write_all(&[&head, &request[8..16], &body].concat());
        }
    }

    fn handle(&mut self, code: u32, node: u64, body: &[u8]) -> io::Result<Vec<u8>> {
        let nothing = |()| Vec::new();
        let file = &self.nodes[&node.max(1)];
        match code {
            INIT => {
                const BIG_WRITES: u32 = 1 << 5;
                Ok(fields(&[], &[7, 31, 0, BIG_WRITES, 0, WRITE_BYTES_MAX, 1, 0, 0, 0, 0, 0, 0, 0, 0, 0]))
            }
            LOOKUP => self.entry(&self.path(node, body)),
            GETATTR | SETATTR => {
                const SIZE: u32 = 1 << 3;
                if code == SETATTR && u32_at(body, 0) & SIZE != 0 {
                    file.set_len(u64_at(body, 16))?;
                }
                Ok([vec![0; 16], attributes(file)?].concat())
            }
            MKDIR => {
                let path = self.path(node, &body[8..]);
                fs::create_dir(&path).and_then(|()| self.entry(&path))
            }
            CREATE => {
                let path = self.path(node, &body[16..]);
                File::create_new(&path)?;
                Ok([self.entry(&path)?, vec![0; 16]].concat())
            }
            LINK => {
                let from = fs::read_link(descriptor(&self.nodes[&u64_at(body, 0)]))?;
                let path = self.path(node, &body[8..]);
                fs::hard_link(from, &path).and_then(|()| self.entry(&path))
            }
            UNLINK => fs::remove_file(self.path(node, body)).map(nothing),
            RMDIR => fs::remove_dir(self.path(node, body)).map(nothing),
            RENAME => {
                let to = body[8..].split(|byte| *byte == 0).nth(1).expect("two names");
                fs::rename(self.path(node, &body[8..]), self.path(u64_at(body, 0), to)).map(nothing)
            }
            OPEN => Ok(vec![0; 16]),
            READ => {
                let mut bytes = vec![0; u32_at(body, 16) as usize];
                let size = file.read_at(&mut bytes, u64_at(body, 8))?;
                bytes.truncate(size);
                Ok(bytes)
            }
            WRITE => {
                file.write_all_at(&body[40..], u64_at(body, 8)).map(|()| fields(&[], &[u32_at(body, 16), 0]))
            }
            STATFS => Ok(fields(&[1 << 20; 5], &[4096, 255, 4096, 0, 0, 0, 0, 0, 0, 0])),
            OPENDIR => {
                let mut listing = Vec::new();
                for (next, entry) in (1..).zip(fs::read_dir(descriptor(file))?.flatten()) {
                    let name = entry.file_name();
                    let mut bytes = fields(&[entry.ino(), next], &[name.len() as u32, 0]);
                    bytes.extend(name.as_bytes());
                    bytes.resize(bytes.len().next_multiple_of(8), 0);
                    listing.push(bytes);
                }
                self.listings.push(listing);
                Ok(fields(&[self.listings.len() as u64 - 1, 0], &[]))
            }
            READDIR => {
                let listing = &self.listings[u64_at(body, 0) as usize];
                Ok(listing.get(u64_at(body, 8) as usize).cloned().unwrap_or_default())
            }
            RELEASE | RELEASEDIR | FSYNC | FSYNCDIR => Ok(Vec::new()),
            _ => Err(io::Error::from_raw_os_error(libc::ENOSYS)),
        }
    }

    /// Resolves the first NUL-terminated name in a directory.
    fn path(&self, dir: u64, names: &[u8]) -> PathBuf {
        let name = names.split(|byte| *byte == 0).next().unwrap_or_default();
        descriptor(&self.nodes[&dir]).join(OsStr::from_bytes(name))
    }

    /// Builds a `fuse_entry_out` with caching disabled.
    fn entry(&mut self, path: &Path) -> io::Result<Vec<u8>> {
        let file = File::options().read(true).write(!path.is_dir()).open(path)?;
        let id = file.metadata()?.ino();
        let attributes = attributes(&file)?;
        self.nodes.insert(id, file);
        Ok([fields(&[id, 0, 0, 0, 0], &[]), attributes].concat())
    }
}

/// A path to an open file that stays valid across renames.
fn descriptor(file: &File) -> PathBuf {
    format!("/proc/self/fd/{}", file.as_raw_fd()).into()
}

/// `fuse_attr`
fn attributes(file: &File) -> io::Result<Vec<u8>> {
    let of = file.metadata()?;
    let time = of.mtime() as u64;
    let narrow = [0, 0, 0, of.mode(), of.nlink() as u32, of.uid(), of.gid(), 0, 4096, 0];
    Ok(fields(&[of.ino(), of.size(), of.blocks(), time, time, time], &narrow))
}

/// Encodes a kernel struct whose 64-bit fields precede its 32-bit fields.
fn fields(wide: &[u64], narrow: &[u32]) -> Vec<u8> {
    wide.iter()
        .flat_map(|field| field.to_ne_bytes())
        .chain(narrow.iter().flat_map(|field| field.to_ne_bytes()))
        .collect()
}

fn u32_at(bytes: &[u8], at: usize) -> u32 {
    u32::from_ne_bytes(*bytes[at..].first_chunk().expect("the kernel sends whole requests"))
}

fn u64_at(bytes: &[u8], at: usize) -> u64 {
    u64::from_ne_bytes(*bytes[at..].first_chunk().expect("the kernel sends whole requests"))
}
