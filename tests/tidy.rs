//! Rules of the repository that a machine can check: which crate may depend on which, where the outside world
//! may be touched, and how a file has to look. It reads manifests and source text; it does not know Rust's
//! grammar, so a rule is a plain search that is easy to predict.
//!
//! Invariants:
//! - every rule reports all its findings at once, each with file and line;
//! - text behind `#[cfg(test)]` is not held to the rules about purity, since tests may read files;
//! - generated code is exempt from the rules about form, never from those about dependencies.

#[path = "tidy/bindings.rs"]
mod bindings;
#[path = "tidy/docs.rs"]
mod docs;
#[path = "tidy/features.rs"]
mod features;
#[path = "tidy/floors.rs"]
mod floors;
#[path = "tidy/format.rs"]
mod format;
#[path = "tidy/keys.rs"]
mod keys;
#[path = "tidy/notices.rs"]
mod notices;
#[path = "tidy/partitions.rs"]
mod partitions;
#[path = "tidy/parts.rs"]
mod parts;
#[path = "tidy/wording.rs"]
mod wording;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// For each crate, the crates of this workspace it may use at run time. Tests of a crate may in addition use
/// those of `TESTING`, those of `broker` the simulator, which runs scripts for them, and those of `sim` the
/// balancing driver.
const ARROWS: &[(&str, &[&str])] = &[
    ("protocol", &[]),
    ("rmi", &[]),
    ("security", &[]),
    ("tls", &["security"]),
    ("mechanisms", &["security", "tls"]),
    ("client", &["protocol", "security", "tls", "mechanisms"]),
    ("protocol-codegen", &[]),
    ("bodies", &["protocol", "protocol-codegen"]),
    ("storage", &["protocol"]),
    ("objects", &["tls", "it", "protocol", "storage", "metadata"]),
    ("raft", &["protocol"]),
    ("metadata", &["protocol", "security", "raft"]),
    ("coordinator", &["protocol"]),
    ("broker", &["protocol", "security", "storage", "raft", "metadata", "coordinator"]),
    (
        "shards",
        &["protocol", "security", "tls", "storage", "objects", "raft", "metadata", "broker", "topology"],
    ),
    ("topology", &[]),
    ("kafka-client", &["protocol", "security", "tls", "client", "storage", "metadata", "planner"]),
    (
        "tools",
        &[
            "protocol",
            "security",
            "tls",
            "decode",
            "schema-registry",
            "client",
            "storage",
            "metadata",
            "kafka-client",
            "planner",
        ],
    ),
    ("console", &["protocol", "security", "client", "metadata", "kafka-client", "decode", "schema-registry"]),
    (
        "corelog",
        &[
            "protocol",
            "security",
            "tls",
            "mechanisms",
            "rmi",
            "client",
            "storage",
            "objects",
            "raft",
            "metadata",
            "shards",
            "topology",
            "kafka-client",
            "tools",
            "console",
            "planner",
            "bench",
            "fleet",
        ],
    ),
    ("sim", &["protocol", "security", "storage", "raft", "metadata", "broker", "history"]),
    ("differential", &[]),
    ("features", &[]),
    ("history", &[]),
    ("races", &["protocol"]),
    ("skips", &[]),
    ("volume", &[]),
    ("wan", &[]),
    ("planner", &[]),
    ("schema-registry", &["tls", "decode"]),
    ("decode", &["protocol", "protocol-codegen"]),
    ("it", &["protocol", "tls", "client", "bodies", "history", "skips", "volume", "wan"]),
    ("compat", &["protocol", "client", "it", "history", "skips", "wan"]),
    (
        "perf",
        &[
            "protocol",
            "tls",
            "client",
            "storage",
            "metadata",
            "kafka-client",
            "planner",
            "bench",
            "volume",
            "wan",
        ],
    ),
    ("bench", &["protocol", "kafka-client"]),
    ("benches", &["protocol", "security", "storage", "raft", "metadata", "broker"]),
    ("turns", &["protocol", "storage", "metadata", "broker", "benches"]),
    ("fleet", &["tls"]),
    ("appliance", &["protocol", "tls", "client", "metadata", "fleet", "topology", "it"]),
];

