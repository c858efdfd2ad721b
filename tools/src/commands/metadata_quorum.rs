//! `kafka-metadata-quorum.sh`: describes the KRaft quorum, and adds or removes voters.

use crate::cli::options::{Command, Opt, Options};
use crate::cli::{EarlyExit, Outcome, given, table};
use crate::commands::cluster_tool::unregister;
use crate::{Grammar, Streams, Tool, Uncaught};
use kafka_client::admin::entry_result;
use kafka_client::admin::quorum::describe;
use kafka_client::calendar;
use kafka_client::client_config::{self, Client};
use kafka_client::cluster::{Cluster, Route, load};
use kafka_client::failure::{ErrorKind, Exception};
use kafka_client::json::quoted;
use metadata::config::Props;
use protocol::client::add_raft_voter::{AddRaftVoterRequest, Listener};
use protocol::client::describe_quorum::{DescribeQuorumResponse, ReplicaState};
use protocol::client::remove_raft_voter::RemoveRaftVoterRequest;
use protocol::{ErrorCode, Uuid};

const DRY_RUN: Opt = Opt::flag(&["dry-run"], "Print the change without applying it.");

pub static TOOL: Tool = Tool {
    name: "metadata-quorum",
    script: "kafka-metadata-quorum.sh",
    class: "MetadataQuorumCommand",
    description: "Inspect the KRaft quorum, and add or remove voters.",
    examples: &["--bootstrap-server localhost:9092 describe --status"],
    grammar: Grammar::Nested(&[
        Command {
            name: "describe",
            help: "Print the state of the quorum.",
            options: &[
                Opt::flag(&["status"], "Print the leader, epoch, high watermark, voters and observers."),
                Opt::flag(&["replication"], "Print the log end offset and lag of each replica."),
                Opt::flag(&["human-readable"], "With --replication: print ages instead of timestamps."),
            ],
        },
        Command {
            name: "add-controller",
            help: "Make the controller configured in --command-config a voter.",
            options: &[DRY_RUN],
        },
        Command {
            name: "remove-controller",
            help: "Remove a voter from the quorum.",
            options: &[
                Opt::number(&["controller-id", "i"], "Integer", "", "Node id of the voter.").required(),
                Opt::text(
                    &["controller-directory-id", "d"],
                    "",
                    "Its metadata directory id, as describe prints it.",
                )
                .required(),
                DRY_RUN,
                Opt::flag(&["unregister"], "Also remove its controller registration."),
            ],
        },
    ]),
    options: &[
        Opt::text(&["bootstrap-server"], "", "Brokers to connect to.").one_of('A'),
        Opt::text(&["bootstrap-controller"], "", "Controllers to connect to, instead of brokers.")
            .one_of('A'),
        Opt::text(
            &["command-config"],
            "",
            "Properties file with client configs. For add-controller it also holds the new controller's \
             configs.",
        ),
    ],
    uncaught: Uncaught::MessageAndTrace,
    runs_without_options: true,
    run,
};

fn terse(why: impl Into<String>) -> EarlyExit {
    Exception::terse(why).into()
}

fn run(options: &Options, streams: &mut Streams<'_>) -> Outcome {
    let file = options.value("command-config");
    if let Some(file) = file.filter(|file| !std::path::Path::new(file).exists()) {
        return Err(terse(format!("Properties file {file} does not exist.")));
    }
    let is_adding = options.command() == "add-controller";
    let config =
        if is_adding { client_config::load(file, &[Client::Admin, Client::Controller]) } else { load(file) }?;
    let controllers = options.value("bootstrap-controller");
    let servers = options.value("bootstrap-server").or(controllers).unwrap_or_default();
    let mut cluster = Cluster::new(servers, controllers.is_some(), config.clone())?;
    match options.command() {
        "describe" => {
            match (options.has("status"), options.has("replication"), options.has("human-readable")) {
                (true, true, _) => {
                    return Err(terse(
                        "Only one of --status or --replication should be specified with describe sub-command",
                    ));
                }
                (_, true, is_relative) => replication(&mut cluster, is_relative, streams)?,
                (true, _, true) => {
                    return Err(terse(
                        "The option --human-readable is only supported along with --replication",
                    ));
                }
                (true, ..) => status(&mut cluster, streams)?,
                _ => {
                    return Err(terse(
                        "One of --status or --replication must be specified with describe sub-command",
                    ));
                }
            }
        }
        "add-controller" => {
            if file.is_none() {
                return Err(terse(
                    "You must supply the configuration file of the controller you are adding when using add-controller.",
                ));
            }
            add(&mut cluster, &config, options.has("dry-run"), streams)?;
        }
        _ => remove(&mut cluster, options, streams)?,
    }
    Ok(0)
}

