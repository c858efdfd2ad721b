//! Options without subcommands, as joptsimple reads them: `--name value` or `--name=value`, also with one
//! dash, and without abbreviations.
//!
//! An unknown option, a missing value and an invalid number are exceptions, which each tool prints in its own
//! way. `--help` and `--version` end the tool at once.

use super::{Argument, COMMON, Opt, Options, dashed, pieces};
use crate::cli::{EarlyExit, help};
use crate::{KAFKA_VERSION, Tool};
use kafka_client::failure::{ErrorKind, Exception, OptionError};

pub(super) fn parse(tool: &'static Tool, args: &[String]) -> Result<Options, EarlyExit> {
    let mut options = Options::new(tool, args);
    let mut help = false;
    let mut version = false;
    let mut rest = args.iter().peekable();
    while let Some(arg) = rest.next() {
        let body = arg.strip_prefix("--").or_else(|| arg.strip_prefix('-')).filter(|body| !body.is_empty());
        let Some(body) = body else {
            if arg == "--" {
                options.others.extend(rest.cloned());
                break;
            }
            options.others.push(arg.clone());
            continue;
        };
        let (name, attached) = match body.split_once('=') {
            Some((name, value)) => (name, Some(value.to_owned())),
            None => (body, None),
        };
        let Some(opt) = find(tool, name) else {
            let known: Vec<String> = tool.options.iter().chain(&COMMON).flat_map(Opt::flags).collect();
            let meant = kafka_client::warning::nearest(name, known.iter().map(String::as_str));
            let hint = meant.map_or_default(|name| format!("\nDid you mean {name}?"));
            // joptsimple reads a single dash as a cluster of short options, and reports the first letter.
            let is_row = !arg.starts_with("--");
            let name = if is_row { &body[..body.chars().next().map_or(0, char::len_utf8)] } else { name };
            return Err(thrown(
                OptionError::Unrecognized,
                format!("{name} is not a recognized option{hint}"),
            ));
        };
        help |= std::ptr::eq(opt, &raw const COMMON[0]);
        version |= std::ptr::eq(opt, &raw const COMMON[1]);
        let value = match opt.argument {
            Argument::None => None,
            Argument::Required(..) | Argument::Several(_) => {
                let value = attached.or_else(|| rest.next().cloned());
                let missing = || format!("Option {} requires an argument", shown(opt));
                Some(value.ok_or_else(|| thrown(OptionError::MissingArgument, missing()))?)
            }
            Argument::Optional(kind, _) => {
                let fits = |next: &String| !looks_like_an_option(next) || is_number(kind, next);
                attached.or_else(|| rest.next_if(|next| fits(next)).cloned())
            }
        };
        options.take(opt, value);
    }
    // `--help` and `--version` work without the required options.
    if !help && !version {
        check(tool, &options)?;
    }
    if help {
        // Kafka's scripts print their help on standard error and exit with 1.
        let text = help::text(tool);
        return Err(if tool.is_own() { EarlyExit::Printed(text) } else { EarlyExit::Stopped(text) });
    }
    if args.is_empty() && !tool.runs_without_options {
        return Err(EarlyExit::Usage(help::headline(&options)));
    }
    if version {
        return Err(EarlyExit::Printed(format!("{KAFKA_VERSION}\n")));
    }
    let twice = options.given.iter().find(|(opt, values)| !opt.is_repeated && values.len() > 1);
    if let Some((opt, _)) = twice {
        let message =
            format!("Found multiple arguments for option {}, but you asked for only one", shown(opt));
        return Err(thrown(OptionError::MultipleArguments, message));
    }
    Ok(options)
}

