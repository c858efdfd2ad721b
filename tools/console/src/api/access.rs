//! Users, ACLs and quotas, and their changes.

use super::field::Field;
use super::lists::{Page, Warning};
use serde::{Deserialize, Serialize};
#[cfg(test)]
use std::collections::BTreeMap;

/// `skip`, `limit` and `search` apply to each of the three lists.
#[derive(Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct Access {
    pub users: Section<User>,
    /// The SASL mechanisms that this node's listeners offer.
    pub mechanisms: Vec<String>,
    pub acls: Section<Acl>,
    pub quotas: Section<Quota>,
}

/// Empty if there is an error.
#[derive(Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct Section<Row> {
    #[serde(flatten)]
    pub page: Page<Row>,
    pub error: Option<Warning>,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub struct User {
    pub name: String,
    /// This node signs in to other nodes as the user. It is `null` without Alter on the cluster.
    pub is_brokers: Option<bool>,
    pub credentials: Vec<Credential>,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct Credential {
    pub mechanism: String,
    pub iterations: i32,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub struct Acl {
    pub principal: String,
    pub host: String,
    /// These four in Kafka's spelling: `ALLOW`, `READ`, `TOPIC`, `PREFIXED`.
    pub permission: String,
    pub operation: String,
    pub resource_type: String,
    pub pattern_type: String,
    pub resource_name: String,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct Quota {
    pub entity: Vec<EntityPart>,
    pub values: Vec<QuotaValue>,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct EntityPart {
    /// `user`, `client-id` or `ip`.
    #[serde(rename = "type")]
    pub kind: String,
    /// `null` for the default entity.
    pub name: Option<String>,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct QuotaValue {
    pub name: String,
    pub value: f64,
}

#[cfg(test)]
#[derive(ts_rs::TS)]
#[ts(rename_all = "camelCase", optional_fields)]
pub struct CreateAcls {
    pub principal: String,
    pub host: String,
    pub permission: String,
    /// An ACL is created for each.
    pub operations: Vec<String>,
    pub resource_type: String,
    pub pattern_type: String,
    pub resource_name: String,
    /// It is deleted afterwards.
    pub replaces: Option<Acl>,
    /// The principal of `replaces`.
    pub confirm: Option<String>,
}

#[cfg(test)]
#[derive(ts_rs::TS)]
pub struct DeleteAcl {
    #[ts(flatten)]
    pub acl: Acl,
    /// The principal.
    pub confirm: String,
}

/// An existing user needs `confirm`, and gets the password for its other mechanism too.
#[derive(Deserialize)]
#[cfg_attr(test, derive(ts_rs::TS), ts(optional_fields))]
pub struct SetUser {
    pub name: Field<String>,
    pub password: Field<String>,
    pub mechanism: Field<String>,
    pub iterations: Option<Field<i32>>,
    pub confirm: Option<Field<String>>,
}

#[cfg(test)]
#[derive(ts_rs::TS)]
pub struct SetQuotas {
    pub entity: Vec<EntityPart>,
    /// A `null` value removes the limit.
    pub values: BTreeMap<String, Option<f64>>,
}
