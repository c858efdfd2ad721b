//! The image of the previous release. With `APPLIANCE_RELEASED` set every test boots it, to show that the
//! test of a fault fails there.

use std::path::{Path, PathBuf};
use std::process::Command;

const RELEASE: &str = "7404ebe6";

/// Builds the image with the release's own scripts, and returns its directory. `RELEASED_CORELOG_BIN` and
/// `RELEASED_APPLIANCE_BIN` save the builds of its broker and its init.
pub fn build() -> PathBuf {
    let dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("appliance-{RELEASE}"));
    let script = r#"
        mkdir -p "$1/source"; git -C ../.. archive "$0" | tar -x -C "$1/source"; cd "$1/source"
        export CARGO_TARGET_DIR=$1/target APPLIANCE_CACHE=$1/cache CARGO_INCREMENTAL=0
        [ -n "$RELEASED_APPLIANCE_BIN" ] || cargo build -q --locked -p appliance
        [ -n "$RELEASED_CORELOG_BIN" ] || cargo build -q --locked --release -p corelog
        deploy/appliance/build --out "$1" --agent "${RELEASED_APPLIANCE_BIN:-../target/debug/appliance}" \
            --corelog "${RELEASED_CORELOG_BIN:-../target/release/corelog}""#;
    let mut build = Command::new("sh");
    build.args(["-ec", script, RELEASE]).arg(&dir).current_dir(env!("CARGO_MANIFEST_DIR"));
    assert!(build.status().unwrap().success());
    dir
}

pub fn is_under_test() -> bool {
    std::env::var_os("APPLIANCE_RELEASED").is_some()
}

/// A test must fail at its fault, not at a key that the release lacks.
pub fn rejects(line: &str) -> bool {
    let keys = ["clock.", "console.", "disks.ignore", "kernel.", "syslog.", "watchdog."];
    line.strip_prefix("appliance.").is_some_and(|rest| keys.iter().any(|key| rest.starts_with(key)))
}
