//! Incremental fetch sessions (KIP-227).

use protocol::client::fetch::{FetchPartition, FetchRequest, FetchTopic, ForgottenTopic};
use sim::rig::Rig;

#[test]
fn forgotten_topics_data_applies_only_to_an_incremental_fetch() {
    let mut rig = Rig::shards(&[]);
    rig.topic("t", 1, 1);
    rig.produce("t", 0, 1_700_000_000_000);
    let partitions = vec![FetchPartition { partition_max_bytes: 1 << 20, ..Default::default() }];
    let full = FetchRequest {
        max_bytes: 1 << 20,
        session_epoch: 0,
        topics: vec![FetchTopic { topic: "t".into(), partitions, ..Default::default() }],
        forgotten_topics_data: vec![ForgottenTopic {
            topic: "t".into(),
            partitions: vec![0],
            ..Default::default()
        }],
        ..Default::default()
    };
    let response = rig.request(12, &full);
    assert_eq!(response.responses.len(), 1);
    let response =
        rig.request(12, &FetchRequest { session_id: response.session_id, session_epoch: 1, ..full });
    assert_eq!((response.error_code, response.responses.len()), (0, 0));
}
