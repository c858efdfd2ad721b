//! Loads a node's settings from its file and overrides.
//!
//! Errors name the file, line and column. `metadata::config` interprets the keys that the broker reads. The
//! other `corelog.*` keys are parsed here, or by the `Config` of the module that they are for.

pub mod config_warnings;
pub mod environment;
pub mod hint;
pub mod kafka_stores;
pub mod network;
mod own_keys;
pub mod sasl;
pub mod verdict;

pub use own_keys::{OWN_KEYS, is_own_key};

use crate::admin::listener::{ADMIN, Listener, METRICS};
use crate::admin::{self, console_view, java, reporter};
use crate::output;
use crate::services::balancer::config as balancer;
use crate::services::cruise_control;
use crate::settings::verdict::{Host, Verdict};
use console::config as web;
use metadata::config::Props;
use metadata::config::error::{ConfigError, Subject};
use metadata::config::keys;
use metadata::config::own;
use metadata::config::properties::{self, Entry};
use metadata::config::static_config::{Notices, StaticConfig};
use shards::Runtime;
use shards::cpus::{self, SHARDS_MAX};
use std::path::PathBuf;

/// Everything a node is started with.
#[derive(Debug)]
pub struct Settings {
    pub config: StaticConfig,
    pub notices: Notices,
    /// `corelog.runtime`; `None` selects the backend automatically.
    pub runtime: Option<Runtime>,
    /// `corelog.appends.offload`.
    pub offloads_appends: Option<bool>,
    /// `corelog.shards`.
    pub shards: Option<u16>,
    /// `corelog.cpus`.
    pub cpus: Option<Vec<usize>>,
    /// `corelog.admin.*`; `None` if that listener is off.
    pub admin: Option<Listener>,
    /// `corelog.metrics.*`; `None` if that listener is off.
    pub metrics: Option<Listener>,
    /// `prometheus.metrics.reporter.*`.
    pub reporter: reporter::config::Config,
    /// `corelog.java.ports.*`, and the Java options of the environment.
    pub java: java::Config,
    /// `corelog.metrics.lag.series.max`.
    pub lag_series_max: usize,
    /// `corelog.console.*`; `None` if the web console is off, or the admin listener is.
    pub console: Option<web::Config>,
    pub console_view: console_view::Config,
    /// The config file; `None` in development mode.
    pub file: Option<String>,
    /// The file's assignments, before overrides and providers.
    pub entries: Vec<Entry>,
    /// With `--from-env` and under Strimzi: messages to log about the variables and the format.
    pub container_notes: Option<Vec<environment::Note>>,
    /// Values that hold a `${...}` reference, before it was resolved.
    references: Vec<String>,
}

const RUNTIME: &str = "corelog.runtime";
const OFFLOAD: &str = "corelog.appends.offload";
const SHARDS: &str = "corelog.shards";
const CPUS: &str = "corelog.cpus";
const LAG_SERIES: &str = "corelog.metrics.lag.series.max";
const LAG_SERIES_DEFAULT: usize = 2000;

pub struct UnknownKey<'a> {
    /// The key as it appears in the config. It may be part of a secret, so only `printable` is shown.
    pub key: &'a str,
    pub printable: String,
    /// A suggested correction.
    pub hint: Option<String>,
}

/// Whether the value of a key, Kafka's or Corelog's, must not be printed.
pub fn is_secret(key: &str) -> bool {
    let key = key.trim_prefix(cruise_control::PRODUCER_PREFIX);
    keys::broker_key(key).is_some_and(|known| known.is_secret())
        || [ADMIN.users, METRICS.users, console_view::SECRET].contains(&key)
        || [".sasl.jaas.config", ".password", ".keystore.key", ".user.info", ".token"]
            .iter()
            .any(|end| key.ends_with(end))
}

impl Settings {
    /// Every log directory and the metadata log directory, each once, in the order of their names.
    pub fn all_dirs(&self) -> Vec<PathBuf> {
        let node = &self.config.node;
        let mut dirs: Vec<PathBuf> =
            node.log_dirs.iter().chain([&node.metadata_log_dir]).map(PathBuf::from).collect();
        dirs.sort();
        dirs.dedup();
        dirs
    }

