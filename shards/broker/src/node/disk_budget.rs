//! Paces the background I/O of one device: replica catch-up, log-dir moves, compaction, repair, scrubbing,
//! copies to remote storage and deletion. All shards use it, without a lock or a message.
//!
//! The device's gate (`shards/src/files/gate.rs`) publishes what waits there. Background work is charged
//! after each step, and takes the next once the device has had the time to work that off. So it gets the
//! capacity that clients leave, without a rate.
//!
//! Invariants:
//! - A device without recent appends for clients delays nothing. With `corelog.disk.gate=false`, none counts.
//! - Compaction and tiering keep up with the appends to their own topics. Catch-ups (`replicas/pace.rs`) and
//!   moves (`partitions/tasks/moves/`) see to that themselves.
//! - Catch-ups and moves together get at least a tenth of the device, however many of them run.
//! - No step waits longer than [`WAIT_MS_MAX`].

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use protocol::Mono;
use storage::LogConfig;

use super::Node;
use super::log_dirs::Condition;
use crate::timing::slow::DiskOperation;
use crate::timing::stalls::StallKind;
use crate::timing::trace::{STALL_NS_MIN, Span};

pub const WAIT_MS_MAX: i64 = 1_000;
/// The budget applies for this long after the device's last append for a client.
const APPLIES_MS: i64 = 5_000;
/// A step yields to waiting reads for this many times its size. Lagging consumers would take any capacity.
const READS_FACTOR: u64 = 4;
/// Catch-ups and moves may take the device's rate divided by this, whatever waits at the gate.
const SHARE_DIVISOR: u64 = 10;
/// The most time of that share that they can save up, and that they can have used in advance.
const SHARE_SAVED_NS_MAX: u64 = 1_000_000_000;
const SHARE_AHEAD_NS_MAX: u64 = 2_000_000_000;
/// Compaction reads new records twice, and reads and writes as many old ones at the default dirty ratio.
const COMPACTION_FACTOR: u64 = 4;
/// Tiering reads each segment twice, and must also work off a backlog.
const TIERING_FACTOR: u64 = 3;

#[derive(Clone, Copy, Debug)]
pub enum Background {
    Compaction,
    Tiering,
    CatchUp,
    Move,
    /// Scrubbing and deletion.
    Other,
}

/// What a device's gate has to do.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct DeviceLoad {
    /// The bytes a second that the device completes while it is busy.
    pub rate: u64,
    /// The write-back that waits.
    pub write_bytes: u64,
    /// The reads that wait.
    pub read_bytes: u64,
    /// How long until write-back has room for background work.
    pub wait_ms: u64,
}

#[derive(Default, Debug)]
pub struct DiskBudget {
    applies_until: AtomicU64,
    /// The fields of a [`DeviceLoad`].
    load: [AtomicU64; 4],
    /// Catch-ups and moves have used their share up to this time.
    share_used_until: AtomicU64,
    /// Of compaction and of tiering.
    floors: [Floor; 2],
}

/// The bytes that one kind of work may take without waiting. Appends earn them only while that work is being
/// delayed, so it cannot save up for a burst.
#[derive(Default, Debug)]
struct Floor {
    credit_bytes: AtomicU64,
    earns_until: AtomicU64,
}

impl DiskBudget {
    #[must_use]
    pub fn applies(&self, now: Mono) -> bool {
        now.0 < self.applies_until.load(Relaxed)
    }

    #[must_use]
    pub fn load(&self) -> DeviceLoad {
        let [rate, write_bytes, read_bytes, wait_ms] = self.load.each_ref().map(|field| field.load(Relaxed));
        DeviceLoad { rate, write_bytes, read_bytes, wait_ms }
    }

    pub fn set_load(&self, DeviceLoad { rate, write_bytes, read_bytes, wait_ms }: DeviceLoad) {
        self.load
            .iter()
            .zip([rate, write_bytes, read_bytes, wait_ms])
            .for_each(|(field, it)| field.store(it, Relaxed));
    }

