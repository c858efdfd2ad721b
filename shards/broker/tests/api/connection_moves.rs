//! Connections move to the shard that owns the partitions of their requests, and away from busy shards.

use broker::messages::event::Event;
use broker::messages::ids::{CoreId, PartitionKey};
use broker::messages::mesh::Mesh;
use protocol::client::fetch::FetchRequest;
use protocol::client::get_telemetry_subscriptions::GetTelemetrySubscriptionsRequest;
use protocol::client::heartbeat::HeartbeatRequest;
use protocol::client::metadata::MetadataRequest;
use protocol::client::produce::ProduceResponse;
use protocol::{ErrorCode, Mono, PartitionIndex};
use sim::assemble::Shape;
use sim::rig::Rig;
use sim::rig::clients::{ConnRef, PLAIN, Sent};
use sim::rig::quotas::{produce, quota};
use sim::rig::records::{self, uuid};
use sim::rig::reports::report;
use sim::rig::spread::{SHARDS, fetch, node, owner, send};
use sim::rig::topic::fetch_from;

/// The number of requests to another shard that triggers a connection's first move.
const WINDOW: usize = 16;

fn offset(rig: &mut Rig, sent: Sent<ProduceResponse<'static>>) -> Option<i64> {
    rig.take_response(sent).map(|response| response.responses[0].partition_responses[0].base_offset)
}

fn produce_to(rig: &mut Rig, conn: ConnRef, partitions: impl IntoIterator<Item = i32>) {
    for partition in partitions {
        let sent = send(rig, conn, partition);
        assert!(offset(rig, sent) >= Some(0));
    }
}

/// Opens a session and fetches in it until the connection has moved. Returns the session's next request.
fn move_with_session(rig: &mut Rig, conn: ConnRef, first: FetchRequest<'static>) -> FetchRequest<'static> {
    let session_id = fetch(rig, conn, &FetchRequest { session_epoch: 0, ..first.clone() }).session_id;
    let mut next = FetchRequest { session_id, session_epoch: 1, ..first };
    for _ in 0..WINDOW + 2 {
        let response = fetch(rig, conn, &next);
        assert_eq!((response.error_code, response.session_id), (0, session_id));
        next.session_epoch += 1;
    }
    assert_eq!(rig.core_of(conn), owner(rig, 0));
    next
}

/// Sends idempotent Produces to partition 0, without waiting for their responses.
fn pipeline(rig: &mut Rig, conn: ConnRef, count: usize) -> Vec<Sent<ProduceResponse<'static>>> {
    let request = |sequence| crate::produce_order::request(1, &[(0, Some(sequence))]);
    (0..).take(count).map(|sequence| rig.send_over(conn, 9, &request(sequence))).collect()
}

#[test]
fn a_connection_moves_only_to_a_shard_with_two_thirds_of_its_requests() {
    for (pattern, to) in [(&[0][..], 0), (&[0, 0, 0, 2], 0), (&[0, 1], 1), (&[0, 2], 1), (&[0, 1, 2, 3], 1)] {
        let (mut rig, conn) = node(&[]);
        produce_to(&mut rig, conn, pattern.iter().copied().cycle().take(8 * WINDOW));
        assert_eq!(rig.core_of(conn), owner(&rig, to), "{pattern:?}");
        assert_eq!(report(&rig, owner(&rig, 0)).moves.to_owner, u64::from(to == 0));
    }
}

#[test]
fn a_pipelining_producer_moves_when_its_requests_in_flight_are_complete_and_keeps_its_order() {
    let (mut rig, conn) = node(&[]);
    rig.hold().appends = true;
    let sent = pipeline(&mut rig, conn, 3 * WINDOW);
    assert_eq!(rig.core_of(conn), owner(&rig, 1));
    rig.release();
    assert_eq!(rig.core_of(conn), owner(&rig, 0));
    assert!(sent.into_iter().map(|sent| offset(&mut rig, sent)).eq((0..3 * WINDOW as i64).map(Some)));
}

