//! The partitions that this shard owns, and the handling of requests to them.
//!
//! A request comes from this shard or, through the mesh, from another. Its response returns the same way,
//! immediately or when a write, a sync or a search has completed. Every decision about a partition is made
//! here. This module knows neither connections nor the client behind a `Requester`.
//!
//! `lifecycle` opens, closes and deletes logs; `replication` has the leader's and the follower's side;
//! `maintenance` the background work; `repair` refills holes; `remote` reads from remote storage. The files
//! beside this one serve requests: `partition` and `writes` append, `reads` and `search` read, and
//! `transactions` holds what waits for a coordinator.

mod assignment;
mod check;
pub mod config;
mod events;
pub mod lifecycle;
pub mod maintenance;
mod page_cache;
pub mod partition;
pub mod reads;
pub mod records;
mod rejections;
pub mod remote;
mod repair;
pub mod replication;
mod report;
pub mod search;
mod serial_jobs;
mod shard_watches;
pub mod sizes;
mod tail;
pub mod transactions;
mod verifications;
mod writes;

use std::path::PathBuf;
use std::sync::Arc;

use bytes::Bytes;
use protocol::{ErrorCode, Map, Mono, Now, Offset, Rng};
use storage::jobs::{hole_marks, perform};
use storage::log::Hole;
use storage::lookup::{Outcome, ReadRequest};
use storage::names::DirName;
use storage::remote::RemoteLog;
use storage::work::{SyncPlan, Work};
use storage::{Disk, Rollback, SegmentId};

use crate::node::{Identity, Node};
use crate::partitions::remote::RemoteReads;
use crate::txn_verification::{TxnVerifier, VerificationTimeout};

use crate::messages::effect::{Effect, Effects};
use crate::messages::ids::{ConnId, CoreId, Issuer, PartitionKey, Requester, RequesterKind, Token};
use crate::messages::io::{IoFailure, IoResult, Shortage, io_result};
pub use crate::messages::job::OpenedLog;
use crate::messages::job::{FoundRecord, JobQueue, JobResult};
use crate::messages::log::Level;
use crate::messages::mesh::Mesh;
use crate::messages::partition::{FetchResult, PartitionRequest, ShardResponse};
use crate::messages::timer::Timer;
use config::log_config;
use lifecycle::state::{Entry, ReplicaState};
use lifecycle::{Lifecycle, Stage};
use maintenance::Schedule;
use maintenance::cleaner::{Cleaner, Replacing};
use maintenance::idle::Idle;
use maintenance::moves::Moves;
use maintenance::retention::Retention;
use page_cache::PageCache;
use partition::{Partition, Responses};
use replication::Replication;
use search::{BlockedRequest, Search, SearchInput, Step};
use serial_jobs::SerialJobs;

pub struct Partitions {
    /// Completed responses. The shard drains them after every event.
    pub responses: Responses,
    /// Watches that have fired, drained after every event.
    pub fired: Vec<reads::Fired>,
    /// Requests to transaction coordinators, sent at the end of the pass. Responses go to
    /// [`Partitions::on_verification_response`].
    pub verifications: verifications::Verifications,
    /// New leaders with transactions in doubt, drained at the end of the pass.
    pub in_doubt: Vec<PartitionKey>,
    /// The remote segments of this shard's tiered partitions, whether their logs are open or not. Only
    /// `tiered/` changes them.
    pub remote_logs: Map<PartitionKey, RemoteLog>,
    /// Tiered partitions of deleted topics, until the controller confirms that they cannot be undeleted.
    pub restorable: protocol::Set<PartitionKey>,
    remote_reads: remote::RemoteReads,
    /// Batches that wait for transaction verification.
    verifier: TxnVerifier<transactions::Batch>,
    rejections: rejections::Rejections,
    core: CoreId,
    identity: Arc<Identity>,
    entries: Map<PartitionKey, Entry>,
    operations: Map<Token, (PartitionKey, Operation)>,
    /// The subscribers of each partition, whether or not this broker has a replica.
    subscribers: Map<PartitionKey, Vec<Requester>>,
    /// Partitions with something to write at the end of the pass.
    dirty: Vec<PartitionKey>,
    page_cache: PageCache,
    tail: tail::Tail,
    /// The jobs that search a batch for a record.
    finds: SerialJobs,
    spare: Vec<Vec<Bytes>>,
    /// File work that failed for lack of space or descriptors. It is retried at `retry_at`.
    retries: Vec<(PartitionKey, Retry)>,
    retry_at: Option<Mono>,
    lifecycle: Lifecycle,
    pub replication: Replication,
    schedule: Schedule,
    retention: Retention,
    idle: Idle,
    cleaner: Cleaner,
    scrubber: maintenance::scrubber::Scrubber,
    moves: Moves,
    rng: Rng,
}

