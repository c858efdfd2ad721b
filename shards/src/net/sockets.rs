//! The connections of one core: performs their reads and sends in the order of [`Schedule`], and closes them.
//!
//! Scheduling depends only on sizes, budgets and time. The state machine handles requests and responses.
//!
//! Invariants:
//! - a connection appears at most once in each list, and a list may contain closed connections;
//! - a turn receives and sends a bounded number of bytes, and small transfers do not wait for large ones;
//! - every connection announced by `Accepted`, `Moved` or `Dialed` either moves to another shard or gets one
//!   `Closed` as its last event;
//! - every close has a reason ([`Ended`]), which is logged if it is the node's own;
//! - requests and unsent responses use a bounded amount of memory ([`pressure`]).

mod links;
mod moves;
mod pressure;

use std::cmp::Reverse;
use std::collections::{BinaryHeap, VecDeque};
use std::net::{IpAddr, SocketAddr};
use std::os::fd::AsFd;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use broker::messages::event::Event;
use broker::messages::ids::{ConnId, ListenerId};
use broker::messages::log::Level;
use broker::messages::usage::Usage;
use bytes::Bytes;
use protocol::{Map, Mono};
use storage::FileRef;

use crate::backend::{Backend, Bell, Readiness, WatchKey};
use crate::buffers::Buffers;
use crate::net::close_log::CloseLog;
use crate::net::conn::{Conn, Ended, UNWATCHED};
use crate::net::hosts::HOSTS;
use crate::net::input::Received;
use crate::net::links::Links;
use crate::net::load::Load;
use crate::net::output::{FileLoad, Flushed};
use crate::net::schedule::{Account, Direction, Grant, Schedule, Work};
use crate::net::table::Table;
use crate::net::timing::SocketTiming;
use crate::net::transport::Transport;
use crate::reports::Traffic;
pub use moves::Moving;
use pressure::Pressure;

/// Limits that apply to every connection.
#[derive(Clone, Debug)]
pub struct SocketLimits {
    /// `socket.request.max.bytes`.
    pub request_size_max: usize,
    /// `connections.max.idle.ms`; `None` for never.
    pub idle: Option<Duration>,
    /// The inter-broker listener, whose connections are counted separately.
    pub inter_broker: Option<ListenerId>,
}

/// Closed connections that the acceptor has yet to release from its quotas.
#[derive(Default)]
pub struct Releases {
    list: Mutex<Vec<(ListenerId, IpAddr)>>,
    /// Set while the acceptor waits for a connection to close.
    waits: std::sync::atomic::AtomicBool,
    bell: std::sync::OnceLock<Arc<Bell>>,
}

impl Releases {
    /// Creates an empty list. `bell` wakes the acceptor, which reads the list.
    pub fn new(bell: Arc<Bell>) -> Arc<Self> {
        let this = Self::default();
        let _ = this.bell.set(bell);
        Arc::new(this)
    }

    pub fn put(&self, listener: ListenerId, address: IpAddr) {
        self.list.lock().unwrap_or_else(PoisonError::into_inner).push((listener, address));
        if self.waits.load(Ordering::SeqCst)
            && let Some(bell) = self.bell.get()
        {
            bell.raise();
        }
    }

    /// Takes the closed connections. With `waits`, the next close wakes the acceptor.
    pub fn take(&self, waits: bool, into: &mut Vec<(ListenerId, IpAddr)>) {
        self.waits.store(waits, Ordering::SeqCst);
        into.append(&mut self.list.lock().unwrap_or_else(PoisonError::into_inner));
    }
}

