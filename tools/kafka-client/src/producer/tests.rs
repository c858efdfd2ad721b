//! Tests of the producer against failing brokers.

use super::*;
use crate::stub::{Reply, StubRequest, brokers};
use protocol::ApiKey;
use protocol::ErrorCode;
use protocol::client::add_partitions_to_txn as add;
use protocol::client::end_txn::EndTxnRequest;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicI32, AtomicUsize};
use std::sync::mpsc::channel;

fn producer(servers: &[String], settings: &[(&str, &str)]) -> Producer<usize> {
    let mut props: Props = settings.iter().map(|&(key, value)| (key.to_owned(), value.to_owned())).collect();
    props.insert("bootstrap.servers".to_owned(), servers.join(","));
    Producer::new(props).unwrap()
}

fn record(value: &[u8], partition: Option<i32>) -> ProducerRecord<'_> {
    ProducerRecord { topic: "t", partition, value: Some(value), ..ProducerRecord::default() }
}

#[test]
fn produce_is_retried_after_request_timeout() {
    let produce_count = AtomicUsize::new(0);
    let servers = brokers(1, &[0], move |request| match request.key {
        ApiKey::Produce if produce_count.fetch_add(1, SeqCst) == 0 => Reply::NoResponse,
        _ => Reply::Default,
    });
    let mut producer = producer(&servers, &[("request.timeout.ms", "200"), ("linger.ms", "0")]);
    producer.send(&record(b"v", None), 1).unwrap();
    producer.flush();
    let delivered = producer.delivered().unwrap();
    assert_eq!((delivered.marks, delivered.failure), (vec![1], None));
}

#[test]
fn a_batch_keeps_filling_past_its_linger_while_it_cannot_be_sent() {
    let all_sent = std::sync::Arc::new(std::sync::OnceLock::new());
    let gate = all_sent.clone();
    let servers = brokers(1, &[0], move |request| {
        if request.key == ApiKey::Produce {
            gate.wait();
        }
        Reply::Default
    });
    let mut producer =
        producer(&servers, &[("linger.ms", "0"), ("max.in.flight.requests.per.connection", "1")]);
    (0..100).for_each(|mark| producer.send(&record(b"v", None), mark).unwrap());
    all_sent.set(()).unwrap();
    let mut sizes = Vec::new();
    while !producer.is_idle() {
        producer.wait(Instant::now() + Duration::from_secs(1));
        sizes.extend(std::iter::from_fn(|| producer.delivered()).map(|batch| batch.marks.len()));
    }
    assert_eq!(sizes, [1, 99]);
}

#[test]
fn linger_ms_that_expires_during_a_turn_closes_the_batch_without_further_waiting() {
    let servers = brokers(1, &[0], |_| Reply::Default);
    let mut producer = producer(&servers, &[("linger.ms", "1")]);
    producer.send(&record(b"v", None), 1).unwrap();
    let begun = producer.topics[0].partitions[0].open.as_ref().unwrap().begun;
    std::thread::sleep(Duration::from_millis(2));
    // Nothing is in flight, so only the linger can end this wait.
    producer.turn_from(begun, Duration::from_hours(24));
    assert!(producer.topics[0].partitions[0].open.is_none());
}

#[test]
fn flush_with_acks_0_writes_every_batch_to_the_socket() {
    const SIZE: usize = 1 << 20;
    let (sender, received) = channel();
    let servers = brokers(1, &[0], move |request| match request.key {
        ApiKey::Produce => {
            sender.send(()).unwrap();
            Reply::NoResponse
        }
        _ => Reply::Default,
    });
    let settings = [("acks", "0"), ("linger.ms", "0"), ("max.request.size", "20000000")];
    let mut producer = producer(&servers, &settings);
    for mark in 0..8 {
        producer.send(&record(&[b'v'; SIZE], None), mark).unwrap();
    }
    producer.flush();
    drop(producer);
    assert_eq!(received.iter().take(8).count(), 8);
}

#[test]
fn unresponsive_broker_delays_only_its_own_partitions() {
    // Broker 0 accepts connections but never responds, not even to ApiVersions.
    let servers =
        brokers(2, &[0, 1], |request| if request.node == 0 { Reply::NoResponse } else { Reply::Default });
    let mut producer = producer(&servers[1..], &[("linger.ms", "0")]);
    producer.send(&record(b"v", Some(0)), 0).unwrap();
    producer.send(&record(b"v", Some(1)), 1).unwrap();
    producer.wait(Instant::now() + Duration::from_secs(20));
    let delivered = producer.delivered().unwrap();
    assert_eq!((delivered.marks, delivered.failure), (vec![1], None));
    assert_eq!(producer.counts().retries, 0, "the batch for broker 0 is still pending");
}

#[test]
fn metadata_comes_from_another_broker_when_the_bootstrap_server_is_down() {
    let produce_count = AtomicUsize::new(0);
    let (sender, asked) = channel();
    let servers = brokers(2, &[0], move |request| match (request.node, request.key) {
        (0, ApiKey::Produce) => {
            produce_count.fetch_add(1, SeqCst);
            request.reply_to_produce(|_, _| ErrorCode::NotLeaderOrFollower.code())
        }
        (0, _) if produce_count.load(SeqCst) > 0 => Reply::NoResponse,
        (1, ApiKey::Metadata) => {
            let _ = sender.send(());
            Reply::Default
        }
        _ => Reply::Default,
    });
    let mut producer = producer(&servers[..1], &[("linger.ms", "0")]);
    producer.send(&record(b"v", None), 1).unwrap();
    while asked.try_recv().is_err() {
        producer.wait(Instant::now() + Duration::from_millis(100));
        assert!(producer.delivered().is_none(), "the batch has expired");
    }
}

