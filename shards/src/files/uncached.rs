//! Blocking direct reads at any position, for scrubbing. They return the disk's bytes, and neither add pages
//! to the page cache nor drop any. Unlike the reads of `direct`, they are made also if the range is cached.

use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::Path;
use std::{fs, io};

use crate::sys;

/// Suits every sector size.
const ALIGNMENT: usize = 4096;
/// A longer read would hold up the disk's other requests.
pub(super) const READ_BYTES_MAX: usize = 128 << 10;

/// `None` if the file system has no direct I/O.
pub(super) fn open(path: &Path) -> io::Result<Option<fs::File>> {
    match fs::OpenOptions::new().read(true).custom_flags(libc::O_DIRECT).open(path) {
        Ok(file) => {
            sys::file::keep_access_time(&file, rustix::fs::OFlags::DIRECT);
            Ok(Some(file))
        }
        Err(error) if error.raw_os_error() == Some(libc::EINVAL) => Ok(None),
        Err(error) => Err(error),
    }
}

pub(super) fn read_at(file: &fs::File, buf: &mut [u8], position: u64) -> io::Result<usize> {
    let skipped = (position % ALIGNMENT as u64) as usize;
    let end = skipped + buf.len().min(READ_BYTES_MAX);
    let size = end.next_multiple_of(ALIGNMENT);
    let mut memory = vec![0_u8; size + ALIGNMENT];
    let start = memory.as_ptr().align_offset(ALIGNMENT);
    let aligned = &mut memory[start..start + size];
    let read = file.read_at(aligned, position - skipped as u64)?;
    let bytes = aligned.get(skipped..read.min(end)).unwrap_or_default();
    buf[..bytes.len()].copy_from_slice(bytes);
    Ok(bytes.len())
}

#[cfg(test)]
mod tests {
    use std::os::fd::AsRawFd;
    use storage::Disk;

    use storage::file::read_full;

    use super::*;
    use crate::files::disk::RealDisk;

    #[test]
    fn uncached_reads_return_any_range_and_leave_the_page_cache_as_it_is() {
        let path = std::env::temp_dir().join(format!("corelog-uncached-{}", std::process::id()));
        let mut bytes = Vec::from_iter((0..300_000_u32).map(|it| (it % 251) as u8));
        fs::write(&path, &bytes).unwrap();
        // The written part is cached, and the sparse rest is not.
        let plain = fs::OpenOptions::new().write(true).open(&path).unwrap();
        bytes.resize(3_000_001, 0);
        plain.set_len(bytes.len() as u64).unwrap();
        let file = RealDisk::default().open_uncached(&path).unwrap();
        let is_direct = open(&path).unwrap().is_some();
        fs::remove_file(&path).unwrap();
        let cached =
            || sys::file::cached(plain.as_raw_fd(), 0, 0).ok().filter(|_| is_direct).map(|it| it.all);
        let before = cached();
        for (position, len) in [(0, 1), (4095, 2), (77, 4_000_000), (3_000_000, 9), (3_000_001, 9)] {
            let mut buffer = vec![1; len];
            let read = read_full(&*file, &mut buffer, position as u64).unwrap();
            assert!(buffer[..read] == bytes[position..bytes.len().min(position + len)], "at {position}");
        }
        assert_eq!(cached(), before);
    }
}
