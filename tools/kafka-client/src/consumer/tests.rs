//! Tests of the consumer against failing brokers.

use super::*;
use crate::stub::{Reply, StubRequest, brokers};
use protocol::client::fetch::{FetchResponse, FetchableTopicResponse, PartitionData};
use protocol::client::metadata::{MetadataResponse, MetadataResponseTopic};
use protocol::records::BatchBuilder;
use protocol::{ApiKey, Offset, Timestamp};
use std::sync::atomic::{AtomicUsize, Ordering};

fn consumer(servers: &[String], subscription: Subscription, settings: &[(&str, &str)]) -> Consumer {
    let mut props: Props = settings.iter().map(|&(key, value)| (key.to_owned(), value.to_owned())).collect();
    props.insert("bootstrap.servers".to_owned(), servers.join(","));
    props.insert("auto.offset.reset".to_owned(), "earliest".to_owned());
    Consumer::new(props, subscription).unwrap()
}

fn partitions(count: i32) -> Subscription {
    Subscription::Partitions((0..count).map(|index| ("t".to_owned(), index)).collect())
}

/// Responds to a Fetch with one record in the partition that the node leads.
fn a_record(request: &StubRequest<'_>) -> Reply {
    let mut batch = BatchBuilder::new(Offset::ZERO);
    batch.append(Timestamp(0), None, Some(b"v"), []);
    let row = PartitionData {
        partition_index: request.node,
        records: Some(batch.finish().into()),
        ..PartitionData::default()
    };
    let topic = FetchableTopicResponse { topic: "t".into(), partitions: vec![row], ..Default::default() };
    request.reply(&FetchResponse { responses: vec![topic], ..FetchResponse::default() })
}

fn soon() -> Instant {
    Instant::now() + Duration::from_secs(20)
}

#[test]
fn fetch_is_retried_after_request_timeout() {
    let fetches = AtomicUsize::new(0);
    let servers = brokers(1, &[0], move |request| match request.key {
        ApiKey::Fetch if fetches.fetch_add(1, Ordering::Relaxed) == 0 => Reply::NoResponse,
        ApiKey::Fetch => a_record(request),
        _ => Reply::Default,
    });
    let settings = [("request.timeout.ms", "200"), ("fetch.max.wait.ms", "10")];
    let mut consumer = consumer(&servers, partitions(1), &settings);
    assert!(consumer.poll(soon()).unwrap().is_some());
}

#[test]
fn unresponsive_broker_delays_only_its_own_partitions() {
    let servers = brokers(2, &[0, 1], |request| match request.key {
        _ if request.node == 0 => Reply::NoResponse,
        ApiKey::Fetch => a_record(request),
        _ => Reply::Default,
    });
    let mut consumer = consumer(&servers[1..], partitions(2), &[("request.timeout.ms", "60000")]);
    let fetched = consumer.poll(soon()).unwrap().expect("broker 1 responds");
    assert_eq!(fetched.partition, 1);
}

#[test]
fn poll_fails_with_topic_authorization_failed() {
    let servers = brokers(1, &[0], |request| {
        if request.key != ApiKey::Metadata {
            return Reply::Default;
        }
        let topic = MetadataResponseTopic {
            error_code: ErrorCode::TopicAuthorizationFailed.code(),
            name: Some("t".into()),
            ..MetadataResponseTopic::default()
        };
        request.reply(&MetadataResponse { topics: vec![topic], ..MetadataResponse::default() })
    });
    for subscription in [Subscription::Topics(vec!["t".to_owned()]), partitions(1)] {
        let mut consumer = consumer(&servers, subscription, &[("group.id", "g")]);
        let exception = consumer.poll(soon()).unwrap_err();
        assert_eq!(exception, Exception::unauthorized(&["t"]));
    }
}

/// Consumes two partitions with sessions. Each step has the expected request, as session id, epoch,
/// partitions and forgotten partitions, and the response to it.
fn check_session(steps: Vec<(&'static str, FetchResponse<'static>)>) {
    let (expected, responses): (Vec<_>, Vec<_>) = steps.into_iter().unzip();
    let (sender, requests) = std::sync::mpsc::channel();
    let fetches = AtomicUsize::new(0);
    let servers = brokers(1, &[0, 0], move |request| {
        if request.key != ApiKey::Fetch {
            return Reply::Default;
        }
        let Some(response) = responses.get(fetches.fetch_add(1, Ordering::Relaxed)) else {
            return Reply::NoResponse;
        };
        let fetch: protocol::client::fetch::FetchRequest<'_> = request.read();
        let named: Vec<_> =
            fetch.topics.iter().flat_map(|it| &it.partitions).map(|it| it.partition).collect();
        let forgotten: Vec<_> = fetch.forgotten_topics_data.iter().flat_map(|it| &it.partitions).collect();
        sender.send(format!("{} {} {named:?} {forgotten:?}", fetch.session_id, fetch.session_epoch)).unwrap();
        request.reply(response)
    });
    let mut consumer = consumer(&servers, partitions(2), &[]).with_fetch_sessions();
    let deadline = soon();
    let mut seen = Vec::new();
    while seen.len() < expected.len() && Instant::now() < deadline {
        consumer.poll(Instant::now() + Duration::from_millis(10)).unwrap();
        seen.extend(requests.try_iter());
    }
    assert_eq!(seen, expected);
}

fn in_session(session_id: i32, partitions: Vec<PartitionData<'static>>) -> FetchResponse<'static> {
    let topic = FetchableTopicResponse { topic: "t".into(), partitions, ..Default::default() };
    FetchResponse { session_id, responses: vec![topic], ..Default::default() }
}

#[test]
fn incremental_fetch_names_only_changed_partitions() {
    let mut batch = BatchBuilder::new(Offset::ZERO);
    batch.append(Timestamp(0), None, Some(b"v"), []);
    let record =
        PartitionData { partition_index: 1, records: Some(batch.finish().into()), ..Default::default() };
    let moved = PartitionData { error_code: ErrorCode::NotLeaderOrFollower.code(), ..Default::default() };
    check_session(vec![
        ("0 0 [0, 1] []", in_session(7, vec![])),
        ("7 1 [] []", in_session(7, vec![record])),
        ("7 2 [1] []", in_session(7, vec![moved])),
        ("7 3 [] [0]", in_session(7, vec![])),
    ]);
}

#[test]
fn full_fetch_follows_a_session_that_was_declined_or_lost() {
    let error = |code: ErrorCode| FetchResponse { error_code: code.code(), ..Default::default() };
    check_session(vec![
        ("0 0 [0, 1] []", in_session(0, vec![])),
        ("0 0 [0, 1] []", in_session(7, vec![])),
        ("7 1 [] []", error(ErrorCode::InvalidFetchSessionEpoch)),
        ("7 0 [0, 1] []", in_session(8, vec![])),
        ("8 1 [] []", error(ErrorCode::FetchSessionIdNotFound)),
        ("0 0 [0, 1] []", in_session(9, vec![])),
    ]);
}
