//! Takes a connection out of a shard between two requests, and puts it into another.
//!
//! Invariant: a connection leaves only when all its requests are complete and no frame waits, so nothing that
//! it sent to the old shard can be overtaken from the new one.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use protocol::Mono;

use super::auth::Auth;
use super::{Connections, Gate, State};
use crate::messages::client::Client;
use crate::messages::effect::Effects;
use crate::messages::ids::ConnId;
use crate::messages::moves::ConnectionState;

/// A shard that needs relief moves at most one in this many of its active connections at a time, rounded up.
const SHED_ONE_IN: usize = 8;

pub(crate) enum Departure {
    /// This shard no longer has the connection.
    Left(Box<ConnectionState>),
    /// It has requests in flight.
    Pending,
    /// It is closing or authenticating.
    Impossible,
}

impl Connections {
    /// Removes the connection for a move if it has no request in flight. A pipelining client always has one,
    /// so reading is paused until the connection has moved or [`Self::stay`] is called.
    pub(crate) fn try_leave(&mut self, conn: ConnId, effects: &mut Effects) -> Departure {
        let Some(connection) = self.connections.get_mut(&conn) else { return Departure::Impossible };
        let State::Open { is_read } = connection.state else { return Departure::Impossible };
        let sasl = match connection.auth.as_deref().map(Auth::session) {
            Some(None) => return Departure::Impossible,
            session => session.flatten(),
        };
        // Its next response closes the window. A pause would hold back its acknowledgements until then.
        if connection.client.is_pipelining() {
            return Departure::Pending;
        }
        if !connection.waiting.is_empty() || connection.started.back().is_some_and(|last| last.is_produce) {
            connection.is_leaving = true;
            connection.pause(conn, effects);
            return Departure::Pending;
        }
        if !connection.started.is_empty() || connection.gate != Gate::Open {
            return Departure::Pending;
        }
        let connection = self.connections.remove(&conn).expect("it was found above");
        self.timing.depart(conn, connection.client.clone(), connection.timing);
        Departure::Left(Box::new(ConnectionState {
            client: connection.client,
            sasl,
            is_read,
            muted_until: connection.muted_until,
            next_sequence: connection.first_sequence,
            unsent: connection.unsent,
            must_flush: connection.must_flush,
        }))
    }

    /// Cancels the connection's move, and resumes reading.
    pub(crate) fn stay(&mut self, conn: ConnId, effects: &mut Effects) {
        if let Some(connection) = self.connections.get_mut(&conn) {
            connection.is_leaving = false;
            connection.maybe_read(conn, effects);
        }
    }

    pub(crate) fn adopt(&mut self, now: Mono, conn: ConnId, state: ConnectionState, effects: &mut Effects) {
        let ConnectionState { mut client, sasl, is_read, muted_until, next_sequence, unsent, must_flush } =
            state;
        // These grants were cached from the other shard's image.
        client.writable_topics.clear();
        client.affinity.on_moved(now);
        self.open(conn, client);
        let connection = self.connections.get_mut(&conn).expect("it was opened in the line above");
        connection.auth = sasl.map(|session| Box::new(Auth::resume(session)));
        connection.state = State::Open { is_read };
        connection.muted_until = muted_until;
        connection.first_sequence = next_sequence;
        connection.ranked_sequence = next_sequence;
        connection.unsent = unsent;
        connection.must_flush = must_flush;
        connection.maybe_read(conn, effects);
    }

    /// The connections that move to relieve this shard: the scattered clients with the most requests since
    /// the last call, and then any others if it is saturated. A shard's only active connection is not moved.
    pub(crate) fn most_active(&mut self, now: Mono, is_saturated: bool) -> Vec<ConnId> {
        let mut movable = Vec::new();
        let mut active_count = 0_usize;
        for (conn, connection) in &mut self.connections {
            let before = std::mem::replace(&mut connection.ranked_sequence, connection.first_sequence);
            let requests_count = connection.first_sequence.wrapping_sub(before);
            active_count += usize::from(requests_count > 0);
            let is_scattered = is_scattered(&connection.client);
            if requests_count > 0
                && (is_scattered || is_saturated)
                && connection.client.affinity.is_settled(now)
            {
                movable.push((Reverse((is_scattered, requests_count)), *conn));
            }
        }
        movable.sort_unstable();
        let count = active_count.saturating_sub(1).div_ceil(SHED_ONE_IN);
        movable.into_iter().take(count).map(|(_, conn)| conn).collect()
    }

    /// Counts the busy scattered clients among `conns`, and removes the others. Also returns those that may
    /// move. They were busy at the last count too, so that the other shards have counted theirs since.
    pub(crate) fn count_busy(&mut self, now: Mono, conns: &mut BTreeSet<ConnId>) -> (usize, Vec<ConnId>) {
        let mut count = 0;
        let mut movable = Vec::new();
        conns.retain(|conn| {
            let Some(connection) = self.connections.get_mut(conn) else { return false };
            let is_scattered = is_scattered(&connection.client);
            let affinity = &mut connection.client.affinity;
            let is_kept = affinity.recount(connection.first_sequence, is_scattered);
            count += usize::from(affinity.busy_streak > 0);
            movable.extend((affinity.busy_streak > 1 && affinity.is_settled(now)).then_some(*conn));
            is_kept
        });
        (count, movable)
    }
}

/// A follower is no such client: it stays with as many of its partitions as it can.
fn is_scattered(client: &Client) -> bool {
    !client.is_follower && client.affinity.is_scattered()
}
