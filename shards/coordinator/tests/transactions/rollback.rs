//! The rollback of failed writes, and restarts while a transaction is being completed.

use expect_test::expect;

use crate::script::{Host, check};

#[test]
fn reload_resumes_a_transaction() {
    check(
        "a init x
         lag
         a add x t:0 t:1
         a commit x
         restart
         b list all
         mark
         b list all
         restart
         b list all",
        &expect![[r#"
            a init x
              write x Empty 1000/0
              a: 1000/0
            lag
            a add x t:0 t:1
              write x Ongoing 1000/0 t:0 t:1
              a: t:0 NONE, t:1 NONE
            a commit x
              write x PrepareCommit 1000/1 t:0 t:1
              owe t:0 the commit of 1000/1 v=2
              owe t:1 the commit of 1000/1 v=2
            restart
              owe t:0 the commit of 1000/1 v=2
              owe t:1 the commit of 1000/1 v=2
            b list all
              b: ListTransactions (transaction_states=[(transactional_id=x producer_id=1000 transaction_state=PrepareCommit)])
            mark
              write x CompleteCommit 1000/1
            b list all
              b: ListTransactions (transaction_states=[(transactional_id=x producer_id=1000 transaction_state=CompleteCommit)])
            restart
            b list all
              b: ListTransactions (transaction_states=[(transactional_id=x producer_id=1000 transaction_state=CompleteCommit)])
        "#]],
    );
}

#[test]
fn rolled_back_end_txn_leaves_the_transaction_ongoing() {
    check(
        "a init x
         a add x t:0
         hold
         a commit x
         fail
         a describe x
         a abort x
         a describe x",
        &expect![[r#"
            a init x
              write x Empty 1000/0
              a: 1000/0
            a add x t:0
              write x Ongoing 1000/0 t:0
              a: t:0 NONE
            hold
            a commit x
              write x PrepareCommit 1000/1 t:0
              owe t:0 the commit of 1000/1 v=2
            fail
              a: COORDINATOR_NOT_AVAILABLE
            a describe x
              a: DescribeTransaction (transactional_id=x transaction_state=Ongoing transaction_timeout_ms=60000 transaction_start_time_ms=10000 producer_id=1000 topics=[(topic=t partitions=[0])])
            a abort x
              write x PrepareAbort 1000/1 t:0
              owe t:0 the abort of 1000/1 v=2
              a: 1000/1
              write x CompleteAbort 1000/1
            a describe x
              a: DescribeTransaction (transactional_id=x transaction_state=CompleteAbort transaction_timeout_ms=60000 transaction_start_time_ms=10000 producer_id=1000 producer_epoch=1)
        "#]],
    );
}

#[test]
fn rolled_back_completion_is_retried() {
    check(
        "a init x
         lag
         a add x t:0
         a commit x
         hold
         mark
         a add x epoch=1 t:5
         fail
         a describe x
         a add x epoch=1 t:5
         wait 100
         a add x epoch=1 t:5",
        &expect![[r#"
            a init x
              write x Empty 1000/0
              a: 1000/0
            lag
            a add x t:0
              write x Ongoing 1000/0 t:0
              a: t:0 NONE
            a commit x
              write x PrepareCommit 1000/1 t:0
              owe t:0 the commit of 1000/1 v=2
            hold
            mark
              a: 1000/1
              write x CompleteCommit 1000/1
            a add x epoch=1 t:5
              write x Ongoing 1000/1 t:5
              a: t:5 NONE
            fail
            a describe x
              a: DescribeTransaction (transactional_id=x transaction_state=PrepareCommit transaction_timeout_ms=60000 transaction_start_time_ms=10000 producer_id=1000 producer_epoch=1)
            a add x epoch=1 t:5
              a: t:5 CONCURRENT_TRANSACTIONS
            wait 100
              write x CompleteCommit 1000/1
            a add x epoch=1 t:5
              write x Ongoing 1000/1 t:5
              a: t:5 NONE
        "#]],
    );
}

#[test]
fn rolled_back_init_producer_id_leaves_no_state() {
    check(
        "hold
         a init x
         fail
         a describe x
         a init x",
        &expect![[r#"
            hold
            a init x
              write x Empty 1000/0
              a: 1000/0
            fail
            a describe x
              a: DescribeTransaction (error_code=TRANSACTIONAL_ID_NOT_FOUND transactional_id=x)
            a init x
              write x Empty 1001/0
              a: 1001/0
        "#]],
    );
}

/// The marker is still unsent because it waits for another transaction's write, which is rolled back.
#[test]
fn unsent_marker_is_emitted_again_after_a_rollback() {
    let mut host = Host::new();
    let run = |host: &mut Host, script: &str| {
        script.lines().map(str::trim).for_each(|line| host.run(line));
    };
    run(
        &mut host,
        "b init y
         b add y t:0
         lag
         b commit y
         a init x
         a abort x",
    );
    // The log keeps the PrepareAbort record of an empty transaction, and loses its CompleteAbort record.
    host.log.pop();
    host.text.clear();
    run(
        &mut host,
        "hold
         restart
         fail
         wait 100
         mark",
    );
    expect![[r#"
        hold
        restart
          write x CompleteAbort 1001/1
          owe t:0 the commit of 1000/1 v=2
        fail
        wait 100
          write x CompleteAbort 1001/1
          owe t:0 the commit of 1000/1 v=2
        mark
          write y CompleteCommit 1000/1
    "#]]
    .assert_eq(&host.text);
}
