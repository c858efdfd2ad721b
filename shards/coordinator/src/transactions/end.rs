//! EndTxn: commits or aborts a transaction, for any client that knows its producer id and epoch.
//!
//! The prepare record decides the outcome. The response waits briefly for the markers, so that the next
//! transaction can start at once. Up to v4 the producer keeps its epoch. From v5 on every EndTxn bumps it
//! (KIP-890), which distinguishes a retry from the next transaction's EndTxn and allows ending an empty
//! transaction.

use protocol::client::end_txn::{EndTxnRequest, EndTxnResponse};
use protocol::{ErrorCode, ProducerEpoch, ProducerId};

use super::state::{State, Transaction, is_last};
use super::{Output, Response, Transactions, World};
use crate::messages::{Client, RequestId};

/// How long EndTxn waits for its markers. A healthy broker needs less, and a client that gets
/// CONCURRENT_TRANSACTIONS backs off for 20 ms.
const MARKER_WAIT_MS_MAX: i64 = 20;

/// From this version on, every EndTxn bumps the producer epoch.
const EPOCH_BUMP_VERSION: i16 = 5;

enum Plan {
    /// The transaction already ended with this outcome.
    Ended,
    Decide(Transaction),
}

impl Transactions {
    pub(super) fn end(
        &mut self,
        world: &World<'_>,
        request_id: RequestId,
        client: &Client,
        request: &EndTxnRequest<'_>,
        out: &mut Vec<Output>,
    ) {
        let has_epochs = client.version >= EPOCH_BUMP_VERSION;
        let id = &*request.transactional_id;
        let held = self.held.get(id).ok_or(ErrorCode::InvalidProducerIdMapping);
        let plan = if id.is_empty() {
            Err(ErrorCode::InvalidRequest)
        } else {
            held.and_then(|held| match has_epochs {
                true => Ok((held, held.plan_end_with_epochs(world, request)?)),
                false => Ok((held, held.plan_end(world, request)?)),
            })
        };
        if matches!(plan, Err(ErrorCode::ProducerFenced)) {
            let producer = (request.producer_id, request.producer_epoch);
            out.push(self.fenced_request("EndTxn", id, producer, client).into());
        }
        // The transaction may have begun at a successor that this coordinator has not heard of (KAFKA-21181).
        let may_be_stale = |held: &&Transaction| match &plan {
            Ok((_, Plan::Ended)) => !has_epochs,
            Err(ErrorCode::InvalidTxnState) => held.producer_epoch.0 == request.producer_epoch,
            Err(ErrorCode::ProducerFenced) => {
                held.producer_id.0 == request.producer_id
                    && held.producer_epoch.0 < request.producer_epoch
                    && !held.state.is_prepared()
            }
            _ => false,
        };
        let unconfirmed = self.held.get(id).filter(may_be_stale).cloned();
        let response = match plan {
            Ok((held, Plan::Ended)) => success_response(has_epochs.then_some(held)),
            Ok((_, Plan::Decide(step))) => {
                let completed = step.completed(world.now.wall);
                let id = self.held.get_key_value(id).expect("it was found above").0.clone();
                self.waiting
                    .insert(id.clone(), (request_id, success_response(has_epochs.then_some(&completed))));
                self.response_timers.set(id.clone(), world.now.mono.after_ms(MARKER_WAIT_MS_MAX));
                self.decide(world, &id, step, out);
                return;
            }
            Err(ErrorCode::ProducerFenced) if client.version < 2 => {
                error_response(ErrorCode::InvalidProducerEpoch)
            }
            Err(error) => error_response(error),
        };
        if let Some(held) = unconfirmed {
            // The response waits for this write, which only the true coordinator commits.
            self.write(world, id, held, out);
        }
        out.push(Output::Response(request_id, Response::EndTransaction(response)));
    }
}

