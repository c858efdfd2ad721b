//! All groups of one partition of `__consumer_offsets`, and their committed offsets.
//!
//! Durable state changes only through records, which are applied when they are emitted. `apply` returns the
//! previous state, so that uncommitted writes can be rolled back. As in Kafka, in-memory state such as
//! pending joins and session timers is reset by every load.
//!
//! This file has the parts common to all group types: request dispatch, writes, rollback and timers.
//! Membership is in `classic/`, `consumer/`, `share/` and `streams/`, committed offsets in `offsets.rs`,
//! background work in `maintenance.rs`, and the state before each in-flight write in `uncommitted.rs`.
//!
//! Invariants:
//! - replaying the log reproduces the durable state of the coordinator that wrote it;
//! - every request gets exactly one response;
//! - a group exists from its first record to its tombstone, even if all its offsets are deleted; `due` has
//!   each group at most once, at its deadline.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use protocol::group::group_metadata::GroupMetadataKey;
use protocol::{ErrorCode, Mono, Now, ProducerId, Rng};

use crate::events::{CLASSIC, CONSUMER, SHARE, STREAMS};
use crate::log::LogEvent;
use crate::maintenance::Maintenance;
use crate::messages::{Client, Kind, Output, Request, RequestId, Write, WriteId};
use crate::offsets::{Access, Offsets, Retention};
use crate::record::Record;
use crate::settings::{GroupSettings, Settings};
use crate::topics::{Topic, Topics};
use crate::uncommitted::Uncommitted;
use crate::work::{Computed, Outcome};
use crate::{checks, classic, consumer, errors, modern, offsets, share, streams, transactional};

/// The maximum key bytes per write for records that need not be atomic. It is small because the topic's
/// `max.message.bytes` may be small; the host combines writes into larger batches.
const WRITE_SIZE_MAX: usize = 10_000;

/// The broker state that a coordinator borrows while it handles an event.
pub struct World<'a> {
    pub now: Now,
    /// The clock for offset expiration: `now.wall`, or an earlier time while a retention hold caps the clock.
    pub retention_time: protocol::Timestamp,
    pub topics: &'a dyn Topics,
    pub settings: &'a Settings,
    /// Looks up a group's config by group id.
    pub group_settings: &'a dyn Fn(&str) -> GroupSettings,
}

/// A group's membership, by group type.
#[derive(Debug)]
pub enum Group {
    Classic(classic::Group),
    Consumer(consumer::Group),
    Share(Box<share::Group>),
    Streams(Box<streams::Group>),
}

/// The state stored under one group id.
#[derive(Default, Debug)]
pub struct GroupEntry {
    /// `None` for a *simple* group, which only stores offsets. Kafka reports it as a classic group.
    pub group: Option<Group>,
    pub offsets: Offsets,
    /// The group was loaded, and its timers have not been started yet.
    pub(crate) needs_resume: bool,
    /// The group's deadline in `Groups::due`.
    pub(crate) due: Option<Mono>,
}

/// The state before a record or transaction marker, for rollback.
pub(crate) enum Before {
    Offset(offsets::Before),
    /// The group did not exist.
    Absent(Arc<str>),
    /// A classic group wrote its record. The rollback state is set if the write only replaced a static
    /// member.
    ClassicWrite(Arc<str>, Option<Box<classic::Replaced>>),
    /// The classic group that a tombstone has removed. The whole group is kept, because its record stores
    /// neither the members' unselected protocols nor a rebalance in progress.
    Classic(Arc<str>, Box<classic::Group>),
    /// The previous record under any other key.
    Record(Record),
}

impl Before {
    pub(crate) fn group(&self) -> &str {
        match self {
            Self::Offset(before) => &before.key.group,
            Self::Absent(name) | Self::ClassicWrite(name, _) | Self::Classic(name, _) => name,
            Self::Record(record) => record.group(),
        }
    }
}

/// The effects of a rollback on one group.
#[derive(Default)]
struct Rollback {
    /// The group's members were restored, so their timers may be missing or stale.
    has_new_members: bool,
    /// The group's conversion to a classic group was rolled back.
    was_classic: bool,
    /// A classic group's record was rolled back, so its in-memory state is newer than the log and it must
    /// rebalance.
    has_lost_assignment: bool,
}

