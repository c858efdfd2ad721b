//! The broker's `partitions/` has floors, its background tasks do not know each other, and `Partitions` stays
//! a router.

use super::floors::{floor_of, imports, module_of, sources};
use super::{code_lines, has_word, is_test_module, report};

/// From the top down. `Partitions` itself is on the first floor.
const FLOORS: &[&str] = &[
    "partitions",
    "partitions::lifecycle",
    "partitions::tasks",
    "partitions::checkpoints",
    "partitions::data_path",
    "partitions::table",
    "partitions::partition",
    "partitions::config partitions::cx",
];
/// The files of the first floor.
const ROUTER: [&str; 5] = [
    "partitions/mod.rs",
    "partitions/events.rs",
    "partitions/refresh.rs",
    "partitions/replication.rs",
    "partitions/report.rs",
];

/// The task that a module belongs to. `rounds` is none: it runs the tasks.
fn task_of(module: &str) -> Option<&str> {
    module.strip_prefix("partitions::tasks::")?.split("::").next().filter(|name| *name != "rounds")
}

fn violations(path: &str, text: &str) -> Vec<String> {
    let mut found = Vec::new();
    let extends = |code: &str| code.starts_with("impl") && has_word(code, "Partitions");
    if !ROUTER.contains(&path) && code_lines(text).any(|(_, code)| extends(code)) {
        found.push(format!("{path}: only the router's files extend `Partitions`"));
    }
    let module = module_of(path);
    let Some((level, own)) = floor_of(FLOORS, &module) else { return found };
    if level == 0 && !ROUTER.contains(&path) {
        found.push(format!("{path}: it is on no floor"));
    }
    for (line, target) in imports(path, text) {
        let Some((other, name)) = floor_of(FLOORS, &target) else { continue };
        if other < level {
            found.push(format!("{path}:{line}: `{own}` must not import `{target}`; raise a `Notice`"));
        } else if name == own && task_of(&module).is_some_and(|task| task_of(&target) != Some(task)) {
            found.push(format!("{path}:{line}: a task must not import `{target}`; raise a `Notice`"));
        }
    }
    found
}

#[test]
fn partitions_has_floors_and_tasks_that_do_not_know_each_other() {
    let sources = sources("shards/broker/src/");
    assert!(ROUTER.iter().all(|file| sources.iter().any(|(path, _)| path == file)), "a file has moved");
    let product = sources.iter().filter(|(path, _)| !is_test_module(path));
    report("the floors of `partitions/`", product.flat_map(|(path, text)| violations(path, text)).collect());
}

#[test]
fn each_rule_of_partitions_finds_its_violation() {
    for (path, text, count) in [
        ("partitions/tasks/idle.rs", "use crate::partitions::table::Table;\nuse crate::node::Node;", 0),
        ("partitions/tasks/idle.rs", "pub(in crate::partitions) fn visit() {}", 0),
        ("partitions/tasks/idle.rs", "fn visit(partitions: &mut crate::partitions::Partitions) {}", 1),
        ("partitions/tasks/idle.rs", "use super::{Tasks, cleaner::Cleaner, rounds::Schedule};", 3),
        ("partitions/tasks/cleaner/jobs.rs", "use super::Cleaner;", 0),
        ("partitions/tasks/rounds.rs", "use super::{Tasks, retention};", 0),
        ("partitions/table/mod.rs", "use super::data_path::file_work;", 1),
        ("partitions/partition.rs", "use super::lifecycle::roles;", 1),
        ("partitions/attic.rs", "", 1),
        ("replicas/mod.rs", "impl Partitions {}", 1),
    ] {
        assert_eq!(violations(path, text).len(), count, "{path}: {text}");
    }
}
