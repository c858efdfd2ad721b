//! DescribeClientQuotas, versions 0 and 1 (KIP-546).
//!
//! Returns the quotas that match a filter on users, client ids and IP addresses. A component matches an exact
//! name, the default, or any name. A strict filter excludes entities with further components.
//!
//! Versions: 1 flexible.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::BytesMut;
use metadata::access::QuotaEntity;
use protocol::ErrorCode;
use protocol::client::describe_client_quotas::{
    ComponentData, DescribeClientQuotasRequest, DescribeClientQuotasResponse, EntityData, EntryData,
    ValueData,
};
use protocol::enums::AclOperation;
use protocol::wire::Reader;

use super::{Cx, Outcome};
use crate::messages::job::JobQueue;

pub fn start(cx: &mut Cx<'_>, body: BytesMut) -> Outcome {
    let Ok(request) = DescribeClientQuotasRequest::decode(&mut Reader::new(&body), cx.head.version) else {
        return Outcome::MALFORMED;
    };
    if !cx.client.allows_cluster(cx.node, AclOperation::DescribeConfigs) {
        let error_code = ErrorCode::ClusterAuthorizationFailed.code();
        return cx.respond(DescribeClientQuotasResponse {
            error_code,
            error_message: None,
            entries: None,
            ..Default::default()
        });
    }
    let filter = match Filter::new(&request) {
        Ok(filter) => filter,
        Err((code, message)) => return reject(cx, code, message),
    };
    let image = Arc::clone(&cx.node.image);
    let throttle_time_ms = cx.client.throttle_ms();
    // The scan runs in a job because thousands of users may each have a quota.
    cx.respond_from_job(JobQueue::Compute, move |_, out, version| {
        let found = image.quotas.iter().filter(|(entity, _)| filter.matches(entity));
        let entries = found.map(|(entity, quotas)| EntryData {
            entity: entity.parts().iter().map(of_part).collect(),
            values: quotas
                .iter()
                .map(|(key, value)| ValueData { key: Cow::Borrowed(key), value: *value })
                .collect(),
        });
        let entries = Some(entries.collect());
        DescribeClientQuotasResponse { throttle_time_ms, entries, ..Default::default() }.encode(out, version)
    })
}

fn of_part((kind, name): &(String, Option<String>)) -> EntityData<'_> {
    EntityData { entity_type: Cow::Borrowed(kind), entity_name: name.as_deref().map(Cow::Borrowed) }
}

fn reject(cx: &mut Cx<'_>, code: ErrorCode, message: String) -> Outcome {
    let error_message = Some(Cow::Owned(message));
    cx.respond(DescribeClientQuotasResponse {
        error_code: code.code(),
        error_message,
        entries: None,
        ..Default::default()
    })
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

    fn matches(&self, entity: &QuotaEntity) -> bool {
        if self.is_strict && entity.parts().len() != self.parts.len() {
            return false;
        }
        self.parts.iter().all(|(kind, wanted)| match (entity.get(kind), wanted) {
            (Some(name), NameMatch::Exactly(exactly)) => name == exactly.as_deref(),
            (Some(_), NameMatch::Any) => true,
            (None, _) => false,
        })
    }
}
