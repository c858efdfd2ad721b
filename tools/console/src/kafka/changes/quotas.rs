//! Sets and removes the quotas of one entity. The controller validates the entity, the keys and the values.

use super::{check_unpadded, name, optional, required, wait_until};
use crate::api::lists::Empty;
use crate::call::{Call, Failure};
use crate::kafka::context::{Context, check_name};
use protocol::client::alter_client_quotas::{EntityData, OpData, RequestEntryData};
use protocol::client::describe_client_quotas::{ComponentData, DescribeClientQuotasRequest};
use serde_json::Value;

const MATCH_NAME: i8 = 0;
const MATCH_DEFAULT: i8 = 1;

pub fn set(call: &Call, context: &mut Context<'_>) -> Result<Empty, Failure> {
    let entry = RequestEntryData { entity: entity(&call.body)?, ops: ops(&call.body)? };
    let components = entry.entity.iter().cloned().map(|part| ComponentData {
        entity_type: part.entity_type,
        match_type: if part.entity_name.is_some() { MATCH_NAME } else { MATCH_DEFAULT },
        match_: part.entity_name,
    });
    let request = DescribeClientQuotasRequest { components: components.collect(), strict: true };
    // A stored quota with a padded name can still be changed or deleted.
    let checked = entry.entity.iter().filter_map(|it| it.entity_name.as_deref()).try_for_each(check_unpadded);
    if checked.is_err() && context.cluster().describe_quotas(&request)?.is_empty() {
        checked?;
    }
    context.cluster().alter_quotas(entry.clone())?;
    wait_until(|| {
        let values = context.cluster().describe_quotas(&request)?.pop().map(|quotas| quotas.values);
        let value =
            |key: &str| values.iter().flatten().find(|(name, _)| name == key).map(|(_, value)| *value);
        Ok(entry.ops.iter().all(|op| value(&op.key) == (!op.remove).then_some(op.value)))
    });
    Ok(Empty {})
}

fn entity(body: &Value) -> Result<Vec<EntityData<'_>>, Failure> {
    let mut entity = Vec::new();
    for part in required("entity", optional(body, "entity", "an array", Value::as_array)?)? {
        // A default quota limits every client, so a missing name does not select it.
        let is_default = part.get("name").is_some_and(Value::is_null);
        let entity_name = if is_default { None } else { Some(name(part, "name")?.into()) };
        entity.push(EntityData { entity_type: name(part, "type")?.into(), entity_name });
    }
    Ok(entity)
}

fn ops(body: &Value) -> Result<Vec<OpData<'_>>, Failure> {
    let mut ops = Vec::new();
    for key in required("values", optional(body, "values", "an object", Value::as_object)?)?.keys() {
        check_name("name of a quota", key)?;
        let value = optional(&body["values"], key, "a number", Value::as_f64)?;
        ops.push(OpData { key: key.as_str().into(), value: value.unwrap_or(0.0), remove: value.is_none() });
    }
    if ops.is_empty() {
        return Err(Failure::invalid("Set at least one limit."));
    }
    Ok(ops)
}
