//! Runs the real loop of two shards on a virtual clock, with seeded clients on the first.
//!
//! In every run each request must get its response, in order. The oracle for shares is the same run with a
//! first-come schedule. `LOOP_SEEDS` is the number of random runs, and `LOOP_SEED` the first.

mod clients;
mod kernel;
mod server;

use std::cell::RefCell;
use std::net::SocketAddr;
use std::ops::Range;
use std::os::fd::OwnedFd;
use std::rc::Rc;

use broker::messages::ids::ListenerId;
use protocol::Rng;
use storage::Disk;

use super::*;
use crate::backend::{Bell, Calls};
use crate::buffers::{Budget, Buffers};
use crate::channels::Wiring;
use crate::files::disk::RealDisk;
use crate::jobs::NodePools;
use crate::net::close_log::CloseLog;
use crate::net::sockets::SocketLimits;
use clients::{Client, Kind};
use kernel::Kernel;
use server::Server;

const MS: u64 = 1_000_000;
const START: Mono = Mono(1_000 * MS);
const FLOODS: [Kind; 7] =
    [Kind::Small, Kind::Large, Kind::Batches, Kind::Wide, Kind::Compressed, Kind::Remote, Kind::Consumer];

#[derive(Clone, Default, Debug)]
struct Run {
    seed: u64,
    /// One for each connection.
    kinds: Vec<Kind>,
    /// For how long the clients send.
    ms: i64,
    /// In milliseconds from the start.
    disk_stalls: Vec<Range<i64>>,
    pauses: Vec<Range<i64>>,
    write_wait_ns: u64,
    is_first_come: bool,
}

struct Outcome(Vec<Client>);

impl Run {
    fn of(ms: i64, clients: &[(Kind, usize)]) -> Self {
        let kinds = clients.iter().flat_map(|(kind, count)| vec![*kind; *count]).collect();
        Self { kinds, ms, ..Self::default() }
    }

    fn first_come(&self) -> Self {
        Self { is_first_come: true, ..self.clone() }
    }

    fn run(&self) -> Outcome {
        let mut loops = two_loops();
        let host = Rc::clone(&loops[0].backend.host);
        loops[0].sockets.schedule.is_first_come = self.is_first_come;
        loops[1].sockets.schedule.is_first_come = self.is_first_come;
        let mut rng = Rng::new(self.seed);
        let stops_at = START.after_ms(self.ms);
        let span = |ms: &Range<i64>| START.after_ms(ms.start)..START.after_ms(ms.end);
        host.borrow_mut().disk_stalls = self.disk_stalls.iter().map(span).collect();
        host.borrow_mut().pauses = self.pauses.iter().rev().map(span).collect();
        host.borrow_mut().write_wait_ns = self.write_wait_ns;
        for kind in &self.kinds {
            let starts_at = Mono(START.0 + MS / 10 + rng.below(MS));
            host.borrow_mut().clients.push(Client::new(*kind, rng.below(u64::MAX), starts_at, stops_at));
            let socket = OwnedFd::from(std::fs::File::open("/dev/null").expect("a descriptor"));
            let listener = ListenerId(0);
            let address = SocketAddr::from(([127, 0, 0, 1], 1));
            loops[0].inbox.put(Command::Open {
                transport: socket.into(),
                listener,
                address,
                user: None,
                at: START,
            });
        }
        let mut waits = [Wait::No; 2];
        while !host.borrow().clients.iter().all(Client::is_done) {
            let clocks = loops.each_ref().map(|it| it.backend.mono());
            let due = [0, 1].map(|index| match waits[index] {
                Wait::No => clocks[index],
                Wait::Until(until) => {
                    let woken_at = if loops[index].channels.has_work() { clocks[1 - index] } else { until };
                    woken_at.min(until).min(loops[index].backend.host.borrow().deadline()).max(clocks[index])
                }
            });
            let index = usize::from((due[1], clocks[1]) < (due[0], clocks[0]));
            assert!(due[index] < stops_at.after_ms(10_000), "a request has no response: {self:?}");
            loops[index].backend.host.borrow_mut().now = due[index];
            loops[index].enter(waits[index]).expect("this kernel does not fail");
            waits[index] = loops[index].step().expect("nothing stops the loop");
        }
        Outcome(std::mem::take(&mut host.borrow_mut().clients))
    }
}

impl Outcome {
    fn of(&self, kind: Kind) -> impl Iterator<Item = &Client> {
        self.0.iter().filter(move |client| client.kind == kind)
    }

    fn served_ns(&self, kind: Kind) -> u64 {
        self.of(kind).map(|client| client.served_ns).sum()
    }

    /// Of the requests that were sent from `from_ms` on, sorted.
    fn latencies_ns(&self, kind: Kind, from_ms: i64) -> Vec<u64> {
        let all = self.of(kind).flat_map(|client| &client.latencies);
        let mut all = Vec::from_iter(all.filter(|(at, _)| *at >= START.after_ms(from_ms)).map(|(_, ns)| *ns));
        all.sort_unstable();
        all
    }
}

