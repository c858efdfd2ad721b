//! What a topic's configs let retention delete.

use std::collections::BTreeMap;

/// Each limit is `None` if there is none, or it is unknown.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Retention {
    pub ms: Option<u64>,
    pub bytes: Option<u64>,
}

type Configs = BTreeMap<String, Option<String>>;

/// All that this module reads.
pub(crate) const KEYS: [&str; 7] = [
    "cleanup.policy",
    "retention.ms",
    "retention.bytes",
    "local.retention.ms",
    "local.retention.bytes",
    "remote.storage.enable",
    "remote.log.copy.disable",
];
/// As a local limit: the same as the total one.
const AS_TOTAL: &str = "-2";

impl Retention {
    /// Of the whole log, with its remote segments.
    pub fn total(configs: &Configs) -> Self {
        let deletes = value(configs, "cleanup.policy").split(',').any(|policy| policy.trim() == "delete");
        let limit = |key| value(configs, key).parse().ok().filter(|_| deletes);
        Self { ms: limit("retention.ms"), bytes: limit("retention.bytes") }
    }

    /// Of the segments on a broker's disk.
    pub fn local(configs: &Configs) -> Self {
        let is_set = |key| value(configs, key).eq_ignore_ascii_case("true");
        let is_copied = is_set("remote.storage.enable") && !is_set("remote.log.copy.disable");
        let limit = |key, total| match value(configs, key) {
            local if is_copied && local != AS_TOTAL => local.parse().ok(),
            _ => total,
        };
        let total = Self::total(configs);
        Self { ms: limit("local.retention.ms", total.ms), bytes: limit("local.retention.bytes", total.bytes) }
    }
}

fn value<'a>(configs: &'a Configs, key: &str) -> &'a str {
    configs.get(key).and_then(Option::as_deref).unwrap_or_default().trim()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retention_follows_the_cleanup_policy_and_tiering() {
        let read = |values: [&str; 7]| {
            let configs = KEYS.into_iter().zip(values).map(|(key, it)| (key.to_owned(), Some(it.to_owned())));
            let configs = configs.collect();
            [Retention::total(&configs), Retention::local(&configs)].map(|it| (it.ms, it.bytes))
        };
        assert_eq!(read(["compact, delete", "9", "-1", "3", "4", "false", "false"]), [(Some(9), None); 2]);
        assert_eq!(read(["compact", "9", "8", "-2", "-2", "false", "false"]), [(None, None); 2]);
        let tiered = read(["delete", "9", "8", "3", "-2", "true", "false"]);
        assert_eq!(tiered, [(Some(9), Some(8)), (Some(3), Some(8))]);
    }
}
