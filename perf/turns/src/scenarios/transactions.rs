//! Transactions over all partitions, and a coordinator with many transactional ids.

use std::borrow::Cow;

use protocol::client::add_offsets_to_txn::AddOffsetsToTxnRequest;
use protocol::client::add_partitions_to_txn::{AddPartitionsToTxnRequest, AddPartitionsToTxnTopic};
use protocol::client::describe_transactions::DescribeTransactionsRequest;
use protocol::client::end_txn::EndTxnRequest;
use protocol::client::init_producer_id::{InitProducerIdRequest, InitProducerIdResponse};
use protocol::client::list_transactions::ListTransactionsRequest;
use protocol::client::produce::ProduceRequest;
use protocol::client::txn_offset_commit::{
    TxnOffsetCommitRequest, TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use protocol::client::write_txn_markers::{
    WritableTxnMarker, WritableTxnMarkerTopic, WriteTxnMarkersRequest,
};
use protocol::records::BatchBuilder;
use protocol::{BrokerId, Offset, ProducerEpoch, ProducerId};

use super::{logs, offsets};
use crate::cluster::{self, PARTITIONS_COUNT, TRANSACTION_STATE, Topic, each_partition};
use crate::host::{FIRST_CONNECTION, Host};

const GROUP: &str = "exactly-once";
const TIMEOUT_MS: i32 = 60_000;
/// `transaction.abort.timed.out.transaction.cleanup.interval.ms`
const TIMEOUT_CHECK_MS: u64 = 10_000;
/// The last version of AddPartitionsToTxn that clients send.
const CLIENT_VERSION: i16 = 3;

pub fn run(host: &mut Host) {
    let size = host.size;
    let count = size.transactional_ids_count();
    let producers = Vec::from_iter((1..count).map(|number| init(host, number)));
    let producer = host.measure("producer_is_initialized", |host| init(host, 0));
    assert_eq!(host.measure("all_transactions_are_listed", |host| listed_count(host, None)), count);

    let request =
        DescribeTransactionsRequest { transactional_ids: (0..count).map(transactional_id).collect() };
    assert_eq!(
        host.measure_request("all_transactions_are_described", &request).transaction_states.len(),
        count
    );

    // Markers then wait for no follower.
    host.apply(cluster::change(host, size.local_topics(), |partition| partition.isr = vec![BrokerId(1)]));
    wide_transaction(host, producer);
    concurrent_transaction(host);
    markers(host);
    timeouts(host, &producers[..size.of(1_000)]);
    host.apply(cluster::change(host, size.local_topics(), |partition| partition.isr.push(BrokerId(2))));
    logs::replicate(host, size.local_topics());

    host.measure_change("transaction_coordinators_move_away", cluster::move_to(host, TRANSACTION_STATE, 2));
    assert_eq!(listed_count(host, None), 0);
    host.measure_change("transaction_coordinators_load", cluster::move_to(host, TRANSACTION_STATE, 1));
    assert_eq!(listed_count(host, None), count);
}

fn transactional_id(number: usize) -> Cow<'static, str> {
    format!("application-producer-{number}").into()
}

fn init(host: &mut Host, number: usize) -> InitProducerIdResponse {
    let transactional_id = Some(transactional_id(number));
    host.request(&InitProducerIdRequest {
        transactional_id,
        transaction_timeout_ms: TIMEOUT_MS,
        ..Default::default()
    })
}

/// The transactional ids in this state, or all.
pub fn listed_count(host: &mut Host, state: Option<&'static str>) -> usize {
    let state_filters = state.into_iter().map(Cow::from).collect();
    host.request(&ListTransactionsRequest { state_filters, ..Default::default() }).transaction_states.len()
}

fn add_partitions(
    host: &mut Host,
    number: usize,
    producer: &InitProducerIdResponse,
    topics: impl IntoIterator<Item = Topic>,
) {
    let topics = topics.into_iter().map(|topic| AddPartitionsToTxnTopic {
        name: topic.name(),
        partitions: each_partition(|index| index),
    });
    let request = AddPartitionsToTxnRequest {
        v3_and_below_transactional_id: transactional_id(number),
        v3_and_below_producer_id: producer.producer_id,
        v3_and_below_producer_epoch: producer.producer_epoch,
        v3_and_below_topics: topics.collect(),
        ..Default::default()
    };
    let sent = host.send_version(FIRST_CONNECTION, CLIENT_VERSION, &request);
    host.receive(sent);
}

