//! `kafka-transactions.sh`: describes transactions and producers, and finds and aborts hanging transactions.

mod hanging;

use crate::cli::options::{Command, Opt, Options};
use crate::cli::{EarlyExit, Outcome, table};
use crate::{Grammar, Streams, Tool, Uncaught};
use kafka_client::admin::entry_result;
use kafka_client::admin::offsets::{PartitionName, shown};
use kafka_client::admin::transactions::{description, failure_message, transactions};
use kafka_client::calendar;
use kafka_client::cluster::{Cluster, Route, checked, find_leader};
use kafka_client::failure::Exception;
use protocol::client::describe_producers::{DescribeProducersRequest, ProducerState, TopicRequest};
use protocol::client::init_producer_id::InitProducerIdRequest;
use protocol::client::list_transactions::ListTransactionsRequest;
use protocol::client::write_txn_markers::{
    WritableTxnMarker, WritableTxnMarkerTopic, WriteTxnMarkersRequest,
};
use std::collections::BTreeMap;

const TOPIC: Opt = Opt::text(&["topic"], "", "Topic of the partition.");
const PARTITION: Opt = Opt::number(&["partition"], "Integer", "", "Index of the partition.");
const BROKER: Opt =
    Opt::number(&["broker-id"], "Integer", "", "Query the replica on this broker instead of the leader.");

pub static TOOL: Tool = Tool {
    name: "transactions",
    script: "kafka-transactions.sh",
    class: "TransactionsCommand",
    description: "Inspect transactions and producers, and abort hanging transactions.",
    examples: &[
        "--bootstrap-server localhost:9092 list",
        "--bootstrap-server localhost:9092 find-hanging --broker-id 1",
    ],
    grammar: Grammar::Nested(&[
        Command {
            name: "list",
            help: "Print transactional ids with their coordinator and state.",
            options: &[
                Opt::number(
                    &["duration-filter"],
                    "Long",
                    "",
                    "Only transactions open for more than this many milliseconds.",
                ),
                Opt::text(
                    &["transactional-id-pattern"],
                    "",
                    "Only transactional ids that match this regular expression.",
                ),
            ],
        },
        Command {
            name: "describe",
            help: "Print the current transaction of one transactional id.",
            options: &[
                Opt::text(&["transactional-id"], "", "The transactional.id of the producer.").required()
            ],
        },
        Command {
            name: "describe-producers",
            help: "Print the active producers of a partition.",
            options: &[BROKER, TOPIC.required(), PARTITION.required()],
        },
        Command {
            name: "abort",
            help: "Write an abort marker for a hanging transaction.",
            options: &[
                TOPIC.required(),
                PARTITION.required(),
                Opt::number(
                    &["start-offset"],
                    "Long",
                    "",
                    "First offset of the transaction. Brokers from 3.0 on need nothing else.",
                ),
                Opt::number(&["producer-id"], "Long", "", "For brokers before 3.0: id of the producer."),
                Opt::number(
                    &["producer-epoch"],
                    "Short",
                    "",
                    "For brokers before 3.0: epoch of the producer.",
                ),
                Opt::number(
                    &["coordinator-epoch"],
                    "Integer",
                    "",
                    "For brokers before 3.0: epoch of the coordinator.",
                ),
            ],
        },
        Command {
            name: "find-hanging",
            help: "Search for open transactions that no coordinator tracks.",
            options: &[
                Opt::number(&["broker-id"], "Integer", "", "Only partitions with a replica on this broker."),
                Opt::number(
                    &["max-transaction-timeout"],
                    "Integer",
                    "",
                    "Minutes after which an open transaction is suspect.",
                )
                .default("15"),
                TOPIC,
                PARTITION,
            ],
        },
        Command {
            name: "forceTerminateTransaction",
            help: "Fence a producer and abort its open transaction.",
            options: &[
                Opt::text(&["transactionalId"], "", "The transactional.id of the producer.").required()
            ],
        },
    ]),
    options: &[
        Opt::flag(&["v", "version"], "Print the Kafka version that this tool matches."),
        Opt::text(&["command-config"], "FILE", "Properties file with client configs."),
        Opt::text(&["bootstrap-server"], "host:port", "Brokers to connect to.").required(),
    ],
    uncaught: Uncaught::Trace,
    runs_without_options: true,
    run,
};

fn run(options: &Options, streams: &mut Streams<'_>) -> Outcome {
    let mut cluster = options.cluster()?;
    match options.command() {
        "list" => list(options, &mut cluster, streams),
        "describe" => describe(options, &mut cluster, streams),
        "describe-producers" => describe_producers(options, &mut cluster, streams),
        "abort" => abort(options, &mut cluster),
        "find-hanging" => hanging::find(options, &mut cluster, streams),
        _ => terminate(options, &mut cluster),
    }?;
    Ok(0)
}

