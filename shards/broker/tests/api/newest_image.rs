//! A shard handles no request with an older image than another shard has shown, and frees no image.

use std::sync::Arc;

use broker::report::{Report, ReportRequest};
use protocol::client::create_topics::{CreatableTopic, CreateTopicsRequest};
use protocol::client::metadata::MetadataRequest;
use sim::assemble::Shape;
use sim::offset_checker::list_offsets;
use sim::rig::Rig;
use sim::rig::clients::PLAIN;

/// The request is ahead of the quorum's messages among the shard's events, as after a slow turn.
#[test]
fn request_that_overtakes_the_images_of_two_changes_sees_both() {
    let mut rig = Rig::node(Shape { shards: 2, ..Shape::default() });
    let conn = rig.connect(1, PLAIN);
    rig.pass(10);
    rig.freeze(1, 500);
    let sent = rig.send_over(conn, 12, &MetadataRequest { topics: None, ..Default::default() });
    for name in ["a", "b"] {
        let topic = CreatableTopic {
            name: name.into(),
            num_partitions: 2,
            replication_factor: 1,
            ..Default::default()
        };
        let request = CreateTopicsRequest { topics: vec![topic], timeout_ms: 9_000, validate_only: false };
        assert_eq!(rig.request_and_wait(7, &request).topics[0].error_code, 0);
    }
    rig.pass(600);
    assert_eq!(rig.take_response(sent).map(|response| response.topics.len()), Some(2));
    for (name, index) in [("a", 0), ("a", 1), ("b", 0), ("b", 1)] {
        let response = rig.request_and_wait(7, &list_offsets(name, index, -1));
        assert_eq!(response.topics[0].partitions[0].error_code, 0, "{name}-{index} has no log");
    }
}

#[test]
fn replaced_image_is_kept_for_its_last_reader_and_freed_at_a_later_change() {
    let mut rig = Rig::node(Shape { shards: 2, ..Shape::default() });
    let create = |rig: &mut Rig, name: &'static str| {
        let topic = CreatableTopic {
            name: name.into(),
            num_partitions: 1,
            replication_factor: 1,
            ..Default::default()
        };
        let request = CreateTopicsRequest { topics: vec![topic], timeout_ms: 9_000, validate_only: false };
        assert_eq!(rig.request_and_wait(7, &request).topics[0].error_code, 0);
        rig.pass(10);
    };
    let Some(Report::Brokers(report)) = rig.running().look(1, &ReportRequest::Brokers) else {
        panic!("a shard reports on the brokers");
    };
    let image = Arc::downgrade(&report.image);
    ["a", "b", "c"].into_iter().for_each(|name| create(&mut rig, name));
    drop(report);
    assert_eq!(image.strong_count(), 1, "the reader has freed it");
    create(&mut rig, "d");
    assert_eq!(image.strong_count(), 0);
}
