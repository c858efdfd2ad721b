//! A node's memory, descriptors and files, and whether they level off.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::{Path, PathBuf};

use it::mount::Mount;
use it::node::Node;

/// Each resource, with the absolute growth that is tolerated on top of 10%.
const RESOURCES: [(&str, u64); 3] = [("KiB resident", 4096), ("descriptors", 10), ("files", 20)];
/// A start keeps a partition's newest producer snapshot, and a recovery writes another.
const RESTART_SNAPSHOTS_MAX: usize = 2;

/// In the order of `RESOURCES`.
#[derive(Clone, Copy)]
pub struct Usage([u64; 3]);

impl Usage {
    pub fn of(node: &Node, disks: &[Mount]) -> Self {
        let descriptors = std::fs::read_dir(format!("/proc/{}/fd", node.pid().expect("it runs")));
        let files_count: usize = disks.iter().map(|disk| count_files(files(&disk.at))).sum();
        Self([node.resident_bytes() / 1024, descriptors.expect("it runs").count() as u64, files_count as u64])
    }
}

impl fmt::Display for Usage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let parts = self.0.iter().zip(RESOURCES).map(|(value, (name, _))| format!("{value} {name}"));
        f.write_str(&Vec::from_iter(parts).join(", "))
    }
}

/// Compares the medians of the second and the last quarter of a run. The first quarter warms up.
pub fn check_level(samples: &[Usage]) -> Result<(), String> {
    let quarter = samples.len() / 4;
    if quarter == 0 {
        return Err("the run is too short to show a level".into());
    }
    for (index, (name, noise)) in RESOURCES.into_iter().enumerate() {
        let [early, late] = [quarter, samples.len() - quarter].map(|start| {
            let mut values = Vec::from_iter(samples[start..][..quarter].iter().map(|usage| usage.0[index]));
            *values.select_nth_unstable(quarter / 2).1
        });
        if late > early + early / 10 + noise {
            return Err(format!("grew from {early} to {late} {name}"));
        }
    }
    Ok(())
}

/// Leaves out the producer snapshots of the last restarts. They go with their segment, so their number
/// depends on which node the recent faults chose.
fn count_files(files: Vec<PathBuf>) -> usize {
    let files = BTreeSet::from_iter(files);
    let mut counts = BTreeMap::<_, usize>::new();
    for snapshot in files.iter().filter(|file| file.extension().is_some_and(|it| it == "snapshot")) {
        if !files.contains(&snapshot.with_extension("log")) {
            *counts.entry(snapshot.parent()).or_default() += 1;
        }
    }
    files.len() - counts.into_values().map(|count| count.min(RESTART_SNAPSHOTS_MAX)).sum::<usize>()
}

/// All files below a folder.
pub fn files(folder: &Path) -> Vec<PathBuf> {
    let paths = folder.read_dir().into_iter().flatten().flatten().map(|entry| entry.path());
    paths.flat_map(|path| if path.is_dir() { files(&path) } else { vec![path] }).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_third_snapshot_without_a_segment_counts() {
        let count = |names: &str| count_files(names.split(' ').map(PathBuf::from).collect());
        assert_eq!(count("a/5.log a/5.snapshot a/6.snapshot a/7.snapshot b/5.snapshot"), 2);
        assert_eq!(count("a/5.log a/5.snapshot a/6.snapshot a/7.snapshot a/8.snapshot"), 3);
    }

    #[test]
    fn steady_growth_fails_but_warm_up_and_spikes_pass() {
        let check = |at: fn(u64) -> u64| check_level(&Vec::from_iter((0..100).map(|n| Usage([1, at(n), 1]))));
        assert_eq!(check(|n| 200 + n), Err("grew from 237 to 287 descriptors".into()));
        assert_eq!(check(|n| (n * 10).min(200)), Ok(()));
        assert_eq!(check(|n| if n == 90 { 900 } else { 200 }), Ok(()));
    }
}
