//! Fetches that get no session, or lose theirs: too many partitions, or unknown or denied ones.

use protocol::client::fetch::{FetchPartition, FetchRequest, FetchResponse, FetchTopic, ForgottenTopic};
use protocol::enums::AclOperation::{All, Read};
use protocol::enums::ResourceType::Topic;
use sim::rig::Rig;
use sim::rig::acls::{ANYONE, AUTHORIZER, allow, deny, publish};
use sim::rig::clients::PLAIN;
use sim::rig::records::uuid;

const LIMIT: (&str, &str) = ("max.partitions.per.fetch.session", "3");

/// Topic `t` has the id 1 and four partitions, and `secret` the id 2 and one.
fn started(settings: &[(&'static str, &str)]) -> Rig {
    let mut rig = Rig::shards(settings);
    rig.topic("t", 1, 4);
    rig.topic("secret", 2, 1);
    publish(&mut rig, &[allow(ANYONE, All, Topic, "*"), deny(ANYONE, Read, Topic, "secret")]);
    rig
}

fn topic(id: u8, partitions: &[i32]) -> FetchTopic<'static> {
    let partition = |&partition| FetchPartition { partition, partition_max_bytes: 999, ..Default::default() };
    FetchTopic {
        topic_id: uuid(id),
        partitions: partitions.iter().map(partition).collect(),
        ..Default::default()
    }
}

fn full(topics: Vec<FetchTopic<'static>>) -> FetchRequest<'static> {
    FetchRequest { max_bytes: 1 << 20, session_epoch: 0, topics, ..Default::default() }
}

fn next(session_id: i32, session_epoch: i32, topics: Vec<FetchTopic<'static>>) -> FetchRequest<'static> {
    FetchRequest { session_id, session_epoch, ..full(topics) }
}

/// Whether the response has a session, and the error code of each partition.
fn outcome(response: &FetchResponse<'_>) -> (bool, Vec<i16>) {
    assert_eq!(response.error_code, 0);
    let rows = response.responses.iter().flat_map(|topic| &topic.partitions);
    (response.session_id != 0, rows.map(|row| row.error_code).collect())
}

#[test]
fn a_full_fetch_above_the_partition_limit_gets_no_session() {
    let mut rig = started(&[LIMIT]);
    assert_eq!(outcome(&rig.request(13, &full(vec![topic(1, &[0, 1, 2])]))), (true, vec![0; 3]));
    assert_eq!(outcome(&rig.request(13, &full(vec![topic(1, &[0, 1, 2, 3])]))), (false, vec![0; 4]));
}

#[test]
fn a_session_that_grows_above_the_partition_limit_ends_with_a_full_response() {
    let mut rig = started(&[LIMIT]);
    let id = rig.request(13, &full(vec![topic(1, &[0, 1, 2])])).session_id;
    let forgotten = ForgottenTopic { topic_id: uuid(1), partitions: vec![0], ..Default::default() };
    let swap = FetchRequest { forgotten_topics_data: vec![forgotten], ..next(id, 1, vec![topic(1, &[3])]) };
    assert_eq!(outcome(&rig.request(13, &swap)), (true, vec![0]));
    assert_eq!(outcome(&rig.request(13, &next(id, 2, vec![topic(1, &[0])]))), (false, vec![0; 4]));
    assert_eq!(rig.request(13, &next(id, 3, Vec::new())).error_code, 70);
}

#[test]
fn the_partition_limit_applies_to_the_replica_fetchers_of_kafka_only() {
    for (client_id, replica_id, has_session) in
        [("broker-2-fetcher-0", 2, false), ("node-2", 2, true), ("node-2", -1, false)]
    {
        let mut rig = started(&[LIMIT]);
        let conn = rig.connect(0, PLAIN);
        rig.set_client_id(conn, client_id.to_owned());
        let sent =
            rig.send_over(conn, 13, &FetchRequest { replica_id, ..full(vec![topic(1, &[0, 1, 2, 3])]) });
        assert_eq!(
            outcome(&rig.take_response(sent).expect("it does not wait")).0,
            has_session,
            "{client_id}"
        );
    }
}

#[test]
fn no_session_keeps_an_unknown_or_denied_partition() {
    for (absent, code) in [(topic(1, &[9]), 3), (topic(9, &[0]), 100), (topic(2, &[0]), 29)] {
        let mut rig = started(&[AUTHORIZER, ("max.incremental.fetch.session.cache.slots", "1")]);
        let id = rig.request(13, &full(vec![topic(1, &[0])])).session_id;
        let larger = full(vec![topic(1, &[0, 1]), absent.clone()]);
        assert_eq!(outcome(&rig.request(13, &larger)), (false, vec![0, 0, code]));
        assert_eq!(outcome(&rig.request(13, &next(id, 1, Vec::new()))), (true, vec![]), "it is not evicted");
        assert_eq!(outcome(&rig.request(13, &next(id, 2, vec![absent]))), (false, vec![code]));
        assert_eq!(rig.request(13, &next(id, 3, Vec::new())).error_code, 70);
    }
}

#[test]
fn a_session_ends_when_its_topic_is_denied() {
    let mut rig = started(&[AUTHORIZER]);
    let id = rig.request(13, &full(vec![topic(1, &[0])])).session_id;
    publish(&mut rig, &[deny(ANYONE, Read, Topic, "t")]);
    assert_eq!(outcome(&rig.request(13, &next(id, 1, Vec::new()))), (false, vec![29]));
}

#[test]
fn a_follower_keeps_its_session_with_a_partition_that_the_leader_does_not_know_yet() {
    let mut rig = started(&[]);
    let response = rig.request(13, &FetchRequest { replica_id: 2, ..full(vec![topic(9, &[0])]) });
    assert_eq!(outcome(&response), (true, vec![100]));
    let request = FetchRequest { replica_id: 2, ..next(response.session_id, 1, Vec::new()) };
    assert_eq!(outcome(&rig.request(13, &request)), (true, vec![100]));
}

#[test]
fn a_full_fetch_of_no_partition_gets_no_session() {
    assert_eq!(outcome(&started(&[]).request(13, &full(Vec::new()))), (false, vec![]));
}
