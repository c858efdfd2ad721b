//! Finds the line of an invalid value in a client properties file.
//!
//! A client sees its configs only after the file and the command line are merged, so its exception cannot
//! name a line. This only warns: the value may still be overridden, and then Kafka accepts the file.

use super::Client;
use crate::consumer::ConsumerConfig;
use crate::failure::ErrorKind;
use crate::producer::ProducerConfig;
use crate::warning::warn;
use metadata::config::Props;
use metadata::config::properties::Entry;
use std::collections::HashMap;

const PROTOCOLS: [&str; 4] = ["PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"];

/// Skips values with a variable, which are not known until config providers have run.
pub fn warn_of_invalid(path: &str, entries: &[Entry], clients: &[Client]) {
    let last: HashMap<&String, u32> = entries.iter().map(|entry| (&entry.key, entry.line)).collect();
    for Entry { key, value, line } in entries {
        if last[key] == *line
            && !value.contains("${")
            && let Some(cause) = clients.iter().find_map(|client| cause(*client, key, value))
        {
            warn(&format!("{path}, line {line}: invalid value for {key:?}: {cause}"));
        }
    }
}

/// Why the client rejects this value whatever its other configs are.
fn cause(client: Client, key: &str, value: &str) -> Option<String> {
    let mut props = Props::from([(key.to_owned(), value.to_owned())]);
    // A compression level is validated only if `compression.type` selects its codec.
    if let Some(codec) = key.strip_prefix("compression.").and_then(|rest| rest.strip_suffix(".level")) {
        props.insert("compression.type".to_owned(), codec.to_owned());
    }
    let error = match (client, key) {
        (_, "security.protocol") => {
            let is_known = PROTOCOLS.iter().any(|name| value.trim().eq_ignore_ascii_case(name));
            return (!is_known).then(|| format!("String must be one of: {}", PROTOCOLS.join(", ")));
        }
        (_, "default.api.timeout.ms" | "request.timeout.ms" | "retry.backoff.ms") => {
            return value.trim().parse::<u64>().is_err().then(|| "Not a number of milliseconds".to_owned());
        }
        (Client::Producer, _) => ProducerConfig::new(&props).err(),
        (Client::Consumer, _) => ConsumerConfig::new(&props).err(),
        (Client::ShareConsumer, _) => crate::share_consumer::ShareConsumerConfig::new(&props).err(),
        (Client::Admin | Client::Controller, _) => None,
    }?;
    match error.kind {
        ErrorKind::InvalidValue { key: rejected, why } if rejected == key => Some(why),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::super::{ALL, load};
    use super::*;
    use crate::stub::TempFile;
    use crate::warning;

    fn warnings(text: &str, clients: &[Client]) -> String {
        let file = TempFile::new(text);
        load(Some(&file.path), clients).unwrap();
        warning::take().replace(&file.path, "f")
    }

    #[test]
    fn an_invalid_value_is_reported_with_its_file_line_and_cause() {
        for (client, key, value, cause) in [
            (Client::Admin, "request.timeout.ms", "30s", "Not a number"),
            (Client::Admin, "security.protocol", "\"PLAINTEXT\"", "String must be one of"),
            (Client::Producer, "acks", "all # safe", "String must be one of"),
            (Client::Producer, "compression.gzip.level", "99", "Value must be no more than 9"),
            (Client::Consumer, "enable.auto.commit", "no", "Expected value to be either"),
        ] {
            let printed = warnings(&format!("# client\n{key}={value}\n"), &[client]);
            assert!(
                printed.starts_with(&format!("f, line 2: invalid value for {key:?}: {cause}")),
                "{printed}"
            );
        }
    }

    #[test]
    fn a_value_that_depends_on_other_configs_is_not_reported() {
        let text = "delivery.timeout.ms=900\nrequest.timeout.ms=500\nlinger.ms=${env:LINGER}\n";
        assert_eq!(warnings(text, ALL), "");
        assert!(!warnings("acks=2\nacks=1\n", ALL).contains("invalid"));
    }

    #[test]
    fn a_secret_that_lost_its_line_continuation_is_not_printed() {
        let printed = warnings("client.id=\nMIIEvQIBADANBgkqhkiG9w0B\nAQEFAASCBKcwggSj==\nlinger.sm\n", ALL);
        assert!(printed.contains("f, line 2: ") && printed.contains("f, line 3: "), "{printed}");
        assert!(
            !printed.contains("MIIE") && !printed.contains("AQEF") && printed.contains("linger.ms?"),
            "{printed}"
        );
    }
}
