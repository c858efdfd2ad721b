//! Sends the log to a syslog server as RFC 5424 messages: one per UDP datagram, or one per line over TCP.
//!
//! Invariant: only this module's thread waits for the server. It has no queue but the log itself, and tells
//! the server how many lines it has missed.

use super::{DAEMON, Log, Record};
use crate::console::say;
use crate::network::{self, addresses::Addresses, settings::is_host_name};
use crate::os;
use std::io::{self, ErrorKind, Read, Write};
use std::net::{Ipv6Addr, SocketAddr, TcpStream, ToSocketAddrs, UdpSocket};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, Once, PoisonError};
use std::time::{Duration, Instant};

const IDLE: Duration = Duration::from_millis(200);
const TIMEOUT: Duration = Duration::from_secs(10);
const RETRY_BACKOFF: Duration = Duration::from_secs(5);
/// A new connection follows changes of the server's address, and ends one that is silently dead.
const CONNECTION_AGE_MAX: Duration = Duration::from_mins(5);
const BATCH_LINES_MAX: usize = 64;

static SERVER: Mutex<Option<Server>> = Mutex::new(None);
/// The sequence number of the first line that has not been sent.
static NEXT: AtomicU64 = AtomicU64::new(0);

/// The value of `appliance.syslog.server`.
#[derive(Clone, Debug, PartialEq)]
pub struct Server {
    is_tcp: bool,
    host: String,
    port: u16,
}

enum Connection {
    Udp(UdpSocket),
    Tcp(TcpStream),
}

pub fn send_to(server: Option<Server>) {
    static THREAD: Once = Once::new();
    if server.is_some() {
        THREAD.call_once(|| drop(std::thread::spawn(run)));
    }
    *SERVER.lock().unwrap_or_else(PoisonError::into_inner) = server;
}

/// Waits up to two seconds for the lines that have not been sent.
pub fn flush() {
    let end = super::lock().end();
    let deadline = Instant::now() + Duration::from_secs(2);
    while configured().is_some() && NEXT.load(Ordering::Relaxed) < end && Instant::now() < deadline {
        std::thread::sleep(IDLE);
    }
}

impl Server {
    pub fn parse(value: &str) -> Result<Server, &'static str> {
        let (scheme, rest) = value.split_once("://").unwrap_or(("udp", value));
        let (host, port) = rest.rsplit_once(':').filter(|_| !rest.ends_with(']')).unwrap_or((rest, "514"));
        let ipv6 = host.strip_prefix('[').and_then(|host| host.strip_suffix(']'));
        let is_host = ipv6.map_or(is_host_name(host), |address| address.parse::<Ipv6Addr>().is_ok());
        match (scheme, port.parse()) {
            ("udp" | "tcp", Ok(port @ 1..)) if is_host => {
                Ok(Server { is_tcp: scheme == "tcp", host: ipv6.unwrap_or(host).into(), port })
            }
            _ => Err("needs udp://HOST:PORT or tcp://HOST:PORT"),
        }
    }

    fn connect(&self) -> io::Result<Connection> {
        let open = |address: SocketAddr| {
            if self.is_tcp {
                let stream = TcpStream::connect_timeout(&address, TIMEOUT)?;
                stream.set_write_timeout(Some(TIMEOUT)).map(|()| Connection::Tcp(stream))
            } else {
                let socket = UdpSocket::bind(if address.is_ipv4() { "0.0.0.0:0" } else { "[::]:0" })?;
                socket.set_write_timeout(Some(TIMEOUT))?;
                socket.connect(address).map(|()| Connection::Udp(socket))
            }
        };
        let mut result = Err(ErrorKind::NotFound.into());
        for address in (self.host.as_str(), self.port).to_socket_addrs()? {
            result = result.or_else(|_| open(address));
        }
        result
    }
}

impl Connection {
    fn send(&mut self, messages: &[String]) -> io::Result<()> {
        match self {
            Connection::Udp(socket) => {
                messages.iter().try_for_each(|message| socket.send(message.as_bytes()).map(drop))?;
                // The pause keeps a backlog from overrunning the server, and lets an ICMP error arrive.
                std::thread::sleep(Duration::from_millis(20));
                socket.take_error()?.map_or(Ok(()), Err)
            }
            Connection::Tcp(stream) => {
                // The first write after the server has closed the connection would succeed, and be lost.
                stream.set_nonblocking(true)?;
                if matches!(stream.read(&mut [0; 64]), Ok(0)) {
                    return Err(ErrorKind::ConnectionReset.into());
                }
                stream.set_nonblocking(false)?;
                stream.write_all((messages.join("\n") + "\n").as_bytes())
            }
        }
    }
}

fn configured() -> Option<Server> {
    SERVER.lock().unwrap_or_else(PoisonError::into_inner).clone()
}

