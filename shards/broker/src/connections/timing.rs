//! Times the requests of a core, from when they could have been read until their responses are in the socket.
//!
//! Invariant: every request that `Metrics::request` has counted is timed exactly once.

use std::path::Path;
use std::time::Duration;

use protocol::{ApiKey, Mono, Now, Timestamp};

use super::{Connection, Connections};
use crate::messages::client::Client;
use crate::messages::effect::Effects;
use crate::messages::ids::{ConnId, PartitionKey, RequestRef};
use crate::messages::request_head::RequestHead;
use crate::node::Node;
use crate::timing::cause::Causes;
use crate::timing::request_log;
use crate::timing::slow::{Cause, SlowRequest, Task, Work, printable};
use crate::timing::slow_log::SlowLog;
use crate::timing::stalls::StallKind;
use crate::timing::trace::{Backlog, ConnectionTiming, Delay, Finished, Span, Trace, TurnEnd, Worker};

/// The most unsent responses of a connection that are followed. The time of an older one ends early.
const UNSENT_COUNT_MAX: usize = 64;
/// The capacity of the list of finished requests that is kept between turns.
const FINISHED_KEPT_MAX: usize = 4096;

/// A core's share of the timing.
#[derive(Default)]
pub(super) struct Timing {
    /// The requests that have finished in this turn, in the order of their responses.
    finished: Vec<Finished>,
    /// How many of them earlier passes have finished.
    completed_count: usize,
    /// The connections that were removed in this turn.
    departed: Vec<(ConnId, Client, ConnectionTiming)>,
    /// The connections with a backlog.
    backlogged_count: usize,
    pub(super) slow: SlowLog,
    causes: Causes,
}

impl Finished {
    /// Counts the request's times. Returns whether [`Timing::examine`] has anything to do.
    #[inline(always)]
    fn count(&self, node: &mut Node, sending: Span) -> bool {
        let Some(head) = self.trace.head else { return false };
        let times = self.times(sending);
        let total_ns = self.total_ns(sending.to);
        debug_assert_eq!(times.0.iter().sum::<u64>(), total_ns, "the stages of {self:?}, sent {sending:?}");
        let delay_ns = self.delay_ns(sending);
        let is_late = delay_ns >= node.slow_request_ns;
        let api = node.metrics.api(head.key);
        api.record_times(&times, total_ns);
        api.delays.record(delay_ns, is_late);
        if self.is_replica_fetch {
            node.metrics.follower_fetches.record_times(&times, total_ns);
            node.metrics.follower_fetches.delays.record(delay_ns, is_late);
        }
        node.metrics.topics.on_timed(self.trace.topics, is_late);
        is_late || node.loggers.logs_requests()
    }

    /// The request without a number, an end or a cause.
    pub(super) fn describe(
        &self,
        node: &Node,
        client: &Client,
        head: RequestHead,
        sending: Span,
    ) -> SlowRequest {
        let named = |key: PartitionKey| Some((node.topic(key.topic)?.name.clone(), key.partition.0));
        SlowRequest {
            shard: node.core.0,
            number: 0,
            ended_at: Timestamp::NONE,
            api: head.key,
            version: head.version,
            client_id: printable(&client.id),
            principal: printable(&client.principal),
            address: client.address,
            listener: node.listener(client.listener).name.clone(),
            partition: self.trace.partition.and_then(named),
            times: self.times(sending),
            delay: Duration::from_nanos(self.delay_ns(sending)),
            cause: Cause::Unknown,
        }
    }
}

impl Timing {
    /// Takes over a request that leaves its connection. `completed` is `NEVER` for this pass.
    #[inline]
    pub(super) fn finish(&mut self, conn: ConnId, connection: &mut Connection, completed: Mono) {
        let Some(trace) = connection.started.front().map(|started| &started.trace) else { return };
        let Some(head) = trace.head else { return };
        let client = &mut connection.client;
        client.traffic.volume.add(trace.resumed, trace.request_size, trace.response_size);
        connection.timing.free_at = connection.timing.free_at.max(trace.requested.to);
        // `push` would copy the trace twice.
        self.finished.extend(std::iter::once_with(|| Finished {
            conn,
            trace: *trace,
            completed,
            throttle_ms: client.throttled_ms.max(0) as u32,
            quota: client.throttled_by,
            is_replica_fetch: client.replicates(head.key),
        }));
    }

    /// Keeps what the end of the turn needs of a connection that has closed or moved.
    pub(super) fn depart(&mut self, conn: ConnId, client: Client, timing: ConnectionTiming) {
        self.backlogged_count -= usize::from(timing.backlog_size > 0);
        self.departed.push((conn, client, ConnectionTiming { backlog_size: 0, ..timing }));
    }

