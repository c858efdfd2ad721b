//! Pipelined Produces that wait for a follower while the ISR shrinks or the leader is replaced.

use protocol::client::api_versions::{ApiVersion, ApiVersionsResponse};
use protocol::client::fetch::{
    EpochEndOffset, FetchRequest, FetchResponse, FetchableTopicResponse, PartitionData, ReplicaState,
};
use protocol::client::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use protocol::compress::{Codec, Compression};
use protocol::records::{BatchBuilder, Batches};
use protocol::{ApiKey, Offset, ProducerEpoch, ProducerId};
use sim::assemble::Shape;
use sim::rig::Rig;
use sim::rig::clients::{ConnRef, PLAIN, decode, encode};
use sim::rig::records::{partition_in, uuid};

use crate::script::{Pair, Produced, broker_of, code, fetch, isr, log, of, send, set};

const ALL: [i32; 3] = [1, 2, 3];

fn produce(
    rig: &Rig,
    acks: i16,
    timeout_ms: i32,
    mut batch: BatchBuilder,
    size: usize,
) -> ProduceRequest<'static> {
    batch.append(rig.now().wall, None, Some(&vec![0; size]), []);
    let partition_data = vec![PartitionProduceData { index: 0, records: Some(batch.finish().into()) }];
    let topic_data = vec![TopicProduceData { name: "t".into(), partition_data, ..Default::default() }];
    ProduceRequest { acks, timeout_ms, topic_data, transactional_id: None }
}

fn send_over(rig: &mut Rig, conn: ConnRef, timeout_ms: i32, batch: BatchBuilder, size: usize) -> Produced {
    let request = produce(rig, -1, timeout_ms, batch, size);
    rig.send_over(conn, 11, &request)
}

/// Sends the Produces of a new idempotent producer over one connection.
fn pipeline(rig: &mut Rig, count: i32, timeout_ms: i32) -> Vec<Produced> {
    let conn = rig.connect(0, PLAIN);
    let id = ProducerId(rig.id_of(conn).0 as i64);
    let batch = |sequence| BatchBuilder::new(Offset(0)).producer(id, ProducerEpoch(0), sequence);
    (0..count).map(|sequence| send_over(rig, conn, timeout_ms, batch(sequence), 1)).collect()
}

/// Sends four Produces without idempotence over one connection.
fn without_idempotence(rig: &mut Rig, acks: i16) -> Vec<Produced> {
    let conn = rig.connect(0, PLAIN);
    let request = produce(rig, acks, 30_000, BatchBuilder::new(Offset(0)), 1);
    (0..4).map(|_| rig.send_over(conn, 11, &request)).collect()
}

fn batches_count(rig: &Rig) -> usize {
    Batches::new(&log(rig)).count()
}

/// `error@offset` of the responses that have arrived since the last call.
fn responses(rig: &mut Rig, sent: &[Produced]) -> String {
    let rows = sent.iter().filter_map(|sent| rig.take_response(*sent));
    let rows = rows.map(|mut response| response.responses.remove(0).partition_responses.remove(0));
    rows.map(|row| format!("{}@{}", row.error_code, row.base_offset)).collect::<Vec<_>>().join(" ")
}

/// Broker 1 leads, and broker 3 is in the ISR but never fetches.
fn behind_a_paused_follower() -> Pair {
    let mut pair = Pair::new(&[]);
    pair.apply(&[partition_in(6, 1, 0, &ALL, &ALL, 1)]);
    pair.pass(100);
    pair
}

/// Broker 1 had three Produces pending in epoch 5 when broker 2 was elected.
fn replaced(timeout_ms: i32) -> (Rig, Vec<Produced>) {
    let mut rig = broker_of(1, Shape::with(&[]), &ALL, 1);
    let sent = pipeline(&mut rig, 3, timeout_ms);
    rig.apply(&[partition_in(6, 1, 0, &ALL, &ALL, 2)]);
    (rig, sent)
}

/// Responds to the replaced leader's next query. Its replica fetcher gets no response.
fn report(rig: &mut Rig, (epoch, end_offset): (i32, i64), log_start_offset: i64, high_watermark: i64) {
    rig.pass(250);
    let call = loop {
        let call = rig.call().expect("a query");
        if call.key == ApiKey::ApiVersions {
            let api_keys =
                vec![ApiVersion { api_key: ApiKey::Fetch.code(), min_version: 4, max_version: 18 }];
            rig.reply(
                &call,
                Some(&encode(call.version, &ApiVersionsResponse { api_keys, ..Default::default() })),
            );
        } else if decode::<FetchRequest<'_>>(&call.body, call.version).session_epoch == -1 {
            break call;
        }
    };
    let diverging_epoch = EpochEndOffset { epoch, end_offset };
    let partitions =
        vec![PartitionData { diverging_epoch, log_start_offset, high_watermark, ..Default::default() }];
    let responses = vec![FetchableTopicResponse { topic_id: uuid(1), partitions, ..Default::default() }];
    rig.reply(&call, Some(&encode(call.version, &FetchResponse { responses, ..Default::default() })));
}

