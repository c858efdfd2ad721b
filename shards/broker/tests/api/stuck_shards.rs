//! Requests for a shard that the watchdog has found stuck, on a connection of another shard.

use broker::messages::ids::PartitionKey;
use broker::messages::mesh::Mesh;
use broker::{CoreId, Event};
use protocol::client::fetch::FetchRequest;
use protocol::client::join_group::{JoinGroupRequest, JoinGroupRequestProtocol};
use protocol::client::produce::ProduceResponse;
use protocol::{ErrorCode, PartitionIndex};
use sim::rig::Rig;
use sim::rig::clients::{PLAIN, Sent};
use sim::rig::quotas::record;
use sim::rig::records::{broker, partition_in, uuid};
use sim::rig::spread::{fetch, node, owner, send};
use sim::rig::topic::fetch_from;

const NOT_LEADER: i16 = ErrorCode::NotLeaderOrFollower as i16;

/// Notifies the connection's shard about the owner of partition 0.
fn set_stuck(rig: &mut Rig, is_stuck: bool) {
    let from = CoreId(rig.running().shards());
    let shard = CoreId(owner(rig, 0));
    rig.deliver(owner(rig, 1), Event::Mesh { from, message: Mesh::ShardStuck { shard, is_stuck } });
}

/// Broker 2 takes over a partition of the topic with this id.
fn elect_other(rig: &mut Rig, topic: u8, index: i32) {
    rig.apply(&[broker(2, false), partition_in(6, topic, index, &[1, 2], &[2], 2)]);
}

/// The error code and the base offset.
fn outcome(rig: &mut Rig, sent: Sent<ProduceResponse<'static>>) -> Option<(i16, i64)> {
    let response = rig.take_response(sent)?;
    let row = &response.responses[0].partition_responses[0];
    Some((row.error_code, row.base_offset))
}

#[test]
fn produces_for_a_stuck_shard_wait_and_are_executed_once_and_in_order() {
    let (mut rig, conn) = node(&[]);
    rig.hold().appends = true;
    let [pending, of_other_shard] = [0, 2].map(|partition| send(&mut rig, conn, partition));
    set_stuck(&mut rig, true);
    let [second, third] = [0, 0].map(|partition| send(&mut rig, conn, partition));
    elect_other(&mut rig, 1, 3);
    rig.pass(60_000);
    assert_eq!(outcome(&mut rig, pending), None);
    rig.release();
    set_stuck(&mut rig, false);
    let later = send(&mut rig, conn, 0);
    let outcomes = [pending, of_other_shard, second, third, later].map(|sent| outcome(&mut rig, sent));
    assert_eq!(outcomes, [0, 0, 1, 2, 3].map(|offset| Some((0, offset))));
}

#[test]
fn produces_for_a_stuck_shard_fail_once_their_partition_has_another_leader() {
    let (mut rig, conn) = node(&[]);
    rig.hold().appends = true;
    let pending = send(&mut rig, conn, 0);
    set_stuck(&mut rig, true);
    let postponed = send(&mut rig, conn, 0);
    let stuck = owner(&rig, 0);
    rig.freeze(stuck, 60_000);
    elect_other(&mut rig, 1, 0);
    let new = send(&mut rig, conn, 0);
    assert_eq!([pending, postponed, new].map(|sent| outcome(&mut rig, sent)), [Some((NOT_LEADER, -1)); 3]);
}

#[test]
fn request_behind_a_produce_that_fails_during_its_validation_starts_when_the_job_ends() {
    let (mut rig, conn) = node(&[("compression.type", "gzip")]);
    rig.hold().jobs = true;
    let validated = rig.send_over(conn, 9, &record(40_000));
    let behind = send(&mut rig, conn, 1);
    set_stuck(&mut rig, true);
    elect_other(&mut rig, 1, 0);
    assert_eq!([validated, behind].map(|sent| outcome(&mut rig, sent)), [Some((NOT_LEADER, -1)), None]);
    rig.run_jobs();
    assert_eq!(outcome(&mut rig, behind), Some((0, 0)));
}

/// The shard still writes the batch, and this broker may lead again, so a retry would store it twice.
#[test]
fn pending_produce_for_a_stuck_shard_waits_while_its_partition_has_no_leader() {
    let (mut rig, conn) = node(&[]);
    rig.hold().appends = true;
    let pending = send(&mut rig, conn, 0);
    set_stuck(&mut rig, true);
    let stuck = owner(&rig, 0);
    rig.freeze(stuck, 60_000);
    rig.apply(&[partition_in(6, 1, 0, &[1], &[1], -1)]);
    rig.pass(10_000);
    assert_eq!(outcome(&mut rig, pending), None);
}

