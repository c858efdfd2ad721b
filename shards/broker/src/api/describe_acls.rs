//! DescribeAcls, versions 1 to 3, on both kinds of listeners.
//!
//! Without an authorizer, the ACLs in the metadata are not returned. A filter with an unknown enum value
//! closes the connection, as in Kafka. A job scans the ACLs if there are many.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::BytesMut;
use metadata::access::{self, AclFilter};
use metadata::image::Image;
use protocol::client::describe_acls::{
    AclDescription, DescribeAclsRequest, DescribeAclsResource, DescribeAclsResponse,
};
use protocol::enums::AclOperation;
use protocol::wire::Reader;
use protocol::{EncodeError, ErrorCode};

use super::{Cx, NodeCx, Outcome};
use crate::messages::client::Client;
use crate::messages::job::JobQueue;
use crate::node::Node;

/// The most ACLs that are scanned, sorted and encoded without a job.
const INLINE_COUNT_MAX: usize = 512;

/// Starts a request on a shard.
pub fn start(cx: &mut Cx<'_>, body: BytesMut) -> Outcome {
    match job(cx.node, cx.client, cx.head.version, &body) {
        Some(write) => cx.respond_from_job(JobQueue::Long, move |_, out, _| write(out)),
        None => serve(&mut cx.node_cx(), &body),
    }
}

/// Writes the response's body in a job; `None` if [`serve`] needs little time for the request.
pub fn job(
    node: &Node,
    client: &Client,
    version: i16,
    body: &[u8],
) -> Option<impl FnOnce(&mut Vec<u8>) -> Result<(), EncodeError> + Send + use<>> {
    if node.image.acls.len() <= INLINE_COUNT_MAX || node.identity.config.authorizer.is_none() {
        return None;
    }
    let request = decode(body, version)?.into_owned();
    let image = Arc::clone(&node.image);
    let throttle_time_ms = client.throttle_ms();
    client.allows_cluster_quietly(node, AclOperation::Describe).then_some(move |out: &mut Vec<u8>| {
        DescribeAclsResponse { throttle_time_ms, ..describe(&image, &request) }.encode(out, version)
    })
}

pub fn serve(cx: &mut NodeCx<'_>, body: &[u8]) -> Outcome {
    let Some(request) = decode(body, cx.head.version) else { return Outcome::MALFORMED };
    let (code, message) = match cx.client.allows_cluster(cx.node, AclOperation::Describe) {
        true if cx.node.identity.config.authorizer.is_some() => {
            let image = Arc::clone(&cx.node.image);
            return cx.respond(describe(&image, &request));
        }
        false if cx.client.is_too_early(cx.node) => {
            (ErrorCode::UnknownServerError, "The authorizer is not ready.")
        }
        true => (ErrorCode::SecurityDisabled, "No Authorizer is configured on the broker"),
        false => (ErrorCode::ClusterAuthorizationFailed, "Cluster authorization failed."),
    };
    cx.respond(DescribeAclsResponse {
        error_code: code.code(),
        error_message: Some(message.into()),
        ..Default::default()
    })
}

fn decode(body: &[u8], version: i16) -> Option<DescribeAclsRequest<'_>> {
    DescribeAclsRequest::decode(&mut Reader::new(body), version).ok().filter(|it| {
        access::are_known([it.resource_type_filter, it.pattern_type_filter, it.operation, it.permission_type])
    })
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
