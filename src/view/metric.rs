//! Defines a metric: its MBean name, its kind, and how its values are read from a view of the node.
//!
//! One definition covers a bean per topic, listener and so on: label values replace the `*` wildcards in its
//! name, in order. `names` derives the Prometheus names, and `jolokia` the JMX attributes.

use crate::view::{Parts, View};
use shards::metrics::{Delays, Histogram, TIME_NS};

#[derive(Clone)]
pub struct Metric {
    /// Kafka's MBean name, with `*` for each label value.
    pub bean: &'static str,
    /// The bean attribute that holds the value, unless the kind implies it.
    pub attribute: &'static str,
    pub kind: Kind,
    /// One line of plain text.
    pub help: &'static str,
    /// The optional parts of the view that this metric needs.
    pub parts: Parts,
    /// The Prometheus names, if they cannot be derived from the bean's name.
    pub names: &'static [&'static str],
    /// An extra Prometheus label that is not a wildcard of the bean.
    pub label: Option<(&'static str, &'static str)>,
    /// Only JMX and Jolokia have it.
    pub is_bean_only: bool,
    pub presence: Presence,
    fill: Fill,
}

/// When a metric has MBeans. It does not affect `/metrics`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Presence {
    Always,
    /// Each bean exists from its first event on.
    OnceUsed,
    WithTieredStorage,
}

/// Kafka's MBeans that a controller without the broker role has too, by the start of their names.
const OF_CONTROLLERS: [&str; 15] = [
    "kafka.controller:",
    "kafka.network:",
    "kafka.log:type=LogFlushStats,",
    "kafka.server:type=app-info",
    "kafka.server:type=BrokerTopicMetrics,",
    "kafka.server:type=ControllerServer,",
    "kafka.server:type=Fetch,",
    "kafka.server:type=KafkaRequestHandlerPool,",
    "kafka.server:type=MetadataLoader,",
    "kafka.server:type=plugins,",
    "kafka.server:type=Produce,",
    "kafka.server:type=raft-",
    "kafka.server:type=Request,",
    "kafka.server:type=SnapshotEmitter,",
    "kafka.server:type=socket-server-metrics,",
];

/// Emits each value of a metric with its label values.
pub type Fill = fn(&View, &mut Out<'_>);
/// Receives the label values and the value of one series.
pub type Out<'a> = dyn FnMut(&[&str], Value<'_>) + 'a;

/// Determines a metric's JMX attributes and Prometheus type.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Kind {
    /// An event counter with rates, and its event type.
    Meter(&'static str),
    Histogram,
    /// A meter and a histogram of durations.
    Timer(&'static str),
    /// A histogram of Prometheus's own kind, which can be summed over nodes. It has no MBean.
    Buckets,
    /// A fraction from 0 to 1, which Kafka exposes as a meter.
    Ratio,
    Gauge,
    /// A counter attribute of a bean that has several attributes.
    Total,
    /// A gauge attribute of a bean that has several attributes.
    Attribute,
}

#[derive(Clone, Copy, Debug)]
pub enum Value<'a> {
    Int(i64),
    Float(f64),
    /// An integer for JMX, and the divisor that converts it for Prometheus.
    Scaled(i64, f64),
    /// Bytes, exposed as the JVM's `MemoryUsage`.
    Usage(u64),
    /// A string. Prometheus gets it as a label of a series with the value 1.
    Word(&'a str),
    /// A histogram, and the factor that converts its samples to the metric's unit.
    Histogram(&'a Histogram, f64),
    Buckets(&'a Delays),
}

impl From<u64> for Value<'_> {
    fn from(count: u64) -> Self {
        Self::Int(i64::try_from(count).unwrap_or(i64::MAX))
    }
}

impl From<usize> for Value<'_> {
    fn from(count: usize) -> Self {
        (count as u64).into()
    }
}

impl From<bool> for Value<'_> {
    fn from(holds: bool) -> Self {
        Self::Int(i64::from(holds))
    }
}

/// Converts microseconds to milliseconds.
pub const MICROSECONDS: f64 = 0.001;
/// Converts the shards' time unit to milliseconds.
pub const CORE_TIME: f64 = TIME_NS as f64 / 1e6;

const PLAIN: Parts =
    Parts { topics: false, partitions: false, groups: false, clients: false, lag: false, quotas: false };

impl Metric {
    const fn new(bean: &'static str, attribute: &'static str, kind: Kind, fill: Fill) -> Self {
        Self {
            bean,
            attribute,
            kind,
            help: "",
            parts: PLAIN,
            names: &[],
            label: None,
            is_bean_only: false,
            presence: Presence::Always,
            fill,
        }
    }

