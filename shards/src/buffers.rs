//! The buffer pool for socket and file reads.
//!
//! A frame is a slice of its receive buffer, so a buffer can be reused only after all its slices are dropped.
//! A core keeps a handle on every buffer with outstanding slices, and periodically checks whether that handle
//! is the last. So memory is accounted for while any slice is alive, and nothing is allocated in steady
//! state.
//!
//! A large buffer costs a page fault for every 4 KiB when it is new, and an interrupt of every CPU when it is
//! unmapped. So a busy core keeps them in up to a quarter of its share of the budget, and frees those that it
//! has not used for a while.
//!
//! Each buffer records the connection whose frames it holds. All cores of the node share the budget.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};

use broker::messages::ids::ConnId;
use bytes::{Bytes, BytesMut};
use protocol::Mono;

/// The node-wide memory budget for requests that are received and not yet completed.
pub struct Budget {
    used: AtomicU64,
    /// `base`, and the credit that slow frames have.
    limit: AtomicU64,
    base: u64,
    /// While the frames of slow clients hold no more than this, they leave the budget to other requests.
    credit_max: u64,
    /// How far the frames of slow clients may exceed the limit together.
    allowance: u64,
    /// Whether a core holds the *overdraft*: the right to read one frame beyond the budget.
    is_overdrawn: AtomicBool,
    /// Until `claimed_until`, the overdraft is kept for a core that last acquired it at `claimant_held_at`.
    /// A race between the two only changes which core is next.
    claimed_until: AtomicU64,
    claimant_held_at: AtomicU64,
    /// Cores with connections that wait for memory.
    waiting: AtomicU32,
    cores: AtomicU64,
    /// Bytes in large responses that clients have not read.
    unsent: AtomicU64,
}

impl Budget {
    /// A budget of `limit` bytes.
    #[must_use]
    pub fn new(limit: u64) -> Arc<Self> {
        Self::with_allowance(limit, 0, 0)
    }

    #[must_use]
    pub fn with_allowance(limit: u64, allowance: u64, credit_max: u64) -> Arc<Self> {
        Arc::new(Self {
            base: limit,
            credit_max,
            allowance,
            used: AtomicU64::new(0),
            limit: AtomicU64::new(limit),
            is_overdrawn: AtomicBool::new(false),
            claimed_until: AtomicU64::new(0),
            claimant_held_at: AtomicU64::new(0),
            waiting: AtomicU32::new(0),
            cores: AtomicU64::new(0),
            unsent: AtomicU64::new(0),
        })
    }

    /// Whether the budget is exceeded. It is a soft limit; the loop bounds the excess.
    #[must_use]
    pub fn is_over(&self) -> bool {
        self.used.load(Ordering::Relaxed) > self.limit.load(Ordering::Relaxed)
    }

    /// The bytes in use.
    #[must_use]
    pub fn used(&self) -> u64 {
        self.used.load(Ordering::Relaxed)
    }
}

/// A buffer and the size of its allocation.
pub struct Buffer {
    /// The bytes not yet split off, and the spare capacity.
    pub bytes: BytesMut,
    /// The connection whose frames the buffer holds.
    pub owner: Option<ConnId>,
    size: usize,
    /// The buffer has been unused since the last [`Buffers::expire`].
    is_stale: bool,
}

impl Buffer {
    /// The size of the allocation.
    pub fn size(&self) -> usize {
        self.size
    }
}

/// The buffers of one core.
pub struct Buffers {
    /// Buffers without outstanding slices.
    free: Vec<Buffer>,
    /// Buffers that had outstanding slices at the last check.
    lent: VecDeque<Buffer>,
    /// The length of `lent` after the last [`Self::collect`].
    collected_len: usize,
    free_bytes: usize,
    /// This core's part of the budget's `used` and `unsent`.
    used: usize,
    unsent: usize,
    /// The owner calls [`Buffers::expire`], so the pool may keep more and larger buffers.
    expires: bool,
    budget: Arc<Budget>,
}

