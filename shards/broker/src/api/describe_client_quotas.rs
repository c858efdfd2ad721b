//! DescribeClientQuotas, versions 0 and 1 (KIP-546).
//!
//! Returns the quotas that match a filter on users, client ids and IP addresses. A component matches an exact
//! name, the default, or any name. A strict filter excludes entities with further components. Entities and
//! values are in the order of Kafka's hash maps, as far as that does not depend on the order of past changes.
//!
//! Versions: 1 flexible.

use std::borrow::Cow;
use std::collections::BTreeMap;

use metadata::access::QuotaEntity;
use metadata::config::java;
use metadata::image::QuotaMap;
use protocol::ErrorCode;
use protocol::client::describe_client_quotas::{
    ComponentData, DescribeClientQuotasRequest, DescribeClientQuotasResponse, EntityData, EntryData,
    ValueData,
};
use protocol::enums::AclOperation;
use protocol::wire::Reader;

use super::read_only::{Output, ReadCx};
use crate::messages::read_only::ReadOnlyError;

pub fn serve(cx: &ReadCx<'_>, out: &mut Output<'_>, body: &[u8]) -> Result<(), ReadOnlyError> {
    let request = DescribeClientQuotasRequest::decode(&mut Reader::new(body), cx.version)?;
    if !cx.client.allows_cluster(cx.node, AclOperation::DescribeConfigs) {
        return out.respond(cx, rejection(ErrorCode::ClusterAuthorizationFailed, None));
    }
    let filter = match Filter::new(&request) {
        Ok(filter) => filter,
        Err((code, message)) => return out.respond(cx, rejection(code, Some(message))),
    };
    let quotas = &cx.node.image.quotas;
    out.charge(quotas.len())?;
    let mut found = Vec::from_iter(quotas.iter().filter(|(entity, _)| filter.is_candidate(entity)));
    let buckets = buckets_for(found.len());
    found.retain(|(entity, _)| filter.matches(entity));
    found.sort_by_cached_key(|(entity, _)| hash(entity) as usize % buckets);
    let entries = found.into_iter().map(|(entity, quotas)| EntryData {
        entity: entity.parts().iter().map(of_part).collect(),
        values: values(quotas),
    });
    out.respond(cx, DescribeClientQuotasResponse { entries: Some(entries.collect()), ..Default::default() })
}

fn values(quotas: &QuotaMap) -> Vec<ValueData<'_>> {
    let values = quotas.iter().map(|(key, value)| ValueData { key: Cow::Borrowed(key), value: *value });
    let mut values = Vec::from_iter(values);
    // Kafka copies them from a map of the default size, whose order holds within a bucket.
    for buckets in [java::buckets_grown_to(quotas.len()), buckets_for(quotas.len())] {
        java::sort_as_hash_map(&mut values, buckets, |value| &value.key);
    }
    values
}

/// The buckets of the smallest Java hash map with this many entries.
fn buckets_for(count: usize) -> usize {
    (count * 4).div_ceil(3).next_power_of_two()
}

/// What a Java hash map makes of `ClientQuotaEntity.hashCode`.
fn hash(entity: &QuotaEntity) -> u32 {
    let parts = entity.parts().iter();
    let codes = parts.map(|(kind, name)| java::hash_code(kind) ^ name.as_deref().map_or(0, java::hash_code));
    let code = codes.fold(31, u32::wrapping_add);
    code ^ (code >> 16)
}

fn of_part((kind, name): &(String, Option<String>)) -> EntityData<'_> {
    EntityData { entity_type: Cow::Borrowed(kind), entity_name: name.as_deref().map(Cow::Borrowed) }
}

fn rejection(code: ErrorCode, message: Option<String>) -> DescribeClientQuotasResponse<'static> {
    let error_message = message.map(Cow::Owned);
    DescribeClientQuotasResponse {
        error_code: code.code(),
        error_message,
        entries: None,
        ..Default::default()
    }
}

/// How a filter component matches an entity's name.
enum NameMatch {
    /// This name, or the default for `None`.
    Exactly(Option<String>),
    Any,
}

struct Filter {
    parts: BTreeMap<String, NameMatch>,
    is_strict: bool,
}

impl Filter {
    fn new(request: &DescribeClientQuotasRequest<'_>) -> Result<Self, (ErrorCode, String)> {
        let invalid = |message: String| Err((ErrorCode::InvalidRequest, message));
        let mut parts = BTreeMap::new();
        for ComponentData { entity_type, match_type, match_ } in &request.components {
            if entity_type.is_empty() {
                return invalid("Invalid empty entity type.".to_owned());
            }
            if parts.contains_key(&**entity_type) {
                return invalid(format!(
                    "Entity type {entity_type} cannot appear more than once in the filter."
                ));
            }
            if !matches!(&**entity_type, "ip" | "user" | "client-id") {
                return Err((
                    ErrorCode::UnsupportedVersion,
                    format!("Unsupported entity type {entity_type}"),
                ));
            }
            let wanted = match (match_type, match_) {
                (0, Some(name)) => NameMatch::Exactly(Some(name.to_string())),
                (1, None) => NameMatch::Exactly(None),
                (2, None) => NameMatch::Any,
                (0, None) => return invalid("An exact match needs a name.".to_owned()),
                (1 | 2, Some(_)) => return invalid("Only an exact match has a name.".to_owned()),
                (kind, _) => return invalid(format!("Unknown match type {kind}")),
            };
            parts.insert(entity_type.to_string(), wanted);
        }
        if parts.len() > 1 && parts.contains_key("ip") {
            return invalid("Invalid entity filter component combination.".to_owned());
        }
        Ok(Self { parts, is_strict: request.strict })
    }

    /// Whether Kafka's map of results starts out with the entity: it matches the first exact component, or
    /// else the first of all.
    fn is_candidate(&self, entity: &QuotaEntity) -> bool {
        let first = self.parts.iter().min_by_key(|(_, wanted)| matches!(wanted, NameMatch::Any));
        first.is_none_or(|(kind, wanted)| wanted.matches(entity, kind))
    }

    fn matches(&self, entity: &QuotaEntity) -> bool {
        if self.is_strict && entity.parts().len() != self.parts.len() {
            return false;
        }
        self.parts.iter().all(|(kind, wanted)| wanted.matches(entity, kind))
    }
}

impl NameMatch {
    fn matches(&self, entity: &QuotaEntity, kind: &str) -> bool {
        entity.get(kind).is_some_and(|name| match self {
            Self::Exactly(exactly) => name == exactly.as_deref(),
            Self::Any => true,
        })
    }
}
