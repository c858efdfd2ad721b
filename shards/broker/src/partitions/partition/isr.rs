//! A leader's view of its followers: their progress, the ISR, and the pending AlterPartition change.
//!
//! Knows no log and no request. Invariants:
//! - The high watermark waits for the maximal ISR: the committed members, and proposed members until the
//!   outcome is known (KIP-497).
//! - Only fetches in the current leader epoch count.
//! - One change is in flight at a time. It is dropped when the controller definitely rejects it, or the
//!   partition epoch advances.
//! - An ISR that ends a reassignment and removes the leader is proposed only when its followers have every
//!   acknowledged record.
//! - A follower on probation stays out only while the others make up `min.insync.replicas`, and at least two.

use metadata::image::Image;
use metadata::topics;
use protocol::{BrokerEpoch, BrokerId, ErrorCode, LeaderEpoch, Mono, Offset};
use raft::bugs;

use crate::messages::fetch_session::SentOffset;
use crate::messages::partition::FetchingReplica;
use crate::node::slow_broker::SlowBroker;

/// The pause after a rejected proposal, during which the metadata that explains it can arrive.
const REJECTION_BACKOFF_MS: i64 = 100;
/// The longest time that `acks=1` produces are rejected while followers catch up before a leader change. Also
/// the back-off before the next attempt.
const DRAIN_MS_MAX: i64 = 2_000;

/// On a replica that does not lead, `members` comes from the metadata and `followers` is empty.
#[derive(Default)]
pub struct Isr {
    /// The ISR that the controller has committed.
    pub members: Vec<BrokerId>,
    /// This replica is not among `members`.
    pub is_out_of_sync: bool,
    /// All other replicas.
    pub followers: Vec<Follower>,
    /// Where the log ended when this leader epoch began.
    pub epoch_start: Offset,
    /// The partition epoch of `members`. The AlterPartition response may bring it before the metadata does.
    pub partition_epoch: i32,
    pending: Option<Box<Proposal>>,
    quiet_until: Mono,
    /// The replicas that a reassignment adds.
    adding: Vec<BrokerId>,
    /// The replicas that it removes.
    removing: Vec<BrokerId>,
    drain: Option<Drain>,
    /// The leader cannot write and gives up its leadership.
    pub(in crate::partitions) is_resigning: bool,
    /// The watchdog wants another leader, which the controller may never elect. `acks=1` then waits for the
    /// high watermark: an error would have the record stored twice, and an acknowledgement might lose it.
    pub(in crate::partitions) is_suspended: bool,
    /// The controller has reported a newer leader epoch, which the metadata does not show yet.
    is_replaced: bool,
    /// The pending proposal removes a slow follower.
    pub(in crate::partitions) is_dropping_slow: bool,
    /// A pipelined fetch has acknowledged records in this leader epoch.
    pub(in crate::partitions) has_pipelined: bool,
    /// The partition is queued in `slow`.
    pub(in crate::partitions) awaits_sample: bool,
    /// Set while a coordinator's written records wait for followers.
    pub(in crate::partitions) commit_wait: Option<CommitWait>,
    /// `acks=1` is rejected until then; follows from `drain`, `is_resigning` and `is_replaced`.
    rejects_until: Mono,
}

/// Tells a slow request to a coordinator which follower it has waited for.
#[derive(Clone, Copy)]
pub(in crate::partitions) struct CommitWait {
    /// Exclusive.
    pub end: Offset,
    pub since: Mono,
    /// The last follower that was seen to lack the records.
    pub follower: BrokerId,
}

/// A leader that a reassignment removes waits for its followers.
#[derive(Clone, Copy)]
struct Drain {
    /// The follower whose joining ends the reassignment.
    joiner: BrokerId,
    /// No record from here on is acknowledged with `acks=1`.
    end: Offset,
    /// When the wait for the followers times out; `NEVER` once the ISR is proposed.
    until: Mono,
}

