//! The modules of `src/` and of `shards/src/` are floors: each imports only those below it, so no import
//! cycle crosses a floor. Tests are exempt, since they build their settings with the upper floors.

use super::{code_lines, files, is_test_module, report};
use std::collections::BTreeMap;

/// From the top down. A floor is one or more modules; a module is on the floor of its longest listed prefix.
const FLOORS: &[&str] = &[
    "main", "lib", "cli", "commands", "start", "node", "format", "settings", "admin", "metrics", "services",
    "view", "workload", "args", "output", "log", "os", "build", "commit",
];
const SHARDS_FLOORS: &[&str] = &[
    "lib",
    "examine",
    "assemble remote_store pending",
    "node",
    "observer launch",
    "backend::glommio perform",
    "event_loop",
    "stopwatch spin busy stats jobs channels",
    "net::dialer net::acceptor",
    "net::handshakes net::listeners net::names net::limits",
    "setup",
    "net::stores net::renewal",
    "files",
    "net",
    "net::load",
    "inbox",
    "net::transport net::close_log",
    "notice reports",
    "net::connection_quotas net::rates",
    "backend mailbox",
    "files::disk files::direct files::closer files::gate files::uncached files::volume files::write_back",
    "files::page_cache",
    "buffers reserve workers spsc memory",
    "sys clock",
    "cpus sync",
];
const LOOSE_FILES_COUNT_MAX: usize = 8;
/// Tests included.
const FOLDER_LINES_COUNT_MAX: usize = 10_000;

/// The Rust files of a folder, by their path in it.
pub fn sources(folder: &str) -> Vec<(String, String)> {
    let all = files(".rs").into_iter();
    let sources =
        Vec::from_iter(all.filter_map(|(name, text)| Some((name.strip_prefix(folder)?.into(), text))));
    assert!(!sources.is_empty(), "the folder has moved");
    sources
}

/// The paths that `rest` starts with: one path, or all of a tree with braces.
fn paths(rest: &str) -> Vec<String> {
    let rest = rest.trim_start();
    let end = rest.find(|c: char| !c.is_alphanumeric() && !"_:*".contains(c)).unwrap_or(rest.len());
    let (head, group) = rest.split_at(end);
    if !group.starts_with('{') {
        return Vec::from_iter((!head.is_empty()).then(|| head.to_owned()));
    }
    let mut found = Vec::new();
    let mut depth = 0;
    for (at, c) in group.char_indices() {
        depth += i32::from(c == '{') - i32::from(c == '}');
        match (c, depth) {
            (_, 0) => break,
            ('{' | ',', 1) => {
                found.extend(paths(&group[at + 1..]).iter().map(|tail| format!("{head}{tail}")))
            }
            _ => {}
        }
    }
    found
}

/// The level of a path's floor, and the module by which it is there.
pub fn floor_of<'a>(floors: &[&'a str], path: &str) -> Option<(usize, &'a str)> {
    let modules =
        floors.iter().enumerate().flat_map(|(level, floor)| floor.split(' ').map(move |it| (level, it)));
    let has =
        |module: &str| path.strip_prefix(module).is_some_and(|it| it.is_empty() || it.starts_with("::"));
    modules.filter(|(_, module)| has(module)).max_by_key(|(_, module)| module.len())
}

/// The module of a file, from its path in a crate's sources.
pub fn module_of(path: &str) -> String {
    path.trim_suffix(".rs").trim_suffix("/mod").replace('/', "::")
}

/// The paths in its own crate that a file names, each with its line.
pub fn imports(path: &str, text: &str) -> Vec<(usize, String)> {
    let module = module_of(path);
    let module = Vec::from_iter(module.split("::"));
    let mut lines = vec![""; text.lines().count()];
    code_lines(text).for_each(|(number, code)| lines[number - 1] = code);
    let code = lines.join("\n");
    let starts = code.match_indices("crate::").chain(code.match_indices("super::"));
    let mut found = Vec::new();
    for (at, _) in starts.filter(|(at, _)| !code[..*at].ends_with("::") && !code[..*at].ends_with("pub(in "))
    {
        let line = code[..at].matches('\n').count() + 1;
        for path_there in paths(&code[at..]) {
            let rest = path_there.trim_start_matches("crate::").trim_start_matches("super::");
            let kept_count = match path_there.matches("super::").count() {
                0 => 0,
                count => module.len().saturating_sub(count),
            };
            found.push((line, [&module[..kept_count], &[rest]].concat().join("::")));
        }
    }
    found
}

fn upward_imports(floors: &[&str], path: &str, text: &str) -> Vec<String> {
    let Some((level, own)) = floor_of(floors, &module_of(path)) else {
        return vec![format!("{path}: it is on no floor")];
    };
    let mut found = Vec::new();
    for (line, target) in imports(path, text) {
        match floor_of(floors, &target) {
            Some((other, _)) if other >= level => {}
            other => {
                let name = other.map_or(&*target, |(_, name)| name);
                found.push(format!("{path}:{line}: `{own}` must not import `{name}`"));
            }
        }
    }
    found
}

#[test]
fn a_floor_imports_only_floors_below_it() {
    for (folder, floors) in [("src/", FLOORS), ("shards/src/", SHARDS_FLOORS)] {
        let sources = sources(folder);
        let product = sources.iter().filter(|(path, _)| !is_test_module(path));
        let found = product.flat_map(|(path, text)| upward_imports(floors, path, text));
        report(&format!("imports in {folder}"), found.collect());
    }
}

#[test]
fn an_upward_import_is_found_in_each_form() {
    let found = upward_imports(FLOORS, "admin/server.rs", "// crate::cli\nuse crate::settings::Settings;");
    assert_eq!(found, ["admin/server.rs:2: `admin` must not import `settings`"]);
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
        assert_eq!(upward_imports(FLOORS, path, text).len(), count, "{path}: {text}");
    }
    for (path, text, count) in [
        ("net/conn.rs", "use super::{input::Input, acceptor::Controls};", 1),
        ("backend.rs", "use crate::files::{disk, appends::Offload};", 1),
        ("net/sockets/moves.rs", "use super::Sockets;\nuse crate::net::load::Load;", 0),
    ] {
        assert_eq!(upward_imports(SHARDS_FLOORS, path, text).len(), count, "{path}: {text}");
    }
}

#[test]
fn src_has_few_loose_files_and_no_large_folder() {
    let mut loose = Vec::new();
    let mut folders = BTreeMap::<String, usize>::new();
    for (path, text) in sources("src/") {
        match path.split_once('/') {
            Some((folder, _)) => *folders.entry(folder.into()).or_default() += text.lines().count(),
            None => loose.push(path),
        }
    }
    assert!(loose.len() <= LOOSE_FILES_COUNT_MAX, "too many files lie loose in src/: {loose:?}");
    folders.retain(|_, lines_count| *lines_count > FOLDER_LINES_COUNT_MAX);
    assert!(folders.is_empty(), "these folders of src/ have too many lines: {folders:?}");
}
