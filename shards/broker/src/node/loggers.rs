//! The loggers of a node, as DescribeConfigs shows them and IncrementalAlterConfigs sets them (KIP-412).
//!
//! There are Kafka's loggers, so that operators can use the familiar names, one per Corelog component, and
//! the root. All messages of a core belong to `broker`. A message's threshold is the most verbose level set
//! on any of its loggers, or else the root's; the core drops more verbose messages. A logger without a level
//! inherits that of its nearest parent package. Levels are the same on all cores and last until the node
//! stops. Code outside this crate uses the most verbose level of all loggers, or the startup level if that is
//! more verbose.

use crate::messages::effect::{Effect, Effects};
use crate::messages::ids::CoreId;
use crate::messages::log::{Level, LogLine};
use crate::messages::mesh::Mesh;
use crate::node::Node;
use crate::node::logger_names::LOGGERS;

/// The logger that provides the default level.
pub const ROOT: &str = "root";

/// Kafka's level names, from least to most verbose.
const LEVELS: [(&str, Level); 6] = [
    ("FATAL", Level::Error),
    ("ERROR", Level::Error),
    ("WARN", Level::Warn),
    ("INFO", Level::Info),
    ("DEBUG", Level::Debug),
    ("TRACE", Level::Debug),
];
const INFO: u8 = 3;

/// The level of each logger, as an index into `LEVELS`. `None` inherits.
#[derive(Clone, Debug)]
pub struct Loggers {
    root: u8,
    /// Indexed like `LOGGERS`. The root's entry is unused.
    levels: [Option<u8>; LOGGERS.len()],
    /// Whether any level differs from its default.
    are_set: bool,
    /// Whether the audit log is at DEBUG; cached because every authorization asks.
    logs_grants: bool,
    /// Whether the request logger itself is at DEBUG. As in Kafka's logging config, it inherits no such
    /// level.
    logs_requests: bool,
}

impl Default for Loggers {
    fn default() -> Self {
        Self {
            root: INFO,
            levels: [None; LOGGERS.len()],
            are_set: false,
            logs_grants: false,
            logs_requests: false,
        }
    }
}

impl Loggers {
    /// Every logger and its effective level.
    pub fn all(&self) -> impl Iterator<Item = (&'static str, &'static str)> + '_ {
        let level = |name| LEVELS[usize::from(self.level(name).unwrap_or(self.root))].0;
        LOGGERS.iter().map(move |(name, _)| (*name, level(name)))
    }

    /// The level of a logger, or of the nearest package above it.
    fn level(&self, mut name: &str) -> Option<u8> {
        loop {
            let own = number(name).and_then(|at| self.levels[usize::from(at)]);
            if own.is_some() {
                return own;
            }
            name = name.rsplit_once('.')?.0;
        }
    }

    /// Sets or clears a logger's level.
    pub fn set(&mut self, logger: u8, level: Option<u8>) {
        match self.levels.get_mut(usize::from(logger)) {
            Some(_) if LOGGERS[usize::from(logger)].0 == ROOT => self.root = level.unwrap_or(INFO),
            Some(slot) => *slot = level,
            None => {}
        }
        self.are_set = self.root != INFO || self.levels.iter().any(Option::is_some);
        self.logs_grants = self.level("kafka.authorizer.logger").unwrap_or(self.root) > INFO;
        self.logs_requests =
            number("kafka.request.logger").and_then(|at| self.levels[usize::from(at)]) > Some(INFO);
    }

    #[inline]
    #[must_use]
    pub fn logs_requests(&self) -> bool {
        self.logs_requests
    }

    #[must_use]
    pub fn logs_grants(&self) -> bool {
        self.logs_grants
    }

    /// The most verbose level of any logger.
    #[must_use]
    pub fn most(&self) -> Level {
        let most = self.levels.iter().flatten().fold(self.root, |most, level| most.max(*level));
        LEVELS[usize::from(most)].1
    }

    /// The threshold that applies to a message.
    fn level_of(&self, line: &LogLine) -> Level {
        let of_line = LOGGERS.iter().filter(|(_, lines)| line.source_path().starts_with(lines));
        let level = of_line.filter_map(|(name, _)| self.level(name)).max().unwrap_or(self.root);
        LEVELS[usize::from(level)].1
    }

    /// Drops the log messages that are more verbose than their threshold.
    pub fn filter(&self, effects: &mut Effects) {
        // Until a level is set, only the startup level applies, which may be more verbose.
        if self.are_set {
            let is_enabled =
                |effect: &Effect| !matches!(effect, Effect::Log(line) if line.level > self.level_of(line));
            effects.list.retain(is_enabled);
        }
    }
}

