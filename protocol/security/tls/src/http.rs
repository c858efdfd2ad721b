//! A blocking HTTP/1.1 client, with or without TLS, for identity providers, schema registries, the
//! Kubernetes API and the web console. It must not run on a shard.
//!
//! Each request has a connection of its own. Redirects are not followed. Through a proxy, an `https`
//! request uses a CONNECT tunnel, and an `http` request is forwarded.
//!
//! Invariants:
//! - after the host name is resolved, a request takes at most `connect_timeout` for each address plus
//!   `timeout`;
//! - an error names the host, the proxy, the step and the cause, and never the path, a header or a body.

use std::error::Error;
use std::fmt;
use std::io::{self, ErrorKind, Read, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use ureq_proto::BodyMode;
use ureq_proto::client::state::RecvResponse;
use ureq_proto::client::{Call, RecvResponseResult, SendRequestResult};
use ureq_proto::http::header::{LOCATION, RETRY_AFTER, SET_COOKIE};
use ureq_proto::http::{Method, Request, Uri};

use crate::proxy::{Proxies, Proxy, Rules, USER_AGENT};
use crate::{Context, Session, Settings};

const BUFFER_SIZE: usize = 16 << 10;
/// The maximum bytes that are received and not yet parsed, which bounds response headers and chunk headers.
const UNPARSED_SIZE_MAX: usize = 64 << 10;
const TRUNCATED: &str = "the connection was closed before the end of the response";
const PROXY_LOGIN: &str = "the proxy needs a valid user and password (HTTP status 407)";

#[derive(Debug)]
pub struct Client {
    context: Context,
    pub proxy_rules: Rules,
    pub proxies: &'static Proxies,
    pub connect_timeout: Duration,
    /// For the proxy's tunnel, the TLS handshake, the request and the whole response together.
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
    /// `Location`, which may be relative.
    pub location: Option<String>,
}

/// A request without a complete response.
pub struct Failure {
    pub message: String,
    pub kind: FailureKind,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FailureKind {
    /// The network failed, so a retry may succeed.
    Transient,
    /// The body exceeds `body_size_max`.
    TooLarge,
    /// Such as a rejected certificate or a malformed message.
    Other,
}

#[derive(Debug)]
struct TooLarge {
    size_max: usize,
}

/// Where a request goes.
struct Route {
    uri: Uri,
    /// An IPv6 address has brackets.
    host: String,
    port: u16,
    has_tls: bool,
    proxy: Option<Proxy>,
}

type Outcome<T> = Result<T, Box<dyn Error>>;

impl Client {
    /// Loads the stores. Both timeouts are 10 s, a body has at most 4 MiB, and the JDK's rules choose the
    /// proxy.
    pub fn new(settings: &Settings) -> Result<Self, String> {
        let timeout = Duration::from_secs(10);
        Ok(Self {
            context: Context::load(settings)?,
            proxy_rules: Rules::Jdk,
            proxies: Proxies::of_process(),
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

    /// Names the URL's host, port and proxy, for a message about a response.
    #[must_use]
    pub fn server(&self, url: &str) -> String {
        self.route(url).map_or_else(str::to_owned, |route| route.to_string())
    }

    fn route(&self, url: &str) -> Result<Route, &'static str> {
        let uri: Uri = url.parse().map_err(|_| "the URL is malformed")?;
        let (host, has_tls) = match (uri.host(), uri.scheme_str()) {
            (Some(host), Some(scheme @ ("http" | "https"))) => (host.to_owned(), scheme == "https"),
            _ => return Err("the URL does not start with http:// or https://"),
        };
        let proxy = self.proxies.for_url(self.proxy_rules, url);
        Ok(Route { port: port(&uri, has_tls)?, uri, host, has_tls, proxy })
    }

    fn request(
        &self,
        method: Method,
        url: &str,
        headers: &[(&str, &str)],
        body: Option<&[u8]>,
    ) -> Result<Response, Failure> {
        let route = self.route(url).map_err(|it| Failure { message: it.into(), kind: FailureKind::Other })?;
        let mut step = "encoding the request";
        let exchange = || {
            let (request, call) = encode(method, &route, headers, body)?;
            let mut stream = self.connect(&route, &mut step)?;
            step = "sending the request";
            stream.send(&request)?;
            step = "reading the response";
            let response = self.receive(call, &mut stream)?;
            if response.status == 407 && route.proxy.is_some() && !route.has_tls {
                step = "forwarding the request";
                return Err(PROXY_LOGIN.into());
            }
            Outcome::Ok(response)
        };
        let outcome = exchange();
        outcome.map_err(|cause| Failure {
            message: format!("{route}: {step} failed: {cause}"),
            kind: match cause.downcast_ref::<io::Error>() {
                Some(error) if error.kind() != ErrorKind::InvalidData => FailureKind::Transient,
                _ if cause.is::<TooLarge>() => FailureKind::TooLarge,
                _ => FailureKind::Other,
            },
        })
    }

    /// Sets `step` to what it is doing, for the error message.
    fn connect(&self, route: &Route, step: &mut &'static str) -> Outcome<Stream> {
        let (first_hop, [resolving, connecting]) = match &route.proxy {
            Some(proxy) => ((&*proxy.host, proxy.port), ["resolving the proxy", "connecting to the proxy"]),
            None => ((route.host.trim_matches(['[', ']']), route.port), ["resolving the host", "connecting"]),
        };
        *step = resolving;
        let addresses = crate::jvm::addresses(first_hop)?;
        *step = connecting;
        let mut socket = Err(ErrorKind::AddrNotAvailable.into());
        for address in addresses {
            socket = socket.or_else(|_| TcpStream::connect_timeout(&address, self.connect_timeout));
        }
        let mut socket = Socket { socket: socket?, began: Instant::now(), timeout: self.timeout };
        if !route.has_tls {
            return Ok(Stream { socket, session: None, input: Vec::new() });
        }
        if let Some(proxy) = &route.proxy {
            *step = "CONNECT";
            tunnel(&mut socket, route, proxy)?;
        }
        *step = "the TLS handshake";
        let mut session = self.context.connect(&route.host)?;
        session.handshake(&mut socket)?;
        Ok(Stream { socket, session: Some(session), input: Vec::new() })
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
                    return Err(TooLarge { size_max: self.body_size_max }.into());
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
        let retry_after = seconds.map(Duration::from_secs);
        let cookie = cookie.map(str::to_owned);
        let location = head.headers().get(LOCATION).and_then(|value| Some(value.to_str().ok()?.to_owned()));
        Ok(Response { status: head.status().as_u16(), body, retry_after, cookie, location })
    }
}

impl fmt::Display for TooLarge {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "the response is larger than {} bytes", self.size_max)
    }
}

impl Error for TooLarge {}

impl fmt::Display for Route {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}:{}", self.host, self.port)?;
        self.proxy.as_ref().map_or(Ok(()), |proxy| write!(out, " via proxy {proxy}"))
    }
}

