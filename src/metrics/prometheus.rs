//! Renders the node's metrics and client telemetry in Prometheus's text format.
//!
//! A histogram of Kafka's becomes a summary: quantiles over the last minutes, if there is an earlier view,
//! and a total count. Version 1 of the JMX exporter renamed the count, so it has both names here.
//!
//! Invariant: all series of a name are contiguous, after its `# HELP` and `# TYPE` lines.

use crate::metrics::history::{History, QUANTILES};
use crate::metrics::table::TABLE;
use crate::metrics::{clients, names};
use crate::view::View;
use crate::view::metric::{Kind, Metric, Value};
use shards::metrics::Delays;
use std::collections::HashMap;
use std::fmt::Write;

pub const CONTENT_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";

const COUNT_HELP: &str = "Number of observations of the summary with the same name.";

/// All series of one name.
pub struct Family {
    pub name: String,
    kind: &'static str,
    help: &'static str,
    /// One line per series.
    pub series: String,
}

/// Renders the body of `/metrics`.
pub fn text(view: &View, history: &History) -> String {
    let mut families = Families::default();
    TABLE.iter().filter(|it| !it.is_bean_only).for_each(|metric| write(metric, view, history, &mut families));
    clients::write(&view.clients, &mut families);
    families.text()
}

/// Adds a metric's series under the JMX exporter's names.
pub fn write(metric: &Metric, view: &View, history: &History, families: &mut Families) {
    let names = names::of(metric);
    let labels = names::labels(metric);
    let totals = names.first().filter(|_| metric.is_histogram()).map(|name| format!("{name}_count_total"));
    let totals = totals.map(|name| families.index(name, "counter", COUNT_HELP));
    let indexes: Vec<usize> =
        names.into_iter().map(|name| families.index(name, kind_of(metric), metric.help)).collect();
    let window = history.window_of(metric, view);
    metric.values(view, &mut |keys, value| {
        let label_text = labels_of(metric, &labels, keys);
        for &index in &indexes {
            let Family { name, series, .. } = &mut families.list[index];
            match value {
                Value::Histogram(spread, unit) => {
                    let new =
                        window.as_ref().map_or_else(|| spread.clone(), |window| window.new_in(keys, spread));
                    for (part, _, quantile) in QUANTILES {
                        let mut label_text = label_text.clone();
                        label(&mut label_text, "quantile", quantile);
                        line(series, name, "", &label_text, new.quantile(part) * unit);
                    }
                    let count = spread.count() as f64;
                    line(series, name, "_count", &label_text, count);
                    if let Some(totals) = totals {
                        let Family { name, series, .. } = &mut families.list[totals];
                        line(series, name, "", &label_text, count);
                    }
                }
                Value::Buckets(delays) => histogram(series, name, &label_text, delays),
                Value::Word(word) if metric.kind == Kind::Attribute => {
                    let mut label_text = label_text.clone();
                    label(&mut label_text, &metric.attribute.replace('-', "_"), word);
                    line(series, name, "", &label_text, 1.0);
                }
                // The JMX exporter omits other string values.
                Value::Word(_) => {}
                Value::Int(number) => line(series, name, "", &label_text, number as f64),
                Value::Usage(bytes) => line(series, name, "", &label_text, bytes as f64),
                Value::Scaled(number, unit) => line(series, name, "", &label_text, number as f64 / unit),
                Value::Float(number) => line(series, name, "", &label_text, number),
            }
        }
    });
}

/// The label list of one series, from the names and values of its bean's wildcards.
pub fn labels_of(metric: &Metric, names: &[String], keys: &[&str]) -> String {
    let mut label_text = String::new();
    let all = names.iter().map(String::as_str).zip(keys.iter().copied()).chain(metric.label);
    all.for_each(|(name, value)| label(&mut label_text, name, value));
    label_text
}

#[derive(Default)]
pub struct Families {
    list: Vec<Family>,
    indexes: HashMap<String, usize>,
}

impl Families {
    /// Returns the index of a family, and creates the family if needed.
    fn index(&mut self, name: String, kind: &'static str, help: &'static str) -> usize {
        let next = self.list.len();
        let index = *self.indexes.entry(name.clone()).or_insert(next);
        if index == next {
            self.list.push(Family { name, kind, help, series: String::new() });
        }
        index
    }

    /// Returns a family, and creates it with this type if needed.
    pub fn at(&mut self, name: String, kind: &'static str, help: &'static str) -> &mut Family {
        let index = self.index(name, kind, help);
        &mut self.list[index]
    }

    pub fn text(self) -> String {
        let size = |family: &Family| family.series.len() + 2 * family.name.len() + family.help.len() + 32;
        let mut text = String::with_capacity(self.list.iter().map(size).sum());
        for Family { name, kind, help, series } in self.list.iter().filter(|family| !family.series.is_empty())
        {
            let _ = writeln!(text, "# HELP {name} {help}\n# TYPE {name} {kind}");
            text.push_str(series);
        }
        text
    }
}

/// The Prometheus type of a metric.
pub fn kind_of(metric: &Metric) -> &'static str {
    match metric.kind {
        Kind::Meter(_) | Kind::Total => "counter",
        Kind::Histogram | Kind::Timer(_) => "summary",
        Kind::Buckets => "histogram",
        Kind::Ratio | Kind::Gauge | Kind::Attribute => "gauge",
    }
}

/// Appends a label to a label list.
pub fn label(label_text: &mut String, name: &str, value: &str) {
    if !label_text.is_empty() {
        label_text.push(',');
    }
    let _ = write!(label_text, "{name}=\"");
    for c in value.chars() {
        match c {
            '\\' => label_text.push_str("\\\\"),
            '"' => label_text.push_str("\\\""),
            '\n' => label_text.push_str("\\n"),
            c => label_text.push(c),
        }
    }
    label_text.push('"');
}

/// Appends the lines of a histogram in seconds.
pub fn histogram(series: &mut String, name: &str, labels: &str, delays: &Delays) {
    let bounded =
        delays.within_bounds().map(|(bound_ms, count)| ((bound_ms as f64 / 1e3).to_string(), count));
    for (bound, count) in bounded.chain([("+Inf".to_owned(), delays.count())]) {
        let mut labels = labels.to_owned();
        label(&mut labels, "le", &bound);
        line(series, name, "_bucket", &labels, count as f64);
    }
    line(series, name, "_sum", labels, delays.sum_s());
    line(series, name, "_count", labels, delays.count() as f64);
}

/// Appends a sample line.
pub fn line(series: &mut String, name: &str, suffix: &str, labels: &str, value: f64) {
    let _ = match labels {
        "" => writeln!(series, "{name}{suffix} {value}"),
        labels => writeln!(series, "{name}{suffix}{{{labels}}} {value}"),
    };
}
