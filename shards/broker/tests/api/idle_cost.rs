//! The cost of idle clients and monitoring. It is counted in event loop turns, so machine load does not
//! matter.

use broker::report::{Report, ReportRequest, SLICE_COUNT, partition_report_requests};
use protocol::client::consumer_group_heartbeat::ConsumerGroupHeartbeatRequest;
use protocol::client::create_topics::{CreatableTopic, CreateTopicsRequest};
use protocol::client::find_coordinator::FindCoordinatorRequest;
use sim::assemble::Shape;
use sim::rig::Rig;
use sim::rig::clients::PLAIN;

const MINUTE_MS: u64 = 60_000;

/// Counts the turns of all shards during `ms`.
fn turns(rig: &mut Rig, ms: u64) -> u64 {
    let before = rig.running().turns;
    rig.pass(ms);
    rig.running().turns - before
}

/// A node of four cores with these topics.
fn node(topics: &[&'static str], partitions: i32) -> Rig {
    let mut rig = Rig::node(Shape { shards: 4, ..Shape::default() });
    for name in topics {
        let topic = CreatableTopic {
            name: (*name).into(),
            num_partitions: partitions,
            replication_factor: 1,
            ..Default::default()
        };
        let made = CreateTopicsRequest { topics: vec![topic], timeout_ms: 1000, validate_only: false };
        assert_eq!(rig.request(7, &made).topics[0].error_code, 0);
    }
    rig
}

#[test]
fn idle_connections_cost_no_turns() {
    let mut rig = node(&["t"], 1);
    rig.pass(MINUTE_MS);
    let idle = turns(&mut rig, MINUTE_MS);
    (0..1_000).for_each(|number| _ = rig.connect(number % 4, PLAIN));
    let with_them = turns(&mut rig, MINUTE_MS);
    assert!(with_them < idle + 100, "{with_them} turns in a minute, and {idle} without them");
}

/// A heartbeat goes to the group's shard, and its result comes back.
#[test]
fn a_heartbeat_costs_three_turns_at_most() {
    const GROUPS: usize = 200;
    let mut rig = node(&["t"], 1);
    // The first FindCoordinator creates `__consumer_offsets`.
    let looks = FindCoordinatorRequest { key: "group".into(), ..Default::default() };
    rig.request_and_wait(2, &looks);
    rig.pass(MINUTE_MS);
    assert_eq!(rig.request(2, &looks).error_code, 0);
    let mut members: Vec<_> = (0..GROUPS)
        .map(|number| {
            let join = ConsumerGroupHeartbeatRequest {
                group_id: format!("group {number}").into(),
                member_id: format!("member {number}").into(),
                rebalance_timeout_ms: 60_000,
                subscribed_topic_names: Some(vec!["t".into()]),
                topic_partitions: Some(Vec::new()),
                ..Default::default()
            };
            (rig.connect(number as u16 % 4, PLAIN), join)
        })
        .collect();
    let idle = turns(&mut rig, MINUTE_MS);
    let mut turns_count = 0;
    for round in 0..40 {
        let before = rig.running().turns;
        for (conn, beat) in &mut members {
            let sent = rig.send_over(*conn, 1, beat);
            let response = rig.take_response(sent).expect("it is answered at once");
            assert_eq!(response.error_code, 0, "{response:?}");
            beat.member_epoch = response.member_epoch;
            beat.subscribed_topic_names = None;
            beat.topic_partitions = None;
        }
        rig.pass(3_000);
        if round >= 20 {
            turns_count += rig.running().turns - before;
        }
    }
    let each = (turns_count - idle) as f64 / (20 * GROUPS) as f64;
    assert!(each < 3.0, "{each} turns a heartbeat");
}

#[test]
fn monitoring_queries_ten_thousand_partitions_in_slices() {
    let rig = node(&["a", "b"], 5_000);
    let Some(Report::Core(core)) = rig.running().look(0, &ReportRequest::Core) else {
        panic!("it has a core")
    };
    let mut seen = Vec::new();
    for (core, pending) in partition_report_requests(&core.image, &rig.running().identity) {
        let Some(Report::Partitions(rows)) = rig.running().look(core.0, &pending) else {
            panic!("it has partitions");
        };
        assert!(rows.len() <= SLICE_COUNT);
        seen.extend(rows.iter().map(|row| (row.topic.to_string(), row.partition)));
    }
    seen.sort_unstable();
    seen.dedup();
    assert_eq!(seen.len(), 10_000, "each is told");
}
