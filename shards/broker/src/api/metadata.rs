//! Metadata, versions 0 to 13.
//!
//! Returns all topics (a null list, or an empty one in version 0), topics by name, or topics by id. If the
//! request has any id, names are ignored. Endpoints are those of the request's listener. As in Kafka with
//! KRaft, the reported controller is a random live broker. An unknown topic gets UNKNOWN_TOPIC_OR_PARTITION
//! and is created in the background if the broker and the request allow it.
//!
//! Versions: 1 controller, racks, internal flag; 2 cluster id; 4 no automatic creation; 5 offline replicas
//! (KIP-112); 6 LISTENER_NOT_FOUND for a leader without the listener; 7 leader epochs (KIP-320); 8 authorized
//! operations (KIP-430); 9 flexible; 10 topic ids in responses (KIP-516); 11 no authorized operations of the
//! cluster (KIP-700); 12 topics by id; 13 top-level error (KIP-1102).
//!
//! If no unfenced broker has the listener, the response lists this broker. librdkafka drops the brokers that
//! a response omits, and does not recover from having none.
//!
//! A client without Describe on a topic does not learn whether the topic exists.

use std::borrow::Cow;

use metadata::config::java;
use metadata::image::Image;
use metadata::topics::{self, Partition, Topic};
use protocol::client::metadata::{
    MetadataRequest, MetadataRequestTopic, MetadataResponse, MetadataResponseBroker,
    MetadataResponsePartition, MetadataResponseTopic,
};
use protocol::enums::{AclOperation, ResourceType};
use protocol::wire::Reader;
use protocol::{BrokerId, ErrorCode, Rng, Set, Uuid};

use super::read_only::{Output, ReadCx};
use crate::messages::read_only::ReadOnlyError;
use crate::node::Listener;

/// What the authorized operations of a topic cost, in entries.
pub const OPERATIONS_ENTRIES_COUNT: usize = 4;
const BROKERS_PER_ENTRY: usize = 4;

pub fn serve(cx: &ReadCx<'_>, out: &mut Output<'_>, body: &[u8]) -> Result<(), ReadOnlyError> {
    let ReadCx { node, client, listener, version } = *cx;
    let request = MetadataRequest::decode(&mut Reader::new(body), version)?;
    let requested = match requested(&request, version) {
        Ok(requested) => requested,
        Err(code) => return out.respond(cx, error_response(&request, code)),
    };
    let image = &*node.image;
    out.charge(image.brokers.len() / BROKERS_PER_ENTRY)?;
    let view = View { image, listener: &listener.name, version };
    let mut response = MetadataResponse {
        brokers: view.brokers(),
        cluster_id: Some(Cow::Borrowed(node.identity.cluster.as_str())),
        controller_id: any_alive_broker(image, &mut node.rng.clone()).0,
        ..Default::default()
    };
    if response.brokers.is_empty() {
        response.brokers.extend(view.own_broker(node.identity.id, listener));
    }
    let allows = |operation, name: &str| client.allows(node, operation, ResourceType::Topic, name);
    let mut missing = Vec::new();
    let mut denied = Vec::new();
    match requested {
        RequestedTopics::All => {
            out.charge(image.topic_ids().len())?;
            for topic in image.topics_from("") {
                if client.allows_quietly(node, AclOperation::Describe, ResourceType::Topic, &topic.name) {
                    response.topics.push(view.topic(topic, out)?);
                }
            }
        }
        RequestedTopics::Ids(ids) => {
            out.charge(ids.len())?;
            let unknown = ids.iter().filter(|id| image.topic(**id).is_none());
            response.topics.extend(unknown.map(|id| MetadataResponseTopic {
                name: None,
                topic_id: *id,
                error_code: ErrorCode::UnknownTopicId.code(),
                ..Default::default()
            }));
            for topic in ids.iter().filter_map(|id| image.topic(*id)) {
                if allows(AclOperation::Describe, &topic.name) {
                    response.topics.push(view.topic(topic, out)?);
                } else {
                    denied.push((None, topic.id));
                }
            }
        }
        RequestedTopics::Names(names) => {
            out.charge(names.len())?;
            let buckets = java::buckets_copied_from(names.len()).max(16);
            for name in names {
                if !allows(AclOperation::Describe, name) {
                    denied.push((Some(name), Uuid::ZERO));
                    continue;
                }
                match image.topic_named(name) {
                    Some(topic) => response.topics.push(view.topic(topic, out)?),
                    None => missing.push(name),
                }
            }
            // Kafka iterates over a hash set of the unknown topics, and some tools print topics in response
            // order.
            java::sort_as_hash_map(&mut missing, buckets, |name| name);
        }
    }
    let mut creation_denied = Vec::new();
    if request.allow_auto_topic_creation && node.identity.config.fixed.auto_create_topics_enable {
        if !client.allows_cluster_quietly(node, AclOperation::Create) {
            (missing, creation_denied) =
                missing.into_iter().partition(|name| allows(AclOperation::Create, name));
        }
        // Kafka lists the topics that it creates after those that it cannot.
        let is_valid = |name: &&str| topics::name_error(name).is_none();
        missing.sort_by_cached_key(is_valid);
        let valid = missing.iter().copied().filter(is_valid);
        out.side_effects.missing_topics.extend(valid.map(str::to_owned));
    }
    response.topics.extend(missing.into_iter().map(|name| MetadataResponseTopic {
        error_code: absent(name).code(),
        name: Some(Cow::Borrowed(name)),
        is_internal: topics::is_internal(name),
        ..Default::default()
    }));
    if request.include_topic_authorized_operations {
        out.charge(response.topics.len() * OPERATIONS_ENTRIES_COUNT)?;
        // An unknown topic id has no topic name, so its authorized operations cannot be computed.
        for topic in &mut response.topics {
            if let Some(name) = &topic.name {
                topic.topic_authorized_operations = client.operations(node, ResourceType::Topic, name);
            }
        }
    }
    if request.include_cluster_authorized_operations {
        response.cluster_authorized_operations = client.cluster_operations(node);
    }
    let creation_denied = creation_denied.into_iter().map(|name| (Some(name), Uuid::ZERO));
    response.topics.extend(creation_denied.chain(denied).map(|(name, topic_id)| MetadataResponseTopic {
        error_code: ErrorCode::TopicAuthorizationFailed.code(),
        name: name.map(Cow::Borrowed),
        topic_id,
        ..Default::default()
    }));
    out.respond(cx, response)
}

