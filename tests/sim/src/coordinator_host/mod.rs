//! A core that hosts test coordinators, one for each partition that clients write to through it.
//!
//! It uses only the interface for internal callers: queries over the mesh, and change subscriptions. It loads
//! a coordinator from the log start when the partition becomes leader, and unloads it when leadership ends.
//! Clients send it Produce requests of one batch.
//!
//! Invariant: a coordinator is notified of appends in log order.

pub mod coordinator;

use std::sync::Arc;

use broker::machine::Machine;
use broker::messages::effect::{Effect, Effects};
use broker::messages::event::Event;
use broker::messages::ids::{ConnId, CoreId, Issuer, PartitionKey, Requester, RequesterKind, Token};
use broker::messages::io::IoResult;
use broker::messages::mesh::Mesh;
use broker::messages::partition::{
    FetchParams, FetchResult, FetchedBy, PartitionChange, PartitionRequest, ShardResponse,
};
use broker::node::Identity;
use bytes::{Bytes, BytesMut};
use protocol::client::produce::{
    PartitionProduceResponse, ProduceRequest, ProduceResponse, TopicProduceResponse,
};
use protocol::header::{RequestHeader, put_response_header};
use protocol::records::{BatchView, Batches};
use protocol::{ApiKey, ErrorCode, LeaderEpoch, Map, Mono, Now, Offset, PartitionIndex, Reader, Uuid};
use storage::producers::Origin;

use crate::coordinator_host::coordinator::{Coordinator, Fate, Parked};
use crate::payload::records_of;

/// This version identifies topics by id.
pub const PRODUCE_VERSION: i16 = 13;
/// How much of the log is read at once.
const READ_BYTES_MAX: i32 = 1 << 16;

/// A pending request.
#[derive(Clone, Copy)]
struct Request {
    conn: ConnId,
    correlation_id: i32,
    key: PartitionKey,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum State {
    /// This broker does not lead the partition.
    Away,
    /// Loading up to the log end offset at the time of the election.
    Loading {
        epoch: LeaderEpoch,
        next: Offset,
        end: Offset,
        is_load_in_flight: bool,
    },
    Serving(LeaderEpoch),
}

struct Hosted {
    state: State,
    coordinator: Coordinator<Request>,
}

enum Query {
    Follow,
    Load,
    Append(Vec<u64>, Request),
}

pub struct CoordinatorHost {
    core: CoreId,
    identity: Arc<Identity>,
    hosted: Map<PartitionKey, Hosted>,
    in_flight: Map<Token, (PartitionKey, Query)>,
    next: u64,
}

impl CoordinatorHost {
    #[must_use]
    pub fn new(core: CoreId, identity: Arc<Identity>) -> Self {
        Self { core, identity, hosted: Map::default(), in_flight: Map::default(), next: 0 }
    }

    /// The numbers of a partition's coordinator, if it is loaded.
    #[must_use]
    pub fn numbers(&self, topic: Uuid, partition: i32) -> Option<&std::collections::BTreeMap<i64, u64>> {
        let hosted = self.hosted.get(&PartitionKey { topic, partition: PartitionIndex(partition) })?;
        matches!(hosted.state, State::Serving(_)).then_some(&hosted.coordinator.numbers)
    }

    fn send_query(
        &mut self,
        key: PartitionKey,
        query: Query,
        request: PartitionRequest,
        effects: &mut Effects,
    ) {
        self.next += 1;
        let token = Token::new(Issuer::Coordinator, self.next);
        self.in_flight.insert(token, (key, query));
        let requester = Requester { kind: RequesterKind::Internal(token), row: 0, core: self.core };
        effects.push(Effect::Mesh {
            to: self.identity.owner(key),
            message: Mesh::PartitionRequest { requester, key, request },
        });
    }

    /// The state of a partition's coordinator, which is created on first use.
    fn host(&mut self, key: PartitionKey, effects: &mut Effects) -> State {
        if let Some(hosted) = self.hosted.get(&key) {
            return hosted.state;
        }
        self.hosted.insert(key, Hosted { state: State::Away, coordinator: Coordinator::default() });
        self.send_query(key, Query::Follow, PartitionRequest::Subscribe, effects);
        State::Away
    }