/// File work that waits for a retry.
enum Retry {
    Work(Box<Work>),
    Sync(Box<SyncPlan>),
    Rollback(Box<Rollback>),
    Replace(Box<Replacing>),
    FileCheck,
}

/// An operation in flight on a partition.
enum Operation {
    Append,
    Sync(Box<SyncPlan>),
    Search(Requester, Box<Search>),
    /// Measures the corruption in this segment that blocks a request.
    CorruptionScan(Requester, BlockedRequest, SegmentId),
    /// Compacts the log, or removes the files of an aborted compaction.
    Clean,
    Scrub,
    /// Looks for segment files that were removed from outside.
    FileCheck,
    /// A job of a repair, or the checkpoint that it waits for.
    Repair,
    /// A compacted copy takes the place of some segments.
    Replace(Box<Replacing>),
    /// File work that the log has requested.
    Work(Box<Work>),
    Rollback(Box<Rollback>),
    /// Opens the log in this log dir.
    Open(u16),
    /// Closes the log. `is_whole` is false if file work was abandoned.
    Close {
        is_whole: bool,
    },
    /// Removes the partition from the checkpoint files.
    RemoveCheckpoint,
    /// Adds the partition to the checkpoint files of the log dir that it moves to.
    CheckpointMove,
    /// Checkpoints at least this log start offset before retention deletes the segments below it.
    CheckpointStart(Offset),
    /// Works on the future replica.
    Move,
    /// Truncates the log, or writes the checkpoint files afterwards.
    Truncate,
    /// Renames the directory to this path for delayed removal.
    Rename(PathBuf),
}

impl Partitions {
    #[must_use]
    pub fn new(core: CoreId, identity: &Arc<Identity>, rng: Rng) -> Self {
        Self {
            responses: Vec::new(),
            fired: Vec::new(),
            verifications: verifications::Verifications::default(),
            in_doubt: Vec::new(),
            remote_logs: Map::default(),
            restorable: protocol::Set::default(),
            remote_reads: remote::RemoteReads::default(),
            verifier: TxnVerifier::new(VerificationTimeout::of(identity)),
            rejections: rejections::Rejections::default(),
            core,
            identity: Arc::clone(identity),
            entries: Map::default(),
            operations: Map::default(),
            subscribers: Map::default(),
            dirty: Vec::new(),
            page_cache: PageCache::new(identity.memory_bytes, Arc::clone(&identity.shared.page_cache_steps)),
            tail: tail::Tail::new(identity.tail_size_max / u64::from(identity.shards.max(1))),
            finds: SerialJobs::of(JobQueue::Compute),
            spare: Vec::new(),
            retries: Vec::new(),
            retry_at: None,
            lifecycle: Lifecycle::default(),
            replication: Replication::new(identity),
            schedule: Schedule::new(identity),
            retention: Retention::default(),
            idle: Idle::default(),
            cleaner: Cleaner::default(),
            scrubber: Default::default(),
            moves: Moves::default(),
            rng,
        }
    }

    /// A partition whose log is open.
    fn get(&mut self, key: PartitionKey) -> Option<&mut Partition> {
        self.entries.get_mut(&key).and_then(Entry::open)
    }

    /// Registers an operation. Its completion carries the returned token.
    fn begin(&mut self, node: &mut Node, key: PartitionKey, operation: Operation) -> Token {
        if let Some(entry) = self.entries.get_mut(&key) {
            entry.in_flight += 1;
        }
        let token = node.token(Issuer::Partition);
        self.operations.insert(token, (key, operation));
        token
    }

    fn end(&mut self, token: Token) -> Option<(PartitionKey, Operation)> {
        let (key, operation) = self.operations.remove(&token)?;
        let entry = self.entries.get_mut(&key).expect("an entry stays until its operations have ended");
        entry.in_flight -= 1;
        Some((key, operation))
    }

