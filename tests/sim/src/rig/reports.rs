//! Reads a core's counters, as the admin server does.

use broker::metrics::RejectedCounts;
use broker::report::{Report, ReportRequest, ShardReport};

use crate::rig::Rig;

pub fn rejected_counts(rig: &Rig, core: u16) -> RejectedCounts {
    let Some(Report::Core(report)) = rig.running().look(core, &ReportRequest::Core) else {
        panic!("it has a core")
    };
    report.rejected
}

pub fn report(rig: &Rig, core: u16) -> ShardReport {
    let Some(Report::Core(report)) = rig.running().look(core, &ReportRequest::Core) else {
        panic!("it is a core")
    };
    report.shard.expect("it is a shard")
}
