//! The peer seam: how a core speaks to the controller and to other brokers.
//!
//! Only the protocol's own messages pass here, encoded, so that the other end may be a lane of this process or a
//! socket to another node, ours or Kafka's. A room asks and hears one answer. `links` finds the way to other nodes, `link` is one
//! connection, and `wire` decides which version goes out on it.

mod link;
pub mod links;
mod wire;

use std::sync::Arc;

use bytes::Bytes;
use protocol::wire::{DecodeError, EncodeError, Reader};
use protocol::{BrokerId, Message, Request};

use crate::connections::client::Client;
use crate::effect::{Effect, Effects};
use crate::event::{Issuer, Token};
use crate::node::Node;

/// Whom a request is for.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum Peer {
    /// The active controller, whoever that is.
    Controller,
    /// One broker that is not fenced.
    Broker(BrokerId),
    /// A controller, for raft's own messages.
    Voter(Arc<Address>),
}

/// Where another node listens.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Address {
    /// A name or an IP address.
    pub host: String,
    pub port: u16,
}

/// Why there is no connection.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum DialError {
    /// The host says that nobody listens there.
    Refused,
    /// Anything else: no such name, no route, no answer in time.
    Unreachable,
}

/// A request between nodes.
#[derive(Clone, Debug)]
pub struct PeerRequest {
    /// The API key.
    pub key: i16,
    /// The version the body is encoded in.
    pub version: i16,
    /// The body, without header.
    pub body: Bytes,
    /// Whose request a broker passes on (what Kafka wraps in an Envelope); `None` when it asks for itself.
    pub client: Option<Box<Client>>,
}

/// Why no answer came.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum PeerError {
    /// Nobody is there to answer: try again later.
    Unreachable,
    /// The other end does not know the request in this version.
    Unsupported,
    /// The connection broke with the request unanswered; it may or may not have been carried out.
    Disconnected,
}

/// Asks a peer with a message of this node's own, for itself or for a client; the answer comes as `Event::Answer` with the token.
pub fn ask<'m, Q: Request<'m>>(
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
    effects.push(Effect::Ask { token, peer, request: Box::new(request) });
    Ok(token)
}

/// Reads the answer to a message that went out by [`ask`].
pub fn read<'m, Q: Request<'m>>(body: &'m [u8]) -> Result<Q::Response<'m>, DecodeError> {
    Q::Response::decode(&mut Reader::new(body), Q::MAX_VERSION)
}
