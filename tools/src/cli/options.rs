//! Option parsing. Each tool declares its options in a table, and looks up the parsed values by name.
//!
//! Kafka's scripts use two parsers, and both are reproduced here:
//! - *flat* (`flat.rs`): `--name value` and `--name=value`, in any order, without abbreviations;
//! - *nested* (`nested.rs`): options, then a subcommand with its own options; a unique prefix is accepted.
//!
//! Invariants:
//! - a name that is looked up is in the tool's table, or the lookup panics;
//! - an invalid command line is rejected with the message, usage and exit code of Kafka's script.

mod flat;
mod nested;

use crate::cli::{EarlyExit, help};
use crate::{Grammar, Tool};
use kafka_client::cluster::{self, Cluster};
use kafka_client::failure::{ErrorKind, Exception, OptionError};
use kafka_client::warning::{did_you_mean, warn};
use std::str::FromStr;

/// The definition that most flat tools share.
pub const BOOTSTRAP_SERVER: Opt =
    Opt::text(&["bootstrap-server"], "host:port,...", "Required. Brokers to connect to.");
pub const COMMAND_CONFIG: Opt =
    Opt::text(&["command-config"], "file", "Properties file with client configs.");
pub const COMMAND_PROPERTY: Opt = Opt::text(
    &["command-property"],
    "key=value",
    "One client config, which overrides --command-config. Repeatable.",
)
.repeated();

/// Options that every flat tool has.
pub(crate) static COMMON: [Opt; 2] = [
    Opt::flag(&["help", "h"], "Print this help."),
    Opt::flag(&["version"], "Print the Kafka version that this tool matches."),
];

/// One option of a tool or of one of its commands.
#[derive(Debug)]
pub struct Opt {
    /// The names without dashes, the canonical name first. A name of one letter is a short option.
    pub names: &'static [&'static str],
    pub argument: Argument,
    pub help: &'static str,
    /// Returned by `Options::value` if the option is absent.
    pub default: Option<&'static str>,
    pub is_required: bool,
    /// The option may be repeated. `Options::values` returns all values.
    pub is_repeated: bool,
    /// Options with the same letter are mutually exclusive. Nested only.
    pub group: Option<char>,
    /// The option is accepted only together with one of these. Flat only.
    pub only_with: &'static [&'static str],
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Argument {
    None,
    /// The value's type (`String`, `Integer`, `Long`, `Double`) and its placeholder in the usage.
    Required(&'static str, &'static str),
    /// Like `Required`, but the value may be omitted.
    Optional(&'static str, &'static str),
    /// One or more values, up to the next option. Nested only.
    Several(&'static str),
}

impl Opt {
    const fn new(names: &'static [&'static str], argument: Argument, help: &'static str) -> Self {
        Self {
            names,
            argument,
            help,
            default: None,
            is_required: false,
            is_repeated: false,
            group: None,
            only_with: &[],
        }
    }

    /// `--name`.
    #[must_use]
    pub const fn flag(names: &'static [&'static str], help: &'static str) -> Self {
        Self::new(names, Argument::None, help)
    }

    /// `--name text`. `what` is the placeholder in the usage.
    #[must_use]
    pub const fn text(names: &'static [&'static str], what: &'static str, help: &'static str) -> Self {
        Self::new(names, Argument::Required("String", what), help)
    }

    /// `--name N`; `kind` is `Integer`, `Long` or `Double`.
    #[must_use]
    pub const fn number(
        names: &'static [&'static str],
        kind: &'static str,
        what: &'static str,
        help: &'static str,
    ) -> Self {
        Self::new(names, Argument::Required(kind, what), help)
    }

    /// `--name a b c`, up to the next option.
    #[must_use]
    pub const fn several(names: &'static [&'static str], what: &'static str, help: &'static str) -> Self {
        Self::new(names, Argument::Several(what), help).repeated()
    }

    /// Makes the option's value optional.
    #[must_use]
    pub const fn optional(self) -> Self {
        let argument = match self.argument {
            Argument::Required(kind, what) => Argument::Optional(kind, what),
            other => other,
        };
        Self { argument, ..self }
    }

    #[must_use]
    pub const fn default(self, value: &'static str) -> Self {
        Self { default: Some(value), ..self }
    }

    #[must_use]
    pub const fn required(self) -> Self {
        Self { is_required: true, ..self }
    }

    #[must_use]
    pub const fn repeated(self) -> Self {
        Self { is_repeated: true, ..self }
    }

    #[must_use]
    pub const fn one_of(self, group: char) -> Self {
        Self { group: Some(group), ..self }
    }

    #[must_use]
    pub const fn only_with(self, others: &'static [&'static str]) -> Self {
        Self { only_with: others, ..self }
    }

    /// The names with their dashes: `--topic`, `-h`.
    pub(crate) fn flags(&self) -> Vec<String> {
        self.names.iter().map(|name| dashed(name)).collect()
    }
}

