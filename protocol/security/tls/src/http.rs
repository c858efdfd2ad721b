//! A blocking HTTP/1.1 client, with or without TLS, for identity providers, the Kubernetes API and the
//! web console. It must not run on a shard.
//!
//! Each request has a connection of its own. Redirects are not followed, and no proxy is used.
//!
//! Invariants:
//! - after the host name is resolved, a request takes at most `connect_timeout` for each address plus
//!   `timeout`;
//! - an error names the host and the cause, and never the path, a header or a body.

use std::error::Error;
use std::io::{self, ErrorKind, Read, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::time::{Duration, Instant};

use ureq_proto::BodyMode;
use ureq_proto::client::state::RecvResponse;
use ureq_proto::client::{Call, RecvResponseResult, SendRequestResult};
use ureq_proto::http::header::{RETRY_AFTER, SET_COOKIE};
use ureq_proto::http::{Method, Request, Uri};

use crate::{Context, Session, Settings};

const BUFFER_SIZE: usize = 16 << 10;
/// The maximum bytes that are received and not yet parsed, which bounds response headers and chunk headers.
const UNPARSED_SIZE_MAX: usize = 64 << 10;
const TRUNCATED: &str = "the connection was closed before the end of the response";

#[derive(Debug)]
pub struct Client {
    context: Context,
    pub connect_timeout: Duration,
    /// For the TLS handshake, the request and the whole response together.
    pub timeout: Duration,
    pub body_size_max: usize,
    /// Over TLS, a body without a length is complete only after `close_notify` (RFC 9112, 9.8), which some
    /// servers do not send. A caller that parses JSON may set this, since it notices a truncation itself.
    pub accepts_unclean_close: bool,
}

/// An HTTP response with any status code, including errors.
pub struct Response {
    pub status: u16,
    pub body: Vec<u8>,
    /// `Retry-After`, if it is a number of seconds.
    pub retry_after: Option<Duration>,
    /// `NAME=VALUE` of the first `Set-Cookie`.
    pub cookie: Option<String>,
}

/// A request without a complete response.
pub struct Failure {
    pub message: String,
    /// Whether the network failed, as opposed to a rejected certificate or a malformed message.
    pub is_transient: bool,
}

type Outcome<T> = Result<T, Box<dyn Error>>;

impl Client {
    /// Loads the stores. Both timeouts are 10 s, and a body has at most 4 MiB.
    pub fn new(settings: &Settings) -> Result<Self, String> {
        let timeout = Duration::from_secs(10);
        Ok(Self {
            context: Context::load(settings)?,
            connect_timeout: timeout,
            timeout,
            body_size_max: 4 << 20,
            accepts_unclean_close: false,
        })
    }

    pub fn get(&self, url: &str, headers: &[(&str, &str)]) -> Result<Response, String> {
        self.try_get(url, headers).map_err(|failure| failure.message)
    }

    /// [`Self::get`] for a caller that retries.
    pub fn try_get(&self, url: &str, headers: &[(&str, &str)]) -> Result<Response, Failure> {
        self.request(Method::GET, url, headers, None)
    }

    pub fn post(&self, url: &str, headers: &[(&str, &str)], body: &[u8]) -> Result<Response, String> {
        self.request(Method::POST, url, headers, Some(body)).map_err(|failure| failure.message)
    }

    pub fn delete(&self, url: &str, headers: &[(&str, &str)]) -> Result<Response, String> {
        self.request(Method::DELETE, url, headers, None).map_err(|failure| failure.message)
    }

    fn request(
        &self,
        method: Method,
        url: &str,
        headers: &[(&str, &str)],
        body: Option<&[u8]>,
    ) -> Result<Response, Failure> {
        let invalid = |message: &str| Failure { message: message.into(), is_transient: false };
        let uri: Uri = url.parse().map_err(|_| invalid("the URL is malformed"))?;
        let (host, has_tls) = match (uri.host(), uri.scheme_str()) {
            (Some(host), Some(scheme @ ("http" | "https"))) => (host, scheme == "https"),
            _ => return Err(invalid("the URL does not start with http:// or https://")),
        };
        let port = port(&uri, has_tls).map_err(invalid)?;
        let exchange = || {
            let (request, call) = encode(method, &uri, headers, body)?;
            let mut stream = self.connect(host, port, has_tls)?;
            stream.send(&request)?;
            self.receive(call, &mut stream)
        };
        exchange().map_err(|cause| Failure {
            message: format!("{host}:{port}: {cause}"),
            is_transient: cause
                .downcast_ref::<io::Error>()
                .is_some_and(|it| it.kind() != ErrorKind::InvalidData),
        })
    }

    fn connect(&self, host: &str, port: u16, has_tls: bool) -> Outcome<Stream> {
        let mut socket = Err(ErrorKind::AddrNotAvailable.into());
        for address in (host.trim_matches(['[', ']']), port).to_socket_addrs()? {
            socket = socket.or_else(|_| TcpStream::connect_timeout(&address, self.connect_timeout));
        }
        let mut socket = Socket { socket: socket?, began: Instant::now(), timeout: self.timeout };
        let mut session = has_tls.then(|| self.context.connect(host)).transpose()?;
        if let Some(session) = &mut session {
            session.handshake(&mut socket)?;
        }
        Ok(Stream { socket, session, input: Vec::new() })
    }

    fn receive(&self, mut call: Call<RecvResponse>, stream: &mut Stream) -> Outcome<Response> {
        let truncated = || io::Error::new(ErrorKind::UnexpectedEof, TRUNCATED);
        let head = loop {
            let (used, head) = call.try_response(&stream.input, false)?;
            stream.input.drain(..used);
            match head {
                Some(head) if call.can_proceed() => break head,
                _ if used == 0 && !stream.fill()? => return Err(truncated().into()),
                _ => {}
            }
        };
        let mut body = Vec::new();
        if let Some(RecvResponseResult::RecvBody(mut call)) = call.proceed() {
            let ends_at_close = matches!(call.body_mode(), BodyMode::CloseDelimited);
            let mut buffer = [0; BUFFER_SIZE];
            while ends_at_close || !call.can_proceed() {
                let (used, size) = call.read(&stream.input, &mut buffer)?;
                stream.input.drain(..used);
                body.extend_from_slice(&buffer[..size]);
                if body.len() > self.body_size_max {
                    return Err(format!("the response is larger than {} bytes", self.body_size_max).into());
                }
                if used == 0 && !stream.fill()? {
                    let is_clean = stream.session.as_ref().is_none_or(Session::is_closed_by_peer);
                    if ends_at_close && (is_clean || self.accepts_unclean_close) {
                        break;
                    }
                    return Err(truncated().into());
                }
            }
        }
        let seconds = head.headers().get(RETRY_AFTER).and_then(|value| value.to_str().ok()?.parse().ok());
        let cookie = head.headers().get(SET_COOKIE).and_then(|value| value.to_str().ok()?.split(';').next());
        let (retry_after, cookie) = (seconds.map(Duration::from_secs), cookie.map(str::to_owned));
        Ok(Response { status: head.status().as_u16(), body, retry_after, cookie })
    }
}

/// Returns the URL's port. `Uri` treats a port that is not a 16-bit number as absent, which would send the
/// credentials to the default port.
fn port(uri: &Uri, has_tls: bool) -> Result<u16, &'static str> {
    let authority = uri.authority().map_or("", |authority| authority.as_str());
    let after_host = authority.rsplit(['@', ']']).next().unwrap_or_default();
    match after_host.split_once(':') {
        None | Some((_, "")) => Ok(if has_tls { 443 } else { 80 }),
        Some(_) => uri.port_u16().ok_or("the URL's port is not a number up to 65535"),
    }
}

