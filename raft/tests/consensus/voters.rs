//! Scripted tests of voter changes and of requests from non-voters. `roles.rs` explains the script format.

use crate::script::check;
use expect_test::expect;

#[test]
fn a_voter_change_takes_effect_on_append() {
    check(
        "start voters=1 me=1 dynamic
         sync
         update voter=1 port=1111
         remove voter=1
         sync
         remove voter=1
         add voter=2
         fetch from=2 epoch=1 at=1:4
         add voter=2 at=1 port=1111
         add voter=2
         add voter=2
         versions from=2 min=0 max=1
         propose 1
         sync
         fetch from=2 epoch=1 at=1:6
         remove voter=2
         fetch from=2 epoch=1 at=1:6
         sync",
        &expect![[r#"
            > start voters=1 me=1 dynamic
              write quorum-state: epoch 1 leader 1 voted none
              append at 0: epoch 1 to 3, LeaderChange by [1], KraftVersion(1), Voters [1]
              leader of epoch 1: none
              sync
            > sync
              committed to 3
              leader of epoch 1: 1
            > update voter=1 port=1111
              append at 3: epoch 1 to 4, Voters [1]
              reply 1 epoch 1 leader 1
              sync
            > remove voter=1
              reply 2 error 7 The last change of the voters is not committed yet
            > sync
              committed to 4
            > remove voter=1
              reply 3 error 127 The replica is not a voter, or the last one
            > add voter=2
              reply 4 error 7 The new voter is lagging behind
            > fetch from=2 epoch=1 at=1:4
              reply 5 epoch 1 leader 1 hw 4
            > add voter=2 at=1 port=1111
              reply 6 error 42 Another voter has the endpoint of the new one
            > add voter=2
              send 2 ApiVersions
            > add voter=2
              reply 8 error 7 Another change of the voters is in progress
            > versions from=2 min=0 max=1
              append at 4: epoch 1 to 5, Voters [1, 2]
              sync
            > propose 1
              at 5..6
              append at 5: epoch 1 to 6
            > sync
              sync
            > fetch from=2 epoch=1 at=1:6
              committed to 5
              reply 7 error 0 -
              reply 9 epoch 1 leader 1 hw 5
            > remove voter=2
              append at 6: epoch 1 to 7, Voters [1]
            > fetch from=2 epoch=1 at=1:6
              reply 11 epoch 1 leader 1 hw 5 records 6..7
            > sync
              committed to 6
              sync
        "#]],
    );
}

#[test]
fn the_voters_do_not_change_with_kraft_version_0() {
    check(
        "start voters=1 me=1
         sync
         add voter=2
         remove voter=1
         update voter=1 port=1111",
        &expect![[r#"
            > start voters=1 me=1
              write quorum-state: epoch 1 leader 1 voted none
              append at 0: epoch 1 to 1, LeaderChange by [1]
              leader of epoch 1: none
              sync
            > sync
              committed to 1
              leader of epoch 1: 1
            > add voter=2
              reply 1 error 35 The voters can not change while kraft.version is 0
            > remove voter=1
              reply 2 error 35 The voters can not change while kraft.version is 0
            > update voter=1 port=1111
              reply 3 epoch 1 leader 1
        "#]],
    );
}

#[test]
fn a_voter_with_too_many_listeners_is_rejected() {
    check(
        "start voters=1 me=1 dynamic
         sync
         update voter=1 listeners=10000
         add voter=2 listeners=10000
         update voter=1 listeners=2",
        &expect![[r#"
            > start voters=1 me=1 dynamic
              write quorum-state: epoch 1 leader 1 voted none
              append at 0: epoch 1 to 3, LeaderChange by [1], KraftVersion(1), Voters [1]
              leader of epoch 1: none
              sync
            > sync
              committed to 3
              leader of epoch 1: 1
            > update voter=1 listeners=10000
              reply 1 error 42 epoch 1 leader 1
            > add voter=2 listeners=10000
              reply 2 error 42 The new voter has too many listeners
            > update voter=1 listeners=2
              append at 3: epoch 1 to 4, Voters [1]
              reply 3 epoch 1 leader 1
              sync
        "#]],
    );
}

#[test]
fn a_non_voter_cannot_bump_the_epoch() {
    check(
        "start voters=1 me=1
         sync
         vote from=7 epoch=2147483647 last=0:0
         vote from=1 epoch=9 last=0:0
         vote from=7 epoch=9 last=9:9 pre
         begin from=7 epoch=9
         end from=7 epoch=9 successors=7
         propose 1",
        &expect![[r#"
            > start voters=1 me=1
              write quorum-state: epoch 1 leader 1 voted none
              append at 0: epoch 1 to 1, LeaderChange by [1]
              leader of epoch 1: none
              sync
            > sync
              committed to 1
              leader of epoch 1: 1
            > vote from=7 epoch=2147483647 last=0:0
              reply 1 rejected error 94 epoch 1 leader 1
            > vote from=1 epoch=9 last=0:0
              reply 2 rejected error 42 epoch 1 leader 1
            > vote from=7 epoch=9 last=9:9 pre
              reply 3 rejected error 94 epoch 1 leader 1
            > begin from=7 epoch=9
              reply 4 error 94 epoch 1 leader 1
            > end from=7 epoch=9 successors=7
              reply 5 error 94 epoch 1 leader 1
            > propose 1
              at 1..2
              append at 1: epoch 1 to 2
              sync
        "#]],
    );
    check(
        "start voters=1 me=1 dynamic
         sync
         vote from=7 epoch=2147483647 last=0:0
         begin from=7 epoch=9",
        &expect![[r#"
            > start voters=1 me=1 dynamic
              write quorum-state: epoch 1 leader 1 voted none
              append at 0: epoch 1 to 3, LeaderChange by [1], KraftVersion(1), Voters [1]
              leader of epoch 1: none
              sync
            > sync
              committed to 3
              leader of epoch 1: 1
            > vote from=7 epoch=2147483647 last=0:0
              reply 1 rejected error 94 epoch 1 leader 1
            > begin from=7 epoch=9
              reply 2 error 94 epoch 1 leader 1
        "#]],
    );
    // A static voter set never changes.
    check(
        "start voters=3 me=1 log=1:3
         vote from=7 epoch=5 last=4:9
         begin from=7 epoch=5
         vote from=2 epoch=5 last=4:9",
        &expect![[r#"
            > start voters=3 me=1 log=1:3
              write quorum-state: epoch 1 leader none voted none
              leader of epoch 1: none
              sync
            > vote from=7 epoch=5 last=4:9
              reply 1 rejected error 94 epoch 1 leader -1
            > begin from=7 epoch=5
              reply 2 error 94 epoch 1 leader -1
            > vote from=2 epoch=5 last=4:9
              write quorum-state: epoch 5 leader none voted 2
              reply 3 granted epoch 5 leader -1
              leader of epoch 5: none
        "#]],
    );
}

#[test]
fn a_single_voter_recovers_from_the_maximum_epoch() {
    check(
        "start voters=1 me=1 epoch=2147483647 log=3:4",
        &expect![[r#"
        > start voters=1 me=1 epoch=2147483647 log=3:4
          Fault(LastEpoch)
          write quorum-state: epoch 4 leader 1 voted none
          append at 4: epoch 4 to 5, LeaderChange by [1]
          leader of epoch 4: none
          sync
    "#]],
    );
    check(
        "start voters=1 me=1 epoch=2147483647 leader=1 log=2147483647:4",
        &expect![[r#"
        > start voters=1 me=1 epoch=2147483647 leader=1 log=2147483647:4
          Fault(LastEpoch)
          write quorum-state: epoch 2147483647 leader 1 voted none
          append at 4: epoch 2147483647 to 5, LeaderChange by [1]
          leader of epoch 2147483647: none
          sync
    "#]],
    );
}

#[test]
fn a_large_epoch_jump_is_accepted_only_from_a_response() {
    check(
        "start voters=3 me=1 epoch=4 leader=2
         vote from=3 epoch=2147483647 last=4:9
         begin from=3 epoch=5000
         fetched from=2 epoch=5000 leader=3 error=74",
        &expect![[r#"
            > start voters=3 me=1 epoch=4 leader=2
              write quorum-state: epoch 4 leader 2 voted none
              send 2 fetch epoch 4 at 0:0 hw -1
              leader of epoch 4: 2
            > vote from=3 epoch=2147483647 last=4:9
              reply 1 rejected error 42 epoch 4 leader 2
            > begin from=3 epoch=5000
              reply 2 error 42 epoch 4 leader 2
            > fetched from=2 epoch=5000 leader=3 error=74
              write quorum-state: epoch 5000 leader 3 voted none
              send 3 fetch epoch 5000 at 0:0 hw -1
              leader of epoch 5000: 3
        "#]],
    );
}

#[test]
fn elections_are_staggered_when_the_leader_is_unreachable() {
    check(
        "start voters=3 me=3 epoch=4 leader=1
         fetched from=1 epoch=4 hw=0
         vote from=2 epoch=4 last=4:9 pre
         unreachable from=1
         vote from=2 epoch=4 last=4:9 pre
         tick 149
         tick 1",
        &expect![[r#"
            > start voters=3 me=3 epoch=4 leader=1
              write quorum-state: epoch 4 leader 1 voted none
              send 1 fetch epoch 4 at 0:0 hw -1
              leader of epoch 4: 1
            > fetched from=1 epoch=4 hw=0
              send 1 fetch epoch 4 at 0:0 hw 0
            > vote from=2 epoch=4 last=4:9 pre
              reply 1 rejected epoch 4 leader 1
            > unreachable from=1
              send 2 fetch epoch 4 at 0:0 hw 0
            > vote from=2 epoch=4 last=4:9 pre
              reply 2 granted epoch 4 leader 1
            > tick 149
            > tick 1
              send 1 pre-vote epoch 4 last 0:0
              send 2 pre-vote epoch 4 last 0:0
        "#]],
    );
}

#[test]
fn a_leader_that_has_removed_itself_resigns_when_the_last_voter_is_silent() {
    check(
        "start voters=1 me=1 dynamic
         sync
         fetch from=2 epoch=1 at=1:3
         add voter=2
         versions from=2 min=0 max=1
         sync
         fetch from=2 epoch=1 at=1:4
         remove voter=1
         tick 3000",
        &expect![[r#"
            > start voters=1 me=1 dynamic
              write quorum-state: epoch 1 leader 1 voted none
              append at 0: epoch 1 to 3, LeaderChange by [1], KraftVersion(1), Voters [1]
              leader of epoch 1: none
              sync
            > sync
              committed to 3
              leader of epoch 1: 1
            > fetch from=2 epoch=1 at=1:3
              reply 1 epoch 1 leader 1 hw 3
            > add voter=2
              send 2 ApiVersions
            > versions from=2 min=0 max=1
              append at 3: epoch 1 to 4, Voters [1, 2]
              sync
            > sync
            > fetch from=2 epoch=1 at=1:4
              committed to 4
              reply 2 error 0 -
              reply 3 epoch 1 leader 1 hw 4
            > remove voter=1
              append at 4: epoch 1 to 5, Voters [2]
              sync
            > tick 3000
              send 2 begin epoch 1
              reply 4 error 7 -
              send 2 end epoch 1 successors [2]
              leader of epoch 1: none
        "#]],
    );
}

#[test]
fn a_static_quorum_tries_the_configured_address_of_its_leader_before_the_advertised_one() {
    check(
        "start me=4 voters=1
         fetched from=any error=74 leader=1 epoch=1 port=7000
         unreachable from=1
         tick 20
         fetched from=1 epoch=1",
        &expect![[r#"
            > start me=4 voters=1
              write quorum-state: epoch 0 leader none voted none
              send 1 fetch epoch 0 at 0:0 hw -1
              leader of epoch 0: none
            > fetched from=any error=74 leader=1 epoch=1 port=7000
              write quorum-state: epoch 1 leader 1 voted none
              send 1 fetch epoch 1 at 0:0 hw -1
              leader of epoch 1: 1
            > unreachable from=1
            > tick 20
              send 1 at port 7000 fetch epoch 1 at 0:0 hw -1
            > fetched from=1 epoch=1
              send 1 at port 7000 fetch epoch 1 at 0:0 hw -1
        "#]],
    );
}

#[test]
fn a_failing_leader_address_is_replaced_within_the_epoch() {
    check(
        "start me=4 voters=1 dynamic leader=1 epoch=1 bootstrap=8000
         unreachable from=1
         fetched from=any error=6 leader=1 epoch=1 port=7000
         tick 20",
        &expect![[r#"
            > start me=4 voters=1 dynamic leader=1 epoch=1 bootstrap=8000
              write quorum-state: epoch 1 leader 1 voted none
              send 1 fetch epoch 1 at 0:0 hw -1
              leader of epoch 1: 1
            > unreachable from=1
              send -2 at port 8000 fetch epoch 1 at 0:0 hw -1
            > fetched from=any error=6 leader=1 epoch=1 port=7000
            > tick 20
              send 1 at port 7000 fetch epoch 1 at 0:0 hw -1
        "#]],
    );
}

/// A follower knows where to reach the leader, which itself advertises an address that fails.
#[test]
fn the_leaders_response_does_not_replace_the_address_that_has_brought_it() {
    check(
        "start me=4 voters=1 dynamic leader=1 epoch=1 bootstrap=8000
         unreachable from=1
         fetched from=any error=6 leader=1 epoch=1 port=7000
         tick 20
         fetched from=1 leader=1 epoch=1 port=7001",
        &expect![[r#"
            > start me=4 voters=1 dynamic leader=1 epoch=1 bootstrap=8000
              write quorum-state: epoch 1 leader 1 voted none
              send 1 fetch epoch 1 at 0:0 hw -1
              leader of epoch 1: 1
            > unreachable from=1
              send -2 at port 8000 fetch epoch 1 at 0:0 hw -1
            > fetched from=any error=6 leader=1 epoch=1 port=7000
            > tick 20
              send 1 at port 7000 fetch epoch 1 at 0:0 hw -1
            > fetched from=1 leader=1 epoch=1 port=7001
              send 1 at port 7000 fetch epoch 1 at 0:0 hw -1
        "#]],
    );
}

#[test]
fn known_voters_are_tried_when_the_bootstrap_servers_are_gone() {
    check(
        "start me=4 voters=1 dynamic bootstrap=8000
         unreachable from=any",
        &expect![[r#"
            > start me=4 voters=1 dynamic bootstrap=8000
              write quorum-state: epoch 0 leader none voted none
              send 1 fetch epoch 0 at 0:0 hw -1
              leader of epoch 0: none
            > unreachable from=any
              send -2 at port 8000 fetch epoch 0 at 0:0 hw -1
        "#]],
    );
}

/// KAFKA-20661. The first probe gets no response.
#[test]
fn a_new_endpoint_is_recorded_only_after_it_has_responded() {
    check(
        "start voters=1 me=1 dynamic
         sync
         fetch from=2 epoch=1 at=1:3
         add voter=2
         versions from=2 min=0 max=1
         sync
         fetch from=2 epoch=1 at=1:4
         update voter=2 port=1111
         update voter=2 port=2222
         versions from=2 min=0 max=1
         sync
         fetch from=2 epoch=1 at=1:5
         update voter=2 port=2222 listeners=2",
        &expect![[r#"
            > start voters=1 me=1 dynamic
              write quorum-state: epoch 1 leader 1 voted none
              append at 0: epoch 1 to 3, LeaderChange by [1], KraftVersion(1), Voters [1]
              leader of epoch 1: none
              sync
            > sync
              committed to 3
              leader of epoch 1: 1
            > fetch from=2 epoch=1 at=1:3
              reply 1 epoch 1 leader 1 hw 3
            > add voter=2
              send 2 ApiVersions
            > versions from=2 min=0 max=1
              append at 3: epoch 1 to 4, Voters [1, 2]
              sync
            > sync
            > fetch from=2 epoch=1 at=1:4
              committed to 4
              reply 2 error 0 -
              reply 3 epoch 1 leader 1 hw 4
            > update voter=2 port=1111
              send 2 at port 1111 ApiVersions
              reply 4 error 7 epoch 1 leader 1
            > update voter=2 port=2222
              send 2 at port 2222 ApiVersions
              reply 5 error 7 epoch 1 leader 1
            > versions from=2 min=0 max=1
              append at 4: epoch 1 to 5, Voters [1, 2]
              sync
            > sync
            > fetch from=2 epoch=1 at=1:5
              committed to 5
              reply 6 epoch 1 leader 1 hw 5
            > update voter=2 port=2222 listeners=2
              append at 5: epoch 1 to 6, Voters [1, 2]
              reply 7 epoch 1 leader 1
              sync
        "#]],
    );
}

#[test]
fn an_endpoint_of_the_leader_or_of_a_broker_is_not_recorded() {
    check(
        "start voters=1 me=1 dynamic
         sync
         fetch from=2 epoch=1 at=1:3
         add voter=2 host=localhost
         add voter=2
         versions from=2 min=0 max=1 broker
         add voter=2
         versions from=2 min=0 max=1
         sync
         fetch from=2 epoch=1 at=1:4
         update voter=2 at=1
         update voter=2 host=localhost
         update voter=2 host=127.0.0.1
         update voter=2 host=::1
         update voter=2 port=9092
         versions from=2 min=0 max=1 broker
         update voter=2 host=localhost port=9094
         versions from=2 min=0 max=1",
        &expect![[r#"
            > start voters=1 me=1 dynamic
              write quorum-state: epoch 1 leader 1 voted none
              append at 0: epoch 1 to 3, LeaderChange by [1], KraftVersion(1), Voters [1]
              leader of epoch 1: none
              sync
            > sync
              committed to 3
              leader of epoch 1: 1
            > fetch from=2 epoch=1 at=1:3
              reply 1 epoch 1 leader 1 hw 3
            > add voter=2 host=localhost
              reply 2 error 42 Another voter has the endpoint of the new one
            > add voter=2
              send 2 ApiVersions
            > versions from=2 min=0 max=1 broker
              reply 3 error 42 The endpoint of the new voter is not a controller listener
            > add voter=2
              send 2 ApiVersions
            > versions from=2 min=0 max=1
              append at 3: epoch 1 to 4, Voters [1, 2]
              sync
            > sync
            > fetch from=2 epoch=1 at=1:4
              committed to 4
              reply 4 error 0 -
              reply 5 epoch 1 leader 1 hw 4
            > update voter=2 at=1
              reply 6 error 7 epoch 1 leader 1
            > update voter=2 host=localhost
              reply 7 error 7 epoch 1 leader 1
            > update voter=2 host=127.0.0.1
              reply 8 error 7 epoch 1 leader 1
            > update voter=2 host=::1
              reply 9 error 7 epoch 1 leader 1
            > update voter=2 port=9092
              send 2 at port 9092 ApiVersions
              reply 10 error 7 epoch 1 leader 1
            > versions from=2 min=0 max=1 broker
            > update voter=2 host=localhost port=9094
              send 2 at port 9094 ApiVersions
              reply 11 error 7 epoch 1 leader 1
            > versions from=2 min=0 max=1
              append at 4: epoch 1 to 5, Voters [1, 2]
              sync
        "#]],
    );
}
