//! Renders the metrics with the names, types and allow list of Strimzi's metrics reporter.
//!
//! Corelog's own metrics keep their names. As in the reporter, the allow list does not apply to the metrics
//! of the process.

pub mod config;

use crate::log;
use crate::metrics::history::{History, QUANTILES};
use crate::metrics::names;
use crate::metrics::prometheus::{self, Families, Family, label, line};
use crate::metrics::table::TABLE;
use crate::view::metric::{Kind, Metric, Value, parts_of};
use crate::view::{Parts, View};
use metadata::config::Props;
use metadata::config::prometheus_reporter::{ALLOWLIST, Allowlist};
use protocol::BrokerId;
use std::collections::HashMap;
use std::time::Duration;

pub struct Reporter {
    static_allowlist: String,
    /// The allow list of the previous scrape, and the metrics that it selects.
    allowlist: String,
    allowed: Vec<&'static Metric>,
    /// Kafka's idle ratios are meters of nanoseconds. By bean: the count, and the uptime that it covers.
    idle_ns: HashMap<&'static str, (f64, Duration)>,
}

impl Reporter {
    pub fn new(props: &Props) -> Self {
        let allowlist = props.get(ALLOWLIST).map_or(".*", String::as_str).to_owned();
        let allowed = select(Allowlist::parse(&allowlist).ok().as_ref());
        Self { static_allowlist: allowlist.clone(), allowlist, allowed, idle_ns: HashMap::new() }
    }

    /// The lag costs requests to other brokers, so it is measured only once the allow list has it.
    pub fn parts(&self) -> Parts {
        let Parts { lag, clients, .. } =
            self.allowed.iter().fold(Parts::default(), |all, it| all.and(it.parts));
        Parts { lag, clients, ..Parts::ALL }
    }

    /// Renders the body of `/metrics`.
    pub fn text(&mut self, view: &View, history: &History) -> String {
        self.update_allowlist(view);
        let mut families = Families::default();
        for metric in self.allowed.clone() {
            match name_of(metric) {
                Some(name) => self.write(&name, metric, view, history, &mut families),
                None => prometheus::write(metric, view, history, &mut families),
            }
        }
        families.text()
    }

    fn update_allowlist(&mut self, view: &View) {
        let layers = [view.image.broker_config(BrokerId(view.facts.node_id)), view.image.cluster_config()];
        let dynamic = layers.into_iter().flatten().find_map(|layer| layer.get(ALLOWLIST));
        let text = dynamic.unwrap_or(&self.static_allowlist);
        if *text == self.allowlist {
            return;
        }
        self.allowlist.clone_from(text);
        match Allowlist::parse(text) {
            Ok(allowlist) => self.allowed = select(Some(&allowlist)),
            Err(error) => {
                log::warn("invalid allow list; keeping the previous one", &[("error", &error.message)])
            }
        }
    }

    fn write(&mut self, name: &str, metric: &Metric, view: &View, history: &History, out: &mut Families) {
        let label_names = names::labels(metric);
        let window = history.window_of(metric, view);
        metric.values(view, &mut |keys, value| {
            let mut labels = prometheus::labels_of(metric, &label_names, keys);
            let (suffix, kind) = match (metric.kind, value) {
                (_, Value::Word(_)) => ("_info", "gauge"),
                (Kind::Meter(_) | Kind::Ratio, _) => ("_total", "counter"),
                (Kind::Histogram | Kind::Timer(_), _) => ("", "summary"),
                (Kind::Buckets, _) => ("", "histogram"),
                (Kind::Gauge | Kind::Attribute | Kind::Total, _) => ("", "gauge"),
            };
            let Family { name, series, .. } = out.at(format!("{name}{suffix}"), kind, metric.help);
            let number = match value {
                Value::Histogram(all, unit) => {
                    let recent = window.as_ref().map_or_else(|| all.clone(), |it| it.new_in(keys, all));
                    for (part, ..) in QUANTILES {
                        let mut labels = labels.clone();
                        label(&mut labels, "quantile", &part.to_string());
                        line(series, name, "", &labels, recent.quantile(part) * unit);
                    }
                    let count = all.count() as f64;
                    line(series, name, "_count", &labels, count);
                    return line(
                        series,
                        name,
                        "_sum",
                        &labels,
                        (all.mean_and_deviation().0 * count).round() * unit,
                    );
                }
                Value::Buckets(delays) => return prometheus::histogram(series, name, &labels, delays),
                Value::Word(word) => {
                    label(&mut labels, &names::safe_label(short_name(metric)), word);
                    1.0
                }
                Value::Float(ratio) if metric.kind == Kind::Ratio => self.add_idle_time(metric, ratio, view),
                Value::Float(number) => number,
                Value::Int(number) => number as f64,
                Value::Usage(bytes) => bytes as f64,
                Value::Scaled(number, unit) => number as f64 / unit,
            };
            line(series, name, "", &labels, number);
        });
    }

    /// Returns the new count, which never decreases.
    fn add_idle_time(&mut self, metric: &Metric, ratio: f64, view: &View) -> f64 {
        let (count, uptime) = self.idle_ns.entry(metric.bean).or_default();
        *count += (ratio * view.uptime().saturating_sub(*uptime).as_nanos() as f64).round();
        *uptime = view.uptime();
        *count
    }
}

fn select(allowlist: Option<&Allowlist>) -> Vec<&'static Metric> {
    let is_allowed = |name: &String| {
        ["jvm_", "process_"].iter().any(|prefix| name.starts_with(prefix))
            || allowlist.is_some_and(|list| list.allows(name.trim_end_matches("_total")))
    };
    let names_of = |metric: &Metric| name_of(metric).map_or_else(|| names::of(metric), |name| vec![name]);
    TABLE.iter().filter(|metric| !metric.is_bean_only && names_of(metric).iter().any(is_allowed)).collect()
}

/// The reporter's name for one of Kafka's metrics, without the suffix of its type.
fn name_of(metric: &Metric) -> Option<String> {
    let (domain, mut keys) = parts_of(metric.bean);
    let (_, group) = keys.find(|(key, _)| *key == "type").filter(|_| domain.contains("kafka"))?;
    let name = names::safe(&format!("{domain}_{group}_{}", short_name(metric)));
    Some(name.trim_end_matches("_total").to_owned())
}

fn short_name(metric: &Metric) -> &'static str {
    parts_of(metric.bean).1.find(|(key, _)| *key == "name").map_or(metric.attribute, |(_, name)| name)
}
