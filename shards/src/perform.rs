//! Performs the effects of a pass, in order.
//!
//! The state machine emits a response only after everything that it depends on has completed, so no effect
//! waits for another. An immediate result (a written append, the error for a request without a receiver)
//! becomes an event of the next pass.

use std::sync::Arc;
use std::time::Duration;

use broker::machine::Machine;
use broker::messages::effect::Effect;
use broker::messages::event::Event;
use broker::messages::ids::{CoreId, RequesterKind, Token};
use broker::messages::log::STUCK_SHARD;
use broker::messages::mesh::Mesh;
use broker::messages::peer::{Peer, PeerError, PeerRequest};
use storage::store::{ClientWait, StoreError, StoreRequest};

use crate::backend::Backend;
use crate::channels::ChannelMessage;
use crate::event_loop::Loop;
use crate::inbox::Command;
use crate::net::{limits, listeners};
use crate::notice::{Configured, Notice};

impl<M: Machine, B: Backend> Loop<M, B> {
    /// Performs and clears the queued effects.
    pub(crate) fn perform(&mut self) {
        let mut list = std::mem::take(&mut self.effects.list);
        for effect in list.drain(..) {
            self.perform_one(effect);
        }
        self.files.write_out(&mut self.backend, &mut self.events);
        self.effects.list = list;
        self.effects.clear();
    }

    fn submit_to_store(&mut self, token: Token, request: StoreRequest, wait: Option<ClientWait>) {
        let Some(store) = &self.remote_store else {
            return self.events.push(Event::Store { token, result: Err(StoreError::Unavailable) });
        };
        let inbox = Arc::clone(&self.inbox);
        store.submit(request, wait, move |result| inbox.put(Command::StoreDone { token, result }));
    }

