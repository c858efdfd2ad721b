//! Gives a slow request its cause, from its stamps and the stalls of the cores that it needed.
//!
//! Each suspect is charged with the part of the request's time that it explains:
//! - A core that was blocked, busy or not running explains the time in which the request needed it.
//! - It also explains that time of a wait for another party, which this node could not serve meanwhile. A
//!   follower's fetch may need any shard.
//! - A disk operation on another thread explains local time, if the request needs that kind of operation.
//! - Retransmissions to a follower explain their part of the wait for it.
//! - A follower, coordinator, remote store or client explains the rest of the wait for it.
//! - The previous slow request of the connection passes its cause on to the time spent behind it.
//!
//! The cause with the most time wins, and its greatest culprit is named. If it explains less than a third of
//! the delay, the cause is unknown. Requests that a stall has delayed alike share the result of the first,
//! which bounds the cost while all are slow. Nothing else in the broker decides a cause.

use std::sync::Arc;

use protocol::{ApiKey, BrokerId, Mono};

use super::slow::{Cause, DiskOperation, EventLoop, SlowRequest, Stage, Times};
use super::stalls::{Cores, Stall, StallKind};
use super::trace::{Awaited, ConnectionTiming, Dependency, Finished, Span, Trace};
use crate::messages::ids::{CoreId, PartitionKey};
use crate::messages::quota::QuotaKind;

/// Another party needs no more turns of this node than this. So a long series of short turns, in each of
/// which the party was served, does not excuse it.
const TURNS_NEEDED_MAX: u64 = 16;

/// What a core keeps from one slow request to the next.
#[derive(Default)]
pub struct Causes {
    stalls: Vec<Stall>,
    dirs: Vec<Arc<str>>,
    last: Option<Explained>,
}

/// A slow request that has not ended. Its core does not know what a partition of another shard waits for, so
/// the admin server asks that shard too, and explains the request on its own thread.
pub struct PendingRequest {
    pub(crate) described: SlowRequest,
    /// The request as if it had ended at the time of the report.
    pub(crate) so_far: Finished,
    pub(crate) sending: Span,
    pub(crate) was_blocked: bool,
    pub(crate) dependency: Dependency,
}

/// An operation in flight, with its partition if it has one.
pub type OngoingStall = (Option<PartitionKey>, Stall);

/// A request whose cause owes nothing to its connection, so that similar requests can share it.
struct Explained {
    kind: (ApiKey, bool, Option<CoreId>, Option<u16>, Option<Awaited>),
    /// Set if its follower is known only from the stalls of the partition.
    partition: Option<PartitionKey>,
    times: Times,
    ended: Mono,
    cause: Cause,
}

struct Evidence<'a> {
    request: &'a Finished,
    times: Times,
    /// From the first attempt to send the response until the socket had taken it.
    sending: Span,
    /// The send buffer was full for most of the send time.
    was_blocked: bool,
    /// The core of the connection.
    core: CoreId,
    owner: Option<CoreId>,
    /// Sorted by core.
    stalls: &'a [Stall],
    /// The previous slow request of the connection.
    earlier: Option<&'a (Span, Cause)>,
    /// The names of the log dirs, and last that of the metadata log's.
    dirs: &'a [Arc<str>],
    quorum: CoreId,
}

/// The nanoseconds that each culprit explains.
#[derive(Default)]
struct Charges(Vec<(Cause, u64)>);

