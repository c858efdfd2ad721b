//! Divides the CPUs between the shards and everything else. Pure.
//!
//! The broker keeps the first physical core of `corelog.cpus` free of shards (`shards/src/cpus.rs`). The
//! system gets that core too, and every CPU outside `corelog.cpus`. One core cannot serve the interrupts of a
//! large machine, so by default every 16th core stays outside.

const CPUS_MIN_TO_PIN: usize = 4;
const CORES_PER_SYSTEM_CORE: usize = 16;
const NUMBERS_END: usize = 8192;

#[derive(Debug, PartialEq)]
pub struct Layout {
    /// The value of `corelog.cpus`.
    pub broker: Vec<usize>,
    /// For interrupts, kernel threads and other processes.
    pub system: Vec<usize>,
}

impl Layout {
    /// `cores` has the CPUs of each physical core, in ascending order. Returns `None` if nothing can be
    /// isolated.
    pub fn of(cores: &[Vec<usize>], configured: Option<Vec<usize>>) -> Option<Layout> {
        let mut broker = configured.unwrap_or_else(|| {
            let is_kept = |index: &usize| *index == 0 || !index.is_multiple_of(CORES_PER_SYSTEM_CORE);
            (0..cores.len()).filter(is_kept).flat_map(|index| cores[index].clone()).collect()
        });
        broker.sort_unstable();
        let (mut own, mut system) = (Vec::new(), Vec::new());
        for core in cores {
            let (inside, outside): (Vec<usize>, Vec<usize>) =
                core.iter().partition(|cpu| broker.contains(cpu));
            system.extend(outside);
            own.extend((!inside.is_empty()).then_some(inside));
        }
        if broker.len() >= CPUS_MIN_TO_PIN {
            let first = own.first()?;
            system.extend(if own.len() >= CPUS_MIN_TO_PIN { &first[..] } else { &first[..1] });
        }
        system.sort_unstable();
        (!system.is_empty()).then_some(Layout { broker, system })
    }
}

/// Parses a list such as `0-3,8`.
pub fn parse(text: &str) -> Option<Vec<usize>> {
    let number = |text: &str| text.trim().parse::<usize>().ok().filter(|cpu| *cpu < NUMBERS_END);
    let mut cpus = Vec::new();
    for range in text.split(',') {
        let (first, last) = range.split_once('-').unwrap_or((range, range));
        cpus.extend(number(first)?..=number(last)?);
    }
    Some(cpus)
}

pub fn list(cpus: &[usize]) -> String {
    let ranges = cpus.chunk_by(|one, next| one + 1 == *next).map(|range| match range {
        [first, .., last] => format!("{first}-{last}"),
        _ => range[0].to_string(),
    });
    ranges.collect::<Vec<_>>().join(",")
}

/// The kernel's hexadecimal mask, in groups of 32 CPUs.
pub fn mask(cpus: &[usize]) -> String {
    let mut words = vec![0u32; cpus.iter().max().map_or(1, |last| last / 32 + 1)];
    cpus.iter().for_each(|cpu| words[cpu / 32] |= 1 << (cpu % 32));
    words.iter().rev().map(|word| format!("{word:x}")).collect::<Vec<_>>().join(",")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn system_gets_the_cpus_without_shards() {
        // Physical cores, threads per core, corelog.cpus; the broker's CPUs and the system's.
        for (count, threads, configured, expected) in [
            (1, 1, None, None),
            (3, 1, None, None),
            (4, 1, None, Some("0-3 0")),
            (2, 2, None, Some("0-3 0")),
            (8, 2, None, Some("0-15 0,8")),
            (32, 2, None, Some("0-15,17-47,49-63 0,16,32,48")),
            (8, 1, Some("2-7"), Some("2-7 0-2")),
            (4, 1, Some("2-3"), Some("2-3 0-1")),
            (4, 1, Some("8-15"), None),
        ] {
            let cores: Vec<Vec<usize>> =
                (0..count).map(|core| (0..threads).map(|thread| core + thread * count).collect()).collect();
            let layout = Layout::of(&cores, configured.and_then(parse));
            let text = layout.map(|layout| format!("{} {}", list(&layout.broker), list(&layout.system)));
            assert_eq!(text.as_deref(), expected, "{count} cores of {threads}, {configured:?}");
        }
    }

    #[test]
    fn mask_has_a_group_per_32_cpus() {
        assert_eq!([mask(&[0]), mask(&[0, 16, 65])], ["1", "2,0,10001"]);
    }
}
