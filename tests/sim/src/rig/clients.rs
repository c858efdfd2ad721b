//! The clients of scripted tests. Each request has a handle that decodes its response to the right type.
//!
//! A request is sent over a connection, or to the controller as a broker would forward it.

use std::marker::PhantomData;
use std::sync::Arc;

use broker::messages::event::Event;
use broker::messages::ids::{CoreId, Issuer, ListenerId, Token};
use broker::messages::mesh::{Mesh, MetadataUpdate};
use broker::messages::peer::{PeerError, PeerRequest};
use bytes::{Bytes, BytesMut};
use protocol::client::produce::{PartitionProduceData, ProduceRequest, ProduceResponse, TopicProduceData};
use protocol::compress::Codec;
use protocol::header::{put_request_header, read_response_header};
use protocol::records::BatchBuilder;
use protocol::{ApiKey, Map, Message, Offset, Reader, Request, Timestamp, Uuid};

use crate::assemble::{BROKER_LISTENER, CONTROLLER_LISTENER, OTHER_LISTENER};
use crate::coordinator_host::PRODUCE_VERSION;
use crate::node::Cast;
use crate::payload::pack;
use crate::rig::{Rig, SETTLE_TIMEOUT_MS};
use crate::stage::Stage;

/// The broker's listener.
pub const PLAIN: ListenerId = ListenerId(BROKER_LISTENER);
/// A second broker listener with a different address.
pub const OTHER: ListenerId = ListenerId(OTHER_LISTENER);
/// The controller listener.
pub const CONTROLLER: ListenerId = ListenerId(CONTROLLER_LISTENER);

/// The client side of a connection.
#[derive(Default)]
pub(super) struct Client {
    buffer: Vec<u8>,
    responses: Map<i32, Vec<u8>>,
    next: i32,
    /// The client id, if it is not `rig`.
    name: Option<String>,
    pub(super) is_gone: bool,
}

impl Client {
    pub(super) fn takes(&mut self, bytes: &[u8]) {
        self.buffer.extend_from_slice(bytes);
        while let Some(len) = self.buffer.first_chunk::<4>().map(|len| u32::from_be_bytes(*len) as usize) {
            if self.buffer.len() < 4 + len {
                return;
            }
            let frame: Vec<u8> = self.buffer.drain(..4 + len).skip(4).collect();
            let id = i32::from_be_bytes(*frame.first_chunk().expect("an answer begins with its number"));
            assert!(self.responses.insert(id, frame).is_none(), "request {id} is answered twice");
        }
    }
}

/// The messages that the test receives from the quorum while it acts as a shard.
#[derive(Default)]
pub(super) struct Seam {
    responses: Map<Token, Result<Bytes, PeerError>>,
    published: Option<Arc<MetadataUpdate>>,
    next: u64,
}

impl Seam {
    pub(super) fn on_response(&mut self, token: Token, result: Result<Bytes, PeerError>) {
        assert!(self.responses.insert(token, result).is_none(), "{token:?} is answered twice");
    }

