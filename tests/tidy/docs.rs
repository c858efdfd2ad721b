//! The docs describe today's product: their links resolve, every page that the product names exists, and no
//! page or file name keeps a diary.

use super::{TOP, files, report, root, under, walk};
use std::path::Path;

/// Phrases that tell of a past run.
const DIARY: [&str; 7] =
    ["we have seen", "was run again", "were run again", "second try", "last run", "earlier run", "so far we"];
const MONTHS: &str = "January February March April May June July August September October November December";
/// These name a page by its file name alone, as the `manual` field of a problem does.
const NAMING_BY_FILE: [&str; 3] = ["src/admin", "tools/console", "tools/kafka-client/src"];
/// The file names of their pages need not be unique, so nothing names them without their folder.
const NAMED_BY_PATH: [&str; 2] = ["docs/internals", "docs/reference"];

#[test]
fn every_relative_link_resolves() {
    let mut found = Vec::new();
    for (name, text) in pages() {
        let page = root().join(&name);
        for (number, line) in prose(&text) {
            for link in links(&line).filter(|link| !link.contains("://") && !link.starts_with("mailto:")) {
                let (path, anchor) = link.split_once('#').unwrap_or((link, ""));
                let target = if path.is_empty() { page.clone() } else { page.with_file_name("").join(path) };
                if !resolves(&target, anchor) {
                    found.push(format!("{name}:{number}: {link}"));
                }
            }
        }
    }
    report("links that do not resolve", found);
}

#[test]
fn every_path_of_a_document_exists() {
    let mut found = Vec::new();
    for (name, text) in sources().into_iter().chain(pages()) {
        for mention in mentions(&text).map(|it| it.trim_start_matches(['.', '/'])) {
            let (path, anchor) = mention.split_once('#').unwrap_or((mention, ""));
            if path.starts_with("docs/") && !resolves(&root().join(path), anchor) {
                found.push(format!("{name}: {mention}"));
            }
        }
    }
    report("documents that do not exist", found);
}

#[test]
fn every_page_that_the_product_names_by_file_exists_once() {
    let pages = files(".md").into_iter().map(|(path, _)| path);
    let pages: Vec<_> = pages.filter(|it| under(it, &["docs"]) && !under(it, &NAMED_BY_PATH)).collect();
    let mut found = Vec::new();
    let mut mentions_count = 0;
    for (name, text) in sources().into_iter().filter(|(name, _)| under(name, &NAMING_BY_FILE)) {
        for mention in mentions(&text).filter(|it| !it.contains('/') && !it.starts_with(char::is_uppercase)) {
            let (file, anchor) = mention.split_once('#').unwrap_or((mention, ""));
            let paths: Vec<_> = pages.iter().filter(|path| Path::new(path).ends_with(file)).collect();
            if !matches!(paths[..], [path] if resolves(&root().join(path), anchor)) {
                found.push(format!("{name}: {mention}"));
            }
            mentions_count += 1;
        }
    }
    assert!(mentions_count > 50, "{mentions_count}");
    report("names that lead to no page or heading, or to several pages", found);
}

#[test]
fn documents_are_found_in_messages_and_in_code() {
    let text = "See docs/a/b.md. f(\"c-d.md#e\", `../g.md`); x.md5; *.md";
    assert_eq!(mentions(text).collect::<Vec<_>>(), ["docs/a/b.md", "c-d.md#e", "../g.md"]);
}

#[test]
fn no_file_has_a_date_in_its_name() {
    let mut names: Vec<String> = pages().into_iter().map(|(name, _)| name).collect();
    TOP.iter().for_each(|top| walk(&root().join(top), &mut names));
    names.retain(|name| has_date(name));
    report("dated files", names);
}

#[test]
fn docs_contain_no_dates_or_reports_of_past_runs() {
    let mut found = Vec::new();
    for (name, text) in pages() {
        let mut releases_count = 0;
        for (number, line) in prose(&text) {
            releases_count += usize::from(line.starts_with("## ") && line.contains('.'));
            let is_dated = has_date(&line) && !(name == "CHANGELOG.md" && is_release(&line, releases_count));
            if is_dated || DIARY.iter().any(|phrase| line.to_lowercase().contains(phrase)) {
                found.push(format!("{name}:{number}: {}", line.chars().take(120).collect::<String>()));
            }
        }
    }
    report("lines of a diary", found);
}