fn two_loops() -> [Loop<Server, Kernel>; 2] {
    let disk: Arc<dyn Disk> = Arc::new(RealDisk::default());
    let bells = [(); 2].map(|()| Arc::new(Bell::new().expect("a descriptor")));
    let hosts: Arc<[Host]> =
        bells.iter().map(|bell| Host { inbox: Inbox::new(bell.clone()), load: Arc::default() }).collect();
    let wiring = Wiring::new(&bells);
    let pools = NodePools::start(&disk, Default::default(), 1, &[], &[], 2).expect("threads");
    let limits = Arc::new(SocketLimits { request_size_max: 1 << 20, idle: None, inter_broker: None });
    [0, 1].map(|core| Channels::new(CoreId(core), &wiring)).map(|mut channels| {
        channels.connect(&wiring);
        let core = channels.me().0;
        let bell = bells[usize::from(core)].clone();
        let inbox = hosts[usize::from(core)].inbox.clone();
        let host = Rc::new(RefCell::new(kernel::Host::default()));
        host.borrow_mut().now = START;
        let buffers = Buffers::new(Budget::new(u64::MAX));
        let close_log = CloseLog::new(Arc::new(|_, _| ()));
        Loop::new(Parts {
            machine: Server::new(Rc::clone(&host)),
            backend: Kernel { host, bell, calls: Calls::default() },
            sockets: Sockets::new(buffers, limits.clone(), Arc::default(), Arc::default(), close_log),
            files: Files::new(disk.clone(), Default::default(), Box::new(drop)),
            channels,
            jobs: Jobs::start(core, true, &disk, inbox.clone(), pools.clone()).expect("threads"),
            inbox,
            hosts: hosts.clone(),
            tls: Arc::default(),
            remote_store: None,
            stats: Arc::default(),
            notify: Arc::new(|_, _| ()),
            quorum: None,
            spin: Duration::ZERO,
        })
    })
}

/// Both schedules give the same responses, and each kind of client gets half of the time that it gets first
/// come. Only time beyond an equal share for each connection is not owed: first come gives nearly all of it
/// to the most expensive requests. Clients share what the followers leave.
fn check_against_first_come(run: &Run) -> Outcome {
    let fair = run.run();
    let first_come = run.first_come().run();
    for (one, other) in fair.0.iter().zip(&first_come.0) {
        assert!(one.responses.iter().zip(&other.responses).all(|(one, other)| one == other), "{run:?}");
    }
    let total_ns = first_come.0.iter().map(|client| client.served_ns).sum::<u64>().min(run.ms as u64 * MS);
    for &kind in &run.kinds {
        let shared_ns =
            total_ns.saturating_sub(if kind == Kind::Follower { 0 } else { fair.served_ns(Kind::Follower) });
        let equal_ns = shared_ns * fair.of(kind).count() as u64 / run.kinds.len() as u64;
        let got_ns = fair.served_ns(kind);
        let owed_ns = first_come.served_ns(kind).min(equal_ns);
        assert!(got_ns * 2 >= owed_ns, "{kind:?} got {got_ns} of {owed_ns} ns: {run:?}");
    }
    fair
}

#[test]
fn concurrent_reports_share_the_budget_of_each_turn() {
    let [mut core, _] = two_loops();
    let (sender, done) = std::sync::mpsc::channel();
    for number in 0..20 {
        let sender = sender.clone();
        let on_report = Box::new(move |_| sender.send(number).unwrap());
        let request = ReportRequest::Partitions(Vec::new());
        core.inbox.put(Command::Report(PendingReport { request, on_report }));
    }
    let mut numbers = Vec::new();
    while numbers.len() < 20 {
        let wait = core.step();
        let of_turn = Vec::from_iter(done.try_iter());
        assert!((2..=4).contains(&of_turn.len()), "{of_turn:?}");
        numbers.extend(of_turn);
        assert!(numbers.len() == 20 || matches!(wait, Some(Wait::No)));
    }
    assert!(numbers.is_sorted());
}

#[test]
fn no_kind_of_client_gets_less_than_half_of_its_first_come_share() {
    for (index, one) in FLOODS.into_iter().enumerate() {
        for other in FLOODS.into_iter().skip(index + 1).chain([Kind::Follower]) {
            let ms = if [one, other].contains(&Kind::Wide) { 400 } else { 60 };
            check_against_first_come(&Run::of(ms, &[(one, 3), (other, 3)]));
        }
    }
    check_against_first_come(&Run::of(1_000, &[(Kind::WideAndLarge, 2), (Kind::Batches, 6)]));
}

