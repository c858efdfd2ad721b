//! The channels between cores: one bounded queue per ordered pair, and the wake-ups of their receivers.
//!
//! Messages are ordered per channel only. If a channel is full, they queue at the sender ([`backlog`]). Above
//! [`BACKLOG_COUNT_MAX`] the sender stops reading connections, so only requests that it has already
//! received add more. It keeps draining its own channels, so two cores that send to each other never
//! deadlock.
//!
//! A turn checks only the channels that have messages, so its cost does not grow with the number of cores.
//! The sender sets a bit in the receiver's [`Arrivals`] after it has pushed, and the receiver clears the bits
//! before it pops.
//!
//! Invariants:
//! - after every push, and before its turn ends, the sender sets the bit and then checks whether the receiver
//!   sleeps;
//! - a receiver that leaves messages in a channel sets the channel's bit again;
//! - `backlogged` lists exactly the channels that have messages queued at the sender;
//! - a sender sleeps with a backlog only if the channel is full and its request for a wake-up is pending.

mod backlog;

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use broker::messages::event::Event;
use broker::messages::ids::{CoreId, Token};
use broker::messages::mesh::Mesh;
use broker::messages::peer::{PeerError, PeerRequest};
use bytes::Bytes;

use crate::backend::{Backend, Bell};
use crate::net::schedule::Account;
use crate::net::sockets::Moving;
use crate::spsc::{self, Receiver, Sender};
use crate::sync::atomic::{AtomicBool, AtomicU64, Ordering, fence};
use backlog::Backlog;

/// A message between cores.
pub enum ChannelMessage {
    /// A message between two state machines.
    Mesh(Mesh),
    /// A request to the controller, sent through the quorum's core.
    PeerRequest(Token, Box<PeerRequest>),
    /// The response to a peer request.
    PeerResponse(Token, Result<Bytes, PeerError>),
    /// A connection that moves to the receiver.
    Connection(Box<Moving>),
}

const _: () = assert!(size_of::<ChannelMessage>() <= 160);

/// The capacity of a channel with few cores. It shrinks with more cores, since every pair has one.
const CHANNEL_CAPACITY_MAX: usize = 256;
/// The total capacity of all channels to one core.
const CORE_CAPACITY_MAX: usize = 4096;
/// The backlog of one channel at which the sender stops reading connections.
const BACKLOG_COUNT_MAX: usize = 4096;
/// Messages received per channel and turn.
const TURN_MESSAGES_MAX: usize = 1024;
/// Requests that a turn takes from each channel, however many channels share its limit.
const TURN_REQUESTS_MIN: usize = 16;

#[derive(Default)]
#[repr(align(128))]
struct Arrivals {
    /// Which channels to a core may hold messages: bit `n` stands for the senders `n`, `n + 64` and so on.
    bits: AtomicU64,
    /// One of the messages is a request of a light client. This is only a hint for the schedule.
    has_light: AtomicBool,
}

const ARRIVAL_BITS: usize = u64::BITS as usize;

impl Arrivals {
    /// Writes even if the bit is already set, which makes earlier pushes visible to the next reader of the
    /// bits.
    fn set(&self, from: usize) {
        self.bits.fetch_or(1 << (from % ARRIVAL_BITS), Ordering::SeqCst);
    }

    fn any(&self) -> bool {
        self.bits.load(Ordering::Relaxed) != 0
    }

    fn take(&self) -> u64 {
        if self.any() { self.bits.swap(0, Ordering::SeqCst) } else { 0 }
    }
}

/// How many messages the sender has pushed in this turn.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Pushed {
    Nothing,
    /// The arrival bit was set immediately, in case the receiver is awake.
    One,
    /// The arrival bit must be set again when the turn ends.
    More,
}

struct Outgoing {
    sender: Sender<ChannelMessage>,
    waiting: Backlog,
    /// Requests a wake-up from the receiver once the channel has capacity.
    wants_capacity: Arc<AtomicBool>,
    bell: Arc<Bell>,
    arrivals: Arc<Arrivals>,
    pushed: Pushed,
}

