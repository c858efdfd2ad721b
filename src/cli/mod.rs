//! Parses the command line. The help texts are in `help.rs`.
//!
//! Invariant: nothing is read or written here; an invalid command line yields an error message, with exit
//! code 1.

pub mod generate;
pub mod help;
#[cfg(test)]
mod reference;
pub mod stop;

use crate::commands::inspect::remote::RemoteOptions;
use crate::commands::{cluster, traffic};
use crate::format::{FormatArgs, InitialVoters};
use crate::log::{Format, Level};
use crate::node::start_script::PROCESS_ARGUMENT;

#[derive(Debug, PartialEq)]
pub enum Command {
    /// Print this text.
    Help(String),
    Version,
    /// No file: development mode.
    Develop(StartOptions),
    Start {
        file: String,
        options: StartOptions,
    },
    /// `start --from-env`.
    StartFromEnv(crate::start::container::Args),
    Strimzi(crate::start::strimzi::Args),
    /// Validate a config file without starting a node.
    CheckConfig {
        file: String,
        overrides: Vec<(String, String)>,
    },
    /// Describe log dirs or a partition directory, and check whether a node can start on them.
    Inspect {
        dirs: Vec<String>,
        takes_over: bool,
    },
    /// `migrate check`.
    Migrate(crate::commands::migrate::Options),
    /// Compare the remote store with its metadata.
    InspectRemote(RemoteOptions),
    Cluster(cluster::Command),
    Appliance(crate::commands::appliance::Options),
    /// `corelog bench`, with its own arguments.
    Bench(Vec<String>),
    Stop(StopFilter),
    Storage(Storage),
    /// One of Kafka's tools, by name, with its own arguments.
    Tool {
        name: &'static str,
        args: Vec<String>,
    },
    /// Create links with the names of Kafka's scripts in this directory.
    LinkTools(String),
    Doctor(crate::commands::doctor::Options),
    /// `slow-requests` or `clients`.
    Traffic(traffic::Options),
    Generate(crate::cli::generate::Output),
}

/// Options for `start` and for development mode.
#[derive(Debug, Default, PartialEq)]
pub struct StartOptions {
    /// Settings that override the file's, in order.
    pub overrides: Vec<(String, String)>,
    pub log_level: Option<Level>,
    pub log_format: Option<Format>,
    /// Run in the background.
    pub is_daemon: bool,
    /// Started as `kafka-server-start.sh`.
    pub is_script: bool,
}

/// Selects the nodes to stop; all of them by default.
#[derive(Debug, Default, PartialEq)]
pub struct StopFilter {
    pub node_id: Option<String>,
    pub process_role: Option<String>,
}

/// The commands of Kafka's storage tool.
#[derive(Debug, PartialEq)]
pub enum Storage {
    Info { config: String },
    Format(FormatArgs),
    VersionMapping { release_version: Option<String> },
    FeatureDependencies { features: Vec<String> },
    RandomUuid,
}

/// The text is Kafka's.
const SCRIPT_START_USAGE: &str =
    "USAGE: kafka-server-start.sh [-daemon] server.properties [--override property=value]*";

/// The usage lines that `kafka-storage.sh` prints above an error.
const STORAGE_USAGE: &str = "\
usage: kafka-storage [-h]
                     {info,format,version-mapping,feature-dependencies,random-uuid}
                     ...
";

const FORMAT_USAGE: &str = "\
usage: kafka-storage format [-h] --config CONFIG --cluster-id CLUSTER_ID
                     [--add-scram ADD_SCRAM] [--ignore-formatted]
                     [--release-version RELEASE_VERSION]
                     [--feature FEATURE] [--standalone |
                     --no-initial-controllers |
                     --initial-controllers INITIAL_CONTROLLERS]
";

/// The options of the storage tool: the commands that have each, its long and short name, and whether it
/// takes a value.
const STORAGE_OPTIONS: [(&[&str], &str, char, bool); 9] = [
    (&["info", "format"], "--config", 'c', true),
    (&["format"], "--cluster-id", 't', true),
    (&["format"], "--add-scram", 'S', true),
    (&["format"], "--ignore-formatted", 'g', false),
    (&["format", "version-mapping"], "--release-version", 'r', true),
    (&["format", "feature-dependencies"], "--feature", 'f', true),
    (&["format"], "--standalone", 's', false),
    (&["format"], "--no-initial-controllers", 'N', false),
    (&["format"], "--initial-controllers", 'I', true),
];

/// The Kafka scripts that this binary replaces, besides the tools.
pub const SCRIPTS: [&str; 3] = ["kafka-server-start.sh", "kafka-server-stop.sh", "kafka-storage.sh"];

