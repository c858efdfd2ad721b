//! The ports that Kafka's Java options name: the JMX port, the JMX exporter's and Jolokia's. Decides which of
//! them open, for the start and for `config check` alike.
//!
//! Invariants:
//! - no Java option stops the start: a port whose options cannot be honoured stays closed;
//! - a Java port never takes a route away from one of Corelog's own listeners, or weakens its security;
//! - where such a listener has the agent's port, its metrics need the password and TLS that the agent asks
//!   for;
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
use crate::admin::listener::{self, ADMIN, EXPORTER, JOLOKIA, Keys, Listener};
use crate::metrics::exporter::{self, Exporter};
use crate::output;
use connector::Connector;
use metadata::config::error::ConfigError;
use metadata::config::relations::NodeConfig;
use metadata::config::{Props, own};
use options::{Agent, AgentKind, Options};
use passwords::Passwords;
use shards::ListenerTls;
use std::fmt::Write;
use std::sync::Arc;

pub use stores::reload_on_change;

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
    /// Closed for this reason. The listener that has the port cannot add the agent's security, and so serves
    /// no metrics.
    Locked(String, &'static Keys),
    Jmx(Connector),
    Http(Http, Sharing),
}

/// How an agent's port relates to Corelog's own listeners.
#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Sharing {
    None,
    /// This listener has the port, and keeps its address and its security. It adds the series of the rules,
    /// and for its metrics the agent's password or TLS if it has none itself.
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
    pub certificates: Certificates,
}

/// What a client's certificate means to an agent.
#[derive(Clone, Copy, PartialEq)]
pub enum Certificates {
    Ignored,
    /// The handshake fails without one.
    Required,
    InPlaceOfPassword,
}

#[derive(Clone)]
pub enum Routes {
    Exporter(Exporter),
    Jolokia {
        /// Has no slash at its end.
        context: String,
        defaults: crate::metrics::jolokia::Options,
        /// What had to be assumed.
        note: Option<String>,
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
        Ok(Self {
            is_enabled: own::flag(props, ENABLE)?.unwrap_or(true),
            allows_insecure: own::flag(props, ALLOW_INSECURE)?.unwrap_or(false),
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
                AgentKind::Jolokia => (JOLOKIA.name, jolokia::read(agent, &self.options)),
            };
            let state = match ports
                .iter()
                .find(|port| port.is_open() && listener::overlap(&port.address, &address))
            {
                Some(other) => Err(format!("the {} listener has this port", other.name)),
                None => http.and_then(|http| self.place(http, &address, own)),
            };
            let wants_tls = || {
                let arguments = options::exporter_arguments(&agent.arguments);
                matches!(agent.kind, AgentKind::Exporter)
                    && arguments.is_some_and(|(_, file)| exporter::wants_tls(file))
            };
            let is_exposed = |it: &&Listener| {
                !it.is_loopback() && (it.users.is_empty() || (it.tls.is_none() && wants_tls()))
            };
            let state = state.unwrap_or_else(|reason| match owner(own, &address).filter(is_exposed) {
                Some(owner) if self.restricts_access(agent) => State::Locked(reason, owner.keys),
                _ => State::Closed(reason),
            });
            ports.push(Port { name, address, state });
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
            let certificates = if checks_clients { Certificates::Required } else { Certificates::Ignored };
            let tls = tls.map(|tls| tls.load(EXPORTER.name, &self.options.properties)).transpose()?;
            Ok(Http { routes: Routes::Exporter(exporter), users: Users::default(), tls, certificates })
        });
        (address, http)
    }

    /// Whether the agent asks for a password or TLS. Jolokia's invalid options may do so too.
    fn restricts_access(&self, agent: &Agent) -> bool {
        match agent.kind {
            AgentKind::Exporter => options::exporter_arguments(&agent.arguments)
                .is_some_and(|(_, file)| exporter::restricts_access(file)),
            AgentKind::Jolokia => {
                !jolokia::read(agent, &self.options).1.is_ok_and(|it| it.security() == Security::default())
            }
        }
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
        let can_add = owner.tls.is_none() || http.certificates == Certificates::Ignored;
        if can_widen && self.check_security(security, own).is_ok() {
            Ok(State::Http(http, Sharing::AroundAdmin))
        } else if matches!(http.routes, Routes::Exporter(_)) && can_add {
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
            State::Http(Http { routes: Routes::Jolokia { note, .. }, .. }, _) => Vec::from_iter(note.clone()),
            _ => Vec::new(),
        }
    }

    /// What `config check` says of the port.
    fn verdict(&self, own: &[Listener]) -> String {
        match &self.state {
            State::Off => format!("stays closed: {ENABLE} is false"),
            State::Closed(reason) => format!("stays closed: {reason}"),
            State::Locked(reason, keys) => format!("stays closed: {reason}; {}", locked_text(keys)),
            State::Jmx(connector) => {
                let second = connector.address.as_ref().map(|address| format!(" with {address}"));
                let security = Security::of_connector(connector).text();
                format!("opens{}, read-only, {security}", second.unwrap_or_default())
            }
            State::Http(http, Sharing::Within(keys)) => {
                let of_owner = owner(own, &self.address).map_or_default(Security::of_listener);
                let Security { has_login, has_tls } = http.security();
                let both = Security {
                    has_login: has_login || of_owner.has_login,
                    has_tls: has_tls || of_owner.has_tls,
                };
                let users =
                    if has_login && of_owner.has_login { "; only that listener's users apply" } else { "" };
                format!("is served by {}, at that listener's address, {}{users}", keys.address, both.text())
            }
            State::Http(http, _) => format!("opens, {}", http.security().text()),
        }
    }

    /// What clients get on this port that the verdict does not cover.
    fn other_service(&self, own: &[Listener]) -> Option<String> {
        let owner = owner(own, &self.address)?;
        let key = owner.keys.address;
        let security = Security::of_listener(owner).text();
        match &self.state {
            State::Off | State::Closed(_) => {
                Some(format!("{key} serves metrics at {}, {security}", owner.address))
            }
            State::Http(_, Sharing::AroundAdmin) => {
                Some(format!("{key} also serves clients from 127.0.0.1 on this port, {security}"))
            }
            _ => None,
        }
    }
}