/// If the leader died now, the producer would retry all four at broker 2.
#[test]
fn a_follower_gets_one_unacknowledged_produce_of_a_connection_without_idempotence() {
    let mut pair = behind_a_paused_follower();
    let sent = without_idempotence(&mut pair.one, -1);
    pair.pass(100);
    assert_eq!((batches_count(&pair.one), batches_count(&pair.two)), (1, 1));
    pair.apply(&[isr(&[1, 2])]);
    pair.pass(300);
    assert_eq!(responses(&mut pair.one, &sent), "0@0 0@1 0@2 0@3");
}

/// Sending the first response fails, so the second does not start.
#[test]
fn queued_produces_without_idempotence_are_dropped_once_a_disconnect_is_noticed() {
    let mut pair = behind_a_paused_follower();
    let sent = without_idempotence(&mut pair.one, -1);
    pair.one.hang_up(sent[0]);
    pair.apply(&[isr(&[1, 2])]);
    pair.pass(300);
    assert_eq!(batches_count(&pair.one), 1);
}

/// The first Produce of each connection waits for a follower or for its write.
#[test]
fn produces_are_not_pipelined_without_idempotence_even_with_acks_1_or_one_replica() {
    let mut rig = broker_of(1, Shape::with(&[]), &[1, 2], 1);
    pipeline(&mut rig, 4, 30_000);
    assert_eq!(batches_count(&rig), 4);

    for (acks, replicas) in [(1, &[1, 2][..]), (-1, &[1])] {
        let mut rig = broker_of(1, Shape::with(&[]), replicas, 1);
        rig.hold().appends = true;
        let sent = without_idempotence(&mut rig, acks);
        // This batch is planned after all that have started.
        let other = send(&mut rig, 0, 1, BatchBuilder::new(Offset(0)), &["v"]);
        assert_eq!(responses(&mut rig, &sent), "", "acks={acks}");
        rig.release();
        assert_eq!(responses(&mut rig, &[other]), "0@1", "acks={acks}");
    }
}

/// If the sync stalled until the leader was replaced, the producer would retry all that were written.
#[test]
fn produces_without_idempotence_are_not_pipelined_behind_a_sync() {
    for (acks, replicas, flush_messages, written_count) in [
        (Some(1), &[1, 2][..], "1", 1),
        (Some(1), &[1, 2], "2", 1),
        (Some(-1), &[1], "1", 1),
        (Some(0), &[1, 2], "1", 4),
        (None, &[1, 2], "1", 4),
    ] {
        let mut rig = broker_of(1, Shape::with(&[]), replicas, 1);
        rig.apply(&[set("flush.messages", flush_messages)]);
        (0..3).for_each(|_| _ = send(&mut rig, 0, 1, BatchBuilder::new(Offset(0)), &["v"]));
        rig.hold().syncs = true;
        match acks {
            Some(acks) => without_idempotence(&mut rig, acks),
            None => pipeline(&mut rig, 4, 30_000),
        };
        assert_eq!(batches_count(&rig), 3 + written_count, "{acks:?} {flush_messages}");
    }
}

/// Kafka remembers five batches of a producer, so as the successor it could not recognise the retries.
#[test]
fn acks_all_is_not_pipelined_to_a_partition_with_a_follower_on_kafka() {
    const KAFKA: &str = "broker-2-fetcher-0";
    for (fetches, expected) in [
        (&[(2, KAFKA)][..], 1),
        (&[(2, KAFKA), (3, "node-1")], 1),
        (&[(2, "node-1")], 4),
        // Corelog has taken the broker over.
        (&[(2, KAFKA), (2, "node-1")], 4),
        // Broker 3 has no replica of this partition.
        (&[(3, "broker-3-fetcher-0")], 4),
    ] {
        let mut rig = broker_of(1, Shape::with(&[]), &[1, 2], 1);
        for &(replica_id, client_id) in fetches {
            fetch_as(&mut rig, replica_id, client_id, 0);
        }
        // A follower that pauses may still be elected.
        rig.pass(20_000);
        pipeline(&mut rig, 4, 30_000);
        assert_eq!(batches_count(&rig), expected, "{fetches:?}");
    }
}

