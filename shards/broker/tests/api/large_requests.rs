//! Large requests run in jobs: read-only ones on a snapshot, and those of a group coordinator on loan.

use broker::coordinators::partition_of;
use metadata::records::{Record, Resource};
use protocol::ErrorCode;
use protocol::client::describe_configs::{DescribeConfigsRequest, DescribeConfigsResource};
use protocol::client::list_groups::ListGroupsRequest;
use protocol::client::metadata::{MetadataRequest, MetadataRequestTopic, MetadataResponse};
use protocol::client::offset_commit::OffsetCommitResponse;
use sim::assemble::Shape;
use sim::faults::Kind;
use sim::rig::Rig;
use sim::rig::clients::{CONTROLLER, Sent};
use sim::rig::groups::{commit, committed, lead, send_offset_fetch};
use sim::rig::records::{broker, config, partition, uuid};

/// More than a request may have inline, and enough for a response that is sent from its own buffer.
const PARTITIONS_COUNT: usize = 4_000;

/// One shard. Another broker leads `t`, which is large, and `small`.
fn large_cluster() -> Rig {
    let mut rig = Rig::shards(&[("auto.create.topics.enable", "true")]);
    rig.restart_with(1);
    rig.topic("__consumer_offsets", 1, 2);
    let mut records = vec![broker(2, false)];
    for (name, id, count) in [("t", 2, PARTITIONS_COUNT as i32), ("small", 3, 1)] {
        records.push(Record::Topic { name: name.into(), id: uuid(id) });
        records.extend((0..count).map(|index| partition(id, index, &[2], &[2], 2)));
    }
    rig.apply(&records);
    rig
}

fn metadata(rig: &mut Rig, names: &[&str]) -> Sent<MetadataResponse<'static>> {
    let topic =
        |name: &&str| MetadataRequestTopic { name: Some(name.to_string().into()), ..Default::default() };
    let topics = Some(names.iter().map(topic).collect());
    rig.send(12, &MetadataRequest { topics, allow_auto_topic_creation: true, ..Default::default() })
}

fn partitions_counts(rig: &mut Rig, sent: Sent<MetadataResponse<'static>>) -> Option<Vec<usize>> {
    rig.take_response(sent).map(|response| response.topics.iter().map(|it| it.partitions.len()).collect())
}

#[test]
fn small_read_only_request_is_served_while_a_large_one_is_in_its_job() {
    let mut rig = large_cluster();
    rig.hold().jobs = true;
    let large = metadata(&mut rig, &["small", "t"]);
    let small = metadata(&mut rig, &["small"]);
    assert_eq!(partitions_counts(&mut rig, small), Some(vec![1]));
    assert_eq!(partitions_counts(&mut rig, large), None);
    rig.run_jobs();
    assert_eq!(partitions_counts(&mut rig, large), Some(vec![1, PARTITIONS_COUNT]));
}

#[test]
fn shard_has_one_read_only_job_and_skips_the_requests_of_closed_connections() {
    let mut rig = large_cluster();
    rig.hold().jobs = true;
    let [first, second, third, fourth] = [(); 4].map(|()| metadata(&mut rig, &["t"]));
    assert_eq!(rig.running().held_jobs(), 1);
    rig.hang_up(first);
    rig.hang_up(second);
    rig.run_job(0);
    assert_eq!(rig.running().held_jobs(), 1);
    rig.run_job(0);
    assert_eq!(partitions_counts(&mut rig, third), Some(vec![PARTITIONS_COUNT]));
    assert_eq!(partitions_counts(&mut rig, fourth), None);
    rig.run_job(0);
    assert_eq!(partitions_counts(&mut rig, fourth), Some(vec![PARTITIONS_COUNT]));
}

#[test]
fn large_metadata_request_creates_its_unknown_topics_once() {
    let mut rig = large_cluster();
    rig.take_controller_requests();
    let sent = metadata(&mut rig, &["new", "t"]);
    assert_eq!(partitions_counts(&mut rig, sent), Some(vec![PARTITIONS_COUNT, 0]));
    assert_eq!(rig.take_controller_requests().len(), 1);
}

#[test]
fn queued_request_shows_the_changes_before_its_job() {
    let mut rig = large_cluster();
    rig.hold().jobs = true;
    metadata(&mut rig, &["t"]);
    let resource = DescribeConfigsResource {
        resource_type: 2,
        resource_name: "t".into(),
        configuration_keys: Some(vec!["retention.ms".into()]),
    };
    let sent = rig.send(4, &DescribeConfigsRequest { resources: vec![resource; 200], ..Default::default() });
    rig.apply(&[config(Resource::topic("t"), "retention.ms", "77")]);
    rig.run_jobs();
    let results = rig.take_response(sent).unwrap().results;
    assert_eq!(results.len(), 200);
    assert!(results.iter().all(|result| result.configs[0].value.as_deref() == Some("77")));
}

/// The one error code of all partitions; `None` while the request is pending.
fn code(rig: &mut Rig, sent: Sent<OffsetCommitResponse<'static>>, count: usize) -> Option<ErrorCode> {
    let response = rig.take_response(sent)?;
    let codes = Vec::from_iter(response.topics.iter().flat_map(|it| &it.partitions).map(|it| it.error_code));
    assert_eq!(codes, vec![codes[0]; count]);
    Some(ErrorCode::try_from(codes[0]).unwrap())
}

