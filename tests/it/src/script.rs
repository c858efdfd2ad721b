//! Command scripts with the output that Apache Kafka gives, as data: recorded once from its tools, compared
//! with ours.
//!
//! A script is text: a line `$ WORDS` is a command, what follows up to the next one is its output, each line
//! led by `out: ` or `err: `, and `exit N` when that is not 0. `UUID` stands for a random id, and each `Word`
//! of the caller for its value. Lines that begin with `< ` are the next command's input. Lines that begin
//! with `! ` are run by a shell and print nothing. `#` begins a comment. Where our tool follows a later
//! Kafka, its whole output follows the recorded one, each line led by `ours: `.
//!
//! With `CORELOG_RECORD` set to a command, `check` runs that one in place of the tested one and rewrites the
//! file.

use crate::folder::Folder;
use std::io::Write;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

/// A placeholder in the script, and its value.
pub type Word = (&'static str, String);

/// Runs commands and normalizes their output.
#[derive(Clone, Copy)]
pub struct Runner<'a> {
    /// The prefix of each command line.
    pub program: &'a [&'a str],
    pub folder: &'a Folder,
    pub words: &'a [Word],
    /// Normalizes a line of output. `None` drops it.
    pub plain: fn(&str) -> Option<String>,
}

/// Runs a script and compares; with `CORELOG_RECORD` it records.
pub fn check(file: &Path, runner: &Runner) {
    if let Ok(command) = std::env::var("CORELOG_RECORD") {
        let program: Vec<&str> = command.split(' ').collect();
        return record(file, &Runner { program: &program, ..*runner });
    }
    let difference = compare(file, runner);
    assert!(difference.is_none(), "{}", difference.unwrap_or_default());
}

/// Runs a script and returns the difference from its expected output, if any.
pub fn compare(file: &Path, runner: &Runner) -> Option<String> {
    compare_with_retries(file, runner, Duration::ZERO)
}

/// Like `compare`, but retries a `--describe` or `--list` whose output differs, for up to `timeout`.
pub fn compare_with_retries(file: &Path, runner: &Runner, timeout: Duration) -> Option<String> {
    compare_text(&read(file), runner, timeout)
}

/// Like `compare_with_retries`, but a command's `ours: ` lines replace its recorded output.
pub fn compare_ours(file: &Path, runner: &Runner, timeout: Duration) -> Option<String> {
    compare_text(&with_our_output(&read(file)), runner, timeout)
}

/// Runs a script and rewrites it with the actual output.
pub fn record(file: &Path, runner: &Runner) {
    let actual = perform(&read(file), runner, Duration::ZERO);
    std::fs::write(file, actual).expect("the repository is writable");
}

fn read(file: &Path) -> String {
    std::fs::read_to_string(file).expect("the script is part of the repository")
}

fn compare_text(expected: &str, runner: &Runner, timeout: Duration) -> Option<String> {
    let actual = perform(expected, runner, timeout);
    (actual != expected).then(|| difference(expected, &actual))
}

const OURS: &str = "ours: ";

fn with_our_output(script: &str) -> String {
    let mut lines: Vec<&str> = Vec::new();
    for line in script.split_inclusive('\n') {
        while line.starts_with(OURS) && lines.last().is_some_and(|last| is_output(last)) {
            lines.pop();
        }
        lines.push(line);
    }
    lines.into_iter().map(|line| line.trim_prefix(OURS)).collect()
}

/// Returns the script with its actual output.
fn perform(expected: &str, runner: &Runner, timeout: Duration) -> String {
    let mut input = String::new();
    let mut actual = String::new();
    for line in expected.lines() {
        if let Some(words) = line.strip_prefix("$ ") {
            actual += &format!("{line}\n");
            let input = std::mem::take(&mut input);
            let deadline = Instant::now() + timeout;
            let is_query = words.split(' ').any(|word| matches!(word, "--describe" | "--list"));
            // Nothing is retried after the script's first difference.
            let wanted = expected.strip_prefix(&actual).filter(|_| is_query).map(leading_output);
            let mut output = run(words, &input, runner);
            while wanted.as_ref().is_some_and(|wanted| *wanted != output) && Instant::now() < deadline {
                std::thread::sleep(Duration::from_millis(100));
                output = run(words, &input, runner);
            }
            actual += &output;
        } else if let Some(text) = line.strip_prefix("< ") {
            input += &format!("{text}\n");
            actual += &format!("{line}\n");
        } else if let Some(shell) = line.strip_prefix("! ") {
            let done = Command::new("sh")
                .args(["-c", shell])
                .current_dir(runner.folder.path())
                .status()
                .expect("sh is installed");
            assert!(done.success(), "{shell}");
            actual += &format!("{line}\n");
        } else if line.is_empty() || line.starts_with('#') || line.starts_with(OURS) {
            actual += &format!("{line}\n");
        }
    }
    actual
}

