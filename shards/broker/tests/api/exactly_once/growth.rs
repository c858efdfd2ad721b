//! Operations whose cost must not be quadratic: transactions with many partitions, and read_committed fetches
//! with many aborted transactions.

use protocol::client::add_partitions_to_txn::{
    AddPartitionsToTxnPartitionResult, AddPartitionsToTxnResponse, AddPartitionsToTxnResult,
    AddPartitionsToTxnTopicResult,
};
use protocol::compress::{Codec, Compression};
use sim::rig::clients::encode;
use sim::rig::records::broker;

use super::*;

const WIDE: u8 = 4;
const WIDTH: i32 = 60;

impl Script {
    fn wide() -> Self {
        let mut script = Self::new();
        script.rig.topic("wide", WIDE, WIDTH);
        script.begin().expect("it lives");
        script
    }

    fn wide_produce(&self) -> ProduceRequest<'static> {
        let mut request = self.batch(0, "a");
        let topic = &mut request.topic_data[0];
        let records = topic.partition_data[0].records.clone();
        topic.name = "wide".into();
        topic.partition_data =
            (0..WIDTH).map(|index| PartitionProduceData { index, records: records.clone() }).collect();
        request
    }

    fn state_records_count(&self) -> i32 {
        let log = |index| self.rig.read(&format!("__transaction_state-{index}/00000000000000000000.log"));
        let bytes: Vec<u8> = (0..2).filter_map(log).flatten().collect();
        Batches::new(&bytes).map(|batch| batch.expect("a whole batch").record_count()).sum()
    }
}

fn codes(response: &ProduceResponse<'_>) -> Vec<i16> {
    response.responses[0].partition_responses.iter().map(|row| row.error_code).collect()
}

#[test]
fn one_produce_adds_the_partitions_of_all_shards_with_one_record() {
    let mut script = Script::wide();
    let before = script.state_records_count();
    let request = script.wide_produce();
    assert_eq!(codes(&script.request(12, &request).expect("it lives")), [0; WIDTH as usize]);
    assert_eq!(script.state_records_count() - before, 1);
}

#[test]
fn a_produce_that_waits_for_the_previous_transaction_adds_its_partitions_with_one_record() {
    let mut script = Script::wide();
    script.write(1, "a").expect("it lives");
    script.lead(TOPIC, 1, -1, 6);
    script.end(true).expect("it is decided");
    let before = script.state_records_count();
    let request = script.wide_produce();
    script.rig.pass(70);
    let sent = script.rig.send(12, &request);
    assert!(script.rig.take_response(sent).is_none(), "a marker is missing");
    script.lead(TOPIC, 1, 1, 7);
    (0..20).for_each(|_| script.rig.pass(5));
    assert_eq!(codes(&script.rig.take_response(sent).expect("a response")), [0; WIDTH as usize]);
    assert_eq!(script.state_records_count() - before, 2, "CompleteCommit and Ongoing");
}

#[test]
fn a_produce_adds_no_partition_that_is_led_elsewhere() {
    let mut script = Script::wide();
    script.rig.apply(&[partition_in(6, WIDE, 0, &[2], &[2], 2)]);
    let request = script.wide_produce();
    assert_eq!(codes(&script.request(12, &request).expect("it lives"))[..2], [6, 0]);
    let described =
        script.rig.request(0, &DescribeTransactionsRequest { transactional_ids: vec!["tx".into()] });
    assert_eq!(described.transaction_states[0].topics[0].partitions, Vec::from_iter(1..WIDTH));
}

/// Like [`Script::wide`], with the transaction coordinator on another broker.
fn with_remote_coordinator() -> Script {
    let mut script = Script::wide();
    script.rig.apply(&[broker(1, false), broker(2, false)]);
    script.rig.apply(&[0, 1].map(|index| partition_in(6, TRANSACTIONS, index, &[2], &[2], 2)));
    script.rig.join();
    script
}

/// Responds for the remote coordinator, which rejects partition 1. Returns the partitions that each request
/// named.
fn respond_as_coordinator(rig: &mut Rig) -> Vec<Vec<i32>> {
    let mut named = Vec::new();
    while let Some(call) = rig.call() {
        if call.key == ApiKey::ApiVersions {
            let versions = rig.request(
                call.version,
                &ApiVersionsRequest {
                    client_software_name: "test".into(),
                    client_software_version: "1".into(),
                    ..Default::default()
                },
            );
            rig.reply(&call, Some(&encode(call.version, &versions)));
            continue;
        }
        let add: AddPartitionsToTxnRequest<'_> = decode(&call.body, call.version);
        let partitions = add.transactions[0].topics[0].partitions.clone();
        // Each batch gets the error code that the coordinator returned for its partition.
        let result = |&partition_index: &i32| AddPartitionsToTxnPartitionResult {
            partition_index,
            partition_error_code: if partition_index == 1 { 120 } else { 0 },
        };
        let results_by_partition = partitions.iter().map(result).collect();
        let topic_results = vec![AddPartitionsToTxnTopicResult { name: "wide".into(), results_by_partition }];
        let results_by_transaction =
            vec![AddPartitionsToTxnResult { transactional_id: "tx".into(), topic_results }];
        let response = AddPartitionsToTxnResponse { results_by_transaction, ..Default::default() };
        rig.reply(&call, Some(&encode(call.version, &response)));
        named.push(partitions);
    }
    named
}

