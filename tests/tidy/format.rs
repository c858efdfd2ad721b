//! Every claim in `storage/FORMAT.md` names a test that exists.

use super::{files, report, root};
use std::collections::BTreeSet;

const PAGE: &str = "storage/FORMAT.md";

/// The words between backticks.
fn quoted(line: &str) -> impl Iterator<Item = &str> {
    line.split('`').skip(1).step_by(2)
}

/// On that page, only test names have this shape.
fn is_test(word: &str) -> bool {
    word.matches('_').count() >= 2
        && !word.starts_with('_')
        && word.bytes().all(|b| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'_')
}

fn tests() -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    for (_, text) in files(".rs") {
        let mut lines = text.lines().map(str::trim);
        while let Some(line) = lines.next() {
            if line == "#[test]"
                && let Some(name) = lines.find_map(|line| line.strip_prefix("fn "))
            {
                names.extend(name.split('(').next().map(str::to_owned));
            }
        }
    }
    names
}

#[test]
fn every_claim_in_the_storage_format_document_cites_an_existing_test() {
    let text = std::fs::read_to_string(root().join(PAGE)).expect("the page is there");
    let tests = tests();
    let mut found = Vec::new();
    // A `Shown by` line names the tests for all claims up to the next heading.
    let mut is_covered = false;
    for (i, line) in text.lines().enumerate() {
        let at = |what: &str| format!("{PAGE}:{}: {what}", i + 1);
        found.extend(quoted(line).filter(|word| is_test(word) && !tests.contains(*word)).map(&at));
        if line.starts_with('#') {
            is_covered = false;
        }
        is_covered |= line.starts_with("Shown by ");
        // The row above the dashes says what the columns are.
        let names_columns = text.lines().nth(i + 1).is_some_and(|next| next.starts_with("|---"));
        let is_claim = line.starts_with("| ") && !names_columns
            || line.starts_with("- ")
            || line.split_once(". ").is_some_and(|(number, _)| number.parse::<u8>().is_ok());
        if is_claim && !is_covered && !quoted(line).any(is_test) {
            found.push(at("names no test"));
        }
    }
    report("what is said of the disk without a test", found);
}