/// Crates that any crate's tests may use.
const TESTING: &[&str] =
    &["protocol", "client", "bodies", "protocol-codegen", "features", "history", "skips"];

/// For each module of `broker`, the modules that it may import. All may import `messages`, which has a rule
/// of its own; `shard` connects the modules.
const MODULES: &[(&str, &[&str])] = &[
    ("timing", &[]),
    ("node", &["timing"]),
    ("connections", &["timing", "node"]),
    ("peers", &["node", "connections"]),
    ("health", &["node", "peers"]),
    ("partitions", &["timing", "node", "peers", "health"]),
    ("coordinators", &["node", "partitions", "peers"]),
    ("share", &["node", "partitions", "coordinators", "peers"]),
    ("tiered", &["node", "partitions", "peers"]),
    ("replicas", &["node", "partitions", "peers"]),
    ("broker_lifecycle", &["node", "connections", "peers", "health"]),
    ("api", &["timing", "node", "connections", "partitions", "coordinators", "peers", "broker_lifecycle"]),
    ("quorum", &["timing", "node", "connections", "peers", "health", "broker_lifecycle", "api"]),
    (
        "shard",
        &[
            "timing",
            "node",
            "connections",
            "partitions",
            "coordinators",
            "replicas",
            "share",
            "tiered",
            "peers",
            "broker_lifecycle",
            "api",
        ],
    ),
];

/// Crates that may depend on `broker`, tests included.
const BROKER_DEPENDENTS: &[&str] = &["shards", "sim", "benches", "turns"];

/// Folders without I/O. `storage/src/jobs` does file I/O behind a trait, and is exempt.
const PURE: &[&str] = &[
    "protocol/src",
    "protocol/rmi/src",
    "protocol/security/sasl/src",
    "storage/src",
    "raft/src",
    "raft/metadata/src",
    "shards/broker/src",
    "shards/coordinator/src",
    "tools/planner/src",
];

/// The files of the pure crates that may name an atomic. The simulator never interleaves shards, so a
/// protocol that orders several atomic steps needs a test in `tests/races`.
const ATOMICS: &[&str] = &[
    "shards/broker/src/api/fetch/reader.rs",
    "shards/broker/src/api/fetch/session.rs",
    "shards/broker/src/messages/idle.rs",
    "shards/broker/src/messages/meter.rs",
    "shards/broker/src/messages/mod.rs",
    "shards/broker/src/messages/share_session.rs",
    "shards/broker/src/messages/usage.rs",
    "shards/broker/src/node/activity.rs",
    "shards/broker/src/node/bucket.rs",
    "shards/broker/src/node/disk_budget.rs",
    "shards/broker/src/node/kafka_followers.rs",
    "shards/broker/src/node/mod.rs",
    "shards/broker/src/node/moves.rs",
    "shards/broker/src/node/old_clients.rs",
    "shards/broker/src/node/owners.rs",
    "shards/broker/src/node/recovery_progress.rs",
    "shards/broker/src/node/replica_counts.rs",
    "shards/broker/src/node/retention_hold.rs",
    "shards/broker/src/node/shared.rs",
    "shards/broker/src/node/slow_broker.rs",
    "shards/broker/src/node/timing.rs",
    "shards/broker/src/partitions/table/page_cache.rs",
    "shards/broker/src/share/sessions.rs",
    "shards/broker/src/share/waits.rs",
    "shards/broker/src/timing/mod.rs",
    "shards/broker/src/timing/seqlock.rs",
    "shards/broker/src/timing/stalls.rs",
    "storage/src/file.rs",
];

/// Where sockets and clocks may appear.
const IO_LAYER: &[&str] = &[
    "shards/src",
    "shards/tests",
    "storage/objects",
    "src",
    "tools",
    "protocol/client",
    "protocol/security/tls",
    "protocol/security/mechanisms",
    "tests",
    "perf",
    "deploy",
];

const TOP: &[&str] =
    &["src", "tools", "shards", "protocol", "storage", "raft", "tests", "perf", "deploy", "docs"];

