//! Acts for a shard whose thread is stuck: closes connections, and responds to the admin server's queries.
//!
//! The watchdog of the `broker` crate decides that a shard is stuck. The shard itself only keeps the lists
//! below current, once per connection and once per query.

use std::net::SocketAddr;
use std::os::fd::{AsRawFd, OwnedFd, RawFd};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use broker::messages::usage::{Handover, Usage};
use broker::metrics::TopicCounts;
use broker::report::{CoreReport, Report, ReportRequest};
use protocol::Map;

use crate::net::sockets::Traffic;
use crate::observer::{Observation, PendingReport};
use crate::sys;

/// The accepted sockets of a shard, and those that are moving to it. A socket is removed before it is closed
/// or moves on, so no descriptor here can have been reused.
#[derive(Default)]
pub struct OpenSockets(Mutex<Map<RawFd, (SocketAddr, Arc<Usage>)>>);

/// The counters that a core has last reported. Without them the node's sums would fall while it is stuck.
#[derive(Default)]
pub struct LastReports(Mutex<Reported>);

#[derive(Default)]
struct Reported {
    core: Option<Box<CoreReport>>,
    traffic: Vec<Traffic>,
    /// By the first slot of the slice.
    topics: Map<usize, TopicsSlice>,
}

type TopicsSlice = (Vec<(Option<Arc<str>>, TopicCounts)>, Option<usize>);

impl OpenSockets {
    pub fn insert(&self, socket: &OwnedFd, client: SocketAddr, usage: Arc<Usage>) {
        lock(&self.0).insert(socket.as_raw_fd(), (client, usage));
    }

    pub fn get(&self, socket: &OwnedFd) -> Option<Arc<Usage>> {
        lock(&self.0).get(&socket.as_raw_fd()).map(|(_, usage)| Arc::clone(usage))
    }

    pub fn remove(&self, socket: &OwnedFd) {
        lock(&self.0).remove(&socket.as_raw_fd());
    }

    /// Disconnects the clients that are better off elsewhere, and returns them. The shard closes the
    /// descriptors when it runs again.
    pub fn shut_down(&self, handover: &Handover) -> Vec<SocketAddr> {
        let mut sockets = lock(&self.0);
        let cut = sockets.extract_if(|_, (_, usage)| handover.maybe_cut(usage));
        cut.inspect(|(fd, _)| sys::net::shut_down(*fd)).map(|(_, (client, _))| client).collect()
    }
}

impl LastReports {
    pub fn record(&self, request: &ReportRequest, report: &Report, traffic: &[Traffic]) {
        let mut last = lock(&self.0);
        match (request, report) {
            (_, Report::Core(core)) => (last.core, last.traffic) = (Some(core.clone()), traffic.to_vec()),
            (ReportRequest::Topics(from), Report::Topics { rows, next }) => {
                last.topics.insert(*from, (rows.clone(), *next));
            }
            _ => {}
        }
    }

    /// Responds with the last counters, and without partitions, groups or clients. Other queries fail.
    pub fn respond(&self, query: PendingReport, is_live: bool) {
        let last = lock(&self.0);
        let report = match (&query.request, &last.core) {
            (ReportRequest::Alive, _) if is_live => Report::Alive,
            (ReportRequest::Core, Some(core)) => Report::Core(core.clone()),
            (ReportRequest::Topics(from), _) => {
                let (rows, next) = last.topics.get(from).cloned().unwrap_or_default();
                Report::Topics { rows, next }
            }
            (ReportRequest::Partitions(_), _) => Report::Partitions(Vec::new()),
            (ReportRequest::Groups(_), _) => Report::Groups { rows: Vec::new(), offsets: 0, next: None },
            (ReportRequest::Clients(_), _) => Report::Clients { rows: Vec::new(), next: None },
            (ReportRequest::SlowRequests(_), _) => Report::SlowRequests(Vec::new()),
            (ReportRequest::Connections(_), _) => Report::Connections { rows: Vec::new(), next: None },
            (ReportRequest::Quotas(_), _) => Report::Quotas { rows: Vec::new(), next: None },
            _ => return,
        };
        (query.on_report)(Observation { report, traffic: last.traffic.clone() });
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
