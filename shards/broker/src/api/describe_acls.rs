//! DescribeAcls, versions 1 to 3, on both kinds of listeners.
//!
//! Without an authorizer, the ACLs in the metadata are not returned. A filter with an unknown enum value
//! closes the connection, as in Kafka.

use std::collections::BTreeMap;

use metadata::access::{self, AclFilter};
use metadata::image::Image;
use protocol::ErrorCode;
use protocol::client::describe_acls::{
    AclDescription, DescribeAclsRequest, DescribeAclsResource, DescribeAclsResponse,
};
use protocol::enums::AclOperation;
use protocol::wire::Reader;

use super::read_only::{Output, ReadCx};
use crate::messages::read_only::ReadOnlyError;

pub fn serve(cx: &ReadCx<'_>, out: &mut Output<'_>, body: &[u8]) -> Result<(), ReadOnlyError> {
    let request = DescribeAclsRequest::decode(&mut Reader::new(body), cx.version)?;
    let DescribeAclsRequest { resource_type_filter, pattern_type_filter, operation, permission_type, .. } =
        request;
    if !access::are_known([resource_type_filter, pattern_type_filter, operation, permission_type]) {
        return Err(ReadOnlyError::Malformed);
    }
    let (code, message) = match cx.client.allows_cluster(cx.node, AclOperation::Describe) {
        true if cx.node.identity.config.authorizer.is_some() => {
            out.charge(cx.node.image.acls.len())?;
            return out.respond(cx, describe(&cx.node.image, &request));
        }
        false if cx.client.is_too_early(cx.node) => {
            (ErrorCode::UnknownServerError, "The authorizer is not ready.")
        }
        true => (ErrorCode::SecurityDisabled, "No Authorizer is configured on the broker"),
        false => (ErrorCode::ClusterAuthorizationFailed, "Cluster authorization failed."),
    };
    out.respond(
        cx,
        DescribeAclsResponse {
            error_code: code.code(),
            error_message: Some(message.into()),
            ..Default::default()
        },
    )
}

fn describe<'a>(image: &'a Image, request: &DescribeAclsRequest<'_>) -> DescribeAclsResponse<'a> {
    let filter = AclFilter {
        resource_type: request.resource_type_filter,
        resource_name: request.resource_name_filter.as_deref(),
        pattern_type: request.pattern_type_filter,
        principal: request.principal_filter.as_deref(),
        host: request.host_filter.as_deref(),
        operation: request.operation,
        permission: request.permission_type,
    };
    let mut by_pattern: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for acl in image.acls.values().filter(|acl| filter.matches(acl)) {
        by_pattern.entry((acl.resource_type, &*acl.resource_name, acl.pattern_type)).or_default().push(
            AclDescription {
                principal: acl.principal.as_str().into(),
                host: acl.host.as_str().into(),
                operation: acl.operation,
                permission_type: acl.permission,
            },
        );
    }
    let resources = by_pattern.into_iter().map(|((resource_type, name, pattern_type), acls)| {
        DescribeAclsResource { resource_type, resource_name: name.into(), pattern_type, acls }
    });
    DescribeAclsResponse { resources: resources.collect(), ..Default::default() }
}
