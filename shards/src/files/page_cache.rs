//! Asks the kernel whether a range of a file is in the page cache.
//!
//! `cachestat` takes one call, but needs Linux 6.5, finds nothing on an overlay, and counts the pages that
//! the disk is still filling. `mincore` has none of these faults, but takes a mapping.

use crate::sys::file;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Location {
    Cached,
    /// Has the file's length if the range is known to have no page that awaits write-back.
    Disk(Option<u64>),
}

/// When `mincore` decides instead of `cachestat`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Mincore {
    /// Without `cachestat`, nothing counts as cached.
    Never,
    WithoutCachestat,
    UnlessCached,
    Always,
}

/// For `cachestat`, a part of the range beyond the end of the file counts as cached.
pub fn locate(fd: i32, position: u64, len: u64, mincore: Mincore) -> Location {
    let page_size = file::page_size();
    let (begin, size) = whole_pages(position, len, page_size);
    let cached = if mincore == Mincore::Always { None } else { file::cached(fd, begin, size).ok() };
    let is_cached = match cached {
        Some(cached) if cached.all >= size => true,
        Some(cached) if mincore != Mincore::UnlessCached => match size_of_file(fd) {
            Ok(end) if cached.all >= end.next_multiple_of(page_size).saturating_sub(begin) => true,
            end => return Location::Disk(end.ok().filter(|_| cached.unwritten == 0)),
        },
        _ if mincore == Mincore::Never => false,
        // A seccomp filter may refuse both calls. The kernel evicts the oldest pages first.
        _ => file::is_filled(fd, position, len).unwrap_or_else(|_| !file::would_block(fd, position)),
    };
    if is_cached { Location::Cached } else { Location::Disk(None) }
}

fn size_of_file(fd: i32) -> rustix::io::Result<u64> {
    rustix::fs::fstat(file::borrow(&fd)).map(|stat| stat.st_size as u64)
}

/// The start and length of a range in whole pages.
pub fn whole_pages(position: u64, len: u64, page_size: u64) -> (u64, u64) {
    let begin = position - position % page_size;
    (begin, (position + len).next_multiple_of(page_size) - begin)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_range_is_aligned_to_any_page_size() {
        assert_eq!(whole_pages(69_632, 8192, 4096), (69_632, 8192));
        assert_eq!(whole_pages(69_632, 8192, 16_384), (65_536, 16_384));
        assert_eq!(whole_pages(126_976, 8192, 65_536), (65_536, 131_072));
    }
}
