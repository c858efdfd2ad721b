//! Computes the values of metrics from a view of the node, for the rows of the table.

use std::collections::BTreeMap;

use crate::view::metric::{Out, Value};
use crate::view::raft_rates::RaftRates;
use crate::view::rates::Rates;
use crate::view::{Core, View};
use shards::TlsReport;
use shards::metrics::{ApiCounts, Histogram, LoadTimes, TopicCounts};
use shards::report::{PartitionReport, QuorumReport, RemoteReport, ShardReport};

pub fn one<'a>(out: &mut Out<'_>, value: impl Into<Value<'a>>) {
    out(&[], value.into());
}

pub fn all(view: &View, out: &mut Out<'_>, of: fn(&TopicCounts) -> u64) {
    one(out, of(&view.all_topics));
}

pub fn each(view: &View, out: &mut Out<'_>, of: fn(&TopicCounts) -> u64) {
    view.topics.iter().for_each(|(name, counts)| out(&[name], of(counts).into()));
}

pub fn remote_all(view: &View, out: &mut Out<'_>, of: fn(&RemoteReport) -> u64) {
    one(out, view.partitions.iter().filter_map(|partition| partition.remote.as_ref()).map(of).sum::<u64>());
}

/// For each tiered topic, the sum over the partitions that this broker leads.
pub fn remote_each(view: &View, out: &mut Out<'_>, of: fn(&RemoteReport) -> u64) {
    let mut topics: BTreeMap<&str, u64> = BTreeMap::new();
    for partition in &view.partitions {
        if let Some(remote) = &partition.remote {
            *topics.entry(&partition.topic).or_default() += of(remote);
        }
    }
    topics.into_iter().for_each(|(name, sum)| out(&[name], sum.into()));
}

/// For each tiered partition that this broker leads, a size as a percentage of its limit; 0 without a limit.
pub fn remote_percent(view: &View, out: &mut Out<'_>, of: fn(&PartitionReport, &RemoteReport) -> (u64, i64)) {
    for partition in &view.partitions {
        if let Some(remote) = &partition.remote {
            let (size, limit) = of(partition, remote);
            let percent = size.saturating_mul(100).checked_div(limit.max(0).unsigned_abs()).unwrap_or(0);
            out(&[&partition.topic, &partition.partition.to_string()], percent.into());
        }
    }
}

pub fn sum(view: &View, of: fn(&Core) -> u64) -> u64 {
    view.cores.iter().map(of).sum()
}

pub fn of_shards(view: &View, of: fn(&ShardReport) -> u64) -> u64 {
    view.cores.iter().filter_map(|core| core.report.shard.as_ref()).map(of).sum()
}

/// The maximum over all shards.
pub fn most(view: &View, of: fn(&ShardReport) -> u64) -> u64 {
    view.cores.iter().filter_map(|core| core.report.shard.as_ref()).map(of).max().unwrap_or(0)
}

/// For each log directory, sums `of(uncompacted bytes)` over its uncleanable partitions.
pub fn uncleanable(view: &View, out: &mut Out<'_>, of: fn(u64) -> u64) {
    for (dir_index, dir) in (0..).zip(&view.facts.log_dirs) {
        let there = view.partitions.iter().filter(|partition| partition.dir == dir_index);
        out(&[dir], there.filter_map(|partition| partition.uncleanable_bytes).map(of).sum::<u64>().into());
    }
}

pub fn cores(view: &View, out: &mut Out<'_>, of: fn(&Core) -> Value<'_>) {
    view.cores.iter().enumerate().for_each(|(number, core)| out(&[&number.to_string()], of(core)));
}

pub fn idle(view: &View) -> Value<'static> {
    let shards = view.shards();
    Value::Float(shards.iter().map(|core| core.idle).sum::<f64>() / shards.len().max(1) as f64)
}

pub fn raft_rate(view: &View, out: &mut Out<'_>, of: fn(RaftRates) -> f64) {
    out(&[], Value::Float(view.cores.last().map_or(0.0, |core| of(core.raft_rates))));
}

