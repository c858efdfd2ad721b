//! Decides which connection is served next, how much it may do, and when a turn ends. It knows no socket and
//! reads no clock: sizes, costs and times come in, and an order goes out.
//!
//! Receives and large sends each have a queue with three lanes, which a turn serves in this order:
//! 1. Connections that were *quiet*, the cheapest first. A connection earns credit while it has nothing to
//!    do, and is quiet as long as it has some. One for which the turn has no room joins the busy ones, so
//!    this lane has no standing queue, however many connections arrive at once.
//! 2. *Peers*, the connections between brokers, round robin.
//! 3. *Busy* connections, first the one that will have cost least after its next request (fair queueing).
//!
//! A *light* client is a quiet connection whose requests are small. While there is one, turns and slices are
//! short, and a turn that serves the first two lanes leaves the third to the next. Otherwise they are as long
//! as pays.
//!
//! Requests are handled after all receives of their turn, so the clock cannot end those. A turn has a budget
//! of estimated cost instead.
//!
//! Bytes and calls have fixed estimates. What a frame costs beyond them is measured for each connection: the
//! time of a turn's passes, with their writes, corrects the estimates of all who had a frame in it. A
//! connection is *expensive* if that is most of its cost, as with many partitions or much decompression.
//! Waits for the disk are left out: frames share them, so granting fewer would make each more expensive.
//!
//! Invariants:
//! - a connection is served at most once a turn in each direction;
//! - the third lane gets at least as much time as the first two, and peers are served in every turn;
//! - after a request that is longer than a turn, the other lanes, sends and writes may take as long before
//!   the next;
//! - a connection's finish tag grows by what it has cost, and none starts before the queue's virtual time, so
//!   neither a pause nor a new connection earns a larger share.

use std::cmp::Reverse;
use std::collections::{BinaryHeap, VecDeque};

use broker::messages::ids::ConnId;
use protocol::Mono;

/// How long a turn should take while there is a light client, and otherwise.
const SHORT_TURN_NS: u64 = 150_000;
const LONG_TURN_NS: u64 = 600_000;
/// While all clients are expensive, and no transfer takes several turns. Requests of one turn share their
/// writes to a partition.
const EXPENSIVE_TURN_NS: u64 = 5_000_000;
/// A client limits the turns for this long after its request.
const KEPT_MS: i64 = 200;
/// A light client costs at most this much from one pause to the next: about one request of 64 KiB.
const LIGHT_NS_MAX: u64 = 50_000;
/// A connection earns this part of the time for which it has nothing to do.
const CREDIT_DIVISOR: u64 = 32;
const CREDIT_NS_MAX: i64 = 40_000;
const DEBT_NS_MAX: i64 = 1_000_000;
/// Shorter work takes only its usual cost from the credit, since cold caches may explain the rest.
const MEASURED_NS_MIN: u64 = 300_000;

/// A receive with the send of its responses, a request without its bytes, and a turn without its requests.
const CALL_NS: u64 = 6_000;
const FRAME_NS: u64 = 1_200;
const TURN_NS: u64 = 8_000;
/// An ordinary request costs less on any CPU.
const EXPENSIVE_FRAME_NS_MIN: u64 = 20_000;
/// The costs of a kibibyte. One that is delivered is checked and written.
const MOVED_KIB_NS: u64 = 200;
const MOVED_TLS_KIB_NS: u64 = 600;
const DELIVERED_KIB_NS: u64 = 350;
/// About the time in which a nearby peer empties or fills a socket buffer.
const TRANSFER_PAUSE_NS: u64 = 250_000;
/// A smaller slice would cost more in system calls than in bytes.
const SLICE_SIZE_MIN: usize = 32 << 10;

/// The frames that all busy connections deliver between two grants to one. The cost of a request leaves out
/// the size of its response, so this is what keeps their unsent responses small.
const ROUND_FRAMES_MAX: usize = 1024;
/// Each grant ends with a send, which fewer responses would not pay for.
const SHARE_FRAMES_MIN: usize = 16;

