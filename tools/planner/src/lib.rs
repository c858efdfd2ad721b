//! Plans the moves that balance a cluster. The planner is pure and knows no protocol.
//!
//! In order of priority it empties leaving brokers, replaces dead brokers and failed log dirs, relieves full
//! disks, repairs rack placement, evens out replicas, levels bytes and bytes written, levels each broker's
//! log dirs, evens out preferred leaders, and levels their traffic. What cannot be done is reported, and
//! holds up only the partitions concerned.
//!
//! Invariants:
//! - no move changes a replication factor or fills a disk past the limit;
//! - a replica moves only to a rack that then has no more of its partition's replicas than its own had,
//!   unless it is lost or its broker is emptied (see `racks`);
//! - only active brokers that stay get replicas, and only in log dirs without a cordon;
//! - no new replica list names a cordoned or unregistered broker;
//! - bytes are levelled by how full the disks are, less what retention gives back, and that leaves no disk
//!   fuller than the fullest was;
//! - a partition that is offline or has a move in flight is left alone;
//! - every stage gets closer to one goal at no cost to a more urgent one, so planning ends, and the plan for
//!   the result of a complete plan is empty.

#![forbid(unsafe_code)]

mod cluster;
mod disks;
mod even;
mod loads;
mod log_dirs;
mod measure;
mod model;
mod placement;
mod plan;
mod quotas;
mod racks;
mod repair;
mod spelling;
#[cfg(test)]
mod tests;

pub use cluster::{
    Broker, BrokerId, BrokerState, Cluster, FutureReplica, Goals, LogDir, Partition, Replica,
    SEPARATE_DISKS_PERCENT, Scope, Topic,
};
pub use plan::{DirLoad, Load, Move, Obstacle, Plan, Problem, Reason, Warning};

use even::{Spread, Unit};
use model::Model;
use repair::Findings;

/// Nearly full disks can take many stages to trade replicas. The rest is then left to the next plan.
const STAGES_COUNT_MAX: usize = 32;
const STAGES_COUNT_MIN: usize = 4;
/// Replicas times stages. Stages after the first are only a forecast, so a large cluster gets fewer.
const WORK_MAX: usize = 800_000;
/// No stage begins after this many steps have been considered.
const STEPS_COUNT_MAX: u64 = 25_000_000;

/// The time is about proportional to replicas times brokers, and bounded for a large cluster.
pub fn plan(cluster: &Cluster, goals: &Goals) -> Plan {
    plan_with_work(cluster, goals).0
}

/// The plan without its `later` moves, and with the result of the others. It is partial if more would follow.
pub fn plan_first_stage(cluster: &Cluster, goals: &Goals) -> Plan {
    let mut model = Model::new(cluster, goals);
    let mut plan = Plan { before: model.loads(false), ..Plan::default() };
    (plan.problems, plan.warnings) = plan_stage(&mut model, goals).into_problems(&model);
    plan.moves = model.finish_stage();
    plan.after = model.loads(true);
    plan.elections = model.elections_count();
    if !plan.moves.is_empty() {
        let left = plan_stage(&mut model, goals).into_problems(&model);
        plan.is_partial = !model.finish_stage().is_empty();
        if !plan.is_partial {
            (plan.problems, plan.warnings) = left;
        }
    }
    plan.warnings.extend(spelling::warnings(cluster, goals, &plan.after));
    plan
}

/// Also returns the number of steps that it has considered.
fn plan_with_work(cluster: &Cluster, goals: &Goals) -> (Plan, u64) {
    let mut model = Model::new(cluster, goals);
    let mut plan = Plan { before: model.loads(false), ..Plan::default() };
    let replicas_count: usize = plan.before.iter().map(|load| load.replicas).sum();
    for stage in 0..(WORK_MAX / replicas_count.max(1)).clamp(STAGES_COUNT_MIN, STAGES_COUNT_MAX) {
        (plan.problems, plan.warnings) = plan_stage(&mut model, goals).into_problems(&model);
        let moves = model.finish_stage();
        plan.is_partial = !moves.is_empty();
        if stage == 0 { &mut plan.moves } else { &mut plan.later }.extend(moves);
        if !plan.is_partial || model.work() > STEPS_COUNT_MAX {
            break;
        }
    }
    plan.after = model.loads(true);
    plan.elections = model.elections_count();
    plan.warnings.extend(spelling::warnings(cluster, goals, &plan.after));
    (plan, model.work())
}

/// Applies the rules with the space that is free when the stage begins.
fn plan_stage(model: &mut Model, goals: &Goals) -> Findings {
    let mut findings = Findings::default();
    if let Scope::Fill(broker) = goals.scope {
        if let Ok(node) = model.nodes.binary_search_by_key(&broker, |node| node.id) {
            let mut spread = Spread::new(model, Unit::ReplicasTo(node));
            spread.fill();
            spread.report_obstacles(&mut findings);
            Spread::new(model, Unit::Leaders).even_out();
        }
        return findings;
    }

    let is_all = goals.scope == Scope::All;
    repair::mark_dead_brokers(model, goals, &mut findings);
    let evens_counts = quotas::apply(model, goals);
    repair::evacuate(model, goals, &mut findings);
    if is_all {
        repair::relieve_disks(model, &mut findings);
        repair::repair_racks(model, &mut findings);
        if let partitions @ 1.. = model.placements.iter().filter(|it| !it.is_healthy()).count() {
            findings.add(Problem::Postponed { partitions });
        }
    }
    // The partitions that this stage repairs can take part in the next. Evening out without them would make
    // moves that it then has to undo.
    let is_repairing = model.placements.iter().any(|it| it.is_changed() && !it.is_healthy());
    let may_add_moves = is_all && !is_repairing;

    let mut spread = Spread::new(model, Unit::NewReplicas);
    spread.even_out();
    if may_add_moves {
        spread = Spread::new(model, Unit::Replicas);
        if evens_counts {
            spread.even_out();
        }
    }
    findings.warnings.extend(spread.level(goals, may_add_moves));
    if may_add_moves && evens_counts {
        spread.report_obstacles(&mut findings);
    }
    findings.warnings.extend(log_dirs::level(model, goals, may_add_moves));
    if !is_repairing {
        let mut spread = Spread::new(model, Unit::Leaders);
        spread.even_out();
        findings.warnings.extend(spread.level(goals, may_add_moves));
    }
    findings
}
