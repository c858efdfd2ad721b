//! The image of the previous release. With `APPLIANCE_RELEASED` set every test boots it, to show that the
//! test of a fault fails there.

use std::path::{Path, PathBuf};

use it::release::{BUILD, COMMIT, binary, run_in_source};

/// Builds the image with the release's own scripts, and returns its directory. `RELEASED_CORELOG_BIN` and
/// `RELEASED_APPLIANCE_BIN` save the builds of its broker and its init.
pub fn build() -> PathBuf {
    let dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("appliance-{COMMIT}"));
    let script = format!(
        r#"mkdir -p "$1"
        [ -n "$RELEASED_APPLIANCE_BIN" ] || {BUILD} --bin appliance
        APPLIANCE_CACHE="$1/cache" deploy/appliance/build --out "$1" --corelog "$2" \
            --agent "${{RELEASED_APPLIANCE_BIN:-../target/release/appliance}}""#
    );
    run_in_source(&script, &[&dir, &binary()]);
    dir
}

pub fn is_under_test() -> bool {
    std::env::var_os("APPLIANCE_RELEASED").is_some()
}
