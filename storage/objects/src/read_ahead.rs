//! Serves reads, and recognises sequential readers by the offset at which their last read ended.
//!
//! Such a reader needs no index, and blocks are loaded ahead of it, into the following segments too. Its
//! read-ahead window grows whenever it has to wait for the store. Blocks that the only reader of a partition
//! has passed are evicted at once, so that a catch-up reuses a few buffers and does not flush the cache.
//! From a folder, such a reader usually gets runs instead of blocks (see `run`).
//!
//! Invariant: the windows of all readers together are at most half of the cache.

use std::collections::HashMap;
use std::ops::Range;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use protocol::{Offset, PartitionIndex, Uuid};
use storage::store::{FOLLOWING_COUNT_MAX, READ_AHEAD_BYTES_MAX, SegmentRead, StoredSegment};

use crate::cache::{Entry, Part, SegmentKey};
use crate::failure::Outcome;
use crate::load::{Format, Loader};
use crate::lock;
use crate::read::{Batches, Mark, READ_BYTES_MAX, SegmentLog};
use crate::run::{self, RUN_BYTES};

const READERS_PER_PARTITION_MAX: usize = 8;
/// The most sequential readers that are tracked. Further readers are served without read-ahead.
const READERS_COUNT_MAX: usize = 8192;
const READER_IDLE: Duration = Duration::from_secs(10);
const FIRST_WINDOW_BLOCKS: u64 = 4;
const WINDOW_GROWTH: u64 = 4;
/// A folder needs only a small read-ahead window, because it responds quickly and the kernel reads ahead too.
const FOLDER_WINDOW_BYTES_MAX: u64 = 4 << 20;

#[derive(Default)]
pub struct Readers(Mutex<Table>);

#[derive(Default)]
struct Table {
    partitions: HashMap<(Uuid, PartitionIndex), Vec<Reader>>,
    count: usize,
}

/// A reader's last read.
#[derive(Clone)]
struct Reader {
    offset: Offset,
    next: Offset,
    segment: SegmentKey,
    start: Mark,
    end: Mark,
    blocks: Range<u32>,
    /// The size of the read-ahead window; 0 until the reader's second sequential read.
    window_bytes: u64,
    /// A run could not serve a read, so the rest of the segment is read in blocks.
    needs_blocks: bool,
    at: Instant,
}

impl Readers {
    /// Also returns whether the read had to wait for the store.
    pub async fn read(&self, loader: &Arc<Loader>, read: &SegmentRead) -> Outcome<(Batches, bool)> {
        let SegmentRead { segment, offset, .. } = read;
        let key = SegmentKey::from(segment);
        let mut log = SegmentLog::open(loader, segment).await?;
        let (last, readers_count) = self.find(read);
        let mark = match &last {
            Some(last) if last.segment == key && last.next == *offset => last.end,
            Some(last) if last.segment == key => last.start,
            _ => log.seek(*offset).await?,
        };
        let kind_max =
            if loader.backend.is_folder() { FOLDER_WINDOW_BYTES_MAX } else { READ_AHEAD_BYTES_MAX };
        let window_max = kind_max.min((loader.cache.capacity / 2 / readers_count.max(1)) as u64);
        let mut window_bytes = match &last {
            Some(last) if *offset > last.offset => {
                last.window_bytes.max(FIRST_WINDOW_BLOCKS * u64::from(loader.block_size)).min(window_max)
            }
            // The client retries its last read, because the fetch timed out.
            Some(last) => last.window_bytes.min(window_max),
            None => 0,
        };
        let needs_blocks = last.as_ref().is_some_and(|last| last.segment == key && last.needs_blocks);
        let tries_run = loader.backend.is_folder()
            && log.format.is_plain()
            && !needs_blocks
            && mark.floor == *offset
            && RUN_BYTES.contains(&read.bytes_max)
            && u64::from(read.bytes_max) <= window_bytes;
        let run = if tries_run { run::read(loader, read, mark).await? } else { None };
        let needs_blocks = needs_blocks || (tries_run && run.is_none());
        let batches = if let Some((batches, has_waited)) = run {
            log.has_waited |= has_waited;
            batches
        } else {
            // The blocks that this read itself needs are downloaded concurrently too.
            let own_bytes = read.bytes_max.min(READ_BYTES_MAX);
            load_blocks(loader, segment, &log.format, mark.position, own_bytes.into());
            load_ahead(loader, read, &log.format, mark.position, window_bytes);
            let batches = log.batches(mark, *offset, read.end, read.bytes_max).await?;
            if log.has_waited {
                window_bytes = (window_bytes * WINDOW_GROWTH).min(window_max);
                load_ahead(loader, read, &log.format, batches.end.position, window_bytes);
            }
            batches
        };
        let reader = Reader {
            offset: *offset,
            next: batches.next,
            segment: key,
            start: batches.start,
            end: batches.end,
            blocks: log.blocks_of(&batches),
            window_bytes,
            needs_blocks,
            at: Instant::now(),
        };
        log.release_below(batches.end.position);
        let first_block = reader.blocks.start;
        let is_alone = self.record(read, reader);
        if let Some(last) = last.filter(|_| is_alone) {
            for block in last.blocks.filter(|block| last.segment != key || *block < first_block) {
                loader.cache.remove((last.segment, Part::Block(block)));
            }
        }
        Ok((batches, log.has_waited))
    }

