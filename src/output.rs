//! Writes a command's output to standard output and standard error.
//!
//! Invariant: a write error never panics. It fails the command, so that a script does not continue with
//! partial output.

use std::io::{ErrorKind, Write};

/// Writes to standard output. Returns the exit code: `code`, or 1 after a write error.
#[must_use]
pub fn print(text: &str, code: u8) -> u8 {
    let mut out = std::io::stdout().lock();
    match out.write_all(text.as_bytes()).and_then(|()| out.flush()) {
        Ok(()) => code,
        // The reader has closed the pipe, as `| head` does.
        Err(e) if e.kind() == ErrorKind::BrokenPipe => 1,
        Err(e) => {
            print_error(&format!("corelog: standard output: {e}"));
            1
        }
    }
}

/// Writes a line to standard error, and ignores write errors.
pub fn print_error(text: &str) {
    let _ = std::io::stderr().write_all(format!("{text}\n").as_bytes());
}

/// Writes to standard output on a thread of its own, so that a reader that does not read cannot block the
/// caller.
pub fn print_in_background(text: String) {
    let print = move || drop(std::io::stdout().write_all(text.as_bytes()));
    let _ = std::thread::Builder::new().name("greeting".into()).spawn(print);
}

/// Quotes a word for a command that the user may paste into a shell.
pub fn shell_word(word: &str) -> String {
    let is_plain =
        !word.is_empty() && word.chars().all(|c| c.is_ascii_alphanumeric() || "_-+=.,:/@%".contains(c));
    if is_plain { word.to_owned() } else { format!("'{}'", word.replace('\'', r"'\''")) }
}

/// This program as the user called it, which also works where `corelog` is not on the `PATH`.
pub fn program() -> String {
    shell_word(&std::env::args_os().next().unwrap_or_else(|| "corelog".into()).to_string_lossy())
}

/// Escapes control and invisible characters, so that a user's text cannot act on the terminal or hide a
/// mistake.
pub fn visible(text: &str) -> String {
    let escape =
        |c: char| if matches!(c, '"' | '\'' | '\\') { c.to_string() } else { c.escape_debug().to_string() };
    text.chars().map(escape).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shell_reads_a_quoted_word_back_unchanged() {
        for word in ["plain/path.properties", "my node", "it's", "$HOME `id` \"*\";", "~", "", "a\nb"] {
            let script = format!("printf '[%s]' {}", shell_word(word));
            let printed = std::process::Command::new("sh").args(["-c", &script]).output().unwrap();
            assert_eq!(String::from_utf8(printed.stdout).unwrap(), format!("[{word}]"));
        }
    }
}