    fn perform_one(&mut self, effect: Effect) {
        let now = self.now.mono;
        match effect {
            Effect::Dial { token, address, kind, timeout_ms, frame_size_max } => {
                self.dialer.dial(
                    token,
                    address,
                    kind,
                    Duration::from_millis(timeout_ms.unsigned_abs()),
                    frame_size_max,
                );
            }
            Effect::Send { conn, from, len } => {
                let from = from as usize;
                self.sockets.queue_copy(conn, &self.effects.bytes[from..from + len as usize], now);
            }
            Effect::SendBytes { conn, bytes } | Effect::SendFile { conn, copy: Some(bytes), .. } => {
                self.sockets.queue_shared(conn, bytes, now);
            }
            Effect::SendBody { conn, bytes } => self.sockets.queue_body(conn, bytes, now),
            Effect::SendFile { conn, file, position, len, copy: None } => {
                self.files.open(&file);
                self.sockets.queue_file(conn, file, position, len as usize, now);
            }
            Effect::DemoteAddress(conn) => self.sockets.demote_address(conn),
            Effect::Close { conn } => self.sockets.close_when_flushed(conn, now),
            Effect::Move { conn, to, moved } => {
                let load = &self.hosts[usize::from(to.0)].load;
                if let Some(moving) =
                    self.sockets.depart(conn, moved, load, &mut self.backend, &mut self.events)
                {
                    let is_known = self.channels.send(to, ChannelMessage::Connection(moving));
                    debug_assert!(is_known, "a move to a core that does not exist");
                }
            }
            Effect::Drain { conn } => self.sockets.notify_drained(conn),
            Effect::Flush { conn } => self.sockets.notify_flushed(conn, &mut self.events),
            Effect::LimitFrames { conn, size_max } => self.sockets.limit_frames(conn, size_max),
            Effect::SetFollower { conn, is_follower } => {
                if let Some(account) = self.sockets.account(conn) {
                    account.is_peer = is_follower;
                }
            }
            Effect::SetLink { conn, peer } => self.sockets.set_link(conn, peer),
            Effect::DeferReading { conn } => self.sockets.defer_reading(conn),
            Effect::SetReading { conn, on } => self.sockets.set_reading(conn, on),
            Effect::Append { token, file, position, buffers, is_bulk } => {
                self.files.append(token, file, position, buffers, is_bulk);
            }
            Effect::Allocate { file, from, len } => self.files.allocate(file, from, len),
            Effect::Sync { token, file } => {
                // A sync covers all earlier appends, except those that wait for a worker or for their turn.
                self.files.write_out(&mut self.backend, &mut self.events);
                self.files.sync(token, file, &mut self.backend, &mut self.events);
            }
            Effect::Read { token, file, position, len, is_bulk } => {
                // Reads start at the end of the turn, after the appends that are written inline.
                self.files.read(token, file, position, len, is_bulk);
            }
            Effect::CheckCache { token, ranges } => {
                let cached =
                    ranges.iter().map(|it| self.files.is_cached(&it.file, it.position, it.len, it.is_recent));
                self.events.push(Event::CacheChecked { token, cached: cached.collect() });
            }
            Effect::Job { queue, dir, job } => self.jobs.run(queue, dir, job),
            Effect::Store { token, request } => self.submit_to_store(token, *request, None),
            Effect::StoreRead { token, request, wait } => self.submit_to_store(token, *request, Some(wait)),
            Effect::Mesh { to, message } if to == self.channels.me() => {
                self.events.push(Event::Mesh { from: to, message });
            }
            Effect::Mesh { to, message } => {
                let mut account = match &message {
                    Mesh::PartitionRequest { requester, .. } | Mesh::Acknowledgement { requester, .. }
                        if requester.core == self.channels.me() =>
                    {
                        match requester.kind {
                            RequesterKind::Client { conn, .. } => self.sockets.account(conn),
                            RequesterKind::Internal(_) | RequesterKind::FetchSession { .. } => None,
                        }
                    }
                    _ => None,
                };
                account.iter_mut().for_each(|account| account.charge_message());
                let is_known = self.channels.send_for(to, ChannelMessage::Mesh(message), account.as_deref());
                debug_assert!(is_known, "a message to a core that does not exist");
            }
            Effect::PeerRequest { token, peer, request } => self.send_peer_request(token, peer, request),
            Effect::PeerResponse { to, token, result } if to == self.channels.me() => {
                self.events.push(Event::PeerResponse { token, result });
            }
            Effect::PeerResponse { to, token, result } => {
                self.channels.send(to, ChannelMessage::PeerResponse(token, result));
            }
            Effect::Log(line) => self.emit_notice(Notice::Log(line)),
            Effect::Reconfigure(layers, rates, peers) => {
                self.dialer.tls.reconfigure(&layers);
                if let Some(store) = &self.remote_store {
                    store.set_limits(objects::Limits::read(&layers.settings));
                }
                let listeners = Some(listeners::of(&layers.node, &layers.listeners));
                let configured = Configured { limits: limits::of(&layers, rates, peers), listeners };
                self.emit_notice(Notice::Configured(Box::new(configured)));
            }
            Effect::SetLogLevel(level) => self.emit_notice(Notice::LogLevel(level)),
            Effect::ShareUsage { conn, usage } => self.sockets.share_usage(conn, usage),
            Effect::ShardStuck { shard, is_stuck, waits_for_disk, handover } => {
                let host = &self.hosts[usize::from(shard.0)];
                host.inbox.set_stuck(is_stuck, waits_for_disk);
                let mut clients = host.inbox.set_rejecting(handover.is_some());
                clients.extend(handover.iter().flat_map(|handover| host.load.sockets.shut_down(handover)));
                clients.into_iter().for_each(|client| self.sockets.close_log.warn(client, STUCK_SHARD));
            }
            Effect::SetListening(on) => self.emit_notice(Notice::Listening(on)),
            Effect::Ready => self.emit_notice(Notice::Ready),
            Effect::Stopped => {
                self.stopped = true;
                self.emit_notice(Notice::Stopped);
            }
            Effect::Fatal(text) => self.emit_notice(Notice::Fatal(text)),
        }
    }

    /// Routes a controller request through the quorum's core. For other peers the state machine opens a
    /// connection instead.
    fn send_peer_request(&mut self, token: Token, peer: Peer, request: Box<PeerRequest>) {
        let to: Option<CoreId> = match peer {
            Peer::Controller => self.quorum,
            Peer::Broker(_)
            | Peer::Bulk(_)
            | Peer::CatchUp(_)
            | Peer::RemoteLogMetadata(_)
            | Peer::Voter(_) => None,
        };
        let me = self.channels.me();
        match to {
            Some(to) if to == me => self.events.push(Event::PeerRequest { from: me, token, request }),
            Some(to) if self.channels.send(to, ChannelMessage::PeerRequest(token, request)) => {}
            _ => self.events.push(Event::PeerResponse { token, result: Err(PeerError::Unreachable) }),
        }
    }

    fn emit_notice(&self, notice: Notice) {
        (self.notify)(self.channels.me(), notice);
    }
}
