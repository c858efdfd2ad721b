//! No background task acts on a config that a change of many topics has replaced, but not yet resolved.

use metadata::records::{Record, Resource};
use protocol::client::produce::ProduceRequest;
use protocol::{ErrorCode, Uuid};
use sim::queue::WALL_BEGIN;
use sim::rig::Rig;
use sim::rig::compaction::{compacted, offsets, put};
use sim::rig::quotas::record;
use sim::rig::records::{config, uuid};
use sim::rig::tiering::{SETTINGS, listed, set, starts, tier};

const OTHERS_COUNT: u16 = 200;

fn other(number: u16) -> String {
    format!("x{number}")
}

/// Restarts with a tiny budget, and many topics whose steps come before those of the test's.
pub fn add_other_topics(rig: &mut Rig) {
    let id = |number| Uuid((0x100 + u128::from(number)).to_be_bytes());
    let topic = |number| Record::Topic { name: other(number).into(), id: id(number) };
    rig.apply(&Vec::from_iter((0..OTHERS_COUNT).map(topic)));
    rig.shape.has_small_slices = true;
    rig.restart();
    rig.pass(100);
}

/// Changes a config of this topic and of all other topics at once.
pub fn set_among_many(rig: &mut Rig, topic: &str, key: &str, value: &str) {
    let names = (0..OTHERS_COUNT).map(other).chain([topic.to_owned()]);
    rig.apply(&Vec::from_iter(names.map(|name| config(Resource::topic(&name), key, value))));
}

/// The first job of a compaction of `t`, with offsets 0 to 3 of one key, is held.
fn compacting(policy: &str, retention_ms: &str) -> Rig {
    let mut rig = compacted(&[]);
    set(&mut rig, &[("cleanup.policy", policy), ("retention.ms", retention_ms)]);
    add_other_topics(&mut rig);
    (0..4).for_each(|value| put(&mut rig, "a", &value.to_string()));
    rig.hold().jobs = true;
    rig.pass(16_000);
    rig
}

#[test]
fn cleaner_replaces_no_segment_after_compaction_is_disabled() {
    for (policy, expected) in [("compact,delete", &[2, 3][..]), ("delete", &[0, 1, 2, 3])] {
        let mut rig = compacting("compact", "-1");
        set_among_many(&mut rig, "t", "cleanup.policy", policy);
        rig.run_jobs();
        rig.pass(1_000);
        assert_eq!(offsets(&mut rig), expected, "{policy}");
    }
}

#[test]
fn retention_at_the_end_of_a_compaction_uses_the_raised_limit() {
    for (retention_ms, log_start) in [("2000", 4), ("-1", 0)] {
        let mut rig = compacting("compact,delete", "1000");
        // Each job's result arrives in the pass of a change that undoes a lower limit.
        for _ in 0..30 {
            rig.freeze(0, 1);
            set_among_many(&mut rig, "t", "retention.ms", retention_ms);
            if rig.running().held_jobs() > 0 {
                rig.run_job(0);
            }
            rig.pass(100);
            set_among_many(&mut rig, "t", "retention.ms", "1000");
            rig.pass(100);
        }
        rig.run_jobs();
        assert_eq!(listed(&mut rig, -2), (0, log_start), "{retention_ms}");
    }
}

/// `t` is tiered unless `configs` say otherwise, and has offsets 0 to 6.
fn tiered(configs: &[(&str, &str)]) -> Rig {
    let mut rig = Rig::shards(&SETTINGS);
    rig.topic("t", 1, 1);
    tier(&mut rig);
    set(&mut rig, configs);
    add_other_topics(&mut rig);
    (0..7).for_each(|offset| rig.produce("t", 0, WALL_BEGIN + offset));
    rig.pass(2_000);
    rig
}

#[test]
fn remote_retention_uses_the_raised_limit() {
    for (retention_ms, remote_count) in [("59000", 0), ("-1", 3)] {
        let mut rig = tiered(&[("retention.ms", "60000")]);
        assert_eq!(starts(&mut rig), (0, 6));
        rig.freeze(0, 61_000);
        set_among_many(&mut rig, "t", "retention.ms", retention_ms);
        rig.pass(63_000);
        assert_eq!(rig.bucket().objects.len(), remote_count, "{retention_ms}");
    }
}

#[test]
fn topic_is_copied_after_tiering_is_enabled_for_many_topics() {
    let mut rig = tiered(&[("remote.storage.enable", "false")]);
    assert_eq!(rig.bucket().objects.len(), 0);
    set_among_many(&mut rig, "t", "remote.storage.enable", "true");
    rig.pass(2_000);
    assert_eq!(rig.bucket().objects.len(), 3);
}

/// The steps go by topic id, so those of `t` and `u` come first, and the last one is that of `v`.
#[test]
fn default_that_changes_again_during_its_steps_reaches_every_topic() {
    let mut rig = Rig::shards(&[]);
    rig.topic("t", 1, 1);
    rig.topic("u", 2, 1);
    rig.topic("v", 200, 1);
    (3..200).for_each(|id| rig.topic(&other(id.into()), id, 0));
    rig.shape.has_small_slices = true;
    rig.restart();
    rig.pass(100);
    let errors = |rig: &mut Rig| {
        ["t", "v"].map(|name| {
            let mut request = ProduceRequest { acks: 1, ..record(1_000) };
            request.topic_data[0].name = name.into();
            rig.request_and_wait(9, &request).responses[0].partition_responses[0].error_code
        })
    };
    let limit = |bytes| config(Resource::cluster(), "message.max.bytes", bytes);
    rig.apply(&[limit("500")]);
    assert_eq!(errors(&mut rig), [ErrorCode::MessageTooLarge.code(); 2]);
    rig.apply(&[limit("5000"), Record::RemoveTopic { id: uuid(2) }]);
    assert_eq!(errors(&mut rig), [0; 2]);
    rig.pass(1_000);
    let turns = rig.running().turns;
    rig.pass(100);
    assert!(rig.running().turns - turns < 10, "the steps have not ended");
}
