//! Requests to end a transaction, with what a network does to them: an answer is lost, or a copy comes late.

use crate::transactions::{check_code, retry};
use client::{Connection, Error};
use history::Decision;
use protocol::client::end_txn::EndTxnRequest;
use protocol::{ProducerEpoch, ProducerId};
use std::net::SocketAddr;
use std::time::Duration;

/// One such request.
#[derive(Clone, Debug)]
pub struct EndTxn {
    pub id: String,
    pub identity: (ProducerId, ProducerEpoch),
    pub decision: Decision,
    pub version: i16,
}

impl EndTxn {
    fn request(&self) -> EndTxnRequest<'_> {
        EndTxnRequest {
            transactional_id: self.id.as_str().into(),
            producer_id: self.identity.0.0,
            producer_epoch: self.identity.1.0,
            committed: self.decision == Decision::Commit,
        }
    }

    /// The request comes a second time, long answered; whatever the answer is now, nobody waits for it.
    pub fn send_duplicate(&self, address: SocketAddr) {
        let Ok(mut connection) = Connection::connect(address, "late", Duration::from_secs(20)) else {
            return;
        };
        let _ = connection.call(&self.request(), self.version);
    }
}

/// Asks until it is answered; who the producer is from then on. With `is_answer_lost` the first answer is not waited for.
///
/// Without an epoch of its own a transaction has no name: what is on its way on a connection that is gone could end the next one
/// (KAFKA-17754). There a lost answer is an error, and the producer has to take its id anew.
pub fn end_transaction(
    address: SocketAddr,
    connection: &mut Option<Connection>,
    end_txn_request: &EndTxn,
    is_response_lost: bool,
) -> Result<(ProducerId, ProducerEpoch), Error> {
    let may_retry = end_txn_request.version >= 5;
    if is_response_lost && let Some(mut gone) = connection.take() {
        // Gone already is lost too.
        let _ = gone.send(&end_txn_request.request(), end_txn_request.version);
        if !may_retry {
            return Err(Error::Closed);
        }
    }
    let response = retry(address, connection, |connection| {
        match connection.call(&end_txn_request.request(), end_txn_request.version) {
            Err(error) if !may_retry => Ok(Err(error)),
            response => {
                let response = response?;
                check_code(response.error_code)?;
                Ok(Ok((ProducerId(response.producer_id), ProducerEpoch(response.producer_epoch))))
            }
        }
    });
    let response = response?;
    if response.is_err() {
        *connection = None;
    }
    response
}
