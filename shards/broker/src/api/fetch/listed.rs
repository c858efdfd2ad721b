//! A Fetch that lists thousands of partitions takes them in steps (`budget.rs`), before it asks any owner.
//!
//! Without a session, the steps build its entries. With one, they update the session and authorize its
//! topics, and the last step takes the entries from there. `new_session` has the fetch that opens a session.
//!
//! Invariant: no other fetch uses a session while it is updated, since its epoch matches no request. If the
//! connection closes meanwhile, the session is removed.

use std::collections::VecDeque;
use std::vec::IntoIter;

use bytes::BytesMut;
use protocol::client::fetch::{
    FetchPartition, FetchPartitionView, FetchRequest, FetchRequestView, ReplicaStateView,
};
use protocol::wire::{Reader, Str};
use protocol::{ErrorCode, Map, Mono, Set};

use super::entries::{self, Topics, position};
use super::session::{Opening, SessionCache};
use super::wait::FetchWait;
use super::{followers, new_session, wide};
use crate::api::waiting::Wait;
use crate::api::{Cx, Outcome};
use crate::messages::fetch_session::TopicRef;
use crate::messages::timer::Timer;

/// The epoch of a session that steps are updating.
const UPDATING_EPOCH: i32 = -1;

/// A fetch with the partitions that it has yet to take.
pub struct Listed {
    pub fetch: Box<FetchWait>,
    /// The fields of the request that are needed after the steps.
    limits: FetchRequestView<'static>,
    /// It keeps the request charged to the request memory.
    _body: BytesMut,
    topics: VecDeque<(TopicRef, IntoIter<FetchPartition>)>,
    target: Target,
}

enum Target {
    /// The map finds repeated partitions, like `Scratch::fetched`.
    Entries(Map<(u64, i32), u32>),
    Session(Update),
}

struct Update {
    id: i32,
    next_epoch: i32,
    size_before: usize,
    forgotten: VecDeque<(TopicRef, IntoIter<i32>)>,
    /// The session's numbers of the topics that the consumer may read, as of `acl_generation`.
    authorized: Set<u64>,
    acl_generation: u64,
}

/// Starts a fetch with a large body, which has been decoded once.
#[cold]
pub(super) fn start(cx: &mut Cx<'_>, body: BytesMut, opening: &Opening) -> Outcome {
    if *opening == Opening::Full {
        return new_session::start(cx, body);
    }
    if !wide::has_room(cx) {
        return super::begin_undecoded(cx, &body, opening);
    }
    let Ok(mut request) = FetchRequest::decode(&mut Reader::new(&body), cx.head.version) else {
        return super::begin_undecoded(cx, &body, opening);
    };
    let count = request.topics.iter().map(|topic| topic.partitions.len()).sum();
    let target = match *opening {
        // The response to an invalid request lists its partitions.
        _ if !(0..=1).contains(&request.isolation_level) => None,
        Opening::Sessionless => Some(Target::Entries(Map::with_capacity_and_hasher(count, <_>::default()))),
        Opening::Incremental(id) => begin_update(cx, id, &mut request).map(Target::Session),
        _ => None,
    };
    let Some(target) = target else { return super::begin_undecoded(cx, &body, opening) };
    let limits = FetchRequestView {
        max_wait_ms: request.max_wait_ms,
        min_bytes: request.min_bytes,
        max_bytes: request.max_bytes,
        isolation_level: request.isolation_level,
        ..Default::default()
    };
    let fields = FetchRequestView {
        replica_id: request.replica_id,
        replica_state: ReplicaStateView {
            replica_id: request.replica_state.replica_id,
            replica_epoch: request.replica_state.replica_epoch,
        },
        session_epoch: request.session_epoch,
        rack_id: Str(request.rack_id.as_bytes()),
        is_catch_up: request.is_catch_up,
        may_pipeline: request.may_pipeline,
        ..limits
    };
    let mut fetch = super::prepare(cx, &fields);
    fetch.entries.reserve(count);
    let topics = request.topics.into_iter().map(|topic| {
        (TopicRef { name: topic.topic.into(), id: topic.topic_id }, topic.partitions.into_iter())
    });
    let topics = topics.collect();
    wait_for_step(cx, Box::new(Listed { fetch, limits, _body: body, topics, target }))
}

/// `None` if a fetch is pending in the session. It would see half of the update, so there are no steps then.
fn begin_update(cx: &mut Cx<'_>, id: i32, request: &mut FetchRequest<'_>) -> Option<Update> {
    let session = cx.fetch_sessions.get(id).filter(|session| session.pending.is_none())?;
    let forgotten = request.forgotten_topics_data.drain(..).map(|topic| {
        (TopicRef { name: topic.topic.into(), id: topic.topic_id }, topic.partitions.into_iter())
    });
    Some(Update {
        id,
        next_epoch: std::mem::replace(&mut session.epoch, UPDATING_EPOCH),
        size_before: session.size(),
        forgotten: forgotten.collect(),
        authorized: Set::default(),
        acl_generation: cx.node.acl_generation,
    })
}

fn wait_for_step(cx: &mut Cx<'_>, listed: Box<Listed>) -> Outcome {
    cx.node.steps.push_back(Timer::WideFetch(cx.request));
    cx.wait(Wait::Listed(listed))
}

