//! Times out the Produces that wait for replicas, each at its own deadline.

use protocol::{ErrorCode, Mono};

use super::{Partition, Responses};
use crate::messages::partition::ShardResponse;

impl Partition {
    /// Fails the Produce requests that were not replicated in time. Their batches stay in the log. A request
    /// that waits for a local write or sync does not time out.
    pub fn expire_produces(&mut self, now: Mono, responses: &mut Responses) {
        if self.expiry_timer_at != Mono::NEVER && now < self.expiry_timer_at {
            // Another timer has superseded this timer.
            return;
        }
        self.expiry_timer_at = Mono::NEVER;
        let hw = self.hw();
        let end = self.safe_end();
        let mut produces = std::mem::take(&mut self.produces[1]);
        produces.retain(|produce| {
            let is_over = produce.deadline <= now && produce.end > hw && produce.end <= end;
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
