//! Collects the slow requests that have not ended, for a thread that may block.
//!
//! A blocked shard cannot list its requests, and has not even read the later ones. It is reported in their
//! place, from what it has published.

use std::cmp::Reverse;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::{Duration, Instant};

use broker::messages::ids::CoreId;
use broker::report::{Cause, PendingRequest, Report, ReportRequest, SlowRequest};
use broker::timing::cause;
use broker::timing::stalls::{Cores, Stall};

use crate::observer::Observer;

/// For each of the two rounds of queries.
const QUERY_TIMEOUT: Duration = Duration::from_secs(1);
/// A shard whose turn has lasted this long is not waited for.
const BLOCKED_NS_MIN: u64 = 500_000_000;
const POLL_INTERVAL: Duration = Duration::from_millis(50);

#[derive(Default)]
pub struct Pending {
    /// The longest delay first. `ended_at` is not set.
    pub requests: Vec<SlowRequest>,
    /// Includes the requests that are not listed.
    pub count: usize,
    pub silent: Vec<SilentCore>,
}

/// A core that has not listed its requests.
pub struct SilentCore {
    pub core: usize,
    pub cause: Cause,
    /// For how long its turn has lasted, if that is why.
    pub blocked_for: Option<Duration>,
}

impl Observer {
    /// Blocks for two seconds at most.
    #[must_use]
    pub fn pending_requests(&self) -> Pending {
        let mut pending = Pending::default();
        let mut requests = Vec::new();
        let now = self.now();
        let reports = self.query_all(self.cores_count(), &ReportRequest::PendingRequests(now));
        for (core, report) in reports.into_iter().enumerate() {
            if let Some(Report::PendingRequests { rows, count }) = report {
                requests.extend(rows);
                pending.count += count;
            } else {
                let turn = self.blocked_turn(core);
                let cause = turn.as_ref().map(|turn| cause::of_stall(&self.identity, turn));
                pending.silent.push(SilentCore {
                    core,
                    cause: cause.unwrap_or(Cause::SilentCore(core as u16)),
                    blocked_for: turn.map(|turn| Duration::from_nanos(turn.span.ns())),
                });
            }
        }
        let mut keys: Vec<_> = requests.iter().filter_map(PendingRequest::partition).collect();
        keys.sort_unstable();
        keys.dedup();
        let shards_count = if keys.is_empty() { 0 } else { usize::from(self.identity.shards) };
        let mut ongoing = Vec::new();
        for report in self.query_all(shards_count, &ReportRequest::OngoingStalls(now, keys)) {
            if let Some(Report::OngoingStalls(rows)) = report {
                ongoing.extend(rows);
            }
        }
        pending.requests = requests.into_iter().map(|it| it.explain(&self.identity, &ongoing)).collect();
        pending.requests.sort_by_key(|request| Reverse(request.delay));
        pending
    }

    /// The reports of the first `count` cores, by core.
    fn query_all(&self, count: usize, request: &ReportRequest) -> Vec<Option<Report>> {
        let (sender, results) = mpsc::channel();
        let runs = |core: &usize| self.blocked_turn(*core).is_none();
        for core in (0..count).filter(runs) {
            let sender = sender.clone();
            self.request_report(core, request.clone(), move |seen| drop(sender.send((core, seen.report))));
        }
        drop(sender);
        let mut reports: Vec<Option<Report>> = (0..count).map(|_| None).collect();
        let began_at = Instant::now();
        loop {
            match results.recv_timeout(POLL_INTERVAL) {
                Ok((core, report)) => reports[core] = Some(report),
                Err(RecvTimeoutError::Timeout)
                    if began_at.elapsed() < QUERY_TIMEOUT
                        && (0..count).filter(runs).any(|core| reports[core].is_none()) => {}
                Err(_) => return reports,
            }
        }
    }

    fn blocked_turn(&self, core: usize) -> Option<Stall> {
        let turn = self.identity.unfinished_turn(CoreId(core as u16), self.now());
        turn.filter(|turn| turn.span.ns() >= BLOCKED_NS_MIN)
    }
}
