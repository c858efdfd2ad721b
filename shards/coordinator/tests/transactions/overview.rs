//! DescribeTransactions and ListTransactions.

use expect_test::expect;

use crate::script::check;

#[test]
fn transactions_are_described() {
    check(
        r#"a init x
         a describe x
         a add x u:1 t:0 t:3
         a describe x
         a describe y
         a describe """#,
        &expect![[r#"
            a init x
              write x Empty 1000/0
              a: 1000/0
            a describe x
              a: DescribeTransaction (transactional_id=x transaction_state=Empty transaction_timeout_ms=60000 transaction_start_time_ms=-1 producer_id=1000)
            a add x u:1 t:0 t:3
              write x Ongoing 1000/0 t:0 t:3 u:1
              a: u:1 NONE, t:0 NONE, t:3 NONE
            a describe x
              a: DescribeTransaction (transactional_id=x transaction_state=Ongoing transaction_timeout_ms=60000 transaction_start_time_ms=10000 producer_id=1000 topics=[(topic=t partitions=[0, 3]), (topic=u partitions=[1])])
            a describe y
              a: DescribeTransaction (error_code=TRANSACTIONAL_ID_NOT_FOUND transactional_id=y)
            a describe ""
              a: DescribeTransaction (error_code=INVALID_REQUEST)
        "#]],
    );
}

#[test]
fn list_transactions_applies_its_filters() {
    check(
        "a init app-1
         b init app-2
         b add app-2 t:0
         wait 1000
         c init other
         c add other t:0
         a list all
         a list all states=Ongoing+Dead+ongoing+Nothing
         a list all states=Nothing
         a list all producers=1000+1002
         a list all states=Ongoing age=999
         a list all states=Ongoing age=1000",
        &expect![[r#"
            a init app-1
              write app-1 Empty 1000/0
              a: 1000/0
            b init app-2
              write app-2 Empty 1001/0
              b: 1001/0
            b add app-2 t:0
              write app-2 Ongoing 1001/0 t:0
              b: t:0 NONE
            wait 1000
            c init other
              write other Empty 1002/0
              c: 1002/0
            c add other t:0
              write other Ongoing 1002/0 t:0
              c: t:0 NONE
            a list all
              a: ListTransactions (transaction_states=[(transactional_id=app-1 producer_id=1000 transaction_state=Empty), (transactional_id=app-2 producer_id=1001 transaction_state=Ongoing), (transactional_id=other producer_id=1002 transaction_state=Ongoing)])
            a list all states=Ongoing+Dead+ongoing+Nothing
              a: ListTransactions (unknown_state_filters=[ongoing, Nothing] transaction_states=[(transactional_id=app-2 producer_id=1001 transaction_state=Ongoing), (transactional_id=other producer_id=1002 transaction_state=Ongoing)])
            a list all states=Nothing
              a: ListTransactions (unknown_state_filters=[Nothing])
            a list all producers=1000+1002
              a: ListTransactions (transaction_states=[(transactional_id=app-1 producer_id=1000 transaction_state=Empty), (transactional_id=other producer_id=1002 transaction_state=Ongoing)])
            a list all states=Ongoing age=999
              a: ListTransactions (transaction_states=[(transactional_id=app-2 producer_id=1001 transaction_state=Ongoing)])
            a list all states=Ongoing age=1000
              a: ListTransactions ()
        "#]],
    );
}

/// A partition may have lost the marker of a transaction that is open in its log.
#[test]
fn resolve_reports_the_outcome_of_an_in_doubt_transaction() {
    check(
        "a init x
         lag
         a add x t:0
         a resolve x t:0
         a resolve x t:1
         a commit x
         a resolve x t:0
         mark
         a resolve x epoch=0 t:0
         a resolve x producer=7 t:0
         a init x
         a resolve x epoch=0 t:0",
        &expect![[r#"
            a init x
              write x Empty 1000/0
              a: 1000/0
            lag
            a add x t:0
              write x Ongoing 1000/0 t:0
              a: t:0 NONE
            a resolve x t:0
              a: [Some(Open)]
            a resolve x t:1
              a: [Some(Fenced)]
            a commit x
              write x PrepareCommit 1000/1 t:0
              owe t:0 the commit of 1000/1 v=2
            a resolve x t:0
              a: [Some(Open)]
            mark
              a: 1000/1
              write x CompleteCommit 1000/1
            a resolve x epoch=0 t:0
              a: [Some(Committed)]
            a resolve x producer=7 t:0
              a: [None]
            a init x
              write x Empty 1000/2
              a: 1000/2
            a resolve x epoch=0 t:0
              a: [Some(Aborted)]
        "#]],
    );
}
