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

/// Runs the real `tests/run` in a folder of its own, with one long part whose outcome and binary are given.
#[test]
fn a_pass_after_a_failure_of_the_same_binary_is_recorded_only_with_a_cause() {
    let dir = std::env::temp_dir().join(format!("corelog-record-{}", std::process::id()));
    std::fs::create_dir_all(dir.join("tests/results")).expect("it can be created");
    let parts = format!(
        r#"pushd '{}' > /dev/null && . tests/parts.sh && popd > /dev/null
        long_parts() {{ echo sim:x; }}
        part() {{ echo "TESTED_BINARY=$ID" >> "$COUNTS_FILE"; return "$CODE"; }}"#,
        root().display()
    );
    std::fs::write(dir.join("tests/parts.sh"), parts).expect("it can be written");
    std::fs::write(dir.join("tests/results/long.tsv"), "").expect("it can be written");
    std::os::unix::fs::symlink(root().join("tests/run"), dir.join("tests/run")).expect("it can be linked");
    for (binary, code, cause, outcome, last_failure) in [
        ("a", "1", None, "FAIL", "=a (exit status 1)"),
        ("a", "0", None, "FAIL", "=a (exit status 1)"),
        ("a", "0", Some("a full\tdisk"), "PASS", "=a (exit status 1) cause: a full disk"),
        ("a", "0", None, "PASS", "=a (exit status 1) cause: a full disk"),
        ("a", "2", Some("the same"), "FAIL", "=a (exit status 2)"),
        ("a", "0", None, "FAIL", "=a (exit status 2)"),
        ("b", "0", None, "PASS", "=a (exit status 2)"),
        ("b", "0", Some("found later"), "PASS", "=a (exit status 2) cause: found later"),
    ] {
        let mut run = Command::new(dir.join("tests/run"));
        run.args(["--only", "sim:x"]).args(cause.iter().flat_map(|cause| ["--cause", cause]));
        let done =
            run.env_remove("FAILURE_CAUSE").envs([("ID", binary), ("CODE", code)]).output().expect("it runs");
        let table = std::fs::read_to_string(dir.join("tests/results/long.tsv")).expect("it is there");
        let row = Vec::from_iter(table.lines().last().expect("it has the row").split('\t'));
        assert_eq!((row[3], done.status.success()), (outcome, outcome == "PASS"), "{done:?}");
        assert!(row[5].ends_with(last_failure), "{table}");
    }
    std::fs::remove_dir_all(dir).expect("it can be removed");
}