fn dashed(name: &str) -> String {
    format!("{}{name}", if name.len() == 1 { "-" } else { "--" })
}

/// A command of a nested tool.
#[derive(Debug)]
pub struct Command {
    pub name: &'static str,
    pub help: &'static str,
    pub options: &'static [Opt],
}

/// A parsed command line.
#[derive(Debug)]
pub struct Options {
    tool: &'static Tool,
    command: Option<&'static Command>,
    given: Vec<(&'static Opt, Vec<String>)>,
    /// Every occurrence of an option, in order.
    sequence: Vec<(&'static Opt, Option<String>)>,
    /// The positional arguments, in order.
    others: Vec<String>,
    /// The raw arguments.
    args: Vec<String>,
}

impl Options {
    /// Creates an admin client from `--bootstrap-server` and `--command-config`.
    pub fn cluster(&self) -> Result<Cluster, EarlyExit> {
        let config = cluster::load(self.value("command-config"))?;
        Ok(Cluster::new(self.value("bootstrap-server").unwrap_or_default(), false, config)?)
    }

    /// Parses the arguments. `--help` and `--version` return an `EarlyExit` too, since there is nothing to
    /// run.
    pub fn parse(tool: &'static Tool, args: &[String]) -> Result<Self, EarlyExit> {
        match tool.grammar {
            Grammar::Flat => flat::parse(tool, args),
            Grammar::Nested(_) => nested::parse(tool, args),
        }
    }

    fn new(tool: &'static Tool, args: &[String]) -> Self {
        Self {
            tool,
            command: None,
            given: Vec::new(),
            sequence: Vec::new(),
            others: Vec::new(),
            args: args.to_vec(),
        }
    }

    fn take(&mut self, opt: &'static Opt, value: Option<String>) {
        self.sequence.push((opt, value.clone()));
        let index = self.given.iter().position(|(known, _)| std::ptr::eq(*known, opt));
        let index = index.unwrap_or_else(|| {
            self.given.push((opt, Vec::new()));
            self.given.len() - 1
        });
        self.given[index].1.extend(value);
    }

    fn opt(&self, name: &str) -> &'static Opt {
        let of_command = self.command.map_or(&[][..], |command| command.options);
        let known = of_command.iter().chain(self.tool.options).find(|opt| opt.names.contains(&name));
        known.unwrap_or_else(|| panic!("{} has no option {name}", self.tool.name))
    }

    fn row(&self, name: &str) -> Option<&[String]> {
        let opt = self.opt(name);
        self.given.iter().find(|(known, _)| std::ptr::eq(*known, opt)).map(|(_, values)| values.as_slice())
    }

    /// Whether the option was given.
    #[must_use]
    pub fn has(&self, name: &str) -> bool {
        self.row(name).is_some()
    }

    /// Like `has`, for shared code. Returns false if the tool does not define the option.
    pub(crate) fn has_if_known(&self, name: &str) -> bool {
        self.given.iter().any(|(opt, _)| opt.names.contains(&name))
    }

    /// The option's value or default. If it is repeated, flat tools use the first value and nested tools the
    /// last, as in Kafka.
    #[must_use]
    pub fn value(&self, name: &str) -> Option<&str> {
        let is_flat = matches!(self.tool.grammar, Grammar::Flat);
        match self.row(name).and_then(|values| if is_flat { values.first() } else { values.last() }) {
            Some(value) => Some(value),
            None => self.opt(name).default,
        }
    }

    /// All values of the option in order, without the default.
    #[must_use]
    pub fn values(&self, name: &str) -> &[String] {
        self.row(name).unwrap_or_default()
    }

    /// Warns if one of these options was repeated, where only `value` is used.
    pub(crate) fn warn_of_repeats(&self, names: &[&str]) {
        for name in names.iter().filter(|name| self.values(name).len() > 1) {
            warn(&format!("--{name} is given more than once; only the first is used."));
        }
    }

    /// The values of several options in the order in which they were given, empty for those without one.
    #[must_use]
    pub fn in_order(&self, names: &[&str]) -> Vec<&str> {
        let given = self.sequence.iter().filter(|(opt, _)| names.contains(&opt.names[0]));
        given.map(|(_, value)| value.as_deref().unwrap_or_default()).collect()
    }

    /// Parses the option's value as a number.
    pub fn number<T: FromStr>(&self, name: &str) -> Result<Option<T>, EarlyExit> {
        let Some(text) = self.value(name) else { return Ok(None) };
        text.parse().map(Some).map_err(|_| {
            let message = format!("Cannot parse argument '{text}' of option {}", self.opt(name).names[0]);
            let number = Exception::number(text);
            let between = Exception::new(ErrorKind::Option(OptionError::Reflection), number.to_string());
            Exception::new(ErrorKind::Option(OptionError::ArgumentConversion), message)
                .because(between.because(number))
                .into()
        })
    }

    /// The name of the subcommand, or empty.
    #[must_use]
    pub fn command(&self) -> &'static str {
        self.command.map_or("", |command| command.name)
    }