fn wide_transaction(host: &mut Host, producer: InitProducerIdResponse) {
    let size = host.size;
    let InitProducerIdResponse { producer_id, producer_epoch, .. } = producer;
    host.measure("all_partitions_join_a_transaction", |host| {
        add_partitions(host, 0, &producer, size.local_topics())
    });

    let builder =
        BatchBuilder::new(Offset::ZERO).producer(ProducerId(producer_id), ProducerEpoch(producer_epoch), 0);
    let batch = logs::batch(host, builder.transactional(true));
    let request = ProduceRequest {
        transactional_id: Some(transactional_id(0)),
        ..logs::produce(size.local_topics(), PARTITIONS_COUNT, &batch, -1)
    };
    host.measure_request("transactional_produce_to_all_partitions", &request);

    let request = AddOffsetsToTxnRequest {
        transactional_id: transactional_id(0),
        producer_id,
        producer_epoch,
        group_id: GROUP.into(),
    };
    host.measure_request("group_joins_a_wide_transaction", &request);

    let topics = size.local_topics().map(|topic| TxnOffsetCommitRequestTopic {
        name: topic.name(),
        topic_id: topic.id(),
        partitions: each_partition(|partition_index| TxnOffsetCommitRequestPartition {
            partition_index,
            committed_offset: 1,
            ..Default::default()
        }),
    });
    let request = TxnOffsetCommitRequest {
        transactional_id: transactional_id(0),
        group_id: GROUP.into(),
        producer_id,
        producer_epoch,
        topics: topics.collect(),
        ..Default::default()
    };
    host.measure_request("transactional_commit_of_all_partitions", &request);

    let request =
        EndTxnRequest { transactional_id: transactional_id(0), producer_id, producer_epoch, committed: true };
    host.measure_request("wide_transaction_commits", &request);
    assert_eq!(listed_count(host, Some("CompleteCommit")), 1);
    assert_eq!(offsets::committed_count(host, &[GROUP.into()], None), size.local_partitions_count());
}

/// A producer's next transaction begins while the markers of its last one wait for the follower.
fn concurrent_transaction(host: &mut Host) {
    let size = host.size;
    let slow = [Topic(3)];
    let producer = init(host, 0);
    let InitProducerIdResponse { producer_id, producer_epoch, .. } = producer;
    add_partitions(host, 0, &producer, slow);
    host.apply(cluster::change(host, slow, |partition| partition.isr.push(BrokerId(2))));
    let end =
        EndTxnRequest { transactional_id: transactional_id(0), producer_id, producer_epoch, committed: true };
    let ended = host.request(&end);
    let builder = BatchBuilder::new(Offset::ZERO).producer(
        ProducerId(ended.producer_id),
        ProducerEpoch(ended.producer_epoch),
        0,
    );
    let batch = logs::batch(host, builder.transactional(true));
    let request = ProduceRequest {
        transactional_id: Some(transactional_id(0)),
        ..logs::produce(size.subscribed_topics(), PARTITIONS_COUNT, &batch, -1)
    };
    host.measure("wide_produce_waits_for_the_last_transaction", |host| {
        let sent = host.send(FIRST_CONNECTION, &request);
        assert!(host.is_pending(&sent));
        host.apply(cluster::change(host, slow, |partition| partition.isr = vec![BrokerId(1)]));
        host.receive(sent);
    });
    host.request(&EndTxnRequest { producer_epoch: ended.producer_epoch, ..end });
}

/// Another broker's coordinator ends a transaction.
fn markers(host: &mut Host) {
    let size = host.size;
    let topics = size.local_topics().map(|topic| WritableTxnMarkerTopic {
        name: topic.name(),
        partition_indexes: each_partition(|index| index),
    });
    let marker = WritableTxnMarker {
        producer_id: 900_000,
        transaction_result: true,
        topics: topics.collect(),
        ..Default::default()
    };
    let response =
        host.measure_request("markers_for_all_partitions", &WriteTxnMarkersRequest { markers: vec![marker] });
    assert_eq!(response.markers[0].topics.len(), size.local_topics().count());
}

/// An application with many producers has died.
fn timeouts(host: &mut Host, producers: &[InitProducerIdResponse]) {
    for (number, producer) in (1..).zip(producers) {
        add_partitions(host, number, producer, [Topic(number % 10)]);
    }
    host.measure("many_transactions_time_out", |host| {
        host.skip(TIMEOUT_MS as u64 + TIMEOUT_CHECK_MS);
        host.pass(1_000);
    });
    assert_eq!(listed_count(host, Some("CompleteAbort")), producers.len());
}
