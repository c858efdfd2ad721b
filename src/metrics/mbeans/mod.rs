//! The metrics as MBeans: the attributes that each kind of metric has, and a snapshot of all beans.
//!
//! Jolokia reads single metrics from a view. The JMX port and the exporter's rules read a [`Snapshot`], whose
//! values have the Java classes that they have in Kafka.

mod classes;
pub mod filter;

use crate::metrics::bean::{self, KeyOrder};
use crate::metrics::history::{Baseline, History, QUANTILES, count_of};
use crate::metrics::table::TABLE;
use crate::view::View;
use crate::view::metric::{Kind, Metric, Presence, Value, parts_of};
use filter::Filter;
use std::borrow::Cow;
use std::collections::HashMap;
use std::time::Duration;

/// Each rate's window in minutes, and its attribute.
const RATES: [(u64, &str); 3] = [(1, "OneMinuteRate"), (5, "FiveMinuteRate"), (15, "FifteenMinuteRate")];

/// All beans at one time.
pub struct Snapshot {
    pub beans: Vec<MBean>,
    /// Indexes of `beans`, by canonical name.
    indexes: HashMap<String, usize>,
}

pub struct MBean {
    /// With the keys in the order in which Kafka registers them.
    pub name: String,
    pub attributes: Vec<Attribute>,
}

pub struct Attribute {
    pub name: &'static str,
    pub description: &'static str,
    pub value: Datum,
}

