//! The large responses of one partition delay no `acks=all` produce to another.

use protocol::Offset;
use protocol::client::fetch::FetchRequest;
use protocol::records::BatchBuilder;
use sim::assemble::Shape;

use crate::script::{Pair, code, log, produce, send};

fn names(request: &FetchRequest<'_>, partition: i32) -> bool {
    request.topics.iter().flat_map(|it| &it.partitions).any(|it| it.partition == partition)
}

/// Produces a batch of twice `size` bytes, and checks that it is committed within `ms`.
#[track_caller]
fn commit(pair: &mut Pair, partition: i32, size: usize, ms: u64) {
    let sent = send(&mut pair.one, partition, -1, BatchBuilder::new(Offset(0)), &[&"v".repeat(size)]);
    pair.pass(ms);
    assert_eq!(code(&mut pair.one, sent), Some(0));
}

/// Three partitions, of which the first is heavy.
fn split() -> Pair {
    let mut pair = Pair::of([Shape::with(&[]), Shape::with(&[])], 3);
    pair.pass(100);
    (0..4).for_each(|_| commit(&mut pair, 0, 8_000, 0));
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
    assert!(pair.named.len() <= 8, "idle fetches wait for their whole timeout again");
}

#[test]
fn heavy_partitions_return_when_their_connection_fails_and_try_it_again_later() {
    let mut pair = split();
    pair.disconnect();
    pair.pass(1_000);
    (0..4).for_each(|_| commit(&mut pair, 0, 8_000, 0));
    assert!(shares_a_fetch(&mut pair, 0));
    pair.pass(300_000);
    (0..4).for_each(|_| commit(&mut pair, 0, 8_000, 0));
    assert!(!shares_a_fetch(&mut pair, 0));
    assert!(log(&pair.one) == log(&pair.two));
}
