//! The partition leader's side of share groups (KIP-932): the share-partitions of this shard's partitions,
//! and on one shard the share sessions.
//!
//! `window` is the state machine of a share-partition, `partition` ties it to the log (`source`) and to the
//! share coordinator, `fetches` queues the requests that wait for records, and `dead_letters` writes rejected
//! records to their topic. This module knows no connection and no encoding of a client's request. `stored`
//! handles a state that an administrator has replaced.
//! `visits` takes a fetch through its share-partitions. `watches` and `waits` let it skip the shards whose
//! share-partitions are idle.
//!
//! Invariants:
//! - a share-partition is loaded by its first fetch, and only while this broker leads the partition;
//! - each load has a new token, so nothing that was started for an earlier one reaches it.

mod dead_letters;
mod fetches;
mod partition;
mod sessions;
mod settings;
mod source;
mod stored;
mod visits;
mod waits;
mod watches;
pub mod window;

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use metadata::delta::Delta;
use metadata::records::ResourceKind;
use protocol::{ErrorCode, LeaderEpoch, Map, Set, Uuid};

use crate::messages::ids::{CoreId, Issuer, PartitionKey, Requester, RequesterKind, Token};
use crate::messages::log::Level;
use crate::messages::mesh::Mesh;
use crate::messages::partition::ShardResponse;
use crate::messages::peer::PeerError;
use crate::messages::share::{FetchId, SessionState, ShareJobResult, ShareMessage, ShareResponse};
use crate::messages::share_session::Holder;
use crate::metrics::ShareCounts;
use crate::node::Node;
use crate::turn::Turn;
use fetches::PendingFetch;
use partition::SharePartition;
use sessions::{Closed, Sessions};
use settings::SettingsCache;
use source::Origin;
use visits::Visit;
use waits::PendingWait;
use watches::SessionWatch;

/// The most share-partitions per shard. A fetch that would load another gets a retriable error.
const PARTITIONS_COUNT_MAX: usize = 250_000;

#[derive(Default)]
pub struct Shares {
    sessions: Sessions,
    settings: SettingsCache,
    /// The loaded share-partitions by group id. A group is removed with its last share-partition.
    groups: Map<Arc<str>, Map<PartitionKey, Token>>,
    /// The loaded share-partitions by topic id. A topic is removed with its last share-partition.
    topics: Map<Uuid, Set<Token>>,
    partitions: Map<Token, Box<SharePartition>>,
    fetches: Map<FetchId, PendingFetch>,
    /// The wide fetches that continue in a step.
    visits: Map<FetchId, Visit>,
    /// Share-partitions that are served in a step.
    unserved: VecDeque<Token>,
    watches: Map<Holder, SessionWatch>,
    waits: Map<Holder, PendingWait>,
    /// Share-partitions that write or verify their state at the end of the pass.
    unwritten: Vec<Token>,
    /// The share-partition of each Produce or Fetch in flight to another broker.
    peer_requests: Map<Token, Token>,
}

/// Why a share-partition has sent a request; the `row` of its [`Requester`].
#[derive(Clone, Copy)]
enum Purpose {
    State,
    Start,
    Plan,
    DeadLetters,
    /// The response is ignored.
    Untracked,
}

impl Purpose {
    fn requester(self, node: &Node, token: Token) -> Requester {
        Requester { kind: RequesterKind::Internal(token), row: self as u32, core: node.core }
    }
}

