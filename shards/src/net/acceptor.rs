//! The acceptor: one thread that accepts on all listeners and assigns each connection to the core with the
//! fewest. It opens and closes listeners to match the broker's config.
//!
//! It keeps the connection counts, since no other thread sees all connections; cores report closed
//! connections to it. Connections of a controller listener go to the quorum's core. The acceptor never reads
//! from a connection.
//!
//! Invariants:
//! - a listener that may not accept is not polled, so waiting connections stay in the kernel's backlog;
//! - one descriptor is kept in reserve. When descriptors run out, it is used to accept and close one
//!   connection, so that the client sees the failure, and then accepting pauses.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use broker::messages::ids::{CoreId, ListenerId};
use broker::messages::log::{Level, LogLine, STUCK_SHARD};
use broker::messages::security::SecurityUpdate;
use protocol::Mono;

use crate::backend::Bell;
use crate::clock;
use crate::inbox::Command;
use crate::net::close_log::CloseLog;
use crate::net::connection_quotas::{Gate, ListenerLimits, Quotas, Verdict};
use crate::net::handshakes::{Accepted, HandshakeThreads, Handshakes};
use crate::net::limits;
use crate::net::listeners::Listeners;
use crate::net::load::Host;
use crate::net::names::{self, Names};
use crate::net::rates::AddressRates;
use crate::net::sockets::Releases;
use crate::net::stores::{SecuredListener, Stores};
use crate::notice::{Configured, ListenerSetup, Notice, Notify};
use crate::setup::StartError;
use crate::sys;

/// State through which other threads control the acceptor.
pub struct Controls {
    /// Wakes the acceptor.
    pub bell: Arc<Bell>,
    /// The node is ready for clients.
    pub is_ready: AtomicBool,
    /// The broker's listeners take connections. Controller listeners always do.
    pub is_listening: AtomicBool,
    /// The acceptor must exit.
    pub is_stopped: AtomicBool,
    /// The next broker config to apply.
    pub configured: Mutex<Option<Configured>>,
    /// The listener names, by id.
    pub listeners: Mutex<Vec<String>>,
    pub rejected_connections: RejectedConnections,
    /// By listener id.
    pub blocked: Mutex<Vec<BlockedTime>>,
}

/// The time for which a listener was not polled because of a limit.
#[derive(Clone, Copy, Default)]
pub struct BlockedTime {
    earlier: Duration,
    since: Option<Mono>,
}

impl BlockedTime {
    pub fn until(self, now: Mono) -> Duration {
        self.earlier + self.since.map_or(Duration::ZERO, |since| now.since(since))
    }
}

/// Connections rejected or closed because of a limit.
#[derive(Default)]
pub struct RejectedConnections {
    /// Rejected by `max.connections.per.ip`.
    pub of_address: AtomicU64,
    /// Rejected by the IP address's `connection_creation_rate` quota.
    pub over_rate: AtomicU64,
    /// Rejected because the process was out of descriptors.
    pub without_descriptor: AtomicU64,
    /// Evicted to stay within `max.connections`.
    pub evicted: AtomicU64,
}

impl Controls {
    /// Passes a new config to the acceptor.
    pub fn configure(&self, configured: Configured) {
        *self.configured.lock().unwrap_or_else(PoisonError::into_inner) = Some(configured);
        self.bell.raise();
    }
}

/// The security state of an open listener.
pub struct Secured {
    listener: Arc<SecuredListener>,
    /// `None` without TLS.
    handshakes: Option<Handshakes>,
}

impl Secured {
    pub fn start(
        listener: Arc<SecuredListener>,
        releases: &Arc<Releases>,
        threads: &HandshakeThreads,
    ) -> io::Result<Self> {
        let handshakes = listener.tls.clone().map(|tls| Handshakes::start(&tls, releases, threads));
        Ok(Self { handshakes: handshakes.transpose()?, listener })
    }
}

