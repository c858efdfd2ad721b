//! Loads the parts of a remote segment through the cache: its format, its indexes, and its log in blocks.
//!
//! A block is the unit of a request to the store: some megabytes of the log as it was on the broker, and a
//! whole number of chunks if those are compressed or encrypted. Knows nothing of batches.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use storage::names;
use storage::store::{IndexKind, StoreError, StoredSegment};
use storage::txn_index::{self, AbortedTxn};

use crate::backend::{Backend, Extent};
use crate::buffer::Buffer;
use crate::cache::{Cache, Entry, Part};
use crate::failure::{Failure, Outcome, blocking};
use crate::layout::{INDEXES, Layout, MANIFEST, local_suffix};
use crate::manifest::{MANIFEST_BYTES_MAX, Manifest};
use crate::transform::{Cipher, Transform};

/// The maximum size of an index. Kafka's default is 10 MiB, and a producer snapshot of five million producers
/// fits too.
pub const INDEX_BYTES_MAX: u64 = 256 << 20;
/// The reservation for an object of unknown size.
const SMALL_OBJECT_BYTES: usize = 64 << 10;

/// Stands in for a chunk that cannot be decoded. No batch header starts with it, so the reader's checks
/// reject the batches in that chunk, and the rest of the block stays readable.
const CORRUPT_CHUNK_FILL: u8 = 0xff;

/// How one segment is stored.
pub struct Format {
    manifest: Manifest,
    transform: Transform,
    pub block_size: u32,
}

impl Format {
    fn new(manifest: Manifest, transform: Transform, block_size: u32) -> Self {
        let unit = if transform.is_identity() { 1 } else { manifest.chunk_size };
        Self { manifest, transform, block_size: unit * (block_size / unit).max(1) }
    }

    /// Whether the log is neither compressed nor encrypted.
    pub fn is_plain(&self) -> bool {
        self.transform.is_identity()
    }

    /// The memory that the load of a block needs.
    pub fn load_bytes(&self, block: u32) -> usize {
        self.range_load_bytes(&self.block_range(block))
    }

    pub fn block_range(&self, block: u32) -> Range<u32> {
        let start = block * self.block_size;
        start..start + self.block_size.min(self.manifest.file_size - start)
    }

    /// Widens `bytes` to a range that one request can load: from the start of their first chunk to the end of
    /// their last block.
    pub fn span(&self, bytes: Range<u32>) -> Range<u32> {
        let unit = if self.transform.is_identity() { 1 } else { self.manifest.chunk_size };
        bytes.start / unit * unit..self.block_range((bytes.end - 1) / self.block_size).end
    }

    fn range_load_bytes(&self, range: &Range<u32>) -> usize {
        let stored = if self.transform.is_identity() { 0..0 } else { self.stored_range(range) };
        range.len() + (stored.end - stored.start) as usize
    }

    fn chunks(&self, range: &Range<u32>) -> Range<u32> {
        range.start / self.manifest.chunk_size..range.end.div_ceil(self.manifest.chunk_size)
    }

    /// The byte range of the `.log` object that holds the chunks for `range`.
    fn stored_range(&self, range: &Range<u32>) -> Range<u64> {
        let chunks = self.chunks(range);
        self.manifest.stored_position(chunks.start)..self.manifest.stored_position(chunks.end)
    }
}

pub struct Loader {
    pub layout: Layout,
    pub backend: Backend,
    pub cache: Arc<Cache>,
    pub block_size: u32,
}

impl Loader {
    pub fn format(self: &Arc<Self>, segment: &StoredSegment) -> Entry<Format> {
        if let Layout::Local = self.layout {
            let manifest = Manifest::plain(segment.size_bytes);
            return Entry::Ready(Arc::new(Format::new(manifest, Transform::default(), self.block_size)));
        }
        self.cached(segment, Part::Format, SMALL_OBJECT_BYTES, Self::load_format)
    }

