//! Aborts timed-out transactions, expires unused transactional ids, and resumes prepared transactions.
//!
//! The work runs in slices, so that it does not delay requests.

use std::ops::Bound;
use std::sync::Arc;

use protocol::Mono;

use super::{Output, Transactions, World, events};
use crate::size::sum_upto;

/// The maximum bytes of expired transactional ids per write. It is small because the topic's
/// `max.message.bytes` may be small; the host combines writes into larger batches.
const WRITE_SIZE_MAX: usize = 10_000;
/// The back-off before a rolled-back completion is retried.
const RETRY_MS: i64 = 100;

#[derive(Default, Debug)]
pub struct Maintenance {
    /// When unfinished transactions are resumed.
    finish_at: Mono,
    /// The next check for timed-out transactions.
    abort_at: Mono,
    /// The next check for expired ids; `None` during loading.
    expire_at: Option<Mono>,
    /// The last id visited, while an expiration scan is in progress.
    walk: Option<Arc<str>>,
}

impl Maintenance {
    /// Schedules maintenance after loading.
    pub fn begin(&mut self, world: &World<'_>) {
        self.abort_at = world.now.mono.after_ms(world.settings.abort_interval_ms);
        self.expire_at = Some(world.now.mono.after_ms(world.settings.expiration_interval_ms));
    }

    /// Backs off after a transaction's completion was rolled back.
    pub fn finish_later(&mut self, now: Mono) {
        self.finish_at = now.after_ms(RETRY_MS);
    }
}

impl Transactions {
    pub(super) fn maintenance_deadline(&self) -> Mono {
        let Some(expire_at) = self.maintenance.expire_at else { return Mono::NEVER };
        let finish_at = if self.unfinished.is_empty() { Mono::NEVER } else { self.maintenance.finish_at };
        let abort_at = if self.expiring.is_empty() { Mono::NEVER } else { self.maintenance.abort_at };
        expire_at.min(finish_at).min(abort_at)
    }

    /// The markers that the next [`Self::tick`], or [`Self::loaded`], emits at most. The sum ends once it
    /// exceeds `count_max`.
    #[must_use]
    pub fn tick_entries_count(&self, world: &World<'_>, count_max: usize) -> usize {
        let count = world.settings.slice_count;
        let timed_out = self.expiring.iter().take(count).take_while(|(at, _)| *at < world.now.wall);
        let ids = self.unfinished.iter().take(count).chain(timed_out.map(|(_, id)| id));
        sum_upto(count_max, ids.filter_map(|id| self.get(id)).map(|it| it.marker_entries_count(count_max)))
    }

    /// Runs one slice of each task that is due.
    pub(super) fn run_maintenance(&mut self, world: &World<'_>, out: &mut Vec<Output>) {
        let now = world.now.mono;
        if self.maintenance.finish_at <= now {
            self.finish_some(world, out);
        }
        if self.maintenance.abort_at <= now && !self.abort_some(world, out) {
            self.maintenance.abort_at = now.after_ms(world.settings.abort_interval_ms);
        }
        if self.maintenance.expire_at.is_some_and(|at| at <= now) && !self.expire_some(world, out) {
            self.maintenance.expire_at = Some(now.after_ms(world.settings.expiration_interval_ms));
        }
    }

    /// Emits the markers for a slice of the unfinished transactions.
    pub(super) fn finish_some(&mut self, world: &World<'_>, out: &mut Vec<Output>) {
        for _ in 0..world.settings.slice_count {
            let Some(id) = self.unfinished.pop_first() else { return };
            self.finish(world, &id, out);
        }
    }

    /// Aborts timed-out transactions. Returns whether more may remain.
    fn abort_some(&mut self, world: &World<'_>, out: &mut Vec<Output>) -> bool {
        for _ in 0..world.settings.slice_count {
            let first = self.expiring.first().filter(|(at, _)| *at < world.now.wall);
            let Some((_, id)) = first.cloned() else { return false };
            let event = events::timed_out(&id, &self.held[&id]);
            if self.fence(world, &id, out).is_err() {
                // No producer id is available for the rotation. The next check retries.
                return false;
            }
            out.push(event.into());
        }
        true
    }

    /// Removes the ids that were unused for `transactional.id.expiration.ms`. Returns whether the scan is
    /// unfinished.
    fn expire_some(&mut self, world: &World<'_>, out: &mut Vec<Output>) -> bool {
        let last = world.retention_time.0.saturating_sub(world.settings.id_expiration_ms);
        let from = self.maintenance.walk.take().map_or(Bound::Unbounded, Bound::Excluded);
        let mut forgotten = Vec::new();
        let mut expired = Vec::new();
        let mut looked_at = None;
        let slice = self.held.range::<Arc<str>, _>((from, Bound::Unbounded)).take(world.settings.slice_count);
        for (count, (id, held)) in slice.enumerate() {
            if held.state.is_idle() && held.updated.0 <= last {
                forgotten.push(id.clone());
                expired.push(events::expired(id, held, world.settings.id_expiration_ms).into());
            }
            looked_at = (count + 1 == world.settings.slice_count).then(|| id.clone());
        }
        let mut size = 0;
        let mut ids = Vec::new();
        for id in forgotten {
            size += id.len() + 40;
            ids.push(id);
            if size > WRITE_SIZE_MAX {
                self.forget(std::mem::take(&mut ids), out);
                size = 0;
            }
        }
        if !ids.is_empty() {
            self.forget(ids, out);
        }
        out.append(&mut expired);
        self.maintenance.walk = looked_at;
        self.maintenance.walk.is_some()
    }
}
