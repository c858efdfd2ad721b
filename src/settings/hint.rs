//! Guesses what an unknown key was meant to be.

use kafka_client::warning::edit_distance;
use metadata::config::keys;

/// Keys that Kafka 4.0 removed.
const REMOVED_KEYS: [&str; 22] = [
    "auto.include.jmx.reporter",
    "broker.id.generation.enable",
    "control.plane.listener.name",
    "controlled.shutdown.max.retries",
    "controlled.shutdown.retry.backoff.ms",
    "delegation.token.master.key",
    "inter.broker.protocol.version",
    "leader.imbalance.per.broker.percentage",
    "log.message.downconversion.enable",
    "log.message.format.version",
    "log.message.timestamp.difference.max.ms",
    "metadata.log.dir.id",
    "metrics.jmx.blacklist",
    "metrics.jmx.whitelist",
    "offsets.commit.required.acks",
    "password.encoder.cipher.algorithm",
    "password.encoder.iterations",
    "password.encoder.key.length",
    "password.encoder.keyfactory.algorithm",
    "password.encoder.old.secret",
    "password.encoder.secret",
    "reserved.broker.max.id",
];

/// Suggests a correction for an unknown key.
pub fn of(key: &str) -> Option<String> {
    if key.starts_with("\u{ef}\u{bb}\u{bf}") || key.starts_with('\u{feff}') {
        return Some("starts with a byte order mark; were two files concatenated?".to_owned());
    }
    // Also finds a key that is spelled like a variable of Kafka's container image.
    let key = key.trim_prefix("KAFKA_").to_ascii_lowercase().replace(['_', '-'], ".");
    if key.starts_with("zookeeper.") || REMOVED_KEYS.contains(&key.as_str()) {
        return Some("removed in Kafka 4.0".to_owned());
    }
    let synonym = keys::topic_synonym(&key).or_else(|| keys::group_synonym(&key));
    if let Some(broker) = synonym.filter(|broker| *broker != key) {
        return Some(format!("a topic or group config; the broker's default is {broker}"));
    }
    let own = super::OWN_KEYS.iter().map(|(name, ..)| *name);
    let known = keys::BROKER.keys().iter().filter(|known| !known.internal).map(|known| known.name).chain(own);
    let edits_max = 1 + key.len() / 6;
    let candidates = known.filter(|known| known.len().abs_diff(key.len()) <= edits_max);
    let (edits, nearest) = candidates.map(|known| (edit_distance(&key, known), known)).min()?;
    (edits <= edits_max).then(|| format!("did you mean {nearest}?"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_byte_order_mark_in_the_middle_of_a_file_is_named() {
        assert!(of("\u{ef}\u{bb}\u{bf}num.partitions").unwrap().contains("byte order mark"));
    }
}