    /// Handles a client's request to store numbers.
    fn requested(&mut self, conn: ConnId, frame: &[u8], effects: &mut Effects) {
        let mut reader = Reader::new(frame);
        let header = RequestHeader::decode(&mut reader).expect("a client writes sound headers");
        assert_eq!((header.key, header.version), (ApiKey::Produce.code(), PRODUCE_VERSION));
        let body = ProduceRequest::decode(&mut reader, PRODUCE_VERSION).expect("and sound requests");
        let topic = &body.topic_data[0];
        let row = &body.topic_data[0].partition_data[0];
        let key = PartitionKey { topic: topic.topic_id, partition: PartitionIndex(row.index) };
        let request = Request { conn, correlation_id: header.correlation_id, key };
        let batch = BytesMut::from(row.records.as_deref().expect("a batch"));
        if let State::Serving(epoch) = self.host(key, effects) {
            let view = BatchView::parse(&batch).expect("a sound batch");
            let numbers = records_of(&view).into_iter().map(|found| found.id).collect();
            self.send_query(
                key,
                Query::Append(numbers, request),
                PartitionRequest::Append { records: batch, epoch, origin: Origin::Coordinator },
                effects,
            );
        } else {
            respond(request, Fate::Rejected, effects);
        }
    }

    fn on_response(&mut self, requester: Requester, response: ShardResponse, effects: &mut Effects) {
        let RequesterKind::Internal(token) = requester.kind else { panic!("{requester:?} is no guest") };
        if let ShardResponse::Notification(change) = response {
            let (key, _) = self.in_flight[&token];
            return self.changed(key, change, effects);
        }
        let (key, query) = self.in_flight.remove(&token).expect("each question is answered once");
        match (query, response) {
            (Query::Append(numbers, requester), ShardResponse::Append(Ok(end))) => {
                let hosted = self.hosted.get_mut(&key).expect("it has asked");
                hosted.coordinator.park(Parked { end, numbers, requester });
            }
            (Query::Append(_, request), ShardResponse::Append(Err(_))) => {
                respond(request, Fate::Rejected, effects)
            }
            (Query::Load, ShardResponse::Fetch(row)) => self.located(key, row, effects),
            _ => panic!("another question was answered"),
        }
    }

    fn changed(&mut self, key: PartitionKey, change: PartitionChange, effects: &mut Effects) {
        let hosted = self.hosted.get_mut(&key).expect("a subscriber is hosted");
        hosted.coordinator.changed(change, |request, fate| respond(request, fate, effects));
        match (&mut hosted.state, change) {
            (state, PartitionChange::Resigned) => *state = State::Away,
            (State::Serving(epoch), PartitionChange::BecameLeader { epoch: newer, .. }) => *epoch = newer,
            (state, PartitionChange::BecameLeader { epoch, end }) => {
                *state = State::Loading { epoch, next: Offset::ZERO, end, is_load_in_flight: false };
            }
            (State::Loading { end, .. }, PartitionChange::RolledBack(from)) => *end = from.min(*end),
            _ => {}
        }
        self.load(key, effects);
    }

    /// Requests the next part of the log, unless a read is in flight or loading is complete.
    fn load(&mut self, key: PartitionKey, effects: &mut Effects) {
        let hosted = self.hosted.get_mut(&key).expect("only what is here is loaded");
        let State::Loading { epoch, next, end, is_load_in_flight } = &mut hosted.state else { return };
        if *next >= *end {
            hosted.state = State::Serving(*epoch);
        } else if !std::mem::replace(is_load_in_flight, true) {
            let request = PartitionRequest::Fetch(FetchParams {
                by: FetchedBy::LeaderOnly,
                offset: *next,
                max_bytes: READ_BYTES_MAX,
                leader_epoch: *epoch,
                last_fetched_epoch: LeaderEpoch::NONE,
                committed: false,
                watch_below: 0,
            });
            self.send_query(key, Query::Load, request, effects);
        }
    }

