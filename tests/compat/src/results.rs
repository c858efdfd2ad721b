//! The saved results of other people's suites: `results/SUITE.txt` has the newest result of each test.
//!
//! A line is `WORD NAME COMMIT [reason]`, where the commit is that of the tested binary, or `-` if nothing
//! ran. Lines that begin with `#` are comments.
//!
//! Invariants:
//! - every change regenerates the pages under one lock, since parts run side by side;
//! - a pass replaces a failure of the same binary only with the cause from `tests/run --cause`.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::ErrorKind;
use std::path::PathBuf;
use std::process::Command;

use crate::{here, pages};

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Word {
    Pass,
    /// The failure is Corelog's, or not explained yet.
    Fail,
    /// The reason says why the failure is not Corelog's.
    ExpectedFail,
    /// The test needs the broker in its own JVM.
    Inside,
    /// The test cannot run for another reason.
    Skip,
    NotRun,
}

const WORDS: [(Word, &str); 6] = [
    (Word::Pass, "PASS"),
    (Word::Fail, "FAIL"),
    (Word::ExpectedFail, "XFAIL"),
    (Word::Inside, "INSIDE"),
    (Word::Skip, "SKIP"),
    (Word::NotRun, "TODO"),
];

/// In place of the commit, if nothing ran.
pub const NO_COMMIT: &str = "-";
/// Begins the reason of a pass whose binary has also failed the test.
pub const AFTER_FAILURE: &str = "after a failure:";

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Outcome {
    pub word: Word,
    pub commit: String,
    pub reason: String,
}

/// By test name.
pub type Results = BTreeMap<String, Outcome>;

impl Word {
    pub fn parse(text: &str) -> Option<Word> {
        WORDS.iter().find(|(_, spelled)| *spelled == text).map(|(word, _)| *word)
    }

    fn spelled(self) -> &'static str {
        WORDS.iter().find(|(word, _)| *word == self).expect("every word is listed").1
    }
}

impl Outcome {
    /// The reason is folded into one line.
    pub fn new(word: Word, commit: &str, reason: &str) -> Outcome {
        let reason = reason.split_whitespace().collect::<Vec<_>>().join(" ");
        Outcome { word, commit: commit.to_owned(), reason }
    }
}

/// The commit of the tested binary.
pub fn commit() -> Result<String, String> {
    let output = Command::new(it::binary()).arg("--version").output().map_err(|e| e.to_string())?;
    let printed = String::from_utf8_lossy(&output.stdout);
    let (_, commit) = printed.trim().rsplit_once("commit ").ok_or(format!("no commit in {printed:?}"))?;
    Ok(commit.to_owned())
}

pub fn path(suite: &str) -> PathBuf {
    here().join(format!("results/{suite}.txt"))
}

/// A suite without a file has no results.
pub fn saved(suite: &str) -> Result<Results, String> {
    parse(&read(suite)?).map_err(|line| format!("{suite}.txt has a line that is no result: {line}"))
}

/// Replaces the results of these tests.
pub fn record(suite: &str, fresh: impl IntoIterator<Item = (String, Outcome)>) -> Result<(), String> {
    let cause = std::env::var("FAILURE_CAUSE").unwrap_or_default();
    update(suite, |results| fresh.into_iter().for_each(|(name, it)| replace(results, name, it, &cause)))
}

fn replace(results: &mut Results, name: String, mut fresh: Outcome, cause: &str) {
    match results.get(&name).filter(|saved| saved.commit == fresh.commit && fresh.word == Word::Pass) {
        Some(saved) if saved.word == Word::Fail && !cause.is_empty() => {
            fresh = Outcome::new(Word::Pass, &fresh.commit, &format!("{AFTER_FAILURE} {cause}"));
        }
        Some(saved) if saved.word == Word::Fail || saved.reason.starts_with(AFTER_FAILURE) => return,
        _ => {}
    }
    results.insert(name, fresh);
}

