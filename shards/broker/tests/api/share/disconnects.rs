//! Acknowledgements that a client has sent apply even if its connection ends before the response.

use broker::Event;
use protocol::enums::{AclOperation, ResourceType};
use sim::assemble::Shape;
use sim::rig::acls::{AUTHORIZER, allow, publish};

use super::wide::{WIDE_COUNT, accept_all, acquire_all, member, wide};
use super::*;

const SHARDS_COUNT: u16 = 4;

/// Shards that need no job for a request with all partitions.
fn four_shards() -> Rig {
    let mut rig = Rig::shards_of(Shape { shards: SHARDS_COUNT, ..Shape::default() });
    rig.apply(&[feature("share.version", 2)]);
    rig.topic("t", TOPIC, WIDE_COUNT);
    rig.topic("__share_group_state", STATE, 1);
    initialize_partitions(&mut rig, "g", (1, 0), WIDE_COUNT);
    rig
}

fn reset(rig: &mut Rig, member: &Member) {
    rig.deliver(rig.core_of(member.conn), Event::Closed { conn: rig.id_of(member.conn) });
}

/// All that a new member gets, long before any lock expires.
fn redelivered(rig: &mut Rig) -> Vec<String> {
    rig.pass(100);
    let mut other = member(rig, "2").with(|request| request.max_wait_ms = 100);
    let responses = (0..SHARDS_COUNT).map(|_| other.fetch(rig));
    responses.filter(|response| !response.is_empty()).collect()
}

#[test]
fn large_share_acknowledge_applies_and_spares_a_session_that_is_reopened_during_its_job() {
    for (is_reset, is_final) in [(true, false), (true, true), (false, false), (false, true)] {
        let mut rig = wide(1);
        let mut old = member(&mut rig, "0");
        acquire_all(&mut rig, &mut old, WIDE_COUNT);
        // The old request gets the epoch that the reopened session expects next.
        old.request.share_session_epoch = 0;
        old.request.max_wait_ms = 0;
        assert_eq!(old.fetch(&mut rig), "");
        if is_final {
            old.request.share_session_epoch = -1;
        }
        rig.hold().jobs = true;
        let sent = accept_all(&mut rig, &mut old, WIDE_COUNT - 1);
        if is_reset {
            reset(&mut rig, &old);
        } else {
            rig.deliver(0, Event::InputClosed { conn: rig.id_of(old.conn) });
        }
        let mut new = Member::new(&mut rig, "0").with(|request| request.topics.clear());
        assert_eq!(new.fetch(&mut rig), "");
        rig.run_jobs();
        rig.pass(100);
        assert_eq!(new.fetch(&mut rig), "", "{is_reset} {is_final}");
        if !is_reset {
            assert_eq!(response(&mut rig, sent).error_code, 123);
        }
        new.close(&mut rig);
        assert_eq!(redelivered(&mut rig), ["p11:0-0x2"], "{is_reset} {is_final}");
    }
}

#[test]
fn final_share_acknowledge_applies_if_its_connection_is_reset_at_once() {
    let mut rig = four_shards();
    let mut a = member(&mut rig, "1");
    acquire_all(&mut rig, &mut a, WIDE_COUNT);
    assert_ne!(rig.core_of(a.conn), 0);
    rig.freeze(0, 10);
    a.request.share_session_epoch = -1;
    accept_all(&mut rig, &mut a, WIDE_COUNT - 1);
    reset(&mut rig, &a);
    assert_eq!(redelivered(&mut rig), ["p11:0-0x2"]);
}

#[test]
fn share_fetch_that_adds_a_partition_acknowledges_if_its_connection_is_reset_at_once() {
    let mut rig = four_shards();
    produce(&mut rig, 0, 10);
    let mut a = Member::new(&mut rig, "1").with(|request| request.max_wait_ms = 100);
    assert_eq!(a.fetch(&mut rig), "0-9");
    assert_ne!(rig.core_of(a.conn), 0);
    rig.freeze(0, 10);
    let mut a = a.of(&[0, 1]);
    a.send(&mut rig, &[(0, 4, &[ACCEPT])]);
    reset(&mut rig, &a);
    assert_eq!(redelivered(&mut rig), ["5-9x2"]);
}

#[test]
fn release_after_a_reset_does_not_overtake_acknowledgements_on_their_way_to_another_shard() {
    let mut rig = four_shards();
    let mut a = member(&mut rig, "1");
    acquire_all(&mut rig, &mut a, WIDE_COUNT);
    let core = rig.core_of(a.conn);
    assert_ne!(core, 0);
    (1..SHARDS_COUNT).for_each(|owner| rig.delay_messages(core, owner, 10));
    accept_all(&mut rig, &mut a, WIDE_COUNT - 1);
    reset(&mut rig, &a);
    assert_eq!(redelivered(&mut rig), ["p11:0-0x2"]);
}

#[test]
fn share_fetch_that_adds_a_partition_needs_read_to_acknowledge_after_a_reset() {
    let mut rig = started(&[AUTHORIZER, ("allow.everyone.if.no.acl.found", "true")]);
    produce(&mut rig, 0, 10);
    let mut a = Member::new(&mut rig, "1").with(|request| request.max_wait_ms = 100);
    assert_eq!(a.fetch(&mut rig), "0-9");
    assert_ne!(rig.core_of(a.conn), 0);
    let reader = |principal| allow(principal, AclOperation::Read, ResourceType::Topic, "t");
    publish(&mut rig, &[reader("User:other")]);
    rig.freeze(0, 10);
    let mut a = a.of(&[0, 1]);
    a.send(&mut rig, &[(0, 4, &[ACCEPT])]);
    reset(&mut rig, &a);
    rig.pass(100);
    publish(&mut rig, &[reader("User:ANONYMOUS")]);
    assert_eq!(Member::new(&mut rig, "2").fetch(&mut rig), "0-9x2");
}
