//! All groups of one partition of `__consumer_offsets`, with what they have committed.
//!
//! State that has to outlive this process is changed by records alone, at the moment they come out: `apply` gives back the record that
//! held before, so that what was never committed can be taken back. What is not in records (who waits for a rebalance, when a
//! member was last heard of) begins anew with every load, as with Kafka.
//!
//! Here is what all kinds of groups share: who a request is for, writes and their undoing, timers. `classic/`, `consumer/`,
//! `share/` and `streams/` know the members, `offsets.rs` what is committed, `maintenance.rs` what is done for all, `uncommitted.rs` the state before
//! each write that is in flight.
//!
//! Invariants:
//! - loading the log's records again gives what the records have made of a coordinator that ran;
//! - a request is answered once;
//! - a group is held from its first record to its tombstone, even if all it ever committed is gone; `due` has each group at most once, at
//!   its deadline.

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

/// Up to how many bytes of keys are one write where records need not stand or fall together. Small, as a topic may take no more; the host
/// makes larger batches of them.
const WRITE_SIZE_MAX: usize = 10_000;

/// What a coordinator looks at and does not own.
pub struct World<'a> {
    pub now: Now,
    /// The time by which offsets expire: `now.wall`, or earlier during a retention hold.
    pub retention_time: protocol::Timestamp,
    pub topics: &'a dyn Topics,
    pub settings: &'a Settings,
    /// What is set for a group of that name.
    pub group_settings: &'a dyn Fn(&str) -> GroupSettings,
}

/// Members of a group, by the protocol that the group speaks.
#[derive(Debug)]
pub enum Group {
    Classic(classic::Group),
    Consumer(consumer::Group),
    Share(Box<share::Group>),
    Streams(Box<streams::Group>),
}

/// What is held under a group's name.
#[derive(Default, Debug)]
pub struct GroupEntry {
    /// None where somebody only commits offsets under that name (a *simple* group, which Kafka shows as a classic one).
    pub group: Option<Group>,
    pub offsets: Offsets,
    /// It has come out of the log, and its members are not waited for yet.
    pub(crate) needs_resume: bool,
    /// Where it stands in `Groups::due`.
    pub(crate) due: Option<Mono>,
}

/// What held before a record, or before a transaction has ended.
pub(crate) enum Before {
    Offset(offsets::Before),
    /// Nothing was held under this name.
    Absent(Arc<str>),
    /// A classic group wrote its record; for a static member's replacement, if it was only that.
    ClassicWrite(Arc<str>, Option<Box<classic::Replaced>>),
    /// The classic group that a tombstone has removed. Its record would not bring back the members' other protocols, nor a rebalance.
    Classic(Arc<str>, Box<classic::Group>),
    /// Of anything else, the record that held.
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

/// What a rollback has done to one group.
#[derive(Default)]
struct Rollback {
    /// Its members were restored, so their timers may be missing or stale.
    has_new_members: bool,
    /// Its conversion to a classic group was rolled back.
    was_classic: bool,
    /// It is a classic group that is ahead of its record.
    has_lost_assignment: bool,
}

/// Group epochs that were started for a member that joined or changed, or for changed topics or configs. As in Kafka, the removal of
/// a member does not count.
#[derive(Clone, Copy, Default, Debug)]
pub struct RebalanceCounts {
    pub consumer: u64,
    pub share: u64,
    pub streams: u64,
}

/// See the module's comment.
pub struct Groups {
    pub(crate) rng: Rng,
    /// In the order of names, so that upkeep can go on where it stopped.
    pub(crate) held: BTreeMap<Arc<str>, GroupEntry>,
    pub(crate) share_operations: share::state::Operations,
    pub(crate) maintenance: Maintenance,
    /// Of the topics that groups subscribe to.
    pub(crate) topic_hashes: consumer::Hashes,
    /// The groups that open transactions have written offsets for.
    pub(crate) transactions: BTreeMap<ProducerId, BTreeSet<Arc<str>>>,
    due: BTreeSet<(Mono, Arc<str>)>,
    pub(crate) is_loaded: bool,
    /// The newest write that came out.
    written: WriteId,
    pub(crate) uncommitted: Uncommitted,
    /// Heartbeats that wait for the assignor.
    pub(crate) deferred: consumer::Deferred,
    /// What holds already and goes out with the next write, each with what held before.
    put: Vec<(Record, Before)>,
    /// Log events that go out after the next write.
    events: Vec<LogEvent>,
    /// Since the host last collected them.
    pub(crate) rebalances: RebalanceCounts,
}

impl Groups {
    /// A coordinator that has read nothing yet. `rng` makes member ids.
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