    fn located(&mut self, key: PartitionKey, row: FetchResult, effects: &mut Effects) {
        match row.plan {
            Some(plan) => {
                self.next += 1;
                let token = Token::new(Issuer::Coordinator, self.next);
                self.in_flight.insert(token, (key, Query::Load));
                effects.push(Effect::Read {
                    token,
                    file: plan.file,
                    position: plan.position,
                    len: plan.len,
                    is_bulk: false,
                });
            }
            // Skips the corrupt record.
            None if row.error == ErrorCode::KafkaStorageError => self.loaded(key, &[], effects),
            // The rest is uncommitted, or leadership is lost. The next change notification shows which.
            None => {
                if let Some(Hosted { state: State::Loading { is_load_in_flight, .. }, .. }) =
                    self.hosted.get_mut(&key)
                {
                    *is_load_in_flight = false;
                }
            }
        }
    }

    fn read(&mut self, token: Token, result: &IoResult<Bytes>, effects: &mut Effects) {
        let (key, _) = self.in_flight.remove(&token).expect("it has asked for the bytes");
        self.loaded(key, result.as_deref().unwrap_or_default(), effects);
    }

    /// Replays the bytes read. Empty bytes mean that the record is unreadable.
    fn loaded(&mut self, key: PartitionKey, bytes: &[u8], effects: &mut Effects) {
        let Some(Hosted { state: State::Loading { next, end, is_load_in_flight, .. }, coordinator }) =
            self.hosted.get_mut(&key)
        else {
            return;
        };
        *is_load_in_flight = false;
        let from = *next;
        for batch in Batches::new(bytes).map_while(Result::ok).take_while(|batch| batch.check_crc().is_ok()) {
            let records = records_of(&batch).into_iter().filter(|found| found.offset < end.0);
            coordinator.numbers.extend(records.map(|found| (found.offset, found.id)));
            *next = batch.next_offset();
        }
        if *next == from {
            *next = from.plus(1);
        }
        self.load(key, effects);
    }
}

fn respond(request: Request, fate: Fate, effects: &mut Effects) {
    let Request { conn, correlation_id, key } = request;
    let (error, base_offset) = match fate {
        Fate::Kept(base) => (ErrorCode::None, base.0),
        Fate::Rejected => (ErrorCode::NotLeaderOrFollower, -1),
        Fate::Unknown => (ErrorCode::NotEnoughReplicasAfterAppend, -1),
    };
    let row = PartitionProduceResponse {
        index: key.partition.0,
        error_code: error.code(),
        base_offset,
        ..Default::default()
    };
    let responses = vec![TopicProduceResponse {
        topic_id: key.topic,
        partition_responses: vec![row],
        ..Default::default()
    }];
    let from = effects.bytes.len();
    effects.bytes.extend_from_slice(&[0; 4]);
    put_response_header(&mut effects.bytes, ApiKey::Produce, PRODUCE_VERSION, correlation_id);
    ProduceResponse { responses, ..Default::default() }
        .encode(&mut effects.bytes, PRODUCE_VERSION)
        .expect("a short answer");
    let len = (effects.bytes.len() - from - 4) as u32;
    effects.bytes[from..from + 4].copy_from_slice(&len.to_be_bytes());
    effects.send_since(conn, from);
}

impl Machine for CoordinatorHost {
    fn handle(&mut self, _now: Now, event: Event, effects: &mut Effects) {
        match event {
            Event::Frame { conn, frame } => self.requested(conn, &frame, effects),
            Event::Mesh { message: Mesh::Response { requester, response }, .. } => {
                self.on_response(requester, response, effects)
            }
            Event::Mesh { message: Mesh::PartitionRequest { key, .. }, .. } => drop(self.host(key, effects)),
            Event::Read { token, result } => self.read(token, &result, effects),
            _ => {}
        }
    }

    fn tick(&mut self, _now: Now, _effects: &mut Effects) {}

    fn finish(&mut self, _now: Now, _effects: &mut Effects) {}

    fn deadline(&self) -> Mono {
        Mono::NEVER
    }
}