fn root() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR"))
}

/// All files below `dir` that are part of the repository, as paths from the root with forward slashes.
fn walk(dir: &Path, out: &mut Vec<String>) {
    let Ok(entries) = std::fs::read_dir(dir) else { return };
    let mut paths: Vec<PathBuf> = entries.filter_map(|e| e.ok().map(|e| e.path())).collect();
    paths.sort();
    for path in paths {
        let name = path.file_name().and_then(|n| n.to_str()).unwrap_or_default();
        if matches!(name, "target" | "node_modules" | "__pycache__" | "corpus" | "artifacts")
            || name.starts_with('.')
        {
            continue;
        }
        if path.is_dir() {
            walk(&path, out);
        } else if let Ok(relative) = path.strip_prefix(root()) {
            out.push(relative.to_string_lossy().replace('\\', "/"));
        }
    }
}

fn files(extension: &str) -> Vec<(String, String)> {
    let mut names = Vec::new();
    for top in TOP {
        walk(&root().join(top), &mut names);
    }
    names.retain(|n| n.ends_with(extension));
    names
        .into_iter()
        .filter_map(|n| std::fs::read_to_string(root().join(&n)).ok().map(|text| (n, text)))
        .collect()
}

fn is_generated(name: &str) -> bool {
    name.contains("/generated/")
}

/// A module of tests inside a crate, which may read files and clocks as any test may.
fn is_test_module(name: &str) -> bool {
    name.contains("/tests/") || name.ends_with("/tests.rs")
}

fn under(name: &str, folders: &[&str]) -> bool {
    folders.iter().any(|f| name.strip_prefix(f).is_some_and(|rest| rest.starts_with('/')))
}

/// The lines of code before the test module, without comments.
fn code_lines(text: &str) -> impl Iterator<Item = (usize, &str)> {
    let mut in_tests = false;
    let mut pending = false;
    text.lines().enumerate().filter_map(move |(i, line)| {
        let trimmed = line.trim_start();
        if pending && trimmed.trim_start_matches("pub ").starts_with("mod ") && trimmed.ends_with('{') {
            in_tests = true;
        }
        pending = trimmed.starts_with("#[cfg(test)]") || (pending && trimmed.starts_with('#'));
        if in_tests || trimmed.starts_with("//") {
            return None;
        }
        Some((i + 1, line.split(" // ").next().unwrap_or(line)))
    })
}

/// Whether `word` stands in `line` with no identifier character on either side.
fn has_word(line: &str, word: &str) -> bool {
    let is_ident = |c: char| c.is_alphanumeric() || c == '_';
    line.match_indices(word).any(|(at, _)| {
        !line[..at].chars().next_back().is_some_and(is_ident)
            && !line[at + word.len()..].chars().next().is_some_and(is_ident)
    })
}

fn report(rule: &str, findings: Vec<String>) {
    assert!(findings.is_empty(), "{rule}:\n  {}", findings.join("\n  "));
}

/// One manifest: its package name and, per dependency section, the names in it.
#[derive(Default)]
struct Manifest {
    file: String,
    package: String,
    sections: BTreeMap<String, Vec<String>>,
}

fn manifests() -> Vec<Manifest> {
    let mut all = files("Cargo.toml");
    let top = std::fs::read_to_string(root().join("Cargo.toml")).expect("the workspace has a manifest");
    all.push(("Cargo.toml".into(), top));
    all.into_iter()
        .map(|(file, text)| parse_manifest(file, &text))
        .filter(|m| !m.package.is_empty())
        .collect()
}

fn parse_manifest(file: String, text: &str) -> Manifest {
    let mut manifest = Manifest { file, ..Manifest::default() };
    let mut section = String::new();
    for line in text.lines().map(str::trim).filter(|l| !l.is_empty() && !l.starts_with('#')) {
        if let Some(header) = line.strip_prefix('[') {
            section = header.trim_matches(|c| c == '[' || c == ']').to_string();
            if let Some((head, name)) = section.rsplit_once('.')
                && head.ends_with("dependencies")
            {
                manifest.sections.entry(head.to_string()).or_default().push(name.to_string());
            }
            continue;
        }
        let Some((key, value)) = line.split_once('=') else { continue };
        let key = key.trim().split('.').next().unwrap_or_default().trim_matches('"');
        if section == "package" && key == "name" {
            manifest.package = value.trim().trim_matches('"').to_string();
        }
        if section.ends_with("dependencies") {
            manifest.sections.entry(section.clone()).or_default().push(key.to_string());
        }
    }
    manifest
}

