//! DescribeShareGroupOffsets, versions 0 and 1 (KIP-932): the start offset and the lag of share-partitions.
//!
//! Three stages, each in slices: the group coordinator lists the partitions of a group that names no topics;
//! the share coordinators return the stored state; the partitions' leaders, here or on other brokers, return
//! their high watermarks.
//!
//! A partition without state, like one that does not exist, has -1 for both and no error. The lag is the high
//! watermark less the start offset and the count of acknowledged or archived records after it, and never
//! negative.
//!
//! Versions: 1 lag (KIP-1226).

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use coordinator::share_state::{self, Operation, SharePartitionKey};
use coordinator::{Request, Response};
use protocol::client::describe_share_group_offsets::{
    DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsRequestGroup as WantedGroup,
    DescribeShareGroupOffsetsResponse, DescribeShareGroupOffsetsResponseGroup as Group,
    DescribeShareGroupOffsetsResponsePartition as Partition, DescribeShareGroupOffsetsResponseTopic as Topic,
};
use protocol::client::list_offsets::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};
use protocol::enums::{AclOperation, ResourceType};
use protocol::wire::Reader;
use protocol::{BrokerId, ErrorCode, LeaderEpoch, PartitionIndex, Timestamp, Uuid};

use super::share::{TOPIC_DENIED, check_group};
use super::{Part, REPEATS_COUNT_MAX, allows_topic, repeats_count, route, sliced};
use crate::api::waiting::Wait;
use crate::api::{Cx, Outcome};
use crate::coordinators::persister;
use crate::messages::ids::{Issuer, PartitionKey, Requester};
use crate::messages::partition::{OffsetQuery, PartitionRequest, ShardResponse};
use crate::messages::peer::{Peer, PeerError};
use crate::messages::request_head::RequestHead;
use crate::messages::timer::Timer;
use crate::partitions::partition::search::special;
use crate::peers;

/// A request that names more partitions closes its connection. Each costs a request to a share coordinator.
const PARTITIONS_COUNT_MAX: usize = 200_000;
/// Each share coordinator request copies and hashes the group id. So a partition counts once more against
/// `PARTITIONS_COUNT_MAX` for every this many bytes of the id.
const GROUP_ID_PART_SIZE: usize = 256;
const UNKNOWN: i64 = -1;

/// A request in progress.
pub struct Lookup {
    pub head: RequestHead,
    groups: Vec<Group<'static>>,
    stage: Stage,
    /// The first item of the stage that was not requested yet.
    next: usize,
    missing_count: usize,
    /// The indexes of the groups that name no topics.
    whole_groups: Vec<usize>,
    rows: Vec<Row>,
    /// The partitions whose lag is wanted, sorted, with their high watermarks.
    ends: Vec<(PartitionKey, Result<i64, ErrorCode>)>,
    /// Those of `ends` that other brokers lead, and that were not requested yet.
    remote: BTreeMap<BrokerId, Vec<PartitionKey>>,
}

#[derive(Clone, Copy)]
enum Stage {
    ListPartitions,
    ReadStates,
    ReadEnds,
}

/// An existing partition of the response.
struct Row {
    /// The indexes of its group, topic and partition in the response.
    at: (usize, usize, usize),
    key: PartitionKey,
    /// The start offset plus the count of acknowledged or archived records after it, if both are known.
    finished: Option<i64>,
}