#[test]
fn a_producer_without_idempotence_moves_with_queued_requests_and_keeps_its_order() {
    let (mut rig, conn) = node(&[]);
    rig.hold().appends = true;
    let sent: Vec<_> = (0..3 * WINDOW).map(|_| send(&mut rig, conn, 0)).collect();
    rig.release();
    assert_eq!(rig.core_of(conn), owner(&rig, 0));
    assert!(sent.into_iter().map(|sent| offset(&mut rig, sent)).eq((0..3 * WINDOW as i64).map(Some)));
}

#[test]
fn a_move_is_cancelled_by_slow_requests_and_the_connection_is_unmuted() {
    let (mut rig, conn) = node(&[]);
    rig.hold().appends = true;
    let last = pipeline(&mut rig, conn, WINDOW + 1)[WINDOW];
    rig.pass(3_000);
    rig.release();
    assert_eq!((rig.core_of(conn), offset(&mut rig, last)), (owner(&rig, 1), Some(WINDOW as i64)));
}

#[test]
fn a_connection_move_times_out_on_an_idle_shard() {
    let (mut rig, conn) = node(&[]);
    // Shifts the clock, so that no periodic task happens to wake the shard when the connection move times
    // out.
    rig.pass(137);
    rig.hold().appends = true;
    pipeline(&mut rig, conn, WINDOW + 1);
    rig.pass(1_998);
    let messages_count = rig.seen().messages_count;
    rig.pass(4);
    assert_eq!(rig.seen().messages_count, messages_count + 1, "the last Produce was sent to its owner");
}

#[test]
fn connection_moves_back_off_for_a_producer_that_keeps_switching_partitions() {
    let (mut rig, conn) = node(&[]);
    for burst in 0..40 {
        produce_to(&mut rig, conn, [burst % 3; 3 * WINDOW]);
        rig.pass(1_000);
    }
    let moves_count = rig.seen().moves_count;
    assert!((1..=3).contains(&moves_count), "{moves_count} moves");
}

#[test]
fn a_fetch_session_moves_with_its_connection_and_moves_back_on_disconnect() {
    let (mut rig, conn) = node(&[]);
    let mut next = move_with_session(&mut rig, conn, fetch_from(0, 1 << 20));
    let sessions = |rig: &Rig| [0, 1].map(|partition| report(rig, owner(rig, partition)).fetch_sessions);
    assert_eq!(sessions(&rig), [1, 0]);
    let messages_count = rig.seen().messages_count;
    let sent = rig.send_over(conn, 12, &next);
    assert_eq!(rig.take_response(sent).map(|response| response.error_code), Some(0));
    assert_eq!(rig.seen().messages_count, messages_count);
    rig.hang_up(sent);
    assert_eq!(sessions(&rig), [0, 1]);
    next.session_epoch += 1;
    let other = rig.connect(owner(&rig, 2), PLAIN);
    assert_eq!(fetch(&mut rig, other, &next).error_code, 0);
}

#[test]
fn a_fetch_session_stays_on_its_shard_if_the_new_one_has_no_free_slot() {
    let (mut rig, conn) = node(&[("max.incremental.fetch.session.cache.slots", "1")]);
    let resident = rig.connect(owner(&rig, 0), PLAIN);
    fetch(&mut rig, resident, &FetchRequest { session_epoch: 0, ..fetch_from(0, 1) });
    move_with_session(&mut rig, conn, fetch_from(0, 1));
    assert_eq!([0, 1].map(|partition| report(&rig, owner(&rig, partition)).fetch_sessions), [1, 1]);
}

