//! Reads the partitions of `__remote_log_metadata` that this shard's tiered partitions map to, into their
//! indexes.
//!
//! A shard has one Fetch in flight to each other broker, for all the partitions that it leads. The next is
//! sent when a job has decoded the response and its records are applied. A partition that this broker leads
//! is read from its files.
//!
//! Invariant: a shard holds at most [`FETCH_BYTES_MAX`], or one batch, for each other broker and each
//! partition led here.

use std::collections::BTreeMap;

use bytes::Bytes;
use protocol::client::fetch::{FetchPartition, FetchRequest, FetchTopic};
use protocol::client::list_offsets::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};
use protocol::records::Batches;
use protocol::{BrokerId, ErrorCode, LeaderEpoch, Map, Mono, Offset, PartitionIndex, Timestamp, Uuid};
use storage::ReadRange;
use storage::jobs::read::valid_batches;
use storage::remote::records::METADATA_TOPIC;

use super::cursor::{Activity, Cursor, Stage};
use super::decode::decode;
use super::send;
use super::topic::{self, PartitionLeader, check};
use crate::messages::ids::{PartitionKey, Token};
use crate::messages::job::{JobQueue, JobResult};
use crate::messages::log::Level;
use crate::messages::mesh::Mesh;
use crate::messages::partition::{
    FetchParams, FetchedBy, OffsetQuery, PartitionRequest, Readiness, ShardResponse,
};
use crate::messages::peer::{Peer, PeerError};
use crate::messages::tiered::{MetadataChunk, TieredJobResult};
use crate::node::Node;
use crate::partitions::partition::search::special;
use crate::peers;
use crate::turn::Turn;

/// About a thousand records, which one turn applies.
const FETCH_BYTES_MAX: i32 = 64 << 10;
const FETCH_WAIT_MS: i32 = 500;
/// The fetch's `MaxWaitMs` while another partition of the same leader waits for ListOffsets. It is short
/// because that partition cannot be added to a pending fetch.
const SHORT_FETCH_WAIT_MS: i32 = 10;
const BACKOFF_MS_MIN: i64 = 20;
const BACKOFF_MS_MAX: i64 = 2_000;
/// A failure is logged after this many consecutive failures. An ordinary leader change causes fewer.
const LASTING_FAILURES_COUNT: u32 = 10;

#[derive(Default)]
pub struct Consumer {
    topic_id: Option<Uuid>,
    cursors: BTreeMap<PartitionIndex, Cursor>,
    /// The fetch of each other broker, until its records are applied.
    fetches: Map<BrokerId, Token>,
    /// A cursor may have something to do.
    is_dirty: bool,
    retry_at: Option<Mono>,
}

impl Consumer {
    pub fn add(&mut self, turn: &mut Turn<'_>, key: PartitionKey) {
        turn.partitions.table.remote_logs.insert(key, Default::default());
        self.cursors.entry(topic::partition_of(turn.node, key)).or_default().add(key);
        self.is_dirty = true;
    }

    pub fn remove(&mut self, turn: &mut Turn<'_>, key: PartitionKey) {
        if let Some(index) = turn.partitions.table.remote_logs.remove(&key).filter(|index| !index.is_empty())
        {
            // Freeing a million segments would stall the shard.
            turn.effects.job(JobQueue::Compute, move |_| {
                drop(index);
                JobResult::Untracked
            });
        }
        let partition = topic::partition_of(turn.node, key);
        let Some(cursor) = self.cursors.get_mut(&partition) else { return };
        cursor.remove(key);
        if cursor.keys().next().is_none() {
            cancel_watch(turn.node, self.topic_id, partition, cursor);
            self.cursors.remove(&partition);
        }
    }

    /// The tiered partitions whose records are read.
    pub fn keys(&self) -> impl Iterator<Item = &PartitionKey> {
        self.cursors.values().flat_map(Cursor::keys)
    }

