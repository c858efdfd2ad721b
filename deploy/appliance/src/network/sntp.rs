//! Reads the time of each server (RFC 4330). It sets no clock.
//!
//! Invariants:
//! - an address counts once, under however many names it is configured;
//! - a kiss-o'-death is obeyed for all callers (RFC 5905, 7.4): after DENY or RSTR the address gets no
//!   further query, and each RATE doubles the interval between its queries.

use crate::os;
use crate::trusted_time::Reading;
use fleet::server::lock;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{SocketAddr, ToSocketAddrs, UdpSocket};
use std::sync::Mutex;
use std::time::{Duration, Instant, UNIX_EPOCH};

pub const PORT: u16 = 123;
const TIMEOUT: Duration = Duration::from_secs(2);
const SECONDS_FROM_1900_TO_1970: u32 = 2_208_988_800;
/// Version 4, client mode.
const REQUEST: u8 = 0x23;
const SERVER_MODE: u8 = 4;
const UNSYNCHRONIZED: u8 = 3;
/// Twice the interval at which the status queries a server.
const LIMITED_INTERVAL_MIN: Duration = Duration::from_secs(128);
/// The longest poll interval of NTP.
const LIMITED_INTERVAL_MAX: Duration = Duration::from_secs(1 << 17);
/// The name of a pool resolves to ever new addresses.
const LIMITS_MAX: usize = 1_024;

static LIMITS: Mutex<BTreeMap<SocketAddr, Limit>> = Mutex::new(BTreeMap::new());

/// Why a server has given no time.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Failure {
    /// Or its response was invalid, or its own clock is not synchronized.
    Silent,
    RateLimited,
    Denied,
}

/// What a server has demanded by a kiss-o'-death.
struct Limit {
    interval: Duration,
    queried_at: Instant,
    /// Stands in for a query that is not yet due.
    last: Result<Sample, Failure>,
}

/// A server's time since 1970, at an instant.
#[derive(Clone, Copy)]
pub struct Sample {
    time: Duration,
    at: Instant,
}

/// One reading for each server that responds. It blocks.
pub fn query_all(servers: &[String], port: u16) -> Vec<Reading> {
    let mut seen = BTreeSet::new();
    let reading = |sample: Sample| Reading { time: sample.now().as_secs() as i64, uptime: os::raw_uptime() };
    let query_new = |server: &String| {
        let addresses: Vec<SocketAddr> = (server.as_str(), port).to_socket_addrs().ok()?.collect();
        let is_new = addresses.iter().all(|address| !seen.contains(address));
        seen.extend(addresses.iter().copied());
        addresses.into_iter().filter(|_| is_new).find_map(|it| query(it, Instant::now()).ok()).map(reading)
    };
    servers.iter().filter_map(query_new).collect()
}

/// It blocks.
pub fn sample(server: &str, port: u16) -> Result<Sample, Failure> {
    let mut failure = Failure::Silent;
    for address in (server, port).to_socket_addrs().into_iter().flatten() {
        match query(address, Instant::now()) {
            Ok(sample) => return Ok(sample),
            Err(Failure::Silent) => {}
            Err(kiss) => failure = kiss,
        }
    }
    Err(failure)
}

impl Sample {
    /// How far the server is ahead of the system clock now, also if that has been stepped since.
    pub fn offset_seconds(&self) -> f64 {
        self.now().as_secs_f64() - UNIX_EPOCH.elapsed().unwrap_or_default().as_secs_f64()
    }

    fn now(&self) -> Duration {
        self.time + self.at.elapsed()
    }
}

fn query(server: SocketAddr, now: Instant) -> Result<Sample, Failure> {
    if let Some(limit) = lock(&LIMITS).get(&server)
        && now - limit.queried_at < limit.interval
    {
        return limit.last;
    }
    let last = exchange(server).unwrap_or(Err(Failure::Silent));
    let mut limits = lock(&LIMITS);
    let previous = limits.remove(&server).map(|limit| limit.interval);
    let interval = match last {
        Err(Failure::Denied) => Some(Duration::MAX),
        Err(Failure::RateLimited) => {
            Some(previous.map_or(LIMITED_INTERVAL_MIN, |it| it.saturating_mul(2).min(LIMITED_INTERVAL_MAX)))
        }
        Ok(_) => previous.map(|it| it / 2).filter(|it| *it >= LIMITED_INTERVAL_MIN),
        Err(_) => previous,
    };
    if let Some(interval) = interval {
        if limits.len() >= LIMITS_MAX {
            limits.pop_first();
        }
        limits.insert(server, Limit { interval, queried_at: now, last });
    }
    last
}