/// The requested topics, without duplicates.
enum RequestedTopics<'a> {
    All,
    Ids(Vec<Uuid>),
    Names(Vec<&'a str>),
}

fn requested<'a>(request: &'a MetadataRequest<'_>, version: i16) -> Result<RequestedTopics<'a>, ErrorCode> {
    let topics: &[MetadataRequestTopic<'_>] = match &request.topics {
        None => return Ok(RequestedTopics::All),
        Some(topics) if topics.is_empty() && version == 0 => return Ok(RequestedTopics::All),
        Some(topics) => topics,
    };
    if version < 12 && topics.iter().any(|topic| topic.name.is_none() || topic.topic_id != Uuid::ZERO) {
        return Err(ErrorCode::InvalidRequest);
    }
    let mut seen = Set::default();
    let ids: Vec<Uuid> = topics
        .iter()
        .map(|topic| topic.topic_id)
        .filter(|id| *id != Uuid::ZERO && seen.insert(*id))
        .collect();
    if !ids.is_empty() {
        return Ok(RequestedTopics::Ids(ids));
    }
    let mut seen = Set::default();
    // A topic with neither id nor name is ignored (KAFKA-21786).
    let names = topics.iter().filter_map(|topic| topic.name.as_deref());
    Ok(RequestedTopics::Names(names.filter(|name| seen.insert(*name)).collect()))
}

/// The error response to an invalid request.
fn error_response<'a>(request: &'a MetadataRequest<'_>, code: ErrorCode) -> MetadataResponse<'a> {
    let topics = request.topics.iter().flatten().map(|topic| MetadataResponseTopic {
        error_code: code.code(),
        name: Some(Cow::Borrowed(topic.name.as_deref().unwrap_or_default())),
        topic_id: topic.topic_id,
        ..Default::default()
    });
    MetadataResponse { topics: topics.collect(), error_code: code.code(), ..Default::default() }
}

/// The error code for a topic that does not exist.
#[must_use]
pub fn absent(name: &str) -> ErrorCode {
    if topics::name_error(name).is_some() {
        ErrorCode::InvalidTopicException
    } else {
        ErrorCode::UnknownTopicOrPartition
    }
}

/// Picks a random live broker; `BrokerId::NONE` if there is none.
pub fn any_alive_broker(image: &Image, rng: &mut Rng) -> BrokerId {
    let count = image.alive_brokers().count() as u64;
    if count == 0 {
        return BrokerId::NONE;
    }
    let at = rng.next_u64() % count;
    image.alive_brokers().nth(at as usize).map_or(BrokerId::NONE, |broker| broker.id)
}

