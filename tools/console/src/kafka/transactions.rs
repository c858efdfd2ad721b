//! Lists open transactions from their coordinators, and finds hanging transactions in the producer state of
//! partition leaders.

use super::brokers::Brokers;
use super::context::Context;
use super::offsets::{SLICE_COUNT_MAX, by_leader};
use super::page::{Page, known};
use super::warnings::{Warnings, checked};
use crate::api::lists::{Int64, TopicPartitions};
use crate::api::transactions::{HangingTransaction, OpenTransaction, Transactions};
use crate::call::{Call, Failure, Kind};
use kafka_client::admin::offsets::PartitionName;
use kafka_client::admin::transactions::{hanging, is_overdue};
use kafka_client::calendar;
use kafka_client::cluster::{self, Cluster, Partition, Route};
use kafka_client::health::partitions::is_offline;
use protocol::ErrorCode;
use protocol::client::describe_producers::{DescribeProducersRequest, ProducerState, TopicRequest};
use protocol::client::describe_transactions::{self, DescribeTransactionsRequest};
use protocol::client::list_transactions::ListTransactionsRequest;
use protocol::enums::TransactionState;
use std::sync::Arc;
use std::time::Duration;

/// The search reads the producers of every partition, so its result is kept longer than others.
const HANGING_AGE_MAX: Duration = Duration::from_secs(10);
/// The alert fires this long after `transaction.max.timeout.ms`, so the search covers it whatever that is.
const IDLE_MS_MAX: i64 = 5 * 60_000;
const HANGING_COUNT_MAX: usize = 1_000;
const HANGING_MISSING: &str = "Hanging transactions may be missing";
const OPEN_MISSING: &str = "Some transactions may be missing";
const OPEN_STATES: [TransactionState; 4] = [
    TransactionState::Ongoing,
    TransactionState::PrepareCommit,
    TransactionState::PrepareAbort,
    TransactionState::PrepareEpochFence,
];

#[derive(Debug)]
pub struct Hanging {
    rows: Vec<(PartitionName, ProducerState)>,
    warnings: Warnings,
}

pub fn get(call: &Call, context: &mut Context<'_>) -> Result<Transactions, Failure> {
    let page = Page::of(call)?;
    let brokers = context.brokers()?;
    let mut warnings = Warnings::default();
    let open = open(&brokers, &page, &mut warnings);
    if context.topics()?.get("__transaction_state").is_some_and(|it| it.partitions.iter().any(is_offline)) {
        warnings
            .add(OPEN_MISSING, &Failure::unavailable("A partition of __transaction_state has no leader."));
    }
    let are_coordinators_up = warnings.first().is_none();
    let state = Arc::clone(&context.state);
    let found =
        state.hanging.get(HANGING_AGE_MAX, || find_hanging(context, &brokers, are_coordinators_up))?;
    warnings.extend(&found.warnings);
    let hanging = found.rows.iter().map(|((topic, index), producer)| HangingTransaction {
        topic: topic.clone(),
        partition: *index,
        producer_id: Int64(producer.producer_id),
        producer_epoch: producer.producer_epoch,
        coordinator_epoch: producer.coordinator_epoch,
        start_offset: Int64(producer.current_txn_start_offset),
        last_write_ms: producer.last_timestamp,
    });
    let open = page.rows(open, |(coordinator, transaction)| {
        let topics = transaction.topics.into_iter();
        let topics =
            topics.map(|it| TopicPartitions { topic: it.topic.into_owned(), partitions: it.partitions });
        OpenTransaction {
            id: transaction.transactional_id.into_owned(),
            state: transaction.transaction_state.into_owned(),
            coordinator,
            producer_id: Int64(transaction.producer_id),
            producer_epoch: transaction.producer_epoch,
            start_ms: known(transaction.transaction_start_time_ms),
            timeout_ms: transaction.transaction_timeout_ms,
            topics: topics.collect(),
        }
    });
    Ok(Transactions {
        open,
        hanging: hanging.collect(),
        sampled_ms: calendar::now(),
        warnings: warnings.list(),
    })
}

/// The open transactions with their coordinators, oldest first.
fn open(
    brokers: &Brokers,
    page: &Page,
    warnings: &mut Warnings,
) -> Vec<(i32, describe_transactions::TransactionState<'static>)> {
    const DESCRIBE_COUNT_MAX: usize = 100;
    let state_filters = OPEN_STATES.iter().map(|state| state.name().into()).collect();
    let request = ListTransactionsRequest { state_filters, duration_filter: -1, ..Default::default() };
    let results = brokers.all(|connection| {
        let response = connection.call_highest(&request)?.into_owned();
        cluster::checked(response.error_code, None)?;
        let ids = response.transaction_states.into_iter().map(|row| row.transactional_id);
        let ids: Vec<_> = ids.filter(|id| page.matches(id)).collect();
        let mut described = Vec::new();
        for ids in ids.chunks(DESCRIBE_COUNT_MAX) {
            let request = DescribeTransactionsRequest { transactional_ids: ids.to_vec() };
            described.extend(connection.call_highest(&request)?.into_owned().transaction_states);
        }
        Ok(described)
    });
    let mut open = Vec::new();
    for (coordinator, result) in results {
        let rows = warnings.ok(OPEN_MISSING, result).into_iter().flatten();
        // A transaction may have ended between the two requests.
        let rows = rows.filter(|row| OPEN_STATES.iter().any(|state| state.name() == row.transaction_state));
        open.extend(rows.map(|row| (coordinator, row)));
    }
    open.sort_by_key(|(_, row)| (row.transaction_start_time_ms, row.producer_id));
    open
}