    /// Returns when background work may take its next step, after one that has read or written `bytes`.
    pub fn charge(&self, now: Mono, kind: Background, bytes: u64) -> Mono {
        if bytes == 0 || !self.applies(now) {
            return now;
        }
        let load = self.load();
        let reads_ms = load.read_bytes.min(bytes.saturating_mul(READS_FACTOR)) * 1_000 / load.rate.max(1);
        let room_at = now.after_ms((load.wait_ms + reads_ms).min(WAIT_MS_MAX as u64) as i64);
        if matches!(kind, Background::CatchUp | Background::Move) {
            return self.use_share(now, bytes, load.rate).clamp(now, room_at);
        }
        let is_free = room_at > now && self.floors.get(kind as usize).is_some_and(|it| it.spend(now, bytes));
        if is_free { now } else { room_at }
    }

    /// Returns when the share has paid for this step and all earlier ones.
    fn use_share(&self, now: Mono, bytes: u64, rate: u64) -> Mono {
        let cost_ns = bytes.saturating_mul(SHARE_DIVISOR * 1_000_000_000) / rate.max(1);
        let earliest = now.0.saturating_sub(SHARE_SAVED_NS_MAX);
        let add = |until: u64| until.max(earliest).saturating_add(cost_ns).min(now.0 + SHARE_AHEAD_NS_MAX);
        Mono(add(self.share_used_until.update(Relaxed, Relaxed, add)))
    }

    /// Records were appended for producers, on a leader or an in-sync follower.
    pub fn on_appended(&self, now: Mono) {
        self.applies_until.fetch_max(now.after_ms(APPLIES_MS).0, Relaxed);
    }

    /// Credits the background work that the appended bytes will cause.
    #[inline]
    fn earn(&self, now: Mono, config: &LogConfig, bytes: u64) {
        if config.has_gaps {
            self.floors[Background::Compaction as usize].earn(now, COMPACTION_FACTOR * bytes);
        }
        if config.tiering.is_some() {
            self.floors[Background::Tiering as usize].earn(now, TIERING_FACTOR * bytes);
        }
    }
}

impl Floor {
    fn earn(&self, now: Mono, bytes: u64) {
        if now.0 < self.earns_until.load(Relaxed) {
            self.credit_bytes.fetch_add(bytes, Relaxed);
        }
    }

    /// Returns whether the credit covers a step that would otherwise wait.
    fn spend(&self, now: Mono, bytes: u64) -> bool {
        if self.earns_until.swap(now.after_ms(2 * WAIT_MS_MAX).0, Relaxed) <= now.0 {
            self.credit_bytes.store(0, Relaxed);
        }
        self.credit_bytes.try_update(Relaxed, Relaxed, |credit| credit.checked_sub(bytes)).is_ok()
    }
}

impl Node {
    #[must_use]
    pub fn disk_budget(&self, dir: u16) -> &DiskBudget {
        &self.identity.dirs[usize::from(dir)].budget
    }

    /// See [`DiskBudget::charge`]. Nothing waits in a full log dir, since deletion and compaction free space.
    pub fn charge_background(&self, now: Mono, dir: Option<u16>, kind: Background, bytes: u64) -> Mono {
        let dir = dir.filter(|dir| self.dirs.condition(*dir) != Condition::Full);
        dir.map_or(now, |dir| self.disk_budget(dir).charge(now, kind, bytes))
    }

    /// Counts bytes that were appended for producers to a log with this config.
    #[inline]
    pub fn on_appended(&mut self, now: Mono, dir: u16, config: &LogConfig, bytes: u64) {
        if self.dirs.is_report_due(now, dir) && self.identity.config.own.has_disk_gate {
            self.disk_budget(dir).on_appended(now);
        }
        if config.has_gaps || config.tiering.is_some() {
            self.disk_budget(dir).earn(now, config, bytes);
        }
    }

    /// Records an append or a sync that an acknowledgement has waited for, if it was slow. The time in which
    /// the host did not run this core does not count.
    pub fn on_disk_latency(&self, dir: u16, span: Span, operation: DiskOperation) {
        let mut stalls = Vec::new();
        if span.ns() >= STALL_NS_MIN {
            self.identity.shared.stalls.collect(self.core, span, &mut stalls);
        }
        let paused = stalls.iter().filter(|stall| stall.kind == StallKind::Host);
        let paused_ns = paused.map(|stall| stall.span.within(span).ns()).sum();
        let latency_ns = span.ns().saturating_sub(paused_ns);
        if latency_ns >= self.slow_request_ns {
            self.slow_disk.record(span.to, &self.identity.dirs[usize::from(dir)].path, operation, latency_ns);
        }
    }

