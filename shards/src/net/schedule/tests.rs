//! Drives the schedule with modelled clients, on a clock that advances by what they cost.

use super::*;

/// A connection that sends `burst` pieces of work, and the next burst `pause_ns` after the last is served.
struct Client {
    account: Account,
    work: Work,
    burst: u32,
    pause_ns: u64,
    left: u32,
    due: Mono,
    /// The turn in which it was queued.
    queued_in: Option<u64>,
    /// What the loop measures for each piece, on top of its estimate.
    measured_ns: u64,
    cost_ns: u64,
    waited_turns_max: u64,
}

impl Work {
    fn usual_ns(&self) -> u64 {
        self.fixed_ns() + self.frames_count as u64 * FRAME_NS
    }
}

struct Core {
    schedule: Schedule,
    direction: Direction,
    clients: Vec<Client>,
    now: Mono,
    turns_count: u64,
    /// How many times longer than estimated the work takes.
    slowness: u64,
    /// From other shards, in every turn.
    messages_count: usize,
}

const START: Mono = Mono(1_000_000_000);

fn requests(frames_count: usize, size: usize) -> Work {
    Work { moved: frames_count * size, is_encrypted: false, frames_count, delivered: frames_count * size }
}

fn client(work: Work, burst: u32, pause_ns: u64) -> Client {
    let account = Account::new(false);
    Client {
        account,
        work,
        burst,
        pause_ns,
        left: 0,
        due: START,
        queued_in: None,
        measured_ns: 0,
        cost_ns: 0,
        waited_turns_max: 0,
    }
}

fn light() -> Client {
    client(requests(1, 100), 1, 3_000_000)
}

fn endless(work: Work) -> Client {
    client(work, u32::MAX, 0)
}

impl Core {
    fn new(direction: Direction, clients: impl IntoIterator<Item = Client>) -> Self {
        let clients = clients.into_iter().collect();
        Self {
            schedule: Schedule::default(),
            direction,
            clients,
            now: START,
            turns_count: 0,
            slowness: 1,
            messages_count: 0,
        }
    }

    /// Returns how long the turn took.
    fn turn(&mut self) -> u64 {
        let Self { schedule, direction, clients, now, turns_count, slowness, messages_count } = self;
        let began = *now;
        *turns_count += 1;
        schedule.on_turn(began);
        for (index, client) in clients.iter_mut().enumerate() {
            if client.left == 0 && client.due <= began {
                client.left = client.burst;
                client.queued_in = Some(*turns_count);
                schedule.push(*direction, ConnId(index as u64), &mut client.account);
            }
        }
        schedule.begin(*direction);
        let mut served = Vec::new();
        while let Some(grant) = schedule.grant(*direction) {
            assert!(!served.contains(&grant.conn), "a connection is served once a turn");
            served.push(grant.conn);
            let client = &mut clients[grant.conn.0 as usize];
            schedule.charge(grant, &mut client.account, client.work);
            let waited = *turns_count - client.queued_in.take().expect("it was queued");
            client.waited_turns_max = client.waited_turns_max.max(waited);
            client.cost_ns += client.work.usual_ns();
            now.0 += client.work.usual_ns() * *slowness;
            client.left -= 1;
            if client.left > 0 {
                client.queued_in = Some(*turns_count + 1);
                schedule.push(*direction, grant.conn, &mut client.account);
            }
        }
        for conn in &served {
            let client = &mut clients[conn.0 as usize];
            client.account.charge_pass(client.measured_ns);
            client.cost_ns += client.measured_ns;
            now.0 += client.measured_ns;
        }
        now.0 += *messages_count as u64 * FRAME_NS;
        let correction = schedule.on_handled(now.0 - began.0, *messages_count);
        schedule.senders.drain(..).for_each(|conn| clients[conn.0 as usize].account.correct(correction));
        now.0 += if served.is_empty() { 100_000 } else { 1_000 };
        for conn in served {
            let client = &mut clients[conn.0 as usize];
            client.due = Mono(now.0.saturating_add(client.pause_ns));
        }
        schedule.on_turn_end(*now);
        now.0 - began.0
    }

    /// Forgets the counts so far, runs for this long, and returns the longest turn.
    fn run(&mut self, ms: i64) -> u64 {
        self.clients.iter_mut().for_each(|client| (client.cost_ns, client.waited_turns_max) = (0, 0));
        let end = self.now.after_ms(ms);
        let mut longest_ns = 0;
        while self.now < end {
            longest_ns = longest_ns.max(self.turn());
        }
        longest_ns
    }

    fn cost_ns(&self, clients: std::ops::Range<usize>) -> u64 {
        self.clients[clients].iter().map(|client| client.cost_ns).sum()
    }
}

