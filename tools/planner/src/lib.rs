//! Plans the moves that balance a cluster. The planner is pure and knows no protocol.
//!
//! In order of priority it empties leaving brokers, replaces dead ones, relieves full disks, repairs rack
//! placement, and evens out replicas and then preferred leaders, each per topic and then in all.
//!
//! Invariants:
//! - no move changes a replication factor or fills a disk past the limit;
//! - a replica moves only to a rack that then has no more of its partition's replicas than its own had,
//!   unless its broker is emptied (see `racks`);
//! - only active brokers that stay get replicas, and only in log dirs without a cordon;
//! - a partition that is offline or has a move in flight is left alone;
//! - every stage gets closer to one goal at no cost to a more urgent one, so planning ends, and the plan for
//!   the result of a complete plan is empty.

#![forbid(unsafe_code)]

mod cluster;
mod disks;
mod even;
mod model;
mod placement;
mod plan;
mod racks;
mod repair;
#[cfg(test)]
mod tests;

pub use cluster::{
    Broker, BrokerId, BrokerState, Cluster, FutureReplica, Goals, LogDir, Partition, Replica, Scope, Topic,
};
pub use plan::{Load, Move, Obstacle, Plan, Problem, Reason, Warning};

use even::{Spread, Unit};
use model::Model;
use repair::Findings;

/// Nearly full disks can take many stages to trade replicas. The rest is then left to the next plan.
const STAGES_COUNT_MAX: usize = 32;
const STAGES_COUNT_MIN: usize = 4;
/// Replicas times stages. Stages after the first are only a forecast, so a large cluster gets fewer.
const WORK_MAX: usize = 1_000_000;

/// The time is about proportional to replicas times brokers.
pub fn plan(cluster: &Cluster, goals: &Goals) -> Plan {
    let mut model = Model::new(cluster, goals);
    let mut plan = Plan { before: model.loads(), ..Plan::default() };
    let replicas_count: usize = plan.before.iter().map(|load| load.replicas).sum();
    for stage in 0..(WORK_MAX / replicas_count.max(1)).clamp(STAGES_COUNT_MIN, STAGES_COUNT_MAX) {
        plan.problems = plan_stage(&mut model, goals);
        let moves = model.finish_stage();
        plan.is_partial = !moves.is_empty();
        if moves.is_empty() {
            break;
        }
        if stage == 0 { &mut plan.moves } else { &mut plan.later }.extend(moves);
    }
    plan.after = model.loads();
    plan
}

/// Applies the rules with the space that is free when the stage begins.
fn plan_stage(model: &mut Model, goals: &Goals) -> Vec<Problem> {
    let mut findings = Findings::default();
    if let Scope::Fill(broker) = goals.scope {
        if let Ok(node) = model.nodes.binary_search_by_key(&broker, |node| node.id) {
            let mut spread = Spread::new(model, Unit::ReplicasTo(node));
            spread.fill();
            spread.report_lack_of_space(&mut findings);
            Spread::new(model, Unit::Leaders).even_out();
        }
        return findings.into_problems(model);
    }

    let unhealthy = model.placements.iter().filter(|placement| !placement.is_healthy()).count();
    repair::mark_dead_brokers(model, goals, &mut findings);
    repair::evacuate(model, &mut findings);
    if goals.scope == Scope::All {
        repair::relieve_disks(model, &mut findings);
        match unhealthy {
            0 => repair::repair_racks(model, &mut findings),
            partitions => findings.add(Problem::Postponed { partitions }),
        }
    }
    Spread::new(model, Unit::NewReplicas).even_out();
    if unhealthy == 0 {
        if goals.scope == Scope::All {
            let mut spread = Spread::new(model, Unit::Replicas);
            spread.even_out();
            spread.report_lack_of_space(&mut findings);
        }
        Spread::new(model, Unit::Leaders).even_out();
    }
    findings.into_problems(model)
}
