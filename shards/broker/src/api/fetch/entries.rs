//! Builds the entries of a Fetch, one for each partition to read, and applies the request to its session.

use std::hash::BuildHasher;
use std::sync::Arc;

use protocol::client::fetch::{FetchPartitionView, FetchRequestView};
use protocol::enums::{AclOperation, ResourceType};
use protocol::{ErrorCode, LeaderEpoch, Map, Offset, PartitionIndex, Set, Uuid};

use super::session::Opening;
use super::wait::{FetchEntry, FetchWait};
use super::{admission, idle_partitions, new_session};
use crate::api::Cx;
use crate::messages::client::Client;
use crate::messages::fetch_session::{FetchPosition, FetchSession, Slot, TopicRef, session_size};
use crate::messages::ids::PartitionKey;
use crate::messages::partition::FetchResult;
use crate::metrics::TopicSlot;
use crate::node::{Node, TopicEntry};

/// Builds the partition entries from the request, or from the session that it continues.
pub fn collect(cx: &mut Cx<'_>, request: &FetchRequestView<'_>, opening: &Opening, fetch: &mut FetchWait) {
    let session_use = update_session(cx, request, opening, fetch);
    let topics = Topics::of(cx.node, cx.client, fetch);
    let Some(session) = session_use.and_then(|_| cx.fetch_sessions.get(fetch.session.id)) else {
        collect_from_request(&topics, request, &mut cx.scratch.fetched, fetch);
        return reject_absent(&topics, fetch);
    };
    collect_from_session(&topics, session, matches!(opening, Opening::Built), &cx.scratch.authorized, fetch);
    reject_absent(&topics, fetch);
    for entry in fetch.entries.iter().filter(|_| fetch.session.holds_watches) {
        session.members[entry.session_slot.index as usize].entry = entry.id;
    }
    if session_use == Some(SessionUse::Last) {
        cx.fetch_sessions.remove(fetch.session.id);
        fetch.session.id = 0;
        fetch.session.is_incremental = false;
        fetch.session.holds_watches = false;
    }
}

/// The topics as one fetcher names and may read them. Each is looked up once, since names may be long and
/// partitions many.
pub(super) struct Topics<'a> {
    node: &'a Node,
    client: &'a Client,
    by_id: bool,
    is_replica: bool,
}

impl<'a> Topics<'a> {
    #[inline]
    pub fn of(node: &'a Node, client: &'a Client, fetch: &FetchWait) -> Self {
        let is_replica = fetch.is_from_follower() || client.is_follower;
        Self { node, client, by_id: fetch.head.version >= 13, is_replica }
    }

    fn find(&self, name: &str, id: Uuid) -> Option<&'a Arc<TopicEntry>> {
        if self.by_id { self.node.topic(id) } else { self.node.topic_named(name) }
    }

    /// A follower needs ClusterAction, and a consumer needs Read on each topic.
    fn may_read(&self, name: &str) -> bool {
        match self.is_replica {
            true => self.client.is_follower,
            false => self.client.allows(self.node, AclOperation::Read, ResourceType::Topic, name),
        }
    }

    #[inline]
    pub fn readable(&self, name: &str, id: Uuid) -> Option<&'a Arc<TopicEntry>> {
        self.find(name, id).filter(|known| self.may_read(&known.name))
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum SessionUse {
    Continued,
    /// The session ends with this fetch.
    Last,
}

