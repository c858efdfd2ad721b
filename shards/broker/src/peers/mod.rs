//! The peer seam: how a core speaks to the controller and to other brokers.
//!
//! Only the protocol's own messages pass here, encoded, so that the other end may be a lane of this process or a
//! socket to another node, ours or Kafka's. A room asks and hears one answer. `links` finds the way to other nodes, `link` is one
//! connection, and `wire` decides which version goes out on it.

mod link;
pub mod links;
mod login;
mod wire;

use bytes::Bytes;
use protocol::wire::{DecodeError, EncodeError, Reader};
use protocol::{Message, Request};

use crate::messages::client::Client;
use crate::messages::effect::{Effect, Effects};
use crate::messages::ids::{Issuer, Token};
use crate::messages::peer::{Peer, PeerRequest};
use crate::node::Node;

/// Asks a peer with a message of this node's own, for itself or for a client; the answer comes as `Event::PeerResponse` with the token.
pub fn send<'m, Q: Request<'m>>(
    node: &mut Node,
    issuer: Issuer,
    peer: Peer,
    request: &Q,
    client: Option<&Client>,
    effects: &mut Effects,
) -> Result<Token, EncodeError> {
    let mut body = Vec::new();
    request.encode(&mut body, Q::MAX_VERSION)?;
    let request = PeerRequest {
        key: Q::KEY.code(),
        version: Q::MAX_VERSION,
        body: Bytes::from(body),
        client: client.map(|client| Box::new(client.clone())),
    };
    let token = node.token(issuer);
    effects.push(Effect::PeerRequest { token, peer, request: Box::new(request) });
    Ok(token)
}

/// Reads the answer to a message that went out by [`send`].
pub fn read<'m, Q: Request<'m>>(body: &'m [u8]) -> Result<Q::Response<'m>, DecodeError> {
    Q::Response::decode(&mut Reader::new(body), Q::MAX_VERSION)
}
