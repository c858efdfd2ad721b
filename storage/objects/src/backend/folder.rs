//! A folder as a store: a key is a path below it.
//!
//! Files are written in place, since only the metadata says that a copy is complete.
//!
//! Invariants:
//! - A write returns when the file's content is durable. Its name is durable after [`Folder::sync_names`].
//! - While the root is missing, as when a volume is not mounted, every request fails as unavailable: none
//!   reports a missing object or a deletion.

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::num::NonZeroU64;
use std::os::unix::fs::FileExt;
use std::path::{Path as FilePath, PathBuf};

use bytes::Bytes;
use object_store::path::Path;
use storage::checker::Checker;

use super::{Extent, not_found, too_short};
use crate::audit::Listing;
use crate::buffer::Buffer;
use crate::failure::{Failure, Outcome, blocking};
use crate::slices::slices;

/// How far the kernel reads ahead of a sequential reader.
const READ_AHEAD_BYTES: u64 = 4 << 20;
/// One hint reads at most the device's read-ahead or request size, which may be this small.
const HINT_BYTES: u64 = 128 << 10;

#[derive(Clone)]
pub struct Folder {
    root: PathBuf,
    /// If set, startup creates the root and empty folders are kept, as in `LocalTieredStorage`. Aiven's
    /// plugin does neither.
    keeps_folders: bool,
}

impl Folder {
    pub fn shared_with_kafka(root: PathBuf) -> Self {
        Self { root, keeps_folders: true }
    }

    pub fn existing(root: PathBuf) -> Self {
        Self { root, keeps_folders: false }
    }

    pub fn prepare(&self) -> Result<(), String> {
        let made = if self.keeps_folders { make_folder(&self.root) } else { Ok(()) };
        let listed = made.and_then(|()| fs::read_dir(&self.root));
        listed
            .map(drop)
            .map_err(|error| format!("the remote store's folder {}: {error}", self.root.display()))
    }

    pub(super) async fn get(&self, key: &Path, extent: &Extent) -> Outcome<Buffer> {
        let name = key.clone();
        let extent = extent.clone();
        self.run(key, move |_, path| {
            let file = File::open(path)?;
            let range = match extent.within(&name, file.metadata()?.len()) {
                Ok(range) => range,
                Err(failure) => return Ok(Err(failure)),
            };
            let mut buffer = Buffer::new((range.end - range.start) as usize);
            for slice in slices(buffer.len()) {
                file.read_exact_at(&mut buffer[slice.clone()], range.start + slice.start as u64)?;
            }
            Ok(Ok(buffer))
        })
        .await?
    }

    pub(super) async fn get_checked(
        &self,
        key: &Path,
        mut checker: Checker,
        len: u32,
    ) -> Outcome<(Buffer, u64)> {
        let name = key.clone();
        let start = checker.position();
        self.run(key, move |_, path| {
            let file = File::open(path)?;
            if file.metadata()?.len() < start + u64::from(len) {
                return Ok(Err(too_short(&name)));
            }
            let mut buffer = Buffer::new(len as usize);
            let mut checked = Ok(());
            for slice in slices(buffer.len()) {
                file.read_exact_at(&mut buffer[slice.clone()], start + slice.start as u64)?;
                checked = checked.and_then(|()| checker.take(&buffer[slice]));
            }
            read_ahead(&file, start, len);
            Ok(Ok((buffer, checked.map_or_else(|corrupt| corrupt.position, |()| checker.position()))))
        })
        .await?
    }

    pub(super) async fn size(&self, key: &Path) -> Outcome<u64> {
        self.run(key, |_, path| Ok(fs::metadata(path)?.len())).await
    }

    pub(super) async fn put(&self, key: &Path, pieces: &[Bytes]) -> Outcome<()> {
        let pieces = pieces.to_vec();
        self.run(key, move |folder, path| {
            // A concurrent deletion may have just removed the empty parent folder. That error must be
            // retried, so it is not reported as `NotFound`.
            let create = || {
                fs::metadata(&folder.root)?;
                make_folder(parent(path))?;
                write(&File::create(path)?, 0, &pieces)
            };
            create().map_err(io::Error::other)
        })
        .await
    }

