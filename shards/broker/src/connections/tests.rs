//! Tests of the order in which requests start and responses are sent.

use super::*;
use crate::messages::ids::ListenerId;

const CONN: ConnId = ConnId(1);

fn client() -> Client {
    Client::new(ListenerId(0), "127.0.0.1:1".parse().expect("an address"))
}

fn connections() -> Connections {
    let mut connections = Connections::default();
    connections.open(CONN, client());
    connections
}

fn produce() -> BytesMut {
    BytesMut::from(&[0u8, 0, 0, 9][..])
}

fn other() -> BytesMut {
    BytesMut::from(&[0u8, 3, 0, 9][..])
}

fn start_all(connections: &mut Connections, effects: &mut Effects) -> Vec<RequestRef> {
    std::iter::from_fn(|| connections.start_next(Mono(0), CONN, effects).map(|start| start.request)).collect()
}

fn reply(connections: &mut Connections, request: RequestRef, bytes: &[u8], effects: &mut Effects) -> bool {
    let from = effects.bytes.len();
    effects.bytes.extend_from_slice(bytes);
    connections.respond(request, Reply::Bytes, from, effects)
}

fn sent(effects: &Effects) -> Vec<u8> {
    let mut all = Vec::new();
    for effect in &effects.list {
        if let Effect::Send { from, len, .. } = effect {
            all.extend_from_slice(&effects.bytes[*from as usize..(*from + *len) as usize]);
        }
    }
    all
}

#[test]
fn pipelined_produces_get_responses_in_order() {
    let mut connections = connections();
    let mut effects = Effects::default();
    for _ in 0..3 {
        connections.on_frame(Mono(0), CONN, produce(), &mut effects);
    }
    let started: Vec<_> = start_all(&mut connections, &mut effects);
    assert_eq!(started.len(), 3);
    reply(&mut connections, started[2], b"c", &mut effects);
    reply(&mut connections, started[1], b"b", &mut effects);
    assert_eq!(sent(&effects), b"");
    reply(&mut connections, started[0], b"a", &mut effects);
    assert_eq!(sent(&effects), b"abc");
}

#[test]
fn few_connections_read_ahead_while_their_exclusive_produces_wait() {
    let mut connections = Connections::default();
    let mut effects = Effects::default();
    let start = |connections: &mut Connections, conn, effects: &mut Effects| {
        let request = connections.start(Mono(0), conn, Some(produce()), effects).expect("it starts").request;
        connections.make_exclusive(conn, effects);
        request
    };
    let all = Vec::from_iter((0..20).map(ConnId));
    all.iter().for_each(|conn| connections.open(*conn, client()));
    let read_count =
        |connections: &Connections| all.iter().filter(|conn| connections.is_read(**conn)).count();
    for _ in 0..2 {
        let requests = Vec::from_iter(all.iter().map(|conn| start(&mut connections, *conn, &mut effects)));
        assert_eq!(read_count(&connections), READING_AHEAD_COUNT_MAX);
        for request in requests {
            reply(&mut connections, request, b"a", &mut effects);
            connections.on_drained(request.conn);
        }
        assert_eq!(read_count(&connections), all.len());
    }

    start(&mut connections, CONN, &mut effects);
    connections.validating(CONN, 1);
    assert!(connections.start(Mono(0), CONN, Some(produce()), &mut effects).is_none());
    assert!(!connections.is_read(CONN), "one frame is queued, also while a job validates");
}

#[test]
fn closed_connection_starts_no_produce_after_an_exclusive_one() {
    let mut connections = connections();
    let mut effects = Effects::default();
    for _ in 0..3 {
        connections.on_frame(Mono(0), CONN, produce(), &mut effects);
    }
    connections.on_closed(CONN);
    let request = connections.start_next(Mono(0), CONN, &mut effects).expect("it has arrived").request;
    connections.make_exclusive(CONN, &mut effects);
    assert!(!reply(&mut connections, request, b"a", &mut effects));
    assert!(connections.is_empty());
}

#[test]
fn no_request_starts_from_a_connection_that_the_watchdog_has_cut() {
    for (frame, is_closed) in [(produce(), false), (produce(), true), (other(), false)] {
        let mut connections = connections();
        let mut effects = Effects::default();
        connections.share_usage(CONN, &mut effects);
        let Some(Effect::ShareUsage { usage, .. }) = effects.list.pop() else { panic!("it is shared") };
        connections.on_frame(Mono(0), CONN, frame, &mut effects);
        assert!(crate::messages::usage::Handover::default().maybe_cut(&usage));
        if is_closed {
            connections.on_closed(CONN);
        }
        assert_eq!(start_all(&mut connections, &mut effects), []);
        assert!(connections.is_empty() || matches!(effects.list[..], [Effect::Close { .. }]));
    }
}