/// Commits all partitions, and stops when a held job has borrowed the coordinator.
fn lend(rig: &mut Rig, offset: i64) -> Sent<OffsetCommitResponse<'static>> {
    rig.hold().jobs = true;
    let before = rig.running().held_jobs();
    let sent = commit(rig, "a", &[offset; PARTITIONS_COUNT]);
    rig.run_job(before);
    assert_eq!(rig.running().held_jobs(), before + 1);
    sent
}

#[test]
fn requests_behind_a_large_commit_keep_their_order_and_other_coordinators_go_on() {
    let mut rig = large_cluster();
    let large = lend(&mut rig, 1);
    let later = commit(&mut rig, "a", &[2]);
    let listing = rig.send(5, &ListGroupsRequest::default());
    assert_eq!(committed(&mut rig, &["b"]), "b=-1,-1");
    assert_eq!(code(&mut rig, later, 1), None);
    rig.run_jobs();
    assert_eq!(code(&mut rig, large, PARTITIONS_COUNT), Some(ErrorCode::None));
    assert_eq!(code(&mut rig, later, 1), Some(ErrorCode::None));
    assert!(rig.take_response(listing).is_some());
    assert_eq!(committed(&mut rig, &["a"]), "a=2,1");
    rig.restart();
    rig.pass(100);
    assert_eq!(committed(&mut rig, &["a"]), "a=2,1");
}

#[test]
fn queued_large_commits_all_complete() {
    let mut rig = large_cluster();
    let first = lend(&mut rig, 1);
    let others = [2, 3].map(|offset| commit(&mut rig, "a", &[offset; PARTITIONS_COUNT]));
    rig.run_job(1);
    rig.run_job(1);
    rig.run_jobs();
    rig.pass(10);
    for sent in [first].into_iter().chain(others) {
        assert_eq!(code(&mut rig, sent, PARTITIONS_COUNT), Some(ErrorCode::None));
    }
    assert_eq!(committed(&mut rig, &["a"]), "a=3,3");
}

#[test]
fn commit_that_is_acknowledged_during_a_loan_shows_in_the_next_fetch() {
    let mut rig = large_cluster();
    commit(&mut rig, "a", &[0]);
    rig.hold().appends = true;
    let earlier = commit(&mut rig, "a", &[1]);
    lend(&mut rig, 2);
    rig.let_pass();
    assert_eq!(code(&mut rig, earlier, 1), Some(ErrorCode::None));
    let fetch = send_offset_fetch(&mut rig, &["a"]);
    rig.run_jobs();
    let response = rig.take_response(fetch).unwrap();
    assert_eq!(response.groups[0].topics[0].partitions[0].committed_offset, 1);
}

#[test]
fn rollback_during_a_loan_takes_the_large_commit_with_it() {
    let mut rig = large_cluster();
    commit(&mut rig, "a", &[1]);
    rig.hold().appends = true;
    let lost = commit(&mut rig, "a", &[2]);
    let large = lend(&mut rig, 3);
    rig.fail_always(Kind::Write, &format!("__consumer_offsets-{}", partition_of("a", 2).0));
    rig.release();
    rig.heal();
    rig.run_jobs();
    assert_eq!(code(&mut rig, lost, 1), Some(ErrorCode::NotCoordinator));
    assert_eq!(code(&mut rig, large, PARTITIONS_COUNT), Some(ErrorCode::NotCoordinator));
    rig.pass(200);
    assert_eq!(committed(&mut rig, &["a"]), "a=1,-1");
}

#[test]
fn coordinator_that_moves_away_during_a_loan_rejects_its_requests() {
    let mut rig = large_cluster();
    let large = lend(&mut rig, 1);
    let queued = commit(&mut rig, "a", &[2]);
    lead(&mut rig, 2, 6);
    assert_eq!(code(&mut rig, queued, 1), Some(ErrorCode::NotCoordinator));
    lead(&mut rig, 1, 7);
    rig.run_jobs();
    assert_eq!(code(&mut rig, large, PARTITIONS_COUNT), Some(ErrorCode::NotCoordinator));
    assert_eq!(committed(&mut rig, &["a"]), "a=-1,-1");
}

#[test]
fn controller_listener_has_one_read_only_job_and_skips_the_requests_of_closed_connections() {
    let mut rig = Rig::node(Shape::default());
    let resource =
        DescribeConfigsResource { resource_type: 2, resource_name: "t".into(), configuration_keys: None };
    let request = DescribeConfigsRequest { resources: vec![resource; 5_000], ..Default::default() };
    rig.pass(1_000);
    rig.hold().jobs = true;
    let [first, second, third] = [(); 3].map(|()| {
        let conn = rig.connect(rig.running().shards(), CONTROLLER);
        rig.send_over(conn, 4, &request)
    });
    assert_eq!(rig.running().held_jobs(), 1);
    rig.hang_up(first);
    rig.hang_up(second);
    rig.run_job(0);
    assert_eq!(rig.running().held_jobs(), 1);
    rig.run_job(0);
    assert_eq!(rig.take_response(third).unwrap().results.len(), 5_000);
}
