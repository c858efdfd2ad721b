//! `kafka-reassign-partitions.sh`: moves replicas to other brokers or log directories.
//!
//! `plan.rs` validates and generates plans, `verify.rs` reports progress, and `throttle.rs` sets the
//! throttles.

pub(crate) mod plan;
mod throttle;
mod verify;

use crate::cli::options::{COMMAND_CONFIG, Opt, Options};
use crate::cli::{EarlyExit, Outcome};
use crate::{Grammar, Streams, Tool, Uncaught};
use kafka_client::admin::offsets::{PartitionName, shown};
use kafka_client::admin::reassignment_plan::{Assignment, Dirs, Replica, joined};
use kafka_client::admin::replicas::reassign;
use kafka_client::admin::topics::Reassignment;
use kafka_client::cluster::{Cluster, Route, load};
use kafka_client::failure::{ErrorKind, Exception};
use protocol::client::alter_replica_log_dirs::{
    AlterReplicaLogDir, AlterReplicaLogDirTopic, AlterReplicaLogDirsRequest,
};
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

pub static TOOL: Tool = Tool {
    name: "reassign-partitions",
    script: "kafka-reassign-partitions.sh",
    class: "ReassignPartitionsCommand",
    description: "Move replicas between brokers or log directories.\n\
                  Write a plan or --generate one, start it with --execute, then run --verify until it has \
                  finished.",
    examples: &[
        "--bootstrap-server localhost:9092 --execute --reassignment-json-file plan.json --throttle \
         50000000",
        "--bootstrap-server localhost:9092 --verify --reassignment-json-file plan.json",
    ],
    grammar: Grammar::Flat,
    options: &[
        Opt::flag(
            &["verify"],
            "Print the progress of a plan, and remove the throttles once it has finished.",
        ),
        Opt::flag(&["generate"], "Print a proposed plan. Nothing is moved."),
        Opt::flag(&["execute"], "Start the reassignments of a plan."),
        Opt::flag(&["cancel"], "Cancel the reassignments of a plan."),
        Opt::flag(&["list"], "Print the reassignments in progress."),
        Opt::text(&["bootstrap-server"], "host:port,...", "Brokers to connect to.").optional(),
        COMMAND_CONFIG,
        Opt::text(
            &["reassignment-json-file"],
            "file",
            "The plan, in which log_dirs is optional:\n\
             {\"version\":1,\"partitions\":[{\"topic\":\"orders\",\"partition\":0, \
             \"replicas\":[1,2],\"log_dirs\":[\"/data/a\",\"any\"]}]}",
        ),
        Opt::text(
            &["topics-to-move-json-file"],
            "file",
            "With --generate: the topics to place:\n\
             {\"version\":1,\"topics\":[{\"topic\":\"orders\"}]}",
        ),
        Opt::text(&["broker-list"], "1,2,...", "With --generate: the brokers that may receive replicas."),
        Opt::text(
            &["bootstrap-controller"],
            "host:port,...",
            "With --cancel or --list: controllers to connect to, instead of brokers.",
        )
        .optional(),
        Opt::flag(&["disable-rack-aware"], "With --generate: ignore broker.rack."),
        Opt::number(
            &["throttle"],
            "Long",
            "bytes/s",
            "Limit replication traffic between brokers. -1 sets no limit.",
        )
        .default("-1"),
        Opt::number(
            &["replica-alter-log-dirs-throttle"],
            "Long",
            "bytes/s",
            "Limit copying between the log directories of a broker. -1 sets no limit.",
        )
        .default("-1"),
        Opt::number(
            &["timeout"],
            "Long",
            "ms",
            "How long to wait for moves between log directories to start.",
        )
        .default("10000"),
        Opt::flag(
            &["additional"],
            "With --execute: allow other reassignments to be in progress. Also changes their throttle.",
        ),
        Opt::flag(&["preserve-throttles"], "With --verify or --cancel: keep the throttles in place."),
        Opt::flag(
            &["disallow-replication-factor-change"],
            "Reject a plan that changes the replica count of a partition.",
        ),
    ],
    uncaught: Uncaught::Trace,
    runs_without_options: false,
    run,
};