impl Http {
    pub fn keys(&self) -> &'static Keys {
        if matches!(self.routes, Routes::Exporter(_)) { &EXPORTER } else { &JOLOKIA }
    }

    fn security(&self) -> Security {
        let has_users = matches!(&self.routes, Routes::Exporter(exporter) if exporter.has_users());
        let has_login = has_users || !self.users.is_empty() || self.certificates != Certificates::Ignored;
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

    fn of_listener(listener: &Listener) -> Self {
        Self { has_login: !listener.users.is_empty(), has_tls: listener.tls.is_some() }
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
pub fn report(config: &Config, own: &[Listener], node: &NodeConfig) -> String {
    let mut report = String::new();
    for mut port in config.ports(own) {
        let is_taken = |host: &Option<String>, number| {
            let address = u16::try_from(number).map(|it| options::address(host.as_deref().unwrap_or(""), it));
            port.is_open() && address.is_ok_and(|address| listener::overlap(&address, &port.address))
        };
        if node.listeners.iter().any(|it| is_taken(&it.host, i64::from(it.port))) {
            port.state = State::Closed("one of Kafka's listeners has this port".into());
        }
        let title = match port.name {
            connector::NAME => "JMX port",
            name if name == JOLOKIA.name => "Jolokia agent",
            _ => "JMX exporter agent",
        };
        let line = format!("{}: {}", format!("{title} {}", port.address).trim_end(), port.verdict(own));
        let _ = writeln!(report, "  {}", output::visible(&line));
        for note in port.other_service(own).into_iter().chain(port.notes()) {
            let _ = writeln!(report, "    {}", output::visible(&note));
        }
    }
    if report.is_empty() { report } else { format!("Ports that the Java options name:\n{report}") }
}

fn locked_text(keys: &Keys) -> String {
    format!("{} serves no metrics on this port, since the agent restricts access to it", keys.address)
}

fn owner<'a>(own: &'a [Listener], address: &str) -> Option<&'a Listener> {
    own.iter().find(|it| listener::overlap(&it.address, address))
}
