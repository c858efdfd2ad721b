//! Requests of other replicas and tools to the quorum, served from a real log.

use protocol::client::add_raft_voter::AddRaftVoterRequest;
use protocol::client::begin_quorum_epoch::{self, BeginQuorumEpochRequest};
use protocol::client::broker_heartbeat::BrokerHeartbeatRequest;
use protocol::client::broker_registration::{BrokerRegistrationRequest, Feature, Listener};
use protocol::client::default_principal_data::DefaultPrincipalData;
use protocol::client::describe_quorum::{self, DescribeQuorumRequest, DescribeQuorumResponse};
use protocol::client::envelope::EnvelopeRequest;
use protocol::client::fetch::{FetchPartition, FetchRequest, FetchTopic, ReplicaState};
use protocol::client::fetch_snapshot::{self, FetchSnapshotRequest};
use protocol::client::update_raft_voter::{self, UpdateRaftVoterRequest};
use protocol::client::vote::{self, VoteRequest, VoteResponse};
use protocol::header::{put_request_header, read_response_header};
use protocol::records::Batches;
use protocol::wire::Reader;
use protocol::{ApiKey, LeaderEpoch, Offset, Uuid};

use sim::assemble::{CLUSTER, Shape};
use sim::rig::Rig;
use sim::rig::clients::{CONTROLLER, decode, encode};

use crate::files::{LOG, QUORUM_STATE, directory_id, epoch, snapshots};
use crate::log::created;

/// Registers and unfences broker 1. Returns its epoch.
pub fn register(rig: &mut Rig) -> i64 {
    let dir = directory_id(rig);
    let incarnation_id = rig.running().identity.incarnation;
    let response =
        rig.request_controller(4, &BrokerRegistrationRequest { incarnation_id, ..registration(1, dir) });
    assert_eq!(response.error_code, 0);
    beat(rig, response.broker_epoch);
    response.broker_epoch
}

fn registration(broker_id: i32, log_dir: Uuid) -> BrokerRegistrationRequest<'static> {
    BrokerRegistrationRequest {
        broker_id,
        cluster_id: CLUSTER.into(),
        incarnation_id: Uuid([1; 16]),
        listeners: vec![Listener {
            name: "PLAIN".into(),
            host: "127.0.0.1".into(),
            port: 9091,
            security_protocol: 0,
        }],
        features: metadata::features::FEATURES
            .iter()
            .map(|feature| Feature {
                name: feature.name.into(),
                min_supported_version: feature.min,
                max_supported_version: feature.max,
            })
            .collect(),
        log_dirs: vec![log_dir],
        previous_broker_epoch: -1,
        ..Default::default()
    }
}

/// Sends a heartbeat of broker 1, which is caught up.
pub fn beat(rig: &mut Rig, epoch: i64) {
    let request = BrokerHeartbeatRequest { current_metadata_offset: i64::MAX, ..heartbeat(1, epoch) };
    assert!(!rig.request_controller(2, &request).is_fenced);
}

fn heartbeat(broker_id: i32, epoch: i64) -> BrokerHeartbeatRequest {
    BrokerHeartbeatRequest {
        broker_id,
        broker_epoch: epoch,
        current_metadata_offset: epoch,
        ..Default::default()
    }
}

#[test]
fn a_broker_of_another_node_registers_and_is_unfenced() {
    let mut rig = Rig::quorum(Shape::default());
    register(&mut rig);
    let registered = rig.request_controller(4, &registration(2, Uuid([2; 16])));
    assert_eq!(registered.error_code, 0);
    for _ in 0..2 {
        let response = rig.request_controller(2, &heartbeat(2, registered.broker_epoch));
        assert!(response.is_caught_up && !response.is_fenced && response.error_code == 0);
    }
}

#[test]
fn no_client_can_impersonate_the_broker_of_a_combined_node() {
    let mut rig = Rig::quorum(Shape::default());
    let dir = directory_id(&rig);
    assert_eq!(rig.request(4, &registration(1, dir)).error_code, 31);
    let epoch = register(&mut rig);
    let gone = BrokerHeartbeatRequest { want_fence: true, want_shut_down: true, ..heartbeat(1, epoch) };
    assert_eq!(rig.request(2, &gone).error_code, 31);
    beat(&mut rig, epoch);
}

