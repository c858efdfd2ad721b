//! Transactions on a partition: batches, markers and read_committed fetches. The tests write markers as a
//! remote coordinator would. Verification is off unless a test enables it.

use protocol::client::delete_records::{DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic};
use protocol::client::describe_producers::{DescribeProducersRequest, TopicRequest};
use protocol::client::fetch::{FetchPartition, FetchRequest, FetchResponse, FetchTopic};
use protocol::client::list_offsets::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};
use protocol::client::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use protocol::client::write_txn_markers::{
    WritableTxnMarker, WritableTxnMarkerTopic, WriteTxnMarkersRequest,
};
use protocol::records::{BatchBuilder, Batches};
use protocol::{Offset, ProducerEpoch, ProducerId};
use sim::rig::Rig;
use sim::rig::clients::Sent;
use sim::rig::records::{partition_in, uuid};

const UNVERIFIED: (&str, &str) = ("transaction.partition.verification.enable", "false");

/// Topic `t` with one partition.
fn node(settings: &[(&'static str, &str)]) -> Rig {
    let mut rig = Rig::shards(settings);
    rig.topic("t", 1, 1);
    rig
}

/// A Produce request with one transactional record.
fn part(rig: &Rig, version: i16, producer: (i64, i16), sequence: i32) -> ProduceRequest<'static> {
    let mut batch = BatchBuilder::new(Offset(0))
        .producer(ProducerId(producer.0), ProducerEpoch(producer.1), sequence)
        .transactional(true);
    batch.append(rig.now().wall, None, Some(b"value"), []);
    let partition_data = vec![PartitionProduceData { index: 0, records: Some(batch.finish().into()) }];
    let topic = match version {
        13 => TopicProduceData { topic_id: uuid(1), partition_data, ..Default::default() },
        _ => TopicProduceData { name: "t".into(), partition_data, ..Default::default() },
    };
    let transactional_id = Some("tx".into());
    ProduceRequest { transactional_id, acks: -1, timeout_ms: 1000, topic_data: vec![topic] }
}

/// Returns the error code and base offset.
fn produce(rig: &mut Rig, version: i16, producer: (i64, i16), sequence: i32) -> (i16, i64) {
    let request = part(rig, version, producer, sequence);
    let response = rig.request(version, &request);
    let row = &response.responses[0].partition_responses[0];
    (row.error_code, row.base_offset)
}

fn marker(producer: (i64, i16), coordinator_epoch: i32, commit: bool) -> WriteTxnMarkersRequest<'static> {
    let topic = WritableTxnMarkerTopic { name: "t".into(), partition_indexes: vec![0] };
    let marker = WritableTxnMarker {
        producer_id: producer.0,
        producer_epoch: producer.1,
        transaction_result: commit,
        topics: vec![topic],
        coordinator_epoch,
        ..Default::default()
    };
    WriteTxnMarkersRequest { markers: vec![marker] }
}

/// Ends a transaction and returns the error code.
fn end(rig: &mut Rig, producer: (i64, i16), commit: bool) -> i16 {
    let response = rig.request(1, &marker(producer, 0, commit));
    assert_eq!(response.markers[0].producer_id, producer.0);
    response.markers[0].topics[0].partitions[0].error_code
}

fn fetch(version: i16, offset: i64, is_committed: bool) -> FetchRequest<'static> {
    let partition = FetchPartition {
        partition: 0,
        fetch_offset: offset,
        partition_max_bytes: 1 << 20,
        current_leader_epoch: -1,
        last_fetched_epoch: -1,
        log_start_offset: -1,
        ..Default::default()
    };
    let topic = match version {
        13.. => FetchTopic { topic_id: uuid(1), partitions: vec![partition], ..Default::default() },
        _ => FetchTopic { topic: "t".into(), partitions: vec![partition], ..Default::default() },
    };
    FetchRequest {
        replica_id: -1,
        max_wait_ms: 500,
        min_bytes: 1,
        max_bytes: 1 << 20,
        isolation_level: i8::from(is_committed),
        session_epoch: -1,
        topics: vec![topic],
        ..Default::default()
    }
}