/// Each action with its required and its allowed options. `--command-config` is always allowed.
const ACTIONS: [(&str, &[&str], &[&str]); 5] = [
    ("generate", &["topics-to-move-json-file", "broker-list"], &["bootstrap-server", "disable-rack-aware"]),
    (
        "execute",
        &["reassignment-json-file"],
        &[
            "additional",
            "bootstrap-server",
            "throttle",
            "replica-alter-log-dirs-throttle",
            "timeout",
            "disallow-replication-factor-change",
        ],
    ),
    ("verify", &["reassignment-json-file"], &["bootstrap-server", "preserve-throttles"]),
    (
        "cancel",
        &["reassignment-json-file"],
        &["bootstrap-server", "bootstrap-controller", "preserve-throttles", "timeout"],
    ),
    ("list", &[], &["bootstrap-server", "bootstrap-controller"]),
];

fn run(options: &Options, streams: &mut Streams<'_>) -> Outcome {
    let usage = |text: String| Err(EarlyExit::Usage(text));
    let mut requested = ACTIONS.iter().filter(|(action, ..)| options.has(action));
    let (Some((action, needed, allowed)), None) = (requested.next(), requested.next()) else {
        let all: Vec<String> = ACTIONS.iter().map(|(action, ..)| format!("--{action}")).collect();
        return usage(format!("Command must include exactly one action: {}", all.join(", ")));
    };
    match (options.has("bootstrap-server"), options.has("bootstrap-controller")) {
        (true, true) => {
            return usage(
                "Please don't specify both --bootstrap-server and --bootstrap-controller".to_owned(),
            );
        }
        (false, false) => {
            return usage("Please specify either --bootstrap-server or --bootstrap-controller".to_owned());
        }
        _ => {}
    }
    options.require(needed)?;
    let is_fine = |name: &str| {
        name == *action || name == "command-config" || needed.contains(&name) || allowed.contains(&name)
    };
    let unexpected = TOOL.options.iter().find(|opt| options.has(opt.names[0]) && !is_fine(opt.names[0]));
    if let Some(opt) = unexpected {
        let name = options.shown(opt.names[0]);
        return usage(format!("Option \"{name}\" can't be used with action \"[{action}]\""));
    }
    match act(action, options, streams) {
        Ok(()) => Ok(0),
        Err(EarlyExit::Thrown(exception)) if exception.is_terse() => {
            writeln!(streams.out, "{}", exception.message())?;
            Ok(1)
        }
        Err(EarlyExit::Thrown(exception)) => {
            writeln!(streams.out, "Error: {}\n{}", exception.message(), exception.trace())?;
            Ok(1)
        }
        Err(exit) => Err(exit),
    }
}

fn act(action: &str, options: &Options, streams: &mut Streams<'_>) -> Result<(), EarlyExit> {
    let config = load(options.value("command-config"))?;
    let controllers = options.value("bootstrap-controller");
    let servers = controllers.or(options.value("bootstrap-server")).unwrap_or_default();
    let mut cluster = Cluster::new(servers, controllers.is_some(), config)?;
    let file = |name: &str| options.value(name).unwrap_or_default();
    match action {
        "verify" => verify::run(
            &mut cluster,
            &plan::read(file("reassignment-json-file"))?,
            options.has("preserve-throttles"),
            streams,
        ),
        "generate" => {
            let brokers = options.value("broker-list").unwrap_or_default();
            let is_by_rack = !options.has("disable-rack-aware");
            plan::generate(&mut cluster, file("topics-to-move-json-file"), brokers, is_by_rack, streams)
        }
        "execute" => execute(options, &mut cluster, file("reassignment-json-file"), streams),
        "cancel" => cancel(options, &mut cluster, file("reassignment-json-file"), streams),
        _ => list(&mut cluster, streams),
    }
}

fn list(cluster: &mut Cluster, streams: &mut Streams<'_>) -> Result<(), EarlyExit> {
    let moves = cluster.reassignments(None).map_err(Exception::executed)?;
    if moves.is_empty() {
        return Ok(writeln!(streams.out, "No partition reassignments found.")?);
    }
    writeln!(streams.out, "Current partition reassignments:")?;
    for (name, Reassignment { replicas, adding, removing }) in &moves {
        let part = |what: &str, ids: &[i32]| {
            if ids.is_empty() { String::new() } else { format!(" {what}: {}.", joined(ids)) }
        };
        let adding = part("adding", adding);
        let removing = part("removing", removing);
        writeln!(streams.out, "{}: replicas: {}.{adding}{removing}", shown(name), joined(replicas))?;
    }
    Ok(())
}