pub fn start(cx: &mut Cx<'_>, body: BytesMut) -> Outcome {
    let Ok(request) = DescribeShareGroupOffsetsRequest::decode(&mut Reader::new(&body), cx.head.version)
    else {
        return Outcome::MALFORMED;
    };
    let whole = request.groups.iter().filter(|group| group.topics.is_none());
    let counts = request.groups.iter().map(|group| {
        let count: usize = group.topics.iter().flatten().map(|topic| topic.partitions.len()).sum();
        count * (1 + group.group_id.len() / GROUP_ID_PART_SIZE)
    });
    if repeats_count(whole.map(|group| &group.group_id)) > REPEATS_COUNT_MAX
        || counts.sum::<usize>() > PARTITIONS_COUNT_MAX
    {
        return Outcome::EXCESSIVE;
    }
    let mut groups = Vec::new();
    let mut whole_groups = Vec::new();
    for wanted in request.into_owned().groups {
        let is_whole = wanted.topics.is_none();
        let group = check(cx, wanted);
        if is_whole && group.error_code == ErrorCode::None.code() {
            whole_groups.push(groups.len());
        }
        groups.push(group);
    }
    let lookup = Lookup {
        head: cx.head,
        groups,
        stage: Stage::ListPartitions,
        next: 0,
        missing_count: 0,
        whole_groups,
        rows: Vec::new(),
        ends: Vec::new(),
        remote: BTreeMap::new(),
    };
    send_slice(cx, Box::new(lookup))
}

/// Continues after a slice. A stage's later slices each wait for a step (`budget.rs`).
pub fn on_slice_complete(cx: &mut Cx<'_>, lookup: Box<Lookup>) -> Outcome {
    if lookup.next == lookup.count() {
        return send_slice(cx, lookup);
    }
    cx.node.steps.push_back(Timer::Request(cx.request));
    cx.node.metrics.deferred.request_slices += 1;
    cx.wait(Wait::ShareOffsets(lookup))
}

/// Sends the next slice, or responds. Nothing of the request is in flight.
pub fn send_slice(cx: &mut Cx<'_>, mut lookup: Box<Lookup>) -> Outcome {
    while lookup.missing_count == 0 {
        let slices = cx.node.identity.slices;
        let slice_count = match lookup.stage {
            Stage::ListPartitions => slices.step_count,
            Stage::ReadStates | Stage::ReadEnds => slices.inline_entries_count,
        };
        let slice = lookup.next..lookup.count().min(lookup.next + slice_count);
        lookup.next = slice.end;
        match lookup.stage {
            Stage::ListPartitions if slice.is_empty() => lookup.find_rows(cx),
            Stage::ReadStates if slice.is_empty() => lookup.find_ends(),
            Stage::ReadEnds if slice.is_empty() => return query_next_broker(cx, lookup),
            Stage::ListPartitions => slice.for_each(|index| lookup.list_partitions(cx, index)),
            Stage::ReadStates => slice.for_each(|index| lookup.read_state(cx, index)),
            Stage::ReadEnds => slice.for_each(|index| lookup.read_end(cx, index)),
        }
        if lookup.missing_count == 0 && lookup.next > 0 {
            return on_slice_complete(cx, lookup);
        }
    }
    cx.wait(Wait::ShareOffsets(lookup))
}

