//! The log messages of the transaction coordinator.

use expect_test::{Expect, expect};

use crate::script::Host;

fn check(script: &str, expected: &Expect) {
    let mut host = Host::new();
    script.split(", ").for_each(|line| host.run(line));
    expected.assert_eq(&host.logged);
}

#[test]
fn transactions_that_end_normally_log_nothing() {
    check(
        "a init x, a add x t:0, a commit x, a commit x epoch=0, a add x t:0, a abort x, a init x, restart",
        &expect![""],
    );
}

#[test]
fn fencing_and_every_request_of_the_fenced_producer_are_logged() {
    check(
        "a init x, a add x t:0+1, b init x, b init x, a add x t:0, a commit x, a commit x v=1, a init x again",
        &expect![[r#"
            fenced a producer on InitProducerId; aborting its open transaction transactional.id=x producer.id=1000 producer.epoch=0 partitions=2 client.id=b client.host=/b
            rejected a request from a fenced producer transactional.id=x producer.id=1000 producer.epoch=0 current.epoch=2 api=AddPartitionsToTxn client.id=a client.host=/a
            rejected a request from a fenced producer transactional.id=x producer.id=1000 producer.epoch=0 current.epoch=2 api=EndTxn client.id=a client.host=/a
            rejected a request from a fenced producer transactional.id=x producer.id=1000 producer.epoch=0 current.epoch=2 api=EndTxn client.id=a client.host=/a
            rejected a request from a fenced producer transactional.id=x producer.id=1000 producer.epoch=0 current.epoch=2 api=InitProducerId client.id=a client.host=/a
        "#]],
    );
}

#[test]
fn a_timeout_and_the_expiry_of_a_transactional_id_are_logged() {
    check(
        "a init x timeout=5000, a add x t:0, wait 2000000",
        &expect![[r#"
            transaction timed out; aborting it and fencing its producer transactional.id=x producer.id=1000 producer.epoch=0 partitions=1 transaction.timeout.ms=5000
            transactional id expired; removing it transactional.id=x producer.id=1000 producer.epoch=1 transactional.id.expiration.ms=1000000
        "#]],
    );
}
