//! Sends and receives frames, and matches responses to requests.
//!
//! Invariants:
//! - Responses are read in request order, and each correlation id is checked.
//! - The receive buffer grows with the bytes that arrive, never with the size prefix.

use std::collections::VecDeque;
use std::io::{ErrorKind, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::time::{Duration, Instant};

use protocol::client::api_versions::{ApiVersionsRequest, ApiVersionsResponse};
use protocol::header::{put_request_header, read_response_header};
use protocol::{ApiKey, Message, Reader, Request};

use crate::error::Error;
use crate::stream::Stream;

/// The default limit for a response: a little above the default of `socket.request.max.bytes`.
pub const FRAME_SIZE_MAX: usize = 128 * 1024 * 1024;

/// The minimum read size, so that small responses that arrived together take one read.
const READ_SIZE_MIN: usize = 16 * 1024;
/// The maximum read size, which bounds how far the buffer grows ahead of the data.
const READ_SIZE_MAX: usize = 256 * 1024;

/// One connection to one broker.
#[derive(Debug)]
pub struct Connection {
    pub(crate) stream: Stream,
    /// When to re-authenticate, if the SASL session expires.
    pub(crate) reauthentication: Option<(Instant, crate::secure::Authenticator)>,
    client_id: Option<String>,
    timeout: Duration,
    frame_size_max: usize,
    next_correlation_id: i32,
    /// The requests in flight: correlation id, API key and version.
    pending: VecDeque<(i32, ApiKey, i16)>,
    /// The send buffer. Its first `sent` bytes have been written to the socket.
    out: Vec<u8>,
    sent: usize,
    pub(crate) is_nonblocking: bool,
    /// The receive buffer. The frame returned last is dropped at the next receive.
    input: Vec<u8>,
    consumed: usize,
    versions: Option<Versions>,
}

/// The version ranges of a broker's ApiVersions response.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Versions {
    ranges: Vec<(i16, i16, i16)>,
}

impl Versions {
    /// Lowest and highest version of an API, as listed.
    #[must_use]
    pub fn range(&self, key: ApiKey) -> Option<(i16, i16)> {
        let listed = self.ranges.iter().find(|&&(listed, ..)| listed == key.code());
        listed.map(|&(_, min, max)| (min, max))
    }

    /// The highest version up to `at_most` that both the broker and this client support.
    #[must_use]
    pub fn highest(&self, key: ApiKey, at_most: i16) -> Option<i16> {
        let (min, max) = self.range(key)?;
        let info = key.info();
        let highest = max.min(info.max).min(at_most);
        (highest >= min.max(info.min)).then_some(highest)
    }
}

impl Connection {
    /// Connects. `timeout` applies to connecting, and then to each response.
    pub fn connect(address: impl ToSocketAddrs, client_id: &str, timeout: Duration) -> Result<Self, Error> {
        let mut failed = Error::Missing("address");
        for address in tls::jvm::addresses(address)? {
            match TcpStream::connect_timeout(&address, timeout) {
                Ok(stream) => return Self::over(stream, client_id, timeout),
                Err(error) => failed = error.into(),
            }
        }
        Err(failed)
    }

    /// Uses a socket that is connected already.
    pub fn over(stream: TcpStream, client_id: &str, timeout: Duration) -> Result<Self, Error> {
        stream.set_nodelay(true)?;
        let mut connection = Self {
            stream: Stream { socket: stream, tls: None },
            reauthentication: None,
            client_id: Some(client_id.to_owned()),
            timeout: Duration::ZERO,
            frame_size_max: FRAME_SIZE_MAX,
            next_correlation_id: 0,
            pending: VecDeque::new(),
            out: Vec::new(),
            sent: 0,
            is_nonblocking: false,
            input: Vec::new(),
            consumed: 0,
            versions: None,
        };
        connection.set_timeout(timeout)?;
        Ok(connection)
    }

    /// Sets the request timeout.
    pub fn set_timeout(&mut self, timeout: Duration) -> Result<(), Error> {
        // A socket timeout of zero would mean no timeout.
        let timeout = timeout.max(Duration::from_millis(1));
        if timeout == self.timeout {
            return Ok(());
        }
        self.stream.socket.set_read_timeout(Some(timeout))?;
        self.stream.socket.set_write_timeout(Some(timeout))?;
        self.timeout = timeout;
        Ok(())
    }

    /// Makes the connection non-blocking, for callers with several connections. They call `push` to send
    /// queued requests, and `pull` until a response is complete.
    pub fn set_nonblocking(&mut self) -> Result<(), Error> {
        self.stream.socket.set_nonblocking(true)?;
        self.is_nonblocking = true;
        Ok(())
    }

    /// Whether request bytes are waiting for space in the socket buffer.
    #[must_use]
    pub fn has_unsent(&self) -> bool {
        self.sent < self.out.len() || self.stream.has_unsent()
    }

