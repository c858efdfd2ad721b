//! InitProducerId: fencing, epoch bumps and producer id rotation.

use coordinator::transactions::state::{State, Transaction};
use expect_test::{Expect, expect};
use protocol::{ProducerEpoch, ProducerId};

use crate::script::{Host, check};

#[test]
fn init_producer_id_fences_the_previous_producer() {
    check(
        "a init x
         a add x t:0
         b init x
         a add x t:1
         a commit x
         b init x
         b add x t:0
         b commit x",
        &expect![[r#"
            a init x
              write x Empty 1000/0
              a: 1000/0
            a add x t:0
              write x Ongoing 1000/0 t:0
              a: t:0 NONE
            b init x
              write x PrepareAbort 1000/1 t:0
              owe t:0 the abort of 1000/1 v=2
              b: CONCURRENT_TRANSACTIONS
              write x CompleteAbort 1000/1
            a add x t:1
              a: t:1 PRODUCER_FENCED
            a commit x
              a: PRODUCER_FENCED
            b init x
              write x Empty 1000/2
              b: 1000/2
            b add x t:0
              write x Ongoing 1000/2 t:0
              b: t:0 NONE
            b commit x
              write x PrepareCommit 1000/3 t:0
              owe t:0 the commit of 1000/3 v=2
              b: 1000/3
              write x CompleteCommit 1000/3
        "#]],
    );
}

/// PRODUCER_FENCED needs InitProducerId v4, or v2 of the other APIs.
#[test]
fn fenced_old_clients_get_invalid_producer_epoch() {
    check(
        "a init x
         b init x
         a add x v=1 t:0
         a add x v=2 t:0
         a commit x v=1
         a commit x v=2
         a init x again v=3
         a init x again v=4",
        &expect![[r#"
            a init x
              write x Empty 1000/0
              a: 1000/0
            b init x
              write x Empty 1000/1
              b: 1000/1
            a add x v=1 t:0
              a: t:0 INVALID_PRODUCER_EPOCH
            a add x v=2 t:0
              a: t:0 PRODUCER_FENCED
            a commit x v=1
              a: INVALID_PRODUCER_EPOCH
            a commit x v=2
              a: PRODUCER_FENCED
            a init x again v=3
              a: INVALID_PRODUCER_EPOCH
            a init x again v=4
              a: PRODUCER_FENCED
        "#]],
    );
}

#[test]
fn invalid_init_producer_id_is_rejected() {
    check(
        r#"a init ""
         a init x timeout=0
         a init x timeout=900001
         a init x producer=5
         a init x epoch=5
         a init x 2pc v=6
         a init x keep v=6
         a add "" t:0
         a add x t:0
         a commit ""
         a commit x"#,
        &expect![[r#"
            a init ""
              a: INVALID_REQUEST
            a init x timeout=0
              a: INVALID_TRANSACTION_TIMEOUT
            a init x timeout=900001
              a: INVALID_TRANSACTION_TIMEOUT
            a init x producer=5
              a: INVALID_REQUEST
            a init x epoch=5
              a: INVALID_REQUEST
            a init x 2pc v=6
              a: TRANSACTIONAL_ID_AUTHORIZATION_FAILED
            a init x keep v=6
              a: UNSUPPORTED_VERSION
            a add "" t:0
              a: t:0 INVALID_REQUEST
            a add x t:0
              a: t:0 INVALID_PRODUCER_ID_MAPPING
            a commit ""
              a: INVALID_REQUEST
            a commit x
              a: INVALID_PRODUCER_ID_MAPPING
        "#]],
    );
}

/// KIP-360: a producer that sends its id and epoch gets the next epoch, and a retry gets the same one.
#[test]
fn retried_init_producer_id_bumps_the_epoch_once() {
    check(
        "a init x
         a init x again
         a init x epoch=0 producer=1000
         b init x
         a init x again",
        &expect![[r#"
            a init x
              write x Empty 1000/0
              a: 1000/0
            a init x again
              write x Empty 1000/1
              a: 1000/1
            a init x epoch=0 producer=1000
              write x Empty 1000/1
              a: 1000/1
            b init x
              write x Empty 1000/2
              b: 1000/2
            a init x again
              a: PRODUCER_FENCED
        "#]],
    );
}

/// Runs a script on a coordinator where the transactional id `x` has producer 7 at this epoch.
fn check_with(epoch: i16, version: i16, script: &str, expected: &Expect) {
    let mut held = Transaction::new(ProducerId(7));
    held.state = State::CompleteCommit;
    held.producer_epoch = ProducerEpoch(epoch);
    held.timeout_ms = 60_000;
    let mut host = Host::new();
    host.settings.version = version;
    host.log.push(held.record("x", version));
    host.run("restart");
    script.lines().for_each(|line| host.run(line.trim()));
    expected.assert_eq(&host.text);
}

/// The last epoch is reserved for fencing, so the producer gets a new id instead. A retry gets the same id.
#[test]
fn end_txn_rotates_an_exhausted_producer_id() {
    check_with(
        32_765,
        2,
        "a abort x producer=7 epoch=32765
         a add x t:0
         lag
         a commit x
         restart
         a commit x
         mark
         a commit x
         a init x again
         a add x t:0
         a commit x producer=7 epoch=32766",
        &expect![[r#"
            restart
            a abort x producer=7 epoch=32765
              write x PrepareAbort 7/32766
              a: 7/32766
              write x CompleteAbort 7/32766
            a add x t:0
              write x Ongoing 7/32766 t:0
              a: t:0 NONE
            lag
            a commit x
              write x PrepareCommit 7/32767 t:0 next 1000
              owe t:0 the commit of 7/32767 v=2
            restart
              owe t:0 the commit of 7/32767 v=2
            a commit x
              a: CONCURRENT_TRANSACTIONS
            mark
              write x CompleteCommit 1000/0 was 7
            a commit x
              a: 1000/0
            a init x again
              write x Empty 1000/1
              a: 1000/1
            a add x t:0
              write x Ongoing 1000/1 t:0
              a: t:0 NONE
            a commit x producer=7 epoch=32766
              a: INVALID_PRODUCER_ID_MAPPING
        "#]],
    );
}

/// As in Kafka, a retry does not return the last epoch again.
#[test]
fn init_producer_id_rotates_an_exhausted_producer_id() {
    check_with(
        32_765,
        2,
        "a init x producer=7 epoch=32765
         a init x producer=7 epoch=32765
         a init x producer=7 epoch=32766
         a init x producer=7 epoch=32766
         b init x",
        &expect![[r#"
            restart
            a init x producer=7 epoch=32765
              write x Empty 7/32766
              a: 7/32766
            a init x producer=7 epoch=32765
              a: UNKNOWN_SERVER_ERROR
            a init x producer=7 epoch=32766
              write x Empty 1000/0 was 7
              a: 1000/0
            a init x producer=7 epoch=32766
              write x Empty 1000/0
              a: 1000/0
            b init x
              write x Empty 1000/1
              b: 1000/1
        "#]],
    );
}

#[test]
fn fencing_an_exhausted_producer_id_aborts_with_the_maximum_producer_epoch() {
    let script = "a add x t:0 producer=7 epoch=32766
         b init x
         b init x";
    check_with(
        32_766,
        1,
        script,
        &expect![[r#"
        restart
        a add x t:0 producer=7 epoch=32766
          write x Ongoing 7/32766 t:0
          a: t:0 NONE
        b init x
          write x PrepareAbort 7/32767 t:0
          owe t:0 the abort of 7/32767 v=0
          b: CONCURRENT_TRANSACTIONS
          write x CompleteAbort 7/32767
        b init x
          write x Empty 1000/0 was 7
          b: 1000/0
    "#]],
    );
    check_with(
        32_766,
        2,
        script,
        &expect![[r#"
        restart
        a add x t:0 producer=7 epoch=32766
          write x Ongoing 7/32766 t:0
          a: t:0 NONE
        b init x
          write x PrepareAbort 7/32767 t:0 next 1000
          owe t:0 the abort of 7/32767 v=2
          b: CONCURRENT_TRANSACTIONS
          write x CompleteAbort 1000/0 was 7
        b init x
          write x Empty 1000/1
          b: 1000/1
    "#]],
    );
}

#[test]
fn commit_after_a_timeout_that_rotates_the_producer_id_is_fenced() {
    let script = "a add x t:0 producer=7 epoch=32766
         wait 100000
         a commit x producer=7 epoch=32766";
    check_with(
        32_766,
        2,
        script,
        &expect![[r#"
        restart
        a add x t:0 producer=7 epoch=32766
          write x Ongoing 7/32766 t:0
          a: t:0 NONE
        wait 100000
          write x PrepareAbort 7/32767 t:0 next 1000
          owe t:0 the abort of 7/32767 v=2
          write x CompleteAbort 1000/0 was 7
        a commit x producer=7 epoch=32766
          a: PRODUCER_FENCED
    "#]],
    );
}

/// EndTxn responds before the markers are written, so the producer uses an id that is not active yet.
#[test]
fn rotated_producer_id_must_retry_until_markers_are_written() {
    check_with(
        32_765,
        2,
        "a abort x producer=7 epoch=32765
         a add x t:0
         lag
         a commit x
         wait 20
         a add x t:0
         a abort x
         a init x again
         mark
         a add x t:0",
        &expect![[r#"
            restart
            a abort x producer=7 epoch=32765
              write x PrepareAbort 7/32766
              a: 7/32766
              write x CompleteAbort 7/32766
            a add x t:0
              write x Ongoing 7/32766 t:0
              a: t:0 NONE
            lag
            a commit x
              write x PrepareCommit 7/32767 t:0 next 1000
              owe t:0 the commit of 7/32767 v=2
            wait 20
              a: 1000/0
            a add x t:0
              a: t:0 CONCURRENT_TRANSACTIONS
            a abort x
              a: CONCURRENT_TRANSACTIONS
            a init x again
              a: CONCURRENT_TRANSACTIONS
            mark
              write x CompleteCommit 1000/0 was 7
            a add x t:0
              write x Ongoing 1000/0 t:0
              a: t:0 NONE
        "#]],
    );
}

#[test]
fn epoch_bump_is_retried_after_a_reload() {
    for (before, epoch) in [("wait 1", 0), ("a init x again", 1)] {
        let mut host = crate::script::Host::new();
        ["a init x", before, "a init x again", "restart"].into_iter().for_each(|line| host.run(line));
        host.run(&format!("a init x again epoch={epoch}"));
        assert!(host.text.ends_with(&format!("  a: 1000/{}\n", epoch + 1)), "{}", host.text);
        ["b init x", "restart"].into_iter().for_each(|line| host.run(line));
        host.run("a init x again");
        assert!(host.text.ends_with("  a: PRODUCER_FENCED\n"), "{}", host.text);
    }
}