/// Another replica, as its fetches show it.
pub struct Follower {
    pub id: BrokerId,
    /// The follower's log end offset, or -1 until it has fetched.
    pub end: Offset,
    /// -1 until the follower has fetched.
    pub log_start: Offset,
    /// When the follower was last caught up with the leader.
    pub caught_up_at: Option<Mono>,
    /// -1 if its fetches carry no broker epoch (KIP-903).
    broker_epoch: BrokerEpoch,
    /// When it last fetched, and where the leader's log ended then. A pipelining follower's later fetches do
    /// not replace this while the records up to there are in flight to it.
    last_fetch: Option<(Mono, Offset)>,
    /// The follower is outside the ISR but keeps up. The high watermark waits for it, or under load it could
    /// never join.
    is_joining: bool,
    /// The follower's last fetch offset reached the log end offset of `last_fetch`.
    is_near_end: bool,
}

/// An ISR change for AlterPartition.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Proposal {
    pub leader_epoch: LeaderEpoch,
    /// The partition epoch of the ISR to be replaced.
    pub partition_epoch: i32,
    /// Each with the broker epoch that it had when it was found in sync.
    pub members: Vec<(BrokerId, BrokerEpoch)>,
}

/// The leader's state, against which followers are measured.
pub struct IsrContext<'a> {
    pub now: Mono,
    /// `replica.lag.time.max.ms`
    pub lag_ms_max: i64,
    /// Determines which brokers are eligible for the ISR.
    pub image: &'a Image,
    pub broker_epoch: BrokerEpoch,
    pub leader_epoch: LeaderEpoch,
    pub hw: Offset,
    pub end: Offset,
    /// The log end offset including writes in flight.
    pub planned_end: Offset,
    /// `min.insync.replicas`, capped at the replica count.
    pub min_isr: usize,
    pub probation: &'a SlowBroker,
}

impl Isr {
    /// Applies the partition's metadata. `begins_at` is the log end offset if this broker starts a leader
    /// epoch.
    pub fn publish(
        &mut self,
        now: Mono,
        own: BrokerId,
        image: &topics::Partition,
        begins_at: Option<Offset>,
    ) {
        if image.leader != own || begins_at.is_some() {
            self.followers.clear();
            self.commit_wait = None;
            self.has_pipelined = false;
            self.epoch_start = begins_at.unwrap_or(Offset::NONE);
            self.commit(&image.isr, image.partition_epoch);
        } else if image.partition_epoch > self.partition_epoch {
            self.commit(&image.isr, image.partition_epoch);
        }
        self.is_out_of_sync = !self.members.contains(&own);
        if image.leader != own {
            return;
        }
        self.adding.clone_from(&image.adding);
        self.removing.clone_from(&image.removing);
        self.followers.retain(|follower| image.replicas.contains(&follower.id));
        for &id in &image.replicas {
            if id != own && self.follower(id).is_none() {
                self.followers.push(Follower {
                    id,
                    end: Offset::NONE,
                    log_start: Offset::NONE,
                    caught_up_at: self.members.contains(&id).then_some(now),
                    broker_epoch: BrokerEpoch::NONE,
                    last_fetch: None,
                    is_joining: false,
                    is_near_end: false,
                });
            }
        }
    }

    /// The controller has committed an ISR.
    pub fn commit(&mut self, members: &[BrokerId], partition_epoch: i32) {
        let is_removed = |it: &&mut Follower| self.members.contains(&it.id) && !members.contains(&it.id);
        for follower in self.followers.iter_mut().filter(is_removed) {
            // Otherwise the high watermark would wait while a thawed broker fetches its whole backlog.
            follower.caught_up_at = None;
            follower.last_fetch = None;
        }
        members.clone_into(&mut self.members);
        self.partition_epoch = partition_epoch;
        self.pending = None;
        self.is_replaced = false;
        self.followers.iter_mut().for_each(|follower| follower.is_joining = false);
        self.set_drain(None);
    }

