//! A node keeps its data when it restarts with another configuration.

use protocol::client::create_topics::{CreatableTopic, CreateTopicsRequest};
use protocol::client::fetch::{FetchPartition, FetchRequest, FetchTopic};
use protocol::records::Batches;
use sim::assemble::Shape;
use sim::disk::Crash;
use sim::rig::Rig;
use sim::rig::clients::CONTROLLER;

const PARTITIONS: i32 = 6;

fn with_topic(shape: Shape) -> Rig {
    let mut rig = Rig::node(shape);
    let topic = CreatableTopic {
        name: "t".into(),
        num_partitions: PARTITIONS,
        replication_factor: 1,
        ..Default::default()
    };
    let request = CreateTopicsRequest { topics: vec![topic], timeout_ms: 1000, ..Default::default() };
    let conn = rig.connect(0, CONTROLLER);
    let sent = rig.send_over(conn, 7, &request);
    assert_eq!(rig.take_response(sent).expect("it is made").topics[0].error_code, 0);
    rig.pass(10);
    rig
}

/// The number of batches in a partition, fetched through `core`.
fn batches(rig: &mut Rig, core: u16, partition: i32) -> usize {
    let partitions = vec![FetchPartition { partition, partition_max_bytes: 1 << 20, ..Default::default() }];
    let request = FetchRequest {
        max_bytes: 1 << 20,
        topics: vec![FetchTopic { topic: "t".into(), partitions, ..Default::default() }],
        session_epoch: -1,
        ..Default::default()
    };
    let conn = rig.connect(core, sim::rig::clients::PLAIN);
    let sent = rig.send_over(conn, 11, &request);
    let response = rig.take_response(sent).expect("it does not wait");
    let row = &response.responses[0].partitions[0];
    assert_eq!(row.error_code, 0);
    Batches::new(row.records.as_deref().unwrap_or_default()).map_while(Result::ok).count()
}

#[test]
fn records_survive_a_change_of_shard_count_and_log_dirs() {
    for crash in [None, Some(Crash::Process)] {
        let mut rig = with_topic(Shape { shards: 3, dirs: vec![0, 1], ..Shape::default() });
        let settings = [(3, vec![1, 0]), (1, vec![1, 0]), (8, vec![2, 1, 0]), (2, vec![0, 1, 2])];
        for (before, (shards, dirs)) in settings.into_iter().enumerate() {
            (0..PARTITIONS).for_each(|partition| rig.produce("t", partition, 1_700_000_000_000));
            if crash.is_none() {
                rig.stop();
            }
            rig.shape.shards = shards;
            rig.shape.dirs = dirs;
            rig.restart();
            for partition in 0..PARTITIONS {
                assert_eq!(batches(&mut rig, shards - 1, partition), before + 1, "{:?}", rig.shape);
            }
        }
    }
}
