//! In a burst, large requests for groups or transactional ids wait for those in progress.

use std::borrow::Cow;

use protocol::client::describe_groups::{DescribeGroupsRequest, DescribeGroupsResponse};
use protocol::client::describe_transactions::DescribeTransactionsRequest;
use protocol::client::offset_fetch::{OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopic};
use sim::rig::Rig;
use sim::rig::clients::Sent;
use sim::rig::groups::OFFSETS;

/// A request for so many groups is small, and never waits.
const SMALL_COUNT: usize = 32;
/// This one may wait, but needs no job.
const MEDIUM_COUNT: usize = 200;
/// A job decodes this one. Six of them leave no room.
const LARGE_COUNT: usize = 8_000;

fn names(count: usize) -> Vec<Cow<'static, str>> {
    (0..count).map(|number| format!("{number:08}").into()).collect()
}

fn describe(rig: &mut Rig, count: usize) -> Sent<DescribeGroupsResponse<'static>> {
    rig.send(5, &DescribeGroupsRequest { groups: names(count), ..Default::default() })
}

fn described_count(rig: &mut Rig, sent: Sent<DescribeGroupsResponse<'static>>) -> Option<usize> {
    rig.pass(100);
    rig.take_response(sent).map(|response| response.groups.len())
}

/// One shard, on which no large request gets past its job.
fn without_jobs() -> Rig {
    let mut rig = Rig::shards(&[]);
    rig.restart_with(1);
    rig.topic("__consumer_offsets", OFFSETS, 2);
    rig.pass(100);
    rig.hold().jobs = true;
    rig
}

#[test]
fn a_burst_holds_back_no_small_request_and_is_answered_in_full() {
    let mut rig = without_jobs();
    let mut burst = Vec::from_iter((0..10).map(|_| describe(&mut rig, LARGE_COUNT)));
    let medium = describe(&mut rig, MEDIUM_COUNT);
    let small = describe(&mut rig, SMALL_COUNT);
    assert_eq!(described_count(&mut rig, small), Some(SMALL_COUNT));
    assert_eq!(described_count(&mut rig, medium), None);

    // One is queued, and one is in progress.
    for index in [8, 0] {
        let sent = burst.remove(index);
        rig.hang_up(sent);
    }
    rig.release();
    rig.run_jobs();
    assert_eq!(described_count(&mut rig, medium), Some(MEDIUM_COUNT));
    for sent in burst {
        assert_eq!(described_count(&mut rig, sent), Some(LARGE_COUNT));
    }
}

#[test]
fn a_burst_does_not_hold_back_the_offset_fetch_of_a_consumer() {
    let mut rig = without_jobs();
    for _ in 0..10 {
        describe(&mut rig, LARGE_COUNT);
    }
    let topics = vec![OffsetFetchRequestTopic { name: "t".into(), partition_indexes: (0..300).collect() }];
    let old =
        OffsetFetchRequest { group_id: "b".repeat(100).into(), topics: Some(topics), ..Default::default() };
    let groups = vec![OffsetFetchRequestGroup { group_id: "b".repeat(2_000).into(), ..Default::default() }];
    for (version, request) in [(7, old), (9, OffsetFetchRequest { groups, ..Default::default() })] {
        let sent = rig.send(version, &request);
        rig.pass(10);
        assert!(rig.take_response(sent).is_some(), "version {version}");
    }
}

#[test]
fn requests_that_do_not_end_hold_back_others_for_a_second() {
    let mut rig = without_jobs();
    for _ in 0..2 {
        for _ in 0..6 {
            rig.send(0, &DescribeTransactionsRequest { transactional_ids: names(LARGE_COUNT) });
        }
        let medium = describe(&mut rig, MEDIUM_COUNT);
        assert_eq!(described_count(&mut rig, medium), None);
        rig.pass(900);
        assert_eq!(described_count(&mut rig, medium), Some(MEDIUM_COUNT));
    }
}

#[test]
fn one_huge_request_holds_back_no_other() {
    let mut rig = without_jobs();
    describe(&mut rig, 10 * LARGE_COUNT);
    let medium = describe(&mut rig, MEDIUM_COUNT);
    assert_eq!(described_count(&mut rig, medium), Some(MEDIUM_COUNT));
}
