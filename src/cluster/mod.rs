//! The words behind `corelog cluster` that are not those of `kafka-cluster.sh`: their command lines.
//!
//! `start` and `recover` work on directories and lie here; those that ask a running cluster are `tools::maintenance`.

mod local;
mod recover;

use crate::cli::{self, Args, StartOptions, start_option};
use crate::console;

/// What was asked for.
#[derive(Debug, PartialEq)]
pub enum Command {
    Start(local::Shape),
    Recover { file: String, is_forced: bool },
}

const USAGE: &str = "\
usage: corelog cluster COMMAND ...

  start                   a cluster on this machine, for trying
  drain, restore          moves all leadership off a broker, and back
  fill                    plans a new broker's share of every topic
  check-downgrade         says what forbids the way back to a release
  recover                 goes on with one controller when most are lost for good

As kafka-cluster.sh: cluster-id, list-endpoints, api-versions, unregister, unregister-controller.

Each has a --help of its own.
";

const START_USAGE: &str = "\
usage: corelog cluster start [-n NODES] [--dir DIR] [--port PORT] [--override KEY=VALUE]...

Starts a cluster on this machine's loopback, a process for each node, and stops it on Ctrl-C. All are brokers, the first three also controllers.

  -n NODES                1 to 32; 3 if not given, or as many as DIR has
  --dir DIR               has a folder for each node, with its server.properties, data and server.log; ./cluster if not given
  --port PORT             of the first node's clients; 9092 if not given. The next two are for its controller and its metrics, and each further
                          node has its three 10 higher. A node that DIR has keeps its ports
  --override KEY=VALUE    a setting of all nodes, for this run
";

const RECOVER_USAGE: &str = "\
usage: corelog cluster recover FILE [--force]

For a cluster that has lost most of its controllers for good. Says how far the metadata log of the node with this server.properties reaches.
With --force it makes that controller the only voter, with what it has. The node must not run.
";

/// Reads what follows `cluster`; `None` if it is for Kafka's tool.
pub fn parse(word: &str, rest: &[String]) -> Option<Result<cli::Command, String>> {
    let args = rest.to_vec();
    let (usage, command) = match word {
        "--help" | "-h" => return Some(Ok(cli::Command::Help(USAGE.to_owned()))),
        "start" => (START_USAGE, start(args.into_iter())),
        "recover" => (RECOVER_USAGE, recover(args)),
        _ => {
            return tools::find(&format!("cluster {word}"))
                .map(|tool| Ok(cli::Command::Tool { name: tool.name, args }));
        }
    };
    if rest.iter().any(|arg| arg == "--help" || arg == "-h") {
        return Some(Ok(cli::Command::Help(usage.to_owned())));
    }
    Some(command.map(cli::Command::Cluster).ok_or_else(|| usage.trim_end().to_owned()))
}

/// Does it; the exit code.
pub fn run(command: &Command) -> u8 {
    let done = match command {
        Command::Start(shape) => local::run(shape),
        Command::Recover { file, is_forced } => {
            recover::run(file, *is_forced).map(|text| console::answer(&text, 0))
        }
    };
    done.unwrap_or_else(|why| {
        console::complain(&format!("corelog: {why}"));
        1
    })
}

fn start(mut args: Args) -> Option<Command> {
    let (mut count, mut dir, mut port, mut options) =
        (None, "cluster".to_owned(), 9092, StartOptions::default());
    while let Some(arg) = args.next() {
        match arg.as_str() {
            "-n" => {
                count =
                    Some(args.next()?.parse().ok().filter(|count| (1..=local::NODES_MAX).contains(count))?)
            }
            "--dir" => dir = args.next()?,
            "--port" => port = args.next()?.parse().ok().filter(|port| (1..=65_000).contains(port))?,
            _ if arg.starts_with("--override") && start_option(&arg, &mut args, &mut options).ok()? => {}
            _ => return None,
        }
    }
    Some(Command::Start(local::Shape { count, dir, port, overrides: options.overrides }))
}

fn recover(args: Vec<String>) -> Option<Command> {
    let (forces, files): (Vec<String>, Vec<String>) = args.into_iter().partition(|arg| arg == "--force");
    let [file] = <[String; 1]>::try_from(files).ok()?;
    Some(Command::Recover { file, is_forced: !forces.is_empty() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_help_names_every_command() {
        let tools::Grammar::Nested(kafkas) = tools::cluster_tool::TOOL.grammar else {
            panic!("it has commands")
        };
        let ours = tools::maintenance::TOOLS.iter().filter_map(|tool| tool.name.strip_prefix("cluster "));
        let words: Vec<_> = USAGE.split([' ', '\n', ',', '.']).collect();
        assert!(ours.clone().count() > 0);
        for name in kafkas.iter().map(|command| command.name).chain(ours) {
            assert!(words.contains(&name), "{name}");
        }
    }
}