impl Shares {
    pub fn handle(&mut self, turn: &mut Turn<'_>, message: ShareMessage) {
        match message {
            ShareMessage::Session(requester, request) => {
                let count_max = turn.node.identity.config.fixed.group_share_max_share_sessions as usize;
                let lock_duration_ms = self.settings.get(turn.node, &request.group).limits.lock_duration_ms;
                if request.epoch == 0 && self.sessions.count >= count_max {
                    let members_max = turn.node.layers.settings.read::<i32>("group.share.max.size") as usize;
                    if let Some(closed) = self.sessions.evict_for(&request, members_max) {
                        turn.node.metrics.share.sessions_evicted += 1;
                        announce(turn.node, &closed);
                    }
                }
                let state =
                    self.sessions.handle(request, count_max, turn.node.identity.shards, lock_duration_ms);
                if matches!(state, Err(ErrorCode::ShareSessionLimitReached)) {
                    turn.node.metrics.share.rejected += 1;
                    let message = "rejected a share session: too many sessions or partitions";
                    turn.node.log_limiter.log(turn.now.mono, turn.effects, Level::Warn, message, || {
                        vec![("count", self.sessions.count.to_string())]
                    });
                }
                respond(turn, requester, ShareResponse::Session(state));
            }
            ShareMessage::Continue { requester, session, is_fetch } => {
                let lock_duration_ms = self.settings.get(turn.node, &session.group).limits.lock_duration_ms;
                let fetch_count = session.count_request(is_fetch);
                let state =
                    SessionState { shared: session, added: Vec::new(), fetch_count, lock_duration_ms };
                respond(turn, requester, ShareResponse::Session(Ok(state)));
            }
            ShareMessage::CloseSession { group, member } => {
                self.sessions
                    .close(group, &member)
                    .into_iter()
                    .for_each(|closed| announce(turn.node, &closed));
            }
            ShareMessage::Disconnected(connection, shard) => {
                for Closed { group, holder, is_last } in self.sessions.disconnect(connection) {
                    turn.node.metrics.share.sessions_evicted += 1;
                    let message = ShareMessage::Announce { group, holder, is_last };
                    turn.node.send(shard, Mesh::Share(Box::new(message)));
                }
            }
            ShareMessage::Announce { group, holder, is_last } => {
                announce(turn.node, &Closed { group, holder, is_last });
            }
            ShareMessage::Release { group, holder, is_last } => self.release(turn, &group, holder, is_last),
            ShareMessage::Acknowledge { requester, group, holder, key, acknowledgements } => {
                match self
                    .find(turn, &group, key)
                    .map(|token| token.and_then(|it| self.partitions.get_mut(&it)))
                {
                    Ok(Some(partition)) => {
                        partition.acknowledge(turn, requester, holder, &acknowledgements);
                        let token = partition.origin.token;
                        self.settle(turn, token);
                    }
                    absent => {
                        let error = absent.err().unwrap_or(ErrorCode::UnknownTopicOrPartition);
                        respond(turn, requester, ShareResponse::Acknowledged(Err((error, None))));
                    }
                }
            }
            ShareMessage::Fetch(requester, request) => self.fetch(turn, requester, request),
            ShareMessage::CancelFetch(id) => self.cancel_fetch(turn, id),
            ShareMessage::Wait(requester, request) => self.wait(turn, requester, request),
            ShareMessage::CancelWait(holder, id) => self.cancel_wait(turn, holder, id),
            ShareMessage::Wake(holder) => self.end_wait(turn, holder, ShareResponse::Ready),
        }
    }

    /// A partition or the share coordinator has responded to a share-partition.
    pub fn on_response(&mut self, turn: &mut Turn<'_>, token: Token, row: u32, response: ShardResponse) {
        let Some(partition) = self.partitions.get_mut(&token) else { return };
        let result = match response {
            ShardResponse::ShareState(response) if partition.is_replaced(&response) => {
                partition.log(turn, Level::Info, "share-partition state was replaced; loading it again", &[]);
                return self.reload(turn, token);
            }
            ShardResponse::ShareState(response) => {
                partition.on_state(turn, *response).map(|()| partition.send_dead_letters(turn))
            }
            ShardResponse::ListOffset { error, offset, .. } => partition.on_start(turn, error, offset),
            ShardResponse::Fetch(result) if row == Purpose::Plan as u32 => {
                match partition.source.on_plan(turn, partition.origin, result) {
                    Ok(()) => partition.wake_at(turn, partition.source.deadline()),
                    Err(error) => self.fail_fetches(turn, token, error),
                }
                Ok(())
            }
            ShardResponse::Fetch(result) if row == Purpose::DeadLetters as u32 => {
                partition.on_dead_letter_plan(turn, result);
                Ok(())
            }
            ShardResponse::Produce { error, .. } => {
                partition.on_dead_letters_written(turn, error);
                Ok(())
            }
            _ => return,
        };
        match result {
            Ok(()) => self.serve(turn, token),
            Err(error) => self.unload(turn, token, error),
        }
    }

