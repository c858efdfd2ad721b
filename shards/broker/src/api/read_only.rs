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
use protocol::{ApiKey, ErrorCode, Message};

use super::table::{self, Handler};
use super::waiting::Wait;
use super::{Cx, Outcome, encode};
use crate::connections::reply;
use crate::messages::client::Client;
use crate::messages::ids::RequestRef;
use crate::messages::job::{JobQueue, JobResult};
use crate::messages::read_only::{ReadOnlyError, ReadOnlyResult, SideEffects};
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
        message.each_error_code(&mut |code| self.count_error_code(code));
        Ok(message.encode(self.bytes, version)?)
    }

    fn count_error_code(&mut self, code: i16) {
        let SideEffects { successes_count, errors, .. } = &mut self.side_effects;
        let code = ErrorCode::try_from(code).unwrap_or(ErrorCode::UnknownServerError);
        if code.is_none() {
            *successes_count += 1;
        } else if let Some((_, count)) = errors.iter_mut().find(|(known, _)| *known == code) {
            *count += 1;
        } else {
            errors.push((code, 1));
        }
    }
}

/// A read-only request, on a shard or on the quorum's core.
#[derive(Clone, Copy)]
pub struct ReadOnlyRequest<'a> {
    pub serve: Serve,
    pub head: RequestHead,
    pub client: &'a Client,
    pub body: &'a [u8],
}

impl ReadOnlyRequest<'_> {
    /// Appends the response frame to `out`. Returns `None` if the request needs a job.
    pub fn try_inline(self, node: &mut Node, out: &mut Vec<u8>) -> Option<(Outcome, SideEffects)> {
        let snapshot = node.snapshot();
        let entries_left =
            node.identity.slices.inline_entries_count.checked_sub(self.body.len() / ENTRY_SIZE)?;
        let from = reply::begin(out, self.head);
        let output = Output { bytes: out, side_effects: SideEffects::default(), entries_left };
        let (result, side_effects) = self.run(&snapshot, node.listener(self.client.listener), output);
        let Err(error) = result.and_then(|()| Ok(reply::end(out, from, 0)?)) else {
            return Some((Outcome::Responded(from), side_effects));
        };
        out.truncate(from);
        (error != ReadOnlyError::TooLargeForTurn).then(|| (close_for(error, self.head), side_effects))
    }

    /// Returns the work of a job for the request with this body.
    pub fn job<B: AsRef<[u8]> + Send + 'static>(
        serve: Serve,
        head: RequestHead,
        client: &Client,
        node: &mut Node,
        body: B,
    ) -> impl FnOnce() -> Box<ReadOnlyResult> + Send + use<B> {
        let snapshot = node.snapshot();
        let listener = Arc::clone(node.listener(client.listener));
        let client = client.detached();
        node.metrics.deferred.responses += 1;
        move || {
            let mut bytes = Vec::new();
            let output =
                Output { bytes: &mut bytes, side_effects: SideEffects::default(), entries_left: usize::MAX };
            let request = ReadOnlyRequest { serve, head, client: &client, body: body.as_ref() };
            let (result, side_effects) = request.run(&snapshot, &listener, output);
            Box::new(ReadOnlyResult { body: result.map(|()| bytes), side_effects })
        }
    }

    fn run(
        self,
        node: &Snapshot,
        listener: &Listener,
        mut output: Output<'_>,
    ) -> (Result<(), ReadOnlyError>, SideEffects) {
        let cx = ReadCx { node, client: self.client, listener, version: self.head.version };
        let result = (self.serve)(&cx, &mut output, self.body);
        output.side_effects.decisions = node.audit.take();
        (result, output.side_effects)
    }
}

/// Adds a request's decisions and error codes to its core's audit log and metrics.
pub fn record(node: &mut Node, key: ApiKey, side_effects: &mut SideEffects) {
    node.audit.add(std::mem::take(&mut side_effects.decisions));
    node.metrics.api(key).add_error_counts(side_effects.successes_count, &side_effects.errors);
}

/// The outcome of a request without a response.
#[must_use]
pub fn close_for(error: ReadOnlyError, head: RequestHead) -> Outcome {
    match error {
        ReadOnlyError::Malformed => Outcome::MALFORMED,
        ReadOnlyError::Encode(error) => encode(&mut Vec::new(), head, |_, _| Err(error)),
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
    let request = ReadOnlyRequest { serve, head: cx.head, client: cx.client, body: &body };
    if let Some((outcome, mut side_effects)) = request.try_inline(cx.node, &mut cx.effects.bytes) {
        record(cx.node, cx.head.key, &mut side_effects);
        create(cx, &side_effects.missing_topics);
        return outcome;
    }
    if !cx.waiting.read_only.has_job {
        return start_job(cx, body);
    }
    cx.waiting.read_only.queued.push_back(cx.request);
    // A small frame would hold its whole receive buffer. A large one stays charged to the request memory.
    let body = if body.len() <= COPIED_SIZE_MAX { BytesMut::from(&*body) } else { body };
    cx.wait(Wait::ReadOnlyQueue(cx.head, body))
}

/// Starts the shard's one job.
pub fn start_job(cx: &mut Cx<'_>, body: BytesMut) -> Outcome {
    let Handler::ReadOnly(serve) = table::by(cx.head.key, ListenerKind::Broker) else {
        return Outcome::NO_RESULT;
    };
    let request = cx.request;
    let head = cx.head;
    let job = ReadOnlyRequest::job(serve, head, cx.client, cx.node, body);
    cx.effects.job(JobQueue::Large, move |_| JobResult::ReadOnly(request, head.key, job()));
    cx.waiting.read_only.has_job = true;
    cx.wait(Wait::Body(head))
}

/// Responds with the result of the request's job.
pub fn on_result(cx: &mut Cx<'_>, result: ReadOnlyResult) -> Outcome {
    create(cx, &result.side_effects.missing_topics);
    match result.body {
        Ok(body) => cx.respond_with_body(body),
        Err(error) => close_for(error, cx.head),
    }
}

fn create(cx: &mut Cx<'_>, missing_topics: &[String]) {
    if !missing_topics.is_empty() {
        let names = Vec::from_iter(missing_topics.iter().map(String::as_str));
        cx.auto_create.request(cx.node, Some(cx.client), &names, cx.effects);
    }
}