#[test]
fn late_acknowledgement_does_not_replace_the_error_of_a_partition_that_has_moved() {
    let (mut rig, conn) = node(&[]);
    let stuck = owner(&rig, 0);
    let slow = owner(&rig, 2);
    let mut request = record(10);
    let batches = &mut request.topic_data[0].partition_data;
    batches.push(batches[0].clone());
    batches[1].index = 2;
    rig.hold().appends = true;
    let sent = rig.send_over(conn, 9, &request);
    rig.freeze(stuck, 10_000);
    rig.freeze(slow, 20_000);
    rig.release();
    set_stuck(&mut rig, true);
    elect_other(&mut rig, 1, 0);
    rig.pass(21_000);
    let response = rig.take_response(sent).expect("both shards run again");
    let codes: Vec<i16> = response.responses[0].partition_responses.iter().map(|it| it.error_code).collect();
    assert_eq!(codes, [NOT_LEADER, 0]);
}

#[test]
fn produces_for_a_shard_that_stays_stuck_expire_only_if_their_client_has_left() {
    let (mut rig, conn) = node(&[]);
    set_stuck(&mut rig, true);
    let closed = rig.connect(owner(&rig, 1), PLAIN);
    let given_up = send(&mut rig, closed, 0);
    rig.hang_up(given_up);
    let first = send(&mut rig, conn, 0);
    rig.pass(120_000);
    let other = rig.connect(owner(&rig, 1), PLAIN);
    let second = send(&mut rig, other, 0);
    set_stuck(&mut rig, false);
    assert_eq!([first, second].map(|sent| outcome(&mut rig, sent)), [Some((0, 0)), Some((0, 1))]);
}

#[test]
fn fetch_session_at_the_end_of_a_stuck_shards_partition_gets_a_retriable_error() {
    let (mut rig, conn) = node(&[]);
    let first = FetchRequest { session_epoch: 0, min_bytes: 1, max_wait_ms: 10, ..fetch_from(0, 1_000) };
    let session_id = fetch(&mut rig, conn, &first).session_id;
    let next =
        |session_epoch| FetchRequest { session_id, session_epoch, topics: Vec::new(), ..first.clone() };
    assert!(fetch(&mut rig, conn, &next(1)).responses.is_empty());
    set_stuck(&mut rig, true);
    assert_eq!(fetch(&mut rig, conn, &next(2)).responses[0].partitions[0].error_code, NOT_LEADER);
}

/// The error makes the fetch due, and the late result, which is below `min_bytes`, replaces it.
#[test]
fn late_result_of_a_stuck_shard_does_not_delay_a_fetch_that_is_reading() {
    let (mut rig, _) = node(&[]);
    (0..12).for_each(|_| rig.produce_sized("t", 1, 50_000));
    rig.restart();
    let mut request = FetchRequest { min_bytes: 1 << 20, max_wait_ms: 5_000, ..fetch_from(0, 1 << 20) };
    let partitions = &mut request.topics[0].partitions;
    partitions.push(partitions[0]);
    partitions[1].partition = 1;
    let conn = rig.connect(owner(&rig, 1), PLAIN);
    rig.freeze(owner(&rig, 0), 100);
    let sent = rig.send_over(conn, 11, &request);
    rig.hold().reads = true;
    set_stuck(&mut rig, true);
    rig.pass(200);
    rig.release();
    let response = rig.take_response(sent).expect("the reads have ended");
    let size = response.responses[0].partitions[1].records.as_deref().map(<[u8]>::len);
    assert_eq!(size, rig.read("t-1/00000000000000000000.log").map(|log| log.len()));
}

#[test]
fn pending_group_request_for_a_stuck_shard_fails_only_if_its_coordinator_moves() {
    for (moves, expected) in [(true, ErrorCode::NotCoordinator), (false, ErrorCode::None)] {
        let (mut rig, _) = node(&[("group.initial.rebalance.delay.ms", "1000")]);
        rig.topic("__consumer_offsets", 2, 1);
        let key = PartitionKey { topic: uuid(2), partition: PartitionIndex(0) };
        let coordinator = rig.running().identity.owner(key).0;
        let shards = rig.running().shards();
        let conn = rig.connect((coordinator + 1) % shards, PLAIN);
        let join = JoinGroupRequest {
            group_id: "g".into(),
            session_timeout_ms: 10_000,
            rebalance_timeout_ms: 10_000,
            protocol_type: "test".into(),
            protocols: vec![JoinGroupRequestProtocol { name: "range".into(), ..Default::default() }],
            ..Default::default()
        };
        let sent = rig.send_over(conn, 3, &join);
        let message = Mesh::ShardStuck { shard: CoreId(coordinator), is_stuck: true };
        rig.deliver((coordinator + 1) % shards, Event::Mesh { from: CoreId(shards), message });
        if moves {
            rig.freeze(coordinator, 60_000);
            elect_other(&mut rig, 2, 0);
        }
        rig.pass(3_000);
        assert_eq!(rig.take_response(sent).map(|it| it.error_code), Some(expected.code()));
    }
}