/// The request's bytes, and the parser of its response.
fn encode(
    method: Method,
    uri: &Uri,
    headers: &[(&str, &str)],
    body: Option<&[u8]>,
) -> Outcome<(Vec<u8>, Call<RecvResponse>)> {
    const UNENCODABLE: &str = "the request cannot be encoded";
    let mut request = Request::builder().method(method).uri(uri).header("connection", "close");
    for (name, value) in headers {
        request = request.header(*name, *value);
    }
    if let Some(body) = body {
        request = request.header("content-length", body.len());
    }
    let mut call = Call::new(request.body(())?)?.proceed();
    let (mut bytes, mut buffer) = (Vec::new(), vec![0; UNPARSED_SIZE_MAX]);
    while !call.can_proceed() {
        let size = call.write(&mut buffer)?;
        bytes.extend_from_slice(&buffer[..size]);
    }
    let call = match (call.proceed()?, body) {
        (Some(SendRequestResult::RecvResponse(call)), _) => call,
        (Some(SendRequestResult::SendBody(mut call)), Some(body)) => {
            call.consume_direct_write(body.len())?;
            bytes.extend_from_slice(body);
            call.proceed().ok_or(UNENCODABLE)?
        }
        _ => return Err(UNENCODABLE.into()),
    };
    Ok((bytes, call))
}

