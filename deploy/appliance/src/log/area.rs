//! The place of the saved log: the last 512 KiB of the partition for GRUB's BIOS code, which every release
//! has left unused. It needs no file system, so a write endangers none.
//!
//! Four slots are written in turn. Each has the line `corelog-log SEQUENCE SIZE SHA-256`, and then the text.
//!
//! Invariant: the newest valid slot is never overwritten, so a torn write loses only itself.

use std::fs::File;
use std::io::{self, Seek, SeekFrom};
use std::os::unix::fs::FileExt;
use std::path::PathBuf;

pub const TEXT_BYTES_MAX: usize = SLOT_BYTES - 128;
const SLOT_BYTES: usize = 128 << 10;
const SLOTS_COUNT: u64 = 4;
const SIZE_BYTES: u64 = SLOTS_COUNT * SLOT_BYTES as u64;
/// `build` keeps GRUB's code within this size.
const GRUB_BYTES_MAX: u64 = 256 << 10;
const MAGIC: &str = "corelog-log";

pub struct Area {
    path: PathBuf,
    start: u64,
    /// That of the next write.
    sequence: u64,
}

impl Area {
    /// Also returns the newest text.
    pub fn open(path: PathBuf) -> io::Result<(Area, Option<String>)> {
        let mut file = File::open(&path)?;
        let start = file.seek(SeekFrom::End(0))?.saturating_sub(SIZE_BYTES);
        if !(GRUB_BYTES_MAX..SIZE_BYTES).contains(&start) {
            return Err(io::Error::other("the partition does not have the size of the image's"));
        }
        let mut bytes = vec![0; SLOT_BYTES];
        // A write may mend a sector that cannot be read.
        let read = |slot: u64| {
            file.read_exact_at(&mut bytes, start + slot * SLOT_BYTES as u64).ok()?;
            parse(&bytes)
        };
        let (last, text) = (0..SLOTS_COUNT).filter_map(read).max().unzip();
        Ok((Area { path, start, sequence: last.map_or(0, |last| last.wrapping_add(1)) }, text))
    }

    pub fn write(&mut self, text: &str) -> io::Result<()> {
        let text = &text[..text.floor_char_boundary(TEXT_BYTES_MAX)];
        let slot =
            format!("{MAGIC} {} {} {}\n{text}", self.sequence, text.len(), checksum(self.sequence, text));
        let file = File::options().write(true).open(&self.path)?;
        file.write_all_at(slot.as_bytes(), self.start + self.sequence % SLOTS_COUNT * SLOT_BYTES as u64)?;
        file.sync_data()?;
        self.sequence = self.sequence.wrapping_add(1);
        Ok(())
    }
}

fn checksum(sequence: u64, text: &str) -> String {
    fleet::id_of(format!("{sequence} {text}").as_bytes())
}

fn parse(slot: &[u8]) -> Option<(u64, String)> {
    let (head, rest) = slot.split_at(slot.iter().position(|byte| *byte == b'\n')?);
    let [MAGIC, sequence, size, sum] = str::from_utf8(head).ok()?.split(' ').collect::<Vec<_>>()[..] else {
        return None;
    };
    let sequence: u64 = sequence.parse().ok()?;
    let size: usize = size.parse().ok()?;
    let text = str::from_utf8(rest[1..].get(..size)?).ok()?;
    (checksum(sequence, text) == sum).then(|| (sequence, text.into()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use it::folder::Folder;

    #[test]
    fn torn_write_leaves_the_text_before_it_and_grub_is_untouched() {
        const PARTITION_BYTES: usize = 2014 * 512;
        let folder = Folder::new("appliance");
        let path = folder.file("bios", &"g".repeat(PARTITION_BYTES));
        let newest = || Area::open(path.clone()).unwrap().1;
        assert_eq!(newest(), None);
        for boot in 0..4 {
            let mut area = Area::open(path.clone()).unwrap().0;
            area.write(&"€".repeat(SLOT_BYTES)).unwrap();
            area.write(&format!("boot {boot}")).unwrap();
            assert_eq!(newest().unwrap(), format!("boot {boot}"));
        }
        Area::open(path.clone()).unwrap().0.write("torn").unwrap();
        let mut bytes = std::fs::read(&path).unwrap();
        let (grub, area) = bytes.split_at_mut(PARTITION_BYTES - SIZE_BYTES as usize);
        assert!(grub.iter().all(|byte| *byte == b'g') && area.len() == SIZE_BYTES as usize);
        let at = area.windows(4).position(|it| it == b"torn").unwrap();
        area[at] = b'w';
        std::fs::write(&path, &bytes).unwrap();
        assert_eq!((newest().unwrap().as_str(), bytes.len()), ("boot 3", PARTITION_BYTES));
        assert!(Area::open(folder.file("small", "")).is_err());
    }
}
