//! Bulk creation of partitions, and crashes during it.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU32, Ordering};

use crate::support::mem::MemDisk;
use crate::support::{list, options};
use protocol::{LeaderEpoch, Offset, Rng, Uuid};
use storage::file::DirEntry;
use storage::jobs::create::{self, NewPartition, create_partitions};
use storage::jobs::{dir, open};
use storage::{Disk, DiskSpace, File, LogConfig, OpenMode};

const ROOT: &str = "/data";

fn partitions(count: i32) -> Vec<NewPartition> {
    let of = |topic: u8, number| NewPartition {
        path: PathBuf::from(format!("{ROOT}/t{topic}-{number}")),
        topic_id: Uuid([topic; 16]),
        epoch: Some(LeaderEpoch(0)),
    };
    (0..count).map(|number| of(1, number)).chain((0..count).map(|number| of(2, number))).collect()
}

fn disk() -> MemDisk {
    let disk = MemDisk::default();
    disk.create_dir(Path::new(ROOT)).unwrap();
    disk
}

#[test]
fn partitions_of_a_topic_share_identical_files() {
    let disk = disk();
    let new = partitions(100);
    let taken = Path::new("/data/t1-7/something");
    disk.put(taken, b"of another topic".to_vec());
    let before = disk.operations();
    let created = create_partitions(&disk, Path::new(ROOT), &new);
    assert!(disk.operations() - before < 5 * 200, "no partition costs a sync");
    for (partition, created) in new.iter().zip(created) {
        if taken.starts_with(&partition.path) {
            assert!(create::is_already_exists(&created.unwrap_err()));
            assert_eq!(list(&disk, &partition.path).len(), 1);
            continue;
        }
        created.unwrap();
        let files =
            [("00000000000000000000.log", 0), ("leader-epoch-checkpoint", 8), ("partition.metadata", 43)];
        assert_eq!(list(&disk, &partition.path), files.map(|(name, len)| (name.to_owned(), len)));
        assert_eq!(dir::topic_of(&disk, &partition.path).unwrap(), Some(partition.topic_id));
    }
}

#[test]
fn leaders_and_followers_of_a_topic_cost_one_more_file() {
    let operations = |epoch_of: fn(usize) -> Option<LeaderEpoch>| {
        let disk = disk();
        let mut new = partitions(50);
        new.iter_mut().enumerate().for_each(|(index, partition)| partition.epoch = epoch_of(index));
        assert!(create_partitions(&disk, Path::new(ROOT), &new).iter().all(Result::is_ok));
        for partition in &new {
            let text = disk.read_all(&partition.path.join("leader-epoch-checkpoint"), 99).unwrap();
            assert_eq!(text, if partition.epoch.is_some() { &b"0\n1\n0 0\n"[..] } else { b"0\n0\n" });
        }
        disk.operations()
    };
    let mixed = operations(|index| (index % 3 == 0).then_some(LeaderEpoch(0)));
    assert!(mixed <= operations(|_| None) + 5, "{mixed} operations");
}

#[test]
fn a_crash_during_creation_leaves_no_partial_file() {
    let mut rng = Rng::new(1);
    for stop in 0..60 {
        let disk = disk();
        let new = partitions(3);
        disk.sync_dir(Path::new(ROOT)).unwrap();
        disk.stop_after(stop);
        let created = create_partitions(&disk, Path::new(ROOT), &new);
        if rng.one_in(2) {
            disk.crash(&mut rng);
        } else {
            disk.kill();
        }
        for (partition, created) in new.iter().zip(created) {
            let name = partition.path.join("partition.metadata");
            let stored =
                disk.open(&name, OpenMode::Read).is_ok().then(|| dir::topic_of(&disk, &partition.path));
            if let Some(stored) = stored {
                assert_eq!(stored.unwrap(), Some(partition.topic_id), "stop {stop}");
            }
            if created.is_ok() {
                assert!(
                    disk.open(&name, OpenMode::Read).is_ok(),
                    "stop {stop}: a created partition is durable"
                );
            }
            if disk.create_dir(&partition.path).is_ok() {
                continue;
            }
            let rules = options(&LogConfig::default(), false, Offset(0));
            let (loaded, _) = open::open_log(&disk, &partition.path, &rules).unwrap();
            assert_eq!(loaded.end, Offset(0));
        }
    }
}

/// A disk that fails with EMFILE after a given number of opens.
struct Starved<'d>(&'d MemDisk, AtomicU32);

const EMFILE: i32 = 24;

fn starved<T>() -> io::Result<T> {
    Err(io::Error::from_raw_os_error(EMFILE))
}

impl Disk for Starved<'_> {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Box<dyn File>> {
        let left = self.1.load(Ordering::Relaxed);
        self.1.store(left.saturating_sub(1), Ordering::Relaxed);
        if left > 0 { self.0.open(path, mode) } else { starved() }
    }
    fn list(&self, _: &Path) -> io::Result<Vec<DirEntry>> {
        starved()
    }
    fn sync_dir(&self, _: &Path) -> io::Result<()> {
        starved()
    }
    fn remove_dir_all(&self, path: &Path) -> io::Result<()> {
        if list(self.0, path).is_empty() { self.0.remove_dir_all(path) } else { starved() }
    }
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.0.rename(from, to)
    }
    fn remove_file(&self, path: &Path) -> io::Result<()> {
        self.0.remove_file(path)
    }
    fn create_dir(&self, path: &Path) -> io::Result<()> {
        self.0.create_dir(path)
    }
    fn link(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.0.link(from, to)
    }
    fn space(&self, path: &Path) -> io::Result<DiskSpace> {
        self.0.space(path)
    }
}

/// A retry would mistake a leftover directory for another topic's, and wait for its deletion.
#[test]
fn creation_without_descriptors_leaves_no_directory() {
    for opened in 0..8 {
        let disk = disk();
        let new = partitions(2);
        for created in create_partitions(&Starved(&disk, opened.into()), Path::new(ROOT), &new) {
            assert_eq!(created.unwrap_err().raw_os_error(), Some(EMFILE), "{opened} files opened");
        }
        let created = create_partitions(&disk, Path::new(ROOT), &new);
        assert!(created.iter().all(Result::is_ok), "{opened} files opened: {created:?}");
    }
}