/// `batch offsets | high watermark, last stable offset | producer@first offset of aborted transactions`
fn shown(response: &FetchResponse<'_>) -> String {
    let row = &response.responses[0].partitions[0];
    assert_eq!(row.error_code, 0);
    let records = row.records.as_deref().unwrap_or_default();
    let batches =
        Batches::new(records).map(|batch| batch.expect("a whole batch").base_offset().0.to_string());
    let aborted = row.aborted_transactions.as_ref().map(|list| {
        let row = |txn: &protocol::client::fetch::AbortedTransaction| {
            format!("{}@{}", txn.producer_id, txn.first_offset)
        };
        list.iter().map(row).collect::<Vec<_>>().join(" ")
    });
    let aborted = aborted.unwrap_or_else(|| "-".to_owned());
    let batches: Vec<String> = batches.collect();
    format!("{} | {} {} | {aborted}", batches.join(" "), row.high_watermark, row.last_stable_offset)
}

fn read(rig: &mut Rig, offset: i64, is_committed: bool) -> String {
    let response = rig.request(11, &fetch(11, offset, is_committed));
    shown(&response)
}

fn later(rig: &mut Rig, sent: Sent<FetchResponse<'static>>) -> Option<String> {
    rig.take_response(sent).map(|response| shown(&response))
}

#[test]
fn a_marker_wakes_read_committed_fetches() {
    let mut rig = node(&[UNVERIFIED]);
    assert_eq!(produce(&mut rig, 11, (7, 0), 0), (0, 0));
    assert_eq!(produce(&mut rig, 11, (8, 0), 0), (0, 1));
    assert_eq!(read(&mut rig, 0, false), "0 1 | 2 0 | -");
    let waiting = rig.send(11, &fetch(11, 0, true));
    rig.pass(100);
    assert_eq!(later(&mut rig, waiting), None, "there is nothing for it yet");
    assert_eq!(end(&mut rig, (8, 0), false), 0);
    assert_eq!(later(&mut rig, waiting), None, "the other one is still open");
    assert_eq!(end(&mut rig, (7, 0), true), 0);
    assert_eq!(later(&mut rig, waiting).as_deref(), Some("0 1 2 3 | 4 4 | 8@1"));
    assert_eq!(read(&mut rig, 2, true), "2 3 | 4 4 | 8@1", "its marker lies there");
    assert_eq!(read(&mut rig, 3, true), "3 | 4 4 | ");
    assert_eq!(read(&mut rig, 0, false), "0 1 2 3 | 4 4 | -");
}

#[test]
fn every_fetch_version_lists_aborted_transactions() {
    let mut rig = node(&[UNVERIFIED]);
    assert_eq!(produce(&mut rig, 11, (7, 0), 0), (0, 0));
    assert_eq!(end(&mut rig, (7, 0), false), 0);
    for version in 4..=18 {
        let response = rig.request(version, &fetch(version, 0, true));
        assert_eq!(shown(&response), "0 1 | 2 2 | 7@0", "version {version}");
    }
    rig.restart();
    let response = rig.request(11, &fetch(11, 0, true));
    assert_eq!(shown(&response), "0 1 | 2 2 | 7@0", "read from the disk");
}

#[test]
fn open_transactions_survive_a_kill() {
    let mut rig = node(&[UNVERIFIED]);
    assert_eq!(produce(&mut rig, 11, (7, 0), 0), (0, 0));
    assert_eq!(end(&mut rig, (7, 0), false), 0);
    assert_eq!(produce(&mut rig, 11, (7, 0), 1), (0, 2));
    rig.restart();
    assert_eq!(read(&mut rig, 0, true), "0 1 | 3 2 | 7@0");
    assert_eq!(produce(&mut rig, 11, (7, 0), 1), (0, 2), "a retry is answered with the original");
    assert_eq!(produce(&mut rig, 11, (7, 0), 2), (0, 3));
    assert_eq!(end(&mut rig, (7, 0), true), 0);
    assert_eq!(read(&mut rig, 2, true), "2 3 4 | 5 5 | ");
}