/// The requests of other shards that a short turn takes from the channels.
const SHORT_REQUESTS_COUNT_MAX: usize = 128;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Direction {
    Receive,
    Send,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Lane {
    Quiet,
    Peer,
    Busy,
}

/// What a connection has cost.
#[derive(Clone, Debug)]
pub struct Account {
    /// The other end is a broker.
    pub is_peer: bool,
    /// Its last request was that of a light client.
    pub is_light: bool,
    credit_ns: i64,
    /// The start of the last turn in which it was queued or served; `NEVER` if its pause earns nothing.
    active_at: Mono,
    /// Its cost since it last became quiet and sent a request.
    recent_ns: u64,
    /// The virtual time at which its last service ended, by direction.
    finish: [u64; 2],
    /// The cost of one of its frames without the bytes; at least `FRAME_NS`.
    frame_ns: u64,
    is_expensive: bool,
    /// Its last bytes completed no frame. It has waited for that frame's cost, and does not again.
    has_waited: bool,
}

/// The factor for the estimates of a turn's frames, in parts of [`Correction::NONE`].
#[derive(Clone, Copy)]
pub struct Correction(u64);

/// The right of a connection to one receive or send.
#[derive(Clone, Copy, Debug)]
pub struct Grant {
    pub conn: ConnId,
    direction: Direction,
    lane: Lane,
    /// The start tag of a busy connection.
    start: u64,
    allowance_ns: u64,
    /// The busy connections that wait behind this one, if it is busy itself.
    rivals_count: usize,
    /// One of its requests is longer than the turn.
    overruns: bool,
}

/// What a connection has done with its grant.
#[derive(Clone, Copy, Default, Debug)]
pub struct Work {
    /// Bytes received or sent.
    pub moved: usize,
    pub is_encrypted: bool,
    /// The complete frames that go to the state machine, and their size.
    pub frames_count: usize,
    pub delivered: usize,
}

#[derive(Clone, Copy)]
struct Arrival {
    conn: ConnId,
    lane: Lane,
    /// Its rank among the quiet connections, and among the busy ones.
    recent_ns: u64,
    start: u64,
    /// The least that its next grant will cost.
    next_ns: u64,
}

/// The connections that wait in one direction.
#[derive(Default)]
struct Queue {
    /// Those queued since the lanes were last filled.
    arrived: Vec<Arrival>,
    /// The next one is last. Empty between turns.
    quiet: Vec<Arrival>,
    peers: VecDeque<ConnId>,
    /// By start tag plus `next_ns`, then in order of arrival. The last number is `next_ns`.
    busy: BinaryHeap<Reverse<(u64, u64, ConnId, u64)>>,
    arrivals_count: u64,
    virtual_ns: u64,
    /// The cost of this turn, by lane.
    spent_ns: [u64; 3],
}

/// The schedule of one core.
pub struct Schedule {
    queues: [Queue; 2],
    now: Mono,
    /// The durations of the last two turns. A client cannot send before its turn has responded, and the
    /// next turn does not see what arrives during it, so that much of a pause is not the client's.
    durations_ns: [u64; 2],
    short_until: Mono,
    /// Between these times turns may take `EXPENSIVE_TURN_NS`.
    expensive_from: Mono,
    expensive_until: Mono,
    /// A light client of another shard has a request in this turn.
    has_guest: bool,
    /// Large sends or writes were ready when this turn began.
    pub has_large_work: bool,
    /// The last turn has received more requests for large responses than it could serve. Such a request only
    /// joins a queue, but every turn builds some responses, so this one receives as much as it can.
    pub is_storm: bool,
    /// Until then they and the first two lanes go before a request that is longer than a turn.
    yields_until: Mono,
    /// Until then a large transfer may only be waiting for its socket.
    transfer_until: Mono,
    pub measures_costs: bool,
    /// The connections that have a frame in this turn.
    pub senders: Vec<ConnId>,
    /// The estimates of this turn's receives: for calls and bytes, and for frames.
    fixed_ns: u64,
    frames_ns: u64,
    /// The cost of an event that is no frame, measured like that of a frame.
    event_ns: u64,
    /// This turn serves no busy connection.
    is_express: bool,
    /// The cost of the express turns since busy connections were last served.
    owed_ns: u64,
    /// Serves all connections in every turn, in order of arrival: what the tests compare the schedule with.
    #[cfg(test)]
    pub is_first_come: bool,
}

impl Account {
    /// A new connection goes first, but after those that are known to be light.
    pub fn new(is_peer: bool) -> Self {
        Self {
            is_peer,
            is_light: false,
            credit_ns: CREDIT_NS_MAX,
            active_at: Mono(0),
            recent_ns: LIGHT_NS_MAX + 1,
            finish: [0; 2],
            frame_ns: FRAME_NS,
            is_expensive: false,
            has_waited: false,
        }
    }

    /// For a connection that has moved: each core has a virtual time of its own.
    pub fn moved(self) -> Self {
        Self { finish: [0; 2], ..self }
    }

    /// A client that has closed its connection is busy, however long it has paused. Thousands may close
    /// together, and a light client that did not fit among them would wait for them all.
    pub fn on_hung_up(&mut self) {
        self.credit_ns = self.credit_ns.min(0);
        self.active_at = Mono::NEVER;
    }

    /// Takes a long pass that was spent on this connection from its credit, so that its estimate can rise. An
    /// expensive one has paid with its grant.
    pub fn charge_pass(&mut self, ns: u64) {
        if ns >= MEASURED_NS_MIN && !self.is_expensive {
            self.debit(ns);
        }
    }

    /// Takes a request for a partition of another shard from the credit. This shard cannot measure its time.
    pub fn charge_message(&mut self) {
        self.debit(FRAME_NS);
    }

    /// The estimate of a quiet connection does not rise: with cold caches a lone request costs many times as
    /// much as one of a flood.
    pub fn correct(&mut self, correction: Correction) {
        let ns = correction.of(self.frame_ns);
        self.frame_ns = if self.credit_ns > 0 { ns.min(self.frame_ns) } else { ns };
    }

    fn debit(&mut self, ns: u64) {
        self.credit_ns = (self.credit_ns - ns as i64).max(-DEBT_NS_MAX);
        self.recent_ns += ns;
        self.is_light &= self.recent_ns <= LIGHT_NS_MAX;
    }
}

impl Correction {
    const NONE: Self = Self(256);

    fn of(self, ns: u64) -> u64 {
        (ns * self.0 / Self::NONE.0).max(FRAME_NS)
    }
}

impl Grant {
    /// The bytes that the connection may receive or send.
    pub fn size_max(&self, is_encrypted: bool) -> usize {
        let delivered_ns = if self.direction == Direction::Receive { DELIVERED_KIB_NS } else { 0 };
        let kib = self.allowance_ns / (moved_kib_ns(is_encrypted) + delivered_ns);
        (kib as usize * 1024).next_multiple_of(SLICE_SIZE_MIN).max(SLICE_SIZE_MIN)
    }

    /// The frames that the connection may deliver.
    pub fn frames_max(&self, account: &Account) -> usize {
        let share = (ROUND_FRAMES_MAX / (self.rivals_count + 1)).max(SHARE_FRAMES_MIN);
        ((self.allowance_ns / account.frame_ns) as usize).clamp(1, share)
    }
}

impl Work {
    /// The cost of its call and its bytes.
    fn fixed_ns(&self) -> u64 {
        let bytes_ns =
            self.moved as u64 * moved_kib_ns(self.is_encrypted) + self.delivered as u64 * DELIVERED_KIB_NS;
        CALL_NS + bytes_ns / 1024
    }
}

fn moved_kib_ns(is_encrypted: bool) -> u64 {
    if is_encrypted { MOVED_TLS_KIB_NS } else { MOVED_KIB_NS }
}

impl Default for Schedule {
    fn default() -> Self {
        Self {
            queues: Default::default(),
            now: Mono(0),
            durations_ns: [0; 2],
            short_until: Mono(0),
            expensive_from: Mono(0),
            expensive_until: Mono(0),
            has_guest: false,
            has_large_work: false,
            is_storm: false,
            yields_until: Mono(0),
            transfer_until: Mono(0),
            measures_costs: true,
            senders: Vec::new(),
            fixed_ns: 0,
            frames_ns: 0,
            event_ns: FRAME_NS,
            is_express: false,
            owed_ns: 0,
            #[cfg(test)]
            is_first_come: false,
        }
    }
}

impl Schedule {
    pub fn on_turn(&mut self, now: Mono) {
        self.now = now;
        self.has_guest = false;
        self.is_express = false;
        self.queues.iter_mut().for_each(|queue| queue.spent_ns = [0; 3]);
        self.fixed_ns = 0;
        self.frames_ns = 0;
    }

    /// The turn has taken `took_ns` for its receives and passes, with `events_count` other events.
    /// The caller applies the result to [`Schedule::senders`], and empties that list.
    ///
    /// An estimate moves a quarter of the way, and at most doubles, so one pause of the host changes little.
    pub fn on_handled(&mut self, took_ns: u64, events_count: usize) -> Correction {
        if !self.measures_costs || (self.senders.is_empty() && events_count == 0) {
            return Correction::NONE;
        }
        let estimated_ns = (self.frames_ns + events_count as u64 * self.event_ns).max(1);
        let Correction(one) = Correction::NONE;
        let ratio = took_ns.saturating_sub(self.fixed_ns) * one / estimated_ns;
        let correction = Correction((3 * one + ratio.min(5 * one)) / 4);
        if events_count > 0 {
            self.event_ns = correction.of(self.event_ns);
        }
        correction
    }

    pub fn on_turn_end(&mut self, now: Mono) {
        self.durations_ns = [self.durations_ns[1], now.0.saturating_sub(self.now.0)];
    }

    /// Another shard has sent a request of a light client.
    pub fn on_guest(&mut self) {
        self.has_guest = true;
        self.short_until = self.now.after_ms(KEPT_MS);
    }

    /// Queues a connection that is not queued in this direction.
    pub fn push(&mut self, direction: Direction, conn: ConnId, account: &mut Account) {
        let pause_ns = self.now.0.saturating_sub(std::mem::replace(&mut account.active_at, self.now).0);
        let earned_ns = pause_ns.saturating_sub(self.durations_ns.iter().sum()) / CREDIT_DIVISOR;
        account.credit_ns = account.credit_ns.saturating_add_unsigned(earned_ns).min(CREDIT_NS_MAX);
        let is_quiet = account.credit_ns > 0;
        let recent_ns = account.recent_ns;
        if direction == Direction::Receive && pause_ns > 0 {
            account.is_light = is_quiet && recent_ns <= LIGHT_NS_MAX;
            if is_quiet {
                account.recent_ns = 0;
            }
            if account.is_light {
                self.short_until = self.now.after_ms(KEPT_MS);
            }
        }
        match (account.is_peer, account.is_expensive) {
            (true, _) => {}
            (false, true) => self.expensive_until = self.now.after_ms(KEPT_MS),
            (false, false) => self.expensive_from = self.now.after_ms(KEPT_MS),
        }
        let queue = &mut self.queues[direction as usize];
        let lane = match (account.is_peer, is_quiet) {
            #[cfg(test)]
            _ if self.is_first_come => Lane::Peer,
            (true, _) => Lane::Peer,
            (false, true) => Lane::Quiet,
            (false, false) => Lane::Busy,
        };
        let next_ns = if direction == Direction::Receive { account.frame_ns } else { 0 };
        let earliest = queue.virtual_ns.saturating_sub(if account.has_waited { next_ns } else { 0 });
        let start = account.finish[direction as usize].max(earliest);
        queue.arrived.push(Arrival { conn, lane, recent_ns, start, next_ns });
    }

    /// Begins the turn's receives or sends. The caller then takes grants until there is none. A connection
    /// that is queued meanwhile waits for the next turn.
    pub fn begin(&mut self, direction: Direction) {
        let queue = &mut self.queues[direction as usize];
        queue.spent_ns = [0; 3];
        for index in 0..queue.arrived.len() {
            let arrival = queue.arrived[index];
            match arrival.lane {
                Lane::Quiet => queue.quiet.push(arrival),
                Lane::Peer => queue.peers.push_back(arrival.conn),
                Lane::Busy => queue.push_busy(arrival),
            }
        }
        queue.arrived.clear();
        queue.quiet.sort_by_key(|arrival| arrival.recent_ns);
        queue.quiet.reverse();
    }

    /// The next connection; `None` once the turn is full or nothing waits.
    pub fn grant(&mut self, direction: Direction) -> Option<Grant> {
        let budget_ns = self.budget_ns();
        let is_short = self.is_short();
        let spent_ns: u64 = self.queues.iter().map(Queue::spent_ns).sum();
        let queue = &mut self.queues[direction as usize];
        let [quiet_ns, peers_ns, busy_ns] = queue.spent_ns;
        let first_ns = if queue.busy.is_empty() { budget_ns } else { budget_ns / 2 };
        let grant = |conn, lane, allowance_ns| Grant {
            conn,
            direction,
            lane,
            start: 0,
            allowance_ns,
            rivals_count: 0,
            overruns: false,
        };
        while let Some(arrival) = queue.quiet.pop() {
            if quiet_ns < first_ns {
                let allowance_ns = if is_short { CREDIT_NS_MAX as u64 } else { first_ns };
                return Some(grant(arrival.conn, Lane::Quiet, allowance_ns));
            }
            queue.push_busy(arrival);
        }
        if peers_ns < first_ns
            && let Some(conn) = queue.peers.pop_front()
        {
            return Some(grant(conn, Lane::Peer, first_ns));
        }
        if direction == Direction::Receive && busy_ns == 0 {
            let owed_ns = self.owed_ns + spent_ns + TURN_NS;
            self.is_express =
                is_short && !self.is_storm && (spent_ns > 0 || self.has_guest) && owed_ns < budget_ns / 2;
        }
        // What the other lanes and the receives have left, and no less than the other lanes have taken.
        let share_ns =
            budget_ns.saturating_sub(spent_ns - busy_ns).max(budget_ns / 2).max(quiet_ns + peers_ns);
        // A request that does not fit begins a later turn.
        let would_delay = self.has_large_work || spent_ns > 0 || self.now < self.transfer_until;
        let may_overrun = busy_ns == 0 && !(would_delay && self.now < self.yields_until);
        if !self.is_express
            && let Some(&Reverse((end, _, conn, next_ns))) = queue.busy.peek()
            && (may_overrun || busy_ns + next_ns < share_ns)
        {
            queue.busy.pop();
            let start = end - next_ns;
            queue.virtual_ns = queue.virtual_ns.max(start);
            let rivals_count = queue.busy.len() + queue.arrived.len();
            return Some(Grant {
                start,
                rivals_count,
                overruns: next_ns >= share_ns,
                ..grant(conn, Lane::Busy, (share_ns - busy_ns).max(budget_ns / 2))
            });
        }
        if direction == Direction::Receive {
            self.owed_ns = if self.is_express { self.owed_ns + spent_ns + TURN_NS } else { 0 };
        }
        None
    }

    /// Records what a grant was used for, before its connection is queued again.
    pub fn charge(&mut self, grant: Grant, account: &mut Account, work: Work) {
        let fixed_ns = work.fixed_ns();
        let frames_count = work.frames_count as u64;
        let usual_ns = fixed_ns + frames_count * FRAME_NS;
        let frames_ns = frames_count * account.frame_ns;
        self.fixed_ns += fixed_ns;
        self.frames_ns += frames_ns;
        if grant.direction == Direction::Receive && work.moved + work.frames_count > 0 {
            account.has_waited = frames_count == 0;
        }
        if frames_count == 0 && work.moved >= 3 * SLICE_SIZE_MIN {
            self.expensive_from = self.now.after_ms(KEPT_MS);
            self.transfer_until = Mono(self.now.0 + TRANSFER_PAUSE_NS);
        } else if frames_count > 0 {
            self.senders.push(grant.conn);
            if grant.overruns {
                self.yields_until = Mono(self.now.0 + 2 * account.frame_ns);
            }
            account.is_expensive = account.frame_ns >= EXPENSIVE_FRAME_NS_MIN && frames_ns > 4 * usual_ns;
        }
        let queue = &mut self.queues[grant.direction as usize];
        let ns = fixed_ns + frames_ns;
        queue.spent_ns[grant.lane as usize] += ns;
        account.active_at = self.now;
        account.debit(if ns >= MEASURED_NS_MIN { ns } else { usual_ns });
        if grant.lane == Lane::Busy {
            let finish = std::mem::replace(&mut account.finish[grant.direction as usize], grant.start + ns);
            // A stream of new connections would otherwise keep the virtual time where it is.
            if finish < grant.start || finish == 0 {
                queue.virtual_ns += ns / (queue.busy.len() as u64 + 1);
            }
        }
    }

    /// Empties a queue, for a caller that serves all its connections without a limit.
    pub fn take_all(&mut self, direction: Direction) -> Vec<ConnId> {
        let all = self.waiting(direction).collect();
        let queue = &mut self.queues[direction as usize];
        queue.arrived.clear();
        queue.peers.clear();
        queue.busy.clear();
        all
    }

    /// The queued connections, in no particular order.
    pub fn waiting(&self, direction: Direction) -> impl Iterator<Item = ConnId> {
        let Queue { arrived, peers, busy, .. } = &self.queues[direction as usize];
        let arrived = arrived.iter().map(|arrival| arrival.conn);
        arrived.chain(peers.iter().copied()).chain(busy.iter().map(|Reverse((_, _, conn, _))| *conn))
    }

    pub fn has_waiting(&self, direction: Direction) -> bool {
        self.waiting(direction).next().is_some()
    }

    /// Whether large work should be cut into small slices, since there is a light client.
    pub fn is_short(&self) -> bool {
        #[cfg(test)]
        if self.is_first_come {
            return false;
        }
        self.now < self.short_until
    }

    /// Whether large work should wait for the next turn. That is never so for many turns in a row.
    pub fn is_express(&self) -> bool {
        self.is_express
    }

    /// How many requests of other shards this turn should take.
    pub fn requests_count_max(&self) -> usize {
        if self.is_short() { SHORT_REQUESTS_COUNT_MAX } else { usize::MAX }
    }

    fn budget_ns(&self) -> u64 {
        match self.is_short() {
            #[cfg(test)]
            _ if self.is_first_come => u64::from(u32::MAX),
            _ if self.is_storm => EXPENSIVE_TURN_NS,
            true => SHORT_TURN_NS,
            false if (self.expensive_from..self.expensive_until).contains(&self.now) => EXPENSIVE_TURN_NS,
            false => LONG_TURN_NS,
        }
    }
}

impl Queue {
    fn push_busy(&mut self, Arrival { conn, start, next_ns, .. }: Arrival) {
        self.arrivals_count += 1;
        self.busy.push(Reverse((start + next_ns, self.arrivals_count, conn, next_ns)));
    }

    fn spent_ns(&self) -> u64 {
        self.spent_ns.iter().sum()
    }
}

#[cfg(test)]
mod tests;
