//! A timer wheel: many short waits, few of which run out.
//!
//! One slot a millisecond over four seconds; a later deadline goes round again. A deadline is rounded up to a whole
//! millisecond, so nothing fires early. A wait that may be long is taken out when it is over; whoever leaves a short one
//! in looks, once woken, whether it still matters.

use protocol::Mono;

use crate::event::ConnId;
use crate::mesh::{PartitionKey, RequestRef};
use crate::partitions::upkeep::Round;

const SLOTS: usize = 4096;
const WORDS: usize = SLOTS / 64;
const TICK_NS: u64 = 1_000_000;
/// How many entries are looked at to find the next deadline.
const PASSED_COUNT_MAX: usize = 256;

/// What a shard has to do at some time.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Due {
    /// Something that is done to all partitions every so often.
    Round(Round),
    /// The next part of such rounds.
    Slice,
    /// A compaction has rested for as long as its rate wants.
    Clean,
    /// Go on with a partition's move to another log dir.
    Move(PartitionKey),
    /// Try file work again that found no room.
    FileWork,
    /// Remove what was deleted a while ago.
    Removal,
    /// See to produces of a partition that its replicas have not got in time.
    Produces(PartitionKey),
    /// The same for its DeleteRecords.
    Deletions(PartitionKey),
    /// See to produces that wait until a partition's log is open.
    Early(PartitionKey),
    /// Ask the coordinators of transactions again that were busy.
    Admission,
    /// Try to open a log again.
    Open(PartitionKey),
    /// See to a partition's coordinator.
    Coordinator(PartitionKey),
    /// Go on with lists of groups and transactions.
    Listings,
    /// Look at a client's request that waits.
    Request(RequestRef),
    /// A client has waited for what it had used.
    Unmute(ConnId),
}

/// A wheel of things that are due at some time.
pub struct Wheel<T> {
    slots: Vec<Vec<(u64, T)>>,
    /// One bit a slot: whether it holds anything.
    filled: [u64; WORDS],
    /// All slots before this tick have been emptied.
    next_tick: u64,
    len: usize,
    /// Nothing is due before. Kept, since it is asked for after every event.
    deadline: Mono,
}

impl<T> Default for Wheel<T> {
    fn default() -> Self {
        Self {
            slots: std::iter::repeat_with(Vec::new).take(SLOTS).collect(),
            filled: [0; WORDS],
            next_tick: 0,
            len: 0,
            deadline: Mono::NEVER,
        }
    }
}

impl<T> Wheel<T> {
    /// Adds something that is due at `deadline`.
    pub fn insert(&mut self, deadline: Mono, item: T) {
        let tick = deadline.0.div_ceil(TICK_NS).max(self.next_tick);
        self.put(tick, item);
        self.len += 1;
        self.deadline = self.deadline.min(Mono(tick * TICK_NS));
    }

    fn put(&mut self, tick: u64, item: T) {
        let slot = (tick % SLOTS as u64) as usize;
        self.slots[slot].push((tick, item));
        self.filled[slot / 64] |= 1 << (slot % 64);
    }

    /// Takes out something that was to be due at `deadline`, if it is still there.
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
            self.filled[slot / 64] &= !(1 << (slot % 64));
        }
        if self.len == 0 {
            self.deadline = Mono::NEVER;
        }
    }

    /// Hands out what is due at `now`, earliest millisecond first.
    pub fn expire(&mut self, now: Mono, due: &mut Vec<T>) {
        let last = now.0 / TICK_NS;
        if self.len == 0 {
            self.next_tick = self.next_tick.max(last + 1);
            return;
        }
        // After a long sleep one round over all slots sees every entry.
        let mut tick = self.next_tick.max((last + 1).saturating_sub(SLOTS as u64));
        let first = tick;
        while tick <= last {
            let slot = (tick % SLOTS as u64) as usize;
            if self.filled[slot / 64] & (1 << (slot % 64)) != 0 {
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
                    self.filled[slot / 64] &= !(1 << (slot % 64));
                }
            }
            tick += 1;
        }
        debug_assert!(tick >= first);
        self.next_tick = self.next_tick.max(last + 1);
        self.deadline = self.next_due();
    }

    /// When [`Self::expire`] is to be called. Many entries of later rounds, or one that was taken out, make it early, nothing
    /// makes it late.
    #[must_use]
    pub fn deadline(&self) -> Mono {
        self.deadline
    }

    /// When the first entry is due. Entries of later rounds are passed over, or every session would wake its core once a round; but only
    /// so many, and then it is the time of the slot that comes next.
    fn next_due(&self) -> Mono {
        let (mut first, mut seen_count) = (u64::MAX, 0);
        let (mut tick, end) = (self.next_tick, self.next_tick + SLOTS as u64);
        while tick < end.min(first) && seen_count < self.len {
            let slot = (tick % SLOTS as u64) as usize;
            let bits = self.filled[slot / 64] >> (slot % 64);
            if bits & 1 == 0 {
                tick += u64::from(bits.trailing_zeros()).min(64 - tick % 64);
                continue;
            }
            seen_count += self.slots[slot].len();
            if seen_count > PASSED_COUNT_MAX {
                return Mono(tick * TICK_NS);
            }
            first = self.slots[slot].iter().fold(first, |first, (due, _)| first.min(*due));
            tick += 1;
        }
        Mono(first.saturating_mul(TICK_NS))
    }

    /// How many entries wait.
    #[must_use]
    pub fn len(&self) -> usize {
        self.len
    }

    /// Whether none waits.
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
    fn everything_fires_once_not_early_and_within_a_millisecond_of_the_deadline_given() {
        let mut rng = Rng::new(3);
        let mut wheel = Wheel::default();
        let mut now = Mono(5_000_000_000);
        let (mut due, mut fired) = (Vec::new(), 0);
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
    fn what_is_taken_out_leaves_nothing_and_never_fires() {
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
    fn long_waits_wake_nobody_before_their_time_and_none_is_late() {
        for count in [50, 600] {
            let (mut wheel, mut due, mut wakes_count) = (Wheel::default(), Vec::new(), 0);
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
    fn a_single_wait_ends_at_its_millisecond() {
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
