//! Gives a slow request its cause, from its stamps and the stalls of the cores that it needed.
//!
//! Each suspect is charged with the part of the request's time that it explains:
//! - A core that was blocked, busy or not running explains the time in which the request needed it. While the
//!   request waited for another party, that is only a stall at the end of the wait, which hid the wait's end.
//! - A disk operation on another thread explains local time, if the request needs that kind of operation.
//! - A follower, coordinator, remote store or client explains the rest of the wait for it.
//! - The previous slow request of the connection passes its cause on to the time spent behind it.
//!
//! The cause with the most time wins, and its greatest culprit is named. If it explains less than a third of
//! the delay, the cause is unknown. Requests that a stall has delayed alike share the result of the first,
//! which bounds the cost while all are slow. Nothing else in the broker decides a cause.

use std::path::Path;
use std::sync::Arc;

use protocol::{ApiKey, Mono};

use super::{ConnectionTiming, Finished};
use crate::messages::ids::CoreId;
use crate::messages::quota::QuotaKind;
use crate::messages::slow::{Cause, DiskOperation, Stage, Times};
use crate::messages::trace::{Awaited, STALL_NS_MIN, Span};
use crate::node::Node;
use crate::node::stalls::{Stall, StallKind};
use crate::report::log_dir_name;

/// What a core keeps from one slow request to the next.
#[derive(Default)]
pub(super) struct Causes {
    stalls: Vec<Stall>,
    dirs: Vec<Arc<str>>,
    last: Option<Explained>,
}

/// A request whose cause owes nothing to its connection, so that similar requests can share it.
struct Explained {
    kind: (ApiKey, bool, Option<CoreId>, Option<u16>, Option<Awaited>),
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
    /// Those of `core`, and of the partition's owner.
    stalls: &'a [Stall],
    /// The previous slow request of the connection.
    earlier: Option<&'a (Span, Cause)>,
    /// The names of the log dirs, and last that of the metadata log's.
    dirs: &'a [Arc<str>],
}

/// The nanoseconds that each culprit explains.
#[derive(Default)]
struct Charges(Vec<(Cause, u64)>);

impl Causes {
    pub(super) fn explain(
        &mut self,
        node: &Node,
        connection: &ConnectionTiming,
        request: &Finished,
        sending: Span,
    ) -> Cause {
        let (trace, times) = (&request.trace, request.times(sending));
        let Some(head) = trace.head else { return Cause::Unknown };
        let owner = trace.partition.and_then(|key| node.identity.shared.owners.assigned(key));
        let kind = (head.key, request.is_replica_fetch, owner, trace.dir, trace.awaited);
        let span = Span::new(trace.arrived, sending.to);
        let earlier = connection.last_slow.as_ref().filter(|(earlier, _)| earlier.within(span).ns() > 0);
        let was_blocked =
            connection.blocked.explains(Span::new(trace.started, sending.to), times.0[Stage::Send as usize]);
        let is_shared = earlier.is_none() && !was_blocked && request.throttle_ms == 0;
        let is_near = |one: u64, other: u64| one.abs_diff(other) <= request.delay_ns(sending) / 8;
        if let Some(last) = &self.last
            && is_shared
            && last.kind == kind
            && is_near(last.ended.0, sending.to.0)
            && last.times.0.iter().zip(times.0).all(|(last, own)| is_near(*last, own))
        {
            return last.cause.clone();
        }
        if self.dirs.is_empty() {
            let dirs = node.identity.dirs.iter().map(|dir| &*dir.path);
            let metadata_dir = node.identity.metadata_dir.parent().unwrap_or(Path::new(""));
            self.dirs = dirs.chain([metadata_dir]).map(|dir| log_dir_name(dir).into()).collect();
        }
        self.stalls.clear();
        for core in [Some(node.core), owner.filter(|owner| *owner != node.core)].into_iter().flatten() {
            node.identity.shared.stalls.collect(core, span, &mut self.stalls);
        }
        let (core, stalls, dirs) = (node.core, &self.stalls[..], &self.dirs[..]);
        let cause = Evidence { request, times, sending, was_blocked, core, stalls, earlier, dirs }.cause();
        if is_shared {
            self.last = Some(Explained { kind, times, ended: sending.to, cause: cause.clone() });
        }
        cause
    }
}

