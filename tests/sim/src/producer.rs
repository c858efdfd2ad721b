//! Simulated producers. Idempotent producers always retry, and plain producers may.
//!
//! An idempotent producer keeps a partition's batches in order: after a failure it drains the partition's
//! requests in flight, and resends from the first unacknowledged batch with the same sequences. It gets its
//! ids from InitProducerId. It drops batches that must be rejected: oversized and deliberately corrupt ones.

use std::borrow::Cow;
use std::collections::VecDeque;

use broker::node::ListenerKind;
use protocol::client::init_producer_id::{InitProducerIdRequest, InitProducerIdResponse};
use protocol::client::produce::{PartitionProduceData, ProduceRequest, ProduceResponse, TopicProduceData};
use protocol::compress::Codec;
use protocol::{ApiKey, ErrorCode, ProducerEpoch, ProducerId, Reader, Timestamp, Uuid};

use crate::client::{Client, Cx, Destination, Link};
use crate::coordinator_host::PRODUCE_VERSION;
use crate::model::TopicState;
use crate::payload::{damage, pack};
use crate::queue::MS;

#[derive(Clone, Copy, Debug)]
pub struct Settings {
    /// `enable.idempotence`.
    pub idempotent: bool,
    /// 0, 1 or -1.
    pub acks: i16,
    /// Whether failed batches are retried.
    pub retries: bool,
    /// `max.in.flight.requests.per.connection`.
    pub in_flight_max: usize,
    /// The longest pause between requests, in nanoseconds.
    pub pause: u64,
    /// The upper bound of a record's size, in bytes.
    pub record_size_max: u64,
    pub codec: Codec,
    /// One in this many requests has a corrupt batch; 0 for none.
    pub broken_one_in: u64,
    /// Writes through test coordinators. They report which records are in the log, so retries cause no
    /// duplicates.
    pub coordinated: bool,
}

struct Batch {
    ids: Vec<u64>,
    sizes: Vec<usize>,
    /// The timestamp of its records.
    at: Timestamp,
    /// The encoded size in bytes.
    size: usize,
    /// The producer id and epoch with which it was last sent.
    pid: Option<(i64, i16)>,
    was_sent: bool,
    /// The batch was retried.
    again: bool,
}

struct Target {
    topic: usize,
    part: i32,
    lane: u64,
    /// The producer id and epoch. `None` for a plain producer or during InitProducerId.
    pid: Option<(i64, i16)>,
    /// InitProducerId is in flight.
    is_awaiting_id: bool,
    /// Sequence of the first unacknowledged batch.
    sequence: i32,
    unacked: VecDeque<Batch>,
    /// The number of unacknowledged batches in flight.
    sent: usize,
    /// After a failure, sending pauses until no request is in flight.
    failed: bool,
    losses_seen: u32,
    /// The last batch was acknowledged. Until then only one batch is in flight, because the broker, like
    /// Kafka, accepts any sequence from an unknown producer.
    confirmed: bool,
}

impl Target {
    /// Bumps the epoch or takes a new id, as Kafka's client does. Retries may then be duplicated.
    fn renew(&mut self, cx: &mut Cx<'_>) {
        self.pid = self.pid.map(|(id, epoch)| (id, epoch + 1)).filter(|_| cx.rng.one_in(2));
        self.sequence = 0;
        for id in self.unacked.iter().flat_map(|batch| &batch.ids) {
            cx.model.resend_with_new_id(*id);
        }
    }
}

/// The purpose of a request.
enum Tag {
    /// The target and first record id of each batch in a Produce.
    Batches(Vec<(usize, u64)>),
    /// A Produce that must be rejected.
    Broken,
    /// InitProducerId for this target.
    Id(usize),
}

pub struct Producer {
    settings: Settings,
    link: Link<Tag>,
    targets: Vec<Target>,
    /// The ordering id of the current connection.
    lane: u64,
    timed: bool,
}

impl Producer {
    #[must_use]
    pub fn new(settings: Settings) -> Self {
        Self { settings, link: Link::default(), targets: Vec::new(), lane: 0, timed: false }
    }

    fn again(&mut self, cx: &mut Cx<'_>, most: u64) {
        if !std::mem::replace(&mut self.timed, true) {
            cx.timer(most);
        }
    }

    fn target(&mut self, cx: &mut Cx<'_>, topic: usize, part: i32) -> usize {
        let found = self.targets.iter().position(|target| (target.topic, target.part) == (topic, part));
        found.unwrap_or_else(|| {
            let lane = cx.model.next_lane();
            let losses_seen = cx.model.topics[topic].parts[part as usize].losses;
            self.targets.push(Target {
                topic,
                part,
                lane,
                pid: None,
                is_awaiting_id: false,
                sequence: 0,
                unacked: VecDeque::new(),
                sent: 0,
                failed: false,
                losses_seen,
                confirmed: false,
            });
            self.targets.len() - 1
        })
    }

