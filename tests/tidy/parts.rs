//! `tests/parts.sh` names only what exists. CI runs no long part, so nothing else would notice.

use super::{files, report, root};
use std::process::Command;

#[test]
fn every_test_program_of_a_part_exists() {
    let script = std::fs::read_to_string(root().join("tests/parts.sh")).expect("it is in the repository");
    let sources = files(".rs");
    let exists = |program: &str| {
        let paths = [format!("/tests/{program}.rs"), format!("/tests/{program}/main.rs")];
        sources.iter().any(|(name, _)| paths.iter().any(|path| name.ends_with(path)))
    };
    let programs = script
        .split("--test ")
        .skip(1)
        .filter_map(|rest| rest.split(|c: char| !c.is_ascii_lowercase() && c != '_').next());
    let missing = programs.filter(|program| !program.is_empty() && !exists(program));
    report("test programs that do not exist", missing.map(str::to_owned).collect());
}

#[test]
fn every_pattern_of_the_release_pass_and_the_weekly_run_matches_a_long_part() {
    let script = r#"set -f; . tests/parts.sh || exit
        for pattern in $RELEASE_PASS $NOT_WEEKLY; do
          for part in $(long_parts); do ! matches "$pattern" "$part" || continue 2; done
          echo "$pattern"
        done"#;
    let done = Command::new("bash").args(["-c", script]).current_dir(root()).output().expect("bash runs");
    assert!(done.status.success(), "{done:?}");
    let unused = String::from_utf8_lossy(&done.stdout).lines().map(str::to_owned).collect();
    report("patterns that match no long part", unused);
}
