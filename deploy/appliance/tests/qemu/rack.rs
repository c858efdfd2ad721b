//! A switch with the servers of a rack: DHCP, DNS, NTP, and syslog behind a router. They exist only as
//! responses to the guest's frames.

use crate::switch::{self, IP, MAC};
use it::node::free_ports;
use std::net::{SocketAddr, UdpSocket};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

const GUEST: [u8; 4] = [10, 0, 2, 30];
/// Reachable only by the lease's classless route.
const SYSLOG: [u8; 4] = [198, 51, 100, 7];

pub struct Rack {
    /// Forwarded to the guest's port 9092.
    pub broker: SocketAddr,
    /// QEMU's options for the cables `cable0` and `cable1`.
    pub options: String,
    pub servers: Arc<Servers>,
}

#[derive(Default)]
pub struct Servers {
    pub has_dhcp: AtomicBool,
    pub has_time: AtomicBool,
    /// How far the time server's clock is ahead.
    pub time_lead: Mutex<Duration>,
    pub syslog: Mutex<String>,
}

impl Rack {
    /// With a `vlan`, the cables carry only frames with that tag.
    pub fn start(vlan: Option<u8>) -> Rack {
        let [port, client, uplink, first, second] = free_ports();
        let socket = UdpSocket::bind(("127.0.0.1", port)).unwrap();
        let options = format!(
            "{} {} {} -netdev user,id=user,restrict=on,hostfwd=tcp:127.0.0.1:{client}-10.0.2.30:9092 \
             -netdev hubport,id=a,hubid=0,netdev=user -netdev hubport,id=b,hubid=0,netdev=uplink",
            cable("cable0", first, port),
            cable("cable1", second, port),
            cable("uplink", uplink, port)
        );
        let rack = Rack { broker: ([127, 0, 0, 1], client).into(), options, servers: Arc::default() };
        let servers = rack.servers.clone();
        let tag = vlan.map_or(Vec::new(), |id| vec![0x81, 0, 0, id]);
        std::thread::spawn(move || {
            let send = |frame: &[u8], tag: &[u8], port: u16| {
                let _ = socket.send_to(&[&frame[..12], tag, &frame[12..]].concat(), ("127.0.0.1", port));
            };
            // As a switch does, it sends to the cable on which it last saw the guest.
            let mut buffer = [0; 2048];
            let mut learned = first;
            while let Ok((size @ 18.., from)) = socket.recv_from(&mut buffer) {
                if from.port() == uplink {
                    send(&buffer[..size], &tag, learned);
                } else if let Some(rest) = buffer[12..size].strip_prefix(&tag[..]) {
                    learned = from.port();
                    let frame = [&buffer[..12], rest].concat();
                    let is_udp = frame[12..14] == [8, 0] && frame[23] == 17;
                    match if is_udp {
                        servers.respond(&frame)
                    } else {
                        switch::respond(&frame, Duration::ZERO)
                    } {
                        Some(reply) => send(&reply, &tag, learned),
                        None if is_udp => {}
                        None => send(&frame, &[], uplink),
                    }
                }
            }
        });
        rack
    }
}

/// One end of a cable between two UDP ports on loopback.
pub fn cable(id: &str, own: u16, other: u16) -> String {
    format!("-netdev socket,id={id},udp=127.0.0.1:{other},localaddr=127.0.0.1:{own}")
}

impl Servers {
    fn respond(&self, frame: &[u8]) -> Option<Vec<u8>> {
        let request = frame.get(42..)?;
        let response = match u16::from_be_bytes([frame[36], frame[37]]) {
            53 => dns(request),
            67 if self.has_dhcp.load(Ordering::Relaxed) => dhcp(request)?,
            123 if self.has_time.load(Ordering::Relaxed) => {
                return switch::respond(frame, *self.time_lead.lock().unwrap());
            }
            514 if frame[30..34] == SYSLOG => {
                *self.syslog.lock().unwrap() += &format!("{}\n", String::from_utf8_lossy(request));
                return None;
            }
            _ => return None,
        };
        let size = |headers: usize| ((headers + response.len()) as u16).to_be_bytes();
        let mut ip = [&[0x45, 0][..], &size(28), &[0, 0, 0, 0, 64, 17, 0, 0], &IP, &GUEST].concat();
        let sum: u32 = ip.chunks(2).map(|pair| u32::from_be_bytes([0, 0, pair[0], pair[1]])).sum();
        ip[10..12].copy_from_slice(&(!(sum % 0xffff) as u16).to_be_bytes());
        let udp = [&frame[36..38], &frame[34..36], &size(8), &[0, 0]].concat();
        Some([&frame[6..12], &MAC, &[8, 0], &ip, &udp, &response].concat())
    }
}

/// Knows only the IPv4 addresses of logs.rack.test and time.rack.test.
fn dns(query: &[u8]) -> Vec<u8> {
    let mut response = [&query[..2], &[0x85, 0x80], &query[4..]].concat();
    for (host, address) in [("logs", SYSLOG), ("time", IP)] {
        if query.ends_with(format!("\x04{host}\x04rack\x04test\0\0\x01\0\x01").as_bytes()) {
            response[7] = 1;
            response.extend([0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 60, 0, 4].iter().chain(&address));
        }
    }
    response
}

/// An offer or acknowledgement, with only the options that the client has requested.
fn dhcp(request: &[u8]) -> Option<Vec<u8>> {
    let option = |wanted: u8| {
        let mut rest = &request[240..];
        while *rest.first()? != wanted {
            rest = rest.get(2 + usize::from(*rest.get(1)?)..)?;
        }
        rest.get(2..2 + usize::from(rest[1]))
    };
    let kind = if option(53)? == [1] { 2 } else { 5 };
    let mut response =
        [&[2], &request[1..16], &GUEST, &request[20..240], &[53, 1, kind, 54, 4], &IP].concat();
    let route = [&[24], &SYSLOG[..3], &IP].concat();
    for (code, value) in [
        (1, &[255, 255, 255, 0][..]),
        (6, &IP),
        (12, b"node7"),
        (26, &1496u16.to_be_bytes()),
        (42, &IP),
        (119, b"\x04rack\x04test\0"),
        (121, &route),
    ] {
        if option(55)?.contains(&code) {
            response.extend([code, value.len() as u8].iter().chain(value));
        }
    }
    response.push(255);
    Some(response)
}