    /// The positional arguments.
    #[must_use]
    pub fn others(&self) -> &[String] {
        &self.others
    }

    /// Kafka's flat tools silently skip a word that belongs to no option, such as the second of `--topic a
    /// b`, and the value of a flag, such as that of `--execute=false`.
    pub(crate) fn warn_of_ignored_words(&self) {
        for (opt, _) in self.given.iter().filter(|(opt, _)| opt.argument == Argument::None) {
            let flag = dashed(opt.names[0]);
            if self.args.iter().any(|arg| arg.starts_with(&format!("{flag}="))) {
                warn(&format!("ignoring the value of {flag}, which takes none; the option is in effect."));
            }
        }
        // This tool also has a positional form.
        if self.tool.name == "e2e-latency" {
            return;
        }
        for word in self.others.iter().filter(|word| !word.trim().is_empty()) {
            let mut known: Vec<String> = self.tool.options.iter().flat_map(Opt::flags).collect();
            known.extend((self.tool.name == "topics").then(|| "undelete".to_owned()));
            let hint = did_you_mean(word, known.iter().map(String::as_str));
            warn(&format!("ignoring the argument {word:?}, which belongs to no option.{hint}"));
        }
    }

    #[must_use]
    pub fn args(&self) -> &[String] {
        &self.args
    }

    #[must_use]
    pub fn tool(&self) -> &'static Tool {
        self.tool
    }

    /// Kafka's check that all of these were given.
    pub fn require(&self, names: &[&str]) -> Result<(), EarlyExit> {
        match names.iter().find(|name| !self.has(name)) {
            Some(name) => {
                Err(EarlyExit::Usage(format!("Missing required argument \"{}\"", self.shown(name))))
            }
            None => Ok(()),
        }
    }

    /// Kafka's check that none of `others` was given together with `name`.
    pub fn exclude(&self, name: &str, others: &[&str]) -> Result<(), EarlyExit> {
        let clash = others.iter().find(|other| self.has(name) && self.has(other));
        clash.map_or(Ok(()), |other| {
            let name = self.shown(name);
            let other = self.shown(other);
            Err(EarlyExit::Usage(format!("Option \"{name}\" can't be used with option \"{other}\"")))
        })
    }

    /// Kafka's check that exactly one of these was given.
    pub fn one_of(&self, names: &[&str]) -> Result<(), EarlyExit> {
        if names.iter().filter(|name| self.has(name)).count() == 1 {
            return Ok(());
        }
        let all: Vec<String> = names.iter().map(|name| self.shown(name)).collect();
        let all = all.join(", ");
        Err(EarlyExit::Usage(format!("Exactly one of the following arguments is required: {all}")))
    }

    /// Formats a nested tool's own validation error as its parser would.
    #[must_use]
    pub fn wrong(&self, why: &str) -> EarlyExit {
        nested::wrong(self, why)
    }

    /// Formats an option as Kafka's parser does: `[topic]`.
    #[must_use]
    pub fn shown(&self, name: &str) -> String {
        format!("[{}]", self.opt(name).names.join(", "))
    }
}

