//! A shard's timers and their timer wheel, built for many short timeouts of which few expire.
//!
//! There is one slot per millisecond over four seconds; a later deadline wraps around. Deadlines are rounded
//! up, so no timer fires early. A long timer is removed when it is no longer needed. A short one may be left
//! in. An expired one waits for the turn's budget and cannot be removed, so every handler checks whether its
//! timer still applies.

use protocol::Mono;

use super::ids::{ConnId, PartitionKey, RequestRef, Token};
use super::share::FetchId;
use super::share_session::Holder;

const SLOTS: usize = 4096;
const WORDS: usize = SLOTS / 64;
const TICK_NS: u64 = 1_000_000;
/// How many entries are looked at to find the next deadline.
const PASSED_COUNT_MAX: usize = 256;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Timer {
    /// Starts a periodic task.
    Maintenance(MaintenanceTask),
    /// Takes the next step of the running tasks.
    MaintenanceSlice,
    /// Resumes a throttled compaction.
    Clean(PartitionKey),
    /// Starts the scrubber's next job.
    Scrub,
    /// Looks at a log's holes, or resumes their repair.
    Repair(PartitionKey),
    /// Resumes a replica's move to another log dir.
    Move(PartitionKey),
    /// Takes the next step of a replica that leaves the ISR because it cannot write.
    Unwritable(PartitionKey),
    /// Tests whether a log dir takes writes again.
    Probe(u16),
    /// Samples the progress of recent writes (`corelog.failover=fast`).
    SlowReplicas,
    /// Retries file work that failed for lack of a resource.
    RetryFileWork,
    /// Frees the old chunks of the cache of recent writes (`partitions/partition/tail.rs`).
    TailExpiry,
    /// Removes the files of one deletion after their delay.
    Removal,
    /// Expires `acks=all` produces that wait for the ISR.
    ProduceTimeout(PartitionKey),
    DeleteRecordsTimeout(PartitionKey),
    /// Retries the write of a log dir's checkpoints that a DeleteRecords waits for.
    CheckpointRetry(u16),
    /// Expires the requests that wait for a new partition's log to open.
    EarlyRequestTimeout(PartitionKey),
    /// Retries the verifications that a transaction coordinator was too busy for.
    RetryVerification,
    /// Continues to apply a transaction coordinator's response for many partitions.
    VerificationResults,
    RetryOpen(PartitionKey),
    /// Puts the next logs that a job has opened into service.
    OpenedLogs,
    /// The deadline, or the end of a pause, of a request that reads remote segments.
    RemoteRead(Token),
    /// The next deadline of this partition's coordinator.
    Coordinator(PartitionKey),
    /// Retries the persister's request of this number.
    RetryShareState(u32),
    /// Continues ListGroups and ListTransactions.
    Listings,
    /// Sends the next messages of a burst.
    PacedMessages,
    /// The deadline of a pending client request.
    Request(RequestRef),
    /// Continues a fetch of thousands of partitions.
    WideFetch(RequestRef),
    /// Plans the next topics of a Produce that has hundreds.
    WideProduce(RequestRef),
    /// Continues the oldest of the other requests for thousands of partitions.
    WideRequests,
    /// Starts the next queued request for many groups or transactional ids.
    SlicedQueue,
    /// Requests the next of many topics that are to be created automatically.
    AutoCreate,
    /// Continues a replica fetch of thousands of partitions: applies its response, or prepares the next.
    FetchResponse(Token),
    /// Delivers the next of many events for pending requests.
    Wakeups,
    /// The next deadline of a share-partition: a lock, a retry, or the end of its idle time.
    SharePartition(Token),
    /// Serves the next of many share-partitions.
    SharePartitions,
    /// The deadline of a ShareFetch that waits on this shard's partitions, or the next step of a wide one.
    ShareFetch(FetchId),
    /// The deadline of a ShareFetch that waits for idle shards.
    ShareWait(Holder),
    /// Checks whether a share session's watch has expired.
    ShareWatch(Holder),
    /// The next task or retry of tiered storage.
    Tiered,
    /// Continues to apply the controller's response to many ISR changes.
    AlterPartitionResponse,
    /// Applies changed configs to the next topic.
    StaleConfigs,
    /// Applies the metadata to the next stale replicas.
    StaleReplicas,
    /// A connection's throttle time has passed.
    Unmute(ConnId),
    /// The deadline of a connection's pending move to another shard.
    ConnectionMove,
}

