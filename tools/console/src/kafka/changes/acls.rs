//! Creates, replaces and deletes ACLs.
//!
//! Invariants:
//! - a deletion names exactly one ACL: the filter values `ANY` and `MATCH` are rejected;
//! - an ACL is deleted only after its replacement has been created.

use super::{check_unpadded, confirm, name, one_of, optional, required, wait_until};
use crate::api::lists::Empty;
use crate::call::{Call, Failure};
use crate::kafka::context::Context;
use kafka_client::admin::acls::{self, Entry, Pattern};
use metadata::access::operations_of;
use protocol::enums::{AclOperation, AclPermissionType, PatternType, ResourceType};
use serde_json::Value;
use std::collections::BTreeSet;

pub fn create(call: &Call, context: &mut Context<'_>) -> Result<Empty, Failure> {
    let body = &call.body;
    let pattern = pattern(body)?;
    let entries = new_entries(body, pattern.resource)?;
    let replaced = optional(body, "replaces", "an ACL", |acl| acl.is_object().then_some(acl))?;
    let replaced = replaced.map(|acl| confirmed(context, body, acl)).transpose()?;
    for field in
        ["principal", "host", "resourceName"].into_iter().filter(|it| body[it] != body["replaces"][it])
    {
        check_unpadded(name(body, field)?)?;
    }
    acls::create(context.cluster(), &pattern, &entries)?;
    if let Some((old, entry)) = replaced.filter(|(old, entry)| *old != pattern || !entries.contains(entry)) {
        remove(context, &old, &entry)
            .map_err(|failure| failure.noting("The new ACL was created, and the old one may remain."))?;
    }
    wait_until(|| Ok(stored(context, &pattern)?.is_superset(&entries)));
    Ok(Empty {})
}

pub fn delete(call: &Call, context: &mut Context<'_>) -> Result<Empty, Failure> {
    let (pattern, entry) = confirmed(context, &call.body, &call.body)?;
    remove(context, &pattern, &entry).map(|()| Empty {})
}

/// Parses an ACL to delete, and checks that it exists and that the user has typed its principal.
fn confirmed(context: &mut Context<'_>, body: &Value, acl: &Value) -> Result<(Pattern, Entry), Failure> {
    // Other clients can store an operation that does not apply to the resource type.
    let mut operations = AclOperation::ALL.to_vec();
    operations.retain(|operation| !matches!(operation, AclOperation::Unknown | AclOperation::Any));
    let pattern = pattern(acl)?;
    let entry = entry(acl, &acl["operation"], &operations)?;
    confirm(body, "principal", &entry.principal)?;
    if !stored(context, &pattern)?.contains(&entry) {
        return Err(Failure::not_found("The ACL no longer exists."));
    }
    Ok((pattern, entry))
}

fn remove(context: &mut Context<'_>, pattern: &Pattern, entry: &Entry) -> Result<(), Failure> {
    acls::delete(context.cluster(), pattern, &[entry.clone()].into())?;
    wait_until(|| Ok(!stored(context, pattern)?.contains(entry)));
    Ok(())
}

fn stored(context: &mut Context<'_>, pattern: &Pattern) -> Result<BTreeSet<Entry>, Failure> {
    Ok(acls::describe(context.cluster(), Some(pattern))?.remove(pattern).unwrap_or_default())
}

fn new_entries(body: &Value, resource: ResourceType) -> Result<BTreeSet<Entry>, Failure> {
    let principal = name(body, "principal")?.split_once(':');
    if principal.is_none_or(|(kind, name)| kind.is_empty() || name.is_empty()) {
        return Err(Failure::invalid("A principal has a type and a name, as in User:alice."));
    }
    let allowed = [operations_of(resource), &[AclOperation::All]].concat();
    let operations = required("operations", optional(body, "operations", "an array", Value::as_array)?)?;
    if !(1..=allowed.len()).contains(&operations.len()) {
        return Err(Failure::invalid("Choose at least one operation, and each only once."));
    }
    operations.iter().map(|operation| entry(body, operation, &allowed)).collect()
}

fn pattern(acl: &Value) -> Result<Pattern, Failure> {
    let mut resources = ResourceType::ALL.to_vec();
    resources.retain(|resource| !matches!(resource, ResourceType::Unknown | ResourceType::Any));
    let kinds = [PatternType::Literal, PatternType::Prefixed];
    Ok(Pattern {
        resource: one_of("resourceType", &acl["resourceType"], &resources, ResourceType::name)?,
        name: name(acl, "resourceName")?.to_owned(),
        kind: one_of("patternType", &acl["patternType"], &kinds, PatternType::name)?,
    })
}

fn entry(acl: &Value, operation: &Value, allowed: &[AclOperation]) -> Result<Entry, Failure> {
    let permissions = [AclPermissionType::Allow, AclPermissionType::Deny];
    Ok(Entry {
        principal: name(acl, "principal")?.to_owned(),
        host: name(acl, "host")?.to_owned(),
        operation: one_of("operation", operation, allowed, AclOperation::name)?,
        permission: one_of("permission", &acl["permission"], &permissions, AclPermissionType::name)?,
    })
}
