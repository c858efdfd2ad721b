//! Opens outbound connections to other brokers and controllers, including the TLS handshake.
//!
//! A DNS lookup can block indefinitely, so each attempt runs on its own short-lived thread, and an
//! unreachable node delays no other. The connected socket is returned through the core's inbox.
//!
//! Invariant: every attempt ends in exactly one `Command::Dialed`.

use std::cell::RefCell;
use std::io;
use std::net::{SocketAddr, TcpStream};
use std::os::fd::{AsFd, OwnedFd};
use std::sync::Arc;
use std::time::Duration;

use broker::messages::ids::{CoreId, Token};
use broker::messages::log::{Level, LogLine};
use broker::messages::peer::{Address, DialError, LinkKind};

use crate::inbox::{Command, Inbox};
use crate::net::handshakes::interest;
use crate::net::hosts::{HOSTS, Resolved};
use crate::net::stores::{ListenerTls, Stores};
use crate::net::transport::Transport;
use crate::notice::Notify;
use crate::sys;

/// Connection attempts in flight per core.
const ATTEMPTS_COUNT_MAX: usize = 256;
/// The timeout for a last known address. It may be that of a deleted pod, whose name is about to resolve
/// again.
const STALE_TIMEOUT: Duration = Duration::from_secs(1);

thread_local! {
    static CPUS: RefCell<Vec<usize>> = const { RefCell::new(Vec::new()) };
}

/// Without this, an attempt and its TLS handshake would inherit the CPU of the core that it is for.
pub fn run_attempts_of_this_thread_on(cpus: &[usize]) {
    CPUS.set(cpus.to_vec());
}

/// Opens connections to other nodes off the event loop.
pub struct Dialer {
    inbox: Arc<Inbox>,
    pub tls: Arc<Stores>,
    /// Every attempt holds one reference.
    attempts: Arc<()>,
    notify: Notify,
}

impl Dialer {
    pub fn new(inbox: Arc<Inbox>, tls: Arc<Stores>, notify: Notify) -> Self {
        Self { inbox, tls, attempts: Arc::default(), notify }
    }

    /// Starts a connection attempt. Beyond `ATTEMPTS_COUNT_MAX` it fails at once as unreachable.
    pub fn dial(
        &self,
        token: Token,
        address: Arc<Address>,
        kind: LinkKind,
        timeout: Duration,
        frame_size_max: usize,
    ) {
        let has_capacity = Arc::strong_count(&self.attempts) <= ATTEMPTS_COUNT_MAX;
        let inbox = Arc::clone(&self.inbox);
        let attempt = Arc::clone(&self.attempts);
        let tls = self.tls.of_link(kind);
        let cpus = CPUS.with_borrow(Vec::clone);
        let notify = Arc::clone(&self.notify);
        let work = move || {
            sys::thread::set_affinity(&cpus);
            let result = connect(&address, timeout, &notify).and_then(|(socket, peer)| match tls {
                Some(tls) => {
                    Ok((secure(socket, &address, &tls, timeout).inspect_err(|_| HOSTS.demote(peer))?, peer))
                }
                None => Ok((socket.into(), peer)),
            });
            inbox.put(Command::Dialed { token, frame_size_max, result });
            drop(attempt);
        };
        if !has_capacity || std::thread::Builder::new().name("dialer".to_owned()).spawn(work).is_err() {
            self.inbox.put(Command::Dialed { token, frame_size_max, result: Err(DialError::Unreachable) });
        }
    }
}

/// Tries each resolved address in turn, splitting the timeout evenly among them.
fn connect(
    address: &Address,
    timeout: Duration,
    notify: &Notify,
) -> Result<(OwnedFd, SocketAddr), DialError> {
    let Resolved { mut addresses, is_stale } = HOSTS.resolve(&address.host, |error| {
        let fields = vec![("host", format!("{:.255}", address.host)), ("error", error.to_string())];
        let message = "host name does not resolve; using its last address";
        notify(CoreId(0), LogLine::new(Level::Warn, message, fields).into());
    });
    addresses.iter_mut().for_each(|found| found.set_port(address.port));
    HOSTS.sort(&mut addresses);
    let timeout = if is_stale { timeout.min(STALE_TIMEOUT) } else { timeout };
    let share = timeout.checked_div(addresses.len() as u32).ok_or(DialError::Unresolved)?;
    first_connection(addresses.into_iter(), |to| open(to, share).inspect_err(|_| HOSTS.demote(to)))
        // A refusal can fence a broker, and the last address may no longer be the broker's.
        .map_err(|error| if is_stale { DialError::Unresolved } else { error })
}

