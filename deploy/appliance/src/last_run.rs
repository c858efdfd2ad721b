//! When the broker last ran, by a clock that was not in doubt. Every data disk has it, so that it outlives
//! the boot disk.

use crate::os::{names, read};
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

const FILE: &str = "last-run";

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct LastRun {
    /// Seconds since 1970.
    pub time: u64,
    /// The running time, over all boots, for which the clock has been in doubt. It is at least 1 if the clock
    /// is ahead of `time`, even by too little for a hold.
    pub held_seconds: u64,
    /// Whether a time server has put the clock ahead, and so the hardware clock too. It is stored as a `+`
    /// before `held_seconds`.
    pub is_server_ahead: bool,
}

impl LastRun {
    /// Call it before anything is written to the disks' log directories.
    pub fn read(disks: &[PathBuf]) -> Option<LastRun> {
        let parse = |disk: &PathBuf| {
            let text = read(disk.join(FILE));
            let (time, held) = text.split_once(' ')?;
            let is_server_ahead = held.starts_with('+');
            Some(LastRun { time: time.parse().ok()?, held_seconds: held.parse().ok()?, is_server_ahead })
        };
        // Release 7404ebe6 records nothing. File times are the second choice: a doubtful clock sets them too.
        disks.iter().filter_map(parse).max().or_else(|| {
            let time = disks.iter().filter_map(|disk| last_write(disk)).max()?;
            Some(LastRun { time, ..LastRun::default() })
        })
    }

    /// Overwrites the file in place, which takes one sector and no free space.
    pub fn write(self, disk: &Path) -> io::Result<()> {
        let mut file = File::options().write(true).create(true).truncate(false).open(disk.join(FILE))?;
        let sign = if self.is_server_ahead { '+' } else { '0' };
        file.write_all(format!("{:020} {sign}{:019}\n", self.time, self.held_seconds).as_bytes())?;
        file.sync_all()
    }
}

/// A running node appends to the metadata log, and replaces checkpoints in the log directory.
fn last_write(disk: &Path) -> Option<u64> {
    let metadata = disk.join("metadata/__cluster_metadata-0");
    let segment = names(&metadata).into_iter().rfind(|name| name.ends_with(".log"));
    let path = segment.map_or_else(|| disk.join("log"), |name| metadata.join(name));
    Some(fs::metadata(path).ok()?.modified().ok()?.duration_since(UNIX_EPOCH).ok()?.as_secs())
}

#[cfg(test)]
mod tests {
    use super::*;
    use it::folder::Folder;
    use std::time::Duration;

    #[test]
    fn last_run_time_falls_back_to_the_mtime_of_the_active_metadata_segment() {
        let folder = Folder::new("appliance");
        let disks = [folder.join("a"), folder.join("b")];
        fs::create_dir_all(folder.join("a/metadata/__cluster_metadata-0")).unwrap();
        fs::create_dir(&disks[1]).unwrap();
        folder.file("a/last-run", "\0\0");
        assert_eq!(LastRun::read(&disks), None);
        for (name, time) in [("00.log", 9_000), ("07.log", 500)] {
            let file = File::create(folder.join("a/metadata/__cluster_metadata-0").join(name)).unwrap();
            file.set_modified(UNIX_EPOCH + Duration::from_secs(time)).unwrap();
        }
        assert_eq!(LastRun::read(&disks), Some(LastRun { time: 500, ..LastRun::default() }));
        for (time, is_server_ahead) in [(10_000, true), (400, false)] {
            let record = LastRun { time, held_seconds: 7, is_server_ahead };
            record.write(&disks[1]).unwrap();
            assert_eq!(LastRun::read(&disks), Some(record));
        }
    }
}