impl Causes {
    pub fn explain(
        &mut self,
        cores: &impl Cores,
        core: CoreId,
        connection: &ConnectionTiming,
        request: &Finished,
        sending: Span,
    ) -> Cause {
        let trace = &request.trace;
        let times = request.times(sending);
        let Some(head) = trace.head else { return Cause::Unknown };
        let owner = cores.owner_of(trace);
        let partition = trace.partition.filter(|_| trace.awaited.is_some_and(hides_followers));
        let kind = (head.key, request.is_replica_fetch, owner, trace.dir, trace.awaited);
        let span = Span::new(trace.arrived, sending.to);
        let earlier = connection.last_slow.as_ref().filter(|(earlier, _)| earlier.within(span).ns() > 0);
        let was_blocked = connection.was_blocked(request, sending);
        let is_shared = earlier.is_none() && !was_blocked && request.throttle_ms == 0;
        let is_near = |one: u64, other: u64| one.abs_diff(other) <= request.delay_ns(sending) / 8;
        if let Some(last) = &self.last
            && is_shared
            && (last.kind, last.partition) == (kind, partition)
            && is_near(last.ended.0, sending.to.0)
            && last.times.0.iter().zip(times.0).all(|(last, own)| is_near(*last, own))
        {
            return last.cause.clone();
        }
        if self.dirs.is_empty() {
            self.dirs = cores.dir_names();
        }
        self.stalls.clear();
        collect(cores, core, trace, span, &mut self.stalls);
        let stalls = &self.stalls[..];
        let dirs = &self.dirs[..];
        let quorum = cores.stalls().quorum();
        let cause =
            Evidence { request, times, sending, was_blocked, core, owner, stalls, earlier, dirs, quorum }
                .cause();
        if is_shared {
            self.last = Some(Explained { kind, partition, times, ended: sending.to, cause: cause.clone() });
        }
        cause
    }
}

impl PendingRequest {
    #[must_use]
    pub fn partition(&self) -> Option<PartitionKey> {
        self.so_far.trace.partition
    }

    /// The request with the cause of its time so far. `ongoing` is what the shards have reported for the
    /// partitions of all pending requests.
    #[must_use]
    pub fn explain(self, cores: &impl Cores, ongoing: &[OngoingStall]) -> SlowRequest {
        let Self { described, mut so_far, sending, was_blocked, dependency } = self;
        let core = CoreId(described.shard);
        let completed = so_far.completed;
        let trace = &mut so_far.trace;
        let own = ongoing.iter().filter(|(key, _)| key.is_none() || *key == trace.partition);
        let mut stalls: Vec<Stall> = own.map(|(_, stall)| stall.clone()).collect();
        match dependency {
            Dependency::None => {}
            Dependency::Replication => {
                for stall in &stalls {
                    if let StallKind::Replication(_, follower) = stall.kind {
                        trace.on_waited(Awaited::Follower(follower), stall.span.from, Mono::NEVER, completed);
                    }
                }
            }
            Dependency::Read(dir, from) => {
                let kind = StallKind::Disk(dir, DiskOperation::Read);
                stalls.push(Stall::new(core, kind, Span::new(from, completed)));
            }
        }
        collect(cores, core, trace, Span::new(trace.arrived, sending.to), &mut stalls);
        let owner = cores.owner_of(trace);
        let stalls = &stalls[..];
        let dirs = &cores.dir_names()[..];
        let request = &so_far;
        let times = so_far.times(sending);
        let earlier = None;
        let quorum = cores.stalls().quorum();
        let evidence =
            Evidence { request, times, sending, was_blocked, core, owner, stalls, earlier, dirs, quorum };
        SlowRequest { times, cause: evidence.cause(), ..described }
    }
}

/// The cause of the requests that wait for the core or the operation of `stall`.
#[must_use]
pub fn of_stall(cores: &impl Cores, stall: &Stall) -> Cause {
    cause_of(stall, &cores.dir_names(), cores.stalls().quorum())
}

