//! Large groups whose assignment the coordinator computes: consumer (KIP-848), share and streams groups.

use std::borrow::Cow;

use protocol::client::consumer_group_describe::ConsumerGroupDescribeRequest;
use protocol::client::consumer_group_heartbeat::ConsumerGroupHeartbeatRequest;
use protocol::client::share_group_describe::ShareGroupDescribeRequest;
use protocol::client::share_group_heartbeat::ShareGroupHeartbeatRequest;
use protocol::client::streams_group_describe::StreamsGroupDescribeRequest;
use protocol::client::streams_group_heartbeat::{StreamsGroupHeartbeatRequest, Subtopology, Topology};

use crate::cluster::{self, Topic};
use crate::host::Host;

/// A group's assignment is computed at most once in this time.
const ASSIGNMENT_INTERVAL_MS: u64 = 1_000;
const SESSION_TIMEOUT_MS: u64 = 45_000;
const REBALANCE_TIMEOUT_MS: i32 = 300_000;

/// One type of group.
struct Kind {
    /// The scenarios in which the last member joins, the group is described, and all sessions expire.
    names: [&'static str; 3],
    /// Joins with this member id, and returns the member's epoch.
    join: fn(&mut Host, Cow<'static, str>) -> i32,
    members_count: fn(&mut Host) -> usize,
}

const KINDS: [Kind; 3] = [
    Kind {
        names: ["member_joins_consumer_group", "consumer_group_is_described", "consumer_sessions_expire"],
        join: |host, member_id| {
            let subscribed_topic_names = Some(topic_names(host));
            let request = ConsumerGroupHeartbeatRequest {
                subscribed_topic_names,
                ..consumer_join("consumer", member_id)
            };
            host.request(&request).member_epoch
        },
        members_count: |host| {
            let request =
                ConsumerGroupDescribeRequest { group_ids: vec!["consumer".into()], ..Default::default() };
            host.request(&request).groups[0].members.len()
        },
    },
    Kind {
        names: ["member_joins_share_group", "share_group_is_described", "share_sessions_expire"],
        join: |host, member_id| {
            let subscribed_topic_names = Some(topic_names(host));
            let group_id = "share".into();
            let request = ShareGroupHeartbeatRequest {
                group_id,
                member_id,
                subscribed_topic_names,
                ..Default::default()
            };
            host.request(&request).member_epoch
        },
        members_count: |host| {
            let request = ShareGroupDescribeRequest { group_ids: vec!["share".into()], ..Default::default() };
            host.request(&request).groups[0].members.len()
        },
    },
    Kind {
        names: ["member_joins_streams_group", "streams_group_is_described", "streams_sessions_expire"],
        join: |host, member_id| host.request(&streams_join(host, member_id)).member_epoch,
        members_count: |host| {
            let request =
                StreamsGroupDescribeRequest { group_ids: vec!["streams".into()], ..Default::default() };
            host.request(&request).groups[0].members.len()
        },
    },
];

pub fn run(host: &mut Host) {
    let count = host.size.members_count();
    for Kind { names: [joins, is_described, expires], join, members_count } in KINDS {
        host.meter.suspend();
        let mut epoch = 0;
        for number in 1..count {
            epoch = join(host, member_id(number));
        }
        host.pass(2 * ASSIGNMENT_INTERVAL_MS);
        let last_epoch = host.measure(joins, |host| join(host, member_id(0)));
        assert!(last_epoch >= epoch.max(1));
        assert_eq!(host.measure(is_described, members_count), count);
        host.measure(expires, |host| host.pass(SESSION_TIMEOUT_MS));
        assert_eq!(members_count(host), 0);
    }
    pattern(host);
}

pub fn member_id(number: usize) -> Cow<'static, str> {
    cluster::id(number).to_string().into()
}

fn topic_names(host: &Host) -> Vec<Cow<'static, str>> {
    host.size.subscribed_topics().map(Topic::name).collect()
}

fn consumer_join(
    group: &'static str,
    member_id: Cow<'static, str>,
) -> ConsumerGroupHeartbeatRequest<'static> {
    ConsumerGroupHeartbeatRequest {
        group_id: group.into(),
        member_id,
        rebalance_timeout_ms: REBALANCE_TIMEOUT_MS,
        topic_partitions: Some(Vec::new()),
        ..Default::default()
    }
}

fn streams_join(host: &Host, member_id: Cow<'static, str>) -> StreamsGroupHeartbeatRequest<'static> {
    let subtopologies = host.size.subscribed_topics().map(|topic| Subtopology {
        subtopology_id: topic.0.to_string().into(),
        source_topics: vec![topic.name()],
        ..Default::default()
    });
    StreamsGroupHeartbeatRequest {
        group_id: "streams".into(),
        process_id: Some(member_id.clone()),
        member_id,
        rebalance_timeout_ms: REBALANCE_TIMEOUT_MS,
        topology: Some(Topology { epoch: 0, subtopologies: subtopologies.collect() }),
        active_tasks: Some(Vec::new()),
        standby_tasks: Some(Vec::new()),
        warmup_tasks: Some(Vec::new()),
        ..Default::default()
    }
}

/// A mirror subscribes to a tenth of all topics by a regular expression.
fn pattern(host: &mut Host) {
    let subscribed_topic_regex = Some("orders.*7".into());
    let join =
        ConsumerGroupHeartbeatRequest { subscribed_topic_regex, ..consumer_join("pattern", member_id(0)) };
    let assigned_count = host.measure("member_subscribes_to_a_pattern", |host| {
        let mut response = host.request(&join);
        for _ in 0..3 {
            if response.assignment.as_ref().is_some_and(|it| !it.topic_partitions.is_empty()) {
                break;
            }
            host.pass(2 * ASSIGNMENT_INTERVAL_MS);
            response = host.request(&ConsumerGroupHeartbeatRequest {
                group_id: join.group_id.clone(),
                member_id: member_id(0),
                member_epoch: response.member_epoch,
                ..Default::default()
            });
        }
        response.assignment.map_or(0, |assignment| assignment.topic_partitions.len())
    });
    assert_eq!(assigned_count, host.size.topics().count() / 10);
    host.pass(SESSION_TIMEOUT_MS);
}
