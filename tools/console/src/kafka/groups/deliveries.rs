//! The delivery counts of a share group's unfinished records, as its share coordinators store them (KIP-932).
//! A delivery is stored when it ends, so one in flight is not counted. The requests need ClusterAction.
//!
//! Invariant: ReadShareGroupState carries `READ_ONLY_EPOCH`. With a real leader epoch, even the stored one,
//! the coordinator would take the console for the partition's leader.

use super::lag;
use super::listing;
use crate::api::groups::{DeliveredRange, Deliveries, GroupType};
use crate::api::lists::Int64;
use crate::call::{Call, Failure, Kind};
use crate::kafka::context::Context;
use crate::kafka::offsets;
use crate::kafka::page::Page;
use crate::kafka::warnings::{Warnings, checked};
use client::{Connection, Error};
use kafka_client::admin::offsets::EARLIEST;
use kafka_client::cluster::{Route, Topic};
use protocol::ErrorCode;
use protocol::client::find_coordinator::FindCoordinatorRequest;
use protocol::client::read_share_group_state::{self as read, ReadShareGroupStateRequest, StateBatch};
use protocol::enums::{CoordinatorType, ShareRecordState};
use protocol::types::READ_ONLY_EPOCH;
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// Each partition costs a request.
const PARTITIONS_COUNT_MAX: usize = 100;
const MISSING: &str = "Some delivery counts are missing";

type SharePartition<'a> = (&'a Topic, i32);

pub fn get(call: &Call, context: &mut Context<'_>) -> Result<Deliveries, Failure> {
    let page = Page::of(call)?;
    let brokers = context.brokers()?;
    let topics = context.topics()?;
    let group = listing::find(&brokers, &topics, call.required("id")?)?;
    if group.kind != GroupType::Share {
        return Err(Failure::invalid("Only a share group has delivery counts."));
    }
    let mut positions = lag::committed_by(&brokers, &group)?;
    positions.retain(|(_, position)| position.offset.is_some() && position.lag != Some(0));
    positions.sort_by_key(|(_, position)| Reverse(position.lag));
    let partitions = positions.iter().filter_map(|((topic, index), _)| Some((topics.get(topic)?, *index)));
    let partitions = partitions.take(PARTITIONS_COUNT_MAX);
    let mut warnings = Warnings::default();
    let led =
        partitions.clone().filter_map(|(it, index)| Some((&*it.name, topics.partition(&it.name, index)?)));
    let starts = offsets::bounds(&brokers, led, EARLIEST, &mut warnings);
    let work = by_coordinator(context, &group.id, partitions, &mut warnings)?;
    let results = brokers.each(&work, |connection, partitions| {
        let mut states = Vec::new();
        for &partition in partitions {
            let state = state_of(connection, &group.id, partition)?;
            let code = state.error_code;
            states.push((partition, state));
            // Kafka would reject the others too, and log an error for each.
            if code == ErrorCode::InvalidRequest.code() {
                break;
            }
        }
        Ok(states)
    });
    let mut rows = Vec::new();
    for states in results.into_values() {
        for (partition, state) in warnings.ok(MISSING, states).unwrap_or_default() {
            let batches = warnings.ok(MISSING, unfinished(state)).unwrap_or_default();
            rows.extend(batches.into_iter().map(|batch| (partition, batch)));
        }
    }
    rows.sort_by_key(|&((topic, index), ref batch)| (Reverse(batch.delivery_count), &topic.name, index));
    let page = page.rows(rows, |((topic, index), batch)| DeliveredRange {
        topic: topic.name.clone(),
        partition: index,
        first_offset: Int64(batch.first_offset),
        last_offset: Int64(batch.last_offset),
        log_start_offset: starts.get(&topic.name, index).map(Int64),
        delivery_count: batch.delivery_count,
        archiving: batch.delivery_state == ShareRecordState::Archiving.code(),
    });
    let skipped_partitions = positions.len().saturating_sub(PARTITIONS_COUNT_MAX);
    Ok(Deliveries { page, skipped_partitions, warnings: warnings.list() })
}

fn by_coordinator<'a>(
    context: &mut Context<'_>,
    group: &str,
    partitions: impl Iterator<Item = SharePartition<'a>>,
    warnings: &mut Warnings,
) -> Result<BTreeMap<i32, Vec<SharePartition<'a>>>, Failure> {
    let keys: BTreeMap<String, SharePartition<'a>> =
        partitions.map(|(topic, index)| (format!("{group}:{}:{index}", topic.id), (topic, index))).collect();
    let request = FindCoordinatorRequest {
        key_type: CoordinatorType::Share.code(),
        coordinator_keys: keys.keys().map(|key| key.as_str().into()).collect(),
        ..Default::default()
    };
    let coordinators = context.cluster().call("findCoordinator", Route::Any, |connection| {
        Ok(connection.call_highest(&request)?.into_owned().coordinators)
    })?;
    let mut work: BTreeMap<i32, Vec<_>> = BTreeMap::new();
    for found in coordinators {
        match checked(found.error_code, found.error_message.as_deref()) {
            Ok(()) => work.entry(found.node_id).or_default().extend(keys.get(&*found.key).copied()),
            Err(failure) if failure.kind == Kind::Denied => {
                return Err(Failure::denied(
                    "Delivery counts need the ClusterAction operation on the cluster.",
                ));
            }
            Err(failure) => warnings.add(MISSING, &failure),
        }
    }
    Ok(work)
}

fn state_of(
    connection: &mut Connection,
    group: &str,
    (topic, partition): SharePartition<'_>,
) -> Result<read::PartitionResult<'static>, Error> {
    let partitions = vec![read::PartitionData { partition, leader_epoch: READ_ONLY_EPOCH }];
    let topics = vec![read::ReadStateData { topic_id: topic.id, partitions }];
    let response = connection.call_highest(&ReadShareGroupStateRequest { group_id: group.into(), topics })?;
    let state = response.into_owned().results.into_iter().flat_map(|topic| topic.partitions).next();
    state.ok_or(Error::Missing("partition"))
}

/// The offset ranges that were delivered, and wait for another delivery or for their dead letters.
fn unfinished(mut state: read::PartitionResult<'_>) -> Result<Vec<StateBatch>, Failure> {
    if state.error_code == ErrorCode::InvalidRequest.code() {
        return Err(Failure::unavailable("Their share coordinator runs Kafka or an older Corelog."));
    }
    checked(state.error_code, state.error_message.as_deref())?;
    let states = [ShareRecordState::Available.code(), ShareRecordState::Archiving.code()];
    state.state_batches.retain(|batch| batch.delivery_count > 0 && states.contains(&batch.delivery_state));
    Ok(state.state_batches)
}