#[test]
fn quiet_connection_is_served_in_the_next_turn_whatever_a_thousand_busy_ones_do() {
    type Flood = fn(usize) -> Client;
    let floods: [(&str, Flood); 6] = [
        ("small requests", |_| endless(requests(16, 100))),
        ("large requests", |_| endless(requests(1, 128 << 10))),
        ("one request in flight", |_| client(requests(1, 100), 1, 0)),
        ("short bursts", |_| client(requests(5, 100), 1, 2_000_000)),
        ("long bursts", |_| client(requests(16, 1_000), 3, 20_000_000)),
        ("all of these", |index| {
            client(requests(2 + index % 9, 100 << (index % 7)), 2, index as u64 * 9_000)
        }),
    ];
    for (name, flood) in floods {
        let mut core = Core::new(Direction::Receive, [light()]);
        core.run(10);
        let start = core.now;
        core.clients.extend((0..1_000).map(|index| Client { due: start, ..flood(index) }));
        core.run(200);
        assert!(core.clients[0].cost_ns >= 50 * light().work.usual_ns(), "{name}");
        assert_eq!(core.clients[0].waited_turns_max, 0, "{name}");
        assert!(core.clients.iter().all(|client| client.cost_ns > 0), "{name}");
    }
}

#[test]
fn each_busy_connection_gets_its_share_within_a_tenth() {
    for (direction, count, ms) in
        [(Direction::Receive, 1_000, 800), (Direction::Receive, 60, 200), (Direction::Send, 200, 200)]
    {
        let sizes = [requests(1, 100), requests(20, 100), requests(1, 16 << 10), requests(1, 64 << 10)];
        let busy = (0..count).map(|index| match index % 5 {
            4 => client(requests(5, 100), 1, 0),
            kind => endless(sizes[kind]),
        });
        let mut core = Core::new(direction, busy.chain([light()]));
        core.run(100);
        core.run(ms);
        let share_ns = core.cost_ns(0..count) / count as u64;
        for (index, client) in core.clients[..count].iter().enumerate() {
            let cost_ns = client.cost_ns;
            assert!(cost_ns.abs_diff(share_ns) * 10 <= share_ns, "{index} of {count}: {cost_ns}, {share_ns}");
        }
    }
}

#[test]
fn pipelining_connection_is_charged_the_measured_time_of_its_requests() {
    let mut core = Core::new(Direction::Receive, (0..100).map(|_| endless(requests(1, 64 << 10))));
    core.clients[0].measured_ns = 500_000;
    core.run(100);
    core.run(1_000);
    let cost_ns = core.clients[0].cost_ns;
    let share_ns = core.cost_ns(0..100) / 100;
    assert!(cost_ns.abs_diff(share_ns) * 10 <= share_ns, "{cost_ns}, {share_ns}");
}

#[test]
fn expensive_requests_on_a_quiet_core_do_not_count_against_a_connection_in_a_later_flood() {
    let rare = Client { measured_ns: 1_000_000, ..client(requests(1, 100), 1, 50_000_000) };
    let mut core = Core::new(Direction::Receive, [rare]);
    core.run(5_000);
    core.clients.extend((0..100).map(|_| endless(requests(1, 64 << 10))));
    let changed = &mut core.clients[0];
    changed.work = requests(1, 64 << 10);
    changed.burst = u32::MAX;
    changed.measured_ns = 0;
    core.run(100);
    core.run(300);
    let cost_ns = core.clients[0].cost_ns;
    let share_ns = core.cost_ns(0..101) / 101;
    assert!(cost_ns.abs_diff(share_ns) * 10 <= share_ns, "{cost_ns}, {share_ns}");
}

#[test]
fn light_client_that_begins_to_flood_is_no_longer_light() {
    let mut core = Core::new(Direction::Receive, [light()]);
    core.run(10);
    assert!(core.clients[0].account.is_light);
    core.clients[0].burst = u32::MAX;
    core.run(10);
    assert!(!core.clients[0].account.is_light);
}

#[test]
fn quiet_connections_and_peers_do_not_starve_the_busy_ones() {
    let busy = (0..10).map(|_| endless(requests(1, 64 << 10)));
    let quiet = (0..2_000).map(|index| Client { due: Mono(START.0 + index * 9_000), ..light() });
    let mut core = Core::new(Direction::Receive, busy.chain(quiet));
    core.run(30);
    core.run(300);
    // Those for which a turn has no room are busy, and the third lane has at least half of the time.
    let busy_ns = core.cost_ns(0..10) / 10;
    let quiet_ns = core.cost_ns(10..2_010) / 2_000;
    assert!(busy_ns * 2 >= quiet_ns, "{busy_ns}, {quiet_ns}");

    let busy = (0..10).map(|_| endless(requests(1, 64 << 10)));
    let peers = (0..20).map(|_| Client { account: Account::new(true), ..endless(requests(1, 64 << 10)) });
    let mut core = Core::new(Direction::Receive, busy.chain(peers).chain([light()]));
    core.run(100);
    assert!(core.cost_ns(0..10) >= core.cost_ns(10..31) * 9 / 10);
}

