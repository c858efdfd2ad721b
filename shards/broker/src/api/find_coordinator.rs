//! FindCoordinator, versions 0 to 6.
//!
//! The coordinator is the leader of the key's partition: in `__consumer_offsets` for a group, in
//! `__transaction_state` for a transactional id, and in `__share_group_state` for a share-partition. The
//! first request creates the topic, and waits for it briefly, which Kafka does not. Without the topic, the
//! response is COORDINATOR_NOT_AVAILABLE.
//!
//! Versions: 1 key types (KIP-98); 3 flexible; 4 several keys (KIP-699); 5 transactions of version 2
//! (KIP-890); 6 share groups (KIP-932).

use std::borrow::Cow;
use std::sync::Arc;

use bytes::BytesMut;
use coordinator::share_state::SharePartitionKey;
use metadata::cluster::Endpoint;
use metadata::image::Image;
use protocol::client::find_coordinator::{Coordinator, FindCoordinatorRequest, FindCoordinatorResponse};
use protocol::enums::{AclOperation, ResourceType};
use protocol::wire::Reader;
use protocol::{BrokerId, ErrorCode, Mono};

use super::waiting::Wait;
use super::{Cx, Outcome, read_only};
use crate::connections::authorization::Authority;
use crate::coordinators;
use crate::messages::client::Client;
use crate::messages::read_only::ReadOnlyError;
use crate::messages::request_head::RequestHead;
use crate::node::{Listener, TopicEntry};

/// The kinds of coordinators.
mod kind {
    pub const GROUP: i8 = 0;
    pub const TRANSACTION: i8 = 1;
    pub const SHARE: i8 = 2;
}

/// Where a coordinator is.
type Location = (BrokerId, Endpoint);

/// How often a waiting request looks for its topic.
const CHECK_INTERVAL_MS: i64 = 5;

/// About the size of a key in a request. A body is served in a job if it may have too many.
const KEY_SIZE: usize = 16;

/// What a request reads: from the node, or in a job from a snapshot.
struct Lookup<'a, A> {
    node: &'a A,
    image: &'a Image,
    client: &'a Client,
    listener: &'a Listener,
    version: i16,
    topic_named: &'a dyn Fn(&str) -> Option<&'a TopicEntry>,
}

/// A request that waits for the coordinators' topic to be created.
pub struct Pending {
    pub head: RequestHead,
    /// When it looks for the topic again.
    pub check_at: Mono,
    topic: &'static str,
    body: BytesMut,
}

pub fn start(cx: &mut Cx<'_>, body: BytesMut) -> Outcome {
    if cx.head.version >= 4
        && body.len() > cx.node.identity.slices.inline_entries_count * KEY_SIZE
        && let Some(topic) = topic_of(body[0].cast_signed()).and_then(|name| cx.node.topic_named(name))
    {
        let topic = Arc::clone(topic);
        return respond_from_job(cx, topic, body);
    }
    let mut missing = None;
    let Some(response) = inline_response(cx, &body, &mut missing) else { return Outcome::MALFORMED };
    let Some(topic) = missing else { return cx.respond(response) };
    cx.auto_create.request(cx.node, None, &[topic], cx.effects);
    if !cx.auto_create.may_await(cx.now.mono, topic) {
        return cx.respond(response);
    }
    let check_at = cx.now.mono.after_ms(CHECK_INTERVAL_MS);
    cx.wait(Wait::CoordinatorTopic(Box::new(Pending { head: cx.head, check_at, topic, body })))
}

/// Responds if the topic exists by now, or will not soon.
pub fn resume(cx: &mut Cx<'_>, mut pending: Box<Pending>) -> Outcome {
    if cx.node.topic_named(pending.topic).is_none() && cx.auto_create.may_await(cx.now.mono, pending.topic) {
        pending.check_at = cx.now.mono.after_ms(CHECK_INTERVAL_MS);
        return cx.wait(Wait::CoordinatorTopic(pending));
    }
    inline_response(cx, &pending.body, &mut None).map_or(Outcome::MALFORMED, |response| cx.respond(response))
}

/// `topic` is that of the request's kind of coordinator.
fn respond_from_job(cx: &mut Cx<'_>, topic: Arc<TopicEntry>, body: BytesMut) -> Outcome {
    let version = cx.head.version;
    let node = cx.node.snapshot();
    let client = cx.client.detached();
    let listener = Arc::clone(cx.node.listener(client.listener));
    read_only::encode_in_job(cx, move |out| {
        let topic_named = &|_: &str| Some(&*topic);
        let lookup = Lookup {
            node: &node,
            image: &node.image,
            client: &client,
            listener: &listener,
            version,
            topic_named,
        };
        let response = response(&lookup, &body, &mut None).ok_or(ReadOnlyError::Malformed)?;
        out.side_effects.decisions = node.audit.take();
        out.encode(version, client.throttle_ms(), response)
    })
}

