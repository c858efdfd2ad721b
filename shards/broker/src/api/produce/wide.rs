//! A Produce of hundreds of topics is planned in steps (`budget.rs`). One of hundreds of batches leaves all
//! of them to a job, from which they return in steps (`requests/wakeups.rs`).
//!
//! Invariants:
//! - The steps count as the validation of a batch, so no later request of the connection overtakes them.
//! - No batch goes to its owner before the last topic is planned, since that may fail the whole request.

use bytes::{Buf, BytesMut};
use protocol::Map;
use protocol::client::produce::TopicProduceData;
use protocol::wire::{DecodeError, Reader, Str};

use super::{PlannedBatch, Planner, has_kafka_follower, refresh_config, validate};
use crate::api::gather::Gather;
use crate::api::waiting::Wait;
use crate::api::{Cx, Outcome};
use crate::connections::close::CloseReason;
use crate::messages::ids::PartitionKey;
use crate::messages::job::{JobResult, ValidatedBatch};
use crate::messages::partition::ShardResponse;
use crate::messages::timer::Timer;
use crate::messages::usage::Access;
use crate::node::Node;

/// A batch with its write, or a topic with its authorization, costs as much as this many entries of `Slices`.
const ITEM_ENTRIES_COUNT: usize = 2;
const FLEXIBLE_VERSION_MIN: i16 = 9;

/// A Produce with topics that wait for a step.
pub struct Planning {
    pub gather: Box<Gather>,
    body: BytesMut,
    /// The position of the next topic in `body`.
    at: usize,
    topics_count: usize,
    planner: Planner,
    planned: Vec<PlannedBatch>,
    is_exclusive: bool,
}

/// Whether a request has too many topics, or too many batches, for one turn.
#[inline]
pub(super) fn is_wide(node: &Node, count: usize) -> bool {
    count * ITEM_ENTRIES_COUNT > node.identity.slices.inline_entries_count
}

/// Starts a request that has been decoded once.
#[cold]
pub(super) fn start(cx: &mut Cx<'_>, body: BytesMut, gather: Box<Gather>) -> Outcome {
    let mut reader = Reader::new(&body);
    let Ok((id, topics_count)) = read_header(&mut reader, cx.head.version) else { return Outcome::MALFORMED };
    let planner = Planner::new(cx, id);
    let at = body.len() - reader.remaining();
    let planning =
        Planning { gather, body, at, topics_count, planner, planned: Vec::new(), is_exclusive: false };
    Box::new(planning).wait_for_step(cx)
}

/// Returns the transactional id, and the count of the topics that follow.
fn read_header<'a>(reader: &mut Reader<'a>, version: i16) -> Result<(Option<Str<'a>>, usize), DecodeError> {
    let is_flexible = version >= FLEXIBLE_VERSION_MIN;
    let id = reader.str_opt(is_flexible)?;
    let _acks = reader.i16()?;
    let _timeout_ms = reader.i32()?;
    Ok((id, reader.count_opt(is_flexible)?.ok_or(DecodeError::Null)?))
}

impl Planning {
    /// Plans the next topics, or dispatches the batches of all.
    pub fn step(mut self: Box<Self>, cx: &mut Cx<'_>) -> Outcome {
        cx.node.metrics.deferred.wide_request_steps += 1;
        let outcome = if self.topics_count == 0 {
            self.end(cx)
        } else {
            self.plan_next(cx).map(|()| self.wait_for_step(cx))
        };
        outcome.unwrap_or(Outcome::MALFORMED)
    }

    fn plan_next(&mut self, cx: &mut Cx<'_>) -> Result<(), DecodeError> {
        let Self { gather, body, planner, planned, .. } = self;
        let mut reader = Reader::new(&body[self.at..]);
        let mut count = 0;
        while count < cx.node.identity.slices.step_count && self.topics_count > 0 {
            let topic = TopicProduceData::decode(&mut reader, cx.head.version)?;
            self.topics_count -= 1;
            count += topic.partition_data.len().max(1);
            if !cx.node.stale_topics.is_empty() {
                refresh_config(cx, &topic);
            }
            let partitions = topic.partition_data.iter().map(|it| (it.index, it.records.as_deref()));
            planner.plan_topic(
                cx,
                (Str(topic.name.as_bytes()), topic.topic_id),
                partitions,
                body,
                gather,
                planned,
            );
        }
        self.at = body.len() - reader.remaining();
        self.is_exclusive |= std::mem::take(&mut cx.is_exclusive);
        Ok(())
    }

    fn wait_for_step(self: Box<Self>, cx: &mut Cx<'_>) -> Outcome {
        cx.validating += 1;
        cx.node.steps.push_back(Timer::WideProduce(cx.request));
        cx.wait(Wait::Planning(self))
    }

    fn end(self, cx: &mut Cx<'_>) -> Result<Outcome, DecodeError> {
        // The watchdog has not known of these partitions, and the producer sends their batches again.
        if cx.client.usage.as_ref().is_some_and(|usage| usage.is_cut()) {
            return Ok(Outcome::Close(CloseReason::StuckShard));
        }
        let Self { mut gather, body, planner, mut planned, is_exclusive, .. } = self;
        let (id, _) = read_header(&mut Reader::new(&body), cx.head.version)?;
        planner.end(cx, id, &body, &mut gather, &mut planned);
        cx.is_exclusive = is_exclusive || has_kafka_follower(cx.node, &gather, &planned);
        dispatch(cx, body, &mut gather, planned);
        Ok(cx.wait_for(gather))
    }
}

/// Has one job split the body into its batches, and validate them.
#[cold]
pub(super) fn dispatch(
    cx: &mut Cx<'_>,
    mut body: BytesMut,
    gather: &mut Gather,
    mut planned: Vec<PlannedBatch>,
) {
    if gather.repeats {
        let last_of: Map<PartitionKey, u32> = planned.iter().map(|batch| (batch.key, batch.entry)).collect();
        for batch in planned.extract_if(.., |batch| last_of[&batch.key] != batch.entry) {
            gather.fill(batch.entry, ShardResponse::Superseded);
        }
    }
    if planned.is_empty() {
        return;
    }
    for batch in &planned {
        cx.client.record_use(batch.key, Access::Unrepeatable);
        cx.node.metrics.topics.on_batch(&mut cx.trace.topics, batch.metrics_slot);
    }
    let request = cx.request;
    cx.validating += planned.len() as u32;
    cx.effects.codec_job(move |scratch| {
        let mut consumed = 0;
        let validated = planned.into_iter().map(|PlannedBatch { entry, key, at, len, rules, .. }| {
            body.advance(at - consumed);
            consumed = at + len;
            let mut records = body.split_to(len);
            let verdict = validate(&mut records, &rules, scratch);
            ValidatedBatch { request, entry, key, records, verdict }
        });
        JobResult::Validated(validated.collect())
    });
}