pub fn quorum_idle(view: &View, out: &mut Out<'_>) {
    out(&[], Value::Float(view.cores.last().map_or(1.0, |core| core.idle)));
}

/// As in Kafka, the metric appears once a replica has been throttled.
pub fn throttled(view: &View, out: &mut Out<'_>, total: fn(&ShardReport) -> u64, of: fn(&Rates) -> f64) {
    if of_shards(view, total) > 0 {
        rate(view, out, of);
    }
}

pub fn rate(view: &View, out: &mut Out<'_>, of: fn(&Rates) -> f64) {
    out(&[], rate_of(&view.cores, of));
}

/// The days that are left, for each TLS listener that has this time.
pub fn days_until(view: &View, out: &mut Out<'_>, of: fn(&TlsReport) -> Option<i64>) {
    for tls in &view.tls {
        if let Some(time_s) = of(tls) {
            out(&[&tls.listener], Value::Float((time_s - view.now_ms() / 1000) as f64 / 86_400.0));
        }
    }
}

/// One value for each role of the node. The quorum's core serves the controller.
pub fn authorizer(view: &View, out: &mut Out<'_>, of: fn(&[Core]) -> Value<'static>) {
    let Some((quorum, shards)) = view.cores.split_last() else { return };
    if quorum.report.authorizer.is_none() {
        return;
    }
    if shards.iter().any(|core| core.report.image.provenance.last.0 >= 0) {
        out(&["broker"], of(shards));
    }
    if view.facts.is_controller {
        out(&["controller"], of(std::slice::from_ref(quorum)));
    }
}

pub fn rate_of(cores: &[Core], of: fn(&Rates) -> f64) -> Value<'static> {
    Value::Float(cores.iter().map(|core| of(&core.rates)).sum())
}

pub fn mean_load(view: &View, out: &mut Out<'_>, of: fn(&ShardReport) -> LoadTimes) {
    let loads = view.cores.iter().filter_map(|core| core.report.shard.as_ref()).map(of);
    let (count, ms) = loads.fold((0, 0), |(count, ms), load| (count + load.count, ms + load.ms_sum));
    out(&[], Value::Float(ms as f64 / count.max(1) as f64));
}

pub fn partitions(view: &View, out: &mut Out<'_>, of: fn(&PartitionReport) -> Value<'_>) {
    for partition in view.partitions.iter().filter(|partition| !partition.is_offline) {
        out(&[&partition.topic, &partition.partition.to_string()], of(partition));
    }
}

pub fn count(view: &View, is_one: fn(&PartitionReport) -> bool) -> u64 {
    view.partitions.iter().filter(|partition| is_one(partition)).count() as u64
}

pub fn is_under_replicated(partition: &PartitionReport) -> bool {
    partition.is_led && partition.isr < partition.replicas
}

pub fn is_under_min_isr(partition: &PartitionReport) -> bool {
    partition.is_led && partition.isr < partition.min_isr
}

pub fn is_at_min_isr(partition: &PartitionReport) -> bool {
    partition.is_led && partition.isr == partition.min_isr
}

pub fn quorum(view: &View, out: &mut Out<'_>, of: fn(&QuorumReport) -> Value<'_>) {
    let reports = view.cores.iter().filter_map(|core| core.report.quorum.as_ref());
    reports.for_each(|report| out(&[], of(report)));
}

pub fn leader(quorum: &QuorumReport) -> Value<'static> {
    Value::Int(quorum.leader.map_or(-1, |leader| leader.0.into()))
}

pub fn one_level(level: i16) -> Value<'static> {
    Value::Int(level.into())
}

/// Converts `group.version` to `groupVersion`.
pub fn camel_case(feature: &str) -> String {
    let mut words = feature.split('.');
    let first = words.next().unwrap_or_default().to_owned();
    words.fold(first, |name, word| {
        let (head, rest) = word.split_at(word.len().min(1));
        name + &head.to_ascii_uppercase() + rest
    })
}

pub fn groups(view: &View, kind: &str, state: &str) -> u64 {
    let wanted =
        view.groups.iter().filter(|row| row.kind == kind && (state.is_empty() || row.state == state));
    wanted.map(|row| row.count).sum()
}