    fn make_batches(&mut self, cx: &mut Cx<'_>) {
        let topics = cx.model.topics_written(self.settings.coordinated);
        if topics.is_empty() {
            return;
        }
        for _ in 0..=cx.rng.below(3) {
            let topic = topics[cx.rng.below(topics.len() as u64) as usize];
            let part = cx.rng.below(cx.model.topics[topic].parts.len() as u64) as i32;
            let target = self.target(cx, topic, part);
            if self.targets[target].unacked.len() >= 5 {
                continue;
            }
            let count = 1 + cx.rng.below(5) as usize;
            let ids: Vec<u64> = (0..count).map(|_| cx.model.next_id()).collect();
            let sizes = ids.iter().map(|_| cx.rng.below(self.settings.record_size_max) as usize).collect();
            let at = cx.wall();
            self.targets[target].unacked.push_back(Batch {
                ids,
                sizes,
                at,
                size: 0,
                pid: None,
                was_sent: false,
                again: false,
            });
        }
    }

    fn drop_dead_targets(&mut self, cx: &Cx<'_>) {
        for target in &mut self.targets {
            if cx.model.topics[target.topic].state != TopicState::Live && target.sent == 0 {
                target.unacked.clear();
            }
        }
    }

    /// Sends the batches that are ready.
    fn send(&mut self, cx: &mut Cx<'_>) {
        let endpoint =
            if self.settings.coordinated { Destination::Coordinators } else { Destination::Broker };
        if !self.link.connect_to(cx, endpoint) {
            self.again(cx, 30 * MS);
            return;
        }
        while self.link.in_flight() < self.settings.in_flight_max && self.send_one(cx) {}
    }

    fn send_one(&mut self, cx: &mut Cx<'_>) -> bool {
        if self.request_producer_id(cx) {
            return true;
        }
        let mut tag = Vec::new();
        let mut rows: Vec<(usize, i32, Vec<u8>)> = Vec::new();
        if self.lane == 0 {
            self.lane = cx.model.next_lane();
        }
        for number in 0..self.targets.len() {
            if rows.len() == if self.settings.coordinated { 1 } else { 3 } {
                break;
            }
            let target = &mut self.targets[number];
            target.failed &= target.sent > 0;
            if target.failed || target.sent >= target.unacked.len() {
                continue;
            }
            let once = self.settings.idempotent;
            if once && target.pid.is_none() {
                continue;
            }
            if target.sent > 0 && (cx.rng.one_in(3) || (once && !target.confirmed)) {
                continue;
            }
            let before: usize = target.unacked.iter().take(target.sent).map(|batch| batch.ids.len()).sum();
            let sequence = target.sequence + before as i32;
            let batch = &mut target.unacked[target.sent];
            let lane = if once { target.lane } else { self.lane };
            for id in &batch.ids {
                let once = once || self.settings.coordinated;
                cx.model.sends(*id, batch.at.0, (target.topic, target.part), lane, once);
            }
            let records = batch.ids.iter().copied().zip(batch.sizes.iter().copied());
            let bytes = pack(records, batch.at, self.settings.codec, |builder| match target.pid {
                Some((id, epoch)) => builder.producer(ProducerId(id), ProducerEpoch(epoch), sequence),
                None => builder,
            });
            batch.size = bytes.len();
            batch.pid = target.pid;
            batch.again = std::mem::replace(&mut batch.was_sent, true);
            tag.push((number, batch.ids[0]));
            target.sent += 1;
            rows.push((target.topic, target.part, bytes));
            if self.settings.acks == 0 {
                target.unacked.pop_front();
                target.sent = 0;
            }
        }
        let is_broken = rows.len() == 1 && self.settings.broken_one_in > 0 && self.settings.acks != 0;
        if is_broken && cx.rng.one_in(self.settings.broken_one_in) {
            let (topic, part, _) = rows[0];
            let ids = (0..=cx.rng.below(4)).map(|_| (cx.model.next_id(), 100));
            let mut bytes = pack(ids.collect::<Vec<_>>().into_iter(), cx.wall(), self.settings.codec, |b| b);
            damage(&mut bytes, cx.rng);
            self.produce(cx, &[(topic, part, bytes)], Some(Tag::Broken));
        }
        if rows.is_empty() {
            return false;
        }
        let tag = (self.settings.acks != 0).then_some(Tag::Batches(tag));
        self.produce(cx, &rows, tag);
        true
    }

