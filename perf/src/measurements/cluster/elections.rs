//! Measures how long a change of leader takes from its commit to every shard of three brokers.
//!
//! The active controller responds to ElectLeaders as soon as the change is committed. A shard serves Metadata
//! from its own image, so a connection to each shard shows when that has the change.

use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;
use std::{fs, io};

use client::Connection;
use protocol::client::alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, ReassignablePartition, ReassignableTopic,
};
use protocol::client::elect_leaders::{ElectLeadersRequest, TopicPartitions};
use protocol::client::metadata::{MetadataRequest, MetadataRequestTopic};

use super::{Cluster, NODES_COUNT, TIMEOUT, until};
use crate::clock;
use crate::generator::outcome::Outcome;
use crate::rig::report::Bound::AtMost;
use crate::rig::report::{Against, Report};
use crate::rig::servers::Server;
use crate::rig::workload::connect;
use crate::rig::{Setup, http_get};

const ROW: &str = "a change of leader, from its commit to every shard";
const TMPFS: &str = "/dev/shm";
const SHARDS_COUNT: usize = 2;
/// Lets the nodes finish the previous step.
const PAUSE: Duration = Duration::from_millis(20);
const METADATA_VERSION: i16 = 12;

/// Adds the row for `count` elections.
pub fn measure(setup: &Setup, count: usize, report: &mut Report) -> io::Result<()> {
    report.note(format!(
        "*{ROW}*: {count} preferred elections of one partition, with {SHARDS_COUNT} shards a node and the metadata logs in \
         `{TMPFS}`. From the controller's response until a connection to each shard has seen the new leader in Metadata. That \
         includes at least one round of those requests, which alone takes `poll_p50_ms`. `request_p50_ms` counts from the \
         ElectLeaders request, and so includes the commit."
    ));
    let metadata_dir = Path::new(TMPFS).join(format!("corelog-perf-metadata-{}", std::process::id()));
    let cluster = Cluster::start_with(setup, Server::Corelog, |plan| {
        plan.dir.set_extension("elections");
        let own_dir = metadata_dir.join(plan.port.to_string());
        plan.settings.push(("metadata.log.dir", own_dir.display().to_string()));
        plan.settings.push(("corelog.shards", SHARDS_COUNT.to_string()));
        // A node without one fails below.
        let _ = plan.add_admin_listener();
    });
    let outcomes = cluster.and_then(|cluster| elect(&cluster, count));
    let removed = fs::remove_dir_all(&metadata_dir);
    let [from_commit, from_request, poll] = outcomes?;
    let figures = [
        ("times", count as f64),
        ("p50_ms", from_commit.quantile_ms(0.5)),
        ("p99_ms", from_commit.quantile_ms(0.99)),
        ("poll_p50_ms", poll.quantile_ms(0.5)),
        ("request_p50_ms", from_request.quantile_ms(0.5)),
    ];
    report.add(ROW, Server::Corelog, &figures);
    report.goal(ROW, "p50_ms", Against::Nothing, AtMost(1.0));
    removed
}

/// Returns the times from the commit, from the request, and of one round of Metadata without a change.
fn elect(cluster: &Cluster, count: usize) -> io::Result<[Outcome; 3]> {
    cluster.wait_for_brokers()?;
    let mut shards = Vec::new();
    for plan in &cluster.plans {
        let admin = plan.admin_listener().ok_or_else(|| io::Error::other("no port for an admin listener"))?;
        shards.extend(connect_to_every_shard(plan.address(), admin)?);
    }
    let (topic, leaders) = cluster.topic(1)?;
    let mut controller = connect(cluster.controllers()[cluster.quorum()?.0])?;
    let [mut from_commit, mut from_request, mut poll] = [(); 3].map(|()| Outcome::default());
    for number in 1..=count {
        let replicas: Vec<i32> =
            (0..NODES_COUNT).map(|it| ((leaders[0] + number + it) % NODES_COUNT) as i32).collect();
        let leader = replicas[0];
        reorder(&mut controller, &topic.name, replicas)?;
        std::thread::sleep(PAUSE);
        let partitions = vec![TopicPartitions { topic: topic.name.as_str().into(), partitions: vec![0] }];
        let request = ElectLeadersRequest { topic_partitions: Some(partitions), ..Default::default() };
        let requested_at = clock::now();
        let response = controller.call_highest(&request).map_err(io::Error::other)?;
        let committed_at = clock::now();
        let entries = response.replica_election_results.iter().flat_map(|topic| &topic.partition_result);
        check("ElectLeaders", entries.map(|entry| entry.error_code).chain([response.error_code]))?;
        wait_for_leader(&mut shards, &topic.name, leader)?;
        let seen_at = clock::now();
        from_commit.count(0, 0, seen_at - committed_at);
        from_request.count(0, 0, seen_at - requested_at);

        std::thread::sleep(PAUSE);
        let begin = clock::now();
        wait_for_leader(&mut shards, &topic.name, leader)?;
        poll.count(0, 0, clock::now() - begin);
    }
    Ok([from_commit, from_request, poll])
}