/// The number of rebalances by group type: group epoch bumps for a member that joined or changed, or for
/// changed topics or configs. As in Kafka, the removal of a member does not count.
#[derive(Clone, Copy, Default, Debug)]
pub struct RebalanceCounts {
    pub consumer: u64,
    pub share: u64,
    pub streams: u64,
}

pub struct Groups {
    pub(crate) rng: Rng,
    /// Sorted, so that maintenance can resume where it stopped.
    pub(crate) held: BTreeMap<Arc<str>, GroupEntry>,
    pub(crate) share_operations: share::state::Operations,
    pub(crate) maintenance: Maintenance,
    /// Cached hashes of subscribed topics.
    pub(crate) topic_hashes: consumer::Hashes,
    /// The groups that open transactions have written offsets for.
    pub(crate) transactions: BTreeMap<ProducerId, BTreeSet<Arc<str>>>,
    due: BTreeSet<(Mono, Arc<str>)>,
    pub(crate) is_loaded: bool,
    /// The id of the newest write.
    written: WriteId,
    pub(crate) uncommitted: Uncommitted,
    /// Heartbeats that wait for the assignor.
    pub(crate) deferred: consumer::Deferred,
    /// Applied records that go into the next write, each with the previous state.
    put: Vec<(Record, Before)>,
    /// Log events that go out after the next write.
    events: Vec<LogEvent>,
    /// The counts since the host last collected them.
    pub(crate) rebalances: RebalanceCounts,
}

impl Groups {
    /// Creates an empty coordinator. `rng` generates member ids.
    #[must_use]
    pub fn new(rng: Rng) -> Self {
        Self {
            rng,
            held: BTreeMap::new(),
            share_operations: share::state::Operations::default(),
            maintenance: Maintenance::default(),
            topic_hashes: consumer::Hashes::default(),
            transactions: BTreeMap::new(),
            due: BTreeSet::new(),
            is_loaded: false,
            written: WriteId(0),
            uncommitted: Uncommitted::default(),
            deferred: consumer::Deferred::default(),
            events: Vec::new(),
            put: Vec::new(),
            rebalances: RebalanceCounts::default(),
        }
    }

    /// Applies a log record during loading, without producing output.
    pub fn replay(&mut self, record: Record) {
        assert!(!self.is_loaded, "records are replayed before the coordinator runs");
        if let Record::GroupMetadata(key, Some(_)) = &record {
            // The record replaces the whole group. `apply` would keep an existing group, assuming that it is
            // live.
            if let Some(held) = self.held.get_mut(&*key.group) {
                held.group = None;
            }
        }
        self.apply(record);
    }

    /// Replays a transactional record, which takes effect on commit. Kafka only writes offsets in
    /// transactions.
    pub fn replay_in_transaction(&mut self, producer: ProducerId, record: Record) {
        let Record::OffsetCommit(key, Some(value)) = record else { return self.replay(record) };
        self.apply_in_transaction(producer, key, value);
    }

    /// Ends loading and starts the members' timers.
    pub fn loaded(&mut self, world: &World<'_>, out: &mut Vec<Output>) {
        self.is_loaded = true;
        self.start_maintenance(world, out);
    }