    /// Logs a request, and explains it if it is slow.
    #[cold]
    fn examine(
        &mut self,
        (now, node, effects): (Now, &mut Node, &mut Effects),
        (client, connection): (&mut Client, &mut ConnectionTiming),
        request: &Finished,
        sending: Span,
    ) {
        let (Some(head), delay_ns) = (request.trace.head, request.delay_ns(sending)) else { return };
        if node.loggers.logs_requests() {
            let described = request.describe(node, client, head, sending);
            let protocol = node.listener(client.listener).protocol.name();
            request_log::log(described, client, &request.trace, protocol, effects);
        }
        if delay_ns >= node.slow_request_ns {
            let cause = self.causes.explain(&node.identity, node.core, connection, request, sending);
            client.traffic.slow_requests += 1;
            node.metrics.latency.slow[cause.index()] += 1;
            let describe = || request.describe(node, client, head, sending);
            self.slow.record(now, (&cause, delay_ns), describe, effects);
            connection.last_slow = Some((Span::new(request.trace.arrived, sending.to), cause));
        }
    }

    /// Times the requests whose responses have left the connection's backlog.
    fn release(
        &mut self,
        (now, node, effects): (Now, &mut Node, &mut Effects),
        client: &mut Client,
        connection: &mut ConnectionTiming,
    ) {
        let size_of = |(request, _): &(Finished, Mono)| request.trace.response_size as usize;
        let mut later_size: usize = connection.unsent.iter().map(size_of).sum();
        while let Some(first) = connection.unsent.front() {
            later_size -= size_of(first);
            if later_size < connection.backlog_size && connection.unsent.len() <= UNSENT_COUNT_MAX {
                return;
            }
            let Some((request, from)) = connection.unsent.pop_front() else { return };
            let sending = Span::new(from, now.mono);
            count_unsent(node, &request, -1);
            if request.count(node, sending) {
                self.examine((now, node, effects), (client, connection), &request, sending);
            }
        }
    }
}

impl Connections {
    /// The client and the stamps of a request in flight.
    #[inline]
    pub fn in_flight(&mut self, request: RequestRef) -> Option<(&mut Client, &mut Trace)> {
        let connection = self.connections.get_mut(&request.conn)?;
        let index = request.sequence.wrapping_sub(connection.first_sequence) as usize;
        Some((&mut connection.client, &mut connection.started.get_mut(index)?.trace))
    }

    /// The connection's frames of this pass have been in its socket since `since`.
    pub fn on_waited(&mut self, now: Mono, conn: ConnId, since: Mono) {
        if let Some(connection) = self.connections.get_mut(&conn) {
            connection.timing.waited = (now, since.min(now));
        }
    }

    /// Completes the requests that have finished in a pass.
    #[inline]
    pub fn on_pass_end(&mut self, pass: Span) {
        let timing = &mut self.timing;
        for request in &mut timing.finished[timing.completed_count..] {
            if let Some(awaited) = request.trace.awaits {
                request.trace.on_waited(awaited, Mono(0), Mono::NEVER, pass.from);
            }
            request.completed = request.completed.min(pass.to);
        }
        timing.completed_count = timing.finished.len();
    }

    /// Times the requests whose responses the loop has sent.
    #[inline(always)]
    pub(super) fn time_responses(&mut self, node: &mut Node, turn: &TurnEnd<'_>, effects: &mut Effects) {
        node.metrics.latency.record_turn(turn.now.wall, Span::new(turn.began, turn.now.mono).ns());
        let timing = &self.timing;
        if timing.backlogged_count > 0 || !turn.backlogs.is_empty() || !timing.departed.is_empty() {
            return self.settle(node, turn, effects);
        }
        let sending = Span::new(turn.sending, turn.now.mono);
        for index in 0..timing.finished.len() {
            if self.timing.finished[index].count(node, sending) {
                self.examine_finished(node, turn, index, effects);
            }
        }
        self.timing.finished.clear();
        self.timing.completed_count = 0;
    }

    #[cold]
    fn examine_finished(&mut self, node: &mut Node, turn: &TurnEnd<'_>, index: usize, effects: &mut Effects) {
        let request = self.timing.finished[index];
        let sending = Span::new(turn.sending, turn.now.mono);
        if let Some(Connection { client, timing: own, .. }) = self.connections.get_mut(&request.conn) {
            self.timing.examine((turn.now, node, effects), (client, own), &request, sending);
        }
    }