    /// Drops a proposal that the controller has rejected.
    pub fn roll_back(&mut self, now: Mono) {
        self.pending = None;
        self.quiet_until = now.after_ms(REJECTION_BACKOFF_MS);
        self.set_drain(None);
    }

    /// Whether the leadership is about to move, so that a record which only the leader has would be lost.
    #[must_use]
    pub fn is_handing_over(&self, now: Mono) -> bool {
        now < self.rejects_until
    }

    /// The leader begins or ceases to give up its leadership.
    pub fn set_resigning(&mut self, is_resigning: bool) {
        self.is_resigning = is_resigning;
        self.set_drain(self.drain);
    }

    /// The controller has rejected this leader's epoch.
    pub fn on_replaced(&mut self) {
        self.is_replaced = true;
        self.set_drain(self.drain);
    }

    /// Handles a follower that cannot write its log. The high watermark stops waiting for it to join the ISR,
    /// and it is out of sync as soon as it lacks a record.
    pub fn on_unwritable(&mut self, replica: &FetchingReplica) {
        if let Some(follower) = self.followers.iter_mut().find(|it| it.id == replica.id) {
            follower.is_joining = false;
            follower.is_near_end = false;
            follower.caught_up_at = None;
            follower.last_fetch = None;
            follower.log_start = replica.log_start;
        }
    }

    /// The change in flight.
    #[must_use]
    pub fn pending(&self) -> Option<&Proposal> {
        self.pending.as_deref()
    }

    /// The lowest log end offset of the replicas that the high watermark waits for. `end` is the leader's.
    #[must_use]
    pub fn replicated(&self, end: Offset) -> Offset {
        self.awaited_followers().fold(end, |end, follower| end.min(follower.end))
    }

    /// The follower that keeps the high watermark furthest below `end`.
    #[must_use]
    pub fn last_follower(&self, end: Offset) -> Option<BrokerId> {
        self.awaited_followers().filter(|it| it.end < end).min_by_key(|it| it.end).map(|it| it.id)
    }

    /// Whether the high watermark waits for a follower, so that a throttle would stall `acks=all`.
    #[must_use]
    pub fn is_awaited(&self, id: BrokerId) -> bool {
        self.awaited_followers().any(|it| it.id == id)
    }

    /// The followers that the high watermark waits for.
    #[inline]
    fn awaited_followers(&self) -> impl Iterator<Item = &Follower> {
        let is_proposed =
            move |id| self.pending().is_some_and(|it| it.members.iter().any(|(other, _)| *other == id));
        let counts = move |it: &&Follower| {
            self.members.contains(&it.id)
                || ((is_proposed(it.id) || it.is_joining) && !bugs::is_injected("KIP-497"))
        };
        self.followers.iter().filter(counts)
    }

    /// Checks that a broker may fetch as a follower. A fetch with a leader epoch may reflect an assignment
    /// that this broker has not seen yet.
    pub fn admits(
        &self,
        replica: &FetchingReplica,
        fetch_epoch: LeaderEpoch,
        image: &Image,
    ) -> Result<(), ErrorCode> {
        let Some(follower) = self.follower(replica.id) else {
            let has_epoch = fetch_epoch != LeaderEpoch::NONE;
            return Err(if has_epoch {
                ErrorCode::UnknownLeaderEpoch
            } else {
                ErrorCode::NotLeaderOrFollower
            });
        };
        // A retry acknowledges nothing, which spares it the search.
        let registered = replica.is_fresh.then(|| image.brokers.get(&replica.id)).flatten();
        let registered = registered.map_or(BrokerEpoch::NONE, |broker| broker.epoch);
        if replica.broker_epoch != BrokerEpoch::NONE
            && replica.broker_epoch < registered.max(follower.broker_epoch)
        {
            // The fetch is from an earlier incarnation of the broker, whose records may be lost.
            return Err(ErrorCode::NotLeaderOrFollower);
        }
        Ok(())
    }