#[test]
fn crates_depend_only_on_their_allowed_workspace_crates() {
    let ours: Vec<&str> = ARROWS.iter().map(|(name, _)| *name).collect();
    let mut found = Vec::new();
    for manifest in manifests() {
        let Some((_, allowed)) = ARROWS.iter().find(|(name, _)| *name == manifest.package) else {
            // A fuzz crate stands outside the workspace and may use whatever it fuzzes.
            if !manifest.file.contains("fuzz/") {
                found.push(format!("{}: crate `{}` is in no row of ARROWS", manifest.file, manifest.package));
            }
            continue;
        };
        for (section, names) in &manifest.sections {
            let is_test = section.contains("dev-dependencies");
            for name in names.iter().filter(|n| ours.contains(&n.as_str())) {
                if section.starts_with("workspace") || *name == manifest.package {
                    continue;
                }
                let is_allowed = allowed.contains(&name.as_str())
                    || (is_test
                        && (TESTING.contains(&name.as_str())
                            || matches!(
                                (&*manifest.package, &**name),
                                ("broker", "sim") | ("sim", "kafka-client")
                            )));
                if !is_allowed {
                    found.push(format!(
                        "{}: `{}` must not depend on `{name}`",
                        manifest.file, manifest.package
                    ));
                }
            }
        }
    }
    report("dependency direction", found);
}

#[test]
fn broker_modules_import_only_lower_modules() {
    let mut found = Vec::new();
    for (name, text) in files(".rs") {
        let Some((module, _)) = name.strip_prefix("shards/broker/src/").and_then(|rest| rest.split_once('/'))
        else {
            continue;
        };
        if module == "messages" {
            continue;
        }
        let Some((_, allowed)) = MODULES.iter().find(|(known, _)| *known == module) else {
            found.push(format!("{name}: `{module}` is in no row of MODULES"));
            continue;
        };
        for (line, code) in code_lines(&text) {
            let is_named = |other: &str| {
                has_word(code, other)
                    && (code.contains(&format!("crate::{other}")) || code.contains("crate::{"))
            };
            let others = MODULES.iter().map(|(other, _)| *other).filter(|other| *other != module);
            for other in others.filter(|other| !allowed.contains(other) && is_named(other)) {
                found.push(format!("{name}:{line}: `{module}` must not know `{other}`"));
            }
        }
    }
    report("modules of the broker", found);
}

/// Covers the folders of `broker` and the files beside them. `shard.rs` and `shard/` are one module.
#[test]
fn no_import_cycle_in_the_broker_crosses_a_folder() {
    let sources = files(".rs");
    let mut imports: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    let mut found = Vec::new();
    for (name, text) in &sources {
        let Some(path) = name.strip_prefix("shards/broker/src/") else { continue };
        let imported = imports.entry(path.split(['/', '.']).next().unwrap_or(path)).or_default();
        for (line, code) in code_lines(text) {
            for rest in code.split("crate::").skip(1) {
                match rest.split(|c: char| !c.is_ascii_lowercase() && c != '_').next() {
                    None | Some("") => found.push(format!("{name}:{line}: name one module after `crate::`")),
                    Some(module) => imported.push(module),
                }
            }
        }
    }
    assert!(!imports.is_empty(), "the folder has moved");
    for (module, direct) in &imports {
        let mut reached = std::collections::BTreeSet::new();
        let mut pending: Vec<_> = direct.iter().filter(|other| *other != module).collect();
        while let Some(next) = pending.pop() {
            if reached.insert(next) {
                pending.extend(imports.get(next).into_iter().flatten());
            }
        }
        if reached.contains(module) {
            found.push(format!("`{module}` is part of an import cycle"));
        }
    }
    report("imports between the modules of the broker", found);
}

