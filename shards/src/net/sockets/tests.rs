//! Tests fairness and memory limits among connections, on sockets that never block.

use std::io::{self, IoSlice};
use std::os::fd::BorrowedFd;
use std::os::unix::net::UnixStream;

use bytes::BytesMut;
use protocol::{ApiKey, Map};
use storage::FileHandle;

use super::*;
use crate::backend::{Calls, FileTask, Ready, Wait};
use crate::buffers::Budget;

/// A backend whose sockets accept every send and fill every receive buffer.
struct Endless {
    bell: Arc<Bell>,
    calls: Calls,
    sent: Vec<(i32, usize)>,
    received: Map<i32, usize>,
    /// The bytes that a client has sent so far, unless it has sent without end.
    arrived: Map<i32, usize>,
    frame_size: usize,
    api_key: ApiKey,
}

impl Endless {
    fn record_send(&mut self, socket: BorrowedFd<'_>, len: usize) -> io::Result<usize> {
        self.sent.push((std::os::fd::AsRawFd::as_raw_fd(&socket), len));
        Ok(len)
    }
}

impl Backend for Endless {
    const PEEKS: bool = false;

    fn calls(&mut self) -> &mut Calls {
        &mut self.calls
    }

    fn bell(&self) -> &Arc<Bell> {
        &self.bell
    }

    fn wake(&mut self, _: &Bell) {}

    fn watch(&mut self, _: WatchKey, _: BorrowedFd<'_>) -> io::Result<()> {
        Ok(())
    }

    fn unwatch(&mut self, _: WatchKey) {}

    fn start(&mut self, _: FileTask) {}

    fn in_flight(&self) -> usize {
        0
    }

    fn peek(&mut self) -> bool {
        false
    }

    fn enter(&mut self, _: Wait, _: &mut Vec<Ready>) -> io::Result<()> {
        Ok(())
    }

    /// Receives from an endless stream of frames.
    fn recv(&mut self, socket: BorrowedFd<'_>, bytes: &mut BytesMut, max: usize) -> io::Result<usize> {
        let len = (self.frame_size as u32).to_be_bytes();
        let key = self.api_key.code().to_be_bytes();
        let frame = [len.as_slice(), &key, &vec![7; self.frame_size - 2]].concat();
        let fd = std::os::fd::AsRawFd::as_raw_fd(&socket);
        let at = self.received.entry(fd).or_default();
        let max = self.arrived.get(&fd).map_or(max, |arrived| max.min(arrived - *at));
        if max == 0 {
            return Err(io::ErrorKind::WouldBlock.into());
        }
        let mut left = max;
        while left > 0 {
            let piece = &frame[*at % frame.len()..];
            let piece = &piece[..piece.len().min(left)];
            bytes.extend_from_slice(piece);
            *at += piece.len();
            left -= piece.len();
        }
        Ok(max)
    }

    fn send(&mut self, socket: BorrowedFd<'_>, slices: &[IoSlice<'_>], _: bool) -> io::Result<usize> {
        self.record_send(socket, slices.iter().map(|slice| slice.len()).sum())
    }

    fn sendfile(&mut self, socket: BorrowedFd<'_>, _: i32, _: u64, len: usize) -> io::Result<usize> {
        self.record_send(socket, len)
    }
}

/// Opens `count` connections, and returns their ids and descriptors.
fn connected(count: usize) -> (Sockets, Endless, Vec<(ConnId, i32)>, Vec<UnixStream>) {
    let bell = Arc::new(Bell::new().expect("a descriptor"));
    let mut backend = Endless {
        bell,
        calls: Calls::default(),
        sent: Vec::new(),
        received: Map::default(),
        arrived: Map::default(),
        frame_size: 10_000,
        api_key: ApiKey::Produce,
    };
    let limits = SocketLimits { request_size_max: 1 << 20, idle: None, inter_broker: None };
    let buffers = Buffers::new(Budget::new(u64::MAX));
    let log = CloseLog::new(Arc::new(|_, _| ()));
    let mut sockets = Sockets::new(buffers, Arc::new(limits), Arc::default(), Arc::default(), log);
    let mut events = Vec::new();
    let mut ids = Vec::new();
    let mut others = Vec::new();
    for _ in 0..count {
        let (here, there) = UnixStream::pair().expect("two descriptors");
        let fd = std::os::fd::AsRawFd::as_raw_fd(&here);
        let address = SocketAddr::from(([127, 0, 0, 1], 1));
        sockets.open(
            std::os::fd::OwnedFd::from(here).into(),
            ListenerId(0),
            (address, None, Mono(0)),
            Mono(0),
            &mut backend,
            &mut events,
        );
        let Some(Event::Accepted { conn, .. }) = events.pop() else { panic!("expected an Accepted event") };
        ids.push((conn, fd));
        others.push(there);
    }
    (sockets, backend, ids, others)
}