impl Evidence<'_> {
    fn cause(&self) -> Cause {
        let Finished { trace, completed, quota, .. } = self.request;
        let time = |stage: Stage| self.times.0[stage as usize];
        let mut charges = Charges::default();
        // A streamed response that the socket takes waits only for its core.
        let is_for_client = trace.awaited == Some(Awaited::Client);
        let waited = if is_for_client && !self.was_blocked { Span::default() } else { trace.waited };
        let blocked = if self.was_blocked { self.sending } else { Span::default() };
        let is_own = |core: CoreId| core == self.core;
        for stall in self.stalls.iter().filter(|stall| stops_core(stall) && self.uses(stall.core)) {
            let needed = match is_own(stall.core) {
                true => Span::new(trace.arrived, self.sending.to),
                false => Span::new(trace.started, *completed),
            };
            let overlap_ns = |span: Span| stall.span.within(span).ns();
            let waits_ns = [trace.requested, waited, blocked].map(overlap_ns).iter().sum();
            charges.add(cause_of(stall, self.dirs, self.quorum), overlap_ns(needed).saturating_sub(waits_ns));
        }
        let unserved_ns = self.charge_stops(&mut charges, waited, |core| !is_for_client || is_own(core));
        let unsent_ns = self.charge_stops(&mut charges, blocked, is_own);

        let mut remote_ns = trace.remote_ns.saturating_sub(trace.requested.ns() + unserved_ns);
        for stall in self.stalls.iter().filter(|_| trace.awaited.is_some_and(hides_followers)) {
            if let StallKind::Replication(key, follower) = stall.kind
                && trace.partition == Some(key)
            {
                let span = stall.span.within(waited);
                let stopped_ns = self.by_core().map(|stalls| stopped_ns(stalls, span)).max().unwrap_or(0);
                let ns = remote_ns.min(span.ns() - stopped_ns);
                self.charge_follower(&mut charges, follower, span, ns);
                remote_ns -= ns;
            }
        }

        let coordinator = trace.awaited.and_then(coordinator);
        let is_deletion = trace.head.is_some_and(|head| head.key == ApiKey::DeleteRecords);
        let running = Span::new(trace.started, self.sending.to);
        let mut operations_ns = 0;
        let writing_ns = if coordinator.is_some() || is_deletion { remote_ns } else { 0 };
        let loading_ns = if self.was_blocked { 0 } else { self.sending.ns() };
        let mut operations = Charges::default();
        for stall in self.stalls.iter().filter(|stall| self.needs(stall)) {
            let span = stall.span.within(running);
            operations
                .add(cause_of(stall, self.dirs, self.quorum), span.ns() - self.stopped_ns(stall.core, span));
        }
        // Operations overlap, so only the longest counts. A sync also waits for a write that hangs.
        let is_write = |cause: &Cause| matches!(cause, Cause::Disk { operation: DiskOperation::Write, .. });
        let rank = |(cause, ns): &(Cause, u64)| if is_write(cause) { ns + ns / 4 } else { *ns };
        if let Some((cause, ns)) = operations.0.into_iter().max_by_key(rank) {
            operations_ns = ns.min(time(Stage::Local) + writing_ns + loading_ns);
            charges.add(cause, operations_ns);
        }

        match (trace.awaited, coordinator) {
            (_, Some(kind)) => charges.add(Cause::Coordinator(kind), remote_ns.saturating_sub(operations_ns)),
            (Some(Awaited::Follower(id)), _) => self.charge_follower(&mut charges, id, waited, remote_ns),
            (Some(Awaited::RemoteStore), _) => charges.add(Cause::RemoteStore, remote_ns),
            _ => {}
        }
        if self.was_blocked && !self.request.is_replica_fetch {
            charges.add(Cause::Client, trace.client_ns.saturating_sub(unserved_ns));
            charges.add(Cause::Client, self.sending.ns() - unsent_ns);
        }
        let unmetered = match trace.head.map(|head| head.key) {
            Some(ApiKey::Fetch) => "memory for pending fetches",
            _ => "controller_mutation_rate",
        };
        charges.add(Cause::Quota(quota.map_or(unmetered, QuotaKind::key)), time(Stage::Throttle));

        if let Some((span, cause)) = self.earlier {
            for behind in [Span::new(trace.arrived, trace.started), Span::new(*completed, self.sending.from)]
            {
                let behind = behind.within(*span);
                charges.add(cause.clone(), behind.ns() - self.stopped_ns(self.core, behind));
            }
        }
        charges.greatest(self.request.delay_ns(self.sending) / 3)
    }

    /// Divides `ns` of a wait between the network and the follower. The links of several cores lose packets
    /// at the same time, so only one core counts.
    fn charge_follower(&self, charges: &mut Charges, follower: BrokerId, wait: Span, ns: u64) {
        let of_core = |stalls: &[Stall]| {
            let own = stalls.iter().filter(|stall| stall.kind == StallKind::Retransmission(follower));
            own.map(|stall| stall.span.within(wait).ns()).sum::<u64>()
        };
        let network_ns = ns.min(self.by_core().map(of_core).max().unwrap_or(0));
        charges.add(Cause::Network(follower), network_ns);
        charges.add(Cause::Follower(follower), ns - network_ns);
    }

    /// Charges the part of a wait in which this node could not serve the other party, and returns it. Of the
    /// cores that the party may need, the one that was stopped longest counts.
    fn charge_stops(&self, charges: &mut Charges, wait: Span, is_needed: impl Fn(CoreId) -> bool) -> u64 {
        let needed = self.by_core().filter(|stalls| is_needed(stalls[0].core));
        let longest = needed.map(|stalls| (stopped_ns(stalls, wait), stalls)).max_by_key(|(ns, _)| *ns);
        let Some((ns @ 1.., stalls)) = longest else { return 0 };
        let stops = || stalls.iter().filter(|it| stops_core(it)).map(|it| (it, it.span.within(wait).ns()));
        let share = ns as f64 / stops().map(|(_, ns)| ns).sum::<u64>() as f64;
        stops().for_each(|(stall, ns)| {
            charges.add(cause_of(stall, self.dirs, self.quorum), (ns as f64 * share) as u64)
        });
        ns
    }

    fn by_core(&self) -> impl Iterator<Item = &[Stall]> {
        self.stalls.chunk_by(|one, next| one.core == next.core)
    }

    fn stopped_ns(&self, core: CoreId, span: Span) -> u64 {
        self.by_core().find(|stalls| stalls[0].core == core).map_or(0, |stalls| stopped_ns(stalls, span))
    }

    /// Whether the request itself runs on the core.
    fn uses(&self, core: CoreId) -> bool {
        core == self.core || Some(core) == self.owner
    }

    /// Whether the request may have waited for an operation that did not stop its core.
    fn needs(&self, stall: &Stall) -> bool {
        let trace = &self.request.trace;
        let api = trace.head.map(|head| head.key);
        let reads = matches!(api, Some(ApiKey::Fetch | ApiKey::ShareFetch | ApiKey::ListOffsets));
        match stall.kind {
            StallKind::Checkpoint(_) => api == Some(ApiKey::DeleteRecords),
            _ if !self.uses(stall.core) => false,
            StallKind::Disk(_, DiskOperation::Read) => reads,
            StallKind::Disk(dir, _) => {
                let writes = matches!(api, Some(ApiKey::Produce | ApiKey::WriteTxnMarkers))
                    || trace.awaited.and_then(coordinator).is_some();
                writes && trace.dir.is_none_or(|own| own == dir)
            }
            StallKind::Creation(topic, _) => trace.partition.is_some_and(|key| key.topic == topic),
            StallKind::Verification => api == Some(ApiKey::Produce),
            StallKind::Blocked(_) | StallKind::Busy(_) | StallKind::Host | StallKind::Unfinished => false,
            StallKind::Replication(..) | StallKind::Retransmission(_) => false,
        }
    }
}

