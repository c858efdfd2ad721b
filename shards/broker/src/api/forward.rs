//! Forwards requests to the controller and relays its responses.
//!
//! The request body is checked to be decodable and forwarded unchanged. As in Kafka, it is retried while no
//! controller responds, even after a disconnect that leaves its outcome unknown. After a minute, all its
//! entries fail with REQUEST_TIMED_OUT. If the controller does not support the version, the connection is
//! closed so that the client repeats ApiVersions. The response to a change arrives after the image that has
//! it (`quorum/changes.rs`).

use bytes::{Bytes, BytesMut};
use metadata::controller;
use protocol::{ApiKey, ErrorCode, Mono};

use super::alter_configs::{self, Row};
use super::table::{self, Handler};
use super::{Cx, Outcome, wide};
use crate::api::waiting::Wait;
use crate::connections::close::CloseReason;
use crate::messages::effect::Effect;
use crate::messages::ids::Issuer;
use crate::messages::job::{JobQueue, JobResult};
use crate::messages::peer::{Peer, PeerError, PeerRequest};
use crate::messages::request_head::RequestHead;
use crate::node::ListenerKind;
use crate::turn::Turn;

/// How long a request is retried.
const TIMEOUT_MS: i64 = 60_000;
/// The back-off between retries.
const RETRY_MS: i64 = 100;

/// A forwarded request.
pub struct Forward {
    pub head: RequestHead,
    request: PeerRequest,
    /// When the request times out.
    until: Mono,
    /// The time of the next retry; `None` while the request is being checked or is in flight.
    pub retry_at: Option<Mono>,
    /// The broker's own verdicts, if only some resources are forwarded.
    rows: Option<Vec<Row>>,
}

impl Forward {
    fn new(cx: &Cx<'_>, body: Bytes, rows: Option<Vec<Row>>) -> Box<Self> {
        let head = cx.head;
        let client = Some(Box::new(cx.client.clone()));
        let request = PeerRequest { key: head.key.code(), version: head.version, body, client };
        let until = cx.now.mono.after_ms(TIMEOUT_MS);
        Box::new(Self { head, request, until, retry_at: None, rows })
    }
}

/// Forwards a request unchanged. A large one is checked in a job.
pub fn start(cx: &mut Cx<'_>, body: BytesMut) -> Outcome {
    let RequestHead { key, version, .. } = cx.head;
    let body = body.freeze();
    if body.len() <= cx.node.identity.slices.inline_entries_count * wide::PARTITION_SIZE {
        return if is_decodable(key, version, &body) {
            forward_body(cx, body, None)
        } else {
            Outcome::MALFORMED
        };
    }
    start_with_job(cx, body, move |body| is_decodable(key, version, body))
}

/// Forwards a request unchanged if it passes `check`, which runs in a job.
pub fn start_with_job(
    cx: &mut Cx<'_>,
    body: Bytes,
    check: impl FnOnce(&[u8]) -> bool + Send + 'static,
) -> Outcome {
    let request = cx.request;
    let forward = Forward::new(cx, body, None);
    let checked = Box::new(forward.request.clone());
    cx.effects.job(JobQueue::Large, move |_| {
        JobResult::ForwardChecked(request, check(&checked.body).then_some(checked))
    });
    cx.wait(Wait::Forward(forward))
}

pub fn on_check_failed(cx: &mut Cx<'_>, forward: Forward) -> Outcome {
    match alters_configs(forward.head.key) {
        true => alter_configs::start_inline(cx, forward.request.body),
        false => Outcome::MALFORMED,
    }
}

/// Forwards `body` on the client's behalf. The verdicts in `rows` are merged into the controller's response.
pub fn forward_body(cx: &mut Cx<'_>, body: Bytes, rows: Option<Vec<Row>>) -> Outcome {
    let forward = Forward::new(cx, body, rows);
    send(cx, forward)
}

/// Sends a request, for the first time or again.
pub fn send(cx: &mut Cx<'_>, mut forward: Box<Forward>) -> Outcome {
    forward.retry_at = None;
    let token = cx.node.token(Issuer::Request);
    cx.waiting.own(token, cx.request);
    let request = Box::new(forward.request.clone());
    cx.effects.push(Effect::PeerRequest { token, peer: Peer::Controller, request });
    cx.wait(Wait::Forward(forward))
}

/// Sends a request whose connection has closed. Nothing waits for its response, so it is not retried.
pub fn send_abandoned(turn: &mut Turn<'_>, request: Box<PeerRequest>) {
    let token = turn.node.token(Issuer::Request);
    turn.effects.push(Effect::PeerRequest { token, peer: Peer::Controller, request });
}

/// Relays the controller's response, or schedules a retry.
pub fn on_response(cx: &mut Cx<'_>, mut forward: Box<Forward>, result: Result<Bytes, PeerError>) -> Outcome {
    let body = match result {
        Ok(body) => body,
        Err(PeerError::Unsupported) => return Outcome::Close(CloseReason::Controller),
        Err(PeerError::Unreachable | PeerError::Disconnected) => {
            let retry_at = cx.now.mono.after_ms(RETRY_MS);
            if retry_at < forward.until {
                forward.retry_at = Some(retry_at);
                return cx.wait(Wait::Forward(forward));
            }
            match error_response(forward.head, &forward.request.body, ErrorCode::RequestTimedOut) {
                Some(body) => body,
                None => return Outcome::NO_RESULT,
            }
        }
    };
    if matches!(forward.head.key, ApiKey::CreateTopics | ApiKey::DeleteTopics | ApiKey::CreatePartitions)
        && let Some(wait_ms) = body.first_chunk::<4>()
    {
        // The response starts with the throttle time of the controller mutation quota.
        cx.client.throttled_ms = cx.client.throttled_ms.max(i32::from_be_bytes(*wait_ms));
    }
    if let Some(rows) = forward.rows {
        return alter_configs::finish(cx, rows, &body);
    }
    if alters_configs(forward.head.key) {
        return alter_configs::finish_in_job(cx, forward.request.body, body);
    }
    super::encode(&mut cx.effects.bytes, forward.head, |out, _| {
        out.extend_from_slice(&body);
        Ok(())
    })
}

fn alters_configs(key: ApiKey) -> bool {
    matches!(key, ApiKey::AlterConfigs | ApiKey::IncrementalAlterConfigs)
}

/// Whether the controller can decode the body.
fn is_decodable(key: ApiKey, version: i16, body: &[u8]) -> bool {
    match table::by(key, ListenerKind::Controller) {
        Handler::Raft => raft::wire::decode_request(key, version, body).is_some_and(|read| read.is_ok()),
        _ => controller::Request::decode(key, version, body, |_| ()),
    }
}

/// Encodes a response body that fails every entry of the request with `code`.
fn error_response(head: RequestHead, request: &[u8], code: ErrorCode) -> Option<Bytes> {
    let mut body = Vec::new();
    let mut is_done = false;
    if let Handler::Raft = table::by(head.key, ListenerKind::Controller) {
        let rejected = raft::message::Response::TopLevelError(code.code());
        is_done = raft::wire::encode_response(&mut body, head.key, head.version, &rejected, "").is_ok();
    } else {
        controller::Request::decode(head.key, head.version, request, |request| {
            let rejected = request.error_response(&controller::ApiError::bare(code));
            is_done = rejected.encode(&mut body, head.version).is_ok();
        });
    }
    is_done.then(|| Bytes::from(body))
}