    pub fn request(
        &mut self,
        world: &World<'_>,
        request_id: RequestId,
        client: &Client,
        request: Request,
        out: &mut Vec<Output>,
    ) {
        use consumer::classic_members;
        if let Some(rejection) = checks::validation_error(client.version, world.settings, &request) {
            out.push(Output::Response(request_id, rejection));
            return;
        }
        let Some(name) = request.group().map(str::to_owned) else {
            match request {
                Request::List(filter) => self.list(request_id, &filter, out),
                Request::WriteMarker(marker) => self.mark(request_id, marker, out),
                _ => unreachable!("all other requests name a group"),
            }
            return;
        };
        let request = match self.share_operations.admit(&name, request_id, client, request) {
            Ok(Some(request)) => request,
            Ok(None) => return,
            Err(request) => {
                let error =
                    errors::to_request(&request, client.version, ErrorCode::CoordinatorLoadInProgress);
                return out.push(Output::Response(request_id, error));
            }
        };
        // A classic JoinGroup converts an empty streams group.
        let held = self.held.get(&*name);
        let was_held = held.is_some();
        let needs_resume = held.is_some_and(|held| held.needs_resume);
        let rejects_classic = match held.and_then(|held| held.group.as_ref()) {
            Some(Group::Share(_)) => true,
            Some(Group::Streams(group)) => !matches!(request, Request::Join(_)) || !group.is_empty(),
            _ => false,
        };
        if rejects_classic && let Some(rejection) = checks::not_classic(client, &request) {
            out.push(Output::Response(request_id, rejection));
            return;
        }
        let first_write = WriteId(self.written.0 + 1);
        let reads_committed = request.reads_committed();
        // Resuming a loaded group may write records. A read of committed state skips this step, so that it
        // cannot fail with that write.
        if needs_resume && !reads_committed {
            self.wake(world, &name, out);
        }
        // A classic JoinGroup converts an empty KIP-848 group.
        let is_consumer = match self.group(&name) {
            Some(Group::Consumer(group)) => !matches!(request, Request::Join(_)) || !group.is_empty(),
            _ => false,
        };
        match request {
            Request::Join(join) if is_consumer => {
                classic_members::join(self, world, request_id, client, join, out);
            }
            Request::Sync(sync) if is_consumer => {
                classic_members::sync(self, world, request_id, client, sync, out);
            }
            Request::Heartbeat(heartbeat) if is_consumer => {
                classic_members::heartbeat(self, world, request_id, client, heartbeat, out);
            }
            Request::Leave(mut leave) => {
                checks::name_members(client, &mut leave);
                if is_consumer {
                    classic_members::leave(self, world, request_id, client, leave, out);
                } else {
                    classic::leave(self, world, request_id, client, &leave, out);
                }
            }
            Request::Join(join) => classic::join(self, world, request_id, client, join, out),
            Request::Sync(sync) => classic::sync(self, world, request_id, sync, out),
            Request::Heartbeat(heartbeat) => classic::heartbeat(self, world, request_id, &heartbeat, out),
            Request::Commit(commit) => offsets::commit(self, world, request_id, client, commit, out),
            Request::Fetch { group, .. } if reads_committed => {
                offsets::fetch_committed(self, world, request_id, &group, out);
            }
            Request::Fetch { group, require_stable } => {
                offsets::fetch(self, world, request_id, &group, require_stable, out);
            }
            Request::DeleteOffsets(delete) => offsets::delete(self, request_id, &delete, out),
            Request::Describe(_) => self.describe(request_id, client, &name, out),
            Request::Delete(_) => match self.group(&name) {
                Some(Group::Share(group)) if group.is_empty() => {
                    share::state::delete_group(self, world, request_id, &name, out)
                }
                _ => self.delete(request_id, &name, out),
            },
            Request::ShareHeartbeat(heartbeat) => {
                let response = share::heartbeat::heartbeat(self, world, client, &heartbeat, out);
                out.push(Output::Response(request_id, response));
            }
            Request::ShareDescribe(_) => {
                out.push(Output::Response(request_id, share::describe(self, world, &name)))
            }
            Request::SharePartitions(_) => {
                out.push(Output::Response(request_id, share::list_partitions(self, world, &name)))
            }
            Request::AlterShareOffsets(alter) => {
                share::state::alter_offsets(self, world, request_id, &alter, out)
            }
            Request::DeleteShareOffsets(delete) => {
                share::state::delete_offsets(self, world, request_id, &delete, out)
            }
            Request::StreamsHeartbeat(heartbeat) => {
                let response = streams::heartbeat::heartbeat(self, world, client, &heartbeat, out);
                out.push(Output::Response(request_id, response));
            }
            Request::StreamsDescribe { wants_topology_description, .. } => {
                let response = streams::describe::describe(self, world, &name, wants_topology_description);
                out.push(Output::Response(request_id, response));
            }
            Request::ConsumerHeartbeat(heartbeat) => {
                consumer::heartbeat(self, world, request_id, client, heartbeat, out);
            }
            Request::ConsumerDescribe(_) => consumer::describe(self, world, request_id, &name, out),
            Request::CommitInTransaction(commit) => {
                transactional::commit(self, world, request_id, client, commit, out);
            }
            Request::List(_) | Request::WriteMarker(_) => unreachable!("they name no group"),
        }
        if !was_held {
            self.uncommitted.mark_created(first_write, &name);
        }
        self.rearm(&name);
    }

