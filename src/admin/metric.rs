//! What a metric is: a name among Kafka's MBeans, a kind, and how its values are found in a view of the node.
//!
//! One row of the table stands for as many beans as there are topics, listeners and so on: stars in the name stand for their values, in
//! the order in which the row gives them. How a bean is spelled for Prometheus is `names`' affair, what JMX shows of it `jolokia`'s.

use crate::admin::view::{Parts, View};
use shards::metrics::{Histogram, TIME_NS};

/// A row of the table.
pub struct Metric {
    /// Kafka's name for it, with stars for what varies.
    pub bean: &'static str,
    /// The attribute of the bean that has the value, where its kind does not say that.
    pub attribute: &'static str,
    pub kind: Kind,
    /// One line of plain text.
    pub help: &'static str,
    /// What of the node it is found in, beside what every core tells at once.
    pub parts: Parts,
    /// Its names for Prometheus, where they do not follow from the bean's.
    pub names: &'static [&'static str],
    /// A label of it there, which is no key of the bean.
    pub label: Option<(&'static str, &'static str)>,
    fill: Fill,
}

/// Hands every value on, with what stands for the stars.
pub type Fill = fn(&View, &mut Out<'_>);
/// Takes them.
pub type Out<'a> = dyn FnMut(&[&str], Value<'_>) + 'a;

/// What JMX shows of a metric, and what may be done with its value.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Kind {
    /// Counts what happens; also shown as a rate. In which unit.
    Meter(&'static str),
    /// How a value is distributed.
    Histogram,
    /// Both: how often something was done, and how long it took.
    Timer(&'static str),
    /// A part of 1, which Kafka keeps as a meter.
    Ratio,
    /// A value that goes up and down.
    Gauge,
    /// One attribute of a bean with several, which only rises.
    Total,
    /// Another one.
    Attribute,
}

/// One value.
#[derive(Clone, Copy, Debug)]
pub enum Value<'a> {
    /// A whole number.
    Int(i64),
    /// Any number.
    Float(f64),
    /// A whole number for JMX, and how many of it make one for Prometheus.
    Scaled(i64, f64),
    /// Bytes of memory, as the JVM tells of an area.
    Usage(u64),
    /// A word: for Prometheus a label of a series that is 1.
    Word(&'a str),
    /// A distribution, and what one of its units is in the unit of the metric.
    Spread(&'a Histogram, f64),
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

/// Microseconds, where a metric is in milliseconds.
pub const MICROSECONDS: f64 = 0.001;
/// The same of what cores reckon in.
pub const CORE_TIME: f64 = TIME_NS as f64 / 1e6;

const PLAIN: Parts = Parts { topics: false, partitions: false, groups: false, clients: false, lag: false };

impl Metric {
    const fn new(bean: &'static str, attribute: &'static str, kind: Kind, fill: Fill) -> Self {
        Self { bean, attribute, kind, help: "", parts: PLAIN, names: &[], label: None, fill }
    }

    /// Hands every value on. Only controllers have the controller's, or sums over a cluster would grow with each broker.
    pub fn values(&self, view: &View, out: &mut Out<'_>) {
        if view.facts.is_controller || !self.bean.starts_with("kafka.controller:") {
            (self.fill)(view, out);
        }
    }

    /// Whether its values are distributions.
    pub fn is_spread(&self) -> bool {
        matches!(self.kind, Kind::Histogram | Kind::Timer(_))
    }

    /// Is found in what is counted of topics.
    pub const fn of_topics(mut self) -> Self {
        self.parts.topics = true;
        self
    }

    /// Is found in how partitions stand.
    pub const fn of_partitions(mut self) -> Self {
        self.parts.partitions = true;
        self
    }

    /// Is found in how groups stand.
    pub const fn of_groups(mut self) -> Self {
        self.parts.groups = true;
        self
    }

    /// Needs the lag of groups.
    pub const fn of_lag(mut self) -> Self {
        self.parts.lag = true;
        self
    }

    /// Sets the help text from a doc comment.
    pub const fn described(mut self, help: &'static str) -> Self {
        self.help = help.trim_ascii();
        self
    }

    /// Has these names for Prometheus.
    pub const fn named(mut self, names: &'static [&'static str]) -> Self {
        self.names = names;
        self
    }

    /// Has this label there.
    pub const fn labelled(mut self, name: &'static str, value: &'static str) -> Self {
        self.label = Some((name, value));
        self
    }
}

/// Counts what happens, in this unit.
pub const fn meter(bean: &'static str, unit: &'static str, fill: Fill) -> Metric {
    Metric::new(bean, "Count", Kind::Meter(unit), fill)
}

/// How a value is distributed.
pub const fn histogram(bean: &'static str, fill: Fill) -> Metric {
    Metric::new(bean, "Count", Kind::Histogram, fill)
}

/// How often something was done, and how long it took.
pub const fn timer(bean: &'static str, unit: &'static str, fill: Fill) -> Metric {
    Metric::new(bean, "Count", Kind::Timer(unit), fill)
}

/// A part of 1, which Kafka keeps as a meter.
pub const fn ratio(bean: &'static str, fill: Fill) -> Metric {
    Metric::new(bean, "MeanRate", Kind::Ratio, fill)
}

/// A value that goes up and down.
pub const fn gauge(bean: &'static str, fill: Fill) -> Metric {
    Metric::new(bean, "Value", Kind::Gauge, fill)
}

/// An attribute that goes up and down, of a bean that has several.
pub const fn attribute(bean: &'static str, attribute: &'static str, fill: Fill) -> Metric {
    Metric::new(bean, attribute, Kind::Attribute, fill)
}

/// An attribute that only rises.
pub const fn total(bean: &'static str, attribute: &'static str, fill: Fill) -> Metric {
    Metric::new(bean, attribute, Kind::Total, fill)
}

/// The domain of a bean, and its keys with their values or stars.
pub fn parts_of(bean: &str) -> (&str, impl Iterator<Item = (&str, &str)> + Clone) {
    let (domain, keys) = bean.split_once(':').unwrap_or((bean, ""));
    (domain, keys.split(',').map(|key| key.split_once('=').unwrap_or((key, ""))))
}