/// The metadata as it looks on one listener.
struct View<'a> {
    image: &'a Image,
    listener: &'a str,
    version: i16,
}

impl<'a> View<'a> {
    fn brokers(&self) -> Vec<MetadataResponseBroker<'a>> {
        let alive = self.image.alive_brokers().filter_map(|broker| {
            let endpoint = broker.endpoint(self.listener)?;
            Some(MetadataResponseBroker {
                node_id: broker.id.0,
                host: Cow::Borrowed(endpoint.host.as_str()),
                port: i32::from(endpoint.port),
                rack: broker.rack.as_deref().map(Cow::Borrowed),
            })
        });
        alive.collect()
    }

    /// This broker as it has registered, or else as it is about to.
    fn own_broker(&self, id: BrokerId, listener: &'a Listener) -> Option<MetadataResponseBroker<'a>> {
        let broker = self.image.brokers.get(&id);
        let registered = broker.and_then(|broker| broker.endpoint(self.listener));
        let advertised = listener.advertised.as_ref().map(|(host, port)| (host.as_str(), *port));
        let (host, port) = registered.map(|it| (it.host.as_str(), it.port)).or(advertised)?;
        Some(MetadataResponseBroker {
            node_id: id.0,
            host: Cow::Borrowed(host),
            port: i32::from(port),
            rack: broker.and_then(|broker| broker.rack.as_deref()).map(Cow::Borrowed),
        })
    }

    fn topic(
        &self,
        topic: &'a Topic,
        out: &mut Output<'_>,
    ) -> Result<MetadataResponseTopic<'a>, ReadOnlyError> {
        out.charge(topic.partitions.len())?;
        Ok(MetadataResponseTopic {
            name: Some(Cow::Borrowed(&*topic.name)),
            topic_id: topic.id,
            is_internal: topics::is_internal(&topic.name),
            partitions: topic.partitions.iter().map(|(index, p)| self.partition(index.0, p)).collect(),
            ..Default::default()
        })
    }

    fn partition(&self, index: i32, partition: &Partition) -> MetadataResponsePartition {
        let leader = leader(self.image, partition, self.listener);
        // Version 0 omits unreachable replicas and returns REPLICA_NOT_AVAILABLE.
        let reachable = |ids: &[BrokerId]| -> Vec<i32> {
            let shown = ids
                .iter()
                .filter(|id| self.version > 0 || self.image.endpoint(**id, self.listener).is_some());
            shown.map(|id| id.0).collect()
        };
        let replica_nodes = reachable(&partition.replicas);
        let isr_nodes = reachable(&partition.isr);
        let error = if leader == BrokerId::NONE {
            if self.version >= 6 && self.image.brokers.contains_key(&partition.leader) {
                ErrorCode::ListenerNotFound
            } else {
                ErrorCode::LeaderNotAvailable
            }
        } else if replica_nodes.len() < partition.replicas.len() || isr_nodes.len() < partition.isr.len() {
            ErrorCode::ReplicaNotAvailable
        } else {
            ErrorCode::None
        };
        MetadataResponsePartition {
            error_code: error.code(),
            partition_index: index,
            leader_id: leader.0,
            leader_epoch: partition.leader_epoch.0,
            replica_nodes,
            isr_nodes,
            offline_replicas: offline_replicas(self.image, partition, self.listener),
        }
    }
}

/// The leader of a partition if it can be reached on the listener. Whether it is fenced does not count: a
/// fenced leader is about to be replaced.
#[must_use]
pub fn leader(image: &Image, partition: &Partition, listener: &str) -> BrokerId {
    let broker = image.brokers.get(&partition.leader);
    match broker.and_then(|broker| broker.endpoint(listener)) {
        Some(_) => partition.leader,
        None => BrokerId::NONE,
    }
}

/// The replicas that cannot be read from on the listener.
#[must_use]
pub fn offline_replicas(image: &Image, partition: &Partition, listener: &str) -> Vec<i32> {
    let is_online = |id: BrokerId| {
        image.brokers.get(&id).is_some_and(|broker| {
            !broker.fenced
                && broker.endpoint(listener).is_some()
                && partition.directory_of(id).is_none_or(|dir| broker.has_online_dir(dir))
        })
    };
    partition.replicas.iter().filter(|id| !is_online(**id)).map(|id| id.0).collect()
}
