//! Tests the CPU affinity of a node's threads, and which of them allocates a shard's memory. The tests run
//! one at a time, since they inspect all threads of their process.

mod support;

use shards::{Runtime, cpus};
use std::alloc::{GlobalAlloc, Layout, System};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::sync::{Mutex, PoisonError};
use support::{eventually, has_ring, runtimes, start};

static ONE_TEST: Mutex<()> = Mutex::new(());
static IS_COUNTING: AtomicBool = AtomicBool::new(false);
/// The bytes that shards have allocated while they were pinned, and before that.
static PINNED: AtomicUsize = AtomicUsize::new(0);
static UNPINNED: AtomicUsize = AtomicUsize::new(0);

thread_local! {
    static OWN: std::cell::Cell<usize> = const { std::cell::Cell::new(0) };
}

struct Counting;

#[global_allocator]
static ALLOCATOR: Counting = Counting;

// SAFETY: the system's allocator does the work, and counting does not allocate.
unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        if IS_COUNTING.load(Relaxed) {
            OWN.set(OWN.get() + layout.size());
            let mut name = [0u8; 16];
            let mut mask = [0u64; 128];
            // SAFETY: the kernel writes at most 16 bytes of the name, and the given size of the mask.
            unsafe {
                libc::prctl(libc::PR_GET_NAME, name.as_mut_ptr());
                libc::sched_getaffinity(0, size_of_val(&mask), mask.as_mut_ptr().cast());
            }
            if name.starts_with(b"shard-") {
                let is_pinned = mask.iter().map(|word| word.count_ones()).sum::<u32>() == 1;
                if is_pinned { &PINNED } else { &UNPINNED }.fetch_add(layout.size(), Relaxed);
            }
        }
        // SAFETY: the caller's guarantees are passed on.
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, memory: *mut u8, layout: Layout) {
        // SAFETY: as above.
        unsafe { System.dealloc(memory, layout) }
    }
}

/// The CPUs that the kernel lets a thread of this process run on.
fn allowed(task: &str) -> Option<Vec<usize>> {
    let status = std::fs::read_to_string(format!("/proc/{task}/status")).ok()?;
    cpus::parse(status.lines().find_map(|line| line.strip_prefix("Cpus_allowed_list:"))?)
}

/// The name and the CPUs of each thread.
fn threads() -> Vec<(String, Vec<usize>)> {
    let tasks = std::fs::read_dir("/proc/self/task").expect("/proc is mounted").flatten();
    let tasks = tasks.map(|task| format!("self/task/{}", task.file_name().to_string_lossy()));
    let name = |task: &str| std::fs::read_to_string(format!("/proc/{task}/comm")).ok();
    // A thread may exit during the scan.
    tasks.filter_map(|task| Some((name(&task)?.trim().to_owned(), allowed(&task)?))).collect()
}

#[test]
fn only_shards_and_the_quorum_run_on_their_cpus_if_one_is_free() {
    let _alone = ONE_TEST.lock().unwrap_or_else(PoisonError::into_inner);
    let usable = allowed("self").expect("the kernel reports the affinity");
    // The shard and the quorum share a CPU, so that two are enough.
    let taken = usable[0];
    let free = usable[usable.len() - 1];
    for runtime in runtimes() {
        let node = start(runtime, 1, |setup| {
            setup.pinned = vec![taken];
            setup.quorum_cpus = vec![taken];
            setup.others = vec![taken, free];
        });
        let others = "acceptor compute-0 compute-1 files-0 files-1 file-0 jobs-long jobs-failover close";
        let expected =
            others.split(' ').map(|name| (name, free)).chain([("shard-0", taken), ("quorum", taken)]);
        for (name, cpu) in expected {
            eventually(name, || {
                let mut named = threads().into_iter().filter(|(other, _)| other == name).peekable();
                named.peek().is_some() && named.all(|(_, cpus)| cpus == [cpu])
            });
        }
        node.stop();
    }
}

#[test]
fn thread_affinity_matches_the_cpu_layout() {
    let _alone = ONE_TEST.lock().unwrap_or_else(PoisonError::into_inner);
    let usable = allowed("self").expect("the kernel reports the affinity");
    // On a host with a single CPU, `one` and `other` are the same CPU.
    let one = usable[0];
    let other = usable[usable.len() - 1];
    for runtime in runtimes() {
        let node = start(runtime, 2, |setup| {
            setup.pinned = vec![other, one];
            setup.others = vec![one];
        });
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
            let unpinned = ["jobs-long", "jobs-failover", "close", "compute-0", "compute-1"];
            unpinned.iter().all(|name| threads.contains(&((*name).to_owned(), all.clone())))
                && expected.iter().all(|(name, cpu)| threads.contains(&((*name).to_owned(), vec![*cpu])))
        });
        node.stop();
    }
}

#[test]
fn io_uring_workers_do_not_run_on_the_cpu_of_their_pinned_shard() {
    let _alone = ONE_TEST.lock().unwrap_or_else(PoisonError::into_inner);
    let usable = allowed("self").expect("the kernel reports the affinity");
    let taken = usable[0];
    let other = usable[usable.len() - 1];
    if !has_ring() {
        return;
    }
    // `other` is a free CPU, and then the quorum's.
    for quorum in [taken, other] {
        let node = start(Runtime::Ring, 1, |setup| {
            setup.pinned = vec![taken];
            setup.quorum_cpus = vec![quorum];
            setup.others = vec![quorum, other];
        });
        let mut client = node.connect();
        eventually("a sync has started a worker on the other CPU", || {
            client.call(b'S', &[]);
            let mut workers =
                threads().into_iter().filter(|(name, _)| name.starts_with("iou-wrk")).peekable();
            workers.peek().is_some() && workers.all(|(_, cpus)| cpus == [other])
        });
        node.stop();
    }
}

/// Linux puts a page on the NUMA node of the CPU that first writes it.
#[test]
fn shard_allocates_its_memory_itself_after_it_is_pinned() {
    const SHARDS: usize = 8;
    let _alone = ONE_TEST.lock().unwrap_or_else(PoisonError::into_inner);
    let usable = allowed("thread-self").expect("the kernel reports the affinity");
    for runtime in runtimes() {
        OWN.set(0);
        PINNED.store(0, Relaxed);
        IS_COUNTING.store(true, Relaxed);
        let node = start(runtime, SHARDS as u16, |setup| {
            setup.pinned = usable.iter().copied().cycle().take(SHARDS).collect();
            setup.others.clone_from(&usable);
        });
        let by_launcher = OWN.get();
        assert_eq!(allowed("thread-self").as_ref(), Some(&usable));
        node.stop();
        IS_COUNTING.store(false, Relaxed);
        // The channels to one shard take 300 KiB.
        assert!(by_launcher < SHARDS * (32 << 10), "{runtime:?}: the launcher allocated {by_launcher} bytes");
        assert!(PINNED.load(Relaxed) > SHARDS * (256 << 10), "{runtime:?}");
        assert_eq!(UNPINNED.load(Relaxed), 0, "{runtime:?}");
    }
}
