//! One point of the console's plots: a node's rates and latencies between two readings of its counters.

use super::readings::{Counters, Interval, round};
use console::api::node::{Latency, Load, Point};
use shards::metrics::{Histogram, TIME_NS};

pub fn point(interval: &Interval<Counters>) -> Point {
    let mut produces = Histogram::default();
    let mut fetches = Histogram::default();
    for (before, after) in interval.shards() {
        produces.add(&after.produce_times.since(&before.produce_times));
        fetches.add(&after.fetch_times.since(&before.fetch_times));
    }
    let new = interval.after.total().since(interval.before.total());
    let loads = interval.shard_loads();
    Point {
        time: interval.time_ms,
        interval_ms: interval.length.as_millis() as i64,
        bytes_in: interval.per_second(new.bytes_in),
        bytes_out: interval.per_second(new.bytes_out),
        records_in: interval.per_second(new.records_in),
        produces: interval.per_second(produces.count()),
        fetches: interval.per_second(fetches.count()),
        produce: latency(&produces),
        fetch: latency(&fetches),
        load: Load {
            mean: round(loads.iter().sum::<f64>() / loads.len().max(1) as f64, 3),
            busiest: loads.into_iter().fold(0.0, f64::max),
        },
    }
}

pub fn latency(times: &Histogram) -> Latency {
    let ms = |part| (times.count() > 0).then(|| round(times.quantile(part) * TIME_NS as f64 / 1e6, 3));
    Latency { p50: ms(0.5), p99: ms(0.99), p999: ms(0.999), max: ms(1.0) }
}
