//! The Java options that Kafka's start scripts would make of the environment.
//!
//! Invariant: `Debug` shows no option, since options hold passwords.

use crate::admin::listener::{is_wildcard, overlap};
use metadata::config::Props;
use std::fmt;
use tls::jvm::{VARIABLES, words};

/// The prefix of the options of the JDK's JMX agent.
pub const REMOTE: &str = "com.sun.management.jmxremote";
pub const HOST_NAME: &str = "java.rmi.server.hostname";
const JMX_OPTIONS: &str = "KAFKA_JMX_OPTS";

#[derive(Clone, Default)]
pub struct Options {
    /// The `-D` options.
    pub properties: Props,
    pub agents: Vec<Agent>,
    /// Those that locate the JDK and the classes, and the `JOLOKIA_*` variables that Jolokia 2 reads.
    pub variables: Props,
    /// Whether the JVM would read further options from a file.
    pub has_file: bool,
}

/// A `-javaagent:JAR=ARGUMENTS` option.
#[derive(Clone)]
pub struct Agent {
    pub kind: AgentKind,
    /// The path.
    pub jar: String,
    pub arguments: String,
}

#[derive(Clone, Copy, PartialEq, Debug)]
pub enum AgentKind {
    Exporter,
    Jolokia,
}

impl Options {
    pub fn of_process() -> Self {
        let text = |text: std::ffi::OsString| text.to_string_lossy().into_owned();
        Self::read(&std::env::vars_os().map(|(name, value)| (text(name), text(value))).collect(), false)
    }

    /// `is_container` adds `KAFKA_JMX_PORT` and `KAFKA_JMX_HOSTNAME`, which only the images' scripts read.
    pub fn read(variables: &Props, is_container: bool) -> Self {
        let get = |name: &str| {
            let value = variables.get(name).map(|value| value.trim());
            value.filter(|value| !value.is_empty() && !is_service_link(name, value))
        };
        let mut jmx = match get(JMX_OPTIONS) {
            Some(options) => options.to_owned(),
            None => format!("-D{REMOTE}.authenticate=false -D{REMOTE}.ssl=false"),
        };
        if let Some(port) = get("KAFKA_JMX_PORT").filter(|_| is_container) {
            jmx += &format!(" -D{REMOTE}.port={port} -D{REMOTE}.rmi.port={port}");
            jmx.extend(get("KAFKA_JMX_HOSTNAME").map(|host| format!(" -D{HOST_NAME}={host}")));
        } else if let Some(port) = get("JMX_PORT") {
            jmx += &format!(" -D{REMOTE}.port={port}");
        }
        let value = |name| if name == JMX_OPTIONS { &*jmx } else { get(name).unwrap_or_default() };
        let mut options = Self::default();
        for word in VARIABLES.into_iter().flat_map(|name| words(name, value(name))) {
            if let Some(property) = word.strip_prefix("-D") {
                let (name, value) = property.split_once('=').unwrap_or((property, ""));
                options.properties.insert(name.to_owned(), value.to_owned());
            }
            options.has_file |= word.starts_with('@') || word.starts_with("-XX:VMOptionsFile=");
            options.agents.extend(Agent::parse(&word));
        }
        let is_read =
            |name: &str| ["JAVA_HOME", "PATH", "CLASSPATH"].contains(&name) || name.starts_with("JOLOKIA_");
        let read = variables.iter().filter(|(name, value)| is_read(name) && !is_service_link(name, value));
        options.variables = read.map(|(name, value)| (name.clone(), value.clone())).collect();
        options
    }

    /// Whether the JMX exporter has the port of `address`, on one of the host's addresses only.
    pub fn confines(&self, address: &str) -> bool {
        let exporters = self.agents.iter().filter(|agent| agent.kind == AgentKind::Exporter);
        let mut all = exporters.filter_map(|agent| exporter_arguments(&agent.arguments));
        all.any(|(own, _)| overlap(&own, address) && !is_wildcard(&own))
    }
}

impl Agent {
    /// `None` unless the option loads one of the two agents. The jar need not exist, and is often renamed.
    pub fn parse(option: &str) -> Option<Self> {
        let agent = option.strip_prefix("-javaagent:")?;
        let (jar, arguments) = agent.split_once('=').unwrap_or((agent, ""));
        let path = jar.to_ascii_lowercase();
        let is_exporter = |name: &str| name.contains("prometheus") || name.contains("exporter");
        let has_rule_file = [".yml", ".yaml", ".json"].iter().any(|end| arguments.ends_with(end));
        let kind = match exporter_arguments(arguments) {
            Some(_) if has_rule_file || is_exporter(&path) => AgentKind::Exporter,
            _ if path.contains("jolokia") => AgentKind::Jolokia,
            _ if is_exporter(path.rsplit('/').next()?) => AgentKind::Exporter,
            _ => return None,
        };
        Some(Self { kind, jar: jar.to_owned(), arguments: arguments.to_owned() })
    }
}

/// Splits `[HOST:]PORT:FILE` into the address and the file.
pub fn exporter_arguments(arguments: &str) -> Option<(String, &str)> {
    let with_host = |host: &str, rest| {
        let (port, file) = str::split_once(rest, ':').filter(|(_, file)| !file.is_empty())?;
        Some((address(host, port.parse().ok()?), file))
    };
    with_host("", arguments).or_else(|| {
        let (host, rest) = arguments.split_once(if arguments.starts_with('[') { "]:" } else { ":" })?;
        with_host(host, rest).filter(|_| !host.contains(['=', ',', '/']))
    })
}

/// `HOST:PORT`. An empty host or `*` stands for all addresses.
pub fn address(host: &str, port: u16) -> String {
    match host.trim_matches(['[', ']']) {
        "" | "*" => format!("0.0.0.0:{port}"),
        host if host.contains(':') => format!("[{host}]:{port}"),
        host => format!("{host}:{port}"),
    }
}

/// Kubernetes sets these in every pod for a service whose name starts with "kafka".
pub fn is_service_link(name: &str, value: &str) -> bool {
    (name.ends_with("_PORT") && value.starts_with("tcp://"))
        || name.ends_with("_SERVICE_HOST")
        || name.contains("_SERVICE_PORT")
        || (name.contains("_PORT_") && name.contains("_TCP"))
}

/// Whether a Java option configures one of the ports.
pub fn is_read(option: &str) -> bool {
    let prefixes =
        ["com.sun.management.config.file", REMOTE, HOST_NAME, "javax.net.ssl.keyStore", "jolokia."];
    let is_property = |property: &str| prefixes.iter().any(|prefix| property.starts_with(prefix));
    option.strip_prefix("-D").is_some_and(is_property) || Agent::parse(option).is_some()
}

impl fmt::Debug for Options {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("[hidden]")
    }
}