/// The value of an attribute, by its Java class.
#[derive(Clone, PartialEq, Debug)]
pub enum Datum {
    Byte(i8),
    Short(i16),
    Int(i32),
    Long(i64),
    Double(f64),
    Text(Cow<'static, str>),
    TimeUnit(&'static str),
    /// A `MemoryUsage` as composite data, from the bytes in use.
    Usage(u64),
}

/// The names and values of one series.
pub type Attributes = Vec<(&'static str, Datum)>;

impl Snapshot {
    #[cfg(test)]
    pub fn new(beans: Vec<MBean>) -> Self {
        let names = beans.iter().map(|bean| bean::reordered(&bean.name, KeyOrder::Canonical));
        Self { indexes: names.zip(0..).collect(), beans }
    }

    /// Yields after each metric, so that liveness probes run in between.
    pub async fn take(view: &View, history: &History, filter: &Filter) -> Self {
        let mut snapshot = Self { beans: Vec::new(), indexes: HashMap::new() };
        for metric in TABLE.iter() {
            let class = classes::of(metric);
            let description = classes::description(metric);
            let is_wanted = |domain: &str, keys: &[(&str, &str)]| filter.allows(domain, keys);
            read(metric, view, history, is_wanted, &mut |domain, keys, attributes| {
                let attributes = attributes.into_iter().map(|(name, value)| Attribute {
                    name,
                    description,
                    value: class.map_or(value.clone(), |class| class.cast(value)),
                });
                snapshot.entry(domain, keys).attributes.extend(attributes);
            });
            tokio::task::yield_now().await;
        }
        snapshot
    }

    /// The bean with this name, in whatever order its keys are.
    pub fn find(&self, name: &str) -> Option<&MBean> {
        self.indexes.get(&bean::reordered(name, KeyOrder::Canonical)).map(|index| &self.beans[*index])
    }

    fn entry(&mut self, domain: &str, keys: &[(&str, &str)]) -> &mut MBean {
        let next = self.beans.len();
        let index = *self.indexes.entry(bean::name(domain, keys, KeyOrder::Canonical)).or_insert(next);
        if index == next {
            let name = bean::name(domain, keys, KeyOrder::Given);
            self.beans.push(MBean { name, attributes: Vec::new() });
        }
        &mut self.beans[index]
    }
}

impl MBean {
    pub fn domain(&self) -> &str {
        self.name.split_once(':').map_or("", |(domain, _)| domain)
    }

    /// The values keep their quotes.
    pub fn keys(&self) -> Vec<(&str, &str)> {
        bean::parse(&self.name).1
    }

    pub fn attribute(&self, name: &str) -> Option<&Datum> {
        self.attributes.iter().find(|attribute| attribute.name == name).map(|attribute| &attribute.value)
    }
}

impl Datum {
    /// The items of [`Datum::Usage`], in alphabetical order.
    pub fn usage_items(used: u64) -> [(&'static str, i64); 4] {
        let used = i64::try_from(used).unwrap_or(i64::MAX);
        [("committed", used), ("init", 0), ("max", -1), ("used", used)]
    }
}

/// Emits the domain, the unquoted keys and the attributes of each wanted bean of a metric. All numbers are
/// [`Datum::Long`] or [`Datum::Double`].
pub fn read(
    metric: &Metric,
    view: &View,
    history: &History,
    is_wanted: impl Fn(&str, &[(&str, &str)]) -> bool,
    out: &mut impl FnMut(&str, &[(&str, &str)], Attributes),
) {
    if !metric.has_beans(view) {
        return;
    }
    let window = history.window_of(metric, view);
    let is_meter = matches!(metric.kind, Kind::Meter(_) | Kind::Timer(_));
    let rates = RATES.iter().filter(|_| is_meter).map(|(minutes, name)| {
        (*name, history.counts_before(metric, view, Duration::from_secs(60 * minutes)))
    });
    let rates: Vec<(&str, Baseline)> = rates.collect();
    metric.values(view, &mut |stars, value| {
        if metric.presence == Presence::OnceUsed && count_of(value) == 0 {
            return;
        }
        let (domain, keys) = parts_of(metric.bean);
        let mut stars_left = stars.iter().copied();
        let keys: Vec<(&str, &str)> = keys
            .map(|(key, value)| (key, if value == "*" { stars_left.next().unwrap_or("") } else { value }))
            .filter(|(_, value)| !value.is_empty() || !metric.omits_empty_keys())
            .collect();
        if !is_wanted(domain, &keys) {
            return;
        }
        let mut attributes = Attributes::new();
        let count = count_of(value);
        if let Kind::Meter(event) | Kind::Timer(event) = metric.kind {
            let recent = rates.iter().map(|(name, before)| (*name, before.rate(stars, count, view.at)));
            let mean = count as f64 / view.uptime().as_secs_f64().max(1e-3);
            attributes.extend(recent.chain([("MeanRate", mean)]).map(|(name, it)| (name, Datum::Double(it))));
            attributes.extend(meter(count, event, "SECONDS"));
        }
        match (metric.kind, value) {
            (Kind::Meter(_), _) | (_, Value::Buckets(_)) => {}
            (Kind::Ratio, Value::Float(part)) => {
                let names = ["MeanRate"].into_iter().chain(RATES.map(|(_, name)| name));
                attributes.extend(names.map(|name| (name, Datum::Double(part))));
                attributes.extend(meter(idle_ns(metric, view), "percent", "NANOSECONDS"));
            }
            (kind, Value::Histogram(all, scale)) => {
                let recent = window.as_ref().map_or_else(|| all.clone(), |window| window.new_in(stars, all));
                let (mean, deviation) = recent.mean_and_deviation();
                let parts = QUANTILES.map(|(part, name, _)| (name, part)).into_iter();
                let parts = parts.chain([("Min", 0.0), ("Max", 1.0)]);
                let values = parts.map(|(name, part)| (name, recent.quantile(part)));
                let values = values.chain([("Mean", mean), ("StdDev", deviation)]);
                attributes.extend(values.map(|(name, value)| (name, Datum::Double(value * scale))));
                attributes.push(match kind {
                    Kind::Timer(_) => ("LatencyUnit", Datum::TimeUnit("MILLISECONDS")),
                    _ => ("Count", Datum::Long(count)),
                });
            }
            (_, Value::Int(number) | Value::Scaled(number, _)) => {
                attributes.push((metric.attribute, Datum::Long(number)));
            }
            (_, Value::Float(number)) => attributes.push((metric.attribute, Datum::Double(number))),
            (_, Value::Word(word)) => {
                attributes.push((metric.attribute, Datum::Text(word.to_owned().into())))
            }
            (_, Value::Usage(used)) => attributes.push((metric.attribute, Datum::Usage(used))),
        }
        out(domain, &keys, attributes);
    });
}

fn meter(count: i64, event: &'static str, unit: &'static str) -> [(&'static str, Datum); 3] {
    [
        ("Count", Datum::Long(count)),
        ("EventType", Datum::Text(event.into())),
        ("RateUnit", Datum::TimeUnit(unit)),
    ]
}

/// Kafka's idle ratios are meters of the nanoseconds for which a mean thread of the pool was idle.
fn idle_ns(metric: &Metric, view: &View) -> i64 {
    let shards = view.shards();
    let cores = if metric.bean.contains("name=Controller") { &view.cores[shards.len()..] } else { shards };
    let busy = cores.iter().map(|core| core.busy).sum::<Duration>() / cores.len().max(1) as u32;
    i64::try_from(view.uptime().saturating_sub(busy).as_nanos()).unwrap_or(i64::MAX)
}