#[test]
fn a_follower_that_has_moved_gets_the_records_of_an_idle_partition_at_once() {
    let (mut rig, conn) = node(&[]);
    rig.apply(&[records::broker(2, false), records::partition_in(6, 1, 0, &[1, 2], &[1, 2], 1)]);
    let first = FetchRequest { replica_id: 2, min_bytes: 1, max_wait_ms: 100, ..fetch_from(0, 1 << 20) };
    let next = FetchRequest { topics: Vec::new(), ..move_with_session(&mut rig, conn, first) };
    let parked = rig.send_over(conn, 12, &next);
    assert!(rig.take_response(parked).is_none());
    let producer = rig.connect(owner(&rig, 0), PLAIN);
    produce_to(&mut rig, producer, [0]);
    let response = rig.take_response(parked).expect("there are records");
    assert!(response.responses[0].partitions[0].records.as_ref().is_some_and(|records| !records.is_empty()));
}

#[test]
fn a_group_member_moves_to_its_coordinator_after_two_heartbeats() {
    let (mut rig, _) = node(&[]);
    rig.topic("__consumer_offsets", 2, 1);
    let coordinator =
        rig.running().identity.owner(PartitionKey { topic: uuid(2), partition: PartitionIndex(0) });
    let conn = rig.connect((coordinator.0 + 1) % SHARDS, PLAIN);
    for _ in 0..2 {
        rig.send_over(conn, 4, &HeartbeatRequest { group_id: "g".into(), ..Default::default() });
    }
    assert_eq!(rig.core_of(conn), coordinator.0);
}

#[test]
fn a_throttled_connection_stays_muted_on_its_new_shard() {
    let (mut rig, conn) = node(&[]);
    produce_to(&mut rig, conn, [0; WINDOW - 1]);
    rig.apply(&[quota("producer_byte_rate", 1000.0)]);
    let throttle_ms = produce(&mut rig, conn, 11_000).expect("it gets a response at once");
    assert_eq!(rig.core_of(conn), owner(&rig, 0));
    let sent = rig.send_over(conn, 9, &MetadataRequest::default());
    rig.pass(throttle_ms as u64 - 1);
    assert!(rig.take_response(sent).is_none());
    rig.pass(1);
    assert!(rig.take_response(sent).is_some());
}

#[test]
fn a_telemetry_subscription_moves_with_its_connection() {
    let (mut rig, conn) = node(&[]);
    let subscribe = |rig: &mut Rig| {
        let sent = rig.send_over(conn, 0, &GetTelemetrySubscriptionsRequest { client_instance_id: uuid(9) });
        rig.take_response(sent).expect("it gets a response at once").error_code
    };
    assert_eq!(subscribe(&mut rig), 0);
    produce_to(&mut rig, conn, [0; WINDOW]);
    assert_eq!([0, 1].map(|partition| report(&rig, owner(&rig, partition)).telemetry_instances), [1, 0]);
    assert_eq!(subscribe(&mut rig), ErrorCode::ThrottlingQuotaExceeded.code());
}

#[test]
fn a_client_that_closes_during_the_move_leaves_nothing_on_either_shard() {
    let (mut rig, conn) = node(&[]);
    rig.send_over(conn, 0, &GetTelemetrySubscriptionsRequest { client_instance_id: uuid(9) });
    rig.hold().moves = true;
    produce_to(&mut rig, conn, [0; WINDOW]);
    let sent = send(&mut rig, conn, 0);
    assert_eq!((rig.seen().moves_count, offset(&mut rig, sent)), (1, None));
    rig.hang_up(sent);
    rig.release();
    assert_eq!(report(&rig, owner(&rig, 0)).moves.to_owner, 1);
    assert!((0..SHARDS).all(|core| report(&rig, core).telemetry_instances == 0));
}

#[test]
fn shutdown_completes_with_connection_moves_pending_and_in_flight() {
    let (mut rig, conn) = node(&[]);
    rig.hold().moves = true;
    produce_to(&mut rig, conn, [0; WINDOW]);
    let other = rig.connect(owner(&rig, 2), PLAIN);
    rig.hold().appends = true;
    (0..WINDOW).for_each(|_| _ = send(&mut rig, other, 0));
    (0..SHARDS).for_each(|core| rig.deliver(core, Event::Mesh { from: CoreId(0), message: Mesh::CloseLogs }));
    rig.release();
    rig.close();
    assert!(rig.read(".kafka_cleanshutdown").is_some());
    assert_eq!((rig.seen().moves_count, rig.core_of(other)), (1, owner(&rig, 2)));
}

