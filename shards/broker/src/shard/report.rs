//! Builds a shard's reports for the admin server from the state of its modules.

use std::sync::Arc;

use crate::api::requests::Requests;
use crate::coordinators::Coordinators;
use crate::node::Node;
use crate::partitions::Partitions;
use crate::report::{
    BrokersReport, CoordinatorLoads, CoreReport, Report, ReportRequest, ShardReport, ThrottledBytes,
};
use crate::share::Shares;

impl Report {
    pub(super) fn of_shard(
        request: &ReportRequest,
        node: &Node,
        requests: &Requests,
        partitions: &Partitions,
        coordinators: &Coordinators,
        shares: &Shares,
    ) -> Self {
        match request {
            ReportRequest::Alive => Self::Alive,
            ReportRequest::Core => {
                let mut report = CoreReport::of(node);
                let [transaction, group, share] = node.metrics.loads;
                let [sent, received, _] = partitions.table.replication.throttles.total_bytes;
                report.shard = Some(ShardReport {
                    tail: partitions.tail_counts(),
                    scrub: partitions.scrub_counts(),
                    cleaner: partitions.cleaner(),
                    remote_reads: partitions.report_remote_reads(),
                    quotas_uncounted: node.quotas.uncounted,
                    loads: CoordinatorLoads { transaction, group, share },
                    share_writes: node.metrics.share_writes,
                    rebalances: node.metrics.rebalances,
                    share_coordinators: coordinators.count_share_coordinators(),
                    share: shares.report(node),
                    moves: node.metrics.moves,
                    throttled_bytes: ThrottledBytes { sent, received },
                    transaction_timeout_ms_max: node.identity.config.fixed.transaction_max_timeout_ms as u64,
                    ..requests.report()
                });
                report.windows.extend(requests.all_connections().windows().filter_map(|it| it.grant));
                Self::Core(report)
            }
            ReportRequest::Topics(from) => Self::topics(node, *from),
            ReportRequest::Partitions(keys) => Self::Partitions(partitions.table.report(keys)),
            ReportRequest::Groups(from) => coordinators.count_groups(from),
            ReportRequest::Clients(behind) => requests.clients(*behind),
            ReportRequest::GroupEvents(group) => Self::GroupEvents(node.group_events.of(group)),
            ReportRequest::Positions(from) => coordinators.report_positions(from),
            ReportRequest::SlowRequests(after) => requests.all_connections().report_slow_requests(*after),
            ReportRequest::PendingRequests(now) => requests.report_pending(node, *now),
            ReportRequest::OngoingStalls(now, keys) => {
                Self::OngoingStalls(partitions.ongoing_stalls(node.core, keys, *now))
            }
            ReportRequest::Connections(behind) => requests.all_connections().report(node, *behind),
            ReportRequest::Quotas(from) => Self::quotas(node, *from),
            ReportRequest::Brokers => {
                let method = node.authentication.config.inter_broker.clone();
                Self::Brokers(Box::new(BrokersReport {
                    image: Arc::clone(&node.image),
                    listener: node.layers.node.inter_broker_listener.clone(),
                    login: method.map(|method| (method, node.identity.config.mechanisms.clone())),
                }))
            }
        }
    }
}