    /// Ends the work that the fields of `Partitions` keep for a replica which is being removed.
    fn end_background_work(&mut self, node: &mut Node, key: PartitionKey, effects: &mut Effects) {
        self.replication.dirty.push(key);
        self.fail_unverified(key, ErrorCode::NotLeaderOrFollower);
        Cleaner::forget_cleaning(self, node, Some(key), effects);
        Moves::forget_move(self, node, key, effects);
        self.scrubber.forget(key);
        self.recheck_holes(node, key);
        self.replication.unwritable.forget(key);
    }

    /// Handles a request to one partition. Returns `None` if the response comes later, in `responses`.
    #[inline(always)]
    pub fn handle_request(
        &mut self,
        now: Now,
        node: &mut Node,
        requester: Requester,
        key: PartitionKey,
        request: PartitionRequest,
        effects: &mut Effects,
    ) -> Option<ShardResponse> {
        match request {
            PartitionRequest::Produce { .. } => self.produce(now, node, requester, key, request, effects),
            PartitionRequest::Fetch(params) => self.fetch(now, node, requester, key, params, effects),
            PartitionRequest::Subscribe => Some(self.subscribe(requester, key)),
            _ => self.handle_other(now, node, requester, key, request, effects),
        }
    }

    fn handle_other(
        &mut self,
        now: Now,
        node: &mut Node,
        requester: Requester,
        key: PartitionKey,
        request: PartitionRequest,
        effects: &mut Effects,
    ) -> Option<ShardResponse> {
        let Some(partition) = serving(&mut self.entries, &self.lifecycle, &self.page_cache, key) else {
            return self.wait_or_reject(now, node, requester, key, request);
        };
        match request {
            PartitionRequest::Append { records, epoch, origin } => {
                self.page_cache.pass(records.len() as u64);
                let planned = partition.append(now, records, epoch, origin, &mut self.spare);
                if planned.is_ok() && !std::mem::replace(&mut partition.dirty, true) {
                    self.dirty.push(key);
                }
                Some(ShardResponse::Append(planned))
            }
            PartitionRequest::WriteMarker { marker } => self.mark(now, node, key, requester, &marker),
            PartitionRequest::Produce { .. } | PartitionRequest::Fetch(_) | PartitionRequest::Subscribe => {
                None
            }
            PartitionRequest::Rejected { error, details } => {
                Some(match partition.check_leader(protocol::LeaderEpoch::NONE) {
                    Ok(_) => partition.produce_error_response(error, details),
                    Err(code) => partition::error_response(code, None),
                })
            }
            PartitionRequest::FetchAfterCorruption { params: request, segment, position } => {
                let stopped = BlockedRequest::fetch(request);
                let step = match partition.log.scan_corruption(segment, position, request.offset) {
                    Some(scan) => Step::CorruptionScan(stopped, scan),
                    None => stopped.retry(partition),
                };
                self.continue_search(node, key, requester, step, effects)
            }
            PartitionRequest::FetchRemote(params) => {
                RemoteReads::fetch_remote(self, now, node, requester, key, params, effects)
            }
            PartitionRequest::ListOffset(query) => {
                RemoteReads::list_offset(self, now, node, requester, key, query, effects)
            }
            PartitionRequest::DeleteRecords { .. } if partition.log.is_held() => {
                self.moves.delete_later(key, requester, request);
                None
            }
            PartitionRequest::DeleteRecords { before, deadline } => {
                let response = self.delete_records(now, node, requester, key, before, deadline);
                self.work(node, key, effects);
                response
            }
            PartitionRequest::AlterLogDir { to } => {
                Moves::move_log(self, now, node, requester, key, to, effects)
            }
            PartitionRequest::OffsetForLeaderEpoch { current, epoch, .. } => {
                Some(partition.epoch_end(current, epoch))
            }
            PartitionRequest::DescribeProducers => {
                Some(ShardResponse::DescribeProducers(Ok(partition.producers())))
            }
        }
    }