/// The last stable offset is the open transaction's first offset, but at least the log start offset.
#[test]
fn read_committed_fetches_wake_when_the_start_of_an_open_transaction_is_deleted() {
    let mut rig = node(&[UNVERIFIED]);
    assert_eq!(produce(&mut rig, 11, (7, 0), 0), (0, 0));
    (0..3).for_each(|_| rig.produce("t", 0, 1_700_000_000_000));
    let waiting = rig.send(11, &fetch(11, 0, true));
    let partitions = vec![DeleteRecordsPartition { partition_index: 0, offset: 2 }];
    let topics = vec![DeleteRecordsTopic { name: "t".into(), partitions }];
    let response = rig.request(2, &DeleteRecordsRequest { topics, timeout_ms: 1_000 });
    assert_eq!(response.topics[0].partitions[0].low_watermark, 2);
    let response = rig.take_response(waiting).expect("its records are gone");
    assert_eq!(response.responses[0].partitions[0].error_code, 1);
}

#[test]
fn read_committed_list_offsets_returns_the_last_stable_offset() {
    let mut rig = node(&[UNVERIFIED]);
    rig.produce("t", 0, 1_700_000_000_000);
    assert_eq!(produce(&mut rig, 11, (7, 0), 0), (0, 1));
    for version in 2..=11 {
        for (isolation_level, latest) in [(0, 2), (1, 1)] {
            let latest_of = ListOffsetsPartition { timestamp: -1, ..Default::default() };
            let request = ListOffsetsRequest {
                replica_id: -1,
                isolation_level,
                topics: vec![ListOffsetsTopic { name: "t".into(), partitions: vec![latest_of] }],
                ..Default::default()
            };
            let response = rig.request(version, &request);
            let row = &response.topics[0].partitions[0];
            assert_eq!((row.error_code, row.offset), (0, latest), "version {version}");
        }
    }
}

#[test]
fn markers_are_fenced_by_the_epochs_of_producer_and_coordinator() {
    let mut rig = node(&[UNVERIFIED]);
    let code = |rig: &mut Rig, version, request: &WriteTxnMarkersRequest<'static>| {
        rig.request(version, request).markers[0].topics[0].partitions[0].error_code
    };
    let of_version = |version, epoch| {
        let mut request = marker((7, epoch), 3, true);
        request.markers[0].transaction_version = version;
        request
    };
    assert_eq!(produce(&mut rig, 11, (7, 4), 0), (0, 0));
    assert_eq!(code(&mut rig, 1, &marker((7, 3), 3, true)), 47);
    assert_eq!(code(&mut rig, 2, &of_version(2, 4)), 47, "its batches have that epoch");
    assert_eq!(code(&mut rig, 2, &of_version(2, 5)), 0);
    assert_eq!(code(&mut rig, 2, &of_version(2, 5)), 0, "again");
    assert_eq!(code(&mut rig, 1, &marker((7, 5), 2, true)), 52, "by a coordinator that has been replaced");
    let mut elsewhere = marker((7, 5), 3, true);
    elsewhere.markers[0].topics[0].partition_indexes = vec![0, 1];
    let response = rig.request(2, &elsewhere);
    let rows =
        response.markers[0].topics[0].partitions.iter().map(|row| (row.partition_index, row.error_code));
    assert_eq!(rows.collect::<Vec<_>>(), [(1, 3), (0, 0)], "in the order of Kafka's map");
    assert!(rig.request(1, &WriteTxnMarkersRequest::default()).markers.is_empty());
}

#[test]
fn describe_producers_shows_open_transactions() {
    let mut rig = node(&[UNVERIFIED]);
    assert_eq!(produce(&mut rig, 11, (7, 2), 0), (0, 0));
    assert_eq!(end(&mut rig, (7, 2), true), 0);
    assert_eq!(produce(&mut rig, 11, (7, 2), 1), (0, 2));
    let topics = [("t", vec![0, 1]), ("u", vec![0]), ("a b", vec![0])];
    let topics = topics
        .into_iter()
        .map(|(name, partition_indexes)| TopicRequest { name: name.into(), partition_indexes });
    let response = rig.request(0, &DescribeProducersRequest { topics: topics.collect() });
    let rows = response.topics.iter().flat_map(|topic| &topic.partitions);
    let codes: Vec<i16> = rows.map(|row| row.error_code).collect();
    assert_eq!(codes, [0, 3, 3, 17]);
    let producers = &response.topics[0].partitions[0].active_producers;
    assert_eq!(producers.len(), 1);
    let known = &producers[0];
    assert_eq!((known.producer_id, known.producer_epoch, known.last_sequence), (7, 2, 1));
    assert_eq!((known.coordinator_epoch, known.current_txn_start_offset), (0, 2));
    let long = TopicRequest { name: "x".repeat(30_000).into(), partition_indexes: (0..200).collect() };
    let response = rig.request(0, &DescribeProducersRequest { topics: vec![long] });
    let rows = &response.topics[0].partitions;
    assert!(rows.iter().all(|row| row.error_code == 17));
    assert!(rows[0].error_message.is_some() && rows[199].error_message.is_none());
    let again = TopicRequest { name: "t".into(), partition_indexes: vec![0; 12] };
    let sent = rig.send(0, &DescribeProducersRequest { topics: vec![again] });
    assert!(rig.is_closed(sent), "one answer must not take the memory of all");
}

