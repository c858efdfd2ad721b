//! Copies a segment to the store: the log as a stream of parts, then its indexes, and in Aiven's layout the
//! manifest last.
//!
//! Invariants:
//! - The parts and indexes of all copies together take a quarter of the cache at most. A single part or index
//!   that is larger runs alone, and leaves the rest of the cache to reads.
//! - A copy ends only when none of its requests is in flight, so that a deletion after it leaves no object.
//!   The exception is a request that has timed out, which the store may still complete.

use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures_util::future::{Either, select};
use object_store::path::Path;
use storage::batch::{HEADER_BYTES, Header};
use storage::file::read_full;
use storage::store::{IndexKind, IndexSource, SegmentCopy, StoreError};
use storage::{Disk, FileRef, names};
use tokio::sync::{OwnedSemaphorePermit, watch};
use tokio::task::JoinSet;

use crate::admission::Allowance;
use crate::buffer::Buffer;
use crate::cache::Reservation;
use crate::failure::{Failure, Outcome, blocking};
use crate::layout::{Aiven, Compression, INDEX_KINDS, INDEXES, Layout, MANIFEST, local_suffix};
use crate::load::{INDEX_BYTES_MAX, Loader};
use crate::manifest::{CHUNKS_COUNT_MAX, Manifest, StoredSizes};
use crate::monitor::{Metrics, add};
use crate::quota::Quota;
use crate::slices::slices;
use crate::transform::{Cipher, ENCRYPTION_OVERHEAD, Transform};

/// The log is read, transformed and counted against the quota in steps of about this size.
const PIECE_BYTES: u32 = 1 << 20;
const PARTS_IN_FLIGHT_MAX: usize = 8;
/// A throttled copy notices a new quota after this time.
const QUOTA_RECHECK: Duration = Duration::from_millis(200);
const CODEC_MASK: i16 = 7;

/// Counts bytes that a copy is about to read from a local file, and returns how long it waits before that.
pub type ChargeRead = Arc<dyn Fn(&std::path::Path, u64) -> Duration + Send + Sync>;

pub struct Copier {
    pub loader: Arc<Loader>,
    pub disk: Arc<dyn Disk>,
    pub charge_read: ChargeRead,
    pub part_size: usize,
    pub parts: Allowance,
    /// Kafka's copy quota, which counts the bytes of the local log.
    pub quota: Quota,
    /// The upload quota of Aiven's plugin, which counts the uploaded bytes.
    pub upload_quota: Quota,
    /// Held by the copy that waits for the quotas. The lock is fair, so throttled copies take turns.
    pub turn: tokio::sync::Mutex<()>,
    pub metrics: Arc<Metrics>,
}

/// Becomes true when the copy is cancelled.
#[derive(Clone)]
pub struct Cancel(pub watch::Receiver<bool>);

impl Cancel {
    /// Waits for `future` unless the copy is cancelled first. Never used for a request to the store.
    pub async fn or<T>(&self, future: impl Future<Output = T>) -> Outcome<T> {
        let mut receiver = self.0.clone();
        let cancelled = async { receiver.wait_for(|is_cancelled| *is_cancelled).await.is_ok() };
        match select(pin!(cancelled), pin!(future)).await {
            Either::Left(_) => Err(Failure::new(StoreError::Abandoned, "the segment is being deleted")),
            Either::Right((value, _)) => Ok(value),
        }
    }
}

impl Copier {
    /// Returns the custom metadata.
    pub async fn copy(&self, copy: &SegmentCopy, cancel: &Cancel) -> Outcome<Bytes> {
        let Loader { layout, backend, .. } = &*self.loader;
        let custom_metadata = match layout {
            Layout::Local => self.copy_files(copy, cancel).await.map(|()| Bytes::new())?,
            Layout::Aiven(aiven) => self.copy_chunks(copy, aiven, cancel).await?,
        };
        backend.sync_names(&layout.key(&copy.segment, names::LOG)?).await?;
        Ok(custom_metadata)
    }

    async fn copy_files(&self, copy: &SegmentCopy, cancel: &Cancel) -> Outcome<()> {
        let Loader { layout, backend, .. } = &*self.loader;
        self.upload_log(copy, Arc::default(), 1, cancel).await?;
        let _memory = self.reserve(index_files_len(copy), cancel).await?;
        for (kind, index) in INDEX_KINDS.into_iter().zip(self.read_indexes(copy).await?) {
            if kind != IndexKind::Transactions || !index.is_empty() {
                backend.put(&layout.key(&copy.segment, local_suffix(kind))?, &[index]).await?;
            }
        }
        Ok(())
    }

