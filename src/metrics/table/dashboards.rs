//! Kafka's metrics of sockets, fetchers and the controller's queue, from what Corelog measures in their
//! place.

use super::table;
use super::values::{of_shards, quorum, times};
use crate::view::metric::{CORE_TIME, Metric, Out, Value, attribute, gauge, histogram, total};
use crate::view::rates::ListenerRates;
use crate::view::{KAFKA_VERSION, View};
use protocol::{ApiKey, ErrorCode};
use shards::metrics::{ApiCounts, Histogram};
use shards::report::Stage;
use std::collections::BTreeMap;

const SOCKETS: &str = "kafka.server:type=socket-server-metrics,listener=*,networkProcessor=*";
const APP_INFO: &str = "kafka.server:type=app-info,id=*";

pub static ROWS: &[Metric] = table! {
    /// Always 0 milliseconds: records are never converted between message formats.
    histogram("kafka.network:type=RequestMetrics,name=MessageConversionsTimeMs,request=*", conversions);
    /// Nanoseconds for which a listener accepted nothing because of a limit on connections or their rate.
    total("kafka.network:type=Acceptor,name=AcceptorBlockedPercent,listener=*", "Count", |v, out| {
        v.listeners.iter().zip(&v.blocked_ns).for_each(|(name, ns)| out(&[name], (*ns).into()));
    }).named(&["kafka_network_acceptor_acceptorblockedpercent_count_total"]);
    /// Connections accepted per second since an earlier scrape, by listener and core.
    attribute(SOCKETS, "connection-creation-rate", |v, out| listener_rate(v, out, |r| r.connections_opened));
    /// Connections closed per second since an earlier scrape, by listener and core.
    attribute(SOCKETS, "connection-close-rate", |v, out| listener_rate(v, out, |r| r.connections_closed));
    /// Bytes received per second since an earlier scrape, by listener and core.
    attribute(SOCKETS, "incoming-byte-rate", |v, out| listener_rate(v, out, |r| r.bytes_received));
    /// Bytes sent per second since an earlier scrape, by listener and core.
    attribute(SOCKETS, "outgoing-byte-rate", |v, out| listener_rate(v, out, |r| r.bytes_sent));
    /// SASL authentications that succeeded per second since an earlier scrape, by listener and core.
    attribute(SOCKETS, "successful-authentication-rate", |v, out| listener_rate(v, out, |r| r.authentications));
    /// SASL authentications that failed per second since an earlier scrape, by listener and core.
    attribute(SOCKETS, "failed-authentication-rate", |v, out| listener_rate(v, out, |r| r.failed_authentications));
    /// Open connections by the client's software. Absent for a core with over 10,000 connections.
    attribute("kafka.server:type=socket-server-metrics,clientSoftwareName=*,clientSoftwareVersion=*,listener=*,networkProcessor=*", "connections", |v, out| {
        v.software.iter().for_each(|(key, count)| out(&[&key.name, &key.version, &key.listener, &key.core], (*count).into()));
    }).named(&["kafka_server_socket_server_metrics_connections_software"]).of_clients();
    /// Follower replicas whose fetches have failed ten times in a row. They are still retried.
    gauge("kafka.server:type=ReplicaFetcherManager,name=FailedPartitionsCount,clientId=*", |v, out| out(&["Replica"], of_shards(v, |s| s.failed_partitions).into()));
    /// Fetches per second to the leader that got the fewest since an earlier scrape; 0 without a leader.
    gauge("kafka.server:type=ReplicaFetcherManager,name=MinFetchRate,clientId=*", min_fetch_rate);
    /// Milliseconds that requests to this controller waited before it began them.
    histogram("kafka.controller:type=ControllerEventManager,name=EventQueueTimeMs", |v, out| controller_times(v, out, Stage::Queue));
    /// Milliseconds that this controller worked on a request.
    histogram("kafka.controller:type=ControllerEventManager,name=EventQueueProcessingTimeMs", |v, out| controller_times(v, out, Stage::Local));
    /// Requests that timed out at once because the metadata log commits too slowly.
    gauge("kafka.controller:type=KafkaController,name=EventQueueOperationsTimedOutCount", |v, out| quorum(v, out, |q| q.backlog_rejections.into()));
    /// Broker heartbeats that timed out.
    gauge("kafka.controller:type=KafkaController,name=TimedOutBrokerHeartbeatCount", timed_out_heartbeats);
    /// Most milliseconds from the leader's append to the commit, since an earlier scrape; 0 without one.
    attribute("kafka.server:type=raft-metrics", "commit-latency-max", |v, out| super::raft_rate(v, out, |r| r.commit_latency_ms_max)).named(&["kafka_server_raftmetrics_commit_latency_max_total"]);
    /// Mean milliseconds for which this node knew no leader of the quorum, since it started.
    attribute("kafka.server:type=raft-metrics", "election-latency-avg", |v, out| quorum(v, out, |q| Value::Float(q.counts.elections.ms_sum as f64 / q.counts.elections.count.max(1) as f64)));
    /// Most milliseconds for which this node knew no leader of the quorum, since it started.
    attribute("kafka.server:type=raft-metrics", "election-latency-max", |v, out| quorum(v, out, |q| q.counts.elections.ms_max.into())).named(&["kafka_server_raftmetrics_election_latency_max_total"]);
    /// Bytes that the process of a controller has read from storage devices.
    gauge("kafka.server:type=ControllerServer,name=linux-disk-read-bytes", |v, out| of_controller(v, out, v.process.io("read_bytes").into()));
    /// Bytes that the process of a controller has written for storage devices.
    gauge("kafka.server:type=ControllerServer,name=linux-disk-write-bytes", |v, out| of_controller(v, out, v.process.io("write_bytes").into()));
    /// The cluster id, on a controller.
    gauge("kafka.server:type=ControllerServer,name=ClusterId", |v, out| of_controller(v, out, Value::Word(&v.facts.cluster))).bean_only();
    /// The Apache Kafka version that this node is compatible with.
    attribute(APP_INFO, "Version", |v, out| out(&[&v.facts.node_id.to_string()], Value::Word(KAFKA_VERSION))).bean_only();
    /// The commit that Corelog was built from.
    attribute(APP_INFO, "CommitId", |v, out| out(&[&v.facts.node_id.to_string()], Value::Word(env!("CORELOG_COMMIT")))).bean_only();
    /// Start time of the node, in milliseconds since the Unix epoch.
    attribute(APP_INFO, "StartTimeMs", |v, out| out(&[&v.facts.node_id.to_string()], Value::Int(v.facts.started_ms))).bean_only();
};