/// A later error would let the producer's next records overtake the retry at the new leader.
#[test]
fn a_replaced_leader_fails_acks_all_without_idempotence_at_once() {
    // An election, and a reassignment that removes the leader.
    for replicas in [&ALL[..], &[2, 3]] {
        let mut rig = broker_of(1, Shape::with(&[]), &ALL, 1);
        let sent = without_idempotence(&mut rig, -1);
        assert_eq!((responses(&mut rig, &sent).as_str(), batches_count(&rig)), ("", 1));
        rig.apply(&[partition_in(6, 1, 0, replicas, replicas, 2)]);
        assert_eq!(responses(&mut rig, &sent), "6@-1 6@-1 6@-1 6@-1", "{replicas:?}");
    }
}

/// During a hold, the producer's next five batches would displace this one on a Kafka successor.
#[test]
fn a_replaced_leader_fails_acks_all_at_once_beside_a_follower_on_kafka() {
    // An election, and a reassignment that removes the leader.
    for replicas in [&ALL[..], &[2, 3]] {
        for (client_id, expected) in [("broker-2-fetcher-0", "6@-1"), ("node-2", "")] {
            let mut rig = broker_of(1, Shape::with(&[]), &ALL, 1);
            fetch_as(&mut rig, 2, client_id, 0);
            let sent = pipeline(&mut rig, 1, 30_000);
            rig.apply(&[partition_in(6, 1, 0, replicas, replicas, 2)]);
            assert_eq!(responses(&mut rig, &sent), expected, "{client_id} {replicas:?}");
        }
    }
}

/// Sends a follower's fetch from this offset.
fn fetch_as(rig: &mut Rig, replica_id: i32, client_id: &str, offset: i64) {
    let conn = rig.connect(0, PLAIN);
    rig.set_client_id(conn, client_id.to_owned());
    let replica_state = ReplicaState { replica_id, replica_epoch: replica_id.into() };
    rig.send_over(conn, 18, &FetchRequest { replica_state, ..fetch(offset) });
}

/// Broker 1 had four Produces with `acks=1` waiting for a sync when broker 2 was elected. Broker 2 had last
/// fetched from `fetch_offset`, and broker 3 from the log end.
fn replaced_during_a_sync(fetch_offset: i64) -> (Rig, Vec<Produced>) {
    let mut rig = broker_of(1, Shape::with(&[]), &ALL, 1);
    rig.apply(&[set("flush.messages", "1")]);
    send(&mut rig, 0, 1, BatchBuilder::new(Offset(0)), &["creates the segment"]);
    rig.hold().syncs = true;
    let sent = Vec::from_iter((0..4).map(|_| send(&mut rig, 0, 1, BatchBuilder::new(Offset(0)), &["v"])));
    fetch_as(&mut rig, 2, "node-2", fetch_offset);
    fetch_as(&mut rig, 3, "node-3", 5);
    rig.apply(&[partition_in(6, 1, 0, &ALL, &ALL, 2)]);
    (rig, sent)
}

/// An error would duplicate the batch. The successor's high watermark waits for the stalled broker.
#[test]
fn a_replaced_leader_acknowledges_acks_1_once_its_successor_has_the_batch() {
    for (end, expected) in [(5, "0@1 0@2 0@3 0@4"), (3, "0@1 0@2 6@-1 6@-1")] {
        let (mut rig, sent) = replaced_during_a_sync(5);
        report(&mut rig, (5, end), 0, 1);
        assert_eq!(responses(&mut rig, &sent), expected);
    }
}

/// The successor's epoch starts after the last two batches while it is still writing them.
#[test]
fn a_replaced_leader_does_not_acknowledge_acks_1_that_its_successor_is_still_writing() {
    // The write fails, or it completes and is committed.
    for (end, hw, expected) in [(3, 1, "6@-1 6@-1"), (5, 5, "0@3 0@4")] {
        let (mut rig, sent) = replaced_during_a_sync(3);
        report(&mut rig, (5, 5), 0, 1);
        assert_eq!(responses(&mut rig, &sent), "0@1 0@2");
        report(&mut rig, (5, end), 0, hw);
        assert_eq!(responses(&mut rig, &sent), expected);
    }
}

