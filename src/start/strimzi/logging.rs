//! Applies the levels of `log4j2.properties`, at startup and whenever they change: the operator does not
//! restart a pod for `spec.kafka.logging`. As in log4j, a change replaces the levels set by the Admin API.
//!
//! Of the appenders, only the choice of a JSON layout is read. A mistake in the file never stops the node.

use super::Pod;
use crate::log::{self, Format, Level};
use metadata::config::Props;
use shards::Observer;
use shards::loggers::{self, Loggers, ROOT};
use std::collections::BTreeMap;
use std::time::Duration;

const FILE: &str = "log4j2.properties";
const POLL_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Default, PartialEq)]
pub struct LogConfig {
    /// By the name of a logger or package. `None` if the file is unreadable.
    levels: Option<BTreeMap<String, u8>>,
    is_json: bool,
    pub mistakes: Vec<String>,
}

impl LogConfig {
    /// `CORELOG_LOG` and `CORELOG_LOG_FORMAT` keep their meaning.
    pub fn open_log(pod: &Pod) -> Result<Self, String> {
        let config = Self::read(pod);
        let level = pod.variable("CORELOG_LOG").is_none().then_some(Level::Error);
        let format = (config.is_json && pod.variable("CORELOG_LOG_FORMAT").is_none()).then_some(Format::Json);
        log::init(level, format)?;
        log::raise(config.loggers().most());
        config.warn_of_mistakes();
        Ok(config)
    }

    pub fn read(pod: &Pod) -> Self {
        let props = match pod.properties(FILE) {
            Ok(props) => props,
            Err(why) => return Self { mistakes: vec![why], ..Self::default() },
        };
        let named = props.iter().filter(|(key, _)| key.starts_with("logger."));
        let named = named.filter_map(|(key, name)| Some((key.strip_suffix(".name")?, name.trim())));
        let mut levels = BTreeMap::new();
        let mut mistakes = Vec::new();
        for (prefix, name) in named.chain([("rootLogger", ROOT)]) {
            // The short form is `PREFIX = LEVEL, APPENDER...`.
            let short = || props.get(prefix)?.split(',').next();
            let text = props.get(&format!("{prefix}.level")).map(String::as_str).or_else(short);
            let Some(text) = text.map(str::trim).filter(|text| !text.is_empty()) else { continue };
            match parse_level(text, &props, pod) {
                Some(level) => _ = levels.insert(name.to_owned(), level),
                None => mistakes.push(format!("{prefix}: {text} is not a level")),
            }
        }
        let is_json = props
            .iter()
            .any(|(key, value)| key.ends_with(".layout.type") && value.to_lowercase().starts_with("json"));
        Self { levels: Some(levels), is_json, mistakes }
    }

    /// Applies the levels to the node, and starts the thread that follows the file.
    pub fn watch(mut self, pod: Pod, observer: Observer) {
        self.apply(&observer);
        let follow = move || {
            loop {
                std::thread::sleep(POLL_INTERVAL);
                let new = Self::read(&pod);
                if new == self {
                    continue;
                }
                self = new;
                self.warn_of_mistakes();
                if self.levels.is_some() {
                    self.apply(&observer);
                    log::info("reloaded the log levels", &[("file", &FILE)]);
                }
            }
        };
        if let Err(error) = std::thread::Builder::new().name("log-levels".into()).spawn(follow) {
            log::error("cannot follow changes of spec.kafka.logging", &[("why", &error)]);
        }
    }

    pub fn loggers(&self) -> Loggers {
        let mut loggers = Loggers::default();
        self.assignments().into_iter().for_each(|(logger, level)| loggers.set(logger, level));
        loggers
    }

    fn apply(&self, observer: &Observer) {
        self.assignments().into_iter().for_each(|(logger, level)| observer.set_log_level(logger, level));
        log::raise(self.loggers().most());
    }

    /// Every logger of the node, with its own level.
    fn assignments(&self) -> Vec<(u8, Option<u8>)> {
        // Strimzi's default file repeats the root's level for these. The most verbose logger of a message
        // decides, so they would override every less verbose logger below or beside them.
        let packages = ["kafka", "org.apache.kafka"];
        let repeat_root = packages.iter().all(|name| self.own_level(name) == self.own_level(ROOT));
        let level = |name| self.own_level(name).filter(|_| !(repeat_root && packages.contains(&name)));
        let assign = |(name, _)| Some((loggers::number(name)?, level(name)));
        Loggers::default().all().filter_map(assign).collect()
    }

    /// The file may name any package. If the node has no logger for it, the loggers below it take its level.
    fn own_level(&self, name: &str) -> Option<u8> {
        self.levels.as_ref()?.get(name).copied().or_else(|| {
            let (package, _) = name.rsplit_once('.')?;
            self.own_level(package).filter(|_| loggers::number(package).is_none())
        })
    }

    fn warn_of_mistakes(&self) {
        for mistake in &self.mistakes {
            log::warn("ignoring a mistake in spec.kafka.logging", &[("why", mistake)]);
        }
    }
}

fn parse_level(text: &str, props: &Props, pod: &Pod) -> Option<u8> {
    // A property may itself be a lookup.
    let text = look_up(&look_up(text, props, pod), props, pod);
    loggers::level(match &*text.to_uppercase() {
        "OFF" => "FATAL",
        "ALL" => "TRACE",
        name => name,
    })
}

/// Resolves `${NAME}`, `${env:NAME}` or `${sys:NAME}`, each with an optional `:-DEFAULT`.
fn look_up(text: &str, props: &Props, pod: &Pod) -> String {
    let Some(lookup) = text.strip_prefix("${").and_then(|rest| rest.strip_suffix('}')) else {
        return text.to_owned();
    };
    let (name, default) = lookup.split_once(":-").unwrap_or((lookup, text));
    let (source, name) = name.split_once(':').unwrap_or(("", name));
    let system = security::jaas::system_properties(pod.variable("KAFKA_OPTS").unwrap_or_default());
    let value = match source {
        "env" => pod.variables.get(name),
        "sys" => system.get(name),
        _ => None,
    };
    value.or(props.get(&format!("property.{name}"))).map_or(default, |value| value.trim()).to_owned()
}
