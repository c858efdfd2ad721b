//! A proxy that delays, stalls or breaks the traffic from any node to another.
//!
//! Nodes advertise the proxy's ports. The client id of the first request identifies the connecting node.

use std::collections::BTreeMap;
use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, Shutdown, TcpListener, TcpStream};
use std::sync::{Arc, Mutex, Weak};
use std::thread::{sleep, spawn};
use std::time::Duration;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Fault {
    Delay(Duration),
    /// Bytes are held until the fault is removed.
    Stall,
    /// The connection is closed.
    Break,
}

/// By sender and receiver.
type Faults = Mutex<BTreeMap<(i32, i32), Fault>>;

/// Dropping the proxy ends its threads.
#[derive(Default, Debug)]
pub struct Proxy(Arc<Faults>);

const POLL: Duration = Duration::from_millis(10);

impl Proxy {
    /// Returns a proxy port that forwards to the node's port.
    pub fn front(&self, node: i32, port: u16) -> u16 {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("a free port");
        listener.set_nonblocking(true).expect("a socket option");
        let front = listener.local_addr().expect("it is bound").port();
        let faults = Arc::downgrade(&self.0);
        spawn(move || {
            while faults.strong_count() > 0 {
                let faults = faults.clone();
                match listener.accept() {
                    Ok((near, _)) => drop(spawn(move || serve(&near, node, port, &faults))),
                    Err(_) => sleep(POLL),
                }
            }
        });
        front
    }

    /// Applies to both requests and responses in this direction.
    pub fn set(&self, from: i32, to: i32, fault: Fault) {
        self.0.lock().expect("the lock is not poisoned").insert((from, to), fault);
    }

    pub fn heal(&self) {
        self.0.lock().expect("the lock is not poisoned").clear();
    }
}

fn serve(near: &TcpStream, node: i32, port: u16, faults: &Weak<Faults>) -> io::Result<()> {
    let mut head = [0; 64];
    near.peek(&mut head)?;
    let client_id = head.get(14..14 + usize::from(head[13])).map_or_default(String::from_utf8_lossy);
    let caller = client_id.strip_prefix("node-").and_then(|id| id.parse().ok()).unwrap_or(-1);
    let far = &TcpStream::connect((Ipv4Addr::LOCALHOST, port))?;
    std::thread::scope(|scope| {
        for (from, to, way) in [(near, far, (caller, node)), (far, near, (node, caller))] {
            scope.spawn(move || {
                let _ = carry(from, to, || faults.upgrade()?.lock().ok()?.get(&way).copied());
                let _ = to.shutdown(Shutdown::Both);
            });
        }
    });
    Ok(())
}

fn carry(mut from: &TcpStream, mut to: &TcpStream, fault: impl Fn() -> Option<Fault>) -> io::Result<()> {
    to.set_nodelay(true)?;
    let mut bytes = vec![0; 1 << 20];
    loop {
        let read = from.read(&mut bytes);
        while fault() == Some(Fault::Stall) {
            sleep(POLL);
        }
        if let Some(Fault::Delay(time)) = fault() {
            sleep(time);
        }
        match read? {
            len if len > 0 && fault() != Some(Fault::Break) => to.write_all(&bytes[..len])?,
            _ => return Ok(()),
        }
    }
}
