//! Tests the CPU affinity of a node's threads. This is a single test, since it inspects all threads of its
//! process.

mod support;

use shards::cpus;
use support::{ALL, eventually, start};

/// The CPUs that the kernel lets a thread of this process run on.
fn allowed(task: &str) -> Option<Vec<usize>> {
    let status = std::fs::read_to_string(format!("/proc/{task}/status")).ok()?;
    cpus::parse(status.lines().find_map(|line| line.strip_prefix("Cpus_allowed_list:"))?)
}

#[test]
fn thread_affinity_matches_the_cpu_layout() {
    let usable = allowed("self").expect("the kernel reports the affinity");
    // On a host with a single CPU, `one` and `other` are the same CPU.
    let (one, other) = (usable[0], usable[usable.len() - 1]);
    for runtime in ALL {
        let node = start(runtime, 2, |setup| {
            setup.pinned = vec![other, one];
            setup.others = vec![one];
        });
        let threads = || -> Vec<(String, Vec<usize>)> {
            let tasks = std::fs::read_dir("/proc/self/task").expect("/proc is mounted").flatten();
            let tasks = tasks.map(|task| format!("self/task/{}", task.file_name().to_string_lossy()));
            let name = |task: &str| std::fs::read_to_string(format!("/proc/{task}/comm")).ok();
            // A thread may exit during the scan.
            tasks.filter_map(|task| Some((name(&task)?.trim().to_owned(), allowed(&task)?))).collect()
        };
        let expected = [
            ("shard-0", other),
            ("files-0", other),
            ("shard-1", one),
            ("files-1", one),
            ("quorum", one),
            ("acceptor", one),
        ];
        // A thread sets its name only once it runs.
        eventually("all threads have their names and CPUs", || {
            let threads = threads();
            let mut all = vec![one, other];
            all.dedup();
            let unpinned = ["jobs-long", "jobs-failover", "write-back", "compute-0", "compute-1"];
            unpinned.iter().all(|name| threads.contains(&((*name).to_owned(), all.clone())))
                && expected.iter().all(|(name, cpu)| threads.contains(&((*name).to_owned(), vec![*cpu])))
        });
        node.stop();
    }
}