/// Parses the command line. `name` is `argv[0]`, which may include a path.
pub fn parse(name: &str, args: impl Iterator<Item = String>) -> Result<Command, String> {
    let mut args = args.collect::<Vec<_>>().into_iter();
    let name = name.rsplit('/').next().unwrap_or_default();
    match name.strip_suffix(".sh").unwrap_or(name) {
        "kafka-server-start" => {
            if args.as_slice().first().is_some_and(|first| first == PROCESS_ARGUMENT) {
                args.next();
            }
            return start(args, true);
        }
        "kafka-server-stop" => return stop(args),
        "kafka-storage" => return storage(args),
        script if script.starts_with("kafka-") => {
            let tool = tools::find(script).ok_or_else(|| {
                let all: Vec<&str> =
                    SCRIPTS.into_iter().chain(tools::TOOLS.iter().map(|tool| tool.script)).collect();
                let all = all.join(", ");
                format!("corelog: it does not stand in for {name}, only for {all}. Use Kafka's own tool of that name.")
            })?;
            return Ok(Command::Tool { name: tool.name, args: args.collect() });
        }
        _ => {}
    }
    if let [first, rest @ ..] = args.as_slice()
        && first == "cluster"
        && let Some(command) = cluster::parse(rest)
    {
        return command;
    }
    let first = args.as_slice().first().cloned();
    let rest = || Vec::from(&args.as_slice()[1..]).into_iter();
    match first.as_deref() {
        Some("--help" | "-h" | "help") => help_of(rest().as_slice()).map(Command::Help),
        Some("--version" | "-V" | "version") => Ok(Command::Version),
        Some("start") if rest().any(|arg| arg == "--from-env") => crate::start::container::parse(rest()),
        Some("start") => start(rest(), false),
        Some("config") => check_config(rest()),
        Some("inspect") => inspect(rest()),
        Some("migrate") => crate::commands::migrate::parse(rest()),
        Some("appliance") => crate::commands::appliance::parse(rest()),
        Some("strimzi") => crate::start::strimzi::parse(rest()),
        Some("doctor") => crate::commands::doctor::parse(rest()),
        Some("slow-requests") => traffic::parse(traffic::Subject::SlowRequests, rest()),
        Some("clients") => traffic::parse(traffic::Subject::Clients, rest()),
        Some("generate") => crate::cli::generate::parse(rest()),
        Some("bench") => Ok(bench::help(rest().as_slice())
            .map_or_else(|| Command::Bench(rest().collect()), |text| Command::Help(text.into()))),
        Some("stop") => stop(rest()),
        Some("storage") => storage(rest()),
        Some("link-tools") => match rest().as_slice() {
            all if all.iter().any(|arg| is_help(arg)) => Ok(Command::Help(help::LINK_TOOLS.into())),
            [] => Err(help::usage_error("link-tools", "DIR is missing")),
            [dir] if !dir.starts_with('-') => Ok(Command::LinkTools(dir.clone())),
            [.., last] => Err(help::unexpected("link-tools", last)),
        },
        Some(word) if !word.starts_with('-') => match tools::find(word) {
            Some(tool) => Ok(Command::Tool { name: tool.name, args: rest().collect() }),
            None => Err(help::unknown_command(word)),
        },
        _ => {
            let mut options = StartOptions::default();
            while let Some(arg) = args.next() {
                if is_help(&arg) {
                    return Ok(Command::Help(help::overview()));
                } else if !start_option(&arg, &mut args, &mut options)? {
                    let known = ["--override", "--log-level", "--log-format", "--help", "--version"];
                    let hint = help::suggestion(arg.split('=').next().unwrap_or_default(), known);
                    return Err(format!(
                        "corelog: unknown option '{arg}'{hint}\nRun `corelog --help` for usage."
                    ));
                }
            }
            Ok(Command::Develop(options))
        }
    }
}

pub fn is_help(arg: &str) -> bool {
    matches!(arg, "--help" | "-h")
}

/// The output of `corelog help WORDS`: the help of the longest command that the words start with.
fn help_of(words: &[String]) -> Result<String, String> {
    let Some(first) = words.first().filter(|word| *word != "help" && !is_help(word)) else {
        return Ok(help::overview());
    };
    let own = |name: &str| help::of(name).or_else(|| help::of(&format!("{name} check"))).map(str::to_owned);
    let find = |name: &str| own(name).or_else(|| tools::find(name).map(tools::help::text));
    let of_two = words.get(1).and_then(|second| {
        let name = format!("{first} {second}");
        // The other commands of `cluster` are those of Kafka's tool.
        find(&name).or_else(|| tools::find(first).map(tools::help::text))
    });
    of_two.or_else(|| find(first)).ok_or_else(|| help::unknown_command(first))
}

