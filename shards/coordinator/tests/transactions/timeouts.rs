//! Transaction timeouts and the expiration of transactional ids.

use expect_test::expect;

use crate::script::check;

#[test]
fn transaction_is_aborted_after_its_timeout() {
    check(
        "a init x timeout=15000
         a add x t:0
         wait 15000
         wait 10000
         a add x t:1
         a commit x
         a abort x
         a add x t:1",
        &expect![[r#"
            a init x timeout=15000
              write x Empty 1000/0
              a: 1000/0
            a add x t:0
              write x Ongoing 1000/0 t:0
              a: t:0 NONE
            wait 15000
            wait 10000
              write x PrepareAbort 1000/1 t:0
              owe t:0 the abort of 1000/1 v=2
              write x CompleteAbort 1000/1
            a add x t:1
              a: t:1 PRODUCER_FENCED
            a commit x
              a: PRODUCER_FENCED
            a abort x
              a: 1000/1
            a add x t:1
              write x Ongoing 1000/1 t:1
              a: t:1 NONE
        "#]],
    );
}

#[test]
fn timeout_fences_a_producer_before_transaction_version_2() {
    check(
        "version 1
         a init x v=4 timeout=1000
         a add x v=3 t:0
         wait 10000
         a commit x v=4
         a init x v=4",
        &expect![[r#"
            version 1
            a init x v=4 timeout=1000
              write x Empty 1000/0
              a: 1000/0
            a add x v=3 t:0
              write x Ongoing 1000/0 t:0
              a: t:0 NONE
            wait 10000
              write x PrepareAbort 1000/1 t:0
              owe t:0 the abort of 1000/1 v=0
              write x CompleteAbort 1000/1
            a commit x v=4
              a: PRODUCER_FENCED
            a init x v=4
              write x Empty 1000/2
              a: 1000/2
        "#]],
    );
}

/// KAFKA-20785.
#[test]
fn commit_after_a_timeout_is_fenced_in_every_version_and_after_a_restart() {
    for transaction_version in [0, 1, 2] {
        let mut host = crate::script::Host::new();
        host.settings.version = transaction_version;
        // The producer has ended its previous transaction itself.
        for line in ["a init x timeout=1000", "a add x t:0", "a abort x", "a add x t:0", "wait 20000"] {
            host.run(line);
        }
        for _ in 0..2 {
            for (request, error) in
                [("v=1", "INVALID_PRODUCER_EPOCH"), ("v=4", "PRODUCER_FENCED"), ("v=5", "PRODUCER_FENCED")]
            {
                host.run(&format!("a commit x {request}"));
                assert!(host.text.ends_with(&format!("a: {error}\n")), "{}", host.text);
            }
            host.run("restart");
        }
    }
}

/// KIP-939. As in Kafka 4.4, a new producer cannot keep the prepared transaction.
#[test]
fn two_phase_commit_transaction_never_times_out() {
    let mut host = crate::script::Host::new();
    host.settings.is_two_phase_on = true;
    host.run("a init x 2pc v=6 timeout=1");
    host.run("a add x t:0");
    host.run("wait 100000000");
    host.run("a commit x");
    expect![[r#"
        a init x 2pc v=6 timeout=1
          write x Empty 1000/0
          a: 1000/0
        a add x t:0
          write x Ongoing 1000/0 t:0
          a: t:0 NONE
        wait 100000000
        a commit x
          write x PrepareCommit 1000/1 t:0
          owe t:0 the commit of 1000/1 v=2
          a: 1000/1
          write x CompleteCommit 1000/1
    "#]]
    .assert_eq(&host.text);
}

#[test]
fn unused_transactional_ids_expire() {
    check(
        "a init x
         b init y
         b add y t:0
         b abort y
         c init z timeout=900000
         wait 600000
         c add z t:0
         wait 600000
         a describe x
         a add x t:0
         c describe z",
        &expect![[r#"
            a init x
              write x Empty 1000/0
              a: 1000/0
            b init y
              write y Empty 1001/0
              b: 1001/0
            b add y t:0
              write y Ongoing 1001/0 t:0
              b: t:0 NONE
            b abort y
              write y PrepareAbort 1001/1 t:0
              owe t:0 the abort of 1001/1 v=2
              b: 1001/1
              write y CompleteAbort 1001/1
            c init z timeout=900000
              write z Empty 1002/0
              c: 1002/0
            wait 600000
            c add z t:0
              write z Ongoing 1002/0 t:0
              c: t:0 NONE
            wait 600000
              write x gone
              write y gone
            a describe x
              a: DescribeTransaction (error_code=TRANSACTIONAL_ID_NOT_FOUND transactional_id=x)
            a add x t:0
              a: t:0 INVALID_PRODUCER_ID_MAPPING
            c describe z
              c: DescribeTransaction (transactional_id=z transaction_state=Ongoing transaction_timeout_ms=900000 transaction_start_time_ms=610000 producer_id=1002 topics=[(topic=t partitions=[0])])
        "#]],
    );
}
