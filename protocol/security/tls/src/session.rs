//! One TLS connection. This is the only file that drives rustls's connection API.
//!
//! Invariant: no plaintext stays inside rustls between calls. What the caller had no room for is in
//! `plaintext`, and [`Session::has_plaintext`] says so, because no readiness of the socket will.

use std::collections::VecDeque;
use std::io::{self, BufRead, ErrorKind, Read, Write};

use rustls::{AlertDescription, CertificateError, Connection, Error};

/// How much ciphertext may yield no plaintext in one [`Session::decrypt_bounded`]: an incomplete record, and
/// the headers of many whole ones. A KeyUpdate has 27 bytes and costs as much as kilobytes of data.
const OVERHEAD_SIZE_MAX: usize = 24 << 10;

#[derive(Debug)]
pub struct Session {
    connection: Connection,
    /// Has no capacity while it is empty.
    plaintext: VecDeque<u8>,
    /// What `decrypt_bounded` has left for its next call.
    deferred: Vec<u8>,
    is_closed_by_peer: bool,
}

/// A reader that has no bytes and has not ended.
struct NoInput;

impl Read for NoInput {
    fn read(&mut self, _: &mut [u8]) -> io::Result<usize> {
        Err(ErrorKind::WouldBlock.into())
    }
}

impl Session {
    pub(crate) fn new(mut connection: Connection) -> Self {
        // Callers bound what they encrypt at once.
        connection.set_buffer_limit(None);
        Self { connection, plaintext: VecDeque::new(), deferred: Vec::new(), is_closed_by_peer: false }
    }

    /// Drives the handshake to its end. After `WouldBlock` it can be called again; a failure of TLS itself is
    /// `InvalidData`.
    pub fn handshake(&mut self, socket: &mut (impl Read + Write)) -> io::Result<()> {
        loop {
            self.flush(socket)?;
            if !self.connection.is_handshaking() {
                return Ok(());
            }
            match self.connection.read_tls(socket) {
                Ok(0) => return Err(ErrorKind::UnexpectedEof.into()),
                Ok(_) => {}
                Err(error) if error.kind() == ErrorKind::Interrupted => continue,
                Err(error) => return Err(error),
            }
            if let Err(error) = self.process(&mut |_| 0) {
                // Clients show the alert to their users.
                let _ = self.flush(socket);
                return Err(error);
            }
        }
    }

    /// Decrypts received bytes. `take` returns how much of the plaintext it has taken; the rest is kept for
    /// [`Self::drain`].
    pub fn decrypt(&mut self, mut ciphertext: &[u8], mut take: impl FnMut(&[u8]) -> usize) -> io::Result<()> {
        while !ciphertext.is_empty() && !self.is_closed_by_peer {
            self.connection.read_tls(&mut ciphertext)?;
            self.process(&mut take)?;
        }
        self.shrink_receive_buffer();
        Ok(())
    }

    /// [`Self::decrypt`] for an event loop: it stops early at a flood of KeyUpdates or tiny records. While
    /// [`Self::has_deferred`], the caller goes on with [`Self::decrypt_deferred`] in a later turn and
    /// receives nothing new.
    pub fn decrypt_bounded(
        &mut self,
        mut ciphertext: &[u8],
        mut take: impl FnMut(&[u8]) -> usize,
    ) -> io::Result<()> {
        let (size, mut plaintext_size) = (ciphertext.len(), 0);
        while !ciphertext.is_empty() && !self.is_closed_by_peer {
            if size - ciphertext.len() > plaintext_size + OVERHEAD_SIZE_MAX {
                self.deferred = ciphertext.to_vec();
                break;
            }
            self.connection.read_tls(&mut ciphertext)?;
            plaintext_size += self.process(&mut take)?;
        }
        self.shrink_receive_buffer();
        Ok(())
    }

    pub fn decrypt_deferred(&mut self, take: impl FnMut(&[u8]) -> usize) -> io::Result<()> {
        let deferred = std::mem::take(&mut self.deferred);
        self.decrypt_bounded(&deferred, take)
    }

    #[must_use]
    pub fn has_deferred(&self) -> bool {
        !self.deferred.is_empty()
    }