/// Handles the response to a ListOffsets sent to another broker, or its failure.
pub fn on_peer_response(
    cx: &mut Cx<'_>,
    mut lookup: Box<Lookup>,
    result: Result<Bytes, PeerError>,
) -> Outcome {
    let response = result.as_deref().ok().and_then(|body| peers::read::<ListOffsetsRequest<'_>>(body).ok());
    for topic in response.iter().flat_map(|response| &response.topics) {
        let Some(id) = cx.node.topic_named(&topic.name).map(|topic| topic.id) else { continue };
        for row in &topic.partitions {
            let key = PartitionKey { topic: id, partition: PartitionIndex(row.partition_index) };
            if let Ok(index) = lookup.ends.binary_search_by_key(&key, |(key, _)| *key) {
                let error = ErrorCode::try_from(row.error_code).unwrap_or(ErrorCode::UnknownServerError);
                lookup.ends[index].1 = if error == ErrorCode::None { Ok(row.offset) } else { Err(error) };
            }
        }
    }
    query_next_broker(cx, lookup)
}

impl Lookup {
    /// Takes the response for an item of the stage. Returns whether the slice is complete.
    pub fn fill(&mut self, index: u32, response: ShardResponse) -> bool {
        let index = index as usize;
        match response {
            ShardResponse::Coordinator(response) => {
                if let Response::SharePartitions(group) = *response {
                    self.groups[self.whole_groups[index]] = group;
                }
            }
            ShardResponse::ShareState(response) => self.on_state(index, *response),
            ShardResponse::ListOffset { error, offset, .. } => {
                self.ends[index].1 = if error == ErrorCode::None { Ok(offset.0) } else { Err(error) };
            }
            _ => return false,
        }
        self.missing_count -= 1;
        self.missing_count == 0
    }

    /// The items of the current stage.
    fn count(&self) -> usize {
        match self.stage {
            Stage::ListPartitions => self.whole_groups.len(),
            Stage::ReadStates => self.rows.len(),
            Stage::ReadEnds => self.ends.len(),
        }
    }

    fn list_partitions(&mut self, cx: &mut Cx<'_>, index: usize) {
        let request = Request::SharePartitions(self.groups[self.whole_groups[index]].group_id.to_string());
        self.missing_count += 1;
        if let Some(response) = route(cx, index as u32, Part::Dispatch(request)) {
            self.fill(index as u32, ShardResponse::Coordinator(Box::new(response)));
        }
    }

    fn find_rows(&mut self, cx: &Cx<'_>) {
        for index in &self.whole_groups {
            self.groups[*index].topics.retain(|topic| {
                cx.client.allows_quietly(
                    cx.node,
                    AclOperation::Describe,
                    ResourceType::Topic,
                    &topic.topic_name,
                )
            });
        }
        for (g, group) in self.groups.iter_mut().enumerate() {
            for (t, topic) in group.topics.iter_mut().enumerate() {
                let count = cx.node.topic(topic.topic_id).map_or(0, |topic| topic.partitions);
                for (p, row) in topic.partitions.iter_mut().enumerate() {
                    row.start_offset = UNKNOWN;
                    row.lag = UNKNOWN;
                    if (0..count).contains(&row.partition_index) {
                        let partition = PartitionIndex(row.partition_index);
                        let key = PartitionKey { topic: topic.topic_id, partition };
                        self.rows.push(Row { at: (g, t, p), key, finished: None });
                    }
                }
            }
        }
        self.stage = Stage::ReadStates;
        self.next = 0;
    }

    fn read_state(&mut self, cx: &mut Cx<'_>, index: usize) {
        let Row { at: (group, ..), key, .. } = self.rows[index];
        let group = Arc::from(&*self.groups[group].group_id);
        let key = SharePartitionKey { group, topic: key.topic, partition: key.partition.0 };
        let requester = Requester::row_of(cx.node.core, cx.request, index as u32);
        persister::send(cx.node, requester, share_state::Request { key, operation: Operation::ReadSummary });
        self.missing_count += 1;
    }

    fn on_state(
        &mut self,
        index: usize,
        share_state::Response { error, message, state }: share_state::Response,
    ) {
        let (g, t, p) = self.rows[index].at;
        let row = &mut self.groups[g].topics[t].partitions[p];
        if error != ErrorCode::None {
            row.error_code = error.code();
            row.error_message = message;
            return;
        }
        row.start_offset = state.start_offset;
        row.leader_epoch = state.leader_epoch;
        if self.head.version >= 1 && state.start_offset >= 0 && state.delivery_complete_count >= 0 {
            let finished = state.start_offset.saturating_add(i64::from(state.delivery_complete_count));
            self.rows[index].finished = Some(finished);
        }
    }

    fn find_ends(&mut self) {
        let wanted = self.rows.iter().filter(|row| row.finished.is_some());
        // Each entry starts as an error, which is returned if the partition's leader does not respond.
        let ends: BTreeMap<_, _> = wanted.map(|row| (row.key, Err(ErrorCode::LeaderNotAvailable))).collect();
        self.ends = ends.into_iter().collect();
        self.stage = Stage::ReadEnds;
        self.next = 0;
    }

    fn read_end(&mut self, cx: &mut Cx<'_>, index: usize) {
        let key = self.ends[index].0;
        let Some(partition) = cx.node.image.partition(key.topic, key.partition) else { return };
        if partition.leader != cx.node.identity.id {
            if partition.has_leader() {
                self.remote.entry(partition.leader).or_default().push(key);
            }
            return;
        }
        let request = PartitionRequest::ListOffset(OffsetQuery::of_consumer(
            Timestamp(special::LATEST),
            LeaderEpoch::NONE,
        ));
        self.missing_count += 1;
        if let Some(response) = cx.send_to_owner(index as u32, key, request) {
            self.fill(index as u32, response);
        }
    }
}

/// A group of the response with the partitions that the request names, or with its error. Only an authorized
/// topic has an id.
fn check(cx: &Cx<'_>, WantedGroup { group_id, topics }: WantedGroup<'static>) -> Group<'static> {
    let checked = check_group(cx, AclOperation::Describe, &group_id);
    if let Some(error) = checked.err().or(group_id.is_empty().then_some(ErrorCode::InvalidGroupId)) {
        return Group { group_id, error_code: error.code(), ..Group::default() };
    }
    let mut allowed = Vec::new();
    let mut denied = Vec::new();
    for topic in topics.into_iter().flatten() {
        let is_allowed = allows_topic(cx, AclOperation::Describe, &topic.topic_name);
        let known = cx.node.topic_named(&topic.topic_name).filter(|_| is_allowed);
        let error = if is_allowed { ErrorCode::None } else { ErrorCode::TopicAuthorizationFailed };
        let partitions = topic.partitions.into_iter().map(|partition_index| Partition {
            partition_index,
            error_code: error.code(),
            error_message: (!is_allowed).then_some(TOPIC_DENIED.into()),
            ..Partition::default()
        });
        let topic_id = known.map_or(Uuid::ZERO, |known| known.id);
        let list = if is_allowed { &mut allowed } else { &mut denied };
        list.push(Topic { topic_name: topic.topic_name, topic_id, partitions: partitions.collect() });
    }
    allowed.append(&mut denied);
    Group { group_id, topics: allowed, ..Group::default() }
}