/// Opens connections until each shard has one more than before. The cluster must have no topic yet, so that
/// the brokers open none.
fn connect_to_every_shard(at: SocketAddr, admin: SocketAddr) -> io::Result<Vec<Connection>> {
    let counts = || {
        std::thread::sleep(10 * PAUSE);
        let metrics = until("the admin listener responds", || http_get(admin, "/metrics").ok())?;
        let count = |shard| {
            let series = format!("corelog_shards_core_connections{{core=\"{shard}\"}} ");
            let value = metrics.lines().find_map(|line| line.strip_prefix(&series)?.parse::<f64>().ok());
            value.ok_or_else(|| io::Error::other(format!("the metrics lack {series}")))
        };
        (0..SHARDS_COUNT).map(count).collect::<io::Result<Vec<_>>>()
    };
    let before = counts()?;
    let mut connections = Vec::new();
    while connections.len() < 8 * SHARDS_COUNT {
        let mut connection = connect(at)?;
        connection.versions().map_err(io::Error::other)?;
        connections.push(connection);
        if counts()?.iter().zip(&before).all(|(now, before)| now > before) {
            return Ok(connections);
        }
    }
    Err(io::Error::other(format!("a shard of {at} gets no connection")))
}

/// Changes the preferred leader of partition 0.
fn reorder(controller: &mut Connection, topic: &str, replicas: Vec<i32>) -> io::Result<()> {
    let partitions = vec![ReassignablePartition { partition_index: 0, replicas: Some(replicas) }];
    let topics = vec![ReassignableTopic { name: topic.into(), partitions }];
    let request = AlterPartitionReassignmentsRequest { timeout_ms: 30_000, topics, ..Default::default() };
    let response = controller.call_highest(&request).map_err(io::Error::other)?;
    let entries = response.responses.iter().flat_map(|topic| &topic.partitions);
    check("AlterPartitionReassignments", entries.map(|entry| entry.error_code).chain([response.error_code]))
}

fn check(api: &str, mut codes: impl Iterator<Item = i16>) -> io::Result<()> {
    codes.find(|code| *code != 0).map_or(Ok(()), |code| Err(io::Error::other(format!("{api}: error {code}"))))
}

/// Sends Metadata on all connections at once, and again on those that do not have `leader` yet.
fn wait_for_leader(shards: &mut [Connection], topic: &str, leader: i32) -> io::Result<()> {
    let topics = Some(vec![MetadataRequestTopic { name: Some(topic.into()), ..Default::default() }]);
    let request = MetadataRequest { topics, allow_auto_topic_creation: false, ..Default::default() };
    let deadline = clock::now() + TIMEOUT;
    let mut stale: Vec<&mut Connection> = shards.iter_mut().collect();
    while !stale.is_empty() {
        if clock::now() > deadline {
            return Err(io::Error::other(format!("{} shards do not learn of leader {leader}", stale.len())));
        }
        for shard in &mut stale {
            shard.send(&request, METADATA_VERSION).map_err(io::Error::other)?;
        }
        for shard in std::mem::take(&mut stale) {
            let response = shard.recv::<MetadataRequest<'_>>().map_err(io::Error::other)?;
            let is_current =
                response.topics.iter().flat_map(|it| &it.partitions).any(|it| it.leader_id == leader);
            if !is_current {
                stale.push(shard);
            }
        }
    }
    Ok(())
}