    /// Takes the slow appends from what the event loop has timed.
    pub fn on_stall(&self, span: Span, kind: &StallKind) {
        if let &(StallKind::Blocked(dir) | StallKind::Disk(dir, DiskOperation::Write)) = kind
            && usize::from(dir) < self.identity.dirs.len()
        {
            self.on_disk_latency(dir, span, DiskOperation::Write);
        }
    }
}

#[cfg(test)]
mod tests {
    use storage::config::Tiering;

    use super::*;

    const MB: u64 = 1_000_000;

    fn at(ms: i64) -> Mono {
        Mono(0).after_ms(ms)
    }

    fn congested() -> DiskBudget {
        let budget = DiskBudget::default();
        budget.set_load(DeviceLoad { wait_ms: 60_000, ..DeviceLoad::default() });
        budget
    }

    #[test]
    fn a_step_waits_at_most_a_second_and_only_after_recent_appends() {
        let budget = congested();
        assert_eq!(budget.charge(at(1000), Background::CatchUp, 1), at(1000));
        budget.on_appended(at(1000));
        assert_eq!(budget.charge(at(1000), Background::CatchUp, 1), at(1000 + WAIT_MS_MAX));
        assert_eq!(budget.charge(at(6000), Background::CatchUp, 1), at(6000));
    }

    #[test]
    fn lagging_consumers_leave_background_work_a_share_of_the_device() {
        let budget = DiskBudget::default();
        budget.on_appended(at(0));
        budget.set_load(DeviceLoad { rate: 100 * MB, read_bytes: 1000 * MB, ..DeviceLoad::default() });
        assert_eq!(budget.charge(at(0), Background::CatchUp, MB), at(40));
    }

    #[test]
    fn catch_ups_and_moves_share_a_tenth_of_a_saturated_device() {
        for (rate, callers_count) in
            [(60 * MB, 1), (60 * MB, 2), (60 * MB, 16), (1000 * MB, 1), (1000 * MB, 64)]
        {
            let budget = DiskBudget::default();
            budget.set_load(DeviceLoad { rate, wait_ms: 60_000, ..DeviceLoad::default() });
            let mut steps_at = vec![at(0); callers_count];
            let mut bytes = 0;
            for now in (0..30_000).map(at) {
                budget.on_appended(now);
                for (index, step_at) in steps_at.iter_mut().enumerate().filter(|(_, it)| **it <= now) {
                    *step_at = budget.charge(now, [Background::CatchUp, Background::Move][index % 2], MB / 4);
                    bytes += MB / 4;
                }
            }
            let permille = bytes * 1000 / 30 / rate;
            assert!((95..=105).contains(&permille), "{permille} with {callers_count} on {rate}");
        }
    }

    /// Other producers saturate the device. Returns the MB/s of compaction and of tiering.
    fn rates(config: &LogConfig, append_rate: u64) -> [u64; 2] {
        let steps = [(Background::Compaction, 4 * MB), (Background::Tiering, MB)];
        let budget = congested();
        let mut steps_at = [at(10_000); 2];
        let mut bytes = [0; 2];
        for now in (0..30_000).map(at) {
            budget.on_appended(now);
            budget.earn(now, config, append_rate / 1000);
            for (index, (kind, size)) in steps.into_iter().enumerate() {
                if steps_at[index] <= now {
                    steps_at[index] = budget.charge(now, kind, size);
                    bytes[index] += size;
                }
            }
        }
        bytes.map(|bytes| bytes / 20 / MB)
    }

    #[test]
    fn compaction_and_tiering_keep_up_with_their_own_topics_and_save_up_no_burst() {
        let tiering = Tiering { is_copying: true, local_retention_ms: -1, local_retention_bytes: -1 };
        let plain = LogConfig { has_gaps: false, ..LogConfig::default() };
        assert_eq!(rates(&plain, 20 * MB), [4, 1]);
        let [compaction, others] = rates(&LogConfig { has_gaps: true, ..plain.clone() }, 20 * MB);
        assert!((72..=84).contains(&compaction) && others == 1, "{compaction} and {others} MB/s");
        let [others, tiering] = rates(&LogConfig { tiering: Some(tiering), ..plain }, 20 * MB);
        assert!((54..=61).contains(&tiering) && others == 4, "{tiering} and {others} MB/s");
    }
}
