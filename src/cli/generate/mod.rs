//! `corelog generate`: man pages and shell completions, generated from the help texts and the tools' option
//! tables.
//!
//! Invariant: no command or option is listed here, so the output cannot drift from the help.

mod completions;
mod man;

use crate::args::{self, Exit};
use crate::output;
use std::path::Path;

pub const HELP: &str = "\
Print a shell completion script, or write the man pages

Usage: corelog generate COMMAND

Commands:
  bash     Print the completion script for bash
  zsh      Print the completion script for zsh
  fish     Print the completion script for fish
  man DIR  Write corelog.1 and a page for each command into DIR

Example:
  source <(corelog generate bash)
";

#[derive(Debug, PartialEq)]
pub enum Output {
    Bash,
    Zsh,
    Fish,
    Man(String),
}

pub fn parse(words: &[String]) -> Result<Output, Exit> {
    args::check_help(HELP, words)?;
    Ok(match words.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        ["bash"] => Output::Bash,
        ["zsh"] => Output::Zsh,
        ["fish"] => Output::Fish,
        ["man", dir] if !dir.is_empty() && !dir.starts_with('-') => Output::Man(dir.to_owned()),
        ["man"] => return Err(args::usage_error(HELP, "DIR is missing").into()),
        [] => return Err(args::usage_error(HELP, "COMMAND is missing: bash, zsh, fish or man").into()),
        [.., last] => return Err(args::unexpected(HELP, last).into()),
    })
}

/// Returns the exit code.
pub fn run(output: &Output) -> u8 {
    let text = match output {
        Output::Bash => completions::bash(),
        Output::Zsh => completions::zsh(),
        Output::Fish => completions::fish(),
        Output::Man(dir) => {
            let write = |(name, page)| std::fs::write(Path::new(dir).join::<String>(name), page);
            let written =
                std::fs::create_dir_all(dir).and_then(|()| man::pages().into_iter().try_for_each(write));
            if let Err(error) = &written {
                output::print_error(&format!("corelog: {}: {error}", output::visible(dir)));
            }
            return u8::from(written.is_err());
        }
    };
    output::print(&text, 0)
}

/// The indented rows of a paragraph of help: each a term and its description, which may continue on deeper
/// lines.
fn rows(paragraph: &str) -> Vec<(&str, String)> {
    let mut rows: Vec<(&str, String)> = Vec::new();
    for line in paragraph.lines().filter_map(|line| line.strip_prefix("  ")) {
        match rows.last_mut() {
            Some((_, description)) if line.starts_with(' ') => {
                *description = format!("{description}\n{}", line.trim()).trim_start().to_owned();
            }
            _ => {
                // In `corelog --help` only one space follows the longest command names, so the first
                // capitalized word marks the start of the description.
                let capital = line.match_indices(' ').map(|(at, _)| at).find(|at| {
                    let mut next = line[at + 1..].chars();
                    next.next().is_some_and(char::is_uppercase) && next.next().is_some_and(char::is_lowercase)
                });
                let (term, description) = line.split_at(line.find("  ").or(capital).unwrap_or(line.len()));
                rows.push((term, description.trim().to_owned()));
            }
        }
    }
    rows
}