    /// Records the fetch offset of a follower that has not diverged. The records before `sent` have been sent
    /// to it. Returns whether an ISR change was proposed.
    pub fn on_fetch(
        &mut self,
        replica: &FetchingReplica,
        offset: Offset,
        sent: SentOffset,
        context: &IsrContext<'_>,
    ) -> bool {
        let Some(follower) = self.followers.iter_mut().find(|it| it.id == replica.id) else { return false };
        if follower.broker_epoch != replica.broker_epoch && !self.members.contains(&replica.id) {
            // Otherwise the high watermark would wait while a restarted broker fetches its whole backlog.
            follower.caught_up_at = None;
            follower.last_fetch = None;
        }
        let fetch = (context.now, context.end);
        let reached =
            [Some(fetch), follower.last_fetch].into_iter().flatten().find(|(_, end)| offset >= *end);
        follower.caught_up_at = follower.caught_up_at.max(reached.map(|(at, _)| at));
        if reached.is_some() || follower.last_fetch.is_none_or(|(_, end)| sent.0 < end) {
            follower.is_near_end = reached.is_some();
            follower.last_fetch = Some(fetch);
        }
        if offset < follower.end {
            follower.caught_up_at = follower.caught_up_at.filter(|_| offset >= context.hw);
        }
        follower.end = offset;
        follower.log_start = replica.log_start;
        follower.broker_epoch = replica.broker_epoch;
        if self.members.contains(&replica.id) {
            if offset >= context.hw {
                return self.drain.is_some() && self.maybe_end_drain(context);
            }
            // The follower lacks committed records, and must not be elected.
            follower.caught_up_at = None;
            return self.maybe_shrink(context);
        }
        if context.probation.broker(context.now) == Some(replica.id)
            && is_enough(self.members.len(), context.min_isr)
        {
            // After the probation, the high watermark must not wait for a follower that is far behind.
            follower.caught_up_at = follower.caught_up_at.filter(|_| follower.is_near_end);
            follower.is_joining = false;
            return false;
        }
        let is_eligible = follower.is_eligible(context.image);
        follower.is_joining = is_eligible && follower.keeps_up(context);
        // A new leader's high watermark may lie below what was committed before it (KAFKA-7128).
        if !is_eligible
            || offset < context.hw
            || (offset < self.epoch_start && !bugs::is_injected("KAFKA-7128"))
        {
            return false;
        }
        // The follower could be elected right after joining.
        if (self.is_resigning || self.is_suspended) && offset < context.planned_end {
            return false;
        }
        // Below `min.insync.replicas` the high watermark stands still, and a new replica may reach it far
        // from the log end.
        if self.adding.contains(&replica.id) && !follower.is_near_end && self.members.len() < context.min_isr
        {
            return false;
        }
        follower.caught_up_at = follower.caught_up_at.or(Some(context.now));
        let members = [&self.members[..], &[replica.id]].concat();
        if !self.removes_leader(&members) {
            return self.maybe_propose(members, context);
        }
        let may_begin = self.pending.is_none()
            && self.drain.is_none_or(|drain| drain.until.after_ms(DRAIN_MS_MAX) <= context.now)
            && self.staying(&members).all(|follower| follower.is_near_end);
        if may_begin {
            let until = context.now.after_ms(DRAIN_MS_MAX);
            self.set_drain(Some(Drain { joiner: replica.id, end: context.planned_end, until }));
        }
        self.maybe_end_drain(context)
    }

    /// Whether a follower's last records are awaited for a hand-over, and must not be throttled.
    #[must_use]
    pub fn is_draining(&self, id: BrokerId, now: Mono) -> bool {
        self.drain.is_some_and(|drain| drain.joiner == id && now < drain.until)
    }