    /// Like [`Self::request`] for each. A group is written once for static members that restart in a row.
    pub fn request_all(
        &mut self,
        world: &World<'_>,
        requests: Vec<(RequestId, Client, Request)>,
        out: &mut Vec<Output>,
    ) {
        let mut requests = requests.into_iter().peekable();
        loop {
            classic::restart_members(self, world, &mut requests, out);
            let Some((request_id, client, request)) = requests.next() else { return };
            self.request(world, request_id, &client, request, out);
        }
    }

    /// Everything up to this write is committed. Frees `freed_count_max` entries of the previous state at
    /// most, and returns the rest.
    pub fn committed(&mut self, upto: WriteId, freed_count_max: usize) -> Option<impl Send + use<>> {
        Some(self.uncommitted.commit(upto, freed_count_max)).filter(|rest| !rest.is_empty())
    }

    /// Rolls back this write and all later ones. The host rejects the responses that wait for them.
    ///
    /// Returns the requests that depend on these writes and waited for the assignor or the share coordinator.
    /// The host rejects them too.
    pub fn on_rollback(&mut self, world: &World<'_>, from: WriteId, out: &mut Vec<Output>) -> Vec<RequestId> {
        let mut touched = BTreeMap::<Arc<str>, Rollback>::new();
        while let Some(undo) = self.uncommitted.pop_from(from) {
            for before in undo.into_iter().rev() {
                let rollback = touched.entry(before.group().into()).or_default();
                self.undo(world, before, rollback, out);
            }
        }
        for (name, rollback) in touched {
            match self.group_mut(&name) {
                Some(Group::Classic(_)) => {
                    if rollback.has_new_members {
                        classic::resume(self, world, &name, out);
                    }
                    if rollback.has_lost_assignment {
                        classic::on_rollback(self, world, &name, out);
                    }
                }
                Some(Group::Consumer(group)) if rollback.has_new_members => {
                    group.has_failed_downgrade |= rollback.was_classic;
                    consumer::on_rollback(self, world, &name, from);
                }
                Some(Group::Share(group)) if rollback.has_new_members => {
                    group.roll_back(from);
                    share::resume(self, world, &name);
                }
                Some(Group::Streams(group)) if rollback.has_new_members => {
                    group.roll_back(from);
                    streams::membership::resume(self, world, &name);
                }
                Some(Group::Consumer(_) | Group::Share(_) | Group::Streams(_)) => {}
                None => self.drop_vacant(&name),
            }
            self.rearm(&name);
        }
        let mut rejected = self.deferred.roll_back(from);
        rejected.extend(self.share_operations.roll_back(from));
        rejected
    }

    fn undo(&mut self, world: &World<'_>, before: Before, rollback: &mut Rollback, out: &mut Vec<Output>) {
        if matches!(before, Before::Classic(..) | Before::Record(_)) {
            rollback.has_new_members = true;
            // If the group is classic now, it became so after the write that is being rolled back. It is
            // about to be replaced, so its pending requests are rejected.
            if let Some(Group::Classic(group)) = self.group_mut(before.group()) {
                group.reject_waiting(ErrorCode::CoordinatorNotAvailable, out);
                rollback.was_classic = true;
                rollback.has_lost_assignment = false;
            }
        }
        match before {
            Before::Absent(_) => {}
            Before::Offset(before) => self.restore_offset(before),
            Before::ClassicWrite(name, replaced) => {
                let is_reverted =
                    replaced.is_some_and(|replaced| classic::revert(self, world, &name, *replaced, out));
                rollback.has_lost_assignment |= !is_reverted;
            }
            Before::Classic(name, group) => {
                self.held.entry(name).or_default().group = Some(Group::Classic(*group));
            }
            Before::Record(record) => _ = self.apply(record),
        }
    }

