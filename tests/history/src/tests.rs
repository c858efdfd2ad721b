//! Good histories without a violation, and a bad one for each kind.

use crate::Decision::{Abort, Commit};
use crate::Event::{Drained, End, Ended, Read, Write, Written};
use crate::{Event, Value, Violation, check};

/// Producer 1 writes a record to partition 0, and the write is acknowledged.
fn wrote(value: Value, offset: i64, transaction: Option<u32>) -> [Event; 2] {
    [Write { value, partition: 0, producer: 1, transaction }, Written { value, offset }]
}

fn ended(transaction: u32, decision: crate::Decision) -> [Event; 2] {
    [End { transaction, decision }, Ended { transaction, decision }]
}

fn read(records: &[(i64, Value)]) -> Event {
    Read { reader: 7, partition: 0, records: records.to_vec() }
}

fn drained(records: &[(i64, Value)]) -> Event {
    Drained { partition: 0, records: records.to_vec() }
}

fn found(parts: &[&[Event]]) -> Vec<Violation> {
    check(&parts.concat())
}

#[test]
fn correct_commits_and_aborts_are_no_violation() {
    let history: [&[Event]; 8] = [
        &wrote(10, 0, Some(1)),
        &wrote(11, 1, Some(1)),
        &ended(1, Commit),
        &wrote(20, 3, Some(2)),
        &ended(2, Abort),
        &[read(&[(0, 10), (1, 11)])],
        &wrote(30, 5, None),
        &[drained(&[(0, 10), (1, 11), (5, 30)])],
    ];
    assert_eq!(found(&history), []);
}

#[test]
fn unacknowledged_write_or_commit_may_or_may_not_apply() {
    let write = Write { value: 10, partition: 0, producer: 1, transaction: None };
    assert_eq!(found(&[&[write.clone(), drained(&[])]]), []);
    assert_eq!(found(&[&[write, drained(&[(0, 10)])]]), []);
    let unsure: [&[Event]; 2] = [&wrote(10, 0, Some(1)), &[End { transaction: 1, decision: Commit }]];
    for there in [&[][..], &[(0, 10)]] {
        assert_eq!(found(&[unsure[0], unsure[1], &[drained(there)]]), []);
    }
}

#[test]
fn a_missing_acknowledged_record_is_reported_as_lost() {
    let lost = [Violation::Lost { value: 10, partition: 0 }];
    assert_eq!(found(&[&wrote(10, 0, None), &[drained(&[])]]), lost);
    assert_eq!(found(&[&wrote(10, 0, Some(1)), &ended(1, Commit), &[drained(&[])]]), lost);
}

#[test]
fn a_partly_visible_transaction_is_reported_as_torn() {
    let history: [&[Event]; 4] = [
        &wrote(10, 0, Some(1)),
        &wrote(11, 1, Some(1)),
        &[End { transaction: 1, decision: Commit }],
        &[drained(&[(1, 11)])],
    ];
    assert_eq!(found(&history), [Violation::Torn { transaction: 1, there: 11, missing: 10 }]);
}

#[test]
fn a_record_at_two_offsets_is_a_duplicate() {
    let history: [&[Event]; 2] = [&wrote(10, 0, None), &[drained(&[(0, 10), (1, 10)])]];
    assert_eq!(found(&history), [Violation::Duplicate { value: 10, offsets: [0, 1] }]);
}

#[test]
fn two_records_at_one_offset_are_a_violation() {
    let other = [Write { value: 11, partition: 0, producer: 2, transaction: None }];
    let history: [&[Event]; 3] = [&wrote(10, 0, None), &other, &[read(&[(0, 11)]), drained(&[(0, 10)])]];
    assert_eq!(found(&history), [Violation::TwoAtOneOffset { partition: 0, offset: 0, values: [10, 11] }]);
}

#[test]
fn reordered_records_of_a_producer_are_a_violation() {
    let history: [&[Event]; 3] = [&wrote(10, 1, None), &wrote(11, 0, None), &[drained(&[(0, 11), (1, 10)])]];
    assert_eq!(found(&history), [Violation::Reordered { partition: 0, first: 10, later: 11 }]);
}

#[test]
fn an_aborted_record_is_never_read() {
    let aborted = [Violation::AbortedRead { value: 10, transaction: 1 }];
    let read = [read(&[(0, 10)]), drained(&[])];
    assert_eq!(found(&[&wrote(10, 0, Some(1)), &ended(1, Abort), &read]), aborted);
    assert_eq!(found(&[&wrote(10, 0, Some(1)), &read]), aborted);
}

#[test]
fn read_before_end_txn_is_a_violation() {
    let history: [&[Event]; 4] =
        [&wrote(10, 0, Some(1)), &[read(&[(0, 10)])], &ended(1, Commit), &[drained(&[(0, 10)])]];
    assert_eq!(found(&history), [Violation::EarlyRead { value: 10, transaction: 1 }]);
}

#[test]
fn consumer_that_rewinds_or_skips_is_a_violation() {
    let three: [&[Event]; 3] = [&wrote(10, 0, None), &wrote(11, 1, None), &wrote(12, 2, None)];
    let all = drained(&[(0, 10), (1, 11), (2, 12)]);
    let after = |reads: &[Event]| found(&[three[0], three[1], three[2], reads, std::slice::from_ref(&all)]);
    assert_eq!(after(&[read(&[(0, 10), (1, 11)]), read(&[(2, 12)])]), []);
    let back = Violation::WentBack { reader: 7, partition: 0, offset: 0 };
    assert_eq!(after(&[read(&[(0, 10), (1, 11)]), read(&[(0, 10)])]), [back]);
    let skipped = Violation::Skipped { reader: 7, partition: 0, value: 11 };
    assert_eq!(after(&[read(&[(0, 10)]), read(&[(2, 12)])]), [skipped]);
}

#[test]
fn record_that_was_never_produced_is_a_violation() {
    let history: [&[Event]; 2] = [&wrote(10, 0, None), &[drained(&[(0, 10), (1, 99)])]];
    assert_eq!(found(&history), [Violation::Unknown { value: 99, partition: 0 }]);
}
