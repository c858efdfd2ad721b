//! A minimal HTTP client that opens one connection per request.

use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use crate::cluster::eventually;

#[derive(Debug)]
pub struct Response {
    pub status: u16,
    pub head: String,
    pub body: String,
}

/// Encodes a request with only these headers and `content-length`.
pub fn encode(method: &str, path: &str, headers: &[(&str, impl AsRef<str>)], body: &str) -> String {
    let headers: String =
        headers.iter().map(|(name, value)| [name, ": ", value.as_ref(), "\r\n"].concat()).collect();
    format!("{method} {path} HTTP/1.1\r\n{headers}content-length: {}\r\n\r\n{body}", body.len())
}

pub fn decode(text: &str) -> io::Result<Response> {
    let invalid = || io::Error::other(format!("not an HTTP response: {text:.200}"));
    let (head, body) = text.split_once("\r\n\r\n").ok_or_else(invalid)?;
    let status = head.split(' ').nth(1).and_then(|status| status.parse().ok()).ok_or_else(invalid)?;
    Ok(Response { status, head: head.to_owned(), body: body.to_owned() })
}

/// Sends an encoded request and reads until the server closes the connection.
pub fn send(address: SocketAddr, request: &str, timeout: Duration) -> io::Result<Response> {
    let mut stream = TcpStream::connect(address)?;
    let mut text = String::new();
    stream.set_read_timeout(Some(timeout))?;
    stream.write_all(request.as_bytes())?;
    stream.read_to_string(&mut text)?;
    decode(&text)
}

/// Returns the status and body of the response.
pub fn call(address: SocketAddr, method: &str, path: &str, body: &str) -> io::Result<(u16, String)> {
    let request = encode(method, path, &[("host", &*address.to_string()), ("connection", "close")], body);
    send(address, &request, Duration::from_secs(20)).map(|response| (response.status, response.body))
}

/// Returns the body. Panics unless the status is 200. Waits for the listener, which a node may open after its
/// client listeners.
pub fn get(address: SocketAddr, path: &str) -> String {
    let response = eventually(&format!("{address} listens"), || match call(address, "GET", path, "") {
        Err(error) if error.kind() == io::ErrorKind::ConnectionRefused => None,
        response => Some(response),
    });
    let (status, body) = response.expect("a response");
    assert_eq!(status, 200, "{path}: {body}");
    body
}