impl Transaction {
    fn plan_end(&self, world: &World<'_>, request: &EndTxnRequest<'_>) -> Result<Plan, ErrorCode> {
        if self.producer_id != ProducerId(request.producer_id) {
            return Err(ErrorCode::InvalidProducerIdMapping);
        }
        if self.producer_epoch != ProducerEpoch(request.producer_epoch) {
            return Err(ErrorCode::ProducerFenced);
        }
        match (self.state, request.committed) {
            (State::PrepareCommit | State::PrepareAbort, _) => Err(ErrorCode::ConcurrentTransactions),
            (State::Ongoing, is_committed) => {
                Ok(Plan::Decide(self.decided(is_committed, 0, ProducerId::NONE, world.now.wall)))
            }
            (State::CompleteCommit, true) | (State::CompleteAbort, false) => Ok(Plan::Ended),
            _ => Err(ErrorCode::InvalidTxnState),
        }
    }

    fn plan_end_with_epochs(
        &self,
        world: &World<'_>,
        request: &EndTxnRequest<'_>,
    ) -> Result<Plan, ErrorCode> {
        let id = ProducerId(request.producer_id);
        let epoch = ProducerEpoch(request.producer_epoch);
        // The previous EndTxn response may have been sent before its markers were written, so this request
        // may already belong to the next transaction.
        if self.state.is_prepared() {
            return Err(ErrorCode::ConcurrentTransactions);
        }
        // Detect the retry of a completed EndTxn whose response was lost.
        let is_before_rotation =
            id == self.previous_producer_id && is_last(epoch) && self.producer_epoch == ProducerEpoch(0);
        let is_before = i32::from(epoch.0) + 1 == i32::from(self.producer_epoch.0);
        let is_newest = epoch == self.producer_epoch;
        let is_retry = is_before || is_before_rotation;
        if id != self.producer_id && !is_before_rotation {
            return Err(ErrorCode::InvalidProducerIdMapping);
        }
        let is_valid = match self.state {
            State::CompleteCommit | State::CompleteAbort => is_newest || is_retry,
            _ => is_newest,
        };
        if !is_valid {
            return Err(ErrorCode::ProducerFenced);
        }
        match (self.state, request.committed) {
            (State::CompleteCommit, true) | (State::CompleteAbort, false) if is_retry => Ok(Plan::Ended),
            // The coordinator has aborted it, as after a timeout. Clients recover from this error, while
            // Kafka 4.4's INVALID_TXN_STATE is fatal (KAFKA-20785).
            (State::CompleteAbort, true) if is_retry && !self.is_ended_by_producer => {
                Err(ErrorCode::ProducerFenced)
            }
            (State::Ongoing, _) => self.plan_decision(world, request.committed),
            _ if is_retry => Err(ErrorCode::InvalidTxnState),
            // The record that began the transaction may be lost to a power loss or an unclean election. Its
            // batches are then aborted (`resolve.rs`), so the producer must not learn that it has committed.
            (_, true) if self.is_loaded => Err(ErrorCode::InvalidTxnState),
            // The transaction is empty. A producer cannot know whether any of its Produce requests began it.
            _ => self.plan_decision(world, request.committed),
        }
    }

    fn plan_decision(&self, world: &World<'_>, is_committed: bool) -> Result<Plan, ErrorCode> {
        let next_producer_id = self.next_for(world, 2)?;
        Ok(Plan::Decide(self.decided(is_committed, 2, next_producer_id, world.now.wall)))
    }
}

/// Builds the EndTxn response. From v5 on it carries the producer id and epoch for the next transaction
/// (KIP-890).
fn success_response(producer: Option<&Transaction>) -> EndTxnResponse {
    EndTxnResponse {
        producer_id: producer.map_or(ProducerId::NONE, |producer| producer.producer_id).0,
        producer_epoch: producer.map_or(ProducerEpoch::NONE, |producer| producer.producer_epoch).0,
        ..EndTxnResponse::default()
    }
}

pub(super) fn error_response(error: ErrorCode) -> EndTxnResponse {
    EndTxnResponse { error_code: error.code(), ..success_response(None) }
}
