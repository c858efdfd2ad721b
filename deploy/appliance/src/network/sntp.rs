//! Reads the time of each server (RFC 4330). It sets no clock.
//!
//! Invariant: an address counts once, under however many names it is configured.

use crate::os;
use crate::trusted_time::Reading;
use std::collections::BTreeSet;
use std::net::{SocketAddr, ToSocketAddrs, UdpSocket};
use std::time::{Duration, Instant, UNIX_EPOCH};

pub const PORT: u16 = 123;
const TIMEOUT: Duration = Duration::from_secs(2);
const SECONDS_FROM_1900_TO_1970: u32 = 2_208_988_800;
/// Version 4, client mode.
const REQUEST: u8 = 0x23;
const SERVER_MODE: u8 = 4;
const UNSYNCHRONIZED: u8 = 3;

/// A server's time since 1970, at an instant.
#[derive(Clone, Copy)]
pub struct Sample {
    time: Duration,
    at: Instant,
}

/// One reading for each server that responds. It blocks.
pub fn query_all(servers: &[String], port: u16) -> Vec<Reading> {
    let mut seen = BTreeSet::new();
    let reading = |sample: Sample| Reading { time: sample.time.as_secs() as i64, uptime: os::raw_uptime() };
    let query_new = |server: &String| {
        let addresses: Vec<SocketAddr> = (server.as_str(), port).to_socket_addrs().ok()?.collect();
        let is_new = addresses.iter().all(|address| !seen.contains(address));
        seen.extend(addresses.iter().copied());
        addresses.into_iter().filter(|_| is_new).find_map(query).map(reading)
    };
    servers.iter().filter_map(query_new).collect()
}

/// It blocks.
pub fn sample(server: &str, port: u16) -> Option<Sample> {
    (server, port).to_socket_addrs().ok()?.find_map(query)
}

impl Sample {
    /// How far the server is ahead of the system clock now, also if that has been stepped since.
    pub fn offset_seconds(&self) -> f64 {
        (self.time + self.at.elapsed()).as_secs_f64() - UNIX_EPOCH.elapsed().unwrap_or_default().as_secs_f64()
    }
}

fn query(server: SocketAddr) -> Option<Sample> {
    let socket = UdpSocket::bind(if server.is_ipv4() { "0.0.0.0:0" } else { "[::]:0" }).ok()?;
    socket.connect(server).and_then(|()| socket.set_read_timeout(Some(TIMEOUT))).ok()?;
    // The server echoes the transmit timestamp, whatever its value.
    let nonce = (UNIX_EPOCH.elapsed().unwrap_or_default().as_nanos() as u64).to_be_bytes();
    let mut packet = [0; 48];
    packet[0] = REQUEST;
    packet[40..].copy_from_slice(&nonce);
    let sent = Instant::now();
    socket.send(&packet).ok()?;
    let (size, at) = (socket.recv(&mut packet).ok()?, Instant::now());
    let (leap, mode, stratum) = (packet[0] >> 6, packet[0] & 7, packet[1]);
    let is_response = size == packet.len() && mode == SERVER_MODE && packet[24..32] == nonce;
    let is_synchronized = leap != UNSYNCHRONIZED && (1..16).contains(&stratum);
    // NTP's seconds wrap in 2036. This reads them as a time from 1970 to 2106.
    let time = u32::from_be_bytes(*packet[40..].first_chunk()?).wrapping_sub(SECONDS_FROM_1900_TO_1970);
    let nanos = (u64::from(u32::from_be_bytes(*packet[44..].first_chunk()?)) * 1_000_000_000) >> 32;
    let time = Duration::new(time.into(), nanos as u32) + (at - sent) / 2;
    (is_response && is_synchronized).then_some(Sample { time, at })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// After the wrap of NTP's seconds.
    const TIME: u32 = 2_200_000_000;

    /// Returns the port.
    fn serve(edit: fn(&mut [u8; 48])) -> u16 {
        let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
        let port = socket.local_addr().unwrap().port();
        std::thread::spawn(move || {
            let mut packet = [0; 48];
            while let Ok((48, client)) = socket.recv_from(&mut packet) {
                packet.copy_within(40.., 24);
                packet[..2].copy_from_slice(&[0x24, 2]);
                packet[40..44].copy_from_slice(&TIME.wrapping_add(SECONDS_FROM_1900_TO_1970).to_be_bytes());
                packet[44..].fill(0);
                edit(&mut packet);
                socket.send_to(&packet, client).unwrap();
            }
        });
        port
    }

    fn times(servers: &[&str], edit: fn(&mut [u8; 48])) -> Vec<i64> {
        let servers: Vec<String> = servers.iter().map(ToString::to_string).collect();
        query_all(&servers, serve(edit)).iter().map(|reading| reading.time).collect()
    }

    #[test]
    fn a_server_counts_once_under_all_its_names() {
        assert_eq!(times(&["127.0.0.1", "localhost", "127.0.0.1"], |_| {}), [i64::from(TIME)]);
    }

    #[test]
    fn sample_has_the_fraction_of_a_second_and_its_offset_is_the_servers_lead() {
        let start = Instant::now();
        let sample = sample("127.0.0.1", serve(|it| it[44] = 0xc0)).unwrap();
        let time = sample.offset_seconds() + UNIX_EPOCH.elapsed().unwrap().as_secs_f64();
        let error = time - (f64::from(TIME) + 0.75);
        assert!((-0.001..0.001 + 2.0 * start.elapsed().as_secs_f64()).contains(&error), "{error}");
    }

    #[test]
    fn only_the_response_of_a_synchronized_server_counts() {
        let edits: [fn(&mut [u8; 48]); 5] =
            [|it| it[0] |= 0xc0, |it| it[0] = REQUEST, |it| it[1] = 0, |it| it[1] = 16, |it| it[24] ^= 1];
        for edit in edits {
            assert_eq!(times(&["127.0.0.1"], edit), [0; 0]);
        }
    }
}
