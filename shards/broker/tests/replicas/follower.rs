//! A follower with its leader: writes, acknowledgements, their cost, and stalls.

use broker::report::{Report, ReportRequest};
use metadata::records::Resource;
use protocol::client::fetch::{FetchRequest, FetchResponse};

use protocol::BrokerId;
use sim::assemble::Shape;
use sim::disk::Crash;
use sim::faults::{Kind, Reason};
use sim::rig::records::{config, partition_in};

use crate::script::{
    Pair, abort, batches, code, delete_records, deleted, fetch, isr, log, of, produce, proposed, row, send,
    set, write,
};

/// Whether an acks=all record is acknowledged within `ms`.
fn is_replicated(pair: &mut Pair, index: i32, ms: u64) -> bool {
    let sent = produce(&mut pair.one, index);
    pair.pass(ms);
    code(&mut pair.one, sent) == Some(0)
}

#[test]
fn a_follower_has_the_leaders_bytes_and_serves_committed_records() {
    let mut pair = Pair::new(&[("replica.fetch.max.bytes", "200")]);
    pair.two.apply(&[set("internal.segment.bytes", "100")]);
    let waiting = pair.two.send(18, &FetchRequest { min_bytes: 1, max_wait_ms: 10_000, ..fetch(0) });
    write(&mut pair.one, "a b+c+d+e+f g h");
    assert!(is_replicated(&mut pair, 0, 0) && pair.two.take_response(waiting).is_some());
    pair.pass(501);
    assert_eq!(row(&mut pair.two, &fetch(0)).high_watermark, 9, "after replica.fetch.wait.max.ms");
    pair.agree_on("0@5 1@5 6@5 7@5 8@5");
    pair.pass(5_000);
    assert_eq!(pair.two.text("replication-offset-checkpoint"), "0\n1\nt 0 9\n");
}

#[test]
fn acks_all_waits_for_the_followers_write_and_configured_sync() {
    for is_sync in [false, true] {
        let mut pair = Pair::new(&[("log.flush.interval.messages", "1")]);
        assert!(is_replicated(&mut pair, 0, 0));
        pair.two.hold().syncs = is_sync;
        pair.two.hold().appends = !is_sync;
        assert!(!is_replicated(&mut pair, 0, 1_000));
        pair.two.release();
        assert!(is_replicated(&mut pair, 0, 0));
    }
}

#[test]
fn idle_partitions_add_no_cost_to_a_replica_fetch() {
    let cost = |partitions| {
        let mut pair = Pair::of([Shape { shards: 2, ..Shape::with(&[]) }, Shape::with(&[])], partitions);
        pair.pass(1_200);
        // These fetches may trigger the periodic poll of all partitions, and the first write opens files.
        assert!((0..4).all(|round| is_replicated(&mut pair, round % 2, 0)));
        pair.named.clear();
        let before = pair.one.seen().messages_count;
        assert!((0..10).all(|round| is_replicated(&mut pair, round % 2, 0)));
        (pair.one.seen().messages_count - before, pair.named)
    };
    let few = cost(2);
    assert_eq!(few.1, [1; 10], "one fetch a round, which does not name a partition for its high watermark");
    assert_eq!(cost(200), few);
}

#[test]
fn idle_partitions_are_polled_four_times_per_replica_lag_time() {
    let mut pair = Pair::of([Shape { shards: 2, ..Shape::with(&[]) }, Shape::with(&[])], 40);
    pair.pass(10_000);
    let has_sweep = |_: &u32| {
        let before = pair.one.seen().messages_count;
        pair.pass(500);
        pair.one.seen().messages_count - before >= 40
    };
    assert_eq!((0..60).filter(has_sweep).count(), 4);
}

#[test]
fn a_new_partition_does_not_wait_for_a_pending_fetch_in_any_metadata_order() {
    for leader_is_first in [false, true] {
        let mut pair = Pair::new(&[("replica.fetch.wait.max.ms", "10000")]);
        pair.pass(2_000);
        for is_leader in [leader_is_first, !leader_is_first] {
            pair.pass(100);
            let rig = if is_leader { &mut pair.one } else { &mut pair.two };
            rig.apply(&[partition_in(0, 1, 1, &[1, 2], &[1, 2], 1)]);
        }
        assert!(is_replicated(&mut pair, 1, 50));
    }
}

#[test]
fn replication_continues_without_a_session_and_after_a_lost_response() {
    for slots in ["0", "1"] {
        let mut pair = Pair::new(&[("max.incremental.fetch.session.cache.slots", slots)]);
        assert!(is_replicated(&mut pair, 0, 0));
        write(&mut pair.one, "a");
        pair.disconnect();
        pair.agree_on("0@5 1@5");
        pair.tamper = |response| response.session_id = 77;
        write(&mut pair.one, "a");
        pair.agree_on("0@5 1@5 2@5");
    }
}