pub type Args = std::vec::IntoIter<String>;

/// Parses one start option with its value. Returns false if `arg` is not one.
pub fn start_option(arg: &str, args: &mut Args, options: &mut StartOptions) -> Result<bool, String> {
    let (option, attached) = match arg.split_once('=') {
        Some((option, value)) if option.starts_with("--") => (option, Some(value.to_string())),
        _ => (arg, None),
    };
    let mut value = |name: &str| {
        attached.clone().or_else(|| args.next()).ok_or_else(|| format!("corelog: {name} needs a value"))
    };
    match option {
        "--override" => {
            let pair = value("--override")?;
            // As in Kafka, a key alone sets the empty value.
            let (key, text) = pair.split_once('=').unwrap_or((&pair, ""));
            if key.trim().is_empty() || key.starts_with('-') {
                return Err(format!("corelog: --override needs KEY=VALUE, not '{pair}'"));
            }
            options.overrides.push((key.trim().to_string(), text.trim().to_string()));
        }
        "--log-level" => {
            let text = value("--log-level")?;
            let wrong = || format!("corelog: --log-level {text}: must be one of {}", Level::CHOICES);
            options.log_level = Some(Level::parse(&text).ok_or_else(wrong)?);
        }
        "--log-format" => {
            let text = value("--log-format")?;
            let wrong = || format!("corelog: --log-format {text}: must be one of {}", Format::CHOICES);
            options.log_format = Some(Format::parse(&text).ok_or_else(wrong)?);
        }
        _ => return Ok(false),
    }
    Ok(true)
}

fn start(mut args: Args, is_script: bool) -> Result<Command, String> {
    let (mut file, mut options) = (None, StartOptions { is_script, ..StartOptions::default() });
    while let Some(arg) = args.next() {
        if arg == "-daemon" {
            options.is_daemon = true;
        } else if is_help(&arg) {
            return Ok(Command::Help(if is_script {
                format!("{SCRIPT_START_USAGE}\n")
            } else {
                help::START.into()
            }));
        } else if arg == "--version" {
            return Ok(Command::Version);
        } else if start_option(&arg, &mut args, &mut options)? {
        } else if file.is_none() && !arg.starts_with('-') {
            file = Some(arg);
        } else if is_script {
            return Err(format!("corelog: unexpected argument '{arg}'\n{SCRIPT_START_USAGE}"));
        } else {
            return Err(help::unexpected("start", &arg));
        }
    }
    match file {
        Some(file) => Ok(Command::Start { file, options }),
        None if is_script => Err(SCRIPT_START_USAGE.to_owned()),
        None => Err(help::usage_error("start", "FILE is missing")),
    }
}

fn check_config(mut args: Args) -> Result<Command, String> {
    let (mut words, mut options) = (Vec::new(), StartOptions::default());
    while let Some(arg) = args.next() {
        if is_help(&arg) {
            return Ok(Command::Help(help::CONFIG_CHECK.into()));
        } else if arg.starts_with("--override") && start_option(&arg, &mut args, &mut options)? {
        } else if arg.starts_with("--") {
            let hint = "\nFor the configs of topics and brokers, use `corelog configs`.";
            return Err(help::unexpected("config check", &arg) + if words.is_empty() { hint } else { "" });
        } else {
            words.push(arg);
        }
    }
    match &words[..] {
        [check, file] if check == "check" => {
            Ok(Command::CheckConfig { file: file.clone(), overrides: options.overrides })
        }
        [check, _, extra, ..] if check == "check" => Err(help::unexpected("config check", extra)),
        [other, ..] if other != "check" => Err(help::unexpected("config check", other)),
        _ => Err(help::usage_error("config check", "FILE is missing")),
    }
}

fn inspect(args: Args) -> Result<Command, String> {
    if args.as_slice().iter().any(|arg| arg.split('=').next() == Some("--remote")) {
        return inspect_remote(args);
    }
    let (mut dirs, mut takes_over) = (Vec::new(), false);
    for arg in args {
        match arg.as_str() {
            "--takeover" => takes_over = true,
            "--help" | "-h" => return Ok(Command::Help(help::INSPECT.into())),
            option if option.starts_with('-') => return Err(help::unexpected("inspect", option)),
            _ => dirs.push(arg),
        }
    }
    match dirs.len() {
        0 => Err(help::usage_error("inspect", "DIR is missing")),
        2.. if !takes_over => Err(help::usage_error("inspect", "several directories need --takeover")),
        _ => Ok(Command::Inspect { dirs, takes_over }),
    }
}

