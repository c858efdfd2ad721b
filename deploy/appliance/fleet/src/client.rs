//! Single requests to a node's management port. A node is a `HOST:PORT`.

use crate::channel::Channel;
use crate::keys::{self, NODE_NAME, OPERATOR_FILE, TRUST_FILE};
use crate::message::{Command, Request, Response, Status, read_response};
use crate::server::RESPONSE_TIMEOUT;
use std::io::{self, ErrorKind, Read};
use std::net::{TcpStream, ToSocketAddrs};
use std::path::Path;
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(15);

pub struct Client(tls::Context);

/// How far a node's log has been read.
#[derive(Default)]
pub struct LogPosition {
    boot_id: String,
    next: u64,
}

impl Client {
    /// `dir` is the directory of [`keys::generate`].
    pub fn new(dir: &Path) -> Result<Client, String> {
        let key = keys::read(dir, OPERATOR_FILE)?;
        let trust = keys::read(dir, TRUST_FILE)?;
        keys::context((OPERATOR_FILE, &key), (TRUST_FILE, &trust)).map(Client)
    }

    pub fn status(&self, node: &str) -> Result<Status, String> {
        Status::parse(&self.call(node, Command::Status, &[])?).ok_or_else(|| "the status is malformed".into())
    }

    /// The lines after `position`. After a reboot they start at the beginning of the new log.
    pub fn logs(&self, node: &str, position: &mut LogPosition) -> Response {
        const MALFORMED: &str = "the log is malformed";
        let text = self.call(node, Command::Logs { since: position.next }, &[])?;
        let (head, lines) = text.split_once('\n').ok_or(MALFORMED)?;
        let (next, boot_id) = head.split_once(' ').ok_or(MALFORMED)?;
        if position.next > 0 && position.boot_id != boot_id {
            position.next = 0;
            return self.logs(node, position);
        }
        *position = LogPosition { boot_id: boot_id.into(), next: next.parse().map_err(|_| MALFORMED)? };
        Ok(lines.into())
    }

    pub fn call(&self, node: &str, command: Command, mut body: &[u8]) -> Response {
        self.send(node, command, body.len() as u64, &mut body)
    }

    pub fn send(&self, node: &str, command: Command, size: u64, body: &mut impl Read) -> Response {
        let mut exchange = || {
            let request = Request::new(command, size)?;
            let mut channel = self.connect(node)?;
            if size > 0 || matches!(command, Command::Doctor { .. }) {
                channel.set_timeout(RESPONSE_TIMEOUT)?;
            }
            match request.write(body, &mut channel) {
                // A node that has closed the connection has sent the cause first.
                Err(it) if !matches!(it.kind(), ErrorKind::BrokenPipe | ErrorKind::ConnectionReset) => {
                    Err(it)
                }
                _ => read_response(&mut channel),
            }
        };
        exchange().map_err(|error| error.to_string())?
    }

    fn connect(&self, node: &str) -> io::Result<Channel> {
        let mut socket = Err(ErrorKind::AddrNotAvailable.into());
        for address in node.to_socket_addrs()? {
            socket = socket.or_else(|_| TcpStream::connect_timeout(&address, TIMEOUT));
        }
        Channel::open(socket?, self.0.connect(NODE_NAME).map_err(io::Error::other)?, TIMEOUT)
    }
}