#[test]
fn first_request_has_waited_for_its_core_but_not_to_be_accepted() {
    let (mut sockets, mut backend, ..) = connected(0);
    let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a free port");
    let mut client = std::net::TcpStream::connect(listener.local_addr().unwrap()).expect("it listens");
    io::Write::write_all(&mut client, b"request").expect("the send buffer has space");
    std::thread::sleep(Duration::from_millis(60));
    let (socket, address) = listener.accept().expect("a client waits");
    let accepted_at = backend.mono();
    std::thread::sleep(Duration::from_millis(20));
    let transport = std::os::fd::OwnedFd::from(socket).into();
    let now = backend.mono();
    let mut events = Vec::new();
    sockets.open(transport, ListenerId(0), (address, None, accepted_at), now, &mut backend, &mut events);
    let Some(Event::Accepted { conn, .. }) = events.pop() else { panic!("expected an Accepted event") };
    sockets.table.get(conn).expect("it is open").input.readable = true;
    sockets.set_reading(conn, true);
    sockets.read(now, &mut backend, &mut events);
    let Event::Waited { since, .. } = events[0] else { panic!("expected a Waited event") };
    assert_eq!(since, accepted_at);
}

#[test]
fn light_client_goes_before_connections_that_close_together() {
    let (mut sockets, mut backend, ids, _others) = connected(300);
    backend.frame_size = 100;
    let readable = Readiness { readable: true, ..Readiness::default() };
    let turn = |sockets: &mut Sockets, backend: &mut Endless, now: Mono, changes: &[(ConnId, Readiness)]| {
        let mut events = Vec::new();
        sockets.schedule.on_turn(now);
        changes.iter().for_each(|(id, change)| sockets.changed(WatchKey(id.0), *change, backend));
        sockets.read(now, backend, &mut events);
        events
    };
    // Each connection sends one request, and then pauses.
    for (id, fd) in &ids {
        backend.arrived.insert(*fd, 104);
        sockets.set_reading(*id, true);
    }
    turn(&mut sockets, &mut backend, Mono(1), &Vec::from_iter(ids.iter().map(|(id, _)| (*id, readable))));
    while sockets.has_work(true) {
        turn(&mut sockets, &mut backend, Mono(1), &[]);
    }

    let ((light, light_fd), closing) = ids.split_last().expect("there are some");
    backend.arrived.insert(*light_fd, 208);
    let closed = Readiness { hung_up: true, ..readable };
    let changes = Vec::from_iter(closing.iter().map(|(id, _)| (*id, closed)).chain([(*light, readable)]));
    let events = turn(&mut sockets, &mut backend, Mono(1).after_ms(10_000), &changes);
    assert!(events.iter().any(|event| matches!(event, Event::Frame { conn, .. } if conn == light)));
    assert!(sockets.has_work(true), "the others are read in later turns");
}

#[test]
fn backlog_that_waits_for_its_turn_is_reported_only_when_it_changes() {
    let (mut sockets, mut backend, ids, _others) = connected(100);
    let response = Bytes::from(vec![0; 1 << 20]);
    ids.iter().for_each(|(id, _)| sockets.queue_shared(*id, response.clone(), Mono(0)));
    let mut turn = |sockets: &mut Sockets| {
        sockets.timing.on_turn(Mono(0));
        sockets.flush(Mono(0), &mut backend, &mut Vec::new());
        sockets.timing.backlogs.iter().map(|it| (it.conn, it.size)).collect::<Map<ConnId, usize>>()
    };
    let waiting = turn(&mut sockets);
    assert!(waiting.len() > 90);
    let last = ids.iter().map(|(id, _)| *id).rfind(|id| waiting.contains_key(id)).expect("most wait");
    sockets.queue_copy(last, b"more", Mono(0));
    let changed = turn(&mut sockets);
    assert!(changed.len() < 10 && changed[&last] == waiting[&last] + 4, "{}", changed.len());
}

