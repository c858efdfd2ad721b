//! Finds a follower that is far slower than its peers, or a leader that is far slower than its followers,
//! and puts that broker on probation (`corelog.failover=fast`). `isr` drops it, and `unwritable` resigns.
//!
//! A write only queues its partition. A timer takes samples from that queue and follows each through the
//! local write and the followers' fetches. It stops when the shard is idle.
//!
//! Invariants:
//! - Followers are timed in ticks, so a pause of this shard is not held against them.
//! - A follower is compared with its peers' recent worst on any partition. Saturated followers serve
//!   partitions in different orders, so each is the last for some.
//! - A leader's own stalls are forgiven whenever its followers stall too.
//! - Outside the ISR, a follower is timed only where it is free to fetch. One replica that is throttled,
//!   offline or stopped does not keep its broker on probation.
//! - A tick visits a bounded number of partitions.

use std::collections::{BTreeMap, VecDeque};

use protocol::{BrokerId, Mono, Now, Offset};

use crate::health::replica::is_online;
use crate::health::slow_broker;
use crate::messages::effect::Effects;
use crate::messages::ids::PartitionKey;
use crate::messages::log::Level;
use crate::messages::timer::Timer;
use crate::node::slow_broker::{PROBATION_FETCH_WAIT_MS, STALLED_FETCH_WAIT_MS};
use crate::node::{Identity, Node};
use crate::partitions::cx::Cx;
use crate::partitions::data_path::leading::settle_leader;
use crate::partitions::partition::{Partition, Role};
use crate::partitions::table::Table;
use crate::partitions::table::notice::{Cause, Notice};
use crate::partitions::table::state::Entry;

const TICK_MS: i64 = 25;
/// The timer runs for this many ticks after the last write, and no sample waits longer for followers.
const IDLE_TICKS: u32 = 40;
const VISITS_COUNT_MAX: usize = 256;
const SAMPLES_COUNT_MAX: usize = 64;
/// A follower is late when it takes over this many times as long as its fastest peer, or as one tick.
const LATE_FACTOR: u32 = 4;
/// A late follower that has taken this long for one write is slow at once, if a peer is calm.
const FROZEN_TICKS: u32 = 24;
/// A follower is calm when no write has taken it over `CALM_TICKS_MAX` for `CALM_MS`.
const CALM_TICKS_MAX: u32 = FROZEN_TICKS / LATE_FACTOR;
const CALM_MS: i64 = 30_000;
/// A broker is slow when it has been late for this long, less one in `DECAY_DIVISOR` of the elapsed time.
const SCORE_MS_MAX: i64 = 1_000;
const DECAY_DIVISOR: i64 = 4;
/// A pause or local write this long is reported to leaders. From twice as long it counts against a leader.
const STALL_MS: i64 = 100;

#[derive(Default)]
pub struct SlowReplicas {
    is_enabled: bool,
    /// The partitions with `Isr::awaits_sample`.
    written: VecDeque<PartitionKey>,
    samples: Vec<Sample>,
    /// When the running timer was set.
    ticked_at: Option<Mono>,
    idle_ticks: u32,
    /// Only positive scores, including this broker's own.
    scores_ms: BTreeMap<BrokerId, i64>,
    delays: BTreeMap<BrokerId, Delays>,
    /// The end of this shard's last stall, so that overlapping ones count once.
    stalled_at: Mono,
    /// Fetches report that stall until then.
    reports_until: Mono,
    /// `SlowBroker::stalled_fetches_count` at the last tick.
    stalled_fetches_count: u32,
    /// No follower is late before then.
    excused_until: Mono,
}

/// The progress of one partition's records before `end`.
struct Sample {
    key: PartitionKey,
    role: Role,
    end: Offset,
    since: Mono,
    /// Counted from the completion of the local write.
    ticks: u32,
    /// How long the fastest follower in the ISR took.
    fastest_ticks: Option<u32>,
}

/// A follower's recent worst on all partitions of this shard.
#[derive(Clone, Copy, Default)]
struct Delays {
    peak_ticks: u32,
    peak_at: Mono,
    calm_from: Mono,
}

impl Delays {
    /// The peak halves every second.
    fn recent_ticks(self, now: Mono) -> u32 {
        self.peak_ticks >> now.since(self.peak_at).as_secs().min(31)
    }

    fn record(&mut self, now: Mono, ticks: u32) {
        if ticks >= self.recent_ticks(now) {
            self.peak_ticks = ticks;
            self.peak_at = now;
        }
        if ticks > CALM_TICKS_MAX {
            self.calm_from = now.after_ms(CALM_MS);
        }
    }
}

impl SlowReplicas {
    pub(super) fn new(identity: &Identity) -> Self {
        let config = &identity.config;
        let is_enabled = config.failover.detects_slow_replicas(config.originals(), config.settings());
        Self { is_enabled, ..Self::default() }
    }