fn stop(why: impl std::fmt::Display) -> EarlyExit {
    EarlyExit::Stopped(format!("{why}\n"))
}

/// Maps an exception to the tool's error message for the step `what`.
fn failure(what: String) -> impl FnOnce(Exception) -> EarlyExit {
    move |exception| stop(failure_message(&what, &exception))
}

fn list(options: &Options, cluster: &mut Cluster, streams: &mut Streams<'_>) -> Result<(), EarlyExit> {
    let request = ListTransactionsRequest {
        duration_filter: options.number("duration-filter")?.unwrap_or(-1),
        transactional_id_pattern: options.value("transactional-id-pattern").map(Into::into),
        ..Default::default()
    };
    let found = transactions(cluster, &request).map_err(failure("Failed to list transactions".to_owned()))?;
    let rows: Vec<Vec<String>> = found
        .into_iter()
        .map(|row| vec![row.id, row.coordinator.to_string(), row.producer_id.to_string(), row.state])
        .collect();
    table::print(&["TransactionalId", "Coordinator", "ProducerId", "TransactionState"], &rows, streams)
}

fn describe(options: &Options, cluster: &mut Cluster, streams: &mut Streams<'_>) -> Result<(), EarlyExit> {
    let id = options.value("transactional-id").unwrap_or_default();
    let what = format!("Failed to describe transaction state of transactional-id `{id}`");
    let coordinator = cluster.coordinator(Route::Transaction(id));
    let found = coordinator.and_then(|node| Ok((node, description(cluster, id)?)));
    let (coordinator, found) = found.map_err(failure(what))?;
    let (start, duration) = if found.start_ms >= 0 {
        (found.start_ms.to_string(), (calendar::now() - found.start_ms).to_string())
    } else {
        ("None".to_owned(), "None".to_owned())
    };
    let row = vec![
        coordinator.to_string(),
        id.to_owned(),
        found.producer_id.to_string(),
        found.producer_epoch.to_string(),
        found.state,
        found.timeout_ms.to_string(),
        start,
        duration,
        found.partitions.iter().map(shown).collect::<Vec<_>>().join(","),
    ];
    let head = [
        "CoordinatorId",
        "TransactionalId",
        "ProducerId",
        "ProducerEpoch",
        "TransactionState",
        "TransactionTimeoutMs",
        "CurrentTransactionStartTimeMs",
        "TransactionDurationMs",
        "TopicPartitions",
    ];
    table::print(&head, &[row], streams)
}

/// Sends DescribeProducers to the partition leaders, or to the given broker.
fn producers(
    cluster: &mut Cluster,
    partitions: &[PartitionName],
    broker: Option<i32>,
) -> Result<BTreeMap<PartitionName, Vec<ProducerState>>, Exception> {
    let mut by_broker: BTreeMap<i32, BTreeMap<&str, Vec<i32>>> = BTreeMap::new();
    let mut names = Vec::from_iter(partitions.iter().map(|(topic, _)| topic.as_str()));
    names.dedup();
    let topics = if broker.is_none() { cluster.topics(Some(&names))? } else { Vec::new() };
    for (topic, index) in partitions {
        let node = match broker {
            Some(id) => id,
            None => find_leader(&topics, topic, *index)?,
        };
        by_broker.entry(node).or_default().entry(topic).or_default().push(*index);
    }
    let mut out = BTreeMap::new();
    for (node, topics) in by_broker {
        let topics = topics
            .into_iter()
            .map(|(name, partition_indexes)| TopicRequest { name: name.into(), partition_indexes });
        let request = DescribeProducersRequest { topics: topics.collect() };
        let found: Result<Vec<(PartitionName, Vec<ProducerState>)>, Exception> =
            cluster.call("describeProducers", Route::Broker(node), |connection| {
                let response = connection.call_highest(&request)?;
                let mut rows = Vec::new();
                for topic in &response.topics {
                    for part in &topic.partitions {
                        if let Err(exception) = entry_result(part.error_code, part.error_message.as_deref())?
                        {
                            return Ok(Err(exception));
                        }
                        let name = (topic.name.to_string(), part.partition_index);
                        rows.push((name, part.active_producers.clone()));
                    }
                }
                Ok(Ok(rows))
            })?;
        out.extend(found?);
    }
    Ok(out)
}

fn partition(options: &Options) -> Result<PartitionName, EarlyExit> {
    let topic = options.value("topic").unwrap_or_default();
    Ok((topic.to_owned(), options.number("partition")?.unwrap_or(-1)))
}

