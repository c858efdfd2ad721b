//! DescribeConfigs, versions 1 to 4, on both kinds of listeners.
//!
//! Describes topics, this node (by id), the cluster-wide broker defaults (by the empty name), this node's
//! loggers, groups and client metrics. Another broker's configs are rejected, because only that broker knows
//! its file. An unknown resource type fails the whole request.
//!
//! Configs that resources share are encoded once. Existing resources are described however large the response
//! gets. A request that repeats resources or names unknown groups closes the connection beyond 16 MiB.
//!
//! Versions: 2 no change; 3 types and documentation (KIP-569); 4 flexible.
//! Documentation is our own.

use std::borrow::Cow;
use std::rc::Rc;

use metadata::config::Props;
use metadata::config::describe::{self, ConfigEntry};
use metadata::records::{Resource, ResourceKind};
use metadata::topics;
use protocol::client::describe_configs::{
    DescribeConfigsRequest, DescribeConfigsResource, DescribeConfigsResourceResult, DescribeConfigsSynonym,
};
use protocol::enums::{AclOperation, ResourceType};
use protocol::wire::Reader;
use protocol::writers::DescribeConfigsResponseWriter;
use protocol::{EncodeError, ErrorCode, Map, Set};

use super::config_docs;
use super::read_only::{Output, ReadCx};
use crate::messages::read_only::ReadOnlyError;
use crate::node::snapshot::Snapshot;

/// The size limit of a response with repeated resources, or with groups or subscriptions without overrides.
const SURPLUS_SIZE_MAX: usize = 16 << 20;
/// The most bytes of encoded configs that are cached while a response is written.
const KEPT_SIZE_MAX: usize = 4 << 20;
/// What it costs to look up a resource and copy its encoded configs, in entries.
const RESOURCE_ENTRIES_COUNT: usize = 5;

pub fn serve(cx: &ReadCx<'_>, out: &mut Output<'_>, body: &[u8]) -> Result<(), ReadOnlyError> {
    let request = DescribeConfigsRequest::decode(&mut Reader::new(body), cx.version)?;
    out.charge(request.resources.len() * RESOURCE_ENTRIES_COUNT)?;
    // Unauthorized resources come last in the response.
    let mut resources: Vec<_> =
        request.resources.iter().map(|resource| (resource, denial(cx, resource))).collect();
    resources.sort_by_key(|(_, denial)| denial.is_some());
    write(cx, &request, &resources, out)
}

/// A resource and its authorization error, if any.
type Row<'r, 'a> = (&'r DescribeConfigsResource<'a>, Option<(ErrorCode, &'static str)>);

fn write(
    cx: &ReadCx<'_>,
    request: &DescribeConfigsRequest<'_>,
    resources: &[Row<'_, '_>],
    out: &mut Output<'_>,
) -> Result<(), ReadOnlyError> {
    let ReadCx { node, client, version, .. } = *cx;
    let is_known =
        |resource: &DescribeConfigsResource<'_>| ResourceKind(resource.resource_type).name().is_some();
    let all_known = request.resources.iter().all(is_known);
    let from = out.bytes.len();
    let mut writer =
        DescribeConfigsResponseWriter::begin(out.bytes, version, client.throttle_ms(), resources.len())?;
    let mut seen = Set::default();
    let mut kept: Map<Subject<'_>, Entries> = Map::default();
    let describe = Describe { node, request, version };
    let mut plain_topic = None;
    let mut kept_size = 0;
    let mut reread_size = 0;
    for &(resource, denial) in resources {
        let name = (resource.resource_type, &*resource.resource_name);
        let subject = match denial {
            _ if !all_known => {
                reject(ErrorCode::InvalidRequest, "A resource type of the request does not exist.".to_owned())
            }
            Some((code, message)) => reject(code, message.to_owned()),
            None => subject(node, resource),
        };
        let subject = match subject {
            Ok(subject) => subject,
            Err((code, message)) => {
                // A long resource name can make the message too long to encode.
                let message = message.filter(|message| message.len() <= i16::MAX as usize);
                let error = (code.code(), Some(message.as_deref().unwrap_or_default()));
                writer.result(out.bytes, error, name, 0, |_| ())?;
                continue;
            }
        };
        let is_surplus = !seen.insert(name) || subject.is_unset();
        if is_surplus && let Subject::Own(_, own) = subject {
            // The overrides are hashed and compared for every entry, however few keys it requests.
            reread_size += own.iter().map(|(key, value)| key.len() + value.len()).sum::<usize>();
        }
        if is_surplus && (out.bytes.len() - from).max(reread_size) > SURPLUS_SIZE_MAX {
            return Err(EncodeError::TooLong.into());
        }
        if kept_size > KEPT_SIZE_MAX {
            kept.clear();
            kept_size = 0;
        }
        let entries = match kept.entry(subject) {
            std::collections::hash_map::Entry::Occupied(entry) => entry.into_mut(),
            std::collections::hash_map::Entry::Vacant(entry) => {
                out.charge(subject.entries_count())?;
                let entries = match subject {
                    Subject::Own(kind, own) if ResourceKind(kind) == ResourceKind::TOPIC => {
                        describe.topic(own, &mut plain_topic)?
                    }
                    _ => describe.entries(subject)?,
                };
                kept_size += entries.bytes.len();
                entry.insert(entries)
            }
        };
        let wanted = entries.indexes(resource.configuration_keys.as_deref().unwrap_or_default());
        let count = wanted.as_ref().map_or(entries.ends.len(), Vec::len);
        writer.result(out.bytes, (0, Some("")), name, count, |out| match wanted {
            None => out.extend_from_slice(&entries.bytes),
            Some(indexes) => indexes.into_iter().for_each(|index| out.extend_from_slice(entries.get(index))),
        })?;
    }
    writer.end(out.bytes);
    Ok(())
}

/// Determines a resource's configs. Resources with equal subjects share one encoding.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum Subject<'a> {
    Broker,
    AllBrokers,
    Loggers,
    /// The overrides of a topic, group or client metrics subscription.
    Own(i8, &'a Props),
}

impl Subject<'_> {
    /// What it costs to describe these configs, for [`Output::charge`].
    fn entries_count(self) -> usize {
        match self {
            Self::Broker | Self::AllBrokers => 1_000,
            Self::Loggers => 300,
            Self::Own(_, own) => 100 + own.len(),
        }
    }

    /// Whether a client can get these configs for any name that it invents, as for a group without overrides.
    fn is_unset(self) -> bool {
        matches!(self, Self::Own(kind, own) if ResourceKind(kind) != ResourceKind::TOPIC && own.is_empty())
    }
}

/// Configs, encoded for the response.
struct Entries {
    bytes: Vec<u8>,
    /// The end position of each config in `bytes`.
    ends: Vec<usize>,
    by_name: Rc<Map<String, usize>>,
}

/// The inputs for encoding configs.
struct Describe<'a> {
    node: &'a Snapshot,
    request: &'a DescribeConfigsRequest<'a>,
    version: i16,
}