#[test]
fn a_connection_moves_to_a_busy_shard_only_from_an_equally_busy_shard() {
    let (mut rig, conn) = node(&[]);
    let there = owner(&rig, 0);
    let here = owner(&rig, 1);
    rig.deliver(there, Event::Load { busy_percent: 80 });
    produce_to(&mut rig, conn, [0; WINDOW]);
    assert_eq!(rig.core_of(conn), here);
    rig.deliver(here, Event::Load { busy_percent: 75 });
    produce_to(&mut rig, conn, [0; WINDOW]);
    assert_eq!(rig.core_of(conn), there);
}

#[test]
fn no_connection_moves_to_a_shard_that_is_stalled_in_a_turn() {
    let (mut rig, conn) = node(&[]);
    let there = owner(&rig, 0);
    let here = owner(&rig, 1);
    let other = rig.connect(here, PLAIN);
    let stall = |rig: &Rig, began| {
        let others = (0..SHARDS).filter(|core| *core != here);
        others.for_each(|core| rig.running().identity.shared.loads.set_turn(CoreId(core), began));
    };
    stall(&rig, rig.now().mono);
    rig.pass(100);
    produce_to(&mut rig, conn, [0; WINDOW]);
    produce_to(&mut rig, other, [1]);
    rig.deliver(here, Event::Load { busy_percent: 100 });
    assert_eq!(rig.seen().moves_count, 0);
    stall(&rig, Mono::NEVER);
    produce_to(&mut rig, conn, [0; WINDOW]);
    assert_eq!(rig.core_of(conn), there);
}

#[test]
fn a_pending_move_is_cancelled_if_its_target_stalls() {
    let (mut rig, conn) = node(&[]);
    rig.hold().appends = true;
    (0..WINDOW).for_each(|_| _ = send(&mut rig, conn, 0));
    rig.running().identity.shared.loads.set_turn(CoreId(owner(&rig, 0)), rig.now().mono);
    rig.pass(100);
    rig.release();
    assert_eq!(rig.core_of(conn), owner(&rig, 1));
}

#[test]
fn a_saturated_shard_sends_its_connections_to_idle_shards_until_one_is_left() {
    let (mut rig, _) = node(&[]);
    let there = owner(&rig, 0);
    let conns: Vec<_> = (0..12).map(|number| rig.connect(number % SHARDS, PLAIN)).collect();
    let count_there = |rig: &Rig| conns.iter().filter(|conn| rig.core_of(**conn) == there).count();
    let round = |rig: &mut Rig, busy_percent| {
        conns.iter().for_each(|conn| produce_to(rig, *conn, [0; WINDOW]));
        rig.deliver(there, Event::Load { busy_percent });
        rig.pass(200);
    };
    (0..10).for_each(|_| round(&mut rig, 40));
    assert_eq!(count_there(&rig), 12);
    (0..20).for_each(|_| round(&mut rig, 100));
    assert_eq!(count_there(&rig), 1);
    assert_eq!((0..SHARDS).map(|core| report(&rig, core).moves.for_load).sum::<u64>(), 11);
}

/// Runs `work` five times a second, after each of which all shards report a load of 2 %.
fn run_quietly(rig: &mut Rig, seconds: i32, mut work: impl FnMut(&mut Rig, i32)) {
    for step in 0..5 * seconds {
        work(rig, step);
        (0..rig.running().shards()).for_each(|core| rig.deliver(core, Event::Load { busy_percent: 2 }));
        rig.pass(200);
    }
}

