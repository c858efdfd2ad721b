//! Times out the Produces that wait for replicas.
//!
//! Kafka starts a connection's next request, and so its timeout, only after the response to the previous one.
//! Pipelined requests therefore time out one after the other here too. Otherwise one stall would fail them
//! all at once.

use protocol::{ErrorCode, Map, Mono};

use super::{Partition, Responses};
use crate::messages::ids::RequesterKind;
use crate::messages::partition::{Acks, ShardResponse};

/// How many of its timeouts a Produce waits at most. Responses leave in order, so the connection's other
/// partitions wait as long.
const TIMEOUTS_MAX: i64 = 3;

impl Partition {
    /// Fails the Produce requests that were not replicated in time. Their batches stay in the log. A request
    /// that waits for a local write or sync does not time out.
    pub fn expire_produces(&mut self, now: Mono, responses: &mut Responses) {
        if self.expiry_timer_at != Mono::NEVER && now < self.expiry_timer_at {
            // Another timer has superseded this timer.
            return;
        }
        self.expiry_timer_at = Mono::NEVER;
        let (hw, end) = (self.hw(), self.safe_end());
        let mut produces = std::mem::take(&mut self.produces[1]);
        let mut timed_out = Map::default();
        produces.retain_mut(|produce| {
            let is_over = produce.deadline <= now && produce.end > hw && produce.end <= end;
            if let (RequesterKind::Client { conn, sequence }, Acks::All { timeout_ms }) =
                (produce.requester.kind, produce.acks)
            {
                let connection = (produce.requester.core, conn);
                let timeout_ms = i64::from(timeout_ms.max(0));
                let latest = produce.written_at.min(now).after_ms(TIMEOUTS_MAX * timeout_ms);
                if now < latest && timed_out.get(&connection).is_some_and(|earlier| *earlier != sequence) {
                    produce.deadline = now.after_ms(timeout_ms).min(latest);
                    return true;
                }
                timed_out.extend(is_over.then_some((connection, sequence)));
            }
            if is_over {
                let mut response = self.appended_at(produce);
                if let ShardResponse::Produce { error, .. } | ShardResponse::WriteMarker(error, _) =
                    &mut response
                {
                    *error = ErrorCode::RequestTimedOut;
                }
                responses.push((produce.requester, response));
            }
            !is_over
        });
        self.produces[1] = produces;
    }
}
