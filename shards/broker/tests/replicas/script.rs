//! Shared helpers. The topic is `t`, and the test acts as the controller.

use metadata::cluster::BrokerChange;
use metadata::records::{Record, Resource};
use metadata::topics::PartitionChange;
use protocol::client::alter_partition::AlterPartitionRequest;
use protocol::client::delete_records::{
    DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsResponse, DeleteRecordsTopic,
};
use protocol::client::fetch::{FetchPartition, FetchRequest, FetchResponse, FetchTopic, PartitionData};
use protocol::client::produce::{PartitionProduceData, ProduceRequest, ProduceResponse, TopicProduceData};
use protocol::client::write_txn_markers::{
    WritableTxnMarker, WritableTxnMarkerTopic, WriteTxnMarkersRequest,
};
use protocol::records::{BatchBuilder, Batches};
use protocol::{ApiKey, BrokerEpoch, BrokerId, Offset, PartitionIndex, ProducerEpoch, ProducerId};
use sim::assemble::Shape;
use sim::disk::Crash;
use sim::rig::Rig;
use sim::rig::clients::{PLAIN, Raw, Sent, decode, encode};
use sim::rig::controller::PendingRequest;
use sim::rig::peers::Call;
use sim::rig::records::{broker, config, partition, partition_in, uuid};
use storage::Disk;

pub type Produced = Sent<ProduceResponse<'static>>;

/// Broker `id` of three unfenced brokers. Broker 1 leads all partitions in epoch 5, with all of `replicas` in
/// sync.
pub fn broker_of(id: i32, mut shape: Shape, replicas: &[i32], partitions: i32) -> Rig {
    shape
        .props
        .extend([("node.id", id.to_string()), ("controller.quorum.voters", format!("{id}@127.0.0.1:9093"))]);
    let mut rig = Rig::shards_of(shape);
    rig.disk().sync_below(&rig.path("__cluster_metadata-0")).expect("a sound disk");
    rig.join();
    let mut records =
        vec![broker(2, false), broker(3, false), Record::Topic { name: "t".into(), id: uuid(1) }];
    records.extend((0..partitions).map(|index| partition(1, index, replicas, replicas, 1)));
    rig.apply(&records);
    rig
}

/// A record that changes the ISR of partition 0 without a leader epoch bump.
pub fn isr(members: &[i32]) -> Record {
    let isr = Some(members.iter().copied().map(BrokerId).collect());
    Record::PartitionChange(Box::new(PartitionChange {
        isr,
        ..PartitionChange::of(uuid(1), PartitionIndex(0))
    }))
}

pub fn fenced(id: i32, is_fenced: bool) -> Record {
    let change =
        BrokerChange { fenced: Some(is_fenced), ..BrokerChange::of(BrokerId(id), BrokerEpoch(id.into())) };
    Record::BrokerChange(Box::new(change))
}

pub fn set(key: &str, value: &str) -> Record {
    config(Resource::topic("t"), key, value)
}

/// Sends a batch of these values, each of which is its own key.
pub fn send(rig: &mut Rig, index: i32, acks: i16, batch: BatchBuilder, values: &[&str]) -> Produced {
    send_to(rig, ("t", index), acks, batch, values)
}

