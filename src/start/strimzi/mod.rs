//! `corelog strimzi`: the start script and the probes of a pod that the Strimzi operator manages.
//!
//! Invariants:
//! - no Kafka key is added or changed, since the operator restarts a node whose config differs from its file;
//! - the liveness probe passes before a Secret is read, and the agent serves before a log dir is touched;
//! - a start with rejected settings writes nothing.

mod agent_config;
mod config;
mod config_copy;
mod fields;
mod logging;
mod metadata_log;
#[cfg(test)]
mod tests;
mod volumes;

use crate::admin::agent::{self, Agent};
use crate::args::{self, Exit, Reader};
use crate::node::{self, signal};
use crate::start::container;
use crate::{log, os, output};
use logging::LogConfig;
use metadata::config::{Props, properties};
use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::path::PathBuf;
use std::time::Duration;

pub const HELP: &str = "\
Run or probe the node of a Strimzi pod

Usage: corelog strimzi run|live|ready [OPTIONS]

The scripts of the image for Strimzi call this. `run` formats new volumes and starts the node from the
operator's files. `live` and `ready` are the pod's probes.

Options:
  --config-dir DIR          The operator's files. Default: /opt/kafka/custom-config
  --agent-listener IP:PORT  Where the operator reads the broker state. Default: 0.0.0.0:8443
  --probe-listener IP:PORT  Where the probes reach the node. Default: 127.0.0.1:8080

Exit code: 0 if the probe passes or the node stopped cleanly, otherwise 1.
";

const SYSTEM_PROPERTIES: &str = "STRIMZI_JAVA_SYSTEM_PROPERTIES";
/// The kubelet normally ends a probe earlier.
const PROBE_TIMEOUT: Duration = Duration::from_mins(1);

#[derive(Debug, PartialEq)]
pub struct Args {
    /// The path to probe; `None` runs the node.
    probe: Option<&'static str>,
    config_dir: PathBuf,
    agent_listener: SocketAddr,
    probe_listener: SocketAddr,
}

/// The files and variables that the operator gives a pod.
#[derive(Clone)]
struct Pod {
    name: String,
    config_dir: PathBuf,
    variables: Props,
}

pub fn parse(words: &[String]) -> Result<Args, Exit> {
    args::check_help(HELP, words)?;
    let mut reader = Reader::new(HELP, words);
    let mut args = Args {
        probe: match reader.next() {
            Some("run") => None,
            Some("live") => Some(agent::LIVE),
            Some("ready") => Some(agent::READY),
            Some(_) => return Err(reader.unexpected()),
            None => return Err(reader.error("the command is missing")),
        },
        config_dir: "/opt/kafka/custom-config".into(),
        agent_listener: (Ipv4Addr::UNSPECIFIED, 8443).into(),
        probe_listener: (Ipv4Addr::LOCALHOST, 8080).into(),
    };
    while reader.next().is_some() {
        let value = reader.maybe_value();
        let address = value.and_then(|text| text.parse().ok()).ok_or_else(|| reader.invalid("needs IP:PORT"));
        match reader.name() {
            "--config-dir" => args.config_dir = value.ok_or_else(|| reader.invalid("needs a value"))?.into(),
            "--agent-listener" => args.agent_listener = address?,
            "--probe-listener" => args.probe_listener = address?,
            _ => return Err(reader.unexpected()),
        }
    }
    Ok(args)
}

/// Returns the exit code.
pub fn run(args: &Args) -> u8 {
    let code = match args.probe {
        Some(path) => probe(args.probe_listener, path)
            .map(|()| 0)
            .map_err(|error| format!("corelog: {}{path}: {error}", args.probe_listener)),
        None => start(args),
    };
    code.inspect_err(|why| output::print_error(&output::visible(why))).unwrap_or(1)
}

fn probe(address: SocketAddr, path: &str) -> io::Result<()> {
    let mut stream = TcpStream::connect_timeout(&address, PROBE_TIMEOUT)?;
    let mut response = String::new();
    stream.set_read_timeout(Some(PROBE_TIMEOUT))?;
    stream.write_all(
        format!("GET {path} HTTP/1.0\r\nUser-Agent: {}\r\n\r\n", tls::proxy::USER_AGENT).as_bytes(),
    )?;
    stream.read_to_string(&mut response)?;
    match response.split(' ').nth(1) {
        Some("204") => Ok(()),
        _ => Err(io::Error::other(response.lines().last().unwrap_or("no response"))),
    }
}

/// Returns the exit code, or an error from before the log was open.
fn start(args: &Args) -> Result<u8, String> {
    let variables = mechanisms::Environment::of_process().variables.into_iter().collect();
    let pod = Pod { name: os::short_host_name(), config_dir: args.config_dir.clone(), variables };
    if let Some(properties) = pod.variable(SYSTEM_PROPERTIES) {
        let options = format!("{} {properties}", pod.variable("KAFKA_OPTS").unwrap_or_default());
        container::exec_with("KAFKA_OPTS", &options, SYSTEM_PROPERTIES)?;
    }
    os::return_large_memory();
    let interruptible =
        signal::Interruptible::start().map_err(|error| format!("cannot start a thread: {error}"))?;
    signal::block();
    let result = run_node(args, &pod, LogConfig::open_log(&pod)?, interruptible)
        .inspect_err(|why| log::error(why, &[]));
    log::flush();
    Ok(u8::from(result.is_err()))
}

fn run_node(
    args: &Args,
    pod: &Pod,
    log_config: LogConfig,
    interruptible: signal::Interruptible,
) -> Result<(), String> {
    let (agent, security) = Agent::start(args.agent_listener, args.probe_listener)
        .map_err(|error| format!("cannot start the agent: {error}"))?;
    let settings = config::load(pod)?;
    if let Err(error) = config_copy::write(pod, &std::env::temp_dir()) {
        log::info("no copy of the config was written for Strimzi's report.sh", &[("error", &error)]);
    }
    for (field, hint) in fields::without_effect(pod) {
        log::warn("field of the Kafka resource has no effect", &[("field", &field), ("hint", &hint)]);
    }
    security.send(agent_config::load(pod)?).map_err(|_| "the agent has stopped")?;
    log::info("serving the broker state", &[("at", &args.agent_listener)]);
    volumes::prepare(pod, &settings)?;
    // The steps so far can hang, and the next start completes them.
    interruptible.end();
    let result = node::run(&settings, false, |observer, lifecycle| {
        log_config.watch(pod.clone(), observer.clone());
        agent.on_started(observer, lifecycle, settings.config.node.is_broker);
    });
    result.map_err(|why| fields::explain(&why, settings.config.originals()))
}

impl Pod {
    /// An empty variable counts as unset.
    fn variable(&self, name: &str) -> Option<&str> {
        self.variables.get(name).map(|value| value.trim()).filter(|value| !value.is_empty())
    }

    fn read(&self, name: &str) -> Result<Vec<u8>, String> {
        let path = self.config_dir.join(name);
        std::fs::read(&path).map_err(|error| format!("{}: {error}", path.display()))
    }

    /// The content of a file that holds one value.
    fn value(&self, name: &str) -> Result<String, String> {
        let value = String::from_utf8_lossy(&self.read(name)?).trim().to_owned();
        if value.is_empty() { Err(format!("{name} is empty")) } else { Ok(value) }
    }

    fn properties(&self, name: &str) -> Result<Props, String> {
        let entries = properties::parse(&self.read(name)?).map_err(|error| format!("{name}: {error}"))?;
        Ok(properties::into_props(entries))
    }
}