/// The connections of a core.
pub struct Sockets {
    table: Table,
    /// The receive buffers.
    pub buffers: Buffers,
    limits: Arc<SocketLimits>,
    pub schedule: Schedule,
    to_flush: Vec<ConnId>,
    /// Connections that wait for their `Drained` event, in the order in which they asked.
    drained: Vec<ConnId>,
    pub close_log: CloseLog,
    /// Reads that connections need in place of `sendfile`; the loop starts them after each flush.
    pub loads: Vec<FileLoad>,
    pressure: Pressure,
    links: Links,
    pub timing: SocketTiming,
    /// The time of each connection's next idle check; one entry per connection.
    idle: BinaryHeap<Reverse<(Mono, ConnId)>>,
    /// Connections that close once flushed, with their deadlines.
    lingering: VecDeque<(Mono, ConnId)>,
    /// Connections of removed listeners.
    leaving: Vec<ConnId>,
    /// How often each listener was closed. All shards count the same closures.
    closures_counts: Map<ListenerId, u32>,
    spare: Vec<Vec<u8>>,
    releases: Arc<Releases>,
    /// Open connections, for the acceptor.
    load: Arc<Load>,
    /// Indexed by listener id.
    traffic: Vec<Traffic>,
    /// Connections closed by `connections.max.idle.ms`.
    pub closed_idle: u64,
    /// Connections closed because of an invalid frame length.
    pub closed_bad_length: u64,
    /// Connections closed because a file ended within a queued range.
    pub closed_short_file: u64,
    /// Connections closed because they did not read their last responses, or held memory that others needed.
    pub closed_stalled: u64,
}

/// Connections of a removed listener that are closed per turn.
const CLOSED_PER_TURN_MAX: usize = 64;
/// In a storm most deferred connections are deferred again, which must not cost more than the responses.
const DRAINED_PER_TURN_MAX: usize = 512;
/// Reading from a connection pauses above this many unsent bytes. Kafka mutes a connection until its response
/// is sent; Corelog keeps reading requests as long as the client keeps reading responses.
const UNSENT_SIZE_MAX: usize = 256 << 10;
/// The lower limit while the send buffer is full, so that small unread responses do not add up over many
/// connections.
const UNSENT_BLOCKED_SIZE_MAX: usize = 32 << 10;
/// Copying this many shared bytes costs less than a slice of their own, here and in the kernel.
const COPIED_SIZE_MAX: usize = 2 << 10;
/// Reading also pauses above this many queued pieces of any size.
const UNSENT_PIECES_MAX: usize = 256;
/// How long a connection that is to be closed may take to send its last bytes.
const LINGER: Duration = Duration::from_secs(30);

impl Sockets {
    pub fn new(
        buffers: Buffers,
        limits: Arc<SocketLimits>,
        releases: Arc<Releases>,
        load: Arc<Load>,
        close_log: CloseLog,
    ) -> Self {
        Self {
            table: Table::default(),
            buffers,
            limits,
            schedule: Schedule::default(),
            to_flush: Vec::new(),
            drained: Vec::new(),
            close_log,
            loads: Vec::new(),
            pressure: Pressure::default(),
            links: Links::default(),
            timing: SocketTiming::default(),
            idle: BinaryHeap::new(),
            lingering: VecDeque::new(),
            leaving: Vec::new(),
            closures_counts: Map::default(),
            spare: Vec::new(),
            releases,
            load,
            traffic: Vec::new(),
            closed_idle: 0,
            closed_bad_length: 0,
            closed_short_file: 0,
            closed_stalled: 0,
        }
    }

    /// Takes a connection from the acceptor.
    pub fn open<B: Backend>(
        &mut self,
        transport: Transport,
        listener: ListenerId,
        (address, user, accepted_at): (SocketAddr, Option<String>, Mono),
        now: Mono,
        backend: &mut B,
        events: &mut Vec<Event>,
    ) {
        let Some(conn) =
            self.insert(transport, Some(listener), address, self.limits.request_size_max, now, backend)
        else {
            // The machine has not seen the connection yet, so it closes without an event.
            self.close_log.warn(address, UNWATCHED);
            return self.release(listener, address.ip());
        };
        self.table.get(conn).expect("it was inserted above").timing.on_accepted(accepted_at);
        self.traffic_of(listener).opened += 1;
        events.push(Event::Accepted { conn, listener, address });
        events.extend(user.map(|user| Event::Certified { conn, user }));
    }

    /// Registers an accepted or outbound connection. Returns `None` if the backend cannot watch it.
    pub fn insert<B: Backend>(
        &mut self,
        transport: Transport,
        listener: Option<ListenerId>,
        address: SocketAddr,
        frame_size_max: usize,
        now: Mono,
        backend: &mut B,
    ) -> Option<ConnId> {
        let id = self.table.insert(|id| Conn::new(id, transport, listener, address, frame_size_max, now));
        if !self.watch(id, now, backend) {
            self.table.remove(id);
            return None;
        }
        Some(id)
    }

