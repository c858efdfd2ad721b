//! Evaluates the alerts of `deploy/monitoring/alerts.yaml` that need this node's metrics, because Kafka's
//! admin APIs do not expose them. A problem is shown at once, without the alert's `for`. `slow.rs` has the
//! alert on slow requests.
//!
//! Samples are taken only while a console is open. A counter that may have risen before the alert's window
//! causes only a warning, which states the period that it covers.

use crate::metrics::names;
use crate::metrics::table::TABLE;
use crate::view::View;
use crate::view::metric::{Metric, Value};
use console::api::problems::{Problem, Severity};
use std::collections::{BTreeMap, VecDeque};
use std::sync::LazyLock;

struct Rule {
    /// The alert's name in snake case.
    kind: &'static str,
    is_critical: bool,
    /// The metric's Prometheus name.
    metric: &'static str,
    condition: Condition,
    /// The rest of a headline that starts with "Node 1".
    title: &'static str,
    /// A template with the placeholders `{value}`, `{label}` for the series' first label, and `{span}`.
    cause: &'static str,
    manual: &'static str,
}

#[derive(Clone, Copy)]
enum Condition {
    Above(f64),
    Below(f64),
    /// A gauge exceeds this fraction of another gauge.
    ShareAbove(f64, &'static str),
    /// A counter has risen within these minutes, in a series with one of these label values if any are given.
    Rose(u32, &'static [&'static str]),
    /// The series of a counter have together risen by more than this per window.
    RoseBy(f64),
    /// A counter has risen by more than this share of another.
    RoseByShare(f64, &'static str),
    /// For a gauge that is a mean since the node's start: its recent mean is below this.
    MeanBelow(f64),
}

const RULES: &[Rule] = &[
    Rule {
        kind: "log_directory_stuck",
        is_critical: true,
        metric: "corelog_server_watchdog_logdirectorystuck",
        condition: Condition::Above(0.0),
        title: "has a disk that does not respond",
        cause: "Writes or syncs in {label} do not complete.",
        manual: "sick-nodes.md#what-to-do",
    },
    Rule {
        kind: "shard_stuck",
        is_critical: true,
        metric: "corelog_server_watchdog_shardstuck",
        condition: Condition::Above(0.0),
        title: "has a stuck shard",
        cause: "Shard {label} serves no requests.",
        manual: "sick-nodes.md#what-to-do",
    },
    Rule {
        kind: "writes_rejected",
        is_critical: true,
        metric: "corelog_server_bounds_drops_total",
        condition: Condition::Rose(5, &["write"]),
        title: "has rejected writes",
        cause: "Writes that lacked disk space, file descriptors or memory in the last {span}: {value}.",
        manual: "storage.md#a-full-disk",
    },
    Rule {
        kind: "corrupt_log",
        is_critical: true,
        metric: "corelog_log_log_damagedranges",
        condition: Condition::Above(0.0),
        title: "has records that cannot be read",
        cause: "Corrupt ranges: {value}. The node's log names their partitions.",
        manual: "recovery.md#corrupt-records",
    },
    Rule {
        kind: "disk_corruption",
        is_critical: false,
        metric: "corelog_log_scrubber_corruptranges_total",
        condition: Condition::Rose(15, &[]),
        title: "has found corrupt batches on a disk",
        cause: "Corrupt ranges that scrubbing found in the last {span}: {value}. Check the disk.",
        manual: "scrubbing.md#monitoring",
    },
    Rule {
        kind: "scrub_failing",
        is_critical: false,
        metric: "corelog_log_scrubber_errors_total",
        condition: Condition::Rose(15, &[]),
        title: "cannot read a segment to scrub it",
        cause: "Failed reads in the last {span}: {value}. The node's log names their segments.",
        manual: "scrubbing.md#monitoring",
    },
    Rule {
        kind: "remote_object_bad",
        is_critical: true,
        metric: "corelog_remote_store_bad_objects_total",
        condition: Condition::Rose(15, &[]),
        title: "has found a missing or corrupt object in remote storage",
        cause: "Reads of such objects in the last {span}: {value}.",
        manual: "monitoring.md#alerts",
    },
    Rule {
        kind: "remote_store_failing",
        is_critical: false,
        metric: "corelog_remote_store_errors_total",
        condition: Condition::RoseByShare(0.1, "corelog_remote_store_requests_total"),
        title: "gets errors from remote storage",
        cause: "{value} % of its requests failed in the last {span}. The store is down, slow or denies access.",
        manual: "monitoring.md#alerts",
    },
    Rule {
        kind: "hanging_transaction",
        is_critical: false,
        metric: "kafka_server_replicamanager_partitionswithlatetransactionscount",
        condition: Condition::Above(0.0),
        title: "may have a hanging transaction",
        cause: "Partitions with an open transaction whose last record has an old timestamp: {value}.",
        manual: "monitoring.md#alerts",
    },
    Rule {
        kind: "shard_saturated",
        is_critical: false,
        metric: "corelog_shards_core_idle_percent",
        condition: Condition::MeanBelow(0.1),
        title: "has a saturated core",
        cause: "Core {label} was idle for {value} % of the last {span}.",
        manual: "sizing.md#cpus-and-shards",
    },
    Rule {
        kind: "file_descriptors_low",
        is_critical: false,
        metric: "process_open_fds",
        condition: Condition::ShareAbove(0.8, "process_max_fds"),
        title: "is running out of file descriptors",
        cause: "It uses {value} % of its limit.",
        manual: "sizing.md#file-descriptors",
    },
    Rule {
        kind: "queue_full",
        is_critical: false,
        metric: "corelog_server_bounds_drops_total",
        condition: Condition::Rose(5, &["queue-full", "backlog"]),
        title: "has rejected work at a full queue",
        cause: "Rejections of the kind {label} in the last {span}: {value}.",
        manual: "monitoring.md#dropped-work",
    },
    Rule {
        kind: "balancer_stalled",
        is_critical: false,
        metric: "corelog_server_balancer_stalled",
        condition: Condition::Above(0.0),
        title: "cannot balance the cluster",
        cause: "A move cannot finish, a goal is out of reach, or a setting is invalid. Its log says which.",
        manual: "balancing.md#states",
    },
    Rule {
        kind: "logins_failing",
        is_critical: false,
        metric: "kafka_server_socket_server_metrics_failed_authentication_total",
        condition: Condition::RoseBy(10.0),
        title: "rejects logins of clients or brokers",
        cause: "SASL authentication fails on listener {label}. Failed logins in the last {span}: {value}.",
        manual: "security.md#failure-messages",
    },
    Rule {
        kind: "certificate_expiring",
        is_critical: false,
        metric: "corelog_network_tls_certificate_expiry_days",
        condition: Condition::Below(14.0),
        title: "needs a new certificate",
        cause: "Days left for the certificate of listener {label}: {value}.",
        manual: "security.md#tls",
    },
    Rule {
        kind: "crl_expiring",
        is_critical: false,
        metric: "corelog_network_tls_crl_expiry_days",
        condition: Condition::Below(1.0),
        title: "needs a new CRL",
        cause: "Days left until listener {label} rejects the clients of a CA: {value}.",
        manual: "security.md#revoking-certificates",
    },
];

const WINDOW_MINUTES_DEFAULT: u32 = 5;
/// Shorter bursts of load are not reported.
const MEAN_SPAN_S_MIN: f64 = 60.0;
const SAMPLE_SPACING_S: f64 = 30.0;
/// Enough samples to cover the longest alert window.
const SAMPLES_COUNT_MAX: usize = 32;

/// The rows of the metrics table that the rules read, with their names.
static METRICS: LazyLock<Vec<(String, &Metric)>> = LazyLock::new(|| {
    let all = TABLE.iter().flat_map(|metric| names::of(metric).into_iter().map(move |name| (name, metric)));
    all.filter(|(name, _)| RULES.iter().flat_map(Rule::metrics).any(|used| used == name)).collect()
});

/// Metric values at one time. The default represents the node's start, when all counters are zero.
#[derive(Default)]
pub struct Sample {
    uptime_s: f64,
    /// By metric and label values.
    series: BTreeMap<(&'static str, Vec<String>), f64>,
}

/// Earlier samples, oldest first.
#[derive(Default)]
pub struct Alerts(VecDeque<Sample>);

impl Sample {
    /// `view` must include the partitions, and must have been taken without a baseline view.
    pub fn of(view: &View) -> Self {
        let mut series = BTreeMap::new();
        for (name, metric) in &*METRICS {
            metric.values(view, &mut |labels, value| {
                let value = match value {
                    Value::Int(number) => number as f64,
                    Value::Float(number) => number,
                    _ => return,
                };
                series
                    .insert((name.as_str(), labels.iter().map(|label| (*label).to_owned()).collect()), value);
            });
        }
        Self { uptime_s: view.uptime().as_secs_f64(), series }
    }

