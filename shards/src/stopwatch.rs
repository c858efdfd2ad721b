//! Divides a loop's time into laps, and tells the machine what a long lap was spent on.
//!
//! A lap ends where the loop reads the clock anyway. The thread's CPU time then tells work from a thread that
//! did not run. That takes a system call, so it is sampled only after a long lap, and at the end of a turn
//! when the thread may have run for [`STALL_NS_MIN`] since the last sample.

use broker::machine::Machine;
use broker::timing::trace::{Delay, STALL_NS_MIN, Span, Worker};
use protocol::Mono;

use crate::files::timing::{Place, SlowOperation, SlowOperations};
use crate::net::timing::KERNEL_WAIT_NS_MIN;
use crate::sys::thread::{self, Usage};

/// The most CPU time between two turns: a spin, and a sleep with its wake-up.
const GAP_CPU_NS_MAX: u64 = 100_000;
/// This much work in one lap delays requests on any host, so it is to blame even on a small share of a CPU.
const LONG_WORK_NS: u64 = 50_000_000;
/// With an older sample, a quiet shard would take any earlier preemption for the cause of a long lap.
const SAMPLE_AGE_MS_MAX: i64 = 50;

pub struct Stopwatch {
    /// The start of the current lap.
    lap_from: Mono,
    sample: Usage,
    sampled_at: Mono,
    /// The short laps since the sample, all of which may have been CPU time.
    lapped_ns: u64,
    /// The most CPU time of the gaps between turns since the sample.
    gaps_ns: u64,
    /// The last gap between two turns that was long enough to hide a late wake-up.
    long_gap: Span,
    /// When the loop wanted to wake, if it has gone to sleep.
    pub sleeps_until: Option<Mono>,
}

impl Stopwatch {
    pub fn new(now: Mono) -> Self {
        Self {
            lap_from: now,
            sample: thread::usage(),
            sampled_at: now,
            lapped_ns: 0,
            gaps_ns: 0,
            long_gap: Span::default(),
            sleeps_until: None,
        }
    }

    /// Ends the lap between two turns, after this turn's reads. `earliest` is when their data had arrived,
    /// and `rung_at` when another thread last woke the loop.
    #[inline]
    pub fn on_woken(&mut self, now: Mono, earliest: Option<Mono>, rung_at: Mono, machine: &impl Machine) {
        let gap = Span::new(std::mem::replace(&mut self.lap_from, now), now);
        self.gaps_ns += gap.ns().min(GAP_CPU_NS_MAX);
        let woken_at = if rung_at >= gap.from { rung_at } else { now };
        let ready_at = self.sleeps_until.take().map_or(gap.from, |until| until.min(woken_at));
        if gap.ns() >= KERNEL_WAIT_NS_MIN {
            self.long_gap = gap;
        }
        // Data from the gap may be found a few turns after it.
        let late = Span::new(ready_at.max(gap.from).min(earliest.unwrap_or(now)), now).within(self.long_gap);
        if late.ns() >= KERNEL_WAIT_NS_MIN {
            machine.on_delay(late, Delay::Host);
        }
    }

    /// Ends a lap that was spent on `worker`, if it was spent on work. `may_read` is true if the thread may
    /// have waited in `sendfile`.
    #[inline]
    pub fn lap(
        &mut self,
        now: Mono,
        (worker, may_read): (Worker, bool),
        operations: &mut SlowOperations,
        machine: &impl Machine,
    ) {
        let lap = Span::new(std::mem::replace(&mut self.lap_from, now), now);
        if lap.ns() >= STALL_NS_MIN || !operations.0.is_empty() {
            self.explain(lap, (worker, may_read), operations, machine);
        } else {
            self.lapped_ns += lap.ns();
        }
    }

    #[inline]
    pub fn on_turn_end(&mut self) {
        let is_old = self.sampled_at.after_ms(SAMPLE_AGE_MS_MAX) <= self.lap_from;
        if is_old || self.lapped_ns + self.gaps_ns >= STALL_NS_MIN {
            self.take_sample();
        }
    }

    fn take_sample(&mut self) -> Usage {
        self.lapped_ns = 0;
        self.gaps_ns = 0;
        self.sampled_at = self.lap_from;
        std::mem::replace(&mut self.sample, thread::usage())
    }

    #[cold]
    fn explain(
        &mut self,
        lap: Span,
        (worker, may_read): (Worker, bool),
        operations: &mut SlowOperations,
        machine: &impl Machine,
    ) {
        let lapped_ns = self.lapped_ns;
        let before = self.take_sample();
        let cpu_ns = self.sample.cpu_ns.saturating_sub(before.cpu_ns + lapped_ns);
        let was_preempted = self.sample.preemptions_count > before.preemptions_count;
        let is_busy = cpu_ns * if cpu_ns >= LONG_WORK_NS { 10 } else { 3 } >= lap.ns();
        let mut blocked_ns = 0;
        for SlowOperation { span, dir, place } in operations.0.drain(..) {
            match place {
                Place::Backend(operation) => machine.on_delay(span, Delay::Disk(&dir, operation)),
                Place::Inline { has_slept } => {
                    if has_slept.unwrap_or(!(was_preempted || is_busy)) {
                        blocked_ns += span.ns();
                        machine.on_delay(span, Delay::Blocked(&dir));
                    }
                }
            }
        }
        if lap.ns() >= STALL_NS_MIN && blocked_ns * 2 < lap.ns() {
            if is_busy {
                machine.on_delay(lap, Delay::Busy(worker));
            } else if was_preempted || !may_read {
                machine.on_delay(lap, Delay::Host);
            }
        }
    }
}