    /// The partition has new records, a new log start offset or another role.
    pub fn on_watch_fired(&mut self, turn: &mut Turn<'_>, token: Token) {
        if let Some(partition) = self.partitions.get_mut(&token) {
            partition.source.is_watching = false;
            self.serve(turn, token);
        }
    }

    pub fn on_job(&mut self, turn: &mut Turn<'_>, token: Token, result: ShareJobResult) {
        let Some(partition) = self.partitions.get_mut(&token) else { return };
        match result {
            ShareJobResult::Scanned(range, from, batches) => {
                let origin = partition.origin;
                let committed = partition.settings.reads_committed;
                match partition.source.on_scanned(turn, origin, (range, from), batches, committed) {
                    Ok(()) => partition.wake_at(turn, partition.source.deadline()),
                    Err(error) => self.fail_fetches(turn, token, error),
                }
            }
            ShareJobResult::DeadLetters(batch) => {
                self.peer_requests.extend(partition.produce_dead_letters(turn, batch).zip(Some(token)));
            }
            ShareJobResult::DeadLetterSourceCorrupt(range, from) => {
                partition.on_dead_letter_source_corrupt(turn, &range, from);
            }
        }
        self.serve(turn, token);
    }

    /// Handles another broker's response to a dead-letter Produce, or the request's failure.
    pub fn on_peer_response(
        &mut self,
        turn: &mut Turn<'_>,
        request: Token,
        result: &Result<Bytes, PeerError>,
    ) {
        let Some(token) = self.peer_requests.remove(&request) else { return };
        if let Some(partition) = self.partitions.get_mut(&token) {
            partition.on_dead_letters_written(turn, dead_letters::error_of(result));
            self.serve(turn, token);
        }
    }

    pub fn on_partition_due(&mut self, turn: &mut Turn<'_>, token: Token) {
        if let Some(partition) = self.partitions.get_mut(&token) {
            partition.on_due(turn);
            partition.send_dead_letters(turn);
            self.serve(turn, token);
        }
    }

    /// Follows new configs, and unloads the share-partitions whose leader epoch has ended.
    pub fn publish(&mut self, turn: &mut Turn<'_>, delta: &Delta) {
        let configured = delta.configs.iter().filter(|resource| resource.kind == ResourceKind::GROUP);
        let mut groups: Vec<&str> = configured.map(|resource| resource.name.as_str()).collect();
        groups.iter().for_each(|group| self.settings.forget(group));
        if delta.features && self.settings.follow_features(turn.node) {
            groups = self.groups.keys().map(|group| &**group).collect();
        }
        let mut changed = Vec::new();
        for (group, tokens) in groups.into_iter().filter_map(|group| self.groups.get_key_value(group)) {
            let settings = self.settings.get(turn.node, group);
            for token in tokens.values() {
                let Some(partition) = self.partitions.get_mut(token) else { continue };
                if partition.next_settings.is_some() || *partition.settings != *settings {
                    partition.next_settings = Some(Arc::clone(&settings));
                    changed.push(*token);
                }
            }
        }
        let tokens = delta.topics.iter().filter_map(|topic| self.topics.get(&topic.topic.id)).flatten();
        let tokens = Vec::from_iter(tokens.copied());
        let is_wide = tokens.len() > turn.node.identity.slices.inline_entries_count;
        for token in tokens {
            if is_wide {
                self.serve_later(turn, token);
            } else {
                self.unload_if_ended(turn, token);
            }
        }
        changed.into_iter().for_each(|token| self.serve_later(turn, token));
    }