pub struct Acceptor {
    pub listeners: Listeners,
    /// One entry per open listener; empty if `stores` was created without a config.
    pub secured: Vec<Secured>,
    pub handshake_threads: HandshakeThreads,
    pub stores: Arc<Stores>,
    pub shards: Vec<Host>,
    /// The quorum's core.
    pub quorum: Option<Host>,
    /// Counts and limits of the broker's listeners.
    pub quotas: Quotas,
    /// The quotas of controller listeners, which Kafka counts separately.
    pub controller_quotas: Quotas,
    /// The connection rate quotas per IP address, across all listeners.
    pub rates: AddressRates,
    /// The inter-broker listener.
    pub inter_broker: Option<ListenerId>,
    /// Closed connections that the quotas still count.
    pub releases: Arc<Releases>,
    pub controls: Arc<Controls>,
    /// `socket.send.buffer.bytes`; `None` leaves it to the kernel.
    pub send_buffer: Option<i32>,
    /// Descriptor numbers from this value on are reserved for files, and are not used for connections.
    pub descriptor_max: i32,
    /// Receives log messages.
    pub notify: Notify,
    pub close_log: CloseLog,
}

/// Connections accepted from one listener before the others get their turn.
const ACCEPTS_PER_ROUND_MAX: usize = 64;
/// How long accepting pauses when no descriptor is left.
const PAUSE: Duration = Duration::from_millis(100);
/// The shortest interval between log messages about that pause.
const LOG_INTERVAL: Duration = Duration::from_secs(10);
const NO_DESCRIPTOR: &str = "no file descriptor is left for connections";

impl Acceptor {
    /// Accepts until stopped; then the listeners are closed.
    pub fn run(mut self) {
        let mut reserve = std::fs::File::open("/dev/null").ok();
        let mut ended: Vec<(ListenerId, IpAddr)> = Vec::new();
        let mut ready = Vec::new();
        let mut paused_until = Mono(0);
        let mut logged_at: Option<Mono> = None;
        let mut is_any_full = false;
        let mut is_ready = false;
        let mut is_listening = false;
        let mut names = Names::new(names::look_up, Arc::clone(&self.controls.bell));
        let mut newest: Option<Configured> = None;
        self.on_listeners_changed();
        self.stores.subscribe(Arc::clone(&self.controls.bell));
        while !self.controls.is_stopped.load(Ordering::Acquire) {
            self.releases.take(is_any_full, &mut ended);
            for (listener, address) in ended.drain(..) {
                self.quotas_of(listener).released(listener, address);
            }
            // Read before the limits, so that limits set before readiness apply to the first client.
            let is_node_ready = self.controls.is_ready.load(Ordering::Acquire);
            let configured = self.controls.configured.lock().unwrap_or_else(PoisonError::into_inner).take();
            if let Some(configured) = configured {
                names.put(newest.insert(configured).clone());
            } else if self.stores.take_late_listener()
                && let Some(newest) = &newest
            {
                names.put(newest.clone());
            }
            // The key store renewal thread gets each config first, so no listener is opened and no client
            // accepted before its TLS and SASL settings apply.
            let are_stores_busy = self.stores.is_busy();
            if let Some(props) = self.stores.take_resolved() {
                self.notify_cores(&SecurityUpdate::Resolved(props));
            }
            while !are_stores_busy
                && let Some(Configured { mut limits, listeners }) =
                    names.take(|name| self.listeners.has(name))
            {
                if let Some(listeners) = listeners {
                    self.reconcile_listeners(&listeners);
                    limits.listeners = self.limits_by_id(&listeners, &limits.listeners);
                }
                self.rates.set_limits(&limits.addresses, limits::resolved);
                self.controller_quotas.set_limits(limits.clone(), limits::resolved);
                self.quotas.set_limits(limits, limits::resolved);
                self.evict_surplus();
            }
            let may_accept = is_ready || !(are_stores_busy || names.is_busy());
            // A later lookup must not reset the connections that are queued.
            is_listening = (may_accept || is_listening) && self.controls.is_listening.load(Ordering::Acquire);
            if let Err(error) = self.listeners.set_listening(is_listening) {
                return (self.notify)(CoreId(0), Notice::Fatal(error.to_string().into()));
            }
            if is_node_ready && may_accept && !std::mem::replace(&mut is_ready, true) {
                (self.notify)(CoreId(0), Notice::Ready);
            }
            let now = clock::mono();
            let (open, next, is_full) = self.gates(now, paused_until, is_ready && is_listening);
            let next = next.min(self.rates.close_due(now));
            if is_full && !is_any_full {
                // A connection may have closed before wake-ups were enabled, so check once more.
                is_any_full = true;
                continue;
            }
            is_any_full = is_full;
            let mut fds: Vec<BorrowedFd<'_>> = vec![self.controls.bell.event()];
            let sockets = open.iter().filter_map(|&id| self.listeners.get(id).socket.as_ref());
            fds.extend(sockets.map(AsFd::as_fd));
            let timeout = if next == Mono::NEVER {
                -1
            } else {
                i32::try_from(next.since(now).as_millis()).unwrap_or(i32::MAX).saturating_add(1)
            };
            if sys::wait::poll_readable(&fds, &mut ready, timeout).is_err() {
                // The kernel is temporarily out of memory.
                std::thread::sleep(PAUSE);
                continue;
            }
            if ready[0] {
                sys::wait::lower(self.controls.bell.event());
            }
            for (&id, _) in open.iter().zip(&ready[1..]).filter(|&(_, &is_ready)| is_ready) {
                if let Err(error) = self.accept_from(id, &mut reserve) {
                    let now = clock::mono();
                    paused_until = now.after(PAUSE);
                    if logged_at.is_none_or(|then| now.since(then) > LOG_INTERVAL) {
                        logged_at = Some(now);
                        self.emit_log(Level::Error, "accepting pauses", vec![("error", error.to_string())]);
                    }
                }
            }
        }
    }

