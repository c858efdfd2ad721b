//! The previous release, built from the history once and kept under `target/`.

use std::path::{Path, PathBuf};
use std::process::Command;

pub const COMMIT: &str = "88dfa93c";

/// Builds the release's broker and the appliance's init, which share most dependencies.
pub const BUILD: &str = "cargo build -q --locked --release -p corelog -p appliance";

/// The release's broker: `RELEASED_CORELOG_BIN`, or else its release build.
pub fn binary() -> PathBuf {
    if let Some(path) = std::env::var_os("RELEASED_CORELOG_BIN").filter(|path| !path.is_empty()) {
        return std::fs::canonicalize(path).expect("RELEASED_CORELOG_BIN names a file");
    }
    let path = dir().join("target/release/corelog");
    if !path.exists() {
        run_in_source(BUILD, &[]);
    }
    path
}

/// Runs a shell script in the release's source tree, with `args` from `$1` on. Concurrent tests take turns.
/// Git must not find this repository there, or the release would get the time of its last commit.
pub fn run_in_source(script: &str, args: &[&Path]) {
    let script = format!(
        r#"mkdir -p "$0/source"; exec 9> "$0/lock"; flock 9
        git archive {COMMIT} | tar -x -C "$0/source"; cd "$0/source"
        export CARGO_TARGET_DIR="$0/target" CARGO_INCREMENTAL=0 GIT_CEILING_DIRECTORIES="$0"; unset CORELOG_COMMIT
        {script}"#
    );
    let status = Command::new("sh").args(["-ec", &script]).arg(dir()).args(args).current_dir(root()).status();
    assert!(status.expect("sh is installed").success(), "the build of release {COMMIT} failed");
}

fn dir() -> PathBuf {
    root().join(format!("target/tmp/release-{COMMIT}"))
}

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2).expect("this crate is tests/it")
}
