//! Parses the subcommands of `corelog cluster` that `kafka-cluster.sh` does not have.
//!
//! `start` and `recover` work on directories and are implemented here. The subcommands for a running cluster
//! are in `tools::commands::maintenance`.

mod local;
mod recover;
mod resize;
mod secure;

use crate::cli::{self, Args, StartOptions, help, start_option};
use crate::output;

#[derive(Debug, PartialEq)]
pub enum Command {
    Start(local::ClusterOptions),
    Recover { file: String, is_forced: bool },
}

/// Parses the arguments after `cluster`; `None` if they are for `kafka-cluster.sh`.
pub fn parse(words: &[String]) -> Option<Result<cli::Command, String>> {
    let Some((word, rest)) = words.split_first() else { return Some(Err(help::CLUSTER.trim_end().into())) };
    let args = rest.to_vec();
    let (text, command) = match word.as_str() {
        "--help" | "-h" => return Some(Ok(cli::Command::Help(help::CLUSTER.into()))),
        "start" => (help::CLUSTER_START, start(args.into_iter())),
        "recover" => (help::CLUSTER_RECOVER, recover(args)),
        _ if word.starts_with('-') || kafkas_commands().any(|name| name == word) => return None,
        _ => {
            let tool = tools::find(&format!("cluster {word}")).ok_or_else(|| {
                let known =
                    ["start", "recover"].into_iter().chain(maintenance_commands()).chain(kafkas_commands());
                help::usage_error(
                    "cluster",
                    &format!("unknown command '{word}'{}", help::suggestion(word, known)),
                )
            });
            return Some(tool.map(|tool| cli::Command::Tool { name: tool.name, args }));
        }
    };
    if rest.iter().any(|arg| cli::is_help(arg)) {
        return Some(Ok(cli::Command::Help(text.into())));
    }
    Some(command.map(cli::Command::Cluster))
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
        Command::Start(spec) => local::run(spec),
        Command::Recover { file, is_forced } => {
            recover::run(file, *is_forced).map(|text| output::print(&text, 0))
        }
    };
    done.unwrap_or_else(|why| {
        output::print_error(&format!("corelog: {why}"));
        1
    })
}

fn start(mut args: Args) -> Result<Command, String> {
    let mut spec = local::ClusterOptions {
        count: None,
        dir: "cluster".into(),
        port: None,
        is_secure: false,
        overrides: Vec::new(),
    };
    let mut options = StartOptions::default();
    while let Some(arg) = args.next() {
        let (option, attached) =
            arg.split_once('=').map_or((&*arg, None), |(name, value)| (name, Some(value)));
        let wrong = |mistake: &str| help::usage_error("cluster start", &format!("{option} {mistake}"));
        let mut value =
            || attached.map(str::to_owned).or_else(|| args.next()).ok_or_else(|| wrong("needs a value"));
        let number = |text: String, max: u16| {
            let number = text.parse().ok().filter(|number| (1..=max).contains(number));
            number.ok_or_else(|| wrong(&format!("must be a number from 1 to {max}, not '{text}'")))
        };
        match option {
            "-n" => spec.count = Some(number(value()?, local::NODES_MAX)?),
            "--dir" => spec.dir = value()?,
            "--port" => spec.port = Some(number(value()?, 65_000)?),
            "--secure" if attached.is_none() => spec.is_secure = true,
            "--override" => _ = start_option(&arg, &mut args, &mut options)?,
            _ => return Err(help::unexpected("cluster start", &arg)),
        }
    }
    Ok(Command::Start(local::ClusterOptions { overrides: options.overrides, ..spec }))
}

fn recover(args: Vec<String>) -> Result<Command, String> {
    let (mut file, mut is_forced) = (None, false);
    for arg in args {
        match arg.as_str() {
            "--force" => is_forced = true,
            _ if file.is_none() && !arg.starts_with('-') => file = Some(arg),
            _ => return Err(help::unexpected("cluster recover", &arg)),
        }
    }
    let file = file.ok_or_else(|| help::usage_error("cluster recover", "FILE is missing"))?;
    Ok(Command::Recover { file, is_forced })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_help_names_every_command() {
        let words: Vec<_> = help::CLUSTER.split([' ', '\n', ',', '.']).collect();
        assert!(kafkas_commands().count() > 0 && maintenance_commands().count() > 0);
        for name in kafkas_commands().chain(maintenance_commands()) {
            assert!(words.contains(&name), "{name}");
        }
    }
}
