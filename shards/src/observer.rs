//! Inspects a node from a thread other than its cores.
//!
//! A query goes into a core's inbox. In its next turn the core calls the query's callback, which may only
//! forward the result. Published counters are read directly.
//!
//! `partitions_of` finds the core that owns each partition.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, PoisonError};

use broker::messages::ids::CoreId;
use broker::node::Identity;
use broker::node::activity::Operation;
use broker::report::{self, ReportRequest};
use metadata::image::Image;

use crate::inbox::{Command, Inbox};
use crate::net::acceptor::{Controls, RejectedConnections};
use crate::reports::{Observation, PendingReport, TlsReport};
use crate::stats::{Snapshot, Stats};

#[derive(Clone)]
pub struct Observer {
    pub(crate) inboxes: Vec<Arc<Inbox>>,
    pub(crate) controls: Arc<Controls>,
    pub(crate) stats: Vec<Arc<Stats>>,
    pub(crate) identity: Arc<Identity>,
    pub(crate) tls: Arc<crate::net::stores::Stores>,
    pub(crate) remote_store: Option<Arc<objects::Metrics>>,
}

impl Observer {
    /// The number of shards, plus the quorum's core, which comes last.
    #[must_use]
    pub fn cores_count(&self) -> usize {
        self.inboxes.len()
    }

    /// Queries a core. `on_report` is dropped uncalled if the core has no such report or has stopped.
    pub fn request_report(
        &self,
        core: usize,
        request: ReportRequest,
        on_report: impl FnOnce(Observation) + Send + 'static,
    ) {
        let inbox = &self.inboxes[core];
        let query = PendingReport { request, on_report: Box::new(on_report) };
        // A liveness probe waits for the watchdog's next sample.
        if inbox.is_stuck() && !matches!(query.request, ReportRequest::Alive) {
            inbox.last_reports.respond(query, false);
        } else {
            inbox.put(Command::Report(query));
        }
    }

    /// The clock of the cores' reports.
    #[must_use]
    pub fn now(&self) -> protocol::Mono {
        crate::clock::mono()
    }

    /// Sets or clears a logger's level on all cores. The numbers are those of [`crate::loggers`].
    pub fn set_log_level(&self, logger: u8, level: Option<u8>) {
        self.inboxes.iter().for_each(|inbox| inbox.put(Command::SetLogLevel { logger, level }));
    }

    /// The numbers of logs and segments that startup has yet to recover.
    #[must_use]
    pub fn remaining_recovery(&self) -> (usize, usize) {
        self.identity.shared.recovery.remaining()
    }

    /// Whether the node can serve no client.
    #[must_use]
    pub fn are_all_shards_stuck(&self) -> bool {
        self.inboxes[..usize::from(self.identity.shards)].iter().all(|inbox| inbox.is_stuck())
    }

    /// The queries for all partitions of this broker, each with the core that it is for.
    #[must_use]
    pub fn partitions_of(&self, image: &Image) -> Vec<(usize, ReportRequest)> {
        let requests = report::partition_report_requests(image, &self.identity);
        requests.into_iter().map(|(CoreId(core), request)| (usize::from(core), request)).collect()
    }

    /// For each listener, the nanoseconds for which a limit has kept it from accepting.
    #[must_use]
    pub fn blocked_ns(&self) -> Vec<u64> {
        let all = self.controls.blocked.lock().unwrap_or_else(std::sync::PoisonError::into_inner);
        let now = crate::clock::mono();
        all.iter().map(|time| time.until(now).as_nanos() as u64).collect()
    }

    /// Counts of rejected and evicted connections, by reason.
    #[must_use]
    pub fn rejected_connections(&self) -> [(&'static str, u64); 4] {
        let RejectedConnections { of_address, over_rate, without_descriptor, evicted } =
            &self.controls.rejected_connections;
        let count = |count: &AtomicU64| count.load(Ordering::Relaxed);
        [
            ("address-limit", count(of_address)),
            ("address-rate", count(over_rate)),
            ("no-descriptor", count(without_descriptor)),
            ("made-room", count(evicted)),
        ]
    }

    /// The listener names by id, including closed listeners.
    #[must_use]
    pub fn listeners(&self) -> Vec<String> {
        self.controls.listeners.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// One for each listener name with TLS.
    #[must_use]
    pub fn tls(&self) -> Vec<TlsReport> {
        let listeners = self.tls.all().into_iter();
        listeners
            .map(|tls| {
                let context = tls.context();
                TlsReport {
                    listener: tls.name.clone(),
                    failed_handshakes: tls.failures.load(Ordering::Relaxed),
                    certificate_expires_at_s: context.expires_at_s,
                    crl_expires_at_s: context.crl_expires_at_s,
                }
            })
            .collect()
    }

    /// The stores of a Kafka or HTTP listener, if it has TLS.
    #[must_use]
    pub fn listener_tls(&self, name: &str) -> Option<Arc<crate::net::stores::ListenerTls>> {
        self.tls.all().into_iter().find(|tls| tls.name == name)
    }

    /// `None` if tiered storage is off.
    #[must_use]
    pub fn remote_store(&self) -> Option<Arc<objects::Metrics>> {
        self.remote_store.clone()
    }

    /// A log message with its fields for each core and log dir. It does not wait for a stuck core.
    #[must_use]
    pub fn activity(&self) -> Vec<(&'static str, Vec<(&'static str, String)>)> {
        let identity = &self.identity;
        let now = crate::clock::mono();
        let cores = (0..).zip(self.stats()).map(|(core, stats)| {
            let is_shard = core < identity.shards;
            let mut fields = Vec::new();
            if is_shard {
                let began = identity.shared.loads.turn_began(CoreId(core));
                let state = match began {
                    _ if self.inboxes[usize::from(core)].is_stuck() => "stuck",
                    Some(_) => "busy",
                    None => "idle",
                };
                fields.extend([("shard", core.to_string()), ("state", state.to_owned())]);
                fields.extend(began.map(|began| ("turn_ms", now.since(began).as_millis().to_string())));
            }
            let counts = [
                ("turns", stats.turns),
                ("connections", stats.connections),
                ("jobs", stats.jobs),
                ("channel_backlog", stats.channel_backlog),
            ];
            fields.extend(counts.map(|(name, count)| (name, count.to_string())));
            (if is_shard { "shard activity" } else { "quorum activity" }, fields)
        });
        let dirs = identity.dirs.iter().map(|dir| {
            let in_flight =
                [("writes", Operation::Write), ("syncs", Operation::Sync), ("jobs", Operation::Job)];
            let mut fields = vec![("dir", dir.path.display().to_string())];
            fields.extend(in_flight.map(|(name, it)| (name, dir.activity.in_flight_count(it).to_string())));
            ("log dir activity", fields)
        });
        cores.chain(dirs).collect()
    }

    /// The published counters of each core.
    #[must_use]
    pub fn stats(&self) -> Vec<Snapshot> {
        self.stats.iter().map(|stats| stats.read()).collect()
    }
}
