//! Completion scripts for bash, zsh and fish.
//!
//! All three walk the words before the cursor to find the command, then offer its options after a dash, files
//! after an option that takes a value, and otherwise its subcommands, or files if it has none.

use super::rows;
use crate::cli::help;
use std::collections::BTreeMap;
use std::fmt::Write as _;
use tools::options::{Argument, Opt};

/// The completions after a command. The maps go from a word to its description.
#[derive(Default)]
struct Choices {
    commands: BTreeMap<String, String>,
    options: BTreeMap<String, String>,
    /// The options that take a value.
    valued: Vec<String>,
}

/// Every command, by its words: `corelog storage format`.
#[derive(Default)]
struct Tree(BTreeMap<String, Choices>);

impl Tree {
    fn new() -> Self {
        let mut tree = Self::default();
        tree.add_help("corelog", &help::overview());
        for (name, text) in help::commands() {
            tree.add_help(&format!("corelog {name}"), text);
        }
        for tool in tools::help::all() {
            let path = format!("corelog {}", tool.name);
            tree.add_table(&path, tools::help::summary(tool), tool.options);
            if let tools::Grammar::Nested(commands) = tool.grammar {
                for command in commands {
                    tree.add_table(&format!("{path} {}", command.name), command.help, command.options);
                }
            }
        }
        tree
    }

    /// Adds a command and its parents.
    fn add(&mut self, path: &str, summary: &str) -> &mut Choices {
        if let Some((parent, name)) = path.rsplit_once(' ') {
            self.add(parent, summary)
                .commands
                .entry(name.to_owned())
                .or_insert_with(|| first_sentence(summary));
        }
        let choices = self.0.entry(path.to_owned()).or_default();
        choices.options.entry("--help".to_owned()).or_insert_with(|| "Print the help".to_owned());
        choices
    }

    fn add_table(&mut self, path: &str, summary: &str, options: &[Opt]) {
        let choices = self.add(path, summary);
        for option in options {
            for name in option.names {
                let flag = format!("{}{name}", if name.len() == 1 { "-" } else { "--" });
                choices.add_option(&flag, option.help, option.argument != Argument::None);
            }
        }
    }

    fn add_help(&mut self, path: &str, text: &str) {
        self.add(path, text);
        for paragraph in text.split("\n\n") {
            if paragraph.starts_with("Usage:") {
                let words: Vec<&str> = paragraph.split([' ', '\n', '[']).collect();
                for (at, word) in words.iter().enumerate().filter(|(_, word)| word.starts_with('-')) {
                    let is_valued =
                        words.get(at + 1).is_some_and(|next| next.starts_with(char::is_uppercase));
                    self.add(path, "").add_option(
                        word.trim_end_matches(']'),
                        "",
                        is_valued && !word.ends_with(']'),
                    );
                }
            }
            for (term, description) in rows(paragraph) {
                let words = term.split([' ', ',']).filter(|word| !word.is_empty());
                if term.starts_with('-') {
                    let is_valued = words.clone().any(|word| !word.starts_with('-'));
                    for flag in words.filter(|word| word.starts_with('-')) {
                        self.add(path, "").add_option(flag, &description, is_valued);
                    }
                } else if paragraph.starts_with("Commands:") {
                    let name: Vec<&str> = words.filter(|word| word.starts_with(char::is_lowercase)).collect();
                    self.add(&format!("{path} {}", name.join(" ")), &description);
                }
            }
        }
    }

    /// The paths of all commands, quoted.
    fn paths(&self, separator: &str) -> String {
        self.0.keys().map(|path| quote(path)).collect::<Vec<_>>().join(separator)
    }
}

impl Choices {
    fn add_option(&mut self, flag: &str, description: &str, is_valued: bool) {
        self.options.insert(flag.to_owned(), first_sentence(description));
        if is_valued && !self.valued.iter().any(|known| known == flag) {
            self.valued.push(flag.to_owned());
        }
    }
}

fn first_sentence(text: &str) -> String {
    let line = text.trim_start_matches("Required. ").lines().next().unwrap_or_default();
    line.split(". ").next().unwrap_or_default().trim_end_matches('.').to_owned()
}

/// Quotes for all three shells, which differ only in what a backslash means inside single quotes.
fn quote(text: &str) -> String {
    format!("'{}'", text.replace('\\', "").replace('\'', r"'\''"))
}

/// Each word with its description, quoted.
fn described(words: &BTreeMap<String, String>, separator: char) -> String {
    words.iter().map(|(word, text)| quote(&format!("{word}{separator}{text}"))).collect::<Vec<_>>().join(" ")
}