fn fetch(offset: i64, epoch: i32, wait_ms: i32, bytes_max: i32) -> FetchRequest<'static> {
    FetchRequest {
        cluster_id: Some(CLUSTER.into()),
        replica_state: ReplicaState { replica_id: 2, replica_epoch: -1 },
        max_wait_ms: wait_ms,
        max_bytes: bytes_max,
        topics: vec![FetchTopic {
            topic_id: Uuid::METADATA_TOPIC,
            partitions: vec![FetchPartition {
                partition: 0,
                current_leader_epoch: 1,
                fetch_offset: offset,
                last_fetched_epoch: epoch,
                replica_directory_id: Uuid([3; 16]),
                high_watermark: i64::MAX,
                ..Default::default()
            }],
            ..Default::default()
        }],
        ..Default::default()
    }
}

/// Sends Fetch v18. Returns the partition's error code, high watermark, snapshot end offset and records.
fn fetched(rig: &mut Rig, request: &FetchRequest<'_>) -> (i16, i64, i64, Vec<u8>) {
    let response = rig.request(18, request);
    let row = &response.responses[0].partitions[0];
    let records = row.records.as_ref().map_or_default(|records| records.to_vec());
    (row.error_code, row.high_watermark, row.snapshot_id.end_offset, records)
}

fn description() -> DescribeQuorumRequest<'static> {
    DescribeQuorumRequest {
        topics: vec![describe_quorum::RequestTopicData {
            topic_name: "__cluster_metadata".into(),
            partitions: vec![describe_quorum::RequestPartitionData { partition_index: 0 }],
        }],
    }
}

#[test]
fn a_request_during_the_load_of_the_metadata_log_does_not_blame_the_disk() {
    let mut rig = Rig::quorum(Shape::default());
    rig.hold().jobs = true;
    rig.restart_unready();
    let sent = rig.send(2, &description());
    assert!(rig.is_closed(sent));
    let line = rig.seen().lines.iter().rfind(|line| line.contains("closing the connection")).unwrap();
    assert!(line.contains("metadata log is loading") && !line.contains("disk"), "{line}");
}

#[test]
fn on_a_full_disk_a_valid_request_and_a_malformed_heartbeat_get_their_own_reasons() {
    let mut rig = Rig::quorum(Shape::default());
    register(&mut rig);
    rig.fill();
    rig.restart();
    rig.pass(2_000);
    let sent = rig.send(2, &description());
    assert!(rig.is_closed(sent));
    let line = rig.seen().lines.iter().rfind(|line| line.contains("closing the connection")).unwrap();
    assert!(line.contains("the disk of the controller's metadata log is full or hung"), "{line}");

    let conn = rig.connect(0, CONTROLLER);
    let sent = rig.send_body(conn, ApiKey::BrokerHeartbeat, 1, &[2]);
    assert!(rig.is_closed(sent));
    let line = rig.seen().lines.iter().rfind(|line| line.contains("closing the connection")).unwrap();
    assert!(line.contains("the request is malformed"), "{line}");
}

#[test]
fn an_observer_reads_the_whole_log_in_pieces_of_any_size() {
    let mut rig = Rig::quorum(Shape::default());
    register(&mut rig);
    rig.pass(5_000);
    let whole = rig.read(LOG).expect("the log");
    for bytes_max in [1, 100, 1_000, i32::MAX] {
        let mut at = 0;
        let mut epoch = 0;
        let mut seen = Vec::new();
        loop {
            let (error, high_watermark, _, records) = fetched(&mut rig, &fetch(at, epoch, 0, bytes_max));
            assert_eq!(error, 0);
            if records.is_empty() {
                assert_eq!(at, high_watermark, "the log ends where everything is committed");
                break;
            }
            for batch in Batches::new(&records) {
                let batch = batch.expect("only whole batches are sent");
                at = batch.next_offset().0;
                epoch = batch.leader_epoch().0;
            }
            seen.extend_from_slice(&records);
        }
        assert_eq!(seen, whole, "bytes_max {bytes_max}");
    }
}

