//! Gives CPUs to the threads that are not shards. A *free* CPU is one of the node's that has neither a pinned
//! shard nor the quorum.
//!
//! Invariants, if the shards are pinned:
//! - no TLS handshake runs on the quorum's CPUs;
//! - with any free CPU, the quorum has its CPUs to itself;
//! - with enough free CPUs, so have the shards.

use crate::cpus::Layout;
use crate::machine::{sorted, without};

/// Jobs and file threads decompress, compact and append for all shards. On fewer free CPUs than one for this
/// many shards they would be the bottleneck, so they then use the shards' CPUs too.
const SHARDS_PER_FREE_CPU_MAX: usize = 4;
const HANDSHAKE_THREADS_MAX: usize = 8;

/// An empty list leaves a thread on the CPUs of the thread that starts it.
#[derive(Clone, PartialEq, Eq, Default, Debug)]
pub struct ThreadCpus {
    pub quorum: Vec<usize>,
    /// For the acceptor, the admin server, services and logging.
    pub services: Vec<usize>,
    /// For job pools, file threads, write-back and the remote store.
    pub jobs: Vec<usize>,
    /// For the file jobs and SASL jobs of one core. Without a free CPU they stay with that core.
    pub core_jobs: Vec<usize>,
    /// For TLS handshakes and connection attempts.
    pub handshakes: Vec<usize>,
}

impl ThreadCpus {
    #[must_use]
    pub fn of(layout: &Layout) -> Self {
        let Layout { pinned, others, .. } = layout;
        let free = layout.free();
        if free.is_empty() {
            return Self {
                quorum: others.clone(),
                services: others.clone(),
                jobs: sorted([&others[..], pinned].concat()),
                core_jobs: Vec::new(),
                handshakes: if pinned.is_empty() { others.clone() } else { sorted(pinned.clone()) },
            };
        }
        let is_enough = free.len() * SHARDS_PER_FREE_CPU_MAX >= pinned.len();
        let jobs = if is_enough { free.clone() } else { sorted([&free[..], pinned].concat()) };
        Self {
            quorum: without(others, &free),
            services: free,
            core_jobs: jobs.clone(),
            handshakes: jobs.clone(),
            jobs,
        }
    }

    /// The handshake threads of each TLS listener, on a node with the time of `cpus_count` CPUs. A flood of
    /// handshakes leaves half of their CPUs to other work.
    #[must_use]
    pub fn handshake_threads_count(&self, cpus_count: usize) -> usize {
        match if self.handshakes.is_empty() { cpus_count } else { cpus_count.min(self.handshakes.len()) } {
            0 | 1 => 1,
            count => (count / 2).clamp(2, HANDSHAKE_THREADS_MAX),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cpus::{Usable, list};

    /// A CPU's siblings are `cores` and more above it.
    fn host(cores: usize, threads: usize) -> Usable {
        Usable {
            cpus: (0..cores * threads).collect(),
            time: cores * threads,
            is_assigned: true,
            siblings: (0..cores).map(|core| (0..threads).map(|it| core + it * cores).collect()).collect(),
            ..Usable::default()
        }
    }

    #[test]
    fn other_threads_take_the_free_cpus() {
        // Cores and their threads; then shards, quorum, services, jobs, handshakes and their thread count.
        for (cores, threads, expected) in [
            (1, 1, " |  |  |  |  | 1"),
            (2, 1, " |  |  |  |  | 2"),
            (4, 1, "1-3 | 0 | 0 | 0-3 | 1-3 | 2"),
            (4, 2, "5-7 | 0,4 | 1-3 | 1-3 | 1-3 | 2"),
            (16, 1, "1-15 | 0 | 0 | 0-15 | 1-15 | 7"),
            (18, 1, "2-17 | 0 | 1 | 1-17 | 1-17 | 8"),
            (21, 1, "5-20 | 0 | 1-4 | 1-4 | 1-4 | 2"),
            (48, 2, "80-95 | 0,48 | 1-47,49-79 | 1-47,49-79 | 1-47,49-79 | 8"),
        ] {
            let layout = Layout::of(&host(cores, threads), None, None).unwrap();
            let cpus = ThreadCpus::of(&layout);
            let lists = [&layout.pinned, &cpus.quorum, &cpus.services, &cpus.jobs, &cpus.handshakes];
            let lists = lists.map(|cpus| list(cpus)).join(" | ");
            assert_eq!(format!("{lists} | {}", cpus.handshake_threads_count(cores * threads)), expected);
        }
    }

    #[test]
    fn no_thread_shares_a_cpu_with_the_quorum_or_a_shard_while_cpus_are_free() {
        for (cores, threads) in
            [2, 4, 5, 8, 17, 18, 24, 64, 192].into_iter().flat_map(|it| [(it, 1), (it, 2)])
        {
            let usable = host(cores, threads);
            for wanted in [None, Some(1), Some(3), Some(16), Some(32), Some(usable.cpus.len() as u16 - 1)] {
                let layout = Layout::of(&usable, wanted, Some(&usable.cpus)).unwrap();
                let cpus = ThreadCpus::of(&layout);
                let case = format!("{cores} x {threads}, {wanted:?}");
                if layout.pinned.is_empty() {
                    assert_eq!([&cpus.quorum, &cpus.jobs, &cpus.handshakes], [&usable.cpus; 3], "{case}");
                    continue;
                }
                let avoids = |own: &[usize], taken: &[usize]| !own.is_empty() && without(own, taken) == own;
                assert!(avoids(&cpus.quorum, &layout.pinned), "{case}");
                assert!(avoids(&cpus.handshakes, &cpus.quorum), "{case}");
                assert!(avoids(&cpus.services, &layout.pinned), "{case}");
                let free_count = usable.cpus.len() - layout.pinned.len() - cpus.quorum.len();
                for own in [&cpus.services, &cpus.jobs, &cpus.core_jobs, &cpus.handshakes] {
                    assert!(free_count == 0 || avoids(own, &cpus.quorum), "{case}");
                    assert!(4 * free_count < layout.pinned.len() || avoids(own, &layout.pinned), "{case}");
                }
            }
        }
    }
}
