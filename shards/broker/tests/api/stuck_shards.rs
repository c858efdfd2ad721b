//! Requests for a shard that the watchdog has found stuck, on a connection of another shard.

use broker::messages::ids::PartitionKey;
use broker::messages::mesh::Mesh;
use broker::{CoreId, Event};
use protocol::client::fetch::FetchRequest;
use protocol::client::join_group::{JoinGroupRequest, JoinGroupRequestProtocol};
use protocol::{ErrorCode, PartitionIndex};
use sim::rig::Rig;
use sim::rig::clients::PLAIN;
use sim::rig::records::uuid;

use crate::connection_moves::{fetch, node, owner, send};
use crate::disk_faults::fetch_from;

const NOT_LEADER: i16 = ErrorCode::NotLeaderOrFollower as i16;

/// Notifies the connection's shard about the owner of partition 0.
fn set_stuck(rig: &mut Rig, is_stuck: bool) {
    let (from, shard) = (CoreId(rig.running().shards()), CoreId(owner(rig, 0)));
    rig.deliver(owner(rig, 1), Event::Mesh { from, message: Mesh::ShardStuck { shard, is_stuck } });
}

#[test]
fn pending_and_new_produces_for_a_stuck_shard_get_a_retriable_error() {
    let (mut rig, conn) = node(&[]);
    rig.hold().appends = true;
    let [pending, of_other_shard] = [0, 2].map(|partition| send(&mut rig, conn, partition));
    set_stuck(&mut rig, true);
    let new = send(&mut rig, conn, 0);
    rig.release();
    set_stuck(&mut rig, false);
    let later = send(&mut rig, conn, 0);
    let codes = [pending, of_other_shard, new, later]
        .map(|sent| rig.take_response(sent).map(|it| it.responses[0].partition_responses[0].error_code));
    assert_eq!(codes, [NOT_LEADER, 0, NOT_LEADER, 0].map(Some));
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

#[test]
fn pending_group_request_fails_only_if_its_coordinators_shard_is_stuck() {
    for (distance, expected) in [(0, ErrorCode::NotCoordinator), (2, ErrorCode::None)] {
        let (mut rig, _) = node(&[("group.initial.rebalance.delay.ms", "1000")]);
        rig.topic("__consumer_offsets", 2, 1);
        let key = PartitionKey { topic: uuid(2), partition: PartitionIndex(0) };
        let (coordinator, shards) = (rig.running().identity.owner(key).0, rig.running().shards());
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
        let message = Mesh::ShardStuck { shard: CoreId((coordinator + distance) % shards), is_stuck: true };
        rig.deliver((coordinator + 1) % shards, Event::Mesh { from: CoreId(shards), message });
        rig.pass(3_000);
        assert_eq!(rig.take_response(sent).map(|it| it.error_code), Some(expected.code()));
    }
}
