//! Changes a topic's replication factor. It starts the reassignments, and the controller completes them.
//!
//! Invariant: the factor is never lowered below `min.insync.replicas`, or on an internal topic.

use super::maintenance::drained;
use super::{all_applied, wait_until};
use crate::api::field::{self, missing};
use crate::api::lists::Empty;
use crate::api::topics::Replicate;
use crate::call::{Call, Failure};
use crate::kafka::context::Context;
use kafka_client::admin::configs::Resource;
use kafka_client::admin::replicas::reassign;
use kafka_client::balance::{Snapshot, with_replication_factor};
use kafka_client::cluster::{Partition, Topic};

pub fn post(call: &Call, context: &mut Context<'_>) -> Result<Empty, Failure> {
    let request: Replicate = field::read(&call.body);
    let name = &request.name.name("name")?;
    let factor = request.replication_factor.within("replicationFactor", 1..=i16::MAX.into())?;
    let factor = factor.ok_or_else(|| missing("replicationFactor"))? as usize;
    request.confirm.confirm("topic's name", name)?;
    let topic = context.topic(name)?;
    let mut snapshot = Snapshot::read(context.cluster())?;
    snapshot.record.add_drained(drained(context, snapshot.brokers.keys().copied())?);
    let plan = with_replication_factor(&snapshot, name, factor)?;
    if plan.is_empty() {
        return Err(Failure::invalid(format!("The replication factor is {factor} already.")));
    }
    if topic.partitions.iter().any(|partition| partition.replicas.len() > factor) {
        check_lowering(context, &topic, factor)?;
    }
    let count = plan.len();
    let targets = plan.into_iter().map(|(partition, replicas)| (partition, Some(replicas))).collect();
    all_applied(count, reassign(context.cluster(), &targets, true)?)?;
    let has_changed = |partition: &Partition| partition.replicas.len() == factor;
    wait_until(|| Ok(context.topic(name)?.partitions.iter().all(has_changed)));
    Ok(Empty {})
}

fn check_lowering(context: &mut Context<'_>, topic: &Topic, factor: usize) -> Result<(), Failure> {
    let name = &topic.name;
    if topic.is_internal {
        return Err(Failure::invalid(format!(
            "{name} is an internal topic, whose replicas the console does not remove."
        )));
    }
    let configs = context.cluster().describe_configs(Resource::Topic, name, false)?;
    let entry = configs.into_iter().find(|entry| entry.name == "min.insync.replicas");
    match entry.and_then(|entry| entry.value?.parse::<usize>().ok()) {
        Some(min_isr) if factor < min_isr => {
            Err(Failure::invalid(format!("The topic has min.insync.replicas={min_isr}. Lower that first.")))
        }
        _ => Ok(()),
    }
}