/// A periodic task over a shard's partitions.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum MaintenanceTask {
    /// Writes checkpoint files and buffered index entries.
    Checkpoint,
    /// `flush.ms`
    Sync,
    Retention,
    /// Looks for a log to compact.
    Clean,
    /// Looks for logs to scrub.
    Scrub,
    /// `producer.id.expiration.ms`
    ProducerExpiration,
    /// `replica.lag.time.max.ms`. Starts with the first follower.
    IsrExpiration,
}

pub struct Wheel<T> {
    slots: Vec<Vec<(u64, T)>>,
    /// The allocations of emptied slots. Left in place, they would in time give every slot the capacity of
    /// its busiest millisecond.
    spare: Vec<Vec<(u64, T)>>,
    /// One bit a slot: whether it holds anything.
    filled: [u64; WORDS],
    /// All slots before this tick have been emptied.
    next_tick: u64,
    len: usize,
    /// No entry is due earlier. Cached, since it is read after every event.
    deadline: Mono,
}

impl<T> Default for Wheel<T> {
    fn default() -> Self {
        Self {
            slots: std::iter::repeat_with(Vec::new).take(SLOTS).collect(),
            spare: Vec::new(),
            filled: [0; WORDS],
            next_tick: 0,
            len: 0,
            deadline: Mono::NEVER,
        }
    }
}

impl<T> Wheel<T> {
    pub fn insert(&mut self, deadline: Mono, item: T) {
        let tick = deadline.0.div_ceil(TICK_NS).max(self.next_tick);
        self.put(tick, item);
        self.len += 1;
        self.deadline = self.deadline.min(Mono(tick * TICK_NS));
    }

    fn put(&mut self, tick: u64, item: T) {
        let slot = (tick % SLOTS as u64) as usize;
        let entries = &mut self.slots[slot];
        if entries.is_empty() {
            *entries = self.spare.pop().unwrap_or_default();
            self.filled[slot / 64] |= 1 << (slot % 64);
        }
        entries.push((tick, item));
    }

    fn on_emptied(&mut self, slot: usize) {
        self.spare.push(std::mem::take(&mut self.slots[slot]));
        self.filled[slot / 64] &= !(1 << (slot % 64));
    }

    /// Removes an entry that was inserted with `deadline`, if it has not fired.
    pub fn remove(&mut self, deadline: Mono, item: &T)
    where
        T: PartialEq,
    {
        let slot = (deadline.0.div_ceil(TICK_NS) % SLOTS as u64) as usize;
        let entries = &mut self.slots[slot];
        let Some(index) = entries.iter().position(|(_, other)| other == item) else { return };
        entries.swap_remove(index);
        self.len -= 1;
        if entries.is_empty() {
            self.on_emptied(slot);
        }
        if self.len == 0 {
            self.deadline = Mono::NEVER;
        }
    }

    /// Moves the entries that are due at `now` to `due`, earliest millisecond first.
    pub fn expire(&mut self, now: Mono, due: &mut Vec<T>) {
        let last = now.0 / TICK_NS;
        if self.len == 0 {
            self.next_tick = self.next_tick.max(last + 1);
            return;
        }
        // After a long sleep one round over all slots sees every entry.
        let mut tick = self.next_tick.max((last + 1).saturating_sub(SLOTS as u64));
        while let Some(filled) = self.next_filled(tick, last + 1) {
            let slot = (filled % SLOTS as u64) as usize;
            let entries = &mut self.slots[slot];
            let mut index = 0;
            while index < entries.len() {
                if entries[index].0 <= last {
                    due.push(entries.swap_remove(index).1);
                    self.len -= 1;
                } else {
                    index += 1;
                }
            }
            if entries.is_empty() {
                self.on_emptied(slot);
            }
            tick = filled + 1;
        }
        self.next_tick = self.next_tick.max(last + 1);
        self.deadline = self.next_due();
    }

    /// When to call [`Self::expire`]. Never late, but early after a removal or with many entries that are due
    /// in later rotations of the wheel.
    #[must_use]
    pub fn deadline(&self) -> Mono {
        self.deadline
    }

    /// When the first entry is due. Entries due in later rotations of the wheel are skipped, or every session
    /// timeout would wake its core once per rotation. After `PASSED_COUNT_MAX` entries it returns the time of
    /// the next filled slot.
    fn next_due(&self) -> Mono {
        let mut first = u64::MAX;
        let mut seen_count = 0;
        let mut tick = self.next_tick;
        let end = self.next_tick + SLOTS as u64;
        while seen_count < self.len
            && let Some(filled) = self.next_filled(tick, end.min(first))
        {
            let slot = (filled % SLOTS as u64) as usize;
            seen_count += self.slots[slot].len();
            if seen_count > PASSED_COUNT_MAX {
                return Mono(filled * TICK_NS);
            }
            first = self.slots[slot].iter().fold(first, |first, (due, _)| first.min(*due));
            tick = filled + 1;
        }
        Mono(first.saturating_mul(TICK_NS))
    }