impl Charges {
    fn add(&mut self, cause: Cause, ns: u64) {
        match self.0.iter_mut().find(|(known, _)| *known == cause) {
            Some((_, sum)) => *sum += ns,
            None if ns > 0 => self.0.push((cause, ns)),
            None => {}
        }
    }

    fn greatest(self, ns_min: u64) -> Cause {
        let mut sums = [0; Cause::NAMES.len()];
        self.0.iter().for_each(|(cause, ns)| sums[cause.index()] += ns);
        let enough = self.0.into_iter().filter(|(cause, _)| sums[cause.index()] >= ns_min);
        enough.max_by_key(|(cause, ns)| (sums[cause.index()], *ns)).map_or(Cause::Unknown, |(cause, _)| cause)
    }
}

/// A shard that has been stuck for this long no longer delays followers: they have routed around it.
const BYPASSED_NS: u64 = 60_000_000_000;

/// Adds the stalls of the cores that a request on `core` may have waited for, and sorts all by core.
fn collect(cores: &impl Cores, core: CoreId, trace: &Trace, span: Span, stalls: &mut Vec<Stall>) {
    let needs_all = trace.awaited.is_some_and(|it| matches!(it, Awaited::Follower(_)) || hides_followers(it));
    let owner = cores.owner_of(trace);
    cores.stalls().collect(core, span, stalls);
    let others = cores.stalls().shards().filter(|other| *other != core);
    for other in others.filter(|other| needs_all || Some(*other) == owner) {
        let first = stalls.len();
        cores.stalls().collect(other, span, stalls);
        let is_awaited =
            |turn: &Stall| Some(other) == owner || Span::new(turn.span.from, span.from).ns() < BYPASSED_NS;
        if let Some(turn) = cores.unfinished_turn(other, span.to).filter(is_awaited) {
            // The earlier laps of the turn are in the ring.
            let recorded = stalls[first..].iter().filter(|stall| stops_core(stall));
            let from = recorded.fold(turn.span.from, |from, stall| from.max(stall.span.to));
            stalls.push(Stall::new(other, turn.kind, Span::new(from, span.to)));
        }
    }
    stalls.sort_by_key(|stall| stall.core.0);
}

