//! An Ethernet switch for the guests, with a time server. QEMU delivers each frame as one datagram on
//! loopback.

use std::collections::HashMap;
use std::net::UdpSocket;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

pub const TIME_SERVER: &str = "10.0.2.123";
pub const IP: [u8; 4] = [10, 0, 2, 123];
pub const MAC: [u8; 6] = [0x52, 0x54, 0, 0, 0, 0x7b];
const SECONDS_FROM_1900_TO_1970: u64 = 2_208_988_800;

/// Switches frames between the `members`, which are UDP ports. A hub would not do: QEMU's restricted user
/// network resets every connection that it sees.
pub fn start(port: u16, members: [u16; 4]) {
    let socket = UdpSocket::bind(("127.0.0.1", port)).unwrap();
    std::thread::spawn(move || {
        let mut buffer = [0; 2048];
        let mut learned = HashMap::new();
        while let Ok((size @ 14.., from)) = socket.recv_from(&mut buffer) {
            let frame = &buffer[..size];
            learned.insert(frame[6..12].to_vec(), from.port());
            if let Some(reply) = respond(frame, Duration::ZERO) {
                let _ = socket.send_to(&reply, from);
                continue;
            }
            let is_target =
                |port: &u16| learned.get(&frame[..6]).map_or(*port != from.port(), |it| it == port);
            for port in members.into_iter().filter(is_target) {
                let _ = socket.send_to(frame, ("127.0.0.1", port));
            }
        }
    });
}

/// The time server's response to an ARP or NTP request. Its clock is `lead` ahead.
pub fn respond(frame: &[u8], lead: Duration) -> Option<Vec<u8>> {
    let mut reply = [frame.get(6..12)?, &MAC, frame.get(12..)?].concat();
    match frame.get(12..14)? {
        [8, 6] if frame.get(38..42)? == IP => {
            reply[21] = 2;
            reply[22..42].copy_from_slice(&[&MAC[..], &IP, &frame[22..32]].concat());
        }
        [8, 0] if frame.len() == 90 && frame[30..34] == IP => {
            // Swapping addresses leaves the IP checksum valid, and a UDP checksum of zero is not checked.
            reply[26..38]
                .copy_from_slice(&[&IP[..], &frame[26..30], &frame[36..38], &frame[34..36]].concat());
            reply[40..58].fill(0);
            reply[42..46].copy_from_slice(&[0x24, 1, 6, 0xec]);
            let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap() + lead;
            let fraction = (u64::from(now.subsec_nanos()) << 32) / 1_000_000_000;
            let now = (((now.as_secs() + SECONDS_FROM_1900_TO_1970) << 32) | fraction).to_be_bytes();
            reply[58..90].copy_from_slice(&[&now[..], &frame[82..90], &now, &now].concat());
        }
        _ => return None,
    }
    Some(reply)
}
