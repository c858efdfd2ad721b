//! Delivers messages between the modules of a shard, and to and from other cores.
//!
//! Partitions never call their requesters. They queue responses, which `deliver` routes until all queues are
//! empty. A message for another core becomes an effect and arrives there in `on_mesh`.
//!
//! Invariant: every incoming `Mesh::PartitionRequest` gets exactly one response.

use std::sync::Arc;

use protocol::Now;
use protocol::client::add_partitions_to_txn::AddPartitionsToTxnTransaction;

use super::Shard;
use crate::api::requests::Requests;
use crate::coordinators;
use crate::messages::effect::{Effect, Effects};
use crate::messages::ids::{
    ConnId, CoreId, Issuer, PartitionKey, RequestRef, Requester, RequesterKind, Token,
};
use crate::messages::mesh::Mesh;
use crate::messages::partition::{NewRecords, ShardResponse};
use crate::messages::timer::Timer;
use crate::node::reconfigure::reconfigure_io;
use crate::partitions::cx::Cx;
use crate::partitions::partition::reads::Fired;
use crate::turn::Turn;

/// The outbox is shrunk when its capacity exceeds this many messages.
const OUTBOX_KEPT_MAX: usize = 64;

impl Shard {
    /// Calls a handler of `Requests` for a connection event.
    pub(super) fn on_connection_event(
        &mut self,
        now: Now,
        effects: &mut Effects,
        conn: ConnId,
        what: fn(&mut Requests, &mut Turn<'_>, ConnId),
    ) {
        let (requests, mut turn) = self.requests(now, effects);
        what(requests, &mut turn, conn);
    }

    /// Routes queued responses, fired watches and messages until none is left.
    #[inline]
    pub(super) fn deliver(&mut self, now: Now, effects: &mut Effects) {
        if self.has_deliveries() {
            self.deliver_all(now, effects);
        }
    }

    #[inline]
    fn has_deliveries(&self) -> bool {
        !self.partitions.table.responses.is_empty()
            || !self.partitions.table.fired.is_empty()
            || self.requests.has_orphaned_fetches()
            || !self.partitions.table.in_doubt.is_empty()
            || !self.node.outbox.is_empty()
    }

    #[inline(never)]
    fn deliver_all(&mut self, now: Now, effects: &mut Effects) {
        while self.has_deliveries() {
            self.post(now, effects);
            let mut responses = std::mem::take(&mut self.responses);
            std::mem::swap(&mut responses, &mut self.partitions.table.responses);
            if responses.len() > self.node.identity.slices.inline_entries_count {
                self.requests.defer_results(&mut self.node, &mut responses);
            }
            for (requester, response) in responses.drain(..) {
                if requester.core == self.node.core {
                    self.on_response(now, requester, response, effects);
                } else {
                    effects.push(Effect::Mesh {
                        to: requester.core,
                        message: Mesh::Response { requester, response },
                    });
                }
            }
            self.responses = responses;
            let mut fired = std::mem::take(&mut self.fired);
            std::mem::swap(&mut fired, &mut self.partitions.table.fired);
            for watch in fired.drain(..) {
                match watch {
                    Fired::Request(requester) if requester.core == self.node.core => {
                        self.fired(now, requester, effects);
                    }
                    Fired::Request(requester) => {
                        effects
                            .push(Effect::Mesh { to: requester.core, message: Mesh::WatchFired(requester) });
                    }
                    Fired::Shard(to, key, _) if to == self.node.core => {
                        self.on_snapshot_stale(now, key, None, effects);
                    }
                    Fired::Shard(to, key, awaited) => {
                        let records = awaited
                            .and_then(|from| self.partitions.read_new_records(now.mono, to, key, from));
                        effects.push(Effect::Mesh { to, message: Mesh::SnapshotStale(key, records) });
                    }
                }
            }
            self.fired = fired;
            let (requests, mut turn) = self.requests(now, effects);
            requests.complete_orphaned_fetches(&mut turn);
            let in_doubt = std::mem::take(&mut self.partitions.table.in_doubt);
            if !in_doubt.is_empty() {
                let (coordinators, mut turn) = self.coordinators(now, effects);
                coordinators.resolve(&mut turn, in_doubt);
            }
        }
    }

    /// This loops because a completed fetch lets its connection's next request start, which may wake others.
    #[inline]
    pub(super) fn resume_woken_fetches(&mut self, now: Now, effects: &mut Effects) {
        while self.requests.has_woken_fetches() {
            let (requests, mut turn) = self.requests(now, effects);
            requests.resume_woken_fetches(&mut turn);
            self.deliver(now, effects);
        }
    }

    /// Sends the AddPartitionsToTxn requests that the partitions have gathered in this pass.
    pub(super) fn send_verifications(&mut self, now: Now, effects: &mut Effects) {
        while let Some((token, transaction)) =
            self.partitions.verifications().next_request(&mut self.node, effects)
        {
            self.send_verification(token, transaction);
        }
        self.deliver(now, effects);
    }

    pub(super) fn send_verification(
        &mut self,
        token: Token,
        transaction: AddPartitionsToTxnTransaction<'static>,
    ) {
        let requester = Requester { kind: RequesterKind::Internal(token), row: 0, core: self.node.core };
        coordinators::verify_transaction(&mut self.node, requester, transaction);
    }

    /// Routes a response or a notification to its requester.
    fn on_response(
        &mut self,
        now: Now,
        requester: Requester,
        response: ShardResponse,
        effects: &mut Effects,
    ) {
        match requester.kind {
            RequesterKind::Client { conn, sequence } => {
                let (requests, mut turn) = self.requests(now, effects);
                requests.on_response(&mut turn, RequestRef { conn, sequence }, requester.row, response);
            }
            RequesterKind::FetchSession { .. } => {}
            RequesterKind::Internal(token) => match token.issuer() {
                Issuer::Partition => {
                    let cx = &mut Cx { now, node: &mut self.node, effects };
                    self.partitions.on_verification_response(cx, token, response)
                }
                Issuer::Coordinator => {
                    let (coordinators, mut turn) = self.coordinators(now, effects);
                    coordinators.on_response(&mut turn, token, requester.row, response);
                }
                Issuer::CommitVerification => {
                    let (coordinators, mut turn) = self.coordinators(now, effects);
                    coordinators.on_verification(&mut turn, token, response);
                }
                Issuer::InDoubt => {
                    let (coordinators, mut turn) = self.coordinators(now, effects);
                    coordinators.on_in_doubt_response(&mut turn, token, requester.row, response);
                }
                Issuer::Persister => {
                    if let ShardResponse::ShareState(response) = response {
                        self.coordinators.persister.on_response(
                            now.mono,
                            &mut self.node,
                            requester.row,
                            response,
                        );
                    }
                }
                Issuer::Share => {
                    let (shares, mut turn) = self.shares(now, effects);
                    shares.on_response(&mut turn, token, requester.row, response);
                }
                Issuer::Tiered => {
                    self.with_tiered(now, effects, |tiered, turn| tiered.on_response(turn, token, response))
                }
                // These send no requests to shards.
                Issuer::Request
                | Issuer::Untracked
                | Issuer::Lifecycle
                | Issuer::Assignments
                | Issuer::AutoCreate
                | Issuer::ProducerIds
                | Issuer::Quorum
                | Issuer::Replicas
                | Issuer::Links => {}
            },
        }
    }

    fn on_snapshot_stale(
        &mut self,
        now: Now,
        key: PartitionKey,
        records: Option<Box<NewRecords>>,
        effects: &mut Effects,
    ) {
        let waiters = self.requests.idle_cache().take_stale(key);
        self.requests.offer_new_records(records);
        for waiter in waiters {
            self.fired(now, waiter, effects);
        }
        self.requests.maybe_drop_new_records();
        // This comes last, since a completed fetch may let the next one start before all waiters are woken.
        self.node.identity.shared.stale_counts.on_handled(self.node.core, key);
    }

    fn fired(&mut self, now: Now, requester: Requester, effects: &mut Effects) {
        match requester.kind {
            RequesterKind::Client { conn, sequence } => {
                let (requests, mut turn) = self.requests(now, effects);
                requests.on_watch_fired(&mut turn, RequestRef { conn, sequence }, requester.row);
            }
            RequesterKind::FetchSession { id } => {
                let (requests, mut turn) = self.requests(now, effects);
                requests.wake_idle_partition(&mut turn, id, requester.row);
            }
            RequesterKind::Internal(token) => match token.issuer() {
                Issuer::Share => {
                    let (shares, mut turn) = self.shares(now, effects);
                    shares.on_watch_fired(&mut turn, token);
                }
                Issuer::Tiered => {
                    self.with_tiered(now, effects, |tiered, turn| tiered.on_watch_fired(turn, token))
                }
                // These leave no watches.
                Issuer::Partition
                | Issuer::Persister
                | Issuer::Request
                | Issuer::Coordinator
                | Issuer::CommitVerification
                | Issuer::InDoubt
                | Issuer::Untracked
                | Issuer::Lifecycle
                | Issuer::Assignments
                | Issuer::AutoCreate
                | Issuer::ProducerIds
                | Issuer::Quorum
                | Issuer::Replicas
                | Issuer::Links => {}
            },
        }
    }

    /// Drains the outbox. Messages to this core are handled at once.
    fn post(&mut self, now: Now, effects: &mut Effects) {
        for _ in 0..self.node.outbox.len() {
            let Some((to, message)) = self.node.outbox.pop_front() else { break };
            if to == self.node.core {
                self.on_mesh(now, to, message, effects);
            } else if self.node.is_stuck(to) {
                self.send_to_stuck(now, to, message, effects);
            } else {
                if let Mesh::CoordinatorRequest { requester, key, request } = &message {
                    self.coordinator_requests.on_sent(to, *requester, *key, request);
                }
                effects.push(Effect::Mesh { to, message });
            }
        }
        if self.node.outbox.capacity() > OUTBOX_KEPT_MAX {
            self.node.outbox.shrink_to_fit();
        }
    }

    pub(super) fn on_mesh(&mut self, now: Now, from: CoreId, message: Mesh, effects: &mut Effects) {
        match message {
            Mesh::PartitionRequest { requester, key, request } => {
                if let Some(response) =
                    self.partitions.handle_request(now, &mut self.node, requester, key, request, effects)
                {
                    self.partitions.table.responses.push((requester, response));
                }
            }
            Mesh::CoordinatorRequest { requester, key, request } => {
                let (coordinators, mut turn) = self.coordinators(now, effects);
                coordinators.handle_request(&mut turn, requester, key, *request);
            }
            Mesh::CancelGroupReads(requester) => {
                let (coordinators, mut turn) = self.coordinators(now, effects);
                coordinators.cancel_reads(&mut turn, requester);
            }
            Mesh::RemoteVerification { requester, broker, transaction } => {
                self.coordinators.remote.push_verification(&mut self.node, requester, broker, *transaction);
            }
            Mesh::ShareStateRequest { requester, request } => {
                self.coordinators.persister.submit(now.mono, &mut self.node, requester, *request);
            }
            Mesh::LogSizesRequest { requester, partitions: wanted } => {
                let cx = &mut Cx { now, node: &mut self.node, effects };
                let response = ShardResponse::LogSizes(self.partitions.sizes(cx, wanted.as_deref()));
                effects.push(Effect::Mesh { to: from, message: Mesh::Response { requester, response } });
            }
            Mesh::Response { requester, response } => {
                if self.coordinator_requests.on_response(from, requester, &response) {
                    self.on_response(now, requester, response, effects);
                }
            }
            Mesh::Acknowledgement { key, acknowledgement, .. } => {
                self.partitions.on_acknowledgement(now, &mut self.node, key, &acknowledgement);
            }
            Mesh::WatchFired(requester) => self.fired(now, requester, effects),
            Mesh::CancelWatch { requester, key } => self.partitions.table.unwatch(requester, key),
            Mesh::SnapshotStale(key, records) => self.on_snapshot_stale(now, key, records, effects),
            Mesh::FetchSession(transfer) => {
                let (requests, mut turn) = self.requests(now, effects);
                requests.on_session_transfer(&mut turn, from, transfer);
            }
            Mesh::Share(message) => {
                let (shares, mut turn) = self.shares(now, effects);
                shares.handle(&mut turn, *message);
            }
            Mesh::MetadataPublished(published) if !self.is_news(from, &published) => {}
            Mesh::MetadataPublished(published) => {
                let before = Arc::clone(&self.node.layers);
                let image = Arc::clone(&self.node.image);
                let had_stale_topics = !self.node.stale_topics.is_empty();
                self.partitions.publish(&mut Cx { now, node: &mut self.node, effects }, &published);
                if !had_stale_topics && !self.node.stale_topics.is_empty() {
                    self.node.steps.push_back(Timer::StaleConfigs);
                }
                let (coordinators, mut turn) = self.coordinators(now, effects);
                coordinators.publish(&mut turn, &published);
                let (shares, mut turn) = self.shares(now, effects);
                shares.publish(&mut turn, &published.delta);
                let (requests, mut turn) = self.requests(now, effects);
                requests.publish(&mut turn, &published.delta);
                self.with_tiered(now, effects, |tiered, turn| tiered.publish(turn, &image, &published.delta));
                if !published.delta.brokers.is_empty() {
                    self.links.on_brokers_changed(&self.node, effects);
                }
                if !self.node.stuck_shards.is_empty() {
                    self.release_from_stuck_shards(now, effects);
                }
                if self.node.core == CoreId(0) {
                    reconfigure_io(&before, &self.node, &published.delta, effects);
                }
            }
            Mesh::CheckpointResponse { token, is_durable } => {
                self.partitions.on_checkpointed(
                    &mut Cx { now, node: &mut self.node, effects },
                    token,
                    is_durable,
                );
            }
            Mesh::NameFreed(key) => {
                self.partitions.on_name_freed(&mut Cx { now, node: &mut self.node, effects }, key)
            }
            Mesh::PreferLogDirs(wanted) => self.partitions.prefer(&wanted),
            Mesh::CheckpointRequest(entries) => self.dirs.merge(now.mono, &mut self.node, *entries, effects),
            Mesh::BrokerRegistered(epoch) => self.node.broker_epoch = epoch,
            Mesh::MetadataCurrent(at) => self.node.metadata_current_at = Some(at),
            Mesh::ShardStuck { shard, is_stuck } => self.on_shard_stuck(now, shard, is_stuck, effects),
            Mesh::SuspendReplicas { keys, is_suspended } => {
                keys.into_iter().for_each(|key| self.partitions.set_suspended(&self.node, key, is_suspended));
            }
            Mesh::BatchesRejected(rejected) => {
                rejected
                    .into_iter()
                    .for_each(|(key, batches)| self.partitions.table.on_rejected(now.mono, key, batches));
            }
            Mesh::CloseConnections => {
                self.requests.connections().close_all(effects);
                self.node.send(from, Mesh::ConnectionsClosed);
            }
            Mesh::CloseLogs => self.partitions.close_all(&mut Cx { now, node: &mut self.node, effects }),
            Mesh::CloseDirs(epoch) => self.dirs.close(&mut self.node, epoch, effects),
            Mesh::LogsClosed => self.dirs.on_logs_closed(&mut self.node, effects),
            // These go to the broker lifecycle.
            Mesh::ConnectionsClosed | Mesh::DirsClosed | Mesh::LogsOpened(_) | Mesh::ReplicaPlaced(..) => {}
            Mesh::JobTime(conn, time) => self.requests.charge_time(now.mono, &mut self.node, conn, time),
            Mesh::QuotaMeters(meters) => self.node.quotas.adopt(now.mono, &meters),
            Mesh::SetLogLevel { logger, level } => self.node.loggers.set(logger, level),
            Mesh::Stop => effects.push(Effect::Stopped),
            Mesh::BatchLocated { key, outcome } => self.partitions.table.learn(key, &outcome),
            Mesh::RangeChecked { key, segment, range } => {
                self.partitions.table.mark_checked(key, segment, range)
            }
            Mesh::RangeCorrupt { key, segment } => self.partitions.table.mark_unchecked(key, segment),
            Mesh::Cleaner(permit) => self.partitions.on_cleaner_permit(
                &mut Cx { now, node: &mut self.node, effects },
                from,
                permit,
            ),
            Mesh::DirFailed(dir) => {
                self.node.dirs.fail(dir);
                self.partitions.on_dir_failed(&mut Cx { now, node: &mut self.node, effects }, dir);
                self.dirs.on_dir_failed(&mut self.node, dir);
            }
        }
    }

    /// Hands the quota meters that this pass has created to the other shards.
    pub(super) fn share_meters(&mut self, effects: &mut Effects) {
        if self.node.quotas.created.is_empty() {
            return;
        }
        let meters: Arc<[_]> = std::mem::take(&mut self.node.quotas.created).into();
        for to in (0..self.node.identity.shards).map(CoreId).filter(|core| *core != self.node.core) {
            effects.push(Effect::Mesh { to, message: Mesh::QuotaMeters(Arc::clone(&meters)) });
        }
    }
}