    /// Removes the committed offsets of deleted topics.
    pub fn on_topics_deleted(&mut self, world: &World<'_>, topics: &[Topic], out: &mut Vec<Output>) {
        self.forget_topics(world, topics, out);
    }

    /// Handles the result of an assignment or regex job.
    pub fn computed(&mut self, world: &World<'_>, computed: Computed, out: &mut Vec<Output>) {
        let Computed { group: name, outcome, waiting } = computed;
        match outcome {
            Outcome::Match(found) => consumer::matched(self, world, &name, found),
            Outcome::Assign { epoch, job, targets } => {
                consumer::assigned(self, world, &name, (job, epoch), targets)
            }
            Outcome::AssignShare { epoch, job, targets } => {
                share::heartbeat::assigned(self, world, &name, (job, epoch), targets);
            }
            Outcome::AssignStreams { epoch, job, targets } => {
                streams::membership::assigned(self, world, &name, (job, epoch), targets);
            }
        }
        self.write(Vec::new(), out);
        if let Some(waiting) = waiting.and_then(|request_id| self.deferred.remove(&name, request_id)) {
            consumer::heartbeat::proceed(self, world, &name, waiting, out);
        }
        self.rearm(&name);
    }

    /// Handles the timers of only one group, so that a rejected write cannot fail another group's responses.
    /// If no group is due, runs a slice of maintenance. [`Groups::deadline`] shows whether more is due.
    pub fn tick(&mut self, world: &World<'_>, out: &mut Vec<Output>) {
        let Some(name) = self.first_due(world.now.mono).cloned() else {
            if self.maintenance.deadline() <= world.now.mono {
                self.run_maintenance(world, 0, out);
            }
            return;
        };
        match self.group_mut(&name) {
            Some(Group::Classic(_)) => classic::tick(self, world, &name, out),
            Some(Group::Consumer(_)) => consumer::tick(self, world, &name, out),
            Some(Group::Share(_)) => share::tick(self, world, &name, out),
            Some(Group::Streams(_)) => streams::membership::tick(self, world, &name, out),
            None => {}
        }
        self.rearm(&name);
    }

    /// Adds the rebalances since the previous call to the host's totals.
    pub fn collect_rebalances(&mut self, totals: &mut RebalanceCounts) {
        let RebalanceCounts { consumer, share, streams } = std::mem::take(&mut self.rebalances);
        totals.consumer += consumer;
        totals.share += share;
        totals.streams += streams;
    }

    /// When `tick` is due next. A time in the past means the next turn.
    #[must_use]
    pub fn deadline(&self) -> Mono {
        self.due.first().map_or(Mono::NEVER, |(at, _)| *at).min(self.maintenance.deadline())
    }
}

/// Helpers for the group types, `offsets.rs` and `maintenance.rs`.
impl Groups {
    pub(crate) fn group(&self, name: &str) -> Option<&Group> {
        self.held.get(name)?.group.as_ref()
    }

    /// The group whose timer has expired first.
    pub(crate) fn first_due(&self, now: Mono) -> Option<&Arc<str>> {
        self.due.first().filter(|(at, _)| *at <= now).map(|(_, name)| name)
    }

    /// Mutable access to a group, only for state that is not stored in records.
    pub(crate) fn group_mut(&mut self, name: &str) -> Option<&mut Group> {
        self.held.get_mut(name)?.group.as_mut()
    }

    /// Applies a record and adds it to the next [`Groups::write`].
    pub(crate) fn put(&mut self, record: Record) {
        let before = self.apply(record.clone());
        self.put.push((record, before));
    }

    /// Adds a record to the next [`Groups::write`] without applying it, because the in-memory state already
    /// has the change.
    pub(crate) fn put_applied(&mut self, record: Record, before: Before) {
        self.put.push((record, before));
    }

    /// Logs an event after the next [`Groups::write`].
    pub(crate) fn log(&mut self, event: LogEvent) {
        self.events.push(event);
    }

