//! Makes the metadata log of a node as long as a long uptime does.

use crate::cluster::wait_until;
use crate::node::Node;
use protocol::records::{BatchBuilder, Batches, stamp};
use protocol::{LeaderEpoch, Offset, Timestamp};
use std::io::{BufWriter, Write};
use std::path::PathBuf;

/// Frame version 1, NoOpRecord, version 0, no tagged fields.
const NO_OP: [u8; 4] = [1, 20, 0, 0];

fn dir(node: &Node) -> PathBuf {
    node.data().join("__cluster_metadata-0")
}

/// The files with this extension, oldest first.
fn files(node: &Node, extension: &str) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(dir(node)).expect("the node has run");
    let mut paths: Vec<PathBuf> = entries.map(|entry| entry.expect("an entry").path()).collect();
    paths.retain(|path| path.extension().is_some_and(|it| it == extension));
    paths.sort_unstable();
    paths
}

/// The leader epoch, end offset and timestamp of the last batch.
pub fn last_batch(node: &Node) -> (LeaderEpoch, Offset, Timestamp) {
    let last = files(node, "log").into_iter().rev().find_map(|path| {
        let bytes = std::fs::read(path).expect("it is readable");
        let batch = Batches::new(&bytes).map_while(Result::ok).last()?;
        Some((batch.leader_epoch(), batch.next_offset(), batch.max_timestamp()))
    });
    last.expect("the log has a batch")
}

/// Waits for a snapshot that covers every record so far. The node must write only NoOpRecords from now on.
/// `make_due` is called until it has written one.
pub fn wait_for_snapshot(node: &Node, mut make_due: impl FnMut()) {
    let end = last_batch(node).1;
    let snapshot_end =
        |path: PathBuf| path.file_name()?.to_str()?.split('-').next()?.parse().ok().map(Offset);
    wait_until("a snapshot covers the metadata log", || {
        make_due();
        files(node, "checkpoint").pop().and_then(snapshot_end) >= Some(end)
    });
}

/// Appends to a killed node batches of one NoOpRecord up to `end`, each padded with `key_bytes`. They
/// change no metadata, so a copy of the snapshot of `wait_for_snapshot` then covers them.
pub fn append_no_ops(node: &Node, end: Offset, key_bytes: usize) {
    let (epoch, first, timestamp) = last_batch(node);
    let key = vec![0; key_bytes];
    let mut builder = BatchBuilder::new(first);
    builder.append(timestamp, (key_bytes > 0).then_some(&key[..]), Some(&NO_OP), []);
    let mut batch = builder.finish();
    let segment = files(node, "log").pop().expect("the log has a segment");
    let mut log =
        BufWriter::new(std::fs::File::options().append(true).open(segment).expect("it is writable"));
    for offset in first.0..end.0 {
        stamp(&mut batch, Offset(offset), epoch);
        log.write_all(&batch).expect("the disk has space");
    }
    log.flush().expect("the disk has space");
    let snapshot = files(node, "checkpoint").pop().expect("it has a snapshot");
    let copy = dir(node).join(format!("{:020}-{:010}.checkpoint", end.0, epoch.0));
    std::fs::copy(snapshot, copy).expect("the disk has space");
}
