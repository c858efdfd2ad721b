//! Tests of the controller mutation quota.

use super::*;

impl Script {
    /// Creates a topic and returns the error code and throttle time.
    fn make(&mut self, version: i16, name: &'static str, partitions: i32) -> (i16, i32) {
        let request = CreateTopicsRequest {
            topics: vec![topic(name, partitions, 1)],
            timeout_ms: 1000,
            validate_only: false,
        };
        self.request(version, Request::CreateTopics(&request)).committed();
        let answer = self.effects.drain(..).find_map(|effect| match effect {
            Effect::Answer { response: Response::CreateTopics(answer), .. } => Some(answer),
            _ => None,
        });
        let answer = answer.expect("a response is sent");
        (answer.topics[0].error_code, answer.throttle_time_ms)
    }
}

/// Two partitions per second over 11 seconds allow a burst of 22, which one request may exceed.
#[test]
fn a_client_that_has_changed_too_much_is_refused_until_it_has_waited() {
    let mut s = Script::with_brokers(1);
    let entry = RequestEntryData {
        entity: vec![EntityData { entity_type: "client-id".into(), entity_name: None }],
        ops: vec![OpData { key: "controller_mutation_rate".into(), value: 2.0, remove: false }],
    };
    let request = AlterClientQuotasRequest { entries: vec![entry], validate_only: false };
    s.request(1, Request::AlterClientQuotas(&request)).committed();
    assert_eq!(s.make(7, "own", 100), (0, 0), "the node itself has no quota");
    s.is_own = false;
    assert_eq!(s.make(7, "a", 20), (0, 0));
    assert_eq!(s.make(7, "b", 10), (0, 0), "one change may pass the quota");
    assert_eq!(s.make(7, "c", 1), (89, 4000));
    assert_eq!(s.make(5, "d", 2), (0, 5000), "older clients are only throttled");
    s.wait(5000);
    assert_eq!(s.make(7, "c", 1), (0, 0));
    assert_eq!(s.make(7, "e", 1), (89, 500));
}