#[test]
fn small_response_is_sent_first_while_large_ones_share_turns() {
    let (mut sockets, mut backend, ids, _others) = connected(4);
    let large = 4 << 20;
    sockets.schedule.on_guest();
    let file = FileHandle::existing("/dev/null".into());
    file.get(&crate::files::disk::RealDisk::default()).expect("the file opens");
    sockets.queue_shared(ids[0].0, Bytes::from(vec![0; large]), Mono(0));
    sockets.queue_file(ids[1].0, file.clone(), 0, large, Mono(0));
    sockets.queue_file(ids[2].0, file, 0, large, Mono(0));
    let mut turns = 0;
    let mut totals = Map::<i32, usize>::default();
    while sockets.has_work(false) {
        sockets.queue_copy(ids[3].0, b"small", Mono(0));
        sockets.flush(Mono(0), &mut backend, &mut Vec::new());
        assert_eq!(backend.sent[0], (ids[3].1, 5), "the small response is sent first");
        let sent: usize = backend.sent.iter().map(|(_, len)| len).sum();
        assert!(sent <= 3 << 19, "{sent} bytes in a turn");
        backend.sent.drain(..).for_each(|(fd, len)| *totals.entry(fd).or_default() += len);
        turns += 1;
        if turns == 3 {
            assert!(ids[..3].iter().all(|(_, fd)| totals.contains_key(fd)), "every connection has sent");
        }
    }
    assert!(turns <= 3 * large / (256 << 10), "{turns} turns");
    assert!(ids[..3].iter().all(|(_, fd)| totals[fd] == large));
}

#[test]
fn response_with_thousands_of_small_file_ranges_takes_many_turns() {
    let (mut sockets, mut backend, ids, _others) = connected(1);
    let file = FileHandle::existing("/dev/null".into());
    file.get(&crate::files::disk::RealDisk::default()).expect("the file opens");
    (0..4_000).for_each(|_| sockets.queue_file(ids[0].0, file.clone(), 0, 170, Mono(0)));
    let mut calls_counts = Vec::new();
    while sockets.has_work(false) {
        sockets.flush(Mono(0), &mut backend, &mut Vec::new());
        calls_counts.push(backend.sent.drain(..).count());
    }
    assert_eq!(calls_counts.iter().sum::<usize>(), 4_000);
    assert_eq!(calls_counts.iter().max(), Some(&64));
}

#[test]
fn busy_connections_do_not_starve_others() {
    let (mut sockets, mut backend, ids, _others) = connected(40);
    let readable = Readiness { readable: true, ..Readiness::default() };
    let mut events = Vec::new();
    let mut delivered = Map::<ConnId, usize>::default();
    for turn in 0..600 {
        // The last connection starts late, when the receive buffers of the others have grown.
        let count = if turn < 300 { 39 } else { 40 };
        for (conn, _) in &ids[..count] {
            sockets.changed(WatchKey(conn.0), readable, &mut backend);
        }
        sockets.read(Mono(0), &mut backend, &mut events);
        let mut bytes = 0;
        for event in events.drain(..) {
            let Event::Frame { conn, frame } = event else { panic!("expected a frame") };
            *delivered.entry(conn).or_default() += 1;
            bytes += frame.len();
        }
        assert!(bytes < 2 << 20, "{bytes} bytes in a turn");
        assert!(turn != 300 || delivered.contains_key(&ids[39].0), "a small read is not deferred");
    }
    assert_eq!(delivered.len(), 40);
}

#[test]
fn large_frame_is_received_in_slices_and_counted_once() {
    let (mut sockets, mut backend, ids, _others) = connected(1);
    backend.frame_size = 1_000_000;
    sockets.changed(WatchKey(ids[0].0.0), Readiness { readable: true, ..Readiness::default() }, &mut backend);
    let mut events = Vec::new();
    let mut turns = 0;
    while events.len() < 3 {
        sockets.read(Mono(0), &mut backend, &mut events);
        turns += 1;
    }
    assert!(turns >= 3 * 4);
    assert_eq!(sockets.traffic()[0].received, 3 * 1_000_004);
}