pub fn bash() -> String {
    let tree = Tree::new();
    let mut cases = String::new();
    let names =
        |words: &BTreeMap<String, String>| quote(&words.keys().cloned().collect::<Vec<_>>().join(" "));
    for (path, choices) in &tree.0 {
        let commands = names(&choices.commands);
        let options = names(&choices.options);
        let valued = choices.valued.join(" ");
        let _ = writeln!(
            cases,
            "    {}) commands={commands} options={options} valued=' {valued} ';;",
            quote(path)
        );
    }
    format!(
        r#"# bash completion for corelog, made by `corelog generate bash`
_corelog() {{
  local command=corelog word commands options valued
  for word in "${{COMP_WORDS[@]:1:COMP_CWORD-1}}"; do
    case "$command $word" in {}) command+=" $word";; esac
  done
  case $command in
{cases}  esac
  COMPREPLY=()
  if [[ $2 == -* ]]; then
    mapfile -t COMPREPLY < <(compgen -W "$options" -- "$2")
  elif [[ $valued != *" $3 "* ]]; then
    mapfile -t COMPREPLY < <(compgen -W "$commands" -- "$2")
  fi
}}
complete -o default -F _corelog corelog
"#,
        tree.paths("|")
    )
}

pub fn zsh() -> String {
    let tree = Tree::new();
    let mut cases = String::new();
    for (path, choices) in &tree.0 {
        let commands = described(&choices.commands, ':');
        let options = described(&choices.options, ':');
        let path = quote(path);
        let valued = choices.valued.join(" ");
        let _ = writeln!(cases, "    {path}) subcommands=({commands}) flags=({options}) valued=({valued});;");
    }
    format!(
        r#"#compdef corelog
# zsh completion for corelog, made by `corelog generate zsh`
_corelog() {{
  local command=corelog word
  local -a subcommands flags valued
  for word in "${{(@)words[2,CURRENT-1]}}"; do
    case "$command $word" in {}) command+=" $word";; esac
  done
  case $command in
{cases}  esac
  if [[ $PREFIX == -* ]]; then
    _describe option flags
  elif (( ${{valued[(Ie)${{words[CURRENT-1]}}]}} || ! $#subcommands )); then
    _files
  else
    _describe command subcommands
  fi
}}
if [[ $funcstack[1] == _corelog ]]; then _corelog "$@"; else compdef _corelog corelog; fi
"#,
        tree.paths("|")
    )
}

pub fn fish() -> String {
    let tree = Tree::new();
    let mut cases = String::new();
    for (path, choices) in &tree.0 {
        let commands = described(&choices.commands, '\t');
        let options = described(&choices.options, '\t');
        let path = quote(path);
        let valued = choices.valued.join(" ");
        let _ = writeln!(
            cases,
            "        case {path}\n            set commands {commands}\n            set options {options}\n            set valued {valued}"
        );
    }
    format!(
        r#"# fish completion for corelog, made by `corelog generate fish`
function __corelog_complete
    set -l words (commandline -opc)
    set -l current (commandline -ct)
    set -l command corelog
    set -l commands
    set -l options
    set -l valued
    for word in $words[2..]
        contains -- "$command $word" {}; and set command "$command $word"
    end
    switch $command
{cases}    end
    if string match -q -- '-*' "$current"
        printf '%s\n' $options
    else if contains -- $words[-1] $valued; or not set -q commands[1]
        __fish_complete_path "$current"
    else
        printf '%s\n' $commands
    end
end
complete -c corelog -f -a '(__corelog_complete)'
"#,
        tree.paths(" ")
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli;

    /// The completions that bash offers for the last word of a line.
    fn complete(line: &str) -> String {
        let words: Vec<String> = line.split(' ').map(quote).collect();
        let [.., previous, current] = &words[..] else { panic!("{line}") };
        let call = format!(
            "COMP_WORDS=({}) COMP_CWORD={}; _corelog corelog {current} {previous}; echo \"${{COMPREPLY[*]}}\"",
            words.join(" "),
            words.len() - 1
        );
        let output = std::process::Command::new("bash").args(["-c", &(bash() + &call)]).output().unwrap();
        assert_eq!(String::from_utf8_lossy(&output.stderr), "");
        String::from_utf8(output.stdout).unwrap().trim().to_owned()
    }

    #[test]
    fn bash_completes_commands_and_options_at_every_depth() {
        for (line, expected) in [
            ("corelog sto", "stop storage"),
            ("corelog help doc", "doctor"),
            ("corelog config ", "check"),
            ("corelog config check f --o", "--override"),
            ("corelog storage format --sta", "--standalone"),
            ("corelog start -d", "-daemon"),
            ("corelog cluster dr", "drain"),
            ("corelog cluster list", "list-endpoints"),
            ("corelog topics --under-r", "--under-replicated-partitions"),
            ("corelog topics --topic un", ""),
            ("corelog topics un", "undelete"),
            ("corelog features --bootstrap-server b:1 upgrade --dry", "--dry-run"),
            ("corelog generate m", "man"),
        ] {
            assert_eq!(complete(line), expected, "{line}");
        }
    }

    #[test]
    fn every_completed_command_exists() {
        for path in Tree::new().0.keys() {
            let words = path.split(' ').skip(1).chain(["--help"]).map(str::to_owned);
            assert!(!matches!(cli::parse("corelog", words), Err(crate::args::Exit::Error(_))), "{path}");
        }
    }
}