    /// The first tick from `tick` on and before `end` whose slot holds anything.
    fn next_filled(&self, mut tick: u64, end: u64) -> Option<u64> {
        while tick < end {
            match self.filled[(tick % SLOTS as u64) as usize / 64] >> (tick % 64) {
                0 => tick += 64 - tick % 64,
                bits => return Some(tick + u64::from(bits.trailing_zeros())).filter(|tick| *tick < end),
            }
        }
        None
    }

    #[must_use]
    pub fn len(&self) -> usize {
        self.len
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use protocol::Rng;

    #[test]
    fn every_timer_fires_once_and_never_early() {
        let mut rng = Rng::new(3);
        let mut wheel = Wheel::default();
        let mut now = Mono(5_000_000_000);
        let mut due = Vec::new();
        let mut fired = 0;
        for _ in 0..20_000 {
            let deadline = now.after_ms(rng.below(9_000) as i64).0 + rng.below(TICK_NS);
            wheel.insert(Mono(deadline), deadline);
            if rng.one_in(4) {
                let wait = wheel.deadline();
                now = Mono(now.0.max(wait.0) + rng.below(3_000_000));
                wheel.expire(now, &mut due);
                for deadline in due.drain(..) {
                    assert!(deadline <= now.0);
                    fired += 1;
                }
            }
        }
        while !wheel.is_empty() {
            let wait = wheel.deadline();
            assert!(wait != Mono::NEVER);
            now = now.max(wait);
            wheel.expire(now, &mut due);
            for deadline in due.drain(..) {
                assert!(deadline <= now.0 && now.0 - deadline < 2 * TICK_NS + 9_000_000_000);
                fired += 1;
            }
        }
        assert_eq!(fired, 20_000);
    }

    #[test]
    fn memory_follows_the_pending_timers_and_not_the_slots_ever_used() {
        let mut wheel = Wheel::default();
        let mut due = Vec::new();
        for ms in 0..2 * SLOTS as i64 {
            wheel.insert(Mono(0).after_ms(ms + 3), ());
            wheel.expire(Mono(0).after_ms(ms), &mut due);
        }
        assert!(wheel.slots.iter().chain(&wheel.spare).filter(|it| it.capacity() > 0).count() <= 4);
    }

    #[test]
    fn removed_timer_never_fires() {
        let mut wheel = Wheel::default();
        let mut due = Vec::new();
        let late = Mono(1_000_000_000_000_001);
        wheel.insert(late, 'x');
        wheel.insert(late, 'y');
        wheel.remove(late, &'x');
        wheel.remove(late, &'x');
        assert_eq!(wheel.len(), 1);
        wheel.expire(Mono(late.0 + TICK_NS), &mut due);
        assert_eq!(due, ['y']);
        wheel.remove(late, &'y');
        assert_eq!((wheel.len(), wheel.deadline()), (0, Mono::NEVER));
    }

    #[test]
    fn long_timers_fire_on_time_without_spurious_wakeups() {
        for count in [50, 600] {
            let mut wheel = Wheel::default();
            let mut due = Vec::new();
            let mut wakes_count = 0;
            for at in (0..count).map(|number| Mono(0).after_ms(45_000 + number * 977)) {
                wheel.insert(at, at);
            }
            wheel.expire(Mono(0), &mut due);
            while !wheel.is_empty() {
                let now = wheel.deadline();
                wheel.expire(now, &mut due);
                assert!(due.drain(..).all(|at| at == now));
                wakes_count += 1;
            }
            assert!(wakes_count == count || count as usize > PASSED_COUNT_MAX);
        }
    }

    #[test]
    fn timer_deadline_rounds_up_to_a_millisecond() {
        let mut wheel = Wheel::default();
        let mut due = Vec::new();
        wheel.expire(Mono(10_000_000), &mut due);
        wheel.insert(Mono(500_000_001), 'x');
        assert_eq!(wheel.deadline(), Mono(501_000_000));
        wheel.expire(Mono(500_999_999), &mut due);
        assert!(due.is_empty());
        wheel.expire(Mono(501_000_000), &mut due);
        assert_eq!(due, ['x']);
        assert_eq!(wheel.deadline(), Mono::NEVER);
    }
}
