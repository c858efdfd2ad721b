//! What clients measure of themselves (KIP-714), for Prometheus: each value with the labels that KIP gives it, which say whose it is.
//!
//! Names are the client's own, spelled as OpenTelemetry's exporter spells them: `org.apache.kafka.producer.connection.count` is
//! `org_apache_kafka_producer_connection_count`, and what only rises ends in `_total`.
//!
//! Invariants, whatever a client sends:
//! - no value of a client has a name that begins as one of the node's own or of Prometheus's, nor one of a single word;
//! - no series is there twice, and no label in it;
//! - they take a bounded part of the text.

use crate::admin::names;
use crate::admin::prometheus::{Families, label, line};
use crate::admin::table::TABLE;
use shards::report::ClientReport;
use std::cmp::Reverse;
use std::collections::HashSet;
use std::hash::{BuildHasher, RandomState};

/// A client may call itself whatever it likes.
const TRAIT_SIZE_MAX: usize = 256;
/// Bytes of text that clients are given. Short names and values would fill many times what they take in memory, as each line says whose it is.
const TEXT_SIZE_MAX: usize = 16 << 20;
/// What begins the names of Prometheus's own series, and of the machine's.
const OTHERS: [&str; 2] = ["scrape", "node"];

/// Adds what these clients have told.
pub fn write(clients: &[ClientReport], families: &mut Families) {
    let own: Vec<String> = TABLE.iter().flat_map(names::of).collect();
    let own: HashSet<&str> = own.iter().map(|name| first_word(name)).chain(OTHERS).collect();
    // By their hashes, since there may be a hundred thousand.
    let (hasher, mut seen) = (RandomState::new(), HashSet::new());
    let mut room = TEXT_SIZE_MAX;
    // The node may not know yet that a client has lost a connection: what it has told last counts.
    let mut clients: Vec<&ClientReport> = clients.iter().collect();
    clients.sort_by_key(|client| Reverse(client.pushed_at));
    for client in clients {
        let mut who = String::new();
        // Its port would make another series of it whenever it connects.
        let traits = client.traits.iter().filter(|(name, _)| *name != "client_source_port");
        for (name, value) in traits.filter(|(_, value)| !value.is_empty()) {
            label(&mut who, name, &value[..value.floor_char_boundary(TRAIT_SIZE_MAX)]);
        }
        if !seen.insert(hasher.hash_one(&who)) {
            continue;
        }
        for row in client.series.rows() {
            let mut name = spelled(row.name());
            if own.contains(first_word(&name)) || !row.name().contains('.') {
                continue;
            }
            if row.is_total && !name.ends_with("_total") {
                name += "_total";
            }
            // In one order, or the same series might come in two.
            let mut labels: Vec<(String, &str)> =
                row.labels().map(|(key, value)| (spelled(key), value)).collect();
            labels.sort_by(|(a, _), (b, _)| a.cmp(b));
            labels.dedup_by(|(a, _), (b, _)| a == b);
            let mut said = who.clone();
            for (key, value) in labels {
                let is_taken = client.traits.iter().any(|(name, _)| *name == key);
                // Two underscores begin what Prometheus itself says.
                if !is_taken && !key.starts_with("__") {
                    label(&mut said, &key, value);
                }
            }
            if seen.insert(hasher.hash_one((&name, &said))) {
                let Some(left) = room.checked_sub(name.len() + said.len()) else { return };
                room = left;
                let kind = if row.is_total { "counter" } else { "gauge" };
                let family = families.at(name, kind, "Reported by clients (KIP-714).");
                line(&mut family.series, &family.name, "", &said, row.value);
            }
        }
    }
}

fn first_word(name: &str) -> &str {
    name.split('_').next().unwrap_or_default()
}

/// Without what may not stand in a name of Prometheus.
fn spelled(name: &str) -> String {
    let name = names::safe_label(name);
    if name.starts_with(|first: char| first.is_ascii_digit()) { format!("_{name}") } else { name }
}