    async fn copy_chunks(&self, copy: &SegmentCopy, aiven: &Aiven, cancel: &Cancel) -> Outcome<Bytes> {
        let Loader { layout, backend, .. } = &*self.loader;
        let file_size = copy.segment.size_bytes;
        let is_compressed = self.is_to_be_compressed(copy, aiven).await?;
        let count = file_size.div_ceil(aiven.chunk_size);
        if is_compressed && count > CHUNKS_COUNT_MAX {
            return Err(Failure::unavailable("the segment has too many chunks: raise chunk.size"));
        }
        let (cipher, encryption) =
            aiven.keys.is_enabled().then(|| Cipher::generate(&aiven.keys)).transpose()?.unzip();
        let transform = Arc::new(Transform { is_compressed, cipher });
        let ends = self.upload_log(copy, Arc::clone(&transform), aiven.chunk_size, cancel).await?;
        let overhead = if encryption.is_some() { ENCRYPTION_OVERHEAD as u32 } else { 0 };
        let stored = match is_compressed {
            true => StoredSizes::Variable(ends),
            false => StoredSizes::Fixed {
                size: aiven.chunk_size + overhead,
                last_size: file_size - count.saturating_sub(1) * aiven.chunk_size + overhead,
            },
        };
        let chunk_size = aiven.chunk_size;
        let mut manifest = Manifest {
            file_size,
            chunk_size,
            stored,
            indexes: Default::default(),
            is_compressed,
            encryption,
        };
        let _memory = self.reserve(index_files_len(copy), cancel).await?;
        let mut indexes = self.read_indexes(copy).await?;
        let mut indexes_len = 0;
        for (index, range) in indexes.iter_mut().zip(&mut manifest.indexes) {
            if let Some(cipher) = transform.cipher.as_ref().filter(|_| !index.is_empty()) {
                *index = cipher.encrypt(index)?.into();
            }
            *range = indexes_len..indexes_len + index.len() as u64;
            indexes_len = range.end;
        }
        let text = Bytes::from(manifest.encode()?);
        let remote_size = manifest.stored_position(count) + indexes_len + text.len() as u64;
        backend.put(&layout.key(&copy.segment, INDEXES)?, &indexes).await?;
        backend.put(&layout.key(&copy.segment, MANIFEST)?, &[text]).await?;
        let custom_metadata = aiven.custom_metadata(&copy.segment, remote_size);
        custom_metadata.map_err(|_| Failure::unavailable("key.prefix is too long for the custom metadata"))
    }

    async fn reserve(&self, bytes: usize, cancel: &Cancel) -> Outcome<Memory> {
        let cache = &self.loader.cache;
        cancel
            .or(async { (self.parts.take(bytes).await, cache.reserve(bytes.min(cache.capacity / 4)).await) })
            .await
    }

    async fn is_to_be_compressed(&self, copy: &SegmentCopy, aiven: &Aiven) -> Outcome<bool> {
        if aiven.compression != Compression::UnlessCompressed {
            return Ok(aiven.compression == Compression::Always);
        }
        let disk = Arc::clone(&self.disk);
        let log = copy.log.clone();
        let len = HEADER_BYTES.min(copy.segment.size_bytes as usize);
        let head = blocking(move || read(&*disk, &log, 0, len)).await?;
        Ok(Header::parse(&head).is_ok_and(|header| header.attributes & CODEC_MASK == 0))
    }

    async fn read_indexes(&self, copy: &SegmentCopy) -> Outcome<[Bytes; 5]> {
        let disk = Arc::clone(&self.disk);
        let copy = copy.clone();
        blocking(move || {
            let bytes = |source: IndexSource| match source {
                IndexSource::Bytes(bytes) => Ok(bytes),
                IndexSource::File { file, len } => {
                    let whole = || file.get(&*disk).and_then(|open| open.len());
                    let len = len
                        .map_or_else(whole, |len| Ok(len.into()))
                        .map_err(|error| unreadable(&file, error))?;
                    read(&*disk, &file, 0, len.min(INDEX_BYTES_MAX) as usize).map(Buffer::freeze)
                }
            };
            let offsets = bytes(copy.offset_index)?;
            let times = bytes(copy.time_index)?;
            let indexes =
                [offsets, times, bytes(copy.producer_snapshot)?, copy.leader_epochs, copy.txn_index];
            // Fail the copy if an index exceeds the size limit for reads, since it could never be read back.
            if indexes.iter().any(|index| (index.len() + ENCRYPTION_OVERHEAD) as u64 > INDEX_BYTES_MAX) {
                return Err(Failure::new(StoreError::Abandoned, "an index of the segment is too large"));
            }
            Ok(indexes)
        })
        .await
    }

