//! How long a slow broker stays out of the ISR (`corelog.failover=fast`).
//!
//! It has no [`Health`](super::Health) of its own, since all shards decide: they share `node/slow_broker.rs`.

use protocol::{BrokerId, Mono};

use super::Probation;
use crate::node::slow_broker::SlowBroker;

const PROBATION: Probation =
    Probation { first_ms: 10_000, ms_max: 320_000, stable_ms: 600_000, includes_fault: false };

/// Begins or restarts a broker's probation, unless another is on probation. Returns its length in
/// milliseconds if it has begun.
pub fn impose(slot: &SlowBroker, now: Mono, id: BrokerId) -> Option<i64> {
    let until = slot.claim(now, id, PROBATION.first_ms)?;
    let last_ms = slot.length_ms().max(PROBATION.first_ms);
    let is_new = until.is_none_or(|until| until <= now);
    let is_relapse = until.is_some_and(|until| now < until.after_ms(PROBATION.stable_ms));
    let ms = if is_new { PROBATION.next_ms(last_ms, is_relapse) } else { last_ms };
    slot.set_length_ms(ms);
    slot.claim(now, id, ms);
    is_new.then_some(ms)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_broker_is_on_probation_at_a_time_and_longer_after_a_relapse() {
        let probation = SlowBroker::default();
        // The second, the slow broker, the new probation, and the broker that is on probation then.
        for (second, id, begun_ms, holder) in [
            (0, 0, Some(10_000), 0),
            (5, 0, None, 0),
            (14, 1, None, 0),
            (15, 0, Some(20_000), 0),
            (35, 0, Some(40_000), 0),
            (75, 1, Some(10_000), 1),
            (700, 1, Some(10_000), 1),
        ] {
            let now = Mono(0).after_ms(second * 1_000);
            assert_eq!(impose(&probation, now, BrokerId(id)), begun_ms, "{second}");
            assert_eq!(probation.broker(now), Some(BrokerId(holder)), "{second}");
        }
    }
}
