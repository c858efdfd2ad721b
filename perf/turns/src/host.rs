//! One shard in a real directory, with the clients, the controller and the other brokers around it.
//!
//! Only the scenario advances time. Appends complete in the turn that starts them. Every other event, such as
//! a request or a job's result, gets a turn of its own: how many of those share a turn is the event loop's
//! decision (`shards/src/net/schedule.rs`).

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use benches::counted_turn::Core;
use broker::messages::job::{Job, JobQueue};
use broker::messages::log::Level;
use broker::messages::mesh::{Mesh, MetadataUpdate};
use broker::messages::peer::{Peer, PeerRequest};
use broker::node::identity::{self, Origin};
use broker::node::newest::{self, Newest};
use broker::quorum::retained::Retained;
use broker::report::{Report, ReportRequest, ShardReport};
use broker::{ConnId, CoreId, Effect, Effects, Event, ListenerId, Machine, Shard, Token};
use bytes::Bytes;
use metadata::config::static_config::StaticConfig;
use metadata::image::{Image, Provenance};
use metadata::records::Record;
use metadata::replay::Replay;
use protocol::client::allocate_producer_ids::AllocateProducerIdsResponse;
use protocol::client::api_versions::{ApiVersion, ApiVersionsResponse};
use protocol::compress::Scratch;
use protocol::header::{RequestHeader, put_request_header, put_response_header, read_response_header};
use protocol::{
    ApiKey, BrokerEpoch, BrokerId, LeaderEpoch, Message, Mono, Now, Offset, Reader, Request, Rng, Timestamp,
    Uuid,
};
use storage::FileRef;
use storage::file::read_full;
use storage::jobs::dir::LockedDir;

use crate::cluster::Size;
use crate::disk::RoomyDisk;
use crate::meter::Meter;

pub const PLAINTEXT: ListenerId = ListenerId(0);
pub const SASL: ListenerId = ListenerId(1);
pub const FIRST_CONNECTION: ConnId = ConnId(0);
pub const DIR_IDS: [Uuid; 2] = [Uuid([2; 16]), Uuid([3; 16])];

const SHARD: CoreId = CoreId(0);
const QUORUM: CoreId = CoreId(1);
const STARTED_AT: Timestamp = Timestamp(1_700_000_000_000);
const MS: u64 = 1_000_000;
/// What the clock advances between turns.
const TURN_NS: u64 = 1_000;
/// A measurement goes on for this long, for the work that the shard has put off.
const TRAILING_MS: u64 = 100;
const UNTIL_TIMEOUT_MS: u64 = 120_000;
const PRODUCER_IDS_COUNT: i32 = 1_000;

pub struct Host {
    pub size: Size,
    pub meter: Meter,
    pub dirs: [PathBuf; 2],
    pub io: Io,
    core: Core,
    elapsed_ns: u64,
    replay: Replay,
    newest: Newest,
    retained: Retained,
    metadata_offset: Offset,
}

/// What the shard's effects have done.
#[derive(Default)]
pub struct Io {
    /// By connection id: the bytes that the shard has sent.
    received: Vec<Vec<u8>>,
    /// The connections that the shard has dialled.
    links: Vec<ConnId>,
    completions: VecDeque<Completion>,
    next_producer_id: i64,
    /// The requests to the controller and to other brokers that have no response yet.
    pub controller_requests: Vec<(Token, PeerRequest)>,
    pub broker_requests: Vec<BrokerRequest>,
    /// The syncs and the jobs on files so far.
    pub file_work_count: usize,
    /// How often each message was logged.
    logged: BTreeMap<&'static str, usize>,
}

pub struct BrokerRequest {
    pub key: ApiKey,
    pub version: i16,
    pub body: Vec<u8>,
    conn: ConnId,
    correlation_id: i32,
}

enum Completion {
    Job(Job),
    Event(Event),
}

/// A request whose response has not been taken.
#[must_use]
pub struct Sent<R> {
    conn: ConnId,
    key: ApiKey,
    version: i16,
    response: std::marker::PhantomData<R>,
}

