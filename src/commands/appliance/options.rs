//! Parses the command line of `corelog appliance`. It reads no file.

use super::help::{HELPS, OVERVIEW};
use crate::args::{self, Exit, Reader};
use kafka_client::address::Address;
use std::net::Ipv6Addr;

#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub enum Action {
    Keys,
    Sign,
    #[default]
    Status,
    Logs,
    Doctor,
    Apply,
    Update,
    Rollback,
    Reboot,
}

#[derive(Debug, Default, PartialEq)]
pub struct Options {
    pub action: Action,
    /// Each a `HOST:PORT`.
    pub nodes: Vec<String>,
    /// The directory of `keys`, the update, or a config file for each node.
    pub paths: Vec<String>,
    pub keys: Option<String>,
    pub bootstrap_server: Option<String>,
    pub command_config: Option<String>,
    pub new_address: Option<String>,
    pub timeout_seconds: u32,
    pub allows_downgrade: bool,
    pub follows: bool,
    pub is_dry_run: bool,
    pub is_forced: bool,
    pub is_json: bool,
    pub is_together: bool,
    pub is_previous: bool,
}

const ACTIONS: [(&str, Action); 9] = [
    ("keys", Action::Keys),
    ("sign", Action::Sign),
    ("status", Action::Status),
    ("logs", Action::Logs),
    ("doctor", Action::Doctor),
    ("apply", Action::Apply),
    ("update", Action::Update),
    ("rollback", Action::Rollback),
    ("reboot", Action::Reboot),
];

pub fn parse(words: &[String]) -> Result<Options, Exit> {
    let (word, rest) = words.split_first().ok_or_else(|| OVERVIEW.trim_end().to_owned())?;
    args::check_help(OVERVIEW, &words[..1])?;
    let Some((_, action)) = ACTIONS.into_iter().find(|(name, _)| name == word) else {
        let hint = args::suggestion(word, ACTIONS.map(|(name, _)| name));
        return Err(args::usage_error(OVERVIEW, &format!("unknown command '{word}'{hint}")).into());
    };
    let help = HELPS.iter().find(|help| args::command_of(help) == format!("appliance {word}"));
    let help = help.expect("every action has a help text");
    args::check_help(help, rest)?;
    let wrong = |mistake: String| Exit::Error(args::usage_error(help, &mistake));
    let mut args = Reader::new(help, rest);
    let mut options = Options { action, timeout_seconds: 1800, ..Options::default() };
    while let Some(word) = args.next() {
        match (args.name(), args.is_bare()) {
            _ if !word.starts_with('-') => options.add_operand(word).map_err(wrong)?,
            (name, _) if !help.contains(&format!("\n  {name} ")) => return Err(args.unexpected()),
            ("--keys", _) => options.keys = Some(args.value()?),
            ("--bootstrap-server", _) => options.bootstrap_server = Some(args.value()?),
            ("--command-config", _) => options.command_config = Some(args.value()?),
            ("--new-address", _) => options.new_address = Some(node(&args.value()?).map_err(wrong)?),
            ("--timeout", _) => {
                let seconds = args.value()?.parse().ok().filter(|seconds| *seconds > 0);
                options.timeout_seconds = seconds.ok_or_else(|| args.invalid("needs seconds, at least 1"))?;
            }
            ("--allow-downgrade", true) => options.allows_downgrade = true,
            ("--follow", true) => options.follows = true,
            ("--previous", true) => options.is_previous = true,
            ("--dry-run", true) => options.is_dry_run = true,
            ("--force", true) => options.is_forced = true,
            ("--together", true) => options.is_together = true,
            ("--json", true) => options.is_json = true,
            _ => return Err(args.invalid("takes no value")),
        }
    }
    let mistake = match (action, options.paths.len(), options.nodes.len()) {
        (Action::Keys, 0, _) => "DIR is missing",
        (Action::Sign | Action::Update, 0, _) => "FILE is missing",
        (_, _, 0) if !matches!(action, Action::Keys | Action::Sign) => "NODE is missing",
        _ if options.is_previous && options.follows => "--previous cannot be combined with --follow",
        (_, _, 2..) if options.new_address.is_some() => "--new-address is for one node only",
        _ => return Ok(options),
    };
    Err(args.error(mistake))
}

impl Options {
    fn add_operand(&mut self, word: &str) -> Result<(), String> {
        let address = match (self.action, self.paths.len() + self.nodes.len()) {
            (Action::Keys | Action::Sign | Action::Update, 0) if !word.is_empty() => {
                self.paths.push(word.into());
                return Ok(());
            }
            (Action::Keys | Action::Sign, _) | (Action::Logs, 1..) => {
                return Err(format!("unexpected argument '{word}'"));
            }
            (Action::Apply, _) => {
                let (address, file) = word.split_once('=').ok_or(format!("'{word}' is not NODE=FILE"))?;
                self.paths.push(file.into());
                node(address)?
            }
            _ => node(word)?,
        };
        if self.nodes.contains(&address) {
            return Err(format!("{address} is listed twice"));
        }
        self.nodes.push(address);
        Ok(())
    }
}

fn node(word: &str) -> Result<String, String> {
    let has_port = word.contains(':') && word.trim_matches(['[', ']']).parse::<Ipv6Addr>().is_err();
    let full = if has_port { word.to_owned() } else { format!("{word}:{}", fleet::DEFAULT_PORT) };
    let address = Address::parse(&full).filter(|_| !word.is_empty());
    address.map(|address| address.to_string()).ok_or_else(|| format!("'{word}' is not HOST or HOST:PORT"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::tests::{error, words};

    #[test]
    fn nodes_get_the_default_port() {
        let options = parse(&words("apply a=x b:1=y=z --keys=k fd00::1=v [::1]:2=w")).unwrap();
        assert_eq!(options.nodes, ["a:9406", "b:1", "[fd00::1]:9406", "[::1]:2"]);
        assert_eq!(options.paths, ["x", "y=z", "v", "w"]);
    }

    #[test]
    fn usage_errors_name_the_mistake() {
        for (line, expected) in [
            ("stauts a", "Did you mean 'status'?"),
            ("update update.tar", "NODE is missing"),
            ("update update.tar a --dry-run", "unexpected argument '--dry-run'"),
            ("update update.tar a --allow-downgrade=false", "takes no value"),
            ("reboot a --together", "unexpected argument '--together'"),
            ("rollback --together", "NODE is missing"),
            ("reboot a a:9406", "listed twice"),
            ("reboot a,b", "is not HOST"),
            ("reboot a --timeout 0", "at least 1"),
            ("apply a", "is not NODE=FILE"),
            ("apply a=x b=y --new-address c", "one node only"),
            ("logs a b", "unexpected argument 'b'"),
            ("logs a --previous --follow", "cannot be combined"),
            ("sign", "FILE is missing"),
        ] {
            let error = error(parse(&words(line)));
            assert!(error.contains(expected), "{line}: {error}");
        }
    }
}
