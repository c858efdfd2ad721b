//! A transaction over many partitions is verified in a job and in steps, and its markers leave in steps.

use broker::metrics::DeferredCounts;
use protocol::ErrorCode;
use sim::assemble::Shape;

use super::*;
use crate::wakeups::take_effects_count;

const WIDE: u8 = 4;
const WIDTH: i32 = 200;

/// One shard with small slices.
fn wide_script() -> Script {
    let mut rig = Rig::shards_of(Shape { shards: 1, has_small_slices: true, ..Shape::default() });
    rig.apply(&[feature("transaction.version", 2)]);
    rig.topic("__transaction_state", TRANSACTIONS, 1);
    rig.topic("t", TOPIC, 2);
    rig.topic("wide", WIDE, WIDTH);
    rig.pass(100);
    let mut script = Script { rig, next_id: 1_000, producer: (-1, -1), kill_after: usize::MAX, rounds: 0 };
    script.begin().expect("it lives");
    script
}

fn send_produce(script: &mut Script) -> Sent<ProduceResponse<'static>> {
    let mut request = script.batch(0, "a");
    let topic = &mut request.topic_data[0];
    let records = topic.partition_data[0].records.clone();
    topic.name = "wide".into();
    topic.partition_data =
        (0..WIDTH).map(|index| PartitionProduceData { index, records: records.clone() }).collect();
    script.rig.send(12, &request)
}

/// Leaves all batches waiting for the job that builds their first AddPartitionsToTxn.
fn send_produce_and_hold_its_verification(script: &mut Script) -> Sent<ProduceResponse<'static>> {
    script.rig.hold().jobs = true;
    let sent = send_produce(script);
    while counts(script).verification_jobs == 0 {
        script.rig.run_job(0);
    }
    script.rig.pass(10);
    sent
}

fn codes(script: &mut Script, sent: Sent<ProduceResponse<'static>>) -> Vec<i16> {
    script.rig.pass(100);
    let response = script.rig.take_response(sent).expect("a response");
    response.responses[0].partition_responses.iter().map(|row| row.error_code).collect()
}

fn counts(script: &Script) -> DeferredCounts {
    script.rig.running().shard(0).expect("it runs").deferred_counts()
}

fn records_count(script: &Script, log: &str) -> i32 {
    let bytes = script.rig.read(&format!("{log}/00000000000000000000.log")).unwrap_or_default();
    Batches::new(&bytes).map(|batch| batch.expect("a whole batch").record_count()).sum()
}

#[test]
fn later_batches_wait_for_the_add_partitions_to_txn_that_a_job_builds() {
    let mut script = wide_script();
    let before = records_count(&script, "__transaction_state-0");
    let sent = send_produce_and_hold_its_verification(&mut script);
    assert_eq!(script.state(), "Empty");
    take_effects_count(&mut script.rig);
    script.rig.run_jobs();
    assert_eq!(codes(&mut script, sent), [0; WIDTH as usize]);
    assert_eq!(records_count(&script, "__transaction_state-0") - before, 1);
    let count = take_effects_count(&mut script.rig);
    assert!(count < 50, "{count} effects in one turn");
}

#[test]
fn leader_change_rejects_a_batch_whose_verification_a_job_builds() {
    let mut script = wide_script();
    let sent = send_produce_and_hold_its_verification(&mut script);
    script.rig.apply(&[0, WIDTH - 1].map(|index| partition_in(6, WIDE, index, &[1, 2], &[1, 2], 2)));
    script.rig.run_jobs();
    let mut expected = [0; WIDTH as usize];
    expected[0] = ErrorCode::NotLeaderOrFollower.code();
    expected[WIDTH as usize - 1] = ErrorCode::NotLeaderOrFollower.code();
    assert_eq!(codes(&mut script, sent), expected);
    assert_eq!(records_count(&script, "wide-0"), 0);
}

#[test]
fn wide_transactional_produce_applies_although_its_connection_closes() {
    let mut script = wide_script();
    let sent = send_produce_and_hold_its_verification(&mut script);
    script.rig.hang_up(sent);
    script.rig.run_jobs();
    script.rig.pass(100);
    assert!((0..WIDTH).all(|index| records_count(&script, &format!("wide-{index}")) == 1));
}

#[test]
fn verifications_that_wait_for_the_previous_transaction_are_all_retried() {
    let mut script = wide_script();
    script.write(1, "a").expect("it lives");
    script.lead(TOPIC, 1, -1, 6);
    script.end(true).expect("it is decided");
    script.rig.pass(70);
    let sent = send_produce(&mut script);
    assert!(script.rig.take_response(sent).is_none(), "a marker is missing");
    script.lead(TOPIC, 1, 1, 7);
    assert_eq!(codes(&mut script, sent), [0; WIDTH as usize]);
}

#[test]
fn every_marker_of_a_backlog_waits_for_a_step() {
    let mut script = wide_script();
    let sent = send_produce(&mut script);
    assert_eq!(codes(&mut script, sent), [0; WIDTH as usize]);
    let before = counts(&script).message_slices;
    script.end(true).expect("it lives");
    script.rig.pass(100);
    assert_eq!(script.state(), "CompleteCommit");
    assert!(counts(&script).message_slices - before >= WIDTH as u64);
    assert!((0..WIDTH).all(|index| records_count(&script, &format!("wide-{index}")) == 2));
}