#[test]
fn a_corrupt_batch_is_not_appended_and_blocks_no_other_partition() {
    fn flip<const AT: usize, const BITS: u8>(response: &mut FetchResponse<'_>) {
        let rows = response.responses.iter_mut().flat_map(|topic| &mut topic.partitions);
        for records in rows.filter(|row| row.partition_index == 0).filter_map(|row| row.records.as_mut()) {
            records.to_mut().get_mut(AT).into_iter().for_each(|byte| *byte ^= BITS);
        }
    }
    // Corrupts in turn the offset, the length, the leader epoch, the magic byte and a record.
    for tamper in [flip::<7, 1>, flip::<9, 1>, flip::<15, 2>, flip::<16, 4>, flip::<65, 1>] {
        let mut pair = Pair::of([Shape::with(&[]), Shape::with(&[])], 2);
        assert!(is_replicated(&mut pair, 0, 0));
        pair.tamper = tamper;
        assert!(!is_replicated(&mut pair, 0, 500) && is_replicated(&mut pair, 1, 0));
        assert_eq!(batches(&log(&pair.two)), "0@5");
        pair.tamper = |_| {};
        pair.agree_on("0@5 1@5");
    }
}

#[test]
fn a_follower_backs_off_on_a_full_disk_and_stops_fetching_on_a_failed_disk() {
    let mut pair = Pair::new(&[]);
    pair.two.fill();
    assert!(!is_replicated(&mut pair, 0, 3_000));
    assert!(pair.named.len() < 20, "{} fetches", pair.named.len());
    pair.two.heal();
    pair.agree_on("0@5");
    pair.two.fail_next(Kind::Write, "t-0", Reason::Broken);
    pair.named.clear();
    assert!(!is_replicated(&mut pair, 0, 2_000) && pair.named.is_empty());
}

#[test]
fn an_elected_follower_has_the_producer_state_and_aborted_transactions() {
    let mut pair = Pair::new(&[("transaction.partition.verification.enable", "false")]);

    send(&mut pair.one, 0, 1, of(7).transactional(true), &["a"]);
    abort(&mut pair.one, 7);
    pair.pass(0);
    // The follower is elected while a write is in flight.
    pair.two.hold().appends = true;
    send(&mut pair.one, 0, 1, of(8), &["b"]);
    pair.pass(0);
    pair.elect(2, 6);
    let again = send(&mut pair.two, 0, -1, of(8), &["b"]);
    pair.pass(100);
    pair.two.release();
    assert_eq!(code(&mut pair.two, again), Some(0));
    write(&mut pair.two, "c");
    pair.agree_on("0@5 1@5 2@5 3@6");
    let aborted = row(&mut pair.two, &FetchRequest { isolation_level: 1, ..fetch(0) }).aborted_transactions;
    assert_eq!(aborted.expect("a list")[0].producer_id, 7);
    assert_eq!(pair.one.lines("truncating log"), 0);
}

#[test]
fn a_follower_adopts_the_leaders_log_start_offset() {
    let mut pair =
        Pair::new(&[("log.retention.check.interval.ms", "500"), ("log.initial.task.delay.ms", "0")]);
    pair.apply(&[set("internal.segment.bytes", "100")]);
    write(&mut pair.one, "a b c");
    pair.pass(2_000);
    let sent = delete_records(&mut pair.one, 2);
    assert_eq!(deleted(&mut pair.one, sent), None);
    pair.pass(0);
    assert_eq!(deleted(&mut pair.one, sent), Some((0, 2)));
    pair.agree_on("2@5");
}

#[test]
fn a_follower_compacts_and_a_new_replica_accepts_the_gaps() {
    let mut pair = Pair::new(&[("log.cleaner.backoff.ms", "500")]);
    pair.apply(&[set("internal.segment.bytes", "100"), set("cleanup.policy", "compact")]);
    write(&mut pair.one, "a b a a a c");
    pair.agree_on("1@5 4@5 5@5");
    pair.apply(&[partition_in(6, 1, 0, &[1], &[1], 1)]);
    pair.pass(1_000);
    pair.two.pass(61_000);
    assert!(!pair.two.names("").iter().any(|name| name.starts_with("t-0")));
    pair.elect(1, 7);
    pair.agree_on("1@5 4@5 5@5");
    assert_eq!(proposed(&mut pair.one).expect("it has caught up").1, "1@1 2@2");
}

