//! Writes a log with transactions from a short script, damages it, and recovers it.

use std::path::{Path, PathBuf};

use protocol::Offset;
use storage::batch::Header;
use storage::jobs::open::{OpenRules, open_log};
use storage::producers::Origin;
use storage::{Log, LogConfig, names};

use crate::support::mem::MemDisk;
use crate::support::{batch, fresh, log_of, now, options, perform};
use crate::transactions::{append, data, marker};

pub const DIR: &str = "/data/t-0";

/// `d1`, `c1` and `a1` are a record, a commit and an abort of producer 1. `p` is a plain record; `|` rolls.
pub fn write(log: &mut Log, disk: &MemDisk, script: &str) {
    for word in script.split(' ') {
        let batch = match word.as_bytes() {
            b"|" => {
                assert!(log.roll(now(1_000_000)));
                perform(log, disk).unwrap();
                continue;
            }
            [b'd', id] => data(i64::from(id - b'0'), 0, 0, 1, true),
            [kind, id] => marker(i64::from(id - b'0'), 0, *kind == b'c'),
            _ => batch(1, 5, 900_000),
        };
        append(log, disk, Origin::Coordinator, batch).unwrap();
    }
}

pub fn written(script: &str) -> MemDisk {
    let disk = MemDisk::default();
    write(&mut fresh(&disk, &LogConfig::default()), &disk, script);
    disk
}

pub fn path(base: i64, suffix: &str) -> PathBuf {
    names::segment_path(Path::new(DIR), Offset(base), suffix)
}

/// Corrupts the second batch of a segment, and returns it as it was.
pub fn rot(disk: &MemDisk, base: i64) -> Vec<u8> {
    let mut bytes = disk.files()[&path(base, names::LOG)].clone();
    let from = Header::parse(&bytes).unwrap().size as usize;
    let end = from + Header::parse(&bytes[from..]).unwrap().size as usize;
    let intact = bytes[from..end].to_vec();
    bytes[end - 1] ^= 1;
    disk.put(&path(base, names::LOG), bytes);
    intact
}

/// Opens the log after a kill, and recovers all of its segments.
pub fn recover(disk: &MemDisk) -> Log {
    let config = LogConfig::default();
    let rules = OpenRules { holes_above_recovery_point: true, ..options(&config, false, Offset(0)) };
    let mut log = log_of(open_log(disk, Path::new(DIR), &rules).unwrap().0, &config);
    log.on_high_watermark(log.end());
    log
}