/// Records lines of the form `WORD NAME [reason]` for the tested binary.
pub fn record_lines(suite: &str, lines: &str) -> Result<(), String> {
    let commit = commit()?;
    let stamped = lines.lines().map(|line| {
        let [word, name, reason] = fields(line);
        format!("{word} {name} {} {reason}\n", if word == "TODO" { NO_COMMIT } else { &commit })
    });
    record(suite, parse(&stamped.collect::<String>()).map_err(|line| format!("no result: {line}"))?)
}

pub fn update(suite: &str, change: impl FnOnce(&mut Results)) -> Result<(), String> {
    publish(|| {
        let mut results = saved(suite)?;
        change(&mut results);
        let text = list(&read(suite)?, &results);
        fs::write(path(suite), text).map_err(|e| e.to_string())
    })
}

/// Changes result files, and regenerates the pages.
pub fn publish(change: impl FnOnce() -> Result<(), String>) -> Result<(), String> {
    let _lock = lock()?;
    change()?;
    pages::write()
}

/// Keeps other processes from changing results and pages until the file is dropped.
pub fn lock() -> Result<File, String> {
    let folder = File::open(here().join("results")).map_err(|e| e.to_string())?;
    folder.lock().map_err(|e| e.to_string())?;
    Ok(folder)
}

pub fn read(suite: &str) -> Result<String, String> {
    match fs::read_to_string(path(suite)) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(String::new()),
        read => read.map_err(|e| format!("{suite}.txt: {e}")),
    }
}

/// Splits at blanks. The last field is the rest of the line, and missing fields are empty.
pub fn fields<const N: usize>(line: &str) -> [&str; N] {
    let mut fields = line.splitn(N, ' ');
    std::array::from_fn(|_| fields.next().unwrap_or_default())
}

/// Fails with the first line that is no result.
fn parse(text: &str) -> Result<Results, &str> {
    let mut results = Results::new();
    for line in text.lines().filter(|line| !line.trim().is_empty() && !line.starts_with('#')) {
        let [word, name, commit, reason] = fields(line);
        let word = Word::parse(word).ok_or(line)?;
        let has_run = matches!(word, Word::Pass | Word::Fail | Word::ExpectedFail);
        let is_hash = commit.get(..7).is_some_and(|hash| hash.bytes().all(|byte| byte.is_ascii_hexdigit()));
        // A binary that was built outside a checkout prints `unknown`.
        if !(is_hash || commit == "unknown" || (commit == NO_COMMIT && !has_run)) {
            return Err(line);
        }
        results.insert(name.to_owned(), Outcome::new(word, commit, reason));
    }
    Ok(results)
}

/// Keeps the comments of the earlier text.
fn list(earlier: &str, results: &Results) -> String {
    let comments = earlier.lines().filter(|line| line.starts_with('#')).map(str::to_owned);
    let lines = results.iter().map(|(name, Outcome { word, commit, reason })| {
        format!("{} {name} {commit} {reason}", word.spelled())
    });
    comments.chain(lines).map(|line| line.trim_end().to_owned() + "\n").collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn results_are_written_as_they_were_read() {
        let text = "# On three nodes.\nPASS a 0123abcd\nXFAIL b 0123abcd fails on Kafka too\nTODO c -\n";
        assert_eq!(list(text, &parse(text).unwrap()), text);
    }

    #[test]
    fn a_pass_replaces_a_failure_of_the_same_binary_only_with_a_cause() {
        let mut results = parse("FAIL a 0123abcd timed out").unwrap();
        let mut pass = |commit, cause| {
            replace(&mut results, "a".to_owned(), Outcome::new(Word::Pass, commit, ""), cause);
            list("", &results)
        };
        assert_eq!(pass("0123abcd", ""), "FAIL a 0123abcd timed out\n");
        assert_eq!(pass("0123abcd", "its pipe"), "PASS a 0123abcd after a failure: its pipe\n");
        assert_eq!(pass("0123abcd", ""), "PASS a 0123abcd after a failure: its pipe\n");
        assert_eq!(pass("4567abcd", ""), "PASS a 4567abcd\n");
    }

    #[test]
    fn a_result_needs_a_known_word_and_a_commit() {
        for line in ["PASS a", "PASS a -", "FAIL a timed out", "OK a 0123abcd"] {
            assert_eq!(parse(line), Err(line));
        }
    }
}