    fn produce(&mut self, cx: &mut Cx<'_>, rows: &[(usize, i32, Vec<u8>)], tag: Option<Tag>) {
        let by_id = cx.model.names_come_again;
        let least = match self.settings.codec {
            _ if by_id => 13,
            Codec::Zstd => 7,
            _ => 0,
        };
        let version = match self.settings.coordinated {
            true => PRODUCE_VERSION,
            false => cx.version(ApiKey::Produce, ListenerKind::Broker).max(least),
        };
        let names: Vec<(String, Uuid)> = rows
            .iter()
            .map(|(topic, ..)| (cx.model.topics[*topic].name.clone(), cx.model.topics[*topic].id))
            .collect();
        let topic_data = rows.iter().zip(&names).map(|((_, part, records), (name, id))| TopicProduceData {
            name: Cow::Borrowed(if version >= 13 { "" } else { name }),
            topic_id: if version >= 13 { *id } else { Uuid::ZERO },
            partition_data: vec![PartitionProduceData {
                index: *part,
                records: Some(Cow::Borrowed(records)),
            }],
        });
        let request = ProduceRequest {
            transactional_id: None,
            acks: self.settings.acks,
            timeout_ms: 30_000,
            topic_data: topic_data.collect(),
        };
        self.link.send(cx, version, &request, 0, tag);
    }

    /// Sends InitProducerId for a target that needs an id.
    fn request_producer_id(&mut self, cx: &mut Cx<'_>) -> bool {
        let needs =
            |target: &Target| target.pid.is_none() && !target.is_awaiting_id && !target.unacked.is_empty();
        let Some(number) = self.targets.iter().position(needs).filter(|_| self.settings.idempotent) else {
            return false;
        };
        self.targets[number].is_awaiting_id = true;
        let request = InitProducerIdRequest {
            transactional_id: None,
            transaction_timeout_ms: 60_000,
            producer_id: -1,
            producer_epoch: -1,
            ..InitProducerIdRequest::default()
        };
        let version = cx.version(ApiKey::InitProducerId, ListenerKind::Broker);
        self.link.send(cx, version, &request, 0, Some(Tag::Id(number)));
        true
    }

    fn got_id(&mut self, cx: &mut Cx<'_>, version: i16, body: &[u8], number: usize) {
        let mut reader = Reader::new(body);
        let response =
            InitProducerIdResponse::decode(&mut reader, version).expect("an answer to InitProducerId");
        let target = &mut self.targets[number];
        target.is_awaiting_id = false;
        match ErrorCode::try_from(response.error_code).expect("a known error") {
            ErrorCode::None => {
                assert_eq!(response.producer_epoch, 0, "a new id begins with epoch 0");
                cx.model.gives_producer(response.producer_id);
                target.pid = Some((response.producer_id, 0));
            }
            ErrorCode::CoordinatorLoadInProgress => {}
            other => panic!("an id is refused with {other:?}"),
        }
    }

    fn on_response(&mut self, cx: &mut Cx<'_>, version: i16, body: &[u8], tag: &Tag) {
        if let Tag::Id(number) = tag {
            return self.got_id(cx, version, body, *number);
        }
        let mut reader = Reader::new(body);
        let response = ProduceResponse::decode(&mut reader, version).expect("an answer to Produce");
        let rows: Vec<_> = response.responses.iter().flat_map(|topic| &topic.partition_responses).collect();
        let Tag::Batches(tag) = tag else {
            assert_ne!(rows[0].error_code, ErrorCode::None.code(), "a broken batch was taken");
            return;
        };
        assert_eq!(rows.len(), tag.len(), "one row for each partition");
        for (number, first) in tag {
            let target = &mut self.targets[*number];
            let topic = &cx.model.topics[target.topic];
            // A topic that the request repeats per partition has a single entry in the response.
            let row = response
                .responses
                .iter()
                .filter(
                    |entry| if version >= 13 { entry.topic_id == topic.id } else { entry.name == topic.name },
                )
                .flat_map(|entry| &entry.partition_responses)
                .find(|row| row.index == target.part)
                .expect("a row for each partition");
            target.sent -= 1;
            let code = ErrorCode::try_from(row.error_code).expect("a known error");
            let place = target.unacked.iter().position(|batch| batch.ids[0] == *first);
            if code == ErrorCode::None {
                let place = place.expect("a batch in flight is not forgotten");
                if self.settings.idempotent && place > 0 {
                    // An earlier batch was appended but got an error response. This batch stays
                    // unacknowledged, and both are retried as duplicates.
                    assert!(target.failed, "a batch is acknowledged before those in front of it");
                    continue;
                }
                let batch = target.unacked.remove(place).expect("it was found a line ago");
                let most = cx.model.topics[target.topic].limits.batch_bytes.1;
                assert!(batch.size <= most, "a batch of {} bytes was taken, {most} are allowed", batch.size);
                cx.model.acked(target.topic, target.part, row.base_offset, &batch.ids);
                // A batch that was in flight during `renew` uses no sequence of the new epoch.
                if batch.pid == target.pid {
                    target.sequence += batch.ids.len() as i32;
                    target.confirmed = true;
                }
                continue;
            }
            let follows = std::mem::replace(&mut target.failed, true);
            target.confirmed = false;
            // The batches after a dropped batch have a sequence gap.
            self.on_rejected(cx, *number, code, place, follows);
            let may_be_there = self.settings.coordinated && code == ErrorCode::NotEnoughReplicasAfterAppend;
            if !self.settings.retries || may_be_there {
                self.targets[*number].unacked.retain(|batch| batch.ids[0] != *first);
            }
        }
    }