fn inspect_remote(mut args: Args) -> Result<Command, String> {
    let (mut file, mut bootstrap_server, mut command_config) = (None, None, None);
    while let Some(arg) = args.next() {
        let (option, attached) =
            arg.split_once('=').map_or((&*arg, None), |(option, value)| (option, Some(value)));
        let slot = match option {
            "--remote" => &mut file,
            "--bootstrap-server" => &mut bootstrap_server,
            "--command-config" => &mut command_config,
            "--help" | "-h" => return Ok(Command::Help(help::INSPECT.into())),
            _ => return Err(help::unexpected("inspect", &arg)),
        };
        let value = attached.map(str::to_owned).or_else(|| args.next());
        *slot = Some(value.ok_or_else(|| format!("corelog: {option} needs a value"))?);
    }
    match file.zip(bootstrap_server) {
        Some((file, bootstrap_server)) => {
            Ok(Command::InspectRemote(RemoteOptions { file, bootstrap_server, command_config }))
        }
        None => Err(help::usage_error("inspect", "--remote needs --bootstrap-server")),
    }
}

fn stop(mut args: Args) -> Result<Command, String> {
    let mut wanted = StopFilter::default();
    while let Some(arg) = args.next() {
        let (option, attached) = match arg.split_once('=') {
            Some((option, value)) => (option, Some(value.to_string())),
            None => (arg.as_str(), None),
        };
        let slot = match option {
            "--node-id" => &mut wanted.node_id,
            "--process-role" => &mut wanted.process_role,
            "--help" | "-h" => return Ok(Command::Help(help::STOP.into())),
            _ => return Err(help::unexpected("stop", &arg)),
        };
        let value =
            attached.or_else(|| args.next()).ok_or_else(|| format!("corelog: {option} needs a value"))?;
        *slot = Some(value);
    }
    if wanted.node_id.is_some() && wanted.process_role.is_some() {
        wanted.process_role = None; // As in Kafka's script, the node id takes precedence.
    }
    Ok(Command::Stop(wanted))
}

fn storage(mut args: Args) -> Result<Command, String> {
    let Some(command) = args.next() else {
        return Err(format!("{STORAGE_USAGE}kafka-storage: error: too few arguments"));
    };
    if is_help(&command) {
        return Ok(Command::Help(help::STORAGE.into()));
    }
    if let Some(text) = help::of(&format!("storage {command}"))
        && args.as_slice().iter().any(|arg| is_help(arg))
    {
        return Ok(Command::Help(text.into()));
    }
    let usage = match command.as_str() {
        "format" => FORMAT_USAGE.to_string(),
        "info" => "usage: kafka-storage info [-h] --config CONFIG\n".to_string(),
        "version-mapping" => {
            "usage: kafka-storage version-mapping [-h]\n                     [--release-version RELEASE_VERSION]\n".to_string()
        }
        "feature-dependencies" => "usage: kafka-storage feature-dependencies [-h] --feature FEATURE\n".to_string(),
        "random-uuid" => "usage: kafka-storage random-uuid [-h]\n".to_string(),
        other => {
            return Err(format!(
                "{STORAGE_USAGE}kafka-storage: error: invalid choice: '{other}' (choose from 'info', 'format', \
                 'version-mapping', 'feature-dependencies', 'random-uuid')"
            ));
        }
    };
    let wrong = |why: &str| format!("{usage}kafka-storage: error: {why}");
    let mut config = None;
    let mut cluster_id = None;
    let mut format = FormatArgs::default();
    for (option, value) in storage_options(&command, args).map_err(|why| wrong(&why))? {
        match option {
            'c' => config = Some(value),
            't' => cluster_id = Some(value),
            'S' => format.add_scram.push(value),
            'g' => format.is_ignoring_formatted = true,
            'r' => format.release_version = Some(value),
            'f' => format.features.push(value),
            's' => choose(&mut format.voters, InitialVoters::Standalone, &wrong)?,
            'N' => choose(&mut format.voters, InitialVoters::Absent, &wrong)?,
            _ => choose(&mut format.voters, InitialVoters::Given(value), &wrong)?,
        }
    }
    let required = |value: Option<String>, names: &str| {
        value.ok_or_else(|| wrong(&format!("argument {names} is required")))
    };
    Ok(Command::Storage(match command.as_str() {
        "info" => Storage::Info { config: required(config, "--config/-c")? },
        "version-mapping" => Storage::VersionMapping { release_version: format.release_version },
        "feature-dependencies" if format.features.is_empty() => {
            return Err(wrong("argument --feature/-f is required"));
        }
        "feature-dependencies" => Storage::FeatureDependencies { features: format.features },
        "random-uuid" => Storage::RandomUuid,
        _ => {
            format.config = required(config, "--config/-c")?;
            format.cluster_id = required(cluster_id, "--cluster-id/-t")?;
            Storage::Format(format)
        }
    }))
}