impl Outgoing {
    /// Returns the message if the channel is full. Adds `to` to `used` for the turn's first message.
    fn push(
        &mut self,
        from: CoreId,
        to: u16,
        message: ChannelMessage,
        used: &mut Vec<u16>,
    ) -> Option<ChannelMessage> {
        if let Err(message) = self.sender.push(message) {
            return Some(message);
        }
        if self.pushed == Pushed::Nothing {
            self.arrivals.set(usize::from(from.0));
            used.push(to);
            self.pushed = Pushed::One;
        } else {
            self.pushed = Pushed::More;
        }
        None
    }
}

struct Incoming {
    receiver: Receiver<ChannelMessage>,
    wants_capacity: Arc<AtomicBool>,
    bell: Arc<Bell>,
}

/// The ends of all channels that one core holds.
pub struct Channels {
    me: CoreId,
    outgoing: Vec<Option<Outgoing>>,
    incoming: Vec<Option<Incoming>>,
    arrivals: Arc<Arrivals>,
    /// The cores that were sent a message in this turn.
    used: Vec<u16>,
    /// The cores for which messages are queued at this sender.
    backlogged: Vec<u16>,
    backlog_max: usize,
    /// Connections that have moved here and that the loop has yet to adopt.
    pub connections: Vec<Moving>,
}

/// The sending ends of the channels, by sender and receiver, until their senders take them.
pub struct Wiring {
    bells: Vec<Arc<Bell>>,
    outgoing: Mutex<Vec<Vec<(usize, Outgoing)>>>,
}

impl Wiring {
    /// `bells` has the bell of each core.
    pub fn new(bells: &[Arc<Bell>]) -> Self {
        Self { bells: bells.to_vec(), outgoing: Mutex::new(bells.iter().map(|_| Vec::new()).collect()) }
    }