#[test]
fn a_fetch_at_the_log_end_waits_for_a_record_or_its_timeout() {
    let mut rig = Rig::quorum(Shape::default());
    register(&mut rig);
    let (_, end, _, _) = fetched(&mut rig, &fetch(0, 0, 0, 1));
    let sent = rig.send(18, &fetch(end, 1, 400, i32::MAX));
    assert!(rig.take_response(sent).is_none());
    rig.pass(1_000);
    let _ = rig.take_response(sent).expect("time or a record ends the wait");
}

#[test]
fn a_fetch_returns_only_written_records() {
    // A NoOp record is appended before the fetch times out.
    let mut rig = Rig::quorum(Shape::with(&[("metadata.max.idle.interval.ms", "100")]));
    register(&mut rig);
    let (_, end, _, _) = fetched(&mut rig, &fetch(0, 0, 0, 1));
    let sent = rig.send(18, &fetch(end, 1, 30_000, i32::MAX));
    rig.fill();
    rig.pass(3_000);
    assert!(rig.take_response(sent).is_none(), "the record lies in memory only");
    rig.heal();
    rig.pass(1_000);
    let response = rig.take_response(sent).expect("it is written");
    assert!(response.responses[0].partitions[0].records.as_ref().is_some_and(|records| !records.is_empty()));
}

#[test]
fn a_replica_behind_the_log_start_fetches_the_snapshot_in_chunks() {
    let mut rig = Rig::quorum(Shape {
        metadata_segment_bytes: Some(1_000),
        ..Shape::with(&[
            ("metadata.log.max.snapshot.interval.ms", "1000"),
            ("metadata.max.retention.ms", "2000"),
        ])
    });
    register(&mut rig);
    rig.pass(20_000);
    let (error, _, snapshot, records) = fetched(&mut rig, &fetch(0, 0, 0, i32::MAX));
    assert_eq!((error, records.len()), (0, 0));
    let newest = *snapshots(&rig).last().expect("there are snapshots");
    assert_eq!(snapshot, newest);
    let request = |position, end_offset| FetchSnapshotRequest {
        cluster_id: Some(CLUSTER.into()),
        replica_id: 2,
        max_bytes: 100,
        topics: vec![fetch_snapshot::RequestTopicSnapshot {
            name: "__cluster_metadata".into(),
            partitions: vec![fetch_snapshot::RequestPartitionSnapshot {
                partition: 0,
                current_leader_epoch: 1,
                snapshot_id: fetch_snapshot::SnapshotId { end_offset, epoch: 1 },
                position,
                replica_directory_id: Uuid([3; 16]),
            }],
        }],
    };
    let mut bytes = Vec::new();
    loop {
        let response = rig.request(1, &request(bytes.len() as i64, newest));
        let piece = &response.topics[0].partitions[0];
        assert_eq!(piece.error_code, 0);
        bytes.extend_from_slice(&piece.unaligned_records);
        if bytes.len() as i64 == piece.size {
            break;
        }
        assert_eq!(piece.unaligned_records.len(), 100);
    }
    let name = format!("__cluster_metadata-0/{newest:020}-0000000001.checkpoint");
    assert_eq!(Some(bytes), rig.read(&name));
    let response = rig.request(1, &request(0, newest + 1));
    assert_eq!(response.topics[0].partitions[0].error_code, 98, "no such snapshot");
}

#[test]
fn describe_quorum_lists_observers_whether_forwarded_or_sent_to_the_controller() {
    let mut rig = Rig::quorum(Shape::default());
    register(&mut rig);
    fetched(&mut rig, &fetch(0, 0, 0, 1));
    for version in 0..=2 {
        let response = rig.request(version, &description());
        assert_eq!(rig.request_controller(version, &description()), response);
        let row = &response.topics[0].partitions[0];
        assert_eq!((row.leader_id, row.leader_epoch, row.error_code), (1, 1, 0));
        assert_eq!((row.current_voters.len(), row.observers.len()), (1, 1));
        assert_eq!(row.current_voters[0].log_end_offset, row.high_watermark);
        assert_eq!(response.nodes.len(), usize::from(version >= 2));
    }
}

