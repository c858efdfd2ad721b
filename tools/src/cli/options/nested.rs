//! Options with subcommands, as argparse4j reads them: the tool's options, the subcommand, then its options.
//!
//! A unique prefix of an option or subcommand is accepted. An error is printed on standard error, below the
//! usage of the parser that found it, with suggestions of similar names.

use super::{Argument, Command, Opt, Options, pieces};
use crate::cli::{EarlyExit, help};
use crate::{Grammar, KAFKA_VERSION, Tool};

const WIDTH: usize = 75;

/// Scripts whose usage has a different program name.
const NAMES: [(&str, &str); 4] = [
    ("kafka-transactions.sh", "kafka-transactions.sh"),
    ("kafka-verifiable-producer.sh", "verifiable-producer"),
    ("kafka-verifiable-consumer.sh", "verifiable-consumer"),
    ("kafka-verifiable-share-consumer.sh", "verifiable-share-consumer"),
];

static HELP: Opt = Opt::flag(&["h", "help"], "Print this help.");

/// The tool's own options, or those of one of its commands.
#[derive(Clone, Copy)]
struct Parser {
    tool: &'static Tool,
    command: Option<&'static Command>,
}

pub(super) fn parse(tool: &'static Tool, args: &[String]) -> Result<Options, EarlyExit> {
    let mut options = Options::new(tool, args);
    let mut parser = Parser { tool, command: None };
    let mut rest = args.iter().peekable();
    let mut missing = None;
    // A tool without subcommands prints its help when it is called without arguments.
    if args.is_empty() && parser.commands().is_empty() && !tool.runs_without_options {
        return Err(EarlyExit::Printed(parser.help()));
    }
    while let Some(arg) = rest.next() {
        if !is_flag(arg) {
            if parser.command.is_some() || parser.commands().is_empty() {
                let rest = rest.map(|word| format!(" {word}")).collect::<String>();
                return Err(parser.wrong(&format!("unrecognized arguments: '{arg}{rest}'"), None));
            }
            missing = missing.or_else(|| parser.missing(&options));
            let command = parser.command(arg)?;
            parser.command = Some(command);
            options.command = Some(command);
            continue;
        }
        let (flag, attached) = match arg.split_once('=') {
            Some((flag, value)) => (flag, Some(value.to_owned())),
            None => (arg.as_str(), None),
        };
        let (opt, attached) = match (parser.option(flag)?, attached) {
            (Some(opt), attached) => (opt, attached),
            // `-n7`: a short option and its value.
            (None, _) => match parser.short(arg) {
                Some((opt, value)) => (opt, value),
                None => {
                    let near = nearest(arg.trim_start_matches('-'), parser.long_flags());
                    return Err(parser.wrong(&format!("unrecognized arguments: '{arg}'"), near));
                }
            },
        };
        if std::ptr::eq(opt, &raw const HELP) {
            return Err(parser.helped());
        }
        if opt.names.contains(&"version") && opt.argument == Argument::None {
            return Err(EarlyExit::Printed(format!("{KAFKA_VERSION}\n")));
        }
        let wrong = |why: &str| parser.wrong(&format!("argument {}: {why}", opt.flags().join("/")), None);
        let conflict = options.given.iter().find(|(other, _)| {
            other.group.is_some() && other.group == opt.group && !std::ptr::eq(*other, opt)
        });
        if let Some((conflict, _)) = conflict {
            return Err(wrong(&format!("not allowed with argument {}", conflict.flags().join("/"))));
        }
        match opt.argument {
            Argument::None => match attached {
                Some(value) => return Err(wrong(&format!("ignore implicit argument '{value}'"))),
                None => options.take(opt, None),
            },
            Argument::Several(_) => {
                let first = attached.or_else(|| rest.next_if(|next| !is_flag(next)).cloned());
                options.take(opt, Some(first.ok_or_else(|| wrong("expected 1 argument(s)"))?));
                while let Some(value) = rest.next_if(|next| !is_flag(next)) {
                    options.take(opt, Some(value.clone()));
                }
            }
            Argument::Required(kind, _) | Argument::Optional(kind, _) => {
                let value = attached.or_else(|| rest.next_if(|next| !is_flag(next)).cloned());
                let Some(value) = value else {
                    if matches!(opt.argument, Argument::Optional(..)) {
                        options.take(opt, None);
                        continue;
                    }
                    return Err(wrong("expected one argument"));
                };
                convert(kind, &value).map_err(|why| wrong(&why))?;
                options.take(opt, Some(value));
            }
        }
    }
    if parser.command.is_none() && !parser.commands().is_empty() {
        return Err(parser.wrong("too few arguments", None));
    }
    match missing.or_else(|| parser.missing(&options)) {
        Some((of, why)) => Err(of.wrong(&why, None)),
        None => Ok(options),
    }
}

