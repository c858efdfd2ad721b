//! Error responses on behalf of a transaction coordinator, each in the shape that its request expects.

use coordinator::transactions::{self, Request, Response};
use protocol::ErrorCode;
use protocol::client::add_partitions_to_txn::{
    AddPartitionsToTxnPartitionResult, AddPartitionsToTxnResult, AddPartitionsToTxnTopicResult,
};
use protocol::client::describe_transactions::TransactionState;
use protocol::client::end_txn::EndTxnResponse;
use protocol::client::init_producer_id::InitProducerIdResponse;
use protocol::client::list_transactions::ListTransactionsResponse;

use super::world;
use crate::node::Node;

/// The response if the coordinator is not here, or not loaded. As in Kafka, a request that is invalid in
/// itself gets that error.
#[must_use]
pub fn without_coordinator(node: &Node, request: &Request, code: ErrorCode) -> Response {
    to_request(
        request,
        transactions::validation_error(&world::of_transactions(node), request).unwrap_or(code),
    )
}

/// The response to a request that no coordinator has handled.
#[must_use]
pub fn to_request(request: &Request, code: ErrorCode) -> Response {
    let number = code.code();
    match request {
        Request::InitProducer(_) => Response::InitProducer(no_producer(code)),
        Request::AddPartitions(transaction) => {
            let partition = |index: &i32| AddPartitionsToTxnPartitionResult {
                partition_index: *index,
                partition_error_code: number,
            };
            let topics = transaction.topics.iter().map(|topic| AddPartitionsToTxnTopicResult {
                name: topic.name.clone(),
                results_by_partition: topic.partitions.iter().map(partition).collect(),
            });
            Response::AddPartitions(AddPartitionsToTxnResult {
                transactional_id: transaction.transactional_id.clone(),
                topic_results: topics.collect(),
            })
        }
        Request::EndTransaction(_) => {
            Response::EndTransaction(EndTxnResponse { error_code: number, ..Default::default() })
        }
        Request::DescribeTransaction(id) => Response::DescribeTransaction(TransactionState {
            error_code: number,
            transactional_id: id.clone().into(),
            ..Default::default()
        }),
        // The broker that leads the partition lists these transactions.
        Request::ListTransactions(..) if code == ErrorCode::NotCoordinator => {
            Response::ListTransactions(ListTransactionsResponse::default())
        }
        Request::ListTransactions(..) => {
            Response::ListTransactions(ListTransactionsResponse { error_code: number, ..Default::default() })
        }
        Request::Resolve(_) => Response::Resolve(Err(code)),
    }
}

/// Replaces a response whose write was not committed.
#[must_use]
pub fn replace_with_error(response: Response, code: ErrorCode) -> Response {
    let number = code.code();
    match response {
        Response::InitProducer(_) => Response::InitProducer(no_producer(code)),
        Response::AddPartitions(mut result) => {
            for partition in result.topic_results.iter_mut().flat_map(|topic| &mut topic.results_by_partition)
            {
                partition.partition_error_code = number;
            }
            Response::AddPartitions(result)
        }
        Response::EndTransaction(_) => {
            Response::EndTransaction(EndTxnResponse { error_code: number, ..Default::default() })
        }
        Response::DescribeTransaction(state) => Response::DescribeTransaction(TransactionState {
            error_code: number,
            transactional_id: state.transactional_id,
            ..Default::default()
        }),
        Response::ListTransactions(_) => {
            Response::ListTransactions(ListTransactionsResponse { error_code: number, ..Default::default() })
        }
        Response::Resolve(_) => Response::Resolve(Err(code)),
    }
}

fn no_producer(code: ErrorCode) -> InitProducerIdResponse {
    InitProducerIdResponse {
        error_code: code.code(),
        producer_id: -1,
        producer_epoch: -1,
        ..Default::default()
    }
}
