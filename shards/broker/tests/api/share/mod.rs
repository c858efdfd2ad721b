//! ShareFetch and ShareAcknowledge: a scripted share consumer, and the tests that use it.
//!
//! A partition of a response is shown as its acquired ranges, `first-last` and `xN` for a delivery count
//! above one; `!N` is a fetch error and `ack!N` an acknowledgement error.

mod corruption;
mod dead_letters;
mod delivery;
mod disconnects;
mod idle;
mod remote;
mod sessions;
mod state;
mod wide;
mod window;

use broker::messages::ids::ListenerId;
use metadata::records::{Resource, ResourceKind};
use protocol::Offset;
use protocol::client::delete_records::{DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic};
use protocol::client::initialize_share_group_state::{self as initialize, InitializeShareGroupStateRequest};
use protocol::client::produce::ProduceRequest;
use protocol::client::read_share_group_state::{self as read, ReadShareGroupStateRequest};
use protocol::client::share_acknowledge::{self, ShareAcknowledgeRequest};
use protocol::client::share_fetch::{self, ShareFetchRequest, ShareFetchResponse};
use protocol::records::{BatchBuilder, Batches};
use sim::rig::Rig;
use sim::rig::clients::{ConnRef, Sent};
use sim::rig::records::{config, feature, uuid};
use sim::rig::transactions::{UNVERIFIED, begin_transaction, end_transaction, produce_with};

const TOPIC: u8 = 1;
const STATE: u8 = 2;
const PARTITIONS_COUNT: i32 = 4;

const GAP: i8 = 0;
const ACCEPT: i8 = 1;
const RELEASE: i8 = 2;
const REJECT: i8 = 3;
const RENEW: i8 = 4;

type Fetched = Sent<ShareFetchResponse<'static>>;