    /// Offers the plaintext that was kept.
    pub fn drain(&mut self, take: impl FnOnce(&[u8]) -> usize) {
        let taken = take(self.plaintext.make_contiguous());
        self.plaintext.drain(..taken);
        if self.plaintext.is_empty() {
            self.plaintext = VecDeque::new();
        }
    }

    #[must_use]
    pub fn has_plaintext(&self) -> bool {
        !self.plaintext.is_empty()
    }

    /// The peer has sent `close_notify`.
    #[must_use]
    pub fn is_closed_by_peer(&self) -> bool {
        self.is_closed_by_peer
    }

    /// Encrypts all of it, to be sent by [`Self::flush`].
    pub fn encrypt(&mut self, plaintext: &[u8]) -> io::Result<()> {
        self.connection.writer().write_all(plaintext)
    }

    #[must_use]
    pub fn has_unsent(&self) -> bool {
        self.connection.wants_write()
    }

    /// Sends what is encrypted, until the socket fails or would block.
    pub fn flush(&mut self, socket: &mut impl Write) -> io::Result<()> {
        while self.has_unsent() {
            match self.connection.write_tls(socket) {
                Ok(0) => return Err(ErrorKind::WriteZero.into()),
                Err(error) if error.kind() != ErrorKind::Interrupted => return Err(error),
                _ => {}
            }
        }
        Ok(())
    }

    /// Sends a pending alert or `close_notify`, as far as the socket takes it.
    pub fn close(&mut self, socket: &mut impl Write) {
        self.connection.send_close_notify();
        let _ = self.flush(socket);
    }

    pub(crate) fn peer_certificate(&self) -> Option<&[u8]> {
        self.connection.peer_certificates()?.first().map(|der| &der[..])
    }

    /// A full record grows rustls's receive buffer to 32 KiB, and only the start of a read shrinks it again.
    /// Without this read, an idle connection would keep all of it.
    fn shrink_receive_buffer(&mut self) {
        let _ = self.connection.read_tls(&mut NoInput);
    }

    /// Returns the size of the plaintext.
    fn process(&mut self, take: &mut impl FnMut(&[u8]) -> usize) -> io::Result<usize> {
        let state = self.connection.process_new_packets();
        let state = state.map_err(|error| io::Error::new(ErrorKind::InvalidData, describe(&error)))?;
        self.is_closed_by_peer |= state.peer_has_closed();
        let mut reader = self.connection.reader();
        while let Ok(chunk @ [_, ..]) = reader.fill_buf() {
            let taken = if self.plaintext.is_empty() { take(chunk) } else { 0 };
            self.plaintext.extend(&chunk[taken..]);
            let len = chunk.len();
            reader.consume(len);
        }
        Ok(state.plaintext_bytes_to_read())
    }
}

/// The common failures in an operator's terms.
fn describe(error: &Error) -> String {
    use AlertDescription as Alert;
    let text = match error {
        Error::NoCertificatesPresented => "the client sent no certificate, and ssl.client.auth is required",
        Error::InvalidCertificate(CertificateError::UnknownIssuer) => {
            "the peer's certificate is not issued by a CA in the trust store"
        }
        Error::InvalidCertificate(CertificateError::Expired) => "the peer's certificate has expired",
        Error::InvalidCertificate(CertificateError::Revoked) => {
            "a certificate in the peer's chain is revoked"
        }
        Error::InvalidCertificate(CertificateError::NotValidYet) => "the peer's certificate is not valid yet",
        Error::InvalidCertificate(CertificateError::InvalidPurpose) => {
            "the extended key usage of the peer's certificate does not allow this use"
        }
        Error::InvalidCertificate(CertificateError::NotValidForName) => {
            "the server's certificate is not for this host name (ssl.endpoint.identification.algorithm)"
        }
        Error::InvalidCertificate(CertificateError::Other(cause)) => return cause.to_string(),
        Error::AlertReceived(Alert::CertificateRequired) => {
            "the server requires a client certificate from a CA that it trusts"
        }
        Error::AlertReceived(
            alert @ (Alert::UnknownCA
            | Alert::CertificateUnknown
            | Alert::BadCertificate
            | Alert::CertificateRevoked
            | Alert::CertificateExpired),
        ) => {
            return format!("the peer rejected our certificate ({alert:?})");
        }
        Error::InvalidMessage(_) => "the peer does not speak TLS; check security.protocol",
        error => return error.to_string(),
    };
    text.to_owned()
}
