//! The access page: SCRAM users, ACLs and client quotas. Each list fails on its own.

use super::context::Context;
use super::page::Page;
use super::warnings::warning;
use crate::call::{Call, Failure};
use kafka_client::cluster::{Cluster, Route, checked};
use protocol::client::describe_client_quotas::DescribeClientQuotasRequest;
use protocol::client::describe_user_scram_credentials::{
    DescribeUserScramCredentialsRequest, DescribeUserScramCredentialsResult,
};
use protocol::enums::{AclOperation, ScramMechanism};
use serde_json::{Value, json};

pub fn get(call: &Call, context: &mut Context<'_>) -> Result<Value, Failure> {
    let page = Page::of(call)?;
    // Fails the whole call if this node does not respond, instead of each list in turn.
    let may_alter = context.brokers()?.registry.allows(AclOperation::Alter);
    let home = context.access.user.home.clone();
    let cluster = context.cluster();
    let section = |list: Result<Value, Failure>| {
        let error = list.as_ref().err().map(warning);
        let mut section = list.unwrap_or_else(|_| json!({"rows": [], "total": 0}));
        section["error"] = error.into();
        section
    };
    Ok(json!({
        "users": section(users(cluster, &page, may_alter.then_some(&home.scram_users))),
        "mechanisms": home.mechanisms,
        "acls": section(acls(cluster, &page)),
        "quotas": section(quotas(cluster, &page)),
    }))
}

pub fn scram_users(
    cluster: &mut Cluster,
) -> Result<Vec<DescribeUserScramCredentialsResult<'static>>, Failure> {
    Ok(cluster.call("describeUserScramCredentials", Route::Any, |connection| {
        let response = connection.call_highest(&DescribeUserScramCredentialsRequest { users: None })?;
        checked(response.error_code, None)?;
        Ok(response.into_owned().results)
    })?)
}

fn users(cluster: &mut Cluster, page: &Page, of_brokers: Option<&[String]>) -> Result<Value, Failure> {
    let mut users = scram_users(cluster)?;
    users.retain(|user| user.error_code == 0 && page.matches(&user.user));
    users.sort_by(|a, b| a.user.cmp(&b.user));
    Ok(page.to_json(users, |user| {
        let credentials = user.credential_infos.iter().map(|info| {
            let mechanism = ScramMechanism::try_from(info.mechanism).map_or("UNKNOWN", ScramMechanism::name);
            json!({"mechanism": mechanism, "iterations": info.iterations})
        });
        let is_brokers = of_brokers.map(|names| names.iter().any(|name| *name == user.user));
        json!({"name": user.user, "isBrokers": is_brokers, "credentials": credentials.collect::<Value>()})
    }))
}

fn acls(cluster: &mut Cluster, page: &Page) -> Result<Value, Failure> {
    let acls = kafka_client::admin::acls::describe(cluster, None)?;
    let rows = acls.iter().flat_map(|(pattern, entries)| entries.iter().map(move |entry| (pattern, entry)));
    let mut rows: Vec<_> = rows
        .filter(|(pattern, entry)| page.matches(&entry.principal) || page.matches(&pattern.name))
        .collect();
    rows.sort_by_key(|(_, entry)| &entry.principal);
    Ok(page.to_json(rows, |(pattern, entry)| {
        json!({
            "principal": entry.principal,
            "host": entry.host,
            "permission": entry.permission.name(),
            "operation": entry.operation.name(),
            "resourceType": pattern.resource.name(),
            "patternType": pattern.kind.name(),
            "resourceName": pattern.name,
        })
    }))
}

fn quotas(cluster: &mut Cluster, page: &Page) -> Result<Value, Failure> {
    let mut quotas =
        cluster.describe_quotas(&DescribeClientQuotasRequest { components: Vec::new(), strict: false })?;
    quotas.retain(|quota| {
        quota.entity.iter().any(|(_, name)| page.matches(name.as_deref().unwrap_or_default()))
    });
    for quota in &mut quotas {
        // The user before the client id, as Kafka's tools name an entity.
        quota.entity.sort_by(|a, b| b.cmp(a));
        quota.values.sort_by(|a, b| a.0.cmp(&b.0));
    }
    quotas.sort_by(|a, b| a.entity.cmp(&b.entity));
    Ok(page.to_json(quotas, |quota| {
        let entity: Value =
            quota.entity.iter().map(|(kind, name)| json!({"type": kind, "name": name})).collect();
        let values: Value =
            quota.values.iter().map(|(name, value)| json!({"name": name, "value": value})).collect();
        json!({"entity": entity, "values": values})
    }))
}
