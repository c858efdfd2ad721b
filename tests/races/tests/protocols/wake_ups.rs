//! The queues and wake-ups between threads: no item is lost or torn, and no core sleeps while it has work.
//!
//! A core runs turns until it sleeps. Once all threads have ended, the cores that were woken go on, one after
//! another. An item that has not arrived by then never would.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use loom::sync::atomic::AtomicBool;
use loom::thread::spawn;
use races::backend::{Backend, Bell};
use races::channels::{ChannelMessage, Channels, Wiring};
use races::ids::CoreId;
use races::mailbox::Mailbox;
use races::messages::event::Event;
use races::messages::mesh::Mesh;
use races::spsc;
use races::sys::wait::take_raised;

use crate::model::{Step, assert_guards, race};

const BELL: &str = "shards/src/backend/bell.rs";
const CHANNELS: &str = "shards/src/channels.rs";
const SPSC: &str = "shards/src/spsc.rs";
const SLEEP_FENCE: Step = Step(BELL, "begin_sleep", "fence(");
const WAKE_FENCE: Step = Step(BELL, "must_wake", "fence(");
const RECEIVER: CoreId = CoreId(1);

fn bell() -> Arc<Bell> {
    Arc::new(Bell::new().expect("a descriptor"))
}

#[test]
fn a_core_that_goes_to_sleep_sees_new_work_or_is_woken() {
    assert_guards(&[SLEEP_FENCE, WAKE_FENCE], None, || {
        let state = Arc::new((bell(), AtomicBool::new(false)));
        let ((), has_seen) = race(
            &state,
            |(bell, has_work)| {
                has_work.store(true, Relaxed);
                bell.ring();
            },
            |(bell, has_work)| {
                bell.begin_sleep();
                has_work.load(Relaxed)
            },
        );
        has_seen || take_raised(state.0.event())
    });
}

/// The mailbox is a core's inbox, and its list of the operations that the file threads have completed.
#[test]
fn a_core_takes_every_item_of_its_mailbox_once_and_in_order() {
    fn run(mailbox: &Mailbox<u32>, taken: &mut Vec<u32>) {
        loop {
            mailbox.bell().end_sleep();
            mailbox.take(taken);
            mailbox.bell().begin_sleep();
            if !mailbox.any() {
                return;
            }
        }
    }
    assert_guards(&[SLEEP_FENCE, WAKE_FENCE], Some(3), || {
        let mailbox = Arc::new(Mailbox::new(bell()));
        let mut taken = Vec::new();
        race(&mailbox, |mailbox| (0..2).for_each(|item| mailbox.put(item)), |it| run(it, &mut taken));
        if take_raised(mailbox.bell().event()) {
            run(&mailbox, &mut taken);
        }
        taken == [0, 1]
    });
}

/// The second value reuses the slot of the first.
#[test]
fn a_slot_of_the_queue_belongs_to_one_thread_at_a_time() {
    let steps = [
        Step(SPSC, "push", "tail.0.store("),
        Step(SPSC, "is_empty", "tail.0.load("),
        Step(SPSC, "pop", "head.0.store("),
        Step(SPSC, "is_full", "head.0.load("),
    ];
    assert_guards(&steps, None, || {
        let (mut sender, mut receiver) = spsc::channel(1);
        let thread = spawn(move || (0..2).take_while(|value| sender.push(*value).is_ok()).count());
        let mut received = Vec::from_iter((0..2).filter_map(|_| receiver.pop()));
        let sent_count = thread.join().expect("it does not panic");
        received.extend(receiver.pop());
        received.into_iter().eq(0..sent_count)
    });
}

/// Both backends wake a core if `must_wake` says so.
struct Waker;

impl Backend for Waker {
    fn wake(&mut self, other: &Bell) {
        other.ring();
    }
}

struct Core {
    channels: Channels,
    bell: Arc<Bell>,
    events: Vec<Event>,
}

impl Core {
    fn send(&mut self, numbers: Range<u32>) {
        for number in numbers {
            self.channels.send(RECEIVER, ChannelMessage::Mesh(Mesh::LogsOpened(number)));
        }
    }

    /// The steps of `shards/src/event_loop.rs`, until the core sleeps.
    fn run(&mut self) {
        loop {
            self.channels.drain(usize::MAX, &mut self.events, &mut Waker);
            self.channels.move_on();
            self.channels.ring(&mut Waker);
            self.bell.begin_sleep();
            if !self.channels.has_work() {
                return;
            }
            self.bell.end_sleep();
        }
    }
}

/// Whether `count` messages arrive in order through a channel of this capacity. The first `early_count` are
/// sent before the receiver runs, which saves the model a preemption.
fn delivers(count: u32, early_count: u32, capacity: usize) -> bool {
    spsc::CAPACITY_MAX.set(capacity);
    let bells = [bell(), bell()];
    let wiring = Wiring::new(&bells);
    let ends = [0, 1].map(|me| Channels::new(CoreId(me), &wiring));
    let [mut sender, mut receiver] = ends.map(|mut channels| {
        channels.connect(&wiring);
        Core { bell: bells[usize::from(channels.me().0)].clone(), channels, events: Vec::new() }
    });
    sender.send(0..early_count);
    let thread = spawn(move || {
        sender.send(early_count..count);
        sender.run();
        sender
    });
    receiver.run();
    let mut cores = [thread.join().expect("it does not panic"), receiver];
    while let Some(woken) = cores.iter_mut().find(|core| take_raised(core.bell.event())) {
        woken.run();
    }
    let numbers = cores[1].events.iter().map(|event| match event {
        Event::Mesh { message: Mesh::LogsOpened(number), .. } => Some(*number),
        _ => None,
    });
    numbers.eq((0..count).map(Some))
}

/// The second message follows the arrival bit of the first.
#[test]
fn messages_of_a_channel_reach_a_core_that_goes_to_sleep() {
    let steps = [
        SLEEP_FENCE,
        WAKE_FENCE,
        Step(CHANNELS, "set", "bits.fetch_or("),
        Step(CHANNELS, "take", "bits.swap("),
    ];
    assert_guards(&steps, Some(2), || delivers(2, 0, 2));
}

/// The sender may fill the channel again between the receiver's last pop and its signal.
#[test]
fn a_sender_with_a_backlog_is_woken_when_the_channel_has_capacity() {
    assert_guards(&[SLEEP_FENCE, Step(CHANNELS, "drain_from", "fence(")], Some(2), || delivers(3, 3, 1));
}