fn is_flag(arg: &str) -> bool {
    let body = arg.trim_start_matches('-');
    let is_number = !body.is_empty() && body.chars().all(|c| c.is_ascii_digit());
    body.len() < arg.len() && !body.is_empty() && !is_number
}

fn convert(kind: &str, value: &str) -> Result<(), String> {
    let fits = match kind {
        "Integer" => value.parse::<i32>().is_ok(),
        "Long" => value.parse::<i64>().is_ok(),
        "Short" => value.parse::<i16>().is_ok(),
        "Double" => value.parse::<f64>().is_ok(),
        _ => true,
    };
    let unread = if value.is_empty() { "\"\"".to_owned() } else { format!("\"{value}\"") };
    let radix = if value.parse::<i128>().is_ok() && kind == "Integer" { " under radix 10" } else { "" };
    if fits {
        Ok(())
    } else {
        Err(format!("could not convert '{value}' to {kind} (For input string: {unread}{radix})"))
    }
}

impl Parser {
    fn options(self) -> impl Iterator<Item = &'static Opt> {
        let own = self.command.map_or(self.tool.options, |command| command.options);
        std::iter::once(&HELP).chain(own)
    }

    fn commands(self) -> &'static [Command] {
        match (self.tool.grammar, self.command) {
            (Grammar::Nested(commands), None) => commands,
            _ => &[],
        }
    }

    fn program(self) -> &'static str {
        let own = NAMES.iter().find(|(script, _)| *script == self.tool.script);
        own.map_or(self.tool.script.trim_end_matches(".sh"), |(_, name)| name)
    }

    /// The placeholder for the subcommands in the usage.
    fn choices(self) -> String {
        if self.tool.name == "transactions" {
            return "COMMAND".to_owned();
        }
        format!("{{{}}}", self.commands().iter().map(|command| command.name).collect::<Vec<_>>().join(","))
    }

    fn long_flags(self) -> Vec<String> {
        self.options().flat_map(Opt::flags).filter(|flag| flag.starts_with("--")).collect()
    }

    /// Finds an option by its exact name or by a unique prefix.
    fn option(self, flag: &str) -> Result<Option<&'static Opt>, EarlyExit> {
        if let Some(opt) = self.options().find(|opt| opt.flags().iter().any(|known| known == flag)) {
            return Ok(Some(opt));
        }
        let begins = |opt: &&Opt| opt.flags().iter().any(|known| known.starts_with(flag));
        let found: Vec<&'static Opt> = self.options().filter(begins).collect();
        match found.as_slice() {
            [] => Ok(None),
            [opt] => Ok(Some(opt)),
            _ => {
                let flags = found.iter().flat_map(|opt| opt.flags());
                let mut flags: Vec<String> = flags.filter(|known| known.starts_with(flag)).collect();
                flags.sort();
                let why = format!("ambiguous option: {flag} could match {}", flags.join(", "));
                Err(self.wrong(&why, None))
            }
        }
    }

    fn short(self, arg: &str) -> Option<(&'static Opt, Option<String>)> {
        let letter = arg.strip_prefix('-').filter(|body| !body.starts_with('-'))?.chars().next()?;
        let is_it = |name: &&str| name.len() == 1 && name.starts_with(letter);
        let opt = self.options().find(|opt| opt.names.iter().any(is_it))?;
        Some((opt, Some(arg[1 + letter.len_utf8()..].to_owned()).filter(|value| !value.is_empty())))
    }

    fn command(self, word: &str) -> Result<&'static Command, EarlyExit> {
        let commands = self.commands();
        if let Some(command) = commands.iter().find(|command| command.name == word) {
            return Ok(command);
        }
        let mut found: Vec<&'static Command> =
            commands.iter().filter(|command| !word.is_empty() && command.name.starts_with(word)).collect();
        found.sort_by_key(|command| command.name);
        let names = |commands: &[&'static Command]| commands.iter().map(|c| c.name).collect::<Vec<_>>();
        match found.as_slice() {
            [command] => Ok(command),
            [] => {
                let all = names(&commands.iter().collect::<Vec<_>>());
                let near = nearest(word, all.iter().map(ToString::to_string).collect());
                let why = format!("invalid choice: '{word}' (choose from '{}')", all.join("', '"));
                Err(self.wrong(&why, near))
            }
            found => {
                let found = names(found).join(", ");
                Err(self.wrong(&format!("ambiguous command: {word} could match {found}"), None))
            }
        }
    }

    /// Finds a missing required option. Like argparse4j, it reports the last one.
    fn missing(self, options: &Options) -> Option<(Self, String)> {
        let is_given = |opt: &&Opt| options.given.iter().any(|(other, _)| std::ptr::eq(*other, *opt));
        let lone = self.options().filter(|opt| opt.is_required && !is_given(opt)).last();
        if let Some(opt) = lone {
            return Some((self, format!("argument {} is required", opt.flags().join("/"))));
        }
        for group in self.groups().into_iter().filter(|group| is_group_required(*group)) {
            let members: Vec<&Opt> = self.options().filter(|opt| opt.group == Some(group)).collect();
            if !members.iter().any(is_given) {
                let names: String = members.iter().map(|opt| format!("{} ", opt.flags().join("/"))).collect();
                return Some((self, format!("one of the arguments {names}is required")));
            }
        }
        None
    }

    fn groups(self) -> Vec<char> {
        let mut groups: Vec<char> = self.options().filter_map(|opt| opt.group).collect();
        groups.dedup();
        groups
    }

    fn wrong(self, why: &str, near: Option<String>) -> EarlyExit {
        // argparse4j counts the newline towards the line width.
        let line = wrap(&format!("{}: error: {why}\n", self.program()), 0);
        let suggestion = near.unwrap_or_default();
        let text = format!("{}{line}{suggestion}", self.usage());
        EarlyExit::ParseError { why: why.to_owned(), text, suggestion }
    }

    fn syntax(self, opt: &Opt) -> String {
        let argument = metavar(opt);
        let argument = if argument.is_empty() { argument } else { format!(" {argument}") };
        format!("{}{argument}", opt.flags()[0])
    }

    /// The items of the usage line: single options, then mutually exclusive groups.
    fn syntaxes(self, is_upper: bool) -> Vec<String> {
        let shown = |opt: &&Opt| opt.group.is_none() && (!is_upper || opt.is_required);
        let mut out: Vec<String> = self
            .options()
            .filter(shown)
            .map(|opt| if opt.is_required { self.syntax(opt) } else { format!("[{}]", self.syntax(opt)) })
            .collect();
        for group in self.groups() {
            let is_required = is_group_required(group);
            if is_upper && !is_required {
                continue;
            }
            let members = self.options().filter(|opt| opt.group == Some(group));
            let members: Vec<String> = members.map(|opt| self.syntax(opt)).collect();
            let (open, close) = if is_required { ("(", ")") } else { ("[", "]") };
            for (index, member) in members.iter().enumerate() {
                let is_first = index == 0;
                let is_last = index + 1 == members.len();
                if !is_first {
                    out.push("|".to_owned());
                }
                let open = if is_first { open } else { "" };
                let close = if is_last { close } else { "" };
                out.push(format!("{open}{member}{close}"));
            }
        }
        out
    }

    fn usage(self) -> String {
        let mut words = Vec::new();
        if let Some(command) = self.command {
            words = Self { command: None, ..self }.syntaxes(true);
            words.push(command.name.to_owned());
        }
        words.extend(self.syntaxes(false));
        if !self.commands().is_empty() {
            words.extend([self.choices(), "...".to_owned()]);
        }
        let head = format!("usage: {}", self.program());
        let (mut out, indent) = match head.len() {
            length @ ..=30 => (head, length),
            _ => (format!("{head}\n      "), 6),
        };
        // Below a long name, Kafka's parser counts the indent of the first line twice.
        let mut width = if out.contains('\n') { 2 * indent } else { indent };
        for (index, word) in words.iter().enumerate() {
            if index > 0 && width + word.len() + 1 > WIDTH {
                out += &format!("\n{:indent$}", "");
                width = indent;
            }
            out += &format!(" {word}");
            width += 1 + word.len();
        }
        out + "\n"
    }

    /// Two of Kafka's scripts exit with code 1 after `--help`.
    fn helped(self) -> EarlyExit {
        if matches!(self.tool.name, "cluster" | "transactions") {
            EarlyExit::PrintedAsFailure(self.help())
        } else {
            EarlyExit::Printed(self.help())
        }
    }

    fn help(self) -> String {
        self.command.map_or_else(|| help::text(self.tool), |command| help::command_text(self.tool, command))
    }
}

