//! Holds a TxnOffsetCommit until the transaction coordinator has verified or added the group's partition
//! (KIP-890).
//!
//! Otherwise a delayed commit could start a hanging transaction, and an OffsetFetch with `require_stable`
//! would retry forever. A commit is not held if its transaction is already open in the partition.

use coordinator::log::LogEvent;
use coordinator::messages::Marker;
use coordinator::{Request, transactions};
use protocol::client::add_partitions_to_txn::{AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction};
use protocol::{ErrorCode, ProducerEpoch, ProducerId};

use super::{Coordinators, State, TOPIC, internal_requester, verify_transaction};
use crate::messages::coordinator::{AnyRequest, CoordinatorRequest};
use crate::messages::ids::{Issuer, PartitionKey, Requester, Token};
use crate::messages::partition::ShardResponse;
use crate::messages::timer::Timer;
use crate::turn::Turn;
use crate::txn_verification::{Decided, ProducerPartition, partition_error};

pub type Commit = (Requester, Box<CoordinatorRequest>);

/// From this version on, TxnOffsetCommit adds the group's partition to the transaction.
const ADDING_VERSION: i16 = 5;
/// From this version on a client knows TRANSACTION_ABORTABLE.
const ABORTABLE_VERSION: i16 = 4;

impl Coordinators {
    pub(super) fn needs_verification(
        &self,
        turn: &mut Turn<'_>,
        key: PartitionKey,
        incoming: &CoordinatorRequest,
    ) -> bool {
        let AnyRequest::Group(Request::CommitInTransaction(commit)) = &incoming.request else { return false };
        // The group coordinator rejects an empty group id.
        if commit.group_id.is_empty() {
            return false;
        }
        let producer = ProducerId(commit.producer_id);
        let epoch = ProducerEpoch(commit.producer_epoch);
        let is_required = incoming.client.version >= ADDING_VERSION
            || turn.node.layers.settings.read::<bool>("transaction.partition.verification.enable");
        // The log does not reflect a marker that is still in the journal.
        let is_ending = match self.hosts.get(&key).map(|host| &host.state) {
            Some(State::Serving(served)) => served.journal.ends(producer),
            _ => false,
        };
        is_required && (is_ending || !turn.partitions.table.has_transaction(key, producer, epoch))
    }

    /// Logs a TxnOffsetCommit that the group's partition rejects for its epoch. The transaction coordinator
    /// never sees such a request.
    pub(super) fn log_if_fenced(
        &mut self,
        turn: &mut Turn<'_>,
        key: PartitionKey,
        incoming: &CoordinatorRequest,
        code: ErrorCode,
    ) {
        let (AnyRequest::Group(Request::CommitInTransaction(commit)), ErrorCode::InvalidProducerEpoch) =
            (&incoming.request, code)
        else {
            return;
        };
        let event = LogEvent::info("rejected a request from a fenced producer")
            .with("transactional.id", &commit.transactional_id)
            .with("producer.id", commit.producer_id)
            .with("producer.epoch", commit.producer_epoch)
            .with("api", "TxnOffsetCommit")
            .with("group", &commit.group_id)
            .with("client.id", &incoming.client.id)
            .with("client.host", &incoming.client.host);
        if let Some(State::Serving(served)) = self.hosts.get_mut(&key).map(|host| &mut host.state) {
            served.log(turn, event);
            self.settle(turn, key);
        }
    }

    /// Queues a commit whose transaction is not open in the group's partition.
    pub(super) fn start_verification(
        &mut self,
        turn: &mut Turn<'_>,
        key: PartitionKey,
        (requester, incoming): (Requester, CoordinatorRequest),
    ) {
        let AnyRequest::Group(Request::CommitInTransaction(commit)) = &incoming.request else { return };
        let queue_key = ProducerPartition { partition: key, producer: ProducerId(commit.producer_id) };
        let epoch = ProducerEpoch(commit.producer_epoch);
        let transaction = AddPartitionsToTxnTransaction {
            transactional_id: commit.transactional_id.clone(),
            producer_id: commit.producer_id,
            producer_epoch: commit.producer_epoch,
            verify_only: incoming.client.version < ADDING_VERSION,
            topics: vec![AddPartitionsToTxnTopic { name: TOPIC.into(), partitions: vec![key.partition.0] }],
        };
        let mut decided = Vec::new();
        if self.verifier.enqueue(queue_key, epoch, -1, (requester, Box::new(incoming)), &mut decided) {
            self.send_verification(turn, queue_key, transaction);
        }
        self.decide(turn, key, decided);
    }

    fn send_verification(
        &mut self,
        turn: &mut Turn<'_>,
        queue_key: ProducerPartition,
        transaction: AddPartitionsToTxnTransaction<'static>,
    ) {
        let token = turn.node.token(Issuer::CommitVerification);
        self.verifier.on_request_sent(turn.now.mono, queue_key, token, &transaction);
        verify_transaction(turn.node, internal_requester(self.core, token, 0), transaction);
    }

    /// Handles a response to `Issuer::CommitVerification`.
    pub fn on_verification(&mut self, turn: &mut Turn<'_>, token: Token, response: ShardResponse) {
        let ShardResponse::Transaction(response) = response else { return };
        let transactions::Response::AddPartitions(result) = &*response else { return };
        let mut decided = Vec::new();
        let outcome = self.verifier.on_response(turn.now.mono, token, partition_error(result), &mut decided);
        let Some((queue_key, retry)) = outcome else { return };
        if let Some(at) = retry {
            turn.node.timers.insert(at, Timer::RetryVerification);
        }
        self.decide(turn, queue_key.partition, decided);
        self.verifier.on_opened(queue_key);
    }

    /// Sends the verification retries and in-doubt requests that are due.
    pub fn retry_verifications(&mut self, turn: &mut Turn<'_>) {
        self.advance_in_doubt(turn);
        while let Some((queue_key, transaction)) = self.verifier.due(turn.now.mono) {
            self.send_verification(turn, queue_key, transaction);
        }
    }

    /// Rejects the queued commits of the transaction that the marker ends.
    pub(super) fn on_transaction_end(&mut self, turn: &mut Turn<'_>, key: PartitionKey, marker: &Marker) {
        let mut decided = Vec::new();
        self.verifier.on_marker_written(
            ProducerPartition { partition: key, producer: marker.producer_id },
            marker.producer_epoch,
            &mut decided,
        );
        self.decide(turn, key, decided);
    }

    /// Rejects the queued commits of a partition that this broker no longer leads.
    pub(super) fn fail_unverified(&mut self, turn: &mut Turn<'_>, key: PartitionKey) {
        let mut decided = Vec::new();
        self.verifier.on_resigned(key, ErrorCode::NotCoordinator, &mut decided);
        self.decide(turn, key, decided);
    }

    /// Passes verified commits to the group coordinator and rejects the others.
    fn decide(&mut self, turn: &mut Turn<'_>, key: PartitionKey, decided: Decided<Commit>) {
        for ((requester, incoming), code) in decided {
            match code {
                ErrorCode::None => self.admit(turn, requester, key, *incoming, true),
                code => {
                    let code = verification_error(code, incoming.client.version);
                    Self::reject(turn, requester, &incoming, code);
                }
            }
        }
    }
}

/// Maps an AddPartitionsToTxn error to the TxnOffsetCommit error.
fn verification_error(code: ErrorCode, version: i16) -> ErrorCode {
    match code {
        ErrorCode::ProducerFenced => ErrorCode::InvalidProducerEpoch,
        ErrorCode::TransactionAbortable if version < ABORTABLE_VERSION => ErrorCode::InvalidTxnState,
        code => code,
    }
}
