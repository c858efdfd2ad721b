//! Assigns threads to CPUs, based on the available CPUs, `corelog.shards` and `corelog.cpus`.
//!
//! Shards are pinned only to CPUs that are this node's own: those of `corelog.cpus`, or a CPU set that was
//! assigned to the process and that its shards fill. A process that sees all CPUs of its host may share them
//! with other brokers or pods, which would pin to the same ones. With fewer than four CPUs, or with a quota
//! of CPU time, the scheduler does better too.
//!
//! The first physical core is reserved for the quorum. By default each other core gets a shard, up to
//! [`SHARDS_DEFAULT_MAX`]. Shards take one hardware thread of each core before they take a second. On a
//! hybrid CPU the reserved core is the first of the slowest kind, and shards fill the faster kinds first.
//! [`crate::threads`] places the remaining threads.
//!
//! This module performs no I/O and starts no thread.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::fmt::Write;

/// The maximum number of shards per node.
pub const SHARDS_MAX: u16 = 1024;
/// The most shards without `corelog.shards`. At 3.3 CPU seconds per GB, 12 shards write more than a link of
/// 25 Gbit/s carries, and 16 do so with TLS. Each further shard makes batches smaller and wake-ups more
/// frequent, and adds connections and fetch sessions on every other broker.
pub const SHARDS_DEFAULT_MAX: usize = 16;
/// With at least this many CPUs, one is reserved for threads other than shards.
const CPUS_MIN_TO_LEAVE_ONE: usize = 4;
/// CPUs are numbered below this, the most that Linux can be built for.
pub const NUMBERS_END: usize = 8192;

/// The CPUs of a hybrid processor that are not of its fastest kind. A higher number is a slower kind.
pub type Slowness = BTreeMap<usize, usize>;

#[derive(Clone, PartialEq, Eq, Default, Debug)]
pub struct Usable {
    /// The CPUs this process may run on, in ascending order.
    pub cpus: Vec<usize>,
    /// The available CPU time, in CPUs. A container's quota can make it less than the number of `cpus`.
    pub time: usize,
    /// Whether `cpus` is a set given to this process (a cpuset, `taskset`, `CPUAffinity=`) rather than the
    /// host's online CPUs.
    pub is_assigned: bool,
    /// Groups of CPUs that are hardware threads of one physical core.
    pub siblings: Vec<Vec<usize>>,
    pub slowness: Slowness,
}

impl Usable {
    fn slowness_of(&self, cpu: usize) -> usize {
        self.slowness.get(&cpu).copied().unwrap_or(0)
    }

    /// The number of physical cores that `cpus` are on.
    #[must_use]
    pub fn cores_count(&self, cpus: &[usize]) -> usize {
        self.cores(cpus).len()
    }

    /// Groups `cpus` by physical core: the slowest kind first, and each kind in the order of its first CPUs.
    fn cores(&self, cpus: &[usize]) -> Vec<Vec<usize>> {
        let core =
            |cpu: &usize| self.siblings.iter().find(|all| all.contains(cpu)).map_or(*cpu, |all| all[0]);
        let mut cpus: Vec<(usize, usize)> = cpus.iter().map(|cpu| (core(cpu), *cpu)).collect();
        cpus.sort_unstable_by_key(|(core, cpu)| (Reverse(self.slowness_of(*cpu)), *core, *cpu));
        cpus.chunk_by(|one, next| one.0 == next.0)
            .map(|core| core.iter().map(|(_, cpu)| *cpu).collect())
            .collect()
    }
}

/// Where the threads of a node run.
#[derive(Clone, PartialEq, Eq, Default, Debug)]
pub struct Layout {
    pub shards: u16,
    /// The CPU of each shard, by shard index; empty if shards are not pinned.
    pub pinned: Vec<usize>,
    /// The CPUs of all unpinned threads; empty means all that the process may use.
    pub others: Vec<usize>,
    /// Those of `others` that are on the quorum's core; empty if shards are not pinned.
    pub quorum: Vec<usize>,
}

/// A CPU in `corelog.cpus` that the process may not use.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct NotUsable(pub usize);