/// Sends a Vote request from node 2, which claims the longest log.
fn request_vote(rig: &mut Rig, epoch: i32, pre_vote: bool) -> VoteResponse<'static> {
    let request = VoteRequest {
        cluster_id: Some(CLUSTER.into()),
        voter_id: 1,
        topics: vec![vote::RequestTopicData {
            topic_name: "__cluster_metadata".into(),
            partitions: vec![vote::RequestPartitionData {
                partition_index: 0,
                replica_epoch: epoch,
                replica_id: 2,
                last_offset_epoch: 1,
                last_offset: 1_000,
                pre_vote,
                ..Default::default()
            }],
        }],
    };
    rig.request(2, &request)
}

#[test]
fn no_vote_is_granted_in_an_epoch_that_has_a_leader() {
    let mut rig = Rig::quorum(Shape::default());
    let response = request_vote(&mut rig, 1, true);
    let row = &response.topics[0].partitions[0];
    assert_eq!((row.vote_granted, row.leader_id, row.leader_epoch), (false, 1, 1));
    assert_eq!(response.node_endpoints.len(), 1, "the leader is named with where it listens");
}

#[test]
fn an_unknown_node_with_the_maximum_epoch_does_not_depose_the_controller() {
    for dynamic in [false, true] {
        let mut rig = Rig::quorum(Shape { dynamic, ..Shape::default() });
        let response = request_vote(&mut rig, i32::MAX, false);
        let row = &response.topics[0].partitions[0];
        assert_eq!((row.error_code, row.vote_granted, row.leader_epoch), (94, false, 1));
        register(&mut rig);
        // A maximum epoch that was stored before the restart is discarded.
        let text = rig.text(QUORUM_STATE).replace("\"leaderEpoch\":1", "\"leaderEpoch\":2147483647");
        rig.write(QUORUM_STATE, text.replace("\"leaderId\":1", "\"leaderId\":-1").as_bytes());
        rig.restart();
        register(&mut rig);
        assert_eq!(epoch(&rig), LeaderEpoch(2));
    }
}

#[test]
fn add_raft_voter_is_rejected_at_kraft_version_0() {
    let mut rig = Rig::quorum(Shape::default());
    let request = AddRaftVoterRequest {
        cluster_id: Some(CLUSTER.into()),
        timeout_ms: 1000,
        voter_id: 2,
        voter_directory_id: Uuid([3; 16]),
        ..Default::default()
    };
    let response = rig.request_controller(1, &request);
    assert_ne!(response.error_code, 0);
}

#[test]
fn a_dynamic_quorum_starts_from_its_snapshot_and_rejects_an_unreachable_voter() {
    let mut rig = Rig::quorum(Shape { dynamic: true, ..Shape::default() });
    register(&mut rig);
    let request = AddRaftVoterRequest {
        cluster_id: Some(CLUSTER.into()),
        timeout_ms: 1000,
        voter_id: 2,
        voter_directory_id: Uuid([3; 16]),
        listeners: vec![protocol::client::add_raft_voter::Listener {
            name: "CONTROLLER".into(),
            host: "127.0.0.1".into(),
            port: 1,
        }],
        ..Default::default()
    };
    let sent = rig.forward(1, &request);
    rig.pass(2_000);
    let response = rig.take_response(sent).expect("it is answered");
    assert_ne!(response.error_code, 0);
    rig.restart();
    let response = rig.request_controller(2, &description());
    let row = &response.topics[0].partitions[0];
    assert_eq!(row.current_voters.len(), 1);
    assert_eq!(row.current_voters[0].replica_directory_id, directory_id(&rig));
}

