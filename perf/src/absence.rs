//! When the machine was away: a host that gives a virtual machine less than all of its CPUs' time takes them back in pieces of
//! many milliseconds, whoever is running. What was under way then says nothing of a server.
//!
//! A thread on each CPU goes before all others and sleeps for short times. Where it wakes much too late, nobody on this machine
//! held it up.

use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

use crate::clock;
use crate::outcome::Outcome;
use crate::sys::{self, Cpus};

/// See the module's comment.
pub struct Watch {
    is_over: Arc<AtomicBool>,
    threads: Vec<JoinHandle<io::Result<Watched>>>,
}

#[derive(Clone, Debug, Default)]
pub struct Watched {
    /// When one of the CPUs was away, in the time of [`clock::now`].
    pub absences: Vec<Range<u64>>,
    /// The 99th percentile of how late the thread woke, on the CPU where that was worst. Like the requests of a fixed rate, the
    /// wake-ups that fell due during an absence count too.
    pub late_p99_us: u64,
}

const SLEEP: Duration = Duration::from_millis(1);
/// Later than this is not late by the kernel's own work: it answers packets for 2 ms at a time at most.
const LATE_NS: u64 = 3_000_000;

impl Watch {
    /// Watches these CPUs from now on.
    #[must_use]
    pub fn start(cpus: &[usize]) -> Self {
        let is_over = Arc::new(AtomicBool::new(false));
        let threads = cpus.iter().map(|&cpu| {
            let is_over = is_over.clone();
            std::thread::spawn(move || watch(cpu, &is_over))
        });
        Self { threads: threads.collect(), is_over }
    }

    /// An error where real-time priority is denied.
    pub fn end(mut self) -> io::Result<Watched> {
        self.is_over.store(true, Ordering::Relaxed);
        let mut all = Watched::default();
        for thread in std::mem::take(&mut self.threads) {
            let one = thread.join().map_err(|_| io::Error::other("a watching thread has ended"))??;
            all.absences.extend(one.absences);
            all.late_p99_us = all.late_p99_us.max(one.late_p99_us);
        }
        Ok(all)
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        self.is_over.store(true, Ordering::Relaxed);
    }
}

fn watch(cpu: usize, is_over: &AtomicBool) -> io::Result<Watched> {
    Cpus::one(cpu).enter()?;
    sys::go_first()?;
    let (mut absences, mut lateness) = (Vec::new(), Outcome::default());
    while !is_over.load(Ordering::Relaxed) {
        let due = clock::now() + SLEEP.as_nanos() as u64;
        std::thread::sleep(SLEEP);
        let woken = clock::now();
        lateness.note_waiting(woken, (due..=woken.max(due)).step_by(SLEEP.as_nanos() as usize));
        if woken > due + LATE_NS {
            absences.push(due..woken);
        }
    }
    Ok(Watched { absences, late_p99_us: lateness.quantile(0.99) })
}

/// Whether something was under way while the machine was away.
#[must_use]
pub fn met(absences: &[Range<u64>], under_way: &Range<u64>) -> bool {
    absences.iter().any(|absence| absence.start < under_way.end && under_way.start < absence.end)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_touches_an_absence_has_met_it() {
        let absences = [10..20, 50..60];
        for (under_way, expected) in
            [(0..10, false), (5..11, true), (12..13, true), (20..50, false), (0..99, true)]
        {
            assert_eq!(met(&absences, &under_way), expected, "{under_way:?}");
        }
    }
}
