//! Exports client telemetry (KIP-714) to Prometheus, with the KIP's labels that identify the client.
//!
//! Names follow OpenTelemetry's exporter: `org.apache.kafka.producer.connection.count` becomes
//! `org_apache_kafka_producer_connection_count`, and counters end in `_total`.
//!
//! Invariants, whatever a client sends:
//! - no client metric is a single word, or shares a prefix with the node's or Prometheus's metrics;
//! - no series or label is duplicated;
//! - client metrics take a bounded part of the response.

use crate::metrics::names;
use crate::metrics::prometheus::{Families, label, line};
use crate::metrics::table::TABLE;
use shards::report::ClientReport;
use std::cmp::Reverse;
use std::collections::HashSet;
use std::hash::{BuildHasher, RandomState};

/// Bounds the label values that a client chooses.
const LABEL_SIZE_MAX: usize = 256;
/// Bounds the text of client metrics. Each line repeats the client's labels, so the text can be many times
/// larger than the metrics are in memory.
const TEXT_SIZE_MAX: usize = 16 << 20;
/// The prefixes of Prometheus's own series and of the node exporter's.
const RESERVED_PREFIXES: [&str; 2] = ["scrape", "node"];

/// Adds the metrics that these clients have pushed.
pub fn write(clients: &[ClientReport], families: &mut Families) {
    let own: Vec<String> = TABLE.iter().flat_map(names::of).collect();
    let own: HashSet<&str> = own.iter().map(|name| first_word(name)).chain(RESERVED_PREFIXES).collect();
    // Series are deduplicated by hash, since there may be a hundred thousand.
    let hasher = RandomState::new();
    let mut seen = HashSet::new();
    let mut bytes_left = TEXT_SIZE_MAX;
    // The node may not have noticed a client's lost connection yet, so the latest push wins.
    let mut clients: Vec<&ClientReport> = clients.iter().collect();
    clients.sort_by_key(|client| Reverse(client.pushed_at));
    for client in clients {
        let mut client_labels = String::new();
        // The source port would create a new series on every reconnect.
        let traits = client.traits.iter().filter(|(name, _)| *name != "client_source_port");
        for (name, value) in traits.filter(|(_, value)| !value.is_empty()) {
            label(&mut client_labels, name, &value[..value.floor_char_boundary(LABEL_SIZE_MAX)]);
        }
        if !seen.insert(hasher.hash_one(&client_labels)) {
            continue;
        }
        for row in client.series.rows() {
            let mut name = sanitize(row.name());
            if own.contains(first_word(&name)) || !row.name().contains('.') {
                continue;
            }
            if row.is_total && !name.ends_with("_total") {
                name += "_total";
            }
            // Labels are sorted, so that a duplicate series is recognised.
            let mut labels: Vec<(String, &str)> =
                row.labels().map(|(key, value)| (sanitize(key), value)).collect();
            labels.sort_by(|(a, _), (b, _)| a.cmp(b));
            labels.dedup_by(|(a, _), (b, _)| a == b);
            let mut label_text = client_labels.clone();
            for (key, value) in labels {
                let is_taken = client.traits.iter().any(|(name, _)| *name == key);
                // Prometheus reserves labels that start with two underscores.
                if !is_taken && !key.starts_with("__") {
                    label(&mut label_text, &key, value);
                }
            }
            if seen.insert(hasher.hash_one((&name, &label_text))) {
                let Some(left) = bytes_left.checked_sub(name.len() + label_text.len()) else { return };
                bytes_left = left;
                let kind = if row.is_total { "counter" } else { "gauge" };
                let family = families.at(name, kind, "Reported by clients (KIP-714).");
                line(&mut family.series, &family.name, "", &label_text, row.value);
            }
        }
    }
}

fn first_word(name: &str) -> &str {
    name.split('_').next().unwrap_or_default()
}

/// Converts a name to a valid Prometheus name.
fn sanitize(name: &str) -> String {
    let name = names::safe_label(name);
    if name.starts_with(|first: char| first.is_ascii_digit()) { format!("_{name}") } else { name }
}