#[test]
fn request_other_than_produce_runs_alone_on_its_connection() {
    let mut connections = connections();
    let mut effects = Effects::default();
    for frame in [produce(), other(), produce()] {
        connections.on_frame(Mono(0), CONN, frame, &mut effects);
    }
    let first = connections.start_next(Mono(0), CONN, &mut effects).expect("the produce starts").request;
    assert!(connections.start_next(Mono(0), CONN, &mut effects).is_none());
    assert!(reply(&mut connections, first, b"a", &mut effects));
    let second =
        connections.start_next(Mono(0), CONN, &mut effects).expect("now the other one starts").request;
    assert!(connections.start_next(Mono(0), CONN, &mut effects).is_none());
    assert!(reply(&mut connections, second, b"b", &mut effects));
    assert!(connections.start_next(Mono(0), CONN, &mut effects).is_some());
}

#[test]
fn unsent_responses_block_requests_until_the_connection_drains() {
    const SIZE: usize = 100 << 10;
    let mut connections = connections();
    let mut effects = Effects::default();
    for _ in 0..10 {
        connections.on_frame(Mono(0), CONN, other(), &mut effects);
    }
    let start_all = |connections: &mut Connections, effects: &mut Effects| {
        let mut started = 0;
        while let Some(Start { request, .. }) = connections.start_next(Mono(0), CONN, effects) {
            reply(connections, request, &[0; SIZE], effects);
            // Each response has a pass of its own.
            effects.bytes.clear();
            started += 1;
        }
        started
    };
    let drains_count = |effects: &Effects| {
        effects.list.iter().filter(|effect| matches!(effect, Effect::Drain { conn: CONN })).count()
    };
    assert_eq!(start_all(&mut connections, &mut effects), UNSENT_SIZE_MAX / SIZE + 1);
    assert!(connections.start_next(Mono(0), CONN, &mut effects).is_none());
    assert_eq!(drains_count(&effects), 1);
    connections.on_drained(CONN);
    assert_eq!(start_all(&mut connections, &mut effects), UNSENT_SIZE_MAX / SIZE + 1);
    assert_eq!(drains_count(&effects), 2);
    // A disconnect drops the queued requests.
    connections.on_closed(CONN);
    assert!(connections.is_empty());
}

#[test]
fn pass_with_many_response_bytes_starts_only_produces() {
    for (frame, starts) in [(produce(), true), (other(), false)] {
        let mut connections = connections();
        let mut effects = Effects::default();
        effects.bytes.resize(1 << 20, 0);
        assert_eq!(connections.start(Mono(0), CONN, Some(frame), &mut effects).is_some(), starts);
        assert_eq!(matches!(effects.list.last(), Some(Effect::Drain { .. })), !starts);
    }
}

#[test]
fn failed_request_closes_the_connection_after_earlier_responses() {
    let mut connections = connections();
    let mut effects = Effects::default();
    for _ in 0..3 {
        connections.on_frame(Mono(0), CONN, produce(), &mut effects);
    }
    let started: Vec<_> = start_all(&mut connections, &mut effects);
    connections.respond(started[1], Reply::Close, 0, &mut effects);
    assert!(effects.list.is_empty());
    reply(&mut connections, started[0], b"a", &mut effects);
    assert_eq!(sent(&effects), b"a");
    assert!(matches!(effects.list.last(), Some(Effect::Close { .. })));
    connections.on_frame(Mono(0), CONN, produce(), &mut effects);
    assert!(connections.start_next(Mono(0), CONN, &mut effects).is_none());
}

#[test]
fn closed_connection_is_removed_once_its_requests_complete() {
    for closes in 0..3 {
        let mut connections = connections();
        let mut effects = Effects::default();
        for _ in 0..3 {
            connections.on_frame(Mono(0), CONN, produce(), &mut effects);
        }
        let started: Vec<_> = start_all(&mut connections, &mut effects);
        connections.respond(started[closes], Reply::Close, 0, &mut effects);
        for (request, name) in started.iter().zip([b"a", b"b", b"c"]) {
            if *request != started[closes] {
                reply(&mut connections, *request, name, &mut effects);
            }
        }
        assert_eq!(sent(&effects), &b"abc"[..closes]);
        let closed = effects.list.iter().filter(|e| matches!(e, Effect::Close { .. })).count();
        assert_eq!(closed, 1);
        assert_eq!(connections.on_closed(CONN), None);
        assert!(connections.is_empty());
    }
}

