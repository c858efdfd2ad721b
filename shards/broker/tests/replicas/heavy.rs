//! The large responses of one partition delay no `acks=all` produce to another.

use protocol::Offset;
use protocol::client::fetch::FetchRequest;
use protocol::records::BatchBuilder;
use sim::assemble::Shape;

use crate::catch_up::{congest, decongest};
use crate::script::{Pair, code, isr, log, produce, send, write};

fn names(request: &FetchRequest<'_>, partition: i32) -> bool {
    request.topics.iter().flat_map(|it| &it.partitions).any(|it| it.partition == partition)
}

/// Whether a request fetches partition 0 from `offset` or later.
fn is_from(request: &FetchRequest<'_>, offset: i64) -> bool {
    request
        .topics
        .iter()
        .flat_map(|it| &it.partitions)
        .any(|it| it.partition == 0 && it.fetch_offset >= offset)
}

/// Produces a batch of twice `size` bytes, and checks that it is committed within `ms`.
#[track_caller]
fn commit(pair: &mut Pair, partition: i32, size: usize, ms: u64) {
    let sent = send(&mut pair.one, partition, -1, BatchBuilder::new(Offset(0)), &[&"v".repeat(size)]);
    pair.pass(ms);
    assert_eq!(code(&mut pair.one, sent), Some(0));
}

fn three_partitions(settings: &[(&'static str, &str)]) -> Pair {
    let mut pair = Pair::of([Shape::with(settings), Shape::with(settings)], 3);
    pair.pass(100);
    pair
}

fn make_heavy(pair: &mut Pair) {
    (0..5).for_each(|_| commit(pair, 0, 8_000, 0));
}

/// Partition 0 is heavy.
fn split() -> Pair {
    let mut pair = three_partitions(&[]);
    make_heavy(&mut pair);
    pair
}

/// Whether a produce to partition 1 waits while the responses for `other` are held back.
fn shares_a_fetch(pair: &mut Pair, other: i32) -> bool {
    pair.delays = if other == 0 { |it| names(it, 0) } else { |it| names(it, 2) };
    let held = produce(&mut pair.one, other);
    pair.pass(0);
    let sent = produce(&mut pair.one, 1);
    pair.pass(0);
    let waits = code(&mut pair.one, sent).is_none();
    pair.delays = |_| false;
    pair.pass(0);
    assert_eq!(code(&mut pair.one, held), Some(0));
    waits
}

#[test]
fn a_slow_response_for_a_heavy_partition_does_not_delay_a_light_one() {
    let mut pair = split();
    assert!(!shares_a_fetch(&mut pair, 0) && shares_a_fetch(&mut pair, 2));
    assert!(log(&pair.one) == log(&pair.two));
}

#[test]
fn a_partition_that_changes_its_fetcher_never_waits_for_an_idle_fetch() {
    let mut pair = split();
    // The fetch for partition 0 waits on the leader while partition 2 becomes heavy.
    (0..60).for_each(|_| commit(&mut pair, 2, 8_000, 10));
    assert!(!shares_a_fetch(&mut pair, 2));
    pair.pass(5_000);
    (0..60).for_each(|_| commit(&mut pair, 0, 1, 10));
    pair.pass(30);
    assert!(shares_a_fetch(&mut pair, 0));
    pair.pass(1_000);
    pair.named.clear();
    pair.pass(2_000);
    assert!(pair.named.len() <= 4, "one idle fetcher is left, and waits for its whole timeout");
}

#[test]
fn heavy_partitions_return_when_their_connection_fails_and_soon_get_another() {
    let mut pair = split();
    for _ in 0..3 {
        pair.disconnect();
        pair.pass(1_500);
        (0..60).for_each(|_| commit(&mut pair, 0, 8_000, 10));
        assert!(!shares_a_fetch(&mut pair, 0));
    }
    assert!(log(&pair.one) == log(&pair.two));
}

#[test]
fn a_connection_for_heavy_partitions_that_never_had_a_response_is_retried_after_five_minutes() {
    let mut pair = three_partitions(&[]);
    pair.delays = |request| request.session_epoch == -1;
    make_heavy(&mut pair);
    pair.disconnect();
    pair.delays = |_| false;
    pair.pass(10_000);
    (0..60).for_each(|_| commit(&mut pair, 0, 8_000, 10));
    assert!(shares_a_fetch(&mut pair, 0));
    pair.pass(300_000);
    (0..60).for_each(|_| commit(&mut pair, 0, 8_000, 10));
    assert!(!shares_a_fetch(&mut pair, 0));
    assert!(log(&pair.one) == log(&pair.two));
}

#[test]
fn a_heavy_partition_does_not_wait_for_a_connection_that_the_leader_ignores() {
    let mut pair = three_partitions(&[]);
    pair.delays = |request| request.session_epoch == -1;
    (0..20).for_each(|_| make_heavy(&mut pair));
    pair.delays = |_| false;
    pair.pass(30);
    assert!(!shares_a_fetch(&mut pair, 0));
}

#[test]
fn light_partitions_stay_with_those_that_fill_replica_fetch_min_bytes() {
    let mut pair = three_partitions(&[("replica.fetch.min.bytes", "10000")]);
    make_heavy(&mut pair);
    let sent = produce(&mut pair.one, 1);
    (0..2).for_each(|_| commit(&mut pair, 0, 8_000, 0));
    assert_eq!(code(&mut pair.one, sent), Some(0));
}

#[test]
fn a_partition_whose_writes_are_slow_changes_its_fetcher() {
    let mut pair = split();
    // Whenever the idle fetch for partition 0 returns, partition 2 is being written.
    for _ in 0..60 {
        pair.two.hold().appends = true;
        send(&mut pair.one, 2, 1, BatchBuilder::new(Offset(0)), &[&"v".repeat(8_000)]);
        pair.pass(10);
        pair.two.release();
        pair.pass(0);
    }
    pair.pass(10);
    assert!(!shares_a_fetch(&mut pair, 2));
}

/// The heavy partition 0 has left the ISR. It has 6 of 12 batches, and each response brings one.
fn fallen_behind() -> Pair {
    let mut pair = three_partitions(&[("replica.fetch.max.bytes", "20000")]);
    make_heavy(&mut pair);
    // The fetch for the other partitions then waits for its whole timeout.
    pair.pass(1_100);
    pair.one.apply(&[isr(&[1])]);
    (0..7).for_each(|_| write(&mut pair.one, &"v".repeat(8_000)));
    pair.delays = |request| is_from(request, 6);
    pair.pass(0);
    pair.two.apply(&[isr(&[1])]);
    pair
}

#[test]
fn a_heavy_replica_that_falls_behind_briefly_does_not_wait_for_an_idle_fetch() {
    let mut pair = fallen_behind();
    pair.delays = |_| false;
    pair.pass(0);
    commit(&mut pair, 0, 1, 30);
    assert!(log(&pair.one) == log(&pair.two));
}

#[test]
fn a_heavy_replica_that_stays_behind_is_paced() {
    let mut pair = fallen_behind();
    pair.delays = |request| is_from(request, 7);
    pair.pass(600);
    congest(&pair.two);
    pair.delays = |_| false;
    pair.pass(900);
    assert!(log(&pair.two).len() < log(&pair.one).len());
    decongest(&pair.two);
    commit(&mut pair, 1, 1, 0);
    pair.pass(200);
    commit(&mut pair, 0, 1, 0);
    assert!(log(&pair.one) == log(&pair.two));
}