    /// The keys that neither Kafka nor Corelog has, in the order of the notices.
    pub fn unknown_keys(&self) -> impl Iterator<Item = UnknownKey<'_>> {
        let unknown = self.notices.unknown.iter().filter(|key| !is_own_key(key));
        let unknown = unknown.filter(|key| !crate::metrics::bean_filter::KEYS.contains(&key.as_str()));
        let unknown = unknown.filter(|key| {
            !(key.starts_with("listener.name.") && key.splitn(4, '.').nth(3) == Some(tls::CRL_LOCATION))
        });
        unknown.map(|key| {
            let hint = hint::of(key);
            // Text that resembles a real key is not part of a secret.
            let printable = if hint.is_some() { key.clone() } else { self.printable_key(key) };
            UnknownKey { key, printable, hint }
        })
    }

    /// An unknown key as it may be printed. A secret that is wrapped without `\` is parsed as further keys,
    /// which stay hidden.
    fn printable_key(&self, key: &str) -> String {
        let position = self.entries.iter().position(|entry| entry.key == key).unwrap_or_default();
        // Every real key has a dot; base64 and the options of a JAAS entry have none.
        let start = self.entries.iter().take(position + 1).rev().find(|entry| entry.key.contains('.'));
        match start.filter(|start| start.key != key && is_secret(&start.key)) {
            Some(start) => format!("[hidden: may be part of {}; continue a value with \\]", start.key),
            None => key.to_owned(),
        }
    }

    /// Instructions for formatting this node's directories.
    pub fn how_to_format(&self) -> String {
        let Some(file) = &self.file else { return String::new() };
        let file = output::shell_word(file);
        let is_set = |key: &str| self.config.originals().contains_key(key);
        let default = if is_set("log.dirs") || is_set("log.dir") {
            String::new()
        } else {
            format!("log.dirs is not set, its default is {}. ", self.config.node.log_dirs.join(","))
        };
        let node = &self.config.node;
        let is_dynamic = node.is_controller && node.voters.is_empty();
        let (first, later) =
            if is_dynamic { (" --standalone", " --no-initial-controllers") } else { ("", "") };
        let begin = format!("corelog storage format{first} -t $(corelog storage random-uuid) -c {file}");
        let join = format!("corelog storage format{later} -t CLUSTER_ID -c {file}");
        let is_own = |(host, port): &(String, u16)| {
            let mut own = node.advertised_controller.iter().chain(&node.listeners);
            own.any(|at| {
                i32::from(at.port) == i32::from(*port) && at.host.as_deref().unwrap_or("localhost") == host
            })
        };
        // If it were formatted with a new cluster id, a node whose disk was replaced would serve a second,
        // empty cluster.
        let how = if node.is_controller && node.voters.len() <= 1 && node.bootstrap_servers.iter().all(is_own)
        {
            format!(": {begin}")
        } else if node.is_controller {
            format!(
                " and the cluster.id in the other nodes' meta.properties: {join}. Only the first node of a new cluster: {begin}"
            )
        } else {
            format!(" and the cluster.id in the controllers' meta.properties: {join}")
        };
        format!("{default}Format once, with the log.dirs of the file{how}")
    }

    /// The config with its JAAS file, or why a node does not start with it. Formatting needs no such check.
    pub fn check_supported(&self) -> Result<StaticConfig, String> {
        let Verdict { rejected, secured, .. } = self.verdict();
        let refused: Vec<String> = rejected.iter().map(|r| format!("{}: {}", r.key, r.why)).collect();
        if refused.is_empty() {
            secured
        } else {
            Err(format!("unsupported settings: {}", refused.join("; ")))
        }
    }

    /// The verdict on the static config, with the files of this host.
    pub fn verdict(&self) -> Verdict {
        verdict::of(&self.config, &self.notices, None, Host::This(&self.https_listeners()))
    }

    /// Corelog's own HTTP listeners. The metrics listener binds first, so that the console is never served on
    /// its address.
    pub fn http_listeners(&self) -> Vec<Listener> {
        self.metrics.iter().chain(&self.reporter.listener).chain(&self.admin).cloned().collect()
    }

    pub fn admin_server(&self) -> admin::Config {
        admin::Config {
            listeners: self.http_listeners(),
            java: self.java.clone(),
            lag_series_max: self.lag_series_max,
            console: self.console.clone(),
            console_view: self.console_view.clone(),
        }
    }

    /// What `config check` says of the ports that the Java options name.
    pub fn java_report(&self) -> String {
        java::report(&self.java, &self.http_listeners(), &self.config.node)
    }

    pub fn https_listeners(&self) -> Vec<shards::HttpsListener> {
        self.admin
            .iter()
            .chain(&self.metrics)
            .filter_map(|it| Some((it.keys.name, it.tls.clone()?)))
            .collect()
    }

    /// Whether a value takes this environment variable through a config provider.
    pub fn refers_to_variable(&self, name: &str) -> bool {
        let reference = format!(":{name}}}");
        self.references.iter().any(|value| value.contains(&reference))
    }
}