    /// `block` must start within the segment.
    pub fn block(
        self: &Arc<Self>,
        segment: &StoredSegment,
        format: &Arc<Format>,
        block: u32,
    ) -> Entry<Bytes> {
        self.range(segment, format, Part::Block(block), format.block_range(block))
    }

    /// `range` is that of the block or span that `part` names.
    pub fn range(
        self: &Arc<Self>,
        segment: &StoredSegment,
        format: &Arc<Format>,
        part: Part,
        range: Range<u32>,
    ) -> Entry<Bytes> {
        let bytes = format.range_load_bytes(&range);
        let format = Arc::clone(format);
        self.cached(segment, part, bytes, move |loader, segment| {
            loader.load_range(segment, Arc::clone(&format), range.clone())
        })
    }

    pub async fn index(self: &Arc<Self>, segment: &StoredSegment, kind: IndexKind) -> Outcome<Bytes> {
        let format = self.format(segment).value().await?;
        let bytes = self.index_bytes(segment, &format, kind);
        let entry = self.cached(segment, Part::Index(kind), bytes, move |loader, segment| {
            let format = Arc::clone(&format);
            async move {
                let index = loader.load_index(&segment, &format, kind).await?;
                let len = index.len();
                Ok((index, len))
            }
        });
        Ok(Bytes::clone(&*entry.value().await?))
    }

    pub async fn aborted(self: &Arc<Self>, segment: &StoredSegment) -> Outcome<Arc<[AbortedTxn]>> {
        let format = self.format(segment).value().await?;
        let bytes = 2 * self.index_bytes(segment, &format, IndexKind::Transactions);
        let entry = self.cached(segment, Part::Aborted, bytes, move |loader, segment| {
            let format = Arc::clone(&format);
            async move {
                let index = loader.load_index(&segment, &format, IndexKind::Transactions).await?;
                let aborted = txn_index::decode(&index, segment.base, segment.last.plus(1))
                    .ok_or_else(|| Failure::corrupt("the transaction index is invalid"))?;
                Ok((Arc::<[AbortedTxn]>::from(aborted), index.len()))
            }
        });
        Ok(Arc::clone(&*entry.value().await?))
    }

    pub fn has_room_ahead(&self, segment: &StoredSegment, bytes: usize) -> bool {
        self.cache.admission.has_room_ahead(segment.into(), bytes)
    }

    pub fn cached<T, F>(
        self: &Arc<Self>,
        segment: &StoredSegment,
        part: Part,
        bytes: usize,
        attempt: impl Fn(Arc<Self>, StoredSegment) -> F + Send + Sync + 'static,
    ) -> Entry<T>
    where
        T: Send + Sync + 'static,
        F: Future<Output = Outcome<(T, usize)>> + Send + 'static,
    {
        self.cache.get((segment.into(), part), bytes, || {
            let loader = Arc::clone(self);
            let segment = segment.clone();
            move || attempt(Arc::clone(&loader), segment.clone())
        })
    }

    async fn load_format(self: Arc<Self>, segment: StoredSegment) -> Outcome<(Format, usize)> {
        let key = self.layout.key(&segment, MANIFEST)?;
        let text = self.backend.get(&key, Extent::Whole { len_max: MANIFEST_BYTES_MAX }).await?;
        blocking(move || {
            let manifest = Manifest::parse(&text, segment.size_bytes)?;
            let cipher = match (&manifest.encryption, &self.layout) {
                (Some(encryption), Layout::Aiven(aiven)) => Some(Cipher::recover(&aiven.keys, encryption)?),
                _ => None,
            };
            let transform = Transform { is_compressed: manifest.is_compressed, cipher };
            let bytes = manifest.memory_bytes();
            Ok((Format::new(manifest, transform, self.block_size), bytes))
        })
        .await
    }

