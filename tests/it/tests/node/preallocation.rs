//! With `preallocate=true`, space is reserved beyond the end of the active segment, and freed by shutdown,
//! recovery and a roll. The tests are skipped, with a message, if the file system cannot preallocate or does
//! so speculatively.

use client::Connection;
use it::folder::Folder;
use it::node::Node;
use protocol::records::BatchBuilder;
use protocol::{Offset, Timestamp};
use std::fs::File;
use std::io::Write;
use std::os::fd::AsRawFd;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

const NOT_LEADER: i16 = 6;

/// Allows for the file system's block rounding and metadata.
const ROUNDING: u64 = 128 << 10;

fn connect(node: &Node) -> Connection {
    Connection::connect(node.address(), "space", Duration::from_secs(20)).expect("the node serves")
}

/// Segments roll after an hour of record time.
const TOPIC: &[(&str, &str)] = &[("segment.ms", "3600000"), ("retention.ms", "-1")];

/// Produces `count` batches of 100 kB, with timestamps in this `hour`.
fn write(connection: &mut Connection, count: usize, hour: i64) {
    let mut builder = BatchBuilder::new(Offset(0));
    builder.append(Timestamp(1_700_000_000_000 + hour * 3_600_000), None, Some(&[b'.'; 100_000]), []);
    let batch = builder.finish();
    let end = Instant::now() + Duration::from_secs(30);
    for _ in 0..count {
        while let Err(error) = connection.produce("t", 0, &batch, &Default::default()) {
            // The log is still being opened.
            assert!(error.code() == Some(NOT_LEADER) && Instant::now() < end, "{error}");
            std::thread::sleep(Duration::from_millis(10));
        }
    }
}

/// Bytes allocated beyond the end of a file.
fn kept(path: &Path) -> u64 {
    let meta = std::fs::metadata(path).expect("the segment is there");
    (meta.blocks() * 512).saturating_sub(meta.len())
}

fn logs(node: &Node) -> Vec<PathBuf> {
    let list = std::fs::read_dir(node.data().join("t-0")).expect("the partition is there");
    let mut logs: Vec<PathBuf> = list.map(|entry| entry.expect("an entry").path()).collect();
    logs.retain(|path| path.extension().is_some_and(|e| e == "log"));
    logs.sort();
    logs
}

const PREALLOCATING: &[(&str, &str)] =
    &[("corelog.shards", "1"), ("log.preallocate", "true"), ("log.segment.bytes", "134217728")];

/// Returns the first segment. A node preallocates only once it has measured its free space.
fn write_until_space_is_kept(node: &Node) -> PathBuf {
    let mut connection = connect(node);
    write(&mut connection, 1, 0);
    let log = logs(node).remove(0);
    let end = Instant::now() + Duration::from_mins(1);
    while kept(&log) <= ROUNDING {
        assert!(Instant::now() < end, "no space is kept");
        std::thread::sleep(Duration::from_millis(100));
        write(&mut connection, 1, 0);
    }
    log
}

fn keeps_space() -> bool {
    let folder = Folder::new("allocate");
    let path = folder.join("file");
    let mut file = File::create(&path).expect("a writable folder");
    for _ in 0..18 {
        file.write_all(&[b'.'; 100_000]).expect("there is free space");
    }
    let by_itself = kept(&path);
    // SAFETY: the descriptor is open for as long as the call takes.
    let done = unsafe { libc::fallocate(file.as_raw_fd(), libc::FALLOC_FL_KEEP_SIZE, 1_800_000, 1 << 20) };
    if by_itself > ROUNDING || done != 0 || kept(&path) <= ROUNDING {
        skips::not_applicable(&format!("the file system of {} hides preallocation", folder.path().display()));
        return false;
    }
    true
}

#[test]
fn preallocated_space_is_freed_by_shutdown_and_recovery() {
    if !keeps_space() {
        return;
    }
    for backend in ["ring", "epoll"] {
        let mut node = Node::up("kept", &[&[("corelog.runtime", backend)], PREALLOCATING].concat());
        let mut connection = connect(&node);
        connection.create_topic("t", 1, 1, TOPIC).expect("it is created");
        let log = &write_until_space_is_kept(&node);
        assert!(node.stop().success());
        assert!(kept(log) <= ROUNDING, "{backend}: {} bytes after a stop", kept(log));

        node.start();
        node.wait_until_it_serves();
        assert_eq!(&write_until_space_is_kept(&node), log);
        node.kill();
        assert!(kept(log) > ROUNDING, "{backend}: a kill gives nothing back");
        node.start();
        node.wait_until_it_serves();
        node.wait_until("recovery has given it back", |_| kept(log) <= ROUNDING);
    }
}

#[test]
fn preallocated_space_is_freed_when_a_segment_rolls() {
    if !keeps_space() {
        return;
    }
    let node = &mut Node::up("rolled", PREALLOCATING);
    let mut connection = connect(node);
    connection.create_topic("t", 1, 1, TOPIC).expect("it is created");
    let first = write_until_space_is_kept(node);
    write(&mut connection, 1, 2);
    assert_eq!(logs(node).len(), 2);
    node.wait_until("it is given back", |_| kept(&first) <= ROUNDING);
}

#[test]
fn preallocate_reserves_a_whole_segment() {
    if !keeps_space() {
        return;
    }
    let mut node = Node::up("whole", &[("corelog.shards", "1"), ("log.segment.bytes", "8388608")]);
    let mut connection = connect(&node);
    connection.create_topic("t", 1, 1, TOPIC).expect("it is created");
    write(&mut connection, 18, 0);
    assert!(kept(&logs(&node)[0]) <= ROUNDING);
    node.tool("configs --alter --topic t --add-config preallocate=true");
    // Each write rolls a new segment.
    node.wait_until("a segment is kept whole", |node| {
        let logs = logs(node);
        let is_kept = kept(&logs[logs.len() - 1]) > 7 << 20;
        write(&mut connect(node), 1, 2 * logs.len() as i64);
        std::thread::sleep(Duration::from_millis(200));
        is_kept
    });
}