    /// Syncs every folder from the key's up to the root. Another copy or broker may have created one and not
    /// synced it.
    pub(super) async fn sync_names(&self, key: &Path) -> Outcome<()> {
        let depth = key.parts().count();
        self.run(key, move |_, path| {
            path.ancestors().skip(1).take(depth).try_for_each(|it| File::open(it)?.sync_all())
        })
        .await
    }

    pub(super) async fn begin_upload(&self, key: &Path) -> Outcome<String> {
        self.put(key, &[]).await.map(|()| String::new())
    }

    pub(super) async fn put_part(&self, key: &Path, position: u64, pieces: &[Bytes]) -> Outcome<()> {
        let pieces = pieces.to_vec();
        self.run(key, move |_, path| write(&File::options().write(true).open(path)?, position, &pieces)).await
    }

    pub(super) async fn delete(&self, key: &Path) -> Outcome<()> {
        self.run(key, |folder, path| {
            fs::remove_file(path)?;
            File::open(parent(path))?.sync_all()?;
            let mut above =
                path.ancestors().skip(1).take_while(|it| !folder.keeps_folders && *it != folder.root);
            // Removes the parent folders, up to the first that is not empty.
            let _ = above.try_for_each(fs::remove_dir);
            Ok(())
        })
        .await
    }

    pub(super) async fn list(&self, below: &Path) -> Outcome<Listing> {
        self.run(below, |folder, path| {
            fs::metadata(&folder.root)?;
            let mut listing = Listing::new();
            let mut folders = vec![path.to_owned()];
            while let Some(next) = folders.pop() {
                for entry in unless_gone(fs::read_dir(next))?.into_iter().flatten() {
                    let entry = entry?;
                    let (Some(found), path) = (unless_gone(entry.metadata())?, entry.path()) else {
                        continue;
                    };
                    if found.is_dir() {
                        folders.push(path);
                    } else if let Ok(key) = path.strip_prefix(&folder.root) {
                        listing.insert(key.to_string_lossy().into_owned(), found.len());
                    }
                }
            }
            Ok(listing)
        })
        .await
    }

    async fn run<T: Send + 'static>(
        &self,
        key: &Path,
        work: impl FnOnce(&Self, &FilePath) -> io::Result<T> + Send + 'static,
    ) -> Outcome<T> {
        let folder = self.clone();
        let key = key.clone();
        blocking(move || {
            work(&folder, &folder.root.join(key.as_ref())).map_err(|error| match error.kind() {
                // A file name that is too long counts as a missing object, so that a copy that failed for
                // that reason can still be deleted.
                ErrorKind::NotFound | ErrorKind::InvalidFilename if folder.root.is_dir() => not_found(&key),
                _ => Failure::unavailable(format_args!("{}: {error}", folder.root.display())),
            })
        })
        .await
    }
}

/// Moves the kernel's read-ahead on after a read of `len` bytes at `position`. The kernel cannot recognise a
/// sequential reader that opens the file for each read.
fn read_ahead(file: &File, position: u64, len: u32) {
    let len = u64::from(len);
    let start = if position == 0 { len } else { position + READ_AHEAD_BYTES };
    for from in (start..position + len + READ_AHEAD_BYTES).step_by(HINT_BYTES as usize) {
        let _ = rustix::fs::fadvise(file, from, NonZeroU64::new(HINT_BYTES), rustix::fs::Advice::WillNeed);
    }
}

fn write(file: &File, mut position: u64, pieces: &[Bytes]) -> io::Result<()> {
    for piece in pieces {
        for slice in slices(piece.len()) {
            file.write_all_at(&piece[slice.clone()], position + slice.start as u64)?;
        }
        position += piece.len() as u64;
    }
    file.sync_data()
}

/// Also creates the missing parents, durably.
fn make_folder(path: &FilePath) -> io::Result<()> {
    if path.is_dir() || parent(path) == path {
        return Ok(());
    }
    make_folder(parent(path))?;
    match fs::create_dir(path) {
        Err(error) if !path.is_dir() => Err(error),
        _ => File::open(parent(path))?.sync_all(),
    }
}

fn parent(path: &FilePath) -> &FilePath {
    path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(FilePath::new("."))
}

fn unless_gone<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}