/// Reads a config file and applies the overrides.
pub fn load(file: &str, overrides: &[(String, String)]) -> Result<Settings, String> {
    let text = std::fs::read(file).map_err(|e| format!("{file}: {e}"))?;
    parse(file, &text, overrides)
}

fn parse(file: &str, text: &[u8], overrides: &[(String, String)]) -> Result<Settings, String> {
    let entries = properties::parse(text).map_err(|e| format!("{file}: {e}"))?;
    let settings = from_props(properties::into_props(entries.clone()), overrides, Some(file))
        .map_err(|e| located(file, text, &entries, overrides, &e))?;
    Ok(Settings { entries, ..settings })
}

/// Validates the properties.
pub fn from_props(
    mut props: Props,
    overrides: &[(String, String)],
    file: Option<&str>,
) -> Result<Settings, ConfigError> {
    props.extend(overrides.iter().cloned());
    let references = props.values().filter(|value| value.contains("${")).cloned().collect();
    kafka_client::providers::resolve(&mut props)?;
    let runtimes =
        if cfg!(target_env = "musl") { "Must be ring or epoll" } else { "Must be ring, epoll or glommio" };
    let runtime = own::parse(&props, RUNTIME, runtimes, |text| Runtime::parse(&text.to_ascii_lowercase()))?;
    let offloads_appends = own::flag(&props, OFFLOAD)?;
    let shards = own::parse(&props, SHARDS, &format!("Must be a number from 1 to {SHARDS_MAX}"), |text| {
        text.parse().ok().filter(|count| (1..=SHARDS_MAX).contains(count))
    })?;
    let cpus = own::parse(&props, CPUS, "Must be a list of CPUs such as 0-3,8", cpus::parse)?;
    balancer::Config::read(&props)?;
    let [admin, metrics] = Listener::read_both(&props)?;
    let reporter = reporter::config::Config::read(&props, admin.as_ref(), metrics.as_ref());
    let java = java::Config::read(&props)?;
    let lag_series_max = own::parse(&props, LAG_SERIES, "Must be a number from 0 to 100000", |text| {
        text.parse::<usize>().ok().filter(|count| *count <= 100_000)
    })?;
    let console_view = console_view::Config::read(&props)?;
    let (config, mut notices) = StaticConfig::load(props)?;
    notices.unknown.retain(|key| !cruise_control::is_key(key));
    let admin_host = admin.as_ref().map(Listener::host);
    let console = web::Config::read(&config, admin_host.unwrap_or_default())?.filter(|_| admin.is_some());
    Ok(Settings {
        config,
        notices,
        runtime,
        offloads_appends,
        shards,
        cpus,
        admin,
        metrics,
        reporter,
        java,
        lag_series_max: lag_series_max.unwrap_or(LAG_SERIES_DEFAULT),
        console,
        console_view,
        file: file.map(str::to_string),
        entries: Vec::new(),
        container_notes: None,
        references,
    })
}

