//! Groups with fixed member ids, for the script that describes them with the tools.
//!
//! The streams groups `counter` and `stopped` count the topic `words`, and have committed offset 0 of each
//! partition. `counter` has one member, and so has the share group `busy`.

use crate::cluster::eventually;
use crate::node::Node;
use client::Connection;
use protocol::client::share_group_heartbeat::ShareGroupHeartbeatRequest;
use protocol::client::streams_group_heartbeat::{
    StreamsGroupHeartbeatRequest, Subtopology, TopicInfo, Topology,
};
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::time::Duration;

const TOPIC: &str = "words";
const MEMBER: &str = "first";

/// Sends heartbeats until it is dropped.
#[derive(Debug)]
pub struct Members {
    _stop: Sender<()>,
}

impl Members {
    pub fn start(node: &Node) -> Self {
        let mut connection =
            Connection::connect(node.address(), "members", Duration::from_mins(1)).expect("the node serves");
        node.tool(&format!("topics --create --topic {TOPIC} --partitions 2"));
        for group in ["counter", "stopped"] {
            // Creating the internal topics first gives the group the same epochs in every run.
            for suffix in ["repartition", "changelog"] {
                node.tool(&format!("topics --create --topic {group}-counts-{suffix} --partitions 2"));
            }
            let configs = "streams.initial.rebalance.delay.ms=0,streams.assignment.interval.ms=0";
            node.tool(&format!("configs --alter --group {group} --add-config {configs}"));
            node.tool(&format!(
                "consumer-groups --reset-offsets --group {group} --topic {TOPIC} --to-earliest --execute"
            ));
        }
        let mut counter = 0;
        let mut stopped = 0;
        let mut busy = 0;
        eventually("stopped has tasks", || streams_heartbeat(&mut connection, "stopped", &mut stopped));
        streams_heartbeat(&mut connection, "stopped", &mut -1);
        eventually("counter has tasks", || streams_heartbeat(&mut connection, "counter", &mut counter));
        eventually("busy has partitions", || share_heartbeat(&mut connection, &mut busy));
        let (stop, stopping) = mpsc::channel();
        std::thread::spawn(move || {
            while stopping.recv_timeout(Duration::from_secs(2)) == Err(RecvTimeoutError::Timeout) {
                streams_heartbeat(&mut connection, "counter", &mut counter);
                share_heartbeat(&mut connection, &mut busy);
            }
        });
        Self { _stop: stop }
    }
}

/// `Some` if the response assigns tasks.
fn streams_heartbeat(connection: &mut Connection, group: &str, epoch: &mut i32) -> Option<()> {
    let topic =
        |suffix: &str| TopicInfo { name: format!("{group}-counts-{suffix}").into(), ..Default::default() };
    let subtopologies = vec![
        Subtopology {
            subtopology_id: "0".into(),
            source_topics: vec![TOPIC.into()],
            repartition_sink_topics: vec![topic("repartition").name],
            ..Default::default()
        },
        Subtopology {
            subtopology_id: "1".into(),
            repartition_source_topics: vec![topic("repartition")],
            state_changelog_topics: vec![topic("changelog")],
            ..Default::default()
        },
    ];
    let is_joining = *epoch == 0;
    let request = StreamsGroupHeartbeatRequest {
        group_id: group.into(),
        member_id: MEMBER.into(),
        member_epoch: *epoch,
        rebalance_timeout_ms: 60_000,
        process_id: Some("process".into()),
        topology: is_joining.then_some(Topology { epoch: 0, subtopologies }),
        active_tasks: is_joining.then(Vec::new),
        standby_tasks: is_joining.then(Vec::new),
        warmup_tasks: is_joining.then(Vec::new),
        ..Default::default()
    };
    let response = connection.call_highest(&request).ok().filter(|response| response.error_code == 0)?;
    *epoch = response.member_epoch;
    response.active_tasks?.first().map(drop)
}

/// `Some` if the response assigns partitions.
fn share_heartbeat(connection: &mut Connection, epoch: &mut i32) -> Option<()> {
    let request = ShareGroupHeartbeatRequest {
        group_id: "busy".into(),
        member_id: MEMBER.into(),
        member_epoch: *epoch,
        subscribed_topic_names: Some(vec![TOPIC.into()]),
        ..Default::default()
    };
    let response = connection.call_highest(&request).ok().filter(|response| response.error_code == 0)?;
    *epoch = response.member_epoch;
    response.assignment?.topic_partitions.first().map(drop)
}
