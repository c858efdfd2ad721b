//! The admin server's queries to a core, and their results. While a shard is stuck, its last results stand in
//! for new ones.

use std::sync::{Arc, Mutex};

use broker::messages::peer::LinkPeer;
use broker::metrics::TopicCounts;
use broker::report::{CoreReport, Report, ReportRequest};
use protocol::Map;

use crate::sys::tcp::RoundTrips;
use crate::sys::thread::lock;

/// A query on its way to a core.
pub struct PendingReport {
    pub request: ReportRequest,
    /// Receives the result on the core's thread.
    pub on_report: Box<dyn FnOnce(Observation) + Send>,
}

/// A core's result for a query.
pub struct Observation {
    /// The machine's report.
    pub report: Report,
    /// Traffic counters by listener id.
    pub traffic: Vec<Traffic>,
    /// Empty unless the report is that of the core.
    pub links: Vec<(LinkPeer, LinkReport)>,
}

/// Times are in seconds since 1970.
pub struct TlsReport {
    pub listener: String,
    pub failed_handshakes: u64,
    pub certificate_expires_at_s: Option<i64>,
    /// That of the first CRL to expire.
    pub crl_expires_at_s: Option<i64>,
}

/// TCP's figures for the connections with one other node. The counters are of what this node has sent.
#[derive(Clone, Copy, Default, Debug)]
pub struct LinkReport {
    /// `None` without a recent acknowledgement.
    pub round_trips: Option<RoundTrips>,
    pub segments: u64,
    pub retransmissions: u64,
    /// Retransmissions that the other node already had.
    pub duplicates: u64,
}

impl LinkReport {
    /// The shortest round trips count, since a late acknowledgement or a queue only adds to the network's.
    pub fn add(&mut self, other: &Self) {
        let both = self.round_trips.into_iter().chain(other.round_trips);
        self.round_trips = both.reduce(|one, next| RoundTrips {
            smoothed: one.smoothed.min(next.smoothed),
            least: one.least.min(next.least),
        });
        self.segments += other.segments;
        self.retransmissions += other.retransmissions;
        self.duplicates += other.duplicates;
    }
}

/// A listener's traffic counters.
#[derive(Clone, Copy, Default, Debug)]
pub struct Traffic {
    /// Connections that were opened.
    pub opened: u64,
    /// Connections that were closed.
    pub closed: u64,
    /// Connections that came from other shards, and that left for them.
    pub moved_in: u64,
    pub moved_out: u64,
    /// Bytes from clients.
    pub received: u64,
    /// Bytes to clients.
    pub sent: u64,
}

/// The counters that a core has last reported. Without them the node's sums would fall while it is stuck.
#[derive(Default)]
pub struct LastReports(Mutex<Reported>);

#[derive(Default)]
struct Reported {
    core: Option<Box<CoreReport>>,
    traffic: Vec<Traffic>,
    links: Vec<(LinkPeer, LinkReport)>,
    /// By the first slot of the slice.
    topics: Map<usize, TopicsSlice>,
}

type TopicsSlice = (Vec<(Option<Arc<str>>, TopicCounts)>, Option<usize>);

impl LastReports {
    pub fn record(&self, request: &ReportRequest, seen: &Observation) {
        let mut last = lock(&self.0);
        match (request, &seen.report) {
            (_, Report::Core(core)) => {
                last.core = Some(core.clone());
                last.traffic = seen.traffic.clone();
                last.links.clone_from(&seen.links);
                last.links.iter_mut().for_each(|(_, link)| link.round_trips = None);
            }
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
        let links = if matches!(report, Report::Core(_)) { last.links.clone() } else { Vec::new() };
        (query.on_report)(Observation { report, traffic: last.traffic.clone(), links });
    }
}