    /// Starts the next step of a search, or returns the response if the search is done.
    fn continue_search(
        &mut self,
        node: &mut Node,
        key: PartitionKey,
        requester: Requester,
        step: Step,
        effects: &mut Effects,
    ) -> Option<ShardResponse> {
        match step {
            Step::Done(response) => return Some(response),
            Step::Read(search, ReadRequest { file, position, len }) => {
                let token = self.begin(node, key, Operation::Search(requester, search));
                effects.push(Effect::Read { token, file, position, len, is_bulk: false });
            }
            Step::Find(search, find) => {
                let token = self.begin(node, key, Operation::Search(requester, search));
                let job = move |disk: &dyn Disk| JobResult::RecordSearched(token, io_result(find.run(disk)));
                self.finds.add_to(self.dir_of_log(key), token, job, effects);
            }
            Step::CorruptionScan(stopped, scan) => {
                let token =
                    self.begin(node, key, Operation::CorruptionScan(requester, stopped, scan.segment));
                let dir = self.get(key).map(|it| it.log.dir().to_owned());
                effects.dir_job(JobQueue::File, self.dir_of_log(key), move |disk| {
                    let found = perform::scan_corruption(disk, &scan);
                    let marked = match (&found, &dir) {
                        (Ok(Some(hole)), Some(dir)) => hole_marks::add(disk, dir, hole),
                        _ => Ok(()),
                    };
                    JobResult::HoleMeasured(token, io_result(marked.and(found)))
                });
            }
        }
        None
    }

    /// Records the hole that a corruption scan has found, and retries the blocked request.
    pub fn on_hole_measured(
        &mut self,
        now: Now,
        node: &mut Node,
        token: Token,
        measured: IoResult<Option<Hole>>,
        effects: &mut Effects,
    ) {
        let Some((key, Operation::CorruptionScan(requester, stopped, file))) = self.end(token) else {
            return;
        };
        let Some(partition) = self.entries.get_mut(&key).and_then(Entry::open) else {
            self.responses.push((requester, stopped.fail(self.missing_error(node, key))));
            return self.step(node, key, effects);
        };
        match measured {
            Ok(hole) => {
                if let Some(hole) =
                    hole.filter(|it| partition.log.has_file(file) && partition.log.mark_hole(*it))
                {
                    let what = "found corrupt batches; fetches of these offsets fail";
                    effects.log(Level::Error, what, hole_fields(partition, &hole));
                }
                if hole.is_some() {
                    partition.cleaner.on_holes_changed();
                }
                self.check_holes(now, node, key, effects);
                let step = match self.get(key) {
                    Some(partition) => stopped.retry(partition),
                    // A shutdown has waited for this scan.
                    None => Step::Done(stopped.fail(ErrorCode::NotLeaderOrFollower)),
                };
                if let Some(response) = self.continue_search(node, key, requester, step, effects) {
                    self.responses.push((requester, response));
                }
            }
            Err(IoFailure::NotFound) => {
                // If the log has deleted the segment meanwhile, the retry sees the new log start offset.
                let is_missing = partition.log.has_file(file);
                let step = stopped.retry(partition);
                if is_missing {
                    self.maybe_check_files(node, key, None, effects);
                }
                if let Some(response) = self.continue_search(node, key, requester, step, effects) {
                    self.responses.push((requester, response));
                }
            }
            Err(failure) => {
                self.responses.push((requester, stopped.fail(ErrorCode::KafkaStorageError)));
                self.on_log_failure(node, key, failure, effects);
            }
        }
        self.step(node, key, effects);
    }

    /// The first offset from `offset` on that is neither deleted nor given up, and whether it is in a hole
    /// that another replica may fill. `None` if the log is not open.
    pub fn readable_from(&mut self, key: PartitionKey, offset: Offset) -> Option<(Offset, bool)> {
        let log = &self.get(key)?.log;
        let next = log.pass_lost(offset.max(log.log_start()));
        Some((next, log.hole_at(next).is_some()))
    }

    /// An open partition that this broker leads, and its leader epoch.
    pub fn leader(
        &mut self,
        node: &Node,
        key: PartitionKey,
    ) -> Result<(&Partition, protocol::LeaderEpoch), ErrorCode> {
        if self.get(key).is_none() {
            return Err(self.missing_error(node, key));
        }
        let partition = &*self.get(key).expect("it is open");
        Ok((partition, partition.check_leader(protocol::LeaderEpoch::NONE)?))
    }

