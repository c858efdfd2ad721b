//! Finds the command that a command line names, and has that command parse the rest.
//!
//! A new command is a module of `commands`, with a variant of [`Command`] and an arm of [`parse`] here, its
//! text in the lists of `help.rs`, and an arm in `main.rs`. `stop` and `generate` are in this folder because
//! they need all commands.
//!
//! Invariant: parsing reads and writes nothing.

pub mod generate;
mod help;
#[cfg(test)]
mod reference;
pub mod stop;

use crate::args::{self, Exit, Reader};
use crate::commands::{
    appliance, cluster, config_check, doctor, inspect, link_tools, migrate, storage_tool, traffic,
};
use crate::node::start_script::PROCESS_ARGUMENT;
use crate::start::{self, StartOptions, container, strimzi};

#[derive(Debug, PartialEq)]
pub enum Command {
    /// No file: development mode.
    Develop(StartOptions),
    Start {
        file: String,
        options: StartOptions,
    },
    StartFromEnv(container::Args),
    Strimzi(strimzi::Args),
    CheckConfig(config_check::Options),
    Inspect(inspect::Options),
    Migrate(migrate::Options),
    Cluster(cluster::Command),
    Appliance(appliance::Options),
    Bench(Vec<String>),
    Stop(stop::StopFilter),
    Storage(storage_tool::Storage),
    /// One of Kafka's tools, which parses its own arguments.
    Tool {
        name: &'static str,
        args: Vec<String>,
    },
    LinkTools(String),
    Doctor(doctor::Options),
    /// `slow-requests` or `clients`.
    Traffic(traffic::Options),
    Generate(generate::Output),
}

/// `name` is `argv[0]`, which may include a path.
pub fn parse(name: &str, words: impl Iterator<Item = String>) -> Result<Command, Exit> {
    let words: Vec<String> = words.collect();
    let name = name.rsplit('/').next().unwrap_or_default();
    if name.starts_with("kafka-") {
        return parse_script(name, &words);
    }
    let Some((first, rest)) = words.split_first() else { return parse_development(&words) };
    match first.as_str() {
        "--help" | "-h" | "help" => Err(Exit::Help(help::of_words(rest)?)),
        "--version" | "-V" | "version" => Err(Exit::Version),
        "start" if rest.iter().any(|word| word == "--from-env") => {
            container::parse(rest).map(Command::StartFromEnv)
        }
        "start" => start::parse(rest, false).map(|(file, options)| Command::Start { file, options }),
        "config" => config_check::parse(rest).map(Command::CheckConfig),
        "inspect" => inspect::parse(rest).map(Command::Inspect),
        "migrate" => migrate::parse(rest).map(Command::Migrate),
        "cluster" => match cluster::find_tool(rest) {
            Some((name, args)) => Ok(Command::Tool { name, args: args.to_vec() }),
            None => cluster::parse(rest).map(Command::Cluster),
        },
        "appliance" => appliance::parse(rest).map(Command::Appliance),
        "strimzi" => strimzi::parse(rest).map(Command::Strimzi),
        "doctor" => doctor::parse(rest).map(Command::Doctor),
        "slow-requests" => traffic::parse(traffic::Subject::SlowRequests, rest).map(Command::Traffic),
        "clients" => traffic::parse(traffic::Subject::Clients, rest).map(Command::Traffic),
        "generate" => generate::parse(rest).map(Command::Generate),
        "bench" => {
            bench::help(rest).map_or(Ok(Command::Bench(rest.to_vec())), |it| Err(Exit::Help(it.into())))
        }
        "stop" => stop::parse(rest).map(Command::Stop),
        "storage" => storage_tool::parse(rest).map(Command::Storage),
        "link-tools" => link_tools::parse(rest).map(Command::LinkTools),
        option if option.starts_with('-') => parse_development(&words),
        other => {
            let tool = tools::find(other).ok_or_else(|| help::unknown_command(other))?;
            Ok(Command::Tool { name: tool.name, args: rest.to_vec() })
        }
    }
}