#[test]
fn client_that_keeps_opening_connections_does_not_starve_others() {
    let mut core = Core::new(Direction::Receive, [light(), endless(requests(1, 64 << 10))]);
    core.run(10);
    let once = |due| Client { due, ..client(requests(16, 100), 1, u64::MAX) };
    core.clients.extend((0..100).map(|_| once(START)));
    core.run(0);
    let began = core.now;
    for _ in 0..1_000 {
        core.turn();
        let now = core.now;
        core.clients[2..].iter_mut().filter(|client| client.left == 0).for_each(|it| *it = once(now));
    }
    assert_eq!(core.clients[0].waited_turns_max, 0);
    assert!(core.clients[1].cost_ns * 2 * 110 >= core.now.0 - began.0, "{}", core.clients[1].cost_ns);
}

#[test]
fn peer_is_served_in_every_turn_beside_a_flood() {
    for direction in [Direction::Receive, Direction::Send] {
        let peer = Client { account: Account::new(true), ..endless(requests(1, 32 << 10)) };
        let flood = (0..1_000).map(|index| client(requests(5, 100), 1, index % 2 * 5_000_000));
        let mut core = Core::new(direction, flood.chain([light(), peer]));
        core.run(100);
        assert_eq!(core.clients[1_001].waited_turns_max, 0);
        assert_eq!(core.clients[1_001].cost_ns, core.turns_count * core.clients[1_001].work.usual_ns());
    }
}

#[test]
fn turns_are_short_only_while_there_is_a_light_client() {
    let mut core = Core::new(Direction::Receive, (0..200).map(|_| client(requests(5, 100), 1, 0)));
    core.run(300);
    assert!(core.run(20) >= LONG_TURN_NS);
    core.clients.push(light());
    core.run(20);
    assert!(core.run(20) <= SHORT_TURN_NS * 5 / 4);
    core.clients[200].pause_ns = u64::MAX;
    core.run(KEPT_MS + 10);
    assert!(core.run(20) >= LONG_TURN_NS);
    core.schedule.on_guest();
    assert!(core.run(20) <= SHORT_TURN_NS * 5 / 4);
}

#[test]
fn turn_ends_by_time_when_work_takes_longer_than_estimated() {
    for (slowness, longest_ns) in [(3, 2 * LONG_TURN_NS), (200, 2 * EXPENSIVE_TURN_NS)] {
        let mut core = Core::new(Direction::Receive, (0..200).map(|_| endless(requests(1, 100))));
        core.slowness = slowness;
        core.run(300 * slowness as i64 / 3);
        assert!(core.run(100) <= longest_ns, "{slowness}");
        core.slowness = 1;
        core.run(300);
        assert!(core.run(20) >= LONG_TURN_NS, "the budget recovers");
    }
}

#[test]
fn requests_of_other_shards_are_not_charged_to_the_connections() {
    let mut core = Core::new(Direction::Receive, (0..200).map(|_| endless(requests(1, 100))));
    core.messages_count = 8_000;
    core.run(1_000);
    assert!(core.clients.iter().all(|client| client.cost_ns > 0 && client.account.frame_ns < 2 * FRAME_NS));
}

#[test]
fn many_busy_connections_deliver_few_frames_each() {
    let mut core = Core::new(Direction::Receive, (0..200).map(|_| endless(requests(16, 100))));
    core.run(100);
    core.schedule.on_turn(core.now);
    core.schedule.begin(Direction::Receive);
    assert_eq!(
        core.schedule.grant(Direction::Receive).expect("they are queued").frames_max(&Account::new(false)),
        SHARE_FRAMES_MIN
    );
}

#[test]
fn response_of_a_mebibyte_is_one_slice_when_nothing_else_waits() {
    let mut schedule = Schedule::default();
    let mut account = Account::new(false);
    let mut size_max = |schedule: &mut Schedule| {
        schedule.push(Direction::Send, ConnId(1), &mut account);
        schedule.begin(Direction::Send);
        schedule.grant(Direction::Send).expect("it is queued").size_max(false)
    };
    schedule.on_turn(START);
    assert!(size_max(&mut schedule) > 1 << 20);
    schedule.on_guest();
    assert!(size_max(&mut schedule) <= 256 << 10);
}