    /// Takes in a record of the log, while it is loaded. Nothing comes out.
    pub fn replay(&mut self, record: Record) {
        assert!(!self.is_loaded, "records are replayed before the coordinator runs");
        if let Record::GroupMetadata(key, Some(_)) = &record {
            // The newer record says all about the group. One that runs knows better than its record, but this one does not run.
            if let Some(held) = self.held.get_mut(&*key.group) {
                held.group = None;
            }
        }
        self.apply(record);
    }

    /// The same, of a record that a transaction has written: it holds when that is committed. Kafka has only offsets written so.
    pub fn replay_in_transaction(&mut self, producer: ProducerId, record: Record) {
        let Record::OffsetCommit(key, Some(value)) = record else { return self.replay(record) };
        self.apply_in_transaction(producer, key, value);
    }

    /// Everything is read: members are waited for from now on.
    pub fn loaded(&mut self, world: &World<'_>, out: &mut Vec<Output>) {
        self.is_loaded = true;
        self.start_maintenance(world, out);
    }

    /// Somebody asks.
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
                _ => unreachable!("the host asks transactions of that"),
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
        // An empty streams group gives way to the first classic member.
        let rejects_classic = match self.group(&name) {
            Some(Group::Share(_)) => true,
            Some(Group::Streams(group)) => !matches!(request, Request::Join(_)) || !group.is_empty(),
            _ => false,
        };
        if rejects_classic && let Some(rejection) = checks::not_classic(client, &request) {
            out.push(Output::Response(request_id, rejection));
            return;
        }
        let (was_held, first_write) = (self.held.contains_key(&*name), WriteId(self.written.0 + 1));
        let reads_committed = request.reads_committed();
        // Waking may write, and a read is not to be rejected with that write.
        if !reads_committed {
            self.wake(world, &name, out);
        }
        // An empty group of KIP-848 gives way to the first classic member.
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

    /// Everything up to this write is committed.
    pub fn committed(&mut self, upto: WriteId) {
        self.uncommitted.commit(upto);
    }

    /// This write and all behind it are not in the log and never will be. The host refuses those who wait for them.
    ///
    /// Gives back the requests that waited for the assignor or the share coordinator and depend on these writes: the host rejects them too.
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
            // A classic group that is here now came after this write, and is about to be replaced.
            if let Some(Group::Classic(group)) = self.group_mut(before.group()) {
                group.reject_waiting(ErrorCode::CoordinatorNotAvailable, out);
                (rollback.was_classic, rollback.has_lost_assignment) = (true, false);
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

    /// Topics are gone: what was committed of them goes too.
    pub fn on_topics_deleted(&mut self, world: &World<'_>, topics: &[Topic], out: &mut Vec<Output>) {
        self.forget_topics(world, topics, out);
    }

    /// Something that it wanted to be computed is.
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

    /// Carries out what is due in one group, so that no other's answers come behind a write that may be refused; where no group has
    /// anything, a slice of upkeep. Returns whether it was a group's; [`Groups::deadline`] says whether there is more.
    pub fn tick(&mut self, world: &World<'_>, out: &mut Vec<Output>) -> bool {
        let due = self.due.first().filter(|(at, _)| *at <= world.now.mono);
        let Some((_, name)) = due.cloned() else {
            if self.maintenance.deadline() <= world.now.mono {
                self.run_maintenance(world, out);
            }
            return false;
        };
        match self.group_mut(&name) {
            Some(Group::Classic(_)) => classic::tick(self, world, &name, out),
            Some(Group::Consumer(_)) => consumer::tick(self, world, &name, out),
            Some(Group::Share(_)) => share::tick(self, world, &name, out),
            Some(Group::Streams(_)) => streams::membership::tick(self, world, &name, out),
            None => {}
        }
        self.rearm(&name);
        true
    }

    /// Adds the rebalances since the previous call to the host's totals.
    pub fn collect_rebalances(&mut self, totals: &mut RebalanceCounts) {
        let RebalanceCounts { consumer, share, streams } = std::mem::take(&mut self.rebalances);
        totals.consumer += consumer;
        totals.share += share;
        totals.streams += streams;
    }

    /// When something is due next. A time that has passed means: as soon as others have had their turn.
    #[must_use]
    pub fn deadline(&self) -> Mono {
        self.due.first().map_or(Mono::NEVER, |(at, _)| *at).min(self.maintenance.deadline())
    }
}

/// For the types of groups, `offsets.rs` and `maintenance.rs`.
impl Groups {
    /// The members under that name.
    pub(crate) fn group(&self, name: &str) -> Option<&Group> {
        self.held.get(name)?.group.as_ref()
    }