impl Listed {
    /// The fetch will not wait for records.
    pub fn expedite(&mut self, now: Mono) {
        self.limits.max_wait_ms = 0;
        self.fetch.deadline = now;
    }

    /// The memory of its lists of topics, which may have no partitions.
    pub(super) fn topics_size(&self) -> usize {
        let forgotten_count = match &self.target {
            Target::Entries(_) => 0,
            Target::Session(update) => update.forgotten.capacity(),
        };
        (self.topics.capacity() + forgotten_count) * size_of::<(TopicRef, IntoIter<i32>)>()
    }

    /// Removes a session that is half updated, since its limits have not been checked.
    pub fn abandon(&self, sessions: &mut SessionCache) {
        if let Target::Session(update) = &self.target
            && sessions.get(update.id).is_some_and(|it| it.epoch == UPDATING_EPOCH)
        {
            sessions.remove(update.id);
        }
    }

    pub fn step(mut self: Box<Self>, cx: &mut Cx<'_>) -> Outcome {
        cx.node.metrics.deferred.wide_fetch_steps += 1;
        let Self { fetch, topics, target, .. } = &mut *self;
        let step_count = cx.node.identity.slices.step_count;
        let readable = Topics::of(cx.node, cx.client, fetch);
        match target {
            Target::Entries(_) if topics.is_empty() => return self.end(cx),
            Target::Entries(seen) => take_next(topics, step_count, |topic, partitions| {
                entries::collect_topic(&readable, (&topic.name, topic.id), partitions.map(view), seen, fetch);
            }),
            Target::Session(update) => {
                let session = cx.fetch_sessions.get(update.id).filter(|it| it.epoch == UPDATING_EPOCH);
                let Some(session) = session else {
                    return super::top_error(cx, ErrorCode::FetchSessionIdNotFound);
                };
                if !topics.is_empty() {
                    take_next(topics, step_count, |topic, partitions| {
                        let positions = partitions.map(|it| (it.partition, position(&view(it))));
                        session.update_partitions(topic.clone(), positions);
                        // `idle_partitions::begin` authorizes the topics that still have idle partitions.
                        if let Some(number) = session.topics.get(topic)
                            && !session.idle_topics.contains_key(number)
                            && !update.authorized.contains(number)
                            && readable.readable(&topic.name, topic.id).is_some()
                        {
                            update.authorized.insert(*number);
                        }
                    });
                } else if !update.forgotten.is_empty() {
                    take_next(&mut update.forgotten, step_count, |topic, indexes| {
                        session.forget(topic, indexes)
                    });
                } else {
                    session.epoch = update.next_epoch;
                    return self.end(cx);
                }
                cx.fetch_sessions.remove_released(update.id);
            }
        }
        wait_for_step(cx, self)
    }

    /// Lets the fetch go on like any other.
    fn end(self: Box<Self>, cx: &mut Cx<'_>) -> Outcome {
        let Self { mut fetch, limits, target, .. } = *self;
        match target {
            Target::Entries(_) => entries::reject_absent(&Topics::of(cx.node, cx.client, &fetch), &mut fetch),
            Target::Session(Update { id, size_before, authorized, acl_generation, .. }) => {
                if acl_generation == cx.node.acl_generation {
                    cx.scratch.authorized = authorized;
                }
                let has_grown = cx.fetch_sessions.get(id).is_some_and(|it| it.size() > size_before);
                let opening = if has_grown { Opening::Grown(id) } else { Opening::Incremental(id) };
                entries::collect(cx, &limits, &opening, &mut fetch);
                cx.scratch.authorized = Set::default();
            }
        }
        // Repeated partitions have no entries, and the memory budget counts no spare capacity.
        fetch.entries.shrink_to_fit();
        // This broker may have become a leader during the steps.
        followers::maybe_shorten_wait(cx, &mut fetch);
        super::launch(cx, &limits, fetch)
    }
}

/// Passes the next `count` partitions to `take`, by topic. A topic without partitions counts as one.
fn take_next<P>(
    topics: &mut VecDeque<(TopicRef, IntoIter<P>)>,
    mut count: usize,
    mut take: impl FnMut(&TopicRef, &mut dyn Iterator<Item = P>),
) {
    while count > 0
        && let Some((topic, partitions)) = topics.front_mut()
    {
        let taken_count = partitions.len().clamp(1, count);
        count -= taken_count;
        let mut taken = partitions.by_ref().take(taken_count);
        take(topic, &mut taken);
        taken.for_each(drop);
        topics.pop_front_if(|(_, partitions)| partitions.as_slice().is_empty());
    }
}

fn view(partition: FetchPartition) -> FetchPartitionView {
    FetchPartitionView {
        partition: partition.partition,
        current_leader_epoch: partition.current_leader_epoch,
        fetch_offset: partition.fetch_offset,
        last_fetched_epoch: partition.last_fetched_epoch,
        log_start_offset: partition.log_start_offset,
        partition_max_bytes: partition.partition_max_bytes,
        replica_directory_id: partition.replica_directory_id,
        high_watermark: partition.high_watermark,
    }
}
