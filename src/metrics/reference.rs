//! Generates `docs/reference/metrics.md` from the table of metrics, and fails when the page is out of date.
//!
//! `UPDATE_EXPECT=1 cargo test -p corelog metrics::reference` rewrites the page.

use crate::metrics::table::TABLE;
use crate::metrics::{names, prometheus};
use crate::view::metric::{Kind, Metric, parts_of};
use std::fmt::Write;

const INTRODUCTION: &str = "\
# Metrics reference

<!-- Generated from src/metrics/table/mod.rs: UPDATE_EXPECT=1 cargo test -p corelog metrics::reference -->

The admin listener and the metrics listener serve these metrics at `/metrics` for Prometheus, and as MBeans at `/jolokia/`.

- Each heading is an MBean domain and type. The MBean column has the remaining keys, and the attribute after the colon. `*` stands for
  each value of a key, and becomes a Prometheus label.
- A meter is a Prometheus counter. Its MBean has `Count`, `MeanRate`, `OneMinuteRate`, `FiveMinuteRate` and `FifteenMinuteRate`.
- A summary has a `quantile` label and the series `NAME_count` and `NAME_count_total`. Quantiles cover the scrapes of the last five minutes.
- A Prometheus histogram has the series `NAME_bucket`, `NAME_sum` and `NAME_count`.
- The MBean of a quota has the keys `user` and `client-id` only if the quota is for them. Its other label is empty.
- Only nodes with the controller role report the `kafka.controller` domain.
- `/metrics` has some series at 0 whose [MBeans are absent](java-ports.md#which-mbeans-exist), as in Kafka.
- A *core* is an event loop thread: the shards, numbered from 0, and then the quorum thread.
";

/// The only string metric that is not exported to Prometheus.
const JOLOKIA_ONLY: &str = "kafka.server:type=KafkaServer,name=ClusterId";

/// `domain:type=TYPE`, which every bean of the table begins with.
fn heading(metric: &Metric) -> &'static str {
    metric.bean.split(',').next().unwrap_or_default()
}

fn row(metric: &Metric) -> String {
    let quoted = |name: &String| format!("`{name}`");
    let (names, kind) = match metric.bean {
        JOLOKIA_ONLY => ("none".to_owned(), "text"),
        _ if metric.is_bean_only => ("none".to_owned(), "MBean only"),
        _ => {
            let label = metric.label.map(|(name, value)| format!("{{{name}=\"{value}\"}}"));
            let names = names::of(metric).into_iter().map(|name| name + label.as_deref().unwrap_or(""));
            (names.map(|name| quoted(&name)).collect::<Vec<_>>().join(", "), prometheus::kind_of(metric))
        }
    };
    let keys = parts_of(metric.bean).1.skip(1).map(|(key, value)| format!("{key}={value}"));
    let keys = keys.collect::<Vec<_>>().join(",");
    let attribute = match metric.kind {
        Kind::Meter(_) => "meter".to_owned(),
        Kind::Histogram => "histogram".to_owned(),
        Kind::Timer(_) => "timer".to_owned(),
        Kind::Buckets => "no MBean".to_owned(),
        Kind::Ratio | Kind::Gauge | Kind::Total | Kind::Attribute => format!("`{}`", metric.attribute),
    };
    let bean = if keys.is_empty() { attribute } else { format!("`{keys}`: {attribute}") };
    format!("| {names} | {kind} | {bean} | {} |", metric.help.replace("__", "\\_\\_"))
}

fn page() -> String {
    let mut metrics: Vec<&Metric> = TABLE.iter().collect();
    metrics.sort_by_key(|metric| (!metric.bean.starts_with("kafka."), heading(metric).to_lowercase()));
    let mut page = INTRODUCTION.to_owned();
    for section in metrics.chunk_by(|one, next| heading(one) == heading(next)) {
        let _ = writeln!(page, "\n## `{}`\n", heading(section[0]));
        page += "| Prometheus name | Type | MBean | Description |\n|---|---|---|---|\n";
        for metric in section {
            let _ = writeln!(page, "{}", row(metric));
        }
    }
    page
}

#[test]
fn the_metrics_reference_is_current() {
    expect_test::expect_file!["../../docs/reference/metrics.md"].assert_eq(&page());
}

/// Neither `/metrics` nor the page escapes these characters.
#[test]
fn every_help_text_is_a_sentence_that_needs_no_escaping() {
    for metric in TABLE.iter() {
        assert!(metric.help.ends_with('.'), "{}", metric.bean);
        assert!(!metric.help.contains(['\\', '\n', '|', '<', '*']), "{}", metric.bean);
    }
}
