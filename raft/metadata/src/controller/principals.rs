//! Handles blocks of producer ids (AllocateProducerIds, version 0) and client quotas (AlterClientQuotas,
//! versions 0 to 1).

use super::api::{ErrorMessageBudget, Response, own};
use super::topics::too_large;
use super::{ApiError, Outcome, RECORDS_PER_REQUEST_MAX, Turn};
use crate::access::QuotaEntity;
use crate::authorizer::parse_address;
use crate::records::Record;
use protocol::client::allocate_producer_ids::{AllocateProducerIdsRequest, AllocateProducerIdsResponse};
use protocol::client::alter_client_quotas::{
    AlterClientQuotasRequest, AlterClientQuotasResponse, EntityData, RequestEntryData, ResponseEntryData,
};
use protocol::{BrokerEpoch, BrokerId, ErrorCode, ProducerId};
use std::collections::BTreeMap;

/// How many producer ids one broker gets at a time.
const PRODUCER_ID_BLOCK_LEN: i32 = 1000;

impl Turn<'_> {
    pub(super) fn allocate_producer_ids(
        &mut self,
        request: &AllocateProducerIdsRequest,
    ) -> Result<Outcome, ApiError> {
        let broker = BrokerId(request.broker_id);
        let epoch = BrokerEpoch(request.broker_epoch);
        self.check_epoch(broker, epoch)?;
        let first = self.state().next_producer_id.0.max(0);
        let next = first
            .checked_add(i64::from(PRODUCER_ID_BLOCK_LEN))
            .ok_or(ApiError::bare(ErrorCode::UnknownServerError))?;
        let response = AllocateProducerIdsResponse {
            producer_id_start: first,
            producer_id_len: PRODUCER_ID_BLOCK_LEN,
            ..Default::default()
        };
        Ok(Outcome {
            records: vec![Record::ProducerIds { broker, epoch, next: ProducerId(next) }],
            response: Response::AllocateProducerIds(response),
        })
    }

    pub(super) fn alter_client_quotas(
        &mut self,
        request: &AlterClientQuotasRequest<'_>,
    ) -> Result<Outcome, ApiError> {
        let mut records = Vec::new();
        // The response has one entry per entity. A duplicate is ignored and sets that entry's error.
        let mut results: Vec<(QuotaEntity, Result<(), ApiError>)> = Vec::with_capacity(request.entries.len());
        let mut indexes = BTreeMap::new();
        for entry in &request.entries {
            let parts = entry.entity.iter();
            let entity = QuotaEntity::new(
                parts.map(|p| (p.entity_type.to_string(), p.entity_name.as_deref().map(str::to_owned))),
            );
            if let Some(&index) = indexes.get(&entity) {
                let text = format!("Ignoring duplicate entity {entity:?}");
                let result: &mut (_, _) = &mut results[index];
                result.1 = Err(ApiError::new(ErrorCode::InvalidRequest, text));
                continue;
            }
            indexes.insert(entity.clone(), results.len());
            let outcome = self.alter_quotas(&entity, entry).map(|new| records.extend(new));
            results.push((entity, outcome));
        }
        let mut texts = ErrorMessageBudget::default();
        let entries = results.into_iter().map(|(entity, outcome)| ResponseEntryData {
            error_code: outcome.as_ref().err().map_or(0, |r| r.code.code()),
            error_message: texts.of(outcome.as_ref().err()),
            entity: (entity.parts().iter())
                .map(|(kind, name)| EntityData {
                    entity_type: own(kind),
                    entity_name: name.as_deref().map(own),
                })
                .collect(),
        });
        let entries = entries.collect();
        if records.len() > RECORDS_PER_REQUEST_MAX {
            return Err(too_large());
        }
        if request.validate_only {
            records.clear();
        }
        let response = AlterClientQuotasResponse { entries, ..Default::default() };
        Ok(Outcome { records, response: Response::AlterClientQuotas(response) })
    }

    fn alter_quotas(
        &self,
        entity: &QuotaEntity,
        entry: &RequestEntryData<'_>,
    ) -> Result<Vec<Record>, ApiError> {
        let invalid = |text: String| ApiError::new(ErrorCode::InvalidRequest, text);
        let keys = quota_keys(entity)?;
        let mut wanted = BTreeMap::new();
        for op in &entry.ops {
            if wanted.insert(&*op.key, (!op.remove).then_some(op.value)).is_some() {
                return Err(invalid(format!(
                    "Duplicate quota key {} not updating quota for this entity",
                    op.key
                )));
            }
        }
        let current = self.state().quotas.get(entity);
        let mut records = Vec::new();
        for (key, value) in wanted {
            let present = current.and_then(|q| q.get(key)).copied();
            if let Some(value) = value {
                check_quota(keys, key, value)?;
            }
            if present != value {
                records.push(Record::ClientQuota { entity: entity.clone(), key: key.to_owned(), value });
            }
        }
        Ok(records)
    }
}

