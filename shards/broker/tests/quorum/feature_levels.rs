//! A broker exits at once if the cluster has a feature level that it does not support.

use metadata::features::MetadataVersion;
use protocol::Timestamp;
use sim::assemble::Shape;
use sim::rig::Rig;
use sim::rig::records::feature;

use crate::files::{LOG, epoch, log_end};
use crate::replicas::register;

/// Why a node exits whose log ends with these levels.
fn exit_reason(levels: &[(&str, i16)], has_unstable: bool) -> Option<String> {
    let mut rig = Rig::quorum(Shape::default());
    register(&mut rig);
    for (name, level) in levels {
        let mut bytes = Vec::new();
        feature(name, *level).encode(MetadataVersion::LATEST, &mut bytes).expect("it can be written");
        let batch = raft::control::data_batch(log_end(&rig), epoch(&rig), Timestamp(0), &[bytes.into()]);
        rig.write(LOG, &[rig.read(LOG).expect("a segment"), batch].concat());
    }
    rig.shape.props.push(("unstable.feature.versions.enable", has_unstable.to_string()));
    rig.restart();
    rig.running().fatal.clone()
}

#[test]
fn an_unsupported_feature_level_stops_the_start_by_its_name() {
    for (level, expected) in [
        (("metadata.version", 34), "level 34 of metadata.version (4.5-IV0) is not supported"),
        (("metadata.version", 35), "level 35 of metadata.version (4.5-IV1) is not supported"),
        (("mirror.version", 1), "level 1 of mirror.version is not supported"),
        (("share.version", 3), "level 3 of share.version is not supported"),
    ] {
        let why = exit_reason(&[level], false);
        assert!(why.as_ref().is_some_and(|why| why.contains(expected)), "{why:?}");
    }
}

#[test]
fn a_feature_level_that_was_lowered_again_or_is_enabled_does_not_stop_the_start() {
    assert_eq!(exit_reason(&[("metadata.version", 34), ("metadata.version", 33)], false), None);
    assert_eq!(exit_reason(&[("mirror.version", 1), ("mirror.version", 0)], false), None);
    assert_eq!(exit_reason(&[("metadata.version", 34)], true), None);
}
