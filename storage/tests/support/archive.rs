//! Directories that Apache Kafka left, unpacked into memory one partition at a time, and the tables that
//! describe their contents.
//!
//! Index files of a killed node are sparse and some megabytes large each, so a whole archive is never
//! unpacked at once.

use std::collections::BTreeMap;
use std::io::Read;
use std::path::{Path, PathBuf};

use protocol::Offset;
use storage::LogConfig;

use super::mem::MemDisk;
use super::tar::{Packed, untar};

pub struct Archive {
    folder: PathBuf,
    files: BTreeMap<PathBuf, Packed>,
}

impl Archive {
    /// Opens an archive from this crate's test data, or from that of the integration tests.
    pub fn open(name: &str) -> Self {
        let crate_dir = Path::new(env!("CARGO_MANIFEST_DIR"));
        let folder = crate_dir.join("tests/data").join(name);
        let of_nodes = crate_dir.join("../tests/it/data/directories").join(format!("{name}.tar.zst"));
        let packed = std::fs::read(folder.join("dir.tar.zst")).or_else(|_| std::fs::read(of_nodes)).unwrap();
        let tar = zstd::decode_all(&packed[..]).unwrap();
        Self { folder, files: untar(&tar) }
    }

    /// All files, with paths that start at their log dir.
    pub fn files(&self) -> impl Iterator<Item = (&Path, &Packed)> {
        self.files.iter().map(|(path, packed)| (path.as_path(), packed))
    }

    /// Directories below `data`.
    pub fn partitions(&self) -> Vec<String> {
        let mut dirs: Vec<String> = self
            .files
            .keys()
            .filter_map(|path| path.strip_prefix("data").ok()?.parent()?.to_str().map(str::to_owned))
            .filter(|dir| !dir.is_empty())
            .collect();
        dirs.dedup();
        dirs
    }

    /// A disk with the files of `data` itself and of one partition, under `/data`.
    pub fn disk(&self, partition: &str) -> MemDisk {
        let disk = MemDisk::default();
        for (path, packed) in &self.files {
            let inside = path.strip_prefix("data").unwrap();
            let parent = inside.parent().unwrap();
            if parent == Path::new("") || parent == Path::new(partition) {
                disk.put(&Path::new("/data").join(inside), packed.bytes());
            }
        }
        disk
    }

    /// The rows of a table without its heading; a missing table has none.
    pub fn table(&self, name: &str) -> Vec<Vec<String>> {
        let path = self.folder.join(name);
        let mut text = String::new();
        if path.exists() {
            text = std::fs::read_to_string(path).unwrap();
        } else if let Ok(packed) = std::fs::File::open(self.folder.join(format!("{name}.gz"))) {
            flate2::read::GzDecoder::new(packed).read_to_string(&mut text).unwrap();
        }
        text.lines().skip(1).map(|line| line.split('\t').map(str::to_owned).collect()).collect()
    }

    /// The first and last offset of each batch by partition, as Kafka's tool prints them.
    pub fn batches(&self) -> BTreeMap<String, Vec<(i64, i64)>> {
        let mut batches: BTreeMap<String, Vec<(i64, i64)>> = BTreeMap::new();
        for row in self.table("batches.tsv") {
            let mut parts = row[0].split('/');
            let (Some("data"), Some(dir), Some(file)) = (parts.next(), parts.next(), parts.next()) else {
                continue;
            };
            if file.ends_with(".log") {
                batches
                    .entry(dir.to_owned())
                    .or_default()
                    .push((row[1].parse().unwrap(), row[2].parse().unwrap()));
            }
        }
        for list in batches.values_mut() {
            list.sort_unstable();
        }
        batches
    }

    /// The settings a partition's log had, as far as its layout depends on them.
    pub fn config(&self, partition: &str) -> LogConfig {
        let topic = partition.rsplit_once('-').unwrap().0;
        // Matches the recorded nodes' config. The corrupted archives have old timestamps, which would expire
        // their producers.
        let producer_expiration_ms =
            if self.folder.to_str().unwrap().contains("damaged") { i64::MAX } else { 2_147_483_647 };
        let mut config = LogConfig { producer_expiration_ms, ..LogConfig::default() };
        for row in self.table("topics.tsv").iter().filter(|row| row[0] == topic) {
            for setting in row[4].split(';') {
                match setting.split_once('=') {
                    Some(("index.interval.bytes", value)) => {
                        config.index_interval_bytes = value.parse().unwrap()
                    }
                    Some(("segment.bytes", value)) => config.segment_bytes = value.parse().unwrap(),
                    Some(("segment.ms", value)) => config.segment_ms = value.parse().unwrap(),
                    Some(("cleanup.policy", value)) => {
                        config.has_gaps = value.contains("compact");
                        config.delete = value.contains("delete");
                    }
                    _ => {}
                }
            }
        }
        config
    }

    /// A partition's offset in one of the four checkpoint files.
    pub fn checkpoint(&self, file: &str, partition: &str) -> Option<Offset> {
        let packed = self.files.get(&Path::new("data").join(file))?;
        let text: Vec<u8> = packed.pieces.iter().flat_map(|(_, piece)| piece.clone()).collect();
        let offsets = storage::checkpoint::decode_offsets(&text).ok()?;
        let found = offsets.iter().find(|entry| format!("{}-{}", entry.topic, entry.partition) == partition);
        found.map(|entry| entry.offset)
    }
}