    pub fn has_applied(&self, node: &Node, key: PartitionKey, offset: Offset) -> bool {
        self.cursors
            .get(&topic::partition_of(node, key))
            .is_some_and(|cursor| cursor.has_applied(key, offset))
    }

    /// The topic was created or deleted, or its leaders have changed.
    pub fn on_topic_changed(&mut self, turn: &mut Turn<'_>) {
        let found = turn.node.topic_named(METADATA_TOPIC).map(|topic| (topic.id, topic.partitions));
        let configured = topic::partitions_count(turn.node);
        let topic_id = found.map(|(id, _)| id);
        for (partition, cursor) in &mut self.cursors {
            cancel_watch(turn.node, self.topic_id, *partition, cursor);
            if topic_id != self.topic_id {
                cursor.forget_offsets();
            } else if let Activity::BackingOff(_) = cursor.activity {
                cursor.activity = Activity::Idle;
            }
        }
        if let Some((_, count)) = found.filter(|(_, count)| *count != configured && turn.node.core.0 == 0) {
            let message = "__remote_log_metadata does not have the configured number of partitions; tiered partitions cannot load unless their records are found";
            let fields = || vec![("partitions", count.to_string()), ("configured", configured.to_string())];
            turn.node.log_limiter.log(turn.now.mono, turn.effects, Level::Error, message, fields);
        }
        self.topic_id = topic_id;
        self.is_dirty = true;
    }

    /// Sends the requests that are due. Returns when to be called again.
    pub fn advance(&mut self, turn: &mut Turn<'_>) -> Option<Mono> {
        let now = turn.now.mono;
        if !std::mem::take(&mut self.is_dirty) && self.retry_at.is_none_or(|at| now < at) {
            return self.retry_at;
        }
        self.retry_at = None;
        // A topic cannot shrink, so with fewer partitions than configured the setting is wrong.
        let count = turn.node.topic_named(METADATA_TOPIC)?.partitions;
        let can_load = count >= topic::partitions_count(turn.node);
        let mut fetches: BTreeMap<BrokerId, (Vec<(PartitionLeader, Offset)>, bool)> = BTreeMap::new();
        for (partition, cursor) in &mut self.cursors {
            cursor.may_be_misplaced = count > topic::partitions_count(turn.node);
            let Some(led) = topic::leader_of(turn.node, *partition) else { continue };
            if let Activity::BackingOff(until) = cursor.activity {
                if now < until {
                    self.retry_at = Some(self.retry_at.map_or(until, |at| at.min(until)));
                    continue;
                }
                cursor.activity = Activity::Idle;
            }
            if cursor.needs_end_offset() && can_load {
                cancel_watch(turn.node, self.topic_id, *partition, cursor);
                if cursor.activity == Activity::Idle {
                    cursor.list_end();
                }
            }
            let is_listing = matches!(cursor.stage, Stage::ListingStart | Stage::ListingEnd);
            if is_listing && can_load {
                fetches.entry(led.leader).or_default().1 = true;
            }
            match cursor.activity {
                Activity::Idle if is_listing && !can_load => {}
                Activity::Idle if is_listing => {
                    cursor.activity = Activity::InFlight(list_offset(turn, led, cursor.stage))
                }
                Activity::Idle if led.leader == turn.node.identity.id => {
                    cursor.activity = Activity::InFlight(fetch_here(turn.node, led, cursor.fetch_offset()));
                }
                Activity::Idle => fetches.entry(led.leader).or_default().0.push((led, cursor.fetch_offset())),
                _ => {}
            }
        }
        for (leader, (mut entries, is_listing)) in fetches {
            if entries.is_empty() || self.fetches.contains_key(&leader) {
                continue;
            }
            // The order is rotated at random, or the first partitions could fill every response and starve
            // the others.
            let first = turn.node.rng.below(entries.len() as u64) as usize;
            entries.rotate_left(first);
            let token =
                fetch(turn, leader, &entries, if is_listing { SHORT_FETCH_WAIT_MS } else { FETCH_WAIT_MS });
            self.fetches.insert(leader, token);
            for (led, _) in entries {
                self.cursors.entry(led.key.partition).or_default().activity = Activity::InFlight(token);
            }
        }
        self.retry_at
    }