#[test]
fn busy_clients_of_many_partitions_spread_evenly_over_quiet_shards_and_stay_there() {
    let mut rig = Rig::shards_of(Shape { shards: 16, ..Shape::default() });
    rig.topic("t", 1, 16);
    // Idle connections fill the shards that have no busy ones.
    (0..39).for_each(|number| _ = rig.connect(3 + number % 13, PLAIN));
    let conns: Vec<_> = (0..17).map(|number| rig.connect(number % 3, PLAIN)).collect();
    let work = |rig: &mut Rig, step: i32| {
        conns.iter().for_each(|conn| produce_to(rig, *conn, [2 * step % 16, (2 * step + 1) % 16]));
    };
    run_quietly(&mut rig, 6, work);
    let mut counts = [0; 16];
    conns.iter().for_each(|conn| counts[usize::from(rig.core_of(*conn))] += 1);
    assert!(counts.iter().all(|count| (1..=2).contains(count)), "{counts:?}");
    assert_eq!(rig.seen().moves_count, 13);
    run_quietly(&mut rig, 8, work);
    assert_eq!(rig.seen().moves_count, 13);
}

#[test]
fn slow_clients_followers_and_clients_of_one_shard_do_not_leave_a_quiet_shard() {
    let (mut rig, _) = node(&[]);
    rig.apply(&[records::broker(2, false)]);
    (0..4).for_each(|index| rig.apply(&[records::partition_in(6, 1, index, &[1, 2], &[1], 1)]));
    let here = owner(&rig, 0);
    let [slow, followers, local] = [(); 3].map(|()| [(); 2].map(|()| rig.connect(here, PLAIN)));
    run_quietly(&mut rig, 15, |rig, step| {
        if step % 2 == 0 {
            slow.iter().for_each(|conn| produce_to(rig, *conn, [step / 2 % 4]));
        }
        local.iter().for_each(|conn| produce_to(rig, *conn, [0, 0, 0, 1 + step % 3]));
        for (conn, partition) in followers.into_iter().flat_map(|conn| (0..4).map(move |index| (conn, index)))
        {
            let mut request = FetchRequest { replica_id: 2, max_wait_ms: 0, ..fetch_from(0, 1) };
            request.topics[0].partitions[0].partition = partition;
            let sent = rig.send_over(conn, 11, &request);
            assert_eq!(rig.take_response(sent).map(|it| it.responses[0].partitions[0].error_code), Some(0));
        }
    });
    assert_eq!(rig.seen().moves_count, 0);
}

#[test]
fn a_shard_that_is_over_half_busy_gives_up_clients_of_many_partitions_but_keeps_its_own() {
    let (mut rig, own) = node(&[]);
    let here = owner(&rig, 1);
    let scattered = rig.connect(here, PLAIN);
    let mut round = |busy_percent, elsewhere| {
        produce_to(&mut rig, own, [1; 4 * WINDOW]);
        produce_to(&mut rig, scattered, (0..4).cycle().take(2 * WINDOW));
        for core in (0..SHARDS).filter(|core| *core != here) {
            rig.deliver(core, Event::Load { busy_percent: elsewhere });
        }
        rig.deliver(here, Event::Load { busy_percent });
        [own, scattered].map(|conn| rig.core_of(conn) == here)
    };
    assert_eq!(round(50, 0), [true, true]);
    assert_eq!(round(60, 40), [true, true]);
    assert_eq!(round(60, 35), [true, false]);
}

/// The client overloads any shard that it is on, and each shard has other work too.
#[test]
fn moves_for_load_back_off_for_a_client_that_no_shard_can_carry() {
    let (mut rig, heavy) = node(&[]);
    let others = [0, 1, 2, 3].map(|partition| (rig.connect(owner(&rig, partition), PLAIN), partition));
    for _ in 0..30 {
        produce_to(&mut rig, heavy, (0..4).cycle().take(2 * WINDOW));
        others.iter().for_each(|(conn, partition)| produce_to(&mut rig, *conn, [*partition]));
        rig.deliver(rig.core_of(heavy), Event::Load { busy_percent: 70 });
        rig.pass(1_000);
    }
    let moves_count = rig.seen().moves_count;
    assert!((1..=5).contains(&moves_count), "{moves_count} moves");
}