/// Reports `Refused`, which can fence the broker, only if one address refused the connection and the others
/// have no route, as is common for IPv6. After any other error the broker may be alive, but slow or behind a
/// local firewall rule.
fn first_connection<T>(
    addresses: impl Iterator<Item = SocketAddr>,
    open: impl Fn(SocketAddr) -> io::Result<T>,
) -> Result<(T, SocketAddr), DialError> {
    let mut is_refused = false;
    let mut is_in_doubt = false;
    for address in addresses {
        match open(address) {
            Ok(socket) => return Ok((socket, address)),
            Err(why) if why.kind() == io::ErrorKind::ConnectionRefused => is_refused = true,
            Err(why) => is_in_doubt |= !has_no_route(address, &why),
        }
    }
    Err(if is_refused && !is_in_doubt { DialError::Refused } else { DialError::Unreachable })
}

fn has_no_route(address: SocketAddr, error: &io::Error) -> bool {
    let is_ipv6_disabled =
        address.is_ipv6() && matches!(error.raw_os_error(), Some(libc::EADDRNOTAVAIL | libc::EAFNOSUPPORT));
    is_ipv6_disabled || error.kind() == io::ErrorKind::NetworkUnreachable
}

/// Completes the TLS handshake. A failure never counts as a refused connection, which would fence the peer.
fn secure(
    socket: OwnedFd,
    address: &Address,
    tls: &ListenerTls,
    timeout: Duration,
) -> Result<Transport, DialError> {
    let mut stream = TcpStream::from(socket);
    let deadline = std::time::Instant::now() + timeout;
    let session = tls.context().connect(&address.host).and_then(|mut session| {
        loop {
            match session.handshake(&mut stream) {
                Ok(()) => return Ok(Box::new(session)),
                Err(error) if error.kind() != io::ErrorKind::WouldBlock => return Err(error.to_string()),
                Err(_) if std::time::Instant::now() > deadline => return Err("timed out".to_owned()),
                Err(_) => drop(sys::wait::poll([(stream.as_fd(), interest(&session))], &mut Vec::new(), 20)),
            }
        }
    });
    let tls = session.inspect_err(|cause| {
        tls.on_failure(("address", format!("{:.255}:{}", address.host, address.port)), cause)
    });
    Ok(Transport { socket: stream.into(), tls: Some(tls.map_err(|_| DialError::Unreachable)?) })
}

fn open(address: SocketAddr, timeout: Duration) -> io::Result<OwnedFd> {
    let socket = sys::net::tcp_socket(address)?;
    // The handshake gives the connection its first timeout.
    sys::tcp::shorten_retransmission_timeout(&socket);
    sys::tcp::hasten_acknowledgements(&socket);
    sys::net::connect(&socket, address, timeout)?;
    // TCP self-connect: if a local port has no listener, the kernel may pick it as the source port.
    let local = sys::net::local_address(&socket)?;
    if (local.ip(), local.port()) == (address.ip().to_canonical(), address.port()) {
        return Err(io::ErrorKind::ConnectionRefused.into());
    }
    sys::net::prepare(&socket, None);
    // Before the handshake, this would shorten `socket.connection.setup.timeout.ms`.
    sys::tcp::detect_lost_peer(&socket);
    Ok(socket)
}

#[cfg(test)]
mod tests {
    use super::*;
    use io::ErrorKind::{ConnectionRefused, NetworkUnreachable, TimedOut};

    #[test]
    fn connection_refused_is_reported_if_the_other_addresses_have_no_route() {
        let dial = |errors: [Option<io::ErrorKind>; 2]| {
            let addresses = (0..2).map(|port| SocketAddr::from(([127, 0, 0, 1], port)));
            let open =
                |to: SocketAddr| errors[usize::from(to.port())].map_or(Ok(()), |kind| Err(kind.into()));
            first_connection(addresses, open).err()
        };
        assert_eq!(dial([Some(NetworkUnreachable), Some(ConnectionRefused)]), Some(DialError::Refused));
        assert_eq!(dial([Some(ConnectionRefused), Some(TimedOut)]), Some(DialError::Unreachable));
        for local in [io::ErrorKind::PermissionDenied, io::ErrorKind::AddrNotAvailable] {
            assert_eq!(dial([Some(ConnectionRefused), Some(local)]), Some(DialError::Unreachable));
        }
        assert_eq!(dial([Some(NetworkUnreachable); 2]), Some(DialError::Unreachable));
        assert_eq!(dial([Some(ConnectionRefused), None]), None);
    }
}
