//! Requests that ask the owners of any number of partitions, such as ListOffsets and DeleteRecords.
//!
//! An API gives a function that makes a [`Plan`] of the request, and one that makes the response of a
//! [`Gather`]. Neither changes the node. A small request runs both inline, and sends its items at once. A
//! *wide* one is planned in a job, sends its items in steps (`budget.rs`), and is encoded in another job.
//!
//! Invariants:
//! - A shard plans and sends one wide request at a time, in arrival order, which bounds the memory of plans.
//! - A gather has entries only for the items that were sent, so each without a result is in flight.
//! - As in Kafka, a request that changes partitions is sent to its end even if its connection is reset. Not
//!   so if the watchdog has closed the connection, since its client has long gone on elsewhere.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::BytesMut;
use coordinator::Request;
use coordinator::messages::{Client as GroupClient, Marker};
use protocol::{ApiKey, Message, PartitionIndex, Uuid};

use super::gather::{Finish, Gather};
use super::read_only::{self, ReadCx};
use super::waiting::Wait;
use super::{Cx, Outcome};
use crate::coordinators;
use crate::messages::client::Client;
use crate::messages::effect::Effects;
use crate::messages::ids::{CoreId, PartitionKey, RequestRef, Requester};
use crate::messages::job::{JobQueue, JobResult};
use crate::messages::mesh::Mesh;
use crate::messages::plan::{Plan, PlanError, PlanItem, Planned};
use crate::messages::request_head::RequestHead;
use crate::messages::timer::Timer;
use crate::messages::usage::{Access, Usage};
use crate::node::Node;

/// About the size of a partition in a request. A body is decoded in a job if it may have too many.
pub const PARTITION_SIZE: usize = 16;
/// The change of a partition with its file work costs as much as this many entries of `Slices`.
const CHANGE_ENTRIES_COUNT: usize = 2;