    /// Starts serving a newly inserted connection. Returns false if the backend cannot watch it.
    fn watch<B: Backend>(&mut self, id: ConnId, now: Mono, backend: &mut B) -> bool {
        let conn = self.table.get(id).expect("the caller has inserted it");
        if backend.watch(WatchKey(id.0), conn.transport.socket.as_fd()).is_err() {
            return false;
        }
        conn.maybe_queue_read(&mut self.schedule);
        if let Some(idle) = self.limits.idle {
            if self.idle.len() > 2 * self.table.len() + 1024 {
                // Most entries belong to closed connections.
                let table = &mut self.table;
                self.idle.retain(|&Reverse((_, id))| table.get(id).is_some());
            }
            self.idle.push(Reverse((now.after(idle), id)));
        }
        true
    }

    /// Resets the traffic counters of a listener id that is reused for another name.
    pub fn begin(&mut self, listener: ListenerId) {
        if let Some(traffic) = self.traffic.get_mut(usize::from(listener.0)) {
            *traffic = Traffic::default();
        }
    }

    /// Closes a removed listener's connections without sending their pending responses. That may take several
    /// turns.
    pub fn leave(&mut self, listener: ListenerId) {
        *self.closures_of(listener) += 1;
        let of_listener = self.table.iter().filter(|conn| conn.listener == Some(listener));
        self.leaving.extend(of_listener.map(|conn| conn.id));
    }

    /// The traffic counters of each listener that has had connections.
    pub fn traffic(&self) -> &[Traffic] {
        &self.traffic
    }

    fn traffic_of(&mut self, listener: ListenerId) -> &mut Traffic {
        let index = usize::from(listener.0);
        if self.traffic.len() <= index {
            self.traffic.resize(index + 1, Traffic::default());
        }
        &mut self.traffic[index]
    }

    /// Releases a closed connection from the acceptor's counts.
    pub fn release(&self, listener: ListenerId, address: IpAddr) {
        self.load.left(self.limits.inter_broker != Some(listener));
        self.releases.put(listener, address);
    }

    /// Handles a readiness event.
    pub fn changed<B: Backend>(&mut self, key: WatchKey, change: Readiness, backend: &mut B) {
        let id = ConnId(key.0);
        let Some(conn) = self.table.get(id) else { return };
        conn.input.readable |= change.readable;
        if change.readable {
            self.timing.on_readable(conn);
        }
        if change.hung_up {
            conn.input.hung_up = true;
            conn.account.on_hung_up();
        }
        conn.writable |= change.writable;
        if change.ended && backend.watch(key, conn.transport.socket.as_fd()).is_err() {
            // The next read reports the socket's state.
            conn.input.readable = true;
        }
        conn.maybe_queue_read(&mut self.schedule);
        if conn.writable && conn.backlog().1 > 0 && !conn.to_flush {
            conn.to_flush = true;
            self.to_flush.push(id);
        }
    }

    /// Reads from readable connections, within the fairness and memory limits.
    pub fn read<B: Backend>(&mut self, now: Mono, backend: &mut B, events: &mut Vec<Event>) {
        self.buffers.collect();
        let mut over = self.buffers.is_over_budget();
        if over {
            self.buffers.shrink();
            over = self.buffers.is_over_budget();
        }
        self.feed_starved(over, now);
        self.schedule.begin(Direction::Receive);
        while let Some(grant) = self.schedule.grant(Direction::Receive) {
            let id = grant.conn;
            let Some(conn) = self.table.get(id) else { continue };
            conn.to_read = false;
            if !conn.wants_read() {
                continue;
            }
            over = over || self.buffers.is_over_budget();
            if !conn.input.is_mid_frame() {
                conn.progress_at = now;
            }
            let has_capacity = !over && self.buffers.has_capacity(conn.input.memory_wanted());
            if !has_capacity && !self.pressure.allows_read(conn, &self.buffers, now) {
                continue;
            }
            let frames_before = events.len();
            let was_buffered = conn.input.has_frame();
            let outcome = conn.receive(backend, &mut self.buffers, grant, events);
            conn.active_at = now;
            self.schedule.charge(grant, &mut conn.account, conn.input.work);
            if let Some(listener) = conn.listener {
                self.traffic[usize::from(listener.0)].received += conn.input.moved as u64;
            }
            let has_request = events.len() > frames_before;
            if has_request {
                if let Some(link) = &mut conn.link {
                    link.has_received_frame = true;
                    if conn.listener.is_some()
                        && let Some(event) =
                            link.on_request(conn.transport.socket.as_fd(), conn.responded_at, now)
                    {
                        events.insert(frames_before, event);
                    }
                }
                conn.requested_at = now;
            }
            if let Some(since) = self.timing.on_read(conn, (was_buffered, has_request), now, backend) {
                events.insert(frames_before, Event::Waited { conn: id, since });
            }
            let is_done =
                has_request || !conn.input.is_mid_frame() || outcome == Received::Over(Ended::ByPeer);
            self.pressure.note_received(conn, is_done, &self.buffers, now);
            match outcome {
                Received::Drained => {}
                Received::More => conn.queue_read(&mut self.schedule),
                Received::Over(Ended::ByPeer) => {
                    // The client may still expect responses; the machine knows whether any are pending.
                    conn.finish(&mut self.buffers);
                    events.push(Event::InputClosed { conn: id });
                }
                Received::Over(ended) => self.close(id, ended, backend, events),
            }
        }
        self.pressure.publish_pressure(&self.buffers);
    }

