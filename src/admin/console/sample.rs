//! One point of the console's plots: a node's rates and latencies between two readings of its counters.

use super::readings::{Counters, Interval, round};
use serde_json::{Value, json};
use shards::metrics::{Histogram, TIME_NS};

#[derive(Clone, Copy, Default)]
pub struct Sample {
    /// The end of the interval, in milliseconds since 1970.
    pub time_ms: i64,
    pub interval_ms: i64,
    bytes_in: f64,
    bytes_out: f64,
    records_in: f64,
    produces: f64,
    fetches: f64,
    produce: Latency,
    fetch: Latency,
    mean_load: f64,
    busiest_load: f64,
}

/// The p50, p99, p99.9 and maximum in milliseconds; `None` if no request completed.
#[derive(Clone, Copy, Default)]
pub struct Latency(Option<[f64; 4]>);

impl Sample {
    pub fn of(interval: &Interval<Counters>) -> Self {
        let mut produces = Histogram::default();
        let mut fetches = Histogram::default();
        for (before, after) in interval.shards() {
            produces.add(&after.produce_times.since(&before.produce_times));
            fetches.add(&after.fetch_times.since(&before.fetch_times));
        }
        let new = interval.after.total().since(interval.before.total());
        let loads = interval.shard_loads();
        Self {
            time_ms: interval.time_ms,
            interval_ms: interval.length.as_millis() as i64,
            bytes_in: interval.per_second(new.bytes_in),
            bytes_out: interval.per_second(new.bytes_out),
            records_in: interval.per_second(new.records_in),
            produces: interval.per_second(produces.count()),
            fetches: interval.per_second(fetches.count()),
            produce: Latency::of(&produces),
            fetch: Latency::of(&fetches),
            mean_load: round(loads.iter().sum::<f64>() / loads.len().max(1) as f64, 3),
            busiest_load: loads.into_iter().fold(0.0, f64::max),
        }
    }

    /// The `Point` of `tools/console/web/types/node.d.ts`.
    pub fn to_json(self) -> Value {
        json!({
            "time": self.time_ms,
            "intervalMs": self.interval_ms,
            "bytesIn": self.bytes_in,
            "bytesOut": self.bytes_out,
            "recordsIn": self.records_in,
            "produces": self.produces,
            "fetches": self.fetches,
            "produce": self.produce.to_json(),
            "fetch": self.fetch.to_json(),
            "load": {"mean": self.mean_load, "busiest": self.busiest_load},
        })
    }
}

impl Latency {
    pub fn of(times: &Histogram) -> Self {
        let ms = |part| round(times.quantile(part) * TIME_NS as f64 / 1e6, 3);
        Self((times.count() > 0).then(|| [0.5, 0.99, 0.999, 1.0].map(ms)))
    }

    pub fn to_json(self) -> Value {
        let [p50, p99, p999, max] = self.0.map_or([None; 4], |all| all.map(Some));
        json!({"p50": p50, "p99": p99, "p999": p999, "max": max})
    }
}
