//! The JMX exporter's agent: serves the node's beans under the names that the user's rule file gives them.
//!
//! Invariants:
//! - rules run on a thread of their own, one scrape at a time, so they delay neither a shard nor a probe;
//! - a changed file is read at the next scrape, and an invalid one leaves the previous rules in effect;
//! - as in the exporter, `httpServer` is read only at the start.

mod config;
mod families;
mod http_server;
mod rule;
mod scrape;
mod template;
#[cfg(test)]
mod tests;
mod unmatched;
mod yaml;

use crate::log;
use crate::metrics::jar::Jar;
use crate::metrics::mbeans::{MBean, Snapshot};
use crate::metrics::prometheus::{self, Families, Family, line};
use crate::metrics::table::TABLE;
use crate::os::{Stamp, stamp_of};
use config::{Config, NEWEST};
use http_server::HttpServer;
use metadata::config::Props;
use scrape::{Cache, Error, Scrape};
use std::io::Read;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::Mutex;
use yaml::{Node, Remark};

const FILE_SIZE_MAX: usize = 1 << 20;
/// After this time a scrape returns the series that it has, with `jmx_scrape_error` 1.
const SCRAPE_TIMEOUT: Duration = Duration::from_secs(30);
const FAILED_SCRAPE: &str = "jmx_scrape_error 1\n";

#[derive(Clone)]
pub struct Exporter {
    file: String,
    is_version_known: bool,
    server: Arc<HttpServer>,
    first_config: Arc<Config>,
    rules: Arc<Mutex<Rules>>,
}

/// The state that scrapes share.
struct Rules {
    file: String,
    /// Of the file when it was last read.
    stamp: Stamp,
    /// The last reload failed, so each scrape retries it.
    is_stale: bool,
    config: Arc<Config>,
    cache: Cache,
    reloads_count: u64,
    failed_reloads_count: u64,
    /// An error is logged once while it lasts.
    last_error: Option<Error>,
}

/// `jar` is the path of the agent's file. An error starts with `FILE:LINE`.
pub fn load(file: &str, jar: &str) -> Result<Exporter, String> {
    let stamp = stamp_of(file);
    let root = read(file)?;
    let version = Jar::open(jar).version("io.prometheus.jmx");
    let config = Arc::new(Config::read(&root, version.unwrap_or(NEWEST)).map_err(|it| located(file, &it))?);
    let server = Arc::new(HttpServer::read(&root).map_err(|it| located(file, &it))?);
    let rules = Rules {
        file: file.to_owned(),
        stamp,
        is_stale: false,
        config: Arc::clone(&config),
        cache: Cache::default(),
        reloads_count: 0,
        failed_reloads_count: 0,
        last_error: None,
    };
    Ok(Exporter {
        file: file.to_owned(),
        is_version_known: version.is_some(),
        server,
        first_config: config,
        rules: Arc::new(Mutex::new(rules)),
    })
}

/// Whether a file, valid or not, may ask for a password or TLS.
pub fn restricts_access(file: &str) -> bool {
    match read(file) {
        Ok(root) => !HttpServer::read(&root).is_ok_and(|it| it.user.is_none() && it.tls.is_none()),
        Err(_) => match read_text(file) {
            Ok(text) => text.contains("httpServer"),
            // A file that holds a password is the likeliest to be unreadable.
            Err(_) => std::path::Path::new(file).try_exists().unwrap_or(true),
        },
    }
}

/// Whether a file that restricts access, valid or not, may ask for TLS.
pub fn wants_tls(file: &str) -> bool {
    let Ok(text) = read_text(file) else { return true };
    let Ok(root) = yaml::parse(&text) else { return text.contains("ssl") };
    let entries = root.get("httpServer").and_then(|it| it.entries("httpServer").ok());
    entries.unwrap_or_default().iter().any(|(key, _)| key == "ssl")
}

/// How long a scrape may take. `client_timeout` is the header in which Prometheus says after how many seconds
/// it gives up; a fifth of that is left for the response.
pub fn scrape_timeout(client_timeout: Option<&str>) -> Duration {
    let seconds = client_timeout.and_then(|it| it.parse::<f64>().ok()).filter(|it| *it > 0.0);
    seconds
        .and_then(|it| Duration::try_from_secs_f64(it * 0.8).ok())
        .unwrap_or(Duration::MAX)
        .min(SCRAPE_TIMEOUT)
}

impl Exporter {
    pub fn has_users(&self) -> bool {
        self.server.user.is_some()
    }

    /// Whether an `Authorization` header has the file's user and password.
    pub async fn accepts(&self, header: &[u8]) -> bool {
        match &self.server.user {
            Some(user) => user.accepts(header).await,
            None => false,
        }
    }

    /// `httpServer.ssl`, under the names of Kafka's configs.
    pub fn tls(&self) -> Option<Props> {
        self.server.tls.clone()
    }

    /// The rules that will match nothing and the keys without effect, each as `FILE:LINE: text`, after
    /// what had to be assumed.
    pub fn notes(&self) -> Vec<String> {
        let mut notes = [self.first_config.notes.clone(), unmatched::find(&self.first_config)].concat();
        notes.sort();
        let assumed = (!self.is_version_known).then(|| {
            "the jar's version is unknown; assuming 1.x. If it was 0.x, some series gain or lose _total: \
             put the version into the jar's name"
                .to_owned()
        });
        assumed.into_iter().chain(notes.iter().map(|note| located(&self.file, note))).collect()
    }