    /// Caches a batch position that a reader on any shard has found, since its next fetch starts there.
    pub fn learn(&mut self, key: PartitionKey, outcome: &Outcome) {
        if let Some(partition) = self.get(key) {
            partition.log.learn(outcome);
        }
    }

    /// A cold read has found the batches in this range of a segment valid.
    pub fn mark_checked(
        &mut self,
        key: PartitionKey,
        segment: storage::SegmentId,
        range: std::ops::Range<u32>,
    ) {
        if let Some(partition) = self.get(key) {
            partition.log.mark_checked(segment, range);
        }
    }

    /// A cold read has found a corrupt batch in a segment.
    pub fn mark_unchecked(&mut self, key: PartitionKey, segment: storage::SegmentId) {
        if let Some(partition) = self.get(key) {
            partition.log.mark_unchecked(segment);
        }
    }

    /// Handles a completed read of a search.
    pub fn on_read(&mut self, node: &mut Node, token: Token, result: IoResult<Bytes>, effects: &mut Effects) {
        // The search goes on without an index that it cannot open. For a segment it ends in a corruption
        // scan, which finds the cause.
        let result = result.or_else(|failure| match failure == IoFailure::NotFound || failure.is_denied() {
            true => Ok(Bytes::new()),
            false => Err(failure),
        });
        self.on_search_input(node, token, result.map(SearchInput::Bytes), effects);
    }

    pub fn on_record_searched(
        &mut self,
        node: &mut Node,
        token: Token,
        result: IoResult<FoundRecord>,
        effects: &mut Effects,
    ) {
        self.finds.on_completed(token, effects);
        let input = match result {
            Err(IoFailure::NotFound) => Ok(SearchInput::Gone),
            result => result.map(SearchInput::Record),
        };
        self.on_search_input(node, token, input, effects);
    }

    /// The shard and the connection of the client whose search has this operation in flight.
    pub fn searcher(&self, token: Token) -> Option<(CoreId, ConnId)> {
        let (_, Operation::Search(requester, _)) = self.operations.get(&token)? else { return None };
        let RequesterKind::Client { conn, .. } = requester.kind else { return None };
        Some((requester.core, conn))
    }

    fn on_search_input(
        &mut self,
        node: &mut Node,
        token: Token,
        result: IoResult<SearchInput>,
        effects: &mut Effects,
    ) {
        let Some((key, Operation::Search(requester, search))) = self.end(token) else { return };
        let Some(partition) = self.entries.get_mut(&key).and_then(Entry::open) else {
            self.responses.push((requester, search.fail(self.missing_error(node, key))));
            return self.step(node, key, effects);
        };
        match result {
            Ok(input) => {
                let requested = search.fetch_params();
                let mut step = search.step(partition, &input);
                if let (Some(request), Step::Done(ShardResponse::Fetch(result))) = (requested, &mut step) {
                    partition.maybe_watch(&request, requester, result, &mut self.fired);
                }
                if let Some(response) = self.continue_search(node, key, requester, step, effects) {
                    self.responses.push((requester, response));
                }
            }
            Err(failure) => {
                self.responses.push((requester, search.fail(ErrorCode::KafkaStorageError)));
                self.on_log_failure(node, key, failure, effects);
            }
        }
        self.step(node, key, effects);
    }

    /// Work on a partition's files ended.
    pub fn on_file_work(
        &mut self,
        now: Now,
        node: &mut Node,
        token: Token,
        result: IoResult<()>,
        effects: &mut Effects,
    ) {
        Retention::on_removed(self, now, node, token, result, effects);
        let Some((key, operation)) = self.end(token) else { return };
        match operation {
            Operation::Sync(plan) => self.complete_sync(now, node, key, plan, result, effects),
            Operation::Rollback(back) => self.on_rollback_completed(now, node, key, back, result, effects),
            Operation::Work(work) => self.on_work(now, node, key, *work, result, effects),
            Operation::Replace(replacing) => {
                Cleaner::on_replaced(self, now, node, key, replacing, result, effects);
            }
            Operation::Clean => self.cleaner.end(node, key),
            Operation::Close { .. }
            | Operation::Rename(_)
            | Operation::RemoveCheckpoint
            | Operation::CheckpointMove
            | Operation::CheckpointStart(_)
            | Operation::Move
            | Operation::Scrub
            | Operation::FileCheck
            | Operation::Repair
            | Operation::Truncate
            | Operation::Append
            | Operation::Search(..)
            | Operation::CorruptionScan(..)
            | Operation::Open(_) => {}
        }
        self.step(node, key, effects);
    }

