//! Batches of transactions, and the markers that end them.
//!
//! Batches of a transaction that is open in the partition are appended like any others. The first batch, and
//! those that arrive meanwhile, wait until the coordinator has verified or added the partition (KIP-890).
//! Otherwise a delayed batch would start a hanging transaction, which blocks `read_committed` consumers.

use std::sync::Arc;

use bytes::BytesMut;
use coordinator::messages::{Kind, Marker, OpenTransaction};
use coordinator::transactions::Response;
use protocol::client::add_partitions_to_txn::{AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction};
use protocol::client::describe_producers::ProducerState;
use protocol::{ErrorCode, LeaderEpoch, Mono, Now, Offset, ProducerEpoch, ProducerId, Timestamp};
use raft::bugs;
use storage::batch::{self, BatchInfo};
use storage::producers::{Origin, ProducerEntry};

use super::Partitions;
use super::lifecycle::state::Entry;
use super::partition::{Partition, Role, error_response};
use crate::error;
use crate::messages::effect::Effects;
use crate::messages::ids::{Issuer, PartitionKey, Requester, Token};
use crate::messages::partition::{Acks, ShardResponse, Transactional};
use crate::messages::timer::Timer;
use crate::node::Node;
use crate::timing::stalls::StallKind;
use crate::txn_verification::{Decided, ProducerPartition};

/// A batch of a Produce that is part of a transaction.
pub struct Batch {
    pub records: BytesMut,
    pub info: BatchInfo,
    pub acks: Acks,
    pub requester: Requester,
    pub transaction: Arc<Transactional>,
    pub arrived_at: Mono,
}

impl Batch {
    fn producer_partition(&self, partition: PartitionKey) -> ProducerPartition {
        ProducerPartition { partition, producer: self.info.producer_id }
    }
}

impl Partition {
    /// Whether a batch is part of a transaction that is not open here.
    #[must_use]
    pub fn needs_verification(&self, info: &BatchInfo) -> bool {
        info.transactional
            && info.producer_id.0 >= 0
            && !self.log.producers().has_ongoing(info.producer_id, info.producer_epoch)
    }

    /// Whether the partition's producer state has a newer producer epoch than the batch.
    fn has_fenced(&self, info: &BatchInfo) -> bool {
        let known = self.log.producers().get(info.producer_id);
        known.is_some_and(|entry| info.producer_epoch < entry.epoch)
    }

    /// Marks all open transactions as in doubt, since their coordinators may not know them.
    pub fn mark_in_doubt(&mut self) {
        let ongoing = self.log.producers().ongoing();
        self.in_doubt = ongoing.map(|transaction| (transaction.producer_id, transaction.first)).collect();
    }

    /// Whether the producer's open transaction still waits for its coordinator's decision.
    #[must_use]
    pub fn is_in_doubt(&self, producer: ProducerId) -> bool {
        let first = self.in_doubt.get(&producer);
        first.is_some_and(|first| {
            self.log.producers().get(producer).is_some_and(|entry| entry.txn_first == Some(*first))
        })
    }

    /// The producer states for DescribeProducers.
    #[must_use]
    pub fn producers(&self) -> Vec<ProducerState> {
        let of = |(id, entry): (ProducerId, &ProducerEntry)| ProducerState {
            producer_id: id.0,
            producer_epoch: i32::from(entry.epoch.0),
            last_sequence: entry.last_sequence(),
            last_timestamp: entry.last_timestamp.0,
            coordinator_epoch: entry.coordinator_epoch,
            current_txn_start_offset: entry.txn_first.unwrap_or(Offset::NONE).0,
        };
        self.log.producers().iter().map(of).collect()
    }
}

impl Partitions {
    /// Whether a producer has a transaction open in a partition, in that epoch.
    pub fn has_transaction(&mut self, key: PartitionKey, producer: ProducerId, epoch: ProducerEpoch) -> bool {
        self.get(key).is_some_and(|partition| partition.log.producers().has_ongoing(producer, epoch))
    }

    /// Marks the open transactions of every partition as in doubt after a change of coordinator.
    pub fn mark_all_in_doubt(&mut self) {
        for partition in self.entries.values_mut().filter_map(Entry::open) {
            partition.mark_in_doubt();
            if !partition.in_doubt.is_empty() && matches!(partition.role, Role::Leader(_)) {
                self.in_doubt.push(partition.key);
            }
        }
    }

    /// The transactions of a partition that are in doubt, each with the marker that would abort it.
    pub fn transactions_in_doubt(&mut self, key: PartitionKey) -> Vec<(OpenTransaction, Marker)> {
        let Some(partition) = self.get(key) else { return Vec::new() };
        let producers = partition.log.producers();
        let doubt = |(producer_id, first): (&ProducerId, &Offset)| {
            let entry = producers.get(*producer_id).filter(|entry| entry.txn_first == Some(*first))?;
            let open = OpenTransaction {
                producer_id: *producer_id,
                producer_epoch: entry.epoch,
                topic: Arc::clone(&partition.topic),
                partition: key.partition.0,
            };
            // The marker keeps the epoch of the batches, as before transaction version 2.
            let marker = Marker {
                producer_id: *producer_id,
                producer_epoch: entry.epoch,
                coordinator_epoch: entry.coordinator_epoch.max(0),
                is_committed: false,
                transaction_version: 0,
            };
            Some((open, marker))
        };
        partition.in_doubt.iter().filter_map(doubt).collect()
    }