#[test]
fn dates_and_links_are_found_in_prose_only() {
    assert!(has_date("full-2031-02-03.md") && has_date("measured on 3 March 2031"));
    assert!(!has_date("ports 2000-20-30000") && !has_date("May be empty"));
    let lines: Vec<_> = prose("[a](b.md) `[c](d)`\n```\n[e](f)\n```\n[`g`](h#i)").collect();
    assert_eq!(lines.iter().flat_map(|(_, line)| links(line)).collect::<Vec<_>>(), ["b.md", "h#i"]);
}

#[test]
fn only_the_newest_release_may_lack_its_commit() {
    let line = "2031-02-03. Storage format 9 adds nothing.";
    assert!(is_release(line, 1) && !is_release(line, 2) && !is_release("2031-02-03. Measured.", 1));
}

/// Whether the line dates a release. Only the newest may lack its commit, which cannot name itself.
fn is_release(line: &str, releases_count: usize) -> bool {
    let is_newest = releases_count == 1 && line.contains(". Storage format ");
    line.starts_with("20") && (is_newest || line.contains(", commit "))
}

fn pages() -> Vec<(String, String)> {
    let top = std::fs::read_dir(root()).expect("the repository exists").flatten();
    let top = top.filter_map(|entry| {
        let name = entry.file_name().into_string().ok().filter(|name| name.ends_with(".md"))?;
        Some((name, std::fs::read_to_string(entry.path()).ok()?))
    });
    top.chain(files(".md")).collect()
}

/// Every text file but the pages, the recorded results and this file.
fn sources() -> Vec<(String, String)> {
    let mut names = vec!["Cargo.toml".to_owned()];
    TOP.iter().chain(&[".ci", ".github"]).for_each(|top| walk(&root().join(top), &mut names));
    names.retain(|it| !it.ends_with(".md") && !under(it, &["tests/results"]) && it != "tests/tidy/docs.rs");
    let read = |name: String| Some((std::fs::read_to_string(root().join(&name)).ok()?, name));
    names.into_iter().filter_map(read).map(|(text, name)| (name, text)).collect()
}

/// The names and paths of Markdown files in any text, each with its anchor.
fn mentions(text: &str) -> impl Iterator<Item = &str> {
    let lines = text.lines().filter(|line| line.contains(".md"));
    let words =
        lines.flat_map(|line| line.split(|c: char| !c.is_ascii_alphanumeric() && !"-_./#".contains(c)));
    let words = words.map(|word| word.trim_end_matches('.'));
    words.filter(|word| *word != ".md" && (word.ends_with(".md") || word.contains(".md#")))
}

fn resolves(path: &Path, anchor: &str) -> bool {
    path.exists() && (anchor.is_empty() || has_heading(path, anchor))
}

/// The lines outside code blocks, with their numbers and without their inline code.
fn prose(text: &str) -> impl Iterator<Item = (usize, String)> {
    let mut is_fenced = false;
    (1..).zip(text.lines()).filter_map(move |(number, line)| {
        is_fenced ^= line.trim_start().starts_with("```");
        (!is_fenced && !line.starts_with("    ")).then(|| (number, line.split('`').step_by(2).collect()))
    })
}

fn links(line: &str) -> impl Iterator<Item = &str> {
    line.split("](").skip(1).filter_map(|rest| Some(rest.split_once(')')?.0))
}

/// Anchors are spelled as on GitHub.
fn has_heading(page: &Path, anchor: &str) -> bool {
    let text = std::fs::read_to_string(page).unwrap_or_default();
    text.lines().filter(|line| line.starts_with('#')).any(|line| {
        let title = line.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
        title.chars().filter(|c| c.is_alphanumeric() || matches!(c, '-' | '_')).eq(anchor.chars())
    })
}

fn has_date(text: &str) -> bool {
    let shape: String = text.chars().map(|c| if c.is_ascii_digit() { '0' } else { c }).collect();
    let is_iso = shape
        .match_indices("0000-00-00")
        .any(|(at, date)| text[at..].starts_with("20") && !shape[at + date.len()..].starts_with('0'));
    is_iso || MONTHS.split(' ').any(|month| shape.contains(&format!("0 {month} 0000")))
}
