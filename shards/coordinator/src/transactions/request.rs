//! The requests to a transaction coordinator, and its responses. The rules of [`crate::messages`] hold for
//! them too.

use std::sync::Arc;

use protocol::ErrorCode;
use protocol::client::add_partitions_to_txn::{AddPartitionsToTxnResult, AddPartitionsToTxnTransaction};
use protocol::client::describe_transactions::TransactionState;
use protocol::client::end_txn::{EndTxnRequest, EndTxnResponse};
use protocol::client::init_producer_id::{InitProducerIdRequest, InitProducerIdResponse};
use protocol::client::list_transactions::{ListTransactionsRequest, ListTransactionsResponse};

use crate::messages::{OpenTransaction, Resolution};

/// A request about one transactional id, or about all transactional ids of a `__transaction_state` partition.
#[derive(Clone, PartialEq, Debug)]
pub enum Request {
    /// InitProducerId with a transactional id.
    InitProducer(InitProducerIdRequest<'static>),
    /// One transaction of an AddPartitionsToTxn. Also used for AddOffsetsToTxn, with the group's partition,
    /// and by leaders before they append a batch (KIP-890).
    AddPartitions(AddPartitionsToTxnTransaction<'static>),
    EndTransaction(EndTxnRequest<'static>),
    /// DescribeTransactions of one transactional id.
    DescribeTransaction(String),
    /// ListTransactions for this partition. The host applies the
    /// [`pattern`](crate::transactions::overview::pattern) to the combined results.
    ListTransactions(ListTransactionsRequest<'static>),
    /// Queries the outcome of transactions that are open in partition logs.
    Resolve(Arc<[OpenTransaction]>),
}

impl Request {
    /// Whether the response need not wait for any write.
    #[must_use]
    pub fn reads_committed(&self) -> bool {
        matches!(self, Self::DescribeTransaction(_) | Self::ListTransactions(_))
    }

    /// `None` for a request about all ids of a partition.
    #[must_use]
    pub fn transactional_id(&self) -> Option<&str> {
        match self {
            Self::InitProducer(request) => request.transactional_id.as_deref(),
            Self::AddPartitions(transaction) => Some(&transaction.transactional_id),
            Self::EndTransaction(request) => Some(&request.transactional_id),
            Self::DescribeTransaction(id) => Some(id),
            Self::ListTransactions(_) | Self::Resolve(_) => None,
        }
    }
}

/// The response to the request of the same name.
#[derive(Clone, PartialEq, Debug)]
pub enum Response {
    InitProducer(InitProducerIdResponse),
    AddPartitions(AddPartitionsToTxnResult<'static>),
    EndTransaction(EndTxnResponse),
    DescribeTransaction(TransactionState<'static>),
    ListTransactions(ListTransactionsResponse<'static>),
    /// One entry per requested transaction; `None` if this coordinator does not know the producer.
    Resolve(Result<Vec<Option<Resolution>>, ErrorCode>),
}