    /// Whether this ISR lets the controller complete a reassignment that removes the leader.
    fn removes_leader(&self, members: &[BrokerId]) -> bool {
        // The leader is the only replica that is not in `followers`.
        self.removing.iter().any(|id| self.members.contains(id) && self.follower(*id).is_none())
            && self.adding.iter().all(|id| members.contains(id) || self.removing.contains(id))
    }

    /// The followers among `members` that remain after the reassignment.
    fn staying(&self, members: &[BrokerId]) -> impl Iterator<Item = &Follower> {
        self.followers.iter().filter(|it| members.contains(&it.id) && !self.removing.contains(&it.id))
    }

    /// Proposes the ISR that completes the reassignment, once every remaining follower in it could become the
    /// leader without losing acknowledged records.
    fn maybe_end_drain(&mut self, context: &IsrContext<'_>) -> bool {
        let Some(drain) = self.drain.filter(|drain| context.now < drain.until) else { return false };
        let members = [&self.members[..], &[drain.joiner]].concat();
        // A write that failed has lowered the planned end.
        let end = drain.end.min(context.planned_end);
        let is_drained = self.staying(&members).all(|follower| follower.end >= end)
            && self
                .follower(drain.joiner)
                .is_some_and(|it| it.end >= context.hw && it.is_eligible(context.image));
        let is_proposed = is_drained && self.maybe_propose(members, context);
        if is_proposed {
            self.set_drain(Some(Drain { until: Mono::NEVER, ..drain }));
        }
        is_proposed
    }

    fn set_drain(&mut self, drain: Option<Drain>) {
        self.drain = drain;
        self.rejects_until = if self.is_resigning || self.is_replaced {
            Mono::NEVER
        } else {
            drain.map_or(Mono(0), |it| it.until)
        };
    }

    /// Whether a replica has the records before `end`. A member that has not fetched yet has those before
    /// `hw`.
    #[must_use]
    pub fn has_reached(&self, id: BrokerId, end: Offset, hw: Offset) -> bool {
        self.follower(id).is_none_or(|it| end <= if it.end == Offset::NONE { hw } else { it.end })
    }

    /// Whether all of the maximal ISR, from which the controller elects, has the records before `end`.
    #[must_use]
    pub fn have_all_reached(&self, end: Offset, hw: Offset) -> bool {
        let proposed = self.pending().into_iter().flat_map(|it| it.members.iter().map(|(id, _)| id));
        self.members.iter().chain(proposed).all(|id| self.has_reached(*id, end, hw))
    }

    /// Proposes an ISR without the followers that lack records before `end`. Returns whether it did.
    pub fn maybe_shrink_to(&mut self, end: Offset, context: &IsrContext<'_>) -> bool {
        let members =
            Vec::from_iter(self.members.iter().copied().filter(|id| self.has_reached(*id, end, context.hw)));
        members.len() < self.members.len() && self.maybe_propose(members, context)
    }

    /// Stops waiting for lagging followers. Returns whether an ISR change was proposed.
    pub fn maybe_shrink(&mut self, context: &IsrContext<'_>) -> bool {
        for follower in self.followers.iter_mut().filter(|follower| follower.is_joining) {
            follower.is_joining = follower.is_eligible(context.image) && follower.keeps_up(context);
        }
        let stays = |id: &BrokerId| self.follower(*id).is_none_or(|follower| follower.keeps_up(context));
        if self.members.iter().all(stays) {
            return false;
        }
        let members = self.members.iter().copied().filter(stays).collect();
        self.maybe_propose(members, context)
    }

    /// The followers that lack records before `end` and hold back the high watermark, or would without their
    /// probation. One that has not fetched in this leader epoch may still be opening its log.
    pub(in crate::partitions) fn awaited(
        &self,
        end: Offset,
        context: &IsrContext<'_>,
    ) -> impl Iterator<Item = BrokerId> {
        let on_probation = context.probation.broker(context.now);
        let counts = move |it: &&Follower| {
            (Offset::ZERO..end).contains(&it.end)
                && (self.members.contains(&it.id)
                    || (it.is_joining && !self.adding.contains(&it.id))
                    || (on_probation == Some(it.id) && it.is_near_end))
                && it.is_eligible(context.image)
        };
        self.followers.iter().filter(counts).map(|it| it.id)
    }