impl Host {
    /// A registered broker that has seen no metadata.
    pub fn new(size: Size, meter: Meter, dir: &Path, settings: &[(&str, &str)]) -> Self {
        let dirs = ["a", "b"].map(|name| dir.join(name));
        let names = format!("{},{}", dirs[0].display(), dirs[1].display());
        let props = settings.iter().copied().chain([("log.dirs", &*names)]);
        let props = props.map(|(key, value)| (key.to_owned(), value.to_owned())).collect();
        let (config, _) = StaticConfig::load(props).expect("the settings are valid");
        let locked = dirs.iter().zip(DIR_IDS).map(|(path, id)| {
            std::fs::create_dir(path).expect("the directory can be written");
            LockedDir { path: path.clone(), id, restarted: None }
        });
        let origin = Origin {
            secret_seed: Default::default(),
            config,
            cluster: "turns".to_owned(),
            dirs: locked.collect(),
            host: "localhost".to_owned(),
            shards: 1,
            seed: 1,
            memory_bytes: 32 << 30,
        };
        let identity = identity::read(origin, &RoomyDisk, &mut |_| {}).expect("the log dirs are empty");
        let mut host = Self {
            size,
            meter,
            dirs,
            io: Io::default(),
            newest: Arc::clone(&identity.shared.metadata),
            core: Core::new(Shard::new(SHARD, Arc::new(identity), Rng::new(1))),
            elapsed_ns: 0,
            replay: Replay::new(Image::empty()),
            retained: Retained::default(),
            metadata_offset: Offset::ZERO,
        };
        host.deliver(Event::Mesh { from: QUORUM, message: Mesh::BrokerRegistered(BrokerEpoch(1)) });
        host
    }

    /// Records the longest turn of `work` as the scenario `name`.
    pub fn measure<T>(&mut self, name: &'static str, work: impl FnOnce(&mut Self) -> T) -> T {
        self.meter.begin(name);
        let result = work(self);
        self.pass(TRAILING_MS);
        self.meter.end();
        result
    }