impl Describe<'_> {
    /// Patches a topic's overrides into the encoded defaults, since a request may name thousands of topics
    /// that each have an override.
    fn topic(&self, own: &Props, plain: &mut Option<Entries>) -> Result<Entries, EncodeError> {
        let file = &self.node.identity.config;
        let layers = &*self.node.layers;
        let kind = ResourceKind::TOPIC;
        let Some(changes) = describe::describe_topic_changes(file, layers, own) else {
            return self.entries(Subject::Own(kind.0, own));
        };
        let plain = match plain {
            Some(plain) => plain,
            None => plain.insert(self.entries(Subject::Own(kind.0, &NO_OVERRIDES))?),
        };
        let mut changes: Vec<(usize, ConfigEntry)> =
            changes.into_iter().filter_map(|entry| Some((*plain.by_name.get(&entry.name)?, entry))).collect();
        changes.sort_by_key(|(index, _)| *index);
        let mut changes = changes.into_iter().peekable();
        let mut entries = Entries {
            bytes: Vec::with_capacity(plain.bytes.len() + 256),
            ends: Vec::with_capacity(plain.ends.len()),
            by_name: Rc::clone(&plain.by_name),
        };
        for index in 0..plain.ends.len() {
            match changes.next_if(|(changed, _)| *changed == index) {
                Some((_, entry)) => self.encode(kind, entry, &mut entries.bytes)?,
                None => entries.bytes.extend_from_slice(plain.get(index)),
            }
            entries.ends.push(entries.bytes.len());
        }
        Ok(entries)
    }

    fn entries(&self, subject: Subject<'_>) -> Result<Entries, EncodeError> {
        let node = self.node;
        let file = &node.identity.config;
        let layers = &*node.layers;
        let (kind, described) = match subject {
            Subject::Broker => (ResourceKind::BROKER, describe::describe_broker(file, layers)),
            Subject::AllBrokers => (ResourceKind::BROKER, describe::describe_cluster_default(file, layers)),
            Subject::Loggers => (ResourceKind::BROKER_LOGGER, describe::describe_loggers(node.loggers.all())),
            Subject::Own(kind, own) => match ResourceKind(kind) {
                kind @ ResourceKind::TOPIC => (kind, describe::describe_topic(file, layers, own)),
                kind @ ResourceKind::GROUP => (kind, describe::describe_group(file, layers, own)),
                kind => (kind, describe::describe_client_metrics(own)),
            },
        };
        let mut bytes = Vec::new();
        let mut ends = Vec::new();
        let mut by_name = Map::default();
        for entry in described {
            by_name.insert(entry.name.clone(), ends.len());
            self.encode(kind, entry, &mut bytes)?;
            ends.push(bytes.len());
        }
        Ok(Entries { bytes, ends, by_name: Rc::new(by_name) })
    }

    fn encode(&self, kind: ResourceKind, entry: ConfigEntry, out: &mut Vec<u8>) -> Result<(), EncodeError> {
        let with_documentation = self.request.include_documentation;
        let documentation = match kind {
            // Kafka returns empty documentation for loggers, even if none was requested.
            ResourceKind::BROKER_LOGGER => Some(String::new()),
            _ => with_documentation.then(|| config_docs::of(kind, &entry.name)).flatten(),
        };
        of_entry(entry, self.request.include_synonyms, documentation).encode(out, self.version)
    }
}

