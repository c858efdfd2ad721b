//! The help of every tool, rendered from its option table for the terminal and for the manual.
//!
//! Invariant: no sentence is shared with the help of Kafka's tools. Option names and exit codes are Kafka's.

use crate::cli::options::{Argument, Command, Opt, Options};
use crate::commands::{maintenance, undelete};
use crate::{Grammar, TOOLS, Tool};
use std::fmt::Write as _;

const WIDTH: usize = 100;
/// The column in which descriptions of options and commands start.
const INDENT: usize = 36;

/// Kafka's tools, then the commands that only Corelog has.
pub fn all() -> impl Iterator<Item = &'static Tool> {
    TOOLS.iter().chain(maintenance::TOOLS).copied().chain([&undelete::TOOL])
}

/// The first line of the tool's description.
#[must_use]
pub fn summary(tool: &Tool) -> &'static str {
    tool.description.lines().next().unwrap_or_default()
}

/// The whole help: description, usage, options, every command with its options, and examples.
#[must_use]
pub fn text(tool: &Tool) -> String {
    let mut out: String = tool.description.lines().map(|paragraph| wrap(paragraph, 0) + "\n").collect();
    let _ = writeln!(out, "Usage: {}", synopsis(tool, None));
    out += &option_rows("Options", tool.options);
    for command in commands(tool) {
        let _ = write!(out, "\n{}: {}\n", command.name, command.help);
        out.extend(command.options.iter().map(|opt| row(&title(opt), &description(opt))));
    }
    out += "\nExamples:\n";
    out.extend(tool.examples.iter().map(|args| format!("  corelog {} {args}\n", tool.name)));
    out
}

/// The help of one command of a tool.
pub(crate) fn command_text(tool: &Tool, command: &Command) -> String {
    let own = option_rows("Options", command.options);
    let outer = option_rows("Before the command", tool.options);
    format!("{}\n\nUsage: {}\n{own}{outer}", command.help, synopsis(tool, Some(command)))
}

/// The tool's section of the command reference.
#[must_use]
pub fn markdown(tool: &Tool) -> String {
    let mut out = format!("## corelog {}\n\n{}\n", tool.name, tool.description.replace('\n', " "));
    if !tool.is_own() {
        let _ = writeln!(out, "It takes the options of `{}`.", tool.script);
    }
    out += "\n```text\n";
    out.extend(tool.examples.iter().map(|args| format!("corelog {} {args}\n", tool.name)));
    out += "```\n";
    out += &option_table(tool.options);
    for command in commands(tool) {
        let _ = write!(out, "\n### {} {}\n\n{}\n", tool.name, command.name, command.help);
        out += &option_table(command.options);
    }
    out
}

/// The line that a tool prints above its options when it is run without arguments.
pub(crate) fn headline(options: &Options) -> String {
    format!("corelog {}: {}", options.tool().name, summary(options.tool()))
}

/// The hint that Corelog's own commands print below a usage error.
pub(crate) fn pointer(tool: &Tool) -> String {
    format!("Usage: {}\nRun `corelog {} --help` for the options.\n", synopsis(tool, None), tool.name)
}

fn commands(tool: &Tool) -> &'static [Command] {
    match tool.grammar {
        Grammar::Flat => &[],
        Grammar::Nested(commands) => commands,
    }
}

fn synopsis(tool: &Tool, command: Option<&Command>) -> String {
    let words = |options: &[Opt]| {
        let required = options.iter().filter(|opt| opt.is_required || opt.help.starts_with(REQUIRED));
        let required: String =
            required.map(|opt| format!(" {}{}", opt.flags()[0], placeholder(opt))).collect();
        if options.is_empty() { required } else { required + " [OPTIONS]" }
    };
    let rest = match command {
        Some(command) => format!(" {}{}", command.name, words(command.options)),
        None if commands(tool).is_empty() => String::new(),
        None => " COMMAND [OPTIONS]".to_owned(),
    };
    format!("corelog {}{}{rest}", tool.name, words(tool.options))
}

/// Starts the description of an option that the tool checks for itself, to fail with Kafka's message.
const REQUIRED: &str = "Required.";

fn placeholder(opt: &Opt) -> String {
    let name = |what: &str| if what.is_empty() { opt.names[0].to_owned() } else { what.to_lowercase() };
    match opt.argument {
        Argument::None => String::new(),
        Argument::Required(_, what) => format!(" <{}>", name(what)),
        Argument::Optional(_, what) => format!(" [{}]", name(what)),
        Argument::Several(what) => format!(" <{}>...", name(what)),
    }
}

fn title(opt: &Opt) -> String {
    opt.flags().join(", ") + &placeholder(opt)
}

fn description(opt: &Opt) -> String {
    let needs_prefix = opt.is_required && !opt.help.starts_with(REQUIRED);
    let required = if needs_prefix { format!("{REQUIRED} ") } else { String::new() };
    let default = opt.default.filter(|value| !value.is_empty()).map(|value| format!(" Default: {value}"));
    format!("{required}{}{}", opt.help, default.unwrap_or_default())
}

fn option_rows(heading: &str, options: &[Opt]) -> String {
    let rows: String = options.iter().map(|opt| row(&title(opt), &description(opt))).collect();
    if rows.is_empty() { rows } else { format!("\n{heading}:\n{rows}") }
}

