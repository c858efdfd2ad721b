//! ApiVersions, versions 0 to 5.
//!
//! Lists the implemented APIs among those that Kafka lists on this kind of listener. Produce is advertised
//! from version 0 although it is supported from 3. Unstable versions need `unstable.api.versions.enable`. An
//! unknown version gets a version 0 response with UNSUPPORTED_VERSION and one API key.
//!
//! Versions: 3 flexible, client's name and version (KIP-511), features (KIP-584); 4 features from level 0 on;
//! 5 cluster id and node id checked (KIP-1242). The response has header 0 in all of them. From 3 on, a
//! tagged field of our own asks for Corelog's version; other clients get the response that Kafka sends.

use std::borrow::Cow;

use metadata::config::java;
use metadata::features::{KRAFT_VERSION, supported};
use protocol::api::ApiInfo;
use protocol::client::api_versions::{
    ApiVersion, ApiVersionsRequest, ApiVersionsResponse, FinalizedFeatureKey, SupportedFeatureKey,
};
use protocol::wire::Reader;
use protocol::{ApiKey, ErrorCode};

use super::{NodeCx, Outcome, table};
use crate::messages::request_head::RequestHead;
use crate::node::{ListenerKind, Node};

/// The features that can be finalized. Kafka iterates over a hash map; features that share a bucket come in
/// this order.
const FINALIZED: [&str; 7] = [
    "group.version",
    "kraft.version",
    "share.version",
    "metadata.version",
    "streams.version",
    "transaction.version",
    "eligible.leader.replicas.version",
];

pub fn serve(cx: &mut NodeCx<'_>, body: &[u8]) -> Outcome {
    let node = &*cx.node;
    let head = cx.head;
    let kind = node.listener(cx.client.listener).kind;
    let Ok(request) = ApiVersionsRequest::decode(&mut Reader::new(body), head.version) else {
        return Outcome::MALFORMED;
    };
    let error = check(node, kind, head.version, &request);
    if are_software_names(&request) {
        cx.client.software =
            (request.client_software_name.to_string(), request.client_software_version.to_string());
    }
    let mut response = ApiVersionsResponse { error_code: error as i16, ..Default::default() };
    if error == ErrorCode::None {
        response.api_keys = keys(node, kind);
        if request.wants_corelog_version {
            response.corelog_version = env!("CARGO_PKG_VERSION").into();
        }
        response.supported_features = supported(node.identity.config.fixed.unstable_feature_versions_enable)
            .filter(|feature| head.version >= 4 || feature.min > 0)
            .map(|feature| SupportedFeatureKey {
                name: Cow::Borrowed(feature.name),
                min_version: feature.min,
                max_version: feature.max,
            })
            .collect();
        response.finalized_features_epoch = epoch(node, kind);
        let mut finalized: Vec<(&'static str, i16)> =
            FINALIZED.iter().map(|name| (*name, level(node, name))).filter(|(_, level)| *level > 0).collect();
        let buckets = (finalized.len() * 4).div_ceil(3).next_power_of_two();
        java::sort_as_hash_map(&mut finalized, buckets, |(name, _)| name);
        response.finalized_features = finalized
            .into_iter()
            .map(|(name, level)| FinalizedFeatureKey {
                name: Cow::Borrowed(name),
                max_version_level: level,
                min_version_level: level,
            })
            .collect();
    }
    cx.respond(response)
}

/// Responds to an unsupported version, in version 0.
pub fn reject_version(kind: ListenerKind, head: RequestHead, out: &mut Vec<u8>) -> Outcome {
    let served = super::range(ApiKey::ApiVersions, kind, false).into_iter();
    let api_keys = served.map(|(min_version, max_version)| ApiVersion {
        api_key: ApiKey::ApiVersions.code(),
        min_version,
        max_version,
    });
    let response = ApiVersionsResponse {
        error_code: ErrorCode::UnsupportedVersion as i16,
        api_keys: api_keys.collect(),
        ..Default::default()
    };
    super::encode(out, RequestHead { version: 0, ..head }, |out, version| response.encode(out, version))
}

fn check(node: &Node, kind: ListenerKind, version: i16, request: &ApiVersionsRequest<'_>) -> ErrorCode {
    if version >= 3 && !are_software_names(request) {
        return ErrorCode::InvalidRequest;
    }
    if version < 5 {
        return ErrorCode::None;
    }
    match (&request.cluster_id, request.node_id) {
        (None, -1) => ErrorCode::None,
        (None, _) | (Some(_), -1) => ErrorCode::InvalidRequest,
        (Some(cluster), id) => {
            let here = *cluster == node.identity.cluster && id == node.identity.id.0;
            if here || kind == ListenerKind::Controller {
                ErrorCode::None
            } else {
                ErrorCode::RebootstrapRequired
            }
        }
    }
}

/// Whether the client's software name and version are valid (KIP-511).
fn are_software_names(request: &ApiVersionsRequest<'_>) -> bool {
    is_software_name(&request.client_software_name) && is_software_name(&request.client_software_version)
}

/// `[a-zA-Z0-9](?:[a-zA-Z0-9\-.]*[a-zA-Z0-9])?`
fn is_software_name(text: &str) -> bool {
    let bytes = text.as_bytes();
    let plain = |byte: &u8| byte.is_ascii_alphanumeric();
    bytes.first().is_some_and(plain)
        && bytes.last().is_some_and(plain)
        && bytes.iter().all(|byte| plain(byte) || *byte == b'-' || *byte == b'.')
}

fn keys(node: &Node, kind: ListenerKind) -> Vec<ApiVersion> {
    let is_listed = |info: &&ApiInfo| node.identity.takes_telemetry || !info.listed_with_telemetry_only();
    let has_unstable = node.identity.config.fixed.unstable_api_versions_enable;
    ApiKey::all()
        .iter()
        .filter(|info| table::is_implemented(info.key, kind))
        .filter(is_listed)
        .filter_map(|info| {
            let (min, max) = super::range(info.key, kind, has_unstable)?;
            let min = if info.key == ApiKey::Produce { 0 } else { min };
            Some(ApiVersion { api_key: info.key.code(), min_version: min, max_version: max })
        })
        .collect()
}

/// The `FinalizedFeaturesEpoch` of the response. On a broker listener it is the offset of the shard's
/// metadata image, which NoOp records advance only on shard 0. On a controller listener it is the offset of
/// the last feature change.
fn epoch(node: &Node, kind: ListenerKind) -> i64 {
    match kind {
        ListenerKind::Broker => node.metadata_offset.0,
        ListenerKind::Controller => node.features_offset.0,
    }
}

fn level(node: &Node, name: &str) -> i16 {
    if name == KRAFT_VERSION { node.image.kraft_version } else { node.image.features.level(name) }
}