    #[inline]
    pub fn on_write(&mut self, now: Mono, node: &mut Node, partition: &mut Partition) {
        if self.is_enabled && partition.assignment.replica_count > 2 && !partition.isr.awaits_sample {
            partition.isr.awaits_sample = true;
            self.written.push_back(partition.key);
            self.maybe_set_timer(now, node);
        }
    }

    /// The `MaxWaitMs` for a replica fetch that would wait for `wait_ms`. A signal may lengthen the wait,
    /// which delays no record of the fetched partitions.
    #[must_use]
    pub fn fetch_wait_ms(&self, now: Mono, identity: &Identity, wait_ms: i32) -> i32 {
        match wait_ms {
            _ if self.is_enabled && identity.shared.slow_broker.broker(now) == Some(identity.id) => {
                PROBATION_FETCH_WAIT_MS
            }
            _ if now < self.reports_until => STALLED_FETCH_WAIT_MS,
            PROBATION_FETCH_WAIT_MS | STALLED_FETCH_WAIT_MS => wait_ms - 1,
            _ => wait_ms,
        }
    }

    /// A shard of this broker was stuck, so followers got errors and are still backing off.
    pub fn excuse_followers(&mut self, now: Mono, identity: &Identity) {
        self.excused_until =
            now.after_ms(i64::from(identity.config.fixed.replica_fetch_backoff_ms) + SCORE_MS_MAX);
    }

    fn maybe_set_timer(&mut self, now: Mono, node: &mut Node) {
        if self.ticked_at.is_none() {
            self.ticked_at = Some(now);
            node.timers.insert(now.after_ms(TICK_MS), Timer::SlowReplicas);
        }
    }

    /// This shard was paused, or has waited for its disk, from `since` to `now`.
    fn on_own_delay(&mut self, own: BrokerId, since: Mono, now: Mono) {
        // One stall never makes a broker slow, however long it is.
        let capped_ms = |since| (now.since(since).as_millis() as i64).min(SCORE_MS_MAX / 2);
        let delay_ms = capped_ms(since);
        if delay_ms >= STALL_MS {
            self.reports_until = self.reports_until.max(now.after_ms(2 * delay_ms));
        }
        if delay_ms >= 2 * STALL_MS {
            *self.scores_ms.entry(own).or_default() += capped_ms(since.max(self.stalled_at));
            self.stalled_at = now;
        }
    }

    fn is_slow(&self, id: BrokerId) -> bool {
        self.scores_ms.get(&id).is_some_and(|ms| *ms >= SCORE_MS_MAX)
    }

    /// Half the score restarts a follower's probation. Outside the ISR it is timed only while it is near the
    /// log end, so some of its pauses do not count.
    fn is_still_slow(&self, own: BrokerId, id: BrokerId) -> bool {
        self.is_slow(id) || (id != own && self.scores_ms.get(&id).is_some_and(|ms| *ms > SCORE_MS_MAX / 2))
    }

    fn impose_probation(&mut self, now: Mono, node: &mut Node, id: BrokerId, effects: &mut Effects) {
        self.scores_ms.remove(&id);
        let Some(ms) = slow_broker::impose(&node.identity.shared.slow_broker, now, id) else { return };
        let message = if id == node.identity.id {
            node.metrics.replication.slow_leader_probations += 1;
            "this broker is much slower than its followers; handing over its leaderships"
        } else {
            node.metrics.replication.slow_follower_probations += 1;
            "follower is much slower than its peers; removing it from the ISR"
        };
        effects.log(Level::Warn, message, vec![("broker", id.to_string()), ("probation.ms", ms.to_string())]);
    }

    pub fn on_timer(&mut self, cx: &mut Cx<'_>, table: &mut Table) {
        let own = cx.node.identity.id;
        let Some(ticked_at) = self.ticked_at.take() else { return };
        let decay_ms = cx.now.mono.since(ticked_at).as_millis() as i64 / DECAY_DIVISOR;
        self.scores_ms.values_mut().for_each(|ms| *ms -= decay_ms);
        self.scores_ms.retain(|_, ms| *ms > 0);
        self.on_own_delay(own, ticked_at.after_ms(TICK_MS), cx.now.mono);
        let count = cx.node.identity.shared.slow_broker.stalled_fetches_count();
        if std::mem::replace(&mut self.stalled_fetches_count, count) != count {
            self.scores_ms.remove(&own);
        }
        self.idle_ticks = if self.written.is_empty() { self.idle_ticks.saturating_add(1) } else { 0 };

        let mut samples = std::mem::take(&mut self.samples);
        let mut late = Vec::new();
        samples.retain_mut(|sample| self.advance_sample(cx, table, sample, &mut late));
        for _ in 0..VISITS_COUNT_MAX {
            let Some(key) = self.written.pop_front() else { break };
            let Some(partition) = table.entries.get_mut(&key).and_then(Entry::partition) else { continue };
            partition.isr.awaits_sample = false;
            let role = partition.role;
            let end = partition.log.planned_end();
            let mut sample = Sample { key, role, end, since: cx.now.mono, ticks: 0, fastest_ticks: None };
            if self.advance_sample(cx, table, &mut sample, &mut late) && samples.len() < SAMPLES_COUNT_MAX {
                samples.push(sample);
            }
        }

        self.samples = samples;
        for id in late {
            *self.scores_ms.entry(id).or_default() += TICK_MS;
        }
        // A probation ends only after the broker has been well for all of it.
        if let Some(id) =
            cx.node.identity.shared.slow_broker.broker(cx.now.mono).filter(|id| self.is_still_slow(own, *id))
        {
            self.impose_probation(cx.now.mono, cx.node, id, cx.effects);
        }
        self.scores_ms.values_mut().for_each(|ms| *ms = (*ms).min(SCORE_MS_MAX + STALL_MS));
        if self.idle_ticks < IDLE_TICKS || !self.samples.is_empty() || !self.scores_ms.is_empty() {
            self.maybe_set_timer(cx.now.mono, cx.node);
        }
    }