    #[must_use]
    pub fn has_writes(&self) -> bool {
        !self.unwritten.is_empty()
    }

    /// Ends a pass: each share-partition writes all its new transitions at once.
    pub fn finish(&mut self, turn: &mut Turn<'_>) {
        for token in self.unwritten.drain(..) {
            if let Some(partition) = self.partitions.get_mut(&token) {
                partition.is_listed = false;
                partition.send_due(turn);
            }
        }
    }

    /// The shard's counts, with the gauges filled in.
    #[must_use]
    pub fn report(&self, node: &Node) -> ShareCounts {
        ShareCounts {
            sessions: self.sessions.count as u64,
            session_partitions: self.sessions.partitions_count as u64,
            partitions: self.partitions.len() as u64,
            ..node.metrics.share
        }
    }

    /// Panics if an invariant does not hold between two turns.
    pub fn check(&self) {
        self.check_watches();
        assert_eq!(self.groups.values().map(Map::len).sum::<usize>(), self.partitions.len());
        assert_eq!(self.topics.values().map(Set::len).sum::<usize>(), self.partitions.len());
        for partition in self.partitions.values() {
            partition.window.check();
            assert!(partition.is_unserved || partition.next_settings.is_none(), "new settings have no step");
            assert!(
                partition.fetches.iter().all(|id| self.fetches.contains_key(id)),
                "a completed fetch is queued"
            );
        }
    }

    /// The share-partition of the current leader epoch, if it is in memory. The caller must settle it.
    fn find(
        &mut self,
        turn: &mut Turn<'_>,
        group: &str,
        key: PartitionKey,
    ) -> Result<Option<Token>, ErrorCode> {
        turn.maybe_refresh(key);
        let (_, epoch) = turn.partitions.table.leader(turn.node, key)?;
        let Some(&token) = self.groups.get(group).and_then(|tokens| tokens.get(&key)) else {
            return Ok(None);
        };
        if let Some(partition) = self.partitions.get_mut(&token).filter(|it| it.origin.epoch == epoch) {
            partition.refresh_settings(turn);
            return Ok(Some(token));
        }
        self.unload(turn, token, ErrorCode::NotLeaderOrFollower);
        Ok(None)
    }

    /// Like [`Self::find`], but creates the share-partition if it is absent or stale.
    fn open(
        &mut self,
        turn: &mut Turn<'_>,
        group: &Arc<str>,
        key: PartitionKey,
    ) -> Result<&mut SharePartition, ErrorCode> {
        if let Some(token) = self.find(turn, group, key)? {
            if !self.partitions[&token].is_stale(turn.now.mono) {
                return Ok(self.partitions.get_mut(&token).expect("it was found in the line above"));
            }
            self.unload(turn, token, ErrorCode::NotLeaderOrFollower);
        }
        if self.partitions.len() >= PARTITIONS_COUNT_MAX {
            turn.node.metrics.share.rejected += 1;
            return Err(ErrorCode::NotLeaderOrFollower);
        }
        let (_, epoch) = turn.partitions.table.leader(turn.node, key)?;
        Ok(self.create(turn, group, key, epoch))
    }

    fn create(
        &mut self,
        turn: &mut Turn<'_>,
        group: &Arc<str>,
        key: PartitionKey,
        epoch: LeaderEpoch,
    ) -> &mut SharePartition {
        let origin = Origin { token: turn.node.token(Issuer::Share), key, epoch };
        self.topics.entry(key.topic).or_default().insert(origin.token);
        let group = Arc::clone(self.groups.get_key_value(group).map_or(group, |(known, _)| known));
        self.groups.entry(Arc::clone(&group)).or_default().insert(key, origin.token);
        let settings = self.settings.get(turn.node, &group);
        let partition = SharePartition::new(turn.now.mono, origin, group, settings);
        self.partitions.entry(origin.token).or_insert(partition)
    }

