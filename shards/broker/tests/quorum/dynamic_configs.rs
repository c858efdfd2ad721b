//! A dynamic config that decides access and cannot be honoured stops the node.

use metadata::features::MetadataVersion;
use metadata::records::{Record, Resource};
use protocol::{BrokerId, Timestamp};
use sim::assemble::Shape;
use sim::rig::Rig;

use crate::files::{LOG, epoch, log_end};
use crate::replicas::register;

const KEY: &str = "listener.name.plain.principal.builder.class";

/// A node whose log ends with these values of [`KEY`], and which has not read them yet.
fn stored(values: &[Option<&str>]) -> Rig {
    let mut rig = Rig::quorum(Shape::default());
    register(&mut rig);
    for value in values {
        let resource = Resource::broker(BrokerId(1));
        let mut bytes = Vec::new();
        let record = Record::Config { resource, key: KEY.to_owned(), value: value.map(str::to_owned) };
        record.encode(MetadataVersion::LATEST, &mut bytes).expect("it can be written");
        let batch = raft::control::data_batch(log_end(&rig), epoch(&rig), Timestamp(0), &[bytes.into()]);
        rig.write(LOG, &[rig.read(LOG).expect("a segment"), batch].concat());
    }
    rig
}

fn is_stopped_by_key(rig: &Rig) -> bool {
    rig.running().fatal.as_ref().is_some_and(|why| why.contains(&format!("--delete-config {KEY}")))
}

#[test]
fn a_dynamic_principal_builder_stops_the_start_before_a_shard_gets_metadata() {
    let mut rig = stored(&[Some("com.example.Builder")]);
    let before = rig.published().map(|published| published.offset);
    rig.restart();
    assert!(is_stopped_by_key(&rig));
    assert!(rig.published().map(|published| published.offset) <= before);
}

#[test]
fn a_dynamic_principal_builder_that_was_deleted_later_does_not_stop_the_start() {
    let mut rig = stored(&[Some("com.example.Builder"), None]);
    rig.restart();
    rig.pass(20_000);
    assert_eq!(rig.running().fatal, None);
}

#[test]
fn a_node_without_a_quorum_judges_dynamic_configs_by_its_own_log() {
    let mut rig = stored(&[Some("com.example.Builder")]);
    rig.shape.props.push(("controller.quorum.voters", "1@127.0.0.1:9093,2@127.0.0.1:9193".to_owned()));
    rig.restart();
    rig.pass(9_000);
    assert_eq!(rig.running().fatal, None, "a leader may still report that the key was deleted");
    rig.pass(5_000);
    assert!(is_stopped_by_key(&rig));
}