pub fn states(view: &View, out: &mut Out<'_>, kind: &str, states: &[&str]) {
    states.iter().for_each(|state| out(&[state], groups(view, kind, state).into()));
}

/// Kafka has the histograms of every API from the start, and JMX clients seldom list the beans again. These
/// are the ones that dashboards query.
const COMMON_APIS: &str = "ApiVersions Fetch FindCoordinator Heartbeat JoinGroup LeaveGroup ListOffsets \
    Metadata OffsetCommit OffsetFetch Produce SyncGroup ConsumerGroupHeartbeat InitProducerId EndTxn";

/// Visits each API's counters. As in Kafka, a Fetch also counts as FetchConsumer or FetchFollower.
pub fn apis(view: &View, mut see: impl FnMut(&str, &ApiCounts)) {
    let unused = ApiCounts::default();
    let mut all: BTreeMap<&str, &ApiCounts> = COMMON_APIS.split(' ').map(|name| (name, &unused)).collect();
    all.extend(view.apis.iter().map(|(name, api)| (*name, api)));
    for (name, api) in all {
        see(name, api);
        if name == "Fetch" {
            let mut followers = ApiCounts::default();
            view.cores.iter().for_each(|core| followers.add(&core.report.follower_fetches));
            see("FetchConsumer", &api.without(&followers));
            see("FetchFollower", &followers);
        }
    }
}

pub fn requests(view: &View, out: &mut Out<'_>) {
    apis(view, |name, api| {
        for (version, count) in api.requests.iter().enumerate().filter(|(_, count)| **count > 0) {
            out(&[name, &version.to_string()], (*count).into());
        }
    });
}

pub fn errors(view: &View, out: &mut Out<'_>) {
    for (name, api) in &view.apis {
        if api.successes > 0 {
            out(&[name, "NONE"], api.successes.into());
        }
        api.errors.iter().for_each(|(code, count)| out(&[name, code.name()], (*count).into()));
    }
}

pub fn times(view: &View, out: &mut Out<'_>, of: fn(&ApiCounts) -> Histogram, unit: f64) {
    apis(view, |name, api| out(&[name], Value::Histogram(&of(api), unit)));
}

/// Pending requests, the equivalent of Kafka's purgatories.
pub fn delayed(view: &View, out: &mut Out<'_>) {
    for name in ["DeleteRecords", "Fetch", "Produce", "ShareFetch"] {
        out(&[name], view.apis.get(name).map_or(0, ApiCounts::pending).into());
    }
    out(&["RemoteFetch"], of_shards(view, |shard| shard.remote_reads.pending_fetches).into());
    out(&["RemoteListOffsets"], of_shards(view, |shard| shard.remote_reads.pending_searches).into());
}

pub fn traffic(view: &View, out: &mut Out<'_>, of: fn(&shards::Traffic) -> u64) {
    for (number, core) in view.cores.iter().enumerate() {
        for (listener, traffic) in view.listeners.iter().zip(&core.traffic) {
            out(&[listener, &number.to_string()], of(traffic).into());
        }
    }
}

pub fn authentications(
    view: &View,
    out: &mut Out<'_>,
    of: fn(&shards::metrics::AuthenticationCounts) -> u64,
) {
    for (number, core) in view.cores.iter().enumerate() {
        // A series that began at 1 would hide the first failed login from an alert on its increase.
        for (index, listener) in view.listeners.iter().enumerate() {
            out(
                &[listener, &number.to_string()],
                core.report.authentications.get(index).map_or(0, of).into(),
            );
        }
    }
}

pub fn calls(view: &View, out: &mut Out<'_>) {
    for (number, core) in view.cores.iter().enumerate() {
        let calls = core.loop_.calls;
        for (name, count) in [
            ("recv", calls.recv),
            ("send", calls.send),
            ("sendfile", calls.sendfile),
            ("pwritev", calls.pwritev),
            ("enter", calls.enter),
            ("file", calls.file_ops),
            ("wake", calls.wake),
            ("other", calls.other),
        ] {
            out(&[&number.to_string(), name], count.into());
        }
    }
}