/// Asks the proxy for a tunnel to the route's server.
fn tunnel(socket: &mut Socket, Route { host, port, .. }: &Route, proxy: &Proxy) -> Outcome<()> {
    let authorization = proxy.authorization().map(|it| format!("Proxy-Authorization: {it}\r\n"));
    let request = format!(
        "CONNECT {host}:{port} HTTP/1.1\r\nHost: {host}:{port}\r\nUser-Agent: {USER_AGENT}\r\n{}\r\n",
        authorization.unwrap_or_default()
    );
    socket.write_all(request.as_bytes())?;
    // Any byte after the head belongs to TLS, so none may be read ahead.
    let mut head = Vec::new();
    while !head.ends_with(b"\n\r\n") && !head.ends_with(b"\n\n") {
        if head.len() > UNPARSED_SIZE_MAX {
            return Err("the response's headers are too large".into());
        }
        let mut byte = [0];
        socket.read_exact(&mut byte).map_err(|error| match error.kind() {
            ErrorKind::UnexpectedEof => io::Error::new(ErrorKind::UnexpectedEof, TRUNCATED),
            _ => error,
        })?;
        head.extend(byte);
    }
    let head = String::from_utf8_lossy(&head);
    let status = head.strip_prefix("HTTP/").and_then(|it| it.split_whitespace().nth(1)?.parse::<u16>().ok());
    match status.ok_or("the response is not HTTP")? {
        200..300 => Ok(()),
        407 => Err(PROXY_LOGIN.into()),
        // An I/O error counts as transient.
        status @ (408 | 429 | 500..) => Err(io::Error::other(format!("HTTP status {status}")).into()),
        status => Err(format!("HTTP status {status}").into()),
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
    route: &Route,
    headers: &[(&str, &str)],
    body: Option<&[u8]>,
) -> Outcome<(Vec<u8>, Call<RecvResponse>)> {
    const UNENCODABLE: &str = "the request cannot be encoded";
    let target_index = method.as_str().len() + 1;
    let mut request = Request::builder().method(method).uri(&route.uri);
    request = request.header("connection", "close").header("user-agent", USER_AGENT);
    let forwarder = route.proxy.as_ref().filter(|_| !route.has_tls);
    if let Some(authorization) = forwarder.and_then(Proxy::authorization) {
        request = request.header("proxy-authorization", authorization);
    }
    for (name, value) in headers {
        request = request.header(*name, *value);
    }
    if let Some(body) = body {
        request = request.header("content-length", body.len());
    }
    let mut call = Call::new(request.body(())?)?.proceed();
    let mut bytes = Vec::new();
    let mut buffer = vec![0; UNPARSED_SIZE_MAX];
    while !call.can_proceed() {
        let size = call.write(&mut buffer)?;
        bytes.extend_from_slice(&buffer[..size]);
    }
    if forwarder.is_some() {
        // A proxy needs the absolute form of the target (RFC 9112, 3.2.2).
        let port = if route.port == 80 { String::new() } else { format!(":{}", route.port) };
        bytes.splice(target_index..target_index, format!("http://{}{port}", route.host).into_bytes());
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