fn cause_of(stall: &Stall, dirs: &[Arc<str>], quorum: CoreId) -> Cause {
    let shard = if stall.core == quorum { EventLoop::Quorum } else { EventLoop::Shard(stall.core.0) };
    let disk = |dir: u16, operation| {
        let name = dirs.get(usize::from(dir)).or(dirs.last());
        Cause::Disk { dir: name.cloned().unwrap_or_default(), operation }
    };
    match &stall.kind {
        StallKind::Blocked(dir) => disk(*dir, DiskOperation::Write),
        StallKind::Disk(dir, operation) => disk(*dir, *operation),
        StallKind::Checkpoint(dir) | StallKind::Creation(_, dir) => disk(*dir, DiskOperation::Sync),
        StallKind::Busy(work) => Cause::BusyShard { shard, work: work.clone() },
        StallKind::Host => Cause::Host { shard },
        StallKind::Unfinished => Cause::SilentCore(stall.core.0),
        StallKind::Verification => Cause::Coordinator("transaction"),
        StallKind::Replication(_, follower) => Cause::Follower(*follower),
        StallKind::Retransmission(follower) => Cause::Network(*follower),
    }
}

fn stops_core(stall: &Stall) -> bool {
    matches!(stall.kind, StallKind::Blocked(_) | StallKind::Busy(_) | StallKind::Host | StallKind::Unfinished)
}

/// The part of `span` in which the core of these stalls could not serve another party. At most all of it.
fn stopped_ns(stalls: &[Stall], span: Span) -> u64 {
    let mut sum_ns = 0;
    let mut longest_ns = 0;
    for stall in stalls.iter().filter(|stall| stops_core(stall)) {
        let ns = stall.span.within(span).ns();
        sum_ns += ns;
        longest_ns = ns.min(stall.longest_ns).max(longest_ns);
    }
    sum_ns.min(longest_ns.saturating_mul(TURNS_NEEDED_MAX)).min(span.ns())
}

/// Whether a part of such a wait may be for a follower that the response does not name.
fn hides_followers(awaited: Awaited) -> bool {
    awaited == Awaited::Replicas || (awaited != Awaited::Controller && coordinator(awaited).is_some())
}