pub fn send_to(
    rig: &mut Rig,
    (topic, index): (&'static str, i32),
    acks: i16,
    mut batch: BatchBuilder,
    values: &[&str],
) -> Produced {
    for value in values {
        batch.append(rig.now().wall, Some(value.as_bytes()), Some(value.as_bytes()), []);
    }
    let partition_data = vec![PartitionProduceData { index, records: Some(batch.finish().into()) }];
    let topic_data = vec![TopicProduceData { name: topic.into(), partition_data, ..Default::default() }];
    rig.send(
        11,
        &ProduceRequest { acks, timeout_ms: 300_000, topic_data, transactional_id: Some("x".into()) },
    )
}

/// A builder for the first batch of this idempotent producer.
pub fn of(producer: i64) -> BatchBuilder {
    BatchBuilder::new(Offset(0)).producer(ProducerId(producer), ProducerEpoch(0), 0)
}

pub fn abort(rig: &mut Rig, producer_id: i64) {
    let topics = vec![WritableTxnMarkerTopic { name: "t".into(), partition_indexes: vec![0] }];
    rig.send(
        1,
        &WriteTxnMarkersRequest {
            markers: vec![WritableTxnMarker { producer_id, topics, ..Default::default() }],
        },
    );
}

/// Produces one record with acks=all.
pub fn produce(rig: &mut Rig, index: i32) -> Produced {
    send(rig, index, -1, BatchBuilder::new(Offset(0)), &["v"])
}

/// Produces a batch per word to partition 0 with acks=1. A `+` joins records of one batch.
pub fn write(rig: &mut Rig, words: &str) {
    for word in words.split_whitespace() {
        let sent = send(rig, 0, 1, BatchBuilder::new(Offset(0)), &word.split('+').collect::<Vec<_>>());
        assert_eq!(code(rig, sent), Some(0));
    }
}

pub fn code(rig: &mut Rig, sent: Produced) -> Option<i16> {
    rig.take_response(sent).map(|response| response.responses[0].partition_responses[0].error_code)
}

/// A consumer's Fetch request for partition 0.
pub fn fetch(fetch_offset: i64) -> FetchRequest<'static> {
    let partitions =
        vec![FetchPartition { fetch_offset, partition_max_bytes: 1 << 20, ..Default::default() }];
    FetchRequest {
        topics: vec![FetchTopic { topic_id: uuid(1), partitions, ..Default::default() }],
        ..Default::default()
    }
}

pub fn row(rig: &mut Rig, request: &FetchRequest<'_>) -> PartitionData<'static> {
    rig.request(18, request).responses.remove(0).partitions.remove(0)
}

pub fn delete_records(rig: &mut Rig, offset: i64) -> Sent<DeleteRecordsResponse<'static>> {
    let partitions = vec![DeleteRecordsPartition { partition_index: 0, offset }];
    rig.send(
        2,
        &DeleteRecordsRequest {
            topics: vec![DeleteRecordsTopic { name: "t".into(), partitions }],
            timeout_ms: 1_000,
        },
    )
}

/// The error code and low watermark, or `None` while the request is pending.
pub fn deleted(rig: &mut Rig, sent: Sent<DeleteRecordsResponse<'static>>) -> Option<(i16, i64)> {
    let row = rig.take_response(sent)?.topics.remove(0).partitions.remove(0);
    Some((row.error_code, row.low_watermark))
}

/// The AlterPartition request since the last call: `id@broker epoch` of each ISR member, with `|` between
/// partitions.
pub fn proposed(rig: &mut Rig) -> Option<(PendingRequest, String)> {
    let mut requested = rig.take_controller_requests();
    requested.retain(|(_, request)| request.key == ApiKey::AlterPartition.code());
    assert!(requested.len() <= 1, "one is in flight at a time");
    let (pending, request) = requested.pop()?;
    let request: AlterPartitionRequest = decode(&request.body, request.version);
    let rows = request.topics[0].partitions.iter().map(|row| {
        assert_eq!(row.leader_recovery_state, 0);
        let members =
            row.new_isr_with_epochs.iter().map(|it| format!("{}@{}", it.broker_id, it.broker_epoch));
        members.collect::<Vec<_>>().join(" ")
    });
    Some((pending, rows.collect::<Vec<_>>().join(" | ")))
}

/// The concatenated segments of partition 0.
pub fn log(rig: &Rig) -> Vec<u8> {
    let names = rig.names("t-0").into_iter().filter(|name| name.ends_with(".log"));
    names.flat_map(|name| rig.read(&format!("t-0/{name}")).expect("it is there")).collect()
}

/// `offset@leader epoch` of each batch.
pub fn batches(bytes: &[u8]) -> String {
    let all = Batches::new(bytes).map_while(Result::ok);
    all.map(|batch| format!("{}@{}", batch.base_offset(), batch.leader_epoch())).collect::<Vec<_>>().join(" ")
}

