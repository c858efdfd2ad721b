//! ACLs for scripted tests: builds them, and puts them into effect.

use std::sync::Arc;

use metadata::access::Acl;
use metadata::records::Record;
use protocol::client::create_acls::{AclCreation, CreateAclsRequest};
use protocol::client::delete_acls::{DeleteAclsFilter, DeleteAclsRequest};
use protocol::enums::{AclOperation, ResourceType};

use crate::rig::Rig;
use crate::rig::records::uuid;

pub const AUTHORIZER: (&str, &str) = ("authorizer.class.name", metadata::authorizer::CLASS);

pub const ANYONE: &str = "User:*";

pub const CLUSTER: &str = "kafka-cluster";

pub fn allow(principal: &str, operation: AclOperation, resource: ResourceType, name: &str) -> Acl {
    Acl {
        resource_type: resource.code(),
        resource_name: name.to_owned(),
        pattern_type: 3,
        principal: principal.to_owned(),
        host: "*".to_owned(),
        operation: operation.code(),
        permission: 3,
    }
}

pub fn deny(principal: &str, operation: AclOperation, resource: ResourceType, name: &str) -> Acl {
    Acl { permission: 2, ..allow(principal, operation, resource, name) }
}

pub fn create(rig: &mut Rig, acls: &[Acl]) -> Vec<i16> {
    let creations = acls.iter().map(|acl| AclCreation {
        resource_type: acl.resource_type,
        resource_name: acl.resource_name.as_str().into(),
        resource_pattern_type: acl.pattern_type,
        principal: acl.principal.as_str().into(),
        host: acl.host.as_str().into(),
        operation: acl.operation,
        permission_type: acl.permission,
    });
    let response = rig.request_and_wait(3, &CreateAclsRequest { creations: creations.collect() });
    response.results.iter().map(|result| result.error_code).collect()
}

/// Replaces a node's ACLs as a super user, and then restarts the node without `super.users`.
pub fn restart_with(rig: &mut Rig, acls: &[Acl]) {
    rig.shape.props = vec![(AUTHORIZER.0, AUTHORIZER.1.into()), ("super.users", "User:ANONYMOUS".into())];
    rig.restart();
    let all = DeleteAclsFilter {
        resource_type_filter: 1,
        resource_name_filter: None,
        pattern_type_filter: 1,
        principal_filter: None,
        host_filter: None,
        operation: 1,
        permission_type: 1,
    };
    assert_eq!(
        rig.request_and_wait(3, &DeleteAclsRequest { filters: vec![all] }).filter_results[0].error_code,
        0
    );
    assert!(create(rig, acls).iter().all(|code| *code == 0));
    rig.shape.props.pop();
    rig.restart();
}

/// Replaces the ACLs in the shards' metadata directly, for a test broker that runs without a controller
/// quorum.
pub fn publish(rig: &mut Rig, acls: &[Acl]) {
    let old = rig.applied().into_iter().flat_map(|image| image.acls.keys());
    let mut records: Vec<Record> =
        old.map(|id| Record::RemoveAcl { id: *id }).chain([Record::NoOp]).collect();
    records.extend((1..).zip(acls).map(|(id, acl)| Record::Acl { id: uuid(id), acl: Arc::new(acl.clone()) }));
    rig.apply(&records);
}