    /// A scenario of one request.
    pub fn measure_request<'m, Q: Request<'m>>(
        &mut self,
        name: &'static str,
        request: &Q,
    ) -> Q::Response<'static> {
        self.measure(name, |host| host.request(request))
    }

    /// A scenario of one change of the metadata.
    pub fn measure_change(&mut self, name: &'static str, records: impl IntoIterator<Item = Record>) {
        let update = self.publish(records);
        self.measure(name, |host| host.deliver_update(update));
        assert_eq!(self.shown_image().provenance, self.image().provenance, "the shard has the new image");
    }

    pub fn now(&self) -> Now {
        let wall = Timestamp(STARTED_AT.0 + (self.elapsed_ns / MS) as i64);
        Now { mono: Mono(1_000 * MS + self.elapsed_ns), wall }
    }

    pub fn elapsed_ms(&self) -> u64 {
        self.elapsed_ns / MS
    }

    /// Advances time from one timer to the next.
    pub fn pass(&mut self, ms: u64) {
        let end_ns = self.elapsed_ns + ms * MS;
        while self.elapsed_ns < end_ns {
            self.advance(end_ns);
        }
    }

    /// Advances time at once. Each timer that is overdue then fires once.
    pub fn skip(&mut self, ms: u64) {
        self.elapsed_ns += ms * MS;
        self.settle();
    }

    #[track_caller]
    pub fn until(&mut self, what: &str, holds: impl Fn(&Self) -> bool) {
        let end_ns = self.elapsed_ns + UNTIL_TIMEOUT_MS * MS;
        while !holds(self) {
            assert!(self.elapsed_ns < end_ns, "timed out waiting until {what}; logged: {:?}", self.io.logged);
            self.advance(end_ns);
        }
    }

    fn advance(&mut self, end_ns: u64) {
        let wait_ns = self.core.shard.deadline().0.saturating_sub(self.now().mono.0);
        self.elapsed_ns = self.elapsed_ns.saturating_add(wait_ns).min(end_ns);
        self.settle();
    }

    pub fn deliver(&mut self, event: Event) {
        self.core.events.push(event);
        self.settle();
    }

    /// Runs turns until the shard would sleep.
    fn settle(&mut self) {
        loop {
            let now = self.now();
            let Self { core, io, meter, .. } = self;
            if core.events.is_empty() {
                core.events.extend(io.completions.pop_front().map(|completion| match completion {
                    Completion::Job(job) => Event::Job(job(&RoomyDisk, &mut Scratch::new())),
                    Completion::Event(event) => event,
                }));
            }
            if core.events.is_empty() && core.shard.deadline() > now.mono {
                return;
            }
            let count =
                core.run_turn(now, meter.counter(), &mut |effects, events| io.perform(effects, events));
            meter.on_turn(count, &core.steps);
            self.elapsed_ns += TURN_NS;
        }
    }

    /// Publishes metadata records to the shard.
    pub fn apply(&mut self, records: impl IntoIterator<Item = Record>) {
        let update = self.publish(records);
        self.deliver_update(update);
    }

    /// The quorum's part of a change.
    fn publish(&mut self, records: impl IntoIterator<Item = Record>) -> Arc<MetadataUpdate> {
        for record in records {
            self.replay.apply(&record).expect("the records are consistent");
            self.metadata_offset = self.metadata_offset.plus(1);
        }
        let offset = self.metadata_offset;
        self.replay.advance(Provenance { last: offset, epoch: LeaderEpoch(1), timestamp: self.now().wall });
        let (image, delta) = self.replay.publish().expect("there is something to publish");
        let update = Arc::new(MetadataUpdate { image: Arc::new(image), delta, offset }.narrow(BrokerId(1)));
        self.retained.push(&update);
        update
    }

    fn deliver_update(&mut self, update: Arc<MetadataUpdate>) {
        self.meter.on_delta(&update.delta);
        newest::offer(&self.newest, &update);
        self.deliver(Event::Mesh { from: QUORUM, message: Mesh::MetadataPublished(update) });
    }

    fn shown_image(&self) -> Arc<Image> {
        let Some(Report::Brokers(brokers)) = self.core.shard.report(&ReportRequest::Brokers) else {
            panic!("a shard reports on the brokers");
        };
        brokers.image
    }

    pub fn image(&self) -> &Image {
        self.replay.image()
    }

    pub fn report(&self) -> ShardReport {
        let Some(Report::Core(core)) = self.core.shard.report(&ReportRequest::Core) else {
            panic!("a shard reports on its core");
        };
        core.shard.expect("the core is a shard")
    }

    /// The entries of both log dirs.
    pub fn directories_count(&self) -> usize {
        self.dirs.iter().map(|dir| std::fs::read_dir(dir).expect("the log dir exists").count()).sum()
    }

    pub fn connect(&mut self, listener: ListenerId) -> ConnId {
        let conn = self.io.open();
        self.deliver(Event::Accepted { conn, listener, address: SocketAddr::from(([127, 0, 0, 1], 50_000)) });
        conn
    }

    pub fn connect_many(&mut self, count: usize) -> Vec<ConnId> {
        (0..count).map(|_| self.connect(PLAINTEXT)).collect()
    }

    /// Sends a request on the first connection, and returns its response, which must have no error.
    #[track_caller]
    pub fn request<'m, Q: Request<'m>>(&mut self, request: &Q) -> Q::Response<'static> {
        self.request_over(FIRST_CONNECTION, request)
    }

    #[track_caller]
    pub fn request_over<'m, Q: Request<'m>>(&mut self, conn: ConnId, request: &Q) -> Q::Response<'static> {
        let sent = self.send(conn, request);
        self.receive(sent)
    }

    /// Sends the latest stable version.
    pub fn send<'m, Q: Request<'m>>(&mut self, conn: ConnId, request: &Q) -> Sent<Q::Response<'static>> {
        self.send_version(conn, ApiKey::all()[Q::KEY.index()].stable_max, request)
    }

    pub fn send_version<'m, Q: Request<'m>>(
        &mut self,
        conn: ConnId,
        version: i16,
        request: &Q,
    ) -> Sent<Q::Response<'static>> {
        let mut frame = Vec::new();
        put_request_header(&mut frame, Q::KEY, version, 1, Some("turns")).expect("the client id fits");
        request.encode(&mut frame, version).expect("the version has these fields");
        self.meter.on_request(Q::KEY);
        self.deliver(Event::Frame { conn, frame: frame[..].into() });
        Sent { conn, key: Q::KEY, version, response: std::marker::PhantomData }
    }

    pub fn is_pending<R>(&self, sent: &Sent<R>) -> bool {
        self.io.received[sent.conn.0 as usize].is_empty()
    }

    /// Waits for a response, which must have no error.
    #[track_caller]
    pub fn receive<R: Message<'static>>(&mut self, sent: Sent<R>) -> R {
        self.receive_with(0, sent)
    }

    /// Waits for a response, which must have this error and no other.
    #[track_caller]
    pub fn receive_with<R: Message<'static>>(&mut self, error_code: i16, sent: Sent<R>) -> R {
        self.until(R::NAME, |host| !host.is_pending(&sent));
        self.receive_now(error_code, sent)
    }

    /// Like `receive_with`, for a response that the last scenario must have caused.
    #[track_caller]
    pub fn receive_now<R: Message<'static>>(&mut self, error_code: i16, sent: Sent<R>) -> R {
        assert!(!self.is_pending(&sent), "{} is still pending", R::NAME);
        // The response borrows from its frame.
        let frame = std::mem::take(&mut self.io.received[sent.conn.0 as usize]).leak();
        let mut reader = Reader::new(&frame[4..]);
        read_response_header(&mut reader, sent.key, sent.version).expect("a response has a header");
        let response = R::decode(&mut reader, sent.version).expect("the response can be decoded");
        let mut found = 0;
        response.each_error_code(&mut |code| {
            if code != 0 && (found == 0 || code != error_code) {
                found = code;
            }
        });
        assert_eq!(found, error_code, "the error of {}", R::NAME);
        response
    }

    pub fn respond_as_controller<'m>(&mut self, key: ApiKey, response: &impl Message<'m>) {
        let is_it = |(_, request): &(Token, PeerRequest)| request.key == key.code();
        self.until("the controller has a request", |host| host.io.controller_requests.iter().any(is_it));
        let (token, request) =
            self.io.controller_requests.extract_if(.., |it| is_it(it)).next().expect("it has");
        self.deliver(Event::PeerResponse { token, result: Ok(encode(response, request.version)) });
    }

    /// Closes the shard's connections to other brokers.
    pub fn disconnect_brokers(&mut self) {
        self.io.broker_requests.clear();
        for conn in std::mem::take(&mut self.io.links) {
            self.deliver(Event::Closed { conn });
        }
    }

    pub fn respond_as_broker<'m>(&mut self, request: &BrokerRequest, response: &impl Message<'m>) {
        self.deliver(request.response_event(response));
    }
}

