//! A leader: its high watermark, its ISR, and its responses to clients.

use broker::messages::peer::PeerError;
use protocol::ErrorCode;
use protocol::client::alter_partition::{AlterPartitionResponse, ResponsePartitionData, ResponseTopicData};
use protocol::client::fetch::{FetchRequest, FetchResponse, ReplicaState};
use protocol::client::list_offsets::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};
use sim::assemble::Shape;
use sim::rig::Rig;
use sim::rig::clients::PLAIN;
use sim::rig::controller::PendingRequest;
use sim::rig::records::{partition_in, uuid};

use crate::script::{
    batches, broker_of, code, delete_records, deleted, fenced, fetch, isr, produce, proposed, row, set, write,
};

fn leader() -> Rig {
    broker_of(1, Shape::with(&[]), &[1, 2, 3], 1)
}

fn fetch_of(replica_id: i32, offset: i64) -> FetchRequest<'static> {
    FetchRequest {
        replica_state: ReplicaState { replica_id, replica_epoch: replica_id.into() },
        ..fetch(offset)
    }
}

/// Fetches as `follower` at `offset`. Returns the high watermark.
fn reach(rig: &mut Rig, follower: i32, offset: i64) -> i64 {
    row(rig, &fetch_of(follower, offset)).high_watermark
}

fn respond(rig: &mut Rig, pending: PendingRequest, error: ErrorCode, isr: &[i32], partition_epoch: i32) {
    let error_code = error.code();
    let isr = isr.to_vec();
    let partitions = vec![ResponsePartitionData {
        error_code,
        leader_id: 1,
        leader_epoch: 5,
        isr,
        partition_epoch,
        ..Default::default()
    }];
    let topics = vec![ResponseTopicData { topic_id: uuid(1), partitions }];
    rig.respond_as_controller(pending, 3, &AlterPartitionResponse { topics, ..Default::default() });
}

#[track_caller]
fn proposes(rig: &mut Rig, expected: &str) -> PendingRequest {
    let (pending, members) = proposed(rig).expect("a proposal");
    assert_eq!(members, expected);
    pending
}

#[test]
fn a_record_is_acknowledged_and_visible_once_the_isr_has_it() {
    let mut rig = leader();
    let sent = produce(&mut rig, 0);
    let read = |rig: &mut Rig, request| batches(&row(rig, &request).records.unwrap_or_default());
    assert_eq!(read(&mut rig, fetch_of(2, 0)), "0@5");
    assert_eq!((reach(&mut rig, 2, 1), code(&mut rig, sent), &*read(&mut rig, fetch(0))), (0, None, ""));
    assert_eq!(
        (reach(&mut rig, 3, 1), code(&mut rig, sent), &*read(&mut rig, fetch(0))),
        (1, Some(0), "0@5")
    );
}

#[test]
fn a_rejected_or_diverging_fetch_acknowledges_nothing() {
    let mut rig = leader();
    write(&mut rig, "a");
    reach(&mut rig, 2, 1);
    for (replica_id, replica_epoch, leader_epoch, last_epoch, offset, error) in [
        (3, 2, 5, 5, 1, ErrorCode::NotLeaderOrFollower),
        (3, 3, 4, 5, 1, ErrorCode::FencedLeaderEpoch),
        (3, 3, 6, 5, 1, ErrorCode::UnknownLeaderEpoch),
        (3, 3, 5, 4, 1, ErrorCode::None),
        (3, 3, 5, -1, 2, ErrorCode::OffsetOutOfRange),
        (4, 4, 5, 5, 1, ErrorCode::UnknownLeaderEpoch),
        (4, 4, -1, 5, 1, ErrorCode::NotLeaderOrFollower),
    ] {
        let mut request =
            FetchRequest { replica_state: ReplicaState { replica_id, replica_epoch }, ..fetch(offset) };
        let wanted = &mut request.topics[0].partitions[0];
        wanted.current_leader_epoch = leader_epoch;
        wanted.last_fetched_epoch = last_epoch;
        assert_eq!((row(&mut rig, &request).error_code, reach(&mut rig, 2, 1)), (error.code(), 0));
    }
}

