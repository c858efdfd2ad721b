//! Until a controller has caught up, it authenticates with the credentials in its own uncommitted log. The
//! test acts as the leader that makes it truncate that log.

use metadata::cluster::Controller;
use metadata::features::MetadataVersion;
use metadata::records::Record;
use protocol::client::api_versions::{ApiVersion, ApiVersionsResponse};
use protocol::client::begin_quorum_epoch::{BeginQuorumEpochRequest, RequestPartitionData, RequestTopicData};
use protocol::client::fetch::{
    EpochEndOffset, FetchResponse, FetchableTopicResponse, LeaderIdAndEpoch, PartitionData,
};
use protocol::records::BatchBuilder;
use protocol::{ApiKey, BrokerId, Offset, Uuid};
use sim::assemble::{CLUSTER, Shape};
use sim::rig::Rig;
use sim::rig::clients::{OTHER, encode};

use super::requests::{SCRAM, SCRAM_ENTRY, credentials, log_in, set_password};

const LEADER_EPOCH: i32 = 5;

#[test]
fn scram_credentials_of_a_truncated_log_tail_do_not_stay_valid() {
    let settings = [
        ("listener.security.protocol.map", "PLAIN:PLAINTEXT,CONTROLLER:PLAINTEXT,OTHER:SASL_PLAINTEXT"),
        ("controller.listener.names", "CONTROLLER,OTHER"),
        ("sasl.enabled.mechanisms", "SCRAM-SHA-256"),
        SCRAM_ENTRY,
    ];
    let mut rig = Rig::quorum(Shape::with(&settings));
    rig.request_controller(0, &set_password("node", "kept"));
    let end = committed_end(&mut rig);
    // The truncated tail is longer than the new leader's append.
    for _ in 0..5 {
        rig.request_controller(0, &set_password("node", "truncated"));
    }
    rig.shape.props.push(("controller.quorum.voters", "1@127.0.0.1:9093,2@127.0.0.2:9093".into()));
    rig.restart();
    assert_eq!(valid_passwords(&mut rig), ["truncated"]);

    rig.join();
    let partition = RequestPartitionData { leader_id: 2, leader_epoch: LEADER_EPOCH, ..Default::default() };
    let topics =
        vec![RequestTopicData { topic_name: "__cluster_metadata".into(), partitions: vec![partition] }];
    let begin = BeginQuorumEpochRequest { cluster_id: Some(CLUSTER.into()), topics, ..Default::default() };
    assert_eq!(rig.request(0, &begin).topics[0].partitions[0].error_code, 0);
    let diverging_epoch = EpochEndOffset { epoch: 1, end_offset: end };
    respond_to_fetch(&mut rig, PartitionData { diverging_epoch, high_watermark: -1, ..Default::default() });
    let records = Some(registration(&rig, end).into());
    respond_to_fetch(&mut rig, PartitionData { records, high_watermark: end + 1, ..Default::default() });
    rig.pass(10);
    assert_eq!(rig.lines("truncated metadata log"), 1);
    assert_eq!(valid_passwords(&mut rig), ["kept"]);
}

fn committed_end(rig: &mut Rig) -> i64 {
    use protocol::client::describe_quorum::{DescribeQuorumRequest, RequestPartitionData, RequestTopicData};
    let partitions = vec![RequestPartitionData { partition_index: 0 }];
    let topics = vec![RequestTopicData { topic_name: "__cluster_metadata".into(), partitions }];
    rig.request(2, &DescribeQuorumRequest { topics }).topics[0].partitions[0].high_watermark
}

fn valid_passwords(rig: &mut Rig) -> Vec<&'static str> {
    let is_valid = |password: &&str| {
        let conn = rig.connect(rig.running().shards(), OTHER);
        log_in(rig, conn, &credentials(SCRAM, "node", password)).is_some()
    };
    ["kept", "truncated"].into_iter().filter(is_valid).collect()
}

/// A batch with this run's registration, by which the controller knows that it has caught up.
fn registration(rig: &Rig, offset: i64) -> Vec<u8> {
    let controller = Controller {
        id: BrokerId(1),
        incarnation: rig.running().identity.controller_incarnation,
        zk_migration_ready: false,
        endpoints: Vec::new(),
        features: Vec::new(),
    };
    let mut value = Vec::new();
    let mut batch = BatchBuilder::new(Offset(offset));
    Record::RegisterController(controller.into()).encode(MetadataVersion::LATEST, &mut value).unwrap();
    batch.append(rig.now().wall, None, Some(&value), []);
    let mut bytes = batch.finish();
    bytes[12..16].copy_from_slice(&LEADER_EPOCH.to_be_bytes());
    bytes
}

fn respond_to_fetch(rig: &mut Rig, partition: PartitionData<'_>) {
    for _ in 0..1_000 {
        match rig.call() {
            Some(call) if call.key == ApiKey::ApiVersions => {
                let fetch = ApiVersion { api_key: ApiKey::Fetch.code(), min_version: 4, max_version: 18 };
                let response = ApiVersionsResponse { api_keys: vec![fetch], ..Default::default() };
                rig.reply(&call, Some(&encode(call.version, &response)));
            }
            Some(call) if call.key == ApiKey::Fetch => {
                let current_leader = LeaderIdAndEpoch { leader_id: 2, leader_epoch: LEADER_EPOCH };
                let partitions = vec![PartitionData { current_leader, ..partition }];
                let topic = FetchableTopicResponse {
                    topic_id: Uuid::METADATA_TOPIC,
                    partitions,
                    ..Default::default()
                };
                let response = FetchResponse { responses: vec![topic], ..Default::default() };
                return rig.reply(&call, Some(&encode(call.version, &response)));
            }
            _ => rig.pass(1),
        }
    }
    panic!("the follower does not fetch");
}
