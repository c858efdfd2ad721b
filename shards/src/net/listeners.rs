//! The acceptor's listening sockets. They are opened at startup, and opened or closed as the broker's config
//! changes.
//!
//! As in Kafka, a listener is identified by its name: if only its address changes, it keeps the old address
//! until a restart. An id is reused for another name only when it has no connections left.
//!
//! A broker's listener holds its port from the start, but refuses connections unless the broker serves.
//! A client then tries its next broker at once, whereas in the listen queue it would wait for a timeout.
//!
//! `connection_quotas.rs` decides which connections are admitted.

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::os::fd::OwnedFd;

use broker::messages::ids::ListenerId;
use metadata::config::relations::NodeConfig;
use metadata::config::static_config::StaticConfig;

use crate::net::names::{self, Find};
use crate::notice::ListenerSetup;
use crate::setup::{Setup, StartError};
use crate::sys;

/// The acceptor's state for one listener.
pub struct Listening {
    pub name: String,
    /// `None` while the listener is closed.
    pub socket: Option<OwnedFd>,
    /// Whether its connections go to the quorum's core.
    pub for_controller: bool,
    /// See [`ListenerSetup::when_ready`].
    pub when_ready: bool,
}

/// The options of listening sockets.
#[derive(Clone, Copy, Debug)]
pub struct Sockets {
    /// `socket.listen.backlog.size`
    pub backlog: i32,
    /// `socket.receive.buffer.bytes`; `None` leaves it to the kernel.
    pub receive_buffer: Option<i32>,
    /// Whether the listeners with `when_ready` listen.
    pub is_listening: bool,
}

/// The listeners of a node, by id.
pub struct Listeners {
    all: Vec<Listening>,
    sockets: Sockets,
}

impl Listeners {
    /// Opens the initial listeners, and returns their bound addresses.
    pub fn open(setup: &Setup) -> Result<(Self, Vec<SocketAddr>), StartError> {
        let sockets =
            Sockets { backlog: setup.backlog, receive_buffer: setup.receive_buffer, is_listening: false };
        // An IPv6 listener may share its port with one on 0.0.0.0 (KIP-797), so it binds first.
        let mut order: Vec<(usize, &ListenerSetup)> = setup.listeners.iter().enumerate().collect();
        order.sort_by_key(|(_, listener)| listener.host == "0.0.0.0");
        let mut opened = Vec::new();
        for (number, listener) in order {
            let socket = sockets.open(listener, names::look_up)?;
            let address = sys::net::local_address(&socket).map_err(StartError::System)?;
            opened.push((number, Listening::new(listener, socket), address));
        }
        opened.sort_by_key(|(number, ..)| *number);
        let (all, addresses) = opened.into_iter().map(|(_, listening, address)| (listening, address)).unzip();
        Ok((Self { all, sockets }, addresses))
    }

    /// Makes the broker's listeners take or refuse connections.
    pub fn set_listening(&mut self, on: bool) -> Result<(), StartError> {
        if std::mem::replace(&mut self.sockets.is_listening, on) == on {
            return Ok(());
        }
        for Listening { name, socket, .. } in self.all.iter().filter(|listener| listener.when_ready) {
            let Some(socket) = socket else { continue };
            let address = sys::net::local_address(socket).map_err(StartError::System)?;
            let result = match on {
                true => sys::net::start_listening(socket, self.sockets.backlog),
                false => sys::net::stop_listening(socket),
            };
            result.map_err(|error| StartError::Bind { listener: name.clone(), address, error })?;
        }
        Ok(())
    }

    /// The number of listener ids, including those of closed listeners.
    pub fn len(&self) -> usize {
        self.all.len()
    }

    /// The listener names, by id.
    pub fn names(&self) -> Vec<String> {
        self.all.iter().map(|listener| listener.name.clone()).collect()
    }

    pub fn get(&self, id: ListenerId) -> &Listening {
        &self.all[usize::from(id.0)]
    }

