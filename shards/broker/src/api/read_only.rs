//! Requests that only read the metadata and the config, such as Metadata and DescribeConfigs.
//!
//! One rule decides where they run. A handler starts inline, and charges its entries as it goes. Beyond
//! `Slices::inline_entries_count` its output is discarded, and it starts again in a job. A handler sees only
//! a snapshot of the node, so both runs are alike and the first one leaves no trace.
//!
//! Invariant: a shard has one such job in flight at most, which bounds their memory. The other requests wait
//! in arrival order, and take their snapshots when they start.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::BytesMut;
use protocol::{ApiKey, EncodeError, Message};

use super::table::{self, Handler};
use super::waiting::Wait;
use super::{Cx, Outcome};
use crate::connections::close::CloseReason;
use crate::connections::reply;
use crate::messages::client::Client;
use crate::messages::ids::RequestRef;
use crate::messages::job::{JobQueue, JobResult};
use crate::messages::read_only::{ErrorCounts, ReadOnlyError, ReadOnlyResult, SideEffects};
use crate::messages::request_head::RequestHead;
use crate::node::snapshot::Snapshot;
use crate::node::{Listener, ListenerKind, Node};

/// Decoding this many bytes of a request costs about as much as one entry.
const ENTRY_SIZE: usize = 32;
/// A queued request keeps a copy of its body up to this size.
const COPIED_SIZE_MAX: usize = 4 << 10;

/// Decodes a request body, and writes the response body.
pub type Serve = fn(&ReadCx<'_>, &mut Output<'_>, &[u8]) -> Result<(), ReadOnlyError>;

/// What a read-only handler reads.
pub struct ReadCx<'a> {
    pub node: &'a Snapshot,
    pub client: &'a Client,
    /// The listener that the request came in on.
    pub listener: &'a Listener,
    pub version: i16,
}

/// What a read-only handler writes.
pub struct Output<'a> {
    /// The response body is appended here.
    pub bytes: &'a mut Vec<u8>,
    pub side_effects: SideEffects,
    entries_left: usize,
}

impl Output<'_> {
    /// Runs `write` without a limit, as a job does.
    pub fn collect(write: impl FnOnce(&mut Output<'_>) -> Result<(), ReadOnlyError>) -> ReadOnlyResult {
        let mut bytes = Vec::new();
        let mut output =
            Output { bytes: &mut bytes, side_effects: SideEffects::default(), entries_left: usize::MAX };
        let result = write(&mut output);
        let side_effects = output.side_effects;
        ReadOnlyResult { body: result.map(|()| bytes), side_effects }
    }

    /// Accounts for entries before they are processed. One entry is about a microsecond of work.
    ///
    /// # Errors
    /// The handler runs inline, and has reached its limit.
    pub fn charge(&mut self, count: usize) -> Result<(), ReadOnlyError> {
        self.entries_left = self.entries_left.checked_sub(count).ok_or(ReadOnlyError::TooLargeForTurn)?;
        Ok(())
    }

    /// Encodes the response, and counts its error codes.
    pub fn respond<'m>(&mut self, cx: &ReadCx<'_>, message: impl Message<'m>) -> Result<(), ReadOnlyError> {
        self.encode(cx.version, cx.client.throttle_ms(), message)
    }

    /// Like [`Self::respond`], without a snapshot.
    pub fn encode<'m>(
        &mut self,
        version: i16,
        throttle_ms: i32,
        mut message: impl Message<'m>,
    ) -> Result<(), ReadOnlyError> {
        message.set_throttle_time_ms(throttle_ms);
        message.each_error_code(&mut |code| self.side_effects.errors.record_code(code));
        Ok(message.encode(self.bytes, version)?)
    }
}

/// A read-only request, on a shard or on the quorum's core.
pub struct ReadOnlyRequest<B> {
    pub serve: Serve,
    pub head: RequestHead,
    pub body: B,
}

impl<B: AsRef<[u8]>> ReadOnlyRequest<B> {
    /// Appends the response frame to `out`. Returns `None` if the request needs a job.
    pub fn try_inline(
        &self,
        node: &mut Node,
        client: &Client,
        out: &mut Vec<u8>,
    ) -> Option<(Outcome, SideEffects)> {
        let entries_left =
            node.identity.slices.inline_entries_count.checked_sub(self.body.as_ref().len() / ENTRY_SIZE)?;
        let from = reply::begin(out, self.head);
        let mut output = Output { bytes: out, side_effects: SideEffects::default(), entries_left };
        let result = self.run(&node.snapshot(), client, node.listener(client.listener), &mut output);
        let side_effects = output.side_effects;
        let Err(error) = result.and_then(|()| Ok(reply::end(out, from, 0)?)) else {
            return Some((Outcome::Responded(from), side_effects));
        };
        out.truncate(from);
        (error != ReadOnlyError::TooLargeForTurn).then(|| (close_for(error), side_effects))
    }

