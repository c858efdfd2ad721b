//! Batches of transactions, and the markers that end them.
//!
//! Batches of a transaction that is open in the partition are appended like any others. The first batch, and
//! those that arrive meanwhile, wait until the coordinator has verified or added the partition (KIP-890).
//! Otherwise a delayed batch would start a hanging transaction, which blocks `read_committed` consumers.

use std::sync::Arc;

use bytes::BytesMut;
use coordinator::messages::Marker;
use protocol::client::add_partitions_to_txn::{AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction};
use protocol::{ErrorCode, LeaderEpoch, Mono, Now};
use raft::bugs;
use storage::batch::BatchInfo;

use super::verifications::{VerificationResult, Verifications};
use crate::error;
use crate::messages::ids::{Issuer, PartitionKey, Requester};
use crate::messages::partition::{Acks, ShardResponse, Transactional};
use crate::messages::timer::Timer;
use crate::node::Identity;
use crate::node::Node;
use crate::partitions::cx::Cx;
use crate::partitions::partition::error_response;
use crate::partitions::table::Table;
use crate::partitions::table::state::Entry;
use crate::timing::stalls::StallKind;
use crate::txn_verification::{Decided, ProducerPartition};
use crate::txn_verification::{TxnVerifier, VerificationTimeout};

pub struct Transactions {
    /// Requests to transaction coordinators, sent at the end of the pass. Results go to
    /// [`Self::on_verification_result`].
    pub verifications: Verifications,
    /// Batches that wait for transaction verification.
    verifier: TxnVerifier<Batch>,
}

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

impl Transactions {
    pub fn new(identity: &Identity) -> Self {
        Self {
            verifications: Verifications::default(),
            verifier: TxnVerifier::new(VerificationTimeout::of(identity)),
        }
    }

    /// Handles a batch whose transaction is not open in the partition. Returns the response if it is rejected
    /// immediately.
    pub(super) fn start_verification(
        &mut self,
        cx: &mut Cx<'_>,
        table: &mut Table,
        key: PartitionKey,
        batch: Batch,
    ) -> Option<ShardResponse> {
        let adds = batch.transaction.adds_partitions();
        let Some(partition) = table.entries.get_mut(&key).and_then(Entry::open) else {
            return Some(error_response(ErrorCode::NotLeaderOrFollower, None));
        };
        if let Err(code) = partition.check_leader(LeaderEpoch::NONE) {
            table.rejections.insert(cx.now.mono, key, (&batch.info).into(), code);
            return Some(error_response(code, None));
        }
        let is_fenced = partition.has_fenced(&batch.info);
        if is_fenced {
            partition.log_fenced_producer(
                cx.now.mono,
                cx.node,
                &batch.info,
                Some(&batch.transaction.id),
                cx.effects,
            );
        }
        if !adds
            && (!cx.node.layers.settings.read::<bool>("transaction.partition.verification.enable")
                || bugs::is_injected("KAFKA-14402"))
        {
            return self.write_batch(table, cx.now, key, batch);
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
            self.send_verification(cx.now, cx.node, producer_partition, request);
        }
        self.decide(table, cx.now, key, decided);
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
        self.verifications.push(producer_partition.partition, token, request, produce);
    }

    /// Appends or rejects the batches that have waited for a result. Returns when to retry instead.
    pub fn on_verification_result(
        &mut self,
        cx: &mut Cx<'_>,
        table: &mut Table,
        VerificationResult { key, token, code }: VerificationResult,
    ) -> Option<Mono> {
        let mut decided = Vec::new();
        let (_, retry_at) = self.verifier.on_response(cx.now.mono, token, code, &mut decided)?;
        if let Some((first, _)) = decided.first() {
            cx.node.maybe_record_stall(&StallKind::Verification, first.arrived_at, cx.now.mono);
        }
        self.decide(table, cx.now, key, decided);
        retry_at
    }

    /// Retries a step's worth of the verifications for which the coordinator was still completing the
    /// previous transaction.
    pub fn retry_verifications(&mut self, now: Now, node: &mut Node) {
        for _ in 0..node.identity.slices.step_count {
            let Some((producer_partition, request)) = self.verifier.due(now.mono) else { return };
            self.send_verification(now, node, producer_partition, request);
        }
        node.steps.push_back(Timer::RetryVerification);
    }

    /// Appends the verified batches and rejects the others.
    fn decide(&mut self, table: &mut Table, now: Now, key: PartitionKey, decided: Decided<Batch>) {
        for (batch, code) in decided {
            let requester = batch.requester;
            let response = match code {
                ErrorCode::None => self.write_batch(table, now, key, batch),
                code => Some(reject(table, now, key, &batch, code)),
            };
            table.responses.extend(response.map(|response| (requester, response)));
        }
    }

