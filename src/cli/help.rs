//! The help of the binary and of the commands that are not among Kafka's tools. The tools' help is in
//! `tools::help`.
//!
//! `docs/reference/cli.md` is generated from these texts. The first line of each is its summary in the
//! overview.

use crate::commands::appliance;
use std::fmt::Write as _;

pub const START: &str = "\
Start a node from a server.properties file

Usage: corelog start [-daemon] FILE [OPTIONS]
       corelog start --from-env [FILE] [--save PATH] [OPTIONS]

The log directories must be formatted; see `corelog storage format`. Without a command, `corelog [OPTIONS]`
starts in development mode: one node on 127.0.0.1:9092 that formats and uses ./data. There,
--override rsm.config.dir=FOLDER turns tiered storage on, with FOLDER as the remote store.

Options:
  -daemon               Run in the background, with the output in $LOG_DIR/kafkaServer.out (default: ./logs)
  --from-env            As in Kafka's container images: read KAFKA_* variables over FILE or a mounted
                        server.properties, and format new log directories
  --save PATH           With --from-env: write the resulting server.properties and start nothing
  --override KEY=VALUE  Override a setting of the file; repeatable
  --log-level LEVEL     error, warn, info (default) or debug; also CORELOG_LOG
  --log-format FORMAT   human, logfmt, json or kafka; also CORELOG_LOG_FORMAT
                        Default: human on a terminal, otherwise logfmt

Example:
  corelog start server.properties --override num.partitions=4
";

pub const STOP: &str = "\
Stop the nodes that run on this machine

Usage: corelog stop [--node-id N] [--process-role ROLE]

Sends SIGTERM to every node that runs this executable as this user, and returns without waiting for the
controlled shutdown. Run by root as kafka-server-stop.sh, it also stops the nodes of other users.

Options:
  --node-id N          Stop only the node with this node.id
  --process-role ROLE  Stop only nodes with these roles: broker, controller, or broker,controller

Exit code: 0 if a node was signalled, 1 if none was found.
";

pub const CONFIG_CHECK: &str = "\
Report which settings of a file are rejected, unknown or without effect

Usage: corelog config check FILE [--override KEY=VALUE]...

Also warns of likely mistakes, such as a key that is set twice. Starts nothing and reads no log directory.

Exit code: 0 if a node would start and every key is known, 1 if it would not start, 2 if a key is unknown.
";

pub const INSPECT: &str = "\
Verify the log directories or the remote store of Corelog or Kafka

Usage: corelog inspect DIR
       corelog inspect --takeover DIR...
       corelog inspect --remote FILE --bootstrap-server HOST:PORT [--command-config FILE]

Reads every batch in DIR, a stopped node's log directory or one partition's directory, and reports offsets
and corruption. Nothing is modified.

Options:
  --takeover                    Report whether a node would start on these directories, and what that would
                                change. Pass every directory of log.dirs and metadata.log.dir
  --remote FILE                 List missing and orphaned objects in the remote store that FILE, a broker's
                                server.properties, describes
  --bootstrap-server HOST:PORT  The running cluster from which --remote reads __remote_log_metadata
  --command-config FILE         Client properties for TLS and SASL

Exit code: 0 on success, 1 if DIR or the store is unreadable or a node would not start, 2 if something is
corrupt, missing or orphaned (only without --takeover).
";

pub const STORAGE: &str = "\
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

const STORAGE_FORMAT: &str = "\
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

const STORAGE_INFO: &str = "\
Show whether a node's log directories are formatted, and for which cluster and node

Usage: corelog storage info --config FILE

Exit code: 0 if all are formatted and consistent, otherwise 1.
";

const STORAGE_RANDOM_UUID: &str = "\
Print a new cluster id

Usage: corelog storage random-uuid
";

const STORAGE_VERSION_MAPPING: &str = "\
Show the feature levels of a release, by default the newest

Usage: corelog storage version-mapping [--release-version VERSION]
";

const STORAGE_FEATURE_DEPENDENCIES: &str = "\
Show what a feature level depends on

Usage: corelog storage feature-dependencies --feature NAME=LEVEL [--feature NAME=LEVEL]...
";

pub const CLUSTER: &str = "\
Run a local cluster, or maintain a running one

Usage: corelog cluster COMMAND [OPTIONS]

Commands:
  start            Run a cluster on this machine, for experiments and tests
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

pub const CLUSTER_START: &str = "\
Run a cluster on this machine, for experiments and tests

Usage: corelog cluster start [OPTIONS]

Starts one process per node, on loopback, and stops them on Ctrl-C. Every node is a broker, and the first
three are also controllers. A directory that already holds a cluster keeps its nodes, ports and data.
For such a directory, a higher -n adds brokers, and a lower one deletes the last nodes if they are
decommissioned. Both also work from a second terminal while the cluster runs.

Options:
  -n NODES              Number of nodes, 1 to 32. Default: 3, or as many as DIR holds
  --dir DIR             Holds each node's server.properties, data and server.log. Default: ./cluster
  --port PORT           The first node's client port. Default: 9092
  --secure              Create the cluster with TLS, SCRAM and ACLs. Writes DIR/admin.properties for clients
  --override KEY=VALUE  Override a setting on all nodes, for this run; repeatable

Default ports:
  node  clients  controller  metrics
  1     9092     9093        9094
  2     9102     9103        9104
  3     9112     9113        9114
";

pub const CLUSTER_RECOVER: &str = "\
Rebuild the quorum after a majority of controllers is lost

Usage: corelog cluster recover FILE [--force]

Prints the last epoch and offset in the metadata log of the stopped node that FILE configures. Follow the
procedure in docs/recovery.md: this can lose acknowledged records.

Options:
  --force  Make this controller the only voter, with the metadata that it has
