//! A request or a change that concerns many share-partitions takes them in steps, and is decoded in a job.

use broker::Event;
use broker::metrics::DeferredCounts;
use protocol::client::share_acknowledge::ShareAcknowledgeResponse;
use sim::assemble::Shape;

use super::*;

pub(super) const WIDE_COUNT: i32 = 12;

/// Shards on which a fetch of three partitions is wide.
pub(super) fn wide(shards: u16) -> Rig {
    let mut rig = Rig::shards_of(Shape { shards, has_small_slices: true, ..Shape::default() });
    rig.apply(&[feature("share.version", 2)]);
    rig.topic("t", TOPIC, WIDE_COUNT);
    rig.topic("__share_group_state", STATE, 1);
    initialize_partitions(&mut rig, "g", (1, 0), WIDE_COUNT);
    rig
}

pub(super) fn member(rig: &mut Rig, id: &str) -> Member {
    Member::new(rig, id).of(&Vec::from_iter(0..WIDE_COUNT)).with(|request| request.max_wait_ms = 10_000)
}

/// Lets a member load the share-partitions, and take a first record. Its later requests name no partitions,
/// so they need no job.
fn warm(rig: &mut Rig, member: &mut Member) {
    produce(rig, 5, 1);
    assert_eq!(member.fetch(rig), "p5:0-0");
    member.request.topics.clear();
}

fn counts(rig: &Rig) -> DeferredCounts {
    rig.running().shard(0).unwrap().deferred_counts()
}

/// Lets a member acquire one record of each of the first `count` partitions.
pub(super) fn acquire_all(rig: &mut Rig, member: &mut Member, count: i32) {
    (0..count).for_each(|partition| produce(rig, partition, 1));
    let mut missing_count = count as usize;
    while missing_count > 0 {
        let response = member.fetch(rig);
        assert!(!response.is_empty() && !response.contains('!'), "{response}");
        missing_count -= response.split(' ').count();
    }
}

/// Accepts offset 0 of the first `count` partitions.
pub(super) fn accept_all(
    rig: &mut Rig,
    member: &mut Member,
    count: i32,
) -> Sent<ShareAcknowledgeResponse<'static>> {
    let batch = share_acknowledge::AcknowledgementBatch {
        first_offset: 0,
        last_offset: 0,
        acknowledge_types: vec![ACCEPT],
    };
    let partitions = (0..count).map(|partition_index| share_acknowledge::AcknowledgePartition {
        partition_index,
        acknowledgement_batches: vec![batch.clone()],
    });
    let topic =
        share_acknowledge::AcknowledgeTopic { topic_id: uuid(TOPIC), partitions: partitions.collect() };
    let request = ShareAcknowledgeRequest {
        share_session_epoch: member.next_epoch(),
        group_id: member.request.group_id.clone(),
        member_id: member.request.member_id.clone(),
        topics: vec![topic],
        ..Default::default()
    };
    rig.send_over(member.conn, 2, &request)
}

fn error_codes(rig: &mut Rig, sent: Sent<ShareAcknowledgeResponse<'static>>) -> Vec<i16> {
    response(rig, sent).responses[0].partitions.iter().map(|row| row.error_code).collect()
}

/// What a new member gets at once.
fn remaining(rig: &mut Rig) -> String {
    rig.pass(100);
    member(rig, "2").with(|request| request.max_wait_ms = 100).fetch(rig)
}

#[test]
fn wide_share_fetch_acquires_from_its_first_to_its_last_partition() {
    let mut rig = wide(1);
    let mut a = member(&mut rig, "0");
    warm(&mut rig, &mut a);
    let before = counts(&rig).share_slices;
    [1, 2, WIDE_COUNT - 1].into_iter().for_each(|partition| produce(&mut rig, partition, 2));
    assert_eq!(a.fetch(&mut rig), "p1:0-1 p2:0-1 p11:0-1");
    assert_eq!(counts(&rig).share_slices - before, 11);
}

