//! Offset commits that do not fit in one batch of `__consumer_offsets`.

use metadata::records::Resource;
use protocol::ErrorCode;
use protocol::client::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use protocol::client::txn_offset_commit::{
    TxnOffsetCommitRequest, TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use sim::rig::Rig;
use sim::rig::records::config;

fn commit(rig: &mut Rig, count: i32) -> Vec<i16> {
    let partition = |partition_index| OffsetCommitRequestPartition { partition_index, ..Default::default() };
    let partitions = (0..count).map(partition).collect();
    let topics = vec![OffsetCommitRequestTopic { name: "t".into(), partitions, ..Default::default() }];
    let response =
        rig.request(9, &OffsetCommitRequest { group_id: "g".into(), topics, ..Default::default() });
    response.topics[0].partitions.iter().map(|row| row.error_code).collect()
}

fn commit_in_transaction(rig: &mut Rig, count: i32) -> Vec<i16> {
    let partition =
        |partition_index| TxnOffsetCommitRequestPartition { partition_index, ..Default::default() };
    let partitions = (0..count).map(partition).collect();
    let request = TxnOffsetCommitRequest {
        transactional_id: "x".into(),
        group_id: "g".into(),
        topics: vec![TxnOffsetCommitRequestTopic { name: "t".into(), partitions, ..Default::default() }],
        ..Default::default()
    };
    rig.request(3, &request).topics[0].partitions.iter().map(|row| row.error_code).collect()
}

#[test]
fn an_oversized_commit_gets_invalid_commit_offset_size() {
    for send in [commit, commit_in_transaction] {
        let mut rig = Rig::shards(&[("transaction.partition.verification.enable", "false")]);
        rig.topic("__consumer_offsets", 1, 1);
        rig.topic("t", 2, 40);
        rig.apply(&[config(Resource::topic("__consumer_offsets"), "max.message.bytes", "1000")]);
        assert_eq!(send(&mut rig, 40), [ErrorCode::InvalidCommitOffsetSize.code(); 40]);
        assert_eq!(send(&mut rig, 2), [0; 2]);
    }
}