    /// Writes a batch that need not wait.
    fn write_batch(
        &mut self,
        table: &mut Table,
        now: Now,
        key: PartitionKey,
        batch: Batch,
    ) -> Option<ShardResponse> {
        let producer_partition = batch.producer_partition(key);
        let Batch { records, info, acks, requester, transaction, .. } = batch;
        let Some(partition) = table.entries.get_mut(&key).and_then(Entry::open) else {
            return Some(error_response(ErrorCode::NotLeaderOrFollower, None));
        };
        if let Some(error) = table.rejections.check(now.mono, key, &info, partition) {
            return Some(error_response(error, None));
        }
        let is_known = partition.log.producers().get(info.producer_id).is_some();
        if transaction.adds_partitions() && !is_known && info.base_sequence != 0 {
            // With transaction version 2, each transaction has its own producer epoch, so its first sequence
            // number must be 0.
            return Some(partition.produce_error_response(ErrorCode::OutOfOrderSequenceNumber, None));
        }
        table.page_cache.pass(records.len() as u64);
        let response = partition.produce(now, records, &info, acks, requester, &mut table.spare);
        if let Some(ShardResponse::Produce { error, .. }) = response {
            table.rejections.insert(now.mono, key, (&info).into(), error);
        }
        if !partition.needs_verification(&info) {
            self.verifier.on_opened(producer_partition);
        }
        if response.is_none() && !std::mem::replace(&mut partition.dirty, true) {
            table.dirty.push(key);
        }
        response
    }

    /// Writes a transaction marker, and rejects the batches that still wait to join that transaction.
    pub fn write_marker(
        &mut self,
        table: &mut Table,
        now: Now,
        node: &Node,
        key: PartitionKey,
        requester: Requester,
        marker: &Marker,
    ) -> Option<ShardResponse> {
        let Some(partition) = table.entries.get_mut(&key).and_then(Entry::open) else {
            return Some(ShardResponse::marker_error(ErrorCode::NotLeaderOrFollower));
        };
        let timeout_ms = node.identity.config.fixed.request_timeout_ms;
        let response = partition.mark(now, marker, timeout_ms, requester, &mut table.spare);
        if response.is_some() {
            return response;
        }
        if !std::mem::replace(&mut partition.dirty, true) {
            table.dirty.push(key);
        }
        let mut decided = Vec::new();
        self.verifier.on_marker_written(
            ProducerPartition { partition: key, producer: marker.producer_id },
            marker.producer_epoch,
            &mut decided,
        );
        for (batch, code) in decided {
            let code = if partition.has_fenced(&batch.info) { ErrorCode::InvalidProducerEpoch } else { code };
            table.responses.push((batch.requester, partition.produce_error_response(code, None)));
        }
        None
    }

    /// Fails the batches that wait for verification, after the leader or its epoch has changed.
    pub fn fail_unverified(&mut self, table: &mut Table, key: PartitionKey, code: ErrorCode) {
        if self.verifier.is_empty() {
            return;
        }
        let mut decided = Vec::new();
        self.verifier.on_resigned(key, code, &mut decided);
        for (batch, code) in decided {
            table.rejections.insert(batch.arrived_at, key, (&batch.info).into(), code);
            table.responses.push((batch.requester, error_response(code, None)));
        }
    }

    /// When the oldest batch arrived that waits for its verification.
    pub fn unverified_since(&self, key: PartitionKey) -> Option<Mono> {
        // A wide metadata update asks for every replica, and even a search of no queues is slow.
        self.verifier
            .has_queues()
            .then(|| self.verifier.firsts_of(key).map(|batch| batch.arrived_at).min())?
    }

    /// Panics if an invariant is violated. For the simulator.
    pub fn check(&self) {
        assert!(!self.verifications.has_unsent(), "a pass ends with its verifications");
        self.verifier.check();
    }
}

fn reject(table: &mut Table, now: Now, key: PartitionKey, batch: &Batch, code: ErrorCode) -> ShardResponse {
    match table.entries.get_mut(&key).and_then(Entry::open) {
        // Kafka detects this error during the append, so the response has the log start offset.
        Some(partition) if code == ErrorCode::OutOfOrderSequenceNumber => {
            let pending = table.rejections.check(now.mono, key, &batch.info, partition);
            pending.map_or_else(
                || partition.produce_error_response(code, None),
                |error| error_response(error, None),
            )
        }
        _ => {
            let (code, details) = error::of_admission(code, batch.transaction.version);
            table.rejections.insert(now.mono, key, (&batch.info).into(), code);
            error_response(code, details)
        }
    }
}