#[test]
fn broker_messages_import_nothing_from_the_rest_of_the_crate() {
    let mut messages = files(".rs");
    messages.retain(|(name, _)| under(name, &["shards/broker/src/messages"]));
    assert!(!messages.is_empty(), "the folder has moved");
    let mut found = Vec::new();
    for (name, text) in messages {
        let parent = if name.ends_with("messages/mod.rs") { "super::" } else { "super::super" };
        for (line, code) in code_lines(&text) {
            if code.contains("crate::") || code.contains(parent) {
                found.push(format!("{name}:{line}: {}", code.trim()));
            }
        }
    }
    report("`messages` names its siblings by `super::` and nothing else of the crate", found);
}

#[test]
fn only_the_loop_the_simulator_and_the_benches_depend_on_broker() {
    let mut found = Vec::new();
    for manifest in manifests() {
        let names_it = manifest
            .sections
            .iter()
            .any(|(s, n)| !s.starts_with("workspace") && n.iter().any(|n| n == "broker"));
        if names_it && !BROKER_DEPENDENTS.contains(&manifest.package.as_str()) {
            found.push(manifest.file);
        }
    }
    report("these depend on `broker`", found);
}

#[test]
fn only_the_shards_crate_uses_io_uring_or_glommio() {
    let mut found = Vec::new();
    for manifest in manifests() {
        for (section, names) in &manifest.sections {
            for name in names.iter().filter(|n| matches!(n.as_str(), "glommio" | "io-uring" | "io_uring")) {
                if manifest.package != "shards" && !section.starts_with("workspace") {
                    found.push(format!("{}: {name}", manifest.file));
                }
            }
        }
    }
    for (name, text) in files(".rs") {
        if under(&name, &["shards/src", "shards/tests"]) || name == "tests/tidy.rs" {
            continue;
        }
        for (line, code) in code_lines(&text) {
            if code.contains("io_uring::") || code.contains("glommio::") {
                found.push(format!("{name}:{line}: {}", code.trim()));
            }
        }
    }
    report("only `shards` names io-uring or glommio", found);
}

#[test]
fn every_dependency_of_the_workspace_says_why_it_is_here() {
    let text = std::fs::read_to_string(root().join("Cargo.toml")).expect("the workspace has a manifest");
    let mut section = "";
    let mut found = Vec::new();
    for line in text.lines() {
        if line.starts_with('[') {
            section = line;
        } else if section == "[workspace.dependencies]" && line.contains('=') && !line.starts_with('#') {
            let is_ours = line.contains("path =");
            if !is_ours && line.split_once(" # ").is_none_or(|(_, why)| why.trim().len() < 10) {
                found.push(line.to_string());
            }
        }
    }
    for manifest in manifests() {
        for (section, names) in &manifest.sections {
            // `features` only names crates that other dependencies bring.
            let is_exempt = manifest.file.contains("fuzz/") || manifest.package == "features";
            if section.starts_with("workspace") || is_exempt {
                continue;
            }
            let text = std::fs::read_to_string(root().join(&manifest.file)).unwrap_or_default();
            for name in names {
                let inherits = text.lines().any(|l| {
                    l.trim_start().strip_prefix(name.as_str()).is_some_and(|rest| rest.contains("workspace"))
                });
                if !inherits {
                    found.push(format!("{}: {name} is not taken from the workspace", manifest.file));
                }
            }
        }
    }
    report("dependencies without a reason beside them in the root manifest", found);
}

#[test]
fn internal_crates_are_not_published() {
    let mut manifests = files("Cargo.toml");
    assert!(manifests.len() > 10);
    manifests.retain(|(_, text)| !text.lines().any(|line| line == "publish = false"));
    report("manifests without `publish = false`", manifests.into_iter().map(|(name, _)| name).collect());
}

