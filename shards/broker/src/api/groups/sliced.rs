//! Requests that name any number of groups: the describes of all types, DeleteGroups and OffsetFetch.
//!
//! The groups go to their coordinators one slice in each step (`budget.rs`), so that other clients of the
//! shards are served in between. A slice shrinks when its responses are large. A large request is decoded in
//! a job, and a large response is encoded in one. An ordinary request is one slice and needs neither a job
//! nor a step.
//!
//! Invariant: responses are collected in the order of the request.

use bytes::BytesMut;
use coordinator::{Request, Response};
use protocol::{ApiKey, Message};

use super::{Part, route};
use crate::api::waiting::{Wait, Waiting};
use crate::api::{Cx, Outcome, read_only};
use crate::messages::client::Client;
use crate::messages::coordinator::DecodedGroups;
use crate::messages::ids::{CoreId, RequestRef, Requester};
use crate::messages::job::{JobQueue, JobResult};
use crate::messages::mesh::Mesh;
use crate::messages::request_head::RequestHead;
use crate::messages::timer::Timer;
use crate::node::Node;

/// The approximate bytes per entry in a request.
const ENTRY_SIZE: usize = 8;
/// How many requests of a shard may continue without their connections, whose limits no longer bound them.
const DETACHED_COUNT_MAX: usize = 16;
/// How long after its start such a request continues. Later, its groups may be in use again.
const DETACHED_MS_MAX: i64 = 5_000;

/// Decodes a request of that version. None closes the connection.
pub type Decode = fn(&[u8], i16) -> Option<DecodedGroups>;