/// The logger's index in `LOGGERS`.
#[must_use]
pub fn number(logger: &str) -> Option<u8> {
    LOGGERS.binary_search_by(|(name, _)| (*name).cmp(logger)).ok().map(|at| at as u8)
}

/// The level's index in `LEVELS`.
#[must_use]
pub fn level(name: &str) -> Option<u8> {
    LEVELS.iter().position(|level| level.0 == name).map(|at| at as u8)
}

/// Sets or clears a logger's level on all cores.
pub fn set(node: &mut Node, logger: &str, level: Option<u8>, effects: &mut Effects) {
    let Some(logger) = number(logger) else { return };
    node.loggers.set(logger, level);
    effects.push(Effect::SetLogLevel(node.loggers.most()));
    let quorum = node.identity.quorum().0;
    for to in (0..=quorum).map(CoreId).filter(|core| *core != node.core) {
        effects.push(Effect::Mesh { to, message: Mesh::SetLogLevel { logger, level } });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn set(loggers: &mut Loggers, name: &str, wanted: &str) {
        loggers.set(number(name).expect("the logger exists"), level(wanted));
    }

    /// Logs a debug message and a warning, and returns the levels that pass the filter.
    fn logged(loggers: &Loggers) -> Vec<Level> {
        let mut effects = Effects::default();
        effects.log(Level::Debug, "", Vec::new());
        effects.log(Level::Warn, "", Vec::new());
        loggers.filter(&mut effects);
        let lines = effects.list.iter();
        lines
            .filter_map(|effect| if let Effect::Log(line) = effect { Some(line.level) } else { None })
            .collect()
    }

    #[test]
    fn every_logger_is_found_by_its_name() {
        assert!(LOGGERS.is_sorted_by(|one, other| one.0 < other.0));
        assert!(LOGGERS.len() <= usize::from(u8::MAX));
        assert!(LOGGERS.iter().all(|(name, _)| number(name).is_some()));
    }

    #[test]
    fn log_message_uses_the_level_of_its_loggers_or_of_the_root() {
        let mut loggers = Loggers::default();
        assert_eq!(logged(&loggers), [Level::Debug, Level::Warn], "only the startup level applies");
        set(&mut loggers, "kafka.log.LogCleaner", "DEBUG");
        assert_eq!((logged(&loggers), loggers.most()), (vec![Level::Warn], Level::Debug), "unrelated logger");
        set(&mut loggers, "broker", "ERROR");
        assert!(logged(&loggers).is_empty());
        set(&mut loggers, "root", "TRACE");
        assert!(logged(&loggers).is_empty());
        loggers.set(number("broker").expect("the logger exists"), None);
        assert_eq!(logged(&loggers), [Level::Debug, Level::Warn]);
        let shown: Vec<_> = loggers.all().filter(|(_, level)| *level != "TRACE").collect();
        assert_eq!(shown, [("kafka.log.LogCleaner", "DEBUG")]);
    }

    #[test]
    fn logger_inherits_the_level_of_its_nearest_package() {
        let mut loggers = Loggers::default();
        set(&mut loggers, "org.apache.kafka.controller", "ERROR");
        set(&mut loggers, "org.apache.kafka", "DEBUG");
        let of = |wanted: &str| loggers.all().find(|(name, _)| *name == wanted).map(|(_, level)| level);
        assert_eq!(of("org.apache.kafka.controller.QuorumController"), Some("ERROR"));
        assert_eq!(of("org.apache.kafka.raft.KafkaRaftClient"), Some("DEBUG"));
        assert_eq!(of("kafka.server.KafkaApis"), Some("INFO"));
    }
}
