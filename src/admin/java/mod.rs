//! The ports that Kafka's Java options name: the JMX port, the JMX exporter's and Jolokia's. Decides which of
//! them open, for the start and for `config check` alike.
//!
//! Invariants:
//! - no Java option stops the start: a port whose options cannot be honoured stays closed;
//! - a Java port never takes a route away from one of Corelog's own listeners, or weakens its security;
//! - no message quotes a password.

pub mod connector;
mod jolokia;
pub mod options;
pub mod passwords;
pub mod sockets;
mod stores;
#[cfg(test)]
mod tests;

use crate::admin::access::Users;
use crate::admin::exporter::{self, Exporter};
use crate::admin::listener::{self, ADMIN, EXPORTER, JOLOKIA, Keys, Listener};
use crate::output;
use crate::settings::{Settings, own};
use connector::Connector;
use metadata::config::Props;
use metadata::config::error::ConfigError;
use options::{Agent, AgentKind, Options};
use passwords::Passwords;
use shards::ListenerTls;
use std::fmt::Write;
use std::sync::Arc;

pub const ENABLE: &str = "corelog.java.ports.enable";
pub const ALLOW_INSECURE: &str = "corelog.java.ports.allow.insecure";

#[derive(Clone, Debug)]
pub struct Config {
    is_enabled: bool,
    allows_insecure: bool,
    pub options: Options,
    /// The JMX user of a Strimzi pod, in place of a password file.
    pub user: Option<Passwords>,
}

/// A port that the options name.
pub struct Port {
    /// The listener's name in logs.
    pub name: &'static str,
    /// `HOST:PORT`; empty if the options name no valid address.
    pub address: String,
    pub state: State,
}

pub enum State {
    /// Closed by [`ENABLE`].
    Off,
    /// Closed for this reason.
    Closed(String),
    Jmx(Connector),
    Http(Http, Sharing),
}

/// How an agent's port relates to Corelog's own listeners.
#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Sharing {
    None,
    /// This listener has the port, and keeps its address and its security. It adds the series of the rules.
    Within(&'static Keys),
    /// The agent takes the admin listener's port on all addresses. Local clients keep that listener's routes.
    AroundAdmin,
}

/// What one of the two agents serves, and to whom.
#[derive(Clone)]
pub struct Http {
    pub routes: Routes,
    pub users: Users,
    pub tls: Option<Arc<ListenerTls>>,
    /// Whether a client certificate is required.
    checks_clients: bool,
}

#[derive(Clone)]
pub enum Routes {
    Exporter(Exporter),
    /// `context` has no slash at its end.
    Jolokia {
        context: String,
    },
}

/// What a client needs to read the metrics.
#[derive(Clone, Copy, PartialEq, Default)]
struct Security {
    /// A password or a client certificate.
    has_login: bool,
    has_tls: bool,
}

impl Config {
    pub fn read(props: &Props) -> Result<Self, ConfigError> {
        let switch =
            |key| own(props, key, "Must be true or false", |it| it.to_ascii_lowercase().parse().ok());
        Ok(Self {
            is_enabled: switch(ENABLE)?.unwrap_or(true),
            allows_insecure: switch(ALLOW_INSECURE)?.unwrap_or(false),
            options: Options::of_process(),
            user: None,
        })
    }

    /// Whether a port may use the options `javax.net.ssl.keyStore*`.
    pub fn names_port(&self) -> bool {
        let is_of_jmx =
            |name: &String| name.ends_with("jmxremote.port") || name.ends_with("management.config.file");
        !self.options.agents.is_empty() || self.options.properties.keys().any(is_of_jmx)
    }