#[test]
fn half_closed_connection_gets_its_pending_responses() {
    let mut connections = connections();
    let mut effects = Effects::default();
    for frame in [produce(), other()] {
        connections.on_frame(Mono(0), CONN, frame, &mut effects);
    }
    let first = connections.start_next(Mono(0), CONN, &mut effects).expect("the produce starts").request;
    connections.on_input_closed(CONN, &mut effects);
    assert!(reply(&mut connections, first, b"a", &mut effects));
    assert!(!effects.list.iter().any(|e| matches!(e, Effect::Close { .. })), "a response is pending");
    let second =
        connections.start_next(Mono(0), CONN, &mut effects).expect("now the other one starts").request;
    assert!(!reply(&mut connections, second, b"b", &mut effects));
    assert_eq!(sent(&effects), b"ab");
    assert!(matches!(effects.list.last(), Some(Effect::Close { .. })));
    effects.clear();
    connections.open(ConnId(2), client());
    connections.on_input_closed(ConnId(2), &mut effects);
    assert!(matches!(effects.list[..], [Effect::Close { .. }]), "no response is pending");
}

#[test]
fn produces_received_before_a_disconnect_run_without_responses() {
    let mut connections = connections();
    let mut effects = Effects::default();
    for frame in [produce(), produce(), other(), produce()] {
        connections.on_frame(Mono(0), CONN, frame, &mut effects);
    }
    let first = connections.start_next(Mono(0), CONN, &mut effects).expect("the first starts").request;
    assert_eq!(connections.on_closed(CONN), None);
    reply(&mut connections, first, b"a", &mut effects);
    let second = connections.start_next(Mono(0), CONN, &mut effects).expect("so does the second").request;
    assert!(connections.start_next(Mono(0), CONN, &mut effects).is_none());
    reply(&mut connections, second, b"b", &mut effects);
    assert!(effects.list.is_empty());
    assert!(connections.is_empty());
}

#[test]
fn produce_does_not_start_until_all_its_batches_are_validated() {
    let mut connections = connections();
    let mut effects = Effects::default();
    connections.on_frame(Mono(0), CONN, produce(), &mut effects);
    connections.validating(CONN, 2);
    assert!(connections.start_next(Mono(0), CONN, &mut effects).is_none());
    connections.on_validated(CONN);
    assert!(connections.start_next(Mono(0), CONN, &mut effects).is_none());
    connections.on_validated(CONN);
    assert!(connections.start_next(Mono(0), CONN, &mut effects).is_some());
}

#[test]
fn throttled_connection_is_muted_but_starts_queued_requests() {
    let mut connections = connections();
    let mut effects = Effects::default();
    for _ in 0..2 {
        connections.on_frame(Mono(0), CONN, other(), &mut effects);
    }
    let at = |ms| Mono(0).after_ms(ms);
    for (wait_ms, until) in [(100, Some(at(100))), (300, Some(at(300)))] {
        let Start { request, client, .. } =
            connections.start_next(Mono(0), CONN, &mut effects).expect("a frame is queued");
        client.throttled_ms = wait_ms;
        assert_eq!(connections.mute(at(0), CONN, &mut effects), until);
        assert_eq!(connections.mute(at(0), CONN, &mut effects), None, "already muted");
        reply(&mut connections, request, b"x", &mut effects);
    }
    let reading = |effects: &Effects| {
        let changes = effects.list.iter().filter_map(|effect| match effect {
            Effect::SetReading { on, .. } => Some(*on),
            _ => None,
        });
        changes.collect::<Vec<_>>()
    };
    connections.on_unmute_timer(at(100), CONN, &mut effects);
    assert_eq!(reading(&effects), [false], "the throttle time was extended");
    connections.on_unmute_timer(at(300), CONN, &mut effects);
    assert_eq!(reading(&effects), [false, true]);
}

#[test]
fn a_connection_with_many_waiting_frames_is_not_read_until_they_have_started() {
    let mut connections = connections();
    let mut effects = Effects::default();
    for _ in 0..WAITING_PAUSE_COUNT {
        connections.on_frame(Mono(0), CONN, other(), &mut effects);
    }
    assert!(matches!(effects.list[..], [Effect::SetReading { on: false, .. }]));
    effects.clear();
    while let Some(Start { request, .. }) = connections.start_next(Mono(0), CONN, &mut effects) {
        reply(&mut connections, request, b"x", &mut effects);
    }
    let resumed = effects.list.iter().filter(|e| matches!(e, Effect::SetReading { on: true, .. })).count();
    assert_eq!(resumed, 1);
}
