//! Requests that name any number of partitions for one coordinator: OffsetCommit, OffsetDelete,
//! TxnOffsetCommit, and a client's AddPartitionsToTxn. A large one is decoded and authorized in a job, and so
//! is a DescribeTransactions of many ids.
//!
//! Invariant: a write that has been read reaches its coordinator, also if its connection closes during the
//! job.

use bytes::BytesMut;
use coordinator::messages::Client as Sender;
use coordinator::transactions::Request as TransactionRequest;
use protocol::{ApiKey, EncodeError, Uuid};

use super::{Part, offsets};
use crate::api::gather::Finish;
use crate::api::waiting::Wait;
use crate::api::{Cx, Outcome, transactions};
use crate::connections::authorization::Authority;
use crate::coordinators;
use crate::messages::client::Client;
use crate::messages::coordinator::{AnyRequest, CheckedRequest};
use crate::messages::ids::{RequestRef, Requester};
use crate::messages::job::{JobQueue, JobResult};
use crate::messages::request_head::RequestHead;
use crate::node::Node;
use crate::node::snapshot::Snapshot;

/// The size of a partition in an OffsetCommit, without metadata. The other requests have less to check.
const ENTRY_SIZE: usize = 18;

/// Where the topics of a request are looked up: in the node, or in a job's snapshot of it.
pub trait Topics: Authority {
    fn name_of(&self, id: Uuid) -> Option<&str>;
    /// The topic's id and partition count.
    fn find(&self, name: &str) -> Option<(Uuid, i32)>;
}

impl Topics for Node {
    fn name_of(&self, id: Uuid) -> Option<&str> {
        self.topic(id).map(|topic| &*topic.name)
    }

    fn find(&self, name: &str) -> Option<(Uuid, i32)> {
        self.topic_named(name).map(|topic| (topic.id, topic.partitions))
    }
}

impl Topics for Snapshot {
    fn name_of(&self, id: Uuid) -> Option<&str> {
        self.image.topic(id).map(|topic| &*topic.name)
    }

    fn find(&self, name: &str) -> Option<(Uuid, i32)> {
        self.image.topic_named(name).map(|topic| (topic.id, topic.partitions.len() as i32))
    }
}

/// Starts any of these requests.
pub fn start(cx: &mut Cx<'_>, body: BytesMut) -> Outcome {
    let head = cx.head;
    if body.len() <= cx.node.identity.slices.inline_entries_count * ENTRY_SIZE {
        let checked = check(&*cx.node, cx.client, &body, head);
        return on_checked(cx, checked);
    }
    let request = cx.request;
    let node = cx.node.snapshot();
    let client = cx.client.detached();
    cx.effects.job(JobQueue::Large, move |_| {
        let checked = check(&node, &client, &body, head);
        JobResult::CommitChecked(request, checked.map(|it| Box::new((it, head.version, node.audit.take()))))
    });
    cx.wait(Wait::Body(head))
}

/// `None` stands for a malformed request.
fn check(node: &impl Topics, client: &Client, body: &[u8], head: RequestHead) -> Option<CheckedRequest> {
    match head.key {
        ApiKey::OffsetCommit => offsets::check_commit(node, client, body, head.version),
        ApiKey::OffsetDelete => offsets::check_delete(node, client, body, head.version),
        ApiKey::TxnOffsetCommit => transactions::offsets::check(node, client, body, head.version),
        ApiKey::DescribeTransactions => transactions::administration::check(node, client, body, head.version),
        _ => transactions::partitions::check_of_client(node, client, body, head.version),
    }
}

/// Passes the remaining partitions to the coordinator.
pub fn on_checked(cx: &mut Cx<'_>, checked: Option<CheckedRequest>) -> Outcome {
    match checked {
        None => Outcome::MALFORMED,
        Some(CheckedRequest::Group(rejected, request)) => {
            let finish: Finish = match cx.head.key {
                ApiKey::OffsetCommit => offsets::committed,
                ApiKey::OffsetDelete => offsets::deleted,
                _ => transactions::offsets::committed,
            };
            let parts = rejected.map(Part::Resolved).into_iter().chain(request.map(Part::Dispatch));
            super::dispatch_all(cx, parts, finish)
        }
        Some(CheckedRequest::Transactions(results)) => {
            let finish: Finish = match cx.head.key {
                ApiKey::DescribeTransactions => transactions::administration::described,
                _ => transactions::partitions::added,
            };
            transactions::dispatch_checked(cx, results, finish)
        }
        Some(CheckedRequest::Excessive) => Outcome::EXCESSIVE,
    }
}

/// Responds with what a job writes. It may leave out what the client is not authorized for.
pub fn respond_authorized(
    cx: &mut Cx<'_>,
    write: impl FnOnce(&Snapshot, &Client, &mut Vec<u8>, i16) -> Result<(), EncodeError> + Send + 'static,
) -> Outcome {
    let request = cx.request;
    let head = cx.head;
    let node = cx.node.snapshot();
    let client = cx.client.detached();
    cx.node.metrics.deferred.responses += 1;
    cx.effects.job(JobQueue::Large, move |_| {
        let mut body = Vec::new();
        let written = write(&node, &client, &mut body, head.version).map(|()| body.into());
        JobResult::AuthorizedBody(request, Box::new((written, node.audit.take())))
    });
    cx.wait(Wait::Body(head))
}

/// Passes on a request whose connection has closed during its job. The response is dropped.
pub fn on_abandoned(node: &mut Node, request: RequestRef, version: i16, checked: CheckedRequest) {
    let (key, remaining) = match checked {
        CheckedRequest::Group(_, Some(it)) => (coordinators::of_request(node, &it), AnyRequest::Group(it)),
        CheckedRequest::Transactions(mut results) => {
            let Some(Ok(it @ TransactionRequest::AddPartitions(_))) = results.pop() else { return };
            let key = it.transactional_id().and_then(|id| coordinators::transactions_of(node, id));
            (key, AnyRequest::Transaction(it))
        }
        CheckedRequest::Group(_, None) | CheckedRequest::Excessive => return,
    };
    if let Some(key) = key {
        let requester = Requester::row_of(node.core, request, 0);
        coordinators::send_request(node, requester, key, Sender { version, ..Sender::default() }, remaining);
    }
}