    /// Returns the listeners that may accept now, the time at which the next throttle ends, and whether any
    /// listener is at its connection limit.
    fn gates(&mut self, now: Mono, paused_until: Mono, is_ready: bool) -> (Vec<ListenerId>, Mono, bool) {
        let mut open = Vec::new();
        let mut next = Mono::NEVER;
        let mut is_full = false;
        if paused_until > now {
            return (open, paused_until, false);
        }
        let may_accept = |when_ready: bool| is_ready || !when_ready;
        let listening = self.listeners.iter().filter(|(_, listener)| may_accept(listener.when_ready));
        let ids: Vec<ListenerId> = listening.map(|(id, _)| id).collect();
        for id in ids {
            let gate = self.quotas_of(id).gate(id, now);
            self.record_blocked(id, gate != Gate::Open, now);
            match gate {
                Gate::Open => open.push(id),
                Gate::Full => is_full = true,
                Gate::Until(time) => next = next.min(time),
            }
        }
        (open, next, is_full)
    }

    fn record_blocked(&self, id: ListenerId, is_blocked: bool, now: Mono) {
        let mut all = self.controls.blocked.lock().unwrap_or_else(PoisonError::into_inner);
        all.resize(self.listeners.len(), BlockedTime::default());
        let time = &mut all[usize::from(id.0)];
        *time = BlockedTime { earlier: time.until(now), since: is_blocked.then_some(now) };
    }

    fn accept_from(&mut self, id: ListenerId, reserve: &mut Option<std::fs::File>) -> io::Result<()> {
        for round in 0..ACCEPTS_PER_ROUND_MAX {
            if round > 0 && self.quotas_of(id).gate(id, clock::mono()) != Gate::Open {
                return Ok(());
            }
            let Some(listening) = &self.listeners.get(id).socket else { return Ok(()) };
            let (socket, address) = match sys::net::accept(listening.as_fd()) {
                Ok(accepted) => accepted,
                Err(error) => match error.raw_os_error() {
                    Some(libc::EAGAIN | libc::EINTR) => return Ok(()),
                    Some(libc::EMFILE | libc::ENFILE) => {
                        *reserve = None;
                        let client = sys::net::accept(listening.as_fd()).map(|(_, address)| address);
                        self.controls.rejected_connections.without_descriptor.fetch_add(1, Ordering::Relaxed);
                        *reserve = std::fs::File::open("/dev/null").ok();
                        if let Ok(client) = client {
                            self.log_rejection(id, client, NO_DESCRIPTOR);
                        }
                        return Err(error);
                    }
                    // These errors concern one connection, which is already closed.
                    Some(
                        libc::ECONNABORTED
                        | libc::EPERM
                        | libc::EPROTO
                        | libc::ENOPROTOOPT
                        | libc::EOPNOTSUPP
                        | libc::ENETDOWN
                        | libc::ENETUNREACH
                        | libc::EHOSTDOWN
                        | libc::EHOSTUNREACH
                        | libc::ENONET,
                    ) => continue,
                    _ => return Err(error),
                },
            };
            if socket.as_raw_fd() >= self.descriptor_max {
                self.controls.rejected_connections.without_descriptor.fetch_add(1, Ordering::Relaxed);
                self.log_rejection(id, address, NO_DESCRIPTOR);
                return Err(io::Error::from_raw_os_error(libc::EMFILE));
            }
            let now = clock::mono();
            if let Some(wait) = self.rates.connected(now, address.ip()) {
                self.controls.rejected_connections.over_rate.fetch_add(1, Ordering::Relaxed);
                self.log_rejection(id, address, "the address exceeds its connection_creation_rate quota");
                self.rates.reject(now.after(wait), socket);
                continue;
            }
            sys::net::prepare(&socket, self.send_buffer);
            if self.listeners.get(id).for_controller {
                sys::tcp::tune_accepted_link(&socket);
            }
            match self.quotas_of(id).accepted(id, address.ip()) {
                Verdict::TooManyOfAddress => {
                    self.controls.rejected_connections.of_address.fetch_add(1, Ordering::Relaxed);
                    self.log_rejection(id, address, "the address has reached max.connections.per.ip");
                }
                Verdict::Admit => {
                    // The new connection must not be the one evicted.
                    self.evict_surplus();
                    self.hand_over(id, socket, address);
                }
            }
        }
        Ok(())
    }