    pub fn on_watch_fired(&mut self, token: Token) {
        for cursor in self.cursors.values_mut().filter(|cursor| cursor.activity == Activity::Watching(token))
        {
            cursor.activity = Activity::Idle;
            self.is_dirty = true;
        }
    }

    /// A partition that this broker leads has responded.
    pub fn on_response(&mut self, turn: &mut Turn<'_>, token: Token, response: ShardResponse) {
        let Some(partition) = self.awaiting(token).next() else { return };
        match response {
            ShardResponse::ListOffset { error, offset, .. } => {
                self.on_offset(turn, partition, check(error.code()).map(|()| offset));
            }
            ShardResponse::Fetch(result) if result.error != ErrorCode::None => {
                self.fail(turn, partition, result.error)
            }
            ShardResponse::Fetch(result) => {
                let Some(cursor) = self.cursors.get_mut(&partition) else { return };
                match result.plan {
                    Some(range) => read_here(turn, token, partition, cursor.fetch_offset(), range),
                    None if result.readiness == Readiness::Watching => {
                        cursor.activity = Activity::Watching(token);
                        cursor.failures_count = 0;
                        self.is_dirty |= cursor.needs_end_offset();
                    }
                    None => self.fail(turn, partition, ErrorCode::OffsetNotAvailable),
                }
            }
            _ => {}
        }
    }

    pub fn on_peer_response(&mut self, turn: &mut Turn<'_>, token: Token, result: Result<Bytes, PeerError>) {
        let body = result.map_err(|_| ErrorCode::NetworkException);
        if self.fetches.values().any(|fetch| *fetch == token) {
            if let Err(error) = body.and_then(|body| self.on_fetched(turn, token, &body)) {
                for partition in self.awaiting(token).collect::<Vec<_>>() {
                    self.fail(turn, partition, error);
                }
                self.end_fetch(token);
            }
            return;
        }
        let Some(partition) = self.awaiting(token).next() else { return };
        let offset = body.and_then(|body| {
            let response = peers::read::<ListOffsetsRequest<'_>>(&body).ok();
            let entry = response.as_ref().and_then(|it| it.topics.first()?.partitions.first());
            let entry = entry.ok_or(ErrorCode::CorruptMessage)?;
            check(entry.error_code).map(|()| Offset(entry.offset))
        });
        self.on_offset(turn, partition, offset);
    }

    pub fn on_decoded(&mut self, turn: &mut Turn<'_>, token: Token, chunks: Vec<MetadataChunk>) {
        for chunk in chunks {
            let partition = chunk.partition;
            let is_stuck = chunk.is_stuck;
            let count = chunk.malformed_count;
            let cursor = self.cursors.get_mut(&partition);
            let Some(cursor) = cursor.filter(|it| it.activity == Activity::InFlight(token)) else { continue };
            if count > 0 {
                let message = "skipping records of __remote_log_metadata that are not remote log metadata";
                let fields = || vec![("partition", partition.to_string()), ("count", count.to_string())];
                turn.node.log_limiter.log(turn.now.mono, turn.effects, Level::Warn, message, fields);
            }
            let from = cursor.fetch_offset();
            let next = chunk.next;
            let corrupt_at = chunk.corrupt_at;
            cursor.apply(chunk, &mut turn.partitions.table.remote_logs);
            if let Some(((segment, position), led)) = corrupt_at.zip(topic::leader_of(turn.node, partition)) {
                // The partition records a hole, and repairs it from a replica. The next read waits for that,
                // since a lowered base offset can pass in the first batch of a read.
                let params = FetchParams { watch_below: 0, ..fetch_params(led, next) };
                let request = PartitionRequest::FetchAfterCorruption { params, segment, position };
                let report = topic::send_to_owner(turn.node, led.key, request);
                if next > from && cursor.fetch_offset() == next {
                    cursor.activity = Activity::InFlight(report);
                }
            }
            if is_stuck {
                self.fail(turn, partition, ErrorCode::CorruptMessage);
            }
        }
        self.end_fetch(token);
    }