/// Sends UpdateRaftVoter for node 1. The leader appends the new endpoint to the log.
fn update_voter(rig: &mut Rig, port: u16) -> i16 {
    let request = UpdateRaftVoterRequest {
        cluster_id: Some(CLUSTER.into()),
        current_leader_epoch: 1,
        voter_id: 1,
        voter_directory_id: directory_id(rig),
        listeners: vec![update_raft_voter::Listener {
            name: "CONTROLLER".into(),
            host: "127.0.0.1".into(),
            port,
        }],
        k_raft_version_feature: update_raft_voter::KRaftVersionFeature {
            min_supported_version: 0,
            max_supported_version: 1,
        },
    };
    rig.request(0, &request).error_code
}

#[test]
fn the_controller_continues_after_raft_control_records() {
    let mut rig = Rig::quorum(Shape { dynamic: true, ..Shape::default() });
    register(&mut rig);
    for port in 1..4 {
        assert_eq!(update_voter(&mut rig, port), 0);
        assert!(created(&mut rig, &format!("topic-{port}")));
    }
    assert_eq!(epoch(&rig), LeaderEpoch(1));
}

#[test]
fn a_truncated_raft_request_closes_only_its_connection() {
    let mut rig = Rig::quorum(Shape::default());
    let keys = [
        (ApiKey::Vote, 2),
        (ApiKey::BeginQuorumEpoch, 1),
        (ApiKey::EndQuorumEpoch, 1),
        (ApiKey::Fetch, 18),
        (ApiKey::FetchSnapshot, 1),
        (ApiKey::DescribeQuorum, 2),
        (ApiKey::AddRaftVoter, 1),
        (ApiKey::RemoveRaftVoter, 0),
        (ApiKey::UpdateRaftVoter, 0),
    ];
    for (key, version) in keys {
        let conn = rig.connect(0, CONTROLLER);
        let sent = rig.send_body(conn, key, version, &[2]);
        assert!(rig.is_closed(sent), "{key:?}");
    }
    rig.pass(1_000);
    assert!(rig.published().is_some_and(|published| published.offset > Offset(0)));
}

/// An Envelope request in which another broker forwards a request of `User:anna`.
fn envelope(key: ApiKey, version: i16, body: &[u8]) -> EnvelopeRequest<'static> {
    let mut inner = Vec::new();
    put_request_header(&mut inner, key, version, 99, Some("client")).expect("the header can be encoded");
    inner.extend_from_slice(body);
    let mut principal = 0_i16.to_be_bytes().to_vec();
    let data = DefaultPrincipalData { type_: "User".into(), name: "anna".into(), token_authenticated: false };
    data.encode(&mut principal, 0).expect("a short name");
    EnvelopeRequest {
        request_data: inner.into(),
        request_principal: Some(principal.into()),
        client_host_address: vec![127, 0, 0, 1].into(),
    }
}

#[test]
fn an_envelope_response_wraps_the_inner_response() {
    let mut rig = Rig::quorum(Shape::default());
    register(&mut rig);
    let outer = rig.request(0, &envelope(ApiKey::DescribeQuorum, 2, &encode(2, &description())));
    assert_eq!(outer.error_code, 0);
    let data: &'static [u8] = outer.response_data.expect("there is an answer").to_vec().leak();
    let mut reader = Reader::new(data);
    assert_eq!(read_response_header(&mut reader, ApiKey::DescribeQuorum, 2), Ok(99));
    let response: DescribeQuorumResponse<'_> = decode(reader.rest(), 2);
    assert_eq!(response.topics[0].partitions[0].leader_id, 1);
}

#[test]
fn envelope_rejects_invalid_and_non_forwardable_requests() {
    let mut rig = Rig::quorum(Shape::default());
    let fetches = encode(18, &fetch(0, 0, 0, 1));
    let cases = [
        (envelope(ApiKey::Fetch, 18, &fetches), 42),
        (envelope(ApiKey::CreateTopics, 99, &[]), 35),
        (envelope(ApiKey::CreateTopics, 7, &[9]), 42),
        (EnvelopeRequest { request_principal: None, ..envelope(ApiKey::CreateTopics, 7, &[]) }, 97),
    ];
    for (request, code) in cases {
        let outer = rig.request(0, &request);
        assert_eq!((outer.error_code, outer.response_data.is_none()), (code, true));
    }
}