/// Returns the output lines that `script` begins with.
fn leading_output(script: &str) -> String {
    script.split_inclusive('\n').take_while(|line| is_output(line)).collect()
}

fn is_output(line: &str) -> bool {
    ["out:", "err:", "exit "].iter().any(|lead| line.starts_with(lead))
}

fn run(line: &str, input: &str, runner: &Runner) -> String {
    let program = runner.program;
    let mut command = Command::new(program[0]);
    command.args(&program[1..]).current_dir(runner.folder.path());
    command.args(
        line.split(' ')
            .filter(|w| !w.is_empty())
            .map(|w| runner.words.iter().fold(w.to_string(), |w, (word, meaning)| w.replace(word, meaning))),
    );
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().unwrap_or_else(|e| panic!("{}: {e}", program[0]));
    // A command that reads no input may have exited already.
    let _ = child.stdin.take().expect("it is piped").write_all(input.as_bytes());
    let done = child.wait_with_output().expect("a child process");
    let mut text = String::new();
    for (lead, bytes) in [("out: ", &done.stdout), ("err: ", &done.stderr)] {
        let printed = String::from_utf8_lossy(bytes);
        // Skips the option table after a usage error, since its wording differs from Kafka's.
        for line in printed.lines().take_while(|l| !is_head_of_options(l)).filter(|l| !is_java_noise(l)) {
            // Placeholders come first, since a folder name can look like an id.
            let line =
                runner.words.iter().fold(line.to_string(), |l, (word, meaning)| named(&l, meaning, word));
            if let Some(line) = (runner.plain)(&plain(&line)) {
                text += &format!("{lead}{line}\n");
            }
        }
    }
    if let Some(code) = done.status.code().filter(|c| *c != 0) {
        text += &format!("exit {code}\n");
    }
    text.lines().map(|l| format!("{}\n", l.trim_end())).collect()
}

/// Replaces `meaning` with `word`, except where a port is part of a longer number.
pub fn named(line: &str, meaning: &str, word: &str) -> String {
    let mut out = String::new();
    let mut rest = line;
    while let Some(at) = rest.find(meaning) {
        let before = &rest[..at];
        let behind = &rest[at + meaning.len()..];
        let goes_on = |end: Option<char>, next: Option<char>| {
            [end, next].iter().all(|c| c.is_some_and(|c| c.is_ascii_digit()))
        };
        let is_part = goes_on(before.chars().next_back(), meaning.chars().next())
            || goes_on(meaning.chars().next_back(), behind.chars().next());
        out += before;
        out += if is_part { meaning } else { word };
        rest = behind;
    }
    out + rest
}

fn is_head_of_options(line: &str) -> bool {
    line.starts_with("Option ") && line.trim_end().ends_with(" Description")
}

fn is_java_noise(line: &str) -> bool {
    line.starts_with("\tat ") || line.starts_with("\t... ") || line.starts_with("java.lang.")
}

/// Strips the prefix of a Java stack trace and replaces every random id.
fn plain(line: &str) -> String {
    let line = match line.strip_prefix("Exception in thread \"main\" ") {
        Some(rest) => rest.split_once(": ").map_or(rest, |(_, message)| message),
        None => line,
    };
    let is_id_char = |c: char| c.is_ascii_alphanumeric() || c == '-' || c == '_';
    let mut out = String::new();
    let mut word = String::new();
    for c in line.chars().chain(['\n']) {
        if is_id_char(c) {
            word.push(c);
            continue;
        }
        // Leading underscores mark an internal topic. An id can have them elsewhere.
        let is_id = word.len() == 22 && word != "MkU3OEVBNTcwNTJENDM2Qk" && !word.starts_with("__");
        out += if is_id { "UUID" } else { &word };
        word.clear();
        out.push(c);
    }
    out.truncate(out.len() - 1);
    out
}

/// Shows the first differing lines with context.
pub fn difference(expected: &str, actual: &str) -> String {
    let want: Vec<&str> = expected.lines().collect();
    let have: Vec<&str> = actual.lines().collect();
    let at = want.iter().zip(&have).take_while(|(a, b)| a == b).count();
    let show = |lines: &[&str]| {
        lines.iter().skip(at.saturating_sub(3)).take(12).map(|l| format!("  {l}\n")).collect::<String>()
    };
    format!("differs at line {}\nexpected:\n{}\nactual:\n{}", at + 1, show(&want), show(&have))
}
