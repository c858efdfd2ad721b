//! The build script of the root crate: passes the commit to the compiler as `CORELOG_COMMIT`, for `corelog
//! --version`.
//!
//! Invariant: it runs again only when the commit may have changed. Uncommitted changes are therefore not
//! reported.

mod commit;

/// `git archive` replaces this text with the commit id (`export-subst` in `.gitattributes`).
const ARCHIVED: &str = "$Format:%H$";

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
}