fn run() {
    let mut is_failing = false;
    loop {
        std::thread::sleep(IDLE);
        let has_address = network::current().0.values().any(Option::is_some);
        if let Some(server) = configured().filter(|_| has_address)
            && let Err(error) = forward(&server, &mut is_failing)
        {
            if !std::mem::replace(&mut is_failing, true) {
                say!("warning: sending to the syslog server {} failed: {error}; retrying", server.host);
            }
            std::thread::sleep(RETRY_BACKOFF);
        }
    }
}

/// Returns when the connection is to be replaced.
fn forward(server: &Server, is_failing: &mut bool) -> io::Result<()> {
    let addresses = network::current();
    let is_current = || configured().as_ref() == Some(server) && network::current() == addresses;
    let mut connection = server.connect()?;
    let opened = Instant::now();
    while opened.elapsed() < CONNECTION_AGE_MAX && is_current() {
        let (records, next) = batch(&super::lock(), NEXT.load(Ordering::Relaxed));
        if records.is_empty() {
            std::thread::sleep(IDLE);
            continue;
        }
        let hostname = sender(os::read("/proc/sys/kernel/hostname"), &addresses);
        connection.send(&records.iter().map(|record| message(record, &hostname)).collect::<Vec<_>>())?;
        NEXT.store(next, Ordering::Relaxed);
    }
    *is_failing = false;
    Ok(())
}

/// All nodes share the default host name, so their address stands in for it (RFC 5424, 6.2.4).
fn sender(hostname: String, addresses: &Addresses) -> String {
    let address = addresses.main().or_else(|| addresses.0.values().find_map(|address| *address));
    address.filter(|_| hostname == network::HOSTNAME).map_or(hostname, |address| address.to_string())
}

/// The next records to send, and the sequence number after them.
fn batch(log: &Log, next: u64) -> (Vec<Record>, u64) {
    let mut records: Vec<Record> = log.since(next).take(BATCH_LINES_MAX).map(|(_, it)| it.clone()).collect();
    let end = next.max(log.start) + records.len() as u64;
    if let Some(first) = records.first().filter(|_| next < log.start) {
        let text =
            format!("appliance: warning: {} lines were dropped before they were sent", log.start - next);
        records.insert(0, Record { time: first.time, priority: DAEMON | 4, text });
    }
    (records, end)
}

fn message(Record { time, priority, text }: &Record, hostname: &str) -> String {
    let time = chrono::DateTime::from_timestamp_millis(time.as_millis() as i64).unwrap_or_default();
    let (program, text) = match text.split_once(": ") {
        Some((program @ ("appliance" | "kernel"), rest)) => (program, rest),
        _ => ("corelog", text.as_str()),
    };
    format!("<{priority}>1 {time:?} {hostname} {program} - - - {text}")
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::TcpListener;

    #[test]
    fn syslog_server_defaults_to_udp_port_514() {
        let server = |is_tcp, host: &str, port| Ok(Server { is_tcp, host: host.into(), port });
        assert_eq!(Server::parse("logs"), server(false, "logs", 514));
        assert_eq!(Server::parse("[fd00::1]"), server(false, "fd00::1", 514));
        assert_eq!(Server::parse("tcp://[fd00::1]:601"), server(true, "fd00::1", 601));
        for bad in ["", "tls://logs", "logs:0", "logs:65536", "fd00::1", "a b", "[logs]"] {
            assert!(Server::parse(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn syslog_server_learns_how_many_lines_it_has_missed() {
        let record =
            Record { time: Duration::from_millis(86_400_120), priority: 3, text: "kernel: x".into() };
        let log = Log { records: [record].into(), start: 9, ..Log::default() };
        let (records, next) = batch(&log, 2);
        let expected = [
            "<28>1 1970-01-02T00:00:00.120Z n1 appliance - - - warning: 7 lines were dropped before they were sent",
            "<3>1 1970-01-02T00:00:00.120Z n1 kernel - - - x",
        ];
        assert_eq!(records.iter().map(|record| message(record, "n1")).collect::<Vec<_>>(), expected);
        assert_eq!((next, batch(&log, next).0.len()), (10, 0));
    }

    #[test]
    fn node_without_a_host_name_is_known_to_syslog_by_its_address() {
        let addresses = Addresses([("{address}".into(), Some([192, 0, 2, 7].into()))].into());
        assert_eq!(["corelog", "n1"].map(|name| sender(name.into(), &addresses)), ["192.0.2.7", "n1"]);
    }

    #[test]
    fn closed_tcp_connection_fails_before_a_line_is_lost() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let server = Server::parse(&format!("tcp://{}", listener.local_addr().unwrap())).unwrap();
        let mut connection = server.connect().unwrap();
        let mut received = [0; 4];
        connection.send(&["a".into(), "b".into()]).unwrap();
        listener.accept().unwrap().0.read_exact(&mut received).unwrap();
        assert_eq!(&received, b"a\nb\n");
        let Connection::Tcp(stream) = &connection else { panic!("not TCP") };
        assert_eq!(stream.peek(&mut received).unwrap(), 0);
        assert!(connection.send(&["c".into()]).is_err());
    }
}
