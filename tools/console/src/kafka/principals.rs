//! The access page: SCRAM users, ACLs and client quotas. Each list fails on its own.

use super::context::Context;
use super::page::Page;
use crate::api::access::{Access, Acl, Credential, EntityPart, Quota, QuotaValue, Section, User};
use crate::api::lists::{self, Warning};
use crate::call::{Call, Failure};
use kafka_client::cluster::{Cluster, Route, checked};
use protocol::client::describe_client_quotas::DescribeClientQuotasRequest;
use protocol::client::describe_user_scram_credentials::{
    DescribeUserScramCredentialsRequest, DescribeUserScramCredentialsResult,
};
use protocol::enums::{AclOperation, ScramMechanism};

pub fn get(call: &Call, context: &mut Context<'_>) -> Result<Access, Failure> {
    let page = Page::of(call)?;
    // Fails the whole call if this node does not respond, instead of each list in turn.
    let may_alter = context.brokers()?.registry.allows(AclOperation::Alter);
    let home = context.access.user.home.clone();
    let cluster = context.cluster();
    Ok(Access {
        users: section(users(cluster, &page, may_alter.then_some(&home.scram_users))),
        mechanisms: home.mechanisms.iter().map(ToString::to_string).collect(),
        acls: section(acls(cluster, &page)),
        quotas: section(quotas(cluster, &page)),
    })
}

fn section<Row>(list: Result<lists::Page<Row>, Failure>) -> Section<Row> {
    match list {
        Ok(page) => Section { page, error: None },
        Err(failure) => {
            Section { page: lists::Page { rows: Vec::new(), total: 0 }, error: Some(Warning::from(&failure)) }
        }
    }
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

fn users(
    cluster: &mut Cluster,
    page: &Page,
    of_brokers: Option<&[String]>,
) -> Result<lists::Page<User>, Failure> {
    let mut users = scram_users(cluster)?;
    users.retain(|user| user.error_code == 0 && page.matches(&user.user));
    users.sort_by(|a, b| a.user.cmp(&b.user));
    Ok(page.rows(users, |user| {
        let credentials = user.credential_infos.iter().map(|info| {
            let mechanism = ScramMechanism::try_from(info.mechanism).map_or("UNKNOWN", ScramMechanism::name);
            Credential { mechanism: mechanism.to_owned(), iterations: info.iterations }
        });
        let is_brokers = of_brokers.map(|names| names.iter().any(|name| *name == user.user));
        User { name: user.user.to_string(), is_brokers, credentials: credentials.collect() }
    }))
}

fn acls(cluster: &mut Cluster, page: &Page) -> Result<lists::Page<Acl>, Failure> {
    let acls = kafka_client::admin::acls::describe(cluster, None)?;
    let rows = acls.iter().flat_map(|(pattern, entries)| entries.iter().map(move |entry| (pattern, entry)));
    let mut rows: Vec<_> = rows
        .filter(|(pattern, entry)| page.matches(&entry.principal) || page.matches(&pattern.name))
        .collect();
    rows.sort_by_key(|(_, entry)| &entry.principal);
    Ok(page.rows(rows, |(pattern, entry)| Acl {
        principal: entry.principal.clone(),
        host: entry.host.clone(),
        permission: entry.permission.name().to_owned(),
        operation: entry.operation.name().to_owned(),
        resource_type: pattern.resource.name().to_owned(),
        pattern_type: pattern.kind.name().to_owned(),
        resource_name: pattern.name.clone(),
    }))
}

fn quotas(cluster: &mut Cluster, page: &Page) -> Result<lists::Page<Quota>, Failure> {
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
    Ok(page.rows(quotas, |quota| Quota {
        entity: quota.entity.into_iter().map(|(kind, name)| EntityPart { kind, name }).collect(),
        values: quota.values.into_iter().map(|(name, value)| QuotaValue { name, value }).collect(),
    }))
}