fn execute(
    options: &Options,
    cluster: &mut Cluster,
    path: &str,
    streams: &mut Streams<'_>,
) -> Result<(), EarlyExit> {
    // The numbers are parsed before any reassignment starts.
    let between_brokers: i64 = options.number("throttle")?.unwrap_or(-1);
    let between_dirs: i64 = options.number("replica-alter-log-dirs-throttle")?.unwrap_or(-1);
    let timeout = timeout(options)?;
    let (proposed, dirs) = plan::checked(plan::read(path)?)?;
    let in_progress = cluster.reassignments(None).map_err(Exception::executed)?;
    if !options.has("additional") && !in_progress.is_empty() {
        return Err(Exception::terse(
            "Cannot execute because there is an existing partition assignment.  Use --additional to override this and create a \
             new partition assignment in addition to the existing one. The --additional flag can also be used to change the \
             throttle by resubmitting the current reassignment.",
        )
        .into());
    }
    let known: Vec<i32> = cluster.nodes().map_err(Exception::executed)?.iter().map(|node| node.id).collect();
    let brokers: BTreeSet<i32> = proposed.values().flatten().copied().collect();
    if let Some(id) = brokers.iter().find(|id| !known.contains(id)) {
        return Err(Exception::new(ErrorKind::CommandFailed, format!("Unknown broker id {id}")).into());
    }
    let current = plan::current(cluster, &proposed)?;
    let current_dirs = dirs_of(cluster, &current)?;
    writeln!(
        streams.out,
        "Current partition replica assignment\n\n{}\n\nSave this to use as the --reassignment-json-file option during rollback",
        plan::write(&current, &current_dirs)
    )?;
    if between_brokers >= 0 || between_dirs >= 0 {
        writeln!(
            streams.out,
            "Warning: You must run --verify periodically, until the reassignment completes, to ensure the throttle is removed."
        )?;
    }
    if between_brokers >= 0 {
        throttle::limit_moves(cluster, &in_progress, &proposed, &current, between_brokers, streams)?;
    }
    if between_dirs >= 0 {
        throttle::limit_dirs(cluster, &dirs, between_dirs, streams)?;
    }
    let wanted: BTreeMap<PartitionName, Option<Vec<i32>>> =
        proposed.iter().map(|(name, replicas)| (name.clone(), Some(replicas.clone()))).collect();
    let errors = reassign(cluster, &wanted, !options.has("disallow-replication-factor-change"))?;
    if !errors.is_empty() {
        return Err(Exception::terse(format!("Error reassigning partition(s):\n{}", lines(&errors))).into());
    }
    let plural = if proposed.len() == 1 { "" } else { "s" };
    let names = joined(proposed.keys().map(shown));
    writeln!(streams.out, "Successfully started partition reassignment{plural} for {names}")?;
    move_dirs(cluster, dirs, timeout, streams)
}

/// How long brokers may take to begin moves between their directories.
fn timeout(options: &Options) -> Result<Duration, EarlyExit> {
    let ms: i64 = options.number("timeout")?.unwrap_or(10_000);
    Ok(Duration::from_millis(ms.try_into().unwrap_or(0)))
}

fn lines(errors: &BTreeMap<PartitionName, Exception>) -> String {
    let line =
        |(name, exception): (&PartitionName, &Exception)| format!("{}: {}", shown(name), exception.message());
    errors.iter().map(line).collect::<Vec<_>>().join("\n")
}

fn cancel(
    options: &Options,
    cluster: &mut Cluster,
    path: &str,
    streams: &mut Streams<'_>,
) -> Result<(), EarlyExit> {
    let timeout = timeout(options)?;
    let targets = plan::read(path)?;
    let names: Vec<PartitionName> = targets.0.iter().map(|(name, _)| name.clone()).collect();
    let in_progress = cluster.reassignments(Some(&names)).map_err(Exception::executed)?;
    let active: BTreeMap<PartitionName, Option<Vec<i32>>> = in_progress
        .into_iter()
        .filter(|(_, moved)| !moved.adding.is_empty() || !moved.removing.is_empty())
        .map(|(name, _)| (name, None))
        .collect();
    if active.is_empty() {
        writeln!(streams.out, "None of the specified partition reassignments are active.")?;
    } else {
        let errors = reassign(cluster, &active, true)?;
        if !errors.is_empty() {
            let plural = if errors.len() == 1 { "" } else { "s" };
            let why = format!("Error cancelling partition reassignment{plural} for:\n{}", lines(&errors));
            return Err(Exception::terse(why).into());
        }
        let plural = if active.len() == 1 { "" } else { "s" };
        let names = joined(active.keys().map(shown));
        writeln!(streams.out, "Successfully cancelled partition reassignment{plural} for: {names}")?;
    }
    let moving: Dirs = verify::dir_states(cluster, &targets.1)?
        .into_iter()
        .filter_map(|(replica, state)| match state {
            verify::DirState::Active { current, .. } => Some((replica, current)),
            _ => None,
        })
        .collect();
    if moving.is_empty() {
        // Kafka prints no newline here.
        write!(streams.out, "None of the specified partition moves are active.")?;
    } else {
        move_dirs(cluster, moving, timeout, streams)?;
    }
    if options.has("preserve-throttles") { Ok(()) } else { throttle::clear(cluster, &targets.0, streams) }
}