#[test]
fn a_pending_follower_fetch_wakes_on_records_and_returns_the_high_watermark_at_its_timeout() {
    let mut rig = leader();
    // Skips the first second of leadership, in which a leader responds to follower fetches early.
    rig.pass(1_000);
    let park = |rig: &mut Rig, offset, hw| {
        let mut request = FetchRequest { min_bytes: 1, max_wait_ms: 500, ..fetch_of(2, offset) };
        request.topics[0].partitions[0].high_watermark = hw;
        let sent = rig.send(18, &request);
        assert!(rig.take_response(sent).is_none());
        sent
    };
    let sent = park(&mut rig, 0, 0);
    write(&mut rig, "a");
    assert!(rig.take_response(sent).is_some());
    let both = [park(&mut rig, 1, 0), park(&mut rig, 1, i64::MAX)];
    reach(&mut rig, 3, 1);
    rig.pass(499);
    assert!(both.iter().all(|sent| rig.take_response(*sent).is_none()), "records may still come");
    rig.pass(2);
    assert_eq!(
        both.map(|sent| rig.take_response(sent).map(|it| it.responses[0].partitions[0].high_watermark)),
        [Some(1); 2]
    );
}

/// The superseded fetch responds with a record while the later one already waits.
#[test]
fn a_follower_fetch_that_supersedes_another_wakes_on_a_record_and_lists_its_partition_once() {
    for core in [0, 1] {
        let mut rig = broker_of(1, Shape { shards: 2, ..Shape::with(&[]) }, &[1, 2, 3], 1);
        write(&mut rig, "a");
        let [first, second] = [core; 2].map(|core| rig.connect(core, PLAIN));
        let opening = rig.send_over(first, 18, &FetchRequest { session_epoch: 0, ..fetch_of(2, 0) });
        let session_id = rig.take_response(opening).expect("it does not wait").session_id;
        let request = |session_epoch, offset, min_bytes| FetchRequest {
            session_id,
            session_epoch,
            min_bytes,
            max_wait_ms: 500,
            ..fetch_of(2, offset)
        };
        let rows = |response: FetchResponse<'_>| {
            let rows = response.responses.into_iter().flat_map(|topic| topic.partitions);
            Vec::from_iter(rows.map(|row| batches(&row.records.unwrap_or_default())))
        };
        let superseded = rig.send_over(first, 18, &request(1, 0, 1_000));
        assert!(rig.take_response(superseded).is_none());
        let pending = rig.send_over(second, 18, &request(2, 1, 1));
        assert_eq!(rows(rig.take_response(superseded).expect("it has lost its session")), ["0@5"]);
        write(&mut rig, "b");
        assert_eq!(rows(rig.take_response(pending).expect("the record wakes it")), ["1@5"], "shard {core}");
    }
}

#[test]
fn a_new_high_watermark_completes_a_follower_fetch_immediately_only_with_a_replica_selector() {
    for has_selector in [false, true] {
        let selector = ("replica.selector.class", "org.apache.kafka.common.replica.RackAwareReplicaSelector");
        let mut rig = broker_of(1, Shape::with(has_selector.then_some(selector).as_slice()), &[1, 2, 3], 1);
        write(&mut rig, "a");
        let mut request = FetchRequest { min_bytes: 1, max_wait_ms: 500, ..fetch_of(2, 1) };
        request.topics[0].partitions[0].high_watermark = 0;
        let sent = rig.send(18, &request);
        reach(&mut rig, 3, 1);
        write(&mut rig, "b");
        let response = rig.take_response(sent).expect("there is news");
        let row = &response.responses[0].partitions[0];
        let has_records = row.records.as_ref().is_some_and(|records| !records.is_empty());
        assert_eq!((row.high_watermark, has_records), (1, !has_selector));
    }
}

