//! Pending file work as data: created by the log, performed by `jobs`, reported back to the log.
//!
//! Each item owns its inputs, so it can run on another thread while the log is in use. Performing one twice,
//! or after a newer one of the same kind, does no harm: positions and names are absolute.

use std::path::PathBuf;
use std::sync::Arc;

use protocol::Offset;

use crate::file::FileRef;
use crate::producers::table::ProducerTable;
use crate::segment::SegmentId;
use crate::snapshot;

/// A write to a sidecar file: an index or a producer snapshot.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Piece {
    pub path: PathBuf,
    /// The file position.
    pub at: u64,
    pub bytes: Vec<u8>,
}

/// A producer snapshot that its job has yet to encode, which takes milliseconds for many producers.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SnapshotWrite {
    pub path: PathBuf,
    pub producers: Arc<ProducerTable>,
}

impl SnapshotWrite {
    #[must_use]
    pub fn encode(&self) -> Piece {
        Piece { path: self.path.clone(), at: 0, bytes: snapshot::encode_table(&self.producers) }
    }
}

/// A write of buffered index entries.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SidecarWrite {
    pub segment: Offset,
    /// `.index`.
    pub index: Piece,
    /// `.timeindex`.
    pub timeindex: Piece,
    /// `.txnindex`, which is created only if it has entries.
    pub txnindex: Piece,
    /// Truncate the indexes after the bytes, create them even if empty, and sync: at a roll and a clean
    /// shutdown.
    pub last: bool,
    /// As of the end of the write.
    pub entries: EntryCounts,
}

/// The entries of a segment's indexes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct EntryCounts {
    pub index: u32,
    pub timeindex: u32,
    pub txnindex: usize,
}

impl SidecarWrite {
    /// The completion to report to the log.
    #[must_use]
    pub fn done(&self) -> SidecarsDone {
        SidecarsDone { segment: self.segment, entries: self.entries }
    }
}

/// The completion of a [`SidecarWrite`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SidecarsDone {
    pub segment: Offset,
    /// As in [`SidecarWrite::entries`].
    pub entries: EntryCounts,
}

/// Finishing a segment: at a roll, and for the active one at a clean shutdown. Order: sync and trim the log,
/// write and sync the sidecars and the producer snapshot, sync the directory.
#[derive(Clone, Debug)]
pub struct Finish {
    /// The partition's directory.
    pub dir: PathBuf,
    /// The segment's base.
    pub segment: Offset,
    /// The `.log` file.
    pub log: FileRef,
    /// Length to trim the log to, which frees preallocated space.
    pub log_len: u64,
    /// The last index entries.
    pub sidecars: SidecarWrite,
    /// The producer snapshot at the segment's end offset.
    pub snapshot: Option<SnapshotWrite>,
    /// Everything is already on disk, so a log without appends since it was opened costs no I/O at shutdown.
    pub complete: bool,
    /// The log was truncated or removed from outside. It is not trimmed, and its offset and time indexes stay
    /// as evidence of the hole.
    pub is_shortened: bool,
}

/// Segments deleted by retention or truncation. They are renamed at once and removed after
/// `file_delete_delay_ms`. If none is left, the new segment is created first, so that the disk always records
/// the log end offset.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct DeleteSegments {
    /// The partition's directory.
    pub dir: PathBuf,
    /// Bases of the segments.
    pub bases: Vec<Offset>,
    /// How long the renamed files stay.
    pub delay_ms: i64,
    /// The new segment's file, and the producer snapshot at its base offset.
    pub begin: Option<(PathBuf, SnapshotWrite)>,
}

/// Replaces segments with their cleaned copy, which takes the name of the first.
#[derive(Clone, Debug)]
pub struct Replace {
    /// The partition's directory.
    pub dir: PathBuf,
    /// Bases of the segments, oldest first.
    pub bases: Vec<Offset>,
    /// Bases of their copies, oldest first. At least one.
    pub copies: Vec<Offset>,
    /// The segments' files, which readers may still hold.
    pub in_use: Vec<FileRef>,
    /// How long the `.deleted` files are kept.
    pub delay_ms: i64,
}

impl Replace {
    /// The old segments to remove after the swap.
    #[must_use]
    pub fn leftovers(&self) -> DeleteSegments {
        let Self { dir, bases, delay_ms, .. } = self;
        DeleteSegments { dir: dir.clone(), bases: bases.clone(), delay_ms: *delay_ms, begin: None }
    }
}

/// Space to preallocate after the log end with `File::allocate`. Errors are ignored.
#[derive(Clone, Debug)]
pub struct Preallocate {
    pub file: FileRef,
    pub from: u64,
    pub len: u64,
}

/// A scan for the next valid batch after corruption that a read has found.
#[derive(Clone, Debug)]
pub struct CorruptionScan {
    /// The file that was read.
    pub segment: SegmentId,
    pub file: FileRef,
    /// The position and the offset of an earlier batch, from which no known hole interrupts the headers.
    pub start: (u32, Offset),
    /// The position of the corrupt batch.
    pub position: u32,
    /// The lowest offset expected at that position.
    pub from: Offset,
    /// Written bytes end here.
    pub upto: u32,
    /// The segment's offsets end here.
    pub end: Offset,
}

/// A segment whose file is open, for `jobs::missing::is_suspect`.
#[derive(Clone, Debug)]
pub struct OpenSegment {
    pub id: SegmentId,
    pub file: FileRef,
    /// The written bytes.
    pub size: u32,
    /// The position of a batch that was there at the previous check.
    pub batch_at: Option<u32>,
}

/// The segments that a partition's directory must have.
#[derive(Debug)]
pub struct FileCheck {
    pub dir: PathBuf,
    pub segments: Vec<ExpectedSegment>,
}

#[derive(Debug)]
pub struct ExpectedSegment {
    pub id: SegmentId,
    pub file: FileRef,
    /// The written bytes.
    pub size: u32,
    /// The written offsets end here.
    pub end: Offset,
    /// The log will not write to the file again.
    pub is_finished: bool,
}

/// Files whose data must be made durable, in this order.
#[derive(Clone, Debug)]
pub struct SyncPlan {
    /// The `.log` files with unsynced writes; the last one is the active segment's.
    pub files: Vec<FileRef>,
    /// The directory, when a file in it is new since the last sync.
    pub dir: Option<PathBuf>,
    /// When all are synced, everything below this is durable.
    pub upto: Offset,
}

/// File work of several steps.
#[derive(Clone, Debug)]
pub enum Work {
    /// Finish a rolled segment; report with `Log::finished`.
    Finish(Finish),
    /// Write buffered index entries; report with `Log::on_sidecars_written`.
    Sidecars(SidecarWrite),
    /// Replace `leader-epoch-checkpoint`.
    Epochs {
        path: PathBuf,
        text: Vec<u8>,
        /// The epoch cache's change count, which shows whether a later write supersedes this one.
        changes: u64,
    },
    /// Rename, and later remove, segments; report the renaming with `Log::deleted`.
    Delete(DeleteSegments),
}
