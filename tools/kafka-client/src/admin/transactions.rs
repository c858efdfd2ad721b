//! ListTransactions, DescribeTransactions, and the detection of hanging transactions (KIP-664).

use super::batches::{ByName, NAMES_COUNT_MAX, only};
use super::entry_result;
use super::offsets::PartitionName;
use crate::cluster::{Cluster, Route};
use crate::failure::Exception;
use protocol::ErrorCode;
use protocol::client::describe_producers::ProducerState;
use protocol::client::describe_transactions::{DescribeTransactionsRequest, TransactionState};
use protocol::client::list_transactions::ListTransactionsRequest;
use std::collections::{BTreeMap, BTreeSet};

/// The default of `transaction.max.timeout.ms`.
pub const TIMEOUT_MS_MAX: i64 = 15 * 60_000;

/// A transaction as its coordinator lists it.
#[derive(Debug)]
pub struct Listed {
    pub id: String,
    pub coordinator: i32,
    pub producer_id: i64,
    pub state: String,
}

/// The coordinator's state of a transactional id.
#[derive(Debug)]
pub struct Described {
    pub producer_id: i64,
    pub producer_epoch: i16,
    pub state: String,
    pub timeout_ms: i32,
    pub start_ms: i64,
    pub partitions: Vec<PartitionName>,
}

pub fn transactions(
    cluster: &mut Cluster,
    request: &ListTransactionsRequest<'_>,
) -> Result<Vec<Listed>, Exception> {
    let mut out = Vec::new();
    for node in cluster.nodes()? {
        let rows: Result<Vec<Listed>, Exception> =
            cluster.call("listTransactions", Route::Broker(node.id), |connection| {
                let response = connection.call_highest(request)?;
                if let Err(exception) = entry_result(response.error_code, None)? {
                    return Ok(Err(exception));
                }
                let rows = response.transaction_states.iter().map(|row| Listed {
                    id: row.transactional_id.to_string(),
                    coordinator: node.id,
                    producer_id: row.producer_id,
                    state: row.transaction_state.to_string(),
                });
                Ok(Ok(rows.collect()))
            })?;
        out.extend(rows?);
    }
    Ok(out)
}

pub fn description(cluster: &mut Cluster, id: &str) -> Result<Described, Exception> {
    only(descriptions(cluster, &[id]))
}

fn descriptions(cluster: &mut Cluster, ids: &[impl AsRef<str>]) -> ByName<Described> {
    cluster.call_coordinators(
        "describeTransactions",
        Route::Transaction,
        (ids, NAMES_COUNT_MAX),
        |connection, ids, _| {
            let request =
                DescribeTransactionsRequest { transactional_ids: ids.iter().map(|&id| id.into()).collect() };
            let states = connection.call_highest(&request)?.transaction_states;
            Ok(states.iter().map(|state| (state.transactional_id.to_string(), described(state))).collect())
        },
    )
}

fn described(state: &TransactionState<'_>) -> Result<Result<Described, Exception>, client::Error> {
    if let Err(exception) = entry_result(state.error_code, None)? {
        let id = &state.transactional_id;
        let is_absent = exception.is(ErrorCode::TransactionalIdNotFound);
        let why = format!(
            "DescribeTransactions request for transactionalId `{id}` failed because the ID could not be found"
        );
        return Ok(Err(if is_absent {
            Exception::kafka(ErrorCode::TransactionalIdNotFound, why)
        } else {
            exception
        }));
    }
    let topics = state.topics.iter();
    Ok(Ok(Described {
        producer_id: state.producer_id,
        producer_epoch: state.producer_epoch,
        state: state.transaction_state.to_string(),
        timeout_ms: state.transaction_timeout_ms,
        start_ms: state.transaction_start_time_ms,
        partitions: topics
            .flat_map(|topic| topic.partitions.iter().map(|index| (topic.topic.to_string(), *index)))
            .collect(),
    }))
}

/// Whether a producer has an open transaction, and has not written for longer than a transaction may last.
#[must_use]
pub fn is_overdue(state: &ProducerState, now: i64, timeout_ms: i64) -> bool {
    state.current_txn_start_offset >= 0 && now.saturating_sub(state.last_timestamp) > timeout_ms
}

/// Returns the open transactions that their coordinator will not end, because it does not know the producer,
/// or the partition is not in the producer's transaction.
pub fn hanging(
    cluster: &mut Cluster,
    open: Vec<(PartitionName, ProducerState)>,
) -> Result<Vec<(PartitionName, ProducerState)>, String> {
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
        .map_err(|exception| failure_message(&what, &exception))?
        .into_iter()
        .map(|row| (row.producer_id, row.id))
        .collect();
    let described = descriptions(cluster, &Vec::from_iter(ids.values()));
    let mut known: BTreeMap<i64, BTreeSet<&PartitionName>> = BTreeMap::new();
    for (producer, id) in &ids {
        match &described[id] {
            Ok(found) => drop(known.insert(*producer, found.partitions.iter().collect())),
            Err(exception) if exception.is(ErrorCode::TransactionalIdNotFound) => {}
            Err(exception) => {
                return Err(failure_message(
                    &format!("Failed to describe {} transactions", ids.len()),
                    exception,
                ));
            }
        }
    }
    let will_end = |(name, state): &(PartitionName, ProducerState)| {
        known.get(&state.producer_id).is_some_and(|partitions| partitions.contains(name))
    };
    Ok(open.into_iter().filter(|row| !will_end(row)).collect())
}

/// Formats a failed request as `kafka-transactions.sh` does.
#[must_use]
pub fn failure_message(context: &str, exception: &Exception) -> String {
    format!("{context}: {}. Enable debug logging for additional detail.", exception.message())
}
