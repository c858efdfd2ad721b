//! The group APIs. A request is split by group, and each part goes to the coordinator on the shard that owns
//! the group's partition. Authorization errors and unknown topics are handled here. The coordinators' results
//! are merged into one response.
//!
//! `membership` has joins and heartbeats, `offsets` and `offset_fetch` committed offsets, and
//! `administration` the admin APIs. `sliced` spreads requests that name many groups over turns, and
//! `checked` authorizes those that name many partitions. `share`, `share_offsets` and `streams` have the
//! APIs of those group types.

pub mod administration;
pub mod checked;
pub mod membership;
pub mod offset_fetch;
pub mod offsets;
pub mod share;
pub mod share_offsets;
pub mod sliced;
pub mod streams;

use std::hash::Hash;
use std::net::IpAddr;

use coordinator::messages::Client;
use coordinator::{Request, Response};
use protocol::enums::{AclOperation, ResourceType};
use protocol::{ErrorCode, Set, Uuid};

use super::{Cx, Outcome};
use crate::api::gather::{Finish, Gather};
use crate::coordinators::{self, group_errors};
use crate::messages::ids::{PartitionKey, Requester};
use crate::messages::partition::ShardResponse;
use crate::messages::usage::Access;
use crate::node::moves;

/// How many times a request may repeat groups. A group's result can be a million times as large as its id.
pub const REPEATS_COUNT_MAX: usize = 10;

/// Counts the items that duplicate an earlier one.
pub fn repeats_count<T: Hash + Eq>(named: impl Iterator<Item = T>) -> usize {
    let mut seen = Set::default();
    named.map(|name| usize::from(!seen.insert(name))).sum()
}

/// Counts duplicate partitions. Each topic is hashed once, since names may be long and partitions many.
pub fn repeated_partitions_count<'a, T: Hash + Eq>(topics: impl Iterator<Item = (T, &'a [i32])>) -> usize {
    let mut number_of = numbering();
    repeats_count(topics.flat_map(|(topic, partitions)| {
        let number = number_of(topic);
        partitions.iter().map(move |partition| (number, *partition))
    }))
}

/// Gives equal names equal numbers.
fn numbering<T: Hash + Eq>() -> impl FnMut(T) -> usize {
    let mut numbers = protocol::Map::default();
    move |name| {
        let next = numbers.len();
        *numbers.entry(name).or_insert(next)
    }
}

/// The part of a request that concerns one group.
pub enum Part {
    /// For the group's coordinator.
    Dispatch(Request),
    /// Already resolved without the coordinator.
    Resolved(Response),
}

/// Sends each part to its coordinator. `finish` gets the responses in the order of the parts.
pub fn dispatch_all(cx: &mut Cx<'_>, parts: impl IntoIterator<Item = Part>, finish: Finish) -> Outcome {
    let mut gather = begin(cx, finish);
    for part in parts {
        let row = gather.add_entry(0);
        if let Some(response) = route(cx, row, part) {
            gather.fill(row, ShardResponse::Coordinator(Box::new(response)));
        }
    }
    cx.wait_for(gather)
}

/// Sends a part to its coordinator, or returns its response at once.
fn route(cx: &mut Cx<'_>, row: u32, part: Part) -> Option<Response> {
    let request = match part {
        Part::Resolved(response) => return Some(response),
        Part::Dispatch(request) => request,
    };
    let Some(key) = coordinators::of_request(cx.node, &request) else {
        return Some(group_errors::without_coordinator(
            cx.node,
            &request,
            cx.head.version,
            ErrorCode::NotCoordinator,
        ));
    };
    send(cx, row, key, request);
    None
}

/// Sends a request to the coordinator of every partition of `topic` that this broker leads.
pub fn dispatch_to_all_led(
    cx: &mut Cx<'_>,
    topic: &str,
    mut request: impl FnMut() -> Request,
    finish: Finish,
) -> Box<Gather> {
    let mut gather = begin(cx, finish);
    for key in coordinators::led_here(cx.node, topic) {
        let row = gather.add_entry(key.partition.0);
        send(cx, row, key, request());
    }
    gather
}

/// Starts a gather for coordinator responses.
fn begin(cx: &mut Cx<'_>, finish: Finish) -> Box<Gather> {
    let mut gather = cx.waiting.gather(cx.head, finish);
    gather.topic(coordinators::TOPIC, Uuid::ZERO);
    gather
}

/// Sends a request to the coordinator of partition `key`. The response fills entry `row`.
fn send(cx: &mut Cx<'_>, row: u32, key: PartitionKey, request: Request) {
    // Only membership requests need the client id and host. The id may be long, and other requests name many
    // groups.
    let (id, host, describable) = match request {
        Request::Join(_) | Request::ConsumerHeartbeat(_) => {
            (cx.client.id.clone(), host(cx.client.address.ip()), cx.client.describable_topics(cx.node))
        }
        Request::ShareHeartbeat(_) | Request::StreamsHeartbeat(_) => {
            (cx.client.id.clone(), host(cx.client.address.ip()), None)
        }
        _ => (String::new(), String::new(), None),
    };
    let client = Client { version: cx.head.version, id, host, describable };
    let requester = Requester::row_of(cx.node.core, cx.request, row);
    cx.vote(cx.node.identity.owner(key), moves::votes_of(cx.head.key));
    cx.client.record_use(key, Access::Unrepeatable);
    cx.trace.partition = Some(key);
    coordinators::send_request(cx.node, requester, key, client, request);
}

/// Formats an address like Java's `InetAddress`.
fn host(address: IpAddr) -> String {
    format!("/{}", metadata::authorizer::java_text(address))
}

/// Whether the client is authorized for the operation on the group.
fn allows(cx: &Cx<'_>, operation: AclOperation, group: &str) -> bool {
    cx.client.allows(cx.node, operation, ResourceType::Group, group)
}

/// Whether the client is authorized for the operation on the topic.
fn allows_topic(cx: &Cx<'_>, operation: AclOperation, topic: &str) -> bool {
    cx.client.allows(cx.node, operation, ResourceType::Topic, topic)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn client_host_is_formatted_as_in_java() {
        assert_eq!(host([127, 0, 0, 1].into()), "/127.0.0.1");
        assert_eq!(host("2001:db8::1".parse().expect("an address")), "/2001:db8:0:0:0:0:0:1");
    }
}
