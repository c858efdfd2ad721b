//! A proxy that injects faults into EndTxn: it delays requests, drops responses, and delivers requests or
//! duplicates after the client has moved on.
//!
//! The node must advertise the proxy's address, so that clients keep using it.

use protocol::Rng;
use std::io::{Error, ErrorKind, Read, Result, Write};
use std::net::{Ipv4Addr, Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU32, Ordering};
use std::thread;
use std::time::Duration;

const END_TXN: i16 = 26;
const FRAME_BYTES_MAX: usize = 128 << 20;
/// The last two kinds deliver a request late. A third of the EndTxn requests get a fault.
const FAULT_KINDS: u64 = 4;
const HELD_BACK: Duration = Duration::from_millis(20);
/// No request has this correlation id.
const NONE: i64 = i64::MIN;

pub struct Proxy {
    address: SocketAddr,
    relay: Arc<Relay>,
}

struct Relay {
    node: SocketAddr,
    /// Whether the proxy may deliver requests late. Before KIP-890 a transaction has no epoch of its own, and
    /// a late request ends the next one.
    may_be_late: bool,
    faults: AtomicU32,
    is_over: AtomicBool,
}

impl Proxy {
    pub fn start(port: u16, node: SocketAddr, may_be_late: bool) -> Result<Proxy> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port))?;
        let address = listener.local_addr()?;
        let faults = AtomicU32::new(0);
        let is_over = AtomicBool::new(false);
        let relay = Arc::new(Relay { node, may_be_late, faults, is_over });
        let theirs = Arc::clone(&relay);
        thread::spawn(move || {
            for (nth, client) in listener.incoming().enumerate() {
                if theirs.is_over.load(Ordering::Relaxed) {
                    return;
                }
                let relay = Arc::clone(&theirs);
                // Any error reaches the client as a disconnect.
                thread::spawn(move || client.and_then(|client| relay.carry(client, Rng::new(nth as u64))));
            }
        });
        Ok(Proxy { address, relay })
    }

    /// The number of injected faults.
    pub fn faults(&self) -> u32 {
        self.relay.faults.load(Ordering::Relaxed)
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        self.relay.is_over.store(true, Ordering::Relaxed);
        // Wakes the accept loop.
        let _ = TcpStream::connect(self.address);
    }
}

impl Relay {
    /// Relays requests and responses until one side disconnects.
    fn carry(&self, mut client: TcpStream, mut rng: Rng) -> Result<()> {
        let mut node = TcpStream::connect(self.node)?;
        client.set_nodelay(true)?;
        node.set_nodelay(true)?;
        let mut responses = node.try_clone()?;
        let mut back = client.try_clone()?;
        let lost = Arc::new(AtomicI64::new(NONE));
        let is_lost = Arc::clone(&lost);
        let responder = thread::spawn(move || {
            let _ = relay_responses(&mut responses, &mut back, &is_lost);
            end(&responses, &back);
        });
        let _ = self.relay_requests(&mut client, &mut node, &lost, &mut rng);
        end(&client, &node);
        // The thread has no result and does not panic.
        let _ = responder.join();
        Ok(())
    }

    fn relay_requests(
        &self,
        client: &mut TcpStream,
        node: &mut TcpStream,
        lost: &AtomicI64,
        rng: &mut Rng,
    ) -> Result<()> {
        loop {
            let request = frame(client)?;
            if request.get(4..6) == Some(&END_TXN.to_be_bytes()) {
                let fault = rng.below(FAULT_KINDS * 3);
                let is_fault = fault < if self.may_be_late { FAULT_KINDS } else { 2 };
                self.faults.fetch_add(u32::from(is_fault), Ordering::Relaxed);
                match fault {
                    0 => thread::sleep(HELD_BACK),
                    1 => lost.store(correlation(request.get(8..12)), Ordering::Relaxed),
                    2 if is_fault => arrive_late(self.node, request.clone()),
                    3 if is_fault => {
                        arrive_late(self.node, request);
                        return Ok(());
                    }
                    _ => {}
                }
            }
            node.write_all(&request)?;
        }
    }
}

/// Relays responses until it reaches the response to drop.
fn relay_responses(node: &mut TcpStream, client: &mut TcpStream, lost: &AtomicI64) -> Result<()> {
    loop {
        let response = frame(node)?;
        if correlation(response.get(4..8)) == lost.load(Ordering::Relaxed) {
            return Ok(());
        }
        client.write_all(&response)?;
    }
}

/// Sends a request on a new connection after a delay.
fn arrive_late(node: SocketAddr, request: Vec<u8>) {
    thread::spawn(move || {
        thread::sleep(HELD_BACK);
        let mut node = TcpStream::connect(node)?;
        node.write_all(&request)?;
        frame(&mut node)
    });
}

/// Reads the next frame, including its size prefix.
fn frame(from: &mut TcpStream) -> Result<Vec<u8>> {
    let mut length = [0; 4];
    from.read_exact(&mut length)?;
    let size = u32::from_be_bytes(length) as usize;
    if size > FRAME_BYTES_MAX {
        return Err(Error::new(ErrorKind::InvalidData, "no frame is that large"));
    }
    let mut frame = length.to_vec();
    if from.take(size as u64).read_to_end(&mut frame)? < size {
        return Err(ErrorKind::UnexpectedEof.into());
    }
    Ok(frame)
}

fn correlation(bytes: Option<&[u8]>) -> i64 {
    let bytes = bytes.and_then(|bytes| bytes.try_into().ok());
    bytes.map_or(NONE + 1, |bytes| i64::from(i32::from_be_bytes(bytes)))
}

fn end(one: &TcpStream, other: &TcpStream) {
    for side in [one, other] {
        // The socket may already be closed.
        let _ = side.shutdown(Shutdown::Both);
    }
}
