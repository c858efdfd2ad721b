//! Reads the metadata log from its directory without a running node.
//!
//! This module never writes. Recovery diagnoses any unreadable data.

use std::io;
use std::path::Path;

use metadata::image::Image;
use metadata::replay::Replay;
use protocol::records::Batches;
use protocol::{Offset, Timestamp};
use raft::SnapshotId;
use raft::snapshot::{self, FileKind};
use storage::jobs::walk::{Step, Walk};
use storage::{Disk, OpenMode, names};

use super::recovery::{apply, image_of};
use super::store::{FILE_BYTES_MAX, read_range};

/// The newest whole snapshot and the batches after it.
#[derive(Default)]
pub struct Found {
    snapshot: Option<(SnapshotId, Vec<u8>)>,
    /// The rest of each segment, with the offset at which that should begin.
    segments: Vec<(Offset, Vec<u8>)>,
    /// Whether the log begins with batches that the snapshot covers.
    has_covered: bool,
}

impl Found {
    /// Reads the metadata log's directory. A missing directory counts as empty.
    pub fn read(disk: &dyn Disk, path: &Path) -> io::Result<Self> {
        let entries = match disk.list(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Self::default()),
            entries => entries?,
        };
        let snapshots = entries.iter().filter_map(|entry| match snapshot::parse_file_name(&entry.name)? {
            (id, FileKind::Complete) if id != SnapshotId::BOOTSTRAP => Some(id),
            _ => None,
        });
        let read = |name: &str| disk.read_all(&path.join(name), FILE_BYTES_MAX);
        let mut snapshots: Vec<SnapshotId> = snapshots.collect();
        snapshots.sort_unstable_by_key(|id| (id.end, id.epoch));
        // An incomplete snapshot lacks topics, so it is skipped, as in recovery.
        let mut snapshot = None;
        while snapshot.is_none()
            && let Some(id) = snapshots.pop()
        {
            let bytes = read(&snapshot::file_name(id))?;
            let is_whole = snapshot::read(&bytes).is_ok_and(|contents| contents.is_complete);
            snapshot = is_whole.then_some((id, bytes));
        }
        let mut found = Self { snapshot, ..Self::default() };
        let snapshot_end = found.snapshot_end();
        let base = |name: &str| Offset(name.split('.').next().and_then(|it| it.parse().ok()).unwrap_or(0));
        let segments = entries.iter().filter(|entry| entry.name.ends_with(names::LOG));
        let mut segments: Vec<_> = segments.map(|entry| (base(&entry.name), &entry.name)).collect();
        segments.sort_unstable();
        let first = segments.partition_point(|(base, _)| *base <= snapshot_end).saturating_sub(1);
        found.has_covered = first > 0;
        for &(base, name) in &segments[first..] {
            let file = disk.open(&path.join(name), OpenMode::Read)?;
            let size = file.len()?;
            let (position, next) = skip_covered(Walk::new(&*file, 0, size), base, snapshot_end)?;
            let mut rest = Vec::new();
            read_range(&*file, position..size, &mut rest)?;
            found.has_covered |= position > 0;
            found.segments.push((next, rest));
        }
        Ok(found)
    }

    /// The raw bytes of the snapshot and the batches after it.
    pub fn bytes(&self) -> impl Iterator<Item = &[u8]> {
        let segments = self.segments.iter().map(|(_, bytes)| bytes);
        self.snapshot.iter().map(|(_, bytes)| bytes).chain(segments).map(Vec::as_slice)
    }

    /// Whether records are missing before the first one of the log.
    #[must_use]
    pub fn lacks_beginning(&self) -> bool {
        let first = self
            .segments
            .iter()
            .find_map(|(base, segment)| Some(Batches::new(segment).next()?.ok()?.base_offset().max(*base)));
        !self.has_covered && first.is_some_and(|first| first > self.snapshot_end())
    }

    /// Replays as much metadata as possible. Returns the image and the error that stopped the replay, if any.
    #[must_use]
    pub fn image(&self) -> (Image, Option<String>) {
        let mut replay = Replay::new(Image::empty());
        let unread = self.replay(&mut replay).err();
        (replay.image().clone(), unread)
    }

    fn snapshot_end(&self) -> Offset {
        self.snapshot.as_ref().map_or(Offset::ZERO, |(id, _)| id.end)
    }

    fn replay(&self, replay: &mut Replay) -> Result<(), String> {
        let mut last_timestamp = Timestamp::NONE;
        if let Some((id, bytes)) = &self.snapshot {
            let contents = snapshot::read(bytes).map_err(|error| error.to_string())?;
            replay.load(image_of(*id, &contents)?);
        }
        // The CRC does not cover base offsets. The metadata log has no gaps, so they can be counted instead.
        let mut applied_end = None;
        for (base, segment) in &self.segments {
            let mut at = 0;
            let mut next = *base;
            for batch in Batches::new(segment) {
                let batch = batch.and_then(|batch| batch.check_crc().map(|()| batch));
                let batch = batch.map_err(|error| error.to_string())?;
                let bytes = &segment[at..at + batch.total_len()];
                at += bytes.len();
                let expected = applied_end.unwrap_or(next);
                next = expected.plus(i64::from(batch.last_offset_delta()) + 1);
                if next <= self.snapshot_end() {
                    continue;
                }
                if batch.base_offset() != expected {
                    return Err(format!(
                        "the batch at offset {expected} has the base offset {}",
                        batch.base_offset()
                    ));
                }
                apply(replay, bytes, &mut last_timestamp)?;
                applied_end = Some(next);
            }
        }
        Ok(())
    }
}

/// Returns the position and offset of the first batch of a segment that the snapshot does not cover. Like
/// recovery, it skips corruption that the snapshot covers.
fn skip_covered(mut walk: Walk<'_>, base: Offset, snapshot_end: Offset) -> io::Result<(u64, Offset)> {
    let mut position = 0;
    let mut next = base;
    while next < snapshot_end {
        let after = match walk.next_whole()? {
            Step::End => None,
            Step::Batch { header, bytes, .. } if header.crc_matches(bytes) => {
                let count = header.last.0 - header.base.0 + 1;
                Some((walk.position(), Offset(next.0.saturating_add(count))))
            }
            Step::Batch { .. } | Step::Bad => {
                walk.find_after(position, next, Offset(i64::MAX))?.map(|(at, header)| (at, header.base))
            }
        };
        let Some(after) = after.filter(|(_, offset)| *offset <= snapshot_end) else { break };
        (position, next) = after;
        walk.seek(position);
    }
    Ok((position, next))
}