    /// Charges the time of the turn's passes to the connections that had a frame in them.
    pub fn on_handled(&mut self, took_ns: u64, events_count: usize) {
        let correction = self.schedule.on_handled(took_ns, events_count);
        while let Some(id) = self.schedule.senders.pop() {
            self.account(id).into_iter().for_each(|account| account.correct(correction));
        }
    }

    /// Queues a copy of bytes to be sent.
    pub fn queue_copy(&mut self, id: ConnId, bytes: &[u8], now: Mono) {
        if let Some(conn) = self.table.get(id) {
            conn.output.lend(&mut self.spare);
            conn.output.queue_copy(bytes);
            self.pressure.note_queued(conn);
            on_queued(conn, now, &mut self.to_flush);
        }
    }

    /// Queues shared bytes to be sent.
    pub fn queue_shared(&mut self, id: ConnId, bytes: Bytes, now: Mono) {
        let Some(conn) = self.table.get(id) else { return };
        if bytes.len() <= COPIED_SIZE_MAX && conn.output.size() < UNSENT_BLOCKED_SIZE_MAX {
            return self.queue_copy(id, &bytes, now);
        }
        conn.output.queue_shared(bytes);
        on_queued(conn, now, &mut self.to_flush);
    }

    /// Queues a large response body without copying it.
    pub fn queue_body(&mut self, id: ConnId, bytes: Bytes, now: Mono) {
        if let Some(conn) = self.table.get(id) {
            conn.output.queue_body(bytes);
            self.pressure.note_queued(conn);
            on_queued(conn, now, &mut self.to_flush);
        }
    }

    /// Queues a range of a file to be sent.
    pub fn queue_file(&mut self, id: ConnId, file: FileRef, position: u64, len: usize, now: Mono) {
        if let Some(conn) = self.table.get(id) {
            conn.output.queue_file(file, position, len);
            on_queued(conn, now, &mut self.to_flush);
        }
    }

    /// Handles the result of a read in `loads`; `None` if the read failed.
    pub fn on_loaded<B: Backend>(
        &mut self,
        id: ConnId,
        bytes: Option<Bytes>,
        backend: &mut B,
        events: &mut Vec<Event>,
    ) {
        let Some(conn) = self.table.get(id) else { return };
        match conn.output.end_load(bytes) {
            Ok(()) if conn.to_flush => {}
            Ok(()) => {
                conn.to_flush = true;
                self.to_flush.push(id);
            }
            Err(ended) => self.close(id, ended, backend, events),
        }
    }

    /// Lets the watchdog close the connection.
    pub fn share_usage(&mut self, id: ConnId, usage: Arc<Usage>) {
        if let Some(conn) = self.table.get(id) {
            self.load.sockets.insert(&conn.transport.socket, conn.address, usage);
        }
    }

    /// Mutes or unmutes a connection.
    pub fn set_reading(&mut self, id: ConnId, on: bool) {
        let Some(conn) = self.table.get(id) else { return };
        conn.paused = !on;
        conn.is_deferred = false;
        conn.maybe_queue_read(&mut self.schedule);
    }