    /// Emits every value. Only controllers emit controller metrics, or sums over a cluster would grow with
    /// each broker. Topics have no series of tiered storage while that is off.
    pub fn values(&self, view: &View, out: &mut Out<'_>) {
        let is_off =
            view.remote_store.is_none() && self.bean.ends_with("topic=*") && self.bean.contains("Remote");
        if !is_off && (view.facts.is_controller || !self.bean.starts_with("kafka.controller:")) {
            (self.fill)(view, out);
        }
    }

    /// Whether Kafka has this metric's MBeans on such a node.
    pub fn has_beans(&self, view: &View) -> bool {
        let is_of_role = view.facts.is_broker
            || !self.bean.starts_with("kafka.")
            || OF_CONTROLLERS.iter().any(|start| self.bean.starts_with(start));
        is_of_role
            && self.kind != Kind::Buckets
            && (self.presence != Presence::WithTieredStorage || view.remote_store.is_some())
    }

    pub fn is_histogram(&self) -> bool {
        matches!(self.kind, Kind::Histogram | Kind::Timer(_))
    }

    /// Needs the per-topic counters.
    pub const fn of_topics(mut self) -> Self {
        self.parts.topics = true;
        self
    }

    /// Needs the partition reports.
    pub const fn of_partitions(mut self) -> Self {
        self.parts.partitions = true;
        self
    }

    /// Needs the group counts.
    pub const fn of_groups(mut self) -> Self {
        self.parts.groups = true;
        self
    }

    /// Needs the reports of connections.
    pub const fn of_clients(mut self) -> Self {
        self.parts.clients = true;
        self
    }

    /// Leaves the metric out of `/metrics`, which has the same value under another name.
    pub const fn bean_only(mut self) -> Self {
        self.is_bean_only = true;
        self
    }

    /// Leaves a meter's MBeans out until their first event, as Kafka does.
    pub const fn once_used(mut self) -> Self {
        self.presence = Presence::OnceUsed;
        self
    }

    /// Leaves the MBeans out while tiered storage is off.
    pub const fn with_tiered_storage(mut self) -> Self {
        self.presence = Presence::WithTieredStorage;
        self
    }

    /// Needs the lag of groups.
    pub const fn of_lag(mut self) -> Self {
        self.parts.lag = true;
        self
    }

    /// Needs the use of client quotas.
    pub const fn of_quotas(mut self) -> Self {
        self.parts.quotas = true;
        self
    }

    /// Whether a bean lacks the keys whose values are empty, as Kafka's beans of quotas do.
    pub fn omits_empty_keys(&self) -> bool {
        self.parts.quotas
    }

    /// Sets the help text from a doc comment.
    pub const fn described(mut self, help: &'static str) -> Self {
        self.help = help.trim_ascii();
        self
    }

    /// Overrides the Prometheus names.
    pub const fn named(mut self, names: &'static [&'static str]) -> Self {
        self.names = names;
        self
    }

    /// Adds a constant Prometheus label.
    pub const fn labelled(mut self, name: &'static str, value: &'static str) -> Self {
        self.label = Some((name, value));
        self
    }
}

pub const fn meter(bean: &'static str, unit: &'static str, fill: Fill) -> Metric {
    Metric::new(bean, "Count", Kind::Meter(unit), fill)
}

pub const fn histogram(bean: &'static str, fill: Fill) -> Metric {
    Metric::new(bean, "Count", Kind::Histogram, fill)
}

pub const fn timer(bean: &'static str, unit: &'static str, fill: Fill) -> Metric {
    Metric::new(bean, "Count", Kind::Timer(unit), fill)
}

/// The wildcards of `bean` name its labels.
pub const fn buckets(bean: &'static str, fill: Fill) -> Metric {
    Metric::new(bean, "", Kind::Buckets, fill)
}

pub const fn ratio(bean: &'static str, fill: Fill) -> Metric {
    Metric::new(bean, "MeanRate", Kind::Ratio, fill)
}

pub const fn gauge(bean: &'static str, fill: Fill) -> Metric {
    Metric::new(bean, "Value", Kind::Gauge, fill)
}

/// A gauge attribute of a bean that has several attributes.
pub const fn attribute(bean: &'static str, attribute: &'static str, fill: Fill) -> Metric {
    Metric::new(bean, attribute, Kind::Attribute, fill)
}

/// A counter attribute.
pub const fn total(bean: &'static str, attribute: &'static str, fill: Fill) -> Metric {
    Metric::new(bean, attribute, Kind::Total, fill)
}

/// The domain of a bean, and its keys with their values or wildcards.
pub fn parts_of(bean: &str) -> (&str, impl Iterator<Item = (&str, &str)> + Clone) {
    let (domain, keys) = bean.split_once(':').unwrap_or((bean, ""));
    (domain, keys.split(',').map(|key| key.split_once('=').unwrap_or((key, ""))))
}