    /// The newest write that the current state depends on. This is the upcoming write if records are applied
    /// but not yet emitted.
    pub(crate) fn newest_write(&self) -> WriteId {
        WriteId(self.written.0 + u64::from(!self.put.is_empty()))
    }

    /// Applies the records and emits them in one write, after those from [`Self::put`]. Responses pushed
    /// later wait for its commit.
    pub(crate) fn write(&mut self, records: Vec<Record>, out: &mut Vec<Output>) {
        for record in records {
            self.put(record);
        }
        if !self.put.is_empty() {
            let (records, undo) = std::mem::take(&mut self.put).into_iter().unzip();
            self.emit_write(Kind::Plain, records, undo, out);
        }
        out.extend(self.events.drain(..).map(Output::Log));
    }

    pub(crate) fn emit_write(
        &mut self,
        kind: Kind,
        records: Vec<Record>,
        undo: Vec<Before>,
        out: &mut Vec<Output>,
    ) {
        self.written.0 += 1;
        self.uncommitted.push(self.written, undo);
        out.push(Output::Write(Write { id: self.written, kind, records }));
    }

    /// Writes tombstones that need not be atomic, in writes small enough for the topic.
    pub(crate) fn write_in_chunks(&mut self, records: Vec<Record>, out: &mut Vec<Output>) {
        let mut batch = Vec::new();
        let mut size = 0;
        for record in records {
            // 400 bytes allow for the rest of the key: a topic name or member id, and a few integers.
            size += record.group().len() + 400;
            batch.push(record);
            if size > WRITE_SIZE_MAX {
                self.write(std::mem::take(&mut batch), out);
                size = 0;
            }
        }
        self.write(batch, out);
    }

    /// Creates a classic group, or converts a simple group or an empty consumer or streams group. Converting
    /// a simple group writes no record.
    pub(crate) fn make_classic(&mut self, world: &World<'_>, name: &str, out: &mut Vec<Output>) {
        let mut records = match self.held.get_mut(name) {
            Some(held) if held.group.is_none() => {
                held.group = Some(Group::Classic(classic::Group::default()));
                return;
            }
            Some(held) => held.tombstones(name),
            None => Vec::new(),
        };
        records.push(classic::new_group(name, world.now.wall));
        self.write(records, out);
    }

    /// Applies a record and returns the previous state of its key.
    fn apply(&mut self, record: Record) -> Before {
        if !self.held.contains_key(record.group()) {
            if record.is_tombstone() {
                return Before::Record(record);
            }
            let held = GroupEntry { needs_resume: !self.is_loaded, ..GroupEntry::default() };
            self.held.insert(Arc::from(record.group()), held);
        }
        let held = self.held.get_mut(record.group()).expect("the group was inserted above");
        let before = match record {
            Record::OffsetCommit(key, value) => return Before::Offset(held.offsets.apply(key, value)),
            Record::GroupMetadata(key, value) => classic::apply(&mut held.group, key, value),
            record if record.is_of_share_group() => {
                Before::Record(modern::apply::<share::Group>(&mut held.group, record))
            }
            record if record.is_of_streams_group() => {
                Before::Record(modern::apply::<streams::Group>(&mut held.group, record))
            }
            record => Before::Record(consumer::apply(&mut held.group, record)),
        };
        if held.group.is_none() {
            self.drop_vacant(before.group());
        }
        before
    }

    /// Drops a group's membership and keeps its offsets.
    pub(crate) fn end(&mut self, name: &str) {
        if let Some(held) = self.held.get_mut(name) {
            held.group = None;
            self.drop_vacant(name);
        }
    }

    /// Removes a group that has neither members nor offsets.
    fn drop_vacant(&mut self, name: &str) {
        if self.held.get(name).is_some_and(|held| held.group.is_none() && held.offsets.is_empty()) {
            let (name, held) = self.held.remove_entry(name).expect("it was found above");
            if let Some(at) = held.due {
                self.due.remove(&(at, name));
            }
        }
    }