    /// The same, to change what is in no record.
    pub(crate) fn group_mut(&mut self, name: &str) -> Option<&mut Group> {
        self.held.get_mut(name)?.group.as_mut()
    }

    /// Lets a record hold from now on. It goes out with the next [`Groups::write`].
    pub(crate) fn put(&mut self, record: Record) {
        let before = self.apply(record.clone());
        self.put.push((record, before));
    }

    /// Adds the record of a change that is made already to the next [`Groups::write`].
    pub(crate) fn put_applied(&mut self, record: Record, before: Before) {
        self.put.push((record, before));
    }

    /// Logs an event after the next [`Groups::write`].
    pub(crate) fn log(&mut self, event: LogEvent) {
        self.events.push(event);
    }

    /// The newest write that the present state depends on, including records that were only put.
    pub(crate) fn newest_write(&self) -> WriteId {
        WriteId(self.written.0 + u64::from(!self.put.is_empty()))
    }

    /// Lets records hold from now on, and has them written as one batch, behind those that were put. Answers pushed behind it leave when it
    /// is committed.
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

    /// Writes tombstones that need not stand or fall together, in batches that the topic takes.
    pub(crate) fn write_in_chunks(&mut self, records: Vec<Record>, out: &mut Vec<Output>) {
        let (mut batch, mut size) = (Vec::new(), 0);
        for record in records {
            // The rest of a key is a topic's or a member's name and a few numbers.
            size += record.group().len() + 400;
            batch.push(record);
            if size > WRITE_SIZE_MAX {
                self.write(std::mem::take(&mut batch), out);
                size = 0;
            }
        }
        self.write(batch, out);
    }

    /// Makes a classic group of that name: of a simple one, of an empty consumer or streams group, or of nothing. Only a new one is written.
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

    /// Lets a record hold. Gives back what held before, under the same key.
    fn apply(&mut self, record: Record) -> Before {
        if !self.held.contains_key(record.group()) {
            if record.is_tombstone() {
                return Before::Record(record);
            }
            let held = GroupEntry { needs_resume: !self.is_loaded, ..GroupEntry::default() };
            self.held.insert(Arc::from(record.group()), held);
        }
        let held = self.held.get_mut(record.group()).expect("it was put there if it was missing");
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

    /// The members under that name are no more.
    pub(crate) fn end(&mut self, name: &str) {
        if let Some(held) = self.held.get_mut(name) {
            held.group = None;
            self.drop_vacant(name);
        }
    }

    /// Holds a group no longer that has neither members nor offsets.
    fn drop_vacant(&mut self, name: &str) {
        if self.held.get(name).is_some_and(|held| held.group.is_none() && held.offsets.is_empty()) {
            let (name, held) = self.held.remove_entry(name).expect("it was found above");
            if let Some(at) = held.due {
                self.due.remove(&(at, name));
            }
        }
    }

    /// Waits for the members of a group from now on, if it has come out of the log and nobody has done so.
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

    /// Notes when the group is due next. To be called when anything about it may have changed.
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
    /// Whether somebody may do that with the offsets.
    pub(crate) fn check_offsets(&self, access: &Access<'_>) -> Result<(), ErrorCode> {
        match &self.group {
            Some(Group::Classic(group)) => group.check_offsets(access),
            Some(Group::Consumer(group)) => group.check_offsets(access),
            Some(Group::Share(group)) => group.check_offsets(access),
            Some(Group::Streams(group)) => group.check_offsets(access),
            None => classic::Group::default().check_offsets(access),
        }
    }

    /// Whether members want that topic, so that what is committed of it has to stay.
    pub(crate) fn subscribes_to(&self, topic: &str) -> bool {
        match &self.group {
            Some(Group::Classic(group)) => group.subscribes_to(topic),
            Some(Group::Consumer(group)) => group.subscribes_to(topic),
            Some(Group::Streams(group)) => group.subscribes_to(topic),
            Some(Group::Share(_)) | None => false,
        }
    }

    /// From when on its offsets grow old.
    pub(crate) fn retention(&self) -> Retention {
        match &self.group {
            Some(Group::Classic(group)) => group.retention(),
            Some(Group::Consumer(_) | Group::Share(_) | Group::Streams(_)) | None => Retention::SinceCommit,
        }
    }

    /// Whether nobody is in it, nor about to be.
    pub(crate) fn is_idle(&self) -> bool {
        match &self.group {
            Some(Group::Classic(group)) => group.is_idle(),
            Some(Group::Consumer(group)) => group.is_empty(),
            Some(Group::Share(group)) => group.is_empty(),
            Some(Group::Streams(group)) => group.is_empty(),
            None => true,
        }
    }

    /// The records that take away everything about it but its offsets.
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

    /// Its kind and its state, as ListGroups names them.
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
