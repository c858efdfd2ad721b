//! Client requests that another broker forwards to the controller in an Envelope (KIP-590).
//!
//! The Envelope identifies the client. The inner request is handled like any other, and its response is
//! wrapped in the Envelope response. An invalid Envelope gets an outer error, and a failed request an inner
//! one. Only forwardable APIs are accepted.

use std::net::{IpAddr, SocketAddr};

use protocol::client::default_principal_data::DefaultPrincipalData;
use protocol::client::envelope::{EnvelopeRequest, EnvelopeResponse};
use protocol::enums::AclOperation;
use protocol::header::RequestHeader;
use protocol::wire::Reader;
use protocol::{ApiKey, EncodeError, ErrorCode, Now};

use super::{Origin, Quorum};
use crate::api;
use crate::connections::reply;
use crate::messages::client::Client;
use crate::messages::effect::Effects;
use crate::messages::ids::{ListenerId, RequestRef};
use crate::messages::request_head::RequestHead;
use crate::node::ListenerKind;

impl Quorum {
    /// Authorizes an Envelope and starts its inner request.
    pub(super) fn open_envelope(
        &mut self,
        now: Now,
        request: RequestRef,
        head: RequestHead,
        body: &[u8],
        effects: &mut Effects,
    ) {
        let Ok(envelope) = EnvelopeRequest::decode(&mut Reader::new(body), head.version) else {
            self.conclude(request, api::Outcome::MALFORMED, effects);
            return;
        };
        let Some(sender) = self.connections.client(request.conn) else { return };
        let may = sender.allows_cluster(&self.node, AclOperation::ClusterAction);
        let denial = match sender.is_too_early(&self.node) {
            true => ErrorCode::UnknownServerError,
            false => ErrorCode::ClusterAuthorizationFailed,
        };
        let opened = may.then_some(()).ok_or(denial).and_then(|()| {
            let mut client = client(&envelope, sender.listener)?;
            let (inner, body) = inner(&envelope.request_data, &mut client)?;
            Ok((Origin::Envelope { request, head, inner, client: Box::new(client) }, inner, body))
        });
        let done = opened.and_then(|(origin, inner, body)| {
            // The broker retries on NOT_CONTROLLER, so its client does not notice that the ACLs are still
            // loading.
            let is_early = origin.client(&self.connections).is_some_and(|it| it.is_too_early(&self.node));
            if !self.is_active() || is_early {
                return Err(ErrorCode::NotController);
            }
            let what = (inner.key.code(), inner.version);
            self.request(now, origin, what, body, effects).map_err(|_| ErrorCode::InvalidRequest)
        });
        match done {
            Ok(()) => self.drive(now, effects),
            Err(code) => {
                self.seal(request, head, None, code, effects);
            }
        }
    }

    /// Wraps the inner response in an Envelope response.
    pub(super) fn wrap(
        &mut self,
        request: RequestRef,
        head: RequestHead,
        inner: RequestHead,
        body: Result<Vec<u8>, EncodeError>,
        effects: &mut Effects,
    ) {
        let Ok(body) = body else {
            self.seal(request, head, None, ErrorCode::UnknownServerError, effects);
            return;
        };
        let mut frame = Vec::with_capacity(body.len() + 16);
        reply::begin(&mut frame, inner);
        frame.extend_from_slice(&body);
        // The inner response has no size prefix.
        let data = frame.split_off(4);
        self.seal(request, head, Some(data), ErrorCode::None, effects);
    }

    pub(super) fn seal(
        &mut self,
        request: RequestRef,
        head: RequestHead,
        data: Option<Vec<u8>>,
        code: ErrorCode,
        effects: &mut Effects,
    ) {
        let response = EnvelopeResponse { response_data: data.map(Into::into), error_code: code.code() };
        let outcome = api::encode(&mut effects.bytes, head, |out, version| response.encode(out, version));
        self.conclude(request, outcome, effects);
    }
}

/// Decodes the principal and address of the original client.
fn client(envelope: &EnvelopeRequest<'_>, listener: ListenerId) -> Result<Client, ErrorCode> {
    let principal = envelope.request_principal.as_deref().and_then(|bytes| {
        let mut reader = Reader::new(bytes);
        let version = reader.i16().ok()?;
        DefaultPrincipalData::decode(&mut reader, version).ok()
    });
    let principal = principal.ok_or(ErrorCode::PrincipalDeserializationFailure)?;
    let address = match *envelope.client_host_address {
        [a, b, c, d] => IpAddr::from([a, b, c, d]),
        ref bytes => IpAddr::from(<[u8; 16]>::try_from(bytes).map_err(|_| ErrorCode::InvalidRequest)?),
    };
    Ok(Client {
        principal: format!("{}:{}", principal.type_, principal.name).into(),
        is_token_authenticated: principal.token_authenticated,
        ..Client::new(listener, SocketAddr::new(address, 0))
    })
}

/// Returns the header and the body of the inner request.
fn inner<'a>(data: &'a [u8], client: &mut Client) -> Result<(RequestHead, &'a [u8]), ErrorCode> {
    let header = RequestHeader::decode(&mut Reader::new(data)).map_err(|_| ErrorCode::InvalidRequest)?;
    if !ApiKey::try_from(header.key).is_ok_and(|key| key.info().forwarded) {
        return Err(ErrorCode::InvalidRequest);
    }
    let (head, body_at) = api::head(data, client, ListenerKind::Controller, false, &mut Vec::new())
        .map_err(|_| ErrorCode::UnsupportedVersion)?;
    Ok((head, &data[body_at..]))
}