#[test]
fn a_leader_that_is_elected_again_acknowledges_acks_1_only_after_its_sync() {
    let (mut rig, sent) = replaced_during_a_sync(5);
    rig.apply(&[partition_in(7, 1, 0, &ALL, &ALL, 1)]);
    rig.pass(100);
    assert_eq!(responses(&mut rig, &sent), "");
}

#[test]
fn produces_wait_under_min_isr_until_the_isr_suffices() {
    let mut rig = broker_of(1, Shape::with(&[]), &[1, 2], 1);
    let sent = pipeline(&mut rig, 2, 1_000);
    rig.apply(&[set("min.insync.replicas", "2"), isr(&[1])]);
    rig.pass(900);
    assert_eq!(responses(&mut rig, &sent), "");
    rig.apply(&[set("min.insync.replicas", "1")]);
    assert_eq!(responses(&mut rig, &sent), "0@0 0@1");
}

#[test]
fn a_pipeline_under_min_isr_blocks_its_connection_for_one_timeout() {
    let mut rig = broker_of(1, Shape::with(&[]), &[1, 2], 1);
    let sent = pipeline(&mut rig, 4, 1_000);
    rig.apply(&[set("min.insync.replicas", "2"), isr(&[1])]);
    for (ms, expected) in [(900, ""), (200, "7@0 7@1 7@2 7@3")] {
        rig.pass(ms);
        assert_eq!(responses(&mut rig, &sent), expected);
    }
}

#[test]
fn a_replaced_leader_acknowledges_the_batches_that_its_successor_commits() {
    // An election, and a reassignment that removes the leader.
    for replicas in [&ALL[..], &[2, 3]] {
        let mut pair = behind_a_paused_follower();
        let mut sent = pipeline(&mut pair.one, 3, 30_000);
        pair.pass(100);
        pair.disconnect();
        sent.extend(pipeline(&mut pair.one, 1, 30_000));
        pair.apply(&[partition_in(7, 1, 0, replicas, replicas, 2)]);
        pair.pass(1_500);
        assert_eq!(responses(&mut pair.one, &sent), "6@-1", "only the last was not replicated");
        pair.apply(&[isr(&[2])]);
        pair.pass(300);
        assert_eq!(responses(&mut pair.one, &sent), "0@0 0@1 0@2");
    }
}

#[test]
fn a_replaced_leader_acknowledges_nothing_without_proof() {
    for (epoch_end, log_start, hw, expected) in [
        ((5, 3), 0, 0, ""),
        ((5, 3), 0, 2, "0@0 0@1"),
        ((5, 1), 0, 9, "0@0 6@-1 6@-1"),
        // The records at these offsets are of another epoch.
        ((4, 3), 0, 9, "6@-1 6@-1 6@-1"),
        // The leader's log starts after the epoch, so it may never have had it.
        ((5, 3), 3, 9, "6@-1 6@-1 6@-1"),
        ((-1, -1), 0, 9, "6@-1 6@-1 6@-1"),
    ] {
        let (mut rig, sent) = replaced(30_000);
        report(&mut rig, epoch_end, log_start, hw);
        assert_eq!(responses(&mut rig, &sent), expected, "{epoch_end:?} {log_start} {hw}");
    }
}

#[test]
fn held_produces_fail_after_two_seconds_or_without_a_leader() {
    const FAILED: &str = "6@-1 6@-1 6@-1";
    // The new leader has the batches, but its high watermark stands still.
    let (mut rig, sent) = replaced(30_000);
    (0..7).for_each(|_| report(&mut rig, (5, 3), 0, 0));
    assert_eq!(responses(&mut rig, &sent), "");
    rig.pass(300);
    assert_eq!(responses(&mut rig, &sent), FAILED);

    // The new leader is silent.
    let (mut rig, sent) = replaced(30_000);
    for (ms, expected) in [(1_900, ""), (200, FAILED)] {
        rig.pass(ms);
        assert_eq!(responses(&mut rig, &sent), expected);
    }
    assert_eq!(rig.lines("pending produces are unconfirmed"), 1);

    let (mut rig, sent) = replaced(30_000);
    rig.apply(&[partition_in(7, 1, 0, &ALL, &[], -1)]);
    rig.pass(10);
    assert_eq!(responses(&mut rig, &sent), FAILED);
}

/// The producer may yet hear of broker 2, which lacks the batches and would reject the next as out of order.
#[test]
fn held_produces_fail_when_the_successor_is_replaced_too() {
    for (leader, expected) in [(2, ""), (3, "6@-1 6@-1 6@-1")] {
        let (mut rig, sent) = replaced(30_000);
        rig.pass(20);
        rig.apply(&[partition_in(7, 1, 0, &ALL, &ALL, leader)]);
        rig.pass(20);
        assert_eq!(responses(&mut rig, &sent), expected);
    }
}