/// The largest free buffer that is pooled regardless of the budget, and the total size of such buffers.
const KEPT_SIZE_MAX: usize = 1 << 20;
const FREE_BYTES_MAX: usize = 4 << 20;
/// The higher limits that apply if unused buffers expire and the budget allows. The largest pooled buffer
/// fits a response of the default `replica.fetch.response.max.bytes`.
pub const LARGE_KEPT_SIZE_MAX: usize = 16 << 20;
const LARGE_FREE_BYTES_MAX: usize = 64 << 20;
/// An idle core keeps up to this many bytes of free buffers without expiring them.
const IDLE_BYTES_MAX: usize = 256 << 10;
/// Unsent responses may use this many bytes, plus the part of the memory budget that requests are not using.
const UNSENT_BYTES_ALLOWANCE: u64 = 32 << 20;
/// Lent buffers checked per call beyond the newly lent ones, so that a turn never scans a long list.
const RECLAIM_CHECKS_MAX: usize = 32;
/// A core claims the overdraft after this long without it, for each core that waits. The overdraft is unused
/// until the claimant's next retry, so claims must be rare.
const CLAIM_DELAY_MS: i64 = 50;
/// A claim lasts for a few retries. Then it lapses, since its core may be stuck or no longer wait.
const CLAIM_MS: i64 = 30;

impl Buffers {
    pub fn new(budget: Arc<Budget>) -> Self {
        budget.cores.fetch_add(1, Ordering::Relaxed);
        Self {
            free: Vec::new(),
            lent: VecDeque::new(),
            collected_len: 0,
            free_bytes: 0,
            used: 0,
            unsent: 0,
            expires: false,
            budget,
        }
    }

    /// A pool for an owner that calls [`Buffers::expire`] at intervals while [`Buffers::may_expire`].
    pub fn expiring(budget: Arc<Budget>) -> Self {
        let mut buffers = Self::new(budget);
        buffers.expires = true;
        buffers
    }

    /// Returns an empty buffer of at least `size` bytes. A reused buffer has at most four times that size or
    /// 64 KiB, whichever is larger.
    pub fn take(&mut self, size: usize) -> Buffer {
        self.take_free(size).unwrap_or_else(|| {
            self.charge(size);
            Buffer { bytes: BytesMut::with_capacity(size), owner: None, size, is_stale: false }
        })
    }

    /// Like `take`, but never allocates.
    pub fn take_free(&mut self, size: usize) -> Option<Buffer> {
        self.take_free_up_to(size, usize::MAX)
    }

    /// Like `take_free`, but returns no buffer above `size_max`.
    pub fn take_free_up_to(&mut self, size: usize, size_max: usize) -> Option<Buffer> {
        let sizes = size..=(size * 4).max(64 << 10).min(size_max);
        let fits = |buffer: &Buffer| sizes.contains(&buffer.size);
        let buffer = self.free.swap_remove(self.free.iter().rposition(fits)?);
        self.free_bytes -= buffer.size;
        Some(Buffer { is_stale: false, ..buffer })
    }

    /// Grows a buffer that has no outstanding slices. A large buffer grows without a copy.
    pub fn grow(&mut self, buffer: &mut Buffer, size: usize) {
        self.charge(size.saturating_sub(buffer.size));
        buffer.size = buffer.size.max(size);
        // `BytesMut::reserve` could allocate up to twice the size charged to the budget. None of these
        // conversions copies the bytes.
        let mut bytes = Vec::from(std::mem::take(&mut buffer.bytes));
        bytes.reserve_exact(buffer.size - bytes.len());
        buffer.bytes = BytesMut::from(Bytes::from(bytes));
    }

    /// Returns a buffer to the pool and discards its contents. Slices that were split off may still be in
    /// use.
    pub fn give(&mut self, mut buffer: Buffer) {
        buffer.bytes.clear();
        if buffer.bytes.try_reclaim(buffer.size) {
            self.keep(buffer);
        } else {
            self.lent.push_back(buffer);
        }
    }

