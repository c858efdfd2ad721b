//! Parses the subcommands of `corelog cluster` that `kafka-cluster.sh` does not have.
//!
//! `start`, `stop` and `recover` work on directories and are implemented here. The subcommands for a
//! running cluster are in `tools::commands::maintenance`.

mod dirs;
mod local;
mod recover;
mod resize;
mod secure;
mod stop;

use crate::args::{self, Exit, Reader};
use crate::{output, start};
use std::fmt::Display;
use std::str::FromStr;

pub const HELPS: &[&str] = &[HELP, START, STOP, RECOVER];

const HELP: &str = "\
Run a local cluster, or maintain a running one

Usage: corelog cluster COMMAND [OPTIONS]

Commands:
  start            Run a cluster on this machine, for experiments and tests
  stop             Stop a cluster that `start` runs
  status           Show brokers, quorum, disks, moves and problems
  balance          Even out replicas, leaders and load, as after adding a broker
  decommission     Move every replica off a broker, and unregister it
  strays           List and delete stray partition directories
  drain            Move all leadership off a broker
  restore          Give a drained broker its leadership back
  fill             Plan a new broker's share of every topic
  check-downgrade  List the feature levels that prevent a downgrade
  recover          Rebuild the quorum after a majority of controllers is lost

From kafka-cluster.sh: cluster-id, list-endpoints, api-versions, unregister, unregister-controller.

Run `corelog cluster COMMAND --help` for the options.
";

const START: &str = "\
Run a cluster on this machine, for experiments and tests

Usage: corelog cluster start [OPTIONS]

Starts one process per node, on loopback, and stops them on Ctrl-C. Every node is a broker, and the first
three are also controllers. A directory that already holds a cluster keeps its nodes, ports and data.
For such a directory, a higher -n adds brokers, and a lower one deletes the last nodes if they are
decommissioned. Both also work from a second terminal while the cluster runs.

Options:
  -n NODES              Number of nodes, 1 to 32. Default: 3, or as many as DIR holds
  --first-id ID         The first node's id in a new cluster; the others follow it. Default: 1
  --dir DIR             Holds each node's server.properties, data and server.log. Default: ./cluster
  --port PORT           The first node's client port, or 0 for free ports. Default: 9092
  -daemon               Run in the background. Returns once the cluster serves, and prints only its
                        bootstrap servers
  --secure              Create the cluster with TLS, SCRAM and ACLs. Writes DIR/admin.properties for clients
  --override KEY=VALUE  Override a setting on all nodes, for this run; repeatable. A new cluster of one
                        node keeps node.id, log.dirs and metadata.log.dir

Default ports:
  node  clients  controller  metrics
  1     9092     9093        9094
  2     9102     9103        9104
  3     9112     9113        9114
";

const STOP: &str = "\
Stop a cluster that `corelog cluster start` runs

Usage: corelog cluster stop [--dir DIR]

Stops only the nodes in DIR, and waits for their exit. Their data stays. A stopped cluster is no error.

Options:
  --dir DIR  The cluster's directory. Default: ./cluster
";

const RECOVER: &str = "\
Rebuild the quorum after a majority of controllers is lost

Usage: corelog cluster recover FILE [--force]

Prints the last epoch and offset in the metadata log of the stopped node that FILE configures. Follow the
procedure in docs/failures/recovery.md: this can lose acknowledged records.

Options:
  --force  Make this controller the only voter, with the metadata that it has
";

const DIR_DEFAULT: &str = "cluster";

#[derive(Debug, PartialEq)]
pub enum Command {
    Start(local::ClusterOptions),
    Stop(String),
    Recover { file: String, is_forced: bool },
}

/// The name and the arguments of the tool that runs `cluster WORDS`; `None` if the words are for [`parse`].
pub fn find_tool(words: &[String]) -> Option<(&'static str, &[String])> {
    let (word, rest) = words.split_first().filter(|(word, _)| !args::is_help(word))?;
    if word.starts_with('-') || kafkas_commands().any(|name| name == word) {
        return Some((tools::commands::cluster_tool::TOOL.name, words));
    }
    tools::find(&format!("cluster {word}")).map(|tool| (tool.name, rest))
}