impl BrokerRequest {
    fn response_event<'m>(&self, response: &impl Message<'m>) -> Event {
        let mut frame = Vec::new();
        put_response_header(&mut frame, self.key, self.version, self.correlation_id);
        frame.extend_from_slice(&encode(response, self.version));
        Event::Frame { conn: self.conn, frame: frame[..].into() }
    }
}

impl Io {
    fn open(&mut self) -> ConnId {
        self.received.push(Vec::new());
        ConnId(self.received.len() as u64 - 1)
    }

    fn complete(&mut self, event: Event) {
        self.completions.push_back(Completion::Event(event));
    }

    fn perform(&mut self, effects: &mut Effects, events: &mut Vec<Event>) {
        for effect in effects.list.drain(..) {
            match effect {
                Effect::Send { conn, from, len } => {
                    self.on_sent(conn, &effects.bytes[from as usize..][..len as usize]);
                }
                Effect::SendBytes { conn, bytes }
                | Effect::SendBody { conn, bytes }
                | Effect::SendFile { conn, copy: Some(bytes), .. } => self.on_sent(conn, &bytes),
                Effect::SendFile { conn, file, position, len, copy: None } => {
                    self.on_sent(conn, &read(&file, position, len));
                }
                Effect::Drain { conn } | Effect::Flush { conn } => self.complete(Event::Drained { conn }),
                Effect::Close { conn } => {
                    self.links.retain(|link| *link != conn);
                    self.broker_requests.retain(|request| request.conn != conn);
                    self.complete(Event::Closed { conn });
                }
                Effect::Dial { token, .. } => {
                    let conn = self.open();
                    self.links.push(conn);
                    self.complete(Event::Dialed { token, result: Ok(conn) });
                }
                Effect::Append { token, file, mut position, mut buffers, .. } => {
                    let file = file.get(&RoomyDisk).expect("the segment can be opened");
                    for buffer in buffers.drain(..) {
                        file.write_at(&buffer, position).expect("the segment can be written");
                        position += buffer.len() as u64;
                    }
                    events.push(Event::Appended { token, result: Ok(()), buffers });
                }
                Effect::Sync { token, .. } => {
                    self.file_work_count += 1;
                    self.complete(Event::Synced { token, result: Ok(()) });
                }
                Effect::Read { token, file, position, len, .. } => {
                    self.complete(Event::Read { token, result: Ok(read(&file, position, len).into()) });
                }
                Effect::CheckCache { token, ranges } => {
                    self.complete(Event::CacheChecked { token, cached: vec![true; ranges.len()] });
                }
                Effect::Job { job, queue, .. } => {
                    self.file_work_count += usize::from(matches!(
                        queue,
                        JobQueue::File | JobQueue::BackgroundFile(_) | JobQueue::AwaitedFile(_)
                    ));
                    self.completions.push_back(Completion::Job(job));
                }
                Effect::Mesh { to: SHARD, message } => events.push(Event::Mesh { from: SHARD, message }),
                Effect::PeerRequest { token, peer: Peer::Controller, request } => {
                    self.on_controller_request(token, *request);
                }
                Effect::PeerResponse { to: SHARD, token, result } => {
                    events.push(Event::PeerResponse { token, result })
                }
                Effect::Log(line) => {
                    assert!(line.level != Level::Error, "{} {:?}", line.message, line.fields);
                    *self.logged.entry(line.message).or_default() += 1;
                }
                Effect::Fatal(reason) => panic!("{reason}"),
                _ => {}
            }
        }
    }