pub(super) fn wrong(options: &Options, why: &str) -> EarlyExit {
    Parser { tool: options.tool, command: options.command }.wrong(why, None)
}

pub(super) fn usage(tool: &'static Tool, command: Option<&'static Command>) -> String {
    Parser { tool, command }.usage()
}

/// A capital letter marks a group from which one option is required.
fn is_group_required(group: char) -> bool {
    group.is_ascii_uppercase()
}

/// The placeholder for an option's value. It defaults to the option's name in capitals.
fn metavar(opt: &Opt) -> String {
    let long = opt.names.iter().find(|name| name.len() > 1).unwrap_or(&opt.names[0]);
    let or_name = |what: &str| match what {
        "" => long.to_uppercase().replace('-', "_"),
        what => what.to_owned(),
    };
    match opt.argument {
        Argument::None => String::new(),
        Argument::Required(_, what) => or_name(what),
        Argument::Optional(_, what) => format!("[{}]", or_name(what)),
        Argument::Several(what) => format!("{0} [{0} ...]", or_name(what)),
    }
}

/// Wraps text at `WIDTH`, and justifies all lines but the last.
fn wrap(text: &str, indent: usize) -> String {
    let mut out = String::new();
    let mut line = String::new();
    let mut width = indent;
    for piece in pieces(text) {
        if width + piece.len() > WIDTH {
            out += &format!("{}\n{:indent$}", spread(&line, width), "");
            line.clear();
            width = indent;
        }
        line += piece;
        width += piece.len();
    }
    out + &line
}

