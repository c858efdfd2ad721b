//! Builds the session of a full fetch of thousands of partitions in a job, and authorizes its topics there.
//!
//! The fetch then starts as any other. It is served without a session if it may not have one (`admission`).

use bytes::BytesMut;
use protocol::Mono;
use protocol::client::fetch::FetchRequestView;
use protocol::enums::{AclOperation, ResourceType};
use protocol::wire::Reader;

use super::entries::position;
use super::session::Opening;
use super::{admission, begin, fetching_replica};
use crate::api::waiting::Wait;
use crate::api::{Cx, Outcome};
use crate::messages::client::Client;
use crate::messages::fetch_session::{FetchSession, NewSession, TopicRef};
use crate::messages::job::{JobQueue, JobResult};
use crate::node::snapshot::Snapshot;

#[cold]
pub(super) fn start(cx: &mut Cx<'_>, body: BytesMut) -> Outcome {
    let request = cx.request;
    let version = cx.head.version;
    let now = cx.now.mono;
    let node = cx.node.snapshot();
    let client = cx.client.detached();
    cx.effects.job(JobQueue::Large, move |_| {
        let (session, is_readable) = build(&node, &client, &body, version, now);
        let decisions = node.audit.take();
        JobResult::NewSession(request, Box::new(NewSession { body, session, is_readable, decisions }))
    });
    cx.wait(Wait::Body(cx.head))
}

/// Starts the fetch whose session a job has built.
pub fn on_built(cx: &mut Cx<'_>, mut built: Box<NewSession>) -> Outcome {
    let body = std::mem::take(&mut built.body);
    let Ok(request) = FetchRequestView::decode(&mut Reader::new(&body), cx.head.version) else {
        return Outcome::MALFORMED;
    };
    cx.scratch.new_session = Some(built);
    let outcome = begin(cx, &request, &Opening::Built);
    if let Some(unused) = cx.scratch.new_session.take() {
        cx.effects.free(unused);
    }
    outcome
}

/// Puts the built session into the cache, if it may be there. Returns its id.
#[cold]
pub(super) fn admit(cx: &mut Cx<'_>) -> Option<i32> {
    let built = cx.scratch.new_session.as_deref()?;
    let is_follower = cx.client.is_follower;
    let is_allowed = is_follower || built.is_readable;
    let count = built.session.len();
    let size = built.session.size();
    if count == 0 || admission::exceeds_limit(cx, count) || !is_allowed {
        return None;
    }
    let weight = if is_follower { usize::MAX } else { count };
    let (id, created) = cx.fetch_sessions.create(cx.head.version >= 13, weight, size, cx.now.mono)?;
    let built = cx.scratch.new_session.take()?;
    *created = built.session;
    created.follower_state = is_follower.then(Box::default);
    // Without a session, the fetch makes these decisions again.
    cx.node.audit.add(built.decisions);
    Some(id)
}

/// Also returns whether the client is a consumer that may read all partitions, and all exist.
fn build(node: &Snapshot, client: &Client, body: &[u8], version: i16, now: Mono) -> (FetchSession, bool) {
    let by_id = version >= 13;
    let mut session = FetchSession::new(by_id, now);
    let Ok(request) = FetchRequestView::decode(&mut Reader::new(body), version) else {
        return (session, false);
    };
    let mut is_readable = fetching_replica(&request, version).is_none();
    for topic in request.topics.iter().filter(|topic| !topic.partitions.is_empty()) {
        let name = topic.topic.to_lossy();
        let known = if by_id { node.image.topic(topic.topic_id) } else { node.image.topic_named(&name) };
        is_readable = is_readable
            && known.is_some_and(|known| {
                topic.partitions.iter().all(|it| (0..known.partitions.len() as i32).contains(&it.partition))
                    && client.allows(node, AclOperation::Read, ResourceType::Topic, &known.name)
            });
        let positions = topic.partitions.iter().map(|it| (it.partition, position(&it)));
        session.update_partitions(TopicRef { name: name.into(), id: topic.topic_id }, positions);
    }
    (session, is_readable)
}
