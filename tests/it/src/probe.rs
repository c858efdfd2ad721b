//! Readiness probes with hand-encoded requests and minimal response parsing.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

/// ApiVersions version 0, correlation 1, client id "p".
const API_VERSIONS: &[u8] = b"\0\x12\0\0\0\0\0\x01\0\x01p";
/// Metadata version 1, correlation 1, client id "p", no topics.
const METADATA: &[u8] = b"\0\x03\0\x01\0\0\0\x01\0\x01p\0\0\0\0";
/// Tests also assert on a single probe, so it must outlast a pause of the machine.
const TIME_LIMIT: Duration = Duration::from_secs(10);

/// Sends one frame and returns the response's body, without its correlation id.
pub fn call(address: SocketAddr, request: &[u8], time_limit: Duration) -> std::io::Result<Vec<u8>> {
    let mut stream = TcpStream::connect_timeout(&address, time_limit)?;
    stream.set_read_timeout(Some(time_limit))?;
    stream.set_write_timeout(Some(time_limit))?;
    stream.write_all(&(request.len() as u32).to_be_bytes())?;
    stream.write_all(request)?;
    let mut size = [0; 4];
    stream.read_exact(&mut size)?;
    let size = u32::from_be_bytes(size) as usize;
    if !(4..1 << 20).contains(&size) {
        return Err(std::io::Error::other(format!("an answer of {size} bytes")));
    }
    let mut response = vec![0; size];
    stream.read_exact(&mut response)?;
    Ok(response.split_off(4))
}

/// Whether the endpoint responds to ApiVersions without an error.
pub fn responds(address: SocketAddr) -> bool {
    call(address, API_VERSIONS, TIME_LIMIT).is_ok_and(|body| body.starts_with(&[0, 0]))
}

/// Whether the node has closed an idle connection.
pub fn is_closed(stream: &TcpStream) -> bool {
    stream.set_nonblocking(true).expect("a socket option");
    let is_open = stream.peek(&mut [0]).is_err_and(|error| error.kind() == std::io::ErrorKind::WouldBlock);
    stream.set_nonblocking(false).expect("a socket option");
    !is_open
}

/// Whether the endpoint responds and its Metadata lists a broker.
pub fn serves(address: SocketAddr) -> bool {
    responds(address)
        && call(address, METADATA, TIME_LIMIT).is_ok_and(|body| body.len() > 4 && body[..4] != [0; 4])
}

/// The log end offset of partition 0 of a topic, by ListOffsets version 1; `None` on any error.
pub fn end_offset(address: SocketAddr, topic: &str) -> Option<i64> {
    end_offset_of(address, topic, 0)
}

/// Whether the broker leads the first `count` partitions of the topic.
pub fn has_leaders(address: SocketAddr, topic: &str, count: i32) -> bool {
    (0..count).all(|partition| end_offset_of(address, topic, partition).is_some())
}

/// Like `end_offset`, for any partition.
pub fn end_offset_of(address: SocketAddr, topic: &str, partition: i32) -> Option<i64> {
    let mut request = b"\0\x02\0\x01\0\0\0\x01\0\x01p\xff\xff\xff\xff\0\0\0\x01".to_vec();
    request.extend(u16::try_from(topic.len()).ok()?.to_be_bytes());
    request.extend(topic.as_bytes());
    request.extend(b"\0\0\0\x01");
    request.extend(partition.to_be_bytes());
    request.extend(b"\xff\xff\xff\xff\xff\xff\xff\xff");
    let body = call(address, &request, TIME_LIMIT).ok()?;
    // The response ends with the partition's error code, timestamp and offset.
    let row = body.len().checked_sub(18).map(|at| &body[at..])?;
    let error = &row[..2];
    let offset = row[10..].try_into().ok()?;
    (error == [0, 0]).then_some(i64::from_be_bytes(offset))
}
