//! The ioctls of network cards and file systems that the tuning needs.

use super::check;
use std::fs::File;
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::net::UnixDatagram;

/// Holds any of the ethtool structures that consist of 32-bit words. The first word is the command.
pub type EthtoolWords = [u32; 32];

/// Gets or sets a card's channels, rings or coalescing.
pub fn ethtool(card: &str, words: &mut EthtoolWords) -> io::Result<()> {
    const SIOCETHTOOL: u32 = 0x8946;
    // Other commands transfer more than the words hold.
    assert!(matches!(words[0], 0x0e..=0x11 | 0x3c | 0x3d));
    // SAFETY: an all-zero `ifreq` is valid.
    let mut request: libc::ifreq = unsafe { std::mem::zeroed() };
    for (to, from) in request.ifr_name[..libc::IFNAMSIZ - 1].iter_mut().zip(card.bytes()) {
        *to = from as libc::c_char;
    }
    request.ifr_ifru.ifru_data = words.as_mut_ptr().cast();
    let socket = UnixDatagram::unbound()?;
    // SAFETY: `request` and `words` outlive the call, and the command's structure fits into `words`.
    check(unsafe { libc::ioctl(socket.as_raw_fd(), SIOCETHTOOL as _, &raw mut request) })
}

/// Discards the free extents of at least `extent_min` bytes in a range of the file system of `dir`.
pub fn trim(dir: &File, start: u64, length: u64, extent_min: u64) -> io::Result<()> {
    const FITRIM: u32 = 0xc018_5879;
    let mut range = [start, length, extent_min];
    // SAFETY: the kernel reads and writes three 64-bit numbers.
    check(unsafe { libc::ioctl(dir.as_raw_fd(), FITRIM as _, range.as_mut_ptr()) })
}
