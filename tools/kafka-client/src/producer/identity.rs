//! The producer id and epoch, and transactions.

use super::Producer;
use super::links::InFlightBatch;
use super::partition::Identity;
use crate::cluster::{Route, checked};
use crate::failure::{ErrorKind, Exception};
use client::Error;
use protocol::client::add_partitions_to_txn::{AddPartitionsToTxnRequest, AddPartitionsToTxnTopic};
use protocol::client::end_txn::EndTxnRequest;
use protocol::client::init_producer_id::InitProducerIdRequest;
use protocol::{ApiKey, ErrorCode, ProducerEpoch, ProducerId};
use std::collections::BTreeSet;
use std::time::Instant;

/// The last versions before KIP-890: the client sends AddPartitionsToTxn itself, and EndTxn does not bump the
/// producer epoch.
const ADD_PARTITIONS_VERSION_MAX: i16 = 3;
const END_TXN_VERSION_MAX: i16 = 4;

/// The transactions of one transactional id.
#[derive(Debug)]
pub struct Transaction {
    id: String,
    /// Indexes into the producer's topics and their partitions.
    added: BTreeSet<(usize, usize)>,
    /// The first send failure, after which the transaction can only be aborted.
    failure: Option<Exception>,
}

impl Transaction {
    pub fn id(&self) -> &str {
        &self.id
    }
}

impl<M> Producer<M> {
    /// Initializes `transactional.id`, which aborts a transaction that an earlier producer left open.
    pub fn init_transactions(&mut self) -> Result<(), Exception> {
        let id = self.config.transactional_id.clone().ok_or_else(|| {
            let why = "Transactional method invoked on a non-transactional producer.";
            Exception::new(ErrorKind::IllegalState, why)
        })?;
        let identity = self.new_identity(Some(&id))?;
        self.use_identity(identity);
        self.transaction = Some(Transaction { id, added: BTreeSet::new(), failure: None });
        Ok(())
    }

    /// Flushes and commits. If a record has failed, aborts and returns its exception. The next record begins
    /// a new transaction.
    pub fn commit(&mut self) -> Result<(), Exception> {
        self.check_transaction()?;
        self.flush();
        match self.transaction.as_ref().and_then(|transaction| transaction.failure.clone()) {
            None => self.end(true),
            Some(failure) => {
                self.abort();
                Err(failure)
            }
        }
    }

    /// Aborts on a best-effort basis. If EndTxn fails, the coordinator aborts when the transaction times out.
    pub fn abort(&mut self) {
        let text = "Failing batch since transaction was aborted";
        self.fail_all_queued(&Exception::new(ErrorKind::TransactionAborted, text));
        self.flush();
        let _ = self.end(false);
    }

    fn end(&mut self, committed: bool) -> Result<(), Exception> {
        let (Some(transaction), Some(identity)) = (&mut self.transaction, self.identity) else {
            return Ok(());
        };
        // A transaction without partitions has not begun.
        if std::mem::take(&mut transaction.added).is_empty() {
            return Ok(());
        }
        let id = transaction.id.clone();
        self.cluster.call("endTxn", Route::Transaction(&id), |connection| {
            let version = connection.version(ApiKey::EndTxn, END_TXN_VERSION_MAX)?;
            let request = EndTxnRequest {
                transactional_id: id.as_str().into(),
                producer_id: identity.id.0,
                producer_epoch: identity.epoch.0,
                committed,
            };
            checked(connection.call(&request, version)?.error_code, None)
        })
    }

    /// Records a send failure, so that the current transaction cannot be committed.
    pub(super) fn mark_abortable(&mut self, why: &Exception) {
        if let Some(transaction) = &mut self.transaction {
            transaction.failure.get_or_insert_with(|| why.clone());
        }
    }

    /// Fails if the transaction can only be aborted.
    pub(super) fn check_transaction(&self) -> Result<(), Exception> {
        match self.transaction.as_ref().and_then(|transaction| transaction.failure.clone()) {
            None => Ok(()),
            Some(failure) => {
                let text = "Cannot execute transactional method because we are in an error state";
                Err(Exception::new(ErrorKind::Kafka, text).because(failure))
            }
        }
    }

    /// Obtains a producer id if idempotence needs one. Returns false while there is none, and nothing can be
    /// sent.
    pub(super) fn identify(&mut self) -> bool {
        if !self.config.is_idempotent || self.identity.is_some() {
            return true;
        }
        match self.new_identity(None) {
            Ok(identity) => {
                self.use_identity(identity);
                true
            }
            // The records stay queued until `delivery.timeout.ms`.
            Err(exception) if exception.is(ErrorCode::RequestTimedOut) => false,
            Err(exception) => {
                self.fail_all_queued(&exception);
                false
            }
        }
    }

