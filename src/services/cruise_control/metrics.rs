//! Computes Cruise Control's metrics from two views of the node. Rates and times cover the interval between
//! them.
//!
//! Invariant: every broker metric is reported, if only as 0. Cruise Control drops a sample that lacks one.

use super::record::{Metric, Scope};
use crate::view::metric::{CORE_TIME, MICROSECONDS};
use crate::view::{Core, View};
use shards::metrics::{ApiCounts, Histogram, TopicCounts};
use shards::report::Stage;
use std::collections::BTreeSet;

const PARTITION_SIZE: u8 = 4;
const CPU: u8 = 5;
const REPLICATION_BYTES_IN: u8 = 6;
const REPLICATION_BYTES_OUT: u8 = 7;
/// The first of three ids, in the order of `requests`.
const REQUEST_RATE: u8 = 16;
const HANDLER_IDLE: u8 = 19;
const REQUEST_QUEUE_SIZE: u8 = 20;
const RESPONSE_QUEUE_SIZE: u8 = 21;
const FLUSH_RATE: u8 = 40;

/// The ids of a maximum, a mean, a median and a 99.9th percentile.
type TimeIds = [u8; 4];
const FLUSH_TIME: TimeIds = [41, 42, 61, 62];
/// This and the next two are the ids for Produce. Each further entry of `requests` adds 2.
const QUEUE_TIME: TimeIds = [22, 23, 43, 44];
const TOTAL_TIME: TimeIds = [28, 29, 49, 50];
const LOCAL_TIME: TimeIds = [34, 35, 55, 56];

struct TopicRate {
    broker_id: u8,
    topic_id: u8,
    count: fn(&TopicCounts) -> u64,
}

/// As in Kafka, replication is not counted by topic.
const TOPIC_RATES: [TopicRate; 5] = [
    TopicRate { broker_id: 0, topic_id: 2, count: |topic| topic.bytes_in },
    TopicRate { broker_id: 1, topic_id: 3, count: |topic| topic.bytes_out },
    TopicRate { broker_id: 8, topic_id: 13, count: |topic| topic.produces },
    TopicRate { broker_id: 9, topic_id: 14, count: |topic| topic.fetches },
    TopicRate { broker_id: 10, topic_id: 15, count: |topic| topic.messages_in },
];

struct Round<'a> {
    baseline: &'a View,
    view: &'a View,
    seconds: f64,
    metrics: Vec<Metric<'a>>,
}

/// `cpus` is the CPU time per second that counts as full use.
pub fn between<'a>(baseline: &'a View, view: &'a View, cpus: f64) -> Vec<Metric<'a>> {
    let seconds = view.at.duration_since(baseline.at).as_secs_f64().max(1e-3);
    let mut round = Round { baseline, view, seconds, metrics: Vec::new() };
    round.add_replicas();
    round.add_traffic();
    round.add_requests();
    round.add_flushes();
    round.add_utilization(cpus);
    round.metrics
}

impl Round<'_> {
    fn add_replicas(&mut self) {
        let mut topics = BTreeSet::new();
        for replica in self.view.partitions.iter().filter(|replica| !replica.is_offline) {
            topics.insert(&*replica.topic);
            let scope = Scope::Partition(&replica.topic, replica.partition);
            self.metrics.push(Metric { scope, id: PARTITION_SIZE, value: replica.size_bytes as f64 });
        }
        for topic in topics {
            for TopicRate { topic_id, count, .. } in TOPIC_RATES {
                let value = self.rate(|view| view.topics.get(topic).map_or(0, count));
                self.metrics.push(Metric { scope: Scope::Topic(topic), id: topic_id, value });
            }
        }
    }

    fn add_traffic(&mut self) {
        for TopicRate { broker_id, count, .. } in TOPIC_RATES {
            self.add(broker_id, self.rate(|view| count(&view.all_topics)));
        }
        self.add(REPLICATION_BYTES_IN, self.rate(|view| sum(view, |it| it.report.replication.bytes_in)));
        self.add(REPLICATION_BYTES_OUT, self.rate(|view| sum(view, |it| it.report.replication.bytes_out)));
    }

    fn add_requests(&mut self) {
        let count = |api: &ApiCounts| api.requests.iter().sum::<u64>();
        for (index, (before, now)) in (0..).zip(requests(self.baseline).iter().zip(&requests(self.view))) {
            self.add(REQUEST_RATE + index, count(now).saturating_sub(count(before)) as f64 / self.seconds);
            let ids = |of_produce: TimeIds| of_produce.map(|id| id + 2 * index);
            self.add_times(ids(TOTAL_TIME), &now.times.since(&before.times), CORE_TIME);
            for (of_produce, stage) in [(QUEUE_TIME, Stage::Queue), (LOCAL_TIME, Stage::Local)] {
                self.add_times(ids(of_produce), &now.stage(stage).since(&before.stage(stage)), CORE_TIME);
            }
        }
    }

    fn add_flushes(&mut self) {
        let mut flushes = Histogram::default();
        for (before, now) in self.baseline.cores.iter().zip(&self.view.cores) {
            flushes.add(&now.report.syncs.since(&before.report.syncs));
        }
        self.add(FLUSH_RATE, flushes.count() as f64 / self.seconds);
        self.add_times(FLUSH_TIME, &flushes, MICROSECONDS);
    }

    fn add_utilization(&mut self, cpus: f64) {
        let shards = self.view.shards();
        self.add(HANDLER_IDLE, shards.iter().map(|it| it.idle).sum::<f64>() / shards.len().max(1) as f64);
        self.add(REQUEST_QUEUE_SIZE, sum(self.view, |core| core.loop_.channel_backlog) as f64);
        self.add(RESPONSE_QUEUE_SIZE, 0.0);
        let busy = self.view.process.cpu.saturating_sub(self.baseline.process.cpu);
        self.add(CPU, (busy.as_secs_f64() / self.seconds / cpus).min(1.0));
    }

    fn add_times(&mut self, ids: TimeIds, times: &Histogram, unit_ms: f64) {
        let (mean, _) = times.mean_and_deviation();
        let values = [times.quantile(1.0), mean, times.quantile(0.5), times.quantile(0.999)];
        ids.into_iter().zip(values).for_each(|(id, value)| self.add(id, value * unit_ms));
    }

    fn add(&mut self, id: u8, value: f64) {
        self.metrics.push(Metric { scope: Scope::Broker, id, value });
    }

    /// 0 if the counter has gone back, as that of a recreated topic does.
    fn rate(&self, count: impl Fn(&View) -> u64) -> f64 {
        count(self.view).saturating_sub(count(self.baseline)) as f64 / self.seconds
    }
}

fn sum(view: &View, of: fn(&Core) -> u64) -> u64 {
    view.cores.iter().map(of).sum()
}

/// Produce, FetchConsumer and FetchFollower. Fetches of the metadata log are not the broker's load.
fn requests(view: &View) -> [ApiCounts; 3] {
    let [mut produces, mut fetches, mut followers] = <[ApiCounts; 3]>::default();
    for shard in view.shards() {
        followers.add(&shard.report.follower_fetches);
        for (key, api) in &shard.report.apis {
            match key {
                protocol::ApiKey::Produce => produces.add(api),
                protocol::ApiKey::Fetch => fetches.add(api),
                _ => {}
            }
        }
    }
    [produces, fetches.without(&followers), followers]
}
