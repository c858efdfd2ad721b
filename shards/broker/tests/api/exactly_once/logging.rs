//! The log messages of partitions and coordinators about fenced producers.

use super::*;

const REJECTED: &str = "rejected a request from a fenced producer";

#[test]
fn requests_of_a_fenced_producer_are_logged_and_rate_limited() {
    let mut script = Script::new();
    script.begin().expect("it lives");
    script.write(0, "a").expect("it lives");
    script.commit(7).expect("it lives");
    let produce = script.batch(1, "b");
    let offsets = script.offsets(8);
    let end = script.ending(true);
    script.begin().expect("it lives");
    assert_eq!(script.rig.lines("fenced a producer on InitProducerId"), 1);
    assert_eq!(script.rig.request(12, &produce).responses[0].partition_responses[0].error_code, 47);
    assert_eq!(script.rig.request(5, &offsets).topics[0].partitions[0].error_code, 47);
    assert_eq!(script.rig.request(5, &end).error_code, 90);
    let lines = script.rig.seen().lines.iter().filter(|line| line.starts_with(REJECTED));
    let lines: Vec<String> = lines.cloned().collect();
    let expected = [["Produce", "t-0"], ["TxnOffsetCommit", "group"], ["EndTxn", "current.epoch"]];
    assert_eq!(lines.len(), expected.len(), "{lines:?}");
    for (line, words) in lines.iter().zip(expected) {
        let ids = ["transactional.id", "tx", "producer.id", "1000", "producer.epoch"];
        assert!(words.iter().chain(&ids).all(|word| line.contains(word)), "{line}");
    }
    for _ in 0..300 {
        script.rig.request(12, &produce);
        script.rig.request(5, &offsets);
        script.rig.request(5, &end);
    }
    assert!(script.rig.lines(REJECTED) <= 200 + 2 * 50, "the limits of a shard and of two coordinators");
}
