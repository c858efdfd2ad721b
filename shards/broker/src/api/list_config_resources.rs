//! ListConfigResources, versions 0 and 1.
//!
//! Version 0 lists client metrics subscriptions (KIP-714). Version 1 lists the resources of the requested
//! types, or of all types (KIP-1142). Only groups with config overrides are listed.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::BytesMut;
use metadata::image::Image;
use metadata::records::ResourceKind;
use protocol::ErrorCode;
use protocol::client::list_config_resources::{
    ConfigResource, ListConfigResourcesRequest, ListConfigResourcesResponse,
};
use protocol::enums::AclOperation;
use protocol::wire::Reader;

use super::{Cx, Outcome};
use crate::messages::job::JobQueue;

const ALL: [ResourceKind; 5] = [
    ResourceKind::TOPIC,
    ResourceKind::BROKER,
    ResourceKind::BROKER_LOGGER,
    ResourceKind::CLIENT_METRICS,
    ResourceKind::GROUP,
];

pub fn start(cx: &mut Cx<'_>, body: BytesMut) -> Outcome {
    let Ok(request) = ListConfigResourcesRequest::decode(&mut Reader::new(&body), cx.head.version) else {
        return Outcome::MALFORMED;
    };
    let served = if cx.head.version == 0 { &[ResourceKind::CLIENT_METRICS][..] } else { &ALL };
    let mut kinds: BTreeSet<ResourceKind> =
        request.resource_types.iter().copied().map(ResourceKind).collect();
    let rejection = if !cx.client.allows_cluster(cx.node, AclOperation::DescribeConfigs) {
        ErrorCode::ClusterAuthorizationFailed
    } else if kinds.iter().any(|kind| !served.contains(kind)) {
        ErrorCode::UnsupportedVersion
    } else {
        ErrorCode::None
    };
    if !rejection.is_none() {
        return cx
            .respond(ListConfigResourcesResponse { error_code: rejection.code(), ..Default::default() });
    }
    if kinds.is_empty() {
        kinds.extend(served);
    }
    let image = Arc::clone(&cx.node.image);
    let throttle_time_ms = cx.client.throttle_ms();
    cx.respond_from_job(JobQueue::Compute, move |_, out, version| {
        let config_resources = kinds.iter().flat_map(|kind| named(&image, *kind)).collect();
        let response =
            ListConfigResourcesResponse { throttle_time_ms, config_resources, ..Default::default() };
        response.encode(out, version)
    })
}

/// Lists all resources of one type.
fn named(image: &Image, kind: ResourceKind) -> Vec<ConfigResource<'_>> {
    let names: Vec<Cow<'_, str>> = match kind {
        ResourceKind::TOPIC => image.topic_ids().keys().map(|name| Cow::Borrowed(&**name)).collect(),
        ResourceKind::BROKER | ResourceKind::BROKER_LOGGER => {
            image.alive_brokers().map(|broker| Cow::Owned(broker.id.0.to_string())).collect()
        }
        kind => image.configured(kind).map(|(name, _)| Cow::Borrowed(name)).collect(),
    };
    names.into_iter().map(|resource_name| ConfigResource { resource_name, resource_type: kind.0 }).collect()
}