/// Two shards with topic `t`, on whose partitions group `g` starts at offset 0.
fn started(settings: &[(&'static str, &str)]) -> Rig {
    let mut rig = Rig::shards(settings);
    rig.restart_with(2);
    rig.apply(&[feature("share.version", 2)]);
    rig.topic("t", TOPIC, PARTITIONS_COUNT);
    rig.topic("__share_group_state", STATE, 1);
    initialize(&mut rig, "g", 1, 0);
    rig
}

fn initialize(rig: &mut Rig, group: &str, state_epoch: i32, start_offset: i64) {
    initialize_partitions(rig, group, (state_epoch, start_offset), PARTITIONS_COUNT);
}

fn initialize_partitions(rig: &mut Rig, group: &str, (state_epoch, start_offset): (i32, i64), count: i32) {
    let partition = |partition| initialize::PartitionData { partition, state_epoch, start_offset };
    let partitions = (0..count).map(partition).collect();
    let topics = vec![initialize::InitializeStateData { topic_id: uuid(TOPIC), partitions }];
    let response =
        rig.request_and_wait(0, &InitializeShareGroupStateRequest { group_id: group.into(), topics });
    assert!(response.results[0].partitions.iter().all(|row| row.error_code == 0));
}

fn configure(rig: &mut Rig, key: &str, value: &str) {
    rig.apply(&[config(Resource { kind: ResourceKind::GROUP, name: "g".to_owned() }, key, value)]);
}

/// The stored state of `g` on partition 0: the start offset, and each range with its state and delivery
/// count.
fn stored(rig: &mut Rig) -> String {
    let leader_epoch =
        rig.applied().and_then(|it| it.partition(uuid(TOPIC), 0.into())).unwrap().leader_epoch.0;
    let partitions = vec![read::PartitionData { partition: 0, leader_epoch }];
    let topics = vec![read::ReadStateData { topic_id: uuid(TOPIC), partitions }];
    let response = rig.request_and_wait(0, &ReadShareGroupStateRequest { group_id: "g".into(), topics });
    let row = &response.results[0].partitions[0];
    row.state_batches.iter().fold(row.start_offset.to_string(), |text, it| {
        format!("{text} {}-{}:{}x{}", it.first_offset, it.last_offset, it.delivery_state, it.delivery_count)
    })
}

/// Appends a batch of `count` records to a partition of `t`.
fn produce(rig: &mut Rig, partition: i32, count: usize) {
    produce_with(rig, partition, BatchBuilder::new(Offset(0)), count, 5);
}

fn delete_records(rig: &mut Rig, offset: i64) {
    let partitions = vec![DeleteRecordsPartition { partition_index: 0, offset }];
    let topics = vec![DeleteRecordsTopic { name: "t".into(), partitions }];
    rig.request_and_wait(2, &DeleteRecordsRequest { topics, timeout_ms: 1_000 });
}

/// A member of `g` with a connection of its own.
struct Member {
    conn: ConnRef,
    /// The template of the member's next ShareFetch, without acknowledgements.
    request: ShareFetchRequest<'static>,
}

impl Member {
    /// A member that fetches partition 0 without waiting.
    fn new(rig: &mut Rig, id: &str) -> Self {
        let request = ShareFetchRequest {
            group_id: Some("g".into()),
            member_id: Some(id.to_owned().into()),
            max_records: 500,
            batch_size: 500,
            ..Default::default()
        };
        let core = id.bytes().last().map_or(0, |byte| u16::from(byte % 2));
        Self { conn: rig.connect(core, ListenerId(0)), request }.of(&[0])
    }

    fn of(mut self, partitions: &[i32]) -> Self {
        let partition =
            |index: &i32| share_fetch::FetchPartition { partition_index: *index, ..Default::default() };
        let partitions = partitions.iter().map(partition).collect();
        self.request.topics = vec![share_fetch::FetchTopic { topic_id: uuid(TOPIC), partitions }];
        self
    }

    fn with(mut self, change: impl FnOnce(&mut ShareFetchRequest<'static>)) -> Self {
        change(&mut self.request);
        self
    }

    fn next_epoch(&mut self) -> i32 {
        self.request.share_session_epoch += 1;
        self.request.share_session_epoch - 1
    }

    /// Sends a ShareFetch that acknowledges ranges of its first partition.
    fn send(&mut self, rig: &mut Rig, acknowledgements: &[(i64, i64, &[i8])]) -> Fetched {
        let mut request =
            ShareFetchRequest { share_session_epoch: self.next_epoch(), ..self.request.clone() };
        for &(first_offset, last_offset, types) in acknowledgements {
            let batch = share_fetch::AcknowledgementBatch {
                first_offset,
                last_offset,
                acknowledge_types: types.to_vec(),
            };
            request.topics[0].partitions[0].acknowledgement_batches.push(batch);
        }
        rig.send_over(self.conn, 2, &request)
    }

    fn fetch(&mut self, rig: &mut Rig) -> String {
        let sent = self.send(rig, &[]);
        wait(rig, sent)
    }

    /// Acknowledges ranges of partition 0 with ShareAcknowledge. Returns the partition's error code, or else
    /// the top-level code.
    fn acknowledge(&mut self, rig: &mut Rig, acknowledgements: &[(i64, i64, &[i8])]) -> i16 {
        let batch = |&(first_offset, last_offset, types): &(i64, i64, &[i8])| {
            share_acknowledge::AcknowledgementBatch {
                first_offset,
                last_offset,
                acknowledge_types: types.to_vec(),
            }
        };
        let acknowledgement_batches = acknowledgements.iter().map(batch).collect();
        let partitions =
            vec![share_acknowledge::AcknowledgePartition { partition_index: 0, acknowledgement_batches }];
        let request = ShareAcknowledgeRequest {
            share_session_epoch: self.next_epoch(),
            group_id: self.request.group_id.clone(),
            member_id: self.request.member_id.clone(),
            is_renew_ack: acknowledgements.iter().any(|it| it.2.contains(&RENEW)),
            topics: vec![share_acknowledge::AcknowledgeTopic { topic_id: uuid(TOPIC), partitions }],
        };
        let sent = rig.send_over(self.conn, 2, &request);
        let response = response(rig, sent);
        response.responses.first().map_or(response.error_code, |topic| topic.partitions[0].error_code)
    }

    fn close(&mut self, rig: &mut Rig) {
        self.request.share_session_epoch = -1;
        assert_eq!(self.acknowledge(rig, &[]), 0);
    }
}

fn response<R: protocol::Message<'static>>(rig: &mut Rig, sent: Sent<R>) -> R {
    for step in 0..300 {
        if let Some(response) = rig.take_response(sent) {
            return response;
        }
        rig.pass(step);
    }
    panic!("no response")
}

fn wait(rig: &mut Rig, sent: Fetched) -> String {
    show(&response(rig, sent))
}

/// `None` while the fetch is pending.
fn poll(rig: &mut Rig, sent: Fetched) -> Option<String> {
    rig.take_response(sent).as_ref().map(show)
}

/// Formats a response. Also checks that its batches are complete, and that the first and last batch contain
/// the first and last acquired offset.
fn show(response: &ShareFetchResponse<'_>) -> String {
    if response.error_code != 0 {
        return format!("error {}", response.error_code);
    }
    let mut words = Vec::new();
    for row in response.responses.iter().flat_map(|topic| &topic.partitions) {
        let batches: Vec<_> = Batches::new(&row.records).map(|batch| batch.expect("a whole batch")).collect();
        let ends =
            [(batches.first(), row.acquired_records.first()), (batches.last(), row.acquired_records.last())];
        for (index, (batch, range)) in ends.into_iter().enumerate() {
            let offset = range.map(|it| if index == 0 { it.first_offset } else { it.last_offset });
            let holds = batch
                .zip(offset)
                .map(|(it, offset)| (it.base_offset().0..=it.last_offset().0).contains(&offset));
            assert_eq!((holds, holds), (batch.map(|_| true), offset.map(|_| true)), "{row:?}");
        }
        let prefix =
            if row.partition_index == 0 { String::new() } else { format!("p{}:", row.partition_index) };
        words.extend(
            (row.acknowledge_error_code != 0).then(|| format!("{prefix}ack!{}", row.acknowledge_error_code)),
        );
        words.extend((row.error_code != 0).then(|| format!("{prefix}!{}", row.error_code)));
        for range in &row.acquired_records {
            let count =
                if range.delivery_count == 1 { String::new() } else { format!("x{}", range.delivery_count) };
            words.push(format!("{prefix}{}-{}{count}", range.first_offset, range.last_offset));
        }
    }
    words.join(" ")
}
