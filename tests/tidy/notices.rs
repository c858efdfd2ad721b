//! `THIRD-PARTY-NOTICES.md` names every crate that is linked into the binary, with the notices its licence
//! asks for.
//!
//! The page is generated from the crates' own files. `UPDATE_EXPECT=1` rewrites it.

use super::root;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::path::{Path, PathBuf};
use std::process::Command;

const PAGE: &str = "THIRD-PARTY-NOTICES.md";
/// Fixed, so that the page is the same on every machine.
const TARGET: &str = "x86_64-unknown-linux-gnu";
/// Folders in which a crate bundles a C library.
const BUNDLED: [&str; 2] = ["zstd", "aws-lc"];

/// The console's libraries, each with a file `NAME.license.txt`.
const VENDOR: &str = "tools/console/web/vendor";

const HEAD: &str = "\
# Third-party notices

The `corelog` binary links the crates below, unmodified. The source of each is available from crates.io under its name and
version. Where a crate offers a choice that includes the Apache License 2.0, we use it under that licence, whose text is in
[LICENSE](LICENSE). The other licences and the crates' notices follow the table, and then those of the scripts that the web
console embeds. `tests/tidy/notices.rs` generates this page.

| Crate | Version | Licence |
|---|---|---|
";

#[test]
fn third_party_notices_name_every_linked_crate() {
    let page = page();
    let path = root().join(PAGE);
    if std::env::var_os("UPDATE_EXPECT").is_some() {
        std::fs::write(&path, &page).expect("the repository is writable");
    }
    let is_current = std::fs::read_to_string(path).is_ok_and(|text| text == page);
    assert!(is_current, "{PAGE} is out of date: UPDATE_EXPECT=1 cargo test --test tidy notices");
}

fn page() -> String {
    let tree = cargo(&format!("tree -p corelog -e normal,no-proc-macro --prefix none --target {TARGET}"));
    let linked: BTreeSet<(&str, &str)> = tree
        .lines()
        .filter_map(|line| line.split_once(" v"))
        .filter_map(|(name, rest)| Some((name, rest.split(' ').next()?)))
        .collect();
    let metadata = cargo(&format!("metadata --format-version 1 --filter-platform {TARGET}"));
    let metadata: serde_json::Value = serde_json::from_str(&metadata).expect("cargo prints JSON");
    let packages = metadata["packages"].as_array().expect("cargo lists packages");

    let mut page = String::from(HEAD);
    let mut crates_by_text = BTreeMap::<String, BTreeSet<&str>>::new();
    for (name, version) in linked {
        let package =
            packages.iter().find(|package| package["name"] == name && package["version"] == version);
        let package = package.expect("both commands read the same lock file");
        if package["source"].is_null() {
            continue;
        }
        let licence = package["license"].as_str().unwrap_or_else(|| panic!("{name} declares no licence"));
        writeln!(page, "| {name} | {version} | {licence} |").expect("a string grows");
        let manifest = Path::new(package["manifest_path"].as_str().expect("every package has one"));
        for file in notice_files(manifest.parent().expect("it is in a folder"), licence) {
            let text = String::from_utf8_lossy(&std::fs::read(file).expect("it was listed")).into_owned();
            let lines: Vec<&str> = text.trim_matches(['\r', '\n']).lines().map(str::trim_end).collect();
            crates_by_text.entry(lines.join("\n")).or_default().insert(name);
        }
    }
    let mut sections: Vec<_> =
        crates_by_text.into_iter().map(|(text, names)| (Vec::from_iter(names), text)).collect();
    sections.sort();
    for (names, text) in sections {
        write!(page, "\n## {}\n\n````text\n{text}\n````\n", names.join(", ")).expect("a string grows");
    }
    page + &script_notices()
}

fn script_notices() -> String {
    let files = std::fs::read_dir(root().join(VENDOR)).expect("the console has libraries").flatten();
    let names =
        files.filter_map(|file| Some(file.file_name().to_str()?.strip_suffix(".license.txt")?.to_owned()));
    let section = |name: String| {
        let text = std::fs::read_to_string(root().join(format!("{VENDOR}/{name}.license.txt")))
            .expect("it was listed");
        format!("\n## {name}, in the web console\n\n````text\n{}\n````\n", text.trim().replace('\r', ""))
    };
    names.collect::<BTreeSet<_>>().into_iter().map(section).collect()
}

fn notice_files(folder: &Path, licence: &str) -> Vec<PathBuf> {
    let is_apache = licence.contains("Apache-2.0") && !licence.contains("AND");
    let named = |folder: &Path, prefixes: &[&str]| -> Vec<PathBuf> {
        let paths = std::fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path());
        let name = |path: &Path| path.file_name().unwrap_or_default().to_string_lossy().to_uppercase();
        paths.filter(|path| path.is_file() && prefixes.iter().any(|it| name(path).starts_with(it))).collect()
    };
    let mut files = named(folder, if is_apache { &["NOTICE"] } else { &["NOTICE", "LICEN", "COPYING"] });
    files.extend(BUNDLED.iter().flat_map(|library| named(&folder.join(library), &["NOTICE", "LICEN"])));
    files
}

fn cargo(arguments: &str) -> String {
    let mut command = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    // rustc hangs under libfaketime, which the `year:` parts preload.
    command.env_remove("LD_PRELOAD");
    let done = command.args(arguments.split(' ')).current_dir(root()).output().expect("cargo starts");
    assert!(done.status.success(), "{}", String::from_utf8_lossy(&done.stderr));
    String::from_utf8(done.stdout).expect("cargo prints UTF-8")
}
