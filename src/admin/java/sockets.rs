//! Binds the Java ports, and logs why one stays closed.

use super::connector::Connector;
use super::{Http, Port, Sharing, State};
use crate::admin::listener::{self, Keys, Listener};
use crate::admin::server::Endpoint;
use crate::log;
use security::secret::Secret;
use std::io;
use std::net::TcpListener;

/// The JMX port, bound.
pub struct Jmx {
    /// The registry's, and last the connector's if it has its own.
    pub sockets: Vec<TcpListener>,
    pub connector: Connector,
    /// For the ids of remote objects.
    pub seed: Secret,
}

/// Binds the agent that takes the admin listener's port on all addresses, if there is one.
pub fn open_around_admin(ports: &[Port]) -> Option<(TcpListener, Endpoint)> {
    ports.iter().find_map(|port| match &port.state {
        State::Http(http, Sharing::AroundAdmin) => open_agent(port, http),
        _ => None,
    })
}

/// Binds the other ports. Corelog's own listeners are in `endpoints` already, so they win any conflict.
pub fn open(ports: Vec<Port>, endpoints: &mut Vec<(TcpListener, Endpoint)>) -> Option<Jmx> {
    let mut jmx = None;
    for port in ports {
        match &port.state {
            State::Off => log::info(
                "a port of the Java options stays closed",
                &[
                    ("listener", &port.name),
                    ("at", &port.address),
                    ("why", &format!("{} is false", super::ENABLE)),
                ],
            ),
            State::Closed(reason) => log_closed(port.name, &port.address, reason),
            State::Locked(reason, keys) => {
                log_closed(port.name, &port.address, &format!("{reason}; {}", super::locked_text(keys)));
            }
            State::Http(http, Sharing::None) => endpoints.extend(open_agent(&port, http)),
            State::Http(_, Sharing::Within(keys)) => {
                log_shared(&port, keys, endpoints.iter().find_map(|(_, it)| it.listener_of(keys)));
            }
            State::Http(_, Sharing::AroundAdmin) | State::Jmx(_) => {}
        }
        if let State::Jmx(connector) = port.state {
            let opened = open_jmx(&port.address, connector);
            jmx = opened.inspect_err(|error| log_closed(port.name, &port.address, &error.to_string())).ok();
        }
    }
    jmx
}

fn open_jmx(registry: &str, connector: Connector) -> io::Result<Jmx> {
    let mut sockets = vec![crate::admin::bind(registry)?];
    if let Some(address) = &connector.address {
        sockets.push(crate::admin::bind(address).map_err(|it| io::Error::other(format!("{address}: {it}")))?);
    }
    let seed = client::random_secret()?;
    sockets.iter().try_for_each(|socket| log_open(super::connector::NAME, socket))?;
    if let Some(warning) = &connector.warning {
        log::warn("the JMX password file is not private", &[("why", warning)]);
    }
    Ok(Jmx { sockets, connector, seed })
}

fn open_agent(port: &Port, http: &Http) -> Option<(TcpListener, Endpoint)> {
    let socket =
        crate::admin::bind(&port.address).and_then(|socket| log_open(port.name, &socket).map(|()| socket));
    let socket = socket.inspect_err(|error| log_closed(port.name, &port.address, &error.to_string())).ok()?;
    Some((socket, Endpoint::of_agent(&port.address, http.clone())))
}

fn log_shared(port: &Port, keys: &Keys, owner: Option<&Listener>) {
    let Some(owner) = owner else {
        return log_closed(
            port.name,
            &port.address,
            &format!("{} has this port, and is not open", keys.address),
        );
    };
    log::info(
        "adding the series of the JMX exporter's rules",
        &[("at", &owner.address), ("listener", &keys.name)],
    );
    if listener::is_wildcard(&port.address) && !listener::is_wildcard(&owner.address) {
        let reason = format!("{} has this port, and serves it only on {}", keys.address, owner.address);
        log_closed(port.name, &port.address, &reason);
    }
}

fn log_open(name: &str, socket: &TcpListener) -> io::Result<()> {
    log::info("serving a port of the Java options", &[("at", &socket.local_addr()?), ("listener", &name)]);
    Ok(())
}

fn log_closed(name: &str, address: &str, reason: &str) {
    let message = format!("cannot open the {name} listener; running without it");
    log::error(&message, &[("at", &address), ("why", &reason)]);
}
