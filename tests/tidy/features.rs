//! `cargo test -p CRATE` resolves each dependency with the features that `tests/run` does, so nothing builds
//! twice. The crate `features` adds what would be missing, and must add nothing to the binary's own.

use super::{manifests, report, root};
use std::collections::BTreeSet;
use std::process::Command;

/// With and without the crates that run in the compiler, whose features cargo resolves apart.
const EDGES: [&str; 2] = ["normal,dev,no-proc-macro", "normal,dev,build"];

#[test]
fn tests_of_one_crate_resolve_the_features_of_the_whole_build() {
    let uses_features = |names: &Vec<String>| names.iter().any(|name| name == "features");
    let mut packages = manifests();
    packages.retain(|manifest| manifest.sections.get("dev-dependencies").is_some_and(uses_features));
    assert!(packages.iter().any(|manifest| manifest.package == "broker"), "`broker` needs `features`");
    let mut found = BTreeSet::new();
    for edges in EDGES {
        let binary = resolve("corelog", edges);
        for manifest in &packages {
            for (name, features) in resolve(&manifest.package, edges).difference(&binary) {
                // A crate that only tests use has no variant in the binary.
                for (_, expected) in binary.iter().filter(|(other, _)| other == name) {
                    found.insert(format!("{}: {name} has [{features}], not [{expected}]", manifest.package));
                }
            }
        }
    }
    report("tests/features/Cargo.toml must name the binary's features", Vec::from_iter(found));
}

/// Each crate in the tests of `package`: its name and version, and its features.
fn resolve(package: &str, edges: &str) -> BTreeSet<(String, String)> {
    let mut command = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    // rustc hangs under libfaketime, which the `year:` parts preload.
    command.env_remove("LD_PRELOAD").current_dir(root());
    command.args(["tree", "--prefix", "none", "--format", "{p}|{f}", "-p", package, "-e", edges]);
    let done = command.output().expect("cargo starts");
    assert!(done.status.success(), "{}", String::from_utf8_lossy(&done.stderr));
    let tree = String::from_utf8(done.stdout).expect("cargo prints UTF-8");
    let crates = tree.lines().filter_map(|line| line.trim_suffix(" (*)").split_once('|'));
    crates.map(|(name, features)| (name.to_owned(), features.to_owned())).collect()
}
