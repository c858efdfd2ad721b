//! The admin server: metrics and health checks over HTTP, on a thread of its own.
//!
//! It serves `/metrics` for Prometheus, `/live` and `/ready` for orchestrators and load balancers, and
//! `/jolokia/` for JMX collectors. Values come from a `view` of the node, and `metrics` renders them.
//! `console/` serves the web console, on the admin listener only. `agent.rs` has the routes of a Strimzi pod.
//! `java/` decides which ports of Kafka's Java options open, and `jmx/` serves the JMX port.
//!
//! What may block runs on background threads: the console's calls, the JMX exporter's rules, and measuring
//! the lag of groups.
//!
//! Shards are queried asynchronously, and serve clients with or without this server. A port that is in use is
//! logged.
//!
//! Bounds: a fixed number of connections, one view at a time, request bodies of 1 MiB.

pub mod access;
pub mod agent;
mod connections;
mod console;
mod host;
pub mod java;
mod jmx;
pub mod listener;
pub mod reporter;
mod server;
mod socket;

pub use console::{
    PEER_TIMEOUT as CONSOLE_PEER_TIMEOUT, api_named, config as console_view, session as console_session,
    url as console_url,
};

use crate::log;
use crate::metrics::bean_filter;
use crate::view::{Facts, Lifecycle, lag};
use listener::{ADMIN, Listener, REPORTER};
use metadata::config::static_config::StaticConfig;
use server::{Endpoint, Server};
use shards::Observer;
use std::io::ErrorKind;
use std::net::{SocketAddr, TcpListener, ToSocketAddrs};
use std::rc::Rc;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, channel};

pub struct Config {
    /// In the order in which they bind.
    pub listeners: Vec<Listener>,
    pub java: java::Config,
    pub lag_series_max: usize,
    pub console: Option<::console::config::Config>,
    pub console_view: console_view::Config,
}

/// Starts the admin server if a listener is configured. It runs until the process exits. The channel gets the
/// console's URL once it is served.
pub fn start(
    config: Config,
    file: &StaticConfig,
    cluster: &str,
    observer: Observer,
) -> (Lifecycle, Receiver<String>) {
    let lifecycle = Lifecycle::starting();
    let (url_sender, console_url) = channel();
    let Config { listeners, java, lag_series_max, console, console_view: view } = config;
    if listeners.is_empty() && !java.names_port() {
        return (lifecycle, console_url);
    }
    let facts = Arc::new(Facts::new(file, cluster));
    let own_lifecycle = lifecycle.clone();
    let originals = file.originals().clone();
    let is_admin_configured = originals.contains_key(ADMIN.address);
    let reporter = reporter::Reporter::new(&originals);
    let serve = move || {
        let new =
            |config| console::Service::new(config, &view, observer.clone(), &facts, own_lifecycle.clone());
        let console = console.map(new).transpose()?.map(Rc::new);
        let ports = java.ports(&listeners);
        let endpoint = |config: &Listener, address: SocketAddr| {
            let tls = observer.listener_tls(config.keys.name);
            let console = console.clone().filter(|_| *config.keys != REPORTER);
            if console.is_some() && *config.keys == ADMIN {
                let url = console::url(address, tls.is_some());
                log::info("serving the web console", &[("url", &url)]);
                let _ = url_sender.send(url);
            }
            Endpoint::new(config.clone(), tls, console).with_agents(&ports)
        };
        let mut endpoints: Vec<(TcpListener, Endpoint)> = Vec::new();
        let mut open = |config: &Listener| -> std::io::Result<()> {
            if let Some((socket, reporter)) = endpoints.iter_mut().find(|(_, it)| it.has_port_of(config)) {
                reporter.share_with(endpoint(config, socket.local_addr()?));
            } else if *config.keys == ADMIN
                && let Some((socket, mut agent)) = java::sockets::open_around_admin(&ports)
            {
                log_serving(&socket, config)?;
                agent.share_with(endpoint(config, socket.local_addr()?));
                endpoints.push((socket, agent));
            } else {
                let socket = bind(&config.address)?;
                log_serving(&socket, config)?;
                let address = socket.local_addr()?;
                endpoints.push((socket, endpoint(config, address)));
            }
            Ok(())
        };
        for config in &listeners {
            if let Err(error) = open(config) {
                // Several nodes of one host compete for the default port, which is not a config error.
                let log = if is_admin_configured || *config.keys != ADMIN { log::error } else { log::warn };
                let lost = if listeners.len() == 1 { "/metrics, /live and /ready" } else { "it" };
                let message =
                    format!("cannot open the {} listener; running without {lost}", config.keys.name);
                log(&message, &[("at", &config.address), ("why", &error)]);
            }
        }
        drop(url_sender);
        let jmx = java::sockets::open(ports, &mut endpoints);
        shards::run_in_background();
        let lag = lag::Monitor::new(
            observer.clone(),
            facts.node_id,
            if facts.is_broker { lag_series_max } else { 0 },
        );
        let filter = bean_filter::Source::new(&originals);
        Server::new(observer, facts, own_lifecycle, lag, reporter, filter).run(endpoints, jmx)
    };
    let failed =
        |error: std::io::Error| log::error("cannot serve metrics and health checks", &[("why", &error)]);
    // Resolving a name may take long, and the calling thread handles signals.
    let work = move || serve().unwrap_or_else(failed);
    if let Err(error) = std::thread::Builder::new().name("admin".into()).spawn(work) {
        failed(error);
    }
    (lifecycle, console_url)
}

fn bind(address: &str) -> std::io::Result<TcpListener> {
    // A name may resolve to IPv4 and IPv6. If the first address is in use, binding the other would hide that.
    let first = address.to_socket_addrs()?.min_by_key(SocketAddr::is_ipv6).ok_or(ErrorKind::NotFound)?;
    Ok(TcpListener::from(shards::listen(first, BACKLOG, None)?))
}

fn log_serving(listener: &TcpListener, config: &Listener) -> std::io::Result<()> {
    log::info(
        "serving metrics and health checks",
        &[("at", &listener.local_addr()?), ("listener", &config.keys.name)],
    );
    Ok(())
}

const BACKLOG: i32 = 128;
