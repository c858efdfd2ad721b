//! Appends that are written in slices, and cut between two of them, with the usual audit.

use sim::disk::Crash;
use sim::node::files::Hold;
use sim::seeds;

use crate::clients::{KEPT, partitions_of};
use crate::hung_disks::{FAST, Scenario};
use crate::plan::{FaultKind, FaultProfile, Plan, Reach};

/// With these, a batch of one small record is cut within its header and within the record.
const SLICES_COUNT: usize = 4;
const CUT_OFF: Reach = Reach { others: u8::MAX, blocks_inbound: true, blocks_outbound: true, port: None };

/// Lets `fault` hit a node whose appends, as leader and as follower, have stopped after `slice` slices.
fn cut(seed: u64, slice: usize, fault: FaultKind) {
    let mut scenario = Scenario::new(seed, &[FAST]);
    let victim = scenario.simulation.on(|cluster| cluster.audit.leader_of(KEPT)).expect("it is led");
    let met = scenario.simulation.on(|cluster| {
        let node = cluster.hosts[victim].node.as_mut().expect("it runs");
        node.slices_count = SLICES_COUNT;
        node.hold.after_slice = Some(slice);
        cluster.hosts[victim].disk.faults_met()
    });
    let has_torn_log = |scenario: &Scenario| {
        scenario.simulation.on(|cluster| {
            let node = cluster.hosts[victim].node.as_ref().expect("it runs");
            node.held_appends().any(|path| path.to_string_lossy().contains(KEPT))
        })
    };
    pass_until(&mut scenario, "a write stops", has_torn_log);
    scenario.simulation.inflict(
        victim,
        fault,
        if matches!(fault, FaultKind::Partition(_)) { 2_500 } else { 300 },
    );
    match fault {
        FaultKind::FullDisk => scenario.simulation.on(|cluster| {
            let host = &cluster.hosts[victim];
            let path = host.node.iter().flat_map(|node| node.held_appends()).next().expect("one is held");
            host.disk.set_full(path.ancestors().nth(2).map(Into::into));
        }),
        FaultKind::Partition(_) => {
            pass_until(&mut scenario, "others are elected", |it| it.in_sync_count(victim) == 0);
            // The node learns of the election before it writes the rest.
            scenario.simulation.pass(2_500);
        }
        _ => pass_until(&mut scenario, "the node is gone", |it| {
            it.simulation.on(|cluster| cluster.hosts[victim].node.is_none())
        }),
    }
    scenario.simulation.on(|cluster| {
        if let Some(node) = &mut cluster.hosts[victim].node {
            node.hold = Hold::default();
            node.release(&mut cluster.queue);
        }
    });
    if matches!(fault, FaultKind::FullDisk) {
        assert!(scenario.simulation.on(|cluster| cluster.hosts[victim].disk.faults_met()) > met);
    }
    scenario.simulation.pass(500);
    pass_until(&mut scenario, "the node is in sync", |it| {
        it.in_sync_count(victim) == partitions_of(KEPT)
            && it.simulation.on(|cluster| cluster.audit.is_in_sync(victim, &cluster.hosts[victim]))
    });
    scenario.finish();
}

fn pass_until(scenario: &mut Scenario, what: &str, is_reached: impl Fn(&Scenario) -> bool) {
    for _ in 0..3_000 {
        if is_reached(scenario) {
            return;
        }
        scenario.simulation.pass(20);
    }
    panic!("not within a minute: {what}");
}

/// Consecutive seeds cut after consecutive slices.
fn for_seeds(first_slice: usize, fault: FaultKind) {
    let slice = |seed: u64| 1 + (first_slice - 1 + seed as usize % (SLICES_COUNT - 1)) % (SLICES_COUNT - 1);
    let failed = seeds::run("CUT", 1, |seed| cut(seed, slice(seed), fault)).failed;
    assert!(failed.is_empty(), "seeds that fail: {failed:?}");
}

#[test]
fn seeded_write_that_a_kill_cuts_at_any_slice_keeps_the_invariants() {
    for_seeds(1, FaultKind::Crash(Crash::Process, 0));
}

#[test]
fn seeded_write_that_a_power_loss_cuts_at_any_slice_keeps_the_invariants() {
    for_seeds(3, FaultKind::Crash(Crash::Machine, 0));
}

#[test]
fn seeded_write_that_a_full_disk_cuts_at_any_slice_keeps_the_invariants() {
    for_seeds(2, FaultKind::FullDisk);
}

#[test]
fn seeded_write_that_an_election_cuts_at_any_slice_keeps_the_invariants() {
    for_seeds(3, FaultKind::Partition(CUT_OFF));
}

#[test]
fn seeded_clusters_that_write_in_slices_keep_their_invariants_under_faults() {
    crate::sum_up(seeds::run("SLICED", 1, |seed| {
        let slices_count = 2 + (seed / 2 % 4) as usize;
        crate::run_plan(Plan { slices_count, ..Plan::new(seed, FaultProfile::Rough) })
    }));
}
