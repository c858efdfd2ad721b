//! Loopback ports for the nodes of tests.
//!
//! Invariant: no port is handed out twice, neither in this process nor in another test process that runs at
//! the same time.

use std::net::{Ipv4Addr, TcpListener};
use std::ops::Range;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixListener};
use std::sync::Mutex;

/// Below the ephemeral ports: any client could take one of those while a node is down between a kill and its
/// next start.
const PORTS: Range<u16> = 20_000..32_000;
const BLOCK_SIZE: u16 = 50;

/// The unused ports of this process's newest block.
static BLOCK: Mutex<Range<u16>> = Mutex::new(0..0);

/// Ports without a listener.
pub fn free_ports<const N: usize>() -> [u16; N] {
    let mut block = BLOCK.lock().expect("it is only held here");
    [(); N].map(|()| {
        loop {
            match block.find(|port| TcpListener::bind((Ipv4Addr::LOCALHOST, *port)).is_ok()) {
                Some(port) => break port,
                None => *block = reserve_block(),
            }
        }
    })
}

/// The reservation is an abstract socket, which the kernel removes when the process ends.
fn reserve_block() -> Range<u16> {
    let blocks = PORTS.step_by(BLOCK_SIZE.into());
    // Starting at the process id avoids the ports of the test program that has just ended.
    let skipped = std::process::id() as usize % blocks.len();
    for first in blocks.clone().skip(skipped).chain(blocks.take(skipped)) {
        let name =
            SocketAddr::from_abstract_name(format!("corelog-test-ports-{first}")).expect("a short name");
        if let Ok(reservation) = UnixListener::bind_addr(&name) {
            std::mem::forget(reservation);
            return first..first + BLOCK_SIZE;
        }
    }
    panic!("every block of ports is reserved");
}

/// The first of `N` free ports in a row.
pub fn consecutive_ports<const N: usize>() -> u16 {
    let is_row = |ports: &[u16; N]| ports.windows(2).all(|pair| pair[0] + 1 == pair[1]);
    std::iter::repeat_with(free_ports::<N>).find(is_row).expect("it is endless")[0]
}