    /// The open listeners.
    pub fn iter(&self) -> impl Iterator<Item = (ListenerId, &Listening)> {
        let all = self.all.iter().enumerate().map(|(slot, listener)| (ListenerId(slot as u16), listener));
        all.filter(|(_, listener)| listener.socket.is_some())
    }

    /// Closes the listeners that are not in `wanted`, and returns their ids.
    pub fn close_others(&mut self, wanted: &[ListenerSetup]) -> Vec<ListenerId> {
        let is_wanted = |name: &str| wanted.iter().any(|listener| listener.name == name);
        let surplus = self.iter().filter(|(_, listener)| !is_wanted(&listener.name));
        let closed: Vec<ListenerId> = surplus.map(|(id, _)| id).collect();
        for id in &closed {
            self.all[usize::from(id.0)].socket = None;
        }
        closed
    }

    /// Whether a listener of that name is open.
    pub fn has(&self, name: &str) -> bool {
        self.iter().any(|(_, listener)| listener.name == name)
    }

    /// Opens a new listener whose host has been resolved. Returns its id, unless the id already had this
    /// name. `is_idle` reports whether an id has no connections.
    pub fn open_new(
        &mut self,
        wanted: &ListenerSetup,
        is_idle: impl Fn(ListenerId) -> bool,
    ) -> Result<Option<ListenerId>, StartError> {
        let listening = Listening::new(wanted, self.sockets.open(wanted, names::literal)?);
        let ids = (0..self.all.len()).map(|slot| ListenerId(slot as u16));
        let mut closed = ids.filter(|id| self.get(*id).socket.is_none());
        if let Some(same) = closed.clone().find(|id| self.get(*id).name == wanted.name) {
            self.all[usize::from(same.0)] = listening;
            return Ok(None);
        }
        let id = closed.find(|id| is_idle(*id)).unwrap_or(ListenerId(self.all.len() as u16));
        match self.all.get_mut(usize::from(id.0)) {
            Some(slot) => *slot = listening,
            None => self.all.push(listening),
        }
        Ok(Some(id))
    }
}

impl Listening {
    fn new(setup: &ListenerSetup, socket: OwnedFd) -> Self {
        Self {
            name: setup.name.clone(),
            socket: Some(socket),
            for_controller: setup.for_controller,
            when_ready: setup.when_ready,
        }
    }
}

/// The length of the listen queues. Kafka's default of 50 suits one connection from each follower, but each
/// of a follower's shards has its own. So unless the operator has chosen, `net.core.somaxconn` is the limit.
pub fn backlog(config: &StaticConfig) -> i32 {
    let is_set = config.originals().contains_key("socket.listen.backlog.size");
    if is_set { config.fixed.socket_listen_backlog_size } else { i32::from(u16::MAX) }
}

/// Builds the setup of each endpoint in `listeners`.
pub fn of(node: &NodeConfig, listeners: &[metadata::config::listener::Endpoint]) -> Vec<ListenerSetup> {
    listeners
        .iter()
        .map(|listener| ListenerSetup {
            name: listener.name.clone(),
            host: listener.host.clone().unwrap_or_default(),
            port: listener.port,
            for_controller: node.is_controller_listener(&listener.name),
            when_ready: !node.is_controller_listener(&listener.name),
        })
        .collect()
}

impl Sockets {
    fn open(self, listener: &ListenerSetup, find: Find) -> Result<OwnedFd, StartError> {
        let unresolved = |error| StartError::Resolve {
            listener: listener.name.clone(),
            host: listener.host.clone(),
            error,
        };
        let mut address = match listener.host.as_str() {
            "" => SocketAddr::from((Ipv4Addr::UNSPECIFIED, 0)),
            host => find(host).map_err(unresolved)?,
        };
        address.set_port(listener.port);
        let failed = |error| StartError::Bind { listener: listener.name.clone(), address, error };
        let socket = listen(address, self.backlog, self.receive_buffer).map_err(failed)?;
        if listener.when_ready && !self.is_listening {
            sys::net::stop_listening(&socket).map_err(failed)?;
        }
        if listener.for_controller {
            // Accepted connections inherit both, so they hold from their first response on.
            sys::tcp::shorten_retransmission_timeout(&socket);
            sys::tcp::hasten_acknowledgements(&socket);
        }
        Ok(socket)
    }
}