    /// Returns the work of a job, which sees the node as it is now.
    pub fn into_job(self, node: &mut Node, client: &Client) -> impl FnOnce() -> Box<ReadOnlyResult> + use<B> {
        let snapshot = node.snapshot();
        let listener = Arc::clone(node.listener(client.listener));
        let client = client.detached();
        node.metrics.deferred.responses += 1;
        move || Box::new(Output::collect(|output| self.run(&snapshot, &client, &listener, output)))
    }

    fn run(
        &self,
        node: &Snapshot,
        client: &Client,
        listener: &Listener,
        output: &mut Output<'_>,
    ) -> Result<(), ReadOnlyError> {
        let cx = ReadCx { node, client, listener, version: self.head.version };
        let result = (self.serve)(&cx, output, self.body.as_ref());
        output.side_effects.decisions = node.audit.take();
        result
    }
}

/// Adds a request's decisions and error codes to its core's audit log and metrics.
pub fn record(node: &mut Node, key: ApiKey, side_effects: &mut SideEffects) {
    node.audit.add(std::mem::take(&mut side_effects.decisions));
    let ErrorCounts { successes, errors } = &side_effects.errors;
    node.metrics.api(key).add_error_counts(*successes, errors);
}

/// The outcome of a request without a response.
#[must_use]
pub fn close_for(error: ReadOnlyError) -> Outcome {
    match error {
        ReadOnlyError::Malformed => Outcome::MALFORMED,
        ReadOnlyError::Controller => Outcome::Close(CloseReason::Controller),
        ReadOnlyError::Encode(error) => {
            debug_assert_eq!(error, EncodeError::TooLong, "any other error is a bug in the broker");
            Outcome::Close(CloseReason::ResponseTooLarge)
        }
        ReadOnlyError::TooLargeForTurn => Outcome::NO_RESULT,
    }
}

/// A shard's large read-only requests.
#[derive(Default)]
pub struct ReadOnlyQueue {
    /// These wait for the job in flight. Some may have lost their connections.
    pub queued: VecDeque<RequestRef>,
    pub has_job: bool,
}

/// Starts a request on a shard.
pub fn start(cx: &mut Cx<'_>, serve: Serve, body: BytesMut) -> Outcome {
    let request = ReadOnlyRequest { serve, head: cx.head, body: &body };
    if let Some((outcome, mut side_effects)) = request.try_inline(cx.node, cx.client, &mut cx.effects.bytes) {
        record(cx.node, cx.head.key, &mut side_effects);
        create(cx, side_effects.missing_topics);
        return outcome;
    }
    if !cx.waiting.read_only.has_job {
        return start_job(cx, body);
    }
    cx.waiting.read_only.queued.push_back(cx.request);
    cx.wait(Wait::ReadOnlyQueue(cx.head, keep(body)))
}

/// The body for a request that waits in a queue. A small frame would hold its whole receive buffer. A large
/// one stays charged to the request memory.
pub(super) fn keep(body: BytesMut) -> BytesMut {
    if body.len() <= COPIED_SIZE_MAX { BytesMut::from(&*body) } else { body }
}

/// Starts the shard's one job.
pub fn start_job(cx: &mut Cx<'_>, body: BytesMut) -> Outcome {
    let Handler::ReadOnly(serve) = table::by(cx.head.key, ListenerKind::Broker) else {
        return Outcome::NO_RESULT;
    };
    let request = cx.request;
    let head = cx.head;
    let job = ReadOnlyRequest { serve, head, body }.into_job(cx.node, cx.client);
    cx.effects.job(JobQueue::Large, move |_| JobResult::ReadOnly(request, head.key, job()));
    cx.waiting.read_only.has_job = true;
    cx.wait(Wait::Body(head))
}

/// Has a job write the large response of a request that is not read-only.
pub fn encode_in_job(
    cx: &mut Cx<'_>,
    write: impl FnOnce(&mut Output<'_>) -> Result<(), ReadOnlyError> + Send + 'static,
) -> Outcome {
    let request = cx.request;
    cx.node.metrics.deferred.responses += 1;
    cx.effects.job(JobQueue::Large, move |_| JobResult::Encoded(request, Box::new(Output::collect(write))));
    cx.wait(Wait::Body(cx.head))
}

/// Responds with what [`Output::collect`] has returned.
pub fn on_encoded(cx: &mut Cx<'_>, mut result: ReadOnlyResult) -> Outcome {
    record(cx.node, cx.head.key, &mut result.side_effects);
    on_result(cx, result)
}

/// Responds with the result of the request's job.
pub fn on_result(cx: &mut Cx<'_>, result: ReadOnlyResult) -> Outcome {
    create(cx, result.side_effects.missing_topics);
    match result.body {
        Ok(body) => cx.respond_with_body(body),
        Err(error) => close_for(error),
    }
}

fn create(cx: &mut Cx<'_>, missing_topics: Vec<String>) {
    if !missing_topics.is_empty() {
        cx.auto_create.request_in_steps(cx.node, cx.client, missing_topics, cx.effects);
    }
}