    fn on_controller_request(&mut self, token: Token, request: PeerRequest) {
        if request.key != ApiKey::AllocateProducerIds.code() {
            return self.controller_requests.push((token, request));
        }
        let response = AllocateProducerIdsResponse {
            producer_id_start: self.next_producer_id,
            producer_id_len: PRODUCER_IDS_COUNT,
            ..Default::default()
        };
        self.next_producer_id += i64::from(PRODUCER_IDS_COUNT);
        self.complete(Event::PeerResponse { token, result: Ok(encode(&response, request.version)) });
    }

    fn on_sent(&mut self, conn: ConnId, bytes: &[u8]) {
        self.received[conn.0 as usize].extend_from_slice(bytes);
        if self.links.contains(&conn) {
            while let Some(request) = take_request(conn, &mut self.received[conn.0 as usize]) {
                self.on_broker_request(request);
            }
        }
    }

    fn on_broker_request(&mut self, request: BrokerRequest) {
        if request.key != ApiKey::ApiVersions {
            return self.broker_requests.push(request);
        }
        let api_keys = ApiKey::all().iter().filter_map(|info| {
            let (min_version, max_version) = info.broker?;
            Some(ApiVersion { api_key: info.key.code(), min_version, max_version })
        });
        let response = ApiVersionsResponse { api_keys: api_keys.collect(), ..Default::default() };
        self.complete(request.response_event(&response));
    }
}

fn take_request(conn: ConnId, received: &mut Vec<u8>) -> Option<BrokerRequest> {
    let end = 4 + u32::from_be_bytes(*received.first_chunk()?) as usize;
    let mut reader = Reader::new(received.get(4..end)?);
    let RequestHeader { key, version, correlation_id, .. } =
        RequestHeader::decode(&mut reader).expect("a request has a header");
    let body = received[end - reader.remaining()..end].to_vec();
    received.drain(..end);
    Some(BrokerRequest { key: key.try_into().expect("the API exists"), version, body, conn, correlation_id })
}

fn encode<'m>(message: &impl Message<'m>, version: i16) -> Bytes {
    let mut body = Vec::new();
    message.encode(&mut body, version).expect("the version has these fields");
    body.into()
}

fn read(file: &FileRef, position: u64, len: u32) -> Vec<u8> {
    let mut bytes = vec![0; len as usize];
    let size = file.get(&RoomyDisk).and_then(|file| read_full(file, &mut bytes, position));
    bytes.truncate(size.expect("the file can be read"));
    bytes
}