    /// Called after every change of a share-partition. Updates its watches, queues a state write or
    /// verification if one is due, and unloads it if it is unused.
    fn settle(&mut self, turn: &mut Turn<'_>, token: Token) {
        self.update_watches(turn, token);
        let Some(partition) = self.partitions.get_mut(&token) else { return };
        if !partition.is_listed && partition.may_send(turn.now.mono) {
            partition.is_listed = true;
            // The writes of many share-partitions count towards the steps that have caused them.
            if self.unwritten.len() >= turn.node.identity.slices.step_count {
                self.finish(turn);
            }
            self.unwritten.push(token);
        } else if partition.may_unload(turn.now.mono) {
            self.unload(turn, token, ErrorCode::NotLeaderOrFollower);
        }
    }

    /// Unloads a share-partition if its leader epoch has ended.
    fn unload_if_ended(&mut self, turn: &mut Turn<'_>, token: Token) {
        let Some(origin) = self.partitions.get(&token).map(|partition| partition.origin) else { return };
        let error = match turn.node.image.partition(origin.key.topic, origin.key.partition) {
            Some(it) if it.leader == turn.node.identity.id && it.leader_epoch == origin.epoch => return,
            Some(_) => ErrorCode::NotLeaderOrFollower,
            None => ErrorCode::UnknownTopicOrPartition,
        };
        self.unload(turn, token, error);
    }

    /// Drops a share-partition. The requests that wait on it get the error.
    fn unload(&mut self, turn: &mut Turn<'_>, token: Token, error: ErrorCode) {
        self.fail_fetches(turn, token, error);
        let Some(mut partition) = self.partitions.remove(&token) else { return };
        partition.close(turn, error);
        let topic = partition.origin.key.topic;
        if self.topics.get_mut(&topic).is_some_and(|tokens| tokens.remove(&token) && tokens.is_empty()) {
            self.topics.remove(&topic);
        }
        if let Some(tokens) = self.groups.get_mut(&partition.group) {
            tokens.remove(&partition.origin.key);
            if tokens.is_empty() {
                self.groups.remove(&partition.group);
            }
        }
    }

    /// A session has closed: its fetches complete, and its records are released.
    fn release(&mut self, turn: &mut Turn<'_>, group: &str, holder: Holder, is_last: bool) {
        self.remove_watch(turn, holder);
        self.end_wait(turn, holder, ShareResponse::Fetched(Vec::new()));
        self.abort_visits(turn, holder);
        let own = self.fetches.iter().filter(|(_, fetch)| fetch.demand.holder == holder);
        for id in Vec::from_iter(own.map(|(id, _)| *id)) {
            self.abort_fetch(turn, id);
        }
        let tokens: Vec<Token> = self.groups.get(group).into_iter().flat_map(Map::values).copied().collect();
        let is_wide = tokens.len() > turn.node.identity.slices.inline_entries_count;
        for token in tokens {
            let Some(partition) = self.partitions.get_mut(&token) else { continue };
            partition.is_abandoned |= is_last;
            let has_released =
                partition.window.release_all(turn.now.mono, holder, &partition.settings.limits);
            if has_released || !is_wide {
                self.settle(turn, token);
            } else if partition.is_abandoned {
                self.serve_later(turn, token);
            }
        }
    }
}

fn respond(turn: &mut Turn<'_>, requester: Requester, response: ShareResponse) {
    turn.partitions.table.responses.push((requester, ShardResponse::Share(Box::new(response))));
}

/// Notifies all shards that a session has closed, since it may still hold acquisition locks on partitions
/// that were removed from it.
fn announce(node: &mut Node, &Closed { ref group, holder, is_last }: &Closed) {
    for shard in 0..node.identity.shards {
        let message = ShareMessage::Release { group: Arc::clone(group), holder, is_last };
        node.send(CoreId(shard), Mesh::Share(Box::new(message)));
    }
}