    pub(super) fn on_message(&mut self, message: Mesh) {
        if let Mesh::MetadataPublished(published) = message {
            self.published = Some(published);
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ConnRef(usize);

#[derive(Clone, Copy)]
enum Way {
    Conn(ConnRef, i32),
    Seam(Token),
}

/// A handle to a sent request with response type `R`.
pub struct Sent<R> {
    way: Way,
    key: ApiKey,
    version: i16,
    response: PhantomData<fn() -> R>,
}

impl<R> Clone for Sent<R> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<R> Copy for Sent<R> {}

/// Marks a response that is not decoded.
pub struct Raw;

impl Rig {
    /// Connects to a listener on `core`. The controller listener is always on the quorum's core.
    pub fn connect(&mut self, core: u16, listener: ListenerId) -> ConnRef {
        let core = if listener == CONTROLLER { self.running().shards() } else { core };
        let run = self.stage.run;
        let number = self.stage.net.open(&mut self.stage.queue, 0, run, core, listener.0);
        assert_eq!(number, self.clients.len(), "all connections are the script's");
        self.clients.push(Client::default());
        ConnRef(number)
    }

    /// Sets the client id of a connection's later requests.
    pub fn set_client_id(&mut self, conn: ConnRef, name: String) {
        self.clients[conn.0].name = Some(name);
    }

    /// The connection's id on its core.
    #[must_use]
    pub fn id_of(&self, conn: ConnRef) -> broker::ConnId {
        self.stage.net.get(conn.0).id
    }

    /// The core that owns the connection, or the target of its move.
    #[must_use]
    pub fn core_of(&self, conn: ConnRef) -> u16 {
        self.stage.net.get(conn.0).core
    }

    /// Sends a request on a new connection to core 0, or to the quorum if there are no shards.
    pub fn send<'m, Q: Request<'m>>(&mut self, version: i16, request: &Q) -> Sent<Q::Response<'static>> {
        let listener = if self.cast == Cast::Quorum { CONTROLLER } else { PLAIN };
        let conn = self.connect(0, listener);
        self.send_over(conn, version, request)
    }

    /// Sends a request on an existing connection.
    pub fn send_over<'m, Q: Request<'m>>(
        &mut self,
        conn: ConnRef,
        version: i16,
        request: &Q,
    ) -> Sent<Q::Response<'static>> {
        let Sent { way, key, version, .. } = self.send_body(conn, Q::KEY, version, &encode(version, request));
        Sent { way, key, version, response: PhantomData }
    }

    /// Sends an arbitrary body after a valid header.
    pub fn send_body(&mut self, conn: ConnRef, key: ApiKey, version: i16, body: &[u8]) -> Sent<Raw> {
        let (sent, frame) = self.frame(conn, key, version, body);
        self.stage.net.send(&mut self.stage.queue, conn.0, &frame);
        self.settle();
        sent
    }

    /// Pipelines `count` copies of a request. All arrive in one read, before the node can mute the
    /// connection.
    pub fn send_together(
        &mut self,
        conn: ConnRef,
        key: ApiKey,
        version: i16,
        body: &[u8],
        count: usize,
    ) -> Vec<Sent<Raw>> {
        let core = self.stage.net.get(conn.0).core;
        let id = self.stage.net.get(conn.0).id;
        let mut all = Vec::with_capacity(count);
        for _ in 0..count {
            let (sent, frame) = self.frame(conn, key, version, body);
            let Stage { node, queue, .. } = &mut self.stage;
            let event = Event::Frame { conn: id, frame: BytesMut::from(&frame[..]) };
            node.as_mut().expect("it runs").deliver(queue, core, event);
            all.push(sent);
        }
        self.settle();
        all
    }

    fn frame(&mut self, conn: ConnRef, key: ApiKey, version: i16, body: &[u8]) -> (Sent<Raw>, Vec<u8>) {
        let client = &mut self.clients[conn.0];
        client.next += 1;
        let id = client.next;
        let mut frame = Vec::new();
        let name = client.name.as_deref().unwrap_or("rig");
        put_request_header(&mut frame, key, version, id, Some(name)).expect("a small header");
        frame.extend_from_slice(body);
        (Sent { way: Way::Conn(conn, id), key, version, response: PhantomData }, frame)
    }

    /// Forwards a request to the controller on behalf of shard 0.
    pub fn forward<'m, Q: Request<'m>>(&mut self, version: i16, request: &Q) -> Sent<Q::Response<'static>> {
        self.seam.next += 1;
        let token = Token::new(Issuer::Lifecycle, self.seam.next);
        let body = encode(version, request).into();
        let request = PeerRequest { key: Q::KEY.code(), version, body, client: None };
        let quorum = self.running().shards();
        self.deliver(quorum, Event::PeerRequest { from: CoreId(0), token, request: Box::new(request) });
        Sent { way: Way::Seam(token), key: Q::KEY, version, response: PhantomData }
    }

