//! Connects to the first of several bootstrap servers that responds.
//!
//! A host that is powered off, or a broker that is frozen, lets a connection attempt run into its timeout. So
//! the next server is tried after a short delay, while the earlier attempts continue.

use client::{Connection, Error, Security};
use protocol::ApiKey;
use std::sync::mpsc;
use std::time::Duration;

/// How long one server has before the next is tried as well.
const STAGGER: Duration = Duration::from_millis(250);

/// The connection, and the servers that had failed by then, with the reason.
pub fn first(
    servers: &[String],
    client_id: &str,
    timeout: Duration,
    security: &Security,
) -> (Option<Connection>, Vec<(String, Error)>) {
    if let [server] = servers {
        return match Connection::connect_with(server, client_id, timeout, security) {
            Ok(connection) => (Some(connection), Vec::new()),
            Err(error) => (None, vec![(server.clone(), error)]),
        };
    }
    let (sender, results) = mpsc::channel();
    let mut failed = Vec::new();
    for server in servers {
        let sender = sender.clone();
        let own = server.clone();
        let client_id = client_id.to_owned();
        let security = security.clone();
        // A connection that comes too late is closed with the channel.
        let thread = std::thread::Builder::new().spawn(move || {
            drop(sender.send(greet(&own, &client_id, timeout, &security).map_err(|error| (own, error))))
        });
        if let Err(error) = thread {
            failed.push((server.clone(), Error::Io(error)));
            continue;
        }
        match results.recv_timeout(STAGGER) {
            Ok(Ok(connection)) => return (Some(connection), failed),
            Ok(Err(failure)) => failed.push(failure),
            Err(_) => {}
        }
    }
    drop(sender);
    let connection = results.iter().find_map(|result| result.map_err(|failure| failed.push(failure)).ok());
    (connection, failed)
}

/// Connects and waits for the ApiVersions response, since the kernel accepts connections for a frozen process
/// too.
fn greet(server: &str, client_id: &str, timeout: Duration, security: &Security) -> Result<Connection, Error> {
    let mut connection = Connection::connect_with(server, client_id, timeout, security)?;
    match connection.version(ApiKey::ApiVersions, i16::MAX) {
        Ok(_) | Err(Error::NoVersion(_)) => Ok(connection),
        Err(error) => Err(error),
    }
}