#[test]
fn new_connections_reuse_the_buffers_that_earlier_ones_have_grown() {
    for frame_size in [70_000, 300_000, 1_000_000, 1 << 20] {
        let (mut sockets, mut backend, ids, _others) = connected(20);
        sockets.buffers = Buffers::expiring(Budget::new(u64::MAX));
        backend.frame_size = frame_size;
        let readable = Readiness { readable: true, ..Readiness::default() };
        for (conn, _) in ids {
            let mut events = Vec::new();
            sockets.changed(WatchKey(conn.0), readable, &mut backend);
            while events.is_empty() {
                sockets.read(Mono(0), &mut backend, &mut events);
            }
            assert!(matches!(events.pop(), Some(Event::Frame { frame, .. }) if frame.len() == frame_size));
            sockets.close(conn, Ended::Requested, &mut backend, &mut events);
        }
        let held = sockets.buffers.held_by_node();
        assert!(held < 4 * frame_size as u64, "{held} bytes for frames of {frame_size}");
    }
}

#[test]
fn pending_requests_do_not_accumulate_beyond_the_memory_budget() {
    const BUDGET: u64 = 4 << 20;
    let (mut sockets, mut backend, ids, _others) = connected(8);
    sockets.buffers = Buffers::new(Budget::new(BUDGET));
    backend.frame_size = 1_000_000;
    let readable = Readiness { readable: true, writable: true, hung_up: false, ended: false };
    for (conn, _) in &ids {
        sockets.changed(WatchKey(conn.0), readable, &mut backend);
    }
    let mut turns = |now, events: &mut Vec<Event>| {
        for _ in 0..200 {
            sockets.read(now, &mut backend, events);
            sockets.tick(now, &mut backend, events);
        }
        sockets.buffers.held_by_node()
    };
    // The events hold their frames, as a delayed request holds the requests queued after it.
    let mut events = Vec::new();
    let held = turns(Mono(0), &mut events);
    assert!((BUDGET..2 * BUDGET).contains(&held), "{held}");
    events.clear();
    turns(Mono(0), &mut events);
    assert!(!events.is_empty() && events.iter().all(|event| matches!(event, Event::Frame { .. })));
    let late = Mono(1).after(pressure::PROGRESS_TIMEOUT);
    let closed =
        |events: &[Event]| events.iter().filter(|event| matches!(event, Event::Closed { .. })).count();
    turns(late, &mut events);
    assert_eq!(closed(&events), 0, "the requests may be waiting for the disk");
    ids.iter().for_each(|(conn, _)| sockets.set_reading(*conn, false));
    sockets.tick(Mono(late.0 * 2), &mut backend, &mut events);
    assert!((1..ids.len()).contains(&closed(&events)), "some muted connections are closed");
}

/// Reads requests of one API from a connection for many turns, and stores the frames in `kept`. Returns
/// whether a request was delivered.
fn read_requests(
    sockets: &mut Sockets,
    backend: &mut Endless,
    conn: ConnId,
    api_key: ApiKey,
    kept: &mut Vec<Event>,
) -> bool {
    backend.api_key = api_key;
    sockets.changed(WatchKey(conn.0), Readiness { readable: true, ..Readiness::default() }, backend);
    for _ in 0..200 {
        sockets.read(Mono(0), backend, kept);
        sockets.tick(Mono(0), backend, kept);
    }
    matches!(kept.last(), Some(Event::Frame { conn: from, .. }) if *from == conn)
}

#[test]
fn large_fetch_requests_use_reserved_memory_while_produces_exhaust_the_request_budget() {
    let (mut sockets, mut backend, ids, _others) = connected(2);
    sockets.buffers = Buffers::new(Budget::new(1 << 20));
    backend.frame_size = 500_000;
    let mut kept = Vec::new();
    for ((conn, _), api_key) in ids.into_iter().zip([ApiKey::Produce, ApiKey::Fetch]) {
        assert!(read_requests(&mut sockets, &mut backend, conn, api_key, &mut kept));
    }
    assert!(sockets.buffers.held_by_node() < 4 << 20);
}

