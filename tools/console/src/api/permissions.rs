//! What the ACLs allow the user on the cluster, or on one topic or group.

use serde::Serialize;

/// At most one field. Without any: the cluster, where Kafka reports no operation to a user who lacks
/// Describe.
#[cfg(test)]
#[derive(ts_rs::TS)]
#[ts(rename_all = "camelCase", optional_fields)]
pub struct PermissionsQuery {
    /// `*` returns the operations that are allowed on at least one topic.
    pub topic: Option<String>,
    pub group: Option<String>,
    /// Returns `CREATE` if the user is known to be allowed to create some topic, or one of this name. It may
    /// be empty.
    pub new_topic: Option<String>,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct Permissions {
    pub operations: Vec<Operation>,
}

/// Those of Kafka's `AclOperation` that the page asks about.
#[derive(Clone, Copy, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum Operation {
    Read,
    Write,
    Create,
    Delete,
    Alter,
    Describe,
    DescribeConfigs,
    AlterConfigs,
    ClusterAction,
}