const USER_AND_CLIENT_KEYS: &[(&str, bool)] = &[
    ("producer_byte_rate", true),
    ("consumer_byte_rate", true),
    ("request_percentage", false),
    ("controller_mutation_rate", false),
];
const IP_KEYS: &[(&str, bool)] = &[("connection_creation_rate", true)];

/// The keys an entity may have, and whether each must be a whole number.
fn quota_keys(entity: &QuotaEntity) -> Result<&'static [(&'static str, bool)], ApiError> {
    let invalid = |text: String| ApiError::new(ErrorCode::InvalidRequest, text);
    if entity.parts().is_empty() {
        return Err(invalid("Invalid empty client quota entity".to_owned()));
    }
    for (kind, name) in entity.parts() {
        if !matches!(kind.as_str(), "user" | "client-id" | "ip") {
            return Err(invalid(format!("Unhandled client quota entity type: {kind}")));
        }
        if name.as_deref() == Some("") {
            return Err(invalid(format!("Empty {kind} not supported")));
        }
    }
    match entity.get("ip") {
        None => Ok(USER_AND_CLIENT_KEYS),
        Some(_) if entity.parts().len() > 1 => Err(invalid(
            "Invalid quota entity combination, IP entity should not be combined with User or ClientId"
                .to_owned(),
        )),
        Some(Some(ip)) if parse_address(ip).is_none() => {
            Err(invalid(format!("{ip} is not a valid IP or resolvable host.")))
        }
        Some(_) => Ok(IP_KEYS),
    }
}

fn check_quota(keys: &[(&str, bool)], key: &str, value: f64) -> Result<(), ApiError> {
    let invalid = |text: String| Err(ApiError::new(ErrorCode::InvalidRequest, text));
    let Some((_, whole)) = keys.iter().find(|(name, _)| *name == key) else {
        return invalid(format!("Invalid configuration key {key}"));
    };
    if !value.is_finite() {
        return invalid(format!("Quota {key} must be a finite number"));
    }
    if value <= 0.0 {
        return invalid(format!("Quota {key} must be greater than 0"));
    }
    let (max, kind) = if key == "connection_creation_rate" {
        (f64::from(i32::MAX), "an INT")
    } else {
        (i64::MAX as f64, "a LONG")
    };
    if *whole && value > max {
        return invalid(format!("Proposed value for {key} is too large for {kind}."));
    }
    if *whole && (value % 1.0).abs() > 1e-6 {
        return invalid(format!("{key} cannot be a fractional value."));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quota_values_must_fit_their_kafka_type() {
        let keys =
            [("request_percentage", false), ("producer_byte_rate", true), ("connection_creation_rate", true)];
        let check = |value| keys.map(|(key, _)| check_quota(&keys, key, value).is_ok());
        assert_eq!([check(f64::NAN), check(f64::INFINITY)], [[false; 3]; 2]);
        assert_eq!([check(1e10), check(1e19)], [[true, true, false], [true, false, false]]);
    }
}