/// The current log directory of each replica.
fn dirs_of(cluster: &mut Cluster, current: &Assignment) -> Result<Dirs, Exception> {
    let replicas = current
        .iter()
        .flat_map(|((topic, index), brokers)| brokers.iter().map(|id| (*id, topic.clone(), *index)));
    let found = verify::replica_dirs(cluster, &replicas.collect::<Vec<_>>())?;
    Ok(found.into_iter().filter_map(|(replica, (current, _))| Some((replica, current?))).collect())
}

/// Starts moves between log directories. Retries until each replica exists on its broker.
fn move_dirs(
    cluster: &mut Cluster,
    mut pending: Dirs,
    timeout: Duration,
    streams: &mut Streams<'_>,
) -> Result<(), EarlyExit> {
    let deadline = Instant::now() + timeout;
    while !pending.is_empty() {
        for replica in alter_dirs(cluster, &pending)? {
            let (id, topic, index) = &replica;
            let dir = pending.remove(&replica).unwrap_or_default();
            writeln!(
                streams.out,
                "Successfully started moving log directory to {dir} for replica {topic}-{index} with broker {id} "
            )?;
        }
        if pending.is_empty() {
            break;
        }
        if Instant::now() >= deadline {
            let plural = if pending.len() == 1 { "" } else { "s" };
            let names = joined(pending.keys().map(plan::replica));
            let why = format!("Timed out before log directory move{plural} could be started for: {names}");
            return Err(Exception::terse(why).into());
        }
        std::thread::sleep(Duration::from_millis(100));
    }
    Ok(())
}

/// Sends one AlterReplicaLogDirs to each broker. Returns the replicas whose moves have started.
fn alter_dirs(cluster: &mut Cluster, pending: &Dirs) -> Result<BTreeSet<Replica>, Exception> {
    const REPLICA_NOT_AVAILABLE: i16 = 9;
    let mut by_broker: BTreeMap<i32, BTreeMap<&str, BTreeMap<&str, Vec<i32>>>> = BTreeMap::new();
    for ((id, topic, index), dir) in pending {
        let dirs = by_broker.entry(*id).or_default();
        dirs.entry(dir).or_default().entry(topic).or_default().push(*index);
    }
    let mut begun = BTreeSet::new();
    for (id, dirs) in by_broker {
        let topics = |topics: BTreeMap<&str, Vec<i32>>| {
            let topics = topics.into_iter();
            topics
                .map(|(name, partitions)| AlterReplicaLogDirTopic {
                    name: name.to_owned().into(),
                    partitions,
                })
                .collect()
        };
        let dirs =
            dirs.into_iter().map(|(path, of)| AlterReplicaLogDir { path: path.into(), topics: topics(of) });
        let request = AlterReplicaLogDirsRequest { dirs: dirs.collect(), ..Default::default() };
        let rows: Vec<(Replica, i16)> =
            cluster.call("alterReplicaLogDirs", Route::Broker(id), |connection| {
                let response = connection.call_highest(&request)?;
                let rows = response.results.iter().flat_map(|topic| {
                    let row =
                    |row: &protocol::client::alter_replica_log_dirs::AlterReplicaLogDirPartitionResult| {
                        ((id, topic.topic_name.to_string(), row.partition_index), row.error_code)
                    };
                    topic.partitions.iter().map(row).collect::<Vec<_>>()
                });
                Ok(rows.collect())
            })?;
        for (replica, code) in rows {
            match code {
                0 => drop(begun.insert(replica)),
                // The replica is not on this broker yet.
                REPLICA_NOT_AVAILABLE => {}
                code => {
                    let cause = Exception::of_code(code, None).executed();
                    let why = format!("Failed to alter dir for {}", plan::replica(&replica));
                    let outer = Exception::new(ErrorKind::CommandFailed, why);
                    return Err(Exception { cause: Some(Box::new(cause)), ..outer });
                }
            }
        }
    }
    Ok(begun)
}