fn coordinator(awaited: Awaited) -> Option<&'static str> {
    match awaited {
        Awaited::GroupCoordinator => Some("group"),
        Awaited::TransactionCoordinator => Some("transaction"),
        Awaited::ShareCoordinator => Some("share"),
        Awaited::Controller => Some("controller"),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use protocol::{PartitionIndex, Uuid};

    use super::DiskOperation::{Read, Sync, Write};
    use super::StallKind::{Blocked, Busy, Checkpoint, Disk, Host, Replication, Retransmission};
    use super::*;
    use crate::messages::ids::ConnId;
    use crate::messages::request_head::RequestHead;
    use crate::timing::slow::{Task, Work};

    fn at(ms: i64) -> Mono {
        Mono(0).after_ms(ms)
    }

    /// A request on shard 0 that arrives at 0 ms, for a partition of shard 1.
    struct Case {
        request: Finished,
        sent: Option<Mono>,
        stalls: Vec<Stall>,
        earlier: Option<(Span, Cause)>,
    }

    fn request(key: ApiKey, started_ms: i64, completed_ms: i64) -> Case {
        let head = Some(RequestHead { key, version: 1, correlation_id: 1 });
        let started = at(started_ms);
        let trace = Trace { head, started, resumed: started, partition: Some(KEY), ..Trace::default() };
        let request = Finished {
            conn: ConnId(1),
            trace,
            completed: at(completed_ms),
            throttle_ms: 0,
            quota: None,
            is_replica_fetch: false,
        };
        Case { request, sent: None, stalls: Vec::new(), earlier: None }
    }

    impl Case {
        fn waits(mut self, awaited: Awaited, from_ms: i64, deadline_ms: i64) -> Self {
            self.request.trace.on_waited(awaited, at(from_ms), at(deadline_ms), self.request.completed);
            self
        }

        fn beside(mut self, core: u16, kind: StallKind, from_ms: i64, to_ms: i64) -> Self {
            let span = Span::new(at(from_ms), at(to_ms));
            self.stalls.push(Stall::new(CoreId(core), kind, span));
            self.stalls.sort_by_key(|stall| stall.core.0);
            self
        }

        #[track_caller]
        fn is(self, expected: &str) {
            let sending = Span::new(self.request.completed, self.sent.unwrap_or(self.request.completed));
            let evidence = Evidence {
                request: &self.request,
                times: self.request.times(sending),
                sending,
                was_blocked: self.sent.is_some(),
                core: CoreId(0),
                owner: Some(CoreId(1)),
                stalls: &self.stalls,
                earlier: self.earlier.as_ref(),
                dirs: &["/a".into(), "/b".into(), "/metadata".into()],
                quorum: QUORUM,
            };
            let cause = evidence.cause();
            assert_eq!(format!("{}: {cause}", cause.name()), expected);
        }
    }

    const QUORUM: CoreId = CoreId(8);
    const FOLLOWER: Awaited = Awaited::Follower(BrokerId(3));
    const KEY: PartitionKey = PartitionKey { topic: Uuid([7; 16]), partition: PartitionIndex(0) };

    #[test]
    fn blocked_write_explains_the_wait_in_the_socket_and_for_another_shard() {
        request(ApiKey::Metadata, 900, 901).beside(0, Blocked(1), 0, 900).is("disk: write in /b");
        request(ApiKey::Produce, 0, 900).beside(1, Blocked(0), 0, 899).is("disk: write in /a");
        request(ApiKey::Produce, 900, 901).beside(1, Blocked(0), 0, 899).is("unknown: unknown");
    }

    #[test]
    fn disk_operation_explains_only_requests_that_need_it() {
        let both =
            |key| request(key, 0, 500).beside(0, Disk(0, Sync), 0, 500).beside(0, Disk(1, Read), 0, 500);
        both(ApiKey::Produce).is("disk: sync in /a");
        both(ApiKey::Fetch).is("disk: read in /b");
        both(ApiKey::Metadata).is("unknown: unknown");
        both(ApiKey::Produce).beside(0, Disk(0, Write), 20, 490).is("disk: write in /a");
        both(ApiKey::Produce).waits(FOLLOWER, 1, 0).is("follower: broker 3");
        let mut elsewhere = both(ApiKey::Produce);
        elsewhere.request.trace.dir = Some(1);
        elsewhere.is("unknown: unknown");
    }

    #[test]
    fn retransmissions_excuse_only_their_follower_and_only_for_their_time() {
        let produce = |id, from_ms, to_ms| {
            let waiting = request(ApiKey::Produce, 0, 900).waits(FOLLOWER, 1, 0);
            waiting.beside(2, Retransmission(BrokerId(id)), from_ms, to_ms)
        };
        produce(3, 1, 870).is("network: retransmissions to broker 3");
        produce(3, 1, 100).is("follower: broker 3");
        produce(2, 1, 870).is("follower: broker 3");
        produce(3, 1, 300).beside(3, Retransmission(BrokerId(3)), 1, 300).is("follower: broker 3");
    }

    #[test]
    fn paused_shard_is_not_mistaken_for_what_it_waited_for() {
        let host = "host: shard 0 was ready but not running";
        request(ApiKey::Produce, 0, 500).beside(0, Disk(0, Write), 0, 500).beside(0, Host, 2, 500).is(host);
        request(ApiKey::Produce, 0, 500).waits(FOLLOWER, 1, 0).beside(0, Host, 2, 499).is(host);
        // A distant client reads the rest of a large response once the shard sends again.
        Case { sent: Some(at(800)), ..request(ApiKey::Fetch, 0, 1) }.beside(0, Host, 5, 760).is(host);
        let forwarded = request(ApiKey::CreateTopics, 0, 500).waits(Awaited::Controller, 0, 0);
        forwarded.beside(0, Host, 0, 450).is(host);
    }

    #[test]
    fn follower_is_charged_only_with_the_time_in_which_every_shard_could_serve_it() {
        let produce = || request(ApiKey::Produce, 0, 3000).waits(FOLLOWER, 1, 0);
        for core in 0..3 {
            produce().beside(core, Blocked(0), 300, 2950).is("disk: write in /a");
            produce().beside(core, Blocked(0), 2000, 3000).is("follower: broker 3");
            // A CPU limit lets the shard run for 2 ms in each period.
            let throttled = |case: Case, at_ms: i64| case.beside(core, Host, at_ms + 2, at_ms + 100);
            let case = (0..400).step_by(100).fold(request(ApiKey::Produce, 0, 420), throttled);
            case.waits(FOLLOWER, 1, 0).is(&format!("host: shard {core} was ready but not running"));
        }
    }

    #[test]
    fn quorum_is_not_called_a_shard() {
        let cause = cause_of(&Stall::new(QUORUM, Host, Span::new(at(0), at(900))), &[], QUORUM);
        assert_eq!(cause.to_string(), "the quorum's loop was ready but not running");
    }

    #[test]
    fn shard_that_is_saturated_by_short_turns_does_not_excuse_a_follower() {
        let busy = Busy(Work::Task(Task::Requests));
        let mut case = request(ApiKey::Produce, 0, 3000).waits(FOLLOWER, 1, 0).beside(1, busy, 0, 3000);
        case.stalls[0].longest_ns = 5_000_000;
        case.is("follower: broker 3");
    }

    #[test]
    fn commit_and_deletion_name_the_follower_of_their_own_partition() {
        let other = PartitionKey { partition: PartitionIndex(1), ..KEY };
        let commit = |key| {
            let case = request(ApiKey::OffsetCommit, 0, 900).waits(Awaited::GroupCoordinator, 0, 0);
            case.beside(1, Replication(key, BrokerId(2)), 1, 900)
        };
        commit(KEY).is("follower: broker 2");
        commit(other).is("coordinator: group coordinator");
        commit(KEY).beside(2, Blocked(1), 10, 860).is("disk: write in /b");
        let deletion = || {
            let case = request(ApiKey::DeleteRecords, 0, 900).waits(Awaited::Replicas, 0, 0);
            case.beside(2, Checkpoint(1), 0, 900)
        };
        deletion().is("disk: sync in /b");
        deletion().beside(1, Replication(KEY, BrokerId(2)), 0, 800).is("follower: broker 2");
        request(ApiKey::Produce, 0, 900).beside(1, Checkpoint(1), 0, 900).is("unknown: unknown");
    }

    #[test]
    fn busy_shard_names_the_work_that_took_longest() {
        let address = "10.0.0.7:4000".parse().expect("an address");
        request(ApiKey::Produce, 300, 301)
            .beside(0, Busy(Work::Task(Task::Timers)), 0, 80)
            .beside(0, Host, 80, 200)
            .beside(0, Busy(Work::Client { id: "loud".into(), address, api: None }), 200, 300)
            .is("busy-shard: client loud (10.0.0.7:4000) on shard 0");
    }

    #[test]
    fn stall_during_a_wait_for_records_counts_only_after_the_deadline() {
        let fetch = request(ApiKey::Fetch, 0, 700).waits(Awaited::Requested, 0, 500);
        assert_eq!(fetch.request.delay_ns(Span::new(at(700), at(700))), 200_000_000);
        fetch.beside(0, Host, 0, 480).beside(0, Blocked(0), 490, 700).is("disk: write in /a");
    }

    #[test]
    fn wait_names_what_it_was_for_unless_the_disk_explains_it() {
        let commit = || request(ApiKey::OffsetCommit, 0, 400).waits(Awaited::GroupCoordinator, 0, 0);
        commit().is("coordinator: group coordinator");
        commit().beside(1, Disk(1, Write), 1, 390).is("disk: write in /b");
        let create = request(ApiKey::CreateTopics, 0, 400).waits(Awaited::Controller, 0, 0);
        create.beside(0, Disk(u16::MAX, Sync), 1, 390).is("disk: sync in /metadata");
        let mut remote = request(ApiKey::Fetch, 0, 400).waits(Awaited::RemoteStore, 0, 0);
        remote.request.trace.on_waited(Awaited::Client, at(400), Mono::NEVER, at(401));
        remote.request.completed = at(401);
        remote.is("remote-store: read from the remote store");
        request(ApiKey::DeleteRecords, 0, 400).waits(Awaited::Replicas, 0, 0).is("unknown: unknown");
    }

    #[test]
    fn client_is_charged_with_its_throttle_time_and_its_unread_responses() {
        let unread = "client: the client does not read its responses";
        Case { sent: Some(at(800)), ..request(ApiKey::Fetch, 0, 1) }.beside(0, Host, 100, 300).is(unread);
        Case { sent: Some(at(800)), ..request(ApiKey::Fetch, 0, 800) }
            .waits(Awaited::Client, 5, 0)
            .is(unread);
        let mut throttled = request(ApiKey::Produce, 0, 1);
        throttled.request.throttle_ms = 900;
        throttled.request.quota = Some(QuotaKind::Produce);
        throttled.is("quota: producer_byte_rate");
    }

    #[test]
    fn streamed_response_that_the_socket_takes_is_not_blamed_on_its_client() {
        let streamed = || request(ApiKey::Fetch, 0, 800).waits(Awaited::Client, 5, 0);
        streamed().is("unknown: unknown");
        streamed()
            .beside(0, Busy(Work::Task(Task::Responses)), 100, 700)
            .is("busy-shard: sending responses on shard 0");
    }

    #[test]
    fn time_that_a_follower_takes_to_read_its_response_is_no_delay() {
        let streamed = request(ApiKey::Fetch, 0, 900).waits(Awaited::Client, 150, 0);
        for mut fetch in [request(ApiKey::Fetch, 0, 150), streamed] {
            fetch.request.is_replica_fetch = true;
            fetch.sent = Some(at(2000));
            assert_eq!(fetch.request.delay_ns(Span::new(fetch.request.completed, at(2000))), 150_000_000);
            fetch.beside(0, Disk(1, Read), 0, 150).is("disk: read in /b");
        }
    }

    #[test]
    fn request_behind_a_slow_one_has_its_cause() {
        let earlier = |to_ms| Some((Span::new(at(0), at(to_ms)), Cause::Follower(BrokerId(2))));
        Case { earlier: earlier(500), ..request(ApiKey::Metadata, 500, 501) }.is("follower: broker 2");
        Case { earlier: earlier(100), ..request(ApiKey::Metadata, 500, 501) }.is("unknown: unknown");
    }
}