#[test]
fn sockets_and_clocks_stay_in_the_io_layer() {
    const WORDS: &[&str] = &[
        "TcpStream",
        "TcpListener",
        "UdpSocket",
        "UnixStream",
        "UnixListener",
        "ToSocketAddrs",
        "SystemTime",
    ];
    let mut found = Vec::new();
    for (name, text) in files(".rs") {
        if under(&name, IO_LAYER) || is_test_module(&name) || !name.contains("src/") {
            continue;
        }
        for (line, code) in code_lines(&text) {
            let reads_clock =
                code.contains("Instant::now") || (code.contains("std::time::") && has_word(code, "Instant"));
            if reads_clock || WORDS.iter().any(|w| has_word(code, w)) {
                found.push(format!("{name}:{line}: {}", code.trim()));
            }
        }
    }
    report("sockets and clocks outside the I/O layer", found);
}

#[test]
fn file_access_stays_in_the_io_layer_and_storage_jobs() {
    let mut found = Vec::new();
    for (name, text) in files(".rs") {
        let is_allowed = under(&name, IO_LAYER)
            || under(&name, &["storage/src/jobs", "protocol/codegen", "protocol/bodies"])
            || ["storage/src/jobs.rs", "shards/topology/src/sysfs.rs"].contains(&name.as_str());
        if is_allowed || is_test_module(&name) || !name.contains("src/") {
            continue;
        }
        for (line, code) in code_lines(&text) {
            if code.contains("std::fs")
                || has_word(code, "OpenOptions")
                || code.contains("File::open")
                || code.contains("std::env")
            {
                found.push(format!("{name}:{line}: {}", code.trim()));
            }
        }
    }
    report("files or environment outside the I/O layer", found);
}

#[test]
fn async_code_stays_in_the_admin_plane_the_remote_store_and_the_glommio_backend() {
    let mut found = Vec::new();
    for (name, text) in files(".rs") {
        if under(&name, &["src", "tests", "perf", "storage/objects"])
            || (name.starts_with("shards/src/") && name.contains("glommio"))
        {
            continue;
        }
        for (line, code) in code_lines(&text) {
            if ["async fn", "async move", "async {"].iter().any(|w| code.contains(w))
                || has_word(code, "await")
            {
                found.push(format!("{name}:{line}: {}", code.trim()));
            }
        }
    }
    report("async outside its three places", found);
}

#[test]
fn pure_crates_hold_no_locks_and_print_nothing() {
    const WORDS: &[&str] =
        &["RefCell", "Mutex", "RwLock", "Condvar", "println", "eprintln", "thread_rng", "getrandom"];
    let mut found = Vec::new();
    for (name, text) in files(".rs") {
        if !under(&name, PURE) || is_test_module(&name) || under(&name, &["storage/src/jobs"]) {
            continue;
        }
        for (line, code) in code_lines(&text) {
            if WORDS.iter().any(|w| has_word(code, w)) || code.contains("std::thread") {
                found.push(format!("{name}:{line}: {}", code.trim()));
            }
        }
    }
    report("locks, printing, threads or chance in a deciding crate", found);
}

#[test]
fn only_the_listed_files_of_the_pure_crates_name_an_atomic() {
    let mut found = Vec::new();
    let mut unused = ATOMICS.to_vec();
    for (name, text) in files(".rs") {
        if !under(&name, PURE) || is_test_module(&name) || under(&name, &["storage/src/jobs"]) {
            continue;
        }
        let names_one = |code: &str| code.contains("Atomic") || has_word(code, "atomic");
        let Some((line, code)) = code_lines(&text).find(|(_, code)| names_one(code)) else { continue };
        unused.retain(|listed| *listed != name);
        if !ATOMICS.contains(&name.as_str()) {
            found.push(format!("{name}:{line}: {}", code.trim()));
        }
    }
    found.extend(unused.iter().map(|name| format!("{name}: listed in ATOMICS, but names none")));
    report("atomics in the pure crates", found);
}

#[test]
fn the_storage_crate_uses_no_request_group_or_broker_types() {
    const WORDS: &[&str] = &["BrokerId", "ProduceRequest", "FetchRequest", "GroupId", "ApiKey"];
    let mut found = Vec::new();
    for (name, text) in files(".rs") {
        if !name.starts_with("storage/src/") {
            continue;
        }
        for (line, code) in code_lines(&text) {
            if WORDS.iter().any(|w| has_word(code, w)) {
                found.push(format!("{name}:{line}: {}", code.trim()));
            }
        }
    }
    report("storage names what it must not know", found);
}