    /// Returns where each chunk ends in the object, if they are compressed.
    async fn upload_log(
        &self,
        copy: &SegmentCopy,
        transform: Arc<Transform>,
        chunk_size: u32,
        cancel: &Cancel,
    ) -> Outcome<Vec<u64>> {
        let key = self.loader.layout.key(&copy.segment, names::LOG)?;
        let chunk_size = if transform.is_identity() { PIECE_BYTES } else { chunk_size };
        let rest = Bytes::new();
        let ends = Vec::new();
        let mut log = LogParts { copier: self, copy, cancel, transform, chunk_size, position: 0, rest, ends };
        let first = log.next().await?;
        if log.is_done() {
            self.loader.backend.put(&key, &first.pieces).await?;
            return Ok(log.ends);
        }
        let upload = self.loader.backend.begin_upload(&key).await?;
        match self.upload_parts(&key, &upload, first, &mut log).await {
            Ok(()) => Ok(log.ends),
            Err(failure) => {
                // If the abort fails too, the uploaded parts stay until a lifecycle rule of the bucket
                // removes them.
                let _ = self.loader.backend.abort_upload(&key, &upload).await;
                Err(failure)
            }
        }
    }

    async fn upload_parts(
        &self,
        key: &Path,
        upload: &str,
        first: Part,
        log: &mut LogParts<'_>,
    ) -> Outcome<()> {
        let backend = &self.loader.backend;
        // A folder gets only two parts in flight: more would not speed up a disk, which may also hold the
        // broker's logs.
        let in_flight_max = if backend.is_folder() { 2 } else { PARTS_IN_FLIGHT_MAX };
        let mut tasks = JoinSet::new();
        let mut tags = Vec::new();
        let mut failure = None;
        let mut next = Some(first);
        while next.is_some() || !tasks.is_empty() {
            if let Some(part) = next.take() {
                let loader = Arc::clone(&self.loader);
                let key = key.clone();
                let upload = upload.to_owned();
                let number = tags.len();
                let position = (tags.len() * self.part_size) as u64;
                tags.push(String::new());
                tasks.spawn(async move {
                    let tag = loader.backend.put_part(&key, &upload, number, position, &part.pieces).await;
                    drop(part);
                    tag.map(|tag| (number, tag))
                });
            }
            loop {
                let must_wait = tasks.len() >= in_flight_max || failure.is_some() || log.is_done();
                let ended = if must_wait { tasks.join_next().await } else { tasks.try_join_next() };
                match ended.map(|joined| joined.unwrap_or_else(|_| Err(Failure::stopping()))) {
                    Some(Ok((number, tag))) => tags[number] = tag,
                    Some(Err(cause)) => failure = Some(cause),
                    None => break,
                }
            }
            if failure.is_none() && !log.is_done() {
                next = log.next().await.map_err(|cause| failure = Some(cause)).ok();
            }
        }
        match failure {
            Some(failure) => Err(failure),
            None => backend.complete_upload(key, upload, &tags).await,
        }
    }
}

/// One part of an upload, and the memory that it may use.
struct Part {
    pieces: Vec<Bytes>,
    _memory: Memory,
}

/// A permit from the memory budget of copies, and a reservation of the same size in the cache.
type Memory = (OwnedSemaphorePermit, Reservation);

/// Produces the stored form of a log, split into upload parts of equal size.
struct LogParts<'a> {
    copier: &'a Copier,
    copy: &'a SegmentCopy,
    cancel: &'a Cancel,
    transform: Arc<Transform>,
    chunk_size: u32,
    /// How far the log has been read.
    position: u32,
    /// The bytes that did not fit into the previous part.
    rest: Bytes,
    ends: Vec<u64>,
}