    /// Mutes a connection that has no request queued behind the one in flight.
    pub fn defer_reading(&mut self, id: ConnId) {
        if let Some(conn) = self.table.get(id) {
            conn.paused = true;
            conn.is_deferred = true;
        }
    }

    /// The account of an open connection.
    pub fn account(&mut self, id: ConnId) -> Option<&mut Account> {
        self.table.get(id).map(|conn| &mut conn.account)
    }

    /// Sets or lifts the frame limit of a client that has yet to authenticate.
    pub fn limit_frames(&mut self, id: ConnId, size_max: Option<usize>) {
        if let Some(conn) = self.table.get(id) {
            conn.input.unauthenticated_size_max = size_max;
        }
    }

    /// Emits `Drained` once the connection's send backlog is small. If it already is, the event waits for
    /// [`Self::emit_drained`].
    pub fn notify_drained(&mut self, id: ConnId) {
        let Some(conn) = self.table.get(id) else { return };
        if is_drained(conn) {
            self.drained.push(id);
        } else {
            conn.notify_drained = true;
        }
    }

    /// Emits `Drained` once the socket has taken all of the connection's output.
    pub fn notify_flushed(&mut self, id: ConnId, events: &mut Vec<Event>) {
        let Some(conn) = self.table.get(id) else { return };
        if conn.backlog().1 == 0 {
            events.push(Event::Drained { conn: id });
        } else {
            conn.notify_flushed = true;
        }
    }

    /// The number of `Drained` events that wait for [`Self::emit_drained`].
    pub fn drained_count(&self) -> usize {
        self.drained.len()
    }

    /// Called at most once a turn: connections that keep meeting the limit of a pass must leave the loop time
    /// for other clients.
    pub fn emit_drained(&mut self, events: &mut Vec<Event>) {
        let count = self.drained.len().min(DRAINED_PER_TURN_MAX);
        let open = self.drained.drain(..count).filter(|id| self.table.get(*id).is_some());
        events.extend(open.map(|conn| Event::Drained { conn }));
    }

    pub fn demote_address(&mut self, id: ConnId) {
        self.table.get(id).into_iter().for_each(|conn| HOSTS.demote(conn.address));
    }

    /// Closes a connection once it is flushed.
    pub fn close_when_flushed(&mut self, id: ConnId, now: Mono) {
        let Some(conn) = self.table.get(id) else { return };
        if !std::mem::replace(&mut conn.closing, true) {
            if conn.backlog().1 > 0 {
                self.lingering.push_back((now.after(LINGER), id));
            }
            if !conn.to_flush {
                conn.to_flush = true;
                self.to_flush.push(id);
            }
        }
    }

    /// Closes all connections once they are flushed.
    pub fn close_all_when_flushed(&mut self, now: Mono) {
        let ids: Vec<ConnId> = self.table.iter().map(|conn| conn.id).collect();
        for id in ids {
            self.close_when_flushed(id, now);
        }
    }

    /// Closes all connections at once.
    pub fn close_all<B: Backend>(&mut self, backend: &mut B, events: &mut Vec<Event>) {
        let ids: Vec<ConnId> = self.table.iter().map(|conn| conn.id).collect();
        for id in ids {
            self.close(id, Ended::Requested, backend, events);
        }
    }

    /// Sends pending responses, small ones first. Called once, at the end of a turn.
    pub fn flush<B: Backend>(&mut self, now: Mono, backend: &mut B, events: &mut Vec<Event>) {
        let mut list = std::mem::take(&mut self.to_flush);
        for id in list.drain(..) {
            match self.table.get(id) {
                Some(conn) if conn.output.has_large_backlog() => {
                    self.schedule.push(Direction::Send, id, &mut conn.account);
                }
                _ => self.flush_one(id, None, now, backend, events),
            }
        }
        self.to_flush = list;
        if !self.schedule.has_waiting(Direction::Send) && !self.pressure.has_more_unsent {
            return;
        }
        self.schedule.begin(Direction::Send);
        while let Some(grant) = self.schedule.grant(Direction::Send) {
            self.flush_one(grant.conn, Some(grant), now, backend, events);
        }
        if std::mem::take(&mut self.pressure.has_more_unsent) && self.recount_unsent() {
            // Flushes without a limit first, so that a client is not disconnected for responses that it is
            // ready to read.
            for id in self.schedule.take_all(Direction::Send) {
                self.flush_one(id, None, now, backend, events);
            }
            self.end_unread(backend, events);
        }
        for id in self.schedule.waiting(Direction::Send) {
            if let Some(conn) = self.table.get(id) {
                self.timing.on_waiting(conn);
            }
        }
    }