#[test]
fn a_new_high_watermark_reaches_a_follower_in_time_on_every_shard() {
    let selector = ("replica.selector.class", "org.apache.kafka.common.replica.RackAwareReplicaSelector");
    for (settings, wait_ms) in [(&[][..], 501), (&[selector], 0)] {
        // The high watermark advances before the fetch arrives, or while it is pending.
        for (core, is_pending) in [(0, false), (0, true), (1, false), (1, true)] {
            let mut rig = broker_of(1, Shape { shards: 2, ..Shape::with(settings) }, &[1, 2, 3], 1);
            // Skips the first second of leadership, in which a leader responds to follower fetches early.
            rig.pass(1_000);
            write(&mut rig, "a");
            if !is_pending {
                reach(&mut rig, 3, 1);
            }
            let mut request = FetchRequest { min_bytes: 1, max_wait_ms: 500, ..fetch_of(2, 1) };
            request.topics[0].partitions[0].high_watermark = 0;
            let conn = rig.connect(core, PLAIN);
            let sent = rig.send_over(conn, 18, &request);
            reach(&mut rig, 3, 1);
            rig.pass(wait_ms);
            let hw =
                rig.take_response(sent).map(|response| response.responses[0].partitions[0].high_watermark);
            assert_eq!(hw, Some(1), "shard {core}, pending: {is_pending}, after {wait_ms} ms");
        }
    }
}

#[test]
fn acks_all_waits_for_a_lagging_follower_until_the_controller_shrinks_the_isr() {
    let mut rig = leader();
    let sent = produce(&mut rig, 0);
    reach(&mut rig, 2, 1);
    rig.pass(29_000);
    assert!(proposed(&mut rig).is_none());
    rig.pass(17_000);
    let pending = proposes(&mut rig, "1@1 2@2");
    assert_eq!(code(&mut rig, sent), None);
    respond(&mut rig, pending, ErrorCode::None, &[1, 2], 6);
    assert_eq!((code(&mut rig, sent), rig.lines("shrank ISR")), (Some(0), 1));
    let line = "shrank ISR partition=t-0 was=1,2,3 isr=1,2 epoch=5 reason=follower not caught up within replica.lag.time.max.ms";
    assert_eq!(rig.lines(line), 1);
}

#[test]
fn isr_changes_are_logged_with_their_reason() {
    let mut rig = leader();
    write(&mut rig, "a");
    reach(&mut rig, 2, 1);
    reach(&mut rig, 3, 1);
    reach(&mut rig, 3, 0);
    let pending = proposes(&mut rig, "1@1 2@2");
    respond(&mut rig, pending, ErrorCode::None, &[1, 2], 6);
    reach(&mut rig, 3, 1);
    let pending = proposes(&mut rig, "1@1 2@2 3@3");
    respond(&mut rig, pending, ErrorCode::None, &[1, 2, 3], 7);
    for line in [
        "shrank ISR partition=t-0 was=1,2,3 isr=1,2 epoch=5 reason=follower lacks committed records",
        "expanded ISR partition=t-0 was=1,2 isr=1,2,3 epoch=5 reason=follower caught up",
    ] {
        assert_eq!(rig.lines(line), 1, "{:?}", rig.seen().lines);
    }
}

#[test]
fn a_follower_that_is_always_one_fetch_behind_stays_in_sync() {
    let mut rig = broker_of(1, Shape::with(&[]), &[1, 2], 1);
    for offset in 0..10 {
        write(&mut rig, "a");
        reach(&mut rig, 2, offset);
        rig.pass(10_000);
    }
    assert!(proposed(&mut rig).is_none());
}