    fn sum(&self, metric: &str) -> f64 {
        self.series.iter().filter(|((name, _), _)| *name == metric).map(|(_, value)| value).sum()
    }
}

impl Alerts {
    pub fn problems(&mut self, node_id: i32, now: Sample) -> Vec<Problem> {
        let start = Sample::default();
        let problems = RULES.iter().filter_map(|rule| {
            let is_recent = |sample: &&Sample| now.uptime_s - sample.uptime_s <= rule.window_s();
            let samples = || std::iter::once(&start).chain(&self.0);
            let current = rule.cause(samples().find(is_recent).unwrap_or(&now), &now);
            let is_critical = rule.is_critical && current.is_some();
            let cause =
                current.or_else(|| rule.cause(samples().rfind(|sample| !is_recent(sample))?, &now))?;
            Some(Problem {
                severity: if is_critical { Severity::Critical } else { Severity::Warning },
                kind: rule.kind.to_owned(),
                title: format!("Node {node_id} {}", rule.title),
                cause,
                manual: Some(rule.manual.to_owned()),
                ..Problem::default()
            })
        });
        let problems = problems.collect();
        if self.0.back().is_none_or(|last| now.uptime_s - last.uptime_s >= SAMPLE_SPACING_S) {
            if self.0.len() == SAMPLES_COUNT_MAX {
                self.0.pop_front();
            }
            self.0.push_back(now);
        }
        problems
    }
}

impl Rule {
    fn metrics(&self) -> Vec<&'static str> {
        match self.condition {
            Condition::ShareAbove(_, total) | Condition::RoseByShare(_, total) => vec![self.metric, total],
            _ => vec![self.metric],
        }
    }

