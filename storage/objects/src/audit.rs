//! Compares the objects in a store with the segments in the metadata. Reads no object and changes none.

use std::collections::BTreeMap;

use storage::names;
use storage::store::StoredSegment;

use crate::failure::Outcome;
use crate::layout::Layout;
use crate::load::Loader;

/// Which objects must exist, given a segment's state.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Expected {
    /// The segment's copy has finished, so all of its objects must exist.
    All,
    /// The segment is being copied or deleted, so any of its objects may be missing.
    Any,
}

#[derive(Clone, PartialEq, Eq, Default, Debug)]
pub struct Audit {
    pub objects_count: usize,
    pub bytes: u64,
    /// The keys of the missing objects of segments whose copy has finished.
    pub missing: Vec<String>,
    /// Uncompressed, unencrypted `.log` objects whose size differs from the metadata: key, size, expected
    /// size.
    pub wrong_size: Vec<(String, u64, u64)>,
    /// Objects in a partition's folder that have a segment file suffix but belong to no known segment: key
    /// and size.
    pub orphaned: Vec<(String, u64)>,
}

/// The objects under the configured prefix, by key, with their sizes.
pub type Listing = BTreeMap<String, u64>;

pub async fn compare(
    loader: &Loader,
    mut listing: Listing,
    segments: &[(StoredSegment, Expected)],
) -> Outcome<Audit> {
    let Loader { layout, backend, .. } = loader;
    let bytes = listing.values().copied().fold(0, u64::saturating_add);
    let mut audit = Audit { objects_count: listing.len(), bytes, ..Audit::default() };
    let suffixes = layout.suffixes();
    for (segment, expected) in segments {
        for &suffix in &suffixes {
            let key = layout.key(segment, suffix)?;
            let listed = listing.remove(key.as_ref());
            if *expected == Expected::Any || suffix == names::TXNINDEX {
                continue;
            }
            let expected_size = u64::from(segment.size_bytes);
            let is_sized = matches!(layout, Layout::Local) && suffix == names::LOG;
            let is_right = |size: u64| !is_sized || size == expected_size;
            if listed.is_some_and(is_right) {
                continue;
            }
            // Query the object directly, since it may have been written after the listing or under another
            // prefix.
            match backend.size(&key).await? {
                None => audit.missing.push(key.to_string()),
                Some(size) if !is_right(size) => {
                    audit.wrong_size.push((key.to_string(), size, expected_size))
                }
                Some(_) => {}
            }
        }
    }
    let is_of_a_segment =
        |key: &str| layout.is_in_partition_folder(key) && suffixes.iter().any(|suffix| key.ends_with(suffix));
    audit.orphaned = listing.into_iter().filter(|(key, _)| is_of_a_segment(key)).collect();
    Ok(audit)
}