    fn awaiting(&self, token: Token) -> impl Iterator<Item = PartitionIndex> + use<'_> {
        let cursors =
            self.cursors.iter().filter(move |(_, cursor)| cursor.activity == Activity::InFlight(token));
        cursors.map(|(partition, _)| *partition)
    }

    fn on_offset(
        &mut self,
        turn: &mut Turn<'_>,
        partition: PartitionIndex,
        result: Result<Offset, ErrorCode>,
    ) {
        match (result, self.cursors.get_mut(&partition)) {
            (Ok(offset), Some(cursor)) if offset >= Offset::ZERO => {
                cursor.on_offset(offset, &mut turn.partitions.table.remote_logs);
                cursor.activity = Activity::Idle;
                self.is_dirty = true;
            }
            _ => self.fail(turn, partition, result.err().unwrap_or(ErrorCode::OffsetNotAvailable)),
        }
    }

    fn on_fetched(&mut self, turn: &mut Turn<'_>, token: Token, body: &Bytes) -> Result<(), ErrorCode> {
        let response = peers::read::<FetchRequest<'_>>(body).map_err(|_| ErrorCode::CorruptMessage)?;
        check(response.error_code)?;
        let mut fetched = Vec::new();
        for entry in response.responses.iter().flat_map(|topic| &topic.partitions) {
            let partition = PartitionIndex(entry.partition_index);
            let cursor = self.cursors.get(&partition).filter(|it| it.activity == Activity::InFlight(token));
            let Some(from) = cursor.map(Cursor::fetch_offset) else { continue };
            match (check(entry.error_code), entry.records.as_deref()) {
                (Err(error), _) => self.fail(turn, partition, error),
                (Ok(()), Some(records)) if !records.is_empty() => {
                    fetched.push((partition, from, records.to_vec()))
                }
                (Ok(()), _) => {}
            }
        }
        if fetched.is_empty() {
            self.end_fetch(token);
            return Ok(());
        }
        turn.effects.job(JobQueue::Failover, move |_| {
            let chunks = fetched.iter().map(|(partition, from, bytes)| decode(*partition, *from, bytes));
            let mut chunks: Vec<_> = chunks.collect();
            // The first batch of a response is always complete, so no progress there means that it is
            // corrupt.
            chunks[0].is_stuck |= chunks[0].next == fetched[0].1;
            JobResult::Tiered(token, Box::new(TieredJobResult::Decoded(chunks)))
        });
        Ok(())
    }

    fn end_fetch(&mut self, token: Token) {
        self.fetches.retain(|_, fetch| *fetch != token);
        for cursor in self.cursors.values_mut().filter(|cursor| cursor.activity == Activity::InFlight(token))
        {
            cursor.activity = Activity::Idle;
            cursor.failures_count = 0;
        }
        self.is_dirty = true;
    }

    fn fail(&mut self, turn: &mut Turn<'_>, partition: PartitionIndex, error: ErrorCode) {
        let Some(cursor) = self.cursors.get_mut(&partition) else { return };
        if error == ErrorCode::OffsetOutOfRange {
            cursor.stage = Stage::ListingStart;
        }
        let backoff_ms = (BACKOFF_MS_MIN << cursor.failures_count.min(16)).min(BACKOFF_MS_MAX);
        cursor.activity = Activity::BackingOff(turn.now.mono.after_ms(backoff_ms));
        cursor.failures_count = cursor.failures_count.saturating_add(1);
        self.is_dirty = true;
        if cursor.failures_count == LASTING_FAILURES_COUNT {
            let fields = vec![
                ("partition", partition.to_string()),
                ("offset", cursor.fetch_offset().to_string()),
                ("error", error.name().to_owned()),
            ];
            turn.effects.log(Level::Warn, "cannot read __remote_log_metadata; retrying", fields);
        }
    }
}