fn conversions(view: &View, out: &mut Out<'_>) {
    let zeros = |api: &ApiCounts| {
        let mut zeros = Histogram::default();
        zeros.record_zeros(api.times.count());
        zeros
    };
    let mut with_records = |keys: &[&str], value: Value<'_>| {
        if matches!(keys, ["Produce" | "Fetch" | "FetchConsumer" | "FetchFollower"]) {
            out(keys, value);
        }
    };
    times(view, &mut with_records, zeros, 1.0);
}

fn listener_rate(view: &View, out: &mut Out<'_>, of: fn(&ListenerRates) -> f64) {
    for (number, core) in view.cores.iter().enumerate() {
        for (listener, rates) in view.listeners.iter().zip(&core.rates.listeners) {
            out(&[listener, &number.to_string()], Value::Float(of(rates)));
        }
    }
}

fn min_fetch_rate(view: &View, out: &mut Out<'_>) {
    let mut by_leader: BTreeMap<_, f64> = BTreeMap::new();
    for (leader, rate) in view.cores.iter().flat_map(|core| &core.rates.fetches) {
        *by_leader.entry(leader).or_default() += rate;
    }
    out(&["Replica"], Value::Float(by_leader.into_values().reduce(f64::min).unwrap_or(0.0)));
}

fn quorum_apis(view: &View) -> impl Iterator<Item = &(ApiKey, ApiCounts)> {
    view.cores.last().into_iter().flat_map(|core| &core.report.apis)
}

/// Raft's fetches do not pass through the queue of Kafka's controller.
fn controller_times(view: &View, out: &mut Out<'_>, stage: Stage) {
    let mut all = Histogram::default();
    quorum_apis(view)
        .filter(|(key, _)| *key != ApiKey::Fetch)
        .for_each(|(_, api)| all.add(&api.stage(stage)));
    out(&[], Value::Histogram(&all, CORE_TIME));
}

fn timed_out_heartbeats(view: &View, out: &mut Out<'_>) {
    let heartbeats = quorum_apis(view).filter(|(key, _)| *key == ApiKey::BrokerHeartbeat);
    let errors = heartbeats.flat_map(|(_, api)| &api.errors);
    let timed_out = errors.filter(|(code, _)| *code == ErrorCode::RequestTimedOut);
    out(&[], timed_out.map(|(_, count)| count).sum::<u64>().into());
}

fn of_controller(view: &View, out: &mut Out<'_>, value: Value<'_>) {
    if view.facts.is_controller {
        out(&[], value);
    }
}