    pub fn is_in_doubt(&mut self, key: PartitionKey, producer: ProducerId) -> bool {
        self.get(key).is_some_and(|partition| partition.is_in_doubt(producer))
    }

    /// Records that the producer's transaction is no longer in doubt: it continues or has ended.
    pub fn clear_in_doubt(&mut self, key: PartitionKey, producer: ProducerId) {
        if let Some(partition) = self.get(key) {
            partition.in_doubt.remove(&producer);
        }
    }

    /// The error with which the producer state would reject a coordinator's batch.
    pub fn validation_error(&mut self, key: PartitionKey, kind: Kind) -> Option<ErrorCode> {
        let of = |(producer_id, producer_epoch): (ProducerId, ProducerEpoch), is_marker| BatchInfo {
            last_offset_delta: 0,
            max_timestamp: Timestamp::NONE,
            producer_id,
            producer_epoch,
            base_sequence: batch::NO_SEQUENCE,
            transactional: true,
            control: is_marker,
            marker: None,
            append_time: false,
        };
        let (info, origin) = match kind {
            Kind::Plain => return None,
            Kind::Transactional(producer, epoch) => (of((producer, epoch), false), Origin::Coordinator),
            Kind::Marker(marker) => {
                let end = batch::Marker {
                    commit: marker.is_committed,
                    coordinator_epoch: marker.coordinator_epoch,
                };
                let producer = (marker.producer_id, marker.producer_epoch);
                let info = BatchInfo { marker: Some(end), ..of(producer, true) };
                (info, Origin::Marker(marker.transaction_version))
            }
        };
        let rejection = self.get(key)?.log.producers().check(&info, origin).err()?;
        Some(error::of_append(&rejection.into()).0)
    }

    /// Handles a batch whose transaction is not open in the partition. Returns the response if it is rejected
    /// immediately.
    pub(super) fn start_verification(
        &mut self,
        now: Now,
        node: &mut Node,
        key: PartitionKey,
        batch: Batch,
        effects: &mut Effects,
    ) -> Option<ShardResponse> {
        let adds = batch.transaction.adds_partitions();
        let Some(partition) = self.entries.get_mut(&key).and_then(Entry::open) else {
            return Some(error_response(ErrorCode::NotLeaderOrFollower, None));
        };
        if let Err(code) = partition.check_leader(LeaderEpoch::NONE) {
            self.rejections.insert(now.mono, key, (&batch.info).into(), code);
            return Some(error_response(code, None));
        }
        let is_fenced = partition.has_fenced(&batch.info);
        if is_fenced {
            partition.log_fenced_producer(now.mono, node, &batch.info, Some(&batch.transaction.id), effects);
        }
        if !adds
            && (!node.layers.settings.read::<bool>("transaction.partition.verification.enable")
                || bugs::is_injected("KAFKA-14402"))
        {
            return self.write_batch(now, key, batch);
        }
        if is_fenced {
            return Some(error_response(ErrorCode::InvalidProducerEpoch, None));
        }
        let topic = AddPartitionsToTxnTopic {
            name: partition.topic.to_string().into(),
            partitions: vec![key.partition.0],
        };
        let producer_partition = batch.producer_partition(key);
        let transaction = Arc::clone(&batch.transaction);
        let epoch = batch.info.producer_epoch;
        let sequence = batch.info.base_sequence;
        let mut decided = Vec::new();
        if self.verifier.enqueue(producer_partition, epoch, sequence, batch, &mut decided) {
            let request = AddPartitionsToTxnTransaction {
                transactional_id: transaction.id.clone().into(),
                producer_id: producer_partition.producer.0,
                producer_epoch: epoch.0,
                verify_only: !adds,
                topics: vec![topic],
            };
            self.send_verification(now, node, producer_partition, request);
        }
        self.decide(now, key, decided);
        None
    }

    fn send_verification(
        &mut self,
        now: Now,
        node: &mut Node,
        producer_partition: ProducerPartition,
        request: AddPartitionsToTxnTransaction<'static>,
    ) {
        let Some(batch) = self.verifier.first(producer_partition) else { return };
        let token = node.token(Issuer::Partition);
        let produce = Arc::clone(&batch.transaction);
        self.verifier.on_request_sent(now.mono, producer_partition, token, &request);
        self.verifications.push(token, request, produce);
    }

    /// Handles the coordinator's AddPartitionsToTxn response.
    pub fn on_verification_response(
        &mut self,
        now: Now,
        node: &mut Node,
        token: Token,
        response: ShardResponse,
    ) {
        let ShardResponse::Transaction(response) = response else { return };
        let Response::AddPartitions(result) = *response else { return };
        let mut retry_at = None;
        for (token, code) in self.verifications.on_response(token, &result) {
            let mut decided = Vec::new();
            let Some((producer_partition, next_retry)) =
                self.verifier.on_response(now.mono, token, code, &mut decided)
            else {
                continue;
            };
            retry_at = retry_at.or(next_retry);
            if let Some((first, _)) = decided.first() {
                node.maybe_record_stall(&StallKind::Verification, first.arrived_at, now.mono);
            }
            self.decide(now, producer_partition.partition, decided);
        }
        if let Some(at) = retry_at {
            node.timers.insert(at, Timer::RetryVerification);
        }
    }