    /// Reads the files that the options name. `own` has Corelog's listeners, in the order in which they bind.
    pub fn ports(&self, own: &[Listener]) -> Vec<Port> {
        let mut ports = Vec::new();
        if let Some((address, connector)) = connector::read(self) {
            let state = connector.and_then(|connector| {
                let mut addresses = std::iter::once(&address).chain(&connector.address);
                if let Some(other) = addresses.find_map(|address| owner(own, address)) {
                    return Err(format!("{} has this port", other.keys.address));
                }
                self.check_security(Security::of_connector(&connector), own).map(|()| State::Jmx(connector))
            });
            ports.push(Port { name: connector::NAME, address, state: state.unwrap_or_else(State::Closed) });
        }
        for agent in &self.options.agents {
            let (name, (address, http)) = match agent.kind {
                AgentKind::Exporter => (EXPORTER.name, self.read_exporter(agent)),
                AgentKind::Jolokia => (JOLOKIA.name, jolokia::read(&agent.arguments, &self.options)),
            };
            let state = match ports
                .iter()
                .find(|port| port.is_open() && listener::overlap(&port.address, &address))
            {
                Some(other) => Err(format!("the {} listener has this port", other.name)),
                None => http.and_then(|http| self.place(http, &address, own)),
            };
            ports.push(Port { name, address, state: state.unwrap_or_else(State::Closed) });
        }
        if !self.is_enabled {
            ports.iter_mut().for_each(|port| port.state = State::Off);
        }
        ports
    }

    /// The numbers of the ports that may open.
    pub fn port_numbers(&self) -> Vec<u16> {
        let addresses = self.ports(&[]).into_iter().filter(Port::is_open).flat_map(|port| match port.state {
            State::Jmx(connector) => [Some(port.address), connector.address],
            _ => [Some(port.address), None],
        });
        addresses.flatten().filter_map(|address| address.rsplit(':').next()?.parse().ok()).collect()
    }

    fn read_exporter(&self, agent: &Agent) -> (String, Result<Http, String>) {
        let Some((address, file)) = options::exporter_arguments(&agent.arguments) else {
            return (String::new(), Err("the agent's argument must be [HOST:]PORT:FILE".into()));
        };
        let http = exporter::load(file, &agent.jar).and_then(|exporter| {
            let mut tls = exporter.tls().map(stores::Tls::new);
            tls.iter_mut().for_each(|tls| tls.set_stores(&self.options.properties));
            let checks_clients = tls.as_ref().is_some_and(stores::Tls::checks_clients);
            let tls = tls.map(|tls| tls.load(EXPORTER.name, &self.options.properties)).transpose()?;
            Ok(Http { routes: Routes::Exporter(exporter), users: Users::default(), tls, checks_clients })
        });
        (address, http)
    }

    fn place(&self, http: Http, address: &str, own: &[Listener]) -> Result<State, String> {
        let security = http.security();
        let Some(owner) = owner(own, address) else {
            return self.check_security(security, own).map(|()| State::Http(http, Sharing::None));
        };
        // One socket has one certificate.
        let can_widen = *owner.keys == ADMIN
            && ["localhost", "127.0.0.1"].contains(&owner.host())
            && listener::is_wildcard(address)
            && !(security.has_tls && owner.tls.is_some());
        if can_widen && self.check_security(security, own).is_ok() {
            Ok(State::Http(http, Sharing::AroundAdmin))
        } else if matches!(http.routes, Routes::Exporter(_)) && security == Security::default() {
            Ok(State::Http(http, Sharing::Within(owner.keys)))
        } else {
            Err(format!("{} has this port, and keeps its own routes, users and TLS", owner.keys.address))
        }
    }

    /// Fails if the port would serve metrics to a client whom Corelog's own listeners reject. A listener that
    /// serves other hosts without a password or TLS shows that the metrics do not need it.
    fn check_security(&self, port: Security, own: &[Listener]) -> Result<(), String> {
        let needing = |has: fn(&Listener) -> bool| {
            own.iter().find(|it| has(it)).filter(|_| own.iter().all(|it| has(it) || it.is_loopback()))
        };
        let (lack, key) = match (needing(|it| !it.users.is_empty()), needing(|it| it.tls.is_some())) {
            _ if self.allows_insecure => return Ok(()),
            (Some(listener), _) if !port.has_login => ("password", listener.keys.users),
            (_, Some(listener)) if !port.has_tls => ("TLS", listener.keys.tls),
            _ => return Ok(()),
        };
        Err(format!("it has no {lack}, but {key} is set; add one to it, or set {ALLOW_INSECURE}=true"))
    }
}