#[test]
fn wide_share_fetch_is_woken_by_any_of_its_partitions() {
    for shards in [1, 2] {
        let mut rig = wide(shards);
        let mut a = member(&mut rig, "0");
        warm(&mut rig, &mut a);
        for partition in [1, 6, WIDE_COUNT - 1] {
            let sent = a.send(&mut rig, &[]);
            rig.pass(100);
            assert_eq!(poll(&mut rig, sent), None);
            produce(&mut rig, partition, 1);
            rig.pass(10);
            assert_eq!(poll(&mut rig, sent), Some(format!("p{partition}:0-0")));
        }
    }
}

#[test]
fn wide_share_fetch_gets_records_that_arrive_behind_its_visit() {
    let mut rig = wide(1);
    let mut a = member(&mut rig, "0");
    warm(&mut rig, &mut a);
    // Both requests arrive in one pass, and the visit starts with partition 1 or 2.
    rig.freeze(0, 1);
    let sent = a.send(&mut rig, &[]);
    produce(&mut rig, 2, 1);
    rig.pass(10);
    assert_eq!(poll(&mut rig, sent).as_deref(), Some("p2:0-0"));
}

#[test]
fn closed_session_of_a_wide_share_fetch_keeps_no_records() {
    let mut rig = wide(1);
    let mut a = member(&mut rig, "0");
    warm(&mut rig, &mut a);
    produce(&mut rig, WIDE_COUNT - 1, 1);
    // The connection closes in the pass that starts the visit.
    rig.freeze(0, 1);
    let sent = a.send(&mut rig, &[]);
    rig.hang_up(sent);
    rig.pass(100);
    let mut b = member(&mut rig, "2").of(&[WIDE_COUNT - 1]);
    assert_eq!(b.fetch(&mut rig), "p11:0-0");
}

#[test]
fn wide_share_fetch_keeps_the_error_of_a_partition_that_fails_behind_its_visit() {
    for failed in 1..WIDE_COUNT - 1 {
        let mut rig = wide(1);
        rig.apply(&[sim::rig::records::broker(2, false)]);
        let mut a = member(&mut rig, "0");
        warm(&mut rig, &mut a);
        // The request and the change arrive in one pass.
        rig.freeze(0, 1);
        let sent = a.send(&mut rig, &[]);
        rig.apply(&[sim::rig::records::partition_in(9, TOPIC, failed, &[1, 2], &[2], 2)]);
        rig.pass(100);
        assert_eq!(poll(&mut rig, sent), None, "{failed}");
        produce(&mut rig, WIDE_COUNT - 1, 1);
        rig.pass(10);
        let response = poll(&mut rig, sent).unwrap();
        assert!(response.contains("p11:0-0") && response.contains(&format!("p{failed}:!6")), "{response}");
    }
}

#[test]
fn share_fetch_loads_many_share_partitions_in_steps() {
    let mut rig = Rig::shards_of(Shape { shards: 1, ..Shape::default() });
    rig.apply(&[feature("share.version", 2)]);
    rig.topic("t", TOPIC, 100);
    rig.topic("__share_group_state", STATE, 1);
    initialize_partitions(&mut rig, "g", (1, 0), 100);
    let mut a = member(&mut rig, "0").of(&Vec::from_iter(0..100));
    produce(&mut rig, 1, 1);
    assert_eq!(a.fetch(&mut rig), "p1:0-0");
    assert_eq!(counts(&rig).share_slices, 3);
    produce(&mut rig, 99, 1);
    assert_eq!(a.fetch(&mut rig), "p99:0-0");
    assert_eq!(counts(&rig).share_slices, 3, "loaded share-partitions are visited at once");
}