fn cancel_watch(node: &mut Node, topic_id: Option<Uuid>, partition: PartitionIndex, cursor: &mut Cursor) {
    if let (Activity::Watching(token), Some(topic)) = (cursor.activity, topic_id) {
        let requester = topic::requester(node, token);
        let key = PartitionKey { topic, partition };
        node.send(node.identity.owner(key), Mesh::CancelWatch { requester, key });
        cursor.activity = Activity::Idle;
    }
}

fn list_offset(turn: &mut Turn<'_>, led: PartitionLeader, stage: Stage) -> Token {
    let timestamp = if stage == Stage::ListingStart { special::EARLIEST } else { special::LATEST };
    if led.leader == turn.node.identity.id {
        let query = OffsetQuery::of_consumer(Timestamp(timestamp), led.epoch);
        return topic::send_to_owner(turn.node, led.key, PartitionRequest::ListOffset(query));
    }
    let entry = ListOffsetsPartition {
        partition_index: led.key.partition.0,
        current_leader_epoch: led.epoch.0,
        timestamp,
    };
    let topics = vec![ListOffsetsTopic { name: METADATA_TOPIC.into(), partitions: vec![entry] }];
    send(
        turn,
        Peer::RemoteLogMetadata(led.leader),
        &ListOffsetsRequest { replica_id: -1, topics, ..Default::default() },
    )
}

fn fetch(
    turn: &mut Turn<'_>,
    leader: BrokerId,
    entries: &[(PartitionLeader, Offset)],
    max_wait_ms: i32,
) -> Token {
    let partitions = entries.iter().map(|(led, offset)| FetchPartition {
        partition: led.key.partition.0,
        current_leader_epoch: led.epoch.0,
        fetch_offset: offset.0,
        partition_max_bytes: FETCH_BYTES_MAX,
        ..Default::default()
    });
    let topics = vec![FetchTopic {
        topic_id: entries[0].0.key.topic,
        partitions: partitions.collect(),
        ..Default::default()
    }];
    let request =
        FetchRequest { max_wait_ms, min_bytes: 1, max_bytes: FETCH_BYTES_MAX, topics, ..Default::default() };
    send(turn, Peer::RemoteLogMetadata(leader), &request)
}

fn fetch_here(node: &mut Node, led: PartitionLeader, offset: Offset) -> Token {
    topic::send_to_owner(node, led.key, PartitionRequest::Fetch(fetch_params(led, offset)))
}

fn fetch_params(led: PartitionLeader, offset: Offset) -> FetchParams {
    FetchParams {
        offset,
        max_bytes: FETCH_BYTES_MAX,
        leader_epoch: led.epoch,
        last_fetched_epoch: LeaderEpoch::NONE,
        committed: false,
        watch_below: 1,
        by: FetchedBy::LeaderOnly,
    }
}

fn read_here(turn: &mut Turn<'_>, token: Token, partition: PartitionIndex, from: Offset, range: ReadRange) {
    turn.effects.job(JobQueue::Failover, move |disk| {
        let valid = valid_batches(disk, &range, from);
        // A range includes its first batch in full, unless that batch's length is corrupt.
        let is_corrupt = valid.as_ref().is_ok_and(|valid| valid.ends_at_corruption || valid.bytes.is_empty());
        let bytes = valid.unwrap_or_default().bytes;
        let mut chunk = decode(partition, from, &bytes);
        let end = Batches::new(&bytes).map_while(Result::ok).last().map_or(from, |batch| batch.next_offset());
        let position = range.position as u32 + bytes.len() as u32;
        chunk.corrupt_at = (is_corrupt && chunk.next == end).then_some((range.segment, position));
        chunk.is_stuck |= chunk.next == from;
        JobResult::Tiered(token, Box::new(TieredJobResult::Decoded(vec![chunk])))
    });
}
