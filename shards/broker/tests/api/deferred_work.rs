//! Deferred work runs in steps after the requests, and no request sees that it is unfinished.

use metadata::records::{Record, Resource};
use protocol::ErrorCode;
use sim::rig::Rig;
use sim::rig::numbered::{code, produce};
use sim::rig::records::{config, partition, uuid};

/// More topics than a delta resolves at once.
const TOPICS_COUNT: u8 = 100;

/// The error of a Produce to `t` that arrives in the same pass as these changes.
fn produce_behind(changes: impl Fn(&[String]) -> Vec<Record>) -> Option<i16> {
    let mut rig = Rig::shards(&[]);
    rig.restart_with(1);
    let names =
        Vec::from_iter((0..TOPICS_COUNT).map(|id| if id == 50 { "t".into() } else { format!("t{id}") }));
    for (id, name) in (1..).zip(&names) {
        rig.apply(&[
            Record::Topic { name: name.as_str().into(), id: uuid(id) },
            partition(id, 0, &[1, 2], &[1], 1),
        ]);
    }
    rig.freeze(0, 10);
    rig.apply(&changes(&names));
    let sent = produce(&mut rig, -1, 1_000);
    rig.pass(20);
    code(&mut rig, sent)
}

#[test]
fn produce_sees_a_change_of_many_topics_at_once() {
    let cases = [
        ("retention.ms", "1000000", ErrorCode::None),
        ("max.message.bytes", "10", ErrorCode::MessageTooLarge),
        ("min.insync.replicas", "2", ErrorCode::NotEnoughReplicas),
    ];
    for (key, value, expected) in cases {
        let each =
            |names: &[String]| names.iter().map(|name| config(Resource::topic(name), key, value)).collect();
        assert_eq!(produce_behind(each), Some(expected.code()), "{key}");
    }
}

#[test]
fn produce_sees_a_changed_default_at_once() {
    let default =
        |_: &[String]| vec![config(Resource::broker(protocol::BrokerId(1)), "message.max.bytes", "10")];
    assert_eq!(produce_behind(default), Some(ErrorCode::MessageTooLarge.code()));
}