/// `None` without a usable response.
fn exchange(server: SocketAddr) -> Option<Result<Sample, Failure>> {
    let socket = UdpSocket::bind(if server.is_ipv4() { "0.0.0.0:0" } else { "[::]:0" }).ok()?;
    socket.connect(server).and_then(|()| socket.set_read_timeout(Some(TIMEOUT))).ok()?;
    // The server echoes the transmit timestamp, whatever its value.
    let nonce = (UNIX_EPOCH.elapsed().unwrap_or_default().as_nanos() as u64).to_be_bytes();
    let mut packet = [0; 48];
    packet[0] = REQUEST;
    packet[40..].copy_from_slice(&nonce);
    let sent = Instant::now();
    socket.send(&packet).ok()?;
    let size = socket.recv(&mut packet).ok()?;
    let at = Instant::now();
    let leap = packet[0] >> 6;
    let mode = packet[0] & 7;
    let stratum = packet[1];
    let is_response = size == packet.len() && mode == SERVER_MODE && packet[24..32] == nonce;
    match (stratum, &packet[12..16]) {
        (0, b"DENY" | b"RSTR") if is_response => return Some(Err(Failure::Denied)),
        (0, b"RATE") if is_response => return Some(Err(Failure::RateLimited)),
        _ => {}
    }
    let is_synchronized = leap != UNSYNCHRONIZED && (1..16).contains(&stratum);
    // NTP's seconds wrap in 2036. This reads them as a time from 1970 to 2106.
    let time = u32::from_be_bytes(*packet[40..].first_chunk()?).wrapping_sub(SECONDS_FROM_1900_TO_1970);
    let nanos = (u64::from(u32::from_be_bytes(*packet[44..].first_chunk()?)) * 1_000_000_000) >> 32;
    let time = Duration::new(time.into(), nanos as u32) + (at - sent) / 2;
    (is_response && is_synchronized).then_some(Ok(Sample { time, at }))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// After the wrap of NTP's seconds.
    const TIME: u32 = 2_200_000_000;

    /// Returns the port.
    fn serve(mut edit: impl FnMut(&mut [u8; 48]) + Send + 'static) -> u16 {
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

    /// A server that responds with one of `codes` after the other, and with the time for an empty one.
    fn serve_kisses(codes: &'static [&'static str]) -> SocketAddr {
        let mut codes = codes.iter();
        let port = serve(move |packet| {
            if let Some(code) = codes.next().filter(|code| !code.is_empty()) {
                packet[..2].copy_from_slice(&[0xe4, 0]);
                packet[12..16].copy_from_slice(code.as_bytes());
            }
        });
        ([127, 0, 0, 1], port).into()
    }

    #[test]
    fn server_that_denies_access_gets_no_further_query() {
        for codes in [&["DENY"], &["RSTR"]] {
            let server = serve_kisses(codes);
            assert_eq!(sample("127.0.0.1", server.port()).err(), Some(Failure::Denied));
            assert!(query_all(&["127.0.0.1".into()], server.port()).is_empty());
            assert_eq!(query(server, Instant::now() + 9 * LIMITED_INTERVAL_MAX).err(), Some(Failure::Denied));
        }
    }

    #[test]
    fn each_rate_kiss_doubles_the_interval_and_each_sample_halves_it() {
        let server = serve_kisses(&["RATE", "RATE", "", "DENY"]);
        let start = Instant::now();
        let limited = Some(Failure::RateLimited);
        for (seconds, expected) in [
            (0, limited),
            (127, limited),
            (128, limited),
            (383, limited),
            (384, None),
            (511, None),
            (512, Some(Failure::Denied)),
        ] {
            assert_eq!(query(server, start + Duration::from_secs(seconds)).err(), expected, "{seconds}");
        }
    }

    #[test]
    fn kiss_that_answers_no_query_is_ignored() {
        let forged = |packet: &mut [u8; 48]| {
            packet[1] = 0;
            packet[12..16].copy_from_slice(b"DENY");
            packet[24] ^= 1;
        };
        assert_eq!(sample("127.0.0.1", serve(forged)).err(), Some(Failure::Silent));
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
