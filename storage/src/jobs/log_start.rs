//! Where a log starts, when `log-start-offset-checkpoint` does not say it any more.
//!
//! `leader-epoch-checkpoint` is cut whenever the log start moves, so its first line says the same. But it also begins late where it was
//! once lost, or where the older records have no epochs, and then nothing may be hidden. So it is believed only where the record in front
//! is of the same epoch: that epoch has begun earlier than its line says.

use std::io::{self, ErrorKind};
use std::path::Path;

use protocol::Offset;

use crate::batch::{HEADER_BYTES, Header};
use crate::epochs::Epochs;
use crate::file::{Disk, OpenMode, read_full};
use crate::names;

/// The start of the log in `dir`, if it is known to lie above the base of its first segment. Reads the headers of one segment at most.
pub fn by_epochs(disk: &dyn Disk, dir: &Path) -> io::Result<Option<Offset>> {
    let epochs = match disk.read_all(&dir.join(names::LEADER_EPOCHS), 64 << 20) {
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::InvalidData) => {
            return Ok(None);
        }
        text => Epochs::decode(&text?).unwrap_or_default(),
    };
    let Some(first) = epochs.entries().first() else { return Ok(None) };
    let bases = disk.list(dir)?.into_iter().filter_map(|entry| names::offset_of(&entry.name, names::LOG));
    let Some(base) = bases.filter(|base| *base < first.start).max() else { return Ok(None) };
    let file = disk.open(&names::segment_path(dir, base, names::LOG), OpenMode::Read)?;
    let (mut bytes, mut position) = ([0; HEADER_BYTES], 0);
    loop {
        let read = read_full(&*file, &mut bytes, position)?;
        match Header::parse(&bytes[..read]) {
            Ok(header) if header.base >= first.start => return Ok(None),
            Ok(header) if header.magic == 2 && header.epoch == first.epoch => return Ok(Some(first.start)),
            Ok(header) => position += u64::from(header.size),
            Err(_) => return Ok(None),
        }
    }
}
