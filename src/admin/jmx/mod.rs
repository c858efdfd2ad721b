//! The read-only JMX port: Java RMI's registry, its leases, and the JMX connector.
//!
//! The crate `rmi` parses calls, `service` decides what they may do, and `reply` encodes the results. This
//! file has the connections.
//!
//! Bounds: the number of connections, the size of a call, the work to parse it, and the time for a call and
//! between two calls.

mod reply;
mod service;
#[cfg(test)]
mod tests;

pub use service::{Beans, Service};

use crate::admin::connections::{ACCEPT_BACKOFF, CONNECTIONS_MAX};
use crate::admin::socket::Socket;
use crate::log;
use rmi::call::{self, GREETING_ACK, Message, PING_ACK};
use rmi::reader::Error;
use service::Peer;
use std::cell::Cell;
use std::future::poll_fn;
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::pin::Pin;
use std::rc::Rc;
use std::time::{Duration, Instant};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;
use tokio::task::JoinHandle;
use tokio::time::timeout;

const CALL_SIZE_MAX: usize = 64 << 10;
/// An incomplete call is parsed again after each read. This bounds the bytes of all those attempts.
const PARSED_SIZE_MAX: usize = 64 * CALL_SIZE_MAX;
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// Until the next call has arrived in full. Java closes its idle connections after 15 seconds.
const IDLE_TIMEOUT: Duration = Duration::from_mins(1);
/// From the end of a call until its result is sent.
const CALL_TIMEOUT: Duration = Duration::from_mins(1);
/// Bounds the results in flight whose size grows with the partition count. Further queries wait.
const QUERIES_MAX: usize = 8;

/// Whether a connection has made a call in a session, and when it was last used. The least is closed first.
type Standing = Rc<Cell<(bool, Instant)>>;

struct Connection {
    socket: Socket,
    input: Vec<u8>,
}

/// Serves a listener until the process ends.
pub async fn accept(listener: TcpListener, service: Rc<Service<impl Beans + 'static>>) {
    let mut open: Vec<(JoinHandle<()>, Standing)> = Vec::new();
    let queries = Rc::new(Semaphore::new(QUERIES_MAX));
    loop {
        let Ok((stream, client)) = listener.accept().await else {
            tokio::time::sleep(ACCEPT_BACKOFF).await;
            continue;
        };
        open.retain(|(task, _)| !task.is_finished());
        // A new connection always gets a slot, so that silent ones cannot lock a collector out.
        if open.len() >= CONNECTIONS_MAX
            && let Some(index) = (0..open.len()).min_by_key(|index| open[*index].1.get())
        {
            open.swap_remove(index).0.abort();
        }
        let standing = Rc::new(Cell::new((false, Instant::now())));
        let service = Rc::clone(&service);
        let queries = Rc::clone(&queries);
        let own = Rc::clone(&standing);
        let task = tokio::task::spawn_local(async move {
            if let Err(error) = serve(stream, client, &service, &queries, &own).await {
                log::debug("closed a JMX connection", &[("client", &client), ("reason", &error)]);
            }
        });
        open.push((task, standing));
        // Lets the closed connection free its descriptor.
        tokio::task::yield_now().await;
    }
}

async fn serve(
    stream: TcpStream,
    address: SocketAddr,
    service: &Service<impl Beans>,
    queries: &Semaphore,
    standing: &Standing,
) -> io::Result<()> {
    stream.set_nodelay(true)?;
    let local = stream.local_addr()?;
    let handshake = async {
        let socket = Socket::accept(stream, service.tls()).await?;
        let mut connection = Connection { socket, input: Vec::new() };
        connection.read(call::parse_greeting).await?;
        let host = rmi::writer::utf(&address.ip().to_canonical().to_string());
        connection
            .write(&[&[GREETING_ACK][..], &host, &i32::from(address.port()).to_be_bytes()].concat())
            .await?;
        connection.read(call::parse_endpoint).await?;
        io::Result::Ok(connection)
    };
    let mut connection = timeout(HANDSHAKE_TIMEOUT, handshake).await??;
    let peer = Peer { address, local, has_tls: connection.socket.has_tls() };
    loop {
        let (target, call) = match timeout(IDLE_TIMEOUT, connection.read(call::parse)).await?? {
            Message::Call(target, call) => (target, call),
            Message::LeaseAck => continue,
            Message::Ping => {
                timeout(CALL_TIMEOUT, connection.write(&[PING_ACK])).await??;
                continue;
            }
            Message::UnknownCall => {
                let rejection = reply::exception(&reply::SECURITY, service::READ_ONLY);
                timeout(CALL_TIMEOUT, connection.write(&rejection)).await??;
                return Err(io::Error::other("unknown method"));
            }
        };
        standing.set((standing.get().0 || service.has_session(&target), Instant::now()));
        let respond = async {
            let is_query = matches!(call, call::Call::Read(call::Read::Query { .. }));
            let _permit = if is_query && standing.get().0 { queries.acquire().await.ok() } else { None };
            connection.write(&service.respond(&peer, &target, call).await).await
        };
        timeout(CALL_TIMEOUT, respond).await??;
    }
}

/// Returns a message and its size.
type Parser<T> = fn(&[u8]) -> Result<(T, usize), Error>;

impl Connection {
    async fn read<T>(&mut self, parse: Parser<T>) -> io::Result<T> {
        let mut parsed_size = 0;
        loop {
            // A client that pipelines calls must not keep the thread from probes and scrapes.
            tokio::task::yield_now().await;
            parsed_size += self.input.len();
            match parse(&self.input) {
                Ok((message, size)) => {
                    self.input.drain(..size);
                    return Ok(message);
                }
                Err(Error::Malformed(reason)) => return Err(io::Error::other(reason)),
                Err(Error::Incomplete)
                    if self.input.len() >= CALL_SIZE_MAX || parsed_size > PARSED_SIZE_MAX =>
                {
                    return Err(io::Error::other("the call is too large"));
                }
                Err(Error::Incomplete) => {}
            }
            let mut bytes = [0; 4096];
            let capacity = bytes.len().min(CALL_SIZE_MAX - self.input.len());
            let mut buffer = ReadBuf::new(&mut bytes[..capacity]);
            poll_fn(|context| Pin::new(&mut self.socket).poll_read(context, &mut buffer)).await?;
            if buffer.filled().is_empty() {
                return Err(ErrorKind::UnexpectedEof.into());
            }
            self.input.extend_from_slice(buffer.filled());
        }
    }

    async fn write(&mut self, mut bytes: &[u8]) -> io::Result<()> {
        while !bytes.is_empty() {
            match poll_fn(|context| Pin::new(&mut self.socket).poll_write(context, bytes)).await? {
                0 => return Err(ErrorKind::WriteZero.into()),
                size => bytes = &bytes[size..],
            }
        }
        poll_fn(|context| Pin::new(&mut self.socket).poll_flush(context)).await
    }
}
