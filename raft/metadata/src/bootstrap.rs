//! The bootstrap records that formatting writes: the initial feature levels.
//!
//! metadata.version comes first, then the other features by name. Features at level 0 are omitted, and
//! kraft.version belongs to the quorum. The first active controller writes these records to the log (see
//! [`crate::controller`]).

use crate::features::{FEATURES, KRAFT_VERSION, METADATA_VERSION, MetadataVersion, feature};
use crate::image::{ApplyError, Image};
use crate::records::Record;
use std::collections::BTreeMap;

/// An invalid combination of initial feature levels.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FormatError {
    /// No feature of that name.
    UnknownFeature(String),
    /// The feature has no such level.
    UnsupportedLevel {
        name: String,
        /// The requested level.
        level: i16,
        /// The lowest level.
        min: i16,
        /// The highest level.
        max: i16,
    },
    /// The level needs a higher metadata.version.
    NeedsMetadataVersion {
        name: String,
        /// The requested level.
        level: i16,
        needed: MetadataVersion,
    },
}

/// Returns the initial feature levels, including kraft.version: the defaults of `version` with `overrides`
/// applied.
///
/// # Errors
/// An override is unknown or incompatible with the other levels.
pub fn levels(
    version: MetadataVersion,
    overrides: &BTreeMap<String, i16>,
) -> Result<BTreeMap<&'static str, i16>, FormatError> {
    let mut levels: BTreeMap<&'static str, i16> =
        FEATURES.iter().map(|f| (f.name, f.default_level(version))).collect();
    for (name, level) in overrides {
        let known = feature(name).ok_or_else(|| FormatError::UnknownFeature(name.clone()))?;
        levels.insert(known.name, *level);
    }
    for f in &FEATURES {
        let level = levels[f.name];
        if !(f.min..=f.max).contains(&level) {
            let name = f.name.to_owned();
            return Err(FormatError::UnsupportedLevel { name, level, min: f.min, max: f.max });
        }
        if let Some(needed) = f.needs(level).filter(|needed| levels[METADATA_VERSION] < needed.0) {
            return Err(FormatError::NeedsMetadataVersion { name: f.name.to_owned(), level, needed });
        }
    }
    Ok(levels)
}

/// Builds the FeatureLevelRecords for `levels`.
#[must_use]
pub fn records(levels: &BTreeMap<&'static str, i16>) -> Vec<Record> {
    let level = |name: &str, level: i16| Record::FeatureLevel { name: name.to_owned(), level };
    let first = levels.get(METADATA_VERSION).map(|l| level(METADATA_VERSION, *l));
    let others =
        levels.iter().filter(|(name, l)| ![METADATA_VERSION, KRAFT_VERSION].contains(name) && **l > 0);
    first.into_iter().chain(others.map(|(name, l)| level(name, *l))).collect()
}

/// Checks that bootstrap records are consistent and use levels that this release supports.
///
/// # Errors
/// The first record that cannot be applied.
pub fn check(records: &[Record]) -> Result<(), ApplyError> {
    let mut image = Image::empty();
    records.iter().try_for_each(|record| image.apply(record))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(version: i16, overrides: &[(&str, i16)]) -> Result<String, FormatError> {
        let overrides = overrides.iter().map(|(name, level)| ((*name).to_owned(), *level)).collect();
        let records = records(&levels(MetadataVersion(version), &overrides)?);
        let texts = records.iter().map(|r| match r {
            Record::FeatureLevel { name, level } => format!("{name}={level}"),
            other => panic!("{other:?}"),
        });
        Ok(texts.collect::<Vec<_>>().join(" "))
    }

    #[test]
    fn a_fresh_directory_gets_the_records_kafka_writes() {
        let all = "metadata.version=33 eligible.leader.replicas.version=1 group.version=1 share.version=2 \
                   streams.version=1 transaction.version=2";
        assert_eq!(shown(33, &[]).unwrap(), all);
        assert_eq!(
            shown(33, &[("transaction.version", 1)]).unwrap(),
            all.replace("transaction.version=2", "transaction.version=1")
        );
        assert_eq!(shown(25, &[]).unwrap(), "metadata.version=25 group.version=1 transaction.version=2");
        assert_eq!(shown(21, &[("kraft.version", 1)]).unwrap(), "metadata.version=21");
    }

    #[test]
    fn bootstrap_rejects_a_newer_metadata_version() {
        let level = |level| Record::FeatureLevel { name: METADATA_VERSION.to_owned(), level };
        assert_eq!(check(&[level(33)]), Ok(()));
        assert!(check(&[level(35)]).is_err());
        assert!(check(&[Record::RemoveTopic { id: protocol::Uuid([1; 16]) }]).is_err());
    }

    #[test]
    fn incompatible_feature_levels_are_rejected() {
        assert_eq!(shown(33, &[("x", 1)]), Err(FormatError::UnknownFeature("x".to_owned())));
        assert!(matches!(shown(33, &[("group.version", 2)]), Err(FormatError::UnsupportedLevel { .. })));
        assert!(matches!(shown(34, &[]), Err(FormatError::UnsupportedLevel { .. })));
        assert!(matches!(
            shown(21, &[("eligible.leader.replicas.version", 1)]),
            Err(FormatError::NeedsMetadataVersion { needed: MetadataVersion(23), .. })
        ));
    }
}