/// Justifies a line. Spaces are spread evenly, and the remainder goes to the middle gaps.
fn spread(line: &str, width: usize) -> String {
    let text = line.trim_matches(' ');
    let words: Vec<&str> = text.split(' ').collect();
    let gaps = words.len() - 1;
    if gaps == 0 {
        return text.to_owned();
    }
    let missing = WIDTH - (width - (line.len() - text.len()));
    let each = missing / gaps;
    let rest = missing % gaps;
    let first = (gaps - rest).div_ceil(2);
    let mut out = words[0].to_owned();
    for (gap, word) in words[1..].iter().enumerate() {
        let more = usize::from((first..first + rest).contains(&gap));
        out += &" ".repeat(1 + each + more);
        out += word;
    }
    out
}

/// Suggests the known names with the smallest edit distance, if that is small enough.
fn nearest(word: &str, known: Vec<String>) -> Option<String> {
    const FAR: usize = 7;
    let cost = |name: &String| {
        let body = name.trim_start_matches('-');
        if body.starts_with(word) { 0 } else { distance(word, body) }
    };
    let mut ranked: Vec<(usize, String)> = known.into_iter().map(|name| (cost(&name), name)).collect();
    ranked.sort();
    let least = ranked.first().filter(|(cost, _)| *cost < FAR && word.len() > 1)?.0;
    let rows = ranked.iter().take_while(|(cost, _)| *cost == least).map(|(_, name)| format!("\t{name}\n"));
    Some(format!("\nDid you mean:\n{}", rows.collect::<String>()))
}

/// The weighted edit distance: an insertion costs 1, a substitution 2, a deletion 4 and a transposition 0.
fn distance(from: &str, to: &str) -> usize {
    let from: Vec<char> = from.chars().collect();
    let to: Vec<char> = to.chars().collect();
    let mut rows = vec![(0..=to.len()).collect::<Vec<usize>>()];
    for i in 1..=from.len() {
        let mut row = vec![i];
        for j in 1..=to.len() {
            let is_same = from[i - 1] == to[j - 1];
            let mut least = rows[i - 1][j - 1] + if is_same { 0 } else { 2 };
            let is_swapped =
                i > 1 && j > 1 && !is_same && from[i - 2] == to[j - 1] && from[i - 1] == to[j - 2];
            if is_swapped {
                least = least.min(rows[i - 2][j - 2]);
            }
            row.push(least.min(rows[i - 1][j] + 4).min(row[j - 1] + 1));
        }
        rows.push(row);
    }
    rows[from.len()][to.len()]
}