/// Brokers 1 and 2, which exchange requests only during [`Pair::pass`].
pub struct Pair {
    pub one: Rig,
    pub two: Rig,
    /// Modifies each Fetch response.
    pub tamper: fn(&mut FetchResponse<'static>),
    /// Holds back the responses to these Fetch requests.
    pub delays: fn(&FetchRequest<'static>) -> bool,
    /// The number of partitions in each Fetch request.
    pub named: Vec<usize>,
    /// Indexed by the requesting broker.
    in_flight: [Vec<(Call, Sent<Raw>)>; 2],
}

impl Pair {
    pub fn new(settings: &[(&'static str, &str)]) -> Self {
        Self::of([Shape::with(settings), Shape::with(settings)], 1)
    }

    pub fn of([one, two]: [Shape; 2], partitions: i32) -> Self {
        let one = broker_of(1, one, &[1, 2], partitions);
        let two = broker_of(2, two, &[1, 2], partitions);
        Self { one, two, tamper: |_| {}, delays: |_| false, named: Vec::new(), in_flight: Default::default() }
    }

    pub fn apply(&mut self, records: &[Record]) {
        self.one.apply(records);
        self.two.apply(records);
    }

    /// Makes `leader` the leader and only ISR member of partition 0. Requests in flight are lost.
    pub fn elect(&mut self, leader: i32, epoch: i32) {
        self.disconnect();
        self.apply(&[partition_in(epoch, 1, 0, &[1, 2], &[leader], leader)]);
    }

    pub fn disconnect(&mut self) {
        for (rig, calls) in [&mut self.one, &mut self.two].into_iter().zip(&mut self.in_flight) {
            calls.drain(..).for_each(|(call, _)| rig.reply(&call, None));
        }
    }

    pub fn restart_two(&mut self, crash: Crash) {
        self.disconnect();
        self.two.restart_after(crash);
        self.two.join();
    }

    pub fn restart_two_cleanly(&mut self) {
        self.two.close();
        assert!(self.two.read(".kafka_cleanshutdown").is_some());
        self.restart_two(Crash::Process);
    }

    /// Advances time, and relays requests and responses without latency.
    pub fn pass(&mut self, ms: u64) {
        for step in 0..=ms / 10 {
            if step > 0 {
                self.one.pass(10);
                self.two.pass(10);
            }
            assert!((0..1_000).any(|_| !(self.carry(0) | self.carry(1))), "they never come to rest");
        }
    }

    /// Advances time, and checks that both logs are identical and have these batches.
    #[track_caller]
    pub fn agree_on(&mut self, expected: &str) {
        self.pass(2_000);
        assert_eq!([batches(&log(&self.one)), batches(&log(&self.two))], [expected; 2]);
        assert!(log(&self.one) == log(&self.two));
    }

    fn carry(&mut self, side: usize) -> bool {
        let (from, to) =
            if side == 0 { (&mut self.one, &mut self.two) } else { (&mut self.two, &mut self.one) };
        let calls = &mut self.in_flight[side];
        while let Some(call) = from.call() {
            if call.key == ApiKey::Fetch {
                let request: FetchRequest<'_> = decode(&call.body, call.version);
                self.named.push(request.topics.iter().map(|topic| topic.partitions.len()).sum());
            }
            let conn = to.connect(0, PLAIN);
            let sent = to.send_body(conn, call.key, call.version, &call.body);
            calls.push((call, sent));
        }
        let before = calls.len();
        calls.retain(|(call, sent)| {
            if call.key == ApiKey::Fetch && (self.delays)(&decode(&call.body, call.version)) {
                return true;
            }
            let Some(mut body) = to.body(*sent) else { return true };
            if call.key == ApiKey::Fetch {
                let mut response = decode(&body, call.version);
                (self.tamper)(&mut response);
                body = encode(call.version, &response);
            }
            to.hang_up(*sent);
            from.reply(call, Some(&body));
            false
        });
        calls.len() < before
    }
}
