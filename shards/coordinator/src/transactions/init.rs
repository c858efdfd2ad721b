//! InitProducerId with a transactional id: initializes a producer and fences the previous one.
//!
//! From v3 on a producer may send its id and epoch, to recover from an error (KIP-360). v4 adds
//! PRODUCER_FENCED. v6 adds two-phase commit (KIP-939), which has no timeout. `keep_prepared_txn` is rejected
//! as in Kafka 4.4, which does not implement it.

use protocol::client::init_producer_id::{InitProducerIdRequest, InitProducerIdResponse};
use protocol::{ErrorCode, ProducerEpoch, ProducerId};

use super::state::{NO_TIMEOUT_MS, State, Transaction, is_last};
use super::{Output, Settings, Transactions, World, events};
use crate::messages::Client;

impl Transactions {
    pub(super) fn init_producer(
        &mut self,
        world: &World<'_>,
        client: &Client,
        request: &InitProducerIdRequest<'_>,
        out: &mut Vec<Output>,
    ) -> InitProducerIdResponse {
        let renewed = self.renew(world, client, request, out);
        if renewed == Err(ErrorCode::ProducerFenced) {
            let id = request.transactional_id.as_deref().unwrap_or_default();
            let producer = (request.producer_id, request.producer_epoch);
            out.push(self.fenced_request("InitProducerId", id, producer, client).into());
        }
        let (error, id, epoch) = match renewed {
            Ok((id, epoch)) => (ErrorCode::None, id, epoch),
            Err(ErrorCode::ProducerFenced) if client.version < 4 => {
                (ErrorCode::InvalidProducerEpoch, ProducerId::NONE, ProducerEpoch::NONE)
            }
            Err(error) => (error, ProducerId::NONE, ProducerEpoch::NONE),
        };
        InitProducerIdResponse {
            error_code: error.code(),
            producer_id: id.0,
            producer_epoch: epoch.0,
            ..InitProducerIdResponse::default()
        }
    }

    fn renew(
        &mut self,
        world: &World<'_>,
        client: &Client,
        request: &InitProducerIdRequest<'_>,
        out: &mut Vec<Output>,
    ) -> Result<(ProducerId, ProducerEpoch), ErrorCode> {
        check(world.settings, request)?;
        let named = (ProducerId(request.producer_id), ProducerEpoch(request.producer_epoch));
        let expected = Some(named).filter(|(id, _)| *id != ProducerId::NONE);
        let id = request.transactional_id.as_deref().unwrap_or_default();
        let timeout_ms = if request.enable2_pc { NO_TIMEOUT_MS } else { request.transaction_timeout_ms };

        let now = world.now.wall;
        let expected_epoch = expected.map(|(_, epoch)| epoch);
        let step = match self.held.get(id) {
            None => Transaction::new(world.take_producer_id()?).renewed(expected_epoch, timeout_ms, now)?,
            Some(held) => {
                // A producer whose epochs were exhausted may have missed the response with its new producer
                // id.
                let is_known = |(id, epoch): (ProducerId, ProducerEpoch)| {
                    id == held.producer_id
                        || id == held.previous_producer_id && is_last(epoch)
                        || held.rotates_to(id)
                };
                if !expected.is_none_or(is_known) {
                    return Err(ErrorCode::ProducerFenced);
                }
                match held.state {
                    State::PrepareCommit | State::PrepareAbort => {
                        return Err(ErrorCode::ConcurrentTransactions);
                    }
                    State::Ongoing => {
                        let event = events::fenced_by_init(id, held, client);
                        self.fence(world, id, out)?;
                        out.push(event.into());
                        return Err(ErrorCode::ConcurrentTransactions);
                    }
                    State::Empty | State::CompleteCommit | State::CompleteAbort => {}
                }
                if held.is_exhausted() && expected_epoch.is_none_or(|epoch| epoch == held.producer_epoch) {
                    held.rotated(world.take_producer_id()?, expected_epoch, timeout_ms, now)
                } else {
                    held.renewed(expected_epoch, timeout_ms, now)?
                }
            }
        };
        let given = (step.producer_id, step.producer_epoch);
        self.write(world, id, step, out);
        Ok(given)
    }
}

/// The validation that needs no transaction state.
pub(super) fn check(settings: &Settings, request: &InitProducerIdRequest<'_>) -> Result<(), ErrorCode> {
    let is_half_named = (request.producer_id == -1) != (request.producer_epoch == -1);
    if is_half_named || request.transactional_id.as_deref().is_none_or(str::is_empty) {
        Err(ErrorCode::InvalidRequest)
    } else if request.enable2_pc && !settings.is_two_phase_on {
        Err(ErrorCode::TransactionalIdAuthorizationFailed)
    } else if request.keep_prepared_txn {
        Err(ErrorCode::UnsupportedVersion)
    } else if !request.enable2_pc && !(1..=settings.timeout_ms_max).contains(&request.transaction_timeout_ms)
    {
        Err(ErrorCode::InvalidTransactionTimeout)
    } else {
        Ok(())
    }
}