    /// An operation on the files of an open log failed.
    fn on_log_failure(
        &mut self,
        node: &mut Node,
        key: PartitionKey,
        failure: IoFailure,
        effects: &mut Effects,
    ) {
        match (failure, self.dir_of_log(key)) {
            (IoFailure::NotFound, _) => self.maybe_check_files(node, key, None, effects),
            _ if failure.is_denied() => self.take_offline(node, key, failure, effects),
            (_, Some(dir)) => self.on_io_failure(node, dir, failure, effects),
            (_, None) => {}
        }
    }

    /// An operation on files of a log dir failed.
    fn on_io_failure(&mut self, node: &mut Node, dir: u16, failure: IoFailure, effects: &mut Effects) {
        node.metrics.faults.resource_shortages += u64::from(matches!(failure, IoFailure::Full(_)));
        match failure {
            IoFailure::Full(lack) if node.dirs.record_space(dir, false) => {
                let what = match lack {
                    Shortage::Space => "log dir is full; rejecting produce requests until space is free",
                    Shortage::Descriptors => "out of file descriptors; rejecting requests that need one",
                    Shortage::Memory => "out of kernel memory; rejecting requests that need it",
                };
                effects.log(Level::Warn, what, vec![self.dir_field(dir), failure.field()]);
            }
            IoFailure::Full(_) | IoFailure::NotFound | IoFailure::Short => {}
            IoFailure::Broken(errno) if !node.dirs.is_failed(dir) => {
                let fields = vec![self.dir_field(dir), ("errno", errno.to_string()), failure.field()];
                effects.log(Level::Error, "log dir failed; it is offline until restart", fields);
                self.fail_dir(node, dir);
            }
            IoFailure::Broken(_) => {}
        }
    }

    /// Records that a write to a log dir has succeeded.
    fn record_space(&self, node: &mut Node, dir: u16, effects: &mut Effects) {
        if node.dirs.record_space(dir, true) {
            effects.log(Level::Info, "log dir is writable again", vec![self.dir_field(dir)]);
        }
    }

    /// Takes a log dir offline and notifies all cores.
    fn fail_dir(&mut self, node: &mut Node, dir: u16) {
        if node.dirs.fail(dir) {
            self.on_dir_failed(dir);
            for core in 0..=self.identity.quorum().0 {
                node.send(CoreId(core), Mesh::DirFailed(dir));
            }
        }
    }

    fn dir_field(&self, dir: u16) -> (&'static str, String) {
        ("dir", self.identity.dirs[usize::from(dir)].path.display().to_string())
    }

    /// Writes the queued batches of every partition at the end of a pass.
    pub fn finish(&mut self, now: Mono, node: &mut Node, effects: &mut Effects) {
        for key in self.dirty.drain(..) {
            let Some(entry) = self.entries.get_mut(&key) else { continue };
            let Some(partition) = entry.open() else { continue };
            partition.dirty = false;
            if let Some(deadline) = partition.next_expiry() {
                // A duplicate of a written batch also waits for replicas, although no write follows.
                node.timers.insert(deadline, Timer::ProduceTimeout(key));
            }
            if partition.may_write() {
                let token = node.token(Issuer::Partition);
                partition.write(now, token, &mut self.tail, node.dirs.spare_bytes(partition.dir), effects);
                self.schedule.track_preallocation(partition);
                self.replication.slow.on_write(now, node, partition);
                entry.in_flight += 1;
                self.operations.insert(token, (key, Operation::Append));
            }
        }
        if let Some(deadline) = self.tail.next_expiry(now) {
            node.timers.insert(deadline, Timer::TailExpiry);
        }
        if !self.lifecycle.leaving.is_empty() {
            self.rename_leaving(node, effects);
        }
    }