impl Layout {
    /// Computes the layout. `wanted` and `named` are `corelog.shards` and `corelog.cpus`.
    pub fn of(usable: &Usable, wanted: Option<u16>, named: Option<&[usize]>) -> Result<Self, NotUsable> {
        if let Some(&cpu) = named.into_iter().flatten().find(|cpu| !usable.cpus.contains(cpu)) {
            return Err(NotUsable(cpu));
        }
        let cpus = named.unwrap_or(&usable.cpus);
        let time = usable.time.clamp(1, cpus.len().max(1));
        let leaves_one = time >= CPUS_MIN_TO_LEAVE_ONE;
        let may_pin = leaves_one && time == cpus.len() && (named.is_some() || usable.is_assigned);
        let cores = usable.cores(cpus);
        let left = match may_pin && cores.len() >= CPUS_MIN_TO_LEAVE_ONE {
            true => cores[0].len(),
            false => usize::from(leaves_one),
        };
        // A second shard on a core gains less than it costs, except on a machine with very few cores.
        let of_cores = cores.len().max(CPUS_MIN_TO_LEAVE_ONE) - 1;
        let default = (time - left).min(of_cores).min(SHARDS_DEFAULT_MAX);
        let shards = wanted.map_or(default, usize::from).clamp(1, usize::from(SHARDS_MAX));
        // An operator who configures fewer shards than CPUs may run several nodes on them.
        let is_alone = named.is_some() || wanted.is_none() || shards >= time - left;
        if !(may_pin && is_alone && shards < cpus.len()) {
            return Ok(Self {
                shards: shards as u16,
                pinned: Vec::new(),
                others: named.unwrap_or_default().to_vec(),
                quorum: Vec::new(),
            });
        }
        let ranked = cores.iter().enumerate().flat_map(|(core, threads)| {
            let threads = threads.iter().rev().enumerate();
            threads.map(move |(thread, cpu)| (core == 0, usable.slowness_of(*cpu), thread, Reverse(*cpu)))
        });
        let mut ranked: Vec<_> = ranked.collect();
        ranked.sort_unstable();
        let mut pinned: Vec<usize> = ranked.into_iter().map(|(.., Reverse(cpu))| cpu).collect();
        let mut others = pinned.split_off(shards);
        pinned.sort_unstable();
        others.sort_unstable();
        let quorum = others.iter().copied().filter(|cpu| cores[0].contains(cpu)).collect();
        Ok(Self { shards: shards as u16, pinned, others, quorum })
    }

    /// The CPUs that have neither a pinned shard nor the quorum; empty if shards are not pinned.
    #[must_use]
    pub fn free(&self) -> Vec<usize> {
        let is_free = |cpu: &usize| !self.quorum.is_empty() && !self.quorum.contains(cpu);
        self.others.iter().copied().filter(is_free).collect()
    }
}

/// Whether a process has a CPU set of its own. With `isolcpus`, every process starts without those CPUs.
#[must_use]
pub fn is_own(cpus: &[usize], online: &[usize], isolated: &[usize]) -> bool {
    cpus != online && !cpus.iter().eq(online.iter().filter(|cpu| !isolated.contains(cpu)))
}

/// Parses a Linux CPU list such as `0-3,8`. The result is sorted and has no duplicates.
#[must_use]
pub fn parse(text: &str) -> Option<Vec<usize>> {
    let number = |text: &str| text.trim().parse::<usize>().ok().filter(|cpu| *cpu < NUMBERS_END);
    let mut cpus = Vec::new();
    for range in text.split(',') {
        let (first, last) = range.split_once('-').unwrap_or((range, range));
        let first = number(first)?;
        let last = number(last)?;
        if first > last {
            return None;
        }
        cpus.extend(first..=last);
    }
    cpus.sort_unstable();
    cpus.dedup();
    Some(cpus)
}

/// Writes a list of CPUs as Linux does.
#[must_use]
pub fn list(cpus: &[usize]) -> String {
    let mut text = String::new();
    for range in cpus.chunk_by(|one, next| one + 1 == *next) {
        let comma = if text.is_empty() { "" } else { "," };
        let _ = match range {
            [first, .., last] => write!(text, "{comma}{first}-{last}"),
            range => write!(text, "{comma}{}", range[0]),
        };
    }
    text
}