/// Finds hanging transactions. Old record timestamps make any open transaction look overdue, and the console
/// advises the user to abort a hanging transaction. So a transaction is listed only if no coordinator knows
/// it and it is still open after that check.
fn find_hanging(
    context: &mut Context<'_>,
    brokers: &Brokers,
    are_coordinators_up: bool,
) -> Result<Hanging, Failure> {
    let topics = context.topics()?;
    let mut warnings = Warnings::default();
    let mut rows = overdue(brokers, topics.partitions(), &mut warnings);
    rows.truncate(HANGING_COUNT_MAX);
    if rows.is_empty() {
        return Ok(Hanging { rows, warnings });
    }
    let unknown = if are_coordinators_up {
        check_all_ids_visible(context.cluster())
            .and_then(|()| hanging(context.cluster(), rows).map_err(Failure::unavailable))
    } else {
        Err(Failure::unavailable("Some transactions are overdue, but not every coordinator responds."))
    };
    let mut rows = warnings.ok(HANGING_MISSING, unknown).unwrap_or_default();
    let partitions = rows.chunk_by(|a, b| a.0 == b.0).filter_map(|rows| {
        let (topic, index) = &rows[0].0;
        Some((topic.as_str(), topics.partition(topic, *index)?))
    });
    let still_open = overdue(brokers, partitions, &mut warnings);
    rows.retain(|(name, producer)| {
        let start = producer.current_txn_start_offset;
        still_open.iter().any(|(other, now)| now.current_txn_start_offset == start && other == name)
    });
    Ok(Hanging { rows, warnings })
}

/// The open transactions without a recent write, in the order of their partitions.
fn overdue<'a>(
    brokers: &Brokers,
    partitions: impl IntoIterator<Item = (&'a str, &'a Partition)>,
    warnings: &mut Warnings,
) -> Vec<(PartitionName, ProducerState)> {
    let leaders = by_leader(partitions, HANGING_MISSING, warnings);
    let now = calendar::now();
    let results =
        brokers.each(&leaders, |connection, partitions| {
            let mut rows = Vec::new();
            for slice in partitions.chunks(SLICE_COUNT_MAX) {
                let topics = slice.chunk_by(|a, b| a.0 == b.0).map(|topic| TopicRequest {
                    name: topic[0].0.into(),
                    partition_indexes: topic.iter().map(|(_, index)| *index).collect(),
                });
                for topic in
                    connection.call_highest(&DescribeProducersRequest { topics: topics.collect() })?.topics
                {
                    for partition in topic.partitions {
                        rows.extend(checked(partition.error_code, None).err().map(Err));
                        let producers = partition.active_producers.into_iter();
                        let overdue = producers.filter(|producer| is_overdue(producer, now, IDLE_MS_MAX));
                        rows.extend(overdue.map(|producer| {
                            Ok(((topic.name.to_string(), partition.partition_index), producer))
                        }));
                    }
                }
            }
            Ok(rows)
        });
    let mut overdue = Vec::new();
    for result in results.into_values() {
        for row in warnings.ok(HANGING_MISSING, result).into_iter().flatten() {
            match row {
                Ok(row) => overdue.push(row),
                Err(failure) if failure.kind == Kind::Denied => {
                    warnings
                        .add("Only topics that you may read are searched for hanging transactions", &failure);
                }
                Err(failure) => warnings.add(HANGING_MISSING, &failure),
            }
        }
    }
    overdue.sort_by(|a, b| a.0.cmp(&b.0));
    overdue
}

/// ListTransactions silently omits the ids that the user may not describe. The id `*` is allowed by a
/// wildcard ACL.
fn check_all_ids_visible(cluster: &mut Cluster) -> Result<(), Failure> {
    let request = DescribeTransactionsRequest { transactional_ids: vec!["*".into()] };
    let is_denied = cluster.call("describeTransactions", Route::Any, |connection| {
        let rows = connection.call_highest(&request)?.transaction_states;
        Ok(rows.iter().any(|row| row.error_code == ErrorCode::TransactionalIdAuthorizationFailed.code()))
    })?;
    if is_denied {
        return Err(Failure::denied(
            "Some transactions are overdue. Checking them needs the Describe operation on all transactional ids.",
        ));
    }
    Ok(())
}