    fn hand_over(&mut self, listener: ListenerId, socket: OwnedFd, address: SocketAddr) {
        // If all shards are stuck, the connection waits for one, unless other brokers have taken over.
        let willing = self.shards.iter().filter(|host| !host.inbox.is_rejecting());
        let is_client = self.inter_broker != Some(listener);
        let least = willing.min_by_key(|host| (host.inbox.is_stuck(), host.load.rank(is_client)));
        let host = match &self.quorum {
            Some(quorum) if self.listeners.get(listener).for_controller || self.shards.is_empty() => {
                Some(quorum)
            }
            _ => least,
        };
        let Some(host) = host else {
            self.log_rejection(listener, address, STUCK_SHARD);
            return self.quotas_of(listener).released(listener, address.ip());
        };
        let name = &self.listeners.get(listener).name;
        host.load.joined(is_client);
        let secured = self.secured.iter().find(|secured| secured.listener.endpoint.name == *name);
        match secured.and_then(|secured| secured.handshakes.as_ref()) {
            Some(handshakes) => {
                let socket = socket.into();
                let host = host.clone();
                let at = Instant::now();
                handshakes.push(Accepted { socket, listener, address, host, is_client, at });
            }
            None => {
                let transport = socket.into();
                let at = clock::mono();
                host.inbox.put(Command::Open { transport, listener, address, user: None, at });
            }
        }
    }

    fn log_rejection(&mut self, listener: ListenerId, client: SocketAddr, reason: &str) {
        let fields =
            vec![("client", client.to_string()), ("listener", self.listeners.get(listener).name.clone())];
        self.close_log.log(Level::Warn, fields, reason);
    }

    fn quotas_of(&mut self, listener: ListenerId) -> &mut Quotas {
        if self.listeners.get(listener).for_controller {
            &mut self.controller_quotas
        } else {
            &mut self.quotas
        }
    }

    /// Evicts connections above `max.connections`.
    fn evict_surplus(&mut self) {
        let spared = self.protected();
        let of_shards = evict(&self.shards, self.quotas.surplus(), spared);
        self.quotas.record_evictions(of_shards);
        let of_quorum = evict(self.quorum.as_slice(), self.controller_quotas.surplus(), spared);
        self.controller_quotas.record_evictions(of_quorum);
        let evicted_count = u64::from(of_shards + of_quorum);
        self.controls.rejected_connections.evicted.fetch_add(evicted_count, Ordering::Relaxed);
    }