impl LogParts<'_> {
    fn is_done(&self) -> bool {
        self.position == self.copy.segment.size_bytes && self.rest.is_empty()
    }

    async fn next(&mut self) -> Outcome<Part> {
        let part_size = self.copier.part_size;
        let left = (self.copy.segment.size_bytes - self.position) as usize + self.rest.len();
        let scratch = if self.transform.is_identity() { 0 } else { 2 * self.piece_len() as usize };
        let memory = self.copier.reserve(left.min(part_size) + scratch, self.cancel).await?;
        let mut pieces = Vec::new();
        let mut len = 0;
        while len < part_size && !self.is_done() {
            if self.rest.is_empty() {
                self.rest = self.next_piece().await?;
            }
            let piece = self.rest.split_to(self.rest.len().min(part_size - len));
            len += piece.len();
            pieces.push(piece);
        }
        Ok(Part { pieces, _memory: memory })
    }

    /// The length of the next piece to read: a whole number of chunks, or the rest of the log.
    fn piece_len(&self) -> u32 {
        (self.chunk_size * (PIECE_BYTES / self.chunk_size).max(1))
            .min(self.copy.segment.size_bytes - self.position)
    }

    async fn next_piece(&mut self) -> Outcome<Bytes> {
        let Copier { quota, upload_quota, turn, metrics, disk, charge_read, .. } = self.copier;
        let position = self.position;
        let len = self.piece_len() as usize;
        let chunk_size = self.chunk_size as usize;
        let throttle = async {
            let queued_at = Instant::now();
            let _turn = turn.lock().await;
            add(&metrics.copy_throttle_ms, queued_at.elapsed().as_millis() as u64);
            while let Some(delay) = quota.delay().max(upload_quota.delay()) {
                let delay = delay.min(QUOTA_RECHECK);
                tokio::time::sleep(delay).await;
                add(&metrics.copy_throttle_ms, delay.as_millis() as u64);
            }
            quota.count(len);
        };
        self.cancel.or(throttle).await?;
        let delay = charge_read(self.copy.log.path(), len as u64);
        if !delay.is_zero() {
            self.cancel.or(tokio::time::sleep(delay)).await?;
        }
        let disk = Arc::clone(disk);
        let log = self.copy.log.clone();
        let transform = Arc::clone(&self.transform);
        let (piece, ends) = blocking(move || {
            let plain = read(&*disk, &log, position.into(), len)?;
            if transform.is_identity() {
                return Ok((plain.freeze(), Vec::new()));
            }
            let mut out =
                Buffer::new(plain.chunks(chunk_size).map(|it| Transform::stored_len_max(it.len())).sum());
            let mut ends = Vec::new();
            let mut end = 0;
            for chunk in plain.chunks(chunk_size) {
                end += transform.encode(chunk, &mut out[end..])?;
                ends.push(end as u64);
            }
            // Copy the output unless it nearly fills the buffer. Otherwise an upload part made of many highly
            // compressed pieces would keep all their buffers allocated.
            let is_full = end >= out.len() / 8 * 7;
            Ok((if is_full { out.freeze().slice(..end) } else { Bytes::copy_from_slice(&out[..end]) }, ends))
        })
        .await?;
        upload_quota.count(piece.len());
        self.position += len as u32;
        if self.transform.is_compressed {
            let origin = self.ends.last().copied().unwrap_or(0);
            self.ends.extend(ends.iter().map(|end| origin + end));
        }
        Ok(piece)
    }
}

/// The total size of the indexes that are read from files. Files of unknown length count as 0.
fn index_files_len(copy: &SegmentCopy) -> usize {
    let len = |source: &IndexSource| match source {
        IndexSource::File { len: Some(len), .. } => *len as usize,
        _ => 0,
    };
    [&copy.offset_index, &copy.time_index, &copy.producer_snapshot].into_iter().map(len).sum()
}

fn read(disk: &dyn Disk, file: &FileRef, position: u64, len: usize) -> Outcome<Buffer> {
    let mut buffer = Buffer::new(len);
    for slice in slices(len) {
        let at = position + slice.start as u64;
        let buffer = &mut buffer[slice];
        let read = file.get(disk).and_then(|open| read_full(open, buffer, at));
        if read.map_err(|error| unreadable(file, error))? < buffer.len() {
            return Err(unreadable(file, "the file is shorter than the segment"));
        }
    }
    Ok(buffer)
}

fn unreadable(file: &FileRef, cause: impl std::fmt::Display) -> Failure {
    Failure::new(StoreError::Abandoned, format_args!("{}: {cause}", file.path().display()))
}