    /// Retries verifications for which the coordinator was still completing the previous transaction.
    pub(super) fn retry_verifications(&mut self, now: Now, node: &mut Node) {
        while let Some((producer_partition, request)) = self.verifier.due(now.mono) {
            self.send_verification(now, node, producer_partition, request);
        }
    }

    /// Appends the verified batches and rejects the others.
    fn decide(&mut self, now: Now, key: PartitionKey, decided: Decided<Batch>) {
        for (batch, code) in decided {
            let requester = batch.requester;
            let response = match code {
                ErrorCode::None => self.write_batch(now, key, batch),
                code => Some(self.reject(now, key, &batch, code)),
            };
            self.responses.extend(response.map(|response| (requester, response)));
        }
    }

    fn reject(&mut self, now: Now, key: PartitionKey, batch: &Batch, code: ErrorCode) -> ShardResponse {
        match self.entries.get_mut(&key).and_then(Entry::open) {
            // Kafka detects this error during the append, so the response has the log start offset.
            Some(partition) if code == ErrorCode::OutOfOrderSequenceNumber => {
                let pending = self.rejections.check(now.mono, key, &batch.info, partition);
                pending.map_or_else(
                    || partition.produce_error_response(code, None),
                    |error| error_response(error, None),
                )
            }
            _ => {
                let (code, details) = error::of_admission(code, batch.transaction.version);
                self.rejections.insert(now.mono, key, (&batch.info).into(), code);
                error_response(code, details)
            }
        }
    }

    /// Writes a batch that need not wait.
    fn write_batch(&mut self, now: Now, key: PartitionKey, batch: Batch) -> Option<ShardResponse> {
        let producer_partition = batch.producer_partition(key);
        let Batch { records, info, acks, requester, transaction, .. } = batch;
        let Some(partition) = self.entries.get_mut(&key).and_then(Entry::open) else {
            return Some(error_response(ErrorCode::NotLeaderOrFollower, None));
        };
        if let Some(error) = self.rejections.check(now.mono, key, &info, partition) {
            return Some(error_response(error, None));
        }
        let is_known = partition.log.producers().get(info.producer_id).is_some();
        if transaction.adds_partitions() && !is_known && info.base_sequence != 0 {
            // With transaction version 2, each transaction has its own producer epoch, so its first sequence
            // number must be 0.
            return Some(partition.produce_error_response(ErrorCode::OutOfOrderSequenceNumber, None));
        }
        self.page_cache.pass(records.len() as u64);
        let response = partition.produce(now, records, &info, acks, requester, &mut self.spare);
        if let Some(ShardResponse::Produce { error, .. }) = response {
            self.rejections.insert(now.mono, key, (&info).into(), error);
        }
        if !partition.needs_verification(&info) {
            self.verifier.on_opened(producer_partition);
        }
        if response.is_none() && !std::mem::replace(&mut partition.dirty, true) {
            self.dirty.push(key);
        }
        response
    }

    /// Writes a transaction marker, and rejects the batches that still wait to join that transaction.
    pub(super) fn mark(
        &mut self,
        now: Now,
        node: &Node,
        key: PartitionKey,
        requester: Requester,
        marker: &Marker,
    ) -> Option<ShardResponse> {
        let Some(partition) = self.entries.get_mut(&key).and_then(Entry::open) else {
            return Some(ShardResponse::marker_error(ErrorCode::NotLeaderOrFollower));
        };
        let timeout_ms = node.identity.config.fixed.request_timeout_ms;
        let response = partition.mark(now, marker, timeout_ms, requester, &mut self.spare);
        if response.is_some() {
            return response;
        }
        if !std::mem::replace(&mut partition.dirty, true) {
            self.dirty.push(key);
        }
        let mut decided = Vec::new();
        self.verifier.on_marker_written(
            ProducerPartition { partition: key, producer: marker.producer_id },
            marker.producer_epoch,
            &mut decided,
        );
        for (batch, code) in decided {
            let code = if partition.has_fenced(&batch.info) { ErrorCode::InvalidProducerEpoch } else { code };
            self.responses.push((batch.requester, partition.produce_error_response(code, None)));
        }
        None
    }

    /// Fails the batches that wait for verification, after the leader or its epoch has changed.
    pub(super) fn fail_unverified(&mut self, key: PartitionKey, code: ErrorCode) {
        if self.verifier.is_empty() {
            return;
        }
        let mut decided = Vec::new();
        self.verifier.on_resigned(key, code, &mut decided);
        for (batch, code) in decided {
            self.rejections.insert(batch.arrived_at, key, (&batch.info).into(), code);
            self.responses.push((batch.requester, error_response(code, None)));
        }
    }
}
