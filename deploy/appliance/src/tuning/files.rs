//! The files of `/proc` and `/sys` that the tuning writes besides its plan: the rows of `deploy/tuning.tsv`,
//! and those that the config names.

use super::settings::{Override, Settings};
use crate::os::names;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use topology::machine::Machine;
use topology::plan::Write;

const TABLE: &str = include_str!("../../../tuning.tsv");

pub fn of_table(root: &Path, machine: &Machine) -> Vec<Write> {
    let mut writes = Vec::new();
    for line in TABLE.lines().filter(|line| !line.starts_with('#')) {
        let [name, file, value, ..] = line.split('\t').collect::<Vec<_>>()[..] else { continue };
        let Some(file) = file.strip_prefix('/') else { continue };
        let paths = match name {
            "governor" => expand(root, file),
            "scheduler-ssd" | "scheduler-hdd" => {
                let disks = machine.disks.iter().filter(|it| it.is_rotational == (name == "scheduler-hdd"));
                disks.flat_map(|disk| expand(root, &file.replace('*', &disk.name))).collect()
            }
            _ => vec![file.into()],
        };
        writes.extend(paths.into_iter().map(|path| Write::new(path, value)));
    }
    writes
}

/// Rejects a sysctl or a file that this kernel lacks, or that cannot be written. Those of a device or a
/// module that the new config may bring are accepted.
pub fn check(root: &Path, settings: &Settings) -> Result<(), String> {
    let is_present = |parts: &[&str]| !expand(root, &parts.join("/")).is_empty();
    let is_writable = |path: &String| {
        root.join(path).metadata().is_ok_and(|it| it.is_file() && it.permissions().mode() & 0o200 != 0)
    };
    for Override { key, path, .. } in &settings.overrides {
        let mut parts: Vec<&str> = path.split('/').collect();
        match parts[..] {
            ["proc", "sys", "net", _, "conf" | "neigh", _, _] if !is_present(&parts[..6]) => {
                parts[5] = "default"
            }
            ["proc", "sys", "fs", "xfs", _] | ["sys", "class", "net", _, _, ..]
                if !is_present(&parts[..4]) =>
            {
                continue;
            }
            ["sys", "block" | "fs" | "module", _, _, ..] if !is_present(&parts[..3]) => continue,
            _ => {}
        }
        if !expand(root, &parts.join("/")).iter().any(is_writable) {
            return Err(format!("appliance.{key} is not a setting of this kernel"));
        }
    }
    Ok(())
}

/// The existing paths that fit a pattern.
pub fn expand(root: &Path, pattern: &str) -> Vec<String> {
    let mut paths = vec![String::new()];
    for part in pattern.split('/') {
        let below = |dir: &String| {
            let all = if part.ends_with('*') { names(root.join(dir)) } else { vec![part.into()] };
            let fitting = all.into_iter().filter(|name| fits(name, part));
            fitting
                .map(|name| if dir.is_empty() { name } else { format!("{dir}/{name}") })
                .collect::<Vec<_>>()
        };
        paths = paths.iter().flat_map(below).collect();
    }
    paths.retain(|path| root.join(path).exists());
    paths
}

/// A pattern is a name, or the start of names followed by `*`.
pub fn fits(name: &str, pattern: &str) -> bool {
    pattern.strip_suffix('*').map_or(name == pattern, |start| name.starts_with(start))
}