#[test]
fn alter_partition_is_batched_and_retried() {
    let mut rig = broker_of(1, Shape::with(&[]), &[1, 2], 3);
    rig.pass(46_000);
    let pending = proposes(&mut rig, "1@1 | 1@1 | 1@1");
    rig.controller_fails(pending, PeerError::Disconnected);
    rig.pass(100);
    let pending = proposes(&mut rig, "1@1 | 1@1 | 1@1");
    respond(&mut rig, pending, ErrorCode::None, &[1], 6);
    rig.pass(100);
    proposes(&mut rig, "1@1 | 1@1");
}

#[test]
fn acks_all_waits_for_a_proposed_isr_member_until_alter_partition_has_definitely_failed() {
    for (error, is_known, is_again) in [
        (ErrorCode::IneligibleReplica, true, false),
        (ErrorCode::OperationNotAttempted, true, false),
        (ErrorCode::InvalidUpdateVersion, false, false),
        (ErrorCode::FencedLeaderEpoch, false, false),
        (ErrorCode::NewLeaderElected, false, false),
        (ErrorCode::UnknownTopicId, false, false),
        (ErrorCode::InvalidRequest, false, false),
        (ErrorCode::NotController, false, true),
        (ErrorCode::UnknownServerError, false, true),
    ] {
        let mut rig = leader();
        rig.apply(&[isr(&[1])]);
        reach(&mut rig, 2, 0);
        let pending = proposes(&mut rig, "1@1 2@2");
        rig.apply(&[fenced(2, true)]);
        let sent = produce(&mut rig, 0);
        assert_eq!(code(&mut rig, sent), None);
        respond(&mut rig, pending, error, &[], 0);
        rig.pass(100);
        assert_eq!(
            (code(&mut rig, sent).is_some(), proposed(&mut rig).is_some()),
            (is_known, is_again),
            "{error:?}"
        );
        rig.apply(&[isr(&[1])]);
        assert_eq!(row(&mut rig, &fetch(0)).high_watermark, 1);
    }
}

#[test]
fn stale_metadata_does_not_shrink_the_isr() {
    let mut rig = leader();
    rig.apply(&[isr(&[1])]);
    reach(&mut rig, 2, 0);
    let pending = proposes(&mut rig, "1@1 2@2");
    respond(&mut rig, pending, ErrorCode::None, &[1, 2], 7);
    rig.apply(&[set("retention.ms", "-1")]);
    let sent = produce(&mut rig, 0);
    assert_eq!(code(&mut rig, sent), None);
}

#[test]
fn a_follower_joins_the_isr_only_if_unfenced_and_at_the_epoch_start_offset() {
    let mut rig = leader();
    write(&mut rig, "a b");
    rig.apply(&[partition_in(6, 1, 0, &[1, 2, 3], &[1, 3], 1)]);
    assert_eq!(reach(&mut rig, 2, 1), 0);
    rig.apply(&[fenced(2, true)]);
    reach(&mut rig, 2, 2);
    assert!(proposed(&mut rig).is_none());
    rig.apply(&[fenced(2, false)]);
    reach(&mut rig, 2, 2);
    proposes(&mut rig, "1@1 3@-1 2@2");
}

#[test]
fn nothing_is_committed_under_min_isr() {
    let mut rig = leader();
    let before = produce(&mut rig, 0);
    rig.apply(&[set("min.insync.replicas", "2"), isr(&[1])]);
    let after = produce(&mut rig, 0);
    assert_eq!((code(&mut rig, before), code(&mut rig, after)), (None, Some(19)));
    write(&mut rig, "a");
    assert_eq!(reach(&mut rig, 2, 2), 0, "to be proposed is not enough");
    rig.apply(&[set("min.insync.replicas", "1")]);
    assert_eq!((row(&mut rig, &fetch(0)).high_watermark, code(&mut rig, before)), (2, Some(0)));
}

