//! The simulator's own network behaves as sockets do.

use broker::messages::event::Event;
use bytes::BytesMut;
use protocol::Rng;
use sim::dice::Dice;
use sim::disk::SimDisk;
use sim::net::{Net, Piece};
use sim::queue::Queue;

fn open() -> (Net, Queue, usize) {
    let mut net = Net::new(Dice::new(Rng::new(1)));
    let mut queue = Queue::default();
    let number = net.open(&mut queue, 0, 1, 0, 0);
    (net, queue, number)
}

#[test]
fn muted_socket_keeps_the_requests_that_arrived_before_its_close() {
    let (mut net, _, number) = open();
    net.set_reading(number, false);
    assert!(net.arrived(number, BytesMut::from("before")).is_none());
    assert!(net.hung_up(number, false).is_none());
    assert!(net.arrived(number, BytesMut::from("after")).is_none());
    let events = net.set_reading(number, true);
    assert!(
        matches!(&events[..], [Event::Frame { frame, .. }, Event::InputClosed { .. }] if frame == "before")
    );
}

#[test]
fn frozen_core_learns_of_a_close_only_when_it_sends() {
    let (mut net, mut queue, number) = open();
    assert!(matches!(net.hung_up(number, true), Some((_, Event::InputClosed { .. }))));
    net.queue(&mut queue, number, Piece::Memory(vec![0]));
    assert!(matches!(net.flush(&mut queue, number, &SimDisk::new(1)), Some((_, Event::Closed { .. }))));
}