    /// Removes the requester's watch or subscription from a partition.
    pub fn unwatch(&mut self, requester: Requester, key: PartitionKey) {
        if !self.subscribers.is_empty()
            && let Some(subscribers) = self.subscribers.get_mut(&key)
        {
            subscribers.retain(|other| *other != requester);
            let subscribers = subscribers.clone();
            if subscribers.is_empty() {
                self.subscribers.remove(&key);
            }
            if let Some(partition) = self.get(key) {
                partition.subscribers = subscribers;
            }
        }
        let Some(partition) = self.get(key) else {
            let log = self.entries.get_mut(&key).and_then(Entry::unopened);
            return log.into_iter().for_each(|log| log.early.watches.retain(|other| *other != requester));
        };
        if partition.unwatch(requester) {
            return;
        }
        // The fetch position is still being looked up. That search must not leave a watch.
        for (_, operation) in self.operations.values_mut() {
            if let Operation::Search(other, search) = operation
                && *other == requester
            {
                search.leave_no_watch();
            }
        }
    }

    /// The error for a partition that does not exist, is being opened or closed, or is in a failed log dir.
    fn missing_error(&self, node: &Node, key: PartitionKey) -> ErrorCode {
        let state = self.entries.get(&key).map(Entry::state);
        match node.image.partition(key.topic, key.partition) {
            None => ErrorCode::UnknownTopicOrPartition,
            Some(_) if matches!(state, Some(ReplicaState::Offline(_))) => ErrorCode::KafkaStorageError,
            Some(_) => ErrorCode::NotLeaderOrFollower,
        }
    }

    fn random(&mut self) -> u128 {
        u128::from(self.rng.next_u64()) << 64 | u128::from(self.rng.next_u64())
    }
}

fn unavailable_response(request: &PartitionRequest, error: ErrorCode) -> ShardResponse {
    match request {
        PartitionRequest::Produce { .. } | PartitionRequest::Rejected { .. } => {
            partition::error_response(error, None)
        }
        PartitionRequest::Fetch(_)
        | PartitionRequest::FetchRemote(_)
        | PartitionRequest::FetchAfterCorruption { .. } => ShardResponse::Fetch(FetchResult::error(error)),
        PartitionRequest::ListOffset(_) => partition::list_offsets_error(error),
        PartitionRequest::DeleteRecords { .. } => partition::delete_records_error(error),
        PartitionRequest::AlterLogDir { .. } => ShardResponse::AlterLogDir(match error {
            ErrorCode::NotLeaderOrFollower => ErrorCode::ReplicaNotAvailable,
            other => other,
        }),
        PartitionRequest::OffsetForLeaderEpoch { .. } => partition::epoch_end_error(error),
        PartitionRequest::DescribeProducers => {
            ShardResponse::DescribeProducers(Err(metadata::controller::ApiError::bare(error)))
        }
        PartitionRequest::WriteMarker { .. } => ShardResponse::marker_error(error),
        PartitionRequest::Append { .. } | PartitionRequest::Subscribe => ShardResponse::Append(Err(error)),
    }
}

impl Partition {
    /// The leader epoch as a log field, or -1 until the partition is open and has a role.
    #[must_use]
    pub fn epoch_field(&self) -> (&'static str, String) {
        let epoch = match self.role {
            partition::Role::Leader(epoch) | partition::Role::Follower(_, epoch) => epoch.0,
            partition::Role::Offline => -1,
        };
        ("epoch", epoch.to_string())
    }
}

/// The log fields that describe a hole.
pub fn hole_fields(partition: &Partition, hole: &Hole) -> Vec<(&'static str, String)> {
    vec![
        ("partition", DirName::current(&partition.topic, partition.key.partition)),
        partition.epoch_field(),
        ("from", hole.from.0.to_string()),
        ("end", hole.end.0.to_string()),
        ("segment", hole.segment.0.to_string()),
        ("position", hole.position.to_string()),
    ]
}

/// The partition, if it takes requests. No new work starts during shutdown: a log that is never idle would
/// never be closed.
#[inline]
fn serving<'a>(
    entries: &'a mut Map<PartitionKey, Entry>,
    lifecycle: &Lifecycle,
    page_cache: &PageCache,
    key: PartitionKey,
) -> Option<&'a mut Partition> {
    let partition =
        entries.get_mut(&key).and_then(Entry::open).filter(|_| lifecycle.queue.stage < Stage::Closing)?;
    partition.log.enter_age(page_cache.age());
    Some(partition)
}
