//! The keys of a segment's objects in both layouts, and the custom metadata of Aiven's plugin
//! (`storage/FORMAT.md`).

use bytes::Bytes;
use metadata::topics::name_error;
use object_store::path::Path;
use protocol::wire::{Tags, put_string};
use protocol::{EncodeError, Reader, Uuid, varint};
use storage::names;
use storage::store::{IndexKind, StoredSegment};

use crate::failure::{Failure, Outcome};
use crate::rsa::KeyRing;

pub const INDEXES: &str = ".indexes";
pub const MANIFEST: &str = ".rsm-manifest";
const LEADER_EPOCHS: &str = ".leader_epoch_checkpoint";

/// The maximum key length in S3, Google Cloud Storage and Azure. It also keeps URLs below 64 KiB, above which
/// `object_store` panics.
const KEY_LEN_MAX: usize = 1024;
/// The rest of a key has up to 340 bytes.
pub const PREFIX_LEN_MAX: usize = KEY_LEN_MAX - 340;

/// In the order in which the indexes are stored in the `.indexes` object.
pub const INDEX_KINDS: [IndexKind; 5] = [
    IndexKind::Offset,
    IndexKind::Time,
    IndexKind::ProducerSnapshot,
    IndexKind::LeaderEpochs,
    IndexKind::Transactions,
];

pub enum Layout {
    /// `LocalTieredStorage`: the segment's files as they are.
    Local,
    Aiven(Aiven),
}

/// The settings for writing segments in Aiven's layout. Reads use each segment's manifest instead.
pub struct Aiven {
    pub prefix: String,
    pub chunk_size: u32,
    pub compression: Compression,
    pub keys: KeyRing,
    pub custom_fields: Vec<CustomField>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Compression {
    Never,
    Always,
    /// Compresses a segment unless its first batch is already compressed.
    UnlessCompressed,
}

/// The fields of the plugin's custom metadata. Each discriminant is the field's tag.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum CustomField {
    RemoteSize = 0,
    ObjectPrefix = 1,
    ObjectKey = 2,
}

impl CustomField {
    pub fn named(name: &str) -> Option<Self> {
        match name {
            "REMOTE_SIZE" => Some(Self::RemoteSize),
            "OBJECT_PREFIX" => Some(Self::ObjectPrefix),
            "OBJECT_KEY" => Some(Self::ObjectKey),
            _ => None,
        }
    }
}

impl Layout {
    pub fn key(&self, segment: &StoredSegment, suffix: &str) -> Outcome<Path> {
        let StoredSegment { topic, topic_id, partition, id, base, .. } = segment;
        let key = match self {
            Self::Local => format!("{topic}-{partition}-{topic_id}/{:020}-{id}{suffix}", base.0),
            Self::Aiven(aiven) => {
                let (prefix, key) = custom_key(&segment.custom_metadata)?;
                let key = key.unwrap_or_else(|| aiven_key(segment));
                format!("{}{key}{suffix}", prefix.as_ref().unwrap_or(&aiven.prefix))
            }
        };
        // Among other things, parsing rejects `..`, so that a key cannot escape the root folder.
        let path = Path::parse(&key).ok().filter(|_| key.len() <= KEY_LEN_MAX);
        path.ok_or_else(|| Failure::corrupt("the segment's metadata gives an invalid object key"))
    }

    /// The suffixes of a segment's objects, in the order in which they are written. All but `.txnindex` must
    /// exist.
    pub fn suffixes(&self) -> Vec<&'static str> {
        match self {
            Self::Local => [names::LOG].into_iter().chain(INDEX_KINDS.map(local_suffix)).collect(),
            Self::Aiven(_) => vec![names::LOG, INDEXES, MANIFEST],
        }
    }

    /// Whether `key` is in a partition folder of this layout, where this cluster could have written it. Other
    /// clusters and programs may share the store.
    pub fn is_in_partition_folder(&self, key: &str) -> bool {
        let names = Vec::from_iter(key.strip_prefix(self.prefix()).unwrap_or_default().split('/'));
        let partition = match (self, &names[..]) {
            (Self::Local, [folder, _]) => without_topic_id(folder).and_then(|rest| rest.rsplit_once('-')),
            (Self::Aiven(_), [folder, index, _]) => without_topic_id(folder).zip(Some(*index)),
            _ => None,
        };
        partition.is_some_and(|(topic, index)| name_error(topic).is_none() && index.parse::<u32>().is_ok())
    }

    pub fn prefix(&self) -> &str {
        match self {
            Self::Local => "",
            Self::Aiven(aiven) => &aiven.prefix,
        }
    }
}

impl Aiven {
    /// Empty if no field is configured.
    pub fn custom_metadata(&self, segment: &StoredSegment, remote_size: u64) -> Result<Bytes, EncodeError> {
        let mut out = Vec::new();
        if !self.custom_fields.is_empty() {
            let tags = Tags::begin(&mut out);
            let fields = [CustomField::RemoteSize, CustomField::ObjectPrefix, CustomField::ObjectKey];
            for field in fields.into_iter().filter(|field| self.custom_fields.contains(field)) {
                tags.put(&mut out, field as u32, |out| match field {
                    CustomField::RemoteSize => {
                        varint::write_varlong(out, remote_size as i64);
                        Ok(())
                    }
                    CustomField::ObjectPrefix => put_string(out, &self.prefix, true),
                    CustomField::ObjectKey => put_string(out, &aiven_key(segment), true),
                })?;
            }
        }
        Ok(out.into())
    }
}

pub fn local_suffix(kind: IndexKind) -> &'static str {
    match kind {
        IndexKind::Offset => names::INDEX,
        IndexKind::Time => names::TIMEINDEX,
        IndexKind::ProducerSnapshot => names::SNAPSHOT,
        IndexKind::LeaderEpochs => LEADER_EPOCHS,
        IndexKind::Transactions => names::TXNINDEX,
    }
}

/// Strips the trailing `-TOPIC_ID` from a folder name. The id has 22 characters, and may itself contain
/// hyphens.
fn without_topic_id(folder: &str) -> Option<&str> {
    let (rest, id) = folder.split_at_checked(folder.len().checked_sub(22)?)?;
    Uuid::parse(id).and(rest.strip_suffix('-'))
}

/// A segment's object key in Aiven's layout, without the key prefix and the file suffix.
fn aiven_key(segment: &StoredSegment) -> String {
    let StoredSegment { topic, topic_id, partition, id, base, .. } = segment;
    format!("{topic}-{topic_id}/{partition}/{:020}-{id}", base.0)
}

/// The prefix and the key that the custom metadata names.
fn custom_key(custom_metadata: &[u8]) -> Outcome<(Option<String>, Option<String>)> {
    let mut prefix = None;
    let mut key = None;
    if !custom_metadata.is_empty() {
        let read = Reader::new(custom_metadata).tags(|reader, tag| {
            let field = match tag {
                _ if tag == CustomField::ObjectPrefix as u32 => &mut prefix,
                _ if tag == CustomField::ObjectKey as u32 => &mut key,
                _ => return Ok(false),
            };
            *field = Some(reader.string(true)?.into_owned());
            Ok(true)
        });
        read.map_err(|_| Failure::corrupt("the segment's custom metadata is invalid"))?;
    }
    Ok((prefix, key))
}