    fn outgoing(&self) -> MutexGuard<'_, Vec<Vec<(usize, Outgoing)>>> {
        self.outgoing.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Channels {
    /// Creates the channels to `me`. Its own thread calls this, so that they are on its NUMA node.
    pub fn new(me: CoreId, wiring: &Wiring) -> Self {
        let count = wiring.bells.len();
        let to = usize::from(me.0);
        let capacity = (CORE_CAPACITY_MAX / count).next_power_of_two().clamp(16, CHANNEL_CAPACITY_MAX);
        let arrivals = Arc::<Arrivals>::default();
        let channel_from = |from: usize| {
            let (sender, receiver) = spsc::channel(capacity);
            let wants_capacity = Arc::new(AtomicBool::new(false));
            let outgoing = Outgoing {
                sender,
                waiting: Backlog::default(),
                wants_capacity: wants_capacity.clone(),
                bell: wiring.bells[to].clone(),
                arrivals: arrivals.clone(),
                pushed: Pushed::Nothing,
            };
            wiring.outgoing()[from].push((to, outgoing));
            Incoming { receiver, wants_capacity, bell: wiring.bells[from].clone() }
        };
        Self {
            me,
            outgoing: (0..count).map(|_| None).collect(),
            incoming: (0..count).map(|from| (from != to).then(|| channel_from(from))).collect(),
            arrivals,
            used: Vec::with_capacity(count),
            backlogged: Vec::with_capacity(count),
            backlog_max: 0,
            connections: Vec::new(),
        }
    }

    /// Takes the sending ends, once every core has created its channels.
    pub fn connect(&mut self, wiring: &Wiring) {
        let ends = std::mem::take(&mut wiring.outgoing()[usize::from(self.me.0)]);
        assert_eq!(ends.len() + 1, self.outgoing.len());
        for (to, outgoing) in ends {
            self.outgoing[to] = Some(outgoing);
        }
    }

    /// Sends a message to another core. If there is no such core, drops it and returns false.
    pub fn send(&mut self, to: CoreId, message: ChannelMessage) -> bool {
        self.send_for(to, message, None)
    }

    /// Like [`Channels::send`], for a request of the connection with this account.
    pub fn send_for(&mut self, to: CoreId, message: ChannelMessage, account: Option<&Account>) -> bool {
        let Some(Some(channel)) = self.outgoing.get_mut(usize::from(to.0)) else { return false };
        if account.is_some_and(|account| account.is_light) {
            channel.arrivals.has_light.store(true, Ordering::Relaxed);
        }
        let is_urgent = account.is_some_and(|account| account.is_light || account.is_peer);
        if !channel.waiting.is_empty() {
            channel.waiting.push(message, is_urgent);
        } else if let Some(message) = channel.push(self.me, to.0, message, &mut self.used) {
            channel.waiting.push(message, is_urgent);
            self.backlogged.push(to.0);
        }
        self.backlog_max = self.backlog_max.max(channel.waiting.len());
        true
    }

    /// Whether a request of a light client has arrived since the last call.
    pub fn take_light(&mut self) -> bool {
        let has_light = &self.arrivals.has_light;
        has_light.load(Ordering::Relaxed) && has_light.swap(false, Ordering::Relaxed)
    }

    /// Converts received messages into events. The channels share `requests_max` equally. Other messages than
    /// requests for partitions do not count, since most of them complete work.
    pub fn drain<B: Backend>(&mut self, requests_max: usize, events: &mut Vec<Event>, backend: &mut B) {
        self.drain_with(requests_max, events, |bell| backend.wake(bell));
    }

    fn drain_with(&mut self, requests_max: usize, events: &mut Vec<Event>, mut wake: impl FnMut(&Bell)) {
        let mut bits = self.arrivals.take();
        let share = (requests_max / bits.count_ones().max(1) as usize).max(TURN_REQUESTS_MIN);
        while bits != 0 {
            let mut from = bits.trailing_zeros() as usize;
            bits &= bits - 1;
            while from < self.incoming.len() {
                self.drain_from(from, share, events, &mut wake);
                from += ARRIVAL_BITS;
            }
        }
    }

    fn drain_from(
        &mut self,
        index: usize,
        mut share: usize,
        events: &mut Vec<Event>,
        wake: &mut impl FnMut(&Bell),
    ) {
        let Some(channel) = &mut self.incoming[index] else { return };
        let from = CoreId(index as u16);
        let mut taken = 0;
        while taken < TURN_MESSAGES_MAX
            && share > 0
            && let Some(message) = channel.receiver.pop()
        {
            taken += 1;
            share -= usize::from(matches!(message, ChannelMessage::Mesh(Mesh::PartitionRequest { .. })));
            events.push(match message {
                ChannelMessage::Mesh(message) => Event::Mesh { from, message },
                ChannelMessage::PeerRequest(token, request) => Event::PeerRequest { from, token, request },
                ChannelMessage::PeerResponse(token, result) => Event::PeerResponse { token, result },
                ChannelMessage::Connection(moving) => {
                    self.connections.push(*moving);
                    continue;
                }
            });
        }
        if taken == TURN_MESSAGES_MAX || share == 0 {
            self.arrivals.set(index);
        }
        if taken > 0 {
            fence(Ordering::SeqCst);
            if channel.wants_capacity.load(Ordering::Relaxed)
                && channel.wants_capacity.swap(false, Ordering::SeqCst)
            {
                wake(&channel.bell);
            }
        }
    }

    /// Whether a message has arrived or a backlogged channel needs [`Channels::move_on`]. The receiver
    /// signals capacity once for each request, and a sender that is awake misses the signal. The sender may
    /// also have filled the channel again by then, and must renew its request.
    pub fn has_work(&mut self) -> bool {
        self.arrivals.any()
            || self.backlogged.iter().any(|to| {
                self.outgoing[usize::from(*to)].as_mut().is_some_and(|channel| {
                    !channel.sender.is_full() || !channel.wants_capacity.load(Ordering::Relaxed)
                })
            })
    }

    /// Moves backlogged messages into channels with capacity. Called once a turn, before [`Channels::ring`].
    pub fn move_on(&mut self) {
        self.backlogged.retain(|&to| {
            let Some(channel) = &mut self.outgoing[usize::from(to)] else { return false };
            while let Some(message) = channel.waiting.pop() {
                if let Some(message) = channel.push(self.me, to, message, &mut self.used) {
                    channel.waiting.put_back(message);
                    // The fence of `Bell::begin_sleep` orders this before the last `has_work`, so capacity
                    // that is freed from now on is either seen there or signalled.
                    channel.wants_capacity.store(true, Ordering::Relaxed);
                    return true;
                }
            }
            false
        });
    }

    /// Wakes every core that was sent a message in this turn, at most once each.
    pub fn ring<B: Backend>(&mut self, backend: &mut B) {
        self.ring_with(|bell| backend.wake(bell));
    }

    fn ring_with(&mut self, mut wake: impl FnMut(&Bell)) {
        for to in self.used.drain(..) {
            if let Some(Some(channel)) = self.outgoing.get_mut(usize::from(to)) {
                if std::mem::replace(&mut channel.pushed, Pushed::Nothing) == Pushed::More {
                    channel.arrivals.set(usize::from(self.me.0));
                }
                wake(&channel.bell);
            }
        }
    }

    /// The number of backlogged messages.
    pub fn waiting_count(&self) -> usize {
        self.backlogs().map(|channel| channel.waiting.len()).sum()
    }

    /// Whether the backlog is too large to start new requests. A stuck core gets no more of them.
    pub fn is_backed_up(&self) -> bool {
        self.backlogs().any(|channel| channel.waiting.len() > BACKLOG_COUNT_MAX && !channel.bell.is_stuck())
    }

    fn backlogs(&self) -> impl Iterator<Item = &Outgoing> {
        self.backlogged.iter().filter_map(|to| self.outgoing[usize::from(*to)].as_ref())
    }

    /// The largest backlog that one channel has had.
    pub fn backlog_max(&self) -> usize {
        self.backlog_max
    }

    pub fn me(&self) -> CoreId {
        self.me
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sender_sees_freed_capacity_before_it_sleeps() {
        let (_, mut ends) = ends(2);
        let mut there = ends.remove(1);
        let mut here = ends.remove(0);
        let message = || ChannelMessage::PeerResponse(Token::NONE, Ok(Bytes::new()));
        (0..2 * CHANNEL_CAPACITY_MAX).for_each(|_| assert!(here.send(CoreId(1), message())));
        here.move_on();
        assert_eq!((here.waiting_count(), here.has_work()), (CHANNEL_CAPACITY_MAX, false));
        let channel = there.incoming[0].as_mut().expect("each other core has a channel");
        assert!(channel.receiver.pop().is_some());
        assert!(here.has_work(), "no further wake-up will come");
    }

    fn ends(count: usize) -> (Vec<Arc<Bell>>, Vec<Channels>) {
        let bells: Vec<_> = (0..count).map(|_| Arc::new(Bell::new().expect("a descriptor"))).collect();
        let wiring = Wiring::new(&bells);
        let mut ends: Vec<_> = (0..count).map(|me| Channels::new(CoreId(me as u16), &wiring)).collect();
        ends.iter_mut().for_each(|end| end.connect(&wiring));
        (bells, ends)
    }

    fn numbered(number: u32) -> ChannelMessage {
        ChannelMessage::Mesh(Mesh::LogsOpened(number))
    }

    /// The sender and the number of each received message.
    fn drained(end: &mut Channels, wake: impl FnMut(&Bell)) -> Vec<(u16, u32)> {
        let mut events = Vec::new();
        end.drain_with(usize::MAX, &mut events, wake);
        let number = |event| match event {
            Event::Mesh { from, message: Mesh::LogsOpened(number) } => (from.0, number),
            _ => panic!("unexpected message"),
        };
        events.into_iter().map(number).collect()
    }

    #[test]
    fn light_request_does_not_wait_for_a_flood_from_its_own_or_another_shard() {
        let (_, mut ends) = ends(3);
        for row in 1..=3_000 {
            ends[1].send(CoreId(0), backlog::tests::request(u64::from(row % 100), row));
        }
        let mut light = Account::new(false);
        light.is_light = true;
        assert!(!ends[0].take_light());
        for from in [1, 2] {
            ends[from].send_for(CoreId(0), backlog::tests::request(100, 0), Some(&light));
        }
        assert!(ends[0].take_light());
        let mut received = Vec::new();
        for turn in 0.. {
            let mut events = Vec::new();
            ends[0].drain_with(128, &mut events, |_| {});
            assert!(events.len() <= 128);
            if events.is_empty() {
                break;
            }
            received.extend(events.into_iter().map(|event| match event {
                Event::Mesh { from, message: Mesh::PartitionRequest { requester, .. } } => {
                    (turn, from.0, requester.row)
                }
                _ => panic!("unexpected message"),
            }));
            ends[1].move_on();
            ends[1].ring_with(|_| {});
        }
        let (light, flood): (Vec<_>, Vec<_>) = received.into_iter().partition(|(.., row)| *row == 0);
        // The request of the flooding shard waits only for those that were in the channel.
        assert_eq!(light, [(0, 2, 0), (2, 1, 0)]);
        assert!(flood.iter().map(|(.., row)| *row).eq(1..=3_000));
    }

    #[test]
    fn all_channels_that_share_an_arrival_bit_are_drained() {
        let (_, mut ends) = ends(131);
        for from in [2, 66, 130, 64] {
            ends[from].send(CoreId(0), numbered(7));
        }
        assert_eq!(drained(&mut ends[0], |_| {}), [(64, 7), (2, 7), (66, 7), (130, 7)]);
        assert!(!ends[0].has_work());
    }

    #[test]
    fn push_after_a_drain_sets_the_arrival_bit_before_the_wake_up() {
        let (_, mut ends) = ends(2);
        let mut there = ends.remove(1);
        let mut here = ends.remove(0);
        here.send(CoreId(1), numbered(1));
        assert_eq!(drained(&mut there, |_| {}), [(0, 1)]);
        here.send(CoreId(1), numbered(2));
        let mut rings = Vec::new();
        here.ring_with(|_| rings.push(there.has_work()));
        assert_eq!((rings, drained(&mut there, |_| {})), (vec![true], vec![(0, 2)]));
    }

    /// Each core sends bursts to all others, some larger than a channel, and continues once it has received
    /// theirs. After a lost wake-up all cores sleep, and the timeout fails the test.
    #[test]
    fn sleeping_cores_receive_every_message_in_order() {
        const CORES: u16 = 3;
        const ROUNDS: u32 = 2_000;
        let burst = |round: u32| if round.is_multiple_of(100) { 700 } else { 1 + round % 3 };
        let (bells, ends) = ends(usize::from(CORES));
        let (raisers, sleepers): (Vec<_>, Vec<_>) = bells.iter().map(|_| std::sync::mpsc::channel()).unzip();
        let wake = |bell: &Bell| {
            let core = bells.iter().position(|other| std::ptr::eq(&**other, bell)).expect("a known bell");
            // A core that has finished no longer listens.
            _ = bell.must_wake() && raisers[core].send(()).is_ok();
        };
        std::thread::scope(|scope| {
            for ((mut end, bell), sleeper) in ends.into_iter().zip(&bells).zip(sleepers) {
                scope.spawn(move || {
                    let me = end.me().0;
                    let others = || (0..CORES).filter(move |core| *core != me);
                    let mut round = 0;
                    let mut sent = 0;
                    let mut received = [0; CORES as usize];
                    loop {
                        for (from, number) in drained(&mut end, wake) {
                            assert_eq!(number, received[usize::from(from)]);
                            received[usize::from(from)] += 1;
                        }
                        while round < ROUNDS && others().all(|core| received[usize::from(core)] >= sent) {
                            for number in sent..sent + burst(round) {
                                others().for_each(|to| assert!(end.send(CoreId(to), numbered(number))));
                            }
                            sent += burst(round);
                            round += 1;
                        }
                        end.move_on();
                        end.ring_with(wake);
                        let has_all = others().all(|core| received[usize::from(core)] == sent);
                        if round == ROUNDS && has_all && end.waiting_count() == 0 {
                            return;
                        }
                        bell.begin_sleep();
                        if !end.has_work() {
                            sleeper.recv_timeout(std::time::Duration::from_mins(2)).expect("a wake-up");
                        }
                        bell.end_sleep();
                    }
                });
            }
        });
    }
}