/// The API-specific steps of a sliced request.
pub trait Collector: Send {
    /// Validates the next group of the request. Returns `None` if the collector has already stored that
    /// group's response.
    fn check(&mut self, cx: &Cx<'_>, request: Request) -> Option<Part>;
    /// Takes the response for the next group that `check` has returned a part for.
    fn collect(&mut self, cx: &Cx<'_>, response: Response, includes_operations: bool);
    /// `entries_count` is for [`respond`].
    fn finish(self: Box<Self>, cx: &mut Cx<'_>, entries_count: usize) -> Outcome;
}

/// A request in progress.
pub struct Sliced {
    pub head: RequestHead,
    /// No slice is in flight, and the next one waits for its step.
    pub is_deferred: bool,
    collector: Box<dyn Collector>,
    remaining: std::vec::IntoIter<Request>,
    includes_operations: bool,
    /// The responses of the slice in flight.
    slice: Vec<Option<Response>>,
    missing_count: usize,
    next_slice_count: usize,
    /// Groups, members and partitions in the responses so far.
    entries_count: usize,
}

impl Sliced {
    /// Takes a coordinator's response. Returns whether the slice is complete.
    pub fn fill(&mut self, row: u32, response: Response) -> bool {
        let Some(slot @ None) = self.slice.get_mut(row as usize) else { return false };
        *slot = Some(response);
        self.missing_count -= 1;
        self.missing_count == 0
    }

    /// The connection has closed, so the reads that wait for their coordinators need not run.
    pub fn abandon(&self, node: &mut Node, request: RequestRef) {
        if self.missing_count == 0 {
            return;
        }
        let requester = Requester::row_of(node.core, request, 0);
        for shard in (0..node.identity.shards).map(CoreId) {
            if !node.is_stuck(shard) {
                node.send(shard, Mesh::CancelGroupReads(requester));
            }
        }
    }
}

/// Returns whether a request continues although its connection has closed: as in Kafka, a DeleteGroups
/// deletes all its groups. Not so if the watchdog has closed it, since its client has long gone on elsewhere.
pub fn maybe_detach(waiting: &mut Waiting, request: RequestRef, client: &Client) -> bool {
    let Some(Wait::Groups(sliced)) = waiting.get(request) else { return false };
    let has_sent_all = sliced.missing_count > 0 && sliced.remaining.len() == 0;
    let is_cut = client.usage.as_ref().is_some_and(|usage| usage.is_cut());
    if sliced.head.key != ApiKey::DeleteGroups || has_sent_all || is_cut {
        return false;
    }
    waiting.detached = waiting.detached.iter().copied().filter(|other| waiting.has(*other)).collect();
    let has_room = waiting.detached.len() < DETACHED_COUNT_MAX;
    if has_room {
        waiting.detached.push(request);
    }
    has_room
}

pub fn start(cx: &mut Cx<'_>, body: BytesMut, decode: Decode, collector: Box<dyn Collector>) -> Outcome {
    let slices = cx.node.identity.slices;
    let sliced = Box::new(Sliced {
        head: cx.head,
        is_deferred: false,
        collector,
        remaining: Vec::new().into_iter(),
        includes_operations: false,
        slice: Vec::new(),
        missing_count: 0,
        next_slice_count: slices.step_count,
        entries_count: 0,
    });
    let request = cx.request;
    let version = cx.head.version;
    if body.len() <= slices.inline_entries_count * ENTRY_SIZE {
        return on_decoded(cx, sliced, decode(&body, version));
    }
    cx.effects.job(JobQueue::Large, move |_| {
        JobResult::GroupsDecoded(request, decode(&body, version).map(Box::new))
    });
    cx.wait(Wait::Groups(sliced))
}

pub fn on_decoded(cx: &mut Cx<'_>, mut sliced: Box<Sliced>, decoded: Option<DecodedGroups>) -> Outcome {
    let Some(DecodedGroups { requests, includes_operations }) = decoded else { return Outcome::MALFORMED };
    sliced.remaining = requests.into_iter();
    sliced.includes_operations = includes_operations;
    send_slice(cx, sliced)
}

/// Sends the next groups to their coordinators.
pub fn send_slice(cx: &mut Cx<'_>, mut sliced: Box<Sliced>) -> Outcome {
    let is_overdue = cx.trace.started.after_ms(DETACHED_MS_MAX) <= cx.now.mono;
    if is_overdue && cx.waiting.detached.contains(&cx.request) {
        return Outcome::Nothing;
    }
    sliced.is_deferred = false;
    for request in sliced.remaining.by_ref().take(sliced.next_slice_count) {
        let Some(part) = sliced.collector.check(cx, request) else { continue };
        let response = route(cx, sliced.slice.len() as u32, part);
        sliced.missing_count += usize::from(response.is_none());
        sliced.slice.push(response);
    }
    if sliced.missing_count > 0 { cx.wait(Wait::Groups(sliced)) } else { on_slice_complete(cx, sliced) }
}

pub fn on_slice_complete(cx: &mut Cx<'_>, mut sliced: Box<Sliced>) -> Outcome {
    let mut count = 0;
    for response in sliced.slice.drain(..).flatten() {
        count += entries_count(&response);
        sliced.collector.collect(cx, response, sliced.includes_operations);
    }
    sliced.entries_count += count;
    if sliced.remaining.len() == 0 {
        return sliced.collector.finish(cx, sliced.entries_count);
    }
    let slices = cx.node.identity.slices;
    let last = sliced.next_slice_count;
    let fitting = last * slices.inline_entries_count / count.max(1);
    sliced.next_slice_count = fitting.min(2 * last).clamp(1, slices.step_count);
    sliced.is_deferred = true;
    cx.node.steps.push_back(Timer::Request(cx.request));
    cx.node.metrics.deferred.request_slices += 1;
    cx.wait(Wait::Groups(sliced))
}

/// Responds, from a job if the message is large. `entries_count` counts its groups, members and partitions.
pub fn respond<M: Message<'static> + Send + 'static>(
    cx: &mut Cx<'_>,
    message: M,
    entries_count: usize,
) -> Outcome {
    if entries_count <= cx.node.identity.slices.inline_entries_count {
        return cx.respond(message);
    }
    let version = cx.head.version;
    let throttle_ms = cx.client.throttle_ms();
    read_only::encode_in_job(cx, move |out| out.encode(version, throttle_ms, message))
}

fn entries_count(response: &Response) -> usize {
    1 + match response {
        Response::Describe(group) => group.members.len(),
        Response::ConsumerDescribe(group) => {
            let topics = group.members.iter().flat_map(|member| &member.assignment.topic_partitions);
            group.members.len() + topics.map(|topic| topic.partitions.len()).sum::<usize>()
        }
        Response::ShareDescribe(group) => {
            let topics = group.members.iter().flat_map(|member| &member.assignment.topic_partitions);
            group.members.len() + topics.map(|topic| topic.partitions.len()).sum::<usize>()
        }
        Response::StreamsDescribe(group) => {
            let tasks = group.members.iter().flat_map(|member| &member.assignment.active_tasks);
            let subtopologies = group.topology.iter().flat_map(|it| it.subtopologies.iter().flatten());
            group.members.len() + subtopologies.count() + tasks.map(|it| it.partitions.len()).sum::<usize>()
        }
        Response::Fetch(group) => group.topics.iter().map(|topic| topic.partitions.len()).sum(),
        _ => 0,
    }
}