fn quorum(cluster: &mut Cluster) -> Result<DescribeQuorumResponse<'static>, Exception> {
    cluster.call("describeMetadataQuorum", Route::Any, describe).map_err(Exception::executed)
}

fn absent() -> Exception {
    Exception::new(ErrorKind::NoSuchElement, "No value present")
}

fn replication(cluster: &mut Cluster, is_relative: bool, streams: &mut Streams<'_>) -> Result<(), EarlyExit> {
    let response = quorum(cluster)?;
    let partition = &response.topics[0].partitions[0];
    let leader = partition.current_voters.iter().find(|voter| voter.replica_id == partition.leader_id);
    let leader = leader.ok_or_else(absent)?;
    let time = |at: i64, what: &str| {
        let now = calendar::now();
        match (at, is_relative) {
            (..=0, _) => Ok("-1".to_owned()),
            (_, false) => Ok(at.to_string()),
            (1.., true) if at <= now => Ok(format!("{} ms ago", now - at)),
            _ => Err(Exception::new(
                ErrorKind::Kafka,
                format!(
                    "Error while computing relative time, possible drift in system clock.\nCurrent timestamp is {now}, {what} \
                     timestamp is {at}"
                ),
            )),
        }
    };
    let row = |replica: &ReplicaState, status: &str| -> Result<Vec<String>, Exception> {
        Ok(vec![
            replica.replica_id.to_string(),
            replica.replica_directory_id.to_string(),
            replica.log_end_offset.to_string(),
            (leader.log_end_offset - replica.log_end_offset).to_string(),
            time(replica.last_fetch_timestamp, "last fetch")?,
            time(replica.last_caught_up_timestamp, "last caught up")?,
            status.to_owned(),
        ])
    };
    let mut rows = vec![row(leader, "Leader")?];
    for voter in partition.current_voters.iter().filter(|voter| voter.replica_id != partition.leader_id) {
        rows.push(row(voter, "Follower")?);
    }
    for observer in &partition.observers {
        rows.push(row(observer, "Observer")?);
    }
    let head = [
        "NodeId",
        "DirectoryId",
        "LogEndOffset",
        "Lag",
        "LastFetchTimestamp",
        "LastCaughtUpTimestamp",
        "Status",
    ];
    table::print(&head, &rows, streams)
}