#[test]
fn replication_throttles_apply_to_listed_out_of_sync_replicas() {
    for (side, id) in [("leader", 1), ("follower", 2)] {
        for (named, members, expected) in
            [(id, &[1][..], 10..=14), (3, &[1], 40..=40), (id, &[1, 2], 40..=40)]
        {
            let mut pair = Pair::new(&[("replica.fetch.max.bytes", "70")]);
            let rate = |rate| {
                config(Resource::broker(BrokerId(id)), &format!("{side}.replication.throttled.rate"), rate)
            };
            let replicas = set(&format!("{side}.replication.throttled.replicas"), &format!("0:{named}"));
            // The replication throttle allows four batches per second.
            pair.apply(&[rate("280"), replicas, isr(members)]);
            write(&mut pair.one, &"a ".repeat(40));
            pair.pass(3_000);
            let count = log(&pair.two).len() / 70;
            assert!(expected.contains(&count), "{side} {named} {members:?}: {count}");
            pair.apply(&[rate("1000000")]);
            pair.pass(1_500);
            assert!(log(&pair.one) == log(&pair.two));
        }
    }
}

/// Broker 2 has caught up and waits to join the ISR. The first of its batches use up the rate.
#[test]
fn replication_throttles_spare_a_follower_that_the_high_watermark_waits_for() {
    for (side, id) in [("leader", 1), ("follower", 2)] {
        let mut pair = Pair::new(&[("replica.fetch.max.bytes", "70")]);
        let rate =
            config(Resource::broker(BrokerId(id)), &format!("{side}.replication.throttled.rate"), "10");
        pair.apply(&[rate, set(&format!("{side}.replication.throttled.replicas"), "*"), isr(&[1])]);
        write(&mut pair.one, "a");
        // The high watermark advances while the response that has the log's end is on its way.
        pair.delays =
            |request| request.topics.iter().flat_map(|it| &it.partitions).any(|it| it.fetch_offset == 0);
        pair.pass(100);
        write(&mut pair.one, "b c d e f");
        pair.delays = |_| false;
        pair.pass(0);
        let sent = produce(&mut pair.one, 0);
        pair.pass(100);
        assert_eq!(code(&mut pair.one, sent), Some(0), "{side}");
    }
}

#[test]
fn replication_traffic_is_counted_apart_from_client_traffic() {
    let mut pair = Pair::new(&[]);
    pair.apply(&[isr(&[1])]);
    write(&mut pair.one, "a b");
    pair.pass(0);
    pair.apply(&[isr(&[1, 2])]);
    row(&mut pair.one, &fetch(1));
    let counted = [&pair.one, &pair.two].map(|rig| {
        let Some(Report::Core(core)) = rig.running().look(0, &ReportRequest::Core) else {
            panic!("no report")
        };
        let Some(Report::Topics { rows, .. }) = rig.running().look(0, &ReportRequest::Topics(1)) else {
            panic!("no report")
        };
        let of = core.replication;
        let topic = rows[0].1;
        [
            of.bytes_in,
            of.bytes_out,
            of.isr_expands,
            core.follower_fetches.requests[18],
            topic.bytes_in,
            topic.bytes_out,
        ]
    });
    assert_eq!(counted, [[0, 140, 1, 2, 140, 70], [140, 0, 0, 0, 0, 0]]);
}

#[test]
fn the_leader_throttle_counts_only_sent_bytes() {
    let mut pair = Pair::new(&[("replica.fetch.response.max.bytes", "70")]);
    let rate = config(Resource::broker(BrokerId(1)), "leader.replication.throttled.rate", "280");
    pair.apply(&[rate, set("leader.replication.throttled.replicas", "*"), isr(&[1])]);
    write(&mut pair.one, &"a ".repeat(40));
    pair.pass(3_000);
    assert!((10..=14).contains(&(log(&pair.two).len() / 70)));
}

#[test]
fn an_abort_above_the_high_watermark_holds_the_cleaner_back_after_a_restart_too() {
    let mut pair = Pair::new(&[("transaction.partition.verification.enable", "false")]);
    pair.elect(2, 6);
    pair.apply(&[set("internal.segment.bytes", "100"), set("cleanup.policy", "compact")]);
    write(&mut pair.two, "k");
    send(&mut pair.two, 0, 1, of(7).transactional(true), &["k"]);
    write(&mut pair.two, "a b");
    pair.apply(&[isr(&[1, 2])]);
    abort(&mut pair.two, 7);
    pair.two.close();
    pair.restart_two(Crash::Process);
    pair.two.pass(20_000);
    let entry = row(&mut pair.two, &fetch(0));
    assert_eq!((entry.high_watermark, entry.last_stable_offset), (4, 1));
    assert_eq!(batches(&log(&pair.two)), "0@6 1@6 2@6 3@6 4@6");
}