#[test]
fn muted_connection_whose_fetch_holds_reserved_memory_is_not_closed_as_stalled() {
    let (mut sockets, mut backend, ids, _others) = connected(2);
    sockets.buffers = Buffers::new(Budget::new(8 << 20));
    backend.frame_size = 500_000;
    let mut kept = Vec::new();
    for ((conn, _), api_key) in ids.iter().zip([ApiKey::Produce, ApiKey::Fetch]) {
        assert!(read_requests(&mut sockets, &mut backend, *conn, api_key, &mut kept));
    }
    sockets.set_reading(ids[1].0, false);
    sockets.tick(Mono(1).after(pressure::PROGRESS_TIMEOUT), &mut backend, &mut kept);
    assert!(sockets.buffers.is_waited_for());
    assert_eq!(sockets.closed_stalled, 0);
}

/// Each has begun its next frame. Closing it would make its client retry the Produce in flight.
#[test]
fn deferred_producers_are_not_closed_while_their_requests_fill_the_budget() {
    let (mut sockets, mut backend, ids, _others) = connected(40);
    sockets.buffers = Buffers::new(Budget::new(1 << 20));
    assert!(sockets.buffers.acquire_overdraft());
    backend.frame_size = 30_000;
    let mut kept = Vec::new();
    for (conn, _) in &ids {
        sockets.changed(WatchKey(conn.0), Readiness { readable: true, ..Readiness::default() }, &mut backend);
    }
    for _ in 0..200 {
        sockets.read(Mono(0), &mut backend, &mut kept);
        for event in &kept {
            if let Event::Frame { conn, .. } = event {
                sockets.defer_reading(*conn);
            }
        }
    }
    sockets.tick(Mono(1).after(pressure::PROGRESS_TIMEOUT), &mut backend, &mut kept);
    assert!(sockets.buffers.is_waited_for());
    assert_eq!(sockets.closed_stalled, 0);
}

#[test]
fn requests_of_disconnected_clients_do_not_accumulate_beyond_the_memory_budget() {
    let (mut sockets, mut backend, ids, _others) = connected(8);
    sockets.buffers = Buffers::new(Budget::new(1 << 20));
    backend.frame_size = 1_000_000;
    // A Produce request is processed even after its client has disconnected.
    let mut kept = Vec::new();
    for (conn, _) in &ids[..7] {
        read_requests(&mut sockets, &mut backend, *conn, ApiKey::Produce, &mut kept);
        sockets.close(*conn, Ended::Requested, &mut backend, &mut kept);
    }
    let held = sockets.buffers.held_by_node();
    assert!(held < 3 << 20, "{held}");
    kept.clear();
    assert!(read_requests(&mut sockets, &mut backend, ids[7].0, ApiKey::Produce, &mut kept));
}

#[test]
fn connections_waiting_for_memory_do_not_keep_the_core_busy() {
    let (mut sockets, mut backend, ids, _others) = connected(72);
    // Another core holds the overdraft, and the budget fits only the start of each frame.
    sockets.buffers = Buffers::new(Budget::new(3 << 19));
    assert!(sockets.buffers.acquire_overdraft());
    backend.frame_size = 1_000_000;
    for (conn, _) in &ids {
        sockets.changed(WatchKey(conn.0), Readiness { readable: true, ..Readiness::default() }, &mut backend);
    }
    (0..10).for_each(|_| sockets.read(Mono(0), &mut backend, &mut Vec::new()));
    assert!(sockets.buffers.is_waited_for() && !sockets.buffers.is_over_budget());
    assert!(!sockets.has_work(true));
}

#[test]
fn pipelined_fetches_do_not_monopolize_the_reserved_request_memory() {
    let (mut sockets, mut backend, ids, _others) = connected(8);
    sockets.buffers = Buffers::new(Budget::new(0));
    assert!(sockets.buffers.acquire_overdraft());
    backend.frame_size = 20_001;
    backend.api_key = ApiKey::Fetch;
    for (conn, _) in &ids {
        sockets.changed(WatchKey(conn.0), Readiness { readable: true, ..Readiness::default() }, &mut backend);
    }
    let mut events = Vec::new();
    let mut delivered = Map::default();
    for _ in 0..200 {
        sockets.read(Mono(0), &mut backend, &mut events);
        for event in events.drain(..) {
            let Event::Frame { conn, .. } = event else { panic!("expected a frame") };
            delivered.insert(conn, ());
        }
    }
    assert_eq!(delivered.len(), ids.len());
}

