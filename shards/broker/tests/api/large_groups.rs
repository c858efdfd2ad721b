//! A coordinator's work on a large group or transaction runs in a job, and much small work runs in steps.

use std::ops::Range;

use broker::coordinators::partition_of;
use broker::metrics::DeferredCounts;
use metadata::records::Record;
use protocol::ErrorCode;
use protocol::client::add_offsets_to_txn::AddOffsetsToTxnRequest;
use protocol::client::add_partitions_to_txn::{AddPartitionsToTxnRequest, AddPartitionsToTxnTopic};
use protocol::client::allocate_producer_ids::AllocateProducerIdsResponse;
use protocol::client::consumer_group_heartbeat::ConsumerGroupHeartbeatRequest;
use protocol::client::delete_groups::DeleteGroupsRequest;
use protocol::client::describe_groups::DescribeGroupsRequest;
use protocol::client::describe_share_group_offsets::{
    DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsRequestGroup,
    DescribeShareGroupOffsetsRequestTopic,
};
use protocol::client::describe_transactions::DescribeTransactionsRequest;
use protocol::client::end_txn::EndTxnRequest;
use protocol::client::heartbeat::HeartbeatRequest;
use protocol::client::init_producer_id::InitProducerIdRequest;
use protocol::client::initialize_share_group_state::{
    InitializeShareGroupStateRequest, InitializeStateData, PartitionData,
};
use protocol::client::join_group::{JoinGroupRequest, JoinGroupRequestProtocol, JoinGroupResponse};
use protocol::client::leave_group::{LeaveGroupRequest, MemberIdentity};
use protocol::client::list_groups::ListGroupsRequest;
use protocol::client::list_transactions::ListTransactionsRequest;
use protocol::client::share_group_heartbeat::ShareGroupHeartbeatRequest;
use protocol::client::sync_group::SyncGroupRequest;
use protocol::client::txn_offset_commit::{
    TxnOffsetCommitRequest, TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use protocol::records::Batches;
use sim::assemble::Shape;
use sim::faults::Kind;
use sim::rig::Rig;
use sim::rig::clients::Sent;
use sim::rig::groups::{OFFSETS, commit, committed, lead, send_offset_fetch};
use sim::rig::records::{broker, feature, partition, uuid};

/// Enough that a job handles an event that visits them all.
const MEMBERS_COUNT: usize = 200;
const PARTITIONS_COUNT: usize = 2_400;
const DELAY_MS: u64 = 1_000;
const SESSION_MS: u64 = 20_000;
/// The partition of the groups `b` and `d`.
const LOG: &str = "__consumer_offsets-0";

/// One shard. Another broker leads `t`.
fn large_cluster(settings: &[(&'static str, &str)]) -> Rig {
    let mut rig = Rig::shards(&[settings, &[("group.initial.rebalance.delay.ms", "1000")]].concat());
    rig.restart_with(1);
    rig.topic("__consumer_offsets", OFFSETS, 2);
    let mut records = vec![broker(2, false), Record::Topic { name: "t".into(), id: uuid(2) }];
    records.extend((0..PARTITIONS_COUNT as i32).map(|index| partition(2, index, &[2], &[2], 2)));
    rig.apply(&records);
    rig
}

fn counts(rig: &Rig) -> DeferredCounts {
    rig.running().shard(0).unwrap().deferred_counts()
}

fn records_count(rig: &Rig) -> i32 {
    let log = rig.read(&format!("{LOG}/00000000000000000000.log")).unwrap();
    Batches::new(&log).map(|batch| batch.unwrap().record_count()).sum()
}

/// Static members join the classic group `b`, each on a connection of its own.
fn join(rig: &mut Rig, members: Range<usize>) -> Vec<Sent<JoinGroupResponse<'static>>> {
    let request = |number| JoinGroupRequest {
        group_id: "b".into(),
        session_timeout_ms: SESSION_MS as i32,
        rebalance_timeout_ms: 60_000,
        group_instance_id: Some(format!("pod-{number}").into()),
        protocol_type: "connect".into(),
        protocols: vec![JoinGroupRequestProtocol { name: "range".into(), metadata: vec![0; 10].into() }],
        ..Default::default()
    };
    members.map(|number| rig.send(5, &request(number))).collect()
}

/// The error code and generation of each response; `None` while any is pending.
fn joined(rig: &mut Rig, sent: &[Sent<JoinGroupResponse<'static>>]) -> Option<Vec<(i16, i32)>> {
    sent.iter().map(|sent| rig.take_response(*sent).map(|it| (it.error_code, it.generation_id))).collect()
}

fn stable_group() -> Rig {
    let mut rig = large_cluster(&[]);
    let first = join(&mut rig, 0..MEMBERS_COUNT)[0];
    rig.pass(3 * DELAY_MS);
    let leader = rig.take_response(first).unwrap();
    assert_eq!(leader.members.len(), MEMBERS_COUNT);
    let sync = SyncGroupRequest {
        group_id: "b".into(),
        generation_id: 1,
        member_id: leader.member_id,
        ..Default::default()
    };
    assert_eq!(rig.request_and_wait(3, &sync).error_code, 0);
    rig.pass(20);
    rig
}

/// The state and member ids of `b`.
fn described(rig: &mut Rig) -> (String, Vec<String>) {
    let request = DescribeGroupsRequest { groups: vec!["b".into()], ..Default::default() };
    let group = rig.request_and_wait(5, &request).groups.remove(0);
    (group.group_state.into(), group.members.iter().map(|it| it.member_id.to_string()).collect())
}

#[test]
fn join_phase_of_a_large_group_ends_in_a_job_and_its_responses_leave_in_steps() {
    let mut rig = large_cluster(&[]);
    let sent = join(&mut rig, 0..MEMBERS_COUNT);
    assert_eq!(counts(&rig).loans, 0, "a join that only waits is small");
    rig.pass(DELAY_MS + DELAY_MS / 2);
    rig.hold().jobs = true;
    rig.pass(DELAY_MS);
    assert_eq!(joined(&mut rig, &sent[1..]), None);
    assert_eq!(committed(&mut rig, &["a"]), "a=-1,-1", "another coordinator goes on");
    rig.run_jobs();
    assert_eq!(joined(&mut rig, &sent), Some(vec![(0, 1); MEMBERS_COUNT]));
    assert!(counts(&rig).output_slices >= 5);
}

#[test]
fn pending_joins_are_rejected_in_steps_when_their_coordinator_moves() {
    let mut rig = large_cluster(&[]);
    let sent = join(&mut rig, 0..MEMBERS_COUNT);
    lead(&mut rig, 2, 6);
    assert_eq!(joined(&mut rig, &sent), Some(vec![(ErrorCode::NotCoordinator.code(), -1); MEMBERS_COUNT]));
    assert!(counts(&rig).message_slices >= 5);
}

#[test]
fn static_members_that_restart_together_write_their_group_twice() {
    let mut rig = stable_group();
    let before = records_count(&rig);
    rig.hold().jobs = true;
    let sent = join(&mut rig, 1..51);
    rig.run_jobs();
    rig.pass(10);
    assert_eq!(joined(&mut rig, &sent), Some(vec![(0, 1); 50]));
    assert_eq!(records_count(&rig) - before, 2, "for the first, and for those that have queued behind it");
    let live = described(&mut rig);
    rig.restart();
    rig.pass(100);
    assert_eq!(described(&mut rig), live);
}

#[test]
fn failed_write_for_static_members_restores_them_all_without_a_rebalance() {
    let mut rig = stable_group();
    let before = described(&mut rig);
    rig.fail_always(Kind::Write, LOG);
    rig.hold().jobs = true;
    // The second restart of a member replaces its first.
    let sent = [join(&mut rig, 1..51), join(&mut rig, 7..8)].concat();
    rig.run_jobs();
    rig.pass(300);
    rig.heal();
    let codes = Vec::from_iter(joined(&mut rig, &sent).unwrap().into_iter().map(|(code, _)| code));
    assert_eq!(codes, [ErrorCode::NotCoordinator.code(); 51]);
    assert_eq!(described(&mut rig), before);
}

#[test]
fn members_of_a_large_group_leave_and_expire_in_jobs() {
    let mut rig = stable_group();
    let before = counts(&rig);
    let member = MemberIdentity { group_instance_id: Some("pod-3".into()), ..Default::default() };
    let leave = LeaveGroupRequest { group_id: "b".into(), members: vec![member], ..Default::default() };
    assert_eq!(rig.request_and_wait(3, &leave).members[0].error_code, 0);
    assert_eq!(counts(&rig).loans, before.loans + 1);
    rig.pass(SESSION_MS + 100);
    assert!(counts(&rig).event_loans > before.event_loans);
    assert_eq!(described(&mut rig), ("Empty".to_owned(), Vec::new()));
}

#[test]
fn record_of_a_large_group_is_replayed_in_a_job() {
    let mut rig = stable_group();
    lead(&mut rig, 2, 6);
    rig.hold().jobs = true;
    lead(&mut rig, 1, 7);
    // These jobs read the log.
    (0..rig.running().held_jobs()).for_each(|_| rig.run_job(0));
    assert_eq!(committed(&mut rig, &["b"]), format!("b:{}", ErrorCode::CoordinatorLoadInProgress.code()));
    rig.run_jobs();
    assert_eq!(described(&mut rig).1.len(), MEMBERS_COUNT);
}

#[test]
fn assignment_of_many_partitions_is_prepared_and_applied_in_jobs() {
    let mut rig = large_cluster(&[]);
    rig.apply(&[feature("group.version", 1)]);
    let heartbeat = ConsumerGroupHeartbeatRequest {
        group_id: "b".into(),
        member_id: "m".into(),
        rebalance_timeout_ms: 1_000,
        subscribed_topic_names: Some(vec!["t".into()]),
        topic_partitions: Some(Vec::new()),
        ..Default::default()
    };
    let response = rig.request_and_wait(1, &heartbeat);
    assert_eq!(response.assignment.unwrap().topic_partitions[0].partitions.len(), PARTITIONS_COUNT);
    let before = counts(&rig);
    assert_eq!((before.loans, before.assignments, before.event_loans), (1, 1, 1));
    let steady = ConsumerGroupHeartbeatRequest {
        group_id: "b".into(),
        member_id: "m".into(),
        member_epoch: response.member_epoch,
        ..Default::default()
    };
    assert_eq!(rig.request(1, &steady).error_code, 0);
    assert_eq!(counts(&rig), before, "a heartbeat that changes nothing is handled at once");
}

#[test]
fn share_state_of_many_partitions_is_initialized_and_described_in_steps() {
    let mut rig = large_cluster(&[]);
    rig.apply(&[feature("share.version", 1)]);
    rig.topic("__share_group_state", 3, 1);
    let heartbeat = ShareGroupHeartbeatRequest {
        group_id: "b".into(),
        member_id: "m".into(),
        subscribed_topic_names: Some(vec!["t".into()]),
        ..Default::default()
    };
    assert_eq!(rig.request_and_wait(1, &heartbeat).error_code, 0);
    rig.pass(100);
    let before = counts(&rig);
    assert!(before.event_loans > 0 && before.message_slices > 50, "{before:?}");
    let groups = vec![DescribeShareGroupOffsetsRequestGroup { group_id: "b".into(), topics: None }];
    let response = rig.request_and_wait(1, &DescribeShareGroupOffsetsRequest { groups });
    let partitions = &response.groups[0].topics[0].partitions;
    assert_eq!(partitions.iter().filter(|row| row.error_code == 0).count(), PARTITIONS_COUNT);
    assert_eq!(counts(&rig).request_slices, before.request_slices + 4);
}

#[test]
fn share_heartbeat_that_initializes_hundreds_of_partitions_runs_in_a_job() {
    let mut rig = large_cluster(&[]);
    rig.apply(&[feature("share.version", 1)]);
    rig.topic("__share_group_state", 3, 1);
    rig.topic("u", 4, 1);
    rig.apply(&Vec::from_iter((1..600).map(|index| partition(4, index, &[2], &[2], 2))));
    for member_id in ["m", "n"] {
        let heartbeat = ShareGroupHeartbeatRequest {
            group_id: "b".into(),
            member_id: member_id.into(),
            subscribed_topic_names: Some(vec!["u".into()]),
            ..Default::default()
        };
        assert_eq!(rig.request_and_wait(1, &heartbeat).error_code, 0);
        rig.pass(100);
        assert_eq!(counts(&rig).loans, 1, "only the first member initializes the partitions");
    }
}

#[test]
fn offsets_of_a_large_group_expire_in_a_job() {
    let settings = [("offsets.retention.minutes", "1"), ("offsets.retention.check.interval.ms", "61000")];
    let mut rig = large_cluster(&settings);
    commit(&mut rig, "b", &[7; PARTITIONS_COUNT]);
    commit(&mut rig, "d", &[8]);
    assert_eq!(committed(&mut rig, &["b", "d"]), "b=7,7 d=8,-1");
    rig.pass(62_000);
    assert_eq!(counts(&rig).event_loans, 1);
    assert_eq!(committed(&mut rig, &["b", "d"]), "b=-1,-1 d=-1,-1");
    rig.restart();
    rig.pass(100);
    assert_eq!(committed(&mut rig, &["b", "d"]), "b=-1,-1 d=-1,-1");
}

#[test]
fn wide_commits_and_deletions_each_wait_for_a_step() {
    let mut rig = large_cluster(&[]);
    commit(&mut rig, "a", &[1; 32]);
    assert_eq!(counts(&rig).queued_requests, 0, "an ordinary commit is handled at once");
    let names = Vec::from_iter((0..10).map(|number| format!("old-{number}")));
    names.iter().for_each(|name| _ = commit(&mut rig, name, &[1; 200]));
    assert_eq!(counts(&rig).queued_requests, 10);
    let groups_names = names.into_iter().map(Into::into).collect();
    let response = rig.request_and_wait(2, &DeleteGroupsRequest { groups_names });
    assert_eq!(response.results.iter().filter(|result| result.error_code == 0).count(), 10);
    assert_eq!((counts(&rig).queued_requests, counts(&rig).loans), (20, 0));
}

/// Groups with ids of 20 bytes, each with this many offsets.
fn old_groups(rig: &mut Rig, groups_count: usize, offsets_count: usize) -> DeleteGroupsRequest<'static> {
    let names = Vec::from_iter((0..groups_count).map(|number| format!("old-{number:016}")));
    names.iter().for_each(|name| _ = commit(rig, name, &vec![1; offsets_count]));
    DeleteGroupsRequest { groups_names: names.into_iter().map(Into::into).collect() }
}

fn groups_count(rig: &mut Rig) -> usize {
    rig.request_and_wait(4, &ListGroupsRequest::default()).groups.len()
}

#[test]
fn small_groups_of_one_delete_groups_together_wait_for_steps() {
    let mut rig = large_cluster(&[]);
    let request = old_groups(&mut rig, 30, 10);
    let response = rig.request_and_wait(2, &request);
    assert_eq!(response.results.iter().filter(|result| result.error_code == 0).count(), 30);
    assert_eq!(counts(&rig).queued_requests, 28);
    assert_eq!(groups_count(&mut rig), 0);
}

#[test]
fn commit_of_hundreds_of_partitions_runs_in_a_job() {
    let mut rig = large_cluster(&[]);
    commit(&mut rig, "b", &[7; 400]);
    assert_eq!(counts(&rig).loans, 1);
    assert_eq!(committed(&mut rig, &["b"]), "b=7,7");
}

#[test]
fn delete_groups_deletes_all_its_groups_although_its_connection_closes() {
    // The first waits for the write of a slice. The others wait for the job that decodes them, and the
    // response of the last needs a buffer of its own.
    for unknown_count in [0, 200, 5_000] {
        let mut rig = large_cluster(&[]);
        let mut request = old_groups(&mut rig, 100, 1);
        request.groups_names.extend((0..unknown_count).map(|number| format!("new-{number:016}").into()));
        rig.hold().jobs = true;
        rig.hold().appends = true;
        let sent = rig.send(2, &request);
        rig.hang_up(sent);
        rig.release();
        rig.run_jobs();
        rig.pass(100);
        assert_eq!(groups_count(&mut rig), 0, "{unknown_count}");
    }
}

#[test]
fn delete_groups_without_its_connection_does_not_go_on_much_later() {
    let mut rig = large_cluster(&[]);
    let names = old_groups(&mut rig, 1, 1).groups_names;
    rig.hold().jobs = true;
    let sent = rig.send(2, &DeleteGroupsRequest { groups_names: vec![names[0].clone(); 300] });
    rig.hang_up(sent);
    rig.pass(5_000);
    rig.run_jobs();
    rig.pass(100);
    assert_eq!(groups_count(&mut rig), 1);
}

#[test]
fn only_16_delete_groups_continue_without_their_connections_at_a_time() {
    let mut rig = large_cluster(&[]);
    let mut names = old_groups(&mut rig, 20, 1).groups_names;
    for left_count in [4, 0] {
        rig.hold().jobs = true;
        for name in &names {
            let sent = rig.send(2, &DeleteGroupsRequest { groups_names: vec![name.clone(); 300] });
            rig.hang_up(sent);
        }
        rig.run_jobs();
        rig.pass(100);
        assert_eq!(groups_count(&mut rig), left_count);
        names.drain(..names.len() - left_count);
    }
}

#[test]
fn large_commit_applies_although_its_connection_closes_while_it_is_checked() {
    let mut rig = large_cluster(&[]);
    rig.hold().jobs = true;
    let sent = commit(&mut rig, "b", &[7; PARTITIONS_COUNT]);
    rig.hang_up(sent);
    rig.run_jobs();
    assert_eq!(committed(&mut rig, &["b"]), "b=7,7");
}

#[test]
fn queued_read_of_a_closed_connection_is_dropped_and_its_commit_applies() {
    let mut rig = stable_group();
    rig.hold().jobs = true;
    join(&mut rig, 1..2);
    let loans = counts(&rig).loans;
    let read = rig.send(5, &DescribeGroupsRequest { groups: vec!["b".into()], ..Default::default() });
    let write = commit(&mut rig, "d", &[7]);
    let kept = send_offset_fetch(&mut rig, &["d"]);
    rig.hang_up(read);
    rig.hang_up(write);
    rig.run_jobs();
    rig.pass(10);
    assert_eq!(counts(&rig).loans, loans);
    assert!(rig.take_response(kept).is_some());
    assert_eq!(committed(&mut rig, &["d"]), "d=7,-1");
}

#[test]
fn full_queue_of_a_coordinator_rejects_requests_until_it_drains() {
    let mut rig = stable_group();
    rig.hold().jobs = true;
    join(&mut rig, 1..2);
    let members = vec![MemberIdentity::default(); 250_000];
    let leave = LeaveGroupRequest { group_id: "d".into(), members, ..Default::default() };
    (0..4).for_each(|_| _ = rig.send(3, &leave));
    assert_eq!(committed(&mut rig, &["d"]), format!("d:{}", ErrorCode::CoordinatorLoadInProgress.code()));
    rig.run_jobs();
    rig.pass(10);
    assert_eq!(committed(&mut rig, &["d"]), "d=-1,-1");
}

/// Returns the producer id.
fn init_producer(rig: &mut Rig, id: &str) -> i64 {
    let transactional_id = Some(id.to_owned().into());
    let request =
        InitProducerIdRequest { transactional_id, transaction_timeout_ms: 60_000, ..Default::default() };
    let sent = rig.send(2, &request);
    for (pending, _) in rig.take_controller_requests() {
        let block = AllocateProducerIdsResponse { producer_id_len: 1_000, ..Default::default() };
        rig.respond_as_controller(pending, 0, &block);
    }
    rig.take_response(sent).unwrap().producer_id
}

#[test]
fn many_transactional_ids_are_described_in_steps_and_listed_in_a_job() {
    let mut rig = Rig::shards_of(Shape { shards: 1, has_small_slices: true, ..Shape::default() });
    rig.topic("__transaction_state", 3, 2);
    let ids = Vec::from_iter((0..20).map(|number| format!("tx-{number}")));
    let producer_ids = Vec::from_iter(ids.iter().map(|id| init_producer(&mut rig, id)));
    let transactional_ids = ids.into_iter().map(Into::into).collect();
    let states =
        rig.request_and_wait(0, &DescribeTransactionsRequest { transactional_ids }).transaction_states;
    assert_eq!(Vec::from_iter(states.iter().map(|state| state.producer_id)), producer_ids);
    assert_eq!((counts(&rig).request_slices, counts(&rig).responses), (19, 1));
    assert_eq!(rig.request_and_wait(0, &ListTransactionsRequest::default()).transaction_states.len(), 20);
    assert_eq!(counts(&rig).responses, 2);
}

#[test]
fn share_state_apis_and_the_persister_agree_on_the_coordinator() {
    let mut rig = large_cluster(&[]);
    rig.apply(&[feature("share.version", 1)]);
    rig.topic("__share_group_state", 3, 7);
    let indexes = [0, 9, 10, 123, 2_399];
    let row = |partition| PartitionData { partition, state_epoch: 1, start_offset: partition.into() };
    let topics = vec![InitializeStateData { topic_id: uuid(2), partitions: indexes.map(row).into() }];
    rig.request_and_wait(0, &InitializeShareGroupStateRequest { group_id: "b".into(), topics });
    let topic = DescribeShareGroupOffsetsRequestTopic { topic_name: "t".into(), partitions: indexes.into() };
    let groups =
        vec![DescribeShareGroupOffsetsRequestGroup { group_id: "b".into(), topics: Some(vec![topic]) }];
    let response = rig.request_and_wait(0, &DescribeShareGroupOffsetsRequest { groups });
    let starts = response.groups[0].topics[0].partitions.iter().map(|row| row.start_offset);
    assert_eq!(Vec::from_iter(starts), indexes.map(i64::from));
}

#[test]
fn wide_transaction_is_decided_in_a_job_and_its_markers_leave_in_steps() {
    const WRITTEN_COUNT: i32 = 510;
    let mut rig = large_cluster(&[("transaction.partition.verification.enable", "false")]);
    rig.topic("__transaction_state", 3, 1);
    rig.topic("out", 4, WRITTEN_COUNT);
    let transactional_id = || "tx".into();
    let producer_id = init_producer(&mut rig, "tx");

    let topic = |name: &'static str, count| AddPartitionsToTxnTopic {
        name: name.into(),
        partitions: (0..count).collect(),
    };
    let add = AddPartitionsToTxnRequest {
        v3_and_below_transactional_id: transactional_id(),
        v3_and_below_producer_id: producer_id,
        v3_and_below_topics: vec![topic("out", WRITTEN_COUNT); 5],
        ..Default::default()
    };
    let added = rig.request_and_wait(3, &add).results_by_topic_v3_and_below;
    assert!(added.iter().flat_map(|it| &it.results_by_partition).all(|row| row.partition_error_code == 0));
    let add_offsets = AddOffsetsToTxnRequest {
        transactional_id: transactional_id(),
        producer_id,
        producer_epoch: 0,
        group_id: "b".into(),
    };
    assert_eq!(rig.request_and_wait(3, &add_offsets).error_code, 0);
    let offset = |partition_index| TxnOffsetCommitRequestPartition {
        partition_index,
        committed_offset: 7,
        ..Default::default()
    };
    let partitions = (0..PARTITIONS_COUNT as i32).map(offset).collect();
    let offsets = TxnOffsetCommitRequest {
        transactional_id: transactional_id(),
        group_id: "b".into(),
        producer_id,
        topics: vec![TxnOffsetCommitRequestTopic { name: "t".into(), partitions, ..Default::default() }],
        ..Default::default()
    };
    assert_eq!(rig.request_and_wait(3, &offsets).topics[0].partitions[0].error_code, 0);
    assert_eq!(counts(&rig).loans, 2, "for the partitions and for the offsets");

    rig.pass(20);
    let end = EndTxnRequest {
        transactional_id: transactional_id(),
        producer_id,
        producer_epoch: 0,
        committed: true,
    };
    assert_eq!(rig.request_and_wait(3, &end).error_code, 0);
    rig.pass(100);
    assert_eq!(counts(&rig).loans, 4, "for the decision, and for the marker that applies the offsets");
    assert!(counts(&rig).message_slices >= 10);
    assert_eq!(committed(&mut rig, &["b"]), "b=7,7");
    let describe = DescribeTransactionsRequest { transactional_ids: vec![transactional_id()] };
    assert_eq!(rig.request_and_wait(0, &describe).transaction_states[0].transaction_state, "CompleteCommit");
}

/// Sends a large commit for `d`, and runs the job that checks it. Later jobs are held.
fn send_large_commit(rig: &mut Rig) {
    rig.hold().jobs = true;
    let place = rig.running().held_jobs();
    commit(rig, "d", &[7; PARTITIONS_COUNT]);
    rig.run_job(place);
}

#[test]
fn all_due_timers_run_in_the_pause_between_large_requests() {
    let mut rig = large_cluster(&[]);
    let names = (0..).map(|number| format!("g{number}")).filter(|name| partition_of(name, 2).0 == 0);
    let request = |name: String| JoinGroupRequest {
        group_id: name.into(),
        session_timeout_ms: SESSION_MS as i32,
        rebalance_timeout_ms: 60_000,
        protocol_type: "connect".into(),
        protocols: vec![JoinGroupRequestProtocol { name: "range".into(), metadata: vec![0; 10].into() }],
        ..Default::default()
    };
    let sent = Vec::from_iter(names.take(10).map(|name| rig.send(3, &request(name))));
    send_large_commit(&mut rig);
    rig.pass(2 * DELAY_MS);
    send_large_commit(&mut rig);
    rig.run_job(0);
    rig.pass(5);
    assert_eq!(counts(&rig).loans, 2);
    assert_eq!(joined(&mut rig, &sent), Some(vec![(0, 1); 10]));
}

#[test]
fn session_does_not_expire_while_its_heartbeat_is_queued() {
    let mut rig = stable_group();
    let member_id = described(&mut rig).1.remove(0);
    rig.pass(SESSION_MS - 3 * DELAY_MS);
    send_large_commit(&mut rig);
    send_large_commit(&mut rig);
    let heartbeat = HeartbeatRequest {
        group_id: "b".into(),
        generation_id: 1,
        member_id: member_id.clone().into(),
        ..Default::default()
    };
    let sent = rig.send(3, &heartbeat);
    rig.pass(4 * DELAY_MS);
    rig.run_jobs();
    rig.pass(100);
    assert_eq!(rig.take_response(sent).unwrap().error_code, 0);
    assert_eq!(described(&mut rig).1, [member_id], "only the silent members have expired");
}