    /// Opens and closes listeners to match the config. A failed bind is retried at the next config change.
    fn reconcile_listeners(&mut self, wanted: &[ListenerSetup]) {
        let usable = self.stores.listeners();
        // A listener that was removed and added again is reopened, even if the config between the two was
        // skipped.
        self.secured.retain(|Secured { listener, .. }| {
            usable.iter().flatten().any(|known| Arc::ptr_eq(known, listener))
                && wanted.iter().any(|setup| setup.name == listener.endpoint.name)
        });
        let is_secured = |name: &str| self.secured.iter().any(|it| it.listener.endpoint.name == name);
        let mut kept = wanted.to_vec();
        kept.retain(|setup| usable.is_none() || is_secured(&setup.name));
        for listener in self.listeners.close_others(&kept) {
            self.hosts().for_each(|host| host.inbox.put(Command::Leave { listener }));
            let name = self.listeners.get(listener).name.clone();
            self.emit_log(Level::Info, "closed listener", vec![("listener", name)]);
        }
        for setup in wanted {
            if self.listeners.has(&setup.name) {
                continue;
            }
            let security = usable.iter().flatten().find(|known| known.endpoint.name == setup.name);
            if usable.is_some() && security.is_none() {
                // The renewal thread has logged the cause.
                continue;
            }
            let secured =
                security.map(|it| Secured::start(Arc::clone(it), &self.releases, &self.handshake_threads));
            let known = self.listeners.len();
            let quotas = &self.quotas;
            let opened = (secured.transpose().map_err(StartError::Thread))
                .and_then(|secured| Ok((secured, self.listeners.open_new(setup, |id| quotas.is_idle(id))?)));
            match opened {
                Ok((secured, new)) => {
                    if let Some(secured) = secured {
                        let SecuredListener { endpoint, props, .. } = &*secured.listener;
                        self.notify_cores(&SecurityUpdate::ListenerOpening(
                            endpoint.clone(),
                            Arc::clone(props),
                        ));
                        self.secured.push(secured);
                    }
                    if let Some(listener) = new {
                        // The cores must know the listener before its first connection.
                        let listens = || Command::Listens { listener, name: setup.name.clone() };
                        self.hosts().for_each(|host| host.inbox.put(listens()));
                    }
                    self.emit_log(Level::Info, "opened listener", vec![("listener", setup.name.clone())]);
                }
                Err(error) => {
                    let why = vec![("error", error.to_string())];
                    self.emit_log(Level::Error, "failed to open listener", why);
                }
            }
            if self.listeners.len() > known {
                self.quotas.add();
                self.controller_quotas.add();
            }
        }
        self.on_listeners_changed();
    }

    fn notify_cores(&self, update: &SecurityUpdate) {
        self.hosts().for_each(|host| host.inbox.put(Command::Security(update.clone())));
    }

    fn hosts(&self) -> impl Iterator<Item = &Host> {
        self.shards.iter().chain(&self.quorum)
    }

    /// Reorders `limits`, which is parallel to `wanted`, by listener id.
    fn limits_by_id(&self, wanted: &[ListenerSetup], limits: &[ListenerLimits]) -> Vec<ListenerLimits> {
        let mut ordered = vec![ListenerLimits::default(); self.listeners.len()];
        for (id, listener) in self.listeners.iter() {
            let index = wanted.iter().position(|wanted| wanted.name == listener.name);
            if let Some(limits) = index.and_then(|index| limits.get(index)) {
                ordered[usize::from(id.0)] = *limits;
            }
        }
        ordered
    }

    /// The listener that is exempt from `max.connections` and from eviction: the inter-broker listener, if
    /// clients have another.
    fn protected(&self) -> Option<ListenerId> {
        let for_brokers = self.listeners.iter().filter(|(_, listener)| !listener.for_controller).count();
        self.inter_broker.filter(|_| for_brokers > 1)
    }

    fn on_listeners_changed(&mut self) {
        self.quotas.protect(self.protected());
        *self.controls.listeners.lock().unwrap_or_else(PoisonError::into_inner) = self.listeners.names();
    }

    fn emit_log(&self, level: Level, message: &'static str, fields: Vec<(&'static str, String)>) {
        (self.notify)(CoreId(0), LogLine::new(level, message, fields).into());
    }
}

/// Evicts `count` connections outside the `spared` listener, each from the core with the most. Returns how
/// many will be closed.
fn evict(hosts: &[Host], count: u32, spared: Option<ListenerId>) -> u32 {
    if count == 0 {
        return 0;
    }
    let mut left: Vec<u32> = hosts.iter().map(|host| host.load.count(spared.is_some())).collect();
    for evicted_count in 0..count {
        let Some((index, most)) = left.iter_mut().enumerate().max_by_key(|(_, left)| **left) else {
            return evicted_count;
        };
        if *most == 0 {
            return evicted_count;
        }
        *most -= 1;
        hosts[index].inbox.put(Command::Evict { spared });
    }
    count
}
