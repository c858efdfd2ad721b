//! DescribeCluster, versions 0 to 2, on both kinds of listeners.
//!
//! A broker listener returns brokers and a controller listener returns controllers, each with its endpoint on
//! that listener. A request for the other endpoint type is rejected. A broker reports a random live broker as
//! the controller.
//!
//! Versions: 1 endpoint type (KIP-919); 2 fenced brokers (KIP-1073). A controller listener requires Alter on
//! the cluster, as in Kafka.

use std::borrow::Cow;
use std::sync::Arc;

use protocol::ErrorCode;
use protocol::client::describe_cluster::{
    DescribeClusterBroker, DescribeClusterRequest, DescribeClusterResponse,
};
use protocol::enums::AclOperation;
use protocol::wire::Reader;

use super::metadata::any_alive_broker;
use super::{NodeCx, Outcome};
use crate::node::ListenerKind;

/// An endpoint type's id on the wire, and its name in Kafka.
const BROKERS: (i8, &str) = (1, "BROKER");
const CONTROLLERS: (i8, &str) = (2, "CONTROLLER");

pub fn serve(cx: &mut NodeCx<'_>, body: &[u8]) -> Outcome {
    let version = cx.head.version;
    let Ok(request) = DescribeClusterRequest::decode(&mut Reader::new(body), version) else {
        return Outcome::MALFORMED;
    };
    let identity = Arc::clone(&cx.node.identity);
    let listener = Arc::clone(cx.node.listener(cx.client.listener));
    let here = if listener.kind == ListenerKind::Broker { BROKERS } else { CONTROLLERS };
    if here == CONTROLLERS && !cx.node.image.metadata_version().has_controller_registration() {
        let error_code = ErrorCode::UnsupportedVersion.code();
        let text = "Direct-to-controller communication is not supported with the current MetadataVersion.";
        return cx.respond(DescribeClusterResponse {
            error_code,
            error_message: Some(text.into()),
            ..Default::default()
        });
    }
    if here == CONTROLLERS && !cx.client.allows_cluster(cx.node, AclOperation::Alter) {
        let error_code = ErrorCode::ClusterAuthorizationFailed.code();
        let error_message = Some("Describing the controllers needs ALTER on the cluster.".into());
        return cx.respond(DescribeClusterResponse { error_code, error_message, ..Default::default() });
    }
    if let Err(rejection) = check(here, version, request.endpoint_type) {
        return cx.respond(rejection);
    }
    let image = Arc::clone(&cx.node.image);
    let (brokers, controller): (Vec<_>, _) = if here == BROKERS {
        let shown = image.brokers.values().filter(|broker| !broker.fenced || request.include_fenced_brokers);
        let brokers = shown.filter_map(|broker| {
            let endpoint = broker.endpoint(&listener.name)?;
            Some(DescribeClusterBroker {
                broker_id: broker.id.0,
                host: Cow::Borrowed(&endpoint.host),
                port: i32::from(endpoint.port),
                rack: broker.rack.as_deref().map(Cow::Borrowed),
                is_fenced: broker.fenced,
            })
        });
        (brokers.collect(), any_alive_broker(&image, &mut cx.node.rng))
    } else {
        let controllers = image.controllers.values().filter_map(|controller| {
            let endpoint = controller.endpoints.iter().find(|e| e.listener == listener.name)?;
            Some(DescribeClusterBroker {
                broker_id: controller.id.0,
                host: Cow::Borrowed(&endpoint.host),
                port: i32::from(endpoint.port),
                ..Default::default()
            })
        });
        (controllers.collect(), cx.controller)
    };
    let is_shown = brokers.iter().any(|broker| broker.broker_id == controller.0);
    let response = DescribeClusterResponse {
        endpoint_type: here.0,
        cluster_id: Cow::Borrowed(&identity.cluster),
        controller_id: if is_shown { controller.0 } else { -1 },
        brokers,
        cluster_authorized_operations: if request.include_cluster_authorized_operations {
            cx.client.cluster_operations(cx.node)
        } else {
            i32::MIN
        },
        ..Default::default()
    };
    cx.respond(response)
}

/// Checks that the requested endpoint type matches the listener.
fn check(here: (i8, &str), version: i16, requested: i8) -> Result<(), DescribeClusterResponse<'static>> {
    let (code, message) = match [BROKERS, CONTROLLERS].into_iter().find(|kind| kind.0 == requested) {
        Some(kind) if kind == here => return Ok(()),
        Some(kind) => (
            ErrorCode::MismatchedEndpointType,
            format!(
                "The request was sent to an endpoint of type {}, but we wanted an endpoint of type {}",
                here.1, kind.1
            ),
        ),
        None => (ErrorCode::UnsupportedEndpointType, format!("Unsupported endpoint type {requested}")),
    };
    // Version 0 predates MISMATCHED_ENDPOINT_TYPE and UNSUPPORTED_ENDPOINT_TYPE.
    let code = if version == 0 { ErrorCode::InvalidRequest } else { code };
    Err(DescribeClusterResponse {
        error_code: code.code(),
        error_message: Some(Cow::Owned(message)),
        ..Default::default()
    })
}