#[test]
fn a_held_produce_fails_at_its_own_timeout_while_others_may_wait_longer() {
    let mut rig = broker_of(1, Shape::with(&[]), &ALL, 1);
    let [long, short] = [30_000, 1_000].map(|timeout_ms| pipeline(&mut rig, 1, timeout_ms));
    rig.apply(&[partition_in(6, 1, 0, &ALL, &ALL, 2)]);
    rig.pass(1_100);
    assert_eq!([&long, &short].map(|sent| responses(&mut rig, sent)), ["", "6@-1"]);
}

#[test]
fn a_leader_that_is_elected_again_acknowledges_the_produces_that_it_holds() {
    let (mut rig, sent) = replaced(30_000);
    rig.apply(&[partition_in(7, 1, 0, &ALL, &[1], 1)]);
    rig.pass(10);
    assert_eq!(responses(&mut rig, &sent), "0@0 0@1 0@2");
}

#[test]
fn a_produce_that_is_committed_just_before_its_deadline_is_acknowledged() {
    for elected_after_ms in (950..1_000).step_by(7) {
        let (mut rig, sent) = replaced(1_000);
        rig.pass(elected_after_ms);
        rig.apply(&[partition_in(7, 1, 0, &ALL, &[1], 1)]);
        rig.pass(300);
        assert_eq!(responses(&mut rig, &sent), "0@0 0@1 0@2", "{elected_after_ms}");
    }
}

#[test]
fn a_shutdown_waits_briefly_for_held_produces() {
    let (mut rig, sent) = replaced(30_000);
    rig.close();
    report(&mut rig, (5, 3), 0, 2);
    assert_eq!(responses(&mut rig, &sent), "0@0 0@1");
    assert!(rig.read(".kafka_cleanshutdown").is_none());
    rig.pass(1_800);
    assert_eq!(responses(&mut rig, &sent), "6@-1");
    assert!(rig.read(".kafka_cleanshutdown").is_some());
}

/// The old leader is frozen, so its responses never come.
#[test]
fn a_new_leader_recognises_the_retries_that_later_batches_have_overtaken() {
    for is_transactional in [false, true] {
        let mut pair = Pair::new(&[("transaction.partition.verification.enable", "false")]);
        let numbered = |rig: &mut Rig, sequences: std::ops::Range<i32>| {
            let batch =
                |it| of(7).producer(ProducerId(7), ProducerEpoch(0), it).transactional(is_transactional);
            Vec::from_iter(sequences.map(|it| send(rig, 0, -1, batch(it), &["v"])))
        };
        numbered(&mut pair.one, 0..6);
        pair.pass(100);
        pair.elect(2, 6);
        numbered(&mut pair.two, 6..30);
        let retries = numbered(&mut pair.two, 0..7);
        assert_eq!(responses(&mut pair.two, &retries), "45@-1 0@1 0@2 0@3 0@4 0@5 45@-1");
        assert_eq!(Batches::new(&log(&pair.two)).count(), 30);
    }
}

/// The first batch is validated in a job, with or without recompression, and the second overtakes it.
#[test]
fn log_append_time_is_taken_in_the_order_of_the_log() {
    for compression in ["producer", "lz4"] {
        let mut rig = broker_of(1, Shape::with(&[]), &[1], 1);
        rig.apply(&[set("message.timestamp.type", "LogAppendTime"), set("compression.type", compression)]);
        rig.hold().jobs = true;
        let conn = rig.connect(0, PLAIN);
        let gzip = BatchBuilder::new(Offset(0)).compression(Compression::new(Codec::Gzip));
        let first = send_over(&mut rig, conn, 30_000, gzip, 900_000);
        rig.pass(50);
        let second = pipeline(&mut rig, 1, 30_000)[0];
        assert_eq!((code(&mut rig, first), code(&mut rig, second)), (None, Some(0)));
        rig.pass(50);
        rig.run_jobs();
        let row =
            rig.take_response(first).expect("a response").responses.remove(0).partition_responses.remove(0);
        let bytes = log(&rig);
        let batches = Batches::new(&bytes).map_while(Result::ok).filter(|batch| batch.check_crc().is_ok());
        let times = Vec::from_iter(batches.map(|batch| batch.max_timestamp().0));
        assert_eq!((row.base_offset, row.log_append_time_ms), (1, times[1]));
        assert!(times[0] < times[1], "{times:?}");
    }
}
