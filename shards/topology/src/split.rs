//! Divides the CPUs between interrupts, the quorum, the shards and the system. The share of the interrupts is
//! that of Seastar's perftune.
//!
//! Invariants:
//! - the split depends on no card or disk, so a late device changes neither `corelog.cpus` nor the kernel's
//!   arguments;
//! - `shards`, `quorum` and `free` are where a broker with `corelog.cpus` set to `broker` puts its threads;
//! - without overrides, the quorum's CPUs have no interrupt and no shard, from four CPUs on.

use crate::cpus::Layout;
use crate::machine::{Core, Machine, sorted, without};
use crate::plan::Options;

/// Up to this many CPUs, none is set aside for interrupts; up to this many cores, no whole core is.
const SMALL_MAX: usize = 4;
const CORES_PER_INTERRUPT_CORE: usize = 16;
/// From this many cores on, a machine with several NUMA nodes has interrupt cores in two of them.
const CORES_MIN_FOR_TWO: usize = 8;

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Split {
    /// The value of `corelog.cpus`.
    pub broker: Vec<usize>,
    /// Empty if the shards are not pinned.
    pub shards: Vec<usize>,
    /// Empty if the shards are not pinned.
    pub quorum: Vec<usize>,
    /// The rest of `broker`, for its other threads. Empty if the shards are not pinned.
    pub free: Vec<usize>,
    pub interrupts: Vec<usize>,
    /// For kernel threads and other processes.
    pub system: Vec<usize>,
}

impl Split {
    #[must_use]
    pub fn of(machine: &Machine, options: &Options) -> Split {
        let all = machine.cpus();
        let online = |cpus: &Option<Vec<usize>>| {
            Some(sorted(cpus.iter().flatten().copied().filter(|cpu| all.contains(cpu))))
                .filter(|cpus| !cpus.is_empty())
        };
        let or_all = |cpus: Vec<usize>| if cpus.is_empty() { all.clone() } else { cpus };
        let named = online(&options.interrupts);
        let broker = online(&options.broker).unwrap_or_else(|| {
            let rest = without(&all, &named.clone().unwrap_or_else(|| reserved(machine)));
            // The shards of `corelog.shards` would not be pinned without a CPU for each, and one more.
            let is_too_few = options.shards.is_some_and(|count| usize::from(count) >= rest.len());
            if is_too_few && named.is_none() { all.clone() } else { or_all(rest) }
        });

        let usable = machine.usable(all.clone(), false);
        let layout = Layout::of(&usable, options.shards, Some(&broker)).unwrap_or_default();
        let free = layout.free();
        let Layout { pinned: shards, quorum, .. } = layout;

        let outside = without(&all, &broker);
        let interrupts = named.unwrap_or_else(|| match outside.is_empty() {
            false => outside.clone(),
            true if all.len() <= SMALL_MAX => or_all(shards.clone()),
            // `corelog.cpus` has left no CPU for them.
            true if free.is_empty() => or_all(quorum.clone()),
            true => free.clone(),
        });
        let without_shard = sorted([&outside[..], &quorum, &free].concat());
        let system = online(&options.system).unwrap_or_else(|| or_all(without_shard));
        Split { broker, shards, quorum, free, interrupts, system }
    }
}

/// The CPUs that only serve interrupts.
fn reserved(machine: &Machine) -> Vec<usize> {
    let nodes = machine.nodes();
    let count = machine.cores.len();
    if machine.cpus().len() <= SMALL_MAX {
        return Vec::new();
    }
    let first = &machine.cores[0];
    if count <= SMALL_MAX {
        return vec![first.cpus[0]];
    }
    let mut cores: Vec<&Core> = Vec::new();
    if count > CORES_PER_INTERRUPT_CORE && count >= SMALL_MAX * nodes.len() {
        for node in nodes {
            let share = machine.cores_of(node).count().div_ceil(CORES_PER_INTERRUPT_CORE);
            cores.extend(machine.cores_of(node).take(share));
        }
    } else {
        // A core in each node would be too many. perftune takes one here, which leaves a socket without any.
        let remote =
            machine.cores.iter().filter(|core| core.node != first.node && count >= CORES_MIN_FOR_TWO);
        cores.push(first);
        cores.extend(remote.min_by_key(|core| core.socket == first.socket));
    }
    sorted(cores.into_iter().flat_map(|core| core.cpus.iter().copied()))
}
