//! EndTxn: how transactions end.

use expect_test::expect;

use crate::script::check;

/// KIP-890: the response carries the next epoch, and a retry is recognized.
#[test]
fn end_txn_bumps_the_producer_epoch() {
    check(
        "a init x
         a add x t:0 t:1 u:0
         a commit x
         a commit x epoch=0
         a abort x epoch=0
         a add x t:0
         a abort x
         a abort x epoch=1
         a commit x epoch=1
         a commit x",
        &expect![[r#"
            a init x
              write x Empty 1000/0
              a: 1000/0
            a add x t:0 t:1 u:0
              write x Ongoing 1000/0 t:0 t:1 u:0
              a: t:0 NONE, t:1 NONE, u:0 NONE
            a commit x
              write x PrepareCommit 1000/1 t:0 t:1 u:0
              owe t:0 the commit of 1000/1 v=2
              owe t:1 the commit of 1000/1 v=2
              owe u:0 the commit of 1000/1 v=2
              a: 1000/1
              write x CompleteCommit 1000/1
            a commit x epoch=0
              a: 1000/1
            a abort x epoch=0
              a: INVALID_TXN_STATE
            a add x t:0
              write x Ongoing 1000/1 t:0
              a: t:0 NONE
            a abort x
              write x PrepareAbort 1000/2 t:0
              owe t:0 the abort of 1000/2 v=2
              a: 1000/2
              write x CompleteAbort 1000/2
            a abort x epoch=1
              a: 1000/2
            a commit x epoch=1
              a: INVALID_TXN_STATE
            a commit x
              write x PrepareCommit 1000/3
              a: 1000/3
              write x CompleteCommit 1000/3
        "#]],
    );
}

#[test]
fn end_txn_before_v5_keeps_the_producer_epoch() {
    check(
        "a init x v=4
         a add x v=3 t:0
         a commit x v=4
         a commit x v=4
         a abort x v=4
         a add x v=3 t:0
         a abort x v=4
         a abort x v=4
         a commit x v=4",
        &expect![[r#"
            a init x v=4
              write x Empty 1000/0
              a: 1000/0
            a add x v=3 t:0
              write x Ongoing 1000/0 t:0
              a: t:0 NONE
            a commit x v=4
              write x PrepareCommit 1000/0 t:0
              owe t:0 the commit of 1000/0 v=0
              a: -1/-1
              write x CompleteCommit 1000/0
            a commit x v=4
              write x CompleteCommit 1000/0
              a: -1/-1
            a abort x v=4
              write x CompleteCommit 1000/0
              a: INVALID_TXN_STATE
            a add x v=3 t:0
              write x Ongoing 1000/0 t:0
              a: t:0 NONE
            a abort x v=4
              write x PrepareAbort 1000/0 t:0
              owe t:0 the abort of 1000/0 v=0
              a: -1/-1
              write x CompleteAbort 1000/0
            a abort x v=4
              write x CompleteAbort 1000/0
              a: -1/-1
            a commit x v=4
              write x CompleteAbort 1000/0
              a: INVALID_TXN_STATE
        "#]],
    );
}

#[test]
fn only_end_txn_v5_can_end_an_empty_transaction() {
    check(
        "a init x
         a commit x
         a abort x
         a abort x
         a abort x v=4
         b init y
         b abort y v=4",
        &expect![[r#"
            a init x
              write x Empty 1000/0
              a: 1000/0
            a commit x
              write x PrepareCommit 1000/1
              a: 1000/1
              write x CompleteCommit 1000/1
            a abort x
              write x PrepareAbort 1000/2
              a: 1000/2
              write x CompleteAbort 1000/2
            a abort x
              write x PrepareAbort 1000/3
              a: 1000/3
              write x CompleteAbort 1000/3
            a abort x v=4
              write x CompleteAbort 1000/3
              a: -1/-1
            b init y
              write y Empty 1001/0
              b: 1001/0
            b abort y v=4
              write y Empty 1001/0
              b: INVALID_TXN_STATE
        "#]],
    );
}

/// The response waits briefly for the markers, so that the next transaction can start at once.
#[test]
fn end_txn_responds_after_its_markers_or_a_timeout() {
    check(
        "a init x
         lag
         a add x t:0 t:1
         a commit x
         a describe x
         a add x epoch=1 t:0
         a commit x
         a abort x
         b init x
         wait 19
         wait 1
         a abort x
         a abort x v=4
         mark
         a add x t:0",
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
            a describe x
              a: DescribeTransaction (transactional_id=x transaction_state=PrepareCommit transaction_timeout_ms=60000 transaction_start_time_ms=10000 producer_id=1000 producer_epoch=1 topics=[(topic=t partitions=[0, 1])])
            a add x epoch=1 t:0
              a: t:0 CONCURRENT_TRANSACTIONS
            a commit x
              a: CONCURRENT_TRANSACTIONS
            a abort x
              a: CONCURRENT_TRANSACTIONS
            b init x
              b: CONCURRENT_TRANSACTIONS
            wait 19
            wait 1
              a: 1000/1
            a abort x
              a: CONCURRENT_TRANSACTIONS
            a abort x v=4
              a: CONCURRENT_TRANSACTIONS
            mark
              write x CompleteCommit 1000/1
            a add x t:0
              write x Ongoing 1000/1 t:0
              a: t:0 NONE
        "#]],
    );
}

#[test]
fn add_partitions_to_txn_with_verify_only_accepts_only_partitions_of_the_ongoing_transaction() {
    check(
        "a init x
         a verify x t:0
         a add x v=3 t:0
         a verify x t:0 t:1
         a verify x epoch=7 t:0
         a verify x producer=7 t:0
         lag
         a commit x v=4
         a verify x t:0",
        &expect![[r#"
            a init x
              write x Empty 1000/0
              a: 1000/0
            a verify x t:0
              a: t:0 TRANSACTION_ABORTABLE
            a add x v=3 t:0
              write x Ongoing 1000/0 t:0
              a: t:0 NONE
            a verify x t:0 t:1
              a: t:0 NONE, t:1 TRANSACTION_ABORTABLE
            a verify x epoch=7 t:0
              a: t:0 PRODUCER_FENCED
            a verify x producer=7 t:0
              a: t:0 INVALID_PRODUCER_ID_MAPPING
            lag
            a commit x v=4
              write x PrepareCommit 1000/0 t:0
              owe t:0 the commit of 1000/0 v=0
            a verify x t:0
              a: t:0 CONCURRENT_TRANSACTIONS
        "#]],
    );
}

/// Any client with the producer id and epoch can end the transaction, as Flink does after a restart.
#[test]
fn end_txn_is_accepted_from_another_client() {
    check(
        "a init x 2pc v=6
         a init x
         a add x t:0
         restart
         b commit x producer=1000 epoch=0",
        &expect![[r#"
            a init x 2pc v=6
              a: TRANSACTIONAL_ID_AUTHORIZATION_FAILED
            a init x
              write x Empty 1000/0
              a: 1000/0
            a add x t:0
              write x Ongoing 1000/0 t:0
              a: t:0 NONE
            restart
            b commit x producer=1000 epoch=0
              write x PrepareCommit 1000/1 t:0
              owe t:0 the commit of 1000/1 v=2
              b: 1000/1
              write x CompleteCommit 1000/1
        "#]],
    );
}

#[test]
fn topic_added_without_partitions_does_not_block_end_txn() {
    check(
        "a init x
         a add x t:
         a commit x
         a describe x",
        &expect![[r#"
            a init x
              write x Empty 1000/0
              a: 1000/0
            a add x t:
              write x Ongoing 1000/0
              a: 
            a commit x
              write x PrepareCommit 1000/1
              a: 1000/1
              write x CompleteCommit 1000/1
            a describe x
              a: DescribeTransaction (transactional_id=x transaction_state=CompleteCommit transaction_timeout_ms=60000 transaction_start_time_ms=10000 producer_id=1000 producer_epoch=1)
        "#]],
    );
}

/// kafka-clients retries an abort with the same epoch, and takes PRODUCER_FENCED and INVALID_TXN_STATE as
/// fatal. It also aborts transactions that have added no partition, possibly while the previous one is still
/// being completed.
#[test]
fn a_retried_abort_succeeds_after_lost_responses_rollbacks_reloads_and_timeouts() {
    let previous_ends = [
        "a commit x",
        "a abort x",
        "lag, a commit x, wait 20",
        "lag, a commit x, wait 20, restart",
        "lag, a commit x, wait 20, hold, mark, fail",
    ];
    let lost_attempts = [
        "wait 1",
        "ABORT",
        "ABORT, restart",
        "lag, ABORT, wait 20, ABORT, restart, ABORT",
        "mark, hold, ABORT, fail",
        "hold, ABORT, restart, let",
        "lag, ABORT, hold, mark, fail, ABORT",
        "wait 80000",
        "wait 80000, restart",
    ];
    for previous in previous_ends {
        for added in ["wait 1", "a add x t:0"] {
            for attempts in lost_attempts {
                let script =
                    format!("a init x, a add x t:1, {previous}, {added}, {attempts}, mark, wait 200, ABORT");
                let mut host = crate::script::Host::new();
                script.split(", ").for_each(|line| host.run(&line.replace("ABORT", "a abort x epoch=1")));
                let mut responses = host.text.lines().filter_map(|line| line.strip_prefix("  a: "));
                assert_eq!(responses.next_back(), Some("1000/2"), "{}", host.text);
                let is_fatal = |response: &str| response.contains("FENCED") || response.contains("INVALID");
                assert!(!responses.any(is_fatal), "{}", host.text);
            }
        }
    }
}

/// The transaction may have begun at a successor that this coordinator has not heard of (KAFKA-21181). The
/// write then fails, and the host responds with NOT_COORDINATOR.
#[test]
fn commit_of_an_empty_transaction_bumps_the_epoch() {
    for (previous, epoch) in [("wait 1", 0), ("a commit x", 1), ("a abort x", 1)] {
        let mut host = crate::script::Host::new();
        host.run("a init x");
        if epoch > 0 {
            host.run("a add x t:0");
        }
        host.run(previous);
        host.run("a commit x");
        let next = format!("1000/{}", epoch + 1);
        let expected =
            format!("write x PrepareCommit {next}\n  a: {next}\n  write x CompleteCommit {next}\n");
        assert!(host.text.ends_with(&expected), "{}", host.text);
        host.run("restart");
        host.run(&format!("a commit x epoch={epoch}"));
        assert!(host.text.ends_with(&format!("  a: {next}\n")), "{}", host.text);
    }
}

/// A request may also follow a whole transaction at the successor, or have no epoch to tell it by.
#[test]
fn end_txn_that_may_be_of_a_later_transaction_gets_its_response_only_after_a_write() {
    for (previous, end, response) in [
        ("a commit x v=4", "a commit x v=4", "-1/-1"),
        ("a abort x v=4", "a abort x v=4", "-1/-1"),
        ("a commit x v=4", "a abort x v=4", "INVALID_TXN_STATE"),
        ("a commit x", "a commit x epoch=2", "PRODUCER_FENCED"),
        ("wait 1", "a commit x epoch=1", "PRODUCER_FENCED"),
    ] {
        let mut host = crate::script::Host::new();
        ["a init x", "a add x t:0", previous].into_iter().for_each(|line| host.run(line));
        let state = host.text.lines().rfind(|line| line.starts_with("  write")).expect("a record").to_owned();
        host.run(end);
        assert!(host.text.ends_with(&format!("{state}\n  a: {response}\n")), "{}", host.text);
        assert!(host.text.rfind(&state) > host.text.rfind(end), "{}", host.text);
    }
}

#[test]
fn transaction_whose_first_record_a_power_loss_may_have_taken_is_not_committed() {
    let mut host = crate::script::Host::new();

    ["a init x", "hold", "a add x t:0", "restart", "let", "a commit x"]
        .into_iter()
        .for_each(|line| host.run(line));
    assert!(host.text.ends_with("  write x Empty 1000/0\n  a: INVALID_TXN_STATE\n"), "{}", host.text);
    ["a abort x", "a commit x"].into_iter().for_each(|line| host.run(line));
    assert!(host.text.ends_with("  a: 1000/2\n  write x CompleteCommit 1000/2\n"), "{}", host.text);
}

/// The producer may have gone on to a later transaction, whose records the log has lost.
#[test]
fn coordinators_own_transitions_do_not_make_a_loaded_transaction_count_as_empty() {
    let completed = ["lag", "a commit x", "restart", "mark"];
    let timed_out = ["wait 1", "wait 1", "restart", "wait 80000"];
    for lines in [completed, timed_out] {
        let mut host = crate::script::Host::new();
        ["a init x", "a add x t:0"].into_iter().chain(lines).for_each(|line| host.run(line));
        host.run("a commit x epoch=1");
        assert!(host.text.ends_with("  a: INVALID_TXN_STATE\n"), "{}", host.text);
    }
}
