//! The build script of the root crate: passes the commit to the compiler as `CORELOG_COMMIT`, for `corelog
//! --version`, and has the linker fold identical functions.
//!
//! Invariant: it runs again only when the commit may have changed. Uncommitted changes are therefore not
//! reported.

mod commit;

use std::path::PathBuf;
use std::process::Command;

/// `git archive` replaces this text with the commit id (`export-subst` in `.gitattributes`).
const ARCHIVED: &str = "$Format:%H$";
/// Crates instantiate the same generics. Folding the copies makes the binary smaller.
const FOLD_IDENTICAL: &str = "-Wl,--icf=all";

fn main() {
    println!("cargo::rerun-if-env-changed=CORELOG_COMMIT");
    let given = std::env::var("CORELOG_COMMIT").unwrap_or_default();
    let mut watched = Vec::new();
    let commit = commit::abbreviate(&given)
        .or_else(|| commit::abbreviate(ARCHIVED))
        .or_else(|| commit::of_checkout(".".as_ref(), &mut watched));
    for path in watched {
        println!("cargo::rerun-if-changed={}", path.display());
    }
    println!("cargo::rustc-env=CORELOG_COMMIT={}", commit.as_deref().unwrap_or("unknown"));
    let is_release = std::env::var("PROFILE").is_ok_and(|profile| profile == "release");
    if is_release && try_link(FOLD_IDENTICAL).is_some() {
        println!("cargo::rustc-link-arg-bins={FOLD_IDENTICAL}");
    }
}

/// Links an empty program with `argument`, since GNU ld lacks some of LLD's options.
fn try_link(argument: &str) -> Option<()> {
    let variable = |name| std::env::var(name).ok();
    let source = PathBuf::from(variable("OUT_DIR")?).join("probe.rs");
    std::fs::write(&source, "fn main() {}").ok()?;
    let output = Command::new(variable("RUSTC")?)
        .args(["--target", &variable("TARGET")?, "--out-dir", &variable("OUT_DIR")?])
        .args(variable("RUSTC_LINKER").map(|linker| format!("-Clinker={linker}")))
        .args(variable("CARGO_ENCODED_RUSTFLAGS")?.split_terminator('\x1f'))
        .arg(format!("-Clink-arg={argument}"))
        .arg(source)
        .output();
    output.ok()?.status.success().then_some(())
}