/// Requests the high watermarks of one other broker; responds after the last.
fn query_next_broker(cx: &mut Cx<'_>, mut lookup: Box<Lookup>) -> Outcome {
    while let Some((broker, keys)) = lookup.remote.pop_first() {
        let topics = keys.chunk_by(|one, next| one.topic == next.topic).filter_map(|keys| {
            let partitions = keys.iter().map(|key| ListOffsetsPartition {
                partition_index: key.partition.0,
                timestamp: special::LATEST,
                ..Default::default()
            });
            let name = cx.node.topic(keys[0].topic)?.name.to_string().into();
            Some(ListOffsetsTopic { name, partitions: partitions.collect() })
        });
        let request = ListOffsetsRequest { replica_id: -1, topics: topics.collect(), ..Default::default() };
        if let Ok(token) =
            peers::send(cx.node, Issuer::Request, Peer::Broker(broker), &request, None, cx.effects)
        {
            cx.waiting.own(token, cx.request);
            return cx.wait(Wait::ShareOffsets(lookup));
        }
    }
    let Lookup { mut groups, rows, ends, .. } = *lookup;
    for Row { at: (g, t, p), key, finished } in rows {
        let (Some(finished), Ok(index)) = (finished, ends.binary_search_by_key(&key, |(key, _)| *key)) else {
            continue;
        };
        let row = &mut groups[g].topics[t].partitions[p];
        match ends[index].1 {
            Ok(end) => row.lag = end.saturating_sub(finished).max(0),
            Err(error) => row.error_code = error.code(),
        }
    }
    let count =
        groups.len() + groups.iter().flat_map(|it| &it.topics).map(|it| it.partitions.len()).sum::<usize>();
    sliced::respond(cx, DescribeShareGroupOffsetsResponse { groups, ..Default::default() }, count)
}