    fn on_rejected(
        &mut self,
        cx: &mut Cx<'_>,
        number: usize,
        code: ErrorCode,
        place: Option<usize>,
        follows: bool,
    ) {
        let target = &mut self.targets[number];
        let topic = &cx.model.topics[target.topic];
        match code {
            ErrorCode::NotLeaderOrFollower | ErrorCode::KafkaStorageError => {}
            ErrorCode::NotEnoughReplicasAfterAppend if self.settings.coordinated => {}
            ErrorCode::UnknownTopicOrPartition | ErrorCode::UnknownTopicId => {}
            ErrorCode::OutOfOrderSequenceNumber | ErrorCode::UnknownProducerId
                if self.settings.idempotent
                    && (follows || place != Some(0) || topic.state != TopicState::Live) => {}
            ErrorCode::OutOfOrderSequenceNumber if self.settings.idempotent => {
                let losses = topic.parts[target.part as usize].losses;
                assert!(
                    losses != target.losses_seen || topic.limits.trims(),
                    "{}-{}: sequence {} of producer {:?} is refused though nothing was lost",
                    topic.name,
                    target.part,
                    target.sequence,
                    target.pid
                );
                target.losses_seen = losses;
                target.renew(cx);
            }
            ErrorCode::MessageTooLarge | ErrorCode::RecordListTooLarge => {
                let Some(size) = place.map(|place| target.unacked[place].size) else { return };
                let least = if code == ErrorCode::MessageTooLarge {
                    topic.limits.batch_bytes.0
                } else {
                    topic.limits.segment_bytes.unwrap_or(usize::MAX)
                };
                assert!(
                    size > least || topic.limits.repacks,
                    "{}-{}: a batch of {size} bytes is refused with {code:?}, {least} are allowed",
                    topic.name,
                    target.part
                );
                let batch = place.and_then(|place| target.unacked.remove(place));
                // The batch may still be in the log and have used its sequences.
                if self.settings.idempotent && batch.is_some_and(|batch| batch.again) {
                    target.renew(cx);
                }
            }
            other => panic!("{}-{}: a batch is refused with {other:?}", topic.name, target.part),
        }
    }

    fn lost(&mut self, cx: &mut Cx<'_>, tags: Vec<Tag>) {
        self.lane = 0;
        let mut rows = Vec::new();
        for tag in tags {
            match tag {
                Tag::Batches(batches) => rows.extend(batches),
                Tag::Broken => {}
                Tag::Id(number) => self.targets[number].is_awaiting_id = false,
            }
        }
        for (number, first) in rows {
            let target = &mut self.targets[number];
            target.sent -= 1;
            target.confirmed = false;
            if !self.settings.retries || self.settings.coordinated {
                target.unacked.retain(|batch| batch.ids[0] != first);
            }
        }
        self.drop_dead_targets(cx);
        self.again(cx, 30 * MS);
    }
}

impl Client for Producer {
    fn wakes(&mut self, cx: &mut Cx<'_>) {
        self.timed = false;
        self.link.check_time(cx);
        self.drop_dead_targets(cx);
        if !cx.draining {
            self.make_batches(cx);
        }
        self.send(cx);
        if !cx.draining || !self.is_idle() {
            self.again(cx, self.settings.pause);
        }
    }

    fn bytes(&mut self, cx: &mut Cx<'_>, conn: usize, bytes: &[u8]) {
        self.link.feed(conn, bytes);
        while let Some((version, body, tag)) = self.link.next_response() {
            self.on_response(cx, version, &body, &tag);
        }
        if self.link.conn().is_some() {
            self.drop_dead_targets(cx);
            self.send(cx);
        }
    }

    fn gone(&mut self, cx: &mut Cx<'_>, conn: usize) {
        if let Some(tags) = self.link.gone(conn) {
            self.lost(cx, tags);
        }
    }

    fn is_idle(&self) -> bool {
        self.link.in_flight() == 0 && self.targets.iter().all(|target| target.unacked.is_empty())
    }

    fn describe(&self) -> String {
        let unacked: usize = self.targets.iter().map(|target| target.unacked.len()).sum();
        format!("{:?}: {} in flight, {unacked} batches owed", self.settings, self.link.in_flight())
    }
}
