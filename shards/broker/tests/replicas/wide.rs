//! The first fetch of many partitions takes several turns, on the follower and on the leader.

use protocol::client::api_versions::{ApiVersion, ApiVersionsResponse};
use protocol::client::fetch::{
    FetchPartition, FetchRequest, FetchResponse, FetchableTopicResponse, PartitionData, ReplicaState,
};
use protocol::records::BatchBuilder;
use protocol::{ApiKey, LeaderEpoch, Offset};
use sim::assemble::Shape;
use sim::rig::Rig;
use sim::rig::clients::{decode, encode};
use sim::rig::peers::Call;
use sim::rig::records::{partition_in, uuid};

use crate::script::{broker_of, code, fetch, produce};

const PARTITIONS_COUNT: i32 = 60;

/// Broker 1, which leads all partitions.
fn leader(shards: u16) -> Rig {
    let shape = Shape { shards, has_small_slices: true, ..Shape::default() };
    let mut rig = broker_of(1, shape, &[1, 2], PARTITIONS_COUNT);
    rig.pass(100);
    rig
}

/// The next fetch, and the offsets that it names.
fn next_fetch(rig: &mut Rig) -> (Call, Vec<i64>) {
    rig.pass(10);
    let call = rig.call().expect("the follower fetches");
    if call.key == ApiKey::ApiVersions {
        let api_keys = vec![ApiVersion { api_key: ApiKey::Fetch.code(), min_version: 4, max_version: 18 }];
        rig.reply(
            &call,
            Some(&encode(call.version, &ApiVersionsResponse { api_keys, ..Default::default() })),
        );
        return next_fetch(rig);
    }
    let request: FetchRequest<'_> = decode(&call.body, call.version);
    (call, request.topics.iter().flat_map(|it| &it.partitions).map(|it| it.fetch_offset).collect())
}

/// A follower of all partitions, its first fetch, and a response with a record for each.
fn follower() -> (Rig, Call, Vec<u8>) {
    let mut rig = leader(1);
    rig.apply(&Vec::from_iter(
        (0..PARTITIONS_COUNT).map(|index| partition_in(6, 1, index, &[1, 2], &[1, 2], 2)),
    ));
    let (call, offsets) = next_fetch(&mut rig);
    assert_eq!(offsets, [0; PARTITIONS_COUNT as usize]);

    let mut batch = BatchBuilder::new(Offset::ZERO).leader_epoch(LeaderEpoch(6));
    batch.append(rig.now().wall, None, Some(b"value"), []);
    let batch = batch.finish();
    let entry = |partition_index| PartitionData {
        partition_index,
        records: Some(batch.clone().into()),
        ..Default::default()
    };
    let partitions = (0..PARTITIONS_COUNT).map(entry).collect();
    let responses = vec![FetchableTopicResponse { topic_id: uuid(1), partitions, ..Default::default() }];
    let response = encode(call.version, &FetchResponse { session_id: 7, responses, ..Default::default() });
    (rig, call, response)
}

#[test]
fn follower_keeps_the_start_of_a_truncated_wide_response_and_opens_a_new_session() {
    let (mut rig, call, response) = follower();
    rig.reply(&call, Some(&response[..response.len() / 2]));
    let (call, offsets) = next_fetch(&mut rig);
    assert_eq!(decode::<FetchRequest<'_>>(&call.body, call.version).session_epoch, 0);
    assert_eq!(offsets.len(), PARTITIONS_COUNT as usize);
    assert_eq!(offsets.iter().sum::<i64>(), i64::from(PARTITIONS_COUNT / 2 - 1));
}

#[test]
fn follower_fetches_all_new_partitions_at_once_and_appends_them_over_several_turns() {
    let (mut rig, call, response) = follower();
    rig.seen().pass_effects_count_max = 0;
    rig.reply(&call, Some(&response));
    let (_, offsets) = next_fetch(&mut rig);
    assert_eq!(offsets, [1; PARTITIONS_COUNT as usize]);
    assert!(rig.seen().pass_effects_count_max < 20);
}

#[test]
fn leader_takes_the_offsets_of_a_full_fetch_over_several_turns() {
    let mut rig = leader(2);
    let produced = Vec::from_iter((0..PARTITIONS_COUNT).map(|index| produce(&mut rig, index)));
    let replica_state = ReplicaState { replica_id: 2, replica_epoch: 2 };
    let mut request = FetchRequest { replica_state, max_bytes: 1 << 20, session_epoch: 0, ..fetch(1) };
    let first = request.topics[0].partitions[0];
    request.topics[0].partitions =
        (0..PARTITIONS_COUNT).map(|partition| FetchPartition { partition, ..first }).collect();
    rig.seen().pass_effects_count_max = 0;
    let response = rig.request_and_wait(18, &request);
    assert_ne!(response.session_id, 0);
    assert_eq!(response.responses[0].partitions.len(), PARTITIONS_COUNT as usize);
    assert!(produced.into_iter().all(|sent| code(&mut rig, sent) == Some(0)));
    assert!(rig.seen().pass_effects_count_max < 30);
}