fn option_table(options: &[Opt]) -> String {
    let cell = |opt: &Opt| {
        let text = description(opt);
        // JSON goes in code spans. Elsewhere Markdown would take these characters for emphasis.
        let line = |line: &str| match line.starts_with('{') {
            true => format!("`{line}`"),
            false => line.replace('*', "\\*").replace("__", "\\_\\_"),
        };
        text.lines().map(line).collect::<Vec<_>>().join(" ")
    };
    let rows: String = options.iter().map(|opt| format!("| `{}` | {} |\n", title(opt), cell(opt))).collect();
    if rows.is_empty() { rows } else { format!("\n| Option | Description |\n|---|---|\n{rows}") }
}

fn row(title: &str, help: &str) -> String {
    let title = format!("  {title}  ");
    let help = wrap(help, INDENT);
    if title.len() > INDENT {
        return format!("{}\n{help}", title.trim_end());
    }
    format!("{title:INDENT$}{}", help.trim_start())
}

/// Indented lines of at most `WIDTH`, unless one word is longer. Line breaks in the text are kept.
fn wrap(text: &str, indent: usize) -> String {
    let mut lines: Vec<String> = Vec::new();
    for paragraph in text.lines() {
        for (index, word) in paragraph.split(' ').enumerate() {
            match lines.last_mut().filter(|line| index > 0 && indent + line.len() + word.len() < WIDTH) {
                Some(line) => *line += &format!(" {word}"),
                None => lines.push(word.to_owned()),
            }
        }
    }
    lines.iter().map(|line| format!("{:indent$}{line}\n", "")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::run_line;
    use sha2::{Digest, Sha256};

    /// Splits and normalises as `tests/compat/help_sentences.py` does.
    fn shared_sentences(text: &str) -> Vec<String> {
        let kafkas = include_str!("help/kafka-sentences.txt");
        let kafkas: Vec<&str> = kafkas.lines().filter(|line| !line.starts_with('#')).collect();
        let words = regex::Regex::new("[a-z0-9]+").unwrap();
        let text = text.to_lowercase();
        let ends = regex::Regex::new("[.:;!?](?: |$)|\n").unwrap();
        let sentences =
            ends.split(&text).map(|s| words.find_iter(s).map(|w| w.as_str()).collect::<Vec<_>>().join(" "));
        let is_kafkas = |sentence: &String| {
            let hash: String =
                Sha256::digest(sentence)[..5].iter().map(|byte| format!("{byte:02x}")).collect();
            kafkas.iter().any(|line| line.contains(&hash))
        };
        sentences.filter(is_kafkas).collect()
    }

    #[test]
    fn no_help_text_shares_a_sentence_with_kafkas() {
        assert_eq!(shared_sentences("Ours. The topic to CONSUME from.").len(), 1);
        let mut texts = String::new();
        for tool in all() {
            let options = commands(tool).iter().flat_map(|command| command.options).chain(tool.options);
            let helps = commands(tool).iter().map(|command| command.help).chain([tool.description]);
            let helps = helps.chain(options.chain(&crate::cli::options::COMMON).map(|opt| opt.help));
            texts.extend(helps.map(|help| format!("{help}\n")));
        }
        assert_eq!(shared_sentences(&texts), [""; 0]);
    }

    #[test]
    fn every_example_parses() {
        for tool in all() {
            assert!(!tool.examples.is_empty(), "{}", tool.name);
            for example in tool.examples {
                let args: Vec<String> = example.split(' ').map(str::to_owned).collect();
                let options = Options::parse(tool, &args).unwrap_or_else(|why| panic!("{example}: {why:?}"));
                assert_eq!(options.others(), [""; 0], "{example}");
                assert!(text(tool).contains(example) && markdown(tool).contains(example));
            }
        }
    }

    #[test]
    fn help_of_our_own_commands_goes_to_stdout_with_exit_code_0() {
        for tool in all().filter(|tool| tool.is_own()) {
            for flag in ["--help", "-h"] {
                assert_eq!(run_line(tool.name, flag), (0, text(tool), String::new()));
            }
        }
        let topics = text(crate::find("topics").unwrap());
        assert_eq!(run_line("topics", "--help"), (1, String::new(), topics), "as Kafka's script");
    }

    #[test]
    fn mistyped_names_get_a_suggestion() {
        for (tool, args, meant) in [
            ("topics", "--decsribe", "Did you mean --describe?"),
            ("topics", "--bootstrap", "Did you mean --bootstrap-server?"),
            ("topics", "list", "Did you mean --list?"),
            ("topics", "undelte --topic t", "Did you mean undelete?"),
            ("consumer-groups", "--gruop g", "Did you mean --group?"),
            ("cluster drain", "--brokr 1", "Did you mean --broker?"),
            ("cluster", "unregsiter", "\tunregister\n"),
            ("features", "upgarde", "\tupgrade\n"),
        ] {
            let (code, _, err) = run_line(tool, args);
            let err = err + &kafka_client::warning::take();
            assert!(code == 1 && err.contains(meant), "{tool} {args}: {err}");
        }
        assert_eq!(kafka_client::warning::nearest("frob", ["from-file", "group", "to"]), None);
    }
}