/// Formats a config error with the locations of the keys that it names.
pub fn located(
    file: &str,
    text: &[u8],
    entries: &[Entry],
    overrides: &[(String, String)],
    error: &ConfigError,
) -> String {
    let mut locations: Vec<String> = Vec::new();
    for key in keys_of(error) {
        // `node.id` and `broker.id` are synonyms, and only one of them is assigned.
        let is_meant = |name: &str| name == key || (key == "broker.id" && name == "node.id");
        let location = if let Some((name, _)) = overrides.iter().find(|(name, _)| is_meant(name)) {
            format!("--override {name}")
        } else if let Some(entry) = entries.iter().rev().find(|e| is_meant(&e.key)) {
            let physical = text.split(|b| *b == b'\n').nth(entry.line as usize - 1).unwrap_or_default();
            let column = physical.iter().position(|b| !b.is_ascii_whitespace()).unwrap_or(0) + 1;
            format!("{file}: line {}, column {column}", entry.line)
        } else {
            continue;
        };
        if !locations.contains(&location) {
            locations.push(location);
        }
    }
    // An override may cause the conflict even if the message does not name it.
    let is_of_one_value = matches!(error.subject, Subject::Value(_)) && !locations.is_empty();
    let is_of_an_override = locations.iter().any(|location| location.starts_with("--override "));
    let mut location = if locations.is_empty() { file.to_string() } else { locations.join("; ") };
    if !is_of_one_value && !is_of_an_override && !overrides.is_empty() {
        let keys: Vec<&str> = overrides.iter().map(|(key, _)| key.as_str()).collect();
        location = format!("{location}, with --override {}", keys.join(", "));
    }
    format!("{location}: {error}")
}

/// The keys that an error names. A message about a value may quote any text.
fn keys_of(error: &ConfigError) -> Vec<&str> {
    if let Subject::Value(key) = &error.subject {
        return vec![key];
    }
    let is_of_key = |c: char| c.is_ascii_alphanumeric() || ['.', '_', '-'].contains(&c);
    let words = error.message.split(|c| !is_of_key(c)).map(|word| word.trim_end_matches('.'));
    words.filter(|word| word.contains('.') || *word == "listeners").collect()
}

/// Fails for a path that a list setting such as `log.dirs` would not read back as one item.
pub fn check_list_item(path: &std::path::Path) -> Result<(), String> {
    let fault = match path.to_str() {
        None => "is not valid UTF-8",
        Some(text) if text.contains(',') => "has a comma",
        Some(text) if text.ends_with(|c| c <= ' ') => "ends with white space",
        Some(_) => return Ok(()),
    };
    Err(format!("{}: log.dirs cannot name a path that {fault}", path.display()))
}

#[cfg(test)]
pub mod tests {
    use super::*;
    use std::sync::atomic::{AtomicU32, Ordering};

    fn load_error(text: &str, overrides: &[(&str, &str)]) -> String {
        static COUNT: AtomicU32 = AtomicU32::new(0);
        let number = COUNT.fetch_add(1, Ordering::Relaxed);
        let dir = std::env::temp_dir().join(format!("corelog-settings-{}-{number}", std::process::id()));
        std::fs::write(&dir, text).expect("a writable folder");
        let file = dir.to_str().expect("a UTF-8 path").to_string();
        let overrides: Vec<_> = overrides.iter().map(|(k, v)| (k.to_string(), v.to_string())).collect();
        let printed = load(&file, &overrides).expect_err("invalid settings");
        std::fs::remove_file(&dir).expect("the file exists");
        printed.replace(&file, "FILE")
    }

    const GOOD: &str = "process.roles=broker,controller\nnode.id=1\ncontroller.quorum.voters=1@localhost:9093\n\
                        listeners=PLAINTEXT://:9092,CONTROLLER://:9093\ncontroller.listener.names=CONTROLLER\n";

