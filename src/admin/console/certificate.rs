//! Finds the user name of a client certificate. No Kafka API returns a client's principal, so the node runs a
//! handshake with the listener's own TLS context: the same trust store, CRLs and mapping rules apply.

use std::io::{self, ErrorKind};
use std::os::unix::net::UnixStream;
use tls::{Context, Session, Settings};

/// A handshake takes at most three round trips.
const ROUNDS_COUNT_MAX: usize = 8;

/// `key` and `chain` are in PEM. The error is the reason for the rejection, and quotes neither.
pub fn user(listener: &Context, key: &str, chain: &str) -> Result<String, String> {
    let trusted = listener.server_trust_pem();
    let get = |name: &str| match name {
        "ssl.keystore.key" => Some(key),
        "ssl.keystore.certificate.chain" => Some(chain),
        "ssl.truststore.certificates" => Some(trusted.as_str()),
        "ssl.endpoint.identification.algorithm" => Some(""),
        _ => None,
    };
    let client = Context::load(&Settings::of_client(&get)?);
    let client = client.map_err(|cause| cause.replace("ssl.keystore.key: ", ""))?;
    let mut server = listener.accept()?;
    handshake(&mut client.connect("localhost")?, &mut server).map_err(|error| {
        // A client sends no certificate whose issuer the server does not name.
        if tls::lacks_certificate(&error) {
            "its issuer is not in the trust store".to_owned()
        } else {
            error.to_string()
        }
    })?;
    listener.user(&server)?.ok_or_else(|| "the listener did not request it".to_owned())
}

fn handshake(client: &mut Session, server: &mut Session) -> io::Result<()> {
    let (mut client_end, mut server_end) = UnixStream::pair()?;
    client_end.set_nonblocking(true)?;
    server_end.set_nonblocking(true)?;
    let is_done = |result: io::Result<()>| match result {
        Err(error) if error.kind() == ErrorKind::WouldBlock => Ok(false),
        result => result.map(|()| true),
    };
    for _ in 0..ROUNDS_COUNT_MAX {
        is_done(client.handshake(&mut client_end))?;
        if is_done(server.handshake(&mut server_end))? {
            return Ok(());
        }
    }
    Err(ErrorKind::TimedOut.into())
}