/// A BeginQuorumEpoch request from `leader_id`.
fn begin(leader_id: i32, leader_epoch: i32) -> BeginQuorumEpochRequest<'static> {
    BeginQuorumEpochRequest {
        cluster_id: Some(CLUSTER.into()),
        voter_id: 1,
        topics: vec![begin_quorum_epoch::RequestTopicData {
            topic_name: "__cluster_metadata".into(),
            partitions: vec![begin_quorum_epoch::RequestPartitionData {
                partition_index: 0,
                leader_id,
                leader_epoch,
                ..Default::default()
            }],
        }],
        leader_endpoints: vec![begin_quorum_epoch::LeaderEndpoint {
            name: "CONTROLLER".into(),
            host: "127.0.0.1".into(),
            port: 1,
        }],
    }
}

#[test]
fn requests_of_unknown_nodes_do_not_flood_the_log() {
    let mut rig = Rig::quorum(Shape::default());
    register(&mut rig);
    for id in 2..102 {
        assert_eq!(rig.request(1, &begin(id, 1)).topics[0].partitions[0].error_code, 42);
        let log_dir = Uuid(u128::from(id as u32 + 1_000).to_be_bytes());
        assert_eq!(rig.request_controller(4, &registration(id, log_dir)).error_code, 0);
    }
    let lines = rig.seen().lines.len();
    assert!((1..20).contains(&lines), "{lines}");
}

#[test]
fn a_raft_fetch_has_a_capped_max_wait() {
    // No NoOp record is appended, so only the timeout can complete the fetch.
    let mut rig = Rig::quorum(Shape::with(&[("metadata.max.idle.interval.ms", "0")]));
    register(&mut rig);
    let (_, end, _, _) = fetched(&mut rig, &fetch(0, 0, 0, 1));
    let sent = rig.send(18, &fetch(end, 1, i32::MAX, i32::MAX));
    assert!(rig.take_response(sent).is_none());
    rig.pass(1_000);
    assert!(rig.take_response(sent).is_some());
}

#[test]
fn thousands_of_fake_replicas_do_not_exclude_a_real_one() {
    let mut rig = Rig::quorum(Shape::default());
    register(&mut rig);
    for id in 100..4_200 {
        let replica_state = ReplicaState { replica_id: id, replica_epoch: -1 };
        rig.request(18, &FetchRequest { replica_state, ..fetch(0, 0, 0, 1) });
    }
    rig.pass(10);
    fetched(&mut rig, &fetch(0, 0, 0, 1));
    let response = rig.request_controller(2, &description());
    assert!(response.topics[0].partitions[0].observers.iter().any(|observer| observer.replica_id == 2));
}

#[test]
fn an_unknown_node_with_a_higher_epoch_causes_only_an_election() {
    let mut rig = Rig::quorum(Shape::default());
    let epoch = register(&mut rig);
    let vote = VoteRequest {
        cluster_id: Some(CLUSTER.into()),
        voter_id: 1,
        topics: vec![vote::RequestTopicData {
            topic_name: "__cluster_metadata".into(),
            partitions: vec![vote::RequestPartitionData {
                partition_index: 0,
                replica_epoch: 50,
                replica_id: 7,
                last_offset_epoch: 49,
                last_offset: 1_000,
                ..Default::default()
            }],
        }],
    };
    let sent = rig.send(2, &vote);
    assert!(rig.take_response(sent).is_some());
    rig.pass(5_000);
    let sent = rig.send(1, &begin(7, 60));
    assert!(rig.take_response(sent).is_some());
    rig.pass(10_000);
    let response = rig.request_controller(2, &description());
    assert_eq!(response.topics[0].partitions[0].leader_id, 1);
    beat(&mut rig, epoch);
}
