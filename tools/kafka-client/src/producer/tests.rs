//! The producer against brokers that fail it.

use super::*;
use crate::stub::{Asked, Reply, brokers};
use protocol::ApiKey;
use protocol::client::end_txn::EndTxnRequest;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicI32, AtomicUsize};
use std::sync::mpsc::channel;

fn producer(servers: &[String], settings: &[(&str, &str)]) -> Producer<usize> {
    let mut props: Props = settings.iter().map(|&(key, value)| (key.to_owned(), value.to_owned())).collect();
    props.insert("bootstrap.servers".to_owned(), servers.join(","));
    Producer::new(props).unwrap()
}

fn record(value: &[u8], partition: Option<i32>) -> Outgoing<'_> {
    Outgoing { topic: "t", partition, value: Some(value), ..Outgoing::default() }
}

#[test]
fn what_a_silent_broker_was_sent_is_sent_again() {
    let asked = AtomicUsize::new(0);
    let servers = brokers(1, &[0], move |request| match request.key {
        ApiKey::Produce if asked.fetch_add(1, SeqCst) == 0 => Reply::Silence,
        _ => Reply::Usual,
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
        Reply::Usual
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
fn a_linger_that_ends_during_a_turn_is_not_slept_through() {
    let servers = brokers(1, &[0], |_| Reply::Usual);
    let mut producer = producer(&servers, &[("linger.ms", "1")]);
    producer.send(&record(b"v", None), 1).unwrap();
    let begun = producer.topics[0].partitions[0].filling.as_ref().unwrap().begun;
    std::thread::sleep(Duration::from_millis(2));
    // Nothing is in flight, so only the linger can end this wait.
    producer.turn_from(begun, Duration::from_secs(86_400));
    assert!(producer.topics[0].partitions[0].filling.is_none());
}

#[test]
fn what_nobody_answers_is_sent_before_it_is_done() {
    const SIZE: usize = 1 << 20;
    let (told, received) = channel();
    let servers = brokers(1, &[0], move |request| match request.key {
        ApiKey::Produce => {
            told.send(()).unwrap();
            Reply::Silence
        }
        _ => Reply::Usual,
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
fn a_silent_broker_holds_up_its_own_partitions_alone() {
    // It takes connections and answers nothing, not even which versions it has.
    let servers =
        brokers(2, &[0, 1], |request| if request.node == 0 { Reply::Silence } else { Reply::Usual });
    let mut producer = producer(&servers[1..], &[("linger.ms", "0")]);
    producer.send(&record(b"v", Some(0)), 0).unwrap();
    producer.send(&record(b"v", Some(1)), 1).unwrap();
    producer.wait(Instant::now() + Duration::from_secs(20));
    let delivered = producer.delivered().unwrap();
    assert_eq!((delivered.marks, delivered.failure), (vec![1], None));
    assert_eq!(producer.counts().retries, 0, "the other one is still waited for");
}

#[test]
fn a_batch_that_is_too_large_is_sent_in_parts() {
    const TOO_LARGE: i16 = 10;
    const OUT_OF_ORDER: i16 = 45;
    let (told, stored) = channel();
    let next = AtomicI32::new(0);
    let servers = brokers(1, &[0], move |request| match request.key {
        ApiKey::Produce => request.judge(|_, batch| {
            let view = protocol::records::BatchView::parse(batch).unwrap();
            if view.record_count() > 2 {
                return TOO_LARGE;
            }
            let (sequence, count) = (view.base_sequence(), view.record_count());
            if next.compare_exchange(sequence, sequence + count, SeqCst, SeqCst).is_err() {
                return OUT_OF_ORDER;
            }
            told.send(count).unwrap();
            0
        }),
        _ => Reply::Usual,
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
fn nothing_overtakes_the_first_batch_of_a_producer() {
    const TOO_LARGE: i16 = 10;
    const OUT_OF_ORDER: i16 = 45;
    let (told, stored) = channel();
    // As a broker does, it takes any sequence number until it knows the producer.
    let next = AtomicI32::new(-1);
    let servers = brokers(1, &[0], move |request| match request.key {
        ApiKey::Produce => request.judge(|_, batch| {
            let view = protocol::records::BatchView::parse(batch).unwrap();
            if view.record_count() > 2 {
                return TOO_LARGE;
            }
            if ![-1, view.base_sequence()].contains(&next.load(SeqCst)) {
                return OUT_OF_ORDER;
            }
            next.store(view.base_sequence() + view.record_count(), SeqCst);
            told.send(view.base_sequence()).unwrap();
            0
        }),
        _ => Reply::Usual,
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
fn a_transaction_that_has_lost_a_record_is_aborted() {
    const INVALID_RECORD: i16 = 87;
    let (told, ended) = channel();
    let servers = brokers(1, &[0], move |request: &Asked<'_>| {
        match request.key {
            ApiKey::Produce => return request.judge(|_, _| INVALID_RECORD),
            ApiKey::EndTxn => told.send(request.read::<EndTxnRequest<'_>>().committed).unwrap(),
            _ => {}
        }
        Reply::Usual
    });
    let mut producer = producer(&servers, &[("transactional.id", "x")]);
    producer.init_transactions().unwrap();
    producer.send(&record(b"v", None), 1).unwrap();
    assert!(producer.commit().is_err());
    assert_eq!(ended.try_iter().collect::<Vec<_>>(), [false]);
}

#[test]
fn a_rest_that_is_over_is_not_waited_for() {
    let servers = brokers(1, &[-1], |_| Reply::Usual);
    let mut producer = producer(&servers, &[("linger.ms", "0")]);
    producer.send(&record(b"v", None), 1).unwrap();
    producer.wait(Instant::now());
    let now = Instant::now();
    producer.topics[0].partitions[0].resting_until = Some(now);
    producer.metadata.is_stale = false;
    assert!(producer.next_due(now).is_some_and(|due| due > now));
}
