//! Transactions that hang: open in a partition for longer than any may be, and unknown to their coordinator there.

use super::{description, failure, producers, stop, transactions};
use crate::admin::offsets::PartitionName;
use crate::cluster::Cluster;
use crate::failure::Refusal;
use crate::options::Options;
use crate::progress;
use crate::{Streams, calendar, table};
use protocol::client::describe_producers::ProducerState;
use protocol::client::list_transactions::ListTransactionsRequest;
use std::collections::{BTreeMap, BTreeSet};

/// How many partitions are asked about at once.
const BATCH_MAX: usize = 500;
const MINUTE_MS: i64 = 60_000;
/// The default of `transaction.max.timeout.ms`.
pub const TIMEOUT_MS_MAX: i64 = 15 * MINUTE_MS;

pub(super) fn find(
    options: &Options,
    cluster: &mut Cluster,
    streams: &mut Streams<'_>,
) -> Result<(), Refusal> {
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
    let hanging = hanging(cluster, open)?;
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

/// Whether a producer has an open transaction, and has not written for longer than a transaction may last.
#[must_use]
pub fn is_overdue(state: &ProducerState, now: i64, timeout_ms: i64) -> bool {
    state.current_txn_start_offset >= 0 && now.saturating_sub(state.last_timestamp) > timeout_ms
}

/// The partitions of a topic or of all, those with a replica on a broker where one is given.
fn all(
    cluster: &mut Cluster,
    topic: Option<&str>,
    broker: Option<i32>,
) -> Result<Vec<PartitionName>, Refusal> {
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

/// Those of the open transactions that their coordinator will not end: it knows nothing of them, or not of the partition.
pub fn hanging(
    cluster: &mut Cluster,
    open: Vec<(PartitionName, ProducerState)>,
) -> Result<Vec<(PartitionName, ProducerState)>, Refusal> {
    let producers: BTreeSet<i64> = open.iter().map(|(_, state)| state.producer_id).collect();
    if producers.is_empty() {
        return Ok(open);
    }
    let request = ListTransactionsRequest {
        producer_id_filters: producers.iter().copied().collect(),
        duration_filter: -1,
        ..Default::default()
    };
    let what = format!("Failed to list transactions for {} producers", producers.len());
    let ids: BTreeMap<i64, String> = transactions(cluster, &request)
        .map_err(failure(what))?
        .into_iter()
        .map(|row| (row.producer_id, row.id))
        .collect();
    let mut known: BTreeMap<i64, Vec<PartitionName>> = BTreeMap::new();
    for (producer, id) in &ids {
        match description(cluster, id) {
            Ok(found) => drop(known.insert(*producer, found.partitions)),
            Err(exception) if exception.is("TransactionalIdNotFound") => {}
            Err(exception) => {
                return Err(failure(format!("Failed to describe {} transactions", ids.len()))(exception));
            }
        }
    }
    let will_end = |(name, state): &(PartitionName, ProducerState)| {
        known.get(&state.producer_id).is_some_and(|partitions| partitions.contains(name))
    };
    Ok(open.into_iter().filter(|row| !will_end(row)).collect())
}