    pub fn remove_idle(&self) {
        let mut table = lock(&self.0);
        table.partitions.retain(|_, readers| {
            readers.retain(|reader| reader.at.elapsed() < READER_IDLE);
            !readers.is_empty()
        });
        table.count = table.partitions.values().map(Vec::len).sum();
    }

    /// The reader that this read continues or repeats, and the number of all readers.
    fn find(&self, read: &SegmentRead) -> (Option<Reader>, usize) {
        let mut table = lock(&self.0);
        let readers = table.partitions.get_mut(&(read.segment.topic_id, read.segment.partition));
        let reader = readers.and_then(|readers| {
            let index = position(readers, read.offset)?;
            // A reader whose fetches time out is not idle.
            readers[index].at = Instant::now();
            Some(readers[index].clone())
        });
        (reader, table.count)
    }

    /// Returns whether the partition has no other reader.
    fn record(&self, read: &SegmentRead, reader: Reader) -> bool {
        let mut table = lock(&self.0);
        let Table { partitions, count } = &mut *table;
        let key = (read.segment.topic_id, read.segment.partition);
        if *count >= READERS_COUNT_MAX && !partitions.contains_key(&key) {
            return false;
        }
        let readers = partitions.entry(key).or_default();
        // The readers are ordered from least to most recently active.
        let is_full = readers.len() >= READERS_PER_PARTITION_MAX || *count >= READERS_COUNT_MAX;
        match position(readers, read.offset).or(is_full.then_some(0)) {
            Some(at) => drop(readers.remove(at)),
            None => *count += 1,
        }
        let is_alone = readers.is_empty();
        // The reader continues in the local log.
        if reader.next > read.segment.last && read.following.is_empty() {
            *count -= 1;
            if is_alone {
                partitions.remove(&key);
            }
        } else {
            readers.push(reader);
        }
        is_alone
    }
}

/// Finds the reader whose last read ended at `offset`, or else contained it: a client may have received only
/// part of its last read, or none of it.
fn position(readers: &[Reader], offset: Offset) -> Option<usize> {
    let continued = readers.iter().position(|reader| reader.next == offset);
    continued.or_else(|| readers.iter().position(|reader| (reader.offset..reader.next).contains(&offset)))
}

/// Starts to load `window_bytes` from `position` on, and the manifest of the segment after them.
fn load_ahead(
    loader: &Arc<Loader>,
    read: &SegmentRead,
    format: &Arc<Format>,
    position: u32,
    window_bytes: u64,
) {
    if window_bytes == 0 {
        return;
    }
    load_blocks(loader, &read.segment, format, position, window_bytes);
    let mut left = window_bytes.saturating_sub((read.segment.size_bytes - position).into());
    for segment in read.following.iter().take(FOLLOWING_COUNT_MAX) {
        if !loader.has_room_ahead(segment, 0) || segment.size_bytes > i32::MAX as u32 {
            return;
        }
        match loader.format(segment) {
            Entry::Ready(format) => load_blocks(loader, segment, &format, 0, left),
            entry @ Entry::Started(_) => {
                let loader = Arc::clone(loader);
                let segment = segment.clone();
                tokio::spawn(async move {
                    if let Ok(format) = entry.value().await {
                        load_blocks(&loader, &segment, &format, 0, left);
                    }
                });
            }
            Entry::Loading(_) | Entry::Rejected => {}
        }
        if left == 0 {
            return;
        }
        left = left.saturating_sub(segment.size_bytes.into());
    }
}

fn load_blocks(loader: &Arc<Loader>, segment: &StoredSegment, format: &Arc<Format>, position: u32, len: u64) {
    let end = (u64::from(position) + len).min(segment.size_bytes.into()) as u32;
    if end <= position {
        return;
    }
    for block in position / format.block_size..end.div_ceil(format.block_size) {
        if !loader.has_room_ahead(segment, format.load_bytes(block)) {
            return;
        }
        loader.block(segment, format, block);
    }
}