fn describe_producers(
    options: &Options,
    cluster: &mut Cluster,
    streams: &mut Streams<'_>,
) -> Result<(), EarlyExit> {
    let name = partition(options)?;
    let broker: Option<i32> = options.number("broker-id")?;
    let on = broker.map_or_else(|| "leader".to_owned(), |id| format!("broker {id}"));
    let what = format!("Failed to describe producers for partition {} on {on}", shown(&name));
    let found = producers(cluster, std::slice::from_ref(&name), broker).map_err(failure(what))?;
    let rows: Vec<Vec<String>> = found
        .into_values()
        .flatten()
        .map(|producer| {
            let start = producer.current_txn_start_offset;
            vec![
                producer.producer_id.to_string(),
                producer.producer_epoch.to_string(),
                producer.coordinator_epoch.to_string(),
                producer.last_sequence.to_string(),
                producer.last_timestamp.to_string(),
                if start >= 0 { start.to_string() } else { "None".to_owned() },
            ]
        })
        .collect();
    let head = [
        "ProducerId",
        "ProducerEpoch",
        "LatestCoordinatorEpoch",
        "LastSequence",
        "LastTimestamp",
        "CurrentTransactionStartOffset",
    ];
    table::print(&head, &rows, streams)
}

fn abort(options: &Options, cluster: &mut Cluster) -> Result<(), EarlyExit> {
    let name = partition(options)?;
    let start: Option<i64> = options.number("start-offset")?;
    let (id, epoch, coordinator_epoch): (i64, i16, i32) = match (start, options.number("producer-id")?) {
        (None, None) => {
            return Err(stop(
                "The transaction to abort must be identified either with --start-offset (for brokers on 3.0 or above) or with \
                 --producer-id, --producer-epoch, and --coordinator-epoch (for older brokers)",
            ));
        }
        (Some(start), _) => {
            let what = format!("Failed to validate producer state for partition {}", shown(&name));
            let found = producers(cluster, std::slice::from_ref(&name), None).map_err(failure(what))?;
            let found = found.into_values().flatten().find(|row| row.current_txn_start_offset == start);
            let found = found.ok_or_else(|| {
                let name = shown(&name);
                stop(format!(
                    "Could not find any open transactions starting at offset {start} on partition {name}"
                ))
            })?;
            (found.producer_id, found.producer_epoch as i16, found.coordinator_epoch.max(0))
        }
        (None, Some(id)) => {
            let missing = |name: &str| stop(format!("Missing required argument --{name}"));
            let epoch = options.number("producer-epoch")?.ok_or_else(|| missing("producer-epoch"))?;
            let coordinator: Option<i32> = options.number("coordinator-epoch")?;
            (id, epoch, coordinator.ok_or_else(|| missing("coordinator-epoch"))?.max(0))
        }
    };
    let what = format!(
        "Failed to abort transaction AbortTransactionSpec(topicPartition={}, producerId={id}, producerEpoch={epoch}, \
         coordinatorEpoch={coordinator_epoch})",
        shown(&name)
    );
    let leader = cluster.leader(&name.0, name.1);
    let marker = WritableTxnMarker {
        producer_id: id,
        producer_epoch: epoch,
        transaction_result: false,
        topics: vec![WritableTxnMarkerTopic {
            name: name.0.as_str().into(),
            partition_indexes: vec![name.1],
        }],
        coordinator_epoch,
        ..Default::default()
    };
    let request = WriteTxnMarkersRequest { markers: vec![marker] };
    let done = leader.and_then(|leader| {
        cluster.call("abortTransaction", Route::Broker(leader), |connection| {
            let response = connection.call_highest(&request)?;
            let rows =
                response.markers.iter().flat_map(|marker| &marker.topics).flat_map(|topic| &topic.partitions);
            let first = rows.into_iter().next().ok_or(client::Error::Missing("partition"))?;
            entry_result(first.error_code, None)
        })?
    });
    done.map_err(failure(what))
}

/// As in Kafka, InitProducerId bumps the epoch, which aborts the open transaction.
fn terminate(options: &Options, cluster: &mut Cluster) -> Result<(), EarlyExit> {
    let id = options.value("transactionalId").unwrap_or_default();
    let request = InitProducerIdRequest {
        transactional_id: Some(id.into()),
        transaction_timeout_ms: 1,
        producer_id: -1,
        producer_epoch: -1,
        ..Default::default()
    };
    cluster
        .call("fenceProducer", Route::Transaction(id), |connection| {
            let response = connection.call_highest(&request)?;
            // CONCURRENT_TRANSACTIONS is retried until the abort is complete.
            checked(response.error_code, None)
        })
        .map_err(failure(format!("Failed to force terminate transactionalId `{id}`")))
}