";

pub const LINK_TOOLS: &str = "\
Create links that are named after Kafka's scripts

Usage: corelog link-tools DIR

Called through such a link, for example kafka-topics.sh or kafka-topics, this executable acts as that script.
Existing links are replaced. Other files are left alone and reported, with exit code 1.
";

/// Every command of the binary itself, with its help.
pub const COMMANDS: [(&str, &str); 33] = [
    ("start", START),
    ("stop", STOP),
    ("config check", CONFIG_CHECK),
    ("migrate check", crate::commands::migrate::HELP),
    ("inspect", INSPECT),
    ("storage", STORAGE),
    ("storage format", STORAGE_FORMAT),
    ("storage info", STORAGE_INFO),
    ("storage random-uuid", STORAGE_RANDOM_UUID),
    ("storage version-mapping", STORAGE_VERSION_MAPPING),
    ("storage feature-dependencies", STORAGE_FEATURE_DEPENDENCIES),
    ("cluster", CLUSTER),
    ("cluster start", CLUSTER_START),
    ("cluster recover", CLUSTER_RECOVER),
    ("appliance", appliance::help::OVERVIEW),
    ("appliance keys", appliance::help::KEYS),
    ("appliance sign", appliance::help::SIGN),
    ("appliance status", appliance::help::STATUS),
    ("appliance logs", appliance::help::LOGS),
    ("appliance doctor", appliance::help::DOCTOR),
    ("appliance apply", appliance::help::APPLY),
    ("appliance update", appliance::help::UPDATE),
    ("appliance rollback", appliance::help::ROLLBACK),
    ("appliance reboot", appliance::help::REBOOT),
    ("bench", bench::HELP),
    ("bench compare", bench::HELP_COMPARE),
    ("bench merge", bench::HELP_MERGE),
    ("link-tools", LINK_TOOLS),
    ("strimzi", crate::start::strimzi::HELP),
    ("doctor", crate::commands::doctor::HELP),
    ("slow-requests", crate::commands::traffic::SLOW_REQUESTS_HELP),
    ("clients", crate::commands::traffic::CLIENTS_HELP),
    ("generate", crate::cli::generate::HELP),
];

/// The commands that the overview lists above the tools.
const LISTED: [&str; 15] = [
    "start",
    "stop",
    "storage",
    "config check",
    "migrate check",
    "inspect",
    "doctor",
    "slow-requests",
    "clients",
    "cluster",
    "appliance",
    "strimzi",
    "bench",
    "link-tools",
    "generate",
];

/// The help of one of [`COMMANDS`].
pub fn of(command: &str) -> Option<&'static str> {
    COMMANDS.iter().find(|(name, _)| *name == command).map(|(_, text)| *text)
}

/// The output of `corelog --help`.
pub fn overview() -> String {
    let mut text = "\
Corelog, a drop-in replacement for the Apache Kafka 4.4 broker

Usage: corelog [OPTIONS]          Start in development mode: 127.0.0.1:9092, data in ./data
       corelog COMMAND [ARGS]...

Commands:
"
    .to_owned();
    for name in LISTED {
        let summary = of(name).and_then(|text| text.lines().next()).unwrap_or_default();
        let _ = writeln!(text, "  {name:26} {summary}");
    }
    text += "\nTools, with the options of Kafka's scripts:\n";
    for tool in tools::help::all().filter(|tool| !tool.name.starts_with("cluster")) {
        let _ = writeln!(text, "  {:26} {}", tool.name, tools::help::summary(tool).trim_end_matches('.'));
    }
    text + "
Options:
  --override, --log-level, --log-format   As for `corelog start`
  -h, --help                              Print this help
  -V, --version                           Print the version

Run `corelog help COMMAND` for a command's options and examples.
"
}

/// Formats a usage error of `command`, followed by its usage lines.
pub fn usage_error(command: &str, mistake: &str) -> String {
    let text = of(command).expect("only the binary's own commands report usage errors");
    let usage = text.split("\n\n").find(|part| part.starts_with("Usage:")).unwrap_or_default().trim_end();
    format!("corelog {command}: {mistake}\n\n{usage}\nRun `corelog help {command}` for details.")
}

/// Rejects an argument of `command`, and suggests the nearest option that its help names.
pub fn unexpected(command: &str, arg: &str) -> String {
    let words = of(command).unwrap_or_default().split([' ', '\n', '[', ']', ',', '`']);
    let options = words.filter(|word| arg.starts_with('-') && word.starts_with('-') && word.len() > 2);
    let name = arg.split('=').next().unwrap_or_default();
    usage_error(command, &format!("unexpected argument '{arg}'{}", suggestion(name, options)))
}

pub fn unknown_command(word: &str) -> String {
    let names = COMMANDS.iter().map(|(name, _)| *name).chain(tools::help::all().map(|tool| tool.name));
    let names: Vec<&str> = names.chain(["help", "version"]).collect();
    let bare = word.trim_start_matches("kafka-").trim_end_matches(".sh");
    let hint = match names.iter().find(|name| name.split_once(' ').is_some_and(|(_, last)| last == bare)) {
        _ if word.ends_with(".properties") => {
            format!(". Did you mean 'start {}'?", crate::output::shell_word(word))
        }
        Some(name) => format!(". Did you mean '{name}'?"),
        None => suggestion(bare, names),
    };
    format!("corelog: unknown command '{word}'{hint}\nRun `corelog --help` for the list of commands.")
}

/// The end of a sentence that suggests the nearest of `known`; empty if none is close.
pub fn suggestion<'a>(word: &str, known: impl IntoIterator<Item = &'a str>) -> String {
    kafka_client::warning::nearest(word, known)
        .map(|name| format!(". Did you mean '{name}'?"))
        .unwrap_or_default()
}