/// Three shards with endless producers share a budget that stays full. The last shard gets stuck at
/// `stuck_ms`. Returns the longest time for which each has received no request.
fn longest_waits_ms(stuck_ms: i64) -> [i64; 3] {
    let budget = Budget::new(0);
    let mut shards = [(); 3].map(|()| {
        let (mut sockets, mut backend, ids, others) = connected(2);
        sockets.buffers = Buffers::new(budget.clone());
        backend.frame_size = 20_000;
        let readable = Readiness { readable: true, ..Readiness::default() };
        ids.iter().for_each(|(conn, _)| sockets.changed(WatchKey(conn.0), readable, &mut backend));
        (sockets, backend, others)
    });
    let mut waits_ms = [0; 3];
    let mut longest_ms = [0; 3];
    for ms in (0..2_000).step_by(10) {
        let now = Mono(0).after_ms(ms);
        let running_count = if ms < stuck_ms { 3 } else { 2 };
        for (index, (sockets, backend, _)) in shards[..running_count].iter_mut().enumerate() {
            // A shard that releases the overdraft reads again before another one wakes.
            let mut events = Vec::new();
            sockets.tick(now, backend, &mut events);
            sockets.read(now, backend, &mut events);
            let has_request = events.iter().any(|event| matches!(event, Event::Frame { .. }));
            waits_ms[index] = if has_request { 0 } else { waits_ms[index] + 10 };
            longest_ms[index] = waits_ms[index].max(longest_ms[index]);
        }
    }
    longest_ms
}

#[test]
fn shards_take_turns_at_the_overdraft() {
    let waits_ms = longest_waits_ms(i64::MAX);
    assert!(waits_ms.iter().all(|ms| *ms < 400), "{waits_ms:?}");
}

#[test]
fn shard_that_gets_stuck_while_it_waits_for_the_overdraft_loses_its_turn() {
    // It stops just before its first turn.
    let first_wait_ms = longest_waits_ms(300)[2];
    let waits_ms = longest_waits_ms(first_wait_ms);
    assert!(waits_ms.iter().all(|ms| *ms < 400), "{waits_ms:?}");
}

/// Each client sends one request of 200 KB, of which `arrived` gives the bytes by client and millisecond. The
/// budget and its allowance hold ten requests each, and `credit` is in bytes. Returns when each was
/// delivered, and how many were closed.
fn send_slowly(
    count: usize,
    credit: u64,
    ms: usize,
    arrived: fn(usize, usize) -> usize,
) -> (Vec<Option<usize>>, u64) {
    const BUDGET: u64 = 2_000_000;
    let (mut sockets, mut backend, ids, _others) = connected(count);
    sockets.buffers = Buffers::new(Budget::with_allowance(BUDGET, BUDGET, credit));
    backend.frame_size = 200_000;
    let mut events = Vec::new();
    let mut delivered = vec![None; count];
    for ms in (0..ms).step_by(10) {
        let now = Mono(0).after_ms(ms as i64);
        for (number, (conn, fd)) in ids.iter().enumerate() {
            let size = arrived(number, ms).min(backend.frame_size + 4);
            if backend.arrived.insert(*fd, size).unwrap_or(0) < size {
                sockets.changed(
                    WatchKey(conn.0),
                    Readiness { readable: true, ..Readiness::default() },
                    &mut backend,
                );
            }
        }
        for _ in 0..4 {
            sockets.read(now, &mut backend, &mut events);
            sockets.tick(now, &mut backend, &mut events);
        }
        for event in events.drain(..) {
            if let Event::Frame { conn, .. } = event {
                delivered[ids.iter().position(|(id, _)| *id == conn).expect("it is known")] = Some(ms);
            }
        }
        let held = sockets.buffers.held_by_node();
        assert!(held < 2 * BUDGET + credit + 200_004 + count as u64 * (16 << 10), "{held}");
    }
    sockets.close_all(&mut backend, &mut Vec::new());
    assert!(!sockets.buffers.has_capacity(BUDGET as usize + 1), "all credit is returned");
    (delivered, sockets.closed_stalled)
}