    /// Sends what the grant allows, or everything without one.
    fn flush_one<B: Backend>(
        &mut self,
        id: ConnId,
        grant: Option<Grant>,
        now: Mono,
        backend: &mut B,
        events: &mut Vec<Event>,
    ) {
        let Some(conn) = self.table.get(id) else { return };
        conn.to_flush = false;
        if !conn.writable {
            return;
        }
        let is_encrypted = conn.transport.tls.is_some();
        let size_max = grant.map_or(usize::MAX, |grant| grant.size_max(is_encrypted));
        let mut left = size_max;
        let outcome = conn.flush(backend, &mut left, &mut self.spare);
        let moved = size_max - left;
        if let Some(grant) = grant {
            self.schedule.charge(grant, &mut conn.account, Work { moved, is_encrypted, ..Work::default() });
        }
        if let Some(listener) = conn.listener {
            self.traffic[usize::from(listener.0)].sent += moved as u64;
        }
        conn.active_at = now;
        self.timing.on_flushed(conn);
        conn.input.adapt_share(outcome == Flushed::All);
        let is_drained = is_drained(conn);
        if (conn.notify_drained && is_drained) || (conn.notify_flushed && conn.backlog().1 == 0) {
            conn.notify_drained = false;
            conn.notify_flushed = false;
            events.push(Event::Drained { conn: id });
        }
        if conn.is_backpressured && is_drained {
            conn.is_backpressured = false;
            conn.maybe_queue_read(&mut self.schedule);
        }
        match outcome {
            Flushed::All if conn.closing => self.close(id, Ended::Requested, backend, events),
            Flushed::All | Flushed::Blocked | Flushed::Loading => {}
            Flushed::Locked => self.loads.push(conn.output.begin_load(conn.id)),
            Flushed::More => {
                conn.to_flush = true;
                self.schedule.push(Direction::Send, id, &mut conn.account);
            }
            Flushed::Over(ended) => self.close(id, ended, backend, events),
        }
    }

    fn close<B: Backend>(&mut self, id: ConnId, ended: Ended, backend: &mut B, events: &mut Vec<Event>) {
        let Some(mut conn) = self.table.remove(id) else { return };
        if let Some(link) = &mut conn.link {
            self.links.remove(id, link, conn.transport.socket.as_fd());
            if conn.listener.is_none() && !link.has_received_frame {
                HOSTS.demote(conn.address);
            }
        }
        match ended {
            Ended::Idle => self.closed_idle += 1,
            Ended::BadLength(_) => self.closed_bad_length += 1,
            Ended::ShortFile => self.closed_short_file += 1,
            Ended::Stalled | Ended::Waiting | Ended::Unread => self.closed_stalled += 1,
            _ => {}
        }
        self.log_close(&conn, ended);
        backend.unwatch(WatchKey(id.0));
        backend.calls().other += 1;
        if let Some(listener) = conn.listener {
            self.load.sockets.remove(&conn.transport.socket);
            self.traffic[usize::from(listener.0)].closed += 1;
            self.release(listener, conn.address.ip());
        }
        conn.close(backend, &mut self.buffers);
        events.push(Event::Closed { conn: id });
    }

    fn log_close(&mut self, conn: &Conn, ended: Ended) {
        let Some(reason) = ended.reason(conn) else { return };
        let peer = if conn.listener.is_some() { "client" } else { "address" };
        let mut fields = vec![(peer, conn.address.to_string())];
        match ended {
            Ended::BadLength(size) => {
                let max =
                    conn.input.unauthenticated_size_max.unwrap_or(usize::MAX).min(conn.input.frame_size_max);
                fields.extend([("size", size.to_string()), ("max", max.to_string())]);
            }
            Ended::Failed(errno) => {
                fields.push(("error", std::io::Error::from_raw_os_error(errno).to_string()))
            }
            _ => fields.extend(conn.input.error.as_ref().map(|error| ("error", error.to_string()))),
        }
        let level = if ended == Ended::ListenerRemoved { Level::Info } else { Level::Warn };
        self.close_log.log(level, fields, reason);
    }

