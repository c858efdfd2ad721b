//! FindCoordinator, versions 0 to 6.
//!
//! The coordinator is the leader of the key's partition: in `__consumer_offsets` for a group, in
//! `__transaction_state` for a transactional id, and in `__share_group_state` for a share-partition. The
//! first request creates the topic. Until it exists, the response is COORDINATOR_NOT_AVAILABLE.
//!
//! Versions: 1 key types (KIP-98); 3 flexible; 4 several keys (KIP-699); 5 transactions of version 2
//! (KIP-890); 6 share groups (KIP-932).

use std::borrow::Cow;

use bytes::BytesMut;
use coordinator::share_state::SharePartitionKey;
use metadata::cluster::Endpoint;
use protocol::client::find_coordinator::{Coordinator, FindCoordinatorRequest, FindCoordinatorResponse};
use protocol::enums::{AclOperation, ResourceType};
use protocol::wire::Reader;
use protocol::{BrokerId, ErrorCode};

use super::{Cx, Outcome};
use crate::coordinators;

/// The kinds of coordinators.
mod kind {
    pub const GROUP: i8 = 0;
    pub const TRANSACTION: i8 = 1;
    pub const SHARE: i8 = 2;
}

/// Where a coordinator is.
type Location = (BrokerId, Endpoint);

pub fn start(cx: &mut Cx<'_>, body: BytesMut) -> Outcome {
    let version = cx.head.version;
    let Ok(request) = FindCoordinatorRequest::decode(&mut Reader::new(&body), version) else {
        return Outcome::MALFORMED;
    };
    let kind = request.key_type;
    if version < 4 {
        let response = match find(cx, kind, &request.key) {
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
        return cx.respond(response);
    }
    let is_known = (kind::GROUP..=kind::SHARE).contains(&kind);
    let is_whole = |code| !is_known || code == ErrorCode::ClusterAuthorizationFailed;
    let coordinators = request.coordinator_keys.iter().map(|key| match find(cx, kind, key) {
        Ok((id, endpoint)) => Coordinator {
            key: Cow::Borrowed(key),
            node_id: id.0,
            host: endpoint.host.into(),
            port: i32::from(endpoint.port),
            error_message: Some(Cow::Borrowed("")),
            ..Default::default()
        },
        Err((code, text)) => Coordinator {
            key: Cow::Borrowed(key),
            node_id: -1,
            port: -1,
            error_code: code.code(),
            // Kafka sets a message only when it rejects the whole request.
            error_message: Some(Cow::Borrowed(if is_whole(code) { text } else { "" })),
            ..Default::default()
        },
    });
    let coordinators = coordinators.collect();
    cx.respond(FindCoordinatorResponse { coordinators, ..Default::default() })
}

fn find(cx: &mut Cx<'_>, kind: i8, key: &str) -> Result<Location, (ErrorCode, &'static str)> {
    let version = cx.head.version;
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
        kind::GROUP => return locate(cx, coordinators::TOPIC, key).ok_or(NOT_AVAILABLE),
        kind::TRANSACTION => return locate(cx, coordinators::TRANSACTION_TOPIC, key).ok_or(NOT_AVAILABLE),
        kind::SHARE
            if version >= 6
                && let Some(key) = SharePartitionKey::parse(key) =>
        {
            return locate(cx, coordinators::SHARE_STATE_TOPIC, &key.to_string()).ok_or(NOT_AVAILABLE);
        }
        kind::SHARE => (ErrorCode::InvalidRequest, "The key is not that of a share partition."),
        _ => (ErrorCode::InvalidRequest, "The coordinator type is not known."),
    };
    Err(rejection)
}

const NOT_AVAILABLE: (ErrorCode, &str) =
    (ErrorCode::CoordinatorNotAvailable, "The coordinator is not available.");

/// Returns the leader of the key's partition in `topic`. Requests the topic's creation if it does not exist.
fn locate(cx: &mut Cx<'_>, topic: &str, name: &str) -> Option<Location> {
    let Some(key) = coordinators::coordinator_partition(cx.node, topic, name) else {
        cx.auto_create.request(cx.node, None, &[topic], cx.effects);
        return None;
    };
    let leader = cx.node.image.partition(key.topic, key.partition)?.leader;
    let listener = &cx.node.listener(cx.client.listener).name;
    cx.node.image.endpoint(leader, listener).map(|endpoint| (leader, endpoint.clone()))
}
