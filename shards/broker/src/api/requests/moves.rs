//! Carries out the moves that `node/moves.rs` has requested: collects a connection's state on the old shard,
//! and installs it on the new one. Quota usage is shared by all shards and stays where it is.
//!
//! Whatever else a shard keeps by `ConnId` between two requests has to travel in [`MovedConnection`] too.

use super::Requests;
use crate::api::fetch;
use crate::connections::moves::Departure;
use crate::messages::effect::Effect;
use crate::messages::ids::ConnId;
use crate::messages::moves::{MoveReason, MovedConnection};
use crate::messages::timer::Timer;
use crate::node::moves::{PendingMove, SATURATED_PERCENT_MIN};
use crate::turn::Turn;

impl Requests {
    /// Ends a pass: each connection with a pending move leaves if it has no request in flight.
    #[inline(never)]
    pub fn advance_moves(&mut self, turn: &mut Turn<'_>) {
        let mut pending = std::mem::take(&mut turn.node.pending_moves);
        pending.retain(|&PendingMove { conn, to, reason, deadline }| {
            // No shard stops before all have closed their logs, so the new shard is still there to send the
            // last responses.
            let is_cancelled = deadline <= turn.now.mono
                || turn.partitions.table.are_closing()
                || turn.node.identity.shared.loads.is_stalled(to, turn.now.mono);
            let departure = if is_cancelled {
                Departure::Impossible
            } else {
                self.connections.try_leave(conn, turn.effects)
            };
            match departure {
                Departure::Pending => return true,
                Departure::Impossible => self.connections.stay(conn, turn.effects),
                Departure::Left(state) => {
                    let id = state.client.fetch_session;
                    let moved = Box::new(MovedConnection {
                        from: turn.node.core,
                        reason,
                        state: *state,
                        fetch_session: self.shared.fetch_sessions.take(id).map(|session| (id, session)),
                        telemetry: self.shared.telemetry.take(conn),
                    });
                    turn.effects.push(Effect::Move { conn, to, moved });
                }
            }
            false
        });
        turn.node.pending_moves = pending;
    }

    pub fn on_moved(&mut self, turn: &mut Turn<'_>, conn: ConnId, moved: MovedConnection) {
        let MovedConnection { from, reason, state, fetch_session, telemetry } = moved;
        if from != turn.node.core {
            let counts = &mut turn.node.metrics.moves;
            match reason {
                MoveReason::Owner => counts.to_owner += 1,
                MoveReason::Load => counts.for_load += 1,
            }
        }
        if state.muted_until.0 != 0 {
            turn.node.timers.insert(state.muted_until, Timer::Unmute(conn));
        }
        if state.client.affinity.busy_streak > 0 {
            turn.node.scattered.conns.insert(conn);
        }
        self.connections.adopt(turn.now.mono, conn, state, turn.effects);
        if let Some(instance) = telemetry {
            self.shared.telemetry.adopt(conn, instance);
        }
        let sessions = &mut self.shared.fetch_sessions;
        if let Some((id, session)) = fetch_session
            && let Some(session) = sessions.adopt(id, session, turn.now.mono)
        {
            fetch::send_to_home_shard(turn.node, sessions, id, session);
        }
    }

    pub fn on_load(&mut self, turn: &mut Turn<'_>, busy_percent: u8) {
        let now = turn.now.mono;
        turn.node.identity.shared.loads.set(turn.node.core, now, busy_percent);
        let targets = turn.node.relief_shards(now);
        if !targets.is_empty() {
            let conns = self.connections.most_active(now, busy_percent >= SATURATED_PERCENT_MIN);
            for (conn, to) in conns.into_iter().zip(targets) {
                turn.node.request_move(now, conn, to, MoveReason::Load);
            }
        }
        if turn.node.scattered.begin_count(now) {
            let (count, movable) = self.connections.count_busy(now, &mut turn.node.scattered.conns);
            turn.node.even_out_clients(now, count, &movable);
        }
    }
}
