//! The command line of the storage tool. Its syntax and its errors are those of Kafka's parser, argparse4j.

use crate::args::{self, Exit};
use crate::format::{FormatArgs, InitialVoters};

pub const HELPS: &[&str] = &[HELP, FORMAT, INFO, RANDOM_UUID, VERSION_MAPPING, FEATURE_DEPENDENCIES];

const HELP: &str = "\
Format log directories and generate cluster ids

Usage: corelog storage COMMAND [OPTIONS]

Commands:
  format                Format the log directories of a new node
  info                  Show whether they are formatted
  random-uuid           Print a new cluster id
  version-mapping       Show the feature levels of a release
  feature-dependencies  Show what a feature level depends on

Run `corelog storage COMMAND --help` for the options, which are those of kafka-storage.sh.
";

const FORMAT: &str = "\
Format the log directories of a new node

Usage: corelog storage format --config FILE --cluster-id ID [OPTIONS]

Run it once, before the first start. A controller needs one of -s, -I and -N, unless its file sets
controller.quorum.voters.

Options:
  -c, --config FILE               The node's server.properties, for log.dirs and metadata.log.dir
  -t, --cluster-id ID             The same on every node; generate it with `corelog storage random-uuid`
  -s, --standalone                Create a quorum of this node alone
  -I, --initial-controllers LIST  Create a quorum of these voters: id@host:port:directory-id,...
  -N, --no-initial-controllers    Join a quorum that other nodes have created
  -r, --release-version VERSION   Use the feature levels of this release, such as 4.0. Default: the newest
  -f, --feature NAME=LEVEL        Override one feature level; repeatable
  -g, --ignore-formatted          Skip directories that are already formatted, instead of failing
  -S, --add-scram CREDENTIAL      Create a SCRAM user, as in 'SCRAM-SHA-512=[name=admin,password=secret]'; repeatable

Example:
  corelog storage format --standalone -t \"$(corelog storage random-uuid)\" -c server.properties
";

const INFO: &str = "\
Show whether a node's log directories are formatted, and for which cluster and node

Usage: corelog storage info --config FILE

Exit code: 0 if all are formatted and consistent, otherwise 1.
";

const RANDOM_UUID: &str = "\
Print a new cluster id

Usage: corelog storage random-uuid
";

const VERSION_MAPPING: &str = "\
Show the feature levels of a release, by default the newest

Usage: corelog storage version-mapping [--release-version VERSION]
";

const FEATURE_DEPENDENCIES: &str = "\
Show what a feature level depends on

Usage: corelog storage feature-dependencies --feature NAME=LEVEL [--feature NAME=LEVEL]...
";

/// The commands of Kafka's storage tool.
#[derive(Debug, PartialEq)]
pub enum Storage {
    Info { config: String },
    Format(FormatArgs),
    VersionMapping { release_version: Option<String> },
    FeatureDependencies { features: Vec<String> },
    RandomUuid,
}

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

pub fn parse(words: &[String]) -> Result<Storage, Exit> {
    let Some((command, rest)) = words.split_first() else {
        return Err(format!("{STORAGE_USAGE}kafka-storage: error: too few arguments").into());
    };
    args::check_help(HELP, &words[..1])?;
    if let Some(help) = HELPS.iter().find(|help| args::command_of(help) == format!("storage {command}")) {
        args::check_help(help, rest)?;
    }
    Ok(parse_command(command, rest)?)
}

fn parse_command(command: &str, words: &[String]) -> Result<Storage, String> {
    let usage = match command {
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
    for (option, value) in storage_options(command, words).map_err(|why| wrong(&why))? {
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
    Ok(match command {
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
    })
}

/// Reads options as Kafka's parser does, into their short names and values. A long name may be abbreviated,
/// short flags may be joined, and a value may be attached, with or without `=`.
fn storage_options(command: &str, words: &[String]) -> Result<Vec<(char, String)>, String> {
    let mut args = words.iter().cloned();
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
                let &(_, _, short, takes_value) = option;
                let rest = letters.as_str();
                if takes_value || rest.is_empty() || rest.starts_with('=') {
                    break (option, (!rest.is_empty()).then(|| rest.trim_prefix('=')));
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
