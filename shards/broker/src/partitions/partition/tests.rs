//! The timeouts and completion order of Produce requests that wait for replicas.

use std::path::PathBuf;

use protocol::records::BatchBuilder;
use protocol::{Mono, PartitionIndex, Rng, Uuid};
use storage::{Loaded, LogConfig};

use super::*;
use crate::messages::ids::{ConnId, CoreId, Issuer, RequestRef};

const NOW: Now = Now { mono: Mono(1), wall: Timestamp(1_000) };

/// A leader with an in-sync follower that has not fetched yet.
fn leader() -> Partition {
    let key = PartitionKey { topic: Uuid::ZERO, partition: PartitionIndex(0) };
    let config = LogConfig::default();
    let loaded = Loaded::empty(PathBuf::from("t-0"), Offset(0), &config, NOW.wall);
    let log = Log::new(loaded, config, NOW, Rng::new(1));
    let mut partition = Partition::new(key, "t".into(), 0, log, Arc::new(TopicConfig::presets()));
    let both = vec![BrokerId(1), BrokerId(2)];
    let image = metadata::topics::Partition {
        replicas: both.clone(),
        directories: Vec::new(),
        isr: both,
        removing: Vec::new(),
        adding: Vec::new(),
        elr: Vec::new(),
        last_known_elr: Vec::new(),
        leader: BrokerId(1),
        leader_epoch: LeaderEpoch(0),
        partition_epoch: 0,
        recovery: metadata::topics::LeaderRecovery::Recovered,
    };
    partition.isr.publish(NOW.mono, BrokerId(1), &image, Some(Offset(0)));
    partition.become_role(Role::Leader(LeaderEpoch(0)), &mut Vec::new(), &mut Vec::new());
    partition
}

fn produce(partition: &mut Partition, row: u32, acks: Acks) {
    let mut builder = BatchBuilder::new(Offset(0));
    builder.append(NOW.wall, None, Some(b"value"), []);
    let records = BytesMut::from(&builder.finish()[..]);
    let info = BatchInfo::parse(&records).expect("the batch is whole");
    let requester = Requester::row_of(CoreId(0), RequestRef { conn: ConnId(1), sequence: 0 }, row);
    assert!(partition.produce(NOW, records, &info, acks, requester, &mut Vec::new()).is_none());
}

#[test]
fn produce_with_acks_1_does_not_wait_for_an_earlier_acks_all() {
    let mut partition = leader();
    let mut responses = Vec::new();
    produce(&mut partition, 0, Acks::All { timeout_ms: 10 });
    produce(&mut partition, 1, Acks::Leader);
    let token = Token::new(Issuer::Partition, 1);
    partition.write(Mono(0), token, &mut Tail::default(), &mut 0, &mut Effects::default());
    assert!(partition.on_appended(token, Ok(()), &mut responses).is_none());
    let rows: Vec<u32> = responses.iter().map(|(requester, _)| requester.row).collect();
    assert_eq!(rows, [1], "acks=all waits for the follower");
    responses.clear();
    assert_eq!(partition.next_expiry(), Some(NOW.mono.after_ms(10)));
    partition.expire_produces(NOW.mono.after_ms(9), &mut responses);
    assert!(responses.is_empty());
    partition.expire_produces(NOW.mono.after_ms(10), &mut responses);
    let [(_, ShardResponse::Produce { error, base_offset, .. })] = responses[..] else {
        panic!("expected one response")
    };
    assert_eq!((error, base_offset), (ErrorCode::RequestTimedOut, Offset(0)), "the batch stays in the log");
}

#[test]
fn produce_with_acks_all_expires_at_its_own_timeout() {
    let mut partition = leader();
    let mut responses = Vec::new();
    let mut write = |partition: &mut Partition, row, timeout_ms| {
        produce(partition, row, Acks::All { timeout_ms });
        let token = Token::new(Issuer::Partition, u64::from(row) + 1);
        partition.write(Mono(0), token, &mut Tail::default(), &mut 0, &mut Effects::default());
        assert!(partition.on_appended(token, Ok(()), &mut responses).is_none());
        partition.next_expiry()
    };
    assert_eq!(write(&mut partition, 0, 1_000), Some(NOW.mono.after_ms(1_000)));
    assert_eq!(write(&mut partition, 1, 2_000), None, "a timer runs");
    assert_eq!(write(&mut partition, 2, 10), Some(NOW.mono.after_ms(10)));
    partition.expire_produces(NOW.mono.after_ms(10), &mut responses);
    let rows: Vec<u32> = responses.iter().map(|(requester, _)| requester.row).collect();
    assert_eq!(rows, [2]);
    assert_eq!(partition.next_expiry(), Some(NOW.mono.after_ms(1_000)));
    // Two timers now fire at that time, and only one sets the next timer.
    for next in [Some(NOW.mono.after_ms(2_000)), None] {
        partition.expire_produces(NOW.mono.after_ms(1_000), &mut responses);
        assert_eq!(partition.next_expiry(), next);
    }
}

#[test]
fn a_replaced_leader_rejects_acks_1_until_the_metadata_arrives() {
    let mut partition = leader();
    partition.isr.on_replaced();
    partition.isr.set_resigning(false);
    assert!(partition.isr.is_handing_over(NOW.mono.after_ms(60_000)));
    partition.isr.commit(&[BrokerId(1), BrokerId(2)], 1);
    produce(&mut partition, 0, Acks::Leader);
}