/// Opens a non-blocking listening socket. As in Java, 0.0.0.0 accepts IPv6 connections too, unless the host
/// has no IPv6 or another socket has that port for IPv6.
pub fn listen(address: SocketAddr, backlog: i32, receive_buffer: Option<i32>) -> io::Result<OwnedFd> {
    let bind = |address| sys::net::listen(address, backlog, receive_buffer);
    if address.ip() == Ipv4Addr::UNSPECIFIED
        && let Ok(socket) = bind((Ipv6Addr::UNSPECIFIED, address.port()).into())
    {
        return Ok(socket);
    }
    bind(address)
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, TcpStream};
    use std::sync::Arc;

    use super::*;
    use crate::files::disk::RealDisk;

    fn open(hosts: &[&str], port: u16) -> (Listeners, u16) {
        let listener = |host: &&str| ListenerSetup {
            name: (*host).to_owned(),
            host: (*host).to_owned(),
            port,
            for_controller: false,
            when_ready: true,
        };
        let mut setup = Setup::new(Arc::new(RealDisk::default()), Arc::new(|_, _| {}));
        setup.listeners = hosts.iter().map(listener).collect();
        let (mut listeners, addresses) = Listeners::open(&setup).expect("the port is free");
        assert_eq!(listeners.names(), hosts);
        let port = addresses[0].port();
        assert!(TcpStream::connect(("127.0.0.1", port)).is_err(), "the broker does not serve yet");
        assert!(TcpListener::bind(("127.0.0.1", port)).is_err(), "the broker holds its port");
        listeners.set_listening(true).expect("the port is still ours");
        (listeners, port)
    }

    #[test]
    fn the_default_listen_queue_holds_all_followers_and_a_configured_one_keeps_its_length() {
        let backlog_with = |more: Option<(&str, &str)>| {
            let props = [
                ("node.id", "1"),
                ("process.roles", "broker,controller"),
                ("listeners", "PLAINTEXT://:9092,CONTROLLER://:9093"),
                ("controller.listener.names", "CONTROLLER"),
                ("controller.quorum.voters", "1@localhost:9093"),
            ];
            let props = props.into_iter().chain(more).map(|(key, value)| (key.to_owned(), value.to_owned()));
            backlog(&StaticConfig::load(props.collect()).unwrap().0)
        };
        assert_eq!(backlog_with(Some(("socket.listen.backlog.size", "50"))), 50);
        // 200 brokers, whose shards each have up to five connections.
        assert!(backlog_with(None) as usize >= 200 * crate::cpus::SHARDS_DEFAULT_MAX * 5);
        let socket = listen((Ipv4Addr::LOCALHOST, 0).into(), backlog_with(None), None).unwrap();
        let address = sys::net::local_address(&socket).unwrap();
        // Nothing accepts, so an attempt beyond the queue would time out. Old kernels allow 128.
        let connect = |_| TcpStream::connect_timeout(&address, std::time::Duration::from_secs(30)).unwrap();
        let _queued: Vec<TcpStream> = (0..120).map(connect).collect();
    }

    #[test]
    fn the_ipv4_wildcard_accepts_both_families_and_can_share_its_port() {
        let has_ipv6 = TcpListener::bind("[::1]:0").is_ok();
        let (listeners, port) = open(&["0.0.0.0"], 0);
        assert!(TcpStream::connect(("127.0.0.1", port)).is_ok());
        if !has_ipv6 {
            return skips::not_applicable("this host has no ::1");
        }
        assert!(TcpStream::connect(("::1", port)).is_ok());
        drop(listeners);
        let (_listeners, port) = open(&["0.0.0.0", "::1"], port);
        assert!(["127.0.0.1", "::1"].iter().all(|host| TcpStream::connect((*host, port)).is_ok()));
    }
}