#[test]
fn every_file_opens_by_saying_what_it_does() {
    let mut found = Vec::new();
    for (name, text) in files(".rs") {
        let is_placeholder = text.lines().count() <= 1;
        if !is_placeholder && !text.starts_with("//!") && !text.starts_with("#!") {
            found.push(name);
        }
    }
    report("files that do not open with //!", found);
}

#[test]
fn no_file_has_over_a_thousand_lines() {
    let mut found = Vec::new();
    for (name, text) in files(".rs") {
        let lines = text.lines().count();
        if lines > 1_000 && !is_generated(&name) {
            found.push(format!("{name}: {lines} lines"));
        }
    }
    report("files too long: name the second idea and move it out", found);
}

#[test]
fn no_file_has_a_generic_name() {
    let mut found = Vec::new();
    for (name, _) in files(".rs") {
        let stem = name.rsplit('/').next().unwrap_or_default().trim_end_matches(".rs");
        if ["manager", "helper", "helpers", "util", "utils", "common", "misc"].contains(&stem) {
            found.push(name);
        }
    }
    report("files whose name says nothing", found);
}

#[test]
fn no_code_has_a_todo_stub_or_an_ignored_test() {
    let mut found = Vec::new();
    for (name, text) in files(".rs") {
        if name == "tests/tidy.rs" {
            continue;
        }
        for (i, line) in text.lines().enumerate() {
            let code = line.trim_start();
            let is_stub =
                !code.starts_with("//") && ["todo!(", "unimplemented!("].iter().any(|w| code.contains(w));
            if is_stub || code.starts_with("#[ignore") {
                found.push(format!("{name}:{}: {code}", i + 1));
            }
        }
    }
    report("stubs and skipped tests", found);
}

#[test]
fn the_readme_begins_with_one_paragraph_and_the_two_commands() {
    let text = std::fs::read_to_string(root().join("README.md")).expect("the file is in the repository root");
    let parts: Vec<&str> = text.split("\n\n").take(3).collect();
    let commands = parts[2].lines().map(|line| line.split('#').next().unwrap_or_default().trim_end());
    assert_eq!(parts[0], "# Corelog");
    assert!(parts[1].starts_with("Corelog is ") && parts[1].lines().count() <= 3, "{}", parts[1]);
    assert_eq!(commands.collect::<Vec<_>>(), ["```sh", "cargo run --release", "tests/run", "```"]);
}

#[test]
fn no_path_of_one_machine_is_written_down() {
    let needles = [["/ro", "ot/"].concat(), ["/wo", "rk/"].concat(), ["../sha", "red"].concat()];
    let mut found = Vec::new();
    let extensions = [".rs", ".toml", ".md", ".py", ".sh", ".mjs", ".go", ".java", "run", ".txt"];
    let at_the_top = ["README.md", "ARCHITECTURE.md", "Cargo.toml", ".ci/run"].map(|name| {
        let text = std::fs::read_to_string(root().join(name)).expect("the file is in the repository root");
        (name.to_string(), text)
    });
    for of_one in extensions.map(files).into_iter().chain([at_the_top.into()]) {
        for (name, text) in of_one {
            for (i, line) in text.lines().enumerate() {
                if needles.iter().any(|n| line.contains(n.as_str())) {
                    found.push(format!("{name}:{}: {}", i + 1, line.chars().take(120).collect::<String>()));
                }
            }
        }
    }
    report("paths of one machine", found);
}

#[test]
fn source_checks_skip_the_test_module_of_a_file() {
    let text = "use a;\n#[cfg(test)]\nmod tests {\n    use std::fs;\n}\n";
    assert_eq!(code_lines(text).map(|(n, _)| n).collect::<Vec<_>>(), [1, 2]);
    assert!(has_word("let x: RefCell<u8>", "RefCell") && !has_word("MyRefCell", "RefCell"));
}