    /// Like `forward`, and returns the response, which must be immediate.
    pub fn request_controller<'m, Q: Request<'m>>(
        &mut self,
        version: i16,
        request: &Q,
    ) -> Q::Response<'static> {
        let sent = self.forward(version, request);
        self.take_response(sent).unwrap_or_else(|| panic!("{:?} version {version} is not answered", Q::KEY))
    }

    /// Takes the response body, if it has arrived.
    pub fn body<R>(&mut self, sent: Sent<R>) -> Option<Vec<u8>> {
        match sent.way {
            Way::Seam(token) => {
                let response = self.seam.responses.remove(&token)?;
                Some(response.expect("the controller knows the request").to_vec())
            }
            Way::Conn(conn, id) => {
                let frame = self.clients[conn.0].responses.remove(&id)?;
                let mut reader = Reader::new(&frame);
                assert_eq!(read_response_header(&mut reader, sent.key, sent.version), Ok(id));
                Some(reader.rest().to_vec())
            }
        }
    }

    /// Takes the response, if it has arrived.
    pub fn take_response<R: Message<'static>>(&mut self, sent: Sent<R>) -> Option<R> {
        self.body(sent).map(|body| decode(&body, sent.version))
    }

    /// Sends a request on a new connection and returns the response, which must be immediate.
    pub fn request<'m, Q: Request<'m>>(&mut self, version: i16, request: &Q) -> Q::Response<'static> {
        let sent = self.send(version, request);
        self.take_response(sent).unwrap_or_else(|| panic!("{:?} version {version} is not answered", Q::KEY))
    }

    /// Sends a request and waits for the response, which may need a disk read.
    pub fn request_and_wait<'m, Q: Request<'m>>(
        &mut self,
        version: i16,
        request: &Q,
    ) -> Q::Response<'static> {
        let sent = self.send(version, request);
        for _ in 0..SETTLE_TIMEOUT_MS {
            if let Some(response) = self.take_response(sent) {
                return response;
            }
            self.pass(1);
        }
        panic!("{:?} version {version} is not answered", Q::KEY);
    }

    /// Appends one record with that timestamp, in a batch of its own.
    pub fn produce(&mut self, topic: &str, index: i32, timestamp: i64) {
        self.produce_value(topic, index, Timestamp(timestamp), b"value");
    }

    /// Appends one record of that size.
    pub fn produce_sized(&mut self, topic: &str, index: i32, size: usize) {
        self.produce_value(topic, index, self.now().wall, &vec![b'v'; size]);
    }

    /// Sends a number to the test coordinator of a partition.
    pub fn coordinate(&mut self, topic: Uuid, index: i32, number: u64) -> Sent<ProduceResponse<'static>> {
        let records = pack([(number, 0)].into_iter(), self.now().wall, Codec::None, |batch| batch);
        let partition_data = vec![PartitionProduceData { index, records: Some(records.into()) }];
        let topic_data = vec![TopicProduceData { topic_id: topic, partition_data, ..Default::default() }];
        let conn = self.connect(self.running().shards() + 1, PLAIN);
        self.send_over(conn, PRODUCE_VERSION, &ProduceRequest { acks: -1, topic_data, ..Default::default() })
    }

    fn produce_value(&mut self, topic: &str, index: i32, timestamp: Timestamp, value: &[u8]) {
        let mut batch = BatchBuilder::new(Offset(0));
        batch.append(timestamp, None, Some(value), []);
        let partition_data = vec![PartitionProduceData { index, records: Some(batch.finish().into()) }];
        let request = ProduceRequest {
            transactional_id: None,
            acks: -1,
            timeout_ms: 1000,
            topic_data: vec![TopicProduceData { name: topic.into(), partition_data, ..Default::default() }],
        };
        let response = self.request(9, &request);
        assert_eq!(response.responses[0].partition_responses[0].error_code, 0);
    }

    /// Makes a client stop reading. The node holds its responses until the connection closes.
    pub fn stall(&mut self, conn: ConnRef) {
        self.stage.net.stall(conn.0);
    }

    /// Closes the connection of a request.
    pub fn hang_up<R>(&mut self, sent: Sent<R>) {
        if let Way::Conn(conn, _) = sent.way {
            self.stage.net.close(&mut self.stage.queue, conn.0);
            self.settle();
        }
    }

    /// Whether the node has closed the connection of a request.
    #[must_use]
    pub fn is_closed<R>(&self, sent: Sent<R>) -> bool {
        matches!(sent.way, Way::Conn(conn, _) if self.clients[conn.0].is_gone)
    }

    /// The newest metadata that the quorum has published in this run.
    #[must_use]
    pub fn published(&self) -> Option<&MetadataUpdate> {
        self.seam.published.as_deref()
    }
}

/// Encodes a message without a header.
#[must_use]
pub fn encode<'m, M: Message<'m>>(version: i16, message: &M) -> Vec<u8> {
    let mut body = Vec::new();
    message.encode(&mut body, version).expect("the message can be encoded");
    body
}

/// Decodes a message without trailing bytes. It borrows from leaked memory, which a test can afford.
#[must_use]
pub fn decode<M: Message<'static>>(body: &[u8], version: i16) -> M {
    let mut reader = Reader::new(body.to_vec().leak());
    let message = M::decode(&mut reader, version).expect("the message can be decoded");
    assert_eq!(reader.remaining(), 0, "there are no bytes behind it");
    message
}
