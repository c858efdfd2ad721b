//! Transactions while leaders and ISRs change.

use super::*;

#[test]
fn a_marker_waits_for_a_leader_across_coordinator_changes() {
    let mut script = Script::new();
    script.begin().expect("it lives");
    script.write(0, "a").expect("it lives");
    script.write(1, "a").expect("it lives");
    script.lead(TOPIC, 1, -1, 6);
    script.end(true).expect("it is decided");
    script.rig.pass(1_000);
    assert_eq!((script.values(0).as_str(), script.state().as_str()), ("a", "PrepareCommit"));
    for index in [0, 1] {
        script.lead(TRANSACTIONS, index, 2, 6);
    }
    script.rig.pass(1_000);
    for index in [0, 1] {
        script.lead(TRANSACTIONS, index, 1, 7);
    }
    script.rig.pass(1_000);
    assert_eq!(script.state(), "PrepareCommit");
    script.lead(TOPIC, 1, 1, 7);
    script.rig.pass(200);
    assert_eq!((script.values(1).as_str(), script.state().as_str()), ("a", "CompleteCommit"));
}

#[test]
fn a_marker_carries_the_coordinator_epoch_at_send_time() {
    let mut script = Script::new();
    script.begin().expect("it lives");
    script.write(0, "a").expect("it lives");
    script.rig.hold().appends = true;
    let request = script.ending(true);
    script.rig.send(5, &request);
    for index in [0, 1] {
        script.lead(TRANSACTIONS, index, 1, 6);
    }
    script.rig.release();
    script.rig.pass(200);
    assert_eq!(script.state(), "CompleteCommit");
    let log = script.rig.read("t-0/00000000000000000000.log").expect("it is there");
    let batch = Batches::new(&log).last().expect("a marker").expect("a whole batch");
    let record = batch.records().expect("it is not compressed").next().expect("one").expect("a record");
    assert_eq!(EndTxnMarker::parse(record.key, record.value).expect("a marker").coordinator_epoch, 6);
}

#[test]
fn a_reelected_coordinator_is_not_fenced_by_markers_of_an_epoch_that_it_missed() {
    let mut script = Script::new();
    script.begin().expect("it lives");
    script.write(1, "a").expect("it lives");
    script.lead(TOPIC, 1, -1, 6);
    script.end(true).expect("it is decided");
    script.lead(TOPIC, 1, 1, 7);
    let marker = WritableTxnMarker {
        producer_id: script.producer.0,
        producer_epoch: script.producer.1,
        transaction_result: true,
        topics: vec![WritableTxnMarkerTopic { name: "t".into(), partition_indexes: vec![1] }],
        coordinator_epoch: 6,
        transaction_version: 2,
    };
    script.rig.request(2, &WriteTxnMarkersRequest { markers: vec![marker] });
    script.rig.pass(1_000);
    assert_eq!(script.state(), "PrepareCommit");
    for index in [0, 1] {
        script.lead(TRANSACTIONS, index, 1, 7);
    }
    script.rig.pass(1_000);
    assert_eq!(script.state(), "CompleteCommit");
}

#[test]
fn any_broker_rejects_an_invalid_coordinator_request() {
    let mut rig = Script::new().rig;
    rig.apply(&[0, 1].map(|index| partition_in(6, TRANSACTIONS, index, &[1, 2], &[1, 2], 2)));
    let begun = [60_000, 0, i32::MAX].map(|transaction_timeout_ms| {
        let transactional_id = Some("tx".into());
        let request =
            InitProducerIdRequest { transactional_id, transaction_timeout_ms, ..Default::default() };
        rig.request(5, &request).error_code
    });
    assert_eq!(begun, [16, 50, 50]);
    for (id, code) in [("tx", 16), ("", 42)] {
        let add = AddPartitionsToTxnRequest {
            v3_and_below_transactional_id: id.into(),
            v3_and_below_topics: vec![AddPartitionsToTxnTopic { name: "t".into(), partitions: vec![0] }],
            ..Default::default()
        };
        let describe = DescribeTransactionsRequest { transactional_ids: vec![id.into()] };
        let codes = [
            rig.request(3, &add).results_by_topic_v3_and_below[0].results_by_partition[0]
                .partition_error_code,
            rig.request(5, &EndTxnRequest { transactional_id: id.into(), ..Default::default() }).error_code,
            rig.request(0, &describe).transaction_states[0].error_code,
        ];
        assert_eq!(codes, [code; 3], "{id:?}");
    }
}

#[test]
fn add_partitions_to_txn_fails_immediately_under_min_isr() {
    let mut script = Script::new();
    script.begin().expect("it lives");
    let in_sync =
        |epoch, isr: &[i32]| [0, 1].map(|index| partition_in(epoch, TRANSACTIONS, index, &[1, 2], isr, 1));
    script.rig.apply(&[config(Resource::topic("__transaction_state"), "min.insync.replicas", "2")]);
    script.rig.apply(&in_sync(6, &[1, 2]));
    let transaction = AddPartitionsToTxnTransaction {
        transactional_id: "tx".into(),
        producer_id: script.producer.0,
        producer_epoch: script.producer.1,
        verify_only: false,
        topics: vec![AddPartitionsToTxnTopic { name: "t".into(), partitions: vec![0] }],
    };
    let request = AddPartitionsToTxnRequest { transactions: vec![transaction], ..Default::default() };
    let first = script.rig.send(5, &request);
    assert!(script.rig.take_response(first).is_none(), "the follower is silent");
    script.rig.apply(&in_sync(7, &[1]));
    let response = script.rig.request(5, &request);
    assert_eq!(
        response.results_by_transaction[0].topic_results[0].results_by_partition[0].partition_error_code,
        15
    );
}

#[test]
fn transactions_are_described_and_listed_as_committed_while_a_write_waits_for_a_replica() {
    let mut script = Script::new();
    script.begin().expect("it lives");
    script.write(0, "a").expect("it lives");
    script.rig.apply(&[0, 1].map(|index| partition_in(6, TRANSACTIONS, index, &[1, 2], &[1, 2], 1)));
    let request = script.ending(true);
    let end = script.rig.send(5, &request);
    assert!(script.rig.take_response(end).is_none(), "the follower is silent");
    assert_eq!(script.state(), "Ongoing");
    let listed = script.rig.request(0, &ListTransactionsRequest::default()).transaction_states;
    assert_eq!(Vec::from_iter(listed.iter().map(|row| &*row.transaction_state)), ["Ongoing"]);
    script.rig.apply(&[0, 1].map(|index| partition_in(7, TRANSACTIONS, index, &[1, 2], &[1], 1)));
    assert_eq!(script.state(), "CompleteCommit");
}
