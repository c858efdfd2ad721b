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
use storage::{Disk, names};

use super::recovery::{apply, image_of};
use super::store::FILE_BYTES_MAX;

/// The newest whole snapshot and all segments.
#[derive(Default)]
pub struct Found {
    snapshot: Option<(SnapshotId, Vec<u8>)>,
    /// Each with the base offset in its file name.
    segments: Vec<(Offset, Vec<u8>)>,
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
        // The names are numbers of the same length.
        let mut segments: Vec<&str> = entries.iter().map(|entry| entry.name.as_str()).collect();
        segments.retain(|name| name.ends_with(names::LOG));
        segments.sort_unstable();
        let base = |name: &str| Offset(name.split('.').next().and_then(|it| it.parse().ok()).unwrap_or(0));
        let segments =
            segments.into_iter().map(|name| Ok((base(name), read(name)?))).collect::<io::Result<Vec<_>>>()?;
        Ok(Self { snapshot, segments })
    }

    /// The raw bytes of the snapshot and the segments.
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
        first.is_some_and(|first| first > self.snapshot_end())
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
            let (mut at, mut next) = (0, *base);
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