/// Decodes and authorizes a request body.
pub trait Planner: FnOnce(&ReadCx<'_>, &[u8]) -> Result<Plan, PlanError> + Send + 'static {}
impl<F: FnOnce(&ReadCx<'_>, &[u8]) -> Result<Plan, PlanError> + Send + 'static> Planner for F {}

/// An API whose response depends only on the results of its partitions.
pub trait Respond: 'static {
    fn response(gather: &Gather) -> impl Message<'_>;
}

/// A topic that a request names, as the image has it.
#[derive(Clone, Copy)]
pub struct NamedTopic(Option<(Uuid, usize)>);

/// A shard's wide requests that have items to send, oldest first. Some may have lost their connections.
#[derive(Default)]
pub struct WideRequests {
    queue: VecDeque<(Origin, Stage)>,
    /// The first request has a step or a job in flight.
    is_running: bool,
}

/// What a request keeps of its connection.
struct Origin {
    request: RequestRef,
    head: RequestHead,
    usage: Option<Arc<Usage>>,
}

enum Stage {
    Unplanned(Box<dyn Planner>, BytesMut, Box<Client>),
    Planning,
    Sending(Plan),
    Failed(PlanError),
}

impl NamedTopic {
    #[must_use]
    pub fn find(cx: &ReadCx<'_>, name: &str) -> Self {
        Self(cx.node.image.topic_named(name).map(|topic| (topic.id, topic.partitions.len())))
    }

    #[must_use]
    pub fn exists(self) -> bool {
        self.0.is_some()
    }

    /// `None` if the topic or the partition does not exist.
    #[must_use]
    pub fn key(self, partition: i32) -> Option<PartitionKey> {
        let (topic, count) = self.0?;
        let key = PartitionKey { topic, partition: PartitionIndex(partition) };
        usize::try_from(partition).is_ok_and(|index| index < count).then_some(key)
    }
}

impl WideRequests {
    /// Begins a step. Returns the request that it is for.
    pub fn begin_step(&mut self) -> Option<RequestRef> {
        self.is_running = false;
        self.queue.front().map(|(origin, _)| origin.request)
    }

    /// Takes the next step of the first request, whose connection has closed. Its results are dropped.
    pub fn step_abandoned(&mut self, node: &mut Node, effects: &mut Effects) {
        let Some((origin, stage)) = self.queue.pop_front() else { return };
        let must_apply =
            is_change(origin.head.key) && !origin.usage.as_ref().is_some_and(|usage| usage.is_cut());
        let next = match stage {
            Stage::Unplanned(planner, body, client) if must_apply => {
                self.plan_in_job(node, effects, &origin, (planner, body, client))
            }
            Stage::Sending(mut plan) if must_apply && !plan.items.is_empty() => {
                for _ in 0..node.identity.slices.step_count {
                    let Some(item) = plan.items.pop_front() else { break };
                    // The rows differ from each other, and from those that the gather has used.
                    send_abandoned(node, &origin, u32::MAX - plan.items.len() as u32, item);
                }
                Stage::Sending(plan)
            }
            stage => return effects.free(stage),
        };
        self.queue.push_front((origin, next));
    }

    fn plan_in_job(
        &mut self,
        node: &mut Node,
        effects: &mut Effects,
        origin: &Origin,
        (planner, body, client): (Box<dyn Planner>, BytesMut, Box<Client>),
    ) -> Stage {
        let request = origin.request;
        let version = origin.head.version;
        let listener = node.listener(client.listener).clone();
        let node = node.snapshot();
        self.is_running = true;
        effects.job(JobQueue::Large, move |_| {
            let plan = planner(&ReadCx { node: &node, client: &client, listener: &listener, version }, &body);
            JobResult::Planned(request, Box::new(Planned { plan, decisions: node.audit.take() }))
        });
        Stage::Planning
    }

    /// Takes the result of the first request's job.
    pub fn on_planned(&mut self, node: &mut Node, planned: Planned) {
        node.audit.add(planned.decisions);
        let (_, stage) = self.queue.front_mut().expect("a request stays first while it is planned");
        *stage = planned.plan.map_or_else(Stage::Failed, Stage::Sending);
        self.is_running = false;
        self.maybe_schedule(node);
    }

    pub fn maybe_schedule(&mut self, node: &mut Node) {
        if !self.is_running && !self.queue.is_empty() {
            self.is_running = true;
            node.steps.push_back(Timer::WideRequests);
        }
    }
}

/// Starts a request. `finish` is called once every entry has a result.
pub fn start(cx: &mut Cx<'_>, body: BytesMut, planner: impl Planner, finish: Finish) -> Outcome {
    let count_max = cx.node.identity.slices.inline_entries_count;
    if body.len() > count_max * PARTITION_SIZE {
        let stage = Stage::Unplanned(Box::new(planner), body, Box::new(cx.client.detached()));
        return enqueue(cx, stage, finish);
    }
    let node = cx.node.snapshot();
    let listener = cx.node.listener(cx.client.listener);
    let plan = planner(&ReadCx { node: &node, client: cx.client, listener, version: cx.head.version }, &body);
    cx.node.audit.add(node.audit.take());
    let item_entries_count = if is_change(cx.head.key) { CHANGE_ENTRIES_COUNT } else { 1 };
    match plan {
        Err(error) => close_for(error),
        Ok(plan) if plan.items.len() * item_entries_count > count_max => {
            enqueue(cx, Stage::Sending(plan), finish)
        }
        Ok(plan) => {
            let mut gather = cx.waiting.gather(cx.head, finish);
            plan.items.into_iter().for_each(|item| send(cx, &mut gather, item));
            cx.wait_for(gather)
        }
    }
}

/// Takes the next step of the first wide request.
pub fn step(cx: &mut Cx<'_>, mut gather: Box<Gather>) -> Outcome {
    cx.node.metrics.deferred.wide_request_steps += 1;
    let (origin, stage) = cx.waiting.wide.queue.pop_front().expect("the step is for the first request");
    let next = match stage {
        Stage::Unplanned(planner, body, client) => {
            cx.waiting.wide.plan_in_job(cx.node, cx.effects, &origin, (planner, body, client))
        }
        Stage::Planning => unreachable!("a request has no step while it has a job"),
        Stage::Failed(error) => return close_for(error),
        Stage::Sending(mut plan) => {
            let count = plan.items.len().min(cx.node.identity.slices.step_count);
            plan.items.drain(..count).for_each(|item| send(cx, &mut gather, item));
            if plan.items.is_empty() {
                gather.release();
                return cx.wait_for(gather);
            }
            Stage::Sending(plan)
        }
    };
    cx.waiting.wide.queue.push_front((origin, next));
    cx.wait(Wait::Gather(gather))
}

/// Responds, from a job if the response is large.
pub fn finish<R: Respond>(cx: &mut Cx<'_>, gather: &mut Gather) -> Outcome {
    if gather.entries_count() + gather.topics().len() <= cx.node.identity.slices.inline_entries_count {
        return cx.respond(R::response(gather));
    }
    let gather = std::mem::replace(gather, *Gather::new(gather.head, gather.finish));
    let throttle_ms = cx.client.throttle_ms();
    read_only::encode_in_job(cx, move |out| {
        out.encode(gather.head.version, throttle_ms, R::response(&gather))
    })
}

fn is_change(key: ApiKey) -> bool {
    matches!(key, ApiKey::DeleteRecords | ApiKey::WriteTxnMarkers | ApiKey::AlterReplicaLogDirs)
}

#[cold]
fn enqueue(cx: &mut Cx<'_>, stage: Stage, finish: Finish) -> Outcome {
    let mut gather = cx.waiting.gather(cx.head, finish);
    gather.hold();
    let origin = Origin { request: cx.request, head: cx.head, usage: cx.client.usage.clone() };
    cx.waiting.wide.queue.push_back((origin, stage));
    cx.waiting.wide.maybe_schedule(cx.node);
    cx.wait(Wait::Gather(gather))
}

fn send(cx: &mut Cx<'_>, gather: &mut Gather, item: PlanItem) {
    match item {
        PlanItem::Topic(name, id) => gather.topic(&name, id),
        PlanItem::Rejected(partition, result) => {
            let row = gather.add_entry(partition);
            gather.fill(row, result);
        }
        PlanItem::Request(key, request) => {
            let row = gather.add_entry(key.partition.0);
            if let Some(result) = cx.send_to_owner(row, key, request) {
                gather.fill(row, result);
            }
        }
        PlanItem::GroupMarker(key, marker) => {
            let requester = Requester::row_of(cx.node.core, cx.request, gather.add_entry(key.partition.0));
            cx.client.record_use(key, Access::Repeatable);
            send_group_marker(cx.node, requester, cx.head.version, key, marker);
        }
        PlanItem::ShareState(hash, request) => super::share_state::send(cx, gather, hash, request),
        PlanItem::LogSizes(core, wanted) => {
            let row = gather.add_entry(i32::from(core.0));
            if let Some(result) = cx.request_log_sizes(row, core, wanted) {
                gather.fill(row, result);
            }
        }
        PlanItem::PreferLogDirs(preferred) => prefer_log_dirs(cx.node, &preferred),
        PlanItem::FromBroker => cx.on_broker_request(None),
    }
}

/// Like [`send`], for a request that gets no response.
fn send_abandoned(node: &mut Node, origin: &Origin, row: u32, item: PlanItem) {
    let requester = Requester::row_of(node.core, origin.request, row);
    match item {
        PlanItem::Request(key, request) => {
            node.send(node.identity.owner(key), Mesh::PartitionRequest { requester, key, request });
        }
        PlanItem::GroupMarker(key, marker) => {
            send_group_marker(node, requester, origin.head.version, key, marker)
        }
        PlanItem::PreferLogDirs(preferred) => prefer_log_dirs(node, &preferred),
        // The broker that has sent it retries.
        PlanItem::ShareState(..) => {}
        PlanItem::Topic(..) | PlanItem::Rejected(..) | PlanItem::LogSizes(..) | PlanItem::FromBroker => {}
    }
}

fn send_group_marker(node: &mut Node, requester: Requester, version: i16, key: PartitionKey, marker: Marker) {
    let client = GroupClient { version, ..GroupClient::default() };
    coordinators::send_request(node, requester, key, client, Request::WriteMarker(marker));
}

fn prefer_log_dirs(node: &mut Node, preferred: &Arc<[(Arc<str>, i32, u16)]>) {
    for core in (0..node.identity.shards).map(CoreId) {
        node.send(core, Mesh::PreferLogDirs(Arc::clone(preferred)));
    }
}

fn close_for(error: PlanError) -> Outcome {
    match error {
        PlanError::Malformed => Outcome::MALFORMED,
        PlanError::Excessive => Outcome::EXCESSIVE,
    }
}
