//! Decides which partitions a fetch session may hold, as Kafka 4.4.1 does. A fetch with others is served
//! without a session, so that a client cannot fill the cache with what it may not read.
//!
//! - A session has at most `max.partitions.per.fetch.session` partitions. Corelog's followers are exempt:
//!   they have one session per shard, which no setting splits further.
//! - It has no denied partition, and only a follower's has unknown ones (`FetchSession::is_uncacheable`).

use protocol::client::fetch::FetchRequestView;
use protocol::enums::{AclOperation, ResourceType};

use crate::api::Cx;

/// Corelog's replica fetchers have the client id `node-ID`.
const OWN_CLIENT_ID_PREFIX: &str = "node-";

/// Whether a full fetch of `count` partitions may get a session. Its results would show most of this too, but
/// only after the session has evicted another.
#[inline(never)]
pub(super) fn may_create(cx: &mut Cx<'_>, request: &FetchRequestView<'_>, count: usize) -> bool {
    count > 0 && !exceeds_limit(cx, count) && (cx.client.is_follower || may_read_all(cx, request))
}

/// Whether a session may not have `count` partitions. If so, the request is counted.
#[inline]
pub(super) fn exceeds_limit(cx: &mut Cx<'_>, count: usize) -> bool {
    let exceeds = count > cx.node.identity.config.fixed.max_partitions_per_fetch_session as usize
        && !(cx.client.is_follower && cx.client.id.starts_with(OWN_CLIENT_ID_PREFIX));
    if exceeds {
        cx.fetch_sessions.limit_excesses += 1;
    }
    exceeds
}

fn may_read_all(cx: &Cx<'_>, request: &FetchRequestView<'_>) -> bool {
    // The fetch itself logs and counts the decisions.
    let authorizer =
        cx.node.identity.config.authorizer.as_ref().map(|_| cx.client.detached_authorizer(cx.node));
    request.topics.iter().filter(|topic| !topic.partitions.is_empty()).all(|topic| {
        let known = match cx.head.version {
            13.. => cx.node.topic(topic.topic_id),
            _ => cx.node.topic_named(&topic.topic.to_lossy()),
        };
        known.is_some_and(|known| {
            topic.partitions.iter().all(|row| (0..known.partitions).contains(&row.partition))
                && authorizer
                    .as_ref()
                    .is_none_or(|allows| allows(AclOperation::Read, ResourceType::Topic, &known.name))
        })
    })
}