    fn use_identity(&mut self, identity: Identity) {
        self.identity = Some(identity);
        let partitions = self.topics.iter_mut().flat_map(|topic| &mut topic.partitions);
        partitions.for_each(|partition| partition.identify(identity));
    }

    /// Bumps the epoch after a batch has left a sequence gap, so that sequences restart at 0. A transactional
    /// producer keeps its epoch, because its transaction must abort anyway.
    pub(super) fn reset_sequences(&mut self, sent: &InFlightBatch<M>) {
        let (None, Some(identity)) = (&self.transaction, self.identity) else { return };
        if !self.topics[sent.topic].partitions[sent.partition].reset_sequences(&sent.batch) {
            return;
        }
        match identity.epoch.0.checked_add(1) {
            Some(epoch) if epoch < i16::MAX => {
                self.use_identity(Identity { epoch: ProducerEpoch(epoch), ..identity });
            }
            // The epoch is exhausted, so the producer needs a new id.
            _ => self.identity = None,
        }
    }

    fn new_identity(&mut self, transactional_id: Option<&str>) -> Result<Identity, Exception> {
        let request = InitProducerIdRequest {
            transactional_id: transactional_id.map(|id| id.to_owned().into()),
            transaction_timeout_ms: self.config.transaction_timeout.as_millis().min(i32::MAX as u128) as i32,
            ..InitProducerIdRequest::default()
        };
        let at = transactional_id.map_or(Route::Any, Route::Transaction);
        self.cluster.call("initProducerId", at, |connection| {
            let response = connection.call_highest(&request)?;
            checked(response.error_code, None)?;
            Ok(Identity {
                id: ProducerId(response.producer_id),
                epoch: ProducerEpoch(response.producer_epoch),
            })
        })
    }

    /// Sends AddPartitionsToTxn for partitions that are new to the transaction. Returns false if that fails.
    pub(super) fn add_to_transaction(&mut self, leader: i32, now: Instant) -> bool {
        let (Some(transaction), Some(identity)) = (&self.transaction, self.identity) else { return true };
        let mut new = Vec::new();
        let mut topics: Vec<AddPartitionsToTxnTopic<'static>> = Vec::new();
        for (topic_index, topic) in self.topics.iter().enumerate() {
            let partitions = topic.partitions.iter().enumerate().filter(|(index, partition)| {
                partition.leader == leader
                    && partition.may_send(now)
                    && !transaction.added.contains(&(topic_index, *index))
            });
            let partitions: Vec<_> = partitions.map(|(index, partition)| (index, partition.index)).collect();
            if partitions.is_empty() {
                continue;
            }
            new.extend(partitions.iter().map(|&(index, _)| (topic_index, index)));
            topics.push(AddPartitionsToTxnTopic {
                name: topic.name.clone().into(),
                partitions: partitions.iter().map(|&(_, partition)| partition).collect(),
            });
        }
        if new.is_empty() {
            return true;
        }
        let id = transaction.id.clone();
        let request = AddPartitionsToTxnRequest {
            v3_and_below_transactional_id: id.clone().into(),
            v3_and_below_producer_id: identity.id.0,
            v3_and_below_producer_epoch: identity.epoch.0,
            v3_and_below_topics: topics,
            ..AddPartitionsToTxnRequest::default()
        };
        let done = self.cluster.call("addPartitionsToTxn", Route::Transaction(&id), |connection| {
            let version = connection.version(ApiKey::AddPartitionsToTxn, ADD_PARTITIONS_VERSION_MAX)?;
            let response = connection.call(&request, version)?;
            let topics = response.results_by_topic_v3_and_below.iter();
            let codes =
                topics.flat_map(|topic| &topic.results_by_partition).map(|row| row.partition_error_code);
            // When one partition is rejected, the others get OPERATION_NOT_ATTEMPTED.
            let errors = codes.filter(|&code| code != 0);
            match errors.min_by_key(|&code| code == ErrorCode::OperationNotAttempted.code()) {
                Some(code) => Err(Error::Kafka { code, message: None }),
                None => Ok(()),
            }
        });
        match done {
            Ok(()) => {
                self.transaction.as_mut().expect("the producer is transactional").added.extend(new);
                true
            }
            Err(exception) if exception.is(ErrorCode::RequestTimedOut) => false,
            Err(exception) => {
                self.fail_all_queued(&exception);
                false
            }
        }
    }
}
