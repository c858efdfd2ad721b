//! Runs the group simulation over many seeds.

use sim::groups;
use sim::seeds::{self, Outcome};

/// The default number of seeds.
const COUNT: u64 = 40;

#[test]
fn seeded_groups_stabilize_and_keep_committed_offsets() {
    let Outcome { reports, failed } = seeds::run("GROUPS", COUNT, groups::run);
    let sum = |count: fn(&groups::Report) -> u64| reports.iter().map(count).sum::<u64>();
    let starts = sum(|report| report.starts.into());
    let assignments = sum(|report| report.assignments);
    let commits = sum(|report| report.commits);
    let stabilizations = sum(|report| report.stabilizations.into());
    let compactions = sum(|report| report.compactions);
    println!(
        "{starts} starts, {assignments} assignments, {commits} commits, {stabilizations} times at rest, {compactions} compactions"
    );
    assert!(failed.is_empty(), "lives that fail: {failed:?}");
    let count = reports.len() as u64;
    let gets_somewhere = assignments > count * 5 && commits > count * 20 && compactions > count;
    assert!(count < COUNT || gets_somewhere, "too little happens in them");
    let deferred = [
        sum(|report| report.deferred.assignments),
        sum(|report| report.deferred.load_slices),
        sum(|report| report.deferred.maintenance_slices),
        sum(|report| report.deferred.list_slices),
        sum(|report| report.deferred.request_slices),
        sum(|report| report.deferred.responses),
        sum(|report| report.deferred.loans),
        sum(|report| report.deferred.event_loans),
        sum(|report| report.deferred.output_slices),
        sum(|report| report.deferred.queued_requests),
        sum(|report| report.deferred.message_slices),
    ];
    assert!(count < 10 || !deferred.contains(&0), "a sliced or deferred path is not reached: {deferred:?}");
}

/// A static member misses a generation, and the group is upgraded while that member rejoins.
#[test]
fn upgrade_beside_a_member_of_an_earlier_generation_gives_no_partition_two_owners() {
    assert!(groups::run(189_220_797_139_459).assignments > 0);
}