/// Reads options as Kafka's parser does, into their short names and values. A long name may be abbreviated,
/// short flags may be joined, and a value may be attached, with or without `=`.
fn storage_options(command: &str, mut args: Args) -> Result<Vec<(char, String)>, String> {
    let known = || STORAGE_OPTIONS.iter().filter(|(commands, ..)| commands.contains(&command));
    let mut options = Vec::new();
    while let Some(arg) = args.next() {
        let unknown = || format!("unrecognized arguments: '{arg}'");
        let (&(_, long, short, takes_value), attached) = if arg.starts_with("--") {
            let (name, attached) =
                arg.split_once('=').map_or((&*arg, None), |(name, value)| (name, Some(value)));
            match known().filter(|(_, long, ..)| long.starts_with(name)).collect::<Vec<_>>()[..] {
                [] => return Err(unknown()),
                [option] => (option, attached),
                ref several => {
                    let names: Vec<&str> = several.iter().map(|(_, long, ..)| *long).collect();
                    return Err(format!("ambiguous option: {name} could match {}", names.join(", ")));
                }
            }
        } else {
            let mut letters = arg.strip_prefix('-').ok_or_else(unknown)?.chars();
            loop {
                let letter = letters.next();
                let option = known().find(|(_, _, short, _)| Some(*short) == letter).ok_or_else(unknown)?;
                let (&(_, _, short, takes_value), rest) = (option, letters.as_str());
                if takes_value || rest.is_empty() || rest.starts_with('=') {
                    break (option, (!rest.is_empty()).then(|| rest.strip_prefix('=').unwrap_or(rest)));
                }
                options.push((short, String::new()));
            }
        };
        let value = match (takes_value, attached) {
            (true, Some(value)) => value.to_owned(),
            (true, None) => {
                args.next().ok_or_else(|| format!("argument {long}/-{short}: expected one argument"))?
            }
            (false, Some(value)) => {
                return Err(format!("argument {long}/-{short}: ignore implicit argument '{value}'"));
            }
            (false, None) => String::new(),
        };
        options.push((short, value));
    }
    Ok(options)
}

fn choose(
    slot: &mut InitialVoters,
    new: InitialVoters,
    wrong: &dyn Fn(&str) -> String,
) -> Result<(), String> {
    if *slot != InitialVoters::Unspecified && std::mem::discriminant(slot) != std::mem::discriminant(&new) {
        return Err(wrong(&format!(
            "argument {}: not allowed with argument {}",
            new.option(),
            slot.option()
        )));
    }
    *slot = new;
    Ok(())
}

impl InitialVoters {
    fn option(&self) -> &'static str {
        match self {
            InitialVoters::Unspecified => "",
            InitialVoters::Standalone => "--standalone/-s",
            InitialVoters::Absent => "--no-initial-controllers/-N",
            InitialVoters::Given(_) => "--initial-controllers/-I",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(line: &str) -> Result<Command, String> {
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
        assert_eq!(read("kafka-server-stop.sh"), Ok(Command::Stop(StopFilter::default())));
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
        for (name, text) in help::COMMANDS {
            assert_eq!(read(&format!("corelog help {name}")), Ok(Command::Help(text.into())), "{name}");
            assert_eq!(read(&format!("corelog {name} --help")), Ok(Command::Help(text.into())), "{name}");
        }
        for tool in tools::help::all().filter(|tool| tool.name != "cluster") {
            assert_eq!(
                read(&format!("corelog help {}", tool.name)),
                Ok(Command::Help(tools::help::text(tool)))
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
            let error = read(line).expect_err(line);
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
            let Ok(Command::Help(text)) = read(line) else { panic!("{line}") };
            assert!(text.contains(words) && text.ends_with('\n'), "{line}: {text}");
        }
        for line in
            ["corelog version", "corelog -V", "corelog start --version", "kafka-server-start.sh --version"]
        {
            assert_eq!(read(line), Ok(Command::Version), "{line}");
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
            let rejection = read(line).expect_err(line);
            assert!(rejection.contains(words), "{line}: {rejection}");
        }
    }
}