    /// Closes the least recently used inbound connection that is not on the `spared` listener.
    pub fn evict<B: Backend>(
        &mut self,
        spared: Option<ListenerId>,
        backend: &mut B,
        events: &mut Vec<Event>,
    ) {
        let oldest = self
            .table
            .iter()
            .filter(|conn| conn.listener.is_some() && spared != conn.listener)
            .min_by_key(|conn| conn.active_at)
            .map(|conn| conn.id);
        if let Some(id) = oldest {
            self.close(id, Ended::Evicted, backend, events);
        }
    }

    /// Closes connections that are idle, have not flushed within `LINGER`, belong to a removed listener, or
    /// hold memory that others need.
    pub fn tick<B: Backend>(&mut self, now: Mono, backend: &mut B, events: &mut Vec<Event>) {
        while let Some(&(due, id)) = self.lingering.front()
            && due <= now
        {
            self.lingering.pop_front();
            self.close(id, Ended::Unread, backend, events);
        }
        for _ in 0..CLOSED_PER_TURN_MAX {
            let Some(id) = self.leaving.pop() else { break };
            self.close(id, Ended::ListenerRemoved, backend, events);
        }
        self.close_idle(now, backend, events);
        self.relieve(now, backend, events);
    }

    fn close_idle<B: Backend>(&mut self, now: Mono, backend: &mut B, events: &mut Vec<Event>) {
        let Some(idle) = self.limits.idle else { return };
        while let Some(&Reverse((due, id))) = self.idle.peek()
            && due <= now
        {
            self.idle.pop();
            let Some(conn) = self.table.get(id) else { continue };
            // A connection with a pending request gets twice the idle timeout. A request that has no response
            // looks the same, so the connection cannot be exempt.
            let allowed = if conn.requested_at > conn.responded_at { idle * 2 } else { idle };
            let over_at = conn.active_at.after(allowed);
            if over_at <= now {
                self.close(id, Ended::Idle, backend, events);
            } else {
                self.idle.push(Reverse((over_at, id)));
            }
        }
    }

    /// The next time at which [`Sockets::tick`] or [`Sockets::read`] must run even without an event.
    pub fn deadline(&self, now: Mono) -> Mono {
        let mut next = Mono::NEVER;
        if let Some(&Reverse((due, _))) = self.idle.peek() {
            next = next.min(due);
        }
        if let Some(&(due, _)) = self.lingering.front() {
            next = next.min(due);
        }
        next.min(self.pressure.deadline(&self.buffers, now))
    }

    /// Whether the next turn has work that needs no new event. Pending reads count only if `may_read` is set.
    pub fn has_work(&self, may_read: bool) -> bool {
        self.has_sends()
            || !self.leaving.is_empty()
            || !self.drained.is_empty()
            || (may_read && (self.schedule.has_waiting(Direction::Receive) || self.pressure.look_again))
    }

    /// Whether a connection has output and can send it.
    pub fn has_sends(&self) -> bool {
        !self.to_flush.is_empty() || self.schedule.has_waiting(Direction::Send)
    }

    /// Open connections.
    pub fn len(&self) -> usize {
        self.table.len()
    }
}

fn is_drained(conn: &Conn) -> bool {
    let (unsent, pieces) = conn.backlog();
    unsent <= UNSENT_BLOCKED_SIZE_MAX / 2 && pieces <= UNSENT_PIECES_MAX / 2
}

/// Schedules a flush for this turn, and pauses reading if the send backlog is too large.
fn on_queued(conn: &mut Conn, now: Mono, to_flush: &mut Vec<ConnId>) {
    if let Some(link) = &mut conn.link
        && conn.listener.is_some()
    {
        link.on_response(conn.transport.socket.as_fd(), now);
    }
    conn.responded_at = now;
    let (unsent, pieces) = conn.backlog();
    let unsent_max = if conn.writable { UNSENT_SIZE_MAX } else { UNSENT_BLOCKED_SIZE_MAX };
    if unsent > unsent_max || pieces > UNSENT_PIECES_MAX {
        conn.is_backpressured = true;
    }
    if conn.writable && !conn.to_flush {
        conn.to_flush = true;
        to_flush.push(conn.id);
    }
}

#[cfg(test)]
mod tests;