fn status(cluster: &mut Cluster, streams: &mut Streams<'_>) -> Result<(), EarlyExit> {
    let id = cluster.id().map_err(Exception::executed)?;
    let response = quorum(cluster)?;
    let partition = &response.topics[0].partitions[0];
    let voters = &partition.current_voters;
    let leader = voters.iter().find(|voter| voter.replica_id == partition.leader_id).ok_or_else(absent)?;
    let last = voters.iter().min_by_key(|voter| voter.log_end_offset).ok_or_else(absent)?;
    let ahead = leader.last_caught_up_timestamp;
    let behind = last.last_caught_up_timestamp;
    let lag_ms = match () {
        () if std::ptr::eq(leader, last) => 0,
        () if ahead >= 0 && behind >= 0 => ahead - behind,
        () => -1,
    };
    let replicas = |replicas: &[ReplicaState]| {
        let replica = |replica: &ReplicaState| {
            let mut out = format!("{{\"id\": {}", replica.replica_id);
            if !replica.replica_directory_id.is_zero() {
                out += &format!(", \"directoryId\": \"{}\"", replica.replica_directory_id);
            }
            let node = response.nodes.iter().find(|node| node.node_id == replica.replica_id);
            let endpoints: Vec<String> = node
                .iter()
                .flat_map(|node| &node.listeners)
                .map(|listener| quoted(&endpoint(&listener.name, &listener.host, listener.port)))
                .collect();
            if !endpoints.is_empty() {
                out += &format!(", \"endpoints\": [{}]", endpoints.join(", "));
            }
            out + "}"
        };
        format!("[{}]", replicas.iter().map(replica).collect::<Vec<_>>().join(", "))
    };
    let rows = [
        ("ClusterId:", id),
        ("LeaderId:", partition.leader_id.to_string()),
        ("LeaderEpoch:", partition.leader_epoch.to_string()),
        ("HighWatermark:", partition.high_watermark.to_string()),
        ("MaxFollowerLag:", (leader.log_end_offset - last.log_end_offset).to_string()),
        ("MaxFollowerLagTimeMs:", lag_ms.to_string()),
        ("CurrentVoters:", replicas(voters)),
        ("CurrentObservers:", replicas(&partition.observers)),
    ];
    for (name, value) in rows {
        writeln!(streams.out, "{name:23} {value}")?;
    }
    Ok(())
}

fn endpoint(listener: &str, host: &str, port: u16) -> String {
    let host = if host.contains(':') { format!("[{host}]") } else { host.to_owned() };
    format!("{listener}://{host}:{port}")
}

/// Adds a voter. Its node id, directory id and listeners come from its own config file.
fn add(
    cluster: &mut Cluster,
    config: &Props,
    is_dry: bool,
    streams: &mut Streams<'_>,
) -> Result<(), EarlyExit> {
    const HINT: &str = "Is this a valid controller configuration file?";
    let id = config
        .get("node.id")
        .ok_or_else(|| terse(format!("node.id not found in configuration file. {HINT}")))?;
    let wrong = |_| Exception::number(id);
    let id: i32 = id.parse().map_err(wrong)?;
    if id < 0 {
        return Err(terse(format!("node.id was negative in configuration file. {HINT}")));
    }
    if !config.get("process.roles").is_some_and(|roles| roles.contains("controller")) {
        return Err(terse(format!(
            "process.roles did not contain 'controller' in configuration file. {HINT}"
        )));
    }
    let first = config.get("log.dirs").and_then(|dirs| dirs.trim().split(',').next());
    let dir = config
        .get("metadata.log.dir")
        .map(String::as_str)
        .or(first)
        .ok_or_else(|| terse(format!("Neither metadata.log.dir nor log.dirs were found. {HINT}")))?;
    let meta = kafka_client::files::props(&format!("{dir}/meta.properties"))
        .map_err(|_| terse(format!("Unable to read meta.properties from {dir}")))?;
    let directory = meta.get("directory.id").and_then(|text| Uuid::parse(text));
    let directory = directory.ok_or_else(|| terse(format!("No directory id found in {dir}")))?;
    let listeners = listeners(config)?;
    if !is_dry {
        let request = AddRaftVoterRequest {
            cluster_id: None,
            timeout_ms: 30_000,
            voter_id: id,
            voter_directory_id: directory,
            listeners: listeners
                .iter()
                .map(|(name, host, port)| Listener {
                    name: name.as_str().into(),
                    host: host.as_str().into(),
                    port: *port,
                })
                .collect(),
            ack_when_committed: true,
        };
        cluster
            .call("addRaftVoter", Route::Controller, |connection| {
                let response = connection.call_highest(&request)?;
                entry_result(response.error_code, response.error_message.as_deref())
            })
            .and_then(|done| done)
            .map_err(Exception::executed)?;
    }
    let verb = if is_dry { "DRY RUN of adding" } else { "Added" };
    let endpoints: Vec<String> =
        listeners.iter().map(|(name, host, port)| endpoint(name, host, *port)).collect();
    let endpoints = endpoints.join(", ");
    Ok(writeln!(
        streams.out,
        "{verb} controller {id} with directory id {directory} and endpoints: {endpoints}"
    )?)
}