/// Applies the request to its session, if it has one.
fn update_session(
    cx: &mut Cx<'_>,
    request: &FetchRequestView<'_>,
    opening: &Opening,
    fetch: &mut FetchWait,
) -> Option<SessionUse> {
    let is_authorized_follower = cx.client.is_follower;
    // Counting decodes the request again, so it is done only for sessions.
    let count = || request.topics.iter().map(|topic| topic.partitions.len()).sum::<usize>();
    let by_id = cx.head.version >= 13;
    let session = match opening {
        Opening::Incremental(id) | Opening::Grown(id) => {
            fetch.session.id = *id;
            fetch.session.is_incremental = true;
            cx.fetch_sessions.get(*id)
        }
        Opening::Full if admission::may_create(cx, request, count()) => {
            let sizes =
                request.topics.iter().map(|topic| session_size(topic.topic.len(), topic.partitions.len()));
            let weight = if is_authorized_follower { usize::MAX } else { count() };
            cx.fetch_sessions.create(by_id, weight, sizes.sum(), cx.now.mono).map(|(id, session)| {
                fetch.session.id = id;
                session.follower_state = is_authorized_follower.then(Box::default);
                session
            })
        }
        Opening::Built => {
            fetch.session.id = new_session::admit(cx)?;
            cx.fetch_sessions.get(fetch.session.id)
        }
        Opening::Full | Opening::Sessionless | Opening::Error(_) => None,
    }?;
    cx.client.fetch_session = fetch.session.id;
    let size_before = session.size();
    // A pipelined fetch was applied when it arrived.
    if !fetch.pipelining.is_on() && !matches!(opening, Opening::Built) {
        session.rewind();
        for topic in request.topics {
            let reference = TopicRef { name: topic.topic.to_lossy().into(), id: topic.topic_id };
            session.update_partitions(
                reference,
                topic.partitions.iter().map(|part| (part.partition, position(&part))),
            );
        }
        // Removals follow additions, so a partition in both lists is removed. A full fetch removes nothing.
        for topic in request.forgotten_topics_data.into_iter().filter(|_| fetch.session.is_incremental) {
            let reference = TopicRef { name: topic.topic.to_lossy().into(), id: topic.topic_id };
            session.forget(&reference, topic.partitions.iter());
        }
    }
    if !is_authorized_follower {
        session.follower_state = None;
    }
    let count = session.len();
    // Replacing invalid UTF-8 can make a name longer than it was in the request.
    let is_over = count == 0
        || ((session.size() > size_before || matches!(opening, Opening::Grown(_)))
            && cx.fetch_sessions.is_overfull())
        || admission::exceeds_limit(cx, count);
    // The errors of an invalid request depend on idle partitions too.
    let is_valid = request.max_bytes >= 0 && (0..=1).contains(&request.isolation_level);
    idle_partitions::begin(cx, fetch, is_valid && !is_over);
    Some(if is_over { SessionUse::Last } else { SessionUse::Continued })
}

fn collect_from_request(
    topics: &Topics<'_>,
    request: &FetchRequestView<'_>,
    seen: &mut Map<(u64, i32), u32>,
    fetch: &mut FetchWait,
) {
    for topic in request.topics {
        collect_topic(
            topics,
            (&topic.topic.to_lossy(), topic.topic_id),
            topic.partitions.iter(),
            seen,
            fetch,
        );
    }
    seen.clear();
}

#[inline(always)]
pub(super) fn collect_topic(
    topics: &Topics<'_>,
    (name, id): (&str, Uuid),
    partitions: impl Iterator<Item = FetchPartitionView>,
    seen: &mut Map<(u64, i32), u32>,
    fetch: &mut FetchWait,
) {
    let known = topics.readable(name, id);
    let index = fetch.topic(name, id, metrics_slot(known));
    let mut mark = None;
    for partition in partitions {
        if !is_repeated(fetch, seen, index, &mut mark, &partition) {
            let key = key_in(known, partition.partition);
            fetch.add_entry(index, partition.partition, position(&partition), key, Slot::default());
        }
    }
}

/// The topics of a session that `is_built` by a job are authorized already, like those in `authorized`.
fn collect_from_session(
    topics: &Topics<'_>,
    session: &mut FetchSession,
    is_built: bool,
    authorized: &Set<u64>,
    fetch: &mut FetchWait,
) {
    let mut last: Option<(u64, u32, Option<&Arc<TopicEntry>>)> = None;
    let idle_topics = std::mem::take(&mut session.idle_topics);
    session.take_awake(|slot, member| {
        let (_, index, known) = match last {
            Some(last @ (number, ..)) if number == member.number => last,
            _ => {
                let TopicRef { name, id } = &*member.topic;
                let is_authorized = is_built
                    || idle_topics.contains_key(&member.number)
                    || authorized.contains(&member.number);
                let known = if is_authorized { topics.find(name, *id) } else { topics.readable(name, *id) };
                *last.insert((member.number, fetch.topic(name, *id, metrics_slot(known)), known))
            }
        };
        let key = key_in(known, member.partition);
        let position = member.read_position(fetch.pipelining.is_on());
        fetch.add_entry(index, member.partition, position, key, slot);
        let was_there = member.find(key.is_some());
        if was_there && key.is_none() && topics.by_id && topics.node.topic(member.topic.id).is_none() {
            // The session knew the topic by this id.
            let entry = fetch.entries.last_mut().expect("it was just added");
            let aborted = Some(Box::default());
            entry.result =
                Some(FetchResult { aborted, ..FetchResult::error(ErrorCode::InconsistentTopicId) });
        }
        true
    });
    session.idle_topics = idle_topics;
    fetch.session.has_idle_partitions = fetch.entries.len() < session.len();
}