    fn window_s(&self) -> f64 {
        60.0 * f64::from(if let Condition::Rose(minutes, _) = self.condition {
            minutes
        } else {
            WINDOW_MINUTES_DEFAULT
        })
    }

    /// A sentence for each series that meets the condition; `None` if there is none.
    fn cause(&self, before: &Sample, now: &Sample) -> Option<String> {
        let span_s = now.uptime_s - before.uptime_s;
        let rise = |metric| now.sum(metric) - before.sum(metric);
        let percent = |part: f64, total: f64, limit: f64| {
            (total > 0.0 && part > limit * total).then(|| 100.0 * part / total)
        };
        let series = now.series.iter().filter(|((name, _), _)| *name == self.metric);
        let sentences = series.filter_map(|(key @ (_, labels), &value)| {
            let earlier = before.series.get(key).copied().unwrap_or(0.0);
            let shown = match self.condition {
                Condition::Above(limit) => (value > limit).then_some(value),
                Condition::Below(limit) => (value < limit).then_some(value.max(0.0).floor()),
                Condition::ShareAbove(limit, total) => percent(value, now.sum(total), limit),
                Condition::Rose(_, wanted) => {
                    let is_wanted =
                        wanted.is_empty() || labels.iter().any(|label| wanted.contains(&label.as_str()));
                    (is_wanted && value > earlier).then_some(value - earlier)
                }
                Condition::RoseBy(limit) => {
                    let windows_count = (span_s / self.window_s()).max(1.0);
                    (value > earlier && rise(self.metric) > limit * windows_count).then_some(value - earlier)
                }
                Condition::RoseByShare(limit, total) => percent(rise(self.metric), rise(total), limit),
                Condition::MeanBelow(limit) => {
                    let mean = (value * now.uptime_s - earlier * before.uptime_s) / span_s;
                    (span_s >= MEAN_SPAN_S_MIN && mean < limit).then_some(100.0 * mean.max(0.0))
                }
            }?;
            let text = self.cause.replace("{value}", &format!("{shown:.0}")).replace("{span}", &span(span_s));
            Some(text.replace("{label}", labels.first().map_or("", String::as_str)))
        });
        let mut sentences: Vec<String> = sentences.collect();
        sentences.dedup();
        (!sentences.is_empty()).then(|| sentences.join(" "))
    }
}

fn span(seconds: f64) -> String {
    match (seconds / 60.0).ceil() as u64 {
        ..=1 => "minute".to_owned(),
        minutes @ 2..=120 => format!("{minutes} minutes"),
        minutes => format!("{} hours", minutes.div_ceil(60)),
    }
}

#[cfg(test)]
mod tests {
    use super::super::slow;
    use super::*;

    /// The alerts that the console derives from Kafka's admin APIs, with the kind of their problem.
    const OF_THE_CLUSTER: &[(&str, &str)] = &[
        ("NodeDown", "broker_down"),
        ("NoActiveController", "quorum_no_leader"),
        ("OfflinePartitions", "offline_partitions"),
        ("UnderMinIsr", "under_min_isr"),
        ("UnderReplicated", "under_replicated"),
        ("OfflineLogDirectory", "log_dir_offline"),
    ];

    fn file(path: &str) -> String {
        std::fs::read_to_string(format!("{}/{path}", env!("CARGO_MANIFEST_DIR"))).unwrap()
    }

