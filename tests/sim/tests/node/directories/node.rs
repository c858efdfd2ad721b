//! Starts a simulated node on an archive of Kafka's log dirs.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use protocol::records::Batches;
use protocol::{Request, Timestamp};
use sim::assemble::Shape;
use sim::disk::SimDisk;
use sim::rig::Rig;
use storage::{Disk, OpenMode};

use super::seen::Peer;
use super::tables::Tables;
use super::tar::{Packed, untar};

/// Listener and identity configs, which the simulator sets itself.
const OWN: [&str; 9] = [
    "advertised.listeners",
    "controller.listener.names",
    "controller.quorum.bootstrap.servers",
    "controller.quorum.voters",
    "inter.broker.listener.name",
    "listener.security.protocol.map",
    "listeners",
    "log.dirs",
    "process.roles",
];

/// Files by path. The first path component is the log dir.
pub type Files = BTreeMap<PathBuf, Packed>;

/// Trailing zeros beyond this are dropped: the index files of a killed node have megabytes of them.
const ZEROS_MAX: usize = 4096;

/// The archives are stored with the tests that need no node.
fn archive(name: &str) -> Vec<u8> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let places = [
        root.join("storage/tests/data").join(name).join("dir.tar.zst"),
        root.join("tests/it/data/directories").join(format!("{name}.tar.zst")),
        root.join("tests/sim/tests/data").join(format!("{name}.tar.zst")),
    ];
    let packed = places.iter().find_map(|path| std::fs::read(path).ok()).expect("part of the repository");
    zstd::decode_all(&packed[..]).expect("a whole archive")
}

fn bytes(packed: &Packed) -> Vec<u8> {
    let end = packed.pieces.iter().map(|(at, piece)| at + piece.len()).max().unwrap_or(0);
    let size = packed.size.min(end + ZEROS_MAX);
    let mut bytes = Packed { size, pieces: packed.pieces.clone() }.bytes();
    let used = bytes.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1);
    bytes.truncate(used + ZEROS_MAX.min(bytes.len() - used));
    bytes
}

/// The files of an archive.
pub fn files(name: &str) -> Files {
    untar(&archive(name))
}

/// Starts a node on the files that Kafka left, at the time of the last record of its metadata log.
pub fn on(files: &Files, tables: &Tables) -> Rig {
    let mut log_dirs: Vec<PathBuf> = files.keys().map(|path| path.components().take(1).collect()).collect();
    log_dirs.dedup();
    let disk = SimDisk::new(7);
    let mut wall = Timestamp(0);
    for (path, packed) in files {
        let place = log_dirs.iter().position(|dir| path.starts_with(dir)).expect("it lies in one of them");
        let inside = path.strip_prefix(&log_dirs[place]).expect("it lies there");
        let path = Path::new(&format!("/d{place}")).join(inside);
        let mut dirs: Vec<&Path> = path.ancestors().skip(1).filter(|dir| dir.parent().is_some()).collect();
        dirs.reverse();
        for dir in dirs {
            // Most directories already exist.
            let _ = disk.create_dir(dir);
        }
        let bytes = bytes(packed);
        if path.starts_with("/d0/__cluster_metadata-0")
            && path.extension().is_some_and(|ending| ending == "log")
        {
            let last = Batches::new(&bytes).map_while(Result::ok).last();
            wall = wall.max(last.map_or(wall, |batch| batch.max_timestamp()));
        }
        let file = disk.open(&path, OpenMode::Create).expect("a sound disk");
        file.write_at(&bytes, 0).expect("a sound disk");
    }
    Rig::on(disk, shape(tables, log_dirs.len()), wall)
}

fn shape(tables: &Tables, dirs: usize) -> Shape {
    let mut shape = Shape { dirs: (0..dirs as u16).collect(), ..Shape::default() };
    for (key, value) in
        tables.get("server.properties").into_iter().flatten().filter_map(|l| l.split_once('='))
    {
        shape.dynamic |= key == "controller.quorum.bootstrap.servers";
        if key == "listeners" {
            // Voters of a dynamic quorum are known by their address.
            let controller = value.rsplit(':').next().expect("a port");
            let all =
                format!("PLAIN://127.0.0.1:9092,CONTROLLER://127.0.0.1:{controller},OTHER://127.0.0.1:9094");
            shape.props.push(("listeners", all));
        } else if !OWN.contains(&key) {
            shape.props.push((key.to_owned().leak(), value.to_owned()));
        }
    }
    shape
}

impl Peer for Rig {
    fn round_trip<'m, Q: Request<'m>>(&mut self, version: i16, request: &Q) -> Q::Response<'static> {
        self.request_and_wait(version, request)
    }
}