    /// The body of a scrape. `own` is what the port serves without rules, and is kept whole. The rules stop
    /// at `deadline`.
    pub async fn text(&self, snapshot: Arc<Snapshot>, own: Option<String>, deadline: Instant) -> String {
        // The thread holds the lock, so scrapes that their clients have abandoned do not run side by side.
        let locked = tokio::time::timeout_at(deadline.into(), Arc::clone(&self.rules).lock_owned());
        let Ok(mut rules) = locked.await else { return own.unwrap_or_default() + FAILED_SCRAPE };
        let text = tokio::task::spawn_blocking(move || rules.text(&snapshot.beans, own.as_deref(), deadline));
        text.await.unwrap_or_else(|_| FAILED_SCRAPE.to_owned())
    }
}

impl std::fmt::Debug for Exporter {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Exporter({})", self.file)
    }
}

impl Rules {
    fn text(&mut self, beans: &[MBean], own: Option<&str>, deadline: Instant) -> String {
        let began = Instant::now();
        self.maybe_reload();
        let Scrape { families, error, .. } = Scrape::run(&self.config, &mut self.cache, beans, deadline);
        match error.filter(|_| error != self.last_error) {
            Some(Error::Rule { line }) => log::warn(
                "a rule of the JMX exporter has an invalid replacement or backtracks too much; omitting its series",
                &[("file", &self.file), ("line", &line)],
            ),
            Some(Error::TimedOut) => {
                log::warn("the JMX exporter's rules timed out; omitting series", &[("file", &self.file)]);
            }
            None => {}
        }
        self.last_error = error;
        let mut fixed = Families::default();
        if own.is_none() && !self.config.excludes_jvm {
            add_process(beans, &mut fixed);
        }
        self.add_status(began, &mut fixed);
        families.text(&[own.unwrap_or_default(), &fixed.text()].concat())
    }

    fn maybe_reload(&mut self) {
        let stamp = stamp_of(&self.file);
        let is_changed = std::mem::replace(&mut self.stamp, stamp) != stamp;
        if !is_changed && !self.is_stale {
            return;
        }
        let version = self.config.version;
        match read(&self.file)
            .and_then(|it| Config::read(&it, version).map_err(|it| located(&self.file, &it)))
        {
            Ok(config) => {
                self.config = Arc::new(config);
                self.cache = Cache::default();
                self.is_stale = false;
                self.reloads_count += 1;
                log::info("reloaded the JMX exporter's rules", &[("file", &self.file)]);
            }
            Err(_) if !is_changed => {}
            Err(why) => {
                self.is_stale = true;
                self.failed_reloads_count += 1;
                log::error(
                    "cannot reload the JMX exporter's rules; keeping the previous ones",
                    &[("why", &why)],
                );
            }
        }
    }

    /// Adds the series that the exporter has about itself.
    fn add_status(&self, began: Instant, families: &mut Families) {
        let mut add = |name: &str, help: &'static str, labels: &str, value: f64| {
            let kind = if name.ends_with("_total") { "counter" } else { "gauge" };
            line(&mut families.at(name.to_owned(), kind, help).series, name, "", labels, value);
        };
        let build = concat!("name=\"corelog\",version=\"", env!("CARGO_PKG_VERSION"), "\"");
        add("jmx_exporter_build_info", "Always 1. The label is the version of Corelog.", build, 1.0);
        add("jmx_config_reload_success_total", "Reloads of the rule file.", "", self.reloads_count as f64);
        add("jmx_config_reload_failure_total", "Reloads that failed.", "", self.failed_reloads_count as f64);
        add("jmx_scrape_duration_seconds", "Time that the rules took.", "", began.elapsed().as_secs_f64());
        add("jmx_scrape_error", "1 if series are missing, else 0.", "", self.last_error.is_some().into());
        add("jmx_scrape_cached_beans", "Attributes whose rule is cached.", "", self.cache.count() as f64);
    }
}

/// Adds the `jvm_*` and `process_*` series of `/metrics`, which the agent also serves whatever its rules are.
fn add_process(beans: &[MBean], families: &mut Families) {
    let is_of_process = |name: &&&str| name.starts_with("jvm_") || name.starts_with("process_");
    for (metric, name) in
        TABLE.iter().flat_map(|it| it.names.iter().filter(is_of_process).map(move |name| (it, name)))
    {
        let attributes =
            beans.iter().filter(|bean| bean.name == metric.bean).flat_map(|bean| &bean.attributes);
        let mut values =
            attributes.filter(|it| it.name == metric.attribute).map(|it| scrape::printed(&it.value).1);
        let Some(value) = values.next().flatten() else { continue };
        let per_second = match metric.attribute {
            "ProcessCpuTime" => 1e9,
            "StartTime" | "Uptime" => 1e3,
            _ => 1.0,
        };
        let Family { series, .. } = families.at((*name).to_owned(), prometheus::kind_of(metric), metric.help);
        line(series, name, "", &prometheus::labels_of(metric, &[], &[]), value / per_second);
    }
}

fn read(file: &str) -> Result<Node, String> {
    yaml::parse(&read_text(file)?).map_err(|it| located(file, &it))
}

fn read_text(file: &str) -> Result<String, String> {
    // Opening a pipe would block.
    if !std::fs::metadata(file).map_err(|error| format!("{file}: {error}"))?.is_file() {
        return Err(format!("{file}: not a file"));
    }
    let mut bytes = Vec::new();
    let opened = std::fs::File::open(file);
    match opened.and_then(|it| it.take(FILE_SIZE_MAX as u64 + 1).read_to_end(&mut bytes)) {
        Ok(..=FILE_SIZE_MAX) => Ok(String::from_utf8_lossy(&bytes).into_owned()),
        Ok(_) => Err(format!("{file}: larger than 1 MiB")),
        Err(error) => Err(format!("{file}: {error}")),
    }
}

fn located(file: &str, (line, message): &Remark) -> String {
    format!("{file}:{line}: {message}")
}
