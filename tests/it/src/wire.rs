//! Sends raw bytes and reports the outcome: a response, a disconnect or silence. Only length prefixes are
//! parsed, since tests may send invalid requests.

use std::io::{ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::{Duration, Instant};

/// The timeout for a response or a disconnect.
pub const WAIT_MAX: Duration = Duration::from_secs(20);

/// The peer's reaction to the bytes sent.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Outcome {
    /// A frame without its length prefix.
    Response(Vec<u8>),
    /// The peer closed without a response.
    Closed,
    /// The wait timed out.
    Silent,
}

impl Outcome {
    /// One letter: `a` answered, `c` closed, `s` silent.
    pub fn letter(&self) -> char {
        match self {
            Outcome::Response(_) => 'a',
            Outcome::Closed => 'c',
            Outcome::Silent => 's',
        }
    }
}

/// Connects and sets read and write timeouts.
pub fn connect(address: SocketAddr) -> TcpStream {
    let stream = TcpStream::connect_timeout(&address, WAIT_MAX).expect("the node listens");
    stream.set_nodelay(true).expect("a socket option");
    stream.set_read_timeout(Some(WAIT_MAX)).expect("a socket option");
    stream.set_write_timeout(Some(WAIT_MAX)).expect("a socket option");
    stream
}

/// Connects and sends, ignoring a disconnect by the peer.
pub fn send(address: SocketAddr, bytes: &[u8]) -> TcpStream {
    let mut stream = connect(address);
    let _ = stream.write_all(bytes);
    stream
}

/// Waits for a frame or a disconnect until `deadline`.
pub fn outcome(stream: &mut TcpStream, deadline: Instant) -> Outcome {
    let mut size = [0; 4];
    match fill(stream, &mut size, deadline) {
        Ok(()) => {}
        Err(End::Closed | End::Reset) => return Outcome::Closed,
        Err(End::Silent) => return Outcome::Silent,
    }
    let size = u32::from_be_bytes(size) as usize;
    assert!((4..64 << 20).contains(&size), "an answer of {size} bytes");
    let mut body = Vec::new();
    while body.len() < size {
        let have = body.len();
        body.resize(size.min(have + (1 << 20)), 0);
        match fill(stream, &mut body[have..], deadline.max(Instant::now() + WAIT_MAX)) {
            Ok(()) => {}
            // A reset discards unread data.
            Err(End::Reset) => return Outcome::Closed,
            Err(end) => panic!("{end:?} in the middle of an answer of {size} bytes"),
        }
    }
    Outcome::Response(body)
}

/// The reason why a read returned no more bytes.
#[derive(Debug)]
enum End {
    Closed,
    /// The peer closed with unread input.
    Reset,
    Silent,
}

fn fill(stream: &mut TcpStream, mut into: &mut [u8], deadline: Instant) -> Result<(), End> {
    while !into.is_empty() {
        let left = deadline.saturating_duration_since(Instant::now()).max(Duration::from_millis(1));
        stream.set_read_timeout(Some(left)).expect("a socket option");
        match stream.read(into) {
            // A concurrent writer may have consumed the reset error.
            Ok(0) => return Err(if stream.peer_addr().is_ok() { End::Closed } else { End::Reset }),
            Ok(got) => into = &mut into[got..],
            Err(e) if matches!(e.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut) => {
                return Err(End::Silent);
            }
            Err(e) if e.kind() == ErrorKind::Interrupted => {}
            Err(_) => return Err(End::Reset),
        }
    }
    Ok(())
}

/// Sends the bytes on a new connection and returns the outcome.
pub fn call(address: SocketAddr, bytes: &[u8]) -> Outcome {
    outcome(&mut send(address, bytes), Instant::now() + WAIT_MAX)
}

/// A frame: its length, then the body.
pub fn frame(body: &[u8]) -> Vec<u8> {
    let size = u32::try_from(body.len()).expect("a frame is small");
    [&size.to_be_bytes()[..], body].concat()
}

/// Bytes from hexadecimal digits.
pub fn from_hex(text: &str) -> Vec<u8> {
    let digit = |c: u8| char::from(c).to_digit(16).expect("a hexadecimal digit") as u8;
    text.as_bytes().chunks(2).map(|pair| digit(pair[0]) << 4 | digit(pair[1])).collect()
}
