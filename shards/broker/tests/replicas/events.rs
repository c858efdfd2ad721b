//! The broker's INFO messages about its partitions, with their fields, and their rate limit.

use metadata::records::{Record, Resource};
use protocol::records::BatchBuilder;
use protocol::{BrokerId, ErrorCode, Offset, ProducerEpoch, ProducerId};
use sim::assemble::Shape;
use sim::rig::Rig;
use sim::rig::records::{config, partition_in, uuid};

use crate::script::{broker_of, code, delete_records, send, set, write};

const RETENTION_CHECK_MS: u64 = 301_000;

fn only_replica() -> Rig {
    broker_of(1, Shape::with(&[]), &[1], 1)
}

#[track_caller]
fn logged_once(rig: &mut Rig, line: &str) {
    assert_eq!(rig.lines(line), 1, "{line}: {:#?}", rig.seen().lines);
}

fn produce_in_epoch(rig: &mut Rig, epoch: i16) -> Option<i16> {
    let batch = BatchBuilder::new(Offset(0)).producer(ProducerId(7), ProducerEpoch(epoch), 0);
    let sent = send(rig, 0, 1, batch, &["v"]);
    code(rig, sent)
}

#[test]
fn partition_creation_and_topic_deletion_are_logged() {
    let mut rig = only_replica();
    logged_once(&mut rig, &format!("created partition log partition=t-0 topic.id={} dir=/", uuid(1)));
    rig.apply(&[Record::RemoveTopic { id: uuid(1) }]);
    logged_once(
        &mut rig,
        &format!("deleting partition log partition=t-0 topic.id={} reason=topic deleted", uuid(1)),
    );
}

#[test]
fn role_changes_and_a_reassigned_replica_are_logged() {
    let mut rig = broker_of(1, Shape::with(&[]), &[1, 2], 1);
    logged_once(
        &mut rig,
        "became leader partition=t-0 epoch=5 leader=1 isr=1,2 replicas=1,2 end=0 high.watermark=0",
    );
    write(&mut rig, "a");
    rig.apply(&[partition_in(6, 1, 0, &[1, 2], &[2], 2)]);
    logged_once(
        &mut rig,
        "became follower partition=t-0 epoch=6 leader=2 isr=2 replicas=1,2 end=1 high.watermark=0",
    );
    rig.apply(&[partition_in(7, 1, 0, &[1, 2], &[2], -1)]);
    logged_once(&mut rig, "partition has no leader partition=t-0 epoch=7 leader=-1");
    rig.apply(&[partition_in(8, 1, 0, &[2], &[2], 2)]);
    let line = format!("deleting partition log partition=t-0 topic.id={} reason=replica reassigned", uuid(1));
    logged_once(&mut rig, &line);
}

#[test]
fn applied_configs_are_logged_by_changed_key_without_values() {
    let mut rig = only_replica();
    rig.apply(&[set("retention.ms", "123456")]);
    rig.apply(&[set("segment.ms", "123456"), set("flush.ms", "123456")]);
    for resource in [Resource::broker(BrokerId(1)), Resource::broker(BrokerId(2)), Resource::cluster()] {
        rig.apply(&[config(resource, "log.retention.ms", "123456")]);
    }
    let lines = rig.seen().lines.iter().filter_map(|line| line.strip_prefix("applied dynamic config "));
    assert_eq!(
        lines.collect::<Vec<_>>(),
        [
            "topic=t keys=retention.ms",
            "topic=t keys=flush.ms,segment.ms",
            "broker=1 keys=log.retention.ms",
            "broker=default keys=log.retention.ms"
        ]
    );
}

#[test]
fn segment_deletion_is_logged_with_its_reason() {
    for (key, value) in [("retention.ms", "1000"), ("retention.bytes", "0")] {
        let mut rig = only_replica();
        write(&mut rig, "a b");
        rig.apply(&[set(key, value)]);
        rig.pass(RETENTION_CHECK_MS);
        logged_once(
            &mut rig,
            &format!("deleting segments partition=t-0 epoch=5 count=1 start=2 reason={key} exceeded"),
        );
    }
    let mut rig = only_replica();
    rig.apply(&[set("segment.ms", "1000")]);
    write(&mut rig, "a");
    rig.pass(2_000);
    write(&mut rig, "b");
    delete_records(&mut rig, 1);
    rig.pass(RETENTION_CHECK_MS);
    logged_once(
        &mut rig,
        "deleting segments partition=t-0 epoch=5 count=1 start=1 reason=below the log start offset",
    );
}

#[test]
fn produce_from_a_fenced_producer_is_logged_and_rate_limited() {
    let mut rig = only_replica();
    assert_eq!(produce_in_epoch(&mut rig, 3), Some(0));
    for _ in 0..250 {
        assert_eq!(produce_in_epoch(&mut rig, 2), Some(ErrorCode::InvalidProducerEpoch.code()));
    }
    let message = "rejected a request from a fenced producer";
    let line = format!("{message} producer.id=7 producer.epoch=2 current.epoch=3 api=Produce partition=t-0");
    assert_eq!(rig.lines(&line), 200);
    rig.pass(70_000);
    logged_once(&mut rig, &format!("suppressed repeated log messages event={message} count=50"));
    produce_in_epoch(&mut rig, 2);
    assert_eq!(rig.lines(&line), 201);
}