    /// Reclaims buffers whose slices have all been dropped. Called once a turn.
    pub fn collect(&mut self) {
        // With fewer checks than a turn lends buffers, the list would grow until the budget is used up.
        let new_count = self.lent.len().saturating_sub(self.collected_len);
        for _ in 0..self.lent.len().min(new_count + RECLAIM_CHECKS_MAX) {
            let Some(buffer) = self.lent.pop_front() else { break };
            self.give(buffer);
        }
        self.collected_len = self.lent.len();
    }

    /// Frees the buffers that have not been used since the last call.
    pub fn expire(&mut self) {
        let mut free = std::mem::take(&mut self.free);
        free.sort_unstable_by_key(|buffer| std::cmp::Reverse(buffer.size));
        for buffer in free {
            if buffer.is_stale && self.free_bytes > IDLE_BYTES_MAX {
                self.free_bytes -= buffer.size;
                self.release(buffer);
            } else {
                self.free.push(Buffer { is_stale: true, ..buffer });
            }
        }
    }

    /// Whether the pool holds more memory than an idle core keeps.
    pub fn may_expire(&self) -> bool {
        self.expires && self.used > IDLE_BYTES_MAX
    }

    /// Frees all unused buffers. Called under memory pressure.
    pub fn shrink(&mut self) {
        for _ in 0..self.lent.len() {
            let Some(buffer) = self.lent.pop_front() else { break };
            self.give(buffer);
        }
        for buffer in std::mem::take(&mut self.free) {
            self.release(buffer);
        }
        self.free_bytes = 0;
    }

    pub fn is_over_budget(&self) -> bool {
        self.budget.is_over()
    }

    /// Whether a slow client may keep a buffer of `size` beyond the budget. Frames that need most of the
    /// allowance are read one at a time, or parts of several would add to a whole one.
    pub fn is_within_allowance(&self, size: usize) -> bool {
        let excess = self.budget.used().saturating_sub(self.budget.limit.load(Ordering::Relaxed));
        excess < self.budget.allowance && size as u64 <= self.budget.allowance / 4
    }

    /// Changes the `credit` of a slow frame to `size`, or as near to it as the node's credit allows.
    pub fn set_credit(&self, credit: &mut usize, size: usize) {
        let Budget { limit, base, credit_max, .. } = &*self.budget;
        if *credit != size && *credit_max > 0 {
            let own = *credit as u64;
            let granted = |limit: u64| (size as u64).min(credit_max - (limit - base - own));
            let before =
                limit.update(Ordering::Relaxed, Ordering::Relaxed, |limit| limit - own + granted(limit));
            *credit = granted(before) as usize;
        }
    }

    /// Whether `size` more bytes fit within the budget.
    pub fn has_capacity(&self, size: usize) -> bool {
        self.budget.used() + size as u64 <= self.budget.limit.load(Ordering::Relaxed)
    }

    /// The connection and size of each buffer that complete frames still reference.
    pub fn lent(&self) -> impl Iterator<Item = (ConnId, usize)> {
        self.lent.iter().filter_map(|buffer| Some((buffer.owner?, buffer.size)))
    }

    /// The size of this core's buffers that hold complete or partial frames.
    pub fn in_use(&self) -> usize {
        self.used - self.free_bytes
    }

    /// This core's share of the budget.
    pub fn share(&self) -> usize {
        (self.budget.base / self.budget.cores.load(Ordering::Relaxed)) as usize
    }

    /// Records the size of this core's large unsent responses. Returns whether the node exceeds its limit for
    /// them and this core exceeds its share.
    pub fn note_unsent(&mut self, size: usize) -> bool {
        let Budget { unsent, limit, cores, .. } = &*self.budget;
        unsent.fetch_sub(std::mem::replace(&mut self.unsent, size) as u64, Ordering::Relaxed);
        let node_total = unsent.fetch_add(size as u64, Ordering::Relaxed) + size as u64;
        let left = limit.load(Ordering::Relaxed).saturating_sub(self.budget.used());
        let allowed = left.saturating_add(UNSENT_BYTES_ALLOWANCE);
        node_total > allowed && size as u64 > allowed / cores.load(Ordering::Relaxed)
    }

