//! Finds the TLS stores that Corelog loads and Kafka would reject, which would block the way back.
//!
//! Corelog detects a store's format from its contents. Kafka goes by `ssl.keystore.type` and
//! `ssl.truststore.type`, though Java reads JKS and PKCS12 under either of those two types.

use crate::settings::config_warnings::Warning;
use metadata::config::Props;
use metadata::config::listener::{SecurityProtocol, protocol_of};
use metadata::config::static_config::StaticConfig;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::Read;

/// The stem of each store's keys, and the last part of the key that has its PEM inline.
const STORES: [(&str, &str); 2] = [("ssl.keystore", "key"), ("ssl.truststore", "certificates")];
const PEM_MARK: &[u8] = b"-----BEGIN ";
/// Comments can precede the first PEM block.
const HEAD_SIZE_MAX: u64 = 64 << 10;

/// At most one warning for each key, also if several listeners share it.
pub fn warnings(config: &StaticConfig) -> Vec<Warning> {
    let node = &config.node;
    let names = node.listeners.iter().map(|it| &it.name).chain(node.controller_listener_names.first());
    let has_tls = |name: &&String| protocol_of(&node.protocols, name).is_some_and(SecurityProtocol::has_tls);
    let mut reasons = BTreeMap::new();
    for name in names.filter(has_tls) {
        let prefix = format!("listener.name.{}.", name.to_lowercase());
        reasons.extend(STORES.into_iter().filter_map(|store| check(config.originals(), &prefix, store)));
    }
    reasons.into_iter().map(|(key, reason)| Warning { key, reason }).collect()
}

/// Returns the key to report, and what Kafka needs.
fn check(props: &Props, prefix: &str, (stem, inline): (&str, &str)) -> Option<(String, String)> {
    let find = |part: &str| {
        let keys = [format!("{prefix}{stem}.{part}"), format!("{stem}.{part}")];
        let found = keys.into_iter().find_map(|key| props.get(&key).map(|value| (key, value.trim())));
        found.filter(|(_, value)| !value.is_empty())
    };
    let (key, is_pem) = match find(inline) {
        Some((key, _)) => (key, true),
        None => find("location").and_then(|(key, path)| Some((key, is_pem_file(path)?)))?,
    };
    // The advice names the key that takes precedence for this listener.
    let own_prefix = if key.starts_with(prefix) { prefix } else { "" };
    let (type_key, kind) = find("type").unwrap_or_else(|| (format!("{stem}.type"), "JKS"));
    let type_key = if type_key.starts_with(prefix) { type_key } else { format!("{own_prefix}{type_key}") };
    let mut needs = Vec::new();
    // Kafka compares the type with `PEM` case-sensitively.
    if is_pem && kind != "PEM" {
        needs.push(format!("{type_key}=PEM"));
    } else if !is_pem && kind.eq_ignore_ascii_case("PEM") {
        needs.push(format!("{type_key}=PKCS12 or JKS"));
    }
    needs.extend(find("password").filter(|_| is_pem).map(|(password, _)| format!("no {password}")));
    (!needs.is_empty())
        .then(|| (key, format!("Kafka would load this store only with {}", needs.join(" and "))))
}

/// `None` if the file cannot be read, which the verdict reports.
fn is_pem_file(path: &str) -> Option<bool> {
    // Opening a FIFO would block.
    std::fs::metadata(path).ok().filter(std::fs::Metadata::is_file)?;
    let mut head = Vec::new();
    File::open(path).ok()?.take(HEAD_SIZE_MAX).read_to_end(&mut head).ok()?;
    let is_pem = head.windows(PEM_MARK.len()).any(|window| window == PEM_MARK);
    // A text without a PEM block is no store of any type.
    (is_pem || str::from_utf8(&head).is_err()).then_some(is_pem)
}
