//! `find-hanging`: finds transactions that are open in a partition beyond the maximum timeout, and that their
//! coordinator does not track.

use super::{failure, producers, stop};
use crate::Streams;
use crate::cli::options::Options;
use crate::cli::progress;
use crate::cli::{EarlyExit, table};
use kafka_client::admin::offsets::PartitionName;
use kafka_client::admin::transactions::{TIMEOUT_MS_MAX, hanging, is_overdue};
use kafka_client::calendar;
use kafka_client::cluster::Cluster;
use protocol::client::describe_producers::ProducerState;

/// The partitions per DescribeProducers request.
const BATCH_MAX: usize = 500;
const MINUTE_MS: i64 = 60_000;

pub(super) fn find(
    options: &Options,
    cluster: &mut Cluster,
    streams: &mut Streams<'_>,
) -> Result<(), EarlyExit> {
    let broker: Option<i32> = options.number("broker-id")?;
    let partition: Option<i32> = options.number("partition")?;
    let topic = options.value("topic");
    if topic.is_none() && broker.is_none() {
        return Err(stop(
            "The `find-hanging` command requires either --topic or --broker-id to limit the scope of the search",
        ));
    }
    if partition.is_some() && topic.is_none() {
        return Err(stop("The --partition argument requires --topic to be provided"));
    }
    let timeout_ms =
        options.number("max-transaction-timeout")?.map_or(TIMEOUT_MS_MAX, |minutes: i64| minutes * MINUTE_MS);
    let partitions = match (topic, partition) {
        (Some(topic), Some(index)) => vec![(topic.to_owned(), index)],
        _ => all(cluster, topic, broker)?,
    };
    let mut open: Vec<(PartitionName, ProducerState)> = Vec::new();
    for batch in progress::over("requests for producers", partitions.chunks(BATCH_MAX)) {
        let on = broker.map_or_else(|| "Optional.empty".to_owned(), |id| format!("Optional[{id}]"));
        let what = format!("Failed to describe producers for {} partitions on broker {on}", batch.len());
        for (name, states) in producers(cluster, batch, broker).map_err(failure(what))? {
            let now = calendar::now();
            let old = states.into_iter().filter(|state| is_overdue(state, now, timeout_ms));
            open.extend(old.map(|state| (name.clone(), state)));
        }
    }
    let hanging = hanging(cluster, open).map_err(stop)?;
    let now = calendar::now();
    let rows: Vec<Vec<String>> = hanging
        .into_iter()
        .map(|((topic, index), state)| {
            vec![
                topic,
                index.to_string(),
                state.producer_id.to_string(),
                state.producer_epoch.to_string(),
                state.coordinator_epoch.to_string(),
                state.current_txn_start_offset.to_string(),
                state.last_timestamp.to_string(),
                ((now - state.last_timestamp) / MINUTE_MS).to_string(),
            ]
        })
        .collect();
    let head = [
        "Topic",
        "Partition",
        "ProducerId",
        "ProducerEpoch",
        "CoordinatorEpoch",
        "StartOffset",
        "LastTimestamp",
        "Duration(min)",
    ];
    table::print(&head, &rows, streams)
}

/// The partitions of one topic or of all, optionally only those with a replica on `broker`.
fn all(
    cluster: &mut Cluster,
    topic: Option<&str>,
    broker: Option<i32>,
) -> Result<Vec<PartitionName>, EarlyExit> {
    let names: Vec<String> = match topic {
        Some(topic) => vec![topic.to_owned()],
        None => {
            let topics = cluster.topics(None).map_err(failure("Failed to list topics".to_owned()))?;
            topics.into_iter().map(|topic| topic.name).collect()
        }
    };
    let what = format!("Failed to describe {} topics", names.len());
    let mut out = Vec::new();
    for topic in cluster.describe_topics(&names, 2000).map_err(failure(what))? {
        let here = topic.partitions.iter().filter(|row| broker.is_none_or(|id| row.replicas.contains(&id)));
        out.extend(here.map(|row| (topic.name.clone(), row.index)));
    }
    Ok(out)
}
