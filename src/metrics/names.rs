//! Derives Prometheus names from beans, as the JMX exporter does with Strimzi's rules, which most dashboards
//! expect.
//!
//! Strimzi's rules and the exporter's example config for Kafka name percentage metrics differently, so those
//! metrics are exported under both names. Only the example config has rules for the coordinators' beans.

use crate::view::metric::{Kind, Metric, parts_of};

/// A metric's names, without the suffixes of a summary.
pub fn of(metric: &Metric) -> Vec<String> {
    if !metric.names.is_empty() {
        return metric.names.iter().map(|name| (*name).to_owned()).collect();
    }
    let (domain, keys) = parts_of(metric.bean);
    let key = |wanted: &str| keys.clone().find(|(key, _)| *key == wanted).map(|(_, value)| value);
    let of_type = key("type").unwrap_or_default();
    let name = key("name");
    let Some(name) = name else {
        // The exporter's rules for these types drop the dashes.
        let of_type = match of_type {
            "raft-metrics" => "raftmetrics",
            "raft-channel-metrics" => "raftchannelmetrics",
            "broker-metadata-metrics" => "brokermetadatametrics",
            other => other,
        };
        return vec![safe(&format!("{domain}_{of_type}_{}", metric.attribute))];
    };
    let with = |name: &str| safe(&format!("{domain}_{of_type}_{name}"));
    match (metric.kind, name.strip_suffix("PerSec"), name.strip_suffix("Percent")) {
        (Kind::Meter(_), Some(what), _) => vec![with(what) + "_total"],
        (Kind::Ratio, _, Some(what)) => vec![with(what) + "_percent"],
        (Kind::Gauge, _, Some(what)) => vec![with(what) + "_percent", with(name)],
        _ => vec![with(name)],
    }
}

/// The label names for a bean's wildcards.
pub fn labels(metric: &Metric) -> Vec<String> {
    let (_, keys) = parts_of(metric.bean);
    keys.filter(|(_, value)| *value == "*").map(|(key, _)| safe_label(key)).collect()
}

pub fn safe(name: &str) -> String {
    safe_label(name).to_ascii_lowercase()
}

/// Replaces each invalid character with an underscore.
pub fn safe_label(name: &str) -> String {
    name.chars().map(|c| if c.is_ascii_alphanumeric() { c } else { '_' }).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metrics::table::TABLE;

    #[test]
    fn prometheus_names_match_the_jmx_exporter() {
        for (bean, attribute, expected) in [
            (
                "kafka.server:type=BrokerTopicMetrics,name=BytesInPerSec,topic=*",
                "Count",
                "kafka_server_brokertopicmetrics_bytesin_total topic",
            ),
            (
                "kafka.network:type=RequestMetrics,name=TotalTimeMs,request=*",
                "Count",
                "kafka_network_requestmetrics_totaltimems request",
            ),
            (
                "kafka.network:type=SocketServer,name=NetworkProcessorAvgIdlePercent",
                "Value",
                "kafka_network_socketserver_networkprocessoravgidle_percent \
                 kafka_network_socketserver_networkprocessoravgidlepercent",
            ),
            (
                "kafka.server:type=KafkaRequestHandlerPool,name=RequestHandlerAvgIdlePercent",
                "MeanRate",
                "kafka_server_kafkarequesthandlerpool_requesthandleravgidle_percent",
            ),
            (
                "kafka.server:type=socket-server-metrics,listener=*,networkProcessor=*",
                "connection-count",
                "kafka_server_socket_server_metrics_connection_count listener networkProcessor",
            ),
            ("kafka.server:type=raft-metrics", "current-leader", "kafka_server_raftmetrics_current_leader"),
            (
                "kafka.coordinator.group:type=GroupMetadataManager,name=NumGroups",
                "Value",
                "kafka_coordinator_group_groupmetadatamanager_numgroups",
            ),
        ] {
            let metric = TABLE.iter().find(|metric| (metric.bean, metric.attribute) == (bean, attribute));
            let metric = metric.expect("the metric is in the table");
            let words: Vec<String> = of(metric).into_iter().chain(labels(metric)).collect();
            assert_eq!(words.join(" "), expected);
        }
    }

    #[test]
    fn no_metric_is_defined_twice() {
        let mut all: Vec<_> = TABLE.iter().map(|metric| (metric.bean, metric.attribute)).collect();
        all.sort_unstable();
        let twice = all.array_windows().find(|[one, next]| one == next);
        assert_eq!(twice, None);
    }
}
