//! An AlterPartition response of many partitions is applied over several turns.

use protocol::ApiKey;
use protocol::client::alter_partition::{
    AlterPartitionRequest, AlterPartitionResponse, ResponsePartitionData, ResponseTopicData,
};
use sim::assemble::Shape;
use sim::rig::Rig;
use sim::rig::clients::decode;
use sim::rig::controller::PendingRequest;
use sim::rig::records::{partition_in, uuid};

use crate::script::{Produced, broker_of, code, produce};

const PARTITIONS_COUNT: i32 = 60;
const LAST: i32 = PARTITIONS_COUNT - 1;

/// The AlterPartition in flight, and the entries that accept all of it.
fn take_request(rig: &mut Rig) -> Option<(PendingRequest, Vec<ResponsePartitionData>)> {
    let mut requests = rig.take_controller_requests();
    requests.retain(|(_, request)| request.key == ApiKey::AlterPartition.code());
    assert!(requests.len() <= 1, "one is in flight at a time");
    let (pending, request) = requests.pop()?;
    let request: AlterPartitionRequest = decode(&request.body, request.version);
    let entries = request.topics[0].partitions.iter().map(|row| ResponsePartitionData {
        partition_index: row.partition_index,
        leader_id: 1,
        leader_epoch: row.leader_epoch,
        isr: vec![1],
        partition_epoch: row.partition_epoch + 1,
        ..Default::default()
    });
    Some((pending, entries.collect()))
}

fn respond(rig: &mut Rig, pending: PendingRequest, partitions: Vec<ResponsePartitionData>) {
    let topics = vec![ResponseTopicData { topic_id: uuid(1), partitions }];
    rig.respond_as_controller(pending, 3, &AlterPartitionResponse { topics, ..Default::default() });
}

/// A Produce waits for the follower in each partition, and one request has all proposals to remove it.
fn shrinking() -> (Rig, Vec<Produced>, PendingRequest, Vec<ResponsePartitionData>) {
    let shape = Shape { shards: 1, has_small_slices: true, ..Shape::default() };
    let mut rig = broker_of(1, shape, &[1, 2], PARTITIONS_COUNT);
    rig.pass(100);
    let produced = Vec::from_iter((0..PARTITIONS_COUNT).map(|index| produce(&mut rig, index)));
    rig.pass(50_000);
    let (first, _) = take_request(&mut rig).expect("the follower lags");
    respond(&mut rig, first, Vec::new());
    rig.pass(100);
    let (pending, entries) = take_request(&mut rig).expect("the proposals are retried");
    assert_eq!(entries.len(), PARTITIONS_COUNT as usize);
    (rig, produced, pending, entries)
}

#[test]
fn every_isr_change_of_a_large_response_is_applied_and_logged_over_several_turns() {
    let (mut rig, produced, pending, entries) = shrinking();
    rig.seen().pass_effects_count_max = 0;
    respond(&mut rig, pending, entries);
    rig.pass(100);
    assert_eq!(rig.lines("shrank ISR"), PARTITIONS_COUNT as usize);
    assert!(produced.into_iter().all(|sent| code(&mut rig, sent) == Some(0)));
    assert!(rig.seen().pass_effects_count_max < 20);
    assert!(take_request(&mut rig).is_none());
}

#[test]
fn entry_that_a_large_response_lacks_is_retried_after_its_steps() {
    let (mut rig, produced, pending, mut entries) = shrinking();
    entries.remove(0);
    respond(&mut rig, pending, entries);
    rig.pass(100);
    assert_eq!(code(&mut rig, produced[0]), None);
    let (pending, entries) = take_request(&mut rig).expect("the proposal is retried");
    assert_eq!(Vec::from_iter(entries.iter().map(|entry| entry.partition_index)), [0]);
    respond(&mut rig, pending, entries);
    assert_eq!(code(&mut rig, produced[0]), Some(0));
}

#[test]
fn isr_change_is_dropped_if_an_election_overtakes_its_step() {
    let (mut rig, produced, pending, entries) = shrinking();
    rig.freeze(0, 10);
    respond(&mut rig, pending, entries);
    rig.apply(&[partition_in(6, 1, LAST, &[1, 2], &[1, 2], 1)]);
    rig.pass(100);
    assert_eq!(rig.lines("shrank ISR"), LAST as usize);
    assert_ne!(code(&mut rig, produced[LAST as usize]), Some(0));
}