/// Checks the required options and the `only_with` constraints.
fn check(tool: &'static Tool, options: &Options) -> Result<(), EarlyExit> {
    let missing = tool.options.iter().filter(|opt| opt.is_required && !options.has(opt.names[0]));
    let missing: Vec<String> = missing.map(shown).collect();
    if !missing.is_empty() {
        let message = format!("Missing required option(s) [{}]", missing.join(", "));
        return Err(thrown(OptionError::MissingOptions, message));
    }
    let is_lone =
        |opt: &&Opt| !opt.only_with.is_empty() && !opt.only_with.iter().any(|name| options.has(name));
    let lone: Vec<String> = options.given.iter().map(|(opt, _)| *opt).filter(is_lone).map(shown).collect();
    if !lone.is_empty() {
        let lone = lone.join(", ");
        let message = format!("Option(s) [{lone}] are unavailable given other options on the command line");
        return Err(thrown(OptionError::Unavailable, message));
    }
    Ok(())
}

fn shown(opt: &Opt) -> String {
    opt.names.join("/")
}

fn find(tool: &'static Tool, name: &str) -> Option<&'static Opt> {
    tool.options.iter().chain(&COMMON).find(|opt| opt.names.contains(&name))
}

fn thrown(error: OptionError, message: String) -> EarlyExit {
    Exception::new(ErrorKind::Option(error), message).into()
}

fn looks_like_an_option(text: &str) -> bool {
    text.starts_with('-') && text.len() > 1
}

fn is_number(kind: &str, text: &str) -> bool {
    kind != "String" && text.parse::<f64>().is_ok()
}

/// The table of options, in two columns of 80 characters together.
pub(super) fn usage(tool: &Tool) -> String {
    const WIDTH: usize = 78;
    let mut opts: Vec<&Opt> = tool.options.iter().chain(&COMMON).collect();
    opts.sort_by_key(|opt| opt.names[0]);
    let is_any_required = opts.iter().any(|opt| opt.is_required);
    let head = if is_any_required { "Option (* = required)" } else { "Option" };
    let mut rows =
        vec![(head.to_owned(), "Description".to_owned()), ("-".repeat(head.len()), "-----------".to_owned())];
    for opt in opts {
        let names: Vec<String> = opt.names.iter().map(|name| dashed(name)).collect();
        let star = if opt.is_required { "* " } else { "" };
        let argument = match opt.argument {
            Argument::None => String::new(),
            Argument::Required(kind, "") => format!(" <{kind}>"),
            Argument::Optional(kind, "") => format!(" [{kind}]"),
            Argument::Required(kind, what) => format!(" <{kind}: {what}>"),
            Argument::Optional(kind, what) => format!(" [{kind}: {what}]"),
            Argument::Several(what) => format!(" <{what}>"),
        };
        let default = opt.default.map_or_default(|value| format!(" (default: {value})"));
        let help = opt.help.replace('\n', " ");
        rows.push((format!("{star}{}{argument}", names.join(", ")), format!("{help}{default}")));
    }
    let widest = |of: fn(&(String, String)) -> usize, rows: &[(String, String)]| rows.iter().map(of).max();
    let left = widest(|row| row.0.len(), &rows).unwrap_or(0).min(WIDTH / 2);
    let right = widest(|row| row.1.len(), &rows).unwrap_or(0).min(WIDTH - left);
    let mut out = String::new();
    for (option, help) in &rows {
        let option = fold(option, left);
        let help = fold(help, right);
        for line in 0..option.len().max(help.len()) {
            let cell = |cells: &[String]| cells.get(line).cloned().unwrap_or_default();
            out += &format!("{:left$}  {:right$}\n", cell(&option), cell(&help));
        }
    }
    out
}

/// Wraps text at `width`, and indents continuation lines by two spaces.
fn fold(text: &str, width: usize) -> Vec<String> {
    let mut lines = Vec::new();
    let mut line = String::new();
    for piece in pieces(text) {
        if line.len() + piece.len() > width {
            lines.push(std::mem::replace(&mut line, "  ".to_owned()).trim_end().to_owned());
        }
        line += piece;
    }
    lines.push(line);
    lines
}