impl Entries {
    fn get(&self, index: usize) -> &[u8] {
        let from = index.checked_sub(1).map_or(0, |before| self.ends[before]);
        &self.bytes[from..self.ends[index]]
    }

    /// The sorted indexes of the named configs. An empty list selects all configs and returns `None`.
    fn indexes(&self, names: &[Cow<'_, str>]) -> Option<Vec<usize>> {
        if names.is_empty() {
            return None;
        }
        let mut indexes: Vec<usize> =
            names.iter().filter_map(|name| self.by_name.get(&**name).copied()).collect();
        indexes.sort_unstable();
        indexes.dedup();
        Some(indexes)
    }
}

type Rejection = (ErrorCode, Option<String>);

fn reject<T>(code: ErrorCode, message: String) -> Result<T, Rejection> {
    Err((code, Some(message)))
}

/// Returns the authorization error for the resource, if any.
fn denial(cx: &ReadCx<'_>, resource: &DescribeConfigsResource<'_>) -> Option<(ErrorCode, &'static str)> {
    let (kind, code, message) = match ResourceKind(resource.resource_type) {
        ResourceKind::TOPIC => {
            (ResourceType::Topic, ErrorCode::TopicAuthorizationFailed, "Topic authorization failed.")
        }
        ResourceKind::GROUP => {
            (ResourceType::Group, ErrorCode::GroupAuthorizationFailed, "Group authorization failed.")
        }
        _ => {
            let may = cx.client.allows_cluster(cx.node, AclOperation::DescribeConfigs);
            let denial = (ErrorCode::ClusterAuthorizationFailed, "Cluster authorization failed.");
            return (!may).then_some(denial);
        }
    };
    let may = cx.client.allows(cx.node, AclOperation::DescribeConfigs, kind, &resource.resource_name);
    (!may).then_some((code, message))
}

/// The overrides of a resource that has none.
static NO_OVERRIDES: Props = Props::new();

fn subject<'a>(node: &'a Snapshot, resource: &DescribeConfigsResource<'_>) -> Result<Subject<'a>, Rejection> {
    let name: &str = &resource.resource_name;
    let kind = ResourceKind(resource.resource_type);
    let own = || {
        let own = node.image.config(&Resource { kind, name: name.to_owned() });
        Subject::Own(kind.0, own.unwrap_or(&NO_OVERRIDES))
    };
    match kind {
        ResourceKind::TOPIC => {
            if let Some(why) = topics::name_error(name) {
                return reject(ErrorCode::InvalidTopicException, format!("Topic name is invalid: {why}"));
            }
            if node.image.topic_named(name).is_none() {
                return Err((ErrorCode::UnknownTopicOrPartition, None));
            }
            Ok(own())
        }
        ResourceKind::BROKER if name.is_empty() => Ok(Subject::AllBrokers),
        ResourceKind::BROKER => {
            check_node(node, name, " or empty string,")?;
            Ok(Subject::Broker)
        }
        ResourceKind::BROKER_LOGGER if name.is_empty() => {
            reject(ErrorCode::InvalidRequest, "Broker id must not be empty".to_owned())
        }
        ResourceKind::BROKER_LOGGER => {
            check_node(node, name, "")?;
            Ok(Subject::Loggers)
        }
        ResourceKind::GROUP if name.is_empty() => {
            reject(ErrorCode::InvalidRequest, "Group name must not be empty".to_owned())
        }
        _ if name.is_empty() => {
            reject(ErrorCode::InvalidRequest, "Client metrics subscription name must not be empty".to_owned())
        }
        _ => Ok(own()),
    }
}

/// Whether the name is this node's id.
fn check_node(node: &Snapshot, name: &str, or: &str) -> Result<(), Rejection> {
    let here = node.identity.id.0;
    match name.parse::<i32>() {
        Ok(id) if id == here => Ok(()),
        Ok(_) => reject(
            ErrorCode::InvalidRequest,
            format!("Unexpected broker id, expected {here}{or} but received {name}"),
        ),
        Err(_) => {
            reject(ErrorCode::InvalidRequest, format!("Broker id must be an integer, but it is: {name}"))
        }
    }
}

fn of_entry(
    entry: ConfigEntry,
    with_synonyms: bool,
    documentation: Option<String>,
) -> DescribeConfigsResourceResult<'static> {
    let config_type = entry.config_type();
    let synonyms =
        entry.synonyms.into_iter().filter(|_| with_synonyms).map(|synonym| DescribeConfigsSynonym {
            name: Cow::Owned(synonym.name),
            value: synonym.value.map(Cow::Owned),
            source: synonym.source as i8,
        });
    DescribeConfigsResourceResult {
        value: entry.value.map(Cow::Owned),
        read_only: entry.read_only,
        config_source: entry.source as i8,
        is_sensitive: entry.is_sensitive,
        synonyms: synonyms.collect(),
        config_type,
        documentation: documentation.map(Cow::Owned),
        name: Cow::Owned(entry.name),
    }
}