impl Port {
    fn is_open(&self) -> bool {
        matches!(self.state, State::Jmx(_) | State::Http(..))
    }

    /// What an operator should know of an open port. This is slow for a large rule file.
    pub fn notes(&self) -> Vec<String> {
        match &self.state {
            State::Jmx(connector) => Vec::from_iter(connector.warning.clone()),
            State::Http(Http { routes: Routes::Exporter(exporter), .. }, _) => exporter.notes(),
            _ => Vec::new(),
        }
    }

    /// What `config check` says of the port.
    fn verdict(&self) -> String {
        match &self.state {
            State::Off => format!("stays closed: {ENABLE} is false"),
            State::Closed(reason) => format!("stays closed: {reason}"),
            State::Jmx(connector) => {
                let second = connector.address.as_ref().map(|address| format!(" with {address}"));
                let security = Security::of_connector(connector).text();
                format!("opens{}, read-only, {security}", second.unwrap_or_default())
            }
            State::Http(_, Sharing::Within(keys)) => {
                format!("is served by {}, with that listener's address, users and TLS", keys.address)
            }
            State::Http(http, _) => format!("opens, {}", http.security().text()),
        }
    }
}

impl Http {
    pub fn keys(&self) -> &'static Keys {
        if matches!(self.routes, Routes::Exporter(_)) { &EXPORTER } else { &JOLOKIA }
    }

    fn security(&self) -> Security {
        let has_users = matches!(&self.routes, Routes::Exporter(exporter) if exporter.has_users());
        let has_login = has_users || !self.users.is_empty() || self.checks_clients;
        Security { has_login, has_tls: self.tls.is_some() }
    }
}

impl Security {
    fn of_connector(connector: &Connector) -> Self {
        Self {
            has_login: connector.passwords.is_some() || connector.checks_clients,
            has_tls: connector.needs_tls,
        }
    }

    fn text(self) -> &'static str {
        match (self.has_login, self.has_tls) {
            (true, true) => "with authentication and TLS",
            (true, false) => "with authentication, without TLS",
            (false, true) => "with TLS, without authentication",
            (false, false) => "without authentication or TLS",
        }
    }
}

/// The section of `config check`; empty if the options name no port.
pub fn report(settings: &Settings) -> String {
    let mut report = String::new();
    for mut port in settings.java.ports(&settings.http_listeners()) {
        let is_taken = |host: &Option<String>, number| {
            let address = u16::try_from(number).map(|it| options::address(host.as_deref().unwrap_or(""), it));
            port.is_open() && address.is_ok_and(|address| listener::overlap(&address, &port.address))
        };
        if settings.config.node.listeners.iter().any(|it| is_taken(&it.host, i64::from(it.port))) {
            port.state = State::Closed("one of Kafka's listeners has this port".into());
        }
        let title = match port.name {
            connector::NAME => "JMX port",
            name if name == JOLOKIA.name => "Jolokia agent",
            _ => "JMX exporter agent",
        };
        let line = format!("{}: {}", format!("{title} {}", port.address).trim_end(), port.verdict());
        let _ = writeln!(report, "  {}", output::visible(&line));
        port.notes().iter().for_each(|note| _ = writeln!(report, "    {}", output::visible(note)));
    }
    if report.is_empty() { report } else { format!("Ports that the Java options name:\n{report}") }
}

fn owner<'a>(own: &'a [Listener], address: &str) -> Option<&'a Listener> {
    own.iter().find(|it| listener::overlap(&it.address, address))
}
