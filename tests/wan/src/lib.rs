//! A network with delay and loss on one host, for tests and benchmarks. It needs no netem.
//!
//! [`run`] gives a thread a network namespace without a route out, which the threads and processes that it
//! starts inherit. There, a connection to [`FAR`] reaches the local listener on that port across the network,
//! and one to 127.0.0.1 reaches it at once. So nodes listen on 0.0.0.0, and advertise `FAR` to one another.
//!
//! The kernel's own TCP runs at both ends, with Linux's defaults whatever the machine has: CUBIC, slow start
//! after idle, and the buffers' limits. There is no jitter and no limit on bandwidth, and up to 64 KiB of
//! segments cross, or are lost, as one packet.
//!
//! Invariant: packets leave in the order of their arrival.

mod device;

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, Read, Write};
use std::net::Ipv4Addr;
use std::sync::Mutex;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64};
use std::sync::mpsc::{self, Receiver, SyncSender};
use std::time::{Duration, Instant};

/// This host as seen across the network. The address is reserved for documentation (RFC 5737).
pub const FAR: Ipv4Addr = Ipv4Addr::new(198, 51, 100, 2);
const NEAR: Ipv4Addr = Ipv4Addr::new(198, 51, 100, 1);

/// Beyond this many packets in flight, the device's queue fills and then drops.
const IN_FLIGHT_COUNT_MAX: usize = 16_384;
/// How soon an idle network notices its end.
const STOP_INTERVAL_MS: i32 = 50;

/// The network's controls. It begins without delay or loss.
#[derive(Default)]
pub struct Wan {
    one_way_ns: AtomicU64,
    lost_per_million: AtomicU32,
    lost_count: AtomicU64,
    is_stopping: AtomicBool,
    /// The source ports of the connections that were opened since the others were forgotten.
    known_ports: Mutex<Option<BTreeSet<u16>>>,
}

/// A packet and the time of its delivery.
type InFlight = (Instant, Vec<u8>);

/// Runs `work` on a thread in the network's namespace. Fails without the right to create a namespace, or
/// without `/dev/net/tun`.
pub fn run<T: Send>(work: impl FnOnce(&Wan) -> T + Send) -> io::Result<T> {
    let in_namespace = || {
        let device = device::create_in_new_namespace(NEAR)?;
        let wan = Wan::default();
        device::use_tcp_defaults(FAR)?;
        let (sender, receiver) = mpsc::sync_channel(IN_FLIGHT_COUNT_MAX);
        Ok(std::thread::scope(|scope| {
            scope.spawn(|| wan.take_packets(&device, sender));
            scope.spawn(|| deliver_packets(&device, receiver));
            let _stop = StopOnDrop(&wan);
            work(&wan)
        }))
    };
    let ended = std::thread::scope(|scope| scope.spawn(in_namespace).join());
    ended.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

impl Wan {
    pub fn set_round_trip(&self, time: Duration) {
        self.one_way_ns.store(time.as_nanos() as u64 / 2, Relaxed);
    }

    /// Applies to each direction. A million cuts the network.
    pub fn set_loss(&self, per_million: u32) {
        self.lost_per_million.store(per_million, Relaxed);
    }

    /// Sets the namespace's sysctl, from one of its threads. A node reads it once.
    pub fn set_slow_start_after_idle(&self, is_on: bool) {
        let written =
            std::fs::write("/proc/sys/net/ipv4/tcp_slow_start_after_idle", if is_on { "1" } else { "0" });
        written.expect("the namespace's other sysctls were written");
    }

    /// Silently drops the packets of all open connections from now on, as a firewall that has lost its state.
    pub fn forget_connections(&self) {
        *self.known_ports.lock().expect("no holder panics") = Some(BTreeSet::new());
    }

    /// The packets that were dropped so far.
    pub fn lost_count(&self) -> u64 {
        self.lost_count.load(Relaxed)
    }

    fn is_forgotten(&self, packet: &[u8]) -> bool {
        const SYN: u8 = 2;
        let Some(known) = &mut *self.known_ports.lock().expect("no holder panics") else { return false };
        // The kernel sends no IP options.
        let Some(tcp) = packet[device::HEADER_SIZE + 20..].first_chunk::<20>() else { return false };
        let ports = [0, 2].map(|at| u16::from_be_bytes([tcp[at], tcp[at + 1]]));
        known.extend((tcp[13] == SYN).then_some(ports[0]));
        !ports.iter().any(|port| known.contains(port))
    }

    fn take_packets(&self, mut device: &File, in_flight: SyncSender<InFlight>) {
        device::raise_priority();
        let mut buffer = vec![0; device::PACKET_SIZE_MAX];
        let mut random = 0x9e37_79b9_7f4a_7c15_u64;
        while !self.is_stopping.load(Relaxed) {
            let Ok(size) = device.read(&mut buffer) else {
                device::wait_until_readable(device, STOP_INTERVAL_MS);
                continue;
            };
            let Some(packet) = turned_around(&buffer[..size]) else { continue };
            // Xorshift: every run loses the same packets, by their number.
            random ^= random << 13;
            random ^= random >> 7;
            random ^= random << 17;
            if random % 1_000_000 < u64::from(self.lost_per_million.load(Relaxed))
                || self.is_forgotten(&packet)
            {
                self.lost_count.fetch_add(1, Relaxed);
                continue;
            }
            let due = Instant::now() + Duration::from_nanos(self.one_way_ns.load(Relaxed));
            in_flight.send((due, packet)).expect("the receiver ends after the sender");
        }
    }
}

fn deliver_packets(mut device: &File, in_flight: Receiver<InFlight>) {
    device::raise_priority();
    for (due, packet) in in_flight {
        std::thread::sleep(due.saturating_duration_since(Instant::now()));
        // A packet that the kernel rejects is lost like any other.
        let _ = device.write(&packet);
    }
}

/// Makes an IPv4 packet for `FAR` one from `FAR`. The checksums still hold, since they add the two addresses.
fn turned_around(packet: &[u8]) -> Option<Vec<u8>> {
    let source = device::HEADER_SIZE + 12;
    let addresses = packet.get(source..source + 8)?;
    if packet[device::HEADER_SIZE] >> 4 != 4 || addresses[4..] != FAR.octets() {
        return None;
    }
    Some([&packet[..source], &addresses[4..], &addresses[..4], &packet[source + 8..]].concat())
}

/// Ends the network's threads, also when the work panics.
struct StopOnDrop<'a>(&'a Wan);

impl Drop for StopOnDrop<'_> {
    fn drop(&mut self) {
        self.0.is_stopping.store(true, Relaxed);
    }
}
