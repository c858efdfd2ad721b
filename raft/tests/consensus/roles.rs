//! Scripted tests of each Raft role on a single node.
//!
//! `>` is an event, the lines under it are its effects in order. Positions are `epoch:end`. The election
//! timeout is 1000 ms plus a random part, the fetch timeout 2000 ms. `UPDATE_EXPECT=1 cargo test` rewrites
//! the expected output.

use crate::script::check;
use expect_test::expect;

#[test]
fn a_single_voter_leads_at_once_and_commits_what_is_synced() {
    check(
        "start voters=1 me=1
         propose 2
         sync
         propose 1
         sync
         tick 60000",
        &expect![[r#"
            > start voters=1 me=1
              write quorum-state: epoch 1 leader 1 voted none
              append at 0: epoch 1 to 1, LeaderChange by [1]
              leader of epoch 1: none
              sync
            > propose 2
              at 1..3
              append at 1: epoch 1 to 3
            > sync
              committed to 1
              leader of epoch 1: 1
              sync
            > propose 1
              at 3..4
              append at 3: epoch 1 to 4
            > sync
              committed to 3
              sync
            > tick 60000
        "#]],
    );
}

#[test]
fn a_former_leader_starts_resigned_and_does_not_vote_in_its_epoch() {
    check(
        "start voters=3 me=1 epoch=4 leader=1 log=4:3
         vote from=2 epoch=4 last=3:9
         vote from=2 epoch=4 last=4:9 pre
         vote from=2 epoch=5 last=4:9",
        &expect![[r#"
            > start voters=3 me=1 epoch=4 leader=1 log=4:3
              write quorum-state: epoch 4 leader 1 voted none
              send 2 end epoch 4 successors []
              send 3 end epoch 4 successors []
              leader of epoch 4: none
              sync
            > vote from=2 epoch=4 last=3:9
              reply 1 rejected epoch 4 leader 1
            > vote from=2 epoch=4 last=4:9 pre
              reply 2 granted epoch 4 leader 1
            > vote from=2 epoch=5 last=4:9
              write quorum-state: epoch 5 leader none voted 2
              reply 3 granted epoch 5 leader -1
              leader of epoch 5: none
        "#]],
    );
}

#[test]
fn one_vote_per_epoch_is_persisted_before_the_response() {
    check(
        "start voters=3 me=1 log=1:3
         vote from=2 epoch=2 last=1:3
         vote from=2 epoch=2 last=1:3
         vote from=3 epoch=2 last=1:9
         vote from=3 epoch=3 last=1:2
         vote from=3 epoch=2 last=1:9",
        &expect![[r#"
            > start voters=3 me=1 log=1:3
              write quorum-state: epoch 1 leader none voted none
              leader of epoch 1: none
              sync
            > vote from=2 epoch=2 last=1:3
              write quorum-state: epoch 2 leader none voted 2
              reply 1 granted epoch 2 leader -1
              leader of epoch 2: none
            > vote from=2 epoch=2 last=1:3
              reply 2 granted epoch 2 leader -1
            > vote from=3 epoch=2 last=1:9
              reply 3 rejected epoch 2 leader -1
            > vote from=3 epoch=3 last=1:2
              write quorum-state: epoch 3 leader none voted none
              reply 4 rejected epoch 3 leader -1
              leader of epoch 3: none
            > vote from=3 epoch=2 last=1:9
              reply 5 rejected error 74 epoch 3 leader -1
        "#]],
    );
}

#[test]
fn invalid_vote_requests_get_kafkas_error_codes() {
    check(
        "start voters=3 me=1 epoch=5
         vote from=2 epoch=4 last=1:3
         vote from=2 epoch=6 last=6:3
         vote from=2 epoch=6 last=7:3 pre
         vote from=-1 epoch=6 last=1:3
         vote from=2 epoch=6 last=1:3 to=3
         vote from=2 epoch=6 last=1:3 cluster=other",
        &expect![[r#"
            > start voters=3 me=1 epoch=5
              write quorum-state: epoch 5 leader none voted none
              send 3 fetch epoch 5 at 0:0 hw -1
              leader of epoch 5: none
            > vote from=2 epoch=4 last=1:3
              reply 1 rejected error 74 epoch 5 leader -1
            > vote from=2 epoch=6 last=6:3
              reply 2 rejected error 42 epoch 5 leader -1
            > vote from=2 epoch=6 last=7:3 pre
              reply 3 rejected error 42 epoch 5 leader -1
            > vote from=-1 epoch=6 last=1:3
              reply 4 rejected error 42 epoch 5 leader -1
            > vote from=2 epoch=6 last=1:3 to=3
              write quorum-state: epoch 6 leader none voted none
              reply 5 rejected error 125 epoch 6 leader -1
              send 2 fetch epoch 6 at 0:0 hw -1
              leader of epoch 6: none
            > vote from=2 epoch=6 last=1:3 cluster=other
              reply 6 refused 104
        "#]],
    );
}

#[test]
fn an_election_runs_pre_vote_before_vote() {
    check(
        "start voters=3 me=1 log=1:3
         tick 2000
         voted from=2 epoch=1 granted
         voted from=2 epoch=2 rejected
         voted from=3 epoch=2 granted
         fetch from=2 epoch=2 at=1:3
         sync
         sync
         fetch from=2 epoch=2 at=2:4
         fetch from=2 epoch=2 at=2:4 wait=500
         propose 1
         fetch from=2 epoch=2 at=2:5 hw=4 wait=500",
        &expect![[r#"
            > start voters=3 me=1 log=1:3
              write quorum-state: epoch 1 leader none voted none
              leader of epoch 1: none
              sync
            > tick 2000
              send 2 pre-vote epoch 1 last 1:3
              send 3 pre-vote epoch 1 last 1:3
            > voted from=2 epoch=1 granted
              write quorum-state: epoch 2 leader none voted 1
              send 2 vote epoch 2 last 1:3
              send 3 vote epoch 2 last 1:3
              leader of epoch 2: none
            > voted from=2 epoch=2 rejected
            > voted from=3 epoch=2 granted
              write quorum-state: epoch 2 leader 1 voted none
              append at 3: epoch 2 to 4, LeaderChange by [1, 3]
              send 2 begin epoch 2
              send 3 begin epoch 2
            > fetch from=2 epoch=2 at=1:3
              reply 1 epoch 2 leader 1 hw -1 records 3..4
            > sync
              sync
            > sync
            > fetch from=2 epoch=2 at=2:4
              committed to 4
              reply 2 epoch 2 leader 1 hw 4
              leader of epoch 2: 1
            > fetch from=2 epoch=2 at=2:4 wait=500
            > propose 1
              at 4..5
              append at 4: epoch 2 to 5
              reply 3 epoch 2 leader 1 hw 4 records 4..5
              sync
            > fetch from=2 epoch=2 at=2:5 hw=4 wait=500
        "#]],
    );
}

#[test]
fn a_prospective_voter_that_loses_the_pre_vote_follows_its_leader_again() {
    check(
        "start voters=3 me=1 epoch=2 leader=3 log=1:3
         sync
         tick 2000
         voted from=2 epoch=2 leader=3 rejected
         voted from=3 epoch=2 leader=3 rejected",
        &expect![[r#"
            > start voters=3 me=1 epoch=2 leader=3 log=1:3
              write quorum-state: epoch 2 leader 3 voted none
              leader of epoch 2: 3
              sync
            > sync
              send 3 fetch epoch 2 at 1:3 hw -1
            > tick 2000
              send 2 pre-vote epoch 2 last 1:3
              send 3 pre-vote epoch 2 last 1:3
            > voted from=2 epoch=2 leader=3 rejected
            > voted from=3 epoch=2 leader=3 rejected
              send 3 fetch epoch 2 at 1:3 hw -1
        "#]],
    );
}

#[test]
fn unsupported_version_skips_pre_vote() {
    check(
        "start voters=3 me=1 log=1:3
         tick 2000
         unsupported from=2",
        &expect![[r#"
            > start voters=3 me=1 log=1:3
              write quorum-state: epoch 1 leader none voted none
              leader of epoch 1: none
              sync
            > tick 2000
              send 2 pre-vote epoch 1 last 1:3
              send 3 pre-vote epoch 1 last 1:3
            > unsupported from=2
              write quorum-state: epoch 2 leader none voted 1
              send 2 vote epoch 2 last 1:3
              send 3 vote epoch 2 last 1:3
              leader of epoch 2: none
        "#]],
    );
}

#[test]
fn the_leader_validates_fetch_offset_and_epoch() {
    check(
        "start voters=3 me=1 log=1:3,2:6
         tick 2000
         voted from=2 epoch=2 granted
         voted from=2 epoch=3 granted
         sync
         fetch from=2 epoch=3 at=2:9
         fetch from=2 epoch=3 at=1:5
         fetch from=2 epoch=2 at=2:6
         fetch from=2 epoch=4 at=2:6
         fetch from=2 epoch=3 at=4:6
         fetch from=2 epoch=3 at=2:6 wait=-1
         fetch from=9 epoch=3 at=2:6
         fetch from=2 epoch=3 at=2:6 cluster=other",
        &expect![[r#"
            > start voters=3 me=1 log=1:3,2:6
              write quorum-state: epoch 2 leader none voted none
              leader of epoch 2: none
              sync
            > tick 2000
              send 2 pre-vote epoch 2 last 2:6
              send 3 pre-vote epoch 2 last 2:6
            > voted from=2 epoch=2 granted
              write quorum-state: epoch 3 leader none voted 1
              send 2 vote epoch 3 last 2:6
              send 3 vote epoch 3 last 2:6
              leader of epoch 3: none
            > voted from=2 epoch=3 granted
              write quorum-state: epoch 3 leader 1 voted none
              append at 6: epoch 3 to 7, LeaderChange by [1, 2]
              send 2 begin epoch 3
              send 3 begin epoch 3
            > sync
              sync
            > fetch from=2 epoch=3 at=2:9
              reply 1 epoch 3 leader 1 hw -1 diverging 2:6
            > fetch from=2 epoch=3 at=1:5
              reply 2 epoch 3 leader 1 hw -1 diverging 1:3
            > fetch from=2 epoch=2 at=2:6
              reply 3 error 74 epoch 3 leader 1 hw -1
            > fetch from=2 epoch=4 at=2:6
              reply 4 error 75 epoch 3 leader 1 hw -1
            > fetch from=2 epoch=3 at=4:6
              reply 5 error 42 epoch 3 leader 1 hw -1
            > fetch from=2 epoch=3 at=2:6 wait=-1
              reply 6 error 42 epoch 3 leader 1 hw -1
            > fetch from=9 epoch=3 at=2:6
              reply 7 epoch 3 leader 1 hw -1 records 6..7
            > fetch from=2 epoch=3 at=2:6 cluster=other
              reply 8 refused 104
        "#]],
    );
}

#[test]
fn high_watermark_waits_for_a_record_of_the_current_epoch() {
    check(
        "start voters=3 me=1 log=1:3,2:6
         tick 2000
         voted from=2 epoch=2 granted
         voted from=2 epoch=3 granted
         sync
         sync
         fetch from=2 epoch=3 at=2:6
         fetch from=3 epoch=3 at=2:6
         fetch from=3 epoch=3 at=3:7",
        &expect![[r#"
            > start voters=3 me=1 log=1:3,2:6
              write quorum-state: epoch 2 leader none voted none
              leader of epoch 2: none
              sync
            > tick 2000
              send 2 pre-vote epoch 2 last 2:6
              send 3 pre-vote epoch 2 last 2:6
            > voted from=2 epoch=2 granted
              write quorum-state: epoch 3 leader none voted 1
              send 2 vote epoch 3 last 2:6
              send 3 vote epoch 3 last 2:6
              leader of epoch 3: none
            > voted from=2 epoch=3 granted
              write quorum-state: epoch 3 leader 1 voted none
              append at 6: epoch 3 to 7, LeaderChange by [1, 2]
              send 2 begin epoch 3
              send 3 begin epoch 3
            > sync
              sync
            > sync
            > fetch from=2 epoch=3 at=2:6
              reply 1 epoch 3 leader 1 hw -1 records 6..7
            > fetch from=3 epoch=3 at=2:6
              reply 2 epoch 3 leader 1 hw -1 records 6..7
            > fetch from=3 epoch=3 at=3:7
              committed to 7
              reply 3 epoch 3 leader 1 hw 7
              leader of epoch 3: 1
        "#]],
    );
}

#[test]
fn a_leader_without_a_majority_resigns_and_comes_back_in_a_new_epoch() {
    check(
        "start voters=3 me=1 log=1:3
         tick 2000
         voted from=2 epoch=1 granted
         voted from=2 epoch=2 granted
         sync
         fetch from=2 epoch=2 at=1:3 wait=500
         tick 3000
         propose 1
         tick 2000",
        &expect![[r#"
            > start voters=3 me=1 log=1:3
              write quorum-state: epoch 1 leader none voted none
              leader of epoch 1: none
              sync
            > tick 2000
              send 2 pre-vote epoch 1 last 1:3
              send 3 pre-vote epoch 1 last 1:3
            > voted from=2 epoch=1 granted
              write quorum-state: epoch 2 leader none voted 1
              send 2 vote epoch 2 last 1:3
              send 3 vote epoch 2 last 1:3
              leader of epoch 2: none
            > voted from=2 epoch=2 granted
              write quorum-state: epoch 2 leader 1 voted none
              append at 3: epoch 2 to 4, LeaderChange by [1, 2]
              send 2 begin epoch 2
              send 3 begin epoch 2
            > sync
              sync
            > fetch from=2 epoch=2 at=1:3 wait=500
              reply 1 epoch 2 leader 1 hw -1 records 3..4
            > tick 3000
              send 2 begin epoch 2
              send 3 begin epoch 2
              send 2 end epoch 2 successors [2, 3]
              send 3 end epoch 2 successors [2, 3]
            > propose 1
              NotLeader
            > tick 2000
              write quorum-state: epoch 3 leader none voted none
              send 2 pre-vote epoch 3 last 2:4
              send 3 pre-vote epoch 3 last 2:4
              leader of epoch 3: none
        "#]],
    );
}

#[test]
fn a_follower_syncs_before_its_next_fetch() {
    check(
        "start voters=3 me=1 log=1:3
         begin from=2 epoch=2
         sync
         fetched from=2 epoch=2 hw=2 records=2:3
         sync
         fetched from=2 epoch=2 hw=6",
        &expect![[r#"
            > start voters=3 me=1 log=1:3
              write quorum-state: epoch 1 leader none voted none
              leader of epoch 1: none
              sync
            > begin from=2 epoch=2
              write quorum-state: epoch 2 leader 2 voted none
              reply 1 epoch 2 leader 2
              leader of epoch 2: 2
            > sync
              send 2 fetch epoch 2 at 1:3 hw -1
            > fetched from=2 epoch=2 hw=2 records=2:3
              append at 3: epoch 2 to 6
              committed to 2
              sync
            > sync
              send 2 fetch epoch 2 at 2:6 hw 2
            > fetched from=2 epoch=2 hw=6
              committed to 6
              send 2 fetch epoch 2 at 2:6 hw 6
        "#]],
    );
}

#[test]
fn a_follower_truncates_to_the_leaders_epoch_end_but_not_what_is_committed() {
    check(
        "start voters=3 me=1 log=1:3,2:6
         begin from=2 epoch=4
         sync
         fetched from=2 epoch=4 hw=3 diverging=1:3
         fetched from=2 epoch=4 hw=3 records=4:1
         sync
         fetched from=2 epoch=4 hw=4
         fetched from=2 epoch=4 hw=4 diverging=1:2",
        &expect![[r#"
            > start voters=3 me=1 log=1:3,2:6
              write quorum-state: epoch 2 leader none voted none
              leader of epoch 2: none
              sync
            > begin from=2 epoch=4
              write quorum-state: epoch 4 leader 2 voted none
              reply 1 epoch 4 leader 2
              leader of epoch 4: 2
            > sync
              send 2 fetch epoch 4 at 2:6 hw -1
            > fetched from=2 epoch=4 hw=3 diverging=1:3
              truncate to 3
              send 2 fetch epoch 4 at 1:3 hw -1
            > fetched from=2 epoch=4 hw=3 records=4:1
              append at 3: epoch 4 to 4
              committed to 3
              sync
            > sync
              send 2 fetch epoch 4 at 4:4 hw 3
            > fetched from=2 epoch=4 hw=4
              committed to 4
              send 2 fetch epoch 4 at 4:4 hw 4
            > fetched from=2 epoch=4 hw=4 diverging=1:2
              Fault(TruncationBelowHighWatermark { end: 2, high_watermark: 4 })
              send 3 fetch epoch 4 at 4:4 hw 4
        "#]],
    );
}

#[test]
fn a_follower_rejects_pre_vote_after_a_successful_fetch() {
    check(
        "start voters=3 me=1 log=1:3
         begin from=2 epoch=2
         sync
         vote from=3 epoch=2 last=1:3 pre
         fetched from=2 epoch=2 hw=2
         vote from=3 epoch=2 last=1:3 pre
         vote from=3 epoch=2 last=1:3",
        &expect![[r#"
            > start voters=3 me=1 log=1:3
              write quorum-state: epoch 1 leader none voted none
              leader of epoch 1: none
              sync
            > begin from=2 epoch=2
              write quorum-state: epoch 2 leader 2 voted none
              reply 1 epoch 2 leader 2
              leader of epoch 2: 2
            > sync
              send 2 fetch epoch 2 at 1:3 hw -1
            > vote from=3 epoch=2 last=1:3 pre
              reply 2 granted epoch 2 leader 2
            > fetched from=2 epoch=2 hw=2
              committed to 2
              send 2 fetch epoch 2 at 1:3 hw 2
            > vote from=3 epoch=2 last=1:3 pre
              reply 3 rejected epoch 2 leader 2
            > vote from=3 epoch=2 last=1:3
              reply 4 rejected epoch 2 leader 2
        "#]],
    );
}

#[test]
fn end_quorum_epoch_makes_the_first_successor_start_an_election() {
    check(
        "start voters=3 me=1 log=1:3
         begin from=2 epoch=2
         end from=2 epoch=2 successors=1,3",
        &expect![[r#"
            > start voters=3 me=1 log=1:3
              write quorum-state: epoch 1 leader none voted none
              leader of epoch 1: none
              sync
            > begin from=2 epoch=2
              write quorum-state: epoch 2 leader 2 voted none
              reply 1 epoch 2 leader 2
              leader of epoch 2: 2
            > end from=2 epoch=2 successors=1,3
              reply 2 epoch 2 leader 2
              send 2 pre-vote epoch 2 last 1:3
              send 3 pre-vote epoch 2 last 1:3
        "#]],
    );
}

#[test]
fn two_leaders_in_one_epoch_are_a_fault_not_a_panic() {
    check(
        "start voters=3 me=1 log=1:3
         begin from=2 epoch=2
         begin from=3 epoch=2
         begin from=1 epoch=3",
        &expect![[r#"
            > start voters=3 me=1 log=1:3
              write quorum-state: epoch 1 leader none voted none
              leader of epoch 1: none
              sync
            > begin from=2 epoch=2
              write quorum-state: epoch 2 leader 2 voted none
              reply 1 epoch 2 leader 2
              leader of epoch 2: 2
            > begin from=3 epoch=2
              Fault(InconsistentLeader { epoch: 2, known: 2, named: 3 })
              reply 2 error 42 epoch 2 leader 2
            > begin from=1 epoch=3
              reply 3 error 42 epoch 2 leader 2
        "#]],
    );
}

#[test]
fn an_observer_never_starts_an_election() {
    check(
        "start voters=2 me=5
         tick 10
         fetched from=any epoch=3 leader=2 error=6
         fetched from=2 epoch=3 hw=1 records=3:1
         tick 60000",
        &expect![[r#"
            > start voters=2 me=5
              write quorum-state: epoch 0 leader none voted none
              send 2 fetch epoch 0 at 0:0 hw -1
              leader of epoch 0: none
            > tick 10
            > fetched from=any epoch=3 leader=2 error=6
              write quorum-state: epoch 3 leader 2 voted none
              send 2 fetch epoch 3 at 0:0 hw -1
              leader of epoch 3: 2
            > fetched from=2 epoch=3 hw=1 records=3:1
              append at 0: epoch 3 to 1
              committed to 1
              send 2 fetch epoch 3 at 3:1 hw 1
            > tick 60000
              send 1 fetch epoch 3 at 3:1 hw 1
              send 2 fetch epoch 3 at 3:1 hw 1
              send 1 fetch epoch 3 at 3:1 hw 1
              send 2 fetch epoch 3 at 3:1 hw 1
              send 1 fetch epoch 3 at 3:1 hw 1
              send 2 fetch epoch 3 at 3:1 hw 1
              send 1 fetch epoch 3 at 3:1 hw 1
              send 2 fetch epoch 3 at 3:1 hw 1
              send 1 fetch epoch 3 at 3:1 hw 1
              send 2 fetch epoch 3 at 3:1 hw 1
              send 1 fetch epoch 3 at 3:1 hw 1
              send 2 fetch epoch 3 at 3:1 hw 1
              send 1 fetch epoch 3 at 3:1 hw 1
              send 2 fetch epoch 3 at 3:1 hw 1
              send 1 fetch epoch 3 at 3:1 hw 1
              send 2 fetch epoch 3 at 3:1 hw 1
              send 1 fetch epoch 3 at 3:1 hw 1
              send 2 fetch epoch 3 at 3:1 hw 1
              send 1 fetch epoch 3 at 3:1 hw 1
              send 2 fetch epoch 3 at 3:1 hw 1
              send 1 fetch epoch 3 at 3:1 hw 1
              send 2 fetch epoch 3 at 3:1 hw 1
              send 1 fetch epoch 3 at 3:1 hw 1
              send 2 fetch epoch 3 at 3:1 hw 1
              send 1 fetch epoch 3 at 3:1 hw 1
              send 2 fetch epoch 3 at 3:1 hw 1
              send 1 fetch epoch 3 at 3:1 hw 1
              send 2 fetch epoch 3 at 3:1 hw 1
              send 1 fetch epoch 3 at 3:1 hw 1
              send 2 fetch epoch 3 at 3:1 hw 1
        "#]],
    );
}

#[test]
fn a_failed_append_rolls_back_the_proposal() {
    check(
        "start voters=1 me=1
         sync
         propose 2
         full 1
         tick 3000
         sync",
        &expect![[r#"
            > start voters=1 me=1
              write quorum-state: epoch 1 leader 1 voted none
              append at 0: epoch 1 to 1, LeaderChange by [1]
              leader of epoch 1: none
              sync
            > sync
              committed to 1
              leader of epoch 1: 1
            > propose 2
              at 1..3
              append at 1: epoch 1 to 3
              sync
            > full 1
              committed to 1
              write quorum-state: epoch 1 leader 1 voted none
              leader of epoch 1: none
            > tick 3000
              write quorum-state: epoch 3 leader 1 voted none
              append at 1: epoch 3 to 2, LeaderChange by [1]
              leader of epoch 3: none
              sync
            > sync
              committed to 2
              leader of epoch 3: 1
        "#]],
    );
}

#[test]
fn shutdown_waits_for_a_new_leader_only_with_other_voters() {
    check(
        "start voters=1 me=1
         sync
         shutdown",
        &expect![[r#"
            > start voters=1 me=1
              write quorum-state: epoch 1 leader 1 voted none
              append at 0: epoch 1 to 1, LeaderChange by [1]
              leader of epoch 1: none
              sync
            > sync
              committed to 1
              leader of epoch 1: 1
            > shutdown
              ShutdownComplete
        "#]],
    );
    check(
        "start voters=3 me=1 log=1:3
         tick 2000
         voted from=2 epoch=1 granted
         voted from=2 epoch=2 granted
         shutdown
         begin from=3 epoch=3",
        &expect![[r#"
            > start voters=3 me=1 log=1:3
              write quorum-state: epoch 1 leader none voted none
              leader of epoch 1: none
              sync
            > tick 2000
              send 2 pre-vote epoch 1 last 1:3
              send 3 pre-vote epoch 1 last 1:3
            > voted from=2 epoch=1 granted
              write quorum-state: epoch 2 leader none voted 1
              send 2 vote epoch 2 last 1:3
              send 3 vote epoch 2 last 1:3
              leader of epoch 2: none
            > voted from=2 epoch=2 granted
              write quorum-state: epoch 2 leader 1 voted none
              append at 3: epoch 2 to 4, LeaderChange by [1, 2]
              send 2 begin epoch 2
              send 3 begin epoch 2
            > shutdown
              send 2 end epoch 2 successors [2, 3]
              send 3 end epoch 2 successors [2, 3]
            > begin from=3 epoch=3
              write quorum-state: epoch 3 leader 3 voted none
              reply 1 epoch 3 leader 3
              leader of epoch 3: 3
              ShutdownComplete
        "#]],
    );
}

#[test]
fn elections_are_staggered_after_a_fetch_timeout() {
    check(
        "start voters=3 me=3 log=1:3
         begin from=2 epoch=2
         sync
         fetched from=2 epoch=2 hw=2
         tick 2000
         tick 75
         vote from=1 epoch=2 last=1:3 pre
         tick 75",
        &expect![[r#"
            > start voters=3 me=3 log=1:3
              write quorum-state: epoch 1 leader none voted none
              leader of epoch 1: none
              sync
            > begin from=2 epoch=2
              write quorum-state: epoch 2 leader 2 voted none
              reply 1 epoch 2 leader 2
              leader of epoch 2: 2
            > sync
              send 2 fetch epoch 2 at 1:3 hw -1
            > fetched from=2 epoch=2 hw=2
              committed to 2
              send 2 fetch epoch 2 at 1:3 hw 2
            > tick 2000
            > tick 75
              send 1 fetch epoch 2 at 1:3 hw 2
            > vote from=1 epoch=2 last=1:3 pre
              reply 2 granted epoch 2 leader 2
            > tick 75
              send 1 pre-vote epoch 2 last 1:3
              send 2 pre-vote epoch 2 last 1:3
        "#]],
    );
}

/// Voter 1 may have sent its last Fetch 100 ms later, and then starts its election after 100 + 550 + 75 ms.
#[test]
fn with_fast_failover_elections_are_staggered_by_more_than_a_fetch_waits() {
    check(
        "start voters=3 me=3 epoch=2 leader=2 silence=550
         fetched from=2 epoch=2 hw=0
         tick 749
         tick 1",
        &expect![[r#"
            > start voters=3 me=3 epoch=2 leader=2 silence=550
              write quorum-state: epoch 2 leader 2 voted none
              send 2 fetch epoch 2 at 0:0 hw -1
              leader of epoch 2: 2
            > fetched from=2 epoch=2 hw=0
              send 2 fetch epoch 2 at 0:0 hw 0
            > tick 749
            > tick 1
              send 1 pre-vote epoch 2 last 0:0
              send 2 pre-vote epoch 2 last 0:0
        "#]],
    );
}

#[test]
fn with_fast_failover_a_slow_sync_after_an_update_of_the_voter_starts_no_election() {
    check(
        "start voters=3 me=1 epoch=3 leader=2 silence=1500
         tick 1900
         fetched from=2 epoch=3 hw=0
         tick 1200
         fetched from=2 epoch=3 hw=0 records=3:1
         updated from=2 epoch=3 leader=2
         tick 1900
         sync",
        &expect![[r#"
            > start voters=3 me=1 epoch=3 leader=2 silence=1500
              write quorum-state: epoch 3 leader 2 voted none
              send 2 fetch epoch 3 at 0:0 hw -1
              leader of epoch 3: 2
            > tick 1900
            > fetched from=2 epoch=3 hw=0
              send 2 fetch epoch 3 at 0:0 hw 0
            > tick 1200
            > fetched from=2 epoch=3 hw=0 records=3:1
              append at 0: epoch 3 to 1
              send 2 update epoch 3
              sync
            > updated from=2 epoch=3 leader=2
            > tick 1900
            > sync
              send 2 fetch epoch 3 at 3:1 hw 0
        "#]],
    );
}
