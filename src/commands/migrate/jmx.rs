//! Reads beans from a JVM's JMX port: a registry lookup, `newClient`, `queryNames` and `getAttribute`.
//!
//! Invariant: it connects only to the host that the user has named. The host in a stub is often unreachable,
//! and would receive the password.

use super::protocols::Beans;
use rmi::call::{self, ObjectId};
use rmi::reader::{Error, Reader, Value};
use rmi::writer::{Writer, utf};
use std::io::{self, ErrorKind, Read, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};

const TIMEOUT: Duration = Duration::from_secs(10);
const RETURN_SIZE_MAX: usize = 4 << 20;
/// The registry names its methods by number, and itself by this hash.
const LOOKUP: i32 = 2;
const REGISTRY_HASH: i64 = 4_905_912_898_345_647_071;
const NORMAL_RETURN: u8 = 1;
const NOT_JMX: &str = "the response is not that of a JMX port";

pub struct Client {
    link: Link,
    /// The `RMIConnection`.
    target: ObjectId,
}

struct Link {
    socket: TcpStream,
    session: Option<tls::Session>,
    input: Vec<u8>,
}

/// Where a remote object is.
struct Stub {
    port: u16,
    has_tls: bool,
    id: ObjectId,
}

impl Client {
    pub fn connect(
        host: &str,
        port: u16,
        tls: &tls::Settings,
        user: Option<(&str, &str)>,
    ) -> Result<Self, String> {
        let open = |port, has_tls: bool| Link::open(host, port, has_tls.then_some(tls));
        // Only an attempt tells whether the registry itself has TLS.
        let mut registry = match open(port, false) {
            Err(cause) if cause == NOT_JMX => {
                open(port, true).map_err(|it| format!("{cause}; with TLS: {it}"))?
            }
            plain => plain?,
        };
        let mut lookup = start_call(call::REGISTRY, LOOKUP, REGISTRY_HASH.to_be_bytes());
        lookup.text("jmxrmi");
        let server = Stub::parse(&registry.call(lookup)?).ok_or(NOT_JMX)?;
        let mut link = open(server.port, server.has_tls)?;
        let mut new_client = start_method(server.id, "newClient");
        match user {
            Some((name, password)) => new_client.texts(&[name, password]),
            None => new_client.null(),
        };
        // The connection is exported on the port of its server.
        let target = Stub::parse(&link.call(new_client)?).ok_or(NOT_JMX)?.id;
        Ok(Self { link, target })
    }
}

impl Beans for Client {
    fn names(&mut self, pattern: &str) -> Result<Vec<String>, String> {
        let mut call = start_method(self.target, "queryNames");
        call.object_name(pattern).null().null();
        let set = self.link.call(call)?;
        Ok(set.items().iter().filter_map(|it| call::object_name(it).ok()).map(|it| it.to_string()).collect())
    }

    fn number(&mut self, bean: &str, attribute: &str) -> Result<Option<f64>, String> {
        let mut call = start_method(self.target, "getAttribute");
        call.object_name(bean).text(attribute).null();
        Ok(match *self.link.call(call)?.field("value") {
            Value::Int(number) => Some(number as f64),
            Value::Float(number) => Some(number),
            _ => None,
        })
    }
}

impl Drop for Client {
    fn drop(&mut self) {
        // Otherwise the JVM keeps the connection and its thread for minutes. Its return has no value.
        if self.link.send(&start_method(self.target, "close").finish()).is_ok() {
            let _ = self.link.fill();
        }
    }
}

impl Link {
    fn open(host: &str, port: u16, tls: Option<&tls::Settings>) -> Result<Self, String> {
        let connect = || {
            let mut socket = Err(io::Error::from(ErrorKind::AddrNotAvailable));
            for address in tls::jvm::addresses((host, port))? {
                socket = socket.or_else(|_| TcpStream::connect_timeout(&address, TIMEOUT));
            }
            let socket = socket?;
            socket.set_read_timeout(Some(TIMEOUT))?;
            socket.set_write_timeout(Some(TIMEOUT))?;
            socket.set_nodelay(true).map(|()| socket)
        };
        let mut socket = connect().map_err(|error| format!("port {port}: {error}"))?;
        let mut session = tls.map(|it| tls::Context::load(it)?.connect(host)).transpose()?;
        if let Some(session) = &mut session {
            session.handshake(&mut socket).map_err(|error| format!("TLS on port {port}: {error}"))?;
        }
        let mut link = Self { socket, session, input: Vec::new() };
        link.send(&call::GREETING)?;
        let greeted = link.receive(|input| match input.split_first() {
            Some((&call::GREETING_ACK, endpoint)) => call::parse_endpoint(endpoint),
            Some(_) => Err(Error::Malformed(NOT_JMX)),
            None => Err(Error::Incomplete),
        });
        greeted.map_err(|_| NOT_JMX)?;
        link.send(&[utf("localhost"), vec![0; 4]].concat())?;
        Ok(link)
    }