    /// Writes queued bytes until the socket would block.
    pub fn push(&mut self) -> Result<(), Error> {
        while self.has_unsent() {
            let written = match &self.out[self.sent..] {
                [] => self.stream.flush().map(|()| None),
                bytes => self.stream.write(bytes).map(Some),
            };
            match written {
                Ok(Some(0)) => return Err(Error::Closed),
                Ok(taken) => self.sent += taken.unwrap_or(0),
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) if error.kind() == ErrorKind::WouldBlock && self.is_nonblocking => return Ok(()),
                Err(error) => return Err(error.into()),
            }
        }
        Ok(())
    }

    /// Reads the available bytes. Returns whether the next response is complete, so that `recv` does not
    /// block.
    pub fn pull(&mut self) -> Result<bool, Error> {
        self.drop_consumed();
        loop {
            let size = self.input.first_chunk().map(|&size| i32::from_be_bytes(size));
            let end = size.map_or(Ok(4), |size| self.frame_end(size))?;
            if size.is_some() && self.input.len() >= end {
                return Ok(true);
            }
            match self.fill_some(end) {
                Ok(()) => {}
                Err(Error::Timeout) => return Ok(false),
                Err(error) => return Err(error),
            }
        }
    }

    /// Sets the maximum size of a response.
    pub fn set_frame_size_max(&mut self, size: usize) {
        self.frame_size_max = size;
    }

    /// The socket, for addresses and options.
    #[must_use]
    pub fn stream(&self) -> &TcpStream {
        &self.stream.socket
    }

    /// The socket and its TLS session, for a caller that does its own framing from here on. Nothing may be in
    /// flight, and the SASL session is no longer renewed.
    pub fn into_transport(mut self) -> std::io::Result<(TcpStream, Option<Box<tls::Session>>)> {
        Ok((self.stream.socket.try_clone()?, self.stream.tls.take()))
    }

    /// The number of requests in flight.
    #[must_use]
    pub fn pending(&self) -> usize {
        self.pending.len()
    }

    /// Sends a request and waits for the response, which borrows from the connection until `into_owned`.
    pub fn call<'q, R: Request<'q>>(&mut self, request: &R, version: i16) -> Result<R::Response<'_>, Error> {
        self.send(request, version)?;
        self.recv::<R>()
    }

    /// Like `call`, in the highest common version. Sends ApiVersions first if needed.
    pub fn call_highest<'q, R: Request<'q>>(&mut self, request: &R) -> Result<R::Response<'_>, Error> {
        let version = self.version(R::KEY, i16::MAX)?;
        self.call(request, version)
    }

    /// Sends a request and returns its correlation id. `recv` reads the responses in order.
    pub fn send<'q, R: Request<'q>>(&mut self, request: &R, version: i16) -> Result<i32, Error> {
        let correlation_id = self.send_without_response(request, version)?;
        self.pending.push_back((correlation_id, R::KEY, version));
        Ok(correlation_id)
    }

    /// Sends a request that gets no response (Produce with `acks=0`), or whose response `recv_frame` will
    /// read.
    pub fn send_without_response<'q, R: Request<'q>>(
        &mut self,
        request: &R,
        version: i16,
    ) -> Result<i32, Error> {
        self.maybe_reauthenticate()?;
        let correlation_id = self.next_correlation_id;
        self.next_correlation_id = self.next_correlation_id.wrapping_add(1);
        let at = self.begin_frame();
        let encoded =
            put_request_header(&mut self.out, R::KEY, version, correlation_id, self.client_id.as_deref())
                .and_then(|()| request.encode(&mut self.out, version));
        if let Err(error) = encoded {
            self.out.truncate(at);
            return Err(error.into());
        }
        put_frame_size(&mut self.out[at..]);
        self.push()?;
        Ok(correlation_id)
    }

    /// Reads the response to the oldest request in flight, which must be of type `R`.
    pub fn recv<'q, R: Request<'q>>(&mut self) -> Result<R::Response<'_>, Error> {
        let &(expected, key, version) = self.pending.front().ok_or(Error::NothingPending)?;
        if key != R::KEY {
            return Err(Error::Api { pending: (key, version) });
        }
        let frame = self.recv_into_buffer()?;
        self.pending.pop_front();
        let mut reader = Reader::new(&self.input[frame]);
        let found = read_response_header(&mut reader, key, version)?;
        if found != expected {
            return Err(Error::Correlation { expected, found });
        }
        // A broker responds to an unsupported ApiVersions version in v0, which every client can read.
        let mut fallback = reader;
        match <R::Response<'_> as Message<'_>>::decode(&mut reader, version) {
            Err(_) if key == ApiKey::ApiVersions && version > 0 => {
                Ok(<R::Response<'_> as Message<'_>>::decode(&mut fallback, 0)?)
            }
            decoded => Ok(decoded?),
        }
    }

    /// Whether the next response is already in the receive buffer. The socket does not poll as readable for
    /// it.
    #[must_use]
    pub fn has_response(&self) -> bool {
        let ahead = &self.input[self.consumed..];
        let size = ahead.first_chunk().map(|&size| i32::from_be_bytes(size));
        // A negative size counts too, so that `recv` reports the error.
        size.is_some_and(|size| usize::try_from(size).map_or(true, |size| ahead.len() - 4 >= size))
    }

    /// Sends arbitrary bytes as one frame.
    pub fn send_frame(&mut self, body: &[u8]) -> Result<(), Error> {
        let at = self.begin_frame();
        self.out.extend_from_slice(body);
        put_frame_size(&mut self.out[at..]);
        self.push()
    }

    /// Sends raw bytes without a size prefix.
    pub fn send_bytes(&mut self, bytes: &[u8]) -> Result<(), Error> {
        self.stream.write_all(bytes)?;
        Ok(self.stream.flush()?)
    }

    /// Reads the next frame, without its size prefix and without matching it to a request.
    pub fn recv_frame(&mut self) -> Result<&[u8], Error> {
        let frame = self.recv_into_buffer()?;
        Ok(&self.input[frame])
    }

    /// Returns the broker's API versions. They are requested once and cached.
    pub fn versions(&mut self) -> Result<&Versions, Error> {
        if self.versions.is_none() {
            let request = ApiVersionsRequest {
                client_software_name: "corelog".into(),
                client_software_version: env!("CARGO_PKG_VERSION").into(),
                ..ApiVersionsRequest::default()
            };
            // All current brokers support v3. An older broker rejects it with a v0 response.
            let response: ApiVersionsResponse<'_> = self.call(&request, 3)?;
            const UNSUPPORTED_VERSION: i16 = 35;
            let unsupported = response.error_code == UNSUPPORTED_VERSION;
            let response = if unsupported { self.call(&request, 0)? } else { response };
            Error::of_code(response.error_code, None)?;
            let ranges = response.api_keys.iter().map(|api| (api.api_key, api.min_version, api.max_version));
            let ranges = ranges.collect();
            self.versions = Some(Versions { ranges });
        }
        self.versions.as_ref().ok_or(Error::Missing("list of versions"))
    }

    /// The highest version up to `at_most` that both the broker and this client support.
    pub fn version(&mut self, key: ApiKey, at_most: i16) -> Result<i16, Error> {
        self.versions()?.highest(key, at_most).ok_or(Error::NoVersion(key))
    }

    /// Reserves a size prefix at the end of the send buffer, and returns its position.
    fn begin_frame(&mut self) -> usize {
        self.out.drain(..self.sent);
        self.sent = 0;
        let at = self.out.len();
        self.out.extend_from_slice(&[0; 4]);
        at
    }

    /// Reads one whole frame, and returns its range in the buffer without the size prefix.
    fn recv_into_buffer(&mut self) -> Result<std::ops::Range<usize>, Error> {
        let deadline = Instant::now() + self.timeout;
        self.drop_consumed();
        self.fill_to(4, deadline)?;
        let declared = i32::from_be_bytes(*self.input.first_chunk().expect("four bytes were read"));
        let end = self.frame_end(declared)?;
        self.fill_to(end, deadline)?;
        self.consumed = end;
        Ok(4..end)
    }

    fn drop_consumed(&mut self) {
        self.input.drain(..self.consumed);
        self.consumed = 0;
    }

    /// Where a frame of this size ends in the buffer.
    fn frame_end(&self, declared: i32) -> Result<usize, Error> {
        let size = usize::try_from(declared).ok().filter(|&size| size <= self.frame_size_max);
        Ok(4 + size.ok_or(Error::FrameSize(declared))?)
    }

    fn fill_to(&mut self, end: usize, deadline: Instant) -> Result<(), Error> {
        while self.input.len() < end {
            if Instant::now() > deadline {
                return Err(Error::Timeout);
            }
            self.fill_some(end)?;
        }
        Ok(())
    }

    /// Performs one socket read, to fill the receive buffer towards position `end`.
    fn fill_some(&mut self, end: usize) -> Result<(), Error> {
        // The buffer grows with the received data, so a large size prefix alone allocates little.
        let have = self.input.len();
        let step = (end - have).clamp(READ_SIZE_MIN, READ_SIZE_MAX);
        match self.stream.read_into(&mut self.input, step) {
            Ok(true) => Ok(()),
            Ok(false) => Err(Error::Closed),
            Err(error) if error.kind() == ErrorKind::Interrupted => Ok(()),
            Err(error) => Err(error.into()),
        }
    }
}

fn put_frame_size(frame: &mut [u8]) {
    let size = (frame.len() - 4) as u32;
    frame[..4].copy_from_slice(&size.to_be_bytes());
}
