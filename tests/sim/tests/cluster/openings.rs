//! Fault sequences that start some rough runs, because random plans seldom produce them. The seed decides
//! their timing.

use protocol::{ApiKey, Rng};

use crate::clients::{KEPT, LOOSE};
use crate::plan::{BROKER_PORT, Fault, FaultKind, Plan, Reach, Target, Work, pick};

impl Plan {
    /// Sometimes prepends a fault sequence to the plan, and postpones the other faults.
    pub fn maybe_add_opening(&mut self, rng: &mut Rng) {
        let opening = match rng.below(16) {
            0..4 => {
                self.clients.push(Work::Produce(LOOSE));
                leaders_take_turns(rng)
            }
            4 | 5 => responses_come_late(rng, &self.brokers),
            6 => controller_is_isolated(rng),
            7 => self.duplicate_a_broker(rng),
            8 | 9 => return self.add_moves(rng),
            10 => a_proposal_is_retried(rng, &self.brokers),
            _ => return,
        };
        let length_ms = opening.iter().map(|fault| fault.at_ms + fault.for_ms).max().unwrap_or(0) + 1_000;
        self.faults.iter_mut().for_each(|fault| fault.at_ms += length_ms);
        self.faults.splice(..0, opening);
        self.length_ms += length_ms;
    }
}

/// Blocks replication and restarts successive leaders. Each replica then has leader epochs that the others
/// lack, and the first leader, which may be re-elected, has the longest log.
fn leaders_take_turns(rng: &mut Rng) -> Vec<Fault> {
    let mut faults = Vec::new();
    let mut at_ms = 2_000 + rng.below(3_000);
    for _ in 0..2 + rng.below(2) {
        faults.push(restart(rng, at_ms, Target::LeaderOf(LOOSE)));
        at_ms += 1_000 + rng.below(1_500);
    }
    let reach = Reach { others: 0x7f, blocks_inbound: true, blocks_outbound: true, port: Some(BROKER_PORT) };
    faults.insert(
        0,
        Fault { at_ms: 500, for_ms: at_ms, target: Target::All, kind: FaultKind::Partition(reach) },
    );
    faults
}

/// A broker leaves its ISRs, rejoins and leaves again. AlterPartition responses are delayed, so leaders see
/// the changes only in the metadata.
fn responses_come_late(rng: &mut Rng, brokers: &[i32]) -> Vec<Fault> {
    let target = Target::Node(pick(rng, brokers) as usize);
    let again_ms = 1_500 + rng.below(2_000);
    let for_ms = again_ms + 200 + rng.below(1_000);
    let late = Fault { at_ms: 0, for_ms, target: Target::All, kind: FaultKind::Late(ApiKey::AlterPartition) };
    vec![late, restart(rng, 200, target), restart(rng, again_ms, target)]
}

/// A follower leaves an ISR, rejoins and falls behind again. Its leader gets neither the AlterPartition
/// response nor the metadata, so it first learns of the committed change from the rejection of its retry.
fn a_proposal_is_retried(rng: &mut Rng, brokers: &[i32]) -> Vec<Fault> {
    let fault = |at_ms, for_ms, kind| Fault { at_ms, for_ms, target: Target::LeaderOf(KEPT), kind };
    let others = 1 << pick(rng, brokers);
    let reach = Reach { others, blocks_inbound: true, blocks_outbound: true, port: Some(BROKER_PORT) };
    let late_ms = 1_000 + rng.below(1_000);
    let mut faults = vec![
        fault(0, 5_000, FaultKind::Partition(reach)),
        fault(5_000, late_ms, FaultKind::Late(ApiKey::AlterPartition)),
        fault(5_000, late_ms + 1_500, FaultKind::Late(ApiKey::Fetch)),
        fault(4_900 + late_ms, 1_500, FaultKind::Partition(reach)),
    ];
    // Each breaks half of the connections.
    faults.extend([fault(4_900 + late_ms, 0, FaultKind::Reset); 4]);
    faults
}

/// The controller stays isolated long after its successor is elected.
fn controller_is_isolated(rng: &mut Rng) -> Vec<Fault> {
    let kind =
        FaultKind::Partition(Reach { others: 0x7f, blocks_inbound: true, blocks_outbound: true, port: None });
    vec![Fault { at_ms: 200, for_ms: 15_000 + rng.below(3_000), target: Target::Controller, kind }]
}

fn restart(rng: &mut Rng, at_ms: u64, target: Target) -> Fault {
    Fault { at_ms, for_ms: rng.below(200), target, kind: FaultKind::Stop }
}