    async fn load_range(
        self: Arc<Self>,
        segment: StoredSegment,
        format: Arc<Format>,
        wanted: Range<u32>,
    ) -> Outcome<(Bytes, usize)> {
        let key = self.layout.key(&segment, names::LOG)?;
        let start = wanted.start;
        let len = wanted.end - wanted.start;
        if format.transform.is_identity() {
            let range = u64::from(start)..u64::from(start + len);
            return Ok((self.backend.get(&key, Extent::Range(range)).await?.freeze(), len as usize));
        }
        let range = format.stored_range(&wanted);
        let origin = range.start;
        let mut stored = self.backend.get(&key, Extent::Range(range)).await?;
        let shared = Arc::clone(&format);
        let (bytes, failure) = blocking(move || {
            let format = shared;
            let mut out = Buffer::new(len as usize);
            let mut failure = None;
            let at = |chunk| (format.manifest.stored_position(chunk) - origin) as usize;
            for (chunk, out) in
                format.chunks(&wanted).zip(out.chunks_mut(format.manifest.chunk_size as usize))
            {
                if let Err(cause) = format.transform.decode(&mut stored[at(chunk)..at(chunk + 1)], out) {
                    out.fill(CORRUPT_CHUNK_FILL);
                    failure = Some(cause);
                }
            }
            Ok((out.freeze(), failure))
        })
        .await?;
        if let Some(failure) = failure
            && !self.is_format_confirmed(&segment, &format).await?
        {
            return Err(failure);
        }
        Ok((bytes, len as usize))
    }

    /// Whether the objects match the manifest's sizes and encryption key. If not, a chunk that fails to
    /// decode may be intact, and the manifest wrong.
    async fn is_format_confirmed(&self, segment: &StoredSegment, format: &Format) -> Outcome<bool> {
        let manifest = &format.manifest;
        let size = manifest.stored_position(manifest.file_size.div_ceil(manifest.chunk_size));
        if self.backend.size(&self.layout.key(segment, names::LOG)?).await? != Some(size) {
            return Ok(false);
        }
        Ok(format.transform.cipher.is_none()
            || !self.load_index(segment, format, IndexKind::Time).await?.is_empty())
    }

    /// The size of an index. It is an estimate in the `LocalTieredStorage` layout, which has no manifest.
    fn index_bytes(&self, segment: &StoredSegment, format: &Format, kind: IndexKind) -> usize {
        let range = &format.manifest.indexes[kind as usize];
        match self.layout {
            Layout::Local => segment.size_bytes as usize / 256,
            Layout::Aiven(_) => (range.end - range.start).min(INDEX_BYTES_MAX) as usize,
        }
    }

    async fn load_index(&self, segment: &StoredSegment, format: &Format, kind: IndexKind) -> Outcome<Bytes> {
        if let Layout::Local = self.layout {
            let key = self.layout.key(segment, local_suffix(kind))?;
            return match self.backend.get(&key, Extent::Whole { len_max: INDEX_BYTES_MAX }).await {
                // The transaction index is optional. But check that the log still exists, so that a deleted
                // segment is not mistaken for a segment without aborted transactions.
                Err(failure) if failure.error == StoreError::NotFound && kind == IndexKind::Transactions => {
                    let log_size = self.backend.size(&self.layout.key(segment, names::LOG)?).await?;
                    log_size.map(|_| Bytes::new()).ok_or(failure)
                }
                index => Ok(index?.freeze()),
            };
        }
        let range = format.manifest.indexes[kind as usize].clone();
        if range.end - range.start > INDEX_BYTES_MAX {
            return Err(Failure::corrupt("the manifest has an invalid index size"));
        }
        let mut stored = self.backend.get(&self.layout.key(segment, INDEXES)?, Extent::Range(range)).await?;
        match &format.transform.cipher {
            Some(cipher) if !stored.is_empty() => Ok(Bytes::copy_from_slice(cipher.open(&mut stored)?)),
            _ => Ok(stored.freeze()),
        }
    }
}