#[test]
fn message_too_large_splits_the_batch() {
    let (sender, stored) = channel();
    let next = AtomicI32::new(0);
    let servers = brokers(1, &[0], move |request| match request.key {
        ApiKey::Produce => request.reply_to_produce(|_, batch| {
            let view = protocol::records::BatchView::parse(batch).unwrap();
            if view.record_count() > 2 {
                return ErrorCode::MessageTooLarge.code();
            }
            let sequence = view.base_sequence();
            let count = view.record_count();
            if next.compare_exchange(sequence, sequence + count, SeqCst, SeqCst).is_err() {
                return ErrorCode::OutOfOrderSequenceNumber.code();
            }
            sender.send(count).unwrap();
            0
        }),
        _ => Reply::Default,
    });
    let mut producer = producer(&servers, &[("linger.ms", "1000"), ("compression.type", "gzip")]);
    for mark in 0..7 {
        producer.send(&record(&[b'v'; 2000], None), mark).unwrap();
    }
    producer.flush();
    let mut marks = Vec::new();
    while let Some(delivered) = producer.delivered() {
        assert_eq!(delivered.failure, None);
        marks.extend(delivered.marks);
    }
    assert_eq!(marks, [0, 1, 2, 3, 4, 5, 6]);
    assert_eq!(stored.try_iter().sum::<i32>(), 7);
}

#[test]
fn first_idempotent_batch_is_appended_before_later_batches() {
    let (sender, stored) = channel();
    // Like a broker, the stub accepts any sequence until it has state for the producer.
    let next = AtomicI32::new(-1);
    let servers = brokers(1, &[0], move |request| match request.key {
        ApiKey::Produce => request.reply_to_produce(|_, batch| {
            let view = protocol::records::BatchView::parse(batch).unwrap();
            if view.record_count() > 2 {
                return ErrorCode::MessageTooLarge.code();
            }
            if ![-1, view.base_sequence()].contains(&next.load(SeqCst)) {
                return ErrorCode::OutOfOrderSequenceNumber.code();
            }
            next.store(view.base_sequence() + view.record_count(), SeqCst);
            sender.send(view.base_sequence()).unwrap();
            0
        }),
        _ => Reply::Default,
    });
    let settings = [("linger.ms", "1000"), ("batch.size", "4000")];
    let mut producer = producer(&servers, &settings);
    for mark in 0..8 {
        producer.send(&record(&[b'v'; 1000], None), mark).unwrap();
    }
    producer.flush();
    let sequences: Vec<i32> = stored.try_iter().collect();
    assert!(sequences.is_sorted() && sequences[0] == 0, "{sequences:?}");
}

#[test]
fn commit_aborts_the_transaction_after_a_failed_send() {
    let (sender, ended) = channel();
    let servers = brokers(1, &[0], move |request: &StubRequest<'_>| {
        match request.key {
            ApiKey::Produce => return request.reply_to_produce(|_, _| ErrorCode::InvalidRecord.code()),
            ApiKey::EndTxn => sender.send(request.read::<EndTxnRequest<'_>>().committed).unwrap(),
            _ => {}
        }
        Reply::Default
    });
    let mut producer = producer(&servers, &[("transactional.id", "x")]);
    producer.init_transactions().unwrap();
    producer.send(&record(b"v", None), 1).unwrap();
    assert!(producer.commit().is_err());
    assert_eq!(ended.try_iter().collect::<Vec<_>>(), [false]);
}

#[test]
fn operation_not_attempted_does_not_hide_the_error_of_another_partition() {
    let servers = brokers(1, &[0, 0], |request| {
        if request.key != ApiKey::AddPartitionsToTxn {
            return Reply::Default;
        }
        let rows = [(0, ErrorCode::OperationNotAttempted), (1, ErrorCode::TopicAuthorizationFailed)];
        let rows = rows.map(|(partition_index, error)| add::AddPartitionsToTxnPartitionResult {
            partition_index,
            partition_error_code: error.code(),
        });
        let topic =
            add::AddPartitionsToTxnTopicResult { name: "t".into(), results_by_partition: rows.into() };
        request.reply(&add::AddPartitionsToTxnResponse {
            results_by_topic_v3_and_below: vec![topic],
            ..Default::default()
        })
    });
    let mut producer = producer(&servers, &[("transactional.id", "x"), ("linger.ms", "60000")]);
    producer.init_transactions().unwrap();
    (0..2).for_each(|partition| producer.send(&record(b"v", Some(partition)), 1).unwrap());
    producer.flush();
    let failure = producer.delivered().unwrap().failure.unwrap();
    assert!(failure.is(ErrorCode::TopicAuthorizationFailed), "{failure:?}");
}

#[test]
fn expired_retry_backoff_sets_no_timer() {
    let servers = brokers(1, &[-1], |_| Reply::Default);
    let mut producer = producer(&servers, &[("linger.ms", "0")]);
    producer.send(&record(b"v", None), 1).unwrap();
    producer.wait(Instant::now());
    let now = Instant::now();
    producer.topics[0].partitions[0].backoff_until = Some(now);
    producer.metadata.is_stale = false;
    assert!(producer.next_due(now).is_some_and(|due| due > now));
}