    /// Tries to acquire the right to exceed the budget, which one core holds at a time.
    pub fn acquire_overdraft(&self) -> bool {
        !self.budget.is_overdrawn.swap(true, Ordering::Relaxed)
    }

    /// Like `acquire_overdraft`, but yields to a waiting core that has been without it for longer. This core
    /// last acquired it at `held_at`.
    pub fn acquire_overdraft_in_turn(&self, held_at: Mono, now: Mono) -> bool {
        let Budget { claimed_until, claimant_held_at, waiting, .. } = &*self.budget;
        let is_claimed = now.0 < claimed_until.load(Ordering::Relaxed);
        if is_claimed && claimant_held_at.load(Ordering::Relaxed) < held_at.0 {
            return false;
        }
        if self.acquire_overdraft() {
            claimed_until.store(0, Ordering::Relaxed);
            return true;
        }
        if now >= held_at.after_ms(CLAIM_DELAY_MS * i64::from(waiting.load(Ordering::Relaxed).max(1))) {
            claimant_held_at.store(held_at.0, Ordering::Relaxed);
            claimed_until.store(now.after_ms(CLAIM_MS).0, Ordering::Relaxed);
        }
        false
    }

    /// Releases the right to exceed the budget.
    pub fn release_overdraft(&self) {
        self.budget.is_overdrawn.store(false, Ordering::Relaxed);
    }

    /// Records that connections of this core start or stop waiting for memory.
    pub fn note_waiting(&self, begins: bool) {
        if begins {
            self.budget.waiting.fetch_add(1, Ordering::Relaxed);
        } else {
            self.budget.waiting.fetch_sub(1, Ordering::Relaxed);
        }
    }

    /// Whether connections of any core wait for memory.
    pub fn is_waited_for(&self) -> bool {
        self.budget.waiting.load(Ordering::Relaxed) > 0
    }

    /// Bytes of buffers that all cores of the node hold.
    pub fn held_by_node(&self) -> u64 {
        self.budget.used()
    }

    /// The number of buffers with outstanding slices.
    #[cfg(test)]
    pub fn lent_count(&self) -> usize {
        self.lent.len()
    }

    fn keep(&mut self, buffer: Buffer) {
        let free_bytes = self.free_bytes + buffer.size;
        let is_small = buffer.size <= KEPT_SIZE_MAX && free_bytes <= FREE_BYTES_MAX;
        let is_affordable = || {
            buffer.size <= LARGE_KEPT_SIZE_MAX
                && free_bytes <= (self.share() / 4).min(LARGE_FREE_BYTES_MAX)
                && !self.is_waited_for()
        };
        if is_small || (self.expires && is_affordable()) {
            self.free_bytes = free_bytes;
            self.free.push(buffer);
        } else {
            self.release(buffer);
        }
    }

    fn charge(&mut self, size: usize) {
        self.used += size;
        self.budget.used.fetch_add(size as u64, Ordering::Relaxed);
    }

    fn release(&mut self, buffer: Buffer) {
        self.used -= buffer.size;
        self.budget.used.fetch_sub(buffer.size as u64, Ordering::Relaxed);
    }
}