    /// Ends a turn in which some connection has a backlog or has left.
    #[inline(never)]
    fn settle(&mut self, node: &mut Node, turn: &TurnEnd<'_>, effects: &mut Effects) {
        let Self { timing, connections, .. } = self;
        for &Backlog { conn, size, is_blocked } in turn.backlogs {
            let Some(Connection { timing: own, started, .. }) = connections.get_mut(&conn) else { continue };
            timing.backlogged_count += usize::from(size > 0);
            timing.backlogged_count -= usize::from(own.backlog_size > 0);
            own.backlog_size = size;
            let oldest = own.unsent.front().map(|(it, _)| &it.trace).or(started.front().map(|it| &it.trace));
            let oldest = oldest.map_or(turn.now.mono, |trace| trace.started);
            own.blocked.update(turn.now.mono, is_blocked && size > 0, oldest);
        }
        let sending = Span::new(turn.sending, turn.now.mono);
        let mut finished = std::mem::take(&mut timing.finished);
        let mut departed = std::mem::take(&mut timing.departed);
        departed.sort_by_key(|(conn, ..)| *conn);
        for (_, client, own) in &mut departed {
            timing.release((turn.now, node, effects), client, own);
        }
        for request in &finished {
            let connection = match connections.get_mut(&request.conn) {
                Some(Connection { client, timing: own, .. }) => Some((client, own)),
                None => {
                    let index = departed.binary_search_by_key(&request.conn, |(conn, ..)| *conn).ok();
                    index.map(|index| &mut departed[index]).map(|(_, client, own)| (client, own))
                }
            };
            match connection {
                Some((client, own))
                    if request.trace.response_size > 0
                        && (own.backlog_size > 0 || !own.unsent.is_empty()) =>
                {
                    count_unsent(node, request, 1);
                    own.unsent.push_back((*request, turn.sending));
                    if own.unsent.len() > UNSENT_COUNT_MAX {
                        timing.release((turn.now, node, effects), client, own);
                    }
                }
                connection => {
                    if request.count(node, sending)
                        && let Some(connection) = connection
                    {
                        timing.examine((turn.now, node, effects), connection, request, sending);
                    }
                }
            }
        }
        for backlog in turn.backlogs {
            if let Some(Connection { client, timing: own, .. }) = connections.get_mut(&backlog.conn) {
                timing.release((turn.now, node, effects), client, own);
            }
        }
        finished.clear();
        finished.shrink_to(FINISHED_KEPT_MAX);
        timing.finished = finished;
        timing.completed_count = 0;
    }

    /// Remembers something that has taken long, for the requests that it may have delayed, and returns it.
    pub fn on_delay(&self, node: &Node, span: Span, delay: Delay<'_>) -> StallKind {
        let index_of = |path: &Path| {
            let index = node.identity.dirs.iter().position(|dir| dir.path == path);
            index.map_or(u16::MAX, |index| index as u16)
        };
        let kind = match delay {
            Delay::Blocked(dir) => StallKind::Blocked(index_of(dir)),
            Delay::Disk(dir, operation) => StallKind::Disk(index_of(dir), operation),
            Delay::Host => StallKind::Host,
            Delay::Busy(Worker::Task(task)) => StallKind::Busy(Work::Task(task)),
            Delay::Busy(Worker::Connection(conn)) => {
                let departed = || self.timing.departed.iter().find(|(other, ..)| *other == conn);
                StallKind::Busy(match self.client(conn).or_else(|| departed().map(|(_, client, _)| client)) {
                    Some(client) => Work::Client {
                        id: printable(&client.id).into(),
                        address: client.address,
                        api: self.largest_request(conn),
                    },
                    // The connection is one that this broker has opened, to fetch from a leader.
                    None => Work::Task(Task::Replication),
                })
            }
        };
        node.identity.shared.stalls.record(node.core, &kind, span);
        kind
    }

    /// The API of the connection's largest request that is in flight or has finished in this turn.
    fn largest_request(&self, conn: ConnId) -> Option<ApiKey> {
        let finished = self.timing.finished.iter().filter(|it| it.conn == conn).map(|it| &it.trace);
        let started = self.connections.get(&conn).into_iter().flat_map(|it| &it.started).map(|it| &it.trace);
        let size_of = |trace: &&Trace| u64::from(trace.request_size) + u64::from(trace.response_size);
        Some(finished.chain(started).max_by_key(size_of)?.head?.key)
    }
}

fn count_unsent(node: &mut Node, request: &Finished, change: i64) {
    let Some(head) = request.trace.head else { return };
    let api = node.metrics.api(head.key);
    api.unsent = api.unsent.saturating_add_signed(change);
    if request.is_replica_fetch {
        let api = &mut node.metrics.follower_fetches;
        api.unsent = api.unsent.saturating_add_signed(change);
    }
}
