//! ListConfigResources, versions 0 and 1.
//!
//! Version 0 lists client metrics subscriptions (KIP-714). Version 1 lists the resources of the requested
//! types, or of all types (KIP-1142). Only groups with config overrides are listed.

use std::borrow::Cow;
use std::collections::BTreeSet;

use metadata::image::Image;
use metadata::records::ResourceKind;
use protocol::ErrorCode;
use protocol::client::list_config_resources::{
    ConfigResource, ListConfigResourcesRequest, ListConfigResourcesResponse,
};
use protocol::enums::AclOperation;
use protocol::wire::Reader;

use super::read_only::{Output, ReadCx};
use crate::messages::read_only::ReadOnlyError;

const ALL: [ResourceKind; 5] = [
    ResourceKind::TOPIC,
    ResourceKind::BROKER,
    ResourceKind::BROKER_LOGGER,
    ResourceKind::CLIENT_METRICS,
    ResourceKind::GROUP,
];

pub fn serve(cx: &ReadCx<'_>, out: &mut Output<'_>, body: &[u8]) -> Result<(), ReadOnlyError> {
    let request = ListConfigResourcesRequest::decode(&mut Reader::new(body), cx.version)?;
    let served = if cx.version == 0 { &[ResourceKind::CLIENT_METRICS][..] } else { &ALL };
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
        return out
            .respond(cx, ListConfigResourcesResponse { error_code: rejection.code(), ..Default::default() });
    }
    if kinds.is_empty() {
        kinds.extend(served);
    }
    let image = &cx.node.image;

    out.charge(image.topic_ids().len())?;
    for kind in [ResourceKind::GROUP, ResourceKind::CLIENT_METRICS] {
        image.configured(kind).try_for_each(|_| out.charge(1))?;
    }
    let config_resources = kinds.iter().flat_map(|kind| named(image, *kind)).collect();
    out.respond(cx, ListConfigResourcesResponse { config_resources, ..Default::default() })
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
