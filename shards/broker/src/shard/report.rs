//! Builds a shard's reports for the admin server from the state of its modules.

use std::sync::Arc;

use crate::api::requests::Requests;
use crate::coordinators::Coordinators;
use crate::partitions::Partitions;
use crate::share::Shares;
use crate::node::Node;
use crate::report::{BrokersReport, CoreReport, Question, Report, ShardReport};

impl Report {
    pub(super) fn of_shard(
        question: &Question,
        node: &Node,
        requests: &Requests,
        partitions: &Partitions,
        coordinators: &Coordinators,
        shares: &Shares,
    ) -> Self {
        match question {
            Question::Alive => Self::Alive,
            Question::Core => {
                let (mut report, rebalances) = (CoreReport::of(node), node.metrics.rebalances);
                report.shard = Some(ShardReport {
                    cleaner: partitions.cleaner(),
                    remote_reads: partitions.report_remote_reads(),
                    quotas_uncounted: node.quotas.uncounted,
                    loads: node.metrics.loads,
                    share_writes: node.metrics.share_writes,
                    rebalances: [rebalances.consumer, rebalances.share, rebalances.streams],
                    share_coordinators: coordinators.count_share_coordinators(),
                    share: shares.report(node),
                    moves: node.metrics.moves,
                    throttled_bytes: partitions.replication.throttles.total_bytes,
                    transaction_timeout_ms_max: node.identity.config.fixed.transaction_max_timeout_ms as u64,
                    ..requests.report()
                });
                Self::Core(report)
            }
            Question::Topics(from) => Self::topics(node, *from),
            Question::Partitions(keys) => Self::Partitions(partitions.report(keys)),
            Question::Groups(from) => coordinators.count_groups(from),
            Question::Clients(behind) => requests.clients(*behind),
            Question::GroupEvents(group) => Self::GroupEvents(node.group_events.of(group)),
            Question::Positions(from) => coordinators.report_positions(from),
            Question::Brokers => {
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