impl Drop for Buffers {
    fn drop(&mut self) {
        for buffer in self.free.drain(..).chain(self.lent.drain(..)) {
            self.budget.used.fetch_sub(buffer.size as u64, Ordering::Relaxed);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_buffer_is_reused_after_its_last_slice_is_dropped() {
        let budget = Budget::new(100_000);
        let mut buffers = Buffers::new(budget.clone());
        let mut buffer = buffers.take(16 << 10);
        let memory = buffer.bytes.as_ptr();
        buffer.bytes.extend_from_slice(b"frame one, frame two");
        let frame = buffer.bytes.split_to(9);
        buffers.give(buffer);
        assert_eq!(buffers.lent_count(), 1);
        buffers.collect();
        assert_eq!(buffers.lent_count(), 1, "the frame is still held");
        assert_eq!(&frame[..], b"frame one");
        drop(frame);
        buffers.collect();
        assert_eq!(buffers.lent_count(), 0);
        let again = buffers.take(16 << 10);
        assert_eq!(again.bytes.as_ptr(), memory);
        assert_eq!(again.bytes.capacity(), 16 << 10);
        assert_eq!(budget.used(), 16 << 10);
    }

    #[test]
    fn turns_with_many_connections_reuse_their_buffers() {
        let budget = Budget::new(1 << 30);
        let mut buffers = Buffers::new(budget.clone());
        for _ in 0..20 {
            let mut frames = Vec::new();
            for _ in 0..100 {
                let mut buffer = buffers.take(16 << 10);
                buffer.bytes.extend_from_slice(&[7; 100]);
                frames.push(buffer.bytes.split());
                buffers.give(buffer);
            }
            drop(frames);
            buffers.collect();
        }
        assert_eq!(buffers.lent_count(), 0);
        assert!(budget.used() <= 100 * (16 << 10));
    }

    #[test]
    fn large_buffer_is_charged_until_its_last_slice_is_dropped() {
        let budget = Budget::new(1 << 20);
        let mut buffers = Buffers::new(budget.clone());
        let mut large = buffers.take(8 << 20);
        assert!(buffers.is_over_budget());
        large.bytes.extend_from_slice(&[7; 100]);
        let slice = large.bytes.split();
        buffers.give(large);
        buffers.collect();
        assert!(buffers.is_over_budget(), "a slice of 100 bytes keeps all 8 MiB charged");
        drop(slice);
        buffers.collect();
        assert_eq!(budget.used(), 0);
    }

    #[test]
    fn a_large_buffer_is_kept_while_it_is_used_and_expires_afterwards() {
        let budget = Budget::new(64 << 20);
        let mut buffers = Buffers::expiring(budget.clone());
        let taken = [10 << 20, 10 << 20, 16 << 10].map(|size| buffers.take(size));
        taken.into_iter().for_each(|buffer| buffers.give(buffer));
        assert_eq!(budget.used(), (10 << 20) + (16 << 10), "a quarter of the budget holds one of them");
        for _ in 0..3 {
            buffers.expire();
            let large = buffers.take_free(9 << 20).expect("the buffer was pooled");
            buffers.give(large);
        }
        buffers.expire();
        assert!(buffers.may_expire());
        buffers.expire();
        assert_eq!((budget.used(), buffers.may_expire()), (0, false));
    }

    #[test]
    fn no_large_buffer_is_kept_while_a_connection_waits_for_memory() {
        let budget = Budget::new(64 << 20);
        let mut buffers = Buffers::expiring(budget.clone());
        let large = buffers.take(2 << 20);
        buffers.note_waiting(true);
        buffers.give(large);
        assert_eq!(budget.used(), 0);
    }

    #[test]
    fn grow_allocates_exactly_the_charged_size() {
        let budget = Budget::new(u64::MAX);
        let mut buffers = Buffers::new(budget.clone());
        let mut buffer = buffers.take(100_000);
        drop(buffer.bytes.split());
        buffers.give(buffer);
        let mut buffer = buffers.take(100_000);
        buffer.bytes.extend_from_slice(b"begun");
        buffers.grow(&mut buffer, 120_000);
        assert_eq!(
            (&buffer.bytes[..], buffer.bytes.capacity(), budget.used()),
            (&b"begun"[..], 120_000, 120_000)
        );
    }

    #[test]
    fn a_small_request_never_takes_a_large_buffer() {
        let mut buffers = Buffers::new(Budget::new(u64::MAX));
        let large = buffers.take(1 << 20);
        buffers.give(large);
        assert_eq!(buffers.take(16 << 10).bytes.capacity(), 16 << 10);
    }
}