    /// Stops timing the followers outside the ISR that have long lacked records before `end`, until they
    /// fetch again. They may have stopped fetching this partition for good.
    pub(in crate::partitions) fn on_overdue(&mut self, end: Offset) {
        for follower in self.followers.iter_mut().filter(|it| it.end < end && !self.members.contains(&it.id))
        {
            follower.is_near_end = false;
        }
    }

    /// Whether the ISR is large enough without a slow replica.
    pub(in crate::partitions) fn can_spare(&self, id: BrokerId, min_isr: usize) -> bool {
        is_enough(self.members.iter().filter(|member| **member != id).count(), min_isr)
    }

    /// Stops waiting for a follower on probation. Returns whether an ISR change was proposed.
    pub(in crate::partitions) fn maybe_drop_slow(&mut self, id: BrokerId, context: &IsrContext<'_>) -> bool {
        if self.is_resigning || self.is_suspended || !self.can_spare(id, context.min_isr) {
            return false;
        }
        self.followers.iter_mut().filter(|it| it.id == id).for_each(|it| it.is_joining = false);
        let is_proposed = self.members.contains(&id)
            && self.maybe_propose(
                self.members.iter().copied().filter(|member| *member != id).collect(),
                context,
            );
        self.is_dropping_slow |= is_proposed;
        is_proposed
    }

    fn maybe_propose(&mut self, members: Vec<BrokerId>, context: &IsrContext<'_>) -> bool {
        if self.pending.is_some() || context.now < self.quiet_until {
            return false;
        }
        self.is_dropping_slow = false;
        let with_epoch = |id| (id, self.follower(id).map_or(context.broker_epoch, |it| it.broker_epoch));
        self.pending = Some(Box::new(Proposal {
            leader_epoch: context.leader_epoch,
            partition_epoch: self.partition_epoch,
            members: members.into_iter().map(with_epoch).collect(),
        }));
        true
    }

    #[must_use]
    pub fn follower(&self, id: BrokerId) -> Option<&Follower> {
        self.followers.iter().find(|follower| follower.id == id)
    }
}

impl Follower {
    fn keeps_up(&self, context: &IsrContext<'_>) -> bool {
        self.end == context.end
            || self.caught_up_at.is_some_and(|at| context.now <= at.after_ms(context.lag_ms_max))
    }

    /// The broker is neither fenced nor shutting down (KIP-841), and has the registered broker epoch
    /// (KIP-903).
    fn is_eligible(&self, image: &Image) -> bool {
        let broker = image.brokers.get(&self.id);
        broker.is_some_and(|broker| {
            (broker.is_active() || bugs::is_injected("KAFKA-13916"))
                && [BrokerEpoch::NONE, broker.epoch].contains(&self.broker_epoch)
        })
    }
}

/// The cap on `min.insync.replicas`: the replica count, without the target of a sole replica's move. Counting
/// that would stop `acks=all` and the high watermark for the whole copy.
///
/// The controller does count it, and relies on the high watermark standing still while there is an ELR
/// (KIP-966). This target cannot enter the ELR, because its joining the ISR ends the reassignment. With more
/// replicas that does not hold.
pub(crate) fn min_isr_max(partition: &topics::Partition) -> usize {
    match (partition.replicas.len(), &partition.adding[..]) {
        (2, [target]) if partition.elr.is_empty() && !partition.removing.contains(target) => 1,
        (count, _) => count,
    }
}

/// Slowness alone never leaves a partition with a single copy of its new records.
fn is_enough(members_count: usize, min_isr: usize) -> bool {
    members_count >= min_isr.max(2)
}
