//! Sends EndTxn with network faults: lost responses and late duplicates.

use crate::transactions::{check_code, retry};
use client::{Connection, Error};
use history::Decision;
use protocol::client::end_txn::EndTxnRequest;
use protocol::{ProducerEpoch, ProducerId};
use std::net::SocketAddr;
use std::time::Duration;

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

    /// Resends a completed request and ignores the response.
    pub fn send_duplicate(&self, address: SocketAddr) {
        let Ok(mut connection) = Connection::connect(address, "late", Duration::from_secs(20)) else {
            return;
        };
        let _ = connection.call(&self.request(), self.version);
    }
}

/// Retries EndTxn until it gets a response, and returns the next producer id and epoch. `is_response_lost`
/// drops the first response.
///
/// Before v5 transactions share an epoch, so a request in flight on a closed connection could end the next
/// transaction (KAFKA-17754). A lost response is then an error, and the producer must send InitProducerId
/// again.
pub fn end_transaction(
    address: SocketAddr,
    connection: &mut Option<Connection>,
    end_txn_request: &EndTxn,
    is_response_lost: bool,
) -> Result<(ProducerId, ProducerEpoch), Error> {
    let may_retry = end_txn_request.version >= 5;
    if is_response_lost && let Some(mut gone) = connection.take() {
        // A failed send also counts as a lost response.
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