    /// Adds the sample's late followers to `late`, and applies the probation to its partition. Returns
    /// whether the sample is still pending.
    fn advance_sample(
        &mut self,
        cx: &mut Cx<'_>,
        table: &mut Table,
        sample: &mut Sample,
        late: &mut Vec<BrokerId>,
    ) -> bool {
        let own = cx.node.identity.id;
        let Some(partition) = table.entries.get_mut(&sample.key).and_then(Entry::open) else { return false };
        if partition.role != sample.role || partition.log.planned_end() < sample.end {
            return false;
        }
        if sample.ticks == 0 {
            if partition.safe_end() < sample.end {
                return true;
            }
            self.on_own_delay(own, sample.since, cx.now.mono);
        }
        sample.ticks += 1;
        let Some(context) = partition.isr_context(cx.now, cx.node) else { return false };
        let isr = &partition.isr;
        let peers = isr.followers.iter().filter(|it| it.end >= sample.end && isr.members.contains(&it.id));
        let mut delays = peers.map(|it| self.delays.get(&it.id).copied().unwrap_or_default());
        let recent_ticks = delays.clone().map(|it| it.recent_ticks(cx.now.mono)).min();
        let is_frozen = sample.ticks >= FROZEN_TICKS && delays.any(|it| it.calm_from <= cx.now.mono);
        if recent_ticks.is_some() {
            sample.fastest_ticks.get_or_insert(sample.ticks);
        } else if sample.ticks > LATE_FACTOR {
            self.scores_ms.remove(&own);
        }
        let is_late = self.excused_until <= cx.now.mono
            && sample.fastest_ticks.max(recent_ticks).is_some_and(|ticks| sample.ticks > LATE_FACTOR * ticks);
        let mut suspect = self.is_slow(own).then_some(own);
        let mut is_pending = false;
        let is_timed = |id: &BrokerId| isr.members.contains(id) || partition.may_fetch_freely(cx.node, *id);
        for id in isr.awaited(sample.end, &context).filter(is_timed) {
            is_pending = true;
            self.delays.entry(id).or_default().record(cx.now.mono, sample.ticks);
            if is_late && !late.contains(&id) {
                late.push(id);
            }
            if is_late && (is_frozen || self.is_slow(id)) {
                suspect = Some(id);
            }
        }
        if let Some(id) = suspect.filter(|id| isr.can_spare(*id, context.min_isr)) {
            self.impose_probation(cx.now.mono, cx.node, id, cx.effects);
        }
        if is_pending && sample.ticks >= IDLE_TICKS {
            partition.isr.on_overdue(sample.end);
        }
        // A leader rejects `acks=1` while it hands over, so it begins only if its followers keep up.
        if let Some(id) =
            cx.node.identity.shared.slow_broker.broker(cx.now.mono).filter(|id| *id != own || !is_pending)
        {
            apply_probation(table, cx.now, cx.node, sample.key, id);
        }
        is_pending && sample.ticks < IDLE_TICKS
    }
}

impl Partition {
    /// Whether a follower outside the ISR has an online log dir, and is throttled on neither side.
    fn may_fetch_freely(&self, node: &Node, id: BrokerId) -> bool {
        let image = node.image.partition(self.key.topic, self.key.partition);
        image.is_some_and(|image| is_online(node, image, id)) && !self.is_throttled_for(id)
    }
}

fn apply_probation(table: &mut Table, now: Now, node: &mut Node, key: PartitionKey, id: BrokerId) {
    let Some(partition) = table.entries.get_mut(&key).and_then(Entry::open) else { return };
    let Some(context) = partition.isr_context(now, node) else { return };
    if id != node.identity.id {
        if partition.isr.maybe_drop_slow(id, &context) {
            table.replication.proposed.push(key);
        }
        settle_leader(table, now, node, key);
    } else if partition.isr.can_spare(id, context.min_isr) && partition.isr.pending().is_none() {
        table.notices.push(Notice::MustResign(key, Cause::Slow));
    }
}
