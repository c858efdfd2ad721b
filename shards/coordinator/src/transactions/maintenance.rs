//! What time brings: transactions that take too long are aborted, ids that nobody uses any more are forgotten, and what was decided goes on.
//!
//! All of it in slices, so that nobody waits behind it.

use std::ops::Bound;
use std::sync::Arc;

use protocol::Mono;

use super::{Output, Transactions, World, events};

/// How many transactions are ended before others have their turn. Each writes a record, and puts out markers.
const SLICE_ENDS_COUNT: usize = 50;
/// How many ids are looked at before others have their turn.
const SLICE_IDS_COUNT: usize = 4_000;
/// Up to how many bytes of ids are forgotten in one write. Small, as the topic may take no more; the host makes larger batches of them.
const WRITE_SIZE_MAX: usize = 10_000;
/// How long the end of a transaction rests that the log has not taken.
const RETRY_MS: i64 = 100;

/// When what is due.
#[derive(Default, Debug)]
pub struct Maintenance {
    /// When unfinished transactions go on.
    finish_at: Mono,
    /// When it is looked next which ones take too long.
    abort_at: Mono,
    /// When it is looked next which ids are forgotten; never, before they are loaded.
    expire_at: Option<Mono>,
    /// The last id that the look at them has been to, while it is under way.
    walk: Option<Arc<str>>,
}

impl Maintenance {
    /// Everything is loaded.
    pub fn begin(&mut self, world: &World<'_>) {
        self.abort_at = world.now.mono.after_ms(world.settings.abort_interval_ms);
        self.expire_at = Some(world.now.mono.after_ms(world.settings.expiration_interval_ms));
    }

    /// The end of a transaction was taken back.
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

    /// Goes one slice further in all that is due.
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

    /// Puts out the markers of what was decided before.
    pub(super) fn finish_some(&mut self, world: &World<'_>, out: &mut Vec<Output>) {
        for _ in 0..SLICE_ENDS_COUNT {
            let Some(id) = self.unfinished.pop_first() else { return };
            self.finish(world, &id, out);
        }
    }

    /// Aborts transactions whose time is over. Returns whether there are more.
    fn abort_some(&mut self, world: &World<'_>, out: &mut Vec<Output>) -> bool {
        for _ in 0..SLICE_ENDS_COUNT {
            let first = self.expiring.first().filter(|(at, _)| *at < world.now.wall);
            let Some((_, id)) = first.cloned() else { return false };
            let event = events::timed_out(&id, &self.held[&id]);
            if self.fence(world, &id, out).is_err() {
                // There is no producer id for it to go on with. The next look finds it again.
                return false;
            }
            out.push(event.into());
        }
        true
    }

    /// Forgets ids that have not been used for long. Returns whether there are more to be looked at.
    fn expire_some(&mut self, world: &World<'_>, out: &mut Vec<Output>) -> bool {
        let last = world.retention_time.0.saturating_sub(world.settings.id_expiration_ms);
        let from = self.maintenance.walk.take().map_or(Bound::Unbounded, Bound::Excluded);
        let (mut forgotten, mut expired) = (Vec::new(), Vec::new());
        let mut looked_at = None;
        let slice = self.held.range::<Arc<str>, _>((from, Bound::Unbounded)).take(SLICE_IDS_COUNT);
        for (count, (id, held)) in slice.enumerate() {
            if held.state.is_idle() && held.updated.0 <= last {
                forgotten.push(id.clone());
                expired.push(events::expired(id, held, world.settings.id_expiration_ms).into());
            }
            looked_at = (count + 1 == SLICE_IDS_COUNT).then(|| id.clone());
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
