//! `.rsm-manifest` of Aiven's plugin: where a segment's chunks and indexes are, and how they are encoded
//! (`storage/FORMAT.md`).
//!
//! Invariant: a parsed manifest has one stored size for each chunk of the segment, and none is larger than
//! that chunk can become.

use std::ops::Range;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use protocol::Reader;
use serde_json::{Value, json};

use crate::failure::{Failure, Outcome};
use crate::transform::{Transform, ZSTD_LEVEL};

/// The maximum size of a manifest, which is enough to list the sizes of a million chunks.
pub const MANIFEST_BYTES_MAX: u64 = 4 << 20;
pub const CHUNKS_COUNT_MAX: u32 = 1 << 20;
/// The most JSON values in a manifest, since a parsed value takes far more memory than its text. A real
/// manifest has a few dozen, plus one for each leader epoch.
const VALUES_COUNT_MAX: usize = 50_000;

/// In the order of `IndexKind`.
const INDEX_NAMES: [&str; 5] = ["offset", "timestamp", "producerSnapshot", "leaderEpoch", "transaction"];

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Manifest {
    pub file_size: u32,
    pub chunk_size: u32,
    pub stored: StoredSizes,
    /// The range of each index in `.indexes`.
    pub indexes: [Range<u64>; 5],
    pub is_compressed: bool,
    pub encryption: Option<Encryption>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum StoredSizes {
    Fixed {
        size: u32,
        last_size: u32,
    },
    /// Where each chunk ends in `.log`.
    Variable(Vec<u64>),
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Encryption {
    /// The key pair's id, a colon, and the wrapped key in base64.
    pub data_key: String,
    pub aad: Vec<u8>,
}

impl Manifest {
    /// A manifest for a log that is neither compressed nor encrypted, without indexes.
    pub fn plain(file_size: u32) -> Self {
        Self {
            file_size,
            chunk_size: file_size.max(1),
            stored: StoredSizes::Fixed { size: file_size, last_size: file_size },
            indexes: Default::default(),
            is_compressed: false,
            encryption: None,
        }
    }

    /// `file_size` is the segment's size in its metadata.
    pub fn parse(text: &[u8], file_size: u32) -> Outcome<Self> {
        let invalid = |what: &str| Failure::corrupt(format_args!("the manifest has an invalid {what}"));
        if text.iter().filter(|byte| b",[{".contains(byte)).count() > VALUES_COUNT_MAX {
            return Err(invalid("number of members"));
        }
        let root: Value = serde_json::from_slice(text).map_err(|_| invalid("JSON text"))?;
        if root["version"] != "1" {
            return Err(invalid("version"));
        }
        let int = |object: &Value, name: &str| {
            let number = object[name].as_i64().and_then(|number| i32::try_from(number).ok());
            number.and_then(|number| u32::try_from(number).ok()).ok_or_else(|| invalid(name))
        };
        let chunks = &root["chunkIndex"];
        if int(chunks, "originalFileSize")? != file_size {
            return Err(invalid("originalFileSize"));
        }
        let chunk_size = int(chunks, "originalChunkSize")?;
        if chunk_size == 0 {
            return Err(invalid("originalChunkSize"));
        }
        let count = file_size.div_ceil(chunk_size);
        let size_max = Transform::stored_len_max(chunk_size.min(file_size) as usize) as u32;
        let stored = match chunks["type"].as_str() {
            Some("fixed") => {
                let size = int(chunks, "transformedChunkSize")?;
                let last_size = int(chunks, "finalTransformedChunkSize")?;
                ((count <= 1 || size <= size_max) && last_size <= size_max)
                    .then_some(StoredSizes::Fixed { size, last_size })
            }
            Some("variable") => (chunks["transformedChunks"].as_str())
                .and_then(|text| decode_sizes(text, count, size_max))
                .map(StoredSizes::Variable),
            _ => None,
        };
        let mut indexes: [Range<u64>; 5] = Default::default();
        for (range, name) in indexes.iter_mut().zip(INDEX_NAMES) {
            // A missing JSON field is an error. For the transaction index it must not be read as "no aborted
            // transactions".
            let index = root["segmentIndexes"].get(name).ok_or_else(|| invalid("segmentIndexes"))?;
            if name != "transaction" || !index.is_null() {
                let position = u64::from(int(index, "position")?);
                *range = position..position + u64::from(int(index, "size")?);
            }
        }
        let encryption = match &root["encryption"] {
            Value::Null => None,
            encryption => {
                let aad = encryption["aad"].as_str().and_then(|aad| STANDARD.decode(aad).ok());
                let (data_key, aad) =
                    encryption["dataKey"].as_str().zip(aad).ok_or_else(|| invalid("encryption"))?;
                Some(Encryption { data_key: data_key.to_owned(), aad })
            }
        };
        Ok(Self {
            file_size,
            chunk_size,
            stored: stored.ok_or_else(|| invalid("chunkIndex"))?,
            indexes,
            is_compressed: root["compression"].as_bool().ok_or_else(|| invalid("compression"))?,
            encryption,
        })
    }

    /// Without `remoteLogSegmentMetadata`, which the plugin does not read.
    pub fn encode(&self) -> Outcome<Vec<u8>> {
        let mut chunks = match &self.stored {
            StoredSizes::Fixed { size, last_size } => {
                json!({"type": "fixed", "transformedChunkSize": size, "finalTransformedChunkSize": last_size})
            }
            StoredSizes::Variable(ends) => {
                json!({"type": "variable", "transformedChunks": encode_sizes(ends)?})
            }
        };
        chunks["originalChunkSize"] = self.chunk_size.into();
        chunks["originalFileSize"] = self.file_size.into();
        let mut indexes = json!({});
        for (range, name) in self.indexes.iter().zip(INDEX_NAMES) {
            indexes[name] = match name == "transaction" && range.is_empty() {
                true => Value::Null,
                false => json!({"position": range.start, "size": range.end - range.start}),
            };
        }
        let mut root = json!({"version": "1", "chunkIndex": chunks, "segmentIndexes": indexes, "compression": self.is_compressed});
        if let Some(Encryption { data_key, aad }) = &self.encryption {
            root["encryption"] = json!({"dataKey": data_key, "aad": STANDARD.encode(aad)});
        }
        let text = root.to_string().into_bytes();
        // Fail the copy if the manifest exceeds the size limit for reads, since it could never be read back.
        if text.len() as u64 > MANIFEST_BYTES_MAX {
            return Err(Failure::unavailable("the manifest is too large: raise chunk.size"));
        }
        Ok(text)
    }

    /// The position of a chunk in the `.log` object. If `chunk` equals the chunk count, the end of the last
    /// chunk.
    pub fn stored_position(&self, chunk: u32) -> u64 {
        match &self.stored {
            _ if chunk == 0 => 0,
            StoredSizes::Variable(ends) => ends[chunk as usize - 1],
            StoredSizes::Fixed { size, last_size } => {
                let is_last = chunk == self.file_size.div_ceil(self.chunk_size);
                u64::from(chunk - 1) * u64::from(*size) + u64::from(if is_last { *last_size } else { *size })
            }
        }
    }

    pub fn memory_bytes(&self) -> usize {
        let sizes = if let StoredSizes::Variable(ends) = &self.stored { size_of_val(&ends[..]) } else { 0 };
        sizes + self.encryption.as_ref().map_or(0, |it| it.data_key.len() + 2 * it.aad.len())
    }
}

fn decode_sizes(text: &str, count: u32, size_max: u32) -> Option<Vec<u64>> {
    if count > CHUNKS_COUNT_MAX {
        return None;
    }
    let mut bytes = vec![0; 13 + 4 * count as usize];
    let len = zstd::bulk::decompress_to_buffer(&STANDARD.decode(text).ok()?, &mut bytes[..]).ok()?;
    let mut reader = Reader::new(&bytes[..len]);
    let mut number = |width: usize| {
        Some(reader.take(width).ok()?.iter().fold(0, |number: u64, byte| (number << 8) | u64::from(*byte)))
    };
    if number(4)? != u64::from(count) {
        return None;
    }
    let (base, width) =
        if count > 1 { (number(4)?, number(1).filter(|it| (1..=4).contains(it))?) } else { (0, 0) };
    let mut ends = Vec::with_capacity(count as usize);
    let mut end = 0;
    for left in (0..count).rev() {
        let size = if left == 0 { number(4)? } else { base + number(width as usize)? };
        end += Some(size).filter(|size| *size <= u64::from(size_max))?;
        ends.push(end);
    }
    Some(ends)
}

fn encode_sizes(ends: &[u64]) -> Outcome<String> {
    let starts = [0].iter().chain(ends);
    let sizes: Vec<u32> = ends.iter().zip(starts).map(|(end, start)| (end - start) as u32).collect();
    let mut bytes = (sizes.len() as u32).to_be_bytes().to_vec();
    if let Some((last, others)) = sizes.split_last() {
        if let (Some(base), Some(max)) = (others.iter().min(), others.iter().max()) {
            let width = (4 - (max - base).leading_zeros() as usize / 8).max(1);
            bytes.extend(base.to_be_bytes());
            bytes.push(width as u8);
            others.iter().for_each(|size| bytes.extend(&(size - base).to_be_bytes()[4 - width..]));
        }
        bytes.extend(last.to_be_bytes());
    }
    Ok(STANDARD.encode(zstd::bulk::compress(&bytes, ZSTD_LEVEL).map_err(Failure::unavailable)?))
}
