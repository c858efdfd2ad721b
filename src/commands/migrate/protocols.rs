//! Finds the protocol versions that Kafka 4 has removed (KIP-896) in the brokers' request meters.

use super::report::{Report, list};
use super::survey::Survey;
use super::upgrade::KAFKA_4;
use super::{jmx, jolokia};
use metadata::config::Props;
use protocol::ApiKey;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// `NAME:PASSWORD` for JMX and Jolokia.
const USER: &str = "CORELOG_JMX_USER";
const APP_INFO: &str = "kafka.server:type=app-info,*";
const REQUESTS: &str = "kafka.network:type=RequestMetrics,name=RequestsPerSec,*";
/// From Kafka 3.7 on. Its beans also name the client's software.
const DEPRECATED: &str = "kafka.network:type=RequestMetrics,name=DeprecatedRequestsPerSec,*";
/// A meter's rate over a minute never reaches 0 again, but is below this 15 to 35 minutes after the last
/// request.
const IDLE_RATE: f64 = 1e-9;

#[derive(Debug, PartialEq)]
pub enum Source {
    Jmx { host: String, port: u16 },
    Jolokia { url: String },
}

/// A connection to the beans of one JVM.
pub trait Beans {
    fn names(&mut self, pattern: &str) -> Result<Vec<String>, String>;
    /// `None` if the value is not a number.
    fn number(&mut self, bean: &str, attribute: &str) -> Result<Option<f64>, String>;
}

/// What one address has told.
#[derive(Debug, Default, PartialEq)]
pub struct Reading {
    /// Empty if the node's bean is missing.
    pub nodes: Vec<i32>,
    /// By API and version.
    pub removed: BTreeMap<(&'static str, i16), Use>,
}

#[derive(Debug, Default, PartialEq)]
pub struct Use {
    pub is_recent: bool,
    pub software: BTreeSet<String>,
}

impl Source {
    /// The error continues a sentence that begins with the option.
    pub fn parse(text: &str, is_jolokia: bool) -> Result<Self, &'static str> {
        if text.contains('@') {
            return Err("must not have a user; set CORELOG_JMX_USER=NAME:PASSWORD");
        }
        if is_jolokia || text.starts_with("http://") || text.starts_with("https://") {
            let (scheme, rest) = text.split_once("://").unwrap_or(("http", text));
            let rest = rest.trim_end_matches('/');
            let path = if rest.contains('/') { "/" } else { "/jolokia/" };
            return Ok(Self::Jolokia { url: format!("{scheme}://{rest}{path}") });
        }
        let address =
            text.split_once("/jndi/rmi://").map_or(text, |(_, rest)| rest.trim_end_matches("/jmxrmi"));
        let parts = address.rsplit_once(':').and_then(|(host, port)| Some((host, port.parse().ok()?)));
        let (host, port) = parts.ok_or("must be HOST:PORT")?;
        let host = if host.is_empty() { "localhost" } else { host.trim_matches(['[', ']']) };
        Ok(Self::Jmx { host: host.to_owned(), port })
    }

    /// `props` are the client properties, for their TLS stores.
    pub fn read(&self, props: &Props) -> Result<Reading, String> {
        let tls = tls::Settings::of_client(&|key| props.get(key).map(String::as_str))?;
        let user = std::env::var(USER).ok();
        let user = user.as_ref().map(|it| it.split_once(':').ok_or(format!("{USER} must be NAME:PASSWORD")));
        match self {
            Self::Jmx { host, port } => {
                read(&mut jmx::Client::connect(host, *port, &tls, user.transpose()?)?)
            }
            Self::Jolokia { url } => read(&mut jolokia::Client::new(url, &tls, user.transpose()?)?),
        }
    }
}

impl fmt::Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Jmx { host, port } => write!(f, "JMX at {host}:{port}"),
            Self::Jolokia { url } => write!(f, "Jolokia at {}", url.split('?').next().unwrap_or_default()),
        }
    }
}