    /// Starts a loaded group's timers, unless they have been started.
    pub(crate) fn wake(&mut self, world: &World<'_>, name: &str, out: &mut Vec<Output>) {
        let Some(held) = self.held.get_mut(name) else { return };
        if !std::mem::take(&mut held.needs_resume) {
            return;
        }
        match held.group {
            Some(Group::Classic(_)) => classic::loaded(self, world, name, None, out),
            Some(Group::Consumer(_)) => consumer::loaded(self, world, name),
            Some(Group::Share(_)) => share::resume(self, world, name),
            Some(Group::Streams(_)) => streams::membership::resume(self, world, name),
            None => {}
        }
    }

    /// Updates the group's entry in `due`. Call it after any change to the group.
    pub(crate) fn rearm(&mut self, name: &str) {
        let Some(held) = self.held.get_mut(name) else { return };
        let due = match &held.group {
            Some(Group::Classic(group)) => group.deadline(),
            Some(Group::Consumer(group)) => group.deadline(),
            Some(Group::Share(group)) => group.deadline(),
            Some(Group::Streams(group)) => group.deadline(),
            None => Mono::NEVER,
        };
        let due = (due != Mono::NEVER).then_some(due);
        let before = std::mem::replace(&mut held.due, due);
        if before == due {
            return;
        }
        let name = Arc::<str>::from(name);
        if let Some(at) = before {
            self.due.remove(&(at, name.clone()));
        }
        if let Some(at) = due {
            self.due.insert((at, name));
        }
    }
}

impl GroupEntry {
    /// Validates an operation on the group's offsets.
    pub(crate) fn check_offsets(&self, access: &Access<'_>) -> Result<(), ErrorCode> {
        match &self.group {
            Some(Group::Classic(group)) => group.check_offsets(access),
            Some(Group::Consumer(group)) => group.check_offsets(access),
            Some(Group::Share(group)) => group.check_offsets(access),
            Some(Group::Streams(group)) => group.check_offsets(access),
            None => classic::Group::default().check_offsets(access),
        }
    }

    /// Whether the group subscribes to the topic, which protects its offsets from deletion.
    pub(crate) fn subscribes_to(&self, topic: &str) -> bool {
        match &self.group {
            Some(Group::Classic(group)) => group.subscribes_to(topic),
            Some(Group::Consumer(group)) => group.subscribes_to(topic),
            Some(Group::Streams(group)) => group.subscribes_to(topic),
            Some(Group::Share(_)) | None => false,
        }
    }

    /// When the retention period of a group's offsets starts.
    pub(crate) fn retention(&self) -> Retention {
        match &self.group {
            Some(Group::Classic(group)) => group.retention(),
            Some(Group::Consumer(_) | Group::Share(_) | Group::Streams(_)) | None => Retention::SinceCommit,
        }
    }

    /// Whether the group has neither members nor pending members.
    pub(crate) fn is_idle(&self) -> bool {
        match &self.group {
            Some(Group::Classic(group)) => group.is_idle(),
            Some(Group::Consumer(group)) => group.is_empty(),
            Some(Group::Share(group)) => group.is_empty(),
            Some(Group::Streams(group)) => group.is_empty(),
            None => true,
        }
    }

    /// The tombstones for all of the group's records except its offsets.
    pub(crate) fn tombstones(&self, name: &str) -> Vec<Record> {
        match &self.group {
            Some(Group::Consumer(group)) => group.tombstones(name),
            Some(Group::Share(group)) => group.tombstones(name),
            Some(Group::Streams(group)) => group.tombstones(name),
            Some(Group::Classic(_)) | None => {
                vec![Record::GroupMetadata(GroupMetadataKey { group: name.to_owned().into() }, None)]
            }
        }
    }

    /// The group's type and state, as ListGroups names them.
    pub(crate) fn state(&self) -> (&'static str, &'static str) {
        match &self.group {
            Some(Group::Classic(group)) => (CLASSIC, group.state_name()),
            Some(Group::Consumer(group)) => (CONSUMER, group.state()),
            Some(Group::Share(group)) => (SHARE, group.state()),
            Some(Group::Streams(group)) => (STREAMS, group.state()),
            None => (CLASSIC, "Empty"),
        }
    }
}