impl Evidence<'_> {
    fn cause(&self) -> Cause {
        let Finished { trace, completed, quota, .. } = self.request;
        let time = |stage: Stage| self.times.0[stage as usize];
        let mut charges = Charges::default();
        for stall in self.stalls.iter().filter(|stall| stops_core(stall)) {
            charges.add(self.cause_of(stall), self.delay_by(stall));
        }

        let coordinator = trace.awaited.and_then(coordinator);
        let (running, mut operations_ns) = (Span::new(trace.started, self.sending.to), 0);
        let coordinator_ns = if coordinator.is_some() { time(Stage::Remote) } else { 0 };
        let loading_ns = if self.was_blocked { 0 } else { self.sending.ns() };
        let mut operations = Charges::default();
        for stall in self.stalls.iter().filter(|stall| self.needs(stall)) {
            let span = stall.span.within(running);
            operations.add(self.cause_of(stall), span.ns().saturating_sub(self.stopped_ns(stall.core, span)));
        }
        // Operations overlap, so only the longest counts. A sync also waits for a write that hangs.
        let is_write = |cause: &Cause| matches!(cause, Cause::Disk { operation: DiskOperation::Write, .. });
        let rank = |(cause, ns): &(Cause, u64)| if is_write(cause) { ns + ns / 4 } else { *ns };
        if let Some((cause, ns)) = operations.0.into_iter().max_by_key(rank) {
            operations_ns = ns.min(time(Stage::Local) + coordinator_ns + loading_ns);
            charges.add(cause, operations_ns);
        }

        let hidden_ns = |wait| self.stalls.iter().map(|stall| hidden_ns(stall, wait)).max().unwrap_or(0);
        let remote_ns = trace.remote_ns.saturating_sub(trace.requested.ns() + hidden_ns(trace.waited));
        match (trace.awaited, coordinator) {
            (_, Some(kind)) => charges.add(Cause::Coordinator(kind), remote_ns.saturating_sub(operations_ns)),
            (Some(Awaited::Follower(id)), _) => charges.add(Cause::Follower(id), remote_ns),
            (Some(Awaited::RemoteStore), _) => charges.add(Cause::RemoteStore, remote_ns),
            _ => {}
        }
        if self.was_blocked && !self.request.is_replica_fetch {
            charges.add(Cause::Client, trace.client_ns.saturating_sub(hidden_ns(trace.waited)));
            charges.add(Cause::Client, self.sending.ns().saturating_sub(hidden_ns(self.sending)));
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
                charges.add(cause.clone(), behind.ns().saturating_sub(self.stopped_ns(self.core, behind)));
            }
        }
        charges.greatest(self.request.delay_ns(self.sending) / 3)
    }

    /// For how long a stall that stopped a core has held up the request.
    fn delay_by(&self, stall: &Stall) -> u64 {
        let Finished { trace, completed, .. } = self.request;
        let is_own = stall.core == self.core;
        let needed = match is_own {
            true => Span::new(trace.arrived, self.sending.to),
            false => Span::new(trace.started, *completed),
        };
        let blocked = if is_own && self.was_blocked { self.sending } else { Span::default() };
        // A streamed response that the socket takes waits only for its core.
        let is_for_core = trace.awaited == Some(Awaited::Client) && !self.was_blocked;
        let waited = if is_for_core { Span::default() } else { trace.waited };
        let waits_ns: u64 =
            [trace.requested, waited, blocked].iter().map(|wait| stall.span.within(*wait).ns()).sum();
        stall.span.within(needed).ns().saturating_sub(waits_ns)
            + hidden_ns(stall, waited)
            + hidden_ns(stall, blocked)
    }

    /// The part of `span` in which a core could not have noticed the end of a wait.
    fn stopped_ns(&self, core: CoreId, span: Span) -> u64 {
        self.stalls.iter().filter(|stall| stall.core == core).map(|stall| hidden_ns(stall, span)).sum()
    }

    /// Whether the request may have waited for an operation that did not stop its core.
    fn needs(&self, stall: &Stall) -> bool {
        let trace = &self.request.trace;
        let api = trace.head.map(|head| head.key);
        let reads = matches!(api, Some(ApiKey::Fetch | ApiKey::ShareFetch | ApiKey::ListOffsets));
        match stall.kind {
            StallKind::Disk(_, DiskOperation::Read) => reads,
            StallKind::Disk(dir, _) => {
                let writes = matches!(api, Some(ApiKey::Produce | ApiKey::WriteTxnMarkers))
                    || trace.awaited.and_then(coordinator).is_some();
                writes && trace.dir.is_none_or(|own| own == dir)
            }
            StallKind::Verification => api == Some(ApiKey::Produce),
            StallKind::Blocked(_) | StallKind::Busy(_) | StallKind::Host => false,
        }
    }

    fn cause_of(&self, stall: &Stall) -> Cause {
        let disk = |dir: u16, operation| {
            let name = self.dirs.get(usize::from(dir)).or(self.dirs.last());
            Cause::Disk { dir: name.cloned().unwrap_or_default(), operation }
        };
        match &stall.kind {
            StallKind::Blocked(dir) => disk(*dir, DiskOperation::Write),
            StallKind::Disk(dir, operation) => disk(*dir, *operation),
            StallKind::Busy(work) => Cause::BusyShard { shard: stall.core.0, work: work.clone() },
            StallKind::Host => Cause::Host { shard: stall.core.0 },
            StallKind::Verification => Cause::Coordinator("transaction"),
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

fn stops_core(stall: &Stall) -> bool {
    matches!(stall.kind, StallKind::Blocked(_) | StallKind::Busy(_) | StallKind::Host)
}

/// How much of a wait lies in a stall that lasted until the wait's end.
fn hidden_ns(stall: &Stall, wait: Span) -> u64 {
    let is_last = stops_core(stall) && stall.span.to.0.saturating_add(STALL_NS_MIN) >= wait.to.0;
    if is_last { Span::new(stall.last_from, stall.span.to).within(wait).ns() } else { 0 }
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
    use protocol::BrokerId;

    use super::DiskOperation::{Read, Sync, Write};
    use super::StallKind::{Blocked, Busy, Disk, Host};
    use super::*;
    use crate::messages::ids::ConnId;
    use crate::messages::request_head::RequestHead;
    use crate::messages::slow::{Task, Work};
    use crate::messages::trace::Trace;

    fn at(ms: i64) -> Mono {
        Mono(0).after_ms(ms)
    }

    /// A request on shard 0 that arrives at 0 ms.
    struct Case {
        request: Finished,
        sent: Option<Mono>,
        stalls: Vec<Stall>,
        earlier: Option<(Span, Cause)>,
    }

    fn request(key: ApiKey, started_ms: i64, completed_ms: i64) -> Case {
        let (head, started) = (Some(RequestHead { key, version: 1, correlation_id: 1 }), at(started_ms));
        let trace = Trace { head, started, resumed: started, ..Trace::default() };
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
            self.stalls.push(Stall { core: CoreId(core), kind, span, last_from: span.from });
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
                stalls: &self.stalls,
                earlier: self.earlier.as_ref(),
                dirs: &["/a".into(), "/b".into(), "/metadata".into()],
            };
            let cause = evidence.cause();
            assert_eq!(format!("{}: {cause}", cause.name()), expected);
        }
    }

    const FOLLOWER: Awaited = Awaited::Follower(BrokerId(3));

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
    fn paused_shard_is_not_mistaken_for_what_it_waited_for() {
        let host = "host: shard 0 was ready but not running";
        request(ApiKey::Produce, 0, 500).beside(0, Disk(0, Write), 0, 500).beside(0, Host, 2, 500).is(host);
        request(ApiKey::Produce, 0, 500).waits(FOLLOWER, 1, 0).beside(0, Host, 2, 499).is(host);
        // The follower had still not fetched when the shard ran again.
        request(ApiKey::Produce, 0, 500)
            .waits(FOLLOWER, 1, 0)
            .beside(0, Host, 2, 400)
            .is("follower: broker 3");
    }

    #[test]
    fn busy_shard_names_the_work_that_took_longest() {
        let address = "10.0.0.7:4000".parse().expect("an address");
        request(ApiKey::Produce, 300, 301)
            .beside(0, Busy(Work::Task(Task::Timers)), 0, 80)
            .beside(0, Host, 80, 200)
            .beside(0, Busy(Work::Client { id: "loud".into(), address }), 200, 300)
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
        Case { sent: Some(at(800)), ..request(ApiKey::Fetch, 0, 1) }.beside(0, Host, 100, 700).is(unread);
        Case { sent: Some(at(800)), ..request(ApiKey::Fetch, 0, 800) }
            .waits(Awaited::Client, 5, 0)
            .is(unread);
        let mut throttled = request(ApiKey::Produce, 0, 1);
        (throttled.request.throttle_ms, throttled.request.quota) = (900, Some(QuotaKind::Produce));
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
            (fetch.request.is_replica_fetch, fetch.sent) = (true, Some(at(2000)));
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