struct Stream {
    socket: Socket,
    session: Option<Session>,
    /// Plaintext that is not yet parsed.
    input: Vec<u8>,
}

impl Stream {
    fn send(&mut self, bytes: &[u8]) -> io::Result<()> {
        match &mut self.session {
            Some(session) => session.encrypt(bytes).and_then(|()| session.flush(&mut self.socket)),
            None => self.socket.write_all(bytes),
        }
    }

    /// Returns false at the end of the stream.
    fn fill(&mut self) -> Outcome<bool> {
        if self.input.len() > UNPARSED_SIZE_MAX {
            return Err("the response's headers are too large".into());
        }
        if self.session.as_ref().is_some_and(Session::is_closed_by_peer) {
            return Ok(false);
        }
        let mut buffer = [0; BUFFER_SIZE];
        let size = match self.socket.read(&mut buffer) {
            Err(error) if error.kind() == ErrorKind::Interrupted => return Ok(true),
            size => size?,
        };
        match &mut self.session {
            Some(session) => session.decrypt_into(&buffer[..size], &mut self.input)?,
            None => self.input.extend_from_slice(&buffer[..size]),
        }
        Ok(size > 0)
    }
}

/// A socket whose reads and writes share one deadline, so that a server that trickles bytes cannot block the
/// thread indefinitely.
struct Socket {
    socket: TcpStream,
    began: Instant,
    timeout: Duration,
}

impl Socket {
    fn in_time<T>(&mut self, call: impl FnOnce(&mut TcpStream) -> io::Result<T>) -> io::Result<T> {
        let left = self.timeout.checked_sub(self.began.elapsed()).filter(|left| !left.is_zero());
        let left = left.ok_or(ErrorKind::TimedOut)?;
        self.socket.set_read_timeout(Some(left))?;
        self.socket.set_write_timeout(Some(left))?;
        call(&mut self.socket).map_err(|error| {
            if error.kind() == ErrorKind::WouldBlock { ErrorKind::TimedOut.into() } else { error }
        })
    }
}

impl Read for Socket {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.in_time(|socket| socket.read(buffer))
    }
}

impl Write for Socket {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.in_time(|socket| socket.write(bytes))
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_url_without_a_port_gets_the_default_one() {
        for (authority, expected) in [
            ("host", Some(443)),
            ("user:password@[::1]", Some(443)),
            ("[::1]:8443", Some(8443)),
            ("host:84430", None),
            ("host:https", None),
        ] {
            let uri: Uri = format!("https://{authority}/a:b").parse().unwrap();
            assert_eq!(port(&uri, true).ok(), expected, "{authority}");
        }
    }
}