/// The kernel's hexadecimal mask, in groups of 32 CPUs.
#[must_use]
pub fn mask(cpus: &[usize]) -> String {
    let mut words = vec![0u32; cpus.iter().max().map_or(1, |last| last / 32 + 1)];
    cpus.iter().for_each(|cpu| words[cpu / 32] |= 1 << (cpu % 32));
    let text = words.iter().rev().map(|word| format!("{word:08x}")).collect::<Vec<_>>().join(",");
    if cpus.is_empty() { "0".into() } else { text.trim_start_matches('0').into() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cpus_that_isolcpus_leaves_are_not_a_cpu_set_of_the_node() {
        let of = |cpus| is_own(&parse(cpus).unwrap(), &[0, 1, 2, 3], &[2, 3]);
        assert_eq!(["0-3", "0-1", "2-3", "1-3", "0"].map(of), [false, false, true, true, true]);
    }

    #[test]
    fn layout_depends_on_cpu_set_quota_and_config() {
        // Columns: usable CPUs, CPU quota, corelog.shards, corelog.cpus, expected layout.
        let table = [
            ("0", 1, None, None, "1 anywhere"),
            ("0-1", 2, None, None, "2 anywhere"),
            ("0-2", 3, None, None, "3 anywhere"),
            ("0-3", 4, None, None, "3 on 1-3, others on 0"),
            ("0-7", 8, None, None, "7 on 1-7, others on 0"),
            ("2-3,6-7", 4, None, None, "3 on 3,6-7, others on 2"),
            // A CPU quota on a large host.
            ("0-63", 2, None, None, "2 anywhere"),
            ("0-63", 8, None, None, "7 anywhere"),
            // `corelog.shards` is set.
            ("0-7", 8, Some(1), None, "1 anywhere"),
            ("0-7", 8, Some(1), Some("0-7"), "1 on 7, others on 0-6"),
            ("0-7", 8, Some(7), None, "7 on 1-7, others on 0"),
            ("0-7", 8, Some(8), None, "8 anywhere"),
            ("0-7", 8, Some(20), None, "20 anywhere"),
            ("0-2", 3, Some(1), None, "1 anywhere"),
            ("0-63", 8, Some(4), None, "4 anywhere"),
            // `corelog.cpus` is set.
            ("0-7", 8, None, Some("4-7"), "3 on 5-7, others on 4"),
            ("0-7", 8, None, Some("4,6"), "2 anywhere, others on 4,6"),
            ("0-7", 8, Some(4), Some("2-7"), "4 on 4-7, others on 2-3"),
            ("0-7", 8, Some(4), Some("7"), "4 anywhere, others on 7"),
            ("0-63", 8, None, Some("0-3"), "3 on 1-3, others on 0"),
            ("0-3", 4, None, Some("3-4"), "4 is not usable"),
            // The cap of the default, which `corelog.shards` lifts.
            ("0-16", 17, None, None, "16 on 1-16, others on 0"),
            ("0-63", 64, None, None, "16 on 48-63, others on 0-47"),
            ("0-63", 32, None, None, "16 anywhere"),
            ("0-63", 64, Some(32), None, "32 anywhere"),
            ("0-63", 64, Some(32), Some("0-63"), "32 on 32-63, others on 0-31"),
            // CPU counts at and above `SHARDS_MAX`, and a host that reports no CPUs.
            ("0-1023", 1024, Some(1023), None, "1023 on 1-1023, others on 0"),
            ("0-2047", 2048, Some(2000), Some("0-2047"), "1024 on 1024-2047, others on 0-1023"),
            ("", 1, None, None, "1 anywhere"),
        ];
        for (cpus, time, wanted, named, expected) in table {
            let cpus = parse(cpus).unwrap_or_default();
            let usable = Usable { cpus, time, is_assigned: true, ..Usable::default() };
            assert_eq!(described(&usable, wanted, named), expected, "{usable:?} {wanted:?} {named:?}");
        }
    }

    fn described(usable: &Usable, wanted: Option<u16>, named: Option<&str>) -> String {
        let named = named.map(|text| parse(text).expect("a list"));
        match Layout::of(usable, wanted, named.as_deref()) {
            Err(NotUsable(cpu)) => format!("{cpu} is not usable"),
            Ok(Layout { shards, pinned, others, .. }) => {
                let pinning =
                    if pinned.is_empty() { "anywhere".into() } else { format!("on {}", list(&pinned)) };
                let others =
                    if others.is_empty() { String::new() } else { format!(", others on {}", list(&others)) };
                format!("{shards} {pinning}{others}")
            }
        }
    }

    #[test]
    fn a_node_that_sees_the_whole_host_pins_only_to_named_cpus() {
        let host = Usable { cpus: (0..64).collect(), time: 64, ..Usable::default() };
        assert_eq!(described(&host, None, None), "16 anywhere");
        assert_eq!(described(&host, None, Some("0-63")), "16 on 48-63, others on 0-47");
    }

    #[test]
    fn default_shards_follow_the_physical_cores_up_to_a_cap() {
        let shards = |cores: usize| {
            let siblings = (0..cores).map(|core| vec![core, core + cores]).collect();
            let host =
                Usable { cpus: (0..2 * cores).collect(), time: 2 * cores, siblings, ..Usable::default() };
            Layout::of(&host, None, None).unwrap().shards
        };
        assert_eq!([1, 2, 3, 4, 8, 16, 17, 48, 192].map(shards), [2, 3, 3, 3, 7, 15, 16, 16, 16]);
    }

    #[test]
    fn the_quorum_shares_no_physical_core_with_a_shard() {
        let host = |siblings| Usable {
            cpus: (0..8).collect(),
            time: 8,
            is_assigned: true,
            siblings,
            ..Usable::default()
        };
        let apart = host((0..4).map(|core| vec![core, core + 4]).collect());
        assert_eq!(described(&apart, None, None), "3 on 5-7, others on 0-4");
        assert_eq!(described(&apart, Some(6), None), "6 on 1-3,5-7, others on 0,4");
        assert_eq!(described(&apart, Some(7), None), "7 on 1-7, others on 0");
        let adjacent = host((0..4).map(|core| vec![2 * core, 2 * core + 1]).collect());
        assert_eq!(described(&adjacent, Some(6), None), "6 on 2-7, others on 0-1");
        assert_eq!(described(&adjacent, Some(3), Some("0-7")), "3 on 3,5,7, others on 0-2,4,6");
        assert_eq!(described(&adjacent, None, Some("0-3")), "3 on 1-3, others on 0");
    }

    #[test]
    fn shards_fill_the_fast_cores_of_a_hybrid_cpu_first() {
        let host = |siblings, slowness| Usable {
            cpus: (0..12).collect(),
            time: 12,
            is_assigned: true,
            siblings,
            slowness,
        };
        let smt = (0..4).map(|core| vec![2 * core, 2 * core + 1]).collect();
        let intel = host(smt, (8..12).map(|cpu| (cpu, 1)).collect());
        assert_eq!(described(&intel, Some(4), Some("0-11")), "4 on 1,3,5,7, others on 0,2,4,6,8-11");
        assert_eq!(described(&intel, Some(9), Some("0-11")), "9 on 0-7,11, others on 8-10");
        assert_eq!(described(&intel, Some(11), None), "11 on 0-7,9-11, others on 8");
        assert_eq!(described(&intel, None, None), "7 on 1-7, others on 0,8-11");
        assert_eq!(described(&intel, None, Some("0-7")), "3 on 3,5,7, others on 0-2,4,6");
        let three_kinds =
            host(Vec::new(), (2..6).map(|cpu| (cpu, 2)).chain((6..10).map(|cpu| (cpu, 1))).collect());
        assert_eq!(described(&three_kinds, Some(5), Some("0-11")), "5 on 0-1,9-11, others on 2-8");
    }

    #[test]
    fn cpu_lists_use_the_linux_format() {
        for (text, cpus) in [("3", &[3][..]), ("0-2,5", &[0, 1, 2, 5]), (" 7, 1 - 2,2", &[1, 2, 7])] {
            assert_eq!(parse(text).as_deref(), Some(cpus), "{text}");
        }
        for wrong in ["", "x", "3-1", "1-", "-1", "1,,2", "8192", "0-99999999999"] {
            assert_eq!(parse(wrong), None, "{wrong}");
        }
        assert_eq!(list(&[0, 1, 2, 5, 7, 8]), "0-2,5,7-8");
    }

    #[test]
    fn mask_has_a_group_per_32_cpus() {
        assert_eq!([mask(&[]), mask(&[0]), mask(&[0, 16, 65])], ["0", "1", "2,00000000,00010001"]);
    }
}
