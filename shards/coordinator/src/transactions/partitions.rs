//! AddPartitionsToTxn for one transaction.
//!
//! Clients send it up to v3, and AddOffsetsToTxn maps to it. From v4 on, a partition leader sends it on a
//! transaction's first batch (KIP-890), to add the partition or to verify that an older client has
//! (`verify_only`). A failed verification is TRANSACTION_ABORTABLE in every version; the leader maps that for
//! its client.

use std::collections::{BTreeMap, BTreeSet};

use protocol::client::add_partitions_to_txn::{
    AddPartitionsToTxnPartitionResult, AddPartitionsToTxnResult, AddPartitionsToTxnTopicResult,
    AddPartitionsToTxnTransaction,
};
use protocol::{ErrorCode, ProducerEpoch, ProducerId};

use super::state::{State, Transaction};
use super::{Output, Transactions, World};
use crate::messages::Client;

/// From this version on, the sender is a partition leader.
const INTER_BROKER_VERSION: i16 = 4;

impl Transactions {
    pub(super) fn add_partitions(
        &mut self,
        world: &World<'_>,
        client: &Client,
        request: AddPartitionsToTxnTransaction<'static>,
        out: &mut Vec<Output>,
    ) -> AddPartitionsToTxnResult<'static> {
        let checked = self.check_producer(&request).map(|held| {
            let error = |topic: &str, partition| match held.has(topic, partition) {
                true => ErrorCode::None,
                false => ErrorCode::TransactionAbortable,
            };
            if request.verify_only {
                result(&request, error)
            } else {
                result(&request, |_, _| ErrorCode::None)
            }
        });
        if matches!(checked, Err(ErrorCode::ProducerFenced)) {
            let producer = (request.producer_id, request.producer_epoch);
            out.push(
                self.fenced_request("AddPartitionsToTxn", &request.transactional_id, producer, client).into(),
            );
        }
        match checked {
            Ok(result) => {
                if !request.verify_only {
                    self.add(world, client, request, out);
                }
                result
            }
            Err(ErrorCode::ProducerFenced) if client.version < 2 => {
                result(&request, |_, _| ErrorCode::InvalidProducerEpoch)
            }
            Err(error) => result(&request, |_, _| error),
        }
    }

    /// Returns the transaction if the producer id, epoch and state allow adding partitions.
    fn check_producer(&self, request: &AddPartitionsToTxnTransaction<'_>) -> Result<&Transaction, ErrorCode> {
        if request.transactional_id.is_empty() {
            return Err(ErrorCode::InvalidRequest);
        }
        let held = self.held.get(&*request.transactional_id);
        if held.is_some_and(|held| held.rotates_to(ProducerId(request.producer_id))) {
            return Err(ErrorCode::ConcurrentTransactions);
        }
        let held = held.filter(|held| held.producer_id == ProducerId(request.producer_id));
        let held = held.ok_or(ErrorCode::InvalidProducerIdMapping)?;
        if held.producer_epoch != ProducerEpoch(request.producer_epoch) {
            return Err(ErrorCode::ProducerFenced);
        }
        if held.state.is_prepared() {
            return Err(ErrorCode::ConcurrentTransactions);
        }
        Ok(held)
    }

    fn add(
        &mut self,
        world: &World<'_>,
        client: &Client,
        request: AddPartitionsToTxnTransaction<'static>,
        out: &mut Vec<Output>,
    ) {
        let id = &*request.transactional_id;
        let held = &self.held[id];
        let mut partitions = BTreeMap::<_, BTreeSet<_>>::new();
        for topic in request.topics.into_iter().filter(|topic| !topic.partitions.is_empty()) {
            partitions.entry(topic.name.into_owned()).or_default().extend(topic.partitions);
        }
        let is_known = |(topic, partitions): (&String, &BTreeSet<i32>)| {
            partitions.iter().all(|partition| held.has(topic, *partition))
        };
        if held.state == State::Ongoing && partitions.iter().all(is_known) {
            return;
        }
        let version = if client.version >= INTER_BROKER_VERSION { 2 } else { 0 };
        let step = held.with(partitions, version, world.now.wall);
        self.write(world, id, step, out);
    }
}

/// Builds the result with an error code for each partition.
fn result(
    request: &AddPartitionsToTxnTransaction<'_>,
    error: impl Fn(&str, i32) -> ErrorCode,
) -> AddPartitionsToTxnResult<'static> {
    let topics = request.topics.iter().map(|topic| AddPartitionsToTxnTopicResult {
        name: topic.name.to_string().into(),
        results_by_partition: (topic.partitions.iter())
            .map(|partition| AddPartitionsToTxnPartitionResult {
                partition_index: *partition,
                partition_error_code: error(&topic.name, *partition).code(),
            })
            .collect(),
    });
    AddPartitionsToTxnResult {
        transactional_id: request.transactional_id.to_string().into(),
        topic_results: topics.collect(),
    }
}