pub fn read(beans: &mut impl Beans) -> Result<Reading, String> {
    let nodes = beans.names(APP_INFO)?.iter().filter_map(|it| property(it, "id")?.parse().ok()).collect();
    let mut reading = Reading { nodes, ..Reading::default() };
    let meters = beans.names(REQUESTS)?;
    if meters.is_empty() {
        return Err("it has no RequestsPerSec bean, so it is not a Kafka broker".to_owned());
    }
    for bean in meters.iter().chain(&beans.names(DEPRECATED)?) {
        let Some(removed) = removed_version(bean) else { continue };
        if beans.number(bean, "Count")? == Some(0.0) {
            continue;
        }
        // A new meter has the rate 0 for its first seconds.
        let rate = beans.number(bean, "OneMinuteRate").ok().flatten().unwrap_or(0.0);
        let used = reading.removed.entry(removed).or_default();
        used.is_recent |= rate == 0.0 || rate >= IDLE_RATE;
        if let Some(name) = property(bean, "clientSoftwareName").filter(|name| *name != "unknown") {
            used.software
                .insert(format!("{name} {}", property(bean, "clientSoftwareVersion").unwrap_or_default()));
        }
    }
    Ok(reading)
}

/// Each reading comes with the name of its source.
pub fn judge(survey: &Survey, readings: Vec<(String, Result<Reading, String>)>, report: &mut Report) {
    const CHECK: &str = "protocol-versions";
    let mut seen = BTreeSet::new();
    for (source, reading) in readings {
        let reading = match reading {
            Ok(reading) => reading,
            Err(cause) => {
                let remedy = format!("Check the address. For a password, set {USER}=NAME:PASSWORD.");
                report.unseen(CHECK, format!("{source}: {cause}"), &remedy);
                continue;
            }
        };
        seen.extend(reading.nodes.iter().copied());
        for ((api, version), used) in reading.removed {
            let software =
                if used.software.is_empty() { String::new() } else { format!(" ({})", list(&used.software)) };
            let what = format!("{api} v{version}{software}, which Kafka 4.4 has removed (KIP-896)");
            let finding = if used.is_recent {
                let remedy = "Upgrade these clients, or set their protocol version to 2.1 or later. At DEBUG, \
                              Kafka's kafka.request.logger names them.";
                report.blocker(CHECK, format!("Clients use {what}"), remedy)
            } else {
                let message =
                    format!("Since the broker's start, but not in the last 15 minutes, clients used {what}");
                report.warning(
                    CHECK,
                    message,
                    "Check that these clients, such as a nightly job, are upgraded.",
                )
            };
            finding.nodes(reading.nodes.iter().copied());
        }
    }
    let old = survey.nodes.iter().filter(|(_, it)| it.is_broker && it.newest.is_none_or(|it| it < KAFKA_4));
    for (id, _) in old {
        let finding = if seen.contains(id) {
            let message = "Clients that have not connected since these brokers started";
            report.unseen(CHECK, message, "Check the versions of jobs that run rarely.")
        } else {
            let message = "Whether clients of these brokers use protocol versions that Kafka 4.4 has removed";
            report.unseen(CHECK, message, "Pass each broker's --jmx HOST:PORT or --jolokia URL.")
        };
        finding.node(*id);
    }
}

/// The API and version that a meter counts, if Kafka 4.4 does not serve it.
fn removed_version(bean: &str) -> Option<(&'static str, i16)> {
    let request = property(bean, "request").map(|it| if it == "FetchConsumer" { "Fetch" } else { it })?;
    let version: i16 = property(bean, "version")?.parse().ok()?;
    let api = ApiKey::all().iter().find(|api| api.name == request)?;
    (version < api.min).then_some((api.name, version))
}

fn property<'a>(bean: &'a str, key: &str) -> Option<&'a str> {
    let mut pairs = bean.split_once(':')?.1.split(',').filter_map(|pair| pair.split_once('='));
    pairs.find(|(name, _)| *name == key).map(|(_, value)| value.trim_matches('"'))
}