fn inline_response<'a>(
    cx: &Cx<'_>,
    body: &'a [u8],
    missing: &mut Option<&'static str>,
) -> Option<FindCoordinatorResponse<'a>> {
    let node = &*cx.node;
    let listener = node.listener(cx.client.listener);
    let topic_named = &|name: &str| node.topic_named(name).map(|topic| &**topic);
    let lookup = Lookup {
        node,
        image: &node.image,
        client: cx.client,
        listener,
        version: cx.head.version,
        topic_named,
    };
    response(&lookup, body, missing)
}

fn topic_of(kind: i8) -> Option<&'static str> {
    match kind {
        kind::GROUP => Some(coordinators::TOPIC),
        kind::TRANSACTION => Some(coordinators::TRANSACTION_TOPIC),
        kind::SHARE => Some(coordinators::SHARE_STATE_TOPIC),
        _ => None,
    }
}

/// The response to a well-formed request. `missing` gets the topic if an authorized key lacks it.
fn response<'a>(
    cx: &Lookup<'_, impl Authority>,
    body: &'a [u8],
    missing: &mut Option<&'static str>,
) -> Option<FindCoordinatorResponse<'a>> {
    let version = cx.version;
    let request = FindCoordinatorRequest::decode(&mut Reader::new(body), version).ok()?;
    let kind = request.key_type;
    if version < 4 {
        let response = match find(cx, kind, &request.key, missing) {
            Ok((id, endpoint)) => FindCoordinatorResponse {
                // On success, Kafka returns the error code's name as the error message.
                error_message: Some(Cow::Borrowed("NONE")),
                node_id: id.0,
                host: endpoint.host.into(),
                port: i32::from(endpoint.port),
                ..Default::default()
            },
            Err((code, text)) => FindCoordinatorResponse {
                error_code: code.code(),
                error_message: Some(Cow::Borrowed(text)),
                node_id: -1,
                port: -1,
                ..Default::default()
            },
        };
        return Some(response);
    }
    let is_known = (kind::GROUP..=kind::SHARE).contains(&kind);
    let is_whole = |code| !is_known || code == ErrorCode::ClusterAuthorizationFailed;
    let coordinators = request.coordinator_keys.into_iter().map(|key| match find(cx, kind, &key, missing) {
        Ok((id, endpoint)) => Coordinator {
            key,
            node_id: id.0,
            host: endpoint.host.into(),
            port: i32::from(endpoint.port),
            error_message: Some(Cow::Borrowed("")),
            ..Default::default()
        },
        Err((code, text)) => Coordinator {
            key,
            node_id: -1,
            port: -1,
            error_code: code.code(),
            // Kafka sets a message only when it rejects the whole request.
            error_message: Some(Cow::Borrowed(if is_whole(code) { text } else { "" })),
            ..Default::default()
        },
    });
    let coordinators = coordinators.collect();
    Some(FindCoordinatorResponse { coordinators, ..Default::default() })
}

fn find(
    cx: &Lookup<'_, impl Authority>,
    kind: i8,
    key: &str,
    missing: &mut Option<&'static str>,
) -> Result<Location, (ErrorCode, &'static str)> {
    let version = cx.version;
    let describes = |resource| cx.client.allows(cx.node, AclOperation::Describe, resource, key);
    let rejection = match kind {
        kind::GROUP if !describes(ResourceType::Group) => {
            (ErrorCode::GroupAuthorizationFailed, "Group authorization failed.")
        }
        kind::TRANSACTION if !describes(ResourceType::TransactionalId) => {
            (ErrorCode::TransactionalIdAuthorizationFailed, "Transactional Id authorization failed.")
        }
        kind::SHARE if version >= 6 && !cx.client.allows_cluster(cx.node, AclOperation::ClusterAction) => {
            (ErrorCode::ClusterAuthorizationFailed, "Cluster authorization failed.")
        }
        kind::GROUP => return locate(cx, coordinators::TOPIC, key, missing).ok_or(NOT_AVAILABLE),
        kind::TRANSACTION => {
            return locate(cx, coordinators::TRANSACTION_TOPIC, key, missing).ok_or(NOT_AVAILABLE);
        }
        kind::SHARE
            if version >= 6
                && let Some(key) = SharePartitionKey::parse(key) =>
        {
            return locate(cx, coordinators::SHARE_STATE_TOPIC, &key.to_string(), missing)
                .ok_or(NOT_AVAILABLE);
        }
        kind::SHARE => (ErrorCode::InvalidRequest, "The key is not that of a share partition."),
        _ => (ErrorCode::InvalidRequest, "The coordinator type is not known."),
    };
    Err(rejection)
}

const NOT_AVAILABLE: (ErrorCode, &str) =
    (ErrorCode::CoordinatorNotAvailable, "The coordinator is not available.");

/// Returns the leader of the key's partition in `topic`.
fn locate(
    cx: &Lookup<'_, impl Authority>,
    topic: &'static str,
    name: &str,
    missing: &mut Option<&'static str>,
) -> Option<Location> {
    let Some(known) = (cx.topic_named)(topic) else {
        *missing = Some(topic);
        return None;
    };
    let partition = coordinators::partition_of(name, known.initial_partitions);
    let leader = cx.image.partition(known.id, partition)?.leader;
    cx.image.endpoint(leader, &cx.listener.name).map(|endpoint| (leader, endpoint.clone()))
}
