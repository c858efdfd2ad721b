//! Describes, creates and deletes ACL bindings.

use super::entry_result;
use crate::cluster::{self, Cluster, Route};
use crate::failure::Exception;
use protocol::client::create_acls::{AclCreation, CreateAclsRequest};
use protocol::client::delete_acls::{DeleteAclsFilter, DeleteAclsRequest};
use protocol::client::describe_acls::DescribeAclsRequest;
use protocol::enums::{AclOperation, AclPermissionType, PatternType, ResourceType};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// A resource pattern, or a filter of patterns.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Pattern {
    pub resource: ResourceType,
    pub name: String,
    pub kind: PatternType,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Entry {
    pub principal: String,
    pub host: String,
    pub operation: AclOperation,
    pub permission: AclPermissionType,
}

pub type Acls = BTreeMap<Pattern, BTreeSet<Entry>>;

/// The ACLs that match a filter, or all.
pub fn describe(cluster: &mut Cluster, filter: Option<&Pattern>) -> Result<Acls, Exception> {
    let request = DescribeAclsRequest {
        resource_type_filter: filter.map_or(ResourceType::Any, |filter| filter.resource).code(),
        resource_name_filter: filter.map(|filter| filter.name.as_str().into()),
        pattern_type_filter: filter.map_or(PatternType::Any, |filter| filter.kind).code(),
        principal_filter: None,
        host_filter: None,
        operation: AclOperation::Any.code(),
        permission_type: AclPermissionType::Any.code(),
    };
    let described = cluster.call("describeAcls", Route::Any, |connection| {
        let response = connection.call_highest(&request)?;
        cluster::checked(response.error_code, response.error_message.as_deref())?;
        let mut acls = Acls::new();
        for resource in &response.resources {
            let pattern = Pattern {
                resource: resource.resource_type.try_into().unwrap_or(ResourceType::Unknown),
                name: resource.resource_name.to_string(),
                kind: resource.pattern_type.try_into().unwrap_or(PatternType::Unknown),
            };
            acls.entry(pattern).or_default().extend(resource.acls.iter().map(|acl| Entry {
                principal: acl.principal.to_string(),
                host: acl.host.to_string(),
                operation: acl.operation.try_into().unwrap_or(AclOperation::Unknown),
                permission: acl.permission_type.try_into().unwrap_or(AclPermissionType::Unknown),
            }));
        }
        Ok(acls)
    });
    described.map_err(Exception::executed)
}

pub fn create(cluster: &mut Cluster, pattern: &Pattern, entries: &BTreeSet<Entry>) -> Result<(), Exception> {
    let creations = entries.iter().map(|entry| AclCreation {
        resource_type: pattern.resource.code(),
        resource_name: pattern.name.as_str().into(),
        resource_pattern_type: pattern.kind.code(),
        principal: entry.principal.as_str().into(),
        host: entry.host.as_str().into(),
        operation: entry.operation.code(),
        permission_type: entry.permission.code(),
    });
    let request = CreateAclsRequest { creations: creations.collect() };
    let created = cluster.call("createAcls", Route::Any, |connection| {
        let response = connection.call_highest(&request)?;
        response
            .results
            .iter()
            .map(|result| entry_result(result.error_code, result.error_message.as_deref()))
            .collect()
    });
    created.and_then(|all: Result<(), _>| all).map_err(Exception::executed)
}

/// Without entries, deletes all ACLs that match the pattern.
pub fn delete(cluster: &mut Cluster, pattern: &Pattern, entries: &BTreeSet<Entry>) -> Result<(), Exception> {
    let filters =
        entries.iter().map(Some).chain(entries.is_empty().then_some(None)).map(|entry| DeleteAclsFilter {
            resource_type_filter: pattern.resource.code(),
            resource_name_filter: Some(pattern.name.as_str().into()),
            pattern_type_filter: pattern.kind.code(),
            principal_filter: entry.map(|entry| entry.principal.as_str().into()),
            host_filter: entry.map(|entry| entry.host.as_str().into()),
            operation: entry.map_or(AclOperation::Any, |entry| entry.operation).code(),
            permission_type: entry.map_or(AclPermissionType::Any, |entry| entry.permission).code(),
        });
    let request = DeleteAclsRequest { filters: filters.collect() };
    let deleted = cluster.call("deleteAcls", Route::Any, |connection| {
        let response = connection.call_highest(&request)?;
        response
            .filter_results
            .iter()
            .map(|result| entry_result(result.error_code, result.error_message.as_deref()))
            .collect()
    });
    deleted.and_then(|all: Result<(), _>| all).map_err(Exception::executed)
}

impl fmt::Display for Pattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let resource = self.resource.name();
        let kind = self.kind.name();
        write!(f, "ResourcePattern(resourceType={resource}, name={}, patternType={kind})", self.name)
    }
}

impl fmt::Display for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { principal, host, operation, permission } = self;
        let operation = operation.name();
        let permission = permission.name();
        write!(f, "(principal={principal}, host={host}, operation={operation}, permissionType={permission})")
    }
}