#[test]
fn random_clients_get_their_shares_and_wait_within_a_bound_while_the_disk_and_the_host_stall() {
    let number = |name: &str, default: u64| std::env::var(name).map_or(default, |it| it.parse().expect(name));
    let first = number("LOOP_SEED", 1);
    for seed in first..first + number("LOOP_SEEDS", 4) {
        let mut rng = Rng::new(seed);
        let mut run = Run { seed, ms: 400, ..Run::default() };
        for kind in FLOODS.into_iter().chain([Kind::Follower, Kind::Light, Kind::Heartbeat, Kind::Guest]) {
            run.kinds.extend(vec![kind; rng.below(8).saturating_sub(3) as usize]);
        }
        let mut stall = |from: u64| (from + rng.below(80)) as i64;
        run.disk_stalls = [0, 100].map(&mut stall).map(|at| at..at + 20).into();
        run.pauses = [200, 300].map(&mut stall).map(|at| at..at + 20).into();
        println!("LOOP_SEED={seed}");
        // Two stalls, and five wide requests of each connection before their cost is known. A hold writes one
        // append of a file in each turn, and a wide request has 250 for each of its two files.
        let bound_ns = 40 * MS + run.kinds.len() as u64 * 10 * MS;
        for client in check_against_first_come(&run).0 {
            let bound_ns = bound_ns + if client.kind == Kind::Wide { 250 * MS } else { 0 };
            assert!(client.wait_ns_max <= bound_ns, "{:?}, {} ns: {run:?}", client.kind, client.wait_ns_max);
        }
    }
}

/// A megabyte fills the socket eight times, and a request that fits into a turn may come between each two.
#[test]
fn large_batches_get_their_turn_beside_requests_that_are_expensive_for_their_size() {
    for (flood, ratio_max) in [(Kind::Wide, 3), (Kind::Compressed, 10)] {
        // With a light client, a turn writes and sends only a slice.
        for (large, light_count) in [(Kind::Large, 0), (Kind::Large, 1), (Kind::Consumer, 1)] {
            let outcome = Run::of(600, &[(flood, 4), (large, 1), (Kind::Heartbeat, light_count)]).run();
            let [own, theirs] = [large, flood].map(|kind| outcome.latencies_ns(kind, 300).len());
            assert!(own * ratio_max >= theirs, "{own} {large:?} beside {theirs} {flood:?}, {light_count}");
        }
    }
}

#[test]
fn light_client_waits_for_at_most_two_requests_or_short_turns_of_any_flood() {
    for flood in FLOODS {
        let (from_ms, longest_ns) = match flood {
            Kind::Wide => (600, 4 * MS),
            Kind::Compressed => (300, MS),
            _ => (20, MS * 6 / 10),
        };
        // More of them would fill the backlog of the channel, and then their shard reads no connection.
        let count = if flood == Kind::Remote { 6 } else { 12 };
        let outcome = Run::of(from_ms + 60, &[(flood, count), (Kind::Light, 2)]).run();
        let latencies = outcome.latencies_ns(Kind::Light, from_ms);
        assert!(latencies.len() >= 10 && latencies.last() <= Some(&longest_ns), "{flood:?}: {latencies:?}");
    }
}

/// The flood keeps 9 ms of work queued for that shard.
#[test]
fn light_client_of_another_shard_overtakes_a_flood_to_it() {
    let latencies = Run::of(80, &[(Kind::Remote, 6), (Kind::Guest, 2)]).run().latencies_ns(Kind::Guest, 20);
    assert!(latencies.len() >= 10 && latencies.last() <= Some(&(2 * MS)), "{latencies:?}");
}

/// The first stall makes the loop watch its writes, and the second starts a hold.
#[test]
fn disk_that_keeps_stalling_delays_only_those_who_write() {
    let disk_stalls = (0..8).map(|index| 10 + 40 * index..30 + 40 * index).collect();
    let outcome = Run { disk_stalls, ..Run::of(330, &[(Kind::Light, 4), (Kind::Heartbeat, 2)]) }.run();
    let longest_ns = |kind, from_ms| outcome.latencies_ns(kind, from_ms).pop().expect("it has sent");
    assert!(longest_ns(Kind::Heartbeat, 0) > 10 * MS && longest_ns(Kind::Light, 71) > 10 * MS);
    assert!(longest_ns(Kind::Heartbeat, 71) < MS / 10);
}

/// The writes are too short to start a hold. The flood gets its requests in flight into each of them.
#[test]
fn requests_keep_sharing_their_writes_on_a_slow_disk() {
    let run = Run { write_wait_ns: MS, ..Run::of(400, &[(Kind::Small, 4), (Kind::Heartbeat, 1)]) };
    let [fair, first_come] =
        [&run, &run.first_come()].map(|it| it.run().latencies_ns(Kind::Small, 200).len());
    assert!(fair * 100 >= first_come * 95, "{fair} requests against {first_come}");
}
