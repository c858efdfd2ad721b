//! Parses the command line of `corelog appliance`. It reads no file.

use crate::cli::{self, help};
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

pub fn parse(mut args: cli::Args) -> Result<cli::Command, String> {
    let word = args.next().ok_or(super::help::OVERVIEW.trim_end())?;
    if cli::is_help(&word) {
        return Ok(cli::Command::Help(super::help::OVERVIEW.into()));
    }
    let Some((_, action)) = ACTIONS.into_iter().find(|(name, _)| *name == word) else {
        let hint = help::suggestion(&word, ACTIONS.map(|(name, _)| name));
        return Err(help::usage_error("appliance", &format!("unknown command '{word}'{hint}")));
    };
    let command = format!("appliance {word}");
    let text = help::of(&command).expect("every action has a help text");
    if args.as_slice().iter().any(|arg| cli::is_help(arg)) {
        return Ok(cli::Command::Help(text.into()));
    }
    let wrong = |mistake: String| help::usage_error(&command, &mistake);
    let mut options = Options { action, timeout_seconds: 1800, ..Options::default() };
    while let Some(arg) = args.next() {
        let (name, attached) = arg.split_once('=').map_or((&*arg, None), |(name, it)| (name, Some(it)));
        let mut value = || {
            let value = attached.map(str::to_owned).or_else(|| args.next()).filter(|it| !it.is_empty());
            value.ok_or_else(|| wrong(format!("{name} needs a value")))
        };
        match (name, attached) {
            _ if !arg.starts_with('-') => options.add_operand(&arg).map_err(wrong)?,
            _ if !text.contains(&format!("\n  {name} ")) => return Err(help::unexpected(&command, &arg)),
            ("--keys", _) => options.keys = Some(value()?),
            ("--bootstrap-server", _) => options.bootstrap_server = Some(value()?),
            ("--command-config", _) => options.command_config = Some(value()?),
            ("--new-address", _) => options.new_address = Some(node(&value()?).map_err(wrong)?),
            ("--timeout", _) => {
                let seconds = value()?.parse().ok().filter(|seconds| *seconds > 0);
                options.timeout_seconds =
                    seconds.ok_or_else(|| wrong("--timeout needs seconds, at least 1".into()))?;
            }
            ("--allow-downgrade", None) => options.allows_downgrade = true,
            ("--follow", None) => options.follows = true,
            ("--previous", None) => options.is_previous = true,
            ("--dry-run", None) => options.is_dry_run = true,
            ("--force", None) => options.is_forced = true,
            ("--together", None) => options.is_together = true,
            ("--json", None) => options.is_json = true,
            _ => return Err(wrong(format!("{name} takes no value"))),
        }
    }
    let mistake = match (action, options.paths.len(), options.nodes.len()) {
        (Action::Keys, 0, _) => "DIR is missing",
        (Action::Sign | Action::Update, 0, _) => "FILE is missing",
        (_, _, 0) if !matches!(action, Action::Keys | Action::Sign) => "NODE is missing",
        _ if options.is_previous && options.follows => "--previous cannot be combined with --follow",
        (_, _, 2..) if options.new_address.is_some() => "--new-address is for one node only",
        _ => return Ok(cli::Command::Appliance(options)),
    };
    Err(wrong(mistake.into()))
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

    fn read(line: &str) -> Result<cli::Command, String> {
        parse(line.split(' ').map(String::from).collect::<Vec<_>>().into_iter())
    }

    #[test]
    fn nodes_get_the_default_port() {
        let Ok(cli::Command::Appliance(options)) = read("apply a=x b:1=y=z --keys=k fd00::1=v [::1]:2=w")
        else {
            panic!("rejected");
        };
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
            let error = read(line).unwrap_err();
            assert!(error.contains(expected), "{line}: {error}");
        }
    }
}