    /// The settings of a valid file of five lines, followed by `more`.
    pub fn with(more: &str, overrides: &[(String, String)]) -> Settings {
        parse("FILE", format!("{GOOD}{more}").as_bytes(), overrides).expect("valid settings")
    }

    #[test]
    fn corelog_config_values_are_case_insensitive() {
        let settings = with("corelog.client.telemetry=TRUE \ncorelog.runtime=Epoll", &[]);
        assert!(settings.config.own.takes_telemetry);
        assert_eq!(settings.runtime.map(Runtime::name), Some("epoll"));
    }

    #[test]
    fn the_admin_listener_may_be_an_http_url_but_no_other() {
        for value in ["[::1]:9404", "http://[::1]:9404", "http://[::1]:9404/metrics"] {
            assert_eq!(with(&format!("{}={value}", ADMIN.address), &[]).admin.unwrap().address, "[::1]:9404");
        }
        for value in ["https://localhost:9404", "PLAINTEXT://localhost:9404", "localhost:1,localhost:2"] {
            assert!(load_error(GOOD, &[(ADMIN.address, value)]).contains("Must be HOST:PORT"), "{value}");
        }
    }

    #[test]
    fn the_metrics_listener_cannot_share_the_port_of_the_admin_listener() {
        for value in ["0.0.0.0:9404", "127.0.0.1:9404"] {
            assert!(load_error(GOOD, &[(METRICS.address, value)]).contains("choose another port"), "{value}");
        }
        assert!(
            with("corelog.admin.listener=\ncorelog.metrics.listener=0.0.0.0:9404", &[]).metrics.is_some()
        );
    }

    #[test]
    fn config_error_names_its_location() {
        let wrong = format!("{GOOD}  num.partitions = many\n");
        assert_eq!(
            load_error(&wrong, &[]),
            "FILE: line 6, column 3: Invalid value many for configuration num.partitions: Not a number of type INT"
        );
        assert!(load_error("a=\\u12\n", &[]).starts_with("FILE: line 1, column "));
        let printed = load_error(GOOD, &[("num.partitions", "x")]);
        assert!(printed.starts_with("--override num.partitions: Invalid value x"), "{printed}");
    }

    #[test]
    fn invalid_corelog_key_names_its_location_and_valid_values() {
        assert_eq!(
            load_error(&format!("{GOOD}corelog.runtime=foo\n"), &[]),
            "FILE: line 6, column 1: Invalid value foo for configuration corelog.runtime: Must be ring, epoll or glommio"
        );
        for wrong in ["many", "0", "-1", "1025", ""] {
            assert_eq!(
                load_error(GOOD, &[("corelog.shards", wrong)]),
                format!(
                    "--override corelog.shards: Invalid value {wrong} for configuration corelog.shards: Must be a number \
                     from 1 to 1024"
                )
            );
        }
        assert_eq!(
            load_error(GOOD, &[("corelog.producers.max", "0")]),
            "--override corelog.producers.max: Invalid value 0 for configuration corelog.producers.max: Must be a number from \
             1 to 2147483647"
        );
        assert_eq!(
            load_error(GOOD, &[("corelog.cpus", "3-1")]),
            "--override corelog.cpus: Invalid value 3-1 for configuration corelog.cpus: Must be a list of CPUs such as 0-3,8"
        );
    }

    #[test]
    fn config_conflict_names_every_location() {
        let wrong = format!("{GOOD}replica.lag.time.max.ms=1\n");
        let printed = load_error(&wrong, &[("replica.fetch.wait.max.ms", "2")]);
        let locations = "--override replica.fetch.wait.max.ms; FILE: line 6, column 1: requirement failed: replica.fetch.wait";
        assert!(printed.starts_with(locations), "{printed}");
        let printed = load_error(GOOD, &[("controller.listener.names", "OTHER")]);
        let locations = "FILE: line 4, column 1, with --override controller.listener.names: Error creating broker listeners";
        assert!(printed.starts_with(locations), "{printed}");
        assert!(load_error("node.id=1", &[]).starts_with("FILE: "));
    }
}
