//! Generates `web/types/` from the types that the routes reach, with one file for each module.
//! `UPDATE_EXPECT=1 cargo test -p console --lib api` rewrites the files.

use super::{balancer, lists, nodes, overview, routes, session};
use crate::call::Method;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use ts_rs::{Config, TS, TypeVisitor};

const FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/web/types");
/// The page's own types, which are no part of the API.
const HAND_WRITTEN: &str = "view";

pub struct Types {
    config: Config,
    /// The Rust types that were visited, with their parameters.
    visited: BTreeSet<&'static str>,
    /// The module of each declared type.
    modules: BTreeMap<String, &'static str>,
    /// By module, and then by name.
    declarations: BTreeMap<&'static str, BTreeMap<String, String>>,
    reads: String,
    changes: String,
}

impl TypeVisitor for Types {
    fn visit<T: TS + 'static + ?Sized>(&mut self) {
        let path = std::any::type_name::<T>();
        if !self.visited.insert(path) {
            return;
        }
        if let Some(rest) = path.strip_prefix("console::").filter(|_| T::output_path().is_some()) {
            // The codes of errors are defined outside `api`.
            let module = rest.strip_prefix("api::").map_or("session", |it| it.split("::").next().unwrap());
            let name = T::ident(&self.config);
            let other = self.modules.insert(name.clone(), module).filter(|other| *other != module);
            assert_eq!(other, None, "{module} also has a type {name}");
            let text = format!("{}export {}", T::docs().unwrap_or_default(), T::decl(&self.config));
            self.declarations.entry(module).or_default().insert(name, text);
        }
        T::visit_dependencies(self);
        T::visit_generics(self);
    }
}

impl Types {
    fn new() -> Self {
        let mut types = Self {
            config: Config::new().with_large_int("number"),
            visited: BTreeSet::new(),
            modules: BTreeMap::new(),
            declarations: BTreeMap::new(),
            reads: String::new(),
            changes: String::new(),
        };
        routes::declare(&mut types);
        // No route names these, or they are only flattened into others.
        types.visit::<session::ErrorResponse>();
        types.visit::<nodes::Nodes<lists::Empty>>();
        types.visit::<overview::NodeSoftware>();
        types.visit::<balancer::BalancerMove>();
        let tables = [("Reads", &types.reads), ("Changes", &types.changes)]
            .map(|(name, rows)| (name.to_owned(), format!("export type {name} = {{ {rows} }};")));
        types.declarations.insert("routes", tables.into());
        types
    }

    pub fn add_route<Request: TS + 'static, Response: TS + 'static>(&mut self, method: Method, path: &str) {
        self.visit::<Request>();
        self.visit::<Response>();
        let table = if method == Method::Get { &mut self.reads } else { &mut self.changes };
        let _ =
            write!(table, "{path:?}: [{}, {}], ", Request::name(&self.config), Response::name(&self.config));
    }

    fn file(&self, module: &str) -> String {
        let body: String =
            self.declarations[module].values().map(|it| format!("\n{}\n", lay_out(it))).collect();
        let code = body.lines().filter(|line| !line.trim_start().starts_with("/**"));
        let mut imports: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
        for word in code.flat_map(|line| line.split(|c: char| !c.is_alphanumeric() && c != '"')) {
            if let Some(other) = self.modules.get(word).filter(|other| **other != module) {
                imports.entry(other).or_default().insert(word);
            }
        }
        let mut text = format!("// Generated from src/api/{module}.rs by src/api/tests.rs. Do not edit.\n");
        for (other, names) in imports {
            let _ = writeln!(
                text,
                "import type {{ {} }} from \"./{other}.js\";",
                Vec::from_iter(names).join(", ")
            );
        }
        text + &body
    }
}

/// Gives each field and each comment a line of its own.
fn lay_out(declaration: &str) -> String {
    let mut lines = vec![String::new()];
    let mut open = Vec::new();
    let mut rest = declaration;
    while let Some(c) = rest.chars().next() {
        let indent = "  ".repeat(open.iter().filter(|it| **it == '{').count() - usize::from(c == '}'));
        if c == '}' && !lines[lines.len() - 1].is_empty() {
            lines.push(String::new());
        }
        let line = lines.last_mut().unwrap();
        let is_padding = line.is_empty() && c.is_whitespace();
        if line.is_empty() && !is_padding {
            *line = indent;
        }
        if let Some((comment, after)) = rest.strip_prefix("/**").and_then(|it| it.split_once("*/")) {
            let words = Vec::from_iter(comment.split_whitespace().filter(|word| *word != "*"));
            let _ = write!(line, "/** {} */", words.join(" "));
            lines.push(String::new());
            rest = after;
            continue;
        }
        if !is_padding {
            line.push(if c == '\n' { ' ' } else { c });
        }
        match c {
            '{' | '[' | '<' => open.push(c),
            '}' | ']' | '>' => drop(open.pop()),
            _ => {}
        }
        if matches!(c, '{' | ',') && open.last() == Some(&'{') {
            lines.push(String::new());
        }
        rest = &rest[c.len_utf8()..];
    }
    Vec::from_iter(lines.iter().map(|line| line.trim_end())).join("\n")
}

#[test]
fn the_types_of_the_page_are_those_of_the_api() {
    let types = Types::new();
    for module in types.declarations.keys() {
        expect_test::expect_file![format!("{FOLDER}/{module}.d.ts")].assert_eq(&types.file(module));
    }
    for entry in std::fs::read_dir(FOLDER).unwrap() {
        let name = entry.unwrap().file_name().into_string().unwrap();
        let module = name.trim_end_matches(".d.ts");
        assert!(module == HAND_WRITTEN || types.declarations.contains_key(module), "{name} is left over");
    }
}