    #[test]
    fn every_prometheus_alert_has_a_console_rule_with_the_same_metrics_threshold_and_severity() {
        let yaml = file("deploy/monitoring/alerts.yaml");
        let alerts: Vec<_> =
            yaml.split("- alert: ").skip(1).map(|alert| alert.split_once('\n').unwrap()).collect();
        for (name, text) in &alerts {
            if let Some((_, kind)) = OF_THE_CLUSTER.iter().find(|(alert, _)| alert == name) {
                assert!(
                    file("tools/kafka-client/src/health/problems.rs").contains(&format!("{kind:?}")),
                    "{name}"
                );
                continue;
            }
            if *name == "LatencyBudgetBurning" {
                assert!(text.contains(&format!(" > {}\n", slow::PROBLEM_COUNT)), "{text}");
                assert!(text.contains("severity: warning"), "{text}");
                continue;
            }
            let rule = RULES.iter().find(|rule| rule.kind.replace('_', "") == name.to_lowercase());
            let rule = rule.unwrap_or_else(|| panic!("add the alert {name} to RULES"));
            let parts = match rule.condition {
                Condition::Above(limit) | Condition::ShareAbove(limit, _) => vec![format!("> {limit}\n")],
                Condition::Below(limit) | Condition::MeanBelow(limit) => vec![format!("< {limit}\n")],
                Condition::Rose(minutes, labels) => {
                    vec![format!("[{minutes}m]"), labels.join("|"), "> 0\n".into()]
                }
                Condition::RoseBy(limit) => vec![format!("[{WINDOW_MINUTES_DEFAULT}m])) > {limit}\n")],
                Condition::RoseByShare(limit, _) => {
                    vec![format!("[{WINDOW_MINUTES_DEFAULT}m])) > {limit} *")]
                }
            };
            assert!(parts.iter().all(|part| text.contains(part)), "{name}: {parts:?}");
            assert_eq!(text.contains("severity: critical"), rule.is_critical, "{name}");
            for metric in rule.metrics() {
                assert!(text.contains(metric) && METRICS.iter().any(|(name, _)| name == metric), "{metric}");
            }
        }
        assert_eq!(alerts.len(), RULES.len() + OF_THE_CLUSTER.len() + 1);
    }

    #[test]
    fn every_rule_has_enough_samples() {
        for rule in RULES {
            assert!(rule.window_s() < SAMPLE_SPACING_S * (SAMPLES_COUNT_MAX - 1) as f64, "{}", rule.kind);
        }
    }

    fn check(alerts: &mut Alerts, uptime_s: f64, series: &[(&'static str, &str, f64)]) -> Vec<String> {
        let series =
            series.iter().map(|&(name, label, value)| ((name, vec![label.to_owned()]), value)).collect();
        let problems = alerts.problems(1, Sample { uptime_s, series });
        problems.iter().map(|it| format!("{:?} {}", it.severity, it.kind).to_lowercase()).collect()
    }

    #[test]
    fn a_counter_alert_is_critical_only_if_the_counter_rose_within_the_window() {
        let alerts = &mut Alerts::default();
        let drops = |count| [("corelog_server_bounds_drops_total", "write", count)];
        assert_eq!(check(alerts, 9000.0, &drops(3.0)), ["warning writes_rejected"]);
        assert_eq!(check(alerts, 9060.0, &drops(4.0)), ["critical writes_rejected"]);
        assert!(check(alerts, 9400.0, &drops(4.0)).is_empty());
    }

    #[test]
    fn a_few_mistyped_passwords_are_no_problem() {
        let failed =
            |count| [("kafka_server_socket_server_metrics_failed_authentication_total", "SASL", count)];
        assert!(check(&mut Alerts::default(), 100.0, &failed(10.0)).is_empty());
        assert_eq!(check(&mut Alerts::default(), 100.0, &failed(11.0)), ["warning logins_failing"]);
        assert!(check(&mut Alerts::default(), 86_400.0, &failed(1_000.0)).is_empty());
    }

    #[test]
    fn gauge_ratio_and_mean_alerts_fire_only_past_their_thresholds() {
        let series = |[errors, idle, open, days]: [f64; 4]| {
            [
                ("corelog_remote_store_errors_total", "get", errors),
                ("corelog_remote_store_requests_total", "get", 100.0),
                ("corelog_shards_core_idle_percent", "0", idle),
                ("process_open_fds", "", open),
                ("process_max_fds", "", 100.0),
                ("corelog_network_tls_certificate_expiry_days", "SSL", days),
            ]
        };
        assert!(check(&mut Alerts::default(), 100.0, &series([9.0, 0.11, 79.0, 15.0])).is_empty());
        assert_eq!(
            check(&mut Alerts::default(), 100.0, &series([11.0, 0.09, 81.0, 13.0])),
            ["remote_store_failing", "shard_saturated", "file_descriptors_low", "certificate_expiring"]
                .map(|kind| format!("warning {kind}"))
        );
    }
}
