//! Requests from a core to the controller and to other brokers.
//!
//! All messages are encoded in Kafka's protocol, so the peer may be a core of this process, a Corelog node or
//! a Kafka node. Each request gets one response. `links` routes requests, `link` is one connection, and
//! `wire` selects the version. `wrong_node` finds a connection that has reached another node.

mod link;
pub mod links;
mod login;
mod wire;
mod wrong_node;

use bytes::Bytes;
use protocol::wire::{DecodeError, EncodeError, Reader};
use protocol::{Message, Request};

use crate::messages::client::Client;
use crate::messages::effect::{Effect, Effects};
use crate::messages::ids::{Issuer, Token};
use crate::messages::peer::{Peer, PeerRequest};
use crate::node::Node;

/// Followed by the node id, it is the client id of requests to other nodes.
pub const CLIENT_ID_PREFIX: &str = "node-";

/// Sends a request on behalf of this node or a client. The response arrives as `Event::PeerResponse` with the
/// returned token.
pub fn send<'m, Q: Request<'m>>(
    node: &mut Node,
    issuer: Issuer,
    peer: Peer,
    request: &Q,
    client: Option<&Client>,
    effects: &mut Effects,
) -> Result<Token, EncodeError> {
    let request = encode(request, client)?;
    let token = node.token(issuer);
    effects.push(Effect::PeerRequest { token, peer, request: Box::new(request) });
    Ok(token)
}

/// The part of [`send`] that a job can do.
#[inline(always)]
pub fn encode<'m, Q: Request<'m>>(request: &Q, client: Option<&Client>) -> Result<PeerRequest, EncodeError> {
    // A follower's fetch of a few partitions then allocates once.
    let mut body = Vec::with_capacity(512);
    request.encode(&mut body, Q::MAX_VERSION)?;
    Ok(PeerRequest {
        key: Q::KEY.code(),
        version: Q::MAX_VERSION,
        body: Bytes::from(body),
        client: client.map(|client| Box::new(client.clone())),
    })
}

/// Decodes the response to a request from [`send`].
pub fn read<'m, Q: Request<'m>>(body: &'m [u8]) -> Result<Q::Response<'m>, DecodeError> {
    Q::Response::decode(&mut Reader::new(body), Q::MAX_VERSION)
}
