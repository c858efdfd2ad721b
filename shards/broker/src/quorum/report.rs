//! Reports this node's quorum state to the admin server and the simulator.

use std::sync::Arc;

use metadata::image::Image;
use raft::{Raft, RoleName};

use super::Quorum;
use crate::report::{CoreReport, QuorumReport};

impl Quorum {
    /// The Raft state and the last published image, once the quorum runs. The simulator compares them across
    /// nodes.
    #[must_use]
    pub fn state(&self) -> Option<(&Raft, &Arc<Image>)> {
        self.running.as_ref().map(|running| (&running.raft, &self.node.image))
    }

    pub(super) fn core_report(&self) -> Box<CoreReport> {
        let mut report = CoreReport::of(&self.node);
        report.watchdog = self
            .lifecycle
            .as_ref()
            .and_then(|lifecycle| lifecycle.watchdog())
            .map(|it| it.report(&self.node));
        report.quorum = self.running.as_ref().map(|running| {
            let at = running.raft.leader_and_epoch();
            let log = running.raft.log_position();
            QuorumReport {
                leader: at.leader,
                leader_contact: running.last_leader_contact.map(|(_, at)| at),
                epoch: at.epoch,
                state: state_of(running.raft.role()),
                high_watermark: running.raft.committed(),
                log_end: log.end,
                log_end_epoch: log.epoch,
                voters: running.raft.voters().list().len() as u64,
                vote: running.raft.vote(),
                has_uncommitted_voters: running.raft.has_uncommitted_voters(),
                leaders_seen: running.leaders_seen,
                snapshot: running.snapshots.last_written,
                snapshots_read: running.snapshots.loaded_count,
                backlog_rejections: running.controller.backlog_rejections(),
                early_fencings: running.controller.early_fencings(),
                is_active: running.controller.is_active(),
                counts: self.counts,
            }
        });
        report
    }
}

/// The role's name in Kafka's metrics.
fn state_of(role: RoleName) -> &'static str {
    match role {
        RoleName::Unattached => "unattached",
        RoleName::Voted => "unattached-voted",
        RoleName::Prospective => "prospective",
        RoleName::Candidate => "candidate",
        RoleName::Leader => "leader",
        RoleName::Follower => "follower",
        RoleName::Observer => "observer",
        RoleName::Resigned => "resigned",
    }
}