/// Whether the fetch already has this partition. If so, the first entry takes the later fetch position.
/// `mark` caches the topic's hash.
#[inline(always)]
fn is_repeated(
    fetch: &mut FetchWait,
    seen: &mut Map<(u64, i32), u32>,
    topic: u32,
    mark: &mut Option<u64>,
    partition: &FetchPartitionView,
) -> bool {
    // Most fetches have one partition, so the first is hashed only when a second follows.
    let Some(front) = fetch.entries.first() else { return false };
    let mark_of =
        |seen: &Map<(u64, i32), u32>, topic| seen.hasher().hash_one((fetch.name(topic), fetch.id(topic)));
    if seen.is_empty() {
        let mark = mark_of(seen, front.topic);
        seen.insert((mark, front.partition), 0);
    }
    let mark = *mark.get_or_insert_with(|| mark_of(seen, topic));
    let new = fetch.entries.len() as u32;
    let first = *seen.entry((mark, partition.partition)).or_insert(new);
    if first == new {
        return false;
    }
    let of = fetch.entries[first as usize].topic;
    // The hashes of two topics may collide.
    let is_same = of == topic || (fetch.id(of) == fetch.id(topic) && fetch.name(of) == fetch.name(topic));
    if is_same {
        fetch.entries[first as usize].position = position(partition);
    }
    is_same
}

pub(super) fn position(partition: &FetchPartitionView) -> FetchPosition {
    FetchPosition {
        offset: Offset(partition.fetch_offset),
        max_bytes: partition.partition_max_bytes,
        // Fetch treats every negative epoch as absent; other APIs do so only for -1.
        leader_epoch: LeaderEpoch(partition.current_leader_epoch.max(-1)),
        last_fetched_epoch: LeaderEpoch(partition.last_fetched_epoch),
        log_start: Offset(partition.log_start_offset),
        hw: Offset(partition.high_watermark),
        is_ahead: false,
    }
}

/// The topic's slot in the metrics.
pub fn metrics_slot(known: Option<&Arc<TopicEntry>>) -> TopicSlot {
    known.map_or_else(TopicSlot::default, |known| known.metrics_slot)
}

/// Returns `None` if the topic or the partition does not exist.
fn key_in(known: Option<&Arc<TopicEntry>>, partition: i32) -> Option<PartitionKey> {
    let known = known.filter(|known| (0..known.partitions).contains(&partition))?;
    Some(PartitionKey { topic: known.id, partition: PartitionIndex(partition) })
}

/// Fails unknown and unauthorized partitions and moves them to the end. A client without Read on a topic does
/// not learn whether the topic exists.
pub(super) fn reject_absent(topics: &Topics<'_>, fetch: &mut FetchWait) {
    for index in 0..fetch.entries.len() {
        if fetch.entries[index].key.is_some() || fetch.entries[index].result.is_some() {
            continue;
        }
        let topic = fetch.entries[index].topic;
        let name = match topics.by_id {
            true => topics.node.topic(fetch.id(topic)).map(|known| &*known.name),
            false => Some(fetch.name(topic)),
        };
        let code = match name {
            Some(name) if !topics.may_read(name) => ErrorCode::TopicAuthorizationFailed,
            Some(_) => ErrorCode::UnknownTopicOrPartition,
            None => ErrorCode::UnknownTopicId,
        };
        let mut result = FetchResult::error(code);
        result.aborted = Some(Box::default());
        fetch.entries[index].result = Some(result);
    }
    if !fetch.entries.is_sorted_by_key(FetchEntry::is_absent) {
        fetch.entries.sort_by_key(FetchEntry::is_absent);
        (0..).zip(&mut fetch.entries).for_each(|(id, entry)| entry.id = id);
    }
}