#[test]
fn large_share_acknowledge_is_decoded_in_a_job() {
    for shards in [1, 2] {
        let mut rig = wide(shards);
        let mut a = member(&mut rig, "0");
        acquire_all(&mut rig, &mut a, WIDE_COUNT);
        rig.hold().jobs = true;
        let sent = accept_all(&mut rig, &mut a, WIDE_COUNT + 1);
        assert!(rig.take_response(sent).is_none());
        rig.run_jobs();
        assert_eq!(error_codes(&mut rig, sent), [vec![0; WIDE_COUNT as usize], vec![3]].concat());
        a.close(&mut rig);
        assert_eq!(remaining(&mut rig), "");
    }
}

#[test]
fn large_share_acknowledge_needs_read_on_its_topics() {
    use protocol::enums::{AclOperation, ResourceType};
    use sim::rig::acls::{AUTHORIZER, allow, publish};

    let mut rig = Rig::shards(&[AUTHORIZER]);
    rig.apply(&[feature("share.version", 2)]);
    rig.topic("t", TOPIC, 1);
    publish(&mut rig, &[allow("User:ANONYMOUS", AclOperation::Read, ResourceType::Group, "g")]);
    let mut a = Member::new(&mut rig, "0");
    assert_eq!(a.fetch(&mut rig), "!29");
    let sent = accept_all(&mut rig, &mut a, 400);
    assert_eq!(error_codes(&mut rig, sent), [29; 400]);
    assert_eq!(counts(&rig).share_requests, 1);
}

#[test]
fn large_share_acknowledge_applies_if_its_connection_is_reset_during_the_job() {
    for is_final in [false, true] {
        let mut rig = wide(1);
        let mut a = member(&mut rig, "0");
        acquire_all(&mut rig, &mut a, WIDE_COUNT);
        if is_final {
            a.request.share_session_epoch = -1;
        }
        rig.hold().jobs = true;
        accept_all(&mut rig, &mut a, WIDE_COUNT - 1);
        rig.deliver(0, Event::Closed { conn: rig.id_of(a.conn) });
        rig.pass(10);
        rig.run_jobs();
        assert_eq!(remaining(&mut rig), "p11:0-0x2");
    }
}

#[test]
fn reset_of_a_connection_does_not_overtake_its_share_acknowledgements() {
    let mut rig = Rig::shards_of(Shape { shards: 1, ..Shape::default() });
    rig.apply(&[feature("share.version", 2)]);
    rig.topic("t", TOPIC, 50);
    rig.topic("__share_group_state", STATE, 1);
    initialize_partitions(&mut rig, "g", (1, 0), 50);
    let all = Vec::from_iter(0..50);
    let mut a = member(&mut rig, "0").of(&all);
    acquire_all(&mut rig, &mut a, 50);
    // The request and the reset arrive in one pass.
    rig.freeze(0, 1);
    accept_all(&mut rig, &mut a, 49);
    rig.deliver(0, Event::Closed { conn: rig.id_of(a.conn) });
    rig.pass(100);
    assert_eq!(member(&mut rig, "2").of(&all).fetch(&mut rig), "p49:0-0x2");
}

#[test]
fn large_share_fetch_does_not_wait_if_its_client_leaves_during_the_job() {
    let mut rig = wide(1);
    let mut a = member(&mut rig, "0");
    acquire_all(&mut rig, &mut a, 1);
    rig.hold().jobs = true;
    let sent = a.send(&mut rig, &[]);
    assert_eq!(rig.running().held_jobs(), 1);
    rig.deliver(0, Event::InputClosed { conn: rig.id_of(a.conn) });
    rig.run_jobs();
    rig.pass(10);
    assert_eq!(poll(&mut rig, sent).as_deref(), Some(""));
}

#[test]
fn share_acknowledge_sees_a_group_config_before_the_step_of_its_share_partition() {
    let mut rig = wide(1);
    let mut a = member(&mut rig, "0");
    acquire_all(&mut rig, &mut a, 1);
    // The change and the request arrive in one pass.
    rig.freeze(0, 1);
    configure(&mut rig, "share.renew.acknowledge.enable", "false");
    assert_eq!(a.acknowledge(&mut rig, &[(0, 0, &[RENEW])]), 121);
}