    /// Returns the result, or the class of the exception. Its message could repeat what was sent.
    fn call(&mut self, call: Writer) -> Result<Value, String> {
        self.send(&call.finish())?;
        let (kind, value) = self.receive(|input| {
            let stream = match input.split_first() {
                Some((&call::RETURN, stream)) => stream,
                Some(_) => return Err(Error::Malformed("not a return")),
                None => return Err(Error::Incomplete),
            };
            let mut reader = Reader::new(stream)?;
            Ok((reader.block::<15>()?[0], reader.value()?))
        })?;
        match value.class() {
            _ if kind == NORMAL_RETURN => Ok(value),
            "java.lang.SecurityException" => Err("authentication failed".to_owned()),
            class => Err(format!("the JVM threw {class}")),
        }
    }

    fn send(&mut self, bytes: &[u8]) -> Result<(), String> {
        let sent = match &mut self.session {
            Some(session) => session.encrypt(bytes).and_then(|()| session.flush(&mut self.socket)),
            None => self.socket.write_all(bytes),
        };
        sent.map_err(|error| error.to_string())
    }

    /// A message has no length, so it is parsed again until it is complete.
    fn receive<T>(&mut self, parse: impl Fn(&[u8]) -> Result<T, Error>) -> Result<T, String> {
        let began = Instant::now();
        self.input.clear();
        loop {
            match parse(&self.input) {
                Ok(message) => return Ok(message),
                Err(Error::Malformed(why)) => return Err(format!("{NOT_JMX}: {why}")),
                Err(Error::Incomplete) if self.input.len() > RETURN_SIZE_MAX || began.elapsed() > TIMEOUT => {
                    return Err("the response is too large or too slow".to_owned());
                }
                Err(Error::Incomplete) => self.fill().map_err(|error| error.to_string())?,
            }
        }
    }

    fn fill(&mut self) -> io::Result<()> {
        let mut buffer = vec![0; 64 << 10];
        let size = match self.socket.read(&mut buffer) {
            Ok(0) => return Err(io::Error::other("the connection was closed")),
            Err(error) if error.kind() == ErrorKind::WouldBlock => return Err(ErrorKind::TimedOut.into()),
            size => size?,
        };
        match &mut self.session {
            Some(session) => session.decrypt_into(&buffer[..size], &mut self.input)?,
            None => self.input.extend_from_slice(&buffer[..size]),
        }
        Ok(())
    }
}

impl Stub {
    /// A `RemoteObject` writes its kind of reference, the host, the port, any socket factory and the id.
    fn parse(stub: &Value) -> Option<Self> {
        let mut bytes = Vec::new();
        let mut has_tls = false;
        for item in stub.items() {
            match item {
                Value::Bytes(block) => bytes.extend_from_slice(block),
                factory => has_tls |= factory.class().ends_with("SslRMIClientSocketFactory"),
            }
        }
        let (kind, rest) = split_utf(&bytes)?;
        let (_host, rest) = split_utf(if kind == b"UnicastRef2" { rest.get(1..)? } else { rest })?;
        let (port, rest) = rest.split_first_chunk()?;
        Some(Self { port: u32::from_be_bytes(*port).try_into().ok()?, has_tls, id: *rest.first_chunk()? })
    }
}

fn split_utf(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let (size, rest) = bytes.split_first_chunk()?;
    rest.split_at_checked(u16::from_be_bytes(*size).into())
}

fn start_method(target: ObjectId, name: &str) -> Writer {
    start_call(target, -1, call::method_hash(name).expect("the codec knows the methods that are called here"))
}

fn start_call(target: ObjectId, operation: i32, hash: [u8; 8]) -> Writer {
    let mut writer = Writer::new(call::CALL);
    writer.block(&[&target[..], &operation.to_be_bytes(), &hash].concat());
    writer
}