#[test]
fn steady_slow_producers_wait_for_request_memory_and_are_not_closed() {
    // A request takes 40 s.
    let (delivered, closed_count) = send_slowly(40, 0, 45_000, |_, ms| ms / 500 * 2_500);
    assert!(closed_count == 0 && delivered.iter().all(Option::is_some), "{closed_count}, {delivered:?}");
}

#[test]
fn fast_producer_does_not_wait_while_slow_ones_have_credit() {
    // Each slow request takes 8 s, and together they need five times the budget.
    let arrived = |number, ms| match number {
        0 => usize::from(ms >= 6_000) * usize::MAX,
        _ => ms / 100 * 2_500,
    };
    let (delivered, closed_count) = send_slowly(51, 12_000_000, 7_000, arrived);
    assert!(delivered[0].is_some_and(|ms| ms <= 6_020) && closed_count == 0, "{closed_count}, {delivered:?}");
    let (delivered, closed_count) = send_slowly(51, 1_000_000, 12_000, arrived);
    assert!(closed_count == 0 && delivered.iter().all(Option::is_some), "too little credit: {delivered:?}");
}

#[test]
fn clients_that_trickle_after_half_a_request_do_not_starve_a_complete_one() {
    let arrived = |number, ms| match number {
        0 => usize::from(ms >= 1_000) * usize::MAX,
        _ => 120_000 + ms / 200,
    };
    let (delivered, closed_count) = send_slowly(41, 0, 20_000, arrived);
    assert!(
        delivered[0].is_some_and(|ms| ms < 15_000) && closed_count >= 20,
        "{closed_count}, {delivered:?}"
    );
}

#[test]
fn connection_that_has_met_the_limit_of_a_pass_resumes_in_order_unless_it_is_closed() {
    let (mut sockets, mut backend, ids, _others) = connected(4);
    let mut events = Vec::new();
    ids[..3].iter().rev().for_each(|(conn, _)| sockets.notify_drained(*conn));
    assert!(sockets.has_work(false));
    sockets.close(ids[1].0, Ended::Requested, &mut backend, &mut Vec::new());
    sockets.emit_drained(&mut events);
    let is_in_order =
        matches!(events[..], [Event::Drained { conn }, Event::Drained { .. }] if conn == ids[2].0);
    assert!(is_in_order && !sockets.has_work(false));
}

#[test]
fn flush_completes_only_when_the_socket_has_taken_the_last_byte() {
    let (mut sockets, mut backend, ids, _others) = connected(1);
    let conn = ids[0].0;
    let mut events = Vec::new();
    sockets.notify_flushed(conn, &mut events);
    assert!(matches!(events.pop(), Some(Event::Drained { .. })), "nothing is queued");
    sockets.queue_copy(conn, b"response", Mono(0));
    sockets.notify_flushed(conn, &mut events);
    sockets.emit_drained(&mut events);
    sockets.table.get(conn).unwrap().writable = false;
    sockets.flush(Mono(0), &mut backend, &mut events);
    assert!(events.is_empty());
    let writable = Readiness { readable: false, writable: true, hung_up: false, ended: false };
    sockets.changed(WatchKey(conn.0), writable, &mut backend);
    sockets.flush(Mono(0), &mut backend, &mut events);
    assert!(matches!(events[..], [Event::Drained { .. }]));
}

#[test]
fn a_connection_is_closed_on_its_new_shard_if_its_listener_closed_during_the_move() {
    let (mut old, mut backend, ids, mut clients) = connected(1);
    let (mut new, ..) = connected(0);
    let detached = old.detach(ids[0].0, &mut backend).expect("the connection can move");
    new.leave(ListenerId(0));
    let mut events = Vec::new();
    new.attach(detached, |conn| Event::Drained { conn }, Mono(0), &mut backend, &mut events);
    assert!(
        matches!(events[..], [Event::Drained { conn }, Event::Closed { conn: closed }] if conn == closed)
    );
    let mut released = Vec::new();
    new.releases.take(false, &mut released);
    assert_eq!((new.len(), released.len()), (0, 1));
    assert_eq!(io::Read::read(&mut clients[0], &mut [0]).ok(), Some(0));
}
