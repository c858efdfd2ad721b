//! Tests of the controller mutation quota.

use super::*;

impl Script {
    /// Creates a topic and returns the error code and throttle time.
    fn create_topic_as(&mut self, version: i16, name: &'static str, partitions: i32) -> (i16, i32) {
        let request = CreateTopicsRequest {
            topics: vec![topic(name, partitions, 1)],
            timeout_ms: 1000,
            validate_only: false,
        };
        self.request(version, Request::CreateTopics(&request)).committed();
        let response = self.effects.drain(..).find_map(|effect| match effect {
            Effect::Respond { response: Response::CreateTopics(response), .. } => Some(response),
            _ => None,
        });
        let response = response.expect("a response is sent");
        (response.topics[0].error_code, response.throttle_time_ms)
    }
}

/// Two partitions per second over 11 seconds allow a burst of 22, which one request may exceed.
#[test]
fn controller_mutation_rate_throttles_create_topics() {
    let mut s = Script::with_brokers(1);
    let entry = RequestEntryData {
        entity: vec![EntityData { entity_type: "client-id".into(), entity_name: None }],
        ops: vec![OpData { key: "controller_mutation_rate".into(), value: 2.0, remove: false }],
    };
    let request = AlterClientQuotasRequest { entries: vec![entry], validate_only: false };
    s.request(1, Request::AlterClientQuotas(&request)).committed();
    assert_eq!(s.create_topic_as(7, "own", 100), (0, 0), "the node itself has no quota");
    s.is_own = false;
    assert_eq!(s.create_topic_as(7, "a", 20), (0, 0));
    assert_eq!(s.create_topic_as(7, "b", 10), (0, 0), "one change may pass the quota");
    assert_eq!(s.create_topic_as(7, "c", 1), (89, 4000));
    assert_eq!(s.create_topic_as(5, "d", 2), (0, 5000), "older clients are only throttled");
    s.wait(5000);
    assert_eq!(s.create_topic_as(7, "c", 1), (0, 0));
    assert_eq!(s.create_topic_as(7, "e", 1), (89, 500));
}
