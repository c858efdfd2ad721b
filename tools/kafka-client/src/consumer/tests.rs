//! The consumer against brokers that fail it.

use super::*;
use crate::stub::{Asked, Reply, brokers};
use protocol::client::fetch::{FetchResponse, FetchableTopicResponse, PartitionData};
use protocol::client::metadata::{MetadataResponse, MetadataResponseTopic};
use protocol::records::BatchBuilder;
use protocol::{ApiKey, Offset, Timestamp};
use std::sync::atomic::{AtomicUsize, Ordering};

fn consumer(servers: &[String], wanted: Wanted, settings: &[(&str, &str)]) -> Consumer {
    let mut props: Props = settings.iter().map(|&(key, value)| (key.to_owned(), value.to_owned())).collect();
    props.insert("bootstrap.servers".to_owned(), servers.join(","));
    props.insert("auto.offset.reset".to_owned(), "earliest".to_owned());
    Consumer::new(props, wanted).unwrap()
}

fn partitions(count: i32) -> Wanted {
    Wanted::Partitions((0..count).map(|index| ("t".to_owned(), index)).collect())
}

/// Answers a Fetch with one record in each of the partitions that the node leads.
fn a_record(asked: &Asked<'_>) -> Reply {
    let mut batch = BatchBuilder::new(Offset::ZERO);
    batch.append(Timestamp(0), None, Some(b"v"), []);
    let row = PartitionData {
        partition_index: asked.node,
        records: Some(batch.finish().into()),
        ..PartitionData::default()
    };
    let topic = FetchableTopicResponse { topic: "t".into(), partitions: vec![row], ..Default::default() };
    asked.reply(&FetchResponse { responses: vec![topic], ..FetchResponse::default() })
}

fn soon() -> Instant {
    Instant::now() + Duration::from_secs(20)
}

#[test]
fn a_leader_that_falls_silent_is_asked_again() {
    let fetches = AtomicUsize::new(0);
    let servers = brokers(1, &[0], move |request| match request.key {
        ApiKey::Fetch if fetches.fetch_add(1, Ordering::Relaxed) == 0 => Reply::Silence,
        ApiKey::Fetch => a_record(request),
        _ => Reply::Usual,
    });
    let settings = [("request.timeout.ms", "200"), ("fetch.max.wait.ms", "10")];
    let mut consumer = consumer(&servers, partitions(1), &settings);
    assert!(consumer.poll(soon()).unwrap().is_some());
}

#[test]
fn a_silent_broker_holds_up_its_own_partitions_alone() {
    let servers = brokers(2, &[0, 1], |request| match request.key {
        _ if request.node == 0 => Reply::Silence,
        ApiKey::Fetch => a_record(request),
        _ => Reply::Usual,
    });
    let mut consumer = consumer(&servers[1..], partitions(2), &[("request.timeout.ms", "60000")]);
    let fetched = consumer.poll(soon()).unwrap().expect("the other one answers");
    assert_eq!(fetched.partition, 1);
}

#[test]
fn a_topic_that_may_not_be_read_is_an_error() {
    const UNAUTHORIZED: i16 = 29;
    let servers = brokers(1, &[0], |request| {
        if request.key != ApiKey::Metadata {
            return Reply::Usual;
        }
        let topic = MetadataResponseTopic {
            error_code: UNAUTHORIZED,
            name: Some("t".into()),
            ..MetadataResponseTopic::default()
        };
        request.reply(&MetadataResponse { topics: vec![topic], ..MetadataResponse::default() })
    });
    for wanted in [Wanted::Topics(vec!["t".to_owned()]), partitions(1)] {
        let mut consumer = consumer(&servers, wanted, &[("group.id", "g")]);
        let exception = consumer.poll(soon()).unwrap_err();
        assert_eq!(exception, Exception::unauthorized(&["t"]));
    }
}