/// The controller's listeners, as advertised.
fn listeners(config: &Props) -> Result<Vec<(String, String, u16)>, EarlyExit> {
    let mut known: Vec<(String, String, u16)> = Vec::new();
    for key in ["listeners", "advertised.listeners"] {
        let text = config.get(key).map_or_default(String::as_str);
        for listener in text.split(',').map(str::trim).filter(|listener| !listener.is_empty()) {
            let parts = listener.split_once("://").and_then(|(name, address)| {
                let (host, port) = address.rsplit_once(':')?;
                let host = host.trim_matches(['[', ']']);
                let host = if host.is_empty() { "localhost" } else { host };
                Some((name.to_uppercase(), host.to_owned(), port.parse().ok()?))
            });
            let why = format!("Unable to parse {listener} to a broker endpoint");
            let parts = parts.ok_or_else(|| Exception::argument(why))?;
            known.retain(|(name, ..)| *name != parts.0);
            known.push(parts);
        }
    }
    let names = config.get("controller.listener.names").ok_or_else(|| {
        terse("controller.listener.names was not found. Is this a valid controller configuration file?")
    })?;
    let listener = |name: &str| {
        let name = name.trim().to_uppercase();
        let found = known.iter().find(|(known, ..)| *known == name).cloned();
        found.ok_or_else(|| terse(format!("Cannot find information about controller listener name: {name}")))
    };
    given::list(names).map(listener).collect()
}

fn remove(cluster: &mut Cluster, options: &Options, streams: &mut Streams<'_>) -> Result<(), EarlyExit> {
    let id: i32 = options.number("controller-id")?.unwrap_or(-1);
    if id < 0 {
        return Err(terse(format!("Invalid negative --controller-id: {id}")));
    }
    let text = options.value("controller-directory-id").unwrap_or_default();
    let directory = crate::commands::topics::uuid(text)
        .map_err(|why| terse(format!("Failed to parse --controller-directory-id: {}", why.message())))?;
    let is_dry = options.has("dry-run");
    const RETRY: &str =
        "To unregister the controller from the cluster, run `kafka-cluster.sh unregister-controller --id";
    if !is_dry {
        let request =
            RemoveRaftVoterRequest { cluster_id: None, voter_id: id, voter_directory_id: directory };
        cluster
            .call("removeRaftVoter", Route::Controller, |connection| {
                let response = connection.call_highest(&request)?;
                entry_result(response.error_code, response.error_message.as_deref())
            })
            .and_then(|done| done)
            .map_err(|exception| match &exception {
                _ if options.has("unregister")
                    && (exception.is(ErrorCode::UnsupportedVersion)
                        || exception.is(ErrorCode::VoterNotFound)) =>
                {
                    let why = exception.message();
                    terse(format!("Failed to remove KRaft voter {id}: {why}. {RETRY} {id}`."))
                }
                _ => exception.executed().into(),
            })?;
    }
    let verb = if is_dry { "DRY RUN of removing " } else { "Removed " };
    writeln!(streams.out, "{verb}KRaft controller {id} with directory id {directory}")?;
    if options.has("unregister") {
        if !is_dry {
            unregister(cluster, "controller", id).map_err(|exception| {
                let why = exception.message();
                terse(format!("Failed to unregister controller {id}: {why}. {RETRY} {id}`."))
            })?;
        }
        let verb = if is_dry { "DRY RUN of unregistering " } else { "Unregistered " };
        writeln!(streams.out, "{verb}KRaft controller {id}")?;
    }
    Ok(())
}