/// The usage of a tool, as its parser prints it.
#[must_use]
pub(crate) fn usage(tool: &'static Tool) -> String {
    match tool.grammar {
        Grammar::Flat if tool.is_own() => help::pointer(tool),
        Grammar::Flat => flat::usage(tool),
        Grammar::Nested(_) => nested::usage(tool, None),
    }
}

/// Splits text at the possible line breaks: after spaces, and after a hyphen within a word.
fn pieces(text: &str) -> Vec<&str> {
    let mut pieces = Vec::new();
    let mut start = 0;
    let chars: Vec<(usize, char)> = text.char_indices().collect();
    for &[(_, before), (at, after)] in chars.array_windows() {
        let is_hyphen = before == '-' && after.is_alphabetic() && at - start > 1;
        if (before.is_whitespace() && !after.is_whitespace()) || is_hyphen {
            pieces.push(&text[start..at]);
            start = at;
        }
    }
    if start < text.len() {
        pieces.push(&text[start..]);
    }
    pieces
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(line: &str) -> Result<Options, String> {
        let mut words = line.split(' ').map(str::to_owned);
        let tool = crate::find(&words.next().unwrap()).unwrap();
        Options::parse(tool, &words.collect::<Vec<_>>()).map_err(|exit| match exit {
            EarlyExit::Thrown(exception) => exception.message().to_owned(),
            EarlyExit::ParseError { why, .. } => why,
            other => format!("{other:?}"),
        })
    }

    #[test]
    fn options_accept_the_same_value_syntaxes_as_kafkas_tools() {
        for line in ["topics --topic a", "topics --topic=a", "topics -topic a", "kafka-topics.sh --topic a"] {
            assert_eq!(read(line).unwrap().value("topic"), Some("a"), "{line}");
        }
        let options = read("topics --config a=1 --config b=2 --partitions 3").unwrap();
        assert_eq!(options.values("config"), ["a=1", "b=2"]);
        assert_eq!(options.number::<i32>("partitions").unwrap(), Some(3));
        assert!(!options.has("list") && options.value("topic").is_none());
        // Abbreviations are rejected, and so is a repeated single-valued option.
        assert_eq!(
            read("topics --top a").unwrap_err(),
            "top is not a recognized option\nDid you mean --topic?"
        );
        let twice = "Found multiple arguments for option topic, but you asked for only one";
        assert_eq!(read("topics --topic a --topic b").unwrap_err(), twice);
    }

    #[test]
    fn optional_value_does_not_consume_the_next_option() {
        let options = read("consumer-groups --list --state --type classic").unwrap();
        assert!(options.has("state") && options.value("state").is_none());
        assert_eq!(options.value("type"), Some("classic"));
    }

    #[test]
    fn nested_options_belong_to_their_command() {
        let options = read("cluster unregister --bootstrap-s a:1 -i7").unwrap();
        assert_eq!((options.command(), options.value("bootstrap-server")), ("unregister", Some("a:1")));
        assert_eq!(options.number::<i32>("id").unwrap(), Some(7));
        assert_eq!(read("features desc").unwrap().command(), "describe");
        let ambiguous = read("cluster unregister --bootstrap a:1").unwrap_err();
        let both = "ambiguous option: --bootstrap could match --bootstrap-controller, --bootstrap-server";
        assert_eq!(ambiguous, both);
        let clash = read("cluster cluster-id -b a:1 -C b:1").unwrap_err();
        let why = "argument --bootstrap-controller/-C: not allowed with argument --bootstrap-server/-b";
        assert_eq!(clash, why);
    }

    #[test]
    fn no_two_tools_share_a_name() {
        for (at, tool) in crate::TOOLS.iter().enumerate() {
            let others = &crate::TOOLS[at + 1..];
            assert!(others.iter().all(|other| other.name != tool.name && other.script != tool.script));
        }
    }
}