#[test]
fn add_partitions_to_txn_to_a_remote_coordinator_lists_all_partitions_of_the_produce() {
    let mut script = with_remote_coordinator();
    let request = script.wide_produce();
    let sent = script.rig.send(12, &request);
    let named = respond_as_coordinator(&mut script.rig);
    assert!(named.iter().all(|partitions| *partitions == Vec::from_iter(0..WIDTH)), "{named:?}");
    assert!((1..10).contains(&named.len()), "{}", named.len());
    assert_eq!(codes(&script.rig.take_response(sent).expect("a response"))[..3], [0, 120, 0]);
}

#[test]
fn separately_validated_batches_list_all_partitions_in_add_partitions_to_txn_once_per_shard() {
    let mut script = with_remote_coordinator();
    // Each batch is tiny, but so large after decompression that a job of its own validates it.
    let (id, epoch) = script.producer;
    let mut batch = BatchBuilder::new(Offset(0))
        .compression(Compression::new(Codec::Zstd))
        .producer(ProducerId(id), ProducerEpoch(epoch), 0)
        .transactional(true);
    batch.append(script.rig.now().wall, None, Some(&vec![0; 600 << 10]), []);
    let batch = batch.finish();
    let mut request = script.wide_produce();
    for partition in &mut request.topic_data[0].partition_data {
        partition.records = Some(batch.clone().into());
    }
    script.rig.hold().jobs = true;
    let sent = script.rig.send(12, &request);
    let mut named = Vec::new();
    while script.rig.running().held_jobs() > 0 {
        script.rig.run_job(0);
        named.extend(respond_as_coordinator(&mut script.rig));
    }
    assert_eq!(named.len(), WIDTH as usize);
    assert_eq!(named[0], Vec::from_iter(0..WIDTH));
    assert_eq!(named.iter().filter(|partitions| partitions.len() > 1).count(), 2, "one for each shard");
    assert_eq!(codes(&script.rig.take_response(sent).expect("a response"))[..3], [0, 120, 0]);
}

/// For each partition of `t`: the first offsets in the response's aborted transactions, and the base offsets
/// of its data batches.
fn fetch_aborted(rig: &mut Rig, offset: i64, partition_max_bytes: i32, max_bytes: i32) -> Vec<[Vec<i64>; 2]> {
    let partition = |partition| FetchPartition {
        partition,
        fetch_offset: offset,
        partition_max_bytes,
        ..Default::default()
    };
    let topics = vec![FetchTopic {
        topic: "t".into(),
        partitions: (0..2).map(partition).collect(),
        ..Default::default()
    }];
    let response =
        rig.request(11, &FetchRequest { max_bytes, isolation_level: 1, topics, ..Default::default() });
    let rows = response.responses[0].partitions.iter().map(|row| {
        let listed = row.aborted_transactions.iter().flatten().map(|txn| txn.first_offset);
        let batches = Batches::new(row.records.as_deref().unwrap_or_default()).map_while(Result::ok);
        let held = batches.filter(|batch| !batch.is_control()).map(|batch| batch.base_offset().0);
        [listed.collect(), held.collect()]
    });
    rows.collect()
}

#[test]
fn a_read_committed_fetch_lists_only_the_aborted_transactions_that_it_returns() {
    let mut script = Script::new();
    script.begin().expect("it lives");
    for _ in 0..80 {
        (0..2).for_each(|index| script.write(index, &"v".repeat(900)).expect("it lives"));
        script.end(false).expect("it lives");
    }
    for is_restarted in [false, true] {
        if is_restarted {
            script.rig.restart();
        }
        for (offset, partition_max_bytes, max_bytes) in
            [(0, 1, 1 << 20), (20, 4_000, 1 << 20), (40, 20_000, 1 << 20), (60, 1 << 20, 5_000)]
        {
            let rows = fetch_aborted(&mut script.rig, offset, partition_max_bytes, max_bytes);
            assert!(!rows[0][1].is_empty());
            for [listed, held] in rows {
                assert!(listed.starts_with(&held) && listed.len() <= held.len() + 1, "{listed:?} {held:?}");
            }
        }
    }
}