/// The binary was called through a link that is named like one of Kafka's scripts.
fn parse_script(name: &str, words: &[String]) -> Result<Command, Exit> {
    match name.trim_suffix(".sh") {
        "kafka-server-start" => {
            let is_renamed = words.first().is_some_and(|first| first == PROCESS_ARGUMENT);
            let (file, options) = start::parse(&words[usize::from(is_renamed)..], true)?;
            Ok(Command::Start { file, options })
        }
        "kafka-server-stop" => stop::parse(words).map(Command::Stop),
        "kafka-storage" => storage_tool::parse(words).map(Command::Storage),
        script => {
            let tool = tools::find(script).ok_or_else(|| {
                let all = Vec::from_iter(link_tools::scripts()).join(", ");
                format!("corelog: it does not stand in for {name}, only for {all}. Use Kafka's own tool of that name.")
            })?;
            Ok(Command::Tool { name: tool.name, args: words.to_vec() })
        }
    }
}

fn parse_development(words: &[String]) -> Result<Command, Exit> {
    let mut args = Reader::new(start::HELP, words);
    let mut options = StartOptions::default();
    while let Some(word) = args.next() {
        if args::is_help(word) {
            return Err(Exit::Help(help::overview()));
        } else if !options.read(&mut args)? {
            let known = ["--override", "--log-level", "--log-format", "--help", "--version"];
            let hint = args::suggestion(args.name(), known);
            return Err(
                format!("corelog: unknown option '{word}'{hint}\nRun `corelog --help` for usage.").into()
            );
        }
    }
    Ok(Command::Develop(options))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(line: &str) -> Result<Command, Exit> {
        let mut words = line.split(' ').map(str::to_string);
        let name = words.next().expect("a name");
        parse(&name, words)
    }

    #[test]
    fn no_arguments_mean_development_mode() {
        assert_eq!(read("/usr/bin/corelog"), Ok(Command::Develop(StartOptions::default())));
    }

    #[test]
    fn a_link_named_like_kafkas_script_behaves_as_it() {
        let plain = read("corelog start a.properties --override x=y=z");
        let Ok(Command::Start { file, options }) = plain else { panic!("{plain:?}") };
        let as_script = StartOptions { is_script: true, overrides: options.overrides.clone(), ..options };
        assert_eq!(
            read("/opt/kafka/bin/kafka-server-start.sh a.properties --override x=y=z"),
            Ok(Command::Start { file: file.clone(), options: as_script })
        );
        assert_eq!(
            (file.as_str(), options.overrides),
            ("a.properties", vec![("x".to_string(), "y=z".to_string())])
        );
        assert_eq!(read("corelog storage random-uuid"), read("./kafka-storage.sh random-uuid"));
        assert_eq!(read("kafka-server-stop.sh"), Ok(Command::Stop(stop::StopFilter::default())));
    }

    #[test]
    fn a_tool_is_found_by_its_name_or_its_script_name() {
        let tool = read("corelog topics --list");
        assert_eq!(tool, Ok(Command::Tool { name: "topics", args: vec!["--list".to_string()] }));
        for script in ["bin/kafka-topics.sh", "kafka-topics", "corelog kafka-topics.sh"] {
            assert_eq!(read(&format!("{script} --list")), tool);
        }
        assert_eq!(read("corelog link-tools bin"), Ok(Command::LinkTools("bin".to_string())));
        assert!(read("corelog link-tools").is_err());
    }

    #[test]
    fn storage_format_accepts_all_of_kafkas_option_syntaxes() {
        let long = read(
            "kafka-storage.sh format --cluster-id=abc --config f --standalone --feature a=1 --feature b=2",
        );
        assert_eq!(long, read("kafka-storage.sh format -t abc -cf -s -f a=1 -fb=2"));
        assert_eq!(long, read("kafka-storage.sh format -t=abc -c=f -s -f=a=1 -f=b=2"));
        assert_eq!(long, read("kafka-storage.sh format --cluster abc --conf=f -sf a=1 --feat b=2"));
    }

    #[test]
    fn an_override_without_a_value_sets_an_empty_string() {
        assert!(read("corelog start f --override broker.rack").is_ok());
        assert_eq!(
            read("corelog start f --override broker.rack"),
            read("corelog start f --override broker.rack=")
        );
    }

    #[test]
    fn help_with_a_command_is_that_commands_help() {
        for (name, text) in help::commands() {
            assert_eq!(read(&format!("corelog help {name}")), Err(Exit::Help(text.into())), "{name}");
            assert_eq!(read(&format!("corelog {name} --help")), Err(Exit::Help(text.into())), "{name}");
        }
        for tool in tools::help::all().filter(|tool| tool.name != "cluster") {
            assert_eq!(
                read(&format!("corelog help {}", tool.name)),
                Err(Exit::Help(tools::help::text(tool)))
            );
        }
    }

    #[test]
    fn a_mistyped_command_or_option_suggests_the_nearest() {
        for (line, meant) in [
            ("corelog topcs --list", "topics"),
            ("corelog help consumer-group", "consumer-groups"),
            ("corelog strat f", "start"),
            ("corelog format", "storage format"),
            ("corelog server.properties", "start server.properties"),
            ("corelog cluster drian", "drain"),
            ("corelog --overide a=b", "--override"),
            ("corelog start f --loglevel=debug", "--log-level"),
            ("corelog start --daemon f", "-daemon"),
            ("corelog inspect --take-over d", "--takeover"),
            ("corelog cluster start --prot 1", "--port"),
        ] {
            let error = args::tests::error(read(line));
            assert!(error.contains(&format!("Did you mean '{meant}'?")), "{line}: {error}");
        }
    }

    #[test]
    fn every_command_has_help() {
        for (line, words) in [
            ("corelog help", "development mode"),
            ("corelog start -h", "development mode"),
            ("corelog stop --help", "Stop only the node with this node.id"),
            ("kafka-server-stop.sh --help", "Stop only the node with this node.id"),
            ("kafka-server-start.sh --help", "USAGE: kafka-server-start.sh"),
            ("corelog config --help", "every key is known"),
            ("corelog inspect --help", "orphaned objects"),
            ("corelog storage --help", "random-uuid"),
            ("corelog storage format --help", "a quorum of this node alone"),
            ("kafka-storage.sh info -h", "log directories are formatted"),
        ] {
            let Err(Exit::Help(text)) = read(line) else { panic!("{line}") };
            assert!(text.contains(words) && text.ends_with('\n'), "{line}: {text}");
        }
        for line in
            ["corelog version", "corelog -V", "corelog start --version", "kafka-server-start.sh --version"]
        {
            assert_eq!(read(line), Err(Exit::Version), "{line}");
        }
    }

    #[test]
    fn invalid_arguments_get_kafkas_error_messages() {
        for (line, words) in [
            ("corelog storage", "kafka-storage: error: too few arguments"),
            ("corelog storage format -c f", "kafka-storage: error: argument --cluster-id/-t is required"),
            ("corelog storage format -t x", "kafka-storage: error: argument --config/-c is required"),
            (
                "corelog storage format -t x -c f -s -N",
                "argument --no-initial-controllers/-N: not allowed with argument --standalone/-s",
            ),
            ("corelog storage random-uuid extra", "unrecognized arguments: 'extra'"),
            ("corelog frob", "unknown command 'frob'"),
            ("corelog start", "Usage: corelog start"),
            ("corelog config check", "Usage: corelog config check"),
            ("corelog migrate", "Usage: corelog migrate check"),
            ("corelog migrate check --json", "--bootstrap-server is missing"),
            ("corelog migrate check --bootstrap-server a:1 --jmx a", "--jmx must be HOST:PORT"),
            ("corelog config show f", "Usage: corelog config check"),
            ("kafka-server-start.sh", "USAGE: kafka-server-start.sh"),
            ("corelog stop --now", "unexpected argument '--now'"),
            ("corelog --log-level loud", "--log-level loud: must be one of error, warn, info, debug"),
            ("corelog --log-format xml", "--log-format xml: must be one of human, logfmt, json, kafka"),
            (
                "bin/kafka-jmx.sh --list",
                "only for kafka-server-start.sh, kafka-server-stop.sh, kafka-storage.sh, kafka-topics.sh",
            ),
            ("corelog start f --override =x", "needs KEY=VALUE"),
            ("corelog start f --override --log-level", "needs KEY=VALUE"),
            ("corelog storage format --i", "ambiguous option: --i could match"),
            (
                "corelog storage format --standalone=false",
                "argument --standalone/-s: ignore implicit argument 'false'",
            ),
            ("corelog storage info -t x", "unrecognized arguments: '-t'"),
            ("corelog cluster", "drain"),
            ("corelog cluster start --replicas 3", "unexpected argument '--replicas'"),
            ("corelog cluster start -n 33", "-n must be a number from 1 to 32"),
            ("corelog cluster start --port=x", "--port must be a number"),
            ("corelog cluster recover f --froce", "unexpected argument '--froce'"),
            ("corelog start f g", "unexpected argument 'g'"),
        ] {
            let rejection = args::tests::error(read(line));
            assert!(rejection.contains(words), "{line}: {rejection}");
        }
    }
}
