//! The modules of `src/` are floors: each imports only those below it, so no import cycle crosses a folder.
//! Tests are exempt, since they build their settings and command lines with the upper floors.

use super::{code_lines, files, is_test_module, report};
use std::collections::BTreeMap;

/// From the top down.
const FLOORS: &[&str] = &[
    "main", "lib", "cli", "commands", "start", "node", "format", "settings", "admin", "metrics", "services",
    "view", "args", "output", "log", "os", "build", "commit",
];
const LOOSE_FILES_COUNT_MAX: usize = 8;
/// Tests included.
const FOLDER_LINES_COUNT_MAX: usize = 10_000;

/// The Rust files of `src/`, by their path in it.
fn sources() -> Vec<(String, String)> {
    let all = files(".rs").into_iter();
    let sources =
        Vec::from_iter(all.filter_map(|(name, text)| Some((name.strip_prefix("src/")?.into(), text))));
    assert!(!sources.is_empty(), "the folder has moved");
    sources
}

/// The first name of each path that `rest` starts with: one path, or a group of them in braces.
fn first_names(rest: &str) -> Vec<&str> {
    let name_at = |at: usize| {
        rest[at..].trim_start().split(|c: char| !c.is_alphanumeric() && c != '_' && c != '*').next()
    };
    let (mut names, mut depth) = (Vec::from_iter(name_at(0)), 0);
    for (at, c) in rest.char_indices() {
        depth += i32::from(c == '{') - i32::from(c == '}');
        match (c, depth) {
            (_, 0) => break,
            ('{' | ',', 1) => names.extend(name_at(at + 1)),
            _ => {}
        }
    }
    names.retain(|name| !name.is_empty());
    names
}

fn upward_imports(path: &str, text: &str) -> Vec<String> {
    let own = path.split(['/', '.']).next().unwrap_or_default();
    let Some(level) = FLOORS.iter().position(|floor| *floor == own) else {
        return vec![format!("src/{path}: `{own}` is not in FLOORS")];
    };
    let mut lines = vec![""; text.lines().count()];
    code_lines(text).for_each(|(number, code)| lines[number - 1] = code);
    let code = lines.join("\n");
    let root_by_super = "super::".repeat(path.trim_end_matches("/mod.rs").split('/').count());
    let mut found = Vec::new();
    for (at, root) in code.match_indices("crate::").chain(code.match_indices(&root_by_super)) {
        let line = code[..at].matches('\n').count() + 1;
        let names = first_names(&code[at + root.len()..]).into_iter();
        for name in names.filter(|name| !FLOORS[level..].contains(name)) {
            found.push(format!("src/{path}:{line}: `{own}` must not import `{name}`"));
        }
    }
    found
}

#[test]
fn a_floor_of_src_imports_only_floors_below_it() {
    let sources = sources();
    let product = sources.iter().filter(|(path, _)| !is_test_module(path));
    report("imports in src/", product.flat_map(|(path, text)| upward_imports(path, text)).collect());
}

#[test]
fn an_upward_import_is_found_in_each_form() {
    let found = upward_imports("admin/server.rs", "// crate::cli\nuse crate::settings::Settings;");
    assert_eq!(found, ["src/admin/server.rs:2: `admin` must not import `settings`"]);
    for (path, text, count) in [
        ("admin/mod.rs", "use crate::{log, view::{State, node}};\nuse crate::admin::java;", 0),
        ("admin/mod.rs", "use crate::{\n    view::{Facts, State},\n    node,\n    cli::help,\n};", 2),
        ("admin/mod.rs", "fn f() { crate::settings::load(a, node) }", 1),
        ("admin/mod.rs", "use super::settings;", 1),
        ("admin/java/mod.rs", "use super::listener;\nuse super::super::node;", 1),
        ("os.rs", "use crate::log;", 1),
        // Through an import of `lib.rs`.
        ("view/mod.rs", "use crate::Command;\nuse crate::*;", 2),
        ("view/mod.rs", "#[cfg(test)]\nmod tests {\n    use crate::settings;\n}", 0),
        ("attic/mod.rs", "", 1),
    ] {
        assert_eq!(upward_imports(path, text).len(), count, "{path}: {text}");
    }
}

#[test]
fn src_has_few_loose_files_and_no_large_folder() {
    let (mut loose, mut folders) = (Vec::new(), BTreeMap::<String, usize>::new());
    for (path, text) in sources() {
        match path.split_once('/') {
            Some((folder, _)) => *folders.entry(folder.into()).or_default() += text.lines().count(),
            None => loose.push(path),
        }
    }
    assert!(loose.len() <= LOOSE_FILES_COUNT_MAX, "too many files lie loose in src/: {loose:?}");
    folders.retain(|_, lines_count| *lines_count > FOLDER_LINES_COUNT_MAX);
    assert!(folders.is_empty(), "these folders of src/ have too many lines: {folders:?}");
}