#[test]
fn the_producer_limit_evicts_producers_without_a_transaction() {
    let mut rig = node(&[UNVERIFIED, ("corelog.producers.max", "8")]);
    assert_eq!(produce(&mut rig, 11, (1, 0), 0), (0, 0));
    for id in 2..40 {
        assert_eq!(produce(&mut rig, 11, (id, 0), 0).0, 0);
        assert_eq!(end(&mut rig, (id, 0), true), 0);
        rig.pass(1);
    }
    assert!(rig.lines("corelog.producers.max exceeded") > 0);
    let topics = vec![TopicRequest { name: "t".into(), partition_indexes: vec![0] }];
    let response = rig.request(0, &DescribeProducersRequest { topics });
    let known: Vec<i64> =
        response.topics[0].partitions[0].active_producers.iter().map(|known| known.producer_id).collect();
    assert!(known.len() <= 8 && known.contains(&1) && known.contains(&39), "{known:?}");
}

#[test]
fn without_a_coordinator_a_transaction_does_not_begin() {
    let mut rig = node(&[]);
    for version in 3..=13 {
        let request = part(&rig, version, (7, 0), 0);
        let response = rig.request(version, &request);
        let row = &response.responses[0].partition_responses[0];
        assert_eq!((row.error_code, row.base_offset), (19, -1), "version {version}");
        let message = row.error_message.as_deref().unwrap_or_default();
        assert!(version < 8 || message.ends_with("Underlying error: COORDINATOR_NOT_AVAILABLE"), "{message}");
    }
    rig.produce("t", 0, 1_700_000_000_000);
    assert_eq!(read(&mut rig, 0, false), "0 | 1 1 | -", "nothing else is there");
}

#[test]
fn write_txn_markers_succeeds_only_for_a_committed_marker() {
    let mut rig = node(&[UNVERIFIED]);
    assert_eq!(produce(&mut rig, 11, (7, 0), 0), (0, 0));
    rig.hold().appends = true;
    let sent = rig.send(1, &marker((7, 0), 0, true));
    assert!(rig.take_response(sent).is_none());
    rig.release();
    assert!(
        rig.take_response(sent)
            .is_some_and(|response| response.markers[0].topics[0].partitions[0].error_code == 0)
    );
    assert_eq!(produce(&mut rig, 11, (7, 0), 1), (0, 2));
    rig.fill();
    assert_eq!(end(&mut rig, (7, 0), true), 56);
    rig.heal();
    rig.pass(1000);
    assert_eq!(read(&mut rig, 0, true), "0 1 | 3 2 | ", "the transaction is still open");
    assert_eq!(end(&mut rig, (7, 0), true), 0);
    assert_eq!(read(&mut rig, 2, true), "2 3 | 4 4 | ");
}

#[test]
fn a_marker_waits_for_replication_until_leadership_is_lost() {
    let mut rig = node(&[UNVERIFIED]);
    assert_eq!(produce(&mut rig, 11, (7, 0), 0), (0, 0));
    rig.apply(&[partition_in(6, 1, 0, &[1, 2], &[1, 2], 1)]);
    let sent = rig.send(1, &marker((7, 0), 0, true));
    assert!(rig.take_response(sent).is_none());
    rig.apply(&[partition_in(7, 1, 0, &[1, 2], &[1, 2], 2)]);
    assert!(
        rig.take_response(sent)
            .is_some_and(|response| response.markers[0].topics[0].partitions[0].error_code == 6)
    );
}