#[test]
fn list_offsets_returns_offset_not_available_until_the_high_watermark_reaches_the_new_epoch() {
    let mut rig = leader();
    write(&mut rig, "a");
    reach(&mut rig, 2, 1);
    rig.apply(&[partition_in(6, 1, 0, &[1, 2, 3], &[1, 2], 1)]);
    let listed = |rig: &mut Rig| {
        [(-1, -1), (-1, 0), (-1, -2), (2, -1)].map(|(replica_id, timestamp)| {
            let partitions = vec![ListOffsetsPartition { timestamp, ..Default::default() }];
            let topics = vec![ListOffsetsTopic { name: "t".into(), partitions }];
            let response = rig.request(7, &ListOffsetsRequest { replica_id, topics, ..Default::default() });
            (response.topics[0].partitions[0].error_code, response.topics[0].partitions[0].offset)
        })
    };
    assert_eq!(listed(&mut rig), [(78, -1), (78, -1), (0, 0), (0, 1)]);
    reach(&mut rig, 2, 1);
    assert_eq!(listed(&mut rig), [(0, 1), (0, 0), (0, 0), (0, 1)]);
}

#[test]
fn pending_requests_get_the_new_leader_after_a_leader_change() {
    let mut rig = leader();
    let sent = produce(&mut rig, 0);
    let deletion = delete_records(&mut rig, 0);
    rig.apply(&[partition_in(6, 1, 0, &[1, 2, 3], &[1, 2, 3], 2)]);
    assert_eq!(deleted(&mut rig, deletion), Some((6, -1)));
    let response = rig.take_response(sent).expect("it is answered");
    let entry = &response.responses[0].partition_responses[0];
    let at = &response.node_endpoints[0];
    assert_eq!(
        (entry.error_code, entry.current_leader.leader_id, entry.current_leader.leader_epoch),
        (6, 2, 6)
    );
    assert_eq!(
        (at.node_id, &*at.host, at.port, at.rack.as_deref()),
        (2, "plain-2.example", 9092, Some("r2"))
    );
    assert!(rig.request(18, &fetch_of(3, 0)).node_endpoints.is_empty(), "a follower has the metadata");
    let mut of_consumer = fetch_of(-1, 0);
    of_consumer.topics[0].partitions[0].current_leader_epoch = 0;
    let response = rig.request(18, &of_consumer);
    assert_eq!(
        (response.responses[0].partitions[0].current_leader.leader_id, response.node_endpoints[0].node_id),
        (2, 2)
    );
}

#[test]
fn delete_records_waits_for_replicas_that_are_alive() {
    let mut rig = leader();
    rig.apply(&[isr(&[1]), fenced(3, true)]);
    write(&mut rig, "a b");
    let sent = delete_records(&mut rig, 1);
    rig.pass(1_100);
    assert_eq!(deleted(&mut rig, sent), Some((7, -1)));
    let sent = delete_records(&mut rig, 2);
    assert_eq!(deleted(&mut rig, sent), None);
    rig.apply(&[fenced(2, true)]);
    assert_eq!(deleted(&mut rig, sent), Some((0, 2)));
}

#[test]
fn a_consumer_is_sent_to_a_replica_in_its_rack_that_is_in_sync() {
    let selector = ("replica.selector.class", "org.apache.kafka.common.replica.RackAwareReplicaSelector");
    let preferred = |rig: &mut Rig, rack: &'static str| {
        row(rig, &FetchRequest { rack_id: rack.into(), ..fetch(0) }).preferred_read_replica
    };
    let mut rig = broker_of(1, Shape::with(&[selector]), &[1, 2], 1);
    let mut plain = leader();
    assert_eq!(preferred(&mut rig, "r2"), -1, "it is not known what it has");
    reach(&mut rig, 2, 0);
    reach(&mut plain, 2, 0);
    assert_eq!(
        [preferred(&mut rig, "r2"), preferred(&mut rig, "r9"), preferred(&mut plain, "r2")],
        [2, -1, -1]
    );
    rig.apply(&[isr(&[1])]);
    assert_eq!(preferred(&mut rig, "r2"), -1);
}