pub fn parse(words: &[String]) -> Result<Command, Exit> {
    let (word, rest) = words.split_first().ok_or_else(|| HELP.trim_end().to_owned())?;
    match word.as_str() {
        "--help" | "-h" => Err(Exit::Help(HELP.into())),
        "start" => parse_start(rest),
        "stop" => parse_stop(rest),
        "recover" => parse_recover(rest),
        _ => {
            let known = ["start", "stop", "recover"]
                .into_iter()
                .chain(maintenance_commands())
                .chain(kafkas_commands());
            let hint = args::suggestion(word, known);
            Err(args::usage_error(HELP, &format!("unknown command '{word}'{hint}")).into())
        }
    }
}

fn kafkas_commands() -> impl Iterator<Item = &'static str> {
    let commands = match tools::commands::cluster_tool::TOOL.grammar {
        tools::Grammar::Nested(commands) => commands,
        tools::Grammar::Flat => &[],
    };
    commands.iter().map(|command| command.name)
}

fn maintenance_commands() -> impl Iterator<Item = &'static str> {
    tools::commands::maintenance::TOOLS.iter().filter_map(|tool| tool.name.strip_prefix("cluster "))
}

/// Returns the exit code.
pub fn run(command: &Command) -> u8 {
    let done = match command {
        Command::Start(spec) if spec.is_daemon => local::detach(spec),
        Command::Start(spec) => local::run(spec),
        Command::Stop(dir) => stop::run(dir.as_ref()).map(|()| 0),
        Command::Recover { file, is_forced } => {
            recover::run(file, *is_forced).map(|text| output::print(&text, 0))
        }
    };
    done.unwrap_or_else(|why| {
        output::print_error(&format!("corelog: {why}"));
        1
    })
}

fn parse_start(words: &[String]) -> Result<Command, Exit> {
    args::check_help(START, words)?;
    let mut args = Reader::new(START, words);
    let mut spec = local::ClusterOptions { dir: DIR_DEFAULT.into(), ..Default::default() };
    while args.next().is_some() {
        match args.name() {
            "-n" => spec.count = Some(number(&mut args, 1, local::NODES_MAX)?),
            "--first-id" => spec.first_id = Some(number(&mut args, 0, local::FIRST_ID_MAX)?),
            "--dir" => spec.dir = value(&mut args)?,
            "--port" => spec.port = Some(number(&mut args, 0, 65_000)?),
            "-daemon" if args.is_bare() => spec.is_daemon = true,
            "--secure" if args.is_bare() => spec.is_secure = true,
            "--override" => spec.overrides.push(start::read_override(&mut args)?),
            _ => return Err(args.unexpected()),
        }
    }
    Ok(Command::Start(spec))
}

fn value(args: &mut Reader<'_>) -> Result<String, Exit> {
    args.maybe_value().map(str::to_owned).ok_or_else(|| args.invalid("needs a value"))
}

fn number<T: FromStr + PartialOrd + Display>(args: &mut Reader<'_>, min: T, max: T) -> Result<T, Exit> {
    let text = value(args)?;
    let number = text.parse().ok().filter(|number| *number >= min && *number <= max);
    number.ok_or_else(|| args.invalid(&format!("must be a number from {min} to {max}, not '{text}'")))
}

fn parse_stop(words: &[String]) -> Result<Command, Exit> {
    args::check_help(STOP, words)?;
    let mut args = Reader::new(STOP, words);
    let mut dir = DIR_DEFAULT.to_owned();
    while args.next().is_some() {
        dir = if args.name() == "--dir" { args.value()? } else { return Err(args.unexpected()) };
    }
    Ok(Command::Stop(dir))
}

fn parse_recover(words: &[String]) -> Result<Command, Exit> {
    args::check_help(RECOVER, words)?;
    let mut args = Reader::new(RECOVER, words);
    let mut file = None;
    let mut is_forced = false;
    while let Some(word) = args.next() {
        match word {
            "--force" => is_forced = true,
            _ if file.is_none() && !word.starts_with('-') => file = Some(word.to_owned()),
            _ => return Err(args.unexpected()),
        }
    }
    Ok(Command::Recover { file: file.ok_or_else(|| args.error("FILE is missing"))?, is_forced })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_help_names_every_command() {
        let words: Vec<_> = HELP.split([' ', '\n', ',', '.']).collect();
        assert!(kafkas_commands().count() > 0 && maintenance_commands().count() > 0);
        for name in kafkas_commands().chain(maintenance_commands()) {
            assert!(words.contains(&name), "{name}");
        }
    }
}
